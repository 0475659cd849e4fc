/* SPDX-License-Identifier: Apache-2.0 */
/* The order of an erasure's jobs. It changes nothing in the search. Planning thread.
 *
 * An erasure may be stopped and asked for again, so the rows that lead to others must outlast them.
 * Foreign keys may demand the opposite. The rules, the strongest first:
 *
 *   1. Rows go before the rows that they refer to.
 *   2. A place goes before those that it was found from, unless that would close a ring.
 *   3. Masks go before deletions, and otherwise later sites before earlier ones.
 *
 * The rows that an identity leads to get a later stage, with all that must follow them. */
#include "jobs/subject_erase/steps_private.h"

/* Whether other places or child tables are found from the site's rows. */
static bool gives_values(const struct subject_search *s, const struct subject_site *site)
{
    if (site->wanted.count > 0) {
        return true;
    }
    for (size_t i = 0; i < s->link_count; i++) {
        if (s->link[i]->parent == site && s->link[i]->child != nullptr) {
            return true;
        }
    }
    return false;
}

/* Whether a repeated request would need the site's rows to find the person. */
static bool contains_identity(const struct subject_search *s, const struct subject_site *site)
{
    if (!subject_site_starts_at_identity(site) || site->is_releasing) {
        return false;
    }
    return site->index == 0 || subject_is_lead(s, site) || gives_values(s, site);
}

bool subject_must_follow(const struct subject_search *s, const struct subject_site *site,
                         const struct subject_site *other)
{
    if (site == other) {
        return false;
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->parent->root == site && l->table == other->table && l->rule == SUBJECT_GONE_BEFORE) {
            return true;
        }
    }
    return false;
}

/* Whether the source's values come from the family of `root`. */
static bool has_items_under(const struct subject_search *s, const struct subject_site *source,
                            const struct subject_site *root)
{
    if (source->gathered == nullptr) {
        return source->root == root;
    }
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table == source->table && site->root == root && !site->is_unreached) {
            return true;
        }
    }
    return false;
}

bool subject_is_found_from(const struct subject_search *s, const struct subject_site *site,
                           const struct subject_site *other)
{
    if (site->root != site || other->action != DR_SUBJECT_DELETE) {
        return false;
    }
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_place *source = site->place->lookup[i].source;
        if (source != nullptr && has_items_under(s, s->site[source->index], other->root)) {
            return true;
        }
    }
    return false;
}

/* Whether a lookup compares the key of the site's table with values of `other`. */
static bool is_found_by_key(const struct subject_site *site, const struct subject_site *other)
{
    if (site->table == nullptr) {
        return false;
    }
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        if (l->source == other->place && subject_compares_key(site, l)) {
            return true;
        }
    }
    return false;
}

/* The exception to rule 2, such as the address of an order. Deleting it first would clear
 * references in rows that are about to go, so that they would be archived without them. A person's
 * own row goes last all the same, and so does one that leads through the site to more. */
static bool is_mentioned_by(const struct subject_search *s, const struct subject_site *site,
                            const struct subject_site *other)
{
    const bool must_other_go_last = other->is_person || other->index == 0 || gives_values(s, site);
    if (site->action != DR_SUBJECT_DELETE || must_other_go_last || !is_found_by_key(site, other)) {
        return false;
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->parent == site && l->table == other->table && l->is_mention) {
            return true;
        }
    }
    return false;
}

/* For each pair of sites, by their indexes: whether the first is erased after the second. */
struct precedence {
    bool *follows; /* at [first * site_count + second] */
    size_t site_count;
};

static bool follows(const struct precedence *p, size_t later, size_t earlier)
{
    return p->follows[later * p->site_count + earlier];
}

static void set_follows(struct precedence *p, size_t later, size_t earlier)
{
    p->follows[later * p->site_count + earlier] = true;
}

