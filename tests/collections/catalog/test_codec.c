/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core */
/* The promises of snapshots: they come back as they were, damage is found, sizes are bounded, and
 * short memory loses nothing. */
#include "collections/catalog/catalog_world.h"

/* A state with one of everything. */
static void open_rich(struct world *w)
{
    world_open(w, 3);
    assert_int_equal(call(w, CREATE, "auto",
                          "{'shard_number':3,'replication_factor':2,'vectors':{'size':4,"
                          "'distance':'Dot'},'on_disk_payload':true,'x':0.1}"),
                     DR_OK);
    assert_int_equal(call(w, CREATE, "kürzer", "{'shard_number':2}"), DR_OK);
    assert_int_equal(call(w, PROMOTE, "kürzer", "{'default_shard_key':'ä \\' \\\\ b'}"), DR_OK);
    assert_int_equal(call(w, CREATE_KEY, "kürzer", "{'shard_key':7,'initial_state':'Partial'}"),
                     DR_OK);
    assert_int_equal(call(w, CREATE, "none", "{'sharding_method':'custom'}"), DR_OK);
    assert_int_equal(call(w, CREATE, "up", "{'shard_number':1}"), DR_OK);
    assert_int_equal(call(w, CLUSTER, "up", "{'start_resharding':{'direction':'up','peer_id':2}}"),
                     DR_OK);
    uint64_t from = find(w, "up")->shard[0].replica[0].peer_id;
    char body[160];
    (void)snprintf(body, sizeof body,
                   "{'replicate_shard':{'shard_id':0,'from_peer_id':%d,'to_peer_id':%d}}",
                   (int)from, (int)(from % 3 + 1));
    assert_int_equal(call(w, CLUSTER, "up", body), DR_OK);
    assert_int_equal(
        call(w, ALIASES, nullptr,
             "{'actions':[{'create_alias':{'alias_name':'a','collection_name':'up'}}]}"),
        DR_OK);
}

static char *encode(const struct dr_catalog *c, size_t *bytes)
{
    char *text = nullptr;
    struct dr_err err = {};
    assert_int_equal(dr_catalog_encode(c, &text, bytes, &err), DR_OK);
    assert_int_equal(strlen(text), *bytes);
    return text;
}

static void a_snapshot_comes_back_as_it_was(void **state)
{
    (void)state;
    struct world w;
    struct dr_err err = {};
    struct dr_catalog *back = nullptr;
    size_t bytes = 0;
    open_rich(&w);
    char *text = encode(w.c, &bytes);
    assert_int_equal(dr_catalog_decode(nullptr, text, bytes, &back, &err), DR_OK);
    size_t again_bytes = 0;
    char *again = encode(back, &again_bytes);
    assert_string_equal(text, again);
    assert_true(state_hash(back) == state_hash(w.c));
    assert_true(dr_catalog_index(back) == w.index);
    const struct dr_collection_info *up = dr_catalog_find(back, "a");
    assert_string_equal(up->name, "up");
    assert_non_null(up->resharding);
    assert_int_equal(up->transfer_count, 1);
    assert_non_null(up->key_ring[0].next);
    const struct dr_collection_info *custom = dr_catalog_find(back, "kürzer");
    assert_true(custom->has_default_key && custom->key_ring_count == 2);
    for (uint64_t i = 0; i < 5000; i++) { /* rings follow from the ids */
        struct dr_point_id id = {.kind = DR_POINT_NUMBER, .number = i};
        uint64_t hash = dr_point_hash(&id);
        assert_int_equal(dr_ring_owner(up->key_ring[0].next, hash),
                         dr_ring_owner(find(&w, "up")->key_ring[0].next, hash));
    }
    /* And it goes on alike: the same entry, the same state. */
    struct world other = {.c = back, .index = w.index};
    char *next = text_of(&w, CREATE_KEY, "none", "{'shard_key':'k'}");
    assert_int_equal(apply(&w, next), DR_OK);
    assert_int_equal(apply(&other, next), DR_OK);
    assert_true(state_hash(w.c) == state_hash(other.c));
    dr_free(next);
    dr_free(again);
    dr_free(text);
    world_close(&other);
    world_close(&w);
}

static void the_text_has_sorted_keys(void **state)
{
    (void)state;
    struct world w;
    struct dr_err err = {};
    size_t bytes = 0;
    json_t *j = nullptr;
    open_rich(&w);
    char *text = encode(w.c, &bytes);
    assert_int_equal(dr_json_parse("snapshot", text, bytes, &j, &err), DR_OK);
    char *sorted = dr_json_text(j);
    assert_string_equal(sorted, text);
    dr_free(sorted);
    json_decref(j);
    dr_free(text);
    world_close(&w);
}

static void cut_or_flipped_texts_are_refused_or_another_sound_state(void **state)
{
    (void)state;
    struct world w;
    size_t bytes = 0;
    open_rich(&w);
    char *text = encode(w.c, &bytes);
    for (size_t cut = 0; cut < bytes; cut++) {
        struct dr_catalog *c = nullptr;
        struct dr_err err = {};
        assert_int_equal(dr_catalog_decode(nullptr, text, cut, &c, &err), DR_CORRUPT);
        assert_null(c);
        assert_names(err.msg, "snapshot");
    }
    unsigned refused = 0;
    for (size_t at = 0; at < bytes; at++) {
        struct dr_catalog *c = nullptr;
        struct dr_err err = {};
        char kept = text[at];
        text[at] = (char)(kept ^ (char)(1 + at % 7));
        enum dr_code rc = dr_catalog_decode(nullptr, text, bytes, &c, &err);
        assert_true(rc == DR_OK || rc == DR_CORRUPT || rc == DR_UNSUPPORTED);
        refused += rc == DR_OK ? 0 : 1;
        dr_catalog_unref(c);
        text[at] = kept;
    }
    assert_true(refused > bytes / 2);
    dr_free(text);
    world_close(&w);
}

