/* SPDX-License-Identifier: Apache-2.0 */
/* Plans for sharded tables: reads the survey, chooses the layout and describes it. The steps come
 * from sql.c or manticore.c. */
#include "base/json_build.h"
#include "obs/log.h"
#include "tables/plan/plan_private.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/shell.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "tables/catalog/record.h"

constexpr int ABOUT_HOLDERS_MAX = 40;

/* --- reading the survey ---------------------------------------------------------------------- */

static int compare_nodes(const void *a, const void *b)
{
    const struct table_plan_node *x = a;
    const struct table_plan_node *y = b;
    return x->is_front != y->is_front ? x->is_front - y->is_front : strcmp(x->name, y->name);
}

uint32_t table_plan_find_node(const struct table_plan_planner *p, const char *name)
{
    for (uint32_t i = 0; i < p->node_count; i++) {
        if (strcmp(p->node[i].name, name) == 0) {
            return i;
        }
    }
    return UINT32_MAX;
}

static void read_nodes(struct table_plan_planner *p, const json_t *list)
{
    size_t count = json_array_size(list);
    p->node = dr_plan_alloc(p->plan, dr_array_bytes(count + 1, sizeof *p->node));
    for (size_t i = 0; i < count; i++) {
        const json_t *one = json_array_get(list, i);
        p->node[i] = (struct table_plan_node){.name = dr_json_get_string(one, "name"),
                                              .url = dr_json_get_string(one, "url"),
                                              .is_alive = dr_json_get_flag(one, "is_alive"),
                                              .why = dr_json_get_string(one, "why"),
                                              .is_new = dr_json_get_flag(one, "is_new"),
                                              .shards = json_object_get(one, "shards"),
                                              .manticore = json_object_get(one, "manticore")};
        p->node[i].is_down = dr_record_is_down(p->record, p->node[i].name);
        p->node[i].is_front = dr_json_get_flag(one, "is_front");
        p->front_count += p->node[i].is_front;
        if (!json_is_object(p->node[i].manticore)) {
            p->node[i].manticore = nullptr;
        }
    }
    p->node_count = (uint32_t)count;
    qsort(p->node, count, sizeof *p->node, compare_nodes);
}

static enum dr_code read_layout(struct table_plan_planner *p, struct dr_err *err)
{
    const json_t *shards = json_object_get(p->record, "shards");
    uint32_t count = (uint32_t)json_array_size(shards);
    p->from.shard_count = count;
    p->from.count =
        dr_plan_alloc(p->plan, dr_array_bytes((size_t)count + 1, sizeof *p->from.count));
    p->from.holder =
        dr_plan_alloc(p->plan, dr_array_bytes((size_t)count + 1, sizeof *p->from.holder));
    for (uint32_t s = 0; s < count; s++) {
        const json_t *holders = json_object_get(json_array_get(shards, s), "holders");
        uint32_t copies = (uint32_t)json_array_size(holders);
        if (copies > DR_TABLE_NAMES_MAX || p->rf > DR_TABLE_NAMES_MAX) {
            return dr_fail(err, DR_CORRUPT,
                           "%s: the catalog asks for more than %d copies of a shard", p->table,
                           DR_TABLE_NAMES_MAX);
        }
        uint32_t *row = dr_arena_array(p->plan->arena, (size_t)copies + 1, sizeof *row);
        for (uint32_t i = 0; i < copies; i++) {
            const char *name = json_string_value(json_array_get(holders, i));
            row[i] = name == nullptr ? UINT32_MAX : table_plan_find_node(p, name);
            if (row[i] == UINT32_MAX) {
                return dr_fail(err, DR_CORRUPT,
                               "%s: the catalog puts shard %" PRIu32
                               " on a node that the table does not have",
                               p->table, s);
            }
        }
        p->from.count[s] = copies;
        p->from.holder[s] = row;
    }
    return DR_OK;
}

enum dr_code table_plan_read_survey(struct table_plan_planner *p, const json_t *extra,
                                    struct dr_err *err)
{
    const json_t *record = json_object_get(extra, "record");
    p->operation = dr_json_get_string(extra, "operation");
    p->uuid = dr_json_get_string(extra, "uuid");
    p->engine = dr_json_get_string(extra, "engine");
    p->now = dr_json_get_integer(extra, "now");
    p->record = json_is_object(record) ? record : nullptr;
    if (p->record != nullptr) {
        p->uuid = dr_json_get_string(record, "uuid");
        p->engine = dr_json_get_string(record, "engine");
        p->columns = dr_json_get_string(record, "columns");
        p->extra = dr_json_get_string(record, "extra");
        p->rf = (uint32_t)dr_json_get_integer(record, "rf");
    }
    read_nodes(p, json_object_get(extra, "nodes"));
    return p->record != nullptr ? read_layout(p, err) : DR_OK;
}

