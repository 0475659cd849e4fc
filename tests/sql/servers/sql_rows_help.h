/* SPDX-License-Identifier: Apache-2.0 */
/* Archives rows as a purge does, and loads them again, on each of the four engines. */
#pragma once

#include "base/array.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "sql/rows/rows.h"
#include "sql/servers/sql_help.h"

enum engine { POSTGRES = 1, MARIADB = 2, MYSQL = 4, SQLITE = 8 };
enum { BOTH_MYSQL = MARIADB | MYSQL, SERVERS = POSTGRES | BOTH_MYSQL, ALL = SERVERS | SQLITE };
constexpr size_t STATEMENT_BYTES = 4096;

static enum engine engine;
static struct sql_server server;
static char file_path[64];
static struct dr_sqldb *db;    /* of an ordinary user, who owns the tables */
static struct dr_sqldb *admin; /* of the superuser, in the same database */
static struct dr_sql_loader *loader;
static struct dr_arena *arena;
static struct dr_err err;
static json_t *differences; /* of the last load */

static DR_UNUSED bool is(unsigned engines)
{
    return (engine & engines) != 0;
}

/* Runs statements that are separated by ";;". */
static DR_UNUSED DR_PRINTF(2, 3) void run_on(struct dr_sqldb *where, const char *fmt, ...)
{
    char sql[STATEMENT_BYTES];
    va_list args;
    va_start(args, fmt);
    assert_true(vsnprintf(sql, sizeof sql, fmt, args) < (int)sizeof sql);
    va_end(args);
    for (char *at = sql, *end = sql; end != nullptr; at = end + (end == nullptr ? 0 : 2)) {
        end = strstr(at, ";;");
        if (end != nullptr) {
            *end = '\0';
        }
        sql_do(where, at);
    }
}
#define run(...) run_on(db, __VA_ARGS__)

static DR_UNUSED int64_t number(const char *sql)
{
    return sql_number(db, sql);
}

/* A table of the numbers from 1 to `count`, in the column n. */
static DR_UNUSED const char *numbers(int count)
{
    return dr_arena_printf(arena, "(SELECT n FROM series WHERE n <= %d) s", count);
}

static DR_UNUSED void use_connection(struct dr_sqldb *which)
{
    dr_sql_loader_destroy(loader);
    loader = dr_sql_loader_create(which);
}

static DR_UNUSED struct dr_sqldb *open_database(const char *url, const char *database)
{
    char other[SQL_URL_BYTES];
    (void)snprintf(other, sizeof other, "%.*s/%s", (int)(strrchr(url, '/') - url), url, database);
    return sql_open(other);
}

static DR_UNUSED int start_engine(void **state)
{
    (void)state;
    if (is(SQLITE)) {
        (void)snprintf(file_path, sizeof file_path, "/tmp/drover-rows-XXXXXX");
        (void)close(mkstemp(file_path));
        sql_must(dr_sqldb_open_file(file_path, &db, &err), &err);
        sql_must(dr_sqldb_open_file(file_path, &admin, &err), &err);
        run("PRAGMA synchronous = OFF");
    } else {
        sql_start(&server, is(POSTGRES) ? "postgres" : is(MYSQL) ? "mysql" : "mariadb");
        db = sql_open(server.url);
        admin = open_database(server.admin_url, "drover");
    }
    if (is(MYSQL)) {
        run_on(admin, "SET GLOBAL log_bin_trust_function_creators = 1, GLOBAL local_infile = 1");
    }
    run("CREATE TABLE series (n INT PRIMARY KEY);; INSERT INTO series VALUES (1)");
    for (int count = 1; count < 4096; count *= 2) {
        run("INSERT INTO series SELECT n + %d FROM series", count);
    }
    return 0;
}

static DR_UNUSED int stop_engine(void **state)
{
    (void)state;
    dr_sqldb_close(db);
    dr_sqldb_close(admin);
    if (is(SQLITE)) {
        (void)unlink(file_path);
    }
    sql_stop(&server);
    return 0;
}

static DR_UNUSED int begin_case(void **state)
{
    (void)state;
    arena = dr_arena_create(65536);
    use_connection(db);
    return 0;
}

static DR_UNUSED int end_case(void **state)
{
    (void)state;
    dr_sqldb_rollback(db);
    dr_sqldb_rollback(admin);
    dr_sql_loader_destroy(loader);
    loader = nullptr;
    json_decref(differences);
    differences = nullptr;
    dr_arena_destroy(arena);
    if (is(SQLITE)) {
        run("DROP TABLE IF EXISTS c;; DROP TABLE IF EXISTS t;; DROP TABLE IF EXISTS u");
    } else if (is(POSTGRES)) {
        run("DROP TABLE IF EXISTS c, t, u CASCADE");
    } else {
        run("SET foreign_key_checks = 0;; DROP TABLE IF EXISTS c, t, u;; SET foreign_key_checks = "
            "1");
    }
    return 0;
}

/* ---- archiving ---- */

