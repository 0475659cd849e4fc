/* SPDX-License-Identifier: Apache-2.0 */
/* Real SQL servers for tests, started by tests/support/sql_server.sh and stopped at the end of the
 * test program, however it ends. */
#pragma once

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/err.h"
#include "sql/db/sqldb.h"

constexpr size_t SQL_URL_BYTES = 256;
constexpr size_t SQL_COMMAND_BYTES = 1024;

struct sql_server {
    char kind[16]; /* "mariadb", "postgres"; "" is not started */
    char folder[64];
    char url[SQL_URL_BYTES];       /* as the ordinary user "drover" */
    char admin_url[SQL_URL_BYTES]; /* as the superuser */
    char socket[128];
    int port;
    long pid;
};

static DR_UNUSED const char *sql_script(char *buf, size_t bytes)
{
    (void)snprintf(buf, bytes, "%s/support/sql_server.sh", DROVER_TESTS_DIR);
    return buf;
}

static DR_UNUSED void sql_note(struct sql_server *s, const char *line)
{
    static const char *const names[] = {"URL=", "ADMIN_URL=", "SOCKET="};
    char *to[] = {s->url, s->admin_url, s->socket};
    size_t room[] = {sizeof s->url, sizeof s->admin_url, sizeof s->socket};
    for (size_t i = 0; i < 3; i++) {
        size_t bytes = strlen(names[i]);
        if (strncmp(line, names[i], bytes) == 0) {
            (void)snprintf(to[i], room[i], "%.*s", (int)strcspn(line + bytes, "\n"), line + bytes);
        }
    }
    if (strncmp(line, "PORT=", 5) == 0) {
        s->port = (int)strtol(line + 5, nullptr, 10);
    }
    if (strncmp(line, "PID=", 4) == 0) {
        s->pid = strtol(line + 4, nullptr, 10);
    }
}

/* Run "sql_server.sh WORDS"; reads the facts it prints. */
static DR_UNUSED void sql_control(struct sql_server *s, const char *words)
{
    char script[SQL_COMMAND_BYTES / 2];
    char command[SQL_COMMAND_BYTES];
    char line[SQL_URL_BYTES + 16];
    (void)snprintf(command, sizeof command, "'%s' %s", sql_script(script, sizeof script), words);
    FILE *f = popen(command, "r"); /* NOLINT(cert-env33-c) */
    assert_non_null(f);
    while (fgets(line, sizeof line, f) != nullptr) {
        sql_note(s, line);
    }
    if (pclose(f) != 0) {
        fail_msg("failed: %s", command);
    }
}

/* Whether MySQL stands in for MariaDB; see support/on_mysql.sh. */
static DR_UNUSED bool sql_is_on_mysql(void)
{
    return getenv("DROVER_TEST_ON_MYSQL") != nullptr;
}

/* `options` are more options for the server, or "". */
static DR_UNUSED void sql_start_with(struct sql_server *s, const char *kind, const char *options)
{
    char words[SQL_COMMAND_BYTES / 2];
    kind = sql_is_on_mysql() && strcmp(kind, "mariadb") == 0 ? "mysql" : kind;
    *s = (struct sql_server){};
    (void)snprintf(s->folder, sizeof s->folder, "/tmp/drover-sql-XXXXXX");
    assert_non_null(mkdtemp(s->folder));
    (void)snprintf(s->kind, sizeof s->kind, "%s", kind);
    (void)snprintf(words, sizeof words, "start %s %s --owner %d %s", kind, s->folder, (int)getpid(),
                   options);
    sql_control(s, words);
    assert_true(s->url[0] != '\0' && s->admin_url[0] != '\0' && s->port != 0);
}

static DR_UNUSED void sql_start(struct sql_server *s, const char *kind)
{
    sql_start_with(s, kind, "");
}

/* verb: halt, crash, again */
static DR_UNUSED void sql_tell(struct sql_server *s, const char *verb)
{
    char words[128];
    (void)snprintf(words, sizeof words, "%s %s", verb, s->folder);
    sql_control(s, words);
}

static DR_UNUSED void sql_stop(struct sql_server *s)
{
    if (s->kind[0] != '\0') {
        sql_tell(s, "stop");
        (void)rmdir(s->folder);
    }
    *s = (struct sql_server){};
}

