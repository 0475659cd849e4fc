/* SPDX-License-Identifier: Apache-2.0 */
/* The tables that a job reaches, the links between them, and rows of them in memory. */
#ifndef DR_JOBS_SQL_FAMILY_MODEL_PRIVATE_H
#define DR_JOBS_SQL_FAMILY_MODEL_PRIVATE_H

#include "jobs/sql_family/db_private.h"
#include "store/sql_legal.h"
#include "store/sql_rows.h"
#include "store/sql_walk/sql_promise.h"

struct dr_collection;
struct dr_request;
struct dr_spool;
struct dr_step_env;

enum { FAM_TABLES_MAX = 2000 };

struct fam_column {
    const struct dr_sql_table *table;
    const struct dr_sql_column *described;
    const char *name, *quoted;
    const char *collation; /* SQLite: in its first index, or NULL */
    size_t slot;           /* position in a handle */
    bool is_number, is_indexed;
};

struct fam_columns {
    struct fam_column **at;
    size_t count, room;
    const char *text; /* "a", "b" */
};

struct fam_index {
    const struct dr_sql_index *described;
    struct fam_columns columns; /* up to its first expression */
    struct fam_index *next;
};

enum fam_action { FAM_KEEP, FAM_DELETE, FAM_SET_NULL, FAM_SET_DEFAULT };

struct fam_link {
    struct fam_table *parent, *child;
    struct fam_columns to, from; /* of the parent, and of the child */
    struct fam_columns reset;    /* those of `from` that SET NULL or SET DEFAULT changes */
    enum fam_action action;
    const char *when;          /* "", or " AND ..." on the child */
    const json_t *when_values; /* the same as the job has it, or NULL */
    const char *of_tenant;     /* the condition for the tenant's children, or NULL */
    bool is_declared;
    bool is_boundary;         /* keeps the rows of other tenants */
    bool is_guard;            /* keeps the rows that a rollback could not put back */
    bool is_legal;            /* a guard that keeps the rows under legal holds instead */
    uint64_t rows;            /* census: rows first reached this way; FAM_KEEP: parents that stay */
    struct fam_link *next;    /* of the same parent */
    struct fam_link *next_up; /* of the same child */
};

/* The columns of a table that go into a frame. */
struct fam_layout {
    const struct fam_link *reset; /* whose changed rows it is for, or NULL */
    bool is_whole;
    const char *reads; /* for a SELECT or RETURNING */
    json_t *entry;     /* for "tables" of the frame's schema */
    struct fam_columns columns;
    struct fam_layout *next;
};

struct fam_table {
    const char *schema, *name, *quoted, *shown;
    size_t number;
    struct dr_sql_table *described;
    struct fam_column *column; /* one for each of those described */
    struct fam_columns key;    /* may be empty */
    struct fam_columns handle; /* the key and all columns that links refer to */
    struct fam_index *indexes;
    struct fam_link *links, *links_up;
    const char *seed;                   /* the condition that chooses rows of it, or NULL */
    struct dr_sql_condition restorable; /* the rows that a rollback could put back */
    struct dr_sql_legal legal;
    struct fam_layout *layouts;
    uint64_t stamp;
    bool is_kept, is_purged;
    bool is_cyclic;
    size_t component;                  /* shared by the tables of one cycle */
    size_t visit, low;                 /* of the search for cycles */
    struct fam_table *below;           /* on that search's stack */
    uint64_t chosen, kept, held, rows; /* census */
    uint64_t unrestorable, under_hold; /* of the chosen rows; they count as kept */
};

struct fam_rows {
    struct fam_table *table;
    struct dr_value **at; /* texts are terminated */
    size_t count, room;
    struct fam_rows *next;
};

/* Keys that the plan has fixed (keys.c). The seed is then one of the slices, or selects nothing. */
struct fam_slices {
    uint64_t count;
    const struct dr_spool *spool;  /* while planning, */
    const struct dr_step_env *env; /* or in a step */
    uint64_t loaded;
    struct dr_str seed;
};

