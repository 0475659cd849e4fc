/* SPDX-License-Identifier: Apache-2.0 */
/* The destination of a move: a history table that takes the SQL rows of archived batches.
 *
 * The destination itself records which rows of each frame it holds, in the transaction that writes
 * or removes them. So every call may be repeated after any failure, and only rows that this
 * operation wrote are ever removed. Calls block. One thread per handle. */
#pragma once

#include "sql/db/sqldb_guards.h"
#include "store/store.h"

/* ---- planning ---- */

struct dr_dest_table {
    const char *url, *schema, *table;
};

struct dr_dest_survey {
    struct dr_dest_table source;
    /* A NULL schema is filled in: from "schema.table" if `may_split`, or else from the URL. */
    struct dr_dest_table dest;
    bool may_split;
    bool is_read_only_dry_run;    /* it cannot write to the source, and need not write here */
    bool is_missing;              /* out: the table will be created */
    bool takes_doubles;           /* out: no unique key keeps a row from being written twice */
    const char *new_ledger;       /* out: the name of the ledger if it will be created, or NULL */
    struct dr_warnings *warnings; /* out */
    const char *identity;         /* out: the words of a server's database, or NULL */
};
/* DR_REFUSED if the move or its rollback would fail. Only reads. Texts are in the arena. */
DR_MUST enum dr_code dr_dest_survey(struct dr_dest_survey *s, struct dr_arena *a,
                                    struct dr_err *err);

/* ---- any new table for archived rows; both only read, and only on PostgreSQL ---- */

struct dr_sqldb;
/* DR_REFUSED if the table would stop a subscriber. Warns if it might.
 * `parent` is NULL, or the quoted table of which it is a partition. */
DR_MUST enum dr_code dr_dest_check_subscribers(struct dr_sqldb *db, const char *schema,
                                               const char *table, const char *parent,
                                               struct dr_arena *a, struct dr_warnings *warnings,
                                               struct dr_err *err);
/* Turns the CREATE TABLE in `sql` into one statement that also closes `to` to all roles that may
 * not read `from`. `source` is that table's PostgreSQL database; if it is NULL, none may. */
DR_MUST enum dr_code dr_dest_restrict(struct dr_sqldb *source, const struct dr_dest_table *from,
                                      struct dr_sqldb *db, const struct dr_dest_table *to,
                                      struct dr_arena *a, struct dr_str *sql, struct dr_err *err);

/* ---- moving ---- */

struct dr_dest;
/* `job` is JSON with "dest", "dest_database" and "dest_table". Its "moment" may have the survey's
 * "dest_identity". Keeps `op_uid`, and `guards`, which may be NULL. Connects when it is first
 * needed. */
DR_MUST enum dr_code dr_dest_create(const char *job, const char *op_uid,
                                    const struct dr_sqldb_guards *guards, struct dr_dest **out,
                                    struct dr_err *err);
void dr_dest_destroy(struct dr_dest *d); /* accepts NULL */

/* Creates what is missing for batches with this schema. Call it before a frame is archived.
 * DR_REFUSED if the destination is neither recognised nor the database of the plan. */
DR_MUST enum dr_code dr_dest_prepare(struct dr_dest *d, const char *source_url, const char *schema,
                                     struct dr_err *err);
/* DR_REFUSED unless this is a destination that the operation has prepared. Only reads. */
DR_MUST enum dr_code dr_dest_recognise(struct dr_dest *d, struct dr_err *err);
/* `batch` has all items of the frame. Writes them, and commits. One that is there already is left
 * as it is. One that the table does not take unchanged gets a `reject`. */
DR_MUST enum dr_code dr_dest_put(struct dr_dest *d, uint64_t frame, const struct dr_batch *batch,
                                 struct dr_err *err);
/* Removes what dr_dest_put wrote for the items that have has_stayed, and commits. *missing_out
 * counts those that were no longer there unchanged. */
DR_MUST enum dr_code dr_dest_take_out(struct dr_dest *d, uint64_t frame,
                                      const struct dr_batch *batch, uint64_t *missing_out,
                                      struct dr_err *err);
