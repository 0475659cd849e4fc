/* SPDX-License-Identifier: Apache-2.0 */
/* What an SQL server says about which database it is. */
#pragma once

#include "sql/db/sqldb.h"
#include "store/identity.h"

/* What a login needs for all the words of a PostgreSQL database. */
#define DR_IDENTITY_GRANT                                                                          \
    "EXECUTE on pg_control_system, pg_postmaster_start_time and the WAL functions"

/* As dr_store_identify, on a connection to an SQL server outside a transaction. Fills a zeroed
 * *out. Blocks. */
DR_MUST enum dr_code dr_identity_read_sql(struct dr_sqldb *db, struct dr_store_identity *out,
                                          struct dr_err *err);
