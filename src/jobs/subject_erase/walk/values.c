/* SPDX-License-Identifier: Apache-2.0 */
/* Takes values out of items, and fills templates with them. Every value is a text. NULL and empty
 * values are left out, so they select nothing. */
#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_write.h"
#include "base/keyed_hash.h"
#include "base/unicode.h"
#include "base/words.h"
#include "jobs/subject_erase/walk/search.h"

enum { OBJECT_ID_DIGITS = 24, UUID_DIGITS = 32, BINARY_BYTES_MAX = 512, SEPARATOR = 0x1f };
#define EXACT_DOUBLE_MAX 9007199254740992.0

/* ---- types ---- */

static bool keep_hex_digits(struct dr_str *text)
{
    const char *from = dr_str_text(text);
    size_t len = 0;
    from += strncmp(from, "\\x", 2) == 0 ? 2 : 0;
    if (*from == '\0' || from[strspn(from, "0123456789abcdefABCDEF-")] != '\0') {
        return false;
    }
    for (; *from != '\0'; from++) {
        text->data[len] = (char)tolower((unsigned char)*from);
        len += *from != '-';
    }
    text->data[text->len = len] = '\0';
    return len > 0 && len % 2 == 0;
}

bool subject_decode_bytes(const struct subject_site *site, const char *path, struct dr_str *text)
{
    const struct dr_sql_column *c =
        site != NULL && site->table != NULL ? dr_sql_table_column(site->table, path) : NULL;
    const char *hex = dr_str_text(text);
    DR_AUTO(str) struct dr_str plain = {0};
    bool is_text = c != NULL && c->logical == DR_LOGICAL_BINARY && strncmp(hex, "\\x", 2) == 0 &&
                   text->len % 2 == 0 && strspn(hex + 2, "0123456789abcdef") == text->len - 2;
    for (size_t i = 2; is_text && i < text->len; i += 2) {
        const long byte = strtol((char[]){hex[i], hex[i + 1], '\0'}, NULL, 16);
        is_text = !iscntrl((int)byte);
        dr_str_addc(&plain, (char)byte);
    }
    is_text =
        is_text && plain.len > 0 && dr_unicode_valid_bytes(plain.data, plain.len) == plain.len;
    if (is_text) {
        dr_str_clear(text);
        dr_str_addn(text, plain.data, plain.len);
    }
    return is_text;
}

void subject_add_decoded(struct subject_search *s, const struct subject_site *site,
                         const char *path, json_t *texts)
{
    DR_AUTO(str) struct dr_str text = {0};
    for (size_t i = json_array_size(texts); i-- > 0;) {
        dr_str_clear(&text);
        dr_str_add(&text, json_string_value(json_array_get(texts, i)));
        if (subject_decode_bytes(site, path, &text)) {
            subject_push(s, texts, json_string(text.data));
        }
    }
}

bool subject_convert(enum dr_subject_type type, struct dr_str *text)
{
    const char *at = dr_str_text(text);
    char digits[UUID_DIGITS + 1];
    switch (type) {
    case DR_SUBJECT_INTEGER: /* 04 and 4abc are not 4 */
        at += *at == '-' && at[1] != '0';
        return *at != '\0' && at[strspn(at, "0123456789")] == '\0' && (*at != '0' || at[1] == '\0');
    case DR_SUBJECT_OBJECT_ID:
        return keep_hex_digits(text) && text->len == OBJECT_ID_DIGITS;
    case DR_SUBJECT_HEX:
        return keep_hex_digits(text);
    case DR_SUBJECT_UUID:
        if (!keep_hex_digits(text) || text->len != UUID_DIGITS) {
            return false;
        }
        dr_copy_text(digits, sizeof digits, text->data);
        dr_str_clear(text);
        dr_str_addf(text, "%.8s-%.4s-%.4s-%.4s-%s", digits, digits + 8, digits + 12, digits + 16,
                    digits + 20);
        return true;
    case DR_SUBJECT_ANY:
    case DR_SUBJECT_STRING:
    case DR_SUBJECT_BOOLEAN:
        break;
    }
    return true;
}

/* ---- out of items ---- */

