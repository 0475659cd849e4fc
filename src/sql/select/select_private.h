/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of sql/select share. */
#pragma once

#include "sql/db/script.h"
#include "sql/select/assign.h"
#include "sql/select/columns.h"
#include "sql/select/ties.h"
#include "sql/text/sqltext.h"

/* ---- mode.c ---- */

/* Whether the login's own sessions of MariaDB or MySQL have a strict sql_mode. */
bool selection_is_strict(const struct dr_sqldb *db);

/* Rewrites the operators to which sql_mode gives another meaning. `text` is checked. */
enum dr_code selection_apply_mode(const struct dr_sql_reading *reading, const char *name,
                                  const char *text, struct dr_arena *a, struct dr_str *out,
                                  struct dr_err *err);

/* ---- moment.c ---- */

/* How a new session of the server's own client reads an expression. */
enum dr_code selection_read_settings(const struct dr_sql_moment *m, struct dr_arena *a,
                                     struct dr_sql_reading *out, struct dr_err *err);

/* ---- assign.c ---- */

/* The same for any dialect. Without `db`, the settings are the usual ones. */
enum dr_code selection_read_set_settings(struct dr_sqldb *db, enum dr_dialect dialect,
                                         struct dr_arena *a, struct dr_sql_reading *out,
                                         struct dr_err *err);
/* Sets the time and the zone of a clock from a survey's moment, which must outlive it. */
enum dr_code selection_read_clock(const struct dr_stored_moment *moment, struct dr_sql_clock *clock,
                                  struct dr_err *err);

/* ---- terms.c ---- */

struct selection_costly {
    const struct dr_node *term;
    bool is_understood, is_proven;
};

struct selection_verdict {
    const char *why; /* the keys must be fixed; NULL: they need not be */
    struct dr_str asked_again;
    bool *is_watched; /* for each column of the table; given zeroed */
    /* Of an update: what a row must meet once one of the `is_tested` columns has changed, or NULL.
     */
    const char *if_touched;
    bool *is_tested;
    /* The terms for which MariaDB may have to read a text column as a number or a date, or NULL.
     * Their subqueries do that on as few rows as possible. */
    const char *converting;
    /* The login's sql_mode may give another result than drover's. With NO_ZERO_DATE, MariaDB's
     * functions give NULL for such a date in a column, and no warning. */
    bool needs_login_mode;
    const char *without_conversion; /* the terms for which it need not, or NULL */
    const char
        *unchecked; /* why another's write may go unnoticed, after "the condition"; or NULL */
    /* For again.c, in the arena. The text is the expression, followed by its views. */
    struct dr_syntax syntax;
    struct selection_role *role;
    struct selection_costly *costly;
    size_t costly_count, costly_room;
    bool *is_grouped;
    bool has_views;
    const char *has_new_rows; /* a condition, or NULL */
};
/* Appends the term to v->asked_again. */
void selection_note_asked(struct selection_verdict *v, const struct dr_node *term);
/* Judges each term of s->where, and adds the findings to *out, whose is_watched the caller
 * provides. Reads the catalog, and perhaps values and the greatest keys of tables. Blocks. */
enum dr_code selection_judge(struct dr_sqldb *db, const struct dr_sql_selection *s,
                             const struct dr_sql_table *t, struct dr_arena *a,
                             struct selection_verdict *out, struct dr_err *err);
/* As dr_sql_set_judge, for the checked `text` of some of its assignments or values. */
enum dr_code selection_judge_values(const struct dr_sql_set *s, const char *text, const char *mask,
                                    const char **why_out, struct dr_err *err);

/* ---- touched.c ---- */

struct selection_text;
/* Adds a term to v->if_touched, and its columns to v->is_tested. Blocks. */
void selection_ask_if_touched(struct dr_sqldb *db, const struct selection_text *t,
                              const struct dr_node *term, struct selection_verdict *v);

/* ---- again.c ---- */

