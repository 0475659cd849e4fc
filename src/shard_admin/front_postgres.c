/* SPDX-License-Identifier: Apache-2.0 */
/* A front on PostgreSQL: a table with hash partitions that are foreign tables (postgres_fdw). */
#include <string.h>

#include "shard_admin/front_private.h"

#include <text/shard_admin/sql/postgres_columns.sql.h>
#include <text/shard_admin/sql/postgres_drop.sql.h>
#include <text/shard_admin/sql/postgres_front.sql.h>
#include <text/shard_admin/sql/postgres_guard.sql.h>
#include <text/shard_admin/sql/postgres_mark.sql.h>
#include <text/shard_admin/sql/postgres_numbers.sql.h>
#include <text/shard_admin/sql/postgres_policies.sql.h>
#include <text/shard_admin/sql/postgres_restored.sql.h>
#include <text/shard_admin/sql/postgres_servers.sql.h>
#include <text/shard_admin/sql/postgres_unbind.sql.h>
#include <text/shard_admin/sql/postgres_writes.sql.h>

#define KEY_GUARD "drover_key_"

#define PRIMARY_KEY                                                                                \
    "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'p' AND conrelid = "      \
    "'\"%s\"'::regclass"

/* A condition on `mark`, which postgres_mark.sql explains. */
#define IS_COPY                                                                                    \
    "(pg_identify_object_as_address('pg_class'::regclass, mark, 2)).object_names[3] IS DISTINCT "  \
    "FROM (SELECT oid::text FROM pg_database WHERE datname = current_database())"

constexpr int DEFAULT_PORT = 5432;
constexpr int NUMBERS_AHEAD = 10000;

static void prepare(struct admin_script *x)
{
    dr_sql_exec(&x->sql,
                "DO $$BEGIN CREATE EXTENSION postgres_fdw; COMMENT ON EXTENSION postgres_fdw IS "
                "'installed by drover'; EXCEPTION WHEN duplicate_object THEN END$$");
}

static const char *option(struct admin_script *x, const char *name, const char *value)
{
    return value == nullptr
               ? ""
               : dr_sql_format(&x->sql, ", %s %s", name, dr_sql_literal(&x->sql, value));
}

/* With several hosts, libpq tries one after the other until it finds the primary. */
static const char *address(struct admin_script *x, const struct dr_sqldb_url *url,
                           struct dr_url_part rest)
{
    const char *hosts = url->socket != nullptr ? url->socket : url->host;
    const char *ports = dr_sql_format(&x->sql, "%u", url->port);
    (void)dr_url_next(&rest, ',');
    const char *wanted = rest.at == nullptr ? nullptr : "read-write";
    while (rest.at != nullptr) {
        struct dr_url_part host = {"", 0};
        uint32_t port = DEFAULT_PORT;
        (void)dr_url_address(dr_url_next(&rest, ','), &host, &port); /* checked by the survey */
        hosts = dr_sql_format(&x->sql, "%s,%.*s", hosts, (int)host.len, host.at);
        ports = dr_sql_format(&x->sql, "%s,%u", ports, port);
    }
    return dr_sql_format(&x->sql, "port '%s'%s%s", ports, option(x, "host", hosts),
                         option(x, "target_session_attrs", wanted));
}

/* The mapping is for PUBLIC, so that grants on the front decide who may use it. Only the server's
 * owner can read the password. A host that loses power closes no connection. Without the TCP
 * limits, statements would wait for it for hours, and keep drover from locking the front for a
 * failover. */
static void add_server(struct admin_script *x, const char *name, const struct dr_sqldb_url *url,
                       struct dr_url_part hosts)
{
    if (json_array_size(admin_list(x,
                                   "SELECT 1 FROM pg_user_mappings WHERE srvname = '%s' AND umuser "
                                   "= 0 AND umoptions IS NOT NULL",
                                   name)) > 0) {
        return; /* only the dumps of the server's owner have the options */
    }
    dr_sql_begin(&x->sql);
    dr_sql_exec(&x->sql,
                "CREATE SERVER IF NOT EXISTS %s FOREIGN DATA WRAPPER postgres_fdw OPTIONS (%s, "
                "connect_timeout '%u', "
                "keepalives_idle '%u', keepalives_interval '1', tcp_user_timeout '%u', "
                "sslmode '%s', async_capable 'true', batch_size '1000', fetch_size '1000'%s%s)",
                name, address(x, url, hosts), url->connect_s, url->connect_s,
                2 * url->connect_s * 1000, dr_sql_tls_name(url->tls),
                option(x, "dbname", url->database), option(x, "sslrootcert", url->tls_ca));
    dr_sql_exec(&x->sql, "DROP USER MAPPING IF EXISTS FOR PUBLIC SERVER %s", name);
    dr_sql_exec(&x->sql, "CREATE USER MAPPING FOR PUBLIC SERVER %s OPTIONS (user %s%s)", name,
                dr_sql_literal(&x->sql, url->user == nullptr ? "" : url->user),
                option(x, "password", url->password));
    dr_sql_end(&x->sql);
}

