/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an archived Redis value element by element, whichever form it has. One thread per value. */
#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/description/keys_private.h"

enum { DUMP_VALUES = 4, PLAIN_VALUES = 3, BIG_VALUES = 10 };
constexpr size_t CHUNK_BYTES = 64 * 1024;
constexpr size_t NUMBER_BYTES_MAX = 64;

static const struct {
    const char *name;
    uint32_t strings_min; /* of an element */
} kinds[KEYS_DUMP + 1] = {
    [KEYS_STRING] = {"string", 1}, [KEYS_LIST] = {"list", 1}, [KEYS_SET] = {"set", 1},
    [KEYS_HASH] = {"hash", 2},     [KEYS_ZSET] = {"zset", 2}, [KEYS_STREAM] = {"stream", 1},
    [KEYS_DUMP] = {"", 1},
};

enum keys_kind keys_kind_of(struct dr_span type)
{
    enum keys_kind kind = KEYS_STRING;
    while (kind < KEYS_DUMP && (strlen(kinds[kind].name) != type.bytes ||
                                memcmp(kinds[kind].name, type.at, type.bytes) != 0)) {
        kind++;
    }
    return kind;
}

static enum dr_code fail_malformed(struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "an archived Redis value is malformed");
}

static struct dr_span span_of(const struct dr_value *v)
{
    return (struct dr_span){v->len > 0 ? v->data : "", v->len};
}

enum dr_code keys_value_open(struct keys_value *v, const struct dr_archive_item *item,
                             const struct dr_parts *parts, struct dr_err *err)
{
    static const uint32_t counts[] = {[KEYS_DUMP_FORM] = DUMP_VALUES,
                                      [KEYS_PLAIN_FORM] = PLAIN_VALUES,
                                      [KEYS_BIG_FORM] = BIG_VALUES};
    struct dr_value value[BIG_VALUES] = {};
    uint32_t count = 0;
    v->parts = parts;
    v->form = KEYS_NO_FORM;
    v->type = (struct dr_span){"", 0};
    v->expires_ms = -1;
    if (item->value == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_values_decode(item->value, item->value_len, value, BIG_VALUES, &count, err));
    v->form = value[0].type == DR_V_INT ? value[0].i : KEYS_NO_FORM;
    const bool is_plain = v->form == KEYS_PLAIN_FORM;
    const struct dr_value *payload = &value[is_plain ? 1 : 2], *expiry = payload + 1;
    if (v->form < KEYS_DUMP_FORM || v->form > KEYS_BIG_FORM || count != counts[v->form] ||
        payload->type != DR_V_BLOB || (!is_plain && value[1].type != DR_V_TEXT) ||
        (expiry->type != DR_V_INT && expiry->type != DR_V_NULL) ||
        (v->form == KEYS_BIG_FORM && (value[4].type != DR_V_INT || value[5].type != DR_V_INT))) {
        return fail_malformed(err);
    }
    v->type = is_plain ? (struct dr_span){"string", strlen("string")} : span_of(&value[1]);
    v->payload = span_of(payload);
    v->expires_ms = expiry->type == DR_V_NULL ? -1 : expiry->i;
    v->first_part = (uint64_t)value[4].i;
    v->part_count = (uint64_t)value[5].i;
    return DR_OK;
}

enum dr_code keys_value_rewind(struct keys_value *v, struct dr_err *err)
{
    const char *type = nullptr;
    v->text = v->piece = (struct dr_span){"", 0};
    v->pieces_read = 0;
    v->kind = keys_kind_of(v->type);
    if (v->form == KEYS_DUMP_FORM) {
        rdb_open(&v->rdb, v->payload, &v->buffer, &type);
        v->kind = type == nullptr ? KEYS_DUMP : keys_kind_of((struct dr_span){type, strlen(type)});
        v->text = type == nullptr ? v->payload : v->rdb.rest;
        return DR_OK;
    }
    if (v->form == KEYS_PLAIN_FORM) {
        v->text = v->payload;
    } else if (v->form == KEYS_NO_FORM ||
               (v->part_count > 0 && (v->parts == nullptr || v->parts->get == nullptr))) {
        v->kind = KEYS_UNKNOWN;
    }
    return v->kind == KEYS_DUMP ? fail_malformed(err) : DR_OK;
}

static enum dr_code read_part(struct keys_value *v, struct dr_err *err)
{
    const void *data = v->payload.at;
    size_t bytes = v->payload.bytes;
    const uint64_t i = v->pieces_read++;
    enum dr_code rc = i == v->part_count
                          ? DR_OK
                          : v->parts->get(v->parts->arg, v->first_part + i, &data, &bytes, err);
    v->piece = (struct dr_span){data, rc == DR_OK ? bytes : 0};
    return rc;
}

/* Fills the buffer from a string or a payload. False at the end. */
static bool unpack_piece(struct keys_value *v)
{
    dr_str_clear(&v->buffer);
    if (v->text.bytes == 0) {
        return v->form == KEYS_DUMP_FORM && v->kind != KEYS_DUMP && rdb_next(&v->rdb, &v->buffer);
    }
    const size_t bytes = v->text.bytes < CHUNK_BYTES ? v->text.bytes : CHUNK_BYTES;
    dr_element_begin(&v->buffer, 1);
    dr_element_add(&v->buffer, v->text.at, bytes);
    v->text = (struct dr_span){v->text.at + bytes, v->text.bytes - bytes};
    return true;
}

enum dr_code keys_value_peek(struct keys_value *v, bool *has_out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && v->piece.bytes == 0 && v->kind != KEYS_UNKNOWN) {
        if (v->form == KEYS_BIG_FORM && v->pieces_read <= v->part_count) {
            rc = read_part(v, err);
        } else if (unpack_piece(v)) {
            v->piece = (struct dr_span){v->buffer.data, v->buffer.len};
        } else {
            break;
        }
    }
    *has_out = rc == DR_OK && v->piece.bytes > 0;
    return rc;
}

enum dr_code keys_value_next(struct keys_value *v, struct dr_element *out, bool *has_out,
                             struct dr_err *err)
{
    enum dr_code rc = keys_value_peek(v, has_out, err);
    if (*has_out &&
        (!dr_element_next(&v->piece, out) || out->string_count < kinds[v->kind].strings_min)) {
        *has_out = false;
        return fail_malformed(err);
    }
    return rc;
}

void keys_value_fini(struct keys_value *v)
{
    dr_str_fini(&v->buffer);
    rdb_fini(&v->rdb);
}

bool keys_parse_number(struct dr_span text, struct dr_value *out)
{
    char copy[NUMBER_BYTES_MAX];
    char *end = nullptr;
    if (text.bytes == 0 || text.bytes >= sizeof copy || isspace((unsigned char)text.at[0])) {
        return false;
    }
    memcpy(copy, text.at, text.bytes);
    copy[text.bytes] = '\0';
    *out = (struct dr_value){.type = DR_V_REAL, .r = strtod(copy, &end)};
    if (end != copy + text.bytes || isnan(out->r) || strpbrk(copy, "xX") != nullptr) {
        return false;
    }
    out->type = dr_parse_i64(copy, &out->i) ? DR_V_INT : DR_V_REAL;
    return true;
}
