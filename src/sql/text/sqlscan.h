/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the quotes and comments of any statement, as a session of sqldb.h reads them. Pure. */
#pragma once

#include "base/str.h"
#include "sql/text/dialect.h"
#include "sql/text/sqltext.h"

/* The length of the comment, quoted text, word or single byte at `at`. 0 at the end. */
size_t dr_sql_scan_bytes(enum dr_dialect dialect, const char *at);
/* The next token that is not a comment. Begin with {text, 0}. What stands in one of MariaDB's
 * executable comments counts as code. */
struct dr_sql_token dr_sql_scan_after(enum dr_dialect dialect, struct dr_sql_token before);
/* The first of the words that stands outside of quotes and comments, or NULL. They are separated by
 * spaces. */
const char *dr_sql_scan_find(enum dr_dialect dialect, const char *statement, const char *words);
/* Appends a statement that has no parameters. On PostgreSQL the operator ? is doubled for sqldb. */
void dr_sql_scan_add(struct dr_str *sql, enum dr_dialect dialect, const char *statement);

/* Its parts, for a reader that also decodes. */
size_t dr_sql_scan_line(enum dr_dialect dialect,
                        const char *at); /* a line comment's length, or 0 */
/* What follows the block comment that begins at `at`. NULL if it is not closed. */
const char *dr_sql_scan_block(enum dr_dialect dialect, const char *at);
size_t dr_sql_scan_dollar(const char *at); /* the length of the $tag$ at this $, or 0 */
