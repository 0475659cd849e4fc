/* SPDX-License-Identifier: Apache-2.0 */
/* labels: tsan mysql threads=src/engine/step/ahead.c threads=src/engine/step/move.c */
/* labels: threads=src/engine/step/partition.c threads=src/engine/step/relay.c */
/* A move writes its history table in a second thread while it deletes. A partition is read in one
 * while it is archived, and so are the batches for a bucket. A long purge deletes its next
 * batch in one. This runs under TSan. */
#include "base/fault.h"
#include "engine/job/job.h"
#include "engine/worker/pool_help.h"
#include "s3_server.h"
#include "sql/servers/sql_help.h"

static struct sql_server server;
static struct dr_sqldb *db;
static struct dr_context context;

static int64_t run_job(struct bed *b, json_t *job)
{
    const struct dr_job_rules rules = {};
    const struct dr_job_put put = {.desired_state = DR_DESIRED_RUN, .by = "tester@here"};
    struct dr_prepared p;
    enum dr_error_source error_source;
    int64_t op = 0;
    assert_int_equal(json_object_set_new(job, "accept", json_pack("[s]", "plain-archive")), 0);
    MUST(b, dr_job_prepare(&rules, &context, job, "job", &p, &error_source, &b->err));
    MUST(b, dr_job_store(b->q, &p, &put, &op, nullptr, &error_source, &b->err));
    dr_prepared_fini(&p);
    run_op(b, op);
    return op;
}

/* One batch outlasts the wait for its copy, and another has a row that is refused. */
static void test_quick_slow_and_refused_copies_lose_nothing(void **state)
{
    struct bed b;
    make_bed(&b, "", 1, 1, 1);
    sql_do(db, "CREATE TABLE t (id int PRIMARY KEY)");
    sql_do(db, "INSERT INTO t SELECT generate_series(1, 500)");
    sql_do(db, "CREATE TABLE history (id int PRIMARY KEY CHECK (id <> 310), "
               "CHECK (CASE WHEN id = 110 THEN pg_sleep(0.5) IS NOT NULL ELSE true END))");

    int64_t op = run_job(&b, json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:b, s:{s:i}}", "kind",
                                       "sql.purge", "store", server.url, "table", "t", "where",
                                       "id <= 400", "dest", server.url, "dest_table", "history",
                                       "allow_scan", 1, "tuning", "batch_items_max", 50));

    assert_int_equal(op_now(&b, op).items_done, 399);
    assert_int_equal(sql_number(db, "SELECT count(*) FROM history"), 399);
    assert_int_equal(sql_number(db, "SELECT sum(id) FROM t WHERE id <= 400"), 310);
    desired_state(&b, op, DR_DESIRED_ROLLBACK);
    run_op(&b, op);
    expect_status(&b, op, DR_O_ROLLED_BACK);
    assert_int_equal(sql_number(db, "SELECT count(*) FROM history"), 0);
    assert_int_equal(sql_number(db, "SELECT count(*) FROM t"), 500);
    free_bed(&b);
}

static void test_batches_that_are_sent_ahead_come_back(void **state)
{
    struct bed b;
    if (!s3_server_is_available()) {
        skip();
    }
    assert_int_equal(s3_server_start(state), 0);
    make_bed(&b, "", 1, 1, 1);
    sql_do(db, "CREATE TABLE sent (id int PRIMARY KEY)");
    sql_do(db, "INSERT INTO sent SELECT generate_series(1, 1000)");

    context.archive_url = "s3://drover/x";
    int64_t op = run_job(&b, json_pack("{s:s, s:s, s:s, s:s, s:b, s:{s:i}}", "kind", "sql.purge",
                                       "store", server.url, "table", "sent", "where", "id <= 900",
                                       "allow_scan", 1, "tuning", "batch_items_max", 50));
    context.archive_url = nullptr;

    assert_int_equal(op_now(&b, op).items_done, 900);
    desired_state(&b, op, DR_DESIRED_ROLLBACK);
    run_op(&b, op);
    assert_int_equal(sql_number(db, "SELECT count(*) FROM sent"), 1000);
    free_bed(&b);
    assert_int_equal(s3_server_stop(state), 0);
}

