/* SPDX-License-Identifier: Apache-2.0 */
/* Compares archives in buckets with the queue, by listings and without reading them. Blocks.
 * Any thread. */
#pragma once

#include "archive/remote/overview.h"
#include "engine/archive_registry/registry.h"
#include "engine/queue/id_set.h"

/* What health checks have read. Its "damaged" has the key "OP/0" for such an archive in a bucket.
 */
#define DR_DOCUMENT_ARCHIVE_CHECK "archive-check.json"

struct dr_census_entry {
    struct dr_remote_folder folder;
    struct dr_archive_objects expected; /* the segments that the queue has acknowledged */
    uint64_t bytes, frames, items;      /* their sums */
    uint64_t lost_segments;             /* missing or short */
    int64_t lost_step;                  /* the first of them */
    bool needs_manifest, lacks_manifest, lacks_key, was_damaged;
    bool is_locked; /* this process cannot open its key, or those of its neighbours in time */
};
struct dr_census {              /* zeroed it is empty */
    struct dr_census_entry *at; /* by operation */
    size_t count, room;
    json_t *unreachable;   /* URL: why it could not be asked */
    struct dr_err failure; /* the last of those */
    bool is_partial;       /* the buckets have many other archives */
    bool has_failed;       /* a text was not UTF-8 */
};
/* Adds the operations whose archives an earlier census has found damaged. */
DR_MUST enum dr_code dr_census_find_damaged(struct dr_queue *q, struct dr_id_set *ids,
                                            struct dr_err *err);
/* Covers the archives of these operations, and those that were damaged. Lists about 100,000 objects
 * at most. If there are more, the next census goes on. A bucket that fails is not an error. Release
 * *out in any case. */
DR_MUST enum dr_code dr_census_take(struct dr_queue *q, const struct dr_id_set *ids,
                                    struct dr_census *out, struct dr_err *err);
void dr_census_fini(struct dr_census *c);
#define dr_auto_census dr_census_fini

/* NULL unless the operation had begun, and kept an archive in a bucket. */
struct dr_census_entry *dr_census_find(const struct dr_census *c, int64_t op_id);
/* How many of its files are missing or short. */
uint64_t dr_census_losses(const struct dr_census_entry *e);
void dr_census_note_failure(struct dr_census *c, const char *url, const struct dr_err *why);
