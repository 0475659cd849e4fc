/* SPDX-License-Identifier: Apache-2.0 */
/* labels: valkey */
/* The size of round trips, on made-up timings, and noticing other clients, on a real server. */
#include "adapters/redis/redis_help.h"
#include "adapters/redis/redis_private.h"
#include "base/redact.h"

static struct redis_store *handle;

static struct redis_node *connect_to(const struct server *v, const char *options)
{
    char url[96];
    void *impl = nullptr;
    (void)snprintf(url, sizeof url, "redis://%s%s", v->name, options);
    must(dr_store_redis_ops()->open(url, &impl, &err));
    handle = impl;
    must(redis_prepare(handle, v->name, &err));
    return handle->node[0];
}

static int close_all(void **state)
{
    dr_store_redis_ops()->close(handle);
    handle = nullptr;
    return stop_servers(state);
}

/* The size that the pace settles on if each key takes the server `key_us`, and a round trip usually
 * takes `jitter_us` longer than the shortest one. */
static size_t settle_with_jitter(struct redis_node *n, int64_t idle_us, int64_t jitter_us,
                                 int64_t key_us)
{
    struct redis_pace *p = redis_pace_of(handle, "MGET");
    n->idle_us = idle_us;
    n->traffic.ping_us = idle_us + jitter_us;
    for (int i = 0; i < 200; i++) {
        redis_pace_note(handle, p, n, p->keys, idle_us + jitter_us + key_us * (int64_t)p->keys);
    }
    return p->keys;
}

static size_t settle(struct redis_node *n, int64_t idle_us, int64_t key_us)
{
    return settle_with_jitter(n, idle_us, 0, key_us);
}

static bool has_listened(void *arg)
{
    const struct redis_node *n = arg;
    must(redis_pace_listen(handle, false, &err));
    return !n->traffic.is_paced;
}

/* Sends a command that is larger than any buffer, and waits for the next reading. */
static bool is_alone_after_work(struct redis_node *n)
{
    static const char key[20000];
    const struct dr_item item = {.key = key, .key_len = sizeof key};
    struct redis_call call;
    redis_call_make(handle, &call, "EXISTS", &item, 1);
    must(redis_exchange(handle, n->name, &call, 1, nullptr, &err));
    redis_calls_free(&call, 1);
    assert_true(dr_wait_ms(WAIT_MS_MAX, has_listened, n));
    return redis_pace_overlaps(handle, n);
}

static void a_round_trip_holds_the_server_for_the_allowed_time(void **state)
{
    (void)state;
    struct redis_node *n = connect_to(start_server(nullptr), "?hold_us=100");
    assert_in_range(settle(n, 50, 1), 90, 105);
    assert_in_range(settle(n, 50, 4), 20, 30);
    assert_in_range(settle(n, 800, 4), 190, 205); /* a slow network hides more */
    assert_int_equal(settle(n, 50, 1000), 16);
}

static void jitter_does_not_shrink_packets_but_overload_does(void **state)
{
    (void)state;
    struct redis_node *n = connect_to(start_server(nullptr), "?hold_us=100");
    assert_in_range(settle_with_jitter(n, 50, 150, 1), 65, 80);
    assert_in_range(settle_with_jitter(n, 50, 1000, 1), 16, 20);
}

static void the_usual_round_trip_is_measured_after_many_packets(void **state)
{
    (void)state;
    struct server *v = start_server(nullptr);
    struct redis_node *n = connect_to(v, "");
    tell(v, "CONFIG RESETSTAT");
    for (int batches = 0; batches < 3; batches++) {
        for (int i = 0; i < 60; i++) {
            redis_pace_note(handle, redis_pace_of(handle, "MGET"), n, 32, 100);
        }
        must(redis_pace_listen(handle, false, &err));
    }
    assert_has(text_of(v, "INFO commandstats"), "cmdstat_ping:calls=5,");
    assert_true(n->traffic.ping_us > 0);

    tell(v, "ACL SETUSER default -ping");
    (void)settle(n, 50, 1);
    must(redis_pace_listen(handle, false, &err));
    assert_int_equal(n->traffic.packets, 0);
}