#define HEAD                                                                                       \
    "'changed_at':1,'name':'c','next_shard_id':9,'replication_factor':1,'shard_number':1,'uuid':"  \
    "'u','write_consistency_factor':1,'method_given':false"
#define WRAP(c) "{'aliases':[],'collections':[" c "],'index':1,'peers':[],'v':1}"

static void states_that_cannot_be_are_refused(void **state)
{
    (void)state;
    static const char *const good[] = {
        WRAP(""),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,1,'Active']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':['a'],'method':'custom','shards':[[5,0,1,'Dead']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'custom','shards':[],'transfers':[]}"),
    };
    static const char *const bad[] = {
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[1,-1,1,'Active']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1]],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,1,'Happy']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,0,'Active']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':['a'],'method':'auto','shards':[[0,0,1,'Active']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'custom','shards':[[1,-1,1,'Active']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':['a'],'method':'custom','shards':[[5,1,1,'Dead']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':['a'],'method':'custom','shards':[[9,0,1,'Dead']],'transfers':[]}"),
        WRAP("{" HEAD ",'keys':['a'],'method':'custom','shards':[[5,0,1,'Dead'],[5,0,1,'Dead']],"
             "'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,2,'Active',1,'Active']],"
             "'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,1,'Active']],'default_key':'a',"
             "'transfers':[]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,1,'Active']],'transfers':[{"
             "'from':1,'to':2,'shard_id':0,'sync':true,'method':'snapshot'}]}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,1,'Active']],'transfers':[],"
             "'resharding':{'direction':'up','stage':'migrating_points','uuid':'u','shard_id':0,"
             "'peer_id':1}}"),
        WRAP("{" HEAD ",'keys':[],'method':'auto','shards':[[0,-1,1,'Active']],'transfers':[],"
             "'more':1}"),
        "{'aliases':[['a','none']],'collections':[],'index':1,'peers':[],'v':1}",
        "{'aliases':[],'collections':[],'index':1,'peers':[{'id':0}],'v':1}",
        "{'aliases':[],'collections':[],'index':-1,'peers':[],'v':1}",
        "{'aliases':[],'collections':[],'peers':[],'v':1}",
        "[]",
    };
    for (size_t i = 0; i < sizeof good / sizeof good[0] + sizeof bad / sizeof bad[0]; i++) {
        bool is_good = i < sizeof good / sizeof good[0];
        json_t *j = quoted(is_good ? good[i] : bad[i - sizeof good / sizeof good[0]]);
        char *text = dr_json_text(j);
        struct dr_catalog *c = nullptr;
        struct dr_err err = {};
        enum dr_code rc = dr_catalog_decode(nullptr, text, strlen(text), &c, &err);
        if (rc != (is_good ? DR_OK : DR_CORRUPT)) {
            print_error("%s\n%s\n", text, err.msg);
            fail();
        }
        dr_catalog_unref(c);
        dr_free(text);
        json_decref(j);
    }
}

static void a_newer_format_is_not_called_damage(void **state)
{
    (void)state;
    static const char text[] = "{\"v\":4,\"whatever\":[]}";
    struct dr_catalog *c = nullptr;
    struct dr_err err = {};
    assert_int_equal(dr_catalog_decode(nullptr, text, strlen(text), &c, &err), DR_UNSUPPORTED);
    assert_names(err.msg, "update");
}

static void what_is_kept_is_bounded(void **state)
{
    (void)state;
    struct world w;
    world_open(&w, 1);
    char deep[256] = "{'vectors':";
    size_t at = strlen(deep);
    for (unsigned i = 0; i < 28; i++) {
        deep[at++] = '[';
    }
    for (unsigned i = 0; i < 28; i++) {
        deep[at++] = ']';
    }
    deep[at++] = '}';
    deep[at] = '\0';
    assert_int_equal(call(&w, CREATE, "c", deep), DR_INPUT);
    assert_names(w.message, "deeper");
    const size_t bytes = 300 * 1024;
    char *big = dr_malloc(bytes + 64);
    (void)snprintf(big, 64, "{'metadata':{'x':'");
    at = strlen(big);
    memset(big + at, 'y', bytes);
    (void)snprintf(big + at + bytes, 8, "'}}");
    assert_int_equal(call(&w, CREATE, "c", big), DR_INPUT);
    assert_names(w.message, "bytes");
    dr_free(big);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_snapshot_comes_back_as_it_was),
        cmocka_unit_test(the_text_has_sorted_keys),
        cmocka_unit_test(cut_or_flipped_texts_are_refused_or_another_sound_state),
        cmocka_unit_test(states_that_cannot_be_are_refused),
        cmocka_unit_test(a_newer_format_is_not_called_damage),
        cmocka_unit_test(what_is_kept_is_bounded),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
