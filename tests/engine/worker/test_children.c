/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core tsan threads=src/engine/worker/pool.c */
/* Operations with children, run by the whole pool on stores in memory. */
#include "engine/expiry/expiry.h"
#include "engine/job/children.h"
#include "engine/operation/steer.h"
#include "engine/plan/builder.h"
#include "engine/queue/children.h"
#include "engine/queue/outcome.h"
#include "engine/rollback/rollback.h"
#include "engine/undo/conflicts.h"
#include "engine/worker/pool_help.h"

constexpr int ROWS = 200;
constexpr int STORES = 3;

/* ---- a kind whose job lists [stage, repeats, job] ---- */

static enum dr_code parse_parts(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    const json_t *parts = nullptr;
    (void)r;
    (void)err;
    (void)dr_jr_array(jr, "parts", true, STORES, &parts);
    return jr->rc;
}

static enum dr_code plan_parts(struct dr_plan *p, struct dr_err *err)
{
    const json_t *parts = json_object_get(p->request->json, "parts");
    (void)err;
    for (size_t i = 0; i < json_array_size(parts); i++) {
        const json_t *part = json_array_get(parts, i);
        const char *name = dr_plan_text(p, "part%zu", i);
        const struct dr_child child = {.node = name,
                                       .title = name,
                                       .stage =
                                           (uint32_t)json_integer_value(json_array_get(part, 0)),
                                       .is_repeated = json_is_true(json_array_get(part, 1)),
                                       .job = json_array_get(part, 2)};
        (void)dr_plan_add_child(p, &child);
    }
    return DR_OK;
}

static enum dr_code open_runner(const struct dr_context *context, struct dr_store *store,
                                void **impl_out, struct dr_err *err)
{
    (void)context;
    (void)store;
    (void)err;
    *impl_out = nullptr;
    return DR_OK;
}

static enum dr_code survey(void *impl, const char *spec, struct dr_survey **out, struct dr_err *err)
{
    (void)impl;
    (void)spec;
    (void)err;
    *out = dr_malloc(sizeof **out);
    **out = (struct dr_survey){.arena = dr_arena_create(1024), .database = "all"};
    return DR_OK;
}

static enum dr_code health(void *impl, const char *node, struct dr_health *out, struct dr_err *err)
{
    (void)impl;
    (void)node;
    (void)err;
    out->is_ok = true;
    return DR_OK;
}

static enum dr_code batch(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                          const struct dr_budget *budget, struct dr_cursor *cursor,
                          struct dr_step_report *report, struct dr_err *err)
{
    (void)impl;
    (void)budget;
    (void)cursor;
    return dr_child_batch(nullptr, env, lease, report, nullptr, err);
}

static const struct dr_runner runner = {
    .name = "parts", .open = open_runner, .survey = survey, .health = health, .batch = batch};
static const struct dr_kind parts_kind = {.name = "parts",
                                          .say = {"erase", "erases", "erased", "items"},
                                          .fixed_store = "parts:",
                                          .runner = &runner,
                                          .parse = parse_parts,
                                          .plan = plan_parts};

/* ---- three stores; the queue is that of the first ---- */

struct family {
    struct bed bed[STORES];
    struct bed *b;
    int64_t op;
};

struct part {
    int stage;
    const char *rules, *more; /* of the fault store; more members of the job */
    bool is_repeated;
};

static void make_family(struct family *f, const struct part part[STORES])
{
    struct dr_prepared p;
    enum dr_error_source error_source;
    json_t *parts = json_array();
    f->b = &f->bed[0];
    for (int i = 0; i < STORES; i++) {
        make_bed(&f->bed[i], part[i].rules != nullptr ? part[i].rules : "none", 1, 2, ROWS);
        json_t *job = json_loads(part[i].more != nullptr ? part[i].more : "{}", 0, nullptr);
        json_object_update_missing_new(job, json_pack("{s:s, s:s, s:s}", "kind", "tenant.drop",
                                                      "store", f->bed[i].url, "database", "acme"));
        json_array_append_new(parts,
                              json_pack("[i, b, o]", part[i].stage, part[i].is_repeated, job));
    }
    json_t *job = json_pack("{s:s, s:s, s:o}", "kind", "parts", "database", "all", "parts", parts);
    MUST(f->b, dr_job_prepare(&(struct dr_job_rules){}, nullptr, job, "job", &p, &error_source,
                              &f->b->err));
    MUST(f->b, dr_job_store(f->b->q, &p,
                            &(struct dr_job_put){.desired_state = DR_DESIRED_RUN, .by = "tester"},
                            &f->op, nullptr, &error_source, &f->b->err));
    dr_prepared_fini(&p);
}

