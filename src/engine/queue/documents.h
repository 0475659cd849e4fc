/* SPDX-License-Identifier: Apache-2.0 */
/* Small texts that must last, such as certificates. Each is a file in the data folder, or a row of
 * shared state. A name is a relative path. Any thread. Blocks. */
#pragma once

#include "base/str.h"
#include "engine/queue/queue.h"

#define DR_DOCUMENTS_OF_OP "archive/op-%lld/"
#define DR_DOCUMENT_ALERTS "alerts.json"
#define DR_DOCUMENT_LEGAL_HOLDS "legal-hold-counts.json"
#define DR_DOCUMENT_NOTIFICATIONS "notifications.json"
#define DR_DOCUMENT_OLD_KEYS "old-keys.json"

/* *out is NULL if there is none. Release it with json_decref. */
DR_MUST enum dr_code dr_queue_load_document(struct dr_queue *q, const char *name, json_t **out,
                                            struct dr_err *err);
/* The same from any data folder. */
DR_MUST enum dr_code dr_document_load(const char *data_dir, const char *name, json_t **out,
                                      struct dr_err *err);
/* Replaces it as a whole. Durable. */
DR_MUST enum dr_code dr_queue_save_document(struct dr_queue *q, const char *name, const char *text,
                                            struct dr_err *err);
/* On shared state only: reads and replaces it in one transaction, if it exists. `edit` returns the
 * new text for dr_free, or NULL on a failure. It may run twice, and must not use the queue. */
DR_MUST enum dr_code dr_queue_amend_document(struct dr_queue *q, const char *name,
                                             char *(*edit)(void *arg, const char *text), void *arg,
                                             struct dr_err *err);
/* Durable. It need not exist. */
DR_MUST enum dr_code dr_queue_remove_document(struct dr_queue *q, const char *name,
                                              struct dr_err *err);

/* The list of a rollback's conflicts (engine/undo/undo.h), on shared state only. It is removed with
 * the archive, as are the documents under DR_DOCUMENTS_OF_OP. Only the operation's owner can change
 * it; `lines` are JSON objects with "round", "step" and "batch", each with its line end. */
DR_MUST enum dr_code dr_queue_add_conflicts(struct dr_queue *q, int64_t op_id, const char *lines,
                                            struct dr_err *err);
/* Removes the lines of other rounds, and those of the step from `from_batch` on. */
DR_MUST enum dr_code dr_queue_drop_conflicts(struct dr_queue *q, int64_t op_id, uint32_t round,
                                             int64_t step_id, uint64_t from_batch,
                                             struct dr_err *err);
/* Appends a page of lines, or nothing at the end. Begin with *position 0. */
DR_MUST enum dr_code dr_queue_conflicts(struct dr_queue *q, int64_t op_id, int64_t *position,
                                        struct dr_str *out, struct dr_err *err);

/* Copies the documents and conflict lists of a data folder into shared state, where the numbers of
 * its operations are higher by `op_shift`. */
DR_MUST enum dr_code dr_queue_copy_documents(const char *data_dir, struct dr_queue *to,
                                             int64_t op_shift, struct dr_err *err);
