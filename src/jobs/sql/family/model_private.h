/* SPDX-License-Identifier: Apache-2.0 */
/* The tables that a job reaches, the links between them, and rows of them in memory. */
#pragma once

#include "base/set.h"
#include "data/causes.h"
#include "jobs/sql/family/db_private.h"
#include "sql/legal/legal.h"
#include "sql/rows/rows.h"
#include "sql/walk/undo_check.h"

struct dr_collection;
struct dr_request;
struct dr_spool;
struct dr_step_env;

constexpr int FAMILY_TABLES_MAX = 2000;

struct family_column {
    const struct dr_sql_table *table;
    const struct dr_sql_column *described;
    const char *name, *quoted;
    const char *collation; /* SQLite: in its first index, or NULL */
    size_t slot;           /* position in a handle */
    bool is_number, is_indexed;
    bool is_unlinked; /* the job names it in "set_null" */
};

struct family_columns {
    struct family_column **at;
    size_t count, room;
    const char *text; /* "a", "b" */
    bool has_period;  /* of a link's child: the last column matches the ranges that it overlaps */
};

struct family_index {
    const struct dr_sql_index *described;
    struct family_columns columns; /* up to its first expression */
    struct family_index *next;
};

enum family_action { FAMILY_KEEP, FAMILY_DELETE, FAMILY_SET_NULL, FAMILY_SET_DEFAULT };

struct family_link {
    struct family_table *parent, *child;
    struct family_columns to, from; /* of the parent, and of the child */
    struct family_columns reset;    /* those of `from` that SET NULL or SET DEFAULT changes */
    enum family_action action;
    const char *when;          /* "", or " AND ..." on the child */
    const json_t *when_values; /* the same as the job has it, or NULL */
    const char *of_tenant;     /* the condition for the tenant's children, or NULL */
    const char *index;         /* plan: finds the children, or NULL */
    bool is_declared;
    bool is_gone;      /* in a preview: an earlier step of the parent takes these children away */
    bool is_optional;  /* a nullable or self-referring key without CASCADE, and not a relation */
    bool is_undecided; /* so it takes only rows that go anyway; see optional.c */
    bool is_inherited; /* from a link to a table that the child inherits from */
    bool is_boundary;  /* keeps the rows of other tenants */
    bool is_guard;     /* keeps the rows that a rollback could not put back */
    bool is_legal;     /* a guard that keeps the rows under legal holds instead */
    uint64_t rows;     /* census: rows first reached this way; FAMILY_KEEP: parents that stay */
    bool is_probed;    /* the parents at hand have exactly `children` by it */
    uint64_t children;
    struct family_link *next;    /* of the same parent */
    struct family_link *next_up; /* of the same child */
};

/* The columns of a table that go into a frame. */
struct family_layout {
    const struct family_link *reset; /* whose changed rows it is for, or NULL */
    bool is_whole;
    const char *reads; /* for a SELECT or RETURNING */
    json_t *entry;     /* for "tables" of the frame's schema */
    struct family_columns columns;
    struct family_layout *next;
};

struct family_table {
    const char *schema, *name, *quoted, *shown;
    size_t number;
    struct dr_sql_table *described;
    struct family_column *column; /* one for each of those described */
    struct family_columns key;    /* may be empty */
    struct family_columns handle; /* the key and all columns that links refer to */
    struct family_index *indexes;
    struct family_link *links, *links_up;
    const struct family_link *reached_by; /* census: the link that gave it its first rows */
    const char *seed;                     /* the condition that chooses rows of it, or NULL */
    const char *tenant_key; /* the column that names the tenant in its own row, or NULL */
    struct family_inline_set *inline_sets; /* census */
    struct dr_sql_condition restorable;    /* the rows that a rollback could put back */
    struct dr_sql_legal legal;
    struct family_layout *layouts;
    uint64_t stamp;
    uint64_t engine_checked_in; /* the run's frames_begun when its engine was last checked */
    bool is_kept, is_purged;
    bool is_cyclic;
    bool has_nullable_key; /* rows with NULL in `key` have no children, and go as rows without a key
                            */
    bool needs_check;      /* a batch has changed rows since the stamp was last compared */
    unsigned sets_made;    /* census: a bit for each of its temporary tables */
    size_t component;      /* shared by the tables of one cycle */
    size_t visit, low;     /* of the search for cycles */
    struct family_table *below;        /* on that search's stack */
    uint64_t chosen, kept, held, rows; /* census */
    uint64_t unrestorable, under_hold; /* of the chosen rows; they count as kept */
};

