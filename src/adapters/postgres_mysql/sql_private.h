/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of adapters/postgres_mysql share: facts of a table, queries with parameters, walks
 * and rows. */
#pragma once

#include "base/clock.h"
#include "base/set.h"
#include "base/str.h"
#include "sql/db/script.h"
#include "sql/legal/legal.h"
#include "sql/rows/batch.h"
#include "sql/rows/times.h"
#include "sql/select/purge_spec.h"
#include "sql/table/guard.h"
#include "sql/text/sqlclock.h"
#include "sql/text/stored_moment.h"
#include "sql/walk/key_list.h"
#include "sql/walk/survey.h"
#include "sql/walk/transaction.h"
#include "sql/walk/undo_check.h"
#include "store/store.h"

constexpr int SQL_STORE_TABLES_MAX = 8;
constexpr int SQL_STORE_REPLICAS_MAX = 16;
/* triggers and references are looked up again after this */
constexpr int64_t SQL_STORE_FACTS_MS = 30000;
constexpr int SQL_STORE_KEYS_MAX = 1000;    /* keys of one statement */
constexpr int SQL_STORE_PARAMS_MAX = 30000; /* servers take 65535 */
constexpr int64_t SQL_STORE_BRIEF_MS = 5;   /* waits for a lock */
constexpr int64_t SQL_STORE_PATIENT_MS = 50;

/* How a filter sees a column's values. SQL_STORE_PLAIN is compared as the text that is read of it.
 */
enum sql_store_class {
    SQL_STORE_INT,
    SQL_STORE_FLOAT,
    SQL_STORE_DECIMAL,
    SQL_STORE_TEXT,
    SQL_STORE_BLOB,
    SQL_STORE_TIME,
    SQL_STORE_PLAIN
};

struct sql_store_column {
    const char *name;
    const char *quoted;
    const char *type;  /* for a cast: PostgreSQL without length, MariaDB the column's whole type */
    const char *param; /* the placeholder in a comparison: "?" with its casts */
    const char *rank; /* ENUM, SET, BIT: stands for the number that a value is sorted by, or NULL */
    const char *read; /* gives the archived value; NULL: there is none */
    uint32_t archived_at; /* its index in an archived row */
    enum sql_store_class class;
    bool is_nullable;
    bool is_generated;
    bool is_oid;  /* may point to a large object of PostgreSQL */
    bool is_bool; /* PostgreSQL's boolean, which is read as an integer */
    bool is_unsigned;
    bool is_duration; /* TIME of MariaDB or MySQL. On MySQL no IN of parameters matches one. */
    bool is_sortable; /* its values compare the way they are sorted, so a walk may follow it */
};

struct sql_store_index {
    struct dr_index shown;
    int column[DR_KEY_PARTS_MAX];
    bool is_primary;
    bool has_enum;     /* or SET or BIT */
    bool is_backward;  /* on a hypertable's time, descending: a walk may follow it all the same */
    bool is_strict;    /* unique, complete and NOT NULL, so it identifies rows */
    bool is_loose_key; /* it identifies rows, but cannot be walked: prefixes, descending parts */
};

/* A foreign key that refers to this table, and what deleting a row here does there. */
struct sql_store_child {
    const char *name; /* schema.table */
    const char *rule; /* "cascade", "set null", "set default", or NULL: it forbids */
    const char *quoted;
    const char *columns; /* the child's, quoted */
    const char *join;    /* compares a row of "drover_child" with one of this table */
    bool is_self;
    bool is_readable; /* this user sees all of its rows */
    bool is_indexed;
};

struct sql_store_table {
    struct dr_arena *arena; /* owns everything here, the struct too */
    const struct dr_sql_table *described;
    const char *schema;
    const char *name;
    const char *shown;  /* schema.name */
    const char *quoted; /* "schema"."name" */
    const char *from;   /* for FROM; with ONLY if other tables inherit from it */
    uint64_t epoch;
    dr_mono_ms loaded_at;
    uint32_t column_count;
    struct sql_store_column *column;
    const struct sql_store_column *time; /* of a hypertable, else NULL */
    uint32_t stored_count;               /* columns that are not computed */
    const char *schema_text;             /* for dr_batch.schema */
    uint32_t archived_count;
    uint32_t index_count;
    struct sql_store_index *index;
    uint32_t key_count; /* 0: no usable key */
    int key[DR_KEY_PARTS_MAX];
    const char *key_index;
    /* If every key holds an ENUM or is loose, this table has none and `by_enum` is the same table
     * with one. Operations that allow "no key", and their archives, name such rows by all their
     * columns. */
    struct sql_store_table *by_enum;
    uint32_t child_count;
    struct sql_store_child *child;
    bool is_view;
    bool is_system;
    bool is_partitioned;
    bool is_transactional; /* a DELETE can be rolled back */
    bool was_walked;       /* the last scan reached the end */
    bool is_restorable_known;
    bool is_locking_known, may_lock, skips_locks; /* see locks.c */
    struct dr_sql_condition restorable;           /* read when first needed */
    struct dr_sql_legal legal;
    int64_t rows_estimate;
    uint64_t bytes;
    uint64_t row_bytes; /* of the rows read last, for the size of the next fetch; 0: not known */
};

