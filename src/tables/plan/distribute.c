/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the way from an ordinary table to shards, and back. To the steps of layout.c, the plain
 * table is a layout of one shard. shard_admin/plain.h explains its names and the swap.
 *
 *   distribute     reserve, make the shards and the parked front, transfer, swap, hold,
 *                  drop the plain table
 *   undistribute   begin, make the parked plain table, transfer, swap, hold,
 *                  drop the front and the shards, forget the table */
#include <string.h>

#include "base/json_build.h"
#include "shard_admin/plain.h"
#include "tables/plan/plan_private.h"

enum {
    STAGE_MAKE = 1,
    STAGE_FRONT,
    STAGE_DETACH_EARLY,
    STAGE_TRANSFER,
    STAGE_DETACH = STAGE_TRANSFER + TABLE_TRANSFER_STAGES,
    STAGE_SWAP,
    STAGE_GRACE_PERIOD,
    STAGE_CLOSE,
    STAGE_RETIRE_FRONT,
    STAGE_RETIRE,
    STAGE_END,
    STAGE_CLOSE_RECORD,
    STAGE_FORGET,
};
const uint32_t table_plan_swap_stage = STAGE_SWAP;

struct course {
    struct table_plan_planner *p;
    const json_t *facts; /* of the survey, see runner/plain_survey.c */
    const char *home;    /* the node of the plain table */
    struct dr_shard_name parked_plain, parked_front;
};

static struct course course_of(struct table_plan_planner *p)
{
    const json_t *facts = json_object_get(p->plan->extra, "plain");
    return (struct course){.p = p,
                           .facts = facts,
                           .home = dr_json_get_string(facts, "node"),
                           .parked_plain = dr_shard_stem(p->table, DR_PARKED_PLAIN),
                           .parked_front = dr_shard_stem(p->table, DR_FRONT_SPARE)};
}

/* --- steps --- */

/* Takes `entry`. */
static const char *plain_command(const struct course *c, const char *name, json_t *entry)
{
    const struct dr_table_command command = {
        .verb = DR_TC_PLAIN, .entry = entry, .fence_ms = c->p->job->fence_ms};
    const char *text = table_plan_named(c->p, name, command);
    json_decref(entry);
    return text;
}

static const char *drop_command(const struct course *c, const char *name)
{
    return plain_command(c, name, json_pack("{s:s,s:s}", "action", "drop", "home", c->home));
}

/* Without a model, it only records a name of the plain table. */
static void add_make(const struct course *c, const char *node, const char *name, const char *model,
                     const char *model_node)
{
    json_t *entry =
        json_pack("{s:s,s:s*,s:s*}", "action", "make", "model", model, "model_node", model_node);
    table_plan_add_command(
        c->p, STAGE_MAKE, node, plain_command(c, name, entry), drop_command(c, name),
        table_plan_text(c->p, "%s %s", model == nullptr ? "record" : "make", name));
}

static void add_drop(const struct course *c, uint32_t stage, const char *node, const char *name,
                     const char *title)
{
    table_plan_add_command(c->p, stage, node, drop_command(c, name), nullptr,
                           table_plan_text(c->p, "%s %s", title, name));
}

static void add_detach(const struct course *c, bool is_early)
{
    const json_t *all = json_object_get(c->facts, "obstacles");
    DR_AUTO(json) json_t *list = json_array();
    DR_JSON_EACH (one, all) {
        if (dr_json_get_string(one, "off")[0] != '\0' &&
            dr_json_get_flag(one, "early") == is_early) {
            dr_json_push(&list, json_incref(one));
        }
    }
    c->p->plan->has_failed |= list == nullptr;
    if (json_array_size(list) > 0) {
        json_t *off = json_pack("{s:s,s:O}", "action", "detach", "obstacles", list);
        json_t *on = json_pack("{s:s,s:O}", "action", "attach", "obstacles", list);
        table_plan_add_command(c->p, is_early ? STAGE_DETACH_EARLY : STAGE_DETACH, c->home,
                               plain_command(c, c->p->table, off),
                               plain_command(c, c->p->table, on), "remove what was accepted");
    }
}

static const char *swap_command(const struct course *c, json_t *shards, bool is_to_plain,
                                bool is_undo)
{
    return plain_command(c, c->p->table,
                         json_pack("{s:s,s:O,s:b,s:b}", "action", "swap", "shards", shards,
                                   "to_plain", is_to_plain, "undo", is_undo));
}

/* From the first copied row to the end of the hold. */
static void add_passage(const struct course *c, const char *stem, const uint64_t *rows)
{
    struct table_plan_planner *p = c->p;
    const bool is_to_plain = p->job->what == DR_TABLE_UNDISTRIBUTE;
    DR_AUTO(json) json_t *shards = table_plan_layout(p, stem, &p->to);
    json_t *plain = json_pack("{s:s,s:[[s]]}", "table",
                              is_to_plain ? c->parked_plain.text : p->table, "holders", c->home);
    const struct dr_table_job *job = p->job;
    struct dr_table_job brief = *job; /* its triggers wait for a lock as long as the swap does */
    brief.fence_ms /= DR_SWAP_LOCK_SHARE;
    add_detach(c, true);
    p->job = &brief;
    table_plan_transfer(p, STAGE_TRANSFER, is_to_plain ? shards : plain,
                        is_to_plain ? plain : shards, rows);
    p->job = job;
    add_detach(c, false);
    table_plan_add_command(p, STAGE_SWAP, c->home, swap_command(c, shards, is_to_plain, false),
                           swap_command(c, shards, !is_to_plain, true),
                           is_to_plain ? "switch to the ordinary table" : "switch to the shards");
    table_plan_add_grace_period(p, STAGE_GRACE_PERIOD,
                                is_to_plain ? "keep the shards" : "keep the ordinary table");
    json_decref(plain);
}

