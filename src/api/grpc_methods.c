/* SPDX-License-Identifier: Apache-2.0 */
/* The table of gRPC calls. Each row names the request, its REST body, the handler and the
 * response. */
#ifdef DROVER_GRPC
#include "api/grpc_private.h"

#include <stdio.h>
#include <string.h>

#include <grpc/status.h>

#include <api_proto/collections.pb-c.h>
#include <api_proto/drover_sharding.pb-c.h>
#include <api_proto/points.pb-c.h>
#include <api_proto/qdrant.pb-c.h>

#include "base/json_build.h"
#include "base/mem.h"

/* --- bodies --- */

struct rename {
    const char *from, *to;
};

/* A copy with some keys under other names. */
static json_t *copy_renamed(const json_t *request, const struct rename *renames)
{
    json_t *body = json_copy((json_t *)(uintptr_t)request); /* NOLINT: it is only read */
    for (; body != nullptr && renames->from != nullptr; renames++) {
        json_t *value = json_object_get(body, renames->from);
        if (value != nullptr) {
            dr_json_put(&body, renames->to, json_incref(value));
        }
        (void)json_object_del(body, renames->from);
    }
    (void)json_object_del(body, "collection_name");
    (void)json_object_del(body, "timeout");
    return body;
}

static json_t *body_plain(const json_t *request)
{
    static const struct rename none[] = {{nullptr, nullptr}};
    return copy_renamed(request, none);
}

static json_t *body_collection(const json_t *request)
{
    static const struct rename renames[] = {{"vectors_config", "vectors"}, {nullptr, nullptr}};
    json_t *body = copy_renamed(request, renames);
    if (json_object_size(json_object_get(body, "metadata")) == 0) {
        (void)json_object_del(body, "metadata");
    }
    json_t *sparse = json_object_get(json_object_get(request, "sparse_vectors_config"), "map");
    if (sparse != nullptr) {
        (void)json_object_del(body, "sparse_vectors_config");
        dr_json_put(&body, "sparse_vectors", json_incref(sparse));
    }
    return body;
}

static json_t *body_setup(const json_t *request)
{
    static const struct rename renames[] = {{"create_shard_key", "create_sharding_key"},
                                            {"delete_shard_key", "drop_sharding_key"},
                                            {nullptr, nullptr}};
    json_t *body = copy_renamed(request, renames);
    json_t *create = json_object_get(body, "create_sharding_key");
    if (dr_json_get_length(create, "placement") == 0) {
        (void)json_object_del(
            create, "placement"); /* protobuf cannot tell an empty list from a missing one */
    }
    return body;
}

/* The message inside; an empty object when there is none, which lacks the key. */
static json_t *body_key(const json_t *request)
{
    json_t *inner = json_object_get(request, "request");
    json_t *body = inner != nullptr ? json_copy(inner) : json_object();
    if (dr_json_get_length(body, "placement") == 0) {
        (void)json_object_del(body, "placement");
    }
    return body;
}

static json_t *body_points(const json_t *request)
{
    static const struct rename renames[] = {
        {"shard_key_selector", "shard_key"}, {"with_vectors", "with_vector"}, {nullptr, nullptr}};
    return copy_renamed(request, renames);
}

/* Flattens the selectors: {"points": {"ids": [...]}} or {"filter": ...}, and {"names": [...]}. */
static json_t *body_change(const json_t *request)
{
    json_t *body = body_points(request);
    const char *key =
        json_is_object(json_object_get(request, "points")) ? "points" : "points_selector";
    const json_t *selector = json_object_get(request, key);
    json_t *flat = json_pack("{s:O*, s:O*, s:O*}", "points",
                             json_object_get(json_object_get(selector, "points"), "ids"), "filter",
                             json_object_get(selector, "filter"), "vector",
                             json_object_get(json_object_get(request, "vectors"), "names"));
    (void)json_object_del(body, key);
    if (json_object_update_new(body, flat) != 0) {
        json_decref(body);
        return nullptr;
    }
    return body;
}

static json_t *body_batch(const json_t *request)
{
    const json_t *given = json_object_get(request, "operations");
    json_t *operations = json_array();
    for (size_t i = 0; i < json_array_size(given); i++) {
        void *only = json_object_iter(json_array_get(given, i));
        json_t *operation = json_object();
        if (only != nullptr) {
            const char *name = json_object_iter_key(only);
            dr_json_put(&operation, strcmp(name, "delete_points") == 0 ? "delete" : name,
                        body_change(json_object_iter_value(only)));
        }
        dr_json_push(&operations, operation);
    }
    return json_pack("{s:o}", "operations", operations);
}

