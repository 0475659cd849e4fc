/* SPDX-License-Identifier: Apache-2.0 */
/* Writes Thrift's compact protocol, as far as Parquet's metadata needs it. Pure. */
#include <assert.h>
#include <string.h>

#include "archive/parquet/parquet_private.h"

constexpr int SHORT_DELTA_MAX = 15;
constexpr int SHORT_LIST_MAX = 14;

void thrift_varint(struct dr_str *out, uint64_t n)
{
    for (; n >= 0x80; n >>= 7) {
        dr_str_addc(out, (char)(n | 0x80));
    }
    dr_str_addc(out, (char)n);
}

static void add_zigzag(struct dr_str *out, int64_t n)
{
    thrift_varint(out, ((uint64_t)n << 1) ^ (n < 0 ? UINT64_MAX : 0));
}

static void add_field(struct thrift *t, int id, enum thrift_type type)
{
    if (id == THRIFT_ELEMENT) {
        return;
    }
    int delta = id - t->last_id[t->depth];
    assert(delta > 0 && delta <= SHORT_DELTA_MAX);
    dr_str_addc(t->out, (char)(delta << 4 | (int)type));
    t->last_id[t->depth] = id;
}

void thrift_bool(struct thrift *t, int id, bool value)
{
    add_field(t, id, value ? THRIFT_TRUE : THRIFT_FALSE);
}

void thrift_byte(struct thrift *t, int id, int8_t value)
{
    add_field(t, id, THRIFT_BYTE);
    dr_str_addc(t->out, (char)value);
}

void thrift_i32(struct thrift *t, int id, int32_t value)
{
    add_field(t, id, THRIFT_I32);
    add_zigzag(t->out, value);
}

void thrift_i64(struct thrift *t, int id, int64_t value)
{
    add_field(t, id, THRIFT_I64);
    add_zigzag(t->out, value);
}

void thrift_binary(struct thrift *t, int id, const void *data, size_t bytes)
{
    add_field(t, id, THRIFT_BINARY);
    thrift_varint(t->out, bytes);
    dr_str_addn(t->out, data, bytes);
}

void thrift_text(struct thrift *t, int id, const char *text)
{
    thrift_binary(t, id, text, strlen(text));
}

void thrift_list(struct thrift *t, int id, enum thrift_type element, size_t count)
{
    add_field(t, id, THRIFT_LIST);
    if (count <= SHORT_LIST_MAX) {
        dr_str_addc(t->out, (char)(count << 4 | element));
        return;
    }
    dr_str_addc(t->out, (char)(0xF0 | element));
    thrift_varint(t->out, count);
}

void thrift_begin(struct thrift *t, int id)
{
    add_field(t, id, THRIFT_STRUCT);
    assert(t->depth + 1 < THRIFT_DEPTH_MAX);
    t->last_id[++t->depth] = 0;
}

void thrift_end(struct thrift *t)
{
    dr_str_addc(t->out, 0);
    t->depth--;
}

void thrift_empty(struct thrift *t, int id)
{
    thrift_begin(t, id);
    thrift_end(t);
}
