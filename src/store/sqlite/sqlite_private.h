/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of store/sqlite share: connections, facts of a table, queries and rows. */
#ifndef DR_STORE_SQLITE_SQLITE_PRIVATE_H
#define DR_STORE_SQLITE_SQLITE_PRIVATE_H

#include "base/sql.h"
#include "base/str.h"
#include "store/sql_guard.h"
#include "store/sql_legal.h"
#include "store/sql_text/purge_spec.h"
#include "store/sql_walk/key_list.h"
#include "store/sql_walk/sql_batch.h"
#include "store/store.h"

enum { SQ_STATEMENTS_MAX = 16, SQ_TABLES_MAX = 8, SQ_BUSY_MS = 5000, SQ_SLICE_COLUMNS = 1000 };

/* How a survey lists an INTEGER PRIMARY KEY, which needs no index. SQLite reserves the prefix. */
#define SQ_ROWID_INDEX "sqlite_rowid"

/* SQLite's affinities: they convert the other side of a comparison, see where.c. */
enum sq_affinity { SQ_AFF_NONE, SQ_AFF_TEXT, SQ_AFF_NUMERIC, SQ_AFF_INTEGER, SQ_AFF_REAL };

struct sq_column {
    const char *name;
    const char *quoted; /* "name", ready for SQL */
    enum sq_affinity affinity;
    bool is_generated;
    bool is_archived; /* all but virtual generated columns */
};

/* Something a row is ordered or found by: a column or the rowid. */
struct sq_ref {
    const char *sql;
    enum sq_affinity affinity;
    bool is_binary; /* compared by bytes, whatever collation the column declares */
    int column;     /* index in sq_table.column, -1: the rowid */
};

/* Facts of one table on one node, as of schema_version. */
struct sq_table {
    struct dr_arena *arena; /* owns everything here, the struct too */
    const struct dr_sql_table *described;
    const char *name;
    const char *quoted;
    int64_t schema_version;
    uint32_t column_count;
    uint32_t stored_count; /* columns that are not generated */
    uint32_t archived_count;
    struct sq_column *column;
    bool is_view;
    bool is_virtual;
    bool is_without_rowid;
    const char *rowid; /* how SQL can name the rowid; NULL: it cannot, or there is none */
    int rowid_column;  /* the INTEGER PRIMARY KEY column, -1: none */
    uint32_t id_count; /* 1 for rowid tables, else the primary key's columns */
    struct sq_ref *id;
    uint32_t index_count;
    struct dr_index *index;
    const char *schema_text; /* for dr_batch.schema */
    struct dr_sql_legal legal;
    uint32_t declared_key_count;
    uint32_t *declared_key; /* places in an archived row */
};

struct sq_statement {
    char *text;
    sqlite3_stmt *st;
    uint64_t used_at;
};

struct sq_node {
    char *name;
    char *path;
    struct dr_sql sql; /* sql.db NULL: not open yet */
    struct sq_statement statement[SQ_STATEMENTS_MAX];
    uint64_t clock; /* for evicting the least recently used statement */
    struct sq_table *table[SQ_TABLES_MAX];
    uint32_t table_next;
    uint64_t writes; /* transactions this handle began: data_version does not count our own */
    /* A mark names one state of the file as this connection saw it; see sq_node_mark(). */
    uint64_t mark;
    uint64_t mark_writes;
    int64_t mark_version;
    struct dr_sqldb *db; /* this and the loader: see sq_node_open_loader */
    struct dr_sql_loader *loader;
    struct sq_old_twins *old_twins;  /* see format_1_twins.c */
    struct dr_key_list keys;         /* of a listed walk */
    struct sq_twins *twins;          /* see twins.c */
    struct dr_sqldb_refusal refusal; /* see driver.c */
    struct dr_legal_holds *holds;    /* NULL until there are any */
};

struct sq_store {
    bool is_plain;
    struct dr_sql layout; /* plain file: unused after opening, node[0] has the connection */
    char *path;
    uint32_t node_count;
    struct sq_node **node;
};

/* Text of a query with the values to bind, in order. Values are borrowed. */
struct sq_query {
    struct dr_str text;
    struct dr_value *bind;
    uint32_t bind_count;
    size_t bind_room;
    bool is_short;
};

/* ---- driver.c ---- */
/* The node as a connection of sqldb.h, to be closed before the node is destroyed. Its statements
 * also run inside a transaction of sq_begin_write(). */
