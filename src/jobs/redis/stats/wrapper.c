/* SPDX-License-Identifier: Apache-2.0 */
/* Unwraps the selection of a job that is written the way 3scale's clients send it. Pure. */
#include "jobs/redis/stats/wrapper.h"

#include <stdio.h>

constexpr size_t WHERE_BYTES = 512;

static enum dr_code move_key(struct dr_jr *wrapper, const char *key, json_t *job)
{
    const json_t *inner = nullptr;
    const json_t *outer = json_object_get(job, key);
    if (!dr_jr_any(wrapper, key, false, &inner)) {
        return wrapper->rc;
    }
    if (outer != nullptr && !json_equal(outer, inner)) {
        return dr_fail(wrapper->err, DR_INPUT,
                       "%s.%s: has another value outside " DR_STATS_WRAPPER "; give it once",
                       wrapper->path, key);
    }
    return dr_json_set(job, key, json_incref((json_t *)inner), wrapper->err);
}

enum dr_code dr_redis_stats_unwrap(json_t *job, const char *path, struct dr_err *err)
{
    static const char *const keys[] = {"applications", "metrics", "users",
                                       "from",         "to",      "overlapping"};
    char where[WHERE_BYTES];
    struct dr_jr jr;
    const json_t *wrapper = json_object_get(job, DR_STATS_WRAPPER);
    if (wrapper == nullptr) {
        return DR_OK;
    }
    (void)snprintf(where, sizeof where, "%.460s." DR_STATS_WRAPPER, path);
    dr_jr_init(&jr, wrapper, where, err);
    for (size_t i = 0; jr.rc == DR_OK && i < sizeof keys / sizeof keys[0]; i++) {
        jr.rc = move_key(&jr, keys[i], job);
    }
    DR_TRY(dr_jr_finish(&jr));
    if (json_object_size(wrapper) == 0) {
        return dr_fail(err, DR_INPUT,
                       "%s: the object is empty, which never means all; say what to delete, or "
                       "leave it out",
                       where);
    }
    (void)json_object_del(job, DR_STATS_WRAPPER);
    return DR_OK;
}
