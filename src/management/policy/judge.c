/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a plan may run without a person. A question to the store is the dry run of a
 * variant of the job, so it reads a selection exactly as a run does. Planning thread. */
#include <stdio.h>

#include "base/json_build.h"
#include "data/age.h"
#include "engine/key.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"
#include "management/policy/policy_private.h"

constexpr int UNKNOWN = -1; /* as a number of items */

static const struct policy_count uncounted = {.due = UNKNOWN};

const char *dr_policy_format_due(struct policy_count count, char digits[POLICY_COUNT_BYTES])
{
    if (count.due < 0) {
        return "uncounted";
    }
    return dr_human_count((uint64_t)count.due, digits, POLICY_COUNT_BYTES);
}

/* Plans `job`, which it takes and which may be NULL, at the moment of the plan `like`. Returns
 * false after any error. Release *out then too. */
static bool plan_variant(const struct policy_verdict *v, const struct dr_prepared *like,
                         json_t *job, bool is_dry_run, struct dr_prepared *out)
{
    struct dr_err ignored = {};
    enum dr_error_source error_source = DR_AT_NOTHING;
    if (job == nullptr) {
        return false;
    }
    enum dr_code rc = dr_job_parse(v->rules, job, "policy", out, &ignored);
    if (rc != DR_OK) {
        return false;
    }
    out->request->planned_at = like->request->planned_at;
    out->request->is_dry_run = is_dry_run;
    out->request->is_rehearsed = is_dry_run && json_object_get(job, "set") != nullptr;
    rc = dr_policy_plan_parsed(v->rules, v->context, out, &error_source, &ignored);
    return rc == DR_OK;
}

/* What the plan says, without asking the store. An upper bound, such as the size of a Redis
 * database, says nothing about what is due, but such a plan may have an estimate from a sample. */
static struct policy_count read_count(const struct dr_plan *plan)
{
    struct policy_count count = {.due = (int64_t)plan->estimated,
                                 .held = (int64_t)plan->held,
                                 .is_exact = plan->is_estimate_known};
    if (count.is_exact) {
        return count;
    }
    if (plan->is_upper_bound) {
        const json_t *sampled = json_object_get(plan->facts, "keys");
        count.due = sampled != nullptr ? json_integer_value(sampled) : UNKNOWN;
    } else if (count.due <= 0) {
        count.due = UNKNOWN;
    }
    return count;
}

/* Counts by a dry run of `job`, which is as for plan_variant. */
static struct policy_count count_variant(const struct policy_verdict *v,
                                         const struct dr_prepared *like, json_t *job)
{
    DR_AUTO(prepared) struct dr_prepared dry = {};
    const bool is_planned = plan_variant(v, like, job, true, &dry);
    if (!is_planned) {
        return uncounted;
    }
    return read_count(dry.plan);
}

/* If the plan has only a sample, this plans a dry run, which reads a far larger one. */
static struct policy_count count_plan(const struct policy_verdict *v, const struct dr_prepared *p)
{
    const struct dr_plan *plan = p->plan;
    const bool has_only_sample = !plan->is_estimate_known && plan->is_upper_bound &&
                                 json_object_get(plan->facts, "keys") != nullptr;
    if (has_only_sample && !p->request->is_dry_run) {
        return count_variant(v, p, json_deep_copy(p->job));
    }
    return read_count(plan);
}

struct policy_count dr_policy_count_with(const struct policy_verdict *v,
                                         const struct dr_prepared *p, const char *key,
                                         json_t *value)
{
    DR_AUTO(json) json_t *job = json_deep_copy(p->job);
    DR_JSON_MEMBERS (name, member, p->job) {
        if ((dr_kind_key_traits(name) & DR_KEY_METHOD) != 0) {
            (void)json_object_del(job, name);
        }
    }
    /* No guard may refuse to count, and no undo is rehearsed on these items. An update cannot be
     * irreversible. */
    const bool is_update = json_object_get(job, "set") != nullptr;
    json_t *changes = json_pack("{s:o, s:b, s:b, s:b, s:i, s:{s:i}}", key, value, "allow_scan",
                                true, "whole_collection", true, "irreversible", !is_update,
                                "max_items", 0, "tuning", "max_items", 0);
    const int status = json_object_update_new(job, changes);
    if (status != 0) {
        return uncounted;
    }
    return count_variant(v, p, json_incref(job));
}

/* How many items only the new selection has, held ones included; UNKNOWN if the store cannot tell.
 * `both` is the plan within both selections. No condition can negate an age or a ranking, so then
 * the two plans are compared. */
static int64_t count_added(const struct policy_verdict *v, const struct policy_edit *e,
                           const json_t *approved, const struct dr_prepared *p,
                           struct policy_count both)
{
    if (e->has_wider_age || json_object_get(p->job, "keep_newest") != nullptr) {
        if (!v->count.is_exact || !both.is_exact) {
            return UNKNOWN;
        }
        const int64_t added = v->count.due + v->count.held - both.due - both.held;
        return added > 0 ? added : 0;
    }
    json_t *only_new = dr_policy_join(p->job, approved, e->condition, true, p->request->planned_at);
    const struct policy_count added = dr_policy_count_with(v, p, e->condition, only_new);
    return added.is_exact ? added.due + added.held : UNKNOWN;
}