struct sql_store_replica {
    char *url;
    struct dr_sqldb *db; /* NULL: not open */
};

/* How the copy of a shard went last time, for the size of its next batch. */
struct sql_store_pace {
    char name[64];
    uint64_t row_bytes; /* 0: not known */
    uint64_t rows_s;
};

/* What the last readings have shown of other clients (clients.c). */
struct sql_store_clients {
    dr_mono_ms read_at;   /* 0: never */
    int64_t activity;     /* the server's counter, less what this process has added to it */
    int64_t own;          /* that share */
    unsigned were_active; /* a bit for each reading, the last one lowest */
    bool are_certain;     /* two of those readings have seen them */
    bool are_idle;        /* the server has shown that no other session is at work */
};

struct sql_store {
    uint64_t restored_bytes_max; /* in one transaction, since a larger one was rejected; or 0 */
    struct dr_sqldb *db;
    struct dr_sql_loader *loader; /* made when first needed */
    const struct dr_sqldb_info *info;
    bool is_pg;
    uint64_t lag_s_max;
    uint64_t history_max;
    uint64_t slot_bytes_max;
    uint64_t horizon_age_max;
    uint64_t flow_percent_max;
    int64_t flow_paused_ns;  /* Galera's total at the last reading */
    dr_mono_ms flow_read_at; /* 0: there was none */
    uint64_t may_yield;      /* 0: never yield to other clients */
    struct sql_store_clients clients;
    uint32_t replica_count;
    struct sql_store_replica replica[SQL_STORE_REPLICAS_MAX];
    uint32_t ignored_count;
    char *ignored_standby[SQL_STORE_REPLICAS_MAX];
    uint32_t takes_skipped; /* batches until sql_store_take tries again */
    struct sql_store_table *table[SQL_STORE_TABLES_MAX];
    uint32_t table_next;
    char *last_table; /* schema.name that was changed last: its autovacuum is a brake */
    uint32_t blind;   /* enum sql_store_brake bits that the server does not let us read */
    struct sql_store_pace pace;
    struct dr_legal_holds *holds;  /* NULL until there are any */
    struct dr_key_list keys;       /* of a listed walk */
    struct sql_store_ahead *ahead; /* rows of a table without a key (keyless.c), or NULL */
};

struct sql_store_walk;

/* For statements that hold the walk's expression: they run in the expression's time zone. */
struct dr_sql_script sql_store_script(const struct sql_store *s, const struct sql_store_walk *w,
                                      struct dr_err *err);
void sql_store_add_value(struct dr_sql_script *q, const struct sql_store_column *c,
                         const struct dr_value *v);
/* "column < value", with any sign, in the order of the column's index. The value is not NULL. */
void sql_store_add_compare(struct dr_sql_script *q, const struct sql_store_column *c,
                           const char *sign, const struct dr_value *v);
void sql_store_add_equal(struct dr_sql_script *q, const struct sql_store_column *c,
                         const struct dr_value *v);
struct dr_value sql_store_text(const char *text);
void sql_store_copy_value(struct dr_arena *a, const struct dr_value *from, struct dr_value *to);

/* ---- zone.c: the time zone and the moment of an expression ---- */
/* Whether the statement would show the column in local time without an offset. */
bool sql_store_is_shifted(const struct dr_sql_script *q, const struct sql_store_column *c);
/* Adds a column to the result, as a session in UTC would read it. Sets q->returns_columns. */
void sql_store_add_read(struct dr_sql_script *q, const struct sql_store_column *c);
void sql_store_add_shifted_compare(struct dr_sql_script *q, const struct sql_store_column *c,
                                   const char *sign, const struct dr_value *v);
/* Fixes the walk's expression at the server's present time: replaces `where` and `zone` in w->spec,
 * and clears `must_not_sort` and `last_row`. The texts of *moment_out live in the survey's arena,
 * and the caller releases its `warnings`. */
enum dr_code sql_store_fix_moment(struct sql_store *s, struct sql_store_walk *w,
                                  const struct dr_survey *survey,
                                  struct dr_stored_moment *moment_out, struct dr_err *err);

/* ---- table.c, catalog.c: facts of a table ---- */
/* "schema.table" in two parts; schema into the arena. */
enum dr_code sql_store_split_name(const char *collection, struct dr_arena *a, const char **schema,
                                  const char **table, struct dr_err *err);
/* The cached description, which is read from the server if it is missing or old. That may free
 * another one, so each is borrowed until the next call. DR_NOT_FOUND when there is no such
 * table. */
enum dr_code sql_store_table_get(struct sql_store *s, const char *collection,
                                 struct sql_store_table **out, struct dr_err *err);
/* These two free cached descriptions, to which a walk may still point. */
void sql_store_table_forget(struct sql_store *s, const char *collection);
void sql_store_forget_tables(struct sql_store *s);
void sql_store_table_destroy(struct sql_store_table *t);
int sql_store_column_find(const struct sql_store_table *t,
                          const char *name); /* -1: no such column */
