/* SPDX-License-Identifier: Apache-2.0 */
/* The periods by which a tier's files are laid out. Pure.
 *
 * A period is the number YYYYMMDD, with zeros for what its unit leaves out. Periods are in UTC; a
 * time without a zone counts as it is written. */
#pragma once

#include "data/value.h"

enum dr_tier_unit { DR_TIER_BY_MONTH, DR_TIER_BY_DAY, DR_TIER_BY_YEAR, DR_TIER_BY_NONE };
constexpr int DR_TIER_UNDATED = 0;
constexpr size_t DR_TIER_PERIOD_BYTES = 32;

bool dr_tier_parse_unit(const char *name, enum dr_tier_unit *out);

/* The day of a time in any form that "older_than" reads, or DR_TIER_UNDATED. Numbers are told apart
 * by their size. */
int32_t dr_tier_day_of(const struct dr_value *v);
int32_t dr_tier_period_of(int32_t day, enum dr_tier_unit unit);
/* The first second after the period, since 1970. 0 if it is undated, or a placeholder such as
 * 1970-01-01. */
int64_t dr_tier_period_end_s(int32_t period);
/* "2026-03", or Hive's name for NULL. Returns buf. */
char *dr_tier_period_text(int32_t period, char buf[DR_TIER_PERIOD_BYTES]);
