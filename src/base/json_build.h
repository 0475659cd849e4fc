/* SPDX-License-Identifier: Apache-2.0 */
/* Builds JSON without a check after every member. Both functions take the reference of `value`.
 * When the value is NULL or a key is not UTF-8, the container is released and becomes NULL. Later
 * calls only release their value, so the caller checks once, at the end. */
#pragma once

#include "base/json.h"

static inline void dr_json_push(json_t **list, json_t *value)
{
    if (json_array_append_new(*list, value) != 0) {
        json_decref(*list);
        *list = nullptr;
    }
}

static inline void dr_json_put(json_t **object, const char *key, json_t *value)
{
    if (json_object_set_new(*object, key, value) != 0) {
        json_decref(*object);
        *object = nullptr;
    }
}
