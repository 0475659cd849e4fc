/* SPDX-License-Identifier: Apache-2.0 */
/* Spare connections on both servers: what one part does to its session never reaches the next. */
#include "sql/servers/sql_help.h"

#include "sql/db/sqldb_spare.h"
#include "sql/table/table.h"

static const char *const session_id[] = {"SELECT CONNECTION_ID()", "SELECT pg_backend_pid()"};
static struct sql_server server[2]; /* by enum dr_dialect */
static struct dr_err err;

static int start_servers(void **state)
{
    (void)state;
    sql_start(&server[DR_SQL_MARIADB], "mariadb");
    sql_start(&server[DR_SQL_POSTGRES], "postgres");
    dr_sqldb_spare_use(true);
    return 0;
}

static int stop_servers(void **state)
{
    (void)state;
    dr_sqldb_spare_close(true);
    sql_stop(&server[DR_SQL_MARIADB]);
    sql_stop(&server[DR_SQL_POSTGRES]);
    return 0;
}

static void a_connection_that_has_only_read_serves_the_next_part(void **state)
{
    (void)state;
    for (int d = 0; d < 2; d++) {
        struct dr_sqldb *db = sql_open(server[d].url);
        const int64_t id = sql_number(db, session_id[d]);
        dr_sqldb_close(db);
        db = sql_open(server[d].url);
        assert_int_equal(sql_number(db, session_id[d]), id);
        dr_sqldb_close(db);
    }
}

enum ending { NO_TRANSACTION, COMMITTED, ROLLED_BACK, LEFT_OPEN };

static void change_and_close(const char *url, const char *change, enum ending ending)
{
    struct dr_sqldb *db = sql_open(url);
    if (ending != NO_TRANSACTION) {
        sql_must(dr_sqldb_begin(db, &err), &err);
    }
    sql_do(db, change);
    if (ending == COMMITTED) {
        sql_must(dr_sqldb_commit(db, &err), &err);
    } else if (ending == ROLLED_BACK) {
        dr_sqldb_rollback(db);
    }
    dr_sqldb_close(db);
}

static void the_next_part_gets_a_session_like_a_new_one(void **state)
{
    static const char zone[] = "SELECT extract(timezone FROM now())::int";
    static const struct {
        enum dr_dialect dialect;
        const char *change, *trace; /* the trace is 0 in a new session */
    } cases[] = {
        {DR_SQL_MARIADB, "SET foreign_key_checks = 0", "SELECT 1 - @@foreign_key_checks"},
        {DR_SQL_MARIADB, "SELECT @a := 1", "SELECT @a IS NOT NULL"},
        {DR_SQL_MARIADB, "SELECT GET_LOCK('a', 9)", "SELECT IS_USED_LOCK('a') <=> CONNECTION_ID()"},
        {DR_SQL_POSTGRES, "SET TimeZone = 'Asia/Tokyo'", zone},
        {DR_SQL_POSTGRES, "SELECT set_config('TimeZone', 'Asia/Tokyo', false)", zone},
        {DR_SQL_POSTGRES, "CREATE TEMPORARY TABLE a (a int)", "SELECT count(to_regclass('a'))"},
        {DR_SQL_POSTGRES, "SELECT pg_advisory_lock(1)",
         "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        for (enum ending ending = NO_TRANSACTION; ending <= LEFT_OPEN; ending++) {
            dr_sqldb_spare_close(true);
            change_and_close(server[cases[i].dialect].url, cases[i].change, ending);
            struct dr_sqldb *db = sql_open(server[cases[i].dialect].url);
            assert_int_equal(sql_number(db, cases[i].trace), 0);
            dr_sqldb_close(db);
        }
    }
}

static void an_open_transaction_is_not_handed_on(void **state)
{
    (void)state;
    for (int d = 0; d < 2; d++) {
        struct dr_sqldb *db = sql_open(server[d].url);
        const int64_t id = sql_number(db, session_id[d]);
        sql_must(dr_sqldb_begin(db, &err), &err);
        dr_sqldb_close(db);
        db = sql_open(server[d].url);
        assert_int_not_equal(sql_number(db, session_id[d]), id);
        dr_sqldb_close(db);
    }
}

