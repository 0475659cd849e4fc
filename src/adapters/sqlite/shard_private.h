/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of shards on SQLite share: one call about one shard, with all that the file says
 * of it. Every call is one transaction, so nothing half made is ever seen.
 *
 * Names in the file: the shard's table NAME or, held, drover_soft_dropped_NAME; its log
 * drover_log_NAME; triggers drover_fence_?_NAME and drover_log_?_NAME, ? being i, u or d (and r or
 * q, see shard_capture.c). A trigger of the fence lets writes pass while drover_pass has a row:
 * only drover puts one there, and takes it away before its transaction ends, so nobody else ever
 * sees it. */
#pragma once

#include "adapters/sqlite/sqlite_private.h"
#include "shard_admin/layout.h"

#define SQLITE_SHARD_LOG "drover_log_"
#define SQLITE_SHARD_SOFT_DROPPED "drover_held_"
#define SQLITE_SHARD_FENCE "drover_fence_"

struct sqlite_shard_record {
    bool is_there;
    bool is_ours; /* of the asked owner */
    const char *operation, *columns, *extra;
};

/* How rows of the shard are read, found and put, as of its table now. */
struct sqlite_shard_shape {
    uint32_t column_count; /* stored ones: generated columns come by themselves */
    uint32_t key_count;
    const char *columns; /* quoted, with commas */
    const char *key_columns;
    const char *table; /* quoted */
    const char *key_name[DR_KEY_PARTS_MAX];
    const char *key_quoted[DR_KEY_PARTS_MAX];
};

/* A shard during one call. Its texts are in the arena of its script. */
struct sqlite_shard {
    struct sqlite_node *node; /* NULL: it is closed */
    struct dr_sql_script sql;
    const struct dr_shard_id *id;
    const char *log, *soft_dropped; /* names of tables */
    bool has_tables;                /* the records' own */
    bool has_table, has_soft_dropped, has_log;
    struct sqlite_shard_record in_use, out_of_use, logged;
    bool is_fenced;
    bool is_captured; /* log and all of its triggers */
    bool passes_fence;
    const char *name;                /* see sqlite_shard_find_table */
    struct sqlite_shard_shape shape; /* see sqlite_shard_read_shape */
};

/* Begin a transaction and read the shard's state. On success, end or close the shard.
 * `with_records` creates drover's own tables if they are missing. */
enum dr_code sqlite_shard_begin_read(void *impl, const struct dr_shard_id *id,
                                     struct sqlite_shard *s, struct dr_err *err);
enum dr_code sqlite_shard_begin_write(void *impl, const struct dr_shard_id *id, bool with_records,
                                      struct sqlite_shard *s, struct dr_err *err);
/* Both accept a closed shard. */
void sqlite_shard_close(struct sqlite_shard *s); /* rolls back */
/* Commits if neither `rc` nor the script has a failure, closes, and returns the outcome. */
enum dr_code sqlite_shard_end(struct sqlite_shard *s, enum dr_code rc);

/* These fail the shard's script, and return its code. */

/* Lets this transaction pass the fences of the file. */
enum dr_code sqlite_shard_pass_fence(struct sqlite_shard *s);
/* Sets s->name to the table, in use or held, of this owner: DR_NOT_FOUND, DR_REFUSED. */
enum dr_code sqlite_shard_find_table(struct sqlite_shard *s);
enum dr_code sqlite_shard_read_shape(struct sqlite_shard *s, const char *table);
enum dr_code sqlite_shard_add_record(struct sqlite_shard *s, const char *role, const char *columns,
                                     const char *extra);
/* One for each letter of `events`, if it exists. */
enum dr_code sqlite_shard_drop_triggers(struct sqlite_shard *s, const char *prefix,
                                        const char *events);
/* Drops whatever exists of the triggers, the log and its record. */
enum dr_code sqlite_shard_drop_capture(struct sqlite_shard *s);

/* ---- shard.c ---- */
enum dr_code sqlite_shard_ensure(void *impl, const struct dr_shard_id *id, const char *columns,
                                 const char *extra, const json_t *definition, struct dr_err *err);
enum dr_code sqlite_shard_connect(void *impl, struct dr_sqldb **out, struct dr_err *err);
enum dr_code sqlite_shard_drop(void *impl, const struct dr_shard_id *id, bool is_soft_dropped,
                               struct dr_err *err);
enum dr_code sqlite_shard_soft_drop(void *impl, const struct dr_shard_id *id, bool is_on,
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
/* ---- shard_key.c ---- */
void sqlite_shard_add_placeholders(struct dr_str *out, uint32_t count); /* "?, ?" */
const char *sqlite_shard_log_columns(struct sqlite_shard *s);           /* "k0, k1" */
/* Adds " WORD (keys) OP (?, ?)" for an encoded key, which it borrows, and returns the number of its
 * parts. Adds nothing for an empty one. */
uint32_t sqlite_shard_add_bound(struct dr_sql_script *x, const char *word, const char *keys,
                                const char *op, const void *key, size_t bytes);
/* Reads a key from the columns from `first` on. DR_REFUSED if it has NULL in it. */
enum dr_code sqlite_shard_read_key(struct sqlite_shard *s, const struct sqlite_statement *row,
                                   int first, struct dr_value *out);
/* The key that a row begins with, encoded, in place of the last one. */
enum dr_code sqlite_shard_note_key(struct sqlite_shard *s, const struct sqlite_statement *row,
                                   struct dr_str *last);
/* DR_UNSUPPORTED unless an encoded key fits into a cursor. */
enum dr_code sqlite_shard_check_length(struct sqlite_shard *s, const struct dr_str *key);
void sqlite_shard_move_cursor(struct dr_cursor *cursor,
                              const struct dr_str *key); /* unless empty */
/* An encoded key for people; release it. */
struct dr_str sqlite_print_key(const void *data, size_t bytes);
/* ---- shard_span.c, shard_spread.c ---- */
extern const struct dr_shard_layout_ops sqlite_layout_ops;
/* Makes the next statement "SELECT fields FROM table" for the keys in the span, in their order. */
void sqlite_span_select(struct sqlite_shard *s, const struct dr_shard_span *span,
                        const char *fields);
/* Lowers span->upto to the key of the rows_max-th row, if there are so many. */
enum dr_code sqlite_span_narrow(struct sqlite_shard *s, struct dr_shard_span *span,
                                uint64_t rows_max);
/* Runs the next statement, whose rows begin with a key. Adds their hashes to `sum`, or if that is
 * NULL lists them in `list`. */
enum dr_code sqlite_span_hash_rows(struct sqlite_shard *s, uint64_t rows_max,
                                   struct dr_shard_sum *sum, struct dr_shard_rows *list);
enum dr_code sqlite_spread(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err);
enum dr_code sqlite_spread_log(struct dr_shard_spread *x, struct dr_err *err);
/* ---- shard_compare.c ---- */
enum dr_code sqlite_shard_digest(void *impl, const struct dr_shard_id *id,
                                 struct dr_shard_digest *out, struct dr_err *err);
enum dr_code sqlite_shard_compare(void *source, void *const *target, uint32_t target_count,
                                  const struct dr_shard_id *id, const struct dr_budget *budget,
                                  struct dr_cursor *cursor, struct dr_shard_compared *out,
                                  struct dr_err *err);
