/* SPDX-License-Identifier: Apache-2.0 */
/* Takes values out of items. Every value becomes a text. NULL and empty values are left out, so
 * they select nothing. Runs on the search's thread. */
#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/unicode.h"
#include "base/words.h"
#include "jobs/subject_erase/walk/search.h"

constexpr int OBJECT_ID_DIGITS = 24;
constexpr int UUID_DIGITS = 32;
constexpr double EXACT_DOUBLE_MAX = 9007199254740992.0;

/* ---- types ---- */

/* Reduces the text to lower-case digits, without \x and hyphens. False unless those are whole
 * bytes; the text may have changed even then. */
static bool keep_hex_digits(struct dr_str *text)
{
    const char *from = dr_str_text(text);
    if (dr_starts_with(from, "\\x")) {
        from += 2;
    }
    if (*from == '\0' || from[strspn(from, "0123456789abcdefABCDEF-")] != '\0') {
        return false;
    }
    size_t len = 0;
    for (; *from != '\0'; from++) {
        if (*from != '-') {
            text->data[len++] = (char)tolower((unsigned char)*from);
        }
    }
    text->len = len;
    text->data[len] = '\0';
    return len > 0 && len % 2 == 0;
}

static bool has_binary_column(const struct subject_site *site, const char *path)
{
    if (site == nullptr || site->table == nullptr) {
        return false;
    }
    const struct dr_sql_column *c = dr_sql_table_column(site->table, path);
    return c != nullptr && c->logical == DR_LOGICAL_BINARY;
}

/* Whether it is \x and pairs of digits, which is how a row shows a binary value. */
static bool is_shown_binary(const struct dr_str *text)
{
    const char *hex = dr_str_text(text);
    return dr_starts_with(hex, "\\x") && text->len % 2 == 0 &&
           strspn(hex + 2, "0123456789abcdef") == text->len - 2;
}

bool subject_decode_bytes(const struct subject_site *site, const char *path, struct dr_str *text)
{
    if (!has_binary_column(site, path) || !is_shown_binary(text)) {
        return false;
    }
    DR_AUTO(str) struct dr_str plain = {};
    for (size_t i = 2; i < text->len; i += 2) {
        const char digits[] = {text->data[i], text->data[i + 1], '\0'};
        const long byte = strtol(digits, nullptr, 16);
        if (iscntrl((int)byte)) {
            return false;
        }
        dr_str_addc(&plain, (char)byte);
    }
    if (plain.len == 0 || dr_unicode_valid_bytes(plain.data, plain.len) != plain.len) {
        return false;
    }
    dr_str_clear(text);
    dr_str_addn(text, plain.data, plain.len);
    return true;
}

void subject_add_decoded(struct subject_search *s, const struct subject_site *site,
                         const char *path, json_t *texts)
{
    DR_AUTO(str) struct dr_str text = {};
    for (size_t i = json_array_size(texts); i-- > 0;) {
        dr_str_clear(&text);
        dr_str_add(&text, json_string_value(json_array_get(texts, i)));
        const bool holds_text = subject_decode_bytes(site, path, &text);
        if (holds_text) {
            subject_push(s, texts, json_string(text.data));
        }
    }
}

/* Only the usual spelling counts: 04, -0 and 4abc are not integers. */
static bool is_integer(const char *text)
{
    const char *digits = text[0] == '-' ? text + 1 : text;
    if (digits[0] == '0') {
        return strcmp(text, "0") == 0;
    }
    return digits[0] != '\0' && digits[strspn(digits, "0123456789")] == '\0';
}

static bool convert_to_uuid(struct dr_str *text)
{
    const bool is_hex = keep_hex_digits(text);
    if (!is_hex || text->len != UUID_DIGITS) {
        return false;
    }
    char digits[UUID_DIGITS + 1];
    dr_copy_text(digits, sizeof digits, text->data);
    dr_str_clear(text);
    dr_str_addf(text, "%.8s-%.4s-%.4s-%.4s-%s", digits, digits + 8, digits + 12, digits + 16,
                digits + 20);
    return true;
}

