/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps drover_shards, which records what drover created on a node. A record is written before its
 * table and may outlive it, so a table is ours only if both the record and its comment name the
 * owner. */
#include <string.h>

#include "adapters/sql_server/shard_private.h"
#include "base/array.h"
#include "base/words.h"
#include "shards/plain.h"

static const char *const role_name[] = {"shard", "log", "held"};
static const char *const role_prefix[] = {"", SQL_SHARD_LOG, SQL_SHARD_HELD};

/* Literals of the schema's and the records' names; the schema comes from the server. */
static enum dr_code has_records(struct sql_store *s, struct dr_arena *a, bool *out,
                                struct dr_err *err)
{
    int64_t n = 0;
    const char *schema = sql_shard_literal(s, a, s->info->schema);
    enum dr_code rc =
        s->is_pg ? sql_shard_number(
                       s->db, &n, err,
                       "SELECT count(*) FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n "
                       "ON n.oid = c.relnamespace WHERE n.nspname = %s AND c.relname = "
                       "'" SQL_SHARD_RECORDS "'",
                       schema)
                 : sql_shard_number(
                       s->db, &n, err,
                       "SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = %s "
                       "AND TABLE_NAME = '" SQL_SHARD_RECORDS "'",
                       schema);
    *out = n > 0;
    return rc;
}

enum dr_code sql_shard_records_table(struct sql_store *s, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    char *place = sql_shard_place(s, a, "", SQL_SHARD_RECORDS);
    bool is_there = false;
    DR_TRY(has_records(s, a, &is_there, err));
    if (!is_there && s->info->schema[0] == '\0') {
        return dr_fail(err, DR_INPUT, "the database has no schema to work in; set search_path");
    }
    if (!is_there) {
        const char *text = s->is_pg ? "text" : "VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin";
        DR_TRY(sql_shard_exec(
            s->db, NULL, err,
            "CREATE TABLE IF NOT EXISTS %s (name %s NOT NULL, role %s NOT NULL, "
            "shard_table %s NOT NULL, owner %s NOT NULL, operation %s NOT NULL, made_of "
            "%s NOT NULL, created_at BIGINT NOT NULL, PRIMARY KEY (name, role))%s",
            place, text, text, text, text, text, text, s->is_pg ? "" : " ENGINE=InnoDB"));
    }
    return DR_OK;
}

/* ---- the thing of a record ---- */

static enum dr_code look_at_table(struct sql_store *s, struct dr_arena *a, const char *owner,
                                  struct sql_shard_thing *t, struct dr_err *err)
{
    char *comment = NULL;
    const char *schema = sql_shard_literal(s, a, s->info->schema);
    const char *table = sql_shard_literal(s, a, t->table);
    const char *stamp = dr_arena_printf(a, SQL_SHARD_STAMP "%s", owner);
    enum dr_code rc =
        s->is_pg
            ? sql_shard_text(s->db, a, &comment, err,
                             "SELECT COALESCE(pg_catalog.obj_description(c.oid, 'pg_class'), '') "
                             "FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = "
                             "c.relnamespace WHERE n.nspname = %s AND c.relname = %s",
                             schema, table)
            : sql_shard_text(s->db, a, &comment, err,
                             "SELECT TABLE_COMMENT FROM information_schema.TABLES WHERE "
                             "TABLE_SCHEMA = %s AND TABLE_NAME = %s",
                             schema, table);
    t->exists = comment != NULL;
    t->is_stamped = comment != NULL && dr_starts_with(comment, stamp) &&
                    (comment[strlen(stamp)] == '\0' || comment[strlen(stamp)] == ' ');
    return rc;
}

struct taken {
    struct dr_arena *a;
    struct sql_shard_thing *t;
};

static enum dr_code take_record(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct taken *x = arg;
    if (count == 3) {
        x->t->owner = sql_store_copy(x->a, &v[0]);
        x->t->operation = sql_store_copy(x->a, &v[1]);
        x->t->made_of = sql_store_copy(x->a, &v[2]);
    }
    return x->t->owner == NULL || x->t->operation == NULL || x->t->made_of == NULL
               ? dr_fail_nomem(err)
               : DR_OK;
}

enum dr_code sql_shard_look(struct sql_store *s, const struct dr_shard_id *id,
                            enum sql_shard_role role, bool is_locked, struct dr_arena *a,
                            struct sql_shard_thing *out, struct dr_err *err)
{
    bool is_there = false;
    struct taken taken = {.a = a, .t = out};
    const struct dr_shard_name part = dr_shard_short_name(id);
    const char *name = role == SQL_SHARD ? id->name : part.text;
    *out = (struct sql_shard_thing){0};
    out->table = dr_arena_printf(a, "%s%s", role_prefix[role], name);
    out->quoted = sql_shard_place(s, a, role_prefix[role], name);
    char *records = sql_shard_place(s, a, "", SQL_SHARD_RECORDS);
    enum dr_code rc = has_records(s, a, &is_there, err);
    if (rc == DR_OK && is_there) {
        rc = sql_shard_rows(s->db, take_record, &taken, err,
                            "SELECT owner, operation, made_of FROM %s WHERE name = '%s' AND role = "
                            "'%s'%s",
                            records, id->name, role_name[role], is_locked ? " FOR UPDATE" : "");
    }
    if (rc == DR_OK) {
        rc = look_at_table(s, a, id->owner, out, err);
    }
    out->is_stamped |= role == SQL_SHARD && dr_plain_is_named(id); /* its comment is the user's */
    out->is_ours = out->owner != NULL && strcmp(out->owner, id->owner) == 0 &&
                   (!out->exists || out->is_stamped);
    return rc;
}

