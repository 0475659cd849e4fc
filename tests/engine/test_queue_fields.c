/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The queue decides by fields, whatever the sentences say, and converts the sentences of older
 * versions once. */
#include "base/json_scan.h"
#include "engine/operation/explain.h"
#include "engine/operation/show.h"
#include "engine/queue/outcome.h"
#include "engine/queue_old.h"

/* wording: stored by 0.2.0 */
#define OLD_REWRITTEN "some keys were rewritten during every pass, and were left"
#define OLD_CLEANUP "cleanup: failed and left alone"

static uint64_t late_of(struct rig *r, int64_t op)
{
    uint64_t late = 0;
    OK(r, dr_queue_late(r->q, op, &late, &r->err));
    return late;
}

static bool has_rewritten_keys(struct rig *r, int64_t op)
{
    bool has = false;
    OK(r, dr_queue_has_note(r->q, op, DR_NOTE_KEYS_REWRITTEN, &has, &r->err));
    return has;
}

static bool is_cleanup(struct rig *r, int64_t op)
{
    struct dr_rollback_run run;
    uint32_t count = 0;
    OK(r, dr_queue_rollbacks(r->q, op, 0, &run, 1, &count, &r->err));
    assert_int_equal(count, 1);
    assert_string_equal(run.trigger, "person");
    return run.is_cleanup;
}

static uint64_t count_events(struct rig *r, int64_t op, enum dr_audit_type type, int64_t step_id,
                             const char *tag)
{
    const struct dr_audit_event event = {.type = type, .step_id = step_id, .tag = tag};
    uint64_t count = 0;
    OK(r, dr_queue_count_events(r->q, op, &event, &count, &r->err));
    return count;
}

static int64_t put_two_steps(struct rig *r)
{
    add_many(r, 2, "s1", 1);
    return put(r);
}

/* --- new folders --- */

static void facts_survive_any_wording(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    const int64_t op = put_two_steps(r);
    OK(r, dr_queue_note_late(r->q, op, 1, 5, &r->err));
    OK(r, dr_queue_note(r->q, op, DR_NOTE_KEYS_REWRITTEN, "keys kept changing", &r->err));
    OK(r, dr_queue_rollback_as_cleanup(r->q, op, "ann", "abandoned", &r->err));
    raw_exec(r, "UPDATE audit SET by='x', what='99 other words'");
    reopen_queue(r);

    assert_int_equal(late_of(r, op), 5);
    assert_true(has_rewritten_keys(r, op));
    assert_true(is_cleanup(r, op));
    assert_int_equal(raw_int(r, "SELECT count(*) FROM sqlite_master WHERE type='trigger'"), 0);
    free_rig(r);
}

/* wording: input that resembles what 0.2.0 stored */
static void write_lookalikes(struct rig *r, int64_t op)
{
    OK(r,
       dr_queue_audit(r->q, op, "verify step 1", "5 late items are left to the next run", &r->err));
    OK(r, dr_queue_audit(r->q, op, "drover", "recovery: step 1 put back", &r->err));
    OK(r, dr_queue_note(r->q, op, DR_NOTE_PLAIN, OLD_REWRITTEN, &r->err));
    OK(r, dr_queue_set_desired_state(r->q, op, DR_DESIRED_PAUSE, "ann@host",
                                     "drift: 5 items are deleted", &r->err));
    assert_int_equal(op_of(r, op).pause_cause, DR_CAUSE_USER);
    OK(r,
       dr_queue_set_desired_state(r->q, op, DR_DESIRED_ROLLBACK, "ann@host", OLD_CLEANUP, &r->err));
}

static void text_that_looks_like_an_old_sentence_decides_nothing(void **state)
{
    (void)state;
    for (int is_upgraded = 0; is_upgraded < 2; is_upgraded++) {
        struct rig *r = make_rig();
        r->put.is_atomic = true;
        const int64_t op = put_two_steps(r);
        if (is_upgraded) {
            downgrade_to_4(r);
            open_queue(r);
        }
        write_lookalikes(r, op);
        reopen_queue(r);

        assert_int_equal(late_of(r, op), 0);
        assert_int_equal(count_events(r, op, DR_AUDIT_RECOVERY_RETRY, 1, nullptr), 0);
        assert_false(has_rewritten_keys(r, op));
        assert_false(is_cleanup(r, op));
        free_rig(r);
    }
}

