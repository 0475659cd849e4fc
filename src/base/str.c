/* SPDX-License-Identifier: Apache-2.0 */
/* A growing string, and text helpers that do not depend on the locale. No shared state. */
#include "base/str.h"

#include <assert.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "base/units.h"

constexpr int STR_ROOM_FIRST = 64;

/* Makes room for `more` bytes and the NUL. False if `resize` fails. */
static bool grow_room(struct dr_str *s, size_t more, void *(*resize)(void *old, size_t bytes))
{
    if (more < s->room - s->len) {
        return true;
    }
    const bool is_possible = more < SIZE_MAX / 4 && s->len < SIZE_MAX / 4;
    size_t room = !is_possible ? SIZE_MAX : s->room == 0 ? STR_ROOM_FIRST : s->room;
    while (is_possible && room <= s->len + more) {
        room *= 2;
    }
    char *data = resize(s->data, room);
    if (data != nullptr) {
        s->data = data;
        s->room = room;
    }
    return data != nullptr;
}

void dr_str_init(struct dr_str *s)
{
    *s = (struct dr_str){};
}

void dr_str_fini(struct dr_str *s)
{
    dr_free(s->data);
    dr_str_init(s);
}

void dr_str_clear(struct dr_str *s)
{
    s->len = 0;
    if (s->data != nullptr) {
        s->data[0] = '\0';
    }
}

void dr_str_addn(struct dr_str *s, const void *data, size_t bytes)
{
    if (s->room - s->len <= bytes) {
        (void)grow_room(s, bytes, dr_realloc);
    }
    if (bytes > 0) {
        memcpy(s->data + s->len, data, bytes);
    }
    s->len += bytes;
    s->data[s->len] = '\0';
}

bool dr_str_try_add(struct dr_str *s, const void *data, size_t bytes)
{
    if (!grow_room(s, bytes, dr_try_realloc)) {
        return false;
    }
    dr_str_addn(s, data, bytes);
    return true;
}

void dr_str_add(struct dr_str *s, const char *text)
{
    dr_str_addn(s, text, strlen(text));
}

void dr_str_addc(struct dr_str *s, char c)
{
    if (s->room - s->len <= 1) {
        (void)grow_room(s, 1, dr_realloc);
    }
    s->data[s->len++] = c;
    s->data[s->len] = '\0';
}

void dr_str_addf(struct dr_str *s, const char *fmt, ...)
{
    va_list args;
    va_list again;
    va_start(args, fmt);
    va_copy(again, args);
    int length = vsnprintf(nullptr, 0, fmt, args);
    if (length < 0) { /* longer than INT_MAX */
        dr_mem_exit();
    }
    (void)grow_room(s, (size_t)length, dr_realloc);
    (void)vsnprintf(s->data + s->len, (size_t)length + 1, fmt, again);
    s->len += (size_t)length;
    va_end(again);
    va_end(args);
}

void dr_str_add_percent(struct dr_str *s, const char *text)
{
    for (; *text != '\0'; text++) {
        unsigned char c = (unsigned char)*text;
        bool is_plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                        (c >= '0' && c <= '9') || (c != 0 && strchr("-._~", c) != nullptr);
        if (is_plain) {
            dr_str_addc(s, (char)c);
        } else {
            dr_str_addf(s, "%%%02X", c);
        }
    }
}

bool dr_percent_decode(char *text)
{
    char *to = text;
    for (const char *from = text; *from != '\0'; from++) {
        if (*from != '%') {
            *to++ = *from;
            continue;
        }
        int high = dr_hex_value(from[1]);
        int low = high < 0 ? -1 : dr_hex_value(from[2]);
        if (low < 0 || high * 16 + low == 0) {
            return false;
        }
        *to++ = (char)(high * 16 + low);
        from += 2;
    }
    *to = '\0';
    return true;
}

const char *dr_str_text(const struct dr_str *s)
{
    return s->data == nullptr ? "" : s->data;
}

char *dr_str_take(struct dr_str *s)
{
    dr_str_addn(s, "", 0);
    char *text = s->data;
    dr_str_init(s);
    return text;
}

