/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "mongodb.drop". Its job keys are listed in jobs/README.md. */
#pragma once

#include "engine/request/request.h"

/* The adapter reads the filter and the place of status documents from the job's JSON. */
struct dr_mongodb_drop {
    bool has_filter;
    bool is_purge; /* of the kind "mongodb.purge": each collection has its own filter */
    bool takes_time_series;
    bool temp_index;
    bool drop_when_empty;
    bool stop_balancer; /* per collection, while it is worked on; always put back */
    bool again;         /* also what the status documents call completed */
};

static inline struct dr_mongodb_drop *dr_mongodb_drop_of(const struct dr_request *r)
{
    return r->details;
}

/* The filter of one collection, named without its database, once the request is resolved. */
static inline json_t *dr_mongodb_filter_of(const struct dr_request *r, const char *collection)
{
    return dr_mongodb_drop_of(r)->is_purge
               ? json_object_get(json_object_get(r->json, "selections"), collection)
               : json_object_get(r->json, "filter");
}

/* Whether the URL leads to MongoDB, also with a wrapping store in front. */
bool dr_mongodb_is_url(const char *url);
enum dr_code dr_mongodb_drop_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
/* The keys that "mongodb.purge" has too: collections, filter, temp_index, stop_balancer. */
enum dr_code dr_mongodb_drop_parse_shared(struct dr_jr *jr, struct dr_request *r,
                                          struct dr_err *err);
enum dr_code dr_mongodb_drop_guard(const struct dr_request *r, struct dr_err *err);
enum dr_code dr_mongodb_drop_resolve(struct dr_request *r, const struct dr_survey *s,
                                     struct dr_err *err);
enum dr_code dr_mongodb_drop_plan(struct dr_plan *p, struct dr_err *err);
/* What to do instead of giving an empty filter, or a purge no selection, as the end of a message.
 */
const char *dr_mongodb_empty_filter_remedy(const struct dr_request *r);
