/* SPDX-License-Identifier: Apache-2.0 */
/* The only rows that drover writes to a node: its notes about a table, and the rows of a copy that
 * is about to be replaced. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/manticore/manticore_private.h"
#include "base/hash.h"
#include "base/words.h"

constexpr size_t SQL_BYTES = 384;
constexpr int NOTES_MAX = 10000;

/* --- notes --- */

enum dr_code manticore_note(struct manticore_store *s, const struct dr_manticore_command *c,
                            struct dr_arena *a, struct dr_err *err)
{
    const struct dr_manticore_command create = {
        .verb = DR_MC_CREATE_TABLE, .table = c->table, .columns = "id bigint, k string, v string"};
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_addf(&sql, "REPLACE INTO %s (id, k, v) VALUES (%" PRIu64 ", ", c->table,
                dr_fnv1a(DR_FNV_START, c->key, strlen(c->key)) / 4 + 1);
    manticore_add_literal(&sql, c->key);
    dr_str_add(&sql, ", ");
    manticore_add_literal(&sql, c->value);
    dr_str_add(&sql, ")");
    DR_TRY(manticore_send(s, &create, a, err));
    return manticore_change(s, dr_str_text(&sql), err);
}

static enum dr_code add_note(void *arg, const char *const *cell, const char *const *name,
                             uint32_t count, struct dr_err *err)
{
    if (count < 2 || cell[0] == nullptr || cell[1] == nullptr) {
        return DR_OK;
    }
    return dr_json_set(arg, cell[0], json_string(cell[1]), err);
}

enum dr_code manticore_notes_read(struct manticore_store *s, const char *table, struct dr_arena *a,
                                  json_t *into, struct dr_err *err)
{
    const char *sql = dr_arena_printf(a, "SELECT k, v FROM %s LIMIT %d OPTION max_matches=%d",
                                      table, NOTES_MAX, NOTES_MAX);
    return manticore_ask(s, sql, add_note, into, err);
}

/* --- merging another copy --- */

struct merge {
    struct manticore_store *ours, *theirs;
    const struct dr_manticore_command *command;
    json_t *types;     /* of the columns, by name; NULL until a row differs */
    struct dr_str row; /* "(names) VALUES (values)" */
};

static enum dr_code add_type(void *arg, const char *const *cell, const char *const *name,
                             uint32_t count, struct dr_err *err)
{
    const struct merge *m = arg;
    if (count > 2 && cell[1] != nullptr && strcmp(cell[1], "text") == 0 &&
        (cell[2] == nullptr || strstr(cell[2], "stored") == nullptr)) {
        return dr_fail(err, DR_CONFLICT,
                       "the copies of %s on %s and %s differ, and rows cannot be saved because a "
                       "field is not stored; index the %s",
                       m->command->table, m->ours->shown, m->theirs->shown,
                       m->command->is_only_settled ? "documents again, and retry"
                                                   : "missing documents again, drop the second "
                                                     "copy, and repeat the recovery");
    }
    return add_note(m->types, cell, name, count, err);
}

static void add_value(struct dr_str *out, const char *type, const char *value)
{
    bool is_numeric = value[strspn(value, "0123456789+-.e,")] == '\0';
    bool is_text =
        strcmp(type, "text") == 0 || strcmp(type, "string") == 0 || strcmp(type, "json") == 0;
    if (is_text || !is_numeric) {
        manticore_add_literal(out, value);
    } else if (dr_starts_with(type, "mva") || strstr(type, "vector") != nullptr) {
        dr_str_addf(out, "(%s)", value);
    } else {
        dr_str_add(out, value);
    }
}

/* Writes the columns behind the id, which the node shows with a sign but accepts only without. */
static enum dr_code format_row(void *arg, const char *const *cell, const char *const *name,
                               uint32_t count, struct dr_err *err)
{
    struct merge *m = arg;
    int64_t id = 0;
    if (count == 0 || cell[0] == nullptr || strcmp(name[0], "id") != 0 ||
        !dr_parse_i64(cell[0], &id)) {
        return dr_fail(err, DR_UNSUPPORTED, "a row of %s does not begin with its id",
                       m->command->table);
    }
    dr_str_clear(&m->row); /* a damaged copy has the id twice */
    dr_str_add(&m->row, "(id");
    for (uint32_t i = 1; i < count; i++) {
        dr_str_addf(&m->row, ", `%s`", name[i]);
    }
    dr_str_addf(&m->row, ") VALUES (%" PRIu64, (uint64_t)id);
    for (uint32_t i = 1; i < count; i++) {
        const char *type = dr_json_get_text(m->types, name[i]);
        dr_str_add(&m->row, ", ");
        add_value(&m->row, type == nullptr ? "string" : type, cell[i] == nullptr ? "" : cell[i]);
    }
    dr_str_add(&m->row, ")");
    return DR_OK;
}

static enum dr_code prepare(struct merge *m, struct dr_err *err)
{
    char sql[SQL_BYTES];
    m->types = json_object();
    (void)snprintf(sql, sizeof sql, "DESC %s", m->command->table);
    enum dr_code rc = manticore_ask(m->theirs, sql, add_type, m, err);
    (void)snprintf(sql, sizeof sql, "CREATE TABLE IF NOT EXISTS %s LIKE %s", m->command->aside,
                   m->command->table);
    return rc == DR_OK ? manticore_change(m->ours, sql, err) : rc;
}

static enum dr_code insert_row(struct merge *m, const char *table, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_addf(&sql, "INSERT INTO %s ", table);
    dr_str_add(&sql, dr_str_text(&m->row));
    enum dr_code rc = manticore_change(m->ours, dr_str_text(&sql), err);
    return rc == DR_EXISTS ? DR_OK : rc; /* an application has just written a newer one */
}

static enum dr_code rescue_row(void *arg, int64_t id, uint64_t ours, uint64_t theirs,
                               struct dr_err *err)
{
    struct merge *m = arg;
    if (theirs == 0) {
        return DR_OK;
    }
    DR_TRY(m->types == nullptr ? prepare(m, err) : DR_OK);
    dr_str_clear(&m->row);
    DR_TRY(manticore_ask_row(m->theirs, m->command->table, id, format_row, m, err));
    if (m->row.len == 0 && m->command->is_only_settled) {
        return DR_OK; /* the copy still replicates, and the row has just been deleted */
    }
    if (m->row.len == 0) {
        return dr_fail(err, DR_BUSY, "%s on %s is still being written to", m->command->table,
                       m->theirs->shown);
    }
    DR_TRY(insert_row(m, m->command->aside, err));
    bool is_added = ours == 0 && m->command->verb == DR_MC_MERGE;
    return is_added ? insert_row(m, m->command->table, err) : DR_OK;
}

enum dr_code manticore_merge(struct manticore_store *s, const struct dr_manticore_command *c,
                             struct dr_arena *a, struct dr_err *err)
{
    struct merge m = {.ours = s, .command = c};
    DR_TRY(manticore_open_other(s, c->node, &m.theirs, err));
    enum dr_code rc = manticore_each_difference(s, m.theirs, c->table, a, rescue_row, &m, err);
    manticore_close(m.theirs);
    json_decref(m.types);
    dr_str_fini(&m.row);
    return rc;
}
