/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick tsan threads=src/tables/health/nodes.c */
/* The promises of management/health.h about looking, recovering and cleaning up. */
#include "tables/health_help.h"

#define HOUR "3600000"
#define TWO_DAYS "172800000"

/* --- the queue -------------------------------------------------------------------------------- */

static void a_quiet_queue_is_healthy(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_health_report report = look(r, nullptr);
    assert_true(report.is_healthy);
    assert_int_equal(report.count, 0);
    json_t *j = dr_health_json(&report);
    assert_string_equal(json_string_value(json_object_get(j, "overall_status")), "healthy");
    assert_int_equal(json_array_size(json_object_get(j, "recommendations")), 1);
    json_decref(j);
    dr_health_report_fini(&report);
    free_rig(r);
}

static void an_operation_that_does_not_move_is_stuck(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 2, "s1", 1);
    int64_t op = put(r);
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0); /* not yet */
    struct dr_lease l;
    lease_step(r, op, 1, &l);
    age_queue(r, HOUR);
    struct dr_health_report report = look(r, nullptr);
    const struct dr_finding *f = find(&report, "stuck_operations");
    assert_non_null(f);
    assert_true(f->is_issue);
    assert_false(report.is_healthy);
    json_t *one = json_array_get(f->details, 0);
    assert_int_equal(json_integer_value(json_object_get(one, "operation")), op);
    assert_true(json_integer_value(json_object_get(one, "idle_ms")) >= 3600000);
    json_t *j = dr_health_json(&report);
    assert_string_equal(json_string_value(json_object_get(j, "overall_status")), "unhealthy");
    assert_int_equal(json_array_size(json_object_get(j, "issues")), 1);
    const json_t *issue = json_array_get(json_object_get(j, "issues"), 0);
    assert_string_equal(json_string_value(json_object_get(issue, "advice")), f->advice);
    json_decref(j);
    dr_health_report_fini(&report);
    finish(r, &l, DR_OUT_DONE); /* it moves */
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    free_rig(r);
}

static void report_waiting(struct rig *r, int64_t op, enum dr_cause cause, const char *reason)
{
    struct dr_waiting waiting = {.cause = cause};
    (void)snprintf(waiting.reason, sizeof waiting.reason, "%s", reason);
    dr_queue_waiting(r->q, op, &waiting);
    OK(r, dr_queue_flush(r->q, &r->err));
}

static void what_is_braked_or_paused_is_not_stuck(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 2, "s1", 1);
    int64_t op = put(r);
    run_step(r, op, 1, DR_OUT_RELEASE);
    age_queue(r, HOUR);
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 1);
    report_waiting(r, op, DR_CAUSE_QUIET_HOURS, "no space between these hours");
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    report_waiting(r, op, DR_CAUSE_BRAKE, "no space: replication lag 40 s, limit 10 s");
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    report_waiting(r, op, DR_CAUSE_DISK_FULL, "quiet hours filled the disk");
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 1);
    report_waiting(r, op, DR_CAUSE_NONE, "");
    desired_state(r, op, DR_DESIRED_PAUSE);
    age_queue(r, HOUR);
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    desired_state(r, op, DR_DESIRED_RUN); /* a moment ago: it shall have its time */
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    free_rig(r);
}

static void a_step_told_not_now_is_no_stall_and_one_that_fails_is(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    int64_t op = put(r);
    struct dr_lease l;
    lease_step(r, op, 1, &l);
    struct dr_finish f = {.outcome = DR_OUT_RETRY,
                          .next_attempt_at = dr_wall_now() + 60000,
                          .error = "held until tomorrow",
                          .is_braked = true};
    l.tries = 0; /* as the worker does it */
    OK(r, dr_queue_finish(r->q, &l, &f, true, &r->err));
    dr_lease_fini(&l);
    age_queue(r, HOUR);
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    raw_exec(r, "UPDATE steps SET next_attempt_at=1");
    uint64_t moved = 0;
    OK(r, dr_queue_sweep(r->q, &moved, &r->err));
    run_step(r, op, 1, DR_OUT_RETRY);
    (void)sweep_late(r);
    run_step(r, op, 1, DR_OUT_RETRY);
    report_waiting(r, op, DR_CAUSE_RETRY, "quiet hours: connection refused"); /* a node's name */
    age_queue(r, HOUR);
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 1);
    report_waiting(r, op, DR_CAUSE_QUIET_HOURS, "not before tomorrow");
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    free_rig(r);
}

