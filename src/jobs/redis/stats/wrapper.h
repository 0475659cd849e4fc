/* SPDX-License-Identifier: Apache-2.0 */
/* The object in which 3scale's clients send their selection. */
#pragma once

#include "base/json.h"

#define DR_STATS_WRAPPER "deletejobdef"

/* Moves the wrapper's keys into `job`, if it has a wrapper. DR_INPUT if the wrapper is empty, has
 * an unknown key or contradicts the job. `path` names the job in messages. */
DR_MUST enum dr_code dr_redis_stats_unwrap(json_t *job, const char *path, struct dr_err *err);
