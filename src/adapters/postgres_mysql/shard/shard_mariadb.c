/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a shard's definition and manages its triggers on MariaDB. */
#include <stdio.h>
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"
#include "base/backoff.h"
#include "base/words.h"

#include <xxhash.h>

static const char floats[] = "float double real";
static const char integers[] = "tinyint smallint mediumint int bigint year decimal";
static const char times[] = "date time datetime timestamp";
static const char shorts[] = "char varchar binary varbinary enum set";
static const char addresses[] = "uuid inet6 inet4";

/* Sets how a column is read for the pipe, a digest and a cursor. A FLOAT is read as a DOUBLE, or it
 * would have only six digits. Large values are hashed separately to stay below max_allowed_packet.
 */
static void describe(struct dr_arena *a, struct sql_shard_column *c, const char *type,
                     const char *charset, const char *collation)
{
    const char *q = c->quoted;
    c->select = q;
    c->kind = SQL_SHARD_HEX;
    c->before = "x'";
    c->behind = "'";
    c->key_text = dr_arena_printf(a, "HEX(%s)", q);
    if (dr_is_listed(type, floats)) {
        c->select = dr_arena_printf(a, "(%s * 1e0)", q);
        c->digest = dr_arena_printf(a, "IFNULL(%s * 1e0, 'N')", q);
    } else if (dr_is_listed(type, addresses)) {
        c->select =
            dr_arena_printf(a, "CAST(%s AS BINARY(%d))", q, strcmp(type, "inet4") == 0 ? 4 : 16);
        c->digest = dr_arena_printf(a, "IFNULL(CAST(%s AS CHAR), 'N')", q);
    } else if (dr_is_listed(type, integers) || dr_is_listed(type, times)) {
        c->digest = dr_arena_printf(a, "IFNULL(%s, 'N')", q);
    } else if (strcmp(type, "bit") == 0) {
        c->digest = dr_arena_printf(a, "IFNULL(%s + 0, 'N')", q);
    } else if (dr_is_listed(type, shorts)) {
        c->digest = dr_arena_printf(a, "IFNULL(LENGTH(%s), 'N'), CAST(%s AS BINARY)", q, q);
    } else {
        if (strcmp(type, "vector") == 0) { /* see sql/table/read.c */
            c->select = dr_arena_printf(a, "CAST(%s AS BINARY)", q);
        }
        c->digest = dr_arena_printf(a, "IFNULL(SHA2(%s, 256), 'N')", c->select);
    }
    if (dr_is_listed(type, integers) || dr_is_listed(type, floats)) {
        c->kind = SQL_SHARD_PLAIN;
        c->before = c->behind = "";
        c->key_text = dr_arena_printf(a, "CAST(%s AS CHAR)", c->select);
    } else if (dr_is_listed(type, times) || dr_is_listed(type, addresses)) {
        c->kind = SQL_SHARD_QUOTED;
        c->key_text = dr_arena_printf(a, "CAST(%s AS CHAR)", q);
    } else if (charset != nullptr) {
        c->before = dr_arena_printf(a, "_%s x'", charset);
        c->behind = dr_arena_printf(a, "' COLLATE %s", collation);
    }
}

static void take_column(struct dr_sql_script *x, const struct dr_sql_cell *v,
                        struct sql_shard_column *c)
{
    const char *charset = v[3].text;
    const char *collation = v[4].text;
    *c = (struct sql_shard_column){.name = v[0].text,
                                   .quoted = dr_sql_name(x, v[0].text),
                                   .key_at = (uint32_t)v[6].number,
                                   .is_generated = v[5].number != 0};
    /* A TIMESTAMP without NULL would set itself to the current time. */
    c->definition = charset == nullptr ? dr_sql_format(x, "%s NULL", v[2].text)
                                       : dr_sql_format(x, "%s CHARACTER SET %s COLLATE %s NULL",
                                                       v[2].text, charset, collation);
    describe(x->arena, c, v[1].text, charset, collation);
}

