/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a plan for people. Pure. */
#include "engine/plan/plan_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/named.h"
#include "engine/plan/columns.h"
#include "engine/request/tier.h"
#include "store/description.h"
#include "store/mask.h"

constexpr size_t CELL_BYTES = 48;
constexpr size_t URL_BYTES = 1024;

void plan_print_line(struct dr_str *out, const char *head, const char *text)
{
    dr_str_add(out, head);
    dr_print_lines(out, text);
    dr_str_addc(out, '\n');
}

void plan_print_estimate(const struct dr_plan *p, uint64_t n, bool is_known, struct dr_str *out)
{
    if (!is_known && (p->is_upper_bound || p->is_shared) && n == 0) {
        dr_str_add(out, "unknown");
        return;
    }
    if (!is_known) {
        dr_str_add(out, p->is_upper_bound ? "up to " : p->is_shared ? "about " : ">= ");
    }
    dr_print_count(out, n);
}

void plan_print_total(const struct dr_plan *p, uint64_t n, struct dr_str *out)
{
    if (!dr_json_get_flag(p->facts, "approximate")) {
        plan_print_estimate(p, n, p->is_estimate_known, out);
    } else if (n == 0) {
        dr_str_add(out, "an unknown number of");
    } else {
        dr_str_add(out, "about ");
        dr_print_count(out, n);
    }
}

static void add_head(const struct dr_plan *p, bool is_dry_run, struct dr_str *out)
{
    char url[URL_BYTES];
    const struct dr_request *r = p->request;
    dr_str_add(out, is_dry_run ? "DRY RUN - nothing is touched\n" : "PLAN\n");
    dr_str_addf(out, "%s of ", dr_kinds_shown(r->kind_name));
    dr_print_cell(out, p->target, 0, false);
    bool has_store = r->store_url != nullptr && r->kind->fixed_store == nullptr;
    plan_print_line(out, has_store ? " on " : "",
                    has_store ? dr_named_show(r->store_url, url, sizeof url) : "");
    dr_plan_print_scope(p->scope, nullptr, out);
    if (r->note != nullptr) {
        plan_print_line(out, "note: ", r->note);
    }
}

struct listing {
    const struct dr_plan *plan;
    struct dr_plan_iter *steps;
};

static bool fill_part_row(void *arg, uint64_t row, struct dr_str *cell)
{
    const struct listing *l = arg;
    const struct dr_plan_part *part = l->plan->part[row];
    bool is_idle = part->steps == 0;
    dr_str_add(&cell[0], part->collection);
    dr_str_add(&cell[1], is_idle ? "-" : dr_strategy_name(part->strategy));
    dr_str_add(&cell[2], is_idle ? "-" : dr_strategy_efficiency(part->strategy));
    dr_print_count(&cell[3], part->steps);
    plan_print_estimate(l->plan, part->estimated, part->is_estimate_known, &cell[4]);
    dr_print_count(&cell[5], part->total);
    if (!is_idle) {
        plan_print_line(&cell[6], "    why: ", part->why);
    }
    return true;
}

static bool fill_brief_row(void *arg, uint64_t row, struct dr_str *cell)
{
    const struct listing *l = arg;
    const struct dr_plan_part *part = l->plan->part[row];
    dr_str_add(&cell[0], part->collection);
    plan_print_estimate(l->plan, part->estimated, part->is_estimate_known, &cell[1]);
    dr_print_count(&cell[2], part->total);
    return true;
}

