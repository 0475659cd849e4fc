/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and checks the keys of a cold tier. Pure. */
#include "archive/tier/settings.h"

#include <string.h>
#include <strings.h>

#include "archive/remote/remote.h"
#include "base/words.h"
#include "data/age.h"

constexpr int OMITTED_MAX = 2000;
constexpr size_t NAME_BYTES_MAX = 512;

/* ---- places ---- */

/* Leaves out empty and "." parts. A ".." could lead out of an allowed place. */
static enum dr_code copy_path(const char *path, char *out, struct dr_err *err)
{
    while (*path != '\0') {
        path += strspn(path, "/");
        const size_t bytes = strcspn(path, "/");
        if (bytes == 2 && dr_starts_with(path, "..")) {
            return dr_fail(err, DR_INPUT, "the place must not contain \"..\"; give its full path");
        }
        if (bytes > 1 || (bytes == 1 && path[0] != '.')) {
            *out++ = '/';
            out = mempcpy(out, path, bytes);
        }
        path += bytes;
    }
    *out = '\0';
    return DR_OK;
}

static bool has_control_character(const char *text)
{
    while ((unsigned char)*text >= ' ') {
        text++;
    }
    return *text != '\0';
}

enum dr_code dr_tier_parse_place(const char *text, char out[DR_TIER_PLACE_BYTES],
                                 struct dr_err *err)
{
    char url[DR_REMOTE_URL_BYTES];
    if (strlen(text) >= DR_TIER_PLACE_BYTES || has_control_character(text)) {
        return dr_fail(err, DR_INPUT,
                       "the place must have fewer than %d bytes, and no control characters",
                       DR_TIER_PLACE_BYTES);
    }
    if (dr_remote_is_url(text)) {
        DR_TRY(dr_remote_parse_url(text, url, err));
        const size_t bucket_bytes = strlen("s3://") + strcspn(url + strlen("s3://"), "/");
        return copy_path(url + bucket_bytes, mempcpy(out, url, bucket_bytes), err);
    }
    if (text[0] != '/') {
        return dr_fail(err, DR_INPUT, "expected the full path of a folder, or s3://bucket/prefix");
    }
    out[0] = '\0';
    DR_TRY(copy_path(text, out, err));
    return out[0] != '\0' ? DR_OK : dr_fail(err, DR_INPUT, "the place must not be /");
}

bool dr_tier_is_within(const char *place, const char *allowed)
{
    const size_t bytes = strlen(allowed);
    return strncmp(place, allowed, bytes) == 0 && (place[bytes] == '\0' || place[bytes] == '/');
}

/* ---- keys ---- */

static const char *read_text(struct dr_jr *jr, const char *key, struct dr_arena *a)
{
    const char *text = nullptr;
    return dr_jr_string(jr, key, false, &text) ? dr_arena_strdup(a, text) : nullptr;
}

static bool is_name(const char *text)
{
    return text != nullptr && text[0] != '\0' && strlen(text) <= NAME_BYTES_MAX;
}

static enum dr_code check_values(const struct dr_tier_settings *s, const char *path,
                                 struct dr_err *err)
{
    if (s->by != nullptr && !dr_tier_parse_unit(s->by, &(enum dr_tier_unit){})) {
        return dr_fail(err, DR_INPUT, "%s.tier_by: expected day, month, year or none", path);
    }
    if (s->keep != nullptr && !dr_age_parse_span(s->keep, &(struct dr_age_span){})) {
        return dr_fail(err, DR_INPUT, "%s.tier_keep: expected an age such as 7y, or forever", path);
    }
    if (s->column != nullptr && !is_name(s->column)) {
        return dr_fail(err, DR_INPUT, "%s.tier_column: expected the name of a column", path);
    }
    DR_JSON_EACH (name, s->omitted) {
        if (!is_name(json_string_value(name))) {
            return dr_fail(err, DR_INPUT, "%s.tier_omit: expected the names of columns", path);
        }
    }
    for (uint32_t k = 0; k < s->masks.count; k++) {
        const struct dr_mask *m = &s->masks.mask[k];
        if (m->kind != DR_MASK_NULL && m->kind != DR_MASK_TEXT && !dr_mask_makes_token(m)) {
            return dr_fail(err, DR_INPUT, "%s.tier_mask.%s: expected null, text, hash or random",
                           path, m->name);
        }
    }
    return DR_OK;
}

static enum dr_code refuse_without_place(const struct dr_jr *jr, struct dr_err *err)
{
    DR_JSON_MEMBERS (key, value, jr->object) {
        if (dr_is_listed(key, DR_TIER_KEYS)) {
            return dr_fail(err, DR_INPUT, "%s.%s: needs ‹tier_to›", jr->path, key);
        }
    }
    return DR_OK;
}

enum dr_code dr_tier_read_settings(struct dr_jr *jr, struct dr_arena *a,
                                   struct dr_tier_settings **out, struct dr_err *err)
{
    char place[DR_TIER_PLACE_BYTES];
    struct dr_tier_settings s = {};

    *out = nullptr;
    s.place = read_text(jr, "tier_to", a);
    s.by = read_text(jr, "tier_by", a);
    s.column = read_text(jr, "tier_column", a);
    s.keep = read_text(jr, "tier_keep", a);
    (void)dr_jr_array(jr, "tier_omit", false, OMITTED_MAX, &s.omitted);
    (void)dr_jr_object(jr, "tier_mask", false, &s.mask_rules);
    DR_TRY(jr->rc);
    if (s.place == nullptr) {
        return refuse_without_place(jr, err);
    }
    if (dr_tier_parse_place(s.place, place, err) != DR_OK) {
        dr_wrap(err, "%s.tier_to", jr->path);
        return DR_INPUT;
    }
    s.place = dr_arena_strdup(a, place);
    if (s.mask_rules != nullptr) {
        DR_TRY(dr_masks_parse(s.mask_rules, dr_arena_printf(a, "%s.tier_mask", jr->path), a,
                              &s.masks, err));
    }
    DR_TRY(check_values(&s, jr->path, err));
    *out = dr_arena_memdup(a, &s, sizeof s);
    return DR_OK;
}

json_t *dr_tier_copy_keys(const json_t *job)
{
    json_t *keys = json_object();
    DR_JSON_MEMBERS (key, value, job) {
        if (dr_is_listed(key, DR_TIER_KEYS)) {
            (void)json_object_set(keys, key, value);
        }
    }
    return keys;
}

/* ---- columns ---- */

bool dr_tier_names_column(const char *name, const char *table, const char *column)
{
    const size_t bytes = strlen(table);
    return strcasecmp(name, column) == 0 ||
           (strncasecmp(name, table, bytes) == 0 && name[bytes] == '.' &&
            strcasecmp(name + bytes + 1, column) == 0);
}

bool dr_tier_omits(const struct dr_tier_settings *s, const char *table, const char *column)
{
    DR_JSON_EACH (name, s->omitted) {
        if (dr_tier_names_column(json_string_value(name), table, column)) {
            return true;
        }
    }
    return false;
}

const struct dr_mask *dr_tier_mask_of(const struct dr_tier_settings *s, const char *table,
                                      const char *column)
{
    const struct dr_mask *found = nullptr;
    for (uint32_t i = 0; i < s->masks.count; i++) {
        const struct dr_mask *m = &s->masks.mask[i];
        const bool is_closer = found == nullptr || strlen(m->name) > strlen(found->name);
        if (is_closer && dr_tier_names_column(m->name, table, column)) {
            found = m;
        }
    }
    return found;
}
