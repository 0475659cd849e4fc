/* SPDX-License-Identifier: Apache-2.0 */
/* Decides who does the work: this process, or the owner of the data folder. Main thread.
 *
 * Cron starts checks, cleanups and jobs in the same minute. Each takes DIR/turn.lock before it asks
 * for the folder. A short command keeps that lock while it owns the folder, so the others wait for
 * it. A job releases the lock at once, so the others work beside it or are refused.
 *
 * On shared state every process may work, and the folder matters only for its catalog. */
#include <stdio.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/file.h"
#include "base/mem.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/archive_registry/registry.h"
#include "engine/expiry/expiry.h"
#include "engine/queue/archives.h"
#include "engine/queue/daemons.h"
#include "engine/queue/neighbours.h"
#include "engine/worker/admit.h"
#include "management/health.h"
#include "management/mirror.h"

constexpr int64_t TURN_MS_MAX = 5 * 60 * 1000;
constexpr int64_t TURN_SILENT_MS = 1000;
constexpr int64_t TURN_PAUSE_MS = 20;

/* It may fail to get the lock: owner.lock alone keeps two owners apart. */
static void await_turn(struct dr_cli *c)
{
    char self[DR_NAME_BYTES];
    char holder[DR_NAME_BYTES];
    bool is_announced = false;
    const dr_mono_ms begin = dr_mono_now();
    DR_AUTO(free) char *path = dr_asprintf("%s/turn.lock", c->data_dir);
    (void)snprintf(self, sizeof self, "drover %s (pid %ld)", c->command->name, (long)getpid());
    while (dr_mono_now() - begin < TURN_MS_MAX &&
           dr_file_lock(path, self, &c->turn_fd, holder, sizeof holder, nullptr) == DR_BUSY) {
        if (!is_announced && dr_mono_now() - begin >= TURN_SILENT_MS) {
            dr_cli_say(c, "waiting for %s to finish", holder);
            is_announced = true;
        }
        (void)dr_wait_ms(TURN_PAUSE_MS, nullptr, nullptr);
    }
}

static void end_turn(struct dr_cli *c)
{
    if (c->turn_fd >= 0) {
        (void)close(c->turn_fd);
        c->turn_fd = -1;
    }
}

void dr_cli_close_folder(struct dr_cli *c)
{
    dr_cli_close_catalog(c);
    dr_queue_close(c->queue);
    c->queue = c->context.queue = nullptr;
    end_turn(c);
}

enum ownership_mode { BESIDE_OTHERS, ALONE, ALONE_BRIEFLY };

static enum dr_code enter(struct dr_cli *c, enum ownership_mode ownership_mode, struct dr_err *err)
{
    c->error_source = DR_AT_DATA;
    if (c->turn_fd < 0) {
        await_turn(c);
    }
    enum dr_code rc = ownership_mode == BESIDE_OTHERS ? dr_queue_share_folder(c->queue, err)
                      : dr_queue_is_shared(c->queue)  ? dr_queue_lock_folder(c->queue, err)
                                                      : dr_queue_own(c->queue, err);
    if (rc != DR_OK || ownership_mode != ALONE_BRIEFLY) {
        end_turn(c);
    }
    if (rc != DR_BUSY) {
        return rc;
    }
    dr_queue_owner(c->queue, &c->owner);
    return dr_fail(
        err, DR_BUSY, "data folder %s is in use by another drover (%s); %s", c->data_dir,
        c->owner.holder,
        c->owner.is_daemon
            ? "give it jobs with drover submit or --server URL, or end it first"
            : "wait for it, store the job with drover submit, or use another --data DIR");
}

enum dr_code dr_cli_own_folder(struct dr_cli *c, struct dr_err *err)
{
    return enter(c, c->is_dry_run || c->command->owns_briefly ? ALONE_BRIEFLY : ALONE, err);
}

static bool needs_folder(const struct dr_cli *c)
{
    return !dr_queue_is_shared(c->queue) && c->served == nullptr;
}

enum dr_code dr_cli_own(struct dr_cli *c, struct dr_err *err)
{
    c->error_source = DR_AT_DATA;
    return needs_folder(c) ? dr_cli_own_folder(c, err) : DR_OK;
}

static bool own_briefly(struct dr_cli *c)
{
    return !needs_folder(c) || enter(c, ALONE_BRIEFLY, &(struct dr_err){}) == DR_OK;
}

