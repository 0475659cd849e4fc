/* SPDX-License-Identifier: Apache-2.0 */
/* Turns "older_than" into a query for one index, whose mapping says how times are kept. */
#include "adapters/opensearch/opensearch_private.h"

constexpr int64_t DAY_S = 86400;
constexpr size_t DAY_BYTES = 10;
constexpr int NO_END = -1;
/* Seconds that were indexed as milliseconds fall into the first weeks of 1970. */
constexpr int64_t FIRST_DATE_S = 60 * DAY_S;

static json_t *between(const struct search_index *x, const char *field, enum dr_time_type type,
                       int64_t from_s, int64_t upto_s)
{
    const int64_t factor = type == DR_TIME_DATE ? DR_SECOND_MS : dr_time_per_second(type);
    json_t *bounds = search_json(
        x->store, type == DR_TIME_DATE ? "{'gte': %d, 'format': 'epoch_millis'}" : "{'gte': %d}",
        from_s * factor);
    (void)json_object_set_new(bounds, "lt",
                              upto_s == NO_END ? nullptr : json_integer(upto_s * factor));
    return search_json(x->store, "{'range': {%s: %j}}", field, bounds);
}

/* An integer field can only hold seconds, and refuses larger bounds. */
static enum dr_code choose_unit(const struct search_index *x, const struct dr_age *age,
                                bool is_integer, enum dr_time_type *out)
{
    const enum dr_time_type last = is_integer                         ? DR_TIME_SECONDS
                                   : age->type == DR_TIME_NANOSECONDS ? age->type
                                                                      : DR_TIME_MICROSECONDS;
    const int64_t upto_s = is_integer ? NO_END : DR_TIME_PLAUSIBLE_UPTO_S;
    uint64_t count = 0;
    unsigned seen = 0;
    for (enum dr_time_type t = DR_TIME_SECONDS; t <= last; t++) {
        DR_TRY(
            search_count(x, between(x, age->column, t, DR_TIME_PLAUSIBLE_FROM_S, upto_s), &count));
        seen |= (unsigned)(count > 0) << t;
    }
    DR_TRY(seen == 0 ? search_count(x, between(x, age->column, DR_TIME_SECONDS, 1, NO_END), &count)
                     : DR_OK);
    return dr_age_choose_type(age, age->column, seen != 0 ? seen : count > 0, out, x->store->err);
}

/* The server reads "2026-01-31" as midnight, although that day ends later. */
static enum dr_code spare_last_day(const struct search_index *x, const char *path,
                                   const char *format, int64_t *cutoff_s)
{
    const int64_t midnight_s = *cutoff_s - *cutoff_s % DAY_S;
    const json_t *query = between(x, path, DR_TIME_DATE, midnight_s, midnight_s + 1);
    struct dr_json_span hits;
    char day[DR_AGE_TEXT_BYTES];
    DR_TRY(search_find(
        x, search_json(x->store, "{'size': 100, '_source': [%s], 'query': %j}", path, query),
        &hits));
    dr_age_clock_text(midnight_s, '"', day)[DAY_BYTES + 1] = '\0';
    const bool has_only_days = format != nullptr && strpbrk(format, "_Hhk") == nullptr;
    *cutoff_s = has_only_days || strstr(hits.at, day) != nullptr ? midnight_s : *cutoff_s;
    return DR_OK;
}

enum dr_code search_check_age(const struct search_index *x, const struct dr_age *age)
{
    const json_t *field = search_field(x, age->column, &(bool){false});
    const bool may_be_number = age->type == DR_TIME_UNKNOWN || age->type >= DR_TIME_SECONDS;
    const bool has_times = search_has_type(field, SEARCH_DATES) ||
                           (search_has_type(field, SEARCH_NUMBERS) && may_be_number);
    FAIL_IF(field != nullptr && !has_times, x->store, DR_INPUT,
            "%s has the type %s; an age needs a date, or a number and its unit", age->column,
            dr_json_text_at(field, "type"));
    return DR_OK;
}

enum dr_code search_by_age(const struct search_index *x, const struct dr_age *age,
                           enum dr_time_type *type_out, json_t **out)
{
    const json_t *field = search_field(x, age->column, &(bool){false});
    int64_t cutoff_s = age->cutoff / DR_SECOND_MS, first_s = FIRST_DATE_S;
    *type_out = search_has_type(field, SEARCH_DATES) ? DR_TIME_DATE : DR_TIME_UNKNOWN;
    if (*type_out == DR_TIME_DATE) {
        const int64_t local_s = dr_age_local_s(age, cutoff_s, 0);
        cutoff_s = local_s < cutoff_s ? local_s : cutoff_s;
        DR_TRY(spare_last_day(x, age->column, dr_json_get_text(field, "format"), &cutoff_s));
    } else if (field != nullptr) {
        DR_TRY(search_check_age(x, age));
        DR_TRY(choose_unit(x, age, search_has_type(field, "integer"), type_out));
        first_s = dr_age_first_s(age, *type_out);
    }
    /* A list of times is due when all of them are. */
    *out = search_json(x->store,
                       *type_out == DR_TIME_UNKNOWN ? "{'match_none': {}}"
                                                    : "{'bool': {'filter': %j, 'must_not': %j}}",
                       between(x, age->column, *type_out, first_s, cutoff_s),
                       between(x, age->column, *type_out, cutoff_s, NO_END));
    return DR_OK;
}

bool search_is_due_when_empty(const struct search_index *x, const struct dr_age *age)
{
    const dr_wall_ms created =
        strtoll(dr_json_text_at(x->settings, "index.creation_date"), nullptr, 10);
    return dr_json_at(x->store->job, "filter") == nullptr && created < age->cutoff;
}

enum dr_code search_planned_age(struct search_store *s, struct dr_age **out)
{
    DR_TRY(dr_age_of_job(s->job, s->arena, out, s->err));
    if (*out != nullptr) {
        dr_age_fix(*out, json_integer_value(dr_json_at(s->job, "planned/now_ms")), 0);
    }
    return DR_OK;
}
