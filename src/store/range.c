/* SPDX-License-Identifier: Apache-2.0 */
/* Ranges as JSON: the form in which a step's command stores what it works on. */
#include <assert.h>
#include <string.h>

#include "base/json_build.h"
#include "store/handle.h"

static const char *const access_names[] = {"shard-range", "shard-hashed", "index", "scan", "keys"};
constexpr int ACCESSES = sizeof access_names / sizeof access_names[0];

static json_t *names_json(const struct dr_range *r)
{
    json_t *array = json_array();
    for (uint32_t i = 0; i < r->key_count; i++) {
        dr_json_push(&array, json_string(r->key[i]));
    }
    return array;
}

json_t *dr_range_to_json(const struct dr_range *r)
{
    json_t *o = json_object();
    assert((unsigned)r->access < ACCESSES);
    bool is_good = json_object_set_new(o, "node", json_string(r->node)) == 0 &&
                   json_object_set_new(o, "collection", json_string(r->collection)) == 0 &&
                   json_object_set_new(o, "access", json_string(access_names[r->access])) == 0 &&
                   json_object_set_new(o, "epoch", json_integer((json_int_t)r->epoch)) == 0;
    if (is_good && r->index != nullptr) {
        is_good = json_object_set_new(o, "index", json_string(r->index)) == 0;
    }
    if (is_good && r->is_live) {
        (void)json_object_set_new(o, "live", json_true());
    }
    if (is_good && r->allows_triggers) {
        (void)json_object_set_new(o, "triggers", json_true());
    }
    if (is_good && r->allows_misfits) {
        (void)json_object_set_new(o, "misfits", json_true());
    }
    if (is_good && r->undoes_without_triggers) {
        (void)json_object_set_new(o, "undo_without_triggers", json_true());
    }
    if (is_good && r->is_moved) {
        (void)json_object_set_new(o, "moved", json_true());
    }
    if (is_good && r->partition != nullptr) {
        is_good = json_object_set_new(o, "partition", json_loads(r->partition, 0, nullptr)) == 0;
    }
    if (is_good && r->keeps_partition) {
        (void)json_object_set_new(o, "keeps_partition", json_true());
    }
    if (is_good && r->mask != nullptr) {
        is_good = json_object_set_new(o, "mask", json_loads(r->mask, 0, nullptr)) == 0;
    }
    if (is_good && r->key_count > 0) {
        is_good = json_object_set_new(o, "key", names_json(r)) == 0;
    }
    if (is_good && r->from.parts > 0) {
        is_good = json_object_set_new(o, "from", dr_bound_to_json(&r->from)) == 0;
    }
    if (is_good && r->upto.parts > 0) {
        is_good = json_object_set_new(o, "upto", dr_bound_to_json(&r->upto)) == 0;
    }
    if (is_good && r->filter != nullptr) {
        is_good = json_object_set_new(o, "filter", dr_filter_to_json(r->filter)) == 0;
    }
    if (is_good && r->access == DR_BY_KEYS) {
        (void)json_object_set_new(o, "offset", json_integer((json_int_t)r->offset));
        (void)json_object_set_new(o, "length", json_integer((json_int_t)r->length));
    }
    if (is_good && r->is_spec_of_request) {
        (void)json_object_set_new(o, "spec", json_string("request"));
    } else if (is_good && r->spec != nullptr) {
        is_good = json_object_set_new(o, "spec", json_loads(r->spec, 0, nullptr)) == 0;
    }
    if (!is_good) {
        json_decref(o);
        return nullptr;
    }
    return o;
}

