/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the clauses of an erasure (opensearch.h) into what one index's mapping can answer. They may
 * find too much. The erasure then sees that, and names the documents instead. Sends nothing. */
#include "adapters/opensearch/opensearch_private.h"

enum { CLAUSES_MAX = 500 }; /* servers allow 1,024 */

/* A value of another type than the field's would be an error. */
static const char lenient[] = "{'match': {%s: {'query': %s, 'operator': 'and', 'lenient': true}}}";

static json_t *equals(struct search_store *s, const char *path, const json_t *field,
                      const json_t *body)
{
    const char *exact = path;
    const json_t *keyword = search_has_type(field, SEARCH_TEXTS) ? NULL : field;
    DR_JSON_MEMBERS (name, inner, dr_json_at(field, "fields")) {
        if (keyword == NULL && search_has_type(inner, "keyword")) {
            keyword = inner;
            exact = dr_arena_printf(s->arena, "%s.%s", path, name);
        }
    }
    json_t *any = search_json(s, "[]"), *terms = search_json(s, "[]");
    DR_JSON_EACH (value, dr_json_at(body, "values")) {
        const char *text = dr_or_empty(json_string_value(value));
        const char *form =
            search_has_type(field, SEARCH_NUMBERS " date ip boolean") ? lenient : NULL;
        const char *name = exact;
        if (keyword == NULL || !search_is_indexed(keyword, value)) {
            form = "{'match_phrase': {%s: %s}}";
            name = path;
        } else if (dr_json_get_flag(body, "ignores_case") &&
                   search_has_type(keyword, SEARCH_KEYWORDS)) {
            form = "{'term': {%s: {'value': %s, 'case_insensitive': true}}}";
        }
        (void)json_array_append(form == NULL ? terms : any,
                                form == NULL ? value : search_json(s, form, name, text));
    }
    (void)json_array_append(any, search_json(s, "{'terms': {%s: %j}}", exact, terms));
    return any;
}

static json_t *contains(struct search_store *s, const char *path, const json_t *field,
                        const json_t *values)
{
    static const char wildcard[] = "{'wildcard': {%s: {'value': %s, 'case_insensitive': true}}}";
    json_t *any =
        search_json(s, json_is_object(values) ? "[]" : "[{'exists': {'field': %s}}]", path);
    DR_JSON_MEMBERS (text, fragment, values) {
        (void)json_array_append(any, search_json(s, lenient, path, text));
        if (json_is_string(fragment) && search_has_type(field, SEARCH_TEXTS " " SEARCH_KEYWORDS)) {
            const char *pattern = dr_arena_printf(s->arena, "*%s*", json_string_value(fragment));
            (void)json_array_append(any, search_json(s, wildcard, path, pattern));
        }
    }
    return any;
}

enum dr_code search_expand(const struct search_index *x, const char *type, const json_t *body,
                           struct search_reading *how, json_t **out)
{
    struct search_store *s = x->store;
    const char *path = dr_json_text_at(body, "field");
    const bool is_exact = strcmp(type, DR_OPENSEARCH_EQUALS) == 0;
    bool is_hidden = false;
    const json_t *field = search_field(x, path, &is_hidden);
    DR_TRY(is_exact ? search_use_field(x, path, how->fields, &field) : DR_OK);
    FAIL_IF(is_exact && dr_json_get_flag(json_object_get(x->fields, path), "is_derived"), s,
            DR_INPUT, "%s is not in the documents; name the field that it is made from", path);
    json_t *any = field == NULL ? search_json(s, "[{'match_none': {}}]")
                  : is_exact    ? equals(s, path, field, body)
                                : contains(s, path, field, dr_json_at(body, "values"));
    how->clauses += json_array_size(any);
    const char *nested = dr_json_text_at(field, "nested_in");
    *out = search_json(s, "{'bool': {'should': %j}}", any);
    *out = nested[0] == '\0'
               ? *out
               : search_json(s, "{'nested': {'path': %s, 'query': %j}}", nested, *out);
    if (!is_exact &&
        (is_hidden || json_is_false(dr_json_at(field, "index")) || how->clauses > CLAUSES_MAX)) {
        *out = search_json(s, "{'match_all': {}}"); /* the index cannot tell */
    }
    return DR_OK;
}
