/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the points that a filter selects in the order of their ids, and erases them. Runs on the
 * store's thread.
 *
 * Qdrant cannot delete "if unchanged". So a batch is read again just before the delete, which also
 * repeats the filter if strict mode has room for that. */
#include <inttypes.h>
#include <string.h>

#include "adapters/qdrant/point.h"
#include "adapters/qdrant/qdrant_private.h"
#include "base/redact.h"

constexpr int FIRST_POINTS = 16; /* until their size is known */
constexpr size_t BATCH_BYTES_MAX = 8 * 1024 * 1024;

constexpr int LISTED_KEYS_MAX = 256;
constexpr int NAMED_POINTS_MAX = 10;

struct selection {
    json_t *name, *resolved;
    struct dr_json_span filter;
    struct dr_str narrowed; /* holds the filter, if legal holds have changed it */
    struct qdrant_group group;
    bool repeats_ids; /* the plan has seen an id under several keys */
    bool is_archived;
};

static json_t *read_name(struct dr_json_span spec, const char *key)
{
    const struct dr_json_span name = dr_json_scan_member(spec, key);
    return name.at == nullptr ? nullptr : json_loadb(name.at, name.len, JSON_DECODE_ANY, nullptr);
}

/* `batch` may be NULL. Release *out in any case. */
static enum dr_code select_points(struct qdrant_store *s, const struct dr_range *range,
                                  const struct dr_batch *batch, struct selection *out,
                                  struct dr_err *err)
{
    const struct dr_json_span spec =
        dr_json_scan_value(range->spec, range->spec == nullptr ? 0 : strlen(range->spec));
    *out = (struct selection){.name = read_name(spec, "collection"),
                              .resolved = read_name(spec, "resolved"),
                              .repeats_ids =
                                  dr_json_span_is(dr_json_scan_member(spec, "ids_repeat"), "true"),
                              .filter = dr_json_scan_member(spec, qdrant_filter_key(spec))};
    struct qdrant_group *g = &out->group;
    g->collection = json_string_value(out->resolved);
    if (g->collection == nullptr || !json_is_string(out->name) || out->filter.at == nullptr) {
        return dr_fail(err, DR_INPUT, "%s: the step has no filter in Qdrant's form",
                       range->collection);
    }
    if (range->from.parts > 0) {
        g->key = (struct dr_json_span){range->from.part[0].data, range->from.part[0].len};
    }
    if (batch != nullptr) {
        g->item = dr_calloc(batch->count, sizeof(struct dr_item *));
        for (; g->count < batch->count; g->count++) {
            g->item[g->count] = &batch->item[g->count];
        }
    }
    return s->holds != nullptr && s->holds->is_inverted
               ? DR_OK
               : qdrant_narrow(s, g->collection, false, &out->filter, &out->narrowed, err);
}

static void dr_auto_selection(struct selection *s)
{
    json_decref(s->name);
    json_decref(s->resolved);
    dr_free(s->group.item);
    dr_str_fini(&s->narrowed);
}

enum dr_code qdrant_count(void *impl, const struct dr_range *range, uint64_t *count_out,
                          struct dr_err *err)
{
    struct qdrant_store *s = impl;
    DR_AUTO(selection) struct selection chosen = {};
    DR_TRY(select_points(impl, range, nullptr, &chosen, err));
    if (s->holds != nullptr && s->holds->is_inverted) {
        DR_TRY(qdrant_count_held(s, chosen.group.collection, chosen.filter, chosen.group.key,
                                 count_out, err));
    } else {
        DR_TRY(dr_qdrant_count(s->client, chosen.group.collection, chosen.filter, chosen.group.key,
                               count_out, err));
    }
    return DR_OK;
}

/* ---- scan ---- */

