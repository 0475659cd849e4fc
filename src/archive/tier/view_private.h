/* SPDX-License-Identifier: Apache-2.0 */
/* The columns of a view over a tier's files. Pure. */
#pragma once

#include "archive/tier/types_private.h"

constexpr char TIER_STORED_PREFIX[] = "drover_stored_";

/* Appends `text` in quotes, which are doubled inside. */
void tier_add_quoted(const char *text, char quote, struct dr_str *out);
/* A layout's type in DuckDB or else in Trino, whose expressions are also Athena's. */
const char *tier_sql_type(const char *type, bool is_duckdb);
/* Appends a select list with each column of the table, and a comma after each. Returns false if
 * that only repeats the columns of the files. */
bool tier_add_view_columns(const json_t *layout, bool is_duckdb, struct dr_str *out);
