/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the selected documents of a shard, or of all shards in turn, by their sequence numbers.
 * That needs no state on the server, and a document that is rewritten moves ahead of the cursor. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/bytes.h"
#include "base/hash.h"

enum { FIRST_HITS = 50 /* until their size is known */, SHRINK_FACTOR = 8, USUAL_HIT_BYTES = 500 };
enum { BATCH_BYTES_MAX = 4 * 1024 * 1024 }; /* Amazon's small nodes take requests of 10 MB */
enum { PART_BYTES = 8 };

json_t *search_read_job(struct search_store *s, const char *spec, const char *index)
{
    if (!dr_is_same_text(s->spec, spec)) {
        dr_free(s->spec);
        json_decref(s->job);
        s->spec = dr_strdup(dr_or_empty(spec));
        s->job = json_loads(s->spec, JSON_ALLOW_NUL, NULL);
    }
    return json_object_get(dr_json_at(s->job, "planned/indices"), index);
}

enum dr_code search_build_query(struct search_selection *sel, struct search_reading how,
                                bool is_held)
{
    struct search_store *s = sel->index.store;
    json_t *own = NULL, *held = NULL;
    DR_TRY(search_compile(&sel->index, dr_json_at(s->job, "filter"), how, &own));
    DR_TRY(search_held(&sel->index, &held));
    (void)json_array_append(held, search_json(s, "{'match_none': {}}")); /* or all would be held */
    sel->query = search_json(s, "{'bool': {'filter': [%j, %j, %j], %s: {'bool': {'should': %j}}}}",
                             own, dr_json_at(sel->planned, "view"), dr_json_at(sel->planned, "age"),
                             is_held ? "must" : "must_not", held);
    return sel->query != NULL ? DR_OK : dr_fail_text(s->err);
}

enum dr_code search_check_uuid(struct search_store *s, const struct dr_range *range,
                               const char *uuid)
{
    const char *index = search_index_of(range);
    FAIL_IF(!dr_json_has_text(search_read_job(s, range->spec, index), "uuid", uuid), s, DR_CONFLICT,
            "%s has been replaced since the plan; stop this operation, and run the job again",
            index);
    return DR_OK;
}

/* An index may be gone by its lifecycle policy or an earlier step. After that step, a late write
 * may even have made a new one. */
enum dr_code search_select(struct search_store *s, const struct dr_range *range,
                           struct search_selection *out)
{
    const char *index = search_index_of(range);
    *out = (struct search_selection){.planned = search_read_job(s, range->spec, index)};
    enum dr_code rc = search_describe(s, index, &out->index);
    rc = rc != DR_OK ? rc : search_check_uuid(s, range, out->index.uuid);
    if (rc != DR_OK) {
        const bool was_dropped = rc == DR_CONFLICT && dr_json_get_flag(out->planned, "drops");
        return search_allow(s, was_dropped ? rc : DR_NOT_FOUND, rc);
    }
    const char *expression = dr_json_text_at(s->job, "index");
    FAIL_IF(!json_equal(search_view(&out->index, expression), dr_json_at(out->planned, "view")), s,
            DR_CONFLICT, "%s no longer shows %s as planned; stop this operation, and run it anew",
            expression, index);
    out->index.shard = range->from.parts > 0 ? range->from.part[0].i : -1;
    const struct search_reading how = {.now = dr_json_text_at(s->job, "planned/now")};
    return search_build_query(out, how, s->holds != NULL && s->holds->is_inverted);
}

enum dr_code search_store_count(void *impl, const struct dr_range *range, uint64_t *out,
                                struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct search_selection sel;
    DR_TRY(search_select(s, range, &sel));
    DR_TRY(sel.query != NULL ? search_refresh(&sel.index) : DR_OK);
    return sel.query != NULL ? search_count(&sel.index, sel.query, out) : DR_OK;
}

int64_t search_cursor_part(const struct dr_cursor *cursor, enum search_cursor i)
{
    return cursor->len == 0 ? 0
                            : (int64_t)dr_get_le(cursor->data + (size_t)i * PART_BYTES, PART_BYTES);
}

/* Reads one page of the cursor's shard, and moves to the next shard after the last page. Without an
 * upper bound the server visits every later match, so only the first and the last page lack one. */
