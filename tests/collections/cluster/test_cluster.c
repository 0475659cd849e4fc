/* SPDX-License-Identifier: Apache-2.0 */
/* labels: tsan idle threads=src/collections/cluster/cluster.c */
/* The promises of cluster/: one peer and three, verbs, promotion, points. */
#include "collections/cluster/cluster_help.h"

static struct world w;

/* --- one peer
 * ---------------------------------------------------------------------------------------- */

static void the_shapes_of_collections_are_those_clients_expect(void **state)
{
    (void)state;
    world_start(&w, 1);
    struct dr_cluster *c = w.peer[1];
    want(c, dr_cluster_list_collections, nullptr, nullptr, "{'collections':[]}");
    want(c, dr_cluster_collection_exists, "a", nullptr, "{'exists':false}");
    want(c, dr_cluster_create_collection, "b", "{}", "true");
    want(c, dr_cluster_create_collection, "a",
         "{'vectors':{'size':2,'distance':'Dot'},'shard_number':3}", "true");
    refuse(c, dr_cluster_create_collection, "a", "{}", DR_CLASS_EXISTS,
           "Wrong input: Collection `a` already exists!");
    refuse(c, dr_cluster_create_collection, "x/y", "{}", DR_CLASS_BAD_INPUT, "Wrong input: ");
    want(c, dr_cluster_list_collections, nullptr, nullptr,
         "{'collections':[{'name':'a'},{'name':'b'}]}");
    want(c, dr_cluster_collection_exists, "a", nullptr, "{'exists':true}");
    refuse(c, dr_cluster_get_collection, "zz", nullptr, DR_CLASS_NOT_FOUND,
           "Not found: Collection `zz` doesn't exist!");
    struct dr_cluster_reply r = ask(c, dr_cluster_get_collection, "a", nullptr);
    const json_t *params = json_object_get(json_object_get(r.result, "config"), "params");
    assert_string_equal(json_string_value(json_object_get(r.result, "status")), "green");
    assert_int_equal(json_integer_value(json_object_get(r.result, "points_count")), 0);
    assert_int_equal(json_integer_value(json_object_get(params, "shard_number")), 3);
    assert_null(json_object_get(params, "sharding_method")); /* never given */
    assert_non_null(json_object_get(json_object_get(params, "vectors"), "size"));
    dr_cluster_reply_fini(&r);
    want(c, dr_cluster_list_keys, "a", nullptr, "{}");
    want(c, dr_cluster_collection_cluster, "b", nullptr,
         "{'local_shards':[{'points_count':0,'shard_id':0,'state':'Active'}],'peer_id':1,"
         "'remote_shards':[],'shard_count':1,'shard_transfers':[]}");
    want(c, dr_cluster_aliases, nullptr,
         "{'actions':[{'create_alias':{'collection_name':'a','alias_name':'n'}}]}", "true");
    want(c, dr_cluster_list_aliases, nullptr, nullptr,
         "{'aliases':[{'alias_name':'n','collection_name':'a'}]}");
    want(c, dr_cluster_collection_exists, "n", nullptr, "{'exists':true}");
    want(c, dr_cluster_update_collection, "a", "{'params':{'write_consistency_factor':1}}", "true");
    want(c, dr_cluster_delete_collection, "b", nullptr, "true");
    want(c, dr_cluster_delete_collection, "b", nullptr, "false");
    world_stop(&w);
}

static void a_stand_alone_peer_has_collections_and_refuses_what_needs_others(void **state)
{
    (void)state;
    struct dr_cluster *c = nullptr;
    struct dr_err err;
    char dir[64] = "/tmp/drover-cluster-XXXXXX";
    char why[128];
    assert_non_null(mkdtemp(dir));
    const struct dr_cluster_config config = {.dir = dir, .api_uri = "http://127.0.0.1:1/"};
    assert_int_equal(dr_cluster_start(&config, &c, &err), DR_OK);
    assert_false(dr_cluster_is_distributed(c));
    json_t *info = dr_cluster_info(c);
    assert_string_equal(json_string_value(json_object_get(info, "status")), "disabled");
    json_decref(info);
    want(c, dr_cluster_create_collection, "a", "{}", "true");
    assert_true(put_points(c, "a", 0, 10, nullptr));
    assert_int_equal(got_points(c, "a", 0, 10), 10);
    refuse(c, dr_cluster_promote, "a", "{}", DR_CLASS_STANDALONE, "standalone mode");
    refuse(c, dr_cluster_create_key, "a", "{'shard_key':'k'}", DR_CLASS_STANDALONE, "standalone");
    refuse(c, dr_cluster_cluster_op, "a", "{'promote_to_custom_sharding':{}}", DR_CLASS_STANDALONE,
           "standalone");
    until(dr_cluster_is_ready(c, why, sizeof why));
    dr_cluster_stop(c);
    assert_int_equal(dr_cluster_start(&config, &c, &err), DR_OK); /* the points outlive it */
    assert_int_equal(got_points(c, "a", 0, 10), 10);
    dr_cluster_stop(c);
    char command[96];
    (void)snprintf(command, sizeof command, "rm -rf '%s'", dir);
    assert_int_equal(system(command), 0);
}