struct family_rows {
    struct family_table *table;
    struct dr_value **at; /* texts are terminated */
    size_t count, room;
    struct family_rows *next;
};

/* Keys that the plan has fixed (keys.c). The seed is then one of the slices, or selects nothing. */
struct family_slices {
    uint64_t count;
    const struct dr_spool *spool;  /* while planning, */
    const struct dr_step_env *env; /* or in a step */
    uint64_t loaded;
    struct dr_str seed;
};

struct family_inline_set {
    struct family_rows keys;
    const char *queries; /* for further rows, each after UNION ALL */
};

struct family_model {
    struct family_db *db;
    struct dr_arena *arena;
    const char *database;
    const char *zone; /* of the seeds; NULL: UTC */
    struct family_slices slices;
    struct family_table *table[FAMILY_TABLES_MAX];
    size_t table_count;
    struct family_table *order[FAMILY_TABLES_MAX]; /* the purged ones, children first */
    size_t order_count;
    bool is_whole;           /* all rows of the chosen tables go; see whole.c */
    json_t *entries;         /* owns those of the layouts */
    json_t *links;           /* NULL until a frame needs them */
    struct dr_set qualified; /* names that have turned out to be SCHEMA.TABLE */
    json_t *stamps;          /* by SCHEMA.TABLE, of the tables in db->changing */
    bool has_reached;        /* census: the sets of reached rows are those of the chosen ones */
    struct dr_warnings *warnings;
    bool has_inline_sets;  /* census: there are no temporary tables; see inline_sets.c */
    bool is_incomplete;    /* those sets have outgrown their limits */
    uint64_t inline_bytes; /* of all their texts so far */
    bool has_holds;        /* legal holds concern one of its tables */
    bool is_statement;     /* the job comes from sql run, which has no options for children */
    bool may_miss_links;   /* the server may hide foreign keys from this user */
    struct {
        bool is_known;
        bool may_switch;     /* this login may switch them off */
        bool compares_bytes; /* texts are equal only if their bytes are */
    } checks;                /* of PostgreSQL's foreign keys; see checks.c */
};

static inline bool family_has_own_key(const struct family_table *t)
{
    return t->key.count > 0 && !t->key.at[0]->described->is_rowid;
}

static inline const char *family_cell(const struct dr_value *v) /* "" unless it is a text */
{
    return v->data == nullptr ? "" : v->data;
}

/* ---- tables.c ---- */

/* The names of the job's tables that have the column; with "", of all. Views may be among them. */
struct family_rows family_table_names(const struct family_model *m, const char *column);
/* NULL if there is no such table, which is not a failure. The caller destroys it. */
struct dr_sql_table *family_describe(struct family_db *db, const char *schema, const char *name,
                                     unsigned facts);
/* NULL unless the table has been read already. */
struct family_table *family_table_known(const struct family_model *m, const char *schema,
                                        const char *name);
/* Reads a table once. NULL if there is none, which is not a failure. */
struct family_table *family_table_find(struct family_model *m, const char *schema,
                                       const char *name);
uint64_t family_table_stamp(struct family_db *db, const char *schema, const char *name);
/* Fills m->stamps. Call it before the first table is read. */
void family_table_stamp_changing(struct family_model *m);
/* Both return NULL if there is no such column; the second also fails. */
struct family_column *family_column_find(const struct family_table *t, const char *name);
struct family_column *family_column_need(struct family_db *db, const struct family_table *t,
                                         const char *name);
const char *family_names(struct family_db *db, const struct family_columns *list,
                         const char *between);
json_t *family_names_json(const struct family_columns *columns);
bool family_columns_have(const struct family_columns *list, const struct family_column *c);
bool family_columns_start_with(const struct family_columns *list,
                               const struct family_columns *start);
void family_columns_add(struct family_db *db, struct family_columns *list, struct family_column *c);
/* An index whose columns show that it finds the link's children, or NULL. */
const char *family_link_index(const struct family_link *l);