static void a_note_gains_its_code_and_never_loses_it(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    const int64_t op = put_two_steps(r);
    const int64_t other = put_two_steps(r);
    OK(r, dr_queue_note(r->q, op, DR_NOTE_PLAIN, "the same words", &r->err));
    OK(r, dr_queue_note(r->q, op, DR_NOTE_KEYS_REWRITTEN, "the same words", &r->err));
    OK(r, dr_queue_note(r->q, op, DR_NOTE_PLAIN, "the same words", &r->err));

    assert_true(has_rewritten_keys(r, op));
    assert_false(has_rewritten_keys(r, other));
    assert_int_equal(raw_int(r, "SELECT count(*) FROM notes"), 1);
    free_rig(r);
}

/* --- old folders --- */

/* What 0.2.0 writes, with its statements. Operation 1 has the real sentences. Operations 2 and 3
 * have text from users that resembles them. */
/* wording: stored by 0.2.0 */
static const char old_rows[] =
    "INSERT INTO audit(op_id, at, by, what) VALUES"
    " (1, 1, 'verify step 1', '5 late items are left to the next run'),"
    " (1, 1, 'verify step 12', '5000000000 late items are left to the next run'),"
    " (1, 1, 'verify step 1', '7 late items are left to the next run'),"
    " (1, 1, 'drover', 'recovery: step 12 put back'),"
    " (1, 1, 'ann@host', 'recovery: step 12 put back'),"
    " (1, 1, 'drover', 'recovery: step 1 put back'),"
    " (1, 1, 'drover', 'status records are final (mark fedcba9876543210)'),"
    " (2, 1, 'verify step 3@host', '9 late items are left to the next run'),"
    " (2, 1, 'ann@host', 'pause: 9 late items are left to the next run'),"
    " (2, 1, 'ann@host', 'pause: recovery: step 3 put back'),"
    " (2, 1, 'ann@host', 'recovery: step 3 put back by hand'),"
    " (2, 1, 'ann@host', 'status records are final (mark fedcba9876543210)');"
    "INSERT OR IGNORE INTO notes(op_id, text) VALUES (1, '" OLD_REWRITTEN "'),"
    " (2, 'left keys, for example " OLD_REWRITTEN "');"
    "INSERT INTO rollbacks(op_id, trigger, by, reason, to_step, started_at, steps, undone_before)"
    " VALUES (1, 'person', 'ann@host', '" OLD_CLEANUP "', 0, 1, 0, 0),"
    " (2, 'person', 'ann@host', 'cleanup: not needed any more', 0, 1, 0, 0),"
    " (3, 'person', 'ann@host', '" OLD_CLEANUP "', 0, 1, 0, 0);"
    "UPDATE operations SET wish=2, wish_by='drover', wish_reason='max_items reached: 5 items are"
    " deleted, 5 are allowed', waiting='' WHERE id=1;"
    "UPDATE operations SET wish=2, wish_by='ann@host', wish_reason='drift: 5 items are deleted',"
    " waiting='' WHERE id=2;"
    "UPDATE operations SET waiting='quiet hours until 2026-11-21T05:00:00.000Z' WHERE id=3;"
    "UPDATE operations SET waiting='drift: redis drift:6379: PING took 80 ms' WHERE id=4;";

static struct rig *make_old_rig(void)
{
    struct rig *r = make_rig();
    for (int op = 1; op <= 4; op++) {
        r->put.is_atomic = op <= 2;
        (void)put_two_steps(r);
    }
    downgrade_to_4(r);
    return r;
}

