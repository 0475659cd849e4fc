/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of store/sql share: facts of a table, queries with parameters, walks and rows. */
#ifndef DR_STORE_SQL_SQL_PRIVATE_H
#define DR_STORE_SQL_SQL_PRIVATE_H

#include "base/clock.h"
#include "base/str.h"
#include "store/connection/sqldb.h"
#include "store/sql_guard.h"
#include "store/sql_legal.h"
#include "store/sql_text/purge_spec.h"
#include "store/sql_text/sqlclock.h"
#include "store/sql_walk/key_list.h"
#include "store/sql_walk/sql_batch.h"
#include "store/sql_walk/sql_promise.h"
#include "store/store.h"

enum {
    SA_TABLES_MAX = 8,
    SA_REPLICAS_MAX = 16,
    SA_FACTS_MS = 30000,   /* triggers and references are looked up again after this */
    SA_KEYS_MAX = 1000,    /* keys of one statement */
    SA_PARAMS_MAX = 30000, /* servers take 65535 */
};

/* How a filter sees a column's values. SA_PLAIN is compared as the text that is read of it. */
enum sa_class { SA_INT, SA_FLOAT, SA_DECIMAL, SA_TEXT, SA_BLOB, SA_TIME, SA_PLAIN };

struct sa_column {
    const char *name;
    const char *quoted;
    const char *type;  /* for a cast: PostgreSQL without length, MariaDB the column's whole type */
    const char *param; /* the placeholder in a comparison: "?" with its casts */
    const char *rank; /* ENUM, SET, BIT: stands for the number that a value is sorted by, or NULL */
    const char *read; /* gives the archived value; NULL: there is none */
    uint32_t archived_at; /* its place in an archived row */
    enum sa_class class;
    bool is_nullable;
    bool is_generated;
    bool is_oid;  /* may point to a large object of PostgreSQL */
    bool is_bool; /* PostgreSQL's boolean, which is read as an integer */
    bool is_unsigned;
    bool is_sortable; /* its values compare the way they are sorted, so a walk may follow it */
};

struct sa_index {
    struct dr_index shown;
    int column[DR_KEY_PARTS_MAX];
    bool is_primary;
    bool has_enum;     /* or SET or BIT */
    bool is_strict;    /* unique, complete and NOT NULL, so it identifies rows */
    bool is_loose_key; /* it identifies rows, but cannot be walked: prefixes, descending parts */
};

/* A foreign key that refers to this table, and what deleting a row here does there. */
struct sa_child {
    const char *name; /* schema.table */
    const char *rule; /* "cascade", "set null", "set default", or NULL: it forbids */
    const char *quoted;
    const char *columns; /* the child's, quoted */
    const char *join;    /* compares a row of "drover_child" with one of this table */
    bool is_self;
    bool is_readable; /* this user sees all of its rows */
    bool is_indexed;
};

struct sa_table {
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
    struct sa_column *column;
    uint32_t stored_count;   /* columns that are not computed */
    const char *schema_text; /* for dr_batch.schema */
    uint32_t archived_count;
    uint32_t index_count;
    struct sa_index *index;
    uint32_t key_count; /* 0: no usable key */
    int key[DR_KEY_PARTS_MAX];
    const char *key_index;
    /* If every key holds an ENUM or is loose, this table has none and `by_enum` is the same table
     * with one. Operations that allow "no key", and their archives, name such rows by all their
     * columns. */
    struct sa_table *by_enum;
    uint32_t child_count;
    struct sa_child *child;
    bool is_view;
    bool is_system;
    bool is_partitioned;
    bool is_transactional; /* a DELETE can be rolled back */
    bool was_walked;       /* the last scan reached the end */
    bool is_restorable_known;
    struct dr_sql_condition restorable; /* read when first needed */
    struct dr_sql_legal legal;
    int64_t rows_estimate;
    uint64_t bytes;
    uint64_t row_bytes; /* of the rows read last, for the size of the next fetch; 0: not known */
};

struct sa_replica {
    char *url;
    struct dr_sqldb *db; /* NULL: not open */
};

/* How the copy of a shard went last time, for the size of its next batch. */
struct sa_pace {
    char name[64];
    uint64_t row_bytes; /* 0: not known */
    uint64_t rows_s;
};

