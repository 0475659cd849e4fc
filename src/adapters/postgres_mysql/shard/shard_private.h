/* SPDX-License-Identifier: Apache-2.0 */
/* What the files shard_*.c share: facts of a shard's table, its records, and the two dialects. */
#pragma once

#include "adapters/postgres_mysql/sql_private.h"
#include "shard_admin/layout.h"

/* Names of what belongs to a shard: with DR_SHARD_NAME_BYTES_MAX they fit both servers. */
#define SQL_SHARD_RECORDS "drover_shards"
#define SQL_SHARD_FENCES "drover_fences"
#define SQL_SHARD_LOG "drover_log_"
#define SQL_SHARD_SOFT_DROPPED "drover_held_"
#define SQL_SHARD_ROUTER "drover_route_" /* shard_route.c; it goes with the log */
#define SQL_SHARD_KEYS "drover_keys_"    /* temporary */
#define SQL_SHARD_ROWS "drover_rows_"    /* temporary */
#define SQL_SHARD_TAKEN "drover_taken_"  /* temporary */
#define SQL_SHARD_STAMP DR_SHARD_STAMP
#define SQL_SHARD_REFUSAL "drover: shard moved, ask the catalog"

constexpr size_t SQL_SHARD_NAME_BYTES = 64;
constexpr int SQL_SHARD_KEYS_MAX = 16;
/* How long to wait for readers while writers are held. A dump does not end that soon. */
constexpr int SQL_SHARD_READERS_WAIT_MS = 100;

/* ---- shard_names.c ---- */
/* MariaDB: a statement that may wait for a lock. DR_BUSY after `wait_ms`, which MySQL rounds up to
 * seconds. */
enum dr_code sql_shard_exec_within(struct dr_sql_script *x, uint32_t wait_ms,
                                   const char *statement);
uint32_t sql_shard_lock_ms(const struct dr_shard_id *id);
/* "schema"."prefix_name" */
const char *sql_shard_location(struct dr_sql_script *x, const char *prefix, const char *name);

/* ---- shard_record.c: what is on record, and whether the thing is there and ours ---- */
enum sql_shard_role { SQL_SHARD, SQL_SHARD_LOGGED, SQL_SHARD_IS_SOFT_DROPPED };
struct sql_shard_thing {
    const char *table;     /* its name without schema */
    const char *quoted;    /* with it */
    const char *owner;     /* on record; NULL: not on record */
    const char *operation; /* on record */
    const char *made_of;   /* hash of the columns it was made of */
    bool exists;           /* a table of that name */
    bool is_stamped;       /* ... that says it is of the asked owner */
    bool is_ours;          /* on record by the asked owner, and stamped if it exists */
};
/* With `is_locked` (inside of a transaction) nobody else acts on this shard here until its end. */
enum dr_code sql_shard_look(struct dr_sql_script *x, const struct dr_shard_id *id,
                            enum sql_shard_role role, bool is_locked, struct sql_shard_thing *out);
/* DR_NOT_FOUND, DR_REFUSED: it has to be there and ours. */
enum dr_code sql_shard_need(struct dr_sql_script *x, const struct dr_shard_id *id,
                            enum sql_shard_role role, bool is_locked, struct sql_shard_thing *out);
enum dr_code sql_shard_record_put(struct dr_sql_script *x, const struct dr_shard_id *id,
                                  enum sql_shard_role role, const char *made_of);
enum dr_code sql_shard_record_drop(struct dr_sql_script *x, const struct dr_shard_id *id,
                                   enum sql_shard_role role);
enum dr_code sql_shard_records_table(struct dr_sql_script *x);
enum dr_code sql_shard_records(void *impl, struct dr_arena *a, struct dr_shard_record **out,
                               uint32_t *count_out, struct dr_err *err);