static void expect_converted(struct rig *r)
{
    assert_int_equal(late_of(r, 1), 5000000007);
    assert_int_equal(late_of(r, 2), 0);
    assert_int_equal(count_events(r, 1, DR_AUDIT_RECOVERY_RETRY, 12, nullptr), 2);
    assert_int_equal(count_events(r, 1, DR_AUDIT_RECOVERY_RETRY, 1, nullptr), 1);
    assert_int_equal(count_events(r, 1, DR_AUDIT_STATUS_PUBLISHED, 0, "fedcba9876543210"), 1);
    assert_int_equal(count_events(r, 1, DR_AUDIT_STATUS_PUBLISHED, 0, "fedcba9876543211"), 0);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM audit WHERE op_id<>1 AND event IS NOT ''"),
                     0);
    assert_true(has_rewritten_keys(r, 1));
    assert_false(has_rewritten_keys(r, 2));
    assert_true(is_cleanup(r, 1));
    assert_false(is_cleanup(r, 2));
    assert_false(is_cleanup(r, 3));
    assert_int_equal(op_of(r, 1).pause_cause, DR_CAUSE_MAX_ITEMS);
    assert_int_equal(op_of(r, 2).pause_cause, DR_CAUSE_USER);
    assert_int_equal(op_of(r, 3).waiting_cause, DR_CAUSE_QUIET_HOURS);
    assert_int_equal(op_of(r, 4).waiting_cause, DR_CAUSE_OTHER);
}

static void open_as_guest(struct rig *r)
{
    dr_queue_close(r->q);
    OK(r, dr_queue_open(r->dir, true, &r->q, &r->err));
}

static void old_sentences_are_converted_once(void **state)
{
    (void)state;
    struct rig *r = make_old_rig();
    raw_exec(r, old_rows);
    open_as_guest(r);
    expect_converted(r);

    raw_exec(
        r, "UPDATE audit SET what='x'; UPDATE notes SET text='x'; UPDATE rollbacks SET reason='x'");
    open_as_guest(r);
    expect_converted(r);
    free_rig(r);
}

static void the_sentences_of_the_first_release_are_converted(void **state)
{
    (void)state;
    struct rig *r = make_old_rig();
    raw_exec(r,
             "DROP TABLE notes; DROP TABLE scans; PRAGMA user_version=3;"
             "INSERT INTO audit(op_id, at, by, what) VALUES(1, 1, 'drover', 'recovery: step 2 put "
             "back');"
             "UPDATE operations SET wish=2, wish_by='drover', wish_reason='drift: 2,000 items are"
             " gone where the plan counted 20; look, then resume' WHERE id=1");
    open_queue(r);

    assert_int_equal(count_events(r, 1, DR_AUDIT_RECOVERY_RETRY, 2, nullptr), 1);
    assert_int_equal(op_of(r, 1).pause_cause, DR_CAUSE_DRIFT);
    assert_int_equal(run_all(r), 6);
    free_rig(r);
}

static void expect_version_4(struct rig *r)
{
    assert_int_equal(raw_int(r, "PRAGMA user_version"), 4);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM pragma_table_info('audit')"), 5);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM sqlite_master WHERE type='trigger'"), 0);
}

static void an_upgrade_that_is_killed_or_fails_changes_nothing(void **state)
{
    (void)state;
    struct rig *r = make_old_rig();
    raw_exec(r, old_rows);
    kill_during_open(r, "queue.migrate.altered=kill");
    expect_version_4(r);
    kill_during_open(r, "queue.migrate.converted=kill");
    expect_version_4(r);
    dr_fault_arm("queue.migrate.converted=error");
    assert_int_equal(dr_queue_open(r->dir, true, &r->q, &r->err), DR_IO);
    dr_fault_arm(nullptr);
    expect_version_4(r);

    open_as_guest(r);
    expect_converted(r);
    free_rig(r);
}

#define ALL_COLUMNS                                                                                \
    "SELECT t.name AS owner, c.* FROM sqlite_master t, pragma_table_info(t.name) c "               \
    "WHERE t.type = 'table' AND t.name <> 'fresh'"

static void a_new_file_has_the_columns_of_an_upgraded_one(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    raw_exec(r, "CREATE TABLE fresh AS " ALL_COLUMNS);
    downgrade_to_4(r);
    open_as_guest(r);

    assert_int_equal(
        raw_int(r, "SELECT count(*) FROM (" ALL_COLUMNS " EXCEPT SELECT * FROM fresh)"), 0);
    assert_int_equal(
        raw_int(r, "SELECT count(*) FROM (SELECT * FROM fresh EXCEPT " ALL_COLUMNS ")"), 0);
    free_rig(r);
}

