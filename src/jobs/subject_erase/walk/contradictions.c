/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a person's own item with the identifiers that a request gives. A mistyped id leads to a
 * stranger, whose item has another address. So does the item of somebody whose address has changed,
 * which only a same_person link or an archive can show. The search's thread. */
#include "jobs/subject_erase/walk/contradictions.h"

#include <string.h>
#include <strings.h>

#include "base/unicode.h"
#include "base/words.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/privacy/erasure/erasure.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/archives.h"
#include "sql/table/outline.h"

/* ---- the field of an identity that no lookup compares ---- */

/* Whether the identity is named like the site's key, and is not the key of other people. */
static bool names_key(const struct subject_search *s, const struct subject_site *site,
                      const char *identity)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->is_person && subject_identity_field(s->site[i], identity) != nullptr) {
            return false;
        }
    }
    char word[DR_GUESS_WORD_BYTES];
    DR_AUTO(free) char *id = dr_asprintf("%s_id", dr_guess_singular(site->place->table, word));
    return strcasecmp(identity, "id") == 0 || strcasecmp(identity, id) == 0 ||
           dr_is_same_text(identity, subject_key_of(site));
}

/* The column that is named like the identity, other than the key; or NULL. */
static const char *guess_column(const struct subject_site *site, const char *identity)
{
    const struct dr_sql_table *t = site->table;
    const struct dr_sql_column *c = dr_sql_table_column(t, identity);
    const bool is_address = dr_outline_has_word(identity, "email mail");
    for (uint32_t i = 0; c == nullptr && is_address && i < t->column_count; i++) {
        if (dr_is_listed(t->column[i].name, "email email_address e_mail mail user_email Email")) {
            c = &t->column[i];
        }
    }
    if (c == nullptr || t->has_unreadable_column ||
        dr_is_same_text(c->name, subject_key_of(site))) {
        return nullptr;
    }
    return c->name;
}

void subject_contradictions_prepare(struct subject_search *s, const struct subject_site *site)
{
    for (uint32_t i = 0; site->table != nullptr && i < s->map->identity_count; i++) {
        const char *column = guess_column(site, s->map->identity[i]);
        if (column != nullptr && subject_identity_field(site, s->map->identity[i]) == nullptr) {
            subject_table_need(s, site->table, column);
        }
    }
}

static bool is_number(const char *text)
{
    return text[strspn(text, "0123456789")] == '\0';
}

/* A field that is only guessed may hold something else, such as a hash or another system's id. */
static bool have_same_form(const char *a, const char *b)
{
    return is_number(a) == is_number(b) &&
           (strchr(a, '@') == nullptr) == (strchr(b, '@') == nullptr);
}

/* Appends the row's values in the field that seems to hold the identity. */
static void guess_values(struct subject_search *s, const struct subject_site *site,
                         const json_t *row, const char *identity, const char *given, json_t *texts)
{
    if (site->table == nullptr) {
        subject_extract(s, row, identity, texts);
    } else if (guess_column(site, identity) != nullptr) {
        subject_extract(s, row, guess_column(site, identity), texts);
    }
    if (json_array_size(texts) == 0 && subject_key_of(site) != nullptr &&
        names_key(s, site, identity)) {
        subject_extract(s, row, subject_key_of(site), texts);
    }
    for (size_t i = json_array_size(texts); i-- > 0;) {
        const char *text = json_string_value(json_array_get(texts, i));
        if (dr_starts_with(text, "\\x") || !have_same_form(text, given)) {
            (void)json_array_remove(texts, i);
        }
    }
}

/* ---- comparing ---- */

static bool has_folded(const json_t *texts, const char *value)
{
    DR_AUTO(str) struct dr_str wanted = {};
    DR_AUTO(str) struct dr_str folded = {};
    dr_unicode_fold(value, strlen(value), &wanted);
    DR_JSON_EACH (text, texts) {
        dr_unicode_fold(json_string_value(text), json_string_length(text), &folded);
        if (strcmp(dr_str_text(&folded), dr_str_text(&wanted)) == 0) {
            return true;
        }
    }
    return false;
}

/* Another line of the request may have the row's value. But a replay has a line for each item, and
 * several items may be one person. */
static bool finds_for(struct subject_search *s, const struct subject_site *site, uint32_t lookup,
                      const json_t *row, size_t person)
{
    DR_AUTO(json) json_t *people = json_array();
    (void)subject_values_match(s, site, lookup, row, people);
    DR_JSON_EACH (position, people) {
        if ((size_t)json_integer_value(position) == person || s->known != nullptr) {
            return true;
        }
    }
    return false;
}

