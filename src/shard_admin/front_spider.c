/* SPDX-License-Identifier: Apache-2.0 */
/* A front on MariaDB: a Spider table with one partition per shard. ALTER and DROP of such a table
 * change only its definition and never reach the nodes.
 *
 * A copy of the definition must not reach the shards. So each partition has two links, a decoy and
 * then the shard, and Spider uses the first that has not failed. drover marks the decoy as failed.
 * Spider keeps that mark in mysql.spider_tables, through ALTER, RENAME and restarts, but a table
 * that is created from a dump starts without it. A copy of the whole server has the mark too. */
#include <string.h>

#include "base/words.h"
#include "shard_admin/front_private.h"

#include <text/shard_admin/sql/mariadb_counting.sql.h>
#include <text/shard_admin/sql/mariadb_decoy.sql.h>
#include <text/shard_admin/sql/mariadb_definer.sql.h>
#include <text/shard_admin/sql/mariadb_generated.sql.h>
#include <text/shard_admin/sql/mariadb_powerless.sql.h>

#define OWN_COUNTER "auto_increment_mode \"1\""

/* Spider would send EXTRACT and COLLATE to the nodes as other expressions, and sorts wrongly what
 * it reads in pages. Several ranges of an index return rows twice, and merging two indexes crashes
 * the server. So every range is estimated as the whole table, and the front chooses a scan. It
 * sends the filter along, and the nodes use their indexes. */
#define OWN_FILTERS                                                                                \
    "skip_default_condition \"1\", semi_split_read \"0\", crd_mode \"0\", crd_weight "             \
    "\"2000000000\", scan_rate \"0\""

/* By default a changed row must also equal every value that was read, as text. */
#define FIND_BY_KEY "SET SESSION spider_use_cond_other_than_pk_for_update = 0"

/* Tells a purge that the shards can read an index in order, although the front cannot. */
#define ORDERED " COMMENT 'drover: ordered'"

/* No such table exists, so statements fail. But Spider asks for its status with LIKE, so a copy can
 * be opened, which a dump's CREATE TRIGGER does. */
#define DECOY_TABLE "ENGINES%"
#define SKIP_DECOY "link_status \"3 1\", "

/* In other modes, Spider would use the decoy's names in statements for the shard. */
#define ONE_LINK "active_link_count \"1\", bka_mode \"0\", select_column_mode \"1\""

/* A server that leads to no shard. A table opens only if all servers that it names exist. */
#define STUB "FOREIGN DATA WRAPPER mysql OPTIONS (SOCKET '/dev/null', OWNER 'stub')"
#define REAL_SERVERS "SELECT Server_name FROM mysql.servers WHERE Owner <> 'stub'"

#define LINKS                                                                                      \
    "mysql.spider_tables WHERE db_name = BINARY CONVERT(DATABASE() USING filename) AND "           \
    "SUBSTRING_INDEX(table_name, '#', 1) = '{shard}'"

constexpr int COUNTER_WAIT_S = 2;

static void prepare(struct admin_script *x)
{
    const json_t *found = admin_query(
        x, "SELECT 1 FROM information_schema.ENGINES WHERE ENGINE = 'SPIDER' AND SUPPORT <> 'NO'");
    if (dr_sql_ok(&x->sql) && json_array_size(found) == 0) {
        dr_sql_fail(&x->sql, DR_REFUSED,
                    "the router lacks the Spider engine; install mariadb-plugin-spider there");
    }
}

static const char *option(struct admin_script *x, const char *name, const char *value)
{
    return value == nullptr
               ? ""
               : dr_sql_format(&x->sql, ", %s %s", name, dr_sql_literal(&x->sql, value));
}

