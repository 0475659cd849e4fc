/* SPDX-License-Identifier: Apache-2.0 */
/* Checks and scans SQL expressions that users write, before they go into a statement. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/mem.h"
#include "base/str.h"

constexpr int DR_SQL_EXPRESSION_BYTES_MAX = 1024 * 1024;
constexpr int DR_SQL_SORTED_ROWS_MAX = 10000; /* up to this many may be sorted for each batch */

/* Can `text` stand as (text) without ending the parentheses, the statement or the line? Refused
 * with DR_INPUT: nothing but blanks; a semicolon, a comment sign (-- # / * ) or a closing
 * parenthesis too many outside of quotes; quotes or parentheses left open; dollar quotes; a
 * backslash before a quote or in a name, backticks and brackets that hold more than names and
 * numbers (dialects differ in what they mean); a parameter sign; an assignment. `where` is shown in
 * messages. */
DR_MUST enum dr_code dr_sql_check_expression(const char *where, const char *text,
                                             struct dr_err *err);
/* The same for a known database. In PostgreSQL, ? and # are operators and brackets are not
 * quotes.
 */
DR_MUST enum dr_code dr_sql_check_where(const char *where, const char *text, bool is_postgres,
                                        struct dr_err *err);
/* Appends a checked expression in parentheses. The operator ? is doubled, so that sqldb does not
 * take it for a parameter. */
void dr_sql_add_where(struct dr_str *sql, const char *text);

/* The length of the token at `at` in a checked expression: a word or number, something in quotes,
 * or one other byte. 0 at the end. */
size_t dr_sql_token_bytes(const char *at);
struct dr_sql_token {
    const char *at;
    size_t len; /* 0 at the end */
};
/* The next token. Begin with {text, 0}. */
struct dr_sql_token dr_sql_token_after(struct dr_sql_token before);
/* Whether it is one of the words, in any case. They are separated by spaces. */
bool dr_sql_token_is(struct dr_sql_token t, const char *words);
char *dr_sql_token_name(struct dr_sql_token t, struct dr_arena *a); /* without its quotes */
bool dr_sql_is_word(const char *text, const char *words);           /* the same for a whole text */
bool dr_sql_is_name_byte(char c);
/* Whether the statement begins with one of the keywords, in any case. The list ends with NULL. */
bool dr_sql_begins_with(const char *statement, const char *const *keywords);
/* Whether `name` occurs in the text as a whole word, outside single quotes. */
bool dr_sql_has_name(const char *text, const char *name);
/* Whether an expression selects so many rows, a tenth or more, that reading all of them is
 * efficient. */
bool dr_sql_is_many(uint64_t rows_matched, uint64_t rows_total);
/* Whether a time zone's name is safe between single quotes in every dialect. */
bool dr_sql_is_zone_name(const char *name);
