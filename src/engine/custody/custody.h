/* SPDX-License-Identifier: Apache-2.0 */
/* Ties archives to the queue: where they are, their manifests, and their expiry. Any thread. Calls
 * that take a queue which is not const block. */
#pragma once

#include "archive/archive.h"
#include "engine/queue/queue.h"
#include "obs/log.h"

enum { DR_CUSTODY_FREE_BYTES_MIN = 16 * 1024 * 1024 }; /* with less, all work waits */

struct dr_repository dr_custody_repository(const struct dr_queue *q); /* of the data folder */
/* Where an operation's archive is; set step_id to name a segment. Valid while the queue is open. */
struct dr_archive_place dr_custody_place(const struct dr_queue *q, const struct dr_op *op);
/* The same for a lease, with its step. */
struct dr_archive_place dr_custody_step_place(const struct dr_queue *q, const struct dr_lease *l);

/* Copies an archive from the data folder into the bucket at `url`, and records that as its place.
 * The files stay. Nobody may be writing them. May be repeated. */
DR_MUST enum dr_code dr_custody_upload(struct dr_queue *q, const struct dr_op *op, const char *url,
                                       struct dr_err *err);

/* --- manifests; for the owner of the data folder ---------------------------------------------- */

/* Call before a leased step runs. Writes the manifest if the operation begins to archive. */
DR_MUST enum dr_code dr_custody_begin(struct dr_queue *q, const struct dr_lease *l,
                                      struct dr_err *err);
/* Brings the manifests up to date of all operations that have ended or resumed since theirs was
 * written. Goes on after a failure other than DR_UNREACHABLE, and returns the first. */
DR_MUST enum dr_code dr_custody_record(struct dr_queue *q, struct dr_err *err);
/* Call after a certificate has changed: a manifest in a bucket has a copy of it. */
DR_MUST enum dr_code dr_custody_record_certificate(struct dr_queue *q, const struct dr_op *op,
                                                   struct dr_err *err);
/* Writes a manifest again that is missing or damaged. */
DR_MUST enum dr_code dr_custody_repair(struct dr_queue *q, int64_t op_id, struct dr_err *err);

/* Call before asking for a rollback, in any process. If the queue has come back from a backup, the
 * rollback then includes the steps that have run since. */
DR_MUST enum dr_code dr_custody_catch_up(struct dr_queue *q, const struct dr_op *op,
                                         struct dr_err *err);

/* --- expiry; for any process ------------------------------------------------------------------ */

/* Whether its archive may be removed at all, and whether it is time to. Pure. */
bool dr_custody_has_ended(const struct dr_op *op);
bool dr_custody_is_due(const struct dr_op *op, dr_wall_ms now);
/* Whether its bucket still has objects or versions that should be gone: of an expired archive, or
 * of an operation without an archive that was done before that time. Pure. */
bool dr_custody_is_left_in_bucket(const struct dr_op *op, dr_wall_ms ended_before);
/* Ends the possibility of a rollback now, and removes the archive. */
DR_MUST enum dr_code dr_custody_expire(struct dr_queue *q, const struct dr_op *op, const char *by,
                                       uint64_t *bytes_out, struct dr_err *err);

#define DR_CUSTODY_OVERDUE_MS_MAX (366LL * DR_DAY_MS)
struct dr_expiry {
    dr_wall_ms now;
    const char *by;
    bool is_dry_run;
    /* Nobody has asked. An archive that is overdue by more than a year then stays, since the clock
     * may be wrong, now or when its operation ended. */
    bool is_automatic;
    int64_t spared_op; /* or 0 */
    /* Called for each archive; `failure` is NULL if it is gone. An error ends the sweep. */
    enum dr_code (*tell)(void *arg, const struct dr_op *op, uint64_t bytes,
                         const struct dr_err *failure, struct dr_err *err);
    void *arg;
};
/* Expires every archive that is due, and finishes removals that were interrupted. */
DR_MUST enum dr_code dr_custody_expire_due(struct dr_queue *q, const struct dr_expiry *expiry,
                                           struct dr_err *err);
/* Does that automatically, and logs the results. */
void dr_custody_expire_on_time(struct dr_queue *q, int64_t spared_op, struct dr_log *log);

struct dr_clock_watch { /* zeroed at first */
    bool is_set;
    int64_t offset;
    dr_mono_ms jumped_at;
};
/* False after the wall clock has jumped ahead by an hour or more, until it is set back or has kept
 * the new time for a day. Pure. */
bool dr_custody_trusts_clock(struct dr_clock_watch *watch, dr_wall_ms wall, dr_mono_ms mono);