static void points_come_back_as_they_were_written(void **state)
{
    (void)state;
    world_start(&w, 1);
    struct dr_cluster *c = w.peer[1];
    want(c, dr_cluster_create_collection, "a", "{'shard_number':4}", "true");
    want(c, dr_points_upsert, "a",
         "{'points':[{'id':7,'vector':[1,2],'payload':{'a':1,'b':'x'}},"
         "{'id':'550e8400-e29b-41d4-a716-446655440000'}]}",
         "{'operation_id':0,'status':'completed'}");
    want(c, dr_points_upsert, "a",
         "{'batch':{'ids':[1,2],'vectors':[[1],[2]],'payloads':[{'p':1},null]}}", nullptr);
    want(c, dr_points_get, "a", "{'ids':[7,2,99,7]}",
         "[{'id':7,'payload':{'a':1,'b':'x'}},{'id':2,'payload':{}}]");
    want(c, dr_points_get, "a", "{'ids':[7],'with_payload':['b'],'with_vector':true}",
         "[{'id':7,'payload':{'b':'x'},'vector':[1,2]}]");
    want(c, dr_points_scroll, "a", "{'limit':2,'with_payload':false}",
         "{'next_page_offset':7,'points':[{'id':1},{'id':2}]}");
    want(c, dr_points_scroll, "a", "{'limit':2,'offset':7,'with_payload':false}",
         "{'next_page_offset':null,'points':[{'id':7},"
         "{'id':'550e8400-e29b-41d4-a716-446655440000'}]}");
    want(c, dr_points_delete, "a", "{'points':[7,1234]}", nullptr);
    want(c, dr_points_get, "a", "{'ids':[7]}", "[]");
    want(c, dr_points_count, "a", "{'exact':true}", "{'count':3}");
    refuse(c, dr_points_delete, "a", "{'filter':{}}", DR_CLASS_BAD_INPUT, "filter");
    refuse(c, dr_points_count, "a", "{'filter':{'must':[]}}", DR_CLASS_BAD_INPUT, "filter");
    refuse(c, dr_points_upsert, "a", "{'points':[{'vector':[1]}]}", DR_CLASS_BAD_INPUT, "id");
    refuse(c, dr_points_upsert, "a", "{'points':[]}", DR_CLASS_BAD_INPUT, "points");
    refuse(c, dr_points_get, "zz", "{'ids':[1]}", DR_CLASS_NOT_FOUND, "zz");
    refuse(c, dr_points_upsert, "a", "{'points':[{'id':1}],'shard_key':'k'}", DR_CLASS_BAD_INPUT,
           "Shard key \"k\" not found");
    refuse(c, dr_points_get, "a", "{'ids':[1],'shard_key':'k'}", DR_CLASS_BAD_REQUEST,
           "Bad request: Shard key \"k\" not found");
    assert_true(put_points(c, "a", 100, 1100, nullptr));
    assert_int_equal(count_points(c, "a", "{}"), 1003);
    world_stop(&w);
}

/* --- promotion
 * ---------------------------------------------------------------------------------------- */

static const char *first_phase(struct dr_cluster *c, char *buf, size_t bytes)
{
    struct dr_cluster_reply r = ask(c, dr_cluster_promotions, nullptr, nullptr);
    const json_t *one = json_array_get(json_object_get(r.result, "promotions"), 0);
    const char *phase = json_string_value(json_object_get(one, "phase"));
    dr_copy_text(buf, bytes, phase == nullptr ? "none" : phase);
    dr_cluster_reply_fini(&r);
    return buf;
}

static bool metrics_have(const char *line)
{
    struct dr_str text;
    dr_str_init(&text);
    dr_metrics_text(w.metrics, &text);
    bool has = strstr(dr_str_text(&text), line) != nullptr;
    dr_str_fini(&text);
    return has;
}

