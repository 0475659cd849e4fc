/* SPDX-License-Identifier: Apache-2.0 */
/* A connection that behaves as the database's own client would at one place of a file: with a new
 * session's settings, those that the file has made, and the file's clock. One thread at a time. */
#include <string.h>

#include "base/words.h"
#include "jobs/sql/run/run_private.h"
#include "sql/db/sqldb_guards.h"

constexpr int64_t SECOND_US = 1000000;

const char *run_setting_or(const json_t *settings, const char *key, const char *usual)
{
    const char *value = dr_json_get_text(settings, key);
    return value != nullptr ? value : usual;
}

/* Takes back the styles that drover's connections have, and sets the file's zone and path. */
static void enter_postgres(struct run_session *s, const json_t *settings)
{
    struct dr_sql_script *x = &s->x;
    const char *path = dr_json_get_text(settings, "search_path");
    (void)dr_sql_exec(x,
                      "RESET DateStyle;\nRESET IntervalStyle;\nRESET extra_float_digits;\n"
                      "RESET lc_monetary;\nRESET array_nulls;\nSET TimeZone = '%s'",
                      s->clock.zone);
    if (path != nullptr) {
        (void)dr_sql_exec(x, "SET search_path = %s", path);
    }
}

/* Sends the file's settings and its clock, and sets s->reading.sql_mode. The clock can be set
 * because this session writes no rows. */
static void enter_mysql(struct run_session *s, const json_t *settings)
{
    struct dr_sql_script *x = &s->x;
    const char *database = dr_json_get_text(settings, "database");
    if (database != nullptr) {
        (void)dr_sql_exec(x, "USE %s", dr_sql_name(x, database));
    }
    if (json_object_get(settings, "group_concat_max_len") != nullptr) {
        (void)dr_sql_exec(x, "SET group_concat_max_len = %s",
                          dr_json_get_string(settings, "group_concat_max_len"));
    }
    const bool checks_keys = json_object_get(settings, "ignores_keys") == nullptr;
    /* The timestamp passes through a double. Its last digit, 3, keeps that from rounding down. */
    (void)dr_sql_exec(x,
                      "SET sql_mode = '%s', collation_connection = '%s', time_zone = '%s', "
                      "timestamp = %lld.%06lld3, foreign_key_checks = %d",
                      run_setting_or(settings, "sql_mode", x->info->sql_mode),
                      run_setting_or(settings, "collation", x->info->collation), s->clock.zone,
                      (long long)(s->clock.at_us / SECOND_US),
                      (long long)(s->clock.at_us % SECOND_US), checks_keys);
    s->reading.sql_mode = dr_sql_string(x, "SELECT @@session.sql_mode");
}

enum dr_code run_session_open(const char *url, const struct dr_sqldb_guards *guards,
                              const json_t *settings, int64_t clock_us, struct dr_arena *a,
                              struct run_session *out, struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    DR_TRY(dr_sqldb_open_guarded(url, guards, &db, err));
    struct dr_sql_moment m = {
        .db = db, .named_zone = dr_json_get_text(settings, "zone"), .at_us = clock_us};
    *out = (struct run_session){.x = dr_sql_script(db, a, err)};
    out->x.is_verbatim = true;
    out->x.rc = dr_sql_moment_read_clock(&m, a, err);
    out->clock = m.clock;
    out->reading = (struct dr_sql_reading){.dialect = out->x.dialect,
                                           .is_mysql = out->x.info->is_mysql,
                                           .version = out->x.info->version};
    if (dr_sql_ok(&out->x) && out->x.is_pg) {
        enter_postgres(out, settings);
    } else if (dr_sql_ok(&out->x) && out->x.dialect == DR_SQL_MARIADB) {
        enter_mysql(out, settings);
    }
    const enum dr_code rc = out->x.rc;
    if (rc != DR_OK) {
        run_session_close(out);
    }
    return rc;
}

void run_session_close(struct run_session *s)
{
    dr_sqldb_close(s->x.db);
    dr_sql_script_fini(&s->x);
    *s = (struct run_session){};
}

static void limit_time(struct run_session *s, int64_t ms)
{
    struct dr_sql_script *x = &s->x;
    if (x->is_pg) {
        (void)dr_sql_exec(x, "SET LOCAL statement_timeout = %lld", (long long)ms);
    } else if (x->dialect == DR_SQL_SQLITE) {
        dr_sqldb_limit_time(x->db, ms);
    } else if (x->info->is_mysql) {
        (void)dr_sql_exec(x, "SET max_execution_time = %lld", (long long)ms);
    } else {
        (void)dr_sql_exec(x, "SET max_statement_time = %lld / 1000", (long long)ms);
    }
}

void run_session_begin(struct run_session *s, int64_t limit_ms)
{
    struct dr_sql_script *x = &s->x;
    if (x->dialect == DR_SQL_SQLITE) {
        (void)dr_sql_command(x, "PRAGMA query_only = 1");
    } else {
        (void)dr_sql_begin(x);
        const char *read_only =
            x->is_pg ? "SET TRANSACTION READ ONLY" : "START TRANSACTION READ ONLY";
        (void)dr_sql_command(x, read_only);
    }
    limit_time(s, limit_ms);
}

enum dr_code run_session_end(struct run_session *s)
{
    dr_sql_rollback(&s->x);
    return s->x.rc;
}

void run_session_set_variables(struct run_session *s, const json_t *values)
{
    if (s->x.dialect != DR_SQL_MARIADB) {
        return;
    }
    DR_JSON_MEMBERS (name, value, values) {
        (void)dr_sql_exec(&s->x, "SET @%s = %s", dr_sql_literal(&s->x, name),
                          json_string_value(value));
    }
}

/* As dr_sql_clock.accepts: has the server explain the query. Its rejection is an answer, and any
 * other failure stays in the session. */
static enum dr_code accepts(void *session, const char *query, bool *out, struct dr_err *err)
{
    struct dr_sql_script *x = &((struct run_session *)session)->x;
    (void)dr_sql_number(x, "EXPLAIN %s", query);
    const bool is_rejected = x->rc == DR_INPUT || x->rc == DR_NOT_FOUND;
    if (is_rejected) {
        (void)dr_sql_ignore_error(x, x->rc);
    }
    *out = !is_rejected;
    return x->rc;
}

const char *run_session_fix_clock(struct run_session *s, const char *query)
{
    struct dr_sql_script *x = &s->x;
    if (x->dialect == DR_SQL_MARIADB || !dr_sql_ok(x)) {
        return query;
    }
    s->clock.accepts = accepts;
    s->clock.arg = s;
    x->rc = dr_sql_translate(&s->reading, "the query", query, x->arena, &query, x->err);
    if (dr_sql_ok(x)) {
        x->rc = dr_sql_clock_fix(&s->clock, query, x->arena, &query, x->err);
    }
    return dr_or_empty(query);
}
