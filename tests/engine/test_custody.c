/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* When an archive expires, and what failures do to manifests, health checks and expiry.
 * tests/e2e/archive/test_archive.sh covers the rest of engine/archive_registry. */
#include "engine/queue_help.h"

#include "archive/writer/writer.h"
#include "engine/archive_registry/inventory.h"
#include "engine/expiry/expiry.h"
#include "management/health.h"

constexpr int64_t HOUR_MS = 3600 * 1000;
constexpr int FAILURES_MAX = 2000;

static void only_an_operation_that_has_ended_is_due(void **state)
{
    (void)state;
    struct dr_op op = {.status = DR_O_DONE, .archive_until = 100};
    assert_false(dr_registry_is_due(&op, 99));
    assert_true(dr_registry_is_due(&op, 100));
    op.status = DR_O_PAUSED;
    assert_false(dr_registry_is_due(&op, 100));
    op = (struct dr_op){.status = DR_O_DONE};
    assert_false(dr_registry_is_due(&op, 100));
    op = (struct dr_op){.status = DR_O_ROLLBACK_BLOCKED,
                        .desired_state = DR_DESIRED_ROLLBACK,
                        .archive_until = 100,
                        .items_misfit = 1};
    op.count[DR_S_UNDO_FAILED] = 1;
    assert_false(dr_registry_is_due(&op, 100));
    op.count[DR_S_UNDO_FAILED] = 0;
    op.count[DR_S_UNDONE] = 1;
    op.ended_at = 1;
    assert_false(dr_registry_is_due(&op, 100)); /* it has the only copy of the rejected row */
    op.items_misfit = 0;
    op.status = DR_O_ROLLED_BACK;
    assert_true(dr_registry_is_due(&op, 100));
}

static void a_clock_that_jumps_ahead_is_trusted_after_a_day(void **state)
{
    (void)state;
    const dr_wall_ms ahead = 90LL * 24 * HOUR_MS;
    struct dr_clock_watch watch = {};
    assert_true(dr_registry_trusts_clock(&watch, 5000, 1));
    assert_true(dr_registry_trusts_clock(&watch, 9000, 2));
    assert_false(dr_registry_trusts_clock(&watch, ahead, 3));
    assert_true(dr_registry_trusts_clock(&watch, 9000, 4)); /* set back */
    assert_false(dr_registry_trusts_clock(&watch, ahead, 5));
    assert_false(dr_registry_trusts_clock(&watch, ahead + 23LL * HOUR_MS, 23LL * HOUR_MS));
    assert_true(dr_registry_trusts_clock(&watch, ahead + 25LL * HOUR_MS, 25LL * HOUR_MS));
    assert_true(dr_registry_trusts_clock(&watch, ahead + 26LL * HOUR_MS, 26LL * HOUR_MS));
}

/* An operation that is done, with one frame and a manifest from its beginning. */
static struct dr_op put_archived(struct rig *r)
{
    const struct dr_archive_item item = {.key = "k", .key_len = 1};
    struct dr_archive_writer *w = nullptr;
    struct dr_lease l = {};
    uint32_t count = 0;
    r->put.archive_days = 1;
    r->put.request_json = "{\"store\":\"redis://:secret@host\",\"note\":\"n\"}";
    add_many(r, 1, "s1", 1);
    const int64_t op_id = put(r);
    OK(r, dr_queue_lease(r->q, &r->rules, &l, 1, &count, &r->err));
    OK(r, dr_registry_begin(r->q, &l, &r->err));
    const struct dr_archive_location location = dr_registry_step_location(r->q, &l);
    OK(r, dr_archive_open(&location, &(struct dr_archive_known){}, DR_ARCHIVE_REFUSE_DAMAGE, &w,
                          &r->err));
    OK(r, dr_archive_put(w, nullptr, &item, 1, &r->err));
    l.checkpoint = (struct dr_checkpoint){
        .done = 1, .archive_frames = 1, .archive_bytes = dr_archive_length(w)};
    dr_archive_close(w);
    OK(r, dr_queue_finish(r->q, &l, &(struct dr_finish){.outcome = DR_OUT_DONE}, true, &r->err));
    dr_lease_fini(&l);
    return op_of(r, op_id);
}

