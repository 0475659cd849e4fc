/* SPDX-License-Identifier: Apache-2.0 */
/* Counts and samples points, and shows that the ring still leads to them. Blocks. */
#include "jobs/qdrant/promote/promote_private.h"

#include <inttypes.h>
#include <string.h>

#include "adapters/qdrant/collection.h"
#include "base/json_build.h"

constexpr int SAMPLE_POINTS = 1000;

/* An id above 2^63 - 1 is held as a string of digits, and must be sent as a number. */
static void add_ids(struct dr_str *out, const char *name, const json_t *ids)
{
    dr_str_addf(out, ",\"%s\":[", name);
    for (size_t i = 0; i < json_array_size(ids); i++) {
        uint64_t number = 0;
        const json_t *id = json_array_get(ids, i);
        dr_str_add(out, i > 0 ? "," : "");
        if (json_is_string(id) && dr_parse_u64(json_string_value(id), &number)) {
            dr_str_addf(out, "%" PRIu64, number);
        } else {
            dr_json_append(out, id);
        }
    }
    dr_str_addc(out, ']');
}

/* Completes the open object `body` with the key (may be NULL), sends it and releases it. */
static enum dr_code post(struct dr_qdrant *client, const char *name, const char *path,
                         const json_t *key, struct dr_str *body, json_t **out, struct dr_err *err)
{
    if (key != nullptr) {
        dr_str_add(body, ",\"shard_key\":");
        dr_json_append(body, key);
    }
    dr_str_addc(body, '}');
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = name, .path = path, .body = dr_str_text(body)};
    enum dr_code rc = dr_qdrant_ask(client, &call, out, err);
    dr_str_fini(body);
    return rc;
}

static enum dr_code count(struct dr_qdrant *client, const char *name, const json_t *key,
                          json_int_t *out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    uint64_t points = 0;
    if (key != nullptr) {
        dr_json_append(&text, key);
    }
    enum dr_code rc = dr_qdrant_count(client, name, (struct dr_json_span){},
                                      (struct dr_json_span){text.data, text.len}, &points, err);
    *out = (json_int_t)points;
    return rc;
}

enum dr_code promote_sample_points(struct dr_qdrant *client, const char *name, const json_t *key,
                                   json_t **out, struct dr_err *err)
{
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection c = {};
    struct dr_str body = {};
    DR_AUTO(json) json_t *page = nullptr;
    json_int_t points = 0;
    DR_TRY(dr_qdrant_describe(client, name, &c, err));
    DR_TRY(count(client, name, key, &points, err));
    dr_str_addf(&body, "{\"limit\":%" PRIu64 ",\"with_payload\":false",
                c.batch_points < SAMPLE_POINTS ? c.batch_points : (uint64_t)SAMPLE_POINTS);
    DR_TRY(post(client, name, "/points/scroll", key, &body, &page, err));
    const json_t *found = json_object_get(page, "points");
    json_t *ids = json_array();
    for (size_t i = 0; i < json_array_size(found); i++) {
        dr_json_push(&ids, json_incref(json_object_get(json_array_get(found, i), "id")));
    }
    *out = json_pack("{s:I, s:o}", "points", points, "sample", ids);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code read_sample(struct dr_qdrant *client, const struct promote_question *q,
                                const json_t *ids, struct dr_err *err)
{
    struct dr_str body = {};
    DR_AUTO(json) json_t *found = nullptr;
    dr_str_add(&body, "{\"with_payload\":false");
    add_ids(&body, "ids", ids);
    DR_TRY(post(client, q->name, "/points", q->key, &body, &found, err));
    if (json_array_size(found) != json_array_size(ids)) {
        return dr_fail(err, DR_REFUSED, "only %zu of %zu sampled points are found under the key",
                       json_array_size(found), json_array_size(ids));
    }
    return DR_OK;
}

/* Reads go to all shards, but a write goes where the ring says, and Qdrant refuses it if the point
 * is not there. Adding an empty payload proves that, and cannot undo somebody else's write. */
static enum dr_code write_sample(struct dr_qdrant *client, const struct promote_question *q,
                                 const json_t *ids, struct dr_err *err)
{
    struct dr_str body = {};
    DR_AUTO(json) json_t *result = nullptr;
    dr_str_add(&body, "{\"payload\":{}");
    add_ids(&body, "points", ids);
    enum dr_code rc =
        post(client, q->name, "/points/payload?wait=true", q->key, &body, &result, err);
    if (rc == DR_NOT_FOUND) {
        dr_wrap(err, "a write does not reach the shard that holds its point");
        return err->code = DR_REFUSED;
    }
    DR_TRY(rc);
    return strcmp(dr_json_get_string(result, "status"), "completed") == 0
               ? DR_OK
               : dr_fail(err, DR_UNREACHABLE,
                         "the write to the sample has not completed; try again");
}

/* Under a rate limit, the whole sample through each peer would keep the writers waiting for long.
 */
static enum dr_code fit_sample(struct dr_qdrant *client, const struct promote_question *q,
                               json_t *ids, struct dr_err *err)
{
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection c = {};
    enum dr_code rc = dr_qdrant_describe(client, q->name, &c, err);
    const bool has_rate = dr_json_get_integer(c.strict, "write_rate_limit") > 0 ||
                          dr_json_get_integer(c.strict, "read_rate_limit") > 0;
    while (has_rate && json_array_size(ids) > 1 &&
           json_array_size(ids) * json_array_size(q->urls) > c.batch_points) {
        (void)json_array_remove(ids, json_array_size(ids) - 1);
    }
    return rc;
}

enum dr_code promote_verify_points(struct dr_qdrant *client, const struct promote_question *q,
                                   json_t *expected, struct dr_err *err)
{
    json_t *ids = json_object_get(expected, "sample");
    json_int_t points = 0;
    DR_TRY(fit_sample(client, q, ids, err));
    if (json_array_size(ids) > 0) {
        DR_TRY(read_sample(client, q, ids, err));
    }
    if (json_array_size(ids) > 0 && !q->is_dry_run) {
        DR_TRY(write_sample(client, q, ids, err));
    }
    DR_TRY(count(client, q->name, q->key, &points, err));
    if (points != dr_json_get_integer(expected, "points")) {
        return dr_fail(err, DR_REFUSED,
                       "the key has %lld points instead of %lld; this comparison needs the writers "
                       "to be stopped",
                       points, dr_json_get_integer(expected, "points"));
    }
    return DR_OK;
}
