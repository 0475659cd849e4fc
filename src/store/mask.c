/* SPDX-License-Identifier: Apache-2.0 */
/* Reads masks, and makes their tokens. Pure; any thread. */
#include "store/mask.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/bytes.h"
#include "base/json_build.h"
#include "base/json_scan.h"
#include "base/keyed_hash.h"

constexpr int NAME_BYTES_MAX = 256;
constexpr int KINDS = DR_MASK_COMPUTED;

static const char *const kind_names[] = {"null",     "text", "random",  "hash",
                                         "template", "now",  "computed"};

/* ---- reading ---- */

static bool needs_text(enum dr_mask_kind kind)
{
    return kind == DR_MASK_TEXT || kind == DR_MASK_TEMPLATE;
}

json_t *dr_mask_pieces(const char *text)
{
    json_t *pieces = json_array();
    for (const char *at = strchr(text, '{'); at != nullptr; at = strchr(at + 1, '{')) {
        const size_t bytes = strcspn(at + 1, "{}\"',: \n");
        if (bytes > 0 && at[bytes + 1] == '}' && !isdigit((unsigned char)at[1])) {
            dr_json_push(&pieces, json_stringn(text, (size_t)(at - text)));
            dr_json_push(&pieces, json_stringn(at + 1, bytes));
            text = at + bytes + 2;
        }
    }
    dr_json_push(&pieces, json_string(text));
    return pieces;
}

void dr_mask_add_pattern(const char *text, const char *many, char one, struct dr_str *out)
{
    DR_AUTO(json) json_t *pieces = dr_mask_pieces(text);
    for (size_t i = 0; i < json_array_size(pieces); i += 2) {
        dr_str_add(out, i > 0 ? many : "");
        for (const char *c = json_string_value(json_array_get(pieces, i)); *c != '\0'; c++) {
            dr_str_addn(out, strchr("\\%*?+|^$()[]{}", *c) != nullptr ? &one : c, 1);
        }
    }
}

static bool find_kind(const char *word, size_t bytes, enum dr_mask_kind *out)
{
    for (size_t i = 0; i < KINDS; i++) {
        if (bytes == strlen(kind_names[i]) && strncasecmp(word, kind_names[i], bytes) == 0) {
            *out = (enum dr_mask_kind)i;
            return true;
        }
    }
    return false;
}

/* NULL unless it is a string, a whole number or a boolean. */
static const char *read_scalar(const json_t *j, struct dr_arena *a)
{
    if (json_is_integer(j)) {
        return dr_arena_printf(a, "%" JSON_INTEGER_FORMAT, json_integer_value(j));
    }
    if (json_is_boolean(j)) {
        return json_is_true(j) ? "true" : "false";
    }
    const char *text = json_string_value(j);
    return text != nullptr && strlen(text) == json_string_length(j) ? text : nullptr;
}

/* What follows "random" or "hash": nothing, the suffix, or {"suffix": ...}. */
static const char *read_suffix(const json_t *j, struct dr_arena *a)
{
    /* In YAML, the schema makes a string of true. */
    const bool is_true =
        json_is_true(j) || (json_is_string(j) && strcmp(json_string_value(j), "true") == 0);
    if (json_is_null(j) || is_true || (json_is_object(j) && json_object_size(j) == 0)) {
        return "";
    }
    j = json_object_size(j) == 1 ? json_object_get(j, "suffix") : j;
    return json_is_string(j) ? read_scalar(j, a) : nullptr;
}

