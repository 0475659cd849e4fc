/* SPDX-License-Identifier: Apache-2.0 */
/* The partitions of MariaDB and MySQL. Runs on the store's thread.
 *
 * DDL has no transactions here. To detach, each sub-partition is exchanged with an empty table, and
 * the partition is dropped if it is empty then, unless it is only to be emptied. All that happens
 * under LOCK TABLES. The table with the number 0 is made last and dropped first, so the others only
 * count while it exists. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/postgres_mysql/partition/partition_private.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "base/words.h"

/* SHOW CREATE TABLE, taken apart. */
struct layout {
    const char *body;        /* from the first column to the table's options */
    const char **partitions; /* their definitions */
};

static const char *table_name(const struct dr_partition *p)
{
    return p->successor != nullptr ? p->successor : dr_json_get_string(p->definition, "table");
}

static const char *partition_name(struct dr_partition *p)
{
    return dr_sql_name(&p->x, dr_json_get_string(p->definition, "id"));
}

static size_t count_pieces(const struct dr_partition *p)
{
    return dr_json_get_length(p->definition, "pieces");
}

static const char *piece_name(struct dr_partition *p, size_t i)
{
    const char *name =
        json_string_value(json_array_get(json_object_get(p->definition, "pieces"), i));
    return dr_sql_name(&p->x, name == nullptr ? "" : name);
}

static const char *staged_name(struct dr_partition *p, size_t i)
{
    return dr_sql_format(&p->x, "%s.%s_%zu", dr_json_get_string(p->definition, "schema"),
                         p->staging, i);
}

/* A line break inside a comment or a default is shown as an escape. */
static struct layout read_layout(struct dr_partition *p, const char *table)
{
    static const char *none[] = {nullptr};
    const struct dr_sql_rows shown =
        partition_ask(p, dr_sql_format(&p->x, "SHOW CREATE TABLE %s", table), nullptr, nullptr);
    const char *text = dr_sql_cell(&shown, 0, 1);
    const char *body = strstr(text, " (\n");
    const char *options = body == nullptr ? nullptr : strstr(body, "\n) ");
    const char *clause = options == nullptr ? nullptr : strchr(options + 1, '\n');
    const char *list = clause == nullptr ? nullptr : strstr(clause, "\n(PARTITION ");
    return list == nullptr
               ? (struct layout){"", none}
               : (struct layout){dr_sql_format(&p->x, "%.*s", (int)(clause - body), body),
                                 partition_split(p, list + 1)};
}

/* What follows the name in a partition's definition, or NULL if it has another name. */
static const char *skip_name(struct dr_partition *p, const char *definition, const char *name)
{
    const char *const spelling[] = {dr_sql_name(&p->x, name), name};
    for (size_t i = 0; i < 2; i++) {
        const char *head = dr_sql_format(&p->x, "PARTITION %s ", spelling[i]);
        if (dr_starts_with(definition, head)) {
            return definition + strlen(head);
        }
    }
    return nullptr;
}

static const char *find_definition(struct dr_partition *p, const struct layout *l, const char *name)
{
    const char **at = l->partitions;
    while (*at != nullptr && skip_name(p, *at, name) == nullptr) {
        at++;
    }
    return *at;
}

/* ---- planning ---- */