static void a_promotion_is_refused_for_each_reason_and_repeated_without_harm(void **state)
{
    (void)state;
    char phase[32];
    world_start(&w, 1);
    struct dr_cluster *c = w.peer[1];
    want(c, dr_cluster_create_collection, "a", "{'shard_number':3}", "true");
    want(c, dr_cluster_create_collection, "native", "{'sharding_method':'custom'}", "true");
    refuse(c, dr_cluster_promote, "none", "{}", DR_CLASS_NOT_FOUND, "`none` doesn't exist");
    assert_string_equal(first_phase(c, phase, sizeof phase), "failed");
    refuse(c, dr_cluster_promote, "native", "{}", DR_CLASS_BAD_REQUEST, "Auto");
    refuse(c, dr_cluster_promote, "a", "{'default_shard_key':''}", DR_CLASS_BAD_INPUT,
           "default_shard_key");
    want(c, dr_cluster_cluster_op, "a", "{'start_resharding':{'direction':'up'}}", "true");
    refuse(c, dr_cluster_promote, "a", "{}", DR_CLASS_BAD_REQUEST, "`a`*resharded");
    want(c, dr_cluster_cluster_op, "a", "{'abort_resharding':{}}", "true");
    want(c, dr_cluster_promote, "a", "{'default_shard_key':'eu'}",
         "{'default_shard_key':'eu','promoted':true,'shard_number':3,"
         "'shard_number_means':'shards per key','shards':3}");
    assert_string_equal(first_phase(c, phase, sizeof phase), "done");
    want(c, dr_cluster_promote, "a", "{'default_shard_key':'eu'}",
         "{'default_shard_key':'eu','promoted':false,'shard_number':3,"
         "'shard_number_means':'shards per key','shards':3}");
    refuse(c, dr_cluster_promote, "a", "{}", DR_CLASS_BAD_REQUEST, "`a`*\"eu\"");
    want(c, dr_cluster_cluster_op, "a", "{'promote_to_custom_sharding':{'default_shard_key':'eu'}}",
         "true");
    refuse(c, dr_cluster_update_collection, "a", "{'params':{'sharding_method':'auto'}}",
           DR_CLASS_BAD_REQUEST, "one-way");
    assert_true(metrics_have("drover_promotions_total{outcome=\"promoted\"} 1"));
    assert_true(metrics_have("drover_promotions_total{outcome=\"unchanged\"} 2"));
    assert_true(metrics_have("drover_promotions_total{outcome=\"refused\"} 5"));
    assert_true(metrics_have("drover_promotions_running 0"));
    want(c, dr_cluster_list_keys, "a", nullptr, "{'shard_keys':[{'key':'eu'}]}");
    world_stop(&w);
}

static void without_a_key_a_request_finds_its_shard_while_there_is_one_key(void **state)
{
    (void)state;
    world_start(&w, 1);
    struct dr_cluster *c = w.peer[1];
    want(c, dr_cluster_create_collection, "a", "{'shard_number':2}", "true");
    assert_true(put_points(c, "a", 0, 50, nullptr));
    want(c, dr_cluster_promote, "a", nullptr, nullptr);
    assert_true(put_points(c, "a", 50, 100, nullptr)); /* keyless */
    assert_true(put_points(c, "a", 100, 150, "default"));
    assert_int_equal(got_points(c, "a", 0, 150), 150);
    refuse(c, dr_cluster_drop_key, "a", "{'shard_key':'default'}", DR_CLASS_BAD_REQUEST,
           "last*key");
    want(c, dr_cluster_create_key, "a", "{'shard_key':7,'shards_number':1}", "true");
    want(c, dr_cluster_list_keys, "a", nullptr, "{'shard_keys':[{'key':7},{'key':'default'}]}");
    refuse(c, dr_cluster_create_key, "a", "{'shard_key':7}", DR_CLASS_EXISTS, "already exists");
    refuse(c, dr_points_upsert, "a", "{'points':[{'id':1}]}", DR_CLASS_BAD_INPUT, "7, \"default\"");
    refuse(c, dr_points_delete, "a", "{'points':[1]}", DR_CLASS_BAD_INPUT,
           "Shard key not"); /* wording: Qdrant's */
    want(c, dr_points_upsert, "a", "{'points':[{'id':1000}],'shard_key':7}", nullptr);
    want(c, dr_points_get, "a", "{'ids':[1000],'with_payload':false}",
         "[{'id':1000,'shard_key':7}]");
    assert_int_equal(count_points(c, "a", "{}"), 151);
    assert_int_equal(count_points(c, "a", "{'shard_key':'default'}"), 150);
    assert_int_equal(count_points(c, "a", "{'shard_key':[7,'default']}"), 151);
    refuse(c, dr_cluster_drop_key, "a", "{'shard_key':'default'}", DR_CLASS_BAD_REQUEST,
           "confirm_drop_promoted");
    want(c, dr_cluster_drop_key, "a", "{'shard_key':'default','confirm_drop_promoted':true}",
         "true");
    assert_int_equal(count_points(c, "a", "{}"), 1);
    world_stop(&w);
}

/* A client that writes and reads without a pause, on all peers in turn. */
struct client {
    pthread_t thread;
    atomic_bool stop;
    atomic_uint written;
    atomic_uint failed;
};

static void *run_client(void *arg)
{
    struct client *cl = arg;
    unsigned n = 0;
    while (!atomic_load(&cl->stop)) {
        struct dr_cluster *c = w.peer[1 + n % 3];
        unsigned id = 10000 + n;
        if (!put_points(c, "a", id, id + 1, nullptr) ||
            got_points(w.peer[1 + (n + 1) % 3], "a", id, id + 1) != 1) {
            atomic_fetch_add(&cl->failed, 1);
        }
        n++;
        atomic_store(&cl->written, n);
    }
    return nullptr;
}