/* DR_UNSUPPORTED for views and, unless allowed, for tables without a key. */
enum dr_code sql_store_table_usable(const struct sql_store_table *t, bool allow_no_key,
                                    struct dr_err *err);
/* The definition as it is now, not as it was cached. */
enum dr_code sql_store_epoch_now(void *impl, const char *collection, uint64_t *out,
                                 struct dr_err *err);
/* The result takes over the description and its arena. NULL if a text is not UTF-8. */
struct sql_store_table *sql_store_table_derive(const struct dr_sqldb *db, struct dr_sql_table *from,
                                               uint64_t epoch);

/* ---- legal.c ---- */
/* Refuses the walk, or has its transactions watched if they could reach held rows. Outside a
 * transaction, that replaces the connection's earlier watch. */
enum dr_code sql_store_guard_legal(struct sql_store *s, const struct sql_store_walk *w,
                                   bool is_mask, struct dr_err *err);
extern const struct dr_legal_ops sql_store_legal_ops;
/* How many rows the walk would select, were they not held. */
enum dr_code sql_store_count_held(struct sql_store *s, const struct sql_store_walk *w,
                                  uint64_t *out, struct dr_err *err);
/* Whether the walk's selection has a subquery, its holds included. */
bool sql_store_has_subquery(const struct sql_store_walk *w);

/* ---- filter.c ---- */
enum dr_code sql_store_filter_check(const struct sql_store_table *t, const struct dr_filter *f,
                                    struct dr_err *err);
/* Adds "term AND term". The filter must have passed sql_store_filter_check. */
void sql_store_add_filter(struct dr_sql_script *q, const struct sql_store_table *t,
                          const struct dr_filter *f);

/* ---- walk.c: order, scan, count ---- */
struct sql_store_walk {
    struct sql_store_table *table;
    const struct dr_filter *filter;
    struct dr_purge_spec spec;
    const char *restorable; /* a further condition, for rows that are archived; or NULL */
    const char *earliest;   /* one that all rows of a hypertable meet; or NULL */
    const struct sql_store_index *index; /* the index to follow; NULL: no order */
    uint32_t ref_count;                  /* columns rows are ordered by, identity last */
    int ref[2 * DR_KEY_PARTS_MAX];
    bool is_by_key;         /* the order is the identity's own, and `index` gives it */
    bool is_listed;         /* `index` only finds the rows: see sql/walk/key_list.h */
    bool checks_references; /* rows that a foreign key refers to are left out */
    bool is_tree;           /* one of those keys is the table's own */
    bool allows_misfits;    /* as its range */
    bool may_cascade;       /* a key that changes other rows cannot be checked */
};
/* Plans a walk over the range. Calls sql_store_table_get and sql_store_guard_legal, so it may free
 * cached descriptions and replace the connection's watch. DR_NOT_FOUND for a missing table or
 * index. */
enum dr_code sql_store_walk_plan(struct sql_store *s, const struct dr_range *r, struct dr_arena *a,
                                 struct sql_store_walk *out, struct dr_err *err);
/* The same, but loads the table again if its cached description is not of the range's epoch. */
enum dr_code sql_store_walk_plan_current(struct sql_store *s, const struct dr_range *r,
                                         struct dr_arena *a, struct sql_store_walk *out,
                                         struct dr_err *err);
/* Chooses order and index as the walk's spec says. */
enum dr_code sql_store_walk_by_spec(struct sql_store_walk *w, struct dr_err *err);
/* Lists the rows that this index finds. NULL leaves the choice to the server. */
void sql_store_walk_listed(struct sql_store_walk *w, const struct sql_store_index *x);
/* For a statement that expects few rows: if another index finds them, keeps a walk along the key
 * from reading the rest of the table. Returns whether it has changed the walk. */
bool sql_store_walk_sparse(struct sql_store_walk *w);
/* Adds " WHERE " or " AND ". */
void sql_store_add_and(struct dr_sql_script *q, bool *is_first);
/* Adds " WHERE ..." or " AND ...": filter, where and last key. */
void sql_store_add_choice(struct dr_sql_script *q, const struct sql_store_walk *w, bool *is_first);
/* The same, without the rows that are held or could not be put back. */
void sql_store_add_selection(struct dr_sql_script *q, const struct sql_store_walk *w,
                             bool *is_first);

void sql_store_add_order(struct dr_sql_script *q, const struct sql_store_walk *w, bool is_down);
/* " FROM table" with the index that is to be used, where the dialect can say so. */
void sql_store_add_from(struct dr_sql_script *q, const struct sql_store_walk *w);
/* The same with the key's index. Where MariaDB reads all of a small table instead, it stops at
 * every row that somebody else has locked. */
void sql_store_add_from_key(struct dr_sql_script *q, const struct sql_store_table *t);
/* MariaDB's DELETE has no FORCE INDEX, but ORDER BY with LIMIT makes it follow the key. */
void sql_store_add_delete_order(struct dr_sql_script *q, const struct sql_store_table *t,
                                uint64_t rows);
