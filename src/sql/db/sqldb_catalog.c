/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sqldb_catalog.h. For each URL, a thread remembers
 *
 *     {"expected": {TABLE: true}, "answers": {QUERY: {TABLE: [ROW]}}, "notes": {}}
 *
 * TABLE is a schema and a name, QUERY a statement and its other parameters. They and ROW are
 * encoded values. */
#include "sql/db/sqldb_catalog.h"

#include <string.h>

#include "base/words.h"
#include "sql/db/sqldb_memory_private.h"

constexpr int TABLES_PER_STATEMENT = 200;
constexpr int COLUMNS_MAX = 32;
constexpr int OTHER_PARAMS_MAX = 2;

static const char each_marker[] = "/* each */";
static const char name_marker[] = "?.?";

/* The member whose key is the encoded values. If there is none, `make` adds it unless it is NULL.
 */
static json_t *member(json_t *object, const struct dr_value *value, uint32_t count,
                      json_t *(*make)(void))
{
    DR_AUTO(str) struct dr_str key = {};
    dr_values_encode(value, count, &key);
    if (make != nullptr && json_object_getn(object, key.data, key.len) == nullptr) {
        (void)json_object_setn_new_nocheck(object, key.data, key.len, make());
    }
    return json_object_getn(object, key.data, key.len);
}

static enum dr_code append_row(void *rows, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str row = {};
    dr_values_encode(value, count, &row);
    const bool is_kept = json_array_append_new(rows, json_stringn_nocheck(row.data, row.len)) == 0;
    return is_kept ? DR_OK : dr_fail_text(err);
}

static bool is_same_text(const struct dr_value *a, const struct dr_value *b)
{
    return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

/* ---- one statement for many tables ---- */

enum form {
    SINGLE,  /* each table needs a statement */
    LATERAL, /* a row ends with the position of its table */
    UNITED,  /* the same */
    LISTED,  /* a row ends with the name of its table; all are in one schema */
};

static enum form form_of(const struct dr_sqldb *db, const char *sql)
{
    if (dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        return LATERAL;
    }
    if (strstr(sql, each_marker) != nullptr) {
        return LISTED;
    }
    return strstr(sql, name_marker) != nullptr && dr_starts_with(sql, "SELECT") ? UNITED : SINGLE;
}

struct batch {
    enum form form;
    size_t table_count;
    struct dr_value table[TABLES_PER_STATEMENT][2];
    json_t *rows[TABLES_PER_STATEMENT]; /* borrowed */
    struct dr_value param[(2 + OTHER_PARAMS_MAX) * TABLES_PER_STATEMENT];
    uint32_t param_count;
};

/* A list of names also matches tables whose names differ in case. Their rows are dropped. */
static enum dr_code keep_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    const struct batch *b = arg;
    size_t n = 0;
    if (b->table_count > 1 && b->form == LISTED) {
        while (n < b->table_count && !is_same_text(&b->table[n][1], &value[count - 1])) {
            n++;
        }
    } else if (b->table_count > 1) {
        n = (size_t)value[--count].i;
    }
    return n < b->table_count ? append_row(b->rows[n], value, count, err) : DR_OK;
}

/* OFFSET keeps the planner from merging the query into the join, so its order stays. */
static void add_lateral(const char *sql, size_t count, struct dr_str *out)
{
    static const char *const names[] = {"drover_schema", "drover_table"};
    dr_str_add(out, "SELECT answer.*, drover_position FROM (VALUES ");
    for (size_t n = 0; n < count; n++) {
        dr_str_addf(out, "%s(%zu, ?::text, ?::text)", n > 0 ? ", " : "", n);
    }
    dr_str_add(out, ") asked(drover_position, drover_schema, drover_table), LATERAL (\n");
    for (size_t i = 0; i < 2; i++) {
        const size_t bytes = strcspn(sql, "?");
        dr_str_addf(out, "%.*s%s", (int)bytes, sql, names[i]);
        sql += bytes + 1;
    }
    dr_str_addf(out, "%s\nOFFSET 0) answer", sql);
}

