/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of adapters/sqlite share: connections, facts of a table, statements and rows. */
#pragma once

#include "base/set.h"
#include "base/sqlite.h"
#include "base/str.h"
#include "sql/db/script.h"
#include "sql/legal/legal.h"
#include "sql/rows/batch.h"
#include "sql/select/purge_spec.h"
#include "sql/table/guard.h"
#include "sql/walk/key_list.h"
#include "sql/walk/transaction.h"
#include "store/store.h"

constexpr int SQLITE_STATEMENTS_MAX = 16;
constexpr int SQLITE_TABLES_MAX = 8;
constexpr int64_t SQLITE_BUSY_MS = 5000;
constexpr int SQLITE_SLICE_COLUMNS = 1000;

/* How a survey lists an INTEGER PRIMARY KEY, which needs no index. SQLite reserves the prefix. */
#define SQLITE_ROWID_INDEX "sqlite_rowid"

/* SQLite's affinities: they convert the other side of a comparison, see where.c. */
enum sqlite_affinity {
    SQLITE_AFF_NONE,
    SQLITE_AFF_TEXT,
    SQLITE_AFF_NUMERIC,
    SQLITE_AFF_INTEGER,
    SQLITE_AFF_REAL
};

struct sqlite_column {
    const char *name;
    const char *quoted; /* "name", ready for SQL */
    enum sqlite_affinity affinity;
    bool is_generated;
    bool is_archived; /* all but virtual generated columns */
};

/* Something a row is ordered or found by: a column or the rowid. */
struct sqlite_ref {
    const char *sql;
    enum sqlite_affinity affinity;
    bool is_binary; /* compared by bytes, whatever collation the column declares */
    int column;     /* index in sqlite_open_table.column, -1: the rowid */
};

/* Facts of one table on one node, as of schema_version. */
struct sqlite_open_table {
    struct dr_arena *arena; /* owns everything here, the struct too */
    const struct dr_sql_table *described;
    const char *name;
    const char *quoted;
    int64_t schema_version;
    uint32_t column_count;
    uint32_t archived_count;
    struct sqlite_column *column;
    bool is_view;
    bool is_virtual;
    bool is_without_rowid;
    const char *rowid; /* how SQL can name the rowid; NULL: it cannot, or there is none */
    int rowid_column;  /* the INTEGER PRIMARY KEY column, -1: none */
    uint32_t id_count; /* 1 for rowid tables, else the primary key's columns */
    struct sqlite_ref *id;
    uint32_t index_count;
    struct dr_index *index;
    const char *schema_text; /* for dr_batch.schema */
    struct dr_sql_legal legal;
    uint32_t declared_key_count;
    uint32_t *declared_key; /* places in an archived row */
};

struct sqlite_cached {
    char *text;
    sqlite3_stmt *st;
    uint64_t used_at;
};

struct sqlite_node {
    char *name;
    char *path;
    struct dr_sqlite sql; /* sql.db NULL: not open yet */
    struct dr_sqldb *db;  /* the same, for scripts; they also run in the transactions of node.c */
    const struct dr_sqldb_guards *guards; /* for `db`; or NULL */
    struct sqlite_cached statement[SQLITE_STATEMENTS_MAX];
    uint64_t clock; /* for evicting the least recently used statement */
    struct sqlite_open_table *table[SQLITE_TABLES_MAX];
    uint32_t table_next;
    uint64_t writes; /* transactions this handle began: data_version does not count our own */
    /* A mark names one state of the file as this connection saw it; see sqlite_node_version(). */
    uint64_t token;
    uint64_t mark_writes;
    int64_t mark_version;
    struct dr_sql_loader *loader; /* NULL until it is needed */
    struct sqlite_old_twins {
        uint64_t range;              /* whose frames were seen */
        struct dr_set hashes;        /* of the values */
        struct copies *copies;       /* by the index of the hash */
    } old_twins;                     /* see format_1_twins.c */
    struct dr_key_list keys;         /* of a listed walk */
    struct sqlite_twins *twins;      /* see twins.c */
    struct dr_sqldb_refusal refusal; /* see driver.c */
    dr_mono_ms deadline;             /* of dr_sqldb_limit_time */
    struct dr_legal_holds *holds;    /* NULL until there are any */
};