static void no_point_is_lost_before_during_and_after_a_promotion(void **state)
{
    (void)state;
    struct client cl = {};
    world_start(&w, 3);
    want(w.peer[2], dr_cluster_create_collection, "a",
         "{'shard_number':6,'replication_factor':2,'write_consistency_factor':2}", "true");
    assert_true(put_points(w.peer[3], "a", 0, 2000, nullptr));
    struct dr_cluster_reply before =
        ask(w.peer[1], dr_cluster_route, "a", "{'ids':[1,2,3,4,5,6,7,8,9,10]}");
    assert_int_equal(pthread_create(&cl.thread, nullptr, run_client, &cl), 0);
    until(atomic_load(&cl.written) > 20);
    want(w.peer[3], dr_cluster_promote, "a", "{}", nullptr);
    unsigned at_promotion = atomic_load(&cl.written);
    until(atomic_load(&cl.written) > at_promotion + 20);
    atomic_store(&cl.stop, true);
    (void)pthread_join(cl.thread, nullptr);
    assert_int_equal(atomic_load(&cl.failed), 0);
    unsigned written = atomic_load(&cl.written);
    for (unsigned i = 1; i <= 3; i++) {
        assert_int_equal(got_points(w.peer[i], "a", 0, 2000), 2000);
        assert_int_equal(got_points(w.peer[i], "a", 10000, 10000 + written), written);
        assert_int_equal(count_points(w.peer[i], "a", "{}"), 2000 + written);
        want(w.peer[i], dr_cluster_list_keys, "a", nullptr, "{'shard_keys':[{'key':'default'}]}");
    }
    struct dr_cluster_reply after =
        ask(w.peer[2], dr_cluster_route, "a", "{'ids':[1,2,3,4,5,6,7,8,9,10]}");
    assert_int_equal(json_array_size(after.result), 10);
    for (size_t i = 0; i < 10; i++) {
        const json_t *old = json_array_get(before.result, i);
        const json_t *new = json_array_get(after.result, i);
        assert_null(json_object_get(old, "shard_key"));
        assert_string_equal(json_string_value(json_object_get(new, "shard_key")), "default");
        assert_true(json_equal(json_object_get(old, "shard_id"), json_object_get(new, "shard_id")));
        assert_true(json_equal(json_object_get(old, "replicas"), json_object_get(new, "replicas")));
        assert_non_null(
            json_object_get(json_array_get(json_object_get(new, "replicas"), 0), "uri"));
    }
    dr_cluster_reply_fini(&before);
    dr_cluster_reply_fini(&after);
    world_stop(&w);
}

static void a_promotion_needs_all_peers_and_a_quorum(void **state)
{
    (void)state;
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a", "{}", "true");
    world_stop_peer(&w, 3);
    until(world_leader(&w, 1) == 1 || world_leader(&w, 1) == 2);
    unsigned leader = world_leader(&w, 1);
    until(world_leader(&w, leader) == leader);
    refuse(w.peer[leader], dr_cluster_promote, "a", "{}", DR_CLASS_UNAVAILABLE, "peer 3");
    world_stop_peer(&w, leader == 1 ? 2 : 1);
    struct dr_cluster_reply r;
    const struct dr_cluster_caller hurried = {.who = "tester", .timeout_ms = 1500};
    dr_cluster_promote(w.peer[leader], &hurried, "a", nullptr, &r);
    assert_int_equal(r.class, DR_CLASS_UNAVAILABLE);
    assert_non_null(strstr(r.message, "quorum"));
    dr_cluster_reply_fini(&r);
    world_stop(&w);
}

/* --- replicas
 * ------------------------------------------------------------------------------------------ */

static void a_replica_that_fails_a_write_is_dead_and_reads_go_to_the_other(void **state)
{
    (void)state;
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a",
         "{'shard_number':1,'replication_factor':3,'write_consistency_factor':2}", "true");
    assert_true(put_points(w.peer[1], "a", 0, 100, nullptr));
    world_lead(&w, 1);
    atomic_store(&w.is_cut[3], true);
    assert_true(put_points(w.peer[1], "a", 100, 200, nullptr));
    assert_string_equal(replica_state(w.peer[1], "a", 0, 3), "Dead");
    assert_int_equal(got_points(w.peer[1], "a", 0, 200), 200);
    atomic_store(&w.is_cut[3], false);
    until(strcmp(replica_state(w.peer[3], "a", 0, 3), "Dead") == 0);
    assert_int_equal(got_points(w.peer[3], "a", 0, 200), 200); /* from another replica */
    atomic_store(&w.is_cut[2], true);
    struct dr_cluster_reply r =
        ask(w.peer[1], dr_points_upsert, "a", "{'points':[{'id':1,'payload':{'n':-1}}]}");
    assert_int_equal(r.class, DR_CLASS_UNAVAILABLE); /* one of two confirmed */
    dr_cluster_reply_fini(&r);
    refuse(w.peer[1], dr_points_upsert, "a", "{'points':[{'id':1}]}", DR_CLASS_UNAVAILABLE,
           "write_consistency_factor 2");
    atomic_store(&w.is_cut[2], false);
    want(w.peer[1], dr_cluster_get_collection, "a", nullptr, nullptr);
    world_stop(&w);
}