static void set_password(struct admin_script *x, const char *server, const char *password)
{
    dr_sql_exec(&x->sql, "ALTER USER MAPPING FOR PUBLIC SERVER %s OPTIONS (SET password %s)",
                server, dr_sql_literal(&x->sql, password));
}

static void ask_server(struct admin_script *x, const char *server)
{
    dr_sql_begin(&x->sql);
    dr_sql_exec(
        &x->sql,
        "CREATE FOREIGN TABLE %s () SERVER %s OPTIONS (schema_name 'pg_catalog', table_name "
        "'pg_am')",
        server, server);
    (void)admin_list(x, "SELECT 1 FROM %s LIMIT 1", server);
    dr_sql_rollback(&x->sql);
}

/* Never with CASCADE: a failover may have pointed partitions at it a moment ago. */
static void drop_server(struct admin_script *x, const char *server)
{
    dr_sql_exec(
        &x->sql,
        "DO $$BEGIN DROP USER MAPPING IF EXISTS FOR PUBLIC SERVER %s; DROP SERVER IF EXISTS %s; "
        "EXCEPTION WHEN dependent_objects_still_exist THEN END$$",
        server, server);
}

static void tune_servers(struct admin_script *x, const char *prefix)
{
    dr_sql_exec(&x->sql, "%s", admin_replace(x, postgres_servers_sql, "{prefix}", prefix));
}

static void add_partition(struct admin_script *x, struct admin_layout layout, size_t shard,
                          const char *schema)
{
    const char *table = admin_at(layout.tables, shard);
    dr_sql_exec(&x->sql,
                "CREATE FOREIGN TABLE \"" ADMIN_PARTITION
                "%s\" PARTITION OF \"%s\" FOR VALUES WITH (MODULUS %zu, REMAINDER %zu) SERVER %s "
                "OPTIONS (schema_name %s, table_name '%s')",
                table, x->id->name, json_array_size(layout.servers), shard,
                admin_at(layout.servers, shard), dr_sql_literal(&x->sql, schema), table);
}

/* postgres_fdw would leave a row with a new key in its old shard, where no query by key finds it. A
 * trigger for each row would keep every UPDATE from being sent to the nodes whole. The argument is
 * the front's mark. */
static void guard_writes(struct admin_script *x)
{
    const char *table = x->id->name;
    const char *stem = admin_stem(x, "");
    const char *key = admin_text(
        x,
        "SELECT quote_ident(attname) FROM pg_partitioned_table JOIN pg_attribute ON (attrelid, "
        "attnum) = (partrelid, partattrs[0]) WHERE partrelid = '\"%s\"'::regclass",
        table);
    dr_sql_exec(&x->sql, "%s", admin_replace(x, postgres_writes_sql, "{stem}", stem));
    dr_sql_exec(
        &x->sql,
        "CREATE OR REPLACE TRIGGER drover_writes BEFORE INSERT OR UPDATE OR DELETE ON \"%s\" "
        "EXECUTE FUNCTION \"" KEY_GUARD "%s\"()",
        table, stem);
    dr_sql_exec(
        &x->sql,
        "CREATE OR REPLACE TRIGGER drover_key BEFORE UPDATE OF %s ON \"%s\" EXECUTE FUNCTION "
        "\"" KEY_GUARD "%s\"('%s')",
        key, table, stem, admin_stamp(x));
    dr_sql_exec(&x->sql,
                "ALTER TABLE ONLY \"%s\" ENABLE ALWAYS TRIGGER drover_key, ENABLE ALWAYS TRIGGER "
                "drover_writes",
                table);
}

