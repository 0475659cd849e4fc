/* SPDX-License-Identifier: Apache-2.0 */
/* Metadata of a cluster: chunks, epochs, moves, connections. */
#include "adapters/mongodb/survey_help.h"

#include "data/warning.h"

/* ---- layout ---- */

static void expect_chunks_of_ranged(void)
{
    look("{'kind': 'mongodb.drop', 'database': 't', 'collections': ['r']}");
    const struct dr_collection *c = collection("t.r");
    assert_int_equal(c->sharding, DR_SHARDED_RANGE);
    assert_int_equal(c->key_count, 1);
    assert_string_equal(c->key[0], "k");
    assert_int_equal(c->chunk_count, 3);
    assert_int_equal(c->chunk[0].from.part[0].type, DR_V_MIN);
    assert_int_equal(c->chunk[0].upto.part[0].i, 30);
    assert_int_equal(c->chunk[1].from.part[0].i, 30);
    assert_int_equal(c->chunk[2].from.part[0].i, 60);
    assert_int_equal(c->chunk[2].upto.part[0].type, DR_V_MAX);
    assert_int_equal(c->chunk[0].rows, 30);
    assert_int_equal(c->chunk[1].rows, 30);
    assert_int_equal(c->chunk[2].rows, 40);
    assert_true(c->chunk[2].is_rows_known && c->chunk[2].bytes > 0);
    assert_int_equal(c->rows_total, 100);
    assert_int_equal(c->rows_matched, 100);
    assert_string_equal(c->chunk[0].node, c->chunk[1].node);
    assert_string_not_equal(c->chunk[0].node, c->chunk[2].node);
    assert_null(dr_warnings_join(c->warnings));
    assert_string_equal(extra_text("t.r", "kind"), "sharded");
}

static void chunks_are_found_by_the_name_of_their_collection_up_to_4x(void **state)
{
    (void)state;
    start();
    make_spread();
    reopen_as_4_0("t.r");
    expect_chunks_of_ranged();
    assert_int_equal(json_integer_value(json_object_get(extra, "wire")), 7);
    assert_string_equal(json_string_value(json_object_get(extra, "version")), "4.0.3");
    assert_true(json_is_true(json_object_get(extra, "is_router")));
    assert_int_equal(survey->node_count, 2);
    assert_string_equal(survey->node[0], "a");
    must(mongodb_coll_use(impl, "t.r", &err));
    assert_false(impl->coll.has_uuid);
}

static void chunks_are_found_by_uuid_from_5_on(void **state)
{
    (void)state;
    start();
    make_spread();
    expect_chunks_of_ranged();
    must(mongodb_coll_use(impl, "t.r", &err));
    assert_true(impl->coll.has_uuid);
}

static void a_hashed_and_a_compound_key_are_told_apart(void **state)
{
    (void)state;
    start();
    shard_collection("t", "h", "{'k': 'hashed'}");
    shard_collection("t", "c", "{'a.x': 1, 'b': 1}");
    tell("admin", "{'split': 't.c', 'middle': {'a.x': 5, 'b': 'm'}}");
    look("{'database': 't'}");
    const struct dr_collection *h = collection("t.h");
    assert_int_equal(h->sharding, DR_SHARDED_HASHED);
    for (uint64_t i = 1; i < h->chunk_count; i++) {
        assert_int_equal(h->chunk[i].from.part[0].type, DR_V_INT);
        assert_true(dr_bound_compare(&h->chunk[i - 1].upto, &h->chunk[i].from) == 0);
    }
    const struct dr_collection *c = collection("t.c");
    assert_int_equal(c->key_count, 2);
    assert_string_equal(c->key[0], "a.x");
    assert_int_equal(c->chunk_count, 2);
    assert_int_equal(c->chunk[1].from.part[0].i, 5);
    assert_memory_equal(c->chunk[1].from.part[1].data, "m", 1);
}

static void an_unsharded_collection_is_one_chunk_on_its_primary(void **state)
{
    (void)state;
    start();
    tell("admin", "{'enableSharding': 'u', 'primaryShard': 'b'}");
    tell("u", "{'insert': 'one', 'documents': [{'_id': 1}, {'_id': 2}]}");
    look("{'database': 'u'}");
    const struct dr_collection *c = collection("u.one");
    assert_int_equal(c->sharding, DR_UNSHARDED);
    assert_int_equal(c->chunk_count, 1);
    assert_string_equal(c->chunk[0].node, "b");
    assert_int_equal(c->chunk[0].from.parts, 0);
    assert_int_equal(c->chunk[0].rows, 2);
    assert_true(c->chunk[0].is_rows_known);
    assert_string_equal(extra_text("u.one", "kind"), "plain");
}

