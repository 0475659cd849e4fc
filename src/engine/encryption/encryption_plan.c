/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a new operation is encrypted, and finds a missing or wrong key before anything
 * is deleted. No state; any thread. */
#include "engine/encryption/encryption.h"

#include "engine/plan/builder.h"

static enum dr_code handles_rows(const struct dr_plan *plan, bool *is_out, struct dr_err *err)
{
    *is_out =
        plan->holds_rows || plan->request->source_op != 0 || plan->request->erasure != nullptr;
    return *is_out ? DR_OK : dr_plan_has_erase_step(plan, is_out, err);
}

/* Among the newest operations, the last whose archive is encrypted and kept. Its id is 0 if there
 * is none. */
static enum dr_code find_encrypted(struct dr_queue *q, struct dr_op *out, struct dr_err *err)
{
    uint32_t count = 0;
    DR_AUTO(free) struct dr_op *page = dr_malloc(DR_PAGE * sizeof *page);
    DR_TRY(dr_queue_ops(q, 0, page, DR_PAGE, &count, err));
    for (uint32_t i = count; i-- > 0;) {
        const struct dr_op *op = &page[i];
        if (dr_uid_is_encrypted(op->uid) && !dr_uid_is_private(op->uid) && op->archive_until != 0 &&
            !op->is_archive_expired && op->origin.op_id == 0) {
            *out = *op;
        }
    }
    return DR_OK;
}

/* A key is right if it was made for this data folder, or opens the last encrypted archive. */
static enum dr_code check_key(const struct dr_queue *q, const struct dr_op *last,
                              struct dr_err *err)
{
    const struct dr_key_settings settings = dr_keyring_settings();
    struct dr_public_keys own;
    DR_TRY(dr_keyring_own(&own, err));
    if (dr_public_keys_have(&own, settings.made_key_id)) {
        return DR_OK;
    }
    if (last->id == 0) {
        return settings.is_file_remembered
                   ? dr_fail(err, DR_REFUSED,
                             "%s no longer holds the key %.16s of this data folder; put the right "
                             "file there, or name it with --key-file",
                             settings.key_file, settings.made_key_id)
                   : DR_OK;
    }
    enum dr_code rc = dr_encryption_check(q, last, err);
    if (rc == DR_REFUSED) {
        dr_wrap(err, "wrong key");
    } else if (rc == DR_CORRUPT) { /* says nothing about the key file, and health reports it */
        dr_err_clear(err);
        rc = DR_OK;
    }
    return rc;
}

enum dr_code dr_encryption_decide(struct dr_queue *q, const struct dr_plan *plan,
                                  bool *is_encrypted_out, struct dr_err *err)
{
    const struct dr_key_settings settings = dr_keyring_settings();
    struct dr_op last = {};
    bool has_rows = false;
    *is_encrypted_out = false;
    DR_TRY(settings.is_off ? DR_OK : handles_rows(plan, &has_rows, err));
    if (has_rows && q != nullptr) {
        DR_TRY(find_encrypted(q, &last, err));
    }
    if (!has_rows) {
        return DR_OK;
    }
    if (settings.key_file != nullptr || json_array_size(settings.recipients) > 0) {
        *is_encrypted_out = true;
        return check_key(q, &last, err);
    }
    return last.id == 0
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "operation %" PRId64 " is encrypted, but no key file is named "
                         "now; use --key-file FILE, or --key-file none for a plain archive",
                         last.id);
}

enum dr_code dr_encryption_plan(struct dr_queue *q, struct dr_plan *plan, struct dr_err *err)
{
    struct dr_public_keys recipients;
    struct dr_str ids = {};
    bool is_encrypted = false;
    DR_TRY(dr_encryption_decide(q, plan, &is_encrypted, err));
    if (!is_encrypted || dr_plan_is_irreversible(plan)) {
        return DR_OK;
    }
    enum dr_code rc = dr_keyring_recipients(&recipients, err);
    for (size_t i = 0; i < recipients.count; i++) {
        dr_str_addf(&ids, "%s%s", i > 0 ? ", " : "", recipients.at[i].id);
    }
    dr_plan_add_scope(plan, "encrypted", "for the key%s %s", recipients.count > 1 ? "s" : "",
                      dr_plan_take_text(plan, &ids));
    return rc == DR_OK && plan->has_failed ? dr_fail_text(err) : rc;
}
