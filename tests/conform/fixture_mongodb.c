/* SPDX-License-Identifier: Apache-2.0 */
/* The fixtures of MongoDB: a replica set, and two shards with a range-sharded, a compound, a
 * hash-sharded and an unsharded collection. Chunks are costly to lay out, so they are made once and
 * only the rows are renewed for each promise. */
#include "conform/conform.h"

#ifdef DROVER_STORE_MONGODB

#include "adapters/mongodb/cluster_help.h"

static int splits; /* made by bump_epoch and not merged again */
static struct {
    const char *node; /* NULL: the index is sound */
    int64_t id;
    int32_t value;
} damage;

/* ---- rows as documents ---- */

static void append_value(bson_t *doc, const char *field, const struct dr_value *v)
{
    switch (v->type) {
    case DR_V_NULL:
        assert_true(bson_append_null(doc, field, -1));
        break;
    case DR_V_INT:
        assert_true(bson_append_int64(doc, field, -1, v->i));
        break;
    case DR_V_REAL:
        assert_true(bson_append_double(doc, field, -1, v->r));
        break;
    case DR_V_TEXT:
        assert_true(bson_append_utf8(doc, field, -1, v->data, (int)v->len));
        break;
    case DR_V_BLOB:
        assert_true(
            bson_append_binary(doc, field, -1, BSON_SUBTYPE_BINARY, v->data, (uint32_t)v->len));
        break;
    case DR_V_MIN:
        assert_true(bson_append_minkey(doc, field, -1));
        break;
    case DR_V_MAX:
        assert_true(bson_append_maxkey(doc, field, -1));
        break;
    case DR_V_TAGGED:
        fail();
    }
}

static int64_t hash_value(const struct dr_value *v)
{
    bson_t doc = BSON_INITIALIZER;
    bson_iter_t it;
    append_value(&doc, "v", v);
    assert_true(bson_iter_init_find(&it, &doc, "v"));
    int64_t hash = mongodb_hash(&it);
    bson_destroy(&doc);
    return hash;
}

static int64_t id_of(const struct dr_item *item)
{
    bson_t key;
    bson_iter_t it;
    assert_true(bson_init_static(&key, item->key, item->key_len));
    assert_true(bson_iter_init_find(&it, &key, "_id"));
    return bson_iter_as_int64(&it);
}

static void append_row(bson_t *to, const char *name, const struct conform_row *row)
{
    const struct conform_shape *shape = conform_shape(row->of);
    bson_t doc;
    assert_true(bson_append_document_begin(to, name, -1, &doc));
    assert_true(bson_append_int64(&doc, "_id", -1, row->id));
    assert_true(bson_append_int64(&doc, "id", -1, row->id));
    for (uint32_t i = 0; i < shape->column_count; i++) {
        append_value(&doc, shape->column[i].name, &row->value[i]);
    }
    assert_true(bson_append_document_end(to, &doc));
}

static void insert_all(enum conform_collection of)
{
    bson_t command = BSON_INITIALIZER, documents;
    char digits[16];
    assert_true(bson_append_utf8(&command, "insert", -1, conform_shape(of)->name, -1));
    assert_true(bson_append_array_begin(&command, "documents", -1, &documents));
    for (uint32_t n = 0; n < conform_row_count(of); n++) {
        struct conform_row row;
        conform_row(of, n, &row);
        (void)snprintf(digits, sizeof digits, "%u", n);
        append_row(&documents, digits, &row);
    }
    assert_true(bson_append_array_end(&command, &documents));
    bson_destroy(run_on(server.client, "shop", bson_copy(&command)));
    bson_destroy(&command);
}

/* ---- layout ---- */

static void make_index(enum conform_collection of, const char *pattern)
{
    tell("shop", "{'createIndexes': '%s', 'indexes': [{'key': %s, 'name': '%s'}]}",
         conform_shape(of)->name, pattern, conform_shape(of)->index_name);
}

