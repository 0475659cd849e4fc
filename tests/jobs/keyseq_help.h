/* SPDX-License-Identifier: Apache-2.0 */
/* What the tests of key sequences share: writing and parsing a description. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/str.h"
#include "jobs/redis/stats/keyseq.h"
#include "support/asserts.h"

static DR_UNUSED json_t *parse(const char *text)
{
    struct dr_err err = {};
    json_t *j = nullptr;
    if (dr_json_parse("job", text, strlen(text), &j, &err) != DR_OK) {
        print_error("%s in %s\n", err.msg, text);
        fail();
    }
    return j;
}

static DR_UNUSED void add_names(struct dr_str *job, const char *key, int count)
{
    dr_str_addf(job, "\"%s\":[", key);
    for (int i = 0; i < count; i++) {
        dr_str_addf(job, "%s\"%c%d\"", i > 0 ? "," : "", key[0], i);
    }
    dr_str_add(job, "],");
}
