/* SPDX-License-Identifier: Apache-2.0 */
/* The counts of operations, steps, items and archives in the queue, for metrics and the overview.
 * Any thread. */
#include <stdio.h>

#include "engine/history/history_private.h"

constexpr size_t NAME_BYTES = 48;

/* Calls `visit` for each figure, with the name under which it is stored. */
static void each_figure(struct dr_history_figures *f, json_t *stored,
                        void (*visit)(json_t *stored, const char *name, uint64_t *figure))
{
    char name[NAME_BYTES];
    for (int i = 0; i < DR_O_COUNT; i++) {
        (void)snprintf(name, sizeof name, "ops %s", dr_op_status_name((enum dr_op_status)i));
        visit(stored, name, &f->ops[i]);
    }
    for (uint32_t i = 0; i < DR_S_COUNT; i++) {
        (void)snprintf(name, sizeof name, "steps %s", dr_step_status_name((enum dr_step_status)i));
        visit(stored, name, &f->steps[i]);
    }
    visit(stored, "estimated", &f->estimated);
    visit(stored, "done", &f->done);
    visit(stored, "undone", &f->undone);
    visit(stored, "conflicts", &f->conflicts);
    visit(stored, "misfits", &f->misfits);
    visit(stored, "damaged", &f->damaged);
    visit(stored, "archives", &f->archives);
    visit(stored, "archive_bytes", &f->archive_bytes);
}

static void write_figure(json_t *stored, const char *name, uint64_t *figure)
{
    if (*figure != 0) {
        (void)json_object_set_new(stored, name, json_integer((json_int_t)*figure));
    }
}

static void read_figure(json_t *stored, const char *name, uint64_t *figure)
{
    *figure = dr_json_get_count(stored, name);
}

static void count_items(const struct dr_op *op, struct dr_history_figures *f)
{
    if (op->source_op != 0) { /* a restore puts items back */
        f->undone = op->items_done;
    } else {
        f->estimated = op->items_estimated;
        f->done = op->items_done;
        f->undone = op->items_undone;
    }
    f->conflicts = op->items_conflict;
    f->misfits = op->items_misfit;
    f->damaged = op->items_damaged;
}

enum dr_code history_figures_of(struct dr_history_page *page, const struct dr_op *op, json_t **out,
                                struct dr_err *err)
{
    struct dr_history_figures f = {};
    *out = json_object();
    f.ops[op->status] = 1;
    for (uint32_t i = 0; i < DR_S_COUNT; i++) {
        f.steps[i] = op->count[i];
    }
    if (!op->has_children) { /* whose items it only adds up */
        count_items(op, &f);
    }
    if (op->archive_until != 0 && !op->is_archive_expired) {
        const json_t *facts = nullptr;
        DR_TRY(history_read(page, HISTORY_FACTS, op->id, &facts, err));
        f.archive_bytes = dr_json_get_count(facts, "archive_bytes");
        f.archives = f.archive_bytes > 0;
    }
    each_figure(&f, *out, write_figure);
    return DR_OK;
}

static enum dr_code add_op(void *sums, struct dr_history_page *page, const struct dr_op *op,
                           struct dr_err *err)
{
    DR_AUTO(json) json_t *figures = nullptr;
    DR_TRY(history_figures_of(page, op, &figures, err));
    dr_figures_add(sums, figures, 1);
    return DR_OK;
}

enum dr_code dr_history_figures(struct dr_queue *q, struct dr_history_figures *out,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *sums = json_object();
    DR_AUTO(id_set) struct dr_id_set unsummarized = {};
    DR_TRY(dr_queue_figures(q, sums, &unsummarized, err));
    DR_TRY(history_visit_set(q, &unsummarized, add_op, sums, err));
    each_figure(out, sums, read_figure);
    return DR_OK;
}
