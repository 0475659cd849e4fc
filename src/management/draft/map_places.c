/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the places of a drafted map. In SQL these are the tables of people, and those with secrets.
 * A store of documents has no "links", so each of its links becomes a lookup of a place. Pure. */
#include <ctype.h>

#include "engine/privacy/subject/store.h"
#include "management/draft/map_private.h"

static const char secrets[] = "password passwd pwd pass passhash pwhash salt token secret otp totp "
                              "api_key apikey private_key session_key activation_key";

bool draft_is_secret(const json_t *table, const json_t *column)
{
    const char *name = name_of(column);
    const bool is_credential =
        draft_is_called(table, "token apikey key session grant devicegrant") &&
        dr_outline_has_word(name, "key code value hash digest");
    return dr_guess_has_class(column, "text id json other") &&
           !dr_outline_has_word(name, "id type at method") &&
           (dr_outline_has_word(name, secrets) || is_credential);
}

struct places {
    const struct drafter *drafter;
    json_t *all;
    json_t *names; /* of the place with the person's rows of each table, by draft_table_name */
};

void draft_append(json_t *object, const char *key, json_t *value)
{
    if (json_object_get(object, key) == nullptr) {
        (void)json_object_set_new(object, key, json_array());
    }
    if (!draft_is_among(json_object_get(object, key), value)) {
        (void)json_array_append(json_object_get(object, key), value);
    }
    json_decref(value);
}

/* Adds a place, and returns its name. */
static const char *add_place(const struct places *p, const json_t *table)
{
    constexpr int NAME_BYTES = 200;
    const struct drafter *d = p->drafter;
    char *plain = dr_arena_printf(d->arena, "%.*s", NAME_BYTES, name_of(table));
    for (char *at = plain; *at != '\0'; at++) {
        *at = isalnum((unsigned char)*at) ? *at : '_';
    }
    const char *name = plain;
    for (unsigned n = 2; json_object_get(p->all, name) != nullptr; n++) {
        name = dr_arena_printf(d->arena, "%s_%u", plain, n);
    }
    const bool is_home = draft_is_in_default(d->outline, table);
    (void)json_object_set_new(
        p->all, name,
        json_pack("{s:s, s:s*, s:s*}", "store", d->store, "database",
                  is_home ? nullptr : database_of(table), draft_store(d->outline)->nouns.collection,
                  strcmp(name, name_of(table)) != 0 ? name_of(table) : nullptr));
    return name;
}

static const char *name_place(const struct places *p, const json_t *table)
{
    const char *key = draft_table_name(p->drafter, table);
    if (json_object_get(p->names, key) == nullptr) {
        (void)json_object_set_new(p->names, key, json_string(add_place(p, table)));
    }
    return dr_json_get_text(p->names, key);
}

static json_t *place_of(const struct places *p, const json_t *table)
{
    return json_object_get(p->all, name_place(p, table));
}

static json_t *by_identity(const char *column, const char *identity)
{
    if (strcmp(identity, "email") == 0) {
        return json_pack("{s:{s:s, s:b}}", column, "from", identity, "ignore_case", true);
    }
    return json_pack("{s:s}", column, identity);
}

const char *draft_key_identity(const struct drafter *d)
{
    char word[DR_GUESS_WORD_BYTES];
    if (d->people == nullptr || draft_key_of(d->people) == nullptr) {
        return nullptr;
    }
    return dr_arena_printf(d->arena, "%s_id", dr_guess_singular(name_of(d->people), word));
}

/* Only the main table is found by an id, since another table gives that id to somebody else. */
static void add_people(const struct places *p, const json_t *table)
{
    json_t *place = place_of(p, table);
    set_mark(place, "people", true);
    if (table != p->drafter->people) {
        (void)json_object_set_new(
            place, "review", json_string("Is somebody with the same address also erased here?"));
    } else if (draft_key_of(table) != nullptr) {
        draft_append(place, "find",
                     by_identity(draft_key_of(table), draft_key_identity(p->drafter)));
    }
    if (draft_own_address(table) != nullptr) {
        draft_append(place, "find", by_identity(draft_own_address(table), "email"));
    }
}

/* ---- documents ---- */

static void add_review(json_t *place, const struct candidate *c)
{
    DR_AUTO(str) struct dr_str text = {};
    if (c->proposal.question == NO_QUESTION) {
        return;
    }
    dr_str_add(&text,
               dr_json_get_text_or(place, "review", draft_question_text(c->proposal.question)));
    if (dr_json_get_integer(c->evidence, "sampled") > 0) {
        dr_str_addc(&text, ' ');
        draft_add_name(&text, c->name);
        dr_str_add(&text, ": ");
        draft_add_evidence(c, &text);
        dr_str_addc(&text, '.');
    }
    (void)json_object_set_new(place, "review", json_string(text.data));
}

static json_t *by_source(const struct places *p, const char *column, const json_t *source,
                         const char *field)
{
    return json_pack("{s:s++}", column, name_place(p, source), ".", field);
}

static json_t *by_link(const struct places *p, const struct candidate *c)
{
    if (c->identity != nullptr) {
        return by_identity(c->column, c->identity);
    }
    return by_source(p, c->column, c->parent, c->key);
}

/* A place takes values only from those that were reached before it, so they form no cycle. */
bool draft_has_lookup(const struct drafter *d, const struct candidate *c)
{
    const enum dr_subject_meaning meaning = c->proposal.meaning;
    if (!c->is_touched || meaning == DR_SUBJECT_NO_MEANING || meaning == DR_SUBJECT_UNRELATED) {
        return false;
    }
    if (c->goes_up) {
        return meaning == DR_SUBJECT_SAME_PERSON;
    }
    if (meaning == DR_SUBJECT_MENTION) {
        return draft_store(d->outline)->subject->can_mask;
    }
    if (c->identity != nullptr) {
        return !is_people(c->table);
    }
    return dr_json_get_integer(c->parent, "order") < dr_json_get_integer(c->table, "order");
}

static void add_lookup(const struct places *p, const struct candidate *c)
{
    json_t *place = nullptr;
    if (c->goes_up) {
        place = place_of(p, c->parent);
        draft_append(place, "find", by_source(p, c->key, c->table, c->column));
    } else if (c->proposal.meaning == DR_SUBJECT_MENTION) {
        place = json_object_get(p->all, add_place(p, c->table));
        draft_append(place, "find", by_link(p, c));
        (void)json_object_set_new(place, "mask", json_pack("{s:n}", c->column));
    } else {
        place = place_of(p, c->table);
        draft_append(place, "find", by_link(p, c));
        if (c->identity != nullptr && rank_of(c->table) > 0) {
            set_mark(place, "people", false);
        }
    }
    add_review(place, c);
}

json_t *draft_make_places(const struct drafter *d)
{
    DR_AUTO(json) json_t *names = json_object();
    const struct places p = {d, json_object(), names};
    DR_JSON_EACH (table, d->people_roots) {
        add_people(&p, table);
    }
    DR_JSON_EACH (table, d->tables) {
        if (is_placed(table) && !is_sql(d)) {
            (void)place_of(&p, table);
        }
        DR_JSON_EACH (column, is_placed(table) ? columns_of(table) : nullptr) {
            if (draft_is_secret(table, column)) {
                draft_append(place_of(&p, table), "not_exported", json_string(name_of(column)));
            }
        }
    }
    for (size_t i = 0; !is_sql(d) && i < d->count; i++) {
        if (draft_has_lookup(d, &d->candidate[i])) {
            add_lookup(&p, &d->candidate[i]);
        }
    }
    return p.all;
}
