/* SPDX-License-Identifier: Apache-2.0 */
/* Small readers of replies: one field by its dotted path, with an answer for "not there". */
#include <netdb.h>

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/documents/documents.h"

static bool find(const bson_t *doc, const char *path, bson_iter_t *out)
{
    bson_iter_t it;
    return bson_iter_init(&it, doc) && bson_iter_find_descendant(&it, path, out);
}

const char *mongodb_text(const bson_t *doc, const char *path)
{
    bson_iter_t it;
    return find(doc, path, &it) && BSON_ITER_HOLDS_UTF8(&it) ? bson_iter_utf8(&it, nullptr) : "";
}

bool mongodb_is_true(const bson_t *doc, const char *path)
{
    bson_iter_t it;
    return find(doc, path, &it) && bson_iter_as_bool(&it);
}

bool mongodb_number(const bson_t *doc, const char *path, double *out)
{
    bson_iter_t it;
    if (!find(doc, path, &it) || !(BSON_ITER_HOLDS_NUMBER(&it) || BSON_ITER_HOLDS_BOOL(&it))) {
        return false;
    }
    *out = bson_iter_as_double(&it);
    return true;
}

bool mongodb_document(const bson_t *doc, const char *path, bson_t *out)
{
    bson_iter_t it;
    uint32_t bytes = 0;
    const uint8_t *data = nullptr;
    if (!find(doc, path, &it)) {
        return false;
    }
    if (BSON_ITER_HOLDS_DOCUMENT(&it)) {
        bson_iter_document(&it, &bytes, &data);
    } else if (BSON_ITER_HOLDS_ARRAY(&it)) {
        bson_iter_array(&it, &bytes, &data);
    }
    return data != nullptr && bson_init_static(out, data, bytes);
}

bool mongodb_list(const bson_t *doc, const char *path, bson_iter_t *out)
{
    bson_iter_t it;
    return find(doc, path, &it) && bson_iter_recurse(&it, out);
}

bool mongodb_next_document(bson_iter_t *it, bson_t *out)
{
    while (bson_iter_next(it)) {
        uint32_t bytes = 0;
        const uint8_t *data = nullptr;
        if (BSON_ITER_HOLDS_DOCUMENT(it)) {
            bson_iter_document(it, &bytes, &data);
            return bson_init_static(out, data, bytes);
        }
    }
    return false;
}

size_t mongodb_array_prefix(const bson_t *doc, const char *path)
{
    bson_iter_t it, inner;
    size_t at = 0;
    bool is_open = bson_iter_init(&it, doc);
    while (is_open) {
        size_t bytes = strcspn(path + at, ".");
        if (!bson_iter_find_w_len(&it, path + at, (int)bytes)) {
            return 0;
        }
        at += bytes;
        if (BSON_ITER_HOLDS_ARRAY(&it)) {
            return at;
        }
        is_open = path[at++] == '.' && bson_iter_recurse(&it, &inner);
        it = is_open ? inner : it;
    }
    return 0;
}

const char *mongodb_uuid_text(const bson_value_t *value, char to[MONGODB_UUID_TEXT_BYTES])
{
    if (value->value_type != BSON_TYPE_BINARY ||
        value->value.v_binary.data_len != MONGODB_UUID_TEXT_BYTES / 2) {
        return nullptr;
    }
    for (size_t i = 0; i < MONGODB_UUID_TEXT_BYTES / 2; i++) {
        (void)snprintf(to + 2 * i, 3, "%02x", value->value.v_binary.data[i]);
    }
    return to;
}

void mongodb_clear_doc(bson_t **doc)
{
    bson_destroy(*doc);
    *doc = nullptr;
}

bson_t *mongodb_copy_part(const bson_t *doc, const char *name)
{
    bson_iter_t it;
    bson_t part;
    const uint8_t *data = nullptr;
    uint32_t length = 0;
    if (!bson_iter_init_find(&it, doc, name) || !BSON_ITER_HOLDS_DOCUMENT(&it)) {
        return nullptr;
    }
    bson_iter_document(&it, &length, &data);
    return bson_init_static(&part, data, length) ? bson_copy(&part) : nullptr;
}