/* {"spec": "request"} or {"spec": {...}}, and the slice of its sequence. */
static enum dr_code read_spec(struct dr_jr *r, struct dr_arena *a, struct dr_range *out,
                              struct dr_err *err)
{
    const json_t *spec = nullptr;
    bool is_keys = out->access == DR_BY_KEYS;
    (void)dr_jr_u64(r, "offset", is_keys, 0, INT64_MAX, &out->offset);
    (void)dr_jr_u64(r, "length", is_keys, 1, INT64_MAX, &out->length);
    (void)dr_jr_any(r, "spec", is_keys, &spec);
    if (r->rc != DR_OK || spec == nullptr) {
        return r->rc;
    }
    out->is_spec_of_request =
        json_is_string(spec) && strcmp(json_string_value(spec), "request") == 0;
    if (out->is_spec_of_request) {
        return DR_OK;
    }
    if (!json_is_object(spec)) {
        return dr_fail(err, DR_INPUT, "range.spec: an object or \"request\" is needed");
    }
    DR_AUTO(free) char *text = dr_json_text(spec);
    out->spec = text == nullptr ? nullptr : dr_arena_strdup(a, text);
    return out->spec == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code copy_names(const json_t *names, struct dr_arena *a, struct dr_range *out,
                               struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (name == nullptr || name[0] == '\0') {
            return dr_fail(err, DR_INPUT, "range.key: names of fields are needed");
        }
        out->key[i] = dr_arena_strdup(a, name);
        out->key_count++;
    }
    return DR_OK;
}

static enum dr_code read_texts(struct dr_jr *r, struct dr_arena *a, struct dr_range *out,
                               struct dr_err *err)
{
    const char *node = nullptr;
    const char *collection = nullptr;
    const char *access = nullptr;
    const char *index = nullptr;
    uint64_t epoch = 0;
    if (!dr_jr_string(r, "node", true, &node) ||
        !dr_jr_string(r, "collection", true, &collection) ||
        !dr_jr_string(r, "access", true, &access)) {
        return r->rc;
    }
    (void)dr_jr_string(r, "index", false, &index);
    (void)dr_jr_u64(r, "epoch", true, 0, INT64_MAX, &epoch);
    size_t found = 0;
    while (found < ACCESSES && strcmp(access_names[found], access) != 0) {
        found++;
    }
    if (found == ACCESSES) {
        return dr_fail(err, DR_INPUT, "range.access: \"%.32s\" is not known", access);
    }
    out->access = (enum dr_access)found;
    out->epoch = epoch;
    out->node = dr_arena_strdup(a, node);
    out->collection = dr_arena_strdup(a, collection);
    out->index = index == nullptr ? nullptr : dr_arena_strdup(a, index);
    return DR_OK;
}

enum dr_code dr_range_from_json(const json_t *j, struct dr_arena *a, struct dr_range *out,
                                struct dr_err *err)
{
    struct dr_jr r;
    const json_t *key = nullptr;
    const json_t *from = nullptr;
    const json_t *upto = nullptr;
    const json_t *filter = nullptr;
    *out = (struct dr_range){};
    dr_jr_init(&r, j, "range", err);
    DR_TRY(r.rc == DR_OK ? read_texts(&r, a, out, err) : r.rc);
    DR_TRY(read_spec(&r, a, out, err));
    (void)dr_jr_array(&r, "key", false, DR_KEY_PARTS_MAX, &key);
    (void)dr_jr_array(&r, "from", false, DR_KEY_PARTS_MAX, &from);
    (void)dr_jr_array(&r, "upto", false, DR_KEY_PARTS_MAX, &upto);
    (void)dr_jr_object(&r, "filter", false, &filter);
    (void)dr_jr_bool(&r, "live", false, &out->is_live);
    (void)dr_jr_bool(&r, "triggers", false, &out->allows_triggers);
    (void)dr_jr_bool(&r, "misfits", false, &out->allows_misfits);
    (void)dr_jr_bool(&r, "undo_without_triggers", false, &out->undoes_without_triggers);
    (void)dr_jr_bool(&r, "moved", false, &out->is_moved);
    out->partition = dr_store_read_document(&r, "partition", a);
    (void)dr_jr_bool(&r, "keeps_partition", false, &out->keeps_partition);
    out->mask = dr_store_read_document(&r, "mask", a);
    DR_TRY(dr_jr_finish(&r));
    if (key != nullptr) {
        DR_TRY(copy_names(key, a, out, err));
    }
    if (from != nullptr) {
        DR_TRY(dr_bound_from_json(from, a, &out->from, err));
    }
    if (upto != nullptr) {
        DR_TRY(dr_bound_from_json(upto, a, &out->upto, err));
    }
    if (filter != nullptr) {
        DR_TRY(dr_filter_parse(filter, a, &out->filter, err));
    }
    return DR_OK;
}