static void work_that_nobody_owns_is_told(void **state)
{
    (void)state;
    struct rig *r = make_empty_rig();
    OK(r, dr_queue_open(r->dir, false, &r->q, &r->err));
    add_many(r, 1, "s1", 1);
    (void)put(r);
    assert_int_equal(count_found(r, nullptr, "owner_missing"), 0);
    age_queue(r, HOUR);
    assert_int_equal(count_found(r, nullptr, "owner_missing"), 1);
    assert_int_equal(count_found(r, nullptr, "stuck_operations"), 0);
    OK(r, dr_queue_own(r->q, &r->err));
    assert_int_equal(count_found(r, nullptr, "owner_missing"), 0);
    free_rig(r);
}

static void failed_operations_and_rollbacks_are_issues(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    int64_t op = put(r);
    run_step(r, op, 1, DR_OUT_QUARANTINE);
    struct dr_health_report report = look(r, nullptr);
    const struct dr_finding *f = find(&report, "failed_operations");
    assert_non_null(f);
    assert_true(f->is_issue);
    assert_string_equal(json_string_value(json_object_get(json_array_get(f->details, 0), "error")),
                        "it broke");
    dr_health_report_fini(&report);
    add_many(r, 1, "s1", 1);
    int64_t back = put(r);
    run_step(r, back, 1, DR_OUT_DONE);
    desired_state(r, back, DR_DESIRED_ROLLBACK);
    run_step(r, back, 1, DR_OUT_QUARANTINE);
    assert_int_equal(count_found(r, nullptr, "rollback_failures"), 1);
    assert_int_equal(count_found(r, nullptr, "failed_operations"), 1);
    free_rig(r);
}

static void a_silent_worker_is_dead_and_matters_when_there_is_work(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    dr_queue_heartbeat(r->q, "h:1", false);
    dr_queue_heartbeat(r->q, "h:2", true);
    OK(r, dr_queue_flush(r->q, &r->err));
    assert_int_equal(count_found(r, nullptr, "dead_workers"), 0);
    raw_exec(r, "UPDATE heartbeats SET seen_at=seen_at-60000");
    struct dr_health_report report = look(r, nullptr);
    assert_int_equal(find(&report, "dead_workers")->count, 1);
    assert_true(report.is_healthy);
    dr_health_report_fini(&report);
    add_many(r, 1, "s1", 1);
    (void)put(r);
    report = look(r, nullptr);
    assert_true(find(&report, "dead_workers")->is_issue);
    dr_health_report_fini(&report);
    free_rig(r);
}

/* --- recovery --------------------------------------------------------------------------------- */

static void what_can_heal_is_put_back_three_times_and_then_a_person_is_asked(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    int64_t op = put(r);
    for (int i = 0; i < 3; i++) {
        fail_after_a_retry(r, op, 1);
        json_t *did = recover(r, nullptr);
        assert_int_equal(json_array_size(json_object_get(did, "recovered")), 1);
        expect_step(r, op, 1, DR_S_CREATED);
        json_decref(did);
    }
    fail_after_a_retry(r, op, 1);
    json_t *did = recover(r, nullptr);
    assert_int_equal(json_array_size(json_object_get(did, "recovered")), 0);
    assert_int_equal(json_array_size(json_object_get(did, "needs_a_person")), 1);
    expect_step(r, op, 1, DR_S_FAILED);
    json_decref(did);
    free_rig(r);
}

