/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and sets single members of JSON values. No shared state. */
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/words.h"

const char *dr_json_get_text(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

const char *dr_json_get_string(const json_t *object, const char *key)
{
    return dr_json_get_text_or(object, key, "");
}

const char *dr_json_get_text_or(const json_t *object, const char *key, const char *otherwise)
{
    const char *text = dr_json_get_text(object, key);
    return text != nullptr ? text : otherwise;
}

json_int_t dr_json_get_integer(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

uint64_t dr_json_get_count(const json_t *object, const char *key)
{
    return (uint64_t)dr_json_get_integer(object, key);
}

bool dr_json_get_flag(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

size_t dr_json_get_length(const json_t *object, const char *key)
{
    return json_array_size(json_object_get(object, key));
}

json_t *dr_json_get_present(const json_t *object, const char *key)
{
    json_t *member = json_object_get(object, key);
    return json_is_null(member) ? nullptr : member;
}

bool dr_json_has_text(const json_t *object, const char *key, const char *text)
{
    const char *found = dr_json_get_text(object, key);
    return found != nullptr && strcmp(found, text) == 0;
}

json_t *dr_json_share(const json_t *object, const char *key)
{
    json_t *member = json_object_get(object, key);
    return member == nullptr ? json_null() : json_incref(member);
}

bool dr_json_lists(const json_t *list, const char *text)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (dr_is_same_text(json_string_value(json_array_get(list, i)), text)) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_json_set(json_t *object, const char *key, json_t *value, struct dr_err *err)
{
    return json_object_set_new(object, key, value) == 0 ? DR_OK : dr_fail_text(err);
}

enum dr_code dr_json_add(json_t *list, json_t *value, struct dr_err *err)
{
    return json_array_append_new(list, value) == 0 ? DR_OK : dr_fail_text(err);
}

void dr_json_increase(const json_t *object, const char *key, json_int_t amount)
{
    json_t *count = json_object_get(object, key);
    (void)json_integer_set(count, json_integer_value(count) + amount);
}

json_t *dr_json_time(int64_t wall_ms)
{
    char text[40];
    return wall_ms == 0 ? json_null() : json_string(dr_wall_text(wall_ms, text, sizeof text));
}
