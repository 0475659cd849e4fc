/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of sql/parse share. Each reader gets the tokens `from` to `upto` - 1, and appends
 * one node to `parent`, which may be NULL. It accepts any tokens, so none of them fails. */
#pragma once

#include "sql/parse/parse.h"

/* Names of functions or columns, except after an operand. */
#define SYNTAX_INFIXES "div escape glob ilike like match mod regexp rlike similar xor"

/* ---- tokens.c ---- */

DR_MUST enum dr_code syntax_read_tokens(struct dr_syntax *s, const char *text, struct dr_err *err);
/* A keyword, or a name with or without quotes. */
bool syntax_is_word(const struct dr_syntax *s, long i);
bool syntax_is_string(const struct dr_syntax *s, long i);
/* The position after the token and all that it encloses. */
long syntax_skip(const struct dr_syntax *s, long i);
/* The last part of the name with dots that begins at `i`. */
long syntax_end_of_name(const struct dr_syntax *s, long i, long upto);

/* ---- nodes.c ---- */

struct dr_node *syntax_add(const struct dr_syntax *s, struct dr_node *parent,
                           enum dr_node_kind kind, long from, long upto);

/* ---- expression.c ---- */

struct dr_node *syntax_read_expression(const struct dr_syntax *s, struct dr_node *parent, long from,
                                       long upto);
/* Appends a node of that kind with the expressions between the commas. */
struct dr_node *syntax_read_list(const struct dr_syntax *s, struct dr_node *parent,
                                 enum dr_node_kind kind, long from, long upto);
/* The same with an ITEM for each. */
void syntax_read_items(const struct dr_syntax *s, struct dr_node *parent, enum dr_node_kind kind,
                       long from, long upto);
/* The definition of a window, without its parentheses. */
void syntax_read_window(const struct dr_syntax *s, struct dr_node *parent, long from, long upto);

/* ---- tables.c ---- */

/* Appends a node of that kind with a TABLE for each table of a join. */
void syntax_read_tables(const struct dr_syntax *s, struct dr_node *parent, enum dr_node_kind kind,
                        long from, long upto);

/* ---- statement.c ---- */

bool syntax_opens_query(const struct dr_syntax *s, long parenthesis);
struct dr_node *syntax_read_statement(const struct dr_syntax *s, struct dr_node *parent, long from,
                                      long upto);
