/* SPDX-License-Identifier: Apache-2.0 */
/* What the files shard_*.c share: facts of a shard's table, its records, and the two dialects. */
#ifndef DR_STORE_SQL_SHARD_PRIVATE_H
#define DR_STORE_SQL_SHARD_PRIVATE_H

#include "store/shard_layout.h"
#include "store/sql/sql_private.h"

/* Names of what belongs to a shard: with DR_SHARD_NAME_BYTES_MAX they fit both servers. */
#define SH_RECORDS "drover_shards"
#define SH_FENCES "drover_fences"
#define SH_LOG "drover_log_"
#define SH_HELD "drover_held_"
#define SH_ROUTER "drover_route_" /* shard_route.c; it goes with the log */
#define SH_KEYS "drover_keys_"    /* temporary */
#define SH_ROWS "drover_rows_"    /* temporary */
#define SH_TAKEN "drover_taken_"  /* temporary */
#define SH_STAMP DR_SHARD_STAMP
#define SH_REFUSAL "drover: shard moved, ask the catalog"

enum { SH_NAME_BYTES = 64, SH_KEYS_MAX = 16 };
/* How long to wait for readers while writers are held. A dump does not end that soon. */
enum { SH_READERS_WAIT_MS = 100 };

/* ---- shard_run.c: statements put together from names that were checked ---- */
enum dr_code sh_exec(struct dr_sqldb *db, uint64_t *affected, struct dr_err *err, const char *fmt,
                     ...) DR_PRINTF(4, 5);
/* MariaDB: a statement that may wait for a lock. DR_BUSY after `wait_ms`, which MySQL rounds up to
 * seconds. */
enum dr_code sh_exec_within(struct sa_store *s, uint32_t wait_ms, struct dr_err *err,
                            const char *fmt, ...) DR_PRINTF(4, 5);
uint32_t sh_lock_ms(const struct dr_shard_id *id);
/* 0 without a row. */
enum dr_code sh_number(struct dr_sqldb *db, int64_t *out, struct dr_err *err, const char *fmt, ...)
    DR_PRINTF(4, 5);
/* NULL without a row or for NULL. */
enum dr_code sh_text(struct dr_sqldb *db, struct dr_arena *a, char **out, struct dr_err *err,
                     const char *fmt, ...) DR_PRINTF(5, 6);
enum dr_code sh_rows(struct dr_sqldb *db, dr_sqldb_row_fn row, void *arg, struct dr_err *err,
                     const char *fmt, ...) DR_PRINTF(5, 6);
/* dr_shard_ops.sql; the statement may hold a user's text. */
enum dr_code sh_sql(void *impl, const char *statement, json_t *texts, struct dr_err *err);
/* "schema"."prefix_name" */
char *sh_place(const struct sa_store *s, struct dr_arena *a, const char *prefix, const char *name);
/* A string literal. */
char *sh_literal(const struct sa_store *s, struct dr_arena *a, const char *text);

/* ---- shard_record.c: what is on record, and whether the thing is there and ours ---- */
enum sh_role { SH_SHARD, SH_LOGGED, SH_IS_HELD };
struct sh_thing {
    char *table;     /* its name without schema */
    char *quoted;    /* with it */
    char *owner;     /* on record; NULL: not on record */
    char *operation; /* on record */
    char *made_of;   /* hash of the columns it was made of */
    bool exists;     /* a table of that name */
    bool is_stamped; /* ... that says it is of the asked owner */
    bool is_ours;    /* on record by the asked owner, and stamped if it exists */
};
/* With `is_locked` (inside of a transaction) nobody else acts on this shard here until its end. */
enum dr_code sh_look(struct sa_store *s, const struct dr_shard_id *id, enum sh_role role,
                     bool is_locked, struct dr_arena *a, struct sh_thing *out, struct dr_err *err);
/* DR_NOT_FOUND, DR_REFUSED: it has to be there and ours. */
enum dr_code sh_need(struct sa_store *s, const struct dr_shard_id *id, enum sh_role role,
                     bool is_locked, struct dr_arena *a, struct sh_thing *out, struct dr_err *err);