enum dr_code sq_node_wrap(struct sq_node *n, struct dr_sqldb **out, struct dr_err *err);

/* ---- node.c: connections, cached statements, transactions ---- */
struct sq_node *sq_node_create(const char *name, const char *path);
void sq_node_destroy(struct sq_node *n); /* accepts NULL */
/* The node by name, connected. DR_NOT_FOUND when the layout does not have it. */
enum dr_code sq_node_find(struct sq_store *s, const char *name, struct sq_node **out,
                          struct dr_err *err);
enum dr_code sq_connect(struct dr_sql *sql, const char *path, struct dr_err *err);
enum dr_code sq_node_connect(struct sq_node *n, struct dr_err *err);
/* Sets n->db and n->loader, which last as long as the connection. */
enum dr_code sq_node_open_loader(struct sq_node *n, struct dr_err *err);
/* Connects again if another file has taken the node's path. Not inside a transaction. */
enum dr_code sq_node_follow_path(struct sq_node *n, struct dr_err *err);
/* A cached statement, reset and without bindings; give it back with sq_done(). */
enum dr_code sq_prepare(struct sq_node *n, const char *text, sqlite3_stmt **out,
                        struct dr_err *err);
void sq_done(sqlite3_stmt *st); /* accepts NULL */
enum dr_code sq_begin_read(struct sq_node *n, struct dr_err *err);
void sq_end_read(struct sq_node *n);
enum dr_code sq_begin_write(struct sq_node *n, struct dr_err *err);
/* DR_UNKNOWN when the outcome cannot be told; rolled back on every failure. */
enum dr_code sq_commit(struct sq_node *n, struct dr_err *err);
/* The mark of a table in the file's state; call inside a transaction. Equal marks of one handle
 * mean that nobody has committed anything to the file between the two calls. 0 stands for no mark.
 */
enum dr_code sq_node_mark(struct sq_node *n, const char *table, uint64_t *out, struct dr_err *err);
/* A collection's table: "db.name" on a shard, the part after "main." in a plain file. */
enum dr_code sq_table_name(const struct sq_store *s, const char *collection, const char **out,
                           struct dr_err *err);
/* The epoch of a collection's layout. A plain file has no layout that could change: always 1. */
enum dr_code sq_epoch(struct sq_store *s, const char *collection, uint64_t *out,
                      struct dr_err *err);

/* ---- table.c: facts of a table ---- */
/* Borrowed until the next call for this node. DR_NOT_FOUND when there is no such table. */
enum dr_code sq_table_get(struct sq_node *n, const char *name, const struct sq_table **out,
                          struct dr_err *err);
/* As before, and refuses what cannot be walked or changed (views, virtual tables, no identity). */
enum dr_code sq_table_usable(struct sq_node *n, const char *name, const struct sq_table **out,
                             struct dr_err *err);
bool sq_has_hidden_rowid(const struct sq_table *t);
void sq_table_destroy(struct sq_table *t);
int sq_column_find(const struct sq_table *t, const char *name); /* -1: no such column */
char *sq_quote(struct dr_arena *a, const char *name);

/* ---- rows.c: values in and out, identities, encoded rows ---- */
void sq_query_init(struct sq_query *q);
void sq_query_fini(struct sq_query *q);
void sq_query_bind(struct sq_query *q, const struct dr_value *v); /* adds "?" and the value */
/* Prepare the query and bind its values. */
enum dr_code sq_query_start(struct sq_node *n, const struct sq_query *q, sqlite3_stmt **out,
                            struct dr_err *err);
enum dr_code sq_bind(struct sq_node *n, sqlite3_stmt *st, int at, const struct dr_value *v,
                     struct dr_err *err);
/* A result column, borrowed until the next step. */
enum dr_code sq_column_value(struct sq_node *n, sqlite3_stmt *st, int at, struct dr_value *out,
                             struct dr_err *err);
/* Values of an item's key, checked against the table's identity. */
enum dr_code sq_key_decode(const struct sq_table *t, const struct dr_item *item,
                           struct dr_value *id, struct dr_err *err);
void sq_add_identity_where(const struct sq_table *t, struct sq_query *q, const struct dr_value *id);
/* Look one row up by identity. With `all`, value[column_count] of every column, generated ones too.
 * The values are copied into the arena. */
enum dr_code sq_row_fetch(struct sq_node *n, const struct sq_table *t, const struct dr_value *id,
                          struct dr_arena *a, struct dr_value *value, bool *found_out,
                          struct dr_err *err);
