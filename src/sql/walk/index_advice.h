/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes an index for an expression. Pure. */
#pragma once

#include "sql/table/table.h"

/* A CREATE INDEX that does not block writers, where the database has one. NULL if the expression,
 * which may be NULL, compares no column that lacks an index. */
const char *dr_sql_advise_index(const struct dr_sql_table *t, const char *where,
                                struct dr_arena *a);