/* ---- shard_table.c, shard_postgres.c, shard_mariadb.c ---- */
/* How a key's value is written into a statement. */
enum sql_shard_kind { SQL_SHARD_QUOTED, SQL_SHARD_PLAIN, SQL_SHARD_HEX };
struct sql_shard_column {
    const char *name;
    const char *quoted;
    const char *definition; /* as a column of a log or a list of keys */
    const char *select;     /* what the pipe reads */
    const char *digest;     /* what goes into a row's digest (MariaDB) */
    const char *key_text;   /* the value as text, for the cursor */
    const char *before;     /* around the literal of a key */
    const char *behind;
    enum sql_shard_kind kind;
    uint32_t key_at; /* 1, ...: its place in the primary key */
    bool is_generated;
    const char *sequence; /* PostgreSQL: what numbers it, quoted */
};
struct sql_shard_unique {
    const char *expressions; /* a, b AS ... */
    const char *where;       /* of a partial one, or NULL */
    uint32_t count;
};
struct sql_shard_table {
    struct dr_arena *arena;
    const char *quoted;
    uint32_t column_count;
    struct sql_shard_column *column;
    uint32_t key_count;
    const struct sql_shard_column *key[SQL_SHARD_KEYS_MAX];
    const char *columns; /* stored ones, quoted */
    const char *select;
    const char *keys; /* quoted */
    uint32_t unique_count;
    struct sql_shard_unique *unique; /* PostgreSQL: all but the primary key */
    bool is_binary;
    bool has_generated;
    bool is_hashed; /* PostgreSQL can hash its rows exactly without making text of them */
};
enum dr_code sql_shard_table_load(struct dr_sql_script *x, const char *table,
                                  struct sql_shard_table *out);
enum dr_code sql_shard_load_postgres(struct dr_sql_script *x, const char *table,
                                     struct sql_shard_table *t);
enum dr_code sql_shard_load_mariadb(struct dr_sql_script *x, const char *table,
                                    struct sql_shard_table *t);
/* Why a table cannot be a shard; NULL: it can. */
const char *sql_shard_flaw_postgres(struct dr_sql_script *x, const char *table);
const char *sql_shard_flaw_mariadb(struct dr_sql_script *x, const char *table);
/* `t` has the keys in question: "prefix.a = other.a AND ..." */
void sql_shard_add_join(struct dr_str *to, const struct sql_shard_table *t, const char *left,
                        const char *right);
/* Definitions of the keys' columns: "a" bigint, "b" text. */
void sql_shard_add_definitions(struct dr_str *to, const struct sql_shard_table *t);
/* "prefix"."a", "prefix"."b" */
void sql_shard_add_keys(struct dr_str *to, const struct sql_shard_table *t, const char *prefix);
/* Adds to the next statement the value of a key's column, from its key_text, which is checked. */
enum dr_code shard_add_literal(struct dr_sql_script *x, const struct sql_shard_column *c,
                               const char *text);

/* Rows behind `after` up to `upto`, by the texts of their keys. */
struct sql_shard_range {
    const char *after[SQL_SHARD_KEYS_MAX];
    const char *upto[SQL_SHARD_KEYS_MAX];
    bool has_after, has_upto;
};
/* Adds " WHERE ..." to the next statement, or nothing for all of the table. */
enum dr_code sql_shard_add_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                                 const struct sql_shard_range *range);

/* ---- triggers ---- */
enum sql_shard_trigger { SQL_SHARD_CAPTURE, SQL_SHARD_FENCE };
/* SQL_SHARD_SOME: not all of them are there, or not all are switched on. */
enum sql_shard_triggers { SQL_SHARD_NONE, SQL_SHARD_SOME, SQL_SHARD_ALL };
enum sql_shard_triggers sql_shard_find_triggers(struct dr_sql_script *x, const char *table,
                                                enum sql_shard_trigger what);
/* Make what is missing, or remove what is there, while nobody writes; DR_BUSY after wait_ms with
 * nothing changed. `t` (its keys) only for making SQL_SHARD_CAPTURE. */
enum dr_code sql_shard_trigger_set(struct dr_sql_script *x, const struct dr_shard_id *id,
                                   const char *table, enum sql_shard_trigger what, bool is_on,
                                   const struct sql_shard_table *t, uint32_t wait_ms);
