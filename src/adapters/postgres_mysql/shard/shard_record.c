/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps drover_shards, which records what drover created on a node. A record is written before its
 * table and may outlive it, so a table is ours only if both the record and its comment name the
 * owner. */
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"
#include "base/words.h"
#include "shard_admin/plain.h"

static const char *const role_name[] = {"shard", "log", "held"};
static const char *const role_prefix[] = {"", SQL_SHARD_LOG, SQL_SHARD_SOFT_DROPPED};

static bool has_records(struct dr_sql_script *x)
{
    return dr_sql_number(
               x,
               x->is_pg
                   ? "SELECT count(*) FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n "
                     "ON n.oid = c.relnamespace WHERE n.nspname = %s AND c.relname = "
                     "'" SQL_SHARD_RECORDS "'"
                   : "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = %s "
                     "AND TABLE_NAME = '" SQL_SHARD_RECORDS "'",
               dr_sql_literal(x, x->info->schema)) > 0;
}

enum dr_code sql_shard_records_table(struct dr_sql_script *x)
{
    const char *text = x->is_pg ? "text" : "VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin";
    if (has_records(x)) {
        return DR_OK;
    }
    if (x->info->schema[0] == '\0') {
        return dr_sql_fail(x, DR_INPUT, "the database has no schema to work in; set search_path");
    }
    return dr_sql_exec(x,
                       "CREATE TABLE IF NOT EXISTS %s (name %s NOT NULL, role %s NOT NULL, "
                       "shard_table %s NOT NULL, owner %s NOT NULL, operation %s NOT NULL, made_of "
                       "%s NOT NULL, created_at BIGINT NOT NULL, PRIMARY KEY (name, role))%s",
                       sql_shard_location(x, "", SQL_SHARD_RECORDS), text, text, text, text, text,
                       text, x->is_pg ? "" : " ENGINE=InnoDB");
}

/* ---- the thing of a record ---- */

static void look_at_table(struct dr_sql_script *x, const char *owner, struct sql_shard_thing *t)
{
    const char *stamp = dr_sql_format(x, SQL_SHARD_STAMP "%s", owner);
    const char *comment = dr_sql_string(
        x,
        x->is_pg ? "SELECT COALESCE(pg_catalog.obj_description(c.oid, 'pg_class'), '') "
                   "FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = "
                   "c.relnamespace WHERE n.nspname = %s AND c.relname = %s"
                 : "SELECT TABLE_COMMENT FROM information_schema.TABLES WHERE "
                   "TABLE_SCHEMA = %s AND TABLE_NAME = %s",
        dr_sql_literal(x, x->info->schema), dr_sql_literal(x, t->table));
    t->exists = comment != nullptr;
    t->is_stamped = comment != nullptr && dr_starts_with(comment, stamp) &&
                    (comment[strlen(stamp)] == '\0' || comment[strlen(stamp)] == ' ');
}

enum dr_code sql_shard_look(struct dr_sql_script *x, const struct dr_shard_id *id,
                            enum sql_shard_role role, bool is_locked, struct sql_shard_thing *out)
{

    const struct dr_shard_name part = dr_shard_short_name(id);
    const char *name = role == SQL_SHARD ? id->name : part.text;
    *out = (struct sql_shard_thing){.table = dr_sql_format(x, "%s%s", role_prefix[role], name),
                                    .quoted = sql_shard_location(x, role_prefix[role], name)};
    if (has_records(x)) {
        const struct dr_sql_rows rows = dr_sql_query(
            x, "SELECT owner, operation, made_of FROM %s WHERE name = '%s' AND role = '%s'%s",
            sql_shard_location(x, "", SQL_SHARD_RECORDS), id->name, role_name[role],
            is_locked ? " FOR UPDATE" : "");
        if (rows.count > 0) {
            out->owner = dr_sql_cell(&rows, 0, 0);
            out->operation = dr_sql_cell(&rows, 0, 1);
            out->made_of = dr_sql_cell(&rows, 0, 2);
        }
    }
    look_at_table(x, id->owner, out);
    out->is_stamped |= role == SQL_SHARD && dr_plain_is_named(id); /* its comment is the user's */
    out->is_ours = out->owner != nullptr && strcmp(out->owner, id->owner) == 0 &&
                   (!out->exists || out->is_stamped);
    return x->rc;
}

