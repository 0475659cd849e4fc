/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a server's health. A reading that this user may not take becomes a warning of the survey.
 * An unreachable replica is a reason to wait. */
#include <stdio.h>
#include <text/adapters/postgres_mysql/health/server.sql.h>
#include <text/adapters/postgres_mysql/health/standby_lag.sql.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "data/warning.h"
#include "obs/log.h"
#include "sql/db/identity.h"
#include "sql/db/probe.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/db/sqldb_url.h"

constexpr int NAMED_REPLICA = 1 << 16; /* in `blind`, beside enum sql_store_brake */

/* A name and a number. */
struct reading {
    const char *name;
    int64_t value; /* -1: there is none */
};

/* No rows if the server refuses the query. */
static struct dr_sql_rows read_rows(struct sql_store *s, struct dr_sql_script *x, unsigned brake,
                                    const char *sql)
{
    struct dr_sql_rows rows;
    if (!dr_sql_probe(x, sql, &rows) && dr_sql_ok(x)) {
        s->blind |= brake;
    }
    return rows;
}

/* The row with the largest number. */
static struct reading read_vital(struct sql_store *s, struct dr_sql_script *x, unsigned brake,
                                 const char *sql)
{
    const struct dr_sql_rows rows = read_rows(s, x, brake, sql);
    struct reading worst = {nullptr, -1};
    for (size_t i = 0; i < rows.count; i++) {
        const struct dr_sql_cell *v = rows.at[i];
        if (v[1].value.type != DR_V_NULL && (worst.name == nullptr || v[1].number > worst.value)) {
            worst = (struct reading){dr_sql_cell(&rows, i, 0), v[1].number};
        }
    }
    return worst;
}

/* ---- MariaDB and MySQL ---- */

static void read_galera(struct sql_store *s, struct dr_sql_script *x, struct sql_store_vitals *out)
{
    int64_t paused_ns = -1;
    bool is_active = false;
    const struct dr_sql_rows rows =
        read_rows(s, x, SQL_STORE_BRAKE_FLOW, "SHOW GLOBAL STATUS LIKE 'wsrep_flow_control%'");
    for (size_t i = 0; i < rows.count; i++) {
        const struct dr_sql_cell *v = rows.at[i];
        if (dr_sql_is(&v[0].value, "wsrep_flow_control_paused_ns")) {
            paused_ns = v[1].number;
        } else if (dr_sql_is(&v[0].value, "wsrep_flow_control_active")) {
            is_active = dr_sql_is(&v[1].value, "true");
        }
    }
    if (paused_ns < 0) {
        s->blind |= dr_sql_ok(x) ? SQL_STORE_BRAKE_FLOW : 0U; /* this is not Galera */
        return;
    }
    const dr_mono_ms now = dr_mono_now();
    if (s->flow_read_at != 0 && now > s->flow_read_at) {
        out->flow_percent = (paused_ns - s->flow_paused_ns) / (now - s->flow_read_at) / 10000;
    }
    out->flow_percent = is_active || out->flow_percent > 100 ? 100 : out->flow_percent;
    s->flow_paused_ns = paused_ns;
    s->flow_read_at = now;
}

/* Returns whether the server is Aurora. */
static bool read_mariadb(struct sql_store *s, struct dr_sql_script *x, struct sql_store_vitals *out)
{
    static const char waits[] = "SELECT 'waits', count(*) FROM information_schema.INNODB_TRX WHERE "
                                "trx_state = 'LOCK WAIT' AND trx_wait_started < "
                                "CONVERT_TZ(NOW() - INTERVAL 5 SECOND, '+00:00', 'SYSTEM')";
    const char *history = s->info->is_mysql
                              ? "SELECT NAME, COUNT FROM information_schema.INNODB_METRICS WHERE "
                                "NAME = 'trx_rseg_history_len'"
                              : "SELECT VARIABLE_NAME, CAST(VARIABLE_VALUE AS SIGNED) FROM "
                                "information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = "
                                "'INNODB_HISTORY_LIST_LENGTH'";
    out->is_read_only = dr_sql_number(x, "SELECT @@global.read_only OR @@innodb_read_only") != 0;
    out->history = read_vital(s, x, SQL_STORE_BRAKE_HISTORY, history).value;
    out->lock_waits = read_vital(s, x, SQL_STORE_BRAKE_WAITS, waits).value;
    if ((s->blind & SQL_STORE_BRAKE_FLOW) == 0) {
        read_galera(s, x, out);
    }
    return dr_sql_is_aurora(x);
}

