/* SPDX-License-Identifier: Apache-2.0 */
/* Checks for a plan that rows can be moved to a history table, and taken out of it again. Only
 * reads. Runs on the planning thread. */
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/url.h"
#include "base/words.h"
#include "data/warning.h"
#include "obs/log.h"
#include "sql/db/identity.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/dest/dest_private.h"
#include "sql/walk/lookup.h"

constexpr size_t SHOWN_BYTES = 256;

struct survey {
    struct dr_dest_survey *s;
    struct dr_arena *arena;
    struct dr_sqldb *source, *db;
    enum dr_dialect dialect;
    struct dr_sql_table *from;
    struct dr_sql_table *table, *ledger; /* NULL: missing */
    json_t *schema;
    struct dr_sql_shape shape;
};

static const char *const has_schema_sql[] = {
    [DR_SQL_MARIADB] = "SELECT 1 FROM information_schema.schemata WHERE schema_name = ?",
    [DR_SQL_POSTGRES] = "SELECT 1 FROM pg_namespace WHERE nspname = ?::text",
    [DR_SQL_SQLITE] = "SELECT ? = 'main'",
};

/* ---- where it is ---- */

static enum dr_code check_folder(struct survey *x, const char *file, struct dr_err *err)
{
    const char *slash = strrchr(file, '/');
    const char *folder =
        slash == nullptr ? "." : dr_arena_printf(x->arena, "%.*s/", (int)(slash - file), file);
    return access(folder, W_OK | X_OK) == 0
               ? DR_OK
               : dr_fail(err, DR_REFUSED, "its folder is missing or not writable");
}

static enum dr_code has_schema(const struct survey *x, const char *name, bool *out,
                               struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, x->arena, err);
    dr_sql_bind_text(&sql, name);
    *out = x->db == nullptr ? strcmp(name, "main") == 0
                            : dr_sql_number(&sql, "%s", has_schema_sql[x->dialect]) != 0;
    return sql.rc;
}

/* "a.b" is the table b of the schema a if there is such a schema. */
static enum dr_code choose_schema(struct survey *x, struct dr_err *err)
{
    struct dr_dest_table *to = &x->s->dest;
    const char *dot = to->schema == nullptr && x->s->may_split ? strchr(to->table, '.') : nullptr;
    const char *own = x->db == nullptr ? "main" : dr_sqldb_info(x->db)->schema;
    bool is_there = false;
    if (dot != nullptr && dot[1] != '\0') {
        const char *first = dr_arena_printf(x->arena, "%.*s", (int)(dot - to->table), to->table);
        enum dr_code rc = has_schema(x, first, &is_there, err);
        if (rc != DR_OK || is_there) {
            *to = (struct dr_dest_table){to->url, first, dot + 1};
            return rc;
        }
        return dr_fail(err, DR_REFUSED,
                       "there is no schema or database %s; create it, or give --dest-database if "
                       "the dot is a part of the table's name",
                       first);
    }
    to->schema = to->schema != nullptr ? to->schema : dr_arena_strdup(x->arena, own);
    DR_TRY(has_schema(x, to->schema, &is_there, err));
    return is_there
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "there is no schema or database \"%s\"; create it, or name another with "
                         "--dest-database",
                         to->schema);
}

static enum dr_code open_destination(struct survey *x, struct dr_err *err)
{
    char path[PATH_MAX];
    const char *file = dest_file_of(x->s->dest.url, path);
    enum dr_code rc =
        file == nullptr || x->s->is_read_only_dry_run ? DR_OK : check_folder(x, file, err);
    x->dialect = DR_SQL_SQLITE;
    DR_TRY(rc);
    if (file == nullptr || access(file, F_OK) == 0) {
        DR_TRY(dest_connect(x->s->dest.url, nullptr, &x->db, err));
    }
    if (x->db != nullptr) {
        x->dialect = dr_sqldb_info(x->db)->dialect;
    }
    if (x->db != nullptr && dr_sqldb_info(x->db)->is_read_only && !x->s->is_read_only_dry_run) {
        return dr_fail(err, DR_REFUSED, "it is read-only");
    }
    if (x->dialect != DR_SQL_SQLITE) {
        struct dr_store_identity identity = {};
        rc = dr_identity_read_sql(x->db, &identity, err);
        x->s->identity = dr_arena_strdup(x->arena, identity.database);
    }
    return rc == DR_OK ? choose_schema(x, err) : rc;
}

