/* SPDX-License-Identifier: Apache-2.0 */
/* The names that today's tables and columns have in older archives and cold tiers. */
#pragma once

#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/search.h"

/* Fills a->former and a->unclear. Needs the connections, and s->recorded with `record`. */
void subject_former_find(struct subject_search *s, struct subject_archives *a,
                         const struct dr_erasure_record *record);
/* Appends to s->recorded a copy of each place for each set of names that its table has had. */
void subject_former_add_places(struct subject_search *s, const struct subject_archives *a);
/* After the last pass. What is unclear goes to s->unsearched, and in a tier it needs a decision. */
void subject_former_report(struct subject_search *s, const struct subject_archives *a);
