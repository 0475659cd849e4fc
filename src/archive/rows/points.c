/* SPDX-License-Identifier: Apache-2.0 */
/* The decoder for Qdrant's points, which are JSON text. One thread per state.
 *
 * A filter's field is "id", "shard_key", or a dotted path in the payload. A list matches if one of
 * its elements does, as in Qdrant. */
#include <ctype.h>
#include <string.h>

#include "archive/rows/decoders_private.h"
#include "base/json_scan.h"
#include "base/words.h"
#include "data/filter.h"

enum {
    ID,
    PAYLOAD,
    VECTOR,
    SHARD_KEY,
    COLUMNS,
    ARENA_BYTES = 4096,
    ID_BYTES_MAX = 36,
    DEPTH_MAX = 160
};

static const struct rows_fixed_column columns[COLUMNS] = {
    [ID] = {.name = "id", .type = "json", .logical = DR_LOGICAL_JSON},
    [PAYLOAD] = {.name = "payload", .type = "json", .logical = DR_LOGICAL_JSON},
    [VECTOR] = {.name = "vector", .type = "json", .logical = DR_LOGICAL_JSON},
    [SHARD_KEY] = {.name = "shard_key", .type = "json", .logical = DR_LOGICAL_JSON},
};

struct state {
    struct dr_arena *arena;
    const struct dr_filter *filter; /* NULL: all points */
    struct dr_value row[COLUMNS];
    bool has_row;
};

static enum dr_code describe(const json_t *schema, const json_t *context, struct dr_arena *a,
                             struct dr_archived_table *out, struct dr_err *err)
{
    const json_t *entry = json_array_get(json_object_get(schema, "tables"), 0);
    const char *database = dr_json_get_text(entry, "schema");
    const char *name = dr_json_get_text(entry, "table");
    if (database == NULL || name == NULL) {
        return dr_fail(err, DR_CORRUPT, "the archive does not name the points' collection");
    }
    *out = (struct dr_archived_table){.kind = DR_ARCHIVED_POINT, .engine = "qdrant"};
    rows_make_shape(database, name, columns, COLUMNS, a, &out->shape);
    return DR_OK;
}

/* The digits and letters of an id, in lower case. Returns their number; 0 if it cannot be an id. */
static size_t make_canonical(const char *text, size_t bytes, char id[ID_BYTES_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < bytes; i++) {
        if (isxdigit((unsigned char)text[i]) && count < ID_BYTES_MAX) {
            id[count++] = (char)tolower((unsigned char)text[i]);
        } else if (text[i] != '"' && (text[i] != '-' || count == 0)) {
            return 0;
        }
    }
    return count;
}

static bool add_key(const struct dr_archive_item *item, struct dr_str *out)
{
    char id[ID_BYTES_MAX];
    const size_t bytes = make_canonical(item->key, item->key_len, id);
    dr_str_addn(out, id, bytes);
    return bytes > 0;
}

static enum dr_code parse_key(const char *text, struct rows_keys *keys, struct dr_err *err)
{
    char id[ID_BYTES_MAX];
    const size_t bytes = make_canonical(text, strlen(text), id);
    if (bytes == 0) {
        return dr_fail(err, DR_INPUT, "\"%.64s\" is not a point's id; write a number or a UUID",
                       text);
    }
    return rows_keys_add(keys, id, bytes) ? DR_OK : dr_fail_nomem(err);
}

static void destroy(void *state)
{
    struct state *s = state;
    if (s != NULL) {
        dr_arena_destroy(s->arena);
        dr_free(s);
    }
}

static enum dr_code create(const json_t *filter, struct rows_keys *hints, void **state_out,
                           struct dr_err *err)
{
    struct state *s = dr_calloc(1, sizeof *s);
    *state_out = NULL;
    s->arena = dr_arena_create(ARENA_BYTES);
    enum dr_code rc = DR_OK;
    if (json_object_get(filter, "must") != NULL || json_object_get(filter, "should") != NULL ||
        json_object_get(filter, "must_not") != NULL) {
        rc = dr_fail(err, DR_INPUT,
                     "filter: archived points are filtered by payload fields, as in "
                     "{\"tenant\": \"acme\"}");
    }
    if (rc == DR_OK && filter != NULL) {
        rc = dr_filter_parse(filter, s->arena, &s->filter, err);
    }
    if (rc != DR_OK) {
        destroy(s);
        return rc;
    }
    *state_out = s;
    return DR_OK;
}

