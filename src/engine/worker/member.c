/* SPDX-License-Identifier: Apache-2.0 */
/* The thread that renews the daemon's lease on shared state, and joins again when it is lost. It
 * does nothing else, so that no slow call can cost the lease. */
#include <time.h>

#include "engine/worker/worker_private.h"

/* The interval grows with the number of daemons. New work is still noticed soon by one of them. */
constexpr int BEAT_MS_EACH = 100;
constexpr int64_t BEAT_MS_MIN = 200;
constexpr int64_t BEAT_MS_MAX = 1000;
constexpr int64_t REJOIN_MS = 500;

/* Unlike dr_mono_now, this goes on while the machine is suspended, as the lease does. */
static int64_t boot_ms(void)
{
    struct timespec now = {};
    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

bool dr_member_may_work(struct pool *p, uint32_t term)
{
    return !p->control->is_shared ||
           (boot_ms() < atomic_load(&p->member.until) && term == atomic_load(&p->control->term));
}

static void publish(struct pool *p, const struct dr_heartbeat_reply *reply)
{
    struct pool_member *m = &p->member;
    (void)pthread_mutex_lock(&p->mutex);
    m->reply = *reply;
    m->is_reply_new = true;
    (void)pthread_mutex_unlock(&p->mutex);
    if (!reply->has_offer) {
        atomic_store(&m->offered_since, 0);
        return;
    }
    int_fast64_t none = 0;
    (void)atomic_compare_exchange_strong(&m->offered_since, &none, (int_fast64_t)dr_mono_now());
    atomic_store(&m->has_offer, true);
    dr_bell_ring(&p->more_work);
}

/* Joins if necessary, and renews the daemon's lease. Its loss raises the term, which ends all
 * steps. Returns the milliseconds until the next one. */
static uint64_t beat(struct pool *p, bool *is_joined)
{
    const struct dr_pool_config *c = p->config;
    struct dr_heartbeat_reply reply = {};
    struct dr_err err = {};
    enum dr_code rc = *is_joined ? DR_OK : dr_queue_join(c->queue, c->until_op, p->threads, &err);
    const int64_t begin = boot_ms(); /* before the database reads its clock */
    *is_joined = rc == DR_OK;
    if (rc == DR_OK) {
        rc = dr_queue_beat(c->queue, &reply, &err);
    }
    dr_pool_note(p, rc, &err);
    if (rc == DR_LOST) {
        atomic_store(&p->member.until, 0);
        (void)atomic_fetch_add(&p->control->term, 1);
        *is_joined = false;
        publish(p, &(struct dr_heartbeat_reply){});
        dr_log_err(c->log, DR_LOG_WARN, "this daemon has lost its lease and joins again", &err);
        return BEAT_MS_MIN;
    }
    if (rc != DR_OK) {
        return REJOIN_MS;
    }
    const bool is_first = atomic_exchange(&p->member.until, begin + DR_DAEMON_WORK_MS) == 0;
    publish(p, &reply);
    if (is_first) {
        dr_bell_ring(&p->cleanup_tasks); /* it may lead now */
    }
    const uint64_t ms = (uint64_t)reply.daemons * BEAT_MS_EACH;
    return ms < BEAT_MS_MIN ? BEAT_MS_MIN : ms > BEAT_MS_MAX ? BEAT_MS_MAX : ms;
}

static void *member_main(void *arg)
{
    struct pool *p = arg;
    bool is_joined = false;
    while (dr_bell_wait(&p->member.heartbeat, beat(p, &is_joined))) {
    }
    return nullptr;
}

static void fini_member(struct pool_member *m)
{
    dr_bell_fini(&m->heartbeat);
    (void)pthread_mutex_destroy(&m->claiming);
}

enum dr_code dr_member_start(struct pool *p, struct dr_err *err)
{
    struct pool_member *m = &p->member;
    dr_queue_leave(p->config->queue); /* an earlier pool of this process */
    (void)pthread_mutex_init(&m->claiming, nullptr);
    dr_bell_init(&m->heartbeat);
    if (pthread_create(&m->thread, nullptr, member_main, p) != 0) {
        fini_member(m);
        return dr_fail(err, DR_NOMEM, "the heartbeat thread cannot be started");
    }
    return DR_OK;
}

void dr_member_stop(struct pool *p)
{
    dr_bell_close(&p->member.heartbeat);
    (void)pthread_join(p->member.thread, nullptr);
    fini_member(&p->member);
}
