/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the sections of a frame, by which a reader counts and skips frames without unpacking them.
 * For the archive's writer. One thread per indexer. */
#pragma once

#include "archive/archive.h"

struct dr_indexer;
struct dr_indexer *dr_indexer_create(void);
void dr_indexer_destroy(struct dr_indexer *indexer); /* accepts NULL */

/* The length of a frame's sections without the zeros that a rewrite has added. */
size_t dr_indexer_measure(const uint8_t *sections, size_t bytes);
/* The sections of frame `n`, borrowed until the next call. None for a schema that is empty or not
 * understood. Fails only when memory is short. */
DR_MUST enum dr_code dr_indexer_make(struct dr_indexer *indexer, uint64_t n, const char *schema,
                                     const struct dr_archive_item *item, uint64_t count,
                                     const void **sections_out, size_t *bytes_out,
                                     struct dr_err *err);