static void what_cannot_heal_or_is_paused_is_left_alone(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    int64_t op = put(r);
    run_step(r, op, 1, DR_OUT_QUARANTINE); /* at its first failure */
    json_decref(recover(r, nullptr));
    expect_step(r, op, 1, DR_S_FAILED);
    add_many(r, 2, "s2", 1);
    int64_t paused = put(r);
    fail_after_a_retry(r, paused, 1);
    desired_state(r, paused, DR_DESIRED_PAUSE);
    json_decref(recover(r, nullptr));
    expect_step(r, paused, 1, DR_S_FAILED);
    desired_state(r, paused, DR_DESIRED_RUN);
    json_decref(recover(r, nullptr));
    expect_step(r, paused, 1, DR_S_CREATED);
    free_rig(r);
}

static void a_failed_rollback_is_put_back(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    int64_t op = put(r);
    run_step(r, op, 1, DR_OUT_DONE);
    desired_state(r, op, DR_DESIRED_ROLLBACK);
    run_step(r, op, 1, DR_OUT_QUARANTINE);
    json_decref(recover(r, nullptr));
    expect_step(r, op, 1, DR_S_UNDOING);
    run_step(r, op, 1, DR_OUT_DONE);
    expect_op(r, op, DR_O_ROLLED_BACK);
    free_rig(r);
}

/* --- nodes ------------------------------------------------------------------------------------ */

