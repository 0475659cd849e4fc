/* SPDX-License-Identifier: Apache-2.0 */
/* Holds the lock of a place while a task changes its files. */
#include <string.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "engine/tier/tier_private.h"

constexpr int64_t ASK_EVERY_MS = 100;
constexpr int64_t EXTEND_EVERY_MS = 5000;
constexpr int64_t POLL_MS = 100;
constexpr int64_t PATIENCE_MS = 70000;

static enum dr_code ask_caller(const struct dr_tier_caller *caller, struct dr_err *err)
{
    return caller->go_on == nullptr ? DR_OK : caller->go_on(caller->arg, err);
}

enum dr_code tier_go_on(void *work, struct dr_err *err)
{
    struct tier_work *w = work;
    const dr_mono_ms now = dr_mono_now();
    if (now - w->asked_at < ASK_EVERY_MS) {
        return DR_OK;
    }
    w->asked_at = now;
    DR_TRY(ask_caller(&w->caller, err));
    if (now - w->locked_at < EXTEND_EVERY_MS) {
        return DR_OK;
    }
    w->locked_at = now;
    return dr_queue_tier_lock(w->queue, &w->lock, err);
}

enum dr_code tier_save_layout(struct tier_work *w, const char *folder, const json_t *layout,
                              struct dr_err *err)
{
    w->has_changes = true;
    return dr_queue_tier_save_layout(w->queue, &w->lock, folder, layout, err);
}

enum dr_code tier_check_presence(struct dr_queue *q, struct dr_tier_place *place,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *names = nullptr;
    DR_TRY(dr_queue_tier_newest(q, dr_tier_place_name(place), &names, err));
    DR_JSON_EACH (name, names) {
        const enum dr_code rc =
            dr_tier_place_stat(place, json_string_value(name), &(uint64_t){}, err);
        if (rc == DR_OK) {
            dr_err_clear(err); /* of the files that were missing */
        }
        if (rc != DR_NOT_FOUND) {
            return rc;
        }
    }
    if (json_array_size(names) == 0) {
        return DR_OK;
    }
    return dr_fail(err, DR_NOT_FOUND,
                   "the files that drover wrote there are missing. Mount the disk or correct the "
                   "endpoint; if they were deleted, run drover tier --repair");
}

enum dr_code tier_find_archive(struct dr_queue *q, int64_t op_id, struct dr_op *out,
                               struct dr_err *err)
{
    struct dr_err why = {};
    const enum dr_code rc = dr_queue_op(q, op_id, out, &why);
    if (rc != DR_OK && rc != DR_NOT_FOUND) {
        return dr_fail_as(err, rc, &why);
    }
    if (rc == DR_NOT_FOUND || out->is_archive_expired) {
        out->id = 0;
    }
    return DR_OK;
}

enum dr_code tier_each_op(struct dr_queue *q, const char *place, tier_op_visit visit, void *arg,
                          struct dr_err *err)
{
    const bool is_only_stale = place != nullptr;
    struct dr_err first = {};
    int64_t op_id = 0;
    DR_TRY(dr_queue_next_tier_op(q, op_id, is_only_stale, &op_id, err));
    while (op_id != 0) {
        DR_AUTO(tier_op) struct dr_tier_op tier = {};
        struct dr_err failure = {};
        struct dr_op op;
        DR_TRY(dr_queue_tier_op(q, op_id, &tier, err));
        DR_TRY(tier_find_archive(q, op_id, &op, err));
        enum dr_code rc = DR_OK;
        if (place == nullptr || strcmp(tier.place, place) == 0) {
            rc = visit(arg, &tier, &op, &failure);
        }
        if (rc != DR_OK && first.code == DR_OK) {
            (void)dr_fail_as(&first, rc, &failure);
        }
        if (dr_code_retry(rc) != DR_RETRY_NEVER) { /* each further one would wait for the same */
            break;
        }
        DR_TRY(dr_queue_next_tier_op(q, op_id, is_only_stale, &op_id, err));
    }
    return first.code == DR_OK ? DR_OK : dr_fail_as(err, first.code, &first);
}

/* A holder that has died on another host is waited out. */
enum dr_code dr_tier_take_lock(struct dr_queue *q, struct dr_tier_lock *lock,
                               const struct dr_tier_caller *caller, struct dr_err *err)
{
    const dr_mono_ms until = dr_mono_now() + (caller->is_impatient ? 0 : PATIENCE_MS);
    enum dr_code rc = DR_OK;
    while ((rc = dr_queue_tier_lock(q, lock, err)) == DR_BUSY && dr_mono_now() < until) {
        dr_err_clear(err);
        DR_TRY(ask_caller(caller, err));
        (void)dr_wait_ms(POLL_MS, nullptr, nullptr);
    }
    return rc;
}

static enum dr_code run_locked(struct tier_work *w, tier_task task, void *arg, struct dr_err *err)
{
    dr_fault_point("tier.locked");
    DR_TRY(dr_tier_place_open(w->lock.place, &w->io.place, err));
    if (!w->is_repair) {
        DR_TRY(tier_check_presence(w->queue, w->io.place, err));
    }
    DR_TRY(w->is_adoption ? DR_OK : tier_check_owner(w->queue, w->io.place, &w->is_claimed, err));
    DR_TRY(tier_remove_leftovers(w, err));
    DR_TRY(dr_queue_tier_layouts(w->queue, w->lock.place, &w->layouts, err));
    DR_TRY(task == nullptr ? DR_OK : task(w, arg, err));
    return w->has_changes ? tier_copy_record(w, err) : DR_OK;
}

/* Leaves no half of a change visible, if the place still answers. */
static void give_up(struct tier_work *w, enum dr_code rc, struct dr_err *err)
{
    const bool is_interrupted = rc == DR_STOPPED || rc == DR_LOST;
    if (w->layouts != nullptr && rc != DR_UNREACHABLE) {
        DR_UNUSED const enum dr_code ignored = tier_remove_leftovers(w, &(struct dr_err){});
    }
    dr_queue_tier_unlock(w->queue, &w->lock, is_interrupted ? nullptr : err->msg);
    if (!is_interrupted) {
        dr_wrap(err, "the cold tier %s", w->lock.place);
    }
}

enum dr_code tier_work_in(struct tier_work *w, const char *place, tier_task task, void *arg,
                          struct dr_err *err)
{
    w->lock = (struct dr_tier_lock){.place = place};
    w->io = (struct dr_tier_io){.go_on = tier_go_on, .arg = w};
    w->layouts = nullptr;
    DR_TRY(dr_tier_take_lock(w->queue, &w->lock, &w->caller, err));
    w->locked_at = dr_mono_now();
    const enum dr_code rc = run_locked(w, task, arg, err);
    if (rc == DR_OK) {
        dr_queue_tier_unlock(w->queue, &w->lock, "");
    } else {
        give_up(w, rc, err);
    }
    dr_tier_place_close(w->io.place);
    json_decref(w->layouts);
    return rc;
}
