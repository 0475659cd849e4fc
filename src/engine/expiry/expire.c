/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when an archive expires, and removes it. Any thread. */
#include "engine/expiry/expiry.h"

#include <string.h>
#include <unistd.h>

#include "archive/keys/keys.h"
#include "base/fault.h"
#include "base/file.h"
#include "engine/archive_registry/folders.h"
#include "engine/archive_registry/generation.h"
#include "engine/archive_registry/inventory.h"
#include "engine/expiry/expiry_private.h"
#include "engine/expiry/keys.h"
#include "engine/history/history.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/cause.h"
#include "engine/operation/literals.h"
#include "engine/operation/logins.h"
#include "engine/operation/steer.h"
#include "engine/privacy/erasure/erasure.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/policies.h"
#include "engine/queue/reserve.h"
#include "engine/tier/tier.h"

constexpr int LISTED_FOLDERS_MAX = 1000;
constexpr int RECENT_AUDIT_LINES = 256;

static const int64_t jump_ms_min = 60LL * 60 * 1000;
static const dr_mono_ms distrust_ms = DR_DAY_MS;

bool dr_registry_has_ended(const struct dr_op *op)
{
    return dr_op_status_is_final(op->status) || dr_op_is_incomplete(op);
}

bool dr_registry_is_due(const struct dr_op *op, dr_wall_ms now)
{
    return op->archive_until > 0 && op->archive_until <= now && dr_registry_has_ended(op) &&
           op->needed_by == 0 && !dr_cause_keeps_archive(op);
}

bool dr_registry_is_left_in_bucket(const struct dr_op *op, dr_wall_ms ended_before)
{
    return op->origin.archive_url[0] != '\0' &&
           (op->is_archive_expired ||
            (op->archive_until == 0 && op->status == DR_O_DONE && op->ended_at < ended_before));
}