static void free_family(struct family *f)
{
    for (int i = 0; i < STORES; i++) {
        free_bed(&f->bed[i]);
    }
}

/* The newest child that works on store `i`; its id is 0 if there is none. */
static struct dr_op child_of(struct family *f, int i)
{
    struct dr_op child = {};
    struct dr_op found = {};
    do {
        MUST(f->b, dr_queue_next_child(f->b->q, f->op, 0, child.id, &child, &f->b->err));
        if (child.id != 0 && strcmp(child.store_url, f->bed[i].url) == 0) {
            found = child;
        }
    } while (child.id != 0);
    return found;
}

static void await_rows(const struct bed *b, uint64_t rows_max)
{
    const dr_mono_ms until = dr_mono_now() + PATIENCE_MS;
    while (rows_now(b) > rows_max) {
        assert_true(dr_mono_now() < until);
        (void)dr_wait_ms(3, nullptr, nullptr);
    }
}

static void expect_all_gone(struct family *f)
{
    expect_status(f->b, f->op, DR_O_DONE);
    assert_int_equal(op_now(f->b, f->op).items_done, STORES * ROWS);
    for (int i = 0; i < STORES; i++) {
        assert_int_equal(rows_now(&f->bed[i]), 0);
    }
}

static void ask_rollback(struct family *f, int64_t op, enum dr_code expected)
{
    const struct dr_rollback_order again = {.by = "tester"};
    assert_int_equal(dr_queue_rollback(f->b->q, op, &again, &f->b->err), expected);
}

static void expect_all_back(struct family *f)
{
    run_op(f->b, f->op);
    expect_status(f->b, f->op, DR_O_ROLLED_BACK);
    assert_int_equal(op_now(f->b, f->op).items_undone, op_now(f->b, f->op).items_done);
    for (int i = 0; i < STORES; i++) {
        assert_int_equal(dr_memory_checksum(f->bed[i].name, ORDERS), f->bed[i].sum);
    }
}

static const struct part plain[STORES] = {{.stage = 0}, {.stage = 0}, {.stage = 1}};
#define SLOW "{\"tuning\": {\"rate\": 40}}"

/* ---- tests ---- */

static void test_children_run_by_stage_and_come_back_in_reverse(void **state)
{
    struct family f;
    struct dr_rollback_run first, last;
    uint32_t count = 0;
    (void)state;
    make_family(&f, plain);
    run_op(f.b, f.op);
    expect_all_gone(&f);
    assert_true(child_of(&f, 2).created_at >= child_of(&f, 0).ended_at);
    assert_true(child_of(&f, 2).created_at >= child_of(&f, 1).ended_at);
    ask_rollback(&f, child_of(&f, 0).id, DR_REFUSED);
    ask_rollback(&f, f.op, DR_OK);
    expect_all_back(&f);
    MUST(f.b, dr_queue_rollbacks(f.b->q, child_of(&f, 0).id, 0, &first, 1, &count, &f.b->err));
    MUST(f.b, dr_queue_rollbacks(f.b->q, child_of(&f, 2).id, 0, &last, 1, &count, &f.b->err));
    assert_true(first.started_at >= last.ended_at);
    free_family(&f);
}

static void test_a_pool_for_one_operation_runs_only_its_family(void **state)
{
    struct family f;
    (void)state;
    make_family(&f, plain);
    const int64_t other = put_drop(f.b, nullptr);
    run_op(f.b, f.op);
    expect_all_gone(&f);
    assert_int_equal(op_now(f.b, other).started_at, 0);
    free_family(&f);
}

static void test_a_blocked_child_blocks_only_later_stages(void **state)
{
    struct family f;
    uint64_t count = 0;
    (void)state;
    make_family(&f, (struct part[]){{.rules = "erase=denied@1+1"}, {.stage = 0}, {.stage = 1}});
    run_op(f.b, f.op);
    expect_status(f.b, f.op, DR_O_BLOCKED);
    assert_int_equal(rows_now(&f.bed[1]), 0);
    assert_int_equal(rows_now(&f.bed[2]), ROWS);
    MUST(f.b, dr_queue_retry(f.b->q, f.op, 0, nullptr, "tester", &count, &f.b->err));
    run_op(f.b, f.op);
    expect_all_gone(&f);
    free_family(&f);
}

