/* SPDX-License-Identifier: Apache-2.0 */
/* Statements on a plain SQLite file, with parameters and rows as in sqldb.h. The connection is set
 * up like the store's: foreign keys are not enforced, and expressions fixed by sqlclock.h work.
 * One thread at a time. */
#ifndef DR_STORE_SQLFILE_H
#define DR_STORE_SQLFILE_H

#include "store/sqldb.h"

struct dr_sqlfile;

#ifdef DROVER_STORE_SQLITE
DR_MUST enum dr_code dr_sqlfile_open(const char *path, struct dr_sqlfile **out, struct dr_err *err);
void dr_sqlfile_close(struct dr_sqlfile *file); /* accepts NULL */
/* Runs one statement. `row` may be NULL. Any violated constraint is DR_CONFLICT. */
DR_MUST enum dr_code dr_sqlfile_run(struct dr_sqlfile *file, const char *sql,
                                    const struct dr_value *param, uint32_t param_count,
                                    dr_sqldb_row_fn row, void *arg, uint64_t *affected_out,
                                    struct dr_err *err);
void dr_sqlfile_rollback(struct dr_sqlfile *file); /* harmless without a transaction */
#else /* no file can be opened, so the others have nothing to do */
#define dr_sqlfile_open(path, out, err)                                                            \
    dr_fail(err, DR_UNSUPPORTED, "this drover was built without the SQLite store")
#define dr_sqlfile_close(file) ((void)(file))
#define dr_sqlfile_run(...) DR_UNSUPPORTED
#define dr_sqlfile_rollback(file) ((void)(file))
#endif

#endif
