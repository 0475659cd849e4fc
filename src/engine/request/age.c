/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ages of a job, and compares those of two jobs. No state; any thread. */
#include "engine/request/age.h"

#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "engine/key.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;

enum dr_code dr_age_read(struct dr_jr *jr, struct dr_request *r, unsigned abilities,
                         struct dr_err *err)
{
    return dr_age_parse(jr, abilities, r->arena, &r->age, err);
}

enum dr_code dr_age_need_filter(struct dr_draft *d, struct dr_err *err)
{
    const struct dr_option *o =
        dr_kind_key_find(dr_kinds_find(dr_json_get_text(d->job, "kind")), "filter");
    return json_object_get(d->job, "filter") != nullptr ||
                   json_object_get(d->job, "older_than") != nullptr
               ? DR_OK
               : dr_fail(err, DR_USAGE, "this command needs --%s or --older-than",
                         o != nullptr && o->name != nullptr ? o->name : "filter");
}

const char *const dr_age_keys[] = {"older_than", "keep_newest", "field", "field_type", nullptr};

bool dr_age_is_key(const char *name)
{
    const char *const *key = dr_age_keys;
    while (*key != nullptr && strcmp(*key, name) != 0) {
        key++;
    }
    return *key != nullptr;
}

static uint64_t length_ms(struct dr_age_span span, uint64_t year_days, uint64_t month_days)
{
    return (span.months / 12 * year_days + span.months % 12 * month_days) * DR_DAY_MS + span.ms;
}

/* On some day of the calendar. */
static bool can_be_shorter(struct dr_age_span after, struct dr_age_span before)
{
    if (after.is_forever || before.is_forever) {
        return !after.is_forever;
    }
    return (after.months < before.months || after.ms < before.ms) &&
           length_ms(after, 365, 28) < length_ms(before, 366, 31);
}

/* The number of each tenant's group. NULL if a text is not UTF-8. */
static json_t *index_tenants(const struct dr_age *age)
{
    json_t *index = json_object();
    for (size_t g = 0; g < age->group_count; g++) {
        for (size_t i = 0; i < age->group[g].count; i++) {
            dr_json_put(&index, age->group[g].tenant[i], json_integer((json_int_t)g));
        }
    }
    return index;
}

/* Compares the tenants that `listing` names with their ages in `other`. */
static bool has_shorter_tenant(const struct dr_age *listing, const struct dr_age *other,
                               bool is_listing_after)
{
    DR_AUTO(json) json_t *index = index_tenants(other);
    bool is_shorter = index == nullptr;
    for (size_t g = 0; !is_shorter && g < listing->group_count; g++) {
        const struct dr_age_group *group = &listing->group[g];
        for (size_t i = 0; !is_shorter && i < group->count; i++) {
            const json_t *found = json_object_get(index, group->tenant[i]);
            const struct dr_age_span span =
                found == nullptr ? other->span : other->group[json_integer_value(found)].span;
            is_shorter = is_listing_after ? can_be_shorter(group->span, span)
                                          : can_be_shorter(span, group->span);
        }
    }
    return is_shorter;
}

static bool is_limit_wider(const struct dr_age *before, const struct dr_age *after)
{
    if (!before->has_limit || !after->has_limit) {
        return before->has_limit;
    }
    return !dr_is_same_text(before->column, after->column) || before->type != after->type ||
           !dr_is_same_text(before->zone, after->zone) ||
           (before->tenant != nullptr && after->tenant != nullptr &&
            !dr_is_same_text(before->tenant, after->tenant)) ||
           can_be_shorter(after->span, before->span) || has_shorter_tenant(after, before, true) ||
           has_shorter_tenant(before, after, false);
}

/* A further column only splits the parents, so more items are kept. */
static bool is_newest_wider(const struct dr_newest *before, const struct dr_newest *after)
{
    bool is_wider = after->count < before->count || !dr_is_same_text(before->by, after->by);
    for (uint32_t i = 0; !is_wider && i < before->per_count; i++) {
        is_wider = true;
        for (uint32_t k = 0; k < after->per_count; k++) {
            is_wider = is_wider && !dr_is_same_text(before->per[i], after->per[k]);
        }
    }
    return before->count > 0 && is_wider;
}

bool dr_age_can_select_more(const json_t *before, const json_t *after)
{
    struct dr_err ignored = {};
    struct dr_age *old = nullptr;
    struct dr_age *new = nullptr;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    return dr_age_of_job(before, a, &old, &ignored) != DR_OK ||
           dr_age_of_job(after, a, &new, &ignored) != DR_OK ||
           (old != nullptr && (new == nullptr || is_limit_wider(old, new) ||
                               is_newest_wider(&old->newest, &new->newest)));
}
