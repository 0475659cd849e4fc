/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the references to a map's SQL places, and decides what happens to the rows of each
 * one: they are deleted, lose the reference, or keep their parent from being deleted. */
#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "data/warning.h"
#include "jobs/subject_erase/walk/search.h"

/* A key from the root's table, or from that of a place on the way to it, leads to other people:
 * those whom the person has invited, or the other members of the person's team. */
static bool leads_back(const struct subject_search *s, const struct subject_link *l,
                       bool is_called_owner)
{
    const struct subject_site *root = l->parent->root;
    for (size_t i = 0; i <= root->index; i++) {
        const struct subject_site *other = s->site[i];
        if (other->table == l->table &&
            (other == root ? !is_called_owner
                           : dr_subject_place_needs(root->place, other->place))) {
            return true;
        }
    }
    return false;
}

/* A child that only lists mentions says nothing about the rows that a staying parent owns. */
static bool speaks_for(const struct subject_site *site, const struct subject_link *l)
{
    return site->table == l->table && (l->parent->action == DR_SUBJECT_DELETE ||
                                       !site->place->only_lists_mentions || site->wanted.count > 0);
}

static struct subject_site *find_listed(const struct subject_search *s,
                                        const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (speaks_for(s->site[i], l) && s->site[i]->root == l->parent->root) {
            return s->site[i];
        }
    }
    return NULL;
}

/* Whether another place of the map says what happens to the table's rows, and they must not simply
 * share the fate of their parent. */
static bool is_decided_elsewhere(const struct subject_search *s, const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (speaks_for(s->site[i], l) && !s->site[i]->is_mention &&
            (s->site[i]->action != DR_SUBJECT_DELETE || l->parent->action != DR_SUBJECT_DELETE)) {
            return true;
        }
    }
    return false;
}

/* A decision for a table also counts where another place reaches it. */
static enum dr_subject_sharing sharing_of(const struct subject_search *s,
                                          const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table == l->table && s->site[i]->sharing != DR_SUBJECT_UNDECIDED) {
            return s->site[i]->sharing;
        }
    }
    return l->parent->sharing != DR_SUBJECT_SHARED_KEEP ? l->parent->sharing
                                                        : l->parent->root->place->sharing;
}

static struct subject_site *add_child(struct subject_search *s, const struct subject_link *l,
                                      bool is_deleted)
{
    const struct subject_site *parent = l->parent;
    struct subject_site *site = subject_site_add(s, parent->root->place);
    if (site != NULL) {
        site->root = parent->root;
        site->db = parent->db;
        site->table = l->table;
        site->name = subject_shown_name(s, parent->root, l->table);
        site->action = is_deleted ? DR_SUBJECT_DELETE : DR_SUBJECT_KEEP;
        site->sharing = is_deleted || s->takes_shared ? sharing_of(s, l) : DR_SUBJECT_SHARED_KEEP;
        site->reason =
            is_deleted ? NULL
            : parent->reason != NULL
                ? parent->reason
                : dr_arena_printf(s->arena, "they belong to rows of %s, which stay", parent->name);
    }
    return site;
}

static struct subject_site *find_unlisted(struct subject_search *s, const struct subject_link *l)
{
    const struct subject_site *parent = l->parent;
    const bool is_deleted = parent->action == DR_SUBJECT_DELETE;
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        if (s->site[i]->table == l->table && s->site[i]->root == parent->root &&
            !s->site[i]->is_remainder && (s->site[i]->action == DR_SUBJECT_DELETE) == is_deleted) {
            return s->site[i];
        }
    }
    return add_child(s, l, is_deleted);
}

