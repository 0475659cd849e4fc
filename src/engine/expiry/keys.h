/* SPDX-License-Identifier: Apache-2.0 */
/* Lists and changes who can open the encrypted operations of a queue. Any process; calls block. */
#pragma once

#include "archive/keys/keys.h"
#include "engine/expiry/expiry.h"

/* An object that maps each key's id to the number of operations that it opens. Those whose data
 * key is missing or damaged are left out. */
DR_MUST enum dr_code dr_registry_count_keys(struct dr_queue *q, json_t **out, struct dr_err *err);

/* A fact of the queue: why the last rotation or revocation was not complete, or "". */
#define DR_FACT_UNRESEALED "unresealed"

struct dr_resealing {
    struct dr_public_keys added;
    const json_t *removed; /* an array of ids, or NULL */
    const char *by;
    uint64_t changed, unchanged, failed; /* operations */
    struct dr_err failure;               /* the first; it does not hold up the others */
};
/* dr_data_key_reseal for every operation that has a data key. Durable; in the audit. Taking a key
 * away has failed where a bucket keeps an old version of the data key. */
DR_MUST enum dr_code dr_registry_reseal(struct dr_queue *q, struct dr_resealing *r,
                                        struct dr_err *err);

/* Tries again to remove the versions that DR_DOCUMENT_OLD_KEYS lists, and tells the expiry if any
 * is left. That document is {"at": MS, "operations": [ID]}, or does not exist. */
DR_MUST enum dr_code dr_registry_remove_old_keys(struct dr_queue *q, const struct dr_expiry *expiry,
                                                 struct dr_err *err);
