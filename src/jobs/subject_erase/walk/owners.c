/* SPDX-License-Identifier: Apache-2.0 */
/* Withholds the items that were found, but also belong to somebody else. Runs on the search's
 * thread.
 *
 * An item is shared if a reference brings it at least as near to somebody else as to the people
 * (verdicts.c), if a lookup would find it for somebody else, or if a guest has made it. A shared
 * item is only known after a pass, so the search repeats the pass without it. */
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/walk/owners_private.h"

/* ---- withholding ---- */

/* Whether `other` has the same items as `site`, and must leave out what that leaves out. */
static bool follows_withholding(const struct subject_site *other, const struct subject_site *site)
{
    if (holder_of(other) != holder_of(site)) {
        return false;
    }
    const bool takes_whole_items = !other->is_mention && other->place->elements == nullptr;
    return takes_whole_items && !other->is_person && other->sharing != DR_SUBJECT_SHARED_ERASE;
}

/* Has all later passes leave the item out, and sets j->has_withheld. */
static void withhold(struct judge *j, const struct subject_site *site, const char *id, size_t bytes)
{
    for (size_t i = 0; i < j->search->site_count; i++) {
        const struct subject_site *other = j->search->site[i];
        if (other == site || follows_withholding(other, site)) {
            (void)dr_set_add(other->withheld, id, bytes);
            j->has_withheld = subject_ok(j->search);
        }
    }
}

/* Whether the row goes even if it is shared. The first call for a site fills j->dependents. */
static bool is_dependent(struct judge *j, const struct subject_site *site, const char *id,
                         size_t bytes)
{
    if (!j->has_dependents) {
        j->dependents = subject_links_dependents(j->search, site->table);
        j->has_dependents = true;
    }
    return dr_set_has(&j->dependents, id, bytes);
}

/* Adds to s->touched, if `who` is somebody else. */
static void count_other_person(struct subject_search *s, const json_t *who)
{
    if (json_is_string(who)) {
        (void)dr_set_add(&s->touched, json_string_value(who), json_string_length(who));
    }
}

/* Whether a shared item is left out. `is_also_own`: it is as near to the people as to the other.
 * An export gives such an item, once the map has decided. */
static bool must_withhold(const struct subject_search *s, const struct subject_site *site,
                          enum dr_subject_sharing sharing, bool is_also_own)
{
    const bool is_join = subject_only_joins(site->table);
    if (s->wants_items) {
        return !is_also_own || (sharing == DR_SUBJECT_UNDECIDED && !is_join);
    }
    return !erasure_is_theirs(
        (struct erasure_claim){.is_as_near = is_also_own,
                               .is_kept = site->action == DR_SUBJECT_KEEP,
                               .erases_shared = subject_erases_shared(sharing, site->table)});
}

/* ---- guests ---- */

/* Appends to `addresses` what the row has in the root's lookups that may name a guest. Returns
 * whether a lookup finds the row by the people's own values, which also marks them as found. */
static bool collect_addresses(struct subject_search *s, const struct subject_site *root,
                              const json_t *row, json_t *addresses)
{
    bool is_own = false;
    for (uint32_t k = 0; k < root->place->lookup_count; k++) {
        const struct dr_subject_lookup *l = &root->place->lookup[k];
        const bool is_address = root->values[k].weight.names_guests;
        if (is_address) {
            subject_extract(s, row, l->term[0].field, addresses);
        }
        const bool is_from_people = l->source == nullptr || s->site[l->source->index]->is_person;
        if (l->by == DR_SUBJECT_BY_FIELDS && (is_address || is_from_people)) {
            is_own |= subject_values_match(s, root, k, row, nullptr);
        }
    }
    return is_own;
}

/* Whether the row mentions the person's account, although it has another address. */
static bool mentions_own_account(struct judge *j, const struct subject_site *site,
                                 const json_t *row)
{
    bool is_own = false;
    for (size_t i = 0; i < j->edge_count; i++) {
        struct edge *e = &j->edge[i];
        if (e->is_mention && e->holder == holder_of(site)) {
            subject_edge_note_own_parents(j->search, e);
            is_own |= subject_edge_is_plainly_own(e, row);
        }
    }
    return is_own;
}

/* The address or name of a guest who has made the item, as a new reference. NULL if there is none,
 * or if the item has the people's own values. */
