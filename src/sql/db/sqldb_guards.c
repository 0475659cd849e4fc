/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sqldb_guards.h. Runs on the thread that uses the connection. */
#include "sql/db/sqldb_guards.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/url.h"
#include "sql/db/sqldb_private.h"

static const struct dr_sqldb_guards *guards_of(const struct dr_sqldb *db)
{
    static const struct dr_sqldb_guards none = {};
    return db->guards != nullptr ? db->guards : &none;
}

/* ---- the gate ---- */

enum dr_code sqldb_pass_gate(struct dr_sqldb *db, struct dr_err *err)
{
    const struct dr_sqldb_gate *gate = guards_of(db)->gate;
    if (gate == nullptr || db->is_at_gate || db->info.dialect == DR_SQL_SQLITE ||
        !dr_url_is_same_location(gate->url, db->url)) {
        return DR_OK;
    }
    db->is_at_gate = true; /* the check itself may connect again */
    const enum dr_code rc = gate->check(gate->arg, db, err);
    db->is_at_gate = false;
    if (rc != DR_OK) {
        sqldb_disconnect(db);
    }
    return rc;
}

enum dr_code dr_sqldb_guard(struct dr_sqldb *db, const struct dr_sqldb_guards *guards,
                            struct dr_err *err)
{
    db->guards = guards;
    return db->impl != nullptr ? sqldb_pass_gate(db, err) : DR_OK;
}

const struct dr_sqldb_guards *dr_sqldb_guards(const struct dr_sqldb *db)
{
    return db->guards;
}

enum dr_code dr_sqldb_open_guarded(const char *url, const struct dr_sqldb_guards *guards,
                                   struct dr_sqldb **out, struct dr_err *err)
{
    DR_TRY(dr_sqldb_open_any(url, out, err));
    const enum dr_code rc = dr_sqldb_guard(*out, guards, err);
    if (rc != DR_OK) {
        dr_sqldb_close(*out);
        *out = nullptr;
    }
    return rc;
}

/* ---- the fence ---- */

#ifdef DROVER_FAULTS
static thread_local bool expects_guards; /* only for the assertion below */
#endif

void dr_sqldb_expect_guards(bool is_on)
{
#ifdef DROVER_FAULTS
    expects_guards = is_on;
#endif
}

enum dr_code sqldb_pass_fence(const struct dr_sqldb *db, struct dr_err *err)
{
#ifdef DROVER_FAULTS
    assert(db->guards != nullptr || !expects_guards);
#endif
    const struct dr_sqldb_fence *fence = guards_of(db)->fence;
    if (fence != nullptr && fence->check(fence->arg, err) != DR_OK) {
        return DR_LOST;
    }
    return DR_OK;
}

enum dr_code sqldb_limit_idling(struct dr_sqldb *db, struct dr_err *err)
{
    const struct dr_sqldb_fence *fence = guards_of(db)->fence;
    if (fence == nullptr || db->has_idle_limit || db->info.dialect == DR_SQL_SQLITE) {
        return DR_OK;
    }
    char sql[96];
    if (db->info.dialect == DR_SQL_POSTGRES) {
        (void)snprintf(sql, sizeof sql, "SET idle_in_transaction_session_timeout = '%us'",
                       fence->idle_s);
    } else if (db->info.is_mysql) {
        (void)snprintf(sql, sizeof sql, "SET wait_timeout = %u", fence->idle_s);
    } else {
        (void)snprintf(sql, sizeof sql, "SET idle_transaction_timeout = %u", fence->idle_s);
    }
    DR_TRY(sqldb_run_plain(db, sql, err));
    db->has_idle_limit = true;
    return DR_OK;
}

/* MySQL can only limit all idle time, so there the limit lasts for one transaction. */
void sqldb_allow_idling(struct dr_sqldb *db)
{
    if (!db->has_idle_limit || !db->info.is_mysql) {
        return;
    }
    db->has_idle_limit = false;
    if (sqldb_run_plain(db, "SET wait_timeout = " DR_SQLDB_IDLE_S, nullptr) != DR_OK) {
        sqldb_disconnect(db);
    }
}

/* ---- round trips ---- */

struct dr_sqldb_guards dr_sqldb_guards_without_trips(const struct dr_sqldb_guards *guards)
{
    if (guards == nullptr) {
        return (struct dr_sqldb_guards){};
    }
    return (struct dr_sqldb_guards){.fence = guards->fence, .gate = guards->gate};
}

void sqldb_count_trips(const struct dr_sqldb *db, uint64_t count)
{
    struct dr_sqldb_trips *trips = guards_of(db)->trips;
    if (trips != nullptr) {
        trips->count += count;
    }
}

void sqldb_time_trip(const struct dr_sqldb *db, const char *sql, int64_t us)
{
    struct dr_sqldb_trips *trips = guards_of(db)->trips;
    if (trips == nullptr) {
        return;
    }
    if (trips->least_us <= 0 || us < trips->least_us) {
        trips->least_us = us;
    }
    if (strcmp(sql, "COMMIT") == 0) {
        trips->commit_us = us;
    }
}

/* ---- the watcher ---- */

void dr_sqldb_set_watch(struct dr_sqldb *db, struct dr_sqldb_watcher *watcher)
{
    if (db->watched != nullptr) {
        db->watched->destroy(db->watched);
    }
    db->watched = watcher;
}

void *dr_sqldb_watched(const struct dr_sqldb *db)
{
    return db->watched;
}

enum dr_code dr_sqldb_watch(struct dr_sqldb *db, bool is_end, struct dr_err *err)
{
    return db == nullptr || db->watched == nullptr
               ? DR_OK
               : db->watched->check(db, db->watched, is_end, err);
}
