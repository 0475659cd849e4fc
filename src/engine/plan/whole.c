/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a job may take every item of a collection. Pure.
 *
 * A bad import can make last night's condition match everything. That the job has run before, or
 * that the table is small, does not tell this from an ordinary night. Only two things do:
 *
 * - The job selects only by time. All of a table falls due when its writers pause.
 * - Most of the job's latest runs took most of what the table then had, as in a queue. For a large
 *   table one such run is too few, because a first run often clears a backlog.
 *
 * Both have a limit in size, because a migration may have changed what a column or a table is for,
 * and both need an archive. Any other job needs "whole_collection". Whatever lets a job pass, it
 * warns unless the table is a queue that its runs usually leave empty. */
#include "engine/plan/whole.h"

#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "data/warning.h"
#include "engine/plan/by_time.h"
#include "engine/plan/nightly.h"
#include "engine/plan/walk.h"
#include "engine/request/age.h"
#include "sql/walk/survey.h"

constexpr int FEW_ITEMS = 100;
constexpr int GROWTH_MAX = 2;        /* of what falls due by time, since the last run */
constexpr int QUEUE_GROWTH_MAX = 10; /* of a queue, since its fullest night */
constexpr int LARGE_QUEUE_RUNS_MIN = 2;

/* ---- earlier runs ---- */

struct share {
    uint64_t items, total;
};

struct past {
    size_t runs, runs_taking_most, runs_taking_all;
    uint64_t items_max; /* of those that took most */
};

static bool has_warned_of_all(const json_t *summary)
{
    DR_JSON_EACH (warning, json_object_get(summary, "warnings")) {
        const char *code = dr_json_get_string(warning, "code");
        if (dr_is_listed(code, "takes_all data_at_risk")) {
            return true;
        }
    }
    return false;
}

/* Up to 0.5.0, only the parts had these numbers. A purge with children has no parts, so today's
 * rows stand in for those that it left, unless it has warned of taking all. */
static struct share read_share(const json_t *summary, const struct dr_collection *c)
{
    const char *name = c->name;
    const json_t *share = json_object_get(json_object_get(summary, DR_PLAN_SHARES_KEY), name);
    if (share != nullptr) {
        return (struct share){dr_json_get_count(share, "items"), dr_json_get_count(share, "total")};
    }
    DR_JSON_EACH (part, json_object_get(summary, "parts")) {
        if (dr_json_has_text(part, "collection", name)) {
            return (struct share){dr_json_get_count(part, "estimated"),
                                  dr_json_get_count(part, "total")};
        }
    }
    if (dr_json_get_length(summary, "parts") == 0) {
        const uint64_t chosen = dr_json_get_count(json_object_get(summary, "layout"), "chosen");
        const uint64_t left = has_warned_of_all(summary) ? 0 : c->rows_total;
        return (struct share){chosen, chosen + left};
    }
    const bool is_whole_job = dr_json_has_text(summary, "target", name);
    return (struct share){is_whole_job ? dr_json_get_count(summary, "estimated") : 0,
                          dr_json_get_count(summary, "total")};
}

static struct past read_past(const struct dr_plan *p, const struct dr_collection *c)
{
    const struct dr_request *r = p->request;
    struct past past = {.runs = r->earlier_run_count};
    for (size_t i = 0; i < r->earlier_run_count; i++) {
        const struct dr_earlier_run *run = &r->earlier_run[i];
        struct share share = read_share(run->summary, c);
        if (run->is_done && run->items < share.items) { /* the plan's number was an upper bound */
            share.items = run->items;
        }
        if (share.total > 0 && share.items > share.total / 2) {
            past.runs_taking_most++;
            past.runs_taking_all += share.items >= share.total;
            past.items_max = share.items > past.items_max ? share.items : past.items_max;
        }
    }
    return past;
}

static bool is_small(const struct dr_collection *c)
{
    return c->rows_total <= DR_SMALL_ITEMS_MAX;
}

static bool is_queue(const struct dr_collection *c, struct past past)
{
    const bool has_usual_size =
        c->rows_total <= FEW_ITEMS || c->rows_total <= past.items_max * QUEUE_GROWTH_MAX;
    const bool is_proven = is_small(c) || past.runs_taking_most >= LARGE_QUEUE_RUNS_MIN;
    return past.runs_taking_most > past.runs / 2 && has_usual_size && is_proven;
}

static bool is_usually_emptied(struct past past)
{
    return past.runs_taking_all > 0 && past.runs_taking_all * 2 >= past.runs;
}

const char *dr_plan_earlier_shares_text(const struct dr_plan *p, const struct dr_collection *c)
{
    const struct past past = read_past(p, c);
    if (past.runs == 0 || is_queue(c, past)) {
        return "";
    }
    return ". This is unusual for the job, so first check the data and the condition";
}

