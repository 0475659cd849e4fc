/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of planning "sql.purge": strategy from evidence, refusals, whole tables. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "data/warning.h"
#include "engine/plan/plan.h"
#include "jobs/sql/purge/kind.h"
#include "support/asserts.h"
#include "support/names.h"

struct world {
    struct dr_request *request;
    struct dr_survey survey;
    struct dr_collection collection;
    struct dr_chunk chunk;
    struct dr_index index[2];
    const char *node[1];
    struct dr_sql_survey found;
    struct dr_plan *plan;
    struct dr_err err;
};

static json_t *json_of(const char *text)
{
    struct dr_err err = {};
    json_t *j = nullptr;
    if (dr_json_parse("text", text, strlen(text), &j, &err) != DR_OK) {
        print_error("%s in %s\n", err.msg, text);
        fail();
    }
    return j;
}

/* A table shop.t of 1,000 rows; `more` are further keys of the job. */
static struct world *make_world(const char *more, uint64_t matched)
{
    struct world *w = calloc(1, sizeof *w);
    char text[600];
    assert_non_null(w);
    (void)snprintf(text, sizeof text,
                   "{\"kind\":\"sql.purge\",\"store\":\"mysql://h/shop\",\"table\":\"t\"%s}", more);
    json_t *job = json_of(text);
    if (dr_request_parse(job, "job", &w->request, &w->err) != DR_OK) {
        print_error("%s\n", w->err.msg);
        fail();
    }
    json_decref(job);
    w->node[0] = "main";
    w->chunk = (struct dr_chunk){.node = "main", .rows = matched, .is_rows_known = true};
    w->index[0] =
        (struct dr_index){.name = "PRIMARY", .field_count = 1, .field = {"id"}, .is_unique = true};
    w->index[1] = (struct dr_index){.name = "by_expiry", .field_count = 1, .field = {"expires"}};
    w->collection = (struct dr_collection){.name = "shop.t",
                                           .epoch = 9,
                                           .rows_total = 1000,
                                           .bytes_total = UINT64_C(1) << 30,
                                           .rows_matched = matched,
                                           .index = w->index,
                                           .index_count = 2,
                                           .chunk = &w->chunk,
                                           .chunk_count = 1};
    w->survey = (struct dr_survey){.database = "shop",
                                   .node_count = 1,
                                   .node = w->node,
                                   .collection = &w->collection,
                                   .collection_count = 1};
    w->found = (struct dr_sql_survey){.dialect = "mariadb",
                                      .key = "id",
                                      .first_column = "id",
                                      .key_index = "PRIMARY",
                                      .is_unique = true,
                                      .plan = "index range scan on PRIMARY",
                                      .uses_index = true,
                                      .may_cascade = true};
    w->survey.sql = &w->found;
    return w;
}

static struct world *make_rows(const char *where, uint64_t matched)
{
    char more[300];
    (void)snprintf(more, sizeof more, ",\"where\":\"%s\"", where);
    return make_world(more, matched);
}

static enum dr_code plan(struct world *w)
{
    dr_plan_destroy(w->plan);
    w->plan = nullptr;
    dr_err_clear(&w->err);
    w->request->causes = dr_causes_create(w->request->arena);
    return dr_plan_make(w->request, &w->survey, 0xffff, &w->plan, &w->err);
}

static void plan_ok(struct world *w)
{
    if (plan(w) != DR_OK) {
        print_error("no plan: %s\n", w->err.msg);
        fail();
    }
}

static void refuse(struct world *w, enum dr_code code, const char *part)
{
    assert_int_equal(plan(w), code);
    assert_null(w->plan);
    assert_names(w->err.msg, part);
}

static void free_world(struct world *w)
{
    dr_plan_destroy(w->plan);
    dr_request_destroy(w->request);
    free(w);
}

static const struct dr_plan_part *part_of(struct world *w)
{
    assert_int_equal(dr_plan_part_count(w->plan), 1);
    return dr_plan_part_at(w->plan, 0);
}

