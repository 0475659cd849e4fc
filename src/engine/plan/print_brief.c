/* SPDX-License-Identifier: Apache-2.0 */
/* Prints what a person needs to approve a deletion: what, how many, how long, and the way back.
 * Pure. */
#include "engine/plan/plan_private.h"

#include <inttypes.h>
#include <string.h>

#include "engine/plan/columns.h"
#include "engine/plan/nouns.h"
#include "obs/log.h"

/* The range of bench/README.md, from a purge with children on a busy server to a plain one. */
enum { SLOW_ITEMS_S = 10000, FAST_ITEMS_S = 200000, TEXT_BYTES = 48, URL_BYTES = 1024 };

static bool is_detail(const json_t *line)
{
    static const char *const labels[] = {"selected at", "evaluated as", "archive", "rehearsal"};
    const char *label = dr_json_get_text(line, "label");
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        if (strcmp(labels[i], label) == 0) {
            return true;
        }
    }
    return false;
}

static void add_scope(const struct dr_plan *p, struct dr_str *out)
{
    DR_AUTO(json) json_t *lines = json_array();
    for (size_t i = 0; i < json_array_size(p->scope); i++) {
        json_t *line = json_array_get(p->scope, i);
        if (!is_detail(line)) {
            (void)json_array_append(lines, line);
        }
    }
    dr_plan_print_scope(lines, NULL, out);
}

static void add_what(const struct dr_plan *p, struct dr_str *out)
{
    char text[URL_BYTES];
    const struct dr_request *r = p->request;
    const struct dr_nouns *nouns = dr_nouns_of(r->store_url);
    const char *items = r->kind->say.items;
    dr_str_addf(out, "%s ", r->kind->say.verb);
    plan_print_estimate(p, p->estimated, p->is_estimate_known, out);
    if (p->total > 0 && p->part_count > 0) {
        dr_str_addf(out, " of %s%s", plan_about_total(p),
                    dr_human_count(p->total, text, sizeof text));
    }
    items = strcmp(items, "items") == 0 ? nouns->items : items;
    dr_str_addf(out, " %.*s %s ",
                (int)strlen(items) - ((p->total > 0 ? p->total : p->estimated) == 1), items,
                p->part_count > 0 ? "in" : "for");
    if (p->part_count == 1) {
        dr_str_addf(out, "%s ", nouns->collection);
    }
    dr_print_cell(out, p->part_count == 1 ? p->part[0]->collection : p->target, 0, false);
    plan_print_line(out, " on ", dr_url_redact(r->store_url, text, sizeof text));
}

static uint64_t ms_at(uint64_t items, uint64_t items_s)
{
    return (items / items_s + 1) * DR_SECOND_MS;
}

static bool reads_everything(const struct dr_plan *p)
{
    for (uint32_t i = 0; i < p->part_count; i++) {
        const struct dr_plan_part *part = p->part[i];
        if (part->steps > 0 &&
            (part->strategy == DR_BY_FULL_SCAN || part->strategy == DR_BY_BROADCAST)) {
            return true;
        }
    }
    return false;
}

static void add_time(const struct dr_plan *p, struct dr_str *out)
{
    char least[TEXT_BYTES], most[TEXT_BYTES];
    const uint64_t rate = p->request->tuning.rate_items_s;
    const uint64_t slow_ms = ms_at(p->estimated, SLOW_ITEMS_S);
    if (p->estimated == 0 && !p->is_estimate_known) {
        dr_str_add(out, "time: not known, since nothing could be counted");
    } else if (rate > 0 && rate < SLOW_ITEMS_S) {
        dr_str_addf(out, "time: %s or longer, at the limit of %s a second",
                    dr_human_ms(ms_at(p->estimated, rate), least, sizeof least),
                    dr_human_count(rate, most, sizeof most));
    } else if (slow_ms <= UINT64_C(5) * DR_SECOND_MS) {
        dr_str_add(out, "time: a few seconds on a healthy server");
    } else {
        const uint64_t fast = rate > 0 && rate < FAST_ITEMS_S ? rate : FAST_ITEMS_S;
        dr_str_addf(out, "time: roughly %s to %s on a healthy server",
                    dr_human_ms(ms_at(p->estimated, fast), least, sizeof least),
                    dr_human_ms(slow_ms, most, sizeof most));
    }
    dr_str_add(out, reads_everything(p) ? ", and the time to read everything\n" : "\n");
}

static void add_undo(const struct dr_plan *p, struct dr_str *out)
{
    const struct dr_request *r = p->request;
    if (r->source_op != 0) {
        dr_str_add(out, "undo: none; nothing is overwritten or deleted\n");
        return;
    }
    if (r->irreversible) {
        dr_str_add(out, dr_json_get_integer(r->json, "hold_until") > r->planned_at
                            ? "undo: possible with drover rollback until the hold ends; "
                              "then the job is IRREVERSIBLE\n"
                            : "undo: NONE, because the job is IRREVERSIBLE\n");
        return;
    }
    dr_str_addf(out, "undo: possible with drover rollback for %" PRIu32 " day%s\n", r->archive_days,
                r->archive_days == 1 ? "" : "s");
}

bool dr_plan_has_brief(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    if (r->erasure != NULL || p->is_told_by_scope) { /* an erasure's details are its places */
        return p->step_count > 0;
    }
    return p->part_count > 0 && !p->is_atomic && !r->has_hold && p->print_details == NULL;
}

void dr_plan_print_brief(const struct dr_plan *p, bool is_dry_run, struct dr_str *out)
{
    dr_str_add(out, is_dry_run ? "DRY RUN - nothing is touched\n" : "PLAN\n");
    if (p->request->erasure != NULL) {
        dr_str_addf(out, "%s %s\n", p->request->kind->say.verb, p->target);
    } else {
        add_what(p, out);
    }
    add_scope(p, out);
    if (p->request->note != NULL) {
        plan_print_line(out, "note: ", p->request->note);
    }
    if (p->about != NULL) {
        dr_str_add(out, p->about);
    }
    if (p->print_details != NULL) {
        p->print_details(p, 0, out);
        dr_str_addc(out, '\n');
    } else if (p->part_count > 1) {
        plan_print_parts(p, false, out);
    } else if (p->part_count == 1 && p->part[0]->warning != NULL) {
        plan_print_line(out, "warning: ", p->part[0]->warning);
    }
    if (p->step_count == 0) {
        dr_str_add(out, "nothing due, so nothing to do\n");
        return;
    }
    if (p->is_told_by_scope) { /* no part tells what has to be read */
        dr_str_addc(out, '\n');
    } else {
        add_time(p, out);
    }
    add_undo(p, out);
    dr_str_add(out, "--verbose shows the strategy and the steps\n");
}