static enum dr_code read_page(struct search_selection sel, const struct dr_budget *budget,
                              int64_t at[NUMBERS], struct dr_batch *batch)
{
    struct search_store *s = sel.index.store;
    const uint64_t bytes = MIN(budget->bytes_max, BATCH_BYTES_MAX);
    const uint64_t fitting = s->hit_bytes == 0 ? FIRST_HITS : bytes / s->hit_bytes + 1;
    const int64_t size = search_page_size(&sel.index, MIN(budget->items_max, fitting));
    const int64_t first = at[NEXT], last = s->stride > 0 ? first + size * s->stride : INT64_MAX;
    const char *index = dr_json_print(s->arena, search_json(s, "%s", sel.index.name));
    const char *form =
        "{'size': %d, 'sort': {'_seq_no': {'unmapped_type': 'long'}}, '_source': %b,"
        "'track_total_hits': false, 'version': true, 'seq_no_primary_term': true, 'query':"
        "{'bool': {'filter': [%j, {'range': {'_seq_no': {'gte': %d, 'lte': %d}}}]}}}";
    json_t *request = search_json(s, form, size, budget->with_values, sel.query, first, last);
    DR_AUTO(str) struct dr_str key = {0};
    struct dr_json_span hits, hit;
    struct search_document d;
    sel.index.shard = at[SHARD];
    /* If this fails, the page may have been too large. */
    s->hit_bytes = MIN((s->hit_bytes + USUAL_HIT_BYTES) * SHRINK_FACTOR, BATCH_BYTES_MAX);
    DR_TRY(search_find(&sel.index, request, &hits));
    const bool is_empty = dr_json_span_is(hits, "[]");
    while (dr_json_scan_next(&hits, NULL, &hit)) {
        FAIL_IF(!search_read_hit(hit, &d) || d.seq_no < at[NEXT] ||
                    (budget->with_values && !budget->is_sample && d.source.at == NULL),
                s, DR_UNSUPPORTED,
                "%s: a document has no sequence number, or no _source in plain JSON", index);
        dr_str_clear(&key);
        dr_str_addf(&key, "[%.*s,%s%s%.*s]", (int)d.id.len, d.id.at, index,
                    d.routing.at != NULL ? "," : "", (int)d.routing.len, dr_or_empty(d.routing.at));
        if (batch->count > 0 && batch->bytes + key.len + hit.len > bytes) {
            return DR_OK;
        }
        DR_TRY(dr_batch_add(batch, key.data, key.len, hit.at, hit.len, s->err));
        at[NEXT] = d.seq_no + 1;
        at[SUM] += d.seq_no;
    }
    FAIL_IF(!is_empty && !dr_json_span_is(hits, "]"), s, DR_UNSUPPORTED,
            "%s: a _source is not plain JSON", index);
    const bool is_last = (int64_t)batch->count < size && last == INT64_MAX;
    s->stride = is_empty || is_last ? 0 : 2 * (at[NEXT] - first) / (int64_t)batch->count;
    at[SHARD] += is_last;
    at[NEXT] = is_last ? 0 : at[NEXT];
    return DR_OK;
}

static uint64_t hash_position(const struct dr_range *range, const struct dr_cursor *at)
{
    return dr_fnv1a(dr_fnv1a(DR_FNV_START, range->node, strlen(range->node)), at->data, at->len);
}

enum dr_code search_store_scan(void *impl, const struct dr_range *range,
                               const struct dr_budget *budget, const struct dr_cursor *from,
                               struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct search_selection sel;
    const struct search_index *x = &sel.index;
    FAIL_IF(from->len != 0 && from->len != NUMBERS * PART_BYTES, s, DR_CORRUPT, "a damaged cursor");
    DR_TRY(search_select(s, range, &sel));
    int64_t at[NUMBERS] = {from->len == 0 && x->shard > 0 ? x->shard
                                                          : search_cursor_part(from, SHARD),
                           search_cursor_part(from, NEXT), search_cursor_part(from, SUM)};
    const int64_t upto = sel.query == NULL ? 0 : x->shard >= 0 ? x->shard + 1 : x->shards;
    const char *loss =
        sel.query != NULL && budget->with_values && !budget->is_sample ? search_loss(x) : NULL;
    FAIL_IF(loss != NULL && !dr_json_get_flag(s->job, "allow_misfits"), s, DR_REFUSED,
            "a rollback could not restore %s any more, because %s", x->name, loss);
    /* A search shows deleted documents until a refresh. A sample follows its plan's refresh. */
    const bool is_new = from->len == 0 || hash_position(range, from) != s->expected_scan;
    DR_TRY(is_new && at[SHARD] < upto && !budget->is_sample ? search_refresh(x) : DR_OK);
    for (const uint64_t hit_bytes = s->hit_bytes; at[SHARD] < upto && batch->count == 0;) {
        s->hit_bytes = hit_bytes;
        DR_TRY(read_page(sel, budget, at, batch));
    }
    batch->is_end = at[SHARD] >= upto;
    s->hit_bytes = batch->is_end ? 0 : batch->bytes / batch->count;
    for (size_t i = 0; i < NUMBERS; i++, batch->after.len += PART_BYTES) {
        dr_put_le(batch->after.data + batch->after.len, (uint64_t)at[i], PART_BYTES);
    }
    s->expected_scan = hash_position(range, &batch->after);
    batch->schema = dr_json_print(
        batch->arena,
        search_json(
            s,
            "{'engine': %s, 'encoding': '" DR_OPENSEARCH_ENCODING
            "', 'tables': [{'schema': %s, 'table': %s, 'key': ['_id'], 'columns': [], 'named_as': "
            "%s, 'data_stream': %s, 'loss': %s, 'is_remade': %b, 'external_versions': %b}]}",
            s->engine, s->engine, search_index_of(range), dr_json_text_at(s->job, "index"),
            x->stream, loss, range->partition != NULL && x->stream == NULL,
            dr_json_get_flag(sel.planned, "external_versions")));
    return DR_OK;
}