/* The type "field_type_keyword" is "keyword" in REST. */
static json_t *body_index(const json_t *request)
{
    const char *type = dr_json_get_text(request, "field_type");
    const char *last = type == nullptr ? nullptr : strrchr(type, '_');
    return json_pack("{s:O*, s:s*}", "field_name", json_object_get(request, "field_name"),
                     "field_schema", last == nullptr ? nullptr : last + 1);
}

/* --- checks that only messages need --- */

static bool refuse(struct dr_fault *f, const char *text)
{
    f->kind = DR_FAULT_RANGE;
    dr_copy_text(f->text, sizeof f->text, text);
    return false;
}

/* Only the byte counts of a filter's parts are known, which show whether it is empty. */
static bool is_unfiltered(const json_t *body, const char *key, struct dr_fault *f)
{
    static const char *const parts[] = {"should", "must", "must_not", "min_should"};
    const json_t *filter = json_object_get(body, key);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        const json_t *part = json_object_get(filter, parts[i]);
        if (json_array_size(part) > 0 || json_is_integer(part)) {
            return refuse(f, "filter: filters are not supported; name points by their ids");
        }
    }
    return true;
}

static bool check_upsert(const json_t *body, struct dr_fault *f)
{
    return is_unfiltered(body, "update_filter", f) && dr_check_upsert(body, f);
}

static bool check_delete(const json_t *body, struct dr_fault *f)
{
    /* All filters are refused, because even an empty one would select everything. */
    if (json_object_get(body, "filter") != nullptr) {
        return refuse(f, "filter: filters are not supported; name points by their ids");
    }
    return dr_check_points_delete(body, f);
}

static bool check_count(const json_t *body, struct dr_fault *f)
{
    return is_unfiltered(body, "filter", f) && dr_check_count(body, f);
}

static bool check_scroll(const json_t *body, struct dr_fault *f)
{
    if (json_object_get(body, "order_by") != nullptr) {
        return refuse(f, "order_by: not supported; points are ordered by their ids");
    }
    return is_unfiltered(body, "filter", f) && dr_check_scroll(body, f);
}

static bool check_key(const json_t *body, struct dr_fault *f)
{
    if (json_object_size(body) == 0) {
        return refuse(f, "request: empty request");
    }
    return dr_check_create_key(body, f);
}

static bool check_drop(const json_t *body, struct dr_fault *f)
{
    if (json_object_size(body) == 0) {
        return refuse(f, "request: empty request");
    }
    return dr_check_drop_key(body, f);
}

/* --- promoting through Update, for clients that have only Qdrant's own calls --- */

static const json_t *promotion_in(const json_t *body)
{
    return json_object_get(json_object_get(body, "metadata"), "drover.promote_to_custom_sharding");
}

static bool check_update(const json_t *body, struct dr_fault *f)
{
    const json_t *key = promotion_in(body);
    if (key == nullptr) {
        return dr_check_update(body, f);
    }
    if (json_object_size(body) > 1 || json_object_size(json_object_get(body, "metadata")) > 1) {
        return refuse(f, "metadata: a promotion cannot be combined with other changes");
    }
    return json_is_string(key) || json_is_integer(key) ||
           refuse(f, "metadata: a promotion needs the default shard key as its value");
}

static void update_or_promote(struct dr_cluster *c, const struct dr_cluster_caller *who,
                              const char *collection, const json_t *body,
                              struct dr_cluster_reply *reply)
{
    if (promotion_in(body) == nullptr) {
        dr_cluster_update_collection(c, who, collection, body, reply);
        return;
    }
    DR_AUTO(json)
    json_t *op = json_pack("{s:{s:O}}", "promote_to_custom_sharding", "default_shard_key",
                           promotion_in(body));
    dr_api_cluster_op(c, who, collection, op, reply); /* refuses NULL */
}

/* --- answers --- */

static json_t *shape_result(const json_t *result)
{
    return json_pack("{s:O}", "result", result);
}

static json_t *shape_same(const json_t *result)
{
    return json_copy((json_t *)(uintptr_t)result); /* NOLINT: it is only read */
}

static json_t *shape_scroll(const json_t *result)
{
    return json_pack("{s:O?, s:O?}", "result", json_object_get(result, "points"),
                     "next_page_offset", json_object_get(result, "next_page_offset"));
}

static json_t *shape_promote(const json_t *result)
{
    json_t *out = shape_same(result);
    dr_json_put(&out, "result", json_true());
    return out;
}

