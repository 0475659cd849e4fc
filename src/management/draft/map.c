/* SPDX-License-Identifier: Apache-2.0 */
/* Drafts a subject map. Any thread.
 *
 * The map grows from the table of people. Foreign keys lead to children. Names only suggest further
 * links, which are tested on the data. Whatever the schema does not state gets a "review", and so
 * does nothing until a person has agreed. A wrong guess thus costs one question.
 *
 * Beside the marks of draft_read, a table gets the names of its "places", and a column its "guess",
 * which is a link of dr_outline_test_links. */
#include <ctype.h>

#include "base/named.h"
#include "management/draft/draft_private.h"

/* A larger database gets a draft without the keys and children that go without saying. */
enum { VERBOSE_TABLES_MAX = 15, NAME_BYTES = 200 };

static const char heading[] =
    "# A place with a review does nothing. Remove the review to confirm it, or correct the place:\n"
    "# `owners` delete a row, `mentions` become NULL. Add caches and files, and then run\n"
    "# drover subject review --map FILE\n"
    "version: 2\n";
static const char whose[] = "Are these the person's own items? They will be deleted.";
static const char shared_things[] = "organization organisation org company companie team tenant "
                                    "workspace group project shop store product page channel forum";
static const char secrets[] = "password passwd pwd pass passhash pwhash salt token secret otp totp "
                              "api_key apikey private_key session_key activation_key";

struct drafter {
    const json_t *outline, *tables;
    const char *store;
    json_t *people; /* the main table, or NULL */
    json_t *identities;
    /* By name: {"name", "table", "root": the name of a child's root, "keys": as in the map,
     * "review": its lines, "is_needed": a child that must be listed} */
    json_t *places;
};

static const char *key_of(const json_t *table)
{
    const json_t *key = json_object_get(table, "key");
    return json_array_size(key) == 1 ? json_string_value(json_array_get(key, 0)) : NULL;
}

static bool is_called(const json_t *table, const char *words)
{
    char word[DR_GUESS_WORD_BYTES];
    return dr_outline_has_word(dr_guess_singular(name_of(table), word), words);
}

static bool is_placed(const json_t *table)
{
    return dr_json_get_flag(table, "is_placed");
}

static json_int_t rank_of(const json_t *table)
{
    return dr_json_get_integer(table, "rank");
}

static bool is_usable(const json_t *table)
{
    return table != NULL && !draft_is_ours(table) && !dr_json_get_flag(table, "is_view");
}

/* An SQL array cannot be compared with an address. */
static bool is_address(const json_t *table, const json_t *column)
{
    return dr_guess_is_email(table, column) && !dr_guess_is_mention(name_of(column)) &&
           !(dr_json_get_flag(column, "is_list") && dr_guess_has_class(column, "other"));
}

/* "email" rather than "parent_email". Or NULL. */
static const char *own_address(const json_t *table)
{
    const char *best = NULL;
    DR_JSON_EACH (column, columns_of(table)) {
        if (is_address(table, column) && (best == NULL || strlen(name_of(column)) < strlen(best))) {
            best = name_of(column);
        }
    }
    return best;
}

/* How much the table looks like that of the application's people; 0: not at all. */
static size_t rank_as_people(const json_t *outline, const json_t *t)
{
    const bool has_address = own_address(t) != NULL, is_staff = dr_guess_contains_staff(name_of(t));
    if (!is_usable(t) || dr_guess_is_membership(t) ||
        !(dr_guess_contains_people(name_of(t)) ||
          (has_address && (is_staff || is_called(t, "account"))))) {
        return 0;
    }
    const bool is_free = draft_column(t, "user_id") == NULL || dr_guess_is_key(t, "user_id");
    const size_t signs =
        1U + 8U * is_free + 4U * has_address + 2U * !is_staff + draft_is_in_default(outline, t);
    return (signs * DR_OUTLINE_TABLES_MAX + dr_json_get_length(t, "children")) * NAME_BYTES -
           strlen(name_of(t));
}