/* Rows that stay can only lose their parent if a mask takes the reference away first. */
static void release(struct subject_search *s, struct subject_link *l)
{
    const struct subject_site *staying = l->child;
    bool is_possible = false;
    l->rule = SUBJECT_GONE_BEFORE;
    for (size_t i = 0; i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->table == l->table && (l->child == NULL || l->child == site)) {
            const bool is_releasing = subject_mask_releases(site, l->key);
            site->is_releasing = site->is_releasing || is_releasing;
            is_possible = is_possible || is_releasing || site->action == DR_SUBJECT_DELETE;
            staying = site;
        }
    }
    if (!is_possible && staying != NULL) {
        subject_fail(s, DR_REFUSED,
                     "%s: its rows stay, but their column %s refers to rows of %s, which are "
                     "deleted; %smask %s instead of deleting it",
                     staying->place->where, l->key->child_column[0], l->parent->name,
                     subject_key_is_nullable(l->table, l->key) ? "mask that column with null, or "
                                                               : "",
                     l->parent->name);
    }
}

static void clear_mention(struct subject_link *l)
{
    l->is_mention = true;
    if (l->parent->action == DR_SUBJECT_DELETE && !subject_key_resets(l->key)) {
        l->rule =
            subject_key_is_nullable(l->table, l->key) ? SUBJECT_SET_NULL : SUBJECT_GONE_BEFORE;
    }
}

static void decide(struct subject_search *s, struct subject_link *l,
                   const struct subject_reference *r)
{
    const bool is_deleted = l->parent->action == DR_SUBJECT_DELETE;
    const bool resets = subject_key_resets(l->key);
    struct subject_site *listed = find_listed(s, l);
    /* A key that cannot be cleared takes its rows along, unless it is named like a mention. */
    const bool takes_rows =
        is_deleted && listed != NULL && !resets && !subject_key_is_nullable(l->table, l->key) &&
        subject_role_rank(s, r) != SUBJECT_RANK_WEAK && subject_is_plainly_deleted(s, l->table);
    if (subject_pending_place(s, l) != NULL) {
        l->rule = is_deleted ? SUBJECT_GONE_BEFORE : SUBJECT_AS_DECLARED;
    } else if (l->parent->is_remainder) {
        l->is_deferred = subject_role_owns(s, r) && !leads_back(s, l, false);
        l->is_mention = !l->is_deferred;
    } else if (listed != NULL && listed->is_mention
                   ? listed->root == listed || !subject_mask_releases(listed, l->key)
                   : leads_back(s, l, subject_role_given(s, r) == SUBJECT_OWNER) ||
                         !(takes_rows || subject_role_owns(s, r))) {
        clear_mention(l);
        l->is_unclear = !resets && subject_role_is_unclear(s, r) && !leads_back(s, l, false);
    } else if (listed != NULL) {
        l->child = listed;
        if (listed->action == DR_SUBJECT_DELETE) {
            listed->has_own_job = listed->has_own_job || !is_deleted;
            l->rule = is_deleted && resets ? SUBJECT_DELETE : SUBJECT_AS_DECLARED;
        } else if (is_deleted && !resets) {
            release(s, l);
        }
    } else if (!is_decided_elsewhere(s, l)) {
        l->child = find_unlisted(s, l);
        l->rule = is_deleted && resets ? SUBJECT_DELETE : SUBJECT_AS_DECLARED;
    } else {
        l->is_deferred = true;
        if (is_deleted && !resets) {
            release(s, l);
        }
    }
    if (!l->is_declared && is_deleted && l->rule == SUBJECT_AS_DECLARED) {
        l->rule = !resets                                ? SUBJECT_DELETE
                  : l->key->on_delete == DR_SQL_SET_NULL ? SUBJECT_SET_NULL
                                                         : SUBJECT_GONE_BEFORE;
    }
}

static bool is_same_key(const struct subject_link *a, const struct subject_link *b)
{
    bool is_same = a->parent == b->parent && a->table == b->table &&
                   a->key->columns.count == b->key->columns.count;
    for (uint32_t i = 0; is_same && i < a->key->columns.count; i++) {
        is_same = strcmp(a->key->child_column[i], b->key->child_column[i]) == 0 &&
                  strcmp(a->key->parent_column[i], b->key->parent_column[i]) == 0;
    }
    return is_same;
}

