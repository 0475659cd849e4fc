/* SPDX-License-Identifier: Apache-2.0 */
/* Writes archived documents where their ids are free. Those of a data stream go through stream.c.
 */
#include "adapters/opensearch/lifecycle.h"
#include "adapters/opensearch/opensearch_private.h"
#include "base/fault.h"

struct restore {
    const struct dr_restore *how;
    const struct dr_range *range;
    const json_t *archived; /* the table in the frame's schema */
    /* The index that gets the documents. For a data stream whose old index cannot take them, that
     * is its newest. */
    struct search_index today;
    bool is_appended; /* they go to the newest index */
    json_t *lock;     /* of `today`, to be lifted for this batch; or NULL */
    struct search_group group;
    const char *loss; /* that the purge did not know of */
    bool is_missing;
    bool will_be_made; /* in a dry run: a real one would create the index */
};

static enum dr_code warn(const struct restore *r, bool is_due, const char *form, const char *text)
{
    struct search_store *s = r->group.store;
    if (!is_due) {
        return DR_OK;
    }
    return dr_restore_warn(r->how, r->range->collection, nullptr,
                           dr_arena_printf(s->arena, form, text), s->err);
}

/* The purge's consent covers its own index. So does a drop, whose rollback sets the lock itself. */
static struct search_consent consent_for(const struct restore *r, const struct search_index *x)
{
    const json_t *planned = search_read_job(x->store, r->range->spec, x->name);
    if (dr_json_has_text(planned, "uuid", x->uuid)) {
        return search_consent_of(x->store->job);
    }
    return dr_json_get_flag(planned, "drops") ? SEARCH_ANY_LOCK : (struct search_consent){};
}

/* Documents of a data stream return to their own index if they can, and otherwise to the newest. */
static enum dr_code describe_for_stream(struct search_store *s, struct restore *r,
                                        const char *index, const char *stream)
{
    struct search_index own;
    const enum dr_code rc = search_describe(s, index, &own);
    DR_TRY(search_allow(s, DR_NOT_FOUND, rc));
    r->today = own;
    if (rc == DR_OK && (own.stream == nullptr || search_is_writable(&own, consent_for(r, &own)))) {
        return DR_OK;
    }
    DR_TRY(search_describe_newest(s, stream, &r->today));
    r->is_appended = rc != DR_OK || search_find_misfit(&r->today, own.fields) == nullptr;
    if (!r->is_appended) { /* the write then fails, and names the lock */
        r->today = own;
    }
    return DR_OK;
}

/* Sets r->today. The name must lead to one index, or to a data stream. */
static enum dr_code describe_target(struct search_store *s, struct restore *r, const char *name,
                                    bool is_home)
{
    const char *stream = dr_json_get_text(r->archived, "data_stream");
    if (is_home && stream != nullptr) {
        return describe_for_stream(s, r, name, stream);
    }
    DR_TRY(search_describe(s, name, &r->today));
    r->is_appended = r->today.stream != nullptr;
    if (r->is_appended) {
        return search_describe_newest(s, r->today.stream, &r->today);
    }
    FAIL_IF(r->today.has_siblings, s, DR_NOT_FOUND, "%s leads to several indices", name);
    return DR_OK;
}

/* NULL unless the step has dropped the index. */
static const json_t *dropped_definition(const struct restore *r)
{
    struct search_store *s = r->group.store;
    const json_t *planned = search_parse_text(s, r->range->partition);
    return search_parse_text(s, dr_json_get_text(planned, "definition"));
}

/* A late write may have made a dropped index again, with a guessed mapping. */
static bool has_other_mapping(const struct restore *r)
{
    const json_t *definition = dropped_definition(r);
    return definition != nullptr &&
           !json_equal(dr_json_at(definition, "mappings"), r->today.mappings);
}

/* Creates the target of "into" like the index that the documents come from. DR_NOT_FOUND if that is
 * gone, and was not dropped by their step. Without writing, it only sets r->will_be_made. */
static enum dr_code create_copy(struct search_store *s, struct restore *r, const char *name)
{
    const json_t *definition = dropped_definition(r);
    if (definition == nullptr) {
        struct search_index origin;
        DR_TRY(search_describe(s, dr_json_text_at(r->archived, "table"), &origin));
        definition = search_define(&origin);
    }
    r->will_be_made = r->how->mode != DR_RESTORE_WRITE;
    if (r->will_be_made) {
        return DR_OK;
    }
    const enum dr_code rc = search_create_like(s, name, definition);
    const struct dr_err failure = *s->err;
    if (search_describe(s, name, &r->today) == DR_OK) { /* another step may have been quicker */
        dr_err_clear(s->err);
        return DR_OK;
    }
    if (rc != DR_OK) {
        *s->err = failure;
    }
    return s->err->code;
}