static void add_binary(struct subject_search *s, const json_t *binary, json_t *texts)
{
    uint8_t bytes[BINARY_BYTES_MAX];
    DR_AUTO(str) struct dr_str text = {0};
    const char *base64 = dr_json_get_text(binary, "base64");
    const char *subtype = dr_json_get_text(binary, "subType");
    const size_t len = base64 == NULL ? 0 : dr_base64_decode(base64, bytes, sizeof bytes);
    if (len > 0 && subtype != NULL) {
        dr_str_add(&text, "\\x");
        dr_json_write_hex(&text, bytes, len);
        if (strcmp(subtype, "04") == 0 && len * 2 == UUID_DIGITS) {
            (void)subject_convert(DR_SUBJECT_UUID, &text);
        }
        subject_push(s, texts, json_string(text.data));
    }
}

static void add_leaf(struct subject_search *s, const json_t *value, json_t *texts)
{
    static const char *const wrappers[] = {"$oid", "$numberInt", "$numberLong", "$numberDouble",
                                           "$numberDecimal"};
    const char *text = json_string_value(value);
    const double real = json_real_value(value);
    if (text != NULL && text[0] != '\0' && strlen(text) == json_string_length(value)) {
        subject_push(s, texts, json_incref((json_t *)value));
    } else if (json_is_integer(value)) {
        subject_push(s, texts, json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value)));
    } else if (json_is_real(value) && real == floor(real) && fabs(real) < EXACT_DOUBLE_MAX) {
        subject_push(s, texts, json_sprintf("%.0f", real));
    } else if (json_is_boolean(value)) {
        subject_push(s, texts, json_string(json_is_true(value) ? "true" : "false"));
    }
    for (size_t i = 0; json_is_object(value) && i < sizeof wrappers / sizeof wrappers[0]; i++) {
        text = dr_json_get_text(value, wrappers[i]);
        if (text != NULL) {
            const char *point = strchr(text, '.');
            const bool is_whole = point != NULL && strcmp(point, ".0") == 0;
            subject_push(s, texts, json_stringn(text, strlen(text) - (is_whole ? 2 : 0)));
        }
    }
    if (json_is_object(value)) {
        add_binary(s, json_object_get(value, "$binary"), texts);
    }
}

static void extract(struct subject_search *s, const json_t *item, const char *path, bool is_whole,
                    json_t *texts)
{
    if (json_is_array(item)) {
        for (size_t i = 0; i < json_array_size(item); i++) {
            extract(s, json_array_get(item, i), path, is_whole, texts);
        }
    } else if (*path == '\0' && is_whole) {
        (void)json_array_append(texts, (json_t *)item);
    } else if (*path == '\0') {
        add_leaf(s, item, texts);
    } else if (json_is_string(item)) {
        DR_AUTO(json) json_t *inner = json_loads(json_string_value(item), 0, NULL);
        extract(s, inner, path, is_whole, texts);
    }
    for (size_t len = strlen(path); json_is_object(item) && len > 0;
         len--) { /* a key may have dots */
        const bool has_brackets = len > 2 && memcmp(path + len - 2, "[]", 2) == 0;
        const json_t *member = path[len] == '\0' || path[len] == '.'
                                   ? json_object_getn(item, path, has_brackets ? len - 2 : len)
                                   : NULL;
        if (member != NULL) {
            extract(s, member, path + len + (path[len] == '.'), is_whole, texts);
            break;
        }
    }
}

void subject_extract(struct subject_search *s, const json_t *item, const char *path, json_t *texts)
{
    extract(s, item, path, false, texts);
}

bool subject_keep_elements(struct subject_search *s, const struct subject_site *site, json_t *item)
{
    const bool wants_own = site->given == NULL;
    site = wants_own ? site : s->site[site->index];
    DR_AUTO(json) json_t *all = json_array(), *picked = json_array();
    extract(s, item, site->place->elements, true, all);
    for (size_t n = 0; n < json_array_size(all); n++) {
        bool is_own = false;
        (void)json_object_set(item, site->place->elements, json_array_get(all, n));
        for (uint32_t i = 0; i < site->place->lookup_count; i++) {
            is_own |= subject_values_match(s, site, i, item, NULL);
        }
        for (size_t i = 0, bytes = strlen(site->place->elements);
             s->wants_items && i < s->map->place_count; i++) {
            const char *inner = dr_or_empty(s->map->place[i]->elements); /* is reported apart */
            if (strlen(inner) > bytes && subject_is_within(inner, site->place->elements) &&
                subject_share_items(site, s->site[i])) {
                (void)json_object_deln(json_array_get(all, n), inner + bytes + 1,
                                       strcspn(inner + bytes + 1, "."));
            }
        }
        if (is_own == wants_own) {
            (void)json_array_append(picked, json_array_get(all, n));
        }
    }
    (void)json_object_set(item, site->place->elements, picked);
    return !wants_own || json_array_size(picked) > 0;
}

