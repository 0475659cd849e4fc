/* SPDX-License-Identifier: Apache-2.0 */
/* Tells people apart by their names. One address may be a customer's and a subscriber's, but a
 * customer may also have given that of an employee. A guest may have left nothing but a name. The
 * search's thread. */
#include <string.h>
#include <strings.h>

#include "base/unicode.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/search.h"

static const char *const person_fields[] = {"name",      "surname",    "first_name",  "last_name",
                                            "full_name", "given_name", "family_name", "firstName",
                                            "lastName",  "fullName",   "givenName",   "familyName",
                                            "real_name", "forename",   nullptr};
static const char *const guest_fields[] = {
    "username",   "user_name",  "nickname",    "author",        "author_name",
    "authorName", "guest_name", "poster_name", "anonymous_key", nullptr};

/* The field as the site spells it, or NULL. */
static const char *find_field(const struct subject_site *site, const char *field)
{
    const struct dr_sql_table *t = site->table;
    for (uint32_t i = 0; t != nullptr && !t->has_unreadable_column && i < t->column_count; i++) {
        if (strcasecmp(t->column[i].name, field) == 0 && t->column[i].logical == DR_LOGICAL_TEXT) {
            return t->column[i].name;
        }
    }
    return t == nullptr ? field : nullptr;
}

static void choose(struct subject_site *site, const char *const *fields)
{
    dr_set_fini(&site->names);
    for (; *fields != nullptr; fields++) {
        (void)dr_set_add_text(&site->names, find_field(site, *fields));
    }
}

void subject_names_choose(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        if (s->site[i]->is_person) {
            choose(s->site[i], person_fields);
        }
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->child != nullptr && !l->child->is_person && subject_is_anchor(s, l->parent->table) &&
            subject_key_is_nullable(l->table, l->key) &&
            !dr_guess_is_mention(l->key->child_column[0])) {
            choose(l->child, guest_fields);
        }
    }
}

void subject_names_of_guest(struct subject_search *s, const struct subject_site *site,
                            const json_t *row, json_t *texts)
{
    for (size_t i = 0; i < site->names.count; i++) {
        subject_extract(s, row, dr_set_key(&site->names, i, nullptr), texts);
    }
}

/* Initials say too little, and a `name` of one word may be a login. */
static void add_words(const char *field, const char *text, struct dr_set *words)
{
    static const char separators[] = " ,.-";
    if (strchr(text, '@') != nullptr || (strcasecmp(field, "name") == 0 && !strchr(text, ' '))) {
        return;
    }
    for (size_t bytes = 0; *text != '\0'; text += bytes + (bytes == 0)) {
        bytes = strcspn(text, separators);
        (void)(bytes < 2 || dr_set_add(words, text, bytes));
    }
}

static struct dr_set words_of(struct subject_search *s, const struct subject_site *site,
                              size_t person)
{
    const json_t *row = json_array_get(site->rows, site->own[person] - 1);
    struct dr_set words = {};
    DR_AUTO(json) json_t *texts = json_array();
    DR_AUTO(str) struct dr_str folded = {};
    const bool is_masked =
        site->action == DR_SUBJECT_MASK && s->is_on_record != nullptr && s->is_on_record[person];
    for (size_t i = 0; !is_masked && i < site->names.count; i++) {
        const char *field = dr_set_key(&site->names, i, nullptr);
        (void)json_array_clear(texts);
        subject_extract(s, row, field, texts);
        const json_t *text = json_array_get(texts, 0);
        if (text != nullptr) {
            dr_unicode_fold(json_string_value(text), json_string_length(text), &folded);
            add_words(field, dr_str_text(&folded), &words);
        }
    }
    return words;
}

/* If the map says that both places hold people, one name must contain the other. If that is only
 * a guess, a common word is enough. */
static bool differ(struct subject_search *s, const struct subject_site *a,
                   const struct subject_site *b, size_t person)
{
    const bool is_stated = json_is_true(a->place->people) && json_is_true(b->place->people);
    if (!is_stated && strcmp(a->place->url, b->place->url) != 0) {
        return false;
    }
    DR_AUTO(set) struct dr_set own = words_of(s, a, person), other = words_of(s, b, person);
    size_t common = 0;
    for (size_t i = 0; i < own.count; i++) {
        common += dr_set_has_text(&other, dr_set_key(&own, i, nullptr));
    }
    const bool is_within = common == own.count || common == other.count;
    return !is_within && (is_stated || common == 0);
}

bool subject_is_same_person(struct subject_search *s, const struct subject_site *site, size_t a,
                            size_t b)
{
    DR_AUTO(json) json_t *texts = json_pack("[[], []]");
    bool has_name = false;
    for (size_t i = 0; i < 2; i++) {
        const json_t *row = json_array_get(site->rows, i == 0 ? a : b);
        subject_names_of_guest(s, site, row, json_array_get(texts, i));
        has_name = json_array_size(json_array_get(texts, i)) > 0;
        for (const struct dr_subject_lookup *l = site->place->lookup;
             l < site->place->lookup + site->place->lookup_count; l++) {
            subject_extract(s, subject_compares_key(site, l) ? nullptr : row, l->term[0].field,
                            json_array_get(texts, i));
        }
    }
    DR_AUTO(free)
    char *one = dr_json_text(json_array_get(texts, 0)),
         *other = dr_json_text(json_array_get(texts, 1));
    return has_name && one != nullptr && other != nullptr && strchr(one, '@') != nullptr &&
           strcasecmp(one, other) == 0;
}

bool subject_has_other_name(struct subject_search *s, const struct subject_site *site,
                            size_t person)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *other = s->site[i];
        if (other != site && other->is_person && other->own[person] != 0 &&
            differ(s, site, other, person)) {
            return true;
        }
    }
    return false;
}
