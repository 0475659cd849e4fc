/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes an index for an expression. Blocks, if it has to ask about partitions. */
#pragma once

#include "sql/table/table.h"

/* A CREATE INDEX that does not block writers, where the database has one. *out is NULL if the
 * expression, which may be NULL, compares no column that lacks an index. */
DR_MUST enum dr_code dr_sql_advise_index(struct dr_sqldb *db, const struct dr_sql_table *t,
                                         const char *where, struct dr_arena *a, const char **out,
                                         struct dr_err *err);
