/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a map's "links": for each store a list of entries, each with one meaning. Pure. */
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "engine/privacy/subject/map_private.h"

const char *dr_subject_meaning_name(enum dr_subject_meaning meaning)
{
    static const char *const names[] = {"undecided", "owner", "mention", "same_person",
                                        "unrelated"};
    return names[meaning];
}

static const struct dr_subject_link *find_named(const struct dr_subject_map *m, const char *url,
                                                const char *name)
{
    DR_AUTO(free) char *key = dr_asprintf("%s\n%s", url, name);
    if (!dr_set_has_text(&m->link_names, key)) {
        return nullptr;
    }
    return &m->link[dr_set_get(&m->link_names, key, strlen(key))];
}

const struct dr_subject_link *dr_subject_find_link(const struct dr_subject_map *m, const char *url,
                                                   const char *schema, const char *table,
                                                   const char *columns)
{
    DR_AUTO(free) char *name = dr_asprintf("%s.%s.%s", schema, table, columns);
    const struct dr_subject_link *link = find_named(m, url, name);
    return link != nullptr ? link : find_named(m, url, name + strlen(schema) + 1);
}

json_t *dr_subject_link_columns(const char *columns)
{
    json_t *names = json_array();
    for (size_t bytes = 0; *columns != '\0'; columns += bytes + (columns[bytes] == '+')) {
        bytes = strcspn(columns, "+");
        dr_json_push(&names, json_stringn(columns, bytes));
    }
    return names;
}

/* Splits TABLE.COLUMN at its last dot. False if one of the two is missing. */
static bool split_name(struct dr_arena *a, const char *name, const char **table_out,
                       const char **column_out)
{
    const char *dot = name != nullptr ? strrchr(name, '.') : nullptr;
    if (dot == nullptr || dot == name || dot[1] == '\0') {
        return false;
    }
    *table_out = dr_arena_printf(a, "%.*s", (int)(dot - name), name);
    *column_out = dot + 1;
    return true;
}

/* An earlier entry for the same link, or NULL. A polymorphic column is a link for each "when". */
static const struct dr_subject_link *find_twin(const struct dr_subject_map *m,
                                               const struct dr_subject_link *link)
{
    const bool is_named = find_named(m, link->url, link->name) != nullptr;
    for (uint32_t i = 0; is_named && i < m->link_count; i++) {
        const struct dr_subject_link *other = &m->link[i];
        if (strcmp(other->name, link->name) == 0 && strcmp(other->url, link->url) == 0 &&
            (other->when == nullptr || link->when == nullptr ||
             json_equal(other->when, link->when))) {
            return other;
        }
    }
    return nullptr;
}

static enum dr_code add_link(struct map_reader *r, struct dr_subject_link link)
{
    struct dr_subject_map *m = r->map;
    if (!split_name(m->arena, link.name, &link.table, &link.column)) {
        return dr_fail(r->err, DR_INPUT, "%s: expected links such as posts.user_id", link.where);
    }
    if (m->link_count == DR_SUBJECT_LINKS_MAX) {
        return dr_fail(r->err, DR_INPUT, "%s: a map has at most %d links", link.where,
                       DR_SUBJECT_LINKS_MAX);
    }
    const struct dr_subject_link *first = find_twin(m, &link);
    if (first != nullptr) {
        return dr_fail(r->err, DR_INPUT,
                       "%s: %s is also at %s; a link has one meaning, so remove one of the two",
                       link.where, link.name, first->where);
    }
    DR_AUTO(free) char *key = dr_asprintf("%s\n%s", link.url, link.name);
    *dr_set_put(&m->link_names, key, strlen(key)) = m->link_count;
    DR_ARRAY_GROW_IN(m->arena, m->link, m->link_count, r->link_room);
    m->link[m->link_count++] = link;
    return DR_OK;
}

/* What is wrong with the combination of the entry's keys, or NULL. */
static const char *find_mistake(const struct dr_subject_link *link)
{
    const bool has_target = link->identity != nullptr || link->to_table != nullptr;
    const bool is_same_person = link->proposed == DR_SUBJECT_SAME_PERSON;
    if (is_same_person && !has_target) {
        return "same_person needs \"to\", such as accounts.id or email";
    }
    if (link->when != nullptr && (!has_target || is_same_person)) {
        return "\"when\" needs \"to\", and does not go with same_person; see \"confirmed_by\"";
    }
    if (link->confirmed_by != nullptr && !(is_same_person && link->identity != nullptr)) {
        return "\"confirmed_by\" is for a same_person link to an identity, such as \"to: email\"";
    }
    return nullptr;
}

