/* SPDX-License-Identifier: Apache-2.0 */
/* Archives batches in a bucket. While one is on its way there, the next ones are read and sent, so
 * that a batch is usually acknowledged when its turn comes. Runs on the step's thread. With a
 * second connection, a second thread reads and sends while the first erases. */
#include <pthread.h>

#include "archive/writer/writer.h"
#include "base/url.h"
#include "engine/step/step_private.h"
#include "sql/db/sqldb_guards.h"
#include "store/legal_hold.h"

constexpr int SHRINK_MAX = 6; /* a yielding step asks for a quarter of a batch now and then */
constexpr int DEPTH_MAX = DR_REMOTE_UPLOADS_MAX - 2;
constexpr int64_t LONG_WAIT_US = 1000;
constexpr int OVERSIZE_FACTOR = 2;
constexpr int BATCHES_ALONE = 3;
constexpr int BRAKED_READS_MAX = 2;

struct early_batch {
    struct dr_batch *batch;
    struct open_frame frame; /* unless the batch is empty */
    uint64_t epoch;
    bool is_full;
};

struct ahead {
    struct early_batch ring[DEPTH_MAX];
    uint64_t from, upto;
    uint64_t depth;
    struct dr_budget budget;       /* of the last turn */
    struct dr_store *store;        /* the second connection, or NULL */
    struct dr_sqldb_guards guards; /* for that */
    bool has_tried_store, has_thread;
    pthread_t thread;
};

static struct early_batch *at(struct ahead *a, uint64_t n)
{
    return &a->ring[n % DEPTH_MAX];
}

/* Drops the prefetched batches, and notes in the archive that their items have stayed. */
static void discard(struct dr_step_run *run)
{
    for (struct ahead *a = run->early; a->from < a->upto; a->from++) {
        if (at(a, a->from)->batch->count > 0) {
            dr_archive_note_all(run->writer, at(a, a->from)->frame.number, DR_ARCHIVE_CERTAIN,
                                DR_ARCHIVE_STAYED);
        }
    }
}

void dr_ahead_join(struct dr_step_run *run)
{
    if (run->early != nullptr && run->early->has_thread) {
        (void)pthread_join(run->early->thread, nullptr);
        run->early->has_thread = false;
    }
}

void dr_ahead_end(struct dr_step_run *run)
{
    if (run->early == nullptr) {
        return;
    }
    dr_ahead_join(run);
    discard(run);
    for (size_t i = 0; i < DEPTH_MAX; i++) {
        dr_batch_destroy(run->early->ring[i].batch);
    }
    dr_store_close(run->early->store);
    dr_free(run->early);
    run->early = nullptr;
}

bool dr_ahead_take(struct dr_step_run *run, const struct dr_budget *budget,
                   struct dr_step_report *report)
{
    struct ahead *a = run->early;
    if (a == nullptr || a->from == a->upto) {
        return false;
    }
    struct early_batch *e = at(a, a->from);
    const uint64_t factor =
        budget->is_unbraked || budget->looked_max > 0 ? OVERSIZE_FACTOR : SHRINK_MAX;
    if (e->epoch != run->spec.range.epoch ||
        e->batch->count > budget->items_max * (budget->may_exceed ? factor : 1)) {
        discard(run);
        return false;
    }
    a->from++;
    dr_batch_swap(run->env->batch, e->batch);
    run->frame = e->frame;
    /* A braked step grows its batches only after it has timed one of the present size. */
    report->is_full = e->is_full && budget->is_unbraked;
    return true;
}

static enum dr_code send_batch(struct dr_step_run *run, const struct dr_batch *b,
                               struct dr_err *err)
{
    dr_remote_set_wait(run->writer, DR_REMOTE_LATER);
    enum dr_code rc = dr_step_archive_batch(run, b, err);
    dr_remote_set_wait(run->writer, DR_REMOTE_PATIENTLY);
    return rc;
}

/* Reads the next batches into the ring, and appends them to the archive. One that cannot be read or
 * sent now is tried again in its turn. */