/* --- answers --- */

static const char *name_at(const json_t *j, const char *key)
{
    const json_t *value = json_object_get(j, key);
    assert_true(json_is_string(value) || json_is_null(value));
    return json_is_null(value) ? "null" : json_string_value(value);
}

/* `expected` is "CAUSE BRAKE ERROR_CODE", in the answers of both status and explain. */
static void expect_cause(struct rig *r, int64_t op_id, const char *expected)
{
    OK(r, dr_queue_flush(r->q, &r->err));
    const struct dr_op op = op_of(r, op_id);
    json_t *answer[2] = {dr_show_op_json(r->q, &op)};
    OK(r, dr_explain_op_json(r->q, &op, &answer[1], &r->err));
    for (int i = 0; i < 2; i++) {
        char found[128];
        (void)snprintf(found, sizeof found, "%s %s %s", name_at(answer[i], "cause"),
                       name_at(answer[i], "brake"), name_at(answer[i], "error_code"));
        assert_string_equal(found, expected);
        json_decref(answer[i]);
    }
}

static void fail_step(struct rig *r, enum dr_outcome outcome, enum dr_code code)
{
    const struct dr_finish f = {
        .outcome = outcome, .error = "words", .error_code = code, .next_attempt_at = INT64_MAX};
    struct dr_lease l;
    (void)sweep_late(r);
    assert_true(lease(r, &l));
    OK(r, dr_queue_finish(r->q, &l, &f, true, &r->err));
    dr_lease_fini(&l);
}

static void answers_say_why_an_operation_waits_or_is_paused(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    const int64_t op = put_two_steps(r);
    expect_cause(r, op, "null null null");
    dr_queue_waiting(r->q, op, &(struct dr_waiting){DR_CAUSE_BRAKE, DR_BRAKE_VACUUM, "words"});
    expect_cause(r, op, "brake vacuum null");
    dr_queue_waiting(r->q, op, &(struct dr_waiting){DR_CAUSE_BRAKE, DR_BRAKE_FORK, "words"});
    expect_cause(r, op, "brake fork null");
    dr_queue_waiting(r->q, op,
                     &(struct dr_waiting){.cause = DR_CAUSE_QUIET_HOURS, .reason = "words"});
    expect_cause(r, op, "quiet_hours null null");
    OK(r, dr_queue_pause_at_limit(r->q, op, DR_CAUSE_MAX_ITEMS, "words", &r->err));
    reopen_queue(r);
    expect_cause(r, op, "max_items null null");
    desired_state(r, op, DR_DESIRED_RUN);
    expect_cause(r, op, "null null null");
    desired_state(r, op, DR_DESIRED_PAUSE);
    expect_cause(r, op, "user null null");
    desired_state(r, op, DR_DESIRED_STOP);
    expect_cause(r, op, "null null null");
    free_rig(r);
}

static void answers_give_the_code_of_a_failing_step(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    const int64_t op = put(r);
    uint64_t count = 0;
    fail_step(r, DR_OUT_RETRY, DR_BRAKED);
    expect_cause(r, op, "hold null null");
    fail_step(r, DR_OUT_RETRY, DR_UNREACHABLE);
    expect_cause(r, op, "retry null UNREACHABLE");
    fail_step(r, DR_OUT_QUARANTINE, DR_DENIED);
    expect_cause(r, op, "quarantine null DENIED");
    desired_state(r, op, DR_DESIRED_ROLLBACK);
    fail_step(r, DR_OUT_QUARANTINE, DR_CORRUPT);
    expect_cause(r, op, "quarantine null CORRUPT");
    const struct dr_step step = step_of(r, op, 1);
    json_t *shown = dr_show_step_json(&step);
    assert_string_equal(name_at(shown, "last_error_code"), "CORRUPT");
    json_decref(shown);

    OK(r, dr_queue_retry(r->q, op, 0, nullptr, "ann", &count, &r->err));
    assert_int_equal(run_all(r), 1);
    expect_cause(r, op, "null null null");
    assert_int_equal(step_of(r, op, 1).last_error_code, DR_OK);
    free_rig(r);
}

