/* SPDX-License-Identifier: Apache-2.0 */
/* labels: tsan threads=src/collections/cluster/cluster.c */
/* Read consistency, write ordering and partial updates over three replicas. */
#include "collections/cluster/cluster_help.h"

constexpr int EDITS = 15;

static struct world w;

static void create(const char *name)
{
    want(w.peer[1], dr_cluster_create_collection, name, "{'shard_number':1,'replication_factor':3}",
         "true");
    assert_true(put_points(w.peer[1], name, 1, 2, nullptr));
}

/* What a writer leaves behind when it dies after this one replica. */
static void write_only_at(unsigned peer, const char *name, uint64_t id, uint64_t version)
{
    struct dr_cluster_reply r = {};
    const struct point_op op = {.id.number = id, .doc = "{}", .version = version};
    struct dr_catalog *cat = dr_cluster_catalog(w.peer[1]);
    json_t *body =
        dr_points_write_body(dr_catalog_find(cat, name), dr_catalog_index(cat), 0, false, &op, 1);
    dr_points_write_here(w.peer[peer], body, &r);
    assert_true(json_is_false(json_object_get(r.result, "stale")));
    dr_cluster_reply_fini(&r);
    json_decref(body);
    dr_catalog_unref(cat);
}

/* How many of the ids 1 to 3 peer 1 returns, by id and by scrolling alike; -1: unavailable. */
static int count_visible(enum dr_consistency consistency, uint64_t factor)
{
    const struct dr_cluster_caller who = {.consistency = consistency, .read_factor = factor};
    struct dr_cluster_reply got;
    struct dr_cluster_reply page;
    json_t *body = json_pack("{s:[i,i,i]}", "ids", 1, 2, 3);
    dr_points_get(w.peer[1], &who, "read", body, &got);
    dr_points_scroll(w.peer[1], &who, "read", nullptr, &page);
    assert_int_equal(got.class, page.class);
    assert_true(got.result == nullptr ||
                json_equal(got.result, json_object_get(page.result, "points")));
    int count = got.class == DR_CLASS_UNAVAILABLE ? -1 : (int)json_array_size(got.result);
    dr_cluster_reply_fini(&got);
    dr_cluster_reply_fini(&page);
    json_decref(body);
    return count;
}

static void a_read_returns_what_enough_replicas_agree_on(void **state)
{
    (void)state;
    create("read");
    write_only_at(1, "read", 2, 1);
    write_only_at(3, "read", 2, 1);
    write_only_at(1, "read", 3, 1);
    assert_int_equal(count_visible(DR_READ_FACTOR, 1), 3);
    assert_int_equal(count_visible(DR_READ_MAJORITY, 0), 2);
    assert_int_equal(count_visible(DR_READ_QUORUM, 0), 1);
    assert_int_equal(count_visible(DR_READ_ALL, 0), 1);
    assert_int_equal(count_visible(DR_READ_FACTOR, 99), 1);
    atomic_store(&w.is_cut[2], true);
    assert_int_equal(count_visible(DR_READ_QUORUM, 0), 2);
    assert_int_equal(count_visible(DR_READ_ALL, 0), -1);
    atomic_store(&w.is_cut[2], false);
}

static void *set_own_keys(void *arg)
{
    struct dr_cluster *c = arg;
    for (unsigned i = 0; i < EDITS; i++) {
        char body[64];
        (void)snprintf(body, sizeof body, "{'points':[1],'payload':{'%u-%u':1}}", (unsigned)c->id,
                       i);
        want(c, dr_points_set_payload, "edit", body, nullptr);
    }
    return nullptr;
}

static void partial_updates_through_different_peers_lose_nothing(void **state)
{
    (void)state;
    pthread_t thread[3];
    create("edit");
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(pthread_create(&thread[i], nullptr, set_own_keys, w.peer[i + 1]), 0);
    }
    for (unsigned i = 0; i < 3; i++) {
        (void)pthread_join(thread[i], nullptr);
    }
    for (unsigned i = 1; i <= 3; i++) {
        struct dr_cluster_reply r = ask(w.peer[i], dr_points_get, "edit", "{'ids':[1]}");
        assert_int_equal(json_object_size(json_object_get(json_array_get(r.result, 0), "payload")),
                         3 * EDITS + 1);
        dr_cluster_reply_fini(&r);
    }
}

