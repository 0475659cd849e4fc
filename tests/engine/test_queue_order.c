/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick tsan threads */
/* The promises of queue/ about which step is leased next: priorities, stages, waits and limits. */
#include "engine/queue_help.h"

static void operations_go_by_priority_then_age_and_steps_by_priority_then_id(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 3, "s1", 1);
    r->step[2].priority = 5;
    int64_t old = put(r);
    add_many(r, 1, "s1", 1);
    int64_t young = put(r);
    r->put.priority = 9;
    add_many(r, 1, "s1", 1);
    int64_t urgent = put(r);
    r->put.priority = -1;
    add_many(r, 1, "s1", 1);
    int64_t idle = put(r);
    run_step(r, urgent, 1, DR_OUT_DONE);
    run_step(r, old, 3, DR_OUT_DONE);
    run_step(r, old, 1, DR_OUT_DONE);
    OK(r, dr_queue_tune(r->q, idle, "{}", 3, "bob@host", &r->err));
    run_step(r, idle, 1, DR_OUT_DONE);
    run_step(r, old, 2, DR_OUT_DONE);
    run_step(r, young, 1, DR_OUT_DONE);
    expect_no_lease(r);
    free_rig(r);
}

static void a_stage_opens_when_all_lower_ones_are_processed(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_lease a;
    struct dr_lease b;
    add(r, "s2", 4)->priority = 99;
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    assert_int_equal(op_of(r, id).stage, 1);
    assert_int_equal(step_of(r, id, 1).waits_for_stage, 1);
    lease_step(r, id, 2, &a);
    lease_step(r, id, 3, &b);
    expect_no_lease(r);
    finish(r, &a, DR_OUT_DONE);
    expect_no_lease(r);
    finish(r, &b, DR_OUT_RETRY); /* waiting keeps the stage open too */
    expect_no_lease(r);
    assert_int_equal(sweep_late(r), 1);
    run_step(r, id, 3, DR_OUT_DONE);
    assert_int_equal(op_of(r, id).stage, 4);
    assert_string_equal(step_of(r, id, 1).waits_because, "");
    assert_int_equal(step_of(r, id, 1).waits_for_stage, -1);
    run_step(r, id, 1, DR_OUT_DONE);
    expect_op(r, id, DR_O_DONE);
    free_rig(r);
}

static void a_step_waits_for_the_one_it_names(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_lease l;
    add_many(r, 4, "s1", 1);
    r->step[1].wait_for = 1;
    r->step[2].wait_for = 1;
    r->step[3].wait_for = 3;
    int64_t id = put(r);
    lease_step(r, id, 1, &l);
    expect_no_lease(r);
    assert_int_equal(step_of(r, id, 2).waits_for_step, step_of(r, id, 1).id);
    expect_step(r, id, 1, DR_S_LEASED);
    finish(r, &l, DR_OUT_RELEASE);
    run_step(r, id, 1, DR_OUT_DONE);
    run_step(r, id, 2, DR_OUT_DONE);
    lease_step(r, id, 3, &l);
    expect_no_lease(r);
    finish(r, &l, DR_OUT_DONE);
    run_step(r, id, 4, DR_OUT_DONE);
    free_rig(r);
}

static void a_node_takes_no_more_steps_than_its_limit(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_lease a;
    struct dr_lease b;
    struct dr_lease c;
    r->rules.per_node_default = 1;
    add_many(r, 3, "s1", 1);
    add_many(r, 3, "s2", 1);
    int64_t first = put(r);
    add_many(r, 2, "s1", 1);
    int64_t second = put(r);
    lease_step(r, first, 1, &a);
    lease_step(r, first, 4, &b);
    expect_no_lease(r); /* the second operation uses the same node of the same store */
    r->put.store_url = "sqlite:/other";
    add_many(r, 1, "s1", 1);
    int64_t elsewhere = put(r);
    lease_step(r, elsewhere, 1, &c);
    finish(r, &c, DR_OUT_DONE);
    finish(r, &a, DR_OUT_RELEASE);
    OK(r, dr_queue_tune(r->q, first, "{\"per_node\":2}", 0, "bob@host", &r->err));
    lease_step(r, first, 1, &a);
    lease_step(r, first, 2, &c);
    finish(r, &b, DR_OUT_DONE);
    lease_step(r, first, 5, &b);
    finish(r, &a, DR_OUT_DONE);
    finish(r, &b, DR_OUT_DONE);
    finish(r, &c, DR_OUT_DONE);
    assert_int_equal(run_all(r), 4);
    expect_op(r, second, DR_O_DONE);
    free_rig(r);
}

static void per_node_of_the_tuning_at_put_counts(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_lease l[3];
    r->rules.per_node_default = 1;
    r->put.tuning_json = "{\"per_node\":2}";
    add_many(r, 4, "s1", 1);
    int64_t id = put(r);
    lease_step(r, id, 1, &l[0]);
    lease_step(r, id, 2, &l[1]);
    expect_no_lease(r);
    finish(r, &l[0], DR_OUT_DONE);
    finish(r, &l[1], DR_OUT_DONE);
    free_rig(r);
}