enum dr_code sh_record_put(struct sa_store *s, const struct dr_shard_id *id, enum sh_role role,
                           const char *made_of, struct dr_err *err);
enum dr_code sh_record_drop(struct sa_store *s, const struct dr_shard_id *id, enum sh_role role,
                            struct dr_err *err);
enum dr_code sh_records_table(struct sa_store *s, struct dr_err *err);
enum dr_code sh_records(void *impl, struct dr_arena *a, struct dr_shard_record **out,
                        uint32_t *count_out, struct dr_err *err);

/* ---- shard_table.c, shard_postgres.c, shard_mariadb.c ---- */
/* How a key's value is written into a statement. */
enum sh_kind { SH_QUOTED, SH_PLAIN, SH_HEX };
struct sh_column {
    const char *name;
    const char *quoted;
    const char *definition; /* as a column of a log or a list of keys */
    const char *select;     /* what the pipe reads */
    const char *digest;     /* what goes into a row's digest (MariaDB) */
    const char *key_text;   /* the value as text, for the cursor */
    const char *before;     /* around the literal of a key */
    const char *behind;
    enum sh_kind kind;
    uint32_t key_at; /* 1, ...: its place in the primary key */
    bool is_generated;
    const char *sequence; /* PostgreSQL: what numbers it, quoted */
};
struct sh_unique {
    const char *expressions; /* a, b AS ... */
    const char *where;       /* of a partial one, or NULL */
    uint32_t count;
};
struct sh_table {
    struct dr_arena *arena;
    const char *quoted;
    uint32_t column_count;
    struct sh_column *column;
    uint32_t key_count;
    const struct sh_column *key[SH_KEYS_MAX];
    const char *columns; /* stored ones, quoted */
    const char *select;
    const char *keys; /* quoted */
    uint32_t unique_count;
    struct sh_unique *unique; /* PostgreSQL: all but the primary key */
    bool is_binary;
    bool has_generated;
    bool is_hashed; /* PostgreSQL can hash its rows exactly without making text of them */
};
enum dr_code sh_table_load(struct sa_store *s, const char *table, struct dr_arena *a,
                           struct sh_table *out, struct dr_err *err);
struct sh_column *sh_new_column(struct sh_table *t);
enum dr_code sh_load_postgres(struct sa_store *s, const char *table, struct sh_table *t,
                              struct dr_err *err);
enum dr_code sh_load_mariadb(struct sa_store *s, const char *table, struct sh_table *t,
                             struct dr_err *err);
/* Why a table cannot be a shard; NULL: it can. */
enum dr_code sh_flaw_postgres(struct sa_store *s, const char *table, struct dr_arena *a, char **out,
                              struct dr_err *err);
enum dr_code sh_flaw_mariadb(struct sa_store *s, const char *table, struct dr_arena *a, char **out,
                             struct dr_err *err);
/* `t` has the keys in question: "prefix.a = other.a AND ..." */
void sh_add_join(struct dr_str *to, const struct sh_table *t, const char *left, const char *right);
/* Definitions of the keys' columns: "a" bigint, "b" text. */
void sh_add_definitions(struct dr_str *to, const struct sh_table *t);
/* "prefix"."a", "prefix"."b" */
void sh_add_keys(struct dr_str *to, const struct sh_table *t, const char *prefix);
/* The value of a key's column from its key_text, which is checked. */
enum dr_code shard_add_literal(struct dr_str *to, const struct sa_store *s,
                               const struct sh_column *c, const char *text, struct dr_err *err);
/* "(keys) > (texts)" or "<= "; texts are checked. */
enum dr_code sh_add_bound(struct dr_str *to, const struct sa_store *s, const struct sh_table *t,
                          bool is_above, char *const *text, struct dr_err *err);

/* Rows behind `after` up to `upto`, by the texts of their keys. */
struct sh_range {
    char *after[SH_KEYS_MAX];
    char *upto[SH_KEYS_MAX];
    bool has_after, has_upto;
};
/* " WHERE ..." or nothing: all of the table. */
enum dr_code sh_add_range(struct dr_str *to, const struct sa_store *s, const struct sh_table *t,
                          const struct sh_range *range, struct dr_err *err);

