/* SPDX-License-Identifier: Apache-2.0 */
/* Assertions and measurements that the C tests share. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>

#include <cmocka.h>

static inline void assert_has(const char *text, const char *part)
{
    if (text == nullptr || strstr(text, part) == nullptr) {
        fail_msg("expected to find \"%s\" in \"%s\"", part, text == nullptr ? "NULL" : text);
    }
}

static inline void assert_lacks(const char *text, const char *part)
{
    if (text != nullptr && strstr(text, part) != nullptr) {
        fail_msg("did not expect \"%s\" in \"%s\"", part, text);
    }
}

/* The most memory that this process has held so far. */
static inline long peak_kb(void)
{
    struct rusage usage;
    assert_int_equal(getrusage(RUSAGE_SELF, &usage), 0);
    return usage.ru_maxrss;
}