/* Returns how many items the edit adds, or UNKNOWN. If it adds none, *p and v->count are replaced
 * by the plan within both selections, because items may change before the run gets to them. */
static int64_t ask_store(struct policy_verdict *v, const struct policy_edit *e,
                         const json_t *approved, struct dr_prepared *p)
{
    json_t *job = dr_policy_take_back(p->job, approved, e);
    if (e->condition != nullptr) {
        dr_json_put(&job, e->condition,
                    dr_policy_join(p->job, approved, e->condition, false, p->request->planned_at));
    }
    DR_AUTO(prepared) struct dr_prepared both = {};
    const bool is_planned = plan_variant(v, p, job, p->request->is_dry_run, &both);
    if (!is_planned) {
        return UNKNOWN;
    }
    const struct policy_count count = count_plan(v, &both);
    const int64_t added = count_added(v, e, approved, p, count);
    if (added == 0) {
        const struct dr_prepared replaced = *p;
        *p = both;
        both = replaced; /* and so is released */
        v->count = count;
    }
    return added;
}

/* The text of `json` in the verdict's arena, or `fallback` if it has none. */
static const char *keep_text(const struct policy_verdict *v, const json_t *json,
                             const char *fallback)
{
    if (json == nullptr) {
        return fallback;
    }
    DR_AUTO(free) char *text = dr_json_text_in_order(json);
    if (text == nullptr) {
        return fallback;
    }
    return dr_arena_strdup(v->arena, text);
}

/* The rest of the edit is provably narrower, so it goes into v->accepted. The selection does not:
 * it may add items on another day. */
static void accept_the_rest(struct policy_verdict *v, const struct policy_edit *e,
                            const json_t *approved, const char *job)
{
    DR_AUTO(json) json_t *edited = dr_policy_parse_stored(job);
    DR_AUTO(json) json_t *accepted = dr_policy_take_back(edited, approved, e);
    v->accepted = keep_text(v, accepted, v->accepted);
}

/* Sets v->cause and v->reason. `added` is what ask_store has found, if it was asked. */
static void await_approval_of_edit(struct policy_verdict *v, const struct policy_edit *e,
                                   int64_t added)
{
    char edit[DR_REASON_BYTES];
    dr_policy_tell_edit(e, edit);
    const char *finding = "";
    if (e->scope == POLICY_TO_ASK && added > 0) {
        finding = ": it selects items that the approved policy does not";
    } else if (e->scope == POLICY_TO_ASK) {
        finding = ": the store could not compare it with the approved policy";
    }
    char digits[POLICY_COUNT_BYTES];
    const char *planned = dr_policy_format_due(v->count, digits);
    v->cause = POLICY_WIDENED;
    (void)snprintf(v->reason, sizeof v->reason, "%.200s%s; the plan has %s items", edit, finding,
                   planned);
}

/* Compares the policy's `job` with v->accepted, which takes over what is provably narrower.
 * Anything else makes the run wait, unless it selects nothing more today. May replace *p, as
 * ask_store. */
static void judge_edit(struct policy_verdict *v, const char *job, struct dr_prepared *p)
{
    const struct policy_edit e = dr_policy_compare(v->accepted, job);
    if (e.scope == POLICY_NARROWER) {
        if (job[0] != '\0') {
            v->accepted = job;
        }
        return;
    }
    int64_t added = UNKNOWN;
    if (e.scope == POLICY_TO_ASK) {
        DR_AUTO(json) json_t *approved = dr_policy_parse_stored(v->accepted);
        added = 0;
        if (!dr_job_is_nothing_due(p)) {
            added = ask_store(v, &e, approved, p);
        }
        if (added == 0) {
            accept_the_rest(v, &e, approved, job);
            return;
        }
    }
    if (!dr_job_is_nothing_due(p)) {
        await_approval_of_edit(v, &e, added);
    }
}

/* {TABLE: ACTION} for the tables that the plan changes beside the one that its job names. NULL for
 * a plan without a tree of tables. */
static json_t *list_children(const struct dr_prepared *p)
{
    const json_t *tree = json_object_get(p->plan->facts, "tree");
    if (tree == nullptr) {
        return nullptr;
    }
    json_t *children = json_object();
    /* The first line is the table that the job names, unless the job is about a tenant. */
    const size_t first = json_object_get(p->job, "tenant") == nullptr ? 1 : 0;
    for (size_t i = first; i < json_array_size(tree); i++) {
        const json_t *line = json_array_get(tree, i);
        const char *table = dr_json_get_text(line, "table");
        if (!dr_json_has_text(line, "action", "keep") &&
            !dr_json_has_text(children, table, "delete")) {
            (void)json_object_set(children, table, json_object_get(line, "action"));
        }
    }
    return children;
}

