/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the words of dr_store_identity.database. Any thread. */
#ifndef DR_STORE_IDENTITY_H
#define DR_STORE_IDENTITY_H

#include "store/connection/sqldb.h"
#include "store/store.h"

/* MariaDB and MySQL have no id that every standby shares, so one word describes their server:
 * "server:RUN:INSTALLATION:HOST:SERVER_ID:STARTED:MAY_BE_STANDBY", in hexadecimal numbers. RUN
 * keeps other databases from having that word. */
#define DR_IDENTITY_SERVER "server:"

/* Whether two lists of words, separated by spaces, have one in common. Pure. */
bool dr_identity_shares_word(const char *a, const char *b);
/* Whether the words show another database than that of the plan, which was made at `planned_at`.
 * False where a restart, a failover or another login could explain the difference. Pure. */
bool dr_identity_is_other(const char *planned, dr_wall_ms planned_at, const char *found);

/* As dr_store_identify, on a connection to an SQL server outside a transaction. Fills a zeroed
 * *out. *is_reduced remembers that the login may not ask for everything. Blocks. */
DR_MUST enum dr_code dr_identity_read_sql(struct dr_sqldb *db, bool *is_reduced,
                                          struct dr_store_identity *out, struct dr_err *err);

#endif
