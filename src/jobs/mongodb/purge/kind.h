/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "mongodb.purge": documents by age, by tenant or by filter. The adapter turns the job
 * into one query per collection; details, steps and strategies are those of "mongodb.drop". */
#pragma once

#include "jobs/mongodb/drop/kind.h"

enum dr_code dr_mongodb_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code dr_mongodb_purge_guard(const struct dr_request *r, struct dr_err *err);
enum dr_code dr_mongodb_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                      struct dr_err *err);
enum dr_code dr_mongodb_purge_plan(struct dr_plan *p, struct dr_err *err);
struct dr_draft;
/* Makes the draft of another command a purge of `tenant`, which is FIELD=VALUE. */
DR_MUST enum dr_code dr_mongodb_purge_adopt(struct dr_draft *d, const char *tenant,
                                            struct dr_err *err);
