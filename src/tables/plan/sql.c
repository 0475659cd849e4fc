/* SPDX-License-Identifier: Apache-2.0 */
/* How shards of SQL tables are made, moved and dropped: the steps, each with its rollback command.
 *
 *   create      0 reserve   1 a table per shard and holder              2 ready
 *   rebalance   0 begin     1 per shard that moves, one after another:   2 hold the sources
 *                             ensure, capture, copy, follow, verify,     3 drop them: no return
 *                             cut over                                   4 end
 *   drop        0 mark      1 rename out of use   2 hold   3 drop: no return   4 remove
 *
 * Moves that touch the same node follow each other, so that few shards are open at a time; moves
 * between other nodes run beside them. The undo of what a move set up waits for the undo of its cut
 * over. */
#include <inttypes.h>

#include "tables/plan/plan_private.h"

enum { STAGE_WORK = 1, STAGE_GRACE_PERIOD, STAGE_RETIRE, STAGE_END };
constexpr int STAGE_READY = STAGE_GRACE_PERIOD;
constexpr int LEFT_MAX = 1000;

/* A new table may hold rows by the time its creation is rolled back: then it stays. */
static struct dr_plan_step ensure_step(struct table_plan_planner *p, uint32_t shard, uint32_t node)
{
    const char *name = p->node[node].name;
    return table_plan_step(
        STAGE_WORK, name,
        table_plan_command(p, shard, .verb = DR_TC_ENSURE, .columns = p->columns,
                           .extra = p->extra),
        table_plan_command(p, shard, .verb = DR_TC_DROP,
                           .is_only_empty = p->job->what == DR_TABLE_CREATE),
        table_plan_text(p, "make %s on %s", table_plan_shard_name(p, shard), name));
}

/* Drops what one node has of a shard, with its rows. */
static const char *drop_command(struct table_plan_planner *p, uint32_t shard, uint32_t node)
{
    return table_plan_command(p, shard, .verb = DR_TC_RETIRE,
                              .drop = table_plan_names(p, &node, 1));
}

/* `after` is a step of the same stage to wait for and to be undone before, or 0. */
static void add_fronts(struct table_plan_planner *p, uint32_t stage, int64_t after)
{
    for (uint32_t n = p->node_count - p->front_count; n < p->node_count; n++) {
        const char *name = p->node[n].name;
        if (!p->node[n].is_new) {
            continue;
        }
        int64_t step = table_plan_add_after(
            p, after,
            table_plan_step(stage, name,
                            table_plan_command(p, TABLE_PLAN_WHOLE, .verb = DR_TC_FRONT),
                            table_plan_command(p, TABLE_PLAN_WHOLE, .verb = DR_TC_UNFRONT),
                            table_plan_text(p, "make %s on %s", p->table, name)));
        if (after != 0) {
            dr_plan_undo_after(p->plan, after, step);
        }
        after = step;
    }
}

static void drop_fronts(struct table_plan_planner *p)
{
    for (uint32_t n = p->node_count - p->front_count; n < p->node_count; n++) {
        if (p->node[n].is_leaving || p->job->what == DR_TABLE_DROP) {
            table_plan_add_command(p, STAGE_RETIRE, p->node[n].name,
                                   table_plan_command(p, TABLE_PLAN_WHOLE, .verb = DR_TC_UNFRONT),
                                   nullptr,
                                   table_plan_text(p, "drop %s on %s", p->table, p->node[n].name));
        }
    }
}

static enum dr_code plan_create(struct table_plan_planner *p, struct dr_err *err)
{
    table_plan_add_first(p);
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        for (uint32_t i = 0; i < p->to.count[s]; i++) {
            table_plan_add_after(p, 0, ensure_step(p, s, p->to.holder[s][i]));
        }
    }
    add_fronts(p, STAGE_READY, 0);
    table_plan_add_last(p, p->front_count > 0 ? STAGE_END : STAGE_READY);
    return DR_OK;
}

/* --- rebalance --- */

/* The move of one shard. */
struct move {
    uint32_t shard;
    uint32_t source; /* the first holder that answers: it has every acknowledged row */
    struct table_plan_change change;
    int64_t last; /* the step that the next one waits for */
};

static int64_t chain(struct table_plan_planner *p, struct move *m, struct dr_plan_step step)
{
    m->last = table_plan_add_after(p, m->last, step);
    return m->last;
}

