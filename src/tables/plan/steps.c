/* SPDX-License-Identifier: Apache-2.0 */
/* The lookups, texts and steps that the plans of all engines have in common. */
#include <inttypes.h>
#include <string.h>

#include "tables/catalog/record.h"
#include "tables/plan/plan_private.h"

/* --- layouts --- */

bool table_plan_holds(const struct dr_layout_plan *l, uint32_t shard, uint32_t node)
{
    for (uint32_t i = 0; i < l->count[shard]; i++) {
        if (l->holder[shard][i] == node) {
            return true;
        }
    }
    return false;
}

bool table_plan_is_moved(const struct table_plan_planner *p, uint32_t shard)
{
    return p->from.count[shard] != p->to.count[shard] ||
           memcmp(p->from.holder[shard], p->to.holder[shard],
                  p->to.count[shard] * sizeof(uint32_t)) != 0;
}

struct table_plan_change table_plan_change_of(const struct table_plan_planner *p, uint32_t shard)
{
    struct table_plan_change c = {};
    for (uint32_t i = 0; i < p->to.count[shard]; i++) {
        uint32_t node = p->to.holder[shard][i];
        struct table_plan_nodes *list =
            table_plan_holds(&p->from, shard, node) ? &c.staying : &c.fresh;
        list->node[list->count++] = node;
    }
    for (uint32_t i = 0; i < p->from.count[shard]; i++) {
        uint32_t node = p->from.holder[shard][i];
        struct table_plan_nodes *list = p->node[node].is_alive ? &c.leaving : &c.dead;
        if (!table_plan_holds(&p->to, shard, node)) {
            list->node[list->count++] = node;
        }
    }
    return c;
}

uint32_t table_plan_first_alive(const struct table_plan_planner *p, uint32_t shard)
{
    for (uint32_t i = 0; i < p->from.count[shard]; i++) {
        if (p->node[p->from.holder[shard][i]].is_alive) {
            return p->from.holder[shard][i];
        }
    }
    return UINT32_MAX;
}

struct dr_table_names table_plan_names(const struct table_plan_planner *p, const uint32_t *node,
                                       uint32_t count)
{
    struct dr_table_names names = {.count = count};
    for (uint32_t i = 0; i < count; i++) {
        names.name[i] = p->node[node[i]].name;
    }
    return names;
}

json_t *table_plan_holders_json(const struct table_plan_planner *p, const struct dr_layout_plan *l,
                                uint32_t shard)
{
    const struct dr_table_names names = table_plan_names(p, l->holder[shard], l->count[shard]);
    return dr_table_names_json(&names);
}

/* --- texts --- */

const char *table_plan_shard_name(struct table_plan_planner *p, uint32_t shard)
{
    const json_t *known = json_array_get(json_object_get(p->record, "shards"), shard);
    if (json_object_get(known, "table") != nullptr) {
        return dr_json_get_string(known, "table");
    }
    return shard == TABLE_PLAN_WHOLE
               ? p->table
               : table_plan_text(p, "%s%" PRIu32, dr_shard_stem(p->table, "_s").text, shard);
}

const json_t *table_plan_seen(struct table_plan_planner *p, uint32_t shard, uint32_t node)
{
    return dr_record_find(p->node[node].shards, "name", table_plan_shard_name(p, shard));
}

const char *table_plan_named(struct table_plan_planner *p, const char *name,
                             struct dr_table_command c)
{
    c.shard = (struct dr_shard_id){
        .name = name, .table = p->table, .owner = p->uuid, .operation = p->operation};
    return dr_plan_json_text(p->plan, dr_table_command_encode(&c));
}

const char *table_plan_encode(struct table_plan_planner *p, uint32_t shard,
                              struct dr_table_command c)
{
    c.number = shard;
    return table_plan_named(p, table_plan_shard_name(p, shard), c);
}

const char *table_plan_entry(struct table_plan_planner *p, const char *op, json_t *fields)
{
    DR_AUTO(json)
    json_t *entry = json_pack("{s:i,s:s,s:s,s:s,s:s}", "v", 1, "op", op, "name", p->table, "uuid",
                              p->uuid, "operation", p->operation);
    p->plan->has_failed |= json_object_update_new(entry, fields) != 0;
    return table_plan_command(p, 0, .verb = DR_TC_CATALOG, .entry = entry);
}

/* --- steps --- */

struct dr_plan_step table_plan_step(uint32_t stage, const char *node, const char *command,
                                    const char *undo, const char *title)
{
    return (struct dr_plan_step){.kind = DR_STEP_COMMAND,
                                 .node = node,
                                 .query = command,
                                 .rollback_query = undo,
                                 .stage = stage,
                                 .is_estimate_known = true,
                                 .title = title};
}

int64_t table_plan_add_after(struct table_plan_planner *p, int64_t before, struct dr_plan_step step)
{
    step.wait_for = before;
    return dr_plan_add_step(p->plan, &step);
}

static void append(struct table_plan_planner *p, json_t *list, json_t *item)
{
    p->plan->has_failed |= json_array_append_new(list, item) != 0;
}

