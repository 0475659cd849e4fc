/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* What release 0.6.0 could hold has today's form after the upgrade, in a file and in shared state:
 * commands as text, unused uids, numbered columns, and the warnings of summaries. */
#include "engine/operation/stored.h"
#include "engine/queue/migrate.h"
#include "engine/queue_old.h"

#define OLD_CREATE "CREATE INDEX IF NOT EXISTS \"i\" ON \"log\"(\"age\")"
#define NEW_CREATE                                                                                 \
    "{\"action\":\"create_index\",\"table\":\"log\",\"index\":\"i\",\"column\":\"age\"}"
#define OLD_DROP "DROP INDEX IF EXISTS \"i\""
#define NEW_DROP "{\"action\":\"drop_index\",\"index\":\"i\"}"

#define COUNT_CONVERTED                                                                            \
    "SELECT count(*) FROM steps WHERE query='" NEW_CREATE "' AND rollback_query='" NEW_DROP        \
    "' AND cleanup='" NEW_DROP "'"

static struct dr_plan_step *add_command(struct rig *r, const char *query, const char *undo)
{
    struct dr_plan_step *s = add(r, "main", (uint32_t)r->steps);
    s->kind = DR_STEP_COMMAND;
    s->query = query;
    s->rollback_query = undo;
    return s;
}

/* Operations of release 0.1.0 have no uid. */
static int64_t put_old(struct rig *r, const char *url)
{
    r->put.uid = "";
    r->put.store_url = url;
    return put(r);
}

static int64_t put_old_indexes(struct rig *r, int count)
{
    for (int i = 0; i < count; i++) {
        add_command(r, OLD_CREATE, OLD_DROP)->cleanup = OLD_DROP;
    }
    return put_old(r, "sqlite:/data");
}

static void upgrade(struct rig *r)
{
    downgrade_to_12(r);
    open_queue(r);
}

static void expect_next_commands(struct rig *r, const char *query, const char *undo)
{
    struct dr_lease l;
    assert_true(lease(r, &l));
    assert_string_equal(l.query, query);
    assert_string_equal(l.rollback_query, undo);
    finish(r, &l, DR_OUT_DONE);
}

static void every_text_command_is_converted(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    for (int op = 0; op < 7; op++) { /* more steps than the upgrade reads at once */
        (void)put_old_indexes(r, 30);
    }
    expect_next_commands(r, OLD_CREATE, OLD_DROP);

    upgrade(r);

    assert_int_equal(raw_int(r, COUNT_CONVERTED), 210);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM cleanups WHERE command='" NEW_DROP "'"), 1);
    expect_counts_agree(r);
    free_rig(r);
}

static void the_store_of_the_operation_decides_the_form(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    (void)add_command(r, "SREM marked 7", "SADD marked 7");
    (void)put_old(r, "redis://db1");
    (void)add_command(r, "{\"drop_if_empty\":\"d.c\"}", DR_PLAN_UNDO_NOTHING);
    (void)put_old(r, "mongodb://db1");

    upgrade(r);

    expect_next_commands(r, "{\"action\":\"remove_member\",\"set\":\"marked\",\"member\":\"7\"}",
                         "{\"action\":\"add_member\",\"set\":\"marked\",\"member\":\"7\"}");
    expect_next_commands(r, "{\"action\":\"drop_table\",\"schema\":\"d\",\"table\":\"c\"}",
                         DR_PLAN_UNDO_NOTHING);
    free_rig(r);
}

#define WAIT "{\"manticore\":\"wait-synced\",\"size\":1,\"cluster\":\"c\"}"

