/* SPDX-License-Identifier: Apache-2.0 */
/* Checks and dispatches the calls between two layouts, and compares layouts for all adapters. */
#include "shard_admin/layout.h"

#include "store/handle.h"

constexpr size_t ARENA_BYTES = 256 * 1024;
constexpr size_t TASK_ARENA_BYTES = 4096;
constexpr int LOG_ENTRIES_MAX = 100000;
constexpr int LATE_ROWS_FACTOR = 2;

static const struct dr_shard_layout_ops *ops_of(const struct dr_shard_layout *layout)
{
    return layout->shard[0].location[0].store->ops->shard->layout;
}

static enum dr_code check_layout(const struct dr_shard_layout *layout, const struct dr_store *model,
                                 struct dr_err *err)
{
    for (uint32_t s = 0; s < layout->shard_count; s++) {
        for (uint32_t i = 0; i < layout->shard[s].count; i++) {
            struct dr_shard_location *p = &layout->shard[s].location[i];
            p->impl = p->store->impl;
            p->shown_url = p->store->shown_url;
            DR_TRY(dr_shard_check_id(p->store, &p->id, err));
            if (p->store->ops->shard != model->ops->shard) {
                return dr_fail(err, DR_INPUT, "%s and %s are not of one kind", model->shown_url,
                               p->store->shown_url);
            }
        }
    }
    return DR_OK;
}

static enum dr_code check_layouts(const struct dr_shard_layout *from,
                                  const struct dr_shard_layout *to, struct dr_err *err)
{
    const struct dr_store *model = from->shard[0].location[0].store;
    DR_TRY(check_layout(from, model, err));
    if (ops_of(from) == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store cannot change a table's layout",
                       model->shown_url);
    }
    return check_layout(to, model, err);
}

bool dr_shard_spread_merges(const struct dr_shard_spread *x)
{
    return x->from->shard_count > 1 && x->from->shard_count != x->to->shard_count;
}

enum dr_code dr_shard_fail_misplaced(const struct dr_shard_spread *x, uint32_t proper_shard,
                                     struct dr_err *err)
{
    return dr_fail(err, DR_CONFLICT,
                   "shard %u has a row that belongs to shard %u by the first column of its primary "
                   "key; the number of shards can only change if that column decides every row's "
                   "shard",
                   x->shard, proper_shard);
}

static enum dr_code wrap_source(const struct dr_shard_spread *x, const char *what, enum dr_code rc,
                                struct dr_err *err)
{
    const struct dr_shard_location *source = x->from->shard[x->shard].location;
    if (rc == DR_EXISTS) {
        dr_wrap(err, "rows of different shards share a value of a unique index");
    }
    if (rc != DR_OK) {
        dr_wrap(err, "%s %s on %s", what, source->id.name, source->store->shown_url);
    }
    return rc;
}

enum dr_code dr_shard_spread(struct dr_shard_spread *x, struct dr_cursor *cursor,
                             struct dr_err *err)
{
    enum dr_code rc = check_layouts(x->from, x->to, err);
    if (rc == DR_OK) {
        rc = wrap_source(x, "copy", ops_of(x->from)->spread(x, cursor, err), err);
    }
    return rc == DR_EXISTS ? DR_CONFLICT : rc;
}

enum dr_code dr_shard_spread_log(struct dr_shard_spread *x, struct dr_err *err)
{
    DR_TRY(check_layouts(x->from, x->to, err));
    return wrap_source(x, "follow", ops_of(x->from)->spread_log(x, err), err);
}

/* ---- comparing ---- */

struct comparison {
    const struct dr_shard_layout *from, *to;
    struct dr_shard_span span;
    uint64_t rows_max; /* of one side, when it is listed */
    uint32_t copy;     /* which copy of each shard of `to` is compared */
};

static const struct dr_shard_location *location_of(const struct dr_shard_layout *layout,
                                                   uint32_t shard, uint32_t copy)
{
    return &layout->shard[shard].location[copy < layout->shard[shard].count ? copy : 0];
}

void dr_shard_sum_add(struct dr_shard_sum *total, struct dr_shard_sum part)
{
    total->rows += part.rows;
    total->hash = part.is_xor ? total->hash ^ part.hash : total->hash + part.hash;
    total->is_xor = part.is_xor;
}

static enum dr_code sum_table(void *arg, struct dr_shard_task *task, struct dr_err *err)
{
    const struct comparison *c = arg;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(TASK_ARENA_BYTES);
    struct dr_shard_span span = c->span;
    span.arena = a;
    return ops_of(c->from)->sum(task->location, &span, &task->sum, err);
}

