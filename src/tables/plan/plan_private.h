/* SPDX-License-Identifier: Apache-2.0 */
/* What the planners of sharded tables share: the surveyed table, its target layout, and the
 * steps that are the same for all engines. */
#pragma once

#include "engine/plan/builder.h"
#include "tables/catalog/table.h"
#include "tables/command.h"
#include "tables/plan/kinds.h"

/* A node of the table, or one that is being added. Nodes are sorted by name, fronts last;
 * placement knows them by their index. */
struct table_plan_node {
    const char *name;
    const char *url; /* as given or in the catalog */
    bool is_alive;
    const char *why; /* when not alive */
    bool is_new;     /* added by this job */
    bool is_leaving; /* named to be removed */
    bool is_down, is_front;
    const json_t *shards;    /* survey: [{"name","exists","owned","held","rows","bytes"}] */
    const json_t *manticore; /* survey: facts of a Manticore node, or NULL */
};

struct table_plan_planner {
    struct dr_plan *plan;
    const struct dr_table_job *job;
    const char *operation; /* UUID of this operation */
    const char *uuid;      /* of the table: the record's, or a new one */
    const char *table;
    const char *engine;
    const char *columns, *extra;
    uint32_t rf;
    int64_t now; /* ms since 1970 at the survey */
    uint32_t node_count;
    uint32_t front_count; /* included in node_count */
    struct table_plan_node *node;
    struct dr_layout_plan from; /* no shards for a table that does not exist yet */
    struct dr_layout_plan to;
    const json_t *record;  /* the catalog's; NULL: there is none */
    const char *new_names; /* of the shards, for people, if `to` replaces all of `from`; or NULL */
};

/* How the shards of one family of engines are made, moved and dropped. */
struct table_plan_engine {
    enum dr_code (*create)(struct table_plan_planner *p, struct dr_err *err);
    enum dr_code (*rebalance)(struct table_plan_planner *p, struct dr_err *err);
    void (*drop)(struct table_plan_planner *p);
};
extern const struct table_plan_engine table_plan_sql, table_plan_manticore;

/* The `plan` function of all kinds. */
enum dr_code table_plan(struct dr_plan *plan, struct dr_err *err);

/* Fills the planner from the survey of one table. */
enum dr_code table_plan_read_survey(struct table_plan_planner *p, const json_t *extra,
                                    struct dr_err *err);
uint32_t table_plan_find_node(const struct table_plan_planner *p,
                              const char *name); /* UINT32_MAX: none */
enum dr_code table_plan_check_exists(const struct table_plan_planner *p, struct dr_err *err);
enum dr_code table_plan_check_ready(const struct table_plan_planner *p, struct dr_err *err);
enum dr_code table_plan_check_alive(const struct table_plan_planner *p,
                                    struct dr_err *err); /* unless down */

/* --- admin.c --- */
enum dr_code table_plan_exec(struct table_plan_planner *p, struct dr_err *err);
enum dr_code table_plan_hold(struct table_plan_planner *p, struct dr_err *err);
enum dr_code table_plan_adopt(struct table_plan_planner *p, struct dr_err *err);
enum dr_code table_plan_for_node(struct dr_plan *plan, struct dr_err *err);

/* --- layout.c --- */
/* The layout (record.h) of these holders. The caller releases it. */
json_t *table_plan_layout(struct table_plan_planner *p, const char *stem,
                          const struct dr_layout_plan *l);
constexpr int TABLE_TRANSFER_STAGES = 4;
/* Adds the steps that give `to` the rows of `from` and start the logs of both, in
 * TABLE_TRANSFER_STAGES stages. `rows` has an estimate for each shard of `from`. */
void table_plan_transfer(struct table_plan_planner *p, uint32_t stage, json_t *from, json_t *to,
                         const uint64_t *rows);

/* --- retired.c --- */
enum dr_code table_find_live(struct dr_retired *r, struct dr_err *err);

