/* SPDX-License-Identifier: Apache-2.0 */
/* The children of an operation as people see them: its parts. Any thread. */
#pragma once

#include "base/str.h"
#include "engine/queue/children.h"

constexpr size_t DR_PART_TITLE_BYTES = 128;

/* The title of the step that has started the child, such as "line 3". If that cannot be read, it
 * names the child by its number. Returns `buf`. */
const char *dr_part_title(struct dr_queue *q, const struct dr_op *child,
                          char buf[DR_PART_TITLE_BYTES]);

/* Whether the archives of its children are read and restored as one. An erasure's are not: they
 * lie in several stores, and a person's erased data is given only to those who name the part. */
bool dr_parts_are_one(const struct dr_op *op);

/* What any operation has left, with its parts. An erasure counts for itself. */
DR_MUST enum dr_code dr_parts_count_left(struct dr_queue *q, const struct dr_op *op,
                                         struct dr_items_left *out, struct dr_err *err);
/* [{"operation", "title", "kind", "target", "status", "done", "undone", "held", "late",
 * "skipped"}], oldest first. NULL on a failure. */
json_t *dr_parts_json(struct dr_queue *q, const struct dr_op *op);
/* Appends a line for each part, after `prefix`. Of many, it leaves out most of those that have
 * ended as asked. */
void dr_parts_print(struct dr_queue *q, const struct dr_op *op, const char *prefix,
                    struct dr_str *out);
/* Whether a list for people may leave out the operation, because its parent's line stands for it.
 */
bool dr_part_is_folded(const struct dr_op *op);
