/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and closes connections to PostgreSQL, and sets up their sessions. */
#include <assert.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

#include "sql/db/probe.h"
#include "sql/postgres/postgres_private.h"

constexpr int VERSION_CHECKS_CLIENT = 140000;
constexpr int IDLE_READS_MAX = 8;

/* The manual's page "Session settings" has the reason for each, and a test compares that page with
 * the server. */
static const struct {
    const char *name, *value;
    int first_version;
} settings[] = {
    {"TimeZone", "UTC", 0},
    {"xmloption", "content", 0},
    {"standard_conforming_strings", "on", 0},
    {"default_transaction_isolation", "read committed", 0},
    {"client_min_messages", "error", 0},
    {"jit", "off", 110000},
    {"statement_timeout", "0", 0},
    {"idle_session_timeout", "0", 140000},
    {"transaction_timeout", "0", 170000},
};

struct greeting {
    struct pg_conn *conn;
    struct dr_sqldb_info *info;
};

/* A pooler greets its clients with a process id of its own. */
static enum dr_code note_greeting(void *arg, const struct dr_value *value, uint32_t count,
                                  struct dr_err *err)
{
    const struct greeting *g = arg;
    assert(count == 2 + DR_SQL_STYLE_COUNT);
    g->conn->is_pooled |= value[0].i != PQbackendPID(g->conn->pq);
    g->conn->limits_idling = value[1].i > 0 && value[1].i < g->conn->read_ms;
    dr_sql_styles_choose(value + 2, g->info->styles);
    return DR_OK;
}

/* The first statement of a session, which still has the login's settings. */
static enum dr_code greet(struct pg_conn *c, struct dr_sqldb_info *info, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {};
    uint64_t affected = 0;
    dr_str_add(&sql, "SELECT pg_catalog.pg_backend_pid(), (1000 * extract(epoch FROM pg_catalog."
                     "current_setting('idle_in_transaction_session_timeout')::interval))::bigint");
    for (size_t i = 0; i < DR_SQL_STYLE_COUNT; i++) {
        dr_str_addf(&sql, ", pg_catalog.current_setting('%s')", dr_sql_styles[i].name);
    }
    return postgres_run(c, sql.data, nullptr, 0, &affected, note_greeting,
                        &(struct greeting){c, info}, err);
}

static enum dr_code note_facts(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    struct pg_conn *c = arg;
    assert(count == 3);
    c->database = dr_strndup(value[0].data, value[0].len);
    c->schema =
        value[1].type == DR_V_NULL ? dr_strdup("") : dr_strndup(value[1].data, value[1].len);
    c->is_read_only = value[2].i != 0;
    return DR_OK;
}

/* One statement makes all settings, except through a pooler: session.c must see each SET. */
static void add_setting(const struct pg_conn *c, const char *name, const char *value,
                        struct dr_str *sql)
{
    if (c->is_pooled) {
        dr_str_addf(sql, "%sSET %s = '%s'", sql->len > 0 ? ";\n" : "", name, value);
    } else {
        dr_str_addf(sql, "%s pg_catalog.set_config('%s', '%s', false)",
                    sql->len > 0 ? "," : "SELECT", name, value);
    }
}

/* Releases `sql`. */
static enum dr_code run_settings(struct pg_conn *c, struct dr_str *sql, struct dr_err *err)
{
    uint64_t affected = 0;
    const enum dr_code rc =
        postgres_run(c, sql->data, nullptr, 0, &affected, nullptr, nullptr, err);
    dr_str_fini(sql);
    return rc;
}

static enum dr_code make_settings(struct pg_conn *c, struct dr_err *err)
{
    char lock_time[16];
    struct dr_str sql = {};
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        if (PQserverVersion(c->pq) >= settings[i].first_version) {
            add_setting(c, settings[i].name, settings[i].value, &sql);
        }
    }
    for (size_t i = 0; i < DR_SQL_STYLE_COUNT; i++) {
        add_setting(c, dr_sql_styles[i].name, dr_sql_styles[i].exact, &sql);
    }
    (void)snprintf(lock_time, sizeof lock_time, "%us", c->lock_s);
    add_setting(c, "lock_timeout", lock_time, &sql);
    if (c->limits_idling) {
        char idle_time[32];
        (void)snprintf(idle_time, sizeof idle_time, "%" PRId64, c->read_ms);
        add_setting(c, "idle_in_transaction_session_timeout", idle_time, &sql);
    }
    if (c->checks_client) {
        add_setting(c, "client_connection_check_interval", "5s", &sql);
    }
    DR_TRY(run_settings(c, &sql, err));
    if (c->search_path == nullptr) {
        return DR_OK;
    }
    dr_str_addf(&sql, "SET search_path = %s", c->search_path);
    return run_settings(c, &sql, err);
}

