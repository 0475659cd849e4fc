/* SPDX-License-Identifier: Apache-2.0 */
/* Turns "older_than" into a query. Reads only, on the handle's thread. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/survey/select_private.h"
#include "base/json_build.h"

constexpr int UNCLEAR_PART = 10; /* at most one sampled value in ten may lack a plausible time */
/* smaller numbers are more likely codes, or days such as 20240131 */
constexpr int64_t YEAR_1973_S = 100000000;
constexpr int64_t DAY_S = 86400;
constexpr size_t DAY_BYTES = 10;

/* ---- how the field is read ---- */

struct form {
    enum dr_time_type type;
    unsigned digits; /* of dates that are written as digits; else 0 */
    bool are_digits_text;
};

static uint32_t count_of(const struct mongodb_sample *sample, enum dr_time_type type)
{
    const uint32_t counts[DR_TIME_TYPES] = {
        [DR_TIME_DATE] = sample->count[MONGODB_IS_DATE],
        [DR_TIME_TEXT] = sample->times_in_text,
        [DR_TIME_OBJECT_ID] = sample->count[MONGODB_IS_OBJECT_ID],
        [DR_TIME_SECONDS] = sample->count[MONGODB_IS_SECONDS],
        [DR_TIME_MILLISECONDS] = sample->count[MONGODB_IS_MILLISECONDS],
        [DR_TIME_MICROSECONDS] = sample->microseconds,
    };
    return counts[type];
}

/* DR_TIME_UNKNOWN if the sample is not clear. */
static enum dr_time_type detect(const struct mongodb_sample *sample, bool is_id)
{
    const uint32_t *n = sample->count;
    uint32_t times = n[MONGODB_IS_SECONDS] + n[MONGODB_IS_MILLISECONDS];
    if (n[MONGODB_IS_DATE] > 0 && n[MONGODB_IS_DATE] >= times + n[MONGODB_IS_OBJECT_ID]) {
        return DR_TIME_DATE;
    }
    if (n[MONGODB_IS_OBJECT_ID] > times) {
        return n[MONGODB_IS_RANDOM_ID] <= n[MONGODB_IS_OBJECT_ID] / UNCLEAR_PART ? DR_TIME_OBJECT_ID
                                                                                 : DR_TIME_UNKNOWN;
    }
    /* A number in _id may be a counter, however much it looks like a time. */
    if (is_id || times == 0 || (n[MONGODB_IS_SECONDS] > 0 && n[MONGODB_IS_MILLISECONDS] > 0) ||
        n[MONGODB_IS_NUMBER] > times / UNCLEAR_PART) {
        return DR_TIME_UNKNOWN;
    }
    return n[MONGODB_IS_SECONDS] > 0 ? DR_TIME_SECONDS : DR_TIME_MILLISECONDS;
}

/* The commonest form of digits, if nearly all values are times in digits. */
static struct form detect_digits(const struct mongodb_sample *sample, uint32_t values)
{
    struct form form = {.type = DR_TIME_UNKNOWN};
    uint32_t all = 0, most = 0;
    for (int is_text = 0; is_text < 2; is_text++) {
        for (int is_long = 0; is_long < 2; is_long++) {
            const uint32_t count = sample->digits[is_text][is_long];
            all += count;
            if (count > most) {
                most = count;
                form = (struct form){DR_TIME_DATE,
                                     is_long ? DR_AGE_MOMENT_DIGITS : DR_AGE_DAY_DIGITS, is_text};
            }
        }
    }
    return dr_age_is_clear(all, values) ? form : (struct form){.type = DR_TIME_UNKNOWN};
}

/* The rarer forms, for a field other than _id that has none of the usual ones. */
static struct form detect_further(const struct mongodb_sample *sample)
{
    const uint32_t values = sample->total - sample->count[MONGODB_IS_ZERO] - sample->blank_texts;
    if (values == 0) {
        return (struct form){.type = DR_TIME_DATE}; /* any type selects nothing */
    }
    if (sample->count[MONGODB_IS_SECONDS] + sample->count[MONGODB_IS_MILLISECONDS] > 0) {
        return (struct form){.type = DR_TIME_UNKNOWN};
    }
    if (dr_age_is_clear(sample->microseconds, values)) {
        return (struct form){.type = DR_TIME_MICROSECONDS};
    }
    if (sample->times_in_text > 0 && sample->microseconds == 0) {
        return (struct form){.type = DR_TIME_TEXT};
    }
    return detect_digits(sample, values);
}

