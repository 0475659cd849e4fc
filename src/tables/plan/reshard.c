/* SPDX-License-Identifier: Apache-2.0 */
/* Plans a change of the number of shards or of copies. The rows go to new tables, which have the
 * names of the next generation, and the whole table is switched at once. */
#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "tables/catalog/record.h"
#include "tables/plan/plan_private.h"

enum {
    STAGE_CLEAR = 1,
    STAGE_MAKE,
    STAGE_TRANSFER,
    STAGE_SWITCH = STAGE_TRANSFER + TABLE_TRANSFER_STAGES,
    STAGE_GRACE_PERIOD,
    STAGE_CLOSE,
    STAGE_RETIRE,
    STAGE_END
};
/* PostgreSQL has 63 bytes for a name, of which "drover_capture_" takes the rest. */
constexpr int SHARD_NAME_BYTES_MAX = 48;

static uint32_t generation_of(struct table_plan_planner *p)
{
    const char *suffix = table_plan_shard_name(p, 0) + strlen(dr_shard_stem(p->table, "").text);
    return suffix[1] == 'g' ? (uint32_t)(suffix[2] - '0') : 0; /* "_g1_s0" or "_s0" */
}

static const char *name_in(struct table_plan_planner *p, const json_t *layout, uint32_t shard)
{
    char name[DR_LAYOUT_NAME_BYTES];
    dr_layout_name(layout, shard, name);
    return table_plan_text(p, "%s", name);
}

static json_t *make_layout(struct table_plan_planner *p, uint32_t generation,
                           const struct dr_layout_plan *l, uint32_t rf)
{
    char stem[DR_TABLE_STEM_BYTES];
    dr_table_stem(p->table, generation, stem);
    json_t *layout = table_plan_layout(p, stem, l);
    dr_json_put(&layout, "rf", json_integer(rf));
    return layout;
}

/* --- what may be planned --- */

static enum dr_code check_old_shards(struct table_plan_planner *p, struct dr_err *err)
{
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        for (uint32_t i = 0; i < p->from.count[s]; i++) {
            const uint32_t node = p->from.holder[s][i];
            const json_t *seen = table_plan_seen(p, s, node);
            if (!dr_json_get_flag(seen, "exists") || !dr_json_get_flag(seen, "owned")) {
                return dr_fail(err, DR_REFUSED, "%s: node %s lacks %s; see drover health", p->table,
                               p->node[node].name, table_plan_shard_name(p, s));
            }
        }
    }
    const char *fixed = json_string_value(json_array_get(
        json_object_get(table_plan_seen(p, 0, p->from.holder[0][0]), "fixed_names"), 0));
    return fixed == nullptr
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "%s: \"%s\" belongs to %s but is not named after it, so the new "
                         "shards could not each have their own; give it a name that "
                         "contains the shard's",
                         p->table, fixed, table_plan_shard_name(p, 0));
}

/* Places the new shards as those of a new table. */
static enum dr_code location(struct table_plan_planner *p, uint32_t shards, struct dr_err *err)
{
    const uint32_t count = p->node_count - p->front_count;
    for (uint32_t n = 0; n < count; n++) {
        if (p->node[n].is_down) {
            return dr_fail(err, DR_REFUSED,
                           "%s: node %s is down; take it in with drover table node up, or remove "
                           "it with drover table rebalance --remove",
                           p->table, p->node[n].name);
        }
    }
    if (p->rf > count) {
        return dr_fail(err, DR_REFUSED,
                       "%s: --rf %" PRIu32 " needs as many nodes, and there are %" PRIu32
                       "; add some with drover table rebalance --add",
                       p->table, p->rf, count);
    }
    if (p->front_count > 0 && p->rf != 1) {
        return dr_fail(err, DR_REFUSED,
                       "%s: a router writes one copy; use the database's replication for standbys",
                       p->table);
    }
    return dr_placement_new(count, shards, p->rf, p->plan->arena, &p->to, err);
}

/* --- steps --- */

/* An earlier operation may have left tables of the new generation on a node that was down. */
static void clear_the_way(struct table_plan_planner *p, const json_t *to)
{
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        const char *name = name_in(p, to, s);
        for (uint32_t i = 0; i < p->to.count[s]; i++) {
            const struct table_plan_node *node = &p->node[p->to.holder[s][i]];
            const struct dr_table_command drop = {
                .verb = DR_TC_RETIRE, .drop = table_plan_names(p, &p->to.holder[s][i], 1)};
            if (dr_json_get_flag(dr_record_find(node->shards, "name", name), "owned")) {
                table_plan_add_command(
                    p, STAGE_CLEAR, node->name, table_plan_named(p, name, drop),
                    DR_PLAN_UNDO_NOTHING,
                    table_plan_text(p, "drop what was left of %s on %s", name, node->name));
            }
        }
    }
}

