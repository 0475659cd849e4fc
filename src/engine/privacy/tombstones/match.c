/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an item of any store is at a place of an erased person. Pure.
 *
 * The record has only keyed hashes of the person's values. So an item's text is laid against the
 * template of a place, such as "user:{users.id}", and the part that stands for an identifier is
 * hashed and looked up. A hash does not show how long its value is, which costs a hash for each
 * length that the template allows.
 *
 * A value alone does not prove whose item it is, because keys are given out again and addresses are
 * shared. So a fit also depends on when the item was archived, and on its other identities. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "engine/privacy/tombstones/item_private.h"

bool erasure_place_has_table(const struct erasure_place *place,
                             const struct dr_archived_table *table)
{
    const char *name = place->table;
    if (name == nullptr) {
        return table->kind == DR_ARCHIVED_KEY || table->kind == DR_ARCHIVED_OBJECT;
    }
    if (erasure_place_is_named(place, table->shape.table) ||
        erasure_place_is_named(place, table->shown)) {
        return true;
    }
    const char *schema = table->shape.schema != nullptr ? table->shape.schema : "";
    const size_t bytes = strlen(schema);
    const bool starts_with_schema = strncmp(name, schema, bytes) == 0 && name[bytes] == '.';
    return starts_with_schema && strcmp(name + bytes + 1, table->shape.table) == 0;
}

/* ---- templates ---- */

static bool is_escape(const char *template)
{
    return template[0] == '\\' && template[1] != '\0';
}

static bool has_values_of(const struct tombstones *m, const char *identifier, size_t bytes)
{
    const struct erasure_set *set = erasure_sets_findn(&m->sets, identifier, bytes);
    if (set != nullptr && set->count > 0) {
        return true;
    }
    return erasure_sets_findn(&m->shared, identifier, bytes) != nullptr;
}

/* Whether the record has values of each identifier in the template, which may be NULL. */
static bool has_sets_for(const struct tombstones *m, const char *template)
{
    for (const char *at = template; at != nullptr && *at != '\0'; at++) {
        if (*at == '{') {
            const size_t bytes = strcspn(at + 1, "}");
            if (!has_values_of(m, at + 1, bytes)) {
                return false;
            }
            at += bytes;
        } else if (is_escape(at)) {
            at++;
        }
    }
    return true;
}

bool erasure_place_may_fit(const struct erasure_place *place, const struct tombstones *m)
{
    DR_EACH_FIELD (f, place->match) {
        if (!has_sets_for(m, f->text)) {
            return false;
        }
    }
    return true;
}

/* The comparison of an item's values with one template and one record. */
struct attempt {
    struct erasure_item *item;
    const struct tombstones *tombstones;
    const char *template; /* for take_member, the name of an identifier */
    bool is_part;         /* of a combination, so it may be a shared value such as a tenant */
};

/* Whether the value was the person's when the item was archived: a key is theirs only while their
 * own item holds it. A live item has no time. Sets item->is_late for a traced value that was last
 * seen with the person before that time. */
static bool was_theirs_then(const struct attempt *a, const char *name, const char *hash)
{
    const struct tombstones *m = a->tombstones;
    const dr_wall_ms archived_at = a->item->at;
    const dr_wall_ms last_seen_at = erasure_sets_time(&m->seen, name, hash);
    const bool is_late = last_seen_at != 0 && last_seen_at < archived_at;
    a->item->is_late |= is_late;
    if (archived_at == 0) {
        return true;
    }
    const dr_wall_ms former_owner_until = erasure_sets_time(&m->former, name, hash);
    if (archived_at <= former_owner_until) {
        return false;
    }
    const bool has_next_owner = is_late && erasure_sets_have(&m->reused, name, hash);
    return !has_next_owner;
}

/* Whether the record has the value under that identifier, and it counts at the item's time. May set
 * item->is_late. */
static bool is_member(const struct attempt *a, const char *name, const char *value, size_t bytes)
{
    char hash[DR_KEYED_HASH_BYTES];
    const struct erasure_set *set = erasure_sets_find(&a->tombstones->sets, name);
    if ((set == nullptr && !a->is_part) || bytes > ERASURE_VALUE_BYTES_MAX) {
        return false;
    }
    char folded[ERASURE_VALUE_BYTES_MAX];
    if (a->tombstones->is_folded) {
        bytes = erasure_fold(value, bytes, folded);
        value = folded;
    }
    (void)erasure_hash(a->tombstones->stored.key, value, bytes, hash);
    if (a->is_part && erasure_sets_have(&a->tombstones->shared, name, hash)) {
        return true;
    }
    if (!erasure_set_has(set, hash)) {
        return false;
    }
    const dr_wall_ms erased_at = erasure_sets_time(&a->tombstones->sets, name, hash);
    if (erased_at < a->item->at) {
        return false;
    }
    return was_theirs_then(a, name, hash);
}