/* The best table that is not in the map yet, or NULL. */
static json_t *choose_people(const struct drafter *d)
{
    json_t *best = NULL;
    DR_JSON_EACH (table, d->tables) {
        if (!is_placed(table) &&
            (own_address(table) != NULL || (d->people == NULL && key_of(table) != NULL)) &&
            rank_of(table) > rank_of(best)) {
            best = table;
        }
    }
    return best;
}

/* ---- links without a foreign key ---- */

enum fit { NO_FIT, FITS_TYPE, FITS_ROLE, FITS_WORD, FITS_NAME };

static enum fit fit_of(const struct drafter *d, const json_t *table, const json_t *column,
                       const json_t *parent)
{
    if (parent == table && rank_of(table) == 0 && !dr_guess_is_key(table, name_of(column))) {
        return NO_FIT;
    }
    /* A number that is just called "order" is rarely an order's. */
    if (dr_guess_refers_to(column, name_of(parent)) &&
        (rank_of(parent) > 0 || !dr_guess_has_class(column, "number") ||
         strcasestr(name_of(column), "id") != NULL)) {
        return dr_guess_is_plain_reference(table, column, name_of(parent)) ? FITS_NAME : FITS_WORD;
    }
    if (rank_of(parent) == 0 || dr_guess_is_key(table, name_of(column))) {
        return NO_FIT;
    }
    return dr_guess_has_key_name(d->tables, table, column, parent) ? FITS_NAME
           : dr_guess_is_loose_role(d->tables, table, column)      ? FITS_ROLE
           : dr_guess_has_class(column, "id") || (dr_guess_has_class(column, "text") &&
                                                  dr_outline_has_word(name_of(column), "id"))
               ? FITS_TYPE
               : NO_FIT;
}

/* The table of the same schema that the column's name fits best, or NULL. */
static const json_t *guess_parent(const struct drafter *d, const json_t *table,
                                  const json_t *column)
{
    const json_t *best = NULL;
    enum fit best_fit = NO_FIT;
    DR_JSON_EACH (parent, d->tables) {
        const bool is_possible = strcmp(database_of(parent), database_of(table)) == 0 &&
                                 key_of(parent) != NULL && is_usable(parent);
        const enum fit fit = is_possible ? fit_of(d, table, column, parent) : NO_FIT;
        if (fit == NO_FIT || fit < best_fit) {
            continue;
        }
        /* "order_id" leads to "orders" rather than to "coupons_orders". */
        if (fit > best_fit || rank_of(parent) > rank_of(best) ||
            (rank_of(best) == 0 && strlen(name_of(parent)) < strlen(name_of(best)))) {
            best = parent;
            best_fit = fit;
        }
    }
    return best == table && dr_guess_is_key(table, name_of(column)) ? NULL : best;
}

/* Adds the column's links to those that will be tested. Documents often have an "id" of the
 * application beside their key. */
static void guess_link(const struct drafter *d, const json_t *table, json_t *column, json_t *links)
{
    const json_t *parent = guess_parent(d, table, column);
    DR_JSON_EACH (key, columns_of(parent)) {
        const bool is_key = dr_guess_is_key(parent, name_of(key));
        if (!is_key && (draft_store(d->outline)->sql != NULL || strcmp(name_of(key), "id") != 0 ||
                        fit_of(d, table, column, parent) == FITS_TYPE)) {
            continue;
        }
        const bool agrees =
            dr_guess_has_class(column, "other") || dr_guess_has_class(key, "other") ||
            dr_guess_has_class(column, dr_guess_has_class(key, "number") ? "number" : "text id");
        DR_AUTO(json)
        json_t *link = json_pack(
            "{s:s, s:s, s:s, s:s, s:s, s:i, s:b}", "database", database_of(table), "child",
            name_of(table), "column", name_of(column), "table", name_of(parent), "references",
            name_of(key), "fit", fit_of(d, table, column, parent), "agrees", agrees);
        if (is_key) {
            (void)json_object_set(column, "guess", link);
        }
        if (agrees) {
            (void)json_array_append(links, link);
        }
    }
}

