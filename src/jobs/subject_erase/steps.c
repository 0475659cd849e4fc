/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a search into the jobs of children, and has each one planned without running it, so that
 * what would fail later is refused now. order.c sorts the jobs, and earlier.c takes account of
 * earlier erasures of the same people. Runs on the planning thread.
 *
 * The plans also complete the counts of the sites that the search has not read. Few functions
 * return a code: the first failure stays in the search, and later calls do nothing. */
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/job/children.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/retired.h"
#include "engine/plan/warnings.h"
#include "engine/privacy/tombstones/tombstones.h"
#include "engine/tier/tier.h"
#include "jobs/subject_erase/convert/convert.h"
#include "jobs/subject_erase/steps_private.h"
#include "jobs/subject_erase/walk/former.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/db/sqldb_spare.h"

/* ---- dry plans ---- */

/* Each sentence about a whole job is passed on once, with the first place that has it. */
static void pass_on_warning(struct preparer *p, const struct subject_site *site,
                            const struct dr_warning *w)
{
    if (dr_decision_is_open(w) ||
        (w->collection == nullptr && dr_set_add_text(&p->warned, w->text))) {
        dr_warn_again(p->search->warnings, w, "%s: %s", site->name, w->text);
    }
}

/* Takes a line of the tree of "sql.purge-family" for the job of `head`. Deleted rows are added to
 * `going` of the table's sites under that root, and to `count` unless the search has read them.
 * Rows that lose a reference are added to the erasure's `cleared`, unless a mask counts them. */
static void count_child(struct preparer *p, const struct subject_site *head, const json_t *line)
{
    struct subject_search *s = p->search;
    const char *table = dr_json_get_text(line, "table");
    const char *action = dr_json_get_text(line, "action");
    const uint64_t rows = dr_json_get_count(line, "rows");
    bool is_masked = false;
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->db != head->db || site->is_unreached ||
            strcmp(subject_shown_name(s, head, site->table), table) != 0) {
            continue;
        }
        is_masked |= site->is_releasing;
        const bool goes_with_head = site->root == head->root && site->action == DR_SUBJECT_DELETE;
        if (goes_with_head && strcmp(action, "delete") == 0) {
            if (!site->is_read) {
                site->count += rows;
            }
            site->going += rows;
        }
    }
    if (dr_starts_with(action, "set ") && !is_masked) {
        p->erasure->cleared += rows;
    }
}

static void warn_of_held_family(struct preparer *p, const struct subject_site *site,
                                const json_t *holds)
{
    DR_AUTO(set) struct dr_set seen = {};
    DR_AUTO(str) struct dr_str names = {};
    DR_JSON_EACH (hold, holds) {
        const char *name = dr_json_get_string(hold, "name");
        const size_t bytes = strcspn(name, "/"); /* without the number of a part */
        if (dr_set_add(&seen, name, bytes)) {
            dr_str_addf(&names, "%s%.*s", names.len > 0 ? " or " : "", (int)bytes, name);
        }
    }
    dr_warn(p->search->warnings, DR_WARN_ITEMS_STAY,
            "%s: rows stay with all their children, because legal hold %s covers them or a row "
            "that refers to them, such as a held person's reply; to erase a child table that is "
            "not held, give it an entry with \"find\"",
            site->name, dr_str_text(&names));
}

/* Whether the site's job also deletes rows of other sites. */
static bool has_deleted_children(const struct subject_search *s, const struct subject_site *site)
{
    if (site->action != DR_SUBJECT_DELETE) {
        return false;
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_site *child = s->link[i]->child;
        if (s->link[i]->parent != site || child == nullptr) {
            continue;
        }
        if (!child->has_own_job && child->action == DR_SUBJECT_DELETE && child->count > 0) {
            return true;
        }
    }
    return false;
}

/* Adds what a job's plan has counted to the site's `held` and `count`, and to its children. Passes
 * the plan's warnings on. */
