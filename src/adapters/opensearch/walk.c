/* SPDX-License-Identifier: Apache-2.0 */
/* Walks the selected documents of a shard, or of all shards in turn, by their sequence numbers.
 * That needs no state on the server, and a document that is rewritten moves ahead of the cursor. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/bytes.h"
#include "base/hash.h"

constexpr int FIRST_HITS = 50; /* until their size is known */
constexpr int SHRINK_FACTOR = 8;
constexpr size_t USUAL_HIT_BYTES = 500;
/* Amazon's small nodes take requests of 10 MB */
constexpr size_t BATCH_BYTES_MAX = 4 * 1024 * 1024;
constexpr size_t PART_BYTES = 8;
constexpr size_t NUMBERS_BYTES = NUMBERS * PART_BYTES;
constexpr int HAS_IDS = 1 << 30; /* in a cursor's shard: a list of ids follows the numbers */

int64_t search_cursor_part(const struct dr_cursor *cursor, enum search_cursor i)
{
    return cursor->len == 0 ? 0
                            : (int64_t)dr_get_le(cursor->data + (size_t)i * PART_BYTES, PART_BYTES);
}

/* A parsed cursor. A shrunk shard has the sequence numbers of several shards, so they repeat. */
struct position {
    int64_t shard, next, sum;
    json_t *read_ids; /* of the documents with the number `next` that have been read */
};

static enum dr_code read_position(const struct search_index *x, const struct dr_cursor *from,
                                  struct position *out)
{
    struct search_store *s = x->store;
    FAIL_IF(from->len != 0 && from->len < NUMBERS_BYTES, s, DR_CORRUPT, "a damaged cursor");
    const int64_t shard = search_cursor_part(from, SHARD);
    const bool has_ids = (shard & HAS_IDS) != 0;
    *out = (struct position){shard & ~HAS_IDS, search_cursor_part(from, NEXT),
                             search_cursor_part(from, SUM), search_json(s, "[]")};
    FAIL_IF(has_ids != (from->len > NUMBERS_BYTES), s, DR_CORRUPT, "a damaged cursor");
    if (from->len == 0) {
        out->shard = MAX(x->shard, 0);
    } else if (has_ids) {
        const char *ids = (const char *)from->data + NUMBERS_BYTES;
        out->read_ids = search_parse(s, ((struct dr_json_span){ids, from->len - NUMBERS_BYTES}));
    }
    FAIL_IF(!json_is_array(out->read_ids), s, DR_CORRUPT, "a damaged cursor");
    return DR_OK;
}

static enum dr_code write_position(struct search_store *s, const struct position *at,
                                   struct dr_cursor *out)
{
    const char *ids = dr_json_print(s->arena, at->read_ids);
    int64_t numbers[NUMBERS] = {[SHARD] = at->shard, [NEXT] = at->next, [SUM] = at->sum};
    size_t id_bytes = 0;
    if (json_array_size(at->read_ids) > 0) {
        numbers[SHARD] |= HAS_IDS;
        id_bytes = strlen(ids);
    }
    FAIL_IF(NUMBERS_BYTES + id_bytes > DR_CURSOR_BYTES_MAX, s, DR_UNSUPPORTED,
            "too many documents share a sequence number; reindex this index first");
    for (size_t i = 0; i < NUMBERS; i++) {
        dr_put_le(out->data + i * PART_BYTES, (uint64_t)numbers[i], PART_BYTES);
    }
    memcpy(out->data + NUMBERS_BYTES, ids, id_bytes);
    out->len = (uint32_t)(NUMBERS_BYTES + id_bytes);
    return DR_OK;
}

/* Selects what follows the position, up to the sequence number `last`. */
static json_t *select_page(const struct search_selection *sel, const struct position *at,
                           int64_t last)
{
    struct search_store *s = sel->index.store;
    json_t *rest =
        search_json(s, "{'filter': [%j, {'range': {'_seq_no': {'gte': %d, 'lte': %d}}}]}",
                    sel->query, at->next, last);
    if (json_array_size(at->read_ids) > 0) {
        const char *read = "{'bool': {'filter': [{'ids': {'values': %j}},"
                           "{'range': {'_seq_no': {'lte': %d}}}]}}";
        (void)json_object_set(rest, "must_not", search_json(s, read, at->read_ids, at->next));
    }
    return search_json(s, "{'bool': %j}", rest);
}

