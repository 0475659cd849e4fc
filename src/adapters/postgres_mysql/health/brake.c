/* SPDX-License-Identifier: Apache-2.0 */
/* Decides from a server's readings whether work may continue. Pure. */
#include <inttypes.h>
#include <stdio.h>

#include "adapters/postgres_mysql/sql_private.h"

constexpr int64_t VALID_MS = 1000;
constexpr int64_t WAIT_MS = 2000;
constexpr int64_t WAIT_LONG_MS = 10000;

static void brake(struct dr_health *out, enum dr_brake which, uint64_t wait_ms)
{
    out->is_ok = false;
    out->brake = which;
    out->wait_hint_ms = wait_ms;
}

void sql_store_judge(const struct sql_store_vitals *v, const struct sql_store *limits,
                     struct dr_health *out)
{
    char have[32];
    char limit[32];
    *out = (struct dr_health){.is_ok = true, .valid_ms = VALID_MS};
    if (v->is_read_only) {
        (void)snprintf(out->reason, sizeof out->reason,
                       "the server is read-only (a replica, or in recovery); use the primary's "
                       "address");
        brake(out, DR_BRAKE_READ_ONLY, WAIT_LONG_MS);
    } else if (v->is_replica_down) {
        (void)snprintf(out->reason, sizeof out->reason, "replica %.64s: its lag cannot be read: %s",
                       v->replica, v->why_down);
        brake(out, DR_BRAKE_REPLICA_DOWN, WAIT_LONG_MS);
    } else if (v->lag_s > 0 && (uint64_t)v->lag_s > limits->lag_s_max) {
        (void)snprintf(
            out->reason, sizeof out->reason,
            "replica %s is %" PRId64 " s behind, limit %" PRIu64 " s%s", v->replica, v->lag_s,
            limits->lag_s_max,
            v->is_standby ? "; if that is intended, add drover.ignoreStandby=NAME to the URL" : "");
        brake(out, DR_BRAKE_REPLICA_LAG, WAIT_MS);
    } else if (v->flow_percent > 0 && (uint64_t)v->flow_percent > limits->flow_percent_max) {
        (void)snprintf(out->reason, sizeof out->reason,
                       "Galera's flow control holds back writes %" PRId64
                       " %% of the time, limit %" PRIu64 " %%",
                       v->flow_percent, limits->flow_percent_max);
        brake(out, DR_BRAKE_FLOW_CONTROL, WAIT_MS);
    } else if (v->history > 0 && (uint64_t)v->history > limits->history_max) {
        (void)snprintf(out->reason, sizeof out->reason,
                       "InnoDB's history list has %s entries, limit %s; an old snapshot keeps "
                       "deleted rows, or purge cannot follow",
                       dr_human_count((uint64_t)v->history, have, sizeof have),
                       dr_human_count(limits->history_max, limit, sizeof limit));
        brake(out, DR_BRAKE_HISTORY_LENGTH, WAIT_LONG_MS);
    } else if (v->slot_bytes > 0 && (uint64_t)v->slot_bytes > limits->slot_bytes_max) {
        (void)snprintf(out->reason, sizeof out->reason,
                       "replication slot %s holds back %s of WAL, limit %s", v->slot,
                       dr_human_bytes((uint64_t)v->slot_bytes, have, sizeof have),
                       dr_human_bytes(limits->slot_bytes_max, limit, sizeof limit));
        brake(out, DR_BRAKE_REPLICATION_SLOT, WAIT_LONG_MS);
    } else if (v->horizon_age > 0 && (uint64_t)v->horizon_age > limits->horizon_age_max) {
        (void)snprintf(out->reason, sizeof out->reason,
                       "the oldest snapshot is %s transactions old, limit %s: vacuum cannot clean "
                       "what is deleted",
                       dr_human_count((uint64_t)v->horizon_age, have, sizeof have),
                       dr_human_count(limits->horizon_age_max, limit, sizeof limit));
        brake(out, DR_BRAKE_OLD_SNAPSHOT, WAIT_LONG_MS);
    } else if (v->is_vacuuming) {
        (void)snprintf(out->reason, sizeof out->reason,
                       "vacuum runs on %s; deleting resumes when it has finished",
                       limits->last_table == nullptr ? "the table" : limits->last_table);
        brake(out, DR_BRAKE_VACUUM, WAIT_MS);
    } else if (v->lock_waits > SQL_STORE_LOCK_WAITS_MAX) {
        (void)snprintf(out->reason, sizeof out->reason,
                       "%" PRId64 " sessions have waited for locks for seconds, limit %d",
                       v->lock_waits, SQL_STORE_LOCK_WAITS_MAX);
        brake(out, DR_BRAKE_LOCK_WAITS, WAIT_MS);
    }
}