/* Encode a row: `value` holds all columns in table order. */
void sq_row_encode(const struct sq_table *t, const struct dr_value *id,
                   const struct dr_value *value, struct dr_value *scratch, struct dr_str *out);

/* The foreign keys that refer to a walk's table. Each text may be NULL. */
struct sq_references {
    const char *none;           /* condition: nothing refers to this row */
    const char *none_elsewhere; /* the same for other tables only */
    const char *tables;         /* their names */
    bool is_tree;
};

/* ---- where.c: conditions ---- */
struct sq_walk {
    const struct sq_table *table;
    const char *index;      /* INDEXED BY, quoted; NULL: the table's own tree or the planner */
    const char *index_name; /* the same without quotes */
    bool is_own_tree;       /* NOT INDEXED: the order is the table's own */
    bool is_listed;         /* the index only finds the rows: see ../key_list.h */
    uint32_t ref_count;     /* what rows are ordered by, identity last */
    uint32_t key_count;     /* how many of them are the range's key */
    struct sq_ref *ref;
    int hashed_column;    /* the field whose hash is stored, -1 */
    const char *where;    /* an expression that a person wrote, or NULL */
    struct dr_bound last; /* the walk ends with rows that begin with this; parts 0: open */
    struct sq_references references;
};
/* The rows after a position and before a bound, as a series of simple queries. */
struct sq_span {
    const struct dr_value *low; /* a prefix of a position in the order; may be empty */
    uint32_t low_count;
    bool is_low_inside; /* rows that begin with `low` belong to it */
    bool has_up;
    uint32_t up_count;
    bool is_up_inside; /* rows that begin with `up` belong to it */
    struct dr_value up[DR_KEY_PARTS_MAX];
};
uint32_t sq_span_segments(const struct sq_span *s);
/* Adds the conditions of segment `number`. False if it must be empty. */
bool sq_add_segment(struct sq_query *q, const struct sq_walk *w, const struct sq_span *s,
                    uint32_t number, bool *is_first);
void sq_add_filter(struct sq_query *q, const struct sq_table *t, const struct dr_filter *f,
                   bool *is_first);
void sq_add_ref(struct sq_query *q, const struct sq_ref *r, bool with_plus);

/* ---- spec.c: rows selected by an expression ---- */
enum dr_code sq_spec_parse(const char *text, struct dr_arena *a, struct dr_purge_spec *out,
                           struct dr_err *err);
/* Whether the spec's key names the rowid rather than a column. */
bool sq_is_rowid(const struct sq_table *t, const struct dr_purge_spec *spec);
void sq_add_where(struct sq_query *q, const struct sq_walk *w, bool *is_first);
/* Does the row with this identity match the walk's expression? */
enum dr_code sq_where_matches(struct sq_node *n, const struct sq_walk *w, const struct dr_value *id,
                              bool *out, struct dr_err *err);
/* Sets w->references, if an expression or a filter selects the rows. */
enum dr_code sq_plan_references(struct sq_walk *w, bool has_filter, struct dr_arena *a,
                                struct dr_err *err);
/* How many of the rows that the expression and the filter select other tables refer to. */
enum dr_code sq_count_referenced(struct sq_node *n, const struct sq_walk *w,
                                 const struct dr_filter *f, uint64_t *out, struct dr_err *err);
/* How many selected rows other tables refer to. The caller owns *out. */
enum dr_code sq_survey_references(struct sq_node *n, const struct sq_walk *w, json_t **out,
                                  struct dr_err *err);
/* For each of `count` identities: whether the row exists and nothing refers to it. */
enum dr_code sq_find_unreferenced(struct sq_node *n, const struct sq_walk *w,
                                  const struct dr_value *id, uint64_t count, bool *is_free_out,
                                  struct dr_err *err);
/* Sets c->serving_index for c->filter, in the arena. */
enum dr_code sq_survey_listing(struct sq_node *n, const struct sq_table *t, struct dr_arena *a,
                               struct dr_collection *c, struct dr_err *err);
enum dr_code sq_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                            struct dr_err *err);

/* ---- walk.c: order, scan, count ---- */
/* The statement of a walk that begins after `at` (NULL: at the start), for EXPLAIN. */
enum dr_code sq_walk_text(const struct sq_walk *w, const struct dr_value *at, struct sq_query *q,
                          struct dr_err *err);
