/* SPDX-License-Identifier: Apache-2.0 */
/* labels: tsan threads=src/adapters/mongodb/walk/reader.c */
/* The thread that reads the next batch during a delete, on a replica set. ThreadSanitizer runs this
 * program too. */
#include "adapters/mongodb/walk_help.h"

static struct dr_range make_collection(struct world *w, const char *ns, int count)
{
    fill(ns, 0, count, "{'k': '$n'}");
    return scan_range(w, ns);
}

static void the_next_batch_is_read_during_the_delete(void **state)
{
    (void)state;
    struct world *w = begin();
    struct dr_range r = make_collection(w, "shop.c", 100);
    read_first(w, &r, 40, true);
    erase_batch(w, &r);
    tell("shop", "{'update': 'c', 'updates': [{'q': {'k': 50}, 'u': {'$set': {'x': 1}}}]}");
    read_on(w, &r, 40, true);
    erase_batch(w, &r);
    assert_tally(w, 39, 0, 1); /* read before the update, so it must stay */
    read_on(w, &r, 40, true);
    assert_int_equal(w->batch->count, 20);
    assert_true(w->batch->is_end);
    finish(w);
}

static void a_failed_read_ahead_skips_nothing(void **state)
{
    static const char *const faults[] = {"'errorCode': 43", "'closeConnection': true"};
    (void)state;
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++) {
        struct world *w = begin();
        struct dr_range r = make_collection(w, "shop.c", 100);
        read_first(w, &r, 40, true);
        int64_t entered = fail_command(server.client, ONCE, "getMore", faults[i]);
        erase_batch(w, &r);
        assert_tally(w, 40, 0, 0);
        assert_int_equal(stop_failing(server.client), entered + 1);
        read_on(w, &r, 100, true);
        assert_int_equal(w->batch->count, 60);
        finish(w);
    }
}

/* The delete fails at once, while the server still holds back the thread's documents. */
static void a_failed_delete_waits_for_the_thread(void **state)
{
    (void)state;
    struct world *w = begin();
    struct dr_range r = make_collection(w, "shop.c", 100);
    read_first(w, &r, 40, true);
    (void)fail_point(server.client, "failAllRemoves", ALWAYS);
    (void)fail_command(server.client, ONCE, "getMore",
                       "'blockConnection': true, 'blockTimeMS': 200");
    enum dr_code rc = dr_store_erase(w->s, &r, w->batch, &w->tally, &w->err);
    (void)fail_point(server.client, "failAllRemoves", "'off'");
    assert_int_not_equal(rc, DR_OK);
    read_on(w, &r, 100, true);
    assert_int_equal(w->batch->count, 60);
    assert_int_equal(erase_all(w, &r, 30, true), 100);
    finish(w);
}

struct worker {
    pthread_t thread;
    struct world *w;
    struct dr_range range;
    uint64_t erased;
    enum dr_code rc;
};

/* cmocka's assertions work only on the main thread. */
static void *erase_range(void *arg)
{
    struct worker *k = arg;
    struct world *w = k->w;
    struct dr_budget budget = budget_of(25, true);
    while (k->rc == DR_OK && !w->batch->is_end) {
        k->rc = dr_store_scan(w->s, &k->range, &budget, &w->at, w->batch, &w->err);
        if (k->rc == DR_OK) {
            w->at = w->batch->after;
            k->rc = dr_store_erase(w->s, &k->range, w->batch, &w->tally, &w->err);
            k->erased += w->tally.erased;
        }
    }
    return nullptr;
}

static void two_workers_read_ahead_at_once(void **state)
{
    static const char *const names[] = {"shop.c", "shop.d"};
    struct worker worker[] = {{.w = begin()}, {.w = begin()}};
    (void)state;
    for (int i = 0; i < 2; i++) {
        worker[i].range = make_collection(worker[i].w, names[i], 500);
    }
    for (int i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&worker[i].thread, nullptr, erase_range, &worker[i]), 0);
    }
    for (int i = 0; i < 2; i++) {
        assert_int_equal(pthread_join(worker[i].thread, nullptr), 0);
    }
    for (int i = 0; i < 2; i++) {
        must(worker[i].w, worker[i].rc);
        assert_int_equal(worker[i].erased, 500);
        assert_int_equal(owned(names[i]), 0);
        finish(worker[i].w);
    }
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[] = {
        cmocka_unit_test(the_next_batch_is_read_during_the_delete),
        cmocka_unit_test(a_failed_read_ahead_skips_nothing),
        cmocka_unit_test(a_failed_delete_waits_for_the_thread),
        cmocka_unit_test(two_workers_read_ahead_at_once),
    };
    (void)argc;
    return run_tests_on("set", tests, sizeof tests / sizeof tests[0], argv);
}
