/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this adapter share: the connection, the commands it takes, the state of a
 * node's clusters. */
#pragma once

#include <mysql.h>
#include <stdint.h>

#include "adapters/manticore/manticore_store.h"
#include "base/mem.h"
#include "base/str.h"
#include "shard_admin/manticore_command.h"
#include "shard_admin/manticore_table.h"

constexpr int MANTICORE_SQL_PORT = 9306;
constexpr int64_t MANTICORE_CONNECT_S = 5;
constexpr int64_t MANTICORE_READ_S = 60;
constexpr size_t MANTICORE_SHOWN_BYTES = 256;
constexpr int MANTICORE_PAGE_ROWS = 1000; /* as many as a node gives without being told more */

struct manticore_store {
    MYSQL *mysql; /* NULL: not connected now */
    char *user, *password, *host;
    uint32_t port;
    unsigned connect_s, read_s;
    unsigned warnings; /* of the last question: parts of its answer are missing */
    char *binary;      /* address for peers as the URL says, or NULL: asked of the node */
    bool has_lock;     /* a new connection would not have it, so none is made */
    char shown[MANTICORE_SHOWN_BYTES];
};

/* --- table.c: comparing table definitions, pure --- */

/* The same parts and columns, whatever their order, the aliases of types and the implicit id. */
bool manticore_tables_equal(const struct dr_manticore_table *a, const struct dr_manticore_table *b);
bool manticore_is_blank(const char *text);
bool manticore_list_has(const char *list, const char *item); /* comma separated */

/* --- conn.c ------------------------------------------------------------------------------------
 */
DR_MUST enum dr_code manticore_open(const char *url, struct manticore_store **out,
                                    struct dr_err *err);
/* Another node with this one's user and password. "host:port". */
DR_MUST enum dr_code manticore_open_other(const struct manticore_store *s, const char *address,
                                          struct manticore_store **out, struct dr_err *err);
/* True when the host at "host:port" refuses connections: its daemon has stopped, and is not just
 * slow or cut off. */
bool manticore_is_stopped(const struct manticore_store *s, const char *address);
void manticore_close(struct manticore_store *s); /* accepts NULL */

/* Called per row. cell[i] is NULL for NULL. */
typedef enum dr_code (*manticore_row_fn)(void *arg, const char *const *cell,
                                         const char *const *name, uint32_t count,
                                         struct dr_err *err);
/* A question: a lost reply is DR_UNREACHABLE, and it is asked again once on a new connection when
 * the old one turns out to be dead. */
DR_MUST enum dr_code manticore_ask(struct manticore_store *s, const char *sql, manticore_row_fn row,
                                   void *arg, struct dr_err *err);
/* A change: a lost reply is DR_UNKNOWN. */
DR_MUST enum dr_code manticore_change(struct manticore_store *s, const char *sql,
                                      struct dr_err *err);
/* The same, but stops waiting for the reply after `wait_ms`. The statement runs on. */
DR_MUST enum dr_code manticore_begin_change(struct manticore_store *s, const char *sql, int wait_ms,
                                            struct dr_err *err);
/* A change during which `table` refuses writes. The lock ends with the statement, even if drover
 * dies. */
DR_MUST enum dr_code manticore_change_locked(struct manticore_store *s, const char *table,
                                             const char *sql, struct dr_err *err);
/* Appends `text` as a string literal. */
void manticore_add_literal(struct dr_str *sql, const char *text);
/* One number. A partial answer (a dead agent) is DR_BUSY: it would count too few. */
DR_MUST enum dr_code manticore_ask_number(struct manticore_store *s, const char *sql, uint64_t *out,
                                          struct dr_err *err);

/* --- state.c: what is there now ----------------------------------------------------------------
 */
struct manticore_cluster {
    const char *name;
    const char *status, *node_state, *nodes_set, *nodes_view, *tables, *last_error; /* "": none */
    const char *sst_stage, *sst_total; /* of a transfer of tables; "-" without one */
    uint64_t size;
    uint64_t replicated; /* writes that this member took since it started */
    uint64_t committed;  /* the sequence number of the last change that it has applied */
};
/* NULL when the node knows no such cluster. */
DR_MUST enum dr_code manticore_cluster_read(struct manticore_store *s, const char *name,
                                            struct dr_arena *a, struct manticore_cluster **out,
                                            struct dr_err *err);
DR_MUST enum dr_code manticore_clusters_read(struct manticore_store *s, struct dr_arena *a,
                                             struct manticore_cluster **out, uint32_t *count_out,
                                             struct dr_err *err);
bool manticore_cluster_is_ready(const struct manticore_cluster *c); /* primary and synced */
/* Cluster of this node that the table is in, or NULL. */
DR_MUST enum dr_code manticore_cluster_of(struct manticore_store *s, const char *table,
                                          struct dr_arena *a, struct manticore_cluster **out,
                                          struct dr_err *err);
/* *out NULL: there is no such table. */
DR_MUST enum dr_code manticore_table_read(struct manticore_store *s, const char *table,
                                          struct dr_arena *a, const struct dr_manticore_table **out,
                                          struct dr_err *err);
/* data_dir and the address for peers; "" when the node does not say. */
DR_MUST enum dr_code manticore_settings(struct manticore_store *s, struct dr_arena *a,
                                        const char **data_dir, const char **binary,
                                        struct dr_err *err);
/* How many ports the node's replication listeners have; 0: it chooses them itself. */
DR_MUST enum dr_code manticore_replication_ports(struct manticore_store *s, uint32_t *out,
                                                 struct dr_err *err);