/* ---- indexes.c ---- */

/* Sets `index` in all links, and asks the server where in doubt. Call it before the census. */
void family_indexes_find(struct family_model *m);
/* Has the server use indexes for the rest of the transaction, unless a scan may be far quicker. */
void family_indexes_prefer(const struct family_model *m);
/* "TABLE (COLUMNS)" of the first few links without an index in the catalog, or NULL. */
const char *family_indexes_missing(const struct family_model *m);

/* ---- checks.c ---- */

enum family_checks {
    FAMILY_CHECKS_NONE,   /* no foreign key refers to the table, or this is not PostgreSQL */
    FAMILY_CHECKS_NEEDED, /* they may find a child that drover does not */
    FAMILY_CHECKS_FORCED, /* they are needless, but the login may not switch them off */
    FAMILY_CHECKS_SKIPPED,
};
/* For a DELETE from a purged table, or from its cycle. The first call asks the server. */
enum family_checks family_checks_of(struct family_model *m, const struct family_table *t);

/* ---- probe.c ---- */

bool family_has_triggers(const struct family_model *m);
/* Forgets the last probe of the table's links. Returns whether family_probe may follow, and pays.
 */
bool family_probe_begin(const struct family_model *m, const struct family_table *t,
                        uint64_t parent_count);
void family_probe(struct family_db *db, const struct family_rows *parents);

static inline bool family_link_is_empty(const struct family_link *l)
{
    return l->is_gone || (l->is_probed && l->children == 0);
}

/* ---- model.c, order.c, guard.c ---- */

/* Reads what a resolved job reaches, and borrows the job. NULL after a failure. */
struct family_model *family_model_create(struct family_db *db, const json_t *job);
/* Tells the catalog which tables the job's model will probably have. */
void family_model_expect(const struct family_db *db, const json_t *job);
void family_model_destroy(struct family_model *m);
/* The tables of today's schema, without links, so that no table of the job need exist. */
struct family_model *family_model_create_bare(struct family_db *db, const json_t *job);
/* "name" or "schema.name". NULL if there is none, which is not a failure. */
struct family_table *family_model_table(struct family_model *m, const char *name);
/* The condition that a column has a value given by the job. */
const char *family_has_value(struct family_db *db, const struct family_table *t, const char *name,
                             const char *value);
void family_model_order(struct family_model *m);
/* Whether the link's SET NULL or SET DEFAULT changes no key and breaks no NOT NULL. */
bool family_can_reset(const struct family_link *l);
/* Refuses tables whose rows cannot be deleted or put back faithfully. Refusals go to `causes`,
 * which the caller must raise. If that is NULL, the first one fails `db`. */
void family_model_guard(const struct family_model *m, const json_t *job, struct dr_causes *causes);
/* dr_causes_defer for the failure of `db`. */
void family_defer(struct family_db *db, struct dr_causes *causes);
/* A hash of the tables, their keys and their links. */
const char *family_model_shape(const struct family_model *m);

/* ---- unlink.c ---- */

/* "TABLE.COLUMN", given as the job's `key`. Fails and returns NULL if there is none. */
struct family_column *family_model_column(struct family_model *m, const char *key, const char *name,
                                          struct family_table **table_out);
/* For "set_null": before the links are followed, for each link, and when all are known. */
void family_unlink_mark(struct family_model *m, const json_t *job);
void family_unlink_apply(struct family_db *db, struct family_link *l);
void family_unlink_check(struct family_model *m);
/* Whether the column is part of a foreign key or a link. */
bool family_is_reference(const struct family_table *t, const struct family_column *c);
/* The TABLE.COLUMN with which "set_null" would unlink the children, or NULL if it cannot. */
const char *family_unlink_name(struct family_db *db, const struct family_link *l);
/* Adds the children that a trigger is certain to unlink to the job's "set_null". Returns whether
 * there are any: the model is then outdated. */
bool family_unlink_like_triggers(struct family_model *m, json_t *job);

/* ---- optional.c ---- */

/* Sets `is_undecided` in the links, and returns whether any is. */
bool family_optional_mark(struct family_model *m, const json_t *job);
/* family_census_count, which also requires a decision for each such link that would take further
 * rows. Returns as family_optional_mark, but leaves no link marked. */