/* Segments of format 1 do not name their operation, but those of other steps are not its own. */
static enum dr_code remove_own_steps(const struct dr_inventory *v, uint64_t *bytes_out,
                                     struct dr_err *err)
{
    struct dr_archive_location location = v->location;
    for (size_t i = 0; i < v->expected.count; i++) {
        location.step_id = v->expected.at[i].id;
        const struct dr_archive_object *found =
            dr_archive_objects_find(&v->found, location.step_id);
        enum dr_code rc = dr_archive_discard(&location, err);
        if (rc != DR_OK && rc != DR_CONFLICT) {
            return rc;
        }
        *bytes_out += rc == DR_OK && found != nullptr ? found->bytes : 0;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* The files must be complete first. Of a damaged archive they get what can be read. */
static enum dr_code release_from_tier(struct dr_queue *q, const struct dr_op *op,
                                      struct dr_err *err)
{
    const struct dr_tier_caller caller = {};
    const enum dr_code rc =
        dr_registry_has_ended(op) ? dr_tier_sync(q, op->id, &caller, err) : DR_OK;
    if (rc != DR_OK && rc != DR_CORRUPT) {
        return rc;
    }
    dr_err_clear(err);
    return dr_tier_guard_archive(q, op, err);
}

/* The queue forbids rollbacks first. A crash after that only leaves files for the next time. The
 * data key goes before the rest, so that whatever cannot be removed is unreadable. */
static enum dr_code expire(struct dr_queue *q, const struct dr_op *op, const struct dr_inventory *v,
                           const char *by, uint64_t *bytes_out, struct dr_err *err)
{
    DR_TRY(dr_legal_hold_guard_expiry(q, op, err));
    if (!op->is_archive_expired) {
        dr_queue_use_reserve(q);
        DR_TRY(release_from_tier(q, op, err));
        DR_TRY(dr_erasure_trace(q, err));
        dr_history_summarize(q, op->id);
        DR_TRY(dr_queue_archive_expire(q, op->id, by, err));
        dr_registry_write_generation(q);
    }
    dr_fault_point("archive.expired");
    DR_TRY(dr_data_key_destroy(&v->location, err));
    dr_fault_point("key.destroyed");
    dr_logins_wipe_unneeded(q);
    registry_lock();
    enum dr_code rc = op->uid[0] == '\0' && v->unknown_segments > 0
                          ? remove_own_steps(v, bytes_out, err)
                          : dr_archive_remove(&v->location, bytes_out, err);
    registry_unlock();
    return rc == DR_OK ? registry_leave_bucket(q, op, err) : rc;
}

struct parts {
    struct dr_queue *queue;
    const char *by;
    uint64_t bytes; /* removed so far */
};

static enum dr_code guard_part(void *arg, const struct dr_op *part, struct dr_err *err)
{
    const struct parts *p = arg;
    return dr_legal_hold_guard_archive(p->queue, part, err);
}

static enum dr_code expire_part(void *arg, const struct dr_op *part, struct dr_err *err)
{
    struct parts *p = arg;
    uint64_t bytes = 0;
    const enum dr_code rc = dr_registry_expire(p->queue, part, p->by, &bytes, err);
    p->bytes += bytes;
    return rc;
}

/* The items are in the archives of the parts. Those fall due with the whole, so a sweep or a repeat
 * removes what a crash leaves. */
static enum dr_code expire_with_parts(struct dr_queue *q, const struct dr_op *op,
                                      const struct dr_inventory *v, const char *by,
                                      uint64_t *bytes_out, struct dr_err *err)
{
    struct parts parts = {.queue = q, .by = by};
    DR_TRY(dr_each_child(q, op->id, guard_part, &parts, err));
    DR_TRY(expire(q, op, v, by, bytes_out, err));
    const enum dr_code rc = dr_each_child(q, op->id, expire_part, &parts, err);
    *bytes_out += parts.bytes;
    return rc;
}

enum dr_code dr_registry_expire(struct dr_queue *q, const struct dr_op *op, const char *by,
                                uint64_t *bytes_out, struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    int64_t erasure = 0;
    *bytes_out = 0;
    DR_TRY(dr_erasure_keeps(q, op, &erasure, err));
    if (erasure == op->id) {
        dr_queue_use_reserve(q);
        return dr_erasure_give_up(q, erasure, by, bytes_out, err);
    }
    if (erasure != 0) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " is part of erasure %" PRId64
                       ", and their archives go together",
                       op->id, erasure);
    }
    DR_TRY(dr_inventory_take(q, op, &v, err));
    if (dr_uid_is_private(op->uid)) { /* close.c goes through an erasure's parts itself */
        return expire(q, op, &v, by, bytes_out, err);
    }
    DR_TRY(expire_with_parts(q, op, &v, by, bytes_out, err));
    DR_TRY(dr_literals_expire(q, dr_queue_now(q), err));
    return dr_erasure_redact(q, err);
}

struct sweep {
    struct dr_queue *queue;
    const struct dr_expiry *expiry;
    bool is_bucket_away;     /* so each further archive there would only cost another timeout */
    bool has_freed_children; /* which are newer, and so were passed before */
};

void expiry_tell_kept(const struct dr_expiry *x, const struct dr_op *op, const char *cause,
                      const char *why)
{
    if (x->tell_kept != nullptr && !op->is_archive_expired && op->archive_until > 0 &&
        op->archive_until <= x->now) {
        x->tell_kept(x->arg, op, cause, why);
    }
}

/* Returns true. */
static bool keep(const struct sweep *s, const struct dr_op *op, const char *cause, const char *why)
{
    expiry_tell_kept(s->expiry, op, cause, why);
    return true;
}

/* Tells the reason. */
static bool is_needed(const struct sweep *s, const struct dr_op *op)
{
    if (!dr_registry_has_ended(op)) {
        return keep(s, op, "unfinished", "the operation has not ended; finish it or stop it");
    }
    if (dr_cause_keeps_archive(op) && op->parent_id == 0) {
        return keep(s, op, "incomplete",
                    "its rollback has left items out; expire it by its number");
    }
    if (op->needed_by != 0 && op->needed_by != op->parent_id) {
        DR_AUTO(free)
        char *why = dr_asprintf("operation %" PRId64 " still reads it", op->needed_by);
        return keep(s, op, "in_use", why);
    }
    return op->needed_by != 0; /* it goes with its parent's */
}

