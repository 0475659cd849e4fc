/* SPDX-License-Identifier: Apache-2.0 */
/* "older_than" and "keep_newest" for kinds and for policies. data/age.h has their
 * meaning.
 *
 * A kind calls dr_age_read in `parse`, and dr_age_fix on r->age in `survey` or `resolve`. The plan
 * then shows the cutoff, and its summary has "cutoff" and "oldest_overdue". */
#pragma once

#include "data/age.h"
#include "engine/option.h"
#include "engine/request/request.h"

/* clang-format off */
#define DR_OPTIONS_OLDER_THAN \
    {"older-than", "AGE", "only what is older than this: 30d, 6mo, 7y, or 0 for the past", \
     DR_OPT_TEXT, .key = "older_than.age", .shown = 3, .traits = DR_KEY_SELECTS}, \
    {"column", "NAME", "the column or field with the time", DR_OPT_TEXT, \
     .key = "older_than.column"}, \
    {"column-type", "TYPE", "date, text, seconds, milliseconds, ... (default: by its values)", \
     DR_OPT_TEXT, .key = "older_than.type"}, \
    {"column-timezone", "ZONE", "the time zone of a --column that has none", DR_OPT_TEXT, \
     .key = "older_than.timezone"}

#define DR_OPTIONS_AGE_BY_GROUP \
    {"age-per", "NAME", "the tenant's column or field, for --age-for", DR_OPT_TEXT, \
     .key = "older_than.tenant"}, \
    {"age-for", "TENANT=AGE", "another age for one tenant, or forever; may be repeated", \
     DR_OPT_TEXT, .key = "older_than.ages", .is_many = true}, \
    {"keep-newest", "N", "keep the newest N, and select the others", DR_OPT_U64, \
     .key = "keep_newest.count", .shown = 3, .traits = DR_KEY_SELECTS}, \
    {"newest-by", "NAME", "the column or field that says what is newer (default: --column)", \
     DR_OPT_TEXT, .key = "keep_newest.by"}, \
    {"newest-per", "NAME", "keep that many for each value of this; may be repeated", \
     DR_OPT_TEXT, .key = "keep_newest.per", .is_many = true}

#define DR_OPTIONS_AGE DR_OPTIONS_OLDER_THAN, DR_OPTIONS_AGE_BY_GROUP
/* clang-format on */

/* Sets r->age, which stays NULL if the job has neither key. `abilities` are of enum
 * dr_age_ability. */
DR_MUST enum dr_code dr_age_read(struct dr_jr *jr, struct dr_request *r, unsigned abilities,
                                 struct dr_err *err);

/* A form's `finish`: DR_USAGE unless the job has "filter" or "older_than". */
DR_MUST enum dr_code dr_age_need_filter(struct dr_draft *d, struct dr_err *err);

/* The job keys that dr_age_can_select_more judges. Ends with NULL. */
extern const char *const dr_age_keys[];
bool dr_age_is_key(const char *name);
/* Whether `after` could select an item that `before` does not, at the same moment and if all their
 * other keys are equal. True when in doubt, such as for an invalid job. Pure. */
bool dr_age_can_select_more(const json_t *before, const json_t *after);
