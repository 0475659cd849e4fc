/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the database at work while a batch is archived and committed. Two more connections take
 * turns, each on a thread of its own: one deletes the next batch, and waits before its commit until
 * the step's thread has archived that batch in its turn.
 *
 * So the archive, the checks and the commits keep their order, and a batch that does not get its
 * turn is simply rolled back. The brakes are asked before its commit, not before its DELETE. */
#include <pthread.h>
#include <string.h>

#include "base/clock.h"
#include "base/fault.h"
#include "engine/step/step_private.h"
#include "sql/db/sqldb_guards.h"
#include "store/legal_hold.h"

/* Short steps do without, and so do small batches, whose time goes into round trips. */
constexpr int ITEMS_LEFT_MIN = 20000;
constexpr int BATCH_ITEMS_MIN = 250;
constexpr int OVERSIZE_FACTOR = 2;

/*   IDLE -> TAKING -> (CHANGING) -> WAITING -> CLAIMED -> DECIDED -> OVER -> IDLE
 * The states before CLAIMED can also lead to OVER with nothing erased, WAITING through DECIDED. */
enum leg_state {
    LEG_IDLE,
    LEG_TAKING,
    LEG_CHANGING,
    LEG_WAITING,
    LEG_CLAIMED,
    LEG_DECIDED,
    LEG_OVER
};

/* One take. Its thread owns everything here while it is TAKING or DECIDED, and
 * all but read_count and the end of the batch while it is CHANGING. */
struct leg {
    struct relay *relay;
    enum leg_state state;
    pthread_t thread;
    struct dr_store *store;
    bool is_connecting; /* its first take has no budget, and only reads the table's description */
    struct dr_range range;
    char *spec; /* of a slice, or NULL */
    uint64_t slice, read_count;
    struct dr_budget budget;
    struct dr_cursor from;
    struct dr_take take;
    enum dr_code verdict, rc;
    struct dr_err err;
};

struct relay {
    pthread_mutex_t mutex; /* for the states */
    pthread_cond_t changed;
    const char *url;
    struct dr_sqldb_guards guards;
    struct leg leg[2];
    struct leg *next;        /* has begun the next batch, or NULL */
    bool takes_slices_whole; /* so the next batch is known before this one is read */
};

/* ---- a leg's thread ---- */

static void set_state(struct leg *l, enum leg_state state)
{
    (void)pthread_mutex_lock(&l->relay->mutex);
    l->state = state;
    (void)pthread_cond_broadcast(&l->relay->changed);
    (void)pthread_mutex_unlock(&l->relay->mutex);
}

static void note_read(void *arg)
{
    struct leg *l = arg;
    l->read_count = l->take.batch->count;
    set_state(l, LEG_CHANGING);
}

/* It holds locks, so it does not wait for longer than a batch may take. */
static enum dr_code await_turn(void *arg, struct dr_err *err)
{
    struct leg *l = arg;
    struct relay *r = l->relay;
    const struct timespec until = dr_mono_deadline(l->budget.ms_max);
    set_state(l, LEG_WAITING);
    (void)pthread_mutex_lock(&r->mutex);
    while (l->state == LEG_WAITING && pthread_cond_timedwait(&r->changed, &r->mutex, &until) == 0) {
    }
    while (l->state == LEG_CLAIMED) {
        (void)pthread_cond_wait(&r->changed, &r->mutex);
    }
    const enum dr_code verdict = l->state == LEG_DECIDED ? l->verdict : DR_STOPPED;
    l->state = l->state == LEG_WAITING ? LEG_DECIDED : l->state;
    (void)pthread_mutex_unlock(&r->mutex);
    return verdict == DR_OK ? DR_OK : dr_fail(err, verdict, "the batch did not get its turn");
}

static void *run_leg(void *arg)
{
    struct leg *l = arg;
    dr_sqldb_expect_guards(true);
    l->rc = DR_OK;
    if (l->store == nullptr) {
        l->rc = dr_store_open_guarded(l->relay->url, &l->relay->guards, &l->store, &l->err);
    }
    if (l->rc == DR_OK) {
        l->rc = dr_store_take(l->store, &l->range, &l->take, &l->err);
    }
    set_state(l, LEG_OVER);
    return nullptr;
}

