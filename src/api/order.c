/* SPDX-License-Identifier: Apache-2.0 */
/* Sorts the operations that match a filter. No index has these orders, so it reads every match, and
 * keeps only those that may be on the page or before it. Runs in the connection's thread. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/order_private.h"
#include "base/array.h"
#include "base/mem.h"
#include "engine/operation/show.h"

struct entry {
    int64_t id, number;
    char *text;
    bool is_descending;
};

struct ranking {
    struct dr_queue *queue;
    const struct dr_api_order *order;
    dr_wall_ms now;
    struct entry *entry;
    size_t count, room;
    size_t wanted;
};

enum dr_code dr_api_order_read(const struct dr_call *c, struct dr_api_order *order,
                               struct dr_err *err)
{
    static const char *const names[] = {[SORT_ID] = "id",           [SORT_TARGET] = "target",
                                        [SORT_STATUS] = "status",   [SORT_ITEMS] = "items",
                                        [SORT_STARTED] = "started", [SORT_DURATION] = "duration"};
    const char *text = dr_call_query(c, "sort");
    if (text == nullptr) {
        return DR_OK;
    }
    order->is_descending = text[0] == '-';
    for (size_t key = SORT_ID; key < sizeof names / sizeof names[0]; key++) {
        if (strcmp(names[key], text + order->is_descending) == 0) {
            order->key = (enum dr_api_sort_key)key;
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT,
                   "query.sort: must be id, target, status, items, started or duration, with a "
                   "minus sign in front for the largest first");
}

static int64_t duration_ms(const struct dr_op *op, dr_wall_ms now)
{
    const dr_wall_ms end = op->ended_at != 0 ? op->ended_at : now;
    return op->started_at != 0 ? end - op->started_at : 0;
}

static struct entry make_entry(const struct ranking *r, const struct dr_op *op)
{
    struct entry e = {.id = op->id, .is_descending = r->order->is_descending};
    switch (r->order->key) {
    case SORT_NONE:
    case SORT_ID:
        e.number = op->id;
        break;
    case SORT_TARGET:
        e.text = dr_strdup(op->target);
        break;
    case SORT_STATUS:
        e.text = dr_strdup(dr_show_status(r->queue, op));
        break;
    case SORT_ITEMS:
        e.number = (int64_t)op->items_done;
        break;
    case SORT_STARTED:
        e.number = op->started_at != 0 ? op->started_at : INT64_MAX;
        break;
    case SORT_DURATION:
        e.number = duration_ms(op, r->now);
        break;
    }
    return e;
}

/* Of two equal ones, the newer comes first. */
static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a;
    const struct entry *y = b;
    const int order = x->text != nullptr ? strcasecmp(x->text, y->text)
                                         : (x->number > y->number) - (x->number < y->number);
    if (order == 0) {
        return (x->id < y->id) - (x->id > y->id);
    }
    return x->is_descending ? -order : order;
}

static void drop_from(struct ranking *r, size_t count)
{
    while (r->count > count) {
        dr_free(r->entry[--r->count].text);
    }
}

static void sort_and_trim(struct ranking *r)
{
    if (r->count > 0) {
        qsort(r->entry, r->count, sizeof *r->entry, compare_entries);
    }
    drop_from(r, r->wanted);
}

static void dr_auto_ranking(struct ranking *r)
{
    drop_from(r, 0);
    dr_free(r->entry);
}

static enum dr_code add_op(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err)
{
    struct ranking *r = w->arg;
    if (r->order->leaves_out_parts && op->parent_id != 0) {
        return DR_OK;
    }
    DR_ARRAY_GROW(r->entry, r->count, r->room);
    r->entry[r->count++] = make_entry(r, op);
    if (r->count == 2 * r->wanted) {
        sort_and_trim(r);
    }
    return DR_OK;
}

enum dr_code dr_api_order_find(struct dr_queue *q, const struct dr_op_filter *filter,
                               const struct dr_api_order *order, struct dr_op_ids *out,
                               struct dr_err *err)
{
    DR_AUTO(ranking)
    struct ranking r = {.queue = q,
                        .order = order,
                        .now = dr_wall_now(),
                        .wanted = (size_t)order->offset + DR_WATCH_OPS};
    struct dr_history_walk w = {.filter = filter, .each = add_op, .arg = &r};
    DR_TRY(dr_history_each(q, &w, err));
    sort_and_trim(&r);
    out->count = 0;
    for (size_t i = (size_t)order->offset; i < r.count; i++) {
        out->id[out->count++] = r.entry[i].id;
    }
    return DR_OK;
}
