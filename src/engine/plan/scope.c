/* SPDX-License-Identifier: Apache-2.0 */
/* The scope of a plan in words: what is selected, at which moment, and what is kept until when. It
 * is held as JSON, so that a stored plan shows the same lines as a new one. Pure. */
#include "engine/plan/plan_private.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "base/units.h"
#include "base/words.h"
#include "engine/key.h"
#include "engine/plan/columns.h"
#include "engine/plan/warnings.h"
#include "engine/request/tier.h"

constexpr size_t BLOCK_BYTES = 4096;

/* Names from a store need not be valid UTF-8; then only their ASCII is kept. */
static json_t *text_to_json(char *text)
{
    json_t *value = json_string(text);
    if (value != nullptr) {
        return value;
    }
    bool is_changed = false;
    for (char *at = text; *at != '\0'; at++) {
        if ((unsigned char)*at > 0x7f) {
            *at = '?';
            is_changed = true;
        }
    }
    return is_changed ? json_string(text) : nullptr;
}

void dr_plan_add_scope(struct dr_plan *p, const char *label, const char *fmt, ...)
{
    assert(strcmp(label, "warning") != 0);
    va_list args;
    va_start(args, fmt);
    DR_AUTO(free) char *text = dr_vasprintf(fmt, args);
    va_end(args);
    json_t *line = json_pack("{s:s, s:o}", "label", label, "text", text_to_json(text));
    if (json_array_append_new(p->scope, line) != 0) {
        p->has_failed = true;
    }
}

static const char *date_text(const struct dr_request *r, dr_wall_ms at,
                             char buf[DR_ZONE_TIME_BYTES])
{
    return dr_zone_time_text(&r->tuning.zone, at, buf, DR_ZONE_TIME_BYTES);
}

/* "held for 90 minutes, until ...", in the largest unit that needs no rounding. */
static void add_period(struct dr_plan *p, const char *label, const char *verb, dr_wall_ms from,
                       uint64_t ms, const char *remark)
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {{DR_DAY_MS, "day"},
                 {DR_HOUR_MS, "hour"},
                 {DR_MINUTE_MS, "minute"},
                 {DR_SECOND_MS, "second"}};
    char date[DR_ZONE_TIME_BYTES];
    size_t u = 0;
    while (u + 1 < sizeof units / sizeof units[0] && ms % units[u].ms != 0) {
        u++;
    }
    uint64_t count = ms / units[u].ms;
    dr_plan_add_scope(p, label, "%s for %" PRIu64 " %s%s, until %s%s", verb, count, units[u].name,
                      count == 1 ? "" : "s", date_text(p->request, from + (dr_wall_ms)ms, date),
                      remark);
}

static void add_hold(struct dr_plan *p, dr_wall_ms start)
{
    const struct dr_request *r = p->request;
    uint64_t ms = (uint64_t)r->grace_s * DR_SECOND_MS;
    if (ms == 0) {
        dr_plan_add_scope(p, "hold", "none; what goes out of use is dropped at once");
        return;
    }
    add_period(p, "hold", "kept", start, ms,
               " or later (counted from the end of the work); then dropped for good");
}

static void add_schedule(struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    char date[DR_ZONE_TIME_BYTES];
    dr_wall_ms start = 0;
    dr_wall_ms later = 0;
    if (!dr_tuning_is_quiet(&r->tuning, r->planned_at, &start)) {
        start = r->planned_at;
    }
    if (dr_tuning_is_quiet(&r->tuning, start, &later)) {
        dr_warn(p->warnings, DR_WARN_WILL_WAIT,
                "the quiet hours cover the whole week; it would never start");
    } else if (r->tuning.quiet_count > 0) {
        dr_plan_add_scope(p, "quiet hours", "would start at %s%s", date_text(r, start, date),
                          start == r->planned_at ? " (now)" : "");
    }
    if (r->run_time_s > 0) {
        add_period(p, "run time", "works at most", r->planned_at,
                   (uint64_t)r->run_time_s * DR_SECOND_MS,
                   " if it starts now; the rest is left for the next run");
    }
    if (r->has_grace_period) {
        add_hold(p, start);
    } else if (r->irreversible) {
        dr_plan_add_scope(p, "archive", "none; what is %s cannot be put back", r->kind->say.done);
    } else if (r->archive_days == DR_ARCHIVE_DAYS_WITH_TIER) {
        dr_plan_add_scope(p, "archive", "kept " DR_WHILE_TIERED);
    } else if (r->archive_days > 0 && r->source_op == 0) {
        add_period(p, "archive", "kept", start, (uint64_t)r->archive_days * DR_DAY_MS,
                   " or later (counted from the end of the run)");
    }
}

