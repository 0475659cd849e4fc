/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a server finds rows by some of their columns through an index. Only reads, and blocks. */
#pragma once

#include "sql/db/sqldb.h"

struct dr_sql_table;

struct dr_sql_lookup {
    /* `table` may be NULL on PostgreSQL. Otherwise it has been read with its indexes. */
    const struct dr_sql_table *table;
    const char *quoted;        /* the table, as SQL */
    const char *const *column; /* names; each is compared with one value */
    uint32_t column_count;
    const char *also;  /* NULL, or " AND ..." */
    const char *index; /* the answer, in the arena; NULL: none. Of partitions, the first one's. */
};

/* Asks the server's planner, whatever the size of the tables. A table that is locked or not
 * readable gets no index. Call it outside a transaction. */
DR_MUST enum dr_code dr_sql_lookups_explain(struct dr_sqldb *db, struct dr_sql_lookup *lookup,
                                            size_t count, struct dr_arena *a, struct dr_err *err);

/* The same for one column, unless an index of the table begins with it. */
DR_MUST enum dr_code dr_sql_column_has_index(struct dr_sqldb *db, const struct dr_sql_table *t,
                                             const char *column, bool *has_out, struct dr_err *err);
