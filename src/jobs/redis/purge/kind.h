/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds "redis.purge" and "redis.expire": keys chosen by patterns or by a list, and by
 * conditions. The adapter reads the conditions from the job. */
#pragma once

#include "engine/option.h"
#include "engine/request/request.h"

constexpr int DR_REDIS_LISTED_MAX = 2000000;
constexpr int DR_REDIS_PATTERNS_MAX = 100000;

struct dr_redis_listed {
    const char *text; /* as the job has it */
    uint32_t slot;
};

struct dr_redis_purge {
    bool is_listed, has_list; /* a stored job is listed, but its keys are in its steps */
    bool all_keys;
    uint64_t idle_ms, expire_ms, spread_ms;
    size_t listed_count; /* of those that fit the patterns, each once, in the order of slots */
    struct dr_redis_listed *listed;
};

enum dr_code dr_redis_purge_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code dr_redis_purge_guard(const struct dr_request *r, struct dr_err *err);
enum dr_code dr_redis_purge_survey(const struct dr_request *r, struct dr_store *store,
                                   struct dr_survey **out, struct dr_err *err);
enum dr_code dr_redis_purge_resolve(struct dr_request *r, const struct dr_survey *s,
                                    struct dr_err *err);
enum dr_code dr_redis_purge_plan(struct dr_plan *p, struct dr_err *err);
/* The job for the adapter, with `count` of the listed keys: every `stride`-th from `first` on. NULL
 * if a text is not UTF-8. */
json_t *dr_redis_purge_spec(const struct dr_request *r, size_t first, size_t count, size_t stride);
/* scope.c */
void dr_redis_purge_add_scope(struct dr_plan *p);

extern const struct dr_kind dr_redis_purge_kind, dr_redis_expire_kind;