bool subject_convert(enum dr_subject_type type, struct dr_str *text)
{
    switch (type) {
    case DR_SUBJECT_INTEGER:
        return is_integer(dr_str_text(text));
    case DR_SUBJECT_OBJECT_ID: {
        const bool is_hex = keep_hex_digits(text);
        return is_hex && text->len == OBJECT_ID_DIGITS;
    }
    case DR_SUBJECT_HEX:
        return keep_hex_digits(text);
    case DR_SUBJECT_UUID:
        return convert_to_uuid(text);
    case DR_SUBJECT_ANY:
    case DR_SUBJECT_STRING:
    case DR_SUBJECT_BOOLEAN:
        break;
    }
    return true;
}

/* ---- out of items ---- */

struct found_texts {
    struct subject_search *search;
    json_t *texts;
};

static bool push_text(void *arg, const char *text, size_t bytes)
{
    const struct found_texts *found = arg;
    subject_push(found->search, found->texts, json_stringn(text, bytes));
    return true;
}

/* A string that is not empty, and has no NUL in it. */
static bool is_usable_string(const json_t *value)
{
    const char *text = json_string_value(value);
    return text != nullptr && text[0] != '\0' && strlen(text) == json_string_length(value);
}

static bool is_exact_whole_real(const json_t *value)
{
    const double real = json_real_value(value);
    return json_is_real(value) && real == floor(real) && fabs(real) < EXACT_DOUBLE_MAX;
}

/* Appends the text of a scalar, if it can identify somebody. */
static void add_scalar(struct subject_search *s, const json_t *value, json_t *texts)
{
    if (is_usable_string(value)) {
        subject_push(s, texts, json_incref((json_t *)value));
    } else if (json_is_integer(value)) {
        subject_push(s, texts, json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value)));
    } else if (is_exact_whole_real(value)) {
        subject_push(s, texts, json_sprintf("%.0f", json_real_value(value)));
    } else if (json_is_boolean(value)) {
        subject_push(s, texts, json_string(json_is_true(value) ? "true" : "false"));
    } else if (json_is_object(value)) { /* Extended JSON, spelled as it is in archived items */
        (void)erasure_json_value(value, push_text, &(struct found_texts){s, texts});
    }
}

/* The member that a dotted path begins with, or NULL. A key may have dots, so the longest one that
 * fits wins. It may be followed by [] in the path. */
static const json_t *find_first_member(const json_t *object, const char *path,
                                       const char **rest_out)
{
    for (size_t len = strlen(path); len > 0; len--) {
        const char *end = path + len;
        if (*end != '\0' && *end != '.') {
            continue;
        }
        const bool has_brackets = len > 2 && memcmp(end - 2, "[]", 2) == 0;
        const json_t *member = json_object_getn(object, path, has_brackets ? len - 2 : len);
        if (member != nullptr) {
            *rest_out = *end == '.' ? end + 1 : end;
            return member;
        }
    }
    return nullptr;
}

enum extracted_form { AS_TEXTS, AS_THEY_ARE };

/* Appends the values at `path` to `found`. Any element of a list counts, and a string on the way is
 * read as JSON. */
static void extract(struct subject_search *s, const json_t *item, const char *path,
                    enum extracted_form form, json_t *found)
{
    if (json_is_array(item)) {
        DR_JSON_EACH (element, item) {
            extract(s, element, path, form, found);
        }
    } else if (*path == '\0' && form == AS_THEY_ARE) {
        (void)json_array_append(found, (json_t *)item);
    } else if (*path == '\0') {
        add_scalar(s, item, found);
    } else if (json_is_string(item)) {
        DR_AUTO(json) json_t *inner = json_loads(json_string_value(item), 0, nullptr);
        extract(s, inner, path, form, found);
    } else if (json_is_object(item)) {
        const char *rest = nullptr;
        const json_t *member = find_first_member(item, path, &rest);
        if (member != nullptr) {
            extract(s, member, rest, form, found);
        }
    }
}

