/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* A rollback that runs again: on request, after a failover, and with new options or a new URL. */
#include <sys/wait.h>

#include "base/url.h"
#include "engine/address/address.h"
#include "engine/archive_registry/certificate.h"
#include "engine/queue_help.h"

static int set_up(void **state)
{
    *state = make_rig();
    return 0;
}

static int tear_down(void **state)
{
    free_rig(*state);
    return 0;
}

static enum dr_code ask(struct rig *r, int64_t op, const char *fit, const char *url)
{
    const struct dr_rollback_order w = {.fit_json = fit, .store_url = url, .by = "ann"};
    return dr_queue_rollback(r->q, op, &w, &r->err);
}

/* A command, two erase steps and another command, all done, and their rollback asked for. */
static int64_t begin_rollback(struct rig *r)
{
    r->put.archive_days = 30;
    add(r, "a", 0)->kind = DR_STEP_COMMAND;
    add_many(r, 2, "a", 1);
    add(r, "a", 2)->kind = DR_STEP_COMMAND;
    int64_t op = put(r);
    assert_int_equal(run_all(r), 4);
    OK(r, ask(r, op, nullptr, nullptr));
    return op;
}

static void undo_step(struct rig *r, int64_t op, int n, uint64_t misfits, const char *history)
{
    struct dr_lease l;
    lease_step(r, op, n, &l);
    assert_int_equal(l.checkpoint.undo_position + l.checkpoint.undone + l.checkpoint.misfits, 0);
    OK(r, dr_queue_note_history(r->q, op, l.node, history, &r->err));
    l.checkpoint.undone = 10 - misfits;
    l.checkpoint.misfits = misfits;
    l.checkpoint.undo_position = 1;
    finish(r, &l, DR_OUT_DONE);
}

static void undo_round(struct rig *r, int64_t op, uint64_t misfits, const char *second_history)
{
    run_step(r, op, 4, DR_OUT_DONE);
    undo_step(r, op, 3, misfits, "first");
    undo_step(r, op, 2, 0, second_history);
}

static void test_misfits_block_the_result_but_no_other_step(void **state)
{
    struct rig *r = *state;
    int64_t op = begin_rollback(r);
    struct dr_rollback_run run;
    uint32_t count = 0;
    undo_round(r, op, 3, "first");
    run_step(r, op, 1, DR_OUT_DONE);
    const struct dr_op seen = op_of(r, op);
    assert_true(dr_op_is_incomplete(&seen) && seen.ended_at != 0);
    assert_int_equal(seen.items_undone, 17);
    assert_int_equal(seen.items_misfit, 3);
    expect_op(r, op, DR_O_ROLLBACK_BLOCKED);
    expect_idle(r, true);
    OK(r, dr_queue_rollbacks(r->q, op, 0, &run, 1, &count, &r->err));
    assert_string_equal(run.result, "blocked");
    OK(r, dr_queue_archive_expire(r->q, op, "ann", &r->err));
    assert_int_equal(ask(r, op, nullptr, nullptr), DR_REFUSED);
}

static void test_another_round_counts_from_zero_and_skips_preparations(void **state)
{
    struct rig *r = *state;
    int64_t op = begin_rollback(r);
    undo_round(r, op, 3, "first");
    run_step(r, op, 1, DR_OUT_DONE);
    raw_exec(r, "UPDATE operations SET archive_until=4102444800000");
    OK(r, ask(r, op, nullptr, nullptr));
    reopen_queue(r);
    expect_op(r, op, DR_O_ROLLING_BACK);
    assert_int_equal(op_of(r, op).items_misfit, 0);
    undo_round(r, op, 0, "first");
    expect_op(r, op, DR_O_ROLLED_BACK);
    assert_int_equal(op_of(r, op).items_undone, 20);
    assert_int_equal(op_of(r, op).undo_round, 1);
    assert_int_equal(op_of(r, op).archive_until, 4102444800000);
    expect_counts_agree(r);
}

static void test_a_failover_repeats_the_steps_that_were_already_undone(void **state)
{
    struct rig *r = *state;
    int64_t op = begin_rollback(r);
    undo_round(r, op, 0, "second");
    reopen_queue(r);
    run_step(r, op, 1, DR_OUT_DONE);
    expect_op(r, op, DR_O_ROLLING_BACK);
    undo_round(r, op, 0, "first");
    expect_op(r, op, DR_O_ROLLED_BACK);
    assert_int_equal(op_of(r, op).items_undone, 20);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM rollbacks WHERE ended_at>0"), 1);
    expect_counts_agree(r);
}

