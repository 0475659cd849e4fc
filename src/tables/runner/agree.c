/* SPDX-License-Identifier: Apache-2.0 */
/* Changes the catalog at a switch, where an unknown outcome must not be taken for a failure. */
#include "base/backoff.h"
#include "tables/runner/fleet_private.h"

constexpr int64_t AGREE_MS = 5000;
constexpr int64_t AGREE_PAUSE_MS = 50;

/* After such a refusal, every earlier proposal has been decided too. */
static bool is_decided(enum dr_code rc)
{
    return rc == DR_CONFLICT || rc == DR_REFUSED || rc == DR_NOT_FOUND;
}

enum dr_code table_settle_proposals(struct fleet *f, json_t *entry, struct dr_err *err)
{
    enum dr_code rc =
        entry == nullptr ? dr_fail_text(err) : f->catalog->change(f->catalog->arg, entry, err);
    json_decref(entry);
    return is_decided(rc) ? DR_OK : rc;
}

enum dr_code table_agree(struct fleet *f, json_t *entry, bool (*has_happened)(void *arg), void *arg,
                         bool *is_open_out, struct dr_err *err)
{
    enum dr_code rc = entry == nullptr ? dr_fail_text(err) : DR_UNKNOWN;
    dr_mono_ms until = dr_mono_now() + AGREE_MS;
    *is_open_out = false;
    while (rc == DR_UNKNOWN) {
        rc = f->catalog->change(f->catalog->arg, entry, err);
        if (rc == DR_OK || is_decided(rc) ||
            (dr_code_retry(rc) == DR_RETRY_NEVER && !*is_open_out)) {
            *is_open_out = false;
            break;
        }
        *is_open_out = true;
        if (has_happened(arg)) {
            rc = DR_OK;
        } else if (dr_mono_now() >= until) {
            rc = dr_fail(err, DR_BUSY,
                         "the catalog has not said whether table %s is switched; its writes wait "
                         "until it does",
                         dr_json_get_string(entry, "name"));
        } else {
            rc = DR_UNKNOWN;
            (void)dr_wait_ms(AGREE_PAUSE_MS, nullptr, nullptr);
        }
    }
    json_decref(entry);
    return rc;
}
