/* SPDX-License-Identifier: Apache-2.0 */
/* What the runner's files share: the handle and its nodes. */
#pragma once

#include "engine/step/step.h"
#include "shard_admin/admin.h"
#include "tables/catalog/record.h"
#include "tables/catalog/table.h"
#include "tables/command.h"
#include "tables/identity.h"
#include "tables/port.h"
#include "tables/runner/runner.h"

#define FLEET_INNER_NODE "main" /* what a node's own store calls itself */

constexpr int FLEET_NODES_OPEN_MAX = 256;

/* A shard with up to this many rows is compared whole while its writers are blocked. */
constexpr int FLEET_DIGEST_ROWS_MAX = 50000;

/* A node whose store is open. */
struct fleet_node {
    char *name;
    char *url;
    struct dr_store *store;
    char owner[DR_IDENTITY_BYTES]; /* the table last found to be ours there */
    uint64_t used_at; /* counts uses, so that the least recently used node is closed first */
};

/* The last record of a table this handle has read. */
struct fleet_table {
    char *name;
    json_t *record;
};

struct fleet {
    const struct dr_context *context;
    const struct dr_catalog_port *catalog;
    struct dr_queue *queue; /* of the step whose command runs; NULL outside of steps */
    int64_t op_id;
    uint64_t tuned_fence_ms; /* 0: as planned */
    uint64_t clock;
    struct dr_table_names locked; /* fronts; the names are those of `locked_record` */
    json_t *locked_record;
    dr_mono_ms counter_rests_until; /* see fleet_fronts_start_counter */
    bool is_lending;                /* the open stores are in use further up, so none is closed */
    uint32_t node_count;
    struct fleet_node node[FLEET_NODES_OPEN_MAX];
    struct fleet_table seen; /* one: the commands of an operation are about one table */
};

/* ---- legal.c ---- */
/* DR_REFUSED if a legal hold forbids the statement, or with NULL the drop of the table. */
DR_MUST enum dr_code table_guard_legal(const struct fleet *f, const char *table,
                                       const char *statement, struct dr_err *err);

/* ---- fleet.c ---- */
/* Reads the record again. The caller owns the reference. */
enum dr_code fleet_read_record(struct fleet *f, const char *table, json_t **out,
                               struct dr_err *err);
/* Forgets the record, so that its next use reads it again. */
void fleet_forget_record(struct fleet *f);
/* The store of a node, opened if necessary. With `table` NULL, any table that has the node will do.
 * Otherwise an unowned table is claimed, and one of another catalog is DR_REFUSED. */
enum dr_code fleet_open_node(struct fleet *f, const char *table, const char *node,
                             struct dr_store **out, struct dr_err *err);
/* Closes the node if `rc` means that its connection is no longer usable. Returns rc. */
enum dr_code fleet_note(struct fleet *f, const char *node, enum dr_code rc);
void fleet_close_node(struct fleet *f, const char *node);
void table_close_nodes(struct fleet *f);

/* Tells the writers of a node the version of the map. */
enum dr_code fleet_publish(struct fleet *f, const struct dr_shard_id *id, const char *node,
                           struct dr_err *err);

/* ---- front.c; without fronts these do nothing ---- */
/* Locks all fronts by `until`, unless they are locked. fleet_fronts_unlock must follow in any case.
 */
enum dr_code fleet_fronts_lock(struct fleet *f, const struct dr_shard_id *id, dr_mono_ms until,
                               struct dr_err *err);
/* Locks them if necessary, points them at the holders in the catalog, and unlocks them. */
enum dr_code fleet_fronts_follow(struct fleet *f, const struct dr_table_command *c,
                                 struct dr_err *err);
void fleet_fronts_unlock(struct fleet *f);
/* dr_front_start_counter, before triggers are changed on shards in use. A failure is passed over,
 * since the work can go on without it. */