static void the_statements_of_a_table_job_are_converted(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    (void)add_command(r, "SET CLUSTER c GLOBAL 'pc.bootstrap' = 1\n" WAIT, "DELETE CLUSTER c");
    (void)add_command(
        r, "{\"fleet\":\"give-up\"}",
        "{\"manticore\":\"publish\",\"create\":\"CREATE TABLE `t` (id bigint) type='shard'\"}");
    (void)put_old(r, "fleet:");

    upgrade(r);

    expect_next_commands(r, "{\"manticore\":\"bootstrap\",\"cluster\":\"c\"}\n" WAIT,
                         "{\"manticore\":\"delete-cluster\",\"cluster\":\"c\"}");
    expect_next_commands(r, "{\"fleet\":\"give-up\"}",
                         "{\"manticore\":\"publish\",\"table\":\"t\",\"columns\":\"id "
                         "bigint\",\"options\":\"type='shard'\"}");
    free_rig(r);
}

static void a_text_that_is_not_understood_stays_whole(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    (void)add_command(r, OLD_DROP "; DELETE FROM log", "DROP HELD TABLE \"main\".\"log\"");
    (void)put_old(r, "sqlite:/data");
    (void)add_command(r, "DELETE CLUSTER c\nGRANT ALL", NEW_DROP);
    (void)put_old(r, "fleet:");

    upgrade(r);

    expect_next_commands(r, OLD_DROP "; DELETE FROM log", "DROP HELD TABLE \"main\".\"log\"");
    expect_next_commands(r, "DELETE CLUSTER c\nGRANT ALL", NEW_DROP);
    free_rig(r);
}

static void an_operation_that_was_started_without_its_uid_loses_it(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    for (int op = 1; op <= 3; op++) {
        add_many(r, 1, "s1", 1);
        (void)put(r);
    }
    raw_exec(r, "UPDATE operations SET started_at=1 WHERE id IN (1, 2)");
    downgrade_to_12(r);
    raw_exec(r, "UPDATE operations SET is_uid_used=0 WHERE id IN (1, 3)");

    open_queue(r);

    assert_string_equal(op_of(r, 1).uid, "");
    assert_string_not_equal(op_of(r, 2).uid, "");
    assert_string_not_equal(op_of(r, 3).uid, "");
    free_rig(r);
}

static void the_triggers_and_views_of_an_earlier_upgrade_go(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    downgrade_to_12(r);
    raw_exec(
        r,
        "CREATE VIEW old_notes AS SELECT id, '' AS code FROM notes;"
        "CREATE TRIGGER convert_note AFTER INSERT ON notes BEGIN SELECT code FROM old_notes; END");

    open_queue(r);

    assert_int_equal(raw_int(r, "SELECT count(*) FROM sqlite_master WHERE type IN ('trigger', "
                                "'view') AND name<>'steps_view'"),
                     0);
    free_rig(r);
}

static void an_upgrade_that_is_killed_converts_nothing(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    (void)put_old_indexes(r, 2);
    downgrade_to_12(r);

    kill_during_open(r, "queue.migrate.uncommitted=kill");

    assert_int_equal(raw_int(r, "PRAGMA user_version"), 12);
    assert_int_equal(raw_int(r, "SELECT c0 FROM operations WHERE is_uid_used=1"), 2);
    assert_int_equal(raw_int(r, "SELECT count(*) FROM steps WHERE query='" OLD_CREATE "'"), 2);
    open_queue(r);
    assert_int_equal(raw_int(r, COUNT_CONVERTED), 2);
    free_rig(r);
}

static void a_folder_on_its_way_to_shared_state_is_upgraded_and_stays_closed(void **state)
{
    (void)state;
    struct rig *r = make_rig();
    (void)put_old_indexes(r, 2);
    OK(r, dr_q_block_writes(r->q, &r->err));
    downgrade_to_12(r);
    raw_exec(r, "CREATE TABLE migration(id); PRAGMA user_version=1000012");

    OK(r, dr_queue_open_to_migrate(r->dir, &r->q, &r->err));

    assert_int_equal(raw_int(r, COUNT_CONVERTED), 2);
    assert_true(dr_queue_is_closed(r->q));
    assert_int_equal(raw_int(r, "PRAGMA user_version"), QUEUE_CLOSED + DROVER_FORMAT);
    assert_int_not_equal(dr_queue_audit(r->q, 1, "ann", "a note", &r->err), DR_OK);
    free_rig(r);
}

