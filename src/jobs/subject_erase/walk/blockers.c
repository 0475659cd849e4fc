/* SPDX-License-Identifier: Apache-2.0 */
/* A row cannot be deleted while a row that stays refers to it. The row in the way may be somebody
 * else's, or its link may have no decision.
 *
 * The row is then *blocked*: it stays as it is, and
 * so do the rows that way_back.c adds. All else is erased. Since the other children of a blocked
 * row cannot go with it, they get jobs of their own.
 *
 * The search's thread. */
#include "jobs/subject_erase/walk/search.h"

/* Whether the rows of a followed key cannot stay, because their parent is deleted. */
static bool needs_parent(const struct subject_link *l)
{
    return l->parent->action == DR_SUBJECT_DELETE &&
           (l->rule != SUBJECT_AS_DECLARED || !subject_key_resets(l->key));
}

/* ---- shared rows that go all the same ---- */

struct dr_set subject_links_dependents(struct subject_search *s, const struct dr_sql_table *t)
{
    struct dr_set ids = {};
    for (size_t i = 0; !s->wants_items && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->table == t && l->child != nullptr && !l->child->is_mention &&
            l->sharing == DR_SUBJECT_SHARED_ERASE) {
            subject_each_referrer(s, l, subject_note_id, &ids);
        }
    }
    return ids;
}

/* ---- rows in the way ---- */

static struct dr_set *blocked_of(const struct subject_search *s, const struct dr_sql_table *t)
{
    return &s->table[subject_table_index(s, t)].blocked;
}

bool subject_is_blocked(const struct subject_search *s, const struct subject_site *site, size_t n)
{
    size_t bytes = 0;
    const char *id = dr_set_key(&site->seen.ids, n, &bytes);
    return site->action != DR_SUBJECT_KEEP && !site->is_mention &&
           dr_set_has(blocked_of(s, site->table), id, bytes);
}

struct check {
    struct subject_search *search;
    struct subject_link *link;
    const struct dr_set *blocked; /* of the link's table */
    uint64_t rows;
    json_t *values; /* by which those rows refer */
};

/* A row is out of the way if a site of its table deletes it, or masks the reference. One that would
 * go together with its parent must go before it. So it may set the link's `is_in_cycle` and that
 * site's `has_own_job`. Any other row is counted in c->rows and c->values. */
static void take_referrer(void *arg, json_t *row, const char *id, size_t bytes)
{
    struct check *c = arg;
    struct subject_link *l = c->link;
    for (size_t i = 0; i < c->search->site_count; i++) {
        struct subject_site *site = c->search->site[i];
        if (site->table != l->table || !dr_set_has(&site->seen.ids, id, bytes)) {
            continue;
        }
        if (dr_set_has(c->blocked, id, bytes) && !site->is_mention) {
            continue;
        }
        const bool goes = site->action == DR_SUBJECT_DELETE;
        if (goes || subject_mask_releases(site, l->key)) {
            const bool goes_with_parent = site == l->parent || site == l->parent->root;
            l->is_in_cycle |= goes && goes_with_parent;
            site->has_own_job |= l->rule == SUBJECT_GONE_BEFORE;
            return;
        }
    }
    c->rows++;
    subject_combine(c->search, row, l->key->child_column, l->key->columns.count, c->values);
}

bool subject_link_may_block(const struct subject_search *s, const struct subject_link *l)
{
    if (l->is_repeated || l->parent->action != DR_SUBJECT_DELETE) {
        return false;
    }
    if (l->child != nullptr) {
        return l->child->withheld->count + blocked_of(s, l->table)->count > 0 && needs_parent(l);
    }
    return l->rule == SUBJECT_GONE_BEFORE;
}

/* Returns how many rows stay and refer to the link's parent. Adds their references to `values`.
 * Reads them, and may set flags as take_referrer does. */
static uint64_t find_in_the_way(struct subject_search *s, struct subject_link *l, json_t *values)
{
    struct check c = {s, l, blocked_of(s, l->table), .values = values};
    if (subject_link_may_block(s, l)) {
        subject_each_referrer(s, l, take_referrer, &c);
    }
    return c.rows;
}

/* ---- blocking ---- */

