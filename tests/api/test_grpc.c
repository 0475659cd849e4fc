/* SPDX-License-Identifier: Apache-2.0 */
/* labels: tsan threads=src/api/grpc_server.c */
/* The promises of gRPC over a real connection: messages become the same calls as in REST, answers
 * their messages, failures their statuses; tokens, gzip, limits and an orderly end. */
#include "api/api_help.h"

#include <grpc/grpc.h>

#include <api_proto/collections.pb-c.h>
#include <api_proto/drover_sharding.pb-c.h>
#include <api_proto/points.pb-c.h>
#include <api_proto/qdrant.pb-c.h>

#include "api/fake_cluster.h"
#include "api/grpc_client.h"
#include "api/grpc_private.h"

static struct bench *start(bool with_tokens)
{
    struct bench *b = make_bench(nullptr);
    fake_reset();
    b->serve.cluster = &fake;
    b->serve.grpc_listen = "127.0.0.1:0";
    if (with_tokens) {
        use_tokens(b);
    }
    start_api(b);
    assert_true(dr_api_grpc_port(b->api) != 0);
    return b;
}

static void end(struct bench *b)
{
    drop_bench(b);
    fake_reset();
}

static char c_name[] = "c";

/* --- collections ------------------------------------------------------------------------------ */

static void a_collection_is_created_with_the_settings_of_its_message(void **state)
{
    struct bench *b = start(false);
    Qdrant__CreateCollection m = QDRANT__CREATE_COLLECTION__INIT;
    Qdrant__VectorsConfig vectors = QDRANT__VECTORS_CONFIG__INIT;
    Qdrant__VectorParams params = QDRANT__VECTOR_PARAMS__INIT;
    (void)state;
    params.has_size = 1;
    params.size = 4;
    params.has_distance = 1;
    params.distance = QDRANT__DISTANCE__Cosine;
    vectors.config_case = QDRANT__VECTORS_CONFIG__CONFIG_PARAMS;
    vectors.params = &params;
    m.collection_name = c_name;
    m.has_shard_number = 1;
    m.shard_number = 3;
    m.has_sharding_method = 1;
    m.sharding_method = QDRANT__SHARDING_METHOD__Custom;
    m.has_timeout = 1;
    m.timeout = 5;
    m.vectors_config = &vectors;
    Qdrant__CollectionOperationResponse *r =
        (void *)good(b, "/qdrant.Collections/Create", &m.base,
                     &qdrant__collection_operation_response__descriptor);
    assert_true(r->has_result && r->result);
    assert_true(r->has_time && r->time >= 0);
    release(r);
    assert_fake("dr_cluster_create_collection", "c",
                "{\"shard_number\":3,\"sharding_method\":\"custom\",\"vectors\":{\"distance\":"
                "\"Cosine\",\"size\":4}}");
    assert_int_equal(fake.timeout_ms, 5000);

    /* The same checks as in REST. */
    m.shard_number = 0;
    bad(b, "/qdrant.Collections/Create", nullptr, &m.base, GRPC_STATUS_INVALID_ARGUMENT,
        "Validation error in body: [shard_number: value 0");
    m.shard_number = 1;
    m.collection_name = nullptr;
    bad(b, "/qdrant.Collections/Create", nullptr, &m.base, GRPC_STATUS_INVALID_ARGUMENT,
        "Validation error in body: [collection_name");
    end(b);
}

static void the_settings_of_a_collection_come_back(void **state)
{
    struct bench *b = start(false);
    Qdrant__GetCollectionInfoRequest m = QDRANT__GET_COLLECTION_INFO_REQUEST__INIT;
    (void)state;
    m.collection_name = c_name;
    fake_answers("{\"status\":\"green\",\"optimizer_status\":\"ok\",\"segments_count\":1,"
                 "\"points_count\":9,\"config\":{\"params\":{\"vectors\":{\"size\":4,\"distance\":"
                 "\"Dot\"},\"shard_number\":3,\"sharding_method\":\"custom\","
                 "\"replication_factor\":2}},\"payload_schema\":{}}");
    Qdrant__GetCollectionInfoResponse *r = (void *)good(
        b, "/qdrant.Collections/Get", &m.base, &qdrant__get_collection_info_response__descriptor);
    assert_int_equal(r->result->status, QDRANT__COLLECTION_STATUS__Green);
    assert_true(r->result->optimizer_status->ok);
    assert_int_equal(r->result->points_count, 9);
    const Qdrant__CollectionParams *p = r->result->config->params;
    assert_int_equal(p->shard_number, 3);
    assert_int_equal(p->sharding_method, QDRANT__SHARDING_METHOD__Custom);
    assert_int_equal(p->replication_factor, 2);
    assert_int_equal(p->vectors_config->params->size, 4);
    assert_int_equal(p->vectors_config->params->distance, QDRANT__DISTANCE__Dot);
    release(r);
    end(b);
}

