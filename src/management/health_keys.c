/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the old versions of data keys that a bucket has kept. Asks only the queue. Any thread. */
#include "base/json_build.h"
#include "engine/expiry/keys.h"
#include "engine/queue/documents.h"
#include "engine/queue/policies.h"
#include "management/health_private.h"

constexpr int DETAILS_MAX = 100;

enum dr_code dr_findings_of_keys(struct dr_queue *q, struct dr_health_report *r, struct dr_err *err)
{
    DR_AUTO(json) json_t *note = nullptr;
    char why[DR_ERR_BYTES] = "";
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_UNRESEALED, why, err));
    if (why[0] != '\0') {
        return dr_finding_add(
            r, "old_key_versions", false, 1, json_pack("[{s:o?}]", "error", json_string(why)),
            "the last rotation or revocation of a key was not complete; run it again", err);
    }
    DR_TRY(dr_queue_load_document(q, DR_DOCUMENT_OLD_KEYS, &note, err));
    if (note == nullptr) {
        return DR_OK;
    }
    const json_t *ids = json_object_get(note, "operations");
    const size_t count = json_array_size(ids);
    json_t *details = json_array();
    for (size_t i = 0; i < count && i < DETAILS_MAX; i++) {
        dr_json_push(&details, json_pack("{s:O}", "operation", json_array_get(ids, i)));
    }
    return dr_finding_add(r, "old_key_versions", false, count, details,
                          "a revoked or rotated key may still open these archives; drover archive "
                          "expire --due removes the old versions from the bucket, or says why not",
                          err);
}
