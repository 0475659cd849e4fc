/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up fields in a mapping. Sends nothing. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/suggest.h"

bool search_has_type(const json_t *field, const char *types)
{
    return dr_is_listed(dr_json_text_at(field, "type"), types);
}

bool search_is_indexed(const json_t *field, const json_t *value)
{
    json_int_t units = 0; /* of UTF-16 */
    for (const char *at = dr_or_empty(json_string_value(value)); *at != '\0'; at++) {
        units += (unsigned char)*at >= 0xF0 ? 2 : (*at & 0xC0) != 0x80;
    }
    return dr_json_at(field, "ignore_above") == NULL ||
           units <= dr_json_get_integer(field, "ignore_above");
}

// NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth
void search_add_field(json_t *fields, const char *path, json_t *mapping, const json_t *parent,
                      bool is_derived)
{
    static const char *const members[] = {"properties", "fields", "runtime", "derived"};
    const bool hides =
        json_is_false(dr_json_at(mapping, "enabled")) ||
        dr_starts_with(dr_json_text_at(mapping, "dynamic"), "false") ||
        (dr_json_at(mapping, "dynamic") == NULL && dr_json_get_flag(parent, "hides"));
    const bool is_nested = search_has_type(mapping, "nested") &&
                           !dr_json_get_flag(mapping, "include_in_parent") &&
                           !dr_json_get_flag(mapping, "include_in_root");
    json_t *field =
        json_pack("{s:s, s:b, s:b, s:s}", "type", dr_json_get_text_or(mapping, "type", "object"),
                  "hides", hides, "is_derived", is_derived, "nested_in",
                  is_nested ? path : dr_json_text_at(parent, "nested_in"));
    (void)json_object_update_missing(field, mapping);
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        DR_JSON_MEMBERS (name, inner, dr_json_at(mapping, members[i])) {
            DR_AUTO(free) char *own = dr_asprintf("%s%s%s", path, path[0] != '\0' ? "." : "", name);
            search_add_field(fields, own, inner, field, i > 0 || search_has_type(inner, "alias"));
        }
    }
    (void)json_object_set_new(fields, path, field);
}

/* A pattern, and a field of the server's own, have the mapping of the root. */
const json_t *search_field(const struct search_index *x, const char *path, bool *is_hidden_out)
{
    bool is_general = dr_is_listed(path, "_id _index _routing _ignored _seq_no _tier");
    DR_JSON_MEMBERS (name, one, strchr(path, '*') != NULL ? x->fields : NULL) {
        is_general |= fnmatch(path, name, 0) == 0;
    }
    const json_t *field = json_object_get(x->fields, is_general ? "" : path), *parent = NULL;
    for (size_t len = strlen(path); field == NULL && parent == NULL && len-- > 0;) {
        parent = len == 0 || path[len] == '.' ? json_object_getn(x->fields, path, len) : NULL;
    }
    if (search_has_type(field, "alias")) {
        field = json_object_get(x->fields, dr_json_text_at(field, "path"));
    }
    field = search_has_type(parent, "flattened flat_object") ? parent : field;
    *is_hidden_out = field == NULL ? dr_json_get_flag(parent, "hides")
                                   : !is_general && json_is_false(dr_json_at(field, "enabled"));
    return *is_hidden_out ? NULL : field;
}

enum dr_code search_use_field(const struct search_index *x, const char *path, json_t *used,
                              const json_t **out)
{
    bool is_hidden = false;
    *out = search_field(x, path, &is_hidden);
    (void)json_object_set(used, path, json_boolean(*out != NULL || dr_json_get_flag(used, path)));
    FAIL_IF(is_hidden, x->store, DR_INPUT,
            "the mapping has no field %.200s; documents may have it, but no search finds it", path);
    return DR_OK;
}

enum dr_code search_check_used(struct search_store *s, const json_t *used, const json_t *known)
{
    DR_JSON_MEMBERS (path, is_mapped, used) {
        struct dr_candidates names = {.wanted = path};
        DR_JSON_MEMBERS (name, field, json_is_true(is_mapped) ? NULL : known) {
            dr_candidates_add(&names, name[0] != '\0' ? name : "_id");
        }
        FAIL_IF(!json_is_true(is_mapped), s, DR_INPUT, "the mapping has no field %.200s%s", path,
                dr_candidates_text(&names));
    }
    return DR_OK;
}