enum dr_code sql_shard_need(struct dr_sql_script *x, const struct dr_shard_id *id,
                            enum sql_shard_role role, bool is_locked, struct sql_shard_thing *out)
{
    DR_TRY(sql_shard_look(x, id, role, is_locked, out));
    if (!out->exists) {
        return dr_sql_fail(x, DR_NOT_FOUND, "there is no table %s", out->quoted);
    }
    return out->is_ours
               ? DR_OK
               : dr_sql_fail(x, DR_REFUSED,
                             "table %s is not on record as made for owner %s%s; it is left "
                             "alone",
                             out->quoted, id->owner,
                             out->owner != nullptr && strcmp(out->owner, id->owner) == 0
                                 ? " (its comment was changed)"
                                 : "");
}

enum dr_code sql_shard_record_put(struct dr_sql_script *x, const struct dr_shard_id *id,
                                  enum sql_shard_role role, const char *made_of)
{
    const char *records = sql_shard_location(x, "", SQL_SHARD_RECORDS);
    return dr_sql_exec(x,
                       "INSERT INTO %s%s (name, role, shard_table, owner, operation, made_of, "
                       "created_at) VALUES ('%s', '%s', '%s', '%s', '%s', '%s', %lld) %s",
                       records, x->is_pg ? " AS r" : "", id->name, role_name[role], id->table,
                       id->owner, id->operation, made_of, (long long)dr_wall_now(),
                       x->is_pg ? "ON CONFLICT (name, role) DO UPDATE SET operation = "
                                  "excluded.operation, made_of = excluded.made_of WHERE r.owner = "
                                  "excluded.owner"
                                : "ON DUPLICATE KEY UPDATE operation = IF(owner = VALUES(owner), "
                                  "VALUES(operation), operation), made_of = IF(owner = "
                                  "VALUES(owner), VALUES(made_of), made_of)");
}

enum dr_code sql_shard_record_drop(struct dr_sql_script *x, const struct dr_shard_id *id,
                                   enum sql_shard_role role)
{
    if (has_records(x)) {
        dr_sql_exec(x, "DELETE FROM %s WHERE name = '%s' AND role = '%s' AND owner = '%s'",
                    sql_shard_location(x, "", SQL_SHARD_RECORDS), id->name, role_name[role],
                    id->owner);
    }
    return x->rc;
}

/* ---- all of them ---- */

constexpr int RECORDS_MAX = 100000;

#define THING                                                                                      \
    "CONCAT(CASE r.role WHEN 'log' THEN '" SQL_SHARD_LOG                                           \
    "' WHEN 'held' THEN '" SQL_SHARD_SOFT_DROPPED "' ELSE '' END, r.name)"

enum dr_code sql_shard_records(void *impl, struct dr_arena *a, struct dr_shard_record **out,
                               uint32_t *count_out, struct dr_err *err)
{
    const struct sql_store *s = impl;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, a, err);
    struct dr_sql_rows rows = {};
    if (has_records(&x)) {
        rows = dr_sql_query(
            &x,
            "SELECT r.name, r.shard_table, r.owner, r.operation, r.role, r.created_at, (SELECT "
            "COUNT(*) FROM %s = %s AND %s = " THING ") FROM %s r ORDER BY r.name, r.role",
            s->is_pg ? "pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = "
                       "c.relnamespace WHERE n.nspname"
                     : "information_schema.TABLES t WHERE t.TABLE_SCHEMA",
            dr_sql_literal(&x, s->info->schema), s->is_pg ? "c.relname" : "t.TABLE_NAME",
            sql_shard_location(&x, "", SQL_SHARD_RECORDS));
    }
    *count_out = (uint32_t)(rows.count < RECORDS_MAX ? rows.count : RECORDS_MAX);
    *out = dr_arena_array(a, *count_out + 1, sizeof **out);
    for (uint32_t i = 0; i < *count_out; i++) {
        const struct dr_sql_cell *v = rows.at[i];
        (*out)[i] = (struct dr_shard_record){.name = v[0].text,
                                             .table = v[1].text,
                                             .owner = v[2].text,
                                             .operation = v[3].text,
                                             .role = v[4].text,
                                             .created_at = v[5].number,
                                             .exists = v[6].number != 0};
    }
    return x.rc;
}