/* "count(*) FROM ...", with the selection. `x` is an index that serves it, or NULL. */
void sql_store_add_count(const struct sql_store *s, struct dr_sql_script *q,
                         const struct sql_store_walk *w, const struct sql_store_index *x,
                         bool is_unreferenced);
/* As dr_store_count. It plans a walk, with the effects of sql_store_walk_plan. */
enum dr_code sql_store_count(void *impl, const struct dr_range *r, uint64_t *out,
                             struct dr_err *err);
/* As dr_store_scan. It plans a walk as sql_store_walk_plan_current does, may replace the store's
 * `keys` and `ahead`, and updates the table's `was_walked` and `row_bytes`. DR_REFUSED at the end
 * of a walk if row security has changed since the plan. */
enum dr_code sql_store_scan(void *impl, const struct dr_range *r, const struct dr_budget *budget,
                            const struct dr_cursor *from, struct dr_batch *batch,
                            struct dr_err *err);
enum dr_code sql_store_find_node(const char *node, struct dr_err *err);

/* ---- position.c: where a walk stands ---- */
/* A position after all rows that begin with these values, or with `is_before` before them. */
struct sql_store_position {
    struct dr_value at[2 * DR_KEY_PARTS_MAX + 1];
    uint32_t count; /* 0: the start */
    bool is_before;
};
/* `from` may be NULL. The values point into it. DR_CORRUPT for a cursor of another walk. */
enum dr_code sql_store_position_read(const struct sql_store_walk *w, const struct dr_cursor *from,
                                     struct sql_store_position *out, struct dr_err *err);
/* False if it is too long for a cursor. */
bool sql_store_position_write(const struct sql_store_walk *w, const struct sql_store_position *p,
                              struct dr_cursor *out);
/* How many index ranges the rows after this position need. */
uint32_t sql_store_position_ranges(const struct sql_store_position *p);
/* Adds one of these ranges. If it must be empty, adds nothing and returns false. */
bool sql_store_add_behind(struct dr_sql_script *q, const struct sql_store_walk *w,
                          const struct sql_store_position *p, uint32_t number, bool *is_first);
/* Adds "column < value" or "<=" in the order of the index, which also sorts NULL. */
void sql_store_add_less(struct dr_sql_script *q, const struct sql_store_column *c,
                        const struct dr_value *v, bool or_equal);

static inline const struct sql_store_column *sql_store_ref(const struct sql_store_walk *w,
                                                           uint32_t part)
{
    return &w->table->column[w->ref[part]];
}

/* ---- references.c ---- */
/* Sets c->keeps_parents, and `is_idle` in c->obstacles for the heirs that hold no selected rows. */
enum dr_code sql_store_survey_relatives(struct sql_store *s, const struct sql_store_walk *w,
                                        struct dr_collection *c, struct dr_err *err);
/* Sets w->checks_references, w->is_tree and w->may_cascade. */
void sql_store_plan_references(struct sql_store_walk *w);
void sql_store_add_unreferenced(struct dr_sql_script *q, const struct sql_store_walk *w,
                                bool *is_first);
/* How many selected rows other tables refer to. Texts go into `a`. A count that times out is only a
 * warning. Then, or if the selection was not counted, it may set c->referenced by a probe. */
enum dr_code sql_store_survey_references(struct sql_store *s, const struct sql_store_walk *w,
                                         struct dr_collection *c, struct dr_arena *a,
                                         struct dr_sql_references *out,
                                         struct dr_warnings *warnings, struct dr_err *err);

/* ---- rows.c: identities and encoded rows ---- */
/* A row is encoded as sql/rows/rows.h says. A key is the values of its columns as plain SQL reads
 * them, or without a usable key the whole row. */
/* Whether the archived value of the column is what plain SQL reads. */
bool sql_store_is_archived_plainly(const struct sql_store_column *c);
void sql_store_add_archived(struct dr_sql_script *q, const struct sql_store_table *t);
void sql_store_add_stored(struct dr_sql_script *q,
                          const struct sql_store_table *t); /* "a", "b", "c" */
void sql_store_add_read_key(struct dr_sql_script *q,
                            const struct sql_store_table *t); /* for a result */
void sql_store_add_key_columns(struct dr_sql_script *q, const struct sql_store_table *t);
enum dr_code sql_store_key_decode(const struct sql_store_table *t, const struct dr_item *item,
                                  struct dr_value *key, struct dr_err *err);
/* Whether a list of keys is joined by OR, so that the server compares each row with all of them. */
bool sql_store_chains_keys(const struct dr_sql_script *q, const struct sql_store_table *t);
/* "(key is one of the items pick[from] .. pick[upto - 1])". */
void sql_store_add_keys(struct dr_sql_script *q, const struct sql_store_table *t,
                        const struct dr_value *keys, const uint64_t *pick, uint64_t from,
                        uint64_t upto);

