/* SPDX-License-Identifier: Apache-2.0 */
/* The assignments of an update, from the client's form to the checked text after SET. */
#pragma once

#include "sql/select/select.h"

/* Set the first five fields. Texts live in the arena. */
struct dr_sql_set {
    struct dr_sqldb *db; /* without it and the table, the server's settings are guessed */
    const struct dr_sql_table *table;
    enum dr_dialect dialect;
    struct dr_arena *arena;
    json_t *columns; /* gets {COLUMN: its value as SQL, or null if no SELECT can compute it} */
    const char *text;
    bool builds_up; /* a value reads its own column, or one that was assigned before */
};

/* Reads a list of texts. DR_INPUT for anything but assignments. */
DR_MUST enum dr_code dr_sql_set_read(struct dr_sql_set *s, const json_t *list, struct dr_err *err);
/* Fixes the clock at a survey's moment, and has the server check the result. DR_REFUSED if a value
 * would depend on the batches. `mask` names the columns. Only reads; blocks. */
DR_MUST enum dr_code dr_sql_set_fix(struct dr_sql_set *s, const char *mask, const json_t *moment,
                                    struct dr_err *err);
/* After that: whether a constant value makes a term of the checked condition false. Blocks. */
bool dr_sql_set_ends_match(const struct dr_sql_set *s, const char *where);
/* A plan's "examples" by a SELECT; empty if that fails. Blocks. */
json_t *dr_sql_set_show(const struct dr_sql_set *s, const char *where, const char *zone);