static void expect_steps(struct world *w, const char *expected)
{
    struct dr_plan_iter *it = nullptr;
    struct dr_plan_step s;
    struct dr_str out;
    bool has = true;
    dr_str_init(&out);
    dr_plan_begin(w->plan, &it);
    for (;;) {
        assert_int_equal(dr_plan_next(it, &s, &has, &w->err), DR_OK);
        if (!has) {
            break;
        }
        dr_str_addf(&out, "%d %u %s w%d %u %s\n  + %s\n  - %s\n", (int)s.number, s.stage,
                    dr_step_kind_name(s.kind), (int)s.wait_for, (unsigned)s.estimated, s.title,
                    s.query, s.rollback_query == nullptr ? "NULL" : s.rollback_query);
        assert_string_equal(s.node, "main");
    }
    dr_plan_end(it);
    assert_matches(dr_str_text(&out), expected);
    dr_str_fini(&out);
}

static void many_matches_are_walked_by_the_unique_key(void **state)
{
    (void)state;
    struct world *w = make_rows("expires < 5", 100);
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_CHUNK_RANGE);
    assert_names(part_of(w)->why, "unique*(id)*PRIMARY");
    assert_names(part_of(w)->why, "100*1,000");
    assert_has(part_of(w)->why, "index range scan on PRIMARY");
    assert_int_equal(dr_plan_estimated(w->plan), 100);
    expect_steps(
        w,
        "1 1 erase w0 100 *shop.t*main\n"
        "  + {\"archive\":true,\"range\":{\"access\":\"scan\",\"collection\":\"shop.t\""
        ",\"epoch\":9,\"live\":true,\"node\":\"main\",\"spec\":\"request\"}}\n"
        "  - {\"do\":\"restore\"}\n"
        "2 3 verify w1 0 *shop.t*main\n"
        "  + {\"range\":{\"access\":\"scan\",\"collection\":\"shop.t\",\"epoch\":9,\"live\":true,"
        "\"node\":\"main\",\"spec\":\"request\"}}\n"
        "  - {\"do\":\"nothing\"}\n");
    free_world(w);
}

static void few_matches_need_an_index_or_consent(void **state)
{
    (void)state;
    struct world *w = make_rows("kind = 'x'", 99);
    w->collection.bytes_total = 1 << 20;
    plan_ok(w); /* nobody feels the scan of so small a table */
    free_world(w);
    w = make_rows("kind = 'x'", 99);
    refuse(w, DR_REFUSED, "1,000*99");
    assert_has(w->err.msg, "\"allow_scan\": true");
    w->request->allow_scan = true;
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_FULL_SCAN);
    free_world(w);

    /* Another index would serve it: it is named. */
    w = make_rows("\\\"expires\\\" < 5", 99);
    dr_sql_purge_of(w->request)->key_count = 1;
    refuse(w, DR_REFUSED, "by_expiry");
    assert_has(w->err.msg, "\"key\": [\"expires\"]");
    free_world(w);
    /* A name inside of a text is no column. */
    w = make_rows("kind = 'expires'", 99);
    dr_sql_purge_of(w->request)->key_count = 1;
    assert_int_equal(plan(w), DR_REFUSED);
    assert_null(strstr(w->err.msg, "by_expiry"));
    free_world(w);
}

static void an_index_that_serves_the_expression_is_medium(void **state)
{
    (void)state;
    struct world *w = make_rows("expires < 5", 3);
    w->found.key = w->found.first_column = "expires";
    w->found.key_index = "by_expiry";
    w->found.is_unique = false;
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_INDEXED);
    assert_names(part_of(w)->why, "(expires)*by_expiry");
    free_world(w);
    w = make_rows("id < 5", 3);
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_INDEXED);
    free_world(w);
    w = make_rows("kind = 1", 3);
    w->found.serves = true;
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_INDEXED);
    free_world(w);
}

