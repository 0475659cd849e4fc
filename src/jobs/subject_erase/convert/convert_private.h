/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the converter share. */
#pragma once

#include "jobs/subject_erase/walk/search.h"

struct converter {
    struct subject_search *search; /* of the old map, for nobody; it also keeps the first failure */
    enum dr_subject_purpose purpose;
    bool is_unread;           /* no person reads the result before it is used */
    struct dr_set remainders; /* the indexes of those sites; see follow.c */
    json_t *links; /* by convert_link_key: {"url", "link", "meaning", "to", "shared", "comment"} */
};

/* ---- roles.c ---- */

enum convert_role { CONVERT_NO_ROLE, CONVERT_OWNER, CONVERT_MENTION };
/* What the map says of the reference. */
enum convert_role convert_role_given(const struct subject_search *s,
                                     const struct subject_reference *r);
/* A subject_owning. */
bool convert_role_owns(const struct subject_search *s, const struct subject_reference *r);
/* Whether the map says "delete" of the table, and nothing about whose its rows are. They then go
 * with their parent, whoever else has a share in them. Never true of a table of people, or in a map
 * with "owners". */
bool convert_is_plainly_deleted(const struct subject_search *s, const struct dr_sql_table *t);
/* Whether the link leads to the root's table, or to one on the way to it. */
bool convert_leads_back(const struct subject_search *s, const struct subject_link *l,
                        bool is_called_owner);
/* Owner, mention, or none where the map has yet to decide. `listed` is the link's table under the
 * same root, or NULL. DR_INPUT for a map that says both. */
enum dr_subject_meaning convert_guess_meaning(struct subject_search *s,
                                              const struct subject_link *l,
                                              const struct subject_site *listed,
                                              bool is_under_remainder);
/* Whether the site's items are other people's, and its mask only clears references. */
bool convert_only_mentions(const struct subject_search *s, const struct subject_site *site);

/* ---- follow.c ---- */

/* Fills the sites and links of c->search, and c->remainders. Reads only the catalogs, and leaves
 * its connections open. */
void convert_follow(struct converter *c);
bool convert_is_remainder(const struct converter *c, const struct subject_site *site);

/* ---- links.c ---- */

/* Names a link alike in every search, whose arena has the text. */
const char *convert_link_key(struct subject_search *s, const struct subject_link *l);
/* Fills c->links. */
void convert_list_links(struct converter *c);
/* `trial` is a prepared search with the new map. Takes the meaning away from the first link under
 * which it changes rows that the old map left alone, or which an erasure would refuse. Returns
 * whether there is one. */
bool convert_restrict_link(struct converter *c, struct subject_search *trial);
/* The new map's "links", as a new reference. */
json_t *convert_links_json(const struct converter *c, bool has_comments);

/* ---- places.c ---- */

/* The new map's "places", as a new reference. */
json_t *convert_places_json(const struct converter *c);
