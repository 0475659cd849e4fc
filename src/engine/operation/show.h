/* SPDX-License-Identifier: Apache-2.0 */
/* Formats operations and steps, as JSON and for people. Any thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/str.h"
#include "engine/plan/layout.h"
#include "engine/queue/queue.h"

/* The count of late items is null if it cannot be read from `q`. NULL on a failure. */
json_t *dr_show_op_json(struct dr_queue *q, const struct dr_op *op);
/* The same with fewer statements. `details` are the operation's from dr_queue_details, or NULL. */
json_t *dr_show_listed_op_json(struct dr_queue *q, const struct dr_op *op, const json_t *details);
/* Without selection and note, which can be large and can name people: for events and notifications.
 * `q` may be NULL for an operation that is not stored (id 0). */
json_t *dr_show_op_brief_json(struct dr_queue *q, const struct dr_op *op);
/* The first lines of a status or a report: number, kind, target, store and selection. */
void dr_show_identity(struct dr_queue *q, const struct dr_op *op, struct dr_str *out);
void dr_show_op(struct dr_queue *q, const struct dr_op *op, struct dr_str *out);
/* A line for its parent, and one for each child. */
void dr_show_family(struct dr_queue *q, const struct dr_op *op, struct dr_str *out);
/* The table of operations: its columns, and the cells of one row. */
constexpr int DR_SHOW_OP_COLUMNS = 7;
extern const struct dr_column dr_show_op_columns[DR_SHOW_OP_COLUMNS];
void dr_show_op_cells(struct dr_queue *q, const struct dr_op *op, struct dr_str *cell);

#define DR_SHOW_INTERRUPTED "interrupted"
/* Whether it is unfinished and no process works on it, as after a kill or Ctrl-C. */
bool dr_show_is_interrupted(struct dr_queue *q, const struct dr_op *op);
#define DR_SHOW_YIELDING "yielding to the application; to go faster: drover tune %lld %s"
/* While it yields, the option that makes it faster; else NULL. `q` may be NULL. */
const char *dr_show_yielding(struct dr_queue *q, const struct dr_op *op);
/* Statuses for people. JSON keeps the names of queue.h. */
const char *dr_show_status(struct dr_queue *q, const struct dr_op *op);
const char *dr_show_step_status(enum dr_step_status status);
/* "rows", "keys": what the operation works on. */
const char *dr_show_noun(const struct dr_op *op);
constexpr size_t DR_SHOW_ITEMS_BYTES = 64;
/* "1 row", "2,000 keys". Returns `buf`. */
const char *dr_show_items(const struct dr_op *op, uint64_t count, char buf[DR_SHOW_ITEMS_BYTES]);
/* The time so far or in all; of a rollback, from its own start. */
uint64_t dr_show_took_ms(struct dr_queue *q, const struct dr_op *op);

json_t *dr_show_step_json(const struct dr_step *s); /* NULL if a text is not UTF-8 */
/* "2026-11-21 05:48:26Z", "-" for 0; returns buf. */
char *dr_show_when(dr_wall_ms at, char *buf, size_t buf_bytes);
/* A text as JSON, NULL as null. Some were cut to fit a column, perhaps inside a character: then it
 * is shown in ASCII so that the rest can still be shown. */
json_t *dr_show_text_json(const char *text);
/* Whether it has changed something, and a rollback would be accepted. */
bool dr_show_is_undo_possible(struct dr_queue *q, const struct dr_op *op);
/* False for an operation made of commands, such as the drop of a table. */
bool dr_show_has_count(const struct dr_op *op);
/* Whether an irreversible operation has not reached its final step, and can still be undone. */
bool dr_show_is_undo_still_open(struct dr_queue *q, const struct dr_op *op);
/* Undo counts down what was done; everything else counts up. */
void dr_show_progress_of(const struct dr_op *op, uint64_t *done_out, uint64_t *total_out);

/* Conflicts, misfits and damaged items together. */
uint64_t dr_show_not_restored(const struct dr_op *op);
constexpr size_t DR_SHOW_COUNTS_BYTES = 256;
/* ", 5 put back, 1 conflict", with misfits and damage; zeros are left out. Returns `buf`. */
const char *dr_show_undo_counts(const struct dr_op *op, char buf[DR_SHOW_COUNTS_BYTES]);
/* It has ended, and every batch is counted. */
bool dr_show_is_count_certain(struct dr_queue *q, const struct dr_op *op);
/* What follows a count that may lack a batch, or "". */
const char *dr_show_count_doubt(struct dr_queue *q, const struct dr_op *op);
/* Advice after a rollback or restore that left items out. One line, without a newline. */
void dr_show_incomplete(const struct dr_op *op, struct dr_str *out);
