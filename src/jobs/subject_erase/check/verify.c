/* SPDX-License-Identifier: Apache-2.0 */
/* The independent search: counts the people's values in every column of a store that may hold them.
 * A server only narrows the rows down. Any text may hold an address or a rare id, so free text is
 * read too, except in a huge table whose first rows hold nobody's. A worker's thread.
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

#include "archive/rows/cell.h"
#include "base/fault.h"
#include "base/json_write.h"
#include "base/unicode.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/check/verify_private.h"
#include "sql/table/outline.h"
#include "store/description.h"

enum { NARROWED_VALUES_MAX = 20 };

/* ---- deciding ---- */

static bool meets(struct verifier *v, json_t *when, const json_t *item)
{
    size_t met = 0;
    DR_JSON_MEMBERS (field, value, when) {
        DR_AUTO(json) json_t *texts = json_array();
        bool is_equal = false;
        subject_extract(&v->memory, item, field, texts);
        for (size_t i = 0; !is_equal && i < json_array_size(texts); i++) {
            dr_unicode_fold(json_string_value(json_array_get(texts, i)),
                            json_string_length(json_array_get(texts, i)), &v->folded);
            is_equal = strcmp(dr_str_text(&v->folded), json_string_value(value)) == 0;
        }
        met += is_equal;
    }
    return met == json_object_size(when);
}

/* Counts an item that holds a value of the probe. Ids are expected in items that the map keeps. */
static void count_item(struct verifier *v, struct probe *probe, const json_t *item, const void *id,
                       size_t id_bytes)
{
    const json_t *kept = v->current->mapped.kept_ids;
    bool is_met = !json_is_array(probe->when);
    for (size_t i = 0; !is_met && i < json_array_size(probe->when); i++) {
        is_met = meets(v, json_array_get(probe->when, i), item);
    }
    dr_str_clear(&v->text);
    dr_json_write_hex(&v->text, id, id_bytes);
    const json_t *is_own = json_object_get(kept, dr_str_text(&v->text));
    const bool is_kept = is_own != NULL;
    const bool is_of_others = probe->link != NULL && !json_is_true(is_own) &&
                              (v->current->mapped.kept == 0 || json_is_object(kept));
    if (is_met && is_of_others) {
        probe->others++;
    } else if (is_met && !(is_kept && probe->kind->is_id)) {
        probe->items++;
        probe->strays += json_is_object(kept) && !is_kept;
    }
}

/* ---- SQL ---- */

/* What stands around a column's name: to read it, to compare it in small letters, to do that
 * with bytes, and to tell text from bytes. SQLite compares bytes only up to the first 0. */
static const struct dialect {
    const char *read[2], *lower[2], *lower_bytes[2], *is_text[2];
} dialects[] = {
    [DR_SQL_MARIADB] = {{"", ""},
                        {"LOWER(CONVERT(", " USING utf8mb4))"},
                        {"LOWER(CONVERT(", " USING latin1))"},
                        {"CHARSET(", ") <> 'binary'"}},
    [DR_SQL_POSTGRES] = {{"", "::text"},
                         {"lower(", "::text COLLATE \"C\")"},
                         {"lower(encode(", ", 'escape') COLLATE \"C\")"},
                         {"pg_typeof(", ") <> 'bytea'::regtype"}},
    [DR_SQL_SQLITE] = {{"", ""}, {"lower(", ")"}, {NULL, NULL}, {"typeof(", ") = 'text'"}},
};
static const char *const as_it_is[] = {"", ""};

static const struct dialect *dialect_of(const struct verifier *v)
{
    return &dialects[dr_sqldb_info(v->db)->dialect];
}

/* Without the alias, SQLite may take the name of a missing column for a text. */
static void add_column(const char *lead, const char *name, const char *const around[2],
                       struct dr_str *sql)
{
    dr_str_addf(sql, "%s%st.", lead, around[0]);
    dr_sql_quote_name(sql, name);
    dr_str_add(sql, around[1]);
}

static void add_table(const struct target *t, struct dr_str *sql)
{
    dr_sql_quote_table(sql, dr_json_get_string(t->table, "database"),
                       dr_json_get_string(t->table, "name"));
}