static void add_links(struct subject_search *s, struct subject_site *site)
{
    for (size_t i = 0; subject_ok(s) && !site->is_mention && i < s->reference_count; i++) {
        const struct subject_reference *r = &s->reference[i];
        if (r->parent != site->table) {
            continue;
        }
        struct subject_link *l = dr_arena_alloc(s->arena, sizeof *l);
        DR_ARRAY_GROW_IN(s->arena, s->link, s->link_count, s->link_room);
        if (!subject_ok(s)) {
            return;
        }
        *l = (struct subject_link){
            .parent = site, .table = r->table, .key = r->key, .is_declared = r->is_declared};
        for (size_t k = 0; k < s->link_count; k++) {
            l->is_repeated = l->is_repeated || is_same_key(s->link[k], l);
        }
        s->link[s->link_count++] = l;
        site->has_links = true;
        subject_role_check(s, r);
        decide(s, l, r);
    }
}

/* The links are also the list of sites that are yet to be followed. */
static void follow_root(struct subject_search *s, struct subject_site *root)
{
    const size_t first = s->link_count;
    add_links(s, root);
    for (size_t i = first; subject_ok(s) && i < s->link_count; i++) {
        if (s->link[i]->child != NULL && !s->link[i]->child->has_links) {
            add_links(s, s->link[i]->child);
        }
    }
}

/* ---- tables that are listed under another root ---- */

/* Whether the site is a listed child whose entry is also meant for the link's rows. The lines that
 * go with deleted orders say nothing about those of the orders that stay. */
static bool applies_to(const struct subject_search *s, const struct subject_site *site,
                       const struct subject_link *l)
{
    for (size_t i = 0; l->parent->action != DR_SUBJECT_DELETE && i < s->link_count; i++) {
        const struct subject_link *own = s->link[i];
        if (own->child == site && own->key == l->key && own->parent->action == DR_SUBJECT_DELETE) {
            return false;
        }
    }
    return site->root != site && !site->is_mention && speaks_for(site, l);
}

/* The listed child that applies to the link. NULL if the places of its table disagree. */
static const struct subject_site *find_entry(const struct subject_search *s,
                                             const struct subject_link *l)
{
    const struct subject_site *entry = NULL, *last = NULL;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (!speaks_for(site, l) || site->is_mention) {
            continue;
        }
        if (last != NULL &&
            (last->action != site->action || (site->action == DR_SUBJECT_MASK &&
                                              !json_equal(last->place->mask, site->place->mask)))) {
            return NULL;
        }
        last = site;
        if (entry == NULL && applies_to(s, site, l)) {
            entry = site;
        }
    }
    return entry;
}

/* Whether a place finds all rows of the link by itself. */
static bool is_looked_up(const struct subject_search *s, const struct subject_link *l)
{
    for (size_t i = 0; l->key->columns.count == 1 && i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->map->place[i];
        for (uint32_t k = 0; s->site[i]->table == l->table && k < p->lookup_count; k++) {
            const struct dr_subject_lookup *by = &p->lookup[k];
            if (by->term_count == 1 && strcmp(by->term->field, l->key->child_column[0]) == 0 &&
                (by->source == NULL ? l->parent->is_person
                                    : by->source->index == l->parent->index)) {
                return true;
            }
        }
    }
    return false;
}

/* From version 2 on, a listed child is repeated under each root that reaches its table. Otherwise
 * the rows stay, in a remainder. Such sites are added last, since records name sites by index. */
static struct subject_site *find_deferred(struct subject_search *s, const struct subject_link *l)
{
    const struct subject_site *entry = find_entry(s, l), *root = l->parent->root;
    const bool stays = entry == NULL || entry->action == DR_SUBJECT_KEEP || s->map->version < 2 ||
                       l->parent->is_remainder;
    if (stays && l->rule != SUBJECT_AS_DECLARED && !s->wants_items && !s->takes_shared) {
        return NULL; /* such rows cannot stay, so subject_links_check refuses */
    }
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->table == l->table && site->root == root &&
            (stays ? site->is_remainder : site->is_listed)) {
            return site;
        }
    }
    struct subject_site *site = add_child(s, l, false);
    if (site == NULL) {
        return NULL;
    }
    site->name = dr_arena_printf(s->arena, "%s/%s", root->name, site->name);
    site->is_remainder = stays;
    if (!stays) {
        site->place = entry->place;
        site->action = entry->action;
        site->sharing = entry->sharing;
        site->is_releasing = entry->is_releasing;
        site->is_listed = site->has_own_job = true;
    }
    site->reason = entry != NULL && entry->action == site->action
                       ? entry->reason
                       : "no place of the map reaches these rows";
    return site;
}

