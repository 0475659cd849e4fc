/* SPDX-License-Identifier: Apache-2.0 */
/* Looks into JSON text without building a tree. Pure. */
#include "base/json_scan.h"

#include <string.h>

static const char *skip_space(const char *at)
{
    return at + strspn(at, " \t\r\n");
}

/* The closing quote of the string that opens at `at`, or NULL if the text ends first. */
static const char *find_string_end(const char *at)
{
    for (at++; *at != '"'; at++) {
        at += *at == '\\';
        if (*at == '\0') {
            return NULL;
        }
    }
    return at;
}

bool dr_json_scan_has_key(const char *text, const char *key)
{
    if (text == NULL || *skip_space(text) != '{') {
        return false;
    }
    const size_t key_bytes = strlen(key);
    size_t depth = 1;
    for (const char *at = skip_space(text) + 1; *at != '\0' && depth > 0; at++) {
        if (*at == '{' || *at == '[') {
            depth++;
        } else if (*at == '}' || *at == ']') {
            depth--;
        } else if (*at == '"') {
            const char *name = at + 1;
            at = find_string_end(at);
            if (at == NULL) {
                return false;
            }
            if (depth == 1 && *skip_space(at + 1) == ':' && (size_t)(at - name) == key_bytes &&
                memcmp(name, key, key_bytes) == 0) {
                return true;
            }
        }
    }
    return false;
}
