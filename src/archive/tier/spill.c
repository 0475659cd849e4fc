/* SPDX-License-Identifier: Apache-2.0 */
/* Collects one batch of chunks while a thread writes the one before. */
#include <pthread.h>

#include "archive/tier/spill_private.h"
#include "base/array.h"
#include "base/spool.h"
#include "base/str.h"

constexpr size_t BATCH_BYTES_MAX = 1000 * 1024;

struct batch {
    struct dr_str data;
    size_t *upto; /* where each chunk ends */
    size_t count, room;
};

struct tier_spill {
    uint64_t count; /* of all chunks */
    struct batch open;
    pthread_mutex_t mutex; /* among readers */
    pthread_t thread;
    bool has_thread;
    /* These belong to the thread while there is one. */
    struct batch closed;
    struct dr_spool *spool;
    enum dr_code rc;
    struct dr_err why;
};

static void *write_closed(void *spill)
{
    struct tier_spill *s = spill;
    struct batch *b = &s->closed;
    for (size_t i = 0; i < b->count && s->rc == DR_OK; i++) {
        const size_t from = i == 0 ? 0 : b->upto[i - 1];
        s->rc = dr_spool_add_bytes(s->spool, b->data.data + from, b->upto[i] - from, &s->why);
    }
    b->count = 0;
    dr_str_clear(&b->data);
    return nullptr;
}

static void join_thread(struct tier_spill *s)
{
    if (s->has_thread) {
        (void)pthread_join(s->thread, nullptr);
        s->has_thread = false;
    }
}

static enum dr_code check_failure(const struct tier_spill *s, struct dr_err *err)
{
    return s->rc == DR_OK ? DR_OK : dr_fail_as(err, s->rc, &s->why);
}

/* Waits until the closed batch is written, and puts the open one in its place. */
static enum dr_code swap_batches(struct tier_spill *s, struct dr_err *err)
{
    join_thread(s);
    const struct batch empty = s->closed;
    s->closed = s->open;
    s->open = empty;
    return check_failure(s, err);
}

static enum dr_code begin_writing(struct tier_spill *s, struct dr_err *err)
{
    DR_TRY(swap_batches(s, err));
    s->has_thread = pthread_create(&s->thread, nullptr, write_closed, s) == 0;
    if (!s->has_thread) {
        (void)write_closed(s);
    }
    return DR_OK;
}

static enum dr_code write_all(struct tier_spill *s, struct dr_err *err)
{
    DR_TRY(swap_batches(s, err));
    (void)write_closed(s);
    return check_failure(s, err);
}

struct tier_spill *tier_spill_create(void)
{
    struct tier_spill *s = dr_calloc(1, sizeof *s);
    (void)pthread_mutex_init(&s->mutex, nullptr);
    s->spool = dr_spool_create();
    return s;
}

void tier_spill_destroy(struct tier_spill *s)
{
    if (s == nullptr) {
        return;
    }
    join_thread(s);
    (void)pthread_mutex_destroy(&s->mutex);
    dr_str_fini(&s->open.data);
    dr_str_fini(&s->closed.data);
    dr_free(s->open.upto);
    dr_free(s->closed.upto);
    dr_spool_destroy(s->spool);
    dr_free(s);
}

enum dr_code tier_spill_add(struct tier_spill *s, const void *data, size_t bytes,
                            uint64_t *number_out, struct dr_err *err)
{
    *number_out = s->count++;
    if (bytes > BATCH_BYTES_MAX) { /* a copy would take too much memory */
        DR_TRY(write_all(s, err));
        s->rc = dr_spool_add_bytes(s->spool, data, bytes, &s->why);
        return check_failure(s, err);
    }
    if (s->open.data.len + bytes > BATCH_BYTES_MAX) {
        DR_TRY(begin_writing(s, err));
    }
    dr_str_addn(&s->open.data, data, bytes);
    DR_ARRAY_GROW(s->open.upto, s->open.count, s->open.room);
    s->open.upto[s->open.count++] = s->open.data.len;
    return DR_OK;
}

enum dr_code tier_spill_read(struct tier_spill *s, uint64_t number, char **out, struct dr_err *err)
{
    (void)pthread_mutex_lock(&s->mutex);
    const enum dr_code rc = write_all(s, err);
    (void)pthread_mutex_unlock(&s->mutex);
    return rc == DR_OK ? dr_spool_read(s->spool, number, out, err) : rc;
}
