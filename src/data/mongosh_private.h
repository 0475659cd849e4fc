/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that read mongosh's filters share. */
#pragma once

#include "data/mongosh.h"

constexpr int MONGOSH_OID_DIGITS = 24;
constexpr int MONGOSH_UUID_DIGITS = 32;

struct mongosh_call {
    const char *name; /* with its dots, such as "Date.now" */
    bool is_new;
    const json_t *arguments; /* an array */
    dr_wall_ms now;
};

/* The value of a call. DR_INPUT says what the function takes. */
DR_MUST enum dr_code mongosh_evaluate(const struct mongosh_call *call, json_t **out,
                                      struct dr_err *err);
/* NULL for a flag that MongoDB does not have. */
json_t *mongosh_regex(const char *pattern, size_t pattern_bytes, const char *flags);
json_t *mongosh_date(dr_wall_ms at);
/* The member of an object that has no other; else NULL. */
const json_t *mongosh_unwrap(const json_t *j, const char *key);
/* Read Extended JSON. False for another type or a value that is not valid. */
bool mongosh_read_date(const json_t *j, dr_wall_ms *out);
bool mongosh_read_uuid(const char *text, char digits_out[MONGOSH_UUID_DIGITS + 1]);
bool mongosh_is_object_id(const char *text);