static void add_server(struct admin_script *x, const char *name, const struct dr_sqldb_url *url,
                       struct dr_url_part hosts)
{
    (void)hosts; /* Spider knows one address, which `table node failover` changes */
    if (url->tls >= DR_SQL_TLS_REQUIRE) {
        x->sql.rc = dr_fail(x->sql.err, DR_REFUSED,
                            "a node's URL requires TLS, but a Spider router connects without it");
    }
    dr_sql_exec(
        &x->sql,
        "CREATE OR REPLACE SERVER %s FOREIGN DATA WRAPPER mysql OPTIONS (PORT %u%s%s%s%s%s)", name,
        url->port, option(x, "HOST", url->host), option(x, "SOCKET", url->socket),
        option(x, "DATABASE", url->database), option(x, "USER", url->user),
        option(x, "PASSWORD", url->password));
}

/* Spider reads it when the front is pointed again. */
static void set_password(struct admin_script *x, const char *server, const char *password)
{
    dr_sql_exec(&x->sql, "ALTER SERVER %s OPTIONS (PASSWORD %s)", server,
                dr_sql_literal(&x->sql, password));
}

static void ask_server(struct admin_script *x, const char *server)
{
    (void)admin_list(x, "SELECT spider_direct_sql('DO 0', '', 'srv \"%s\"')", server);
}

/* Older dumps name the server, so a stub remains until the front's last server goes. */
static void drop_server(struct admin_script *x, const char *server)
{
    const char *others = dr_sql_format(&x->sql, "INSTR(Server_name, '%s') AND Server_name <> '%s'",
                                       admin_server_prefix(x), server);
    if (json_array_size(admin_list(x, REAL_SERVERS " AND %s", others)) > 0) {
        dr_sql_exec(&x->sql, "CREATE OR REPLACE SERVER %s " STUB, server);
        return;
    }
    admin_exec_all(
        x,
        admin_list(
            x, "SELECT CONCAT('DROP SERVER IF EXISTS ', Server_name) FROM mysql.servers WHERE %s",
            others));
    dr_sql_exec(&x->sql, "DROP SERVER IF EXISTS %s", server);
}

static const char *decoy_server(struct admin_script *x)
{
    return dr_sql_format(&x->sql, "%sdecoy", admin_server_prefix(x));
}

static void add_decoy(struct admin_script *x)
{
    dr_sql_exec(&x->sql, "CREATE SERVER IF NOT EXISTS %s " STUB, decoy_server(x));
}

/* In mode 1 the front counts by itself. By default, every insert would lock the last row of every
 * shard, and two inserts would wait for each other on different nodes. */
static const char *partitioning(struct admin_script *x, const char *key, struct admin_layout layout,
                                const char *status)
{
    const char *decoy = decoy_server(x);
    struct dr_str out = {};
    dr_str_addf(&out, "PARTITION BY KEY (%s) (", key);
    for (size_t shard = 0; shard < json_array_size(layout.servers); shard++) {
        dr_str_addf(&out,
                    "%sPARTITION s%zu COMMENT = 'srv \"%s %s\", table \"%s %s\", "
                    "%s" ONE_LINK ", " OWN_COUNTER ", " OWN_FILTERS "'",
                    shard == 0 ? "" : ", ", shard, decoy, admin_at(layout.servers, shard),
                    DECOY_TABLE, admin_at(layout.tables, shard), status);
    }
    dr_str_addc(&out, ')');
    return dr_sql_keep(&x->sql, &out);
}

/* Repeats the modes, because reading the partitions' comments would make Spider ask the nodes. */
static const char *comment(struct admin_script *x)
{
    return dr_sql_format(&x->sql, "COMMENT = '%s, " OWN_COUNTER ", " ONE_LINK "'", admin_stamp(x));
}

/* Spider would send the value of a generated column, which the shard refuses. So the front has an
 * ordinary column, which it only reads. The comment keeps a rollback from writing it. */
static const char *without_expression(struct admin_script *x, const char *line)
{
    const char *from =
        dr_starts_with(line, "  \"") ? strstr(line, " GENERATED ALWAYS AS (") : nullptr;
    if (from == nullptr || memchr(line, '\'', (size_t)(from - line)) != nullptr) {
        return line;
    }
    return dr_sql_format(&x->sql, "%.*s%s COMMENT 'drover: generated'", (int)(from - line), line,
                         strstr(from, " INVISIBLE") == nullptr ? "" : " INVISIBLE");
}