static enum dr_code warn_of_target(const struct restore *r, bool is_remade)
{
    const char *loss = dr_json_get_text(r->archived, "loss"), *due = nullptr;
    DR_TRY(warn(r, loss != nullptr, "documents do not come back exactly, because %s", loss));
    DR_TRY(warn(r, r->is_appended,
                "the documents go to the newest index of %s, where their retention starts again",
                r->today.stream));
    if (r->how->mode != DR_RESTORE_COMPARE || r->is_appended) {
        return DR_OK;
    }
    DR_TRY(warn(r, is_remade && has_other_mapping(r),
                "%s exists again with another mapping, as after a late write; the documents are "
                "indexed by that, unless --rename-table gives them a new index",
                r->today.name));
    DR_TRY(search_lifecycle_check_restore(&r->today, &due));
    return warn(r, due != nullptr, "%s", due);
}

static enum dr_code find_target(struct search_store *s, struct restore *r)
{
    const struct search_index *x = &r->today;
    const char *own = search_index_of(r->range), *named = dr_json_text_at(r->archived, "named_as");
    const char *renamed =
        dr_fit_table_name(&(struct dr_fit_location){r->how->fit, s->engine, own, nullptr});
    const bool is_home = renamed == nullptr && dr_json_has_text(r->archived, "table", own);
    enum dr_code rc = describe_target(s, r, renamed != nullptr ? renamed : own, is_home);
    const bool is_copy = renamed == nullptr && !is_home && r->archived != nullptr;
    if (rc == DR_NOT_FOUND && is_copy && !x->has_siblings) {
        rc = create_copy(s, r, own);
    }
    DR_TRY(search_allow(s, DR_NOT_FOUND, rc));
    if (r->will_be_made) {
        return DR_OK;
    }
    r->is_missing = rc != DR_OK;
    const bool is_remade = is_home && dr_json_get_flag(r->archived, "is_remade");
    const bool is_alias = strpbrk(named, "*,") == nullptr && strcmp(named, own) != 0 &&
                          dr_json_get_text(r->archived, "data_stream") == nullptr;
    DR_TRY(warn(
        r, is_home && is_alias && !is_remade && (r->is_missing || search_view(x, named) == nullptr),
        "the alias does not lead to this index; --rename-table INDEX=%s follows it", named));
    if (r->is_missing) {
        const struct dr_difference missing = {DR_TABLE_MISSING, .table = r->range->collection};
        const bool was_dropped = is_home && r->range->partition != nullptr;
        if (was_dropped && r->how->mode == DR_RESTORE_COMPARE) {
            return DR_OK;
        }
        return dr_restore_differ(r->how, &missing, s->err);
    }
    if (dr_json_get_text(r->archived, "loss") == nullptr) {
        r->loss = search_loss(x);
    }
    r->lock = search_lock_of(x, consent_for(r, x));
    r->group.index = r->is_appended ? x->stream : x->name;
    return warn_of_target(r, is_remade);
}

/* Takes the pending documents whose ids are in use out of the write. */
static enum dr_code find_present(const struct restore *r)
{
    const struct search_group *g = &r->group;
    if (r->today.stream != nullptr) {
        DR_TRY(search_stream_look_up(&r->today, r->is_appended, g));
    } else {
        DR_TRY(search_look_up(g, SEARCH_PENDING, true));
    }
    EACH_DOCUMENT (d, g) {
        if (d->is_found) {
            d->status = SEARCH_SKIPPED;
        }
    }
    return DR_OK;
}

static enum dr_code write_absent(const struct restore *r, bool is_external)
{
    if (r->today.stream == nullptr) {
        return search_write(&r->group, is_external ? SEARCH_CREATE_VERSION : SEARCH_CREATE);
    }
    if (r->is_appended) {
        return search_write(&r->group, SEARCH_CREATE);
    }
    return search_stream_put_back(&r->today, &r->group);
}

