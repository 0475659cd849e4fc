/* SPDX-License-Identifier: Apache-2.0 */
/* Finds fields that repeat what a mask removes from the same item, such as a search text that was
 * made from the name. A reviewer sees only the names of columns, and cannot know that. Maps without
 * a review are not checked, so they keep their verdicts. The search's thread. */
#include <ctype.h>
#include <string.h>

#include "base/unicode.h"
#include "base/words.h"
#include "data/warning.h"
#include "engine/privacy/subject/review.h"
#include "jobs/subject_erase/walk/search.h"

/* numbers and short words match by chance */
constexpr int LETTERS_MIN = 4;
constexpr int VALUES_MAX = 100;

struct comparison {
    struct subject_search *search;
    struct subject_site *site;
    struct dr_set removed, repeating; /* folded values, and the paths that have one of them */
};
typedef void (*take_text)(struct comparison *c, const char *path, const char *text);

// NOLINTNEXTLINE(misc-no-recursion)
static void each_text(struct comparison *c, const char *path, const json_t *value, take_text take)
{
    const char *text = json_string_value(value);
    DR_AUTO(json) json_t *parsed = text != nullptr ? json_loads(text, 0, nullptr) : nullptr;
    if (parsed != nullptr) {
        each_text(c, path, parsed, take);
    } else if (text != nullptr) {
        take(c, path, text);
    }
    DR_JSON_EACH (element, value) {
        each_text(c, path, element, take);
    }
    DR_JSON_MEMBERS (key, member, value) {
        DR_AUTO(free) char *inner = dr_asprintf("%s%s%s", path, path[0] != '\0' ? "." : "", key);
        if (key[0] != '$') { /* an id, a number or a time in Extended JSON */
            each_text(c, inner, member, take);
        }
    }
}

/* Addresses are left to the independent search. */
static void take_removed(struct comparison *c, const char *path, const char *text)
{
    const json_t *masks = c->site->place->mask;
    DR_AUTO(str) struct dr_str folded = {};
    size_t letters = 0;
    for (const char *at = text; *at != '\0' && letters < LETTERS_MIN; at++) {
        letters += isalpha((unsigned char)*at) || !isascii(*at);
    }
    if (letters == LETTERS_MIN && c->removed.count < VALUES_MAX && dr_review_covers(masks, path) &&
        strchr(text, '@') == nullptr && !subject_is_mask(c->search, text) &&
        !dr_json_has_text(json_object_get(masks, path), "text", text)) {
        dr_unicode_fold(text, strlen(text), &folded);
        (void)dr_set_add_text(&c->removed, dr_str_text(&folded));
    }
}

static bool has_words(const char *text, const char *words)
{
    const size_t bytes = strlen(words);
    for (const char *at = text; bytes > 0 && (at = strstr(at, words)) != nullptr; at++) {
        if ((at == text || !isalnum((unsigned char)at[-1])) && !isalnum((unsigned char)at[bytes])) {
            return true;
        }
    }
    return false;
}

static void take_staying(struct comparison *c, const char *path, const char *text)
{
    if (dr_review_covers(c->site->place->mask, path)) {
        return;
    }
    DR_AUTO(str) struct dr_str folded = {};
    dr_unicode_fold(text, strlen(text), &folded);
    for (size_t i = 0; i < c->removed.count; i++) {
        if (has_words(dr_str_text(&folded), dr_set_key(&c->removed, i, nullptr))) {
            DR_AUTO(free) char *cut = dr_strdup(path);
            dr_review_cut_path(cut);
            (void)dr_set_add_text(&c->repeating, cut);
        }
    }
}

bool subject_repeated_is_checked(const struct subject_search *s, const struct subject_site *site)
{
    return s->is_erasing && s->map->reviewed != nullptr && site->action == DR_SUBJECT_MASK &&
           !site->is_mention && site->take == nullptr && site->place->elements == nullptr;
}

void subject_repeated_see(struct subject_search *s, struct subject_site *site, const json_t *item)
{
    struct comparison c = {.search = s, .site = site};
    if (subject_repeated_is_checked(s, site)) {
        each_text(&c, "", item, take_removed);
        each_text(&c, "", item, take_staying);
    }
    for (size_t i = 0; i < c.repeating.count; i++) {
        const char *path = dr_set_key(&c.repeating, i, nullptr);
        ++*dr_set_put(&site->repeating, path, strlen(path));
    }
    dr_set_fini(&c.removed);
    dr_set_fini(&c.repeating);
}

static bool is_masked_elsewhere(const struct subject_search *s, const struct subject_site *site,
                                const char *path)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->count > 0 && subject_share_items(site, s->site[i]) &&
            dr_review_covers(s->site[i]->place->mask, path)) {
            return true;
        }
    }
    return false;
}

void subject_repeated_report(struct subject_search *s, const struct subject_site *site,
                             json_t *rows)
{
    const struct dr_subject_place *p = site->place;
    const json_t *reasons = json_object_get(s->map->not_personal, p->store);
    const char *database = site->table != nullptr ? site->table->schema : dr_or_empty(p->database);
    const char *table = site->table != nullptr ? site->table->listed_name : p->table;
    for (size_t i = 0; i < site->repeating.count; i++) {
        const char *path = dr_set_key(&site->repeating, i, nullptr);
        if (subject_is_excused(reasons, database, table, path) ||
            is_masked_elsewhere(s, site, path)) {
            continue;
        }
        subject_push(s, rows,
                     json_pack("{s:s, s:s++, s:s, s:s, s:I, s:b}", "store", p->store, "table",
                               database, database[0] != '\0' ? "." : "", table, "column", path,
                               "holds", "a masked value", "items",
                               (json_int_t)dr_set_get(&site->repeating, path, strlen(path)), "kept",
                               true));
        dr_warn(s->warnings, DR_WARN_NOT_REVIEWED,
                "%s.%s repeats a value that is masked, so the erasure will not be verified; add it "
                "to \"mask\" or to \"not_personal\"",
                table, path);
    }
}
