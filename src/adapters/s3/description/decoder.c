/* SPDX-License-Identifier: Apache-2.0 */
/* The decoder for objects of S3. A row describes the latest version that has content; the content
 * itself comes back with a restore. One thread per state. */
#include <string.h>

#include "adapters/s3/objects.h"
#include "adapters/s3/objects_private.h"
#include "archive/rows/decoder.h"
#include "data/filter.h"

enum { KEY, BYTES, CONTENT_TYPE, MODIFIED, VERSIONS, HEADERS, TAGS, COLUMNS, ARENA_BYTES = 4096 };

static const struct rows_fixed_column columns[COLUMNS] = {
    [KEY] = {.name = "key", .type = "text", .logical = DR_LOGICAL_TEXT},
    [BYTES] = {.name = "bytes", .type = "bigint", .logical = DR_LOGICAL_INTEGER},
    [CONTENT_TYPE] = {.name = "content_type", .type = "text", .logical = DR_LOGICAL_TEXT},
    [MODIFIED] = {.name = "modified", .type = "text", .logical = DR_LOGICAL_TEXT},
    [VERSIONS] = {.name = "versions", .type = "bigint", .logical = DR_LOGICAL_INTEGER},
    [HEADERS] = {.name = "headers", .type = "json", .logical = DR_LOGICAL_JSON},
    [TAGS] = {.name = "tags", .type = "json", .logical = DR_LOGICAL_JSON},
};

struct state {
    struct dr_arena *arena;
    const struct dr_filter *filter; /* NULL: all objects */
    json_t *history;
    char *headers, *tags;
    struct dr_value row[COLUMNS];
    bool has_row;
};

static enum dr_code describe(const json_t *schema, const json_t *context, struct dr_arena *a,
                             struct dr_archived_table *out, struct dr_err *err)
{
    const json_t *entry = json_array_get(json_object_get(schema, "tables"), 0);
    const char *bucket = dr_json_get_text(entry, "table");
    if (bucket == nullptr) {
        return dr_fail(err, DR_CORRUPT, "the archive does not name the objects' bucket");
    }
    *out = (struct dr_archived_table){.kind = DR_ARCHIVED_OBJECT, .engine = "s3"};
    rows_make_shape("s3", bucket, columns, COLUMNS, a, &out->shape);
    return DR_OK;
}

static bool add_key(const struct dr_archive_item *item, struct dr_str *out)
{
    dr_str_addn(out, item->key_len > 0 ? item->key : "", item->key_len);
    return item->key_len > 0;
}

static enum dr_code parse_key(const char *text, struct rows_keys *keys, struct dr_err *err)
{
    return rows_keys_add(keys, text, strlen(text)) ? DR_OK : dr_fail_nomem(err);
}

static void forget_item(struct state *s)
{
    json_decref(s->history);
    dr_free(s->headers);
    dr_free(s->tags);
    *s = (struct state){.arena = s->arena, .filter = s->filter};
}

static void destroy(void *state)
{
    struct state *s = state;
    if (s != nullptr) {
        forget_item(s);
        dr_arena_destroy(s->arena);
        dr_free(s);
    }
}

static size_t find_column(const char *field)
{
    size_t i = 0;
    while (i < COLUMNS && strcmp(columns[i].name, field) != 0) {
        i++;
    }
    return i;
}

static enum dr_code create(const json_t *filter, struct rows_keys *hints, void **state_out,
                           struct dr_err *err)
{
    struct state *s = dr_calloc(1, sizeof *s);
    *state_out = nullptr;
    s->arena = dr_arena_create(ARENA_BYTES);
    enum dr_code rc =
        filter == nullptr ? DR_OK : dr_filter_parse(filter, s->arena, &s->filter, err);
    for (uint32_t i = 0; rc == DR_OK && s->filter != nullptr && i < s->filter->term_count; i++) {
        if (find_column(s->filter->term[i].field) > VERSIONS) {
            rc = dr_fail(err, DR_INPUT,
                         "filter: objects are filtered by key, bytes, content_type and versions");
        }
    }
    if (rc != DR_OK) {
        destroy(s);
        return rc;
    }
    *state_out = s;
    return DR_OK;
}

static const struct dr_value *give_value(void *arg, const char *field)
{
    const struct state *s = arg;
    return &s->row[find_column(field)];
}

static struct dr_value text_value(const char *text)
{
    return (struct dr_value){.type = text == nullptr ? DR_V_NULL : DR_V_TEXT,
                             .data = text,
                             .len = text == nullptr ? 0 : strlen(text)};
}

static enum dr_code start(void *state, const struct dr_archive_item *item,
                          const struct dr_parts *parts, struct dr_err *err)
{
    struct state *s = state;
    forget_item(s);
    if ((s->history = dr_objects_history(item->value, item->value_len)) == nullptr) {
        return dr_fail(err, DR_CORRUPT, "an archived object is malformed");
    }
    size_t at = json_array_size(s->history) - 1;
    while (at > 0 && dr_json_get_flag(json_array_get(s->history, at), "marker")) {
        at--;
    }
    const json_t *version = json_array_get(s->history, at);
    const json_t *headers = json_object_get(version, "headers"),
                 *tags = json_object_get(version, "tags");
    if ((json_is_object(headers) && (s->headers = dr_json_text(headers)) == nullptr) ||
        (json_is_object(tags) && (s->tags = dr_json_text(tags)) == nullptr)) {
        return dr_fail_text(err);
    }
    s->row[KEY] = (struct dr_value){.type = DR_V_TEXT, .data = item->key, .len = item->key_len};
    s->row[BYTES] = (struct dr_value){.type = DR_V_INT, .i = dr_json_get_integer(version, "bytes")};
    s->row[CONTENT_TYPE] = text_value(dr_json_get_text(headers, "content-type"));
    s->row[MODIFIED] = text_value(dr_json_get_text(version, "modified"));
    s->row[VERSIONS] =
        (struct dr_value){.type = DR_V_INT, .i = (int64_t)json_array_size(s->history)};
    s->row[HEADERS] = text_value(s->headers);
    s->row[TAGS] = text_value(s->tags);
    s->has_row = s->filter == nullptr || dr_filter_match(s->filter, give_value, s);
    return DR_OK;
}

static enum dr_code next(void *state, const struct dr_value **value_out, struct dr_err *err)
{
    struct state *s = state;
    *value_out = s->has_row ? s->row : nullptr;
    s->has_row = false;
    return DR_OK;
}

static void add_parts(const struct dr_archive_item *item, struct dr_str *out)
{
    DR_AUTO(json) json_t *history = dr_objects_history(item->value, item->value_len);
    DR_JSON_EACH (version, history) {
        const uint64_t bytes = dr_json_get_count(version, "bytes");
        const struct dr_rows_span span = {dr_json_get_count(version, "first_part"),
                                          (bytes + OBJECTS_PART_BYTES - 1) / OBJECTS_PART_BYTES};
        if (json_object_get(version, "first_part") != nullptr) {
            dr_str_addn(out, &span, sizeof span);
        }
    }
}

const struct rows_decoder rows_objects_decoder = {
    .add_parts = add_parts,
    .encoding = DR_OBJECTS_ENCODING,
    .describe = describe,
    .add_key = add_key,
    .parse_key = parse_key,
    .create = create,
    .destroy = destroy,
    .start = start,
    .next = next,
};
