/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the fleet share: the handle and its nodes. */
#ifndef DR_TABLES_RUNNER_FLEET_PRIVATE_H
#define DR_TABLES_RUNNER_FLEET_PRIVATE_H

#include "base/json.h"
#include "engine/step/step.h"
#include "store/shard.h"
#include "tables/command.h"
#include "tables/port.h"
#include "tables/record.h"
#include "tables/runner/runner.h"

#define FL_INNER_NODE "main" /* what a node's own store calls itself */

enum { FL_NODES_OPEN_MAX = 256 };

/* A shard of so many rows is read whole while its writers are held; a bigger one is not. */
enum { FL_DIGEST_ROWS_MAX = 50000 };

/* A node whose store is open. */
struct fl_node {
    char *name;
    char *url;
    struct dr_store *store;
    uint64_t used_at; /* counts uses: the longest unused one goes when there are too many */
};

/* The last record of a table this handle has read. */
struct fl_table {
    char *name;
    json_t *record;
};

struct fl_fleet {
    const struct dr_catalog_port *catalog;
    uint64_t clock;
    uint32_t node_count;
    struct fl_node node[FL_NODES_OPEN_MAX];
    struct fl_table seen; /* one: the commands of an operation are about one table */
};

/* ---- fleet.c ---- */
/* Read the record anew; the reference is the caller's. */
enum dr_code fl_read_record(struct fl_fleet *f, const char *table, json_t **out,
                            struct dr_err *err);
/* The next one who asks reads it anew. */
void fl_forget_record(struct fl_fleet *f);
/* The store of a node, opened when it is not. `table` NULL: of any table that has such a node. */
enum dr_code fl_open_node(struct fl_fleet *f, const char *table, const char *node,
                          struct dr_store **out, struct dr_err *err);
/* Note what a call to a node gave: a broken connection is not used again. Returns rc. */
enum dr_code fl_note(struct fl_fleet *f, const char *node, enum dr_code rc);
void fl_close_node(struct fl_fleet *f, const char *node);

/* ---- what the commands do ---- */
/* DR_INPUT for a command that does not belong on this node. */
enum dr_code fl_check_place(const struct dr_table_command *c, const char *node, struct dr_err *err);
enum dr_code fl_command(void *impl, const char *node, const char *text, struct dr_err *err);
enum dr_code fl_check(void *impl, const char *node, const char *text, bool is_now,
                      struct dr_err *err);
enum dr_code fl_copy(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                     const struct dr_budget *budget, struct dr_cursor *cursor,
                     struct dr_step_report *out, struct dr_err *err);
enum dr_code fl_survey(void *impl, const char *spec, struct dr_survey **out, struct dr_err *err);
enum dr_code fl_verify(struct fl_fleet *f, const struct dr_table_command *c,
                       struct dr_store *source, struct dr_store *const *target,
                       const struct dr_budget *budget, struct dr_cursor *cursor,
                       struct dr_step_report *out, struct dr_err *err);
enum dr_code fl_cutover(struct fl_fleet *f, const struct dr_table_command *c, struct dr_err *err);
enum dr_code fl_cutback(struct fl_fleet *f, const struct dr_table_command *c, const char *node,
                        struct dr_err *err);
enum dr_code fl_clean(struct fl_fleet *f, const struct dr_table_command *c, const char *node,
                      struct dr_err *err);
enum dr_code fl_retire(struct fl_fleet *f, const struct dr_table_command *c, struct dr_err *err);

#endif