/* --- what may be planned --------------------------------------------------------------------- */

enum dr_code table_plan_check_exists(const struct table_plan_planner *p, struct dr_err *err)
{
    if (p->record == nullptr) {
        return dr_fail(err, DR_NOT_FOUND,
                       "there is no sharded table \"%s\"; drover table status lists them",
                       p->table);
    }
    return DR_OK;
}

enum dr_code table_plan_check_ready(const struct table_plan_planner *p, struct dr_err *err)
{
    if (p->record == nullptr) {
        return table_plan_check_exists(p, err);
    }
    if (strcmp(dr_json_get_string(p->record, "state"), "ready") != 0) {
        return dr_fail(
            err, DR_REFUSED,
            "%s is %s: another operation (%s, \"%s\") has locked it; wait for its end, or "
            "roll it back. If it waits for a dead node: drover table node down NODE",
            p->table, dr_json_get_string(p->record, "state"),
            dr_json_get_string(p->record, "operation"), dr_json_get_string(p->record, "what"));
    }
    return DR_OK;
}

enum dr_code table_plan_check_alive(const struct table_plan_planner *p, struct dr_err *err)
{
    for (uint32_t i = 0; i < p->node_count; i++) {
        if (!p->node[i].is_alive && !p->node[i].is_down) {
            return dr_fail(err, DR_UNREACHABLE, "%s: node %s does not answer: %s", p->table,
                           p->node[i].name, p->node[i].why);
        }
    }
    return DR_OK;
}

static enum dr_code mark_leaving(struct table_plan_planner *p, struct dr_err *err)
{
    const struct dr_table_job *t = p->job;
    for (uint32_t i = 0; i < t->remove_count; i++) {
        uint32_t n = table_plan_find_node(p, t->remove[i]);
        if (n == UINT32_MAX || p->node[n].is_new) {
            return dr_fail(err, DR_NOT_FOUND,
                           "%s: there is no node \"%s\"; drover table status %s "
                           "lists them",
                           p->table, t->remove[i], p->table);
        }
        p->node[n].is_leaving = true;
    }
    for (uint32_t n = 0; n < p->node_count; n++) {
        const struct table_plan_node *node = &p->node[n];
        if (node->is_front && !node->is_alive && !node->is_down) {
            return dr_fail(err, DR_REFUSED,
                           "%s: %s does not answer (%s); wait until it is back, or run: drover "
                           "table node down %s",
                           p->table, node->name, node->why, dr_shell_quote(node->name).text);
        }
        if (!node->is_alive && !node->is_leaving && !node->is_down) {
            return dr_fail(err, DR_REFUSED,
                           "%s: node %s does not answer (%s); wait until it is back, or give up "
                           "its copies with --remove %s",
                           p->table, node->name, node->why, dr_shell_quote(node->name).text);
        }
    }
    return DR_OK;
}

/* A front places rows by its database's own hash, so a table has fronts always or never. */
static enum dr_code check_fronts(const struct table_plan_planner *p, struct dr_err *err)
{
    uint32_t staying = 0;
    const char *flaw = nullptr;
    if (p->front_count == 0) {
        return DR_OK;
    }
    for (uint32_t n = 0; n < p->node_count; n++) {
        staying += p->node[n].is_front && !p->node[n].is_leaving;
    }
    if (strcmp(p->engine, "postgres") != 0 && strcmp(p->engine, "mysql") != 0) {
        flaw = "a router needs PostgreSQL or MariaDB";
    } else if (p->record != nullptr && p->front_count == p->job->front_count) {
        flaw =
            "it was created without a router, and a router would look for its rows in other shards";
    } else if (p->rf != 1) {
        flaw = "a router writes one copy; use --rf 1, and the database's replication for standbys";
    } else if (staying == 0) {
        flaw = "its last router cannot be removed; add another with --router in the same job";
    } else if (p->front_count > DR_TABLE_NAMES_MAX) {
        return dr_fail(err, DR_REFUSED, "%s: a table has at most %d routers", p->table,
                       DR_TABLE_NAMES_MAX);
    }
    return flaw == nullptr ? DR_OK : dr_fail(err, DR_REFUSED, "%s: %s", p->table, flaw);
}