struct sqlite_store {
    bool is_plain;
    struct sqlite_node *layout; /* NULL for a plain file */
    char *path;
    uint32_t node_count;
    struct sqlite_node **node;
    const struct dr_sqldb_guards *guards; /* for each node; or NULL */
};

/* A cached statement that is stepped directly, for loops over the rows of a batch. Its failures
 * stick in its script. */
struct sqlite_statement {
    struct sqlite_node *node;
    struct dr_sql_script *script;
    sqlite3_stmt *st;
};

/* ---- driver.c ---- */
void sqlite_node_wrap(struct sqlite_node *n); /* sets n->db */

/* ---- node.c: connections, cached statements, transactions ---- */
struct sqlite_node *sqlite_node_create(const char *name, const char *path);
void sqlite_node_destroy(struct sqlite_node *n); /* accepts NULL */
/* The node by name, connected. DR_NOT_FOUND when the layout does not have it. */
enum dr_code sqlite_node_find(struct sqlite_store *s, const char *name, struct sqlite_node **out,
                              struct dr_err *err);
enum dr_code sqlite_node_open(struct sqlite_node *n, struct dr_err *err);
/* Opens it unless it is open, and names the node in a failure. */
enum dr_code sqlite_node_connect(struct sqlite_node *n, struct dr_err *err);
/* Connects again if another file has taken the node's path. Not inside a transaction. */
enum dr_code sqlite_node_follow_path(struct sqlite_node *n, struct dr_err *err);
/* quotes.c: a statement for the caller to finalize. DR_INPUT if a second one follows it. */
enum dr_code sqlite_prepare_once(struct sqlite_node *n, const char *text, sqlite3_stmt **out,
                                 struct dr_err *err);
bool sqlite_is_empty(const char *text); /* it has only comments and semicolons */
/* A cached statement, reset and without bindings; give it back with sqlite_done(). */
enum dr_code sqlite_prepare(struct sqlite_node *n, const char *text, sqlite3_stmt **out,
                            struct dr_err *err);
void sqlite_done(sqlite3_stmt *st); /* accepts NULL */
enum dr_code sqlite_begin_read(struct sqlite_node *n, struct dr_err *err);
void sqlite_end_read(struct sqlite_node *n);
enum dr_code sqlite_begin_write(struct sqlite_node *n, struct dr_err *err);
/* DR_UNKNOWN when the outcome cannot be told; rolled back on every failure. */
enum dr_code sqlite_commit(struct sqlite_node *n, struct dr_err *err);
/* A PRAGMA that every batch asks for; unlike a script's, it stays prepared. */
enum dr_code sqlite_read_pragma(struct sqlite_node *n, const char *text, int64_t *out,
                                struct dr_err *err);
/* The mark of a table in the file's state; call inside a transaction. Equal marks of one handle
 * mean that nobody has committed anything to the file between the two calls. 0 stands for no mark.
 */
enum dr_code sqlite_node_version(struct sqlite_node *n, const char *table, uint64_t *out,
                                 struct dr_err *err);
/* A collection's table: "db.name" on a shard, the part after "main." in a plain file. */
enum dr_code sqlite_table_name(const struct sqlite_store *s, const char *collection,
                               const char **out, struct dr_err *err);
/* The epoch of a collection's layout. A plain file has no layout that could change: always 1. */
enum dr_code sqlite_epoch(void *impl, const char *collection, uint64_t *out, struct dr_err *err);

/* ---- table.c: facts of a table ---- */
/* Borrowed until the next call for this node. DR_NOT_FOUND when there is no such table. */
enum dr_code sqlite_table_get(struct sqlite_node *n, const char *name,
                              const struct sqlite_open_table **out, struct dr_err *err);
