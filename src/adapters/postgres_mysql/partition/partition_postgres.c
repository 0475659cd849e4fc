/* SPDX-License-Identifier: Apache-2.0 */
/* The partitions of PostgreSQL. Each change is one transaction with a short lock time-out. Runs on
 * the store's thread. */
#include <string.h>
#include <text/adapters/postgres_mysql/partition/partition_default.sql.h>
#include <text/adapters/postgres_mysql/partition/partition_definition.sql.h>
#include <text/adapters/postgres_mysql/partition/partition_list.sql.h>
#include <text/adapters/postgres_mysql/partition/partition_obstacles.sql.h>
#include <text/adapters/postgres_mysql/partition/partition_outdated.sql.h>
#include <text/adapters/postgres_mysql/partition/partition_renames.sql.h>
#include <text/adapters/postgres_mysql/partition/partition_swap_obstacles.sql.h>

#include "adapters/postgres_mysql/partition/partition_private.h"
#include "base/clock.h"
#include "base/json_build.h"
#include "base/words.h"
#include "sql/dest/dest.h"
#include "sql/text/sqltext.h"

constexpr int LOCK_MS = 200; /* while drover waits for the table, the application waits too */
constexpr int64_t VACUUM_MS = 3000; /* autovacuum gives way to a lock after deadlock_timeout */
constexpr int64_t SLOW_MS = 500;    /* a search that kept writers out for longer is not repeated */

static const char *member(const struct dr_partition *p, const char *key)
{
    return dr_json_get_string(p->definition, key);
}

static void list(struct dr_partition *p, const char *id, struct partition_level *out)
{
    const struct dr_sql_rows rows =
        partition_ask(p, partition_list_sql, id != nullptr ? id : p->table->quoted, nullptr);
    const char *key = dr_sql_cell(&rows, 0, 4);
    out->key = key[0] == '\0' ? nullptr : dr_sql_name(&p->x, key);
    out->entry = dr_arena_array(p->x.arena, rows.count + 1, sizeof *out->entry);
    for (size_t i = 0; i < rows.count; i++) {
        out->entry[out->count++] =
            (struct partition_entry){.name = dr_sql_cell(&rows, i, 0),
                                     .id = dr_sql_cell(&rows, i, 1),
                                     .rows = dr_sql_cell(&rows, i, 1),
                                     .bound = dr_sql_cell(&rows, i, 2),
                                     .siblings = dr_sql_cell(&rows, i, 5),
                                     .has_partitions = dr_sql_cell(&rows, i, 3)[0] == '1'};
    }
}

static json_t *define(struct dr_partition *p, const char *id, const char **obstacle_out)
{
    struct dr_sql_rows obstacle = partition_ask(p, partition_obstacles_sql, id, nullptr);
    if (obstacle.count == 0 && p->is_emptied) {
        obstacle = partition_ask(p, partition_swap_obstacles_sql, id, nullptr);
    }
    const struct dr_sql_rows rows =
        partition_ask(p, partition_definition_sql, id, p->siblings != nullptr ? p->siblings : "{}");
    *obstacle_out = obstacle.count == 0 ? nullptr : dr_sql_cell(&obstacle, 0, 0);
    json_t *out =
        json_pack("{s:s, s:[], s:[], s:[], s:[]}", "id", id, "create", "fit", "attach", "triggers");
    for (size_t i = 0; out != nullptr && i < rows.count; i++) {
        const char *key = dr_sql_cell(&rows, i, 0);
        json_t *lines = json_object_get(out, key);
        json_t *line = json_string(dr_sql_cell(&rows, i, 1));
        if (lines == nullptr) {
            dr_json_put(&out, key, line);
        } else if (json_array_append_new(lines, line) != 0) {
            json_decref(out);
            out = nullptr;
        }
    }
    if (dr_json_get_length(out, "triggers") == 0) { /* as in older plans */
        (void)json_object_del(out, "triggers");
    }
    return out;
}

static const char *staged_name(struct dr_partition *p)
{
    return dr_sql_format(&p->x, "%s.%s", member(p, "schema"), p->staging);
}

static const char *source(struct dr_partition *p, size_t i)
{
    return i > 0 ? nullptr : p->state == DR_PARTITION_ATTACHED ? member(p, "id") : staged_name(p);
}

static void look(struct dr_partition *p)
{
    const struct dr_sql_rows found = partition_ask(
        p,
        "SELECT count(*) FILTER (WHERE c.relispartition), count(*) FILTER (WHERE c.relname = "
        "w.hold)"
        " FROM (SELECT parse_ident(?::text) AS name, ?::text AS hold) w, pg_catalog.pg_class c"
        " JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace"
        " WHERE n.nspname = w.name[1] AND c.relname IN (w.name[2]::name, w.hold::name)",
        member(p, "id"), p->staging);
    p->state = partition_number(&found, 1) > 0   ? DR_PARTITION_DETACHED
               : partition_number(&found, 0) > 0 ? DR_PARTITION_ATTACHED
                                                 : DR_PARTITION_GONE;
}

