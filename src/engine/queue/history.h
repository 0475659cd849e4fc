/* SPDX-License-Identifier: Apache-2.0 */
/* Reads about many operations in one statement. Any thread. Blocks. A visit must not use the
 * queue. */
#pragma once

#include "base/set.h"
#include "engine/queue/id_set.h"
#include "engine/queue/queue.h"

/* ---- classes.c: finding operations by an index ---- */

enum dr_op_class {
    DR_OPS_ALL,
    /* Open, with a failed step, with items that did not come back, or stopped and able to go on. */
    DR_OPS_UNSETTLED,
    DR_OPS_KEPT,           /* with an archive that has not expired */
    DR_OPS_LEFT_IN_BUCKET, /* without one, but a bucket may still have something of theirs */
    DR_OPS_MIRRORED,       /* their job may ask for status records */
    DR_OPS_UNSUMMARIZED,   /* summaries.h */
    DR_OPS_TO_SUMMARIZE,   /* of those, the ones that have ended */
};
/* The newest `max` of a class, with ids below `before`. */
struct dr_op_range {
    enum dr_op_class class;
    int64_t before;
    int64_t max;
};
#define DR_WHOLE_CLASS(name) ((struct dr_op_range){name, INT64_MAX, INT64_MAX})
/* `max` is at most DR_ID_LIST_MAX. */
DR_MUST enum dr_code dr_queue_find_page(struct dr_queue *q, struct dr_op_range range,
                                        struct dr_id_list *out, struct dr_err *err);
/* Each of these three adds to *ids. */
DR_MUST enum dr_code dr_queue_find_ops(struct dr_queue *q, struct dr_op_range range,
                                       struct dr_id_set *ids, struct dr_err *err);
/* Those whose archive is kept, although its time has come at `now`. */
DR_MUST enum dr_code dr_queue_find_expiring(struct dr_queue *q, dr_wall_ms now,
                                            struct dr_id_set *ids, struct dr_err *err);
/* Those that the last `lines` lines of the audit are about. Some may be gone. */
DR_MUST enum dr_code dr_queue_find_recent(struct dr_queue *q, int64_t lines, struct dr_id_set *ids,
                                          struct dr_err *err);

/* ---- reading the operations of a list ---- */

/* Those that exist, newest first. `op` has room for all. */
DR_MUST enum dr_code dr_queue_listed_ops(struct dr_queue *q, const struct dr_id_list *ids,
                                         struct dr_op *op, uint32_t *count_out, struct dr_err *err);
/* Adds their children to *children. */
DR_MUST enum dr_code dr_queue_find_children(struct dr_queue *q, const struct dr_id_list *ids,
                                            struct dr_id_set *children, struct dr_err *err);

/* The next four give objects with the operations' ids as keys. Release *out in any case. */

/* {"ID": {"late", "held", "empties", "job"}}. "job" is as it is stored, or missing if that cannot
 * be parsed. */
DR_MUST enum dr_code dr_queue_details(struct dr_queue *q, const struct dr_id_list *ids,
                                      json_t **out, struct dr_err *err);
/* {"ID": {"policy", "job_hash", "archive_bytes"}}. A part has the policy of its parent. */
DR_MUST enum dr_code dr_queue_summary_facts(struct dr_queue *q, const struct dr_id_list *ids,
                                            json_t **out, struct dr_err *err);
/* {"ID": {TABLE: {"items", "put_back"}}} from the erase steps. */
DR_MUST enum dr_code dr_queue_erased_by_table(struct dr_queue *q, const struct dr_id_list *ids,
                                              json_t **out, struct dr_err *err);
/* {"ID": [the restores from its archive that have begun, oldest first]}. NULL stands for all. */
DR_MUST enum dr_code dr_queue_restores(struct dr_queue *q, const struct dr_id_list *ids,
                                       json_t **out, struct dr_err *err);
/* An operation's member of those; borrowed, or NULL. */
json_t *dr_queue_member(const json_t *by_id, int64_t op_id);

/* ---- archives ---- */

/* When the next archive that is not empty expires, or 0. */
DR_MUST enum dr_code dr_queue_first_expiry(struct dr_queue *q, dr_wall_ms *out, struct dr_err *err);

/* Adds the uids of the operations that keep an archive, or may have something left in a bucket. */
DR_MUST enum dr_code dr_queue_uids_with_files(struct dr_queue *q, struct dr_set *uids,
                                              struct dr_err *err);

struct dr_kept_segment {
    int64_t op_id, step_id;
    uint64_t bytes, frames, items; /* acknowledged */
};
struct dr_kept_visitor {
    /* Only the id, uid and origin are set. */
    void (*archive)(void *arg, const struct dr_op *op, bool has_manifest);
    void (*segment)(void *arg, const struct dr_kept_segment *segment);
    void *arg;
};
/* Visits the archives of the list that are kept in buckets, and then their segments, both by id. */
DR_MUST enum dr_code dr_queue_kept_in_buckets(struct dr_queue *q, const struct dr_id_list *ids,
                                              const struct dr_kept_visitor *v, struct dr_err *err);