/* As before, and refuses what cannot be walked or changed (views, virtual tables, no identity). */
enum dr_code sqlite_table_usable(struct sqlite_node *n, const char *name,
                                 const struct sqlite_open_table **out, struct dr_err *err);
bool sqlite_has_hidden_rowid(const struct sqlite_open_table *t);
void sqlite_table_destroy(struct sqlite_open_table *t);
int sqlite_column_find(const struct sqlite_open_table *t,
                       const char *name); /* -1: no such column */
char *sqlite_quote(struct dr_arena *a, const char *name);

/* ---- rows.c: values in and out, identities, encoded rows ---- */
void sqlite_add_value(struct dr_sql_script *x, const struct dr_value *v); /* as a parameter */
enum dr_code sqlite_bind(struct sqlite_node *n, sqlite3_stmt *st, const struct dr_value *value,
                         size_t count, struct dr_err *err);
/* `count` result columns from `first` on, borrowed until the next step. */
enum dr_code sqlite_read_columns(struct sqlite_node *n, sqlite3_stmt *st, int first, uint32_t count,
                                 struct dr_value *out, struct dr_err *err);

/* Takes the text and the parameters of the script's next statement. */
struct sqlite_statement sqlite_statement(struct sqlite_node *n, struct dr_sql_script *x);

static inline void dr_auto_statement(struct sqlite_statement *s)
{
    sqlite_done(s->st);
}

/* Makes it start again, with these parameters. */
void sqlite_rewind(const struct sqlite_statement *s, const struct dr_value *value, size_t count);
bool sqlite_next(const struct sqlite_statement *s); /* false at the end, and after a failure */
enum dr_code sqlite_read(const struct sqlite_statement *s, int first, uint32_t count,
                         struct dr_value *out);
/* Runs a statement without rows again, and sets the script's `count`. */
enum dr_code sqlite_run(const struct sqlite_statement *s, const struct dr_value *value,
                        size_t count);

/* Values of an item's key, checked against the table's identity. */
enum dr_code sqlite_key_decode(const struct sqlite_open_table *t, const struct dr_item *item,
                               struct dr_value *id, struct dr_err *err);
void sqlite_add_identity_where(struct dr_sql_script *x, const struct sqlite_open_table *t,
                               const struct dr_value *id);
/* Looks one row up by identity, and copies all of its columns, generated ones too, into the arena.
 * False if there is no such row, and after a failure. */
bool sqlite_row_fetch(struct sqlite_node *n, struct dr_sql_script *x,
                      const struct sqlite_open_table *t, const struct dr_value *id,
                      struct dr_arena *a, struct dr_value *value);
/* Encode a row: `value` holds all columns in table order. */
void sqlite_row_encode(const struct sqlite_open_table *t, const struct dr_value *id,
                       const struct dr_value *value, struct dr_value *scratch, struct dr_str *out);

/* The foreign keys that refer to a walk's table. Each text may be NULL. */
struct sqlite_references {
    const char *none;           /* condition: nothing refers to this row */
    const char *none_elsewhere; /* the same for other tables only */
    const char *tables;         /* their names */
    bool is_tree;
};

