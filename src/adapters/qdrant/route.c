/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the shard key that an archived point's tenant has got since. Qdrant does not record which
 * field decides. Unless drover's reshard tells, a key is a tenant's if a sample of its points have
 * the key's name in one field. Runs on the store's
 * thread. */
#include <string.h>

#include "adapters/qdrant/qdrant_private.h"

constexpr int SAMPLE_POINTS = 32;
constexpr int SAMPLE_KEYS = 8;
constexpr int DEPTH_MAX = 16;

/* Sets found[path] to each value below `value` that names one of the router's keys, or the former
 * one. A list of one is its value. */
static bool find_names(struct dr_json_span value, const char *path, int depth,
                       const struct qdrant_router *r, json_t *found)
{
    struct dr_json_span name, inner, second;
    bool is_whole = true;
    if (value.at == nullptr || depth > DEPTH_MAX) {
        return true;
    }
    if (value.at[0] == '[') {
        return !dr_json_scan_next(&value, nullptr, &inner) ||
               dr_json_scan_next(&value, nullptr, &second) ||
               find_names(inner, path, depth + 1, r, found);
    }
    if (value.at[0] != '{') {
        return (json_object_getn(r->keys, value.at, value.len) == nullptr &&
                !dr_json_span_equals(value, r->former_key)) ||
               json_object_set_new_nocheck(found, path, json_stringn(value.at, value.len)) == 0;
    }
    while (is_whole && dr_json_scan_next(&value, &name, &inner)) {
        char *longer = dr_asprintf("%s%s%.*s", path, depth > 0 ? "." : "", (int)name.len, name.at);
        is_whole = find_names(inner, longer, depth + 1, r, found);
        dr_free(longer);
    }
    return is_whole;
}

struct sample {
    const struct qdrant_router *router;
    json_t *shared; /* what find_names gives for all points so far; NULL before the first */
    unsigned count;
    bool has_failed;
};

static bool see_point(void *arg, struct dr_json_span point)
{
    struct sample *s = arg;
    json_t *own = json_object(), *name = nullptr;
    const char *path = nullptr;
    void *next = nullptr;
    s->has_failed |= !find_names(dr_json_scan_member(point, "payload"), "", 0, s->router, own);
    json_object_foreach_safe(own, next, path, name)
    {
        if (s->shared != nullptr && !json_equal(name, json_object_get(s->shared, path))) {
            (void)json_object_del(own, path);
        }
    }
    json_decref(s->shared);
    s->shared = own;
    return ++s->count < SAMPLE_POINTS;
}

/* Keeps the result in r->keys; null for a key without points. */
static enum dr_code sample_key(const struct qdrant_router *r, struct dr_json_span key,
                               struct dr_err *err)
{
    struct sample s = {.router = r};
    const struct dr_qdrant_walk w = {.collection = r->collection,
                                     .key = key,
                                     .page_points = SAMPLE_POINTS,
                                     .with_payload = true,
                                     .visit = see_point,
                                     .arg = &s};
    const enum dr_code rc = dr_qdrant_walk(r->client, &w, err);
    return json_object_set_new(r->keys, key.at, s.shared != nullptr ? s.shared : json_null()) !=
                       0 ||
                   s.has_failed
               ? dr_fail_text(err)
               : rc;
}

static bool is_tenant_index(const json_t *indexes, const char *path)
{
    const json_t *params = json_object_get(json_object_get(indexes, path), "params");
    return dr_json_get_flag(params, "is_tenant");
}

/* Whether the field's index, or the points of another new key, show that it names the tenant. */
static enum dr_code ask_tenant_field(const struct qdrant_router *r, const char *path, bool *out,
                                     struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    void *entry = json_object_iter(r->keys);
    *out = is_tenant_index(r->indexes, path);
    for (int i = 0; rc == DR_OK && !*out && entry != nullptr && i < SAMPLE_KEYS; i++) {
        const struct dr_json_span key = {json_object_iter_key(entry),
                                         json_object_iter_key_len(entry)};
        rc = json_is_true(json_object_iter_value(entry)) ? sample_key(r, key, err) : DR_OK;
        const char *name = dr_json_get_text(json_object_iter_value(entry), path);
        *out = name != nullptr && dr_json_span_is(key, name);
        entry = json_object_iter_next(r->keys, entry);
    }
    return rc;
}

enum agreement { AGREES, IS_UNCLEAR, STAYS };

/* A key's points may have its name in several fields, such as tenant and author. Any of them can be
 * the one that decides, unless one has an index with is_tenant, or the name of the point's former
 * key. */
static enum agreement compare_fields(const struct qdrant_router *r, json_t *shared,
                                     const json_t *name, const json_t *found)
{
    enum agreement result = AGREES;
    DR_JSON_MEMBERS (path, value, shared) {
        const json_t *own = json_object_get(found, path);
        if (json_equal(value, name) && is_tenant_index(r->indexes, path)) {
            return json_equal(own, name) ? AGREES : STAYS;
        }
        if (json_equal(value, name) && !json_equal(own, name) && result != STAYS) {
            result = own != nullptr && dr_json_span_is(r->former_key, json_string_value(own))
                         ? STAYS
                         : IS_UNCLEAR;
        }
    }
    return result;
}

/* Whether the point belongs under `named`, which it has at `path`; or whether it only may. */
static enum dr_code weigh(const struct qdrant_router *r, const json_t *found, const char *path,
                          struct dr_json_span named, enum agreement *out, struct dr_err *err)
{
    const json_t *name = json_object_get(found, path);
    enum dr_code rc = dr_json_get_flag(r->keys, named.at) ? sample_key(r, named, err) : DR_OK;
    json_t *shared = json_object_get(r->keys, named.at);
    bool is_known = false;
    *out = json_equal(json_object_get(shared, path), name) ? compare_fields(r, shared, name, found)
                                                           : STAYS;
    DR_TRY(rc);
    if (json_is_null(shared) && r->are_new) {
        rc = ask_tenant_field(r, path, &is_known, err);
        /* Any field may happen to hold the number of an empty key. */
        *out = is_known                      ? AGREES
               : r->former_key.at != nullptr ? STAYS
               : named.at[0] == '"'          ? AGREES
                                             : IS_UNCLEAR;
    }
    return rc;
}

enum dr_code qdrant_route(const struct qdrant_router *r, struct dr_json_span point,
                          struct dr_json_span *key, struct dr_err *err)
{
    const struct dr_json_span absent = {}, payload = dr_json_scan_member(point, "payload");
    const char *path = nullptr, *chosen = nullptr;
    bool is_unclear = false;
    if (json_object_size(r->keys) == 0) {
        return DR_OK;
    }
    json_t *found = json_object(), *name = nullptr;
    enum dr_code rc = find_names(payload, "", 0, r, found) ? DR_OK : dr_fail_text(err);
    json_object_foreach(found, path, name)
    {
        void *entry = json_object_iter_at(r->keys, json_string_value(name));
        if (rc != DR_OK || entry == nullptr ||
            (r->field != nullptr && strcmp(path, r->field) != 0)) {
            continue;
        }
        const struct dr_json_span named = {json_object_iter_key(entry), json_string_length(name)};
        enum agreement agreement = AGREES;
        rc = r->field != nullptr ? DR_OK : weigh(r, found, path, named, &agreement, err);
        if (agreement != STAYS) {
            is_unclear |= agreement == IS_UNCLEAR || (chosen != nullptr && chosen != named.at);
            chosen = named.at;
            *key = is_unclear ? absent : named;
        }
    }
    json_decref(found);
    return rc;
}