static void a_dead_replica_is_filled_again_and_misses_nothing(void **state)
{
    (void)state;
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'shard_number':1,'replication_factor':2}",
         "true");
    unsigned has[2] = {};
    unsigned count = 0;
    for (unsigned i = 1; i <= 3; i++) {
        if (strcmp(replica_state(w.peer[1], "a", 0, i), "none") != 0) {
            has[count++] = i;
        }
    }
    assert_int_equal(count, 2);
    assert_true(put_points(w.peer[has[0]], "a", 0, 300, nullptr));
    world_lead(&w, has[0]);
    atomic_store(&w.is_cut[has[1]], true);
    assert_true(put_points(w.peer[has[0]], "a", 300, 600, nullptr));
    want(w.peer[has[0]], dr_points_delete, "a", "{'points':[0,1,2]}", nullptr);
    assert_string_equal(replica_state(w.peer[has[0]], "a", 0, has[1]), "Dead");
    atomic_store(&w.is_cut[has[1]], false);
    char op[128];
    (void)snprintf(op, sizeof op,
                   "{'replicate_shard':{'shard_id':0,'from_peer_id':%u,'to_peer_id':%u}}", has[0],
                   has[1]);
    want(w.peer[1], dr_cluster_cluster_op, "a", op, "true");
    until(strcmp(replica_state(w.peer[has[1]], "a", 0, has[1]), "Active") == 0);
    atomic_store(&w.is_cut[has[0]], true); /* it answers from its own now */
    assert_int_equal(got_points(w.peer[has[1]], "a", 3, 600), 597);
    assert_int_equal(count_points(w.peer[has[1]], "a", "{}"), 597);
    atomic_store(&w.is_cut[has[0]], false);
    world_stop(&w);
}

static void a_dead_replica_heals_by_itself_when_its_peer_is_back(void **state)
{
    (void)state;
    world_heals = true;
    world_start(&w, 3);
    world_heals = false;
    want(w.peer[1], dr_cluster_create_collection, "a", "{'shard_number':3,'replication_factor':3}",
         "true");
    assert_true(put_points(w.peer[1], "a", 0, 200, nullptr));
    world_stop_peer(&w, 3);
    until(world_leader(&w, 1) == 1 || world_leader(&w, 1) == 2);
    assert_true(put_points(w.peer[1], "a", 200, 400, nullptr));
    want(w.peer[1], dr_points_delete, "a", "{'points':[0,1]}", nullptr);
    for (uint32_t shard = 0; shard < 3; shard++) {
        assert_string_equal(replica_state(w.peer[1], "a", shard, 3), "Dead");
    }
    world_start_peer(&w, 3);
    assert_int_equal(got_points(w.peer[3], "a", 2, 400), 398); /* at once, from the others */
    for (uint32_t shard = 0; shard < 3; shard++) {
        until(strcmp(replica_state(w.peer[3], "a", shard, 3), "Active") == 0);
    }
    atomic_store(&w.is_cut[1], true);
    atomic_store(&w.is_cut[2], true);
    assert_int_equal(got_points(w.peer[3], "a", 2, 400), 398);
    assert_int_equal(count_points(w.peer[3], "a", "{}"), 398);
    world_stop(&w);
}

static void a_shard_moves_while_it_is_written_and_read(void **state)
{
    (void)state;
    struct client cl = {};
    char op[160];
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'shard_number':1}", "true");
    unsigned from = 1;
    while (strcmp(replica_state(w.peer[1], "a", 0, from), "none") == 0) {
        from++;
    }
    unsigned to = from % 3 + 1;
    assert_true(put_points(w.peer[1], "a", 0, 5000, nullptr));
    assert_int_equal(pthread_create(&cl.thread, nullptr, run_client, &cl), 0);
    atomic_store(&w.is_cut[to], false);
    static const char *const method[] = {"stream_records", "snapshot"};
    for (unsigned round = 0; round < 2; round++) {
        (void)snprintf(
            op, sizeof op,
            "{'move_shard':{'shard_id':0,'from_peer_id':%u,'to_peer_id':%u,'method':'%s'}}",
            round == 0 ? from : to, round == 0 ? to : from, method[round]);
        want(w.peer[1], dr_cluster_cluster_op, "a", op, "true");
        until(transfer_count(w.peer[1], "a") == 0);
        unsigned now = atomic_load(&cl.written);
        until(atomic_load(&cl.written) > now + 5);
    }
    atomic_store(&cl.stop, true);
    (void)pthread_join(cl.thread, nullptr);
    assert_int_equal(atomic_load(&cl.failed), 0);
    unsigned written = atomic_load(&cl.written);
    for (unsigned i = 1; i <= 3; i++) {
        until(strcmp(replica_state(w.peer[i], "a", 0, from), "Active") == 0 &&
              strcmp(replica_state(w.peer[i], "a", 0, to), "none") == 0);
        assert_int_equal(count_points(w.peer[i], "a", "{}"), 5000 + written);
        assert_int_equal(got_points(w.peer[i], "a", 10000, 10000 + written), written);
    }
    world_stop(&w);
}