void plan_print_parts(const struct dr_plan *p, bool with_strategy, struct dr_str *out)
{
    const char *heading = dr_nouns_of(p->request->store_url)->heading;
    const char *items = p->request->mask == nullptr           ? "TO DELETE"
                        : dr_mask_is_update(p->request->mask) ? "TO UPDATE"
                                                              : "TO MASK";
    const struct dr_column full[] = {{.head = heading},
                                     {.head = "STRATEGY"},
                                     {.head = "EFFICIENCY", .drop_order = 1},
                                     {.head = "STEPS", .is_number = true},
                                     {.head = items, .is_number = true},
                                     {.head = "OF TOTAL", .is_number = true}};
    const struct dr_column brief[] = {full[0], full[4], full[5]};
    struct listing l = {.plan = p};
    if (with_strategy) {
        dr_print_columns(full, sizeof full / sizeof full[0], p->part_count, fill_part_row, &l, out);
    } else {
        dr_print_columns(brief, sizeof brief / sizeof brief[0], p->part_count, fill_brief_row, &l,
                         out);
    }
}

static const char *show_undo(const struct dr_plan_step *s)
{
    if (s->rollback_query == nullptr) {
        return "NONE";
    }
    if (strcmp(s->rollback_query, DR_PLAN_UNDO_NOTHING) == 0) {
        return "-";
    }
    return s->kind == DR_STEP_ERASE ? "from the archive" : "by command";
}

static bool fill_step_row(void *arg, uint64_t row, struct dr_str *cell)
{
    const struct listing *l = arg;
    struct dr_plan_step s;
    struct dr_err ignored = {};
    bool has_step = false;
    if (row == 0) {
        dr_plan_rewind(l->steps);
    }
    if (dr_plan_next(l->steps, &s, &has_step, &ignored) != DR_OK) {
        return false;
    }
    dr_str_addf(&cell[0], "%" PRId64, s.number);
    dr_str_addf(&cell[1], "%" PRIu32, s.stage);
    dr_str_add(&cell[2], s.node);
    dr_str_add(&cell[3], s.title);
    if (s.kind == DR_STEP_ERASE || s.kind == DR_STEP_COPY) {
        plan_print_estimate(l->plan, s.estimated, s.is_estimate_known, &cell[4]);
    } else {
        dr_str_add(&cell[4], "-");
    }
    dr_str_add(&cell[5], show_undo(&s));
    return true;
}

static enum dr_code add_steps(const struct dr_plan *p, uint64_t steps_max, struct dr_str *out,
                              struct dr_err *err)
{
    static const struct dr_column columns[] = {
        {.head = "#", .is_number = true},     {.head = "STAGE", .is_number = true, .drop_order = 2},
        {.head = "NODE", .drop_order = 1},    {.head = "STEP", .is_prose = true},
        {.head = "ITEMS", .is_number = true}, {.head = "UNDO"}};
    struct listing l = {.plan = p};
    char more[CELL_BYTES];
    uint64_t shown = steps_max == 0 || steps_max > p->step_count ? p->step_count : steps_max;
    dr_plan_begin(p, &l.steps);
    enum dr_code rc = DR_OK;
    if (shown > 0 && !dr_print_columns(columns, sizeof columns / sizeof columns[0], shown,
                                       fill_step_row, &l, out)) {
        rc = dr_fail_text(err);
    }
    if (shown < p->step_count) {
        int indent = snprintf(nullptr, 0, "%" PRIu64, shown);
        dr_str_addf(out, "%*s  ... and %s more\n", indent, "",
                    dr_human_count(p->step_count - shown, more, sizeof more));
    }
    dr_plan_end(l.steps);
    return rc;
}

static void add_speed(const struct dr_plan *p, struct dr_str *out)
{
    const struct dr_tuning *t = &p->request->tuning;
    char rate[CELL_BYTES], time[CELL_BYTES], number[CELL_BYTES];
    if (t->rate_items_s == 0) {
        dr_str_add(out, "speed: no limit set");
    } else {
        uint64_t ms = p->estimated / t->rate_items_s * 1000 +
                      p->estimated % t->rate_items_s * 1000 / t->rate_items_s;
        dr_str_addf(out, "speed: at most %s items/s: %s or longer",
                    dr_human_count(t->rate_items_s, rate, sizeof rate),
                    dr_human_ms(ms, time, sizeof time));
    }
    dr_str_addf(out, "; %" PRIu32 " step%s at once per node", t->per_node,
                t->per_node == 1 ? "" : "s");
    if (t->lanes > 0) {
        dr_str_addf(out, " and %" PRIu32 " over all nodes", t->lanes);
    }
    if (t->batch_items_max > 0) {
        dr_str_addf(out, ", batches of up to %s",
                    dr_human_count(t->batch_items_max, number, sizeof number));
    }
    if (t->quiet_count > 0) {
        dr_str_addf(out, "; waits in %" PRIu32 " quiet window%s", t->quiet_count,
                    t->quiet_count == 1 ? "" : "s");
    }
    dr_str_addc(out, '\n');
}