/* ---- statements that must work ---- */

static DR_UNUSED void sql_must(enum dr_code rc, const struct dr_err *e)
{
    if (rc != DR_OK) {
        fail_msg("%s: %s", dr_code_name(rc), e->msg);
    }
}

static DR_UNUSED struct dr_sqldb *sql_open(const char *url)
{
    struct dr_err e = {};
    struct dr_sqldb *db = nullptr;
    sql_must(dr_sqldb_open(url, &db, &e), &e);
    assert_non_null(db);
    return db;
}

/* MySQL lacks MariaDB's tables seq_FIRST_to_LAST, so they are spelt out. */
static DR_UNUSED void sql_add_for_mysql(const char *sql, struct dr_str *out)
{
    static const char start[] = " seq_";
    for (const char *at; (at = strstr(sql, start)) != nullptr;) {
        char *end = nullptr;
        long first = strtol(at + strlen(start), &end, 10);
        long last = strtol(end + strlen("_to_"), &end, 10);
        dr_str_addf(out,
                    "%.*s (WITH RECURSIVE s(seq) AS (SELECT %ld UNION ALL SELECT seq + 1 FROM s "
                    "WHERE seq < %ld) SELECT seq FROM s) s",
                    (int)(at - sql), sql, first, last);
        sql = end;
    }
    dr_str_add(out, sql);
}

static DR_UNUSED void sql_do(struct dr_sqldb *db, const char *sql)
{
    struct dr_err e = {};
    struct dr_str own = {};
    if (dr_sqldb_info(db)->is_mysql) {
        sql_add_for_mysql(sql, &own);
    }
    enum dr_code rc =
        dr_sqldb_exec(db, own.len > 0 ? dr_str_text(&own) : sql, nullptr, 0, nullptr, &e);
    dr_str_fini(&own);
    if (rc != DR_OK) {
        fail_msg("%s: %s: %s", sql, dr_code_name(rc), e.msg);
    }
}

/* First value of the first row as a number; INT64_MIN for NULL or no row. */
static DR_UNUSED int64_t sql_number(struct dr_sqldb *db, const char *sql)
{
    struct dr_err e = {};
    struct dr_arena *a = dr_arena_create(4096);
    struct dr_value v;
    bool is_found = false;
    assert_non_null(a);
    enum dr_code rc = dr_sqldb_value(db, sql, nullptr, 0, a, &v, &is_found, &e);
    if (rc != DR_OK) {
        fail_msg("%s: %s: %s", sql, dr_code_name(rc), e.msg);
    }
    int64_t n = !is_found             ? INT64_MIN
                : v.type == DR_V_INT  ? v.i
                : v.type == DR_V_TEXT ? strtoll(v.data, nullptr, 10)
                                      : INT64_MIN;
    dr_arena_destroy(a);
    return n;
}

/* Ends a session and waits until the server has done so. False if the server refuses. */
static DR_UNUSED bool sql_kill(struct dr_sqldb *admin, bool is_pg, int64_t session)
{
    char sql[128];
    const dr_mono_ms until = dr_mono_now() + 60000;
    (void)snprintf(sql, sizeof sql,
                   is_pg ? "SELECT pg_terminate_backend(%" PRId64 ")" : "KILL %" PRId64, session);
    if (dr_sqldb_exec(admin, sql, nullptr, 0, nullptr, nullptr) != DR_OK) {
        return false;
    }
    (void)snprintf(sql, sizeof sql,
                   is_pg
                       ? "SELECT count(*) FROM pg_stat_activity WHERE pid = %" PRId64
                       : "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %" PRId64,
                   session);
    while (sql_number(admin, sql) != 0) {
        assert_true(dr_mono_now() < until);
        (void)dr_wait_ms(10, nullptr, nullptr);
    }
    return true;
}

static DR_UNUSED struct dr_value sql_text(const char *text)
{
    return (struct dr_value){.type = DR_V_TEXT, .data = text, .len = strlen(text)};
}

static DR_UNUSED struct dr_value sql_int(int64_t i)
{
    return (struct dr_value){.type = DR_V_INT, .i = i};
}

static DR_UNUSED struct dr_value sql_blob(const void *data, size_t bytes)
{
    return (struct dr_value){.type = DR_V_BLOB, .data = data, .len = bytes};
}
