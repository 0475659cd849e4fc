/* SPDX-License-Identifier: Apache-2.0 */
/* Formats and runs statements. sql/db/sqldb.h treats question marks as parameters, so a
 * user's text must go through sql_shard_sql. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "adapters/sql_server/shard_private.h"
#include "sql/db/sqldb_enclose.h"
#include "sql/text/sqlscan.h"

enum dr_code sql_shard_exec(struct dr_sqldb *db, uint64_t *affected, struct dr_err *err,
                            const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    DR_AUTO(free) char *sql = dr_vasprintf(fmt, ap);
    va_end(ap);
    return dr_sqldb_exec(db, sql, NULL, 0, affected, err);
}

enum dr_code sql_shard_exec_within(struct sql_store *s, uint32_t wait_ms, struct dr_err *err,
                                   const char *fmt, ...)
{
    char enter[192];
    const struct dr_sqldb_setting limit = {enter,
                                           "SET SESSION lock_wait_timeout = @drover_table_wait, "
                                           "innodb_lock_wait_timeout = @drover_row_wait"};
    uint32_t ms = wait_ms == 0 ? 1 : wait_ms;
    va_list ap;
    va_start(ap, fmt);
    DR_AUTO(free) char *sql = dr_vasprintf(fmt, ap);
    va_end(ap);
    (void)snprintf(
        enter, sizeof enter,
        "SET @drover_table_wait = @@lock_wait_timeout, @drover_row_wait = "
        "@@innodb_lock_wait_timeout, SESSION lock_wait_timeout = %u, innodb_lock_wait_timeout = %u",
        (ms + 999) / 1000, (ms + 999) / 1000);
    return s->info->is_mysql ? dr_sqldb_run_with(s->db, &limit, sql, NULL, 0, NULL, NULL, NULL, err)
                             : sql_shard_exec(s->db, NULL, err,
                                              "SET STATEMENT max_statement_time = %u.%03u FOR %s",
                                              ms / 1000, ms % 1000, sql);
}

uint32_t sql_shard_lock_ms(const struct dr_shard_id *id)
{
    return id->lock_ms == 0 ? DR_SHARD_FENCE_WAIT_MS : id->lock_ms;
}

enum dr_code sql_shard_rows(struct dr_sqldb *db, dr_sqldb_row_fn row, void *arg, struct dr_err *err,
                            const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    DR_AUTO(free) char *sql = dr_vasprintf(fmt, ap);
    va_end(ap);
    return dr_sqldb_query(db, sql, NULL, 0, row, arg, err);
}

struct first {
    struct dr_arena *a;
    char *text;
    int64_t number;
    bool is_seen;
};

static enum dr_code take_first(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct first *f = arg;
    if (count == 0 || f->is_seen) {
        return DR_OK;
    }
    f->is_seen = true;
    f->number = sql_store_int(&v[0]);
    if (f->a != NULL && v[0].type != DR_V_NULL) {
        f->text = v[0].type == DR_V_INT ? dr_arena_printf(f->a, "%lld", (long long)v[0].i)
                                        : sql_store_copy(f->a, &v[0]);
        return f->text == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    return DR_OK;
}

enum dr_code sql_shard_number(struct dr_sqldb *db, int64_t *out, struct dr_err *err,
                              const char *fmt, ...)
{
    struct first f = {0};
    va_list ap;
    va_start(ap, fmt);
    DR_AUTO(free) char *sql = dr_vasprintf(fmt, ap);
    va_end(ap);
    enum dr_code rc = dr_sqldb_query(db, sql, NULL, 0, take_first, &f, err);
    *out = f.number;
    return rc;
}

enum dr_code sql_shard_text(struct dr_sqldb *db, struct dr_arena *a, char **out, struct dr_err *err,
                            const char *fmt, ...)
{
    struct first f = {.a = a};
    va_list ap;
    va_start(ap, fmt);
    DR_AUTO(free) char *sql = dr_vasprintf(fmt, ap);
    va_end(ap);
    enum dr_code rc = dr_sqldb_query(db, sql, NULL, 0, take_first, &f, err);
    *out = f.text;
    return rc;
}

char *sql_shard_place(const struct sql_store *s, struct dr_arena *a, const char *prefix,
                      const char *name)
{
    DR_AUTO(str) struct dr_str text = {0};
    dr_sql_quote_name(&text, s->info->schema);
    dr_str_addf(&text, ".\"%s%s\"", prefix, name);
    return dr_arena_strdup(a, text.data);
}

char *sql_shard_literal(const struct sql_store *s, struct dr_arena *a, const char *text)
{
    DR_AUTO(str) struct dr_str to = {0};
    dr_str_addc(&to, '\'');
    for (; *text != '\0'; text++) {
        if (*text == '\'' || (*text == '\\' && !s->is_pg)) {
            dr_str_addc(&to, *text);
        }
        dr_str_addc(&to, *text);
    }
    dr_str_addc(&to, '\'');
    return dr_arena_strdup(a, to.data);
}

static enum dr_code take_text(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    if (count == 0 || v[count - 1].type == DR_V_NULL) {
        return DR_OK;
    }
    v += count - 1;
    json_t *text = v->type == DR_V_INT
                       ? json_sprintf("%lld", (long long)v->i)
                       : json_stringn_nocheck(v->len == 0 ? "" : (const char *)v->data, v->len);
    return dr_json_add(arg, text, err);
}

/* SHOW CREATE TRIGGER has the definition in its third column. */
static enum dr_code take_trigger(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    return take_text(arg, v, count < 3 ? 0 : 3, err);
}

enum dr_code sql_shard_sql(void *impl, const char *statement, json_t *texts, struct dr_err *err)
{
    struct sql_store *s = impl;
    DR_AUTO(str) struct dr_str sql = {0};
    if (strcmp(statement, "BEGIN") == 0) {
        return dr_sqldb_begin(s->db, err);
    }
    if (strcmp(statement, "COMMIT") == 0) {
        return dr_sqldb_commit(s->db, err);
    }
    if (strcmp(statement, "ROLLBACK") == 0) {
        dr_sqldb_rollback(s->db);
        return DR_OK;
    }
    if (strcmp(statement, "ENCLOSE") == 0 || strcmp(statement, "DISCLOSE") == 0) {
        return dr_sqldb_enclose(s->db, statement[0] == 'E', err);
    }
    const dr_sqldb_row_fn take =
        strstr(statement, "SHOW CREATE TRIGGER ") == statement ? take_trigger : take_text;
    dr_sql_scan_add(&sql, s->info->dialect, statement);
    return texts == NULL ? dr_sqldb_exec(s->db, dr_str_text(&sql), NULL, 0, NULL, err)
                         : dr_sqldb_query(s->db, dr_str_text(&sql), NULL, 0, take, texts, err);
}