enum dr_code sql_shard_trigger_set_mariadb(struct dr_sql_script *x, const struct dr_shard_id *id,
                                           const char *table, enum sql_shard_trigger what,
                                           bool is_on, const struct sql_shard_table *t,
                                           uint32_t wait_ms);
enum dr_code sql_shard_trigger_set_postgres(struct dr_sql_script *x, const struct dr_shard_id *id,
                                            const char *table, enum sql_shard_trigger what,
                                            bool is_on, const struct sql_shard_table *t,
                                            uint32_t wait_ms);
enum dr_code sql_shard_fence_mariadb(struct dr_sql_script *x, const struct dr_shard_id *id,
                                     bool is_on, uint32_t wait_ms);
enum dr_code shard_arm_fence(void *impl, const struct dr_shard_id *id, struct dr_err *err);
/* MariaDB: whether the fence's triggers are there but let writers through. */
bool sql_shard_fence_is_lifted(struct dr_sql_script *x, const char *table);
/* Functions that no trigger uses any more. */
enum dr_code sql_shard_functions_drop(struct dr_sql_script *x, const struct dr_shard_id *id);

/* ---- shard_target.c: both sides of copy and follow ---- */
struct sql_shard_move {
    struct sql_store *source;
    struct sql_store *target[DR_SHARD_TARGETS_MAX];
    uint32_t target_count;
    const struct dr_shard_id *id;
    struct dr_arena *arena;
    struct sql_shard_table table; /* of the source */
    struct sql_shard_thing shard; /* at the source */
    const char *operation;        /* the targets' records have to name it; NULL: any */
};
/* Reads the source's definition, then opens a transaction on each target that locks its record and
 * may pass its fence. */
enum dr_code sql_shard_move_begin(struct sql_shard_move *m, void *source, void *const *target,
                                  uint32_t target_count, const struct dr_shard_id *id, bool is_copy,
                                  struct dr_err *err);
/* On the source or a target, in the move's arena. */
struct dr_sql_script sql_shard_script(const struct sql_shard_move *m, const struct sql_store *node,
                                      struct dr_err *err);
enum dr_code sql_shard_move_again(struct sql_shard_move *m,
                                  struct dr_err *err); /* roll back, begin anew */
enum dr_code sql_shard_move_commit(struct sql_shard_move *m, struct dr_err *err);
void sql_shard_move_end(struct sql_shard_move *m); /* rolls back what is open */
enum dr_code sql_shard_pipe(struct sql_shard_move *m, const char *select, const char *columns,
                            const char *const *into, uint64_t bytes_max, struct dr_sqldb_piped *out,
                            struct dr_err *err);
/* Advances the targets' sequences and counters to those of the source. */
enum dr_code sql_shard_sync_numbers(struct sql_shard_move *m, struct dr_err *err);
/* PostgreSQL: create a staging table, and replace the target's conflicting rows with its rows. */
enum dr_code sql_shard_stage_make(struct sql_shard_move *m, struct sql_store *to,
                                  struct dr_err *err);
enum dr_code sql_shard_stage_apply(struct sql_shard_move *m, struct sql_store *to, bool is_own_keys,
                                   struct dr_err *err);

/* ---- shard_follow.c: the entries of a log that are being applied ---- */
struct shard_entries {
    struct sql_shard_move *m;
    const char *log;
    uint64_t entries;
    bool is_truncated;
    struct dr_str ids; /* MariaDB */
    uint64_t bytes_max;
    struct dr_sqldb_piped piped;
};
/* PostgreSQL: inside a transaction of the source, whose commit forgets the entries. */
enum dr_code shard_entries_take(struct shard_entries *x, uint64_t entries_max, struct dr_err *err);
/* What follows FROM in a query for their keys, and in one for the rows that have these keys. */
void shard_entries_add_keys(struct dr_str *to, const struct shard_entries *x, bool is_renamed);
void shard_entries_add_rows(struct dr_str *to, const struct shard_entries *x);
/* MariaDB: after the targets have committed. */
enum dr_code shard_entries_forget(const struct shard_entries *x, struct dr_err *err);
enum dr_code shard_entries_left(const struct shard_entries *x, uint64_t *out, struct dr_err *err);

