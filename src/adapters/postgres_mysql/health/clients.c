/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether other clients are at work on the server, from what any login may read. MariaDB
 * and MySQL count statements. PostgreSQL counts the transactions that write, and shows a login with
 * pg_monitor when each session last did anything.
 *
 * A monitor that looks in now and then is not such a client: it takes two of the last four
 * readings. Until that is clear, it counts as one, and the readings follow each other quickly. */
#include "adapters/postgres_mysql/sql_private.h"
#include "sql/db/probe.h"
#include "sql/db/sqldb_spare.h"

constexpr int64_t SOON_MS = 40;
constexpr int64_t RECENT_MS = 100;
constexpr int64_t ACTIVE_PER_S = 20;
constexpr int ACTIVE_MIN = 4;
constexpr int OWN_SHARE = 16;

/* The counter, and the milliseconds since another session has begun or ended a statement. The
 * second is -1 if there is no other session, and NULL if the server does not tell. */
static const char postgres_sql[] =
    "SELECT txid_snapshot_xmax(txid_current_snapshot()), CASE WHEN count(*) = 0 THEN -1 ELSE "
    "(extract(epoch FROM clock_timestamp() - max(state_change)) * 1000)::bigint END FROM "
    "pg_catalog.pg_stat_get_activity(NULL) WHERE usesysid IS NOT NULL AND datid IS NOT NULL AND "
    "application_name <> current_setting('application_name')";

enum dr_code sql_store_read_clients(struct sql_store *s, struct dr_health *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    struct sql_store_clients *last = &s->clients;
    x.is_repeated = last->are_certain;
    struct dr_sql_rows rows;
    dr_sql_probe(&x, x.is_pg ? postgres_sql : "SHOW GLOBAL STATUS LIKE 'Questions'", &rows);
    if (rows.count == 0) {
        s->blind |= dr_sql_ok(&x) ? SQL_STORE_BRAKE_CLIENTS : 0U;
        return x.rc;
    }
    const struct dr_sql_cell *v = rows.at[0];
    const dr_mono_ms now = dr_mono_now();
    const int64_t own = (int64_t)dr_sqldb_own_activity(x.dialect);
    const int64_t activity = v[x.is_pg ? 0 : 1].number - own;
    const int64_t passed_ms = now - last->read_at;
    const int64_t idle_ms = x.is_pg && v[1].text != nullptr ? v[1].number : INT64_MAX;
    const int64_t least =
        ACTIVE_MIN + passed_ms * ACTIVE_PER_S / 1000 + (own - last->own) / OWN_SHARE;
    const bool are_idle = idle_ms < 0 || (idle_ms >= RECENT_MS && idle_ms != INT64_MAX);
    const bool is_first = last->read_at == 0;
    const bool is_active =
        !is_first && (activity - last->activity >= least ||
                      (idle_ms >= 0 && idle_ms < passed_ms && idle_ms < RECENT_MS));
    const unsigned were_active = (last->were_active << 1 | is_active) & 15;
    const bool is_certain = (were_active & (were_active - 1)) != 0;
    *last = (struct sql_store_clients){now, activity, own, were_active, is_certain, are_idle};
    const bool is_likely = is_active || (is_first && idle_ms >= 0 && idle_ms < RECENT_MS);
    out->has_clients = is_certain || is_likely;
    if (!is_certain && (is_likely || (is_first && idle_ms >= 0))) {
        out->valid_ms = SOON_MS;
    }
    return DR_OK;
}

enum dr_code sql_store_ping(void *impl, uint64_t *waiters_out, struct dr_err *err)
{
    static const char waiters_sql[] =
        "SELECT NULL, count(*) FROM pg_catalog.pg_stat_get_activity(NULL) WHERE (wait_event_type = "
        "'Lock' OR wait_event = 'DataFileRead') AND usesysid IS NOT NULL AND application_name <> "
        "current_setting('application_name')";
    struct sql_store *s = impl;
    if (waiters_out == nullptr || (s->blind & SQL_STORE_BRAKE_WAITS) != 0) {
        return dr_sqldb_exec(s->db, "SELECT 1", nullptr, 0, nullptr, err);
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    x.is_repeated = true;
    struct dr_sql_rows rows;
    dr_sql_probe(&x,
                 x.is_pg ? waiters_sql : "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'",
                 &rows);
    *waiters_out = rows.count > 0 ? (uint64_t)rows.at[0][1].number : 0;
    s->blind |= rows.count == 0 ? SQL_STORE_BRAKE_WAITS : 0U;
    return x.rc == DR_UNREACHABLE ? x.rc : DR_OK;
}