static void *read_on(void *arg)
{
    struct dr_step_run *run = arg;
    struct ahead *a = run->early;
    struct dr_store *store = a->store != nullptr ? a->store : run->env->session.store;
    const struct open_frame current = run->frame;
    const uint64_t most = a->upto + (a->budget.is_unbraked ? DEPTH_MAX : BRAKED_READS_MAX);
    for (; a->upto - a->from < a->depth && a->upto < most; a->upto++) {
        const struct dr_batch *last =
            a->from == a->upto ? run->env->batch : at(a, a->upto - 1)->batch;
        struct early_batch *e = at(a, a->upto);
        struct dr_err ignored = {};
        uint64_t pending = run->env->batch->count;
        for (uint64_t i = a->from; i < a->upto; i++) {
            pending += at(a, i)->batch->count;
        }
        a->budget.is_last = dr_relay_is_last(run, &a->budget, pending);
        if (!last->may_read_on || last->is_layered || last->is_end ||
            (e->batch == nullptr && dr_batch_create(&e->batch, &ignored) != DR_OK) ||
            dr_store_scan(store, &run->spec.range, &a->budget, &last->after, e->batch, &ignored) !=
                DR_OK ||
            (e->batch->count > 0 && send_batch(run, e->batch, &ignored) != DR_OK)) {
            break;
        }
        e->frame = run->frame;
        e->epoch = run->spec.range.epoch;
        e->is_full =
            e->batch->count >= a->budget.items_max || e->batch->looked >= a->budget.items_max;
    }
    run->frame = current;
    return nullptr;
}

/* Short steps do without, and so do logins that get no second connection. In SQLite a reader can
 * hold up the writer. */
static void open_second_store(struct dr_step_run *run)
{
    struct ahead *a = run->early;
    struct dr_err ignored = {};
    if (a->store == nullptr && !a->has_tried_store && a->from >= BATCHES_ALONE &&
        !dr_url_is_file(run->lease->store_url)) {
        a->has_tried_store = true;
        a->guards = dr_sqldb_guards_without_trips(dr_step_guards(run->env));
        const enum dr_code rc =
            dr_store_open_guarded(run->lease->store_url, &a->guards, &a->store, &ignored);
        if (rc == DR_OK) {
            dr_store_set_legal_holds(a->store,
                                     dr_store_legal_holds(run->env->session.store)->stored);
        }
    }
}

enum dr_code dr_ahead_secure(struct dr_step_run *run, const struct dr_budget *budget, bool is_sent,
                             struct dr_err *err)
{
    if (run->early == nullptr) {
        run->early = dr_calloc(1, sizeof *run->early);
    }
    struct ahead *a = run->early;
    /* Under a rate nothing is gained. Under max_items, only a batch that fits its turn is used. A
     * probe of few items measures the round trips, and the batches after it are larger again. */
    const bool is_probe =
        budget->items_max < a->budget.items_max &&
        (budget->items_max == 1 ||
         (!budget->is_unbraked && budget->items_max < a->budget.items_max / SHRINK_MAX));
    const bool is_worthwhile = !is_probe && budget->looked_max == 0 &&
                               (budget->may_exceed || budget->items_max == a->budget.items_max);
    a->budget = *budget;
    a->depth += a->depth == 0;
    open_second_store(run);
    const bool is_beside = is_worthwhile && is_sent && a->store != nullptr;
    if (!is_sent) {
        DR_TRY(send_batch(run, run->env->batch, err));
    }
    if (is_worthwhile && !is_beside) {
        (void)read_on(run);
    }
    const int64_t begin_us = dr_mono_us();
    const enum dr_code rc = dr_remote_await(run->writer, run->frame.upto, err);
    a->depth += a->depth < DEPTH_MAX && dr_mono_us() - begin_us > LONG_WAIT_US;
    a->has_thread =
        rc == DR_OK && is_beside && pthread_create(&a->thread, nullptr, read_on, run) == 0;
    return rc;
}
