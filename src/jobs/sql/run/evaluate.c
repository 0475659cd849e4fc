/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the queries of a file in a client's session: for their first rows, or for the values that
 * they give to variables. On the session's thread. */
#include <string.h>

#include "base/unicode.h"
#include "base/words.h"
#include "jobs/sql/run/run_private.h"
#include "jobs/sql/run/variables.h"
#include "sql/parse/parse.h"

constexpr int ROWS_MAX = 20;
constexpr size_t CELL_BYTES_MAX = 200;
constexpr size_t VALUE_BYTES_MAX = 512 * 1024;

static void add_hex(const struct dr_value *v, size_t bytes, struct dr_str *out)
{
    for (size_t i = 0; i < bytes; i++) {
        dr_str_addf(out, "%02x", ((const unsigned char *)v->data)[i]);
    }
}

/* The value as text of at most about so many bytes, or JSON's null. */
static json_t *text_of(const struct dr_value *v, size_t bytes_max, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str text = {};
    if (v->type == DR_V_NULL) {
        return json_null();
    }
    if (!dr_value_has_bytes(v)) {
        return json_string(dr_sql_text(a, v));
    }
    const size_t bytes = v->len < bytes_max ? v->len : bytes_max;
    if (v->type == DR_V_BLOB) {
        dr_str_add(&text, "\\x");
        add_hex(v, bytes, &text);
    } else {
        dr_str_addn(&text, v->data, dr_unicode_valid_bytes(v->data, bytes));
    }
    const bool is_cut = bytes < v->len || text.len < v->len;
    if (is_cut) {
        dr_str_add(&text, "...");
    }
    return json_string(dr_str_text(&text));
}

/* ---- the names of a query's columns, which sqldb.h does not give ---- */

static void add_first_cells(const struct dr_sql_rows *rows, json_t *list)
{
    for (size_t i = 0; i < rows->count; i++) {
        (void)json_array_append_new(list, json_string(dr_sql_cell(rows, i, 0)));
    }
}

/* The join gives one row of NULLs without running the query. */
static void ask_postgres(struct dr_sql_script *x, const struct dr_syntax *s, json_t *list)
{
    const struct dr_sql_rows rows = dr_sql_query(
        x,
        "SELECT json_object_keys(row_to_json(drover_row)) FROM (SELECT c.* FROM (SELECT 1) o LEFT "
        "JOIN (SELECT * FROM (%s) q LIMIT 0) c ON true) drover_row",
        dr_syntax_text(s, 0, s->count));
    add_first_cells(&rows, list);
}

static void add_columns(struct dr_sql_script *x, const struct dr_syntax *s,
                        const struct dr_node *table, json_t *list)
{
    struct dr_sql_rows rows;
    if (x->dialect == DR_SQL_MARIADB) {
        const long first = dr_syntax_qualified_from(s, table->name);
        rows = dr_sql_query(x, "SHOW COLUMNS FROM %s", dr_syntax_text(s, first, table->name + 1));
    } else {
        const char *name = dr_sql_literal(x, dr_syntax_name(s, table->name));
        rows = dr_sql_query(x, "SELECT name FROM pragma_table_info(%s)", name);
    }
    add_first_cells(&rows, list);
}

/* Of an ITEM that is not a star: its alias, or the name of its column, or else its text. */
static const char *heading_of(const struct dr_syntax *s, const struct dr_node *item)
{
    if (item->alias != DR_NO_TOKEN) {
        return dr_syntax_name(s, item->alias);
    }
    const struct dr_node *column = dr_node_sole(s, item->first, DR_NODE_COLUMN);
    if (column != nullptr && column->name != DR_NO_TOKEN) {
        return dr_syntax_name(s, column->name);
    }
    return dr_syntax_text(s, item->from, item->upto);
}

