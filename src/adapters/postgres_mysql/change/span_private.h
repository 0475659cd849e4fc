/* SPDX-License-Identifier: Apache-2.0 */
/* Names a batch that was read in key order as one range of the key: a span. Sends nothing. */
#pragma once

#include "adapters/postgres_mysql/sql_private.h"

/* Whether one statement may name all of the batch, and hold the expression. */
bool sql_store_is_plain_batch(const struct sql_store_change *c);
/* Whether such a statement should name the batch as a span. */
bool sql_store_is_span(const struct sql_store_change *c);
/* Adds " WHERE ..." or " AND ...": from the batch's first key to its last, and the selection. The
 * span may hold rows that were written after the batch was read. */
void sql_store_add_span(const struct sql_store_change *c, struct dr_sql_script *q, bool *is_first);
