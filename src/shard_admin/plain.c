/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ordinary table that is distributed or gathered, and looks after what is attached to it.
 * Runs on the thread that owns the store. */
#include <stdlib.h>
#include <string.h>

#include "shard_admin/front_private.h"
#include "shard_admin/plain.h"

#include <text/shard_admin/sql/mariadb_obstacles.sql.h>
#include <text/shard_admin/sql/mariadb_traits.sql.h>
#include <text/shard_admin/sql/postgres_indexes_named.sql.h>
#include <text/shard_admin/sql/postgres_likeness.sql.h>
#include <text/shard_admin/sql/postgres_obstacles.sql.h>
#include <text/shard_admin/sql/postgres_traits.sql.h>

#define THIS_TABLE " WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '{shard}'"
#define THIS_CLASS "'\"{shard}\"'::regclass"

static const struct {
    const char *obstacles, *traits, *columns, *key, *rows, *schema, *index_count;
} dialects[DR_SQL_DIALECTS] = {
    [DR_SQL_MARIADB] =
        {
            .obstacles = mariadb_obstacles_sql,
            .traits = mariadb_traits_sql,
            .columns = "SELECT GROUP_CONCAT(COLUMN_NAME, ' ', COLUMN_TYPE, IFNULL(CONCAT(' COLLATE "
                       "', COLLATION_NAME), '') ORDER BY ORDINAL_POSITION SEPARATOR ', ') FROM "
                       "information_schema.COLUMNS" THIS_TABLE,
            .key = "SELECT COLUMN_NAME FROM information_schema.STATISTICS" THIS_TABLE
                   " AND INDEX_NAME = 'PRIMARY' AND SEQ_IN_INDEX = 1",
            .rows = "SELECT TABLE_ROWS FROM information_schema.TABLES" THIS_TABLE,
            .schema = "SELECT DATABASE()",
            .index_count =
                "SELECT COUNT(DISTINCT INDEX_NAME) FROM information_schema.STATISTICS" THIS_TABLE,
        },
    [DR_SQL_POSTGRES] =
        {
            .obstacles = postgres_obstacles_sql,
            .traits = postgres_traits_sql,
            /* Whether a type is named with its schema depends on the search path. */
            .columns =
                "SELECT string_agg(format('%I %s', attname, regexp_replace(format_type(atttypid, "
                "atttypmod), '^.*[.]', '')), ', ' ORDER BY attnum) FROM pg_attribute WHERE attnum "
                "> 0 AND "
                "NOT attisdropped AND attrelid = " THIS_CLASS,
            .key = "SELECT attname FROM pg_index JOIN pg_attribute ON (attrelid, attnum) = "
                   "(indrelid, indkey[0]) WHERE indisprimary AND indrelid = " THIS_CLASS,
            .rows = "SELECT greatest(reltuples::bigint, "
                    "/*probe*/pg_stat_get_live_tuples(oid)/*else 0*/) FROM pg_class "
                    "WHERE oid = " THIS_CLASS,
            .schema = "SELECT current_schema()",
            .index_count =
                "SELECT count(*) FROM pg_index WHERE indisvalid AND indrelid = " THIS_CLASS,
        },
};

bool dr_plain_is_named(const struct dr_shard_id *id)
{
    return dr_shard_is_whole(id, DR_PARKED_PLAIN);
}

static const char *ask(struct admin_script *x, const char *query)
{
    return admin_at(admin_query(x, admin_fill(x, query)), 0);
}

static enum dr_code end_with(struct admin_script *x, json_t *result, json_t **out)
{
    *out = dr_sql_ok(&x->sql) ? json_incref(result) : nullptr;
    return admin_end(x);
}