/* What a restore needs to tell which keys and which repeated ids are new. */
static json_t *describe_keys(struct qdrant_store *s, const struct selection *chosen,
                             const struct dr_qdrant_collection *c, const struct dr_batch *batch)
{
    DR_AUTO(str) struct dr_str ids = {};
    for (uint64_t i = 0; i < batch->count; i++) {
        dr_str_addc(&ids, i == 0 ? '[' : ',');
        dr_str_addn(&ids, batch->item[i].key, batch->item[i].key_len);
    }
    dr_str_addc(&ids, ']');
    const bool repeats =
        chosen->repeats_ids ||
        (batch->count > 0 && qdrant_repeats_ids(s->client, chosen->group.collection, c,
                                                chosen->group.key, dr_str_text(&ids)));
    return json_pack("{s:O, s:O*, s:b}", "collection", chosen->resolved, "keys",
                     json_array_size(c->keys) <= LISTED_KEYS_MAX ? c->keys : nullptr, "ids_repeat",
                     repeats);
}

static enum dr_code describe_batch(struct qdrant_store *s, const struct selection *chosen,
                                   const struct dr_qdrant_collection *c, struct dr_batch *batch,
                                   struct dr_err *err)
{
    DR_AUTO(json)
    json_t *schema = json_pack("{s:s, s:s, s:[{s:s, s:O, s:[s], s:[], s:O*, s:o}]}", "engine",
                               "qdrant", "encoding", "qdrant-point", "tables", "schema",
                               DR_QDRANT_DATABASE, "table", chosen->name, "key", "id", "columns",
                               "vectors", json_object_get(c->params, "vectors"), "sharding",
                               describe_keys(s, chosen, c, batch));
    DR_AUTO(free) char *text = schema == nullptr ? nullptr : dr_json_text(schema);
    batch->schema = text == nullptr ? nullptr : dr_arena_strdup(batch->arena, text);
    return batch->schema == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code fill_batch(struct dr_json_span page, bool is_archived,
                               const struct dr_budget *budget, struct dr_batch *batch,
                               struct dr_err *err)
{
    struct dr_json_span rest = dr_json_scan_member(page, "points"), point;
    struct dr_json_span next = dr_json_scan_member(page, "next_page_offset");
    enum dr_code rc =
        rest.at != nullptr ? DR_OK : dr_fail(err, DR_UNSUPPORTED, "the answer has no points");
    while (rc == DR_OK && dr_json_scan_next(&rest, nullptr, &point)) {
        const struct dr_json_span id = dr_json_scan_member(point, "id");
        const uint64_t bytes = batch->bytes + point.len;
        if (batch->count > 0 && (batch->count == budget->items_max || bytes > budget->bytes_max ||
                                 bytes > BATCH_BYTES_MAX)) {
            next = id;
            break;
        }
        if (is_archived && !dr_qdrant_point_is_finite(point)) {
            continue;
        }
        rc = id.at == nullptr
                 ? dr_fail(err, DR_UNSUPPORTED, "the answer has a point without an id")
                 : dr_batch_add(batch, id.at, id.len, budget->with_values ? point.at : nullptr,
                                budget->with_values ? point.len : 0, err);
    }
    batch->is_end = next.at == nullptr || dr_json_span_is(next, "null");
    if (!batch->is_end && next.at != nullptr && next.len <= DR_CURSOR_BYTES_MAX) {
        memcpy(batch->after.data, next.at, next.len);
        batch->after.len = (uint32_t)next.len;
        batch->looked = batch->count == 0; /* all of the page was left out, or deleted meanwhile */
    }
    return rc;
}

/* Otherwise the application would now read a copy in which the points still exist. */
static enum dr_code check_alias(struct qdrant_store *s, const struct selection *chosen,
                                struct dr_err *err)
{
    DR_AUTO(free) char *today = nullptr;
    const char *name = json_string_value(chosen->name);
    DR_TRY(dr_qdrant_resolve(s->client, name, &today, err));
    if (strcmp(today, chosen->group.collection) != 0) {
        return dr_fail(err, DR_CONFLICT,
                       "%s stood for %s when the job was planned, and now stands for %s; stop this "
                       "operation and run the job again",
                       name, chosen->group.collection, today);
    }
    return DR_OK;
}

static uint64_t choose_limit(const struct qdrant_store *s, const struct dr_qdrant_collection *c,
                             const struct dr_budget *budget)
{
    const uint64_t bytes =
        budget->bytes_max < BATCH_BYTES_MAX ? budget->bytes_max : BATCH_BYTES_MAX;
    const uint64_t fitting = !budget->with_values  ? UINT64_MAX
                             : s->point_bytes == 0 ? FIRST_POINTS
                                                   : bytes / s->point_bytes + 1;
    const uint64_t allowed =
        budget->items_max < c->batch_points ? budget->items_max : c->batch_points;
    return fitting < allowed ? fitting : allowed;
}

static enum dr_code scroll(struct qdrant_store *s, const struct selection *chosen, uint64_t limit,
                           const struct dr_budget *budget, const struct dr_cursor *from,
                           struct dr_batch *batch, struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = chosen->group.collection, .path = "/points/scroll"};
    const char *whole = budget->with_values ? "true" : "false";
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
    struct dr_str body = {};
    dr_str_addf(&body, "{\"limit\":%" PRIu64 ",\"with_payload\":%s,\"with_vector\":%s", limit,
                whole, whole);
    dr_qdrant_add_member(&body, "filter", chosen->filter);
    dr_qdrant_add_member(&body, "shard_key", chosen->group.key);
    dr_qdrant_add_member(&body, "offset", dr_json_scan_value((const char *)from->data, from->len));
    dr_str_addc(&body, '}');
    DR_TRY(dr_qdrant_send_built(s->client, call, &body, &answer, err));
    DR_TRY(fill_batch(answer.result, chosen->is_archived, budget, batch, err));
    if (budget->with_values && batch->count > 0) {
        s->point_bytes = batch->bytes / batch->count;
    }
    return DR_OK;
}

