/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "s3.purge": objects of one bucket, by name, prefix and age. The job is the adapter's
 * spec (adapters/objects/objects.h). */
#pragma once

#include "adapters/objects/objects.h"
#include "engine/request/request.h"

struct dr_s3_purge {
    const char *bucket;
    struct dr_objects_selection selection;
};

enum dr_code dr_s3_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code dr_s3_purge_guard(const struct dr_request *r, struct dr_err *err);
enum dr_code dr_s3_purge_locate(struct dr_request *r, const struct dr_context *context,
                                struct dr_err *err);
enum dr_code dr_s3_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                 struct dr_err *err);
enum dr_code dr_s3_purge_plan(struct dr_plan *p, struct dr_err *err);