/* Appends the headings of an ITEM. For a star, it asks the server. */
static void add_item(struct dr_sql_script *x, const struct dr_syntax *s, const struct dr_node *item,
                     json_t *list)
{
    if (!dr_syntax_is(s, item->upto - 1, "*")) {
        (void)json_array_append_new(list, json_string(heading_of(s, item)));
        return;
    }
    const struct dr_node *star = dr_node_sole(s, item->first, DR_NODE_COLUMN);
    const struct dr_node *only = nullptr; /* the t of t.* */
    if (star != nullptr) {
        only = dr_node_table_of(s, star);
    }
    DR_NODE_CHILDREN (table, dr_node_child(item->parent->parent, DR_NODE_FROM)) {
        const bool is_real_table =
            table->name != DR_NO_TOKEN && dr_node_cte_of(s, table) == nullptr;
        if (is_real_table && (only == nullptr || only == table)) {
            add_columns(x, s, table, list);
        }
    }
}

/* The list may be incomplete, except on PostgreSQL. */
static json_t *list_headings(struct dr_sql_script *x, const struct dr_syntax *s)
{
    json_t *list = json_array();
    if (x->is_pg && s->root->kind == DR_NODE_QUERY) {
        ask_postgres(x, s, list);
        return list;
    }
    const struct dr_node *select = dr_node_child(s->root, DR_NODE_SELECT);
    DR_NODE_CHILDREN (item, dr_node_child(select, DR_NODE_ITEMS)) {
        add_item(x, s, item, list);
    }
    return list;
}

/* ---- checks ---- */

struct reading {
    json_t *rows;
    struct dr_arena *arena;
    size_t cell_bytes_max;
    bool is_cut;
};

static enum dr_code keep_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    struct reading *r = arg;
    if (json_array_size(r->rows) == ROWS_MAX) {
        r->is_cut = true;
        return dr_fail(err, DR_STOPPED, "enough rows");
    }
    json_t *row = json_array();
    for (uint32_t i = 0; i < count; i++) {
        (void)json_array_append_new(row, text_of(&v[i], r->cell_bytes_max, r->arena));
    }
    return dr_json_add(r->rows, row, err);
}

bool run_is_read_only_possible(const struct dr_syntax *s)
{
    if (s->dialect != DR_SQL_MARIADB || !dr_syntax_is(s, 0, "explain describe desc")) {
        return true;
    }
    const bool explains_change = dr_syntax_find(s, 0, s->count, "delete update") < s->count;
    return !explains_change;
}

/* Returns the query that gives at most one row more than is kept. On MariaDB that is a setting,
 * which stays in the session. */
static const char *limit_rows(struct dr_sql_script *x, const char *query)
{
    if (x->is_pg) {
        return dr_sql_format(x, "SELECT * FROM (%s) drover_check LIMIT %d", query, ROWS_MAX + 1);
    }
    if (x->dialect == DR_SQL_MARIADB) {
        (void)dr_sql_exec(x, "SET sql_select_limit = %d", ROWS_MAX + 1);
    }
    return query;
}

/* Runs the statement in a transaction of its own, and adds its first rows to `r`. Returns a new
 * list of the headings. Errors stay in the session. */
static json_t *read_rows(struct run_session *session, const char *sql, int64_t limit_ms,
                         struct reading *r)
{
    struct dr_sql_script *x = &session->x;
    struct dr_syntax s;
    if (dr_sql_ok(x)) {
        x->rc = dr_syntax_read_statement(x->dialect, sql, x->arena, &s, x->err);
    }
    if (!dr_sql_ok(x)) {
        return json_array();
    }
    if (s.root->kind == DR_NODE_QUERY) {
        sql = run_session_fix_clock(session, sql);
        sql = limit_rows(x, sql);
    }
    if (run_is_read_only_possible(&s)) {
        run_session_begin(session, limit_ms);
    } else {
        (void)dr_sql_begin(x);
    }
    json_t *headings = list_headings(x, &s);
    (void)dr_sql_each(x, keep_row, r, "%s", sql);
    if (r->is_cut) {
        (void)dr_sql_ignore_error(x, DR_STOPPED);
    }
    (void)run_session_end(session);
    return headings;
}

