/* SPDX-License-Identifier: Apache-2.0 */
/* The tables that a job reaches, the links between them, and rows of them in memory. */
#ifndef DR_JOBS_SQL_FAMILY_MODEL_PRIVATE_H
#define DR_JOBS_SQL_FAMILY_MODEL_PRIVATE_H

#include "jobs/sql_family/db_private.h"
#include "store/sql_promise.h"
#include "store/sql_rows.h"

enum { FAM_TABLES_MAX = 2000 };
/* The columns of the dialect's `links`, which has a row for each column of a foreign key. */
enum {
    FK_PARENT_SCHEMA,
    FK_PARENT,
    FK_CHILD_SCHEMA,
    FK_CHILD,
    FK_POSITION,
    FK_TO,
    FK_FROM,
    FK_RULE,
    FK_IS_RESET
};

struct fam_column {
    const char *name, *quoted, *type;
    const char *fallback;  /* its default, as SQL */
    const char *collation; /* SQLite: in its first index, or NULL */
    size_t slot;           /* position in a handle */
    bool is_nullable, is_generated, is_number, is_indexed;
    bool ignores_case;
    bool is_stamped; /* ON UPDATE CURRENT_TIMESTAMP */
    bool is_rowid;   /* SQLite's hidden rowid */
};

struct fam_columns {
    struct fam_column **at;
    size_t count, room;
    const char *text; /* "a", "b" */
};

struct fam_index {
    const char *name;
    struct fam_columns columns;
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
    uint32_t count;
    struct fam_archived {
        const struct dr_sql_column *described;
        const struct fam_column *own; /* NULL if it is newer than the model */
    } * column;
    struct fam_layout *next;
};

struct fam_table {
    const char *schema, *name, *quoted, *shown;
    size_t number;
    struct fam_columns all;
    struct fam_columns key;    /* may be empty */
    struct fam_columns handle; /* the key and all columns that links refer to */
    struct fam_index *indexes;
    struct fam_link *links, *links_up;
    const char *unfit;                  /* why it cannot be changed, or NULL */
    const char *seed;                   /* the condition that chooses rows of it, or NULL */
    struct dr_sql_condition restorable; /* the rows that a rollback could put back */
    struct dr_sql_table *described;     /* see fam_describe */
    struct fam_layout *layouts;
    uint64_t stamp;
    bool has_row_triggers, has_update_triggers;
    bool is_partitioned; /* in PostgreSQL, which then cannot index it concurrently */
    bool is_kept, is_purged;
    bool is_cyclic;
    size_t component;                  /* shared by the tables of one cycle */
    size_t visit, low;                 /* of the search for cycles */
    struct fam_table *below;           /* on that search's stack */
    uint64_t chosen, kept, held, rows; /* census */
    uint64_t unrestorable;             /* of the chosen rows; they count as kept */
};

struct fam_rows {
    struct fam_table *table;
    struct dr_value **at; /* texts are terminated */
    size_t count, room;
    struct fam_rows *next;
};

struct fam_model {
    struct fam_db *db;
    struct dr_arena *arena;
    const char *database;
    const char *zone; /* of the seeds; NULL: UTC */
    struct fam_table *table[FAM_TABLES_MAX];
    size_t table_count;
    struct fam_table *order[FAM_TABLES_MAX]; /* the purged ones, children first */
    size_t order_count;
    struct fam_rows foreign_keys; /* all of them, as the catalog lists them */
    json_t *entries;              /* owns those of the layouts */
    json_t *links;                /* NULL until a frame needs them */
    bool may_miss_links;          /* the server may hide foreign keys from this user */
};

static inline bool fam_has_own_key(const struct fam_table *t)
{
    return t->key.count > 0 && !t->key.at[0]->is_rowid;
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

/* ---- catalog.c ---- */

/* Runs a query of the dialect. Its parameters are the two names, in turn. */
struct fam_rows fam_catalog(struct fam_db *db, const char *sql, const char *first,
                            const char *second);
const char *fam_cell(const struct dr_value *v); /* "" unless it is a text */
/* NULL unless the table has been read already. */
struct fam_table *fam_table_known(const struct fam_model *m, const char *schema, const char *name);
/* Reads a table once. NULL if there is none, which is not a failure. */
struct fam_table *fam_table_find(struct fam_model *m, const char *schema, const char *name);
uint64_t fam_table_stamp(struct fam_db *db, const struct fam_table *t);
/* Both return NULL if there is no such column; the second also fails. */
struct fam_column *fam_column_find(const struct fam_db *db, const struct fam_table *t,
                                   const char *name);
struct fam_column *fam_column_need(struct fam_db *db, const struct fam_table *t, const char *name);
bool fam_columns_have(const struct fam_columns *list, const struct fam_column *c);
bool fam_columns_start_with(const struct fam_columns *list, const struct fam_columns *start);
void fam_columns_add(struct fam_db *db, struct fam_columns *list, struct fam_column *c);

/* ---- model.c, order.c, guard.c ---- */

/* Reads what a resolved job reaches, and borrows the job. NULL after a failure. */
struct fam_model *fam_model_create(struct fam_db *db, const json_t *job);
void fam_model_destroy(struct fam_model *m);
/* Only the catalog's foreign keys, so that no table of the job need exist. */
struct fam_model *fam_model_create_bare(struct fam_db *db, const json_t *job);
/* "name" or "schema.name". NULL if there is none, which is not a failure. */
struct fam_table *fam_model_table(struct fam_model *m, const char *name);
/* `key` is a row of fam_model.foreign_keys. */
bool fam_refers_to(const struct dr_value *key, const struct fam_table *t);
void fam_model_order(struct fam_model *m);
/* Refuses tables whose rows cannot be deleted or put back faithfully. */
void fam_model_guard(const struct fam_model *m, const json_t *job);
/* A hash of the tables, their keys and their links. */
const char *fam_model_shape(const struct fam_model *m);

/* ---- layout.c ---- */

/* The table as the loader sees it. NULL after a failure. */
const struct dr_sql_table *fam_describe(struct fam_model *m, struct fam_table *t);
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

/* ---- references.c ---- */

bool fam_references_may_be_hidden(struct fam_db *db);
/* Describes a foreign key to a purged table that the model lacks: "from a.b to c", or NULL. */
const char *fam_references_unknown(const struct fam_model *m);

/* ---- census.c ---- */

/* Narrows a condition to the rows that a rollback could put back. */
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
void fam_add_literal(const struct fam_db *db, const struct fam_column *c, const struct dr_value *v,
                     struct dr_str *out);
/* "(target) IN (...)", with the values that `rows` have in `source`. */
void fam_add_in(const struct fam_db *db, const struct fam_columns *target,
                const struct fam_rows *rows, const struct fam_columns *source, struct dr_str *out);
/* The condition that finds `rows` by their key. */
const char *fam_by_key(struct fam_db *db, const struct fam_rows *rows);
/* Assignments, each after a comma, that keep an UPDATE from changing automatic timestamps. */
void fam_add_unstamped(const struct fam_table *t, struct dr_str *out);

#endif