/* Whether an automatic expiry leaves an archive that is due. A change that was stopped half way
 * still needs its rollback. */
static bool is_left_for_later(const struct sweep *s, const struct dr_op *op)
{
    const bool may_clock_be_wrong = s->expiry->now - op->archive_until > DR_REGISTRY_OVERDUE_MS_MAX;
    const bool is_half_done = op->is_atomic && op->status == DR_O_STOPPED;
    return may_clock_be_wrong || is_half_done || dr_queue_is_neighbours(s->queue, op->id, nullptr);
}

static bool is_chosen(const struct sweep *s, const struct dr_op *op)
{
    const struct dr_expiry *x = s->expiry;
    if (op->is_archive_expired) {
        return op->origin.archive_url[0] != '\0' || dr_registry_has_folder(s->queue, op->id);
    }
    if (op->id == x->spared_op || is_needed(s, op) || !dr_registry_is_due(op, x->now)) {
        return false;
    }
    return !(x->is_automatic && is_left_for_later(s, op));
}

static bool is_held(const struct sweep *s, const struct dr_op *op)
{
    struct dr_err why = {};
    if (dr_legal_hold_guard_archive(s->queue, op, &why) == DR_REFUSED) {
        return keep(s, op, "legal_hold", why.msg);
    }
    return dr_tier_guard_archive(s->queue, op, &why) == DR_REFUSED &&
           keep(s, op, "erasure", why.msg);
}

/* A queue from a backup may have an expiry that was put off since. */
static bool is_put_off(const struct sweep *s, const struct dr_inventory *v)
{
    return v->is_queue_behind &&
           dr_json_get_integer(v->manifest.facts, "expires_ms") > s->expiry->now;
}

/* An operation without an archive has a key for its progress, or a journal in a bucket. */
static bool has_spent_key(const struct sweep *s, const struct dr_op *op)
{
    const bool has_remains =
        op->origin.archive_url[0] != '\0' ||
        (dr_uid_is_encrypted(op->uid) && dr_registry_has_folder(s->queue, op->id));
    return has_remains && op->archive_until == 0 && !op->is_archive_expired &&
           op->status == DR_O_DONE && !dr_queue_is_neighbours(s->queue, op->id, nullptr);
}

static enum dr_code remove_key_and_folder(struct dr_queue *q, const struct dr_op *op,
                                          struct dr_err *err)
{
    const struct dr_archive_location location = dr_registry_location(q, op);
    DR_TRY(dr_registry_check_removal(q, op, err));
    DR_TRY(dr_data_key_destroy(&location, err));
    DR_TRY(dr_archive_remove(&location, nullptr, err));
    return registry_leave_bucket(q, op, err);
}

static enum dr_code remove_spent_key(struct sweep *s, const struct dr_op *op, struct dr_err *err)
{
    struct dr_err failure = {};
    const enum dr_code rc = remove_key_and_folder(s->queue, op, &failure);
    s->is_bucket_away |= rc == DR_UNREACHABLE;
    return rc == DR_OK ? DR_OK : s->expiry->tell(s->expiry->arg, op, 0, &failure, err);
}