static void test_retrying_a_child_frees_its_parent(void **state)
{
    struct family f;
    uint64_t count = 0;
    (void)state;
    make_family(&f, (struct part[]){{.rules = "erase=denied@1+1"}, {.stage = 0}, {.stage = 1}});
    run_op(f.b, f.op);
    MUST(f.b, dr_queue_retry(f.b->q, child_of(&f, 0).id, 0, nullptr, "tester", &count, &f.b->err));
    run_op(f.b, f.op);
    expect_all_gone(&f);
    free_family(&f);
}

static void test_wishes_pass_down_and_a_rollback_stops_running_children(void **state)
{
    struct family f;
    struct pool_run r;
    (void)state;
    make_family(&f, (struct part[]){{.more = SLOW}, {.stage = 0}, {.stage = 1}});
    make_run(&r, f.b, 0);
    r.config.is_forever = true;
    start_run(&r);
    await_rows(&f.bed[0], ROWS - 1);
    const int64_t child = child_of(&f, 0).id;
    desired_state(f.b, child, DR_DESIRED_PAUSE);
    assert_int_equal(op_now(f.b, f.op).desired_state, DR_DESIRED_PAUSE);
    (void)await_status(f.b, child, DR_O_PAUSED);
    desired_state(f.b, f.op, DR_DESIRED_STOP);
    (void)await_status(f.b, child, DR_O_STOPPED);
    const uint64_t rows = rows_now(&f.bed[0]);
    desired_state(f.b, f.op, DR_DESIRED_RUN);
    await_rows(&f.bed[0], rows - 1);
    ask_rollback(&f, f.op, DR_OK);
    assert_int_not_equal(op_now(f.b, child).desired_state, DR_DESIRED_RUN);
    (void)await_status(f.b, f.op, DR_O_ROLLED_BACK);
    stop_run(&r);
    expect_all_back(&f);
    assert_int_equal(child_of(&f, 2).id, 0);
    free_family(&f);
}

static void test_tuning_reaches_running_children(void **state)
{
    struct family f;
    struct pool_run r;
    (void)state;
    make_family(&f, (struct part[]){{.more = "{\"tuning\": {\"rate\": 1}}"}, {}, {.stage = 1}});
    make_run(&r, f.b, f.op);
    start_run(&r);
    await_rows(&f.bed[0], ROWS - 1);
    tune(f.b, f.op, "{\"rate\": 0}", 0);
    (void)await_status(f.b, f.op, DR_O_DONE);
    join_run(&r);
    expect_all_gone(&f);
    free_family(&f);
}

static void test_the_limit_of_a_child_halts_its_parent(void **state)
{
    struct family f;
    (void)state;
    make_family(&f, (struct part[]){{.more = "{\"run_time\": 1, \"tuning\": {\"rate\": 1}}"},
                                    {},
                                    {.stage = 1}});
    run_op(f.b, f.op);
    expect_status(f.b, f.op, DR_O_STOPPED);
    assert_int_equal(op_now(f.b, f.op).pause_cause, DR_CAUSE_RUN_TIME);
    assert_int_equal(child_of(&f, 0).desired_state, DR_DESIRED_STOP);
    assert_int_equal(rows_now(&f.bed[2]), ROWS);
    ask_rollback(&f, f.op, DR_OK);
    expect_all_back(&f);
    free_family(&f);
}

/* Only the first survey of each run answers, which holds the step between its rounds. */
static void test_a_repeated_step_erases_late_rows_and_brings_them_back(void **state)
{
    struct family f;
    struct pool_run r;
    (void)state;
    make_family(&f, (struct part[]){
                        {.is_repeated = true, .rules = "survey=busy@2+100000"}, {}, {.stage = 1}});
    make_run(&r, f.b, f.op);
    r.config.tries_max = 1000000;
    start_run(&r);
    await_rows(&f.bed[0], 0);
    const int64_t first = child_of(&f, 0).id;
    (void)await_status(f.b, first, DR_O_DONE);
    stop_run(&r);
    put_row(f.b, ROWS + 1, "late");
    dr_fault_store_reset();
    make_run(&r, f.b, f.op);
    r.config.tries_max = 1000000;
    start_run(&r);
    await_rows(&f.bed[0], 0);
    (void)await_status(f.b, child_of(&f, 0).id, DR_O_DONE);
    stop_run(&r);
    assert_int_not_equal(child_of(&f, 0).id, first);
    assert_int_equal(rows_now(&f.bed[2]), ROWS);
    ask_rollback(&f, f.op, DR_OK);
    run_op(f.b, f.op);
    expect_status(f.b, f.op, DR_O_ROLLED_BACK);
    assert_int_equal(rows_now(f.b), ROWS + 1);
    free_family(&f);
}