enum dr_code qdrant_scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    struct qdrant_store *s = impl;
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection c = {};
    DR_AUTO(selection) struct selection chosen = {};
    DR_TRY(select_points(impl, range, nullptr, &chosen, err));
    DR_TRY(check_alias(s, &chosen, err));
    DR_TRY(dr_qdrant_describe(s->client, chosen.group.collection, &c, err));
    if (c.is_custom != (chosen.group.key.at != nullptr)) {
        return dr_fail(
            err, DR_CONFLICT,
            "the sharding of %s has changed since the job was planned; stop this operation "
            "and run the job again",
            chosen.group.collection);
    }
    const struct qdrant_limits limits = qdrant_limits_of(s->client, chosen.group.collection);
    struct dr_budget own = *budget;
    chosen.is_archived = budget->with_values && !budget->is_sample;
    own.with_values |= qdrant_is_filter_full(chosen.filter, limits); /* they are compared instead */
    if (limits.paced_points > 0 && limits.paced_points < own.items_max) {
        own.items_max = limits.paced_points;
    }
    DR_TRY(scroll(s, &chosen, choose_limit(s, &c, &own), &own, from, batch, err));
    batch->may_read_on = true;
    return budget->with_values ? describe_batch(s, &chosen, &c, batch, err) : DR_OK;
}

/* ---- probe, erase ---- */

struct sorting {
    struct dr_tally *tally;
    struct dr_item **same; /* collects the unchanged items; may be the list that is visited */
};

static void sort_item(void *arg, struct dr_item *item, struct dr_json_span today)
{
    struct sorting *s = arg;
    item->has_stayed = today.at != nullptr;
    if (today.at == nullptr) {
        s->tally->absent++;
    } else if (item->value != nullptr &&
               !dr_qdrant_point_is_unchanged(qdrant_point_of(item), today)) {
        s->tally->changed++;
    } else {
        s->same[s->tally->same++] = item;
    }
}

/* Leaves the unchanged items in the group. */
static enum dr_code compare(struct qdrant_store *s, struct qdrant_group *g, struct dr_tally *tally,
                            struct dr_err *err)
{
    struct sorting sorting = {tally, g->item};
    const bool is_brief = g->count == 0 || g->item[0]->value == nullptr;
    enum dr_code rc = qdrant_look_up(s, g, is_brief, sort_item, &sorting, err);
    g->count = tally->same;
    return rc;
}

enum dr_code qdrant_probe(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err)
{
    DR_AUTO(selection) struct selection chosen = {};
    DR_TRY(select_points(impl, range, batch, &chosen, err));
    return compare(impl, &chosen.group, tally, err);
}

static void note_outcome(void *arg, struct dr_item *item, struct dr_json_span today)
{
    struct dr_tally *tally = arg;
    item->has_stayed = today.at != nullptr;
    tally->changed += item->has_stayed;
    tally->erased += !item->has_stayed;
}

