/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and checks the bodies of requests that change points. Pure. What cannot be done is
 * refused, never passed over: a filter that was ignored would delete everything. */
#include <string.h>

#include "collections/points/points.h"

void dr_change_fini(struct point_change *change)
{
    for (size_t i = 0; i < change->count; i++) {
        json_decref(change->op[i].owned_id);
        dr_free(change->op[i].owned_doc);
    }
    dr_free(change->op);
}

static enum dr_code read_id(const json_t *given, const char *where, struct point_op *op,
                            struct dr_err *err)
{
    DR_TRY(dr_point_id_from_json(given, where, &op->id, err));
    op->owned_id = json_incref((json_t *)given);
    return DR_OK;
}

enum dr_code dr_change_make_doc(const json_t *vector, const json_t *payload, struct point_op *op,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *doc = json_object();
    if (payload != nullptr && !json_is_null(payload) && !json_is_object(payload)) {
        return dr_fail(err, DR_INPUT, "payload: expected an object");
    }
    if (vector != nullptr && !json_is_null(vector)) {
        (void)json_object_set(doc, "vector", (json_t *)vector);
    }
    if (payload != nullptr && !json_is_null(payload)) {
        (void)json_object_set(doc, "payload", (json_t *)payload);
    }
    op->owned_doc = dr_json_text(doc);
    op->doc = op->owned_doc;
    if (op->doc == nullptr) {
        return dr_fail_text(err);
    }
    if (strlen(op->doc) > POINT_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "the point has %zu bytes; the limit is %d", strlen(op->doc),
                       POINT_BYTES_MAX);
    }
    return DR_OK;
}

static enum dr_code read_points(const struct dr_collection_info *info, const json_t *list,
                                struct point_op *op, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *p = json_array_get(list, i);
        if (!json_is_object(p) || json_object_get(p, "id") == nullptr) {
            return dr_fail(err, DR_INPUT, "points[%zu]: expected an object with an id", i);
        }
        DR_TRY(read_id(json_object_get(p, "id"), "points: id", &op[i], err));
        DR_TRY(dr_vectors_check(info, json_object_get(p, "vector"), err));
        DR_TRY(dr_change_make_doc(json_object_get(p, "vector"), json_object_get(p, "payload"),
                                  &op[i], err));
    }
    return DR_OK;
}

/* Columns instead of rows. Named vectors come as an object of lists. */
static enum dr_code batch_vector(const json_t *vectors, size_t i, json_t **out, struct dr_err *err)
{
    *out = nullptr;
    if (vectors == nullptr || json_is_null(vectors)) {
        return DR_OK;
    }
    if (json_is_array(vectors)) {
        *out = json_incref(json_array_get(vectors, i));
        return *out == nullptr ? dr_fail(err, DR_INPUT, "batch.vectors: shorter than ids") : DR_OK;
    }
    DR_AUTO(json) json_t *named = json_object();
    json_t *from = (json_t *)vectors; /* jansson's iterator only reads through it */
    for (void *at = json_object_iter(from); at != nullptr; at = json_object_iter_next(from, at)) {
        json_t *one = json_array_get(json_object_iter_value(at), i);
        if (one == nullptr) {
            return dr_fail(err, DR_INPUT, "batch.vectors.%.64s: shorter than ids",
                           json_object_iter_key(at));
        }
        DR_TRY(dr_json_set(named, json_object_iter_key(at), json_incref(one), err));
    }
    *out = json_incref(named);
    return DR_OK;
}

static enum dr_code read_batch(const struct dr_collection_info *info, const json_t *batch,
                               struct point_op *op, struct dr_err *err)
{
    const json_t *ids = json_object_get(batch, "ids");
    const json_t *payloads = json_object_get(batch, "payloads");
    if (payloads != nullptr && !json_is_null(payloads) &&
        json_array_size(payloads) != json_array_size(ids)) {
        return dr_fail(err, DR_INPUT, "batch.payloads: expected as many as ids");
    }
    for (size_t i = 0; i < json_array_size(ids); i++) {
        DR_AUTO(json) json_t *vector = nullptr;
        DR_TRY(read_id(json_array_get(ids, i), "batch.ids", &op[i], err));
        DR_TRY(batch_vector(json_object_get(batch, "vectors"), i, &vector, err));
        DR_TRY(dr_vectors_check(info, vector, err));
        DR_TRY(dr_change_make_doc(vector, json_array_get(payloads, i), &op[i], err));
    }
    return DR_OK;
}

/* An edit is tried on an empty document, so that a bad one is refused before any write. */
static enum dr_code read_ids(const struct dr_collection_info *info, const json_t *list,
                             struct point_change *change, struct dr_err *err)
{
    struct point_edit trial = {.info = info, .body = change->body, .doc = json_object()};
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < change->count; i++) {
        trial.point = json_array_get(list, i);
        bool is_record = change->edit != nullptr && json_is_object(trial.point);
        rc = read_id(is_record ? json_object_get(trial.point, "id") : trial.point, "points",
                     &change->op[i], err);
        if (rc == DR_OK && change->edit != nullptr && (i == 0 || is_record)) {
            rc = change->edit(&trial, err);
        }
    }
    json_decref(trial.doc);
    return rc;
}

static enum dr_code refuse_conditions(const json_t *body, struct dr_err *err)
{
    static const char *const filters[] = {"filter", "update_filter"};
    const char *mode = dr_json_get_text(body, "update_mode");
    for (size_t i = 0; i < sizeof filters / sizeof filters[0]; i++) {
        const json_t *filter = json_object_get(body, filters[i]);
        if (filter != nullptr && !json_is_null(filter)) {
            return dr_fail(err, DR_INPUT, "%s: filters are not supported; name points by their ids",
                           filters[i]);
        }
    }
    if (mode != nullptr && strcmp(mode, "upsert") != 0) {
        return dr_fail(err, DR_INPUT, "update_mode: only `upsert` is supported");
    }
    return DR_OK;
}

enum dr_code dr_change_read(const struct dr_collection_info *info, const json_t *operation,
                            struct point_change *out, struct dr_err *err)
{
    const char *name = json_object_size(operation) == 1
                           ? json_object_iter_key(json_object_iter((json_t *)operation))
                           : "";
    bool is_upsert = strcmp(name, "upsert") == 0;
    *out =
        (struct point_change){.body = json_object_get(operation, name), .edit = dr_edit_find(name)};
    if (!is_upsert && out->edit == nullptr && strcmp(name, "delete") != 0) {
        return dr_fail(err, DR_INPUT, "operations: each must name exactly one known operation");
    }
    if (refuse_conditions(out->body, err) != DR_OK) {
        return DR_INPUT;
    }
    const json_t *batch = is_upsert ? json_object_get(out->body, "batch") : nullptr;
    const json_t *list =
        batch != nullptr ? json_object_get(batch, "ids") : json_object_get(out->body, "points");
    size_t count = json_array_size(list);
    if (count == 0 || count > POINTS_IDS_MAX) {
        return dr_fail(err, DR_INPUT, "%s: expected a list of 1 to %d",
                       batch != nullptr ? "batch.ids" : "points", POINTS_IDS_MAX);
    }
    out->op = dr_calloc(count, sizeof *out->op);
    out->count = count;
    if (batch != nullptr) {
        return read_batch(info, batch, out->op, err);
    }
    return is_upsert ? read_points(info, list, out->op, err) : read_ids(info, list, out, err);
}
