/* SPDX-License-Identifier: Apache-2.0 */
/* The independent search: counts the people's values in every column of a store that may hold them.
 * A server only narrows the rows down. Any text may hold an address or a rare id, so free text is
 * read too, except in a huge table whose first rows hold nobody's. A worker's thread.
 *
 * A table becomes a target, with a probe for each column and kind of value. verify_sql.c samples
 * and reads SQL tables, and verify_documents.c the others. Matching rows are counted in the probes,
 * and the counts go to v->result. A table that can never be read is listed there too. Any other
 * failure ends the search, to be tried again.
 *
 * COMMAND: {"store": URL, "name", "is_sql", "kinds": {NAME: KIND}, "not_personal": as in the map,
 *           "databases": {NAME: {TABLE: MAPPED}}, "review": from dr_review_scope, for runner.c,
 *           "unrelated": {LINK: true}, "changed": dr_review.unrelated, from runner.c,
 *           "of_others": {LINK: ITS MEANING} where somebody else's row may keep an identity}
 * MAPPED: {"key": COLUMN, "ids": NAME OF A KIND, "kept": ROWS,
 *          "kept_ids": {ID IN HEX: whether it is the person's alone}, or null if unknown,
 *          "id_columns": [COLUMN], "conditions": {COLUMN OF A "when": null},
 *          "columns": {COLUMN: {NAME OF A KIND: [{FIELD: FOLDED TEXT OF "when"}] or true}}}
 * KIND: {"values": [TEXT], "is_id", "of": THE TABLE FROM WHICH ROWS WITH THESE IDS WERE DELETED,
 *        "is_unique": see subject_review_unique_text} */
#include <inttypes.h>
#include <string.h>

#include "base/fault.h"
#include "base/json_write.h"
#include "base/unicode.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/check/verify_private.h"
#include "sql/table/hidden.h"
#include "sql/table/outline.h"
#include "store/description.h"

/* ---- deciding ---- */

/* Whether the item has this folded text in the field. Overwrites v->folded. */
static bool has_folded_text(struct verifier *v, const json_t *item, const char *field,
                            const char *wanted)
{
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(&v->memory, item, field, texts);
    DR_JSON_EACH (text, texts) {
        dr_unicode_fold(json_string_value(text), json_string_length(text), &v->folded);
        if (strcmp(dr_str_text(&v->folded), wanted) == 0) {
            return true;
        }
    }
    return false;
}

/* `condition` is {FIELD: FOLDED TEXT}, and all of it must hold. */
static bool meets_condition(struct verifier *v, const json_t *condition, const json_t *item)
{
    DR_JSON_MEMBERS (field, value, condition) {
        if (!has_folded_text(v, item, field, json_string_value(value))) {
            return false;
        }
    }
    return true;
}

static bool meets_when(struct verifier *v, const struct probe *probe, const json_t *item)
{
    if (!json_is_array(probe->when)) {
        return true;
    }
    DR_JSON_EACH (condition, probe->when) {
        if (meets_condition(v, condition, item)) {
            return true;
        }
    }
    return false;
}

void verify_count_item(struct verifier *v, struct probe *probe, const json_t *item, const void *id,
                       size_t id_bytes)
{
    if (!meets_when(v, probe, item)) {
        return;
    }
    const struct mapped_table *mapped = &v->current->mapped;
    dr_str_clear(&v->text);
    dr_json_write_hex(&v->text, id, id_bytes);
    const json_t *kept_entry = json_object_get(mapped->kept_ids, dr_str_text(&v->text));
    const bool is_kept = kept_entry != nullptr;
    const bool has_kept_ids = json_is_object(mapped->kept_ids);
    const bool knows_own_rows = has_kept_ids || mapped->kept == 0;
    const bool is_persons_alone = json_is_true(kept_entry);
    if (probe->link != nullptr && knows_own_rows && !is_persons_alone) {
        probe->others++;
        return;
    }
    if (is_kept && probe->kind->is_id) { /* ids are expected in items that the map keeps */
        return;
    }
    probe->items++;
    if (has_kept_ids && !is_kept) {
        probe->strays++;
    }
}

/* ---- tables ---- */

/* Adds a row about the table to a list of the result, except in the round that only drops ids.
 * Takes `facts`. */
