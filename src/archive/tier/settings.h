/* SPDX-License-Identifier: Apache-2.0 */
/* The keys of a job that describe its cold tier. Pure. */
#pragma once

#include "archive/tier/period.h"
#include "store/mask.h"

#define DR_TIER_KEYS "tier_to tier_by tier_column tier_keep tier_omit tier_mask"

constexpr int DR_TIER_PLACE_BYTES = 512;

struct dr_tier_settings {
    const char *place;     /* as dr_tier_parse_place gives it */
    const char *by;        /* NULL: as the table's files are laid out already, or by month */
    const char *column;    /* NULL: drover finds it */
    const char *keep;      /* NULL: as before */
    const json_t *omitted; /* a list of names, or NULL; borrowed */
    struct dr_masks masks;
    const json_t *mask_rules; /* the same as the job has them, or NULL; borrowed */
};

/* Checks a bucket's URL or an absolute path, and gives it one spelling. */
DR_MUST enum dr_code dr_tier_parse_place(const char *text, char out[DR_TIER_PLACE_BYTES],
                                         struct dr_err *err);
/* Whether `place` is `allowed`, or lies inside it. Both are parsed. */
bool dr_tier_is_within(const char *place, const char *allowed);

/* Reads those keys into the arena. *out is NULL without "tier_to". */
DR_MUST enum dr_code dr_tier_read_settings(struct dr_jr *jr, struct dr_arena *a,
                                           struct dr_tier_settings **out, struct dr_err *err);
/* A new object with only those keys of the job. */
json_t *dr_tier_copy_keys(const json_t *job);

/* Whether a name in the settings, "COLUMN" or "TABLE.COLUMN", means this column. */
bool dr_tier_names_column(const char *name, const char *table, const char *column);
bool dr_tier_omits(const struct dr_tier_settings *s, const char *table, const char *column);
/* NULL if the column keeps its values. */
const struct dr_mask *dr_tier_mask_of(const struct dr_tier_settings *s, const char *table,
                                      const char *column);