static enum dr_code guess_links(const struct drafter *d, const char *url, struct dr_err *err)
{
    DR_AUTO(json) json_t *links = json_array();
    DR_JSON_EACH (table, d->tables) {
        (void)json_object_set_new(table, "rank",
                                  json_integer((json_int_t)rank_as_people(d->outline, table)));
    }
    DR_JSON_EACH (table, d->tables) {
        DR_JSON_EACH (column, columns_of(table)) {
            if (is_usable(table) && dr_guess_link(table, column) == NULL &&
                !dr_guess_is_list(column) && !draft_is_polymorphic(table, column)) {
                guess_link(d, table, column, links);
            }
        }
    }
    DR_TRY(dr_outline_test_links(url, links, err));
    DR_JSON_EACH (link, links) {
        const json_t *table =
            draft_find_table(d->outline, database_of(link), dr_json_get_text(link, "child"));
        json_t *column = draft_column(table, dr_json_get_text(link, "column"));
        if (dr_json_get_integer(link, "found") >
            dr_json_get_integer(json_object_get(column, "guess"), "found")) {
            (void)json_object_set(column, "guess", link);
        }
    }
    return DR_OK;
}

/* The column's guess if half of its values exist, or if there are none and the name is clear. */
static const json_t *likely_link(const json_t *column)
{
    const json_t *link = json_object_get(column, "guess");
    const json_int_t sampled = dr_json_get_integer(link, "sampled");
    return (sampled > 0
                ? 2 * dr_json_get_integer(link, "found") >= sampled
                : dr_json_get_flag(link, "agrees") && dr_json_get_integer(link, "fit") == FITS_NAME)
               ? link
               : NULL;
}

static void add_evidence(struct dr_str *out, const json_t *link)
{
    const long long sampled = dr_json_get_integer(link, "sampled");
    draft_add_name(out, dr_json_get_text(link, "child"));
    dr_str_addc(out, '.');
    draft_add_name(out, dr_json_get_text(link, "column"));
    if (sampled > 0) {
        dr_str_addf(out, ": same type, and %lld of %lld sampled values exist in ",
                    dr_json_get_integer(link, "found"), sampled);
    } else {
        dr_str_add(out, dr_json_get_flag(link, "agrees")
                            ? ": unknown, as no value could be looked up in "
                            : ": its type differs from the key of ");
    }
    draft_add_name(out, dr_json_get_text(link, "table"));
    dr_str_addc(out, '.');
}

/* ---- places ---- */

/* Takes `value`, and adds it to the list under `key` unless it is there. */
static void append(json_t *object, const char *key, json_t *value)
{
    if (json_object_get(object, key) == NULL) {
        (void)json_object_set_new(object, key, json_array());
    }
    if (!draft_is_among(json_object_get(object, key), value)) {
        (void)json_array_append(json_object_get(object, key), value);
    }
    json_decref(value);
}

static json_t *keys_of(const json_t *place)
{
    return json_object_get(place, "keys");
}

/* Adds a question to the review, and the evidence for a guess unless that is NULL. */
static void ask(json_t *place, const char *question, const json_t *guess)
{
    DR_AUTO(str) struct dr_str line = {0};
    append(place, "review", json_string(question));
    if (guess != NULL) {
        add_evidence(&line, guess);
        append(place, "review", json_string(line.data));
    }
}

