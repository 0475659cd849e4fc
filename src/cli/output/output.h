/* SPDX-License-Identifier: Apache-2.0 */
/* What a command shows: messages, data, plans, questions and failures. */
#pragma once

#include "cli/invocation/invocation.h"
#include "engine/plan/builder.h"
#include "engine/plan/columns.h"

/* --- print.c ---------------------------------------------------------------------------------- */
/* Prints a message on standard error, unless --quiet is given. */
void dr_cli_say(const struct dr_cli *c, const char *fmt, ...) DR_PRINTF(2, 3);
/* The same with "warning: " before it, also with --quiet. */
void dr_cli_warn(const char *fmt, ...) DR_PRINTF(1, 2);
void dr_cli_print_error(const char *fmt, ...) DR_PRINTF(1, 2); /* and with "drover: " */
/* Print to standard output and release. NULL is DR_INPUT. */
DR_MUST enum dr_code dr_cli_put_json(json_t *j, struct dr_err *err);
void dr_cli_put_text(struct dr_str *s);
/* As dr_cli_write, for one line on standard output, which may suggest a command. */
void dr_cli_put_line(const char *fmt, ...) DR_PRINTF(1, 2);

/* --- table.c ---------------------------------------------------------------------------------- */
/* Lets this thread's tables fit the terminal at standard output, or else $COLUMNS. */
void dr_cli_choose_line_width(void);
/* Prints a table with one row for each member of `list`. */
void dr_cli_put_columns(const struct dr_column *columns, size_t count, json_t *list,
                        dr_print_row_fn *fill);

/* A table of any length. Fill `cell` as a dr_print_row_fn would, and end the row. Rows are printed
 * in pages, the last of them by dr_cli_table_finish. Release it with DR_AUTO(cli_table). */
struct dr_cli_table {
    struct dr_str cell[DR_COLUMNS_MAX + 1];
    struct dr_layout layout;
    struct dr_str page; /* the cells that are not printed yet, each with its NUL */
    bool has_begun;
};

void dr_cli_table_init(struct dr_cli_table *t, const struct dr_column *columns, size_t count);
void dr_cli_table_end_row(struct dr_cli_table *t);
void dr_cli_table_finish(struct dr_cli_table *t);
void dr_auto_cli_table(struct dr_cli_table *t);

/* --- colour.c --------------------------------------------------------------------------------- */
/* Writes lines for people, in colour if `to` is this process's terminal. */
void dr_cli_write(const char *text, FILE *to);
void dr_cli_choose_colour(bool is_json);

/* --- hints.c ---------------------------------------------------------------------------------- */
/* Returns `text`, or a copy in the buffer whose suggested commands can be pasted. */
const char *dr_cli_complete_hints(const char *text, bool is_output, struct dr_str *buffer);
void dr_cli_aim_hints(const struct dr_cli *c);

/* --- rows_print.c ----------------------------------------------------------------------------- */
/* These append for a terminal. `tables` describes the rows, which have cells. */
void dr_cli_print_rows(const json_t *tables, const json_t *rows, struct dr_str *out);
void dr_cli_print_row(const json_t *row, struct dr_str *out); /* that has its "columns" */
void dr_cli_print_table(const json_t *table, struct dr_str *out);
void dr_cli_add_visible(const json_t *text, struct dr_str *out); /* nothing unless it is a string */

/* --- confirm.c -------------------------------------------------------------------------------- */
bool dr_cli_has_terminal(const struct dr_cli *c);
/* Have the operator type `target` on the terminal; --yes passes, no terminal is DR_REFUSED. `what`
 * is a sentence: "This erases 400,000 items of acme." */
DR_MUST enum dr_code dr_cli_confirm(struct dr_cli *c, const char *what, const char *target,
                                    struct dr_err *err);
/* The same for a QUESTION of engine/operation/question.h. */
DR_MUST enum dr_code dr_cli_ask(struct dr_cli *c, json_t *question, struct dr_err *err);
bool dr_cli_read_yes(void); /* reads the answer to a question that the caller has printed */
/* Prints the warnings of a plan's summary, also with --quiet. Only a terminal gets the hints. */
void dr_cli_warn_of_plan(const struct dr_cli *c, const json_t *summary, const char *prefix);
/* The question about an operation. */
DR_MUST enum dr_code dr_cli_confirm_op(struct dr_cli *c, const char *what, const struct dr_op *op,
                                       struct dr_err *err);
/* Show the plan on the terminal and have it confirmed. */
DR_MUST enum dr_code dr_cli_approve(struct dr_cli *c, const struct dr_prepared *p,
                                    struct dr_err *err);
/* The plan for people: in a few lines, or whole with --verbose and where a command lacks that. */
DR_MUST enum dr_code dr_cli_format_plan(struct dr_cli *c, const struct dr_plan *plan,
                                        bool is_dry_run, uint64_t steps_max, struct dr_str *out,
                                        struct dr_err *err);
/* dr_plan_examples, or NULL for a client who may not read rows. */
json_t *dr_cli_examples(struct dr_cli *c, const struct dr_plan *plan);
/* The question before a rollback: of everything, or of the steps after `to_step` unless it is 0. */
DR_MUST enum dr_code dr_cli_approve_rollback(struct dr_cli *c, const struct dr_op *op,
                                             int64_t to_step, struct dr_err *err);
/* The same question for a stored operation that was never approved and never ran; else passes. */
DR_MUST enum dr_code dr_cli_approve_op(struct dr_cli *c, const struct dr_op *op,
                                       struct dr_err *err);

/* --- unit_warning.c --------------------------------------------------------------------------- */
/* Writes the warning about a time span without a unit; false when the option needs none. */
bool dr_cli_unit_warning(const struct dr_given *given, char *buf, size_t buf_bytes);
/* Adds the warnings to a request, whose plan and confirmation then show them. */
void dr_cli_add_unit_warnings(const struct dr_cli *c, struct dr_request *r);
/* Prints the warnings of a command that makes no plan, and those about its configuration. */
void dr_cli_print_unit_warnings(const struct dr_cli *c);

/* --- failure.c -------------------------------------------------------------------------------- */
/* Sets c->line. Call it before the URLs in argv are overwritten. */
void dr_cli_note_line(struct dr_cli *c, int argc, const char *const *argv);
void dr_cli_print_failure(const struct dr_cli *c, enum dr_code code, const struct dr_err *err,
                          bool is_json);
