/* SPDX-License-Identifier: Apache-2.0 */
/* Finds e-mail addresses inside a longer text. Pure. */
#include <ctype.h>
#include <string.h>

#include "jobs/subject_erase/check/check.h"

constexpr size_t LOCAL_PART_BYTES_MAX = 256;

static bool is_letter(char c)
{
    return isalnum((unsigned char)c) || !isascii(c);
}

/* Whether the character at `i` would belong to an address that goes on after it. */
static bool continues_address(const char *text, size_t i)
{
    return is_letter(text[i]) || strchr("_+", text[i]) != nullptr ||
           (strchr(".-'", text[i]) != nullptr && i > 0 && is_letter(text[i - 1]));
}

/* Whether a handle such as @ann:example.org begins at `sign`, and is a key of `set`. */
static bool is_handle(const json_t *set, const char *text, const char *sign)
{
    size_t bytes = 1;
    while (is_letter(sign[bytes]) ||
           (sign[bytes] != '\0' && strchr(".:_-=", sign[bytes]) != nullptr &&
            is_letter(sign[bytes + 1]))) {
        bytes++;
    }
    return (sign == text || !is_letter(sign[-1])) && json_object_getn(set, sign, bytes) != nullptr;
}

bool subject_has_address(const json_t *set, const char *text)
{
    for (const char *sign = strchr(text, '@'); sign != nullptr; sign = strchr(sign + 1, '@')) {
        if (is_handle(set, text, sign)) {
            return true;
        }
        const size_t at = (size_t)(sign - text);
        size_t upto = at + 1;
        while (is_letter(text[upto]) || text[upto] == '-' ||
               (text[upto] == '.' && is_letter(text[upto + 1]))) {
            upto++;
        }
        size_t plain = at + 1; /* some scripts put no blanks around an address */
        while (plain < upto && isascii(text[plain])) {
            plain++;
        }
        for (size_t from = at; from-- > 0 && at - from < LOCAL_PART_BYTES_MAX;) {
            if ((from == 0 || !isascii(text[from - 1]) || !continues_address(text, from - 1)) &&
                (json_object_getn(set, text + from, upto - from) != nullptr ||
                 json_object_getn(set, text + from, plain - from) != nullptr)) {
                return true;
            }
        }
    }
    return false;
}
