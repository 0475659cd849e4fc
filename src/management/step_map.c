/* SPDX-License-Identifier: Apache-2.0 */
/* Counts steps into cells in one pass. When a row is full, neighbouring cells are merged. */
#include "management/step_map.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/mem.h"
#include "engine/operation/show.h"
#include "engine/queue/watch.h"

constexpr int ROWS_MAX = 48;
constexpr int CELLS_MAX = 128;
constexpr int MAPS_KEPT = 16;
constexpr int REUSE_FACTOR = 20;

enum tally { TO_DO, ACTIVE, DONE, UNDONE, QUARANTINED, TALLIES };

static const enum tally tally_of[DR_S_COUNT] = {
    [DR_S_CREATED] = TO_DO,      [DR_S_CANCELLED] = TO_DO,
    [DR_S_LEASED] = ACTIVE,      [DR_S_WAITING] = ACTIVE,
    [DR_S_UNKNOWN] = ACTIVE,     [DR_S_PROCESSED] = DONE,
    [DR_S_UNDOING] = DONE,       [DR_S_UNDONE] = UNDONE,
    [DR_S_FAILED] = QUARANTINED, [DR_S_UNDO_FAILED] = QUARANTINED,
};

struct cell {
    json_int_t first_id, count[TALLIES];
};

struct row {
    char name[DR_NAME_BYTES];
    uint64_t steps;
    unsigned shift; /* a cell holds 2^shift steps */
    struct cell cell[CELLS_MAX];
};

struct grid {
    struct row row[ROWS_MAX + 1]; /* the last takes all others */
};

struct scan {
    struct grid nodes, stages;
    struct dr_step_states page;
};

struct kept_map {
    int64_t op_id;
    uint64_t count[DR_S_COUNT];
    dr_mono_ms fresh_until;
    json_t *json;
};

struct dr_step_maps {
    pthread_mutex_t mutex;
    struct kept_map kept[MAPS_KEPT];
};

struct dr_step_maps *dr_step_maps_create(void)
{
    struct dr_step_maps *maps = dr_calloc(1, sizeof *maps);
    (void)pthread_mutex_init(&maps->mutex, nullptr);
    return maps;
}

void dr_step_maps_destroy(struct dr_step_maps *maps)
{
    if (maps == nullptr) {
        return;
    }
    for (int i = 0; i < MAPS_KEPT; i++) {
        json_decref(maps->kept[i].json);
    }
    (void)pthread_mutex_destroy(&maps->mutex);
    dr_free(maps);
}

static struct row *find_row(struct grid *g, const char *name)
{
    struct row *r = g->row;
    while (r < g->row + ROWS_MAX && r->steps > 0 && strcmp(r->name, name) != 0) {
        r++;
    }
    if (r->steps == 0) {
        dr_copy_text(r->name, sizeof r->name, name);
    }
    return r;
}

static void merge_pairs(struct row *r)
{
    for (size_t i = 0; i < CELLS_MAX / 2; i++) {
        r->cell[i] = r->cell[2 * i];
        for (int t = 0; t < TALLIES; t++) {
            r->cell[i].count[t] += r->cell[2 * i + 1].count[t];
        }
    }
    memset(&r->cell[CELLS_MAX / 2], 0, sizeof r->cell / 2);
    r->shift++;
}

static void add_step(struct row *r, const struct dr_step_state *s)
{
    if (r->steps >> r->shift == CELLS_MAX) {
        merge_pairs(r);
    }
    struct cell *c = &r->cell[r->steps++ >> r->shift];
    c->first_id = c->first_id != 0 ? c->first_id : s->id;
    c->count[(unsigned)s->status < DR_S_COUNT ? tally_of[s->status] : TO_DO]++;
}

static void add_page(struct scan *scan)
{
    char name[16];
    struct row *stage = nullptr;
    for (uint32_t i = 0; i < scan->page.count; i++) {
        const struct dr_step_state *s = &scan->page.step[i];
        if (stage == nullptr || s->stage != s[-1].stage) {
            (void)snprintf(name, sizeof name, "%u", s->stage);
            stage = find_row(&scan->stages, name);
        }
        add_step(stage, s);
        add_step(find_row(&scan->nodes, s->node), s);
    }
}

static json_t *grid_json(const struct grid *g)
{
    json_t *rows = json_array();
    for (const struct row *r = g->row; r <= g->row + ROWS_MAX && r->steps > 0; r++) {
        json_t *cells = json_array();
        for (const struct cell *c = r->cell; c < r->cell + CELLS_MAX && c->first_id != 0; c++) {
            dr_json_push(&cells,
                         json_pack("[IIIIII]", c->first_id, c->count[TO_DO], c->count[ACTIVE],
                                   c->count[DONE], c->count[UNDONE], c->count[QUARANTINED]));
        }
        json_t *name = dr_show_text_json(r < g->row + ROWS_MAX ? r->name : nullptr);
        dr_json_push(&rows, json_pack("{s:o, s:o}", "name", name, "cells", cells));
    }
    return rows;
}

static enum dr_code remake(struct kept_map *k, struct dr_queue *q, const struct dr_op *op,
                           struct dr_err *err)
{
    const dr_mono_ms begin = dr_mono_now();
    int64_t after = 0;
    enum dr_code rc;
    DR_AUTO(free) struct scan *scan = dr_calloc(1, sizeof *scan);
    while ((rc = dr_queue_step_states(q, op->id, after, &scan->page, err)) == DR_OK &&
           scan->page.count > 0) {
        add_page(scan);
        after = scan->page.step[scan->page.count - 1].id;
    }
    DR_TRY(rc);
    json_decref(k->json);
    k->json = json_pack("{s:o, s:o}", "nodes", grid_json(&scan->nodes), "stages",
                        grid_json(&scan->stages));
    k->op_id = k->json != nullptr ? op->id : 0;
    memcpy(k->count, op->count, sizeof k->count);
    k->fresh_until = begin + (dr_mono_now() - begin) * REUSE_FACTOR;
    return DR_OK;
}

enum dr_code dr_step_map_read(struct dr_step_maps *maps, struct dr_queue *q, const struct dr_op *op,
                              json_t **out, struct dr_err *err)
{
    (void)pthread_mutex_lock(&maps->mutex);
    struct kept_map *k = maps->kept;
    for (int i = 1; i < MAPS_KEPT && k->op_id != op->id; i++) {
        if (maps->kept[i].op_id == op->id || maps->kept[i].fresh_until < k->fresh_until) {
            k = &maps->kept[i];
        }
    }
    const bool is_usable =
        k->op_id == op->id &&
        (dr_mono_now() < k->fresh_until || memcmp(k->count, op->count, sizeof k->count) == 0);
    enum dr_code rc = is_usable ? DR_OK : remake(k, q, op, err);
    *out = rc == DR_OK ? json_deep_copy(k->json) : nullptr;
    (void)pthread_mutex_unlock(&maps->mutex);
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}