/* ---- triggers ---- */
enum sh_trigger { SH_CAPTURE, SH_FENCE };
/* All of them there and switched on? *some_out: at least one, on or off. */
enum dr_code sh_trigger_look(struct sa_store *s, const char *table, enum sh_trigger what,
                             bool *all_out, bool *some_out, struct dr_err *err);
/* Make what is missing, or remove what is there, while nobody writes; DR_BUSY after wait_ms with
 * nothing changed. `t` (its keys) only for making SH_CAPTURE. */
enum dr_code sh_trigger_set(struct sa_store *s, const struct dr_shard_id *id, const char *table,
                            enum sh_trigger what, bool is_on, const struct sh_table *t,
                            uint32_t wait_ms, struct dr_err *err);
enum dr_code sh_trigger_set_mariadb(struct sa_store *s, const struct dr_shard_id *id,
                                    const char *table, enum sh_trigger what, bool is_on,
                                    const struct sh_table *t, uint32_t wait_ms, struct dr_err *err);
enum dr_code sh_trigger_set_postgres(struct sa_store *s, const struct dr_shard_id *id,
                                     const char *table, enum sh_trigger what, bool is_on,
                                     const struct sh_table *t, uint32_t wait_ms,
                                     struct dr_err *err);
enum dr_code sh_fence_mariadb(struct sa_store *s, const struct dr_shard_id *id, bool is_on,
                              uint32_t wait_ms, struct dr_err *err);
enum dr_code shard_arm_fence(void *impl, const struct dr_shard_id *id, struct dr_err *err);
/* MariaDB: whether the fence's triggers are there but let writers through. */
enum dr_code sh_fence_is_lifted(struct sa_store *s, const char *table, bool *out,
                                struct dr_err *err);
/* Functions that no trigger uses any more. */
enum dr_code sh_functions_drop(struct sa_store *s, const struct dr_shard_id *id,
                               struct dr_err *err);

/* ---- shard_target.c: both sides of copy and follow ---- */
struct sh_move {
    struct sa_store *source;
    struct sa_store *target[DR_SHARD_TARGETS_MAX];
    uint32_t target_count;
    const struct dr_shard_id *id;
    struct dr_arena *arena;
    struct sh_table table; /* of the source */
    struct sh_thing shard; /* at the source */
    const char *operation; /* the targets' records have to name it; NULL: any */
};
/* Reads the source's definition, then opens a transaction on each target that locks its record and
 * may pass its fence. */
enum dr_code sh_move_begin(struct sh_move *m, void *source, void *const *target,
                           uint32_t target_count, const struct dr_shard_id *id, bool is_copy,
                           struct dr_err *err);
enum dr_code sh_move_again(struct sh_move *m, struct dr_err *err); /* roll back, begin anew */
enum dr_code sh_move_commit(struct sh_move *m, struct dr_err *err);
void sh_move_end(struct sh_move *m); /* rolls back what is open */
enum dr_code sh_pipe(struct sh_move *m, const char *select, const char *columns,
                     const char *const *into, uint64_t bytes_max, struct dr_sqldb_piped *out,
                     struct dr_err *err);
/* Advances the targets' sequences and counters to those of the source. */
enum dr_code sh_sync_numbers(struct sh_move *m, struct dr_err *err);
/* PostgreSQL: create a staging table, and replace the target's conflicting rows with its rows. */
enum dr_code sh_stage_make(struct sh_move *m, struct sa_store *to, struct dr_err *err);
enum dr_code sh_stage_apply(struct sh_move *m, struct sa_store *to, bool is_own_keys,
                            struct dr_err *err);