#ifdef DROVER_FAULTS
static void a_promotion_is_refused_while_a_shard_is_transferred(void **state)
{
    (void)state;
    world_start(&w, 2);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'shard_number':1}", "true");
    unsigned from = strcmp(replica_state(w.peer[1], "a", 0, 1), "none") == 0 ? 2 : 1;
    char op[160];
    assert_true(put_points(w.peer[1], "a", 0, 10, nullptr));
    atomic_store(&w.are_writes_held, true);
    dr_fault_arm("cluster.shard.write@1=error,cluster.shard.write@2=error,"
                 "cluster.shard.write@3=error,cluster.shard.write@4=error");
    (void)snprintf(op, sizeof op,
                   "{'replicate_shard':{'shard_id':0,'from_peer_id':%u,'to_peer_id':%u}}", from,
                   3 - from);
    want(w.peer[1], dr_cluster_cluster_op, "a", op, "true");
    until(transfer_count(w.peer[2], "a") == 1);
    refuse(w.peer[2], dr_cluster_promote, "a", "{}", DR_CLASS_BAD_REQUEST, "`a`*transfer");
    atomic_store(&w.are_writes_held, false);
    until(transfer_count(w.peer[2], "a") == 0); /* the copy goes on where it failed */
    dr_fault_arm(nullptr);
    assert_string_equal(replica_state(w.peer[2], "a", 0, 3 - from), "Active");
    want(w.peer[2], dr_cluster_promote, "a", "{}", nullptr);
    world_stop(&w);
}

#endif

static bool count_row(void *arg, const struct point_row *row)
{
    unsigned *count = arg;
    *count += row->doc != nullptr;
    return true;
}

static unsigned rows_on_disk(struct dr_cluster *c, const char *collection, uint32_t shard_id)
{
    struct dr_err err;
    struct shard_rows *f = nullptr;
    unsigned count = 0;
    struct dr_catalog *cat = dr_cluster_catalog(c);
    const char *uuid = dr_catalog_find(cat, collection)->uuid;
    assert_int_equal(dr_shards_take(&c->shards, uuid, shard_id, false, &f, &err), DR_OK);
    if (f != nullptr) {
        assert_int_equal(dr_shard_walk_after(f, 0, count_row, &count, &err), DR_OK);
    }
    dr_shards_give(&c->shards, f);
    dr_catalog_unref(cat);
    return count;
}

static void resharding_up_moves_points_and_leaves_none_behind(void **state)
{
    (void)state;
    char op[256];
    world_start(&w, 2);
    struct dr_cluster *c = w.peer[1];
    want(c, dr_cluster_create_collection, "a", "{'shard_number':1}", "true");
    unsigned from = strcmp(replica_state(c, "a", 0, 1), "none") == 0 ? 2 : 1;
    assert_true(put_points(c, "a", 0, 1000, nullptr));
    (void)snprintf(op, sizeof op, "{'start_resharding':{'direction':'up','peer_id':%u}}", 3 - from);
    want(c, dr_cluster_cluster_op, "a", op, "true");
    assert_true(put_points(c, "a", 1000, 1100, nullptr)); /* to both rings */
    assert_int_equal(count_points(c, "a", "{}"), 1100);
    (void)snprintf(op, sizeof op,
                   "{'replicate_shard':{'shard_id':0,'from_peer_id':%u,'to_peer_id':%u,"
                   "'to_shard_id':1,'method':'resharding_stream_records'}}",
                   from, 3 - from);
    want(c, dr_cluster_cluster_op, "a", op, "true");
    until(transfer_count(c, "a") == 0);
    assert_int_equal(count_points(c, "a", "{}"), 1100);
    static const char *const step[] = {"commit_read_hash_ring", "commit_write_hash_ring",
                                       "finish_resharding"};
    for (unsigned i = 0; i < 3; i++) {
        (void)snprintf(op, sizeof op, "{'%s':{}}", step[i]);
        want(c, dr_cluster_cluster_op, "a", op, "true");
        assert_int_equal(count_points(c, "a", "{}"), 1100);
        assert_int_equal(got_points(c, "a", 0, 1100), 1100);
    }
    until(rows_on_disk(w.peer[from], "a", 0) + rows_on_disk(w.peer[3 - from], "a", 1) == 1100);
    assert_true(rows_on_disk(w.peer[3 - from], "a", 1) > 200);
    world_stop(&w);
}

