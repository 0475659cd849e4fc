/* SPDX-License-Identifier: Apache-2.0 */
/* How many items an operation may take before it pauses. Its plan names that number. Pure.
 *
 * Where SQL rows were counted, the summary has the limit, and no batch is allowed more than what is
 * left of it. Any other count may be far too low, so it gets more room, and is compared between
 * batches. `drift` is the job's. */
#pragma once

#include <stdint.h>

#define DR_OVERRUN_KEY "overrun_limit"

constexpr uint64_t DR_OVERRUN_ROWS_MIN = 50; /* or a small job would pause for a handful */
constexpr uint64_t DR_OVERRUN_OF_ESTIMATE = 1000;

/* The limit for so many counted rows, and the next one once a person has seen it reached. */
uint64_t dr_overrun_raise(uint64_t limit, double drift);
uint64_t dr_overrun_of_estimate(uint64_t items, double drift);