static void what_a_dropped_collection_left_behind_is_ignored(void **state)
{
    (void)state;
    start();
    shard_collection("t", "r", "{'k': 1}");
    reopen_as_4_0("t.r");
    tell(OLD_CONFIG, "{'insert': 'collections', 'documents': [{'_id': 't.gone', 'dropped': true, "
                     "'key': {'k': 1}, 'lastmodEpoch': {'$oid': '507f1f77bcf86cd799439011'}}]}");
    tell("t", "{'insert': 'gone', 'documents': [{'_id': 1}]}");
    look("{'database': 't'}");
    assert_int_equal(collection("t.gone")->sharding, DR_UNSHARDED);
    assert_int_equal(collection("t.gone")->rows_total, 1);
    tell("t", "{'drop': 'gone'}");
    uint64_t epoch = 0;
    assert_int_equal(dr_store_epoch(store, "t.gone", &epoch, &err), DR_NOT_FOUND);
}

static void a_database_that_is_not_there_is_not_found(void **state)
{
    (void)state;
    start();
    struct dr_survey *none = nullptr;
    assert_int_equal(dr_store_survey_spec(store, "{\"database\": \"nil\"}", &none, &err),
                     DR_NOT_FOUND);
    assert_null(none);
    assert_has(err.msg, "nil");
}

static uint64_t epoch_now(bool is_old)
{
    if (is_old) {
        copy_as_old_metadata("t.r");
    }
    return epoch_of("t.r");
}

static void check_epochs(bool is_old)
{
    start();
    make_ranged();
    if (is_old) {
        reopen_as_4_0("t.r");
    }
    uint64_t first = epoch_now(is_old);
    assert_true(epoch_now(is_old) == first); /* nothing happened */
    tell("t", "{'insert': 'r', 'documents': [{'_id': 1000, 'k': 5}]}");
    assert_true(epoch_now(is_old) == first);
    tell("admin", "{'split': 't.r', 'middle': {'k': 80}}");
    uint64_t split = epoch_now(is_old);
    assert_true(split != first);
    move_chunk("t.r", "'find': {'k': 5}", "b");
    move_chunk("t.r", "'find': {'k': 5}", "a");
    uint64_t moved = epoch_now(is_old);
    assert_true(moved != split && moved != first);
    tell("t", "{'drop': 'r'}");
    shard_collection("t", "r", "{'k': 1}");
    uint64_t anew = epoch_now(is_old);
    assert_true(anew != moved && anew != split && anew != first);
}

static void the_epoch_changes_with_every_split_move_and_drop(void **state)
{
    (void)state;
    check_epochs(false);
    check_epochs(true);
}

static void the_epoch_of_an_unsharded_collection_changes_when_it_is_made_anew(void **state)
{
    (void)state;
    start();
    tell("t", "{'insert': 'u', 'documents': [{'_id': 1}]}");
    uint64_t first = epoch_of("t.u");
    assert_true(epoch_of("t.u") == first);
    tell("t", "{'drop': 'u'}");
    tell("t", "{'insert': 'u', 'documents': [{'_id': 1}]}");
    assert_true(epoch_of("t.u") != first);
    uint64_t second = epoch_of("t.u");
    shard_collection("t", "u", "{'_id': 1}");
    assert_true(epoch_of("t.u") != second);
}

static void a_range_says_on_how_many_shards_it_lies(void **state)
{
    (void)state;
    start();
    make_spread();
    must(mongodb_coll_use(impl, "t.r", &err));
    struct dr_range r = {.collection = "t.r",
                         .access = DR_BY_SHARD_RANGE,
                         .key_count = 1,
                         .key = {"k"},
                         .from = {.parts = 1, .part = {{.type = DR_V_INT, .i = 0}}},
                         .upto = {.parts = 1, .part = {{.type = DR_V_INT, .i = 60}}}};
    uint32_t count = 0;
    must(mongodb_shards_of_range(impl, &r, &count, &err));
    assert_int_equal(count, 1); /* the chunk that begins at 60 is not touched */
    r.upto.part[0].i = 61;
    must(mongodb_shards_of_range(impl, &r, &count, &err));
    assert_int_equal(count, 2);
    r.from.part[0].i = 60;
    must(mongodb_shards_of_range(impl, &r, &count, &err));
    assert_int_equal(count, 1);
    must(mongodb_check_key(&impl->coll, &r, &err));
    r.key[0] = "other";
    assert_int_equal(mongodb_check_key(&impl->coll, &r, &err), DR_CONFLICT);
    r.key[0] = "k";
    r.access = DR_BY_SHARD_HASHED;
    assert_int_equal(mongodb_check_key(&impl->coll, &r, &err), DR_CONFLICT);
    assert_has(err.msg, "t.r");
}

