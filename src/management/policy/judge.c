/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a plan may run without a person. A question to the store is the dry run of a
 * variant of the job, so it reads a selection exactly as a run does. Planning thread. */
#include <stdio.h>

#include "base/json_build.h"
#include "data/age.h"
#include "engine/key.h"
#include "engine/plan/builder.h"
#include "management/policy/policy_private.h"

static const struct policy_count unknown = {.due = -1};

/* Plans `job`, which it takes and which may be NULL, at the moment of the plan `like`. */
static bool plan_variant(const struct policy_verdict *v, const struct dr_prepared *like,
                         json_t *job, bool is_dry_run, struct dr_prepared *out)
{
    struct dr_err ignored = {0};
    enum dr_error_source error_source = DR_AT_NOTHING;
    if (job == NULL || dr_job_parse(v->rules, job, "policy", out, &ignored) != DR_OK) {
        return false;
    }
    out->request->planned_at = like->request->planned_at;
    out->request->is_dry_run = is_dry_run;
    out->request->is_rehearsed = is_dry_run && json_object_get(job, "set") != NULL;
    return dr_policy_plan_parsed(v->rules, v->context, out, &error_source, &ignored) == DR_OK;
}

/* An upper bound, such as the size of a Redis database, says nothing about what is due. Such a plan
 * may have an estimate from a sample, and a dry run reads a far larger one. */
static struct policy_count count_plan(const struct policy_verdict *v, const struct dr_prepared *p)
{
    const struct dr_plan *plan = p->plan;
    const json_t *sampled = json_object_get(plan->facts, "keys");
    struct policy_count count = {.due = (int64_t)plan->estimated,
                                 .held = (int64_t)plan->held,
                                 .is_exact = plan->is_estimate_known};
    if (count.is_exact || !plan->is_upper_bound) {
        count.due = count.is_exact || count.due > 0 ? count.due : -1;
    } else if (sampled == NULL || p->request->is_dry_run) {
        count.due = sampled != NULL ? json_integer_value(sampled) : -1;
    } else {
        DR_AUTO(prepared) struct dr_prepared dry = {0};
        count =
            plan_variant(v, p, json_deep_copy(p->job), true, &dry) ? count_plan(v, &dry) : unknown;
    }
    return count;
}

struct policy_count dr_policy_count_with(const struct policy_verdict *v,
                                         const struct dr_prepared *p, const char *key,
                                         json_t *value)
{
    DR_AUTO(prepared) struct dr_prepared dry = {0};
    DR_AUTO(json) json_t *job = json_deep_copy(p->job);
    for (void *at = json_object_iter(p->job); at != NULL; at = json_object_iter_next(p->job, at)) {
        if ((dr_kind_key_traits(json_object_iter_key(at)) & DR_KEY_METHOD) != 0) {
            (void)json_object_del(job, json_object_iter_key(at));
        }
    }
    /* No guard may refuse to count, and no undo is rehearsed on these items. An update cannot be
     * irreversible. */
    const int bad =
        json_object_update_new(job, json_pack("{s:o, s:b, s:b, s:b, s:i, s:{s:i}}", key, value,
                                              "allow_scan", true, "whole_collection", true,
                                              "irreversible", json_object_get(job, "set") == NULL,
                                              "max_items", 0, "tuning", "max_items", 0));
    return plan_variant(v, p, bad == 0 ? json_incref(job) : NULL, true, &dry) ? count_plan(v, &dry)
                                                                              : unknown;
}

/* How many items only the new selection has, held ones included; -1 if the store cannot tell.
 * `both` is the plan within both selections. No condition can negate an age or a ranking, so then
 * the two plans are compared. */
static int64_t count_added(const struct policy_verdict *v, const struct policy_edit *e,
                           const json_t *approved, const struct dr_prepared *p,
                           struct policy_count both)
{
    if (e->has_wider_age || json_object_get(p->job, "keep_newest") != NULL) {
        const int64_t added = v->count.due + v->count.held - both.due - both.held;
        return !v->count.is_exact || !both.is_exact ? -1 : added > 0 ? added : 0;
    }
    const struct policy_count added = dr_policy_count_with(
        v, p, e->condition,
        dr_policy_join(p->job, approved, e->condition, true, p->request->planned_at));
    return added.is_exact ? added.due + added.held : -1;
}

/* If nothing is added, the run still carries both selections: items may change before it gets to
 * them. */
static int64_t ask_store(struct policy_verdict *v, const struct policy_edit *e,
                         const json_t *approved, struct dr_prepared *p)
{
    DR_AUTO(prepared) struct dr_prepared both = {0};
    int64_t added = -1;
    json_t *job = dr_policy_take_back(p->job, approved, e);
    if (e->condition != NULL) {
        dr_json_put(&job, e->condition,
                    dr_policy_join(p->job, approved, e->condition, false, p->request->planned_at));
    }
    if (plan_variant(v, p, job, p->request->is_dry_run, &both)) {
        const struct policy_count count = count_plan(v, &both);
        if ((added = count_added(v, e, approved, p, count)) == 0) {
            const struct dr_prepared replaced = *p;
            *p = both;
            both = replaced;
            v->count = count;
        }
    }
    return added;
}

/* The rest of the edit is provably narrower, so it counts as approved. The selection does not: it
 * may add items on another day. */