static void note_fit(struct erasure_item *item, const char *name, const char *value, size_t bytes)
{
    if (item->fitting == nullptr) {
        item->fitting = json_object();
    }
    const int result = json_object_set_new(item->fitting, name, json_stringn_nocheck(value, bytes));
    item->has_failed |= result != 0;
}

static bool fits(const struct attempt *a, const char *template, const char *text, size_t bytes);

/* Whether an identifier may take the first `n` bytes of the text, judged by the next character of
 * the template. This saves most of the hashes. */
static bool may_end_at(const char *rest, const char *text, size_t bytes, size_t n)
{
    const bool is_literal = rest[0] != '\0' && strchr("{*?\\", rest[0]) == nullptr;
    return !is_literal || (n < bytes && text[n] == rest[0]);
}

/* Like fits, with `template` just after the { of an identifier. Tries each length for its value. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool fits_identifier(const struct attempt *a, const char *template, const char *text,
                            size_t bytes)
{
    char name[ERASURE_NAME_BYTES];
    const size_t length = strcspn(template, "}");
    dr_copy_text(name, length < sizeof name ? length + 1 : sizeof name, template);
    const char *rest = template + length;
    if (rest[0] == '}') {
        rest++;
    }
    const bool takes_all = rest[0] == '\0' && bytes > 0;
    for (size_t n = takes_all ? bytes : 1; n <= bytes; n++) {
        if (!may_end_at(rest, text, bytes, n) || !is_member(a, name, text, n)) {
            continue;
        }
        if (fits(a, rest, text + n, bytes - n)) {
            note_fit(a->item, name, text, n);
            return true;
        }
    }
    return false;
}

/* Like fits, with `template` just after a star. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool fits_star(const struct attempt *a, const char *template, const char *text, size_t bytes)
{
    if (template[0] == '\0') {
        return true;
    }
    for (size_t n = 0; n <= bytes; n++) {
        if (fits(a, template, text + n, bytes - n)) {
            return true;
        }
    }
    return false;
}

/* Whether the whole text fits the template (see erasure_place.match). If so, the values of its
 * identifiers are in item->fitting. The depth is limited by its stars and identifiers. */
// NOLINTNEXTLINE(misc-no-recursion)
static bool fits(const struct attempt *a, const char *template, const char *text, size_t bytes)
{
    for (const char *at = template; *at != '\0'; at++) {
        if (*at == '{') {
            return fits_identifier(a, at + 1, text, bytes);
        }
        if (*at == '*') {
            return fits_star(a, at + 1, text, bytes);
        }
        const bool is_any = *at == '?';
        if (is_escape(at)) {
            at++;
        }
        if (bytes == 0 || (!is_any && *text != *at)) {
            return false;
        }
        text++;
        bytes--;
    }
    return bytes == 0;
}

static bool take_attempt(void *arg, const char *value, size_t bytes)
{
    const struct attempt *a = arg;
    return fits(a, a->template, value, bytes);
}

/* ---- whose item it is ---- */

bool erasure_join(const struct erasure_place *place, const json_t *values, struct dr_str *name,
                  struct dr_str *value)
{
    for (size_t i = 0; i < place->together.count; i++) {
        const char *own = place->together.name[i];
        const char *text = dr_json_get_text(values, own);
        if (text == nullptr) {
            return false;
        }
        const char *separator = i > 0 ? "\n" : "";
        dr_str_addf(name, "%s%s", separator, own);
        dr_str_addf(value, "%s%s", separator, text);
    }
    return place->together.count > 0;
}

/* Whether the values that have fitted are on record as a combination, if the place has one. One
 * person's tenant with another's id is a third person. */
static bool is_one_person(const struct attempt *a, const struct erasure_place *place)
{
    DR_AUTO(str) struct dr_str name = {};
    DR_AUTO(str) struct dr_str value = {};
    const bool is_combined = erasure_join(place, a->item->fitting, &name, &value);
    if (!is_combined) {
        return true;
    }
    return is_member(a, dr_str_text(&name), dr_str_text(&value), value.len);
}

/* Whether a value of the item at `path` fits the template. May add to item->fitting, and set
 * item->is_late. */
static bool path_fits(struct attempt a, const char *path, const char *template)
{
    a.template = template;
    return erasure_item_values(a.item, path, take_attempt, &a);
}