enum dr_code sql_shard_load_mariadb(struct dr_sql_script *x, const char *table,
                                    struct sql_shard_table *t)
{
    const char *schema = dr_sql_literal(x, x->info->schema);
    const char *name = dr_sql_literal(x, table);
    const struct dr_sql_rows rows =
        dr_sql_query(x,
                     "SELECT c.COLUMN_NAME, LOWER(c.DATA_TYPE), c.COLUMN_TYPE, "
                     "c.CHARACTER_SET_NAME, c.COLLATION_NAME, c.EXTRA LIKE '%%GENERATED%%' AND "
                     "c.EXTRA NOT LIKE '%%DEFAULT_GENERATED%%', COALESCE((SELECT i.SEQ_IN_INDEX "
                     "FROM information_schema.STATISTICS i WHERE i.TABLE_SCHEMA = %s AND "
                     "i.TABLE_NAME = %s AND i.INDEX_NAME = 'PRIMARY' AND i.COLUMN_NAME = "
                     "c.COLUMN_NAME), 0) FROM information_schema.COLUMNS c WHERE c.TABLE_SCHEMA = "
                     "%s AND c.TABLE_NAME = %s ORDER BY c.ORDINAL_POSITION",
                     schema, name, schema, name);
    t->column = dr_arena_array(x->arena, rows.count + 1, sizeof *t->column);
    for (; t->column_count < rows.count; t->column_count++) {
        take_column(x, rows.at[t->column_count], &t->column[t->column_count]);
    }
    return x->rc;
}

/* An ENUM sorts by number but compares by name, so such a key cannot be walked in order. */
const char *sql_shard_flaw_mariadb(struct dr_sql_script *x, const char *table)
{
    const char *schema = dr_sql_literal(x, x->info->schema);
    const char *name = dr_sql_literal(x, table);
    return dr_sql_string(
        x,
        "SELECT CASE WHEN t.TABLE_TYPE <> 'BASE TABLE' THEN 'it is not a plain table' WHEN "
        "t.ENGINE "
        "<> 'InnoDB' THEN 'its engine is not InnoDB' WHEN EXISTS (SELECT 1 FROM "
        "information_schema.REFERENTIAL_CONSTRAINTS f WHERE f.CONSTRAINT_SCHEMA = %s AND "
        "(f.TABLE_NAME = %s OR f.REFERENCED_TABLE_NAME = %s)) THEN 'it has a foreign key, and "
        "cascades fire no triggers' WHEN EXISTS (SELECT 1 FROM information_schema.TRIGGERS g WHERE "
        "g.EVENT_OBJECT_SCHEMA = %s AND g.EVENT_OBJECT_TABLE = %s) THEN 'it has triggers' WHEN NOT "
        "EXISTS (SELECT 1 FROM information_schema.STATISTICS i WHERE i.TABLE_SCHEMA = %s AND "
        "i.TABLE_NAME = %s AND i.INDEX_NAME = 'PRIMARY') THEN 'it has no primary key' WHEN EXISTS "
        "(SELECT 1 FROM information_schema.STATISTICS i WHERE i.TABLE_SCHEMA = %s AND i.TABLE_NAME "
        "= %s AND i.INDEX_NAME = 'PRIMARY' AND i.SUB_PART IS NOT NULL) THEN 'its primary key is a "
        "prefix' WHEN EXISTS (SELECT 1 FROM information_schema.STATISTICS i JOIN "
        "information_schema.COLUMNS c ON c.TABLE_SCHEMA = i.TABLE_SCHEMA AND c.TABLE_NAME = "
        "i.TABLE_NAME AND c.COLUMN_NAME = i.COLUMN_NAME WHERE i.TABLE_SCHEMA = %s AND i.TABLE_NAME "
        "= %s AND i.INDEX_NAME = 'PRIMARY' AND LOWER(c.DATA_TYPE) IN ('enum', 'set', 'bit')) THEN "
        "'its primary key holds an ENUM, SET or BIT' END FROM information_schema.TABLES t WHERE "
        "t.TABLE_SCHEMA = %s AND t.TABLE_NAME = %s",
        schema, name, name, schema, name, schema, name, schema, name, schema, name, schema, name);
}