static void follow_deferred(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_link *l = s->link[i];
        if (l->is_deferred && !is_looked_up(s, l) && !subject_is_anchor(s, l->table)) {
            l->child = find_deferred(s, l);
        }
        if (l->child != NULL && !l->child->has_links) {
            add_links(s, l->child);
        }
    }
}

/* Whether rows of `site` lack what the entry asks for: its action, or the use of their values. */
static bool is_missed(const struct subject_site *site, const struct subject_site *entry)
{
    const bool matters =
        entry->wanted.count > 0 || (site->is_remainder && entry->action != DR_SUBJECT_KEEP);
    for (size_t n = 0, bytes = 0; matters && n < site->seen.ids.count; n++) {
        const char *id = dr_set_key(&site->seen.ids, n, &bytes);
        if (!dr_set_has(&entry->seen.ids, id, bytes)) {
            return true;
        }
    }
    return false;
}

void subject_links_report_missed(struct subject_search *s)
{
    DR_AUTO(set) struct dr_set reported = {0};
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        const struct subject_site *site = s->link[i]->child;
        const size_t places = s->map->place_count;
        for (size_t k = 0; site != NULL && site->index >= places && k < places; k++) {
            const struct subject_site *entry = s->site[k];
            if (entry->table == site->table && applies_to(s, entry, s->link[i]) &&
                is_missed(site, entry) && dr_set_add(&reported, &site->index, sizeof site->index)) {
                subject_record_unsearched(
                    s, site, subject_record_table(s, site),
                    dr_arena_printf(s->arena,
                                    "%s misses the rows that belong to %s; list the table under "
                                    "the \"children\" of %s too%s",
                                    entry->name, s->link[i]->parent->name, site->root->name,
                                    entry->wanted.count > 0 ? ", and take values from both places"
                                                            : ""));
            }
        }
    }
}

/* ---- all links ---- */

/* Whether a second reference could make a row of the table somebody else's, or show that a row
 * which it refers to is shared. */
static bool has_several_owners(const struct subject_search *s, const struct dr_sql_table *t)
{
    size_t count = 0;
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        count += l->table == t && !l->is_repeated &&
                 (!l->is_mention || l->rule == SUBJECT_GONE_BEFORE ||
                  (l->parent->root == l->parent && !l->parent->is_person));
    }
    return count > 1;
}

/* An erasure reads a child only if something depends on its rows. The plan of its parent's job
 * counts the others. */
static void choose_read(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        site->is_related = site->has_links;
        site->is_read =
            site->table != NULL && (!s->is_erasing || s->has_holds || site->root == site ||
                                    site->has_own_job || site->action != DR_SUBJECT_DELETE ||
                                    site->wanted.count > 0 || has_several_owners(s, site->table));
        for (size_t k = 0; site->table != NULL && k < s->site_count; k++) {
            site->is_read = site->is_read || (k != i && s->site[k]->table == site->table);
        }
        for (size_t k = 0; k < s->link_count; k++) {
            site->is_related = site->is_related || s->link[k]->table == site->table;
            /* An update archives only the references that are declared. */
            site->is_read |= s->link[k]->child == site && !s->link[k]->is_declared &&
                             strcasestr(dr_str_text(&s->updated), s->link[k]->table->listed_name);
        }
    }
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (size_t i = 0; i < s->link_count; i++) {
            const struct subject_link *l = s->link[i];
            if (!l->parent->is_read &&
                (l->child != NULL ? l->child->is_read
                                  : l->rule == SUBJECT_GONE_BEFORE || l->is_unclear)) {
                has_changed = l->parent->is_read = true;
            }
        }
    }
}

