/* SPDX-License-Identifier: Apache-2.0 */
/* The schema that a person has reviewed for a map, and what has changed since. Any thread.
 *
 * SCHEMA is {TABLE: {COLUMN: its class and references}}. A table has its database in front only if
 * that is not the store's default, so a review also fits a test database with another name. */
#pragma once

#include "base/set.h"
#include "engine/privacy/subject/map.h"

#define DR_REVIEW_SUFFIX ".reviewed"         /* after the map's path; the file is {STORE: SCHEMA} */
#define DR_REVIEW_PLACES "places of the map" /* a further key of that file */
#define DR_REVIEW_IS_MISSING                                                                       \
    "%s has no reviewed schema, so new columns go unnoticed; run drover subject review"

/* Reads the file beside the map at `path`. *text_out (dr_free) is NULL if there is none. Blocks. */
DR_MUST enum dr_code dr_review_load(const char *path, char **text_out, struct dr_err *err);
/* Sets map->reviewed, to NULL if `text` is NULL. An earlier review is not released. */
DR_MUST enum dr_code dr_review_parse(struct dr_subject_map *map, const char *text,
                                     struct dr_err *err);
/* Reads the map at `path` and its review, and sets the job's "map", "map_name" and "map_reviewed",
 * so that a daemon opens no file that a sender names. Blocks. */
DR_MUST enum dr_code dr_review_add_map(json_t *job, const char *path, struct dr_err *err);

/* All that a comparison needs to know about the store of `place`, in a form that a step can keep.
 * NULL unless that is the store's first place, and the store has an outline. Release it. */
json_t *dr_review_scope(const struct dr_subject_map *map, const struct dr_subject_place *place);
/* Adds fields of the place's documents that the outline's sample may lack. */
void dr_review_add_fields(json_t *scope, const struct dr_subject_place *place,
                          const struct dr_set *fields);

struct dr_review {
    json_t *schema; /* today's */
    /* Each is [{"store", "database", "table", "columns": [NAME]}]. */
    json_t *unreviewed; /* new or changed, and touches a person */
    json_t *unrelated;  /* the other new or changed columns */
    json_t *unmasked;   /* stays in masked rows */
};
/* Reads the store's outline, and blocks. Release *out also after a failure. */
DR_MUST enum dr_code dr_review_compare(const char *url, const json_t *scope, struct dr_review *out,
                                       struct dr_err *err);
void dr_review_fini(struct dr_review *r);
#define dr_auto_review dr_review_fini

/* {PLACE: {KEY: TEXT}}, for DR_REVIEW_PLACES. Release it. */
json_t *dr_review_places(const struct dr_subject_map *map);
/* The places that were added, removed or changed since the review, as rows of `unreviewed` with the
 * database "places" and their keys as columns. Empty without a review. Release it. */
json_t *dr_review_compare_places(const struct dr_subject_map *map);

/* Whether `names`, such as a mask, has the column or a field above it. Accepts NULL. */
bool dr_review_covers(const json_t *names, const char *column);
/* A document's keys may be values, such as ids or addresses. Cuts a path before the first one. */
void dr_review_cut_path(char *path);
