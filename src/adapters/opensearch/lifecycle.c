/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the server which lifecycle policy has each index, and how far the index has come.
 *
 * One request explains as many indices as fit into a URL. ISM runs each index by its own copy of
 * the policy, which later edits do not change, so that copy is read. */
#include "adapters/opensearch/lifecycle.h"

constexpr size_t NAMES_BYTES_MAX = 3000; /* encoded; a server takes request lines of 4 kB */

static const char *const explain_routes[] = {
    [SEARCH_ISM] = "GET /_plugins/_ism/explain/@?show_policy=true",
    [SEARCH_ILM] = "GET /@/_ilm/explain",
    [SEARCH_STREAM_LIFECYCLE] = "GET /@/_lifecycle/explain",
};
static const char ism_policies_route[] = "GET /_plugins/_ism/policies?size=1000";

struct search_lifecycles search_lifecycles_begin(struct search_store *s)
{
    return (struct search_lifecycles){s, .kept = search_json(s, "{'settings': [], 'ilm': {}}")};
}

void search_lifecycles_add(struct search_lifecycles *all, const struct search_index *x,
                           uint64_t documents)
{
    struct dr_arena *arena = all->store->arena;
    struct search_lifecycle *one = dr_arena_alloc(arena, sizeof *one);
    *one = (struct search_lifecycle){.index = dr_arena_strdup(arena, x->name),
                                     .settings = json_object(),
                                     .documents = documents};
    (void)json_array_append_new(json_object_get(all->kept, "settings"), one->settings);
    if (x->stream != nullptr) {
        one->stream = dr_arena_strdup(arena, x->stream);
    }
    DR_JSON_MEMBERS (name, value, x->settings) {
        if (dr_opensearch_names("index.lifecycle.*,*.index_state_management.*", name)) {
            (void)json_object_set(one->settings, name, value);
        }
    }
    if (all->last == nullptr) {
        all->first = one;
    } else {
        all->last->next = one;
    }
    all->last = one;
}

/* ---- requests ---- */

enum outcome { ANSWERED, NO_SUCH_ROUTE, NOT_FOUND, REFUSED };

struct reply {
    enum outcome outcome;
    json_t *body; /* NULL unless it was answered */
};

/* A server describes the failures of its routes with an object, and an unknown route without. */
static enum outcome classify(uint32_t status, const json_t *body)
{
    const bool is_described = json_is_object(json_object_get(body, "error"));
    if (status == 200) {
        return ANSWERED;
    }
    if (!is_described && (status == 400 || status == 404 || status == 405)) {
        return NO_SUCH_ROUTE;
    }
    return status == 404 ? NOT_FOUND : REFUSED;
}

/* Fails only if the server is out of reach. Trouble with its policies must not stop a job. */
static enum dr_code ask(struct search_store *s, const char *route, const char *name,
                        struct reply *out)
{
    uint32_t status = 0;
    const enum dr_code rc =
        search_send(s, (struct search_request){route, name, .status_out = &status});
    if (rc == DR_OK) {
        json_t *body = search_parse(s, s->answer);
        *out = (struct reply){classify(status, body), status == 200 ? body : nullptr};
        return DR_OK;
    }
    if (dr_code_retry(rc) != DR_RETRY_NEVER) {
        return rc;
    }
    *out = (struct reply){.outcome = rc == DR_DENIED ? REFUSED : NO_SUCH_ROUTE}; /* by a proxy */
    return search_allow(s, rc, rc);
}

static bool is_missing(const struct search_store *s, enum search_manager manager)
{
    return (s->missing_managers & (1U << manager)) != 0;
}

/* Remembers in the store if the server lacks the manager, and then sends nothing any more. */
static enum dr_code ask_manager(struct search_store *s, enum search_manager manager,
                                const char *route, const char *name, struct reply *out)
{
    *out = (struct reply){.outcome = NO_SUCH_ROUTE};
    if (is_missing(s, manager)) {
        return DR_OK;
    }
    DR_TRY(ask(s, route, name, out));
    if (out->outcome == NO_SUCH_ROUTE) {
        s->missing_managers |= 1U << manager;
    }
    return DR_OK;
}

/* *out is NULL if it is unreadable, and empty if it does not exist. Keeps it for the call. */
static enum dr_code read_ilm_policy(struct search_lifecycles *all, const char *name,
                                    const json_t **out)
{
    json_t *policies = json_object_get(all->kept, "ilm");
    if (json_object_get(policies, name) == nullptr) {
        struct reply reply;
        DR_TRY(ask(all->store, "GET /_ilm/policy/@", name, &reply));
        json_t *policy = nullptr;
        if (reply.outcome == NOT_FOUND) {
            policy = json_object();
        } else {
            policy = dr_json_share(json_object_get(reply.body, name), "policy");
        }
        (void)json_object_set_new(policies, name, policy);
    }
    *out = dr_json_get_present(policies, name);
    return DR_OK;
}