/* --- distribute.c --- */
extern const uint32_t table_plan_swap_stage;
enum dr_code table_plan_distribute(struct table_plan_planner *p, struct dr_err *err);
enum dr_code table_plan_undistribute(struct table_plan_planner *p, struct dr_err *err);

/* --- reshard.c --- */
enum dr_code table_plan_reshard(struct table_plan_planner *p, struct dr_err *err);

/* --- steps.c --- */

constexpr uint32_t TABLE_PLAN_WHOLE =
    UINT32_MAX; /* in place of a shard: the table itself, as a front has it */
/* What the survey saw of a shard on this node; NULL: nothing. */
const json_t *table_plan_seen(struct table_plan_planner *p, uint32_t shard, uint32_t node);

/* Some nodes of one shard. */
struct table_plan_nodes {
    uint32_t count;
    uint32_t node[DR_TABLE_NAMES_MAX];
};

/* What happens to the copies of one shard, each list in the order of the holders. */
struct table_plan_change {
    struct table_plan_nodes fresh;   /* get a copy */
    struct table_plan_nodes staying; /* keep theirs; they all answer */
    struct table_plan_nodes leaving; /* lose their copy */
    struct table_plan_nodes dead;    /* lose their copy, and do not answer */
};
struct table_plan_change table_plan_change_of(const struct table_plan_planner *p, uint32_t shard);
bool table_plan_is_moved(const struct table_plan_planner *p, uint32_t shard);
bool table_plan_holds(const struct dr_layout_plan *l, uint32_t shard, uint32_t node);
struct dr_table_names table_plan_names(const struct table_plan_planner *p, const uint32_t *node,
                                       uint32_t count);
json_t *table_plan_holders_json(const struct table_plan_planner *p, const struct dr_layout_plan *l,
                                uint32_t shard);
/* The first holder that answers; UINT32_MAX: none. */
uint32_t table_plan_first_alive(const struct table_plan_planner *p, uint32_t shard);

/* Texts that live as long as the plan; never NULL. */
#define table_plan_text(p, ...) dr_plan_text((p)->plan, __VA_ARGS__)
const char *table_plan_shard_name(struct table_plan_planner *p,
                                  uint32_t shard); /* "users_s3", as in the record */
/* Encodes a command; fills in the shard's identity where the verb needs it. */
const char *table_plan_encode(struct table_plan_planner *p, uint32_t shard,
                              struct dr_table_command c);
/* The same for a table of any name. */
const char *table_plan_named(struct table_plan_planner *p, const char *name,
                             struct dr_table_command c);
#define table_plan_command(p, shard, ...)                                                          \
    table_plan_encode(p, shard, (struct dr_table_command){__VA_ARGS__})
/* The command that proposes the catalog entry `op` with these further fields, which it releases. */
const char *table_plan_entry(struct table_plan_planner *p, const char *op, json_t *fields);

/* A step that runs one command. `undo` is NULL after the point of no return. */
struct dr_plan_step table_plan_step(uint32_t stage, const char *node, const char *command,
                                    const char *undo, const char *title);
/* Adds a step that waits for step `before` (0: none) and returns its number. */
int64_t table_plan_add_after(struct table_plan_planner *p, int64_t before,
                             struct dr_plan_step step);
#define table_plan_add_command(p, ...) table_plan_add_after(p, 0, table_plan_step(__VA_ARGS__))

/* The catalog steps that every plan starts and ends with. The last one cannot be undone. */
void table_plan_add_first(struct table_plan_planner *p);
void table_plan_add_last(struct table_plan_planner *p, uint32_t stage);
/* Waits for the job's grace_s, if any. */
void table_plan_add_grace_period(struct table_plan_planner *p, uint32_t stage, const char *title);
/* A dead node still has its copy when it comes back. The clean-up record holds the node's URL,
 * which the catalog will have forgotten. */
void table_plan_add_give_up(struct table_plan_planner *p, uint32_t stage, uint32_t shard,
                            uint32_t node);
