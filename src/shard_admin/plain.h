/* SPDX-License-Identifier: Apache-2.0 */
/* The ordinary table that a sharded one comes from or goes back to, on PostgreSQL and MariaDB.
 *
 * The application's name belongs either to the plain table or to the front. The other of the two is
 * *parked* beside it under the stem with a suffix, and a *swap* exchanges them. Under both names
 * the plain table is on record like a shard, but it has no stamp, and it has one log.
 * dr_shard_ensure without a definition only records such a name, and dr_shard_drop only forgets the
 * application's.
 *
 * id->table is the application's name, and so is id->name where nothing else is said. Every call
 * blocks and may be repeated. The caller releases JSON results. */
#pragma once

#include "shard_admin/admin.h"

#define DR_PARKED_PLAIN "_dr_plain" /* the front's suffix is DR_FRONT_SPARE */

/* --- plain.c --- */

/* Whether id->name is one of the two names of the plain table. */
bool dr_plain_is_named(const struct dr_shard_id *id);

/* What is attached to the plain table or front, and would not work after a swap:
 * [{"name": "trigger:audit", "effect": text}]. One that can be accepted has "off", which removes it
 * ("": it stays), and may have "on", which brings it back, its "comment", and "check", which
 * validates it then. With "early" it must be removed before changes are logged. With "bound" it
 * would stay with the parked table, so even a rollback cannot pass it. With "follows" that is so
 * unless there is a front. */
DR_MUST enum dr_code dr_plain_obstacles(struct dr_store *s, const struct dr_shard_id *id,
                                        json_t **out, struct dr_err *err);
/* Of any table id->name: {"schema", "columns", "key": its first column, "rows": an estimate,
 * "shape": equal for the plain table and its shards, "traits": texts for what a swap does not hand
 * over}. DR_NOT_FOUND without such a table. */
DR_MUST enum dr_code dr_plain_describe(struct dr_store *s, const struct dr_shard_id *id,
                                       json_t **out, struct dr_err *err);
/* DR_REFUSED if the server cannot take part in a swap, or cannot become a front. */
DR_MUST enum dr_code dr_plain_check_server(struct dr_store *s, bool is_front, struct dr_err *err);
/* DR_EXISTS if the database has a table of this name. */
DR_MUST enum dr_code dr_plain_check_free(struct dr_store *s, const char *name, struct dr_err *err);
/* The statements that make the empty table `name` like id->name, for dr_shard_ensure_as. One of the
 * two is the plain table and the other a shard. */
DR_MUST enum dr_code dr_plain_definition(struct dr_store *s, const struct dr_shard_id *id,
                                         const char *name, json_t **out, struct dr_err *err);
/* Fails if this node cannot have shards of that front. PostgreSQL runs the definition and rolls it
 * back. */
DR_MUST enum dr_code dr_plain_check_node(struct dr_store *s, struct dr_store *front,
                                         const json_t *definition, struct dr_err *err);
/* Removes accepted obstacles or brings them back. Writers wait for id->lock_ms at most, which
 * MariaDB rounds up to seconds: a max_statement_time can break a table with triggers. */
DR_MUST enum dr_code dr_plain_attach(struct dr_store *s, const struct dr_shard_id *id,
                                     const json_t *obstacles, bool is_on, struct dr_err *err);
/* Whether a rollback takes this obstacle along to the table that gets the name. */
bool dr_plain_is_carried(const json_t *obstacle);
/* After a swap was undone, moves such obstacles from the parked table id->name, and removes the
 * others. On PostgreSQL the swap has done that. */
DR_MUST enum dr_code dr_plain_carry(struct dr_store *s, const struct dr_shard_id *id,
                                    struct dr_err *err);
/* PostgreSQL: gives the indexes of id->name the names that they had before the table was sharded,
 * where those are free. */
DR_MUST enum dr_code dr_plain_name_indexes(struct dr_store *s, const struct dr_shard_id *id,
                                           struct dr_err *err);

/* --- replication.c --- */

struct dr_replication_risk {
    bool is_known;      /* there is such a replica, as opposed to one that may come */
    const char *effect; /* static; NULL: no risk */
};

/* What new tables or a new front would do to this server's replication. With `has_table`, the front
 * replaces a table that is in use. */
DR_MUST enum dr_code dr_front_replication_risk(struct dr_store *s, bool is_new_front,
                                               bool has_table, struct dr_replication_risk *out,
                                               struct dr_err *err);

/* --- swap.c --- */

/* A try to get a lock keeps writers waiting for this part of the time that a switch may take. */
constexpr int DR_SWAP_LOCK_SHARE = 4;

struct dr_swap {
    struct dr_shard_id id;
    struct dr_store *store;  /* the connection on which `drain` uses the plain table */
    struct dr_store *second; /* another one to the same database */
    struct dr_store *model;  /* the node of the first shard */
    const char *model_name;
    bool is_to_plain, is_undo;
    bool has_front; /* without one, the name is free while the plain table is parked */
    /* Brings the last changes over while the application waits. */
    enum dr_code (*drain)(void *arg, struct dr_err *err);
    void *arg;
};

/* Whether the name belongs to the plain table now. Waits for a swap that a dead process has left
 * running, and removes what a failed one has left. */
DR_MUST enum dr_code dr_swap_is_plain(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                                      struct dr_err *err);
/* Locks the name, drains, and gives the name to the parked table in one atomic step, with the
 * numbering, grants and views. Statements that waited go on with that table. If it fails or the
 * process dies, either all or nothing is done. DR_BUSY if there is no lock within id.lock_ms. */
DR_MUST enum dr_code dr_swap_run(const struct dr_swap *w, struct dr_err *err);
/* For a table without a front: gives the plain table the grants of the first shard, for the
 * accounts that exist. */
DR_MUST enum dr_code dr_swap_copy_grants(const struct dr_swap *w, struct dr_err *err);