static void what_the_catalog_places_is_nobodys_orphan(void **state)
{
    (void)state;
    struct town *t = make_town();
    add_table(t, "users", "ready", "", "n0", "n1");
    make_shard(t, 0, "users_s0", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s1", "users", TABLE_UUID, CREATE_UUID);
    struct dr_health_report report = look(t->r, &t->world);
    assert_int_equal(report.count, 0);
    assert_int_equal(report.orphans, 0);
    dr_health_report_fini(&report);
    make_shard(t, 1, "gone_s0", "gone", OTHER_UUID, CREATE_UUID);
    report = look(t->r, &t->world);
    assert_int_equal(report.orphans, 1);
    const struct dr_finding *f = find(&report, "orphaned_resources");
    assert_false(f->is_issue);
    char *text = json_dumps(f->details, 0);
    assert_has(text, "gone_s0");
    assert_null(strstr(text, "sqlite:")); /* URLs may hold secrets */
    free(text);
    dr_health_report_fini(&report);
    free_town(t);
}

static int64_t put_table_operation(struct town *t, enum dr_desired_state w)
{
    struct rig *r = t->r;
    r->put.kind = "table.rebalance";
    r->put.request_json = "{\"kind\":\"table.rebalance\",\"operation\":\"" MOVE_UUID "\"}";
    r->put.desired_state = w;
    add_many(r, 1, "s1", 1);
    int64_t op = put(r);
    r->put.kind = "tenant.drop";
    r->put.request_json = "{\"kind\":\"tenant.drop\"}";
    r->put.desired_state = DR_DESIRED_RUN;
    return op;
}

static void what_an_operation_owns_stays_whatever_its_age(void **state)
{
    (void)state;
    static const enum dr_desired_state wishes[] = {DR_DESIRED_RUN, DR_DESIRED_PAUSE,
                                                   DR_DESIRED_UNAPPROVED};
    struct town *t = make_town();
    add_table(t, "users", "ready", "", "n0", "n1");
    make_shard(t, 0, "users_s0", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s1", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s0", "users", TABLE_UUID, MOVE_UUID); /* half a move */
    age_records(t);
    int64_t op = put_table_operation(t, DR_DESIRED_UNAPPROVED);
    for (size_t i = 0; i < sizeof wishes / sizeof wishes[0]; i++) {
        if (wishes[i] != DR_DESIRED_UNAPPROVED) {
            desired_state(t->r, op, wishes[i]);
        }
        assert_int_equal(count_found(t->r, &t->world, "orphaned_resources"), 0);
        json_decref(clean(t->r, &t->world, DR_CLEAN_CLUSTERS, false));
        assert_int_equal(
            ask_node_int(t, 1, "SELECT count(*) FROM sqlite_master WHERE name='users_s0'"), 1);
    }
    desired_state(t->r, op, DR_DESIRED_RUN);
    run_step(t->r, op, 1, DR_OUT_DONE); /* over: now it belongs to nobody */
    assert_int_equal(count_found(t->r, &t->world, "orphaned_resources"), 1);
    free_town(t);
}

static void a_shard_without_a_live_copy_is_an_issue(void **state)
{
    (void)state;
    struct town *t = make_town();
    make_shard(t, 0, "users_s0", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s1", "users", TABLE_UUID, CREATE_UUID);
    assert_int_equal(unlink(t->node[1] + strlen("sqlite:")), 0);
    add_table(t, "users", "ready", "", "n0", "n1");
    struct dr_health_report report = look(t->r, &t->world);
    assert_false(report.is_healthy);
    assert_int_equal(report.orphans, 0);
    assert_int_equal(find(&report, "unreachable_nodes")->count, 1);
    assert_int_equal(find(&report, "under_replicated")->count, 1);
    assert_int_equal(find(&report, "table_mismatch")->count, 1);
    dr_health_report_fini(&report);
    free_town(t);
}

static void a_shard_that_is_not_where_it_should_be_is_an_issue(void **state)
{
    (void)state;
    struct town *t = make_town();
    make_shard(t, 0, "users_s0", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "other_s1", "other", OTHER_UUID, CREATE_UUID);
    add_table(t, "users", "ready", "", "n0", "n1");
    struct dr_health_report report = look(t->r, &t->world);
    assert_false(report.is_healthy);
    assert_int_equal(find(&report, "table_mismatch")->count, 1);
    assert_int_equal(find(&report, "under_replicated")->count, 1);
    dr_health_report_fini(&report);
    free_town(t);
}

/* --- cleanup ---------------------------------------------------------------------------------- */

static void expect_same(json_t *dry, json_t *real)
{
    (void)json_object_del(dry, "timestamp");
    (void)json_object_del(real, "timestamp");
    assert_true(json_is_true(json_object_get(dry, "dry_run")));
    (void)json_object_del(dry, "dry_run");
    (void)json_object_del(real, "dry_run");
    if (!json_equal(dry, real)) {
        print_error("dry:  %s\nreal: %s\n", json_dumps(dry, JSON_SORT_KEYS),
                    json_dumps(real, JSON_SORT_KEYS));
        fail();
    }
    json_decref(dry);
    json_decref(real);
}

static void a_dry_run_lists_what_the_real_one_does(void **state)
{
    (void)state;
    struct town *t = make_town();
    struct rig *r = t->r;
    add_table(t, "users", "ready", "", "n0", "n1");
    make_shard(t, 0, "users_s0", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s1", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 0, "gone_s0", "gone", OTHER_UUID, CREATE_UUID); /* empty: goes */
    make_shard(t, 1, "kept_s0", "kept", OTHER_UUID, CREATE_UUID); /* holds a row: stays */
    on_node(t, 1, "INSERT INTO kept_s0 VALUES(1, 'a')");
    age_records(t);
    make_shard(t, 0, "young_s0", "young", OTHER_UUID, CREATE_UUID); /* not old enough */
    add_many(r, 1, "s1", 1);
    int64_t failed = put(r);
    run_step(r, failed, 1, DR_OUT_QUARANTINE);
    add_many(r, 1, "s1", 1);
    int64_t done = put(r);
    run_step(r, done, 1, DR_OUT_DONE);
    age_queue(r, "864000000");
    json_t *dry = clean(r, &t->world, DR_CLEAN_ALL, true);
    assert_int_equal(json_integer_value(json_object_get(dry, "resources_cleaned")), 2);
    expect_op(r, failed, DR_O_BLOCKED); /* nothing was touched */
    assert_int_equal(ask_node_int(t, 0, "SELECT count(*) FROM gone_s0"), 0);
    expect_same(dry, clean(r, &t->world, DR_CLEAN_ALL, false));
    assert_int_equal(ask_node_int(t, 0, "SELECT count(*) FROM sqlite_master WHERE name='gone_s0'"),
                     0);
    assert_int_equal(ask_node_int(t, 0, "SELECT count(*) FROM sqlite_master WHERE name='young_s0'"),
                     1);
    assert_int_equal(ask_node_int(t, 1, "SELECT count(*) FROM kept_s0"), 1);
    assert_int_equal(ask_node_int(t, 0, "SELECT count(*) FROM users_s0"), 0);
    struct dr_op op;
    assert_int_equal(dr_queue_op(r->q, done, &op, &r->err), DR_NOT_FOUND);
    free_town(t);
}

static void what_holds_rows_goes_when_it_is_retired_or_one_copy_too_many(void **state)
{
    (void)state;
    struct town *t = make_town();
    struct dr_store *s = nullptr;
    add_table(t, "users", "ready", "", "n0", "n1");
    make_shard(t, 0, "users_s0", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s1", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s0", "users", TABLE_UUID, OTHER_UUID); /* half a copy */
    on_node(t, 1, "INSERT INTO users_s0 VALUES(1, 'a')");
    make_shard(t, 0, "gone_s0", "gone", OTHER_UUID, CREATE_UUID);
    on_node(t, 0, "INSERT INTO gone_s0 VALUES(1, 'a')");
    const struct dr_shard_id id = {
        .name = "gone_s0", .table = "gone", .owner = OTHER_UUID, .operation = CREATE_UUID};
    OK(t->r, dr_store_open(t->node[0], &s, &t->r->err));
    OK(t->r, dr_shard_soft_drop(s, &id, true, &t->r->err));
    dr_store_close(s);
    age_records(t);
    json_t *did = clean(t->r, &t->world, DR_CLEAN_CLUSTERS, false);
    assert_int_equal(json_integer_value(json_object_get(did, "resources_cleaned")), 2);
    json_decref(did);
    assert_int_equal(ask_node_int(t, 1, "SELECT count(*) FROM sqlite_master WHERE name='users_s0'"),
                     0);
    assert_int_equal(ask_node_int(t, 0, "SELECT count(*) FROM drover_shards"), 1);
    assert_int_equal(count_found(t->r, &t->world, "orphaned_resources"), 0);
    free_town(t);
}

static void a_failed_operation_that_turned_back_is_forgotten_later(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_op op;
    r->put.is_atomic = true;
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    run_step(r, id, 1, DR_OUT_DONE);
    run_step(r, id, 2, DR_OUT_QUARANTINE);
    expect_op(r, id, DR_O_ROLLING_BACK);
    (void)run_all(r);
    json_decref(clean(r, nullptr, DR_CLEAN_GROUPS, false));
    expect_op(r, id, DR_O_ROLLED_BACK); /* ended a moment ago */
    age_queue(r, TWO_DAYS);
    json_t *dry = clean(r, nullptr, DR_CLEAN_GROUPS, true);
    expect_same(dry, clean(r, nullptr, DR_CLEAN_GROUPS, false));
    assert_int_equal(dr_queue_op(r->q, id, &op, &r->err), DR_NOT_FOUND);
    free_rig(r);
}

static void a_rollback_by_a_person_is_kept_whatever_its_reason(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_op op;
    r->put.is_atomic = true;
    add_many(r, 1, "s1", 1);
    int64_t by_person = put(r);
    add_many(r, 1, "s1", 1);
    int64_t by_cleanup = put(r);
    (void)run_all(r);
    const char *lookalike = "cleanup: failed and left alone"; /* wording: stored by 0.2.0 */
    OK(r,
       dr_queue_set_desired_state(r->q, by_person, DR_DESIRED_ROLLBACK, "ann", lookalike, &r->err));
    OK(r, dr_queue_rollback_as_cleanup(r->q, by_cleanup, "ann", "other words", &r->err));
    (void)run_all(r);
    age_queue(r, TWO_DAYS);
    json_decref(clean(r, nullptr, DR_CLEAN_GROUPS, false));
    expect_op(r, by_person, DR_O_ROLLED_BACK);
    assert_int_equal(dr_queue_op(r->q, by_cleanup, &op, &r->err), DR_NOT_FOUND);
    free_rig(r);
}

static void a_failed_change_is_rolled_back_by_one_cleanup_and_forgotten_by_a_later_one(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_op op;
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    run_step(r, id, 1, DR_OUT_DONE);
    run_step(r, id, 2, DR_OUT_QUARANTINE);
    raw_exec(r, "UPDATE operations SET atomic=1"); /* only now, or it would roll itself back */
    age_queue(r, TWO_DAYS);
    json_decref(clean(r, nullptr, DR_CLEAN_GROUPS, false));
    (void)run_all(r);
    expect_op(r, id, DR_O_ROLLED_BACK);
    age_queue(r, TWO_DAYS);
    json_decref(clean(r, nullptr, DR_CLEAN_GROUPS, false));
    assert_int_equal(dr_queue_op(r->q, id, &op, &r->err), DR_NOT_FOUND);
    free_rig(r);
}

static void a_failed_deletion_is_named_and_left_to_a_person(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 2, "s1", 1);
    int64_t id = put(r);
    run_step(r, id, 1, DR_OUT_DONE);
    run_step(r, id, 2, DR_OUT_QUARANTINE);
    age_queue(r, TWO_DAYS);
    json_decref(clean(r, nullptr, DR_CLEAN_GROUPS, false));
    expect_op(r, id, DR_O_BLOCKED); /* nothing that was erased came back */
    free_rig(r);
}

static void old_traces_are_forgotten_but_the_audit_stays(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    add_many(r, 1, "s1", 1);
    int64_t id = put(r);
    OK(r, dr_queue_audit(r->q, 0, "ann", "long ago", &r->err));
    OK(r, dr_queue_audit(r->q, id, "ann", "of an operation that is there", &r->err));
    dr_queue_heartbeat(r->q, "h:1", true);
    OK(r, dr_queue_flush(r->q, &r->err));
    raw_exec(r, "UPDATE heartbeats SET seen_at=1");
    age_queue(r, "3456000000");
    int64_t before = raw_int(r, "SELECT count(*) FROM audit WHERE op_id<>0");
    json_t *dry = clean(r, nullptr, DR_CLEAN_STATE, true);
    expect_same(dry, clean(r, nullptr, DR_CLEAN_STATE, false));
    assert_int_equal(raw_int(r, "SELECT count(*) FROM audit WHERE what='long ago'"), 1);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM audit WHERE op_id<>0"), before);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM heartbeats"), 0);
    free_rig(r);
}

