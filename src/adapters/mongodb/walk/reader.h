/* SPDX-License-Identifier: Apache-2.0 */
/* A server cursor that can read ahead in the background. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

struct mongodb_reader;

/* Takes ownership of the cursor. */
struct mongodb_reader *mongodb_reader_create(mongoc_cursor_t *cursor);
void mongodb_reader_destroy(struct mongodb_reader *r);
/* Sets how many documents the server sends in each further reply. */
void mongodb_reader_resize(struct mongodb_reader *r, uint32_t count);
/* The next document, borrowed until the next call; NULL at the end or after an error. */
const bson_t *mongodb_reader_next(struct mongodb_reader *r);
/* Makes mongodb_reader_next return its last document once more. */
void mongodb_reader_unread(struct mongodb_reader *r);
/* After mongodb_reader_next has returned NULL: DR_OK at the end, or the cursor's error. */
DR_MUST enum dr_code mongodb_reader_status(const struct mongodb_reader *r,
                                           const struct mongodb_store *s, struct dr_err *err);
/* Starts a thread that buffers up to `count` documents. Neither the reader nor its cursor's client
 * may be used until mongodb_reader_wait has returned. Both functions accept NULL. */
void mongodb_reader_prefetch(struct mongodb_reader *r, uint64_t count);
void mongodb_reader_wait(struct mongodb_reader *r);
