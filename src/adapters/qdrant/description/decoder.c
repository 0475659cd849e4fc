/* SPDX-License-Identifier: Apache-2.0 */
/* The decoder for Qdrant's points, which are JSON text. One thread per state. */
#include <ctype.h>
#include <string.h>

#include "archive/rows/decoder.h"

enum { ID, PAYLOAD, VECTOR, SHARD_KEY, COLUMNS, ID_BYTES_MAX = 36 };

static const struct rows_fixed_column columns[COLUMNS] = {
    [ID] = {.name = "id", .type = "json", .logical = DR_LOGICAL_JSON},
    [PAYLOAD] = {.name = "payload", .type = "json", .logical = DR_LOGICAL_JSON},
    [VECTOR] = {.name = "vector", .type = "json", .logical = DR_LOGICAL_JSON},
    [SHARD_KEY] = {.name = "shard_key", .type = "json", .logical = DR_LOGICAL_JSON},
};

static enum dr_code describe(const json_t *schema, const json_t *context, struct dr_arena *a,
                             struct dr_archived_table *out, struct dr_err *err)
{
    const json_t *entry = json_array_get(json_object_get(schema, "tables"), 0);
    const char *database = dr_json_get_text(entry, "schema");
    const char *name = dr_json_get_text(entry, "table");
    if (database == nullptr || name == nullptr) {
        return dr_fail(err, DR_CORRUPT, "the archive does not name the points' collection");
    }
    *out = (struct dr_archived_table){.kind = DR_ARCHIVED_JSON, .engine = "qdrant"};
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

static enum dr_code create(const json_t *filter, struct rows_keys *hints, void **state_out,
                           struct dr_err *err)
{
    static const struct rows_json_layout layout = {columns, COLUMNS, "point", "payload",
                                                   .own_fields = "id shard_key"};
    *state_out = nullptr;
    if (json_object_get(filter, "must") != nullptr ||
        json_object_get(filter, "should") != nullptr ||
        json_object_get(filter, "must_not") != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "filter: archived points are filtered by payload fields, as in "
                       "{\"tenant\": \"acme\"}");
    }
    return rows_json_create(&layout, filter, state_out, err);
}

const struct rows_decoder rows_qdrant_decoder = {
    .encoding = "qdrant-point",
    .describe = describe,
    .add_key = add_key,
    .parse_key = parse_key,
    .create = create,
    .destroy = rows_json_destroy,
    .start = rows_json_start,
    .next = rows_json_next,
};
