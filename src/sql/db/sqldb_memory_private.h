/* SPDX-License-Identifier: Apache-2.0 */
/* What sqldb_memory.c gives to the rest of this folder. */
#pragma once

#include "sql/db/sqldb_catalog.h"

/* The object "expected", "answers" or "notes" for the connection's URL. NULL if the thread
 * remembers nothing. The first call may run a statement. */
json_t *sqldb_memory(struct dr_sqldb *db, const char *key);
/* Call it after adding answers. If they may not fit those of an earlier part, all are forgotten,
 * and this returns false. */
bool sqldb_memory_confirm(struct dr_sqldb *db);
/* Frees the spare memories that are too old. Any thread. */
void sqldb_memory_sweep(void);

/* probe.c, for PostgreSQL: as dr_sqldb_query, for a read without question marks. The session keeps
 * its plan, which for a query of the catalog takes longer to make than to run. */
DR_MUST enum dr_code sqldb_query_prepared(struct dr_sqldb *db, const char *sql, dr_sqldb_row_fn row,
                                          void *arg, struct dr_err *err);

/* sqldb.c: dr_sqldb_query and sqldb_query_prepared, without fallbacks. */
DR_MUST enum dr_code sqldb_send_query(struct dr_sqldb *db, const char *sql,
                                      const struct dr_value *param, uint32_t param_count,
                                      dr_sqldb_row_fn row, void *arg, struct dr_err *err);
DR_MUST enum dr_code sqldb_send_prepared(struct dr_sqldb *db, const char *sql, dr_sqldb_row_fn row,
                                         void *arg, struct dr_err *err);
struct sqldb_spare *sqldb_session(struct dr_sqldb *db);
bool sqldb_is_idle(const struct dr_sqldb *db); /* it has no transaction of any kind */

bool sqldb_spare_is_used(void); /* sqldb_spare.c */
