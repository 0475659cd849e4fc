/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the form of a filter, and lists its fields. The server checks the values. Pure. */
#include "adapters/qdrant/filter.h"

#include <string.h>

#include "adapters/qdrant/qdrant_private.h"
#include "base/mem.h"

static const char example[] =
    "{\"must\": [{\"key\": \"tenant\", \"match\": {\"value\": \"acme\"}}]}";
static const char clauses[] = "must, should, must_not, min_should";

struct walk {
    const char *path;
    const char *prefix; /* of the keys, inside a nested condition */
    struct dr_set *fields;
    struct dr_err *err;
};

static bool is_listed(const char *word, const char *list)
{
    for (const char *at = list; *at != '\0'; at += strspn(at, ", ")) {
        const size_t bytes = strcspn(at, ",");
        if (bytes == strlen(word) && memcmp(at, word, bytes) == 0) {
            return true;
        }
        at += bytes;
    }
    return false;
}

/* The object has `least` to `most` members, all from `names`. */
static enum dr_code check_members(const struct walk *w, const json_t *object, const char *what,
                                  const char *names, size_t least, size_t most)
{
    size_t count = 0;
    DR_JSON_MEMBERS (name, value, object) {
        if (!json_is_null(value) && !is_listed(name, names)) {
            return dr_fail(w->err, DR_INPUT,
                           "%s: %s has no member \"%.64s\", only %s; write it like %s", w->path,
                           what, name, names, example);
        }
        count += !json_is_null(value);
    }
    return count >= least && count <= most
               ? DR_OK
               : dr_fail(w->err, DR_INPUT, "%s: %s must be an object with %s of: %s", w->path, what,
                         most == 1    ? "one"
                         : least == 1 ? "one or more"
                                      : "two",
                         names);
}

static enum dr_code note_field(const struct walk *w, const json_t *holder)
{
    const char *key = json_string_value(dr_json_get_present(holder, "key"));
    if (key == nullptr || key[0] == '\0') {
        return dr_fail(w->err, DR_INPUT, "%s: \"key\" must be the name of a payload field",
                       w->path);
    }
    DR_AUTO(free) char *whole = dr_asprintf("%s%s", w->prefix, key);
    if (w->fields != nullptr) {
        (void)dr_set_add_text(w->fields, whole);
    }
    return DR_OK;
}

static enum dr_code check_match(const struct walk *w, const json_t *match)
{
    static const char *const widening[] = {"except", "text", "text_any", "phrase", "prefix"};
    for (size_t i = 0; i < sizeof widening / sizeof widening[0]; i++) {
        const json_t *value = dr_json_get_present(match, widening[i]);
        if (value != nullptr && json_array_size(value) == 0 && json_string_length(value) == 0) {
            return dr_fail(w->err, DR_INPUT, "%s: an empty \"%s\" would match every value", w->path,
                           widening[i]);
        }
    }
    return check_members(w, match, "\"match\"",
                         "value, any, except, text, text_any, phrase, prefix", 1, 1);
}

/* Two tests in one condition mean "or" to Qdrant, which nobody expects. */
static enum dr_code check_field(const struct walk *w, const json_t *c)
{
    const json_t *range = dr_json_get_present(
        c, dr_json_get_present(c, "range") != nullptr ? "range" : "values_count");
    DR_TRY(check_members(w, c, "a condition on a field",
                         "key, match, range, values_count, geo_bounding_box, "
                         "geo_radius, geo_polygon, is_empty, is_null",
                         2, 2));
    if (range != nullptr) {
        DR_TRY(check_members(w, range, "a range", "lt, lte, gt, gte", 1, 4));
    }
    if (dr_json_get_present(c, "match") != nullptr) {
        DR_TRY(check_match(w, dr_json_get_present(c, "match")));
    }
    return note_field(w, c);
}

static enum dr_code check_filter(const struct walk *w, const json_t *filter);

