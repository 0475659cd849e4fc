/* SPDX-License-Identifier: Apache-2.0 */
/* Turns "older_than" into two more terms of the filter. This kind knows a store only by what it
 * counts, so each form of a time costs one survey. Reads only, on the planning thread. */
#include "engine/request/age.h"

#include <string.h>

#include "jobs/purge/kind.h"

/* The filter cannot tell zones apart, and no clock is further behind UTC. */
constexpr int WESTERNMOST_S = -12 * 3600;
constexpr size_t DAY_BYTES = 10;

static enum dr_code add_term(struct dr_filter *f, const struct dr_request *r, enum dr_filter_op op,
                             enum dr_time_type type, int64_t seconds, struct dr_err *err)
{
    char text[DR_AGE_TEXT_BYTES];
    struct dr_value v = {.type = DR_V_INT, .i = seconds * dr_time_per_second(type)};
    if (type < DR_TIME_SECONDS) {
        (void)dr_age_clock_text(seconds, ' ', text);
        v = (struct dr_value){.type = DR_V_TEXT,
                              .data = dr_arena_memdup(r->arena, text, DAY_BYTES),
                              .len = DAY_BYTES};
    }
    if (f->term_count == DR_FILTER_TERMS_MAX) {
        return dr_fail(err, DR_INPUT, "with ‹older_than› a filter has at most %d conditions",
                       DR_FILTER_TERMS_MAX - 2);
    }
    const struct dr_value *kept = dr_arena_memdup(r->arena, &v, sizeof v);
    f->term[f->term_count++] = (struct dr_term){r->age->column, op, 1, kept};
    return DR_OK;
}

static enum dr_code survey_range(const struct dr_request *r, struct dr_store *store,
                                 struct dr_filter *f, enum dr_time_type type,
                                 const int64_t seconds[2], struct dr_survey **out,
                                 struct dr_err *err)
{
    DR_TRY(add_term(f, r, DR_F_GE, type, seconds[0], err));
    DR_TRY(add_term(f, r, DR_F_LT, type, seconds[1], err));
    return dr_store_survey_of(store, r->database, dr_purge_of(r)->collection, f, out, err);
}

/* Sets the type's bit in `seen` if an item has a plausible time in that form, and bit 0 if there
 * are items at all. */
static enum dr_code probe(const struct dr_request *r, struct dr_store *store,
                          enum dr_time_type type, unsigned *seen, struct dr_err *err)
{
    struct dr_filter f = {};
    DR_AUTO(survey) struct dr_survey *s = nullptr;
    const int64_t plausible[] = {DR_TIME_PLAUSIBLE_FROM_S, DR_TIME_PLAUSIBLE_UPTO_S};
    DR_TRY(survey_range(r, store, &f, type, plausible, &s, err));
    for (uint32_t i = 0; i < s->collection_count; i++) {
        const struct dr_collection *c = &s->collection[i];
        if (strcmp(c->name, r->target) == 0 && c->missing_field == nullptr) {
            *seen |= (c->rows_total > 0) |
                     (c->filter_error == nullptr && c->rows_matched > 0 ? 1U << type : 0);
        }
    }
    return DR_OK;
}

/* A date is written as a text, so the two are one form here. */
static enum dr_code choose_type(const struct dr_request *r, struct dr_store *store,
                                enum dr_time_type *out, struct dr_err *err)
{
    struct dr_age *age = r->age;
    unsigned seen = 0;
    age->type = age->type == DR_TIME_TEXT ? DR_TIME_DATE : age->type;
    DR_TRY(probe(r, store, DR_TIME_DATE, &seen, err));
    for (enum dr_time_type t = DR_TIME_SECONDS; t < DR_TIME_TYPES; t++) {
        DR_TRY(t != DR_TIME_NANOSECONDS || age->type == t ? probe(r, store, t, &seen, err) : DR_OK);
    }
    return dr_age_choose_type(age, age->column, age->type == DR_TIME_UNKNOWN ? seen : seen & ~1U,
                              out, err);
}

enum dr_code dr_purge_survey_aged(const struct dr_request *r, struct dr_store *store,
                                  struct dr_survey **out, struct dr_err *err)
{
    struct dr_purge *p = r->details;
    enum dr_time_type type = DR_TIME_UNKNOWN;
    if (r->age == nullptr) {
        return dr_store_survey_of(store, r->database, p->collection, r->filter, out, err);
    }
    /* The cutoff is a part of the steps, and a plan must keep its hash until it is confirmed. */
    dr_age_fix(r->age, r->planned_at - r->planned_at % DR_MINUTE_MS, 0);
    DR_TRY(choose_type(r, store, &type, err));
    const bool is_number = type >= DR_TIME_SECONDS;
    const int64_t due[] = {dr_age_first_s(r->age, type),
                           r->age->cutoff / DR_SECOND_MS + (is_number ? 0 : WESTERNMOST_S)};
    r->age->reading =
        is_number ? dr_time_type_words(type) : "dates, by whole days that have ended in every zone";
    return survey_range(r, store, &p->with_age, type, due, out, err);
}