static void add_transfer(struct table_plan_planner *p, struct move *m, enum dr_table_verb verb,
                         const char *title)
{
    struct table_plan_nodes to = m->change.fresh;
    for (uint32_t i = 0; verb == DR_TC_VERIFY && i < m->change.staying.count; i++) {
        if (m->change.staying.node[i] != m->source) {
            to.node[to.count++] = m->change.staying.node[i];
        }
    }
    const json_t *rows = json_object_get(table_plan_seen(p, m->shard, m->source), "rows");
    const struct dr_plan_step step = {
        .kind = DR_STEP_COPY,
        .node = p->node[to.node[0]].name,
        .query =
            table_plan_command(p, m->shard, .verb = verb, .source = p->node[m->source].name,
                               .to = table_plan_names(p, to.node, to.count), .left_max = LEFT_MAX),
        .rollback_query = DR_PLAN_UNDO_NOTHING, /* the copies go with their tables */
        .stage = STAGE_WORK,
        .estimated = verb == DR_TC_COPY ? (uint64_t)json_integer_value(rows) : 0,
        .is_estimate_known = verb != DR_TC_COPY || json_is_integer(rows),
        .title = title};
    chain(p, m, step);
}

static const char *switch_command(struct table_plan_planner *p, const struct move *m,
                                  enum dr_table_verb verb)
{
    uint32_t s = m->shard;
    return table_plan_command(
        p, s, .verb = verb, .from = table_plan_names(p, p->from.holder[s], p->from.count[s]),
        .to = table_plan_names(p, p->to.holder[s], p->to.count[s]),
        .dead = table_plan_names(p, m->change.dead.node, m->change.dead.count),
        .fence_ms = p->job->fence_ms);
}

static bool has_leftover(struct table_plan_planner *p, uint32_t shard, uint32_t node)
{
    const json_t *seen = table_plan_seen(p, shard, node);
    return dr_json_get_flag(seen, "owned") || dr_json_get_flag(seen, "held");
}

/* What an earlier change left on the node would be in the way of the new copy. Dropping it needs
 * every holder to answer. */
static void clear_the_way(struct table_plan_planner *p, struct move *m, uint32_t node)
{
    const char *name = p->node[node].name;
    if (m->change.dead.count == 0 && has_leftover(p, m->shard, node)) {
        chain(p, m,
              table_plan_step(STAGE_WORK, name, drop_command(p, m->shard, node),
                              DR_PLAN_UNDO_NOTHING,
                              table_plan_text(p, "drop what was left of shard %" PRIu32 " on %s",
                                              m->shard, name)));
    }
}

/* `last_switch` holds, by node, the switch of the latest move that touched it. */
static void add_move(struct table_plan_planner *p, uint32_t shard, int64_t *last_switch)
{
    struct move m = {.shard = shard,
                     .source = table_plan_first_alive(p, shard),
                     .change = table_plan_change_of(p, shard)};
    const struct table_plan_nodes *fresh = &m.change.fresh;
    const char *name = table_plan_shard_name(p, shard);
    const char *source = p->node[m.source].name;
    int64_t ensure[DR_TABLE_NAMES_MAX] = {};
    m.last = last_switch[m.source];
    for (uint32_t i = 0; i < fresh->count; i++) {
        m.last = last_switch[fresh->node[i]] > m.last ? last_switch[fresh->node[i]] : m.last;
    }
    for (uint32_t i = 0; i < fresh->count; i++) {
        clear_the_way(p, &m, fresh->node[i]);
        ensure[i] = chain(p, &m, ensure_step(p, shard, fresh->node[i]));
    }
    int64_t capture = chain(
        p, &m,
        table_plan_step(
            STAGE_WORK, source,
            table_plan_command(p, shard, .verb = DR_TC_CAPTURE, .fence_ms = p->job->fence_ms),
            table_plan_command(p, shard, .verb = DR_TC_UNCAPTURE, .fence_ms = p->job->fence_ms),
            table_plan_text(p, "note changes of %s on %s", name, source)));
    if (fresh->count > 0) {
        add_transfer(p, &m, DR_TC_COPY, table_plan_text(p, "copy %s from %s", name, source));
        add_transfer(p, &m, DR_TC_FOLLOW,
                     table_plan_text(p, "bring what changed in %s from %s", name, source));
        add_transfer(p, &m, DR_TC_VERIFY, table_plan_text(p, "compare %s with %s", name, source));
    }
    int64_t cutover =
        chain(p, &m,
              table_plan_step(STAGE_WORK, source, switch_command(p, &m, DR_TC_CUTOVER),
                              switch_command(p, &m, DR_TC_CUTBACK),
                              table_plan_text(p, "switch shard %" PRIu32 " over", shard)));
    dr_plan_undo_after(p->plan, capture, cutover);
    last_switch[m.source] = cutover;
    for (uint32_t i = 0; i < fresh->count; i++) {
        dr_plan_undo_after(p->plan, ensure[i], cutover);
        last_switch[fresh->node[i]] = cutover;
    }
}