static void add_values(struct verifier *v, const struct probe *probe, struct dr_str *sql)
{
    const bool is_many = json_object_size(probe->kind->set) > NARROWED_VALUES_MAX;
    const char *value, *column = probe->column;
    const char *const *lower = probe->is_binary ? dialect_of(v)->lower_bytes : dialect_of(v)->lower;
    json_t *ignored;
    json_object_foreach(probe->kind->set, value, ignored)
    {
        int64_t number = 0;
        if (is_many || lower[0] == NULL || value[0] == '\\') { /* or bytes */
            add_column(" OR ", column, as_it_is, sql);
            dr_str_add(sql, " IS NOT NULL");
            return;
        }
        if (probe->is_number && dr_parse_i64(value, &number)) {
            add_column(" OR ", column, as_it_is, sql);
            dr_str_addf(sql, " = %" PRId64, number);
        } else {
            add_column(" OR ", column, lower, sql);
            dr_str_addf(sql, " LIKE '%%%s%%'", dr_subject_fragment(value, &v->text));
        }
    }
}

/* A condition for the rows that may hold the people's values, or else anybody's address or id. */
static void add_candidates(struct verifier *v, const struct target *t, bool is_anybody,
                           struct dr_str *sql)
{
    dr_str_add(sql, "1 = 0");
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        const bool needs_sign = is_anybody || probe->is_free;
        const bool is_binary = probe->is_binary, is_exact = is_anybody || is_binary;
        if (probe->id_bytes > 0 && !(is_anybody && dr_guess_is_key(t->table, probe->column))) {
            add_column(" OR length(", probe->column, is_binary ? as_it_is : dialect_of(v)->read,
                       sql);
            dr_str_addf(sql, is_exact ? ") = %d" : ") >= %d",
                        is_exact ? probe->id_bytes : RARE_BYTES_MIN);
        } else if (needs_sign) {
            add_column(" OR ", probe->column, dialect_of(v)->is_text, sql);
            add_column(" AND replace(replace(", probe->column, dialect_of(v)->lower, sql);
            dr_str_add(sql, ", '%2540', '@'), '%40', '@') LIKE '%_@_%'");
        }
        if (!is_anybody) {
            dr_str_add(sql, needs_sign ? " AND (1 = 0" : " OR (1 = 0");
            add_values(v, probe, sql);
            dr_str_addc(sql, ')');
        }
    }
}

static enum dr_code take_sample(void *targets, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    struct target *t = (struct target *)targets + (uint64_t)value[0].i % TABLES_PER_SAMPLE;
    t->is_large = value[1].i > SAMPLE_ROWS;
    t->has_candidates = value[2].i > 0;
    t->has_anybody = value[3].i > 0;
    t->may_hide_rows = value[4].i != 0;
    return DR_OK;
}

/* Looks at the first rows of several targets in one statement. */
static enum dr_code sample_rows(struct verifier *v, size_t from, size_t upto, struct dr_err *err)
{
    const bool has_policies = dr_sqldb_info(v->db)->dialect == DR_SQL_POSTGRES;
    struct dr_str sql = {0}, table[TABLES_PER_SAMPLE] = {0};
    struct dr_value name[TABLES_PER_SAMPLE];
    for (size_t i = from; i < upto; i++) {
        add_table(&v->target[i], &table[i]);
        name[i] = (struct dr_value){.type = DR_V_TEXT, .data = table[i].data, .len = table[i].len};
        dr_str_addf(
            &sql,
            "%sSELECT %zu, count(*), count(candidate), count(address), %s FROM (SELECT CASE WHEN ",
            i > from ? " UNION ALL " : "", i, has_policies ? "row_security_active(?::text)" : "0");
        add_candidates(v, &v->target[i], false, &sql);
        dr_str_add(&sql, " THEN 1 END AS candidate, CASE WHEN ");
        add_candidates(v, &v->target[i], true, &sql);
        dr_str_addf(&sql, " THEN 1 END AS address FROM %s t LIMIT %d) s", dr_str_text(&table[i]),
                    SAMPLE_ROWS + 1);
    }
    const enum dr_code rc =
        dr_sqldb_query(v->db, sql.data, name + from, has_policies ? (uint32_t)(upto - from) : 0,
                       take_sample, v->target, err);
    for (size_t i = from; i < upto; i++) {
        dr_str_fini(&table[i]);
    }
    dr_str_fini(&sql);
    return rc;
}

