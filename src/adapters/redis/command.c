/* SPDX-License-Identifier: Apache-2.0 */
/* Commands: adding a member to a set and removing it. */
#include <assert.h>
#include <string.h>

#include "adapters/redis/redis_private.h"

static enum dr_code change_set(struct redis_store *s, const char *node,
                               const struct dr_store_command *c, struct dr_err *err)
{
    static const char point_sent[] = "store.redis.command.sent";
    const char *argv[] = {c->action == DR_DO_ADD_MEMBER ? "SADD" : "SREM", c->set, c->member};
    size_t bytes[] = {strlen(argv[0]), strlen(c->set), strlen(c->member)};
    struct redis_call call = {.argc = 3, .argv = argv, .bytes = bytes};
    dr_arena_reset(s->scratch);
    enum dr_code rc = redis_learn(s, err);
    if (rc == DR_OK || !s->is_cluster) {
        call.slot = redis_slot_of(s, call.argv[1], call.bytes[1]);
        rc = redis_exchange(s, node, &call, 1, point_sent, err);
    }
    if (rc == DR_OK) {
        rc = redis_sentinel_confirm(s, err);
    }
    if (rc == DR_UNKNOWN) {
        rc = dr_fail(err, DR_UNREACHABLE, "redis: the reply to %s was lost; it may be repeated",
                     call.argv[0]);
    }
    assert(rc != DR_OK || call.reply != nullptr);
    if (rc == DR_OK &&
        redis_is_error(call.reply, "OOM")) { /* a rollback must end, not wait for ever */
        rc = dr_fail(err, DR_REFUSED,
                     "redis %s: is out of memory; free some or raise maxmemory, and run the "
                     "rollback again",
                     call.to->name);
    } else if (rc == DR_OK && call.reply->type != REDIS_REPLY_INTEGER) {
        rc = redis_fail_reply(call.to, call.reply, call.argv[0], err);
    }
    redis_calls_free(&call, 1);
    return rc;
}

enum dr_code redis_command(void *impl, const char *node, const struct dr_store_command *first,
                           struct dr_err *err)
{
    for (const struct dr_store_command *c = first; c != nullptr; c = c->next) {
        if (c->action != DR_DO_ADD_MEMBER && c->action != DR_DO_REMOVE_MEMBER) {
            return dr_store_command_unsupported(c, "Redis", err);
        }
        DR_TRY(change_set(impl, node, c, err));
    }
    return DR_OK;
}
