/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of queue/ about what stands beside the steps: archive, cleanup records, audit,
 * tuning, waiting reasons, versions, retention. */
#include "engine/queue_help.h"

#include "engine/history/history.h"
#include "engine/queue/outcome.h"

/* --- archive, cleanup, audit ------------------------------------------------------------------ */

static void an_expired_archive_refuses_rollback(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    r->put.archive_days = 30;
    add_many(r, 1, "s1", 1);
    int64_t id = put(r);
    assert_int_equal(dr_queue_archive_expire(r->q, id, "bob", &r->err), DR_REFUSED);
    assert_has(r->err.msg, dr_op_status_name(DR_O_QUEUED));
    assert_int_equal(run_all(r), 1);
    desired_state(r, id, DR_DESIRED_ROLLBACK);
    assert_int_equal(dr_queue_archive_expire(r->q, id, "bob", &r->err), DR_REFUSED);
    assert_int_equal(run_all(r), 1);
    add_many(r, 1, "s1", 1);
    id = put(r);
    assert_int_equal(run_all(r), 1);
    assert_false(op_of(r, id).is_archive_expired);
    OK(r, dr_queue_archive_expire(r->q, id, "bob", &r->err));
    assert_true(op_of(r, id).is_archive_expired);
    refuse_desired_state(r, id, DR_DESIRED_ROLLBACK, "archive");
    assert_int_equal(dr_queue_archive_expire(r->q, 99, "bob", &r->err), DR_NOT_FOUND);
    free_rig(r);
}

static uint32_t cleanups(struct rig *r, bool only_due, struct dr_cleanup *c)
{
    uint32_t count = 9;
    OK(r, dr_queue_cleanups(r->q, only_due, c, 4, &count, &r->err));
    return count;
}

static void a_cleanup_is_on_record_before_its_step_runs_and_due_after_the_end(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_cleanup *c = calloc(4, sizeof *c);
    struct dr_lease l;
    assert_non_null(c);
    add(r, "s1", 1)->cleanup = "DROP INDEX a";
    add(r, "s2", 1)->cleanup = "DROP INDEX b";
    int64_t id = put(r);
    assert_int_equal(cleanups(r, false, c), 0);
    lease_step(r, id, 1, &l);
    assert_int_equal(cleanups(r, false, c), 1);
    assert_int_equal(cleanups(r, true, c + 1), 0);
    assert_string_equal(c[0].command, "DROP INDEX a");
    assert_string_equal(c[0].node, "s1");
    assert_string_equal(c[0].store_url, "sqlite:/data");
    assert_int_equal(c[0].op_id, id);
    assert_int_equal(c[0].step_id, l.step_id);
    finish(r, &l, DR_OUT_RELEASE);
    run_step(r, id, 1, DR_OUT_DONE); /* again: still one record */
    assert_int_equal(cleanups(r, false, c), 1);
    desired_state(r, id, DR_DESIRED_STOP);
    assert_int_equal(cleanups(r, true, c), 1);
    OK(r, dr_queue_cleanup_done(r->q, c[0].id, "s1 is away", &r->err));
    assert_int_equal(cleanups(r, true, c), 1);
    assert_int_equal(c[0].tries, 1);
    assert_string_equal(c[0].last_error, "s1 is away");
    OK(r, dr_queue_cleanup_done(r->q, c[0].id, nullptr, &r->err));
    assert_int_equal(cleanups(r, false, c), 0);
    /* What was removed after the stop is made again, and its removal is due again. */
    desired_state(r, id, DR_DESIRED_RUN);
    assert_int_equal(run_all(r), 2);
    assert_int_equal(cleanups(r, true, c), 2);
    assert_string_equal(c[0].command, "DROP INDEX a");
    assert_string_equal(c[1].command, "DROP INDEX b");
    free(c);
    free_rig(r);
}

static void what_is_made_a_second_time_is_cleaned_a_second_time(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_cleanup *c = calloc(4, sizeof *c);
    struct dr_lease l;
    assert_non_null(c);
    add(r, "s1", 1)->cleanup = "DROP INDEX a";
    int64_t id = put(r);
    lease_step(r, id, 1, &l);
    desired_state(r, id, DR_DESIRED_STOP);
    finish(r, &l, DR_OUT_RELEASE);
    assert_int_equal(cleanups(r, true, c), 1);
    OK(r, dr_queue_cleanup_done(r->q, c[0].id, nullptr, &r->err));
    desired_state(r, id, DR_DESIRED_RUN);
    run_step(r, id, 1, DR_OUT_DONE);
    assert_int_equal(cleanups(r, true, c), 1);
    desired_state(r, id, DR_DESIRED_ROLLBACK);
    assert_int_equal(cleanups(r, true, c), 0); /* not while it goes on */
    run_step(r, id, 1, DR_OUT_DONE);
    assert_int_equal(cleanups(r, true, c), 1);
    free(c);
    free_rig(r);
}

