/* SPDX-License-Identifier: Apache-2.0 */
/* Writes archived documents as compact canonical Extended JSON. Pure.
 *
 * libbson copies the text once for each level of nesting, and cuts deep documents short without an
 * error. So documents, arrays and the common types are written here, and it writes the rest. */
#include <math.h>
#include <openssl/evp.h>
#include <string.h>

#include "adapters/mongodb/documents/document_private.h"
#include "base/digits.h"
#include "base/json_write.h"

enum outcome { WRITTEN, NOT_EXPRESSIBLE, MALFORMED };

static enum outcome write_text(const char *text, size_t bytes, struct dr_str *out)
{
    if (!dr_is_utf8(text, bytes)) {
        return NOT_EXPRESSIBLE;
    }
    dr_json_write_string(out, text, bytes);
    return WRITTEN;
}

/* Appends JSON without the spaces between its tokens. */
static void add_compact(const char *json, size_t bytes, struct dr_str *out)
{
    size_t written = 0;
    bool is_in_string = false;
    for (size_t i = 0; i < bytes; i++) {
        if (json[i] == '\\') {
            i++;
        } else if (json[i] == '"') {
            is_in_string = !is_in_string;
        } else if (json[i] == ' ' && !is_in_string) {
            dr_str_addn(out, json + written, i - written);
            written = i + 1;
        }
    }
    dr_str_addn(out, json + written, bytes - written);
}

static enum outcome write_by_library(const bson_iter_t *it, struct dr_str *out)
{
    static const char opening[] = "{ \"\" : ", closing[] = " }";
    DR_AUTO(document) bson_t wrapped = BSON_INITIALIZER;
    size_t bytes = 0;
    char *json = bson_append_iter(&wrapped, "", 0, it)
                     ? bson_as_canonical_extended_json(&wrapped, &bytes)
                     : nullptr;
    const size_t wrapping = strlen(opening) + strlen(closing);
    const bool is_written = json != nullptr && bytes > wrapping && dr_is_utf8(json, bytes);
    if (is_written) {
        add_compact(json + strlen(opening), bytes - wrapping, out);
    }
    bson_free(json);
    return is_written ? WRITTEN : NOT_EXPRESSIBLE;
}

static void write_integer(const char *before, int64_t number, const char *after, struct dr_str *out)
{
    char digits[DR_DIGITS_BYTES];
    dr_str_add(out, before);
    dr_str_addn(out, digits, dr_digits_of_integer(number, digits));
    dr_str_add(out, after);
}

static void write_double(double number, struct dr_str *out)
{
    char digits[DR_DIGITS_BYTES];
    dr_str_add(out, "{\"$numberDouble\":\"");
    dr_str_addn(out, digits, dr_digits_of_real(number, DR_DIGITS_DOUBLE, digits));
    dr_str_add(out, "\"}");
}

static void write_binary(const bson_iter_t *it, struct dr_str *out)
{
    constexpr int CHUNK_GROUPS = 1024;
    unsigned char text[4 * CHUNK_GROUPS + 1];
    bson_subtype_t subtype = BSON_SUBTYPE_BINARY;
    const uint8_t *data = nullptr;
    uint32_t bytes = 0;
    bson_iter_binary(it, &subtype, &bytes, &data);
    dr_str_add(out, "{\"$binary\":{\"base64\":\"");
    for (uint32_t at = 0; at < bytes; at += 3 * CHUNK_GROUPS) {
        const uint32_t chunk = bytes - at < 3 * CHUNK_GROUPS ? bytes - at : 3 * CHUNK_GROUPS;
        dr_str_addn(out, text, (size_t)EVP_EncodeBlock(text, data + at, (int)chunk));
    }
    dr_str_addf(out, "\",\"subType\":\"%02x\"}}", (unsigned)subtype);
}

static enum outcome write_members(bson_iter_t *it, bool is_array, unsigned depth,
                                  struct dr_str *out);

static enum outcome write_document(const uint8_t *data, size_t bytes, unsigned depth,
                                   struct dr_str *out)
{
    bson_t doc;
    bson_iter_t it;
    return data != nullptr && bson_init_static(&doc, data, bytes) && bson_iter_init(&it, &doc)
               ? write_members(&it, false, depth, out)
               : MALFORMED;
}

