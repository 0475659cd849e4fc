/* SPDX-License-Identifier: Apache-2.0 */
/* Comparing texts and words. Pure, and independent of the locale. */
#pragma once

#include <string.h>

static inline bool dr_starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* NULL equals only NULL. */
static inline bool dr_is_same_text(const char *a, const char *b)
{
    return a == nullptr || b == nullptr ? a == b : strcmp(a, b) == 0;
}

static inline const char *dr_or_empty(const char *text)
{
    return text == nullptr ? "" : text;
}

static inline bool dr_is_digit(int c)
{
    return c >= '0' && c <= '9';
}

/* For qsort and bsearch on an array of strings. */
int dr_compare_texts(const void *a, const void *b);
/* Whether the space-separated `list` contains this word. */
bool dr_is_listed(const char *word, const char *list);