static void assert_listed(struct rig *r, const struct dr_op *op)
{
    struct dr_inventory v;
    OK(r, dr_inventory_take(r->q, op, &v, &r->err));
    assert_int_equal(v.manifest.objects.count, 1);
    assert_true(v.manifest.objects.at[0].has_checksum);
    assert_string_equal(json_string_value(json_object_get(v.manifest.facts, "note")), "n");
    char *text = dr_json_text(v.manifest.facts);
    assert_null(strstr(text, "secret"));
    dr_free(text);
    dr_inventory_fini(&v);
}

static void a_manifest_that_fails_is_written_next_time(void **state)
{
    (void)state;
    uint64_t (*const arm[])(uint64_t) = {dr_fault_io_at, dr_mem_fail_at};
    struct rig *r = make_rig();
    const struct dr_op op = put_archived(r);
    for (size_t k = 0; k < sizeof arm / sizeof arm[0]; k++) {
        bool has_failed = true;
        for (uint64_t n = 1; has_failed; n++) {
            assert_true(n < FAILURES_MAX);
            raw_exec(r, "UPDATE operations SET manifest_ended_at = 0");
            (void)arm[k](n);
            const enum dr_code rc = dr_registry_record(r->q, &r->err);
            has_failed = arm[k](0) >= n;
            assert_true(has_failed || rc == DR_OK);
            OK(r, dr_registry_record(r->q, &r->err));
            assert_listed(r, &op);
        }
    }
    free_rig(r);
}

static void a_lack_of_memory_is_not_reported_as_damage(void **state)
{
    (void)state;
    struct dr_health_rules rules;
    struct rig *r = make_rig();
    bool has_failed = true;
    dr_health_rules_default(&rules);
    (void)put_archived(r);
    OK(r, dr_registry_record(r->q, &r->err));
    for (uint64_t n = 1; has_failed; n++) {
        struct dr_health_report report = {};
        assert_true(n < FAILURES_MAX);
        (void)dr_mem_fail_at(n);
        const enum dr_code rc = dr_health_look(r->q, nullptr, &rules, &report, &r->err);
        has_failed = dr_mem_fail_at(0) >= n;
        assert_true(rc == DR_OK || (has_failed && rc == DR_NOMEM));
        for (uint32_t i = 0; i < report.count; i++) {
            assert_string_equal(report.finding[i].type, "low_disk_space");
        }
        dr_health_report_fini(&report);
    }
    free_rig(r);
}

static void files_go_only_after_the_queue_has_forbidden_the_rollback(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    enum dr_code rc = DR_IO;
    for (uint64_t n = 1; rc != DR_OK; n++) {
        char path[DR_REPOSITORY_PATH_BYTES];
        uint64_t bytes = 0;
        assert_true(n < FAILURES_MAX);
        struct dr_op op = put_archived(r);
        const struct dr_archive_location location = dr_registry_location(r->q, &op);
        (void)dr_fault_io_at(n);
        rc = dr_registry_expire(r->q, &op, "ann", &bytes, &r->err);
        rc = dr_fault_io_at(0) >= n ? DR_IO : rc;
        op = op_of(r, op.id);
        if (op.is_archive_expired) {
            dr_registry_expire_on_time(r->q, 0, nullptr);
            assert_int_not_equal(access(dr_archive_folder_path(&location, path, sizeof path), F_OK),
                                 0);
        } else {
            OK(r, dr_registry_record(r->q, &r->err));
            assert_listed(r, &op);
        }
    }
    free_rig(r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_operation_that_has_ended_is_due),
        cmocka_unit_test(a_clock_that_jumps_ahead_is_trusted_after_a_day),
        cmocka_unit_test(a_manifest_that_fails_is_written_next_time),
        cmocka_unit_test(a_lack_of_memory_is_not_reported_as_damage),
        cmocka_unit_test(files_go_only_after_the_queue_has_forbidden_the_rollback),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