bool family_optional_count(struct family_model *m, const json_t *job);

/* ---- leftovers.c ---- */

/* After the census: warns of tables that seem to keep rows of the same customer. Adds them to the
 * model, so describe that first. */
void family_leftovers_find(struct family_model *m, const json_t *job, bool is_hint);
/* The text after FROM for the rows that no link can reach. It ends in a condition. */
const char *family_unreached_rows(struct family_db *db, const struct family_table *t);
/* Refuses a tenant column such as "id", which means something else in each table. After the
 * census it also requires a decision where that is only likely. */
void family_guard_tenant(struct family_model *m, const json_t *tenant);

/* ---- schemas.c ---- */

/* Requires a decision for each other schema that may keep rows of the tenant, which may be NULL.
 * It ends the transaction that may hold the sets of the census. */
void family_schemas_search(struct family_model *m, const json_t *tenant);

/* ---- spellings.c ---- */

/* After the census: requires a decision for each relation that would miss children. */
void family_spellings_check(struct family_model *m);

/* ---- convert.c ---- */

/* Whether one column holds text, and the other numbers or UUIDs. */
bool family_needs_conversion(const struct family_column *child, const struct family_column *parent);
/* The type in which such columns are compared on PostgreSQL. */
const char *family_converted_type(const struct family_column *child);
/* Whether the child can hold the value of such a parent. */
bool family_is_convertible(const struct family_column *child, const struct family_column *parent,
                           const struct dr_value *v);
/* The link's `to`, with a text that gives its values in the types of `from`. */
const struct family_columns *family_converted(struct family_db *db, const struct family_link *l);

/* ---- inline_sets.c ---- */

const char *family_inline_text(struct family_model *m,
                               const struct family_inline_set *s); /* for FROM */
/* `rows` is the text after FROM. Returns how many were added. */
uint64_t family_inline_add(struct family_model *m, struct family_inline_set *s, const char *rows);

/* ---- heirs.c ---- */

void family_heirs_seed(struct family_model *m, const struct family_table *t);
/* After the census: tells the survey of the parent alone whether a row stays in its heirs. */
void family_heirs_measure(const struct family_model *m, const json_t *job, struct dr_collection *c);
/* Whether the heir of the link's child has a link or a foreign key on the same columns. */
bool family_heirs_have_link(const struct family_link *l, const struct family_table *heir);
/* Adds the inherited links to m->links, when all links are known. */
void family_heirs_describe(struct family_model *m, const json_t *job);
/* Whether `other`, which may be NULL, inherits from the table and the job deals with its rows. */
bool family_heirs_cover(const struct family_table *t, const struct family_table *other);

/* ---- legal.c ---- */

void family_legal_read(struct family_model *m,
                       struct family_table *t); /* when all links are known */
const char *family_unheld(struct family_db *db, const struct family_table *t,
                          const char *condition);
/* Adds the held rows of the table's present seed to t->under_hold. */
void family_legal_count_seed(struct family_db *db, struct family_table *t);
/* After family_census_choose: the chosen rows that stay because of legal holds. */
uint64_t family_legal_total(const struct family_model *m);

/* ---- layout.c ---- */

bool family_is_in_key(const struct dr_sql_table *described, uint32_t k); /* of archived rows */
/* Whole rows or only handles; with `reset`, at least the columns of that link. Never NULL. */
const struct family_layout *family_layout_of(struct family_model *m, struct family_table *t,
                                             const struct family_link *reset, bool is_whole);

/* ---- links.c ---- */

/* [{"child": END, "parent": END, "enforced", "purged", "ignores_case", "resets", "when"}], where
 * END is {"schema", "table", "columns"}. Release it with json_decref. */
json_t *family_links_json(struct family_model *m, const json_t *job);
bool family_end_is(const json_t *end, const char *schema, const char *table);
/* Gives today's links the names that were archived, by the rollback's options. */
void family_links_rename_back(struct family_db *db, json_t *links, const json_t *fit);

/* ---- census.c ---- */

/* The condition that `own` match `theirs` in a row of `source`, which is a text for FROM. */
const char *family_is_in(struct family_db *db, const struct family_columns *own,
                         const struct family_columns *theirs, const char *source);