/* The bytes of a line up to the first `stop` that is outside names and parentheses. */
static size_t span_until(const char *line, char stop)
{
    bool is_quoted = false;
    size_t at = 0;
    for (int depth = 0; line[at] != '\0'; at++) {
        is_quoted ^= line[at] == '"';
        depth -= !is_quoted && line[at] == ')';
        if (!is_quoted && depth == 0 && line[at] == stop) {
            break;
        }
        depth += !is_quoted && line[at] == '(';
    }
    return at;
}

/* To sort or group, the front would read ranges of an index, and Spider then repeats or loses rows.
 * A hash index serves only equality, which is enough for joins. Returns other lines as they are. */
static const char *without_order(struct admin_script *x, const char *line)
{
    const size_t bytes = span_until(line, ')');
    if (!dr_starts_with(line, "  KEY \"") || line[bytes] == '\0' ||
        strstr(line + bytes, ORDERED) != nullptr) {
        return line;
    }
    const bool is_ignored = strcmp(strrchr(line, ' '), " IGNORED") == 0;
    return dr_sql_format(&x->sql, "%.*s) USING HASH" ORDERED "%s", (int)bytes, line,
                         is_ignored ? " IGNORED" : "");
}

/* The line of a definition that follows the line break `at`, without its comma. */
static const char *line_after(struct admin_script *x, const char *at)
{
    const size_t bytes = strcspn(at + 1, "\n");
    return dr_sql_format(&x->sql, "%.*s", (int)(bytes - (at[bytes] == ',')), at + 1);
}

/* The lines of a shard's definition, without the keys that a partitioned table cannot have. A
 * unique key without the shard key becomes a plain one. */
static const char *front_columns(struct admin_script *x, const char *from, const char *upto,
                                 const char *key)
{
    static const char unique[] = "  UNIQUE";
    /* The session's ANSI_QUOTES decides how SHOW CREATE TABLE quotes. */
    const char *quoted = dr_sql_format(&x->sql, "\"%.*s\"", (int)strlen(key) - 2, key + 1);
    const char *comma = "(";
    struct dr_str out = {};
    for (const char *at = strchr(from, '\n'); at != nullptr && at < upto;
         at = strchr(at + 1, '\n')) {
        const char *line = line_after(x, at);
        const char *list = strstr(line, "\" (");
        if (dr_starts_with(line, unique) && list != nullptr && strstr(list, quoted) == nullptr) {
            line = dr_sql_format(&x->sql, " %s", line + strlen(unique));
        }
        if (!dr_starts_with(line, "  FULLTEXT") && !dr_starts_with(line, "  SPATIAL")) {
            dr_str_addf(&out, "%s\n%s", comma, without_order(x, without_expression(x, line)));
            comma = ",";
        }
    }
    return dr_sql_keep(&x->sql, &out);
}

static const char *quoted_key(struct admin_script *x)
{
    return admin_text(x,
                      "SELECT CONCAT('`', REPLACE(COLUMN_NAME, '`', '``'), '`') FROM "
                      "information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND "
                      "TABLE_NAME = '%s' AND INDEX_NAME = 'PRIMARY' AND SEQ_IN_INDEX = 1",
                      x->id->name);
}

static void exec_always(struct admin_script *x, const char *statement)
{
    dr_sql_exec(&x->sql, "%s", statement);
}

/* Goes on if the account lacks the right. `health` then reports what the front is without. */
static void exec_if_allowed(struct admin_script *x, const char *statement)
{
    if (!dr_sql_ok(&x->sql)) {
        return;
    }
    dr_sql_exec(&x->sql, "%s", statement);
    if (!dr_sql_ok(&x->sql) && dr_code_retry(x->sql.rc) == DR_RETRY_NEVER) {
        dr_sql_ignore_error(&x->sql, x->sql.rc);
    }
}

typedef void exec_fn(struct admin_script *x, const char *statement);

