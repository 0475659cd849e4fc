/* SPDX-License-Identifier: Apache-2.0 */
/* Rows that a step has read for a person, such as the result of a check. They are never stored:
 * they wait in this process's memory until they are shown, or for a day. Any thread. */
#pragma once

#include "base/json.h"

/* Takes the reference. Each has "line", and "text", "error" or "columns", "rows" and "has_more". */
void dr_glimpses_add(int64_t op_id, json_t *glimpse);
/* Removes and returns those of the operation, as an array. Release it with json_decref. */
json_t *dr_glimpses_take(int64_t op_id);
