/* SPDX-License-Identifier: Apache-2.0 */
/* The assignments of an update, from the client's form to the checked text after SET. */
#pragma once

#include "sql/parse/parse.h"
#include "sql/select/select.h"
#include "store/mask.h"

/* A value with this name and a number is a column of the job's "kept" query (kept.h). */
#define DR_SQL_KEPT_VALUE "drover_value_"

struct dr_sql_assignment {
    const char *target; /* as SQL: "a", "a[1]" or "(a, b)" */
    const char *column; /* the first that it sets */
    const char *value;  /* checked, and in parentheses; or DEFAULT */
    bool is_kept;       /* the plan computes it once */
};

/* Set the first five fields. Texts live in the arena. */
struct dr_sql_set {
    struct dr_sqldb *db; /* without it and the table, the server's settings are guessed */
    const struct dr_sql_table *table;
    enum dr_dialect dialect;
    struct dr_arena *arena;
    json_t *columns; /* gets {COLUMN: its value as SQL, or null if no SELECT can compute it} */
    struct dr_sql_assignment *at;
    size_t count, room;
    /* Of all assignments. A kept value is a name that no server knows, so that the text cannot run
     * without a slice. */
    const char *text;
    bool builds_up; /* a value reads its own column, or one that was assigned before */
};

/* Reads a list of texts into `at`, `columns`, `text` and `builds_up`. DR_INPUT for anything but
 * assignments. Blocks to read the server's settings. */
DR_MUST enum dr_code dr_sql_set_read(struct dr_sql_set *s, const json_t *list, struct dr_err *err);
/* A computed mask for each column that is set, in the arena. */
struct dr_masks dr_sql_set_masks(const struct dr_sql_set *s);
/* Sets *why_out if one batch could change the values of a later one, and else to NULL. `mask` names
 * the columns. DR_REFUSED for a user variable. Only reads; blocks. */
DR_MUST enum dr_code dr_sql_set_judge(const struct dr_sql_set *s, const char *mask,
                                      const char **why_out, struct dr_err *err);
/* Rebuilds `at` and `text` with those values marked as kept, in one assignment for each column.
 * DR_REFUSED if a query cannot compute one. Only reads the database; blocks. */
DR_MUST enum dr_code dr_sql_set_keep(struct dr_sql_set *s, const char *mask, struct dr_err *err);
/* Replaces the clock in `at` and `text` by a survey's moment, and has the server check the result.
 * `columns` keeps the clock. DR_INPUT for a wrong name or type. Only reads the database; blocks. */
DR_MUST enum dr_code dr_sql_set_fix(struct dr_sql_set *s, const struct dr_stored_moment *moment,
                                    struct dr_err *err);
/* After that: whether a constant value makes a term of the checked condition false. Blocks. Call it
 * outside a transaction, because it rolls back its own. */
bool dr_sql_set_ends_match(const struct dr_sql_set *s, const char *where);
/* A plan's "examples" by a SELECT; empty if that fails. Blocks. Call it outside a transaction,
 * because it rolls back its own. */
json_t *dr_sql_set_show(const struct dr_sql_set *s, const char *where, const char *zone);

/* ---- values that are computed outside of their UPDATE; pure ---- */

/* The number of columns that an ASSIGNMENT sets. */
size_t dr_sql_count_targets(const struct dr_node *assignment);
/* The expression for its column number `k`, counted from 0. That is the whole value if a subquery
 * gives all columns. */
const struct dr_node *dr_sql_value_for(const struct dr_syntax *s, const struct dr_node *assignment,
                                       size_t k);
/* `text` is that expression's. Returns SQL for the one column. */
const char *dr_sql_single_value(const struct dr_syntax *s, const struct dr_node *assignment,
                                size_t k, const char *text);
/* MySQL stores more digits of a quotient than a derived table passes on. Returns `text`, which is
 * that of `value`, in a form that keeps them. `column` may be NULL. */
const char *dr_sql_keep_digits(const struct dr_syntax *s, const struct dr_node *value,
                               const struct dr_sql_column *column, const char *text);
/* The same for a kept query (kept.h), which also keeps those digits for a text, and the number of a
 * BIT or an ENUM. */
const char *dr_sql_keep_value(const struct dr_syntax *s, const struct dr_node *value,
                              const struct dr_sql_column *column, const char *text);
/* Whether an expression may read that column of the row that is changed. `target` is the TABLE of
 * that row, or NULL if the text has none and the table is called `table`. */
bool dr_sql_may_read_column(const struct dr_syntax *s, const struct dr_node *expression,
                            const struct dr_node *target, const char *table, const char *column);