static enum dr_code check_nested(const struct walk *w, const json_t *nested)
{
    const char *key = json_string_value(dr_json_get_present(nested, "key"));
    DR_TRY(check_members(w, nested, "\"nested\"", "key, filter", 2, 2));
    if (key == nullptr) {
        return note_field(w, nested);
    }
    const bool has_brackets = strlen(key) > 2 && strcmp(key + strlen(key) - 2, "[]") == 0;
    DR_AUTO(free) char *prefix = dr_asprintf("%s%s%s.", w->prefix, key, has_brackets ? "" : "[]");
    const struct walk inner = {w->path, prefix, w->fields, w->err};
    return check_filter(&inner, dr_json_get_present(nested, "filter"));
}

static enum dr_code check_condition(const struct walk *w, const json_t *c)
{
    const json_t *test = dr_json_get_present(
        c, dr_json_get_present(c, "is_empty") != nullptr ? "is_empty" : "is_null");
    if (dr_json_get_present(c, "key") != nullptr) {
        return check_field(w, c);
    }
    if (test == nullptr && dr_json_get_present(c, "nested") == nullptr &&
        dr_json_get_present(c, "has_id") == nullptr &&
        dr_json_get_present(c, "has_vector") == nullptr &&
        dr_json_get_present(c, "slice") == nullptr) {
        return check_filter(w, c);
    }
    DR_TRY(check_members(w, c, "a condition without \"key\"",
                         "has_id, has_vector, is_empty, is_null, nested, slice", 1, 1));
    if (test != nullptr) {
        DR_TRY(note_field(w, test));
    }
    return dr_json_get_present(c, "nested") != nullptr
               ? check_nested(w, dr_json_get_present(c, "nested"))
               : DR_OK;
}

static enum dr_code check_list(const struct walk *w, const char *clause, const json_t *list)
{
    if (json_is_object(list)) {
        return check_condition(w, list);
    }
    if (!(json_array_size(list) > 0)) {
        return dr_fail(w->err, DR_INPUT,
                       "%s: \"%s\" needs one or more conditions; an empty list would "
                       "match every point",
                       w->path, clause);
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        DR_TRY(check_condition(w, json_array_get(list, i)));
    }
    return DR_OK;
}

static enum dr_code check_filter(const struct walk *w, const json_t *filter)
{
    static const char *const lists[] = {"must", "should", "must_not"};
    const json_t *some = dr_json_get_present(filter, "min_should");
    DR_TRY(check_members(w, filter, "a filter", clauses, 1, 4));
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        if (dr_json_get_present(filter, lists[i]) != nullptr) {
            DR_TRY(check_list(w, lists[i], dr_json_get_present(filter, lists[i])));
        }
    }
    if (some == nullptr) {
        return DR_OK;
    }
    DR_TRY(check_members(w, some, "\"min_should\"", "conditions, min_count", 2, 2));
    if (json_integer_value(dr_json_get_present(some, "min_count")) < 1) {
        return dr_fail(w->err, DR_INPUT, "%s: \"min_count\" must be 1 or more", w->path);
    }
    return check_list(w, "conditions", dr_json_get_present(some, "conditions"));
}

enum dr_code dr_qdrant_filter_check(const json_t *filter, const char *path, struct dr_set *fields,
                                    struct dr_err *err)
{
    return check_filter(&(struct walk){path, "", fields, err}, filter);
}

/* As strict mode counts: every condition that holds no others. */
static uint64_t count_conditions(struct dr_json_span part)
{
    static const char *const holders[] = {"must",       "should", "must_not", "min_should",
                                          "conditions", "nested", "filter"};
    uint64_t count = 0;
    if (part.at == nullptr || part.at[0] != '{') {
        for (struct dr_json_span one; dr_json_scan_next(&part, nullptr, &one);) {
            count += count_conditions(one);
        }
        return count;
    }
    for (size_t i = 0; i < sizeof holders / sizeof holders[0]; i++) {
        count += count_conditions(dr_json_scan_member(part, holders[i]));
    }
    return count > 0 ? count : 1;
}

bool qdrant_is_filter_full(struct dr_json_span filter, struct qdrant_limits limits)
{
    return limits.conditions > 0 && count_conditions(filter) >= limits.conditions;
}