static json_t *find_guest(struct judge *j, const struct subject_site *site, const json_t *row)
{
    struct subject_search *s = j->search;
    DR_AUTO(json) json_t *addresses = json_array();
    bool is_own = false;
    for (size_t i = 0; !is_own && i < s->map->place_count; i++) {
        const struct subject_site *root = s->site[i];
        if (holder_of(root) == holder_of(site) && may_own(root)) {
            is_own = collect_addresses(s, root, row, addresses);
        }
    }
    subject_names_of_guest(s, site, row, addresses);
    if (json_array_size(addresses) > 0) {
        is_own |= mentions_own_account(j, site, row);
    }
    if (is_own) {
        return nullptr;
    }
    return json_incref(json_array_get(addresses, 0));
}

/* ---- lookups that find an item for somebody else ---- */

/* How near anything but the field of `rival` brings a row to the people. May mark s->is_found. */
static int distance_without(struct subject_search *s, const struct subject_site *site,
                            const json_t *row, int by_edges, const struct dr_subject_lookup *rival)
{
    const bool is_by_value = by_edges % SUBJECT_RANKS == SUBJECT_RANK_VALUE;
    int distance = is_by_value ? INT_MAX : by_edges;
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        const char *field = site->place->lookup[i].term[0].field;
        const int by_lookup = site->values[i].weight.distance;
        if (dr_is_same_text(field, rival->term[0].field) || by_lookup >= distance) {
            continue;
        }
        const bool is_match = subject_values_match(s, site, i, row, nullptr);
        if (is_match) {
            distance = by_lookup;
        }
    }
    return distance;
}

static bool is_lookup_by_key(const struct subject_site *root, const struct dr_subject_lookup *l)
{
    return l->by != DR_SUBJECT_BY_FIELDS || subject_compares_key(root, l);
}

/* Whether lookup `k` of `root` can show that an item of the site is somebody else's. */
static bool lookup_counts(const struct subject_site *site, const struct subject_site *root,
                          uint32_t k)
{
    if (root->is_mention || root->place->elements != nullptr ||
        root->sharing == DR_SUBJECT_SHARED_ERASE) {
        return false;
    }
    if (root->values[k].weight.is_owner && holder_of(root) == holder_of(site)) {
        return false; /* it is an edge, and weighed already */
    }
    if (is_lookup_by_key(root, &root->place->lookup[k])) {
        return true;
    }
    /* A place with another mask is about other fields. */
    return root->place->mask == site->place->mask ||
           json_equal(root->place->mask, site->place->mask);
}

/* Adds item `n` of the site under that number, as subject_find_for_others needs it for the lookup:
 * its row, its key or its name. */
static void add_candidate(const struct subject_site *site, const struct dr_subject_lookup *l,
                          size_t n, json_t *items)
{
    DR_AUTO(free) char *name = dr_asprintf("%zu", n);
    if (l->by == DR_SUBJECT_BY_FIELDS) {
        (void)json_object_set(items, name, json_array_get(site->seen.rows, n));
    } else if (site->place->table != nullptr) {
        (void)json_object_set(items, name, json_array_get(json_array_get(site->keys, n), 0));
    } else {
        (void)json_object_set_new(items, name,
                                  json_string(dr_set_key(&site->seen.ids, n, nullptr)));
    }
}

/* Withholds the items that lookup `k` of `root` finds for somebody else, unless another field
 * brings them nearer to the people. Nothing outweighs a lookup by the item's key. Asks the lookup's
 * source. */
static void judge_lookup(struct judge *j, const struct subject_site *site, const struct verdict *v,
                         const struct subject_site *root, uint32_t k)
{
    struct subject_search *s = j->search;
    const struct dr_subject_lookup *l = &root->place->lookup[k];
    const int to_other = root->values[k].weight.distance;
    const bool is_by_key = is_lookup_by_key(root, l);
    DR_AUTO(json) json_t *items = json_object();
    DR_AUTO(free) int *to_people = dr_calloc(site->seen.ids.count + 1, sizeof *to_people);
    for (size_t n = 0; n < site->seen.ids.count; n++) {
        to_people[n] = INT_MAX;
        if (!is_by_key) {
            to_people[n] =
                distance_without(s, site, json_array_get(site->seen.rows, n), v[n].own, l);
        }
        if (to_people[n] >= to_other) {
            add_candidate(site, l, n, items);
        }
    }
    DR_AUTO(json) json_t *found = json_object();
    subject_find_for_others(s, l, items, found);
    DR_JSON_MEMBERS (name, is_only_theirs, found) {
        const size_t n = strtoul(name, nullptr, 10);
        size_t bytes = 0;
        const char *id = dr_set_key(&site->seen.ids, n, &bytes);
        if (is_dependent(j, site, id, bytes)) {
            continue;
        }
        /* A value that the people have too loses against an equally near field of theirs. */
        const int shared_from = json_is_false(is_only_theirs) ? to_other + 1 : to_other;
        const bool is_shared = to_people[n] >= shared_from;
        const bool is_also_own = to_people[n] == to_other;
        if (is_by_key || (is_shared && must_withhold(s, site, site->sharing, is_also_own))) {
            withhold(j, site, id, bytes);
        }
    }
}