/* ---- shard_follow.c: the entries of a log that are being applied ---- */
struct shard_entries {
    struct sh_move *m;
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
extern const struct dr_shard_ops sh_ops_mariadb, sh_ops_postgres;
enum dr_code sh_ensure(void *impl, const struct dr_shard_id *id, const char *columns,
                       const char *extra, const json_t *definition, struct dr_err *err);
enum dr_code sh_drop(void *impl, const struct dr_shard_id *id, bool is_held, struct dr_err *err);
enum dr_code sh_capture(void *impl, const struct dr_shard_id *id, bool is_on, struct dr_err *err);
enum dr_code sh_fence(void *impl, const struct dr_shard_id *id, bool is_on, uint32_t wait_ms,
                      struct dr_err *err);
enum dr_code sh_hold(void *impl, const struct dr_shard_id *id, bool is_on, struct dr_err *err);
enum dr_code sh_copy(void *source, void *const *target, uint32_t target_count,
                     const struct dr_shard_id *id, const struct dr_budget *budget,
                     struct dr_cursor *cursor, uint64_t *rows_out, uint64_t *bytes_out,
                     bool *is_end_out, struct dr_err *err);
enum dr_code sh_follow(void *source, void *const *target, uint32_t target_count,
                       const struct dr_shard_id *id, const struct dr_budget *budget,
                       uint64_t *applied_out, uint64_t *left_out, struct dr_err *err);
enum dr_code sh_digest(void *impl, const struct dr_shard_id *id, struct dr_shard_digest *out,
                       struct dr_err *err);
enum dr_code sh_compare(void *source, void *const *target, uint32_t target_count,
                        const struct dr_shard_id *id, const struct dr_budget *budget,
                        struct dr_cursor *cursor, struct dr_shard_compared *out,
                        struct dr_err *err);
/* ---- shard_late.c: whether what differs in a range is in the log ---- */
/* "a hash of the row t.*" as the server computes it. */
void sh_add_row_hash(struct dr_str *to, const struct sa_store *s, const struct sh_table *t);
uint64_t sh_hash_of(const struct dr_value *v);
struct sh_look_at {
    struct sa_store *s;
    const struct sh_table *t;
};
/* `node`: the source, then the targets. Asked after the range was read and found different. */
enum dr_code sh_is_logged(const struct sh_look_at *node, uint32_t count,
                          const struct dr_shard_id *id, const struct sh_range *range, bool *out,
                          struct dr_err *err);

/* The members of shard_layout_ops. */
enum dr_code shard_spread(struct dr_shard_spread *x, struct dr_cursor *cursor, struct dr_err *err);
enum dr_code shard_spread_log(struct dr_shard_spread *x, struct dr_err *err);
/* What they share with the comparison of a move. */
enum dr_code shard_sum_range(struct sa_store *s, const struct sh_table *t, bool is_hashed,
                             const struct sh_range *range, struct dr_shard_sum *sum,
                             struct dr_err *err);
/* `log`: the quoted name of the log to list instead of the table, or NULL. */
enum dr_code shard_list_range(struct sa_store *s, const struct sh_table *t, const char *log,
                              const struct sh_range *range, uint64_t rows_max,
                              struct dr_shard_rows *out, struct dr_err *err);

enum dr_code sh_facts(void *impl, const struct dr_shard_id *id, struct dr_shard_facts *out,
                      struct dr_err *err);
/* Text of the cursor's keys, and back. *found_out false: the start. */
enum dr_code sh_cursor_read(const struct dr_cursor *cursor, const struct sh_table *t,
                            char **text_out, bool *found_out, struct dr_err *err);
enum dr_code sh_cursor_write(const struct sh_table *t, char *const *text, struct dr_cursor *cursor,
                             struct dr_err *err);
/* How many rows a batch should have: within the budget, by the pace of the batches before. */
uint64_t sh_plan_rows(struct sa_store *s, const struct dr_shard_id *id,
                      const struct dr_budget *budget);
void shard_note_pace(struct sa_store *s, const struct dr_sqldb_piped *piped, dr_mono_ms ms);
/* Ends the range at its rows_max-th row, if it has so many. */
enum dr_code shard_narrow_range(struct sa_store *s, const struct sh_table *t, uint64_t rows_max,
                                struct sh_range *range, struct dr_err *err);

#endif
