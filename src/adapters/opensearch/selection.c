/* SPDX-License-Identifier: Apache-2.0 */
/* Puts together the query for one index of a job: what the job and its plan select, without what is
 * held. */
#include "adapters/opensearch/opensearch_private.h"

json_t *search_read_job(struct search_store *s, const char *spec, const char *index)
{
    if (!dr_is_same_text(s->spec, spec)) {
        dr_free(s->spec);
        json_decref(s->job);
        s->spec = dr_strdup(dr_or_empty(spec));
        s->job = json_loads(s->spec, JSON_ALLOW_NUL, nullptr);
    }
    return json_object_get(dr_json_at(s->job, "planned/indices"), index);
}

const json_t *search_candidate_groups(const struct search_store *s)
{
    return dr_json_at(s->job, "filter/" DR_OPENSEARCH_CONTAINS "/groups");
}

enum dr_code search_build_query(struct search_selection *sel, struct search_reading how,
                                bool is_held)
{
    struct search_store *s = sel->index.store;
    json_t *own = nullptr;
    const json_t *filter =
        search_candidate_groups(s) == nullptr ? dr_json_at(s->job, "filter") : nullptr;
    DR_TRY(search_compile(&sel->index, filter, how, &own));
    json_t *all = search_json(s, "[%j, %j]", own, dr_json_at(sel->planned, "view"));
    (void)json_array_append(all, dr_json_at(sel->planned, "age"));
    (void)json_array_append(all, dr_json_at(sel->planned, "candidates"));
    sel->query = search_json(s, "{'bool': {'filter': %j, %s: %j}}", all,
                             is_held ? "must" : "must_not", search_held(&sel->index, how.notes));
    return sel->query != nullptr ? DR_OK : dr_fail_text(s->err);
}

/* The plan could not look at the times of a closed index. Adds its "age" to the job in memory. */
static enum dr_code complete_age(const struct search_selection *sel)
{
    struct search_store *s = sel->index.store;
    struct dr_age *age = nullptr;
    json_t *query = nullptr;
    if (dr_json_at(sel->planned, "age") != nullptr) {
        return DR_OK;
    }
    DR_TRY(search_planned_age(s, &age));
    if (age != nullptr) {
        DR_TRY(search_by_age(&sel->index, age, &(enum dr_time_type){DR_TIME_UNKNOWN}, &query));
        (void)json_object_set(sel->planned, "age", query);
    }
    return DR_OK;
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
    if (rc == DR_OK) {
        rc = search_check_uuid(s, range, out->index.uuid);
    }
    if (rc != DR_OK) {
        const bool was_dropped = rc == DR_CONFLICT && dr_json_get_flag(out->planned, "drops");
        const enum dr_code if_gone = was_dropped ? DR_CONFLICT : DR_NOT_FOUND;
        return search_allow(s, if_gone, rc);
    }
    const char *expression = dr_json_text_at(s->job, "index");
    FAIL_IF(!json_equal(search_view(&out->index, expression), dr_json_at(out->planned, "view")), s,
            DR_CONFLICT, "%s no longer shows %s as planned; stop this operation, and run it anew",
            expression, index);
    out->index.shard = range->from.parts > 0 ? range->from.part[0].i : -1;
    DR_TRY(complete_age(out));
    const struct search_reading how = {.now = dr_json_text_at(s->job, "planned/now"),
                                       .kinds = dr_json_at(s->job, "planned/kinds")};
    return search_build_query(out, how, s->holds != nullptr && s->holds->is_inverted);
}

enum dr_code search_store_count(void *impl, const struct dr_range *range, uint64_t *out,
                                struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    struct search_selection sel;
    DR_TRY(search_select(s, range, &sel));
    if (sel.query == nullptr) {
        return DR_OK;
    }
    DR_TRY(search_refresh(&sel.index));
    return search_count(&sel.index, sel.query, out);
}
