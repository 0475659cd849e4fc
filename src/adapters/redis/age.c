/* SPDX-License-Identifier: Apache-2.0 */
/* "older_than": a time in a hash's field or in a string. Keys have no schema, so each value is read
 * by its own form. REDIS_LUA_OLD decides the same inside the scripts that erase. */
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/instant.h"
#include "base/words.h"

constexpr size_t TIME_BYTES_MAX = 40;
constexpr size_t BLOCK_BYTES = 1024;
constexpr int64_t DAY_S = 86400;
constexpr int NAMED_KEYS = 20;

#define TWO "[0-9][0-9]"
#define DAY TWO TWO "-" TWO "-" TWO
#define MOMENT DAY "[T ]" TWO ":" TWO ":" TWO "?(.+([0-9]))?( )"

enum dr_code redis_age_read(struct redis_spec *p, const json_t *job, struct dr_err *err)
{
    const json_t *planned = json_object_get(job, "planned_age");
    if (json_object_get(job, "older_than") == nullptr) {
        return DR_OK;
    }
    if (dr_json_get_integer(planned, "now_ms") <= 0) {
        return dr_fail(err, DR_CORRUPT, "redis: the job has an age, but its plan names no time");
    }
    p->arena = dr_arena_create(BLOCK_BYTES);
    DR_TRY(dr_age_of_job(job, p->arena, &p->age, err));
    p->age->type = p->age->type == DR_TIME_DATE ? DR_TIME_TEXT : p->age->type;
    p->fields.wanted = dr_or_empty(p->age->column);
    p->usual_s = (int32_t)dr_json_get_integer(planned, "offset_s");
    dr_age_fix(p->age, dr_json_get_integer(planned, "now_ms"), 0);
    return DR_OK;
}

static bool accepts(const struct dr_age *age, enum dr_time_type type)
{
    return age->type == type || (age->type == DR_TIME_UNKNOWN && type != DR_TIME_NANOSECONDS);
}

static int64_t first_s(const struct dr_age *age)
{
    return age->type == DR_TIME_UNKNOWN ? DR_TIME_PLAUSIBLE_FROM_S : dr_age_first_s(age, age->type);
}

const char *redis_age_text(struct redis_store *s)
{
    const struct dr_age *age = s->spec->age;
    const char *forms = "";
    if (age == nullptr) {
        return "- 0 0 0 ";
    }
    for (enum dr_time_type t = DR_TIME_SECONDS; t < DR_TIME_TYPES; t++) {
        if (accepts(age, t)) {
            forms = dr_arena_printf(s->scratch, "%s%" PRId64 ",", forms, dr_time_per_second(t));
        }
    }
    const int64_t cutoff_s = age->cutoff / DR_SECOND_MS;
    return dr_arena_printf(s->scratch, "%s%s %" PRId64 " %" PRId64 " %" PRId64 " %s", forms,
                           accepts(age, DR_TIME_TEXT) ? "text" : "", first_s(age), cutoff_s,
                           dr_age_local_s(age, cutoff_s, s->spec->usual_s),
                           age->column == nullptr ? "" : age->column);
}

static bool is_old_number(struct redis_spec *p, double number)
{
    const int64_t cutoff_s = p->age->cutoff / DR_SECOND_MS;
    p->forms_seen |= 1U << dr_time_guess(number);
    for (enum dr_time_type t = DR_TIME_SECONDS; t < DR_TIME_TYPES; t++) {
        const double unit = (double)dr_time_per_second(t);
        if (accepts(p->age, t) && number >= (double)first_s(p->age) * unit &&
            number < (double)cutoff_s * unit) {
            dr_age_note_oldest(p->age, (dr_wall_ms)(number * DR_SECOND_MS / unit), p->age->span);
            return true;
        }
    }
    return false;
}

static bool has_form(const char *text, const char *form)
{
    return fnmatch(form, text, FNM_EXTMATCH) == 0;
}

