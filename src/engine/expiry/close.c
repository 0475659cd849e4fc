/* SPDX-License-Identifier: Apache-2.0 */
/* Ends the undo period of erasures. The queue refuses rollbacks first; then the keys and archives
 * go; only then is the erasure called final. A crash in between leaves it closing, and the next
 * sweep goes on. No state; any thread. */
#include <inttypes.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "engine/archive_registry/certificate.h"
#include "engine/archive_registry/generation.h"
#include "engine/archive_registry/registry.h"
#include "engine/expiry/expiry_private.h"
#include "engine/history/history.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/outside/outside.h"
#include "engine/queue/legal_holds.h"
#include "engine/queue/passwords.h"
#include "engine/tier/tier.h"

constexpr size_t WHEN_BYTES = 32;

typedef enum dr_code (*family_visit)(struct dr_queue *q, const struct dr_op *op, void *arg,
                                     struct dr_err *err);

static enum dr_code each_of_family(struct dr_queue *q, int64_t op_id, family_visit visit, void *arg,
                                   struct dr_err *err)
{
    struct dr_op op = {};
    for (int64_t id = 0;;) {
        DR_TRY(dr_queue_next_of_family(q, op_id, id, &id, err));
        if (id == 0) {
            return DR_OK;
        }
        DR_TRY(dr_queue_op(q, id, &op, err));
        DR_TRY(visit(q, &op, arg, err));
    }
}

static enum dr_code guard_archive(struct dr_queue *q, const struct dr_op *op, void *ignored,
                                  struct dr_err *err)
{
    return op->has_children ? DR_OK : dr_legal_hold_guard_archive_except(q, op, ignored, err);
}

struct evidence {
    struct dr_queue *queue;
    struct tombstones *tombstones;
};

/* An archive that cannot be opened may have one. */
static bool has_erased_table(const struct evidence *v, const struct dr_op *op)
{
    struct dr_err ignored = {};
    struct dr_rows *rows = nullptr;
    bool has = dr_archive_view_open_whole(v->queue, op, &rows, &ignored) != DR_OK;
    for (uint32_t i = 0; !has && i < dr_rows_table_count(rows); i++) {
        DR_EACH_PLACE (place, v->tombstones->nearby) {
            has |= erasure_place_has_table(place, dr_rows_table_at(rows, i));
        }
    }
    dr_rows_close(rows);
    return has;
}

static enum dr_code guard_older(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct evidence *v = arg;
    struct dr_err why = {};
    bool is_concerned = false;
    if (erasure_may_have_items(op)) {
        DR_TRY(tombstones_select_for(v->tombstones, v->queue, op, &is_concerned, err));
    }
    const enum dr_code rc = is_concerned ? dr_legal_hold_guard_archive(v->queue, op, &why) : DR_OK;
    return rc == DR_OK || !has_erased_table(v, op)
               ? DR_OK
               : dr_fail_from(err, rc, &why, "a final erasure would withhold evidence for good: %s",
                              why.msg);
}

/* An erasure withholds its people's items in older archives. So one that has met held items stays
 * undoable while a hold keeps such an archive. */
static enum dr_code guard_evidence(struct dr_queue *q, const struct dr_erasure *e,
                                   struct dr_err *err)
{
    DR_AUTO(tombstones) struct tombstones *tombstones = nullptr;
    uint64_t held = 0;
    if (e->state == DR_ERASURE_DONE && !e->is_closing) {
        DR_TRY(dr_queue_held(q, e->op_id, &held, err));
    }
    if (held == 0) {
        return DR_OK;
    }
    DR_TRY(tombstones_add(q, e, false, &tombstones, err));
    return dr_each_op_of(q, DR_OPS_KEPT, guard_older, &(struct evidence){q, tombstones}, err);
}

enum dr_code erasure_check_holds(struct dr_queue *q, const struct dr_erasure *e, json_t *ignored,
                                 struct dr_err *err)
{
    DR_TRY(each_of_family(q, e->op_id, guard_archive, ignored, err));
    DR_TRY(guard_evidence(q, e, err));
    DR_AUTO(json) json_t *rest = nullptr; /* a person may accept a doubt, but not held items */
    DR_TRY(e->is_closing ? DR_OK : dr_erasure_read_rest(q, e, &rest, err));
    return dr_json_get_integer(rest, "held") > 0 ? dr_erasure_check_work(q, e, err)
                                                 : erasure_guard_parties(q, e, err);
}

