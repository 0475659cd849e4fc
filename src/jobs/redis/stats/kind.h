/* SPDX-License-Identifier: Apache-2.0 */
/* The kind "redis.purge-stats". Its job keys are listed in jobs/README.md. */
#pragma once

#include "engine/request/request.h"

enum dr_redis_strategy { DR_REDIS_AUTO, DR_REDIS_KEYS, DR_REDIS_SCAN };

/* What selects the keys stands in the request's JSON, which dr_keyseq_create reads. */
struct dr_redis_stats {
    uint32_t service_count; /* 0 until dr_request_resolve when `marked` */
    const char **service;
    bool marked;         /* the services are those of the marked set, and leave it at the end */
    const char *skipped; /* the first marked name that cannot be a service's id, or NULL */
    uint32_t skipped_count;
    bool zero_values;        /* of the selected keys only those whose value is 0 */
    bool overwrite;          /* undo puts back what was there over what is there now */
    const char *log_deleted; /* file for each deleted key and value, or NULL */
    enum dr_redis_strategy strategy;
    uint64_t partition_keys; /* generated keys of one step */
};

static inline struct dr_redis_stats *dr_redis_stats_of(const struct dr_request *r)
{
    return r->details;
}

/* Whether the job takes all statistics of marked services, so that their marks may go. */
bool dr_redis_stats_unmarks(const struct dr_request *r);

enum dr_code dr_redis_stats_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code dr_redis_stats_guard(const struct dr_request *r, struct dr_err *err);
enum dr_code dr_redis_stats_resolve(struct dr_request *r, const struct dr_survey *s,
                                    struct dr_err *err);
enum dr_code dr_redis_stats_plan(struct dr_plan *p, struct dr_err *err);
