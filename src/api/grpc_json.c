/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between protobuf messages and JSON, using the message descriptors. Pure. */
#ifdef DROVER_GRPC
#include "api/grpc_private.h"

#include <string.h>

#include <api_proto/json_with_int.pb-c.h>

#include "base/mem.h"

#include "base/cost.h"
#include "base/json_build.h"

/* --- limits --- */

enum wire { WIRE_VARINT = 0, WIRE_64 = 1, WIRE_BYTES = 2, WIRE_32 = 5 };

struct scan {
    const uint8_t *at, *end;
};

static bool take_varint(struct scan *s, uint64_t *out)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && s->at < s->end; shift += 7) {
        uint8_t byte = *s->at++;
        value |= (uint64_t)(byte & 0x7f) << shift;
        if ((byte & 0x80) == 0) {
            *out = value;
            return true;
        }
    }
    return false;
}

/* Reads one field's value. For a length-delimited field, *inner_out spans its bytes. */
static bool take_value(struct scan *s, unsigned wire, struct scan *inner_out)
{
    uint64_t n = 0;
    *inner_out = (struct scan){nullptr, nullptr};
    switch (wire) {
    case WIRE_VARINT:
        return take_varint(s, &n);
    case WIRE_64:
        n = 8;
        break;
    case WIRE_32:
        n = 4;
        break;
    case WIRE_BYTES:
        if (!take_varint(s, &n)) {
            return false;
        }
        break;
    default: /* untrusted, so not an enum; groups are not supported */
        return false;
    }
    if (n > (uint64_t)(s->end - s->at)) {
        return false;
    }
    if (wire == WIRE_BYTES) {
        *inner_out = (struct scan){s->at, s->at + n};
    }
    s->at += n;
    return true;
}

struct usage {
    uint64_t messages, bytes;
};

constexpr int TEXT_BYTES = 152;

/* Roughly the memory that a field needs, unpacked and as JSON. `f` is NULL for an unknown one. */
static uint64_t cost_of_field(const ProtobufCFieldDescriptor *f, struct scan inner)
{
    constexpr size_t NUMBER_BYTES = 44;
    constexpr size_t MESSAGE_BYTES = 112;
    if (f == nullptr || f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_BYTES) {
        return TEXT_BYTES;
    }
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        return MESSAGE_BYTES + ((const ProtobufCMessageDescriptor *)f->descriptor)->sizeof_message;
    }
    const uint64_t packed_bytes = (uintptr_t)inner.end - (uintptr_t)inner.at;
    return NUMBER_BYTES *
           (1 + packed_bytes / (f->type == PROTOBUF_C_TYPE_FLOAT ? sizeof(float) : 1));
}

static bool is_bounded(const ProtobufCMessageDescriptor *d, struct scan s, unsigned depth,
                       struct usage *used)
{
    if (depth > DR_PB_DEPTH_MAX || ++used->messages > DR_PB_MESSAGES_MAX) {
        return false;
    }
    while (s.at < s.end) {
        uint64_t tag = 0;
        struct scan inner;
        if (!take_varint(&s, &tag) || !take_value(&s, (unsigned)(tag & 7), &inner)) {
            return false;
        }
        const ProtobufCFieldDescriptor *f =
            tag >> 3 <= INT32_MAX ? protobuf_c_message_descriptor_get_field(d, (unsigned)(tag >> 3))
                                  : nullptr;
        used->bytes += cost_of_field(f, inner);
        bool is_message = f != nullptr && f->type == PROTOBUF_C_TYPE_MESSAGE && inner.at != nullptr;
        if (is_message && !is_bounded(f->descriptor, inner, depth + 1, used)) {
            return false;
        }
    }
    return true;
}

bool dr_pb_is_bounded(const ProtobufCMessageDescriptor *d, const uint8_t *data, size_t bytes)
{
    struct usage used = {};
    return is_bounded(d, (struct scan){data, data + bytes}, 0, &used) &&
           used.bytes <= dr_cost_limit(bytes, DR_COST_BINARY);
}

/* --- messages become JSON --- */

static void *pb_alloc(void *arg, size_t bytes)
{
    return dr_malloc(bytes);
}

static void pb_free(void *arg, void *p)
{
    dr_free(p);
}

ProtobufCAllocator *dr_pb_allocator(void)
{
    /* Not const only because the library's parameter is not; nobody writes to it. */
    static ProtobufCAllocator allocator = {pb_alloc, pb_free, nullptr};
    return &allocator;
}

static const void *member(const ProtobufCMessage *m, unsigned offset)
{
    return (const char *)m + offset;
}

static bool is_present(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
    const void *at = member(m, f->offset);
    if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        uint32_t chosen;
        memcpy(&chosen, member(m, f->quantifier_offset), sizeof chosen);
        return chosen == f->id;
    }
    if (f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_MESSAGE) {
        const void *p;
        memcpy(&p, at, sizeof p);
        return p != nullptr;
    }
    protobuf_c_boolean has;
    memcpy(&has, member(m, f->quantifier_offset), sizeof has);
    /* Qdrant's files are proto3, whose clients leave a zero out. */
    return has != 0 || strcmp(f->name, "shard_id") == 0;
}

