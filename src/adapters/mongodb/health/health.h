/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a node can take more work, and which deployment it belongs to. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

/* --- health.c --------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_health(void *impl, const char *node, struct dr_health *out,
                                    struct dr_err *err);
/* Has mongodb_health also watch the other shards that hold the range. DR_BRAKED if one is in
 * trouble. */
DR_MUST enum dr_code mongodb_watch(struct mongodb_store *s, const struct dr_range *r,
                                   struct dr_err *err);
/* Reads the shard's health into *out, or the error into why_unreadable. Never fails. */
void mongodb_shard_health(struct mongodb_store *s, struct mongodb_shard *shard,
                          struct dr_health *out);

/* --- identity.c ------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_identify(void *impl, const char *node, struct dr_store_identity *out,
                                      struct dr_err *err);