static const char *front_command(const struct course *c, enum dr_table_verb verb)
{
    return table_plan_named(c->p, c->parked_front.text, (struct dr_table_command){.verb = verb});
}

static void add_distribution(const struct course *c)
{
    struct table_plan_planner *p = c->p;
    const uint64_t rows = dr_json_get_count(c->facts, "rows");
    table_plan_add_first(p);
    add_make(c, c->home, p->table, nullptr, nullptr);
    add_make(c, c->home, c->parked_plain.text, nullptr, nullptr);
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        add_make(c, p->node[p->to.holder[s][0]].name, table_plan_shard_name(p, s), p->table,
                 c->home);
    }
    table_plan_add_command(p, STAGE_FRONT, c->home, front_command(c, DR_TC_FRONT),
                           front_command(c, DR_TC_UNFRONT),
                           table_plan_text(p, "make the router as %s", c->parked_front.text));
    add_passage(c, dr_shard_stem(p->table, "").text, &rows);
    for (uint32_t s = 0; s < p->to.shard_count; s++) { /* which checks that each one is there */
        table_plan_add_command(
            p, STAGE_CLOSE, p->node[p->to.holder[s][0]].name,
            table_plan_command(p, s, .verb = DR_TC_RETIRE,
                               .fence_ms = p->job->fence_ms / DR_SWAP_LOCK_SHARE),
            nullptr, table_plan_text(p, "stop noting changes of %s", table_plan_shard_name(p, s)));
    }
    add_drop(c, STAGE_RETIRE_FRONT, c->home, c->parked_plain.text, "drop");
    add_drop(c, STAGE_RETIRE, c->home, p->table, "forget the ordinary table");
    table_plan_add_last(p, STAGE_END);
}

static void add_gathering(const struct course *c)
{
    struct table_plan_planner *p = c->p;
    const char *first = table_plan_shard_name(p, 0);
    uint64_t rows[DR_TABLE_SHARDS_MAX];
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        rows[s] = dr_json_get_count(table_plan_seen(p, s, p->from.holder[s][0]), "rows");
    }
    table_plan_add_first(p);
    add_make(c, c->home, c->parked_plain.text, first, p->node[p->from.holder[0][0]].name);
    add_make(c, c->home, p->table, nullptr, nullptr);
    add_passage(c, table_plan_text(p, "%.*s", (int)(strlen(first) - strlen("_s0")), first), rows);
    add_drop(c, STAGE_CLOSE, c->home, p->table, "stop noting changes of");
    if (p->front_count > 0) {
        table_plan_add_command(p, STAGE_RETIRE_FRONT, c->home, front_command(c, DR_TC_UNFRONT),
                               nullptr, "drop the router");
    }
    add_drop(c, STAGE_RETIRE, c->home, c->parked_plain.text, "forget the name");
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        for (uint32_t i = 0; i < p->from.count[s]; i++) {
            add_drop(c, STAGE_RETIRE, p->node[p->from.holder[s][i]].name,
                     table_plan_shard_name(p, s), "drop");
        }
    }
    table_plan_add_last(p, STAGE_END);
    table_plan_add_command(p, STAGE_CLOSE_RECORD, DR_TABLE_CATALOG_NODE,
                           table_plan_entry(p, "table_drop", json_object()), nullptr,
                           "close the sharded table");
    table_plan_add_command(p, STAGE_FORGET, DR_TABLE_CATALOG_NODE,
                           table_plan_entry(p, "table_remove", json_object()), nullptr,
                           "forget the sharded table");
}

/* --- the kinds --- */

static enum dr_code check_names_free(struct table_plan_planner *p, struct dr_err *err)
{
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        if (table_plan_seen(p, s, p->to.holder[s][0]) != nullptr) {
            return dr_fail(err, DR_EXISTS, "%s: node %s has a table %s already", p->table,
                           p->node[p->to.holder[s][0]].name, table_plan_shard_name(p, s));
        }
    }
    return DR_OK;
}

enum dr_code table_plan_distribute(struct table_plan_planner *p, struct dr_err *err)
{
    const struct course c = course_of(p);
    if (p->record != nullptr) {
        return dr_fail(err, DR_EXISTS, "the sharded table \"%s\" exists already (%s)", p->table,
                       dr_json_get_string(p->record, "state"));
    }
    p->columns = dr_json_get_string(c.facts, "columns");
    p->extra = "";
    p->rf = 1;
    DR_TRY(table_plan_check_alive(p, err));
    DR_TRY(dr_placement_new(p->node_count - p->front_count, p->job->shards, p->rf, p->plan->arena,
                            &p->to, err));
    DR_TRY(check_names_free(p, err));
    dr_plan_add_scope(p->plan, "shard key", "%s", dr_json_get_string(c.facts, "key"));
    add_distribution(&c);
    return DR_OK;
}

enum dr_code table_plan_undistribute(struct table_plan_planner *p, struct dr_err *err)
{
    const struct course c = course_of(p);
    DR_TRY(table_plan_check_ready(p, err));
    p->to = p->from;
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (p->node[n].is_down) {
            return dr_fail(
                err, DR_REFUSED,
                "%s: node %s is down; take it in with drover table node up, or remove it "
                "with drover table rebalance --remove",
                p->table, p->node[n].name);
        }
    }
    DR_TRY(table_plan_check_alive(p, err));
    dr_plan_add_scope(p->plan, "into", "%s on %s", p->table, c.home);
    add_gathering(&c);
    return DR_OK;
}
