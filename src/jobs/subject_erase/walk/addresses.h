/* SPDX-License-Identifier: Apache-2.0 */
/* The further addresses and other identities in the rows that an erasure removes. The search's
 * thread. */
#pragma once

#include "jobs/subject_erase/walk/search.h"

/* Before the rows of an SQL site that is erased are read: has them give the columns that may hold
 * such values, and may set `is_read`. */
void subject_addresses_choose(struct subject_search *s, struct subject_site *site);
/* Notes those among the `fields` of a document in `row`, which is all that the search keeps of it.
 */
void subject_addresses_keep(struct subject_search *s, const struct subject_site *site,
                            const json_t *fields, json_t *row);
/* After the last pass: replaces s->other_addresses by {FOLDED VALUE: NAME OF ITS KIND}. Asks the
 * stores who else has the values. */
void subject_addresses_follow(struct subject_search *s);

/* traces.c: subject_drop_taken_texts, where a row counts only if it has a value in `owner`, unless
 * that is NULL. Values stay if the server cannot tell in time. */
void subject_drop_owned_texts(struct subject_search *s, const struct subject_site *site,
                              const char *field, const char *owner, json_t *folded);
