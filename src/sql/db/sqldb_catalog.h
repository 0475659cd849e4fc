/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the catalog for many tables in few statements. On the thread of the connection. */
#pragma once

#include "sql/db/sqldb.h"

/* Between these two, the calling thread remembers the answers of dr_sqldb_catalog_query for each
 * URL, and so misses migrations. Commit no change meanwhile. They may be nested. */
void dr_sqldb_catalog_begin(void);
void dr_sqldb_catalog_end(void);
/* A cheaper dr_sqldb_catalog_begin, for callers that change no rows based on the answers. In an
 * erasure on MariaDB or MySQL it reuses the previous part's answers, unchecked, if they are less
 * than five seconds old. Returns whether it did. */
bool dr_sqldb_catalog_begin_recent(struct dr_sqldb *db);
/* Says that the table will be asked about. The server then answers each query for all such tables
 * at once. For every table, no answer is older than that to the first query since the beginning,
 * unless the catalog has not changed in between. May run a statement. */
void dr_sqldb_catalog_expect(struct dr_sqldb *db, const char *schema, const char *name);
/* The same for the tables that the first two columns name, in the remembered answers to `sql`. */
void dr_sqldb_catalog_expect_answers(struct dr_sqldb *db, const char *sql);
/* Unless the table is expected already: expects it, and those that `sql` names for it. A failure of
 * `sql` is ignored, so it must not be one that ends a transaction. */
void dr_sqldb_catalog_expect_related(struct dr_sqldb *db, const char *sql, const char *schema,
                                     const char *name);
/* No longer expects the tables whose remembered answer to `sql` has no row. */
void dr_sqldb_catalog_drop_missing(struct dr_sqldb *db, const char *sql);
/* A borrowed object that lasts as long as the answers, or NULL. Keep nothing in it that a guard
 * needs fresh. */
json_t *dr_sqldb_catalog_notes(struct dr_sqldb *db);
/* As dr_sqldb_query. The first two parameters are the texts that name a schema and a table, and
 * `sql` has no other question mark before them. README.md shows the forms for MariaDB and MySQL. */
DR_MUST enum dr_code dr_sqldb_catalog_query(struct dr_sqldb *db, const char *sql,
                                            const struct dr_value *param, uint32_t param_count,
                                            dr_sqldb_row_fn row, void *arg, struct dr_err *err);
/* The same, but always asks the server. */
DR_MUST enum dr_code dr_sqldb_catalog_ask(struct dr_sqldb *db, const char *sql,
                                          const struct dr_value *param, uint32_t param_count,
                                          dr_sqldb_row_fn row, void *arg, struct dr_err *err);
/* As dr_sqldb_value, for a text that follows from the catalog or the server's configuration alone.
 * It is remembered as long as the answers. *out is "" without a text. */
DR_MUST enum dr_code dr_sqldb_catalog_text(struct dr_sqldb *db, const char *sql,
                                           const struct dr_value *param, uint32_t param_count,
                                           struct dr_arena *a, const char **out,
                                           struct dr_err *err);

const char *dr_sqldb_url(const struct dr_sqldb *db); /* NULL for a wrapped connection */

/* MariaDB and MySQL: preparing a statement checks its privileges, those of roles included, and runs
 * nothing. */
DR_MUST enum dr_code dr_sqldb_may_prepare(struct dr_sqldb *db, const char *statement, bool *may_out,
                                          struct dr_err *err);
