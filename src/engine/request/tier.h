/* SPDX-License-Identifier: Apache-2.0 */
/* The keys and options of a cold tier (docs/guides/cold-tier.md). Pure. */
#pragma once

#include "engine/request/request.h"

/* Stands for "as long as the tier has its rows". Nobody can give so many days. */
constexpr int DR_ARCHIVE_DAYS_WITH_TIER = 36500;
#define DR_WHILE_TIERED "while the cold tier has the rows"

/* clang-format off */
#define DR_OPTIONS_TIER \
    {"tier-to", "FOLDER|URL", "keep the rows as Parquet in this folder, or at the URL of a bucket", \
     DR_OPT_TEXT, .key = "tier_to", .shown = 9, .traits = DR_KEY_PLAIN | DR_KEY_METHOD}, \
    {"tier-by", "day|month|year|none", "the periods of those files (default: month)", \
     DR_OPT_TEXT, .key = "tier_by", .traits = DR_KEY_PLAIN | DR_KEY_METHOD}, \
    {"tier-column", "COL", "the time that gives a row its period (default: as --column)", \
     DR_OPT_TEXT, .key = "tier_column", .traits = DR_KEY_PLAIN | DR_KEY_METHOD | DR_KEY_NAMES}, \
    {"tier-keep", "AGE", "remove the table's files when their rows are this old, as 7y", \
     DR_OPT_TEXT, .key = "tier_keep", .shown = 9, .traits = DR_KEY_METHOD}, \
    {"tier-omit", "COL", "leave this column out of the files; may be repeated", DR_OPT_TEXT, \
     .key = "tier_omit", .is_many = true, .traits = DR_KEY_PLAIN | DR_KEY_METHOD | DR_KEY_NAMES}, \
    {"tier-mask", "COL=MASK", "in the files, write null, text:TEXT, hash or random instead", \
     DR_OPT_TEXT, .key = "tier_mask", .is_many = true, .traits = DR_KEY_PLAIN | DR_KEY_METHOD}, \
    {"allow-unencrypted-tier", nullptr, "write those files although the archives are encrypted", \
     DR_OPT_FLAG, .key = "allow_unencrypted_tier", .traits = DR_KEY_PLAIN | DR_KEY_METHOD, \
     .safe_edit = DR_EDIT_TURN_OFF}
/* clang-format on */

/* Call it after the kind's `parse`. Sets r->tier, and r->archive_days unless the job has them. */
DR_MUST enum dr_code dr_request_read_tier(struct dr_jr *jr, struct dr_request *r,
                                          struct dr_err *err);
/* Appends `before_days` and "30 days", or else DR_WHILE_TIERED. */
void dr_request_add_archive_time(const struct dr_request *r, const char *before_days,
                                 struct dr_str *out);
/* Turns the texts of --tier-mask in a job into masks. */
DR_MUST enum dr_code dr_request_convert_tier_masks(json_t *job, struct dr_err *err);
/* Whether a place is a path that is not absolute. Accepts NULL. */
bool dr_request_is_relative_tier(const char *place);