/* A row has the columns of the probes, those of the conditions, and its id. */
static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct verifier *v = arg;
    const struct dr_value *cell = value + v->current->probe_count;
    DR_JSON_MEMBERS (name, text, v->current->conditions) {
        text = cell->type == DR_V_INT ? json_integer(cell->i)
               : cell->type == DR_V_TEXT || cell->type == DR_V_BLOB
                   ? json_stringn_nocheck(cell->len > 0 ? cell->data : "", cell->len)
                   : json_null();
        subject_put(&v->memory, v->current->conditions, name, text);
        cell++;
    }
    dr_str_clear(&v->id);
    for (; cell < value + count; cell++) {
        dr_values_encode(cell, 1, &v->id);
    }
    for (size_t i = 0; i < v->current->probe_count; i++) {
        struct probe *probe = &v->current->probe[i];
        cell = &value[i];
        dr_str_clear(&v->text);
        if (cell->type == DR_V_INT) {
            dr_str_addf(&v->text, "%" PRId64, cell->i);
        } else if (cell->type == DR_V_BLOB && (!probe->is_free || probe->is_binary)) {
            dr_str_add(&v->text, "\\x");
            dr_json_write_hex(&v->text, cell->data, cell->len);
        }
        if ((v->text.len > 0 && verify_contains(v, probe, v->text.data, v->text.len)) ||
            ((cell->type == DR_V_TEXT || cell->type == DR_V_BLOB) &&
             (verify_contains(v, probe, cell->data, cell->len) ||
              ((probe->kind->is_id ? probe->is_list : cell->type == DR_V_BLOB) &&
               verify_contains_entry(v, probe, cell->data, cell->len))))) {
            count_item(v, probe, v->current->conditions, v->id.data, v->id.len);
        }
    }
    return DR_OK;
}

static enum dr_code read_rows(struct verifier *v, struct dr_err *err)
{
    const struct target *t = v->current;
    DR_AUTO(str) struct dr_str sql = {0};
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        add_column(i > 0 ? ", " : "SELECT ", probe->column,
                   probe->is_binary ? as_it_is : dialect_of(v)->read, &sql);
    }
    DR_JSON_MEMBERS (name, ignored, v->current->conditions) {
        add_column(", ", name, as_it_is, &sql);
    }
    for (size_t i = 0; i < json_array_size(t->mapped.id_columns); i++) {
        add_column(", ", json_string_value(json_array_get(t->mapped.id_columns, i)), as_it_is,
                   &sql);
    }
    dr_str_add(&sql, " FROM ");
    add_table(t, &sql);
    dr_str_add(&sql, " t WHERE ");
    add_candidates(v, t, false, &sql);
    return dr_sqldb_query(v->db, sql.data, NULL, 0, take_row, v, err);
}

/* ---- the other stores ---- */

static bool has_dotted_key(const json_t *document)
{
    DR_JSON_MEMBERS (key, ignored, document) {
        if (strchr(key, '.') != NULL) {
            return true;
        }
    }
    return false;
}

/* A quick test for a document without dotted keys. It has few of a mapping's thousands of fields.
 */
static bool lacks_path(const json_t *document, const char *path)
{
    const size_t bytes = strcspn(path, ".[");
    return bytes > 0 && path[bytes] != '[' && json_object_getn(document, path, bytes) == NULL;
}

static enum dr_code take_documents(void *arg, const struct dr_batch *batch, struct dr_rows *rows,
                                   struct dr_err *err)
{
    struct verifier *v = arg;
    const struct dr_archived_row *row = NULL;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != NULL) {
        DR_AUTO(json) json_t *item = dr_cell_row_json(row);
        DR_AUTO(json) json_t *document = subject_item_fields(v->traits, item);
        if (document == NULL || json_object_get(document, "$json") != NULL) {
            rc = dr_fail(err, DR_UNSUPPORTED, "a document is too large");
        }
        const bool is_plain = !has_dotted_key(document);
        for (size_t i = 0; i < v->current->probe_count; i++) {
            struct probe *probe = &v->current->probe[i];
            if (is_plain && lacks_path(document, probe->column)) {
                continue;
            }
            json_t *texts = json_array();
            bool is_found = false;
            subject_extract(&v->memory, document, probe->column, texts);
            for (size_t k = 0; !is_found && k < json_array_size(texts); k++) {
                const json_t *text = json_array_get(texts, k);
                is_found =
                    verify_contains(v, probe, json_string_value(text), json_string_length(text));
            }
            if (is_found) {
                count_item(v, probe, document, row->item->key, row->item->key_len);
            }
            json_decref(texts);
        }
    }
    return rc;
}

