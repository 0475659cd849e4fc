/* SPDX-License-Identifier: Apache-2.0 */
/* The memory of one call, and the JSON that lives in it. */
#include "adapters/opensearch/opensearch_private.h"

enum { BLOCK_BYTES = 16 * 1024 };

struct search_store *search_begin(void *impl, struct dr_err *err)
{
    struct search_store *s = impl;
    s->err = err;
    s->arena = dr_arena_create(BLOCK_BYTES);
    s->kept = json_array();
    return s;
}

void dr_auto_call(struct search_store **s)
{
    dr_arena_destroy((*s)->arena);
    json_decref((*s)->kept);
    dr_str_fini(&(*s)->answer);
}

json_t *search_keep(struct search_store *s, json_t *value)
{
    return json_array_append_new(s->kept, value) == 0 ? value : NULL;
}

void search_forget(struct search_store *s, size_t count)
{
    while (json_array_size(s->kept) > count) {
        (void)json_array_remove(s->kept, json_array_size(s->kept) - 1);
    }
}

json_t *search_json(struct search_store *s, const char *form, ...)
{
    DR_AUTO(str) struct dr_str text = {0};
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
        dr_json_append(&text, value != NULL ? value : json_null());
        json_decref(value);
    }
    va_end(args);
    return search_parse(s, (struct dr_json_span){text.data, text.len});
}

json_t *search_parse(struct search_store *s, struct dr_json_span text)
{
    const size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
    json_t *value = json_loadb(text.at, text.len, flags, NULL);
    return search_keep(
        s, value != NULL ? value
                         : json_loadb(text.at, text.len, flags | JSON_DECODE_INT_AS_REAL, NULL));
}

const char *search_print(struct dr_arena *arena, const json_t *value)
{
    DR_AUTO(free) char *text = dr_json_text_in_order(value);
    return text == NULL ? NULL : dr_arena_strdup(arena, text);
}

json_t *search_at(const json_t *value, const char *path)
{
    for (struct dr_url_part rest = {path, strlen(path)}; rest.at != NULL;) {
        const struct dr_url_part name = dr_url_next(&rest, '/');
        value = json_is_array(value) ? json_array_get(value, strtoul(name.at, NULL, 10))
                                     : json_object_getn(value, name.at, name.len);
    }
    return (json_t *)value;
}

const char *search_text(const json_t *value, const char *path)
{
    return dr_or_empty(json_string_value(search_at(value, path)));
}

int64_t search_number(struct dr_json_span text)
{
    char digits[24] = "";
    int64_t number = -1;
    memcpy(digits, dr_or_empty(text.at), text.len < sizeof digits ? text.len : 0);
    return dr_parse_i64(digits, &number) ? number : -1;
}

enum dr_code search_allow(struct search_store *s, enum dr_code expected, enum dr_code rc)
{
    dr_err_clear(rc == expected ? s->err : NULL);
    return rc == expected ? DR_OK : rc;
}
