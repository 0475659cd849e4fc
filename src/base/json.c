/* SPDX-License-Identifier: Apache-2.0 */
/* Parses JSON from outside within limits and words its errors. Text from the document is shortened
 * and sanitised before it enters a message. No state; any thread. */
#include "base/json.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/long_text.h"
#include "base/secret.h"
#include "base/text.h"
#include "base/yaml_private.h"

constexpr size_t SHOWN_BYTES = 64;
constexpr int DISTANCE_MAX = 2;
constexpr size_t DISTANCE_KEY_BYTES_MAX = 48;
constexpr size_t KNOWN_TEXT_BYTES = 800;
constexpr size_t EXPECTED_BYTES = 160;

/* Refuses too deep nesting with its place. jansson has a limit of its own (2048), but the code that
 * walks a document recursively wants a smaller one. */
static enum dr_code check_depth(const char *name, const char *text, size_t bytes,
                                struct dr_err *err)
{
    unsigned depth = 0;
    unsigned line = 1;
    size_t line_start = 0;
    bool is_in_string = false;
    for (size_t i = 0; i < bytes; i++) {
        char c = text[i];
        if (c == '\n') {
            line++;
            line_start = i + 1;
        } else if (is_in_string) {
            if (c == '\\') {
                i++;
            } else if (c == '"') {
                is_in_string = false;
            }
        } else if (c == '"') {
            is_in_string = true;
        } else if (c == '{' || c == '[') {
            depth++;
            if (depth > DR_JSON_DEPTH_MAX) {
                return dr_at_line(err, line,
                                  dr_fail(err, DR_INPUT, "%s:%u:%zu: nested deeper than %d levels",
                                          name, line, i - line_start + 1, DR_JSON_DEPTH_MAX));
            }
        } else if ((c == '}' || c == ']') && depth > 0) {
            depth--;
        }
    }
    return DR_OK;
}

/* Names what editors put into a file and people cannot see, by the token that jansson quotes. */
static const char *likely_cause(const json_error_t *error)
{
    static const struct {
        const char *sign, *cause;
    } causes[] = {
        {"unable to decode byte", "; the text is not UTF-8 (Windows-1252?), save it as UTF-8"},
        {"near '\u201c", "; that is a typographic quote, write \""},
        {"near '\u201d", "; that is a typographic quote, write \""},
        {"near '\u201e", "; that is a typographic quote, write \""},
        {"near '\u00a0", "; that is a no-break space, write a plain one"},
        {"near '\u200b", "; that is a zero-width space, remove it"},
        {"near '/'", "; JSON has no comments"},
        {"near '#'", "; JSON has no comments"},
        {"string or '}' expected near '}'", "; remove the comma before it"},
        {"near '`'", "; remove the Markdown fence around the JSON"},
        {"near end of file", "; the text is empty or cut off"},
        {"invalid escape", "; a backslash is written \\\\"},
    };
    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        if (strstr(error->text, causes[i].sign) != nullptr) {
            return causes[i].cause;
        }
    }
    return "";
}

/* jansson quotes the token at the mistake. After a stray quote or backslash that is a part of a
 * password, so only a single punctuation mark or a repeated key is shown. */
static void drop_quoted_token(json_error_t *error)
{
    static const char lead[] = " near '";
    char *near = strstr(error->text, lead);
    if (near == nullptr || json_error_code(error) == json_error_duplicate_key) {
        return;
    }
    const char *token = near + strlen(lead);
    if (!ispunct((unsigned char)token[0]) || strcmp(token + 1, "'") != 0) {
        *near = '\0';
    }
}

enum dr_code dr_json_parse(const char *name, const char *text, size_t bytes, json_t **out,
                           struct dr_err *err)
{
    return dr_json_parse_upto(name, text, bytes, DR_JSON_BYTES_MAX, out, err);
}

enum dr_code dr_json_parse_upto(const char *name, const char *text, size_t bytes, size_t bytes_max,
                                json_t **out, struct dr_err *err)
{
    *out = nullptr;
    if (bytes > bytes_max) {
        return dr_fail(err, DR_INPUT, "%s: JSON text of %zu bytes; at most %zu are accepted", name,
                       bytes, bytes_max);
    }
    DR_TRY(check_depth(name, text, bytes, err));

    json_error_t error;
    json_t *parsed = json_loadb(text, bytes, JSON_REJECT_DUPLICATES | JSON_DECODE_ANY, &error);
    if (parsed != nullptr) {
        *out = parsed;
        return DR_OK;
    }
    const char *cause = likely_cause(&error);
    drop_quoted_token(&error);
    for (char *at = error.text; *at != '\0'; at++) { /* it quotes the document */
        if ((unsigned char)*at < ' ' || *at == 0x7f) {
            *at = ' ';
        }
    }
    (void)dr_fail(err, DR_INPUT, "%s:%d:%d: %s%s", name, error.line, error.column, error.text,
                  cause);
    return dr_at_line(err, error.line > 0 ? (unsigned)error.line : 0, DR_INPUT);
}