/* Reads the keys that an entry has for all its links, and that one link can have for itself. */
static void read_target(struct dr_jr *jr, struct dr_subject_link *link, const char **to)
{
    (void)dr_jr_string(jr, "to", false, to);
    (void)dr_jr_string(jr, "confirmed_by", false, &link->confirmed_by);
    if (dr_jr_object(jr, "when", false, &link->when)) {
        link->entry = jr->object;
    }
}

/* `item` is a name, or an object with the name under "link". */
static enum dr_code read_item(struct map_reader *r, struct dr_subject_link link, const char *to,
                              const json_t *item)
{
    link.name = json_string_value(item);
    if (json_is_object(item)) {
        struct dr_jr jr;
        dr_jr_init(&jr, item, "link", r->err);
        (void)dr_jr_string(&jr, "link", true, &link.name);
        read_target(&jr, &link, &to);
        DR_TRY(map_finish_object(r, &jr));
        link.where = map_where(r, item, "link");
    }
    if (to != nullptr && dr_json_lists(json_object_get(r->map->json, "identities"), to)) {
        link.identity = to;
    } else if (to != nullptr && !split_name(r->map->arena, to, &link.to_table, &link.to_column)) {
        return dr_fail(r->err, DR_INPUT,
                       "%s: \"to\" must be one of the map's identities, or TABLE.COLUMN",
                       link.where);
    }
    if (find_mistake(&link) != nullptr) {
        return dr_fail(r->err, DR_INPUT, "%s: %s", link.where, find_mistake(&link));
    }
    return add_link(r, link);
}

/* `link` has the store and the entry. */
static enum dr_code read_entry(struct map_reader *r, struct dr_subject_link link)
{
    struct dr_jr jr;
    const json_t *items = nullptr;
    const char *to = nullptr;
    unsigned meanings = 0;
    dr_jr_init(&jr, link.entry, "link", r->err);
    for (enum dr_subject_meaning m = 0; m < DR_SUBJECT_MEANINGS; m++) {
        if (json_object_get(link.entry, dr_subject_meaning_name(m)) != nullptr) {
            link.proposed = m;
            meanings++;
        }
        (void)dr_jr_any(&jr, dr_subject_meaning_name(m), false, &items);
    }
    read_target(&jr, &link, &to);
    (void)dr_jr_string(&jr, "review", false, &link.review);
    map_read_sharing(&jr, &link.sharing);
    DR_TRY(map_finish_object(r, &jr));
    if (meanings != 1) {
        return dr_yaml_fail(r->document, link.entry, nullptr, r->err,
                            "an entry needs exactly one of owner, mention, same_person and "
                            "unrelated; begin each with a dash");
    }
    link.where = map_where(r, link.entry, dr_subject_meaning_name(link.proposed));
    link.meaning = link.review == nullptr ? link.proposed : DR_SUBJECT_NO_MEANING;
    if (items != nullptr && !json_is_null(items) && !json_is_array(items)) {
        return read_item(r, link, to, items);
    }
    DR_JSON_EACH (item, items) {
        DR_TRY(read_item(r, link, to, item));
    }
    return DR_OK;
}

enum dr_code map_read_links(struct map_reader *r, const json_t *stores)
{
    if (stores != nullptr && !dr_subject_map_has_links(r->map)) {
        return dr_yaml_fail(r->document, nullptr, "links", r->err, "add \"version: 3\" to the map");
    }
    DR_JSON_MEMBERS (name, entries, stores) {
        struct dr_subject_place store = {};
        DR_TRY(map_read_store(r, stores, name, &store));
        if (!store.traits->is_sql) {
            return dr_yaml_fail(r->document, stores, name, r->err,
                                "only SQL stores have links; give this store's entries \"find\"");
        }
        if (!json_is_array(entries)) {
            return dr_yaml_fail(r->document, stores, name, r->err,
                                "expected a list, such as [{owner: posts.user_id}]");
        }
        DR_JSON_EACH (entry, entries) {
            if (!json_is_object(entry)) {
                return dr_yaml_fail(r->document, stores, name, r->err,
                                    "each entry begins with a meaning, as in \"- owner: "
                                    "posts.user_id\"");
            }
            DR_TRY(read_entry(r, (struct dr_subject_link){
                                     .store = store.store, .url = store.url, .entry = entry}));
        }
    }
    return DR_OK;
}
