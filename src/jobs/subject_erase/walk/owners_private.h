/* SPDX-License-Identifier: Apache-2.0 */
/* What owners.c, verdicts.c and edges.c share. */
#pragma once

#include <limits.h>

#include "jobs/subject_erase/walk/search.h"

constexpr int FAR = INT_MAX / (2 * SUBJECT_RANKS);

/* An owning reference: a link, or a lookup by a unique value. */
struct edge {
    const void *holder;                /* the table of its items, or else their site */
    const struct dr_sql_table *parent; /* NULL: to people who have no SQL table */
    uint32_t count;
    const char *from[DR_KEY_PARTS_MAX], *to[DR_KEY_PARTS_MAX];
    const struct dr_subject_lookup *lookup; /* or NULL */
    const struct dr_sql_foreign_key *key;   /* of a link */
    const json_t *tuples;                   /* that the lookup asks for */
    int rank;
    bool is_decided; /* by a map with links, so that names do not change its rank */
    bool is_mention; /* named like an owner; it only counts against a lookup */
    json_t *owners;  /* by value: true for the people, a text for somebody else, null for nobody */
};

struct judge {
    struct subject_search *search;
    struct edge *edge;
    size_t edge_count, edge_room;
    int *depth; /* of each table: the edges between it and the people's */
    bool has_withheld, takes_mentions;
    struct dr_set dependents; /* see subject_links_dependents; of the site at hand */
    bool has_dependents;
};

/* The distances of a row's nearest references to the people and to somebody else, or INT_MAX. */
struct verdict {
    int own, other;
    json_t *who; /* that other person, or NULL; borrowed from an edge */
};

static inline const void *holder_of(const struct subject_site *site)
{
    return site->table != nullptr ? (const void *)site->table : site;
}

/* The rows of an undecided link are not taken, but the link may show that a row is another's. */
static inline bool is_undecided(const struct subject_site *site)
{
    return site->place->link != nullptr && site->place->link->meaning == DR_SUBJECT_NO_MEANING;
}

static inline bool may_own(const struct subject_site *site)
{
    return !site->is_mention || is_undecided(site);
}

static inline int depth_of(const struct judge *j, const struct dr_sql_table *t)
{
    return t == nullptr ? 0 : j->depth[subject_table_index(j->search, t)];
}

static inline int distance_of(const struct judge *j, const struct edge *e)
{
    return depth_of(j, e->parent) * SUBJECT_RANKS + e->rank;
}

/* ---- edges.c ---- */

/* Fills j->edge and j->depth, and sets `weight` of the search's links and of the values of each
 * lookup. */
void subject_edges_list(struct judge *j);
/* Overwrites *e with the lookup's edge. False unless each term compares a field with a column of
 * one table; *e is then filled up to the term that does not. */
bool subject_edge_of_lookup(const struct subject_search *s, const struct dr_subject_lookup *l,
                            struct edge *e);
bool subject_is_key(const struct dr_sql_table *t, const char *const *path, uint32_t count);

/* ---- verdicts.c ---- */

/* A verdict for each of the holder's `rows`, by its edges to tables above `depth`. dr_free it.
 * Reads the rows that they refer to, and adds their owners to the edges. */
struct verdict *subject_weigh_rows(struct judge *j, const void *holder, const json_t *rows,
                                   int depth);
/* Whose a row of the table is, in the form of edge.owners. Release it. */
json_t *subject_row_owner(const struct judge *j, const struct dr_sql_table *t, const char *id,
                          size_t bytes, const struct verdict *v);
/* Creates e->owners with the parent's rows that the search has found, unless it exists. */
void subject_edge_note_own_parents(struct subject_search *s, struct edge *e);
/* A short cut for most rows: one column that refers to a row of the people, by e->owners. */
bool subject_edge_is_plainly_own(const struct edge *e, const json_t *row);
