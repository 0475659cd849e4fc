/* SPDX-License-Identifier: Apache-2.0 */
/* The stored passwords of operations: checks that they open, and overwrites those that are no
 * longer needed. Any thread. */
#include <string.h>

#include "base/named.h"
#include "base/sealed_url.h"
#include "base/secret.h"
#include "base/text.h"
#include "engine/operation/logins.h"
#include "engine/queue/passwords.h"

enum dr_code dr_logins_check_key(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    struct dr_op op;
    const bool is_unfinished = dr_queue_op(q, op_id, &op, nullptr) == DR_OK && op.ended_at == 0;
    return is_unfinished && dr_sealed_url_is_key_missing() ? dr_named_check(op.store_url, err)
                                                           : DR_OK;
}

static bool needs_store(const struct dr_op *op)
{
    const bool has_undo = !op->is_irreversible && !op->is_archive_expired && op->source_op == 0 &&
                          !op->is_past_no_return && op->status != DR_O_ROLLED_BACK;
    return !op->is_archive_expired && (has_undo || !dr_op_status_is_final(op->status));
}

static enum dr_code wipe(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    char url[DR_URL_BYTES];
    DR_AUTO(secret) char *stored = nullptr;
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(dr_queue_texts(q, op->id, &stored, nullptr, nullptr, err));
    DR_TRY(dr_json_parse_upto("stored job", stored, strlen(stored), strlen(stored), &job, err));
    if (!dr_logins_have_password(job)) {
        return dr_queue_wipe_password(q, op->id, op->store_url, stored, err);
    }
    DR_TRY(dr_logins_hide(job, false, err));
    DR_AUTO(free) char *hidden = dr_json_text_in_order(job);
    if (hidden == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_queue_wipe_password(q, op->id, dr_secret_hide_url(op->store_url, url, sizeof url),
                                  hidden, err));
    (void)dr_queue_empty_log(q);
    return DR_OK;
}

void dr_logins_wipe_unneeded(struct dr_queue *q)
{
    struct dr_op op = {};
    int64_t id = 0;
    if (dr_queue_is_shared(q)) {
        return;
    }
    while (dr_queue_find_password(q, id, &id, nullptr) == DR_OK && id != 0) {
        if (dr_queue_op(q, id, &op, nullptr) == DR_OK && !needs_store(&op)) {
            (void)wipe(q, &op, nullptr); /* the next call tries again */
        }
    }
}