struct fam_model {
    struct fam_db *db;
    struct dr_arena *arena;
    const char *database;
    const char *zone; /* of the seeds; NULL: UTC */
    struct fam_slices slices;
    struct fam_table *table[FAM_TABLES_MAX];
    size_t table_count;
    struct fam_table *order[FAM_TABLES_MAX]; /* the purged ones, children first */
    size_t order_count;
    bool is_whole;       /* all rows of the chosen tables go; see whole.c */
    json_t *entries;     /* owns those of the layouts */
    json_t *links;       /* NULL until a frame needs them */
    bool has_holds;      /* legal holds concern one of its tables */
    bool may_miss_links; /* the server may hide foreign keys from this user */
};

static inline bool fam_has_own_key(const struct fam_table *t)
{
    return t->key.count > 0 && !t->key.at[0]->described->is_rowid;
}

static inline const char *fam_string(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

static inline uint64_t fam_count(const json_t *object, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

static inline bool fam_flag(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

static inline const char *fam_cell(const struct dr_value *v) /* "" unless it is a text */
{
    return v->data == NULL ? "" : v->data;
}

/* ---- tables.c ---- */

/* The names of the job's tables that have the column; with "", of all. Views may be among them. */
struct fam_rows fam_table_names(const struct fam_model *m, const char *column);
/* NULL if there is no such table, which is not a failure. The caller destroys it. */
struct dr_sql_table *fam_describe(struct fam_db *db, const char *schema, const char *name,
                                  unsigned facts);
/* NULL unless the table has been read already. */
struct fam_table *fam_table_known(const struct fam_model *m, const char *schema, const char *name);
/* Reads a table once. NULL if there is none, which is not a failure. */
struct fam_table *fam_table_find(struct fam_model *m, const char *schema, const char *name);
uint64_t fam_table_stamp(struct fam_db *db, const char *schema, const char *name);
/* Both return NULL if there is no such column; the second also fails. */
struct fam_column *fam_column_find(const struct fam_table *t, const char *name);
struct fam_column *fam_column_need(struct fam_db *db, const struct fam_table *t, const char *name);
bool fam_columns_have(const struct fam_columns *list, const struct fam_column *c);
bool fam_columns_start_with(const struct fam_columns *list, const struct fam_columns *start);
void fam_columns_add(struct fam_db *db, struct fam_columns *list, struct fam_column *c);

/* ---- model.c, order.c, guard.c ---- */

/* Reads what a resolved job reaches, and borrows the job. NULL after a failure. */
struct fam_model *fam_model_create(struct fam_db *db, const json_t *job);
void fam_model_destroy(struct fam_model *m);
/* The tables of today's schema, without links, so that no table of the job need exist. */
struct fam_model *fam_model_create_bare(struct fam_db *db, const json_t *job);
/* "name" or "schema.name". NULL if there is none, which is not a failure. */
struct fam_table *fam_model_table(struct fam_model *m, const char *name);
/* Whether the job chooses rows of the table, or of the one that it is a partition of. */
bool fam_is_chosen_child(const struct fam_model *m, const struct dr_sql_foreign_key *k);
void fam_model_order(struct fam_model *m);
/* Whether the link's SET NULL or SET DEFAULT changes no key and breaks no NOT NULL. */
bool fam_can_reset(const struct fam_link *l);
/* Refuses tables whose rows cannot be deleted or put back faithfully. */
void fam_model_guard(const struct fam_model *m, const json_t *job);
/* A hash of the tables, their keys and their links. */
const char *fam_model_shape(const struct fam_model *m);

/* ---- heirs.c ---- */

void fam_heirs_seed(struct fam_model *m, const struct fam_table *t);
/* Whether `other`, which may be NULL, inherits from the table and the job deals with its rows. */
bool fam_heirs_cover(const struct fam_table *t, const struct fam_table *other);

/* ---- legal.c ---- */

void fam_legal_read(struct fam_model *m, struct fam_table *t); /* when all links are known */
const char *fam_unheld(struct fam_db *db, const struct fam_table *t, const char *condition);
/* Adds the held rows of the table's present seed to t->under_hold. */
void fam_legal_count_seed(struct fam_db *db, struct fam_table *t);
/* After fam_census_choose: the chosen rows that stay because of legal holds. */
uint64_t fam_legal_total(const struct fam_model *m);

/* ---- layout.c ---- */

/* Whole rows or only handles; with `reset`, at least the columns of that link. Never NULL. */
const struct fam_layout *fam_layout_of(struct fam_model *m, struct fam_table *t,
                                       const struct fam_link *reset, bool is_whole);

/* ---- links.c ---- */

/* [{"child": END, "parent": END, "enforced", "purged", "ignores_case", "resets", "when"}], where
 * END is {"schema", "table", "columns"}. Release it with json_decref. */
json_t *fam_links_json(struct fam_model *m, const json_t *job);
bool fam_end_is(const json_t *end, const char *schema, const char *table);
/* Gives today's links the names that were archived, by the rollback's options. */
void fam_links_rename_back(struct fam_db *db, json_t *links, const json_t *fit);

/* ---- census.c ---- */

/* Narrows a condition to the rows that are not held, and that a rollback could put back. */
const char *fam_erasable(struct fam_db *db, const struct fam_table *t, const char *condition);
/* Puts the handles of the chosen rows that may go into temporary tables. Once per connection. */
void fam_census_choose(struct fam_model *m);
const char *fam_census_chosen(const struct fam_model *m, const struct fam_table *t);
/* After that, counts the rows of every table and link. */
void fam_census_count(struct fam_model *m);
/* After that, whether a row that is to be deleted meets the condition. */
bool fam_census_has(struct fam_model *m, const struct fam_table *t, const char *condition);

/* ---- counts.c ---- */

/* A number for each hash; 0 for those that it lacks. Zeroed, it is empty. The hash 0 stands for no
 * row, and is never stored. */
struct fam_counts {
    struct fam_slot {
        uint64_t hash, number;
    } * slot;
    size_t count, room;
};
uint64_t fam_counts_get(const struct fam_counts *c, uint64_t hash);
void fam_counts_set(struct fam_db *db, struct fam_counts *c, uint64_t hash, uint64_t number);
bool fam_counts_add(struct fam_db *db, struct fam_counts *c, uint64_t hash); /* true: it is new */
void fam_counts_clear(struct fam_counts *c);            /* releases its memory */
json_t *fam_counts_to_json(const struct fam_counts *c); /* NULL when memory is short */
void fam_counts_from_json(struct fam_db *db, const json_t *list, struct fam_counts *c);

/* ---- rows.c ---- */

/* Appends a row, which stays the caller's. */
void fam_rows_add(struct fam_db *db, struct fam_rows *rows, struct dr_value *row);
void fam_rows_copy(struct fam_db *db, struct fam_rows *rows, const struct dr_value *value,
                   uint32_t count);
/* Appends the rows of a query. */
void fam_rows_read(struct fam_db *db, struct fam_rows *rows, const char *sql);
/* The handles of the rows that meet a condition; `tail` follows it in the statement. */
struct fam_rows fam_handles(struct fam_db *db, struct fam_table *t, const char *condition,
                            const char *tail);
struct fam_rows fam_rows_slice(const struct fam_rows *rows, size_t from, size_t count_max);
/* The number 7 and the text "7" have the same hash: a link may join such columns. */
uint64_t fam_value_hash(uint64_t hash, const struct dr_value *v);
uint64_t fam_rows_hash(const struct fam_rows *rows, size_t i, const struct fam_columns *columns);
void fam_add_literal(const struct fam_column *c, const struct dr_value *v, struct dr_str *out);
/* "(target) IN (...)", with the values that `rows` have in `source`. */
void fam_add_in(const struct fam_db *db, const struct fam_columns *target,
                const struct fam_rows *rows, const struct fam_columns *source, struct dr_str *out);
/* The condition that finds `rows` by their key. */
const char *fam_by_key(struct fam_db *db, const struct fam_rows *rows);
/* Assignments, each after a comma, that keep an UPDATE from changing automatic timestamps. */
void fam_add_unstamped(const struct fam_table *t, struct dr_str *out);

/* ---- keys.c ---- */

/* Fills the set of chosen rows from the slices, and counts them. */
void fam_slices_choose(struct fam_model *m, struct fam_table *t);
/* While planning: lets the model read the request's slices, if it has any. */
void fam_slices_attach(struct fam_model *m, const struct dr_spool *slices);
/* Fixes the keys of the job's table if necessary, and attaches them. */
void fam_slices_fix(struct fam_model *m, const struct dr_request *request, json_t *job,
                    struct dr_collection *c);

#endif