static void the_shards_of_a_collection_come_back(void **state)
{
    (void)state;
    struct bench *b = start(false);
    Qdrant__CollectionClusterInfoRequest info = QDRANT__COLLECTION_CLUSTER_INFO_REQUEST__INIT;
    info.collection_name = c_name;
    fake_answers(
        "{\"peer_id\":9007199254740991,\"shard_count\":2,\"local_shards\":[{\"shard_id\":0,"
        "\"shard_key\":\"k\",\"points_count\":4,\"state\":\"Active\"}],\"remote_shards\":"
        "[{\"shard_id\":1,\"shard_key\":7,\"peer_id\":2,\"state\":\"ReshardingScaleDown\"}"
        "],\"shard_transfers\":[{\"shard_id\":1,\"from\":1,\"to\":2,\"sync\":true}]}");
    Qdrant__CollectionClusterInfoResponse *s =
        (void *)good(b, "/qdrant.Collections/CollectionClusterInfo", &info.base,
                     &qdrant__collection_cluster_info_response__descriptor);
    assert_int_equal(s->peer_id, 9007199254740991);
    assert_int_equal(s->n_local_shards, 1);
    assert_string_equal(s->local_shards[0]->shard_key->keyword, "k");
    assert_int_equal(s->remote_shards[0]->shard_key->number, 7);
    assert_int_equal(s->remote_shards[0]->state, QDRANT__REPLICA_STATE__ReshardingScaleDown);
    assert_true(s->shard_transfers[0]->sync);
    release(s);
    end(b);
}

static void shard_keys_come_back_with_their_types(void **state)
{
    (void)state;
    struct bench *b = start(false);
    Qdrant__ListShardKeysRequest keys = QDRANT__LIST_SHARD_KEYS_REQUEST__INIT;
    keys.collection_name = c_name;
    fake_answers("{\"shard_keys\":[{\"key\":\"12\"},{\"key\":12}]}");
    Qdrant__ListShardKeysResponse *k =
        (void *)good(b, "/qdrant.Collections/ListShardKeys", &keys.base,
                     &qdrant__list_shard_keys_response__descriptor);
    assert_int_equal(k->n_shard_keys, 2);
    assert_string_equal(k->shard_keys[0]->key->keyword, "12");
    assert_int_equal(k->shard_keys[1]->key->number, 12);
    release(k);
    end(b);
}

static void only_a_valid_shard_key_reaches_the_cluster(void **state)
{
    struct bench *b = start(false);
    Qdrant__ShardKey key = QDRANT__SHARD_KEY__INIT;
    Qdrant__CreateShardKey create = QDRANT__CREATE_SHARD_KEY__INIT;
    Qdrant__CreateShardKeyRequest m = QDRANT__CREATE_SHARD_KEY_REQUEST__INIT;
    uint64_t placement[] = {1, 2};
    (void)state;
    m.collection_name = c_name;
    bad(b, "/qdrant.Collections/CreateShardKey", nullptr, &m.base, GRPC_STATUS_INVALID_ARGUMENT,
        "Validation error in body: [request: empty request]");
    key.key_case = QDRANT__SHARD_KEY__KEY_NUMBER;
    key.number = 7;
    create.shard_key = &key;
    create.n_placement = 2;
    create.placement = placement;
    create.has_initial_state = 1;
    create.initial_state = QDRANT__REPLICA_STATE__Partial;
    m.request = &create;
    release(good(b, "/qdrant.Collections/CreateShardKey", &m.base,
                 &qdrant__create_shard_key_response__descriptor));
    assert_fake("dr_cluster_create_key", "c",
                "{\"initial_state\":\"Partial\",\"placement\":[1,2],\"shard_key\":7}");

    key.number = UINT64_MAX; /* not the keyword of these digits, either */
    bad(b, "/qdrant.Collections/CreateShardKey", nullptr, &m.base, GRPC_STATUS_INVALID_ARGUMENT,
        "Format error in body: shard_key");
    end(b);
}

