/* SPDX-License-Identifier: Apache-2.0 */
/* Gives documents back to a data stream.
 *
 * A stream appends to its newest index, which may have another mapping and a later end. It checks
 * ids only there, so the whole stream is searched first. An older index takes no `create`, but it
 * takes an upsert in a bulk request. The server writes that source anew, so a document whose bytes
 * have changed is then written again on the condition that nobody else has touched it. A crash
 * between the two leaves an equal document, which the next try recognizes and writes again. */
#include "adapters/opensearch/opensearch_private.h"

constexpr int SEARCHED_IDS_MAX = 1000;

enum dr_code search_describe_newest(struct search_store *s, const char *stream,
                                    struct search_index *out)
{
    json_t *answer = nullptr;
    DR_TRY(search_ask(s, "GET /_data_stream/@", stream, nullptr, &answer));
    const json_t *backing = dr_json_at(answer, "data_streams/0/indices");
    const char *name =
        dr_json_get_text(json_array_get(backing, json_array_size(backing) - 1), "index_name");
    FAIL_IF(name == nullptr, s, DR_NOT_FOUND, "there is no data stream %s", stream);
    return search_describe(s, name, out);
}

/* A different document with the same id counts only in `own`, unless that is NULL. */
static enum dr_code search_part(const struct search_index *all, const char *own,
                                const struct search_group *g)
{
    json_t *ids = search_json(g->store, "[]");
    struct search_document today;
    struct dr_json_span hits, hit;
    EACH_DOCUMENT (d, g) {
        (void)json_array_append(ids, search_parse(g->store, d->id));
    }
    const char *form = "{'size': %d, '_source': true, 'query': {'ids': {'values': %j}}}";
    json_t *request = search_json(g->store, form, search_page_size(all, INT_MAX), ids);
    DR_TRY(search_find(all, request, &hits));
    while (dr_json_scan_next(&hits, nullptr, &hit)) {
        (void)search_read_hit(hit, &today);
        const json_t *index = search_parse(g->store, dr_json_scan_member(hit, "_index"));
        const bool is_in_the_way = own == nullptr || dr_is_same_text(json_string_value(index), own);
        EACH_DOCUMENT (d, g) {
            if (d->status == SEARCH_PENDING && dr_json_span_equals(today.id, d->id)) {
                d->has_same_source |= dr_json_span_equals(today.source, d->source);
                d->is_found |= is_in_the_way || d->has_same_source;
            }
        }
    }
    return DR_OK;
}

enum dr_code search_stream_look_up(const struct search_index *x, bool is_appended,
                                   const struct search_group *g)
{
    struct search_index all = *x;
    all.name = x->stream;
    all.skips_closed = true;
    DR_TRY(search_refresh(&all));
    const int64_t most = search_page_size(&all, SEARCHED_IDS_MAX);
    for (struct search_group part = *g; part.first < g->end; part.first = part.end) {
        part.end = part.first + MIN(most, g->end - part.first);
        DR_TRY(search_part(&all, is_appended ? nullptr : x->name, &part));
    }
    return DR_OK;
}

static bool has_equal_source(const struct search_document *d)
{
    DR_AUTO(json) json_t *archived = dr_json_of_span(d->source);
    DR_AUTO(json) json_t *today = dr_json_of_span(d->today.source);
    return json_equal(archived, today);
}

/* Gives their archived bytes to the documents that the index has with an equal source. */
static enum dr_code rewrite_equal(const struct search_group *g)
{
    const size_t count = (size_t)(g->end - g->first);
    struct search_document *copy = dr_arena_memdup(g->store->arena, g->first, count * sizeof *copy);
    const struct search_group again = {g->store, g->index, copy, copy + count};
    EACH_DOCUMENT (d, &again) {
        const bool may_differ = d->is_found ? !d->has_same_source : d->status == SEARCH_CREATED;
        d->status = may_differ ? SEARCH_PENDING : SEARCH_SKIPPED;
    }
    DR_TRY(search_look_up(&again, SEARCH_PENDING, true));
    EACH_DOCUMENT (d, &again) {
        if (d->status == SEARCH_PENDING && (d->has_same_source || !has_equal_source(d))) {
            d->status = SEARCH_SKIPPED;
        }
        d->seq_no = d->today.seq_no;
        d->term = d->today.term;
    }
    DR_TRY(search_write(&again, SEARCH_REPLACE));
    for (size_t i = 0; i < count; i++) {
        g->first[i].has_same_source |= copy[i].status == SEARCH_DONE;
    }
    return DR_OK;
}

enum dr_code search_stream_put_back(const struct search_index *x, const struct search_group *g)
{
    bool has_rejections = false;
    DR_TRY(search_write(g, SEARCH_UPSERT));
    DR_TRY(rewrite_equal(g));
    EACH_DOCUMENT (d, g) {
        if (d->error != nullptr) { /* a server may forbid the upsert too */
            d->error = nullptr;
            d->status = SEARCH_PENDING;
            has_rejections = true;
        }
    }
    if (!has_rejections) {
        return DR_OK;
    }
    struct search_group stream = *g;
    stream.index = x->stream;
    return search_write(&stream, SEARCH_CREATE);
}