enum dr_code dr_json_parse_saved(const char *name, const char *data, size_t bytes, size_t bytes_max,
                                 json_t **out, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    if (bytes > bytes_max || !dr_text_needs_decoding(data, bytes)) {
        return dr_json_parse_upto(name, data, bytes, bytes_max, out, err);
    }
    *out = nullptr;
    DR_TRY(dr_text_decode(name, data, bytes, &text, err));
    return dr_json_parse_upto(name, text, strlen(text), bytes_max, out, err);
}

enum dr_code dr_json_load(const char *path, json_t **out, struct dr_err *err)
{
    struct dr_yaml *d = nullptr;
    const enum dr_code rc = dr_yaml_load(path, DR_JSON_BYTES_MAX, &d, err);
    *out = rc == DR_OK ? json_incref(dr_yaml_root(d)) : nullptr;
    dr_yaml_destroy(d);
    return rc;
}

json_t *dr_json_parse_stored(const char *text, size_t bytes)
{
    json_t *value = nullptr;
    return dr_json_parse_upto("stored text", text, bytes, bytes, &value, nullptr) == DR_OK
               ? value
               : nullptr;
}

/* From the start of the process, jansson fails only for what it is given. */
__attribute__((constructor)) static void use_own_allocator(void)
{
    json_set_alloc_funcs(dr_malloc, dr_free);
}

static int append_piece(const char *piece, size_t bytes, void *arg)
{
    struct dr_str *s = arg;
    dr_str_addn(s, piece, bytes);
    return 0;
}

static char *write_text(const json_t *j, size_t flags)
{
    struct dr_str s = {};
    /* Through a callback, so that the text is not copied again. */
    if (dr_long_text_dump(j, append_piece, &s, JSON_COMPACT | JSON_ENCODE_ANY | flags) != 0) {
        dr_str_fini(&s);
        return nullptr;
    }
    return dr_str_take(&s);
}

void dr_json_append(struct dr_str *out, const json_t *j)
{
    const int failure = dr_long_text_dump(j, append_piece, out, JSON_COMPACT | JSON_ENCODE_ANY);
    assert(failure == 0);
}

char *dr_json_text(const json_t *j)
{
    return write_text(j, JSON_SORT_KEYS);
}

static int hash_piece(const char *piece, size_t bytes, void *arg)
{
    uint64_t *hash = arg;
    *hash = dr_fnv1a(*hash, piece, bytes);
    return 0;
}

bool dr_json_hash(const json_t *j, uint64_t *hash_out)
{
    *hash_out = DR_FNV_START;
    return dr_long_text_dump(j, hash_piece, hash_out,
                             JSON_COMPACT | JSON_ENCODE_ANY | JSON_SORT_KEYS) == 0;
}

char *dr_json_text_in_order(const json_t *j)
{
    return write_text(j, JSON_PRESERVE_ORDER);
}

const char *dr_json_show(const char *text, char *buf, size_t buf_bytes)
{
    char shown[2 * SHOWN_BYTES];
    assert(buf_bytes < sizeof shown);
    dr_copy_text(buf, buf_bytes, dr_secret_hide(text, strlen(text), shown, sizeof shown));
    size_t length = strlen(buf);
    while (length > 0 && ((unsigned char)shown[length] & 0xc0) == 0x80) {
        length--;
    }
    buf[length] = '\0';
    for (char *at = buf; *at != '\0'; at++) {
        if ((unsigned char)*at < ' ' || *at == 0x7f || *at == '"') {
            *at = '?';
        }
    }
    return buf;
}

static const char *type_name(const json_t *j)
{
    switch (json_typeof(j)) {
    case JSON_OBJECT:
        return "object";
    case JSON_ARRAY:
        return "array";
    case JSON_STRING:
        return "string";
    case JSON_INTEGER:
        return "whole number";
    case JSON_REAL:
        return "number with a fraction";
    case JSON_TRUE:
    case JSON_FALSE:
        return "true or false";
    case JSON_NULL:
        return "null";
    }
    return "nothing";
}

