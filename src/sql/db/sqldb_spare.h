/* SPDX-License-Identifier: Apache-2.0 */
/* Spare connections. An operation of many small jobs would spend most of its time on logging in, so
 * a closed connection serves the next one if its session is like a new one. Any thread. */
#pragma once

#include "base/clock.h"
#include "sql/db/sqldb.h"

/* Whether the calling thread keeps and takes spare connections, and spare answers of the catalog.
 */
void dr_sqldb_spare_use(bool is_on);
/* Closes those that are too old to be taken, or all. */
void dr_sqldb_spare_close(bool takes_all);

/* While this is on, a connection that the thread closes is kept with its session as it is, and one
 * that it opens may be such a one. A plan's store passes its connection to a worker's in this way.
 */
void dr_sqldb_spare_pass(bool is_on);

/* Gives `lender` itself if it has that URL and is idle, and else a new connection with its guards.
 * `lender` may be NULL. Change no setting of the session but the time zone, and give it back with
 * dr_sqldb_close. */
DR_MUST enum dr_code dr_sqldb_borrow(struct dr_sqldb *lender, const char *url,
                                     struct dr_sqldb **out, struct dr_err *err);

/* How many statements all connections of this process have sent to such servers. For PostgreSQL,
 * only those that begin a transaction or a savepoint. */
uint64_t dr_sqldb_own_activity(enum dr_dialect dialect);

/* ---- for sqldb.c ---- */

constexpr int SQLDB_PREPARED_MAX = 32;
constexpr int SQLDB_PROBED_MAX = 32;

/* Which parts of a query the server refuses; see probe.c. */
struct sqldb_probed {
    uint64_t hash;
    dr_mono_ms until;
    unsigned omitted;
};

struct sqldb_spare {
    const struct dr_sqldb_driver *driver;
    void *impl;
    struct dr_sqldb_info info; /* as the driver gave it */
    dr_mono_ms opened_at;
    bool needs_reset;                      /* the session may differ from a new one */
    uint64_t prepared[SQLDB_PREPARED_MAX]; /* the hashes of sqldb_query_prepared's statements */
    uint32_t prepared_count;
    struct sqldb_probed probed[SQLDB_PROBED_MAX];
};
/* Call it for every statement of the connection. */
void sqldb_spare_note(struct sqldb_spare *spare, const char *sql, bool is_in_transaction);
bool sqldb_spare_take(const char *url, struct sqldb_spare *out);
/* If this returns true, the connection is no longer the caller's. */
bool sqldb_spare_keep(const char *url, struct sqldb_spare *spare, bool is_idle);
