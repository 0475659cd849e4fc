/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the references that can make an item somebody's, and how near each is to the people. Reads
 * nothing. */
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/owners_private.h"
#include "sql/table/outline.h"

static void add_edge(struct judge *j, struct edge e, const struct dr_sql_table *child)
{
    const struct dr_sql_foreign_key k = {.columns.count = e.count, .child_column = e.from};
    const struct subject_reference r = {.parent = e.parent, .table = child, .key = &k};
    if (e.rank == SUBJECT_RANK_NAMED && !e.is_decided) {
        e.rank = subject_role_rank(j->search, &r);
    }
    if ((!e.is_mention ||
         (e.rank == SUBJECT_RANK_NAMED && subject_is_anchor(j->search, e.parent)))) {
        DR_ARRAY_GROW(j->edge, j->edge_count, j->edge_room);
        e.rank = e.is_mention ? SUBJECT_RANK_MENTION : e.rank;
        j->edge[j->edge_count++] = e;
    }
}

static void add_link(struct judge *j, size_t n)
{
    const struct subject_link *l = j->search->link[n];
    struct edge e = {
        .holder = l->table, .parent = l->parent->table, .count = l->key->columns.count};
    e.key = l->key;
    e.is_mention = l->is_mention;
    e.is_decided = !l->is_mention;
    if (e.is_decided && l->meaning == DR_SUBJECT_NO_MEANING) {
        e.rank = SUBJECT_RANK_MENTION; /* it may be an owner, but not against one that is decided */
    }
    bool is_edge = !l->is_repeated && l->meaning != DR_SUBJECT_UNRELATED &&
                   (l->child == nullptr || !l->child->is_mention);
    for (size_t i = 0; is_edge && i < n; i++) {
        is_edge =
            j->search->link[i]->key != l->key || j->search->link[i]->is_mention != l->is_mention;
    }
    for (uint32_t i = 0; i < e.count; i++) {
        e.from[i] = l->key->child_column[i];
        e.to[i] = l->key->parent_column[i];
    }
    if (is_edge) {
        add_edge(j, e, l->table);
    }
}

/* An identity stands for the column in which the people's own table has it. */
static void find_identity(const struct subject_search *s, const char *identity, struct edge *e)
{
    for (size_t i = 0; e->parent == nullptr && i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        for (uint32_t k = 0; site->is_person && k < site->place->lookup_count; k++) {
            const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[k]);
            if (t != nullptr && site->table != nullptr && strcmp(t->piece[0].text, identity) == 0) {
                e->parent = site->table;
                e->to[0] = t->field;
            }
        }
    }
}

bool subject_is_key(const struct dr_sql_table *t, const char *const *path, uint32_t count)
{
    return count > 0 && t->key.count == count &&
           dr_sql_table_column(t, path[count - 1]) == &t->column[t->key.at[count - 1]];
}

bool subject_edge_of_lookup(const struct subject_search *s, const struct dr_subject_lookup *l,
                            struct edge *e)
{
    *e = (struct edge){.lookup = l,
                       .parent = l->source != nullptr ? s->site[l->source->index]->table : nullptr};
    for (; e->count < l->term_count && !l->term[e->count].is_constant; e->count++) {
        const struct dr_subject_term *t = &l->term[e->count];
        e->from[e->count] = t->field;
        e->to[e->count] = t->piece[0].text;
        if (subject_identity_term(l) != nullptr) {
            find_identity(s, t->piece[0].text, e);
        }
        if (t->field == nullptr || t->piece_count > 1 || e->parent == nullptr ||
            dr_sql_table_column(e->parent, e->to[e->count]) == nullptr) {
            return false;
        }
    }
    return true;
}

/* Whether the lookup compares one field with the ids of people. */
static bool takes_ids(const struct subject_search *s, const struct subject_site *site, uint32_t i)
{
    const struct dr_subject_lookup *l = &site->place->lookup[i];
    const char *name = l->term[0].piece[0].text;
    if (site->is_person || l->by != DR_SUBJECT_BY_FIELDS || l->term[0].piece_count > 1 ||
        l->term[0].ignores_case || (l->term_count > 1 && !l->term[1].is_constant)) {
        return false;
    }
    const struct dr_sql_column *c =
        site->table != nullptr ? dr_sql_table_column(site->table, l->term[0].field) : nullptr;
    if (c != nullptr && (c->logical == DR_LOGICAL_DECIMAL || c->logical == DR_LOGICAL_FLOAT)) {
        return false; /* 7.0 is not somebody else's id */
    }
    if (l->source != nullptr) {
        return s->site[l->source->index]->is_person &&
               dr_is_same_text(name, l->source->traits->key_field);
    }
    return !site->is_partial && json_array_size(site->values[i].tuples) > 0 &&
           dr_outline_has_word(name, DR_GUESS_PEOPLE) && dr_outline_has_word(name, "id uuid");
}

