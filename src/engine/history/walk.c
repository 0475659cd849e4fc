/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the operations that match a filter: those whose terms fit, and those that have no summary
 * yet. Any thread. */
#include "engine/history/history_private.h"
#include "engine/queue/history.h"

constexpr int RECENT_OPS = 4096;
constexpr int FIRST_PAGE_OPS = 64;

struct candidates {
    struct dr_id_set ids;
    bool is_narrowed; /* otherwise, all operations are candidates */
};

static void dr_auto_candidates(struct candidates *c)
{
    dr_id_set_fini(&c->ids);
}

/* The unsummarized ones are read first, because they may get their terms meanwhile. */
static enum dr_code find_candidates(struct dr_queue *q, const struct history_search *search,
                                    struct candidates *out, struct dr_err *err)
{
    DR_AUTO(id_set) struct dr_id_set unsummarized = {};
    if (!search->needs_archive && !dr_history_is_filtered(search->filter)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_find_ops(q, DR_WHOLE_CLASS(DR_OPS_UNSUMMARIZED), &unsummarized, err));
    DR_TRY(history_find_by_terms(q, search, &out->ids, &out->is_narrowed, err));
    dr_id_set_add_all(&out->ids, &unsummarized);
    return DR_OK;
}

enum dr_code dr_history_candidates(struct dr_queue *q, const struct dr_op_filter *f,
                                   struct dr_id_set *out, struct dr_err *err)
{
    DR_AUTO(candidates) struct candidates c = {};
    DR_TRY(find_candidates(q, &(struct history_search){.filter = f}, &c, err));
    dr_id_set_add_all(out, &c.ids);
    return c.is_narrowed ? DR_OK : dr_queue_find_ops(q, DR_WHOLE_CLASS(DR_OPS_ALL), out, err);
}

static enum dr_code visit_if_matching(void *walk, struct dr_history_page *page,
                                      const struct dr_op *op, struct dr_err *err)
{
    struct dr_history_walk *w = walk;
    bool is_match = false;
    if (w->is_over) {
        return DR_OK;
    }
    w->before = op->id;
    DR_TRY(history_matches(page, w->filter, op, &is_match, err));
    if (!is_match) {
        return DR_OK;
    }
    w->page = page;
    const enum dr_code rc = w->each(w, op, err);
    w->page = nullptr;
    return rc;
}

static void drop_below(struct dr_id_list *ids, int64_t from_id)
{
    while (ids->count > 0 && ids->id[ids->count - 1] < from_id) {
        ids->count--;
    }
}

/* Walks the ids from `from_id` up to `before`, downwards. Pages grow, since most walks are short.
 */
static enum dr_code walk_range(struct dr_queue *q, struct dr_history_walk *w, int64_t from_id,
                               int64_t before, struct dr_err *err)
{
    const struct history_search search = {w->filter, w->needs_archive, from_id};
    struct dr_op_range range = {DR_OPS_ALL, before, FIRST_PAGE_OPS};
    DR_AUTO(candidates) struct candidates c = {};
    DR_TRY(find_candidates(q, &search, &c, err));
    while (!w->is_over) {
        DR_AUTO(history_page) struct dr_history_page page = {.queue = q};
        if (c.is_narrowed) {
            dr_id_set_page(&c.ids, range.before, &page.ids);
            if (page.ids.count > range.max) {
                page.ids.count = (uint32_t)range.max;
            }
        } else {
            DR_TRY(dr_queue_find_page(q, range, &page.ids, err));
        }
        drop_below(&page.ids, from_id);
        DR_TRY(history_visit_page(&page, visit_if_matching, w, err));
        if (page.ids.count < range.max) {
            break;
        }
        range.before = page.ids.id[page.ids.count - 1];
        if (2 * range.max <= DR_ID_LIST_MAX) {
            range.max *= 2;
        }
    }
    return DR_OK;
}

/* Most walks end soon, so the terms of the recent operations are read first. */
enum dr_code dr_history_each(struct dr_queue *q, struct dr_history_walk *w, struct dr_err *err)
{
    const int64_t before = w->before != 0 ? w->before : INT64_MAX;
    struct dr_id_list newest;
    DR_TRY(dr_queue_find_page(q, (struct dr_op_range){DR_OPS_ALL, before, 1}, &newest, err));
    if (newest.count == 0) {
        return DR_OK;
    }
    const int64_t recent_from = newest.id[0] > RECENT_OPS ? newest.id[0] - RECENT_OPS : 0;
    DR_TRY(walk_range(q, w, recent_from, before, err));
    if (w->is_over || recent_from == 0) {
        return DR_OK;
    }
    return walk_range(q, w, 0, recent_from, err);
}
