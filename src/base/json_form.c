/* SPDX-License-Identifier: Apache-2.0 */
/* Forms and paths for deeply nested JSON. Pure. */
#include "base/json_form.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/text.h"
#include "base/url.h"

json_t *dr_json_form(const char *form, ...)
{
    DR_AUTO(str) struct dr_str text = {};
    va_list args;
    va_start(args, form);
    for (const char *at = form; *at != '\0'; at++) {
        if (*at != '%') {
            dr_str_addn(&text, *at == '\'' ? "\"" : at, 1);
            continue;
        }
        at++;
        json_t *value = *at == 's'   ? json_string(va_arg(args, const char *))
                        : *at == 'j' ? json_incref(va_arg(args, json_t *))
                        : *at == 'd' ? json_integer(va_arg(args, int64_t))
                                     : json_boolean(va_arg(args, int));
        dr_json_append(&text, value != nullptr ? value : json_null());
        json_decref(value);
    }
    va_end(args);
    return dr_json_of_span((struct dr_json_span){text.data, text.len});
}

json_t *dr_json_of_span(struct dr_json_span text)
{
    const size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
    json_t *value = json_loadb(text.at, text.len, flags, nullptr);
    return value != nullptr
               ? value
               : json_loadb(text.at, text.len, flags | JSON_DECODE_INT_AS_REAL, nullptr);
}

const char *dr_json_print(struct dr_arena *arena, const json_t *value)
{
    DR_AUTO(free) char *text = dr_json_text_in_order(value);
    return text == nullptr ? nullptr : dr_arena_strdup(arena, text);
}

json_t *dr_json_at(const json_t *value, const char *path)
{
    for (struct dr_url_part rest = {path, strlen(path)}; rest.at != nullptr;) {
        const struct dr_url_part name = dr_url_next(&rest, '/');
        value = json_is_array(value) ? json_array_get(value, strtoul(name.at, nullptr, 10))
                                     : json_object_getn(value, name.at, name.len);
    }
    return (json_t *)value;
}

const char *dr_json_text_at(const json_t *value, const char *path)
{
    return dr_or_empty(json_string_value(dr_json_at(value, path)));
}

int64_t dr_json_span_count(struct dr_json_span text)
{
    char digits[24] = "";
    int64_t number = -1;
    memcpy(digits, dr_or_empty(text.at), text.len < sizeof digits ? text.len : 0);
    return dr_parse_i64(digits, &number) ? number : -1;
}
