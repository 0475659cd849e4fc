/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a stored hold, and asks the database about it. Runs on the connection's thread. */
#include <string.h>
#include <text/sql/legal/postgres_held.sql.h>

#include "sql/legal/legal_private.h"

struct dr_value hold_parameter(const char *text)
{
    return (struct dr_value){.type = DR_V_TEXT,
                             .data = text == NULL ? "" : text,
                             .len = text == NULL ? 0 : strlen(text)};
}

enum dr_code hold_take_name(void *arg, const struct dr_value *v, uint32_t count, struct dr_err *err)
{
    return dr_json_add(arg, json_stringn_nocheck(v[0].data, v[0].len), err);
}

void hold_add_names(struct dr_str *sql, const char *const *name, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        dr_str_add(sql, i > 0 ? ", " : "");
        dr_sql_quote_name(sql, name[i]);
    }
}

static enum dr_code add_number(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    *(uint64_t *)arg += (uint64_t)v[0].i;
    return DR_OK;
}

enum dr_code hold_ask(struct dr_sqldb *db, const json_t *hold, struct dr_str *sql,
                      dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    enum dr_code rc =
        dr_sql_query_in(db, dr_json_get_text(hold, "zone"), dr_json_get_text(hold, "path"),
                        sql->data, row != NULL ? row : add_number, arg, err);
    dr_str_fini(sql);
    return rc;
}

enum dr_code hold_probe(struct dr_sqldb *db, const char *table, struct dr_err *err)
{
    struct dr_str sql = {0};
    dr_str_addf(&sql, "SELECT 1 FROM %s LIMIT 0", table);
    return hold_ask(db, NULL, &sql, NULL, &(uint64_t){0}, err);
}

/* A handle of SQLite keeps what it knows of a table until the schema changes. */
bool hold_has_many_pins(const struct dr_sqldb *db, const json_t *hold)
{
    return dr_json_get_length(hold, "pinned") > 1 && dr_sqldb_info(db)->dialect != DR_SQL_SQLITE;
}

const char *hold_own_condition(const json_t *hold)
{
    const char *own = dr_json_get_text(hold, "own");
    const char *written = dr_json_get_text(hold, "where");
    return own != NULL ? own : written != NULL ? written : "1 = 1";
}

bool hold_has_columns(const json_t *hold, const struct dr_sql_table *t)
{
    const json_t *names = json_object_get(hold, "columns");
    bool has_all = json_array_size(names) > 0;
    for (size_t i = 0; has_all && i < json_array_size(names); i++) {
        has_all = dr_sql_table_column(t, json_string_value(json_array_get(names, i))) != NULL;
    }
    return has_all;
}

enum dr_code hold_find_tables(struct dr_sqldb *db, const json_t *hold, const struct dr_sql_table *t,
                              dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    const char *oid = dr_json_get_flag(hold, "certain") ? dr_json_get_text(hold, "oid") : NULL;
    DR_AUTO(json)
    json_t *names =
        json_pack("[O?O?]", json_object_get(hold, "kin"), json_object_get(hold, "columns"));
    DR_AUTO(free) char *kin = dr_json_text(names);
    const struct dr_value param[] = {
        hold_parameter(dr_json_get_text(hold, "database")),
        hold_parameter(dr_json_get_text(hold, "table")),
        hold_parameter(oid),
        hold_parameter(oid == NULL ? NULL : dr_json_get_text(hold, "parts")),
        hold_parameter(oid == NULL ? NULL : dr_json_get_text(hold, "newest")),
        hold_parameter(kin),
        hold_parameter(t == NULL ? NULL : t->schema),
        hold_parameter(t == NULL ? NULL : t->name)};
    if (kin == NULL) {
        return dr_fail_text(err);
    }
    return dr_sqldb_query(db, postgres_held_sql, param, sizeof param / sizeof param[0], row, arg,
                          err);
}

static enum dr_code take_top(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    return v[HELD_IS_TOP].i != 0 ? hold_take_name(arg, &v[HELD_QUOTED], count, err) : DR_OK;
}

