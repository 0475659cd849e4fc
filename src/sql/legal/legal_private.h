/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of sql/legal share. README.md lists the keys of a hold. */
#pragma once

#include "sql/legal/legal.h"
#include "sql/select/select.h"
#include "sql/text/sqltext.h"

constexpr size_t HOLD_BLOCK_BYTES = 4096;

/* A failure that says something about the statement, rather than about the connection. */
static inline bool hold_is_rejection(enum dr_code rc)
{
    return rc != DR_OK && dr_code_retry(rc) == DR_RETRY_NEVER;
}

/* ---- query.c ---- */

struct dr_value hold_parameter(const char *text); /* NULL becomes "" */
/* Appends the text of each row's first column to the list `arg`. */
enum dr_code hold_take_name(void *arg, const struct dr_value *v, uint32_t count,
                            struct dr_err *err);
void hold_add_names(struct dr_str *sql, const char *const *name, uint32_t count);
void hold_add_not_null(struct dr_str *sql, const char *const *name, uint32_t count); /* with AND */
/* Runs `sql` with the settings of `hold`, which may be NULL, and releases it. Without `row`, the
 * first column of each row is added to the uint64_t at `arg`. */
enum dr_code hold_ask(struct dr_sqldb *db, const struct dr_legal_hold *hold, struct dr_str *sql,
                      dr_sqldb_row_fn row, void *arg, struct dr_err *err);
/* Fails if the table, given as SQL, cannot be read. */
enum dr_code hold_probe(struct dr_sqldb *db, const char *table, struct dr_err *err);
/* Whether the hold has more pinned keys than every statement can carry. */
bool hold_has_many_pins(const struct dr_sqldb *db, const struct dr_legal_hold *hold);
/* The condition for a session with the hold's settings. It may be NULL for a row. */
const char *hold_own_condition(const struct dr_legal_hold *hold);
/* For a hold that `is_strict`: makes "column = x" and "column IN" false for NULL, in `buffer`. */
const char *hold_tighten(const struct dr_legal_hold *hold, const char *text, struct dr_str *buffer);
bool hold_has_columns(const struct dr_legal_hold *hold, const struct dr_sql_table *t);
/* PostgreSQL: the rows of postgres_held.sql. `t` may be NULL. */
enum { HELD_OID, HELD_QUOTED, HELD_IS_TOP, HELD_IS_GUESSED, HELD_PLACE };
enum dr_code hold_find_tables(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                              const struct dr_sql_table *t, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err);
/* Only PostgreSQL numbers its tables. Elsewhere the hold's table has moved to one that has more of
 * the sampled rows than the table of the hold's name. */
enum dr_code hold_has_moved_to(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                               const char *schema, const char *table, bool *out,
                               struct dr_err *err);
/* Appends the names of the tables in the hold's database that have sampled rows,
 * other than its "copies". Without a sample: all of them. Not for PostgreSQL. */
enum dr_code hold_find_sampled(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                               struct dr_legal_list *out, struct dr_err *err);
/* Appends the tables that have the hold's rows, as SQL. */
enum dr_code hold_list_tables(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                              struct dr_legal_list *out, struct dr_err *err);

/* ---- lookups.c ---- */

/* Whether a condition reads table `t`, also through views and functions. With NULL: any table. */
enum dr_code hold_looks_up(struct dr_sqldb *db, const char *condition, const struct dr_sql_table *t,
                           bool *out, struct dr_err *err);

/* ---- children.c ---- */

/* Follows the foreign keys that lead to a hold's table. *out is a chain of the dependent tables in
 * the hold's arena, with `own` and `held`. Those of the hold are widened if its table refers to
 * itself. The hold's `known_links` are not followed. */
enum dr_code hold_find_children(struct dr_sqldb *db, struct dr_legal_hold *hold,
                                struct dr_legal_hold **out, struct dr_err *err);
/* Brings the end of the hold's chain up to date: the children that it has got since it was added.
 */
enum dr_code hold_refresh_children(struct dr_sqldb *db, struct dr_legal_hold *hold,
                                   struct dr_err *err);
/* Sets hold->known_links to the foreign keys that lead to its table today. */
enum dr_code hold_list_links(struct dr_sqldb *db, struct dr_legal_hold *hold, struct dr_err *err);

/* ---- parents.c ---- */

/* As hold_find_children, for the tables that the held rows of `t` refer to. */
enum dr_code hold_find_parents(struct dr_sqldb *db, const struct dr_sql_table *t,
                               const struct dr_legal_hold *hold, struct dr_legal_hold **out,
                               struct dr_err *err);