static json_t *find_obstacles(struct admin_script *x)
{
    json_t *all = admin_keep(x, json_array());
    const char *query = admin_replace(x, dialects[x->sql.dialect].obstacles, "{is_front}",
                                      admin_is_stamped(x) ? "TRUE" : "FALSE");
    const json_t *rows = admin_query(x, admin_fill(x, query));
    for (size_t i = 0; dr_sql_ok(&x->sql) && i < json_array_size(rows); i++) {
        json_t *one = nullptr;
        x->sql.rc = dr_json_parse("an obstacle", admin_at(rows, i), strlen(admin_at(rows, i)), &one,
                                  x->sql.err);
        if (!dr_sql_ok(&x->sql) || admin_keep(x, one) == nullptr ||
            (*dr_json_get_string(one, "if") != '\0' &&
             *admin_text(x, "%s", dr_json_get_string(one, "if")) == '\0')) {
            continue;
        }
        if (*dr_json_get_string(one, "show") !=
            '\0') { /* a text that is not UTF-8 leaves "on" as it is */
            (void)json_object_set_new(
                one, "on", json_string(admin_text(x, "%s", dr_json_get_string(one, "show"))));
        }
        if (json_array_append(all, one) != 0) {
            x->sql.rc = dr_fail_text(x->sql.err);
        }
    }
    return all;
}

enum dr_code dr_plain_obstacles(struct dr_store *s, const struct dr_shard_id *id, json_t **out,
                                struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    return end_with(&x, find_obstacles(&x), out);
}

enum dr_code dr_plain_describe(struct dr_store *s, const struct dr_shard_id *id, json_t **out,
                               struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    if (json_array_size(admin_comment(&x, id->name)) == 0 && dr_sql_ok(&x.sql)) {
        dr_sql_fail(&x.sql, DR_NOT_FOUND, "there is no table %s in %s", id->name,
                    ask(&x, dialects[x.sql.dialect].schema));
    }
    const char *columns = ask(&x, dialects[x.sql.dialect].columns);
    const char *key = ask(&x, dialects[x.sql.dialect].key);
    json_int_t rows = strtoll(ask(&x, dialects[x.sql.dialect].rows), nullptr, 10);
    const char *schema = ask(&x, dialects[x.sql.dialect].schema);
    json_t *facts = json_pack(
        "{s:s,s:s,s:s,s:I,s:[s,s],s:O?}", "schema", schema, "columns", columns, "key", key, "rows",
        rows, "shape", columns, ask(&x, dialects[x.sql.dialect].index_count), "traits",
        admin_query(&x, admin_with_settings(&x, dialects[x.sql.dialect].traits)));
    return end_with(&x, admin_keep(&x, facts), out);
}

enum dr_code dr_plain_check_server(struct dr_store *s, bool is_front, struct dr_err *err)
{
    static const char *const flaws[DR_SQL_DIALECTS][2] = {
        [DR_SQL_MARIADB] =
            {"SELECT 'this needs MariaDB' FROM DUAL WHERE @@version NOT LIKE '%MariaDB%'",
             "SELECT 'a router needs MariaDB with mariadb-plugin-spider' FROM DUAL WHERE NOT "
             "EXISTS "
             "(SELECT 1 FROM information_schema.ENGINES WHERE ENGINE = 'SPIDER' AND SUPPORT <> "
             "'NO')"},
        [DR_SQL_POSTGRES] =
            {"SELECT 'this needs PostgreSQL 14 or later' WHERE "
             "current_setting('server_version_num')::int < 140000",
             "SELECT 'a router needs a superuser, or the extension postgres_fdw and "
             "USAGE on its wrapper' "
             "WHERE current_setting('is_superuser') = 'off' AND NOT EXISTS (SELECT "
             "FROM pg_foreign_data_wrapper "
             "WHERE fdwname = 'postgres_fdw' AND "
             "has_foreign_data_wrapper_privilege(oid, 'USAGE'))"},
    };
    struct admin_script x = admin_begin(s, nullptr, err);
    for (int i = 0; i < (is_front ? 2 : 1); i++) {
        const char *flaw = admin_at(admin_query(&x, flaws[x.sql.dialect][i]), 0);
        if (flaw[0] != '\0') {
            x.sql.rc = dr_fail(err, DR_REFUSED, "%s", flaw);
        }
    }
    return admin_end(&x);
}

enum dr_code dr_plain_check_free(struct dr_store *s, const char *name, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, nullptr, err);
    if (json_array_size(admin_comment(&x, name)) > 0) {
        x.sql.rc = dr_fail(err, DR_EXISTS,
                           "the name %s is needed, and a table has it; rename that one, or drop it "
                           "if it is an old copy that came back with a dump",
                           name);
    }
    return admin_end(&x);
}

/* --- definitions --- */