/* *out is NULL without ISM, or if they are unreadable. Keeps them for the call. */
static enum dr_code read_ism_policies(struct search_lifecycles *all, const json_t **out)
{
    if (json_object_get(all->kept, "ism") == nullptr) {
        struct reply reply;
        DR_TRY(ask_manager(all->store, SEARCH_ISM, ism_policies_route, nullptr, &reply));
        (void)json_object_set(all->kept, "ism", reply.body != nullptr ? reply.body : json_null());
    }
    *out = dr_json_get_present(all->kept, "ism");
    return DR_OK;
}

/* ---- indices that exist ---- */

static const char *ilm_policy_name(const struct search_lifecycle *one)
{
    const char *name = dr_json_get_string(one->settings, "index.lifecycle.name");
    return name[0] != '\0' ? name : nullptr;
}

static bool skips_ism_rollover(const json_t *settings)
{
    return search_is_on(settings, SEARCH_NEW_ISM "rollover_skip") ||
           search_is_on(settings, SEARCH_OLD_ISM "rollover_skip");
}

static int64_t age_since(dr_wall_ms then)
{
    return then > 0 ? dr_wall_now() - then : 0;
}

/* ISM leaves out the indices that the login may not manage. */
static void judge_ism(struct search_lifecycle *one, const json_t *job)
{
    const char *name = dr_json_get_text(job, "policy_id");
    const struct search_progress progress = {
        .state = dr_json_get_text(json_object_get(job, "state"), "name"),
        .age_ms = age_since(dr_json_get_integer(job, "index_creation_date")),
        .documents = one->documents,
        .passes_rollover =
            dr_json_get_flag(job, "rolled_over") || skips_ism_rollover(one->settings)};
    if (job == nullptr) {
        one->verdict = (struct search_verdict){SEARCH_ISM, nullptr, .fate = SEARCH_FATE_UNKNOWN};
    } else if (name != nullptr) {
        const enum search_fate fate = search_ism_fate(dr_json_get_present(job, "policy"), progress);
        one->verdict = (struct search_verdict){SEARCH_ISM, name, .fate = fate};
    }
}

static enum dr_code judge_ilm(struct search_lifecycles *all, struct search_lifecycle *one,
                              const json_t *job)
{
    const json_t *policy = nullptr;
    const struct search_progress progress = {
        .age_ms = age_since(dr_json_get_integer(job, "lifecycle_date_millis")),
        .passes_rollover = search_is_on(one->settings, "index.lifecycle.indexing_complete")};
    DR_TRY(read_ilm_policy(all, ilm_policy_name(one), &policy));
    one->verdict = (struct search_verdict){SEARCH_ILM, ilm_policy_name(one),
                                           .fate = search_ilm_fate(policy, progress)};
    return DR_OK;
}

/* The effective retention includes the limits of the cluster. */
static void judge_stream(struct search_lifecycle *one, const json_t *job)
{
    const json_t *lifecycle = json_object_get(job, "lifecycle");
    const bool has_retention = dr_json_get_text(lifecycle, "effective_retention") != nullptr ||
                               dr_json_get_text(lifecycle, "data_retention") != nullptr;
    if (dr_json_get_flag(job, "managed_by_lifecycle")) {
        one->verdict =
            (struct search_verdict){SEARCH_STREAM_LIFECYCLE, one->stream,
                                    .fate = has_retention ? SEARCH_DELETED_LATER : SEARCH_KEPT};
    }
}

/* Sets the index's verdict if this manager has it. */
static enum dr_code judge(struct search_lifecycles *all, enum search_manager manager,
                          struct search_lifecycle *one, const struct reply *reply)
{
    const json_t *job = json_object_get(json_object_get(reply->body, "indices"), one->index);
    switch (manager) {
    case SEARCH_ISM:
        if (reply->outcome == ANSWERED || reply->outcome == REFUSED) {
            judge_ism(one, json_object_get(reply->body, one->index));
        }
        break;
    case SEARCH_ILM:
        DR_TRY(judge_ilm(all, one, job));
        break;
    case SEARCH_STREAM_LIFECYCLE:
        judge_stream(one, job);
        break;
    case SEARCH_UNMANAGED:
        break;
    }
    if (one->verdict.manager == manager && one->verdict.policy != nullptr) {
        one->verdict.policy = dr_arena_strdup(all->store->arena, one->verdict.policy);
    }
    return DR_OK;
}

static bool may_manage(enum search_manager manager, const struct search_lifecycle *one)
{
    if (one->verdict.manager != SEARCH_UNMANAGED) {
        return false;
    }
    if (manager == SEARCH_STREAM_LIFECYCLE) {
        return one->stream != nullptr;
    }
    return manager == SEARCH_ISM || ilm_policy_name(one) != nullptr;
}