static enum dr_code want_layout(struct table_plan_planner *p, struct dr_err *err)
{
    bool *may_contain = dr_plan_alloc(p->plan, (size_t)p->node_count + 1);
    bool *is_alive = dr_plan_alloc(p->plan, (size_t)p->node_count + 1);
    uint32_t left = 0;
    for (uint32_t n = 0; n < p->node_count; n++) {
        is_alive[n] = p->node[n].is_alive;
        may_contain[n] = p->node[n].is_alive && !p->node[n].is_leaving && !p->node[n].is_front;
        left += may_contain[n];
    }
    if (left < p->rf) {
        return dr_fail(err, DR_REFUSED,
                       "%s has rf %" PRIu32 ", and only %" PRIu32
                       " nodes would be left to hold copies; add a node in the same job",
                       p->table, p->rf, left);
    }
    return dr_placement_change(&p->from, p->node_count, may_contain, is_alive, p->rf,
                               p->plan->arena, &p->to, err);
}

/* --- for people and programs ----------------------------------------------------------------- */

static void add_holders(const struct table_plan_planner *p, const struct dr_layout_plan *l,
                        uint32_t s, struct dr_str *out)
{
    for (uint32_t i = 0; i < l->count[s]; i++) {
        dr_str_addf(out, "%s%s", i == 0 ? "" : ", ", p->node[l->holder[s][i]].name);
    }
}

static void describe_nodes(const struct table_plan_planner *p, struct dr_str *out)
{
    for (uint32_t n = 0; n < p->node_count; n++) {
        const struct table_plan_node *node = &p->node[n];
        dr_str_addf(out, "node %s%s%s\n", node->name,
                    node->is_leaving                       ? " (leaves)"
                    : node->is_new && p->record != nullptr ? " (new)"
                                                           : "",
                    node->is_alive ? ""
                                   : ", does not answer: its copies are made anew from others");
        if (node->is_leaving && !node->is_alive) {
            dr_warn(p->plan->warnings, DR_WARN_AFFECTS_APPLICATION,
                    "node %s is given up; if it returns, keep applications away from it until "
                    "drover cleanup --leftovers has emptied it, or their writes can be lost",
                    node->name);
        }
    }
}

static bool is_move(const struct table_plan_planner *p)
{
    return p->record != nullptr && p->new_names == nullptr;
}

/* Objects attached to the shard on the source that the new copy will lack, or NULL. */
static json_t *left_behind(struct table_plan_planner *p, uint32_t shard)
{
    const bool is_left =
        shard < p->from.shard_count && (!is_move(p) || table_plan_is_moved(p, shard));
    uint32_t source = is_left ? table_plan_first_alive(p, shard) : UINT32_MAX;
    return source == UINT32_MAX ? nullptr
                                : json_object_get(table_plan_seen(p, shard, source), "attached");
}

/* A grant that may be hidden is only a warning: without it, statements fail and change nothing. */
static void check_left_behind(struct table_plan_planner *p)
{
    DR_AUTO(str) struct dr_str list = {};
    uint32_t count = 0;
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        DR_JSON_EACH (left, left_behind(p, s)) {
            const char *what = json_string_value(left);
            if (dr_starts_with(what, "any grant ")) {
                dr_warn(p->plan->warnings, DR_WARN_AFFECTS_APPLICATION, "not copied: %s", what);
            } else if (++count <= ABOUT_HOLDERS_MAX) {
                dr_str_addf(&list, "%s%s of %s", count > 1 ? ", " : "", what,
                            table_plan_shard_name(p, s));
            }
        }
    }
    if (count > 0) {
        dr_require_decision(p->plan->warnings, DR_LOSS_DATA_AT_RISK, "not-copied", p->table,
                            "the new copies will lack these until you create them again: %s%s",
                            dr_str_text(&list), count > ABOUT_HOLDERS_MAX ? ", and more" : "");
    }
}

