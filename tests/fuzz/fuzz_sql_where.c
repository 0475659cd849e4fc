/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as --where, in each dialect. What is accepted cannot leave its parentheses, also after
 * its clock is fixed or its parts are tried on a partition. SQLite itself judges that too, that
 * the translation selects the same rows, and that a covered partition has no other rows. PostgreSQL
 * gets the text unchanged. */
#include <sqlite3.h>
#include <stdarg.h>

#include "fuzz/harness.h"
#include "sql/postgres/postgres_private.h"
#include "sql/select/select.h"
#include "sql/text/sqlclock.h"
#include "sql/text/sqlcover.h"
#include "sql/text/sqlscan.h"

constexpr int NOT_VALID = -1;
constexpr int STEPS_MAX = 20000;

static const struct dr_sql_reading readings[] = {
    {.dialect = DR_SQL_SQLITE},
    {.dialect = DR_SQL_POSTGRES},
    {.dialect = DR_SQL_POSTGRES, .has_escapes = true},
    {.dialect = DR_SQL_MARIADB, .version = 101119},
    {.dialect = DR_SQL_MARIADB, .version = 80400, .is_mysql = true, .sql_mode = "ANSI_QUOTES"},
    {.dialect = DR_SQL_MARIADB,
     .version = 101119,
     .sql_mode = "NO_BACKSLASH_ESCAPES,PIPES_AS_CONCAT,HIGH_NOT_PRECEDENCE"},
};

/* ---- SQLite as the judge ---- */

/* Other functions may read the clock, or make huge values. */
static int allow(void *arg, int action, const char *table, const char *function,
                 const char *database, const char *trigger)
{
    return action != SQLITE_FUNCTION || strstr("char length like lower sum", function) != nullptr
               ? SQLITE_OK
               : SQLITE_DENY;
}

static int give_up(void *arg)
{
    return 1;
}

static sqlite3 *open_judge(void)
{
    static sqlite3 *db;
    if (db == nullptr) {
        must(sqlite3_open(":memory:", &db) == SQLITE_OK);
        must(sqlite3_exec(db,
                          "CREATE TABLE t (bit, a, b, \"it's\", a$b, \"end\");"
                          "INSERT INTO t VALUES (1, 1, 'x', 1, 1, 0), (2, 2, 'it''s', 2, 0, 1), "
                          "(4, NULL, 'a\\', 3, 1, 0), (8, -1, '--', 4, NULL, 1), "
                          "(16, 0, '', 5, 2, 0), (32, 0, 'x', 6, 0, 0), (64, -1, 'x', 7, 1, 1)",
                          nullptr, nullptr, nullptr) == SQLITE_OK);
        (void)sqlite3_db_config(db, SQLITE_DBCONFIG_DQS_DML, 0, nullptr);
        (void)sqlite3_set_authorizer(db, allow, nullptr);
        sqlite3_progress_handler(db, STEPS_MAX, give_up, nullptr);
    }
    return db;
}

/* Joins the bits that a query gives. */
DR_PRINTF(1, 2) static int ask(const char *format, ...)
{
    sqlite3_stmt *statement = nullptr;
    char *sql = nullptr;
    va_list arguments;
    va_start(arguments, format);
    must(vasprintf(&sql, format, arguments) >= 0);
    va_end(arguments);
    int rows = 0;
    int rc = sqlite3_prepare_v2(open_judge(), sql, -1, &statement, nullptr);
    while ((rc == SQLITE_OK || rc == SQLITE_ROW) && (rc = sqlite3_step(statement)) == SQLITE_ROW) {
        rows |= 1 << 8 | (sqlite3_column_int(statement, 0) & 0xff);
    }
    (void)sqlite3_finalize(statement);
    free(sql);
    return rc == SQLITE_DONE ? rows : NOT_VALID;
}

static int count_parameters(const struct fuzz_input *in, const char *where)
{
    sqlite3_stmt *statement = nullptr;
    const char *sql = dr_arena_printf(in->arena, "SELECT (%s\n) FROM t", where);
    (void)sqlite3_prepare_v2(open_judge(), sql, -1, &statement, nullptr);
    const int count = sqlite3_bind_parameter_count(statement);
    (void)sqlite3_finalize(statement);
    return count;
}

static void check_on_sqlite(const struct fuzz_input *in, const char *where)
{
    must(ask("SELECT bit FROM t WHERE a IS NOT a AND (%s\n)", where) <= 0);
    must(count_parameters(in, where) == 0); /* it would get a value that is meant for the walk */
    const int ours = ask("SELECT bit FROM t WHERE (%s\n)", where);
    const int theirs = ours == NOT_VALID ? NOT_VALID : ask("SELECT bit FROM t WHERE %s", in->text);
    must(theirs == NOT_VALID || theirs == ours);
}