static void report(struct verifier *v, const char *list, const json_t *table, json_t *facts)
{
    DR_AUTO(json)
    json_t *row =
        json_pack("{s:s, s:s++}", "store", v->command.name, "table",
                  dr_json_get_string(table, "database"), ".", dr_json_get_string(table, "name"));
    int failed = json_object_update_new(row, facts);
    if (failed == 0 && !v->is_excluding) {
        failed = json_array_append(json_object_get(v->result, list), row);
    }
    (void)subject_have(&v->memory, failed == 0);
}

static bool is_sql_server(const struct verifier *v)
{
    return v->db != nullptr && dr_sqldb_info(v->db)->dialect != DR_SQL_SQLITE;
}

/* Whether the reading of a target has run out of time. Asks the server whether it is still there.
 */
static bool was_too_slow(struct verifier *v, enum dr_code rc)
{
    const bool may_be_timeout = rc == DR_BUSY || rc == DR_UNREACHABLE;
    if (!may_be_timeout || !is_sql_server(v) || v->target_count == 0) {
        return false;
    }
    struct dr_err ignored = {};
    return dr_sqldb_exec(v->db, "SELECT 1", nullptr, 0, nullptr, &ignored) == DR_OK;
}

/* A server's message may quote a value, so only its code is used. */
static const char *reason_of(const struct verifier *v, enum dr_code rc)
{
    if (rc == DR_DENIED) {
        return "the login lacks a privilege";
    }
    if (rc == DR_NOT_FOUND) {
        return "the table or a column of the map is missing";
    }
    if (rc == DR_REFUSED && is_sql_server(v)) {
        return "row security may hide rows";
    }
    return "it could not be read";
}

/* Reports the table as not searched if another try would meet the failure `rc` again, clears `err`,
 * and returns DR_OK. Returns any other `rc` as it is. */
static enum dr_code note_failure(struct verifier *v, const json_t *table, enum dr_code rc,
                                 struct dr_err *err)
{
    if (rc == DR_OK || rc == DR_STOPPED) {
        return rc;
    }
    const bool is_slow = was_too_slow(v, rc);
    if (!is_slow && dr_code_retry(rc) != DR_RETRY_NEVER) {
        return rc;
    }
    const char *reason = is_slow ? "the server did not answer in time" : reason_of(v, rc);
    report(v, "not_searched", table, json_pack("{s:s}", "reason", reason));
    dr_err_clear(err);
    return DR_OK;
}

/* Whether "not_personal" has the table, or each of its free columns if they are all known. */
static bool is_excused(const struct verifier *v, const struct target *t)
{
    const json_t *excused = v->command.not_personal;
    const char *database = dr_json_get_string(t->table, "database");
    const char *table = dr_json_get_string(t->table, "name");
    if (subject_is_excused(excused, database, table, nullptr)) {
        return true;
    }
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        if (probe->is_free && !subject_is_excused(excused, database, table, probe->column)) {
            return false;
        }
    }
    return !t->has_unlisted;
}

/* Whether a large table's free text is to be skipped: it has too many rows, or the map excuses it.
 * An SQL server is asked, since its estimate may be too low. */
static enum dr_code check_huge(struct verifier *v, const struct target *t, bool *is_huge_out,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    *is_huge_out = dr_json_get_integer(t->table, "rows") > FREE_TEXT_ROWS_MAX ||
                   dr_json_get_integer(t->table, "bytes") > WHOLE_BYTES_MAX || is_excused(v, t);
    if (*is_huge_out || v->db == nullptr) {
        return DR_OK;
    }
    dr_str_add(&sql, "SELECT 1 FROM ");
    verify_add_table_name(t, &sql);
    dr_str_addf(&sql, " LIMIT 1 OFFSET %d", FREE_TEXT_ROWS_MAX);
    return dr_sqldb_value(v->db, sql.data, nullptr, 0, nullptr, &(struct dr_value){}, is_huge_out,
                          err);
}

