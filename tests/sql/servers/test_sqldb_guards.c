/* SPDX-License-Identifier: Apache-2.0 */
/* A worker's guards stay with a connection on both servers: on any thread, after a lost session,
 * and when another connection is opened in its place. */
#include "sql/servers/sql_help.h"

#include <pthread.h>

#include "sql/db/sqldb_guards.h"
#include "sql/db/sqldb_spare.h"

constexpr int SERVERS = 2;
constexpr int64_t IDLE_S = 60;

static struct sql_server server[SERVERS]; /* by enum dr_dialect */
static struct dr_err err;
static unsigned gate_checks;

static int start_servers(void **state)
{
    (void)state;
    sql_start(&server[DR_SQL_MARIADB], "mariadb");
    sql_start(&server[DR_SQL_POSTGRES], "postgres");
    return 0;
}

static int stop_servers(void **state)
{
    (void)state;
    sql_stop(&server[DR_SQL_MARIADB]);
    sql_stop(&server[DR_SQL_POSTGRES]);
    return 0;
}

static enum dr_code lose_lease(void *arg, struct dr_err *why)
{
    return dr_fail(why, DR_LOST, "the lease has run out");
}

/* `arg` points to the verdict. */
static enum dr_code judge_session(const void *arg, struct dr_sqldb *db, struct dr_err *why)
{
    const enum dr_code *verdict = arg;
    gate_checks++;
    return *verdict == DR_OK ? DR_OK : dr_fail(why, *verdict, "this is another database");
}

static struct dr_sqldb *open_guarded(int dialect, const struct dr_sqldb_guards *guards)
{
    struct dr_sqldb *db = nullptr;
    sql_must(dr_sqldb_open_guarded(server[dialect].url, guards, &db, &err), &err);
    return db;
}

struct commit {
    struct dr_sqldb *db;
    enum dr_code rc;
};

static void *commit_main(void *arg)
{
    struct commit *commit = arg;
    commit->rc = dr_sqldb_commit(commit->db, nullptr);
    return nullptr;
}

static enum dr_code commit_on_another_thread(struct dr_sqldb *db)
{
    pthread_t thread;
    struct commit commit = {.db = db};
    assert_int_equal(pthread_create(&thread, nullptr, commit_main, &commit), 0);
    assert_int_equal(pthread_join(thread, nullptr), 0);
    return commit.rc;
}

static void another_thread_cannot_commit_after_the_lease(void **state)
{
    const struct dr_sqldb_fence fence = {.check = lose_lease, .idle_s = IDLE_S};
    const struct dr_sqldb_guards guards = {.fence = &fence};
    for (int d = 0; d < SERVERS; d++) {
        struct dr_sqldb *db = open_guarded(d, &guards);
        sql_do(db, "CREATE TABLE fenced (id int)");
        sql_must(dr_sqldb_begin(db, &err), &err);
        sql_do(db, "INSERT INTO fenced VALUES (1)");

        assert_int_equal(commit_on_another_thread(db), DR_LOST);

        assert_int_equal(sql_number(db, "SELECT count(*) FROM fenced"), 0);
        dr_sqldb_close(db);
    }
}

static void a_connection_that_the_gate_refuses_is_not_opened(void **state)
{
    const enum dr_code verdict = DR_REFUSED;
    for (int d = 0; d < SERVERS; d++) {
        const struct dr_sqldb_gate gate = {server[d].url, judge_session, &verdict};
        const struct dr_sqldb_guards guards = {.gate = &gate};
        struct dr_sqldb *db = nullptr;

        assert_int_equal(dr_sqldb_open_guarded(server[d].url, &guards, &db, &err), DR_REFUSED);

        assert_null(db);
    }
}

static void the_session_after_a_lost_one_must_pass_the_gate(void **state)
{
    static const char *const end_session[] = {"KILL CONNECTION_ID()",
                                              "SELECT pg_terminate_backend(pg_backend_pid())"};
    for (int d = 0; d < SERVERS; d++) {
        enum dr_code verdict = DR_OK;
        const struct dr_sqldb_gate gate = {server[d].url, judge_session, &verdict};
        const struct dr_sqldb_guards guards = {.gate = &gate};
        struct dr_sqldb *db = open_guarded(d, &guards);
        assert_int_not_equal(dr_sqldb_exec(db, end_session[d], nullptr, 0, nullptr, &err), DR_OK);
        verdict = DR_REFUSED;

        assert_int_equal(dr_sqldb_begin(db, &err), DR_REFUSED);

        dr_sqldb_close(db);
    }
}

static void the_gate_ignores_other_databases(void **state)
{
    const enum dr_code verdict = DR_REFUSED;
    const struct dr_sqldb_gate gate = {server[DR_SQL_MARIADB].url, judge_session, &verdict};
    const struct dr_sqldb_guards guards = {.gate = &gate};
    gate_checks = 0;

    dr_sqldb_close(open_guarded(DR_SQL_POSTGRES, &guards));

    assert_int_equal(gate_checks, 0);
}

static void a_busy_lender_passes_its_guards_on(void **state)
{
    const struct dr_sqldb_guards guards = {};
    struct dr_sqldb *lender = open_guarded(DR_SQL_POSTGRES, &guards);
    struct dr_sqldb *db = nullptr;
    sql_must(dr_sqldb_begin(lender, &err), &err);

    sql_must(dr_sqldb_borrow(lender, server[DR_SQL_POSTGRES].url, &db, &err), &err);

    assert_ptr_not_equal(db, lender);
    assert_ptr_equal(dr_sqldb_guards(db), &guards);
    dr_sqldb_close(db);
    dr_sqldb_close(lender);
}

static void a_transaction_counts_its_round_trips(void **state)
{
    for (int d = 0; d < SERVERS; d++) {
        struct dr_sqldb_trips trips = {};
        const struct dr_sqldb_guards guards = {.trips = &trips};
        struct dr_sqldb *db = open_guarded(d, &guards);

        sql_must(dr_sqldb_begin(db, &err), &err);
        sql_must(dr_sqldb_commit(db, &err), &err);

        assert_int_equal(trips.count, 2);
        assert_true(trips.commit_us >= trips.least_us);
        dr_sqldb_close(db);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(another_thread_cannot_commit_after_the_lease),
        cmocka_unit_test(a_connection_that_the_gate_refuses_is_not_opened),
        cmocka_unit_test(the_session_after_a_lost_one_must_pass_the_gate),
        cmocka_unit_test(the_gate_ignores_other_databases),
        cmocka_unit_test(a_busy_lender_passes_its_guards_on),
        cmocka_unit_test(a_transaction_counts_its_round_trips),
    };
    return cmocka_run_group_tests(tests, start_servers, stop_servers);
}