/* Returns the table's place for this purpose, which is new at first. `root` may be NULL. */
static json_t *place_of(const struct drafter *d, json_t *table, const char *purpose,
                        const json_t *root)
{
    if (json_object_get(table, purpose) != NULL) {
        return json_object_get(d->places, dr_json_get_text(table, purpose));
    }
    char name[2 * NAME_BYTES];
    size_t length = 0;
    for (const char *at = name_of(table); *at != '\0' && length < NAME_BYTES; at++) {
        name[length++] = isalnum((unsigned char)*at) ? *at : '_';
    }
    name[length] = '\0';
    for (unsigned n = 2; json_object_get(d->places, name) != NULL; n++) {
        (void)snprintf(name + length, NAME_BYTES, "_%u", n);
    }
    const bool is_home =
        root != NULL ? strcmp(database_of(table), database_of(json_object_get(root, "table"))) == 0
                     : draft_is_in_default(d->outline, table);
    json_t *place =
        json_pack("{s:s, s:O, s:s*, s:{s:s*, s:s*, s:s*}}", "name", name, "table", table, "root",
                  name_of(root), "keys", "store", root == NULL ? d->store : NULL, "database",
                  is_home ? NULL : database_of(table), draft_store(d->outline)->nouns.collection,
                  strcmp(name, name_of(table)) != 0 ? name_of(table) : NULL);
    (void)json_object_set_new(table, purpose, json_string(name));
    (void)json_object_set_new(d->places, name, place);
    return place;
}

/* Finds the place's rows by the `field` of the person's rows in `source`. */
static void find_from(const struct drafter *d, json_t *place, const char *column,
                      const json_t *source, const char *field)
{
    DR_JSON_EACH (name, json_object_get(source, "places")) {
        append(keys_of(place), "find",
               json_pack("{s:s++}", column, json_string_value(name), ".", field));
        set_mark(json_object_get(d->places, json_string_value(name)), "is_needed", true);
    }
    set_mark(draft_column(json_object_get(place, "table"), column), "is_searched", true);
}

/* By the identity WORD_id, or by the address if `word` is NULL. */
static void find_by_identity(const struct drafter *d, json_t *place, const char *column,
                             const char *word)
{
    DR_AUTO(json)
    json_t *identity = word != NULL ? json_sprintf("%s_id", word) : json_string("email");
    append(keys_of(place), "find",
           word != NULL
               ? json_pack("{s:O}", column, identity)
               : json_pack("{s:{s:O, s:b}}", column, "from", identity, "ignore_case", true));
    if (!draft_is_among(d->identities, identity)) {
        (void)json_array_insert(d->identities, word != NULL ? json_array_size(d->identities) : 0,
                                identity);
    }
    set_mark(draft_column(json_object_get(place, "table"), column), "is_searched", true);
}

/* Makes the place's rows the person's, and queues it, so that links to its table are followed. */
static void own(const struct drafter *d, json_t *place, json_t *queue)
{
    json_t *table = json_object_get(place, "table");
    if (!is_placed(table)) {
        (void)json_array_append(queue, place);
    }
    set_mark(table, "is_placed", true);
    append(table, "places", json_string(name_of(place)));
    if (json_array_size(d->tables) <= VERBOSE_TABLES_MAX) {
        (void)json_object_set_new(keys_of(place), "action", json_string("delete"));
    }
    DR_JSON_EACH (column, columns_of(table)) {
        const char *name = name_of(column);
        if (dr_guess_has_class(column, "text id json other") &&
            !dr_outline_has_word(name, "id type at method") &&
            (dr_outline_has_word(name, secrets) ||
             (is_called(table, "token apikey key session grant devicegrant") &&
              dr_outline_has_word(name, "key code value hash digest")))) {
            append(keys_of(place), "not_exported", json_string(name));
            set_mark(place, "is_needed", true);
        }
    }
}

/* ---- following links ---- */