/* ---- tuples ---- */

// NOLINTNEXTLINE(misc-no-recursion): once for each path
static void combine_from(struct subject_search *s, const json_t *item, const char *const *path,
                         uint32_t count, json_t *tuple, json_t *set)
{
    const size_t n = json_array_size(tuple);
    DR_AUTO(json) json_t *texts = json_array();
    DR_AUTO(str) struct dr_str id = {0};
    if (n < count) {
        subject_extract(s, item, path[n], texts);
    }
    for (size_t i = 0; subject_ok(s) && i < json_array_size(texts); i++) {
        subject_push(s, tuple, json_incref(json_array_get(texts, i)));
        if (subject_ok(s)) {
            combine_from(s, item, path, count, tuple, set);
        }
        (void)json_array_remove(tuple, n);
    }
    for (size_t i = 0; n == count && i < count; i++) {
        dr_str_add(&id, i > 0 ? "\n" : "");
        dr_str_add(&id, json_string_value(json_array_get(tuple, i)));
    }
    if (n == count) {
        subject_put(s, set, dr_str_text(&id), json_copy(tuple));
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

static void add_to_id(const struct dr_subject_term *t, const char *text, struct dr_str *id)
{
    const size_t from = id->len;
    dr_str_add(id, text);
    for (size_t i = from; t->ignores_case && i < id->len; i++) {
        id->data[i] = (char)tolower((unsigned char)id->data[i]);
    }
    for (size_t i = from + 2; t->ignores_case && strncmp(text, "\\x", 2) == 0 && i + 1 < id->len;
         i += 2) { /* the bytes 41 to 5a */
        const bool is_capital =
            memcmp(id->data + i, "41", 2) >= 0 && memcmp(id->data + i, "5a", 2) <= 0;
        id->data[i] = (char)(id->data[i] + 2 * is_capital);
    }
    dr_str_addc(id, SEPARATOR);
}

struct maker {
    struct subject_search *search;
    struct subject_site *site;
    const struct dr_subject_lookup *lookup;
    const struct subject_site *source; /* of the lookup, or NULL */
    struct subject_values *values;
    long person; /* -1: the values are not identities */
    json_t *texts[DR_SUBJECT_TERMS_MAX][DR_SUBJECT_PIECES_MAX]; /* of each reference */
    uint32_t path_count; /* the first references of the lookup, with their texts */
    const char *path[DR_KEY_PARTS_MAX];
    const json_t *path_texts[DR_KEY_PARTS_MAX];
    const json_t *shared; /* their combinations that others have too */
    bool has_shared;
    json_t *stems; /* as keys: each value with the separator between it and a wildcard */
    struct dr_str value, text, id;
    struct dr_str start; /* the text around the first value, up to the wildcards */
    enum { BEFORE_VALUE, AFTER_VALUE, AFTER_RUN } run;
};

/* With "4:cart" for its value, user:{id}:* would take the keys of user 4. What an application has
 * stored may be a path of its own, but only in the name of one key or object. */
static void check_separators(struct maker *m, const struct dr_subject_term *t, uint32_t i)
{
    const enum dr_subject_by by = m->lookup->by;
    const char *before = i > 0 ? t->piece[i - 1].text : "";
    const char *after = i + 1 < t->piece_count ? t->piece[i + 1].text : "";
    const char *beside[] = {after, before + strlen(before) - (*before != '\0')};
    const bool is_whole = i == 0 && (*after == '\0' || strcmp(after, "/") == 0);
    if (by == DR_SUBJECT_BY_FIELDS || (m->person < 0 && (by == DR_SUBJECT_BY_KEY || is_whole))) {
        return;
    }
    for (size_t k = 0; k < 2; k++) {
        const char c = *beside[k];
        const bool is_bound =
            by == DR_SUBJECT_BY_PATTERN && k == 0 && strpbrk(after, "*?[") != NULL;
        if ((is_bound || c == ':' || c == '/') && strchr(dr_str_text(&m->value), c) != NULL) {
            subject_fail(m->search, DR_REFUSED,
                         "%s: a value of %s contains the separator \"%c\", so it could name what "
                         "belongs to somebody else; use an id in the template",
                         t->where, t->piece[i].text, c);
        }
    }
    const size_t bytes = strcspn(after, "*?[");
    if (m->path_count == 1 && m->site->take == NULL && bytes > 0 &&
        m->site->sharing != DR_SUBJECT_SHARED_ERASE &&
        (by == DR_SUBJECT_BY_PREFIX || (by == DR_SUBJECT_BY_PATTERN && after[bytes] != '\0'))) {
        DR_AUTO(free) char *stem = dr_asprintf("%s%.*s", dr_str_text(&m->value), (int)bytes, after);
        m->stems = m->stems != NULL ? m->stems : json_object();
        (void)subject_have(m->search, json_object_set_new_nocheck(m->stems, stem,
                                                                  json_stringn(after, bytes)) == 0);
    }
}

static void add_piece(struct maker *m, const char *text, bool is_value)
{
    const bool is_pattern = m->lookup->by == DR_SUBJECT_BY_PATTERN;
    for (; *text != '\0'; text++) {
        const bool is_special = is_pattern && strchr("*?[]\\", *text) != NULL;
        const bool is_wildcard = is_special && !is_value;
        if (is_wildcard && m->run == BEFORE_VALUE) {
            dr_str_clear(&m->start);
            m->values->has_wild_start = true;
        } else if (is_wildcard || m->run == AFTER_RUN) {
            m->run = AFTER_RUN;
        } else {
            dr_str_addc(&m->start, *text);
            m->run = is_value ? AFTER_VALUE : m->run;
        }
        if (is_value && is_special) {
            dr_str_addc(&m->text, '\\');
        }
        dr_str_addc(&m->text, *text);
    }
}

static bool has_dot_segment(const char *path)
{
    for (size_t len = 0; *path != '\0'; path += len + (path[len] == '/')) {
        len = strcspn(path, "/");
        if (len > 0 && len <= 2 && strspn(path, ".") == len) {
            return true;
        }
    }
    return false;
}

/* Fills m->text with value number `n` of a list, and with the only value of the others. */
static bool fill_term(struct maker *m, uint32_t term, size_t n)
{
    const struct dr_subject_term *t = &m->lookup->term[term];
    const struct dr_sql_column *c =
        m->site->table != NULL ? dr_sql_table_column(m->site->table, t->field) : NULL;
    const bool needs_text = t->type <= DR_SUBJECT_INTEGER && m->site->given == NULL &&
                            (c == NULL || c->logical != DR_LOGICAL_BINARY);
    m->run = BEFORE_VALUE;
    dr_str_clear(&m->text);
    dr_str_clear(&m->start);
    for (uint32_t i = 0; i < t->piece_count; i++) {
        const json_t *texts = m->texts[term][i];
        if (texts == NULL) {
            add_piece(m, t->piece[i].text, false);
            continue;
        }
        dr_str_clear(&m->value);
        dr_str_add(&m->value,
                   json_string_value(json_array_get(texts, json_array_size(texts) > 1 ? n : 0)));
        if (needs_text) {
            (void)subject_decode_bytes(m->source, t->piece[i].text, &m->value);
        }
        if (!subject_convert(t->type, &m->value)) {
            return false;
        }
        if (m->lookup->by == DR_SUBJECT_BY_PREFIX && t->piece_count == 2 && m->value.len > 1 &&
            i == 0 && m->value.data[m->value.len - 1] == t->piece[1].text[0] && m->person < 0) {
            m->value.data[--m->value.len] = '\0'; /* a stored folder that has its slash */
        }
        check_separators(m, t, i);
        add_piece(m, dr_str_text(&m->value), true);
    }
    if (m->site->place->traits->has_path_keys && has_dot_segment(dr_str_text(&m->text))) {
        subject_fail(
            m->search, DR_REFUSED,
            "%s: a value makes \".\" or \"..\" a part of the path; use an id in the template",
            t->where);
    }
    return m->site->table == NULL || subject_rows_are_sifted(m->site, t->field) ||
           subject_rows_fit(m->site->table, t, &m->text);
}

/* Returns whether `key` is new. */
static bool add_person(struct maker *m, json_t *people, const char *key)
{
    json_t *list = json_object_get(people, key);
    const bool is_new = list == NULL;
    if (m->person >= 0 && !json_is_array(list)) {
        subject_put(m->search, people, key, json_pack("[I]", (json_int_t)m->person));
    } else if (m->person >= 0) {
        subject_push(m->search, list, json_integer(m->person));
    } else if (is_new) {
        subject_put(m->search, people, key, json_null());
    }
    return is_new;
}

static bool is_shared(struct maker *m, size_t n)
{
    if (m->site->given != NULL || m->site->sharing == DR_SUBJECT_SHARED_ERASE) {
        return false;
    }
    dr_str_clear(&m->id);
    for (uint32_t i = 0; i < m->path_count; i++) {
        const json_t *texts = m->path_texts[i];
        dr_str_addf(&m->id, "%s%s", i > 0 ? "\n" : "",
                    json_string_value(json_array_get(texts, json_array_size(texts) > 1 ? n : 0)));
    }
    if (json_object_get(m->shared, dr_str_text(&m->id)) != NULL) {
        return true;
    }
    (void)subject_decode_bytes(m->path_count == 1 ? m->source : NULL, m->path[0], &m->id);
    return subject_ok(m->search) && !m->site->is_person &&
           subject_is_placeholder(dr_str_text(&m->id));
}

static void add_tuple(struct maker *m, size_t n)
{
    const bool is_counting = m->site->take != NULL && m->site->given == NULL;
    if (is_shared(m, n) != is_counting) {
        m->has_shared = true;
        return;
    }
    DR_AUTO(json) json_t *tuple = json_array();
    bool fits = true;
    dr_str_clear(&m->id);
    for (uint32_t t = 0; fits && t < m->lookup->term_count; t++) {
        fits = fill_term(m, t, n);
        subject_push(m->search, tuple, json_string_nocheck(dr_str_text(&m->text)));
        add_to_id(&m->lookup->term[t], dr_str_text(&m->text), &m->id);
        fits = subject_ok(m->search) && fits;
    }
    m->site->misfits += !fits;
    if (fits && add_person(m, m->values->people, m->id.data)) {
        subject_push(m->search, m->values->tuples, json_incref(tuple));
    }
    if (fits && m->person >= 0 && m->lookup->by != DR_SUBJECT_BY_FIELDS) {
        (void)add_person(m, m->values->starts, dr_str_text(&m->start));
    }
}

/* Returns whether the item has a value for each reference. */
static bool add_item(struct maker *m, const json_t *item)
{
    size_t count = 1;
    bool has_all = true;
    for (uint32_t t = 0; t < m->lookup->term_count; t++) {
        const struct dr_subject_term *term = &m->lookup->term[t];
        for (uint32_t i = 0; i < term->piece_count; i++) {
            json_t *texts = m->texts[t][i];
            if (texts == NULL) {
                continue;
            }
            (void)json_array_clear(texts);
            subject_extract(m->search, item, term->piece[i].text, texts);
            if (json_array_size(texts) > 1 && count > 1) {
                subject_fail(m->search, DR_REFUSED,
                             "%s: two of the values are lists, and drover cannot tell which of "
                             "their entries belong together; compare only one of them",
                             term->where);
            }
            count = json_array_size(texts) > 1 ? json_array_size(texts) : count;
            has_all = has_all && json_array_size(texts) > 0;
        }
    }
    for (size_t n = 0; has_all && n < count && subject_ok(m->search); n++) {
        add_tuple(m, n);
    }
    return has_all;
}

/* Each known value stands for an item that has only that field. */
static void add_known(struct maker *m)
{
    const char *source = m->lookup->source != NULL ? m->lookup->source->name : "";
    const size_t len = strlen(source);
    DR_JSON_MEMBERS (name, values, m->search->known) {
        if (len == 0 || (strncmp(name, source, len) == 0 && name[len] == '.')) {
            DR_AUTO(json) json_t *item = json_pack("{s:O}", name + len + (len > 0), values);
            if (subject_have(m->search, item != NULL) && add_item(m, item)) {
                m->site->is_searched = true;
            }
        }
    }
}

/* Returns whether the archives have given a value. */
static bool add_recalled(struct maker *m, struct subject_site *source)
{
    const json_t *values = m->path_count == 1 && !m->site->is_person
                               ? subject_recalled_values(m->search, source, m->path[0])
                               : NULL;
    DR_AUTO(json) json_t *item = values != NULL ? json_pack("{s:O}", m->path[0], values) : NULL;
    return subject_have(m->search, item != NULL || values == NULL) && add_item(m, item);
}

static void add_absent(struct maker *m, const struct subject_site *source)
{
    const struct dr_set *absent =
        m->path_count == 1 && !m->site->is_person ? subject_absent_at(source, m->path[0]) : NULL;
    for (size_t i = 0, bytes = 0; absent != NULL && i < absent->count; i++) {
        const char *key = dr_set_key(absent, i, &bytes);
        DR_AUTO(json) json_t *item = json_pack("{s:s}", m->path[0], key);
        m->person = (long)dr_set_get(absent, key, bytes);
        (void)(subject_have(m->search, item != NULL) && add_item(m, item));
    }
    m->person = -1;
}

/* An empty list is an identity that the person is known not to have. A refused line has none. */
static bool lacks_identity(const struct maker *m, const json_t *person)
{
    for (uint32_t i = 0; i < m->path_count; i++) {
        if (json_object_get(person, m->path[i]) == NULL) {
            return json_object_size(person) > 0;
        }
    }
    return false;
}

/* Whether an archived address has led to the key of a person, and no item has that key now. */
static bool is_account_gone(struct maker *m)
{
    if (m->site->place->lead_count == 0 || m->lookup != subject_key_lookup(m->site)) {
        return false;
    }
    const char *key = m->lookup->term[0].field;
    return json_array_size(subject_recalled_values(m->search, m->site, key)) > 0;
}

static void add_people(struct maker *m)
{
    struct subject_search *s = m->search;
    struct subject_site *site = m->site;
    bool is_partial = false;
    for (size_t i = 0; subject_ok(s) && i < json_array_size(s->people); i++) {
        const json_t *person = json_array_get(s->people, i);
        m->person = (long)i;
        (void)add_item(m, person);
        is_partial = is_partial || lacks_identity(m, person);
        site->is_searched =
            site->is_searched || (json_object_size(person) > 0 && !lacks_identity(m, person));
    }
    m->person = -1;
    if (add_recalled(m, NULL) || is_account_gone(m)) {
        site->is_searched = true;
        is_partial = is_partial && json_array_size(s->people) > 1;
    }
    if (m->path_count == 1 && json_object_get(s->known, m->path[0]) != NULL) {
        site->is_searched = true; /* a replay has compared every item with the record */
        is_partial = false;
    }
    /* The lookups of a person's own item are different ways to the same one. */
    site->is_partial = site->is_partial || (is_partial && !site->is_person);
}

static void add_items(struct maker *m)
{
    struct subject_search *s = m->search;
    struct subject_site *site = m->site;
    const struct dr_subject_place *from = m->lookup->source;
    struct subject_site *source = from != NULL ? s->site[from->index] : NULL;
    const json_t *items = site->given;
    if (items == NULL && source != NULL) {
        items = subject_source_items(source);
    }
    m->shared = source != NULL && site->given == NULL && site->sharing != DR_SUBJECT_SHARED_ERASE
                    ? subject_shared_values(s, source, m->path, m->path_count)
                    : NULL;
    m->person = -1;
    for (size_t i = 0; subject_ok(s) && i < json_array_size(items); i++) {
        (void)add_item(m, json_array_get(items, i));
    }
    if (site->given != NULL) {
        return;
    }
    if (source != NULL) {
        add_absent(m, source);
        site->is_searched = add_recalled(m, source) || site->is_searched || source->is_searched;
    } else {
        add_people(m);
    }
    add_known(m);
}

static void make_lookup(struct maker *m)
{
    const struct dr_subject_lookup *l = m->lookup;
    m->source = l->source != NULL ? m->search->site[l->source->index] : NULL;
    m->path_count = 0;
    for (uint32_t t = 0; t < l->term_count; t++) {
        for (uint32_t i = 0; i < l->term[t].piece_count; i++) {
            const struct dr_subject_piece *piece = &l->term[t].piece[i];
            m->texts[t][i] = piece->is_reference ? json_array() : NULL;
            if (piece->is_reference && subject_have(m->search, m->texts[t][i] != NULL) &&
                m->path_count < DR_KEY_PARTS_MAX) {
                m->path[m->path_count] = piece->text;
                m->path_texts[m->path_count++] = m->texts[t][i];
            }
        }
    }
    if (subject_ok(m->search)) {
        add_items(m);
    }
    if (m->stems != NULL) {
        subject_check_stems(m->search, l, m->path[0], m->stems);
        json_decref(m->stems);
        m->stems = NULL;
    }
    for (uint32_t t = 0; t < l->term_count; t++) {
        for (uint32_t i = 0; i < l->term[t].piece_count; i++) {
            json_decref(m->texts[t][i]);
        }
    }
}

bool subject_values_make(struct subject_search *s, struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    struct maker m = {.search = s, .site = site};
    site->misfits = 0;
    for (uint32_t i = 0; subject_ok(s) && i < p->lookup_count; i++) {
        m.lookup = &p->lookup[i];
        if (i == 0 || m.lookup->by == DR_SUBJECT_BY_FIELDS || m.lookup->by != m.lookup[-1].by) {
            m.values = &site->values[i];
        }
        make_lookup(&m);
    }
    dr_str_fini(&m.value);
    dr_str_fini(&m.text);
    dr_str_fini(&m.start);
    dr_str_fini(&m.id);
    return m.has_shared;
}

/* ---- back to the people ---- */

static bool mark_people(struct subject_search *s, json_t *list, json_t *people)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        s->is_found[json_integer_value(json_array_get(list, i))] = true;
    }
    if (people != NULL && json_is_array(list)) {
        (void)subject_have(s, json_array_extend(people, list) == 0);
    }
    return list != NULL;
}

