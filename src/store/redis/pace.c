/* SPDX-License-Identifier: Apache-2.0 */
/* Sizes round trips by the server's latency. Pure.
 *
 * Redis has one thread: another client waits for as long as the commands that drover sent at once
 * take. That time is the round trip minus an idle one. It is kept near `hold_us`, or near the idle
 * round trip on a slower network, where it then at most doubles what other clients see. */
#include <string.h>

#include "store/redis/redis_private.h"

enum { KEYS_MIN = RD_KEYS_PER_COMMAND, KEYS_FIRST = 256, KEYS_MAX = 4096, STEP_DIVISOR = 8 };

struct rd_pace *rd_pace_of(struct rd_store *s, const char *command)
{
    struct rd_pace *p = s->pace;
    while (p < &s->pace[RD_PACES_MAX - 1] && p->command != NULL &&
           strcmp(p->command, command) != 0) {
        p++;
    }
    if (p->command == NULL) {
        *p = (struct rd_pace){.command = command, .keys = KEYS_FIRST};
    }
    return p;
}

void rd_pace_note(const struct rd_store *s, struct rd_pace *p, struct rd_node *n, size_t keys,
                  int64_t spent_us)
{
    const int64_t hold_us = (int64_t)s->number[RD_HOLD_US];
    n->idle_us = spent_us < n->idle_us ? spent_us : n->idle_us;
    const int64_t busy_us = spent_us - n->idle_us;
    if (hold_us > 0 && busy_us > hold_us && busy_us > n->idle_us) {
        p->keys -= p->keys / STEP_DIVISOR;
    } else if (keys + RD_KEYS_PER_COMMAND > p->keys) {
        p->keys += p->keys / STEP_DIVISOR;
    }
    p->keys = p->keys < KEYS_MIN ? KEYS_MIN : p->keys > KEYS_MAX ? KEYS_MAX : p->keys;
}
