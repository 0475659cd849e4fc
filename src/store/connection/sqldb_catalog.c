/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sqldb_catalog.h. For each URL, a thread remembers
 *
 *     {"expected": {TABLE: true}, "answers": {QUERY: {TABLE: [ROW]}}}
 *
 * TABLE is a schema and a name, QUERY a statement and its other parameters. They and ROW are
 * encoded values. */
#include "store/connection/sqldb_catalog.h"

#include <string.h>

#include "base/json.h"

enum { TABLES_PER_STATEMENT = 200, COLUMNS_MAX = 32, OTHER_PARAMS_MAX = 2 };

static _Thread_local json_t *memory;
static _Thread_local unsigned depth;

void dr_sqldb_catalog_begin(void)
{
    if (depth++ == 0) {
        memory = json_object();
    }
}

void dr_sqldb_catalog_end(void)
{
    if (--depth == 0) {
        json_decref(memory);
        memory = NULL;
    }
}

static json_t *remembered(const struct dr_sqldb *db, const char *key)
{
    const char *url = db == NULL || memory == NULL ? NULL : sqldb_url_of(db);
    if (url != NULL && json_object_get(memory, url) == NULL) {
        (void)json_object_set_new_nocheck(memory, url,
                                          json_pack("{s:{}, s:{}}", "expected", "answers"));
    }
    return url == NULL ? NULL : json_object_get(json_object_get(memory, url), key);
}

/* The member whose key is the encoded values. If there is none, `make` adds it unless it is NULL.
 */
static json_t *member(json_t *object, const struct dr_value *value, uint32_t count,
                      json_t *(*make)(void))
{
    struct dr_str key = {0};
    dr_values_encode(value, count, &key);
    if (!key.is_short && make != NULL && json_object_getn(object, key.data, key.len) == NULL) {
        (void)json_object_setn_new_nocheck(object, key.data, key.len, make());
    }
    json_t *found = key.is_short ? NULL : json_object_getn(object, key.data, key.len);
    dr_str_fini(&key);
    return found;
}

void dr_sqldb_catalog_expect(struct dr_sqldb *db, const char *schema, const char *name)
{
    const struct dr_value table[] = {{.type = DR_V_TEXT, .data = schema, .len = strlen(schema)},
                                     {.type = DR_V_TEXT, .data = name, .len = strlen(name)}};
    if (db != NULL && dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        (void)member(remembered(db, "expected"), table, 2, json_true);
    }
}

/* ---- asking the server ---- */

struct batch {
    size_t table_count;
    struct dr_value param[2 * TABLES_PER_STATEMENT + OTHER_PARAMS_MAX];
    json_t *rows[TABLES_PER_STATEMENT]; /* borrowed */
};

/* With several tables, a row ends with the position of its own. */
static enum dr_code keep_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    const struct batch *b = arg;
    const size_t n = b->table_count > 1 ? (size_t)value[--count].i : 0;
    struct dr_str row = {0};
    dr_values_encode(value, count, &row);
    const bool is_kept =
        !row.is_short && n < b->table_count &&
        json_array_append_new(b->rows[n], json_stringn_nocheck(row.data, row.len)) == 0;
    dr_str_fini(&row);
    return is_kept ? DR_OK : dr_fail_nomem(err);
}

/* OFFSET keeps the planner from merging the query into the join, so its order stays. */
static void add_for_each_table(const char *sql, size_t count, struct dr_str *out)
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

/* `query` is a terminated statement and its other parameters. Empties the batch. */
static enum dr_code send_batch(struct dr_sqldb *db, const struct dr_value *query, uint32_t count,
                               struct batch *b, json_t *answers, struct dr_err *err)
{
    struct dr_str sql = {0};
    json_t *more = json_object();
    for (size_t n = 0; n < b->table_count; n++) {
        b->rows[n] = member(more, &b->param[2 * n], 2, json_array);
    }
    memcpy(&b->param[2 * b->table_count], query + 1, (count - 1) * sizeof *query);
    if (b->table_count > 1) {
        add_for_each_table(query->data, b->table_count, &sql);
    } else {
        dr_str_add(&sql, query->data);
    }
    enum dr_code rc =
        sql.is_short ? dr_fail_nomem(err)
                     : dr_sqldb_query(db, sql.data, b->param,
                                      (uint32_t)(2 * b->table_count) + count - 1, keep_row, b, err);
    const char *table;
    size_t bytes;
    json_t *rows;
    json_object_keylen_foreach(rc == DR_OK ? more : NULL, table, bytes, rows)
    {
        rc = json_object_setn_nocheck(answers, table, bytes, rows) == 0 ? rc : dr_fail_nomem(err);
    }
    b->table_count = 0;
    json_decref(more);
    dr_str_fini(&sql);
    return rc;
}

