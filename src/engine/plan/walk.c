/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which ranges of a collection are walked. Pure. */
#include "engine/plan/walk.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "data/warning.h"
#include "sql/table/guard.h"

void dr_walk_init(struct dr_plan *p, const struct dr_collection *c, struct dr_walk *w)
{
    *w = (struct dr_walk){
        .range = {.collection = c->name,
                  .access = DR_BY_SCAN,
                  .epoch = c->epoch,
                  .is_live = true,
                  .mask = p->request->mask,
                  .allows_triggers = p->request->allow_triggers,
                  .undoes_without_triggers = p->request->undo_without_triggers,
                  .allows_misfits = p->request->allow_misfits},
        .count = c->chunk_count,
        .chunk = c->chunk,
    };
    dr_plan_add_part(p, c, &w->part);
}

const char *dr_walk_fields_text(struct dr_plan *p, uint32_t count, const char *const *field)
{
    const char *list = count > 0 ? field[0] : "";
    for (uint32_t i = 1; i < count; i++) {
        list = dr_plan_text(p, "%s, %s", list, field[i]);
    }
    return list;
}

/* The index of the first of the sorted chunks whose node is not before `name`. */
static uint32_t find_node(const struct dr_chunk *node, uint32_t upto, const char *name)
{
    uint32_t from = 0;
    while (from < upto) {
        uint32_t middle = from + (upto - from) / 2;
        if (strcmp(node[middle].node, name) < 0) {
            from = middle + 1;
        } else {
            upto = middle;
        }
    }
    return from;
}

uint32_t dr_walk_nodes(struct dr_plan *p, const struct dr_collection *c,
                       const struct dr_chunk **out)
{
    struct dr_chunk *node = nullptr;
    uint32_t count = 0;
    for (uint64_t i = 0; i < c->chunk_count; i++) {
        const struct dr_chunk *chunk = &c->chunk[i];
        uint32_t at = find_node(node, count, chunk->node);
        if (at >= count || strcmp(node[at].node, chunk->node) != 0) {
            node = dr_plan_grow(p, node, count, sizeof *node);
            memmove(&node[at + 1], &node[at], (count - at) * sizeof *node);
            node[at] = (struct dr_chunk){.node = chunk->node, .is_rows_known = true};
            count++;
        }
        node[at].rows += chunk->rows;
        node[at].is_rows_known = node[at].is_rows_known && chunk->is_rows_known;
    }
    *out = node;
    return count;
}

/* Chunks come sorted. With an overlap two steps would work on one item; with a hole none would. */
enum dr_code dr_walk_check_chunks(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    bool has_hole = false;
    if (c->sharding == DR_UNSHARDED && c->chunk_count > 1) {
        return dr_fail(err, DR_CORRUPT, "%s: unsharded, but surveyed in %" PRIu64 " chunks",
                       c->name, c->chunk_count);
    }
    for (uint64_t i = 1; i < c->chunk_count; i++) {
        const struct dr_bound *end = &c->chunk[i - 1].upto;
        const struct dr_bound *start = &c->chunk[i].from;
        int order = end->parts == 0 || start->parts == 0 ? 1 : dr_bound_compare(end, start);
        if (order > 0) {
            return dr_fail(err, DR_CORRUPT,
                           "%s: chunks %" PRIu64 " and %" PRIu64 " overlap (nodes %s and %s); "
                           "repair the layout, or wait until the move between them has ended",
                           c->name, i, i + 1, c->chunk[i - 1].node, c->chunk[i].node);
        }
        has_hole = has_hole || order < 0;
    }
    if (has_hole) {
        dr_warn(w->part.warnings, DR_WARN_NOT_SEARCHED,
                "the chunks leave a hole: rows outside every chunk are not found");
    }
    return DR_OK;
}

const struct dr_chunk *dr_walk_chunk(const struct dr_walk *w, uint64_t k)
{
    assert(k < w->count);
    return &w->chunk[w->chosen == nullptr ? k : w->chosen[k]];
}

