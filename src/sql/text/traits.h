/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a store's description (store/description.h) that only SQL databases have. */
#pragma once

#include "sql/text/dialect.h"
#include "store/description.h"

struct dr_sql_traits {
    enum dr_dialect dialect;
    const char *default_schema; /* NULL: a database has no schemas */
    bool has_child_tables;      /* a job can name a partition or an inheriting table */
    bool has_rebuild_leftovers; /* an interrupted rebuild of a table needs a clean-up */
    bool has_row_ids;           /* a table without a key can be walked quickly */
    bool ignores_case;          /* in the names of tables */
};

/* NULL unless the URL is that of an SQL database. */
static inline const struct dr_sql_traits *dr_sql_traits_of(const char *url)
{
    const struct dr_store_description *store = dr_store_describe(url);
    return store != nullptr ? store->sql : nullptr;
}

/* Accepts NULL. */
static inline bool dr_sql_has_schemas(const struct dr_sql_traits *sql)
{
    return sql != nullptr && sql->default_schema != nullptr;
}