static void late_items_of_a_repeated_step_count_once(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    uint64_t late = 1;
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    OK(r, dr_queue_late(r->q, id, &late, &r->err));
    assert_int_equal(late, 0);
    OK(r, dr_queue_note_late(r->q, id, 1, 5, &r->err));
    OK(r, dr_queue_note_late(r->q, id, 2, 1000, &r->err));
    OK(r, dr_queue_note_late(r->q, id, 1, 7, &r->err));
    OK(r, dr_queue_late(r->q, id, &late, &r->err));
    assert_int_equal(late, 1007);
    free_rig(r);
}

static void the_audit_knows_who_did_what(void **state)
{
    (void)state;
    static const char *const expected[] = {"ann@host submitted",
                                           "bob@host pause: because",
                                           "bob@host run: because",
                                           "eve tune: {\"per_node\":3}",
                                           "bob quarantine retry: 1 steps",
                                           "bob@host stop: because",
                                           "bob archive expired",
                                           "carl looked at it"};
    constexpr int ROWS = 8;
    struct rig *r = make_rig();
    struct dr_audit *a = calloc(ROWS + 1, sizeof *a);
    uint64_t redriven = 0;
    uint32_t count = 0;
    assert_non_null(a);
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    desired_state(r, id, DR_DESIRED_PAUSE);
    desired_state(r, id, DR_DESIRED_RUN);
    run_step(r, id, 1, DR_OUT_QUARANTINE);
    OK(r, dr_queue_tune(r->q, id, "{\"per_node\":3}", 1, "eve", &r->err));
    OK(r, dr_queue_retry(r->q, id, 0, nullptr, "bob", &redriven, &r->err));
    desired_state(r, id, DR_DESIRED_STOP);
    refuse_desired_state(r, id, DR_DESIRED_PAUSE, "pause"); /* what was refused did not happen */
    OK(r, dr_queue_archive_expire(r->q, id, "bob", &r->err));
    OK(r, dr_queue_audit(r->q, id, "carl", "looked at it", &r->err));
    OK(r, dr_queue_audits(r->q, id, 0, a, ROWS + 1, &count, &r->err));
    assert_int_equal(count, ROWS);
    for (int i = 0; i < ROWS; i++) {
        char line[2 * DR_REASON_BYTES];
        (void)snprintf(line, sizeof line, "%s %s", a[i].by, a[i].what);
        assert_string_equal(line, expected[i]);
        assert_true(a[i].at > 0 && a[i].op_id == id);
    }
    OK(r, dr_queue_audits(r->q, id, a[5].id, a, ROWS, &count, &r->err));
    assert_int_equal(count, 2);
    r->put.desired_state = DR_DESIRED_UNAPPROVED;
    add_many(r, 1, "s1", 1);
    int64_t held = put(r);
    OK(r, dr_queue_audits(r->q, held, 0, a, ROWS, &count, &r->err));
    assert_int_equal(count, 1);
    assert_string_equal(a[0].what, "planned");
    OK(r, dr_queue_audits(r->q, 0, 0, a, ROWS + 1, &count, &r->err));
    assert_int_equal(count, ROWS + 1);
    free(a);
    free_rig(r);
}

static void tuning_is_stored_and_numbered(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    char *tuning = nullptr;
    add_many(r, 1, "s1", 1);
    int64_t id = put(r);
    uint64_t version = op_of(r, id).tuning_version;
    OK(r, dr_queue_tune(r->q, id, "{\"per_node\":3}", 8, "eve", &r->err));
    assert_int_equal(op_of(r, id).tuning_version, version + 1);
    assert_int_equal(op_of(r, id).priority, 8);
    OK(r, dr_queue_texts(r->q, id, nullptr, nullptr, &tuning, &r->err));
    assert_string_equal(tuning, "{\"per_node\":3}");
    dr_free(tuning);
    assert_int_equal(dr_queue_tune(r->q, 99, "{}", 8, "eve", &r->err), DR_NOT_FOUND);
    assert_int_equal(dr_queue_tune(r->q, id, "{", 8, "eve", &r->err), DR_INPUT);
    assert_int_equal(op_of(r, id).tuning_version, version + 1);
    free_rig(r);
}

/* --- waiting, version ------------------------------------------------------------------------- */

static void report_retry(struct rig *r, int64_t op_id, const char *reason)
{
    struct dr_waiting waiting = {.cause = DR_CAUSE_RETRY};
    (void)snprintf(waiting.reason, sizeof waiting.reason, "%s", reason);
    dr_queue_waiting(r->q, op_id, &waiting);
}