/* The query waits for a detaching whose commit is still on its way. */
static void find(struct dr_partition *p)
{
    look(p);
    if (p->state == DR_PARTITION_ATTACHED) {
        dr_sql_run(&p->x, "SELECT FROM %s LIMIT 0", member(p, "id"));
        (void)partition_ignore_error(p, nullptr);
        look(p);
    }
}

static void begin(struct dr_partition *p, int lock_ms)
{
    dr_sql_begin(&p->x);
    dr_sql_run(&p->x, "SET LOCAL lock_timeout = %d", lock_ms);
}

/* This locks the tables that its foreign keys refer to. */
static void drop(struct dr_partition *p)
{
    if (p->state == DR_PARTITION_DETACHED) {
        begin(p, LOCK_MS);
        dr_sql_run(&p->x, "DROP TABLE IF EXISTS %s", staged_name(p));
        dr_sql_end(&p->x);
    }
}

/* The table that a partition goes back into, as it is today. */
struct parent {
    const char *name;
    const char *key; /* "PRIMARY KEY (...)", or "" */
};

/* The parent of a sub-partition keeps its name when the table is renamed. */
static struct parent find_parent(struct dr_partition *p)
{
    const struct dr_sql_rows inner = partition_ask(
        p, "SELECT 1 FROM pg_catalog.pg_class WHERE oid = to_regclass(?::text) AND relispartition",
        member(p, "parent"), nullptr);
    const char *name =
        p->successor != nullptr && inner.count == 0 ? p->successor : member(p, "parent");
    const struct dr_sql_rows key =
        partition_ask(p,
                      "SELECT pg_get_constraintdef(oid) FROM pg_catalog.pg_constraint WHERE "
                      "conrelid = to_regclass(?::text) AND contype = 'p'",
                      name, nullptr);
    return (struct parent){name, dr_sql_cell(&key, 0, 0)};
}

/* Gives a stored statement the parent's present name and primary key. */
static const char *update_line(struct dr_partition *p, const struct parent *parent,
                               const char *line)
{
    const char *like = dr_sql_format(&p->x, "(LIKE %s ", member(p, "parent"));
    for (const char *at = line; *at != '\0'; at += dr_sql_token_bytes(at)) {
        if (dr_starts_with(at, like)) {
            return dr_sql_format(&p->x, "%.*s(LIKE %s %s", (int)(at - line), line, parent->name,
                                 at + strlen(like));
        }
        if (parent->key[0] != '\0' && dr_starts_with(at, "PRIMARY KEY (")) {
            return dr_sql_format(&p->x, "%.*s%s", (int)(at - line), line, parent->key);
        }
    }
    return line;
}

static void run_lines(struct dr_partition *p, const struct parent *parent, const char *key,
                      struct dr_err *difference)
{
    const json_t *lines = json_object_get(p->definition, key);
    for (size_t i = 0; dr_sql_ok(&p->x) && i < json_array_size(lines); i++) {
        const char *line = json_string_value(json_array_get(lines, i));
        if (difference != nullptr) {
            dr_sql_run(&p->x, "SAVEPOINT drover_fit");
        }
        dr_sql_run(&p->x, "%s", line == nullptr ? "" : update_line(p, parent, line));
        if (difference != nullptr) {
            const bool has_failed = partition_ignore_error(p, difference);
            dr_sql_run(&p->x, "%s SAVEPOINT drover_fit", has_failed ? "ROLLBACK TO" : "RELEASE");
        }
    }
}

/* Takes back what ALTER DEFAULT PRIVILEGES has granted on the tables of this transaction. */
static void revoke_defaults(struct dr_partition *p)
{
    const struct dr_sql_rows rows = partition_ask(
        p,
        "SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', c.oid::regclass, CASE a.grantee WHEN 0 "
        "THEN 'PUBLIC' ELSE a.grantee::regrole::text END) FROM pg_catalog.pg_class c, "
        "aclexplode(c.relacl) a WHERE a.grantee <> c.relowner AND c.oid = ANY (ARRAY("
        "SELECT to_regclass(jsonb_array_elements_text(?::jsonb))::oid))",
        member(p, "tables"), nullptr);
    for (size_t i = 0; i < rows.count; i++) {
        dr_sql_run(&p->x, "%s", dr_sql_cell(&rows, i, 0));
    }
}

/* Definitions of version 0.3.0 and earlier do not say what was inherited. */
static void follow_parent(struct dr_partition *p, const char *parent, struct dr_err *difference)
{
    const char *inherited = member(p, "inherited");
    const struct dr_sql_rows rows =
        partition_ask(p, partition_outdated_sql, parent, inherited[0] == '\0' ? "{}" : inherited);
    const char *message_text = "like its table today, it is";
    for (size_t i = 0; i < rows.count; i++) {
        const char *words = dr_sql_cell(&rows, i, 1);
        dr_sql_run(&p->x, "%s", dr_sql_cell(&rows, i, 0));
        if (i == 0 || strcmp(words, dr_sql_cell(&rows, i - 1, 1)) != 0) {
            message_text = dr_sql_format(&p->x, "%s%s %s", message_text, i > 0 ? "," : "", words);
        }
    }
    if (rows.count > 0) {
        const bool has_failure = difference->code != DR_OK;
        message_text = has_failure ? dr_sql_format(&p->x, "%s; %s", difference->msg, message_text)
                                   : message_text;
        (void)dr_fail(difference, DR_CONFLICT, "%s", message_text);
    }
}