/* ---- where.c: conditions ---- */
struct sqlite_walk {
    const struct sqlite_open_table *table;
    const char *index;      /* INDEXED BY, quoted; NULL: the table's own tree or the planner */
    const char *index_name; /* the same without quotes */
    bool is_own_tree;       /* NOT INDEXED: the order is the table's own */
    bool is_listed;         /* the index only finds the rows: see sql/walk/key_list.h */
    uint32_t ref_count;     /* what rows are ordered by, identity last */
    uint32_t key_count;     /* how many of them are the range's key */
    struct sqlite_ref *ref;
    int hashed_column;    /* the field whose hash is stored, -1 */
    const char *where;    /* an expression that a person wrote, or NULL */
    bool is_fixed;        /* as in its dr_purge_spec */
    struct dr_bound last; /* the walk ends with rows that begin with this; parts 0: open */
    struct sqlite_references references;
};
/* The rows after a position and before a bound, as a series of simple queries. */
struct sqlite_span {
    const struct dr_value *low; /* a prefix of a position in the order; may be empty */
    uint32_t low_count;
    bool is_low_inside; /* rows that begin with `low` belong to it */
    bool has_up;
    uint32_t up_count;
    bool is_up_inside; /* rows that begin with `up` belong to it */
    struct dr_value up[DR_KEY_PARTS_MAX];
};
uint32_t sqlite_span_segments(const struct sqlite_span *s);
/* Adds the conditions of segment `number`. False if it must be empty. */
bool sqlite_add_segment(struct dr_sql_script *x, const struct sqlite_walk *w,
                        const struct sqlite_span *s, uint32_t number, bool *is_first);
void sqlite_add_filter(struct dr_sql_script *x, const struct sqlite_open_table *t,
                       const struct dr_filter *f, bool *is_first);
void sqlite_add_ref(struct dr_sql_script *x, const struct sqlite_ref *r, bool with_plus);

/* ---- spec.c: rows selected by an expression ---- */
enum dr_code sqlite_spec_parse(const char *text, struct dr_arena *a, struct dr_purge_spec *out,
                               struct dr_err *err);
/* Whether the spec's key names the rowid rather than a column. */
bool sqlite_is_rowid(const struct sqlite_open_table *t, const struct dr_purge_spec *spec);
void sqlite_add_where(struct dr_sql_script *x, const struct sqlite_walk *w, bool *is_first);

/* Sets w->references, if an expression or a filter selects the rows. */
void sqlite_plan_references(struct sqlite_walk *w, bool has_filter, struct dr_arena *a);
/* How many of the rows that the expression and the filter select other tables refer to. */
uint64_t sqlite_count_referenced(struct dr_sql_script *x, const struct sqlite_walk *w,
                                 const struct dr_filter *f);
/* For each of `count` identities: whether the row exists and meets the condition. */
enum dr_code sqlite_find_meeting(struct sqlite_node *n, struct dr_sql_script *x,
                                 const struct sqlite_open_table *t, const char *condition,
                                 const struct dr_value *id, uint64_t count, bool *meets_out);
/* Sets c->serving_index for c->filter, in the arena. */
enum dr_code sqlite_survey_listing(struct sqlite_node *n, const struct sqlite_open_table *t,
                                   struct dr_arena *a, struct dr_collection *c, struct dr_err *err);
enum dr_code sqlite_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                struct dr_err *err);

/* ---- walk.c: order, scan, count ---- */
/* The statement of a walk that begins after `at` (NULL: at the start), for EXPLAIN. */
enum dr_code sqlite_add_explain(struct dr_sql_script *x, const struct sqlite_walk *w,
                                const struct dr_value *at);
/* order.c: everything about how to walk the range; `a` owns the parts. */
enum dr_code sqlite_walk_plan(struct sqlite_store *s, struct sqlite_node *n,
                              const struct sqlite_open_table *t, const struct dr_range *r,
                              struct dr_arena *a, struct sqlite_walk *out, struct dr_err *err);
/* Is this row (all columns) of the range and does its filter select it? */
bool sqlite_row_selected(const struct sqlite_walk *w, const struct dr_range *r,
                         const struct dr_value *value);
enum dr_code sqlite_filter_check(const struct sqlite_open_table *t, const struct dr_filter *f,
                                 const char *collection, struct dr_err *err);
enum dr_code sqlite_count(void *impl, const struct dr_range *r, uint64_t *out, struct dr_err *err);
enum dr_code sqlite_scan(void *impl, const struct dr_range *r, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err);

