/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses operations by time, store, table, status and text, and adds up what they have changed.
 * Calls block; any thread. */
#pragma once

#include "engine/queue/erasures.h"

/* ---- filter.c ---- */

/* Zeroed, it chooses all operations. Texts are borrowed. */
struct dr_op_filter {
    dr_wall_ms from, upto; /* 0: no bound */
    const char *store;     /* a configured name, a URL, or the host or database in one */
    const char *table;     /* with or without its schema */
    const char *status;    /* as dr_show_status has it, or "open" */
    const char *search;    /* a part of the number, kind, tables, selection, note or policy */
};

/* Reads "since", "until", "store", "table", "status" and "search". `get` returns the text of one,
 * or NULL. DR_INPUT names the wrong one after `prefix`, such as "--". Pure. */
DR_MUST enum dr_code dr_history_read_filter(const char *(*get)(const void *arg, const char *name),
                                            const void *arg, const char *prefix, dr_wall_ms now,
                                            struct dr_op_filter *out, struct dr_err *err);
bool dr_history_is_filtered(const struct dr_op_filter *f);
bool dr_history_has_time(const struct dr_op_filter *f, dr_wall_ms at);
/* Whether `given`, as a person types it, names `table`. Either may lack its schema. Pure. */
bool dr_history_names_table(const char *given, const char *table);
/* An operation with parts is in the stores and tables of those. `q` is NULL for an operation that
 * only a manifest describes. */
DR_MUST enum dr_code dr_history_matches(struct dr_queue *q, const struct dr_op_filter *f,
                                        const struct dr_op *op, bool *is_out, struct dr_err *err);

struct dr_history_walk {
    const struct dr_op_filter *filter;
    int64_t before; /* only lower ids; 0: all */
    bool is_over;   /* `each` sets it to end the walk */
    enum dr_code (*each)(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err);
    void *arg;
};
/* Visits the operations that match, newest first. */
DR_MUST enum dr_code dr_history_each(struct dr_queue *q, struct dr_history_walk *w,
                                     struct dr_err *err);
/* DR_NOT_FOUND if no operation of any time has the filter's store and table. That tells a wrong
 * name from a quiet week. */
DR_MUST enum dr_code dr_history_check_names(struct dr_queue *q, const struct dr_op_filter *f,
                                            struct dr_err *err);
/* The note of its job, without passwords. Null if there is none, or it cannot be decrypted. */
json_t *dr_history_note(struct dr_queue *q, const struct dr_op *op);
json_t *dr_history_erasure_note(struct dr_queue *q, const struct dr_erasure *e);

/* ---- tables.c ---- */

/* What two statements have read about all operations of a period. Zeroed it is empty. */
struct dr_history_counts {
    json_t *erased, *restores;
};
/* Release *out in any case. */
DR_MUST enum dr_code dr_history_counts_read(struct dr_queue *q, dr_wall_ms from,
                                            struct dr_history_counts *out, struct dr_err *err);
void dr_history_counts_fini(struct dr_history_counts *c);
#define dr_auto_history_counts dr_history_counts_fini

/* {"schema.table": {"items", "put_back"}}: what it has deleted or changed, and how much of that is
 * back. Without `known`, restores are not counted. "estimated": true marks counts that are not
 * exact. Empty for a restore, and for an operation with parts. Release *out in any case. */
DR_MUST enum dr_code dr_history_tables(struct dr_queue *q, const struct dr_op *op,
                                       const struct dr_history_counts *known, json_t **out,
                                       struct dr_err *err);
/* Whether a restore writes to another table or database than its items came from. */
bool dr_history_is_copy(struct dr_queue *q, const struct dr_op *restore);
/* The sums over the operations that match, the largest first. Release *out in any case:
 *   [{"store", "store_name", "table", "action": "deleted", "noun": "rows", "items", "put_back",
 *     "estimated", "operations", "last_at"}] */
DR_MUST enum dr_code dr_history_totals(struct dr_queue *q, const struct dr_op_filter *f,
                                       json_t **out, struct dr_err *err);
