/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether a table is a shard that drover made. */
#include <string.h>

#include "sql/table/table_private.h"
#include "store/sharded.h"

static void take_marker(struct sql_reading *r, const struct dr_value *v)
{
    struct dr_sql_table *t = r->table;
    const char *marker = sql_table_text(r, v);
    if (marker == nullptr || strstr(marker, DR_SHARD_STAMP) == nullptr) {
        return;
    }
    const int whole = (int)dr_sharded_stem_bytes(t->name);
    t->shard_of = dr_arena_printf(t->arena, "%.*s", whole, t->name);
    t->is_only_copy = dr_sharded_has_single_copies(t->shard_of);
}

static void take_ledger(struct sql_reading *r, const struct dr_value *v)
{
    r->has_shard_ledger = true;
}

void sql_table_read_shard(struct sql_reading *r)
{
    static const char *const markers[] = {
        [DR_SQL_MARIADB] = "SELECT TABLE_COMMENT FROM information_schema.TABLES WHERE TABLE_SCHEMA "
                           "= ? AND TABLE_NAME = ?",
        [DR_SQL_POSTGRES] =
            "SELECT obj_description(to_regclass(format('%I.%I', ?::text, ?::text)), "
            "'pg_class')",
        [DR_SQL_SQLITE] = "SELECT '" DR_SHARD_STAMP "' FROM drover_shards WHERE ?1 IS NOT NULL AND "
                          "name = ?2 AND role = 'shard'"};
    const struct dr_sql_table *t = r->table;
    if (dr_sharded_stem_bytes(t->name) == strlen(t->name)) {
        return;
    }
    if (t->dialect == DR_SQL_SQLITE) {
        sql_table_ask_about(r,
                            "SELECT 1 FROM pragma_table_info('drover_shards') WHERE name = 'role'",
                            nullptr, nullptr, take_ledger);
    }
    if (t->dialect != DR_SQL_SQLITE || r->has_shard_ledger) {
        sql_table_ask(r, markers[t->dialect], take_marker);
    }
}