static void run_on(struct admin_script *x, const char *front, const char *statement)
{
    statement = admin_replace(x, statement, "{shard}", front);
    statement = admin_replace(x, statement, "{stem}", admin_stem(x, ""));
    dr_sql_exec(&x->sql, "%s", admin_replace(x, statement, "{table}", x->id->table));
}

void admin_enforce_policies(struct admin_script *x, const char *front)
{
    run_on(x, front, postgres_policies_sql);
}

static void protect_partitions(struct admin_script *x)
{
    admin_close_partitions(x);
    run_on(x, x->id->name, admin_replace(x, postgres_mark_sql, "{is_copy}", IS_COPY));
}

/* A role that may not use the foreign servers restores a front without partitions. */
static bool is_stale(struct admin_script *x)
{
    return json_array_size(admin_list(
               x,
               "SELECT 1 FROM to_regclass(quote_ident(current_schema()) || '.\"drover_mark_%s\"') "
               "mark WHERE mark IS NOT NULL AND " IS_COPY
               " OR NOT EXISTS (SELECT FROM pg_inherits WHERE inhparent = '\"%s\"'::regclass)",
               admin_stem(x, ""), x->id->name)) > 0;
}

/* Queries may then group by the key alone, and frameworks find it. With ONLY, PostgreSQL builds no
 * index; the shards enforce the key. */
static void declare_key(struct admin_script *x, struct admin_script *model)
{
    const char *key = admin_text(model, PRIMARY_KEY, model->id->name);
    if (key[0] != '\0' && strcmp(key, admin_text(x, PRIMARY_KEY, x->id->name)) != 0) {
        dr_sql_exec(&x->sql, "SET LOCAL drover.is_changing = on");
        dr_sql_exec(&x->sql,
                    "ALTER TABLE ONLY \"%s\" DROP CONSTRAINT IF EXISTS \"" KEY_GUARD
                    "%s\", ADD CONSTRAINT \"" KEY_GUARD "%s\" %s",
                    x->id->name, admin_stem(x, ""), admin_stem(x, ""), key);
    }
}

static void make(struct admin_script *x, struct admin_script *model, struct admin_layout layout)
{
    const char *schema = admin_text(model, "SELECT current_schema()");
    const char *shape = admin_at(admin_query(model, admin_fill(model, postgres_front_sql)), 0);
    if (!dr_sql_ok(&model->sql)) {
        return;
    }
    if (shape[0] == '\0') {
        x->sql.rc =
            dr_fail(x->sql.err, DR_REFUSED,
                    "a router numbers the rows itself; write GENERATED BY DEFAULT instead of "
                    "GENERATED ALWAYS AS IDENTITY");
    }
    dr_sql_begin(&x->sql);
    dr_sql_exec(&x->sql, "CREATE TABLE \"%s\" %s", x->id->name, shape);
    guard_writes(x);
    for (size_t shard = 0; shard < json_array_size(layout.servers); shard++) {
        add_partition(x, layout, shard, schema);
    }
    protect_partitions(x);
    if (strcmp(x->id->name, x->id->table) != 0) { /* the swap brings its grants */
        dr_sql_exec(&x->sql, "%s", admin_closing(x, x->id->name, x->id->table));
    }
    declare_key(x, model);
    dr_sql_exec(&x->sql, "%s", admin_replace(x, postgres_guard_sql, "{is_copy}", IS_COPY));
    admin_exec_all(x, admin_query(x, admin_fill(x, postgres_numbers_sql)));
    dr_sql_end(&x->sql);
}

/* Readers wait too: a transaction that has read a node would keep its old snapshot there. */
static void lock(struct admin_script *x, uint32_t wait_ms, uint32_t silence_ms)
{
    dr_sql_begin(&x->sql);
    dr_sql_exec(&x->sql, "SET LOCAL idle_in_transaction_session_timeout = %u", silence_ms);
    dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = %u", wait_ms);
    dr_sql_exec(&x->sql, "LOCK TABLE \"%s\" IN ACCESS EXCLUSIVE MODE", x->id->name);
    const char *user = admin_text(
        x,
        "SELECT pg_describe_object(classid, objid, 0) FROM pg_constraint k JOIN pg_depend ON "
        "(refclassid, refobjid, deptype) = (k.tableoid, k.oid, 'n') WHERE conrelid = "
        "'\"%s\"'::regclass AND contype = 'p' AND NOT EXISTS (SELECT FROM pg_rewrite r JOIN "
        "pg_class "
        "v ON v.oid = ev_class WHERE (r.tableoid, r.oid, relkind) = (classid, objid, 'v') AND "
        "pg_has_role(relowner, 'USAGE'))",
        x->id->name);
    if (user[0] != '\0') {
        x->sql.rc =
            dr_fail(x->sql.err, DR_REFUSED,
                    "%s relies on the primary key of %s, which a switch must replace; name all "
                    "selected columns in its GROUP BY",
                    user, x->id->name);
    }
}