/* ---- change.c: what erase and probe share ---- */
enum sql_store_state { SQL_STORE_ABSENT, SQL_STORE_SAME, SQL_STORE_CHANGED, SQL_STORE_LOCKED };
struct sql_store_change {
    struct sql_store *store;
    const struct dr_range *range;
    const struct dr_batch *batch;
    struct dr_tally *tally;
    struct dr_arena *arena;
    struct sql_store_walk walk;
    struct sql_store_table *table;
    struct dr_value *key;        /* key_count values of each item */
    uint64_t *sorted;            /* the items; duplicates follow the first of their key */
    struct dr_set keys;          /* each with the number of its first item, plus 1 */
    enum sql_store_state *state; /* of each item */
    bool *is_double;             /* the same key occurs earlier in the batch */
    struct dr_str text;
    struct dr_str key_text;
    uint64_t unexpected_rows; /* rows whose key is equal in its collation but not in bytes */
    bool has_values;
    bool has_yielded;     /* a DELETE gave way to the lock of another session */
    bool is_abandoned;    /* the transaction was rolled back, without an error */
    bool uses_span;       /* it names its rows as one range of the key */
    const uint64_t *pick; /* its items */
    uint64_t pick_count;
};
/* Zeroes the tally, plans c->walk with sql_store_walk_plan_current, and decodes the batch's keys.
 * Release `c` also after a failure. */