/* ---- whether it is the source ---- */

/* A word of an identity is "engine:server:database". */
static bool shares_server(const char *a, const char *b)
{
    for (struct dr_url_part rest = {a, strlen(a)}; rest.at != nullptr;) {
        const struct dr_url_part word = dr_url_next(&rest, ' ');
        const char *colon = memrchr(word.at, ':', word.len);
        if (colon != nullptr &&
            memmem(b, strlen(b), word.at, (size_t)(colon + 1 - word.at)) != nullptr) {
            return true;
        }
    }
    return false;
}

static enum dr_code identify(const char *url, struct dr_store_identity *out, struct dr_err *err)
{
    struct dr_store *store = nullptr;
    DR_TRY(dr_store_open(url, &store, err));
    const enum dr_code rc = dr_store_identify(store, nullptr, out, err);
    dr_store_close(store);
    return rc;
}

/* Unlike the system identifier, the time of the start differs in a promoted copy. If a server hides
 * it, the cautious answer is "the same". */
static enum dr_code is_same_postgres(const struct survey *x, bool *out, struct dr_err *err)
{
    static const char query[] =
        "SELECT concat(oid, ' ', datname), /*probe*/pg_postmaster_start_time()::text/*else NULL*/ "
        "FROM pg_database WHERE datname = current_database()";
    DR_AUTO(script) struct dr_sql_script source = dr_sql_script(x->source, x->arena, err);
    DR_AUTO(script) struct dr_sql_script dest = dr_sql_script(x->db, x->arena, err);
    const struct dr_sql_rows a = dr_sql_query(&source, query);
    DR_TRY(source.rc);
    const struct dr_sql_rows b = dr_sql_query(&dest, query);
    const char *a_started = dr_sql_cell(&a, 0, 1), *b_started = dr_sql_cell(&b, 0, 1);
    *out = strcmp(dr_sql_cell(&a, 0, 0), dr_sql_cell(&b, 0, 0)) == 0 &&
           (a_started[0] == '\0' || b_started[0] == '\0' || strcmp(a_started, b_started) == 0);
    return dest.rc;
}

/* Whether a schema and a name mean the same table on both connections. */
static enum dr_code is_same_location(const struct survey *x, bool *out, struct dr_err *err)
{
    struct dr_store_identity identity[2];
    struct stat file[2];
    char path[PATH_MAX];
    *out = false;
    if (x->dialect != x->from->dialect) {
        return DR_OK;
    }
    if (x->dialect == DR_SQL_POSTGRES) {
        return is_same_postgres(x, out, err);
    }
    if (x->dialect == DR_SQL_SQLITE) {
        *out = stat(dest_file_of(x->s->source.url, path), &file[0]) == 0 &&
               stat(dest_file_of(x->s->dest.url, path), &file[1]) == 0 &&
               file[0].st_dev == file[1].st_dev && file[0].st_ino == file[1].st_ino;
        return DR_OK;
    }
    DR_TRY(identify(x->s->source.url, &identity[0], err));
    DR_TRY(identify(x->s->dest.url, &identity[1], err));
    *out = shares_server(identity[0].database, identity[1].database);
    return DR_OK;
}

static bool is_source(const struct survey *x, const char *schema, const char *table)
{
    int (*compare)(const char *, const char *) =
        x->dialect == DR_SQL_POSTGRES ? strcmp : strcasecmp;
    return compare(schema, x->from->schema) == 0 && compare(table, x->from->name) == 0;
}