static void describe(struct table_plan_planner *p)
{
    struct dr_str out = {};
    uint32_t shown = 0;
    dr_str_addf(&out, "\n%s tables, %" PRIu32 " shards, rf %" PRIu32 "\n", p->engine,
                p->to.shard_count, p->rf);
    if (p->new_names != nullptr) {
        dr_str_addf(&out, "%s replace the %" PRIu32 " current shards\n", p->new_names,
                    p->from.shard_count);
    }
    describe_nodes(p, &out);
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        if (is_move(p) && !table_plan_is_moved(p, s)) {
            continue;
        }
        if (++shown > ABOUT_HOLDERS_MAX) {
            continue;
        }
        dr_str_addf(&out, "shard %" PRIu32 ": ", s);
        if (is_move(p)) {
            add_holders(p, &p->from, s, &out);
            dr_str_add(&out, " -> ");
        }
        add_holders(p, &p->to, s, &out);
        dr_str_addc(&out, '\n');
    }
    if (shown > ABOUT_HOLDERS_MAX) {
        dr_str_addf(&out, "... and %" PRIu32 " more shards\n", shown - ABOUT_HOLDERS_MAX);
    }
    if (p->record != nullptr && shown == 0 &&
        (p->job->what == DR_TABLE_REBALANCE || p->job->what == DR_TABLE_RESHARD)) {
        dr_str_add(&out, "every shard stays where it is\n");
    }
    p->plan->about = dr_plan_take_text(p->plan, &out);
}

static enum dr_code make_facts(struct table_plan_planner *p, struct dr_err *err)
{
    json_t *shards = json_array();
    for (uint32_t s = 0; shards != nullptr && s < p->to.shard_count; s++) {
        json_t *from = is_move(p) ? table_plan_holders_json(p, &p->from, s) : json_array();
        dr_json_push(&shards, json_pack("{s:i,s:o,s:o,s:O*}", "shard", (int)s, "from", from, "to",
                                        table_plan_holders_json(p, &p->to, s), "not_moved",
                                        left_behind(p, s)));
    }
    uint64_t moves = is_move(p) ? dr_placement_moves(&p->from, &p->to) : 0;
    p->plan->facts = json_pack("{s:s,s:i,s:I,s:o}", "engine", p->engine, "rf", (int)p->rf,
                               "copies_moved", (json_int_t)moves, "shards", shards);
    if (p->job->what == DR_TABLE_DROP) { /* this and "into" are for engine/undo/shard.h */
        dr_json_put(&p->plan->facts, "dropped", json_string(p->job->table));
    }
    const char *home = dr_json_get_string(json_object_get(p->plan->extra, "plain"), "node");
    for (uint32_t n = 0; p->job->what == DR_TABLE_UNDISTRIBUTE && n < p->node_count; n++) {
        char url[PATH_MAX];
        if (strcmp(p->node[n].name, home) == 0) {
            dr_json_put(&p->plan->facts, "into",
                        json_string(dr_url_redact(p->node[n].url, url, sizeof url)));
        }
    }
    return p->plan->facts == nullptr ? dr_fail_text(err) : DR_OK;
}

/* --- the kinds ------------------------------------------------------------------------------- */

static const struct table_plan_engine *engine_of(const struct table_plan_planner *p)
{
    return strcmp(p->engine, "manticore") == 0 ? &table_plan_manticore : &table_plan_sql;
}

static enum dr_code plan_create(struct table_plan_planner *p, struct dr_err *err)
{
    if (p->record != nullptr && p->job->if_exists) {
        p->to = p->from;
        return DR_OK; /* nothing to do */
    }
    if (p->record != nullptr) {
        return dr_fail(err, DR_EXISTS, "the sharded table \"%s\" exists already (%s)", p->table,
                       dr_json_get_string(p->record, "state"));
    }
    DR_TRY(table_plan_check_alive(p, err));
    DR_TRY(check_fronts(p, err));
    DR_TRY(dr_placement_new(p->node_count - p->front_count, p->job->shards, p->rf, p->plan->arena,
                            &p->to, err));
    return engine_of(p)->create(p, err);
}

static enum dr_code plan_rebalance(struct table_plan_planner *p, struct dr_err *err)
{
    bool changes_nodes =
        p->job->node_count > 0 || p->job->remove_count > 0 || p->job->front_count > 0;
    DR_TRY(table_plan_check_ready(p, err));
    DR_TRY(mark_leaving(p, err));
    DR_TRY(check_fronts(p, err));
    DR_TRY(want_layout(p, err));
    if (dr_placement_moves(&p->from, &p->to) == 0 && !changes_nodes) {
        return DR_OK;
    }
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        if (table_plan_first_alive(p, s) == UINT32_MAX) {
            return dr_fail(err, DR_REFUSED,
                           "%s: no node that holds shard %" PRIu32
                           " answers; its rows come back with its node",
                           p->table, s);
        }
    }
    return engine_of(p)->rebalance(p, err);
}

