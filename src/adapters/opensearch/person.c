/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the lookups of an erasure (opensearch.h) into what one index's mapping can answer. They may
 * find too much. The erasure then sees that, and names the documents instead. Sends nothing. */
#include "adapters/opensearch/opensearch_private.h"

static json_t *equals(struct search_store *s, const char *path, const json_t *field,
                      const json_t *body)
{
    const char *exact = path;
    const json_t *keyword = search_has_type(field, SEARCH_TEXTS) ? nullptr : field;
    DR_JSON_MEMBERS (name, inner, dr_json_at(field, "fields")) {
        if (keyword == nullptr && search_has_type(inner, "keyword")) {
            keyword = inner;
            exact = dr_arena_printf(s->arena, "%s.%s", path, name);
        }
    }
    json_t *any = search_json(s, "[]"), *terms = search_json(s, "[]");
    DR_JSON_EACH (value, dr_json_at(body, "values")) {
        const char *text = dr_or_empty(json_string_value(value));
        const char *form =
            search_has_type(field, SEARCH_NUMBERS " date ip boolean") ? SEARCH_LENIENT : nullptr;
        const char *name = exact;
        if (keyword == nullptr || !search_is_indexed(keyword, value)) {
            form = "{'match_phrase': {%s: %s}}";
            name = path;
        } else if (dr_json_get_flag(body, "ignores_case") &&
                   search_has_type(keyword, SEARCH_KEYWORDS)) {
            form = SEARCH_ANY_CASE;
        }
        (void)json_array_append(form == nullptr ? terms : any,
                                form == nullptr ? value : search_json(s, form, name, text));
    }
    (void)json_array_append(any, search_json(s, "{'terms': {%s: %j}}", exact, terms));
    return any;
}

json_t *search_within_nested(struct search_store *s, const json_t *field, json_t *query)
{
    const char *nested = dr_json_text_at(field, "nested_in");
    if (nested[0] == '\0') {
        return query;
    }
    return search_json(s, "{'nested': {'path': %s, 'query': %j}}", nested, query);
}

enum dr_code search_expand(const struct search_index *x, const json_t *body, json_t *used,
                           json_t **out)
{
    struct search_store *s = x->store;
    const char *path = dr_json_text_at(body, "field");
    const json_t *field = nullptr;
    DR_TRY(search_use_field(x, path, used, &field));
    FAIL_IF(dr_json_get_flag(json_object_get(x->fields, path), "is_derived"), s, DR_INPUT,
            "%s is not in the documents; name the field that it is made from", path);
    const json_t *any = field != nullptr ? equals(s, path, field, body) : nullptr;
    *out = search_within_nested(s, field, search_any_of(s, any));
    return DR_OK;
}
