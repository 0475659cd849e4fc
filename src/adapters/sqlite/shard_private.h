/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of shards on SQLite share: one call about one shard, with all that the file says
 * of it. Every call is one transaction, so nothing half made is ever seen.
 *
 * Names in the file: the shard's table NAME or, held, drover_held_NAME; its log drover_log_NAME;
 * triggers drover_fence_?_NAME and drover_log_?_NAME, ? being i, u or d (and r or q, see
 * shard_capture.c). A trigger of the fence lets
 * writes pass while drover_pass has a row: only drover puts one there, and takes it away before its
 * transaction ends, so nobody else ever sees it. */
#pragma once

#include "adapters/sqlite/sqlite_private.h"
#include "shards/layout.h"

#define SQLITE_SHARD_LOG "drover_log_"
#define SQLITE_SHARD_HELD "drover_held_"
#define SQLITE_SHARD_FENCE "drover_fence_"

struct sqlite_shard_record {
    bool is_there;
    bool is_ours; /* of the asked owner */
    const char *owner, *operation, *columns, *extra;
};

struct sqs {
    struct sqlite_node *n;
    struct dr_arena *a;
    const struct dr_shard_id *id;
    const char *log, *held; /* names of tables */
    bool has_tables;        /* the records' own */
    bool has_table, has_held, has_log;
    struct sqlite_shard_record in_use, out_of_use, logged;
    bool is_fenced;
    bool is_captured; /* log and all of its triggers */
};

/* Begins a transaction and reads the shard's state. On success, call sqlite_shard_end().
 * `with_records` creates drover's own tables if they are missing. */
enum dr_code sqlite_shard_begin_read(void *impl, const struct dr_shard_id *id, struct sqs *x,
                                     struct dr_err *err);
enum dr_code sqlite_shard_begin_write(void *impl, const struct dr_shard_id *id, bool with_records,
                                      struct sqs *x, struct dr_err *err);
/* Commits if rc is DR_OK, otherwise rolls back. Frees `x` and returns the outcome. */
enum dr_code sqlite_shard_end(struct sqs *x, enum dr_code rc, struct dr_err *err);
/* Run one statement put together in the arena. */
enum dr_code sqlite_shard_run(struct sqs *x, const char *text, struct dr_err *err);
/* The table, in use or held, of this owner: DR_NOT_FOUND, DR_REFUSED. */
enum dr_code sqlite_shard_thing(struct sqs *x, const char **name_out, struct dr_err *err);
enum dr_code sqlite_shard_add_record(struct sqs *x, const char *role, const char *columns,
                                     const char *extra, struct dr_err *err);
enum dr_code sqlite_shard_drop_record(struct sqs *x, const char *role, struct dr_err *err);
/* Drops whatever exists of the triggers, the log and its record. */
enum dr_code sqlite_shard_drop_capture(struct sqs *x, struct dr_err *err);

/* How rows of the shard are read, found and put, as of its table now; texts in the arena. */
struct sqlite_shard_shape {
    uint32_t column_count; /* stored ones: generated columns come by themselves */
    uint32_t key_count;
    uint32_t key[DR_KEY_PARTS_MAX]; /* places among the stored columns */
    const char *columns;            /* quoted, with commas */
    const char *key_columns;
    const char *table;       /* quoted */
    const char *const *name; /* per stored column */
    const char *const *quoted;
};
enum dr_code sqlite_shard_read_shape(struct sqlite_node *n, const char *table, struct dr_arena *a,
                                     struct sqlite_shard_shape *out, struct dr_err *err);

/* ---- shard.c ---- */
enum dr_code sqlite_shard_ensure(void *impl, const struct dr_shard_id *id, const char *columns,
                                 const char *extra, const json_t *definition, struct dr_err *err);
enum dr_code sqlite_shard_connect(void *impl, struct dr_sqldb **out, struct dr_err *err);
enum dr_code sqlite_shard_drop(void *impl, const struct dr_shard_id *id, bool is_held,
                               struct dr_err *err);
