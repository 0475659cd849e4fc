/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses operations by time, store, table, policy, status and text, and adds up what they have
 * changed. Calls block; any thread. */
#pragma once

#include "engine/queue/erasures.h"
#include "engine/queue/summaries.h"

/* ---- page.c ---- */

/* Facts about a list of operations. Each is read for all of them when it is first needed. Set the
 * queue and the ids, and zero the rest. */
struct dr_history_page {
    struct dr_queue *queue;
    struct dr_id_list ids;
    json_t *details, *facts, *stored, *erased, *restores;
};
void dr_history_page_fini(struct dr_history_page *page);
#define dr_auto_history_page dr_history_page_fini
/* The operation's member of dr_queue_details. It is borrowed, or NULL. */
DR_MUST enum dr_code dr_history_details(struct dr_history_page *page, int64_t op_id,
                                        const json_t **out, struct dr_err *err);

/* ---- filter.c ---- */

/* Zeroed, it chooses all operations. Texts are borrowed. */
struct dr_op_filter {
    dr_wall_ms from, upto; /* 0: no bound */
    const char *store;     /* a configured name, a URL, or the host or database in one */
    const char *table;     /* with or without its schema */
    const char *policy;    /* its name when the operation ran */
    const char *status;    /* as dr_show_status has it, or "open" */
    const char *search;    /* a part of the number, kind, tables, selection, note or policy */
};

/* Reads "since", "until", "store", "table", "policy", "status" and "search". `get` returns the text
 * of one, or NULL. DR_INPUT names the wrong one after `prefix`, such as "--". Pure. */
DR_MUST enum dr_code dr_history_read_filter(const char *(*get)(const void *arg, const char *name),
                                            const void *arg, const char *prefix, dr_wall_ms now,
                                            struct dr_op_filter *out, struct dr_err *err);
/* The same from the members of an object, into which *out then points. */
DR_MUST enum dr_code dr_history_read_json_filter(const json_t *object, const char *prefix,
                                                 dr_wall_ms now, struct dr_op_filter *out,
                                                 struct dr_err *err);
bool dr_history_is_filtered(const struct dr_op_filter *f);
bool dr_history_has_time(const struct dr_op_filter *f, dr_wall_ms at);
/* Whether `given`, as a person types it, names `table`. Either may lack its schema. Pure. */
bool dr_history_names_table(const char *given, const char *table);
/* An operation with parts is in the stores and tables of those. `q` is NULL for an operation that
 * only a manifest describes. */
DR_MUST enum dr_code dr_history_matches(struct dr_queue *q, const struct dr_op_filter *f,
                                        const struct dr_op *op, bool *is_out, struct dr_err *err);
/* The note of its job, without passwords. Null if there is none, or it cannot be decrypted. */
json_t *dr_history_note(struct dr_queue *q, const struct dr_op *op);
json_t *dr_history_erasure_note(struct dr_queue *q, const struct dr_erasure *e);

/* ---- walk.c ---- */

struct dr_history_walk {
    const struct dr_op_filter *filter;
    bool needs_archive;           /* may leave out operations whose archive is not kept */
    int64_t before;               /* only lower ids; 0: all. It follows the walk */
    bool is_over;                 /* `each` sets it to end the walk */
    struct dr_history_page *page; /* for `each`: has the operation */
    enum dr_code (*each)(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err);
    void *arg;
};
/* Visits the operations that match, newest first. It reads few others. */
DR_MUST enum dr_code dr_history_each(struct dr_queue *q, struct dr_history_walk *w,
                                     struct dr_err *err);
/* Adds to *out at least the operations that match. The filter must not be empty. */
DR_MUST enum dr_code dr_history_candidates(struct dr_queue *q, const struct dr_op_filter *f,
                                           struct dr_id_set *out, struct dr_err *err);

/* ---- tables.c ---- */

/* {"schema.table": {"items", "put_back"}}: what it has deleted or changed, and how much of that is
 * back. "estimated": true marks counts that are not exact. Empty for a restore, and for an
 * operation with parts. Release *out in any case. */
