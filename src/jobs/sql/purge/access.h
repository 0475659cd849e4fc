/* SPDX-License-Identifier: Apache-2.0 */
/* What the login of an SQL job can see and do. Calls block, on the planning thread. */
#pragma once

#include "engine/request/request.h"

/* Returns `rc`, the result of a survey. If the table is missing or denied, it connects to list the
 * tables, and may add similar names to `err`. */
enum dr_code dr_sql_purge_suggest_tables(const struct dr_request *r, enum dr_code rc,
                                         struct dr_err *err);
/* Whether this is a dry run on a read-only database, or by a login that may not delete. Warns of
 * what the real run needs. DR_REFUSED for a real run on a reader instance. */
DR_MUST enum dr_code dr_sql_purge_check_reader(const struct dr_request *r, bool *is_reader_out,
                                               struct dr_err *err);
