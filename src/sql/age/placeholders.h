/* SPDX-License-Identifier: Apache-2.0 */
/* Values that stand for "no time", such as zero dates, 0 and an empty text. An expression keeps its
 * meaning in SQL, by which they are very old, so taking them needs a decision. */
#pragma once

#include "data/warning.h"
#include "sql/db/sqldb.h"

constexpr int DR_SQL_PLACEHOLDER_COLUMNS_MAX = 4;

/* Set the first four fields. The expressions are checked, and in the form of sqldb.h. */
struct dr_sql_placeholders {
    struct dr_arena *arena;
    const char *written;  /* the user's own expression, with a fixed clock */
    const char *selected; /* all that a row must meet */
    const char *zone;     /* of both; NULL: UTC */
    struct dr_sql_placeholder_count {
        const char *column; /* NULL: this entry is free */
        uint64_t rows;
        bool is_incomplete; /* there may be more */
    } found[DR_SQL_PLACEHOLDER_COLUMNS_MAX];
};

/* False if the expression cannot select by an age, whatever its table. Pure. */
bool dr_sql_may_compare_times(const char *written);
/* Adds the selected rows of a table or shard that have such a value in a column whose age the
 * expression tests. Only reads, and blocks. */
DR_MUST enum dr_code dr_sql_placeholders_count(struct dr_sqldb *db, const char *schema,
                                               const char *table, struct dr_sql_placeholders *p,
                                               struct dr_err *err);
/* Requires a decision for each column with such rows, or in which they could not be counted. */
void dr_sql_placeholders_report(const struct dr_sql_placeholders *p, const char *table,
                                struct dr_warnings *warnings);