/* Walks through what a job would select, as items.c does. The job never runs. */
static enum dr_code read_documents(struct verifier *v, json_t *gaps, struct dr_err *err)
{
    const struct target *t = v->current;
    const size_t count = t->probe_count;
    DR_AUTO(free) struct dr_subject_probe *hint = dr_calloc(count, sizeof *hint);
    for (size_t i = 0; i < count; i++) {
        const struct probe *probe = &t->probe[i];
        const bool is_many = json_object_size(probe->kind->set) > NARROWED_VALUES_MAX;
        hint[i] = (struct dr_subject_probe){probe->column, is_many ? NULL : probe->kind->set,
                                            probe->kind->is_id && !probe->is_free};
    }
    const struct dr_subject_scan scan = {dr_json_get_string(t->table, "database"),
                                         dr_json_get_string(t->table, "name"), NULL, count, hint};
    const struct subject_visitor visitor = {take_documents, v, gaps};
    return subject_items_scan(v->traits, v->command.store, &scan, &visitor, err);
}

/* ---- tables ---- */

/* Adds a row about the table to a list of the result. Takes `facts`. */
static void report(struct verifier *v, const char *list, const json_t *table, json_t *facts)
{
    DR_AUTO(json)
    json_t *row =
        json_pack("{s:s, s:s++}", "store", v->command.name, "table",
                  dr_json_get_string(table, "database"), ".", dr_json_get_string(table, "name"));
    (void)subject_have(
        &v->memory,
        json_object_update_new(row, facts) == 0 &&
            (v->is_excluding || json_array_append(json_object_get(v->result, list), row) == 0));
}

/* Notes a failure that another try would meet again, and returns any other. A server's message may
 * quote a value, so only its code is used. */
static enum dr_code note_failure(struct verifier *v, const json_t *table, enum dr_code rc,
                                 struct dr_err *err)
{
    const bool is_server = v->db != NULL && dr_sqldb_info(v->db)->dialect != DR_SQL_SQLITE;
    struct dr_err ignored = {0};
    const bool is_slow = is_server && v->target_count > 0 &&
                         (rc == DR_BUSY || rc == DR_UNREACHABLE) &&
                         dr_sqldb_exec(v->db, "SELECT 1", NULL, 0, NULL, &ignored) == DR_OK;
    if (rc == DR_OK || rc == DR_STOPPED || (!is_slow && dr_code_retry(rc) != DR_RETRY_NEVER)) {
        return rc;
    }
    const char *reason = is_slow              ? "the server did not answer in time"
                         : rc == DR_DENIED    ? "the login lacks a privilege"
                         : rc == DR_NOT_FOUND ? "the table or a column of the map is missing"
                         : rc == DR_REFUSED && is_server ? "row security may hide rows"
                                                         : "it could not be read";
    report(v, "not_searched", table, json_pack("{s:s}", "reason", reason));
    dr_err_clear(err);
    return DR_OK;
}

/* Whether "not_personal" has the table, or each of its free columns. */
static bool is_excused(const struct verifier *v, const struct target *t)
{
    const json_t *excused = v->command.not_personal;
    const char *database = dr_json_get_string(t->table, "database"),
               *table = dr_json_get_string(t->table, "name");
    bool are_excused = true;
    for (size_t i = 0; are_excused && i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        are_excused = !probe->is_free || subject_is_excused(excused, database, table, NULL) ||
                      subject_is_excused(excused, database, table, probe->column);
    }
    return are_excused;
}

static enum dr_code check_huge(struct verifier *v, const struct target *t, bool *is_huge_out,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {0};
    *is_huge_out = dr_json_get_integer(t->table, "rows") > FREE_TEXT_ROWS_MAX || is_excused(v, t);
    if (*is_huge_out || v->db == NULL) {
        return DR_OK;
    }
    dr_str_add(&sql, "SELECT 1 FROM ");
    add_table(t, &sql);
    dr_str_addf(&sql, " LIMIT 1 OFFSET %d", FREE_TEXT_ROWS_MAX);
    return dr_sqldb_value(v->db, sql.data, NULL, 0, NULL, &(struct dr_value){0}, is_huge_out, err);
}

