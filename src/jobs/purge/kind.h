/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "purge". Its job keys are listed in jobs/README.md. */
#pragma once

#include "engine/request/request.h"
#include "store/description.h"

struct dr_purge {
    const char *collection;
    bool temp_index;
    struct dr_filter with_age; /* r->filter of a job with "older_than"; the survey completes it */
};

static inline struct dr_purge *dr_purge_of(const struct dr_request *r)
{
    return r->details;
}

bool dr_purge_is_on_mongodb(const char *url); /* accepts NULL */
enum dr_code dr_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code dr_purge_guard(const struct dr_request *r, struct dr_err *err);
enum dr_code dr_purge_survey_aged(const struct dr_request *r, struct dr_store *store,
                                  struct dr_survey **out, struct dr_err *err);
enum dr_code dr_purge_plan(struct dr_plan *p, struct dr_err *err);

extern const struct dr_kind dr_purge_kind;
/* Registers the kind NAME.purge of a store that has the topic `purge`, unless it exists. */
void dr_purge_register_store(const struct dr_store_description *store);
