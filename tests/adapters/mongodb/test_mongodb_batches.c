/* SPDX-License-Identifier: Apache-2.0 */
/* How batches are made cheap: spans of keys, open cursors, and few commands. */
#include "adapters/mongodb/walk_help.h"

constexpr int BATCH = 150;

static struct dr_range make_ranged(struct world *w, int count)
{
    tell("admin", "{'shardCollection': 'shop.c', 'key': {'k': 1}}");
    fill("shop.c", 0, count, "{'k': '$n'}");
    return key_range(w, "shop.c", DR_BY_SHARD_RANGE, "k", lowest(1), highest(1));
}

static enum dr_code answer(void *arg, struct dr_err *err)
{
    (void)err;
    return *(enum dr_code *)arg;
}

/* Takes one batch at w->at and returns its count. `consent` is the worker's last word. */
static uint64_t take_with(struct world *w, const struct dr_range *r, struct dr_budget budget,
                          enum dr_code consent, enum dr_code expected)
{
    struct dr_take take = {.budget = &budget,
                           .from = &w->at,
                           .before_commit = answer,
                           .arg = &consent,
                           .batch = w->batch};
    assert_int_equal(dr_store_take(w->s, r, &take, &w->err), expected);
    if (expected == DR_OK && take.count > 0) {
        w->at = w->batch->after;
    }
    return take.count;
}

static struct dr_budget loose_budget(bool with_values)
{
    struct dr_budget budget = budget_of(BATCH, with_values);
    budget.may_exceed = true;
    return budget;
}

static uint64_t take(struct world *w, const struct dr_range *r)
{
    return take_with(w, r, loose_budget(false), DR_OK, DR_OK);
}

static void spans_stay_inside_their_range_and_budget(void **state)
{
    (void)state;
    struct world *w = begin();
    struct dr_range r = make_ranged(w, 500);
    fill("shop.c", 1000, 20, "{'k': 240}");
    fill("shop.c", 2000, 200, "{'k': 'text'}");
    r.from = at_number(100);
    r.upto = at_number(400);
    assert_int_equal(take(w, &r), 140); /* it cannot end among the equal keys */
    assert_int_equal(take(w, &r), BATCH);
    assert_int_equal(take(w, &r), 0);
    assert_int_equal(count_of(w, &r), 30);
    assert_int_equal(owned("shop.c"), 430);

    r.upto = highest(1);
    assert_int_equal(take(w, &r), 129); /* up to the last number */
    r.from = (struct dr_bound){1, {{.type = DR_V_TEXT, .data = "a", .len = 1}}};
    assert_int_equal(take(w, &r), 0); /* more equal keys than a batch may hold */
    assert_int_equal(count_of(w, &r), 200);

    fill("shop.plain", 0, 200, "{'x': 1}");
    r = scan_range(w, "shop.plain");
    w->at.len = 0;
    assert_int_equal(take(w, &r), BATCH);
    read_on(w, &r, BATCH, false);
    assert_int_equal(w->batch->count, 50);
    finish(w);
}

static void a_span_is_not_used_where_documents_must_be_named(void **state)
{
    (void)state;
    struct world *w = begin();
    struct dr_range r = make_ranged(w, 400), filtered = r;
    filtered.spec = "{\"filter\": {\"k\": {\"$ne\": 7}}}";
    filtered.is_spec_of_request = true;
    assert_int_equal(take(w, &filtered), 0);
    assert_int_equal(take_with(w, &r, loose_budget(true), DR_OK, DR_OK), 0);
    assert_int_equal(take_with(w, &r, budget_of(BATCH, false), DR_OK, DR_OK), 0);
    assert_int_equal(take_with(w, &r, loose_budget(false), DR_LOST, DR_LOST), 0);
    tell("admin", "{'split': 'shop.c', 'middle': {'k': 100}}");
    assert_int_equal(take(w, &r), 0); /* the epoch has changed */
    move_chunk("shop.c", "'find': {'k': 0}", "b");
    renew_epoch(w, &r);
    assert_int_equal(take(w, &r), 0); /* it is on two shards */
    assert_int_equal(owned("shop.c"), 400);
    finish(w);
}

static void an_archived_span_loses_only_what_was_read(void **state)
{
    (void)state;
    struct world *w = begin();
    struct dr_range r = make_ranged(w, 250);
    fill("shop.c", 1000, 1, "{'k': {'$numberDouble': 'NaN'}}"); /* no span starts here */
    fill("shop.c", 1001, 1, "{'k': 'text'}");
    read_first(w, &r, 300, true);
    fill("shop.c", 2000, 1, "{'k': 150.5}");
    fill("shop.c", 2001, 1, "{'k': 160}");
    erase_batch(w, &r);
    assert_tally(w, 252, 0, 0);
    assert_int_equal(owned("shop.c"), 2);
    finish(w);
}

