/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a description selects: which values and which buckets of time. Generating keys and
 * matching scanned keys both work from the result, so the two cannot disagree. Pure. */
#include <string.h>

#include "jobs/redis/stats/keyseq_private.h"

static bool has_dimension(const struct keyseq_section *sec, uint32_t list)
{
    for (uint32_t i = 0; i < sec->dim_count; i++) {
        if (sec->dim[i] == list) {
            return true;
        }
    }
    return false;
}

static bool is_total(const struct keyseq_section *sec)
{
    return !has_dimension(sec, LIST_APPLICATION) && !has_dimension(sec, LIST_USER);
}

static bool is_used(const struct dr_keyseq *s, uint32_t list)
{
    for (uint32_t i = 0; i < s->section_count; i++) {
        if (has_dimension(&s->section[i], list)) {
            return true;
        }
    }
    return false;
}

static bool is_open(const struct dr_keyseq *s, uint32_t list)
{
    if (list == LIST_SERVICE) {
        return s->takes_all_services;
    }
    if (s->version == 1) {
        return list >= LIST_OF_LAYOUT || s->list[list].count == 0;
    }
    if (list == LIST_APPLICATION || list == LIST_USER) {
        return s->list[LIST_APPLICATION].count == 0 && s->list[LIST_USER].count == 0;
    }
    return list == LIST_METRIC && s->list[list].count == 0;
}

static void select_buckets(struct dr_keyseq *s, enum dr_period p)
{
    int64_t first = dr_keyseq_period_number(p, s->from);
    int64_t upto = dr_keyseq_period_number(p, s->to) + 1;
    if (!s->takes_overlapping) {
        /* Leave out the buckets that hold the second before or after the period. The one bucket
         * of eternity holds both. */
        first = dr_keyseq_period_number(p, s->from - 1) + 1;
        upto = dr_keyseq_period_number(p, s->to + 1);
    }
    s->first[p] = first;
    s->periods[p] = upto > first ? (uint64_t)(upto - first) : 0;
}

void dr_keyseq_set_scope(struct dr_keyseq *s)
{
    for (uint32_t i = 0; i < s->list_count; i++) {
        s->list[i].is_open = is_open(s, i);
    }
    for (uint32_t i = 0; i < s->section_count; i++) {
        s->section[i].is_left_out = !s->takes_totals && is_total(&s->section[i]);
    }
    for (unsigned p = 0; s->has_period && p < KEYSEQ_PERIODS; p++) {
        select_buckets(s, (enum dr_period)p);
    }
}

enum dr_keyseq_extent dr_keyseq_extent(const struct dr_keyseq *s, const char *dimension)
{
    for (uint32_t i = 0; i < s->list_count; i++) {
        const struct keyseq_list *l = &s->list[i];
        if (strcmp(l->dim, dimension) != 0 || !is_used(s, i)) {
            continue;
        }
        if (l->is_open) {
            return DR_KEYSEQ_ALL;
        }
        return l->count > 0 ? DR_KEYSEQ_LISTED : DR_KEYSEQ_NONE;
    }
    return DR_KEYSEQ_UNUSED;
}

bool dr_keyseq_is_complete(const struct dr_keyseq *s)
{
    for (uint32_t i = 0; i < s->list_count; i++) {
        if (s->list[i].is_open && is_used(s, i)) {
            return false;
        }
    }
    return s->has_period;
}

bool dr_keyseq_has_service_totals(const struct dr_keyseq *s)
{
    for (uint32_t i = 0; i < s->section_count; i++) {
        const struct keyseq_section *sec = &s->section[i];
        if (is_total(sec) && !sec->is_left_out) {
            return true;
        }
    }
    return false;
}

bool dr_keyseq_has_buckets(const struct dr_keyseq *s)
{
    for (uint32_t i = 0; i < s->section_count; i++) {
        if (s->section[i].per_stem > 0) {
            return true;
        }
    }
    return !s->has_period;
}
