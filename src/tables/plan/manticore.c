/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the jobs of tables on Manticore. A shard can be in only one replication cluster, so a move
 * has four steps: serve the shard from one copy, replicate that copy to the new set of nodes,
 * compare, and serve it from the new set. All steps run and are undone one after another. Pure. */
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "base/json_build.h"
#include "base/str.h"
#include "tables/catalog/record.h"
#include "tables/manticore/copies.h"
#include "tables/plan/manticore_private.h"

enum { WORK = 1, HOLD, CHECK, FINAL, END }; /* stages; FINAL is the point of no return */
constexpr int TITLE_SHARDS_MAX = 6;
constexpr size_t NUMBER_BYTES = 32;

/* --- commands and steps --- */

/* Releases the command's lists. */
static const char *encode(struct table_plan_planner *p, struct dr_copies_command c)
{
    c.table = p->table;
    c.uuid = p->uuid;
    c.operation = p->operation;
    json_t *j = dr_copies_encode(&c);
    json_decref((json_t *)c.shards);
    json_decref((json_t *)c.nodes);
    json_decref((json_t *)c.drop);
    json_decref((json_t *)c.clusters);
    return dr_plan_json_text(p->plan, j);
}
#define COMMAND(p, ...) encode(p, (struct dr_copies_command){__VA_ARGS__})

static json_t *checked(struct table_plan_planner *p, json_t *list)
{
    p->plan->has_failed |= list == nullptr;
    return list;
}

static json_t *names_of(struct table_plan_planner *p, const struct table_plan_nodes *nodes)
{
    const struct dr_table_names names = table_plan_names(p, nodes->node, nodes->count);
    return checked(p, dr_table_names_json(&names));
}

/* The clusters that have the table's shards now. They may have names that this catalog would not
 * give. */
static json_t *present_clusters(struct table_plan_planner *p)
{
    DR_AUTO(json) json_t *found = json_pack("{s:[]}", "names");
    json_t *names = json_incref(json_object_get(found, "names"));
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        for (uint32_t i = 0; i < p->from.count[s]; i++) {
            const char *name = dr_copies_cluster(p->node[p->from.holder[s][i]].manticore,
                                                 manticore_plan_table_of(p, s));
            if (name != nullptr && !dr_record_lists(found, "names", name)) {
                dr_json_push(&names, json_string(name));
            }
        }
    }
    return checked(p, names);
}

static void add_on(struct table_plan_planner *p, uint32_t stage, const char *node,
                   const char *command, const char *undo, const char *title)
{
    int64_t last = (int64_t)p->plan->step_count;
    int64_t added =
        table_plan_add_after(p, last, table_plan_step(stage, node, command, undo, title));
    if (undo != nullptr) {
        dr_plan_undo_after(p->plan, last, added);
    }
}
#define add(p, stage, ...) add_on(p, stage, DR_TABLE_CATALOG_NODE, __VA_ARGS__)

static bool leaves(const struct table_plan_planner *p, const struct table_plan_node *n,
                   bool is_undo)
{
    return is_undo ? p->record == nullptr || n->is_new
                   : p->job->what == DR_TABLE_DROP || n->is_leaving;
}

static const char *tidy(struct table_plan_planner *p, bool is_undo)
{
    json_t *leaving = json_array();
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (leaves(p, &p->node[n], is_undo)) {
            dr_json_push(&leaving, json_string(p->node[n].name));
        }
    }
    return COMMAND(p, .verb = DR_COPIES_TIDY, .nodes = checked(p, leaving),
                   .clusters = present_clusters(p));
}

static void add_claim(struct table_plan_planner *p)
{
    add(p, WORK, COMMAND(p, .verb = DR_COPIES_CLAIM), tidy(p, true),
        "record the table on its nodes");
}

static void add_publish(struct table_plan_planner *p, bool is_on)
{
    const char *on = COMMAND(p, .verb = DR_COPIES_PUBLISH);
    const char *off = COMMAND(p, .verb = DR_COPIES_WITHDRAW);
    add(p, WORK, is_on ? on : off, is_on ? off : on,
        table_plan_text(p, "%s %s on all nodes", is_on ? "publish" : "withdraw", p->table));
}

static void add_ending(struct table_plan_planner *p)
{
    add(p, FINAL, tidy(p, false), nullptr, "drop replaced copies and empty clusters");
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (leaves(p, &p->node[n], false) && !p->node[n].is_alive) {
            struct dr_plan_step step = table_plan_step(
                FINAL, DR_TABLE_CATALOG_NODE, table_plan_command(p, 0, .verb = DR_TC_GIVE_UP),
                nullptr,
                table_plan_text(p, "give up %s; cleaned when it is back", p->node[n].name));
            step.cleanup = COMMAND(p, .verb = DR_COPIES_EVICT, .url = p->node[n].url);
            table_plan_add_after(p, 0, step);
        }
    }
    table_plan_add_last(p, END);
}