/* "string", or the number itself when the type is right and only the value is not. */
static const char *describe(const json_t *j, char *buf, size_t buf_bytes)
{
    if (json_is_integer(j)) {
        (void)snprintf(buf, buf_bytes, "%" JSON_INTEGER_FORMAT, json_integer_value(j));
    } else if (json_is_real(j)) {
        char digits[32]; /* 2.0 keeps its point, which is why it is not a whole number */
        (void)snprintf(digits, sizeof digits, "%.15g", json_real_value(j));
        (void)snprintf(buf, buf_bytes, "%s%s", digits,
                       strpbrk(digits, ".e") == nullptr ? ".0" : "");
    } else {
        dr_copy_text(buf, buf_bytes, type_name(j));
    }
    return buf;
}

static void refuse_value(struct dr_jr *r, const char *key, const char *expected,
                         const json_t *found)
{
    char text[SHOWN_BYTES];
    r->rc = dr_fail(r->err, DR_INPUT, "%s.%s: expected %s, found %s", r->path, key, expected,
                    describe(found, text, sizeof text));
}

void dr_jr_init(struct dr_jr *r, const json_t *j, const char *path, struct dr_err *err)
{
    *r = (struct dr_jr){.object = j, .path = path, .err = err, .rc = DR_OK};
    if (!json_is_object(j)) {
        r->object = nullptr;
        r->rc = dr_fail(err, DR_INPUT, "%s: expected an object, found %s", path,
                        j == nullptr ? "nothing" : type_name(j));
    }
}

/* Levenshtein distance; keys longer than the table are never "near". */
static size_t edit_distance(const char *a, const char *b)
{
    size_t a_len = strlen(a);
    size_t b_len = strlen(b);
    if (a_len > DISTANCE_KEY_BYTES_MAX || b_len > DISTANCE_KEY_BYTES_MAX) {
        return SIZE_MAX;
    }
    size_t row[DISTANCE_KEY_BYTES_MAX + 1];
    for (size_t j = 0; j <= b_len; j++) {
        row[j] = j;
    }
    for (size_t i = 1; i <= a_len; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= b_len; j++) {
            size_t replace = diagonal + (a[i - 1] == b[j - 1] ? 0 : 1);
            size_t remove_or_add = (row[j] < row[j - 1] ? row[j] : row[j - 1]) + 1;
            diagonal = row[j];
            row[j] = replace < remove_or_add ? replace : remove_or_add;
        }
    }
    return row[b_len];
}

/* A missing key is often there but misspelt, which is more useful to report. */
static void refuse_missing(struct dr_jr *r, const char *key)
{
    json_t *object = (json_t *)r->object;
    for (void *at = json_object_iter(object); at != nullptr;
         at = json_object_iter_next(object, at)) {
        const char *other = json_object_iter_key(at);
        size_t distance = edit_distance(other, key);
        if (distance <= DISTANCE_MAX && distance < strlen(key)) {
            char shown[SHOWN_BYTES];
            r->rc = dr_fail(r->err, DR_INPUT, "%s: unknown key \"%s\" (did you mean \"%s\"?)",
                            r->path, dr_json_show(other, shown, sizeof shown), key);
            (void)dr_at_member(r->err, shown, r->rc);
            return;
        }
    }
    r->rc = dr_fail(r->err, DR_INPUT, "%s: key \"%s\" is missing", r->path, key);
    (void)dr_at_member(r->err, key, r->rc);
}

/* Note the key as known and look it up; NULL when absent or when a mistake was made before. */
static const json_t *get_value(struct dr_jr *r, const char *key, bool is_required)
{
    if (r->rc != DR_OK) {
        return nullptr;
    }
    assert(r->known_count < DR_JSON_KEYS_MAX);
    r->known[r->known_count++] = key;
    const json_t *value = json_object_get(r->object, key);
    if (value == nullptr && is_required) {
        refuse_missing(r, key);
    }
    return value;
}

const char *dr_jr_spelling(struct dr_jr *r, const char *key, const char *old)
{
    if (r->rc != DR_OK || json_object_get(r->object, old) == nullptr) {
        return key;
    }
    if (json_object_get(r->object, key) != nullptr) {
        r->rc = dr_fail(r->err, DR_INPUT, "%s.%s: is an older name of \"%s\"; give only one",
                        r->path, old, key);
    }
    return old;
}

bool dr_jr_any(struct dr_jr *r, const char *key, bool is_required, const json_t **out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    *out = value;
    return true;
}

bool dr_jr_string(struct dr_jr *r, const char *key, bool is_required, const char **out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    if (!json_is_string(value)) {
        refuse_value(r, key, "a string", value);
        return false;
    }
    *out = json_string_value(value);
    return true;
}