static enum dr_code sweep_op(void *arg, const struct dr_op *listed, struct dr_err *err)
{
    struct sweep *s = arg;
    const struct dr_expiry *x = s->expiry;
    DR_AUTO(inventory) struct dr_inventory v = {};
    struct dr_err failure = {};
    struct dr_op op;
    uint64_t bytes = 0;
    int64_t erasure = 0;
    if (s->is_bucket_away && listed->origin.archive_url[0] != '\0') {
        expiry_tell_kept(x, listed, "failed", "the bucket cannot be reached");
        return DR_OK;
    }
    /* dr_erasure_close_due removes those of an erasure, or tells why they stay. */
    if (dr_erasure_keeps(s->queue, listed, &erasure, nullptr) != DR_OK || erasure != 0) {
        return DR_OK;
    }
    if (!x->is_dry_run && has_spent_key(s, listed)) {
        return remove_spent_key(s, listed, err);
    }
    /* Read again: removing the archives before it may have taken long. */
    if (!is_chosen(s, listed) || dr_queue_op(s->queue, listed->id, &op, nullptr) != DR_OK ||
        !is_chosen(s, &op) || is_held(s, &op)) {
        return DR_OK;
    }
    enum dr_code rc = dr_inventory_take(s->queue, &op, &v, &failure);
    const bool is_kept = rc == DR_OK && !op.is_archive_expired && is_put_off(s, &v);
    if (is_kept) {
        expiry_tell_kept(x, &op, "put_off", "its manifest has a later date than the state");
    }
    const bool is_news = !op.is_archive_expired || v.found.count > v.unknown_segments;
    if (rc == DR_OK && !is_kept && !x->is_dry_run) {
        rc = expire(s->queue, &op, &v, x->by, &bytes, &failure);
        s->has_freed_children |= op.has_children;
    }
    s->is_bucket_away |= rc == DR_UNREACHABLE;
    if (rc == DR_OK && (is_kept || !is_news)) {
        return DR_OK;
    }
    return x->tell(x->arg, &op, bytes, rc == DR_OK ? nullptr : &failure, err);
}

static enum dr_code sweep_child(void *arg, const struct dr_op *listed, struct dr_err *err)
{
    return listed->parent_id != 0 && !listed->is_archive_expired ? sweep_op(arg, listed, err)
                                                                 : DR_OK;
}

/* Sets *is_out, and notes the day if that is why. */
static enum dr_code is_listing_due(const struct sweep *s, bool *is_out, struct dr_err *err)
{
    static const char fact[] = "folders_listed_on";
    const struct dr_op_range many = {DR_OPS_KEPT, INT64_MAX, LISTED_FOLDERS_MAX};
    char listed_on[DR_ERR_BYTES];
    DR_AUTO(id_set) struct dr_id_set kept = {};
    *is_out = true;
    if (!s->expiry->is_automatic || dr_queue_is_shared(s->queue)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_find_ops(s->queue, many, &kept, err));
    if (dr_id_set_size(&kept) < LISTED_FOLDERS_MAX) {
        return DR_OK;
    }
    DR_AUTO(free) char *today = dr_asprintf("%" PRId64, s->expiry->now / DR_DAY_MS);
    DR_TRY(dr_queue_policy_fact(s->queue, fact, listed_on, err));
    *is_out = strcmp(listed_on, today) != 0;
    const enum dr_code ignored = dr_queue_set_policy_fact(s->queue, fact, today, nullptr);
    (void)ignored; /* the next sweep lists them again */
    return DR_OK;
}

/* A crash or a failure during an expiry leaves a folder, and so does an operation that has only a
 * key. Among very many folders, an automatic sweep lists all once a day, and otherwise looks for
 * those of the latest events. */
static enum dr_code find_remains(const struct sweep *s, struct dr_id_set *ids, struct dr_err *err)
{
    bool lists_all = false;
    DR_TRY(dr_queue_find_ops(s->queue, DR_WHOLE_CLASS(DR_OPS_LEFT_IN_BUCKET), ids, err));
    DR_TRY(is_listing_due(s, &lists_all, err));
    if (lists_all) {
        return dr_registry_find_spare_folders(s->queue, ids, err);
    }
    return dr_queue_find_recent(s->queue, RECENT_AUDIT_LINES, ids, err);
}

static enum dr_code sweep_all(struct sweep *s, struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set ids = {};
    DR_AUTO(id_set) struct dr_id_set children = {};
    DR_TRY(find_remains(s, &ids, err));
    DR_TRY(dr_queue_find_expiring(s->queue, s->expiry->now, &ids, err));
    DR_TRY(dr_each_op_in(s->queue, &ids, sweep_op, s, err));
    if (s->has_freed_children) {
        DR_TRY(dr_queue_find_expiring(s->queue, s->expiry->now, &children, err));
    }
    return dr_each_op_in(s->queue, &children, sweep_child, s, err);
}