static void drop_free_probes(struct verifier *v, struct target *t)
{
    const bool is_harmless = is_excused(v, t);
    int count = 0;
    size_t left = 0;
    const char *dropped = NULL; /* the column of the previous probe, if that was free */
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe probe = t->probe[i];
        count += probe.is_free && !dr_is_same_text(dropped, probe.column);
        dropped = probe.is_free ? probe.column : NULL;
        if (!probe.is_free) { /* a free one has no `when` to release */
            t->probe[left++] = probe;
        }
    }
    t->probe_count = left;
    if (count > 0) {
        report(v, "partly_searched", t->table,
               json_pack("{s:i, s:b}", "columns", count, "not_personal", is_harmless));
    }
}

/* A login need not read tables that nothing connects with people. */
static bool is_unlikely(const struct target *t)
{
    bool are_all_free = !t->mapped.is_in_map;
    for (size_t i = 0; i < t->probe_count; i++) {
        are_all_free = are_all_free && t->probe[i].is_free;
    }
    return are_all_free;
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

static enum dr_code search_target(struct verifier *v, struct target *t, struct dr_err *err)
{
    bool is_huge = false;
    v->current = t;
    if (v->db == NULL && dr_json_get_flag(t->table, "is_missing")) {
        return DR_NOT_FOUND;
    }
    enum dr_code rc = t->is_large && !t->has_anybody ? check_huge(v, t, &is_huge, err) : DR_OK;
    if (is_huge) {
        drop_free_probes(v, t);
    }
    if (rc == DR_OK && t->probe_count > 0 && (t->is_large || t->has_candidates)) {
        DR_AUTO(json) json_t *gaps = json_array();
        rc = v->db != NULL ? read_rows(v, err) : read_documents(v, gaps, err);
        report_gaps(v, t, gaps);
    }
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        const json_int_t items = probe->items;
        if (probe->others > 0) {
            subject_push(&v->memory, subject_member(v->result, "links", json_array),
                         json_pack("{s:s, s:s, s:O, s:I, s:s}", "store", v->command.name, "link",
                                   probe->link, "meaning",
                                   json_object_get(v->command.of_others, probe->link), "rows",
                                   (json_int_t)probe->others, "outcome",
                                   "keep the person's identity, because they are somebody else's"));
        }
        if (items > 0) {
            report(v, "still_found", t->table,
                   json_pack("{s:s, s:s, s:I, s:b}", "column", probe->column, "holds",
                             probe->kind->name, "items", items, "kept",
                             probe->strays == 0 && items <= t->mapped.kept));
        }
    }
    return rc == DR_OK && t->may_hide_rows ? DR_REFUSED : rc;
}

static enum dr_code sample_and_search(struct verifier *v, bool is_sampled, size_t i,
                                      struct target *t, struct dr_err *err)
{
    DR_TRY(is_sampled ? DR_OK : sample_rows(v, i, i + 1, err));
    return search_target(v, t, err);
}

/* If the common sample fails, each table gets its own, to see which one is at fault. */
static enum dr_code search_targets(struct verifier *v, struct dr_err *err)
{
    struct dr_err ignored = {0};
    enum dr_code rc = DR_OK;
    const bool is_sampled =
        v->db == NULL || v->is_excluding ||
        (v->target_count > 1 && sample_rows(v, 0, v->target_count, &ignored) == DR_OK);
    for (size_t i = 0; i < v->target_count; i++) {
        struct target *t = &v->target[i];
        if (rc == DR_OK) {
            rc = sample_and_search(v, is_sampled, i, t, err);
            if (rc == DR_DENIED && is_unlikely(t)) {
                drop_free_probes(v, t);
                dr_err_clear(err);
                rc = DR_OK;
            }
            rc = note_failure(v, t->table, rc, err);
        }
        verify_target_fini(t);
    }
    v->target_count = 0;
    return rc;
}

static enum dr_code take_content_type(void *arg, const struct dr_value *value, uint32_t count,
                                      struct dr_err *err)
{
    struct verifier *v = arg;
    dr_str_clear(&v->text);
    dr_str_addf(&v->text, "%.*s_%.*s", (int)value[1].len, (const char *)value[1].data,
                (int)value[2].len, (const char *)value[2].data);
    for (size_t i = 0; subject_ok(&v->memory) && i < 2; i++) {
        subject_put(&v->memory, v->content_types, v->text.data + i * (value[1].len + 1),
                    json_sprintf("%" PRId64, value[0].i));
    }
    return DR_OK;
}