static void unlock(struct admin_script *x)
{
    dr_sql_rollback(&x->sql);
}

static const json_t *unbinding(struct admin_script *x, const char *places)
{
    return admin_query(x, admin_replace(x, admin_fill(x, postgres_unbind_sql), "{places}", places));
}

/* PostgreSQL converts no column of a foreign table with USING, and rebuilds no primary key above
 * one. The partitions hold no rows, so they are taken away meanwhile. */
void admin_change_postgres_front(struct admin_script *x, const char *statement)
{
    const json_t *put_back = nullptr;
    dr_sql_exec(&x->sql, "SET LOCAL drover.is_changing = on");
    if (admin_altered_table(x, statement, x->id->name).len > 0 &&
        admin_has_word(x, statement, "TYPE") && !admin_has_word(x, statement, "RENAME")) {
        dr_sql_exec(&x->sql, "LOCK TABLE \"%s\"", x->id->name);
        put_back = unbinding(x, "2, 1");
        admin_exec_all(x, unbinding(x, "-1, -2"));
    }
    dr_sql_exec(&x->sql, "%s", statement);
    admin_exec_all(x, put_back);
    admin_enforce_policies(x, x->id->name);
    protect_partitions(x);
}

static void adopt_columns(struct admin_script *x, struct admin_script *model)
{
    const char *wanted = admin_text(model, "SELECT json_agg(c)::text FROM (%s) c",
                                    admin_fill(model, postgres_columns_sql));
    DR_AUTO(free)
    char *rules = dr_json_text(json_object_get(admin_facts(model, model->id->name), "rules"));
    if (!dr_sql_ok(&model->sql) || rules == nullptr) {
        x->sql.rc = rules == nullptr ? dr_fail_text(x->sql.err) : model->sql.rc;
        return;
    }
    const bool was_ok = dr_sql_ok(&x->sql);
    const char *query =
        admin_fill(x, admin_replace(x, postgres_restored_sql, "{columns}", postgres_columns_sql));
    query = admin_replace(x, query, "{rules}", dr_sql_literal(&x->sql, rules));
    admin_exec_all(
        x, admin_query(x, admin_replace(x, query, "{wanted}", dr_sql_literal(&x->sql, wanted))));
    if (was_ok && !dr_sql_ok(&x->sql)) {
        dr_wrap(x->sql.err, "give %s the columns of its shards with ALTER TABLE, and try again",
                x->id->name);
    }
}

/* Makes a stale front the live one. It takes one transaction, so that the application never meets a
 * front that is half right. */
static void claim(struct admin_script *x, struct admin_script *model, struct admin_layout layout)
{
    if (!is_stale(x)) {
        return;
    }
    const char *schema = admin_text(model, "SELECT current_schema()");
    lock(x, ADMIN_UPDATE_WAIT_S * 1000, ADMIN_UPDATE_WAIT_S * 1000);
    dr_sql_exec(&x->sql, "SET LOCAL drover.is_changing = on");
    admin_exec_all(x, unbinding(x, "-2"));
    run_on(x, x->id->name, "DROP TYPE IF EXISTS \"drover_mark_{stem}\" CASCADE");
    adopt_columns(x, model);
    const json_t *put_back = unbinding(x, "1");
    admin_exec_all(x, unbinding(x, "-1"));
    for (size_t shard = 0; shard < json_array_size(layout.servers); shard++) {
        add_partition(x, layout, shard, schema);
    }
    admin_exec_all(x, put_back);
    protect_partitions(x);
    admin_exec_all(x, admin_query(x, admin_fill(x, postgres_numbers_sql)));
    dr_sql_end(&x->sql);
}