/* The columns of SHOW SLAVE STATUS have no names here; their order has been the same since 5.0. */
enum { SLAVE_IO_RUNNING = 10, SLAVE_SQL_RUNNING = 11, SECONDS_BEHIND = 32 };
enum { MYSQL_SQL_DELAY = 42, MARIADB_SQL_DELAY = 47 };

enum { LAG_STOPPED = -1, LAG_HIDDEN = -2 };

/* Of the worst channel. A reader of shared storage has none. */
static int64_t read_slave_lag_s(struct dr_sql_script *x)
{
    const uint32_t skipped = x->info->is_mysql ? 0 : 2; /* columns before the well-known ones */
    const uint32_t delay_at = x->info->is_mysql ? MYSQL_SQL_DELAY : MARIADB_SQL_DELAY;
    const char *sql = !x->info->is_mysql          ? "SHOW ALL SLAVES STATUS"
                      : x->info->version >= 80022 ? "SHOW REPLICA STATUS"
                                                  : "SHOW SLAVE STATUS";
    struct dr_sql_rows rows;
    if (!dr_sql_probe(x, sql, &rows) ||
        (rows.count == 0 && (dr_sql_is_reader(x) || dr_sql_is_aurora(x)))) {
        return LAG_HIDDEN;
    }
    int64_t worst_s = LAG_STOPPED;
    for (size_t i = 0; rows.columns > skipped + SECONDS_BEHIND && i < rows.count; i++) {
        const struct dr_sql_cell *v = rows.at[i] + skipped;
        const int64_t delay_s = rows.columns > skipped + delay_at ? v[delay_at].number : 0;
        const int64_t behind_s = v[SECONDS_BEHIND].number;
        const int64_t lag_s = behind_s > delay_s ? behind_s - delay_s : 0;
        if (v[SECONDS_BEHIND].value.type == DR_V_NULL ||
            !dr_sql_is(&v[SLAVE_SQL_RUNNING].value, "Yes") ||
            dr_sql_is(&v[SLAVE_IO_RUNNING].value, "No")) {
            return LAG_STOPPED;
        }
        worst_s = lag_s > worst_s ? lag_s : worst_s;
    }
    return worst_s;
}

/* ---- PostgreSQL ---- */

static const char horizon_sql[] =
    "SELECT 'horizon', GREATEST((SELECT max(age(backend_xmin)) FROM pg_catalog.pg_stat_activity "
    "WHERE pid <> pg_backend_pid()), (SELECT max(age(transaction)) FROM "
    "pg_catalog.pg_prepared_xacts), (SELECT max(age(xmin)) FROM "
    "pg_catalog.pg_replication_slots), (SELECT max(age(catalog_xmin)) FROM "
    "pg_catalog.pg_replication_slots))::bigint";
static const char slots_sql[] =
    "SELECT slot_name::text, pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN "
    "pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END, restart_lsn)::bigint FROM "
    "pg_catalog.pg_replication_slots WHERE restart_lsn IS NOT NULL";
/* pg_receivewal and backups have no replay position. A user without pg_monitor sees no state. */
static const char senders_sql[] =
    "SELECT COALESCE(NULLIF(application_name, ''), host(client_addr), 'standby'), "
    "COALESCE(EXTRACT(EPOCH FROM replay_lag), 0)::bigint, host(client_addr), state IS NULL FROM "
    "pg_catalog.pg_stat_replication WHERE replay_lsn IS NOT NULL OR state IS NULL ORDER BY 2 DESC";