/* Without a table to look in, every other id stands for somebody else. */
static void add_ids(struct judge *j, const struct subject_site *site, uint32_t i)
{
    const struct dr_subject_lookup *l = &site->place->lookup[i];
    const json_t *tuples = site->values[i].tuples;
    DR_ARRAY_GROW(j->edge, j->edge_count, j->edge_room);
    struct edge *e = &j->edge[j->edge_count++];
    *e = (struct edge){.holder = holder_of(site),
                       .count = 1,
                       .from = {l->term[0].field},
                       .lookup = l,
                       .rank = subject_field_rank(l->term[0].field),
                       .owners = json_object()};
    for (size_t n = 0; n < json_array_size(tuples); n++) {
        subject_put(j->search, e->owners,
                    json_string_value(json_array_get(json_array_get(tuples, n), 0)), json_true());
    }
}

static void add_lookups(struct judge *j, const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    const struct dr_sql_table named = {.listed_name = p->table};
    for (uint32_t i = 0; may_own(site) && p->elements == nullptr && i < p->lookup_count; i++) {
        struct edge e;
        if (subject_edge_of_lookup(j->search, &p->lookup[i], &e) && e.parent != site->table &&
            (p->lookup[i].source == nullptr || subject_is_unique(e.parent, e.to, e.count))) {
            e.holder = holder_of(site);
            e.tuples = site->values[i].tuples;
            e.is_decided = p->link != nullptr;
            e.rank = subject_is_key(e.parent, e.to, e.count) ? 0 : SUBJECT_RANK_VALUE;
            if (is_undecided(site) && e.rank < SUBJECT_RANK_MENTION) {
                e.rank = SUBJECT_RANK_MENTION;
            }
            add_edge(j, e, site->table != nullptr ? site->table : &named);
        } else if (e.parent == nullptr && takes_ids(j->search, site, i)) {
            add_ids(j, site, i);
        }
    }
}

static void measure_depths(struct judge *j)
{
    const struct subject_search *s = j->search;
    for (size_t i = 0; i < s->table_count; i++) {
        j->depth[i] =
            s->table[i].table != nullptr && subject_is_anchor(s, s->table[i].table) ? 0 : FAR;
    }
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (size_t i = 0; i < s->table_count; i++) {
            for (size_t k = 0; k < j->edge_count; k++) {
                const struct edge *e = &j->edge[k];
                if (!e->is_mention && e->holder == s->table[i].table &&
                    depth_of(j, e->parent) + 1 < j->depth[i]) {
                    j->depth[i] = depth_of(j, e->parent) + 1;
                    has_changed = true;
                }
            }
        }
    }
}

static struct subject_weight weigh_lookup(const struct judge *j, const struct dr_subject_lookup *l)
{
    for (size_t k = 0; k < j->edge_count; k++) {
        if (j->edge[k].lookup == l && j->edge[k].rank != SUBJECT_RANK_VALUE) {
            return (struct subject_weight){.distance = distance_of(j, &j->edge[k]),
                                           .is_owner = true};
        }
    }
    const struct dr_sql_table *t =
        l->source != nullptr ? j->search->site[l->source->index]->table : nullptr;
    const int depth = t != nullptr ? depth_of(j, t) : l->source != nullptr;
    return (struct subject_weight){.distance = depth * SUBJECT_RANKS + SUBJECT_RANK_VALUE};
}

static void store_weights(const struct judge *j)
{
    const struct subject_search *s = j->search;
    for (size_t i = 0; i < s->map->place_count; i++) {
        for (uint32_t k = 0; k < s->map->place[i]->lookup_count; k++) {
            s->site[i]->values[k].weight = weigh_lookup(j, &s->map->place[i]->lookup[k]);
            s->site[i]->values[k].weight.names_guests =
                subject_names_guests(s, s->site[i], &s->map->place[i]->lookup[k]);
        }
    }
    for (size_t i = 0; i < s->link_count; i++) {
        struct subject_link *l = s->link[i];
        for (size_t k = 0; k < j->edge_count; k++) {
            if (j->edge[k].key == l->key && j->edge[k].is_mention == l->is_mention) {
                l->weight = (struct subject_weight){.distance = distance_of(j, &j->edge[k]),
                                                    .is_owner = true};
            }
        }
    }
}

void subject_edges_list(struct judge *j)
{
    const struct subject_search *s = j->search;
    for (size_t i = 0; i < s->link_count; i++) {
        add_link(j, i);
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->place->table != nullptr) {
            add_lookups(j, s->site[i]);
        }
    }
    measure_depths(j);
    store_weights(j);
}
