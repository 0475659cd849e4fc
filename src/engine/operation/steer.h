/* SPDX-License-Identifier: Apache-2.0 */
/* Tuning, paging and approval of stored operations, for the command line and the API. Any thread;
 * the queue handle may be shared. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "engine/queue/history.h"
#include "engine/request/tuning.h"

struct dr_store;

/* Whether somebody approved it. Pausing or stopping a plan does not approve it. */
bool dr_op_is_approved(const struct dr_op *op);
/* The stored tuning of an operation. */
DR_MUST enum dr_code dr_steer_read_tuning(struct dr_queue *q, int64_t op_id, struct dr_tuning *out,
                                          struct dr_err *err);
/* Runs a throttle query; *out keeps the largest answer. A NULL store is refused. Blocks. */
DR_MUST enum dr_code dr_steer_ask(struct dr_store *store, const char *target, const char *query,
                                  double *out, struct dr_err *err);
/* Applies `changes` (NULL: only read), and returns the whole tuning. `path` is shown in messages.
 * Release *whole_out with json_decref. Durable when something changes. */
DR_MUST enum dr_code dr_steer_tune(struct dr_queue *q, int64_t op_id, const json_t *changes,
                                   const char *path, const char *by, json_t **whole_out,
                                   struct dr_err *err);
typedef enum dr_code (*dr_op_visit)(void *arg, const struct dr_op *op, struct dr_err *err);
/* Calls `each` for the operations of a set or class, newest first. */
DR_MUST enum dr_code dr_each_op_in(struct dr_queue *q, struct dr_id_set *ids, dr_op_visit each,
                                   void *arg, struct dr_err *err);
DR_MUST enum dr_code dr_each_op_of(struct dr_queue *q, enum dr_op_class class, dr_op_visit each,
                                   void *arg, struct dr_err *err);
/* DR_OPS_ALL. It reads the whole history, so it is not for everyday work. */
DR_MUST enum dr_code dr_each_op(struct dr_queue *q, dr_op_visit each, void *arg,
                                struct dr_err *err);
/* DR_OPS_UNSETTLED */
DR_MUST enum dr_code dr_each_unsettled_op(struct dr_queue *q, dr_op_visit each, void *arg,
                                          struct dr_err *err);
/* The same for the children of an operation, oldest first. */
DR_MUST enum dr_code dr_each_child(struct dr_queue *q, int64_t parent_id,
                                   enum dr_code (*each)(void *arg, const struct dr_op *op,
                                                        struct dr_err *err),
                                   void *arg, struct dr_err *err);
/* Appends their ids to a JSON array. */
DR_MUST enum dr_code dr_child_ids(struct dr_queue *q, int64_t parent_id, json_t *ids,
                                  struct dr_err *err);
/* DR_REFUSED for an operation whose archives are those of its children. */
enum dr_code dr_op_refuse_parts(struct dr_queue *q, const struct dr_op *op, struct dr_err *err);
/* Call `each` for the steps of an operation, DR_S_COUNT: all; stops when *more turns false. */
DR_MUST enum dr_code dr_each_step(struct dr_queue *q, int64_t op_id, enum dr_step_status status,
                                  enum dr_code (*each)(void *arg, const struct dr_step *step,
                                                       bool *more, struct dr_err *err),
                                  void *arg, struct dr_err *err);
