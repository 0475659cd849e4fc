/* SPDX-License-Identifier: Apache-2.0 */
/* What every part of a peer may ask: its catalog, whether it is stopping or has caught up, and the
 * clock of versions. Any thread. */
#include "base/backoff.h"
#include "base/clock.h"
#include "collections/peer/machine.h"
#include "collections/peer/peer.h"

constexpr int64_t CATCH_UP_PAUSE_MS = 10;
constexpr int COUNTER_BITS = 20;
constexpr int64_t SKEW_MS = 1000;

bool dr_cluster_is_distributed(const struct dr_cluster *c)
{
    return c->is_distributed;
}

struct dr_catalog *dr_cluster_catalog(const struct dr_cluster *c)
{
    return dr_catalog_fsm_state(&c->machine);
}

bool dr_cluster_is_stopping(void *cluster)
{
    struct dr_cluster *c = cluster;
    (void)pthread_mutex_lock(&c->lock);
    bool is_stopping = c->is_stopping;
    (void)pthread_mutex_unlock(&c->lock);
    return is_stopping;
}

/* A peer that has just started sees an old state: it may not know yet that its replica is dead. */
bool dr_cluster_catch_up(struct dr_cluster *c, uint64_t timeout_ms)
{
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)timeout_ms;
    while (!atomic_load(&c->is_caught_up) && dr_mono_now() < until &&
           !dr_wait_ms(CATCH_UP_PAUSE_MS, dr_cluster_is_stopping, c)) {
    }
    return atomic_load(&c->is_caught_up) && !atomic_load(&c->is_foreign);
}

void dr_keeper_wake(struct dr_cluster *c)
{
    dr_bell_ring(&c->wake);
}

uint64_t dr_caller_timeout(const struct dr_cluster_caller *who)
{
    return who == nullptr || who->timeout_ms == 0 ? DR_CLUSTER_TIMEOUT_MS : who->timeout_ms;
}

/* --- versions of points: milliseconds and a counter, never backwards --- */

uint64_t dr_cluster_next_version(struct dr_cluster *c)
{
    uint64_t now = (uint64_t)dr_wall_now() << COUNTER_BITS;
    uint_fast64_t last = atomic_load(&c->clock);
    uint64_t next = 0;
    do {
        next = last >= now ? last + 1 : now;
        /* The low bits hold the peer's id, so two peers never issue the same version. */
        next = (next & ~UINT64_C(0xff)) + (c->id & 0xff);
        next = next <= last ? next + 0x100 : next;
    } while (!atomic_compare_exchange_weak(&c->clock, &last, next));
    return next;
}

void dr_cluster_see_version(struct dr_cluster *c, uint64_t version)
{
    uint_fast64_t last = atomic_load(&c->clock);
    while (last < version && !atomic_compare_exchange_weak(&c->clock, &last, version)) {
    }
}

/* A much later version that is in the past by now is taken as later. It may be a client's next
 * write after it gave up waiting for `own`. */
bool dr_version_may_precede(uint64_t higher, uint64_t own)
{
    uint64_t ms = higher >> COUNTER_BITS;
    return ms <= (own >> COUNTER_BITS) + SKEW_MS || ms > (uint64_t)dr_wall_now();
}