/* `stem` is what the names of the indexes begin with; "." matches none. */
static json_t *ask_about_indexes(struct admin_script *x, const char *query, const char *stem,
                                 const char *name)
{
    const char *text =
        admin_with_settings(x, dr_sql_format(&x->sql, "%s%s", postgres_indexes_named_sql, query));
    text = admin_replace(x, admin_replace(x, text, "{stem}", stem), "{new}", name);
    return admin_query(x, admin_replace(x, text, "{table}", admin_stem(x, "")));
}

/* SHOW CREATE TABLE has a line for each column and constraint, and then one for the options. Of two
 * comments the last one counts. */
static const char *mariadb_likeness(struct admin_script *x, const char *name, const char *stamp)
{
    const char *line = strchr(ask(x, "SHOW CREATE TABLE \"{shard}\""), '\n');
    const char *comment = admin_at(admin_comment(x, x->id->name), 0);
    const char *of_shard = admin_fill(x, " \"{shard}_"); /* begins names of indexes */
    const char *of_table = dr_sql_format(&x->sql, " \"%s", admin_stem(x, "_"));
    const char *separator = "";
    struct dr_str out = {};
    dr_str_addf(&out, "CREATE TABLE \"%s\" (", name);
    for (; line != nullptr && line[1] == ' '; line = strchr(line + 1, '\n')) {
        int bytes = (int)strcspn(line + 1, "\n");
        const char *text = dr_sql_format(&x->sql, "%.*s", bytes - (line[bytes] == ','), line + 1);
        const char *name_end = strstr(text, "\" ");
        if (strstr(text, "  CONSTRAINT ") != text || name_end == nullptr ||
            strstr(name_end, "\" FOREIGN KEY (") != name_end) {
            const bool is_column = strstr(text, "  \"") == text;
            dr_str_addf(&out, "%s\n%s", separator,
                        is_column ? text : admin_replace(x, text, of_shard, of_table));
            separator = ",";
        }
    }
    if (strstr(comment, DR_SHARD_STAMP) == comment) {
        comment += strcspn(comment, " ");
        comment += *comment == ' ';
    }
    comment = dr_sql_format(&x->sql, "%s%s%s", stamp, *stamp != '\0' && *comment != '\0' ? " " : "",
                            comment);
    if (line != nullptr) {
        int bytes = 1 + (int)strcspn(line + 1, "\n");
        dr_str_addf(&out, "%.*s COMMENT=%s%s", bytes, line, dr_sql_literal(&x->sql, comment),
                    line + bytes);
    }
    return dr_sql_keep(&x->sql, &out);
}

enum dr_code dr_plain_definition(struct dr_store *s, const struct dr_shard_id *id, const char *name,
                                 json_t **out, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    bool is_shard = dr_plain_is_named(id);
    const char *stamp = is_shard ? dr_sql_format(&x.sql, DR_SHARD_STAMP "%s", id->owner) : "";
    if (x.sql.dialect == DR_SQL_MARIADB) {
        const char *create = mariadb_likeness(&x, name, stamp);
        return end_with(&x, admin_keep(&x, json_pack("[o]", json_string_nocheck(create))), out);
    }
    json_t *all = ask_about_indexes(&x, postgres_likeness_sql, is_shard ? "." : id->name, name);
    const char *closing = admin_closing(&x, name, id->name);
    if (dr_sql_ok(&x.sql)) {
        x.sql.rc = dr_json_add(all, json_string(closing), err);
    }
    if (dr_sql_ok(&x.sql) && is_shard &&
        json_array_append_new(all, json_sprintf("COMMENT ON TABLE \"%s\" IS '%s'", name, stamp))) {
        x.sql.rc = dr_fail_text(err);
    }
    return end_with(&x, all, out);
}

/* Spider checks this only now and then, so a front may work at first. */
static void check_link(struct admin_script *node, struct dr_store *front)
{
    struct admin_script x = admin_begin(front, nullptr, node->sql.err);
    const char *server = "SELECT CONCAT_WS(' ', @@hostname, @@port, @@datadir) FROM DUAL";
    const char *own = admin_text(&x, "%s WHERE NOT @@global.spider_same_server_link", server);
    if (dr_sql_ok(&x.sql) && own[0] != '\0' && strcmp(own, admin_text(node, "%s", server)) == 0) {
        dr_sql_fail(&x.sql, DR_REFUSED,
                    "it is the router's own server; set spider_same_server_link = 1 there");
    }
    if (admin_end(&x) != DR_OK) {
        node->sql.rc = x.sql.rc;
    }
}

