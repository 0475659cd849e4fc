/* SPDX-License-Identifier: Apache-2.0 */
/* "older_than" as an SQL condition, for PostgreSQL, MariaDB, MySQL and SQLite. The functions only
 * read, and block. A sharded table is examined shard by shard with the same struct. */
#pragma once

#include "data/age.h"
#include "sql/db/sqldb.h"
#include "store/legal_hold.h"

struct dr_sql_column;
struct dr_sql_table;

struct dr_sql_age {
    struct dr_warnings *warnings;
    /* Given. */
    struct dr_age *age;
    struct dr_arena *arena;
    const char *schema, *table;
    const struct dr_legal_holds *holds; /* of the store */
    const char *undated_where; /* as the user wrote it; NULL: rows without a time are not counted */

    /* Set by dr_sql_age_examine. */
    unsigned seen;        /* as dr_age_choose_type takes it */
    bool has_placeholder; /* a positive number that is too small */
    unsigned digits;      /* 8 or 14 if it holds times such as 20260131 or 20260131100000; else 0 */
    bool are_digits_text;
    dr_wall_ms now; /* the earliest of the servers' clocks */

    /* Set by dr_sql_age_settle. */
    enum dr_time_type type;
    const char *condition; /* in the form of a session of sqldb.h, and the same in every zone */
};

/* Warns if a tenant's value in this column also selects other spellings.
 * Reads no row. */
DR_MUST enum dr_code dr_sql_warn_of_spellings(struct dr_sqldb *db, const struct dr_sql_table *t,
                                              const struct dr_sql_column *c,
                                              struct dr_warnings *warnings, struct dr_err *err);

/* Finds out what the column holds. */
DR_MUST enum dr_code dr_sql_age_examine(struct dr_sqldb *db, struct dr_sql_age *x,
                                        struct dr_err *err);
/* Fixes the cutoffs at `here` or the server's clock. DR_REFUSED if the column's form is unclear. */
DR_MUST enum dr_code dr_sql_age_settle(struct dr_sqldb *db, struct dr_sql_age *x, dr_wall_ms here,
                                       struct dr_err *err);
/* Notes the oldest of the rows without a legal hold that the checked expression selects in `zone`
 * (NULL: UTC), unless that takes too long. `db` should be closed afterwards, because its time zone
 * has changed. */
DR_MUST enum dr_code dr_sql_age_find_oldest(struct dr_sqldb *db, const struct dr_sql_age *x,
                                            const char *where, const char *zone,
                                            struct dr_err *err);
