/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the pile to pack, and gives each pack a thread. Packs are collected in the order in which
 * they began, so that a file keeps the order of its rows. */
#include "archive/tier/packer.h"

#include <pthread.h>

#include "archive/tier/encoder_private.h"

constexpr int TASKS = 2;

/* Sizes, as fractions of the piles' memory. */
constexpr int START_FRACTION = 3;     /* with so much in use, a pile is packed */
constexpr int SMALLEST_FRACTION = 12; /* a smaller pile would make a poor row group */
/* several writers of such rows would take too much memory */
constexpr int LONG_RECORD_FRACTION = 24;
constexpr int LOOK_FRACTION = 96; /* so much is added between two looks at all piles */

/* All but the first two fields belong to the thread while there is one. */
struct task {
    pthread_t thread;
    bool has_thread;
    const struct dr_tier_table *table; /* NULL: the task is free */
    struct dr_tier_piles rows;         /* one pile */
    struct dr_str pack;
    uint64_t raw_values;
    enum dr_code rc;
    struct dr_err why;
};

struct dr_tier_packer {
    const struct dr_tier_table *table;
    struct dr_tier_piles *piles, *packs;
    struct task task[TASKS];
    size_t oldest;            /* in `task`; it is the next to be used again */
    uint64_t next_look_bytes; /* of piles->bytes */
    uint64_t raw_values;
};

static void *run_task(void *task)
{
    struct task *t = task;
    const struct dr_tier_rows rows = {.table = t->table, .piles = &t->rows, .pile = t->rows.pile};
    t->rc = tier_pack_rows(&rows, &t->pack, &t->raw_values, &t->why);
    return nullptr;
}

static void join_task(struct task *t)
{
    if (t->has_thread) {
        (void)pthread_join(t->thread, nullptr);
        t->has_thread = false;
    }
}

static void free_task(struct task *t)
{
    join_task(t);
    dr_tier_piles_clear(&t->rows);
    dr_str_fini(&t->pack);
    *t = (struct task){};
}

/* Waits for the task, moves its pack to `packs`, and frees it. */
static enum dr_code collect_task(struct dr_tier_packer *p, struct task *t, struct dr_err *err)
{
    join_task(t);
    if (t->table == nullptr) {
        return DR_OK;
    }
    if (t->rc != DR_OK) {
        return dr_fail_as(err, t->rc, &t->why);
    }
    DR_TRY(dr_tier_piles_add(p->packs, t->rows.pile->key, t->pack.data, t->pack.len, err));
    p->raw_values += t->raw_values;
    free_task(t);
    return DR_OK;
}

static enum dr_code start_task(struct dr_tier_packer *p, struct dr_tier_pile *pile,
                               struct dr_err *err)
{
    struct task *t = &p->task[p->oldest];
    DR_TRY(collect_task(p, t, err));
    p->oldest = (p->oldest + 1) % TASKS;
    t->table = &p->table[dr_tier_pile_table(pile)];
    dr_tier_piles_take_out(p->piles, pile, &t->rows);
    t->has_thread = pthread_create(&t->thread, nullptr, run_task, t) == 0;
    if (!t->has_thread) {
        (void)run_task(t);
    }
    return DR_OK;
}

/* Returns NULL if no pile should be packed now. */
static struct dr_tier_pile *choose_pile(const struct dr_tier_piles *piles)
{
    const size_t limit = piles->memory_bytes_max;
    if (piles->memory_bytes < limit / START_FRACTION ||
        piles->longest_record_bytes > limit / LONG_RECORD_FRACTION) {
        return nullptr;
    }
    struct dr_tier_pile *largest = nullptr;
    uint64_t largest_bytes = limit / SMALLEST_FRACTION;
    for (size_t i = 0; i < piles->count; i++) {
        struct dr_tier_pile *pile = &piles->pile[i];
        const uint64_t bytes = pile->bytes - pile->taken_bytes;
        if (!pile->has_spilled && bytes > largest_bytes) {
            largest = pile;
            largest_bytes = bytes;
        }
    }
    return largest;
}

struct dr_tier_packer *dr_tier_packer_create(const struct dr_tier_table *table,
                                             struct dr_tier_piles *piles,
                                             struct dr_tier_piles *packs)
{
    struct dr_tier_packer *p = dr_malloc(sizeof *p);
    *p = (struct dr_tier_packer){.table = table, .piles = piles, .packs = packs};
    return p;
}

void dr_tier_packer_destroy(struct dr_tier_packer *p)
{
    if (p == nullptr) {
        return;
    }
    for (size_t i = 0; i < TASKS; i++) {
        free_task(&p->task[i]);
    }
    dr_free(p);
}

enum dr_code dr_tier_packer_poll(struct dr_tier_packer *p, struct dr_err *err)
{
    if (p->piles->bytes < p->next_look_bytes) {
        return DR_OK;
    }
    p->next_look_bytes = p->piles->bytes + p->piles->memory_bytes_max / LOOK_FRACTION;
    struct dr_tier_pile *pile = choose_pile(p->piles);
    if (pile == nullptr) {
        return DR_OK;
    }
    return start_task(p, pile, err);
}

enum dr_code dr_tier_packer_flush(struct dr_tier_packer *p, uint64_t *raw_values,
                                  struct dr_err *err)
{
    for (size_t i = 0; i < TASKS; i++) {
        DR_TRY(collect_task(p, &p->task[(p->oldest + i) % TASKS], err));
    }
    *raw_values += p->raw_values;
    p->raw_values = 0;
    p->next_look_bytes = 0;
    return DR_OK;
}