/* Sums up one copy of `to`, and with the first one also `from`. */
static enum dr_code sum_layouts(struct comparison *c, struct dr_shard_sum *wanted,
                                struct dr_shard_sum *have, struct dr_err *err)
{
    const uint32_t sources = c->copy == 0 ? c->from->shard_count : 0;
    const uint32_t count = sources + c->to->shard_count;
    struct dr_shard_task *task = dr_arena_array(c->span.arena, count, sizeof *task);
    for (uint32_t i = 0; i < count; i++) {
        task[i] = (struct dr_shard_task){
            .location = i < sources ? location_of(c->from, i, 0)
                                    : location_of(c->to, i - sources, c->copy)};
    }
    DR_TRY(dr_shard_run_tasks(task, count, sum_table, c, err));
    for (uint32_t i = 0; i < count; i++) {
        dr_shard_sum_add(i < sources ? wanted : have, task[i].sum);
    }
    return DR_OK;
}

static bool is_same_sum(struct dr_shard_sum a, struct dr_shard_sum b)
{
    return a.rows == b.rows && a.hash == b.hash;
}

/* Whether the target, whose sum is `have`, consists of the source's rows that no log names and of
 * rows with logged keys. Only a yes is final. */
static enum dr_code explain_by_sums(struct comparison *c, struct dr_shard_sum have,
                                    bool *is_logged_out, struct dr_err *err)
{
    const struct dr_shard_layout_ops *ops = ops_of(c->from);
    DR_AUTO(str) struct dr_str keys = {};
    struct dr_shard_sum wanted = {};
    *is_logged_out = false;
    for (uint32_t s = 0; ops->sum_unlogged != nullptr && s < c->from->shard_count; s++) {
        const enum dr_code rc =
            ops->sum_unlogged(location_of(c->from, s, 0), &c->span, &wanted, &keys, err);
        if (rc == DR_UNSUPPORTED) {
            dr_err_clear(err);
            return DR_OK;
        }
        DR_TRY(rc);
    }
    for (uint32_t s = 0; keys.len > 0 && s < c->to->shard_count; s++) {
        DR_TRY(ops->sum_keys(location_of(c->to, s, c->copy), &c->span, &keys, &wanted, err));
    }
    *is_logged_out = keys.len > 0 && is_same_sum(wanted, have);
    return DR_OK;
}

/* The sides are the source, the target and the source's logs. */
static enum dr_code list_side(void *arg, uint32_t side, struct dr_shard_rows *out,
                              struct dr_err *err)
{
    struct comparison *c = arg;
    const struct dr_shard_layout *layout = side == 1 ? c->to : c->from;
    const uint64_t rows_max = side == 2 ? LOG_ENTRIES_MAX : c->rows_max + 1;
    for (uint32_t s = 0; s < layout->shard_count && out->count < rows_max; s++) {
        DR_TRY(ops_of(layout)->list(location_of(layout, s, side == 1 ? c->copy : 0), &c->span,
                                    side == 2, rows_max - out->count, out, err));
    }
    return DR_OK;
}

static uint32_t most_copies(const struct dr_shard_layout *layout)
{
    uint32_t most = 0;
    for (uint32_t s = 0; s < layout->shard_count; s++) {
        most = layout->shard[s].count > most ? layout->shard[s].count : most;
    }
    return most;
}

static enum dr_code compare_span(struct comparison *c, struct dr_shard_compared *out,
                                 struct dr_err *err)
{
    struct dr_shard_sum wanted = {};
    for (c->copy = 0; c->copy < most_copies(c->to); c->copy++) {
        struct dr_shard_sum have = {};
        DR_TRY(sum_layouts(c, &wanted, &have, err));
        out->rows = wanted.rows;
        c->rows_max = wanted.rows * LATE_ROWS_FACTOR + LOG_ENTRIES_MAX;
        if (is_same_sum(wanted, have)) {
            continue;
        }
        out->is_different = true;
        DR_TRY(explain_by_sums(c, have, &out->is_logged, err));
        if (!out->is_logged) {
            DR_TRY(dr_shard_rows_are_late(list_side, c, 1, c->rows_max, c->span.arena,
                                          &out->is_logged, err));
        }
        if (!out->is_logged) {
            break;
        }
    }
    return DR_OK;
}

static void name_span(const struct comparison *c, struct dr_shard_compared *out)
{
    struct dr_str after = {};
    struct dr_str upto = {};
    ops_of(c->from)->print(&c->span.after, &after);
    ops_of(c->from)->print(&c->span.upto, &upto);
    dr_shard_name_range(&after, &upto, out);
}

enum dr_code dr_shard_compare_layouts(const struct dr_shard_layout *from,
                                      const struct dr_shard_layout *to, uint64_t rows_max,
                                      struct dr_cursor *cursor, struct dr_shard_compared *out,
                                      struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BYTES);
    struct comparison c = {.from = from, .to = to, .span = {.after = *cursor, .arena = a}};
    *out = (struct dr_shard_compared){};
    DR_TRY(check_layouts(from, to, err));
    for (uint32_t s = 0; s < from->shard_count; s++) {
        DR_TRY(ops_of(from)->narrow(location_of(from, s, 0), &c.span, rows_max, err));
    }
    DR_TRY(compare_span(&c, out, err));
    out->is_end = c.span.upto.len == 0;
    name_span(&c, out);
    if (!out->is_end && (!out->is_different || out->is_logged)) {
        *cursor = c.span.upto;
    }
    return DR_OK;
}
