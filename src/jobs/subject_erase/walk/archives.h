/* SPDX-License-Identifier: Apache-2.0 */
/* Where a search meets the archives: what it learns from earlier ones, and the record by which its
 * people are recognised in them. */
#pragma once

#include "jobs/subject_erase/walk/search.h"

/* ---- archives.c ---- */

/* What a search has learned from earlier archives. Zeroed, it is empty. */
struct subject_archives {
    struct dr_queue *queue;           /* or NULL */
    json_t *databases;                /* their ids, by URL */
    struct dr_erasure_record learned; /* only shared, reused, unowned and former */
    json_t *recalled;                 /* for subject_search.recalled */
    json_t
        *referred; /* {IDENTIFIER: {KEY: whether an archived item refers to it}} of absent keys */
    json_t *former, *unclear;   /* see former.c */
    struct dr_recall *undoable; /* the erasures that can still be rolled back */
};
/* Runs a search that keeps its connections, and repeats it if archives know more. `q` may be NULL.
 * Fills `a` and s->updated, and sets s->archives, s->recalled, s->archived_shared and the sites'
 * `absent`. May also set s->recorded and the first site's `is_partial`, mark s->is_found, and warn.
 * Call subject_archives_fini in any case. */
void subject_archives_search(struct subject_search *s, struct dr_queue *q,
                             struct subject_archives *a);
/* subject_record, with a->learned merged into the result. The places in s->recorded get the ids of
 * their databases, and their aliases if there is a queue. May connect to the stores for both, and
 * keeps the ids in a->databases. */
struct dr_erasure_record subject_archives_record(struct subject_search *s,
                                                 struct subject_archives *a);
/* Adds the texts to the set `name`, which it creates even for an empty list. */
void subject_add_texts(struct erasure_sets *sets, const char *name, const json_t *texts);
/* Also releases s->updated and s->archived_shared, and unsets s->recalled and s->archives. */
void subject_archives_fini(struct subject_search *s, struct subject_archives *a);

bool subject_key_may_recur(const struct dr_sql_table *t);
const char *subject_find_joined(const struct dr_sql_table *t); /* for subject_site.joined */
/* dr_recall_pick for the paths of a site: what people had there whose erasure can be undone. Adds
 * to `picked`, and may connect to the store for the id of its database. */
void subject_pick_undoable(struct subject_search *s, const struct subject_site *site,
                           const char *const *path, uint32_t count, bool is_shared, json_t *values,
                           json_t *picked);

/* ---- record.c, record_place.c, record_people.c ---- */

/* NULL for keys and objects. */
const char *subject_record_table(struct subject_search *s, const struct subject_site *site);
/* What the names of the site's identifiers begin with. */
const char *subject_record_name(struct subject_search *s, const struct subject_site *site);
/* Sets s->recorded, and returns the rest of dr_request.erasure. Release it in any case. May mark
 * s->is_found. */
struct dr_erasure_record subject_record(struct subject_search *s);
/* Replaces `gives` of places in s->recorded, so that archived rows also give the values that
 * traces.c and outside places need. Such a record is not stored. */
void subject_record_traces(struct subject_search *s);
