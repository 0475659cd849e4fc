/* SPDX-License-Identifier: Apache-2.0 */
/* Asks whether an item that was found also belongs to somebody else. An item belongs to whoever its
 * nearest owning reference leads to: a comment to its author rather than to the author of its post,
 * and a message to both its sender and its recipient. */
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/walk/owners_private.h"

/* The nearest reference to the people, and to somebody else. */
struct verdict {
    int own, other;
    json_t *who; /* borrowed from an edge */
};

/* ---- whose an item is ---- */

/* Whether the row has the values of the lookup's "when". */
static bool meets_conditions(struct subject_search *s, const struct edge *e, const json_t *row)
{
    bool is_met = true;
    for (uint32_t i = e->count; is_met && e->lookup != NULL && i < e->lookup->term_count; i++) {
        const struct dr_subject_term *t = &e->lookup->term[i];
        DR_AUTO(json) json_t *texts = json_object();
        subject_combine(s, row, &t->field, 1, texts);
        is_met = json_object_get(texts, t->piece[0].text) != NULL ||
                 (t->type == DR_SUBJECT_BOOLEAN &&
                  json_object_get(texts, t->piece[0].text[0] == 't' ? "1" : "0") != NULL);
    }
    return is_met;
}

static bool fits_parent(const struct edge *e, const json_t *tuple)
{
    DR_AUTO(str) struct dr_str text = {0};
    bool fits = true;
    for (uint32_t i = 0; fits && e->lookup != NULL && i < e->count; i++) {
        const char *value = json_string_value(json_array_get(tuple, i));
        dr_str_clear(&text);
        dr_str_add(&text, value);
        fits = subject_rows_fit(e->parent, &(struct dr_subject_term){.field = e->to[i]}, &text) &&
               strcmp(dr_str_text(&text), value) == 0;
    }
    return fits;
}

static void note_owner(struct subject_search *s, struct edge *e, const json_t *parent, json_t *who)
{
    DR_AUTO(json) json_t *values = json_object();
    subject_combine(s, parent, e->to, e->count, values);
    DR_JSON_MEMBERS (value, ignored, values) {
        subject_put(s, e->owners, value, json_incref(who));
    }
}

static struct verdict *weigh(struct judge *j, const void *holder, const json_t *rows, int depth);

/* Returns true for the people, a text for somebody else, or null. */
static json_t *owner_json(const struct judge *j, const struct dr_sql_table *t, const char *id,
                          size_t bytes, const struct verdict *v)
{
    if (subject_is_own(j->search, t, id, bytes)) {
        return json_true();
    }
    if (depth_of(j, t) > 0) {
        return v->who != NULL && v->other <= v->own ? json_incref(v->who)
               : v->own < INT_MAX                   ? json_true()
                                                    : json_null();
    }
    DR_AUTO(str) struct dr_str text = {0};
    dr_str_addf(&text, "%s ", t->quoted);
    dr_str_addn(&text, id, bytes);
    return json_stringn_nocheck(text.data, text.len);
}

/* `own` has tuples or single values. */
static void claim_missing(struct subject_search *s, struct edge *e, const json_t *own,
                          json_t *missing)
{
    DR_AUTO(str) struct dr_str id = {0};
    for (size_t n = 0; json_object_size(missing) > 0 && n < json_array_size(own); n++) {
        const json_t *tuple = json_array_get(own, n);
        dr_str_clear(&id);
        for (uint32_t i = 0; i < e->count; i++) {
            dr_str_addf(&id, "%s%s", i > 0 ? "\n" : "",
                        json_string_value(json_is_array(tuple) ? json_array_get(tuple, i) : tuple));
        }
        if (subject_ok(s) && json_object_del(missing, dr_str_text(&id)) == 0) {
            subject_put(s, e->owners, dr_str_text(&id), json_true());
        }
    }
}

/* A parent that is gone was the people's if they are searched by its key. It is still somebody
 * else's while a rollback of their erasure can bring it back. Changes `values`. */