static enum dr_code delete_points(struct qdrant_store *s, const struct selection *chosen,
                                  struct dr_tally *tally, struct dr_err *err)
{
    const struct dr_qdrant_call call = {.method = "POST",
                                        .collection = chosen->group.collection,
                                        .path = "/points/delete?wait=true&ordering=medium",
                                        .is_write = true};
    struct dr_str body = {};
    const bool is_by_ids =
        chosen->group.item[0]->value != nullptr &&
        qdrant_is_filter_full(chosen->filter, qdrant_limits_of(s->client, call.collection));
    dr_str_add(&body, is_by_ids ? "{\"points\":" : "{\"filter\":{\"must\":[{\"has_id\":");
    qdrant_add_ids(&chosen->group, &body);
    if (!is_by_ids) {
        dr_str_addf(&body, "},%.*s]}", (int)chosen->filter.len, chosen->filter.at);
    }
    dr_qdrant_add_member(&body, "shard_key", chosen->group.key);
    dr_str_addc(&body, '}');
    enum dr_code rc = dr_qdrant_send_built(s->client, call, &body, nullptr, err);
    if (rc == DR_OK && qdrant_look_up(s, &chosen->group, true, note_outcome, tally, err) != DR_OK) {
        rc = err->code = DR_UNKNOWN;
    }
    /* Some shards may have deleted their points before another refused. */
    return rc == DR_BUSY || rc == DR_FULL ? (err->code = DR_UNKNOWN) : rc;
}

enum dr_code qdrant_erase(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err)
{
    DR_AUTO(selection) struct selection chosen = {};
    enum dr_code rc = select_points(impl, range, batch, &chosen, err);
    if (rc == DR_OK) {
        dr_qdrant_await_write(((struct qdrant_store *)impl)->client, chosen.group.collection);
        rc = compare(impl, &chosen.group, tally, err);
    }
    tally->same = 0;
    for (uint64_t i = 0; i < batch->count; i++) {
        batch->item[i].has_stayed = true;
    }
    DR_TRY(rc);
    return chosen.group.count > 0 ? delete_points(impl, &chosen, tally, err) : DR_OK;
}

/* ---- points that could not come back ---- */

struct misfits {
    uint64_t count;
    struct dr_str ids;
};

static bool note_misfit(void *arg, struct dr_json_span point)
{
    struct misfits *m = arg;
    const struct dr_json_span id = dr_json_scan_member(point, "id");
    if (!dr_qdrant_point_is_finite(point) && ++m->count <= NAMED_POINTS_MAX) {
        dr_str_addf(&m->ids, "%s%.*s", m->count > 1 ? ", " : "", (int)id.len, id.at);
    }
    return true;
}

enum dr_code qdrant_check_undo(void *impl, const struct dr_range *range,
                               struct dr_undo_check *check, struct dr_err *err)
{
    struct qdrant_store *s = impl;
    DR_AUTO(selection) struct selection chosen = {};
    struct misfits m = {};
    DR_TRY(select_points(s, range, nullptr, &chosen, err));
    enum dr_code rc = DR_OK;
    if (check->is_erased) {
        const struct dr_qdrant_walk w = {
            chosen.group.collection,
            chosen.filter,
            chosen.group.key,
            .page_points = s->point_bytes == 0
                               ? FIRST_POINTS
                               : BATCH_BYTES_MAX / (s->point_bytes + QDRANT_BLOCK_BYTES) + 1,
            .with_vector = true,
            .visit = note_misfit,
            .arg = &m};
        rc = dr_qdrant_walk(s->client, &w, err);
    }
    if (rc == DR_OK && m.count > 0) {
        rc = dr_fail(err, DR_REFUSED,
                     "%s: %" PRIu64
                     " points stay, because a rollback could not write their vectors, which hold "
                     "NaN or infinity. Repair them and retry, or stop this operation and purge "
                     "them with --irreversible. Ids: %s%s",
                     chosen.group.collection, m.count, dr_redact(dr_str_text(&m.ids)),
                     m.count > NAMED_POINTS_MAX ? ", ..." : "");
        (void)dr_withhold(err, dr_str_text(&m.ids), rc);
    }
    dr_str_fini(&m.ids);
    return rc;
}
