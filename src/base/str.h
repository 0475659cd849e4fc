/* SPDX-License-Identifier: Apache-2.0 */
/* Growing byte string, and small text helpers. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/mem.h"

struct dr_str {
    char *data; /* NUL-terminated whenever it is not NULL */
    size_t len;
    size_t room;
};

void dr_str_init(struct dr_str *s);
void dr_str_fini(struct dr_str *s);
#define dr_auto_str dr_str_fini

void dr_str_clear(struct dr_str *s); /* keeps the memory */
void dr_str_add(struct dr_str *s, const char *text);
void dr_str_addn(struct dr_str *s, const void *data, size_t bytes);
/* For data of unknown size. Returns false, and adds nothing, if memory runs out. */
DR_MUST bool dr_str_try_add(struct dr_str *s, const void *data, size_t bytes);
void dr_str_addc(struct dr_str *s, char c);
void dr_str_addf(struct dr_str *s, const char *fmt, ...) DR_PRINTF(2, 3);
/* Percent-encode all but letters, digits and -._~ (RFC 3986). */
void dr_str_add_percent(struct dr_str *s, const char *text);
/* Decodes percent escapes in place. False, with the text partly changed, on a broken escape or an
 * encoded NUL. */
DR_MUST bool dr_percent_decode(char *text);
const char *dr_str_text(const struct dr_str *s); /* never NULL */
char *dr_str_take(struct dr_str *s);             /* caller frees with dr_free */

/* Shell-style match of `*` and `?` only, ASCII case-insensitive. */
bool dr_glob_match(const char *pattern, const char *text);
/* Parse a whole decimal string. False on empty, garbage or overflow. */
bool dr_parse_u64(const char *text, uint64_t *out);
bool dr_parse_i64(const char *text, int64_t *out);
/* "1,234,567" into buf; "1.4 GB"; "3h 02m 05s"; all return buf. */
char *dr_human_count(uint64_t n, char *buf, size_t buf_bytes);
char *dr_human_bytes(uint64_t n, char *buf, size_t buf_bytes);
char *dr_human_ms(uint64_t ms, char *buf, size_t buf_bytes);
/* A time span (base/units.h) in which a bare number is seconds. */
bool dr_parse_duration_ms(const char *text, uint64_t *ms_out);
/* Copy with truncation, always terminated; buf_bytes > 0. */
void dr_copy_text(char *buf, size_t buf_bytes, const char *text);
/* The same without the spaces at both ends. */
void dr_copy_trimmed(char *buf, size_t buf_bytes, const char *text);
