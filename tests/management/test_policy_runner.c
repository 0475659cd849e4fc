/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick tsan threads=src/management/policy/runner.c */
/* Which edits are wider, and that runners in several threads give a due time one run. */
#include "base/backoff.h"
#include "base/file.h"
#include "engine/queue_help.h"
#include "management/policy/policy_private.h"

static const struct {
    const char *key, *before, *after; /* JSON with ` for quotes; NULL: absent */
    bool is_wider;
} edits[] = {
    {"where", "`a = 1`", "` a=1 /* why */ -- and so`", false},
    {"where", "`a BETWEEN 1 AND 2`", "`a BETWEEN 1 AND 2 and b < 2`", false},
    {"where", "`a AND b`", "`a AND c -- AND b`", true},
    {"where", "`a AND b`", "`a # AND b`", true},
    {"where", "`a AND b`", "`a /*!99999 AND b */`", true},
    {"where", "`a`", "`a /*! OR b */`", true},
    {"where", "`a XOR b`", "`a XOR b AND c`", true},
    {"where", nullptr, "`a`", false},
    {"where", "`a`", nullptr, true},
    {"where", "`a AND b`", "`a`", true},
    {"where", "`a = 1`", "`a = 10`", true},
    {"where", "`a = 'x y'`", "`a = 'x  y'`", true},
    {"where", "`a`", "`a AND b OR c`", true},
    {"where", "`a`", "`a AND b || c`", true},
    {"where", "`a`", "`a # b`", true}, /* a comment only in MariaDB, and the store is unknown */
    {"where", "`a`", "`a AND b XOR c`", true},
    {"where", "`a`", "`x BETWEEN 0 AND a`", true},
    {"where", "`a`", "`NOT (b AND a)`", true},
    {"where", "`a`", "`(b AND a) IS NULL`", true},
    {"where", "`a`", "`CASE WHEN b AND a AND c THEN 0 ELSE 1 END`", true},
    {"where", "`a`", "`(SELECT 1 FROM t WHERE b AND a)`", true},
    {"older_than", "{`column`:`t`,`age`:`30d`}", "{`column`:`t`,`age`:`5w`}", false},
    {"older_than", "{`column`:`t`,`age`:`30d`}", "{`column`:`t`,`age`:`4w`}", true},
    {"older_than", "{`column`:`t`,`age`:`30d`}", "{`column`:`u`,`age`:`90d`}", true},
    {"older_than", "{`column`:`t`,`age`:`30d`}", nullptr, true},
    {"store", "`postgres://a@db/x`", "`postgres://b:***@db/x?sslmode=require`", false},
    {"store", "`postgres://a@db/x`", "`postgres://a@db/y`", true},
    {"filter", "{`a`:1}", "{`b`:2,`a`:1}", false},
    {"filter", "{`a`:1,`b`:2}", "{`a`:1}", true},
    {"filter", "{`a`:{`x`:1,`y`:2}}", "{`a`:{`y`:2,`x`:1}}", true},
    {"match", "[`a*`,`b*`]", "[`b*`]", false},
    {"match", "[`a*`]", "[`a*`,`b*`]", true},
    {"match", nullptr, "[`a*`]", true},
    {"collections", "[`a`]", nullptr, true},
    {"except", "[`a*`]", "[`b*`,`a*`]", false},
    {"except", "[`a*`]", nullptr, true},
    {"idle", "`30d`", "`29d`", true},
    {"idle", "`30d`", nullptr, true},
    {"irreversible", "true", nullptr, false},
    {"irreversible", nullptr, "true", true},
    {"skip_referenced", "true", nullptr, true},
    {"dest", "`postgres://a@db/x`", nullptr, true},
    {"mask", "{`a`:null}", "{`a`:null,`b`:null}", true},
    {"tuning", nullptr, "{`rate`:5}", false},
    {"archive_days", "365", "`2w`", true},
    {"archive_days", "60", nullptr, true},
    {"archive_days", "7", nullptr, false},
    {"max_items", "`5k`", "5001", true},
    {"max_items", "`5k`", "0", true},
    {"max_items", "`5k`", "4000", false},
    {"max_items", nullptr, "1", false},
    {"approve_factor", nullptr, "0", true},
    {"approve_factor", nullptr, "5.5", true},
    {"approve_factor", "0", "100", false},
    {"approve_above", nullptr, "`2k`", true},
    {"approve_above", "2000", nullptr, false},
    {"drift", nullptr, "2", true},
    {"a_future_key", nullptr, "1", true},
};

