/* SPDX-License-Identifier: Apache-2.0 */
/* Ids of points and shard keys: reading, printing, comparing and placing them. Owns nothing; what
 * the texts of point ids point to belongs to the caller. Pure. */
#include "collections/catalog/ids.h"

#include <endian.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "base/str.h"
#include "collections/catalog/catalog_private.h"

constexpr int UUID_TEXT_CHARS = 36;

int dr_shard_key_compare(const struct dr_shard_key *a, const struct dr_shard_key *b)
{
    if (a->is_number != b->is_number) {
        return a->is_number ? -1 : 1;
    }
    if (a->is_number) {
        return a->number < b->number ? -1 : a->number > b->number ? 1 : 0;
    }
    return strcmp(a->text, b->text);
}

enum dr_code dr_shard_key_from_json(const json_t *j, const char *where, struct dr_shard_key *out,
                                    struct dr_err *err)
{
    memset(out, 0, sizeof *out);
    if (json_is_integer(j) && json_integer_value(j) >= 0) {
        out->is_number = true;
        out->number = (uint64_t)json_integer_value(j);
        return DR_OK;
    }
    if (!json_is_string(j)) {
        return dr_fail(err, DR_INPUT,
                       "%s: a shard key is a string or a whole number of 0 or more, such as "
                       "\"default\" or 7",
                       where);
    }
    size_t bytes = json_string_length(j);
    if (bytes == 0 || bytes > DR_SHARD_KEY_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "%s: a shard key has 1 to %d bytes, this one has %zu", where,
                       DR_SHARD_KEY_BYTES_MAX, bytes);
    }
    if (!dr_entry_is_clean_text(json_string_value(j), bytes)) {
        return dr_fail(err, DR_INPUT, "%s: a shard key is UTF-8 text without control characters",
                       where);
    }
    memcpy(out->text, json_string_value(j), bytes);
    return DR_OK;
}

/* NULL for a number above 2^63-1, which jansson cannot hold. No catalog has such a key. */
json_t *dr_shard_key_to_json(const struct dr_shard_key *k)
{
    if (!k->is_number) {
        return json_string(k->text);
    }
    return k->number > (uint64_t)INT64_MAX ? nullptr : json_integer((json_int_t)k->number);
}

char *dr_shard_key_print(const struct dr_shard_key *k, char *buf, size_t buf_bytes)
{
    if (k->is_number) {
        (void)snprintf(buf, buf_bytes, "%" PRIu64, k->number);
    } else {
        (void)snprintf(buf, buf_bytes, "\"%s\"", k->text);
    }
    return buf;
}

static bool parse_uuid(const char *text, size_t length, uint8_t *out)
{
    static const char urn[] = "urn:uuid:";
    const size_t urn_chars = sizeof urn - 1;
    if (length == UUID_TEXT_CHARS + 2 && text[0] == '{' && text[length - 1] == '}') {
        return dr_uuid_parse(text + 1, UUID_TEXT_CHARS, out);
    }
    if (length == UUID_TEXT_CHARS + urn_chars && memcmp(text, urn, urn_chars) == 0) {
        return dr_uuid_parse(text + urn_chars, UUID_TEXT_CHARS, out);
    }
    return dr_uuid_parse(text, length, out);
}

enum dr_code dr_point_id_from_json(const json_t *j, const char *where, struct dr_point_id *out,
                                   struct dr_err *err)
{
    memset(out, 0, sizeof *out);
    if (json_is_integer(j) && json_integer_value(j) >= 0) {
        out->number = (uint64_t)json_integer_value(j);
        return DR_OK;
    }
    if (!json_is_string(j)) {
        return dr_fail(err, DR_INPUT,
                       "%s: a point id is a whole number of 0 or more, a UUID or a text", where);
    }
    const char *text = json_string_value(j);
    size_t length = json_string_length(j);
    if (length == 0 || length > DR_POINT_TEXT_BYTES_MAX || strlen(text) != length) {
        return dr_fail(err, DR_INPUT,
                       "%s: a point id of text has 1 to %d bytes, none of them NUL; this one has "
                       "%zu",
                       where, DR_POINT_TEXT_BYTES_MAX, length);
    }
    if (parse_uuid(text, length, out->uuid)) {
        out->kind = DR_POINT_UUID;
        return DR_OK;
    }
    memset(out->uuid, 0, sizeof out->uuid);
    if (strspn(text, "0123456789") == length && dr_parse_u64(text, &out->number)) {
        return DR_OK;
    }
    out->kind = DR_POINT_TEXT;
    out->text = text;
    out->text_len = length;
    return DR_OK;
}

json_t *dr_point_id_to_json(const struct dr_point_id *id)
{
    char text[UUID_TEXT_CHARS + 1];
    switch (id->kind) {
    case DR_POINT_NUMBER:
        if (id->number > (uint64_t)INT64_MAX) { /* as digits: it reads back as the same number */
            (void)snprintf(text, sizeof text, "%" PRIu64, id->number);
            return json_string(text);
        }
        return json_integer((json_int_t)id->number);
    case DR_POINT_UUID: {
        const uint8_t *u = id->uuid;
        (void)snprintf(text, sizeof text,
                       "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", u[0],
                       u[1], u[2], u[3], u[4], u[5], u[6], u[7], u[8], u[9], u[10], u[11], u[12],
                       u[13], u[14], u[15]);
        return json_string(text);
    }
    case DR_POINT_TEXT:
        return json_stringn(id->text, id->text_len);
    }
    return nullptr;
}

static uint64_t hash_text(const struct dr_point_id *id)
{
    unsigned char buf[16 + DR_POINT_TEXT_BYTES_MAX];
    size_t length = id->text_len < DR_POINT_TEXT_BYTES_MAX ? id->text_len : DR_POINT_TEXT_BYTES_MAX;
    const uint64_t head[2] = {htole64(2), htole64((uint64_t)length)};
    memcpy(buf, head, sizeof head);
    memcpy(buf + sizeof head, id->text, length);
    return dr_siphash(buf, sizeof head + length);
}

uint64_t dr_point_hash(const struct dr_point_id *id)
{
    if (id->kind == DR_POINT_NUMBER) {
        const uint64_t word[2] = {0, id->number};
        return dr_catalog_hash_words(word, 2);
    }
    if (id->kind == DR_POINT_TEXT) {
        return hash_text(id);
    }
    uint64_t half[2];
    memcpy(half, id->uuid, sizeof half);
    const uint64_t word[4] = {1, 16, le64toh(half[0]), le64toh(half[1])};
    return dr_catalog_hash_words(word, 4);
}
