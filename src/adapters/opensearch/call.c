/* SPDX-License-Identifier: Apache-2.0 */
/* The memory of one call, and the JSON that lives in it. */
#include "adapters/opensearch/opensearch_private.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;

struct search_store *search_begin(void *impl, struct dr_err *err)
{
    struct search_store *s = impl;
    s->err = err;
    s->arena = dr_arena_create(BLOCK_BYTES);
    s->kept = json_array();
    s->answer = (struct dr_json_span){};
    return s;
}

void dr_auto_call(struct search_store **s)
{
    dr_arena_destroy((*s)->arena);
    json_decref((*s)->kept);
    dr_free((char *)(*s)->answer.at);
}

json_t *search_keep(struct search_store *s, json_t *value)
{
    return json_array_append_new(s->kept, value) == 0 ? value : nullptr;
}

json_t *search_parse_text(struct search_store *s, const char *text)
{
    return search_keep(s, json_loads(dr_or_empty(text), JSON_ALLOW_NUL, nullptr));
}

void search_forget(struct search_store *s, size_t count)
{
    while (json_array_size(s->kept) > count) {
        (void)json_array_remove(s->kept, json_array_size(s->kept) - 1);
    }
}

enum dr_code search_allow(struct search_store *s, enum dr_code expected, enum dr_code rc)
{
    dr_err_clear(rc == expected ? s->err : nullptr);
    return rc == expected ? DR_OK : rc;
}
