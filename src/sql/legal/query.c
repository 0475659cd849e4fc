/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a stored hold, and asks the database about it. Runs on the connection's thread. */
#include <string.h>
#include <text/sql/legal/postgres_held.sql.h>

#include "sql/legal/legal_private.h"

struct dr_value hold_parameter(const char *text)
{
    return (struct dr_value){.type = DR_V_TEXT,
                             .data = text == nullptr ? "" : text,
                             .len = text == nullptr ? 0 : strlen(text)};
}

enum dr_code hold_take_name(void *arg, const struct dr_value *v, uint32_t count, struct dr_err *err)
{
    DR_AUTO(free) char *name = dr_strndup(v[0].data, v[0].len);
    dr_legal_list_add(arg, name);
    return DR_OK;
}

void hold_add_names(struct dr_str *sql, const char *const *name, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        dr_str_add(sql, i > 0 ? ", " : "");
        dr_sql_quote_name(sql, name[i]);
    }
}

void hold_add_not_null(struct dr_str *sql, const char *const *name, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        dr_str_add(sql, " AND ");
        dr_sql_quote_name(sql, name[i]);
        dr_str_add(sql, " IS NOT NULL");
    }
}

static enum dr_code add_number(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    *(uint64_t *)arg += (uint64_t)v[0].i;
    return DR_OK;
}

enum dr_code hold_ask(struct dr_sqldb *db, const struct dr_legal_hold *hold, struct dr_str *sql,
                      dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    enum dr_code rc = dr_sql_query_in(db, hold != nullptr ? hold->zone : nullptr,
                                      hold != nullptr ? hold->path : nullptr, sql->data,
                                      row != nullptr ? row : add_number, arg, err);
    dr_str_fini(sql);
    return rc;
}

enum dr_code hold_probe(struct dr_sqldb *db, const char *table, struct dr_err *err)
{
    struct dr_str sql = {};
    dr_str_addf(&sql, "SELECT 1 FROM %s LIMIT 0", table);
    return hold_ask(db, nullptr, &sql, nullptr, &(uint64_t){}, err);
}

/* A handle of SQLite keeps what it knows of a table until the schema changes. */
bool hold_has_many_pins(const struct dr_sqldb *db, const struct dr_legal_hold *hold)
{
    return hold->pinned.count > 1 && dr_sqldb_info(db)->dialect != DR_SQL_SQLITE;
}

const char *hold_own_condition(const struct dr_legal_hold *hold)
{
    return hold->own != nullptr ? hold->own : hold->where != nullptr ? hold->where : "1 = 1";
}

const char *hold_tighten(const struct dr_legal_hold *hold, const char *text, struct dr_str *buffer)
{
    const char *name = text; /* the start of the current operand, while it is only a name */
    for (struct dr_sql_token last = {text, 0}, t; (t = dr_sql_token_after(last)).len > 0;
         last = t) {
        const char *from = last.at + last.len;
        if (name != nullptr && name != from && dr_sql_token_is(t, "= in") && t.at[1] != '>') {
            dr_str_addf(buffer, " IS NOT NULL AND %.*s", (int)(from - name), name);
        }
        // NOLINTNEXTLINE(clang-analyzer-core.NullPointerArithm): both point into `text`
        dr_str_addn(buffer, from, (size_t)(t.at - from) + t.len);
        if (dr_sql_token_is(t, "( and or where") && !dr_sql_token_is(last, "position")) {
            name = t.at + t.len;
        } else if (t.at[0] == ')' || (name != from && t.at[0] != '.' && last.at[0] != '.')) {
            name = nullptr;
        }
    }
    return hold->is_strict ? dr_str_text(buffer) : text;
}

bool hold_has_columns(const struct dr_legal_hold *hold, const struct dr_sql_table *t)
{
    bool has_all = hold->columns.count > 0;
    for (size_t i = 0; has_all && i < hold->columns.count; i++) {
        has_all = dr_sql_table_column(t, hold->columns.text[i]) != nullptr;
    }
    return has_all;
}

enum dr_code hold_find_tables(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                              const struct dr_sql_table *t, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err)
{
    const char *oid = hold->is_certain ? hold->oid : nullptr;
    DR_AUTO(json)
    json_t *names =
        json_pack("[o?o?]", dr_legal_list_json(hold->kin), dr_legal_list_json(hold->columns));
    DR_AUTO(free) char *kin = dr_json_text(names);
    const struct dr_value param[] = {hold_parameter(hold->database),
                                     hold_parameter(hold->table),
                                     hold_parameter(oid),
                                     hold_parameter(oid == nullptr ? nullptr : hold->parts),
                                     hold_parameter(oid == nullptr ? nullptr : hold->newest),
                                     hold_parameter(kin),
                                     hold_parameter(t == nullptr ? nullptr : t->schema),
                                     hold_parameter(t == nullptr ? nullptr : t->name)};
    return kin == nullptr ? dr_fail_text(err)
                          : dr_sqldb_query(db, postgres_held_sql, param,
                                           sizeof param / sizeof param[0], row, arg, err);
}

