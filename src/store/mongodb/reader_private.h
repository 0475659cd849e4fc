/* SPDX-License-Identifier: Apache-2.0 */
/* A server cursor that can read ahead in the background. */
#ifndef DR_STORE_MONGODB_READER_PRIVATE_H
#define DR_STORE_MONGODB_READER_PRIVATE_H

#include "store/mongodb/mongodb_private.h"

struct mg_reader;

/* Takes ownership of the cursor. Returns NULL when out of memory. */
struct mg_reader *mg_reader_create(mongoc_cursor_t *cursor);
void mg_reader_destroy(struct mg_reader *r);
/* Sets how many documents the server sends in each further reply. */
void mg_reader_resize(struct mg_reader *r, uint32_t count);
/* The next document, borrowed until the next call; NULL at the end or after an error. */
const bson_t *mg_reader_next(struct mg_reader *r);
/* Makes mg_reader_next return its last document once more. */
void mg_reader_unread(struct mg_reader *r);
/* After mg_reader_next has returned NULL: DR_OK at the end, or the cursor's error. */
DR_MUST enum dr_code mg_reader_status(const struct mg_reader *r, const struct mg_store *s,
                                      struct dr_err *err);
/* Starts a thread that buffers up to `count` documents. Neither the reader nor its cursor's client
 * may be used until mg_reader_wait has returned. Both functions accept NULL. */
void mg_reader_prefetch(struct mg_reader *r, uint64_t count);
void mg_reader_wait(struct mg_reader *r);

#endif