static void list(struct dr_partition *p, const char *id, struct partition_level *out)
{
    const struct layout l = read_layout(p, p->table->quoted);
    const struct dr_sql_rows rows =
        partition_ask(p,
                      "SELECT PARTITION_NAME, PARTITION_EXPRESSION, PARTITION_METHOD FROM "
                      "information_schema.PARTITIONS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND "
                      "PARTITION_NAME "
                      "IS NOT NULL AND IFNULL(SUBPARTITION_ORDINAL_POSITION, 1) = 1 ORDER BY "
                      "PARTITION_ORDINAL_POSITION",
                      p->table->schema, p->table->name);
    const char **key = partition_split(p, dr_sql_format(&p->x, "(%s)", dr_sql_cell(&rows, 0, 1)));
    const bool is_range = dr_starts_with(dr_sql_cell(&rows, 0, 2), "RANGE");
    out->key = key[0] != nullptr && (key[1] == nullptr || is_range) ? key[0] : nullptr;
    out->entry = dr_arena_array(p->x.arena, rows.count + 1, sizeof *out->entry);
    const char **definition = l.partitions;
    for (size_t i = 0; out->entry != nullptr && i < rows.count; i++) {
        const char *name = dr_sql_cell(&rows, i, 0);
        const char *bound = *definition == nullptr ? nullptr : skip_name(p, *definition++, name);
        const char *from =
            dr_sql_format(&p->x, "%s PARTITION (%s)", p->table->quoted, dr_sql_name(&p->x, name));
        out->entry[out->count++] =
            (struct partition_entry){.name = name,
                                     .id = name,
                                     .rows = from,
                                     .bound = bound == nullptr ? "" : bound,
                                     .below = i > 0 ? out->entry[i - 1].bound : nullptr};
    }
}

/* The server checks the privileges of a statement before it looks for the tables. */
static bool may_run(struct dr_partition *p, const char *sql)
{
    dr_sql_run(&p->x, "%s", sql);
    const bool is_denied = p->x.rc == DR_DENIED;
    (void)partition_ignore_error(p, nullptr);
    return !is_denied;
}

/* MySQL refuses to exchange such a partition. Only a login with PROCESS can find that out. */
static bool has_instant_columns(struct dr_partition *p)
{
    const struct dr_sql_rows rows = partition_ask(
        p,
        "SELECT 1 FROM information_schema.INNODB_TABLES t WHERE LOCATE(CONCAT(?, '/', ?, '#p#'), "
        "t.NAME) = 1 AND (INSTANT_COLS > 0 /*!80029 OR TOTAL_ROW_VERSIONS > 0 */) LIMIT 1",
        p->table->schema, p->table->name);
    return !partition_ignore_error(p, nullptr) && rows.count > 0;
}

/* MariaDB's exchange waits for itself if a third table is locked, as those of triggers are. */
static bool must_unlock_to_exchange(const struct dr_partition *p)
{
    return !p->store->info->is_mysql && p->table->trigger_count > 0;
}

static const char *find_obstacle(struct dr_partition *p)
{
    const struct dr_sql_table *t = p->table;
    const char *absent = dr_sql_format(&p->x, "%s.drover_detached", dr_sql_name(&p->x, t->schema));
    const struct dr_sql_rows galera =
        partition_ask(p, "SHOW VARIABLES LIKE 'wsrep\\_on'", nullptr, nullptr);
    if (strcmp(dr_sql_cell(&galera, 0, 1), "ON") == 0) {
        return "Galera cannot lock the table on all nodes";
    }
    if (dr_sql_table_fires(t, DR_SQL_ON_DELETE)) {
        return "a drop would not run the table's triggers";
    }
    if (p->is_emptied && must_unlock_to_exchange(p)) {
        return "MariaDB cannot keep writers out of a table with triggers while it is replaced";
    }
    if (p->is_emptied && t->is_versioned) {
        return "it also holds the history of its rows";
    }
    if (!may_run(p, dr_sql_format(&p->x, "ALTER TABLE %s EXCHANGE PARTITION p WITH TABLE %s_0",
                                  absent, absent)) ||
        !may_run(p, dr_sql_format(&p->x, "LOCK TABLES %s WRITE", absent))) {
        return "this login needs SELECT, ALTER, CREATE, DROP, INSERT and LOCK TABLES on the "
               "database";
    }
    if (p->store->info->is_mysql && has_instant_columns(p)) {
        return "MySQL cannot detach it after an instant ADD or DROP COLUMN; rebuild the table with "
               "OPTIMIZE TABLE";
    }
    return nullptr;
}

