/* SPDX-License-Identifier: Apache-2.0 */
/* Point ids as sortable bytes, and writes as the JSON of messages and the journal. Pure. */
#include <assert.h>
#include <string.h>

#include "base/json_build.h"
#include "base/mem.h"
#include "collections/storage/shards.h"

void dr_point_key_make(const struct dr_point_id *id, struct point_key *out)
{
    out->data[0] = (uint8_t)id->kind;
    out->len = 1;
    switch (id->kind) {
    case DR_POINT_NUMBER:
        for (unsigned i = 0; i < 8; i++) {
            out->data[out->len++] = (uint8_t)(id->number >> (56 - 8 * i));
        }
        break;
    case DR_POINT_UUID:
        memcpy(out->data + 1, id->uuid, sizeof id->uuid);
        out->len += sizeof id->uuid;
        break;
    case DR_POINT_TEXT: {
        size_t len =
            id->text_len < DR_POINT_TEXT_BYTES_MAX ? id->text_len : DR_POINT_TEXT_BYTES_MAX;
        memcpy(out->data + 1, id->text, len);
        out->len += len;
        break;
    }
    }
}

json_t *dr_point_key_to_json(const uint8_t *data, size_t len)
{
    struct dr_point_id id;
    memset(&id, 0, sizeof id);
    assert(len > 0);
    id.kind = (enum dr_point_kind)data[0];
    switch (id.kind) {
    case DR_POINT_NUMBER:
        for (unsigned i = 1; i < len && i < 9; i++) {
            id.number = id.number << 8 | data[i];
        }
        break;
    case DR_POINT_UUID:
        memcpy(id.uuid, data + 1, len - 1 < sizeof id.uuid ? len - 1 : sizeof id.uuid);
        break;
    case DR_POINT_TEXT:
        id.text = (const char *)data + 1;
        id.text_len = len - 1;
        break;
    }
    return dr_point_id_to_json(&id);
}

int dr_point_key_compare(const struct point_key *a, const struct point_key *b)
{
    int order = memcmp(a->data, b->data, a->len < b->len ? a->len : b->len);
    return order != 0 ? order : (a->len > b->len) - (a->len < b->len);
}

json_t *dr_point_ops_to_json(const struct point_op *op, size_t count)
{
    json_t *list = json_array();
    for (size_t i = 0; list != nullptr && i < count; i++) {
        /* The document stays text, so that the message does not add to its depth. */
        json_t *one = json_array();
        dr_json_push(&one, dr_point_id_to_json(&op[i].id));
        dr_json_push(&one, json_integer((json_int_t)op[i].version));
        dr_json_push(&one, op[i].doc == nullptr ? json_null() : json_string(op[i].doc));
        dr_json_push(&list, one);
    }
    return list;
}

static enum dr_code read_op(const json_t *one, struct point_op *op, struct dr_err *err)
{
    const json_t *version = json_array_get(one, 1);
    const json_t *doc = json_array_get(one, 2);
    if (!json_is_integer(version) || (!json_is_string(doc) && !json_is_null(doc))) {
        return dr_fail(err, DR_INPUT, "points: expected [id, version, document]");
    }
    op->version = (uint64_t)json_integer_value(version);
    op->doc = json_string_value(doc);
    return dr_point_id_from_json(json_array_get(one, 0), "points", &op->id, err);
}

enum dr_code dr_point_ops_from_json(const json_t *list, struct point_op **out, struct dr_err *err)
{
    *out = dr_calloc(json_array_size(list) + 1, sizeof **out);
    for (size_t i = 0; i < json_array_size(list); i++) {
        DR_TRY(read_op(json_array_get(list, i), &(*out)[i], err));
    }
    return DR_OK;
}
