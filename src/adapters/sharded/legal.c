/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds (store/legal_hold.h). sharded_open passes them on to each node, whose adapter knows
 * the table of a shard. Runs on the handle's thread. */
#include "sql/legal/legal.h"
#include "adapters/sharded/sharded_private.h"

static enum dr_code count_each_shard(struct sharded_store *s, const struct dr_legal_hold *hold,
                                     struct dr_legal_hold *added, struct dr_legal_count *out,
                                     struct dr_err *err)
{
    DR_TRY(sharded_begin(s, hold->table, err));
    for (uint32_t i = 0; i < sharded_count(s); i++) {
        struct sharded_copy copy;
        DR_TRY(sharded_open(s, i, 0, nullptr, &copy, err));
        if (added != nullptr && i == 0) {
            DR_TRY(dr_sql_legal_settle(copy.node->db, copy.schema, copy.table, added, err));
        }
        DR_TRY(dr_sql_legal_count(copy.node->db, copy.schema, copy.table, hold, out, err));
    }
    return DR_OK;
}

/* `added` is the hold once more if it is new, and otherwise NULL. */
static enum dr_code count_shards(struct sharded_store *s, const struct dr_legal_hold *hold,
                                 struct dr_legal_hold *added, struct dr_legal_count *out,
                                 struct dr_err *err)
{
    enum dr_code rc = count_each_shard(s, hold, added, out, err);
    return sharded_end(s, rc == DR_OK ? sharded_check_map(s, err) : rc, err);
}

/* Every SQL hold may concern a sharded table, but only these can be counted here. */
static enum dr_code count(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err)
{
    return hold->is_sharded ? count_shards(impl, hold, nullptr, out, err)
                            : dr_fail(err, DR_NOT_FOUND, "the hold is not on a sharded table");
}

static enum dr_code examine(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err)
{
    struct sharded_store *s = impl;
    if (hold->table == nullptr) {
        return dr_fail(err, DR_INPUT, "name the table with --table");
    }
    DR_TRY(count_shards(s, hold, hold, out, err));
    hold->table = dr_arena_strdup(hold->arena, s->table);
    hold->is_sharded = true;
    return DR_OK;
}

static void use(void *impl, struct dr_legal_holds *holds)
{
    ((struct sharded_store *)impl)->holds = holds;
}

const struct dr_legal_ops sharded_legal_ops = {.examine = examine, .count = count, .use = use};