static bool is_mention(const json_t *table, const json_t *link, const json_t *parent)
{
    const char *column = draft_link_column(link);
    const bool is_required = draft_is_required(table, column);
    if (dr_json_get_flag(table, "is_people") || dr_json_get_flag(link, "is_reset") ||
        (parent == table && !is_required) ||
        (is_placed(table) && dr_json_get_flag(parent, "is_late")) ||
        (is_called(table, shared_things) && dr_json_get_flag(parent, "is_people") &&
         !dr_guess_is_id_of(column, name_of(parent)))) {
        return true;
    }
    return !dr_json_get_flag(link, "is_cascade") &&
           (dr_guess_is_mention(column) ||
            (!is_required && !dr_json_get_flag(parent, "is_people")));
}

static void ask_about_sharing(json_t *place)
{
    (void)json_object_set_new(keys_of(place), "shared", json_string("erase"));
    ask(place, "May a row that has two owners go with either?", NULL);
}

/* Asks whatever the foreign key does not settle. */
static void ask_about_key(json_t *place, const json_t *link, bool is_direct)
{
    const json_t *table = json_object_get(place, "table");
    const bool is_required = draft_is_required(table, draft_link_column(link));
    const bool is_named_mention = dr_guess_is_mention(draft_link_column(link));
    if (dr_json_get_flag(link, "is_mention")) {
        if (is_required) {
            ask(place, "A mention here cannot be NULL. Will you reassign such rows first?", NULL);
        } else if (!is_placed(table) && !dr_json_get_flag(link, "is_reset") && !is_named_mention) {
            ask(place, "May these rows stay, and only lose their reference?", NULL);
        }
        return;
    }
    if ((!is_required && !dr_json_get_flag(link, "is_cascade")) || is_named_mention) {
        ask(place, whose, NULL);
    }
    if (is_direct && is_called(table, "invoice order payment")) {
        ask(place, "Does the law allow deleting these records? If not, mask them.", NULL);
    }
    DR_JSON_EACH (column, columns_of(table)) {
        if (is_direct && !dr_json_get_flag(link, "is_cascade") &&
            draft_is_polymorphic(table, column)) {
            ask(place, "These rows can be about other people or things. May they be deleted?",
                NULL);
        }
    }
    if (is_direct) {
        set_mark(place, "is_direct", true);
    }
    if (dr_json_get_flag(place, "is_direct") && dr_json_get_length(keys_of(place), "owners") > 1 &&
        json_array_size(columns_of(table)) > json_array_size(links_of(table)) + 1) {
        ask_about_sharing(place);
    }
}

static void follow_key(const struct drafter *d, const json_t *from, json_t *table, json_t *link,
                       json_t *queue)
{
    const json_t *parent = json_object_get(from, "table"),
                 *root =
                     json_object_get(d->places, dr_json_get_text_or(from, "root", name_of(from)));
    const char *column = draft_link_column(link), *key = dr_json_get_text(link, "references");
    const bool is_owner = !is_mention(table, link, parent),
               is_direct = dr_json_get_flag(parent, "is_people"),
               is_required = draft_is_required(table, column);
    /* The rows of members and of guests share one place, and so one decision. */
    const bool is_root =
        json_object_get(table, "as_child") == NULL &&
        (json_object_get(table, "as_root") != NULL ||
         (is_owner && is_direct && !is_required && !dr_json_get_flag(link, "is_cascade") &&
          key != NULL && own_address(table) != NULL));
    json_t *place =
        is_root ? place_of(d, table, "as_root", NULL) : place_of(d, table, "as_child", root);
    if (is_root && is_owner && is_direct && key != NULL) {
        find_from(d, place, column, parent, key);
    }
    set_mark(link, "is_mention", !is_owner);
    if (is_owner || json_object_get(keys_of(place), "owners") == NULL || is_required) {
        append(keys_of(place), is_owner ? "owners" : "mentions", json_string(column));
    }
    if (dr_json_get_flag(link, "is_cascade")) {
        set_mark(place, "cascades", true);
    }
    if (!is_owner || !is_required ||
        (dr_json_get_flag(place, "cascades") && dr_json_get_length(keys_of(place), "owners") > 1)) {
        set_mark(place, "is_needed", true);
    }
    if (table != d->people) {
        ask_about_key(place, link, is_direct);
    }
    if (is_owner) {
        own(d, place, queue);
    }
}

