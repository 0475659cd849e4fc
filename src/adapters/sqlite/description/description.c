/* SPDX-License-Identifier: Apache-2.0 */
/* Describes SQLite. Pure. */
#include "store/description.h"

#include "adapters/sqlite/sqlite_store.h"
#include "engine/privacy/subject/store.h"
#include "sql/legal/legal.h"
#include "sql/text/traits.h"

const struct dr_store_description dr_sqlite_description = {
    .name = "sqlite",
    .title = "SQLite",
    .url = {"sqlite", .is_file = true},
    .nouns = {"table", "TABLE", "rows"},
    .holds = &(const struct dr_store_holds){DR_SQL_LEGAL_KEYS, .has_stable_identity = true},
    .subject = &dr_subject_sql,
#ifdef DROVER_STORE_SQLITE
    .ops = dr_store_sqlite_ops,
#endif
    .sql = &(const struct dr_sql_traits){.dialect = DR_SQL_SQLITE,
                                         .has_row_ids = true,
                                         .ignores_case = true},
};