static enum dr_code check_apart(struct survey *x, struct dr_err *err)
{
    static const char kin_sql[] =
        "WITH RECURSIVE pair(a, b) AS (SELECT ?::text::regclass::oid, ?::text::regclass::oid), "
        "up(at, other) AS (SELECT a, b FROM pair UNION SELECT b, a FROM pair UNION SELECT "
        "inhparent, other FROM pg_inherits, up WHERE inhrelid = at) "
        "SELECT 1 FROM up WHERE at = other";

    bool is_near = false;
    bool is_itself = is_source(x, x->table->schema, x->table->name);
    DR_TRY(is_same_location(x, &is_near, err));
    if (is_near && x->dialect == DR_SQL_POSTGRES) {
        DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, x->arena, err);
        dr_sql_bind_text(&sql, x->from->quoted);
        dr_sql_bind_text(&sql, x->table->quoted);
        is_itself = dr_sql_number(&sql, kin_sql) != 0;
        DR_TRY(sql.rc);
    }
    if (!is_near) {
        return DR_OK;
    }
    if (is_itself) {
        return dr_fail(err, DR_REFUSED,
                       "it is the purged table itself, or its parent or partition; name another "
                       "with --into");
    }
    for (uint32_t i = 0; i < x->table->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &x->table->foreign_key[i];
        if (is_source(x, k->parent_schema, k->parent_table)) {
            return dr_fail(err, DR_REFUSED,
                           "its foreign key %s refers to the purged table; drop that constraint",
                           k->name);
        }
    }
    return DR_OK;
}

/* ---- its columns and keys ---- */

static enum dr_code judge_difference(struct survey *x, const json_t *d, struct dr_err *err)
{
    const char *column = dr_json_get_string(d, "column");
    const char *kind = dr_json_get_string(d, "kind");
    if (strcmp(kind, dr_difference_name(DR_COLUMN_RETYPED)) == 0 &&
        x->dialect == x->from->dialect) {
        dr_warn(x->s->warnings, DR_WARN_ITEMS_STAY,
                "column %s is %s in the history table, not %s, and rows that it would alter stay",
                column, dr_json_get_string(d, "to"), dr_json_get_string(d, "from"));
    }
    if (!json_is_false(json_object_get(d, "settled"))) {
        return DR_OK;
    }
    return strcmp(kind, dr_difference_name(DR_COLUMN_DROPPED)) == 0
               ? dr_fail(err, DR_REFUSED, "it has no column %s (%s); add it", column,
                         dr_json_get_string(d, "from"))
               : dr_fail(err, DR_REFUSED,
                         "its column %s is NOT NULL, has no default and is not in the purged "
                         "table; give it a default",
                         column);
}

static enum dr_code check_columns(struct survey *x, struct dr_err *err)
{
    const struct dr_restore restore = {.mode = DR_RESTORE_COMPARE, .differences = json_array()};
    struct dr_sql_part part = {.shape = &x->shape};
    const struct dr_sql_load load = {
        .part = &part, .part_count = 1, .restore = &restore, .arena = x->arena, .is_history = true};
    struct dr_sql_loader *loader = dr_sql_loader_create(x->db);
    enum dr_code rc = dr_sql_load(loader, &load, err);
    for (size_t i = 0; rc == DR_OK && i < json_array_size(restore.differences); i++) {
        rc = judge_difference(x, json_array_get(restore.differences, i), err);
    }
    dr_sql_loader_destroy(loader);
    json_decref(restore.differences);
    return rc;
}

static bool is_moved(const struct survey *x, const struct dr_sql_column *c)
{
    for (uint32_t i = 0; i < x->shape.column_count; i++) {
        if (dr_sql_table_column(x->table, x->shape.column[i].name) == c) {
            return true;
        }
    }
    return false;
}

