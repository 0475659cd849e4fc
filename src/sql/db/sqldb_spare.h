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

/* ---- for sqldb.c ---- */

struct sqldb_spare {
    const struct dr_sqldb_driver *driver;
    void *impl;
    struct dr_sqldb_info info; /* as the driver gave it */
    dr_mono_ms opened_at;
    bool needs_reset; /* the session may differ from a new one */
};
/* Call it for every statement of the connection. */
void sqldb_spare_note(struct sqldb_spare *spare, const char *sql, bool is_in_transaction);
bool sqldb_spare_take(const char *url, struct sqldb_spare *out);
/* If this returns true, the connection is no longer the caller's. */
bool sqldb_spare_keep(const char *url, const struct sqldb_spare *spare);