static void only_the_owner_cleans_up_and_anybody_may_look(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    struct dr_queue *other = nullptr;
    struct dr_cleanup_ages ages;
    json_t *out = nullptr;
    dr_cleanup_ages_default(&ages);
    OK(r, dr_queue_open(r->dir, true, &other, &r->err));
    assert_int_equal(dr_cleanup_run(other, nullptr, DR_CLEAN_ALL, &ages, false, "x", &out, &r->err),
                     DR_BUSY);
    assert_null(out);
    OK(r, dr_cleanup_run(other, nullptr, DR_CLEAN_ALL, &ages, true, "x", &out, &r->err));
    json_decref(out);
    dr_queue_close(other);
    free_rig(r);
}

/* --- operations that run during a check ------------------------------------------------------- */

/* Shard 1 moves from n1 to n0 after the nodes have answered. */
static enum dr_code list_after_a_move(void *arg, json_t **out, struct dr_err *err)
{
    struct town *t = arg;
    make_shard(t, 0, "users_s1", "users", TABLE_UUID, MOVE_UUID);
    on_node(t, 1, "DROP TABLE users_s1; DELETE FROM drover_shards");
    assert_int_equal(json_array_clear(t->tables), 0);
    add_table(t, "users", "ready", "", "n0", "n0");
    t->port.list = list_tables;
    return list_tables(t, out, err);
}

