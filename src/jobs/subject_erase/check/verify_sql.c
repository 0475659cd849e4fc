/* SPDX-License-Identifier: Apache-2.0 */
/* The independent search (verify.c) in SQL tables. The server only narrows the rows down, by a
 * condition that each row with one of the people's values meets. verify_contains then decides. A
 * sample of the first rows saves reading a small table without candidates. A worker's thread. */
#include <inttypes.h>

#include "base/json_write.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/check/verify_private.h"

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
    [DR_SQL_SQLITE] = {{"", ""}, {"lower(", ")"}, {nullptr, nullptr}, {"typeof(", ") = 'text'"}},
};
static const char *const as_it_is[] = {"", ""};

static const struct dialect *dialect_of(const struct verifier *v)
{
    return &dialects[dr_sqldb_info(v->db)->dialect];
}

/* Appends `lead`, and the column between the two texts of `around`. Without the alias, SQLite may
 * take the name of a missing column for a text. */
static void add_column(const char *lead, const char *name, const char *const around[2],
                       struct dr_str *sql)
{
    dr_str_addf(sql, "%s%st.", lead, around[0]);
    dr_sql_quote_name(sql, name);
    dr_str_add(sql, around[1]);
}

void verify_add_table_name(const struct target *t, struct dr_str *sql)
{
    dr_sql_quote_table(sql, dr_json_get_string(t->table, "database"),
                       dr_json_get_string(t->table, "name"));
}

/* Appends " OR ..." for each of the probe's values, or one that any value meets where the server
 * cannot narrow the rows down. Overwrites v->text. */
static void add_values(struct verifier *v, const struct probe *probe, struct dr_str *sql)
{
    const char *const *lower = probe->is_binary ? dialect_of(v)->lower_bytes : dialect_of(v)->lower;
    const bool can_narrow =
        json_object_size(probe->kind->set) <= NARROWED_VALUES_MAX && lower[0] != nullptr;
    DR_JSON_MEMBERS (value, ignored, probe->kind->set) {
        const bool is_bytes = value[0] == '\\';
        if (!can_narrow || is_bytes) {
            add_column(" OR ", probe->column, as_it_is, sql);
            dr_str_add(sql, " IS NOT NULL");
            return;
        }
        int64_t number = 0;
        if (probe->is_number && dr_parse_i64(value, &number)) {
            add_column(" OR ", probe->column, as_it_is, sql);
            dr_str_addf(sql, " = %" PRId64, number);
        } else {
            add_column(" OR ", probe->column, lower, sql);
            dr_str_addf(sql, " LIKE '%%%s%%'", dr_subject_fragment(value, &v->text));
        }
    }
}

/* What stands around the probe's column when it is read. */
static const char *const *reading_of(const struct verifier *v, const struct probe *probe)
{
    return probe->is_binary ? as_it_is : dialect_of(v)->read;
}

/* Appends " OR " and the test that the column is as long as an id. */
static void add_has_id_length(const struct verifier *v, const struct probe *probe,
                              struct dr_str *sql)
{
    add_column(" OR length(", probe->column, reading_of(v, probe), sql);
    dr_str_addf(sql, ") = %d", probe->id_bytes);
}

/* The same for a text that is long enough to contain one. */
static void add_has_room_for_id(const struct verifier *v, const struct probe *probe,
                                struct dr_str *sql)
{
    add_column(" OR length(", probe->column, dialect_of(v)->read, sql);
    dr_str_addf(sql, ") >= %d", RARE_BYTES_MIN);
}

/* The same for a text with an @, also one that a URL has encoded once or twice. */
static void add_has_at_sign(const struct verifier *v, const struct probe *probe,
                            const char *pattern, struct dr_str *sql)
{
    add_column(" OR ", probe->column, dialect_of(v)->is_text, sql);
    add_column(" AND replace(replace(", probe->column, dialect_of(v)->lower, sql);
    dr_str_addf(sql, ", '%%2540', '@'), '%%40', '@') LIKE '%s'", pattern);
}