/* ---- the rule ---- */

static bool has_age(const struct dr_request *r)
{
    return r->age != nullptr && r->age->has_limit;
}

/* A mistake in a written time would have shown in an earlier run. */
static bool is_plausibly_due(const struct dr_request *r, const struct dr_collection *c)
{
    const bool is_tried = r->earlier_items > 0;
    const bool has_usual_size =
        c->rows_total <= FEW_ITEMS || c->rows_total <= r->earlier_items * GROWTH_MAX;
    if (is_small(c)) {
        return has_age(r) || (is_tried && (has_usual_size || dr_plan_reads_clock(r)));
    }
    return is_tried && has_usual_size && (has_age(r) || dr_plan_reads_clock(r));
}

/* Of the selected items, those that stay because others refer to them. */
static uint64_t count_referenced(const struct dr_plan *p, const struct dr_collection *c)
{
    const bool deletes_children = p->request->kind->runner != nullptr;
    if (deletes_children || p->request->mask != nullptr || c->referenced != DR_EXTENT_COUNTED) {
        return 0;
    }
    return p->survey->sql != nullptr ? p->survey->sql->references.rows : c->rows_referenced;
}

/* A nightly job may have left only the items that it cannot take. */
static bool takes_nothing(const struct dr_plan *p, const struct dr_collection *c)
{
    const bool is_repeated = p->request->earlier_items > 0 || has_age(p->request);
    return is_repeated && c->selected == DR_EXTENT_COUNTED &&
           count_referenced(p, c) >= c->rows_matched;
}

static bool may_take_all(const struct dr_plan *p, const struct dr_collection *c, struct past past)
{
    const struct dr_request *r = p->request;
    const bool is_by_time = dr_plan_selects_only_by_time(r);
    if (r->whole_collection) {
        return true;
    }
    if (r->may_select_all) {
        return past.runs == 0 || past.runs_taking_most > past.runs / 2 || is_by_time;
    }
    const bool is_size_known =
        c->selected == DR_EXTENT_COUNTED || (c->selected == DR_EXTENT_ALL && is_small(c));
    if (r->irreversible || !is_size_known) {
        return false;
    }
    if (takes_nothing(p, c)) {
        return true;
    }
    /* An emptied table makes NOT IN and NOT EXISTS true for every row. */
    const bool is_usual = is_queue(c, past) && !dr_plan_reads_other_rows(r);
    return is_usual || (is_by_time && is_plausibly_due(r, c));
}

bool dr_plan_may_find_none(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    const bool is_repeated = has_age(r) || (r->earlier_items > 0 && !dr_plan_reads_other_rows(r));
    return r->whole_collection || r->may_select_all || (is_repeated && !r->irreversible);
}

/* ---- the warning ---- */

static void warn_of_all(const struct dr_plan *p, const struct dr_collection *c, struct past past)
{
    const struct dr_request *r = p->request;
    const bool is_sure = c->selected != DR_EXTENT_UNKNOWN && !dr_plan_is_estimate(p, c);
    const bool keeps_items = r->mask != nullptr ||
                             json_object_get(r->json, "elements") != nullptr ||
                             json_object_get(r->json, "expire") != nullptr;
    const bool do_some_stay =
        c->rows_held > 0 || count_referenced(p, c) > 0 || c->sight != DR_SEES_ALL;
    const bool is_emptied_queue =
        is_usually_emptied(past) && (r->whole_collection || is_queue(c, past));
    const bool is_expected = is_emptied_queue || takes_nothing(p, c);
    if (r->is_erasing || (is_expected && r->whole_collection)) {
        return;
    }
    const bool empties = is_sure && !keeps_items && !do_some_stay;
    struct dr_warning *w =
        dr_warn(p->warnings, DR_WARN_TAKES_ALL,
                "this %s everything in %s%s; check that nothing there should stay",
                is_sure ? "selects" : "may select", c->name, empties ? " and leaves it empty" : "");
    w->is_hint = is_expected;
    if (empties && !is_expected) {
        (void)json_array_append_new(p->emptied, json_string(c->name));
    }
}

bool dr_plan_accept_share(const struct dr_plan *p, const struct dr_collection *c)
{
    (void)json_object_set_new(p->shares, c->name,
                              json_pack("{s:I, s:I}", "items", (json_int_t)c->rows_matched, "total",
                                        (json_int_t)c->rows_total));
    if (dr_collection_selected(c) == DR_EXTENT_PART) {
        return true;
    }
    const struct past past = read_past(p, c);
    if (!may_take_all(p, c, past)) {
        return false;
    }
    warn_of_all(p, c, past);
    return true;
}
