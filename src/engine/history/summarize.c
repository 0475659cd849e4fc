/* SPDX-License-Identifier: Apache-2.0 */
/* Makes and stores the summaries of ended operations (engine/queue/summaries.h). Any thread. */
#include "engine/history/history_private.h"
#include "engine/operation/literals.h"
#include "engine/queue/history.h"

constexpr size_t BLOCK_BYTES = 65536;

/* The summaries of one page, for one transaction. */
struct summaries {
    struct dr_arena *arena;
    struct dr_summary summary[DR_ID_LIST_MAX];
    uint32_t count;
};

static void dr_auto_summaries(struct summaries *b)
{
    for (uint32_t i = 0; i < b->count; i++) {
        json_decref(b->summary[i].figures);
    }
    dr_arena_destroy(b->arena);
}

/* A restore raises the count of what is back without changing the operation's stamp. */
static bool may_still_change(const struct dr_op *op)
{
    const bool is_being_restored = op->needed_by != 0 && op->needed_by != op->parent_id;
    return op->ended_at == 0 || is_being_restored;
}

static enum dr_code make_summary(struct dr_history_page *page, const struct dr_op *op,
                                 struct dr_arena *arena, struct dr_summary *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *figures = nullptr;
    *out = (struct dr_summary){.op_id = op->id,
                               .stamp = op->stamp,
                               .started_at = history_first_at(op),
                               .ended_at = op->ended_at};
    DR_TRY(history_add_tallies(page, op, arena, out, err));
    DR_TRY(history_add_terms(page, op, arena, out, err));
    DR_TRY(history_figures_of(page, op, &figures, err));
    out->figures = json_incref(figures);
    return DR_OK;
}

/* One operation that cannot be read, for example because of a file's permissions, must not hold up
 * the others. It stays unsummarized, and is not pruned. */
static enum dr_code add_op(void *summaries, struct dr_history_page *page, const struct dr_op *op,
                           struct dr_err *err)
{
    struct summaries *b = summaries;
    if (op->is_summarized || may_still_change(op)) {
        return DR_OK;
    }
    const enum dr_code rc = make_summary(page, op, b->arena, &b->summary[b->count], err);
    if (rc == DR_OK) {
        b->count++;
    }
    if (rc == DR_OK || dr_code_retry(rc) != DR_RETRY_NEVER) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code summarize_page(struct dr_history_page *page, struct dr_err *err)
{
    DR_AUTO(summaries) struct summaries b = {.arena = dr_arena_create(BLOCK_BYTES)};
    DR_TRY(history_visit_page(page, add_op, &b, err));
    return b.count > 0 ? dr_queue_store_summaries(page->queue, b.summary, b.count, err) : DR_OK;
}

static enum dr_code summarize_set(struct dr_queue *q, struct dr_id_set *ids,
                                  const struct dr_catch_up *c, struct dr_err *err)
{
    const uint64_t total = dr_id_set_size(ids);
    int64_t before = INT64_MAX;
    for (uint64_t done = 0; done < total;) {
        DR_AUTO(history_page) struct dr_history_page page = {.queue = q};
        dr_id_set_page(ids, before, &page.ids);
        DR_TRY(summarize_page(&page, err));
        before = page.ids.id[page.ids.count - 1];
        done += page.ids.count;
        if (c->progress != nullptr) {
            c->progress(c->arg, done, total);
        }
    }
    return DR_OK;
}

enum dr_code dr_history_catch_up(struct dr_queue *q, struct dr_catch_up *c, struct dr_err *err)
{
    const struct dr_op_range range = {DR_OPS_TO_SUMMARIZE, INT64_MAX, c->max};
    DR_AUTO(id_set) struct dr_id_set ids = {};
    DR_TRY(dr_queue_find_ops(q, range, &ids, err));
    c->has_more = dr_id_set_size(&ids) == (uint64_t)c->max;
    return summarize_set(q, &ids, c, err);
}

void dr_history_summarize(struct dr_queue *q, int64_t op_id)
{
    const struct dr_id_list own = {.count = 1, .id = {op_id}};
    struct dr_err ignored = {};
    DR_AUTO(id_set) struct dr_id_set family = {};
    dr_id_set_add(&family, op_id);
    if (dr_queue_find_children(q, &own, &family, &ignored) == DR_OK) {
        (void)summarize_set(q, &family, &(struct dr_catch_up){}, &ignored);
    }
}

/* A full disk may have no room for summaries until the operations that have one are gone. */
enum dr_code dr_history_prune(struct dr_queue *q, struct dr_retention *r, struct dr_err *err)
{
    struct dr_catch_up all = {.max = INT64_MAX};
    const enum dr_code rc = r->is_dry_run ? DR_OK : dr_history_catch_up(q, &all, err);
    DR_TRY(rc == DR_FULL ? DR_OK : rc);
    const enum dr_code hidden = r->is_dry_run ? DR_OK : dr_literals_expire_for(q, r, err);
    DR_TRY(hidden == DR_FULL ? DR_OK : hidden); /* removing records must still make room */
    dr_err_clear(err);
    return dr_queue_retain(q, r, err);
}
