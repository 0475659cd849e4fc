/* SPDX-License-Identifier: Apache-2.0 */
/* What record.c, record_place.c and record_people.c share. Here a "place" is one of the record
 * (engine/privacy/tombstones/place.h). A site gets one for each of its lookups and links. */
#pragma once

#include "jobs/subject_erase/walk/search.h"

struct recorder {
    struct subject_search *search;
    struct dr_erasure_record record;
    struct dr_arena *arena;
    /* For each site. Its places point to these, so they also get what is added after them. */
    struct erasure_fields *gives, *shares;
    /* The identifiers and paths of the references in the match that is being built. */
    struct erasure_names names, paths;
    struct dr_str name; /* of the identifier that was named last */
    struct dr_str text; /* the template that is being built; empty between fields */
};

/* ---- record_place.c ---- */

/* The identifier at a path of a site, or the identity `path` if that is NULL. It is in r->name. */
const char *record_name_identifier(struct recorder *r, const struct subject_site *site,
                                   const char *path);
/* Adds the values at `path` to an identifier of the record, as they are and in the form of `type`.
 */
void record_add_values(struct recorder *r, const char *identifier, const json_t *items,
                       const char *path, enum dr_subject_type type);
/* The column of an archived item for a field of the map, or for its key if that is NULL. */
const char *record_column_of(struct recorder *r, const struct subject_site *site,
                             const char *field);
/* The items that give a lookup its values: those of `source`, or the people if that is NULL. */
const json_t *record_source_items(const struct recorder *r, const struct subject_site *source);
enum erasure_action record_action_of(const struct subject_site *site);

/* A match is built field by field, in r->text. */

/* Appends {IDENTIFIER}, and adds to r->names and r->paths. Also adds the identifier's values to the
 * record, and notes in r->gives and r->shares that the items of `source`, which may be NULL, give
 * it. Overwrites r->name. */
void record_add_reference(struct recorder *r, const struct subject_site *source, const char *path,
                          enum dr_subject_type type);
/* Appends the text between the references of a map's template. */
void record_add_text(struct recorder *r, const char *text, bool is_pattern);
/* Moves r->text into `match`. */
void record_end_field(struct recorder *r, struct erasure_fields *match, const char *column);
/* Appends a place with that match to s->recorded, and empties r->names and r->paths. `items` have
 * given the values. With several references, it also replaces their combinations in the record, and
 * overwrites r->name. */
struct erasure_place *record_add_place(struct recorder *r, const struct subject_site *site,
                                       const json_t *items, struct erasure_fields *match);
/* Appends to s->recorded a copy of `place` that keeps its items, and only gives identifiers. */
void record_add_giver(struct recorder *r, struct erasure_place place, struct erasure_fields *gives);

/* ---- record_people.c ---- */

/* The fields that the site compares with identities. */
struct erasure_fields *record_list_identities(struct recorder *r, const struct subject_site *site);
/* For the place of a lookup that finds people by an identity. Sets place->agrees to the identities
 * that tell the person from another with the same value, and may add a place that gives them. Adds
 * the people's values to the record's `shared`, `bound` or `identifiers`, and may add to r->gives
 * and r->shares. */
void record_add_identities(struct recorder *r, const struct subject_site *site,
                           const struct dr_subject_lookup *l, struct erasure_place *place);
/* Adds to record.bound what tells the people's live items from later ones with the same keys. */
void record_bind_live_items(struct recorder *r, const struct subject_site *site);
/* For a `place` that finds the items of `source` by the identity in `t`. Adds places by which those
 * items lead to the keys of people who have none. Their values of that identity become an
 * identifier of the record. */
void record_add_leads(struct recorder *r, const struct subject_site *source,
                      const struct dr_subject_term *t, const struct erasure_place *place);
/* For a `place` that finds the site's people by their key. Adds a copy that finds them by the keys
 * from record_add_leads. */
void record_add_accounts(struct recorder *r, const struct subject_site *site,
                         struct erasure_place place);

/* Whether the site is a part of items that belong to other people: a mention, or an element. */
static inline bool record_is_in_others_item(const struct subject_site *site)
{
    return site->is_mention || site->place->elements != nullptr;
}
