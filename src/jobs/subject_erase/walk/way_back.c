/* SPDX-License-Identifier: Apache-2.0 */
/* While a link is open, the next erasure must find its rows again. So each row on the way from the
 * person to a blocked row is blocked too, and with the person the rows that hold their addresses.
 * Reads nothing, and visits each blocked row once for each reference of its table. */
#include "base/array.h"
#include "jobs/subject_erase/walk/search.h"

struct end {
    const struct dr_sql_table *table;
    const char *const *column;
};

/* A blocked row of `from` blocks the rows of `to` that have the same values. */
struct hop {
    struct end from, to;
    uint32_t count; /* of columns */
    size_t done;    /* blocked rows of `from` */
    json_t *ids;    /* {VALUES: [ID]} of the rows of `to`; NULL until it is needed */
};

struct hops {
    struct hop *hop;
    size_t count, room;
};

static void add_hop(struct hops *h, struct end from, struct end to, uint32_t count)
{
    for (size_t i = 0; i < h->count; i++) {
        if (h->hop[i].from.column == from.column && h->hop[i].to.column == to.column) {
            return;
        }
    }
    DR_ARRAY_GROW(h->hop, h->count, h->room);
    h->hop[h->count++] = (struct hop){.from = from, .to = to, .count = count};
}

static bool has_identities(const struct subject_search *s, const struct dr_sql_table *t)
{
    for (size_t i = 0; i < s->identity_column_count; i++) {
        if (s->identity_column[i].table == t) {
            return !subject_is_anchor(s, t);
        }
    }
    return false;
}

static void add_link(const struct subject_search *s, const struct subject_link *l, struct hops *h)
{
    const struct end child = {l->table, l->key->child_column};
    const struct end parent = {l->parent->table, l->key->parent_column};
    const bool owns = l->is_deferred || (l->child != nullptr && !l->child->is_mention);
    if (owns || l->rule == SUBJECT_GONE_BEFORE) {
        add_hop(h, child, parent, l->key->columns.count);
    }
    if (owns && has_identities(s, l->table) && subject_is_anchor(s, parent.table)) {
        add_hop(h, parent, child, l->key->columns.count);
    }
}

static void add_lookups(const struct subject_search *s, const struct subject_site *root,
                        struct hops *h)
{
    for (uint32_t i = 0; i < root->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &root->place->lookup[i];
        const struct subject_site *site =
            l->source != nullptr ? s->site[l->source->index] : nullptr;
        if (site == nullptr || site->table == nullptr || l->term[0].piece_count > 1) {
            continue;
        }
        const struct end found = {root->table, &l->term[0].field};
        const struct end source = {site->table, &l->term[0].piece[0].text};
        add_hop(h, found, source, 1);
        if (site->is_person && subject_is_lead(s, root)) {
            add_hop(h, source, found, 1);
        }
    }
}

static json_t *index_rows(struct subject_search *s, struct end e, uint32_t count)
{
    json_t *ids = json_object();
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool is_own = site->table == e.table && !site->is_mention;
        for (size_t n = 0, bytes = 0; is_own && n < site->seen.ids.count; n++) {
            const char *id = dr_set_key(&site->seen.ids, n, &bytes);
            const char *value =
                subject_join(s, json_array_get(site->seen.rows, n), e.column, count);
            if (value[0] != '\0') {
                subject_push(s, subject_member(ids, value, json_array),
                             json_stringn_nocheck(id, bytes));
            }
        }
    }
    return ids;
}

static const json_t *find_row(const struct subject_search *s, const struct dr_sql_table *t,
                              const char *id, size_t bytes)
{
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        if (site->table == t && dr_set_has(&site->seen.ids, id, bytes)) {
            return json_array_get(site->seen.rows, dr_set_find(&site->seen.ids, id, bytes));
        }
    }
    return nullptr;
}

/* Blocks the rows that newly blocked ones lead to. Returns whether there were new rows to start
 * from. */
static bool follow_hop(struct subject_search *s, struct hop *hop)
{
    const struct dr_set *from = &s->table[subject_table_index(s, hop->from.table)].blocked;
    struct dr_set *to = &s->table[subject_table_index(s, hop->to.table)].blocked;
    const bool has_new = hop->done < from->count;
    if (has_new && hop->ids == nullptr) {
        hop->ids = index_rows(s, hop->to, hop->count);
    }
    for (size_t bytes = 0; hop->done < from->count; hop->done++) {
        const char *id = dr_set_key(from, hop->done, &bytes);
        const json_t *row = find_row(s, hop->from.table, id, bytes);
        const char *value = subject_join(s, row, hop->from.column, hop->count);
        DR_JSON_EACH (next, json_object_get(hop->ids, value)) {
            (void)dr_set_add(to, json_string_value(next), json_string_length(next));
        }
    }
    return has_new;
}

void subject_block_way_back(struct subject_search *s)
{
    struct hops h = {};
    for (size_t i = s->link_count; i-- > 0;) { /* children first, so that there are few rounds */
        add_link(s, s->link[i], &h);
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table != nullptr && !s->site[i]->is_mention) {
            add_lookups(s, s->site[i], &h);
        }
    }
    for (bool has_moved = true; has_moved;) {
        has_moved = false;
        for (size_t i = 0; i < h.count; i++) {
            has_moved |= follow_hop(s, &h.hop[i]);
        }
    }
    for (size_t i = 0; i < h.count; i++) {
        json_decref(h.hop[i].ids);
    }
    dr_free(h.hop);
}

static bool is_one_of(struct subject_search *s, const struct subject_site *site, const json_t *row,
                      const bool *is_meant)
{
    DR_AUTO(json) json_t *people = json_array();
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        (void)subject_values_match(s, site, i, row, people);
    }
    DR_JSON_EACH (position, people) {
        if (is_meant[json_integer_value(position)]) {
            return true;
        }
    }
    return false;
}

void subject_block_people(struct subject_search *s, const json_t *positions)
{
    DR_AUTO(free) bool *is_meant = dr_calloc(json_array_size(s->people) + 1, sizeof *is_meant);
    DR_JSON_EACH (position, positions) {
        is_meant[json_integer_value(position)] = true;
    }
    for (size_t i = 0; json_array_size(positions) > 0 && i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool has_people = site->is_person && site->table != nullptr;
        for (size_t n = 0, bytes = 0; has_people && n < site->seen.ids.count; n++) {
            const char *id = dr_set_key(&site->seen.ids, n, &bytes);
            if (is_one_of(s, site, json_array_get(site->seen.rows, n), is_meant)) {
                (void)dr_set_add(&s->table[subject_table_index(s, site->table)].blocked, id, bytes);
            }
        }
    }
}
