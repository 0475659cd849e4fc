/* SPDX-License-Identifier: Apache-2.0 */
/* A table's columns, and lists of keys in them. For this folder and sql/age. */
#pragma once

#include "sql/rows/rows.h"
#include "sql/select/select.h"
#include "sql/text/sqltext.h"

/* ---- table.c ---- */

/* DR_INPUT, which names the job's `key`, if there is no such column. */
enum dr_code selection_find_column(const struct dr_sql_table *t, const char *key, const char *name,
                                   const struct dr_sql_column **out, struct dr_err *err);
bool selection_leads_index(const struct dr_sql_table *t, const struct dr_sql_column *c);
/* Begins a transaction in the zone, unless it is NULL or a transaction is open. Roll it back. */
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
    const char **literal;                  /* `parts` for each key; dr_free */
    size_t literal_count, room;
    char *block; /* the free part of the arena's block in which literals are packed */
    size_t block_bytes;
    uint64_t long_count, round_count; /* integers of over 15 digits; those with only zeros there */
    struct dr_warnings *warnings;
    bool has_empty_keys;
};
/* Fills a list whose table and arena are set. The keys end up sorted and without repetitions. */
enum dr_code selection_list_read(struct selection_list *l, const struct dr_sql_selection *s,
                                 struct dr_err *err);
/* Adds one key. `location` and `number` are shown in messages: "line", 17. */
enum dr_code selection_list_add(struct selection_list *l, const char *const *cell,
                                const char *location, size_t number, struct dr_err *err);
enum dr_code selection_csv_read(struct selection_list *l, const char *text, struct dr_err *err);
