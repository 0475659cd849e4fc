/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the "links" of a converted map. Reads nothing.
 *
 * An old map could treat one link in another way under each root, while a new one has one meaning
 * for it. For a hold such a link is an owner, which finds most. For an erasure it is undecided,
 * which deletes nothing. */
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/convert/convert_private.h"

static const char guessed[] = "The old map left these to a guess.";
static const char without_equal[] = "No meaning does with these what the old map did.";

static const char *name_key(struct subject_search *s, const struct subject_site *site,
                            const struct dr_sql_table *t, const struct dr_sql_foreign_key *k)
{
    return dr_arena_printf(s->arena, "%s\n%s", site->place->url, subject_link_name(s, t, k));
}

const char *convert_link_key(struct subject_search *s, const struct subject_link *l)
{
    return name_key(s, l->parent, l->table, l->key);
}

static void replace_meaning(struct subject_search *s, json_t *entry,
                            enum dr_subject_meaning meaning)
{
    subject_put(s, entry, "meaning", json_string(dr_subject_meaning_name(meaning)));
    subject_put(s, entry, "comment",
                json_string(meaning == DR_SUBJECT_NO_MEANING ? without_equal : guessed));
    (void)json_object_del(entry, "shared");
}

/* ---- the meanings ---- */

/* NULL if the schema says what the link refers to. */
static const char *name_target(struct subject_search *s, const struct subject_link *l)
{
    if (l->is_declared || l->key->is_implied) {
        return nullptr;
    }
    const struct dr_sql_foreign_key target = {.columns.count = l->key->columns.count,
                                              .child_column = l->key->parent_column};
    return subject_link_name(s, l->parent->table, &target);
}

static bool erases_rows(const struct subject_link *l)
{
    return l->child != nullptr && !l->child->is_mention && l->child->action != DR_SUBJECT_KEEP;
}

/* An old map passes "shared" on to the children, while a link needs its own. A plain "delete"
 * counts only for the rows that a place has. */
static enum dr_subject_sharing sharing_of(const struct subject_search *s,
                                          const struct subject_link *l)
{
    if (!erases_rows(l)) {
        return DR_SUBJECT_UNDECIDED;
    }
    const bool has_place = l->child->index < s->map->place_count || subject_is_looked_up(s, l);
    if (has_place && l->parent->action == DR_SUBJECT_DELETE &&
        convert_is_plainly_deleted(s, l->table)) {
        return DR_SUBJECT_SHARED_ERASE;
    }
    return l->child->sharing;
}

/* `known` is the entry that the link has got under an earlier site. */
static void merge_link(const struct converter *c, const struct subject_link *l,
                       enum dr_subject_meaning meaning, json_t *known)
{
    struct subject_search *s = c->search;
    if (dr_json_has_text(known, "meaning", dr_subject_meaning_name(meaning))) {
        const char *shared = dr_subject_sharing_name(sharing_of(s, l));
        if (erases_rows(l) && !dr_json_has_text(known, "shared", dr_or_empty(shared))) {
            (void)json_object_del(known, "shared");
        }
    } else if (c->purpose == DR_SUBJECT_FOR_HOLD) {
        if (meaning == DR_SUBJECT_OWNER) {
            replace_meaning(s, known, DR_SUBJECT_OWNER);
        }
    } else if (!convert_leads_back(s, l, false)) {
        replace_meaning(s, known, DR_SUBJECT_NO_MEANING);
    }
}

static void add_link(const struct converter *c, const struct subject_link *l)
{
    struct subject_search *s = c->search;
    const bool only_clears = l->child != nullptr && l->child->is_mention;
    const enum dr_subject_meaning meaning = only_clears ? DR_SUBJECT_MENTION : l->meaning;
    const char *key = convert_link_key(s, l);
    json_t *known = json_object_get(c->links, key);
    if (known != nullptr) {
        merge_link(c, l, meaning, known);
        return;
    }
    const struct subject_reference r = {l->parent->table, l->table, .key = l->key};
    const bool is_guessed = convert_role_given(s, &r) == CONVERT_NO_ROLE;
    subject_put(s, c->links, key,
                json_pack("{s:s, s:s, s:s, s:s*, s:s*, s:s*}", "url", l->parent->place->url, "link",
                          subject_link_name(s, l->table, l->key), "meaning",
                          dr_subject_meaning_name(meaning), "to", name_target(s, l), "shared",
                          dr_subject_sharing_name(sharing_of(s, l)), "comment",
                          is_guessed ? guessed : nullptr));
}

/* An old map never follows a key upwards, except by a place with "find", which stays. Neither a
 * mention nor an unrelated link does. But with a mention, the certificate still reports a parent
 * that looks personal, as the old map's did. */
static void add_parents(const struct converter *c, const struct subject_site *site)
{
    const enum dr_subject_meaning meaning =
        c->is_unread ? DR_SUBJECT_MENTION : DR_SUBJECT_UNRELATED;
    struct subject_search *s = c->search;
    for (uint32_t i = 0; i < site->table->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &site->table->foreign_key[i];
        const char *key = name_key(s, site, site->table, k);
        if (json_object_get(c->links, key) == nullptr && k->columns.count > 0) {
            subject_put(s, c->links, key,
                        json_pack("{s:s, s:s, s:s, s:s}", "url", site->place->url, "link",
                                  subject_link_name(s, site->table, k), "meaning",
                                  dr_subject_meaning_name(meaning), "comment", guessed));
        }
    }
}