static void the_move_of_a_shard_reaches_the_cluster(void **state)
{
    (void)state;
    struct bench *b = start(false);
    Qdrant__MoveShard move = QDRANT__MOVE_SHARD__INIT;
    Qdrant__UpdateCollectionClusterSetupRequest u =
        QDRANT__UPDATE_COLLECTION_CLUSTER_SETUP_REQUEST__INIT;
    move.has_shard_id = move.has_from_peer_id = move.has_to_peer_id = move.has_method = 1;
    move.from_peer_id = 1;
    move.to_peer_id = 2;
    move.method = QDRANT__SHARD_TRANSFER_METHOD__StreamRecords;
    u.collection_name = c_name;
    u.operation_case = QDRANT__UPDATE_COLLECTION_CLUSTER_SETUP_REQUEST__OPERATION_MOVE_SHARD;
    u.move_shard = &move;
    release(good(b, "/qdrant.Collections/UpdateCollectionClusterSetup", &u.base,
                 &qdrant__update_collection_cluster_setup_response__descriptor));
    assert_fake("dr_cluster_cluster_op", "c",
                "{\"move_shard\":{\"from_peer_id\":1,\"method\":\"stream_records\",\"shard_id\":0,"
                "\"to_peer_id\":2}}");
    end(b);
}

static void the_promotion_has_a_call_of_its_own(void **state)
{
    struct bench *b = start(true);
    Drover__PromoteToCustomShardingRequest m = DROVER__PROMOTE_TO_CUSTOM_SHARDING_REQUEST__INIT;
    (void)state;
    m.collection_name = c_name;
    fake_answers("{\"promoted\":true,\"default_shard_key\":\"default\",\"shards\":3,"
                 "\"shard_number_means\":\"shards per key\"}");
    bad(b, "/drover.Sharding/PromoteToCustomSharding", OPERATOR, &m.base,
        GRPC_STATUS_PERMISSION_DENIED, "Forbidden: ");
    bad(b, "/drover.Sharding/PromoteToCustomSharding", nullptr, &m.base,
        GRPC_STATUS_UNAUTHENTICATED, "*api-key");
    assert_int_equal(fake.calls, 0);
    struct result r =
        send_message(b, "/drover.Sharding/PromoteToCustomSharding", ADMIN, &m.base, false);
    assert_int_equal(r.status, GRPC_STATUS_OK);
    assert_fake("dr_cluster_promote", "c", "{}");
    assert_string_equal(fake.who, "grpc:admin-4");
    Drover__PromoteToCustomShardingResponse *p = (void *)protobuf_c_message_unpack(
        &drover__promote_to_custom_sharding_response__descriptor, nullptr, r.bytes, r.data);
    assert_true(p->result && p->promoted);
    assert_string_equal(p->default_shard_key->keyword, "default");
    assert_int_equal(p->shards, 3);
    release(p);
    free(r.data);
    end(b);
}

/* --- points ----------------------------------------------------------------------------------- */

/* A point with the largest id, the vector [0.5, -1] and the payload {"f": ["té"]}. */
struct sample_point {
    Qdrant__PointStruct point;
    Qdrant__PointId id;
    float data[2];
    Qdrant__DenseVector dense;
    Qdrant__Vector vector;
    Qdrant__Vectors vectors;
    Qdrant__Value leaf, *leaves[1], list_value;
    Qdrant__ListValue list;
    Qdrant__PointStruct__PayloadEntry entry, *entries[1];
};

static void add_vector(struct sample_point *p)
{
    p->data[0] = 0.5f;
    p->data[1] = -1;
    qdrant__dense_vector__init(&p->dense);
    p->dense.n_data = 2;
    p->dense.data = p->data;
    qdrant__vector__init(&p->vector);
    p->vector.vector_case = QDRANT__VECTOR__VECTOR_DENSE;
    p->vector.dense = &p->dense;
    qdrant__vectors__init(&p->vectors);
    p->vectors.vectors_options_case = QDRANT__VECTORS__VECTORS_OPTIONS_VECTOR;
    p->vectors.vector = &p->vector;
    p->point.vectors = &p->vectors;
}

