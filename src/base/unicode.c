/* SPDX-License-Identifier: Apache-2.0 */
/* The only file that calls libunistring. No state; any thread. */
#include "base/unicode.h"

#include <stdlib.h>
#include <string.h>
#include <unicase.h>
#include <unictype.h>
#include <uninorm.h>
#include <unistr.h>
#include <uniwidth.h>

const char *dr_unicode_compose(const char *text, char buf[DR_COMPOSED_BYTES])
{
    const char *at = text;
    while (*at != '\0' && (unsigned char)*at < 0x80) {
        at++;
    }
    if (*at == '\0' || u8_check((const uint8_t *)text, strlen(text)) != nullptr) {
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
    const uint8_t *bad = bytes == 0 ? nullptr : u8_check((const uint8_t *)data, bytes);
    return bad == nullptr ? bytes : (size_t)((const char *)bad - data);
}

/* A letter beyond ASCII never becomes an ASCII letter, because no server would find that. */
static ucs4_t fold(ucs4_t c)
{
    enum { ASCII_END = 0x80, INVALID = 0xfffd };
    if (c < ASCII_END) {
        return c <= ' ' ? ' ' : uc_tolower(c);
    }
    if (c == INVALID ||
        uc_is_general_category_withtable(c, UC_CATEGORY_MASK_P | UC_CATEGORY_MASK_Z)) {
        return ' ';
    }
    const ucs4_t small = uc_tolower(uc_toupper(c));
    return small < ASCII_END ? c : small;
}

void dr_unicode_fold(const char *data, size_t bytes, struct dr_str *out)
{
    char buf[DR_COMPOSED_BYTES];
    size_t end = 0;
    dr_str_clear(out);
    for (size_t at = 0; at < bytes;) {
        ucs4_t c = 0;
        at += (size_t)u8_mbtouc(&c, (const uint8_t *)data + at, bytes - at);
        c = fold(c);
        if (c != ' ' || end > 0) {
            dr_str_addn(out, buf, (size_t)u8_uctomb((uint8_t *)buf, c, sizeof buf));
            end = c != ' ' ? out->len : end;
        }
    }
    if (end > 0) {
        out->data[out->len = end] = '\0';
        if (dr_unicode_compose(out->data, buf) == buf) {
            dr_str_clear(out);
            dr_str_add(out, buf);
        }
    }
}

size_t dr_unicode_width(const char *data, size_t bytes, size_t *used_out)
{
    ucs4_t character = 0;
    *used_out = (size_t)u8_mbtouc(&character, (const uint8_t *)data, bytes);
    const int width = uc_width(character, "UTF-8");
    return width < 0 ? 1 : (size_t)width;
}