static void a_statement_without_an_index_is_refused(void **state)
{
    (void)state;
    struct world *w = make_rows("expires < 5", 500);
    w->found.uses_index = false;
    w->found.plan = "full table scan, then a sort";
    refuse(w, DR_REFUSED, "full*scan*sort*ANALYZE");
    assert_has(w->err.msg, "\"key\"");
    w->request->allow_scan = true;
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_FULL_SCAN);
    free_world(w);
}

static void a_table_without_a_key_needs_to_be_allowed(void **state)
{
    (void)state;
    struct world *w = make_rows("expires < 5", 500);
    w->found.key = w->found.first_column = nullptr;
    w->found.key_index = nullptr;
    w->found.uses_index = false;
    refuse(w, DR_REFUSED, "\"allow_no_key\"");
    dr_sql_purge_of(w->request)->allow_no_key = true;
    refuse(w, DR_REFUSED, "\"allow_scan\": true");
    w->request->allow_scan = true;
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_FULL_SCAN);
    assert_has(dr_warnings_join(part_of(w)->warnings), "key");
    free_world(w);
}

static void all_rows_need_consent_and_bring_advice(void **state)
{
    (void)state;
    struct world *w = make_rows("1 = 1", 1000);
    w->found.advice = "partition p1 can be dropped";
    refuse(w, DR_REFUSED, "1,000*\"whole_collection\"");
    assert_has(w->err.msg, "\"mode\": \"truncate\"");
    assert_has(w->err.msg, "\"mode\": \"drop\"");
    assert_has(w->err.msg, "partition p1 can be dropped");
    w->request->whole_collection = true;
    plan_ok(w);
    assert_int_equal(part_of(w)->strategy, DR_BY_CHUNK_RANGE);
    assert_has(dr_warnings_join(part_of(w)->warnings), "partition p1 can be dropped");
    free_world(w);
}

static void cascades_triggers_views_and_missing_tables_are_refused(void **state)
{
    (void)state;
    struct world *w = make_rows("expires < 5", 500);
    w->found.cascades = "shop.child (on delete cascade), shop.other";
    w->collection.has_triggers = true;
    refuse(w, DR_REFUSED, "shop.child (on delete cascade), shop.other");
    assert_has(w->err.msg, "--with-children");
    w->found.cascades = nullptr;
    refuse(w, DR_REFUSED, "trigger");
    w->collection.has_triggers = false;
    w->collection.is_view = true;
    refuse(w, DR_REFUSED, "view");
    w->collection.is_view = false;
    w->collection.is_system = true;
    refuse(w, DR_REFUSED, "system");
    w->collection.is_system = false;
    w->collection.name = "shop.u";
    refuse(w, DR_NOT_FOUND, "shop.t: *\"table\"");
    free_world(w);
}

static void max_items_holds(void **state)
{
    (void)state;
    struct world *w = make_rows("expires < 5", 500);
    w->request->max_items = 499;
    refuse(w, DR_REFUSED, "max_items");
    free_world(w);
}

static void an_empty_table_is_no_reason_to_refuse(void **state)
{
    (void)state;
    struct world *w = make_rows("expires < 5", 0);
    w->collection.rows_total = 0;
    w->found.uses_index = false;
    plan_ok(w);
    assert_int_equal(dr_plan_step_count(w->plan), 0);
    /* An estimate of 0 proves nothing. */
    w->chunk.is_rows_known = false;
    plan_ok(w);
    assert_int_equal(dr_plan_step_count(w->plan), 2);
    free_world(w);
}

static void truncate_is_one_step_without_undo(void **state)
{
    (void)state;
    struct world *w = make_world(",\"mode\":\"truncate\",\"irreversible\":true", 1000);
    w->collection.has_triggers = true; /* those of rows do not run */
    plan_ok(w);
    expect_steps(w, "1 1 command w0 0 *shop.t*main\n"
                    "  + {\"action\":\"truncate\",\"schema\":\"shop\",\"table\":\"t\"}\n"
                    "  - NULL\n");
    assert_int_equal(dr_plan_no_return(w->plan), 1);
    assert_int_equal(dr_plan_estimated(w->plan), 1000);
    w->request->max_items = 999;
    refuse(w, DR_REFUSED, "max_items");
    w->request->max_items = 0;
    w->collection.has_reference = true;
    refuse(w, DR_REFUSED, "\"mode\": \"rows\"*--with-children");
    w->collection.has_reference = false;
    w->found.dialect = "sqlite";
    refuse(w, DR_REFUSED, "SQLite*TRUNCATE*\"mode\": \"drop\"");
    free_world(w);
}

