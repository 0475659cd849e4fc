/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the identifiers of a request name one person. The search's thread. */
#pragma once

#include "jobs/subject_erase/walk/search.h"

#define SUBJECT_PARTIAL_MATCH                                                                      \
    "partial-match" /* the decision that it is one person all the same                             \
                     */

/* Before the rows are read: has them give the columns that are named like an identity. */
void subject_contradictions_prepare(struct subject_search *s, const struct subject_site *site);
/* Whether the own item of the person at that position has the identity, but not with the value
 * `given`. May mark s->is_found. */
bool subject_item_contradicts(struct subject_search *s, const struct subject_site *site,
                              size_t person, const char *identity, const char *given);
/* Whether a same_person link or an archive shows that `line`'s value of the identity is a second or
 * former one of that item. Searches the stores again, and reads archives. */
bool subject_is_former_value(struct subject_search *s, const struct subject_site *site,
                             size_t person, const json_t *line, const char *identity);
/* For a search that has no plan to guard it: fails with DR_REFUSED if it may have found somebody
 * else, unless `request`, which may be NULL, has the decision under "accept". */
void subject_guard_people(struct subject_search *s, const json_t *request);