static void accept_the_rest(struct policy_verdict *v, const struct policy_edit *e,
                            const json_t *approved, const char *job)
{
    DR_AUTO(json) json_t *edited = dr_policy_parse_stored(job);
    DR_AUTO(json) json_t *accepted = dr_policy_take_back(edited, approved, e);
    DR_AUTO(free) char *text = accepted != NULL ? dr_json_text_in_order(accepted) : NULL;
    const char *kept = text != NULL ? dr_arena_strdup(v->arena, text) : NULL;
    v->accepted = kept != NULL ? kept : v->accepted;
}

static void judge_edit(struct policy_verdict *v, const char *job, struct dr_prepared *p)
{
    char planned[DR_NAME_BYTES];
    char told[DR_REASON_BYTES];
    const struct policy_edit e = dr_policy_compare(v->accepted, job);
    int64_t added = -1;
    if (e.scope == POLICY_NARROWER) {
        v->accepted = job[0] != '\0' ? job : v->accepted;
        return;
    }
    if (e.scope == POLICY_TO_ASK) {
        DR_AUTO(json) json_t *approved = dr_policy_parse_stored(v->accepted);
        added = dr_job_is_nothing_due(p) ? 0 : ask_store(v, &e, approved, p);
        if (added == 0) {
            accept_the_rest(v, &e, approved, job);
        }
    }
    if (added == 0 || dr_job_is_nothing_due(p)) {
        return;
    }
    dr_policy_tell_edit(&e, told);
    v->cause = POLICY_WIDENED;
    (void)snprintf(v->reason, sizeof v->reason, "%.200s%s; the plan has %s items", told,
                   e.scope != POLICY_TO_ASK ? ""
                   : added > 0              ? ": it selects items that the approved policy does not"
                               : ": the store could not compare it with the approved policy",
                   v->count.due < 0
                       ? "uncounted"
                       : dr_human_count((uint64_t)v->count.due, planned, sizeof planned));
}

/* {TABLE: ACTION} for the tables that the plan changes beside the one that its job names. */
static json_t *list_children(const struct dr_prepared *p)
{
    const json_t *tree = json_object_get(p->plan->facts, "tree");
    json_t *children = tree != NULL ? json_object() : NULL;
    for (size_t i = json_object_get(p->job, "tenant") == NULL; i < json_array_size(tree); i++) {
        const json_t *line = json_array_get(tree, i);
        const char *table = dr_json_get_text(line, "table");
        if (!dr_json_has_text(line, "action", "keep") &&
            !dr_json_has_text(children, table, "delete")) {
            (void)json_object_set(children, table, json_object_get(line, "action"));
        }
    }
    return children;
}

/* The children of the first plan count as approved. */
static void judge_children(struct policy_verdict *v, const struct dr_policy_row *row,
                           const struct dr_prepared *p)
{
    DR_AUTO(json) json_t *before = dr_policy_parse_stored(row->facts), *reached = list_children(p);
    DR_AUTO(str) struct dr_str added = {0};
    json_t *approved = json_object_get(before, "approved"), *action;
    const char *table;
    json_object_foreach(approved != NULL ? reached : NULL, table, action)
    {
        if (!json_equal(json_object_get(approved, table), action) &&
            !dr_json_has_text(approved, table, "delete")) {
            dr_str_addf(&added, "%s%s (%s)", added.len > 0 ? ", " : "", table,
                        json_string_value(action));
        }
    }
    if (added.len > 0 && !dr_job_is_nothing_due(p)) {
        const size_t used = strlen(v->reason);
        (void)snprintf(v->reason + used, sizeof v->reason - used,
                       "%sit reaches child tables that were not approved: %s", used > 0 ? "; " : "",
                       added.data);
        v->cause = v->cause != NULL ? v->cause : POLICY_NEW_CHILD;
    }
    DR_AUTO(json)
    json_t *facts = json_pack("{s:O*, s:O*, s:o}", "reached", reached, "approved",
                              added.len > 0 || v->cause != NULL ? approved : reached, "undated",
                              dr_age_undated(p->request->age));
    DR_AUTO(free) char *text = dr_json_text_in_order(facts);
    v->facts = text != NULL ? dr_arena_strdup(v->arena, text) : row->facts;
}

enum dr_code dr_policy_judge(struct dr_queue *q, const struct dr_policy *policy,
                             const struct dr_policy_row *row, struct dr_prepared *p,
                             struct policy_verdict *v, struct dr_err *err)
{
    v->accepted = v->compared = row->accepted;
    v->count = count_plan(v, p);
    judge_edit(v, policy->job, p);
    if (v->cause == NULL && !dr_job_is_nothing_due(p) && policy->approve_factor > 0) {
        DR_TRY(dr_policy_judge_size(q, policy, row->lineage, p, v, err));
    }
    judge_children(v, row, p);
    return DR_OK;
}

enum dr_code dr_policy_predict(struct dr_queue *q, const struct dr_job_rules *rules,
                               const struct dr_context *context, const struct dr_policy *p,
                               struct dr_prepared *plan, char **why_out, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(POLICY_ARENA_BYTES);
    struct policy_verdict v = {.rules = rules, .context = context, .arena = arena};
    struct dr_policy_rows rows = {0};
    *why_out = NULL;
    DR_TRY(dr_queue_policies(q, p->name, 0, v.arena, &rows, err));
    if (rows.count > 0) { /* the file may not have been recorded yet */
        rows.at->accepted = dr_policy_complete_job(rows.at, rows.at->accepted, v.arena);
        DR_TRY(dr_policy_judge(q, p, rows.at, plan, &v, err));
    }
    if (v.cause != NULL) {
        *why_out = dr_strdup(v.reason);
    }
    return DR_OK;
}
