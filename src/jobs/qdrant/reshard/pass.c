/* SPDX-License-Identifier: Apache-2.0 */
/* A pass over both collections, batch by batch: first the points, then repeated ids. Worker
 * threads. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/fault.h"
#include "engine/step/step.h"

enum { PART_POINTS, PART_SOURCE_REPEATS, PART_TARGET_REPEATS, PART_END };
constexpr int64_t DESCRIPTION_VALID_MS = 1000;
constexpr int QUEUE_WAITS_MAX = 10;

static bool is_at_start(const struct reshard_pass *pass)
{
    return pass->part == PART_POINTS &&
           memcmp(&pass->offset, &(struct reshard_id){}, sizeof pass->offset) == 0;
}

/* A write without wait=true is acknowledged before it can be read. */
static bool has_queued_writes(const struct dr_qdrant_collection *c)
{
    const json_t *queue = json_object_get(c->info, "update_queue");
    return dr_json_get_integer(queue, "length") > 0;
}

/* The engine asks only about the collection that the step names as its node. */
static enum dr_code look_at_collections(struct reshard_run *run, enum reshard_mode mode,
                                        struct dr_err *err)
{
    struct reshard_pass *pass = &run->ledger.pass;
    if (!is_at_start(pass) && dr_mono_now() - run->described_at < DESCRIPTION_VALID_MS) {
        return DR_OK;
    }
    for (int waits = 0;; waits++) {
        DR_TRY(reshard_describe(run, err));
        struct dr_health health = dr_qdrant_health(&run->collection[run->from]);
        health = health.is_ok ? dr_qdrant_health(&run->collection[run->to]) : health;
        const bool is_behind = is_at_start(pass) && mode != RESHARD_COPY &&
                               has_queued_writes(&run->collection[run->from]);
        if (health.is_ok && (!is_behind || waits >= QUEUE_WAITS_MAX)) {
            pass->differences += is_behind;
            return DR_OK;
        }
        if (!run->env->wait(run->env->arg, health.is_ok ? "Qdrant has not applied all writes yet"
                                                        : health.reason)) {
            return dr_fail(err, DR_STOPPED, "the operation is not meant to be running");
        }
    }
}

static bool needs_part(const struct reshard_run *run, enum reshard_mode mode, int64_t part)
{
    const enum reshard_side side = part == PART_SOURCE_REPEATS ? run->from : run->to;
    return json_array_size(run->collection[side].keys) > 1 &&
           (part == PART_SOURCE_REPEATS ? mode != RESHARD_COPY : mode == RESHARD_MIRROR);
}

static enum dr_code fail_conflict(const struct reshard_run *run, const struct reshard_pass *pass,
                                  enum reshard_mode mode, struct dr_err *err)
{
    char id[RESHARD_ID_TEXT_BYTES];
    const enum reshard_side idle = mode == RESHARD_BACK ? run->to : run->from;
    return dr_fail(err, DR_CONFLICT,
                   "%s was written while %s was in use, and they now disagree about %" PRId64
                   " point%s, such as %s; nothing was dropped. Make each point the same in both, "
                   "then retry the step",
                   run->task.name[idle], run->task.name[!idle], pass->conflicts,
                   pass->conflicts == 1 ? "" : "s", reshard_id_text(&pass->example, id));
}

static enum dr_code end_pass(struct reshard_run *run, enum reshard_mode mode,
                             enum reshard_outcome *outcome_out, struct dr_err *err)
{
    const struct reshard_pass ended = run->ledger.pass;
    run->ledger.pass = (struct reshard_pass){.number = ended.number + 1};
    memcpy(run->ledger.pass.step, ended.step, sizeof ended.step);
    *outcome_out = ended.differences + ended.conflicts == 0 ? RESHARD_EQUAL : RESHARD_DIFFERENT;
    if (mode == RESHARD_LATE || mode == RESHARD_CHECK) {
        run->ledger.checked_at = *outcome_out == RESHARD_EQUAL ? dr_wall_now() : 0;
    }
    DR_TRY(reshard_ledger_save(&run->ledger, err));
    if (mode != RESHARD_COPY) {
        char text[DR_REASON_BYTES];
        (void)snprintf(text, sizeof text,
                       "compared %" PRId64 " points of %s with %s; differences: %" PRId64
                       ", conflicts: %" PRId64,
                       ended.read, run->task.name[run->from], run->task.name[run->to],
                       ended.differences, ended.conflicts);
        DR_TRY(dr_queue_audit(run->queue, run->lease->op_id, DR_BY_GUARD, text, err));
    }
    return ended.conflicts > 0 ? fail_conflict(run, &ended, mode, err) : DR_OK;
}

enum dr_code reshard_pass_batch(struct reshard_run *run, enum reshard_mode mode,
                                enum reshard_outcome *outcome_out, struct dr_err *err)
{
    struct reshard_pass *pass = &run->ledger.pass;
    bool is_last = false;
    *outcome_out = RESHARD_UNFINISHED;
    DR_TRY(look_at_collections(run, mode, err));
    DR_TRY(pass->part == PART_POINTS
               ? reshard_merge(run, mode, &is_last, err)
               : reshard_find_repeats(run, pass->part == PART_SOURCE_REPEATS ? run->from : run->to,
                                      &is_last, err));
    if (mode == RESHARD_COPY && (uint64_t)pass->read > run->lease->checkpoint.done) {
        run->report->items = (uint64_t)pass->read - run->lease->checkpoint.done;
    }
    if (is_last) {
        pass->key = 0;
        pass->offset = (struct reshard_id){};
        do {
            pass->part++;
        } while (pass->part < PART_END && !needs_part(run, mode, pass->part));
    }
    enum dr_code rc = pass->part == PART_END ? end_pass(run, mode, outcome_out, err)
                                             : reshard_ledger_save(&run->ledger, err);
    dr_fault_point("reshard.saved");
    return rc;
}