void convert_list_links(struct converter *c)
{
    const struct subject_search *s = c->search;
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        add_link(c, s->link[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        if (s->site[i]->table != nullptr && !s->site[i]->is_mention) {
            add_parents(c, s->site[i]);
        }
    }
}

/* ---- links that would do more ---- */

/* Whether the link's rows are deleted or masked, or cannot stay as they are. */
static bool changes_rows(const struct subject_link *l)
{
    return l->child != nullptr &&
           (l->child->action != DR_SUBJECT_KEEP || l->rule == SUBJECT_GONE_BEFORE);
}

static bool has_same_effect(const struct subject_site *old, const struct subject_site *site)
{
    if (old->action != site->action || old->is_mention != site->is_mention) {
        return false;
    }
    return site->action != DR_SUBJECT_MASK || site->is_mention ||
           json_equal(old->place->mask, site->place->mask);
}

/* Whether the old map does the same with the rows of `l`, a link of the new map with this key. */
static bool has_precedent(const struct converter *c, const struct subject_link *l, const char *key)
{
    struct subject_search *s = c->search;
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *old = s->link[i];
        if (old->child != nullptr && !convert_is_remainder(c, old->child) &&
            old->parent->action == l->parent->action &&
            strcmp(old->parent->root->name, l->parent->root->name) == 0 &&
            strcmp(old->table->name, l->table->name) == 0 &&
            has_same_effect(old->child, l->child) && strcmp(convert_link_key(s, old), key) == 0) {
            return true;
        }
    }
    return false;
}

/* A mention that is named like an owner can show that a row is somebody else's, which an unrelated
 * link cannot. That matters only if some site has rows of its table. */
static bool may_show_owner(const struct subject_search *s, const struct subject_link *l)
{
    const struct subject_reference r = {l->parent->table, l->table, .key = l->key};
    bool has_site = false;
    for (size_t i = 0; i < s->site_count; i++) {
        has_site |= s->site[i]->table == l->table && !s->site[i]->is_mention;
    }
    return has_site && subject_role_rank(s, &r) == SUBJECT_RANK_NAMED;
}

bool convert_restrict_link(struct converter *c, struct subject_search *trial)
{
    for (size_t i = 0; i < trial->link_count; i++) {
        const struct subject_link *l = trial->link[i];
        const char *key = changes_rows(l) ? convert_link_key(trial, l) : nullptr;
        if (key == nullptr || (!l->strands_rows && has_precedent(c, l, key))) {
            continue;
        }
        /* An old map leaves the mentions of a masked person as they are. */
        const bool is_unrelated = l->child->is_mention && !may_show_owner(trial, l);
        replace_meaning(c->search, json_object_get(c->links, key),
                        is_unrelated ? DR_SUBJECT_UNRELATED : DR_SUBJECT_NO_MEANING);
        return true;
    }
    return false;
}

/* ---- the JSON ---- */

/* The name or URL by which the map's places name the store. */
static const char *name_store(const struct dr_subject_map *m, const char *url)
{
    const json_t *places = json_object_get(m->json, "places");
    for (uint32_t i = 0; i < m->place_count + m->inactive_count; i++) {
        const char *name = dr_json_get_text(json_object_get(places, m->place[i]->name), "store");
        if (name != nullptr && strcmp(m->place[i]->url, url) == 0) {
            return name;
        }
    }
    return url;
}

/* The list of the entry that has this meaning and these other `keys`. Adds it if it is missing. */
static json_t *find_list(json_t *entries, const char *meaning, json_t *keys)
{
    DR_JSON_EACH (entry, entries) {
        DR_AUTO(json) json_t *others = json_copy(entry);
        if (json_object_del(others, meaning) == 0 && json_equal(others, keys)) {
            return json_object_get(entry, meaning);
        }
    }
    (void)json_array_append(entries, keys);
    return subject_member(keys, meaning, json_array);
}

json_t *convert_links_json(const struct converter *c, bool has_comments)
{
    json_t *stores = json_object();
    DR_JSON_MEMBERS (key, link, c->links) {
        const char *store = name_store(c->search->map, dr_json_get_text(link, "url"));
        json_t *comment = has_comments ? json_object_get(link, "comment") : nullptr;
        DR_AUTO(json)
        json_t *keys = json_pack("{s:O*, s:O*}", "comment", comment, "shared",
                                 json_object_get(link, "shared"));
        json_t *list = find_list(subject_member(stores, store, json_array),
                                 dr_json_get_text(link, "meaning"), keys);
        json_t *name = json_object_get(link, "link"), *to = json_object_get(link, "to");
        subject_push(c->search, list,
                     to != nullptr ? json_pack("{s:O, s:O}", "link", name, "to", to)
                                   : json_incref(name));
    }
    return stores;
}
