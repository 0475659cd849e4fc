/* SPDX-License-Identifier: Apache-2.0 */
/* Counts each masked or kept row once, however many links and places lead to it. Pure.
 *
 * A row counts for the first site that has it, in this order: those that delete it, mask it, keep
 * it, or only clear a mention in it. Masks come in the order of their steps, since the first one
 * does the work. steps.c deals with the rows that several sites delete. */
#include "jobs/subject_erase/steps_private.h"

/* Of one table. */
struct tally {
    struct dr_set counted, masked; /* ids */
    uint64_t estimated;            /* by the steps that mask */
};

struct counter {
    const struct subject_search *search;
    struct tally *tally; /* by the index of a table */
    bool *is_done;       /* by the index of a site */
};

static struct tally *tally_of(const struct counter *c, const struct subject_site *site)
{
    return &c->tally[subject_table_index(c->search, site->table)];
}

/* Blocked rows are counted apart. Nothing says which rows a hold keeps, so such a site keeps all.
 */
static void count_site(const struct counter *c, struct subject_site *site)
{
    if (site->table == nullptr || c->is_done[site->index]) {
        return;
    }
    c->is_done[site->index] = true;
    struct tally *tally = tally_of(c, site);
    for (size_t n = 0, bytes = 0; n < site->seen.ids.count; n++) {
        const char *id = dr_set_key(&site->seen.ids, n, &bytes);
        if (site->action == DR_SUBJECT_MASK) {
            (void)dr_set_add(&tally->masked, id, bytes);
        }
        if (site->held > 0 || subject_is_blocked(c->search, site, n)) {
            continue;
        }
        const bool is_new = dr_set_add(&tally->counted, id, bytes);
        site->counted_elsewhere += !is_new && site->action != DR_SUBJECT_DELETE;
    }
}

static void count_action(const struct counter *c, enum dr_subject_action action)
{
    for (size_t i = 0; i < c->search->site_count; i++) {
        struct subject_site *site = c->search->site[i];
        if (site->action == action && !site->is_mention) {
            count_site(c, site);
        }
    }
}

static bool masks_rows(const struct subject_step *step)
{
    return step->site->table != nullptr && step->site->action == DR_SUBJECT_MASK;
}

static void count_masks(const struct counter *c, const struct subject_erasure *e,
                        bool takes_mentions)
{
    for (size_t i = 0; i < e->step_count; i++) {
        if (masks_rows(&e->step[i]) && e->step[i].site->is_mention == takes_mentions) {
            count_site(c, c->search->site[e->step[i].site->index]);
        }
    }
}

/* Each job was planned as if it ran alone. The later steps lose what exceeds their table's rows. */
static void limit_estimates(const struct counter *c, struct subject_erasure *e)
{
    for (size_t i = 0; i < e->step_count; i++) {
        struct subject_step *step = &e->step[i];
        struct tally *tally = masks_rows(step) ? tally_of(c, step->site) : nullptr;
        if (tally == nullptr || tally->masked.count == 0) {
            continue;
        }
        const uint64_t rest = tally->masked.count - tally->estimated;
        if (step->estimated > rest) {
            step->estimated = rest;
        }
        tally->estimated += step->estimated;
    }
}

void subject_count_once(struct subject_erasure *e)
{
    const struct subject_search *s = &e->search;
    const struct counter c = {.search = s,
                              .tally = dr_calloc(s->table_count + 1, sizeof *c.tally),
                              .is_done = dr_calloc(s->site_count + 1, sizeof *c.is_done)};
    count_action(&c, DR_SUBJECT_DELETE);
    count_masks(&c, e, false);
    count_action(&c, DR_SUBJECT_KEEP);
    count_masks(&c, e, true);
    limit_estimates(&c, e);
    e->cleared -= s->cleared_again < e->cleared ? s->cleared_again : 0;
    for (size_t i = 0; i < s->table_count; i++) {
        dr_set_fini(&c.tally[i].counted);
        dr_set_fini(&c.tally[i].masked);
    }
    dr_free(c.tally);
    dr_free(c.is_done);
}
