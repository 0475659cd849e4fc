/* SPDX-License-Identifier: Apache-2.0 */
/* A list of texts in a temporary file, for lists that may not fit into memory. The file is in
 * $TMPDIR or /tmp, has no name, and is made with the first text. One thread at a time. */
#pragma once

#include <stdint.h>

#include "base/err.h"

struct dr_spool;

struct dr_spool *dr_spool_create(void);
void dr_spool_destroy(struct dr_spool *s);         /* accepts NULL */
uint64_t dr_spool_count(const struct dr_spool *s); /* 0 for NULL */
DR_MUST enum dr_code dr_spool_add(struct dr_spool *s, const char *text, struct dr_err *err);
/* The same for a text that may contain NULs. */
DR_MUST enum dr_code dr_spool_add_bytes(struct dr_spool *s, const void *data, size_t length,
                                        struct dr_err *err);
/* Text number `n`, counted from 0, followed by a NUL. Free it with dr_free. */
DR_MUST enum dr_code dr_spool_read(const struct dr_spool *s, uint64_t n, char **out,
                                   struct dr_err *err);
