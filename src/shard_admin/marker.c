/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises drover's shards and fronts. Migrations run on fronts and may replace a comment, so a
 * front is also known by its key guard and by its servers. Runs on the thread that owns the store.
 */
#include <string.h>

#include "base/words.h"
#include "shard_admin/front_private.h"

#include <xxhash.h>

/* Servers are shared by all schemas, each of which may have a front of the same table. */
const char *admin_server_prefix(struct admin_script *x)
{
    const char *schema =
        admin_text(x, x->sql.is_pg ? "SELECT current_schema()" : "SELECT DATABASE()");
    const char *text = dr_sql_format(&x->sql, "%s %s", x->id->owner, schema);
    return dr_sql_format(&x->sql, "drover_%016llx_",
                         (unsigned long long)XXH64(text, strlen(text), 0));
}

/* Spider reads a table's comment as parameters. Every partition overrides this one. */
const char *admin_stamp(struct admin_script *x)
{
    bool is_spider = x->sql.dialect == DR_SQL_MARIADB && admin_is_front(x);
    return dr_sql_format(
        &x->sql, is_spider ? "table \"" DR_SHARD_STAMP "%s\"" : DR_SHARD_STAMP "%s", x->id->owner);
}

static bool is_postgres_front(struct admin_script *x)
{
    return json_array_size(admin_list(
               x,
               "SELECT 1 FROM to_regclass(quote_ident(current_schema()) || '.\"%s\"') t WHERE "
               "EXISTS (SELECT FROM pg_trigger WHERE tgrelid = t AND tgname = 'drover_key' AND "
               "position('%s'::bytea IN tgargs) = 1) OR EXISTS (SELECT FROM pg_inherits JOIN "
               "pg_foreign_table ON ftrelid = inhrelid JOIN pg_foreign_server s ON s.oid = "
               "ftserver WHERE inhparent = t AND starts_with(srvname, '%s'))",
               x->id->name, admin_stamp(x), admin_server_prefix(x))) > 0;
}

static bool is_spider_front(struct admin_script *x)
{
    const json_t *found = admin_list(x,
                                     "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = "
                                     "DATABASE() AND TABLE_NAME = '%s' AND ENGINE = 'SPIDER'",
                                     x->id->name);
    return json_array_size(found) > 0 &&
           strstr(admin_text(x, "SHOW CREATE TABLE \"%s\"", x->id->name), admin_server_prefix(x)) !=
               nullptr;
}

bool admin_is_stamped(struct admin_script *x)
{
    const char *stamp = admin_stamp(x);
    if (dr_starts_with(admin_at(admin_comment(x, x->id->name), 0), stamp)) {
        return true;
    }
    return admin_is_front(x) && (x->sql.is_pg ? is_postgres_front(x) : is_spider_front(x));
}
