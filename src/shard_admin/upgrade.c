/* SPDX-License-Identifier: Apache-2.0 */
/* Turns Manticore statements into commands. The decoder checks those like any other when their step
 * runs. Pure. */
#include "shard_admin/upgrade.h"

#include <string.h>

#include "base/str.h"
#include "base/words.h"
#include "shard_admin/manticore_command.h"
#include "shard_admin/manticore_table.h"

#define BLANKS " \t\r\n"

/* The readers move *text past what they have read. They return NULL for an unknown form. */

static json_t *read_create(const char **text, bool is_publish, struct dr_arena *a)
{
    struct dr_manticore_table t;
    struct dr_err ignored = {};
    if (dr_manticore_table_parse(*text, a, &t, &ignored) != DR_OK) {
        return nullptr;
    }
    const char *end = t.rest + strspn(t.rest, " \t\r");
    if (*end != '\0' && *end != '\n') {
        return nullptr;
    }
    const enum dr_manticore_verb verb = t.is_wrapper ? DR_MC_CREATE_WRAPPER : DR_MC_CREATE_TABLE;
    const struct dr_manticore_command c = {.verb = is_publish ? DR_MC_PUBLISH : verb,
                                           .table = t.name,
                                           .columns = t.columns,
                                           .options = t.options};
    *text = end;
    return dr_manticore_encode(&c);
}

/* The field that a form's placeholder stands for. */
static const char **field_of(struct dr_manticore_command *c, char placeholder)
{
    switch (placeholder) {
    case 'c':
        return &c->cluster;
    case 't':
        return &c->table;
    default:
        return &c->at;
    }
}

/* Fills in the fields of *c when the first line of `text` has the form of its verb. */
static bool match_form(const char *text, struct dr_arena *a, struct dr_manticore_command *c)
{
    for (const char *form = dr_manticore_form(c->verb); *form != '\0'; form++) {
        if (*form != '%') {
            if (*text++ != *form) {
                return false;
            }
            continue;
        }
        form++;
        const char **field = field_of(c, *form);
        const char *word = dr_arena_printf(a, "%.*s", (int)strcspn(text, " '\n"), text);
        if (*field != nullptr && strcmp(*field, word) != 0) {
            return false;
        }
        *field = word;
        text += strlen(word);
    }
    return *text == '\0' || *text == '\n';
}

static json_t *read_statement(const char **text, struct dr_arena *a)
{
    if (dr_starts_with(*text, "CREATE TABLE ")) {
        return read_create(text, false, a);
    }
    for (enum dr_manticore_verb verb = DR_MC_DROP_TABLE; verb <= DR_MC_BOOTSTRAP; verb++) {
        struct dr_manticore_command c = {.verb = verb};
        if (match_form(*text, a, &c)) {
            *text += strcspn(*text, "\n");
            return dr_manticore_encode(&c);
        }
    }
    return nullptr;
}

/* Takes the reference to `command`. */
static bool add_command(struct dr_str *out, json_t *command)
{
    DR_AUTO(json) json_t *owned = command;
    DR_AUTO(free) char *line = owned == nullptr ? nullptr : dr_json_text_in_order(owned);
    if (line != nullptr) {
        dr_str_add(out, line);
    }
    return line != nullptr;
}

/* Of the lines in JSON, only "publish" held a statement. */
static bool add_json_line(const char **text, struct dr_arena *a, struct dr_str *out)
{
    const char *line = *text;
    const size_t bytes = strcspn(line, "\n");
    DR_AUTO(json) json_t *j = dr_json_parse_stored(line, bytes);
    const char *create = dr_json_get_text(j, "create");
    *text += bytes;
    if (create == nullptr || !dr_json_has_text(j, "manticore", "publish")) {
        dr_str_addn(out, line, bytes);
        return true;
    }
    return add_command(out, read_create(&create, true, a)) &&
           create[strspn(create, BLANKS)] == '\0';
}

const char *dr_shard_upgrade_commands(const char *text, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str out = {};
    for (const char *at = text + strspn(text, BLANKS); *at != '\0'; at += strspn(at, BLANKS)) {
        dr_str_add(&out, out.len > 0 ? "\n" : "");
        const bool is_known =
            *at == '{' ? add_json_line(&at, a, &out) : add_command(&out, read_statement(&at, a));
        if (!is_known) {
            return text;
        }
    }
    return dr_arena_strdup(a, dr_str_text(&out));
}