struct sa_store {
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
    uint32_t replica_count;
    struct sa_replica replica[SA_REPLICAS_MAX];
    uint32_t ignored_count;
    char *ignored_standby[SA_REPLICAS_MAX];
    uint32_t takes_skipped; /* batches until sa_take tries again */
    struct sa_table *table[SA_TABLES_MAX];
    uint32_t table_next;
    char *last_table;         /* schema.name that was changed last: its autovacuum is a brake */
    uint32_t blind;           /* enum sa_brake bits that the server does not let us read */
    bool is_identity_reduced; /* a part of the statement in identity.c is forbidden */
    struct sa_pace pace;
    struct dr_legal_holds *holds; /* NULL until there are any */
    struct dr_key_list keys;      /* of a listed walk */
    struct sa_ahead *ahead;       /* rows of a table without a key (keyless.c), or NULL */
};

/* Text of a statement with the values to bind, in order. Values are borrowed. */
struct sa_query {
    struct dr_str text;
    struct dr_value *bind;
    uint32_t bind_count;
    size_t bind_room;
    bool is_short;
    bool is_pg;
    const char *zone;     /* the statement runs in this time zone; NULL: UTC */
    bool must_not_sort;   /* force PostgreSQL to follow the index */
    bool returns_columns; /* of the table, which must come back in UTC */
};

struct sa_walk;

/* ---- query.c ---- */
void sa_query_init(struct sa_query *q, const struct sa_store *s);
/* For a statement that holds the walk's expression: it runs in the expression's time zone. */
void sa_query_init_in(struct sa_query *q, const struct sa_store *s, const struct sa_walk *w);
void sa_query_fini(struct sa_query *q);
void sa_query_clear(struct sa_query *q);
void sa_bind(struct sa_query *q, const struct dr_value *v); /* adds the value, no text */
void sa_add_value(struct sa_query *q, const struct sa_column *c, const struct dr_value *v);
/* "column < value", with any sign, in the order of the column's index. The value is not NULL. */
void sa_add_compare(struct sa_query *q, const struct sa_column *c, const char *sign,
                    const struct dr_value *v);
void sa_add_equal(struct sa_query *q, const struct sa_column *c, const struct dr_value *v);
enum dr_code sa_query_check(const struct sa_query *q, struct dr_err *err);
enum dr_code sa_query_exec(struct sa_store *s, const struct sa_query *q, uint64_t *affected,
                           struct dr_err *err);
enum dr_code sa_query_rows(struct sa_store *s, const struct sa_query *q, dr_sqldb_row_fn row,
                           void *arg, struct dr_err *err);
/* First value of the first row as a number; 0 when there is none. */
enum dr_code sa_query_number(struct sa_store *s, const struct sa_query *q, int64_t *out,
                             struct dr_err *err);
/* The same for fixed text with up to two text parameters (NULL: none). */
enum dr_code sa_ask_number(struct dr_sqldb *db, const char *sql, const char *a, const char *b,
                           int64_t *out, bool *found_out, struct dr_err *err);
struct dr_value sa_text(const char *text);
int64_t sa_int(const struct dr_value *v);
/* A text value copied to the arena; NULL for NULL or when memory is short. */
char *sa_copy(struct dr_arena *a, const struct dr_value *v);
bool sa_is(const struct dr_value *v, const char *text); /* ASCII case does not matter */
char *sa_quote(struct dr_arena *a, const char *name);
enum dr_code sa_copy_value(struct dr_arena *a, const struct dr_value *from, struct dr_value *to,
                           struct dr_err *err);

/* ---- zone.c, moment.c: the time zone and the moment of an expression ---- */
/* Whether the statement would show the column in local time without an offset. */
bool sa_is_shifted(const struct sa_query *q, const struct sa_column *c);
/* Adds a column to the result, as a session in UTC would read it. */
void sa_add_read(struct sa_query *q, const struct sa_column *c);
void sa_add_shifted_compare(struct sa_query *q, const struct sa_column *c, const char *sign,
                            const struct dr_value *v);
enum dr_code sa_run_in_zone(struct sa_store *s, const struct sa_query *q, uint64_t *affected,
                            dr_sqldb_row_fn row, void *arg, struct dr_err *err);