static void append_bound(bson_t *command, const char *name, enum conform_collection of,
                         const struct dr_bound *bound)
{
    const struct conform_shape *shape = conform_shape(of);
    static const struct dr_value least = {.type = DR_V_MIN};
    bson_t doc;
    assert_true(bson_append_document_begin(command, name, -1, &doc));
    for (uint32_t i = 0; i < shape->key_count; i++) {
        bool is_end = bound->part[0].type == DR_V_MIN || bound->part[0].type == DR_V_MAX;
        append_value(&doc, shape->key[i],
                     i < bound->parts ? &bound->part[i]
                     : is_end         ? &bound->part[0]
                                      : &least);
    }
    assert_true(bson_append_document_end(command, &doc));
}

static void split_at(enum conform_collection of, const struct dr_bound *bound)
{
    char name[64];
    bson_t command = BSON_INITIALIZER;
    (void)snprintf(name, sizeof name, "shop.%s", conform_shape(of)->name);
    assert_true(bson_append_utf8(&command, "split", -1, name, -1));
    append_bound(&command, "middle", of, bound);
    bson_destroy(run_on(server.client, "admin", bson_copy(&command)));
    bson_destroy(&command);
}

static void move_to(enum conform_collection of, const struct conform_chunk *chunk)
{
    char name[64];
    bson_t command = BSON_INITIALIZER, bounds;
    (void)snprintf(name, sizeof name, "shop.%s", conform_shape(of)->name);
    assert_true(bson_append_utf8(&command, "moveChunk", -1, name, -1));
    assert_true(bson_append_array_begin(&command, "bounds", -1, &bounds));
    append_bound(&bounds, "0", of, &chunk->from);
    append_bound(&bounds, "1", of, &chunk->upto);
    assert_true(bson_append_array_end(&command, &bounds));
    assert_true(bson_append_utf8(&command, "to", -1, chunk->node, -1));
    assert_true(bson_append_bool(&command, "_waitForDelete", -1, true));
    bson_destroy(run_on(server.client, "admin", bson_copy(&command)));
    bson_destroy(&command);
}

/* The collection starts as one chunk on NODE_A. */
static void spread(enum conform_collection of)
{
    const struct conform_shape *shape = conform_shape(of);
    for (uint32_t i = 1; i < shape->chunk_count; i++) {
        split_at(of, &shape->chunk[i].from);
    }
    for (uint32_t i = 0; i < shape->chunk_count; i++) {
        if (strcmp(shape->chunk[i].node, NODE_A) != 0) {
            move_to(of, &shape->chunk[i]);
        }
    }
}

static void make_indexes(void)
{
    make_index(C_ORDERS, "{'customer': 1}");
    make_index(C_PAIRS, "{'tenant': 1, 'seq': 1}");
    make_index(C_SETTINGS, "{'name': 1}");
}

static void make_chunks(void)
{
    tell("admin", "{'shardCollection': 'shop.orders', 'key': {'customer': 1}}");
    tell("admin", "{'shardCollection': 'shop.pairs', 'key': {'tenant': 1, 'seq': 1}}");
    shard_by_hash_in_one_chunk("shop.events", "user");
    spread(C_ORDERS);
    spread(C_PAIRS);
    spread(C_EVENTS);
}

static bool start(const struct conform_fixture *f)
{
    bool is_there = f->plain_node != nullptr ? start_server(f->name, "set", f->plain_node, nullptr)
                                             : start_server(f->name, "cluster", NODE_A, NODE_B);
    if (is_there && server.is_cluster) {
        reset_cluster("shop");
        make_indexes();
        make_chunks();
    } else if (is_there) {
        make_indexes();
    }
    return is_there;
}

static void delete_all(mongoc_client_t *client, enum conform_collection of)
{
    tell_on(client, "shop", "{'delete': '%s', 'deletes': [{'q': {}, 'limit': 0}]}",
            conform_shape(of)->name);
}

static void make_rows(void)
{
    for (enum conform_collection of = 0; of < C_LIMIT; of++) {
        delete_all(shard_client(server.shard_name[0]), of);
        if (server.is_cluster) {
            delete_all(shard_client(NODE_B), of);
        }
        insert_all(of);
    }
}

static void clean(void)
{
    if (server.is_cluster) {
        clear_proxy();
    }
    if (splits > 0) {
        tell("admin", "{'mergeChunks': 'shop.orders', 'bounds': [{'customer': ''}, {'customer': "
                      "{'$maxKey': 1}}]}");
        splits = 0;
    }
    if (damage.node != nullptr) {
        repair_index(damage.node, "shop.events", damage.id, "user", damage.value);
        damage.node = nullptr;
    }
}

