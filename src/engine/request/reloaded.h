/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for jobs after a daemon has reloaded its configuration. Any thread. */
#pragma once

struct dr_job_rules;

/* Keeps the pointer. Older rules must stay valid too, because plans may be using them. */
void dr_job_rules_replace(const struct dr_job_rules *rules);
/* For code that has kept `at_start` since the process began. */
const struct dr_job_rules *dr_job_rules_now(const struct dr_job_rules *at_start);