/* DR_UNSUPPORTED when the node is too old for sharded tables. */
DR_MUST enum dr_code manticore_check_version(struct manticore_store *s, struct dr_err *err);
DR_MUST enum dr_code manticore_count_rows(struct manticore_store *s, const char *table,
                                          uint64_t *out, struct dr_err *err);
/* Appends the names to `into`. `type` is "shard" for wrappers, or NULL for all. */
DR_MUST enum dr_code manticore_table_names(struct manticore_store *s, bool is_system,
                                           const char *type, json_t *into, struct dr_err *err);

/* --- folder.c: the folders under a node's data_dir --- */

DR_MUST enum dr_code manticore_folder_make(struct manticore_store *s, const char *cluster,
                                           struct dr_arena *a, struct dr_err *err);
/* Both do what they can. The first frees the files of a cluster that the node has left. */
void manticore_folder_sweep(struct manticore_store *s, const struct dr_manticore_command *c,
                            struct dr_arena *a);
void manticore_folder_remove(struct manticore_store *s, const char *name, struct dr_arena *a);

/* --- rows.c: the rows that drover writes --- */

DR_MUST enum dr_code manticore_note(struct manticore_store *s, const struct dr_manticore_command *c,
                                    struct dr_arena *a, struct dr_err *err);
DR_MUST enum dr_code manticore_notes_read(struct manticore_store *s, const char *table,
                                          struct dr_arena *a, json_t *into, struct dr_err *err);
DR_MUST enum dr_code manticore_merge(struct manticore_store *s,
                                     const struct dr_manticore_command *c, struct dr_arena *a,
                                     struct dr_err *err);

/* --- compare.c --- */

/* Calls `row` for the row with this id, if there is one. */
DR_MUST enum dr_code manticore_ask_row(struct manticore_store *s, const char *table, int64_t id,
                                       manticore_row_fn row, void *arg, struct dr_err *err);
/* Gets the hashes of a row on both nodes; 0 where the row is missing. */
typedef enum dr_code (*manticore_differs_fn)(void *arg, int64_t id, uint64_t ours, uint64_t theirs,
                                             struct dr_err *err);
DR_MUST enum dr_code manticore_each_difference(struct manticore_store *s,
                                               struct manticore_store *other, const char *table,
                                               struct dr_arena *a, manticore_differs_fn differs,
                                               void *arg, struct dr_err *err);

/* --- command.c, wait.c, survey.c ---------------------------------------------------------------
 */
DR_MUST enum dr_code manticore_command(void *impl, const char *node, const char *text,
                                       struct dr_err *err);
DR_MUST enum dr_code manticore_check(void *impl, const char *node, const char *text, bool is_now,
                                     struct dr_err *err);
/* Sends the command's statement, as manticore_change does. */
DR_MUST enum dr_code manticore_send(struct manticore_store *s, const struct dr_manticore_command *c,
                                    struct dr_arena *a, struct dr_err *err);
/* The table that a command creates. DR_INPUT unless the user's columns and options make exactly one
 * definition of the kind that the verb names. */
DR_MUST enum dr_code manticore_table_wanted(const struct dr_manticore_command *c,
                                            struct dr_arena *a, struct dr_manticore_table *out,
                                            struct dr_err *err);
/* shard.c: what the commands {"manticore":...} do to tables. */
DR_MUST enum dr_code manticore_publish(struct manticore_store *s,
                                       const struct dr_manticore_command *c, struct dr_arena *a,
                                       struct dr_err *err);
DR_MUST enum dr_code manticore_withdraw(struct manticore_store *s,
                                        const struct dr_manticore_command *c, struct dr_arena *a,
                                        struct dr_err *err);
DR_MUST enum dr_code manticore_drop_shard(struct manticore_store *s,
                                          const struct dr_manticore_command *c, struct dr_arena *a,
                                          struct dr_err *err);
DR_MUST enum dr_code manticore_leave(struct manticore_store *s,
                                     const struct dr_manticore_command *c, struct dr_arena *a,
                                     struct dr_err *err);
/* EXIT CLUSTER, or what takes its place where a node came back to a cluster that is no more. */
DR_MUST enum dr_code manticore_exit_cluster(struct manticore_store *s,
                                            const struct dr_manticore_command *c,
                                            struct dr_arena *a, struct dr_err *err);
DR_MUST enum dr_code manticore_wait_synced(struct manticore_store *s,
                                           const struct dr_manticore_command *c, struct dr_arena *a,
                                           struct dr_err *err);
/* DR_BRAKED while a statement that changes a cluster runs on the node. */
DR_MUST enum dr_code manticore_wait_turn(struct manticore_store *s, struct dr_arena *a,
                                         struct dr_err *err);
/* Waits until `s` has applied what `other` has applied now, in all clusters that they share. */
DR_MUST enum dr_code manticore_catch_up(struct manticore_store *s, struct manticore_store *other,
                                        struct dr_arena *a, struct dr_err *err);
DR_MUST enum dr_code manticore_wait_applied(struct manticore_store *s,
                                            const struct dr_manticore_command *c,
                                            struct dr_arena *a, struct dr_err *err);
DR_MUST enum dr_code manticore_wait_unused(struct manticore_store *s,
                                           const struct dr_manticore_command *c, struct dr_arena *a,
                                           struct dr_err *err);
DR_MUST enum dr_code manticore_same_count(struct manticore_store *s,
                                          const struct dr_manticore_command *c, struct dr_arena *a,
                                          struct dr_err *err);
DR_MUST enum dr_code manticore_health(void *impl, const char *node, struct dr_health *out,
                                      struct dr_err *err);
DR_MUST enum dr_code manticore_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                           struct dr_err *err);
