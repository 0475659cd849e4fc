/* SPDX-License-Identifier: Apache-2.0 */
/* The only file that calls libunistring. No state; any thread. */
#include "base/unicode.h"

#include <stdlib.h>
#include <string.h>
#include <uninorm.h>
#include <unistr.h>

const char *dr_unicode_compose(const char *text, char buf[DR_COMPOSED_BYTES])
{
    const char *at = text;
    while (*at != '\0' && (unsigned char)*at < 0x80) {
        at++;
    }
    if (*at == '\0' || u8_check((const uint8_t *)text, strlen(text)) != NULL) {
        return text;
    }
    size_t length = DR_COMPOSED_BYTES - 1;
    uint8_t *composed =
        u8_normalize(UNINORM_NFC, (const uint8_t *)text, strlen(text), (uint8_t *)buf, &length);
    if (composed != (uint8_t *)buf) { /* it did not fit, and the library allocated */
        free(composed);
        return text;
    }
    buf[length] = '\0';
    return strcmp(buf, text) == 0 ? text : buf;
}

size_t dr_unicode_valid_bytes(const char *data, size_t bytes)
{
    const uint8_t *bad = bytes == 0 ? NULL : u8_check((const uint8_t *)data, bytes);
    return bad == NULL ? bytes : (size_t)((const char *)bad - data);
}
