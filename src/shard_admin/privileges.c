/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the statements that close drover's tables. Runs on the thread that owns the store. */
#include "shard_admin/privileges.h"

#include <text/shard_admin/sql/postgres_close.sql.h>
#include <text/shard_admin/sql/postgres_exposed.sql.h>

#define CLOSING(tables, readers)                                                                   \
    "DO $close$DECLARE tables oid[] := " tables "; readers text[] := " readers ";\n%s$close$"
#define ONE_TABLE "ARRAY['\"%s\"'::regclass]"
/* The names are hashed, so that they need no quoting. */
#define READERS                                                                                    \
    "ARRAY(SELECT md5(who) FROM pg_class c, (SELECT rolname, rolbypassrls FROM pg_roles UNION "    \
    "SELECT 'public', false) r(who, passes) WHERE c.oid = to_regclass('\"%s\"') AND "              \
    "has_table_privilege(who, c.oid, 'SELECT') AND has_schema_privilege(who, relnamespace, "       \
    "'USAGE') AND (passes OR NOT relrowsecurity OR who = pg_get_userbyid(relowner) AND NOT "       \
    "relforcerowsecurity))"

char *dr_shard_closing(const char *table, const char *source)
{
    return dr_asprintf(CLOSING(ONE_TABLE, READERS), table, source, postgres_close_sql);
}

const char *admin_closing(struct admin_script *x, const char *table, const char *source)
{
    const char *readers =
        source == nullptr ? "{}" : admin_text(x, "SELECT " READERS "::text", source);
    return dr_sql_format(&x->sql, CLOSING(ONE_TABLE, "'%s'"), table, readers, postgres_close_sql);
}

void admin_close_partitions(struct admin_script *x)
{
    dr_sql_exec(
        &x->sql,
        CLOSING("ARRAY(SELECT inhrelid FROM pg_inherits WHERE inhparent = '\"%s\"'::regclass)",
                "'{}'"),
        x->id->name, postgres_close_sql);
}

void admin_close_exposed(struct admin_script *x)
{
    const char *all = admin_replace(x, postgres_exposed_sql, "{stamp}", admin_stamp(x));
    const char *is_public = "relname IN ('drover_owners', 'drover_changes')";
    dr_sql_exec(&x->sql, CLOSING("ARRAY(%s AND NOT %s)", READERS), all, is_public, x->id->table,
                postgres_close_sql);
    dr_sql_exec(&x->sql, CLOSING("ARRAY(%s AND %s)", "ARRAY[md5('public')]"), all, is_public,
                postgres_close_sql);
}