static void take_summary(struct preparer *p, struct subject_site *site, const struct dr_plan *plan,
                         const json_t *summary)
{
    const json_t *tree = json_object_get(json_object_get(summary, "layout"), "tree");
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    const uint64_t held = dr_json_get_count(summary, "held");
    if (held > 0 && site->held == 0 && has_deleted_children(p->search, site)) {
        warn_of_held_family(p, site, json_object_get(summary, "legal_holds"));
    }
    site->held += held;
    if (!site->is_read) {
        site->count += dr_plan_estimated(plan) + held;
    }
    if (site->table != nullptr) {
        for (size_t i = 1; i < json_array_size(tree); i++) { /* the first line is the site's own */
            count_child(p, site, json_array_get(tree, i));
        }
    }
    for (const struct dr_warning *w = dr_warnings_first(dr_plan_warnings(plan, arena));
         w != nullptr; w = w->next) {
        pass_on_warning(p, site, w);
    }
}

/* Whether a key among the options of the place would give it. */
static bool is_consent_of_place(enum dr_consent consent)
{
    return consent == DR_CONSENT_TRIGGERS || consent == DR_CONSENT_ROW_SECURITY ||
           consent == DR_CONSENT_MISFITS;
}

/* Plans the job into `child`, which blocks for its store, and returns whether that has worked. A
 * refusal goes to the request's causes, so that the other places are still previewed. Any other
 * error fails the search. */
static bool plan_child(struct preparer *p, const struct subject_site *site, const json_t *job,
                       struct dr_prepared *child)
{
    struct subject_search *s = p->search;
    const enum dr_code rc = dr_child_preview(p->context, job, child, &s->err);
    if (rc == DR_OK || !dr_causes_can_defer(&s->err)) {
        return subject_check(s, site, rc);
    }
    const struct dr_refusal_cause *first = nullptr; /* it is the one in s->err */
    if (child->request != nullptr) {
        first = dr_causes_first(child->request->causes);
    }
    if (is_consent_of_place(s->err.consent)) {
        (void)dr_fail_from(&s->err, rc, &s->err,
                           "%s; that key goes under the \"options\" of this entry in the map",
                           s->err.msg);
    }
    dr_wrap(&s->err, "%s", site->place->where);
    dr_causes_add(p->request->causes, &s->err, nullptr);
    dr_causes_add_from(p->request->causes, first == nullptr ? nullptr : first->next,
                       site->place->where);
    dr_err_clear(&s->err);
    return false;
}

/* Plans one job of the site, and takes its counts and warnings. May add "irreversible" to `job`,
 * and set the erasure's `uncounted`. Returns the number of items; 0 after a refusal or failure.
 * Notes the plan's rehearsal in the request. */
static uint64_t preview(struct preparer *p, struct subject_site *site, json_t *job)
{
    struct subject_search *s = p->search;
    if (p->request->irreversible) {
        subject_put(s, job, "irreversible", json_true());
    }
    if (!subject_ok(s)) {
        return 0;
    }
    DR_AUTO(prepared) struct dr_prepared child = {.is_erasing = true};
    if (!plan_child(p, site, job, &child)) {
        return 0;
    }
    DR_AUTO(json) json_t *summary = nullptr;
    const enum dr_code rc = dr_plan_to_json(child.plan, false, &summary, &s->err);
    if (!subject_check(s, site, rc)) {
        return 0;
    }
    take_summary(p, site, child.plan, summary);
    dr_child_note_rehearsal(p->request, child.plan);

    const uint64_t estimated = dr_plan_estimated(child.plan);
    const bool lacks_count = json_is_false(json_object_get(summary, "estimate_known"));
    /* Where plans only estimate, the search has read the keys. */
    if (!lacks_count || site->place->traits->only_estimates || dr_job_is_nothing_due(&child)) {
        return estimated;
    }
    p->erasure->uncounted = site;
    return estimated > 0 ? estimated : 1; /* so that the job keeps its place in the order */
}