static json_t *define(struct dr_partition *p, const char *id, const char **obstacle_out)
{
    const struct layout l = read_layout(p, p->table->quoted);
    const struct dr_sql_rows rows = partition_ask(
        p,
        "SELECT PARTITION_NAME, IFNULL(SUBPARTITION_NAME, PARTITION_NAME) FROM "
        "information_schema.PARTITIONS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? ORDER BY "
        "SUBPARTITION_ORDINAL_POSITION",
        p->table->schema, p->table->name);
    json_t *pieces = json_array();
    for (size_t i = 0; i < rows.count; i++) {
        if (strcmp(dr_sql_cell(&rows, i, 0), id) == 0) {
            dr_json_push(&pieces, json_string(dr_sql_cell(&rows, i, 1)));
        }
    }
    *obstacle_out = find_obstacle(p);
    return json_pack("{s:s, s:s, s:s, s:s, s:o}", "id", id, "schema",
                     dr_sql_name(&p->x, p->table->schema), "table", p->table->quoted, "partition",
                     find_definition(p, &l, id), "pieces", pieces);
}

/* ---- running ---- */

static const char *piece_source(struct dr_partition *p, size_t i)
{
    return dr_sql_format(&p->x, "%s PARTITION (%s)", table_name(p), piece_name(p, i));
}

static const char *source(struct dr_partition *p, size_t i)
{
    return i >= count_pieces(p)                ? nullptr
           : p->state == DR_PARTITION_ATTACHED ? piece_source(p, i)
                                               : staged_name(p, i);
}

static bool has_rows(struct dr_partition *p, const char *from)
{
    return partition_ask(p, dr_sql_format(&p->x, "SELECT 1 FROM %s LIMIT 1", from), nullptr,
                         nullptr)
               .count > 0;
}

static bool is_missing(struct dr_partition *p)
{
    return p->x.rc == DR_NOT_FOUND && partition_ignore_error(p, nullptr);
}

static bool has_holds(struct dr_partition *p)
{
    (void)has_rows(p, staged_name(p, 0));
    return !is_missing(p) && dr_sql_ok(&p->x);
}

static bool has_staged_rows(struct dr_partition *p)
{
    bool is_found = false;
    for (size_t i = 0; !is_found && i < count_pieces(p); i++) {
        is_found = has_rows(p, staged_name(p, i));
    }
    return is_found;
}

static bool has_partition(struct dr_partition *p)
{
    const struct layout l = read_layout(p, table_name(p));
    return !is_missing(p) &&
           find_definition(p, &l, dr_json_get_string(p->definition, "id")) != nullptr;
}

static void find(struct dr_partition *p)
{
    const bool is_staged = has_holds(p); /* waits for a session that is still detaching */
    const bool is_there = has_partition(p);
    p->state = is_staged && (!is_there || has_staged_rows(p)) ? DR_PARTITION_DETACHED
               : is_there                                     ? DR_PARTITION_ATTACHED
                                                              : DR_PARTITION_GONE;
}

/* The names of MySQL's constraints must differ within a database, so they are left out. */
static void make_staging_tables(struct dr_partition *p)
{
    static const char named[] = "\n  CONSTRAINT ";
    const char *at = read_layout(p, table_name(p)).body;
    struct dr_str body = {};
    for (const char *name; p->store->info->is_mysql && (name = strstr(at, named)) != nullptr;) {
        const char *check = strstr(name, " CHECK (");
        if (check == nullptr) {
            break;
        }
        dr_str_addn(&body, at, (size_t)(name - at));
        at = check;
    }
    dr_str_add(&body, at);
    const char *text = dr_sql_keep(&p->x, &body);
    for (size_t i = count_pieces(p); i-- > 0;) {
        dr_sql_run(&p->x, "CREATE TABLE %s%s", staged_name(p, i), text);
    }
}

