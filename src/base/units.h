/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers with units, as people write them: time spans, counts and sizes. Pure.
 *
 * A fraction is accepted when the result is whole ("1.5h", "2.5k"); nothing is ever rounded. Each
 * parser returns false on anything else and on overflow, and then leaves its result untouched. */
#pragma once

#include <stdint.h>

constexpr int64_t DR_SECOND_MS = 1000;
constexpr int64_t DR_MINUTE_MS = 60 * DR_SECOND_MS;
constexpr int64_t DR_HOUR_MS = 60 * DR_MINUTE_MS;
constexpr int64_t DR_DAY_MS = 24 * DR_HOUR_MS;
constexpr int64_t DR_WEEK_MS = 7 * DR_DAY_MS;

/* "7d", "1w", "1h30m", "250ms", "2 days", or a bare number of `bare_ms` each -> milliseconds. */
bool dr_parse_span_ms(const char *text, uint64_t bare_ms, uint64_t *ms_out);
/* The same as a whole number of `unit_ms`, the unit of a bare number: "1w" in days is 7. */
bool dr_parse_span(const char *text, uint64_t unit_ms, uint64_t *units_out);
/* "5000", "5_000", "10k", "1M", "2G". */
bool dr_parse_count(const char *text, uint64_t *out);
/* Bytes: "4096", "64k", "4MB" (powers of 1000), "4MiB" (powers of 1024). */
bool dr_parse_size(const char *text, uint64_t *bytes_out);
/* Whether `text` is a number without a unit. */
bool dr_is_bare_number(const char *text);
/* "milliseconds" for 1, "seconds" for DR_SECOND_MS, and so on up to weeks. */
const char *dr_span_unit_name(uint64_t unit_ms);