static void add_payload(struct sample_point *p)
{
    static char field[] = "f";
    static char text[] = "t\xC3\xA9";
    qdrant__value__init(&p->leaf);
    p->leaf.kind_case = QDRANT__VALUE__KIND_STRING_VALUE;
    p->leaf.string_value = text;
    p->leaves[0] = &p->leaf;
    qdrant__list_value__init(&p->list);
    p->list.n_values = 1;
    p->list.values = p->leaves;
    qdrant__value__init(&p->list_value);
    p->list_value.kind_case = QDRANT__VALUE__KIND_LIST_VALUE;
    p->list_value.list_value = &p->list;
    qdrant__point_struct__payload_entry__init(&p->entry);
    p->entry.key = field;
    p->entry.value = &p->list_value;
    p->entries[0] = &p->entry;
    p->point.n_payload = 1;
    p->point.payload = p->entries;
}

static void sample_point_init(struct sample_point *p)
{
    qdrant__point_struct__init(&p->point);
    qdrant__point_id__init(&p->id);
    p->id.point_id_options_case = QDRANT__POINT_ID__POINT_ID_OPTIONS_NUM;
    p->id.num = UINT64_MAX;
    p->point.id = &p->id;
    add_vector(p);
    add_payload(p);
}

static void a_point_reaches_the_cluster_whole(void **state)
{
    (void)state;
    static char keyword[] = "k";
    struct bench *b = start(false);
    struct sample_point sample;
    Qdrant__PointStruct *points[] = {&sample.point};
    Qdrant__ShardKey key = QDRANT__SHARD_KEY__INIT;
    Qdrant__ShardKey *keys[] = {&key};
    Qdrant__ShardKeySelector selector = QDRANT__SHARD_KEY_SELECTOR__INIT;
    Qdrant__UpsertPoints m = QDRANT__UPSERT_POINTS__INIT;
    sample_point_init(&sample);
    key.key_case = QDRANT__SHARD_KEY__KEY_KEYWORD;
    key.keyword = keyword;
    selector.n_shard_keys = 1;
    selector.shard_keys = keys;
    m.collection_name = c_name;
    m.n_points = 1;
    m.points = points;
    m.shard_key_selector = &selector;
    fake_answers("{\"operation_id\":3,\"status\":\"completed\"}");
    Qdrant__PointsOperationResponse *r = (void *)good(
        b, "/qdrant.Points/Upsert", &m.base, &qdrant__points_operation_response__descriptor);
    assert_int_equal(r->result->operation_id, 3);
    assert_int_equal(r->result->status, QDRANT__UPDATE_STATUS__Completed);
    release(r);
    assert_fake("dr_points_upsert", "c",
                "{\"points\":[{\"id\":\"18446744073709551615\",\"payload\":{\"f\":[\"t\xC3\xA9\"]},"
                "\"vector\":[0.5,-1.0]}],\"shard_key\":[\"k\"]}");
    end(b);
}

static void a_vector_that_is_not_a_number_is_refused(void **state)
{
    (void)state;
    struct bench *b = start(false);
    struct sample_point sample;
    Qdrant__PointStruct *points[] = {&sample.point};
    Qdrant__UpsertPoints m = QDRANT__UPSERT_POINTS__INIT;
    sample_point_init(&sample);
    sample.data[0] = (float)(0.0 / 0.0);
    m.collection_name = c_name;
    m.n_points = 1;
    m.points = points;
    bad(b, "/qdrant.Points/Upsert", nullptr, &m.base, GRPC_STATUS_INVALID_ARGUMENT,
        "Format error in body: ");
    end(b);
}