static void test_the_last_step_looks_at_the_nodes_that_are_done(void **state)
{
    struct rig *r = *state;
    struct dr_lease l;
    char node[DR_NAME_BYTES] = "";
    add(r, "a", 0);
    add(r, "b", 1);
    int64_t op = put(r);
    assert_int_equal(run_all(r), 2);
    OK(r, ask(r, op, nullptr, nullptr));
    undo_step(r, op, 2, 0, "first");
    OK(r, dr_queue_next_restored_node(r->q, op, node, &r->err));
    assert_string_equal(node, "");
    lease_step(r, op, 1, &l);
    OK(r, dr_queue_next_restored_node(r->q, op, node, &r->err));
    assert_string_equal(node, "b");
    OK(r, dr_queue_note_history(r->q, op, node, "second", &r->err));
    OK(r, dr_queue_next_restored_node(r->q, op, node, &r->err));
    assert_string_equal(node, "");
    finish(r, &l, DR_OUT_DONE);
    assert_int_equal(run_all(r), 2);
    expect_op(r, op, DR_O_ROLLED_BACK);
}

static void test_a_node_that_keeps_changing_ends_the_rounds(void **state)
{
    struct rig *r = *state;
    struct dr_lease l;
    int64_t op = begin_rollback(r);
    undo_round(r, op, 0, "second");
    run_step(r, op, 1, DR_OUT_DONE);
    while (op_of(r, op).undo_round < 8) {
        undo_round(r, op, 0, "second");
    }
    run_step(r, op, 4, DR_OUT_DONE);
    undo_step(r, op, 3, 0, "first");
    lease_step(r, op, 2, &l);
    assert_int_equal(dr_queue_note_history(r->q, op, l.node, "second", &r->err), DR_CONFLICT);
    finish(r, &l, DR_OUT_QUARANTINE);
    OK(r, ask(r, op, nullptr, nullptr));
    undo_round(r, op, 0, "first");
    expect_op(r, op, DR_O_ROLLED_BACK);
}

static void test_new_options_in_mid_round_apply_to_every_step(void **state)
{
    struct rig *r = *state;
    struct dr_undo_facts facts;
    int64_t op = begin_rollback(r);
    run_step(r, op, 4, DR_OUT_DONE);
    undo_step(r, op, 3, 10, "first");
    OK(r, ask(r, op, "{\"drop_column\":[\"a\"]}", "sqlite:/moved"));
    undo_step(r, op, 2, 0, "first");
    run_step(r, op, 1, DR_OUT_DONE);
    undo_round(r, op, 0, "first");
    expect_op(r, op, DR_O_ROLLED_BACK);
    assert_string_equal(op_of(r, op).store_url, "sqlite:/moved");
    OK(r, dr_queue_undo_facts(r->q, op, &facts, &r->err));
    assert_true(dr_fit_drops(&(struct dr_fit_location){facts.fit, "main", "t", nullptr}, "a"));
    json_decref(facts.fit);
}

static void test_a_refused_rollback_stores_no_url(void **state)
{
    struct rig *r = *state;
    r->put.is_irreversible = true;
    add(r, "a", 0)->rollback_query = nullptr;
    int64_t op = put(r);
    assert_int_equal(run_all(r), 1);
    assert_int_equal(ask(r, op, nullptr, "sqlite:/moved"), DR_REFUSED);
    assert_string_equal(op_of(r, op).store_url, "sqlite:/data");
}

static void test_a_rollback_without_an_archive_is_not_repeated(void **state)
{
    struct rig *r = *state;
    add(r, "a", 0)->kind = DR_STEP_COMMAND;
    int64_t op = put(r);
    assert_int_equal(run_all(r), 1);
    OK(r, ask(r, op, nullptr, nullptr));
    assert_int_equal(run_all(r), 1);
    assert_int_equal(ask(r, op, nullptr, nullptr), DR_REFUSED);
    expect_op(r, op, DR_O_ROLLED_BACK);
}