/* Removes the target's free probes, and reports their columns under "partly_searched". */
static void drop_free_probes(struct verifier *v, struct target *t)
{
    const bool is_harmless = is_excused(v, t);
    int count = 0;
    size_t left = 0;
    const char *dropped = nullptr; /* the column of the previous probe, if that was free */
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe probe = t->probe[i];
        if (probe.is_free && !dr_is_same_text(dropped, probe.column)) {
            count++;
        }
        dropped = probe.is_free ? probe.column : nullptr;
        if (!probe.is_free) { /* a free one has no `when` to release */
            t->probe[left++] = probe;
        }
    }
    t->probe_count = left;
    if (count > 0 || t->has_unlisted) {
        report(v, "partly_searched", t->table,
               json_pack("{s:i, s:b}", "columns", count, "not_personal", is_harmless));
    }
}

/* Whether nothing connects the table with people. A login need not be able to read such a table. */
static bool is_unlikely(const struct target *t)
{
    if (t->mapped.is_in_map) {
        return false;
    }
    for (size_t i = 0; i < t->probe_count; i++) {
        if (!t->probe[i].is_free) {
            return false;
        }
    }
    return true;
}

/* What a store could not look at counts unless the map excuses a table that suggests nobody. */
static void report_gaps(struct verifier *v, const struct target *t, const json_t *gaps)
{
    if (is_unlikely(t) && is_excused(v, t)) {
        return;
    }
    DR_JSON_EACH (gap, gaps) {
        report(v, "not_searched", t->table, json_pack("{s:O}", "reason", gap));
    }
}

/* Adds the probe's counts to the result: those of other people's rows to "links", and the rest to
 * "still_found". */
static void report_probe(struct verifier *v, const struct target *t, const struct probe *probe)
{
    if (probe->others > 0) {
        json_t *meaning = json_object_get(v->command.of_others, probe->link);
        json_t *row =
            json_pack("{s:s, s:s, s:O, s:I, s:s}", "store", v->command.name, "link", probe->link,
                      "meaning", meaning, "rows", (json_int_t)probe->others, "outcome",
                      "keep the person's identity, because they are somebody else's");
        subject_push(&v->memory, subject_member(v->result, "links", json_array), row);
    }
    if (probe->items > 0) {
        const char *column = strchr(probe->column, '@') != nullptr ? "*" : probe->column;
        const bool are_kept = probe->strays == 0 && probe->items <= t->mapped.kept;
        report(v, "still_found", t->table,
               json_pack("{s:s, s:s, s:I, s:b}", "column", column, "holds", probe->kind->name,
                         "items", (json_int_t)probe->items, "kept", are_kept));
    }
}

/* Counts the items of v->current in its probes, and reports what the store could not search. While
 * v->is_excluding, it drops the values that it finds from their kinds' sets instead. */
static enum dr_code read_target(struct verifier *v, struct dr_err *err)
{
    if (v->db != nullptr) {
        return verify_read_rows(v, err);
    }
    DR_AUTO(json) json_t *gaps = json_array();
    const enum dr_code rc = verify_read_documents(v, gaps, err);
    report_gaps(v, v->current, gaps);
    return rc;
}

/* Makes `t` the current target, reads it unless its sample has covered it, and reports what it has
 * found, also after a failure. DR_NOT_FOUND for a missing collection, and DR_REFUSED if row
 * security may have hidden rows. Those two have no message, as note_failure needs none. A huge
 * table loses its free probes. */
static enum dr_code search_target(struct verifier *v, struct target *t, struct dr_err *err)
{
    v->current = t;
    if (v->db == nullptr && dr_json_get_flag(t->table, "is_missing")) {
        return DR_NOT_FOUND;
    }
    enum dr_code rc = DR_OK;
    bool is_huge = false;
    if (t->is_large && !t->has_anybody) {
        rc = check_huge(v, t, &is_huge, err);
    }
    if (is_huge) {
        drop_free_probes(v, t);
    }
    t->is_read_whole = t->has_unlisted && !is_huge;
    const bool may_hold_values = t->probe_count > 0 && (t->is_large || t->has_candidates);
    if (rc == DR_OK && (may_hold_values || t->is_read_whole)) {
        rc = read_target(v, err);
    }
    for (size_t i = 0; i < t->probe_count; i++) {
        report_probe(v, t, &t->probe[i]);
    }
    DR_TRY(rc);
    return t->may_hide_rows ? DR_REFUSED : DR_OK;
}

/* Searches target `i`, after a sample of its own if it needs one. A lasting failure goes to the
 * result, and only another one is returned. */