static json_t *shape_health(const json_t *result)
{
    return json_pack("{s:s, s:s}", "title", DR_CATALOG_API_TITLE, "version",
                     DR_CATALOG_API_VERSION);
}

/* --- the table --- */

#define IN(name) &qdrant__##name##__descriptor
#define COLLECTIONS "/qdrant.Collections/"
#define POINTS "/qdrant.Points/"

static const struct dr_grpc_method methods[] = {
    {COLLECTIONS "Get", DR_ROLE_READ, false, IN(get_collection_info_request),
     IN(get_collection_info_response), dr_cluster_get_collection, nullptr, body_plain,
     shape_result},
    {COLLECTIONS "List", DR_ROLE_READ, false, IN(list_collections_request),
     IN(list_collections_response), dr_cluster_list_collections, nullptr, body_plain, shape_same},
    {COLLECTIONS "Create", DR_ROLE_ADMIN, true, IN(create_collection),
     IN(collection_operation_response), dr_cluster_create_collection, dr_check_create,
     body_collection, shape_result},
    {COLLECTIONS "Update", DR_ROLE_ADMIN, false, IN(update_collection),
     IN(collection_operation_response), update_or_promote, check_update, body_collection,
     shape_result},
    {COLLECTIONS "Delete", DR_ROLE_ADMIN, false, IN(delete_collection),
     IN(collection_operation_response), dr_cluster_delete_collection, nullptr, body_plain,
     shape_result},
    {COLLECTIONS "CollectionClusterInfo", DR_ROLE_READ, false, IN(collection_cluster_info_request),
     IN(collection_cluster_info_response), dr_cluster_collection_cluster, nullptr, body_plain,
     shape_same},
    {COLLECTIONS "CollectionExists", DR_ROLE_READ, false, IN(collection_exists_request),
     IN(collection_exists_response), dr_cluster_collection_exists, nullptr, body_plain,
     shape_result},
    {COLLECTIONS "UpdateCollectionClusterSetup", DR_ROLE_ADMIN, false,
     IN(update_collection_cluster_setup_request), IN(update_collection_cluster_setup_response),
     dr_api_cluster_op, dr_check_cluster_op, body_setup, shape_result},
    {COLLECTIONS "CreateShardKey", DR_ROLE_ADMIN, false, IN(create_shard_key_request),
     IN(create_shard_key_response), dr_cluster_create_key, check_key, body_key, shape_result},
    {COLLECTIONS "DeleteShardKey", DR_ROLE_ADMIN, false, IN(delete_shard_key_request),
     IN(delete_shard_key_response), dr_cluster_drop_key, check_drop, body_key, shape_result},
    {COLLECTIONS "ListShardKeys", DR_ROLE_READ, false, IN(list_shard_keys_request),
     IN(list_shard_keys_response), dr_cluster_list_keys, nullptr, body_plain, shape_same},
    {COLLECTIONS "UpdateAliases", DR_ROLE_ADMIN, false, IN(change_aliases),
     IN(collection_operation_response), dr_cluster_aliases, dr_check_aliases, body_plain,
     shape_result},
    {COLLECTIONS "ListAliases", DR_ROLE_READ, false, IN(list_aliases_request),
     IN(list_aliases_response), dr_cluster_list_aliases, nullptr, body_plain, shape_same},
    {COLLECTIONS "ListCollectionAliases", DR_ROLE_READ, false, IN(list_collection_aliases_request),
     IN(list_aliases_response), dr_cluster_list_aliases, nullptr, body_plain, shape_same},
    {COLLECTIONS "PromoteToCustomSharding", DR_ROLE_ADMIN, false, IN(promote_to_custom_sharding),
     IN(collection_operation_response), dr_cluster_promote, dr_check_promote, body_plain,
     shape_promote},
    {POINTS "Upsert", DR_ROLE_OPERATE, false, IN(upsert_points), IN(points_operation_response),
     dr_points_upsert, check_upsert, body_points, shape_result},
    {POINTS "Delete", DR_ROLE_OPERATE, false, IN(delete_points), IN(points_operation_response),
     dr_points_delete, check_delete, body_change, shape_result},
    {POINTS "SetPayload", DR_ROLE_OPERATE, false, IN(set_payload_points),
     IN(points_operation_response), dr_points_set_payload, nullptr, body_change, shape_result},
    {POINTS "OverwritePayload", DR_ROLE_OPERATE, false, IN(set_payload_points),
     IN(points_operation_response), dr_points_overwrite_payload, nullptr, body_change,
     shape_result},
    {POINTS "DeletePayload", DR_ROLE_OPERATE, false, IN(delete_payload_points),
     IN(points_operation_response), dr_points_delete_payload, nullptr, body_change, shape_result},
    {POINTS "ClearPayload", DR_ROLE_OPERATE, false, IN(clear_payload_points),
     IN(points_operation_response), dr_points_clear_payload, nullptr, body_change, shape_result},
    {POINTS "UpdateVectors", DR_ROLE_OPERATE, false, IN(update_point_vectors),
     IN(points_operation_response), dr_points_update_vectors, nullptr, body_change, shape_result},
    {POINTS "DeleteVectors", DR_ROLE_OPERATE, false, IN(delete_point_vectors),
     IN(points_operation_response), dr_points_delete_vectors, nullptr, body_change, shape_result},
    {POINTS "UpdateBatch", DR_ROLE_OPERATE, false, IN(update_batch_points),
     IN(update_batch_response), dr_points_batch, nullptr, body_batch, shape_result},
    {POINTS "CreateFieldIndex", DR_ROLE_OPERATE, false, IN(create_field_index_collection),
     IN(points_operation_response), dr_cluster_create_index, nullptr, body_index, shape_result},
    {POINTS "DeleteFieldIndex", DR_ROLE_OPERATE, false, IN(delete_field_index_collection),
     IN(points_operation_response), dr_cluster_delete_index, nullptr, body_plain, shape_result},
    {POINTS "Get", DR_ROLE_READ, false, IN(get_points), IN(get_response), dr_points_get,
     dr_check_points_get, body_points, shape_result},
    {POINTS "Count", DR_ROLE_READ, false, IN(count_points), IN(count_response), dr_points_count,
     check_count, body_points, shape_result},
    {POINTS "Scroll", DR_ROLE_READ, false, IN(scroll_points), IN(scroll_response), dr_points_scroll,
     check_scroll, body_points, shape_scroll},
    {"/drover.Sharding/PromoteToCustomSharding", DR_ROLE_ADMIN, false,
     &drover__promote_to_custom_sharding_request__descriptor,
     &drover__promote_to_custom_sharding_response__descriptor, dr_cluster_promote, dr_check_promote,
     body_plain, shape_promote},
    {"/qdrant.Qdrant/HealthCheck", DR_ROLE_NONE, false, IN(health_check_request),
     IN(health_check_reply), nullptr, nullptr, body_plain, shape_health},
};