/* Tries the lookups of all places that read the same items as the site. */
static void judge_lookups(struct judge *j, const struct subject_site *site, const struct verdict *v)
{
    const struct subject_search *s = j->search;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *root = s->site[i];
        if (!subject_share_items(site, root)) {
            continue;
        }
        for (uint32_t k = 0; k < s->map->place[i]->lookup_count; k++) {
            if (lookup_counts(site, root, k)) {
                judge_lookup(j, site, v, root, k);
            }
        }
    }
}

/* ---- sites ---- */

/* How near the lookups that are not edges bring an item to the people. */
static int distance_by_lookups(const struct subject_site *site)
{
    int distance = FAR * SUBJECT_RANKS + SUBJECT_RANK_VALUE;
    for (uint32_t i = 0; site->values != nullptr && i < site->place->lookup_count; i++) {
        const struct subject_weight w = site->values[i].weight;
        if (!w.is_owner && w.distance < distance) {
            distance = w.distance;
        }
    }
    return distance;
}

/* An owner link finds what the people have, never the people themselves. */
static bool finds_people(const struct subject_site *site)
{
    const struct dr_subject_link *link = site->place->link;
    return site->root == site && (link == nullptr || link->meaning == DR_SUBJECT_SAME_PERSON);
}

/* Whether only an owner link has led to a row in a table of people. */
static bool is_second_person(const struct subject_search *s, const struct subject_site *site,
                             const char *id, size_t bytes)
{
    if (site->table == nullptr || !subject_is_anchor(s, site->table)) {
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

/* A place's "shared: erase" is only for the rows that it finds itself. */
static enum dr_subject_sharing sharing_of_row(const struct subject_search *s,
                                              const struct subject_site *site, bool is_looked_up)
{
    const bool is_for_link = !is_looked_up && !s->takes_shared;
    if (is_for_link && site->sharing == DR_SUBJECT_SHARED_ERASE) {
        return DR_SUBJECT_SHARED_KEEP;
    }
    return site->sharing;
}

/* What is the same for all items of a site. */
struct judged_site {
    const struct subject_site *site;
    bool has_people; /* each of its items is a person */
    int by_lookups;  /* see distance_by_lookups */
};

/* Withholds item `n` if it is another person, a guest's, or shared by its verdict. Counts that
 * other person unless the item is kept anyway. */
static void judge_item(struct judge *j, const struct judged_site *judged, size_t n,
                       const struct verdict *v)
{
    struct subject_search *s = j->search;
    const struct subject_site *site = judged->site;
    size_t bytes = 0;
    const char *id = dr_set_key(&site->seen.ids, n, &bytes);
    const bool is_looked_up = subject_site_has_looked_up(site, id, bytes);
    int to_people = v->own;
    if (is_looked_up && judged->by_lookups < to_people) {
        to_people = judged->by_lookups;
    }
    const bool is_shared = v->who != nullptr && v->other <= to_people;
    /* A row that a link has added to the people's own site is another person. */
    const bool is_another_person =
        (judged->has_people && !is_looked_up) || is_second_person(s, site, id, bytes);
    const bool names_people_directly = v->own < SUBJECT_RANKS;

    DR_AUTO(json) json_t *sole_owner = nullptr; /* somebody else, whose item it is alone */
    if (is_another_person) {
        sole_owner = json_stringn_nocheck(id, bytes);
    } else if (!judged->has_people && !names_people_directly) {
        sole_owner = find_guest(j, site, json_array_get(site->seen.rows, n));
    }
    if (!is_another_person && !is_shared && sole_owner == nullptr) {
        return;
    }
    if (site->action != DR_SUBJECT_KEEP) {
        count_other_person(s, is_shared && !is_another_person ? v->who : sole_owner);
    }
    const bool is_also_own = sole_owner == nullptr && v->other == to_people;
    if (!must_withhold(s, site, sharing_of_row(s, site, is_looked_up), is_also_own)) {
        return;
    }
    if (!is_dependent(j, site, id, bytes)) {
        withhold(j, site, id, bytes);
    }
}

static void judge_site(struct judge *j, const struct subject_site *site)
{
    const bool is_root = site->root == site;
    const bool is_root_of_people =
        is_root && site->table != nullptr && depth_of(j, site->table) == 0;
    const struct judged_site judged = {
        .site = site,
        .has_people = site->is_person || is_root_of_people,
        .by_lookups = distance_by_lookups(site),
    };
    const int depth = judged.has_people ? 0 : FAR;
    j->takes_mentions = is_root;
    DR_AUTO(free)
    struct verdict *v = subject_weigh_rows(j, holder_of(site), site->seen.rows, depth);
    j->takes_mentions = false;
    if (!judged.has_people && site->sharing != DR_SUBJECT_SHARED_ERASE) {
        judge_lookups(j, site, v);
    }
    for (size_t n = 0; n < site->seen.ids.count; n++) {
        judge_item(j, &judged, n, &v[n]);
    }
    dr_set_fini(&j->dependents);
    j->has_dependents = false;
}

/* ---- rows that others refer to ---- */

/* Whether a lookup compares the site's key with a column of its source that is not a key there. */
static bool looks_up_by_reference(const struct judge *j, const struct subject_site *site,
                                  const struct dr_subject_lookup *l)
{
    struct edge e;
    const bool is_plain = subject_edge_of_lookup(j->search, l, &e);
    if (l->source == nullptr || depth_of(j, site->table) <= 0) {
        return false;
    }
    if (is_plain && subject_is_key(e.parent, e.to, e.count)) {
        return false;
    }
    /* The field of the term that was not plain is in e.from, but not counted. */
    return subject_is_key(site->table, e.from, is_plain ? e.count : e.count + 1);
}

/* Whether the person's items refer to the site's rows, as a user does to an address. */
static bool is_referred_to(const struct judge *j, const struct subject_site *site)
{
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        if (looks_up_by_reference(j, site, &site->place->lookup[i])) {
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
    if (parent->place->link != nullptr) {
        return parent->root == parent && l->decision != nullptr && l->decision->goes_up;
    }
    return (l->child == nullptr || l->child->is_read) && is_referred_to(j, parent);
}

/* Withholds the parent's rows that others refer to by the link. */
static void judge_link(struct judge *j, const struct subject_link *l)
{
    DR_AUTO(set) struct dr_set ids = subject_find_referred(j->search, l);
    for (size_t n = 0, bytes = 0; n < ids.count; n++) {
        const char *id = dr_set_key(&ids, n, &bytes);
        withhold(j, l->parent, id, bytes);
    }
}

/* ---- counting ---- */

/* Whether the erasure sets the link to NULL in other people's rows. */
static bool is_cleared(const struct subject_link *l)
{
    if (l->is_mention) {
        return l->parent->action == DR_SUBJECT_DELETE;
    }
    return l->child != nullptr && l->child->is_mention;
}

/* Sets s->others to the number of other people whose rows the request changes or shares. Reads the
 * rows whose links are cleared. */
static void count_others(struct judge *j)
{
    struct subject_search *s = j->search;
    for (size_t i = 0; s->is_erasing && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (is_cleared(l) && !l->is_repeated && depth_of(j, l->table) < FAR) {
            subject_note_referrers(s, l);
        }
    }
    for (size_t i = 0; i < s->table_count; i++) {
        const struct dr_sql_table *t = s->table[i].table;
        const struct subject_rowset *others = &s->table[i].third_parties;
        const int depth = j->depth[i] > 0 ? FAR : 0;
        DR_AUTO(free) struct verdict *v = subject_weigh_rows(j, t, others->rows, depth);
        for (size_t n = 0, bytes = 0; n < others->ids.count; n++) {
            const char *id = dr_set_key(&others->ids, n, &bytes);
            DR_AUTO(json) json_t *who = subject_row_owner(j, t, id, bytes, &v[n]);
            count_other_person(s, who);
        }
    }
    s->others = s->touched.count;
}

static void judge_all(struct judge *j)
{
    struct subject_search *s = j->search;
    subject_edges_list(j);
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        if (!s->site[i]->is_mention && s->site[i]->place->elements == nullptr) {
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
