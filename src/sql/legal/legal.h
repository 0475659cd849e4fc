/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (legal_hold.h) as a condition on the rows of a table, for every SQL purge. Calls
 * block on the connection. */
#pragma once

#include "sql/db/sqldb_guards.h"
#include "sql/rows/rows.h"
#include "sql/table/table.h"
#include "store/legal_hold.h"

#define DR_SQL_LEGAL_KEYS "database table where with_children"

/* Zeroed, it holds nothing. */
struct dr_sql_legal {
    const struct dr_legal_holds *holds; /* NULL if the database has none */
    const char *held;                   /* in parentheses, and never NULL for a row; NULL: no row */
    const char *name;                   /* of one hold behind `held` */
    const char *refusal;                /* why no row may go at all, or NULL */
    const struct dr_err_withheld *withheld; /* of the refusal, or NULL */
    const char *reader;                     /* a hold that looks up rows of the table, or NULL */
    const char *at_risk; /* the holds for which `held` is not enough, between spaces; or NULL */
    bool is_guessed;     /* `held` only because it may have been a held table */
    bool may_miss_triggers;
    struct dr_sql_held
        for_undo; /* like `held`, but it names the hold, and ignores DELETE triggers */
};

/* `t` must have been read with DR_SQL_FOR_GUARDS. `holds` may be NULL. Texts are in the arena. */
DR_MUST enum dr_code dr_sql_legal_read(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                                       const struct dr_sql_table *t, struct dr_arena *a,
                                       struct dr_sql_legal *out, struct dr_err *err);
/* Adds " WHERE ..." or " AND ..." for the rows that may go, if there is any need to. */
void dr_sql_legal_add(const struct dr_sql_legal *l, struct dr_str *sql, bool *is_first);
DR_MUST enum dr_code dr_sql_legal_guard(const struct dr_sql_legal *l, struct dr_err *err);
/* Before rows of `t` are changed by these `events` (enum dr_sql_event). If that could reach held
 * rows in a way that `held` does not show, the connection's transactions count those rows from now
 * on, and one that would leave fewer fails with DR_REFUSED. dr_sqldb_set_watch ends it. */
DR_MUST enum dr_code dr_sql_legal_watch(struct dr_sqldb *db, const struct dr_sql_legal *l,
                                        const struct dr_sql_table *t, unsigned events,
                                        struct dr_err *err);

/* Whether an archived row of `t`, with a value for each column of `shape`, would be held if it were
 * still there. */
DR_MUST enum dr_code dr_sql_legal_holds_row(struct dr_sqldb *db, const struct dr_sql_legal *l,
                                            const struct dr_sql_table *t,
                                            const struct dr_sql_shape *shape,
                                            const struct dr_value *value, bool *is_held_out,
                                            struct dr_err *err);

/* For dr_sql_loader_obey. `holds` may be NULL, and is borrowed. */
struct dr_sql_gate dr_sql_legal_gate(const struct dr_legal_holds *holds);

/* For a shard: records in a new hold what its condition means, as far as that is the same on every
 * node; and adds the rows that a hold has there. */
DR_MUST enum dr_code dr_sql_legal_settle(struct dr_sqldb *db, const char *schema, const char *table,
                                         struct dr_legal_hold *hold, struct dr_err *err);
DR_MUST enum dr_code dr_sql_legal_count(struct dr_sqldb *db, const char *schema, const char *table,
                                        const struct dr_legal_hold *hold,
                                        struct dr_legal_count *sum, struct dr_err *err);
/* As in struct dr_legal_ops. */
DR_MUST enum dr_code dr_sql_legal_examine(struct dr_sqldb *db, struct dr_legal_hold *hold,
                                          struct dr_legal_count *out, struct dr_err *err);
DR_MUST enum dr_code dr_sql_legal_recount(struct dr_sqldb *db, const struct dr_legal_hold *hold,
                                          struct dr_legal_count *out, struct dr_err *err);
DR_MUST enum dr_code dr_sql_legal_find(struct dr_sqldb *db, const struct dr_legal_holds *holds,
                                       const char *schema, const char *table, const char **name_out,
                                       struct dr_err *err);
DR_MUST enum dr_code dr_sql_legal_read_marks(struct dr_sqldb *db, json_t *texts,
                                             struct dr_err *err);
DR_MUST enum dr_code dr_sql_legal_write_mark(struct dr_sqldb *db, const struct dr_legal_mark *mark,
                                             struct dr_err *err);
