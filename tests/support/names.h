/* SPDX-License-Identifier: Apache-2.0 */
/* Checks what a message names, whatever its wording. In a pattern, "*" stands for any text within
 * one line, and a number does not match a part of a longer one: "job.drift: *0*1000". */
#pragma once

#include <ctype.h>

#include "support/asserts.h"

static inline bool is_inside_number(const char *text, const char *at)
{
    if (at == text || at[0] == '\0') {
        return false;
    }
    if (isdigit((unsigned char)at[-1])) {
        return isdigit((unsigned char)at[0]) || (at[0] == ',' && isdigit((unsigned char)at[1]));
    }
    return at[-1] == ',' && at - text > 1 && isdigit((unsigned char)at[-2]) &&
           isdigit((unsigned char)at[0]);
}

/* Whether the pattern matches from `at` on: up to the end of the text, or else up to any place. */
static inline bool matches_from(const char *text, const char *at, const char *pattern, bool to_end)
{
    const size_t length = strcspn(pattern, "*");
    if (strncmp(at, pattern, length) != 0 || is_inside_number(text, at) ||
        is_inside_number(text, at + length)) {
        return false;
    }
    at += length;
    if (pattern[length] == '\0') {
        return !to_end || *at == '\0';
    }
    for (; !matches_from(text, at, pattern + length + 1, to_end); at++) {
        if (*at == '\0' || *at == '\n') {
            return false;
        }
    }
    return true;
}

static inline bool text_names(const char *text, const char *pattern)
{
    for (const char *at = text; at != nullptr; at = *at == '\0' ? nullptr : at + 1) {
        if (matches_from(text, at, pattern, false)) {
            return true;
        }
    }
    return false;
}

static inline bool text_begins(const char *text, const char *pattern)
{
    return matches_from(text, text, pattern, false);
}

static inline void assert_names(const char *text, const char *pattern)
{
    if (!text_names(text, pattern)) {
        fail_msg("expected to find \"%s\" in \"%s\"", pattern, text == nullptr ? "NULL" : text);
    }
}

/* The pattern must cover the whole text. */
static inline void assert_matches(const char *text, const char *pattern)
{
    if (!matches_from(text, text, pattern, true)) {
        fail_msg("expected\n%s\nfound\n%s", pattern, text);
    }
}