/* A unique index on columns that all come from the purged table, or NULL. */
static const struct dr_sql_unique *find_moved_unique(const struct survey *x)
{
    for (uint32_t i = 0; i < x->table->unique_count; i++) {
        const struct dr_sql_unique *u = &x->table->unique[i];
        bool is_whole = true;
        for (uint32_t k = 0; k < u->columns.count; k++) {
            is_whole = is_whole && is_moved(x, &x->table->column[u->columns.at[k]]);
        }
        if (is_whole) {
            return u;
        }
    }
    return nullptr;
}

/* After a crash, identical rows are told apart only by counting, so all must share one fate. */
static enum dr_code check_keyless(const struct survey *x, struct dr_err *err)
{
    const struct dr_sql_unique *u = find_moved_unique(x);
    if (u != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "the purged table has no key, so its rows may be identical, and the "
                       "unique index %s would refuse them; drop that index",
                       u->name);
    }
    return DR_OK;
}

static enum dr_code check_key(struct survey *x, struct dr_err *err)
{
    DR_TRY(x->shape.key.count == 0 ? check_keyless(x, err) : DR_OK);
    bool has_index = x->shape.key.count == 0;
    for (uint32_t k = 0; !has_index && k < x->shape.key.count; k++) {
        const char *name = x->shape.column[x->shape.key.at[k]].name;
        DR_TRY(dr_sql_column_has_index(x->db, x->table, name, &has_index, err));
    }
    if (!has_index) {
        dr_warn(x->s->warnings, DR_WARN_NEEDS_INDEX,
                "the history table has no index on %s, so each batch reads all of it",
                x->shape.column[x->shape.key.at[0]].name);
    }
    return DR_OK;
}

static enum dr_code check_table(struct survey *x, struct dr_err *err)
{
    DR_TRY(check_apart(x, err));
    if (!x->table->is_transactional) {
        return dr_fail(err, DR_REFUSED,
                       "it has no transactions, so a crash could leave rows there twice; run ALTER "
                       "TABLE %s.%s ENGINE=InnoDB",
                       x->table->schema, x->table->name);
    }
    DR_TRY(check_columns(x, err));
    return check_key(x, err);
}

/* ---- privileges ---- */

/* Checks the statement without running it. */
static enum dr_code need(const struct survey *x, const char *privilege, const char *table,
                         const char *sql, struct dr_err *err)
{
    bool may = true;
    enum dr_code rc = DR_OK;
    if (x->dialect == DR_SQL_MARIADB) {
        rc = dr_sqldb_may_prepare(x->db, sql, &may, err);
    } else if (x->dialect == DR_SQL_POSTGRES) {
        DR_AUTO(script) struct dr_sql_script explain = dr_sql_script(x->db, x->arena, err);
        rc = dr_sql_exec(&explain, "EXPLAIN %s", sql);
        may = rc != DR_DENIED;
    }
    return may ? rc
               : dr_fail(err, DR_REFUSED, "this login needs the privilege %s on %s.%s; grant it",
                         privilege, x->s->dest.schema, table);
}

/* `columns` and `values` are those of an INSERT. */
static enum dr_code need_rows(const struct survey *x, const char *table, const char *columns,
                              const char *values, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    dr_sql_quote_table(&text, x->s->dest.schema, table);
    const char *name = dr_str_text(&text);
    const struct {
        const char *privilege, *sql;
    } needs[] = {
        {"SELECT", dr_arena_printf(x->arena, "SELECT %s FROM %s", columns, name)},
        {"INSERT",
         dr_arena_printf(x->arena, "INSERT INTO %s (%s) %s VALUES (%s)", name, columns,
                         x->dialect == DR_SQL_POSTGRES ? "OVERRIDING SYSTEM VALUE" : "", values)},
        {"DELETE", dr_arena_printf(x->arena, "DELETE FROM %s", name)},
        {"UPDATE", dr_arena_printf(x->arena, "UPDATE %s SET items = ''", name)},
    };
    size_t count = sizeof needs / sizeof needs[0] - (strcmp(table, DEST_LEDGER) != 0);
    for (size_t i = 0; i < count; i++) {
        DR_TRY(need(x, needs[i].privilege, table, needs[i].sql, err));
    }
    return DR_OK;
}

