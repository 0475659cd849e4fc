/* SPDX-License-Identifier: Apache-2.0 */
/* Prints what a person needs to approve a deletion: what, how many, how long, and the way back.
 * Pure. */
#include "data/warning.h"
#include "engine/plan/plan_private.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>

#include "base/named.h"
#include "engine/plan/columns.h"
#include "engine/request/tier.h"
#include "store/description.h"

/* The range of bench/README.md, from a purge with children on a slow server to a plain one. */
constexpr int64_t SLOW_ITEMS_S = 10000;
constexpr int64_t FAST_ITEMS_S = 200000;
constexpr size_t TEXT_BYTES = 48;
constexpr size_t URL_BYTES = 1024;
/* The share of that speed beside other clients, and the --max-delay that regains half the rest. */
static const double yielding_share = 0.2;
constexpr int64_t HALFWAY_DELAY_MS = 8;
constexpr int FEW_ITEMS = 20000;

/* Hints beyond so many words are left to --verbose. Tables do not count. */
constexpr int WORDS_MAX = 80;
constexpr int WORDS_BESIDE_TABLE_MAX = 150;
constexpr int LAST_LINE_WORDS = 5;

static bool is_detail(const struct dr_plan *p, const json_t *line)
{
    static const char *const labels[] = {"selected at", "evaluated as", "checked again",
                                         "as of",       "archive",      "rehearsal"};
    const char *label = dr_json_get_text(line, "label");
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        if (strcmp(labels[i], label) == 0) {
            return true;
        }
    }
    return p->is_described_by_scope && strcmp(label, "rows") == 0; /* the table has them */
}

static void add_scope(const struct dr_plan *p, struct dr_str *out)
{
    DR_AUTO(json) json_t *lines = json_array();
    DR_JSON_EACH (line, p->scope) {
        if (!is_detail(p, line)) {
            (void)json_array_append(lines, line);
        }
    }
    dr_plan_print_scope(lines, nullptr, out);
}