enum dr_code dr_erasure_check_final(struct dr_queue *q, const struct dr_erasure *e,
                                    struct dr_err *err)
{
    struct dr_op op;
    if (e->is_closed) {
        return DR_OK;
    }
    if (e->state != DR_ERASURE_OPEN) {
        return erasure_check_holds(q, e, nullptr, err);
    }
    DR_TRY(dr_queue_op(q, e->op_id, &op, err));
    return dr_fail(err, DR_REFUSED,
                   "erasure %" PRId64 " is %s, and cannot become final before it is "
                   "done; drover status %" PRId64 " says what it needs",
                   op.id, dr_show_status(q, &op), op.id);
}

struct removal {
    const char *by;
    dr_wall_ms sweep_at; /* see dr_outside_call */
    int64_t kept_op;     /* its key stays, because it seals what outside parties have yet to get */
    uint64_t bytes;
};

static enum dr_code guard_expiry(struct dr_queue *q, const struct dr_op *op, void *arg,
                                 struct dr_err *err)
{
    return op->has_children ? DR_OK : dr_legal_hold_guard_expiry(q, op, err);
}

static enum dr_code destroy_key(struct dr_queue *q, const struct dr_op *op, void *arg,
                                struct dr_err *err)
{
    const struct removal *r = arg;
    const struct dr_archive_location location = dr_registry_location(q, op);
    const enum dr_code rc = op->id == r->kept_op ? DR_OK : dr_data_key_destroy(&location, err);
    dr_fault_point("erasure.key_destroyed");
    return rc;
}

static enum dr_code remove_archive(struct dr_queue *q, const struct dr_op *op, void *arg,
                                   struct dr_err *err)
{
    struct removal *r = arg;
    uint64_t bytes = 0;
    const enum dr_code rc =
        op->id == r->kept_op ? DR_OK : dr_registry_expire(q, op, r->by, &bytes, err);
    r->bytes += bytes;
    return rc;
}

/* It has named the day on which the undo period would end. */
static enum dr_code date_certificate(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    char when[WHEN_BYTES];
    DR_AUTO(json) json_t *facts = nullptr;
    enum dr_code rc = dr_certificate_read(q, op_id, &facts, err);
    if (json_object_get(facts, "final_on") != nullptr) {
        (void)dr_wall_text(dr_queue_now(q), when, sizeof when);
        dr_json_put(&facts, "final_on", json_stringn(when, strcspn(when, "T")));
        rc = facts == nullptr ? dr_fail_text(err) : dr_certificate_write(q, op_id, facts, err);
    }
    return rc;
}

/* From here on no rollback is possible. */
static enum dr_code begin_closing(struct dr_queue *q, const struct dr_erasure *e, const char *by,
                                  struct dr_err *err)
{
    DR_TRY(each_of_family(q, e->op_id, guard_expiry, nullptr, err));
    if (e->is_closing) {
        return DR_OK;
    }
    DR_TRY(erasure_trace_now(q, err)); /* needs the erasure's own archives */
    dr_history_summarize(q, e->op_id);
    const enum dr_code rc = dr_queue_begin_closing(q, e->op_id, by, err);
    dr_registry_write_generation(q);
    return rc;
}

static enum dr_code destroy_family(struct dr_queue *q, const struct dr_erasure *e,
                                   struct removal *r, struct dr_err *err)
{
    dr_fault_point("erasure.closing");
    struct dr_err failure = {};
    const enum dr_code called = dr_erasure_call_parties(q, e->op_id, r->sweep_at, &failure);
    r->kept_op = dr_outside_is_pending(q, e) ? e->op_id : 0;
    enum dr_code rc = each_of_family(q, e->op_id, destroy_key, r, err);
    if (rc == DR_OK) {
        rc = each_of_family(q, e->op_id, remove_archive, r, err);
    }
    dr_fault_point("erasure.removed");
    return rc == DR_OK && called != DR_OK ? dr_fail_as(err, called, &failure) : rc;
}

enum dr_code dr_erasure_give_up(struct dr_queue *q, int64_t op_id, const char *by,
                                uint64_t *bytes_out, struct dr_err *err)
{
    struct removal r = {.by = by};
    struct dr_erasure e;
    struct dr_op op;
    *bytes_out = 0;
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    if (op.status != DR_O_STOPPED && op.status != DR_O_ROLLED_BACK) {
        return dr_fail(err, DR_REFUSED,
                       "the archives of erasure %" PRId64 " go when it becomes final; to end its "
                       "undo period now, use drover subject finalize %" PRId64,
                       op_id, op_id);
    }
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    DR_TRY(begin_closing(q, &e, by, err));
    const enum dr_code rc = destroy_family(q, &e, &r, err);
    *bytes_out = r.bytes;
    return rc == DR_OK ? dr_queue_end_closing(q, op_id, err) : rc;
}