/* --- groups of shards --- */

struct group {
    json_t *shards;
    const char *title;
    struct manticore_plan_move move; /* of the first shard */
};

typedef void group_fn(struct table_plan_planner *p, const struct group *g);

static struct group group_of(struct table_plan_planner *p, json_t *shards)
{
    const size_t count = json_array_size(shards);
    const char *list = "";
    for (size_t i = 0; i < count && i < TITLE_SHARDS_MAX; i++) {
        list = table_plan_text(p, "%s%s%" PRIu32, list, i == 0 ? "" : ", ",
                               manticore_plan_shard_at(shards, i));
    }
    return (struct group){.shards = shards,
                          .title = table_plan_text(p, "shard%s %s%s", count > 1 ? "s" : "", list,
                                                   count > TITLE_SHARDS_MAX ? ", ..." : ""),
                          .move = manticore_plan_move_of(p, manticore_plan_shard_at(shards, 0))};
}

static void for_each_in(struct table_plan_planner *p, const json_t *shards,
                        manticore_plan_alike_fn *are_alike, group_fn *plan)
{
    DR_AUTO(json) json_t *groups = manticore_plan_groups(p, shards, are_alike);
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const struct group g = group_of(p, json_array_get(groups, i));
        plan(p, &g);
    }
}

static void for_each_group(struct table_plan_planner *p, manticore_plan_alike_fn *are_alike,
                           group_fn *plan)
{
    DR_AUTO(json) json_t *shards = manticore_plan_job_shards(p);
    for_each_in(p, shards, are_alike, plan);
}

static const char *source_of(const struct table_plan_planner *p, const struct group *g)
{
    return p->node[g->move.source.node[0]].name;
}
#define ON_GROUP(p, g, ...)                                                                        \
    COMMAND(p, .shards = json_incref((g)->shards), .source = source_of(p, g),                      \
            .fence_ms = (p)->job->fence_ms, __VA_ARGS__)

static const char *titled(struct table_plan_planner *p, const char *verb, const struct group *g,
                          const struct table_plan_nodes *nodes)
{
    const char *title = table_plan_text(p, "%s %s on", verb, g->title);
    for (uint32_t i = 0; i < nodes->count; i++) {
        title =
            table_plan_text(p, "%s%s %s", title, i == 0 ? "" : ",", p->node[nodes->node[i]].name);
    }
    return title;
}

static void add_assign(struct table_plan_planner *p, const struct group *g,
                       const struct table_plan_nodes *from, const struct table_plan_nodes *to)
{
    if (from->count > 1 || to->count > 1 || from->node[0] != to->node[0]) {
        add(p, WORK, ON_GROUP(p, g, .verb = DR_COPIES_ASSIGN, .nodes = names_of(p, to)),
            ON_GROUP(p, g, .verb = DR_COPIES_ASSIGN, .nodes = names_of(p, from), .is_undo = true),
            titled(p, "serve", g, to));
    }
}

static void add_replicate(struct table_plan_planner *p, const struct group *g,
                          const struct table_plan_nodes *from, const struct table_plan_nodes *to)
{
    add_on(p, WORK, source_of(p, g),
           ON_GROUP(p, g, .verb = DR_COPIES_REPLICATE, .nodes = names_of(p, to)),
           ON_GROUP(p, g, .verb = DR_COPIES_REPLICATE, .nodes = names_of(p, from),
                    .drop = names_of(p, &g->move.fresh), .is_undo = true),
           titled(p, to->count > 1 ? "replicate" : "detach", g, to));
}

static void add_compare(struct table_plan_planner *p, uint32_t stage, const struct group *g,
                        const struct table_plan_nodes *nodes)
{
    add_on(p, stage, source_of(p, g),
           ON_GROUP(p, g, .verb = DR_COPIES_COMPARE, .nodes = names_of(p, nodes)),
           DR_PLAN_UNDO_NOTHING, titled(p, "compare", g, nodes));
}

/* --- create and drop --- */

static void add_make(struct table_plan_planner *p, const struct group *g)
{
    add_on(p, WORK, source_of(p, g),
           ON_GROUP(p, g, .verb = DR_COPIES_MAKE, .nodes = names_of(p, &g->move.to)),
           COMMAND(p, .verb = DR_COPIES_DROP, .shards = json_incref(g->shards), .is_undo = true),
           titled(p, "make", g, &g->move.to));
}