/* The transaction only keeps sqldb from connecting again, which would lose the locks unnoticed. */
static void lock(struct dr_partition *p, const char *table, const char *other)
{
    if (dr_sql_ok(&p->x) && !dr_sqldb_in_transaction(p->store->db)) {
        dr_sql_begin(&p->x);
        dr_sql_run(&p->x, "SET @drover_wait = @@lock_wait_timeout, lock_wait_timeout = 1, "
                          "@drover_row_wait = @@innodb_lock_wait_timeout, "
                          "innodb_lock_wait_timeout = 1");
    }
    const char *all = other == nullptr ? table : dr_sql_format(&p->x, "%s WRITE, %s", table, other);
    const bool has_timer = dr_sql_ok(&p->x) && !p->store->info->is_mysql;
    dr_sql_run(&p->x, "LOCK TABLES %s WRITE%s", all, has_timer ? " NOWAIT" : "");
    if (has_timer && dr_sql_ignore_error(&p->x, DR_BUSY)) {
        dr_sql_run(&p->x, "SET STATEMENT max_statement_time = 0.2 FOR LOCK TABLES %s WRITE", all);
    }
}

/* The server computes the generated columns of copied rows again, in the session's zone. */
static void copy_rows(struct dr_partition *p, const char *sql)
{
    p->x.setting = dr_sql_zone_setting(&p->x, dr_sql_login_zone(&p->x));
    dr_sql_exec(&p->x, "%s", sql);
}

static void unlock(struct dr_partition *p)
{
    dr_sqldb_rollback(p->store->db);
    dr_sql_finally(&p->x, "UNLOCK TABLES");
    dr_sql_finally(
        &p->x,
        "SET lock_wait_timeout = CAST(IFNULL(@drover_wait, @@lock_wait_timeout) AS UNSIGNED), "
        "innodb_lock_wait_timeout = CAST(IFNULL(@drover_row_wait, @@innodb_lock_wait_timeout) AS "
        "UNSIGNED)");
}

/* Unless the partition is detached, only a set of empty tables or the rest of a set is dropped. */
static void drop(struct dr_partition *p)
{
    if (p->state != DR_PARTITION_DETACHED && has_holds(p)) {
        struct dr_str others = {};
        for (size_t i = 1; i < count_pieces(p); i++) {
            dr_str_addf(&others, "%s%s", i > 1 ? " WRITE, " : "", staged_name(p, i));
        }
        lock(p, staged_name(p, 0), others.len == 0 ? nullptr : dr_sql_keep(&p->x, &others));
        if (has_staged_rows(p)) {
            dr_sql_fail(&p->x, DR_BUSY, "an earlier try has detached it meanwhile");
        }
        dr_sql_run(&p->x, "DROP TABLE %s", staged_name(p, 0));
        unlock(p);
    }
    for (size_t i = 0; i < count_pieces(p); i++) {
        dr_sql_run(&p->x, "DROP TABLE IF EXISTS %s", staged_name(p, i));
    }
}

/* The next AUTO_INCREMENT value, or 0. It follows the name of the engine. */
static uint64_t read_counter(struct dr_partition *p, const char *table)
{
    static const char option[] = " AUTO_INCREMENT=";
    const struct dr_sql_rows shown =
        partition_ask(p, dr_sql_format(&p->x, "SHOW CREATE TABLE %s", table), nullptr, nullptr);
    const char *options = strstr(dr_sql_cell(&shown, 0, 1), "\n) ");
    const char *at = options == nullptr ? nullptr : strstr(options, option);
    return at == nullptr ? 0 : strtoull(at + strlen(option), nullptr, 10);
}

/* A table's counter is the highest of its partitions', and would leave with that partition. This
 * writes it to all of them, raised to `least`. The table must be locked. */
static void spread_counter(struct dr_partition *p, uint64_t least)
{
    const uint64_t now = read_counter(p, table_name(p));
    /* MyISAM refuses, which must not keep a detaching that has begun from ending. */
    if ((now > 0 || least > 0) &&
        (p->table->is_transactional || p->state == DR_PARTITION_ATTACHED)) {
        dr_sql_run(&p->x, "ALTER TABLE %s AUTO_INCREMENT = %" PRIu64 ", ALGORITHM = INPLACE",
                   table_name(p), now > least ? now : least);
    }
}