static void expect_waiting(struct rig *r, int64_t op_id, const char *reason)
{
    OK(r, dr_queue_flush(r->q, &r->err));
    assert_string_equal(op_of(r, op_id).waiting, reason);
    assert_int_equal(op_of(r, op_id).waiting_cause,
                     reason[0] == '\0' ? DR_CAUSE_NONE : DR_CAUSE_RETRY);
}

static void an_operation_says_why_nothing_moves(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    int64_t id = put(r);
    report_retry(r, id, "s1 is too slow");
    expect_waiting(r, id, "s1 is too slow");
    report_retry(r, id, "s1 is away");
    expect_waiting(r, id, "s1 is away");
    dr_queue_waiting(r->q, id, &(struct dr_waiting){});
    expect_waiting(r, id, "");
    report_retry(r, id, "s1 is away");
    expect_waiting(r, id, "s1 is away");
    reopen_queue(r); /* the next owner has reasons of its own */
    expect_waiting(r, id, "");
    report_retry(r, id, "s1 is away");
    expect_waiting(r, id, "s1 is away");
    assert_int_equal(run_all(r), 1);
    expect_waiting(r, id, ""); /* not after the end */
    free_rig(r);
}

static void an_unchanged_reason_writes_nothing(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    uint64_t before = 0;
    uint64_t after = 0;
    add_many(r, 1, "s1", 1);
    int64_t id = put(r);
    report_retry(r, id, "s1 is away");
    OK(r, dr_queue_flush(r->q, &r->err));
    OK(r, dr_queue_version(r->q, &before, &r->err));
    for (int i = 0; i < 1000; i++) {
        report_retry(r, id, "s1 is away");
    }
    OK(r, dr_queue_flush(r->q, &r->err));
    OK(r, dr_queue_version(r->q, &after, &r->err));
    assert_int_equal(before, after);
    free_rig(r);
}

static void a_reason_that_a_wish_cleared_is_told_again(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_queue *other = nullptr;
    add_many(r, 1, "s1", 1);
    int64_t id = put(r);
    report_retry(r, id, "s1 is away");
    expect_waiting(r, id, "s1 is away");
    OK(r, open_at(r->dir, true, &other, &r->err));
    OK(r, dr_queue_set_desired_state(other, id, DR_DESIRED_PAUSE, "bob", "", &r->err));
    assert_string_equal(op_of(r, id).waiting, "");
    OK(r, dr_queue_set_desired_state(other, id, DR_DESIRED_RUN, "bob", "", &r->err));
    dr_mono_ms limit = dr_mono_now() + 60000;
    while (op_of(r, id).waiting[0] == '\0' && dr_mono_now() < limit) {
        report_retry(r, id, "s1 is away");
    }
    expect_waiting(r, id, "s1 is away");
    dr_queue_close(other);
    free_rig(r);
}

static uint64_t version(struct rig *r, struct dr_queue *q)
{
    uint64_t v = 0;
    OK(r, dr_queue_version(q, &v, &r->err));
    return v;
}

static void the_version_changes_whoever_writes(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_queue *other = nullptr;
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    OK(r, open_at(r->dir, true, &other, &r->err));
    uint64_t mine = version(r, r->q);
    uint64_t theirs = version(r, other);
    assert_int_equal(version(r, r->q), mine);
    assert_int_equal(version(r, other), theirs);
    OK(r, dr_queue_set_desired_state(other, id, DR_DESIRED_PAUSE, "bob", "", &r->err));
    assert_true(version(r, r->q) != mine);
    assert_true(version(r, other) != theirs);
    mine = version(r, r->q);
    theirs = version(r, other);
    (void)op_of(r, id);
    assert_int_equal(version(r, r->q), mine);
    desired_state(r, id, DR_DESIRED_RUN);
    run_step(r, id, 1, DR_OUT_DONE);
    assert_true(version(r, r->q) != mine);
    assert_true(version(r, other) != theirs);
    dr_queue_close(other);
    free_rig(r);
}

/* --- retention -------------------------------------------------------------------------------- */

static void expect_retain(struct rig *r, dr_wall_ms before, uint64_t ops, uint64_t steps)
{
    for (int is_real = 0; is_real < 2; is_real++) { /* the dry run says what the real one does */
        int64_t rows = raw_int(r, "SELECT count(*) FROM steps");
        struct dr_retention old = {.before = before, .is_dry_run = is_real == 0, .ops = 99};
        OK(r, dr_history_prune(r->q, &old, &r->err));
        assert_int_equal(old.ops, ops);
        assert_int_equal(old.steps, steps);
        assert_int_equal(raw_int(r, "SELECT count(*) FROM steps"),
                         rows - (is_real == 0 ? 0 : (int64_t)steps));
    }
}