static void an_index_that_only_begins_with_the_shard_key_is_walked(void **state)
{
    (void)state;
    struct world *w = begin();
    tell("shop", "{'createIndexes': 'c', 'indexes': "
                 "[{'key': {'k': 1, 'down': -1, 'up': 1}, 'name': 'longer'}]}");
    fill("shop.c", 0, 400, "{'k': '$n', 'down': '$n'}");
    fill("shop.c", 1000, 10, "{'k': 100, 'down': '$n'}");
    fill("shop.c", 2000, 10, "{'k': 350, 'down': '$n'}");
    fill("shop.c", 3000, 2, "{'k': {'$maxKey': 1}}");
    tell("admin", "{'shardCollection': 'shop.c', 'key': {'k': 1}}");
    struct dr_range r =
        key_range(w, "shop.c", DR_BY_SHARD_RANGE, "k", at_number(100), at_number(350));
    assert_int_equal(owned("shop.c"), 422);
    assert_int_equal(walk_all(w, &r, 7), 260);
    w->at.len = 0;
    assert_int_equal(take(w, &r), BATCH);
    assert_int_equal(erase_all(w, &r, BATCH, true), 110);
    assert_int_equal(owned("shop.c"), 162);
    r.upto = highest(1);
    assert_int_equal(count_of(w, &r), 62);
    finish(w);
}

static void a_failed_span_is_counted_and_confirmed_before_the_next(void **state)
{
    (void)state;
    struct world *w = begin_with_proxy();
    struct dr_range r = make_ranged(w, 4 * BATCH);
    read_first(w, &r, 1, false); /* confirms earlier writes, which takes a delete too */
    w->at.len = 0;
    (void)fail_command(server.client, ONCE, "delete", "'closeConnection': true");
    assert_int_equal(take_with(w, &r, loose_budget(false), DR_OK, DR_UNKNOWN), 0);
    read_first(w, &r, 1, false);
    w->at.len = 0;
    proxy("{'command': 'delete', 'times': 1, 'lose': true}");
    assert_int_equal(take_with(w, &r, loose_budget(false), DR_OK, DR_UNKNOWN), BATCH);
    miss_write_concern("a", "shop.c");
    assert_int_equal(take_with(w, &r, loose_budget(false), DR_OK, DR_BUSY), 0);
    assert_int_equal(owned("shop.c"), 3 * BATCH);
    finish(w);
}

static void waiting_for_a_move_closes_the_cursor_that_would_block_it(void **state)
{
    (void)state;
    struct dr_health health;
    struct world *w = begin_with_proxy();
    struct dr_range r = make_ranged(w, 100);
    read_first(w, &r, 10, true);
    begin_move("shop.c", "{'k': 1}");
    start_counting();
    must(w, dr_store_health(w->s, "a", &health, &w->err));
    assert_false(health.is_ok);
    assert_int_equal(counter("killCursors"), 1);
    finish_move(); /* waits until the donor has deleted its copy */
    assert_int_equal(count_on(shard_client("a"), "shop.c"), 0);
    finish(w);
}

static void a_batch_is_one_command_unless_its_statements_do_not_fit(void **state)
{
    (void)state;
    struct world *w = begin_with_proxy();
    struct dr_range r = make_ranged(w, 1400);
    read_first(w, &r, 1200, false);
    start_counting();
    erase_batch(w, &r);
    assert_tally(w, 1200, 0, 0);
    assert_int_equal(counter("delete"), 1);
    assert_int_equal(counter("statements"), 2);

    tell("admin", "{'split': 'shop.c', 'middle': {'k': 1300}}");
    move_chunk("shop.c", "'find': {'k': 0}", "b");
    renew_epoch(w, &r);
    char *long_filter = dr_asprintf("{\"filter\": {\"x\": {\"$ne\": \"%100000s\"}}}", "");
    r.spec = long_filter;
    r.is_spec_of_request = true;
    read_first(w, &r, 200, false);
    start_counting();
    erase_batch(w, &r);
    assert_tally(w, 200, 0, 0);
    assert_int_equal(counter("delete"), 5);
    dr_free(long_filter);
    finish(w);
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[] = {
        cmocka_unit_test(spans_stay_inside_their_range_and_budget),
        cmocka_unit_test(a_span_is_not_used_where_documents_must_be_named),
        cmocka_unit_test(an_archived_span_loses_only_what_was_read),
        cmocka_unit_test(an_index_that_only_begins_with_the_shard_key_is_walked),
        cmocka_unit_test(a_failed_span_is_counted_and_confirmed_before_the_next),
        cmocka_unit_test(waiting_for_a_move_closes_the_cursor_that_would_block_it),
        cmocka_unit_test(a_batch_is_one_command_unless_its_statements_do_not_fit),
    };
    (void)argc;
    return run_tests_on("cluster", tests, sizeof tests / sizeof tests[0], argv);
}