/* An id that is too large for a JSON integer becomes a string of digits. */
static json_t *u64_json(uint64_t n)
{
    char text[24];
    if (n <= INT64_MAX) {
        return json_integer((json_int_t)n);
    }
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)n);
    return json_string(text);
}

static size_t size_of(ProtobufCType type)
{
    switch (type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
    case PROTOBUF_C_TYPE_FLOAT:
    case PROTOBUF_C_TYPE_ENUM:
        return 4;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return 8;
    case PROTOBUF_C_TYPE_BOOL:
        return sizeof(protobuf_c_boolean);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        break;
    }
    return sizeof(void *);
}

union scalar {
    int32_t i32;
    uint32_t u32;
    int64_t i64;
    uint64_t u64;
    float f;
    double d;
    protobuf_c_boolean b;
    ProtobufCBinaryData bytes;
    const char *text;
    const ProtobufCMessage *m;
};

static json_t *value_json(const ProtobufCFieldDescriptor *f, const void *at)
{
    union scalar v;
    memcpy(&v, at, size_of(f->type));
    switch (f->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
        return json_integer(v.i32);
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return json_integer(v.u32);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        return json_integer(v.i64);
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        return u64_json(v.u64);
    case PROTOBUF_C_TYPE_FLOAT:
        return json_real((double)v.f);
    case PROTOBUF_C_TYPE_DOUBLE:
        return json_real(v.d);
    case PROTOBUF_C_TYPE_BOOL:
        return json_boolean(v.b);
    case PROTOBUF_C_TYPE_ENUM:
        return dr_shape_enum(f->descriptor, v.i32);
    case PROTOBUF_C_TYPE_BYTES:
        return json_integer((json_int_t)v.bytes.len); /* only their presence matters */
    case PROTOBUF_C_TYPE_STRING:
        return json_string(v.text);
    case PROTOBUF_C_TYPE_MESSAGE:
        return dr_pb_to_json(v.m);
    }
    return nullptr;
}

/* A map is a list of messages with a key and a value. */
static bool is_map(const ProtobufCFieldDescriptor *f)
{
    static const char suffix[] = "Entry";
    const ProtobufCMessageDescriptor *d = f->descriptor;
    if (f->type != PROTOBUF_C_TYPE_MESSAGE || f->label != PROTOBUF_C_LABEL_REPEATED) {
        return false;
    }
    size_t length = strlen(d->short_name);
    return length > sizeof suffix - 1 && d->n_fields == 2 &&
           strcmp(d->short_name + length - (sizeof suffix - 1), suffix) == 0;
}

static bool add_entry(json_t *map, const ProtobufCMessage *entry)
{
    DR_AUTO(json) json_t *pair = dr_pb_to_json(entry); /* {"key", "value"} */
    const char *key = dr_json_get_text(pair, "key");
    json_t *value = json_object_get(pair, "value");
    return pair != nullptr &&
           json_object_set_new(map, key != nullptr ? key : "",
                               value != nullptr ? json_incref(value) : json_null()) == 0;
}

static json_t *repeated_json(const ProtobufCMessage *m, const ProtobufCFieldDescriptor *f)
{
    size_t count;
    const char *items;
    bool is_object = is_map(f);
    memcpy(&count, member(m, f->quantifier_offset), sizeof count);
    memcpy(&items, member(m, f->offset), sizeof items);
    json_t *list = is_object ? json_object() : json_array();
    for (size_t i = 0; list != nullptr && i < count; i++) {
        const char *at = items + i * size_of(f->type);
        if (is_object) {
            const void *entry;
            memcpy(&entry, at, sizeof entry);
            if (!add_entry(list, entry)) {
                json_decref(list);
                return nullptr;
            }
        } else {
            dr_json_push(&list, value_json(f, at));
        }
    }
    return list;
}

json_t *dr_pb_to_json(const ProtobufCMessage *m)
{
    json_t *out = nullptr;
    if (dr_shape_to_json(m, &out)) {
        return out;
    }
    out = json_object();
    for (unsigned i = 0; out != nullptr && i < m->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            dr_json_put(&out, f->name, repeated_json(m, f));
        } else if (is_present(m, f)) {
            dr_json_put(&out, f->name, value_json(f, member(m, f->offset)));
        }
    }
    return out;
}

/* --- JSON becomes messages --- */

