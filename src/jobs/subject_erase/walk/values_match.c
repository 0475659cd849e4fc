/* SPDX-License-Identifier: Apache-2.0 */
/* Compares an item that a store has returned with the tuples that were asked for, and marks the
 * people whom it belongs to in s->is_found. Runs on the search's thread. */
#include <ctype.h>
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/walk/values_private.h"

constexpr int TERM_SEPARATOR = 0x1f;

/* Lower case for the letters in a binary value: the bytes 41 to 5a become 61 to 7a. */
static void fold_hex_letters(char *digits, size_t bytes)
{
    for (size_t i = 0; i + 1 < bytes; i += 2) {
        if (memcmp(digits + i, "41", 2) >= 0 && memcmp(digits + i, "5a", 2) <= 0) {
            digits[i] = (char)(digits[i] + 2);
        }
    }
}

void subject_tuple_id_add(const struct dr_subject_term *t, const char *text, struct dr_str *id)
{
    const size_t from = id->len;
    dr_str_add(id, text);
    if (t->ignores_case) {
        for (size_t i = from; i < id->len; i++) {
            id->data[i] = (char)tolower((unsigned char)id->data[i]);
        }
        if (dr_starts_with(text, "\\x")) {
            fold_hex_letters(id->data + from + 2, id->len - from - 2);
        }
    }
    dr_str_addc(id, TERM_SEPARATOR);
}

/* Marks the people at the positions in `list` as found, and appends those to `people`. Both may be
 * NULL, and `list` may be JSON's null. */
static void mark_people(struct subject_search *s, json_t *list, json_t *people)
{
    DR_JSON_EACH (position, list) {
        s->is_found[json_integer_value(position)] = true;
    }
    if (people != nullptr && json_is_array(list)) {
        const int result = json_array_extend(people, list);
        (void)subject_have(s, result == 0);
    }
}

struct comparison {
    struct subject_search *search;
    const struct subject_site *site;
    uint32_t lookup;
    const json_t *item;
    json_t *people;
    struct dr_str id; /* of the terms so far */
};

/* Tries each of the item's values for `term`, and for the terms after it. It does not stop at a
 * match, because another combination may name another person. */
static bool match_from(struct comparison *c, uint32_t term)
{
    struct subject_search *s = c->search;
    const struct dr_subject_lookup *l = &c->site->place->lookup[c->lookup];
    if (term == l->term_count) {
        if (!subject_ok(s)) {
            return false;
        }
        json_t *list = json_object_getn(c->site->values[c->lookup].people, c->id.data, c->id.len);
        mark_people(s, list, c->people);
        return list != nullptr;
    }
    const struct dr_subject_term *t = &l->term[term];
    const char *field = t->field;
    if (field == nullptr) {
        field = subject_key_of(c->site);
    }
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(s, c->item, field, texts);
    const size_t id_bytes = c->id.len;
    bool is_match = false;
    DR_JSON_EACH (text, texts) {
        subject_tuple_id_add(t, json_string_value(text), &c->id);
        is_match |= match_from(c, term + 1);
        c->id.len = id_bytes;
    }
    return is_match;
}

bool subject_values_match(struct subject_search *s, const struct subject_site *site,
                          uint32_t lookup, const json_t *item, json_t *people)
{
    struct comparison c = {
        .search = s, .site = site, .lookup = lookup, .item = item, .people = people};
    const bool is_match = match_from(&c, 0);
    dr_str_fini(&c.id);
    return is_match;
}

json_t *subject_values_people(struct subject_search *s, const struct subject_site *site,
                              const struct dr_subject_lookup *l, const json_t *value)
{
    if (!subject_ok(s)) {
        return nullptr;
    }
    const struct subject_values *v = &site->values[l - site->place->lookup];
    const json_t *tuple = json_array_get(v->tuples, 0); /* for the constants of "when" */
    DR_AUTO(str) struct dr_str id = {};
    for (size_t i = 0; i < json_array_size(tuple); i++) {
        const json_t *text = i == 0 ? value : json_array_get(tuple, i);
        subject_tuple_id_add(&l->term[i], json_string_value(text), &id);
    }
    return json_object_get(v->people, dr_str_text(&id));
}

/* Looks up each part of the key that could be one of v->starts: the whole key, each of its
 * beginnings, or, after a leading wildcard, each of its substrings. */
void subject_values_match_key(struct subject_search *s, const struct subject_site *site,
                              uint32_t lookup, const char *key, size_t bytes)
{
    const struct subject_values *v = &site->values[lookup];
    if (json_object_size(v->starts) == 0) {
        return;
    }
    const bool is_whole = site->place->lookup[lookup].by == DR_SUBJECT_BY_KEY;
    const size_t offset_count = v->has_wild_start ? bytes : 1;
    for (size_t from = 0; from < offset_count; from++) {
        for (size_t upto = is_whole ? bytes : from + 1; upto <= bytes; upto++) {
            mark_people(s, json_object_getn(v->starts, key + from, upto - from), nullptr);
        }
    }
}
