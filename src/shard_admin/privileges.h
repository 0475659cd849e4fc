/* SPDX-License-Identifier: Apache-2.0 */
/* Takes back what PostgreSQL's default privileges grant on the tables that drover creates. The
 * arguments are table names that were checked. */
#pragma once

#include "shard_admin/script.h"

/* The statement that leaves `table` to its owner. Roles that may read all of `source` keep their
 * SELECT. Release it with dr_free. */
char *dr_shard_closing(const char *table, const char *source);
/* The same for a table in any database. `source` is looked up now, and may be NULL. */
const char *admin_closing(struct admin_script *x, const char *table, const char *source);
/* Closes the partitions of the front, which would bypass its grants and policies. */
void admin_close_partitions(struct admin_script *x);
/* Closes what an earlier release has left open in the front's schema. */
void admin_close_exposed(struct admin_script *x);
