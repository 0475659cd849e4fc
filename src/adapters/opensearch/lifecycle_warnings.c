/* SPDX-License-Identifier: Apache-2.0 */
/* Says where a lifecycle policy will delete held or restored documents, once for each policy.
 *
 * A rollback never creates an index under a policy that would delete it at once. It leaves that
 * index unmanaged, and says so. */
#include "adapters/opensearch/lifecycle.h"

constexpr int NAMED_MAX = 10;

/* ---- groups of indices with one policy ---- */

static const char *describe_policy(struct search_store *s, const struct search_verdict *v)
{
    static const char *const kinds[] = {[SEARCH_ISM] = "ISM policy",
                                        [SEARCH_ILM] = "ILM policy",
                                        [SEARCH_STREAM_LIFECYCLE] = "the lifecycle of data stream"};
    if (v->policy == nullptr) {
        return "an ISM policy";
    }
    return dr_arena_printf(s->arena, "%s %s", kinds[v->manager], v->policy);
}

struct group {
    struct group *next;
    struct search_verdict verdict;
    const char *first; /* index */
    const char *names; /* the first NAMED_MAX, with commas */
    size_t count;
};

static bool is_same_group(const struct search_verdict *a, const struct search_verdict *b)
{
    return a->manager == b->manager &&
           strcmp(dr_or_empty(a->policy), dr_or_empty(b->policy)) == 0 &&
           (a->fate == SEARCH_FATE_UNKNOWN) == (b->fate == SEARCH_FATE_UNKNOWN);
}

/* Adds the index to its group in the list, or to a new one at the end. */
static void add_to_group(struct search_store *s, struct group **list,
                         const struct search_verdict *v, const char *index)
{
    while (*list != nullptr && !is_same_group(&(*list)->verdict, v)) {
        list = &(*list)->next;
    }
    struct group *g = *list;
    if (g == nullptr) {
        const struct group added = {.verdict = *v, .first = index, .names = index, .count = 1};
        *list = dr_arena_memdup(s->arena, &added, sizeof added);
        return;
    }
    if (g->count < NAMED_MAX) {
        g->names = dr_arena_printf(s->arena, "%s,%s", g->names, index);
    }
    g->count++;
}

static const char *describe_indices(struct search_store *s, const struct group *g)
{
    if (g->count == 1) {
        return g->first;
    }
    return dr_arena_printf(s->arena, "%zu indices, such as %s", g->count, g->first);
}

/* The request that takes the group out of its policy. */
static const char *describe_remedy(struct search_store *s, const struct group *g)
{
    const char *which = g->count > NAMED_MAX ? " for the first ten" : "";
    if (g->verdict.manager == SEARCH_STREAM_LIFECYCLE) {
        return dr_arena_printf(s->arena,
                               "send PUT /_data_stream/%s/_lifecycle {\"enabled\": false}",
                               g->verdict.policy);
    }
    if (g->verdict.manager == SEARCH_ILM) {
        return dr_arena_printf(s->arena, "send POST /%s/_ilm/remove%s", g->names, which);
    }
    return dr_arena_printf(s->arena,
                           "send POST /_plugins/_ism/remove/%s%s (open a closed index first)",
                           g->names, which);
}

/* ---- legal holds ---- */

static json_t *describe_held(struct search_store *s, const struct group *g)
{
    const char *policy = describe_policy(s, &g->verdict);
    const char *indices = describe_indices(s, g);
    if (g->verdict.fate == SEARCH_FATE_UNKNOWN) {
        return json_sprintf("%s, which could not be read, may delete held documents in %s; "
                            "to prevent that, %s",
                            policy, indices, describe_remedy(s, g));
    }
    return json_sprintf("%s will delete held documents in %s; to prevent that, %s", policy, indices,
                        describe_remedy(s, g));
}

/* An operation does not compare the counts of a hold that has warnings, so it gets them only for
 * what may go while it runs. */
static bool is_worth_warning(const struct search_verdict *v, bool is_new_hold)
{
    if (is_new_hold) {
        return v->fate != SEARCH_KEPT;
    }
    return v->fate == SEARCH_DELETED_NOW ||
           (v->fate == SEARCH_FATE_UNKNOWN && v->policy != nullptr);
}

enum dr_code search_lifecycles_warn_held(struct search_lifecycles *all, bool is_new_hold,
                                         json_t *warnings)
{
    struct group *groups = nullptr;
    if (warnings == nullptr) {
        return DR_OK;
    }
    DR_TRY(search_lifecycles_look_up(all));
    for (const struct search_lifecycle *one = all->first; one != nullptr; one = one->next) {
        if (is_worth_warning(&one->verdict, is_new_hold)) {
            add_to_group(all->store, &groups, &one->verdict, one->index);
        }
    }
    for (const struct group *g = groups; g != nullptr; g = g->next) {
        (void)json_array_append_new(warnings, describe_held(all->store, g));
    }
    return DR_OK;
}

/* ---- plans and rollbacks ---- */

/* An unreadable policy counts if the index comes back with its old age. */
static bool endangers_return(const struct search_verdict *v)
{
    return v->fate == SEARCH_DELETED_NOW || (v->fate == SEARCH_FATE_UNKNOWN && v->keeps_age);
}

static const char *would_or_might(const struct search_verdict *v)
{
    return v->fate == SEARCH_FATE_UNKNOWN ? "might" : "would";
}