/* Fixes the walk's expression at the server's present time. The caller owns *moment_out. */
enum dr_code sa_fix_moment(struct sa_store *s, struct sa_walk *w, struct dr_arena *a,
                           json_t **moment_out, struct dr_err *err);

/* ---- table.c, catalog.c: facts of a table ---- */
/* "schema.table" in two parts; schema into the arena. */
enum dr_code sa_split_name(const char *collection, struct dr_arena *a, const char **schema,
                           const char **table, struct dr_err *err);
/* Borrowed until the next call. DR_NOT_FOUND when there is no such table. */
enum dr_code sa_table_get(struct sa_store *s, const char *collection, struct sa_table **out,
                          struct dr_err *err);
void sa_table_forget(struct sa_store *s, const char *collection);
void sa_table_destroy(struct sa_table *t);
int sa_column_find(const struct sa_table *t, const char *name); /* -1: no such column */
/* DR_UNSUPPORTED for views and, unless allowed, for tables without a key. */
enum dr_code sa_table_usable(const struct sa_table *t, bool allow_no_key, struct dr_err *err);
/* The definition as it is now, not as it was cached. */
enum dr_code sa_epoch_now(struct sa_store *s, const char *collection, uint64_t *out,
                          struct dr_err *err);
/* The result takes over the description and its arena. NULL when memory is short. */
struct sa_table *sa_table_derive(const struct dr_sqldb *db, struct dr_sql_table *from,
                                 uint64_t epoch);

/* ---- legal.c ---- */
extern const struct dr_legal_ops sa_legal_ops;
/* How many rows the walk would select, were they not held. */
enum dr_code sa_count_held(struct sa_store *s, const struct sa_walk *w, uint64_t *out,
                           struct dr_err *err);
/* Whether the walk's selection has a subquery, its holds included. */
bool sa_has_subquery(const struct sa_walk *w);

/* ---- filter.c ---- */
enum dr_code sa_filter_check(const struct sa_table *t, const struct dr_filter *f,
                             struct dr_err *err);
/* Adds "term AND term". The filter must have passed sa_filter_check. */
void sa_add_filter(struct sa_query *q, const struct sa_table *t, const struct dr_filter *f);

/* ---- walk.c: order, scan, count ---- */
struct sa_walk {
    struct sa_table *table;
    const struct dr_filter *filter;
    struct dr_purge_spec spec;
    const char *restorable;       /* a further condition, for rows that are archived; or NULL */
    const struct sa_index *index; /* what is followed; NULL: no order at all */
    uint32_t ref_count;           /* columns rows are ordered by, identity last */
    int ref[2 * DR_KEY_PARTS_MAX];
    bool is_by_key;         /* the order is the identity's own, and `index` gives it */
    bool is_listed;         /* `index` only finds the rows: see ../key_list.h */
    bool checks_references; /* rows that a foreign key refers to are left out */
    bool is_tree;           /* one of those keys is the table's own */
    bool may_cascade;       /* a key that changes other rows cannot be checked */
};
enum dr_code sa_walk_plan(struct sa_store *s, const struct dr_range *r, struct dr_arena *a,
                          struct sa_walk *out, struct dr_err *err);
/* The same, but loads the table again if its cached description is not of the range's epoch. */
enum dr_code sa_walk_plan_current(struct sa_store *s, const struct dr_range *r, struct dr_arena *a,
                                  struct sa_walk *out, struct dr_err *err);
/* Chooses order and index as the walk's spec says. */
enum dr_code sa_walk_by_spec(struct sa_walk *w, struct dr_err *err);
/* Lists the rows that this index finds. NULL leaves the choice to the server. */
void sa_walk_listed(struct sa_walk *w, const struct sa_index *x);
/* Adds " WHERE ..." or " AND ...": filter, where and last key. */
void sa_add_and(struct sa_query *q, bool *is_first);
void sa_add_selection(struct sa_query *q, const struct sa_walk *w, bool *is_first);
/* Adds range `number` (0 to ref_count - 1) of those after a position. False if it must be empty. */
bool sa_add_behind(struct sa_query *q, const struct sa_walk *w, const struct dr_value *at,
                   uint32_t number, bool *is_first);
