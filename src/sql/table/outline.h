/* SPDX-License-Identifier: Apache-2.0 */
/* The outline of a database, for drafting policies and maps. It holds no value of any row.
 *
 * {"engine": as dr_url_engine, "database": the default schema or database, "tables": [TABLE...]}
 *
 * TABLE: {"database", "name", "rows", "bytes", "key": [NAME...], "columns": [COLUMN...],
 * "parents": [{"columns": [NAME...], "references": the parent's column if it is one, "database",
 * "table", "is_cascade", "is_reset"}]}
 *
 * COLUMN: {"name", "class": "text" | "number" | "id" | "time" | "flag" | "json" | "other",
 * "is_nullable", "is_indexed", "time": null or a "type" of older_than}
 *
 * "is_reset" means ON DELETE SET NULL or SET DEFAULT. A column may have "is_list", "is_binary" and
 * "is_unique".
 * Views and partitions are left out, but unless `is_measured`, a materialized view is a table with
 * "is_view", and with "is_unfilled" if it cannot be read yet. A MongoDB
 * collection's columns are the dotted paths in its first and last documents. A table has
 * "is_sampled" if its documents may have values that no listed column leads to. Redis is read only
 * if `is_measured`. Its tables are prefixes of keys with "rows", and with how many keys were
 * "asked" for their expiry and are "lasting". */
#pragma once

#include "data/age.h"
#include "store/store.h"

constexpr int DR_OUTLINE_TABLES_MAX = 20000;
constexpr int DR_OUTLINE_SAMPLE_ROWS = 100;
constexpr int DR_OUTLINE_LINK_ROWS = 5000;

/* Only reads, and blocks. `url` may be a store's name. Without `database`: all schemas of
 * PostgreSQL, and otherwise the URL's database. Unless `is_measured`, no SQL table is read, so
 * sizes are 0 and times are known only by their type. DR_INPUT for a store that has no tables. The
 * keys of `named`, which may be NULL, are the tables that the caller will look for. */
DR_MUST enum dr_code dr_outline_read(const char *url, const char *database, const json_t *named,
                                     bool is_measured, json_t **out, struct dr_err *err);

constexpr int DR_OUTLINE_LIST_NAMES_MAX = 2000;
constexpr int64_t DR_OUTLINE_LIST_MS = 5000;
/* The names to offer for a job: {"tables": [as a job names them], "columns": [{"name", "class"}] of
 * `table`, "more": whether a limit may have left names out}. `database` and `table` may be "". The
 * lists are empty for a store without tables. Starts no further table after DR_OUTLINE_LIST_MS; the
 * URL's timeouts limit each request. Only reads. */
DR_MUST enum dr_code dr_outline_list(const char *url, const char *database, const char *table,
                                     json_t **out, struct dr_err *err);

/* Calls the `outline` of a store that is not SQL. Blocks. */
DR_MUST enum dr_code dr_outline_ask_adapter(const char *url, const char *database, json_t *tables,
                                            struct dr_err *err);

struct dr_sql_table;
/* Its COLUMNs, unmeasured. NULL on a failure. Pure. */
json_t *dr_outline_columns(const struct dr_sql_table *t);

/* Whether a name such as "billing.firstName" has one of `words`, which are separated by spaces and
 * written like "first_name". Pure. */
bool dr_outline_has_word(const char *name, const char *words);

/* Whether the name of a column suggests a time. Pure. */
bool dr_outline_sounds_like_time(const char *name);

/* ---- for adapters ---- */

/* The bit of `seen` for a value in the column `name`; 0 for an empty one. Unless the name suggests
 * a time, the value must be one from 2000 to now. */
unsigned dr_outline_time_of_text(const char *name, const char *text, size_t bytes);
unsigned dr_outline_time_of_number(const char *name, double number);
/* `seen` has the bit 1 << TYPE for each value that was looked at. NULL if a text is not UTF-8. */
json_t *dr_outline_column(const char *name, const char *class_name, bool is_nullable,
                          bool is_indexed, unsigned seen);
/* Whether the calling thread's dr_outline_list has had its time. Then return the tables so far. */
bool dr_outline_is_late(void);
DR_MUST enum dr_code dr_outline_add_table(json_t *tables, json_t *table, struct dr_err *err);
