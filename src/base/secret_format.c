/* SPDX-License-Identifier: Apache-2.0 */
/* Formats a message one conversion at a time, and hides the passwords in its string arguments. The
 * format itself is ours and stays as it is. Any thread. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"

constexpr size_t SPEC_BYTES = 24;
constexpr size_t ARGUMENT_BYTES = 4096;

static void skip_argument(const char *spec, char conversion, va_list *args)
{
    for (const char *star = strchr(spec, '*'); star != nullptr; star = strchr(star + 1, '*')) {
        (void)va_arg(*args, int);
    }
    /* NOLINTBEGIN(bugprone-branch-clone): the types differ */
    if (strchr("aAeEfFgG", conversion) != nullptr) {
        assert(strchr(spec, 'L') == nullptr);
        (void)va_arg(*args, double);
    } else if (conversion == 'p') {
        (void)va_arg(*args, void *);
    } else if (strstr(spec, "ll") != nullptr || strchr(spec, 'j') != nullptr) {
        (void)va_arg(*args, long long);
    } else if (strpbrk(spec, "lzt") != nullptr) {
        (void)va_arg(*args, long);
    } else if (conversion != '%') {
        assert(strchr("cdiouxX", conversion) != nullptr);
        (void)va_arg(*args, int);
    }
    /* NOLINTEND(bugprone-branch-clone) */
}

static int format_other(char *buf, size_t buf_bytes, const char *spec, va_list *args)
{
    va_list copy;
    va_copy(copy, *args);
    const int length = vsnprintf(buf, buf_bytes, spec, copy);
    va_end(copy);
    skip_argument(spec, spec[strlen(spec) - 1], args);
    return length;
}

static int format_text(char *buf, size_t buf_bytes, const char *spec, va_list *args)
{
    char shown[ARGUMENT_BYTES];
    const char *dot = strchr(spec, '.');
    const char *digits = spec + strspn(spec, "%-");
    const int width = *digits == '*' ? va_arg(*args, int) : (int)strtol(digits, nullptr, 10);
    const bool is_slice = dot != nullptr && dot[1] == '*';
    const int limit = is_slice         ? va_arg(*args, int)
                      : dot != nullptr ? (int)strtol(dot + 1, nullptr, 10)
                                       : -1;
    const char *text = va_arg(*args, const char *);
    text = text == nullptr ? "(null)" : text;
    const size_t bytes = is_slice && limit >= 0 ? strnlen(text, (size_t)limit) : strlen(text);
    (void)dr_secret_hide(text, bytes, shown, sizeof shown);
    /* A slice is cut already, and its stars may be longer than its password. */
    return snprintf(buf, buf_bytes, spec[1] == '-' ? "%-*.*s" : "%*.*s", width,
                    is_slice ? -1 : limit, shown);
}

size_t dr_secret_vformat(char *buf, size_t buf_bytes, const char *fmt, va_list args)
{
    char spec[SPEC_BYTES];
    size_t used = 0;
    va_list rest;
    assert(buf_bytes > 0);
    va_copy(rest, args);
    while (*fmt != '\0' && used < buf_bytes - 1) {
        if (*fmt != '%') {
            buf[used++] = *fmt++;
            continue;
        }
        const size_t spec_bytes = strspn(fmt + 1, "-+ #'0123456789.*hlLzjt") + 2;
        assert(spec_bytes < sizeof spec && fmt[spec_bytes - 1] != '\0');
        memcpy(spec, fmt, spec_bytes);
        spec[spec_bytes] = '\0';
        fmt += spec_bytes;
        const int length = fmt[-1] == 's' ? format_text(buf + used, buf_bytes - used, spec, &rest)
                                          : format_other(buf + used, buf_bytes - used, spec, &rest);
        used += length > 0 ? (size_t)length : 0;
    }
    va_end(rest);
    used = used < buf_bytes ? used : buf_bytes - 1;
    buf[used] = '\0';
    return used;
}