enum dr_code sql_shard_need(struct sql_store *s, const struct dr_shard_id *id,
                            enum sql_shard_role role, bool is_locked, struct dr_arena *a,
                            struct sql_shard_thing *out, struct dr_err *err)
{
    DR_TRY(sql_shard_look(s, id, role, is_locked, a, out, err));
    if (!out->exists) {
        return dr_fail(err, DR_NOT_FOUND, "there is no table %s", out->quoted);
    }
    return out->is_ours ? DR_OK
                        : dr_fail(err, DR_REFUSED,
                                  "table %s is not on record as made for owner %s%s; it is left "
                                  "alone",
                                  out->quoted, id->owner,
                                  out->owner != NULL && strcmp(out->owner, id->owner) == 0
                                      ? " (its comment was changed)"
                                      : "");
}

enum dr_code sql_shard_record_put(struct sql_store *s, const struct dr_shard_id *id,
                                  enum sql_shard_role role, const char *made_of, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    char *records = sql_shard_place(s, a, "", SQL_SHARD_RECORDS);
    return sql_shard_exec(s->db, NULL, err,
                          "INSERT INTO %s%s (name, role, shard_table, owner, operation, made_of, "
                          "created_at) VALUES ('%s', '%s', '%s', '%s', '%s', '%s', %lld) %s",
                          records, s->is_pg ? " AS r" : "", id->name, role_name[role], id->table,
                          id->owner, id->operation, made_of, (long long)dr_wall_now(),
                          s->is_pg
                              ? "ON CONFLICT (name, role) DO UPDATE SET operation = "
                                "excluded.operation, made_of = excluded.made_of WHERE r.owner = "
                                "excluded.owner"
                              : "ON DUPLICATE KEY UPDATE operation = IF(owner = VALUES(owner), "
                                "VALUES(operation), operation), made_of = IF(owner = "
                                "VALUES(owner), VALUES(made_of), made_of)");
}

enum dr_code sql_shard_record_drop(struct sql_store *s, const struct dr_shard_id *id,
                                   enum sql_shard_role role, struct dr_err *err)
{
    bool is_there = false;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    char *records = sql_shard_place(s, a, "", SQL_SHARD_RECORDS);
    DR_TRY(has_records(s, a, &is_there, err));
    if (is_there) {
        DR_TRY(sql_shard_exec(s->db, NULL, err,
                              "DELETE FROM %s WHERE name = '%s' AND role = '%s' AND owner = '%s'",
                              records, id->name, role_name[role], id->owner));
    }
    return DR_OK;
}

/* ---- all of them ---- */

enum { RECORDS_MAX = 100000 };

struct listing {
    struct dr_arena *a;
    struct dr_shard_record *record;
    uint32_t count;
    size_t room;
};

static enum dr_code take_listed(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct listing *l = arg;
    if (count != 7 || l->count == RECORDS_MAX) {
        return DR_OK;
    }
    DR_ARRAY_GROW_IN(l->a, l->record, l->count, l->room);
    struct dr_shard_record *r = &l->record[l->count++];
    *r = (struct dr_shard_record){.name = sql_store_copy(l->a, &v[0]),
                                  .table = sql_store_copy(l->a, &v[1]),
                                  .owner = sql_store_copy(l->a, &v[2]),
                                  .operation = sql_store_copy(l->a, &v[3]),
                                  .role = sql_store_copy(l->a, &v[4]),
                                  .created_at = sql_store_int(&v[5]),
                                  .exists = sql_store_int(&v[6]) != 0};
    return r->name == NULL || r->table == NULL || r->owner == NULL || r->operation == NULL ||
                   r->role == NULL
               ? dr_fail_nomem(err)
               : DR_OK;
}

#define THING                                                                                      \
    "CONCAT(CASE r.role WHEN 'log' THEN '" SQL_SHARD_LOG "' WHEN 'held' THEN '" SQL_SHARD_HELD     \
    "' ELSE '' END, r.name)"

enum dr_code sql_shard_records(void *impl, struct dr_arena *a, struct dr_shard_record **out,
                               uint32_t *count_out, struct dr_err *err)
{
    struct sql_store *s = impl;
    struct listing l = {.a = a};
    bool is_there = false;
    char *records = sql_shard_place(s, a, "", SQL_SHARD_RECORDS);
    const char *schema = sql_shard_literal(s, a, s->info->schema);
    enum dr_code rc = has_records(s, a, &is_there, err);
    if (rc == DR_OK && is_there) {
        rc = sql_shard_rows(
            s->db, take_listed, &l, err,
            "SELECT r.name, r.shard_table, r.owner, r.operation, r.role, r.created_at, (SELECT "
            "COUNT(*) FROM %s = %s AND %s = " THING ") FROM %s r ORDER BY r.name, r.role",
            s->is_pg ? "pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = "
                       "c.relnamespace WHERE n.nspname"
                     : "information_schema.TABLES t WHERE t.TABLE_SCHEMA",
            schema, s->is_pg ? "c.relname" : "t.TABLE_NAME", records);
    }
    *out = l.record;
    *count_out = l.count;
    return rc;
}