static void follow_guesses(const struct drafter *d, const json_t *parent, json_t *table,
                           json_t *queue)
{
    const bool is_direct = dr_json_get_flag(parent, "is_people"), was_placed = is_placed(table);
    DR_JSON_EACH (column, columns_of(table)) {
        const json_t *link = likely_link(column);
        const char *name = name_of(column);
        if (!dr_json_has_text(link, "table", name_of(parent)) ||
            draft_parent(d->outline, link) != parent) {
            continue;
        }
        if (!dr_guess_is_mention(name) &&
            (was_placed ? parent == d->people && table != parent
                        : is_direct || !dr_json_get_flag(parent, "is_late"))) {
            json_t *place = place_of(d, table, "as_root", NULL);
            find_from(d, place, name, parent, dr_json_get_text(link, "references"));
            ask(place, whose, link);
            own(d, place, queue);
        } else if (is_direct && !draft_is_required(table, name)) {
            json_t *place = place_of(d, table, "as_mention", NULL);
            (void)json_object_del(table, "as_mention"); /* each column has its own */
            find_from(d, place, name, parent, dr_json_get_text(link, "references"));
            (void)json_object_set_new(keys_of(place), "mask", json_pack("{s:n}", name));
            if (draft_store(d->outline)->sql != NULL) {
                append(keys_of(place), "mentions", json_string(name));
            }
            ask(place, "Does this only mention the person? It will become NULL.", link);
        }
    }
}

/* Adds a root and all that it leads to, by foreign keys before guesses. */
static void grow(const struct drafter *d, json_t *root)
{
    DR_AUTO(json) json_t *queue = json_array();
    own(d, root, queue);
    for (size_t followed = 0, guessed = 0; guessed < json_array_size(queue); guessed++) {
        for (const json_t *from; (from = json_array_get(queue, followed)) != NULL; followed++) {
            DR_JSON_EACH (entry, json_object_get(json_object_get(from, "table"), "children")) {
                follow_key(d, from, draft_child(d->outline, entry), json_object_get(entry, "link"),
                           queue);
            }
        }
        DR_JSON_EACH (table, d->tables) {
            follow_guesses(d, json_object_get(json_array_get(queue, guessed), "table"), table,
                           queue);
        }
    }
}

/* Only the main table is found by an id, since another table gives that id to somebody else. */
static void add_people(const struct drafter *d, json_t *table)
{
    char word[DR_GUESS_WORD_BYTES];
    json_t *place = place_of(d, table, "as_root", NULL);
    set_mark(keys_of(place), "people", true);
    set_mark(table, "is_people", true);
    set_mark(table, "is_late", table != d->people);
    if (table != d->people) {
        ask(place, "Is somebody with the same address also erased here?", NULL);
    } else if (key_of(table) != NULL) {
        find_by_identity(d, place, key_of(table), dr_guess_singular(name_of(table), word));
    }
    if (own_address(table) != NULL) {
        find_by_identity(d, place, own_address(table), NULL);
    }
    grow(d, place);
}

/* People who have no address in their own table are found from the table of their addresses. */
static void add_lead(const struct drafter *d, json_t *place, const json_t *table)
{
    DR_JSON_EACH (column, columns_of(table)) {
        const json_t *key = dr_guess_link(table, column),
                     *link = key != NULL ? key : likely_link(column);
        if (link != NULL && draft_parent(d->outline, link) == d->people &&
            !dr_guess_is_mention(name_of(column))) {
            const char *id = dr_json_get_text_or(link, "references", key_of(d->people));
            if (key != NULL) {
                find_from(d, place, name_of(column), d->people, id);
            }
            append(keys_of(place_of(d, d->people, "as_root", NULL)), "find",
                   json_pack("{s:s++}", id, name_of(place), ".", name_of(column)));
            ask(place, "These addresses lead to the account. Are they all confirmed?", NULL);
        }
    }
}

