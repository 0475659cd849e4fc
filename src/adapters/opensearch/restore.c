/* SPDX-License-Identifier: Apache-2.0 */
/* Writes archived documents where their ids are free.
 *
 * A backing index takes no new documents, so those go to their data stream. The stream checks ids
 * only in its newest index, and is therefore searched first. */
#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"

enum { SEARCHED_IDS_MAX = 1000 };

struct restore {
    const struct dr_restore *how;
    const json_t *archived;    /* the table in the frame's schema */
    struct search_index today; /* with the name of its data stream, if it has one */
    struct search_group group;
    const char *loss; /* that the purge did not know of */
    bool is_missing;
};

static enum dr_code warn(const struct restore *r, const char *table, bool is_due, const char *form,
                         const char *text)
{
    struct search_store *s = r->group.store;
    text = is_due ? dr_arena_printf(s->arena, form, text) : NULL;
    return is_due ? dr_restore_warn(r->how, table, NULL, text, s->err) : DR_OK;
}

/* The name must lead to one index, or to a data stream. */
static enum dr_code find_target(struct search_store *s, struct restore *r, const char *table,
                                const char *name)
{
    struct search_index *x = &r->today;
    const char *renamed =
        dr_fit_table_name(&(struct dr_fit_location){r->how->fit, s->engine, name, NULL});
    const char *named = dr_json_text_at(r->archived, "named_as"),
               *loss = dr_json_get_text(r->archived, "loss");
    const bool is_home = renamed == NULL && dr_json_has_text(r->archived, "table", name);
    name = is_home           ? dr_json_get_text_or(r->archived, "data_stream", name)
           : renamed != NULL ? renamed
                             : name;
    const enum dr_code rc = search_describe(s, name, x);
    DR_TRY(search_allow(s, DR_NOT_FOUND, rc));
    r->is_missing = rc != DR_OK || (x->stream == NULL && x->has_siblings);
    const bool is_remade = is_home && dr_json_get_flag(r->archived, "is_remade");
    const bool is_alias = strpbrk(named, "*,") == NULL && strcmp(named, name) != 0;
    DR_TRY(warn(r, table,
                is_home && is_alias && !is_remade &&
                    (r->is_missing || (x->stream == NULL && search_view(x, named) == NULL)),
                "the alias does not lead to this index; --rename-table INDEX=%s follows it",
                named));
    if (r->is_missing) {
        const struct dr_difference missing = {DR_TABLE_MISSING, table, .is_settled = false};
        return is_remade && r->how->mode == DR_RESTORE_COMPARE
                   ? DR_OK
                   : dr_restore_differ(r->how, &missing, s->err);
    }
    r->loss = loss == NULL ? search_loss(x) : NULL;
    DR_TRY(warn(r, table, loss != NULL, "documents do not come back exactly, because %s", loss));
    DR_TRY(warn(r, table, x->stream != NULL,
                "the documents go to the newest index of %s, where their retention starts again",
                x->stream));
    if (r->how->mode == DR_RESTORE_COMPARE && x->stream == NULL) {
        const char *due = NULL;
        DR_TRY(search_lifecycle_check_restore(x, &due));
        DR_TRY(warn(r, table, due != NULL, "%s", due));
    }
    r->group.index = x->name = x->stream != NULL ? x->stream : x->name;
    return DR_OK;
}

static enum dr_code search_stream(const struct search_index *x, const struct search_group *g)
{
    json_t *ids = search_json(g->store, "[]");
    struct search_document today;
    struct dr_json_span hits, hit;
    EACH_DOCUMENT (d, g) {
        (void)json_array_append(ids, search_parse(g->store, d->id));
    }
    const char *form = "{'size': %d, '_source': true, 'query': {'ids': {'values': %j}}}";
    DR_TRY(search_find(x, search_json(g->store, form, search_page_size(x, INT_MAX), ids), &hits));
    while (dr_json_scan_next(&hits, NULL, &hit)) {
        (void)search_read_hit(hit, &today);
        EACH_DOCUMENT (d, g) {
            const bool is_it = d->status == SEARCH_PENDING && dr_json_span_equals(today.id, d->id);
            d->is_found |= is_it;
            d->has_same_source |= is_it && dr_json_span_equals(today.source, d->source);
        }
    }
    return DR_OK;
}