static enum dr_code plan_drop(struct table_plan_planner *p, struct dr_err *err)
{
    p->to = p->from;
    if (p->record == nullptr && p->job->if_exists) {
        return DR_OK;
    }
    DR_TRY(table_plan_check_ready(p, err));
    DR_TRY(table_plan_check_alive(p, err));
    engine_of(p)->drop(p);
    return DR_OK;
}

/* PostgreSQL would cut a longer name. On Manticore, no derived name uses the stem. */
static enum dr_code check_name(const struct table_plan_planner *p, struct dr_err *err)
{
    const size_t bytes_max = strcmp(p->engine, "manticore") == 0  ? DR_SHARD_STEM_BYTES_MAX
                             : strcmp(p->engine, "postgres") == 0 ? DR_SHARD_TABLE_BYTES_MAX - 1
                                                                  : DR_SHARD_TABLE_BYTES_MAX;
    if (strlen(p->table) > bytes_max) {
        return dr_fail(err, DR_INPUT, "%s: on %s, a table's name has at most %zu characters",
                       p->table, p->engine, bytes_max);
    }
    return DR_OK;
}

/* Takes [{"name", "effect"}], and returns whether one is open. An obstacle needs "off" to be
 * accepted. */
static bool add_effects(struct table_plan_planner *p, const json_t *list, bool are_obstacles)
{
    bool is_open = false;
    DR_JSON_EACH (one, list) {
        const char *name = dr_json_get_string(one, "name");
        const char *effect = dr_json_get_string(one, "effect");
        const bool has_option = !are_obstacles || json_object_get(one, "off") != nullptr;
        if (name[0] == '\0') {
            dr_warn(p->plan->warnings, DR_WARN_AFFECTS_APPLICATION, "%s", effect);
        } else if (has_option && dr_record_lists(p->plan->request->json, "accept", name)) {
            dr_plan_add_scope(p->plan, "accepted", "%s: %s", name, effect);
        } else {
            struct dr_warning *w =
                dr_warn(p->plan->warnings, DR_WARN_AFFECTS_APPLICATION, "%s%s  -- %s",
                        has_option ? "--accept " : "", name, effect);
            w->accept = has_option ? name : "";
            is_open = true;
        }
    }
    return is_open;
}

static enum dr_code check_effects(struct table_plan_planner *p, struct dr_err *err)
{
    const json_t *extra = p->plan->extra, *plain = json_object_get(extra, "plain");
    check_left_behind(p);
    bool is_refused = add_effects(p, json_object_get(plain, "obstacles"), true);
    is_refused |= add_effects(p, json_object_get(extra, "risks"), false);
    dr_warnings_add_json(p->plan->warnings, json_object_get(extra, "warnings"));
    is_refused |= add_effects(p, json_object_get(extra, "limits"), false);
    if (!is_refused) {
        return DR_OK;
    }
    dr_decisions_mark(p->plan->warnings, p->plan->request->json);
    dr_warnings_add_all(p->plan->request->warnings, p->plan->warnings);
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_LISTED, err,
        "%s: settle each of these, or accept it where the option is shown:", p->table);
}

enum dr_code table_plan(struct dr_plan *plan, struct dr_err *err)
{
    static enum dr_code (*const planners[])(struct table_plan_planner *, struct dr_err *) = {
        [DR_TABLE_CREATE] = plan_create,
        [DR_TABLE_REBALANCE] = plan_rebalance,
        [DR_TABLE_DROP] = plan_drop,
        [DR_TABLE_EXEC] = table_plan_exec,
        [DR_TABLE_GRACE_PERIOD] = table_plan_hold,
        [DR_TABLE_ADOPT] = table_plan_adopt,
        [DR_TABLE_RESHARD] = table_plan_reshard,
        [DR_TABLE_DISTRIBUTE] = table_plan_distribute,
        [DR_TABLE_UNDISTRIBUTE] = table_plan_undistribute,
    };
    const struct dr_table_job *job = plan->request->details;
    if (job->named != nullptr) {
        return table_plan_for_node(plan, err);
    }
    struct table_plan_planner p = {.plan = plan,
                                   .job = job,
                                   .table = job->table,
                                   .columns = job->columns,
                                   .extra = job->extra,
                                   .rf = job->rf};
    plan->is_atomic = true;
    plan->give_up_s = job->give_up_s;
    DR_TRY(table_plan_read_survey(&p, plan->extra, err));
    DR_TRY(check_name(&p, err));
    DR_TRY(planners[job->what](&p, err));
    describe(&p);
    DR_TRY(plan->step_count == 0 ? DR_OK : check_effects(&p, err));
    return make_facts(&p, err);
}
