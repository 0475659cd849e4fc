/* SPDX-License-Identifier: Apache-2.0 */
/* Writes Redis values as JSON; docs/guides/archives.md has the forms. One thread per value. */
#include <inttypes.h>
#include <math.h>
#include <string.h>

#include "adapters/redis/description/keys_private.h"
#include "base/json_write.h"

constexpr size_t INSTANT_BYTES = 48;
constexpr size_t UTF8_BYTES_MAX = 4;

static void write_hex(struct dr_str *out, const char *before, struct dr_span bytes,
                      const char *after)
{
    dr_str_add(out, before);
    dr_json_write_hex(out, bytes.at, bytes.bytes);
    dr_str_add(out, after);
}

void keys_write_bytes(struct dr_str *out, struct dr_span bytes)
{
    if (dr_is_utf8(bytes.at, bytes.bytes)) {
        dr_json_write_string(out, bytes.at, bytes.bytes);
    } else {
        write_hex(out, "{\"$text\":\"", bytes, "\"}");
    }
}

void keys_write_instant(struct dr_str *out, int64_t ms)
{
    char text[INSTANT_BYTES];
    if (ms < 0) {
        dr_str_add(out, "null");
    } else {
        dr_str_addf(out, "\"%s\"", dr_wall_text(ms, text, sizeof text));
    }
}

static int64_t integer_of(struct dr_span text)
{
    struct dr_value number;
    return keys_parse_number(text, &number) && number.type == DR_V_INT ? number.i : -1;
}

static bool starts_with(struct dr_span text, const char *prefix)
{
    return text.bytes >= strlen(prefix) && memcmp(text.at, prefix, strlen(prefix)) == 0;
}

/* A name is written in hexadecimal if JSON readers could not take it, or could mistake it. */
static void write_field(struct dr_str *out, struct dr_element *e)
{
    const struct dr_span name = dr_element_string(e);
    const bool has_expiry = e->string_count > 2;
    if (dr_is_utf8(name.at, name.bytes) && memchr(name.at, 0, name.bytes) == nullptr &&
        !starts_with(name, "$text") && !starts_with(name, "$dump")) {
        dr_json_write_string(out, name.at, name.bytes);
    } else {
        write_hex(out, "\"$text:", name, "\"");
    }
    dr_str_add(out, has_expiry ? ":{\"value\":" : ":");
    keys_write_bytes(out, dr_element_string(e));
    if (has_expiry) {
        dr_str_add(out, ",\"expires_at\":");
        keys_write_instant(out, integer_of(dr_element_string(e)));
        dr_str_addc(out, '}');
    }
}

static void write_scored(struct dr_str *out, struct dr_element *e)
{
    struct dr_value score;
    dr_str_add(out, "{\"member\":");
    keys_write_bytes(out, dr_element_string(e));
    dr_str_add(out, ",\"score\":");
    if (!keys_parse_number(dr_element_string(e), &score)) {
        dr_str_add(out, "null");
    } else if (isinf(score.r)) {
        dr_str_add(out, score.r < 0 ? "\"-inf\"" : "\"inf\"");
    } else {
        dr_json_write_real(out, score.r + 0.0);
    }
    dr_str_addc(out, '}');
}

static void write_entry(struct dr_str *out, struct dr_element *e)
{
    dr_str_add(out, "{\"id\":");
    keys_write_bytes(out, dr_element_string(e));
    dr_str_add(out, ",\"fields\":[");
    for (uint32_t i = 1; i < e->string_count; i++) {
        dr_str_add(out, i > 1 ? "," : "");
        keys_write_bytes(out, dr_element_string(e));
    }
    dr_str_add(out, "]}");
}

static bool is_stream_state(const struct keys_value *v, struct dr_element e)
{
    return v->kind == KEYS_STREAM && dr_element_string(&e).bytes == 0;
}

/* Only the reader of payloads supplies groups. A stream in parts has none. */
static void write_stream_state(const struct keys_value *v, struct dr_element *e, struct dr_str *out)
{
    (void)dr_element_string(e);
    dr_str_add(out, "],\"last_id\":");
    keys_write_bytes(out, dr_element_string(e));
    dr_str_addf(out, ",\"entries_added\":%" PRId64 ",\"max_deleted_id\":",
                integer_of(dr_element_string(e)));
    keys_write_bytes(out, dr_element_string(e));
    (void)dr_element_string(e);
    const struct dr_span groups =
        v->form == KEYS_DUMP_FORM ? dr_element_string(e) : (struct dr_span){"[]", 2};
    dr_str_add(out, ",\"groups\":");
    dr_str_addn(out, groups.at, groups.bytes);
    dr_str_addc(out, '}');
}

static enum dr_code write_collection(struct keys_value *v, struct dr_str *out, bool *has_more_out,
                                     struct dr_err *err)
{
    const bool is_hash = v->kind == KEYS_HASH, is_stream = v->kind == KEYS_STREAM;
    struct dr_element e;
    enum dr_code rc = DR_OK;
    dr_str_add(out, is_hash ? "{" : is_stream ? "{\"entries\":[" : "[");
    for (size_t count = 0; out->len < KEYS_ROW_BYTES; count++) {
        rc = keys_value_next(v, &e, has_more_out, err);
        if (!*has_more_out) {
            break;
        }
        if (is_stream_state(v, e)) {
            write_stream_state(v, &e, out);
            return keys_value_peek(v, has_more_out, err);
        }
        dr_str_add(out, count > 0 ? "," : "");
        if (is_hash) {
            write_field(out, &e);
        } else if (is_stream) {
            write_entry(out, &e);
        } else if (v->kind == KEYS_ZSET) {
            write_scored(out, &e);
        } else {
            keys_write_bytes(out, dr_element_string(&e));
        }
    }
    dr_str_add(out, is_hash ? "}" : is_stream ? "]}" : "]");
    return rc == DR_OK ? keys_value_peek(v, has_more_out, err) : rc;
}

/* Where the last character begins, if it may be incomplete. */
static size_t find_cut(const struct dr_str *text)
{
    for (size_t back = 1; back < UTF8_BYTES_MAX && back <= text->len; back++) {
        if ((uint8_t)text->data[text->len - back] >= 0xc0) {
            return text->len - back;
        }
    }
    return text->len;
}

static enum dr_code write_string(struct keys_value *v, struct dr_str *held, struct dr_str *out,
                                 bool *has_more_out, struct dr_err *err)
{
    struct dr_element e;
    enum dr_code rc = keys_value_peek(v, has_more_out, err);
    while (*has_more_out && held->len < KEYS_ROW_BYTES) {
        rc = keys_value_next(v, &e, has_more_out, err);
        if (*has_more_out) {
            const struct dr_span chunk = dr_element_string(&e);
            dr_str_addn(held, chunk.at, chunk.bytes);
            rc = keys_value_peek(v, has_more_out, err);
        }
    }
    const struct dr_span row = {dr_str_text(held), *has_more_out ? find_cut(held) : held->len};
    if (v->kind == KEYS_DUMP) {
        write_hex(out, "{\"$dump\":\"", row, "\"}");
    } else {
        keys_write_bytes(out, row);
    }
    held->len -= row.bytes;
    if (held->len > 0) {
        memmove(held->data, held->data + row.bytes, held->len);
    }
    return rc;
}

enum dr_code keys_write_value(struct keys_value *v, struct dr_str *held, struct dr_str *out,
                              bool *has_more_out, struct dr_err *err)
{
    return v->kind == KEYS_STRING || v->kind == KEYS_DUMP
               ? write_string(v, held, out, has_more_out, err)
               : write_collection(v, out, has_more_out, err);
}