static bool has_trigger(struct admin_script *x, const char *condition)
{
    return json_array_size(
               admin_list(x,
                          "SELECT 1 FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = "
                          "DATABASE() AND EVENT_OBJECT_TABLE = '%s' AND %s",
                          x->id->name, condition)) > 0;
}

/* The definer is the database's owner if possible, or else this account. One that works stays. */
static void add_trigger(struct admin_script *x, exec_fn *exec, const char *event, const char *body)
{
    const char *name = dr_sql_format(&x->sql, "drover_%ss_%s", event, x->id->owner);
    const char *owner = admin_at(admin_query(x, mariadb_definer_sql), 0);
    const char *create = dr_sql_format(
        &x->sql,
        "SET STATEMENT lock_wait_timeout = %d FOR CREATE OR REPLACE DEFINER = {definer} TRIGGER "
        "\"%s\" BEFORE %s ON \"%s\" FOR EACH ROW %s",
        ADMIN_UPDATE_WAIT_S, name, event, x->id->name, body);
    const char *works =
        dr_sql_format(&x->sql, "TRIGGER_NAME = '%s' AND NOT (%s)", name, mariadb_powerless_sql);
    if (owner[0] != '\0' && !has_trigger(x, works)) {
        exec_if_allowed(x, admin_replace(x, create, "{definer}", owner));
    }
    if (!has_trigger(x, works)) {
        exec(x, admin_replace(x, create, "{definer}", "CURRENT_USER"));
    }
}

/* With a trigger, the front works row by row. Sent to the nodes whole, a DELETE would report no
 * rows, and an UPDATE would compute some values differently. A row that moved to another shard
 * would lose the columns that the statement does not name. */
static void add_triggers(struct admin_script *x, exec_fn *exec)
{
    const char *key = quoted_key(x);
    add_trigger(x, exec, "delete", FIND_BY_KEY);
    add_trigger(x, exec, "update",
                dr_sql_format(&x->sql,
                              "IF NOT (NEW.%s <=> OLD.%s) THEN SIGNAL SQLSTATE '0A000' SET "
                              "MESSAGE_TEXT = 'the shard key cannot be updated; delete the row and "
                              "insert it again'; ELSE " FIND_BY_KEY "; END IF",
                              key, key));
}

/* Leaves alone what an operator has chosen, and a server with Spider tables of somebody else. */
static void apply_settings(struct admin_script *x)
{
    const char *lines = admin_spider_settings(x, "NOT is_set AND origin = 'COMPILE-TIME'");
    if (lines[0] != '\0') {
        exec_if_allowed(x,
                        dr_sql_format(&x->sql,
                                      "IF NOT EXISTS (SELECT 1 FROM mysql.spider_tables WHERE NOT "
                                      "(LEFT(server, 7) <=> 'drover_')) THEN SET GLOBAL %s; END IF",
                                      lines));
    }
}

void admin_adapt_spider_front(struct admin_script *x, uint32_t wait_s)
{
    const char *statement = admin_at(admin_query(x, admin_fill(x, mariadb_generated_sql)), 0);
    if (statement[0] != '\0') {
        dr_sql_exec(&x->sql, "%s", admin_in_strict_mode(x, statement, wait_s));
    }
    const char *definition = admin_text(x, "SHOW CREATE TABLE \"%s\"", x->id->name);
    for (const char *at = strchr(definition, '\n'); at != nullptr; at = strchr(at + 1, '\n')) {
        const char *line = line_after(x, at);
        const char *wanted = without_order(x, line);
        if (wanted != line) {
            statement = dr_sql_format(&x->sql, "ALTER TABLE \"%s\" DROP %.*s, ADD %s", x->id->name,
                                      (int)span_until(line, '('), line, wanted);
            dr_sql_exec(&x->sql, "%s", admin_in_strict_mode(x, statement, wait_s));
        }
    }
}