static const char vacuum_sql[] =
    "SELECT 'vacuum', count(*) FROM pg_catalog.pg_stat_progress_vacuum p WHERE p.datname = "
    "current_database() AND (p.relid = to_regclass(?::text) OR p.relid IN (SELECT relid FROM "
    "pg_catalog.pg_partition_tree(to_regclass(?::text))))";
static const char waits_sql[] =
    "SELECT 'waits', count(*) FROM pg_catalog.pg_stat_activity WHERE wait_event_type = 'Lock' AND "
    "state_change < now() - interval '5 seconds'";

static void read_vacuum(struct sql_store *s, struct dr_sql_script *x, struct sql_store_vitals *out)
{
    const char *schema = nullptr;
    const char *name = nullptr;
    x->rc = sql_store_split_name(s->last_table, x->arena, &schema, &name, x->err);
    for (int i = 0; dr_sql_ok(x) && i < 2; i++) {
        dr_sql_bind_text(x, dr_sql_table_name(x, schema, name));
    }
    out->is_vacuuming = read_vital(s, x, SQL_STORE_BRAKE_VACUUM, vacuum_sql).value > 0;
}

/* Returns whether the server is Aurora. */
static bool read_postgres(struct sql_store *s, struct dr_sql_script *x,
                          struct sql_store_vitals *out)
{
    enum { IS_READ_ONLY, IS_AURORA, SHOWS_IDENTITY, SHOWS_SIZES };
    const struct dr_sql_rows server = dr_sql_query(x, "%s", server_sql);
    if (server.count == 0) {
        return false;
    }
    const struct dr_sql_cell *v = server.at[0];
    out->is_read_only = v[IS_READ_ONLY].number != 0;
    s->blind |= v[SHOWS_IDENTITY].number == 0 ? SQL_STORE_BRAKE_IDENTITY : 0U;
    s->blind |= v[SHOWS_SIZES].number == 0 ? SQL_STORE_BRAKE_SIZE : 0U;
    const struct reading slot = read_vital(s, x, SQL_STORE_BRAKE_SLOTS, slots_sql);
    out->slot_bytes = slot.value;
    dr_copy_text(out->slot, sizeof out->slot, slot.name != nullptr ? slot.name : "");
    out->horizon_age = read_vital(s, x, SQL_STORE_BRAKE_HORIZON, horizon_sql).value;
    out->lock_waits = read_vital(s, x, SQL_STORE_BRAKE_WAITS, waits_sql).value;
    if (s->last_table != nullptr && dr_sql_ok(x)) {
        read_vacuum(s, x, out);
    }
    return v[IS_AURORA].number != 0;
}

/* ---- replicas ---- */

struct standbys {
    struct sql_store *store;
    struct sql_store_vitals *out;
    int64_t written;                         /* the primary's position in its WAL, or -1 */
    int64_t lag_s;                           /* of the standby that was asked last */
    int64_t delay_s[SQL_STORE_REPLICAS_MAX]; /* intended delays of the named standbys, ascending */
    uint32_t delay_count;
};

static int64_t read_standby_lag_s(struct standbys *all, struct dr_sql_script *x)
{
    struct dr_sql_rows rows;
    if (dr_sql_is_aurora(x)) {
        return LAG_HIDDEN;
    }
    dr_sql_bind_int(x, all->written);
    if (!dr_sql_probe(x, standby_lag_sql, &rows) || rows.at[0][0].text == nullptr) {
        return LAG_HIDDEN;
    }
    const int64_t delay_s = rows.at[0][1].number;
    uint32_t at = all->delay_count++;
    for (; at > 0 && all->delay_s[at - 1] > delay_s; at--) {
        all->delay_s[at] = all->delay_s[at - 1];
    }
    all->delay_s[at] = delay_s;
    return rows.at[0][0].number;
}

