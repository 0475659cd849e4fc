/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and replaces variables in a statement: MySQL's @name, and psql's :name, :'name' and
 * :"name". Pure. */
#pragma once

#include "base/json.h"
#include "sql/select/select.h"

/* MySQL computes with a decimal variable at the largest scale, but prints its own digits. So its
 * value is written COALESCE(1.50, a NULL of that scale), and only an operand gets all of that. */
#define DR_SQL_RUN_WIDE "COALESCE("

struct dr_sql_run_mention {
    const char *from, *upto;
    const char *name; /* MySQL's in small letters */
    char quote;       /* psql's ' or ", or NUL */
    bool is_operand;  /* of + - * or / */
    bool is_assigned; /* MySQL: it gets a value here, and is not read */
};

struct dr_sql_run_mentions {
    struct dr_sql_run_mention *at;
    size_t count, room;
};

struct dr_sql_run_mentions dr_sql_run_find_variables(enum dr_dialect dialect, const char *sql,
                                                     struct dr_arena *a);
/* `values` is {NAME: TEXT}, where MySQL's texts are literals, and null gives NULL. Other
 * variables stay. */
const char *dr_sql_run_fill(enum dr_dialect dialect, const char *sql, const json_t *values,
                            struct dr_arena *a);
/* Puts `value` in place of each call without arguments of one of the functions. Returns `sql`
 * itself if there is none. */
const char *dr_sql_run_fill_calls(enum dr_dialect dialect, const char *sql, const char *functions,
                                  const char *value, struct dr_arena *a);
/* Whether a variable of the file could get its value from a table. */
bool dr_sql_run_may_keep_row(const struct dr_sql_reading *reading, const char *file,
                             struct dr_arena *a);
