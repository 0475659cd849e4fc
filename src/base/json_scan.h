/* SPDX-License-Identifier: Apache-2.0 */
/* Looks into JSON text without building a tree. Pure. */
#ifndef DR_BASE_JSON_SCAN_H
#define DR_BASE_JSON_SCAN_H

#include <stdbool.h>

/* Whether `text` (may be NULL) begins with an object that has the member `key`, in any position and
 * with any white space. Nested objects and the contents of strings do not count, and escapes in
 * keys are not decoded. It allocates nothing, so a lack of memory cannot send a command to the
 * wrong reader. It does not validate: the reader that the key selects must still parse the text. */
bool dr_json_scan_has_key(const char *text, const char *key);

#endif
