/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by the files of sql/dest. */
#pragma once

#include "sql/db/script.h"
#include "sql/dest/dest.h"
#include "sql/rows/rows.h"
#include <limits.h>

/* ---- create.c ---- */

const char *dest_file_of(const char *url, char path[PATH_MAX]); /* NULL unless it is SQLite's */
DR_MUST enum dr_code dest_connect(const char *url, const struct dr_sqldb_guards *guards,
                                  struct dr_sqldb **out, struct dr_err *err);
/* The shape of a frame's schema as it goes to the table: with its names, and without a rowid. */
void dest_aim_shape(struct dr_sql_shape *shape, const struct dr_dest_table *to);
DR_MUST enum dr_code dest_read_shape(const json_t *schema, struct dr_arena *a,
                                     struct dr_sql_shape *out, struct dr_err *err);
/* `shape` is NULL for the ledger. */
DR_MUST enum dr_code dest_add_create(struct dr_sqldb *db, const char *schema,
                                     const struct dr_sql_shape *shape, struct dr_str *sql,
                                     struct dr_err *err);
/* *out is NULL if there is no such table. */
DR_MUST enum dr_code dest_describe(struct dr_sqldb *db, const char *schema, const char *name,
                                   struct dr_sql_table **out, struct dr_err *err);

/* ---- readers.c ---- */

/* Requires a decision if the new table would have more readers than the purged one, or may have. */
DR_MUST enum dr_code dest_check_readers(const struct dr_dest_survey *s, struct dr_sqldb *source,
                                        struct dr_sqldb *db, struct dr_arena *a,
                                        struct dr_err *err);

/* ---- ledger.c ---- */

#define DEST_LEDGER "drover_moves"
constexpr int DEST_MARKER_FRAME = -1;

struct dest_entry {
    struct dr_sqldb *db;
    const char *schema, *op_uid, *table;
    int64_t frame, checksum;
    bool *is_held; /* for each item of the frame */
    uint64_t count;
};
void dest_add_ledger_create(const struct dr_sqldb *db, const char *schema, struct dr_str *sql);
/* Inside a transaction: adds the entry if it is missing, locks it, and fills is_held. */
DR_MUST enum dr_code dest_entry_lock(struct dest_entry *e, struct dr_err *err);
/* Writes is_held. An entry that holds nothing is removed. */
DR_MUST enum dr_code dest_entry_save(const struct dest_entry *e, struct dr_err *err);
DR_MUST enum dr_code dest_entry_exists(const struct dest_entry *e, bool *out, struct dr_err *err);