static void points_come_back_whole(void **state)
{
    struct bench *b = start(false);
    Qdrant__PointId id = QDRANT__POINT_ID__INIT;
    Qdrant__PointId *ids[] = {&id};
    Qdrant__GetPoints m = QDRANT__GET_POINTS__INIT;
    (void)state;
    id.point_id_options_case = QDRANT__POINT_ID__POINT_ID_OPTIONS_NUM;
    id.num = 5;
    m.collection_name = c_name;
    m.n_ids = 1;
    m.ids = ids;
    fake_answers("[{\"id\":5,\"payload\":{\"n\":{\"a\":[1,2.5,null,true]}},\"vector\":[1,2],"
                 "\"shard_key\":7},{\"id\":\"550e8400-e29b-41d4-a716-446655440000\",\"payload\":"
                 "{},\"vector\":{\"v\":{\"indices\":[1],\"values\":[0.25]}}}]");
    Qdrant__GetResponse *r =
        (void *)good(b, "/qdrant.Points/Get", &m.base, &qdrant__get_response__descriptor);
    assert_fake("dr_points_get", "c", "{\"ids\":[5]}");
    assert_int_equal(r->n_result, 2);
    assert_int_equal(r->result[0]->id->num, 5);
    const Qdrant__Value *n = r->result[0]->payload[0]->value;
    assert_int_equal(n->kind_case, QDRANT__VALUE__KIND_STRUCT_VALUE);
    const Qdrant__ListValue *list = n->struct_value->fields[0]->value->list_value;
    assert_int_equal(list->n_values, 4);
    assert_int_equal(list->values[0]->integer_value, 1);
    assert_true(list->values[1]->double_value == 2.5);
    assert_int_equal(list->values[2]->kind_case, QDRANT__VALUE__KIND_NULL_VALUE);
    assert_true(list->values[3]->bool_value);
    assert_int_equal(r->result[0]->vectors->vector->dense->n_data, 2);
    assert_int_equal(r->result[0]->shard_key->number, 7);
    assert_string_equal(r->result[1]->id->uuid, "550e8400-e29b-41d4-a716-446655440000");
    const Qdrant__NamedVectors__VectorsEntry *named = r->result[1]->vectors->vectors->vectors[0];
    assert_string_equal(named->key, "v");
    assert_int_equal(named->value->sparse->indices[0], 1);
    release(r);
    end(b);
}

static void a_scroll_has_a_next_offset_until_its_last_page(void **state)
{
    (void)state;
    struct bench *b = start(false);
    Qdrant__ScrollPoints scroll = QDRANT__SCROLL_POINTS__INIT;
    scroll.collection_name = c_name;
    scroll.has_limit = 1;
    scroll.limit = 2;
    fake_answers("{\"points\":[{\"id\":1}],\"next_page_offset\":9}");
    Qdrant__ScrollResponse *s = (void *)good(b, "/qdrant.Points/Scroll", &scroll.base,
                                             &qdrant__scroll_response__descriptor);
    assert_int_equal(s->next_page_offset->num, 9);
    assert_int_equal(s->n_result, 1);
    release(s);
    fake_answers("{\"points\":[],\"next_page_offset\":null}");
    s = (void *)good(b, "/qdrant.Points/Scroll", &scroll.base,
                     &qdrant__scroll_response__descriptor);
    assert_null(s->next_page_offset);
    release(s);
    end(b);
}

static void the_count_of_points_comes_back(void **state)
{
    (void)state;
    struct bench *b = start(false);
    Qdrant__CountPoints count = QDRANT__COUNT_POINTS__INIT;
    count.collection_name = c_name;
    fake_answers("{\"count\":42}");
    Qdrant__CountResponse *k =
        (void *)good(b, "/qdrant.Points/Count", &count.base, &qdrant__count_response__descriptor);
    assert_int_equal(k->result->count, 42);
    release(k);
    end(b);
}

static void points_are_deleted_by_id_but_never_by_a_filter(void **state)
{
    uint8_t condition[] = {0x0a, 0x00};
    ProtobufCBinaryData must = {.len = sizeof condition, .data = condition};
    struct bench *b = start(false);
    Qdrant__Filter filter = QDRANT__FILTER__INIT;
    Qdrant__PointsSelector selector = QDRANT__POINTS_SELECTOR__INIT;
    Qdrant__DeletePoints m = QDRANT__DELETE_POINTS__INIT;
    Qdrant__PointId id = QDRANT__POINT_ID__INIT;
    Qdrant__PointId *ids[] = {&id};
    Qdrant__PointsIdsList list = QDRANT__POINTS_IDS_LIST__INIT;
    (void)state;
    m.collection_name = c_name;
    m.points = &selector;
    selector.points_selector_one_of_case = QDRANT__POINTS_SELECTOR__POINTS_SELECTOR_ONE_OF_FILTER;
    selector.filter = &filter;
    filter.n_must = 1;
    filter.must = &must;
    bad(b, "/qdrant.Points/Delete", nullptr, &m.base, GRPC_STATUS_INVALID_ARGUMENT,
        "Validation error in body: [filter");
    filter.n_must = 0; /* it would select everything */
    bad(b, "/qdrant.Points/Delete", nullptr, &m.base, GRPC_STATUS_INVALID_ARGUMENT, "");
    assert_int_equal(fake.calls, 0);
    id.point_id_options_case = QDRANT__POINT_ID__POINT_ID_OPTIONS_NUM;
    id.num = 3;
    list.n_ids = 1;
    list.ids = ids;
    selector.points_selector_one_of_case = QDRANT__POINTS_SELECTOR__POINTS_SELECTOR_ONE_OF_POINTS;
    selector.points = &list;
    fake_answers("{\"operation_id\":1,\"status\":\"completed\"}");
    release(
        good(b, "/qdrant.Points/Delete", &m.base, &qdrant__points_operation_response__descriptor));
    assert_fake("dr_points_delete", "c", "{\"points\":[3]}");
    end(b);
}