static void a_deleted_collection_leaves_no_points_on_disk(void **state)
{
    (void)state;
    char command[128];
    world_start(&w, 2);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'replication_factor':2}", "true");
    assert_true(put_points(w.peer[1], "a", 0, 10, nullptr));
    (void)snprintf(command, sizeof command, "test -z \"$(find %s -name '*.db')\"", w.folder);
    assert_int_not_equal(system(command), 0);
    want(w.peer[1], dr_cluster_delete_collection, "a", nullptr, "true");
    until(system(command) == 0);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'replication_factor':2}", "true");
    assert_int_equal(count_points(w.peer[2], "a", "{}"), 0);
    world_stop(&w);
}

/* --- consensus
 * ------------------------------------------------------------------------------------------ */

static void any_peer_takes_a_change_and_all_have_it_when_it_answers(void **state)
{
    (void)state;
    char name[16];
    world_start(&w, 3);
    for (unsigned i = 1; i <= 3; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        want(w.peer[i], dr_cluster_create_collection, name, "{}", "true");
        for (unsigned k = 1; k <= 3; k++) {
            want(w.peer[k], dr_cluster_collection_exists, name, nullptr, "{'exists':true}");
        }
    }
    world_stop(&w);
}

static void changes_go_on_after_the_leader_is_killed_and_it_comes_back(void **state)
{
    (void)state;
    char why[128];
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'replication_factor':3}", "true");
    unsigned leader = world_leader(&w, 1);
    unsigned other = leader % 3 + 1;
    world_stop_peer(&w, leader);
    want(w.peer[other], dr_cluster_create_collection, "b", "{}", "true");
    world_start_peer(&w, leader);
    until(dr_cluster_is_ready(w.peer[leader], why, sizeof why));
    want(w.peer[leader], dr_cluster_collection_exists, "b", nullptr, "{'exists':true}");
    want(w.peer[leader], dr_cluster_promote, "a", "{}", nullptr);
    world_stop(&w);
}

static void a_peer_that_was_away_past_the_log_is_promoted_by_snapshot(void **state)
{
    (void)state;
    char name[16];
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'shard_number':3}", "true");
    assert_true(put_points(w.peer[1], "a", 0, 300, nullptr));
    world_stop_peer(&w, 3);
    /* By hand, because the verb wants all peers: the entry alone is what apply judges. */
    char *entry = nullptr;
    struct dr_err err;
    struct proposal p;
    until(world_leader(&w, 1) == 1 || world_leader(&w, 1) == 2);
    struct dr_catalog *cat = dr_cluster_catalog(w.peer[1]);
    assert_int_equal(dr_entry_promote(cat, "a", nullptr, &entry, &err), DR_OK);
    dr_catalog_unref(cat);
    assert_int_equal(dr_propose(w.peer[1], entry, 10000, &p, &err), DR_OK);
    dr_free(entry);
    assert_int_equal(p.result.code, DR_OK);
    json_decref(p.result.value);
    for (unsigned i = 0; i < 60; i++) {
        (void)snprintf(name, sizeof name, "c%u", i);
        want(w.peer[1], dr_cluster_create_collection, name, "{}", "true");
    }
    world_start_peer(&w, 3);
    until(world_leader(&w, 3) != 0);
    struct dr_cluster_reply r;
    dr_cluster_recover(w.peer[3], &r);
    assert_int_equal(r.class, DR_CLASS_OK);
    dr_cluster_reply_fini(&r);
    struct dr_node_status *status = dr_calloc(1, sizeof *status);
    dr_node_status(w.peer[3]->node, status);
    assert_true(status->snapshot_index > 0); /* the log alone had it no more */
    dr_free(status);
    want(w.peer[3], dr_cluster_collection_exists, "c59", nullptr, "{'exists':true}");
    want(w.peer[3], dr_cluster_list_keys, "a", nullptr, "{'shard_keys':[{'key':'default'}]}");
    assert_int_equal(got_points(w.peer[3], "a", 0, 300), 300);
    world_stop(&w);
}

static void recovery_and_promotion_ask_again_when_the_leaders_answer_is_lost(void **state)
{
    (void)state;
    static const char *const question[] = {"barrier", "commit"};
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a", "{}", "true");
    world_lead(&w, 1);
    for (unsigned i = 0; i < 2; i++) {
        struct dr_cluster_reply r;
        atomic_store(&w.lose_answer, question[i]);
        dr_cluster_recover(w.peer[2], &r);
        assert_int_equal(r.class, DR_CLASS_OK);
        assert_null(atomic_load(&w.lose_answer));
        dr_cluster_reply_fini(&r);
    }
    atomic_store(&w.lose_answer, "barrier");
    want(w.peer[2], dr_cluster_promote, "a", "{}", nullptr);
    assert_null(atomic_load(&w.lose_answer));
    world_stop(&w);
}