/* A change that was rolled back may have left a copy on a node that leaves now, and that node is
 * not checked again. Nothing is known of a dead node: a shard that lacks a copy may have lost it
 * there. */
static bool may_have_leftover(struct table_plan_planner *p, uint32_t shard, uint32_t node)
{
    if (!p->node[node].is_leaving || p->node[node].is_front ||
        table_plan_holds(&p->from, shard, node) || table_plan_holds(&p->to, shard, node)) {
        return false;
    }
    if (!p->node[node].is_alive) {
        return p->node[node].is_down || p->from.count[shard] < p->rf;
    }
    return has_leftover(p, shard, node);
}

static void add_retire(struct table_plan_planner *p, uint32_t shard)
{
    const struct table_plan_change c = table_plan_change_of(p, shard);
    const char *first = p->node[p->to.holder[shard][0]].name;
    if (table_plan_is_moved(p, shard)) {
        table_plan_add_command(
            p, STAGE_RETIRE, first,
            table_plan_command(p, shard, .verb = DR_TC_RETIRE, .uncapture = first,
                               .fence_ms = p->job->fence_ms,
                               .drop = table_plan_names(p, c.leaving.node, c.leaving.count)),
            nullptr, table_plan_text(p, "drop the replaced copies of shard %" PRIu32, shard));
    }
    for (uint32_t i = 0; i < c.dead.count; i++) {
        table_plan_add_give_up(p, STAGE_RETIRE, shard, c.dead.node[i]);
    }
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (!may_have_leftover(p, shard, n)) {
            continue;
        }
        if (p->node[n].is_alive) {
            table_plan_add_command(p, STAGE_RETIRE, first, drop_command(p, shard, n), nullptr,
                                   table_plan_text(p,
                                                   "drop what was left of shard %" PRIu32 " on %s",
                                                   shard, p->node[n].name));
        } else {
            table_plan_add_give_up(p, STAGE_RETIRE, shard, n);
        }
    }
}

static enum dr_code plan_rebalance(struct table_plan_planner *p, struct dr_err *err)
{
    bool has_moves = false;
    int64_t *last_switch =
        dr_plan_alloc(p->plan, dr_array_bytes(p->node_count, sizeof *last_switch));
    table_plan_add_first(p);
    add_fronts(p, 0, 1);
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        if (table_plan_is_moved(p, s)) {
            add_move(p, s, last_switch);
            has_moves = true;
        }
    }
    if (has_moves) {
        table_plan_add_grace_period(p, STAGE_GRACE_PERIOD, "keep the replaced copies");
    }
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        add_retire(p, s);
    }
    drop_fronts(p);
    table_plan_add_last(p, STAGE_END);
    return DR_OK;
}

/* --- drop --- */

static void plan_drop(struct table_plan_planner *p)
{
    table_plan_add_first(p);
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        for (uint32_t i = 0; i < p->from.count[s]; i++) {
            const char *node = p->node[p->from.holder[s][i]].name;
            table_plan_add_command(
                p, STAGE_WORK, node, table_plan_command(p, s, .verb = DR_TC_SOFT_DROP),
                table_plan_command(p, s, .verb = DR_TC_UNDROP),
                table_plan_text(p, "take %s on %s out of use", table_plan_shard_name(p, s), node));
        }
    }
    table_plan_add_grace_period(p, STAGE_GRACE_PERIOD, "keep the tables");
    drop_fronts(p);
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        for (uint32_t i = 0; i < p->from.count[s]; i++) {
            const char *node = p->node[p->from.holder[s][i]].name;
            table_plan_add_command(p, STAGE_RETIRE, node, drop_command(p, s, p->from.holder[s][i]),
                                   nullptr,
                                   table_plan_text(p, "drop %s on %s with its rows",
                                                   table_plan_shard_name(p, s), node));
        }
        for (uint32_t n = 0; n < p->node_count - p->front_count; n++) {
            if (p->node[n].is_down) {
                table_plan_add_give_up(p, STAGE_RETIRE, s, n);
            }
        }
    }
    table_plan_add_last(p, STAGE_END);
}

const struct table_plan_engine table_plan_sql = {
    .create = plan_create, .rebalance = plan_rebalance, .drop = plan_drop};