struct frame {
    struct dr_sql_shape shape;
    struct dr_sql_row *row;
    size_t count, room;
};

static DR_UNUSED enum dr_code keep_row(void *arg, const struct dr_value *v, uint32_t count,
                                       struct dr_err *e)
{
    struct frame *f = arg;
    struct dr_str bytes = {};
    dr_values_encode(v, count, &bytes);
    DR_ARRAY_GROW_IN(arena, f->row, f->count, f->room);
    dr_sql_row_decode(&f->shape, dr_arena_memdup(arena, bytes.data, bytes.len), bytes.len, arena,
                      &f->row[f->count++]);
    dr_str_fini(&bytes);
    return DR_OK;
}

/* Reads the rows in the order of their first column, and leaves them in the table. */
static DR_UNUSED struct frame read_frame(const char *table, const char *where)
{
    struct dr_sql_table *t = nullptr;
    struct frame f = {};
    struct dr_str sql = {};
    sql_must(dr_sql_table_describe(db, dr_sqldb_info(db)->schema, table, &t, &err), &err);
    json_t *entry = dr_sql_table_json(t);
    sql_must(dr_sql_shape_parse(entry, arena, &f.shape, &err), &err);
    dr_str_add(&sql, "SELECT ");
    dr_sql_table_add_reads(t, &sql);
    dr_str_addf(&sql, " FROM %s WHERE %s ORDER BY 1", table, where);
    sql_must(dr_sqldb_query(db, sql.data, nullptr, 0, keep_row, &f, &err), &err);
    json_decref(entry);
    dr_str_fini(&sql);
    dr_sql_table_destroy(t);
    return f;
}

static DR_UNUSED struct frame purge(const char *table, const char *where)
{
    struct frame f = read_frame(table, where);
    run("DELETE FROM %s WHERE %s", table, where);
    return f;
}

/* As format 1 has it: names only. */
static DR_UNUSED void forget_types(struct frame *f)
{
    for (uint32_t i = 0; i < f->shape.column_count; i++) {
        struct dr_sql_column *c = &f->shape.column[i];
        *c = (struct dr_sql_column){.name = c->name, .is_rowid = c->is_rowid};
    }
    f->shape.key.count = 0;
}

static DR_UNUSED enum dr_code add_to_digest(void *arg, const struct dr_value *v, uint32_t count,
                                            struct dr_err *e)
{
    struct dr_str bytes = {};
    dr_values_encode(v, count, &bytes);
    *(uint64_t *)arg += dr_fnv1a(DR_FNV_START, bytes.data, bytes.len);
    dr_str_fini(&bytes);
    return DR_OK;
}

/* Of the rows of a query, in any order. */
static DR_UNUSED uint64_t digest(const char *sql)
{
    uint64_t sum = 0;
    sql_must(dr_sqldb_query(db, sql, nullptr, 0, add_to_digest, &sum, &err), &err);
    return sum;
}

/* ---- loading ---- */

struct options {
    const char *fit; /* JSON with ' for " */
    enum dr_restore_mode mode;
    bool follows_parents, expects_parents, only_looks;
    bool is_undecided;   /* otherwise every decision is taken */
    struct dr_sqldb *as; /* the loader's connection, if it is not `db` */
};

/* One letter for each row. Restored, Same, or . for pending; Key or Unique value taken; parent in
 * conflict (p) or Parent missing; Table missing, Columns changed, reFused, Altered, Damaged. */
static DR_UNUSED char letter_of(const struct dr_sql_row *row)
{
    static const char letters[] = {
        [DR_REJECT_KEY_TAKEN] = 'K',       [DR_REJECT_UNIQUE_TAKEN] = 'U',
        [DR_REJECT_PARENT_CONFLICT] = 'p', [DR_REJECT_PARENT_MISFIT] = 'P',
        [DR_REJECT_TABLE_MISSING] = 'T',   [DR_REJECT_COLUMNS_CHANGED] = 'C',
        [DR_REJECT_REFUSED] = 'F',         [DR_REJECT_ALTERED] = 'A',
        [DR_REJECT_DAMAGED] = 'D'};
    return row->outcome == DR_ROW_REJECTED ? letters[row->reject.cause] : ".RS"[row->outcome];
}

static DR_UNUSED void accept_decisions(struct dr_sql_load load, json_t *fit)
{
    DR_AUTO(json) json_t *found = json_array();
    json_t *names = json_array();
    load.restore =
        &(struct dr_restore){.mode = DR_RESTORE_COMPARE, .fit = fit, .differences = found};
    const enum dr_code rc = dr_sql_load(loader, &load, &err); /* the real load reports a failure */
    for (size_t i = 0; rc == DR_OK && i < json_array_size(found); i++) {
        (void)json_array_append(names, json_object_get(json_array_get(found, i), "accept"));
    }
    assert_int_equal(json_object_set_new(fit, "accept", names), 0);
}