enum dr_code sql_store_change_init(struct sql_store_change *c, void *impl, const struct dr_range *r,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
/* The part of that which needs c->batch and c->table. Sets c->key and c->has_values, and calls
 * sql_store_change_sort. */
enum dr_code sql_store_decode_keys(struct sql_store_change *c, struct dr_err *err);
/* Sets c->batch, `sorted`, `is_double` and the index of sql_store_find_item, and makes each item's
 * state ABSENT. `c` may be zero. */
void sql_store_change_sort(struct sql_store_change *c, const struct dr_batch *b);
void sql_store_change_fini(struct sql_store_change *c);
#define dr_auto_change sql_store_change_fini

/* Finds the first item with this key. */
bool sql_store_find_item(const struct sql_store_change *c, const void *key, size_t len,
                         uint64_t *at_out);
/* Copies the items of `pick` that are in `state` to `left`, without duplicates; counts them. */
uint64_t sql_store_pick(const struct sql_store_change *c, enum sql_store_state state,
                        const uint64_t *pick, uint64_t count, uint64_t *left);
enum sql_store_look { SQL_STORE_LOOK, SQL_STORE_LOOK_LOCK };
/* Sets c->state of the items listed in `pick`, and overwrites c->unexpected_rows.
 * SQL_STORE_LOOK_LOCK locks their rows until the transaction ends, unless the table skips locks. A
 * row that must stay for a reference or a subquery then counts as CHANGED. */
enum dr_code sql_store_look_at(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                               enum sql_store_look look, struct dr_err *err);
/* As dr_store_probe: fills the tally, and sets the items' has_stayed. Items with values go to
 * sql_store_probe_rows. For others, a failure drops the table's cached description. */
enum dr_code sql_store_probe(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err);
/* The columns that sql_store_take_look expects. */
void sql_store_add_looked_columns(struct sql_store_change *c, struct dr_sql_script *q);
void sql_store_add_look(struct sql_store_change *c, struct dr_sql_script *q);
/* A dr_sqldb_row_fn for a struct sql_store_change. Sets the state of the row's item to SAME or
 * CHANGED, or counts a row without an item in unexpected_rows. */
enum dr_code sql_store_take_look(void *arg, const struct dr_value *value, uint32_t count,
                                 struct dr_err *err);
uint64_t sql_store_keys_each(const struct sql_store_change *c); /* of one statement */

/* ---- locks.c ---- */
/* Sets t->may_lock and t->skips_locks. Asks the server only once for each description. */
enum dr_code sql_store_ask_locking(struct sql_store *s, struct sql_store_table *t,
                                   struct dr_err *err);
const char *sql_store_lock_obstacle(const struct sql_store_table *t); /* NULL: there is none */
/* A transaction that deletes what SQL_STORE_LOOK_LOCK has seen calls this before its first query.
 * If the table skips locks, the transaction becomes REPEATABLE READ, locks the table against DDL,
 * gets a short lock timeout, and may get immediate constraints. DR_DENIED if the login can neither
 * lock the rows nor do without. */
enum dr_code sql_store_replace_locks(const struct sql_store_change *c, struct dr_err *err);
const char *sql_store_lock_words(const struct sql_store_change *c);

/* ---- erase.c, take.c, keyless.c ---- */
/* As dr_store_take: fills take->batch, and commits the change after take->before_commit. An update
 * leaves only the rows that it has changed in the batch, with their old and new values. take->count
 * stays 0 if the caller must scan. Updates the store's takes_skipped and the table's was_walked. A
 * failure drops the table's cached description. */
enum dr_code sql_store_take(void *impl, const struct dr_range *r, struct dr_take *take,
                            struct dr_err *err);
/* Runs `t` on c->table, with `c` as its argument and the epoch as its check. Sets c->is_abandoned,
 * the tally's is_undone and, unless it is a rehearsal, the store's last_table. An abandoned
 * transaction returns DR_OK. DR_STALE if the table's definition has changed. */
enum dr_code sql_store_transact(struct sql_store_change *c, struct dr_sql_transaction *t,
                                struct dr_err *err);
/* Sets c->is_abandoned to `condition`. A phase returns the result, which then rolls back. */
enum dr_code sql_store_abandon_if(struct sql_store_change *c, bool condition);
/* Whether a DELETE may hold the expression, and so run in its time zone. */
bool sql_store_may_delete_by_expression(const struct sql_store_change *c);
/* Whether DELETE returns its rows and can be rolled back, so that they may be examined afterwards.
 */
bool sql_store_can_delete_first(const struct sql_store *s, const struct sql_store_table *t);
/* With a lock_wait_ms, a DELETE that fails with DR_BUSY rather than wait for a row. */
void sql_store_add_delete(const struct sql_store_change *c, struct dr_sql_script *q);
/* Deletes, masks or updates those of the picked items that are locked and unchanged, without a
 * commit. Sets c->has_yielded if a DELETE fails only because it gave way. DR_CONFLICT if it hits
 * another number of rows. For a mask or an update see sql_store_mask_same: a mask sets has_stayed,
 * and an update empties and refills the batch. */
enum dr_code sql_store_change_same(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                                   struct dr_err *err);
/* As dr_store_erase; it may commit more than once, and sleeps before it retries locked rows. Sets
 * the items' has_stayed and the store's last_table. A failure clears the tally except for
 * is_undone, and drops the table's cached description. */
enum dr_code sql_store_erase(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err);
/* Deletes, masks or updates what it can of the batch in the caller's transaction, and sets
 * has_stayed. An update empties and refills r->updated. */
enum dr_code sql_store_delete_for_rehearsal(struct sql_store *s, const struct dr_range *r,
                                            const struct dr_batch *batch, struct dr_err *err);
/* The scan of a table without a key. The walk's rows must have been described. Keeps rows for later
 * batches in s->ahead, and may free the store's earlier lists. */
enum dr_code sql_store_keyless_scan(struct sql_store *s, const struct dr_range *r,
                                    const struct sql_store_walk *w, const struct dr_budget *budget,
                                    const struct dr_cursor *from, struct dr_batch *batch,
                                    struct dr_err *err);
/* Frees s->keys and s->ahead. */
void sql_store_forget_lists(struct sql_store *s);
/* Deletes or masks the batch, without a commit. Adds to the tally, and sets has_stayed. On
 * PostgreSQL it may shorten the transaction's lock timeout. */
enum dr_code sql_store_keyless_delete(void *change, struct dr_err *err);
/* Runs sql_store_keyless_delete with sql_store_transact, and commits. Notes in the store's `ahead`
 * if the whole batch is gone. */
enum dr_code sql_store_keyless_erase(struct sql_store_change *c, struct dr_err *err);
/* Adds to the tally's `same` and `absent`, and sets has_stayed. */
enum dr_code sql_store_keyless_probe(struct sql_store_change *c, struct dr_err *err);

/* ---- update.c ---- */
/* Locks the rows of the batch that are still selected, and sets c->state. DR_BUSY if one is in use.
 * A single row is waited for, and on PostgreSQL the lock timeout then stays at one second. */
enum dr_code sql_store_lock_all(struct sql_store_change *c, struct dr_err *err);
/* Updates the items whose state is SAME, without a commit. Empties c->range->updated, which is
 * usually c->batch itself, and refills it with the changed rows, so c->state no longer matches it.
 * Fails as dr_sql_update_apply. */
enum dr_code sql_store_update_same(struct sql_store_change *c, struct dr_err *err);

/* ---- restore.c, objects.c ---- */
/* Decodes the batch for the store's loader, which it creates if needed and makes obey the store's
 * legal holds. Release `b` also after a failure. */
enum dr_code sql_store_batch_init(struct dr_sql_batch *b, struct sql_store *s,
                                  const struct dr_range *range, const struct dr_batch *batch,
                                  struct dr_err *err);
/* As dr_store_restore, in a transaction of its own. Sets the items' `reject`. Once a batch was too
 * large for one transaction, it and later ones are committed in pieces of s->restored_bytes_max, so
 * a failure may leave some rows restored. */
enum dr_code sql_store_restore(void *impl, const struct dr_range *range,
                               const struct dr_batch *batch, struct dr_tally *tally,
                               struct dr_err *err);
/* Masks those of the picked items that are locked and unchanged, without a commit. Sets has_stayed
 * in all other items. For an update it calls sql_store_update_same instead, which ignores `pick`
 * and refills the batch. */
enum dr_code sql_store_mask_same(struct sql_store_change *c, const uint64_t *pick, uint64_t count,
                                 struct dr_err *err);
/* Masks the batch, without a commit. Sets has_stayed, and adds to the tally. */
enum dr_code sql_store_mask_keyless(struct sql_store_change *c, struct dr_err *err);
/* The probe of items that have values: dr_sql_batch_probe in a transaction of its own, which is
 * rolled back. */
enum dr_code sql_store_probe_rows(struct sql_store *s, const struct dr_range *range,
                                  const struct dr_batch *batch, struct dr_tally *tally,
                                  struct dr_err *err);
/* Sets the schema of a batch that was read with values. */
enum dr_code sql_store_set_schema(struct sql_store *s, const struct sql_store_table *t,
                                  struct dr_batch *batch, struct dr_err *err);
/* Rejects the pending rows of `b` that point to a large object which has been removed since. */
enum dr_code sql_store_reject_lost_objects(struct sql_store *s, struct dr_sql_batch *b,
                                           struct dr_err *err);

/* ---- count.c: what the guards ask. The walk must have no bound but the job's own. ---- */
/* Sets the numbers of rows in `c`. `x` is an index that finds the selected ones, or NULL. Unless
 * they are found by reading the whole table, its total is only estimated. DR_BUSY or DR_UNREACHABLE
 * after a timeout. */
enum dr_code sql_store_count_selected(struct sql_store *s, const struct sql_store_walk *w,
                                      const struct sql_store_index *x, struct dr_collection *c,
                                      struct dr_err *err);
/* After a count has failed: sets c->selected and c->rows_total. */
void sql_store_probe_selected(struct sql_store *s, const struct sql_store_walk *w,
                              struct dr_collection *c);
enum dr_extent sql_store_probe_referenced(struct sql_store *s, const struct sql_store_walk *w);

/* ---- undo_check.c, rehearse.c ---- */
/* Changes the first rows of the range and puts them back, in a transaction that is rolled back.
 * Triggers may run and use up numbers. The findings go into `check`. After a trial it drops the
 * table's cached description. */
enum dr_code sql_store_rehearse(struct sql_store *s, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err);
/* Narrows a walk to the rows that could be put back, unless it allows misfits: sets w->restorable.
 * Asks the server once, and keeps the condition in the table's description. */
enum dr_code sql_store_select_restorable(struct sql_store *s, struct sql_store_walk *w,
                                         struct dr_err *err);
/* As dr_store_check_undo; it may call sql_store_rehearse. A failure drops the table's cached
 * description. */
enum dr_code sql_store_check_undo(void *impl, const struct dr_range *range,
                                  struct dr_undo_check *check, struct dr_err *err);

/* ---- survey.c, survey_spec.c, explain.c, create.c ---- */
/* These two fill the survey. They read tables into the store's cache, and may add to its
 * `blind`. */
enum dr_code sql_store_survey(void *impl, const char *database, const struct dr_filter *filter,
                              struct dr_survey *survey, struct dr_err *err);
enum dr_code sql_store_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                   struct dr_err *err);
/* Facts of one table into a zeroed collection. */
enum dr_code sql_store_describe(struct sql_store *s, struct sql_store_table *t, bool may_drop,
                                struct dr_arena *a, struct dr_collection *out,
                                struct dr_warnings *warnings, struct dr_err *err);
