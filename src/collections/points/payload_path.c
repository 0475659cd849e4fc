/* SPDX-License-Identifier: Apache-2.0 */
/* Qdrant's paths into a payload: a.b, a[0].b, a[].b and "a.b".c. Pure. */
#include <stdlib.h>
#include <string.h>

#include "collections/points/points.h"

constexpr int INDEX_DIGITS_MAX = 9;

/* These two return the text after the step, or NULL if it is malformed. */
static const char *read_name(const char *text, struct path_step *out)
{
    bool is_quoted = *text == '"';
    *out = (struct path_step){.kind = PATH_NAME, .name = text + is_quoted};
    out->length = strcspn(out->name, is_quoted ? "\"" : ".[]\"");
    const char *end = out->name + out->length;
    if (is_quoted) {
        return *end == '"' ? end + 1 : nullptr;
    }
    return out->length > 0 ? end : nullptr;
}

static const char *read_index(const char *text, struct path_step *out)
{
    size_t digits = strspn(text, "0123456789");
    *out = (struct path_step){.kind = digits == 0 ? PATH_ALL : PATH_INDEX,
                              .index = strtoul(text, nullptr, 10)};
    return digits <= INDEX_DIGITS_MAX && text[digits] == ']' ? text + digits + 1 : nullptr;
}

enum dr_code dr_payload_path_parse(const char *text, struct payload_path *out, struct dr_err *err)
{
    size_t count = 1;
    const char *at = text == nullptr ? nullptr : read_name(text, &out->step[0]);
    for (; at != nullptr && (*at == '.' || *at == '[') && count < PATH_STEPS_MAX; count++) {
        at = *at == '.' ? read_name(at + 1, &out->step[count])
                        : read_index(at + 1, &out->step[count]);
    }
    out->step[count].kind = PATH_END;
    if (at == nullptr || *at != '\0') {
        return dr_fail(
            err, DR_INPUT,
            "a payload key is a path of up to %d steps, such as a.b, a[0].b, a[].b or \"a.b\"",
            PATH_STEPS_MAX);
    }
    return DR_OK;
}

static bool selects(const struct path_step *step, size_t index)
{
    return step->kind == PATH_ALL || (step->kind == PATH_INDEX && step->index == index);
}

/* NOLINTBEGIN(misc-no-recursion): at most PATH_STEPS_MAX deep */

json_t *dr_payload_set(json_t *value, const struct path_step *step, json_t *fields,
                       bool is_overwrite)
{
    int failed = 0;
    if (step->kind == PATH_END) {
        value = json_is_object(value) && !is_overwrite ? json_incref(value) : json_object();
        failed = json_object_update(value, fields);
    } else if (step->kind == PATH_NAME) {
        value = json_is_object(value) ? json_incref(value) : json_object();
        json_t *inner = json_object_getn(value, step->name, step->length);
        failed = json_object_setn_new(value, step->name, step->length,
                                      dr_payload_set(inner, step + 1, fields, is_overwrite));
    } else {
        value = json_is_array(value) ? json_incref(value) : json_array();
        for (size_t i = 0; failed == 0 && i < json_array_size(value); i++) {
            if (selects(step, i)) {
                failed = json_array_set_new(
                    value, i,
                    dr_payload_set(json_array_get(value, i), step + 1, fields, is_overwrite));
            }
        }
    }
    if (failed != 0) {
        json_decref(value);
        return nullptr;
    }
    return value;
}

size_t dr_payload_count(const json_t *value, const struct path_step *step)
{
    size_t count = step->kind == PATH_END;
    if (step->kind == PATH_NAME) {
        return dr_payload_count(json_object_getn(value, step->name, step->length), step + 1);
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        count += selects(step, i) ? dr_payload_count(json_array_get(value, i), step + 1) : 0;
    }
    return count;
}

void dr_payload_delete(json_t *value, const struct path_step *step)
{
    bool is_last = step[1].kind == PATH_END;
    if (step->kind == PATH_NAME && is_last) {
        (void)json_object_deln(value, step->name, step->length);
    } else if (step->kind == PATH_NAME) {
        dr_payload_delete(json_object_getn(value, step->name, step->length), step + 1);
    } else if (step->kind == PATH_ALL && is_last) {
        (void)json_array_clear(value);
    }
    for (size_t i = 0; !is_last && i < json_array_size(value); i++) {
        if (selects(step, i)) {
            dr_payload_delete(json_array_get(value, i), step + 1);
        }
    }
}

/* Returns `kept` (may be NULL) with what the path selects of `value` added, as a new reference. */
static json_t *keep(json_t *kept, json_t *value, const struct path_step *step)
{
    int failed = 0;
    if (step->kind == PATH_END || (!json_is_object(value) && !json_is_array(value))) {
        return json_incref(value);
    }
    if (json_incref(kept) == nullptr) {
        kept = json_is_array(value) ? json_array() : json_object();
    }
    json_t *inner =
        step->kind == PATH_NAME ? json_object_getn(value, step->name, step->length) : nullptr;
    if (inner != nullptr) {
        failed = json_object_setn_new(
            kept, step->name, step->length,
            keep(json_object_getn(kept, step->name, step->length), inner, step + 1));
    }
    for (size_t i = 0; failed == 0 && step->kind == PATH_ALL && i < json_array_size(value); i++) {
        inner = keep(json_array_get(kept, i), json_array_get(value, i), step + 1);
        failed = i < json_array_size(kept) ? json_array_set_new(kept, i, inner)
                                           : json_array_append_new(kept, inner);
    }
    if (failed != 0) {
        json_decref(kept);
        return nullptr;
    }
    return kept;
}

/* NOLINTEND(misc-no-recursion) */

/* A key that is the name of a top-level field selects that field, whatever characters it has. */
static bool read_selector(const json_t *payload, const json_t *key, struct payload_path *out)
{
    const char *text = json_string_value(key);
    if (text == nullptr || json_object_get(payload, text) == nullptr) {
        return dr_payload_path_parse(text, out, nullptr) == DR_OK;
    }
    out->step[0] = (struct path_step){.kind = PATH_NAME, .name = text, .length = strlen(text)};
    out->step[1].kind = PATH_END;
    return true;
}

json_t *dr_payload_select(json_t *payload, const json_t *include, const json_t *exclude)
{
    struct payload_path path = {};
    json_t *kept = include == nullptr ? json_incref(payload) : json_object();
    for (size_t i = 0; kept != nullptr && i < json_array_size(include); i++) {
        if (read_selector(payload, json_array_get(include, i), &path)) {
            json_t *more = keep(kept, payload, path.step);
            json_decref(kept);
            kept = more;
        }
    }
    for (size_t i = 0; i < json_array_size(exclude); i++) {
        if (read_selector(kept, json_array_get(exclude, i), &path)) {
            dr_payload_delete(kept, path.step);
        }
    }
    return kept;
}