static void add_new_shards(struct table_plan_planner *p, const json_t *to)
{
    const struct dr_table_command ensure = {.verb = DR_TC_ENSURE,
                                            .columns = p->columns,
                                            .extra = p->extra,
                                            .like = table_plan_shard_name(p, 0),
                                            .source = p->node[p->from.holder[0][0]].name};
    const struct dr_table_command drop = {.verb = DR_TC_DROP};
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        const char *name = name_in(p, to, s);
        for (uint32_t i = 0; i < p->to.count[s]; i++) {
            const char *node = p->node[p->to.holder[s][i]].name;
            table_plan_add_command(p, STAGE_MAKE, node, table_plan_named(p, name, ensure),
                                   table_plan_named(p, name, drop),
                                   table_plan_text(p, "make %s on %s", name, node));
        }
    }
}

/* Closing the log of a new shard checks that it is there, before any old one is dropped. */
static void add_retirement(struct table_plan_planner *p, const json_t *to)
{
    const struct dr_table_command close = {.verb = DR_TC_RETIRE, .fence_ms = p->job->fence_ms};
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        const char *name = name_in(p, to, s);
        table_plan_add_command(p, STAGE_CLOSE, p->node[p->to.holder[s][0]].name,
                               table_plan_named(p, name, close), nullptr,
                               table_plan_text(p, "stop noting changes of %s", name));
    }
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        table_plan_add_command(
            p, STAGE_RETIRE, p->node[p->from.holder[s][0]].name,
            table_plan_command(p, s, .verb = DR_TC_RETIRE, .fence_ms = p->job->fence_ms,
                               .drop = table_plan_names(p, p->from.holder[s], p->from.count[s])),
            nullptr, table_plan_text(p, "drop %s", table_plan_shard_name(p, s)));
    }
}

static void add_steps(struct table_plan_planner *p, json_t *from, json_t *to)
{
    uint64_t rows[DR_TABLE_SHARDS_MAX];
    struct dr_table_command there = {
        .verb = DR_TC_SWITCH, .from_layout = from, .to_layout = to, .fence_ms = p->job->fence_ms};
    struct dr_table_command back = there;
    back.verb = DR_TC_SWITCH_BACK;
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        rows[s] = dr_json_get_count(table_plan_seen(p, s, p->from.holder[s][0]), "rows");
    }
    table_plan_add_first(p);
    clear_the_way(p, to);
    add_new_shards(p, to);
    table_plan_transfer(p, STAGE_TRANSFER, from, to, rows);
    table_plan_add_command(p, STAGE_SWITCH, p->node[p->from.holder[0][0]].name,
                           table_plan_named(p, p->table, there),
                           table_plan_named(p, p->table, back), "switch to the new shards");
    table_plan_add_grace_period(p, STAGE_GRACE_PERIOD, "keep the old shards");
    add_retirement(p, to);
    table_plan_add_last(p, STAGE_END);
}

static enum dr_code plan_change(struct table_plan_planner *p, uint32_t old_rf, struct dr_err *err)
{
    const uint32_t generation = generation_of(p);
    DR_AUTO(json) json_t *from = make_layout(p, generation, &p->from, old_rf);
    DR_AUTO(json)
    json_t *to = make_layout(p, generation % DR_TABLE_GENERATION_MAX + 1, &p->to, p->rf);
    if (from == nullptr || to == nullptr) {
        return dr_fail_text(err);
    }
    const char *last = name_in(p, to, p->to.shard_count - 1);
    if (strlen(last) > SHARD_NAME_BYTES_MAX) {
        return dr_fail(err, DR_REFUSED, "%s is longer than %d bytes; choose fewer shards", last,
                       SHARD_NAME_BYTES_MAX);
    }
    p->new_names = table_plan_text(p, "%s to %s", name_in(p, to, 0), last);
    add_steps(p, from, to);
    return DR_OK;
}

enum dr_code table_plan_reshard(struct table_plan_planner *p, struct dr_err *err)
{
    const uint32_t old_rf = p->rf;
    const uint32_t shards = p->job->shards > 0 ? p->job->shards : p->from.shard_count;
    DR_TRY(table_plan_check_ready(p, err));
    p->rf = p->job->rf > 0 ? p->job->rf : old_rf;
    p->to = p->from;
    if (shards == p->from.shard_count && p->rf == old_rf) {
        return DR_OK;
    }
    if (strcmp(p->engine, "manticore") == 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: a table on Manticore cannot be resharded, because Manticore has no "
                       "triggers to log changes; create a new table and index the rows again",
                       p->table);
    }
    DR_TRY(table_plan_check_alive(p, err));
    DR_TRY(location(p, shards, err));
    DR_TRY(check_old_shards(p, err));
    return plan_change(p, old_rf, err);
}