struct sql_store_explained {
    char plan[160];
    bool uses_index;
    bool is_narrowed;     /* the conditions give a range of the walked index */
    bool has_other_index; /* they give a range of another, which the server reads and sorts */
    int64_t estimate;
    int64_t cost; /* comparable between the indexes of one table */
};
/* What the server would do with the expression alone, if it had to use this index. */
enum dr_code sql_store_try_index(struct sql_store *s, const struct sql_store_walk *w,
                                 const struct sql_store_index *x, struct sql_store_explained *out,
                                 struct dr_err *err);
/* An index that finds the selected rows in any order. *out stays NULL if there is none. */
enum dr_code sql_store_find_listing(struct sql_store *s, const struct sql_store_walk *w,
                                    const struct sql_store_index **out, struct dr_err *err);
/* How many rows the server would read to find the selected ones in any order, by any indexes.
 * INT64_MAX if it would go through the table. */
enum dr_code sql_store_try_unforced(struct sql_store *s, const struct sql_store_walk *w,
                                    int64_t *out, struct dr_err *err);
/* Sets c->serving_index for c->filter. */
enum dr_code sql_store_survey_listing(struct sql_store *s, struct sql_store_table *t,
                                      struct dr_arena *a, struct dr_collection *c,
                                      struct dr_err *err);
enum dr_code sql_store_explain(struct sql_store *s, const struct sql_store_walk *w,
                               const struct dr_value *at, struct sql_store_explained *out,
                               struct dr_err *err);
/* Sets *out to NULL and adds a warning if the table cannot be recreated exactly. */
enum dr_code sql_store_create_text(struct sql_store *s, const struct sql_store_table *t,
                                   struct dr_arena *a, const char **out,
                                   struct dr_warnings *warnings, struct dr_err *err);

/* ---- partition_*.c ---- */
extern const struct dr_partition_ops sql_store_partition_ops;
/* The partitions that the expression covers whole, in `a`. With `may_empty`, also those whose
 * present rows are all selected. */
enum dr_code sql_store_survey_partitions(struct sql_store *s, const struct sql_store_walk *w,
                                         bool may_empty, struct dr_arena *a,
                                         struct dr_sql_whole_partitions *out, struct dr_err *err);

/* ---- command.c, identity.c ---- */

