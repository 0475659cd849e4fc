/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps drover_owners: which catalog a table's shards on this node belong to, and the oldest map
 * that writers may use. */
#include <string.h>

#include "base/backoff.h"
#include "shard_admin/script.h"

#include <text/shard_admin/sql/postgres_forget.sql.h>

constexpr int64_t REPLICATION_WAIT_MS = 5000;
constexpr int64_t REPLICATION_PAUSE_MS = 50;

enum dr_code dr_shard_owners(struct dr_store *s, json_t **out, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, nullptr, err);
    json_t *owners = admin_keep(&x, json_object());
    const json_t *rows = nullptr;
    if (json_array_size(admin_comment(&x, "drover_owners")) > 0) {
        rows = admin_query(&x, x.sql.dialect == DR_SQL_MARIADB
                                   ? "SELECT CONCAT(owner, ' ', catalog_id) FROM drover_owners"
                                   : "SELECT owner || ' ' || catalog_id FROM drover_owners");
    }
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const char *row = admin_at(rows, i);
        size_t bytes = strcspn(row, " ");
        if (json_object_setn_new(owners, row, bytes, json_string(row + bytes + 1)) != 0) {
            x.sql.rc = dr_fail_text(err);
        }
    }
    *out = dr_sql_ok(&x.sql) ? json_incref(owners) : nullptr;
    return admin_end(&x);
}

enum dr_code dr_shard_claim(struct dr_store *s, const struct dr_shard_id *id, const char *catalog,
                            struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    const char *value = dr_sql_literal(&x.sql, catalog);
    admin_ensure_table(
        &x, "drover_owners",
        "owner VARCHAR(64) PRIMARY KEY, catalog_id VARCHAR(64) NOT NULL, map_version "
        "BIGINT NOT NULL");
    dr_sql_begin(&x.sql);
    dr_sql_exec(&x.sql, "INSERT INTO drover_owners VALUES ('%s', %s, 0) ON %s catalog_id = %s",
                id->owner, value,
                x.sql.dialect == DR_SQL_MARIADB ? "DUPLICATE KEY UPDATE"
                                                : "CONFLICT (owner) DO UPDATE SET",
                value);
    dr_sql_end(&x.sql);
    return admin_end(&x);
}

/* As postgres_forget.sql. The lock keeps another table from being claimed meanwhile. */
static void forget_on_mariadb(struct admin_script *x)
{
    const bool has_records = json_array_size(admin_comment(x, "drover_shards")) > 0;
    const bool has_changes = json_array_size(admin_comment(x, "drover_changes")) > 0;
    const char *notes = dr_sql_format(&x->sql, "drover_owners WRITE%s%s",
                                      has_records ? ", drover_shards WRITE" : "",
                                      has_changes ? ", drover_changes WRITE" : "");
    dr_sql_exec(&x->sql, "LOCK TABLES %s WAIT 2", notes);
    const json_t *owners =
        has_records ? admin_query(x, "SELECT owner FROM drover_shards") : nullptr;
    if (!admin_lists(owners, x->id->owner)) {
        dr_sql_exec(&x->sql, "DELETE FROM drover_owners WHERE owner = '%s'", x->id->owner);
    }
    if (json_array_size(owners) + json_array_size(admin_query(x, "SELECT 1 FROM drover_owners")) ==
        0) {
        dr_sql_exec(&x->sql, "DROP TABLE %s", admin_replace(x, notes, " WRITE", ""));
    }
    dr_sql_exec(&x->sql, "UNLOCK TABLES"); /* after a failure, the caller closes the connection */
}

enum dr_code dr_shard_forget(struct dr_store *s, const struct dr_shard_id *id, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    if (x.sql.is_pg) {
        dr_sql_exec(&x.sql, "%s", admin_replace(&x, postgres_forget_sql, "{owner}", id->owner));
    } else {
        forget_on_mariadb(&x);
    }
    return admin_end(&x);
}

enum dr_code dr_shard_publish(struct dr_store *s, const struct dr_shard_id *id, int64_t version,
                              struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    dr_sql_begin(&x.sql);
    dr_sql_exec(
        &x.sql,
        "UPDATE drover_owners SET map_version = %lld WHERE owner = '%s' AND map_version < %lld",
        (long long)version, id->owner, (long long)version);
    dr_sql_end(&x.sql);
    return admin_end(&x);
}

static const char *made_at(struct admin_script *x)
{
    if (json_array_size(admin_comment(x, "drover_shards")) == 0) {
        return "";
    }
    return admin_text(
        x,
        "SELECT created_at FROM drover_shards WHERE name = '%s' AND role = 'shard' AND "
        "owner = '%s'",
        x->id->name, x->id->owner);
}

/* Two servers may replicate to each other. A DROP on one would then reach the other as well. */
static bool changes_soon(struct admin_script *x, const char *before)
{
    dr_mono_ms until = dr_mono_now() + (x->sql.dialect == DR_SQL_SQLITE ? 0 : REPLICATION_WAIT_MS);
    while (strcmp(before, made_at(x)) == 0) {
        if (dr_mono_now() >= until) {
            return false;
        }
        (void)dr_wait_ms(REPLICATION_PAUSE_MS, nullptr, nullptr);
    }
    return true;
}

enum dr_code dr_shard_is_same_copy(struct dr_store *a, struct dr_store *b,
                                   const struct dr_shard_id *id, bool *out, struct dr_err *err)
{
    struct admin_script x = admin_begin(a, id, err);
    struct admin_script y = admin_begin(b, id, err);
    const char *before = made_at(&y);
    *out = before[0] != '\0' && strcmp(before, made_at(&x)) == 0;
    if (*out) { /* two copies may have been made in the same millisecond */
        dr_sql_begin(&x.sql);
        dr_sql_exec(
            &x.sql,
            "UPDATE drover_shards SET created_at = created_at + 1 WHERE name = '%s' AND role = "
            "'shard'",
            id->name);
        dr_sql_end(&x.sql);
        *out = changes_soon(&y, before);
    }
    enum dr_code rc = admin_end(&y);
    return admin_end(&x) == DR_OK ? rc : x.sql.rc;
}
