/* SPDX-License-Identifier: Apache-2.0 */
/* The keys of a job that a message cites. Pure.
 *
 * A message advises in terms of the job: set "allow_scan": true. The command line shows the option
 * instead, but must leave alone a column that happens to be named like a key. Only the author of a
 * message can tell the two apart, so the author marks each key:
 *
 *     dr_fail(err, DR_INPUT, "no column \"%s\"; correct or leave out ‹key›", column);
 *
 * The marks are U+2039 and U+203A, because servers and users write every ASCII quote themselves.
 * dr_fail, dr_wrap and dr_warn turn them into double quotes, and list the keys beside the message.
 * Marked text may be their format or an argument, and should go nowhere else. */
#pragma once

#include <stddef.h>

constexpr size_t DR_CITED_BYTES = 192;

/* A zeroed list is empty. A key that does not fit is left out, and stays a key in the message. */
struct dr_cited_keys {
    char keys[DR_CITED_BYTES]; /* each once, and followed by a space */
};

/* Puts the marked keys of `text` in double quotes, which shortens it, and adds them to the list. */
void dr_cited_take(struct dr_cited_keys *list, char *text);
void dr_cited_add_all(struct dr_cited_keys *list, const struct dr_cited_keys *from);
bool dr_cited_has(const struct dr_cited_keys *list, const char *key, size_t key_bytes);
/* The length of the key that `text` begins with, such as "older_than.type". 0 if there is none. */
size_t dr_cited_key_length(const char *text);

struct json_t;
/* A new array of the keys, or NULL for an empty list. */
struct json_t *dr_cited_to_json(const struct dr_cited_keys *list);
/* Adds the keys of such an array. Ignores anything else, and NULL. */
void dr_cited_add_json(struct dr_cited_keys *list, const struct json_t *keys);