static bool may_contain(const struct mongodb_sample *sample, enum dr_time_type type)
{
    const uint32_t *n = sample->count;
    return count_of(sample, type) > 0 || sample->total == n[MONGODB_IS_ZERO] ||
           (type >= DR_TIME_SECONDS && n[MONGODB_IS_NUMBER] > sample->microseconds &&
            n[MONGODB_IS_SECONDS] + n[MONGODB_IS_MILLISECONDS] == 0) ||
           (type == DR_TIME_OBJECT_ID && n[MONGODB_IS_RANDOM_ID] > 0);
}

static enum dr_code settle(struct mongodb_scope *c, const struct mongodb_sample *sample,
                           struct form *form_out, struct dr_err *err)
{
    char seen[256];
    enum dr_time_type *out = &form_out->type;
    const char *ns = c->s->coll.ns;
    const char *field = c->age->column;
    const bool is_separate = json_object_get(c->job, "field") != nullptr;
    const char *key = is_separate ? "field_type" : "older_than.type";
    bool is_id = strcmp(field, "_id") == 0;
    mongodb_sample_print(sample, seen, sizeof seen);
    *out = c->age->type;
    if (sample->total == sample->count[MONGODB_IS_ZERO] && !sample->is_empty &&
        !sample->is_partial && *out != DR_TIME_JULIAN) {
        *out = *out != DR_TIME_UNKNOWN ? *out : DR_TIME_DATE; /* any type selects nothing */
        return sample->total == 0 ? mongodb_scope_lacks(c, field, err) : DR_OK;
    }
    if (*out != DR_TIME_UNKNOWN) {
        return *out != DR_TIME_JULIAN && may_contain(sample, *out)
                   ? DR_OK
                   : dr_fail(err, DR_REFUSED, "%s: ‹%s›: %s does not fit a sample of %s (%s)", ns,
                             key, dr_time_type_name(*out), field, seen);
    }
    if (sample->total == 0 && !sample->is_empty) {
        return dr_fail(err, DR_REFUSED,
                       "%s: no %sdocument has a value in %s; check the name, or set ‹%s› if it "
                       "is right",
                       ns, sample->is_partial ? "sampled " : "", field, key);
    }
    *out = !sample->is_empty ? detect(sample, is_id) : is_id ? DR_TIME_OBJECT_ID : DR_TIME_DATE;
    if (*out == DR_TIME_UNKNOWN && !is_id) {
        *form_out = detect_further(sample);
    }
    return *out != DR_TIME_UNKNOWN
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "%s: a sample of %s does not show how to read it as a time (%s); set "
                         "‹%s› to date, text, seconds, milliseconds, microseconds or objectid, "
                         "or select by ‹filter›",
                         ns, field, seen, key);
}

/* ---- the query ---- */

static json_t *time_json(enum dr_time_type type, int64_t seconds)
{
    char text[DR_AGE_TEXT_BYTES];
    if (type == DR_TIME_OBJECT_ID) {
        return json_pack("{s:o}", "$oid", json_sprintf("%08" PRIx32 "%016d", (uint32_t)seconds, 0));
    }
    if (type >= DR_TIME_SECONDS) {
        return json_integer(seconds * dr_time_per_second(type));
    }
    (void)dr_age_clock_text(seconds, 'T', text);
    return type == DR_TIME_TEXT ? json_stringn(text, DAY_BYTES)
                                : json_pack("{s:s+}", "$date", text, "Z");
}

static json_t *digits_json(const struct form *form, int64_t seconds)
{
    char text[DR_AGE_TEXT_BYTES];
    (void)dr_age_digits_text(seconds, form->digits, text);
    return form->are_digits_text ? json_string(text) : json_integer(strtoll(text, nullptr, 10));
}

/* Digits have no zone. */
static json_t *cutoff_json(const struct dr_age *age, const struct form *form, int64_t cutoff_s)
{
    if (form->digits == 0) {
        return time_json(form->type, cutoff_s);
    }
    return digits_json(form, dr_age_local_s(age, cutoff_s, dr_age_offset_here_s(age->now)));
}

static json_t *text_before(const char *field, const char *form, int64_t seconds)
{
    json_t *never = json_pack("{s:s}", "$date", "9999-01-01T00:00:00Z");
    return json_pack("{s:{s:s}, s:{s:[{s:{s:s+, s:O, s:o}}, o]}}", field, "$regex", form, "$expr",
                     "$lt", "$dateFromString", "dateString", "$", field, "onError", never, "onNull",
                     never, time_json(DR_TIME_DATE, seconds));
}