/* Addresses, and the ids of people whose table is in another store. */
static void add_identities(const struct drafter *d, json_t *table)
{
    const bool lacks_people = d->people == NULL || dr_guess_contains_staff(name_of(d->people));
    if (!is_usable(table) || dr_json_get_flag(table, "is_people")) {
        return;
    }
    DR_JSON_EACH (column, columns_of(table)) {
        const char *word = dr_guess_refers_to(column, "customer") ? "customer" : "user";
        const bool is_id = lacks_people && dr_guess_is_plain_reference(table, column, word) &&
                           likely_link(column) == NULL && !dr_guess_is_list(column);
        if (dr_json_get_flag(column, "is_searched") ||
            !(is_id || (is_address(table, column) && !is_called(table, shared_things)))) {
            continue;
        }
        json_t *place = place_of(d, table, "as_root", NULL);
        if (rank_of(table) > 0) {
            set_mark(keys_of(place), "people", false);
        }
        find_by_identity(d, place, name_of(column), is_id ? word : NULL);
        ask(place, whose, NULL);
        /* Such as a friend with whom the person's list is shared. That row cannot outlast the list.
         */
        json_t *child = json_object_get(d->places, dr_json_get_string(table, "as_child"));
        if (json_object_get(keys_of(child), "owners") != NULL &&
            !dr_json_get_flag(child, "is_direct")) {
            ask_about_sharing(child);
        }
        if (is_id) {
            ask(place, "The evidence is unknown: no table here has these ids.", NULL);
        }
        if (!lacks_people && own_address(d->people) == NULL &&
            dr_guess_is_further_address(name_of(table), name_of(column))) {
            add_lead(d, place, table);
        }
        grow(d, place);
    }
}

/* Personal rows that the person's rows refer to, such as the address of an order. */
static void add_parents(const struct drafter *d, const json_t *table, json_t *added)
{
    DR_JSON_EACH (column, is_placed(table) ? columns_of(table) : NULL) {
        const json_t *guess = likely_link(column),
                     *link = guess != NULL ? guess : dr_guess_link(table, column);
        const char *key = dr_json_get_text(link, "references");
        json_t *parent = key != NULL ? draft_parent(d->outline, link) : NULL;
        DR_AUTO(json) json_t *personal = draft_personal_columns(parent);
        if (json_array_size(personal) > 0 && !is_placed(parent) &&
            !dr_guess_is_mention(name_of(column)) && !dr_guess_is_lookup(name_of(parent)) &&
            !is_called(parent, shared_things)) {
            json_t *place = place_of(d, parent, "as_root", NULL);
            find_from(d, place, key, table, name_of(column));
            ask(place, whose, guess);
            set_mark(parent, "is_late", true);
            (void)json_array_append(added, place);
        }
    }
}

/* A table that is in the map already only mentions those that come late, such as the staff. */
static void add_places(struct drafter *d)
{
    DR_AUTO(json) json_t *parents = json_array();
    d->people = choose_people(d);
    for (json_t *people = d->people; people != NULL; people = choose_people(d)) {
        const bool is_staff = dr_guess_contains_staff(name_of(people)) && people != d->people;
        DR_JSON_EACH (table, d->tables) {
            if (is_staff && rank_of(table) == 0) {
                add_identities(d, table);
            }
        }
        add_people(d, people);
    }
    DR_JSON_EACH (table, d->tables) {
        add_identities(d, table);
    }
    DR_JSON_EACH (table, d->tables) {
        add_parents(d, table, parents);
    }
    DR_JSON_EACH (place, parents) {
        grow(d, place);
    }
}

/* ---- writing ---- */