static void add_undo(const struct dr_plan *p, struct dr_str *out)
{
    if (p->is_atomic) {
        dr_str_add(out, "a failed step rolls the whole operation back\n");
    }
    if (p->is_atomic && p->no_return == 0) {
        dr_str_add(out, "undo: by commands, at any time\n");
        return;
    }
    if (p->is_atomic || p->request->has_grace_period) {
        dr_str_addf(out, "undo: by commands; the point of no return is step %" PRId64 "\n",
                    p->no_return);
        return;
    }
    if (p->request->source_op != 0) {
        dr_str_add(out, "undo: none; newer data is never overwritten\n");
        return;
    }
    if (p->request->irreversible) {
        dr_str_addf(out, "IRREVERSIBLE: point of no return is step %" PRId64 "%s\n", p->no_return,
                    p->no_return > 1 && p->no_return_kind == DR_STEP_COMMAND
                        ? "; before it begins, drover rollback undoes the others"
                        : "");
        return;
    }
    dr_str_add(out, "undo: from the archive, kept ");
    dr_request_add_archive_time(p->request, "", out);
    plan_end_undo_line(p, out);
}

static void add_totals(const struct dr_plan *p, struct dr_str *out)
{
    const struct dr_kind_words *say = &p->request->kind->say;
    char number[CELL_BYTES];
    dr_str_addc(out, '\n');
    if (p->step_count == 0) {
        dr_str_add(out, "nothing due, so nothing to do: 0 steps\n");
        return;
    }
    dr_str_addf(out, "total: %s step%s, ", dr_human_count(p->step_count, number, sizeof number),
                p->step_count == 1 ? "" : "s");
    plan_print_total(p, p->estimated, out);
    const uint64_t last = p->part_count > 0 ? p->total : p->estimated;
    if (p->part_count > 0) {
        dr_str_addf(out, " of %s%s", plan_about_total(p),
                    dr_human_count(p->total, number, sizeof number));
    }
    dr_str_addf(out, " %.*s to %s\n", (int)strlen(say->items) - (last == 1), say->items, say->verb);
    if (p->part_count > 0 && p->estimated == 0 && p->is_estimate_known) {
        dr_str_add(out, "nothing to delete now; the steps delete what arrives before they run\n");
    }
    add_undo(p, out);
    add_speed(p, out);
    dr_str_addf(out, "plan hash: %016" PRIx64 "\n", p->hash);
}

enum dr_code dr_plan_print(const struct dr_plan *p, bool is_dry_run, uint64_t steps_max,
                           struct dr_str *out, struct dr_err *err)
{
    add_head(p, is_dry_run, out);
    if (p->about != nullptr) {
        dr_str_add(out, p->about);
    }
    if (p->part_count > 0) {
        plan_print_parts(p, true, out);
    }
    if (p->print_details != nullptr) {
        p->print_details(p, steps_max, out);
    }
    (void)plan_print_warnings(p, SIZE_MAX, out);
    DR_TRY(add_steps(p, steps_max, out, err));
    add_totals(p, out);
    return DR_OK;
}

const char *plan_about_total(const struct dr_plan *p)
{
    for (uint32_t i = 0; i < p->part_count; i++) {
        if (p->part[i]->surveyed != nullptr && p->part[i]->surveyed->is_total_estimated) {
            return "about ";
        }
    }
    return "";
}
