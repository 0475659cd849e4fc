/* SPDX-License-Identifier: Apache-2.0 */
/* Reads which names a job selects. Pure. */
#include <stdlib.h>
#include <string.h>

#include "adapters/s3/objects_private.h"
#include "base/words.h"

bool objects_has_dot_part(const char *name)
{
    for (const char *at = name;; at++) {
        const size_t bytes = strcspn(at, "/");
        if (bytes > 0 && bytes <= 2 && strspn(at, ".") == bytes) {
            return true;
        }
        if (*(at += bytes) == '\0') {
            return false;
        }
    }
}

bool objects_is_selected(const struct objects_store *s, const char *name, dr_wall_ms changed_at)
{
    const struct dr_objects_selection *chosen = &s->selection;
    return (chosen->spared == nullptr || !dr_starts_with(name, chosen->spared)) &&
           (!chosen->has_age || (changed_at > 0 && changed_at < chosen->before));
}

bool objects_is_held(const struct objects_store *s, const char *name)
{
    return dr_legal_has_holds(s->holds) && dr_legal_has_key(s->holds, nullptr, name, strlen(name));
}

static const char *find_fault(const json_t *json, bool is_prefix)
{
    const char *text = json_string_value(json);
    if (text == nullptr || strlen(text) != json_string_length(json)) {
        return "must be a string";
    }
    if (text[strspn(text, is_prefix ? "/" : "")] == '\0') {
        return is_prefix ? "is empty, and would select the whole bucket" : "is empty";
    }
    if (strlen(text) > DR_S3_KEY_BYTES_MAX) {
        return "is longer than 1,024 bytes";
    }
    if (dr_starts_with(text, "s3://")) {
        return "must be a name inside the bucket, without s3://BUCKET/";
    }
    return objects_has_dot_part(text) ? "has \".\" or \"..\" between slashes" : nullptr;
}

static enum dr_code add_entries(const json_t *spec, const char *key, struct dr_arena *arena,
                                struct dr_objects_selection *out, struct dr_err *err)
{
    const json_t *list = json_object_get(spec, key);
    const bool is_prefix = strcmp(key, "prefixes") == 0;
    if (list != nullptr && json_array_size(list) == 0) {
        return dr_fail(err, DR_INPUT, "‹%s› must be a list with at least one entry", key);
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *fault = find_fault(json_array_get(list, i), is_prefix);
        const char *text = json_string_value(json_array_get(list, i));
        if (fault != nullptr) {
            return dr_fail(err, DR_INPUT, "‹%s›: entry %zu %s", key, i + 1, fault);
        }
        text = dr_arena_printf(arena, "%s%s", text,
                               is_prefix && text[strlen(text) - 1] != '/' ? "/" : "");
        out->entry[out->count++] = (struct dr_objects_entry){text, is_prefix};
    }
    return DR_OK;
}

static int compare_entries(const void *a, const void *b)
{
    const struct dr_objects_entry *x = a, *y = b;
    const int order = strcmp(x->text, y->text);
    return order != 0 ? order : y->is_prefix - x->is_prefix;
}

/* What an entry covers follows it directly. */
static void drop_covered(struct dr_objects_selection *s)
{
    size_t kept = 1;
    qsort(s->entry, s->count, sizeof *s->entry, compare_entries);
    for (size_t i = 1; i < s->count; i++) {
        const struct dr_objects_entry *last = &s->entry[kept - 1];
        const char *text = s->entry[i].text;
        if (last->is_prefix ? !dr_starts_with(text, last->text) : strcmp(text, last->text) != 0) {
            s->entry[kept++] = s->entry[i];
        }
    }
    s->count = kept;
}

enum dr_code dr_objects_select(const json_t *spec, struct dr_arena *arena,
                               struct dr_objects_selection *out, struct dr_err *err)
{
    const json_t *before = json_object_get(spec, "before_ms");
    const char *spared = dr_json_get_text(spec, "spared"),
               *endpoint = dr_json_get_text(spec, "planned_on");
    const size_t room = dr_json_get_length(spec, "keys") + dr_json_get_length(spec, "prefixes") + 1;
    *out = (struct dr_objects_selection){.entry = dr_arena_array(arena, room, sizeof *out->entry),
                                         .has_age = before != nullptr,
                                         .before = json_integer_value(before)};
    if (endpoint != nullptr) {
        out->endpoint = dr_arena_strdup(arena, endpoint);
    }
    if (spared != nullptr) {
        out->spared = dr_arena_strdup(arena, spared);
    }
    DR_TRY(add_entries(spec, "keys", arena, out, err));
    DR_TRY(add_entries(spec, "prefixes", arena, out, err));
    if (out->count == 0) {
        out->entry[out->count++] = (struct dr_objects_entry){"", true};
    }
    drop_covered(out);
    return DR_OK;
}