static void update(struct admin_script *x, struct admin_script *model)
{
    dr_sql_begin(&x->sql);
    dr_sql_exec(&x->sql, "SET LOCAL lock_timeout = '%ds'", ADMIN_UPDATE_WAIT_S);
    if (json_array_size(
            admin_list(x,
                       "SELECT 1 FROM pg_trigger WHERE tgrelid = '\"%s\"'::regclass "
                       "AND tgname IN ('drover_key', 'drover_writes') AND tgenabled = 'A'",
                       x->id->name)) < 2) {
        guard_writes(x);
    }
    admin_enforce_policies(x, x->id->name);
    admin_close_exposed(x);
    declare_key(x, model);
    dr_sql_exec(&x->sql, "%s", admin_replace(x, postgres_guard_sql, "{is_copy}", IS_COPY));
    dr_sql_end(&x->sql);
}

enum dr_code dr_front_advance_sequences(struct dr_store *s, const struct dr_shard_id *id,
                                        struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    if (x.sql.is_pg) {
        dr_sql_begin(&x.sql);
        dr_sql_exec(&x.sql, "SET LOCAL lock_timeout = '%ds'", ADMIN_UPDATE_WAIT_S);
        dr_sql_exec(&x.sql, "SET LOCAL drover.reach = %d", NUMBERS_AHEAD);
        admin_exec_all(&x, admin_query(&x, admin_fill(&x, postgres_numbers_sql)));
        dr_sql_end(&x.sql);
    }
    return admin_end(&x);
}

/* A foreign table cannot change its server, so it is replaced. PostgreSQL adds none to a table that
 * has a primary key. */
static void point(struct admin_script *x, struct admin_layout layout)
{
    const size_t count = json_array_size(layout.servers);
    const char *partitions = admin_fill(
        x,
        "pg_inherits JOIN pg_class c ON c.oid = inhrelid AND inhparent = '\"{shard}\"'::regclass "
        "JOIN pg_foreign_table ON ftrelid = c.oid JOIN pg_foreign_server s ON s.oid = ftserver");
    const char *schema = admin_text(x,
                                    "SELECT option_value FROM %s, pg_options_to_table(ftoptions) "
                                    "WHERE option_name = 'schema_name' LIMIT 1",
                                    partitions);
    const json_t *found = admin_list(
        x, "SELECT concat_ws(' ', c.relname, srvname, pg_get_expr(relpartbound, c.oid)) FROM %s",
        partitions);
    json_t *outdated = admin_keep(x, json_object());
    json_t *missing = admin_keep(x, json_array());
    for (size_t i = 0; i < json_array_size(found); i++) {
        admin_put(x, outdated, admin_at(found, i), json_true());
    }
    for (size_t shard = 0; shard < count; shard++) {
        const char *wanted = dr_sql_format(
            &x->sql, ADMIN_PARTITION "%s %s FOR VALUES WITH (modulus %zu, remainder %zu)",
            admin_at(layout.tables, shard), admin_at(layout.servers, shard), count, shard);
        if (json_object_del(outdated, wanted) != 0 &&
            json_array_append_new(missing, json_integer((json_int_t)shard)) != 0) {
            x->sql.rc = dr_fail_text(x->sql.err);
        }
    }
    const json_t *put_back = nullptr;
    if (json_array_size(missing) > 0) {
        put_back = unbinding(x, "1");
        admin_exec_all(x, unbinding(x, "-1"));
    }
    DR_JSON_MEMBERS (line, unused, outdated) {
        dr_sql_exec(&x->sql, "DROP FOREIGN TABLE \"%.*s\"", (int)strcspn(line, " "), line);
    }
    for (size_t i = 0; i < json_array_size(missing); i++) {
        add_partition(x, layout, (size_t)json_integer_value(json_array_get(missing, i)), schema);
    }
    admin_exec_all(x, put_back);
    protect_partitions(x);
    dr_sql_end(&x->sql);
}

const struct admin_front admin_front_postgres = {
    .list_servers = "SELECT srvname FROM pg_foreign_server",
    .drop = postgres_drop_sql,
    .prepare = prepare,
    .add_server = add_server,
    .tune_servers = tune_servers,
    .set_password = set_password,
    .ask_server = ask_server,
    .drop_server = drop_server,
    .make = make,
    .update = update,
    .claim = claim,
    .is_stale = is_stale,
    .lock = lock,
    .unlock = unlock,
    .point = point,
};