/* Keys are given out again, so one of the item's other identities must be the person's too, if item
 * and record have any in common. If none is, sets item->is_successor and item->is_unconfirmed. */
static bool other_identities_agree(const struct attempt *a, const struct erasure_place *place)
{
    struct erasure_item *item = a->item;
    bool has_value = false;
    bool has_record = false;
    DR_EACH_FIELD (f, place->agrees) {
        char template[ERASURE_NAME_BYTES];
        (void)snprintf(template, sizeof template, "{%s}", f->text);
        if (path_fits(*a, f->path, template)) {
            return true;
        }
        if (erasure_item_has(item, f->path)) {
            has_value = true;
            has_record |= erasure_sets_find(&a->tombstones->sets, f->text) != nullptr;
        }
    }
    item->is_unconfirmed = has_value && !has_record;
    item->is_successor = has_record;
    return !has_record;
}

static bool take_member(void *arg, const char *value, size_t bytes)
{
    const struct attempt *a = arg;
    return is_member(a, a->template, value, bytes);
}

bool erasure_item_has_key(struct erasure_item *item, const struct tombstones *tombstones,
                          const struct erasure_place *place)
{
    const char *key = place->key;
    struct attempt a = {
        .item = item, .tombstones = tombstones, .template = erasure_text(place->gives, key)};
    item->columns = place->columns;
    if (a.template == nullptr || !place->is_person ||
        !erasure_place_has_table(place, item->row->table)) {
        return false;
    }
    return erasure_item_values(item, key, take_member, &a);
}

/* Two people may have one address. So if the value that has fitted was in the person's own live
 * item, an archived item with another key is somebody else's. */
static bool has_other_key(struct attempt a, const struct erasure_place *place)
{
    const struct tombstones *m = a.tombstones;
    const struct erasure_set *bound = erasure_sets_find(&m->bound, place->name);
    if (bound == nullptr || place->key == nullptr || a.item->at == 0) {
        return false;
    }
    char hash[DR_KEYED_HASH_BYTES];
    const json_t *value = json_object_iter_value(json_object_iter(a.item->fitting));
    (void)erasure_hash(m->stored.key, json_string_value(value), json_string_length(value), hash);
    char key_identifier[ERASURE_NAME_BYTES];
    (void)snprintf(key_identifier, sizeof key_identifier, "%s.%s", place->name, place->key);
    if (!erasure_set_has(bound, hash) || erasure_sets_find(&m->sets, key_identifier) == nullptr) {
        return false;
    }
    a.template = key_identifier;
    return !erasure_item_values(a.item, place->key, take_member, &a);
}

bool erasure_item_fits(struct erasure_item *item, const struct tombstones *tombstones,
                       const struct erasure_place *place)
{
    struct attempt a = {
        .item = item, .tombstones = tombstones, .is_part = place->together.count > 0};
    item->is_successor = false;
    item->is_unconfirmed = false;
    if (!erasure_place_has_table(place, item->row->table)) {
        return false;
    }
    (void)json_object_clear(item->fitting);
    item->columns = place->columns;
    DR_EACH_FIELD (f, place->match) {
        if (f->text == nullptr || !path_fits(a, f->path, f->text)) {
            return false;
        }
    }
    if (json_object_size(item->fitting) == 0) {
        return false; /* only constants have fitted */
    }
    a.is_part = false;
    if (!is_one_person(&a, place) || has_other_key(a, place)) {
        return false;
    }
    return other_identities_agree(&a, place);
}

/* ---- other owners ---- */

/* Whether the erasure found that no live or archived person has this id. The template must begin
 * with its identifier. */
static bool is_unowned(const struct attempt *a, const char *value, size_t bytes)
{
    const struct tombstones *m = a->tombstones;
    const char *identifier = a->template + 1;
    const struct erasure_set *set =
        erasure_sets_findn(&m->unowned, identifier, strcspn(identifier, "}"));
    if (set == nullptr || m->nearby == nullptr || a->item->at > m->until) {
        return false;
    }
    char hash[DR_KEYED_HASH_BYTES];
    return erasure_set_has(set, erasure_hash(m->stored.key, value, bytes, hash));
}

/* Takes a value that names somebody, but none of the people in the attempt's list of records. */
static bool take_third_party(void *arg, const char *value, size_t bytes)
{
    struct attempt a = *(const struct attempt *)arg;
    for (; a.tombstones != nullptr; a.tombstones = a.tombstones->next) {
        if (fits(&a, a.template, value, bytes) || is_unowned(&a, value, bytes)) {
            return false;
        }
    }
    return !dr_guess_is_placeholder(value, bytes);
}