/* ---- matching ---- */

struct search {
    struct dr_filter one; /* a single term; "ne" is asked as "eq" */
    bool has_value, has_hit;
};

static const struct dr_value *give_value(void *arg, const char *field)
{
    return arg;
}

static void note_scalar(struct search *s, struct dr_json_span text)
{
    json_t *json = json_loadb(text.at, text.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    struct dr_value value = {.type = DR_V_INT,
                             .i = json_is_true(json) ? 1 : json_integer_value(json)};
    if (json_is_string(json)) {
        value = (struct dr_value){
            .type = DR_V_TEXT, .data = json_string_value(json), .len = json_string_length(json)};
    } else if (json_is_real(json)) {
        value = (struct dr_value){.type = DR_V_REAL, .r = json_real_value(json)};
    } else if (json == NULL) { /* an integer above 2^63 */
        value = (struct dr_value){.type = DR_V_TEXT, .data = text.at, .len = text.len};
    }
    const struct dr_term *t = s->one.term;
    const bool is_alike =
        t->op == DR_F_IN ||
        (t->value_count > 0 && (t->value->type == DR_V_TEXT) == (value.type == DR_V_TEXT));
    s->has_hit = s->has_hit || (is_alike && dr_filter_match(&s->one, give_value, &value));
    json_decref(json);
}

static void search_path(struct search *s, struct dr_json_span value, const char *path, int depth)
{
    const size_t bytes = strcspn(path, ".");
    struct dr_json_span name, inner;
    if (value.at == NULL || depth > DEPTH_MAX || dr_json_span_is(value, "null")) {
        return;
    }
    if (value.at[0] != '[' && path[0] == '\0') {
        s->has_value = true;
        if (value.at[0] != '{') {
            note_scalar(s, value);
        }
        return;
    }
    while (dr_json_scan_next(&value, &name, &inner)) {
        if (name.at == NULL) {
            search_path(s, inner, path, depth + 1);
        } else if (dr_json_span_equals(name, (struct dr_json_span){path, bytes})) {
            search_path(s, inner, path + bytes + (path[bytes] == '.'), depth + 1);
        }
    }
}

static bool holds(const struct dr_term *t, struct dr_json_span point)
{
    const bool is_own = strcmp(t->field, "id") == 0 || strcmp(t->field, "shard_key") == 0 ||
                        dr_starts_with(t->field, "payload.");
    struct search s = {.one = {.term_count = 1, .term = {*t}}};
    s.one.term[0].op = t->op == DR_F_NE ? DR_F_EQ : t->op;
    search_path(&s, is_own ? point : dr_json_scan_member(point, "payload"), t->field, 0);
    if (t->op == DR_F_IS_NULL || t->op == DR_F_NOT_NULL) {
        return s.has_value == (t->op == DR_F_NOT_NULL);
    }
    return s.has_value && s.has_hit != (t->op == DR_F_NE);
}

static enum dr_code start(void *state, const struct dr_archive_item *item,
                          const struct dr_parts *parts, struct dr_err *err)
{
    struct state *s = state;
    const struct dr_json_span point = dr_json_scan_value(item->value, item->value_len);
    for (size_t i = 0; i < COLUMNS; i++) {
        const struct dr_json_span text = dr_json_scan_member(point, columns[i].name);
        const bool is_null = text.at == NULL || dr_json_span_is(text, "null");
        s->row[i] = (struct dr_value){.type = is_null ? DR_V_NULL : DR_V_TEXT,
                                      .data = text.at,
                                      .len = is_null ? 0 : text.len};
    }
    s->has_row = s->row[ID].type != DR_V_NULL;
    if (!s->has_row) {
        return dr_fail(err, DR_CORRUPT, "an archived point is malformed");
    }
    for (uint32_t i = 0; s->has_row && s->filter != NULL && i < s->filter->term_count; i++) {
        s->has_row = holds(&s->filter->term[i], point);
    }
    return DR_OK;
}

static enum dr_code next(void *state, const struct dr_value **value_out, struct dr_err *err)
{
    struct state *s = state;
    *value_out = s->has_row ? s->row : NULL;
    s->has_row = false;
    return DR_OK;
}

const struct rows_decoder rows_qdrant_decoder = {
    .encoding = "qdrant-point",
    .url_prefix = "http",
    .describe = describe,
    .add_key = add_key,
    .parse_key = parse_key,
    .create = create,
    .destroy = destroy,
    .start = start,
    .next = next,
};