/* Loads in a transaction of its own. Returns the code, and the letters in *letters_out. */
static DR_UNUSED enum dr_code try_load(struct frame *f, size_t count, struct options o,
                                       const char **letters_out)
{
    struct dr_sqldb *connection = o.as != nullptr ? o.as : db;
    struct dr_sql_part part[4];
    char *fit_text = dr_arena_strdup(arena, o.fit == nullptr ? "{}" : o.fit);
    size_t rows = 0;
    for (char *at = strchr(fit_text, '\''); at != nullptr; at = strchr(at, '\'')) {
        *at = '"';
    }
    for (size_t n = 0; n < count; n++) {
        part[n] = (struct dr_sql_part){&f[n].shape, f[n].row, f[n].count};
        for (size_t i = 0; i < f[n].count; i++, rows++) {
            f[n].row[i].outcome = DR_ROW_PENDING;
        }
    }
    json_decref(differences);
    differences = json_array();
    json_t *fit = json_loads(fit_text, 0, nullptr);
    assert_non_null(fit);
    const struct dr_restore restore = {.mode = o.mode, .fit = fit, .differences = differences};
    const struct dr_sql_load l = {.part = part,
                                  .part_count = count,
                                  .restore = &restore,
                                  .arena = arena,
                                  .follows_parents = o.follows_parents,
                                  .expects_parents = o.expects_parents};
    sql_must(dr_sqldb_begin(connection, &err), &err);
    if (!o.is_undecided && !o.only_looks) {
        accept_decisions(l, fit);
    }
    enum dr_code rc = (o.only_looks ? dr_sql_look : dr_sql_load)(loader, &l, &err);
    if (rc == DR_OK && o.mode != DR_RESTORE_DRY_RUN) {
        sql_must(dr_sqldb_commit(connection, &err), &err);
    }
    dr_sqldb_rollback(connection);
    json_decref(fit);
    char *letters = dr_arena_alloc(arena, rows + count);
    *letters_out = letters;
    for (size_t n = 0; n < count; n++) {
        for (size_t i = 0; i < f[n].count; i++) {
            *letters++ = letter_of(&f[n].row[i]);
        }
        *letters++ = n + 1 < count ? ' ' : '\0';
    }
    return rc;
}

static DR_UNUSED const char *load_all(struct frame *f, size_t count, struct options o)
{
    const char *letters = nullptr;
    sql_must(try_load(f, count, o, &letters), &err);
    return letters;
}
#define load(f, ...) load_all(f, 1, (struct options){__VA_ARGS__})
#define expect(letters, got) assert_string_equal(got, letters)

static DR_UNUSED size_t count_of(const char *letters, char letter)
{
    size_t count = 0;
    for (; *letters != '\0'; letters++) {
        count += *letters == letter;
    }
    return count;
}

/* The differences of the last load, as "kind:column" with ! for an unsettled one. */
static DR_UNUSED const char *differed(void)
{
    const char *text = "";
    for (size_t i = 0; i < json_array_size(differences); i++) {
        const json_t *d = json_array_get(differences, i);
        const char *column = json_string_value(json_object_get(d, "column"));
        text = dr_arena_printf(arena, "%s%s%s:%s%s", text, i > 0 ? " " : "",
                               json_string_value(json_object_get(d, "kind")),
                               column == nullptr ? "" : column,
                               json_is_true(json_object_get(d, "settled")) ? "" : "!");
    }
    return text;
}

/* ---- running the cases ---- */

struct rows_case {
    const char *name;
    CMUnitTestFunction test;
    unsigned engines;
};
#define CASE(test, engines) {#test, test, engines}

static DR_UNUSED bool has_mysql(void)
{
    char script[SQL_COMMAND_BYTES / 2];
    char command[SQL_COMMAND_BYTES];
    (void)snprintf(command, sizeof command, "'%s' check mysql >/dev/null 2>&1",
                   sql_script(script, sizeof script));
    return system(command) == 0; /* NOLINT(cert-env33-c) */
}

/* Runs each case on its engines. `only` names one engine, or is NULL. */
static DR_UNUSED int run_cases(const struct rows_case *c, size_t count, const char *only)
{
    static const char *const names[] = {"postgres", "mariadb", "mysql", "sqlite"};
    struct CMUnitTest tests[64];
    int failed = 0;
    assert_true(count <= sizeof tests / sizeof tests[0]);
    for (unsigned e = 0; e < 4; e++) {
        size_t chosen = 0;
        engine = 1U << e;
        if (only != nullptr && strcmp(only, names[e]) != 0) {
            continue;
        }
        if (is(MYSQL) && !has_mysql()) {
            print_message("SKIP the loader on MySQL: it is not installed\n");
            continue;
        }
        for (size_t i = 0; i < count; i++) {
            if (is(c[i].engines)) {
                tests[chosen++] =
                    (struct CMUnitTest){c[i].name, c[i].test, begin_case, end_case, nullptr};
            }
        }
        failed += _cmocka_run_group_tests(names[e], tests, chosen, start_engine, stop_engine);
    }
    return failed;
}