/* With external versions, `create` would give one above the application's next. */
static enum dr_code write_documents(const struct restore *r)
{
    const struct search_group *g = &r->group;
    const bool writes = r->how->mode == DR_RESTORE_WRITE && r->loss == nullptr,
               is_stream = r->today.stream != nullptr;
    bool is_external = dr_json_get_flag(r->archived, "external_versions"), has_conflicts = false;
    EACH_DOCUMENT (d, g) {
        is_external |= d->is_external;
        if (d->source.at == nullptr) {
            d->status = SEARCH_SKIPPED;
        }
    }
    if (!writes || is_external || is_stream) {
        DR_TRY(find_present(r));
    }
    if (writes) {
        DR_TRY(write_absent(r, is_external));
    }
    EACH_DOCUMENT (d, g) {
        if (d->status == SEARCH_CONFLICT) {
            d->status = SEARCH_PENDING;
            has_conflicts = true;
        }
    }
    if (has_conflicts) {
        DR_TRY(find_present(r));
    }
    EACH_DOCUMENT (d, g) {
        FAIL_IF(writes && d->status == SEARCH_PENDING, g->store, DR_BRAKED,
                "%s refuses deleted versions until its index.gc_deletes has passed, which is %s",
                g->index, dr_json_get_text_or(r->today.settings, "index.gc_deletes", "60s"));
    }
    return DR_OK;
}

/* Lifts the lock for this one batch, unless the undo of a command has done that for all of them. A
 * cleanup sets it again after a crash. */
static enum dr_code write_unlocked(const struct restore *r)
{
    struct search_store *s = r->group.store;
    if (r->how->mode != DR_RESTORE_WRITE && dr_json_get_flag(r->lock, "is_closed")) {
        return warn(r, true, "%s is closed, so conflicts show only when it is opened",
                    r->today.name);
    }
    if (r->how->mode != DR_RESTORE_WRITE || r->lock == nullptr) {
        return write_documents(r);
    }
    if (r->how->add_cleanup != nullptr) {
        const json_t *command =
            search_json(s, DR_OPENSEARCH_LOCK_FORM, r->today.name, r->today.uuid, r->lock, true);
        DR_TRY(r->how->add_cleanup(r->how->arg, dr_json_print(s->arena, command), s->err));
    }
    enum dr_code rc = search_set_lock(s, r->today.name, r->lock, false);
    dr_fault_point("search.unlocked");
    if (rc == DR_OK) {
        rc = write_documents(r);
    }
    struct dr_err *callers = s->err, later = {};
    if (rc != DR_OK) {
        s->err = &later; /* the first failure is the one to report */
    }
    const enum dr_code locked = search_set_lock(s, r->today.name, r->lock, true);
    s->err = callers;
    return rc == DR_OK ? locked : rc;
}

/* Returns why the document is not back, or NULL. */
static const char *judge(const struct restore *r, const struct search_document *d,
                         enum dr_reject_cause *out)
{
    if (d->source.at == nullptr) {
        *out = DR_REJECT_DAMAGED;
        return "the archived item is not a whole document";
    }
    if (r->is_missing || d->status == SEARCH_NOT_FOUND) {
        *out = DR_REJECT_TABLE_MISSING;
        return "the index does not exist";
    }
    if (d->is_found) {
        *out = DR_REJECT_KEY_TAKEN;
        return d->has_same_source ? nullptr : "another document has its id";
    }
    if (r->loss != nullptr) {
        *out = DR_REJECT_ALTERED;
        return r->loss;
    }
    *out = DR_REJECT_REFUSED;
    return d->error;
}

enum dr_code search_store_restore(void *impl, const struct dr_range *range,
                                  const struct dr_batch *batch, struct dr_tally *tally,
                                  struct dr_err *err)
{
    static const struct dr_restore plain = {.mode = DR_RESTORE_WRITE};
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct restore r = {.how = range->restore != nullptr ? range->restore : &plain,
                        .range = range,
                        .group = search_read_batch(s, nullptr, batch)};
    r.archived = dr_json_at(search_parse_text(s, batch->schema), "tables/0");
    DR_TRY(find_target(s, &r));
    if (r.how->mode == DR_RESTORE_COMPARE) {
        return DR_OK;
    }
    if (!r.is_missing && !r.will_be_made) {
        DR_TRY(write_unlocked(&r));
    }
    EACH_DOCUMENT (d, &r.group) {
        enum dr_reject_cause cause;
        const char *reason = judge(&r, d, &cause);
        if (reason == nullptr && d->is_found) {
            tally->same++;
            continue;
        }
        if (reason == nullptr) {
            tally->restored++;
            continue;
        }
        if (cause == DR_REJECT_KEY_TAKEN) {
            tally->conflicts++;
        } else {
            tally->misfits++;
        }
        json_t *key = json_pack("{s:O?, s:O*}", "_id", search_parse(s, d->id), "_routing",
                                search_parse(s, d->routing));
        DR_TRY(dr_batch_reject(batch, (uint64_t)(d - r.group.first), cause, key, reason, err));
    }
    return DR_OK;
}