/* `v` is a standby's name, its lag and its address. */
static bool is_ignored(const struct sql_store *s, const struct dr_sql_cell *v)
{
    for (uint32_t i = 0; i < s->ignored_count; i++) {
        if (dr_sql_is(&v[0].value, s->ignored_standby[i]) ||
            dr_sql_is(&v[2].value, s->ignored_standby[i])) {
            return true;
        }
    }
    return false;
}

static void note_standby(struct sql_store_vitals *out, const char *name, int64_t lag_s)
{
    if (lag_s > out->lag_s) {
        out->lag_s = lag_s;
        out->is_standby = true;
        dr_copy_text(out->replica, sizeof out->replica, name);
    }
}

/* The primary knows neither the delays nor which row is which named standby. Rows come worst first,
 * and each delay excuses one of them. */
static void read_senders(struct standbys *all, struct dr_sql_script *x)
{
    struct sql_store *s = all->store;
    const struct dr_sql_rows rows = read_rows(s, x, SQL_STORE_BRAKE_LAG, senders_sql);
    for (size_t i = 0; i < rows.count; i++) {
        const struct dr_sql_cell *v = rows.at[i];
        s->blind |= v[3].number != 0 ? SQL_STORE_BRAKE_LAG : 0U;
        if (!is_ignored(s, v)) {
            const int64_t delay_s = all->delay_count > 0 ? all->delay_s[--all->delay_count] : 0;
            note_standby(all->out, v[0].text, v[1].number - delay_s);
        }
    }
}

/* Any instance lists all readers of its cluster. The row of a removed reader stays for a while. */
#define READERS(lag_ms, view, updated)                                                             \
    "SELECT server_id, FLOOR(" lag_ms " / 1000), NULL FROM " view                                  \
    " WHERE UPPER(session_id) <> 'MASTER_SESSION_ID' AND /*probe*/(" updated                       \
    " < NOW() - INTERVAL '5' MINUTE) IS NOT TRUE/*else TRUE*/"

static void read_aurora(struct standbys *all, struct dr_sql_script *x, unsigned brake)
{
    static const char postgres[] =
        READERS("replica_lag_in_msec", "aurora_replica_status()", "last_update_timestamp");
    static const char mysql[] =
        READERS("replica_lag_in_milliseconds", "information_schema.replica_host_status",
                "last_update_timestamp");
    static const char older[] =
        READERS("replica_lag_in_msec", "mysql.ro_replica_status", "last_updated_timestamp");
    struct dr_sql_rows rows;
    if (x->is_pg || !dr_sql_probe(x, mysql, &rows)) {
        rows = read_rows(all->store, x, brake, x->is_pg ? postgres : older);
    }
    for (size_t i = 0; i < rows.count; i++) {
        if (!is_ignored(all->store, rows.at[i])) {
            note_standby(all->out, dr_sql_cell(&rows, i, 0), rows.at[i][1].number);
        }
    }
}

