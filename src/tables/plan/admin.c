/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the jobs that move no rows: exec, hold, adopt, node down, up and failover. Pure. */
#include <string.h>

#include "base/shell.h"
#include "data/decision.h"
#include "sql/text/harmless.h"
#include "sql/text/sqltext.h"
#include "tables/catalog/record.h"
#include "tables/plan/manticore_private.h"

enum { STAGE_FIRST = 1, STAGE_SECOND, STAGE_GRACE_PERIOD, STAGE_END };

static bool is_manticore(const struct table_plan_planner *p)
{
    return strcmp(p->engine, "manticore") == 0;
}

/* Adds a step that follows the one before it and cannot be undone. */
static void add_final(struct table_plan_planner *p, const char *node, const char *command,
                      const char *title)
{
    table_plan_add_after(p, (int64_t)p->plan->step_count,
                         table_plan_step(0, node, command, nullptr, title));
}

static bool has_copy(struct table_plan_planner *p, uint32_t shard, uint32_t node)
{
    const json_t *seen = table_plan_seen(p, shard, node);
    return dr_json_get_flag(seen, "exists") && dr_json_get_flag(seen, "owned");
}

/* --- exec --- */

static void add_statement(struct table_plan_planner *p, uint32_t stage, uint32_t shard,
                          uint32_t node)
{
    const struct dr_table_job *job = p->job;
    table_plan_add_command(
        p, stage, p->node[node].name,
        table_plan_command(p, shard, .verb = DR_TC_EXEC, .statement = job->statement,
                           .fence_ms = job->fence_ms),
        table_plan_command(p, shard, .verb = DR_TC_UNEXEC, .statement = job->undo,
                           .fence_ms = job->fence_ms),
        table_plan_text(p, "change %s on %s", table_plan_shard_name(p, shard), p->node[node].name));
}

static void change_shards(struct table_plan_planner *p, uint32_t stage)
{
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        for (uint32_t i = 0; i < p->from.count[s]; i++) {
            add_statement(p, stage, s, p->from.holder[s][i]);
        }
    }
}

static void change_fronts(struct table_plan_planner *p, uint32_t stage)
{
    for (uint32_t n = p->node_count - p->front_count; !p->job->skips_fronts && n < p->node_count;
         n++) {
        add_statement(p, stage, TABLE_PLAN_WHOLE, n);
    }
}

/* A node that is down may be left out only if it serves nothing. */
static enum dr_code check_none_missing(const struct table_plan_planner *p, struct dr_err *err)
{
    for (uint32_t n = 0; n < p->node_count; n++) {
        bool is_needed = p->node[n].is_front && !p->job->skips_fronts;
        for (uint32_t s = 0; s < p->from.shard_count; s++) {
            is_needed = is_needed || table_plan_holds(&p->from, s, n);
        }
        if (is_needed && p->node[n].is_down) {
            return dr_fail(
                err, DR_REFUSED,
                "%s: %s is down and would miss the change; bring it up or remove it first",
                p->table, p->node[n].name);
        }
    }
    return table_plan_check_alive(p, err);
}

static bool is_definition(const char *statement)
{
    static const char *const verbs[] = {"ALTER",  "CREATE",  "DROP", "GRANT",
                                        "REVOKE", "COMMENT", nullptr};
    return dr_sql_begins_with(statement, verbs);
}

/* A front passes an UPDATE on to the shards, which would then have had it once more. */
static enum dr_code check_runs_once(const struct table_plan_planner *p, struct dr_err *err)
{
    if (p->front_count == 0 || p->job->has_front_order || is_definition(p->job->statement)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "%s: a statement that changes rows would reach them again through each router; "
                   "add --on-routers never, or --on-routers last if it changes none",
                   p->table);
}