enum dr_code run_evaluate_check(struct run_session *s, const char *sql, const json_t *values,
                                int64_t limit_ms, json_t **out)
{
    struct reading r = {
        .rows = json_array(), .arena = s->x.arena, .cell_bytes_max = CELL_BYTES_MAX};
    run_session_set_variables(s, values);
    if (s->x.is_pg) {
        sql = dr_sql_run_fill(s->x.dialect, sql, values, s->x.arena);
    }
    json_t *headings = read_rows(s, sql, limit_ms, &r);
    if (json_array_size(headings) != json_array_size(json_array_get(r.rows, 0))) {
        (void)json_array_clear(headings);
    }
    *out = json_pack("{s:o, s:o, s:b}", "columns", headings, "rows", r.rows, "has_more", r.is_cut);
    return s->x.rc;
}

/* ---- psql's \gset ---- */

/* The driver gives a boolean as a number. So for 0 and 1, this asks the server for the type of the
 * query's column. */
static bool is_boolean(struct run_session *s, const char *sql, const char *name,
                       const json_t *value)
{
    if (!json_is_string(value) || !dr_is_listed(json_string_value(value), "0 1")) {
        return false;
    }
    const char *query = dr_sql_format(&s->x,
                                      "SELECT pg_typeof(c.%s) = 'boolean'::regtype FROM (SELECT 1) "
                                      "o LEFT JOIN (SELECT * FROM (%s\n) q LIMIT 0) c ON true",
                                      dr_sql_name(&s->x, name), sql);
    DR_AUTO(json) json_t *rows = json_array();
    struct reading r = {.rows = rows, .arena = s->x.arena, .cell_bytes_max = CELL_BYTES_MAX};
    json_decref(read_rows(s, query, 0, &r));
    const json_t *answer = json_array_get(json_array_get(rows, 0), 0);
    return dr_is_same_text(json_string_value(answer), "1");
}

static enum dr_code evaluate_gset(struct run_session *s, const char *sql, const char *prefix,
                                  json_t *out)
{
    DR_AUTO(json) json_t *rows = json_array();
    struct reading r = {.rows = rows, .arena = s->x.arena, .cell_bytes_max = VALUE_BYTES_MAX};
    DR_AUTO(json) json_t *names = read_rows(s, sql, 0, &r);
    json_t *row = json_array_get(rows, 0);
    if (json_array_size(rows) != 1) {
        (void)dr_sql_fail(&s->x, DR_CONFLICT, "\\gset needs exactly one row, and the query has %s",
                          row == nullptr ? "none" : "several");
    } else if (json_array_size(names) != json_array_size(row)) {
        (void)dr_sql_fail(&s->x, DR_INPUT, "\\gset can follow only a SELECT");
    }
    for (size_t i = 0; i < json_array_size(names); i++) {
        json_t *value = json_null();
        if (dr_sql_ok(&s->x)) {
            value = json_array_get(row, i);
        }
        const char *name = json_string_value(json_array_get(names, i));
        if (is_boolean(s, sql, name, value)) {
            const bool is_true = *json_string_value(value) == '1';
            (void)json_string_set(value, is_true ? "t" : "f");
        }
        if (json_string_length(value) > VALUE_BYTES_MAX) {
            (void)dr_sql_fail(&s->x, DR_REFUSED, "the value of %s is too long", name);
        }
        (void)json_object_set(out, dr_sql_format(&s->x, "%s%s", prefix, name), value);
    }
    return s->x.rc;
}

/* ---- MySQL's variables ---- */

/* In the client's form. A variable has the collation of its value, whereas a literal takes that of
 * a column. That matters where the variable's is binary. */
static void add_text_literal(const struct run_session *s, const struct dr_value *v,
                             const char *collation, struct dr_str *out)
{
    const bool is_binary = strstr(collation, "_bin") != nullptr;
    const bool has_escapes = !dr_sql_has_mode(&s->reading, "NO_BACKSLASH_ESCAPES");
    const char *text = dr_sql_text(s->x.arena, v);
    const bool has_nul = strlen(text) < v->len;
    if (is_binary) {
        dr_str_addc(out, '(');
    }
    if (has_nul || dr_unicode_valid_bytes(v->data, v->len) < v->len) {
        dr_str_add(out, "_utf8mb4 X'");
        add_hex(v, v->len, out);
        dr_str_addc(out, '\'');
    } else {
        dr_sql_quote_text(out, has_escapes ? DR_SQL_MARIADB : DR_SQL_POSTGRES, text);
    }
    if (is_binary) {
        dr_str_add(out, " COLLATE utf8mb4_bin)");
    }
}