static void retention_removes_old_ends_and_nothing_else(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_op op;
    struct dr_cleanup *c = calloc(4, sizeof *c);
    struct dr_lease l;
    assert_non_null(c);
    add_many(r, 2, "s1", 1);
    int64_t done = put(r);
    assert_int_equal(run_all(r), 2);
    add(r, "s1", 1)->cleanup = "DROP INDEX a";
    int64_t unclean = put(r);
    assert_int_equal(run_all(r), 1);
    r->put.archive_days = 1;
    add_many(r, 3, "s1", 1);
    int64_t archived = put(r);
    lease_step(r, archived, 1, &l);
    l.checkpoint.done = 1;
    finish(r, &l, DR_OUT_DONE);
    assert_int_equal(run_all(r), 2);
    add_many(r, 4, "s1", 1);
    int64_t running = put(r);
    run_step(r, running, 1, DR_OUT_DONE);
    dr_wall_ms later = dr_wall_now() + 1000;
    expect_retain(r, op_of(r, done).ended_at, 0, 0); /* not old enough */
    expect_retain(r, later, 1, 2);
    assert_int_equal(dr_queue_op(r->q, done, &op, &r->err), DR_NOT_FOUND);
    assert_int_equal(cleanups(r, true, c), 1);
    OK(r, dr_queue_cleanup_done(r->q, c[0].id, nullptr, &r->err));
    expect_retain(r, later, 1, 1);
    assert_int_equal(dr_queue_op(r->q, unclean, &op, &r->err), DR_NOT_FOUND);
    OK(r, dr_queue_archive_expire(r->q, archived, "bob", &r->err));
    expect_retain(r, later, 1, 3);
    assert_int_equal(dr_queue_op(r->q, archived, &op, &r->err), DR_NOT_FOUND);
    expect_retain(r, later, 0, 0);
    assert_int_equal(run_all(r), 3);
    static const char *const tables[] = {"stages", "lanes", "texts", "steps"};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        char sql[96];
        (void)snprintf(sql, sizeof sql, "SELECT count(*) FROM %s WHERE op_id<>%d", tables[i],
                       (int)running);
        assert_int_equal(raw_int(r, sql), 0);
    }
    assert_int_equal(raw_int(r, "SELECT count(*) FROM cleanups"), 0);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM audit WHERE what='removed from the queue'"),
                     3);
    free(c);
    free_rig(r);
}

static enum dr_code next_same(void *arg, struct dr_plan_step *step, bool *has_out,
                              struct dr_err *err)
{
    int64_t *at = arg;
    (void)err;
    *has_out = *at < 12000;
    *step = (struct dr_plan_step){
        .number = ++*at, .node = "s1", .query = "q", .rollback_query = "r", .stage = 1};
    return DR_OK;
}

static void retention_goes_in_slices_and_a_broken_one_goes_on(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    int64_t at = 0;
    int64_t id = 0;
    OK(r, dr_queue_put(r->q, &r->put, next_same, &at, &id, &r->err));
    desired_state(r, id, DR_DESIRED_STOP);
    struct dr_retention old = {.before = dr_wall_now() + 1000, .ops = 99, .steps = 99};
    dr_fault_arm("queue.commit.before@2=error");
    assert_int_equal(dr_queue_retain(r->q, &old, &r->err), DR_IO);
    dr_fault_arm(nullptr);
    /* The operation is gone at once, so that nobody can run half of it; its steps follow. */
    assert_int_equal(old.ops, 1);
    assert_int_equal(old.steps, 0);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM operations"), 0);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM steps"), 12000);
    reopen_queue(r);
    OK(r, dr_queue_retain(r->q, &old, &r->err));
    assert_int_equal(old.ops, 0);
    assert_int_equal(old.steps, 12000);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM removals"), 0);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM steps"), 0);
    add_many(r, 1, "s1", 1);
    assert_true(put(r) > id); /* numbers are not used twice */
    assert_true(raw_int(r, "SELECT min(id) FROM steps") > 12000);
    free_rig(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_expired_archive_refuses_rollback),
        cmocka_unit_test(a_cleanup_is_on_record_before_its_step_runs_and_due_after_the_end),
        cmocka_unit_test(what_is_made_a_second_time_is_cleaned_a_second_time),
        cmocka_unit_test(late_items_of_a_repeated_step_count_once),
        cmocka_unit_test(the_audit_knows_who_did_what),
        cmocka_unit_test(tuning_is_stored_and_numbered),
        cmocka_unit_test(an_operation_says_why_nothing_moves),
        cmocka_unit_test(an_unchanged_reason_writes_nothing),
        cmocka_unit_test(a_reason_that_a_wish_cleared_is_told_again),
        cmocka_unit_test(the_version_changes_whoever_writes),
        cmocka_unit_test(retention_removes_old_ends_and_nothing_else),
        cmocka_unit_test(retention_goes_in_slices_and_a_broken_one_goes_on),
    };
    return cmocka_run_group_tests_name("queue_keep", tests, nullptr, nullptr);
}
