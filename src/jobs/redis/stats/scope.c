/* SPDX-License-Identifier: Apache-2.0 */
/* Says in words which statistics a plan deletes, including what the job leaves out. Pure. */
#include "base/clock.h"
#include "data/warning.h"
#include "jobs/redis/stats/plan_private.h"

constexpr int NAMES_SHOWN_MAX = 20;
constexpr size_t TIME_BYTES = 32;

/* "a1, a2", or the first names of a long list and "and 980 more". */
static void add_names(struct dr_str *out, const json_t *list)
{
    const size_t count = json_array_size(list);
    for (size_t i = 0; i < count && i < NAMES_SHOWN_MAX; i++) {
        dr_str_addf(out, "%s%s", i > 0 ? ", " : "", json_string_value(json_array_get(list, i)));
    }
    if (count > NAMES_SHOWN_MAX) {
        dr_str_addf(out, " and %zu more", count - NAMES_SHOWN_MAX);
    }
}

static const char *separator(const struct dr_str *out)
{
    return out->len > 0 ? ", " : "";
}

static void add_extent(struct dr_str *out, enum dr_keyseq_extent extent, const char *noun,
                       const json_t *list)
{
    switch (extent) {
    case DR_KEYSEQ_UNUSED:
        break;
    case DR_KEYSEQ_NONE:
        dr_str_addf(out, "%sno %ss", separator(out), noun);
        break;
    case DR_KEYSEQ_ALL:
        dr_str_addf(out, "%sall %ss", separator(out), noun);
        break;
    case DR_KEYSEQ_LISTED:
        dr_str_addf(out, "%s%s%s ", separator(out), noun, json_array_size(list) > 1 ? "s" : "");
        add_names(out, list);
        break;
    }
}

static void add_selection(struct dr_str *out, const json_t *job, const struct dr_keyseq *seq)
{
    const bool has_totals = dr_keyseq_has_service_totals(seq);
    const bool has_codes = dr_keyseq_extent(seq, "code") == DR_KEYSEQ_LISTED;
    add_extent(out, dr_keyseq_extent(seq, "metric"), "metric", json_object_get(job, "metrics"));
    add_extent(out, dr_keyseq_extent(seq, "application"), "application",
               json_object_get(job, "applications"));
    add_extent(out, dr_keyseq_extent(seq, "user"), "end user", json_object_get(job, "users"));
    if (has_totals || has_codes) {
        dr_str_addf(out, "%s%s%s%s too", separator(out), has_totals ? "service totals" : "",
                    has_totals && has_codes ? " and " : "", has_codes ? "response codes" : "");
    }
}

/* "2019-01-01 00:00:00" in UTC; `buf` has TIME_BYTES. */
static const char *time_text(const json_t *seconds, char *buf)
{
    (void)dr_wall_text(json_integer_value(seconds) * 1000, buf, TIME_BYTES);
    buf[sizeof "2019-01-01" - 1] = ' ';
    buf[sizeof "2019-01-01 00:00:00" - 1] = '\0';
    return buf;
}

static void add_period(struct dr_plan *p, const json_t *job)
{
    char from[TIME_BYTES];
    char to[TIME_BYTES];
    if (json_object_get(job, "from") == nullptr) {
        dr_plan_add_scope(p, "period", "all time, lifetime totals too");
        return;
    }
    dr_plan_add_scope(p, "period", "%s UTC to %s UTC, both included",
                      time_text(json_object_get(job, "from"), from),
                      time_text(json_object_get(job, "to"), to));
    dr_plan_add_scope(p, dr_json_get_flag(job, "overlapping") ? "also deleted" : "kept",
                      "lifetime totals, and any year, month, week, day or hour that lies partly "
                      "outside the period");
}

void dr_stats_add_scope(struct dr_plan *p, const struct dr_keyseq *seq)
{
    const struct dr_redis_stats *want = p->request->details;
    const json_t *job = p->request->json;
    struct dr_str services = {};
    struct dr_str selection = {};
    add_names(&services, json_object_get(job, "services"));
    dr_str_add(&services, want->service_count == 0 ? "all services" : "");
    add_selection(&selection, job, seq);
    dr_plan_add_scope(p, "services", "%s", dr_plan_take_text(p, &services));
    dr_plan_add_scope(p, "selects", "%s%s", dr_plan_take_text(p, &selection),
                      want->zero_values ? "; only keys whose value is 0" : "");
    add_period(p, job);
    if (want->skipped_count > 0) {
        dr_warn(p->warnings, DR_WARN_ITEMS_STAY,
                "marked names that cannot be ids keep their marks and keys: %s (%u in all)",
                want->skipped == nullptr ? "" : want->skipped, want->skipped_count);
    }
    if (want->marked && !dr_redis_stats_unmarks(p->request)) {
        dr_plan_add_scope(p, "marks", "kept, because only a part of the statistics is selected");
    } else if (want->marked) {
        dr_plan_add_scope(p, "marks", "removed from %s when the selected keys are gone",
                          dr_keyseq_marked_set(seq));
    }
}