static void find_missing_owners(struct subject_search *s, struct edge *e, json_t *values)
{
    json_t *erased = json_object(), *ignored;
    const char *value;
    void *next;
    json_object_foreach_safe(values, next, value, ignored)
    {
        if (!json_is_null(json_object_get(e->owners, value))) {
            (void)json_object_del(values, value);
        }
    }
    claim_missing(s, e, e->tuples, values);
    for (size_t i = 0; json_object_size(values) > 0 && i < s->site_count; i++) {
        if (s->site[i]->table == e->parent) {
            const char *name =
                dr_arena_printf(s->arena, "%s.%s", subject_record_name(s, s->site[i]), e->to[0]);
            claim_missing(s, e, json_object_get(s->recalled, name), values);
            const struct dr_subject_lookup *l = subject_key_lookup(s->site[i]);
            if (l != NULL && subject_is_key(e->parent, e->to, e->count)) {
                claim_missing(s, e, s->site[i]->values[l - s->site[i]->place->lookup].tuples,
                              values);
            }
            subject_pick_undoable(s, s->site[i], e->to, e->count, false, values, erased);
        }
    }
    json_object_foreach(erased, value, ignored)
    {
        subject_put(s, e->owners, value, json_string_nocheck(value));
    }
    json_decref(erased);
}

/* Calls itself for the parents' parents, which are nearer to the people each time. */
// NOLINTNEXTLINE(misc-no-recursion)
static void find_owners(struct judge *j, struct edge *e, json_t *values)
{
    struct subject_search *s = j->search;
    struct subject_rowset parents = {0};
    DR_AUTO(json) json_t *tuples = json_array();
    const char *id;
    json_t *item;
    json_object_foreach(values, id, item)
    {
        if (json_object_get(e->owners, id) == NULL && fits_parent(e, item)) {
            subject_push(s, tuples, json_incref(item));
            subject_put(s, e->owners, id, json_null());
        }
    }
    subject_rows_each(s, e->parent, e->to, e->count, tuples, subject_rowset_add, &parents);
    DR_AUTO(free) struct verdict *v = weigh(j, e->parent, parents.rows, depth_of(j, e->parent));
    for (size_t n = 0, bytes = 0; n < parents.ids.count; n++) {
        id = dr_set_key(&parents.ids, n, &bytes);
        DR_AUTO(json) json_t *who = owner_json(j, e->parent, id, bytes, &v[n]);
        note_owner(s, e, json_array_get(parents.rows, n), who);
    }
    find_missing_owners(s, e, values);
    subject_rowset_fini(&parents);
}

static void note_own_parents(struct subject_search *s, struct edge *e)
{
    e->owners = json_object();
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        for (size_t n = 0;
             site->table == e->parent && !site->is_mention && n < json_array_size(site->rows);
             n++) {
            note_owner(s, e, json_array_get(site->rows, n), json_true());
        }
    }
}

/* A short cut for most rows: one column that refers to a row of the people. */
static bool is_plainly_own(const struct edge *e, const json_t *row)
{
    const char *value = dr_json_get_text(row, e->from[0]);
    return e->count == 1 && (e->lookup == NULL || e->lookup->term_count == 1) && value != NULL &&
           dr_json_get_flag(e->owners, value);
}

static void weigh_row(struct judge *j, const struct edge *e, const json_t *row, struct verdict *v)
{
    const int distance = distance_of(j, e);
    if (is_plainly_own(e, row)) {
        v->own = distance < v->own ? distance : v->own;
        return;
    }
    DR_AUTO(json) json_t *values = json_object();
    if (meets_conditions(j->search, e, row)) {
        subject_combine(j->search, row, e->from, e->count, values);
    }
    DR_JSON_MEMBERS (value, ignored, values) {
        if (e->parent == NULL && json_object_get(e->owners, value) == NULL &&
            !subject_is_placeholder(value)) {
            subject_put(j->search, e->owners, value, json_string_nocheck(value));
        }
        json_t *who = json_object_get(e->owners, value);
        v->own = json_is_true(who) && distance < v->own ? distance : v->own;
        if (json_is_string(who) && distance < v->other) {
            v->other = distance;
            v->who = who;
        }
    }
}

