/* SPDX-License-Identifier: Apache-2.0 */
/* One ring of time buckets per operation and resolution. */
#include "obs/timeline.h"

#include <pthread.h>
#include <string.h>

#include "base/json_build.h"
#include "base/mem.h"

constexpr int OPS_MAX = 64;
constexpr int BUCKETS = 150;
constexpr int RESOLUTIONS = 3;
constexpr int SPEED_BUCKETS = 15;
constexpr int64_t SPAN_MS_MIN = 1000;

static const int64_t interval_ms[RESOLUTIONS] = {2000, 72000, 1728000}; /* 5 min, 3 h, 3 days */

struct bucket {
    int64_t number; /* intervals since the first batch */
    uint64_t items, batches, steps;
    double ms, ms_max;
};

struct series {
    int64_t op_id;
    dr_mono_ms first_at, last_at;
    struct bucket ring[RESOLUTIONS][BUCKETS];
};

struct dr_timeline {
    pthread_mutex_t mutex;
    struct series series[OPS_MAX];
};

struct dr_timeline *dr_timeline_create(void)
{
    struct dr_timeline *t = dr_calloc(1, sizeof *t);
    (void)pthread_mutex_init(&t->mutex, nullptr);
    return t;
}

void dr_timeline_destroy(struct dr_timeline *t)
{
    if (t != nullptr) {
        (void)pthread_mutex_destroy(&t->mutex);
        dr_free(t);
    }
}

/* The operation's series, or else the one that has been idle for longest. */
static struct series *find_slot(struct dr_timeline *t, int64_t op_id)
{
    struct series *oldest = t->series;
    for (struct series *s = t->series; s < t->series + OPS_MAX; s++) {
        if (s->op_id == op_id) {
            return s;
        }
        oldest = s->last_at < oldest->last_at ? s : oldest;
    }
    return oldest;
}

/* Callers read the clock before they get the lock, so `now` may lie a little behind. */
static int64_t age_ms(const struct series *s, dr_mono_ms now)
{
    return now > s->first_at ? now - s->first_at : 0;
}

static struct bucket bucket_at(const struct series *s, int resolution, int64_t number)
{
    const struct bucket *b = &s->ring[resolution][number % BUCKETS];
    return b->number == number ? *b : (struct bucket){.number = number};
}

static double per_second(uint64_t count, int64_t span_ms)
{
    return 1000.0 * (double)count / (double)(span_ms > SPAN_MS_MIN ? span_ms : SPAN_MS_MIN);
}

void dr_timeline_add(struct dr_timeline *t, dr_mono_ms now, struct dr_timeline_batch batch)
{
    if (t == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&t->mutex);
    struct series *s = find_slot(t, batch.op_id);
    if (s->op_id != batch.op_id) {
        memset(s, 0, sizeof *s);
        s->op_id = batch.op_id;
        s->first_at = now;
    }
    s->last_at = now;
    for (int r = 0; r < RESOLUTIONS; r++) {
        struct bucket b = bucket_at(s, r, age_ms(s, now) / interval_ms[r]);
        b.items += batch.items;
        b.steps += batch.ends_step;
        b.batches++;
        b.ms += batch.ms;
        b.ms_max = batch.ms > b.ms_max ? batch.ms : b.ms_max;
        s->ring[r][b.number % BUCKETS] = b;
    }
    (void)pthread_mutex_unlock(&t->mutex);
}

struct dr_speed dr_timeline_speed(struct dr_timeline *t, dr_mono_ms now, int64_t op_id)
{
    uint64_t items = 0;
    uint64_t steps = 0;
    int64_t span_ms = 0;
    (void)pthread_mutex_lock(&t->mutex);
    const struct series *s = find_slot(t, op_id);
    const int64_t last = s->op_id == op_id ? age_ms(s, now) / interval_ms[0] : -1;
    for (int64_t n = last; n >= 0 && n > last - SPEED_BUCKETS; n--) {
        const struct bucket b = bucket_at(s, 0, n);
        items += b.items;
        steps += b.steps;
        span_ms = b.batches > 0 ? age_ms(s, now) - n * interval_ms[0] : span_ms;
    }
    (void)pthread_mutex_unlock(&t->mutex);
    return (struct dr_speed){per_second(items, span_ms), per_second(steps, span_ms)};
}

static json_t *point_json(struct bucket b, int64_t span_ms)
{
    return b.batches == 0 ? json_pack("[i, n, n]", 0)
                          : json_pack("[f, f, f]", per_second(b.items, span_ms),
                                      b.ms / (double)b.batches, b.ms_max);
}

static json_t *ring_json(const struct series *s, int resolution, dr_mono_ms now)
{
    const int64_t interval = interval_ms[resolution];
    /* An interval that has only just begun would show as a dip. */
    const int64_t last = (age_ms(s, now) - SPAN_MS_MIN) / interval;
    json_t *points = json_array();
    for (int64_t n = last >= BUCKETS - 2 ? last - (BUCKETS - 2) : 0; n <= last; n++) {
        const int64_t span_ms = age_ms(s, now) - n * interval;
        json_t *point =
            point_json(bucket_at(s, resolution, n), span_ms < interval ? span_ms : interval);
        dr_json_push(&points, point);
    }
    return json_pack("{s:I, s:o}", "interval_ms", (json_int_t)interval, "points", points);
}

json_t *dr_timeline_json(struct dr_timeline *t, dr_mono_ms now, int64_t op_id)
{
    (void)pthread_mutex_lock(&t->mutex);
    const struct series *s = find_slot(t, op_id);
    json_t *list = s->op_id != op_id ? json_array()
                                     : json_pack("[o, o, o]", ring_json(s, 0, now),
                                                 ring_json(s, 1, now), ring_json(s, 2, now));
    (void)pthread_mutex_unlock(&t->mutex);
    return list;
}
