/* SPDX-License-Identifier: Apache-2.0 */
/* Ties archives to the queue: where they are, and their manifests. Any thread. Calls that
 * take a queue which is not const block. */
#pragma once

#include "archive/archive.h"
#include "engine/queue/queue.h"
#include "obs/log.h"

struct dr_archive_objects;

constexpr size_t DR_REGISTRY_FREE_BYTES_MIN = 16 * 1024 * 1024; /* with less, all work waits */

struct dr_repository dr_registry_repository(const struct dr_queue *q); /* of the data folder */
/* Where an operation's archive is; set step_id to name a segment. Valid while the queue is open. */
struct dr_archive_location dr_registry_location(const struct dr_queue *q, const struct dr_op *op);
/* The same for a lease, with its step. */
struct dr_archive_location dr_registry_step_location(const struct dr_queue *q,
                                                     const struct dr_lease *l);

/* Copies an archive from the data folder into the bucket at `url`, and records that as its place.
 * The files stay. Nobody may be writing them. May be repeated. */
DR_MUST enum dr_code dr_registry_upload(struct dr_queue *q, const struct dr_op *op, const char *url,
                                        struct dr_err *err);

/* --- manifests; for the owner of the data folder ---------------------------------------------- */

/* Call before a leased step runs. Writes the manifest if the operation begins to archive. */
DR_MUST enum dr_code dr_registry_begin(struct dr_queue *q, const struct dr_lease *l,
                                       struct dr_err *err);
/* Brings the manifests up to date of all operations that have ended or resumed since theirs was
 * written. Goes on after a failure other than DR_UNREACHABLE, and returns the first. */
DR_MUST enum dr_code dr_registry_record(struct dr_queue *q, struct dr_err *err);
/* Call after a certificate has changed: a manifest in a bucket has a copy of it. */
DR_MUST enum dr_code dr_registry_record_certificate(struct dr_queue *q, const struct dr_op *op,
                                                    struct dr_err *err);
/* Call after these segments were rewritten, which has changed their checksums. */
DR_MUST enum dr_code dr_registry_record_rewrite(struct dr_queue *q, const struct dr_op *op,
                                                const struct dr_archive_objects *segments,
                                                struct dr_err *err);
/* Writes a manifest again that is missing or damaged. */
DR_MUST enum dr_code dr_registry_repair(struct dr_queue *q, int64_t op_id, struct dr_err *err);

/* Call before asking for a rollback, in any process. If the queue has come back from a backup, the
 * rollback then includes the steps that have run since. */
DR_MUST enum dr_code dr_registry_catch_up(struct dr_queue *q, const struct dr_op *op,
                                          struct dr_err *err);

/* --- for engine/expiry ---------------------------------------------------------------------------
 */

/* Call after an expired archive was removed. If it was in a bucket, this removes what the data
 * folder has of it, and forgets the bucket: until then the removal counts as unfinished. */
DR_MUST enum dr_code registry_leave_bucket(struct dr_queue *q, const struct dr_op *op,
                                           struct dr_err *err);

/* Held while a manifest is written or an archive is removed, so that neither undoes the other. */
void registry_lock(void);
void registry_unlock(void);

/* What is overdue by more than this goes only if a person asks, since the clock may be wrong. */
constexpr int64_t DR_REGISTRY_OVERDUE_MS_MAX = INT64_C(366) * DR_DAY_MS;
