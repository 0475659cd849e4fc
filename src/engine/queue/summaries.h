/* SPDX-License-Identifier: Apache-2.0 */
/* Summaries of ended operations, from which questions about the history are answered.
 *
 * The problem: a filter, a total or a metric concerns the whole history, which may have 100,000
 * operations. And totals must outlast the operations that are pruned.
 *
 * The rule: engine/history makes a summary of each operation that has ended. Storing it adds the
 * operation to an index of *terms*, its *tallies* to the totals by day, and its *figures* to their
 * sums. A summary is valid only with the operation's stamp, which changes whenever the operation
 * does. So no writer must keep the sums right: a reader takes them without what outdated summaries
 * have added, and looks at the few unsummarized operations itself.
 *
 * The cost: one more transaction after an operation has ended, and one after its archive's expiry.
 *
 * Calls block. Any thread. A visit must not use the queue. */
#pragma once

#include "engine/queue/id_set.h"
#include "engine/queue/queue.h"

/* ---- terms ---- */

enum dr_term_kind : uint32_t {
    DR_TERM_DAY,    /* on which it was at work */
    DR_TERM_WEEKS,  /* the same for spans of several weeks, so that a long period has few terms */
    DR_TERM_STORE,  /* a URL without its password */
    DR_TERM_TABLE,  /* in lower case */
    DR_TERM_POLICY, /* the name */
    DR_TERM_STATUS,
    DR_TERM_ARCHIVE, /* DR_TERM_ANY while its archive is kept */
    DR_TERM_TEXT,    /* all that a search looks at, in lower case */
    DR_TERM_JOB,     /* the hash that its plan's summary has under DR_ASKED_KEY */
};
/* Stands for every text of its kind. It is also stored in place of one that is too long. */
#define DR_TERM_ANY "*"

struct dr_index_term {
    enum dr_term_kind kind;
    const char *text;
};

/* The terms from `first` to `last` that have `part` in them. NULL leaves out a condition. */
struct dr_term_query {
    enum dr_term_kind kind;
    const char *first, *last, *part;
    int64_t from_id; /* operations with lower numbers may be left out */
};
/* Adds the summarized operations that have such a term, or DR_TERM_ANY. */
DR_MUST enum dr_code dr_queue_ops_with_term(struct dr_queue *q, const struct dr_term_query *query,
                                            struct dr_id_set *ids, struct dr_err *err);
/* Appends the texts of all terms of a kind to a JSON array. */
DR_MUST enum dr_code dr_queue_terms(struct dr_queue *q, enum dr_term_kind kind, json_t *texts,
                                    struct dr_err *err);

/* ---- tallies and totals ---- */

/* What totals are counted by. */
struct dr_tally_key {
    const char *store_url; /* without its password */
    const char *table;
    const char *target; /* an alias, pattern or parent that stands for the table; or "" */
    const char *action; /* "deleted" */
    const char *noun;   /* "rows" */
    const char *policy; /* or "" */
    const char *status;
};

/* What one operation, or several, did to one table. */
struct dr_table_tally {
    struct dr_tally_key key;
    int64_t items, put_back;
    int64_t operations;
    int64_t estimated; /* how many of the operations have counts that are not exact */
    int64_t pruned;    /* how many of them are no longer on record */
    dr_wall_ms last_at;
};

/* The whole days of a period, in UTC since 1970. */
struct dr_days {
    int64_t from, upto;
};
/* `upto` 0 means no end. Pure. */
struct dr_days dr_days_within(dr_wall_ms from, dr_wall_ms upto);
/* The part that whole spans cover, which begin at multiples of `length`. If none fits, it is empty
 * and at the end. Pure. */
struct dr_days dr_days_in_spans(struct dr_days days, int64_t length);

struct dr_totals_query {
    dr_wall_ms from, upto; /* 0: no bound */
    /* A key may come several times, also with negative counts. Texts are borrowed. */
    void (*visit)(void *arg, const struct dr_table_tally *tally);
    void *arg;
    bool is_by_day; /* each tally is of one day, in which its last_at lies */
};
/* Visits the sums of the summarized operations that started on the whole days of the period, and of
 * the pruned ones that started in the period. Adds the unsummarized ones to *unsummarized, as they
 * were at the same moment. */
DR_MUST enum dr_code dr_queue_totals(struct dr_queue *q, const struct dr_totals_query *query,
                                     struct dr_id_set *unsummarized, struct dr_err *err);
/* Older versions have pruned operations from before this time without keeping their sums; or 0. */
DR_MUST enum dr_code dr_queue_totals_complete_from(struct dr_queue *q, dr_wall_ms *out,
                                                   struct dr_err *err);
/* Whether an imported operation has run here and was pruned, so that the totals have its items. */
DR_MUST enum dr_code dr_queue_was_pruned(struct dr_queue *q, const struct dr_origin *origin,
                                         bool *was_out, struct dr_err *err);
/* {"ID": {TABLE: {"items", "put_back", "estimated"}}} from the tallies that were stored since the
 * operations last ended, or before a repeated rollback, even if their summaries are outdated.
 * Release *out in any case. */
DR_MUST enum dr_code dr_queue_stored_tables(struct dr_queue *q, const struct dr_id_list *ids,
                                            json_t **out, struct dr_err *err);

/* Shows `clean` the names of the keys that an erasure has not been looked for in since it became
 * final. It appends the name that may stay. It must not use the queue. Durable. */
struct dr_name_cleaner {
    void (*clean)(void *arg, const char *name, struct dr_str *out);
    void *arg;
    dr_wall_ms at; /* before the erasures were read */
};
DR_MUST enum dr_code dr_queue_has_totals_to_redact(struct dr_queue *q, bool *has_out,
                                                   struct dr_err *err);
DR_MUST enum dr_code dr_queue_redact_totals(struct dr_queue *q,
                                            const struct dr_name_cleaner *cleaner,
                                            struct dr_err *err);

/* ---- figures ---- */

/* Adds each number of the JSON object `figures`, times `factor`, to the one of that name in `sums`.
 */
void dr_figures_add(json_t *sums, const json_t *figures, int factor);
/* Adds the figures of all summarized operations to `sums`, and the other operations to
 * *unsummarized, as they were at the same moment. */
DR_MUST enum dr_code dr_queue_figures(struct dr_queue *q, json_t *sums,
                                      struct dr_id_set *unsummarized, struct dr_err *err);

/* ---- storing ---- */

struct dr_summary {
    int64_t op_id;
    int64_t stamp; /* of the operation, read before anything else about it */
    dr_wall_ms started_at, ended_at;
    struct dr_index_term *term;
    size_t term_count, term_room;
    struct dr_table_tally *tally; /* only the key, items, put_back and estimated count */
    size_t tally_count, tally_room;
    json_t *figures;
};
/* Replaces the summaries of at most DR_ID_LIST_MAX operations. Skips those that have changed since,
 * or are gone. Durable. */
DR_MUST enum dr_code dr_queue_store_summaries(struct dr_queue *q, const struct dr_summary *summary,
                                              uint32_t count, struct dr_err *err);