/* ---- moving ---- */

static bool is_moving(const char *ns, char *what, size_t what_bytes)
{
    bool is = false;
    must(mongodb_is_moving(impl, ns, &is, what, what_bytes, &err));
    return is;
}

/* From 5.0 on, only currentOp shows a move. */
static void a_running_move_is_seen_and_a_running_round_is_none(void **state)
{
    char what[200];
    (void)state;
    start_with_proxy();
    make_ranged();
    shard_collection("t", "other", "{'k': 1}");
    proxy("{'command': 'balancerStatus', 'set': {'mode': 'full', 'inBalancerRound': true}}");
    assert_false(is_moving(nullptr, what, sizeof what));
    look("{'database': 't'}");
    assert_true(json_is_true(json_object_get(json_object_get(extra, "balancer"), "is_running")));
    assert_int_equal(json_array_size(json_object_get(json_object_get(extra, "balancer"), "moving")),
                     0);

    begin_move("t.other", "{'k': 0}");
    assert_true(is_moving("t.other", what, sizeof what));
    assert_has(what, "t.other");
    assert_true(is_moving(nullptr, what, sizeof what));
    assert_false(is_moving("t.r", what, sizeof what));
    look("{'database': 't'}");
    char *moving = json_dumps(json_object_get(json_object_get(extra, "balancer"), "moving"), 0);
    assert_has(moving, "t.other");
    free(moving);
    finish_move();
    assert_false(is_moving("t.other", what, sizeof what));
}

/* Up to 4.x the metadata shows moves too. Each source is tried without the others. */
static void a_move_is_seen_by_each_means_alone(void **state)
{
    char what[200];
    (void)state;
    start();
    shard_collection("t", "r", "{'k': 1}");
    reopen_as_4_0("t.r");
    tell(OLD_CONFIG,
         "{'insert': 'locks', 'documents': [{'_id': 't.l', 'state': 2, 'why': 'Migrating "
         "chunk(s) in collection t.l'}, {'_id': 't.d', 'state': 2, 'why': "
         "'dropCollection'}, {'_id': 't.free', 'state': 0, 'why': 'Migrating chunk(s) in "
         "collection t.free'}]}");
    assert_true(is_moving("t.l", what, sizeof what));
    assert_has(what, "config.locks");
    assert_false(is_moving("t.d", what, sizeof what));
    assert_false(is_moving("t.free", what, sizeof what));
    tell(OLD_CONFIG, "{'delete': 'locks', 'deletes': [{'q': {'_id': 't.l'}, 'limit': 1}]}");
    tell(OLD_CONFIG,
         "{'insert': 'migrations', 'documents': [{'_id': 'm', 'ns': 't.m', 'fromShard': "
         "'a', 'toShard': 'x'}]}");
    assert_true(is_moving("t.m", what, sizeof what));
    assert_has(what, "config.migrations");
    assert_false(is_moving("t.none", what, sizeof what));
    proxy("{'command': 'currentOp', 'set': {'inprog': [{'shard': 'a', 'desc': 'conn7', 'command': "
          "{'moveChunk': 't.o', 'fromShard': 'a', 'toShard': 'b'}}]}}");
    assert_true(is_moving("t.o", what, sizeof what));
    assert_has(what, "currentOp");
}

static void deny_reading(const char *ns)
{
    char data[96];
    (void)snprintf(data, sizeof data, "'errorCode': 13, 'namespace': '%s'", ns);
    (void)fail_command(server.client, ALWAYS, "find", data);
}