/* The same for JSON with a key such as "user_id" or "phone". Overwrites v->text. */
static void add_has_key(struct verifier *v, const struct probe *probe, struct dr_str *sql)
{
    const struct value_kind *kind = probe->kind;
    char word[DR_GUESS_WORD_BYTES];
    const char *name = kind->is_id ? dr_guess_singular(kind->of, word) : kind->name;
    add_column(" OR ", probe->column, dialect_of(v)->lower, sql);
    dr_str_addf(sql, " LIKE '%%{%%%s%%'", dr_subject_fragment(name, &v->text));
}

/* Appends a condition for the rows that may hold the people's values. A free column must also look
 * like an id or an address. */
static void add_candidates(struct verifier *v, const struct target *t, struct dr_str *sql)
{
    dr_str_add(sql, "1 = 0");
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        if (probe->is_json) {
            add_has_key(v, probe, sql);
        } else if (probe->id_bytes > 0 && probe->is_binary) {
            add_has_id_length(v, probe, sql);
        } else if (probe->id_bytes > 0) {
            add_has_room_for_id(v, probe, sql);
        } else if (probe->is_free) {
            add_has_at_sign(v, probe, "%@_%", sql); /* also a handle, as Matrix has them */
        }
        dr_str_add(sql, probe->is_free || probe->is_json ? " AND (1 = 0" : " OR (1 = 0");
        add_values(v, probe, sql);
        dr_str_addc(sql, ')');
    }
}

/* Appends a condition for the rows that may hold anybody's address or id. */
static void add_anybody(const struct verifier *v, const struct target *t, struct dr_str *sql)
{
    dr_str_add(sql, "1 = 0");
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        if (probe->id_bytes > 0 && !dr_guess_is_key(t->table, probe->column)) {
            add_has_id_length(v, probe, sql);
        } else {
            add_has_at_sign(v, probe, "%_@_%", sql);
        }
    }
}

/* The columns of a sample's row. */
enum { SAMPLED_TARGET, SAMPLED_ROWS, SAMPLED_CANDIDATES, SAMPLED_ANYBODY, SAMPLED_HAS_POLICY };

static enum dr_code take_sample(void *targets, const struct dr_value *value, uint32_t count,
                                struct dr_err *err)
{
    const uint64_t i = (uint64_t)value[SAMPLED_TARGET].i % TABLES_PER_SAMPLE;
    struct target *t = (struct target *)targets + i;
    t->is_large = value[SAMPLED_ROWS].i > SAMPLE_ROWS;
    t->has_candidates = value[SAMPLED_CANDIDATES].i > 0;
    t->has_anybody = value[SAMPLED_ANYBODY].i > 0;
    t->may_hide_rows = value[SAMPLED_HAS_POLICY].i != 0;
    return DR_OK;
}

enum dr_code verify_sample_rows(struct verifier *v, size_t from, size_t upto, struct dr_err *err)
{
    const bool has_policies = dr_sqldb_info(v->db)->dialect == DR_SQL_POSTGRES;
    struct dr_str sql = {}, table[TABLES_PER_SAMPLE] = {};
    struct dr_value name[TABLES_PER_SAMPLE];
    for (size_t i = from; i < upto; i++) {
        verify_add_table_name(&v->target[i], &table[i]);
        name[i] = (struct dr_value){.type = DR_V_TEXT, .data = table[i].data, .len = table[i].len};
        dr_str_add(&sql, i > from ? " UNION ALL " : "");
        dr_str_addf(&sql, "SELECT %zu, count(*), count(candidate), count(address), %s", i,
                    has_policies ? "row_security_active(?::text)" : "0");
        dr_str_add(&sql, " FROM (SELECT CASE WHEN ");
        add_candidates(v, &v->target[i], &sql);
        dr_str_add(&sql, " THEN 1 END AS candidate, CASE WHEN ");
        add_anybody(v, &v->target[i], &sql);
        dr_str_addf(&sql, " THEN 1 END AS address FROM %s t LIMIT %d) s", dr_str_text(&table[i]),
                    SAMPLE_ROWS + 1);
    }
    const uint32_t name_count = has_policies ? (uint32_t)(upto - from) : 0;
    const enum dr_code rc =
        dr_sqldb_query(v->db, sql.data, name + from, name_count, take_sample, v->target, err);
    for (size_t i = from; i < upto; i++) {
        dr_str_fini(&table[i]);
    }
    dr_str_fini(&sql);
    return rc;
}