static enum dr_code take_top(void *arg, const struct dr_value *v, uint32_t count,
                             struct dr_err *err)
{
    return v[HELD_IS_TOP].i != 0 ? hold_take_name(arg, &v[HELD_QUOTED], count, err) : DR_OK;
}

/* A condition that the table rejects selects nothing there. */
static enum dr_code count_where(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                                const char *schema, const char *table, const char *where,
                                uint64_t *out, struct dr_err *err)
{
    struct dr_str sql = {};
    dr_str_add(&sql, "SELECT count(*) FROM ");
    dr_sql_quote_table(&sql, schema, table);
    dr_str_add(&sql, " WHERE ");
    dr_sql_add_where(&sql, where);
    const enum dr_code rc = hold_ask(db, hold, &sql, nullptr, out, err);
    return hold_is_rejection(rc) ? DR_OK : rc;
}

static bool was_copy(const struct dr_legal_hold *hold, const char *schema, const char *table)
{
    bool is_listed = false;
    for (size_t i = 0; !is_listed && i < hold->copies.count; i++) {
        is_listed = strcmp(hold->copies.text[i], table) == 0;
    }
    return is_listed && dr_legal_names(hold, schema, nullptr);
}

/* In another database, a tenant may have the same keys, or rows that have changed here since. */
enum dr_code hold_has_moved_to(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                               const char *schema, const char *table, bool *out, struct dr_err *err)
{
    const char *const sample[] = {hold->sample, hold->sample_keys};
    const bool is_near = dr_legal_names(hold, schema, nullptr);
    *out = false;
    if (sample[0] == nullptr || sample[1] == nullptr || was_copy(hold, schema, table)) {
        return DR_OK;
    }
    for (size_t i = 0; !*out && i < (is_near ? 2U : 1U); i++) {
        uint64_t here = 0;
        uint64_t there = 0;
        DR_TRY(count_where(db, hold, schema, table, sample[i], &here, err));
        if (here > 0) {
            DR_TRY(count_where(db, hold, hold->database, hold->table, sample[is_near ? i : 1],
                               &there, err));
        }
        *out = here > there;
    }
    return DR_OK;
}

static void add_table(struct dr_legal_list *list, const char *schema, const char *table)
{
    DR_AUTO(str) struct dr_str sql = {};
    dr_sql_quote_table(&sql, schema, table);
    dr_legal_list_add(list, sql.data);
}

enum dr_code hold_find_sampled(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                               struct dr_legal_list *out, struct dr_err *err)
{
    const char *schema = hold->database;
    const struct dr_value param = hold_parameter(schema);
    struct dr_legal_list all = {.arena = out->arena};
    DR_TRY(dr_sqldb_query(
        db,
        dr_sqldb_info(db)->dialect == DR_SQL_MARIADB
            ? "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = ? AND "
              "TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED')"
            : "SELECT name FROM sqlite_master WHERE ? = 'main' AND type = 'table' AND name NOT "
              "GLOB 'sqlite_*'",
        &param, 1, hold_take_name, &all, err));
    for (size_t i = 0; i < all.count; i++) {
        uint64_t found = hold->sample == nullptr && strcmp(all.text[i], DR_LEGAL_MARKS) != 0;
        if (hold->sample != nullptr && !was_copy(hold, schema, all.text[i])) {
            DR_TRY(count_where(db, hold, schema, all.text[i], hold->sample, &found, err));
        }
        if (found > 0) {
            dr_legal_list_add(out, all.text[i]);
        }
    }
    return DR_OK;
}

enum dr_code hold_list_tables(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                              struct dr_legal_list *out, struct dr_err *err)
{
    const char *schema = hold->database;
    uint64_t found = hold->table != nullptr && hold->sample == nullptr;
    if (dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES) {
        return hold_find_tables(db, hold, nullptr, take_top, out, err);
    }
    if (hold->table != nullptr) {
        add_table(out, schema, hold->table);
    }
    if (hold->sample != nullptr) {
        DR_TRY(count_where(db, hold, schema, hold->table, hold->sample, &found, err));
    }
    if (found > 0) {
        return DR_OK;
    }
    struct dr_legal_list names = {.arena = out->arena};
    DR_TRY(hold_find_sampled(db, hold, &names, err));
    for (size_t i = 0; i < names.count; i++) {
        add_table(out, schema, names.text[i]);
    }
    return DR_OK;
}