/* Writes the children of `root`, or with "" the roots, that have a review or have none. */
// NOLINTNEXTLINE(misc-no-recursion)
static void write_places(const struct drafter *d, const char *root, bool has_review,
                         struct dr_str *out)
{
    const char *indent = root[0] != '\0' ? "      " : "  ";
    DR_JSON_MEMBERS (name, place, d->places) {
        const bool is_block = has_review || root[0] == '\0';
        if (strcmp(dr_json_get_string(place, "root"), root) != 0 ||
            has_review != (json_object_get(place, "review") != NULL) ||
            !(is_block || dr_json_get_flag(place, "is_needed") ||
              json_array_size(d->tables) <= VERBOSE_TABLES_MAX)) {
            continue;
        }
        dr_str_addf(out, "\n%s", indent);
        draft_add_name(out, name);
        dr_str_add(out, is_block ? ":" : ": ");
        if (!is_block) {
            draft_add_value(out, keys_of(place));
            continue;
        }
        if (has_review) {
            dr_str_addf(out, "\n%s  review: >-", indent);
        }
        DR_JSON_EACH (value, json_object_get(place, "review")) {
            dr_str_addf(out, "\n%s    %s", indent, json_string_value(value));
        }
        DR_JSON_MEMBERS (key, value, keys_of(place)) {
            dr_str_addf(out, "\n%s  %s: ", indent, key);
            draft_add_value(out, value);
        }
        DR_AUTO(str) struct dr_str children = {0};
        write_places(d, name, true, &children);
        write_places(d, name, false, &children);
        dr_str_addf(out, "%s%s", children.len > 0 ? "\n    children:" : "", dr_str_text(&children));
    }
}

/* Comments on what may be personal, and has no place. */
static void write_gaps(const struct drafter *d, const json_t *table, struct dr_str *out)
{
    DR_AUTO(json) json_t *personal = draft_personal_columns(table);
    if (json_array_size(personal) > 0 && !is_placed(table)) {
        dr_str_add(out, "\n# Needs a place, or a reason under not_personal: ");
        draft_add_table(out, d->outline, table);
        draft_add_names(out, ", with ", personal);
    }
    DR_JSON_EACH (column, columns_of(table)) {
        const json_t *link = json_object_get(column, "guess"),
                     *parent = dr_json_get_integer(link, "fit") > FITS_TYPE
                                   ? draft_parent(d->outline, link)
                                   : NULL;
        if (!dr_json_get_flag(column, "is_searched") &&
            (is_placed(table) ? dr_json_get_flag(parent, "is_people") : is_placed(parent))) {
            dr_str_add(out, "\n# Not linked: ");
            add_evidence(out, link);
        }
    }
}

enum dr_code dr_draft_map(const struct dr_draft_source *source, struct dr_str *out,
                          struct dr_err *err)
{
    const bool is_named = dr_named_is_name(source->url);
    DR_AUTO(json) json_t *outline = NULL, *identities = json_array(), *places = json_object();
    DR_TRY(draft_read(source, false, &outline, err));
    struct drafter d = {outline,
                        json_object_get(outline, "tables"),
                        is_named ? source->url : "db",
                        NULL,
                        identities,
                        places};
    DR_TRY(guess_links(&d, source->url, err));
    add_places(&d);
    if (json_object_size(places) == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "no table is called like users or customers, and none has an email or a "
                       "user_id; write the map by hand (docs/guides/erasure.md)");
    }
    dr_str_add(out, heading);
    draft_add_names(out, "identities: [", identities);
    dr_str_add(out, is_named ? "]\n" : "]\nstores:\n");
    if (!is_named) {
        draft_add_store(out, "  ", d.store, source->url);
    }
    dr_str_add(out, "places:");
    DR_JSON_EACH (table, d.tables) {
        write_gaps(&d, table, out);
    }
    write_places(&d, "", true, out);
    write_places(&d, "", false, out);
    dr_str_addc(out, '\n');
    return DR_OK;
}
