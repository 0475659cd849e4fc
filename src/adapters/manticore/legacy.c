/* SPDX-License-Identifier: Apache-2.0 */
/* Older queues hold statements in place of commands. They are converted to the JSON of today's
 * commands, which the decoder then checks like any other. */
#include <string.h>

#include "adapters/manticore/manticore_private.h"
#include "base/words.h"

static const char create_table[] = "CREATE TABLE ";

static enum dr_code fail_form(const char *text, struct dr_err *err)
{
    return dr_fail(err, DR_INPUT, "Manticore command \"%.200s\" is not understood", text);
}

static enum dr_code convert_create(const char **text, bool is_publish, struct dr_arena *a,
                                   json_t **out, struct dr_err *err)
{
    struct manticore_table t;
    DR_TRY(manticore_table_parse(*text, a, &t, err));
    const char *end = t.rest + strspn(t.rest, " \t\r");
    if (*end != '\0' && *end != '\n') {
        return fail_form(*text, err);
    }
    enum dr_manticore_verb verb = t.is_wrapper ? DR_MC_CREATE_WRAPPER : DR_MC_CREATE_TABLE;
    const struct dr_manticore_command c = {.verb = is_publish ? DR_MC_PUBLISH : verb,
                                           .table = t.name,
                                           .columns = t.columns,
                                           .options = t.options};
    *text = end;
    *out = dr_manticore_encode(&c);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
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
        const char **field = *form == 'c' ? &c->cluster : *form == 't' ? &c->table : &c->at;
        const char *word = dr_arena_printf(a, "%.*s", (int)strcspn(text, " '\n"), text);
        if (*field != nullptr && strcmp(*field, word) != 0) {
            return false;
        }
        *field = word;
        text += strlen(word);
    }
    return *text == '\0' || *text == '\n';
}

enum dr_code manticore_legacy_statement(const char **text, struct dr_arena *a, json_t **out,
                                        struct dr_err *err)
{
    bool is_known = false;
    if (dr_starts_with(*text, create_table)) {
        return convert_create(text, false, a, out, err);
    }
    for (enum dr_manticore_verb verb = DR_MC_DROP_TABLE; verb <= DR_MC_BOOTSTRAP; verb++) {
        struct dr_manticore_command c = {.verb = verb};
        if (match_form(*text, a, &c)) {
            *text += strcspn(*text, "\n");
            *out = dr_manticore_encode(&c);
            return *out == nullptr ? dr_fail_text(err) : DR_OK;
        }
        const char *form = dr_manticore_form(verb);
        size_t first = strcspn(form, " ") + 1; /* two words tell the statement */
        is_known = is_known || strncmp(*text, form, first + strcspn(form + first, " ")) == 0;
    }
    return is_known
               ? fail_form(*text, err)
               : dr_fail(err, DR_REFUSED,
                         "\"%.200s\" is none of the commands drover gives to Manticore", *text);
}

enum dr_code manticore_legacy_publish(json_t **j, struct dr_arena *a, struct dr_err *err)
{
    const char *verb = nullptr;
    const char *create = nullptr;
    json_t *converted = nullptr;
    if (json_unpack(*j, "{s:s,s:s!}", "manticore", &verb, "create", &create) != 0 ||
        strcmp(verb, "publish") != 0) {
        return DR_OK;
    }
    enum dr_code rc = convert_create(&create, true, a, &converted, err);
    if (rc == DR_OK && !manticore_is_blank(create)) {
        rc = fail_form(create, err);
    }
    json_decref(*j);
    *j = converted;
    return rc;
}