enum dr_code dr_plain_check_node(struct dr_store *s, struct dr_store *front,
                                 const json_t *definition, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, nullptr, err);
    if (x.sql.is_pg) {
        dr_sql_begin(&x.sql);
        admin_exec_all(&x, definition);
        dr_sql_rollback(&x.sql);
    } else {
        check_link(&x, front);
    }
    return admin_end(&x);
}

enum dr_code dr_plain_name_indexes(struct dr_store *s, const struct dr_shard_id *id,
                                   struct dr_err *err)
{
    static const char renames[] =
        "SELECT format('DO %L', format('BEGIN COMMENT ON INDEX %1$I IS %3$L; ALTER INDEX %1$I "
        "RENAME TO %2$I; END', relname, original, remark)) FROM i WHERE "
        "to_regclass(quote_ident(original)) "
        "IS NULL";
    struct admin_script x = admin_begin(s, id, err);
    if (x.sql.is_pg) {
        admin_exec_all(&x, ask_about_indexes(&x, renames, admin_stem(&x, DR_PARKED_PLAIN), ""));
    }
    return admin_end(&x);
}

/* --- obstacles that were accepted --- */

bool dr_plain_is_carried(const json_t *obstacle)
{
    const char *name = dr_json_get_string(obstacle, "name");
    return strstr(name, "trigger:") == name || strstr(name, "rule:") == name;
}

/* Whether a rollback has brought a newer trigger or rule of this name along. */
static bool is_superseded(const json_t *obstacle, const json_t *present)
{
    for (size_t i = 0; dr_plain_is_carried(obstacle) && i < json_array_size(present); i++) {
        const json_t *other = json_array_get(present, i);
        if (strcmp(dr_json_get_string(other, "name"), dr_json_get_string(obstacle, "name")) == 0) {
            return strcmp(dr_json_get_string(other, "on"), dr_json_get_string(obstacle, "on")) != 0;
        }
    }
    return false;
}

/* MariaDB: the end of a SET STATEMENT that runs `statement` in the obstacle's mode and character
 * set. It is all ASCII, for exec_as_written. */
static const char *as_written(struct admin_script *x, const json_t *obstacle, const char *statement)
{
    const char *charset = dr_json_get_string(obstacle, "charset");
    return dr_sql_format(&x->sql, "sql_mode = %s FOR EXECUTE IMMEDIATE X'%s'",
                         dr_sql_literal(&x->sql, dr_json_get_string(obstacle, "sql_mode")),
                         admin_text(x, "SELECT HEX(CONVERT(%s USING %s))",
                                    dr_sql_literal(&x->sql, statement),
                                    *charset == '\0' ? "utf8mb4" : charset));
}

/* A trigger keeps the character set and collation of the session that creates it. SET STATEMENT
 * cannot change those. */
static void exec_as_written(struct admin_script *x, const json_t *obstacle, const char *statement)
{
    if (!dr_sql_ok(&x->sql) || *dr_json_get_string(obstacle, "charset") == '\0') {
        dr_sql_exec(&x->sql, "%s", statement);
        return;
    }
    struct admin_script end = admin_begin(x->store, x->id, nullptr);
    dr_sql_exec(&x->sql, "SET @drover_charset = @@character_set_client, @drover_collation = "
                         "@@collation_connection");
    dr_sql_exec(&x->sql, "SET character_set_client = '%s', collation_connection = '%s'",
                dr_json_get_string(obstacle, "charset"), dr_json_get_string(obstacle, "collation"));
    dr_sql_exec(&x->sql, "%s", statement);
    dr_sql_exec(&end.sql, "SET character_set_client = @drover_charset, collation_connection = "
                          "@drover_collation");
    if (admin_end(&end) != DR_OK && dr_sql_ok(&x->sql)) {
        dr_sql_fail(&x->sql, end.sql.rc, "the session's character set could not be restored");
    }
}