void subject_block_rows(struct subject_search *s, const struct dr_sql_table *t,
                        const char *const *column, uint32_t count, json_t *values)
{
    DR_AUTO(json) json_t *wanted = json_copy(values);
    for (size_t i = 0; json_object_size(wanted) > 0 && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool is_own = site->table == t && !site->is_mention;
        for (size_t n = 0, bytes = 0; is_own && n < site->seen.ids.count; n++) {
            const char *id = dr_set_key(&site->seen.ids, n, &bytes);
            const char *value = subject_join(s, json_array_get(site->seen.rows, n), column, count);
            if (json_object_get(wanted, value) != nullptr) {
                (void)dr_set_add(blocked_of(s, t), id, bytes);
                (void)json_object_del(values, value);
            }
        }
    }
}

/* Blocks the link's parents that rows in the way refer to. A server may take two spellings for one
 * key. If the parent of a row cannot be told, all stay. */
static void block_parents(struct subject_search *s, struct subject_link *l)
{
    const struct subject_site *parent = l->parent;
    DR_AUTO(json) json_t *values = json_object();
    const uint64_t rows = find_in_the_way(s, l, values);
    const bool has_values = json_object_size(values) > 0;
    subject_block_rows(s, parent->table, l->key->parent_column, l->key->columns.count, values);
    const bool is_unknown = rows > 0 && (!has_values || json_object_size(values) > 0);
    for (size_t n = 0, bytes = 0; is_unknown && n < parent->seen.ids.count; n++) {
        const char *id = dr_set_key(&parent->seen.ids, n, &bytes);
        (void)dr_set_add(blocked_of(s, parent->table), id, bytes);
    }
}

/* Counts the ids of kept rows too, which are only on the way. */
static size_t count_ids(const struct subject_search *s)
{
    size_t count = 0;
    for (size_t i = 0; i < s->table_count; i++) {
        count += s->table[i].blocked.count;
    }
    return count;
}

size_t subject_count_blocked(const struct subject_search *s)
{
    size_t count = 0;
    for (size_t i = 0; i < s->table_count; i++) {
        DR_AUTO(set) struct dr_set ids = {};
        for (size_t k = 0; s->table[i].blocked.count > 0 && k < s->site_count; k++) {
            const struct subject_site *site = s->site[k];
            for (size_t n = 0, bytes = 0;
                 site->table == s->table[i].table && n < site->seen.ids.count; n++) {
                const char *id = dr_set_key(&site->seen.ids, n, &bytes);
                count += subject_is_blocked(s, site, n) && dr_set_add(&ids, id, bytes);
            }
        }
    }
    return count;
}

/* The way back compares texts. So the server is asked again, for keys with a second spelling. */
static void block_upwards(struct subject_search *s)
{
    size_t before = SIZE_MAX;
    for (bool is_first = true; subject_ok(s) && count_ids(s) != before; is_first = false) {
        before = count_ids(s);
        for (size_t i = s->link_count; i-- > 0;) {
            if (is_first || blocked_of(s, s->link[i]->table)->count > 0) {
                block_parents(s, s->link[i]);
            }
        }
        if (count_ids(s) > 0) {
            subject_block_way_back(s);
        }
    }
}

/* Also counts each site's blocked rows in its `blocked`. */
static void give_jobs_to_children(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        for (size_t n = 0; site->table != nullptr && n < site->seen.ids.count; n++) {
            site->blocked += subject_is_blocked(s, site, n);
        }
    }
    for (size_t i = 0; i < s->link_count; i++) {
        struct subject_site *child = s->link[i]->child;
        if (s->link[i]->parent->blocked > 0 && child != nullptr &&
            child->action == DR_SUBJECT_DELETE && !child->has_own_job) {
            child->has_own_job = child->is_under_blocked = true;
        }
    }
}

void subject_blockers_forget(struct subject_search *s)
{
    for (size_t i = 0; i < s->table_count; i++) {
        dr_set_fini(&s->table[i].blocked);
    }
    for (size_t i = 0; i < s->link_count; i++) {
        s->link[i]->is_in_cycle = false;
    }
    for (size_t i = 0; i < s->site_count; i++) {
        s->site[i]->has_own_job &= !s->site[i]->is_under_blocked;
        s->site[i]->is_under_blocked = false;
    }
}

void subject_links_check(struct subject_search *s)
{
    block_upwards(s);
    give_jobs_to_children(s);
}
