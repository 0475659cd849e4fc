/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the declared type of an archived column. In every engine the CREATE TABLE has just
 * the two columns, and on MariaDB and MySQL an invisible key. SQLite runs it, and they have no
 * default and no constraint. */
#include <sqlite3.h>

#include "fuzz/harness.h"
#include "sql/rows/create.h"
#include "sql/text/sqlscan.h"

static const struct {
    const char *name;
    enum dr_dialect dialect;
} engines[] = {{"postgresql", DR_SQL_POSTGRES},
               {"mariadb", DR_SQL_MARIADB},
               {"mysql", DR_SQL_MARIADB},
               {"sqlite", DR_SQL_SQLITE}};
constexpr int ENGINES = sizeof engines / sizeof *engines;

static void check_form(enum dr_dialect dialect, const char *sql)
{
    int depth = 0, commas = 0, lists = 0;
    for (const char *at = sql; *at != '\0'; at += dr_sql_scan_bytes(dialect, at)) {
        lists += depth == 0 && *at == '(';
        depth += (*at == '(') - (*at == ')');
        commas += depth == 1 && *at == ',';
        must(*at != ';' && depth >= 0);
    }
    must(depth == 0 && lists == 1 && commas == (dialect == DR_SQL_MARIADB ? 2 : 1));
}

static void check_on_sqlite(const char *sql)
{
    static sqlite3 *db;
    sqlite3_stmt *columns = nullptr;
    must(db != nullptr || sqlite3_open(":memory:", &db) == SQLITE_OK);
    must_equal(sqlite3_exec(db, sql, nullptr, nullptr, nullptr) == SQLITE_OK ? ""
                                                                             : sqlite3_errmsg(db),
               "");
    must(sqlite3_prepare_v2(db,
                            "SELECT group_concat(name) FROM pragma_table_xinfo('t') WHERE "
                            "dflt_value IS NULL AND NOT (\"notnull\" OR pk OR hidden)",
                            -1, &columns, nullptr) == SQLITE_OK);
    must(sqlite3_step(columns) == SQLITE_ROW);
    must_equal((const char *)sqlite3_column_text(columns, 0), "a,b");
    (void)sqlite3_finalize(columns);
    must(sqlite3_exec(db, "DROP TABLE t", nullptr, nullptr, nullptr) == SQLITE_OK);
}

FUZZ_HARNESS(sql_create, 1500)
{
    const enum dr_logical_type logical =
        (enum dr_logical_type)(fuzz_hash(in) % (DR_LOGICAL_UUID + 1));
    struct dr_sql_column columns[] = {{"a", in->text, .logical = logical, .charset = in->text},
                                      {.name = "b"}};
    const struct dr_sql_shape shape = {.column_count = 2, .column = columns};
    bool is_kept = false;
    for (size_t i = 0; i < ENGINES * ENGINES; i++) {
        const size_t from = i / ENGINES, to = i % ENGINES;
        const struct dr_sql_create create = {&shape, engines[from].name, engines[to].name,
                                             .table = "t", .has_user_types = true};
        struct dr_str sql = {};
        struct dr_err err = {};
        must_succeed(dr_sql_add_create(&create, &sql, &err), &err);
        check_form(engines[to].dialect, sql.data);
        if (from == to && engines[to].dialect == DR_SQL_SQLITE) {
            check_on_sqlite(sql.data);
        }
        is_kept = is_kept || strstr(sql.data, in->text) != nullptr;
        dr_str_fini(&sql);
    }
    return is_kept;
}
