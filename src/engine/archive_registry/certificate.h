/* SPDX-License-Identifier: Apache-2.0 */
/* Certificates: what an operation deleted, as counts, for whoever asked for the deletion. They are
 * the documents certificates/op-N.json and, in a data folder, .html (engine/queue/documents.h).
 * They outlive the archive. Any thread; blocks. */
#pragma once

#include "base/json.h"
#include "base/str.h"

struct dr_queue;

/* `facts` is an object of plain values and of lists of flat objects, which the page shows as
 * tables. Durable. */
DR_MUST enum dr_code dr_certificate_write(struct dr_queue *q, int64_t op_id, const json_t *facts,
                                          struct dr_err *err);
/* *out is NULL if the operation has none. Release it with json_decref. */
DR_MUST enum dr_code dr_certificate_read(struct dr_queue *q, int64_t op_id, json_t **out,
                                         struct dr_err *err);
/* The same from another data folder. */
DR_MUST enum dr_code dr_certificate_load(const char *data_dir, int64_t op_id, json_t **out,
                                         struct dr_err *err);
/* Removes it, if there is one: a rollback makes it untrue. */
DR_MUST enum dr_code dr_certificate_withdraw(struct dr_queue *q, int64_t op_id, struct dr_err *err);
/* Changes it, if there is one, without losing another process's change. `edit` may run twice, must
 * not use the queue, and returns false on a failure. Durable. */
typedef bool (*dr_certificate_editor)(void *arg, json_t *facts);
DR_MUST enum dr_code dr_certificate_edit(struct dr_queue *q, int64_t op_id,
                                         dr_certificate_editor edit, void *arg, struct dr_err *err);
/* Records a restore in the list "restores", if there is a certificate. `entry` is a flat object,
 * and replaces the one with the same "operation". Unless the rows were only copied elsewhere, the
 * certificate no longer says "verified". Durable. */
DR_MUST enum dr_code dr_certificate_amend(struct dr_queue *q, int64_t op_id, json_t *entry,
                                          bool is_copy, struct dr_err *err);
/* An HTML page to print. It has no script and loads nothing. */
void dr_certificate_page(const json_t *facts, struct dr_str *out);
/* The facts and the path of the page, for a terminal. False if there is no certificate. */
bool dr_certificate_print(struct dr_queue *q, int64_t op_id, bool with_zeros, struct dr_str *out);
/* Of an erasure of people: "verified", "result", the lists that say where it is not verified, and
 * what has settled that. NULL without such a certificate. Release it with json_decref. */
json_t *dr_certificate_verdict(struct dr_queue *q, int64_t op_id);
/* Whether an erasure's certificate is verified, or only waits for outside parties. */
bool dr_certificate_is_verified_in_stores(const json_t *facts);
void dr_certificate_print_verdict(json_t *verdict, struct dr_str *out);
