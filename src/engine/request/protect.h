/* SPDX-License-Identifier: Apache-2.0 */
/* The entries of "protect", and which of them protect nothing. Any thread. */
#pragma once

#include "engine/request/request.h"

/* The patterns as an array: entries are split at commas, and trimmed. Pure. */
json_t *dr_protect_patterns(const struct dr_protect *protect);
bool dr_protect_matches(const char *pattern, const char *name);
/* Appends each name by which a table can be protected. `catalog` is PostgreSQL's database, or NULL;
 * `table` may be NULL. Pure. */
void dr_protect_add_names(json_t *names, const char *catalog, const char *database,
                          const char *table);
/* The same for all that a job changes. */
json_t *dr_protect_names(const struct dr_request *r, const char *catalog);
DR_MUST enum dr_code dr_protect_guard(const struct dr_protect *protect, const json_t *names,
                                      struct dr_err *err);

/* ---- protect_check.c; these block for the stores ---- */

/* After the survey: guards by the database that the URL has really led to, and warns of patterns
 * that match nothing. */
DR_MUST enum dr_code dr_protect_check_job(struct dr_request *r, const struct dr_protect *protect,
                                          struct dr_err *err);
/* The patterns that match nothing in the configuration's stores. The array is empty if none of
 * those can list its names, or one does not answer. */
json_t *dr_protect_find_unmatched(const struct dr_protect *protect);
