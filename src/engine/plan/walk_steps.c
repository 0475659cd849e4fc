/* SPDX-License-Identifier: Apache-2.0 */
/* Turns walks into sources of steps, in the order of the stages. Pure. */
#include <string.h>

#include "engine/plan/columns.h"
#include "engine/plan/walk.h"
#include "store/mask.h"

struct dr_plan_step dr_walk_step(const struct dr_plan *p, enum dr_step_kind kind, uint32_t stage)
{
    const char *restore = p->request->irreversible ? nullptr : "{\"do\":\"restore\"}";
    return (struct dr_plan_step){.kind = kind,
                                 .stage = stage,
                                 .rollback_query =
                                     kind == DR_STEP_ERASE ? restore : DR_PLAN_UNDO_NOTHING,
                                 .is_estimate_known = true};
}

static void print_range(const struct dr_range *r, struct dr_str *out)
{
    switch (r->access) {
    case DR_BY_SHARD_RANGE:
    case DR_BY_SHARD_HASHED:
        dr_str_add(out, r->access == DR_BY_SHARD_RANGE ? " chunk [" : " hashed chunk [");
        dr_print_bound(&r->from, "MinKey", out);
        dr_str_add(out, ", ");
        dr_print_bound(&r->upto, "MaxKey", out);
        dr_str_addc(out, ')');
        return;
    case DR_BY_INDEX:
        dr_str_addf(out, " by index %s", r->index);
        return;
    case DR_BY_KEYS:
    case DR_BY_SCAN:
        if (r->filter != nullptr) {
            dr_str_add(out, " by reading all");
        }
        return;
    }
}

static void fill_range(const struct dr_walk *w, uint64_t k, struct dr_range *r)
{
    const struct dr_chunk *chunk = dr_walk_chunk(w, k);
    *r = w->range;
    r->node = chunk->node;
    if (r->access == DR_BY_SHARD_RANGE || r->access == DR_BY_SHARD_HASHED) {
        r->key_count = w->part.surveyed->key_count;
        memcpy(r->key, w->part.surveyed->key, sizeof r->key);
        r->from = chunk->from;
        r->upto = chunk->upto;
    }
}

static void make_range_step(const void *arg, uint64_t k, struct dr_plan_step *step,
                            struct dr_step_texts *texts)
{
    const struct dr_walk *w = arg;
    const struct dr_chunk *chunk = dr_walk_chunk(w, k);
    struct dr_range range;
    fill_range(w, k, &range);
    step->node = range.node;
    if (step->kind == DR_STEP_ERASE) {
        step->estimated = w->is_attached ? 0 : chunk->rows + (chunk->is_rows_known ? 0 : w->share);
        step->estimated += w->attached / w->count + (k < w->attached % w->count);
        step->is_estimate_known = chunk->is_rows_known;
    }
    dr_walk_print_query(step, &range, texts);
    dr_str_addf(&texts->title, "%s %s",
                step->kind == DR_STEP_ERASE && range.mask != nullptr
                    ? (dr_mask_is_update(range.mask) ? "update" : "mask")
                    : dr_step_kind_word(step->kind),
                range.collection);
    print_range(&range, &texts->title);
    dr_str_addf(&texts->title, " on %s", range.node);
}

static const char *identify_range(const void *arg, uint64_t k, struct dr_str *out)
{
    struct dr_range range;
    fill_range(arg, k, &range);
    dr_values_encode(range.from.part, range.from.parts, out);
    dr_values_encode(range.upto.part, range.upto.parts, out);
    return range.node;
}

static int64_t add_ranges(struct dr_plan *p, struct dr_walk *w, enum dr_step_kind kind,
                          uint32_t stage, int64_t wait_for)
{
    struct dr_step_source source = {.count = w->count,
                                    .step = dr_walk_step(p, kind, stage),
                                    .part = &w->part,
                                    .arg = w,
                                    .make = make_range_step,
                                    .identify = identify_range};
    source.step.wait_for = wait_for;
    return dr_plan_add_steps(p, &source);
}

static void make_on_walked_node(const void *arg, uint64_t k, struct dr_plan_step *step,
                                struct dr_step_texts *texts)
{
    step->node = dr_walk_chunk(arg, k)->node;
    dr_str_addf(&texts->title, "%s on %s", step->title, step->node);
}

static void make_on_surveyed_node(const void *arg, uint64_t k, struct dr_plan_step *step,
                                  struct dr_step_texts *texts)
{
    const struct dr_survey *survey = arg;
    step->node = survey->node[k];
    dr_str_addf(&texts->title, "%s on %s", step->title, step->node);
}

/* The same command on the node of each erase step, or once through the router. */
static struct dr_step_source commands(struct dr_plan *p, struct dr_walk *w, uint32_t stage,
                                      const char *query, const char *title)
{
    struct dr_step_source source = {.count = w->is_routed ? 1 : w->count,
                                    .step = dr_walk_step(p, DR_STEP_COMMAND, stage),
                                    .part = &w->part,
                                    .arg = w,
                                    .make = make_on_walked_node};
    source.step.query = query;
    source.step.title = dr_plan_text(p, "%s %s", title, w->part.collection);
    return source;
}

