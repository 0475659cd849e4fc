/* SPDX-License-Identifier: Apache-2.0 */
/* What the code of a table's triggers says about other tables. On the thread of the connection. */
#pragma once

#include "sql/rows/rows.h"

enum dr_sql_unlinking { DR_UNLINKS_NEVER, DR_UNLINKS_PERHAPS, DR_UNLINKS_BY_NULL };

/* Whether the DELETE triggers of `parent` change that column of a child. Blocks. */
DR_MUST enum dr_code dr_sql_loader_unlinks(struct dr_sql_loader *loader,
                                           const struct dr_sql_table *parent, const char *child,
                                           const char *column, enum dr_sql_unlinking *out,
                                           struct dr_err *err);