/* By hand, because tolower() follows the locale and a filter must mean the same everywhere. */
static char lower_ascii(char c)
{
    return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

bool dr_glob_match(const char *pattern, const char *text)
{
    /* Remembering only the last star is enough for this grammar and keeps the time at
     * O(pattern * text); the recursive form is exponential on "*a*a*a*b". */
    const char *after_star = nullptr;
    const char *resume = nullptr;
    while (*text != '\0') {
        if (*pattern == '*') {
            after_star = ++pattern;
            resume = text;
        } else if (*pattern != '\0' &&
                   (*pattern == '?' || lower_ascii(*pattern) == lower_ascii(*text))) {
            pattern++;
            text++;
        } else if (after_star != nullptr) {
            pattern = after_star;
            text = ++resume;
        } else {
            return false;
        }
    }
    while (*pattern == '*') {
        pattern++;
    }
    return *pattern == '\0';
}

/* Reads digits up to the first other character, which *end_out points to. */
static bool read_digits(const char *text, uint64_t *out, const char **end_out)
{
    uint64_t value = 0;
    const char *at = text;
    for (; *at >= '0' && *at <= '9'; at++) {
        if (ckd_mul(&value, value, 10) || ckd_add(&value, value, *at - '0')) {
            return false;
        }
    }
    *out = value;
    *end_out = at;
    return at != text;
}

bool dr_parse_u64(const char *text, uint64_t *out)
{
    uint64_t value = 0;
    const char *end = nullptr;
    if (text == nullptr || !read_digits(text, &value, &end) || *end != '\0') {
        return false;
    }
    *out = value;
    return true;
}

bool dr_parse_i64(const char *text, int64_t *out)
{
    if (text == nullptr) {
        return false;
    }
    bool is_negative = text[0] == '-';
    uint64_t size = 0;
    if (!dr_parse_u64(text + (is_negative ? 1 : 0), &size)) {
        return false;
    }
    if (size > (uint64_t)INT64_MAX + (is_negative ? 1U : 0U)) {
        return false;
    }
    if (!is_negative) {
        *out = (int64_t)size;
    } else {
        *out = size == 0 ? 0 : -(int64_t)(size - 1) - 1; /* -INT64_MIN would overflow */
    }
    return true;
}

char *dr_human_count(uint64_t n, char *buf, size_t buf_bytes)
{
    assert(buf_bytes > 0);
    char digits[24];
    int length = snprintf(digits, sizeof digits, "%" PRIu64, n);
    size_t used = 0;
    for (int i = 0; i < length; i++) {
        if (i > 0 && (length - i) % 3 == 0 && used + 1 < buf_bytes) {
            buf[used++] = ',';
        }
        if (used + 1 < buf_bytes) {
            buf[used++] = digits[i];
        }
    }
    buf[used] = '\0';
    return buf;
}

char *dr_human_bytes(uint64_t n, char *buf, size_t buf_bytes)
{
    assert(buf_bytes > 0);
    static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
    if (n < 1000) {
        (void)snprintf(buf, buf_bytes, "%" PRIu64 " B", n);
        return buf;
    }
    size_t unit = 0;
    double value = (double)n;
    /* 999.95 would be printed as "1000.0", which belongs to the next unit. */
    while (value >= 999.95 && unit + 1 < sizeof units / sizeof units[0]) {
        value /= 1000.0;
        unit++;
    }
    (void)snprintf(buf, buf_bytes, "%.1f %s", value, units[unit]);
    return buf;
}

char *dr_human_ms(uint64_t ms, char *buf, size_t buf_bytes)
{
    assert(buf_bytes > 0);
    uint64_t all_s = ms / 1000;
    unsigned s = (unsigned)(all_s % 60);
    unsigned m = (unsigned)(all_s / 60 % 60);
    unsigned h = (unsigned)(all_s / 3600 % 24);
    uint64_t d = all_s / 86400;
    if (ms < 1000) {
        (void)snprintf(buf, buf_bytes, "%" PRIu64 "ms", ms);
    } else if (all_s < 60) {
        (void)snprintf(buf, buf_bytes, "%us", s);
    } else if (all_s < 3600) {
        (void)snprintf(buf, buf_bytes, "%um %02us", m, s);
    } else if (d == 0) {
        (void)snprintf(buf, buf_bytes, "%uh %02um %02us", h, m, s);
    } else {
        (void)snprintf(buf, buf_bytes, "%" PRIu64 "d %02uh %02um", d, h, m);
    }
    return buf;
}

bool dr_parse_duration_ms(const char *text, uint64_t *ms_out)
{
    return dr_parse_span_ms(text, DR_SECOND_MS, ms_out);
}

void dr_copy_text(char *buf, size_t buf_bytes, const char *text)
{
    assert(buf_bytes > 0);
    size_t length = strnlen(text, buf_bytes - 1);
    memcpy(buf, text, length);
    buf[length] = '\0';
}

void dr_copy_trimmed(char *buf, size_t buf_bytes, const char *text)
{
    dr_copy_text(buf, buf_bytes, text + strspn(text, " "));
    for (size_t end = strlen(buf); end > 0 && buf[end - 1] == ' '; end--) {
        buf[end - 1] = '\0';
    }
}