static bool has_bytes(const struct dr_value *cell)
{
    return cell->type == DR_V_TEXT || cell->type == DR_V_BLOB;
}

/* A new value for a "when" to compare. */
static json_t *condition_value(const struct dr_value *cell)
{
    if (cell->type == DR_V_INT) {
        return json_integer(cell->i);
    }
    if (has_bytes(cell)) {
        return json_stringn_nocheck(cell->len > 0 ? cell->data : "", cell->len);
    }
    return json_null();
}

/* Tries each form in which the cell may hold a value: its digits or hex digits, its own bytes, and
 * their entries. As verify_contains, it may drop values. Overwrites v->text. */
static bool cell_contains(struct verifier *v, const struct probe *probe,
                          const struct dr_value *cell)
{
    if (probe->is_json) {
        return has_bytes(cell) && verify_json_contains(v, probe, cell->data, cell->len);
    }
    dr_str_clear(&v->text);
    if (cell->type == DR_V_INT) {
        dr_str_addf(&v->text, "%" PRId64, cell->i);
    } else if (cell->type == DR_V_BLOB && (!probe->is_free || probe->is_binary)) {
        dr_str_add(&v->text, "\\x");
        dr_json_write_hex(&v->text, cell->data, cell->len);
    }
    if (v->text.len > 0 && verify_contains(v, probe, v->text.data, v->text.len)) {
        return true;
    }
    if (!has_bytes(cell)) {
        return false;
    }
    if (verify_contains(v, probe, cell->data, cell->len)) {
        return true;
    }
    const bool has_entries = probe->kind->is_id ? probe->is_list : cell->type == DR_V_BLOB;
    return has_entries && verify_contains_entry(v, probe, cell->data, cell->len);
}

/* Counts a row in each probe that finds a value in it. The row has the columns of the probes, those
 * of the conditions, and its id. The last two are copied to the target's `conditions` and v->id. */
static enum dr_code take_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct verifier *v = arg;
    const struct target *t = v->current;
    const struct dr_value *cell = value + t->probe_count;
    DR_JSON_MEMBERS (name, old_value, t->conditions) {
        subject_put(&v->memory, t->conditions, name, condition_value(cell));
        cell++;
    }
    dr_str_clear(&v->id);
    for (; cell < value + count; cell++) {
        dr_values_encode(cell, 1, &v->id);
    }
    for (size_t i = 0; i < t->probe_count; i++) {
        if (cell_contains(v, &t->probe[i], &value[i])) {
            verify_count_item(v, &t->probe[i], t->conditions, v->id.data, v->id.len);
        }
    }
    return DR_OK;
}

enum dr_code verify_read_rows(struct verifier *v, struct dr_err *err)
{
    const struct target *t = v->current;
    DR_AUTO(str) struct dr_str sql = {};
    for (size_t i = 0; i < t->probe_count; i++) {
        const struct probe *probe = &t->probe[i];
        add_column(i > 0 ? ", " : "SELECT ", probe->column, reading_of(v, probe), &sql);
    }
    DR_JSON_MEMBERS (name, ignored, v->current->conditions) {
        add_column(", ", name, as_it_is, &sql);
    }
    DR_JSON_EACH (name, t->mapped.id_columns) {
        add_column(", ", json_string_value(name), as_it_is, &sql);
    }
    dr_str_add(&sql, " FROM ");
    verify_add_table_name(t, &sql);
    dr_str_add(&sql, " t WHERE ");
    add_candidates(v, t, &sql);
    return dr_sqldb_query(v->db, sql.data, nullptr, 0, take_row, v, err);
}