static enum dr_code plan_create(struct table_plan_planner *p, struct dr_err *err)
{
    table_plan_add_first(p);
    add_claim(p);
    for_each_group(p, manticore_plan_same_members, add_make);
    add_publish(p, true);
    table_plan_add_last(p, END);
    return manticore_plan_check(p, err);
}

static void add_drop(struct table_plan_planner *p, const struct group *g)
{
    add(p, FINAL, COMMAND(p, .verb = DR_COPIES_DROP, .shards = json_incref(g->shards)), nullptr,
        table_plan_text(p, "drop %s with all rows", g->title));
}

static void plan_drop(struct table_plan_planner *p)
{
    table_plan_add_first(p);
    add_publish(p, false);
    table_plan_add_grace_period(p, HOLD, "keep the tables");
    for_each_group(p, manticore_plan_same_holders, add_drop);
    add_ending(p);
}

/* --- rebalance --- */

static void add_down(struct table_plan_planner *p, uint32_t stage, uint32_t node, const char *undo)
{
    const char *name = p->node[node].name;
    add(p, stage, table_plan_entry(p, "table_down", json_pack("{s:s}", "node", name)), undo,
        table_plan_text(p, "take %s out of the map of %s", name, p->table));
}

static void add_notice(struct table_plan_planner *p, uint32_t stage, const char *answering,
                       const char *undo)
{
    add(p, stage, COMMAND(p, .verb = DR_COPIES_NOTICE, .source = answering), undo,
        table_plan_text(p, "wait until the clusters of %s notice the loss", p->table));
}

static void add_survivors(struct table_plan_planner *p, uint32_t stage, const char *answering,
                          const char *undo)
{
    add(p, stage,
        COMMAND(p, .verb = DR_COPIES_DOWN, .source = answering, .clusters = present_clusters(p)),
        undo, table_plan_text(p, "let the remaining copies of %s take writes", p->table));
}

static void add_serve_from_source(struct table_plan_planner *p, const struct group *g)
{
    add_assign(p, g, &g->move.from, &g->move.source);
}

static void add_serve_from_all(struct table_plan_planner *p, const struct group *g)
{
    add_assign(p, g, &g->move.source, &g->move.to);
}

static void add_detach(struct table_plan_planner *p, const struct group *g)
{
    add_replicate(p, g, &g->move.from, &g->move.source);
}

static void add_spread(struct table_plan_planner *p, const struct group *g,
                       const struct table_plan_nodes *before)
{
    add_replicate(p, g, before, &g->move.members);
    add_compare(p, WORK, g, &g->move.members);
    for_each_in(p, g->shards, manticore_plan_same_holders, add_serve_from_all);
}

/* Shards that come from several sets of nodes leave them first, because each has its own undo. */
static void add_move(struct table_plan_planner *p, const struct group *g)
{
    DR_AUTO(json) json_t *origins = manticore_plan_groups(p, g->shards, manticore_plan_same_origin);
    const bool is_mixed = json_array_size(origins) > 1;
    for_each_in(p, g->shards, manticore_plan_same_holders, add_serve_from_source);
    if (is_mixed) {
        for_each_in(p, g->shards, manticore_plan_same_origin, add_detach);
    }
    add_spread(p, g, is_mixed ? &g->move.source : &g->move.from);
}

/* The last chance to roll back if a new holder was lost during the hold. */
static void add_last_compare(struct table_plan_planner *p, const struct group *g)
{
    struct group now = *g;
    now.move.source.node[0] = g->move.to.node[0];
    add_compare(p, CHECK, &now, g->move.to.count > 1 ? &g->move.to : &g->move.from);
}

/* The steps have no estimates, because the nodes do not report the rows that they have sent. */
static void describe_size(struct table_plan_planner *p)
{
    char rows_text[NUMBER_BYTES], bytes_text[NUMBER_BYTES];
    DR_AUTO(json) json_t *shards = manticore_plan_job_shards(p);
    uint64_t rows = 0, bytes = 0;
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const uint32_t shard = manticore_plan_shard_at(shards, i);
        const json_t *size =
            table_plan_seen(p, shard, manticore_plan_move_of(p, shard).source.node[0]);
        rows += dr_json_get_count(size, "rows");
        bytes += dr_json_get_count(size, "bytes");
    }
    if (rows > 0) {
        dr_plan_add_scope(p->plan, "size",
                          "%s rows, %s on disk; the nodes send them, so the steps count none",
                          dr_human_count(rows, rows_text, sizeof rows_text),
                          dr_human_bytes(bytes, bytes_text, sizeof bytes_text));
    }
}