static json_t *query_before(const struct dr_age *age, const struct form *form, int64_t cutoff_s)
{
    if (form->type != DR_TIME_TEXT) {
        return json_pack("{s:{s:o}}", age->column, "$lt", cutoff_json(age, form, cutoff_s));
    }
    const int64_t local_s = dr_age_local_s(age, cutoff_s, dr_age_offset_here_s(age->now));
    return json_pack("{s:[o, o, o]}", "$or",
                     text_before(age->column, DR_TIME_DAY_FORM "$", local_s / DAY_S * DAY_S),
                     text_before(age->column, DR_TIME_MOMENT_FORM "$", local_s),
                     text_before(age->column,
                                 DR_TIME_MOMENT_FORM "(Z|UTC|[+-][0-9]{2}(:?[0-9]{2})?)$",
                                 cutoff_s));
}

static void add_branch(const struct dr_age *age, const struct form *form, struct dr_age_span span,
                       const char *operator, json_t *tenants, json_t **branches)
{
    if (!span.is_forever) {
        json_t *branch = query_before(age, form, dr_age_cutoff_s(age, span));
        dr_json_put(&branch, age->tenant, json_pack("{s:O}", operator, tenants));
        dr_json_push(branches, branch);
    }
}

/* A tenant that is not recognised would get the default age, which may be shorter. */
static enum dr_code guard_tenants(const struct mongodb_scope *c,
                                  const struct mongodb_sample *sample, bool can_match,
                                  struct dr_err *err)
{
    char seen[256];
    mongodb_sample_print(sample, seen, sizeof seen);
    if (sample->is_empty || (can_match && sample->count[MONGODB_IS_OTHER] == 0)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "%s: the tenants of ‹older_than.ages› cannot be compared with %s (in a "
                   "sample, %s); check the name",
                   c->s->coll.ns, c->age->tenant, sample->total == 0 ? "no values" : seen);
}

static enum dr_code add_tenants(struct mongodb_scope *c, const struct form *form,
                                struct dr_err *err)
{
    const struct dr_age *age = c->age;
    struct mongodb_sample sample;
    bool can_match = false;
    DR_TRY(mongodb_sample_field(c->s, age->tenant, c->now_s, &sample, err));
    DR_TRY(mongodb_warn_of_spellings(c, &sample, err));
    DR_AUTO(json) json_t *all = json_array();
    DR_AUTO(json)
    json_t *branches = json_pack("[{s:{s:[]}}]", age->tenant, "$in"); /* $or must not be empty */
    for (size_t g = 0; g < age->group_count; g++) {
        DR_AUTO(json) json_t *values = json_array();
        for (size_t i = 0; i < age->group[g].count; i++) {
            uint32_t fitting = 0;
            DR_AUTO(json)
            json_t *forms = mongodb_tenant_values(age->group[g].tenant[i], &sample, &fitting);
            if (json_array_extend(values, forms) != 0 || json_array_extend(all, forms) != 0) {
                return dr_fail_text(err);
            }
            can_match = can_match || fitting > 0;
        }
        add_branch(age, form, age->group[g].span, "$in", values, &branches);
    }
    add_branch(age, form, age->span, "$nin", all, &branches);
    DR_TRY(guard_tenants(c, &sample, can_match, err));
    DR_AUTO(json) json_t *query = json_pack("{s:O}", "$or", branches);
    struct mongodb_scope part = {.query = query};
    DR_TRY(mongodb_scope_compare(&part, age->tenant, json_object(), err));
    c->unshown = query;
    return mongodb_scope_require(c, json_incref(query), err);
}

/* Dates and seconds keep the lower ends that they had before other stores had ages. */
static int64_t first_s(const struct dr_age *age, enum dr_time_type type)
{
    if (type == DR_TIME_SECONDS && age->type == DR_TIME_UNKNOWN) {
        return YEAR_1973_S;
    }
    return type == DR_TIME_DATE || type == DR_TIME_OBJECT_ID ? 1 : dr_age_first_s(age, type);
}

