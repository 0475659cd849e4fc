/* SPDX-License-Identifier: Apache-2.0 */
/* What the code of a table's triggers says about other tables. On the thread of the connection. */
#pragma once

#include "sql/rows/rows.h"

/* Texts for dr_sql_has_name. */
struct dr_sql_changes {
    const char *columns; /* of the table itself */
    const char *tables;  /* that its triggers write; NULL: any, because their code is hidden */
};
/* What may change with an UPDATE of the columns of `mask`. Blocks. */
DR_MUST enum dr_code dr_sql_find_changes(struct dr_sqldb *db, const struct dr_sql_table *t,
                                         const char *mask, struct dr_arena *a,
                                         struct dr_sql_changes *out, struct dr_err *err);

enum dr_sql_unlinking { DR_UNLINKS_NEVER, DR_UNLINKS_PERHAPS, DR_UNLINKS_BY_NULL };

/* Whether the DELETE triggers of `parent` change that column of a child. Blocks. */
DR_MUST enum dr_code dr_sql_loader_unlinks(struct dr_sql_loader *loader,
                                           const struct dr_sql_table *parent, const char *child,
                                           const char *column, enum dr_sql_unlinking *out,
                                           struct dr_err *err);
