/* SPDX-License-Identifier: Apache-2.0 */
/* Samples links and values for a draft. No statement reads more than the first rows of its table.
 * Any thread. */
#include "sql/table/evidence.h"

#include "base/json_build.h"
#include "base/named.h"
#include "base/unicode.h"
#include "sql/table/outline.h"
#include "sql/table/table.h"
#include "sql/text/traits.h"

constexpr size_t VALUE_BYTES_MAX = 200;

struct counts {
    json_t *link;
    const char *const *name; /* of each column */
};

static enum dr_code take_counts(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    const struct counts *c = arg;
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(dr_json_set(c->link, c->name[i], json_integer(v[i].i), err));
    }
    return DR_OK;
}

/* Appends the child's first rows as the table r, with the link's value v, and t if it has text. */
static void add_first_rows(const json_t *link, struct dr_str *sql)
{
    DR_AUTO(str) struct dr_str column = {};
    dr_sql_quote_name(&column, dr_json_get_text(link, "column"));
    if (dr_json_get_flag(link, "is_number")) {
        dr_str_addf(sql, "(SELECT CASE WHEN %s > 0 THEN %s END AS v", column.data, column.data);
    } else {
        dr_str_addf(sql, "(SELECT %s AS v", column.data);
    }
    dr_str_add(sql, ", CASE WHEN 1 = 0");
    DR_JSON_EACH (text, json_object_get(link, "texts")) {
        dr_str_add(sql, " OR length(");
        dr_sql_quote_name(sql, json_string_value(text));
        dr_str_add(sql, ") > 0");
    }
    dr_str_add(sql, " THEN 1 END AS t FROM ");
    dr_sql_quote_table(sql, dr_json_get_text(link, "database"), dr_json_get_text(link, "child"));
    dr_str_addf(sql, " LIMIT %d) r", DR_OUTLINE_LINK_ROWS);
}

static enum dr_code count_rows(struct dr_sqldb *db, json_t *link, struct dr_err *err)
{
    static const char *const names[] = {"rows", "filled", "different", "with_text"};
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_add(&sql, "SELECT count(*), count(v), count(DISTINCT v), "
                     "count(CASE WHEN v IS NOT NULL THEN t END) FROM ");
    add_first_rows(link, &sql);
    return dr_sqldb_query(db, sql.data, nullptr, 0, take_counts, &(struct counts){link, names},
                          err);
}

/* Appends a count of the sampled rows for which the link's table has `value`. */
static void add_count_of(const json_t *link, const char *value, struct dr_str *sql)
{
    const char *database =
        dr_json_get_text_or(link, "parent_database", dr_json_get_text(link, "database"));
    dr_str_add(sql, ", count((SELECT 1 FROM ");
    dr_sql_quote_table(sql, database, dr_json_get_text(link, "table"));
    dr_str_addf(sql, " p WHERE %s = p.", value);
    dr_sql_quote_name(sql, dr_json_get_text(link, "references"));
    dr_str_add(sql, " LIMIT 1))");
}

static enum dr_code look_up_values(struct dr_sqldb *db, json_t *link, struct dr_err *err)
{
    static const char *const names[] = {"sampled", "found", "neighbours"};
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_add(&sql, "SELECT count(*)");
    add_count_of(link, "s.v", &sql);
    if (dr_json_get_flag(link, "is_number")) {
        add_count_of(link, "CASE WHEN s.v > 1 THEN s.v - 1 ELSE s.v + 1 END", &sql);
    }
    dr_str_add(&sql, " FROM (SELECT DISTINCT v FROM ");
    add_first_rows(link, &sql);
    dr_str_addf(&sql, " WHERE v IS NOT NULL LIMIT %d) s", DR_OUTLINE_SAMPLE_ROWS);
    return dr_sqldb_query(db, sql.data, nullptr, 0, take_counts, &(struct counts){link, names},
                          err);
}

enum dr_code dr_evidence_measure(const char *url, json_t *links, struct dr_err *err)
{
    DR_AUTO(free) char *record = nullptr;
    struct dr_sqldb *db = nullptr;
    DR_TRY(dr_named_record(url, &record, err));
    url = record != nullptr ? record : url;
    if (dr_sql_traits_of(url) == nullptr) {
        return dr_outline_ask_adapter(url, nullptr, links, err);
    }
    DR_TRY(dr_sqldb_open_any(url, &db, err));
    DR_JSON_EACH (link, links) { /* one that cannot be read has no evidence */
        struct dr_err ignored = {};
        if (count_rows(db, link, &ignored) == DR_OK && dr_json_get_integer(link, "filled") > 0 &&
            dr_json_get_text(link, "references") != nullptr) {
            (void)look_up_values(db, link, &ignored);
        }
    }
    dr_sqldb_close(db);
    return DR_OK;
}

static json_t *value_json(const struct dr_value *v)
{
    if (v->type == DR_V_INT) {
        return json_sprintf("%lld", (long long)v->i);
    }
    if (v->type != DR_V_TEXT || v->len == 0) {
        return json_null();
    }
    const size_t bytes = v->len < VALUE_BYTES_MAX ? v->len : VALUE_BYTES_MAX;
    return json_stringn(v->data, dr_unicode_valid_bytes(v->data, bytes));
}

static enum dr_code take_values(void *rows, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    json_t *row = json_array();
    for (uint32_t i = 0; i < count; i++) {
        dr_json_push(&row, value_json(&v[i]));
    }
    return dr_json_add(rows, row, err);
}

json_t *dr_evidence_values(const char *url, const struct dr_evidence_query *query)
{
    DR_AUTO(free) char *record = nullptr;
    DR_AUTO(str) struct dr_str sql = {}, names = {};
    struct dr_err ignored = {};
    struct dr_sqldb *db = nullptr;
    json_t *rows = json_array();
    DR_JSON_EACH (column, query->columns) {
        dr_str_add(&names, names.len > 0 ? ", " : "");
        dr_sql_quote_name(&names, json_string_value(column));
    }
    dr_str_addf(&sql, "SELECT DISTINCT %s FROM (SELECT * FROM ", dr_str_text(&names));
    dr_sql_quote_table(&sql, query->database, query->table);
    dr_str_addf(&sql, " LIMIT %d) r", DR_OUTLINE_LINK_ROWS);
    if (query->filled != nullptr) {
        dr_str_add(&sql, " WHERE ");
        dr_sql_quote_name(&sql, query->filled);
        dr_str_add(&sql, " IS NOT NULL");
    }
    dr_str_addf(&sql, " LIMIT %u", query->rows_max);
    if (dr_named_record(url, &record, &ignored) == DR_OK &&
        dr_sqldb_open_any(record != nullptr ? record : url, &db, &ignored) == DR_OK &&
        dr_sqldb_query(db, sql.data, nullptr, 0, take_values, rows, &ignored) != DR_OK) {
        (void)json_array_clear(rows);
    }
    dr_sqldb_close(db);
    return rows;
}
