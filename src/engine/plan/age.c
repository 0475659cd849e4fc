/* SPDX-License-Identifier: Apache-2.0 */
/* What a plan says about "older_than" and "keep_newest". Pure. */
#include "engine/request/age.h"

#include "engine/plan/plan_private.h"

constexpr int GROUPS_SHOWN = 8;
constexpr int TENANTS_SHOWN = 3;
constexpr int64_t CLOCK_SLACK_MS = 5 * DR_MINUTE_MS;

static const char *rule_text(struct dr_plan *p, struct dr_age_span span)
{
    char cutoff[DR_AGE_TEXT_BYTES];
    (void)dr_age_clock_text(dr_age_cutoff_s(p->request->age, span), ' ', cutoff);
    return span.is_forever ? "kept forever" : dr_plan_text(p, "%s UTC", cutoff);
}

static void tell_group(struct dr_plan *p, const struct dr_age_group *group)
{
    struct dr_str names = {};
    for (size_t i = 0; i < group->count && i < TENANTS_SHOWN; i++) {
        dr_str_addf(&names, "%s%.60s", i > 0 ? ", " : "", group->tenant[i]);
    }
    if (group->count > TENANTS_SHOWN) {
        dr_str_addf(&names, " and %s more", dr_plan_count_text(p, group->count - TENANTS_SHOWN));
    }
    dr_plan_add_scope(p, "except", "%s for %s %s", rule_text(p, group->span),
                      p->request->age->tenant, dr_plan_take_text(p, &names));
}

static void tell_limit(struct dr_plan *p, const struct dr_age *age)
{
    char behind[DR_AGE_TEXT_BYTES];
    const dr_wall_ms behind_ms = p->request->planned_at - age->now;
    dr_plan_add_scope(p, "older than", "%s%s%s%s", rule_text(p, age->span),
                      age->span.is_forever ? "" : dr_plan_text(p, " (%s)", age->text),
                      age->column == nullptr ? "" : dr_plan_text(p, ", by %s", age->column),
                      age->reading == nullptr ? "" : dr_plan_text(p, ": %s", age->reading));
    if (age->undated > 0) {
        dr_plan_add_scope(p, "never due", "%s%s without a time in %s",
                          dr_plan_count_text(p, (uint64_t)age->undated),
                          age->undated < DR_AGE_UNDATED_MAX ? "" : " or more", age->column);
    }
    /* The shortest ages are the ones to check. */
    for (size_t i = 0; i < age->group_count && i < GROUPS_SHOWN; i++) {
        tell_group(p, &age->group[age->group_count - 1 - i]);
    }
    if (age->group_count > GROUPS_SHOWN) {
        dr_plan_add_scope(p, "except", "%s longer ages for other tenants",
                          dr_plan_count_text(p, age->group_count - GROUPS_SHOWN));
    }
    if (behind_ms > CLOCK_SLACK_MS) {
        dr_plan_add_scope(p, "clock", "the store's, which is %s behind this machine's",
                          dr_human_ms((uint64_t)behind_ms, behind, sizeof behind));
    }
}

void dr_plan_tell_age(struct dr_plan *p)
{
    const struct dr_age *age = p->request->age;
    struct dr_str per = {};
    if (age != nullptr && age->has_limit) {
        tell_limit(p, age);
    }
    if (age == nullptr || age->newest.count == 0) {
        return;
    }
    for (uint32_t i = 0; i < age->newest.per_count; i++) {
        dr_str_addf(&per, "%s%s", i > 0 ? ", " : " for each ", age->newest.per[i]);
    }
    dr_plan_add_scope(p, "keeps", "the newest %s by %s%s", dr_plan_count_text(p, age->newest.count),
                      age->newest.by, per.len > 0 ? dr_plan_take_text(p, &per) : "");
}

static json_t *time_json(bool is_known, dr_wall_ms at)
{
    char text[DR_AGE_TEXT_BYTES];
    return is_known ? json_string(dr_wall_text(at, text, sizeof text)) : json_null();
}

bool dr_plan_add_age(const struct dr_plan *p, json_t *summary)
{
    static const struct dr_age none = {.cutoff = -1};
    const struct dr_age *age = p->request->age != nullptr ? p->request->age : &none;
    const bool is_overdue = p->step_count > 0 && age->oldest_overdue > 0;
    /* With "keep_newest", an old item may have become due only now. */
    json_t *overdue_s =
        is_overdue && age->newest.count == 0 ? json_integer(age->overdue_s) : json_null();
    return json_object_set_new(summary, "overdue_seconds", overdue_s) == 0 &&
           json_object_set_new(summary, "undated", dr_age_undated(age)) == 0 &&
           json_object_set_new(summary, "cutoff", time_json(age->cutoff >= 0, age->cutoff)) == 0 &&
           json_object_set_new(summary, "oldest_overdue",
                               time_json(is_overdue, age->oldest_overdue)) == 0;
}