/* ---- steps ---- */

static void append_step(struct subject_erasure *e, struct subject_step step)
{
    DR_ARRAY_GROW(e->step, e->step_count, e->step_room);
    e->step[e->step_count++] = step;
}

/* Previews each job of the site, and appends a step for it unless there is nothing to erase. */
static void add_erasing_steps(struct preparer *p, struct subject_site *site,
                              enum subject_stage stage)
{
    struct subject_search *s = p->search;
    DR_AUTO(json) json_t *jobs = subject_jobs(s, site, SUBJECT_ERASE);
    DR_AUTO(json) json_t *previews = subject_jobs(s, site, SUBJECT_PREVIEW);
    for (size_t i = 0; subject_ok(s) && i < json_array_size(jobs); i++) {
        const uint64_t estimated = preview(p, site, json_array_get(previews, i));
        if (estimated > 0 || site->count > site->held) {
            json_t *job = json_incref(json_array_get(jobs, i));
            append_step(p->erasure, (struct subject_step){site, stage, job, estimated});
        }
    }
}

/* Appends a step for each job that looks for the site's items again. These are not previewed. */
static void add_looking_steps(struct preparer *p, const struct subject_site *site)
{
    struct subject_search *s = p->search;
    DR_AUTO(json) json_t *jobs = subject_jobs(s, site, SUBJECT_LOOK_AGAIN);
    for (size_t i = 0; subject_ok(s) && i < json_array_size(jobs); i++) {
        json_t *job = json_incref(json_array_get(jobs, i));
        append_step(p->erasure, (struct subject_step){site, SUBJECT_STAGE_LOOK_AGAIN, job, 0});
    }
}

/* Adds the steps of a stage for the sites that go last, or for the others. */
static void add_stage(struct preparer *p, const struct subject_order *order,
                      enum subject_stage stage, bool takes_last)
{
    for (size_t i = 0; i < order->count; i++) {
        struct subject_site *site = order->site[i];
        if (order->is_last[site->index] != takes_last) {
            continue;
        }
        if (stage == SUBJECT_STAGE_LOOK_AGAIN) {
            add_looking_steps(p, site);
        } else {
            add_erasing_steps(p, site, stage);
        }
    }
}

/* A held row keeps its whole family. Sets `held` of each child to its rows that no plan deletes. */
static void count_held_children(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        const bool goes_with_parent = site->action == DR_SUBJECT_DELETE && !site->has_own_job;
        if (goes_with_parent && site->root->held > 0 && site->count > site->going) {
            site->held = site->count - site->going;
        }
    }
}

/* Fills the erasure's steps. Fails the search with the first refusal of any preview. */
static void add_all_steps(struct preparer *p)
{
    struct subject_search *s = p->search;
    struct subject_order order = {};
    if (subject_ok(s)) {
        order = subject_order_sites(s);
    }
    add_stage(p, &order, SUBJECT_STAGE_OTHERS, false);
    add_stage(p, &order, SUBJECT_STAGE_IDENTITIES, true);
    add_stage(p, &order, SUBJECT_STAGE_LOOK_AGAIN, false);
    add_stage(p, &order, SUBJECT_STAGE_LOOK_AGAIN, true);
    subject_order_fini(&order);
    if (dr_causes_first(p->request->causes) != nullptr) {
        s->rc = dr_causes_raise(p->request->causes, &s->err);
    }
    count_held_children(s);
}

/* ---- rows that several sites delete ---- */

typedef bool site_filter(const struct subject_site *site, const struct subject_site *other);

/* Held rows are in no estimate. */
static bool is_later_estimate(const struct subject_site *site, const struct subject_site *other)
{
    return other->root->index > site->root->index && site->held + other->held == 0;
}