/* --- the door --------------------------------------------------------------------------------- */

static void each_class_of_failure_has_its_status(void **state)
{
    static const struct {
        enum dr_cluster_class class;
        int status;
    } codes[] = {
        {DR_CLASS_BAD_INPUT, GRPC_STATUS_INVALID_ARGUMENT},
        {DR_CLASS_BAD_REQUEST, GRPC_STATUS_INVALID_ARGUMENT},
        {DR_CLASS_EXISTS, GRPC_STATUS_ALREADY_EXISTS},
        {DR_CLASS_NOT_FOUND, GRPC_STATUS_NOT_FOUND},
        {DR_CLASS_FORBIDDEN, GRPC_STATUS_PERMISSION_DENIED},
        {DR_CLASS_STANDALONE, GRPC_STATUS_UNIMPLEMENTED},
        {DR_CLASS_TIMEOUT, GRPC_STATUS_DEADLINE_EXCEEDED},
        {DR_CLASS_SERVICE, GRPC_STATUS_INTERNAL},
        {DR_CLASS_UNAVAILABLE, GRPC_STATUS_UNAVAILABLE},
    };
    struct bench *b = start(false);
    Qdrant__ListCollectionsRequest m = QDRANT__LIST_COLLECTIONS_REQUEST__INIT;
    (void)state;
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        fake_fails(codes[i].class, "the reason");
        bad(b, "/qdrant.Collections/List", nullptr, &m.base, codes[i].status, "the reason");
    }
    bad(b, "/qdrant.Collections/Nothing", nullptr, &m.base, GRPC_STATUS_UNIMPLEMENTED,
        "*/qdrant.Collections/Nothing");
    end(b);
}

static void a_call_needs_a_token_with_its_role(void **state)
{
    struct bench *b = start(true);
    Qdrant__ListCollectionsRequest m = QDRANT__LIST_COLLECTIONS_REQUEST__INIT;
    (void)state;
    bad(b, "/qdrant.Collections/List", nullptr, &m.base, GRPC_STATUS_UNAUTHENTICATED, "");
    bad(b, "/qdrant.Collections/List", "wrong-0123456789abcdef", &m.base,
        GRPC_STATUS_UNAUTHENTICATED, "");
    bad(b, "/qdrant.Collections/Delete", READER, &m.base, GRPC_STATUS_PERMISSION_DENIED,
        "Forbidden: ");
    assert_int_equal(fake.calls, 0);
    fake_answers("{\"collections\":[]}");
    struct result r = send_message(b, "/qdrant.Collections/List", READER, &m.base, false);
    assert_int_equal(r.status, GRPC_STATUS_OK);
    free(r.data);
    end(b);
}

static void the_health_check_needs_no_token(void **state)
{
    (void)state;
    struct bench *b = start(true);
    Qdrant__HealthCheckRequest health = QDRANT__HEALTH_CHECK_REQUEST__INIT;
    Qdrant__HealthCheckReply *h = (void *)good(b, "/qdrant.Qdrant/HealthCheck", &health.base,
                                               &qdrant__health_check_reply__descriptor);
    assert_string_equal(h->title, "drover");
    release(h);
    end(b);
}

/* The catalog's calls have no marks in management/access, so they must not take a place. */
static void assert_names_no_place(const ProtobufCMessageDescriptor *m, unsigned depth)
{
    static const char *const words[] = {"url", "uri", "path", "file", "location", "host", "env"};
    for (const ProtobufCFieldDescriptor *f = m->fields;
         depth < 8 && f != nullptr && f < m->fields + m->n_fields; f++) {
        if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
            assert_names_no_place(f->descriptor, depth + 1);
        }
        for (size_t i = 0; f->type == PROTOBUF_C_TYPE_STRING && i < sizeof words / sizeof words[0];
             i++) {
            assert_null(strstr(f->name, words[i]));
        }
    }
}

static void no_call_takes_a_url_or_a_path(void **state)
{
    (void)state;
    const struct dr_grpc_method *m;
    for (size_t i = 0; (m = dr_grpc_method_at(i)) != nullptr; i++) {
        assert_names_no_place(m->request, 0);
    }
}

