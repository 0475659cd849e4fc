/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of sql/select share. */
#pragma once

#include "sql/select/columns.h"
#include "sql/select/select.h"
#include "sql/text/sqltext.h"

/* ---- tokens.c ---- */

/* The tokens of a checked expression. Two empty ones stand before the first and after the last. */
struct selection_tokens {
    struct dr_sql_token *at;
    long count;
    long *partner; /* of a parenthesis; for any other token, the token itself */
};
void selection_tokens_read(const char *text, struct dr_arena *a, struct selection_tokens *out);
/* A keyword, or a name with or without quotes. */
bool selection_is_word(struct dr_sql_token t);
bool selection_is_name(struct dr_sql_token t, const char *name);
/* A keyword after which a parenthesis is not a call. */
bool selection_is_keyword(struct dr_sql_token t);

/* ---- mode.c ---- */

/* Rewrites the operators to which sql_mode gives another meaning. `text` is checked. */
enum dr_code selection_apply_mode(const struct dr_sql_reading *reading, const char *name,
                                  const char *text, struct dr_arena *a, struct dr_str *out,
                                  struct dr_err *err);

/* ---- terms.c ---- */

struct selection_verdict {
    const char *why; /* the keys must be fixed; NULL: they need not be */
    struct dr_str asked_again;
    bool *is_watched; /* for each column of the table; given zeroed */
    bool may_convert; /* MariaDB may have to read a text column as a number or a date */
};
enum dr_code selection_judge(struct dr_sqldb *db, const struct dr_sql_selection *s,
                             const struct dr_sql_table *t, struct dr_arena *a,
                             struct selection_verdict *out, struct dr_err *err);

/* ---- newest.c ---- */

enum { SELECTION_RANKED_PARTS_MAX = DR_AGE_PARENT_PARTS_MAX + 1 + DR_KEY_PARTS_MAX };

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
enum dr_code selection_ranking_find(const struct dr_sql_selection *s, struct selection_ranking *r,
                                    struct dr_err *err);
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

/* Builds a condition for some keys. Set the fields up to is_sorted, and zero the rest. */
struct selection_slice {
    enum dr_dialect dialect;
    uint32_t parts;                     /* 0: only the hash names a row */
    const char *name[DR_KEY_PARTS_MAX]; /* as SQL */
    const struct dr_sql_column *column[DR_KEY_PARTS_MAX];
    enum selection_lookup lookup;
    const char *hash; /* the expression that gives a row's hash, or NULL */
    bool is_sorted;   /* keys come in the server's order */
    struct dr_str keys, rows, hashes, prefix, next_prefix, first, last;
    uint64_t count, groups, group_count;
    bool is_array; /* the open group */
};
/* `literal` has one for each part, and then one for the hash. */
void selection_slice_add(struct selection_slice *s, const char *const *literal);
bool selection_slice_is_full(const struct selection_slice *s);
/* Appends the condition, and begins the next slice. */
void selection_slice_take(struct selection_slice *s, struct dr_str *out);
void selection_slice_fini(struct selection_slice *s);
/* Appends an expression that gives a hash of the chosen columns. */
void selection_add_hash(const struct dr_sql_table *t, const bool *is_chosen, struct dr_str *out);