static bool is_old_text(struct redis_spec *p, const char *text, int64_t local_s)
{
    const bool is_day = has_form(text, DAY);
    const bool has_zone = has_form(text, MOMENT "@(Z|UTC|[+-]" TWO "?(?(:)" TWO "))");
    dr_wall_ms at = 0;
    if (!(is_day || has_zone || has_form(text, MOMENT)) || !dr_parse_instant(text, &at)) {
        return false;
    }
    p->forms_seen |= 1U << DR_TIME_TEXT;
    const int64_t upto_s = has_zone ? p->age->cutoff / DR_SECOND_MS
                           : is_day ? local_s / DAY_S * DAY_S
                                    : local_s;
    if (!accepts(p->age, DR_TIME_TEXT) || at / DR_SECOND_MS < DR_AGE_FIRST_S ||
        at / DR_SECOND_MS >= upto_s) {
        return false;
    }
    if (p->age->oldest_overdue == 0 || at - DR_DAY_MS < p->age->oldest_overdue) {
        dr_age_note_oldest(p->age, dr_age_read_text(p->age, text, p->usual_s), p->age->span);
    }
    return true;
}

static bool is_old(struct redis_spec *p, const redisReply *r, int64_t local_s)
{
    p->times_asked++;
    p->has_other_value |= r->type == REDIS_REPLY_STRING && r->len > 0;
    if (r->type != REDIS_REPLY_STRING || r->len > TIME_BYTES_MAX || strlen(r->str) != r->len) {
        return false;
    }
    p->has_placeholder |= has_form(r->str, "@(0|-1)");
    return has_form(r->str, "+([0-9])?(.*([0-9]))")
               ? r->str[0] != '0' && is_old_number(p, strtod(r->str, nullptr))
               : is_old_text(p, r->str, local_s);
}

/* Only for a message, so a refusal does no harm. */
static enum dr_code read_fields(struct redis_store *s, const char *node, const struct dr_item *item,
                                size_t count, struct dr_err *err)
{
    struct redis_call *call = nullptr;
    const enum dr_code rc = redis_ask_each(s, node, REDIS_WORDS("HRANDFIELD", REDIS_THE_KEY, "100"),
                                           item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        for (size_t k = 0; k < call[i].reply->elements; k++) {
            dr_candidates_add(&s->spec->fields,
                              redis_printable(s->scratch, call[i].reply->element[k]));
        }
    }
    redis_calls_free(call, count);
    return rc;
}

enum dr_code redis_age_check(struct redis_store *s, const char *node, const struct dr_item *item,
                             size_t count, bool *fits, struct dr_err *err)
{
    struct redis_spec *p = s->spec;
    struct redis_call *call = nullptr;
    const char *const of_hash[] = {"HGET", REDIS_THE_KEY, p->age->column, nullptr};
    const char *const of_string[] = {"GETRANGE", REDIS_THE_KEY, "0", "40", nullptr};
    const char *const *words = p->age->column != nullptr ? of_hash : of_string;
    const int64_t local_s = dr_age_local_s(p->age, p->age->cutoff / DR_SECOND_MS, p->usual_s);
    enum dr_code rc = redis_ask_each(s, node, words, item, count, &call, err);
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        const redisReply *r = call[i].reply;
        if (r->type == REDIS_REPLY_ERROR && !redis_is_error(r, "WRONGTYPE")) {
            rc = redis_fail_reply(call[i].to, r, words[0], err);
        }
        const dr_wall_ms oldest = p->age->oldest_overdue;
        fits[i] = fits[i] && is_old(p, r, local_s);
        if (dr_legal_has_holds(s->holds) && !redis_legal_admits(s, &item[i])) {
            p->age->oldest_overdue = oldest; /* a held key is not overdue */
        }
    }
    redis_calls_free(call, count);
    DR_TRY(rc);
    const bool wants_fields = s->is_planning && !s->has_proxy && p->age->column != nullptr &&
                              p->forms_seen == 0 && p->times_asked - count < NAMED_KEYS;
    return wants_fields ? read_fields(s, node, item, count < NAMED_KEYS ? count : NAMED_KEYS, err)
                        : DR_OK;
}

enum dr_code redis_age_guard(struct redis_spec *p, struct dr_err *err)
{
    const struct dr_age *age = p->age;
    const char *location = age->column != nullptr ? age->column : "the value";
    enum dr_time_type unused;
    if (age->type != DR_TIME_UNKNOWN) {
        return dr_age_choose_type(age, location, p->forms_seen, &unused, err);
    }
    return p->times_asked == 0 || p->forms_seen > 1 || (p->forms_seen == 0 && p->has_placeholder)
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "%s is not a plausible time in any of %" PRIu64
                         " keys; check ‹older_than.column›, which names a hash's field, or set "
                         "‹older_than.type› if it is right%s",
                         location, p->times_asked, dr_candidates_text(&p->fields));
}
