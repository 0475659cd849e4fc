/* SPDX-License-Identifier: Apache-2.0 */
/* A spool (base/spool.h) that encrypts and writes while its owner goes on. A failure to write shows
 * in a later call, and in all after it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct tier_spill;
struct tier_spill *tier_spill_create(void);
void tier_spill_destroy(struct tier_spill *s); /* accepts NULL */

/* Copies the bytes. No other call may run meanwhile. */
DR_MUST enum dr_code tier_spill_add(struct tier_spill *s, const void *data, size_t bytes,
                                    uint64_t *number_out, struct dr_err *err);
/* Free *out with dr_free. Threads may do this at once. */
DR_MUST enum dr_code tier_spill_read(struct tier_spill *s, uint64_t number, char **out,
                                     struct dr_err *err);