static void a_later_write_wins_although_its_peer_has_a_slow_clock(void **state)
{
    (void)state;
    want(w.peer[1], dr_cluster_create_collection, "clock", "{'shard_number':1}", "true");
    unsigned holder = 1;
    while (strcmp(replica_state(w.peer[1], "clock", 0, holder), "none") == 0) {
        holder++;
    }
    struct dr_cluster *fast = w.peer[holder];
    dr_cluster_see_version(fast, dr_cluster_next_version(fast) + (UINT64_C(1) << 42)); /* an hour */
    assert_true(put_points(fast, "clock", 1, 2, nullptr));
    want(w.peer[holder % 3 + 1], dr_points_delete, "clock", "{'points':[1]}", nullptr);
    assert_int_equal(count_points(fast, "clock", "{}"), 0);
}

static void *put_first_point(void *name)
{
    return put_points(w.peer[1], name, 1, 2, nullptr) ? name : nullptr;
}

/* Returns when peer 1 has stored point 1 and the call to the next replica is held up. */
static pthread_t begin_held_write(const char *name)
{
    pthread_t thread;
    atomic_store(&w.has_held_write, false);
    atomic_store(&w.are_writes_held, true);
    assert_int_equal(pthread_create(&thread, nullptr, put_first_point, (void *)name), 0);
    until(atomic_load(&w.has_held_write));
    return thread;
}

static void end_held_write(pthread_t thread)
{
    void *name = nullptr;
    atomic_store(&w.are_writes_held, false);
    (void)pthread_join(thread, &name);
    assert_non_null(name);
}

/* Peer 2 has point 1 from a clock that is `ms` ahead. Does a new write replace it? */
static bool does_write_win(const char *name, unsigned ms)
{
    want(w.peer[1], dr_cluster_create_collection, name, "{'shard_number':1,'replication_factor':3}",
         "true");
    pthread_t thread = begin_held_write(name);
    uint64_t version = atomic_load(&w.peer[1]->clock) + ((uint64_t)ms << 20);
    write_only_at(2, name, 1, version);
    until((uint64_t)dr_wall_now() > version >> 20);
    end_held_write(thread);
    return got_points(w.peer[2], name, 1, 2) == 1;
}

static void a_small_clock_difference_loses_no_write_and_a_late_write_stays_lost(void **state)
{
    (void)state;
    assert_true(does_write_win("skew", 3));
    assert_false(does_write_win("late", 1001));
}

/* Peer 2 is copied to peer 3 while a write waits for it, and then fails that write. */
static void copy_during_write(const char *name, const char *operation)
{
    char body[96];
    (void)snprintf(body, sizeof body, "{'%s':{'shard_id':1,'from_peer_id':2,'to_peer_id':3}}",
                   operation);
    want(w.peer[1], dr_cluster_create_collection, name, "{'sharding_method':'custom'}", "true");
    want(w.peer[1], dr_cluster_create_key, name,
         "{'shard_key':'k','replication_factor':2,'placement':[1,2]}", "true");
    pthread_t thread = begin_held_write(name);
    want(w.peer[1], dr_cluster_cluster_op, name, body, "true");
    until(strcmp(replica_state(w.peer[3], name, 1, 3), "Active") == 0);
    atomic_store(&w.lose_answer, "points/write");
    end_held_write(thread);
    assert_int_equal(got_points(w.peer[3], name, 1, 2), 1);
}

static void a_write_reaches_a_copy_of_the_replica_that_missed_it(void **state)
{
    (void)state;
    copy_during_write("copied", "replicate_shard");
    copy_during_write("moved", "move_shard");
}

