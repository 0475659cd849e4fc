/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads deeply nested JSON, such as a server's queries and answers. Pure. */
#pragma once

#include "base/json.h"
#include "base/json_scan.h"

/* Builds JSON from a form with single quotes, in which %s stands for a text, %j for a json_t, %d
 * for an int64_t and %b for a bool. NULL becomes null. Returns a new reference, or NULL. */
json_t *dr_json_form(const char *form, ...);
/* A new reference, or NULL if it is malformed. Integers above 64 bits make all numbers real. */
json_t *dr_json_of_span(struct dr_json_span text);
const char *dr_json_print(struct dr_arena *arena, const json_t *value); /* in the members' order */

json_t *dr_json_at(const json_t *value, const char *path);          /* such as "hits/0/id" */
const char *dr_json_text_at(const json_t *value, const char *path); /* "" if it is absent */
int64_t dr_json_span_count(struct dr_json_span text);               /* -1 if it is absent */