static void update(struct admin_script *x, struct admin_script *model)
{
    admin_adapt_spider_front(x, ADMIN_UPDATE_WAIT_S);
    add_triggers(x, exec_if_allowed); /* a failover must go on without them */
    apply_settings(x);
}

static void make(struct admin_script *x, struct admin_script *model, struct admin_layout layout)
{
    const char *shard = model->id->name;
    const char *key = quoted_key(model);
    const char *collation =
        admin_text(model,
                   "SELECT TABLE_COLLATION FROM information_schema.TABLES WHERE "
                   "TABLE_SCHEMA = DATABASE() AND TABLE_NAME = '%s'",
                   shard);
    const char *from = strchr(admin_text(model, "SHOW CREATE TABLE \"%s\"", shard), '(');
    const char *upto = from == nullptr ? nullptr : strstr(from, "\n)");
    if (upto != nullptr && key[0] != '\0') {
        add_decoy(x);
        /* A dump of all databases brings these rows, and its CREATE TABLE then fails on them. */
        exec_if_allowed(x, admin_fill(x, "DELETE FROM " LINKS));
        dr_sql_exec(&x->sql, "CREATE TABLE \"%s\" %s) ENGINE = SPIDER COLLATE = %s %s %s",
                    x->id->name, front_columns(x, from, upto, key), collation, comment(x),
                    partitioning(x, key, layout, SKIP_DECOY));
        add_triggers(x, exec_always);
        apply_settings(x);
    } else if (dr_sql_ok(&model->sql)) {
        x->sql.rc =
            dr_fail(x->sql.err, DR_UNSUPPORTED, "the definition of %s cannot be read", shard);
    }
}

/* By default Spider would lock the shards as well, and drover could not fence them. */
static void lock(struct admin_script *x, uint32_t wait_ms, uint32_t silence_ms)
{
    add_decoy(x); /* for a front of an earlier release; impossible under the lock */
    dr_sql_exec(&x->sql, "SET SESSION spider_local_lock_table = 1, wait_timeout = %u",
                silence_ms / 1000);
    const char *take = admin_fill(x, "LOCK TABLES \"{shard}\" WRITE");
    /* The timer is safe only on a table in use: see adapters/postgres_mysql/README.md. */
    if (dr_sql_ok(&x->sql) && dr_sql_exec(&x->sql, "%s NOWAIT", take) != DR_OK &&
        dr_sql_ignore_error(&x->sql, DR_BUSY)) {
        dr_sql_exec(&x->sql, "SET STATEMENT max_statement_time = %u.%03u FOR %s", wait_ms / 1000,
                    wait_ms % 1000, take);
    }
}

static void unlock(struct admin_script *x)
{
    dr_sql_exec(&x->sql, "UNLOCK TABLES");
    dr_sql_exec(&x->sql, "SET SESSION wait_timeout = " DR_SQLDB_IDLE_S);
}

/* A front starts counting from the shards' counters. Those of new copies know nothing of rows that
 * were deleted before they were copied. */
static void hand_over_counter(struct admin_script *x, const char *definition,
                              struct admin_layout layout)
{
    static const char before[] = "\n) ENGINE=SPIDER AUTO_INCREMENT=";
    const char *next = strstr(definition, before);
    const char *places = admin_replace(x, definition, DECOY_TABLE " ", "");
    for (size_t shard = 0; next != nullptr && shard < json_array_size(layout.servers); shard++) {
        if (strstr(places,
                   dr_sql_format(&x->sql, "%s\", table \"%s\"", admin_at(layout.servers, shard),
                                 admin_at(layout.tables, shard))) == nullptr) {
            const char *digits = next + strlen(before);
            (void)admin_list(x,
                             "SELECT spider_direct_sql('ALTER TABLE `%s` WAIT %d AUTO_INCREMENT = "
                             "%.*s', '', 'srv \"%s\"')",
                             admin_at(layout.tables, shard), COUNTER_WAIT_S,
                             (int)strspn(digits, "0123456789"), digits,
                             admin_at(layout.servers, shard));
        }
    }
}

/* The first ALTER sets the mark, and the second takes it out of the definition. The server finishes
 * the block even if drover dies. */
