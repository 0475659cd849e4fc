/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* A kind that the engine has never heard of is parsed, planned and printed from its description. */
#include "engine/plan/builder.h"
#include "engine/plan_world.h"

static enum dr_code parse_sweep(struct dr_jr *jr, struct dr_request *r, struct dr_err *err)
{
    (void)err;
    (void)dr_jr_u64(jr, "rooms", true, 0, 100, r->details);
    return jr->rc;
}

static void make_room_step(const void *arg, uint64_t k, struct dr_plan_step *step,
                           struct dr_step_texts *texts)
{
    (void)step;
    dr_str_addf(&texts->title, "%s room %d", (const char *)arg, (int)k);
}

static enum dr_code plan_sweep(struct dr_plan *p, struct dr_err *err)
{
    (void)err;
    const uint64_t *rooms = p->request->details;
    const struct dr_plan_step leave = {.kind = DR_STEP_COMMAND,
                                       .node = "n",
                                       .query = "q",
                                       .title = "leave",
                                       .is_estimate_known = true};
    struct dr_step_source source = {
        .count = *rooms, .step = leave, .arg = "open", .make = make_room_step};
    source.step.rollback_query = DR_PLAN_UNDO_NOTHING;
    source.step.wait_for = dr_plan_add_steps(p, &source);
    source.arg = "sweep";
    (void)dr_plan_add_steps(p, &source);
    assert_int_equal(dr_plan_add_step(p, &leave), 2 * *rooms + 1);
    return DR_OK;
}

static const struct dr_kind sweep = {.name = "sweep",
                                     .say = {"sweep", "sweeps", "swept", "crumbs"},
                                     .fixed_store = "house:",
                                     .details_bytes = sizeof(uint64_t),
                                     .parse = parse_sweep,
                                     .plan = plan_sweep};

static void expect_plan(int rooms, const char *steps)
{
    struct world w = {};
    struct dr_request *r = nullptr;
    struct dr_str text = {};
    json_t *job = json_pack("{s:s, s:s, s:i}", "kind", "sweep", "database", "flat", "rooms", rooms);
    assert_int_equal(dr_request_parse(job, "job", &r, &w.err), DR_OK);
    assert_int_equal(dr_plan_make(r, &w.survey, 0, &w.plan, &w.err), DR_OK);
    expect_steps(&w, false, steps);
    assert_int_equal(dr_plan_no_return(w.plan), 2 * rooms + 1);
    assert_int_equal(dr_plan_print(w.plan, true, 0, &text, &w.err), DR_OK);
    assert_has(dr_str_text(&text), "sweep of flat\n");
    assert_has(dr_str_text(&text), "crumbs to sweep\n");
    dr_str_fini(&text);
    dr_plan_destroy(w.plan);
    dr_request_destroy(r);
    json_decref(job);
}

static void steps_wait_for_the_numbers_that_adding_returned(void **state)
{
    (void)state;
    expect_plan(2, "1 0 command w0 0 open room 0\n"
                   "2 0 command w0 0 open room 1\n"
                   "3 0 command w1 0 sweep room 0\n"
                   "4 0 command w2 0 sweep room 1\n"
                   "5 0 command w0 0 leave\n");
}

static void an_empty_source_adds_no_step(void **state)
{
    (void)state;
    expect_plan(0, "1 0 command w0 0 leave\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(steps_wait_for_the_numbers_that_adding_returned),
        cmocka_unit_test(an_empty_source_adds_no_step),
    };
    dr_kinds_register((const struct dr_kind *[]){&sweep, nullptr});
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