/* Appends "TABLE (ACTION), ..." for what is reached and not approved. An approval to delete covers
 * any action. */
static void list_unapproved(const json_t *reached, const json_t *approved, struct dr_str *out)
{
    DR_JSON_MEMBERS (table, action, reached) {
        const bool is_approved = json_equal(json_object_get(approved, table), action) ||
                                 dr_json_has_text(approved, table, "delete");
        if (!is_approved) {
            dr_str_addf(out, "%s%s (%s)", out->len > 0 ? ", " : "", table,
                        json_string_value(action));
        }
    }
}

/* Makes the run wait if it reaches child tables that were not approved, and sets v->facts. The
 * children of the first plan count as approved. */
static void judge_children(struct policy_verdict *v, const struct dr_policy_row *row,
                           const struct dr_prepared *p)
{
    DR_AUTO(json) json_t *before = dr_policy_parse_stored(row->facts);
    DR_AUTO(json) json_t *reached = list_children(p);
    json_t *approved = json_object_get(before, "approved");
    DR_AUTO(str) struct dr_str added = {};
    if (approved != nullptr) {
        list_unapproved(reached, approved, &added);
    }
    if (added.len > 0 && !dr_job_is_nothing_due(p)) {
        const size_t used = strlen(v->reason);
        (void)snprintf(v->reason + used, sizeof v->reason - used,
                       "%sit reaches child tables that were not approved: %s", used > 0 ? "; " : "",
                       added.data);
        if (v->cause == nullptr) {
            v->cause = POLICY_NEW_CHILD;
        }
    }
    if (added.len == 0 && v->cause == nullptr) {
        approved = reached;
    }
    DR_AUTO(json)
    json_t *facts = json_pack("{s:O*, s:O*, s:o, s:b}", "reached", reached, "approved", approved,
                              "undated", dr_age_undated(p->request->age), "has_run", v->has_run);
    v->facts = keep_text(v, facts, row->facts);
}

/* Old runs are forgotten, so the answer is kept in the row's facts. */
static enum dr_code find_earlier_run(struct dr_queue *q, const struct dr_policy_row *row,
                                     struct policy_verdict *v, struct dr_err *err)
{
    const struct dr_policy_run_filter all = {.lineage = row->lineage, .limit = DR_POLICY_RUNS_KEPT};
    struct dr_policy_run_list runs = {};
    DR_AUTO(json) json_t *facts = dr_policy_parse_stored(row->facts);
    v->has_run = dr_json_get_flag(facts, "has_run");
    DR_TRY(v->has_run ? DR_OK : dr_queue_policy_runs(q, &all, v->arena, &runs, err));
    for (size_t i = 0; i < runs.count; i++) {
        v->has_run |= runs.at[i].op_id != 0;
    }
    return DR_OK;
}

/* A policy that has had items may have taken all that had its field. One that has never had any
 * would succeed for ever with a misspelt name. */
static enum dr_code check_field(const struct policy_verdict *v, const struct dr_prepared *p,
                                struct dr_err *err)
{
    const struct dr_age *age = p->request->age;
    const bool is_declared = age != nullptr && age->type != DR_TIME_UNKNOWN;
    if (v->has_run || is_declared) {
        return DR_OK;
    }
    const struct dr_warning *w = dr_warnings_first(dr_plan_warnings(p->plan, v->arena));
    while (w != nullptr && w->code != DR_WARN_MISSING_FIELD) {
        w = w->next;
    }
    return w == nullptr ? DR_OK
                        : dr_fail(err, DR_REFUSED, "%s%s", w->text,
                                  age != nullptr ? "; if it is right, set ‹older_than.type›" : "");
}

enum dr_code dr_policy_judge(struct dr_queue *q, const struct dr_policy *policy,
                             const struct dr_policy_row *row, struct dr_prepared *p,
                             struct policy_verdict *v, struct dr_err *err)
{
    v->compared = row->accepted;
    v->accepted = row->accepted;
    DR_TRY(find_earlier_run(q, row, v, err));
    DR_TRY(check_field(v, p, err));
    v->count = count_plan(v, p);
    judge_edit(v, policy->job, p);
    if (v->cause == nullptr && !dr_job_is_nothing_due(p)) {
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
    struct dr_policy_rows rows = {};
    *why_out = nullptr;
    DR_TRY(dr_queue_policies(q, p->name, 0, v.arena, &rows, err));
    if (rows.count > 0) { /* the file may not have been recorded yet */
        rows.at->accepted = dr_policy_complete_job(rows.at, rows.at->accepted, v.arena);
        DR_TRY(dr_policy_judge(q, p, rows.at, plan, &v, err));
    }
    if (v.cause != nullptr) {
        *why_out = dr_strdup(v.reason);
    }
    return DR_OK;
}