/* Gives `row` the archived columns of each row that could be identical to one of the walk. */
enum dr_code sqlite_walk_rows(struct sqlite_node *n, const struct sqlite_walk *w,
                              const struct dr_range *r, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err);

/* ---- legal.c ---- */
extern const struct dr_legal_ops sqlite_legal_ops;
enum dr_code sqlite_read_legal(struct sqlite_node *n, struct sqlite_open_table *t,
                               struct dr_err *err);
/* How many rows the expression and the filter (both may be NULL) select among the held ones. */
uint64_t sqlite_count_held(struct sqlite_node *n, struct dr_sql_script *x,
                           const struct sqlite_walk *w, const struct dr_filter *f);

/* ---- twins.c ---- */
/* Completes the rows without a key of a batch that was just read, in the same transaction. */
enum dr_code sqlite_twins_note(struct sqlite_node *n, const struct sqlite_walk *w,
                               const struct dr_range *r, const struct dr_cursor *from,
                               struct dr_batch *batch, struct dr_err *err);
void sqlite_twins_forget(struct sqlite_node *n);

/* ---- restore.c, format_1*.c ---- */
enum dr_code sqlite_restore(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                            struct dr_tally *tally, struct dr_err *err);
/* Masks the items without has_stayed, inside a transaction. */
enum dr_code sqlite_mask_rows(struct sqlite_store *s, struct sqlite_node *n,
                              const struct dr_range *r, const struct dr_batch *batch,
                              struct dr_err *err);
/* The probe of items that have values, inside a transaction. */
enum dr_code sqlite_probe_rows(struct sqlite_store *s, struct sqlite_node *n,
                               const struct dr_range *r, const struct dr_batch *batch,
                               struct dr_tally *tally, struct dr_err *err);
enum dr_code sqlite_check_undo(void *impl, const struct dr_range *range,
                               struct dr_undo_check *check, struct dr_err *err);
/* Sets the twins of decoded rows of format 1 that end with a rowid. */
enum dr_code sqlite_guess_twins(struct sqlite_node *n, const struct sqlite_open_table *t,
                                struct dr_sql_batch *b, struct dr_err *err);
enum dr_code sqlite_decode_format_1(struct sqlite_node *n, struct dr_sql_batch *b,
                                    struct dr_err *err);

/* ---- update.c ---- */
/* Updates the items of r->updated without has_stayed, inside a transaction. */
enum dr_code sqlite_update_rows(struct sqlite_store *s, struct sqlite_node *n,
                                const struct dr_range *r, struct dr_err *err);
enum dr_code sqlite_take(void *impl, const struct dr_range *r, struct dr_take *take,
                         struct dr_err *err);

/* ---- change.c, layout.c, command.c ---- */
/* Deletes what it can of the batch in the caller's transaction, and sets has_stayed. */
enum dr_code sqlite_delete_for_rehearsal(struct sqlite_store *s, const struct dr_range *r,
                                         const struct dr_batch *batch, struct dr_err *err);
enum dr_code sqlite_erase(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err);
enum dr_code sqlite_probe(void *impl, const struct dr_range *r, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err);
enum dr_code sqlite_survey(void *impl, const char *database, const struct dr_filter *filter,
                           struct dr_survey *survey, struct dr_err *err);
/* One table of a plain file, as a survey with one collection; DR_NOT_FOUND without it. */
enum dr_code sqlite_survey_one(struct sqlite_store *s, const char *table, struct dr_survey *survey,
                               struct dr_err *err);
/* The hash column of a hashed collection, into the arena. */
enum dr_code sqlite_hash_column(struct sqlite_store *s, const char *collection, struct dr_arena *a,
                                const char **out, struct dr_err *err);
enum dr_code sqlite_command(void *impl, const char *node, const struct dr_store_command *first,
                            struct dr_err *err);
enum dr_code sqlite_can_run(void *impl, const char *node, const struct dr_store_command *c,
                            bool is_now, struct dr_err *err);