DR_MUST enum dr_code dr_history_tables(struct dr_history_page *page, const struct dr_op *op,
                                       json_t **out, struct dr_err *err);
/* Whether a restore writes to another table or database than its items came from. */
bool dr_history_is_copy(struct dr_queue *q, const struct dr_op *restore);

/* ---- totals.c ---- */

struct dr_tally_walk {
    const struct dr_op_filter *filter;
    /* No sums are stored for a search, so it reads each match. This leaves out lower ids. */
    int64_t search_from;
    /* A key may come several times, also with negative counts. It must not use the queue. */
    void (*visit)(void *arg, const struct dr_table_tally *tally);
    void *arg;
    bool is_by_day; /* as in struct dr_totals_query */
};
/* Visits what the operations that match have changed, including those that were pruned. */
DR_MUST enum dr_code dr_history_each_tally(struct dr_queue *q, const struct dr_tally_walk *w,
                                           struct dr_err *err);
/* The same as sums, the largest first. "complete_from" is null unless an older version has pruned
 * operations of the period. Release *out in any case:
 *   {"from", "upto", "complete_from", "actions": {"deleted": {"items", "put_back"}, ...},
 *    "tables": [{"store", "store_name", "table", "action": "deleted", "noun": "rows", "items",
 *                "put_back", "estimated", "operations", "pruned_operations", "last_at"}]} */
DR_MUST enum dr_code dr_history_totals(struct dr_queue *q, const struct dr_op_filter *f,
                                       int64_t search_from, json_t **out, struct dr_err *err);
/* The items that pruned operations have changed. No list or archive shows them any more. */
DR_MUST enum dr_code dr_history_pruned_items(struct dr_queue *q, const struct dr_op_filter *f,
                                             uint64_t *out, struct dr_err *err);
/* Those "actions". They begin with "deleted", "updated" and "masked" at zero. */
json_t *dr_history_new_actions(void);
void dr_history_add_to_action(json_t *actions, const char *action, int64_t items, int64_t put_back);
/* DR_NOT_FOUND if neither an operation nor a total of any time has the filter's store, table and
 * policy. That tells a wrong name from a quiet week. */
DR_MUST enum dr_code dr_history_check_names(struct dr_queue *q, const struct dr_op_filter *f,
                                            struct dr_err *err);

/* ---- days.c ---- */

/* The "actions" of dr_history_totals, by the day (UTC) on which each operation started:
 * [{"day": "2026-03-01", "actions"}], oldest first and without days on which nothing changed.
 * Release *out in any case. */
DR_MUST enum dr_code dr_history_days(struct dr_queue *q, const struct dr_op_filter *f, json_t **out,
                                     struct dr_err *err);

/* ---- figures.c ---- */

/* Sums over the operations in the queue. */
struct dr_history_figures {
    uint64_t ops[DR_O_COUNT], steps[DR_S_COUNT];
    uint64_t estimated, done, undone, conflicts, misfits, damaged; /* items */
    uint64_t archives, archive_bytes;                              /* that are kept */
};
DR_MUST enum dr_code dr_history_figures(struct dr_queue *q, struct dr_history_figures *out,
                                        struct dr_err *err);

/* ---- summarize.c ---- */

struct dr_catch_up {
    int64_t max; /* operations */
    /* Called after each transaction, unless it is NULL. */
    void (*progress)(void *arg, uint64_t done, uint64_t total);
    void *arg;
    bool has_more; /* set by the call */
};
/* Stores the summaries of ended operations that lack one, newest first. Any process may do that at
 * any time, and a kill loses one transaction at most. */
DR_MUST enum dr_code dr_history_catch_up(struct dr_queue *q, struct dr_catch_up *c,
                                         struct dr_err *err);
/* Does that for one operation and its parts, before their archives go: the counts by table need
 * what goes with those. After a failure, a later summary counts all items under the target. */
void dr_history_summarize(struct dr_queue *q, int64_t op_id);
/* Catches up, and then calls dr_queue_retain. */
DR_MUST enum dr_code dr_history_prune(struct dr_queue *q, struct dr_retention *r,
                                      struct dr_err *err);
