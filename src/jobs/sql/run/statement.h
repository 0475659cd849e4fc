/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a DELETE or UPDATE into jobs: one for each table that it changes. All SQL stays in the form
 * of the database's own client. Pure, except for `accepts`. */
#pragma once

#include "sql/parse/parse.h"
#include "sql/select/select.h"

constexpr size_t DR_SQL_RUN_BYTES_MAX = 2 * 1024 * 1024;
constexpr int DR_SQL_RUN_STATEMENTS_MAX = 10000;

struct dr_sql_run_reader {
    struct dr_sql_reading reading;
    struct dr_arena *arena; /* of all texts */
    /* Whether the expression needs no other table than `from`. May ask the server. After any error
     * but its rejection the answer is true, and `arg` keeps the error for the caller of the reader.
     */
    bool (*accepts)(void *arg, const char *from, const char *expression);
    void *arg;
};

/* A table that the statement changes. */
struct dr_sql_run_part {
    const struct dr_node *change;         /* the UPDATE or DELETE, which may stand in a WITH */
    const struct dr_node *target;         /* its TABLE */
    const char *schema, *table;           /* without quotes; `schema` may be NULL */
    const char *from, *qualifier;         /* the table as SQL, with and without its schema */
    const struct dr_sql_table *described; /* the caller sets it before any part is rewritten */
};

struct dr_sql_run_statement {
    const struct dr_sql_run_reader *reader;
    struct dr_syntax syntax;
    const char **text; /* what is written for each token */
    struct dr_sql_run_part *part;
    size_t part_count, part_room;
    const char *explained; /* the statement, for the server's EXPLAIN */
    const char *refusal;   /* the first that was found, or NULL */
    /* The caller sets this: MySQL would compute all values from the old row. */
    bool assigns_at_once;
};

/* Reads one statement. DR_INPUT if no job can do it. The result is right only if the server accepts
 * the statement. It keeps `r` and `text`, and lives in the reader's arena. May ask the server
 * through `accepts`. */
DR_MUST enum dr_code dr_sql_run_read(const struct dr_sql_run_reader *r, const char *text,
                                     struct dr_sql_run_statement *out, struct dr_err *err);
/* The number of tables that it changes, also if its variables have no values yet; or 0. */
size_t dr_sql_run_count_parts(const struct dr_sql_run_reader *r, const char *text);
/* Whether a value of MySQL's UPDATE reads a column that is set before it. */
bool dr_sql_run_has_chained_values(const struct dr_sql_run_statement *s);
/* The first LIMIT that chooses among the rows to change and allows more than one, or NULL. */
const char *dr_sql_run_find_limit(const struct dr_sql_run_statement *s);

/* A part as expressions about its table, without an alias. Start with a zeroed one. */
struct dr_sql_run_job {
    json_t *set;         /* ["column = expression"]; empty for a DELETE */
    const char *where;   /* which each batch asks */
    const char *selects; /* the whole condition; the same unless `kept` is set */
    bool has_condition;
    bool means_all_rows; /* it has none, and needs none */
    json_t *kept;        /* as in sql/select/kept.h, or NULL */

    /* Of a join whose partners each batch looks up: */
    const char *own;      /* the terms about the table alone */
    const char *partners; /* "TABLES WHERE CONDITION" for one row; NULL without such a join */
    const char *join;     /* the same for all pairs of rows */
    json_t *values;       /* the new values that come from partners, for `join` */
    bool is_grouped;      /* a partner is computed from many rows */
};
void dr_sql_run_job_fini(struct dr_sql_run_job *job);
#define dr_auto_sql_run_job dr_sql_run_job_fini

/* Replaces *out by the job of a part. The rows and values are computed once if the statement needs
 * that, or if `why_kept` is not NULL. `variables` is {NAME: SQL} or NULL. DR_INPUT if no job would
 * give the statement's result; *out must be released then too. */
DR_MUST enum dr_code dr_sql_run_rewrite(const struct dr_sql_run_statement *s, size_t part,
                                        const char *why_kept, const json_t *variables,
                                        struct dr_sql_run_job *out, struct dr_err *err);