/* Sets v->has_new_rows where integer keys allow it, or else to NULL. It reads the greatest keys
 * from the database, so call it before the selected ones are read. */
void selection_mark_new_rows(struct dr_sqldb *db, const json_t *links, const struct dr_sql_table *t,
                             struct dr_arena *a, struct selection_verdict *v);
/* Adds a slice to `slices` for each condition in `all_keys`, and completes v->asked_again and
 * v->unchecked. Call it outside a transaction: it tries the first slice out, which may fail. */
enum dr_code selection_ask_again(struct dr_sqldb *db, const struct dr_sql_table *t,
                                 const char *zone, const struct dr_spool *all_keys,
                                 struct selection_verdict *v, struct dr_spool *slices,
                                 struct dr_err *err);

/* ---- newest.c ---- */

constexpr int SELECTION_RANKED_PARTS_MAX = DR_AGE_PARENT_PARTS_MAX + 1 + DR_KEY_PARTS_MAX;

/* The parent's columns, then `by`, then the key. Set the fields up to is_mysql. */
struct selection_ranking {
    const struct dr_sql_table *table;
    const char *among;
    bool is_narrowed; /* the plan starts from the few rows that are due */
    uint64_t kept;
    bool is_mysql;
    bool is_in_index; /* an index begins with the parent's columns, in this order, and `by` */
    const struct dr_sql_column *part[SELECTION_RANKED_PARTS_MAX];
    bool is_reversed[SELECTION_RANKED_PARTS_MAX]; /* in that index, compared with `by` */
    uint32_t by, count;
    bool has_zone; /* the statements run in another zone than UTC */
};
/* Sets the other fields of `r`. May ask the server. DR_REFUSED if the table has no key, or lacks an
 * index and a scan is not allowed. */
enum dr_code selection_ranking_find(struct dr_sqldb *db, const struct dr_sql_selection *s,
                                    struct selection_ranking *r, struct dr_err *err);
/* Hints at the index that finds a parent's newest rows, unless there is one. */
void selection_ranking_advise(const struct selection_ranking *r, struct dr_warnings *warnings);
/* Appends the plan's query for `reads`, whose aliases are `names`, of the rows that are not kept
 * and meet `due`. A parent's rows come together. `due` and the result are in the form of
 * dr_sql_add_where. */
void selection_add_ranked_query(const struct selection_ranking *r, const char *reads,
                                const char *names, const char *due, struct dr_str *out);
/* Appends what each batch asks again of the rows that the condition `keys` names. */
void selection_add_outranked(const struct selection_ranking *r, const char *keys,
                             struct dr_str *out);

/* ---- slice.c ---- */

/* What PostgreSQL can do with a subquery in place of a list. */
enum selection_lookup {
    SELECTION_LISTS, /* nothing: another database, or foreign tables, to which only lists are sent
                      */
    SELECTION_JOINS,
    SELECTION_PROBES, /* one index finds each key */
};

/* Builds a condition for some keys. Set the fields up to if_touched, and zero the rest. */
struct selection_slice {
    enum dr_dialect dialect;
    uint32_t parts;                     /* 0: only the hash names a row */
    const char *name[DR_KEY_PARTS_MAX]; /* as SQL */
    const struct dr_sql_column *column[DR_KEY_PARTS_MAX];
    enum selection_lookup lookup;
    const char *hash; /* the expression that gives a row's hash, or NULL */
    bool is_sorted;   /* keys come in the server's order */
    /* A second hash, or NULL. A row in which it has changed is still named if it meets
     * `if_touched`. */
    const char *tested_hash, *if_touched;
    struct dr_str keys, rows, hashes, tested_hashes, prefix, next_prefix, first, last;
    uint64_t count, groups, group_count;
    bool is_array; /* the open group */
};
/* `literal` has one for each part, and then one for each hash. */
void selection_slice_add(struct selection_slice *s, const char *const *literal);
bool selection_slice_is_full(const struct selection_slice *s);
/* Appends the condition, and begins the next slice. */
void selection_slice_take(struct selection_slice *s, struct dr_str *out);
/* Appends the part of that condition about the hashes, and clears them, so that
 * selection_slice_take leaves it out. */
