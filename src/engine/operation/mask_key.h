/* SPDX-License-Identifier: Apache-2.0 */
/* The key of hashed masks: from the file in DROVER_MASK_KEY_FILE, or else the installation's. Any
 * thread; blocks. */
#pragma once

#include "engine/queue/queue.h"
#include "store/mask.h"

/* Sets keys->key. Without `may_make`, an installation that has no key yet does not get one. */
DR_MUST enum dr_code dr_mask_key_load(struct dr_queue *q, bool may_make, struct dr_mask_keys *keys,
                                      struct dr_err *err);
/* Whether the file, if one is named, can be used. */
DR_MUST enum dr_code dr_mask_key_check(struct dr_err *err);