void sa_add_order(struct sa_query *q, const struct sa_walk *w, bool is_down);
/* " FROM table" with the index that is to be used, where the dialect can say so. */
void sa_add_from(struct sa_query *q, const struct sa_walk *w);
/* The same with the key's index. Where MariaDB reads all of a small table instead, it stops at
 * every row that somebody else has locked. */
void sa_add_from_key(struct sa_query *q, const struct sa_table *t);
/* MariaDB's DELETE has no FORCE INDEX, but ORDER BY with LIMIT makes it follow the key. */
void sa_add_delete_order(struct sa_query *q, const struct sa_table *t, uint64_t rows);
enum dr_code sa_count(void *impl, const struct dr_range *r, uint64_t *out, struct dr_err *err);
enum dr_code sa_scan(void *impl, const struct dr_range *r, const struct dr_budget *budget,
                     const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err);
enum dr_code sa_find_node(const char *node, struct dr_err *err);

/* ---- references.c ---- */
/* Sets what `c` says about children, and keeps only the heirs that hold selected rows. */
enum dr_code sa_survey_relatives(struct sa_store *s, const struct sa_walk *w,
                                 struct dr_collection *c, struct dr_err *err);
void sa_plan_references(struct sa_walk *w);
void sa_add_unreferenced(struct sa_query *q, const struct sa_walk *w, bool *is_first);
/* How many selected rows other tables refer to. The caller owns *out. */
enum dr_code sa_survey_references(struct sa_store *s, const struct sa_walk *w, json_t **out,
                                  struct dr_str *warning, struct dr_err *err);

/* ---- rows.c: identities and encoded rows ---- */
/* A row is encoded as ../sql_rows.h says. A key is the values of its columns as plain SQL reads
 * them, or without a usable key the whole row. */
/* Whether the archived value of the column is what plain SQL reads. */
bool sa_is_archived_plainly(const struct sa_column *c);
void sa_add_archived(struct sa_query *q, const struct sa_table *t);
void sa_add_stored(struct sa_query *q, const struct sa_table *t);   /* "a", "b", "c" */
void sa_add_read_key(struct sa_query *q, const struct sa_table *t); /* for a result */
void sa_add_key_columns(struct sa_query *q, const struct sa_table *t);
enum dr_code sa_key_decode(const struct sa_table *t, const struct dr_item *item,
                           struct dr_value *key, struct dr_err *err);
/* "(key is one of the items pick[from] .. pick[upto - 1])". */
void sa_add_keys(struct sa_query *q, const struct sa_table *t, const struct dr_value *keys,
                 const uint64_t *pick, uint64_t from, uint64_t upto);

/* ---- change.c: what erase and probe share ---- */
enum sa_state { SA_ABSENT, SA_SAME, SA_CHANGED, SA_LOCKED };
struct sa_change {
    struct sa_store *store;
    const struct dr_range *range;
    const struct dr_batch *batch;
    struct dr_tally *tally;
    struct dr_arena *arena;
    struct sa_walk walk;
    struct sa_table *table;
    struct dr_value *key; /* key_count values of each item */
    uint64_t *sorted;     /* items in order of their keys' bytes */
    enum sa_state *state; /* of each item */
    bool *is_double;      /* the same key stands earlier in the batch */
    struct dr_str text;
    struct dr_str key_text;
    uint64_t strangers; /* rows whose key is equal in its collation but not in bytes */
    bool has_values;
    bool has_yielded; /* a DELETE gave way to the lock of another session */
};
enum dr_code sa_change_init(struct sa_change *c, void *impl, const struct dr_range *r,
                            const struct dr_batch *batch, struct dr_tally *tally,
                            struct dr_err *err);
/* Enough of that for sa_find_item, `sorted` and `is_double`; `c` may be zero. */
enum dr_code sa_change_sort(struct sa_change *c, const struct dr_batch *b, struct dr_err *err);
void sa_change_fini(struct sa_change *c);
/* Finds the first item with this key. */
bool sa_find_item(const struct sa_change *c, const void *key, size_t len, uint64_t *at_out);
enum sa_look { SA_LOOK, SA_LOOK_LOCK };
/* Finds the state of the items listed in `pick`. */
enum dr_code sa_look_at(struct sa_change *c, const uint64_t *pick, uint64_t count,
                        enum sa_look look, struct dr_err *err);
