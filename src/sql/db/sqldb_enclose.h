/* SPDX-License-Identifier: Apache-2.0 */
/* Lets code that knows nothing of a table's lock work on the connection that holds it. */
#pragma once

#include "sql/db/sqldb.h"

/* While it is on, transactions do not release the session's table locks, and a lost connection is
 * not opened again. On PostgreSQL they are savepoints in one transaction, which is open after the
 * call that ends this: commit it or roll it back. Not for SQLite. In a script of shards/admin,
 * the statements "ENCLOSE" and "DISCLOSE" call it. */
DR_MUST enum dr_code dr_sqldb_enclose(struct dr_sqldb *db, bool is_on, struct dr_err *err);
