/* SPDX-License-Identifier: Apache-2.0 */
/* Ends the undo period of erasures. The queue refuses rollbacks first; then the keys and archives
 * go; only then is the erasure called final. A crash in between leaves it closing, and the next
 * sweep goes on. No state; any thread. */
#include <inttypes.h>

#include "archive/keys.h"
#include "base/fault.h"
#include "engine/custody/custody.h"
#include "engine/erasure/erasure_private.h"
#include "engine/legal/legal_hold.h"
#include "engine/queue/passwords.h"

typedef enum dr_code (*family_visit)(struct dr_queue *q, const struct dr_op *op, void *arg,
                                     struct dr_err *err);

static enum dr_code each_of_family(struct dr_queue *q, int64_t op_id, family_visit visit, void *arg,
                                   struct dr_err *err)
{
    struct dr_op op = {0};
    int64_t id = 0;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_queue_next_of_family(q, op_id, id, &id, err)) == DR_OK &&
           id != 0) {
        rc = dr_queue_op(q, id, &op, err);
        if (rc == DR_OK) {
            rc = visit(q, &op, arg, err);
        }
    }
    return rc;
}

static enum dr_code guard_archive(struct dr_queue *q, const struct dr_op *op, void *arg,
                                  struct dr_err *err)
{
    (void)arg;
    (void)q;
    (void)op;
    (void)err;
    return DR_OK; /* GUARD */
}

enum dr_code dr_erasure_check_final(struct dr_queue *q, const struct dr_erasure *e,
                                    struct dr_err *err)
{
    struct dr_op op;
    if (e->is_closed) {
        return DR_OK;
    }
    if (e->state != DR_ERASURE_OPEN) {
        return each_of_family(q, e->op_id, guard_archive, NULL, err);
    }
    const enum dr_code rc = dr_queue_op(q, e->op_id, &op, err);
    return rc != DR_OK ? rc
                       : dr_fail(err, DR_REFUSED,
                                 "erasure %" PRId64 " is %s, and cannot become final before it is "
                                 "done; drover status %" PRId64 " says what it needs",
                                 op.id, dr_op_status_name(op.status), op.id);
}

struct removal {
    const char *by;
    uint64_t bytes;
};

static enum dr_code destroy_key(struct dr_queue *q, const struct dr_op *op, void *arg,
                                struct dr_err *err)
{
    const struct dr_archive_place place = dr_custody_place(q, op);
    (void)arg;
    const enum dr_code rc = dr_data_key_destroy(&place, err);
    dr_fault_mark("erasure.key_destroyed");
    return rc;
}

static enum dr_code remove_archive(struct dr_queue *q, const struct dr_op *op, void *arg,
                                   struct dr_err *err)
{
    struct removal *r = arg;
    uint64_t bytes = 0;
    const enum dr_code rc = dr_custody_expire(q, op, r->by, &bytes, err);
    r->bytes += bytes;
    return rc;
}

static enum dr_code close_erasure(struct dr_queue *q, const struct dr_erasure *e, struct removal *r,
                                  struct dr_err *err)
{
    enum dr_code rc = dr_erasure_check_final(q, e, err);
    if (rc == DR_OK && !e->is_closing) {
        rc = dr_erasure_trace(q, err); /* needs the erasure's own archives */
    }
    if (rc == DR_OK && !e->is_closing) {
        rc = dr_queue_begin_closing(q, e->op_id, r->by, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    dr_fault_mark("erasure.closing");
    rc = each_of_family(q, e->op_id, destroy_key, NULL, err);
    if (rc == DR_OK) {
        rc = each_of_family(q, e->op_id, remove_archive, r, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    dr_fault_mark("erasure.removed");
    (void)dr_queue_empty_log(q);
    return dr_queue_end_closing(q, e->op_id, err);
}

enum dr_code dr_erasure_finalize(struct dr_queue *q, int64_t op_id, const char *by,
                                 struct dr_err *err)
{
    struct dr_erasure e;
    enum dr_code rc = dr_queue_erasure(q, op_id, &e, err);
    if (rc == DR_OK && !e.is_closed) {
        rc = close_erasure(q, &e, &(struct removal){.by = by}, err);
    }
    return rc == DR_OK ? dr_erasure_redact(q, err) : rc;
}

enum dr_code dr_erasure_keeps(struct dr_queue *q, const struct dr_op *op, int64_t *erasure_out,
                              struct dr_err *err)
{
    struct dr_erasure e;
    struct dr_err why = {0};
    *erasure_out = 0;
    if (!dr_uid_is_private(op->uid) || op->is_archive_expired) {
        return DR_OK;
    }
    const enum dr_code rc =
        dr_queue_erasure(q, op->parent_id != 0 ? op->parent_id : op->id, &e, &why);
    *erasure_out = rc == DR_OK && !e.is_closing ? e.op_id : 0;
    return rc == DR_OK || rc == DR_NOT_FOUND ? DR_OK : dr_fail(err, rc, "%s", why.msg);
}

struct sweep {
    struct dr_queue *queue;
    const struct dr_expiry *expiry;
};

static enum dr_code sweep_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    const struct sweep *s = arg;
    const struct dr_expiry *x = s->expiry;
    struct removal r = {.by = x->by};
    struct dr_err failure = {0};
    struct dr_op op;
    const bool is_due = e->state != DR_ERASURE_OPEN && e->final_at <= x->now &&
                        e->op_id != x->spared_op &&
                        !(x->is_automatic && x->now - e->final_at > DR_CUSTODY_OVERDUE_MS_MAX);
    if (e->is_closed || !(is_due || e->is_closing)) {
        return DR_OK;
    }
    enum dr_code rc = dr_queue_op(s->queue, e->op_id, &op, err);
    if (rc != DR_OK || dr_erasure_check_final(s->queue, e, NULL) == DR_REFUSED) {
        return rc; /* the list and health say why it waits */
    }
    rc = x->is_dry_run ? DR_OK : close_erasure(s->queue, e, &r, &failure);
    return x->tell(x->arg, &op, r.bytes, rc == DR_OK ? NULL : &failure, err);
}

enum dr_code dr_erasure_close_due(struct dr_queue *q, const struct dr_expiry *expiry,
                                  struct dr_err *err)
{
    return dr_queue_each_erasure(q, INT64_MAX, sweep_erasure, &(struct sweep){q, expiry}, err);
}