struct succession {
    struct dr_queue *queue;
    struct tombstones *tombstones; /* of the erasure that becomes final */
    const char *by;
};

/* An identity's name has no dot. */
int64_t erasure_count_common(const struct tombstones *m, const struct tombstones *other)
{
    int64_t count = 0;
    DR_EACH_SET (set, &other->sets) {
        DR_EACH_MEMBER (hash, strchr(set->name, '.') == nullptr ? set : nullptr) {
            count++;
            if (!erasure_sets_have(&m->sets, set->name, hash.text)) {
                return -1;
            }
        }
    }
    return count;
}

static bool is_half_removed(struct dr_queue *q, int64_t op_id)
{
    struct dr_erasure e;
    return dr_queue_erasure(q, op_id, &e, nullptr) != DR_OK || (e.is_closing && !e.is_closed);
}

/* An earlier attempt for the same people has them in its archives. */
static enum dr_code give_up_attempt(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct succession *s = arg;
    DR_AUTO(tombstones) struct tombstones *other = nullptr;
    struct dr_err why = {};
    uint64_t bytes = 0;
    if (e->id >= s->tombstones->stored.record.id || erasure_is_done(e) || e->is_closed) {
        return DR_OK;
    }
    DR_TRY(tombstones_add(s->queue, e, false, &other, err));
    if (erasure_count_common(s->tombstones, other) > 0 && tombstones_cover(s->tombstones, other) &&
        dr_erasure_give_up(s->queue, e->op_id, s->by, &bytes, &why) != DR_OK &&
        (why.code != DR_REFUSED || is_half_removed(s->queue, e->op_id))) {
        return dr_fail_as(err, why.code, &why);
    }
    return DR_OK;
}

static enum dr_code end_undo_period(struct dr_queue *q, const struct dr_erasure *e, const char *by,
                                    struct dr_err *err)
{
    DR_TRY(dr_erasure_check_final(q, e, err));
    DR_TRY(erasure_is_done(e) && !e->is_closing ? dr_tier_guard_erasure(q, e, err) : DR_OK);
    DR_TRY(erasure_is_done(e) ? dr_outside_recover(q, e->op_id, err) : DR_OK);
    DR_TRY(erasure_keep_verdict(q, e, err));
    return begin_closing(q, e, by, err);
}

/* An archive that has only erased people goes whole, and need not be rewritten. */
static enum dr_code erase_older_copies(struct dr_queue *q, const struct dr_erasure *e,
                                       struct tombstones *tombstones, const char *by,
                                       struct dr_err *err)
{
    DR_TRY(dr_tier_erase(q, e, err));
    DR_TRY(erasure_expire_emptied(q, tombstones, by, err));
    return erasure_scrub_archives(q, false, err);
}

static enum dr_code destroy_all(struct dr_queue *q, const struct dr_erasure *e, struct removal *r,
                                struct dr_err *err)
{
    DR_AUTO(tombstones) struct tombstones *tombstones = nullptr;
    DR_TRY(end_undo_period(q, e, r->by, err));
    DR_TRY(destroy_family(q, e, r, err));
    if (erasure_is_done(e)) {
        DR_TRY(tombstones_add(q, e, false, &tombstones, err));
        DR_TRY(erase_older_copies(q, e, tombstones, r->by, err));
    }
    if (r->kept_op != 0) {
        return DR_OK;
    }
    if (erasure_is_done(e)) {
        struct succession s = {.queue = q, .by = r->by, .tombstones = tombstones};
        DR_TRY(dr_queue_each_erasure(q, INT64_MAX, give_up_attempt, &s, err));
    }
    return date_certificate(q, e->op_id, err);
}

static enum dr_code close_erasure(struct dr_queue *q, const struct dr_erasure *e, struct removal *r,
                                  struct dr_err *err)
{
    const enum dr_code rc = destroy_all(q, e, r, err);
    (void)dr_queue_empty_log(q);
    return rc == DR_OK && r->kept_op == 0 ? dr_queue_end_closing(q, e->op_id, err) : rc;
}