/* Narrows a condition to the rows that are not held, and that a rollback could put back. */
const char *family_erasable(struct family_db *db, const struct family_table *t,
                            const char *condition);
/* Puts the handles of the chosen rows that may go into temporary tables. Once per connection. */
void family_census_choose(struct family_model *m);
const char *family_census_chosen(struct family_model *m, const struct family_table *t);
/* After the count, a text for FROM with the handles of the rows that go. Only for a table that has
 * such rows, and links. */
const char *family_census_going(struct family_model *m, const struct family_table *t);
/* After family_census_choose, counts the rows of every table and link. An undecided link is not
 * followed, and gets the number of its children that would stay. */
void family_census_count(struct family_model *m);
/* Adds to the chosen rows, or begins them. `rows` is the text after FROM. Returns their number. */
uint64_t family_census_add(struct family_model *m, struct family_table *t, const char *rows,
                           bool is_first);
/* After that, whether a row that is to be deleted meets the condition. */
bool family_census_has(struct family_model *m, const struct family_table *t, const char *condition);
/* A condition for some of the table's rows that go with their parents, or NULL if none do. */
const char *family_census_reached(struct family_model *m, const struct family_table *t);

/* ---- counts.c ---- */

/* A number for each hash; 0 for an absent one. The hash 0 means no row, and is never stored. */
uint64_t family_counts_get(const struct dr_set *c, uint64_t hash);
void family_counts_set(struct family_db *db, struct dr_set *c, uint64_t hash, uint64_t number);
bool family_counts_add(struct family_db *db, struct dr_set *c, uint64_t hash); /* true: it is new */
json_t *family_counts_to_json(const struct dr_set *c);
void family_counts_from_json(struct family_db *db, const json_t *list, struct dr_set *c);

/* ---- rows.c ---- */

/* Appends a row, which stays the caller's. */
void family_rows_add(struct family_db *db, struct family_rows *rows, struct dr_value *row);
void family_rows_copy(struct family_db *db, struct family_rows *rows, const struct dr_value *value,
                      uint32_t count);
/* Appends the rows of a query. */
void family_rows_read(struct family_db *db, struct family_rows *rows, const char *sql);
/* The handles of the rows that meet a condition; `tail` follows it in the statement. */
struct family_rows family_handles(struct family_db *db, struct family_table *t,
                                  const char *condition, const char *tail);
struct family_rows family_rows_slice(const struct family_rows *rows, size_t from, size_t count_max);
/* The number 7 and the text "7" have the same hash: a link may join such columns. */
uint64_t family_value_hash(uint64_t hash, const struct dr_value *v);
uint64_t family_rows_hash(const struct family_rows *rows, size_t i,
                          const struct family_columns *columns);
void family_add_literal(const struct family_column *c, const struct dr_value *v,
                        struct dr_str *out);
/* "(target) IN (...)", with the values that `rows` have in `source`. */
void family_add_in(const struct family_db *db, const struct family_columns *target,
                   const struct family_rows *rows, const struct family_columns *source,
                   struct dr_str *out);
/* The condition that a row of the link's child refers to one of `parents`, without its `when`. */
const char *family_refers_to(struct family_db *db, const struct family_link *l,
                             const struct family_rows *parents);
/* The condition that a row has NULL in the table's key. */
const char *family_has_null_key(struct family_db *db, const struct family_table *t);
/* The condition that finds `rows` by their key. */
const char *family_by_key(struct family_db *db, const struct family_rows *rows);
/* Assignments, each after a comma, that keep an UPDATE from changing automatic timestamps. */
void family_add_unstamped(const struct family_table *t, struct dr_str *out);

/* ---- keys.c ---- */

/* While planning: whether a row of the table's seed, or of any slice, meets the condition. */
bool family_seed_has(struct family_model *m, const struct family_table *t, const char *condition);
/* Fills the set of chosen rows from the slices, and counts them. */
void family_slices_choose(struct family_model *m, struct family_table *t);
/* While planning: lets the model read the request's slices, if it has any. */
void family_slices_attach(struct family_model *m, const struct dr_spool *slices);
/* Fixes the keys of the job's table if necessary, and attaches them. */
void family_slices_fix(struct family_model *m, const struct dr_request *request, json_t *job,
                       struct dr_collection *c);