enum dr_code table_plan_exec(struct table_plan_planner *p, struct dr_err *err)
{
    DR_TRY(table_plan_check_ready(p, err));
    DR_TRY(check_none_missing(p, err));
    DR_TRY(check_runs_once(p, err));
    if (!dr_sql_keeps_values(p->job->statement)) {
        dr_require_decision(p->plan->warnings, DR_LOSS_INCOMPLETE_UNDO, "lost-values", p->table,
                            "the statement may drop or overwrite values; they are not archived, so "
                            "neither a rollback nor a failure brings them back");
    } else if (dr_sql_may_do_nothing(p->job->statement) && !dr_sql_keeps_values(p->job->undo)) {
        dr_require_decision(p->plan->warnings, DR_LOSS_INCOMPLETE_UNDO, "lost-values", p->table,
                            "where the statement finds nothing to do, a rollback or a failure "
                            "would still run the undo, and drop values that were there before; "
                            "remove IF NOT EXISTS");
    }
    p->to = p->from;
    if (is_manticore(p)) {
        return manticore_plan_exec(p, err);
    }
    table_plan_add_first(p);
    (p->job->is_fronts_first ? change_fronts : change_shards)(p, STAGE_FIRST);
    (p->job->is_fronts_first ? change_shards : change_fronts)(p, STAGE_SECOND);
    table_plan_add_grace_period(p, STAGE_GRACE_PERIOD, "keep the change open for a rollback");
    table_plan_add_last(p, STAGE_END);
    return DR_OK;
}

/* --- hold and adopt --- */

enum dr_code table_plan_hold(struct table_plan_planner *p, struct dr_err *err)
{
    if (p->record == nullptr) {
        return table_plan_check_exists(p, err);
    }
    p->to = p->from;
    p->operation = dr_json_get_string(p->record, "operation");
    json_int_t from = dr_record_grace_end(json_object_get(p->record, "options"), p->operation);
    json_int_t until = p->now + (int64_t)p->job->grace_s * 1000;
    if (from == DR_HOLD_NONE || from == DR_HOLD_OVER) {
        return dr_fail(err, DR_REFUSED, "no operation on %s is in its grace period", p->table);
    }
    add_final(
        p, DR_TABLE_CATALOG_NODE,
        table_plan_entry(p, "table_hold", json_pack("{s:I,s:I}", "from", from, "until", until)),
        "change the end of the grace period");
    return DR_OK;
}

enum dr_code table_plan_adopt(struct table_plan_planner *p, struct dr_err *err)
{
    bool is_ready = strcmp(dr_json_get_string(p->record, "state"), "ready") == 0;
    DR_TRY(table_plan_check_exists(p, err));
    p->to = p->from;
    for (uint32_t n = 0; n < p->node_count; n++) {
        const char *name = p->node[n].name;
        if (!p->node[n].is_alive) {
            continue;
        }
        for (uint32_t s = 0; is_ready && s < p->from.shard_count; s++) {
            if (table_plan_holds(&p->from, s, n) && !has_copy(p, s, n)) {
                return dr_fail(err, DR_REFUSED,
                               "this folder's map is out of date: %s is no longer on %s",
                               table_plan_shard_name(p, s), name);
            }
        }
        if (!is_manticore(p)) {
            add_final(p, name, table_plan_command(p, TABLE_PLAN_WHOLE, .verb = DR_TC_ADOPT),
                      table_plan_text(p, "record this data folder on %s", name));
        } else if (p->plan->step_count == 0) {
            manticore_plan_adopt(p);
        }
    }
    return p->plan->step_count == 0 ? table_plan_check_alive(p, err) : DR_OK;
}

/* --- node down, up and failover --- */

static void publish_map(struct table_plan_planner *p)
{
    for (uint32_t n = 0; n < p->node_count - p->front_count; n++) {
        if (p->node[n].is_alive) {
            add_final(
                p, p->node[n].name, table_plan_command(p, TABLE_PLAN_WHOLE, .verb = DR_TC_PUBLISH),
                table_plan_text(p, "outdate older maps of %s on %s", p->table, p->node[n].name));
        }
    }
}

static void add_update(struct table_plan_planner *p, int64_t after, const char *front)
{
    table_plan_add_after(
        p, after,
        table_plan_step(0, front, table_plan_command(p, TABLE_PLAN_WHOLE, .verb = DR_TC_FRONT),
                        nullptr, table_plan_text(p, "bring %s on %s up to date", p->table, front)));
}

