/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a text holds one of the people's values, in any of its usual spellings. A
 * worker's thread. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/unicode.h"
#include "base/words.h"
#include "jobs/subject_erase/check/verify_private.h"

constexpr int UUID_DIGITS = 32;
constexpr size_t UUID_BYTES = 36;

/* Whether an id cannot occur by chance, such as a UUID, an ObjectId or a long random text. */
static bool is_rare(const char *id)
{
    return strlen(id) >= RARE_BYTES_MIN && strlen(id) <= RARE_BYTES_MAX &&
           strchr(id, ' ') == nullptr && !dr_parse_i64(id, &(int64_t){});
}

/* A UUID with its dashes if it has none, and else without them. NULL for any other text. */
static const char *respell(const char *id, char out[UUID_BYTES + 1])
{
    const size_t bytes = strlen(id);
    size_t n = 0;
    if ((bytes != UUID_BYTES && bytes != UUID_DIGITS) || strspn(id, "0123456789abcdef-") != bytes) {
        return nullptr;
    }
    for (size_t i = 0; i < bytes; i++) {
        if (bytes == UUID_DIGITS && i >= 8 && i <= 20 && i % 4 == 0) {
            out[n++] = '-';
        }
        out[n] = id[i];
        n += id[i] != '-';
    }
    out[n] = '\0';
    return n + bytes == UUID_BYTES + UUID_DIGITS ? out : nullptr;
}

static bool has_rare_word(const json_t *set, const char *text)
{
    for (const char *from = text; *from != '\0'; from++) {
        const bool is_start = from == text || !isalnum((unsigned char)from[-1]);
        for (size_t n = 1; is_start && n <= RARE_BYTES_MAX && from[n - 1] != '\0'; n++) {
            const json_t *id = n >= RARE_BYTES_MIN && !isalnum((unsigned char)from[n])
                                   ? json_object_getn(set, from, n)
                                   : nullptr;
            if (id != nullptr && is_rare(json_string_value(id))) {
                return true;
            }
        }
    }
    return false;
}

/* While v->is_excluding, it first drops the text from the kind's set. Overwrites v->folded. */
static bool holds(struct verifier *v, const struct probe *probe, const char *data, size_t bytes)
{
    json_t *set = probe->kind->set;
    dr_unicode_fold(data, bytes, &v->folded);
    const char *text = dr_str_text(&v->folded);
    if (v->is_excluding) {
        (void)json_object_del(set, text);
        (void)json_object_del(set, respell(text, (char[UUID_BYTES + 1]){}));
    }
    if (probe->id_bytes > 0) {
        return has_rare_word(set, text);
    }
    return json_object_get(set, text) != nullptr ||
           (strcmp(probe->kind->name, SUBJECT_ADDRESSES) == 0 && subject_has_address(set, text));
}

/* The ASCII character that an HTML reference at the start of `data` means, and its length in
 * *bytes_out; or 0. */
static char read_reference(const char *data, size_t bytes, size_t *bytes_out)
{
    char text[sizeof "&#x0027;"] = "", *end = text;
    memcpy(text, data, bytes < sizeof text ? bytes : sizeof text - 1);
    const bool is_hex = strncasecmp(text, "&#x", 3) == 0;
    const long code = text[1] == '#' ? strtol(text + 2 + is_hex, &end, is_hex ? 16 : 10) : 0;
    *bytes_out = strcspn(text, ";") + 1;
    return (char)(*end == ';' && code > 0 && isascii(code) ? code
                  : dr_starts_with(text, "&apos;")         ? '\''
                  : dr_starts_with(text, "&amp;")          ? '&'
                                                           : 0);
}

/* A URL writes @ as %40, and a URL inside a URL as %2540. A form also writes a blank as +, and HTML
 * an apostrophe as &#x27;. */
static bool contains_encoded(struct verifier *v, const struct probe *probe, const char *data,
                             size_t bytes, char plus)
{
    DR_AUTO(str) struct dr_str plain = {};
    if (bytes == 0 ||
        (memchr(data, '%', bytes) == nullptr && memchr(data, '&', bytes) == nullptr)) {
        return false;
    }
    for (size_t i = 0, length = 0; i < bytes; i++) {
        const char meant =
            (char)(data[i] == '&' ? read_reference(data + i, bytes - i, &length) : 0);
        char c = (char)(meant != 0 ? meant : data[i] == '+' ? plus : data[i]);
        i += meant != 0 ? length - 1 : 0;
        for (; c == '%' && i + 2 < bytes && isxdigit((unsigned char)data[i + 1]) &&
               isxdigit((unsigned char)data[i + 2]);
             i += 2) {
            c = (char)strtol((char[]){data[i + 1], data[i + 2], '\0'}, nullptr, 16);
        }
        dr_str_addc(&plain, (char)(c != '\0' ? c : ' '));
    }
    return subject_ok(&v->memory) && holds(v, probe, plain.data, plain.len);
}

bool verify_contains_entry(struct verifier *v, const struct probe *probe, const char *data,
                           size_t bytes)
{
    const bool is_id = probe->kind->is_id;
    bool is_found = false;
    for (size_t from = 0, upto = 0; !is_found && from < bytes; from = ++upto) {
        while (upto < bytes && !iscntrl((unsigned char)data[upto]) &&
               !(is_id && strchr("{}[]\", ", data[upto]) != nullptr)) {
            upto++;
        }
        is_found = upto > from && holds(v, probe, data + from, upto - from);
    }
    return is_found;
}

/* JSON may write any character as an escape. */
bool verify_contains(struct verifier *v, const struct probe *probe, const char *data, size_t bytes)
{
    bool is_found = holds(v, probe, data, bytes) || contains_encoded(v, probe, data, bytes, '+') ||
                    contains_encoded(v, probe, data, bytes, ' ');
    const bool has_escapes = bytes > 0 && memchr(data, '\\', bytes) != nullptr;
    for (size_t from = 0, upto = 0; has_escapes && !is_found && from < bytes; from = upto + 1) {
        for (upto = from + 1; data[from] == '"' && upto < bytes && data[upto] != '"'; upto++) {
            upto += data[upto] == '\\';
        }
        if (data[from] != '"') {
            upto = from;
        } else if (upto < bytes) {
            DR_AUTO(json)
            json_t *s = json_loadb(data + from, upto + 1 - from, JSON_DECODE_ANY, nullptr);
            is_found = s != nullptr &&
                       verify_contains(v, probe, json_string_value(s), json_string_length(s));
        }
    }
    return is_found;
}

void verify_fold_values(struct verifier *v, struct value_kind *kind, const json_t *values)
{
    json_t *set = kind->set = json_object();
    DR_JSON_EACH (value, values) {
        dr_unicode_fold(json_string_value(value), json_string_length(value), &v->folded);
        if (subject_ok(&v->memory) && v->folded.len > 0) {
            subject_put(&v->memory, set, v->folded.data, json_incref(value));
        }
        const char *other = respell(dr_str_text(&v->folded), (char[UUID_BYTES + 1]){});
        if (other != nullptr) {
            subject_put(&v->memory, set, other, json_string(other));
        }
        if (kind->of != nullptr && is_rare(json_string_value(value))) {
            kind->rare = json_string_value(value);
        }
    }
}
