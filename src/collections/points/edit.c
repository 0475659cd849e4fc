/* SPDX-License-Identifier: Apache-2.0 */
/* The partial updates: what each does to the document of one point. Pure. */
#include <string.h>

#include "collections/points/points.h"

/* --- payloads --- */

static enum dr_code merge_payload(const struct point_edit *e, bool is_overwrite, struct dr_err *err)
{
    struct payload_path path = {};
    json_t *given = json_object_get(e->body, "payload");
    json_t *payload = json_object_get(e->doc, "payload");
    const json_t *key = json_object_get(e->body, "key");
    if (!json_is_object(given)) {
        return dr_fail(err, DR_INPUT, "payload: expected an object");
    }
    if (key != nullptr && !json_is_null(key) &&
        dr_payload_path_parse(json_string_value(key), &path, err) != DR_OK) {
        return DR_INPUT;
    }
    size_t positions = dr_payload_count(payload, path.step);
    if (positions > 1 &&
        positions * json_dumpb(given, nullptr, 0, JSON_COMPACT) > POINT_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "payload: setting it in %zu places exceeds the %d bytes of a point",
                       positions, POINT_BYTES_MAX);
    }
    return dr_json_set(e->doc, "payload", dr_payload_set(payload, path.step, given, is_overwrite),
                       err);
}

static enum dr_code set_payload(const struct point_edit *e, struct dr_err *err)
{
    return merge_payload(e, false, err);
}

static enum dr_code overwrite_payload(const struct point_edit *e, struct dr_err *err)
{
    return merge_payload(e, true, err);
}

static enum dr_code delete_payload(const struct point_edit *e, struct dr_err *err)
{
    const json_t *keys = json_object_get(e->body, "keys");
    if (!json_is_array(keys)) {
        return dr_fail(err, DR_INPUT, "keys: expected a list of payload keys");
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        struct payload_path path;
        if (dr_payload_path_parse(json_string_value(json_array_get(keys, i)), &path, err) !=
            DR_OK) {
            return DR_INPUT;
        }
        const struct path_step *last = path.step;
        while (last[1].kind != PATH_END) {
            last++;
        }
        if (last->kind == PATH_INDEX) { /* a repeated request would delete the next one too */
            return dr_fail(err, DR_INPUT,
                           "keys: one element of an array cannot be deleted; set the whole array");
        }
        dr_payload_delete(json_object_get(e->doc, "payload"), path.step);
    }
    return DR_OK;
}

static enum dr_code clear_payload(const struct point_edit *e, struct dr_err *err)
{
    return dr_json_set(e->doc, "payload", json_object(), err);
}

/* --- vectors --- */

/* A new object of the vectors by name; the unnamed one is under "". */
static json_t *by_name(json_t *vector)
{
    return json_is_object(vector) ? json_copy(vector) : json_pack("{s:O*}", "", vector);
}

static enum dr_code put_vectors(json_t *doc, json_t *named, struct dr_err *err)
{
    json_t *only = json_object_size(named) == 1 ? json_object_get(named, "") : nullptr;
    return dr_json_set(doc, "vector", json_incref(only != nullptr ? only : named), err);
}

static enum dr_code update_vectors(const struct point_edit *e, struct dr_err *err)
{
    json_t *given = json_object_get(e->point, "vector");
    DR_TRY(dr_vectors_check(e->info, given, err));
    DR_AUTO(json) json_t *named = by_name(json_object_get(e->doc, "vector"));
    if (json_object_update_new(named, by_name(given)) != 0) {
        return dr_fail_text(err);
    }
    return put_vectors(e->doc, named, err);
}

static enum dr_code delete_vectors(const struct point_edit *e, struct dr_err *err)
{
    const json_t *names = json_object_get(e->body, "vector");
    if (json_array_size(names) == 0) {
        return dr_fail(err, DR_INPUT, "vector: expected a list of names");
    }
    DR_AUTO(json) json_t *named = by_name(json_object_get(e->doc, "vector"));
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (name == nullptr) {
            return dr_fail(err, DR_INPUT, "vector: expected a list of names");
        }
        DR_TRY(dr_vectors_check_name(e->info, name, err));
        (void)json_object_del(named, name);
    }
    return put_vectors(e->doc, named, err);
}

point_edit_fn *dr_edit_find(const char *name)
{
    static const struct {
        const char *name;
        point_edit_fn *edit;
    } edits[] = {
        {"set_payload", set_payload},       {"overwrite_payload", overwrite_payload},
        {"delete_payload", delete_payload}, {"clear_payload", clear_payload},
        {"update_vectors", update_vectors}, {"delete_vectors", delete_vectors},
    };
    for (size_t i = 0; i < sizeof edits / sizeof edits[0]; i++) {
        if (strcmp(edits[i].name, name) == 0) {
            return edits[i].edit;
        }
    }
    return nullptr;
}
