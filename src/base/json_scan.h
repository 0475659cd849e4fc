/* SPDX-License-Identifier: Apache-2.0 */
/* Looks into JSON text without building a tree, so that numbers keep all their digits. Nothing
 * here allocates or validates. Escapes in keys are not decoded. Pure. */
#pragma once

#include <stddef.h>

/* The text of one value, without white space around it. `at` is NULL if there is no such value. */
struct dr_json_span {
    const char *at;
    size_t len;
};

/* The first value of a text; absent if the text ends inside it. */
struct dr_json_span dr_json_scan_value(const char *text, size_t bytes);
/* Takes the next element of an array, or member of an object. *rest begins as that array or object.
 * The key is without its quotes, and key_out may be NULL. False after the last one. */
bool dr_json_scan_next(struct dr_json_span *rest, struct dr_json_span *key_out,
                       struct dr_json_span *value_out);
/* Absent if `object` is absent, is not an object, or has no such member. */
struct dr_json_span dr_json_scan_member(struct dr_json_span object, const char *key);
bool dr_json_span_is(struct dr_json_span span, const char *text);
bool dr_json_span_equals(struct dr_json_span a, struct dr_json_span b); /* byte for byte */

/* Whether `text` (may be NULL) begins with an object that has the member `key`. Since it allocates
 * nothing, no failure can send a command to the wrong reader. The reader that the key
 * selects must still parse the text. */
bool dr_json_scan_has_key(const char *text, const char *key);