/* The length of `sql` up to the parenthesis that closes the list in which it starts. */
static size_t list_item_bytes(const char *sql)
{
    size_t bytes = 0;
    for (int depth = 0; depth > 0 || sql[bytes] != ')'; bytes++) {
        depth += (sql[bytes] == '(') - (sql[bytes] == ')');
    }
    return bytes;
}

static void add_listed(const char *sql, struct batch *b, struct dr_str *out)
{
    for (size_t placeholders_before = 0, placeholders = 0; *sql != '\0';
         placeholders_before = placeholders) {
        const bool is_item = dr_starts_with(sql, each_marker);
        sql += is_item ? strlen(each_marker) : 0;
        const size_t bytes = is_item ? list_item_bytes(sql) : 1;
        for (size_t n = 0; n < (is_item ? b->table_count : 1); n++) {
            dr_str_add(out, n > 0 ? "," : "");
            dr_str_addn(out, sql, bytes);
            placeholders = placeholders_before;
            for (size_t i = 0; i < bytes; i++) {
                if (sql[i] == '?') {
                    b->param[b->param_count++] = b->table[n][placeholders++ % 2];
                }
            }
        }
        sql += bytes;
    }
}

static void add_named(const char *sql, const struct dr_value *table, struct dr_str *out)
{
    const char *marker = strstr(sql, name_marker);
    dr_str_addn(out, sql, (size_t)(marker - sql));
    for (size_t i = 0; i < 2; i++) {
        DR_AUTO(str) struct dr_str name = {};
        dr_str_addn(&name, table[i].data, table[i].len);
        dr_sql_quote_name(out, dr_str_text(&name));
        dr_str_add(out, i == 0 ? "." : marker + strlen(name_marker));
    }
}

/* Also sets the batch's parameters. */
static void add_statement(const struct dr_value *query, uint32_t count, struct batch *b,
                          struct dr_str *out)
{
    b->param_count = 0;
    if (b->form == LISTED) {
        add_listed(query->data, b, out);
    } else if (b->form == UNITED) {
        for (size_t n = 0; n < b->table_count; n++) {
            dr_str_addf(out, "%sSELECT answer.*, %zu FROM (", n > 0 ? " UNION ALL " : "", n);
            add_named(query->data, b->table[n], out);
            dr_str_add(out, ") answer");
        }
    } else {
        b->param_count = (uint32_t)(2 * b->table_count) + count - 1;
        memcpy(b->param, b->table, b->table_count * sizeof b->table[0]);
        memcpy(&b->param[2 * b->table_count], query + 1, (count - 1) * sizeof *query);
        add_lateral(query->data, b->table_count, out);
    }
}

/* ---- asking the server ---- */

/* Writes the parameters into the statement, because PostgreSQL plans anew for each parameter.
 * Returns false unless all are texts that need no escapes. */
static bool add_with_literals(const char *sql, const struct dr_value *param, uint32_t count,
                              struct dr_str *out)
{
    for (const struct dr_value *v = param; v < param + count; v++) {
        const char *marker = strchr(sql, '?');
        if (marker == nullptr || v->type != DR_V_TEXT) {
            return false;
        }
        dr_str_addf(out, "%.*s'", (int)(marker - sql), sql);
        const size_t from = out->len;
        dr_str_addn(out, v->data, v->len);
        if (strcspn(out->data + from, "'\\?") != v->len) {
            return false;
        }
        dr_str_addc(out, '\'');
        sql = marker + 1;
    }
    dr_str_add(out, sql);
    return count > 0 && strchr(sql, '?') == nullptr;
}