/* Takes the pending documents whose ids are in use out of the write. */
static enum dr_code find_present(const struct restore *r)
{
    const struct search_group *g = &r->group;
    DR_TRY(r->today.stream != NULL ? search_refresh(&r->today)
                                   : search_look_up(g, SEARCH_PENDING, true));
    const int64_t most = search_page_size(&r->today, SEARCHED_IDS_MAX);
    for (struct search_group part = *g; r->today.stream != NULL && part.first < g->end;
         part.first = part.end) {
        part.end = g->end - part.first > most ? part.first + most : g->end;
        DR_TRY(search_stream(&r->today, &part));
    }
    EACH_DOCUMENT (d, g) {
        d->status = d->is_found ? SEARCH_SKIPPED : d->status;
    }
    return DR_OK;
}

/* With external versions, `create` would give one above the application's next. */
static enum dr_code write_documents(const struct restore *r)
{
    const struct search_group *g = &r->group;
    const bool writes = r->how->mode == DR_RESTORE_WRITE && r->loss == NULL,
               is_stream = r->today.stream != NULL;
    bool is_external = dr_json_get_flag(r->archived, "external_versions"), has_conflicts = false;
    EACH_DOCUMENT (d, g) {
        is_external |= d->is_external;
        d->status = d->source.at == NULL ? SEARCH_SKIPPED : d->status;
    }
    DR_TRY(!writes || is_external || is_stream ? find_present(r) : DR_OK);
    DR_TRY(writes
               ? search_write(g, is_external && !is_stream ? SEARCH_CREATE_VERSION : SEARCH_CREATE)
               : DR_OK);
    EACH_DOCUMENT (d, g) {
        has_conflicts |= d->status == SEARCH_CONFLICT;
        d->status = d->status == SEARCH_CONFLICT ? SEARCH_PENDING : d->status;
    }
    DR_TRY(has_conflicts ? find_present(r) : DR_OK);
    EACH_DOCUMENT (d, g) {
        FAIL_IF(writes && d->status == SEARCH_PENDING, g->store, DR_BRAKED,
                "%s refuses deleted versions until its index.gc_deletes has passed, which is %s",
                g->index, dr_json_get_text_or(r->today.settings, "index.gc_deletes", "60s"));
    }
    return DR_OK;
}

/* Returns why the document is not back, or NULL. */
static const char *judge(const struct restore *r, const struct search_document *d,
                         enum dr_reject_cause *out)
{
    *out = d->source.at == NULL                             ? DR_REJECT_DAMAGED
           : r->is_missing || d->status == SEARCH_NOT_FOUND ? DR_REJECT_TABLE_MISSING
           : d->is_found                                    ? DR_REJECT_KEY_TAKEN
           : r->loss != NULL                                ? DR_REJECT_ALTERED
                                                            : DR_REJECT_REFUSED;
    return *out == DR_REJECT_DAMAGED         ? "the archived item is not a whole document"
           : *out == DR_REJECT_TABLE_MISSING ? "the index does not exist"
           : *out == DR_REJECT_KEY_TAKEN
               ? (d->has_same_source ? NULL : "another document has its id")
           : *out == DR_REJECT_ALTERED ? r->loss
                                       : d->error;
}

enum dr_code search_store_restore(void *impl, const struct dr_range *range,
                                  const struct dr_batch *batch, struct dr_tally *tally,
                                  struct dr_err *err)
{
    static const struct dr_restore plain = {.mode = DR_RESTORE_WRITE};
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct restore r = {.how = range->restore != NULL ? range->restore : &plain,
                        .group = search_read_batch(s, NULL, batch)};
    r.archived =
        dr_json_at(search_keep(s, json_loads(dr_or_empty(batch->schema), 0, NULL)), "tables/0");
    DR_TRY(find_target(s, &r, range->collection, search_index_of(range)));
    if (r.how->mode == DR_RESTORE_COMPARE) {
        return DR_OK;
    }
    DR_TRY(r.is_missing ? DR_OK : write_documents(&r));
    EACH_DOCUMENT (d, &r.group) {
        enum dr_reject_cause cause;
        const char *reason = judge(&r, d, &cause);
        if (reason == NULL) {
            *(d->is_found ? &tally->same : &tally->restored) += 1;
            continue;
        }
        *(cause == DR_REJECT_KEY_TAKEN ? &tally->conflicts : &tally->misfits) += 1;
        json_t *key = json_pack("{s:O?, s:O*}", "_id", search_parse(s, d->id), "_routing",
                                search_parse(s, d->routing));
        DR_TRY(dr_batch_reject(batch, (uint64_t)(d - r.group.first), cause, key, reason, err));
    }
    return DR_OK;
}