static enum dr_code ask_replica(struct sql_store_replica *r, struct standbys *all,
                                struct dr_err *err)
{
    if (r->db == nullptr) {
        DR_TRY(dr_sqldb_open_replica(all->store->db, r->url, &r->db, err));
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(r->db, nullptr, err);
    all->lag_s = x.is_pg ? read_standby_lag_s(all, &x) : read_slave_lag_s(&x);
    if (all->lag_s == LAG_HIDDEN && dr_sql_is_aurora(&x)) {
        read_aurora(all, &x, NAMED_REPLICA);
    } else if (all->lag_s == LAG_HIDDEN && dr_sql_ok(&x)) {
        all->store->blind |= NAMED_REPLICA;
    }
    return x.rc;
}

static void read_replica(struct sql_store_replica *r, struct standbys *all)
{
    struct sql_store_vitals *out = all->out;
    struct dr_err err = {};
    all->lag_s = LAG_STOPPED;
    const enum dr_code rc = ask_replica(r, all, &err);
    const int64_t lag_s = all->lag_s;
    bool is_down = rc != DR_OK || lag_s == LAG_STOPPED;
    if (is_down || (!out->is_replica_down && lag_s > out->lag_s)) {
        (void)dr_url_redact(r->url, out->replica, sizeof out->replica);
        out->is_replica_down = out->is_replica_down || is_down;
        dr_copy_text(out->why_down, sizeof out->why_down,
                     rc != DR_OK ? err.msg : "it is not replicating");
        out->lag_s = lag_s;
    }
}

enum dr_code sql_store_read_vitals(struct sql_store *s, struct sql_store_vitals *out,
                                   struct dr_err *err)
{
    *out = (struct sql_store_vitals){
        .lag_s = -1, .history = -1, .slot_bytes = -1, .horizon_age = -1, .lock_waits = -1};
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    struct standbys all = {.store = s, .out = out};
    x.is_repeated = s->clients.are_certain;
    const bool is_aurora = (s->is_pg ? read_postgres : read_mariadb)(s, &x, out);
    if (s->is_pg && s->replica_count > 0 && !out->is_read_only) {
        all.written =
            dr_sql_number(&x, "SELECT /*probe*/(pg_current_wal_lsn() - '0/0')::bigint/*else -1*/");
    }
    DR_TRY(x.rc);
    for (uint32_t i = 0; i < s->replica_count && !out->is_replica_down; i++) {
        read_replica(&s->replica[i], &all);
    }
    if (s->is_pg && !out->is_replica_down) {
        read_senders(&all, &x);
    }
    if (is_aurora && !out->is_replica_down) {
        read_aurora(&all, &x, SQL_STORE_BRAKE_LAG);
    }
    return x.rc;
}

enum dr_code sql_store_health(void *impl, const char *node, struct dr_health *out,
                              struct dr_err *err)
{
    struct sql_store *s = impl;
    struct sql_store_vitals vitals;
    *out = (struct dr_health){};
    DR_TRY(sql_store_find_node(node, err));
    DR_TRY(sql_store_read_vitals(s, &vitals, err));
    sql_store_judge(&vitals, s, out);
    out->ping_url = dr_sqldb_url(s->db);
    return out->is_ok && s->may_yield > 0 ? sql_store_read_clients(s, out, err) : DR_OK;
}

void sql_store_add_blind(const struct sql_store *s, struct dr_warnings *warnings)
{
    static const struct {
        unsigned brake;
        const char *text;
    } all[] = {
        {NAMED_REPLICA, "the lag of a named replica"},
        {SQL_STORE_BRAKE_LAG, "the lag of standbys"},
        {SQL_STORE_BRAKE_HISTORY, "InnoDB's history length"},
        {SQL_STORE_BRAKE_SLOTS, "replication slots"},
        {SQL_STORE_BRAKE_VACUUM, "running vacuums"},
        {SQL_STORE_BRAKE_HORIZON, "the age of snapshots"},
        {SQL_STORE_BRAKE_WAITS, "waiting sessions"},
        {SQL_STORE_BRAKE_CLIENTS, "other clients"},
        {SQL_STORE_BRAKE_SIZE, "exact sizes"},
        {SQL_STORE_BRAKE_IDENTITY,
         "the server's full identity (which takes " DR_IDENTITY_GRANT ")"},
    };
    DR_AUTO(str) struct dr_str names = {};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        if ((s->blind & all[i].brake) != 0) {
            dr_str_addf(&names, "%s%s", names.len > 0 ? ", " : "", all[i].text);
        }
    }
    /* Whoever names a replica relies on that brake, and must hear of it in an unattended run too.
     */
    const bool is_relied_on = (s->blind & NAMED_REPLICA) != 0;
    if (names.len > 0) {
        dr_warn(warnings, is_relied_on ? DR_WARN_NOT_CHECKED : DR_WARN_HEALTH_UNWATCHED,
                "drover cannot see %s; if the server offers that, grant %s", names.data,
                s->is_pg            ? "pg_monitor"
                : s->info->is_mysql ? "PROCESS and REPLICATION CLIENT"
                                    : "PROCESS and SLAVE MONITOR");
    }
}