/* The literal of a number that the server prints as `digits`. A decimal arrives as a text. */
static const char *number_literal(struct dr_sql_script *x, const struct dr_value *v,
                                  const char *digits)
{
    const char *literal = digits;
    if (v->type == DR_V_REAL && strchr(digits, 'e') == nullptr) {
        literal = dr_sql_format(x, "%se0", literal); /* or it would be read as a decimal */
    }
    if (*digits == '-') {
        literal = dr_sql_format(x, "(%s)", literal);
    }
    if (v->type == DR_V_TEXT) {
        const int scale_max = x->info->is_mysql ? 30 : 38;
        literal = dr_sql_format(x, DR_SQL_RUN_WIDE "%s, CAST(NULL AS DECIMAL(65, %d)))", literal,
                                scale_max);
    }
    return literal;
}

/* Reads a variable of the session, and returns its value as SQL. It is NULL, an integer, a decimal,
 * a double, a text or bytes. Fails the session if it is too long. */
static json_t *read_literal(struct run_session *s, const char *name)
{
    enum { VALUE, DIGITS, COLLATION };
    struct dr_sql_script *x = &s->x;
    DR_AUTO(str) struct dr_str literal = {};
    const char *at = dr_sql_format(x, "@%s", dr_sql_literal(x, name));
    const struct dr_sql_rows rows =
        dr_sql_query(x, "SELECT %s, CONCAT(%s), COLLATION(%s)", at, at, at);
    const struct dr_value *v = rows.count == 1 ? &rows.at[0][VALUE].value : nullptr;
    const char *digits = dr_sql_cell(&rows, 0, DIGITS);
    const char *collation = dr_sql_cell(&rows, 0, COLLATION);
    if (v == nullptr || v->type == DR_V_NULL) {
        dr_str_add(&literal, "NULL");
    } else if (dr_value_has_bytes(v) && v->len > VALUE_BYTES_MAX) {
        (void)dr_sql_fail(x, DR_REFUSED, "the value of @%s is too long", name);
    } else if (v->type == DR_V_BLOB) {
        dr_str_add(&literal, "CAST(X'"); /* a literal would take the collation of a column */
        add_hex(v, v->len, &literal);
        dr_str_add(&literal, "' AS BINARY)");
    } else if (v->type == DR_V_TEXT && strcmp(collation, "binary") != 0) {
        add_text_literal(s, v, collation, &literal);
    } else {
        dr_str_add(&literal, number_literal(x, v, digits));
    }
    return json_string(dr_str_text(&literal));
}

static enum dr_code skip_row(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    return DR_OK;
}

static enum dr_code evaluate_mysql(struct run_session *s, const char *sql, json_t *out)
{
    struct dr_sql_script *x = &s->x;
    const struct dr_sql_run_mentions list = dr_sql_run_find_variables(x->dialect, sql, x->arena);
    const bool has_rows = !dr_starts_with(sql, "SET ") && !dr_sql_has_name(sql, "into");
    run_session_begin(s, 0);
    (void)dr_sql_each(x, has_rows ? skip_row : nullptr, nullptr, "%s", sql);
    for (size_t i = 0; i < list.count; i++) {
        if (list.at[i].is_assigned) {
            (void)json_object_set_new(out, list.at[i].name, read_literal(s, list.at[i].name));
        }
    }
    return run_session_end(s);
}

enum dr_code run_evaluate_variables(struct run_session *s, const char *sql, const char *prefix,
                                    const json_t *values, json_t *out)
{
    if (s->x.is_pg) {
        const char *filled = dr_sql_run_fill(s->x.dialect, sql, values, s->x.arena);
        return evaluate_gset(s, filled, prefix, out);
    }
    run_session_set_variables(s, values);
    return evaluate_mysql(s, sql, out);
}