/* Sets `kind`, and returns the text; NULL if it is not a mask. */
static const char *read_form(const json_t *j, struct dr_arena *a, enum dr_mask_kind *kind)
{
    const char *word = json_string_value(j);
    const json_t *suffix = json_object_get(j, "suffix");
    const json_t *value = nullptr;
    *kind = DR_MASK_NULL;
    if (json_is_null(j) || (word != nullptr && strcmp(word, "~") == 0)) {
        return "";
    }
    if (word != nullptr) {
        return find_kind(word, strlen(word), kind) && !needs_text(*kind) ? "" : nullptr;
    }
    for (size_t i = DR_MASK_TEXT; value == nullptr && i < DR_MASK_NOW; i++) {
        value = json_object_get(j, kind_names[i]);
        *kind = (enum dr_mask_kind)i;
    }
    if (value == nullptr || json_object_size(j) != (suffix == nullptr ? 1U : 2U)) {
        return nullptr;
    }
    if (needs_text(*kind)) {
        return suffix == nullptr ? read_scalar(value, a) : nullptr;
    }
    const char *own = read_suffix(value, a);
    return suffix == nullptr                  ? own
           : own != nullptr && own[0] == '\0' ? read_suffix(suffix, a)
                                              : nullptr;
}

static enum dr_code read_mask(const json_t *j, const char *path, struct dr_arena *a,
                              struct dr_mask *m, struct dr_err *err)
{
    if (m->name[0] == '\0' || strlen(m->name) > NAME_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "%s: the name of a column must have 1 to %d bytes", path,
                       NAME_BYTES_MAX);
    }
    const char *text = read_form(j, a, &m->kind);
    if (text == nullptr) {
        return dr_fail(
            err, DR_INPUT,
            "%s.%s: expected null, random, hash, now, {\"text\": \"TEXT\"}, or random or hash "
            "with a suffix, as in {\"hash\": {\"suffix\": \"@example.invalid\"}}",
            path, m->name);
    }
    if (strlen(text) > DR_MASK_TEXT_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "%s.%s: the text has more than %d bytes", path, m->name,
                       DR_MASK_TEXT_BYTES_MAX);
    }
    m->name = dr_arena_strdup(a, m->name);
    m->text = dr_arena_strdup(a, text);
    return DR_OK;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct dr_mask *)a)->name, ((const struct dr_mask *)b)->name);
}

enum dr_code dr_masks_parse(const json_t *j, const char *path, struct dr_arena *a,
                            struct dr_masks *out, struct dr_err *err)
{
    const size_t count = json_object_size(j);
    if (count == 0 || count > DR_MASKS_MAX) {
        return dr_fail(err, DR_INPUT,
                       "%s: expected 1 to %d columns with their masks, as in {\"email\": \"hash\"}",
                       path, DR_MASKS_MAX);
    }
    *out = (struct dr_masks){.mask = dr_arena_array(a, count, sizeof *out->mask)};
    DR_JSON_MEMBERS (name, value, j) {
        out->mask[out->count] = (struct dr_mask){.name = name};
        struct dr_mask *m = &out->mask[out->count++];
        DR_TRY(read_mask(value, path, a, m, err));
        DR_AUTO(json)
        json_t *pieces = m->kind == DR_MASK_TEMPLATE ? dr_mask_pieces(m->text) : nullptr;
        for (size_t i = 1; i < json_array_size(pieces); i += 2) {
            const char *field = json_string_value(json_array_get(pieces, i));
            m->reads_masked |= json_object_get(j, field) != nullptr;
            if (strcasecmp(field, name) == 0) {
                return dr_fail(err, DR_INPUT, "%s.%s: the template would keep the value", path,
                               name);
            }
        }
    }
    qsort(out->mask, count, sizeof *out->mask, compare_names);
    return DR_OK;
}

bool dr_mask_is_update(const char *text)
{
    struct dr_json_span rest = {text, text == nullptr ? 0 : strlen(text)}, first;
    return dr_json_scan_next(&rest, nullptr, &first) && dr_json_span_is(first, "\"computed\"");
}

enum dr_code dr_masks_read(const char *text, struct dr_arena *a, struct dr_masks *out,
                           struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    DR_TRY(dr_json_parse("mask", text, strlen(text), &j, err));
    (void)json_object_del(j, "$elements"); /* for the adapter, which masks only some of an array */
    return dr_masks_parse(j, "mask", a, out, err);
}

/* ---- writing ---- */

static json_t *mask_json(enum dr_mask_kind kind, const char *text)
{
    if (kind == DR_MASK_NULL) {
        return json_null();
    }
    if (needs_text(kind)) {
        return json_pack("{s:s}", kind_names[kind], text);
    }
    return text[0] == '\0' ? json_string(kind_names[kind])
                           : json_pack("{s:{s:s}}", kind_names[kind], "suffix", text);
}

