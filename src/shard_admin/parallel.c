/* SPDX-License-Identifier: Apache-2.0 */
/* Works on the tables of several stores at once. Each store is used by one thread. */
#include <pthread.h>

#include "shard_admin/layout.h"

constexpr int LANES_MAX = 8;

struct lane {
    struct dr_shard_task *task;
    size_t count;
    dr_shard_work *work;
    void *arg;
    pthread_t thread;
    size_t at; /* the task that has failed, or `count` */
    uint32_t number;
    enum dr_code rc;
    struct dr_err err;
    bool has_thread;
};

static void *run_lane(void *arg)
{
    struct lane *l = arg;
    for (; l->at < l->count; l->at++) {
        struct dr_shard_task *task = &l->task[l->at];
        if (task->lane == l->number && (l->rc = l->work(l->arg, task, &l->err)) != DR_OK) {
            break;
        }
    }
    return nullptr;
}

/* Returns the number of lanes. */
static uint32_t assign_lanes(struct dr_shard_task *task, size_t count)
{
    uint32_t stores = 0;
    for (size_t i = 0; i < count; i++) {
        size_t first = 0;
        while (task[first].location->store != task[i].location->store) {
            first++;
        }
        task[i].lane = first < i ? task[first].lane : stores++ % LANES_MAX;
    }
    return stores < LANES_MAX ? stores : LANES_MAX;
}

enum dr_code dr_shard_run_tasks(struct dr_shard_task *task, size_t count, dr_shard_work *work,
                                void *arg, struct dr_err *err)
{
    struct lane lane[LANES_MAX];
    const struct lane *failed = nullptr;
    const uint32_t lanes = assign_lanes(task, count);
    for (uint32_t i = 0; i < lanes; i++) {
        struct lane *l = &lane[i];
        *l = (struct lane){.task = task, .count = count, .work = work, .arg = arg, .number = i};
        l->has_thread = i > 0 && pthread_create(&l->thread, nullptr, run_lane, l) == 0;
    }
    for (uint32_t i = 0; i < lanes; i++) {
        struct lane *l = &lane[i];
        if (l->has_thread) {
            (void)pthread_join(l->thread, nullptr);
        } else {
            (void)run_lane(l);
        }
        failed = l->rc != DR_OK && (failed == nullptr || l->at < failed->at) ? l : failed;
    }
    return failed == nullptr ? DR_OK : dr_fail_as(err, failed->rc, &failed->err);
}

struct dr_shard_task *dr_shard_list_tasks(const struct dr_shard_layout *layout, struct dr_arena *a,
                                          size_t *count_out)
{
    size_t room = 1;
    for (uint32_t s = 0; s < layout->shard_count; s++) {
        room += layout->shard[s].count;
    }
    struct dr_shard_task *task = dr_arena_array(a, room, sizeof *task);
    *count_out = 0;
    for (uint32_t s = 0; s < layout->shard_count; s++) {
        for (uint32_t i = 0; i < layout->shard[s].count; i++) {
            task[(*count_out)++] =
                (struct dr_shard_task){.location = &layout->shard[s].location[i], .shard = s};
        }
    }
    return task;
}