static bool takes_rows_first(const struct subject_site *site, const struct subject_site *other)
{
    return other->has_own_job || other->root->index > site->root->index;
}

/* How many of the site's rows are also deleted by the sites that `counts` accepts. */
static uint64_t count_overlap(const struct subject_search *s, const struct subject_site *site,
                              site_filter *counts)
{
    if (site->table == nullptr || site->action != DR_SUBJECT_DELETE) {
        return 0;
    }
    DR_AUTO(set) struct dr_set both = {};
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *other = s->site[i];
        const bool deletes_there =
            other->table == site->table && other->action == DR_SUBJECT_DELETE;
        if (!deletes_there || !counts(site, other)) {
            continue;
        }
        for (size_t n = 0; n < other->seen.ids.count; n++) {
            size_t bytes = 0;
            const char *id = dr_set_key(&other->seen.ids, n, &bytes);
            if (dr_set_has(&site->seen.ids, id, bytes)) {
                (void)dr_set_add(&both, id, bytes);
            }
        }
    }
    return both.count;
}

uint64_t subject_count_repeated(const struct subject_search *s, const struct subject_site *site)
{
    return site->has_own_job ? 0 : count_overlap(s, site, takes_rows_first);
}

/* Each job was planned as if it ran alone. Takes the rows that are counted twice out of the steps'
 * estimates, and adds them to e->overlap. */
static void subtract_overlaps(struct subject_erasure *e)
{
    for (size_t i = 0; i < e->search.site_count; i++) {
        const struct subject_site *site = e->search.site[i];
        uint64_t rest = count_overlap(&e->search, site, is_later_estimate);
        e->overlap += rest;
        for (size_t k = 0; rest > 0 && k < e->step_count; k++) {
            struct subject_step *step = &e->step[k];
            if (step->site->root == site->root && step->site->action == DR_SUBJECT_DELETE) {
                const uint64_t part = rest < step->estimated ? rest : step->estimated;
                step->estimated -= part;
                rest -= part;
            }
        }
    }
}

/* ---- the whole preparation ---- */

/* Fails the search if the place erases from a retired copy. A map may name such a copy beside the
 * live one, so that the person goes from both at once. It is then added to the erasure's `retired`
 * instead. */
static void check_live(struct preparer *p, const struct dr_subject_place *place)
{
    struct subject_search *s = p->search;
    struct subject_erasure *e = p->erasure;
    if (place->action == DR_SUBJECT_KEEP) {
        return;
    }
    struct dr_retired r = {p->context->queue, place->url, .name = dr_or_empty(place->table)};
    s->rc = dr_retired_check(&r, &s->err);
    if (r.by == 0) {
        return;
    }
    for (size_t i = 0; i < s->site_count; i++) {
        const struct dr_subject_place *other = s->site[i]->place;
        const bool names_live_copy =
            dr_is_same_text(other->table, r.live) || dr_is_same_text(other->table, r.other);
        if (other->traits == place->traits && names_live_copy) {
            s->rc = DR_OK;
            if (e->retired == nullptr) {
                e->retired = json_object();
            }
            subject_put(s, e->retired, r.name, json_true());
        }
    }
}

/* Counts the people's rows in the cold tiers by the erasure's record, and asks about renames. */
static void plan_tiers(struct preparer *p)
{
    struct subject_search *s = p->search;
    DR_AUTO(tombstones) struct tombstones *marks = nullptr;
    DR_AUTO(json) json_t *rows = nullptr;
    s->rc = tombstones_draft(&p->erasure->record, s->recorded, &marks, &s->err);
    if (subject_ok(s)) {
        s->rc = dr_tier_count_rows(p->context->queue, marks, &rows, &s->err);
    }
    if (json_array_size(rows) > 0) {
        p->erasure->tier_rows = json_incref(rows);
        s->is_found[0] |= json_array_size(s->people) == 1; /* of several, it is not known who */
    }
    subject_former_report(s, &p->archives);
}