static void several_steps_that_one_call_leases_count_once_for_their_node(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_lease l[3];
    r->rules.per_node_default = 1;
    r->put.tuning_json = "{\"per_node\":2}";
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    OK(r, dr_queue_tune(r->q, id, "{\"per_node\":1}", 0, "bob@host", &r->err));
    uint32_t count = 0;
    OK(r, dr_queue_lease(r->q, &r->rules, l, 3, &count, &r->err));
    assert_int_equal(count, 2);
    finish(r, &l[0], DR_OUT_DONE);
    finish(r, &l[1], DR_OUT_DONE);
    expect_op(r, id, DR_O_DONE);
    free_rig(r);
}

static void lanes_limit_the_steps_of_an_operation_over_all_nodes(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_lease a;
    struct dr_lease b;
    r->put.tuning_json = "{\"per_node\":2,\"lanes\":1}";
    add_many(r, 2, "s1", 1);
    add_many(r, 2, "s2", 1);
    int64_t id = put(r);
    lease_step(r, id, 1, &a);
    expect_no_lease(r); /* s2 is free, but the operation has its one step */
    r->put.tuning_json = nullptr;
    add_many(r, 1, "s2", 1);
    int64_t other = put(r);
    lease_step(r, other, 1, &b); /* the limit is not the node's */
    finish(r, &b, DR_OUT_DONE);
    finish(r, &a, DR_OUT_RELEASE);
    lease_step(r, id, 1, &a);
    expect_no_lease(r);
    OK(r, dr_queue_tune(r->q, id, "{\"per_node\":2,\"lanes\":2}", 0, "bob@host", &r->err));
    lease_step(r, id, 2, &b);
    expect_no_lease(r);
    finish(r, &a, DR_OUT_DONE);
    finish(r, &b, DR_OUT_DONE);
    free_rig(r);
}

static void lanes_also_limit_a_call_that_may_lease_several_steps(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    r->put.tuning_json = "{\"per_node\":2,\"lanes\":2}";
    add_many(r, 2, "s2", 1);
    int64_t id = put(r);
    struct dr_lease l[3];
    uint32_t count = 0;
    OK(r, dr_queue_tune(r->q, id, "{\"per_node\":2,\"lanes\":1}", 0, "bob@host", &r->err));
    OK(r, dr_queue_lease(r->q, &r->rules, l, 3, &count, &r->err));
    assert_int_equal(count, 1);
    finish(r, &l[0], DR_OUT_DONE);
    OK(r, dr_queue_tune(r->q, id, "{\"per_node\":2}", 0, "bob@host", &r->err));
    assert_int_equal(run_all(r), 1);
    expect_op(r, id, DR_O_DONE);
    free_rig(r);
}

static bool start_only_on(void *arg, int64_t op_id, const char *store_url, const char *node)
{
    assert_true(op_id > 0);
    assert_string_equal(store_url, "sqlite:/data");
    return strcmp(node, arg) == 0;
}

static void the_owner_may_hold_back_a_node(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    char node[] = "s2";
    r->rules.may_start = start_only_on;
    r->rules.may_start_arg = node;
    add_many(r, 2, "s1", 1);
    add_many(r, 1, "s2", 1);
    int64_t id = put(r);
    run_step(r, id, 3, DR_OUT_DONE);
    expect_no_lease(r);
    node[1] = '1';
    assert_int_equal(run_all(r), 2);
    free_rig(r);
}

static void many_blocked_operations_do_not_starve_the_next(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    for (int i = 0; i < 70; i++) {
        add(r, "s1", 1);
        add(r, "s1", 2);
        int64_t id = put(r);
        run_step(r, id, 1, DR_OUT_QUARANTINE);
    }
    add_many(r, 1, "s1", 1);
    run_step(r, put(r), 1, DR_OUT_DONE);
    free_rig(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(operations_go_by_priority_then_age_and_steps_by_priority_then_id),
        cmocka_unit_test(a_stage_opens_when_all_lower_ones_are_processed),
        cmocka_unit_test(a_step_waits_for_the_one_it_names),
        cmocka_unit_test(a_node_takes_no_more_steps_than_its_limit),
        cmocka_unit_test(per_node_of_the_tuning_at_put_counts),
        cmocka_unit_test(several_steps_that_one_call_leases_count_once_for_their_node),
        cmocka_unit_test(lanes_limit_the_steps_of_an_operation_over_all_nodes),
        cmocka_unit_test(lanes_also_limit_a_call_that_may_lease_several_steps),
        cmocka_unit_test(the_owner_may_hold_back_a_node),
        cmocka_unit_test(many_blocked_operations_do_not_starve_the_next),
    };
    return cmocka_run_group_tests_name("queue_order", tests, nullptr, nullptr);
}