static enum dr_code plan_rebalance(struct table_plan_planner *p, struct dr_err *err)
{
    bool has_dead = false;
    bool has_replaced = false;
    table_plan_add_first(p);
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (!p->node[n].is_alive && !p->node[n].is_down) {
            add_down(p, WORK, n, DR_PLAN_UNDO_NOTHING);
            has_dead = true;
        }
    }
    if (has_dead) {
        add_notice(p, WORK, nullptr, tidy(p, true));
        add_survivors(p, WORK, nullptr, tidy(p, true));
    }
    add_claim(p);
    for_each_group(p, manticore_plan_same_transfer, add_move);
    describe_size(p);
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        has_replaced = has_replaced || table_plan_change_of(p, s).leaving.count > 0;
    }
    if (has_replaced && p->job->grace_s > 0) {
        table_plan_add_grace_period(p, HOLD, "keep the replaced copies");
        for_each_group(p, manticore_plan_same_holders, add_last_compare);
    }
    add_ending(p);
    return manticore_plan_check(p, err);
}

const struct table_plan_engine table_plan_manticore = {
    .create = plan_create, .rebalance = plan_rebalance, .drop = plan_drop};

/* --- exec: Manticore alters only a table that is in no cluster --- */

/* What follows "ALTER TABLE {shard}", or NULL. */
static const char *change_in(const char *statement)
{
    static const char *const words[] = {"ALTER", "TABLE", "{shard}", ""};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        statement += strspn(statement, " \t\r\n");
        if (strncasecmp(statement, words[i], strlen(words[i])) != 0) {
            return nullptr;
        }
        statement += strlen(words[i]);
    }
    return strncasecmp(statement, "RENAME", strlen("RENAME")) == 0 ? nullptr : statement;
}

static void add_alter(struct table_plan_planner *p, const struct group *g)
{
    add_on(
        p, WORK, source_of(p, g),
        ON_GROUP(p, g, .verb = DR_COPIES_ALTER, .change = change_in(p->job->statement)),
        ON_GROUP(p, g, .verb = DR_COPIES_ALTER, .change = change_in(p->job->undo), .is_undo = true),
        titled(p, "change", g, &g->move.source));
}

static void add_attach(struct table_plan_planner *p, const struct group *g)
{
    if (g->move.to.count > 1) {
        add_spread(p, g, &g->move.source);
    }
}

enum dr_code manticore_plan_exec(struct table_plan_planner *p, struct dr_err *err)
{
    if (change_in(p->job->statement) == nullptr || change_in(p->job->undo) == nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "on Manticore, --do and --undo must begin with ALTER TABLE {shard}, and "
                       "must not rename it");
    }
    table_plan_add_first(p);
    add_claim(p);
    for_each_group(p, manticore_plan_same_holders, add_serve_from_source);
    for_each_group(p, manticore_plan_same_origin, add_detach);
    add_publish(p, false); /* a wrapper must have the columns of its shards */
    for_each_group(p, manticore_plan_same_origin, add_alter);
    add_publish(p, true);
    for_each_group(p, manticore_plan_same_transfer, add_attach);
    table_plan_add_grace_period(p, HOLD, "keep the change open for a rollback");
    add_ending(p);
    return manticore_plan_check(p, err);
}

/* --- adopt, node down and node up --- */

void manticore_plan_adopt(struct table_plan_planner *p)
{
    add(p, 0, COMMAND(p, .verb = DR_COPIES_ADOPT), nullptr, "record this data folder on the nodes");
}

void manticore_plan_down(struct table_plan_planner *p, uint32_t node)
{
    add_down(p, 0, node, nullptr);
    add_notice(p, 0, p->node[node].manticore != nullptr ? p->node[node].name : nullptr, nullptr);
}

void manticore_plan_survivors(struct table_plan_planner *p, uint32_t node)
{
    add_survivors(p, 0, p->node[node].manticore != nullptr ? p->node[node].name : nullptr, nullptr);
}

void manticore_plan_up(struct table_plan_planner *p, uint32_t node)
{
    const char *name = p->node[node].name;
    add(p, 0, COMMAND(p, .verb = DR_COPIES_UP, .source = name), nullptr,
        table_plan_text(p, "drop the outdated copies of %s on %s", p->table, name));
    add(p, 0, table_plan_entry(p, "table_up", json_pack("{s:s}", "node", name)), nullptr,
        table_plan_text(p, "let %s serve %s again", name, p->table));
    add(p, 0, COMMAND(p, .verb = DR_COPIES_PUBLISH), nullptr,
        table_plan_text(p, "publish %s on all nodes", p->table));
}