bool subject_item_contradicts(struct subject_search *s, const struct subject_site *site,
                              size_t person, const char *identity, const char *given)
{
    const json_t *row = json_array_get(site->rows, site->own[person] - 1);
    DR_AUTO(json) json_t *texts = json_array();
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[i]);
        if (t == nullptr || strcmp(t->piece[0].text, identity) != 0) {
            continue;
        }
        if (finds_for(s, site, i, row, person)) {
            return false;
        }
        subject_extract(s, row, t->field, texts);
    }
    const bool is_compared = subject_identity_field(site, identity) != nullptr;
    if (!is_compared) {
        guess_values(s, site, row, identity, given, texts);
    }
    const bool ignores_case = !is_compared || strchr(given, '@') != nullptr;
    return json_array_size(texts) > 0 && !(ignores_case && has_folded(texts, given));
}

/* ---- second and former values ---- */

/* Whether the rest of the line leads to the value. */
static bool is_linked(const struct subject_search *s, const json_t *line, const char *identity)
{
    DR_AUTO(json) json_t *people = json_pack("[o]", json_copy((json_t *)line));
    DR_AUTO(json) json_t *texts = json_array();
    (void)json_object_del(json_array_get(people, 0), identity);
    struct subject_search other = {.map = s->map, .people = people};
    subject_search_run(&other);
    if (subject_ok(&other)) {
        subject_extract(&other, other.people, identity, texts);
    }
    subject_search_fini(&other);
    return has_folded(texts, dr_json_get_string(line, identity));
}

/* Whether an archive has an own item with the value and that key, which was only changed, or has
 * come back. The key of one that was deleted may be somebody else's by now. */
static bool is_archived(const struct subject_search *s, const json_t *line, const char *identity,
                        const char *key_name, const char *key)
{
    DR_AUTO(json) json_t *people = json_pack("[{s:O}]", identity, json_object_get(line, identity));
    DR_AUTO(json) json_t *live = json_object();
    struct subject_search other = {.map = s->map, .people = people};
    struct subject_archives archives = {.queue = s->archives->queue, .databases = json_object()};
    subject_search_run(&other);
    DR_AUTO(erasure_record)
    struct dr_erasure_record record = subject_archives_record(&other, &archives);
    if (subject_ok(&other)) {
        struct dr_recollection recollection = {.live = live};
        other.rc = dr_erasure_recollect(archives.queue, &record, other.recorded, &recollection,
                                        &archives.recalled, &other.err);
    }
    const bool is_shown =
        subject_ok(&other) && dr_json_get_integer(json_object_get(live, key_name), key) != 0;
    subject_archives_fini(&other, &archives);
    subject_search_fini(&other);
    return is_shown;
}

static bool has_archives(const struct subject_search *s)
{
    dr_wall_ms oldest = 0;
    struct dr_err ignored = {};
    return s->archives != nullptr && s->archives->queue != nullptr &&
           dr_erasure_oldest_archive(s->archives->queue, &oldest, &ignored) == DR_OK && oldest != 0;
}

bool subject_is_former_value(struct subject_search *s, const struct subject_site *site,
                             size_t person, const json_t *line, const char *identity)
{
    if (s->identity_column_count > 0 && is_linked(s, line, identity)) {
        return true;
    }
    const char *field = subject_key_of(site);
    const char *compared = subject_identity_field(site, identity);
    if (field == nullptr || compared == nullptr || strcmp(compared, field) == 0 ||
        !has_archives(s)) {
        return false;
    }
    const json_t *row = json_array_get(site->rows, site->own[person] - 1);
    const char *key_name = dr_arena_printf(s->arena, "%s.%s", site->name, field);
    return is_archived(s, line, identity, key_name, subject_join(s, row, &field, 1));
}

/* ---- searches without a plan ---- */

/* Two accounts with one address matter to a report, but not to a count or a hold. */
void subject_guard_people(struct subject_search *s, const json_t *request)
{
    if (!subject_ok(s)) {
        return;
    }
    dr_decisions_mark(s->warnings, request);
    for (const struct dr_warning *w = dr_warnings_first(s->warnings); w != nullptr; w = w->next) {
        if (!dr_decision_is_open(w) || (int)w->code != (int)DR_LOSS_DOUBTFUL_PERSON) {
            continue;
        }
        if (s->wants_items || strcmp(w->accept, SUBJECT_PARTIAL_MATCH) == 0) {
            subject_fail(s, DR_REFUSED, "%s; for one and the same person, give ‹accept› %s",
                         w->text, w->accept);
        }
    }
}
