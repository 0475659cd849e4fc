/* SPDX-License-Identifier: Apache-2.0 */
/* Counts what a filter selects in a collection, for each shard key. Runs on the store's thread. */
#include <string.h>

#include "adapters/qdrant/filter.h"
#include "adapters/qdrant/point.h"
#include "adapters/qdrant/qdrant_private.h"
#include "base/json_build.h"

constexpr int SAMPLE_POINTS = 100;

struct survey {
    struct dr_qdrant *client;
    struct dr_arena *arena;
    char *name; /* not an alias */
    struct dr_qdrant_collection today;
    const char *filter_key;
    struct dr_json_span filter;
    uint64_t held;
};

/* Keys without a match get no chunk. */
static enum dr_code count_chunks(const struct survey *s, struct dr_collection *c,
                                 struct dr_err *err)
{
    const size_t count = s->today.is_custom ? json_array_size(s->today.keys) : 1;
    struct dr_chunk *chunk = dr_arena_array(s->arena, count + 1, sizeof *chunk);
    const char *node = dr_arena_strdup(s->arena, s->name);
    enum dr_code rc = DR_OK;
    c->chunk = chunk;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const char *text = json_string_value(json_array_get(s->today.keys, i));
        const struct dr_json_span key = {text, text == nullptr ? 0 : strlen(text)};
        struct dr_chunk *k = &chunk[c->chunk_count];
        *k = (struct dr_chunk){.node = node, .is_rows_known = true, .from.parts = text != nullptr};
        k->from.part[0] = (struct dr_value){
            .type = DR_V_TEXT, .data = dr_arena_memdup(s->arena, text, key.len), .len = key.len};
        rc = dr_qdrant_count(s->client, s->name, s->filter, key, &k->rows, err);
        c->rows_matched += k->rows;
        c->chunk_count += k->rows > 0;
    }
    return rc;
}