static void another_client_ends_the_fast_pace_for_a_while(void **state)
{
    (void)state;
    struct server *v = start_server(nullptr);
    struct redis_node *n = connect_to(v, "");
    assert_false(is_alone_after_work(n)); /* one reading says nothing */
    assert_true(is_alone_after_work(n));
    assert_true(settle(n, 50, 4) > 300);

    tell(v, "GET foreground");
    assert_false(is_alone_after_work(n));
    assert_true(redis_pace_of(handle, "MGET")->keys <= 32);
    assert_false(is_alone_after_work(n));

    n->traffic.shared_until = dr_mono_now();
    assert_true(is_alone_after_work(n));
}

static void a_server_that_hides_its_traffic_counts_as_shared(void **state)
{
    (void)state;
    struct server *v = start_server(nullptr);
    struct redis_node *n = connect_to(v, "");
    tell(v, "ACL SETUSER default -info");
    for (int i = 0; i < 3; i++) {
        assert_false(is_alone_after_work(n));
    }
}

/* Each range is a single batch, as with small partitions. */
static bool scan_a_range(const struct server *v, const struct redis_node *n)
{
    const struct dr_range range = by_scan(v, job_s1);
    const struct dr_budget budget = {.items_max = 1000, .bytes_max = 1 << 20};
    must(dr_batch_create(&batch, &err));
    must(redis_scan(handle, &range, &budget, &at, batch, &err));
    dr_batch_destroy(batch);
    batch = nullptr;
    return redis_pace_overlaps(handle, n);
}

static void a_client_is_noticed_between_short_steps(void **state)
{
    (void)state;
    struct server *v = start_server(nullptr);
    struct redis_node *n = connect_to(v, "");
    const dr_mono_ms until = dr_mono_now() + WAIT_MS_MAX;
    while (!scan_a_range(v, n)) {
        assert_true(dr_mono_now() < until);
    }
    tell(v, "GET foreground");
    while (scan_a_range(v, n)) {
        assert_true(dr_mono_now() < until);
    }
}

static void a_rollback_notices_a_client_too(void **state)
{
    (void)state;
    struct server *v = start_server(nullptr);
    struct redis_node *n = connect_to(v, "");
    const struct dr_range range = by_scan(v, job_s1);
    const struct dr_batch nothing = {};
    const dr_mono_ms until = dr_mono_now() + WAIT_MS_MAX;
    while (!scan_a_range(v, n)) {
        assert_true(dr_mono_now() < until);
    }
    tell(v, "GET foreground");
    while (redis_pace_overlaps(handle, n)) {
        must(redis_restore(handle, &range, &nothing, &tally, &err));
        assert_true(dr_mono_now() < until);
    }
}

#define T(name) cmocka_unit_test_teardown(name, close_all)

static void test_a_discreet_process_withholds_quoted_keys(void **state)
{
    char texts[][80] = {"ERR unknown command 'DUMP', with args beginning with: 'zoe'",
                        "NOPERM User a has no permissions to access the 'zoe' key",
                        "NOPERM User a has no permissions to run the 'dump' command"};
    struct redis_node node = {.name = "n"};
    struct dr_err why = {};
    (void)state;
    dr_redact_begin();
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const redisReply reply = {.type = REDIS_REPLY_ERROR, .str = texts[i]};
        assert_int_not_equal(redis_fail_reply(&node, &reply, "read", &why), DR_OK);
        assert_null(strstr(why.msg, "zoe"));
    }
    assert_non_null(strstr(why.msg, "'dump'"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_round_trip_holds_the_server_for_the_allowed_time),
        T(jitter_does_not_shrink_packets_but_overload_does),
        T(the_usual_round_trip_is_measured_after_many_packets),
        T(another_client_ends_the_fast_pace_for_a_while),
        T(a_server_that_hides_its_traffic_counts_as_shared),
        T(a_client_is_noticed_between_short_steps),
        T(a_rollback_notices_a_client_too),
        T(test_a_discreet_process_withholds_quoted_keys),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