static void add_what(const struct dr_plan *p, struct dr_str *out)
{
    char text[URL_BYTES];
    const struct dr_request *r = p->request;
    const struct dr_nouns *nouns = dr_nouns_of(r->store_url);
    const char *items = r->kind->say.items;
    dr_str_addf(out, "%s ", p->is_move ? "move" : r->kind->say.verb);
    plan_print_total(p, dr_plan_going(p), out);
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
    plan_print_line(out, " on ", dr_named_show(r->store_url, text, sizeof text));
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

/* A batch is followed by the longer of the two rests, not by both. */
static uint64_t speed_of(const struct dr_tuning *t, double idle_items_s, bool yields)
{
    const double won = (double)t->max_delay_ms / (double)(t->max_delay_ms + HALFWAY_DELAY_MS);
    const double share = yields ? yielding_share + (1 - yielding_share) * won : 1;
    const uint64_t speed = (uint64_t)ceil(idle_items_s * fmin(share, 1 / (1 + t->sleep_ratio)));
    return t->rate_items_s > 0 && t->rate_items_s < speed ? t->rate_items_s : speed;
}

static bool has_child_without_index(const struct dr_plan *p)
{
    for (const struct dr_warning *w = dr_warnings_first(p->warnings); w != nullptr; w = w->next) {
        if (w->code == DR_WARN_CHILD_NEEDS_INDEX) {
            return true;
        }
    }
    return false;
}

static void add_time(const struct dr_plan *p, bool yields, struct dr_str *out)
{
    char least[TEXT_BYTES], most[TEXT_BYTES];
    const struct dr_tuning *t = &p->request->tuning;
    const uint64_t slow = speed_of(t, SLOW_ITEMS_S, yields), slow_ms = ms_at(p->estimated, slow);
    (void)dr_human_ms(ms_at(p->estimated, speed_of(t, FAST_ITEMS_S, yields)), least, sizeof least);
    if (p->estimated == 0 && !p->is_estimate_known) {
        dr_str_add(out, "not known, since nothing could be counted");
    } else if (slow == t->rate_items_s) {
        dr_str_addf(out, "%s or longer, at the limit of %s a second", least,
                    dr_human_count(slow, most, sizeof most));
    } else if (slow_ms <= UINT64_C(5) * DR_SECOND_MS) {
        dr_str_add(out, "a few seconds");
    } else {
        dr_str_addf(out, "roughly %s to %s", least, dr_human_ms(slow_ms, most, sizeof most));
    }
    dr_str_add(out, reads_everything(p) ? ", plus reading everything" : "");
    dr_str_add(out, has_child_without_index(p) ? ", or far longer without the index" : "");
    dr_str_add(out, t->throttle_query[0] != '\0' ? ", plus waiting for the throttle query" : "");
}

void dr_plan_tell_yielding(struct dr_plan *p, bool (*has_clients)(void *arg), void *arg)
{
    DR_AUTO(str) struct dr_str time = {};
    const struct dr_tuning *t = &p->request->tuning;
    if (p->estimated > FEW_ITEMS && p->request->source_op == 0 && !p->is_atomic &&
        dr_tuning_yields(t, true) &&
        speed_of(t, SLOW_ITEMS_S, true) < speed_of(t, SLOW_ITEMS_S, false) && has_clients(arg)) {
        p->expects_yielding = true;
        add_time(p, true, &time);
        dr_plan_add_scope(p, "time", "%s, yielding to the application; %s is faster", time.data,
                          t->max_delay_ms > 0 ? "a larger --max-delay" : "--max-delay 10ms");
    }
}

static void add_undo(const struct dr_plan *p, struct dr_str *out)
{
    const struct dr_request *r = p->request;
    if (r->source_op != 0) {
        dr_str_add(out, "undo: none; newer data is never overwritten\n");
        return;
    }
    if (r->irreversible) {
        dr_str_add(out, dr_json_get_integer(r->json, "hold_until") > r->planned_at
                            ? "undo: possible with drover rollback until the grace period ends; "
                              "then the job is IRREVERSIBLE\n"
                            : "undo: NONE, because the job is IRREVERSIBLE\n");
        return;
    }
    dr_str_add(out, "undo: drover rollback, ");
    dr_request_add_archive_time(r, "for ", out);
    plan_end_undo_line(p, out);
}

bool dr_plan_has_brief(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    if (r->erasure != nullptr ||
        p->is_described_by_scope) { /* an erasure's details are its places */
        return p->step_count > 0;
    }
    return p->part_count > 0 && !p->is_atomic && !r->has_grace_period &&
           p->print_details == nullptr;
}

static void add_head(const struct dr_plan *p, bool is_dry_run, struct dr_str *out)
{
    dr_str_add(out, is_dry_run ? "DRY RUN - nothing is touched\n" : "PLAN\n");
    if (p->request->erasure != nullptr) {
        dr_str_addf(out, "%s %s\n", p->request->kind->say.verb, p->target);
    } else {
        add_what(p, out);
    }
    add_scope(p, out);
    if (p->request->note != nullptr) {
        plan_print_line(out, "note: ", p->request->note);
    }
}

static void add_table(const struct dr_plan *p, struct dr_str *out)
{
    if (p->about != nullptr) {
        dr_str_add(out, p->about);
    }
    if (p->print_details != nullptr) {
        p->print_details(p, 0, out);
    } else if (p->part_count > 1) {
        plan_print_parts(p, false, out);
    }
    if (p->print_details != nullptr || p->is_described_by_scope || p->part_count > 1) {
        dr_str_addc(out, '\n');
    }
}

static void add_foot(const struct dr_plan *p, struct dr_str *out)
{
    if (p->step_count == 0) {
        dr_str_add(out, "nothing due, so nothing to do\n");
        return;
    }
    if (!p->is_described_by_scope &&
        !p->expects_yielding) { /* only parts tell what has to be read */
        dr_str_add(out, "time: ");
        add_time(p, false, out);
        dr_str_addc(out, '\n');
    }
    add_undo(p, out);
}

void dr_plan_print_brief(const struct dr_plan *p, bool is_dry_run, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str head = {};
    DR_AUTO(str) struct dr_str foot = {};
    add_head(p, is_dry_run, &head);
    add_foot(p, &foot);
    const size_t limit = p->part_count == 1 ? WORDS_MAX : WORDS_BESIDE_TABLE_MAX;
    const size_t used = plan_count_words(head.data) + plan_count_words(foot.data) + LAST_LINE_WORDS;
    dr_str_add(out, head.data);
    add_table(p, out);
    const size_t left_out = plan_print_warnings(p, limit > used ? limit - used : 0, out);
    dr_str_add(out, foot.data);
    if (left_out > 0) {
        dr_str_addf(out, "--verbose shows %zu more hint%s\n", left_out, left_out == 1 ? "" : "s");
    } else if (p->step_count > 0) {
        dr_str_add(out, "--verbose shows more\n");
    }
}
