/* SPDX-License-Identifier: Apache-2.0 */
/* Shortens a shard's log before a switch, while writes go on. The log grows between two tries of a
 * switch, and during the whole hold before a rollback; a fence has no time for that much. */
#include <inttypes.h>

#include "tables/runner/fleet_private.h"

constexpr int LEFT_ENOUGH = 100;
constexpr int BATCH_ROWS = 10000;
constexpr size_t BATCH_BYTES = 64 << 20;
constexpr int64_t BATCH_MS = 1000;
constexpr int64_t TRY_MS = 60000; /* after that, a pause or a stop gets its turn */

/* Under heavy writes, the log stays as long as what arrives during one batch. */
static bool is_caught_up(uint64_t left, uint64_t left_before)
{
    return left <= LEFT_ENOUGH || (left >= left_before && left < BATCH_ROWS);
}

enum dr_code fleet_catch_up(struct fleet *f, const struct dr_shard_id *id, const char *source_node,
                            const struct dr_table_names *idle, struct dr_err *err)
{
    const struct dr_budget budget = {
        .items_max = BATCH_ROWS, .bytes_max = BATCH_BYTES, .ms_max = BATCH_MS};
    struct dr_store *source = nullptr;
    struct dr_store *target[DR_TABLE_NAMES_MAX];
    struct dr_shard_facts facts = {};
    dr_mono_ms until = dr_mono_now() + TRY_MS;
    DR_TRY(fleet_open_node(f, id->table, source_node, &source, err));
    DR_TRY(fleet_note(f, source_node, dr_shard_state(source, id, &facts, err)));
    for (uint32_t i = 0; i < idle->count; i++) {
        DR_TRY(fleet_open_node(f, id->table, idle->name[i], &target[i], err));
    }
    uint64_t left = facts.log_rows;
    uint64_t left_before = UINT64_MAX;
    while (!is_caught_up(left, left_before)) {
        uint64_t applied = 0;
        if (dr_mono_now() >= until) {
            return dr_fail(err, DR_BUSY,
                           "shard %s: at least %" PRIu64
                           " changes are still to be copied before the switch; writes go on",
                           id->name, left);
        }
        left_before = left;
        DR_TRY(dr_shard_follow(source, target, idle->count, id, &budget, &applied, &left, err));
    }
    return DR_OK;
}
