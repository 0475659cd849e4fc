/* SPDX-License-Identifier: Apache-2.0 */
/* One list for the process, oldest first. Any thread. */
#include "engine/operation/glimpses.h"

#include <pthread.h>
#include <string.h>

#include "base/clock.h"

constexpr int WAITING_MAX = 1000;

static struct {
    int64_t op_id;
    dr_mono_ms added_at;
    json_t *glimpse;
} waiting[WAITING_MAX];
static size_t waiting_count;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

static void remove_at(size_t i)
{
    json_decref(waiting[i].glimpse);
    waiting_count--;
    memmove(&waiting[i], &waiting[i + 1], (waiting_count - i) * sizeof waiting[0]);
}

static void remove_old(void)
{
    while (waiting_count > 0 && dr_mono_now() - waiting[0].added_at > DR_DAY_MS) {
        remove_at(0);
    }
}

void dr_glimpses_add(int64_t op_id, json_t *glimpse)
{
    (void)pthread_mutex_lock(&mutex);
    remove_old();
    if (waiting_count == WAITING_MAX) {
        remove_at(0);
    }
    waiting[waiting_count].op_id = op_id;
    waiting[waiting_count].added_at = dr_mono_now();
    waiting[waiting_count++].glimpse = glimpse;
    (void)pthread_mutex_unlock(&mutex);
}

json_t *dr_glimpses_take(int64_t op_id)
{
    json_t *list = json_array();
    (void)pthread_mutex_lock(&mutex);
    remove_old();
    for (size_t i = 0; i < waiting_count;) {
        if (waiting[i].op_id == op_id) {
            (void)json_array_append(list, waiting[i].glimpse);
            remove_at(i);
        } else {
            i++;
        }
    }
    (void)pthread_mutex_unlock(&mutex);
    return list;
}
