/* SPDX-License-Identifier: Apache-2.0 */
/* The pings come at random times, so that they do not fall into step with the batches.
 * The probe reads no table and may outlive its step, so it has none of the step's guards. */
#include "engine/worker/probe.h"

#include <stdatomic.h>

#include "base/backoff.h"
#include "base/bell.h"
#include "base/text.h"
#include "store/store.h"

constexpr int POLL_EVERY = 12;
constexpr int64_t RETRY_MS = 5000;
constexpr int64_t JOIN_MS = 1000;

struct dr_probe {
    char *url;
    pthread_t thread;
    struct dr_bell stop, stopped;
    atomic_int owners;
    pthread_mutex_t mutex;
    struct dr_pings pings;
};

static void release(struct dr_probe *p)
{
    if (atomic_fetch_sub(&p->owners, 1) == 1) {
        (void)pthread_mutex_destroy(&p->mutex);
        dr_bell_fini(&p->stop);
        dr_bell_fini(&p->stopped);
        dr_text_wipe(p->url);
        dr_free(p);
    }
}

static enum dr_code ping(struct dr_probe *p, struct dr_store *store, bool is_poll,
                         struct dr_err *err)
{
    const int64_t begin_us = dr_mono_us();
    uint64_t waiters = 0;
    DR_TRY(dr_store_ping(store, is_poll ? &waiters : nullptr, err));
    (void)pthread_mutex_lock(&p->mutex);
    p->pings.polls += is_poll;
    p->pings.waiters += (double)waiters;
    if (!is_poll) {
        dr_pings_add(&p->pings, dr_mono_us() - begin_us);
    }
    (void)pthread_mutex_unlock(&p->mutex);
    return DR_OK;
}

static void *run_probe(void *arg)
{
    struct dr_probe *p = arg;
    do {
        struct dr_store *store = nullptr;
        struct dr_err err = {};
        enum dr_code rc = dr_store_open(p->url, &store, &err);
        for (unsigned n = 0;
             rc == DR_OK && dr_bell_wait(&p->stop, 1 + dr_random() % (2 * DR_PING_EVERY_MS - 1));
             n++) {
            rc = ping(p, store, n % POLL_EVERY == 0, &err);
        }
        dr_store_close(store);
    } while (dr_bell_wait(&p->stop, RETRY_MS));
    dr_bell_close(&p->stopped);
    release(p);
    return nullptr;
}

struct dr_probe *dr_probe_start(const char *url)
{
    struct dr_probe *p = dr_calloc(1, sizeof *p);
    p->url = dr_strdup(url);
    dr_bell_init(&p->stop);
    dr_bell_init(&p->stopped);
    (void)pthread_mutex_init(&p->mutex, nullptr);
    atomic_init(&p->owners, 2);
    if (pthread_create(&p->thread, nullptr, run_probe, p) != 0) {
        p->owners = 1;
        release(p);
        return nullptr;
    }
    return p;
}

void dr_probe_collect(struct dr_probe *p, struct dr_pings *into)
{
    if (p == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&p->mutex);
    for (uint64_t i = 0; i < p->pings.times.count && i < DR_TIMES_MAX; i++) {
        dr_times_add(&into->times, p->pings.times.us[i]);
    }
    into->polls += p->pings.polls;
    into->waiters += p->pings.waiters;
    p->pings = (struct dr_pings){.least_us = p->pings.least_us};
    (void)pthread_mutex_unlock(&p->mutex);
}

/* A pooler may keep the probe waiting for the step's own connection. The thread then ends alone. */
void dr_probe_stop(struct dr_probe *p)
{
    if (p != nullptr) {
        dr_bell_close(&p->stop);
        (void)(dr_bell_wait(&p->stopped, JOIN_MS) ? pthread_detach(p->thread)
                                                  : pthread_join(p->thread, nullptr));
        release(p);
    }
}