const char *dr_masks_text(const struct dr_masks *m, struct dr_arena *a)
{
    DR_AUTO(json) json_t *j = json_object();
    for (uint32_t i = 0; i < m->count; i++) {
        dr_json_put(&j, m->mask[i].name, mask_json(m->mask[i].kind, m->mask[i].text));
    }
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text(j);
    return text == nullptr ? nullptr : dr_arena_strdup(a, text);
}

enum dr_code dr_masks_add_option(json_t *masks, const char *text, struct dr_err *err)
{
    const size_t name_bytes = strcspn(text, "=");
    const char *word = text + name_bytes + (text[name_bytes] != '\0');
    const char *rest = word + strcspn(word, ":");
    enum dr_mask_kind kind = DR_MASK_NULL;
    if (name_bytes == 0 || !find_kind(word, (size_t)(rest - word), &kind) ||
        (*rest == '\0' ? needs_text(kind) : kind == DR_MASK_NULL || kind == DR_MASK_NOW)) {
        return dr_fail(err, DR_USAGE,
                       "--mask: write NAME=null, NAME=text:TEXT, NAME=template:TEXT, NAME=now, "
                       "NAME=random or NAME=hash; the last two may end with :SUFFIX");
    }
    if (json_object_getn(masks, text, name_bytes) != nullptr) {
        return dr_fail(err, DR_USAGE, "--mask: %.*s has two masks", (int)name_bytes, text);
    }
    json_t *mask = mask_json(kind, rest + (*rest != '\0'));
    return json_object_setn_new(masks, text, name_bytes, mask) == 0
               ? DR_OK
               : dr_fail(err, DR_INPUT, "--mask: not valid UTF-8");
}

void dr_masks_print(const struct dr_masks *m, struct dr_str *out)
{
    static const char *const words[KINDS] = {"null",         "", "random text",
                                             "a keyed hash", "", "the time if null"};
    for (const struct dr_mask *one = m->mask; one < m->mask + m->count; one++) {
        dr_str_addf(out, "%s%s becomes %s", one == m->mask ? "" : ", ", one->name,
                    words[one->kind]);
        if (one->kind == DR_MASK_TEXT || one->text[0] != '\0') {
            dr_str_addf(out, "%s\"%s\"", needs_text(one->kind) ? "" : " and ", one->text);
        }
    }
}

bool dr_masks_have(const struct dr_masks *m, enum dr_mask_kind kind)
{
    bool is_there = false;
    for (uint32_t i = 0; i < m->count; i++) {
        is_there = is_there || m->mask[i].kind == kind;
    }
    return is_there;
}

/* ---- tokens ---- */

bool dr_mask_is_token(const char *text, size_t bytes)
{
    bool is_token = bytes >= DR_MASK_PREFIX_BYTES + DR_MASK_DIGITS_MIN &&
                    memcmp(text, DR_MASK_PREFIX, DR_MASK_PREFIX_BYTES) == 0;
    for (size_t i = 0; is_token && i < DR_MASK_DIGITS_MIN; i++) {
        const char digit = text[DR_MASK_PREFIX_BYTES + i];
        is_token = digit != '\0' && strchr(DR_MASK_ALPHABET, digit) != nullptr;
    }
    return is_token;
}

void dr_mask_derive_key(const void *secret, size_t bytes, struct dr_mask_keys *keys)
{
    static const char label[] = "drover's key for masks";
    dr_keyed_hash_raw(label, strlen(label), secret, bytes, keys->key.bytes, sizeof keys->key.bytes);
    keys->key.is_set = true;
}