/* A listed child that nothing owns has no rows. That is a mistake only if no key leads to it. */
static void check_reached(struct subject_search *s, const struct subject_site *site)
{
    bool is_reached = false;
    for (size_t i = 0; i < s->reference_count; i++) {
        for (size_t k = 0; s->reference[i].table == site->table && k < s->site_count; k++) {
            is_reached = is_reached || (s->site[k] != site && s->site[k]->root == site->root &&
                                        s->site[k]->table == s->reference[i].parent);
        }
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_site *child = s->link[i]->child;
        if ((child != NULL && child->place == site->place) ||
            subject_pending_place(s, s->link[i]) != NULL) {
            return;
        }
    }
    if (!is_reached) {
        subject_fail(s, DR_INPUT,
                     "%s: no identity reaches this place, because no foreign key leads to it "
                     "from %s; give it \"find\" or \"relations\"",
                     site->place->where, site->root->name);
    } else if (site->place->mentions == NULL && site->place->owners == NULL) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s: no foreign key makes its rows the person's; say which does "
                "under \"owners\"",
                site->name);
    }
}

/* A table's only key owns its rows, whatever it is called. The plan names such guesses. */
static void doubt_role(struct subject_search *s, const struct subject_link *l)
{
    const struct subject_reference r = {l->parent->table, l->table, l->key, l->is_declared};
    if (l->is_unclear && !l->is_repeated && !(s->is_erasing && subject_names_owners(s, NULL))) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "%s is left out, because %s may be NULL and is taken as a "
                "mention; list it under \"owners\" or \"mentions\"",
                l->table->name, l->key->child_column[l->key->columns.count - 1]);
    }
    if (l->child != NULL && l->child->action != DR_SUBJECT_KEEP && !l->child->is_mention &&
        !l->is_repeated && l->key->on_delete != DR_SQL_CASCADE &&
        subject_role_rank(s, &r) == SUBJECT_RANK_WEAK &&
        subject_role_given(s, &r) == SUBJECT_NO_ROLE) {
        dr_warn(s->warnings, DR_WARN_DOUBTFUL_PERSON,
                "%s: its rows count as the person's by %s, which looks like a "
                "mention; list it under \"owners\" or \"mentions\"",
                l->child->name, l->key->child_column[l->key->columns.count - 1]);
    }
}

void subject_links_follow(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        s->site[i]->is_mention = subject_site_only_mentions(s, s->site[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->root == site && site->table != NULL) {
            follow_root(s, site);
        }
    }
    follow_deferred(s);
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->root != s->site[i]) {
            check_reached(s, s->site[i]);
        }
    }
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        doubt_role(s, s->link[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table != NULL && site->table->may_hide_rows && !site->is_remainder &&
            !dr_json_get_flag(site->place->option, "allow_row_security")) {
            subject_fail(s, DR_REFUSED,
                         "%s: row security may hide the person's rows of %s from this login; use "
                         "another, or set allow_row_security under \"options\"",
                         site->place->where, site->table->name);
        }
    }
    if (subject_ok(s)) {
        choose_read(s);
    }
}

/* ---- rows that are in the way ---- */

struct check {
    const struct subject_search *search;
    const struct subject_link *link;
    uint64_t third_parties;
};

/* A row is out of the way if a site of its table deletes it, or masks the reference. One that would
 * go together with its parent must go before it. */
static void count_third_party(void *arg, json_t *row, const char *id, size_t bytes)
{
    struct check *c = arg;
    for (size_t i = 0; i < c->search->site_count; i++) {
        struct subject_site *site = c->search->site[i];
        if (site->table == c->link->table && dr_set_has(&site->seen.ids, id, bytes) &&
            (site->action == DR_SUBJECT_DELETE || subject_mask_releases(site, c->link->key))) {
            site->has_own_job = site->has_own_job || c->link->rule == SUBJECT_GONE_BEFORE;
            return;
        }
    }
    c->third_parties++;
}

/* Whether the rows of a followed key cannot stay, because their parent is deleted. */
static bool needs_parent(const struct subject_link *l)
{
    return l->parent->action == DR_SUBJECT_DELETE &&
           (l->rule != SUBJECT_AS_DECLARED || !subject_key_resets(l->key));
}