static void every_call_needs_its_role(void **state)
{
    static const char *const tokens[] = {nullptr, READER, OPERATOR};
    struct bench *b = start(true);
    const struct dr_grpc_method *m;
    (void)state;
    for (size_t i = 0; (m = dr_grpc_method_at(i)) != nullptr; i++) {
        assert_true(m->role <= DR_ROLE_ADMIN && (m->role != DR_ROLE_NONE || m->verb == nullptr));
        for (unsigned role = DR_ROLE_NONE; role < m->role && role < DR_ROLE_ADMIN; role++) {
            struct result r = send_bytes(b, m->path, tokens[role], (const uint8_t *)"", 0, false);
            assert_int_equal(r.status, role == DR_ROLE_NONE ? GRPC_STATUS_UNAUTHENTICATED
                                                            : GRPC_STATUS_PERMISSION_DENIED);
            free(r.data);
        }
    }
    assert_int_equal(fake.calls, 0);
    end(b);
}

static void without_tokens_only_own_names_are_answered(void **state)
{
    static const struct {
        const char *authority;
        bool with_tokens;
        int status;
    } rows[] = {
        {"localhost:1", false, GRPC_STATUS_OK},
        {"%5B::1%5D:1", false, GRPC_STATUS_OK},
        {"localhost.other.example", false, GRPC_STATUS_PERMISSION_DENIED},
        {"other.example", true, GRPC_STATUS_OK},
    };
    Qdrant__HealthCheckRequest health = QDRANT__HEALTH_CHECK_REQUEST__INIT;
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bench *b = start(rows[i].with_tokens);
        authority = rows[i].authority;
        struct result r =
            send_message(b, "/qdrant.Qdrant/HealthCheck", nullptr, &health.base, false);
        authority = nullptr;
        assert_int_equal(r.status, rows[i].status);
        free(r.data);
        end(b);
    }
}

static void gzip_messages_are_inflated(void **state)
{
    constexpr int IDS = 20000;
    struct bench *b = start(false);
    Qdrant__PointId id = QDRANT__POINT_ID__INIT;
    Qdrant__PointId **ids = calloc(IDS, sizeof(*ids));
    Qdrant__GetPoints m = QDRANT__GET_POINTS__INIT;
    (void)state;
    assert_non_null(ids);
    id.point_id_options_case = QDRANT__POINT_ID__POINT_ID_OPTIONS_NUM;
    id.num = 1234567;
    for (size_t i = 0; i < IDS; i++) {
        ids[i] = &id;
    }
    m.collection_name = c_name;
    m.n_ids = IDS;
    m.ids = ids;
    fake_answers("[]");
    struct result r = send_message(b, "/qdrant.Points/Get", nullptr, &m.base, true);
    assert_int_equal(r.status, GRPC_STATUS_OK);
    free(r.data);
    assert_int_equal(json_array_size(json_object_get(fake.body, "ids")), IDS);
    free(ids);
    end(b);
}

static void a_malformed_or_missing_message_is_refused(void **state)
{
    static const uint8_t rubbish[] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
    struct bench *b = start(false);
    (void)state;
    struct result r =
        send_bytes(b, "/qdrant.Collections/List", nullptr, rubbish, sizeof rubbish, false);
    assert_int_equal(r.status, GRPC_STATUS_INVALID_ARGUMENT);
    r = send_bytes(b, "/qdrant.Collections/List", nullptr, nullptr, 0, false);
    assert_int_equal(r.status, GRPC_STATUS_INVALID_ARGUMENT);
    assert_int_equal(fake.calls, 0);
    end(b);
}

static void a_deeply_nested_message_is_out_of_bounds(void **state)
{
    (void)state;
    constexpr int LEVELS = 20000;
    /* A list in a list in a list, 20,000 deep, built from the inside out, in a point's payload. */
    size_t room = (size_t)LEVELS * 12;
    uint8_t *data = malloc(room);
    assert_non_null(data);
    size_t at = room;
    for (int level = 0; level < LEVELS; level++) {
        for (int tag = 0; tag < 2; tag++) { /* Value.list_value = 7, ListValue.values = 1 */
            size_t inside = room - at;
            uint8_t length[5];
            size_t used = 0;
            do {
                length[used++] = (uint8_t)((inside & 0x7f) | (inside > 0x7f ? 0x80 : 0));
                inside >>= 7;
            } while (inside > 0);
            at -= used;
            memcpy(data + at, length, used);
            data[--at] = tag == 0 ? 0x0a : 0x3a;
        }
    }
    assert_false(dr_pb_is_bounded(&qdrant__value__descriptor, data + at, room - at));
    free(data);
}