static void a_drop_is_renamed_held_and_only_then_final(void **state)
{
    (void)state;
    struct world *w =
        make_world(",\"mode\":\"drop\",\"hold_until\":1700000000000,\"irreversible\":true", 1000);
    plan_ok(w);
    expect_steps(
        w,
        "1 1 command w0 0 *t_drover_hold*shop.t*main\n"
        "  + {\"action\":\"rename\",\"schema\":\"shop\",\"table\":\"t\",\"to\":\"t_drover_hold\"}\n"
        "  - {\"action\":\"rename\",\"schema\":\"shop\",\"table\":\"t_drover_hold\",\"to\":\"t\"}\n"
        "2 3 command w0 0 *2023-11-14T22:13:20.000Z*shop.t*main\n"
        "  + {\"action\":\"hold\",\"until\":1700000000000}\n"
        "  - {\"do\":\"nothing\"}\n"
        "3 5 command w0 0 drop with its rows shop.t on main\n"
        "  + {\"action\":\"drop_held\",\"schema\":\"shop\",\"table\":\"t_drover_hold\"}\n"
        "  - NULL\n");
    assert_int_equal(dr_plan_no_return(w->plan), 3);
    assert_true(dr_plan_is_irreversible(w->plan));
    struct dr_str out;
    dr_str_init(&out);
    assert_int_equal(dr_plan_print(w->plan, true, 0, &out, &w->err), DR_OK);
    assert_names(dr_str_text(&out), "IRREVERSIBLE*3*drover rollback");
    dr_str_fini(&out);
    free_world(w);
    w = make_world(",\"mode\":\"drop\",\"irreversible\":true", 1000);
    plan_ok(w);
    assert_int_equal(dr_plan_step_count(w->plan), 2);
    assert_int_equal(dr_plan_no_return(w->plan), 2);
    free_world(w);
}

static void the_hash_covers_what_is_selected(void **state)
{
    (void)state;
    struct world *a = make_rows("expires < 5", 500);
    struct world *b = make_rows("expires < 6", 500);
    plan_ok(a);
    plan_ok(b);
    assert_true(dr_plan_hash(a->plan) != dr_plan_hash(b->plan));
    uint64_t before = dr_plan_hash(a->plan);
    plan_ok(a);
    assert_true(dr_plan_hash(a->plan) == before);
    json_object_set_new(a->request->json, "last_key", json_pack("[i]", 7));
    plan_ok(a);
    assert_true(dr_plan_hash(a->plan) != before);
    struct dr_str out;
    dr_str_init(&out);
    assert_int_equal(dr_plan_print(a->plan, true, 0, &out, &a->err), DR_OK);
    assert_has(dr_str_text(&out), "where expires < 5\n");
    dr_str_fini(&out);
    free_world(a);
    free_world(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_matches_are_walked_by_the_unique_key),
        cmocka_unit_test(few_matches_need_an_index_or_consent),
        cmocka_unit_test(an_index_that_serves_the_expression_is_medium),
        cmocka_unit_test(a_statement_without_an_index_is_refused),
        cmocka_unit_test(a_table_without_a_key_needs_to_be_allowed),
        cmocka_unit_test(all_rows_need_consent_and_bring_advice),
        cmocka_unit_test(cascades_triggers_views_and_missing_tables_are_refused),
        cmocka_unit_test(max_items_holds),
        cmocka_unit_test(an_empty_table_is_no_reason_to_refuse),
        cmocka_unit_test(truncate_is_one_step_without_undo),
        cmocka_unit_test(a_drop_is_renamed_held_and_only_then_final),
        cmocka_unit_test(the_hash_covers_what_is_selected),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