static const char *describe_due(struct search_store *s, const struct group *g)
{
    return dr_arena_printf(
        s->arena, "%s is about to delete %s, with any restored documents; to prevent that, %s",
        describe_policy(s, &g->verdict), describe_indices(s, g), describe_remedy(s, g));
}

/* Stores in the job's entry what the rollback needs to know of the index. */
static void record_drop(struct search_store *s, const struct search_lifecycle *one, json_t *entry)
{
    const char *policy = nullptr;
    if (one->verdict.policy != nullptr) {
        policy = describe_policy(s, &one->verdict);
    }
    (void)json_object_set_new(
        entry, "lifecycle",
        dr_json_form("{'policy': %s, 'documents': %d}", policy, (int64_t)one->documents));
}

enum dr_code search_lifecycles_warn_plan(struct search_lifecycles *all, json_t *planned,
                                         struct dr_warnings *warnings)
{
    struct search_store *s = all->store;
    struct group *due = nullptr, *unmanaged = nullptr;
    DR_TRY(search_lifecycles_look_up(all));
    for (const struct search_lifecycle *one = all->first; one != nullptr; one = one->next) {
        json_t *entry = json_object_get(planned, one->index);
        if (dr_json_get_flag(entry, "drops")) {
            struct search_verdict future;
            record_drop(s, one, entry);
            DR_TRY(search_lifecycles_predict(all, one, &future));
            if (endangers_return(&future)) {
                add_to_group(s, &unmanaged, &future, one->index);
            }
        } else if (one->verdict.fate == SEARCH_DELETED_NOW) {
            add_to_group(s, &due, &one->verdict, one->index);
        }
    }
    for (const struct group *g = due; g != nullptr; g = g->next) {
        dr_warn(warnings, DR_WARN_ABOUT_UNDO, "%s", describe_due(s, g));
    }
    for (const struct group *g = unmanaged; g != nullptr; g = g->next) {
        dr_warn(warnings, DR_WARN_ABOUT_UNDO,
                "%s %s delete a restored index at once, so a rollback does not put %s under it",
                describe_policy(s, &g->verdict), would_or_might(&g->verdict),
                describe_indices(s, g));
    }
    return DR_OK;
}

enum dr_code search_lifecycle_check_restore(const struct search_index *x, const char **out)
{
    struct search_lifecycles all = search_lifecycles_begin(x->store);
    struct group *due = nullptr;
    *out = nullptr;
    search_lifecycles_add(&all, x, 0);
    DR_TRY(search_lifecycles_look_up(&all));
    if (all.first->verdict.fate == SEARCH_DELETED_NOW) {
        add_to_group(x->store, &due, &all.first->verdict, x->name);
        *out = describe_due(x->store, due);
    }
    return DR_OK;
}

/* These also override a template. ISM needs both names, although its own removal sets only one. */
static json_t *opt_out_settings(struct search_store *s, enum search_manager manager)
{
    if (manager == SEARCH_ILM) {
        return search_json(s, "{'index.lifecycle.name': ''}");
    }
    return search_json(s, "{%s: 'false', %s: 'false'}", SEARCH_NEW_ISM "auto_manage",
                       SEARCH_OLD_ISM "auto_manage");
}

/* `before` describes the policy that the index had, or is NULL. */
static const char *describe_return(struct search_store *s, const struct search_verdict *v,
                                   const char *before)
{
    if (endangers_return(v)) {
        return dr_arena_printf(s->arena, "it is not managed by %s, which %s delete it at once",
                               describe_policy(s, v), would_or_might(v));
    }
    if (v->policy != nullptr && v->manager == SEARCH_ISM) {
        return dr_arena_printf(
            s->arena, "%s starts from the beginning, and stops at any step that needs a rollover",
            describe_policy(s, v));
    }
    if (v->policy != nullptr) {
        return dr_arena_printf(s->arena, "%s starts from the beginning%s", describe_policy(s, v),
                               v->keeps_age ? ", with the index's old age" : "");
    }
    if (before == nullptr) {
        return nullptr;
    }
    if (v->fate == SEARCH_FATE_UNKNOWN) {
        return dr_arena_printf(s->arena, "%s may start again, or no longer manage it", before);
    }
    return dr_arena_printf(s->arena, "%s no longer manages it", before);
}

enum dr_code search_lifecycle_prepare_return(struct search_store *s, const char *name,
                                             json_t *settings, const json_t *planned,
                                             struct search_return *out)
{
    struct search_lifecycles all = search_lifecycles_begin(s);
    const json_t *before = json_object_get(planned, "lifecycle");
    const struct search_lifecycle one = {
        .index = name, .settings = settings, .documents = dr_json_get_count(before, "documents")};
    struct search_verdict future;
    DR_TRY(search_lifecycles_predict(&all, &one, &future));
    *out = (struct search_return){
        .note = describe_return(s, &future, dr_json_get_text(before, "policy"))};
    if (endangers_return(&future)) {
        out->settings = opt_out_settings(s, future.manager);
    } else if (search_opts_out_of_ism(settings)) {
        out->settings = opt_out_settings(s, SEARCH_ISM);
    }
    return DR_OK;
}

void search_lifecycle_add_note(const struct search_return *lifecycle, struct dr_err *difference)
{
    const struct dr_err other = *difference;
    if (lifecycle->note != nullptr) {
        (void)dr_fail_from(difference, DR_CONFLICT, &other, "%s%s%s", lifecycle->note,
                           other.code != DR_OK ? "; " : "", other.msg);
    }
}