static enum outcome write_code_with_scope(const bson_iter_t *it, unsigned depth, struct dr_str *out)
{
    uint32_t bytes = 0, scope_bytes = 0;
    const uint8_t *scope = nullptr;
    const char *code = bson_iter_codewscope(it, &bytes, &scope_bytes, &scope);
    dr_str_add(out, "{\"$code\":");
    enum outcome outcome = write_text(code, bytes, out);
    dr_str_add(out, ",\"$scope\":");
    if (outcome == WRITTEN) {
        outcome = write_document(scope, scope_bytes, depth + 1, out);
    }
    dr_str_addc(out, '}');
    return outcome;
}

static enum outcome write_value(const bson_iter_t *it, unsigned depth, struct dr_str *out)
{
    bson_iter_t child;
    uint32_t bytes = 0;
    const char *text = nullptr;
    switch (bson_iter_type(it)) {
    case BSON_TYPE_DOCUMENT:
    case BSON_TYPE_ARRAY:
        return bson_iter_recurse(it, &child)
                   ? write_members(&child, BSON_ITER_HOLDS_ARRAY(it), depth + 1, out)
                   : MALFORMED;
    case BSON_TYPE_CODEWSCOPE:
        return write_code_with_scope(it, depth, out);
    case BSON_TYPE_UTF8:
        text = bson_iter_utf8(it, &bytes);
        return write_text(text, bytes, out);
    case BSON_TYPE_INT32:
        write_integer("{\"$numberInt\":\"", bson_iter_int32(it), "\"}", out);
        return WRITTEN;
    case BSON_TYPE_INT64:
        write_integer("{\"$numberLong\":\"", bson_iter_int64(it), "\"}", out);
        return WRITTEN;
    case BSON_TYPE_DATE_TIME:
        write_integer("{\"$date\":{\"$numberLong\":\"", bson_iter_date_time(it), "\"}}", out);
        return WRITTEN;
    case BSON_TYPE_BINARY:
        write_binary(it, out);
        return WRITTEN;
    case BSON_TYPE_OID:
        dr_str_add(out, "{\"$oid\":\"");
        dr_json_write_hex(out, bson_iter_oid(it), sizeof(bson_oid_t));
        dr_str_add(out, "\"}");
        return WRITTEN;
    case BSON_TYPE_DOUBLE:
        if (!isfinite(bson_iter_double(it))) {
            return write_by_library(it, out);
        }
        write_double(bson_iter_double(it), out);
        return WRITTEN;
    default:
        return write_by_library(it, out);
    }
}

static enum outcome write_members(bson_iter_t *it, bool is_array, unsigned depth,
                                  struct dr_str *out)
{
    enum outcome outcome = depth > MONGODB_DOCUMENT_DEPTH_MAX ? NOT_EXPRESSIBLE : WRITTEN;
    dr_str_addc(out, is_array ? '[' : '{');
    for (bool is_first = true; outcome == WRITTEN && bson_iter_next(it); is_first = false) {
        if (!is_first) {
            dr_str_addc(out, ',');
        }
        if (!is_array) {
            outcome = write_text(bson_iter_key(it), bson_iter_key_len(it), out);
            dr_str_addc(out, ':');
        }
        if (outcome == WRITTEN) {
            outcome = write_value(it, depth, out);
        }
    }
    dr_str_addc(out, is_array ? ']' : '}');
    return it->err_off != 0 ? MALFORMED : outcome;
}

/* Replaces what was written after `from` with the document's bytes, if JSON could not hold it. */
static bool settle(enum outcome outcome, const void *document, size_t bytes, size_t from,
                   struct dr_str *out)
{
    if (outcome == NOT_EXPRESSIBLE) {
        out->len = from;
        dr_str_add(out, "{\"$bson\":\"");
        dr_json_write_hex(out, document, bytes);
        dr_str_add(out, "\"}");
    }
    return outcome != MALFORMED;
}

bool mongodb_document_add_json(const void *document, size_t bytes, struct dr_str *out)
{
    const size_t from = out->len;
    return settle(write_document(document, bytes, 0, out), document, bytes, from, out);
}

bool mongodb_document_add_id_json(const void *document, size_t bytes, struct dr_str *out)
{
    const size_t from = out->len;
    bson_t doc;
    bson_iter_t id;
    if (document == nullptr || !bson_init_static(&doc, document, bytes)) {
        return false;
    }
    if (!bson_iter_init_find(&id, &doc, "_id")) {
        dr_str_add(out, "null");
        return true;
    }
    return settle(write_value(&id, 0, out), document, bytes, from, out);
}
