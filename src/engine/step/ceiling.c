/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps batches below the size that a store rejects. Any worker's thread.
 *
 * Servers limit a transaction in many ways, most of which cannot be read beforehand. Adapters
 * report all of them as DR_NOMEM. Each rejection halves the operation's ceiling, which this process
 * keeps. It doubles only after many batches, so that a few large items do not slow down all the
 * others. */
#include <pthread.h>
#include <string.h>

#include "engine/step/step_private.h"

constexpr int CEILINGS_MAX = 256;
constexpr int BATCHES_BEFORE_GROWTH = 256;
constexpr int SINGLE_TRIES = 3;

struct ceiling {
    char op_uid[DR_UID_BYTES];
    uint64_t items;   /* 0: none */
    uint64_t batches; /* that have reached it */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct ceiling ceilings[CEILINGS_MAX];

static uint64_t limit_items(const struct dr_lease *l, uint64_t items)
{
    struct ceiling *c = &ceilings[l->op_id % CEILINGS_MAX];
    (void)pthread_mutex_lock(&mutex);
    if (c->items > 0 && c->items < items && strcmp(c->op_uid, l->op_uid) == 0) {
        items = c->items;
        c->items *= ++c->batches % BATCHES_BEFORE_GROWTH == 0 ? 2 : 1;
    }
    (void)pthread_mutex_unlock(&mutex);
    return items;
}

static void set_ceiling(const struct dr_lease *l, uint64_t items)
{
    struct ceiling *c = &ceilings[l->op_id % CEILINGS_MAX];
    (void)pthread_mutex_lock(&mutex);
    *c = (struct ceiling){.items = items};
    dr_copy_text(c->op_uid, sizeof c->op_uid, l->op_uid);
    (void)pthread_mutex_unlock(&mutex);
}

enum dr_code dr_step_batch_within_ceiling(struct dr_step_run *run, const struct dr_budget *budget,
                                          struct dr_step_report *report, struct dr_err *err)
{
    const struct dr_lease *l = run->lease;
    struct dr_budget own = *budget;
    own.items_max = limit_items(l, budget->items_max);
    const enum dr_code rc = run->ops->batch(run, &own, report, err);
    report->is_full &= own.items_max == budget->items_max;
    if (rc != DR_NOMEM) {
        return rc;
    }
    if (own.items_max > 1) {
        const uint64_t read = run->ops == &dr_step_ops_erase ? run->env->batch->count : 0;
        set_ceiling(l, (read > 1 && read < own.items_max ? read : own.items_max) / 2);
        return dr_fail(err, DR_STOPPED, "the batch was too large");
    }
    if (l->tries + 1 < SINGLE_TRIES) { /* a lack of memory may pass */
        return rc;
    }
    const struct dr_err cause = *err;
    set_ceiling(l, 0);
    return dr_fail_from(
        err, DR_REFUSED, &cause,
        "even a single item is too large; raise the limit and retry, or leave the item out: %s",
        cause.msg);
}
