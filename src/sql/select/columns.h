/* SPDX-License-Identifier: Apache-2.0 */
/* A table's columns, and lists of keys in them. For this folder and sql/age. */
#pragma once

#include "sql/db/script.h"
#include "sql/rows/rows.h"
#include "sql/select/select.h"
#include "sql/text/sqltext.h"

/* ---- table.c ---- */

/* DR_INPUT, which names the job's `key`, if there is no such column. */
enum dr_code selection_find_column(const struct dr_sql_table *t, const char *key, const char *name,
                                   const struct dr_sql_column **out, struct dr_err *err);
bool selection_leads_index(const struct dr_sql_table *t, const struct dr_sql_column *c);
/* MariaDB and MySQL: puts the code of the last warning of the last query into the variable
 * @drover_code. If there was none, that gets the query's ROW_COUNT, which is -1 after a SELECT. */
void selection_read_last_warning(struct dr_sql_script *x);
/* Begins a transaction in the zone, unless it is NULL or a transaction is open. Roll it back. Does
 * nothing on SQLite. On MariaDB and MySQL the session stays in the zone afterwards. */
enum dr_code selection_enter_zone(struct dr_sqldb *db, const char *zone, struct dr_arena *a,
                                  struct dr_err *err);
/* A query in that transaction, whose values can be written as literals despite the zone's styles.
 */
enum dr_code selection_read_values(struct dr_sqldb *db, const char *zone, const char *sql,
                                   dr_sqldb_row_fn row, void *arg, struct dr_err *err);

/* ---- list.c, csv.c ---- */

struct selection_list {
    const struct dr_sql_table *table;
    struct dr_arena *arena;
    uint32_t parts;
    const struct dr_sql_column *column[DR_KEY_PARTS_MAX];
    const char *heading[DR_KEY_PARTS_MAX]; /* or a position */
    struct dr_sorter *keys;
    uint64_t added;                   /* keys, with their repetitions */
    uint64_t long_count, round_count; /* integers of over 15 digits; those with only zeros there */
    struct dr_str record, literals;   /* of the key that was added or read last */
    struct dr_warnings *warnings;
    bool has_empty_keys;
    bool may_repeat; /* two keys may differ, and still find the same row */
};
/* Fills a list whose table and arena are set. May warn. DR_INPUT for a wrong column or key. */
enum dr_code selection_list_read(struct selection_list *l, const struct dr_sql_selection *s,
                                 struct dr_err *err);
/* Gives the keys in their order, without repetitions. Sets a literal for each part, which is valid
 * until the next call. After the last key, literal[0] is NULL. */
enum dr_code selection_list_next(struct selection_list *l, const char **literal,
                                 struct dr_err *err);
void selection_list_fini(struct selection_list *l);
/* Forgets the keys that were added, and makes room for new ones. */
void selection_list_reset(struct selection_list *l);
/* Adds one key. `location` and `number` are shown in messages: "line", 17. DR_INPUT if a cell does
 * not fit its column, or the list is full. */
enum dr_code selection_list_add(struct selection_list *l, const char *const *cell,
                                const char *location, size_t number, struct dr_err *err);
/* Adds the file's keys, and may warn. It may reset the list, to read the file again in another
 * form. `file` is a string of base/long_text.h. */
enum dr_code selection_csv_read(struct selection_list *l, const json_t *file, struct dr_err *err);
/* As dr_sql_key_add_literal, but equal integers are spelt alike. The cell has raised no doubt. */
void selection_add_listed(const struct dr_sql_table *t, const struct dr_sql_column *c,
                          const char *cell, struct dr_str *sql);