/* A value from a subquery passes PostgreSQL's planner even for a domain that forbids NULL. */
static enum dr_code need_history_rows(const struct survey *x, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str columns = {};
    DR_AUTO(str) struct dr_str values = {};
    for (uint32_t i = 0; i < x->shape.column_count; i++) {
        const char *name = x->shape.column[i].name;
        const struct dr_sql_column *c =
            x->table == nullptr ? nullptr : dr_sql_table_column(x->table, name);
        if (x->table != nullptr && (c == nullptr || c->is_generated)) {
            continue;
        }
        dr_str_add(&columns, columns.len > 0 ? ", " : "");
        dr_sql_quote_name(&columns, name);
        dr_str_add(&values, values.len > 0 ? ", " : "");
        if (c != nullptr && x->dialect == DR_SQL_POSTGRES) {
            dr_str_addf(&values, "(SELECT %s FROM %s)", c->quoted, x->table->quoted);
        } else {
            dr_str_add(&values, "NULL");
        }
    }
    return need_rows(x, x->s->dest.table, dr_str_text(&columns), dr_str_text(&values), err);
}

static enum dr_code need_create(const struct survey *x, bool is_ledger, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, x->arena, err);
    DR_AUTO(str) struct dr_str create = {};
    bool may = true;
    DR_TRY(
        dest_add_create(x->db, x->s->dest.schema, is_ledger ? nullptr : &x->shape, &create, err));
    if (x->dialect == DR_SQL_MARIADB) {
        DR_TRY(dr_sqldb_may_prepare(x->db, dr_str_text(&create), &may, err));
    } else if (x->dialect == DR_SQL_POSTGRES) {
        dr_sql_bind_text(&sql, x->s->dest.schema);
        may = dr_sql_number(&sql, "SELECT has_schema_privilege(?::text, 'CREATE')") != 0;
        DR_TRY(sql.rc);
    }
    if (may) {
        return DR_OK;
    }
    return dr_fail(
        err, DR_REFUSED,
        "this login cannot see or create the table %s%s; grant it CREATE on %s, or create "
        "the table as docs/guides/sql.md describes",
        is_ledger ? DEST_LEDGER : x->s->dest.table,
        is_ledger ? ", which records what was moved" : "", x->s->dest.schema);
}

/* On PostgreSQL, whoever creates a table has all privileges on it. */
static enum dr_code check_privileges(const struct survey *x, struct dr_err *err)
{
    const bool is_granted = x->dialect == DR_SQL_MARIADB;
    DR_TRY(x->table == nullptr ? need_create(x, false, err) : DR_OK);
    if (x->table != nullptr || is_granted) {
        DR_TRY(need_history_rows(x, err));
    }
    if (x->ledger == nullptr) {
        DR_TRY(need_create(x, true, err));
    }
    if (x->ledger != nullptr || is_granted) {
        DR_TRY(need_rows(x, DEST_LEDGER,
                         "operation, frame, checksum, history_table, items, moved_on",
                         "'', 0, 0, '', '', CURRENT_DATE", err));
    }
    return DR_OK;
}

/* ---- all of it ---- */

/* CREATE TABLE IF NOT EXISTS would pass over a view of that name. */
static enum dr_code check_name_free(const struct survey *x, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->db, x->arena, nullptr);
    dr_sql_number(&sql, "SELECT 1 FROM %s WHERE 1 = 0",
                  dr_sql_table_name(&sql, x->s->dest.schema, x->s->dest.table));
    return dr_sql_ok(&sql)
               ? dr_fail(err, DR_REFUSED,
                         "it is a view or a foreign table; name a plain table with --into")
               : DR_OK;
}

