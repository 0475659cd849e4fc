/* SPDX-License-Identifier: Apache-2.0 */
/* The job keys "older_than" and "keep_newest", as every store reads them. Pure.
 *
 * A condition on a time always has a lower end too. It keeps 0 and other placeholders, and it makes
 * a wrong unit harmless: the accepted numbers of two units never overlap. */
#pragma once

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"

constexpr int DR_AGE_TENANTS_MAX = 20000;
constexpr int DR_AGE_PARENT_PARTS_MAX = 8;
constexpr int DR_AGE_NEWEST_MAX = 1000000;
constexpr int64_t DR_AGE_FIRST_S = 86400; /* 1 January 1970 is a placeholder in every zone */
constexpr size_t DR_AGE_TEXT_BYTES = 32;
constexpr int DR_AGE_UNDATED_MAX = 100000; /* counting stops here */

/* Times written as digits: YYYYMMDD and YYYYMMDDHHMMSS. */
constexpr int DR_AGE_DAY_DIGITS = 8;
constexpr int DR_AGE_MOMENT_DIGITS = 14;

/* A unit is guessed only from times in this century. */
constexpr int64_t DR_TIME_PLAUSIBLE_FROM_S = 946684800;
constexpr int64_t DR_TIME_PLAUSIBLE_UPTO_S = 4102444800;

/* ISO 8601 up to its zone, for the regular expressions of every store. */
#define DR_TIME_DAY_FORM "^[0-9]{4}-[0-9]{2}-[0-9]{2}"
#define DR_TIME_MOMENT_FORM DR_TIME_DAY_FORM "[T ][0-9]{2}:[0-9]{2}:[0-9]{2}([.][0-9]+){0,1} {0,1}"

enum dr_time_type {
    DR_TIME_UNKNOWN,
    DR_TIME_DATE, /* the store's own type */
    DR_TIME_TEXT, /* ISO 8601 */
    DR_TIME_OBJECT_ID,
    DR_TIME_JULIAN, /* days, as SQLite counts them */
    DR_TIME_SECONDS,
    DR_TIME_MILLISECONDS,
    DR_TIME_MICROSECONDS,
    DR_TIME_NANOSECONDS, /* never guessed, because generated ids look the same */
    DR_TIME_TYPES,
};

struct dr_age_span {
    bool is_forever;
    uint32_t months;
    uint64_t ms;
};

/* The tenants that have the same age. */
struct dr_age_group {
    struct dr_age_span span;
    size_t count;
    const char **tenant;
};

struct dr_newest {
    uint64_t count; /* 0: the job has no "keep_newest" */
    const char *by;
    uint32_t per_count;
    const char *per[DR_AGE_PARENT_PARTS_MAX];
};

struct dr_age {
    bool has_limit;          /* the job has "older_than" */
    const char *column;      /* NULL: the store knows where the time is */
    const char *text;        /* the age as written */
    struct dr_age_span span; /* of the tenants that are not listed */
    enum dr_time_type type;  /* as given */
    const char *zone;        /* of times without one, or NULL */
    const char *tenant;      /* a column, or NULL */
    size_t group_count;
    struct dr_age_group *group; /* the longest age first */
    struct dr_newest newest;

    /* Set while planning. */
    dr_wall_ms now;            /* by dr_age_fix */
    dr_wall_ms cutoff;         /* the latest of all tenants' cutoffs; -1: there is none */
    dr_wall_ms oldest_overdue; /* the time of the oldest selected item; 0: not known */
    int64_t overdue_s;         /* the longest time for which a selected item has been due */
    const char *reading;       /* how the column is read, for the plan; or NULL */
    double undated;   /* items of the selection that have no time; NAN after a failed count */
    bool has_undated; /* they were counted */
};

static inline json_t *dr_age_undated(const struct dr_age *age)
{
    return age != nullptr && age->has_undated && age->undated >= 0
               ? json_integer((json_int_t)age->undated)
               : json_null();
}

/* What a kind's store can do. */
enum dr_age_ability : uint32_t {
    DR_AGE_COLUMN = 1,         /* a column is required */
    DR_AGE_MAYBE_COLUMN = 2,   /* a column is optional */
    DR_AGE_BY_TENANT = 4,      /* "tenant" and "ages" */
    DR_AGE_NEWEST = 8,         /* "keep_newest" */
    DR_AGE_SEPARATE_KEYS = 16, /* also "older_than": SPAN with "field" and "field_type" */
    DR_AGE_PLAIN_TYPES = 32,   /* neither ObjectIds nor Julian days */
    DR_AGE_ANY = DR_AGE_MAYBE_COLUMN | DR_AGE_BY_TENANT | DR_AGE_NEWEST | DR_AGE_SEPARATE_KEYS,
};