static void a_passed_connection_serves_only_a_thread_that_asks_for_it(void **state)
{
    (void)state;
    for (int d = 0; d < 2; d++) {
        dr_sqldb_spare_close(true);
        struct dr_sqldb *db = sql_open(server[d].url);
        const int64_t id = sql_number(db, session_id[d]);
        sql_do(db, "CREATE TEMPORARY TABLE a (a int)");
        dr_sqldb_spare_pass(true);
        dr_sqldb_close(db);
        dr_sqldb_spare_pass(false);

        struct dr_sqldb *other = sql_open(server[d].url);
        assert_int_not_equal(sql_number(other, session_id[d]), id);
        dr_sqldb_spare_pass(true);
        db = sql_open(server[d].url);
        dr_sqldb_spare_pass(false);
        assert_int_equal(sql_number(db, session_id[d]), id);
        dr_sqldb_close(db);
        dr_sqldb_close(other);
    }
}

static void a_borrowed_connection_comes_back_idle_and_in_utc(void **state)
{
    static const char *const enter[] = {"SET time_zone = '+09:00'",
                                        "SET LOCAL TimeZone = 'Asia/Tokyo'"};
    static const char *const offset[] = {"SELECT TIMESTAMPDIFF(HOUR, UTC_TIMESTAMP(), NOW())",
                                         "SELECT extract(timezone FROM now())::int"};
    (void)state;
    for (int d = 0; d < 2; d++) {
        struct dr_sqldb *borrowed = nullptr;
        struct dr_sqldb *db = sql_open(server[d].url);
        sql_must(dr_sqldb_borrow(db, server[d].url, &borrowed, &err), &err);
        assert_ptr_equal(borrowed, db);
        sql_must(dr_sqldb_begin(borrowed, &err), &err);
        sql_do(borrowed, enter[d]);
        dr_sqldb_close(borrowed);
        assert_int_equal(sql_number(db, offset[d]), 0);

        sql_must(dr_sqldb_begin(db, &err), &err);
        sql_must(dr_sqldb_borrow(db, server[d].url, &borrowed, &err), &err);
        assert_ptr_not_equal(borrowed, db);
        dr_sqldb_close(borrowed);
        dr_sqldb_close(db);
    }
}

static uint64_t read_epoch(struct dr_sqldb *db, const char *table)
{
    uint64_t epoch = 0;
    sql_must(dr_sql_table_epoch(db, "public", table, &epoch, &err), &err);
    return epoch;
}

static void a_prepared_query_sees_migrations_and_survives_a_reset(void **state)
{
    const char *url = server[DR_SQL_POSTGRES].url;
    (void)state;
    dr_sqldb_spare_close(true);
    struct dr_sqldb *db = sql_open(url);
    sql_do(db, "CREATE TABLE moving (a int)");
    sql_do(db, "CREATE TABLE \"it's\" (a int)");
    const uint64_t before = read_epoch(db, "moving");
    assert_int_equal(read_epoch(db, "it's"), before);
    assert_int_equal(sql_number(db, "SELECT count(*) FROM pg_prepared_statements"), 1);
    sql_do(db, "DROP TABLE moving");
    sql_do(db, "CREATE TABLE moving (b int)");
    const uint64_t after = read_epoch(db, "moving");
    assert_int_not_equal(after, before);

    dr_sqldb_close(db);
    db = sql_open(url);
    assert_int_equal(read_epoch(db, "moving"), after);
    for (char name[] = "A"; name[0] <= 'A' + SQLDB_PREPARED_MAX + 2; name[0]++) {
        assert_int_equal(dr_sql_table_epoch(db, "public", name, &(uint64_t){}, &err), DR_NOT_FOUND);
    }
    assert_int_equal(read_epoch(db, "moving"), after);
    dr_sqldb_close(db);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_connection_that_has_only_read_serves_the_next_part),
        cmocka_unit_test(the_next_part_gets_a_session_like_a_new_one),
        cmocka_unit_test(an_open_transaction_is_not_handed_on),
        cmocka_unit_test(a_passed_connection_serves_only_a_thread_that_asks_for_it),
        cmocka_unit_test(a_borrowed_connection_comes_back_idle_and_in_utc),
        cmocka_unit_test(a_prepared_query_sees_migrations_and_survives_a_reset),
    };
    return cmocka_run_group_tests(tests, start_servers, stop_servers);
}