void selection_slice_take_hashes(struct selection_slice *s, struct dr_str *out);
void selection_slice_fini(struct selection_slice *s);
/* Appends a literal that is valid UTF-8. */
void selection_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                           const struct dr_value *v, struct dr_str *out);
/* Puts a text with such literals into the form of a checked expression, in the arena. */
enum dr_code selection_check_own(enum dr_dialect dialect, const char *name, const char *text,
                                 struct dr_arena *a, const char **out, struct dr_err *err);
/* Appends an expression that gives a hash of the chosen columns. */
void selection_add_hash(const struct dr_sql_table *t, const bool *is_chosen, struct dr_str *out);

/* ---- replay.c ---- */

/* Opens a savepoint, and leaves the changed copy as the temporary table DR_SQL_KEPT_COPY. Both
 * texts are checked. Call the second function afterwards in any case: it rolls back to that
 * savepoint. */
enum dr_code selection_replay(struct dr_sqldb *db, const struct dr_sql_table *t, const char *with,
                              const char *update, struct dr_err *err);
void selection_replay_end(struct dr_sqldb *db);

/* ---- kept.c ---- */

/* Set the first four fields, and zero the rest. */
struct selection_kept {
    struct dr_sqldb *db;
    const struct dr_sql_table *table;
    const struct selection_slice *slice;
    struct dr_arena *arena;
    const char *why;  /* something is kept; NULL: nothing is */
    const char *from; /* of the query for the rows: the table, joined with any kept query */
    const char *reads, *read_names;        /* of the values in that query, each after a comma */
    const char *where;                     /* in that query, if the table is not joined; or NULL */
    const char *replay_with, *replay_rest; /* checked; NULL without a replay */
    bool has_query, is_in_order, has_copy;
    size_t value_count;
    struct dr_sql_reading reading;
    struct dr_sql_set set;
    struct dr_sql_rows types; /* of the values, on PostgreSQL */
    /* The literals of the open slice: for each row its key and its values. */
    struct dr_str texts;
    size_t *offset, text_count, text_room, row_count;
};
/* Reads what the selection keeps, if anything, into `k`, and adds to the columns that are watched.
 * May ask the server. */
enum dr_code selection_kept_read(struct selection_kept *k, const struct dr_sql_selection *s,
                                 bool *is_watched, struct dr_err *err);
/* Call it before the query. If something is kept on a server, it leaves a read-only transaction
 * open, may change the session's sql_mode and user variables, and sets k->types. On SQLite it runs
 * any replay, whose copy stays until selection_kept_fini. */
enum dr_code selection_kept_begin(struct selection_kept *k, const struct dr_sql_selection *s,
                                  struct dr_err *err);
/* Call it right after the query. DR_REFUSED if MariaDB or MySQL has warned of a value for which the
 * plain UPDATE would fail. */
enum dr_code selection_kept_check(const struct selection_kept *k, struct dr_err *err);
/* Appends a literal and a NUL for each value of a row. */
void selection_kept_add_literals(const struct selection_kept *k, const struct dr_value *v,
                                 struct dr_str *out);
/* Adds a row to the open slice, with the literals of its key and those values. */
void selection_kept_add(struct selection_kept *k, const char *const *key, const char *values);
bool selection_kept_is_full(const struct selection_kept *k);
/* Appends the checked assignments of the slice, and begins the next. */
enum dr_code selection_kept_take(struct selection_kept *k, struct dr_arena *a, struct dr_str *out,
                                 struct dr_err *err);
/* Also rolls back a replay. */
void selection_kept_fini(struct selection_kept *k);

/* ---- zero_dates.c ---- */

/* Returns `where`, or a text in the arena that selects the same wherever it stands. */
const char *selection_spell_zero_dates(const struct dr_sql_table *t, bool is_mysql,
                                       const char *where, struct dr_arena *a);