/* Reads the keys into the arena. *out is NULL if the job has neither. */
DR_MUST enum dr_code dr_age_parse(struct dr_jr *jr, unsigned abilities, struct dr_arena *a,
                                  struct dr_age **out, struct dr_err *err);
/* The same for a job that its kind has checked. */
DR_MUST enum dr_code dr_age_of_job(const json_t *job, struct dr_arena *a, struct dr_age **out,
                                   struct dr_err *err);
/* "30d", "6mo", "1y 6mo", "0" or "forever". A plain "m" is refused: minutes or months? */
bool dr_age_parse_span(const char *text, struct dr_age_span *out);
/* For a span that decides what is deleted, or when. Refuses "7" and "6m", which could be read as
 * far shorter than was meant. `text` may be NULL. `has_months`: "6mo" would be understood. */
DR_MUST enum dr_code dr_age_check_spelling(const char *name, const char *text, bool has_months,
                                           struct dr_err *err);

/* Sets `now` and `cutoff` by the earlier of two clocks, so that one wrong clock cannot make young
 * items look old. */
void dr_age_fix(struct dr_age *age, dr_wall_ms here, dr_wall_ms in_store);
/* Seconds since 1970, and at least 0. Earlier times are due. Months are counted in UTC. */
int64_t dr_age_cutoff_s(const struct dr_age *age, struct dr_age_span span);
/* What clocks without a zone show at that cutoff: in the job's zone, or else in UTC or `usual_s`
 * east of it, whichever is earlier. An hour that is repeated in autumn is due at its second end. */
int64_t dr_age_local_s(const struct dr_age *age, int64_t cutoff_s, int32_t usual_s);
/* Adds that rule to `words`, for a plan. */
const char *dr_age_zone_words(const struct dr_age *age, const char *words, int32_t usual_s,
                              struct dr_arena *a);
/* The time in an ISO 8601 text by the same rule, or 0. */
dr_wall_ms dr_age_read_text(const struct dr_age *age, const char *text, int32_t usual_s);
/* The same for digits from the years 1900 to 2099. */
dr_wall_ms dr_age_read_digits(const struct dr_age *age, const char *digits, int32_t usual_s);
/* Takes the time of a selected item, or 0, into `oldest_overdue` and `overdue_s`. */
void dr_age_note_oldest(struct dr_age *age, dr_wall_ms at, struct dr_age_span span);
/* The least offset that this machine's zone has in a year. */
int32_t dr_age_offset_here_s(dr_wall_ms now);
/* "2026-01-31 10:00:00", with `between` in place of the space. Returns buf. */
char *dr_age_clock_text(int64_t seconds, char between, char buf[DR_AGE_TEXT_BYTES]);
/* The first `digits` of the same time, without separators. Returns buf. */
char *dr_age_digits_text(int64_t seconds, unsigned digits, char buf[DR_AGE_TEXT_BYTES]);
const char *dr_age_digits_words(unsigned digits); /* "YYYYMMDD" */
/* Whether so many of the sampled values show what a column holds. Ids and amounts fit by chance. */
bool dr_age_is_clear(uint64_t fitting, uint64_t sampled);

const char *dr_time_type_name(enum dr_time_type type);  /* as in "type" */
const char *dr_time_type_words(enum dr_time_type type); /* "epoch seconds" */
/* So many of an epoch number's units make a second; 0 for other types. */
int64_t dr_time_per_second(enum dr_time_type type);
/* The unit in which the number is a time from 2000 to 2100, or DR_TIME_UNKNOWN. */
enum dr_time_type dr_time_guess(double number);
/* The earliest time that counts as one, in seconds. */
int64_t dr_age_first_s(const struct dr_age *age, enum dr_time_type type);
/* Decides how a column is read. `seen` has bit 1 << TYPE for each type found in it, and bit 0 for
 * other positive numbers. *out is DR_TIME_UNKNOWN if it holds no time, and none is given.
 * DR_REFUSED if that is not clear. `location` is shown in messages. */
DR_MUST enum dr_code dr_age_choose_type(const struct dr_age *age, const char *location,
                                        unsigned seen, enum dr_time_type *out, struct dr_err *err);