static enum dr_code set_session(struct pg_conn *c, const struct dr_sqldb_url *u,
                                struct dr_sqldb_info *info, struct dr_err *err)
{
    uint64_t affected = 0;
    c->lock_s = dr_sqldb_url_lock_s(u);
    if (u->search_path != nullptr) {
        c->search_path = dr_strdup(u->search_path);
    }
    enum dr_code rc = greet(c, info, err);
    if (dr_sql_is_unavailable(rc) && !c->is_lost) {
        c->is_pooled = true; /* that way of working is right for any server */
        dr_err_clear(err);
        rc = DR_OK;
    }
    if (rc == DR_OK) {
        rc = make_settings(c, err);
    }
    /* Lets the server cancel a statement whose connection was closed. Some platforms cannot do
     * that, which is harmless. */
    if (rc == DR_OK && PQserverVersion(c->pq) >= VERSION_CHECKS_CLIENT) {
        enum dr_code checked = postgres_run(c, "SET client_connection_check_interval = '5s'",
                                            nullptr, 0, &affected, nullptr, nullptr, nullptr);
        c->checks_client = checked == DR_OK;
    }
    if (rc == DR_OK) {
        rc = postgres_run(c,
                          "SELECT current_database()::text, current_schema()::text, "
                          "current_setting('transaction_read_only')::bool",
                          nullptr, 0, &affected, note_facts, c, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "prepare the session");
    }
    return rc;
}

static void close_conn(void *impl)
{
    DR_AUTO(free) struct pg_conn *c = impl;
    if (c == nullptr) {
        return;
    }
    if (c->pq != nullptr) {
        PQfinish(c->pq);
    }
    dr_free(c->database);
    dr_free(c->schema);
    dr_free(c->search_path);
    dr_str_fini(&c->settings);
    dr_str_fini(&c->settings_at_begin);
    dr_str_fini(&c->settings_at_savepoint);
}

static enum dr_code open_conn(const char *url, void **impl, struct dr_sqldb_info *info,
                              struct dr_err *err)
{
    DR_AUTO(sqldb_url) struct dr_sqldb_url u = {};
    *impl = nullptr;
    DR_TRY(dr_sqldb_url_parse(url, &u, err));
    struct pg_conn *c = dr_calloc(1, sizeof *c);
    c->read_ms = (int64_t)u.read_s * 1000;
    c->is_pooled = u.is_pooled;
    enum dr_code rc = postgres_connect(c, &u, err);
    if (rc == DR_OK) {
        const char *zone = PQparameterStatus(c->pq, "TimeZone");
        dr_copy_text(info->zone, sizeof info->zone, zone != nullptr ? zone : "");
        rc = set_session(c, &u, info, err);
    }
    if (rc != DR_OK) {
        close_conn(c);
        return rc;
    }
    info->dialect = DR_SQL_POSTGRES;
    info->is_mysql = false;
    info->version = (uint32_t)PQserverVersion(c->pq);
    info->database = c->database;
    info->schema = c->schema;
    info->is_read_only = c->is_read_only;
    info->is_pooled = c->is_pooled;
    *impl = c;
    return DR_OK;
}

/* An idle connection may receive changed settings, or a shutdown notice some time before it is
 * closed. PQnotifies makes libpq parse what it has read. */
static bool is_conn_alive(void *impl)
{
    struct pg_conn *c = impl;
    for (int reads = 0; !c->is_lost && reads < IDLE_READS_MAX; reads++) {
        struct pollfd fd = {.fd = PQsocket(c->pq), .events = POLLIN};
        if (poll(&fd, 1, 0) == 0) {
            break; /* no data, and still open */
        }
        if (PQconsumeInput(c->pq) == 0 || PQstatus(c->pq) != CONNECTION_OK) {
            c->is_lost = true;
        }
        PGnotify *notify = PQnotifies(c->pq);
        PQfreemem(notify);
    }
    return !c->is_lost;
}

static bool reset_conn(void *impl)
{
    struct pg_conn *c = impl;
    uint64_t affected = 0;
    return !c->is_pooled && !c->is_read_only && is_conn_alive(c) &&
           PQtransactionStatus(c->pq) == PQTRANS_IDLE &&
           postgres_run(c, "DISCARD ALL", nullptr, 0, &affected, nullptr, nullptr, nullptr) ==
               DR_OK &&
           make_settings(c, nullptr) == DR_OK;
}

static struct dr_sqldb_refusal *last_refusal(void *impl)
{
    return &((struct pg_conn *)impl)->refusal;
}

const struct dr_sqldb_driver *dr_sqldb_postgres(void)
{
    static const struct dr_sqldb_driver driver = {
        .open = open_conn,
        .close = close_conn,
        .run = postgres_run,
        .is_alive = is_conn_alive,
        .reset = reset_conn,
        .pipe = postgres_pipe,
        .feed = postgres_feed,
        .refusal = last_refusal,
        .complete = postgres_complete,
        .export_login = postgres_export_login,
        .send = postgres_send,
    };
    return &driver;
}
