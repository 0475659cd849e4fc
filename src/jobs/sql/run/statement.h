/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a DELETE or UPDATE into expressions about one table without an alias. All SQL stays in the
 * form of the database's own client. Pure, except for `accepts`. */
#pragma once

#include "sql/select/select.h"

enum { DR_SQL_RUN_BYTES_MAX = 2 * 1024 * 1024, DR_SQL_RUN_STATEMENTS_MAX = 10000 };

struct dr_sql_run_reader {
    struct dr_sql_reading reading;
    struct dr_arena *arena; /* of all texts */
    /* Whether the expression needs no other table than `from`. */
    bool (*accepts)(void *arg, const char *from, const char *expression);
    void *arg;
};

struct dr_sql_run_statement {
    const char *schema, *table;   /* without quotes; `schema` may be NULL */
    const char *from, *qualifier; /* the table as SQL, with and without its schema */
    const char *where, *own;      /* the condition, and its terms about the table alone */
    const char *partners;         /* "TABLES WHERE CONDITION" for one row, or NULL */
    const char *join;             /* the same for all pairs of rows */
    json_t *set;                  /* ["column = expression"]; given empty, as is the next */
    json_t *values;               /* the new values that come from partners, for `join` */
    bool is_only, has_condition;
    bool is_grouped; /* a partner is computed from many rows */
};

/* Reads one statement. The result is right only if the server accepts the statement. */
DR_MUST enum dr_code dr_sql_run_parse(const struct dr_sql_run_reader *r, const char *text,
                                      struct dr_sql_run_statement *out, struct dr_err *err);