struct dependents {
    struct subject_search *search;
    const struct dr_sql_table *table;
    struct dr_set ids;
};

/* A place with "find" speaks only for the rows that it finds. */
static void take_dependent(void *arg, json_t *row, const char *id, size_t bytes)
{
    struct dependents *d = arg;
    for (size_t i = 0; i < d->search->map->place_count; i++) {
        const struct subject_site *site = d->search->site[i];
        if (site->table == d->table && dr_set_has(&site->seen.ids, id, bytes)) {
            (void)dr_set_add(&d->ids, id, bytes);
        }
    }
}

struct dr_set subject_links_dependents(struct subject_search *s, const struct dr_sql_table *t)
{
    struct dependents found = {s, t, {0}};
    const bool has_any = subject_is_plainly_deleted(s, t);
    for (size_t i = 0; has_any && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const struct dr_sql_foreign_key *k = l->key;
        if (l->table == t && l->child != NULL && needs_parent(l)) {
            DR_AUTO(json)
            json_t *tuples =
                subject_rows_tuples(s, l->parent, 0, k->parent_column, k->columns.count);
            subject_rows_each(s, t, k->child_column, k->columns.count, tuples, take_dependent,
                              &found);
        }
    }
    return found.ids;
}

/* Whether rows that were left out would be deleted with their parent, or keep it. */
static bool may_be_in_the_way(const struct subject_search *s, const struct subject_link *l)
{
    if (l->is_repeated || l->parent->action != DR_SUBJECT_DELETE) {
        return false;
    }
    return l->child == NULL
               ? l->rule == SUBJECT_GONE_BEFORE || (l->is_unclear && subject_names_owners(s, NULL))
               : l->child->withheld->count > 0 && needs_parent(l);
}

void subject_links_check(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const struct dr_sql_foreign_key *k = l->key;
        const char *column = k->child_column[k->columns.count - 1];
        struct check c = {.search = s, .link = l};
        if (may_be_in_the_way(s, l)) {
            DR_AUTO(json)
            json_t *tuples =
                subject_rows_tuples(s, l->parent, 0, k->parent_column, k->columns.count);
            subject_rows_each(s, l->table, k->child_column, k->columns.count, tuples,
                              count_third_party, &c);
        }
        const struct dr_subject_place *pending = subject_pending_place(s, l);
        if (c.third_parties > 0 && pending != NULL) {
            subject_fail(s, DR_REFUSED,
                         "%s: this place is not confirmed, but its rows refer to rows of %s, which "
                         "are deleted; answer the \"review\", and remove it",
                         pending->where, l->parent->name);
        } else if (c.third_parties > 0 && l->is_unclear) {
            subject_fail(s, DR_REFUSED,
                         "%s: %" PRIu64
                         " rows of %s refer to the person's %s by %s, which may be NULL; under "
                         "\"children\", list that column in \"mentions\" if those rows stay, or in "
                         "\"owners\" if they are the person's",
                         l->parent->root->place->where, c.third_parties, l->table->name,
                         l->parent->name, column);
        } else if (c.third_parties > 0 && l->child != NULL) {
            subject_fail(
                s, DR_REFUSED,
                "%s: %" PRIu64 " rows of %s also belong to somebody else, but their %s "
                "refers to rows of %s, which are deleted; give %s \"shared: erase\"%s%s, or "
                "mask %s instead",
                l->child->place->where, c.third_parties, l->table->name, column, l->parent->name,
                l->child->name, l->child->is_listed ? "" : " under \"children\"",
                subject_key_is_nullable(l->table, k) ? ", list that column under \"mentions\"" : "",
                l->parent->name);
        } else if (c.third_parties > 0) {
            subject_fail(s, DR_REFUSED,
                         "%s: rows of %s cannot be deleted, because %" PRIu64 " rows of %s would "
                         "still refer to them by %s; change those first, %sor mask %s instead",
                         l->parent->place->where, l->parent->name, c.third_parties, l->table->name,
                         column, l->is_mention ? "list that column under \"owners\", " : "",
                         l->parent->name);
        }
    }
}