/* Adds the names for one request to `names`. Returns the first index that is left for the next. */
static struct search_lifecycle *list_names(enum search_manager manager,
                                           struct search_lifecycle *from, size_t bytes_max,
                                           struct dr_str *names)
{
    DR_AUTO(str) struct dr_str encoded = {};
    struct search_lifecycle *one = from;
    for (; one != nullptr && encoded.len < bytes_max; one = one->next) {
        if (may_manage(manager, one)) {
            dr_str_addf(names, "%s%s", names->len > 0 ? "," : "", one->index);
            dr_str_add_percent(&encoded, one->index);
            dr_str_add_percent(&encoded, ",");
        }
    }
    return one;
}

/* Judges the indices that this manager has. One index that has just been deleted fails its whole
 * request, so the indices of that request are then explained one by one. */
static enum dr_code explain_all(struct search_lifecycles *all, enum search_manager manager)
{
    struct search_store *s = all->store;
    const size_t kept = json_array_size(s->kept);
    size_t bytes_max = NAMES_BYTES_MAX;
    for (struct search_lifecycle *one = all->first; one != nullptr; search_forget(s, kept)) {
        DR_AUTO(str) struct dr_str names = {};
        struct reply reply;
        const struct search_lifecycle *upto = list_names(manager, one, bytes_max, &names);
        if (names.len == 0) {
            break;
        }
        DR_TRY(ask_manager(s, manager, explain_routes[manager], names.data, &reply));
        if (reply.outcome == NOT_FOUND) {
            const bool has_several = strchr(names.data, ',') != nullptr;
            bytes_max = has_several ? 1 : NAMES_BYTES_MAX;
            if (has_several) {
                continue;
            }
        }
        for (; one != upto; one = one->next) {
            if (may_manage(manager, one)) {
                DR_TRY(judge(all, manager, one, &reply));
            }
        }
    }
    return DR_OK;
}

/* A data stream's lifecycle can override the ILM policy that its indices name, so it goes first. */
enum dr_code search_lifecycles_look_up(struct search_lifecycles *all)
{
    DR_TRY(explain_all(all, SEARCH_STREAM_LIFECYCLE));
    DR_TRY(explain_all(all, SEARCH_ILM));
    return explain_all(all, SEARCH_ISM);
}

/* ---- indices that are created again ---- */

/* A new index is as old as its origination date, if it has one. */
static enum dr_code predict_ilm(struct search_lifecycles *all, const struct search_lifecycle *one,
                                struct search_verdict *out)
{
    const char *origin = dr_json_get_string(one->settings, "index.lifecycle.origination_date");
    const json_t *policy = nullptr;
    struct search_progress progress = {
        .age_ms = age_since(strtoll(origin, nullptr, 10)),
        .passes_rollover = search_is_on(one->settings, "index.lifecycle.indexing_complete")};
    /* ILM copies the date from the name into that setting. Until then, assume that it is old. */
    if (origin[0] == '\0' &&
        search_is_on(one->settings, "index.lifecycle.parse_origination_date")) {
        progress.age_ms = dr_wall_now();
    }
    DR_TRY(read_ilm_policy(all, ilm_policy_name(one), &policy));
    *out = (struct search_verdict){SEARCH_ILM, ilm_policy_name(one),
                                   .fate = search_ilm_fate(policy, progress)};
    out->keeps_age = progress.age_ms > 0;
    return DR_OK;
}

bool search_opts_out_of_ism(const json_t *settings)
{
    const char *older = dr_json_get_text(settings, SEARCH_OLD_ISM "auto_manage");
    return dr_is_same_text(dr_json_get_text_or(settings, SEARCH_NEW_ISM "auto_manage", older),
                           "false");
}

enum dr_code search_lifecycles_predict(struct search_lifecycles *all,
                                       const struct search_lifecycle *one,
                                       struct search_verdict *out)
{
    const json_t *policies = nullptr;
    *out = (struct search_verdict){.manager = SEARCH_UNMANAGED};
    if (ilm_policy_name(one) != nullptr) {
        return predict_ilm(all, one, out);
    }
    if (search_opts_out_of_ism(one->settings)) {
        return DR_OK;
    }
    DR_TRY(read_ism_policies(all, &policies));
    const json_t *policy = search_ism_template(policies, one->index);
    const struct search_progress progress = {.documents = one->documents,
                                             .passes_rollover = skips_ism_rollover(one->settings)};
    if (policy != nullptr) {
        *out = (struct search_verdict){SEARCH_ISM, dr_json_get_string(policy, "policy_id"),
                                       .fate = search_ism_fate(policy, progress)};
    } else if (policies == nullptr && !is_missing(all->store, SEARCH_ISM)) {
        *out = (struct search_verdict){SEARCH_ISM, nullptr, .fate = SEARCH_FATE_UNKNOWN};
    }
    return DR_OK;
}
