/* SPDX-License-Identifier: Apache-2.0 */
/* The objects of a bucket, s3://BUCKET, as a store. Its spec is the job:
 *
 *   "keys": [NAME], "prefixes": [FOLDER]   without both, the whole bucket
 *   "before_ms": only names that were last changed before this moment
 *   "spared": a prefix that is left out
 *   "planned_on": the endpoint; nothing is scanned or counted at another
 *
 * A range is DR_BY_KEYS, with a slice of the selection's entries. A survey has one chunk for every
 * DR_OBJECTS_SLICE entries, and in `extra`: "bytes", "versions", "versioned", "suspended",
 * "oldest_ms" and "planned_on". */
#pragma once

#include "store/store.h"

#define DR_OBJECTS_ENCODING "s3-object"
#define DR_OBJECTS_SCRATCH ".drover-rehearsal"

constexpr int DR_OBJECTS_LISTED_MAX = 100000; /* keys, and prefixes */
constexpr int DR_OBJECTS_SLICE = 500;
constexpr int DR_OBJECTS_VERSIONS_MAX = 10000;  /* of one name */
constexpr int DR_OBJECTS_ARCHIVED_GB_MAX = 100; /* of one name */

struct dr_objects_entry {
    const char *text; /* a prefix ends with '/', or is "" for the whole bucket */
    bool is_prefix;
};

struct dr_objects_selection {
    struct dr_objects_entry *entry; /* sorted; none covers another */
    size_t count;
    bool has_age;
    dr_wall_ms before;
    const char *spared, *endpoint; /* or NULL */
};

/* Reads a spec into the arena. DR_INPUT names the entry that is wrong. Pure. */
DR_MUST enum dr_code dr_objects_select(const json_t *spec, struct dr_arena *arena,
                                       struct dr_objects_selection *out, struct dr_err *err);
/* The versions of an archived value, the oldest first, or NULL if it is malformed. */
json_t *dr_objects_history(const void *value, size_t bytes);

const struct dr_store_ops *dr_store_objects_ops(void);
