/* SPDX-License-Identifier: Apache-2.0 */
/* A bell is a condition variable that remembers a signal. Any thread. */
#include "base/bell.h"

#include "base/clock.h"

void dr_bell_init(struct dr_bell *b)
{
    *b = (struct dr_bell){};
    (void)pthread_mutex_init(&b->mutex, nullptr);
    dr_mono_cond_init(&b->changed);
}

void dr_bell_fini(struct dr_bell *b)
{
    (void)pthread_cond_destroy(&b->changed);
    (void)pthread_mutex_destroy(&b->mutex);
}

void dr_bell_ring(struct dr_bell *b)
{
    (void)pthread_mutex_lock(&b->mutex);
    b->has_rung = true;
    (void)pthread_cond_signal(&b->changed);
    (void)pthread_mutex_unlock(&b->mutex);
}

void dr_bell_close(struct dr_bell *b)
{
    (void)pthread_mutex_lock(&b->mutex);
    b->is_closed = true;
    (void)pthread_cond_broadcast(&b->changed);
    (void)pthread_mutex_unlock(&b->mutex);
}

bool dr_bell_wait(struct dr_bell *b, uint64_t ms)
{
    const struct timespec until = dr_mono_deadline(ms);
    (void)pthread_mutex_lock(&b->mutex);
    while (!b->has_rung && !b->is_closed &&
           pthread_cond_timedwait(&b->changed, &b->mutex, &until) == 0) {
    }
    b->has_rung = false;
    const bool is_open = !b->is_closed;
    (void)pthread_mutex_unlock(&b->mutex);
    return is_open;
}