/* ---- the step's thread ---- */

/* Waits until the leg has come at least so far, and returns its state. */
static enum leg_state await_state(struct leg *l, enum leg_state least)
{
    (void)pthread_mutex_lock(&l->relay->mutex);
    while (l->state < least) {
        (void)pthread_cond_wait(&l->relay->changed, &l->relay->mutex);
    }
    const enum leg_state state = l->state;
    (void)pthread_mutex_unlock(&l->relay->mutex);
    return state;
}

static enum leg_state state_of(struct leg *l)
{
    return await_state(l, LEG_IDLE);
}

/* Waits until the leg has its batch or is over. True if it waits for a verdict from now on. */
static bool claim(struct leg *l)
{
    (void)await_state(l, LEG_WAITING);
    (void)pthread_mutex_lock(&l->relay->mutex);
    const bool is_claimed = l->state == LEG_WAITING || l->state == LEG_CLAIMED;
    l->state = is_claimed ? LEG_CLAIMED : l->state;
    (void)pthread_mutex_unlock(&l->relay->mutex);
    return is_claimed;
}

/* The leg commits if the verdict is DR_OK. It is idle afterwards. */
static void finish(struct leg *l, enum dr_code verdict)
{
    if (state_of(l) == LEG_IDLE) {
        return;
    }
    if (claim(l)) {
        l->verdict = verdict;
        set_state(l, LEG_DECIDED);
    }
    (void)pthread_join(l->thread, nullptr);
    l->state = LEG_IDLE;
    l->is_connecting = false;
}

bool dr_relay_is_last(const struct dr_step_run *run, const struct dr_budget *budget,
                      uint64_t pending)
{
    const uint64_t done = run->lease->checkpoint.done + pending;
    return done <= run->lease->estimated && run->lease->estimated - done <= budget->items_max;
}

static bool start(struct leg *l, const struct dr_step_run *run, const struct dr_budget *budget,
                  uint64_t pending)
{
    l->range = run->spec.range;
    l->range.spec = l->spec != nullptr ? l->spec : l->range.spec;
    l->budget = *budget;
    l->budget.is_last = dr_relay_is_last(run, budget, pending);
    l->take = (struct dr_take){.budget = &l->budget,
                               .from = &l->from,
                               .before_commit = await_turn,
                               .after_reading = note_read,
                               .arg = l,
                               .batch = l->take.batch};
    dr_err_clear(&l->err);
    l->state = LEG_TAKING;
    if (pthread_create(&l->thread, nullptr, run_leg, l) != 0) {
        l->state = LEG_IDLE;
        return false;
    }
    return true;
}

/* The legs connect and read the table's description while the step goes on alone. */
static void create_relay(struct dr_step_run *run)
{
    struct relay *r = run->relay = dr_calloc(1, sizeof *r);
    (void)pthread_mutex_init(&r->mutex, nullptr);
    dr_mono_cond_init(&r->changed);
    r->url = run->lease->store_url;
    r->guards = dr_sqldb_guards_without_trips(dr_step_guards(run->env));
    for (struct leg *l = r->leg; l < r->leg + 2; l++) {
        l->relay = r;
        l->spec = run->slices.spec == nullptr ? nullptr : dr_strdup(run->slices.spec);
        l->is_connecting = dr_batch_create(&l->take.batch, nullptr) == DR_OK &&
                           start(l, run, &(struct dr_budget){}, 0);
    }
    if (dr_fault_pass("relay.connecting", nullptr) != DR_OK) { /* a test needs them from now on */
        finish(&r->leg[0], DR_STOPPED);
        finish(&r->leg[1], DR_STOPPED);
    }
}

/* A leg that is free and connected, or NULL. */
static struct leg *find_free(struct relay *r)
{
    for (struct leg *l = r->leg; l < r->leg + 2; l++) {
        if (l->is_connecting && state_of(l) == LEG_OVER) {
            finish(l, DR_STOPPED);
        }
        if (state_of(l) == LEG_IDLE && l->store != nullptr) {
            return l;
        }
    }
    return nullptr;
}

