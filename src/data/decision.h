/* SPDX-License-Identifier: Apache-2.0 */
/* The one rule for whatever may lose data or give a wrong result. In the order of preference:
 *
 *  1. drover does the right thing by itself, or takes the harmless reading;
 *  2. it refuses before anything changes, and says what to decide;
 *  3. the job has recorded that very decision by name.
 *
 * This file is the second and third. Whoever finds a danger adds a decision to the warnings, and
 * goes on. One guard then refuses the plan and lists all that are open. A danger that could not be
 * probed is added too. Pure.
 *
 * A decision's name is "TOPIC:SUBJECT", or "TOPIC" if `subject` is NULL. A topic is a few words
 * with hyphens that say what is accepted; a subject is a table or a column. The job records it
 * under "accept". Jobs and policies store these names, so a released one stays. */
#pragma once

#include "base/err.h"
#include "base/str.h"
#include "data/warning.h"

char *dr_decision_name(const char *topic, const char *subject); /* free it with dr_free */
/* Appends " --accept NAME" as a shell takes it. */
void dr_decision_add_option(struct dr_str *command, const char *name);

/* The sentence says what would happen, and what else the user can do. */
void dr_require_decision(struct dr_warnings *list, enum dr_loss_code code, const char *topic,
                         const char *subject, const char *fmt, ...) DR_PRINTF(5, 6);
/* The same as a record for dr_warnings_add_json. Releases `text`; NULL if that is NULL. */
json_t *dr_decision_json(enum dr_loss_code code, const char *topic, const char *subject,
                         json_t *text);
/* Reports a loss that the job has permitted with the flag `key`, such as "allow_misfits". The guard
 * checks that flag. */
#define dr_report_permitted(list, code, key, ...)                                                  \
    dr_require_decision(list, code, key, nullptr, __VA_ARGS__)

/* `job` is any object with "accept", also the request for a rollback. It may be NULL. */
bool dr_decision_is_recorded(const json_t *job, const char *topic, const char *subject);
/* Sets `is_accepted` of the decisions that `job` has recorded. One that it has accepted by name
 * also becomes a hint. */
void dr_decisions_mark(struct dr_warnings *list, const json_t *job);
bool dr_decision_is_open(const struct dr_warning *w);
/* Marks them, and fails with DR_REFUSED and DR_CONSENT_LISTED if one is open. dr_refusals_list
 * then makes the list for the user. */
DR_MUST enum dr_code dr_decisions_guard(struct dr_warnings *list, const json_t *job,
                                        struct dr_err *err);
