/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when archives expire, and removes them. Any process and any thread. Calls block, unless
 * they are pure. */
#pragma once

#include "engine/archive_registry/registry.h"

/* Whether its archive may be removed at all, and whether it is time to. Pure. */
bool dr_registry_has_ended(const struct dr_op *op);
bool dr_registry_is_due(const struct dr_op *op, dr_wall_ms now);
/* Whether its bucket still has objects or versions that should be gone: of an expired archive, or
 * of an operation without an archive that was done before that time. Pure. */
bool dr_registry_is_left_in_bucket(const struct dr_op *op, dr_wall_ms ended_before);
/* Ends the possibility of a rollback now, and removes the archive with those of its parts. */
DR_MUST enum dr_code dr_registry_expire(struct dr_queue *q, const struct dr_op *op, const char *by,
                                        uint64_t *bytes_out, struct dr_err *err);

struct dr_expiry {
    dr_wall_ms now;
    const char *by;
    bool is_dry_run;
    /* Nobody has asked. An archive that is overdue by more than a year then stays, since the clock
     * may be wrong, now or when its operation ended. */
    bool is_automatic;
    bool skips_erasures; /* the caller has called dr_erasure_close_due */
    int64_t spared_op;   /* or 0 */
    /* Called for each archive; `failure` is NULL if it is gone. An error ends the sweep. */
    enum dr_code (*tell)(void *arg, const struct dr_op *op, uint64_t bytes,
                         const struct dr_err *failure, struct dr_err *err);
    /* Called for an archive that stays although its date has passed; may be NULL. `cause` is a
     * stable word, and `why` is for people. */
    void (*tell_kept)(void *arg, const struct dr_op *op, const char *cause, const char *why);
    /* Called if the upkeep of a cold tier or the rewriting of an archive has failed; may be NULL.
     */
    void (*tell_tier)(void *arg, const struct dr_err *failure);
    void *arg;
};
/* Expires every archive that is due, and finishes removals that were interrupted. */
DR_MUST enum dr_code dr_registry_expire_due(struct dr_queue *q, const struct dr_expiry *expiry,
                                            struct dr_err *err);
/* Does that automatically, and logs the results. */
void dr_registry_expire_on_time(struct dr_queue *q, int64_t spared_op, struct dr_log *log);

struct dr_clock_watch { /* zeroed at first */
    bool is_set;
    int64_t offset;
    dr_mono_ms jumped_at;
};
/* False after the wall clock has jumped ahead by an hour or more, until it is set back or has kept
 * the new time for a day. Pure. */
bool dr_registry_trusts_clock(struct dr_clock_watch *watch, dr_wall_ms wall, dr_mono_ms mono);
