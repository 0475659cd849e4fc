/* SPDX-License-Identifier: Apache-2.0 */
/* What an SQL server says about which database it is. */
#pragma once

#include "sql/db/sqldb.h"
#include "store/identity.h"

/* As dr_store_identify, on a connection to an SQL server outside a transaction. Fills a zeroed
 * *out. *refusals starts at 0, and remembers how much the login may not ask for. Blocks. */
DR_MUST enum dr_code dr_identity_read_sql(struct dr_sqldb *db, unsigned *refusals,
                                          struct dr_store_identity *out, struct dr_err *err);