/* A partition cannot be attached while the default partition has rows that belong in it. */
static void take_from_default(struct dr_partition *p, const char *parent)
{
    const struct dr_sql_rows found = partition_ask(p, partition_default_sql, parent, nullptr);
    const char *columns = dr_sql_cell(&found, 0, 1);
    if (found.count > 0) {
        dr_sql_run(&p->x,
                   "WITH moved AS (DELETE FROM %s WHERE %s RETURNING %s) "
                   "INSERT INTO %s (%s) SELECT %s FROM moved",
                   dr_sql_cell(&found, 0, 0), member(p, "condition"), columns, member(p, "id"),
                   columns, columns);
    }
}

/* A published partition is never dropped, so its subscribers came later and lack it. */
static void check_subscribers(struct dr_partition *p, const char *parent)
{
    const struct dr_sql_rows name =
        partition_ask(p, "SELECT n[1], n[2] FROM parse_ident(?::text) n", member(p, "id"), nullptr);
    if (dr_sql_ok(&p->x)) {
        p->x.rc = dr_dest_check_subscribers(p->store->db, dr_sql_cell(&name, 0, 0),
                                            dr_sql_cell(&name, 0, 1), parent, p->x.arena, nullptr,
                                            p->x.err);
    }
}

static void attach(struct dr_partition *p, const char *parent)
{
    dr_sql_run(&p->x, "ALTER TABLE %s ATTACH PARTITION %s %s", parent, member(p, "id"),
               member(p, "bound"));
}

static void remake(struct dr_partition *p, struct dr_err *difference)
{
    struct dr_err part = {};
    const struct parent parent = find_parent(p);
    check_subscribers(p, parent.name);
    begin(p, LOCK_MS);
    run_lines(p, &parent, "create", nullptr);
    revoke_defaults(p);
    run_lines(p, &parent, "fit", &part);
    run_lines(p, &parent, "attach", nullptr);
    follow_parent(p, parent.name, &part);
    take_from_default(p, parent.name);
    attach(p, parent.name);
    run_lines(p, &parent, "triggers", &part);
    dr_sql_end(&p->x);
    if (!partition_ignore_error(p, difference)) {
        *difference = part;
    }
}

/* Unlike a rollback, this fails unless the new partition is exactly like the old one. */
static void attach_empty(struct dr_partition *p)
{
    const struct parent parent = {member(p, "parent"), ""};
    run_lines(p, &parent, "create", nullptr);
    revoke_defaults(p);
    run_lines(p, &parent, "fit", nullptr);
    attach(p, parent.name);
    run_lines(p, &parent, "triggers", nullptr);
    partition_check_definition(p);
}

/* Keeps writers out until the commit. The parent comes first, as it does for them: one that held
 * the parent while it waited for the partition would block the detaching. */
static void lock_and_check_rows(struct dr_partition *p)
{
    dr_sql_run(&p->x, "LOCK TABLE ONLY %s, %s IN SHARE MODE", member(p, "parent"), member(p, "id"));
    partition_check_locked_rows(p, member(p, "id"));
}

/* The tables are renamed, so that nothing can write to them by their names either. */
static void detach(struct dr_partition *p)
{
    const char *id = member(p, "id");
    if (p->state != DR_PARTITION_ATTACHED) {
        return;
    }
    begin(p, VACUUM_MS);
    dr_sql_run(&p->x, "LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE", id);
    if (p->is_emptied) {
        partition_check_definition(p); /* the lock keeps migrations out, but not the application */
    }
    dr_sql_run(&p->x, "SET LOCAL lock_timeout = %d", LOCK_MS);
    dr_sql_bind_text(&p->x, p->is_emptied ? "true" : "false");
    const struct dr_sql_rows renames = partition_ask(p, partition_renames_sql, p->staging, id);
    const int64_t locked_at_us = dr_mono_us();
    if (p->is_emptied) {
        lock_and_check_rows(p);
    }
    const bool was_slow = dr_sql_ok(&p->x) && (dr_mono_us() - locked_at_us) / 1000 > SLOW_MS;
    dr_sql_run(&p->x, "ALTER TABLE %s DETACH PARTITION %s", member(p, "parent"), id);
    for (size_t i = 0; i < renames.count; i++) {
        dr_sql_run(&p->x, "%s", dr_sql_cell(&renames, i, 0));
    }
    if (p->is_emptied) {
        attach_empty(p);
    }
    if (was_slow && dr_sql_ignore_error(&p->x, DR_BUSY)) {
        dr_sql_fail(&p->x, DR_REFUSED,
                    "other sessions use the table, and each try would make its writers wait");
    }
    dr_sql_end(&p->x);
}

const struct partition_dialect partition_postgres = {list,   define, source, find,
                                                     detach, drop,   remake};
