/* SPDX-License-Identifier: Apache-2.0 */
/* Keys and patterns as a job writes them: as they are, or in double quotes with the escapes of
 * redis-cli, which can express any bytes. Pure. */
#pragma once

#include "base/str.h"
#include "store/key_selection.h"

struct dr_redis_name {
    const char *data; /* terminated, but it may hold NUL too */
    size_t bytes;
};
/* DR_INPUT if the quoted form is malformed. *out borrows `text`, or lives in the arena. */
DR_MUST enum dr_code dr_redis_name_parse(const char *text, struct dr_arena *a,
                                         struct dr_redis_name *out, struct dr_err *err);
void dr_redis_name_add_quoted(const char *data, size_t bytes, struct dr_str *out);

/* As SCAN's MATCH does. Its time grows with the product of the two lengths at most. */
bool dr_redis_pattern_matches(struct dr_redis_name pattern, const char *key, size_t bytes);
/* Whether it has a "*" and no character or class that a key must have. */
bool dr_redis_pattern_is_catch_all(struct dr_redis_name pattern);

/* patterns.c: many patterns at once. The index lives in the arena and borrows the patterns. NULL if
 * a text is not UTF-8. */
struct dr_redis_patterns;
struct dr_redis_patterns *dr_redis_patterns_index(const struct dr_redis_name *pattern, size_t count,
                                                  struct dr_arena *a);
bool dr_redis_patterns_match(const struct dr_redis_patterns *p, const char *key, size_t bytes);

/* selection.c: reads "match", "except" and "keys" of a job. */
dr_key_selector dr_redis_purge_select;