/* Tries each value of the term after those that are in `id`. */
static bool match_from(struct subject_search *s, const struct subject_site *site, uint32_t lookup,
                       uint32_t term, const json_t *item, struct dr_str *id, json_t *people)
{
    const struct dr_subject_lookup *l = &site->place->lookup[lookup];
    if (term == l->term_count) {
        return subject_ok(s) &&
               mark_people(s, json_object_getn(site->values[lookup].people, id->data, id->len),
                           people);
    }
    const size_t len = id->len;
    DR_AUTO(json) json_t *texts = json_array();
    bool is_equal = false;
    const char *field = l->term[term].field;
    subject_extract(s, item, field != NULL ? field : subject_key_of(site), texts);
    for (size_t i = 0; i < json_array_size(texts); i++) {
        add_to_id(&l->term[term], json_string_value(json_array_get(texts, i)), id);
        is_equal = match_from(s, site, lookup, term + 1, item, id, people) || is_equal;
        id->len = len;
    }
    return is_equal;
}

bool subject_values_match(struct subject_search *s, const struct subject_site *site,
                          uint32_t lookup, const json_t *item, json_t *people)
{
    DR_AUTO(str) struct dr_str id = {0};
    return match_from(s, site, lookup, 0, item, &id, people);
}

json_t *subject_values_people(struct subject_search *s, const struct subject_site *site,
                              const struct dr_subject_lookup *l, const json_t *value)
{
    const struct subject_values *v = &site->values[l - site->place->lookup];
    const json_t *tuple = json_array_get(v->tuples, 0); /* for the constants of "when" */
    DR_AUTO(str) struct dr_str id = {0};
    for (size_t i = 0; i < json_array_size(tuple); i++) {
        add_to_id(&l->term[i], json_string_value(i == 0 ? value : json_array_get(tuple, i)), &id);
    }
    return subject_ok(s) ? json_object_get(v->people, dr_str_text(&id)) : NULL;
}

void subject_values_match_key(struct subject_search *s, const struct subject_site *site,
                              uint32_t lookup, const char *key, size_t bytes)
{
    const struct subject_values *v = &site->values[lookup];
    const bool is_whole = site->place->lookup[lookup].by == DR_SUBJECT_BY_KEY;
    const size_t froms = json_object_size(v->starts) == 0 ? 0 : v->has_wild_start ? bytes : 1;
    for (size_t from = 0; from < froms; from++) {
        for (size_t upto = is_whole ? bytes : from + 1; upto <= bytes; upto++) {
            (void)mark_people(s, json_object_getn(v->starts, key + from, upto - from), NULL);
        }
    }
}