/* ---- the operations ---- */
extern const struct dr_shard_layout_ops shard_layout_ops;
/* Two tables with the same functions: stores are of one kind when they share the table. */
extern const struct dr_shard_ops sql_shard_ops_mariadb, sql_shard_ops_postgres;
enum dr_code sql_shard_fence(void *impl, const struct dr_shard_id *id, bool is_on, uint32_t wait_ms,
                             struct dr_err *err);
enum dr_code sql_shard_copy(void *source, void *const *target, uint32_t target_count,
                            const struct dr_shard_id *id, const struct dr_budget *budget,
                            struct dr_cursor *cursor, uint64_t *rows_out, uint64_t *bytes_out,
                            bool *is_end_out, struct dr_err *err);
enum dr_code sql_shard_follow(void *source, void *const *target, uint32_t target_count,
                              const struct dr_shard_id *id, const struct dr_budget *budget,
                              uint64_t *applied_out, uint64_t *left_out, struct dr_err *err);
enum dr_code sql_shard_digest(void *impl, const struct dr_shard_id *id, struct dr_shard_digest *out,
                              struct dr_err *err);
enum dr_code sql_shard_compare(void *source, void *const *target, uint32_t target_count,
                               const struct dr_shard_id *id, const struct dr_budget *budget,
                               struct dr_cursor *cursor, struct dr_shard_compared *out,
                               struct dr_err *err);
/* ---- shard_late.c: whether what differs in a range is in the log ---- */
/* Adds a hash of the row t.* to the next statement. */
void sql_shard_add_row_hash(struct dr_sql_script *x, const struct sql_shard_table *t);
uint64_t sql_shard_hash_of(const struct dr_value *v);
struct sql_shard_look_at {
    struct sql_store *s;
    const struct sql_shard_table *t;
};
/* `node`: the source, then the targets. Asked after the range was read and found different. */
enum dr_code sql_shard_is_logged(const struct sql_shard_look_at *node, uint32_t count,
                                 const struct dr_shard_id *id, const struct sql_shard_range *range,
                                 bool *out, struct dr_err *err);

/* The members of shard_layout_ops. */
enum dr_code shard_spread(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err);
enum dr_code shard_spread_log(struct dr_shard_spread *x, struct dr_err *err);
/* What they share with the comparison of a move. */
enum dr_code shard_sum_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                             bool is_hashed, const struct sql_shard_range *range,
                             struct dr_shard_sum *sum);
/* Its two halves, between which a condition may be added. `more_fields` begins with a comma. */
void shard_add_sums(struct dr_sql_script *x, const struct sql_shard_table *t, bool is_hashed,
                    const char *more_fields, const struct sql_shard_range *range);
struct dr_sql_rows shard_send_sums(struct dr_sql_script *x, struct dr_shard_sum *sum);
/* `log`: the quoted name of the log to list instead of the table, or NULL. */
enum dr_code shard_list_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                              const char *log, const struct sql_shard_range *range,
                              uint64_t rows_max, struct dr_shard_rows *out);

/* Text of the cursor's keys, and back. *found_out false: the start. */
enum dr_code sql_shard_cursor_read(const struct dr_cursor *cursor, const struct sql_shard_table *t,
                                   const char **text_out, bool *found_out, struct dr_err *err);
enum dr_code sql_shard_cursor_write(const struct sql_shard_table *t, const char *const *text,
                                    struct dr_cursor *cursor, struct dr_err *err);
/* How many rows a batch should have: within the budget, by the pace of the batches before. */
uint64_t sql_shard_plan_rows(struct sql_store *s, const struct dr_shard_id *id,
                             const struct dr_budget *budget);
void shard_note_pace(struct sql_store *s, const struct dr_sqldb_piped *piped, dr_mono_ms ms);
/* Ends the range at its rows_max-th row, if it has so many. Its texts are in the script's arena. */
enum dr_code shard_narrow_range(struct dr_sql_script *x, const struct sql_shard_table *t,
                                uint64_t rows_max, struct sql_shard_range *range);