/* A verdict for each of `rows`, by the edges to tables above `depth`. dr_free it. */
// NOLINTNEXTLINE(misc-no-recursion)
static struct verdict *weigh(struct judge *j, const void *holder, const json_t *rows, int depth)
{
    struct subject_search *s = j->search;
    const size_t count = json_array_size(rows);
    struct verdict *v = dr_calloc(count + 1, sizeof *v);
    for (size_t n = 0; subject_ok(s) && n < count; n++) {
        v[n] = (struct verdict){.own = INT_MAX, .other = INT_MAX};
    }
    for (size_t i = 0; subject_ok(s) && count > 0 && i < j->edge_count; i++) {
        struct edge *e = &j->edge[i];
        if (e->holder != holder || (e->is_mention && !j->takes_mentions) ||
            (e->parent != NULL && depth_of(j, e->parent) >= depth)) {
            continue;
        }
        DR_AUTO(json) json_t *values = json_object();
        if (e->owners == NULL && e->parent != NULL) {
            note_own_parents(s, e);
        }
        for (size_t n = 0; n < count; n++) {
            const json_t *row = json_array_get(rows, n);
            if (!is_plainly_own(e, row) && meets_conditions(s, e, row)) {
                subject_combine(s, row, e->from, e->count, values);
            }
        }
        if (e->parent != NULL) {
            find_owners(j, e, values);
        }
        for (size_t n = 0; n < count; n++) {
            weigh_row(j, e, json_array_get(rows, n), &v[n]);
        }
    }
    return v;
}

/* ---- sites ---- */

/* Another site of the same table must not take the row either. */
static void withhold(struct judge *j, const struct subject_site *site, const char *id, size_t bytes)
{
    for (size_t i = 0; i < j->search->site_count; i++) {
        const struct subject_site *other = j->search->site[i];
        if (other == site || (!site->is_remainder && holder_of(other) == holder_of(site) &&
                              !other->is_mention && other->place->elements == NULL &&
                              !other->is_person && other->sharing != DR_SUBJECT_SHARED_ERASE)) {
            (void)dr_set_add(other->withheld, id, bytes);
            j->has_withheld = subject_ok(j->search);
        }
    }
}

static bool is_dependent(struct judge *j, const struct subject_site *site, const char *id,
                         size_t bytes)
{
    if (!j->has_dependents) {
        j->dependents = subject_links_dependents(j->search, site->table);
        j->has_dependents = true;
    }
    return dr_set_has(&j->dependents, id, bytes);
}

static void touch(struct subject_search *s, const json_t *who)
{
    if (json_is_string(who)) {
        (void)dr_set_add(&s->touched, json_string_value(who), json_string_length(who));
    }
}

/* An export gives what is the person's as much as the other's, once the map has decided. */
static bool must_withhold(const struct subject_search *s, const struct subject_site *site,
                          enum dr_subject_sharing sharing, bool is_also_own)
{
    const bool is_join = subject_only_joins(site->table);
    if (s->wants_items) {
        return !is_also_own || (sharing == DR_SUBJECT_UNDECIDED && !is_join);
    }
    return sharing != DR_SUBJECT_SHARED_ERASE && !is_join &&
           (site->action != DR_SUBJECT_KEEP || !is_also_own);
}

/* How near the lookups that are not edges bring an item to the people. */
static int distance_by_lookups(const struct subject_site *site)
{
    int distance = FAR * SUBJECT_RANKS + SUBJECT_RANK_VALUE;
    for (uint32_t i = 0; site->values != NULL && i < site->place->lookup_count; i++) {
        const struct subject_weight w = site->values[i].weight;
        distance = w.distance < distance && !w.is_owner ? w.distance : distance;
    }
    return distance;
}

/* The address or name of a guest who has made the item, unless a lookup finds it by the people's
 * own values. Or NULL. */