static void test_only_the_login_may_differ_in_the_same_place(void **state)
{
    static const struct {
        const char *a, *b;
        bool is_same;
    } cases[] = {
        {"postgres://a:1@h/shop", "postgresql://b:2@h/shop?sslmode=require", true},
        {"redis://:1@h:1/0", "redis://h:1/0?password_env=P", true},
        {"mysql://a@h/shop?socket=/a", "mysql://a:2@h/shop?socket=/a&read_timeout=9", true},
        {"mysql://a@h/shop?socket=/a", "mysql://a@h/shop?socket=/b", false},
        {"postgres://a@h/shop", "postgres://a@h/shop?host=/run", false},
        {"postgres://a@h/shop", "postgres://a@h/other", false},
        {"postgres://a@h", "postgres://b@h", false},
        {"postgres://a@h:1/shop", "postgres://a@h:2/shop", false},
        {"postgres://a@h/shop", "mysql://a@h/shop", false},
        {"redis://h/0", "redis://h/1", false},
        {"sqlite:/a.db", "sqlite:/b.db", false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(dr_url_is_same_location(cases[i].a, cases[i].b), cases[i].is_same);
        assert_int_equal(dr_url_is_same_location(cases[i].b, cases[i].a), cases[i].is_same);
    }
    assert_true(dr_identity_shares_word("a bc", "x bc y"));
    assert_false(dr_identity_shares_word("a bc ", " b abc"));
    assert_false(dr_identity_shares_word("", ""));
}

static void test_the_most_exact_option_wins(void **state)
{
    json_t *fit = json_loads("{\"rename_column\": {\"t.a\": \"y\", \"a\": \"x\", \"s.t.a\": \"z\"},"
                             " \"rename_table\": {\"t\": \"u\"}, \"drop_column\": [\"tt.a\"]}",
                             0, nullptr);
    struct rig *r = *state;
    OK(r, dr_fit_check(fit, &r->err));
    assert_string_equal(dr_fit_column_name(&(struct dr_fit_location){fit, "s", "t", nullptr}, "a"),
                        "z");
    assert_string_equal(dr_fit_column_name(&(struct dr_fit_location){fit, "r", "t", nullptr}, "a"),
                        "y");
    assert_string_equal(dr_fit_column_name(&(struct dr_fit_location){fit, "s", "u", nullptr}, "a"),
                        "x");
    assert_null(dr_fit_table_name(&(struct dr_fit_location){fit, "s", "tt", nullptr}));
    assert_false(dr_fit_drops(&(struct dr_fit_location){fit, "s", "t", nullptr}, "a"));
    json_decref(fit);
}

constexpr int AMENDMENTS = 30;

static bool amend_often(const char *dir, int first)
{
    struct dr_queue *q = nullptr;
    struct dr_err err = {};
    enum dr_code rc = open_at(dir, true, &q, &err);
    for (int i = 0; rc == DR_OK && i < AMENDMENTS; i++) {
        json_t *entry = json_pack("{s:i}", "operation", first + i);
        rc = dr_certificate_amend(q, 1, entry, false, &err);
        json_decref(entry);
    }
    dr_queue_close(q);
    return rc == DR_OK;
}

static void test_restores_on_two_daemons_are_all_in_the_certificate(void **state)
{
    struct rig *r = *state;
    if (!is_on_postgres()) {
        return; /* a data folder has one owner */
    }
    json_t *facts = json_object();
    OK(r, dr_certificate_write(r->q, 1, facts, &r->err));
    json_decref(facts);
    dr_queue_close(r->q);
    const pid_t other = fork();
    if (other == 0) {
        _exit(!amend_often(r->dir, 100));
    }
    const bool is_done = amend_often(r->dir, 200);
    assert_int_equal(waitpid(other, nullptr, 0), other);
    open_queue(r);
    OK(r, dr_certificate_read(r->q, 1, &facts, &r->err));
    assert_true(is_done);
    assert_int_equal(json_array_size(json_object_get(facts, "restores")), 2 * AMENDMENTS);
    json_decref(facts);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_misfits_block_the_result_but_no_other_step),
        TEST(test_another_round_counts_from_zero_and_skips_preparations),
        TEST(test_a_failover_repeats_the_steps_that_were_already_undone),
        TEST(test_the_last_step_looks_at_the_nodes_that_are_done),
        TEST(test_a_node_that_keeps_changing_ends_the_rounds),
        TEST(test_new_options_in_mid_round_apply_to_every_step),
        TEST(test_a_refused_rollback_stores_no_url),
        TEST(test_a_rollback_without_an_archive_is_not_repeated),
        TEST(test_only_the_login_may_differ_in_the_same_place),
        TEST(test_the_most_exact_option_wins),
        TEST(test_restores_on_two_daemons_are_all_in_the_certificate),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