static void missing_rights_are_reported_and_do_not_hide_a_move(void **state)
{
    char what[300];
    bool is = true;
    (void)state;
    start_with_proxy();
    reopen_as("4.4.1", 9); /* it reads config.locks too */
    deny_reading("config.migrations");
    assert_int_equal(mongodb_is_moving(impl, nullptr, &is, what, sizeof what, &err), DR_DENIED);
    assert_has(err.msg, "migrations");
    struct dr_health health;
    assert_int_equal(dr_store_health(store, "a", &health, &err), DR_DENIED);
    assert_false(health.is_ok);
    deny_reading("config.locks");
    assert_int_equal(mongodb_is_moving(impl, nullptr, &is, what, sizeof what, &err), DR_DENIED);
    tell("admin", "{'configureFailPoint': 'failCommand', 'mode': 'alwaysOn', 'data': "
                  "{'failCommands': ['currentOp', 'balancerStatus'], 'errorCode': 13}}");
    must(mongodb_is_moving(impl, nullptr, &is, what, sizeof what, &err));
    assert_false(is);
    assert_has(what, "currentOp");
    tell("t", "{'insert': 'u', 'documents': [{'_id': 1}]}");
    look("{'database': 't'}");
    const json_t *balancer = json_object_get(extra, "balancer");
    assert_string_equal(json_string_value(json_object_get(balancer, "mode")), "unknown");
    assert_has(json_string_value(json_object_get(balancer, "note")), "balancerStatus");
    uint64_t epoch = 0;
    deny_reading("config.collections");
    assert_int_equal(dr_store_epoch(store, "t.u", &epoch, &err), DR_DENIED);
}

/* ---- opening ---- */

static void metadata_may_be_read_from_an_address_of_its_own(void **state)
{
    char options[512];
    (void)state;
    start();
    (void)snprintf(
        options, sizeof options,
        "?drover.configUri=mongodb%%3A%%2F%%2F127.0.0.1%%3A%u%%2F&drover.configDb=config",
        server.port);
    open_store(server.proxy_uri, options);
    assert_ptr_not_equal(impl->config, impl->client);
    make_spread();
    expect_chunks_of_ranged();
    start_counting();
    (void)epoch_of("t.r");
    assert_int_equal(counter("find"), 0);
}

static void reads_go_to_primaries_and_writes_are_confirmed_by_the_majority(void **state)
{
    (void)state;
    start();
    open_store(server.proxy_uri, "?readPreference=secondary");
    assert_int_equal(mongoc_read_prefs_get_mode(mongoc_client_get_read_prefs(impl->client)),
                     MONGOC_READ_PRIMARY);
    start_counting();
    command("{'db': 't', 'command': {'create': 'c'}}", DR_OK);
    assert_int_equal(counter("create w=majority"), 1);
}

/* Its own server says whose shard it is; there orphaned documents show. */
static void a_shard_past_its_router_is_refused(void **state)
{
    void *opened = nullptr;
    (void)state;
    assert_int_equal(dr_store_mongodb_ops()->open(server.shard_uri[0], &opened, &err), DR_REFUSED);
    assert_has(err.msg, "mongos");
    assert_null(opened);
}

static void a_cluster_has_one_identity_and_each_shard_its_own_history(void **state)
{
    struct dr_store_identity a, again, b;
    (void)state;
    start();
    must(dr_store_identify(store, "a", &a, &err));
    must(dr_store_identify(store, "a", &again, &err));
    must(dr_store_identify(store, "b", &b, &err));
    assert_has(a.database, "mongodb-cluster:");
    assert_string_equal(a.database, b.database);
    assert_has(a.history, "election:");
    assert_string_equal(a.history, again.history);
    assert_string_not_equal(a.history, b.history);
}

int main(int argc, char **argv)
{
    struct CMUnitTest tests[] = {
        T(chunks_are_found_by_the_name_of_their_collection_up_to_4x),
        T(chunks_are_found_by_uuid_from_5_on),
        T(a_hashed_and_a_compound_key_are_told_apart),
        T(an_unsharded_collection_is_one_chunk_on_its_primary),
        T(what_a_dropped_collection_left_behind_is_ignored),
        T(a_database_that_is_not_there_is_not_found),
        T(the_epoch_changes_with_every_split_move_and_drop),
        T(the_epoch_of_an_unsharded_collection_changes_when_it_is_made_anew),
        T(a_range_says_on_how_many_shards_it_lies),
        T(a_running_move_is_seen_and_a_running_round_is_none),
        T(a_move_is_seen_by_each_means_alone),
        T(missing_rights_are_reported_and_do_not_hide_a_move),
        T(metadata_may_be_read_from_an_address_of_its_own),
        T(reads_go_to_primaries_and_writes_are_confirmed_by_the_majority),
        T(a_cluster_has_one_identity_and_each_shard_its_own_history),
        T(a_shard_past_its_router_is_refused),
    };
    (void)argc;
    return run_tests_on("cluster", tests, sizeof tests / sizeof tests[0], argv);
}