/* `after` NULL: at the start of the next slice. */
static void begin_next(struct dr_step_run *run, const struct dr_budget *budget,
                       const struct dr_cursor *after, uint64_t pending)
{
    const struct slices *slices = &run->slices;
    const bool is_wanted =
        run->relay->next == nullptr && (after != nullptr || slices->at + 1 < slices->count);
    struct leg *l = is_wanted ? find_free(run->relay) : nullptr;
    if (l == nullptr) {
        return;
    }
    dr_free(l->spec);
    l->spec = nullptr;
    l->slice = slices->at + (after == nullptr);
    l->from.len = 0;
    if (after != nullptr) {
        l->from = *after;
    }
    if ((slices->count == 0 || dr_step_slice_spec(run, l->slice, &l->spec, nullptr) == DR_OK) &&
        start(l, run, budget, pending)) {
        run->relay->next = l;
    }
}

void dr_relay_pass_on(struct dr_step_run *run)
{
    const struct dr_take *take = run->take;
    const struct dr_batch *b = take->batch;
    if (!take->budget->is_unbraked || !b->may_read_on || take->count < BATCH_ITEMS_MIN ||
        dr_legal_has_holds(dr_store_legal_holds(run->env->session.store))) {
        return;
    }
    if (run->relay != nullptr) {
        run->relay->takes_slices_whole = take->from->len == 0 && b->is_end;
        begin_next(run, take->budget, b->is_end ? nullptr : &b->after, take->count);
    } else if (run->lease->estimated >=
               run->lease->checkpoint.done + take->count + ITEMS_LEFT_MIN) {
        create_relay(run);
    }
}

static bool fits_turn(const struct leg *l, const struct dr_step_run *run,
                      const struct dr_take *take)
{
    return take->budget->is_unbraked && l->slice == run->slices.at &&
           l->range.epoch == run->spec.range.epoch && l->from.len == take->from->len &&
           memcmp(l->from.data, take->from->data, l->from.len) == 0 &&
           l->take.count <= take->budget->items_max * OVERSIZE_FACTOR;
}

static enum dr_code give_turn(struct leg *l, struct dr_take *take, struct dr_err *err)
{
    dr_batch_swap(take->batch, l->take.batch);
    take->count = l->take.count;
    take->is_full = l->take.is_full;
    const enum dr_code rc = take->before_commit(take->arg, err);
    finish(l, rc);
    DR_TRY(rc);
    return l->rc == DR_OK ? DR_OK : dr_fail_as(err, l->rc, &l->err);
}

enum dr_code dr_relay_take(struct dr_step_run *run, struct dr_take *take, struct dr_err *err)
{
    struct leg *l = run->relay == nullptr ? nullptr : run->relay->next;
    if (l != nullptr) {
        run->relay->next = nullptr;
        if (run->relay->takes_slices_whole && take->budget->is_unbraked) {
            begin_next(run, take->budget, nullptr, 0);
        } else if (take->budget->is_unbraked && await_state(l, LEG_CHANGING) == LEG_CHANGING) {
            const struct dr_batch *b = l->take.batch;
            begin_next(run, take->budget, b->is_end ? nullptr : &b->after, l->read_count);
        }
        if (claim(l) && fits_turn(l, run, take)) {
            return give_turn(l, take, err);
        }
        finish(l, DR_STOPPED);
    }
    if (l != nullptr && run->relay->next != nullptr) { /* the step's own connection goes on alone */
        finish(run->relay->next, DR_STOPPED);
        run->relay->next = nullptr;
    }
    return dr_store_take(run->env->session.store, &run->spec.range, take, err);
}

void dr_relay_end(struct dr_step_run *run)
{
    struct relay *r = run->relay;
    if (r == nullptr) {
        return;
    }
    for (struct leg *l = r->leg; l < r->leg + 2; l++) {
        finish(l, DR_STOPPED);
        dr_store_close(l->store);
        dr_batch_destroy(l->take.batch);
        dr_free(l->spec);
    }
    (void)pthread_cond_destroy(&r->changed);
    (void)pthread_mutex_destroy(&r->mutex);
    dr_free(r);
    run->relay = nullptr;
}