static void a_port_that_is_taken_is_refused(void **state)
{
    struct dr_err err = {};
    char taken[32];
    struct bench *b = start(false);
    struct dr_serve other = b->serve;
    struct dr_api *api = nullptr;
    (void)state;
    (void)snprintf(taken, sizeof taken, "127.0.0.1:%u", (unsigned)dr_api_grpc_port(b->api));
    other.grpc_listen = taken;
    assert_int_equal(dr_api_start(&other, nullptr, &api, &err), DR_IO);
    assert_null(api);
    end(b);
}

static void an_open_address_without_tokens_is_refused(void **state)
{
    (void)state;
    struct dr_err err = {};
    struct bench *b = start(false);
    struct dr_serve other = b->serve;
    struct dr_api *api = nullptr;
    other.grpc_listen = "0.0.0.0:0";
    assert_int_equal(dr_api_start(&other, nullptr, &api, &err), DR_REFUSED);
    assert_non_null(strstr(err.msg, "--grpc-listen"));
    end(b);
}

struct asker {
    const struct bench *b;
    int status;
};

static void *ask_once(void *arg)
{
    struct asker *a = arg;
    Qdrant__ListCollectionsRequest m = QDRANT__LIST_COLLECTIONS_REQUEST__INIT;
    struct result r = send_message(a->b, "/qdrant.Collections/List", nullptr, &m.base, false);
    a->status = r.status;
    free(r.data);
    return nullptr;
}

static void many_at_once_are_all_answered(void **state)
{
    constexpr int ASKERS = 24;
    pthread_t thread[ASKERS];
    struct asker asker[ASKERS];
    struct bench *b = start(false);
    (void)state;
    fake_answers("{\"collections\":[]}");
    for (int i = 0; i < ASKERS; i++) {
        asker[i] = (struct asker){.b = b, .status = -1};
        assert_int_equal(pthread_create(&thread[i], nullptr, ask_once, &asker[i]), 0);
    }
    for (int i = 0; i < ASKERS; i++) {
        assert_int_equal(pthread_join(thread[i], nullptr), 0);
        assert_int_equal(asker[i].status, GRPC_STATUS_OK);
    }
    assert_int_equal(fake.calls, ASKERS);
    end(b);
}

static int set_up(void **state)
{
    (void)state;
    grpc_init();
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    grpc_shutdown_blocking();
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_collection_is_created_with_the_settings_of_its_message),
        cmocka_unit_test(the_settings_of_a_collection_come_back),
        cmocka_unit_test(the_shards_of_a_collection_come_back),
        cmocka_unit_test(shard_keys_come_back_with_their_types),
        cmocka_unit_test(only_a_valid_shard_key_reaches_the_cluster),
        cmocka_unit_test(the_move_of_a_shard_reaches_the_cluster),
        cmocka_unit_test(the_promotion_has_a_call_of_its_own),
        cmocka_unit_test(a_point_reaches_the_cluster_whole),
        cmocka_unit_test(a_vector_that_is_not_a_number_is_refused),
        cmocka_unit_test(points_come_back_whole),
        cmocka_unit_test(a_scroll_has_a_next_offset_until_its_last_page),
        cmocka_unit_test(the_count_of_points_comes_back),
        cmocka_unit_test(points_are_deleted_by_id_but_never_by_a_filter),
        cmocka_unit_test(each_class_of_failure_has_its_status),
        cmocka_unit_test(a_call_needs_a_token_with_its_role),
        cmocka_unit_test(the_health_check_needs_no_token),
        cmocka_unit_test(no_call_takes_a_url_or_a_path),
        cmocka_unit_test(every_call_needs_its_role),
        cmocka_unit_test(without_tokens_only_own_names_are_answered),
        cmocka_unit_test(gzip_messages_are_inflated),
        cmocka_unit_test(a_malformed_or_missing_message_is_refused),
        cmocka_unit_test(a_deeply_nested_message_is_out_of_bounds),
        cmocka_unit_test(a_port_that_is_taken_is_refused),
        cmocka_unit_test(an_open_address_without_tokens_is_refused),
        cmocka_unit_test(many_at_once_are_all_answered),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