static enum dr_code ask_expected(struct dr_sqldb *db, const struct dr_value *query, uint32_t count,
                                 json_t *answers, struct dr_err *err)
{
    struct batch b = {0};
    const char *table;
    size_t bytes;
    json_t *ignored;
    json_object_keylen_foreach(remembered(db, "expected"), table, bytes, ignored)
    {
        uint32_t found = 0;
        enum dr_code rc =
            json_object_getn(answers, table, bytes) != NULL
                ? DR_OK
                : dr_values_decode(table, bytes, &b.param[2 * b.table_count++], 2, &found, err);
        if (rc == DR_OK && b.table_count == TABLES_PER_STATEMENT) {
            rc = send_batch(db, query, count, &b, answers, err);
        }
        if (rc != DR_OK) {
            return rc;
        }
    }
    return b.table_count == 0 ? DR_OK : send_batch(db, query, count, &b, answers, err);
}

/* That query may be a stamp, which must not be newer than the description. */
static enum dr_code ask_first_query(struct dr_sqldb *db, struct dr_err *err)
{
    void *first = json_object_iter(remembered(db, "answers"));
    struct dr_value query[1 + OTHER_PARAMS_MAX];
    uint32_t count = 0;
    const enum dr_code rc =
        dr_values_decode(json_object_iter_key(first), json_object_iter_key_len(first), query,
                         1 + OTHER_PARAMS_MAX, &count, err);
    return rc == DR_OK ? ask_expected(db, query, count, json_object_iter_value(first), err) : rc;
}

static enum dr_code ask(struct dr_sqldb *db, const struct dr_value *query, uint32_t count,
                        const struct dr_value *table, json_t *answers, struct dr_err *err)
{
    if (member(remembered(db, "expected"), table, 2, NULL) == NULL) {
        struct batch one = {.table_count = 1, .param = {table[0], table[1]}};
        return send_batch(db, query, count, &one, answers, err);
    }
    const enum dr_code rc = ask_first_query(db, err);
    return rc == DR_OK ? ask_expected(db, query, count, answers, err) : rc;
}

/* ---- answering ---- */

static enum dr_code show_rows(const json_t *rows, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err)
{
    enum dr_code rc = rows == NULL ? dr_fail_nomem(err) : DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(rows); i++) {
        const json_t *text = json_array_get(rows, i);
        struct dr_value value[COLUMNS_MAX] = {0};
        uint32_t count = 0;
        rc = dr_values_decode(json_string_value(text), json_string_length(text), value, COLUMNS_MAX,
                              &count, err);
        if (rc == DR_OK) {
            rc = row(arg, value, count, err);
        }
    }
    return rc;
}

enum dr_code dr_sqldb_catalog_query(struct dr_sqldb *db, const char *sql,
                                    const struct dr_value *param, uint32_t param_count,
                                    dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    if (remembered(db, "answers") == NULL || param_count < 2 ||
        param_count > 2 + OTHER_PARAMS_MAX) {
        return dr_sqldb_query(db, sql, param, param_count, row, arg, err);
    }
    struct dr_value query[1 + OTHER_PARAMS_MAX] = {
        {.type = DR_V_BLOB, .data = sql, .len = strlen(sql) + 1}};
    memcpy(query + 1, param + 2, (param_count - 2) * sizeof *param);
    json_t *answers = member(remembered(db, "answers"), query, param_count - 1, json_object);
    const enum dr_code rc = answers == NULL || member(answers, param, 2, NULL) != NULL
                                ? DR_OK
                                : ask(db, query, param_count - 1, param, answers, err);
    return rc == DR_OK ? show_rows(member(answers, param, 2, NULL), row, arg, err) : rc;
}
