/* SPDX-License-Identifier: Apache-2.0 */
/* Reads that a server may refuse. README.md shows how any query marks its optional parts. On the
 * thread of the connection. */
#pragma once

#include "sql/db/script.h"

/* Whether a read that fails so, on a connection that is still alive, has met a function, view or
 * variable that is missing, is denied or raises an error. */
bool dr_sql_is_unavailable(enum dr_code rc);
/* Runs a query that is optional as a whole. Returns false if it is unavailable, or if the script
 * has failed. The former fails neither the script nor its transaction. */
bool dr_sql_probe(struct dr_sql_script *x, const char *sql, struct dr_sql_rows *rows_out);
/* Whether the server is an instance of Amazon Aurora. */
bool dr_sql_is_aurora(struct dr_sql_script *x);
/* Whether it is read-only until it restarts, as Aurora's readers are. */
bool dr_sql_is_reader(struct dr_sql_script *x);