/* Tables hold these digits, so the way to compute them must never change. */
static void make_digits(const struct dr_mask *m, const struct dr_mask_keys *keys,
                        const struct dr_mask_source *from, char out[DR_MASK_DIGITS])
{
    static const struct dr_mask_keys none = {.seed = ""};
    uint8_t hash[2 * DR_MASK_DIGITS];
    uint8_t seed[DR_CIPHER_KEY_BYTES];
    uint8_t position[DR_CIPHER_KEY_BYTES];
    keys = keys != nullptr ? keys : &none;
    if (m->kind == DR_MASK_HASH) {
        dr_keyed_hash_raw(keys->key.bytes, sizeof keys->key.bytes, from->value, from->value_bytes,
                          hash, sizeof hash);
    } else {
        dr_keyed_hash_raw(nullptr, 0, keys->seed, strlen(keys->seed), seed, sizeof seed);
        dr_keyed_hash_raw(seed, sizeof seed, from->position, strlen(from->position), position,
                          sizeof position);
        dr_keyed_hash_raw(position, sizeof position, from->key, from->key_bytes, hash, sizeof hash);
    }
    for (size_t i = 0; i < DR_MASK_DIGITS; i++) {
        const size_t number = (size_t)hash[2 * i] << 8 | hash[2 * i + 1];
        out[i] = DR_MASK_ALPHABET[number % (sizeof DR_MASK_ALPHABET - 1)];
    }
}

void dr_mask_add_token(const struct dr_mask *m, const struct dr_mask_keys *keys,
                       const struct dr_mask_source *from, uint32_t digits, struct dr_str *out)
{
    char digit[DR_MASK_DIGITS];
    make_digits(m, keys, from, digit);
    dr_str_add(out, DR_MASK_PREFIX);
    dr_str_addn(out, digit, digits < DR_MASK_DIGITS ? digits : DR_MASK_DIGITS);
    dr_str_add(out, m->text);
}

bool dr_mask_is_token_of(const struct dr_mask *m, const struct dr_mask_keys *keys,
                         bool has_same_key, const struct dr_mask_source *from, const char *text,
                         size_t bytes)
{
    char digit[DR_MASK_DIGITS];
    const size_t suffix = strlen(m->text);
    const size_t digits = bytes - suffix - DR_MASK_PREFIX_BYTES; /* huge if the text is short */
    if (!dr_mask_is_token(text, bytes) || digits < DR_MASK_DIGITS_MIN || digits > DR_MASK_DIGITS ||
        memcmp(text + bytes - suffix, m->text, suffix) != 0) {
        return false;
    }
    make_digits(m, keys, from, digit);
    return (m->kind == DR_MASK_HASH && !has_same_key) ||
           memcmp(text + DR_MASK_PREFIX_BYTES, digit, digits) == 0;
}

/* ---- the schema of a frame ---- */

static const char *key_id(const struct dr_mask_keys *keys, char out[DR_MASK_KEY_ID_BYTES])
{
    uint8_t hash[DR_CIPHER_KEY_BYTES];
    if (keys == nullptr || !keys->key.is_set) {
        return "";
    }
    dr_keyed_hash_raw(nullptr, 0, keys->key.bytes, sizeof keys->key.bytes, hash, sizeof hash);
    (void)snprintf(out, DR_MASK_KEY_ID_BYTES, "%016" PRIx64, dr_get_le(hash, sizeof(uint64_t)));
    return out;
}

#define SCHEMA_END ",\"mask_key\":\"%s\"}"

void dr_mask_note_schema(const struct dr_range *range, struct dr_batch *batch)
{
    char id[DR_MASK_KEY_ID_BYTES];
    if (range->mask == nullptr || batch->schema == nullptr) {
        return;
    }
    batch->schema = dr_arena_printf(batch->arena, "%.*s,\"mask\":%s" SCHEMA_END,
                                    (int)(strrchr(batch->schema, '}') - batch->schema),
                                    batch->schema, range->mask, key_id(range->mask_keys, id));
}

bool dr_mask_has_same_key(const struct dr_range *range, const struct dr_batch *batch)
{
    char id[DR_MASK_KEY_ID_BYTES];
    char end[sizeof SCHEMA_END + DR_MASK_KEY_ID_BYTES];
    (void)snprintf(end, sizeof end, SCHEMA_END, key_id(range->mask_keys, id));
    return batch->schema != nullptr && strstr(batch->schema, end) != nullptr;
}