static void add_preparation(struct dr_plan *p, struct dr_walk *w)
{
    for (uint32_t i = 0; i < w->temporary_count; i++) {
        const struct dr_temporary *t = &w->temporary[i];
        struct dr_step_source source = commands(p, w, DR_STAGE_PREPARE, t->make, t->make_title);
        source.step.rollback_query = t->remove;
        source.step.cleanup = t->remove;
        w->first_prepare = dr_plan_add_steps(p, &source);
    }
}

static void add_tidying(struct dr_plan *p, struct dr_walk *w)
{
    for (uint32_t i = 0; i < w->temporary_count; i++) {
        const struct dr_temporary *t = &w->temporary[i];
        struct dr_step_source source = commands(p, w, DR_STAGE_TIDY, t->remove, t->remove_title);
        source.step.wait_for = w->is_routed ? 0 : w->first_verify;
        (void)dr_plan_add_steps(p, &source);
    }
}

static void add_drop(struct dr_plan *p, struct dr_walk *w, uint32_t stage)
{
    const struct dr_collection *c = w->part.surveyed;
    struct dr_step_source source = commands(p, w, stage, c->drop_text, "drop empty");
    source.step.rollback_query = p->request->irreversible ? nullptr : c->create_text;
    if (!w->is_routed && c->sharding != DR_UNSHARDED) {
        /* A sharded collection may also exist on nodes that hold none of its chunks. */
        source.count = p->survey->node_count;
        source.arg = p->survey;
        source.make = make_on_surveyed_node;
    }
    (void)dr_plan_add_steps(p, &source);
}

static void note_first_range(struct dr_plan *p, struct dr_walk *w)
{
    struct dr_range *range = dr_plan_alloc(p, sizeof *range);
    fill_range(w, 0, range);
    w->part.first_range = range;
    w->part.is_dropped = w->is_dropped;
}

static void add_stage(struct dr_plan *p, struct dr_walk *w, uint32_t stage)
{
    bool is_referred = w->part.surveyed->has_reference || w->is_swept;
    uint32_t erase_stage = is_referred ? DR_STAGE_ERASE_REFERRED : DR_STAGE_ERASE;
    uint32_t drop_stage = is_referred ? DR_STAGE_DROP_REFERRED : DR_STAGE_DROP;
    if (stage == DR_STAGE_PREPARE) {
        add_preparation(p, w);
    } else if (stage == erase_stage) {
        const struct dr_collection *c = w->part.surveyed;
        dr_plan_add_table(p, (struct dr_plan_table){c->schema, c->table,
                                                    w->is_dropped ? 0 : w->part.estimated,
                                                    c->rows_total});
        note_first_range(p, w);
        if (!w->is_attached || w->is_swept) {
            w->first_erase =
                add_ranges(p, w, DR_STEP_ERASE, stage, w->is_routed ? 0 : w->first_prepare);
        }
    } else if (stage == DR_STAGE_VERIFY) {
        /* Behind a router a verify step waits only for its own erase step, so that one stuck
         * collection does not hold up the others. */
        w->first_verify =
            add_ranges(p, w, DR_STEP_VERIFY, w->is_routed ? erase_stage : stage, w->first_erase);
    } else if (stage == DR_STAGE_TIDY) {
        add_tidying(p, w);
    } else if (stage == drop_stage && w->is_dropped) {
        add_drop(p, w, stage);
    }
}

/* Lists the collections unless the target already names them. */
static void add_scope(struct dr_plan *p, const struct dr_walk *walks, uint32_t count)
{
    struct dr_str text = {};
    for (const struct dr_walk *w = walks; w < walks + count; w++) {
        if (w->count > 0 && strcmp(w->part.collection, p->target) != 0) {
            dr_str_addf(&text, "%s%s%s", text.len > 0 ? ", " : "", w->part.collection,
                        w->is_dropped ? " (then dropped)" : "");
        }
    }
    const char *names = dr_plan_take_text(p, &text);
    if (names[0] != '\0') {
        dr_plan_add_scope(p, "collections", "%s", names);
    }
}

void dr_walk_add_steps(struct dr_plan *p, struct dr_walk *walks, uint32_t count)
{
    for (uint32_t stage = 0; stage <= DR_STAGE_DROP_REFERRED; stage++) {
        for (uint32_t i = 0; i < count; i++) {
            if (walks[i].count > 0) {
                add_stage(p, &walks[i], stage);
            }
        }
    }
    add_scope(p, walks, count);
}

void dr_walk_add_pairs(struct dr_plan *p, struct dr_step_source source)
{
    const uint32_t first_stage = source.part != nullptr ? source.part->first_stage : 0;
    source.step = dr_walk_step(p, DR_STEP_ERASE, first_stage + DR_STAGE_ERASE);
    const int64_t first_erase = dr_plan_add_steps(p, &source);
    source.step = dr_walk_step(p, DR_STEP_VERIFY, first_stage + DR_STAGE_VERIFY);
    source.step.wait_for = first_erase;
    (void)dr_plan_add_steps(p, &source);
}