const struct dr_grpc_method *dr_grpc_method_at(size_t i)
{
    return i < sizeof methods / sizeof methods[0] ? &methods[i] : nullptr;
}

const struct dr_grpc_method *dr_grpc_method_find(const char *path)
{
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        if (strcmp(methods[i].path, path) == 0) {
            return &methods[i];
        }
    }
    return nullptr;
}

/* --- running one --- */

static void fail(struct dr_grpc_outcome *out, int status, const char *prefix, const char *text)
{
    out->status = status;
    (void)snprintf(out->text, sizeof out->text, "%s%s", prefix, text);
}

static void fail_fault(struct dr_grpc_outcome *out, const struct dr_fault *f)
{
    bool is_range = f->kind == DR_FAULT_RANGE;
    out->status = GRPC_STATUS_INVALID_ARGUMENT;
    (void)snprintf(out->text, sizeof out->text, "%s in body: %s%s%s",
                   is_range ? "Validation error" : "Format error", is_range ? "[" : "", f->text,
                   is_range ? "]" : "");
}

static json_t *unpack(const struct dr_grpc_method *m, const uint8_t *data, size_t bytes,
                      struct dr_grpc_outcome *out)
{
    if (!dr_pb_is_bounded(m->request, data, bytes)) {
        fail(out, GRPC_STATUS_INVALID_ARGUMENT, "",
             "Format error in body: the message is invalid, is nested too deeply, or has too many "
             "values for its size");
        return nullptr;
    }
    ProtobufCMessage *message =
        protobuf_c_message_unpack(m->request, dr_pb_allocator(), bytes, data);
    json_t *request = message != nullptr ? dr_pb_to_json(message) : nullptr;
    if (message != nullptr) {
        protobuf_c_message_free_unpacked(message, dr_pb_allocator());
    }
    if (request == nullptr) {
        fail(
            out, GRPC_STATUS_INVALID_ARGUMENT, "",
            "Format error in body: invalid message, invalid UTF-8, or a number that is not finite");
    }
    return request;
}

