/* SPDX-License-Identifier: Apache-2.0 */
/* What values.c, tuples.c and values_match.c share. */
#pragma once

#include "jobs/subject_erase/walk/search.h"

constexpr int NO_PERSON = -1;

/* Makes the tuples of a site, one lookup after the other. */
struct maker {
    struct subject_search *search;
    struct subject_site *site;
    bool has_shared; /* a value was left out; see subject_values_make */

    /* The current lookup. */
    const struct dr_subject_lookup *lookup;
    const struct subject_site *source; /* or NULL */
    struct subject_values *values;     /* gets its tuples */
    uint32_t path_count;               /* its first references, with their entries of `texts` */
    const char *path[DR_KEY_PARTS_MAX];
    const json_t *path_texts[DR_KEY_PARTS_MAX];
    const json_t *shared; /* their combinations that others have too */
    json_t *stems;        /* as keys: each value with the separator between it and a wildcard */

    /* The current item. */
    long person; /* the position of the person whom it stands for, or NO_PERSON */
    json_t *texts[DR_SUBJECT_TERMS_MAX][DR_SUBJECT_PIECES_MAX]; /* NULL unless a reference */

    /* The current tuple and term. */
    struct dr_str id;    /* of the tuple */
    struct dr_str text;  /* the filled template */
    struct dr_str value; /* for one reference */
    struct dr_str start; /* the text around the first value, up to the wildcards */
    enum { BEFORE_VALUE, AFTER_VALUE, AFTER_WILDCARD } start_state;
};

/* tuples.c: adds the tuples that an item, which may be NULL, gives to m->values. Counts in
 * site->misfits those that cannot be in the store. Returns whether the item has a value for each
 * reference. Fails the search with DR_REFUSED if a value could select somebody else's items. May
 * add to m->stems, and sets m->has_shared if it leaves out a shared value. */
bool subject_tuples_add_item(struct maker *m, const json_t *item);
/* values_match.c: appends the text of one term to the id of a tuple. */
void subject_tuple_id_add(const struct dr_subject_term *t, const char *text, struct dr_str *id);