/* False when the JSON is not of this type. */
static bool take_scalar(const ProtobufCFieldDescriptor *f, const json_t *j, union scalar *v)
{
    int64_t whole = (int64_t)json_integer_value(j);
    bool is_whole = json_is_integer(j);
    switch (f->type) {
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        v->u32 = (uint32_t)whole;
        return is_whole && whole >= 0 && whole <= (int64_t)UINT32_MAX;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
        v->i32 = (int32_t)whole;
        return is_whole && whole >= INT32_MIN && whole <= INT32_MAX;
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
        v->i64 = whole;
        return is_whole;
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        v->u64 = (uint64_t)whole;
        return json_is_string(j) ? dr_parse_u64(json_string_value(j), &v->u64)
                                 : is_whole && whole >= 0;
    case PROTOBUF_C_TYPE_FLOAT:
        v->f = (float)json_number_value(j);
        return json_is_number(j);
    case PROTOBUF_C_TYPE_DOUBLE:
        v->d = json_number_value(j);
        return json_is_number(j);
    case PROTOBUF_C_TYPE_BOOL:
        v->b = json_is_true(j);
        return json_is_boolean(j);
    case PROTOBUF_C_TYPE_ENUM:
        v->i32 = json_is_string(j) ? dr_shape_enum_value(f->descriptor, json_string_value(j)) : -1;
        return v->i32 >= 0;
    case PROTOBUF_C_TYPE_BYTES:
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        break;
    }
    return false;
}

/* Writes the field's value at `at`. *is_left_out: not this type. */
static bool put_value(const ProtobufCFieldDescriptor *f, const json_t *j, void *at,
                      bool *is_left_out)
{
    *is_left_out = false;
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        void *m = dr_pb_from_json(f->descriptor, j);
        memcpy(at, &m, sizeof m);
        return m != nullptr;
    }
    if (f->type == PROTOBUF_C_TYPE_STRING && json_is_string(j)) {
        char *text = dr_strdup(json_string_value(j));
        memcpy(at, &text, sizeof text);
        return true;
    }
    union scalar v = {.u64 = 0};
    *is_left_out = !take_scalar(f, j, &v);
    if (!*is_left_out) {
        memcpy(at, &v, size_of(f->type));
    }
    return true;
}

static void *member_of(ProtobufCMessage *m, unsigned offset)
{
    return (char *)m + offset;
}

/* Append one value to the array at `items`, whose room is known to be enough. */
static bool put_item(const ProtobufCFieldDescriptor *f, const json_t *j, char *items, size_t *count)
{
    bool is_left_out = false;
    if (!put_value(f, j, items + *count * size_of(f->type), &is_left_out)) {
        return false;
    }
    *count += is_left_out ? 0 : 1;
    return true;
}

static bool put_repeated(ProtobufCMessage *m, const ProtobufCFieldDescriptor *f, const json_t *j)
{
    size_t room = is_map(f) ? json_object_size(j) : json_array_size(j);
    size_t count = 0;
    bool is_put = true;
    const char *key;
    json_t *value;
    if (room == 0) {
        return true;
    }
    char *items = dr_calloc(room, size_of(f->type));
    /* Attach it at once, so that a partial result is freed with the message. */
    memcpy(member_of(m, f->offset), &items, sizeof items);
    if (is_map(f)) {
        json_object_foreach((json_t *)(uintptr_t)j, key, value) /* NOLINT: it is only read */
        {
            DR_AUTO(json) json_t *pair = json_pack("{s:s, s:O}", "key", key, "value", value);
            is_put = is_put && pair != nullptr && put_item(f, pair, items, &count);
        }
    } else {
        for (size_t i = 0; is_put && i < room; i++) {
            is_put = put_item(f, json_array_get(j, i), items, &count);
        }
    }
    memcpy(member_of(m, f->quantifier_offset), &count, sizeof count);
    return is_put;
}

static bool put_field(ProtobufCMessage *m, const ProtobufCFieldDescriptor *f, const json_t *j)
{
    bool is_left_out = false;
    /* In a payload, null is a value. */
    if (j == nullptr || (json_is_null(j) && f->descriptor != &qdrant__value__descriptor)) {
        return true;
    }
    if (f->label == PROTOBUF_C_LABEL_REPEATED) {
        return put_repeated(m, f, j);
    }
    if (!put_value(f, j, member_of(m, f->offset), &is_left_out)) {
        return false;
    }
    bool is_pointer = f->type == PROTOBUF_C_TYPE_STRING || f->type == PROTOBUF_C_TYPE_MESSAGE;
    if (!is_left_out && (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        memcpy(member_of(m, f->quantifier_offset), &f->id, sizeof f->id);
    } else if (!is_left_out && !is_pointer) {
        const protobuf_c_boolean has = 1;
        memcpy(member_of(m, f->quantifier_offset), &has, sizeof has);
    }
    return true;
}

ProtobufCMessage *dr_pb_from_json(const ProtobufCMessageDescriptor *d, const json_t *j)
{
    DR_AUTO(json) json_t *shaped = dr_shape_from_json(d, j);
    if (shaped == nullptr) {
        return nullptr;
    }
    ProtobufCMessage *m = dr_malloc(d->sizeof_message);
    protobuf_c_message_init(d, m);
    for (unsigned i = 0; i < d->n_fields; i++) {
        if (!put_field(m, &d->fields[i], json_object_get(shaped, d->fields[i].name))) {
            protobuf_c_message_free_unpacked(m, dr_pb_allocator());
            return nullptr;
        }
    }
    return m;
}
#endif
