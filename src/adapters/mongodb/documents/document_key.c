/* SPDX-License-Identifier: Apache-2.0 */
/* The canonical key of an _id, and what a value may mean when a person types it. Pure. */
#include <string.h>

#include "adapters/mongodb/documents/document_private.h"
#include "adapters/mongodb/documents/number.h"
#include "base/bytes.h"
#include "base/hex.h"
#include "base/instant.h"
#include "base/json_write.h"

constexpr size_t CALL_BYTES = 128;

/* ---- canonical keys; archives store their hashes, so they never change ---- */

static void add_number(const bson_iter_t *it, struct dr_str *out)
{
    struct mongodb_decimal d = mongodb_decimal_of(it);
    uint8_t bytes[20] = {(uint8_t)d.is};
    if (d.is == MONGODB_DECIMAL_INFINITE || d.coefficient != 0) {
        while (d.coefficient != 0 && d.coefficient % 10 == 0) {
            d.coefficient /= 10;
            d.exponent++;
        }
        bytes[1] = d.is_negative;
        dr_put_le(bytes + 2, (uint16_t)d.exponent, 2);
        dr_put_le(bytes + 4, (uint64_t)d.coefficient, 8);
        dr_put_le(bytes + 12, (uint64_t)(d.coefficient >> 64), 8);
    }
    dr_str_addn(out, bytes, sizeof bytes);
}

static bool add_canonical(const bson_iter_t *it, unsigned depth, struct dr_str *out)
{
    bson_iter_t child;
    size_t bytes = 0;
    const int class = mongodb_canonical(bson_iter_type(it));
    dr_str_addc(out, (char)class);
    if (class == mongodb_canonical(BSON_TYPE_INT32)) {
        add_number(it, out);
        return true;
    }
    if (!BSON_ITER_HOLDS_DOCUMENT(it) && !BSON_ITER_HOLDS_ARRAY(it)) {
        const uint8_t *raw = mongodb_value_bytes(it, &bytes);
        dr_str_addn(out, raw, bytes);
        return true;
    }
    bool is_whole = depth < MONGODB_DOCUMENT_DEPTH_MAX && bson_iter_recurse(it, &child);
    while (is_whole && bson_iter_next(&child)) {
        dr_str_addc(out, 1);
        dr_str_addn(out, bson_iter_key(&child), bson_iter_key_len(&child) + 1);
        is_whole = add_canonical(&child, depth + 1, out);
    }
    dr_str_addc(out, 0);
    return is_whole;
}

static bool add_field(const void *document, size_t bytes, const char *field, struct dr_str *out)
{
    bson_t doc;
    bson_iter_t id;
    return document != nullptr && bson_init_static(&doc, document, bytes) &&
           bson_iter_init_find(&id, &doc, field) && add_canonical(&id, 0, out);
}

bool mongodb_document_add_key(const void *document, size_t bytes, struct dr_str *out)
{
    return add_field(document, bytes, "_id", out);
}

bool mongodb_document_add_owner_key(const void *document, size_t bytes, struct dr_str *out)
{
    return add_field(document, bytes, "files_id", out);
}

double mongodb_document_count_attached(const void *document, size_t bytes)
{
    bson_t file;
    double length = 0, size = 0;
    return document != nullptr && bson_init_static(&file, document, bytes) &&
                   mongodb_number(&file, "length", &length) &&
                   mongodb_number(&file, "chunkSize", &size) && size > 0
               ? length / size
               : 0;
}

enum dr_code mongodb_give_keys(const bson_t *list, const struct dr_document_keys *keys,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str key = {};
    bson_iter_t it;
    bool is_ok = bson_iter_init(&it, list);
    while (is_ok && bson_iter_next(&it)) {
        dr_str_clear(&key);
        if (add_canonical(&it, 0, &key)) {
            is_ok = keys->add(keys->arg, key.data, key.len);
        }
    }
    return is_ok ? DR_OK : dr_fail_nomem(err);
}

/* ---- typed values ---- */

/* The ObjectId, UUID or date that a text spells, also as in ObjectId("..."). */
static void append_spelled(bson_t *to, const char *text)
{
    char argument[CALL_BYTES];
    uint8_t uuid[DR_UUID_BYTES];
    bson_oid_t oid;
    dr_wall_ms at = 0;
    if (dr_glob_match("ObjectId(?*?)", text) || dr_glob_match("UUID(?*?)", text) ||
        dr_glob_match("ISODate(?*?)", text)) {
        dr_copy_text(argument, sizeof argument, strchr(text, '(') + 2);
        argument[strcspn(argument, "\"'")] = '\0';
        text = argument;
    }
    if (strlen(text) == 2 * sizeof oid && bson_oid_is_valid(text, strlen(text))) {
        bson_oid_init_from_string(&oid, text);
        BSON_APPEND_OID(to, "", &oid);
    } else if (dr_uuid_parse(text, strlen(text), uuid)) {
        BSON_APPEND_BINARY(to, "", BSON_SUBTYPE_UUID, uuid, sizeof uuid);
    } else if (dr_parse_instant(text, &at)) {
        BSON_APPEND_DATE_TIME(to, "", at);
    }
}

static bool append_decimal(bson_t *to, const char *text)
{
    bson_decimal128_t number;
    return bson_decimal128_from_string(text, &number) &&
           BSON_APPEND_DECIMAL128(to, MONGODB_FOR_DECIMALS, &number);
}

enum dr_code mongodb_append_meanings(bson_t *to, const json_t *value, struct dr_err *err)
{
    enum dr_code rc =
        mongodb_append_json(to, json_is_real(value) ? MONGODB_FOR_NON_DECIMALS : "", value, err);
    if (json_is_string(value) && strlen(json_string_value(value)) == json_string_length(value)) {
        append_spelled(to, json_string_value(value));
    } else if (json_is_real(value)) {
        DR_AUTO(str) struct dr_str text = {};
        dr_json_write_real(&text, json_real_value(value));
        if (!append_decimal(to, dr_str_text(&text))) {
            return dr_fail_text(err);
        }
    }
    return rc;
}

/* A string in quotes and an object are exact. Any other text may also be a string. */
static enum dr_code append_key_meanings(bson_t *to, const char *text, struct dr_err *err)
{
    DR_AUTO(json) json_t *json = json_loads(text, JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr);
    enum dr_code rc = json == nullptr ? DR_OK : mongodb_append_json(to, "", json, err);
    if (!json_is_string(json) && !json_is_object(json)) {
        BSON_APPEND_UTF8(to, "", text);
        append_spelled(to, text);
        const bool is_long_integer = text[strspn(text, "0123456789")] == '\0' && text[0] > '0';
        if (json_is_real(json) || is_long_integer) {
            (void)append_decimal(to, text);
        }
    }
    return rc;
}

enum dr_code mongodb_document_parse_key(const char *text, const struct dr_document_keys *keys,
                                        struct dr_err *err)
{
    DR_AUTO(document) bson_t meanings = BSON_INITIALIZER;
    enum dr_code rc = append_key_meanings(&meanings, text, err);
    if (rc != DR_OK) {
        dr_wrap(err, "key %.100s", text);
        return rc;
    }
    return mongodb_give_keys(&meanings, keys, err);
}