enum dr_code sa_probe(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                      struct dr_tally *tally, struct dr_err *err);
const char *sa_lock_words(const struct sa_store *s);
/* The columns that sa_take_look expects. */
void sa_add_looked_columns(struct sa_change *c, struct sa_query *q);
void sa_add_look(struct sa_change *c, struct sa_query *q);
enum dr_code sa_take_look(void *arg, const struct dr_value *value, uint32_t count,
                          struct dr_err *err);
uint64_t sa_keys_each(const struct sa_table *t); /* of one statement */
/* Copy the states of keys to the items that name them again. */
void sa_settle_doubles(struct sa_change *c);

/* ---- erase.c, take.c, keyless.c ---- */
enum dr_code sa_take(void *impl, const struct dr_range *r, struct dr_take *take,
                     struct dr_err *err);
/* Whether DELETE returns its rows and can be rolled back, so that they may be examined afterwards.
 */
bool sa_can_delete_first(const struct sa_store *s, const struct sa_table *t);
/* Together these make a DELETE fail with DR_BUSY rather than wait for a row. */
enum dr_code sa_limit_lock_waits(struct sa_store *s, struct dr_err *err);
void sa_add_delete(const struct sa_change *c, struct sa_query *q);
void sa_remember_table(struct sa_store *s, const char *name);
enum dr_code sa_erase(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                      struct dr_tally *tally, struct dr_err *err);
/* Deletes what it can of the batch in the caller's transaction, and sets has_stayed. */
enum dr_code sa_delete_for_rehearsal(struct sa_store *s, const struct dr_range *r,
                                     const struct dr_batch *batch, struct dr_err *err);
/* The scan of a table without a key. The walk's rows must have been described. */
enum dr_code sa_keyless_scan(struct sa_store *s, const struct dr_range *r, const struct sa_walk *w,
                             const struct dr_budget *budget, const struct dr_cursor *from,
                             struct dr_batch *batch, struct dr_err *err);
void sa_forget_lists(struct sa_store *s);
enum dr_code sa_keyless_delete(struct sa_change *c, struct dr_err *err); /* without a commit */
enum dr_code sa_keyless_erase(struct sa_change *c, struct dr_err *err);
enum dr_code sa_keyless_probe(struct sa_change *c, struct dr_err *err);
enum dr_code sa_check_epoch(struct sa_change *c, struct dr_err *err);
enum dr_code sa_end_change(struct sa_change *c, enum dr_code rc, const char *point,
                           struct dr_err *err);

/* ---- restore.c, objects.c ---- */
/* Decodes the batch for the loader. Call sa_batch_fini also after a failure. */
enum dr_code sa_batch_init(struct dr_sql_batch *b, struct sa_store *s, const struct dr_range *range,
                           const struct dr_batch *batch, struct dr_err *err);
void sa_batch_fini(struct dr_sql_batch *b);
enum dr_code sa_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                        struct dr_tally *tally, struct dr_err *err);
/* Masks those of the picked items that are locked and unchanged. */
enum dr_code sa_mask_same(struct sa_change *c, const uint64_t *pick, uint64_t count,
                          struct dr_err *err);
enum dr_code sa_mask_keyless(struct sa_change *c, struct dr_err *err); /* without a commit */
/* The probe of items that have values. */
enum dr_code sa_probe_rows(struct sa_store *s, const struct dr_range *range,
                           const struct dr_batch *batch, struct dr_tally *tally,
                           struct dr_err *err);
/* Sets the schema of a batch that was read with values. */
enum dr_code sa_set_schema(struct sa_store *s, const struct sa_table *t, struct dr_batch *batch,
                           struct dr_err *err);
enum dr_code sa_reject_lost_objects(struct sa_store *s, struct dr_sql_batch *b, struct dr_err *err);

/* ---- promise.c, rehearse.c ---- */
enum dr_code sa_rehearse(struct sa_store *s, const struct dr_range *range,
                         struct dr_undo_check *check, struct dr_err *err);
/* Narrows a walk to the rows that could be put back. */
enum dr_code sa_select_restorable(struct sa_store *s, struct sa_walk *w, struct dr_err *err);
enum dr_code sa_check_undo(void *impl, const struct dr_range *range, struct dr_undo_check *check,
                           struct dr_err *err);