static json_t *node_json(const struct table_plan_node *node)
{
    return json_pack("{s:s,s:s,s:o*}", "name", node->name, "url", node->url, "front",
                     node->is_front ? json_true() : nullptr);
}

static json_t *reserve_fields(struct table_plan_planner *p)
{
    json_t *nodes = json_array();
    json_t *placement = json_array();
    for (uint32_t n = 0; n < p->node_count; n++) {
        append(p, nodes, node_json(&p->node[n]));
    }
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        json_t *row = json_array();
        for (uint32_t i = 0; i < p->to.count[s]; i++) {
            append(p, row, json_integer(p->to.holder[s][i]));
        }
        append(p, placement, row);
    }
    json_t *fields =
        json_pack("{s:s,s:s,s:s,s:i,s:i}", "engine", p->engine, "columns", p->columns, "extra",
                  p->extra, "shards", (int)p->to.shard_count, "rf", (int)p->rf);
    p->plan->has_failed |= json_object_set_new(fields, "nodes", nodes) != 0;
    p->plan->has_failed |= json_object_set_new(fields, "placement", placement) != 0;
    return fields;
}

static json_t *begin_fields(struct table_plan_planner *p)
{
    const char *what = p->job->what == DR_TABLE_EXEC        ? "exec"
                       : p->job->what == DR_TABLE_REBALANCE ? "rebalance"
                                                            : "reshard";
    json_t *fields = json_pack("{s:s,s:[],s:[]}", "what", what, "add", "remove");
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (p->node[n].is_new) {
            append(p, json_object_get(fields, "add"), node_json(&p->node[n]));
        } else if (p->node[n].is_leaving) {
            append(p, json_object_get(fields, "remove"), json_string(p->node[n].name));
        }
    }
    return fields;
}

static const struct frame {
    const char *first, *undo, *first_title, *last, *last_title;
    json_t *(*fields)(struct table_plan_planner *p); /* of the first entry; may be NULL */
} frames[] = {
    [DR_TABLE_CREATE] = {"table_reserve", "table_release", "reserve the name", "table_ready",
                         "open the table", reserve_fields},
    [DR_TABLE_REBALANCE] = {"table_begin", "table_cancel", "begin the rebalance", "table_end",
                            "end the rebalance", begin_fields},
    [DR_TABLE_DROP] = {"table_drop", "table_undrop", "close the table", "table_remove",
                       "forget the table", nullptr},
    [DR_TABLE_EXEC] = {"table_begin", "table_cancel", "begin the change", "table_end",
                       "end the change", begin_fields},
    [DR_TABLE_RESHARD] = {"table_begin", "table_cancel", "begin the reshard", "table_end",
                          "end the reshard", begin_fields},
    [DR_TABLE_DISTRIBUTE] = {"table_reserve", "table_release", "reserve the name", "table_ready",
                             "end the distribution", reserve_fields},
    [DR_TABLE_UNDISTRIBUTE] = {"table_begin", "table_cancel", "begin to gather", "table_end",
                               "end the gathering", begin_fields},
};

void table_plan_add_first(struct table_plan_planner *p)
{
    const struct frame *f = &frames[p->job->what];
    json_t *fields = f->fields == nullptr ? json_object() : f->fields(p);
    table_plan_add_command(p, 0, DR_TABLE_CATALOG_NODE, table_plan_entry(p, f->first, fields),
                           table_plan_entry(p, f->undo, json_object()), f->first_title);
}

void table_plan_add_last(struct table_plan_planner *p, uint32_t stage)
{
    const struct frame *f = &frames[p->job->what];
    table_plan_add_command(p, stage, DR_TABLE_CATALOG_NODE,
                           table_plan_entry(p, f->last, json_object()), nullptr, f->last_title);
}

void table_plan_add_grace_period(struct table_plan_planner *p, uint32_t stage, const char *title)
{
    if (p->job->grace_s > 0) {
        int64_t until = p->now + (int64_t)p->job->grace_s * 1000;
        table_plan_add_command(p, stage, DR_TABLE_CATALOG_NODE,
                               table_plan_command(p, 0, .verb = DR_TC_WAIT_UNTIL, .until = until,
                                                  .grace_s = p->job->grace_s),
                               DR_PLAN_UNDO_NOTHING, title);
    }
}

void table_plan_add_give_up(struct table_plan_planner *p, uint32_t stage, uint32_t shard,
                            uint32_t node)
{
    const struct dr_plan_step step = {
        .kind = DR_STEP_COMMAND,
        .node = DR_TABLE_CATALOG_NODE, /* the node itself does not answer */
        .query = table_plan_command(p, shard, .verb = DR_TC_GIVE_UP),
        .stage = stage,
        .is_estimate_known = true,
        .cleanup = table_plan_command(p, shard, .verb = DR_TC_CLEAN, .url = p->node[node].url),
        .title = table_plan_text(p, "give up shard %" PRIu32 " on %s; cleaned when it is back",
                                 shard, p->node[node].name)};
    table_plan_add_after(p, 0, step);
}