static void exchange(struct dr_partition *p, size_t i)
{
    const bool must_unlock = must_unlock_to_exchange(p);
    lock(p, table_name(p), staged_name(p, i));
    spread_counter(p, read_counter(p, staged_name(p, i)));
    if (p->is_emptied && p->state == DR_PARTITION_DETACHED) {
        return; /* the other pieces are left to the batches */
    }
    if (!has_rows(p, piece_source(p, i)) || has_rows(p, staged_name(p, i))) {
        return;
    }
    if (p->is_emptied) {
        partition_check_locked_rows(p, piece_source(p, i));
    }
    if (must_unlock) {
        dr_sql_run(&p->x, "UNLOCK TABLES");
    }
    dr_sql_run(&p->x, "ALTER TABLE %s EXCHANGE PARTITION %s WITH TABLE %s", table_name(p),
               piece_name(p, i), staged_name(p, i));
    dr_fault_point("store.sql.partition.exchanged");
    if (must_unlock) {
        lock(p, table_name(p), staged_name(p, i));
        spread_counter(p, read_counter(p, staged_name(p, i)));
    }
}

/* Rows that came after an exchange keep the partition, and are left to the other steps. */
static void exchange_and_drop(struct dr_partition *p)
{
    bool may_drop = !p->is_emptied;
    partition_load_table(p);
    for (size_t i = 0; dr_sql_ok(&p->x) && i < count_pieces(p); i++) {
        exchange(p, i);
    }
    for (size_t i = 0; may_drop && i < count_pieces(p); i++) {
        may_drop = !has_rows(p, piece_source(p, i));
    }
    if (may_drop) {
        dr_sql_run(&p->x, "ALTER TABLE %s DROP PARTITION %s", table_name(p), partition_name(p));
    }
    unlock(p);
}

static void detach(struct dr_partition *p)
{
    const bool is_begun = p->state == DR_PARTITION_DETACHED;
    if (!is_begun) {
        drop(p);
        make_staging_tables(p);
        dr_fault_point("store.sql.partition.prepared");
    }
    if (has_partition(p)) {
        exchange_and_drop(p);
    }
    if (p->x.rc == DR_BUSY && !is_begun) { /* the operation may be stopped before the next try */
        struct dr_err busy = *p->x.err;
        p->x.rc = DR_OK;
        drop(p);
        *p->x.err = busy;
        p->x.rc = DR_BUSY;
    }
}

/* The server refuses every neighbour but the right one before it copies a row. */
static void remake(struct dr_partition *p, struct dr_err *difference)
{
    const char *own = dr_json_get_string(p->definition, "partition");
    const char *bound = skip_name(p, own, dr_json_get_string(p->definition, "id"));
    const bool is_range = bound != nullptr && dr_starts_with(bound, "VALUES LESS THAN");
    struct partition_level level = {};
    bool is_made = false;
    partition_load_table(p);
    if (!dr_sql_ok(&p->x)) {
        (void)partition_ignore_error(p, difference);
        return;
    }
    list(p, nullptr, &level);
    lock(p, table_name(p), nullptr); /* behind a long reader, the rows would be copied in vain */
    const uint64_t counter = read_counter(p, table_name(p));
    dr_sql_run(&p->x, "UNLOCK TABLES");
    for (size_t i = 0; !is_made && i < level.count; i++) {
        const struct partition_entry *e = &level.entry[i];
        if (is_range || dr_starts_with(e->bound, "DEFAULT")) {
            const char *name = dr_sql_name(&p->x, e->name);
            copy_rows(p, dr_sql_format(
                             &p->x,
                             "ALTER TABLE %s REORGANIZE PARTITION %s INTO (%s, PARTITION %s %s)",
                             table_name(p), name, own, name, e->bound));
            is_made = !partition_ignore_error(p, nullptr);
        }
    }
    if (!is_made) {
        dr_sql_run(&p->x, "ALTER TABLE %s ADD PARTITION (%s)", table_name(p), own);
    }
    if (read_counter(p, table_name(p)) < counter) {
        lock(p, table_name(p), nullptr);
        spread_counter(p, counter);
    }
    unlock(p);
    (void)partition_ignore_error(p, difference);
}

const struct partition_dialect partition_mariadb = {list,   define, source, find,
                                                    detach, drop,   remake};