/* Sets `seen` for `from` and for all that it follows, perhaps through others. */
// NOLINTNEXTLINE(misc-no-recursion)
static void mark_earlier(const struct precedence *p, size_t from, bool *seen)
{
    seen[from] = true;
    for (size_t k = 0; k < p->site_count; k++) {
        if (follows(p, from, k) && !seen[k]) {
            mark_earlier(p, k, seen);
        }
    }
}

static void set_follows_unless_ring(struct precedence *p, size_t later, size_t earlier)
{
    DR_AUTO(free) bool *seen = dr_calloc(p->site_count, sizeof *seen);
    mark_earlier(p, earlier, seen);
    if (!seen[later]) {
        set_follows(p, later, earlier);
    }
}

/* Applies rules 1 and 2. The caller frees `follows`. */
static struct precedence find_precedence(const struct subject_search *s,
                                         const struct subject_order *order)
{
    struct precedence p = {.follows = dr_calloc(s->site_count * s->site_count, sizeof(bool)),
                           .site_count = s->site_count};
    for (size_t i = 0; i < order->count; i++) {
        for (size_t k = 0; k < order->count; k++) {
            if (subject_must_follow(s, order->site[i], order->site[k])) {
                set_follows(&p, order->site[i]->index, order->site[k]->index);
            }
        }
    }
    for (size_t i = 0; i < order->count; i++) {
        for (size_t k = 0; k < i; k++) {
            const struct subject_site *source = order->site[i];
            const struct subject_site *found = order->site[k];
            if (!subject_is_found_from(s, found, source)) {
                continue;
            }
            if (is_mentioned_by(s, found, source)) {
                set_follows_unless_ring(&p, found->index, source->index);
            } else {
                set_follows_unless_ring(&p, source->index, found->index);
            }
        }
    }
    return p;
}

/* Appends the sites with a job that deletes, or those with another job, the last first. */
static void append_sites(const struct subject_search *s, bool takes_deletions,
                         struct subject_order *order)
{
    for (size_t n = s->site_count; n > 0; n--) {
        struct subject_site *site = s->site[n - 1];
        const bool deletes = site->action == DR_SUBJECT_DELETE;
        if (site->has_own_job && deletes == takes_deletions) {
            order->site[order->count++] = site;
            order->is_last[site->index] = contains_identity(s, site);
        }
    }
}

/* Returns the last position that the site at `i` must follow, or `i` if none is further on. Sets
 * its `is_last` if it follows a site that has that. */
static size_t follow_predecessors(const struct precedence *p, struct subject_order *order, size_t i)
{
    const size_t index = order->site[i]->index;
    size_t last = i;
    for (size_t k = 0; k < order->count; k++) {
        const size_t other = order->site[k]->index;
        if (!follows(p, index, other)) {
            continue;
        }
        order->is_last[index] |= order->is_last[other];
        if (k > last) {
            last = k;
        }
    }
    return last;
}

/* Moves the site at `from` to the later position `to`. Those between them move up. */
static void move_site(struct subject_order *order, size_t from, size_t to)
{
    struct subject_site *site = order->site[from];
    for (size_t k = from; k < to; k++) {
        order->site[k] = order->site[k + 1];
    }
    order->site[to] = site;
}

struct subject_order subject_order_sites(const struct subject_search *s)
{
    struct subject_order order = {.site = dr_calloc(s->site_count, sizeof(struct subject_site *)),
                                  .is_last = dr_calloc(s->site_count, sizeof(bool))};
    append_sites(s, false, &order); /* masks come first, because they let go of rows */
    append_sites(s, true, &order);

    const struct precedence precedence = find_precedence(s, &order);
    size_t moves_left = order.count * order.count; /* keys may form a ring */
    size_t i = 0;
    while (i < order.count) {
        const size_t last = follow_predecessors(&precedence, &order, i);
        if (last > i && moves_left > 0) {
            move_site(&order, i, last);
            moves_left--;
        } else {
            i++;
        }
    }
    dr_free(precedence.follows);
    return order;
}

void subject_order_fini(struct subject_order *order)
{
    dr_free(order->site);
    dr_free(order->is_last);
}