void dr_walk_choose(struct dr_plan *p, struct dr_walk *w, enum dr_strategy strategy,
                    enum dr_access access, const char *why)
{
    struct dr_plan_part *part = &w->part;
    uint64_t matched = part->surveyed->rows_matched;
    uint64_t sum = 0;
    uint64_t unknown = 0;
    part->strategy = strategy;
    part->why = why;
    w->range.access = access;
    for (uint64_t k = 0; k < w->count; k++) {
        sum += dr_walk_chunk(w, k)->rows;
        unknown += !dr_walk_chunk(w, k)->is_rows_known;
    }
    part->is_estimate_known = part->is_estimate_known && unknown == 0;
    part->estimated = sum > matched ? sum : matched;
    /* The drift guard goes by the sum of the steps. */
    bool has_total = part->surveyed->is_counted || matched == part->surveyed->rows_total ||
                     dr_plan_is_estimate(p, part->surveyed);
    if (has_total && unknown > 0 && matched > sum) {
        w->share = (matched - sum + unknown - 1) / unknown;
        p->is_shared = true;
    }
    if (dr_plan_is_estimate(p, part->surveyed)) {
        p->is_shared = true;
    } else if (!part->is_estimate_known) {
        dr_warn(part->warnings, DR_WARN_COUNT_FAILED,
                "some rows could not be counted: there may be more of them");
    }
}

void dr_walk_skip(struct dr_plan *p, struct dr_walk *w, const char *why)
{
    w->count = 0;
    w->part.strategy = DR_BY_FULL_SCAN;
    w->part.why = "no steps";
    w->part.estimated = 0;
    w->part.is_estimate_known = true;
    dr_warn(w->part.warnings, DR_WARN_SKIPPED, "%s", why);
}

static const char *explain_whole(struct dr_plan *p, const struct dr_collection *c)
{
    const struct dr_chunk *node = nullptr;
    if (c->sharding == DR_UNSHARDED) {
        return dr_plan_text(p, "unsharded: scans the primary key on %s", c->chunk[0].node);
    }
    uint32_t nodes = dr_walk_nodes(p, c, &node);
    return dr_plan_text(
        p, "%s-sharded by (%s): one step per chunk, %" PRIu64 " chunk%s on %" PRIu32 " node%s",
        c->sharding == DR_SHARDED_HASHED ? "hash" : "range",
        dr_walk_fields_text(p, c->key_count, c->key), c->chunk_count,
        c->chunk_count == 1 ? "" : "s", nodes, nodes == 1 ? "" : "s");
}

enum dr_code dr_walk_whole(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    static const struct way {
        uint32_t can;
        enum dr_strategy strategy;
        enum dr_access access;
        const char *what;
    } ways[] = {
        [DR_UNSHARDED] = {DR_CAN_SCAN, DR_BY_CHUNK_RANGE, DR_BY_SCAN, "a whole collection"},
        [DR_SHARDED_RANGE] = {DR_CAN_SHARD_RANGE, DR_BY_CHUNK_RANGE, DR_BY_SHARD_RANGE,
                              "chunks of a range-based shard key"},
        [DR_SHARDED_HASHED] = {DR_CAN_SHARD_HASHED, DR_BY_CHUNK_HASHED, DR_BY_SHARD_HASHED,
                               "chunks of a hashed shard key"},
    };
    const struct dr_collection *c = w->part.surveyed;
    const struct way *way = &ways[c->sharding];
    if (c->chunk_count == 0) {
        dr_walk_skip(p, w, "the layout has no chunks for it");
        return DR_OK;
    }
    if ((p->can & way->can) == 0) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store cannot scan %s", c->name, way->what);
    }
    DR_TRY(dr_walk_check_chunks(p, w, err));
    dr_walk_choose(p, w, way->strategy, way->access, explain_whole(p, c));
    return DR_OK;
}

enum dr_code dr_walk_drop(const struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    if ((p->can & DR_CAN_COMMAND) == 0) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: this store cannot drop collections; leave out ‹drop_when_empty›",
                       c->name);
    }
    if (c->drop_refusal != nullptr) {
        return dr_fail(err, DR_REFUSED, "%s cannot be dropped: %s", c->name, c->drop_refusal);
    }
    for (const struct dr_sql_obstacle *o = c->obstacles; o != nullptr; o = o->next) {
        if (o->kind == DR_OBSTACLE_TRIGGER && !p->request->irreversible) {
            return dr_fail(err, DR_REFUSED,
                           "%s: a rollback would not create its trigger %s again; leave out "
                           "‹drop_when_empty›",
                           c->name, o->text);
        }
    }
    if (c->drop_text == nullptr || (c->create_text == nullptr && !p->request->irreversible)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: the store does not say how to %s it, so dropping it could not be %s; "
                       "leave out ‹drop_when_empty›",
                       c->name, c->drop_text == nullptr ? "drop" : "create",
                       c->drop_text == nullptr ? "planned" : "undone");
    }
    w->is_dropped = true;
    w->range.is_live = false; /* a drop may only follow ranges that are empty */
    return DR_OK;
}