static json_t *find_guest(struct judge *j, const struct subject_site *site, const json_t *row)
{
    struct subject_search *s = j->search;
    DR_AUTO(json) json_t *addresses = json_array();
    bool is_own = false;
    for (size_t i = 0; !is_own && i < s->map->place_count; i++) {
        const struct subject_site *root = s->site[i];
        for (uint32_t k = 0;
             holder_of(root) == holder_of(site) && may_own(root) && k < root->place->lookup_count;
             k++) {
            const struct dr_subject_lookup *l = &root->place->lookup[k];
            const bool is_address = root->values[k].weight.names_guests;
            if (is_address) {
                subject_extract(s, row, l->term[0].field, addresses);
            }
            is_own |= l->by == DR_SUBJECT_BY_FIELDS &&
                      (is_address || l->source == NULL || s->site[l->source->index]->is_person) &&
                      subject_values_match(s, root, k, row, NULL);
        }
    }
    subject_names_of_guest(s, site, row, addresses);
    for (size_t i = 0; json_array_size(addresses) > 0 && i < j->edge_count; i++) {
        struct edge *e = &j->edge[i];
        if (e->is_mention &&
            e->holder == holder_of(site)) { /* the account, under another address */
            if (e->owners == NULL) {
                note_own_parents(s, e);
            }
            is_own |= is_plainly_own(e, row);
        }
    }
    return is_own ? NULL : json_incref(json_array_get(addresses, 0));
}

/* How near anything but the field of `rival` brings a row to the people. */
static int distance_without(struct subject_search *s, const struct subject_site *site,
                            const json_t *row, int by_edges, const struct dr_subject_lookup *rival)
{
    int distance = by_edges % SUBJECT_RANKS != SUBJECT_RANK_VALUE ? by_edges : INT_MAX;
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        if (!dr_is_same_text(site->place->lookup[i].term[0].field, rival->term[0].field) &&
            site->values[i].weight.distance < distance &&
            subject_values_match(s, site, i, row, NULL)) {
            distance = site->values[i].weight.distance;
        }
    }
    return distance;
}

/* Withholds the items that a lookup of `root` finds for somebody else, unless another field brings
 * them nearer to the people. Nothing outweighs a lookup by the item's key. Edges are weighed
 * already, and a place with another mask is about other fields. */
static void judge_lookup(struct judge *j, const struct subject_site *site, const struct verdict *v,
                         const struct subject_site *root, uint32_t k)
{
    struct subject_search *s = j->search;
    const struct dr_subject_lookup *l = &root->place->lookup[k];
    const struct subject_weight w = root->values[k].weight;
    const bool is_by_key = l->by != DR_SUBJECT_BY_FIELDS || subject_compares_key(root, l);
    if (root->is_mention || root->sharing == DR_SUBJECT_SHARED_ERASE ||
        root->place->elements != NULL || (w.is_owner && holder_of(root) == holder_of(site)) ||
        (!is_by_key && root->place->mask != site->place->mask &&
         !json_equal(root->place->mask, site->place->mask))) {
        return;
    }
    DR_AUTO(json) json_t *items = json_object(), *found = json_object();
    DR_AUTO(free) int *own = dr_calloc(site->seen.ids.count + 1, sizeof *own);
    for (size_t n = 0; n < site->seen.ids.count; n++) {
        json_t *row = json_array_get(site->seen.rows, n);
        DR_AUTO(free) char *name = dr_asprintf("%zu", n);
        own[n] = is_by_key ? INT_MAX : distance_without(s, site, row, v[n].own, l);
        if (own[n] < w.distance) {
            continue;
        }
        if (l->by == DR_SUBJECT_BY_FIELDS || site->place->table != NULL) {
            json_t *key = json_array_get(json_array_get(site->keys, n), 0);
            (void)json_object_set(items, name, l->by == DR_SUBJECT_BY_FIELDS ? row : key);
        } else {
            (void)json_object_set_new(items, name,
                                      json_string(dr_set_key(&site->seen.ids, n, NULL)));
        }
    }
    subject_find_for_others(s, l, items, found);
    DR_JSON_MEMBERS (name, is_only_theirs, found) {
        size_t n = strtoul(name, NULL, 10), bytes = 0;
        const char *id = dr_set_key(&site->seen.ids, n, &bytes);
        if (dr_subject_map_has_links(s->map) && is_dependent(j, site, id, bytes)) {
            continue;
        }
        if (is_by_key || (own[n] >= w.distance + json_is_false(is_only_theirs) &&
                          must_withhold(s, site, site->sharing, own[n] == w.distance))) {
            withhold(j, site, id, bytes);
        }
    }
}

