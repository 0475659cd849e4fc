/* SPDX-License-Identifier: Apache-2.0 */
/* What the planners of sharded tables share: the surveyed table, its target layout, and the
 * steps that are the same for all engines. */
#ifndef DR_TABLES_PLAN_PLAN_PRIVATE_H
#define DR_TABLES_PLAN_PLAN_PRIVATE_H

#include "engine/plan/builder.h"
#include "tables/catalog/table.h"
#include "tables/command.h"
#include "tables/plan/kinds.h"

/* A node of the table, or one that is being added. Nodes are sorted by name, fronts last;
 * placement knows them by their index. */
struct tp_node {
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

struct tp_planner {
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
    struct tp_node *node;
    struct dr_layout_plan from; /* no shards for a table that does not exist yet */
    struct dr_layout_plan to;
    const json_t *record;  /* the catalog's; NULL: there is none */
    const char *new_names; /* of the shards, for people, if `to` replaces all of `from`; or NULL */
};

/* How the shards of one family of engines are made, moved and dropped. */
struct tp_engine {
    enum dr_code (*create)(struct tp_planner *p, struct dr_err *err);
    enum dr_code (*rebalance)(struct tp_planner *p, struct dr_err *err);
    void (*drop)(struct tp_planner *p);
};
extern const struct tp_engine tp_sql, tp_manticore;

/* The `plan` function of all kinds. */
enum dr_code tp_plan(struct dr_plan *plan, struct dr_err *err);

/* Fills the planner from the survey of one table. */
enum dr_code tp_read_survey(struct tp_planner *p, const json_t *extra, struct dr_err *err);
uint32_t tp_find_node(const struct tp_planner *p, const char *name); /* UINT32_MAX: none */
enum dr_code tp_check_exists(const struct tp_planner *p, struct dr_err *err);
enum dr_code tp_check_ready(const struct tp_planner *p, struct dr_err *err);
enum dr_code tp_check_alive(const struct tp_planner *p, struct dr_err *err); /* unless down */

/* --- admin.c --- */
void tp_add_warnings(struct tp_planner *p); /* those of the survey */
enum dr_code tp_plan_exec(struct tp_planner *p, struct dr_err *err);
enum dr_code tp_plan_hold(struct tp_planner *p, struct dr_err *err);
enum dr_code tp_plan_adopt(struct tp_planner *p, struct dr_err *err);
enum dr_code tp_plan_node(struct dr_plan *plan, struct dr_err *err);

/* --- layout.c --- */
/* The layout (record.h) of these holders. The caller releases it. */
json_t *table_plan_layout(struct tp_planner *p, const char *stem, const struct dr_layout_plan *l);
enum { TABLE_TRANSFER_STAGES = 4 };
/* Adds the steps that give `to` the rows of `from` and start the logs of both, in
 * TABLE_TRANSFER_STAGES stages. `rows` has an estimate for each shard of `from`. */
void table_plan_transfer(struct tp_planner *p, uint32_t stage, json_t *from, json_t *to,
                         const uint64_t *rows);

/* --- distribute.c --- */
enum dr_code table_plan_distribute(struct tp_planner *p, struct dr_err *err);
enum dr_code table_plan_undistribute(struct tp_planner *p, struct dr_err *err);

/* --- reshard.c --- */
enum dr_code table_plan_reshard(struct tp_planner *p, struct dr_err *err);

/* --- steps.c --- */

#define TP_WHOLE UINT32_MAX /* in place of a shard: the table itself, as a front has it */
/* What the survey saw of a shard on this node; NULL: nothing. */
const json_t *tp_seen(struct tp_planner *p, uint32_t shard, uint32_t node);

/* Some nodes of one shard. */
struct tp_nodes {
    uint32_t count;
    uint32_t node[DR_TABLE_NAMES_MAX];
};

/* What happens to the copies of one shard, each list in the order of the holders. */
struct tp_change {
    struct tp_nodes fresh;   /* get a copy */
    struct tp_nodes staying; /* keep theirs; they all answer */
    struct tp_nodes leaving; /* lose their copy */
    struct tp_nodes dead;    /* lose their copy, and do not answer */
};
struct tp_change tp_change_of(const struct tp_planner *p, uint32_t shard);
bool tp_is_moved(const struct tp_planner *p, uint32_t shard);
bool tp_holds(const struct dr_layout_plan *l, uint32_t shard, uint32_t node);
struct dr_table_names tp_names(const struct tp_planner *p, const uint32_t *node, uint32_t count);
json_t *tp_holders_json(const struct tp_planner *p, const struct dr_layout_plan *l, uint32_t shard);
/* The first holder that answers; UINT32_MAX: none. */
uint32_t tp_first_alive(const struct tp_planner *p, uint32_t shard);

/* Texts that live as long as the plan; never NULL. */
#define tp_text(p, ...) dr_plan_text((p)->plan, __VA_ARGS__)
const char *tp_shard_name(struct tp_planner *p, uint32_t shard); /* "users_s3", as in the record */
/* Encodes a command; fills in the shard's identity where the verb needs it. */
const char *tp_encode(struct tp_planner *p, uint32_t shard, struct dr_table_command c);
/* The same for a table of any name. */
const char *table_plan_named(struct tp_planner *p, const char *name, struct dr_table_command c);
#define tp_command(p, shard, ...) tp_encode(p, shard, (struct dr_table_command){__VA_ARGS__})
/* The command that proposes the catalog entry `op` with these further fields, which it releases. */
const char *tp_entry(struct tp_planner *p, const char *op, json_t *fields);

/* A step that runs one command. `undo` is NULL after the point of no return. */
struct dr_plan_step tp_step(uint32_t stage, const char *node, const char *command, const char *undo,
                            const char *title);
/* Adds a step that waits for step `before` (0: none) and returns its number. */
int64_t tp_add_after(struct tp_planner *p, int64_t before, struct dr_plan_step step);
#define tp_add_command(p, ...) tp_add_after(p, 0, tp_step(__VA_ARGS__))

/* The catalog steps that every plan starts and ends with. The last one cannot be undone. */
void tp_add_first(struct tp_planner *p);
void tp_add_last(struct tp_planner *p, uint32_t stage);
/* Waits for the job's hold_s, if any. */
void tp_add_hold(struct tp_planner *p, uint32_t stage, const char *title);
/* A dead node still has its copy when it comes back. The clean-up record holds the node's URL,
 * which the catalog will have forgotten. */
void tp_add_give_up(struct tp_planner *p, uint32_t stage, uint32_t shard, uint32_t node);

#endif