/* Adds the hits to the batch while they fit into `bytes_max`, and moves the position after them.
 * hits->at becomes NULL if one did not fit. */
static enum dr_code take_hits(const struct search_index *x, struct dr_json_span *hits,
                              const struct dr_budget *budget, struct position *at,
                              struct dr_batch *batch)
{
    struct search_store *s = x->store;
    const char *index = dr_json_print(s->arena, search_json(s, "%s", x->name));
    const bool needs_source = budget->with_values && !budget->is_sample;
    DR_AUTO(str) struct dr_str key = {};
    struct dr_json_span hit, *tied = dr_arena_array(s->arena, budget->items_max + 1, sizeof *tied);
    size_t tied_count = 0;
    struct search_document d;
    while (batch->count <= budget->items_max && dr_json_scan_next(hits, nullptr, &hit)) {
        FAIL_IF(!search_read_hit(hit, &d) || d.seq_no < at->next ||
                    (needs_source && d.source.at == nullptr),
                s, DR_UNSUPPORTED,
                "%s: a document has no sequence number, or no _source in plain JSON", index);
        dr_str_clear(&key);
        dr_str_addf(&key, "[%.*s,%s", (int)d.id.len, d.id.at, index);
        if (d.routing.at != nullptr) {
            dr_str_addf(&key, ",%.*s", (int)d.routing.len, d.routing.at);
        }
        dr_str_addc(&key, ']');
        if (batch->count > 0 && batch->bytes + key.len + hit.len > budget->bytes_max) {
            *hits = (struct dr_json_span){};
            break;
        }
        DR_TRY(dr_batch_add(batch, key.data, key.len, hit.at, hit.len, s->err));
        if (d.seq_no > at->next) {
            (void)json_array_clear(at->read_ids);
            tied_count = 0;
        }
        tied[tied_count++] = d.id;
        at->next = d.seq_no;
        at->sum += d.seq_no;
    }
    for (size_t i = 0; i < tied_count; i++) {
        (void)json_array_append(at->read_ids, search_parse(s, tied[i]));
    }
    return DR_OK;
}

/* Reads one page of the position's shard, and moves to the next shard after the last page. Without
 * an upper bound the server visits every later match, so only the first and the last page lack
 * one. */
static enum dr_code read_page(struct search_selection sel, struct dr_budget budget,
                              struct position *at, struct dr_batch *batch)
{
    struct search_store *s = sel.index.store;
    budget.bytes_max = MIN(budget.bytes_max, BATCH_BYTES_MAX);
    const uint64_t fitting = s->hit_bytes == 0 ? FIRST_HITS : budget.bytes_max / s->hit_bytes + 1;
    const int64_t size = search_page_size(&sel.index, MIN(budget.items_max, fitting));
    const int64_t first = at->next;
    const int64_t last = s->stride > 0 ? first + size * s->stride : INT64_MAX;
    const char *form =
        "{'size': %d, 'sort': {'_seq_no': {'unmapped_type': 'long'}}, '_source': %b,"
        "'track_total_hits': false, 'version': true, 'seq_no_primary_term': true, 'query': %j}";
    json_t *request = search_json(s, form, size, budget.with_values, select_page(&sel, at, last));
    struct dr_json_span hits;
    budget.items_max = (uint64_t)size;
    sel.index.shard = at->shard;
    /* If this fails, the page may have been too large. */
    s->hit_bytes = MIN((s->hit_bytes + USUAL_HIT_BYTES) * SHRINK_FACTOR, BATCH_BYTES_MAX);
    DR_TRY(search_find(&sel.index, request, &hits));
    const bool is_empty = dr_json_span_is(hits, "[]");
    DR_TRY(take_hits(&sel.index, &hits, &budget, at, batch));
    if (hits.at == nullptr) {
        return DR_OK;
    }
    FAIL_IF(!is_empty && !dr_json_span_is(hits, "]"), s, DR_UNSUPPORTED,
            "%s: a _source is not plain JSON", sel.index.name);
    const bool is_last = (int64_t)batch->count < size && last == INT64_MAX;
    s->stride = 0;
    if (is_last) {
        *at = (struct position){at->shard + 1, 0, at->sum, search_json(s, "[]")};
    } else if (batch->count > 0) {
        s->stride = MAX(1, 2 * (at->next + 1 - first) / (int64_t)batch->count);
    }
    return DR_OK;
}

