/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a server's health. A reading that this user may not take becomes a warning of the survey
 * and is not tried again. An unreachable replica is a reason to wait. */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <text/adapters/sql_server/standby_lag.sql.h>

#include "adapters/sql_server/sql_private.h"
#include "obs/log.h"
#include "sql/db/sqldb_url.h"

/* A name and a number. */
struct reading {
    char name[96];
    int64_t value;
    bool is_found;
};

static enum dr_code take_reading(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    struct reading *r = arg;
    if (count >= 2 && v[1].type != DR_V_NULL && (!r->is_found || sql_store_int(&v[1]) > r->value)) {
        r->is_found = true;
        r->value = sql_store_int(&v[1]);
        (void)snprintf(r->name, sizeof r->name, "%.*s", v[0].type == DR_V_TEXT ? (int)v[0].len : 0,
                       v[0].type == DR_V_TEXT ? (const char *)v[0].data : "");
    }
    return DR_OK;
}

/* Switches a brake off if its reading is denied or does not exist on this server. */
static enum dr_code accept_blindness(struct sql_store *s, enum sql_store_brake brake,
                                     enum dr_code rc, struct dr_err *err)
{
    if (rc == DR_DENIED || rc == DR_NOT_FOUND || rc == DR_INPUT || rc == DR_UNSUPPORTED) {
        s->blind |= brake;
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code read_vital(struct sql_store *s, enum sql_store_brake brake, const char *sql,
                               const char *param, struct reading *out, struct dr_err *err)
{
    struct dr_value v = {0};
    if (param != NULL) {
        v = sql_store_text(param);
    }
    *out = (struct reading){.value = -1};
    if ((s->blind & brake) != 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_sqldb_query(s->db, sql, &v, param == NULL ? 0 : 1, take_reading, out, err);
    return accept_blindness(s, brake, rc, err);
}

/* ---- MariaDB and MySQL ---- */

struct flow_control {
    int64_t paused_ns; /* -1: this is not Galera */
    bool is_active;
};

static enum dr_code take_flow(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    struct flow_control *flow = arg;
    if (sql_store_is(&v[0], "wsrep_flow_control_paused_ns")) {
        flow->paused_ns = sql_store_int(&v[1]);
    } else if (sql_store_is(&v[0], "wsrep_flow_control_active")) {
        flow->is_active = sql_store_is(&v[1], "true");
    }
    return DR_OK;
}

static enum dr_code read_galera(struct sql_store *s, struct sql_store_vitals *out,
                                struct dr_err *err)
{
    struct flow_control flow = {.paused_ns = -1};
    if ((s->blind & SQL_STORE_BRAKE_FLOW) != 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_sqldb_query(s->db, "SHOW GLOBAL STATUS LIKE 'wsrep_flow_control%'", NULL,
                                     0, take_flow, &flow, err);
    if (rc != DR_OK || flow.paused_ns < 0) {
        return accept_blindness(s, SQL_STORE_BRAKE_FLOW, rc == DR_OK ? DR_UNSUPPORTED : rc, err);
    }
    const dr_mono_ms now = dr_mono_now();
    if (s->flow_read_at != 0 && now > s->flow_read_at) {
        out->flow_percent = (flow.paused_ns - s->flow_paused_ns) / (now - s->flow_read_at) / 10000;
    }
    out->flow_percent = flow.is_active || out->flow_percent > 100 ? 100 : out->flow_percent;
    s->flow_paused_ns = flow.paused_ns;
    s->flow_read_at = now;
    return DR_OK;
}

static enum dr_code read_mariadb(struct sql_store *s, struct sql_store_vitals *out,
                                 struct dr_err *err)
{
    struct reading r;
    int64_t is_read_only = 0;
    enum dr_code rc = sql_store_ask_number(s->db, "SELECT @@global.read_only", NULL, NULL,
                                           &is_read_only, NULL, err);
    out->is_read_only = is_read_only != 0;
    DR_TRY(rc);
    rc = read_vital(s, SQL_STORE_BRAKE_HISTORY,
                    s->info->is_mysql
                        ? "SELECT NAME, COUNT FROM information_schema.INNODB_METRICS WHERE "
                          "NAME = 'trx_rseg_history_len'"
                        : "SELECT VARIABLE_NAME, CAST(VARIABLE_VALUE AS SIGNED) FROM "
                          "information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = "
                          "'INNODB_HISTORY_LIST_LENGTH'",
                    NULL, &r, err);
    out->history = r.value;
    DR_TRY(rc);
    rc = read_vital(s, SQL_STORE_BRAKE_WAITS,
                    "SELECT 'waits', count(*) FROM information_schema.INNODB_TRX WHERE "
                    "trx_state = 'LOCK WAIT' AND trx_wait_started < "
                    "CONVERT_TZ(NOW() - INTERVAL 5 SECOND, '+00:00', 'SYSTEM')",
                    NULL, &r, err);
    out->lock_waits = r.value;
    return rc == DR_OK ? read_galera(s, out, err) : rc;
}

/* The columns of SHOW SLAVE STATUS have no names here; their order has been the same since 5.0. */
enum { SLAVE_IO_RUNNING = 10, SLAVE_SQL_RUNNING = 11, SECONDS_BEHIND = 32 };
enum { MYSQL_SQL_DELAY = 42, MARIADB_SQL_DELAY = 47 };

struct slave {
    uint32_t skipped;  /* columns in front of the well-known ones */
    int64_t lag_s;     /* the worst channel's; -1: none replicates */
    uint32_t delay_at; /* the column SQL_Delay */
    bool is_stopped;
};

static enum dr_code take_slave(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct slave *s = arg;
    if (count <= s->skipped + SECONDS_BEHIND) {
        s->is_stopped = true;
        return DR_OK;
    }
    v += s->skipped;
    int64_t delay_s = count > s->skipped + s->delay_at ? sql_store_int(&v[s->delay_at]) : 0;
    int64_t lag_s = sql_store_int(&v[SECONDS_BEHIND]) > delay_s
                        ? sql_store_int(&v[SECONDS_BEHIND]) - delay_s
                        : 0;
    if (v[SECONDS_BEHIND].type == DR_V_NULL || !sql_store_is(&v[SLAVE_SQL_RUNNING], "Yes") ||
        sql_store_is(&v[SLAVE_IO_RUNNING], "No")) {
        s->is_stopped = true;
    } else if (lag_s > s->lag_s) {
        s->lag_s = lag_s;
    }
    return DR_OK;
}

static enum dr_code ask_slave(struct dr_sqldb *db, int64_t *lag_s, struct dr_err *err)
{
    const struct dr_sqldb_info *info = dr_sqldb_info(db);
    struct slave slave = {.skipped = info->is_mysql ? 0 : 2,
                          .lag_s = -1,
                          .delay_at = info->is_mysql ? MYSQL_SQL_DELAY : MARIADB_SQL_DELAY};
    const char *sql = !info->is_mysql          ? "SHOW ALL SLAVES STATUS"
                      : info->version >= 80022 ? "SHOW REPLICA STATUS"
                                               : "SHOW SLAVE STATUS";
    enum dr_code rc = dr_sqldb_query(db, sql, NULL, 0, take_slave, &slave, err);
    *lag_s = slave.is_stopped ? -1 : slave.lag_s;
    return rc;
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

static enum dr_code read_vacuum(struct sql_store *s, struct sql_store_vitals *out,
                                struct dr_err *err)
{
    struct reading r = {0};
    const char *schema = NULL;
    const char *name = NULL;
    if (s->last_table == NULL || (s->blind & SQL_STORE_BRAKE_VACUUM) != 0) {
        return DR_OK;
    }
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(256);
    enum dr_code rc = sql_store_split_name(s->last_table, a, &schema, &name, err);
    DR_AUTO(str) struct dr_str quoted = {0};
    if (rc == DR_OK) {
        dr_sql_quote_name(&quoted, schema);
        dr_str_addc(&quoted, '.');
        dr_sql_quote_name(&quoted, name);
        struct dr_value param[2] = {sql_store_text(dr_str_text(&quoted)),
                                    sql_store_text(dr_str_text(&quoted))};
        rc = dr_sqldb_query(s->db, vacuum_sql, param, 2, take_reading, &r, err);
    }
    if (rc == DR_DENIED) {
        s->blind |= SQL_STORE_BRAKE_VACUUM;
        dr_err_clear(err);
        rc = DR_OK;
    }
    out->is_vacuuming = r.is_found && r.value > 0;
    return rc;
}

static enum dr_code read_postgres(struct sql_store *s, struct sql_store_vitals *out,
                                  struct dr_err *err)
{
    struct reading r;
    int64_t is_read_only = 0;
    enum dr_code rc =
        sql_store_ask_number(s->db,
                             "SELECT (pg_is_in_recovery() OR "
                             "current_setting('default_transaction_read_only') = 'on')::int",
                             NULL, NULL, &is_read_only, NULL, err);
    out->is_read_only = is_read_only != 0;
    DR_TRY(rc);
    rc = read_vital(s, SQL_STORE_BRAKE_SLOTS, slots_sql, NULL, &r, err);
    out->slot_bytes = r.value;
    dr_copy_text(out->slot, sizeof out->slot, r.is_found ? r.name : "");
    DR_TRY(rc);
    rc = read_vital(s, SQL_STORE_BRAKE_HORIZON, horizon_sql, NULL, &r, err);
    out->horizon_age = r.value;
    DR_TRY(rc);
    rc = read_vital(s, SQL_STORE_BRAKE_WAITS, waits_sql, NULL, &r, err);
    out->lock_waits = r.value;
    return rc == DR_OK ? read_vacuum(s, out, err) : rc;
}

/* ---- replicas ---- */

struct standbys {
    struct sql_store *store;
    struct sql_store_vitals *out;
    int64_t written;                         /* the primary's position in its WAL */
    int64_t lag_s;                           /* of the standby that was asked last */
    int64_t delay_s[SQL_STORE_REPLICAS_MAX]; /* intended delays of the named standbys, ascending */
    uint32_t delay_count;
};

static enum dr_code take_standby(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    struct standbys *all = arg;
    all->lag_s = sql_store_int(&v[0]);
    if (all->delay_count < SQL_STORE_REPLICAS_MAX) {
        uint32_t at = all->delay_count++;
        for (; at > 0 && all->delay_s[at - 1] > sql_store_int(&v[1]); at--) {
            all->delay_s[at] = all->delay_s[at - 1];
        }
        all->delay_s[at] = sql_store_int(&v[1]);
    }
    return DR_OK;
}

/* The primary knows neither the delays nor which row is which named standby. Rows come worst first,
 * and each delay excuses one of them. */
static enum dr_code take_sender(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct standbys *all = arg;
    struct sql_store *s = all->store;
    s->blind |= sql_store_int(&v[3]) != 0 ? SQL_STORE_BRAKE_LAG : 0U;
    for (uint32_t i = 0; i < s->ignored_count; i++) {
        if (sql_store_is(&v[0], s->ignored_standby[i]) ||
            sql_store_is(&v[2], s->ignored_standby[i])) {
            return DR_OK;
        }
    }
    int64_t lag_s =
        sql_store_int(&v[1]) - (all->delay_count > 0 ? all->delay_s[--all->delay_count] : 0);
    if (lag_s > all->out->lag_s) {
        all->out->lag_s = lag_s;
        all->out->is_standby = true;
        (void)snprintf(all->out->replica, sizeof all->out->replica, "%.*s", (int)v[0].len,
                       (const char *)v[0].data);
    }
    return DR_OK;
}

static enum dr_code read_senders(struct standbys *all, struct dr_err *err)
{
    enum dr_code rc = dr_sqldb_query(all->store->db, senders_sql, NULL, 0, take_sender, all, err);
    return accept_blindness(all->store, SQL_STORE_BRAKE_LAG, rc, err);
}

static void read_replica(struct sql_store_replica *r, struct standbys *all)
{
    struct sql_store_vitals *out = all->out;
    const struct dr_value written = {.type = DR_V_INT, .i = all->written};
    struct dr_err err = {0};
    all->lag_s = -1;
    enum dr_code rc =
        r->db == NULL ? dr_sqldb_open_replica(all->store->db, r->url, &r->db, &err) : DR_OK;
    if (rc == DR_OK) {
        rc = dr_sqldb_info(r->db)->dialect == DR_SQL_POSTGRES
                 ? dr_sqldb_query(r->db, standby_lag_sql, &written, 1, take_standby, all, &err)
                 : ask_slave(r->db, &all->lag_s, &err);
    }
    int64_t lag_s = all->lag_s;
    bool is_down = rc != DR_OK || lag_s < 0;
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
    DR_TRY(s->is_pg ? read_postgres(s, out, err) : read_mariadb(s, out, err));
    struct standbys all = {.store = s, .out = out};
    if (s->is_pg && s->replica_count > 0 && !out->is_read_only) {
        DR_TRY(sql_store_ask_number(s->db, "SELECT (pg_current_wal_lsn() - '0/0')::bigint", NULL,
                                    NULL, &all.written, NULL, err));
    }
    for (uint32_t i = 0; i < s->replica_count && !out->is_replica_down; i++) {
        read_replica(&s->replica[i], &all);
    }
    if (s->is_pg && !out->is_replica_down && (s->blind & SQL_STORE_BRAKE_LAG) == 0) {
        DR_TRY(read_senders(&all, err));
    }
    return DR_OK;
}

enum dr_code sql_store_health(void *impl, const char *node, struct dr_health *out,
                              struct dr_err *err)
{
    struct sql_store *s = impl;
    struct sql_store_vitals vitals;
    *out = (struct dr_health){0};
    DR_TRY(sql_store_find_node(node, err));
    DR_TRY(sql_store_read_vitals(s, &vitals, err));
    sql_store_judge(&vitals, s, out);
    return DR_OK;
}

void sql_store_add_blind(const struct sql_store *s, struct dr_str *warning)
{
    static const struct {
        enum sql_store_brake brake;
        const char *text;
    } all[] = {
        {SQL_STORE_BRAKE_LAG, "the lag of standbys cannot be read (grant pg_monitor)"},
        {SQL_STORE_BRAKE_HISTORY, "InnoDB's history length cannot be read (grant PROCESS)"},
        {SQL_STORE_BRAKE_SLOTS, "replication slots cannot be read (grant pg_monitor)"},
        {SQL_STORE_BRAKE_VACUUM, "running vacuums cannot be read (grant pg_monitor)"},
        {SQL_STORE_BRAKE_HORIZON, "the age of snapshots cannot be read (grant pg_monitor)"},
        {SQL_STORE_BRAKE_WAITS, "waiting sessions cannot be read (grant PROCESS or pg_monitor)"},
    };
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        if ((s->blind & all[i].brake) != 0) {
            sql_store_warn(warning, all[i].text);
        }
    }
}