bool dr_jr_u64(struct dr_jr *r, const char *key, bool is_required, uint64_t min, uint64_t max,
               uint64_t *out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    json_int_t number = json_integer_value(value);
    if (!json_is_integer(value) || number < 0 || (uint64_t)number < min || (uint64_t)number > max) {
        char expected[96];
        (void)snprintf(expected, sizeof expected, "a whole number from %" PRIu64 " to %" PRIu64,
                       min, max);
        refuse_value(r, key, expected, value);
        return false;
    }
    *out = (uint64_t)number;
    return true;
}

bool dr_jr_i64(struct dr_jr *r, const char *key, bool is_required, int64_t min, int64_t max,
               int64_t *out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    json_int_t number = json_integer_value(value);
    if (!json_is_integer(value) || number < min || number > max) {
        char expected[96];
        (void)snprintf(expected, sizeof expected, "a whole number from %" PRId64 " to %" PRId64,
                       min, max);
        refuse_value(r, key, expected, value);
        return false;
    }
    *out = number;
    return true;
}

bool dr_jr_real(struct dr_jr *r, const char *key, bool is_required, double min, double max,
                double *out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    double number = json_number_value(value);
    if (!json_is_number(value) || !isfinite(number) || number < min || number > max) {
        char expected[96];
        (void)snprintf(expected, sizeof expected, "a number from %g to %g", min, max);
        refuse_value(r, key, expected, value);
        return false;
    }
    *out = number;
    return true;
}

bool dr_jr_bool(struct dr_jr *r, const char *key, bool is_required, bool *out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    if (!json_is_boolean(value)) {
        refuse_value(r, key, "true or false", value);
        return false;
    }
    *out = json_is_true(value);
    return true;
}

bool dr_jr_object(struct dr_jr *r, const char *key, bool is_required, const json_t **out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    if (!json_is_object(value)) {
        refuse_value(r, key, "an object", value);
        return false;
    }
    *out = value;
    return true;
}

bool dr_jr_array(struct dr_jr *r, const char *key, bool is_required, size_t items_max,
                 const json_t **out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    if (!json_is_array(value)) {
        refuse_value(r, key, "an array", value);
        return false;
    }
    if (json_array_size(value) > items_max) {
        r->rc = dr_fail(r->err, DR_INPUT, "%s.%s: expected at most %zu items, found %zu", r->path,
                        key, items_max, json_array_size(value));
        return false;
    }
    *out = value;
    return true;
}

bool dr_jr_duration(struct dr_jr *r, const char *key, bool is_required, uint64_t *ms_out)
{
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    const double seconds_max = 1e12; /* 31,000 years: keeps the conversion below exact */
    if (json_is_string(value)) {
        if (dr_parse_duration_ms(json_string_value(value), ms_out)) {
            return true;
        }
        char text[SHOWN_BYTES];
        r->rc = dr_fail(r->err, DR_INPUT,
                        "%s.%s: expected a duration such as \"90s\", \"30m\", \"2h\" or a number "
                        "of seconds, found \"%s\"",
                        r->path, key, dr_json_show(json_string_value(value), text, sizeof text));
        return false;
    }
    double seconds = json_number_value(value);
    if (!json_is_number(value) || !(seconds >= 0) || seconds > seconds_max) {
        refuse_value(r, key, "a duration such as \"90s\", \"30m\", \"2h\" or a number of seconds",
                     value);
        return false;
    }
    *ms_out = (uint64_t)(seconds * 1000.0 + 0.5);
    return true;
}

/* Like refuse_value, but shows a string: its spelling is the mistake. */
static void refuse_spelling(struct dr_jr *r, const char *key, const char *expected,
                            const json_t *found)
{
    char text[SHOWN_BYTES];
    if (!json_is_string(found)) {
        refuse_value(r, key, expected, found);
        return;
    }
    r->rc = dr_fail(r->err, DR_INPUT, "%s.%s: expected %s, found \"%s\"", r->path, key, expected,
                    dr_json_show(json_string_value(found), text, sizeof text));
}

/* The text of a string or the digits of a whole number; NULL for any other value. */
static const char *scalar_text(const json_t *j, char *buf, size_t buf_bytes)
{
    return json_is_integer(j) ? describe(j, buf, buf_bytes) : json_string_value(j);
}