/* ---- triggers ---- */

static const char *const event_of[] = {"INSERT", "UPDATE", "DELETE"};
constexpr int EVENTS = 3;
constexpr int64_t LOOK_MS_MAX = 250;

/* Trigger names are unique in a schema. The hash includes the operation, so that a held copy and a
 * new one do not collide. Triggers are looked up by their table. */
static void name_trigger(const struct dr_shard_id *id, enum sql_shard_trigger what, int event,
                         char *buf, size_t bytes)
{
    char text[2 * SQL_SHARD_NAME_BYTES + 2];
    (void)snprintf(text, sizeof text, "%s %s", id->name, id->operation);
    (void)snprintf(buf, bytes, "drover_%c%c_%016llx", what == SQL_SHARD_CAPTURE ? 'c' : 'f',
                   "iud"[event], (unsigned long long)XXH64(text, strlen(text), 0));
}

static void add_log_insert(struct dr_str *to, const char *log, const struct sql_shard_table *t,
                           const char *prefix)
{
    dr_str_addf(to, "INSERT INTO %s (%s) VALUES (", log, t->keys);
    sql_shard_add_keys(to, t, prefix);
    dr_str_add(to, "); ");
}

static void add_capture_body(struct dr_str *to, const char *log, const struct sql_shard_table *t,
                             int event)
{
    if (event != 0) {
        add_log_insert(to, log, t, "OLD.");
    }
    if (event == 1) {
        dr_str_add(to, "IF NOT (");
        for (uint32_t i = 0; i < t->key_count; i++) {
            dr_str_addf(to, "%sOLD.%s <=> NEW.%s", i > 0 ? " AND " : "", t->key[i]->quoted,
                        t->key[i]->quoted);
        }
        dr_str_add(to, ") THEN ");
    }
    if (event != 2) {
        add_log_insert(to, log, t, "NEW.");
    }
    dr_str_add(to, event == 1 ? "END IF; " : "");
}

static enum dr_code make_trigger(struct dr_sql_script *x, const struct dr_shard_id *id,
                                 const char *location, enum sql_shard_trigger what, int event,
                                 const struct sql_shard_table *t)
{
    char name[SQL_SHARD_NAME_BYTES];
    const char *log = sql_shard_location(x, SQL_SHARD_LOG, dr_shard_short_name(id).text);
    name_trigger(id, what, event, name, sizeof name);
    const char *trigger = sql_shard_location(x, "", name);
    dr_str_addf(&x->text, "CREATE TRIGGER %s %s %s ON %s FOR EACH ROW BEGIN ", trigger,
                what == SQL_SHARD_CAPTURE ? "AFTER" : "BEFORE", event_of[event], location);
    if (what == SQL_SHARD_CAPTURE) {
        add_capture_body(&x->text, log, t, event);
    } else {
        dr_str_addf(&x->text,
                    "IF NOT (@drover_pass <=> '%s') AND NOT EXISTS (SELECT 1 FROM " SQL_SHARD_FENCES
                    " WHERE name = '%s' AND is_lifted LOCK IN SHARE MODE) THEN SIGNAL SQLSTATE "
                    "'45000' SET MESSAGE_TEXT = '" SQL_SHARD_REFUSAL "'; END IF; ",
                    id->owner, id->name);
    }
    dr_str_add(&x->text, "END");
    return dr_sql_send(x, nullptr, nullptr);
}

struct found {
    const char *name[EVENTS];
};