static const char *url(void)
{
    return server.is_cluster ? server.proxy_uri : server.uri;
}

/* ---- behind the adapter's back, on one shard directly ---- */

static void remove_row(enum conform_collection of, const char *node, int64_t id)
{
    tell_on(shard_client(node), "shop",
            "{'delete': '%s', 'deletes': [{'q': {'_id': %" PRId64 "}, 'limit': 0}]}",
            conform_shape(of)->name, id);
}

static void put_row(const struct conform_row *row, const char *node)
{
    bson_t command = BSON_INITIALIZER, documents;
    remove_row(row->of, node, row->id);
    assert_true(bson_append_utf8(&command, "insert", -1, conform_shape(row->of)->name, -1));
    assert_true(bson_append_array_begin(&command, "documents", -1, &documents));
    append_row(&documents, "0", row);
    assert_true(bson_append_array_end(&command, &documents));
    bson_destroy(run_on(shard_client(node), "shop", bson_copy(&command)));
    bson_destroy(&command);
}

static uint64_t count_where(enum conform_collection of, const char *node, const char *query)
{
    bson_t *reply = ask_on(shard_client(node), "shop", "{'count': '%s', 'query': %s}",
                           conform_shape(of)->name, query);
    return (uint64_t)take_number(reply, "n");
}

static bool has_row(enum conform_collection of, const char *node, int64_t id)
{
    char query[64];
    (void)snprintf(query, sizeof query, "{\"_id\": %lld}", (long long)id);
    return count_where(of, node, query) > 0;
}

static uint64_t count_rows(enum conform_collection of, const char *node)
{
    return count_where(of, node, "{}");
}

static void bump_epoch(enum conform_collection of)
{
    char text[32];
    assert_int_equal(of, C_ORDERS);
    int length = snprintf(text, sizeof text, "zz%05d", splits++);
    struct dr_bound at = {1, {{.type = DR_V_TEXT, .data = text, .len = (size_t)length}}};
    split_at(of, &at);
}

static void lie_about(const char *node, int64_t id, int64_t hash)
{
    damage.value = damage_index(node, "shop.events", id, "user", hash);
    damage.node = strcmp(node, NODE_A) == 0 ? NODE_A : NODE_B; /* `node` ends with the survey */
    damage.id = id;
}

static void set_health(const char *node, bool is_ok)
{
    proxy("{'node': '%s', 'command': 'serverStatus', 'set': {'flowControl.isLagged': %s}}", node,
          is_ok ? "false" : "true");
}

static const char *index_command(enum conform_collection of, bool is_drop)
{
    static char text[256];
    (void)snprintf(text, sizeof text,
                   is_drop ? "{\"db\": \"shop\", \"command\": {\"dropIndexes\": \"%s\", \"index\": "
                             "\"drover_tmp\"}}"
                           : "{\"db\": \"shop\", \"command\": {\"createIndexes\": \"%s\", "
                             "\"indexes\": [{\"key\": {\"kind\": 1, \"at\": 1}, \"name\": "
                             "\"drover_tmp\"}]}}",
                   conform_shape(of)->name);
    return text;
}

#define MONGODB_FIXTURE                                                                            \
    .store = "mongodb", .start = start, .stop = stop_server, .prefix = "", .database = "shop",     \
    .make = make_rows, .clean = clean, .url = url, .put = put_row, .remove = remove_row,           \
    .has = has_row, .count = count_rows, .is_routed = true, .id = id_of, .hash = hash_value,       \
    .index_command = index_command

const struct conform_fixture conform_mongodb_plain = {
    .name = "mongodb, a replica set", .plain_node = "main", MONGODB_FIXTURE};

/* There is no `unhash`: a hashed index holds a hash even for a missing field. */
const struct conform_fixture conform_mongodb_sharded = {.name = "mongodb, two shards",
                                                        .bump_epoch = bump_epoch,
                                                        .lie = lie_about,
                                                        .set_health = set_health,
                                                        MONGODB_FIXTURE};

#endif
