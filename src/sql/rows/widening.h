/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a wider type from another one. Pure. */
#pragma once

#include "sql/table/table.h"

/* Whether `to` holds the same kind of value as `from`, and at least as much of it. A migration has
 * no reason to compute new values for such a change. Both columns must have a `type`. */
bool dr_sql_is_widened(enum dr_dialect dialect, const struct dr_sql_column *from,
                       const struct dr_sql_column *to);