static void link_to(struct admin_script *x, struct admin_layout layout)
{
    static const char before[] = "\n PARTITION BY KEY (";
    const char *from = strstr(admin_text(x, "SHOW CREATE TABLE \"%s\"", x->id->name), before);
    if (from == nullptr) {
        dr_sql_fail(&x->sql, DR_CONFLICT, "the router's table %s is no longer partitioned by key",
                    x->id->name);
        return;
    }
    from += strlen(before);
    const char *key = dr_sql_format(&x->sql, "%.*s", (int)strcspn(from, "\n") - 1, from);
    const char *alter = dr_sql_format(&x->sql, "ALTER TABLE \"%s\" %s", x->id->name, comment(x));
    dr_sql_exec(&x->sql,
                "SET STATEMENT lock_wait_timeout = %d FOR BEGIN NOT ATOMIC %s %s; %s %s; END",
                ADMIN_UPDATE_WAIT_S, alter, partitioning(x, key, layout, SKIP_DECOY), alter,
                partitioning(x, key, layout, ""));
}

static void point(struct admin_script *x, struct admin_layout layout)
{
    hand_over_counter(x, admin_text(x, "SHOW CREATE TABLE \"%s\"", x->id->name), layout);
    link_to(x, layout);
    unlock(x);
    const char *aim = admin_replace(x, mariadb_decoy_sql, "{decoy}", decoy_server(x));
    exec_always(x, admin_replace(x, aim, "{server}", admin_at(layout.servers, 0)));
}

/* Whether a link in use leads to no shard. False if the account may not read the links. */
static bool is_stale(struct admin_script *x)
{
    if (!dr_sql_ok(&x->sql)) {
        return false;
    }
    const json_t *found = admin_query(
        x, admin_fill(x, "SELECT 1 FROM " LINKS
                         " AND link_status <> 3 AND BINARY server NOT IN (" REAL_SERVERS ")"));
    return !dr_sql_ignore_error(&x->sql, DR_DENIED) && json_array_size(found) > 0;
}

/* A restored front may have old columns. It is made anew, unless that would
 * lose a user's trigger. One without any triggers may name shards that are gone. */
static void claim(struct admin_script *x, struct admin_script *model, struct admin_layout layout)
{
    const bool is_restored = is_stale(x);
    if (is_restored && !has_trigger(x, "LEFT(TRIGGER_NAME, 7) <> 'drover_'")) {
        dr_sql_exec(&x->sql, "DROP TABLE \"%s\" WAIT %d", x->id->name, ADMIN_UPDATE_WAIT_S);
        make(x, model, layout);
    } else if (is_restored || !has_trigger(x, "TRUE")) {
        add_decoy(x);
        link_to(x, layout);
    }
}

enum dr_code dr_front_start_counter(struct dr_store *s, const struct dr_shard_id *id,
                                    struct dr_err *err)
{
    struct admin_script x = admin_begin(s, id, err);
    if (dr_sql_begin(&x.sql) == DR_OK) {
        dr_sql_exec(&x.sql,
                    "SET STATEMENT lock_wait_timeout = %d, spider_connect_timeout = %d, "
                    "spider_net_read_timeout = %d FOR %s",
                    DR_FRONT_COUNTER_WAIT_S, DR_FRONT_COUNTER_WAIT_S, DR_FRONT_COUNTER_WAIT_S,
                    admin_fill(&x, mariadb_counting_sql));
        dr_sql_rollback(&x.sql);
    }
    return admin_end(&x);
}

const struct admin_front admin_front_spider = {
    .list_servers = REAL_SERVERS,
    .drop = "DROP TABLE \"{shard}\"",
    .prepare = prepare,
    .add_server = add_server,
    .set_password = set_password,
    .ask_server = ask_server,
    .drop_server = drop_server,
    .make = make,
    .is_stale = is_stale,
    .claim = claim,
    .update = update,
    .lock = lock,
    .unlock = unlock,
    .point = point,
};
