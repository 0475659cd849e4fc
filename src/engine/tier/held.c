/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an erasure from taking held rows out of a cold tier. The rows of the erased people are
 * tried against the holds only while one keeps their archive. */
#include <inttypes.h>

#include "base/words.h"
#include "engine/legal/archived.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/sieve.h"
#include "engine/tier/tier_private.h"

struct inquiry {
    struct dr_queue *queue;
    const struct dr_op *op;
    struct dr_rows *rows;
    struct dr_rows_sieve before, after; /* without the erasure, and with it */
    struct dr_legal_inquiry holds;
};

static void dr_auto_inquiry(struct inquiry *n)
{
    dr_legal_inquiry_fini(&n->holds);
    dr_rows_sieve_fini(&n->before);
    dr_rows_sieve_fini(&n->after);
    dr_rows_close(n->rows);
}

static enum dr_code is_rejected(const struct dr_rows_sieve *sieve,
                                const struct dr_archived_row *row, bool *out, struct dr_err *err)
{
    *out = false;
    return sieve->rejects == nullptr ? DR_OK : sieve->rejects(sieve->arg, row, out, err);
}

static enum dr_code check_row(struct inquiry *n, const struct dr_archived_row *row,
                              bool *is_held_out, struct dr_err *err)
{
    bool has_left = false;
    bool would_leave = false;
    DR_TRY(is_rejected(&n->before, row, &has_left, err));
    if (!has_left) {
        DR_TRY(is_rejected(&n->after, row, &would_leave, err));
    }
    return would_leave ? dr_legal_inquire(&n->holds, row, is_held_out, err) : DR_OK;
}

static enum dr_code find_held_row(struct inquiry *n, const struct dr_erasure *e, bool *is_held_out,
                                  struct dr_err *err)
{
    const struct dr_sieve_scope before = {.is_only_final = true};
    const struct dr_sieve_scope after = {.is_only_final = true, .due_id = e->id};
    const struct dr_archived_row *row = nullptr;
    DR_TRY(dr_erasure_open_sieve(n->queue, n->op, before, &n->before, err));
    DR_TRY(dr_erasure_open_sieve(n->queue, n->op, after, &n->after, err));
    DR_TRY(dr_archive_view_open_whole(n->queue, n->op, &n->rows, err));
    DR_TRY(dr_rows_next(n->rows, &row, err));
    while (row != nullptr && !*is_held_out) {
        DR_TRY(check_row(n, row, is_held_out, err));
        DR_TRY(dr_rows_next(n->rows, &row, err));
    }
    return DR_OK;
}

enum dr_code tier_guard_held_rows(struct dr_queue *q, const struct dr_op *op,
                                  const struct dr_erasure *e, struct dr_err *err)
{
    DR_AUTO(inquiry) struct inquiry n = {.queue = q, .op = op, .holds = {.queue = q, .op = op}};
    bool is_held = false;
    const enum dr_code rc = dr_legal_hold_guard_archive(q, op, err);
    if (rc != DR_REFUSED) {
        return rc;
    }
    dr_err_clear(err);
    if (find_held_row(&n, e, &is_held, err) != DR_OK) {
        dr_wrap(err,
                "finding out whether the person's rows in the cold tier are under a legal hold");
        return err->code;
    }
    if (is_held) {
        return dr_fail(err, DR_REFUSED,
                       "erasure %" PRId64 " cannot become final yet: rows of the person that "
                       "operation %" PRId64 " has moved to a cold tier are under legal hold %s",
                       e->op_id, op->id, dr_or_empty(n.holds.legal.name));
    }
    return DR_OK;
}