/* An owner link finds what the people have, never the people themselves. */
static bool finds_people(const struct subject_site *site)
{
    const struct dr_subject_link *link = site->place->link;
    return site->root == site && (link == NULL || link->meaning == DR_SUBJECT_SAME_PERSON);
}

/* Whether only an owner link has led to a row in a table of people. */
static bool is_second_person(const struct subject_search *s, const struct subject_site *site,
                             const char *id, size_t bytes)
{
    if (!dr_subject_map_has_links(s->map) || site->table == NULL ||
        !subject_is_anchor(s, site->table)) {
        return false;
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *root = s->site[i];
        if (root->table == site->table && finds_people(root) &&
            subject_site_has_looked_up(root, id, bytes)) {
            return false;
        }
    }
    return true;
}

/* With links, a place's "shared: erase" is only for the rows that it finds itself. */
static enum dr_subject_sharing sharing_of_row(const struct subject_search *s,
                                              const struct subject_site *site, bool is_looked_up)
{
    const bool is_for_link = dr_subject_map_has_links(s->map) && !is_looked_up && !s->takes_shared;
    return is_for_link && site->sharing == DR_SUBJECT_SHARED_ERASE ? DR_SUBJECT_SHARED_KEEP
                                                                   : site->sharing;
}

/* A row that a link has added to the people's own site is another person. */
static void judge_site(struct judge *j, struct subject_site *site)
{
    struct subject_search *s = j->search;
    const bool is_people = site->is_person || (site->root == site && site->table != NULL &&
                                               depth_of(j, site->table) == 0);
    const int by_lookups = distance_by_lookups(site);
    j->takes_mentions = site->root == site;
    DR_AUTO(free)
    struct verdict *v = weigh(j, holder_of(site), site->seen.rows, is_people ? 0 : FAR);
    j->takes_mentions = false;
    for (size_t i = 0;
         !is_people && site->sharing != DR_SUBJECT_SHARED_ERASE && i < s->map->place_count; i++) {
        for (uint32_t k = 0;
             subject_share_items(site, s->site[i]) && k < s->map->place[i]->lookup_count; k++) {
            judge_lookup(j, site, v, s->site[i], k);
        }
    }
    for (size_t n = 0, bytes = 0; n < site->seen.ids.count; n++) {
        const char *id = dr_set_key(&site->seen.ids, n, &bytes);
        const json_t *row = json_array_get(site->seen.rows, n);
        const bool is_looked_up = subject_site_has_looked_up(site, id, bytes);
        const struct verdict *own = &v[n];
        const int distance = is_looked_up && by_lookups < own->own ? by_lookups : own->own;
        const bool is_another =
            (is_people && !is_looked_up) || is_second_person(s, site, id, bytes);
        const bool is_shared = own->who != NULL && own->other <= distance;
        DR_AUTO(json) json_t *other = NULL;
        if (is_another) {
            other = json_stringn_nocheck(id, bytes);
        } else if (!is_people && own->own >= SUBJECT_RANKS) {
            other = find_guest(j, site, row);
        }
        if (!is_another && !is_shared && other == NULL) {
            continue;
        }
        if (site->action != DR_SUBJECT_KEEP) {
            touch(s, is_shared && !is_another ? own->who : other);
        }
        const bool is_also_own = other == NULL && own->other == distance;
        if (must_withhold(s, site, sharing_of_row(s, site, is_looked_up), is_also_own) &&
            !is_dependent(j, site, id, bytes)) {
            withhold(j, site, id, bytes);
        }
    }
    dr_set_fini(&j->dependents);
    j->has_dependents = false;
}

/* ---- rows that others refer to ---- */