static bool read_quantity(struct dr_jr *r, const char *key, bool is_required,
                          bool (*parse)(const char *, uint64_t *), uint64_t min, uint64_t max,
                          uint64_t *out)
{
    char text[EXPECTED_BYTES];
    uint64_t n = 0;
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    if (parse(scalar_text(value, text, sizeof text), &n) && n >= min && n <= max) {
        *out = n;
        return true;
    }
    const char *units = parse == dr_parse_size ? " (units: kB, MB, KiB, MiB)" : " (units: k, M, G)";
    (void)snprintf(text, sizeof text, "a whole number from %" PRIu64 " to %" PRIu64 "%s", min, max,
                   json_is_string(value) ? units : "");
    refuse_spelling(r, key, text, value);
    return false;
}

bool dr_jr_count(struct dr_jr *r, const char *key, bool is_required, uint64_t min, uint64_t max,
                 uint64_t *out)
{
    return read_quantity(r, key, is_required, dr_parse_count, min, max, out);
}

bool dr_jr_size(struct dr_jr *r, const char *key, bool is_required, uint64_t min, uint64_t max,
                uint64_t *bytes_out)
{
    return read_quantity(r, key, is_required, dr_parse_size, min, max, bytes_out);
}

bool dr_jr_span(struct dr_jr *r, const char *key, bool is_required, uint64_t unit_ms, uint64_t min,
                uint64_t max, uint64_t *units_out)
{
    char text[EXPECTED_BYTES];
    uint64_t n = 0;
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    if (dr_parse_span(scalar_text(value, text, sizeof text), unit_ms, &n) && n >= min && n <= max) {
        *units_out = n;
        return true;
    }
    (void)snprintf(text, sizeof text,
                   "a whole number from %" PRIu64 " to %" PRIu64
                   " (%s; or with a unit: ms, s, m, h, d, w)",
                   min, max, dr_span_unit_name(unit_ms));
    refuse_spelling(r, key, text, value);
    return false;
}

bool dr_jr_date(struct dr_jr *r, const char *key, bool is_required, struct dr_date *out)
{
    char text[SHOWN_BYTES];
    const json_t *value = get_value(r, key, is_required);
    if (value == nullptr) {
        return false;
    }
    if (!dr_parse_date(scalar_text(value, text, sizeof text), out)) {
        refuse_spelling(r, key, DR_DATE_FORMS, value);
        return false;
    }
    return true;
}

/* The known key most like `key`, or NULL. A distance as long as the key would match anything. */
static const char *find_nearest(const struct dr_jr *r, const char *key)
{
    const char *nearest = nullptr;
    size_t best = DISTANCE_MAX + 1;
    for (unsigned i = 0; i < r->known_count; i++) {
        const char *rest = strstr(r->known[i], key) == r->known[i] ? r->known[i] + strlen(key) : "";
        size_t distance = strcmp(rest, "_ms") == 0 ? 1 : edit_distance(key, r->known[i]);
        if (distance < best && distance < strlen(r->known[i])) {
            best = distance;
            nearest = r->known[i];
        }
    }
    return nearest;
}

bool dr_jr_is_known(const struct dr_jr *r, const char *key)
{
    for (unsigned i = 0; i < r->known_count; i++) {
        if (strcmp(r->known[i], key) == 0) {
            return true;
        }
    }
    return false;
}

static void list_known(const struct dr_jr *r, char *buf, size_t buf_bytes)
{
    size_t used = 0;
    buf[0] = '\0';
    for (unsigned i = 0; i < r->known_count && used < buf_bytes; i++) {
        int length =
            snprintf(buf + used, buf_bytes - used, "%s%s", i == 0 ? "" : ", ", r->known[i]);
        used += length > 0 ? (size_t)length : 0;
    }
}

enum dr_code dr_jr_finish(struct dr_jr *r)
{
    if (r->rc != DR_OK) {
        return r->rc;
    }
    /* jansson's iterator wants a pointer to non-const, but only reads through it. */
    json_t *object = (json_t *)r->object;
    for (void *at = json_object_iter(object); at != nullptr;
         at = json_object_iter_next(object, at)) {
        const char *key = json_object_iter_key(at);
        if (dr_jr_is_known(r, key)) {
            continue;
        }
        char shown[SHOWN_BYTES];
        (void)dr_json_show(key, shown, sizeof shown);
        const char *nearest = find_nearest(r, key);
        if (nearest != nullptr) {
            r->rc = dr_fail(r->err, DR_INPUT, "%s: unknown key \"%s\" (did you mean \"%s\"?)",
                            r->path, shown, nearest);
        } else {
            char known[KNOWN_TEXT_BYTES];
            list_known(r, known, sizeof known);
            r->rc = dr_fail(r->err, DR_INPUT, "%s: unknown key \"%s\" (known: %s)", r->path, shown,
                            known);
        }
        return dr_at_member(r->err, shown, r->rc);
    }
    return r->rc;
}