/* Runs the search, and fills the erasure's steps and record from it. The request's `erasure` then
 * points to that record. It only reads the stores and the queue. */
static void prepare(struct preparer *p, bool has_holds)
{
    struct subject_erasure *e = p->erasure;
    struct subject_search *s = p->search;
    const bool has_queue = p->context != nullptr && p->context->queue != nullptr;
    *s = (struct subject_search){.map = e->map,
                                 .people = e->people,
                                 .known = e->known,
                                 .is_on_record = p->is_on_record,
                                 .earlier_ops = p->earlier_ops,
                                 .is_erasing = true,
                                 .has_holds = has_holds,
                                 .keeps_connections = true};
    const bool asks_history = has_queue && !e->is_replay;
    if (asks_history) {
        subject_earlier_read(p);
    }
    if (subject_ok(s)) {
        subject_archives_search(s, asks_history ? p->context->queue : nullptr, &p->archives);
    }
    subject_tables_close(s);
    for (size_t i = 0; subject_ok(s) && has_queue && i < s->site_count; i++) {
        check_live(p, s->site[i]->place);
    }
    for (size_t i = 0; subject_ok(s) && has_queue && i < s->site_count; i++) {
        subject_items_search_copies(s, s->site[i], p->context->queue);
    }
    if (subject_ok(s)) {
        subject_earlier_doubt(p);
        subject_earlier_compare_places(p);
        add_all_steps(p);
        subtract_overlaps(e);
        subject_count_once(e);
        subject_review(e);
    }
    if (subject_ok(s)) {
        e->record = subject_record_new_people(p);
        p->request->erasure = &e->record;
    }
    if (subject_ok(s) && asks_history) {
        plan_tiers(p);
    }
    if (subject_ok(s) && has_queue && e->rest != nullptr) {
        subject_finish_judge(e, p->context->queue);
    }
}

enum dr_code subject_erasure_prepare(struct dr_request *r, const struct dr_context *context,
                                     struct dr_err *err)
{
    struct subject_erasure *e = r->details;
    struct subject_search *s = &e->search;
    if (e->finishes != 0 && context != nullptr && context->queue != nullptr) {
        DR_TRY(subject_finish_begin(r, context->queue, err));
    }
    if (e->map == nullptr) {
        return dr_fail_as(err, e->no_map.code, &e->no_map);
    }
    if (e->is_replay) {
        DR_TRY(subject_renew_map(&e->map, DR_SUBJECT_FOR_ERASURE, err));
        e->map->outside_count = 0; /* the first erasure tells them */
        DR_TRY(subject_replay_prepare(r, context, err));
    }
    DR_AUTO(json) json_t *holds = nullptr;
    if (context != nullptr && context->queue != nullptr) {
        DR_TRY(dr_legal_hold_list(context->queue, false, &holds, err));
    }
    const bool has_holds = json_array_size(holds) > 0 || e->rest != nullptr;
    struct preparer p = {.request = r,
                         .erasure = e,
                         .search = s,
                         .context = context,
                         .earlier_ops = json_array(),
                         .is_on_record = dr_calloc(json_array_size(e->people) + 1, sizeof(bool)),
                         .history = dr_calloc(json_array_size(e->people) + 1, sizeof *p.history)};
    dr_sqldb_spare_use(true);
    dr_sqldb_catalog_begin();
    prepare(&p, has_holds);
    dr_sqldb_catalog_end();
    dr_sqldb_spare_use(false);
    dr_sqldb_spare_close(true);
    s->is_on_record = nullptr;
    s->earlier_ops = nullptr;
    json_decref(p.earlier_ops);
    dr_free(p.is_on_record);
    dr_free(p.history);
    subject_archives_fini(s, &p.archives);
    dr_set_fini(&p.warned);
    if (!subject_ok(s) && err != nullptr) {
        *err = s->err;
    }
    return s->rc;
}