/* A condition that the table rejects selects nothing there. */
static enum dr_code count_where(struct dr_sqldb *db, const json_t *hold, const char *schema,
                                const char *table, const char *where, uint64_t *out,
                                struct dr_err *err)
{
    struct dr_str sql = {0};
    dr_str_add(&sql, "SELECT count(*) FROM ");
    dr_sql_quote_table(&sql, schema, table);
    dr_str_add(&sql, " WHERE ");
    dr_sql_add_where(&sql, where);
    const enum dr_code rc = hold_ask(db, hold, &sql, NULL, out, err);
    return hold_is_rejection(rc) ? DR_OK : rc;
}

static bool was_copy(const json_t *hold, const char *schema, const char *table)
{
    const json_t *copies = json_object_get(hold, "copies");
    return dr_json_lists(copies, table) && dr_legal_names(hold, schema, NULL);
}

/* In another database, a tenant may have the same keys, or rows that have changed here since. */
enum dr_code hold_has_moved_to(struct dr_sqldb *db, const json_t *hold, const char *schema,
                               const char *table, bool *out, struct dr_err *err)
{
    const char *const sample[] = {dr_json_get_text(hold, "sample"),
                                  dr_json_get_text(hold, "sample_keys")};
    const bool is_near = dr_legal_names(hold, schema, NULL);
    enum dr_code rc = DR_OK;
    *out = false;
    if (sample[0] == NULL || sample[1] == NULL || was_copy(hold, schema, table)) {
        return DR_OK;
    }
    for (size_t i = 0; rc == DR_OK && !*out && i < (is_near ? 2U : 1U); i++) {
        uint64_t here = 0;
        uint64_t there = 0;
        if ((rc = count_where(db, hold, schema, table, sample[i], &here, err)) == DR_OK &&
            here > 0) {
            rc = count_where(db, hold, dr_json_get_text(hold, "database"),
                             dr_json_get_text(hold, "table"), sample[is_near ? i : 1], &there, err);
        }
        *out = here > there;
    }
    return rc;
}

static enum dr_code add_table(json_t *list, const char *schema, const char *table,
                              struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {0};
    dr_sql_quote_table(&sql, schema, table);
    const bool is_added = json_array_append_new(list, json_string_nocheck(sql.data)) == 0;
    return is_added ? DR_OK : dr_fail_text(err);
}

enum dr_code hold_find_sampled(struct dr_sqldb *db, const json_t *hold, json_t *out,
                               struct dr_err *err)
{
    const char *schema = dr_json_get_text(hold, "database");
    const char *sample = dr_json_get_text(hold, "sample");
    const struct dr_value param = hold_parameter(schema);
    DR_TRY(dr_sqldb_query(
        db,
        dr_sqldb_info(db)->dialect == DR_SQL_MARIADB
            ? "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? AND "
              "TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')"
            : "SELECT name FROM sqlite_master WHERE ? = 'main' AND type = 'table' AND name NOT "
              "GLOB 'sqlite_*'",
        &param, 1, hold_take_name, out, err));
    enum dr_code rc = DR_OK;
    for (size_t i = json_array_size(out); rc == DR_OK && sample != NULL && i-- > 0;) {
        const char *table = json_string_value(json_array_get(out, i));
        uint64_t found = 0;
        if (!was_copy(hold, schema, table)) {
            rc = count_where(db, hold, schema, table, sample, &found, err);
        }
        (void)(found == 0 && json_array_remove(out, i));
    }
    return rc;
}

enum dr_code hold_list_tables(struct dr_sqldb *db, const json_t *hold, json_t *out,
                              struct dr_err *err)
{
    const char *schema = dr_json_get_text(hold, "database");
    const char *table = dr_json_get_text(hold, "table");
    const char *sample = dr_json_get_text(hold, "sample");
    uint64_t found = table != NULL && sample == NULL;
    if (dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        return hold_find_tables(db, hold, NULL, take_top, out, err);
    }
    DR_TRY(table == NULL ? DR_OK : add_table(out, schema, table, err));
    if (sample != NULL) {
        DR_TRY(count_where(db, hold, schema, table, sample, &found, err));
    }
    if (found > 0) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *names = json_array();
    DR_TRY(hold_find_sampled(db, hold, names, err));
    for (size_t i = 0; i < json_array_size(names); i++) {
        DR_TRY(add_table(out, schema, json_string_value(json_array_get(names, i)), err));
    }
    return DR_OK;
}