enum dr_code dr_registry_expire_due(struct dr_queue *q, const struct dr_expiry *expiry,
                                    struct dr_err *err)
{
    struct sweep s = {.queue = q, .expiry = expiry};
    if (!expiry->skips_erasures) {
        DR_TRY(dr_erasure_close_due(q, expiry, err));
    }
    if (!expiry->is_dry_run) {
        const struct dr_tier_sweep tiers = {expiry->now, expiry->is_automatic, expiry->tell_tier,
                                            expiry->arg};
        DR_TRY(dr_tier_sweep(q, &tiers, err));
    }
    DR_TRY(sweep_all(&s, err));
    if (expiry->is_dry_run) {
        return DR_OK;
    }
    DR_TRY(dr_literals_expire(q, expiry->now, err));
    DR_TRY(dr_erasure_redact(q, err));
    return !s.is_bucket_away ? dr_registry_remove_old_keys(q, expiry, err) : DR_OK;
}

bool dr_registry_trusts_clock(struct dr_clock_watch *watch, dr_wall_ms wall, dr_mono_ms mono)
{
    const int64_t offset = wall - mono;
    if (!watch->is_set || offset - watch->offset < jump_ms_min ||
        (watch->jumped_at != 0 && mono - watch->jumped_at >= distrust_ms)) {
        *watch = (struct dr_clock_watch){.is_set = true, .offset = offset};
        return true;
    }
    watch->jumped_at = watch->jumped_at == 0 ? mono : watch->jumped_at;
    return false;
}

static enum dr_code log_expiry(void *arg, const struct dr_op *op, uint64_t bytes,
                               const struct dr_err *failure, struct dr_err *err)
{
    if (failure != nullptr) {
        dr_log(arg, DR_LOG_WARN, "an expired archive could not be removed", "op=%" PRId64 " why=%s",
               op->id, failure->msg);
    } else {
        dr_log(arg, DR_LOG_INFO, "archive expired", "op=%" PRId64 " bytes=%" PRIu64, op->id, bytes);
    }
    return DR_OK;
}

static void log_tier(void *log, const struct dr_err *failure)
{
    dr_log_err(log, DR_LOG_WARN, "a cold tier could not be brought up to date", failure);
}

/* A rollback reads the archives of later operations, and the next rollback may follow it. */
static enum dr_code refuse_beside_rollback(void *q, const struct dr_op *op, struct dr_err *err)
{
    return op->desired_state == DR_DESIRED_ROLLBACK && dr_queue_is_neighbours(q, op->id, nullptr)
               ? DR_BUSY
               : DR_OK;
}

void dr_registry_expire_on_time(struct dr_queue *q, int64_t spared_op, struct dr_log *log)
{
    struct dr_err err = {};
    const struct dr_expiry expiry = {.now = dr_wall_now(),
                                     .by = DR_BY_GUARD,
                                     .is_automatic = true,
                                     .spared_op = spared_op,
                                     .tell = log_expiry,
                                     .tell_tier = log_tier,
                                     .arg = log};
    int lock_fd = -1;
    if (!dr_queue_is_shared(q) &&
        dr_each_unsettled_op(q, refuse_beside_rollback, q, &err) == DR_BUSY) {
        return;
    }
    /* Cron starts several commands in the same minute, and not all of them join the folder. */
    DR_AUTO(free) char *lock_path = dr_asprintf("%s/expiry.lock", dr_queue_data_dir(q));
    if (dr_file_lock(lock_path, "", &lock_fd, nullptr, 0, nullptr) == DR_BUSY) {
        return;
    }
    if (dr_registry_expire_due(q, &expiry, &err) != DR_OK) {
        dr_log_err(log, DR_LOG_WARN, "expired archives could not be removed", &err);
    }
    if (lock_fd >= 0) {
        (void)close(lock_fd);
    }
}