/* Django's generic references name their table by a row of this one. */
static enum dr_code read_content_types(struct verifier *v, struct dr_err *err)
{
    (void)json_object_clear(v->content_types);
    for (size_t i = 0; v->db != NULL && i < json_array_size(v->tables); i++) {
        const struct target t = {.table = json_array_get(v->tables, i)};
        if (strcmp(dr_json_get_string(t.table, "name"), "django_content_type") == 0) {
            DR_AUTO(str) struct dr_str sql = {0};
            dr_str_add(&sql, "SELECT id, app_label, model FROM ");
            add_table(&t, &sql);
            const enum dr_code rc =
                dr_sqldb_query(v->db, sql.data, NULL, 0, take_content_type, v, err);
            return note_failure(v, t.table, rc, err);
        }
    }
    return DR_OK;
}

/* The first round drops ids that a row has now: a held one, or that of a newcomer. */
static enum dr_code search_database(struct verifier *v, const char *database, json_t *mapped,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *outline = NULL;
    enum dr_code rc = dr_outline_read(v->command.store, database, mapped, false, &outline, err);
    json_t *tables = json_object_get(outline, "tables");
    json_t *blank =
        json_pack("{s:s, s:s, s:[], s:b}", "database",
                  database[0] != '\0' ? database : dr_json_get_string(outline, "database"), "name",
                  "*", "columns", "is_missing", true);
    rc = note_failure(v, blank, rc, err);
    verify_add_missing(v, tables, tables != NULL ? mapped : NULL, blank);
    const size_t count = json_array_size(tables);
    v->tables = tables;
    v->mapped = mapped;
    DR_TRY(rc);
    DR_TRY(read_content_types(v, err));
    for (size_t i = 0; i < 2 * count; i++) {
        const json_t *table = json_array_get(tables, i % count);
        v->is_excluding = i < count;
        verify_add_target(v, table, json_object_get(mapped, dr_json_get_string(table, "name")));
        if (v->target_count == TABLES_PER_SAMPLE || i + 1 == count || i + 1 == 2 * count) {
            DR_TRY(search_targets(v, err));
        }
    }
    return DR_OK;
}

static void parse_command(struct verifier *v, const json_t *json)
{
    const char *name;
    json_t *kinds = json_object_get(json, "kinds"), *given;
    v->command = (struct command){.store = dr_json_get_string(json, "store"),
                                  .name = dr_json_get_string(json, "name"),
                                  .is_sql = dr_json_get_flag(json, "is_sql"),
                                  .not_personal = json_object_get(json, "not_personal"),
                                  .unrelated = json_object_get(json, "unrelated"),
                                  .of_others = json_object_get(json, "of_others"),
                                  .changed = json_object_get(json, "changed"),
                                  .databases = json_object_get(json, "databases")};
    v->command.kind = dr_calloc(json_object_size(kinds) + 1, sizeof *v->command.kind);
    json_object_foreach(kinds, name, given)
    {
        struct value_kind *kind = &v->command.kind[v->command.kind_count++];
        *kind = (struct value_kind){name, dr_json_get_text(given, "of"), .rare = "",
                                    .is_id = dr_json_get_flag(given, "is_id"),
                                    .is_unique = dr_json_get_flag(given, "is_unique")};
        verify_fold_values(v, kind, json_object_get(given, "values"));
    }
}

enum dr_code subject_verify(json_t *command, json_t **out, struct dr_err *err)
{
    const struct dr_store_description *store =
        dr_store_describe(dr_json_get_text(command, "store"));
    *out = NULL;
    if (store == NULL || store->subject == NULL) {
        return dr_fail(err, DR_UNSUPPORTED, "this version cannot search that store for people");
    }
    struct verifier v = {.traits = store->subject,
                         .content_types = json_object(),
                         .result = json_pack("{s:[], s:[], s:[]}", "still_found", "not_searched",
                                             "partly_searched")};
    dr_fault_point("subject.searching");
    parse_command(&v, command);
    enum dr_code rc = v.command.is_sql ? dr_sqldb_open_any(v.command.store, &v.db, err) : DR_OK;
    DR_JSON_MEMBERS (name, member, v.command.databases) {
        if (rc != DR_OK) {
            break;
        }
        rc = search_database(&v, name, member, err);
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
    return rc == DR_OK && !subject_have(&v.memory, v.result != NULL) ? dr_fail_text(err) : rc;
}
