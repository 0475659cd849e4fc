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
    return dr_json_at(field, "ignore_above") == nullptr ||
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
        (dr_json_at(mapping, "dynamic") == nullptr && dr_json_get_flag(parent, "hides"));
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
    DR_JSON_MEMBERS (name, one, strchr(path, '*') != nullptr ? x->fields : nullptr) {
        is_general |= fnmatch(path, name, 0) == 0;
    }
    const json_t *field = json_object_get(x->fields, is_general ? "" : path), *parent = nullptr;
    for (size_t len = strlen(path); field == nullptr && parent == nullptr && len-- > 0;) {
        parent = len == 0 || path[len] == '.' ? json_object_getn(x->fields, path, len) : nullptr;
    }
    if (search_has_type(field, "alias")) {
        field = json_object_get(x->fields, dr_json_text_at(field, "path"));
    }
    if (search_has_type(parent, "flattened flat_object")) {
        field = parent;
    }
    if (field == nullptr) {
        *is_hidden_out = dr_json_get_flag(parent, "hides");
        return nullptr;
    }
    *is_hidden_out = !is_general && json_is_false(dr_json_at(field, "enabled"));
    return *is_hidden_out ? nullptr : field;
}

unsigned search_kind_of(const json_t *field)
{
    if (field == nullptr) {
        return 0;
    }
    if (search_has_type(field, SEARCH_KEYWORDS)) {
        return dr_json_get_text(field, "normalizer") != nullptr ? SEARCH_FOLDED : SEARCH_KEYWORD;
    }
    if (search_has_type(field, SEARCH_TEXTS)) {
        return SEARCH_TEXT;
    }
    if (search_has_type(field, SEARCH_NUMBERS)) {
        return search_has_type(field, "float half_float") ? SEARCH_ROUNDED : SEARCH_NUMBER;
    }
    return search_has_type(field, SEARCH_DATES) ? SEARCH_DATE : SEARCH_OTHER;
}

void search_add_kind(json_t *used, const char *path, const json_t *field)
{
    const json_int_t kinds = dr_json_get_integer(used, path) | search_kind_of(field);
    (void)json_object_set_new(used, path, json_integer(kinds));
}

enum dr_code search_use_field(const struct search_index *x, const char *path, json_t *used,
                              const json_t **out)
{
    bool is_hidden = false;
    *out = search_field(x, path, &is_hidden);
    search_add_kind(used, path, *out);
    FAIL_IF(is_hidden, x->store, DR_INPUT,
            "the mapping has no field %.200s; documents may have it, but no search finds it", path);
    return DR_OK;
}

enum dr_code search_check_used(struct search_store *s, const json_t *used, const json_t *known)
{
    DR_JSON_MEMBERS (path, kinds, used) {
        struct dr_candidates names = {.wanted = path};
        if (json_integer_value(kinds) != 0) {
            continue;
        }
        DR_JSON_MEMBERS (name, field, known) {
            dr_candidates_add(&names, name[0] != '\0' ? name : "_id");
        }
        return dr_fail(s->err, DR_INPUT, "the mapping has no field %.200s%s", path,
                       dr_candidates_text(&names));
    }
    return DR_OK;
}

/* Whether one of the patterns names the field, or an object that contains it. */
static bool is_covered(const json_t *patterns, const char *path)
{
    DR_JSON_EACH (pattern, patterns) {
        const char *text = dr_or_empty(json_string_value(pattern));
        DR_AUTO(free) char *members = dr_asprintf("%s.*", text);
        if (fnmatch(text, path, 0) == 0 || fnmatch(members, path, 0) == 0) {
            return true;
        }
    }
    return false;
}

bool search_is_in_source(const struct search_index *x, const char *path)
{
    const json_t *includes = dr_json_at(x->mappings, "_source/includes");
    if (strcmp(path, "_id") == 0) {
        return true;
    }
    if (search_lacks_source(x) || is_covered(dr_json_at(x->mappings, "_source/excludes"), path)) {
        return false;
    }
    return json_array_size(includes) == 0 || is_covered(includes, path);
}

/* Whether every value that fits the mapping `old` also fits `field`. */
static bool takes_values(const json_t *field, const json_t *old)
{
    if (strcmp(dr_json_text_at(field, "type"), dr_json_text_at(old, "type")) == 0) {
        return dr_is_same_text(dr_json_get_text(field, "format"), dr_json_get_text(old, "format"));
    }
    if (search_has_type(old, SEARCH_OBJECTS)) {
        return search_has_type(field, SEARCH_OBJECTS);
    }
    if (search_has_type(field, SEARCH_TEXTS " keyword wildcard")) {
        return search_kind_of(old) != SEARCH_OTHER || search_has_type(old, "ip boolean");
    }
    return search_has_type(field, "long double") && search_has_type(old, "integer short byte");
}

/* Whether the nearest object above the path that says so refuses new members. */
static bool is_strict(const struct search_index *x, const char *path)
{
    for (size_t len = strlen(path); len-- > 0;) {
        const char *dynamic = dr_json_get_text(json_object_getn(x->fields, path, len), "dynamic");
        if ((len == 0 || path[len] == '.') && dynamic != nullptr) {
            return dr_starts_with(dynamic, "strict");
        }
    }
    return false;
}

const char *search_find_misfit(const struct search_index *x, const json_t *old_fields)
{
    DR_JSON_MEMBERS (path, old, old_fields) {
        const json_t *field = json_object_get(x->fields, path);
        const bool fits = field != nullptr ? takes_values(field, old) : !is_strict(x, path);
        if (!fits && !dr_json_get_flag(old, "is_derived")) {
            return path;
        }
    }
    return nullptr;
}