static void a_change_of_one_replica_makes_only_writes_to_its_shard_stale(void **state)
{
    (void)state;
    struct dr_cluster_reply r = {};
    want(w.peer[1], dr_cluster_create_collection, "two",
         "{'shard_number':2,'replication_factor':3}", "true");
    struct dr_catalog *cat = dr_cluster_catalog(w.peer[1]);
    json_t *body = json_pack("{s:s, s:s, s:I, s:[[i,[]],[i,[]]]}", "collection", "two", "uuid",
                             dr_catalog_find(cat, "two")->uuid, "index",
                             (json_int_t)dr_catalog_index(cat), "parts", 0, 1);
    json_t *parts = json_object_get(body, "parts");
    want(w.peer[1], dr_cluster_cluster_op, "two", "{'drop_replica':{'shard_id':0,'peer_id':2}}",
         "true");
    dr_points_write_parts_here(w.peer[1], body, &r);
    assert_true(json_is_false(json_array_get(json_object_get(r.result, "parts"), 0)));
    assert_int_equal(json_array_remove(parts, 0), 0);
    dr_points_write_parts_here(w.peer[1], body, &r);
    assert_true(json_is_true(json_array_get(json_object_get(r.result, "parts"), 0)));
    want(w.peer[1], dr_cluster_update_collection, "two",
         "{'params':{'write_consistency_factor':2}}", "true");
    dr_points_write_parts_here(w.peer[1], body, &r);
    assert_true(json_is_false(json_array_get(json_object_get(r.result, "parts"), 0)));
    dr_cluster_reply_fini(&r);
    json_decref(body);
    dr_catalog_unref(cat);
}

/* The keepers of this test do not heal, so their step is called here. */
static bool is_healed_at_third(const char *name)
{
    struct dr_catalog *cat = dr_cluster_catalog(w.peer[3]);
    (void)dr_transfer_heal(w.peer[3], cat);
    dr_catalog_unref(cat);
    return strcmp(replica_state(w.peer[3], name, 0, 3), "Active") == 0;
}

static void a_dead_replica_is_filled_from_a_source_that_answers(void **state)
{
    (void)state;
    world_lead(&w, 2);
    create("source");
    want(w.peer[3], dr_cluster_cluster_op, "source", "{'drop_replica':{'shard_id':0,'peer_id':3}}",
         "true");
    atomic_store(&w.is_cut[1], true);
    want(w.peer[3], dr_cluster_cluster_op, "source",
         "{'replicate_shard':{'shard_id':0,'from_peer_id':1,'to_peer_id':3}}", "true");
    until(is_healed_at_third("source"));
    assert_int_equal(got_points(w.peer[3], "source", 1, 2), 1);
    atomic_store(&w.is_cut[1], false);
}

static enum dr_cluster_class delete_with(enum dr_ordering ordering)
{
    const struct dr_cluster_caller who = {.ordering = ordering};
    struct dr_cluster_reply r;
    json_t *body = json_pack("{s:[i]}", "points", 1);
    dr_points_delete(w.peer[1], &who, "order", body, &r);
    json_decref(body);
    dr_cluster_reply_fini(&r);
    return r.class;
}

static void strong_ordering_needs_its_leader_and_medium_takes_the_next(void **state)
{
    (void)state;
    create("order");
    world_stop_peer(&w, 3);
    assert_int_equal(delete_with(DR_ORDERING_STRONG), DR_CLASS_UNAVAILABLE);
    assert_int_equal(count_points(w.peer[1], "order", "{}"), 1);
    until(delete_with(DR_ORDERING_MEDIUM) == DR_CLASS_OK);
    assert_int_equal(count_points(w.peer[1], "order", "{}"), 0);
}

static int start_peers(void **state)
{
    (void)state;
    world_start(&w, 3);
    return 0;
}

static int stop_peers(void **state)
{
    (void)state;
    world_stop(&w);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_returns_what_enough_replicas_agree_on),
        cmocka_unit_test(partial_updates_through_different_peers_lose_nothing),
        cmocka_unit_test(a_small_clock_difference_loses_no_write_and_a_late_write_stays_lost),
        cmocka_unit_test(a_later_write_wins_although_its_peer_has_a_slow_clock),
        cmocka_unit_test(a_write_reaches_a_copy_of_the_replica_that_missed_it),
        cmocka_unit_test(a_change_of_one_replica_makes_only_writes_to_its_shard_stale),
        cmocka_unit_test(a_dead_replica_is_filled_from_a_source_that_answers),
        cmocka_unit_test(strong_ordering_needs_its_leader_and_medium_takes_the_next),
    };
    return cmocka_run_group_tests(tests, start_peers, stop_peers);
}