/* order.c: everything about how to walk the range; `a` owns the parts. */
enum dr_code sq_walk_plan(struct sq_store *s, struct sq_node *n, const struct sq_table *t,
                          const struct dr_range *r, struct dr_arena *a, struct sq_walk *out,
                          struct dr_err *err);
/* Is this row (all columns) of the range and does its filter select it? */
bool sq_row_selected(const struct sq_walk *w, const struct dr_range *r,
                     const struct dr_value *value);
enum dr_code sq_filter_check(const struct sq_table *t, const struct dr_filter *f,
                             const char *collection, struct dr_err *err);
/* Rows of the whole table that the filter (may be NULL) selects. */
enum dr_code sq_count_table(struct sq_node *n, const struct sq_table *t, const struct dr_filter *f,
                            uint64_t *out, struct dr_err *err);
enum dr_code sq_count(void *impl, const struct dr_range *r, uint64_t *out, struct dr_err *err);
enum dr_code sq_scan(void *impl, const struct dr_range *r, const struct dr_budget *budget,
                     const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err);

/* Gives `row` the archived columns of each row that could be identical to one of the walk. */
enum dr_code sq_walk_rows(struct sq_node *n, const struct sq_walk *w, const struct dr_range *r,
                          dr_sqldb_row_fn row, void *arg, struct dr_err *err);

/* ---- legal.c ---- */
extern const struct dr_legal_ops sq_legal_ops;
enum dr_code sq_read_legal(struct sq_node *n, struct sq_table *t, struct dr_err *err);
/* How many rows the expression and the filter (both may be NULL) select among the held ones. */
enum dr_code sq_count_held(struct sq_node *n, const struct sq_walk *w, const struct dr_filter *f,
                           uint64_t *out, struct dr_err *err);

/* ---- twins.c ---- */
/* Completes the rows without a key of a batch that was just read, in the same transaction. */
enum dr_code sq_twins_note(struct sq_node *n, const struct sq_walk *w, const struct dr_range *r,
                           const struct dr_cursor *from, struct dr_batch *batch,
                           struct dr_err *err);
void sq_twins_forget(struct sq_node *n);

/* ---- restore.c, format_1*.c ---- */
enum dr_code sq_restore(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                        struct dr_tally *tally, struct dr_err *err);
/* Masks the items without has_stayed, inside a transaction. */
enum dr_code sq_mask_rows(struct sq_store *s, struct sq_node *n, const struct dr_range *r,
                          const struct dr_batch *batch, struct dr_err *err);
/* The probe of items that have values, inside a transaction. */
enum dr_code sq_probe_rows(struct sq_store *s, struct sq_node *n, const struct dr_range *r,
                           const struct dr_batch *batch, struct dr_tally *tally,
                           struct dr_err *err);
enum dr_code sq_check_undo(void *impl, const struct dr_range *range, struct dr_undo_check *check,
                           struct dr_err *err);
/* Sets the twins of decoded rows of format 1 that end with a rowid. */
enum dr_code sq_guess_twins(struct sq_node *n, const struct sq_table *t, struct dr_sql_batch *b,
                            struct dr_err *err);
enum dr_code sq_decode_format_1(struct sq_node *n, struct dr_sql_batch *b, struct dr_err *err);

/* ---- change.c, layout.c, command.c ---- */
/* Deletes what it can of the batch in the caller's transaction, and sets has_stayed. */
enum dr_code sq_delete_for_rehearsal(struct sq_store *s, const struct dr_range *r,
                                     const struct dr_batch *batch, struct dr_err *err);
enum dr_code sq_erase(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                      struct dr_tally *tally, struct dr_err *err);
enum dr_code sq_probe(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                      struct dr_tally *tally, struct dr_err *err);
enum dr_code sq_survey(void *impl, const char *database, const struct dr_filter *filter,
                       struct dr_survey *survey, struct dr_err *err);
/* One table of a plain file, as a survey with one collection; DR_NOT_FOUND without it. */
enum dr_code sq_survey_one(struct sq_store *s, const char *table, struct dr_survey *survey,
                           struct dr_err *err);
/* The hash column of a hashed collection, into the arena. */
enum dr_code sq_hash_column(struct sq_store *s, const char *collection, struct dr_arena *a,
                            const char **out, struct dr_err *err);
enum dr_code sq_command(void *impl, const char *node, const struct dr_store_command *first,
                        struct dr_err *err);
enum dr_code sq_can_run(void *impl, const char *node, const struct dr_store_command *c, bool is_now,
                        struct dr_err *err);

#endif