static enum dr_code plan_down(struct table_plan_planner *p, uint32_t node, struct dr_str *about,
                              struct dr_err *err)
{
    uint32_t last_copies = 0;
    bool answers = p->node[node].is_alive;
    p->node[node].is_alive = false;
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        if (table_plan_holds(&p->from, s, node) && table_plan_first_alive(p, s) == UINT32_MAX) {
            last_copies++;
        }
    }
    if (last_copies > 0 && answers) {
        return dr_fail(err, DR_REFUSED,
                       "%s answers, and has the only reachable copy of %u shards of %s; move them "
                       "with drover table rebalance --remove",
                       p->job->named, last_copies, p->table);
    }
    dr_str_addf(about,
                "%s: %u shards have no other copy that answers. New copies: drover table rebalance "
                "%s%s\n",
                p->table, last_copies, p->table,
                is_manticore(p)
                    ? ""
                    : "; its writers must check the map's version (docs/guides/sharding.md)");
    if (is_manticore(p)) {
        manticore_plan_down(p, node);
        return DR_OK;
    }
    add_final(p, DR_TABLE_CATALOG_NODE,
              table_plan_entry(p, "table_down", json_pack("{s:s}", "node", p->job->named)),
              table_plan_text(p, "take %s out of the map of %s", p->job->named, p->table));
    publish_map(p);
    return DR_OK;
}

static enum dr_code plan_up(struct table_plan_planner *p, uint32_t node, struct dr_err *err)
{
    const char *name = p->node[node].name;
    if (!p->node[node].is_alive) {
        return dr_fail(err, DR_UNREACHABLE, "node %s does not answer: %s", name, p->node[node].why);
    }
    if (is_manticore(p)) {
        manticore_plan_up(p, node);
        return table_plan_check_ready(p, err);
    }
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        uint32_t holder = table_plan_first_alive(p, s);
        if (table_plan_seen(p, s, node) == nullptr) {
            continue;
        }
        if (holder != node && (holder == UINT32_MAX || !has_copy(p, s, holder))) {
            return dr_fail(err, DR_REFUSED,
                           "%s on %s may be the last copy: no holder answers with one",
                           table_plan_shard_name(p, s), name);
        }
        add_final(p, name, table_plan_command(p, s, .verb = DR_TC_CLEAN),
                  table_plan_text(p, "%s %s on %s", holder == node ? "reopen" : "drop the outdated",
                                  table_plan_shard_name(p, s), name));
    }
    if (p->node[node].is_front) {
        add_update(p, (int64_t)p->plan->step_count, name);
    }
    add_final(p, DR_TABLE_CATALOG_NODE,
              table_plan_entry(p, "table_up", json_pack("{s:s}", "node", name)),
              table_plan_text(p, "let %s serve %s again", name, p->table));
    return table_plan_check_ready(p, err);
}

static enum dr_code plan_update(struct table_plan_planner *p, uint32_t front, struct dr_err *err)
{
    const char *name = p->node[front].name;
    add_update(p, (int64_t)p->plan->step_count, name);
    return p->node[front].is_alive ? table_plan_check_ready(p, err)
                                   : dr_fail(err, DR_UNREACHABLE, "node %s does not answer: %s",
                                             name, p->node[front].why);
}