void fleet_fronts_start_counter(struct fleet *f, const struct dr_shard_id *id);
/* Checks that every front can connect to this node. DR_BUSY if one cannot. */
enum dr_code fleet_fronts_reach(struct fleet *f, const json_t *record, const struct dr_shard_id *id,
                                const char *node, struct dr_err *err);
/* DR_REFUSED if the new copy of a shard on this node has other types or collations than a front. */
enum dr_code fleet_fronts_accept(struct fleet *f, const json_t *record,
                                 const struct dr_shard_id *id, const char *node,
                                 struct dr_err *err);
/* The commands front and unfront. */
enum dr_code fleet_front(struct fleet *f, const struct dr_table_command *c, const char *node,
                         struct dr_err *err);

/* ---- front_survey.c ---- */
/* Refuses what a front would get wrong, and adds "warnings" to the survey of one table. */
enum dr_code fleet_fronts_survey(const json_t *request, json_t *survey, struct dr_err *err);

/* ---- catch_up.c ---- */
/* Applies the source's log to the `idle` copies, which take no writes, until little is left. The
 * holders in use get those changes from the writers. DR_BUSY if a minute is not enough. */
enum dr_code fleet_catch_up(struct fleet *f, const struct dr_shard_id *id, const char *source_node,
                            const struct dr_table_names *idle, struct dr_err *err);

/* ---- layout.c: `from` and `to` are layouts (record.h), and id->name is not used ---- */
/* One batch of the copy steps spread, spread-log and spread-verify. */
enum dr_code table_layout_batch(struct fleet *f, const struct dr_table_command *c,
                                const struct dr_budget *budget, struct dr_cursor *cursor,
                                struct dr_step_report *out, struct dr_err *err);
/* Applies the logs of `from` until little is left. DR_BUSY if a minute is not enough. */
enum dr_code table_layout_catch_up(struct fleet *f, const struct dr_shard_id *id,
                                   const json_t *from, const json_t *to, struct dr_err *err);
/* While nobody writes: applies the logs to their end, and compares the first rows, which detects a
 * TRUNCATE that left no entry. DR_BUSY at `until`. */
enum dr_code table_layout_drain(struct fleet *f, const struct dr_shard_id *id, const json_t *from,
                                const json_t *to, dr_mono_ms until, struct dr_err *err);
/* Logs are on the first copy of each shard; the other actions apply to all copies. */
enum table_layout_action {
    TABLE_LAYOUT_FENCE,
    TABLE_LAYOUT_UNFENCE,
    TABLE_LAYOUT_CAPTURE,
    TABLE_LAYOUT_UNCAPTURE,
    TABLE_LAYOUT_SOFT_DROP,
    TABLE_LAYOUT_UNDROP,
    TABLE_LAYOUT_CHECK_GONE, /* DR_EXISTS if a table is there, held or not */
    TABLE_LAYOUT_CHECK_LOG,  /* DR_CONFLICT unless changes are being logged */
    TABLE_LAYOUT_ARM,        /* lets writers through; see dr_shard_ops.arm_fence */
};
/* Leaves out nodes that are down. DR_BUSY at `until`, unless that is 0. TABLE_LAYOUT_UNFENCE goes
 * on after a failure. */
enum dr_code table_layout_each(struct fleet *f, const struct dr_shard_id *id, const json_t *layout,
                               enum table_layout_action action, dr_mono_ms until,
                               struct dr_err *err);
/* The first node of the layout that the record has as down, or NULL. */
const char *table_layout_down_node(const json_t *record, const json_t *layout);

/* Copies the rows that belong to one shard of `to` to one of its nodes, all in this call. */
enum dr_code table_layout_fill(struct fleet *f, const struct dr_shard_id *id, const json_t *from,
                               const json_t *to, uint32_t shard, size_t copy, struct dr_err *err);

/* ---- rebuild.c ---- */
/* Before a switch is taken back: makes the tables of `old` again that somebody has dropped during
 * the hold, from the rows of `current`, whose logs must be running. */