static void peers_join_and_leave(void **state)
{
    (void)state;
    struct dr_cluster_reply r;
    world_start(&w, 3);
    want(w.peer[1], dr_cluster_create_collection, "a", "{'shard_number':3,'replication_factor':1}",
         "true");
    world_start_peer(&w, 4);
    until(world_is_voter(&w, 4) && world_peer_count(&w, 1) == 4 && world_peer_count(&w, 4) == 4);
    dr_cluster_remove_peer(w.peer[2], &tester, 3, false, &r);
    assert_int_equal(r.class, DR_CLASS_BAD_REQUEST);
    assert_non_null(strstr(r.message, "there are shards on it")); /* wording: Qdrant's */
    dr_cluster_reply_fini(&r);
    dr_cluster_remove_peer(w.peer[2], &tester, 4, false, &r);
    if (r.class != DR_CLASS_OK) {
        print_error("%s\n", r.message);
    }
    assert_int_equal(r.class, DR_CLASS_OK);
    dr_cluster_reply_fini(&r);
    until(world_peer_count(&w, 1) == 3 && world_peer_count(&w, 2) == 3);
    dr_cluster_remove_peer(w.peer[2], &tester, 9, false, &r);
    assert_int_equal(r.class, DR_CLASS_NOT_FOUND);
    dr_cluster_reply_fini(&r);
    unsigned leader = world_leader(&w, 1);
    unsigned next = leader % 3 + 1;
    dr_cluster_transfer_leader(w.peer[next], next, &r);
    if (r.class != DR_CLASS_OK) {
        print_error("%s\n", r.message);
    }
    assert_int_equal(r.class, DR_CLASS_OK);
    dr_cluster_reply_fini(&r);
    until(world_leader(&w, next) == next);
    world_stop(&w);
}

static void a_peer_with_a_taken_id_or_an_old_program_is_not_let_in(void **state)
{
    (void)state;
    struct dr_cluster_reply r;
    world_start(&w, 1);
    json_t *body = json_pack("{s:i, s:s, s:s, s:i, s:s, s:i}", "id", 1, "uri", "test://2", "raft",
                             "127.0.0.1:1", "format", 1, "version", "x", "timeout_ms", 500);
    dr_cluster_internal(w.peer[1], "join", body, &r);
    const json_t *message_text = json_object_get(r.result, "result");
    assert_string_equal(json_string_value(json_object_get(message_text, "code")), "CONFLICT");
    dr_cluster_reply_fini(&r);
    (void)json_object_set_new(body, "id", json_integer(2));
    (void)json_object_set_new(body, "format", json_integer(0));
    dr_cluster_internal(w.peer[1], "join", body, &r);
    message_text = json_object_get(r.result, "result");
    assert_string_equal(json_string_value(json_object_get(message_text, "code")), "REFUSED");
    dr_cluster_reply_fini(&r);
    json_decref(body);
    dr_cluster_internal(w.peer[1], "nonsense", nullptr, &r);
    assert_int_equal(r.class, DR_CLASS_NOT_FOUND);
    dr_cluster_reply_fini(&r);
    assert_int_equal(world_peer_count(&w, 1), 1);
    world_stop(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_shapes_of_collections_are_those_clients_expect),
        cmocka_unit_test(a_stand_alone_peer_has_collections_and_refuses_what_needs_others),
        cmocka_unit_test(points_come_back_as_they_were_written),
        cmocka_unit_test(a_promotion_is_refused_for_each_reason_and_repeated_without_harm),
        cmocka_unit_test(without_a_key_a_request_finds_its_shard_while_there_is_one_key),
        cmocka_unit_test(no_point_is_lost_before_during_and_after_a_promotion),
        cmocka_unit_test(a_promotion_needs_all_peers_and_a_quorum),
        cmocka_unit_test(a_replica_that_fails_a_write_is_dead_and_reads_go_to_the_other),
        cmocka_unit_test(a_dead_replica_is_filled_again_and_misses_nothing),
        cmocka_unit_test(a_dead_replica_heals_by_itself_when_its_peer_is_back),
        cmocka_unit_test(a_shard_moves_while_it_is_written_and_read),
#ifdef DROVER_FAULTS
        cmocka_unit_test(a_promotion_is_refused_while_a_shard_is_transferred),
#endif
        cmocka_unit_test(resharding_up_moves_points_and_leaves_none_behind),
        cmocka_unit_test(a_deleted_collection_leaves_no_points_on_disk),
        cmocka_unit_test(any_peer_takes_a_change_and_all_have_it_when_it_answers),
        cmocka_unit_test(changes_go_on_after_the_leader_is_killed_and_it_comes_back),
        cmocka_unit_test(a_peer_that_was_away_past_the_log_is_promoted_by_snapshot),
        cmocka_unit_test(recovery_and_promotion_ask_again_when_the_leaders_answer_is_lost),
        cmocka_unit_test(peers_join_and_leave),
        cmocka_unit_test(a_peer_with_a_taken_id_or_an_old_program_is_not_let_in),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