static enum dr_code plan_failover(struct table_plan_planner *p, uint32_t node, bool is_stale,
                                  struct dr_err *err)
{
    const struct table_plan_node *to = &p->node[node];
    const char *state = dr_json_get_string(p->record, "state");
    bool is_in_use = is_stale || strcmp(state, "ready") == 0 || strcmp(state, "changing") == 0;
    if (strcmp(p->engine, "postgres") != 0 && strcmp(p->engine, "mysql") != 0) {
        return dr_fail(err, DR_REFUSED, "%s: only PostgreSQL and MariaDB nodes have standbys",
                       p->table);
    }
    if (!to->is_alive) {
        return dr_fail(err, DR_UNREACHABLE, "node %s: %s", to->name, to->why);
    }
    for (uint32_t s = 0; is_in_use && s < p->from.shard_count; s++) {
        if (table_plan_holds(&p->from, s, node) && !has_copy(p, s, node)) {
            return dr_fail(err, DR_REFUSED,
                           "node %s: the new primary lacks %s, so it is not an up-to-date standby",
                           to->name, table_plan_shard_name(p, s));
        }
    }
    add_final(p, DR_TABLE_CATALOG_NODE,
              table_plan_entry(p, "table_failover",
                               json_pack("{s:s,s:s}", "node", to->name, "url", to->url)),
              table_plan_text(p, "record the hosts of %s for %s", to->name, p->table));
    int64_t recorded = (int64_t)p->plan->step_count;
    if (p->front_count == 0) {
        publish_map(p);
    }
    for (uint32_t n = p->node_count - p->front_count; is_in_use && n < p->node_count; n++) {
        const char *name = p->node[n].name;
        if (p->node[n].is_alive) {
            add_update(p, recorded, name);
        } else if (!p->node[n].is_down) {
            return dr_fail(err, DR_REFUSED,
                           "%s does not answer and would miss the failover; first run: drover "
                           "table node down %s",
                           name, dr_shell_quote(name).text);
        }
    }
    return DR_OK;
}

static enum dr_code read_table(struct dr_plan *plan, const json_t *survey,
                               struct table_plan_planner *out, struct dr_err *err)
{
    *out = (struct table_plan_planner){
        .plan = plan,
        .job = plan->request->details,
        .table = dr_json_get_string(json_object_get(survey, "record"), "name")};
    return table_plan_read_survey(out, survey, err);
}

enum dr_code table_plan_for_node(struct dr_plan *plan, struct dr_err *err)
{
    const struct dr_table_job *job = plan->request->details;
    const json_t *tables = json_object_get(plan->extra, "tables");
    bool goes_down = job->what == DR_TABLE_NODE_DOWN;
    struct dr_str about = {};
    enum dr_code rc = DR_OK;
    if (json_array_size(tables) == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "no table has a node \"%s\"; drover table status NAME lists them",
                       job->named);
    }
    plan->is_atomic = true;
    plan->give_up_s = job->give_up_s;
    dr_str_addc(&about, '\n');
    for (size_t i = 0; rc == DR_OK && i < json_array_size(tables); i++) {
        struct table_plan_planner p;
        rc = read_table(plan, json_array_get(tables, i), &p, err);
        uint32_t node = table_plan_find_node(&p, job->named);
        const json_t *nodes = json_object_get(json_array_get(tables, i), "nodes");
        const json_t *named = dr_record_find(nodes, "name", job->named);
        const bool is_stale = dr_json_get_flag(named, "is_stale");
        if (dr_json_get_flag(named, "is_former_silent")) {
            dr_warn(plan->warnings, DR_WARN_AFFECTS_APPLICATION,
                    "the former router does not answer; if it returns as a separate database, it "
                    "can change the live rows until you run DROP TABLE %s there",
                    p.table);
        }
        if (rc == DR_OK && node != UINT32_MAX && job->what == DR_TABLE_NODE_FAILOVER) {
            rc = plan_failover(&p, node, is_stale, err);
        } else if (rc == DR_OK && node != UINT32_MAX && is_stale && !goes_down &&
                   !p.node[node].is_down) { /* also while another operation has the table */
            add_update(&p, (int64_t)plan->step_count, job->named);
        } else if (rc == DR_OK && node != UINT32_MAX && p.node[node].is_down != goes_down) {
            rc = goes_down ? plan_down(&p, node, &about, err) : plan_up(&p, node, err);
        } else if (rc == DR_OK && node != UINT32_MAX && !goes_down && p.node[node].is_front) {
            rc = plan_update(&p, node, err);
        }
    }
    for (size_t i = 0; rc == DR_OK && goes_down && i < json_array_size(tables); i++) {
        struct table_plan_planner p;
        rc = read_table(plan, json_array_get(tables, i), &p, err);
        if (rc == DR_OK && is_manticore(&p)) {
            manticore_plan_survivors(&p, table_plan_find_node(&p, job->named));
        }
    }
    plan->about = dr_plan_take_text(plan, &about);
    return rc;
}