void subject_extract(struct subject_search *s, const json_t *item, const char *path, json_t *texts)
{
    extract(s, item, path, AS_TEXTS, texts);
}

/* ---- elements of a list ---- */

/* Tries every lookup, because each marks the people that it finds. */
static bool matches_any_lookup(struct subject_search *s, const struct subject_site *site,
                               const json_t *item)
{
    bool is_match = false;
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        is_match |= subject_values_match(s, site, i, item, nullptr);
    }
    return is_match;
}

/* Deletes from an element the lists that other places have as their "elements", since an export
 * reports those separately. */
static void drop_inner_lists(const struct subject_search *s, const struct subject_site *site,
                             json_t *element)
{
    const char *outer = site->place->elements;
    const size_t bytes = strlen(outer);
    for (size_t i = 0; i < s->map->place_count; i++) {
        const char *inner = dr_or_empty(s->map->place[i]->elements);
        const bool is_below = strlen(inner) > bytes && subject_is_within(inner, outer);
        if (is_below && subject_share_items(site, s->site[i])) {
            const char *member = inner + bytes + 1;
            (void)json_object_deln(element, member, strcspn(member, "."));
        }
    }
}

bool subject_keep_elements(struct subject_search *s, const struct subject_site *site, json_t *item)
{
    const bool wants_own = site->given == nullptr;
    if (!wants_own) {
        site = s->site[site->index]; /* the real site has the people's values */
    }
    const char *path = site->place->elements;
    DR_AUTO(json) json_t *all = json_array();
    DR_AUTO(json) json_t *picked = json_array();
    extract(s, item, path, AS_THEY_ARE, all);
    DR_JSON_EACH (element, all) {
        (void)json_object_set(item, path, element); /* the lookups now see only this one */
        const bool is_own = matches_any_lookup(s, site, item);
        if (s->wants_items) {
            drop_inner_lists(s, site, element);
        }
        if (is_own == wants_own) {
            (void)json_array_append(picked, element);
        }
    }
    (void)json_object_set(item, path, picked);
    return !wants_own || json_array_size(picked) > 0;
}

/* ---- combinations ---- */

static void put_combination(struct subject_search *s, json_t *tuple, json_t *set)
{
    DR_AUTO(str) struct dr_str id = {};
    for (size_t i = 0; i < json_array_size(tuple); i++) {
        dr_str_add(&id, i > 0 ? "\n" : "");
        dr_str_add(&id, json_string_value(json_array_get(tuple, i)));
    }
    subject_put(s, set, dr_str_text(&id), json_copy(tuple));
}

/* `tuple` has a text for each of the first paths. Tries each text of the next one. */
// NOLINTNEXTLINE(misc-no-recursion): once for each path
static void combine_from(struct subject_search *s, const json_t *item, const char *const *path,
                         uint32_t count, json_t *tuple, json_t *set)
{
    const size_t n = json_array_size(tuple);
    if (n == count) {
        put_combination(s, tuple, set);
        return;
    }
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(s, item, path[n], texts);
    for (size_t i = 0; subject_ok(s) && i < json_array_size(texts); i++) {
        subject_push(s, tuple, json_incref(json_array_get(texts, i)));
        if (subject_ok(s)) {
            combine_from(s, item, path, count, tuple, set);
        }
        (void)json_array_remove(tuple, n);
    }
}

void subject_combine(struct subject_search *s, const json_t *item, const char *const *path,
                     uint32_t count, json_t *set)
{
    DR_AUTO(json) json_t *tuple = json_array();
    combine_from(s, item, path, count, tuple, set);
}

const char *subject_join(struct subject_search *s, const json_t *item, const char *const *path,
                         uint32_t count)
{
    DR_AUTO(json) json_t *set = json_object();
    subject_combine(s, item, path, count, set);
    dr_str_clear(&s->joined);
    dr_str_add(&s->joined, dr_or_empty(json_object_iter_key(json_object_iter(set))));
    return dr_str_text(&s->joined);
}