/* Whether the item's value in one field of place->match allows for another owner. A constant must
 * fit. A part of a combination only has to be there, since the whole is compared afterwards. */
static bool field_may_name_other(struct erasure_item *item, const struct tombstones *list,
                                 const struct erasure_place *place, const struct erasure_field *f)
{
    if (f->text == nullptr) {
        return false;
    }
    struct attempt a = {.item = item, .tombstones = list, .template = f->text};
    const bool is_constant = strchr(f->text, '{') == nullptr;
    if (is_constant) {
        return path_fits(a, f->path, f->text);
    }
    if (place->together.count > 0) {
        return erasure_item_has(item, f->path);
    }
    return erasure_item_values(item, f->path, take_third_party, &a);
}

bool erasure_item_names_other(struct erasure_item *item, const struct tombstones *list,
                              const struct erasure_place *place)
{
    if (!erasure_place_has_table(place, item->row->table)) {
        return false;
    }
    DR_EACH_FIELD (f, place->match) {
        if (!field_may_name_other(item, list, place, f)) {
            return false;
        }
    }
    if (place->together.count == 0) {
        return true;
    }
    for (const struct tombstones *m = list; m != nullptr; m = m->next) {
        if (erasure_item_fits(item, m, place)) {
            return false;
        }
    }
    return true;
}

/* ---- what to clear in a document ---- */

/* A walk along a path of the map, such as "likes.user", that finds exact paths, such as
 * "likes.3.user". The exact path so far is in item->text, with a dot before each name. */
struct locator {
    struct attempt attempt;
    const char *cleared_end; /* where in the map's path the cleared subdocument ends, or NULL */
    json_t *found;
};

/* Adds to l->found the exact path of each value at `path` that fits, or that of its cleared
 * subdocument. `cleared_bytes` is the length of the latter once the walk has passed it, or 0. */
// NOLINTNEXTLINE(misc-no-recursion)
static void locate(struct locator *l, const json_t *value, const char *path, size_t cleared_bytes)
{
    struct erasure_item *item = l->attempt.item;
    struct dr_str *exact = &item->text;
    const size_t bytes = exact->len;
    if (path == l->cleared_end) {
        cleared_bytes = bytes; /* set again for an element, so that only the element is cleared */
    }
    for (size_t i = 0; i < json_array_size(value); i++) {
        exact->len = bytes;
        dr_str_addf(exact, ".%zu", i);
        locate(l, json_array_get(value, i), path, cleared_bytes);
    }
    if (json_is_object(value) && path[0] != '\0') {
        char name[ERASURE_NAME_BYTES];
        const char *rest = erasure_split_path(path, name);
        dr_str_addf(exact, ".%s", name);
        locate(l, json_object_get(value, name), rest, cleared_bytes);
        return;
    }
    if (path[0] != '\0' || bytes == 0) {
        return;
    }
    const bool is_fit = erasure_json_value(value, take_attempt, &l->attempt);
    if (is_fit) {
        const size_t end = cleared_bytes != 0 ? cleared_bytes : bytes;
        const int result = json_array_append_new(l->found, json_stringn(exact->data + 1, end - 1));
        item->has_failed |= result != 0;
    }
}

/* Appends what the place clears at an exact path: the members that it lists as ".NAME", or else
 * the whole value. */
static void add_cleared_paths(const struct erasure_place *place, json_t *exact, json_t *paths)
{
    const size_t count_before = json_array_size(paths);
    DR_EACH_FIELD (member, place->clears) {
        if (member->path[0] == '.') {
            (void)json_array_append_new(paths,
                                        json_pack("s+", json_string_value(exact), member->path));
        }
    }
    if (json_array_size(paths) == count_before) {
        (void)json_array_append(paths, exact);
    }
}

void erasure_item_locate(struct erasure_item *item, const struct tombstones *tombstones,
                         const struct erasure_place *place, json_t *paths)
{
    DR_EACH_FIELD (f, place->match) {
        item->text.len = 0;
        const struct erasure_field *cleared = erasure_find(place->clears, f->path);
        if (cleared == nullptr) {
            continue;
        }
        DR_AUTO(json) json_t *found = json_array();
        struct locator l = {
            .attempt = {.item = item, .tombstones = tombstones, .template = f->text},
            .found = found};
        if (cleared->bytes > 0 && cleared->bytes < strlen(f->path)) {
            l.cleared_end = f->path + cleared->bytes;
        }
        locate(&l, item->document, f->path, 0);
        DR_JSON_EACH (exact, found) {
            add_cleared_paths(place, exact, paths);
        }
    }
}