static enum dr_code list_unindexed(const struct survey *s, const json_t *filter, json_t **out,
                                   struct dr_err *err)
{
    const json_t *indexes = json_object_get(s->today.info, "payload_schema");
    DR_AUTO(set) struct dr_set fields = {};
    enum dr_code rc = dr_qdrant_filter_check(filter, "filter", &fields, err);
    *out = json_array();
    for (size_t i = 0; i < fields.count; i++) {
        const char *field = dr_set_key(&fields, i, nullptr);
        if (json_object_get(indexes, field) == nullptr) {
            dr_json_push(out, json_string(field));
        }
    }
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

static const char *find_refusal(const struct survey *s, const json_t *unindexed)
{
    const json_t *queue = json_object_get(s->today.info, "update_queue");
    if (json_array_size(unindexed) > 0 &&
        json_is_false(json_object_get(s->today.strict, "unindexed_filtering_update"))) {
        return "its strict mode forbids deleting by a field without a payload index; create one";
    }
    return dr_json_get_integer(queue, "deferred_points") > 0
               ? "some of its points cannot be read until they are indexed; try again later"
               : nullptr;
}

/* The guards need to know only whether any point is left, so a big collection is not read. */
static enum dr_code count_all(const struct survey *s, struct dr_collection *c, struct dr_err *err)
{
    const struct dr_qdrant_walk all = {.collection = s->name};
    const uint64_t about = dr_json_get_count(s->today.info, "points_count");
    const uint64_t enough = c->rows_matched + c->rows_held + DR_SMALL_ITEMS_MAX;
    c->rows_total = about;
    if (c->rows_matched == 0) {
        return DR_OK;
    }
    if (!qdrant_forbids_count(&s->today)) {
        return dr_qdrant_count(s->client, s->name, all.filter, all.key, &c->rows_total, err);
    }
    const enum dr_code rc =
        qdrant_count_by_reading(s->client, &s->today, all, enough, &c->rows_total, err);
    c->rows_total = c->rows_total == enough && about > enough ? about : c->rows_total;
    return rc;
}

struct sample {
    struct dr_str ids;
    uint64_t left;
};

static bool add_id(void *arg, struct dr_json_span point)
{
    struct sample *s = arg;
    const struct dr_json_span id = dr_json_scan_member(point, "id");
    dr_str_addf(&s->ids, "%c%.*s", s->ids.len == 0 ? '[' : ',', (int)id.len, id.at);
    return --s->left > 0;
}

/* Each batch asks this too, but cannot see the points that earlier steps have deleted. */
static bool repeats_ids(const struct survey *s, const struct dr_collection *c)
{
    bool are_repeated = false;
    for (uint64_t i = 1; !are_repeated && i < c->chunk_count; i++) {
        const struct dr_value *key = &c->chunk[i].from.part[0];
        struct sample sample = {
            .left = s->today.batch_points < SAMPLE_POINTS ? s->today.batch_points : SAMPLE_POINTS};
        const struct dr_qdrant_walk w = {s->name,     s->filter,       {key->data, key->len},
                                         sample.left, .visit = add_id, .arg = &sample};
        if (dr_qdrant_walk(s->client, &w, nullptr) == DR_OK && sample.ids.len > 0) {
            dr_str_addc(&sample.ids, ']');
            are_repeated =
                qdrant_repeats_ids(s->client, s->name, &s->today, w.key, dr_str_text(&sample.ids));
        }
        dr_str_fini(&sample.ids);
    }
    return are_repeated;
}

static enum dr_code fill(struct survey *s, const json_t *spec, struct dr_survey *survey,
                         struct dr_err *err)
{
    DR_AUTO(json) json_t *unindexed = nullptr;
    struct dr_collection *c = dr_arena_alloc(s->arena, sizeof *c);
    *c = (struct dr_collection){.name = dr_arena_printf(s->arena, DR_QDRANT_DATABASE ".%s",
                                                        dr_json_get_text(spec, "collection")),
                                .rows_held = s->held,
                                .is_counted = true};
    survey->database = DR_QDRANT_DATABASE;
    survey->collection = c;
    survey->collection_count = 1;
    DR_TRY(list_unindexed(s, json_object_get(spec, s->filter_key), &unindexed, err));
    c->refusal = find_refusal(s, unindexed);
    DR_TRY(count_chunks(s, c, err));
    DR_TRY(count_all(s, c, err));
    DR_AUTO(json)
    json_t *extra = json_pack(
        "{s:s, s:O, s:b, s:b, s:s*}", "resolved", s->name, "unindexed", unindexed, "full_filter",
        qdrant_is_filter_full(s->filter, qdrant_limits_of(s->client, s->name)), "ids_repeat",
        repeats_ids(s, c), "lossy", dr_qdrant_lossy_datatype(s->today.params));
    DR_AUTO(free) char *text = extra == nullptr ? nullptr : dr_json_text(extra);
    survey->extra = text == nullptr ? nullptr : dr_arena_strdup(s->arena, text);
    return survey->extra == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code run_survey(void *impl, struct survey *s, const char *spec,
                               struct dr_survey *survey, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_AUTO(str) struct dr_str narrowed = {};
    DR_TRY(dr_json_parse("job", spec, strlen(spec), &job, err));
    const char *name = dr_json_get_text(job, "collection");
    if (name == nullptr || s->filter.at == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "this kind of job does not work on Qdrant");
    }
    DR_TRY(dr_qdrant_resolve(s->client, name, &s->name, err));
    DR_TRY(dr_qdrant_describe(s->client, s->name, &s->today, err));
    DR_TRY(qdrant_check_fields(impl, s->name, err));
    DR_TRY(qdrant_count_held(impl, s->name, s->filter, (struct dr_json_span){}, &s->held, err));
    DR_TRY(qdrant_narrow(impl, s->name, false, &s->filter, &narrowed, err));
    return fill(s, job, survey, err);
}

enum dr_code qdrant_survey(void *impl, const char *spec, struct dr_survey *survey,
                           struct dr_err *err)
{
    const struct dr_json_span text = dr_json_scan_value(spec, strlen(spec));
    struct survey s = {.client = ((struct qdrant_store *)impl)->client,
                       .arena = survey->arena,
                       .filter_key = qdrant_filter_key(text),
                       .filter = dr_json_scan_member(text, qdrant_filter_key(text))};
    enum dr_code rc = run_survey(impl, &s, spec, survey, err);
    dr_qdrant_collection_fini(&s.today);
    dr_free(s.name);
    return rc;
}