enum dr_code dr_cli_share(struct dr_cli *c, struct dr_err *err)
{
    c->error_source = DR_AT_DATA;
    return needs_folder(c) && !dr_queue_shares_folder(c->queue) ? enter(c, BESIDE_OTHERS, err)
                                                                : DR_OK;
}

enum dr_code dr_cli_take(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    c->owner = (struct dr_owner){};
    DR_TRY(dr_admit_needs_folder(op) ? dr_cli_own(c, err) : dr_cli_share(c, err));
    const enum dr_code rc = dr_admit_op(c->queue, op->id, err);
    if (rc == DR_BUSY && dr_queue_is_neighbours(c->queue, op->id, c->owner.holder)) {
        c->owner.op_id = op->id;
    }
    return rc;
}

enum dr_code dr_cli_take_or_follow(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    const enum dr_code rc = dr_cli_take(c, op, err);
    const bool is_awaited = op->id == c->owner.op_id && op->desired_state == DR_DESIRED_PAUSE;
    c->is_following = rc == DR_BUSY && (c->owner.is_daemon || is_awaited);
    if (!c->is_following) {
        return rc;
    }
    dr_cli_become_graceful(c); /* the other process will not notice that this one has gone */
    dr_err_clear(err);
    return DR_OK;
}

enum dr_code dr_cli_take_plan(struct dr_cli *c, const struct dr_admit_plan *plan,
                              int64_t *op_id_out, struct dr_err *err)
{
    enum dr_code rc = dr_admit_kind_needs_folder(plan->prepared->request->kind)
                          ? dr_cli_own(c, err)
                          : dr_cli_share(c, err);
    c->is_following = rc == DR_BUSY && c->owner.is_daemon;
    DR_TRY(c->is_following ? DR_OK : rc);
    dr_err_clear(err);
    if (c->is_following || (dr_queue_is_shared(c->queue) && c->served == nullptr)) {
        dr_cli_become_graceful(c); /* once it is stored, a daemon runs it */
    }
    rc = dr_admit_plan(c->queue, plan, op_id_out, err);
    if (rc == DR_BUSY && dr_queue_shares_folder(c->queue)) {
        const struct dr_err why = *err;
        return dr_fail_from(err, rc, &why, "%s; wait for it, or store the job with drover submit",
                            why.msg);
    }
    return rc;
}

static void record_manifests(struct dr_cli *c)
{
    struct dr_err err = {};
    if (dr_registry_record(c->queue, &err) != DR_OK) {
        dr_cli_warn("an archive's manifest could not be written: %s", err.msg);
    }
}

void dr_cli_catch_up_records(struct dr_cli *c)
{
    struct dr_mirror *mirror = nullptr;
    struct dr_err ignored = {};
    if (needs_folder(c) && own_briefly(c)) {
        const struct dr_mirror_config mirrored = {.queue = c->queue, .log = c->log};
        if (dr_mirror_start(&mirrored, &mirror, &ignored) == DR_OK) {
            dr_mirror_stop(mirror);
        }
        record_manifests(c);
    }
}

/* Owning the folder ends an operation that was stopped after its process had died. */
void dr_cli_run_cleanups(struct dr_cli *c)
{
    struct dr_cleanup first;
    struct dr_err err = {};
    uint32_t count = 0;
    const bool shares_folder = dr_queue_shares_folder(c->queue);
    if (shares_folder && dr_queue_take_cleanup_tasks(c->queue, &err) != DR_OK) {
        return;
    }
    if (dr_queue_cleanups(c->queue, false, &first, 1, &count, &err) != DR_OK || count == 0 ||
        (!shares_folder && !own_briefly(c))) {
        return;
    }
    json_t *done = json_array(), *errors = json_array(); /* `health` reports those */
    if (dr_cleanup_records(c->queue, &c->context, false, done, errors, &err) != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "the cleanups could not run", &err);
    }
    json_decref(done);
    json_decref(errors);
}

void dr_cli_maintain_archives(struct dr_cli *c)
{
    struct dr_err ignored = {};
    if (dr_cli_queue(c, true, &ignored) != DR_OK) {
        return;
    }
    if (dr_scheduler_expires_archives(c->config.json)) {
        dr_registry_expire_on_time(c->queue, 0, c->log);
    }
    dr_cli_run_cleanups(c);
    int64_t due = 0;
    if (dr_queue_find_manifest_due(c->queue, 1, INT64_MAX, &due, &ignored) == DR_OK && due != 0 &&
        own_briefly(c)) {
        record_manifests(c);
    }
}