/* ---- survey.c, survey_spec.c, explain.c, create.c ---- */
enum dr_code sa_survey(void *impl, const char *database, const struct dr_filter *filter,
                       struct dr_survey *survey, struct dr_err *err);
enum dr_code sa_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                            struct dr_err *err);
/* Facts of one table into a zeroed collection; `warning` collects what a person should know. */
enum dr_code sa_describe(struct sa_store *s, struct sa_table *t, struct dr_arena *a,
                         struct dr_collection *out, struct dr_str *warning, struct dr_err *err);
void sa_warn(struct dr_str *warning, const char *text);
struct sa_explained {
    char plan[160];
    bool uses_index;
    bool is_narrowed;     /* the conditions give a range of the walked index */
    bool has_other_index; /* they give a range of another, which the server reads and sorts */
    int64_t estimate;
    int64_t cost; /* comparable between the indexes of one table */
};
/* What the server would do with the expression alone, if it had to use this index. */
enum dr_code sa_try_index(struct sa_store *s, const struct sa_walk *w, const struct sa_index *x,
                          struct sa_explained *out, struct dr_err *err);
/* An index that finds the selected rows in any order. *out stays NULL if there is none. */
enum dr_code sa_find_listing(struct sa_store *s, const struct sa_walk *w,
                             const struct sa_index **out, struct dr_err *err);
/* Sets c->serving_index for c->filter. */
enum dr_code sa_survey_listing(struct sa_store *s, struct sa_table *t, struct dr_arena *a,
                               struct dr_collection *c, struct dr_err *err);
enum dr_code sa_explain(struct sa_store *s, const struct sa_walk *w, const struct dr_value *at,
                        struct sa_explained *out, struct dr_err *err);
/* Sets *out to NULL and adds a warning if the table cannot be recreated exactly. */
enum dr_code sa_create_text(struct sa_store *s, const struct sa_table *t, struct dr_arena *a,
                            const char **out, struct dr_str *warning, struct dr_err *err);

/* ---- partition_*.c ---- */
extern const struct dr_partition_ops sa_partition_ops;
/* {"dropped": [{"rows", "partition"}], "kept": [{"name", "why"}], "why_none", "detached"}. The
 * caller owns *out, also after a failure. */
enum dr_code sa_survey_partitions(struct sa_store *s, const struct sa_walk *w, json_t **out,
                                  struct dr_err *err);

/* ---- command.c, identity.c ---- */

/* Sets *out to dr_collection.drop_refusal, or leaves it alone. */
enum dr_code sa_find_drop_refusal(struct sa_store *s, const struct sa_table *t, struct dr_arena *a,
                                  const char **out, struct dr_err *err);
enum dr_code sa_identify(void *impl, const char *node, struct dr_store_identity *out,
                         struct dr_err *err);
enum dr_code sa_command(void *impl, const char *node, const struct dr_store_command *first,
                        struct dr_err *err);

/* ---- health.c, brake.c ---- */
enum sa_brake {
    SA_BRAKE_LAG = 1 << 0,
    SA_BRAKE_HISTORY = 1 << 1,
    SA_BRAKE_SLOTS = 1 << 2,
    SA_BRAKE_VACUUM = 1 << 3,
    SA_BRAKE_HORIZON = 1 << 4,
    SA_BRAKE_WAITS = 1 << 5,
    SA_BRAKE_FLOW = 1 << 6,
};
/* What was read; -1 where there is nothing to read. */
struct sa_vitals {
    bool is_read_only;
    bool is_replica_down; /* a replica that cannot be asked, or does not replicate */
    char replica[96];     /* the worst one, for the message */
    char why_down[160];
    bool is_standby; /* found in pg_stat_replication, not named in the URL */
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
enum { SA_LOCK_WAITS_MAX = 20 };
/* Pure: may work go on? */
void sa_judge(const struct sa_vitals *v, const struct sa_store *limits, struct dr_health *out);
enum dr_code sa_read_vitals(struct sa_store *s, struct sa_vitals *out, struct dr_err *err);
enum dr_code sa_health(void *impl, const char *node, struct dr_health *out, struct dr_err *err);
void sa_add_blind(const struct sa_store *s, struct dr_str *warning);

#endif