static void count_line(void *arg, const json_t *line)
{
    (void)line;
    ++*(int *)arg;
}

static void test_a_rollback_adds_up_its_children_and_can_run_again(void **state)
{
    struct family f;
    struct dr_rollback r;
    enum dr_error_source error_source;
    json_t *preview = nullptr;
    int lines = 0;
    (void)state;
    make_family(&f, plain);
    run_op(f.b, f.op);
    put_row(&f.bed[1], 7, "taken");
    put_row(&f.bed[2], 8, "taken");
    const struct dr_op op = op_now(f.b, f.op);
    MUST(f.b, dr_rollback_init(&r, f.b->q, nullptr, &op, &(struct dr_rollback_request){},
                               &error_source, &f.b->err));
    MUST(f.b, dr_rollback_preview(&r, DR_RESTORE_DRY_RUN, &preview, &error_source, &f.b->err));
    const json_t *items = json_object_get(preview, "items");
    assert_int_equal(json_integer_value(json_object_get(items, "undone")), STORES * ROWS - 2);
    assert_int_equal(json_integer_value(json_object_get(items, "conflicts")), 2);
    json_decref(preview);
    dr_rollback_fini(&r);
    ask_rollback(&f, f.op, DR_OK);
    run_op(f.b, f.op);
    assert_int_equal(op_now(f.b, f.op).items_conflict, 2);
    MUST(f.b, dr_conflicts_each(f.b->q, f.op, count_line, &lines, &f.b->err));
    assert_int_equal(lines, 2);
    assert_int_equal(dr_memory_delete(f.bed[1].name, ORDERS, "s1", 7), DR_OK);
    assert_int_equal(dr_memory_delete(f.bed[2].name, ORDERS, "s1", 8), DR_OK);
    ask_rollback(&f, f.op, DR_OK);
    expect_all_back(&f);
    assert_int_equal(op_now(f.b, f.op).items_conflict, 0);
    free_family(&f);
}

static void test_a_rollback_that_a_child_blocks_goes_on_when_asked_again(void **state)
{
    struct family f;
    (void)state;
    make_family(&f, (struct part[]){{}, {}, {.stage = 1, .rules = "restore=denied@1+1"}});
    run_op(f.b, f.op);
    ask_rollback(&f, f.op, DR_OK);
    run_op(f.b, f.op);
    expect_status(f.b, f.op, DR_O_ROLLBACK_BLOCKED);
    assert_int_equal(rows_now(&f.bed[0]), 0);
    ask_rollback(&f, f.op, DR_OK);
    expect_all_back(&f);
    free_family(&f);
}

static void test_archives_of_a_family_expire_together(void **state)
{
    struct family f;
    uint64_t bytes = 0;
    bool may_go = false;
    (void)state;
    make_family(&f, plain);
    run_op(f.b, f.op);
    struct dr_op child = child_of(&f, 0);
    const struct dr_op parent = op_now(f.b, f.op);
    assert_int_equal(child.archive_until, parent.archive_until);
    assert_false(dr_registry_is_due(&child, parent.archive_until));
    assert_int_equal(dr_registry_expire(f.b->q, &child, "tester", &bytes, &f.b->err), DR_REFUSED);
    MUST(f.b, dr_registry_expire(f.b->q, &parent, "tester", &bytes, &f.b->err));
    dr_registry_expire_on_time(f.b->q, 0, nullptr);
    assert_true(op_now(f.b, child.id).is_archive_expired);
    MUST(f.b, dr_queue_forget_op(f.b->q, child.id, true, &may_go, &f.b->err));
    assert_false(may_go);
    free_family(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_children_run_by_stage_and_come_back_in_reverse),
        cmocka_unit_test(test_a_pool_for_one_operation_runs_only_its_family),
        cmocka_unit_test(test_a_blocked_child_blocks_only_later_stages),
        cmocka_unit_test(test_retrying_a_child_frees_its_parent),
        cmocka_unit_test(test_wishes_pass_down_and_a_rollback_stops_running_children),
        cmocka_unit_test(test_tuning_reaches_running_children),
        cmocka_unit_test(test_the_limit_of_a_child_halts_its_parent),
        cmocka_unit_test(test_a_repeated_step_erases_late_rows_and_brings_them_back),
        cmocka_unit_test(test_a_rollback_adds_up_its_children_and_can_run_again),
        cmocka_unit_test(test_a_rollback_that_a_child_blocks_goes_on_when_asked_again),
        cmocka_unit_test(test_archives_of_a_family_expire_together),
    };
    dr_kinds_register((const struct dr_kind *[]){&parts_kind, nullptr});
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