/* ---- summaries ---- */

static json_t *store_and_read_summary(struct rig *r, const char *text)
{
    json_t *summary = nullptr;
    r->put.summary_json = text;
    add_many(r, 1, "s1", 1);
    OK(r, dr_job_read_summary(r->q, put(r), &summary, &r->err));
    return summary;
}

static void expect_warning(const json_t *summary, size_t at, const char *code, const char *message)
{
    const json_t *warning = json_array_get(json_object_get(summary, "warnings"), at);
    assert_string_equal(dr_json_get_string(warning, "code"), code);
    assert_string_equal(dr_json_get_string(warning, "message"), message);
}

#define OLD_SCOPE                                                                                  \
    "\"scope\":[{\"label\":\"warning\",\"text\":\"c\",\"accept\":\"x\"},{\"label\":\"where\","     \
    "\"text\":\"1\"}]"

static void warnings_that_were_stored_as_texts_become_records(void **state)
{
    (void)state;
    struct rig *r = make_rig();

    DR_AUTO(json)
    json_t *summary = store_and_read_summary(
        r, "{\"parts\":[{\"collection\":\"t\",\"steps\":1,\"warning\":\"a\"},{\"steps\":0,"
           "\"warning\":\"b\"},{\"steps\":1,\"warning\":null}]," OLD_SCOPE "}");

    const json_t *warnings = json_object_get(summary, "warnings");
    assert_int_equal(json_array_size(warnings), 3);
    expect_warning(summary, 0, "other", "a");
    expect_warning(summary, 1, "skipped", "b");
    expect_warning(summary, 2, "other", "c");
    assert_true(dr_json_has_text(json_array_get(warnings, 0), "collection", "t"));
    assert_true(dr_json_has_text(json_array_get(warnings, 2), "accept", "x"));
    assert_int_equal(dr_json_get_length(summary, "scope"), 1);
    free_rig(r);
}

static void a_warning_that_the_scope_repeats_is_read_once(void **state)
{
    (void)state;
    struct rig *r = make_rig();

    DR_AUTO(json)
    json_t *summary = store_and_read_summary(
        r, "{\"warnings\":[{\"code\":\"will_wait\",\"message\":\"c\"}]," OLD_SCOPE "}");

    assert_int_equal(dr_json_get_length(summary, "warnings"), 1);
    expect_warning(summary, 0, "will_wait", "c");
    assert_int_equal(dr_json_get_length(summary, "scope"), 1);
    assert_true(
        dr_json_has_text(json_array_get(json_object_get(summary, "scope"), 0), "label", "where"));
    free_rig(r);
}

int main(void)
{
    const struct CMUnitTest everywhere[] = {
        cmocka_unit_test(every_text_command_is_converted),
        cmocka_unit_test(the_store_of_the_operation_decides_the_form),
        cmocka_unit_test(the_statements_of_a_table_job_are_converted),
        cmocka_unit_test(a_text_that_is_not_understood_stays_whole),
        cmocka_unit_test(warnings_that_were_stored_as_texts_become_records),
        cmocka_unit_test(a_warning_that_the_scope_repeats_is_read_once),
    };
    const struct CMUnitTest in_a_file[] = {
        cmocka_unit_test(an_operation_that_was_started_without_its_uid_loses_it),
        cmocka_unit_test(the_triggers_and_views_of_an_earlier_upgrade_go),
        cmocka_unit_test(an_upgrade_that_is_killed_converts_nothing),
        cmocka_unit_test(a_folder_on_its_way_to_shared_state_is_upgraded_and_stays_closed),
    };
    const int failed = cmocka_run_group_tests(everywhere, nullptr, nullptr);
    return is_on_postgres() ? failed : failed + cmocka_run_group_tests(in_a_file, nullptr, nullptr);
}
