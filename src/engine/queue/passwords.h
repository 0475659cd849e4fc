/* SPDX-License-Identifier: Apache-2.0 */
/* Overwriting the passwords that a data folder holds. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* The first operation after `after` that may hold a password, has ended, has no archive, and has
 * nothing left to do in its store. *op_id_out is 0 if there is none. */
DR_MUST enum dr_code dr_queue_find_password(struct dr_queue *q, int64_t after, int64_t *op_id_out,
                                            struct dr_err *err);
/* Replaces the operation's URL and request, and notes that it holds no password. */
DR_MUST enum dr_code dr_queue_wipe_password(struct dr_queue *q, int64_t op_id,
                                            const char *store_url, const char *request_json,
                                            struct dr_err *err);
/* Empties the write-ahead log, which holds older versions of rows. False if a reader prevents
 * that; the log is then overwritten later. */
bool dr_queue_empty_log(struct dr_queue *q);