enum dr_code dr_erasure_finalize(struct dr_queue *q, int64_t op_id, const char *by,
                                 struct dr_err *err)
{
    struct dr_erasure e;
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    if (!e.is_closed) {
        DR_TRY(close_erasure(q, &e, &(struct removal){.by = by}, err));
    }
    return dr_erasure_redact(q, err);
}

enum dr_code dr_erasure_keeps(struct dr_queue *q, const struct dr_op *op, int64_t *erasure_out,
                              struct dr_err *err)
{
    struct dr_erasure e;
    struct dr_err why = {};
    *erasure_out = 0;
    if (!dr_uid_is_private(op->uid) || (op->is_archive_expired && op->parent_id != 0)) {
        return DR_OK;
    }
    const enum dr_code rc =
        dr_queue_erasure(q, op->parent_id != 0 ? op->parent_id : op->id, &e, &why);
    if (rc == DR_OK && (e.is_closing ? dr_outside_is_pending(q, &e) : !op->is_archive_expired)) {
        *erasure_out = e.op_id;
    }
    return rc == DR_OK || rc == DR_NOT_FOUND ? DR_OK : dr_fail_as(err, rc, &why);
}

struct sweep {
    struct dr_queue *queue;
    const struct dr_expiry *expiry;
};

static bool is_due(const struct dr_erasure *e, const struct dr_expiry *x)
{
    const bool may_clock_be_wrong =
        x->is_automatic && x->now - e->final_at > DR_REGISTRY_OVERDUE_MS_MAX;
    return e->state != DR_ERASURE_OPEN && e->final_at <= x->now && e->op_id != x->spared_op &&
           !may_clock_be_wrong;
}

/* All that are due begin to close first, so that older archives and cold tiers are read once for
 * all of them. sweep_erasure meets and reports any failure. */
static enum dr_code begin_if_due(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct sweep *s = arg;
    if (erasure_is_done(e) && !e->is_closing && is_due(e, s->expiry) &&
        !dr_erasure_is_open(s->queue, e)) {
        (void)end_undo_period(s->queue, e, s->expiry->by, &(struct dr_err){});
    }
    return DR_OK;
}

static enum dr_code sweep_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct sweep *s = arg;
    const struct dr_expiry *x = s->expiry;
    struct removal r = {.by = x->by, .sweep_at = x->is_automatic ? x->now : 0};
    struct dr_err failure = {};
    struct dr_op op;
    if (e->is_closed) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(s->queue, e->op_id, &op, err));
    if (e->state == DR_ERASURE_OPEN) {
        expiry_tell_kept(x, &op, "unfinished", "the erasure is not done; drover explain says why");
    }
    if (!is_due(e, x) && !e->is_closing) { /* only early parties are due */
        if (x->is_dry_run ||
            dr_erasure_call_parties(s->queue, e->op_id, r.sweep_at, &failure) == DR_OK) {
            return DR_OK;
        }
        return x->tell(x->arg, &op, 0, &failure, err);
    }
    if (dr_erasure_check_final(s->queue, e, nullptr) == DR_REFUSED ||
        (!e->is_closing && dr_erasure_is_open(s->queue, e))) {
        expiry_tell_kept(x, &op, "erasure",
                         "the erasure cannot become final yet; drover subject list says why");
        return DR_OK;
    }
    enum dr_code rc = x->is_dry_run ? DR_OK : close_erasure(s->queue, e, &r, &failure);
    if (rc == DR_OK && r.kept_op != 0) {
        return DR_OK;
    }
    return x->tell(x->arg, &op, r.bytes, rc == DR_OK ? nullptr : &failure, err);
}

enum dr_code dr_erasure_close_due(struct dr_queue *q, const struct dr_expiry *expiry,
                                  struct dr_err *err)
{
    struct sweep s = {q, expiry};
    struct dr_err failure = {};
    if (expiry->is_dry_run) {
        return dr_queue_each_erasure(q, INT64_MAX, sweep_erasure, &s, err);
    }
    DR_TRY(dr_queue_each_erasure(q, INT64_MAX, begin_if_due, &s, err));
    DR_TRY(dr_queue_each_erasure(q, INT64_MAX, sweep_erasure, &s, err));
    /* For the archives that were held or in use when an erasure became final. */
    const enum dr_code rc = erasure_scrub_archives(q, expiry->is_automatic, &failure);
    if (rc != DR_OK && rc != DR_BUSY && expiry->tell_tier != nullptr) {
        expiry->tell_tier(expiry->arg, &failure);
    }
    return DR_OK;
}
