/* SPDX-License-Identifier: Apache-2.0 */
/* Spare connections on both servers: what one part does to its session never reaches the next. */
#include "sql/servers/sql_help.h"

#include "sql/db/sqldb_spare.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_connection_that_has_only_read_serves_the_next_part),
        cmocka_unit_test(the_next_part_gets_a_session_like_a_new_one),
        cmocka_unit_test(an_open_transaction_is_not_handed_on),
    };
    return cmocka_run_group_tests(tests, start_servers, stop_servers);
}