static enum dr_code sample_and_search(struct verifier *v, size_t i, bool needs_sample,
                                      struct dr_err *err)
{
    struct target *t = &v->target[i];
    enum dr_code rc = DR_OK;
    if (needs_sample) {
        rc = verify_sample_rows(v, i, i + 1, err);
    }
    if (rc == DR_OK) {
        rc = search_target(v, t, err);
    }
    if (rc == DR_DENIED && is_unlikely(t)) {
        drop_free_probes(v, t);
        dr_err_clear(err);
        return DR_OK;
    }
    return note_failure(v, t->table, rc, err);
}

/* Searches the targets in v->target, and empties that list, also after a failure. If their common
 * sample fails, each gets its own, to see which one is at fault. */
static enum dr_code search_targets(struct verifier *v, struct dr_err *err)
{
    bool needs_sample = v->db != nullptr && !v->is_excluding;
    if (needs_sample && v->target_count > 1) {
        struct dr_err ignored = {};
        const enum dr_code sampled = verify_sample_rows(v, 0, v->target_count, &ignored);
        needs_sample = sampled != DR_OK;
    }
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < v->target_count; i++) {
        rc = sample_and_search(v, i, needs_sample, err);
    }
    for (size_t i = 0; i < v->target_count; i++) {
        verify_target_fini(&v->target[i]);
    }
    v->target_count = 0;
    return rc;
}

/* Adds the id of a row of django_content_type to v->content_types, under both of its names. */
static enum dr_code take_content_type(void *arg, const struct dr_value *value, uint32_t count,
                                      struct dr_err *err)
{
    struct verifier *v = arg;
    const struct dr_value *id = &value[0], *app = &value[1], *model = &value[2];
    dr_str_clear(&v->text);
    dr_str_addf(&v->text, "%.*s_%.*s", (int)app->len, (const char *)app->data, (int)model->len,
                (const char *)model->data);
    const char *const names[] = {v->text.data, v->text.data + app->len + 1}; /* APP_MODEL, MODEL */
    for (size_t i = 0; subject_ok(&v->memory) && i < sizeof names / sizeof names[0]; i++) {
        subject_put(&v->memory, v->content_types, names[i], json_sprintf("%" PRId64, id->i));
    }
    return DR_OK;
}

/* Fills v->content_types anew. Django's generic references name their table by a row of this one.
 */
static enum dr_code read_content_types(struct verifier *v, struct dr_err *err)
{
    (void)json_object_clear(v->content_types);
    for (size_t i = 0; v->db != nullptr && i < json_array_size(v->tables); i++) {
        const struct target t = {.table = json_array_get(v->tables, i)};
        if (strcmp(dr_json_get_string(t.table, "name"), "django_content_type") == 0) {
            DR_AUTO(str) struct dr_str sql = {};
            dr_str_add(&sql, "SELECT id, app_label, model FROM ");
            verify_add_table_name(&t, &sql);
            const enum dr_code rc =
                dr_sqldb_query(v->db, sql.data, nullptr, 0, take_content_type, v, err);
            return note_failure(v, t.table, rc, err);
        }
    }
    return DR_OK;
}

/* One round through v->tables, some at a time. */
static enum dr_code search_tables(struct verifier *v, struct dr_err *err)
{
    DR_JSON_EACH (table, v->tables) {
        verify_add_target(v, table, json_object_get(v->mapped, dr_json_get_string(table, "name")));
        if (v->target_count == TABLES_PER_SAMPLE) {
            DR_TRY(search_targets(v, err));
        }
    }
    return search_targets(v, err);
}

/* The outline of MariaDB and MySQL lacks the tables on which the login has no privilege. */
static enum dr_code report_hidden(struct verifier *v, const json_t *any_table, struct dr_err *err)
{
    bool sees_all = true;
    if (v->db != nullptr) {
        DR_TRY(dr_sql_table_sees_all(v->db, dr_json_get_string(any_table, "database"), &sees_all,
                                     err));
    }
    if (!sees_all) {
        report(v, "not_searched", any_table,
               json_pack("{s:s}", "reason",
                         "the server hides the tables on which the login has no "
                         "privilege; grant it SELECT on the whole database"));
    }
    return DR_OK;
}