static void pack(const struct dr_grpc_method *m, json_t *shaped, int64_t begin_us,
                 struct dr_grpc_outcome *out)
{
    double seconds = (double)(dr_mono_us() - begin_us) / 1e6;
    if (shaped == nullptr || json_object_set_new(shaped, "time", json_real(seconds)) != 0) {
        fail(out, GRPC_STATUS_INTERNAL, "Service internal error: ", "out of memory");
        return;
    }
    ProtobufCMessage *message = dr_pb_from_json(m->answer, shaped);
    size_t bytes = message != nullptr ? protobuf_c_message_get_packed_size(message) : 0;
    out->data = message != nullptr ? dr_try_malloc(bytes + 1) : nullptr;
    if (out->data == nullptr) {
        fail(out, GRPC_STATUS_INTERNAL, "Service internal error: ", "out of memory");
    } else {
        out->bytes = protobuf_c_message_pack(message, out->data);
    }
    if (message != nullptr) {
        protobuf_c_message_free_unpacked(message, dr_pb_allocator());
    }
}

/* The request's own timeout, or what the deadline leaves when that is less. */
static bool take_timeout(const json_t *request, uint64_t deadline_ms, uint64_t *out,
                         struct dr_fault *f)
{
    const json_t *timeout = json_object_get(request, "timeout");
    *out = deadline_ms;
    if (timeout == nullptr) {
        return true;
    }
    uint64_t seconds =
        json_is_integer(timeout) ? (uint64_t)json_integer_value(timeout) : UINT64_MAX;
    if (!dr_check_timeout(seconds, f)) {
        return false;
    }
    *out = deadline_ms != 0 && deadline_ms < seconds * 1000 ? deadline_ms : seconds * 1000;
    return true;
}

static bool take_guarantees(const json_t *request, struct dr_cluster_caller *who,
                            struct dr_fault *f)
{
    const json_t *ordering = json_object_get(json_object_get(request, "ordering"), "type");
    const json_t *consistency = json_object_get(request, "read_consistency");
    const json_t *factor = json_object_get(consistency, "factor");
    who->read_factor = (uint64_t)json_integer_value(factor);
    if (!dr_parse_ordering(json_string_value(ordering), who)) {
        return refuse(f, "ordering: expected Weak, Medium or Strong");
    }
    if ((factor != nullptr && who->read_factor == 0) ||
        !dr_parse_consistency(dr_json_get_text(consistency, "type"), who)) {
        return refuse(f,
                      "read_consistency: expected a number of replicas, Majority, Quorum or All");
    }
    return true;
}

static void ask(struct dr_cluster *cluster, const struct dr_grpc_method *m,
                struct dr_cluster_caller *who, uint64_t deadline_ms, const json_t *request,
                struct dr_cluster_reply *reply, struct dr_grpc_outcome *out)
{
    struct dr_fault f = {};
    const char *name = dr_json_get_text(request, "collection_name");
    bool has_name =
        protobuf_c_message_descriptor_get_field_by_name(m->request, "collection_name") != nullptr;
    if (has_name && !dr_check_name(name != nullptr ? name : "", m->is_new_name, &f)) {
        fail_fault(out, &f);
        return;
    }
    DR_AUTO(json) json_t *body = m->body(request);
    if (body == nullptr) {
        fail(out, GRPC_STATUS_INTERNAL, "Service internal error: ", "out of memory");
    } else if (!take_timeout(request, deadline_ms, &who->timeout_ms, &f) ||
               !take_guarantees(request, who, &f) || (m->check != nullptr && !m->check(body, &f))) {
        fail_fault(out, &f);
    } else {
        m->verb(cluster, who, has_name ? name : nullptr, body, reply);
        if (reply->class != DR_CLASS_OK) {
            fail(out, dr_class_grpc(reply->class), "", reply->message);
        }
    }
}

void dr_grpc_run(struct dr_cluster *cluster, const struct dr_grpc_method *m, const char *who,
                 uint64_t timeout_ms, const uint8_t *data, size_t bytes,
                 struct dr_grpc_outcome *out)
{
    struct dr_cluster_reply reply = {};
    struct dr_cluster_caller caller = {.who = who};
    int64_t begin_us = dr_mono_us();
    DR_AUTO(json) json_t *request = unpack(m, data, bytes, out);
    if (request != nullptr && m->verb != nullptr) {
        ask(cluster, m, &caller, timeout_ms, request, &reply, out);
    }
    if (request != nullptr && out->status == GRPC_STATUS_OK) {
        DR_AUTO(json) json_t *shaped = m->shape(reply.result);
        pack(m, shaped, begin_us, out);
    }
    dr_cluster_reply_fini(&reply);
}
#endif