enum dr_code table_rebuild_missing(struct fleet *f, const struct dr_shard_id *id,
                                   const json_t *current, const json_t *old, struct dr_err *err);

/* ---- switch.c ---- */
/* The commands switch and switch-back. */
enum dr_code table_switch_layout(struct fleet *f, const struct dr_table_command *c,
                                 struct dr_err *err);

/* ---- plain.c, plain_survey.c: distribute and undistribute; they pass over other jobs ---- */
enum dr_code table_plain_run(struct fleet *f, const struct dr_table_command *c, const char *node,
                             struct dr_err *err);
/* The node that the job's "url" adds; out->name is NULL if there is none. */
enum dr_code table_plain_new_node(struct dr_arena *a, const json_t *request, const json_t *record,
                                  struct dr_table_node *out, struct dr_err *err);
enum dr_code table_plain_survey(const json_t *request, json_t **survey, struct dr_err *err);

/* ---- agree.c ---- */
/* Proposes an entry until its outcome is known, for at most five seconds. *is_open_out means that
 * it may still take effect. Fences must then stay, or copies that are about to leave the map could
 * acknowledge writes. Takes the entry, which may be NULL. */
enum dr_code table_agree(struct fleet *f, json_t *entry, bool (*has_happened)(void *arg), void *arg,
                         bool *is_open_out, struct dr_err *err);
/* Proposes an entry that changes nothing, and takes it. The log orders it after any proposal of a
 * try that crashed, so the record that is read next is certain. */
enum dr_code table_settle_proposals(struct fleet *f, json_t *entry, struct dr_err *err);

/* ---- down.c ---- */
/* Whether the command names a node that is down, or is affected by one. Reads the record anew. */
bool fleet_meets_down(struct fleet *f, const struct dr_table_command *c, const char *node);
/* Runs such a command without those nodes, or refuses it. */
enum dr_code fleet_run_without_down(struct fleet *f, const struct dr_table_command *c,
                                    const char *node, struct dr_err *err);
/* The same two for a command in Manticore's own terms. Its undo is skipped. */
bool fleet_creation_meets_down(struct fleet *f, const char *node);
enum dr_code fleet_create_without_down(const char *node, const char *text, struct dr_err *err);

/* ---- what the commands do ---- */
/* DR_INPUT for a command that does not belong on this node. */
enum dr_code fleet_check_place(const struct dr_table_command *c, const char *node,
                               struct dr_err *err);
enum dr_code fleet_command(void *impl, const char *node, const char *text, struct dr_err *err);
enum dr_code fleet_check(void *impl, const char *node, const char *text, bool is_now,
                         struct dr_err *err);
enum dr_code fleet_copy(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                        const struct dr_budget *budget, struct dr_cursor *cursor,
                        struct dr_step_report *out, struct dr_err *err);
enum dr_code fleet_survey(void *impl, const char *spec, struct dr_survey **out, struct dr_err *err);
enum dr_code fleet_verify(struct fleet *f, const struct dr_table_command *c,
                          struct dr_store *source, struct dr_store *const *target,
                          const struct dr_budget *budget, struct dr_cursor *cursor,
                          struct dr_step_report *out, struct dr_err *err);
enum dr_code fleet_cutover(struct fleet *f, const struct dr_table_command *c, struct dr_err *err);
enum dr_code fleet_cutback(struct fleet *f, const struct dr_table_command *c, const char *node,
                           struct dr_err *err);
enum dr_code fleet_clean(struct fleet *f, const struct dr_table_command *c, const char *node,
                         struct dr_err *err);
/* Whether the shard or its held form is on record there as made by id->operation. */
enum dr_code table_is_made_by(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                              struct dr_err *err);
/* Whether a copy that the map does not name is a holder's all the same, under another URL. */
enum dr_code fleet_is_in_use(struct dr_store *s, const struct dr_table_command *c,
                             const json_t *record, bool *out, struct dr_err *err);
enum dr_code fleet_retire(struct fleet *f, const struct dr_table_command *c, struct dr_err *err);
