/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Two processes open a new data folder at once, such as a run and the `explain` that watches it.
 * SQLite's trace callback lets the second one act just before a chosen statement of the first. */
#include "engine/queue_help.h"

static struct race {
    char dir[64];
    void (*before)(sqlite3 *db, const char *sql);
    bool is_tracing;
    int statements, chosen;
    sqlite3 *rival;
} race;

static int on_statement(unsigned event, void *db, void *statement, void *sql)
{
    (void)event;
    (void)statement;
    race.before(db, sql);
    return 0;
}

static int trace_first_connection(sqlite3 *db, char **message, const void *api)
{
    (void)message;
    (void)api;
    if (race.is_tracing) {
        return SQLITE_OK;
    }
    race.is_tracing = true;
    return sqlite3_trace_v2(db, SQLITE_TRACE_STMT, on_statement, db);
}

static void open_and_close(void)
{
    struct rig r = {};
    OK(&r, dr_queue_open(race.dir, false, &r.q, &r.err));
    dr_queue_close(r.q);
}

static void open_traced(void)
{
    assert_int_equal(sqlite3_auto_extension((void (*)(void))trace_first_connection), SQLITE_OK);
    open_and_close();
    sqlite3_reset_auto_extension();
    remove_folder(race.dir);
}

static void create_schema_once(sqlite3 *db, const char *sql)
{
    (void)sql;
    if (sqlite3_get_autocommit(db) != 0 && sqlite3_txn_state(db, nullptr) == SQLITE_TXN_NONE &&
        ++race.statements == race.chosen) {
        open_and_close();
    }
}

static void test_another_process_creates_the_schema_before_any_statement(void **state)
{
    int chosen = 0;
    (void)state;
    do {
        race = (struct race){.before = create_schema_once, .chosen = ++chosen};
        make_folder(race.dir, sizeof race.dir);
        open_traced();
    } while (race.statements >= chosen);
    assert_true(chosen > 3);
}

static void lock_during_first_switch(sqlite3 *db, const char *sql)
{
    if (strstr(sql, "journal_mode") == nullptr) {
        return;
    }
    if (++race.statements == 1) {
        assert_int_equal(sqlite3_open(sqlite3_db_filename(db, "main"), &race.rival), SQLITE_OK);
        assert_int_equal(sqlite3_exec(race.rival, "BEGIN IMMEDIATE", nullptr, nullptr, nullptr),
                         SQLITE_OK);
    } else {
        assert_int_equal(sqlite3_close(race.rival), SQLITE_OK);
        race.rival = nullptr;
    }
}

static void test_another_process_writes_during_the_switch_to_wal(void **state)
{
    (void)state;
    race = (struct race){.before = lock_during_first_switch};
    make_folder(race.dir, sizeof race.dir);
    open_traced();
    assert_int_equal(race.statements, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_another_process_creates_the_schema_before_any_statement),
        cmocka_unit_test(test_another_process_writes_during_the_switch_to_wal),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