void dr_plan_finish_scope(struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    char date[DR_ZONE_TIME_BYTES];
    if (r->planned_at != 0) {
        dr_plan_add_scope(p, "as of", "%s", date_text(r, r->planned_at, date));
    }
    if (r->planned_at != 0 && p->step_count > 0) {
        add_schedule(p);
    }
}

enum dr_code dr_plan_scope_of_request(const struct dr_request *r, json_t **out, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_AUTO(json) json_t *scope = json_array();
    struct dr_plan p = {
        .request = r, .scope = scope, .warnings = dr_warnings_create(arena), .step_count = 1};
    *out = nullptr;
    DR_AUTO(json) json_t *shown = dr_kind_key_pick_shown(r->kind, r->json);
    DR_JSON_MEMBERS (key, value, shown) {
        if ((dr_kind_key_find(r->kind, key)->traits & DR_KEY_IN_TARGET) == 0) {
            DR_AUTO(free) char *text = dr_json_text(value);
            p.has_failed |= text == nullptr;
            dr_plan_add_scope(&p, key, "%s", dr_or_empty(text));
        }
    }
    dr_plan_finish_scope(&p);
    if (p.has_failed) {
        return dr_fail_text(err);
    }
    *out = json_object();
    plan_put_scope(&p, out);
    return DR_OK;
}

static void print_after(const char *lead, const char *text, struct dr_str *out)
{
    if (text[0] != '\0') {
        dr_str_add(out, lead);
        dr_print_cell(out, text, 0, false);
    }
}

/* Labels are stored, and scripts read them in JSON, so only their text for people differs. */
static const char *shown_label(const char *label)
{
    static const char *const shown[][2] = {
        {"hold", "grace period"}, {"misfits", "rejected rows"}, {"rehearsal", "trial"}};
    for (size_t i = 0; i < sizeof shown / sizeof shown[0]; i++) {
        if (strcmp(label, shown[i][0]) == 0) {
            return shown[i][1];
        }
    }
    return label;
}

void dr_plan_print_scope(const json_t *scope, const char *only_label, struct dr_str *out)
{
    DR_JSON_EACH (line, scope) {
        const char *label = dr_json_get_string(line, "label");
        if (only_label == nullptr || strcmp(label, only_label) == 0) {
            print_after("", shown_label(label), out);
            const char *text = dr_json_get_string(line, "text");
            const char *lead = strcmp(label, "where") == 0 ? " " : ": ";
            plan_print_line(out, text[0] == '\0' ? "" : lead, text);
        }
    }
}

void dr_plan_print_nothing_due(const json_t *summary, struct dr_str *out)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    const struct dr_warning *w = dr_warnings_first(dr_plan_stored_warnings(summary, arena));
    const json_t *scope = json_object_get(summary, "scope");
    print_after("nothing due: ", dr_kinds_shown(dr_json_get_string(summary, "kind")), out);
    print_after(" of ", dr_json_get_string(summary, "target"), out);
    while (w != nullptr && w->code != DR_WARN_SKIPPED) {
        w = w->next;
    }
    print_after("; ", w == nullptr ? "" : w->text, out);
    DR_JSON_EACH (line, scope) {
        if (strcmp(dr_json_get_string(line, "label"), "held") == 0) {
            print_after("; ", dr_json_get_string(line, "text"), out);
        }
    }
}
