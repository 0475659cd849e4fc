/* SPDX-License-Identifier: Apache-2.0 */
/* What has become of an archived table and its columns, by today's tables. Pure. */
#pragma once

#include "sql/rows/rows.h"

/* The columns that an archive of the table has. In the table's arena. */
struct dr_sql_shape dr_lineage_shape_of(const struct dr_sql_table *t);

constexpr int DR_LINEAGE_DROPPED = -1;
constexpr int DR_LINEAGE_UNCLEAR = -2; /* it is gone, and a new column may have its values */
/* Gives each column of `old` its index in `today`, or one of those two. */
void dr_lineage_follow_columns(const struct dr_sql_shape *old, const struct dr_sql_shape *today,
                               int *index_out);

enum dr_likeness { DR_UNLIKE, DR_ALIKE, DR_SAME_TABLE };
/* For a table whose name is gone: whether `today` is that table under another name. */
enum dr_likeness dr_lineage_compare(const struct dr_sql_shape *old,
                                    const struct dr_sql_shape *today);