enum dr_code sqlite_shard_hold(void *impl, const struct dr_shard_id *id, bool is_on,
                               struct dr_err *err);
enum dr_code sqlite_shard_facts(void *impl, const struct dr_shard_id *id,
                                struct dr_shard_facts *out, struct dr_err *err);
enum dr_code sqlite_shard_records(void *impl, struct dr_arena *a, struct dr_shard_record **out,
                                  uint32_t *count_out, struct dr_err *err);
/* ---- shard_capture.c ---- */
enum dr_code sqlite_shard_capture(void *impl, const struct dr_shard_id *id, bool is_on,
                                  struct dr_err *err);
enum dr_code sqlite_shard_fence(void *impl, const struct dr_shard_id *id, bool is_on,
                                uint32_t wait_ms, struct dr_err *err);
/* ---- shard_copy.c ---- */
enum dr_code sqlite_shard_copy(void *source, void *const *target, uint32_t target_count,
                               const struct dr_shard_id *id, const struct dr_budget *budget,
                               struct dr_cursor *cursor, uint64_t *rows_out, uint64_t *bytes_out,
                               bool *is_end_out, struct dr_err *err);
enum dr_code sqlite_shard_follow(void *source, void *const *target, uint32_t target_count,
                                 const struct dr_shard_id *id, const struct dr_budget *budget,
                                 uint64_t *applied_out, uint64_t *left_out, struct dr_err *err);
/* Whether the batch has used up its budget. The first row is always allowed. */
bool sqlite_shard_is_spent(const struct dr_budget *b, uint64_t rows, uint64_t bytes,
                           dr_mono_ms until);
/* The key that a row begins with, encoded, in place of the last one. */
enum dr_code sqlite_shard_note_key(const struct sqs *x, sqlite3_stmt *st, uint32_t key_count,
                                   struct dr_str *last, struct dr_err *err);
/* "?, ?" */
void sqlite_shard_add_marks(struct dr_str *out, uint32_t count);
/* Columns from `first` on. */
enum dr_code sqlite_shard_read_values(struct sqlite_node *n, sqlite3_stmt *st, int first,
                                      uint32_t count, struct dr_value *out, struct dr_err *err);
/* DR_REFUSED: a key that has NULL in it. */
enum dr_code sqlite_shard_check_key(const struct sqlite_node *n, const struct dr_shard_id *id,
                                    const struct dr_value *key, uint32_t count, struct dr_err *err);
/* ---- shard_span.c, shard_spread.c ---- */
extern const struct dr_shard_layout_ops sqlite_layout_ops;
/* Prepares "SELECT fields FROM table" for the keys in the span, in their order, followed by `tail`.
 * Give it back with sqlite_done(). */
enum dr_code sqlite_span_select(struct sqlite_node *n, const struct sqlite_shard_shape *shape,
                                const struct dr_shard_span *span, const char *fields,
                                const char *tail, sqlite3_stmt **out, struct dr_err *err);
/* Lowers span->upto to the key of the rows_max-th row, if there are so many. */
enum dr_code sqlite_span_narrow(const struct sqs *x, const struct sqlite_shard_shape *shape,
                                struct dr_shard_span *span, uint64_t rows_max, struct dr_err *err);
enum dr_code sqlite_spread(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err);
enum dr_code sqlite_spread_log(struct dr_shard_spread *x, struct dr_err *err);
/* ---- shard_compare.c ---- */
/* An encoded key for people; release it. */
struct dr_str sqlite_print_key(const void *data, size_t bytes);
enum dr_code sqlite_shard_digest(void *impl, const struct dr_shard_id *id,
                                 struct dr_shard_digest *out, struct dr_err *err);
enum dr_code sqlite_shard_compare(void *source, void *const *target, uint32_t target_count,
                                  const struct dr_shard_id *id, const struct dr_budget *budget,
                                  struct dr_cursor *cursor, struct dr_shard_compared *out,
                                  struct dr_err *err);
