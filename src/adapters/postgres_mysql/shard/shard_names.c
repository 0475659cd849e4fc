/* SPDX-License-Identifier: Apache-2.0 */
/* Where a shard's tables are, and how long their locks are waited for. */
#include "adapters/postgres_mysql/shard/shard_private.h"
#include "base/words.h"

const char *sql_shard_location(struct dr_sql_script *x, const char *prefix, const char *name)
{
    return dr_sql_format(x, "%s.\"%s%s\"", dr_sql_name(x, x->info->schema), prefix, name);
}

uint32_t sql_shard_lock_ms(const struct dr_shard_id *id)
{
    return id->lock_ms == 0 ? DR_SHARD_FENCE_WAIT_MS : id->lock_ms;
}

enum dr_code sql_shard_exec_within(struct dr_sql_script *x, uint32_t wait_ms, const char *statement)
{
    const uint32_t ms = wait_ms == 0 ? 1 : wait_ms;
    const bool is_ddl = dr_starts_with(statement, "ALTER ") || dr_starts_with(statement, "RENAME ");
    if (!x->info->is_mysql && !is_ddl) { /* README.md says why DDL gets no timer */
        return dr_sql_exec(x, "SET STATEMENT max_statement_time = %u.%03u FOR %s", ms / 1000,
                           ms % 1000, statement);
    }
    x->setting.enter = dr_sql_format(
        x,
        "SET @drover_table_wait = @@lock_wait_timeout, @drover_row_wait = "
        "@@innodb_lock_wait_timeout, SESSION lock_wait_timeout = %u, innodb_lock_wait_timeout = %u",
        (ms + 999) / 1000, (ms + 999) / 1000);
    x->setting.leave = "SET SESSION lock_wait_timeout = @drover_table_wait, "
                       "innodb_lock_wait_timeout = @drover_row_wait";
    return dr_sql_exec(x, "%s", statement);
}