static void the_owner_is_recognized_by_the_last_field_of_its_lock(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_queue *guest = nullptr;
    struct dr_owner owner;
    OK(r, dr_queue_open(r->dir, true, &guest, &r->err));
    dr_queue_announce_op(r->q, 7);
    dr_queue_owner(guest, &owner);
    assert_true(owner.op_id == 7 && !owner.is_daemon);
    reopen_queue(r);
    dr_queue_announce_daemon(r->q, nullptr);
    dr_queue_owner(guest, &owner);
    assert_true(owner.op_id == 0 && owner.is_daemon && owner.url[0] == '\0');
    reopen_queue(r);
    dr_queue_announce_daemon(r->q, "http://h/, operation 9");
    dr_queue_owner(guest, &owner);
    assert_true(owner.op_id == 0 && owner.is_daemon);
    assert_string_equal(owner.url, "http://h/, operation 9");
    dr_queue_close(guest);
    free_rig(r);
}

/* --- commands --- */

static void a_command_is_recognized_by_its_key_in_any_layout(void **state)
{
    static const char *const with_key[] = {
        "{\"do\":\"restore\"}",
        " {\n \"do\" : \"restore\" }",
        "{\"a\":[1,{\"b\":\"}\"}],\"do\":1}",
        "{\"a\":\"\\\\\",\"do\":1}",
        "{\"do\":\"rest",
    };
    static const char *const without_key[] = {
        nullptr,
        "",
        "{",
        "{\"do",
        "{\"do\"",
        "{\"a\\",
        "{\"done\":1}",
        "{\"d\":1}",
        "{\"a\":\"do\"}",
        "{\"a\":{\"do\":1}}",
        "{\"a\":\"\\\",\\\"do\\\":\"}",
        "[{\"do\":1}]",
        "{\"a\":1}\n{\"do\":1}",
        "SELECT '{\"do\":1}'",
    };
    (void)state;
    for (size_t i = 0; i < sizeof with_key / sizeof with_key[0]; i++) {
        assert_true(dr_json_scan_has_key(with_key[i], "do"));
    }
    for (size_t i = 0; i < sizeof without_key / sizeof without_key[0]; i++) {
        assert_false(dr_json_scan_has_key(without_key[i], "do"));
    }
}

/* An irreversible operation can be rolled back only if a store has something to undo. */
static void only_a_store_command_makes_an_irreversible_operation_undoable(void **state)
{
    static const struct {
        const char *rollback;
        enum dr_code code;
    } cases[] = {
        {" { \"do\" : \"nothing\" }", DR_REFUSED},
        {"{\"action\":\"rename\",\"table\":\"do\"}", DR_OK},
        {"{\"action\":\"rename\"}\n{\"action\":\"rename\"}", DR_OK},
        {"ALTER TABLE a RENAME TO b", DR_OK},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct rig *r = make_rig();
        r->put.is_irreversible = true;
        add(r, "s1", 1)->rollback_query = cases[i].rollback;
        add(r, "s1", 2)->rollback_query = nullptr;
        const int64_t op = put(r);
        run_step(r, op, 1, DR_OUT_DONE);
        assert_int_equal(
            dr_queue_set_desired_state(r->q, op, DR_DESIRED_ROLLBACK, "ann", "", &r->err),
            cases[i].code);
        free_rig(r);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(facts_survive_any_wording),
        cmocka_unit_test(text_that_looks_like_an_old_sentence_decides_nothing),
        cmocka_unit_test(a_note_gains_its_code_and_never_loses_it),
        cmocka_unit_test(old_sentences_are_converted_once),
        cmocka_unit_test(the_sentences_of_the_first_release_are_converted),
        cmocka_unit_test(an_upgrade_that_is_killed_or_fails_changes_nothing),
        cmocka_unit_test(a_new_file_has_the_columns_of_an_upgraded_one),
        cmocka_unit_test(answers_say_why_an_operation_waits_or_is_paused),
        cmocka_unit_test(answers_give_the_code_of_a_failing_step),
        cmocka_unit_test(the_owner_is_recognized_by_the_last_field_of_its_lock),
        cmocka_unit_test(a_command_is_recognized_by_its_key_in_any_layout),
        cmocka_unit_test(only_a_store_command_makes_an_irreversible_operation_undoable),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
