/* SPDX-License-Identifier: Apache-2.0 */
/* Looking into archives: what the command line and the API both show. Calls block; any thread. */
#pragma once

#include "archive/rows/rows.h"
#include "archive/transfer/bare.h"
#include "engine/archive_registry/registry.h"

/* Opens an operation's archive, without the rows of erased people. DR_REFUSED if it has expired, or
 * the operation kept none. A file of statements has the archives of all its parts. */
DR_MUST enum dr_code dr_archive_view_open(struct dr_queue *q, const struct dr_op *op,
                                          struct dr_rows **out, struct dr_err *err);

/* Opens an archive by its path. `q` knows who was erased; it may be NULL. */
DR_MUST enum dr_code dr_archive_view_open_bare(struct dr_queue *q,
                                               const struct dr_archive_location *location,
                                               struct dr_rows **out, struct dr_err *err);

/* {"operation", "kind", "target", "status", "note", "ended_at"}, from the queue, or from the
 * manifest; what is not known is null. NULL on a failure. */
json_t *dr_archive_view_about(struct dr_queue *q, const struct dr_op *op);
json_t *dr_archive_view_about_bare(const struct dr_archive_location *location);

/* What a person asks for. Each member may be NULL or 0. */
struct dr_archive_view {
    const char *table;
    const char *filter; /* JSON text */
    const char *const *key;
    size_t key_count;
    const char *value;           /* only for a search: in any column (struct dr_rows_query) */
    const char *after;           /* "next" of an earlier answer */
    dr_wall_ms from, upto;       /* of the deletion */
    uint64_t limit;              /* of rows; 0 or too many: DR_LOOK_ROWS_MAX */
    bool wants_cells;            /* rows have "cells" instead of "row" */
    bool wants_text;             /* in a page, "row" is a string of JSON, which keeps every digit */
    const atomic_bool *ask_stop; /* ends a search with DR_STOPPED */
};
constexpr int DR_LOOK_ROWS_MAX = 10000;
constexpr size_t DR_LOOK_PAGE_BYTES = 2 * 1024 * 1024;
uint64_t dr_archive_view_limit(const struct dr_archive_view *look);

/* Release out->filter with dr_archive_view_query_fini, also after an error. Borrows look->key. */
DR_MUST enum dr_code dr_archive_view_query(const struct dr_rows *rows,
                                           const struct dr_archive_view *look,
                                           struct dr_rows_query *out, struct dr_err *err);
void dr_archive_view_query_fini(struct dr_rows_query *query);
#define dr_auto_look_query dr_archive_view_query_fini

/* [{"table", "engine", "root": BOOL, "key": [NAME], "columns": [{"name", "type", "logical"}],
 *   "rows": COUNT, and of a file "first_part": TITLE and "part_count"}] */
DR_MUST enum dr_code dr_archive_view_tables(struct dr_rows *rows, json_t **out, struct dr_err *err);
/* The entry of one table, with `rows`. NULL if a text is not UTF-8. */
json_t *dr_archive_view_table_json(const struct dr_archived_table *table, uint64_t rows);
/* One ROW. NULL if a text is not UTF-8. */
json_t *dr_archive_view_row_json(const struct dr_archived_row *row, bool wants_cells);
size_t dr_archive_view_row_bytes(const struct dr_archived_row *row, bool wants_cells); /* roughly */
/* {"rows": [ROW], "next": TEXT or null}. A page also ends when it has grown big.
 * ROW: {"table", "key": TEXT as `key` takes it, or null, "deleted_at": TIME or null,
 *       "uncertain": BOOL, of a file "part": TITLE,
 *       and "row": as in JSON Lines, or "cells": [shortened TEXT or null]} */
DR_MUST enum dr_code dr_archive_view_rows(struct dr_rows *rows, const struct dr_archive_view *look,
                                          json_t **out, struct dr_err *err);
/* What the reader has found missing so far: [{"code", "message"}]. The codes are "damaged",
 * "uncertain", "erased", "no_outcomes", "no_types", "no_names" and "no_manifest". NULL if a text is
 * not UTF-8. */
json_t *dr_archive_view_gaps(const struct dr_rows *rows);
#define DR_LOOK_DAMAGED "damaged"
#define DR_LOOK_LOCKED "encrypted" /* a search has no key for the archive */

/* Searches every archive that has the table, or without one, every table whose key has that type:
 *   {"found": [ROW with the members of dr_archive_view_about, and with cells also "columns"],
 *    "more": BOOL, "searched": ARCHIVES, "without_archive": OPERATIONS, "pruned_items": ITEMS,
 *    "gaps": [{"operation", "code", "message"}]}
 * With a queue, each ROW also has "started_by" and "returned" (returns.h).
 * An archive whose table has other columns gives the gap "not_searched". The newest operation comes
 * first. DR_NOT_FOUND if no archive has the table. */
DR_MUST enum dr_code dr_archive_view_find(struct dr_queue *q, const struct dr_archive_view *look,
                                          json_t **out, struct dr_err *err);
DR_MUST enum dr_code dr_archive_view_find_bare(struct dr_queue *q,
                                               const struct dr_bare_archives *list,
                                               const struct dr_archive_view *look, json_t **out,
                                               struct dr_err *err);