static uint64_t hash_position(const struct dr_range *range, const struct dr_cursor *at)
{
    return dr_fnv1a(dr_fnv1a(DR_FNV_START, range->node, strlen(range->node)), at->data, at->len);
}

/* The description of the batch's documents that goes into the archive. */
static const char *print_schema(const struct search_selection *sel, const struct dr_range *range,
                                const char *loss, struct dr_arena *arena)
{
    struct search_store *s = sel->index.store;
    const char *form =
        "{'engine': %s, 'encoding': '" DR_OPENSEARCH_ENCODING
        "', 'tables': [{'schema': %s, 'table': %s, 'key': ['_id'], 'columns': [], 'named_as': "
        "%s, 'data_stream': %s, 'loss': %s, 'is_remade': %b, 'external_versions': %b}]}";
    const bool is_remade = range->partition != nullptr && sel->index.stream == nullptr;
    return dr_json_print(arena, search_json(s, form, s->engine, s->engine, search_index_of(range),
                                            dr_json_text_at(s->job, "index"), sel->index.stream,
                                            loss, is_remade,
                                            dr_json_get_flag(sel->planned, "external_versions")));
}

/* The first shard that the range does not have. */
static int64_t end_of_shards(const struct search_selection *sel)
{
    if (sel->query == nullptr) {
        return 0;
    }
    return sel->index.shard >= 0 ? sel->index.shard + 1 : sel->index.shards;
}

enum dr_code search_store_scan(void *impl, const struct dr_range *range,
                               const struct dr_budget *budget, const struct dr_cursor *from,
                               struct dr_batch *batch, struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct search_selection sel;
    const struct search_index *x = &sel.index;
    struct position at;
    const json_t *planned = search_read_job(s, range->spec, search_index_of(range));
    if (budget->is_sample && json_is_true(dr_json_at(planned, "lock/is_closed"))) {
        batch->is_end = true; /* only a run opens it */
        return DR_OK;
    }
    DR_TRY(search_select(s, range, &sel));
    DR_TRY(read_position(x, from, &at));
    const int64_t upto = end_of_shards(&sel);
    const bool is_archived = sel.query != nullptr && budget->with_values && !budget->is_sample;
    const char *loss = is_archived ? search_loss(x) : nullptr;
    FAIL_IF(loss != nullptr && !dr_json_get_flag(s->job, "allow_misfits"), s, DR_REFUSED,
            "a rollback could not restore %s any more, because %s", x->name, loss);
    /* A search shows deleted documents until a refresh. A sample follows its plan's refresh. */
    const bool is_new = from->len == 0 || hash_position(range, from) != s->expected_scan;
    if (is_new && at.shard < upto && !budget->is_sample) {
        DR_TRY(search_refresh(x));
    }
    for (const uint64_t hit_bytes = s->hit_bytes; at.shard < upto && batch->count == 0;) {
        s->hit_bytes = hit_bytes;
        DR_TRY(read_page(sel, *budget, &at, batch));
    }
    batch->is_end = at.shard >= upto;
    s->hit_bytes = batch->is_end ? 0 : batch->bytes / batch->count;
    DR_TRY(write_position(s, &at, &batch->after));
    s->expected_scan = hash_position(range, &batch->after);
    batch->schema = print_schema(&sel, range, loss, batch->arena);
    return DR_OK;
}