static enum dr_code list_before_a_move(void *arg, json_t **out, struct dr_err *err)
{
    struct town *t = arg;
    t->port.list = list_after_a_move;
    return list_tables(t, out, err);
}

static void test_a_move_during_the_check_is_not_a_lost_shard(void **state)
{
    (void)state;
    struct town *t = make_town();
    add_table(t, "users", "ready", "", "n0", "n1");
    make_shard(t, 0, "users_s0", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 1, "users_s1", "users", TABLE_UUID, CREATE_UUID);
    t->port.list = list_before_a_move;

    struct dr_health_report report = look(t->r, &t->world);

    assert_true(t->port.list == list_tables);
    assert_int_equal(report.count, 0);
    on_node(t, 0, "DROP TABLE users_s1");
    assert_int_equal(count_found(t->r, &t->world, "table_mismatch"), 1);
    dr_health_report_fini(&report);
    free_town(t);
}

static enum dr_code read_locked_table(void *arg, const char *table, json_t **out,
                                      struct dr_err *err)
{
    enum dr_code rc = read_table(arg, table, out, err);
    assert_int_equal(json_object_set_new(*out, "operation", json_string(MOVE_UUID)), 0);
    return rc;
}

static void test_cleanup_leaves_a_table_that_another_peer_has_just_locked(void **state)
{
    static const char copies[] = "SELECT count(*) FROM sqlite_master WHERE name = 'users_s1'";
    (void)state;
    struct town *t = make_town();
    add_table(t, "users", "ready", "", "n0", "n1");
    make_shard(t, 1, "users_s1", "users", TABLE_UUID, CREATE_UUID);
    make_shard(t, 0, "users_s1", "users", TABLE_UUID, OTHER_UUID);
    age_records(t);

    t->port.read = read_locked_table;
    json_decref(clean(t->r, &t->world, DR_CLEAN_CLUSTERS, false));
    assert_int_equal(ask_node_int(t, 0, copies), 1);

    t->port.read = read_table;
    json_decref(clean(t->r, &t->world, DR_CLEAN_CLUSTERS, false));
    assert_int_equal(ask_node_int(t, 0, copies), 0);
    free_town(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quiet_queue_is_healthy),
        cmocka_unit_test(an_operation_that_does_not_move_is_stuck),
        cmocka_unit_test(what_is_braked_or_paused_is_not_stuck),
        cmocka_unit_test(a_step_told_not_now_is_no_stall_and_one_that_fails_is),
        cmocka_unit_test(work_that_nobody_owns_is_told),
        cmocka_unit_test(failed_operations_and_rollbacks_are_issues),
        cmocka_unit_test(a_silent_worker_is_dead_and_matters_when_there_is_work),
        cmocka_unit_test(what_can_heal_is_put_back_three_times_and_then_a_person_is_asked),
        cmocka_unit_test(what_cannot_heal_or_is_paused_is_left_alone),
        cmocka_unit_test(a_failed_rollback_is_put_back),
        cmocka_unit_test(what_the_catalog_places_is_nobodys_orphan),
        cmocka_unit_test(what_an_operation_owns_stays_whatever_its_age),
        cmocka_unit_test(a_shard_without_a_live_copy_is_an_issue),
        cmocka_unit_test(a_shard_that_is_not_where_it_should_be_is_an_issue),
        cmocka_unit_test(a_dry_run_lists_what_the_real_one_does),
        cmocka_unit_test(what_holds_rows_goes_when_it_is_retired_or_one_copy_too_many),
        cmocka_unit_test(a_failed_operation_that_turned_back_is_forgotten_later),
        cmocka_unit_test(a_rollback_by_a_person_is_kept_whatever_its_reason),
        cmocka_unit_test(
            a_failed_change_is_rolled_back_by_one_cleanup_and_forgotten_by_a_later_one),
        cmocka_unit_test(a_failed_deletion_is_named_and_left_to_a_person),
        cmocka_unit_test(old_traces_are_forgotten_but_the_audit_stays),
        cmocka_unit_test(only_the_owner_cleans_up_and_anybody_may_look),
        cmocka_unit_test(test_a_move_during_the_check_is_not_a_lost_shard),
        cmocka_unit_test(test_cleanup_leaves_a_table_that_another_peer_has_just_locked),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