static void test_a_partition_that_is_read_ahead_comes_back_whole(void **state)
{
    struct bed b;
    make_bed(&b, "", 1, 1, 1);
    sql_do(db, "CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id)");
    sql_do(db, "CREATE TABLE p0 PARTITION OF p FOR VALUES FROM (1) TO (401)");
    sql_do(db, "CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (401) TO (501)");
    sql_do(db, "INSERT INTO p SELECT generate_series(1, 500)");

    int64_t op = run_job(&b, json_pack("{s:s, s:s, s:s, s:s, s:b, s:b, s:{s:i}}", "kind",
                                       "sql.purge", "store", server.url, "table", "p", "where",
                                       "id < 401", "drop_partitions", 1, "allow_scan", 1, "tuning",
                                       "batch_items_max", 50));

    assert_int_equal(op_now(&b, op).items_done, 400);
    assert_int_equal(sql_number(db, "SELECT count(*) FROM pg_class WHERE relname = 'p0'"), 0);
    desired_state(&b, op, DR_DESIRED_ROLLBACK);
    run_op(&b, op);
    expect_status(&b, op, DR_O_ROLLED_BACK);
    assert_int_equal(sql_number(db, "SELECT sum(id) FROM p0"), 400 * 401 / 2);
    free_bed(&b);
}

/* By the server's log, whose lines begin with the session's process. */
static int64_t count_deleting_sessions(void)
{
    char sql[256];
    (void)snprintf(sql, sizeof sql,
                   "SELECT count(DISTINCT m[1]) FROM regexp_matches(pg_read_file('%s/log'), "
                   "'^([0-9]+):LOG:[^:]*: DELETE FROM [^ ]*relayed', 'gn') m",
                   server.folder);
    struct dr_sqldb *admin = sql_open(server.admin_url);
    const int64_t count = sql_number(admin, sql);
    dr_sqldb_close(admin);
    return count;
}

static void test_relayed_batches_are_counted_once_and_come_back(void **state)
{
    struct bed b;
    char url[SQL_URL_BYTES * 2];
    make_bed(&b, "", 1, 1, 1);
    (void)snprintf(url, sizeof url, "%s?drover.holdBack=0", server.url);
    sql_do(db, "CREATE TABLE relayed (id int PRIMARY KEY)");
    sql_do(db, "INSERT INTO relayed SELECT generate_series(1, 25000)");
    sql_do(db, "ANALYZE relayed");

    /* The further connections get time to log in, and one of their commits loses its reply. */
    dr_fault_arm("erase.after@3=delay:500,store.sql.erase.committed@22=error");
    int64_t op = run_job(&b, json_pack("{s:s, s:s, s:s, s:s, s:{s:i, s:i, s:i}}", "kind",
                                       "sql.purge", "store", url, "table", "relayed", "where",
                                       "id <= 24000", "tuning", "batch_items_min", 1000,
                                       "batch_items_max", 1000, "batch_target_ms", 60000));
    dr_fault_arm(nullptr);

    assert_true(count_deleting_sessions() >= 3);
    assert_int_equal(op_now(&b, op).items_done, 24000);
    assert_int_equal(sql_number(db, "SELECT min(id) FROM relayed"), 24001);
    desired_state(&b, op, DR_DESIRED_ROLLBACK);
    run_op(&b, op);
    expect_status(&b, op, DR_O_ROLLED_BACK);
    assert_int_equal(sql_number(db, "SELECT sum(id) FROM relayed"), 25000 * 25001 / 2);
    free_bed(&b);
}

static int start_server(void **state)
{
    sql_start_with(&server, "postgres", "-c log_statement=mod -c log_line_prefix=%p:");
    db = sql_open(server.url);
    return 0;
}

static int stop_server(void **state)
{
    dr_sqldb_close(db);
    sql_stop(&server);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quick_slow_and_refused_copies_lose_nothing),
        cmocka_unit_test(test_batches_that_are_sent_ahead_come_back),
        cmocka_unit_test(test_a_partition_that_is_read_ahead_comes_back_whole),
        cmocka_unit_test(test_relayed_batches_are_counted_once_and_come_back)};
    return cmocka_run_group_tests(tests, start_server, stop_server);
}
