/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what a shard consists of, so that a move can bring all of it. */
#include "shard_admin/front_private.h"

#include <text/shard_admin/sql/mariadb_attachments.sql.h>
#include <text/shard_admin/sql/mariadb_grants.sql.h>
#include <text/shard_admin/sql/postgres_attachments.sql.h>
#include <text/shard_admin/sql/postgres_details.sql.h>
#include <text/shard_admin/sql/postgres_grants.sql.h>
#include <text/shard_admin/sql/postgres_settings.sql.h>
#include <text/shard_admin/sql/postgres_table.sql.h>

static const struct {
    const char *definition[4]; /* queries that give statements; ends with NULL */
    const char *attachments, *analyze;
    const char *read_only; /* gives a row if so */
} dialects[DR_SQL_DIALECTS] = {
    [DR_SQL_SQLITE] =
        {
            .definition = {"SELECT sql FROM sqlite_master WHERE tbl_name = '{shard}' COLLATE "
                           "NOCASE AND type IN ('table', 'index') ORDER BY type DESC, name"},
            .attachments =
                "SELECT type || ' ' || name FROM sqlite_master WHERE type IN ('view', 'trigger') "
                "AND name NOT GLOB 'drover_*' AND sql || ' ' GLOB '*{shard}[^0-9]*'",
            .analyze = "ANALYZE \"{shard}\"",
            .read_only = "SELECT 1 FROM pragma_query_only WHERE query_only",
        },
    [DR_SQL_MARIADB] =
        {
            .definition = {"SHOW CREATE TABLE \"{shard}\"", mariadb_grants_sql},
            .attachments = mariadb_attachments_sql,
            .analyze = "ANALYZE TABLE \"{shard}\"",
            .read_only = "SELECT 1 FROM DUAL WHERE @@read_only",
        },
    [DR_SQL_POSTGRES] =
        {
            .definition = {postgres_table_sql, postgres_details_sql, postgres_grants_sql},
            .attachments = postgres_attachments_sql,
            .analyze = "ANALYZE \"{shard}\"",
            .read_only = "SELECT 1 WHERE current_setting('transaction_read_only')::boolean",
        },
};

const char *admin_with_settings(struct admin_script *x, const char *query)
{
    return admin_fill(x, admin_replace(x, query, "{settings}", postgres_settings_sql));
}

const json_t *admin_grants(struct admin_script *x)
{
    return admin_query(x, admin_fill(x, x->sql.is_pg ? postgres_grants_sql : mariadb_grants_sql));
}

enum dr_code dr_shard_definition(struct dr_store *s, const struct dr_shard_id *id, json_t **out,
                                 struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    json_t *all = admin_keep(&x, json_array());
    for (const char *const *query = dialects[x.sql.dialect].definition; *query != nullptr;
         query++) {
        if (*query == postgres_grants_sql &&
            json_array_append_new(all, json_string(admin_closing(&x, id->name, id->name))) != 0) {
            x.sql.rc = dr_fail_text(err);
        }
        if (json_array_extend(all, admin_query(&x, admin_with_settings(&x, *query))) != 0 &&
            dr_sql_ok(&x.sql)) {
            x.sql.rc = dr_fail_text(err);
        }
    }
    if (json_array_size(all) == 0) {
        dr_sql_fail(&x.sql, DR_NOT_FOUND, "there is no table %s", id->name);
    }
    *out = dr_sql_ok(&x.sql) ? json_incref(all) : nullptr;
    return admin_end(&x);
}

char *dr_shard_own_columns(struct dr_store *s, const struct dr_shard_id *id, const char *columns)
{
    struct admin_script x = admin_begin(s, id, nullptr);
    const char *text = admin_own_names(&x, columns);
    char *copy = dr_sql_ok(&x.sql) ? dr_strdup(text) : nullptr;
    (void)admin_end(&x);
    return copy;
}

enum dr_code dr_shard_attachments(struct dr_store *s, const struct dr_shard_id *id, json_t **out,
                                  struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    *out = json_incref(admin_query(&x, admin_fill(&x, dialects[x.sql.dialect].attachments)));
    return admin_end(&x);
}

enum dr_code dr_shard_analyze(struct dr_store *s, const struct dr_shard_id *id, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    /* SQLite keeps statistics only in files whose user has asked for them. */
    if (x.sql.dialect != DR_SQL_SQLITE || json_array_size(admin_comment(&x, "sqlite_stat1")) > 0) {
        (void)admin_query(&x, admin_fill(&x, dialects[x.sql.dialect].analyze));
    }
    return admin_end(&x);
}

enum dr_code dr_shard_check_writable(struct dr_store *s, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, nullptr, err);
    if (json_array_size(admin_query(&x, dialects[x.sql.dialect].read_only)) > 0) {
        x.sql.rc = dr_fail(err, DR_READONLY, "it is read-only; use the URL of the primary");
    }
    return admin_end(&x);
}