/* Whether the person's items refer to the site's rows, as a user does to an address. */
static bool is_referred_to(const struct judge *j, const struct subject_site *site)
{
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        struct edge e;
        const bool is_plain = subject_edge_of_lookup(j->search, &site->place->lookup[i], &e);
        if (site->place->lookup[i].source != NULL && depth_of(j, site->table) > 0 &&
            !(is_plain && subject_is_key(e.parent, e.to, e.count)) &&
            subject_is_key(site->table, e.from, e.count + !is_plain)) {
            return true;
        }
    }
    return false;
}

/* Whether another person's row with this link has a share in the row that it refers to. */
static bool may_share_parent(const struct judge *j, const struct subject_link *l)
{
    const struct subject_site *parent = l->parent;
    if (l->is_repeated || parent->sharing == DR_SUBJECT_SHARED_ERASE) {
        return false;
    }
    if (parent->place->link != NULL) {
        return parent->root == parent && l->decision != NULL && l->decision->goes_up;
    }
    return (l->child == NULL || l->child->is_read) && is_referred_to(j, parent);
}

/* An older map cannot say that a row is the person's own profile, which others merely follow. */
static bool may_be_own_profile(const struct subject_search *s, const struct subject_link *l)
{
    const struct dr_subject_place *source = l->parent->place->lookup[0].source;
    return !dr_subject_map_has_links(s->map) && source != NULL &&
           s->site[source->index]->is_person && !subject_is_anchor(s, l->table) &&
           l->child != NULL && l->parent->sharing == DR_SUBJECT_SHARED_KEEP &&
           l->parent->action != DR_SUBJECT_KEEP;
}

static void judge_link(struct judge *j, const struct subject_link *l)
{
    DR_AUTO(set) struct dr_set ids = subject_find_referred(j->search, l);
    for (size_t n = 0, bytes = 0; n < ids.count; n++) {
        const char *id = dr_set_key(&ids, n, &bytes);
        withhold(j, l->parent, id, bytes);
    }
    l->parent->may_keep_own |= ids.count > 0 && may_be_own_profile(j->search, l);
}

/* ---- counting ---- */

static void count_others(struct judge *j)
{
    struct subject_search *s = j->search;
    for (size_t i = 0; s->is_erasing && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const bool is_cleared = l->is_mention ? l->parent->action == DR_SUBJECT_DELETE
                                              : l->child != NULL && l->child->is_mention;
        if (is_cleared && !l->is_repeated && depth_of(j, l->table) < FAR) {
            subject_note_referrers(s, l);
        }
    }
    for (size_t i = 0; i < s->table_count; i++) {
        const struct dr_sql_table *t = s->table[i].table;
        const struct subject_rowset *others = &s->table[i].third_parties;
        DR_AUTO(free) struct verdict *v = weigh(j, t, others->rows, j->depth[i] > 0 ? FAR : 0);
        for (size_t n = 0, bytes = 0; n < others->ids.count; n++) {
            const char *id = dr_set_key(&others->ids, n, &bytes);
            DR_AUTO(json) json_t *who = owner_json(j, t, id, bytes, &v[n]);
            touch(s, who);
        }
    }
    s->others = s->touched.count;
}

static void judge_all(struct judge *j)
{
    struct subject_search *s = j->search;
    subject_edges_list(j);
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        if (!s->site[i]->is_mention && s->site[i]->place->elements == NULL) {
            judge_site(j, s->site[i]);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        if (may_share_parent(j, s->link[i])) {
            judge_link(j, s->link[i]);
        }
    }
    if (subject_ok(s) && !j->has_withheld) {
        count_others(j);
    }
}

bool subject_owners_judge(struct subject_search *s)
{
    struct judge j = {.search = s, .depth = dr_calloc(s->table_count + 1, sizeof *j.depth)};
    if (subject_ok(s)) {
        judge_all(&j);
    }
    for (size_t i = 0; i < j.edge_count; i++) {
        json_decref(j.edge[i].owners);
    }
    dr_free(j.edge);
    dr_free(j.depth);
    return j.has_withheld;
}