static void run_briefly(struct admin_script *x, const json_t *obstacle, const char *key)
{
    const char *statement = dr_json_get_string(obstacle, key);
    uint32_t ms = x->id->lock_ms;
    if (statement[0] == '\0') {
        return;
    }
    if (x->sql.is_pg) {
        dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = %u", ms);
        dr_sql_exec(&x->sql, "%s", statement);
    } else { /* without foreign_key_checks, a key is added without copying the table */
        exec_as_written(
            x, obstacle,
            dr_sql_format(&x->sql,
                          "SET STATEMENT lock_wait_timeout = %u, foreign_key_checks = 0, %s",
                          (ms + 999) / 1000, as_written(x, obstacle, statement)));
    }
}

/* Rows that were written while a foreign key was gone may violate it. It then stays NOT VALID. */
static void validate(struct admin_script *x, const json_t *obstacle)
{
    struct admin_script attempt = admin_begin(x->store, x->id, nullptr);
    dr_sql_begin(&attempt.sql);
    run_briefly(&attempt, obstacle, "check");
    dr_sql_end(&attempt.sql);
    if (admin_end(&attempt) == DR_BUSY) {
        x->sql.rc = dr_fail(x->sql.err, DR_BUSY, "a lock keeps %s from being validated",
                            dr_json_get_text(obstacle, "name"));
    }
}

enum dr_code dr_plain_attach(struct dr_store *s, const struct dr_shard_id *id,
                             const json_t *obstacles, bool is_on, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    const json_t *present = is_on ? find_obstacles(&x) : nullptr;
    for (size_t i = 0; dr_sql_ok(&x.sql) && i < json_array_size(obstacles); i++) {
        const json_t *one = json_array_get(obstacles, i);
        if (is_superseded(one, present)) {
            continue;
        }
        dr_sql_begin(&x.sql);
        run_briefly(&x, one, "off");
        if (is_on) {
            run_briefly(&x, one, "on");
            run_briefly(&x, one, "comment");
        }
        dr_sql_end(&x.sql);
        if (is_on && dr_sql_ok(&x.sql)) {
            validate(&x, one);
        }
    }
    return admin_end(&x);
}

/* --- what was attached during the hold --- */

const json_t *admin_detach_all(struct admin_script *x)
{
    static const char *const keys[] = {"on", "check", "comment"};
    const json_t *all = find_obstacles(x);
    json_t *back = admin_keep(x, json_array());
    DR_JSON_EACH (one, all) {
        run_briefly(x, one, "off");
        for (size_t k = 0; dr_plain_is_carried(one) && k < sizeof keys / sizeof *keys; k++) {
            json_t *statement = json_object_get(one, keys[k]);
            if (statement != nullptr && json_array_append(back, statement) != 0) {
                x->sql.rc = dr_fail_text(x->sql.err);
            }
        }
    }
    return back;
}

/* A trigger's name is unique in its database, so the old one goes first. The server finishes a
 * block whose client has died. */
static void move_trigger(struct admin_script *x, const json_t *trigger)
{
    const char *run = dr_sql_format(&x->sql, "SET STATEMENT lock_wait_timeout = %u,",
                                    (x->id->lock_ms + 999) / 1000);
    const char *parked = dr_json_get_string(trigger, "on");
    const char *moved = admin_replace(x, parked, x->id->name, x->id->table);
    exec_as_written(
        x, trigger,
        dr_sql_format(
            &x->sql,
            "BEGIN NOT ATOMIC %s %s; BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN %s %s; "
            "RESIGNAL; END; %s %s; END; END",
            run, as_written(x, trigger, dr_json_get_string(trigger, "off")), run,
            as_written(x, trigger, parked), run, as_written(x, trigger, moved)));
}

enum dr_code dr_plain_carry(struct dr_store *s, const struct dr_shard_id *id, struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    const json_t *all = x.sql.dialect == DR_SQL_MARIADB ? find_obstacles(&x) : nullptr;
    for (size_t i = 0; i < json_array_size(all); i++) {
        if (dr_plain_is_carried(json_array_get(all, i))) {
            move_trigger(&x, json_array_get(all, i));
        } else {
            run_briefly(&x, json_array_get(all, i), "off");
        }
    }
    return admin_end(&x);
}