/* Sets *out to dr_collection.drop_refusal, or to NULL. */
enum dr_code sql_store_find_drop_refusal(struct sql_store *s, const struct sql_store_table *t,
                                         struct dr_arena *a, const char **out, struct dr_err *err);
/* Runs the list of commands, each of which commits by itself, so a failure may leave some done.
 * Frees all cached descriptions. DR_REFUSED if a table for DR_DO_DROP_TABLE still has rows. */
enum dr_code sql_store_command(void *impl, const char *node, const struct dr_store_command *first,
                               struct dr_err *err);

/* ---- health.c, brake.c, clients.c ---- */
enum sql_store_brake : uint32_t {
    SQL_STORE_BRAKE_LAG = 1 << 0,
    SQL_STORE_BRAKE_HISTORY = 1 << 1,
    SQL_STORE_BRAKE_SLOTS = 1 << 2,
    SQL_STORE_BRAKE_VACUUM = 1 << 3,
    SQL_STORE_BRAKE_HORIZON = 1 << 4,
    SQL_STORE_BRAKE_WAITS = 1 << 5,
    SQL_STORE_BRAKE_FLOW = 1 << 6,
    SQL_STORE_BRAKE_CLIENTS = 1 << 7,
    SQL_STORE_BRAKE_IDENTITY = 1 << 8, /* these two only warn */
    SQL_STORE_BRAKE_SIZE = 1 << 9,
};
/* The server's health figures; -1 where one is not available. */
struct sql_store_vitals {
    bool is_read_only;
    bool is_replica_down; /* a replica that cannot be asked, or does not replicate */
    char replica[96];     /* the worst one, for the message */
    char why_down[160];
    bool is_standby; /* reported by the primary, not named in the URL */
    int64_t lag_s;
    int64_t history;
    int64_t slot_bytes;
    char slot[96];
    int64_t horizon_age;
    int64_t
        flow_percent; /* of the time since the last reading, for which Galera held back writes */
    bool is_vacuuming;
    int64_t lock_waits; /* sessions that wait for a lock for some seconds */
};
constexpr int SQL_STORE_LOCK_WAITS_MAX = 20;
/* Pure: may work go on? */
void sql_store_judge(const struct sql_store_vitals *v, const struct sql_store *limits,
                     struct dr_health *out);
/* May open connections to the replicas, which the store keeps. Adds what cannot be read to
 * s->blind, and remembers Galera's total for the next reading. */
enum dr_code sql_store_read_vitals(struct sql_store *s, struct sql_store_vitals *out,
                                   struct dr_err *err);
/* As dr_store_health, with the effects of sql_store_read_vitals and sql_store_read_clients. */
enum dr_code sql_store_health(void *impl, const char *node, struct dr_health *out,
                              struct dr_err *err);
/* Sets *waiters_out, if it is not NULL. Once the server has not shown that number, the store's
 * `blind` says so, and later calls leave *waiters_out alone. */
enum dr_code sql_store_ping(void *impl, uint64_t *waiters_out, struct dr_err *err);
/* Sets has_clients in a good reading, which may then expire sooner. Updates s->clients, or adds to
 * s->blind. */
enum dr_code sql_store_read_clients(struct sql_store *s, struct dr_health *out, struct dr_err *err);
void sql_store_add_blind(const struct sql_store *s, struct dr_warnings *warnings);

/* ---- hypertable.c ---- */

/* Adds a term that limits t->time to `times`, or nothing. */
void sql_store_add_times(struct dr_sql_script *q, const struct sql_store_table *t,
                         const struct dr_sql_times *times, bool *is_first);
/* An index of a hypertable that gives the order of its time, or NULL. */
const struct sql_store_index *sql_store_find_time_index(const struct sql_store_table *t);
/* Whether `x` gives the order of the time to a walk whose key does not. Along such a key, each
 * batch would search every selected chunk. */
bool sql_store_needs_time_index(const struct sql_store_walk *w, const struct sql_store_index *x);
/* Orders a walk without a key by the time alone, where an index and the expression allow it.
 * Returns whether it has. That replaces w->index, w->ref and w->ref_count. */
bool sql_store_follow_time(const struct sql_store *s, struct sql_store_walk *w,
                           const struct dr_range *r);
/* The times of the next selected rows of such a walk, and the number of selected rows that have
 * those times. That is at least `rows`, unless fewer are left. */
struct sql_store_window {
    struct dr_sql_times times;
    int64_t rows;
};
/* The values go into `a`. A cursor that is not a position stands for the start. */
enum dr_code sql_store_find_window(struct sql_store *s, const struct sql_store_walk *w,
                                   const struct dr_cursor *from, uint64_t rows, struct dr_arena *a,
                                   struct sql_store_window *out, struct dr_err *err);
/* Sets w->earliest. */
enum dr_code sql_store_skip_emptied_chunks(struct sql_store *s, struct sql_store_walk *w,
                                           struct dr_arena *a, struct dr_err *err);
/* Refuses a walk that reaches a compressed chunk, and warns of continuous aggregates. */
enum dr_code sql_store_survey_hypertable(struct sql_store *s, const struct sql_store_walk *w,
                                         struct dr_warnings *warnings, struct dr_err *err);