/* Searches the tables of the store's outline, and those that only the map names. A first round
 * drops from the kinds' sets the ids that a row has now: a held one, or that of a newcomer. The
 * second counts. If the outline can never be read, the table "*" is reported as not searched. */
static enum dr_code search_database(struct verifier *v, const char *database, json_t *mapped,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *outline = nullptr;
    enum dr_code rc = dr_outline_read(v->command.store, database, mapped, false, &outline, err);
    json_t *tables = json_object_get(outline, "tables");
    const char *shown = database[0] != '\0' ? database : dr_json_get_string(outline, "database");
    json_t *blank = json_pack("{s:s, s:s, s:[], s:b}", "database", shown, "name", "*", "columns",
                              "is_missing", true);
    if (rc == DR_OK) {
        rc = report_hidden(v, blank, err);
    }
    rc = note_failure(v, blank, rc, err);
    verify_add_missing(v, tables, tables != nullptr ? mapped : nullptr, blank);
    DR_AUTO(guess_index) struct dr_guess_index index = dr_guess_index_of(tables);
    v->tables = tables;
    v->index = &index;
    v->mapped = mapped;
    DR_TRY(rc);
    DR_TRY(read_content_types(v, err));

    v->is_excluding = true;
    DR_TRY(search_tables(v, err));
    v->is_excluding = false;
    return search_tables(v, err);
}

static enum dr_code search_databases(struct verifier *v, struct dr_err *err)
{
    DR_JSON_MEMBERS (name, mapped, v->command.databases) {
        DR_TRY(search_database(v, name, mapped, err));
    }
    return DR_OK;
}

/* Fills v->command, which borrows from `json`. The caller frees its kinds and their sets. */
static void parse_command(struct verifier *v, const json_t *json)
{
    const json_t *kinds = json_object_get(json, "kinds");
    v->command = (struct command){.store = dr_json_get_string(json, "store"),
                                  .name = dr_json_get_string(json, "name"),
                                  .is_sql = dr_json_get_flag(json, "is_sql"),
                                  .not_personal = json_object_get(json, "not_personal"),
                                  .unrelated = json_object_get(json, "unrelated"),
                                  .of_others = json_object_get(json, "of_others"),
                                  .changed = json_object_get(json, "changed"),
                                  .databases = json_object_get(json, "databases")};
    v->command.kind = dr_calloc(json_object_size(kinds) + 1, sizeof *v->command.kind);
    DR_JSON_MEMBERS (name, given, kinds) {
        struct value_kind *kind = &v->command.kind[v->command.kind_count++];
        *kind = (struct value_kind){.name = name,
                                    .of = dr_json_get_text(given, "of"),
                                    .rare = "",
                                    .is_id = dr_json_get_flag(given, "is_id"),
                                    .is_unique = dr_json_get_flag(given, "is_unique")};
        verify_fold_values(v, kind, json_object_get(given, "values"));
    }
}

enum dr_code subject_verify(json_t *command, json_t **out, struct dr_err *err)
{
    const struct dr_store_description *store =
        dr_store_describe(dr_json_get_text(command, "store"));
    *out = nullptr;
    if (store == nullptr || store->subject == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "this version cannot search that store for people");
    }
    struct verifier v = {.traits = store->subject,
                         .content_types = json_object(),
                         .result = json_pack("{s:[], s:[], s:[]}", "still_found", "not_searched",
                                             "partly_searched")};
    dr_fault_point("subject.searching");
    parse_command(&v, command);
    enum dr_code rc = v.command.is_sql ? dr_sqldb_open_any(v.command.store, &v.db, err) : DR_OK;
    if (rc == DR_OK) {
        rc = search_databases(&v, err);
    }
    dr_sqldb_close(v.db);
    for (size_t i = 0; i < v.command.kind_count; i++) {
        json_decref(v.command.kind[i].set);
    }
    dr_free(v.command.kind);
    json_decref(v.content_types);
    dr_str_fini(&v.text);
    dr_str_fini(&v.folded);
    dr_str_fini(&v.id);
    *out = v.result;
    DR_TRY(rc);
    if (v.result == nullptr || !subject_ok(&v.memory)) {
        return dr_fail_text(err);
    }
    return DR_OK;
}