static struct found find_triggers(struct dr_sql_script *x, const char *table,
                                  enum sql_shard_trigger what)
{
    struct found found = {};
    const struct dr_sql_rows rows = dr_sql_query(
        x,
        "SELECT TRIGGER_NAME, EVENT_MANIPULATION FROM information_schema.TRIGGERS "
        "WHERE EVENT_OBJECT_SCHEMA = %s AND EVENT_OBJECT_TABLE = '%s' AND "
        "LEFT(TRIGGER_NAME, 8) = 'drover_%c'",
        dr_sql_literal(x, x->info->schema), table, what == SQL_SHARD_CAPTURE ? 'c' : 'f');
    for (size_t i = 0; i < rows.count; i++) {
        for (int e = 0; e < EVENTS; e++) {
            found.name[e] =
                dr_sql_is(&rows.at[i][1].value, event_of[e]) ? rows.at[i][0].text : found.name[e];
        }
    }
    return found;
}

/* Each CREATE TRIGGER commits by itself, but the table's lock stays ours from first to last, so
 * nobody writes between two of them. */
static enum dr_code change_triggers(struct dr_sql_script *x, const struct dr_shard_id *id,
                                    const char *location, enum sql_shard_trigger what, bool is_on,
                                    const struct sql_shard_table *t, const struct found *f)
{
    for (int e = 0; e < EVENTS; e++) {
        if (is_on && f->name[e] == nullptr) {
            DR_TRY(make_trigger(x, id, location, what, e, t));
        } else if (!is_on && f->name[e] != nullptr) {
            const char *trigger = sql_shard_location(x, "", f->name[e]);
            DR_TRY(dr_sql_exec(x, "DROP TRIGGER IF EXISTS %s", trigger));
        }
    }
    return DR_OK;
}

/* What this fails to drop is found when the triggers are next made or removed. */
static void forget_made(struct dr_sqldb *db, const char *table, enum sql_shard_trigger what,
                        const struct found *before)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, nullptr);
    const struct found now = dr_sqldb_is_alive(db) ? find_triggers(&x, table, what) : *before;
    for (int e = 0; e < EVENTS; e++) {
        if (now.name[e] != nullptr && before->name[e] == nullptr) {
            dr_sql_exec(&x, "DROP TRIGGER IF EXISTS %s", sql_shard_location(&x, "", now.name[e]));
        }
    }
}

/* While a lock request waits, MariaDB ends transactions that have read the table and then write to
 * it with a deadlock. Where writers are not held yet, this first looks for an idle moment. */
static enum dr_code lock_table(struct dr_sql_script *x, const char *location,
                               enum sql_shard_trigger what, uint32_t wait_ms)
{
    const uint32_t look_ms = what == SQL_SHARD_CAPTURE ? LOOK_MS_MAX : 0;
    const dr_mono_ms until = dr_mono_now() + (wait_ms < look_ms ? wait_ms : look_ms);
    for (bool may_look = !x->info->is_mysql; may_look; may_look = dr_mono_now() < until) {
        dr_sql_exec(x, "LOCK TABLES %s WRITE NOWAIT", location);
        if (!dr_sql_ignore_error(x, DR_BUSY)) {
            return x->rc;
        }
        (void)dr_wait_ms(1, nullptr, nullptr);
    }
    return sql_shard_exec_within(x, wait_ms, dr_sql_format(x, "LOCK TABLES %s WRITE", location));
}

enum dr_code sql_shard_trigger_set_mariadb(struct dr_sql_script *x, const struct dr_shard_id *id,
                                           const char *table, enum sql_shard_trigger what,
                                           bool is_on, const struct sql_shard_table *t,
                                           uint32_t wait_ms)
{
    const char *location = sql_shard_location(x, "", table);
    lock_table(x, location, what, wait_ms);
    const struct found before = find_triggers(x, table, what);
    if (dr_sql_ok(x) && change_triggers(x, id, location, what, is_on, t, &before) != DR_OK &&
        is_on) {
        forget_made(x->db, table, what, &before);
    }
    /* Also after a time-out, which may have come just as the lock was granted. */
    return dr_sql_finally(x, "UNLOCK TABLES");
}