static void only_provably_narrower_edits_pass(void **state)
{
    char job[2][DR_REASON_BYTES];
    char key[DR_NAME_BYTES];
    (void)state;
    for (size_t i = 0; i < sizeof edits / sizeof edits[0]; i++) {
        for (int k = 0; k < 2; k++) {
            const char *value = k == 0 ? edits[i].before : edits[i].after;
            (void)snprintf(job[k], sizeof job[k], "{`%s`:%s}",
                           value != nullptr ? edits[i].key : "note",
                           value != nullptr ? value : "``");
            for (char *at = job[k]; (at = strchr(at, '`')) != nullptr;) {
                *at = '"';
            }
        }
        if (dr_policy_is_wider(job[0], job[1], key) != edits[i].is_wider) {
            fail_msg("%s to %s", job[0], job[1]);
        }
        assert_string_equal(key, edits[i].is_wider ? edits[i].key : "");
    }
}

enum { POLICIES = 12, RUNNERS = 3 };

static size_t count_runs(struct dr_queue *q, const char *status)
{
    json_t *answer = nullptr;
    size_t count = 0;
    assert_int_equal(
        dr_policy_runs(q, &(struct dr_policy_runs_query){.limit = 100}, &answer, nullptr), DR_OK);
    const json_t *runs = json_object_get(answer, "runs");
    for (size_t i = 0; i < json_array_size(runs); i++) {
        count += status == nullptr ||
                 strcmp(json_string_value(json_object_get(json_array_get(runs, i), "status")),
                        status) == 0;
    }
    json_decref(answer);
    return count;
}

static bool have_all_failed(void *q)
{
    return count_runs(q, "failed") == POLICIES;
}

/* The stores are missing, so each plan fails. Runners of one process take each other for dead,
 * which makes them fight over every run. */
static void rival_runners_give_a_due_time_one_run(void **state)
{
    char dir[] = "/tmp/drover-policy-XXXXXX";
    char path[DR_NAME_BYTES];
    const struct dr_job_rules rules = {};
    struct dr_policy_runner *runner[RUNNERS];
    struct dr_policy_set *set = nullptr;
    struct dr_context context = {};
    struct dr_str text = {};
    (void)state;
    assert_non_null(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/policies.yaml", dir);
    dr_str_add(
        &text,
        "defaults: {table: t, where: a = 1, schedule: '@daily', approve_above: 1000}\npolicies:\n");
    for (int i = 0; i < POLICIES; i++) {
        dr_str_addf(&text, "  p%d: {store: 'sqlite:absent%d.db'}\n", i, i % 2);
    }
    assert_int_equal(dr_file_replace(path, text.data, text.len, nullptr), DR_OK);
    assert_int_equal(dr_policy_load(path, &rules, nullptr, &set, nullptr), DR_OK);
    assert_int_equal(dr_queue_open(dir, false, &context.queue, nullptr), DR_OK);
    const struct dr_policy_sight sight = {.new_upto = dr_wall_now() - DR_WEEK_MS};
    assert_int_equal(dr_policy_sync(context.queue, set, &sight, nullptr), DR_OK);
    const struct dr_policy_runner_config config = {.queue = context.queue,
                                                   .context = &context,
                                                   .rules = &rules,
                                                   .set = set,
                                                   .due_at = dr_wall_now()};

    for (int i = 0; i < RUNNERS; i++) {
        assert_int_equal(dr_policy_runner_start(&config, &runner[i], nullptr), DR_OK);
    }
    assert_true(dr_wait_ms(120000, have_all_failed, context.queue));
    for (int i = 0; i < RUNNERS; i++) {
        dr_policy_runner_stop(runner[i]);
    }

    assert_int_equal(count_runs(context.queue, nullptr), POLICIES);
    dr_queue_close(context.queue);
    dr_policy_set_destroy(set);
    dr_str_fini(&text);
    remove_folder(dir);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_provably_narrower_edits_pass),
        cmocka_unit_test(rival_runners_give_a_due_time_one_run),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