enum dr_code dr_sqldb_catalog_ask(struct dr_sqldb *db, const char *sql,
                                  const struct dr_value *param, uint32_t param_count,
                                  dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    if (param_count != 2 || strstr(sql, name_marker) == nullptr) {
        return dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES &&
                       add_with_literals(sql, param, param_count, &text)
                   ? sqldb_query_prepared(db, text.data, row, arg, err)
                   : dr_sqldb_query(db, sql, param, param_count, row, arg, err);
    }
    add_named(sql, param, &text);
    const enum dr_code rc = dr_sqldb_query(db, text.data, nullptr, 0, row, arg, err);
    if (rc == DR_NOT_FOUND || rc == DR_DENIED) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code run_batch(struct dr_sqldb *db, const struct dr_value *query, uint32_t count,
                              struct batch *b, struct dr_err *err)
{
    if (b->table_count == 1 && b->form != LISTED) {
        memcpy(b->param, b->table[0], sizeof b->table[0]);
        memcpy(b->param + 2, query + 1, (count - 1) * sizeof *query);
        return dr_sqldb_catalog_ask(db, query->data, b->param, count + 1, keep_row, b, err);
    }
    DR_AUTO(str) struct dr_str sql = {};
    add_statement(query, count, b, &sql);
    if (b->form == LATERAL && dr_sqldb_in_transaction(db)) { /* each batch will ask it again */
        return dr_sqldb_catalog_ask(db, sql.data, b->param, b->param_count, keep_row, b, err);
    }
    return dr_sqldb_query(db, sql.data, b->param, b->param_count, keep_row, b, err);
}

/* `query` is a terminated statement and its other parameters. Empties the batch. */
static enum dr_code send_batch(struct dr_sqldb *db, const struct dr_value *query, uint32_t count,
                               struct batch *b, json_t *answers, struct dr_err *err)
{
    DR_AUTO(json) json_t *more = json_object();
    for (size_t n = 0; n < b->table_count; n++) {
        b->rows[n] = member(more, b->table[n], 2, json_array);
    }
    enum dr_code rc = run_batch(db, query, count, b, err);
    const char *table;
    size_t bytes;
    json_t *rows;
    json_object_keylen_foreach(rc == DR_OK ? more : nullptr, table, bytes, rows)
    {
        rc = json_object_setn_nocheck(answers, table, bytes, rows) == 0 ? rc : dr_fail_text(err);
    }
    b->table_count = 0;
    return rc;
}

static bool has_room(const struct batch *b, const struct dr_value *schema)
{
    return b->table_count == 0 || (b->form != SINGLE && b->table_count < TABLES_PER_STATEMENT &&
                                   (b->form != LISTED || is_same_text(b->table[0], schema)));
}

static enum dr_code ask_expected(struct dr_sqldb *db, const struct dr_value *query, uint32_t count,
                                 json_t *answers, struct dr_err *err)
{
    struct batch b = {.form = form_of(db, query->data)};
    const char *table;
    size_t bytes;
    json_t *ignored;
    json_object_keylen_foreach(sqldb_memory(db, "expected"), table, bytes, ignored)
    {
        if (json_object_getn(answers, table, bytes) != nullptr) {
            continue;
        }
        struct dr_value name[2];
        uint32_t found = 0;
        DR_TRY(dr_values_decode(table, bytes, name, 2, &found, err));
        if (!has_room(&b, &name[0])) {
            DR_TRY(send_batch(db, query, count, &b, answers, err));
        }
        memcpy(b.table[b.table_count++], name, sizeof name);
    }
    return b.table_count == 0 ? DR_OK : send_batch(db, query, count, &b, answers, err);
}

/* That query may be a stamp, which must not be newer than the description. */
static enum dr_code ask_first_query(struct dr_sqldb *db, struct dr_err *err)
{
    void *first = json_object_iter(sqldb_memory(db, "answers"));
    struct dr_value query[1 + OTHER_PARAMS_MAX];
    uint32_t count = 0;
    DR_TRY(dr_values_decode(json_object_iter_key(first), json_object_iter_key_len(first), query,
                            1 + OTHER_PARAMS_MAX, &count, err));
    return ask_expected(db, query, count, json_object_iter_value(first), err);
}

/* One table can make a statement fail for all, as when the login may not read it. Where that does
 * not end the transaction, the query is from then on asked table by table. */
static enum dr_code ask(struct dr_sqldb *db, const struct dr_value *query, uint32_t count,
                        const struct dr_value *table, json_t *answers, struct dr_err *err)
{
    const enum form form = form_of(db, query->data);
    if (member(sqldb_memory(db, "expected"), table, 2, nullptr) != nullptr) {
        DR_TRY(ask_first_query(db, err));
        if (member(answers, table, 2, nullptr) != nullptr) {
            return DR_OK;
        }
        enum dr_code rc = DR_OK;
        if (form != SINGLE && json_object_get(answers, "has_failed") == nullptr) {
            rc = ask_expected(db, query, count, answers, err);
            if (rc == DR_OK || rc == DR_NOMEM || form == LATERAL || !dr_sqldb_is_alive(db)) {
                return rc;
            }
            dr_err_clear(err);
            (void)json_object_set_new(answers, "has_failed", json_true());
        }
    }
    struct batch one = {.form = form, .table_count = 1, .table = {{table[0], table[1]}}};
    return send_batch(db, query, count, &one, answers, err);
}

/* ---- answering ---- */

static enum dr_code show_rows(const json_t *rows, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err)
{
    if (rows == nullptr) {
        return dr_fail_text(err);
    }
    DR_JSON_EACH (text, rows) {
        struct dr_value value[COLUMNS_MAX] = {};
        uint32_t count = 0;
        DR_TRY(dr_values_decode(json_string_value(text), json_string_length(text), value,
                                COLUMNS_MAX, &count, err));
        DR_TRY(row(arg, value, count, err));
    }
    return DR_OK;
}

static struct dr_value statement_value(const char *sql)
{
    return (struct dr_value){.type = DR_V_BLOB, .data = sql, .len = strlen(sql) + 1};
}

enum dr_code dr_sqldb_catalog_query(struct dr_sqldb *db, const char *sql,
                                    const struct dr_value *param, uint32_t param_count,
                                    dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    if (param_count < 2 || param_count > 2 + OTHER_PARAMS_MAX ||
        sqldb_memory(db, "answers") == nullptr) {
        return dr_sqldb_catalog_ask(db, sql, param, param_count, row, arg, err);
    }
    struct dr_value query[1 + OTHER_PARAMS_MAX] = {};
    const uint32_t count = form_of(db, sql) == LISTED ? 1 : param_count - 1;
    memcpy(query + 1, param + 2, (count - 1) * sizeof *param);
    query[0] = statement_value(sql);
    json_t *answers = member(sqldb_memory(db, "answers"), query, count, json_object);
    if (answers != nullptr && member(answers, param, 2, nullptr) == nullptr) {
        const enum dr_code rc = ask(db, query, count, param, answers, err);
        const bool is_confirmed = sqldb_memory_confirm(db);
        DR_TRY(rc);
        if (!is_confirmed) {
            return dr_sqldb_catalog_ask(db, sql, param, param_count, row, arg, err);
        }
    }
    return show_rows(member(answers, param, 2, nullptr), row, arg, err);
}

json_t *dr_sqldb_catalog_notes(struct dr_sqldb *db)
{
    return sqldb_memory(db, "notes");
}

enum dr_code dr_sqldb_catalog_text(struct dr_sqldb *db, const char *sql,
                                   const struct dr_value *param, uint32_t param_count,
                                   struct dr_arena *a, const char **out, struct dr_err *err)
{
    const struct dr_value query = statement_value(sql);
    json_t *answers = member(dr_sqldb_catalog_notes(db), &query, 1, json_object);
    json_t *known = member(answers, param, param_count, json_array);
    const char *text = json_string_value(json_array_get(known, 0));
    if (text == nullptr) {
        struct dr_value value;
        bool is_found = false;
        DR_TRY(dr_sqldb_value(db, sql, param, param_count, a, &value, &is_found, err));
        text = value.type == DR_V_TEXT || value.type == DR_V_BLOB ? value.data : "";
        (void)json_array_append_new(known, json_string_nocheck(text));
    }
    *out = dr_arena_strdup(a, text);
    return DR_OK;
}

/* ---- expected tables ---- */

/* Whether the catalog of MariaDB or MySQL spells the table just so, if it has the table at all. */
static bool is_spelled_alike(const struct dr_sqldb *db, const struct dr_value *name)
{
    const int64_t mode = dr_sqldb_info(db)->lower_case_table_names;
    bool is_lower = true;
    for (size_t i = 0; i < name->len; i++) {
        const unsigned char c = ((const unsigned char *)name->data)[i];
        is_lower = is_lower && c <= 'z' && (c < 'A' || c > 'Z');
    }
    return mode == 0 || (mode == 1 && is_lower);
}

static enum dr_code expect(void *db, const struct dr_value *v, uint32_t count, struct dr_err *err)
{
    const struct dr_value table[] = {{.type = DR_V_TEXT, .data = v[0].data, .len = v[0].len},
                                     {.type = DR_V_TEXT, .data = v[1].data, .len = v[1].len}};
    json_t *expected = sqldb_memory(db, "expected");
    const enum dr_dialect dialect =
        expected == nullptr ? DR_SQL_SQLITE : dr_sqldb_info(db)->dialect;
    if (dialect == DR_SQL_POSTGRES ||
        (dialect == DR_SQL_MARIADB && is_spelled_alike(db, &table[1]))) {
        (void)member(expected, table, 2, json_true);
    }
    return DR_OK;
}

void dr_sqldb_catalog_expect(struct dr_sqldb *db, const char *schema, const char *name)
{
    const struct dr_value table[] = {{.data = schema, .len = strlen(schema)},
                                     {.data = name, .len = strlen(name)}};
    (void)expect(db, table, 2, nullptr);
}

void dr_sqldb_catalog_expect_related(struct dr_sqldb *db, const char *sql, const char *schema,
                                     const char *name)
{
    const struct dr_value table[] = {{.type = DR_V_TEXT, .data = schema, .len = strlen(schema)},
                                     {.type = DR_V_TEXT, .data = name, .len = strlen(name)}};
    json_t *expected = sqldb_memory(db, "expected");
    if (expected != nullptr && member(expected, table, 2, nullptr) == nullptr) {
        (void)expect(db, table, 2, nullptr);
        DR_UNUSED enum dr_code rc = dr_sqldb_query(db, sql, table, 2, expect, db, nullptr);
    }
}

static json_t *answers_to(struct dr_sqldb *db, const char *sql)
{
    const struct dr_value query = statement_value(sql);
    return member(sqldb_memory(db, "answers"), &query, 1, nullptr);
}

void dr_sqldb_catalog_expect_answers(struct dr_sqldb *db, const char *sql)
{
    json_t *answers = answers_to(db, sql), *notes = dr_sqldb_catalog_notes(db);
    const json_int_t seen = dr_json_get_integer(notes, sql);
    json_int_t count = 0;
    DR_JSON_MEMBERS (table, rows, answers) {
        if (++count > seen) {
            (void)show_rows(rows, expect, db, nullptr);
        }
    }
    (void)json_object_set_new(notes, sql, json_integer(count));
}

void dr_sqldb_catalog_drop_missing(struct dr_sqldb *db, const char *sql)
{
    json_t *answers = answers_to(db, sql);
    const char *table;
    size_t bytes;
    json_t *rows;
    json_object_keylen_foreach(answers, table, bytes, rows)
    {
        if (json_array_size(rows) == 0) {
            (void)json_object_deln(sqldb_memory(db, "expected"), table, bytes);
        }
    }
}

/* The statement stays prepared until the next one replaces it. */
enum dr_code dr_sqldb_may_prepare(struct dr_sqldb *db, const char *statement, bool *may_out,
                                  struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_add(&sql, "PREPARE drover_check FROM '");
    for (const char *at = statement; at != nullptr && *at != '\0'; at++) {
        dr_str_add(&sql, *at == '\'' || *at == '\\' ? "\\" : "");
        dr_str_addc(&sql, *at);
    }
    dr_str_addc(&sql, '\'');
    enum dr_code rc = statement == nullptr
                          ? dr_fail_nomem(err)
                          : dr_sqldb_exec(db, dr_str_text(&sql), nullptr, 0, nullptr, err);
    *may_out = rc != DR_DENIED;
    if (rc == DR_OK || rc == DR_NOMEM || !dr_sqldb_is_alive(db)) {
        return rc;
    }
    dr_err_clear(err); /* any other failure says nothing about privileges */
    return DR_OK;
}