/* ---- every dialect ---- */

static void check_enclosed(enum dr_dialect dialect, const char *where)
{
    struct dr_str sql = {}, sent = {};
    struct dr_err err = {};
    uint32_t parameters = 0;
    int depth = 0;
    must_succeed(dr_sql_check_where("where", where, dialect == DR_SQL_POSTGRES, &err), &err);
    dr_sql_add_where(&sql, where);
    for (const char *at = sql.data; *at != '\0'; at += dr_sql_scan_bytes(dialect, at)) {
        depth += (*at == '(') - (*at == ')');
        must(*at != ';' && (depth > 0 || at[1] == '\0'));
    }
    must(depth == 0);
    if (dialect == DR_SQL_POSTGRES) {
        postgres_rewrite(sql.data, &sent, &parameters);
        must(parameters == 0 && sent.len == strlen(where) + strlen("(\n)"));
        must(memcmp(sent.data + 1, where, strlen(where)) == 0);
    }
    dr_str_fini(&sql);
    dr_str_fini(&sent);
}

static enum dr_code accept_all(void *arg, const char *expression, bool *out, struct dr_err *err)
{
    check_enclosed(DR_SQL_POSTGRES, expression);
    *out = true;
    return DR_OK;
}

static void check_clock(const struct fuzz_input *in, enum dr_dialect dialect, const char *where)
{
    const struct dr_sql_clock clock = {dialect,  1700000000123456, 3600,
                                       "+01:00", accept_all,       nullptr};
    struct dr_err err = {};
    const char *fixed = nullptr;
    if (is_ok(dr_sql_clock_fix(&clock, where, in->arena, &fixed, &err), &err)) {
        check_enclosed(dialect, fixed);
    }
}

/* SQLite evaluates the parts of its own expressions. In other dialects none holds. */
static enum dr_code holds(void *arg, const char *column, const char *const *values,
                          const char *condition, const char *constant, bool *out,
                          struct dr_err *err)
{
    const enum dr_dialect dialect = *(enum dr_dialect *)arg;
    char *part = dr_asprintf("NOT %s", condition); /* alone it may be blank, or look like a URL */
    check_enclosed(dialect, part);
    dr_free(part);
    *out = dialect == DR_SQL_SQLITE &&
           (constant == nullptr || ask("SELECT 1 WHERE (%s) IS NOT NULL", constant) > 0);
    for (; *out && *values != nullptr; values++) {
        *out = ask("SELECT 1 FROM (SELECT %s AS %s) WHERE (%s)", *values, column, condition) > 0;
    }
    return DR_OK;
}

/* The partition has the rows with b = 'x' and with a from -1 to 1. */
static void check_cover(enum dr_dialect dialect, const char *where)
{
    const struct dr_sql_span list = {"b", true, .listed = (const char *[]){"'x'", nullptr}};
    const struct dr_sql_span range = {"a", .low = "-1", .high = "1", .outer = &list};
    struct dr_sql_cover cover = {holds, &dialect, .is_mariadb = dialect == DR_SQL_MARIADB};
    struct dr_err err = {};
    bool is_covered = false;
    must_succeed(dr_sql_covers(&cover, where, &range, &is_covered, &err), &err);
    must(!is_covered || dialect != DR_SQL_SQLITE ||
         ask("SELECT 1 FROM t WHERE b = 'x' AND a BETWEEN -1 AND 1 AND (%s) IS NOT TRUE", where) <=
             0);
}

FUZZ_HARNESS(sql_where, 3000)
{
    bool is_accepted = false;
    for (size_t i = 0; i < sizeof readings / sizeof *readings; i++) {
        const enum dr_dialect dialect = readings[i].dialect;
        struct dr_err err = {};
        const char *where = nullptr;
        if (!is_ok(dr_sql_translate(&readings[i], "where", in->text, in->arena, &where, &err),
                   &err)) {
            continue;
        }
        is_accepted = true;
        check_enclosed(dialect, where);
        if (dialect == DR_SQL_SQLITE) {
            check_on_sqlite(in, where);
            check_cover(dialect, where);
        }
        if (i == fuzz_hash(in) % (sizeof readings / sizeof *readings)) {
            check_clock(in, dialect, where);
            check_cover(dialect, where);
        }
    }
    return is_accepted;
}
