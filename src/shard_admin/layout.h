/* SPDX-License-Identifier: Apache-2.0 */
/* Brings a table's rows from one layout to another, in which they are divided differently. It is
 * the copy, follow and compare of shard_admin/shard.h with many tables on each side, and relies on
 * the same logs and fences. Every call blocks and may be repeated.
 *
 * The first column of the primary key decides a row's shard. Between layouts with the same number
 * of shards, a row keeps its shard's number. */
#pragma once

#include "shard_admin/rows.h"

struct dr_shard_location {
    struct dr_store *store; /* several places, also of both layouts, may share one handle */
    struct dr_shard_id id;
    void *impl; /* the calls below set these two for the adapter */
    const char *shown_url;
};

struct dr_shard_copies {
    uint32_t count;
    struct dr_shard_location *location; /* the first one is read, and has the log */
};

struct dr_shard_layout {
    uint32_t shard_count;
    struct dr_shard_copies *shard;
    /* The shard of a key's text. NULL: the hash partitioning of the database decides. */
    uint32_t (*route)(uint32_t shard_count, const char *key, size_t key_bytes);
};

/* One shard of `from` on its way to `to`. */
struct dr_shard_spread {
    const struct dr_shard_layout *from, *to;
    uint32_t shard;
    const struct dr_budget *budget;
    uint64_t items, bytes; /* out: rows, or entries of the log */
    uint64_t left;         /* out: entries that are still in the log, about */
    bool is_end;           /* out: no rows follow the cursor */
};

/* Copies the next rows after `cursor` to every copy of their new shards. DR_CONFLICT for a row that
 * is not where its key belongs, or that shares a unique value with a row of another shard. */
DR_MUST enum dr_code dr_shard_spread(struct dr_shard_spread *x, struct dr_cursor *cursor,
                                     struct dr_err *err);
/* The same for the rows that the next entries of the shard's log name; then forgets the entries.
 * DR_EXISTS for a shared unique value, which the log of another shard may yet resolve. */
DR_MUST enum dr_code dr_shard_spread_log(struct dr_shard_spread *x, struct dr_err *err);
/* Compares all of `from` with every copy of `to` in the next range of keys, which has at most
 * `rows_max` rows of each shard of `from`. The cursor moves unless rows differ that no log names.
 * Nothing may take entries from the logs meanwhile. */
DR_MUST enum dr_code dr_shard_compare_layouts(const struct dr_shard_layout *from,
                                              const struct dr_shard_layout *to, uint64_t rows_max,
                                              struct dr_cursor *cursor,
                                              struct dr_shard_compared *out, struct dr_err *err);

struct dr_shard_sum {
    uint64_t rows, hash;
    bool is_xor; /* the hashes of rows are combined by XOR, and not added */
};
void dr_shard_sum_add(struct dr_shard_sum *total, struct dr_shard_sum part);

/* --- several stores at once --- */

struct dr_shard_task {
    const struct dr_shard_location *location;
    uint32_t shard;
    uint32_t lane;           /* set by dr_shard_run_tasks */
    struct dr_shard_sum sum; /* for the work's result */
};
/* Runs on any thread. It may use only its task's store, and may only read `arg`. */
typedef enum dr_code dr_shard_work(void *arg, struct dr_shard_task *task, struct dr_err *err);
/* One task for every copy of every shard, in the arena. */
struct dr_shard_task *dr_shard_list_tasks(const struct dr_shard_layout *layout, struct dr_arena *a,
                                          size_t *count_out);
/* Runs the tasks of each store in order, up to a failure, and waits for all stores. Returns the
 * failure of the earliest task. */
DR_MUST enum dr_code dr_shard_run_tasks(struct dr_shard_task *task, size_t count,
                                        dr_shard_work *work, void *arg, struct dr_err *err);

/* --- for adapters --- */

/* The keys in (after, upto]. An empty cursor is an open end. */
struct dr_shard_span {
    struct dr_cursor after, upto;
    struct dr_arena *arena;
    void *shape; /* the adapter may keep the tables' columns here, in the arena */
};

struct dr_shard_layout_ops {
    enum dr_code (*spread)(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err);
    enum dr_code (*spread_log)(struct dr_shard_spread *x, struct dr_err *err);
    /* Lowers span->upto until the table has at most `rows_max` rows in the span. */
    enum dr_code (*narrow)(const struct dr_shard_location *p, struct dr_shard_span *span,
                           uint64_t rows_max, struct dr_err *err);
    /* Adds the table's rows in the span to *sum. Runs on any thread, after `narrow`, on a copy of
     * the span that has its own arena. */
    enum dr_code (*sum)(const struct dr_shard_location *p, struct dr_shard_span *span,
                        struct dr_shard_sum *sum, struct dr_err *err);
    /* Optional, to avoid listing. Sums up as `sum` does, but leaves out rows that the log names at
     * that moment, and appends their keys in a form of its own. May return DR_UNSUPPORTED. */
    enum dr_code (*sum_unlogged)(const struct dr_shard_location *p, struct dr_shard_span *span,
                                 struct dr_shard_sum *sum, struct dr_str *keys, struct dr_err *err);
    /* Sums up only the rows with those keys, of which there is at least one. */
    enum dr_code (*sum_keys)(const struct dr_shard_location *p, struct dr_shard_span *span,
                             const struct dr_str *keys, struct dr_shard_sum *sum,
                             struct dr_err *err);
    /* Adds at most `rows_max` keys in the span to *rows: of the table, or of its log. */
    enum dr_code (*list)(const struct dr_shard_location *p, struct dr_shard_span *span, bool is_log,
                         uint64_t rows_max, struct dr_shard_rows *rows, struct dr_err *err);
    /* Writes a cursor's key for people into the empty `out`. */
    void (*print)(const struct dr_cursor *cursor, struct dr_str *out);
};

/* Whether rows of different shards may meet in one table. */
bool dr_shard_spread_merges(const struct dr_shard_spread *x);
/* The failures that the calls above describe. */
enum dr_code dr_shard_fail_misplaced(const struct dr_shard_spread *x, uint32_t proper_shard,
                                     struct dr_err *err);
