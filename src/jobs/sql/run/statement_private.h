/* SPDX-License-Identifier: Apache-2.0 */
/* What statement.c, rewrite.c, lookup.c and once.c share. */
#pragma once

#include "jobs/sql/run/statement.h"
#include "sql/select/kept.h"

/* The making of one part's job. */
struct rewriting {
    const struct dr_sql_run_statement *statement;
    const struct dr_syntax *syntax;
    struct dr_arena *arena;
    const struct dr_sql_run_part *part;
    const struct dr_sql_table *table;
    struct dr_sql_run_job *job;
    const char **renamed;        /* the tokens, as a job without an alias needs them */
    struct dr_nodes sources;     /* all TABLEs of the change, with the target */
    struct dr_nodes assignments; /* those of the target */
    bool is_mysql;
    const char *why_kept; /* the first reason, or NULL */
    const char *refusal;  /* likewise */
};

#define FORMAT(arena_owner, ...) dr_arena_printf((arena_owner)->arena, __VA_ARGS__)

/* ---- statement.c ---- */

/* Joins the texts of some tokens, with blanks where the statement has any. */
const char *statement_join(const struct dr_syntax *s, const char *const *text, long from,
                           long upto);
/* Gives the first of the tokens a new text, and the others none. */
void statement_replace(const char **text, long from, long upto, const char *with);
/* A copy of s->text that may be changed. */
const char **statement_copy_texts(const struct dr_sql_run_statement *s);
/* The part that an ASSIGNMENT belongs to, or NULL. With several parts it may ask the server. */
const struct dr_sql_run_part *statement_part_of(const struct dr_sql_run_statement *s,
                                                const struct dr_node *assignment);
/* Whether a value may read what an ASSIGNMENT sets. May ask the server, as statement_part_of
 * does. */
bool statement_reads(const struct dr_sql_run_statement *s, const struct dr_node *value,
                     const struct dr_node *assignment);

/* ---- rewrite.c ---- */

/* If the claim holds, these set r->why_kept or r->refusal, unless that has a reason already. */
void rewrite_keep_if(struct rewriting *r, bool claim, const char *why);
void rewrite_refuse_if(struct rewriting *r, bool claim, const char *why);

const char *rewrite_text(const struct rewriting *r, const struct dr_node *n); /* renamed */
/* `before`, and then the node from these tokens; or "" if `n` is NULL. */
const char *rewrite_clause(const struct rewriting *r, const char *const *text, const char *before,
                           const struct dr_node *n);
/* Whether `top`, which may be NULL, names the changed table anywhere but as the target. */
bool rewrite_reads_own_table(const struct rewriting *r, const struct dr_node *top);
/* The expressions between the outer ANDs of a WHERE or ON, which may be NULL. */
struct dr_nodes rewrite_terms_of(const struct rewriting *r, const struct dr_node *clause);
/* Whether the node is that name in an expression, without a qualifier. */
bool rewrite_is_bare_name(const struct rewriting *r, const struct dr_node *n, const char *name);
/* Whether the expression needs no other table of the statement's FROM than the target; a subquery
 * may read others. In a join it asks reader->accepts, so it is also true after an error. */
bool rewrite_is_own(const struct rewriting *r, const struct dr_node *expression);
/* "WITH ..." for the queries that the part sees, from these tokens; or "". May refuse. */
const char *rewrite_with(struct rewriting *r, const char **text);
/* Whether something at or below `top` is left to chance. */
bool rewrite_has_chance(const struct rewriting *r, const struct dr_node *top);
/* Appends "TARGET = VALUE" to the job's `set`. */
void rewrite_add_assignment(const struct rewriting *r, const char *target, const char *value);

/* ---- lookup.c ---- */

/* Fills the job, and changes r->renamed. If it sets why_kept, both are useless afterwards. */
void lookup_rewrite(struct rewriting *r);

/* ---- once.c ---- */

/* Whether another order than that of its ORDER BY could fail, or give other values. */
bool once_needs_order(const struct rewriting *r);
/* Fills the job, with r->why_kept as its reason. May refuse. */
void once_rewrite(struct rewriting *r, const json_t *variables);

/* ---- all_rows.c ---- */

/* For a statement without a condition. Needs r->sources and r->assignments. */
bool all_rows_are_meant(const struct rewriting *r);