static enum dr_code add_range(struct mongodb_scope *c, const struct form *form, struct dr_err *err)
{
    const enum dr_time_type type = form->type;
    const struct dr_age *age = c->age;
    const int64_t cutoff_s = age->cutoff < 0 ? 0 : age->cutoff / DR_SECOND_MS;
    const int64_t slack_s = type == DR_TIME_TEXT ? 2 * DAY_S : 0; /* for its offset */
    json_t *earlier = json_object_get(c->query, age->column);
    if (earlier != nullptr) {
        DR_TRY(mongodb_scope_require(c, json_pack("{s:O}", age->column, earlier), err));
    }
    json_t *first =
        form->digits > 0 ? digits_json(form, DR_AGE_FIRST_S) : time_json(type, first_s(age, type));
    json_t *upto = cutoff_json(age, form, cutoff_s + slack_s);
    DR_TRY(mongodb_scope_compare(c, age->column,
                                 json_pack("{s:o, s:o}", "$gte", first, "$lt", upto), err));
    if (form->are_digits_text) {
        json_t *pattern = json_sprintf("^[0-9]{%u}$", form->digits);
        DR_TRY(
            mongodb_scope_require(c, json_pack("{s:{s:o}}", age->column, "$regex", pattern), err));
    }
    if (age->group_count == 0 && type != DR_TIME_TEXT) {
        return DR_OK;
    }
    return age->group_count > 0 ? add_tenants(c, form, err)
                                : mongodb_scope_require(c, query_before(age, form, cutoff_s), err);
}

static const char *words_of(const struct form *form)
{
    return form->digits > 0 ? dr_age_digits_words(form->digits) : dr_time_type_words(form->type);
}

static enum dr_code note_others(struct mongodb_scope *c, struct mongodb_sample *sample,
                                const struct form *form, struct dr_err *err)
{
    static const enum mongodb_shape shapes[DR_TIME_TYPES] = {
        [DR_TIME_DATE] = MONGODB_IS_DATE,
        [DR_TIME_TEXT] = MONGODB_IS_TEXT,
        [DR_TIME_OBJECT_ID] = MONGODB_IS_OBJECT_ID,
        [DR_TIME_JULIAN] = MONGODB_IS_NUMBER,
        [DR_TIME_SECONDS] = MONGODB_IS_SECONDS,
        [DR_TIME_MILLISECONDS] = MONGODB_IS_MILLISECONDS,
        [DR_TIME_MICROSECONDS] = MONGODB_IS_NUMBER,
        [DR_TIME_NANOSECONDS] = MONGODB_IS_NUMBER};
    char seen[256];
    const enum dr_time_type type = form->type;
    if (form->digits > 0) {
        sample->count[form->are_digits_text ? MONGODB_IS_TEXT : MONGODB_IS_NUMBER] -=
            sample->digits[form->are_digits_text][form->digits == DR_AGE_MOMENT_DIGITS];
    } else {
        sample->count[shapes[type]] -= count_of(sample, type);
    }
    sample->count[MONGODB_IS_ZERO] = 0;
    if (type == DR_TIME_OBJECT_ID) {
        sample->count[MONGODB_IS_RANDOM_ID] = 0;
    } else if (type >= DR_TIME_SECONDS) {
        sample->count[MONGODB_IS_NUMBER] = 0;
    }
    mongodb_sample_print(sample, seen, sizeof seen);
    return seen[0] == '\0'
               ? DR_OK
               : mongodb_scope_note(
                     c,
                     json_sprintf("documents stay unless %s holds %s (in a sample of %u, %s)",
                                  c->age->column, words_of(form), sample->total, seen),
                     err);
}

enum dr_code mongodb_scope_age(struct mongodb_scope *c, struct dr_err *err)
{
    struct mongodb_sample sample;
    struct form form = {.type = DR_TIME_UNKNOWN};
    DR_TRY(mongodb_sample_field(c->s, c->age->column, c->now_s, &sample, err));
    if (sample.is_partial && (c->age->type == DR_TIME_UNKNOWN || c->options->is_routine) &&
        (dr_json_get_flag(c->job, "allow_scan") || dr_json_get_flag(c->job, "temp_index"))) {
        DR_TRY(mongodb_search_field(c->s, c->age->column, c->now_s, &sample, err));
    }
    DR_TRY(settle(c, &sample, &form, err));
    DR_TRY(add_range(c, &form, err));
    const char *words = words_of(&form);
    if (form.type == DR_TIME_TEXT || form.digits > 0) {
        words = dr_age_zone_words(c->age, words, dr_age_offset_here_s(c->age->now), c->arena);
    }
    return json_object_update_new(c->facts,
                                  json_pack("{s:s, s:i}", "age", words, "type", form.type)) == 0
               ? note_others(c, &sample, &form, err)
               : dr_fail_text(err);
}