/* In the purged table's own database, the grants that apply are those that it has too. */
static enum dr_code check_readers(const struct survey *x, struct dr_err *err)
{
    bool is_beside = false;
    if (x->table != nullptr || x->dialect != DR_SQL_MARIADB) {
        return DR_OK;
    }
    if (strcmp(x->s->dest.schema, x->from->schema) == 0) {
        DR_TRY(is_same_location(x, &is_beside, err));
    }
    return is_beside ? DR_OK : dest_check_readers(x->s, x->source, x->db, x->arena, err);
}

static enum dr_code check_destination(struct survey *x, struct dr_err *err)
{
    const struct dr_dest_table *to = &x->s->dest;
    DR_TRY(open_destination(x, err));
    if (strncasecmp(to->table, "drover_", 7) == 0 || strncasecmp(to->table, "sqlite_", 7) == 0) {
        return dr_fail(err, DR_REFUSED,
                       "names that begin with %.7s are reserved; choose another with --into",
                       to->table);
    }
    if (x->db == nullptr) {
        return DR_OK;
    }
    DR_TRY(dest_read_shape(x->schema, x->arena, &x->shape, err));
    dest_aim_shape(&x->shape, to);
    DR_TRY(dest_describe(x->db, to->schema, to->table, &x->table, err));
    DR_TRY(dest_describe(x->db, to->schema, DEST_LEDGER, &x->ledger, err));
    if (x->ledger != nullptr && !x->ledger->is_transactional) {
        return dr_fail(err, DR_REFUSED,
                       "the table " DEST_LEDGER " has no transactions; give it ENGINE=InnoDB");
    }
    DR_TRY(x->table != nullptr ? check_table(x, err) : check_name_free(x, err));
    if (x->table == nullptr || x->ledger == nullptr) {
        DR_TRY(dr_dest_check_subscribers(x->db, to->schema,
                                         x->table == nullptr ? to->table : DEST_LEDGER, nullptr,
                                         x->arena, x->s->warnings, err));
    }
    DR_TRY(check_readers(x, err));
    if (x->s->is_read_only_dry_run) {
        dr_warn(x->s->warnings, DR_WARN_NOT_CHECKED,
                "the right to create and write the history table and " DEST_LEDGER
                " was not checked");
        return DR_OK;
    }
    return check_privileges(x, err);
}

static enum dr_code describe_source(struct survey *x, struct dr_err *err)
{
    const struct dr_dest_table *from = &x->s->source;
    DR_TRY(dest_connect(from->url, nullptr, &x->source, err));
    DR_TRY(dr_sql_table_describe(x->source, from->schema, from->table, &x->from, err));
    json_t *tables = json_pack("[o]", dr_sql_table_json(x->from));
    x->schema = tables == nullptr ? nullptr : dr_sql_schema_json(x->source, tables);
    return x->schema == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_dest_survey(struct dr_dest_survey *s, struct dr_arena *a, struct dr_err *err)
{
    char shown[SHOWN_BYTES];
    struct survey x = {.s = s, .arena = a};
    s->warnings = dr_warnings_create(a);
    enum dr_code rc = describe_source(&x, err);
    if (rc == DR_OK && (rc = check_destination(&x, err)) != DR_OK) {
        dr_wrap(err, "history table %s in %s", s->dest.table,
                dr_url_redact(s->dest.url, shown, sizeof shown));
    }
    s->is_missing = x.table == nullptr;
    s->new_ledger = x.ledger == nullptr ? DEST_LEDGER : nullptr;
    s->takes_doubles =
        x.shape.key.count == 0 || (x.table != nullptr && find_moved_unique(&x) == nullptr);
    json_decref(x.schema);
    dr_sql_table_destroy(x.ledger);
    dr_sql_table_destroy(x.table);
    dr_sql_table_destroy(x.from);
    dr_sqldb_close(x.db);
    dr_sqldb_close(x.source);
    return rc;
}
