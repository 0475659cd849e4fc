/* SPDX-License-Identifier: Apache-2.0 */
/* Administers shards in plain SQL: whose they are, their definition, changes to it, and the fronts
 * that present them as one table. For stores that have shards (shard_admin/shard.h). Every call
 * blocks and may be repeated. Lists are JSON arrays of texts, which the caller releases. */
#pragma once

#include "shard_admin/shard.h"

/* --- hosts.c --- */

/* Opens a node of any engine. Of several hosts ("postgres://a,b:5433/shop") it opens the primary;
 * DR_UNREACHABLE unless exactly one takes writes. On success *current_url_out (optional; dr_free)
 * is the URL with the hosts that answer, the primary first. */
DR_MUST enum dr_code dr_shard_open(const char *url, struct dr_store **out, char **current_url_out,
                                   struct dr_err *err);

/* --- owner.c: the node's table drover_owners, with one row per sharded table --- */

/* An object that gives the catalog of each owner. */
DR_MUST enum dr_code dr_shard_owners(struct dr_store *s, json_t **out, struct dr_err *err);
/* Records the catalog of the shard's table, in place of any other. */
DR_MUST enum dr_code dr_shard_claim(struct dr_store *s, const struct dr_shard_id *id,
                                    const char *catalog, struct dr_err *err);
/* Removes the claim of a table that is gone, and drover's notes with the last one. */
DR_MUST enum dr_code dr_shard_forget(struct dr_store *s, const struct dr_shard_id *id,
                                     struct dr_err *err);
/* Tells writers that maps older than `version` are out of date. The table must be claimed. */
DR_MUST enum dr_code dr_shard_publish(struct dr_store *s, const struct dr_shard_id *id,
                                      int64_t version, struct dr_err *err);
/* Whether two handles reach one and the same copy of a shard, whatever their URLs, or copies of
 * which `a` replicates to `b` within five seconds. May change the time in the record at `a` by a
 * millisecond. */
DR_MUST enum dr_code dr_shard_is_same_copy(struct dr_store *a, struct dr_store *b,
                                           const struct dr_shard_id *id, bool *out,
                                           struct dr_err *err);

/* --- shape.c --- */

/* The statements that make an empty copy of the shard, for dr_shard_ensure_as. */
DR_MUST enum dr_code dr_shard_definition(struct dr_store *s, const struct dr_shard_id *id,
                                         json_t **out, struct dr_err *err);
/* The columns with the shard's name for {shard}, and in front of each name that must be unique in
 * the schema. Release it with dr_free; NULL if a text is not UTF-8. */
char *dr_shard_own_columns(struct dr_store *s, const struct dr_shard_id *id, const char *columns);
/* The same for a table called `name`, which also replaces the shard's name in those of indexes,
 * constraints and sequences. */
DR_MUST enum dr_code dr_shard_definition_as(struct dr_store *s, const struct dr_shard_id *id,
                                            const char *name, json_t **out, struct dr_err *err);
/* The names that two such tables in one schema could not share, and that lack the shard's name. */
DR_MUST enum dr_code dr_shard_fixed_names(struct dr_store *s, const struct dr_shard_id *id,
                                          json_t **out, struct dr_err *err);
/* What belongs to the shard and is not in its definition, such as "view v". */
DR_MUST enum dr_code dr_shard_attachments(struct dr_store *s, const struct dr_shard_id *id,
                                          json_t **out, struct dr_err *err);
DR_MUST enum dr_code dr_shard_analyze(struct dr_store *s, const struct dr_shard_id *id,
                                      struct dr_err *err);
/* DR_READONLY on a standby or a read-only database. */
DR_MUST enum dr_code dr_shard_check_writable(struct dr_store *s, struct dr_err *err);

/* --- change.c --- */

/* Runs a user's statement with id->name in place of {shard}, once per operation. With `is_undo` it
 * runs only if the operation's statement has run. DR_BUSY when the table cannot be locked in time.
 */
DR_MUST enum dr_code dr_shard_change(struct dr_store *s, const struct dr_shard_id *id,
                                     const char *statement, bool is_undo, uint32_t wait_ms,
                                     struct dr_err *err);

/* --- front.c: PostgreSQL and MariaDB --- */

/* Follows the name of a front while a plain table still has that name. */
#define DR_FRONT_SPARE "_dr_front"

struct dr_front {
    struct dr_shard_id id; /* its name is that of the sharded table, or a stem and DR_FRONT_SPARE */
    json_t *tables;        /* the name of each shard */
    json_t *urls;          /* of the node of each shard */
    json_t *node_urls;     /* of all nodes that may get a shard */
    bool is_alone;         /* no other front is in use or can return: it may number rows */
};
/* Makes the front with the columns of shard 0, which `model` holds (NULL: it does not answer).
 * If it is there already, it gets the nodes' current passwords and what this release adds.
 * DR_REFUSED: the name is taken. */
DR_MUST enum dr_code dr_front_make(struct dr_store *s, const struct dr_front *f,
                                   struct dr_store *model, struct dr_err *err);
/* Adds the grants that the table has on the front `model`. */
DR_MUST enum dr_code dr_front_copy_grants(struct dr_store *s, const struct dr_front *f,
                                          struct dr_store *model, struct dr_err *err);
/* DR_BUSY unless the front itself can connect to this node. */
DR_MUST enum dr_code dr_front_reach(struct dr_store *s, const struct dr_front *f,
                                    const char *node_url, struct dr_err *err);
DR_MUST enum dr_code dr_front_exists(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                                     struct dr_err *err);
/* Whether the front is a copy, such as a restored dump, that must not use the shards until
 * dr_front_make and dr_front_point have run. Does not wait for the table's lock. */
DR_MUST enum dr_code dr_front_is_stale(struct dr_store *s, const struct dr_shard_id *id, bool *out,
                                       struct dr_err *err);
/* A text that a live front shares with its standbys; "" if the front is missing or stale. On
 * MariaDB it tells only databases of different names apart. Release it with dr_free. */
DR_MUST enum dr_code dr_front_lineage(struct dr_store *s, const struct dr_shard_id *id, char **out,
                                      struct dr_err *err);
/* Moves the sequences of a PostgreSQL front past the rows that they would soon collide with. */
DR_MUST enum dr_code dr_front_advance_sequences(struct dr_store *s, const struct dr_shard_id *id,
                                                struct dr_err *err);
/* Leaves alone a table of that name that is not this front. Never touches rows. */
DR_MUST enum dr_code dr_front_drop(struct dr_store *s, const struct dr_front *f,
                                   struct dr_err *err);
/* Makes the front's users wait until dr_front_point or dr_front_unlock. DR_BUSY after `wait_ms`.
 * The lock ends by itself if no call follows for `wait_ms` and ten seconds more. */
DR_MUST enum dr_code dr_front_lock(struct dr_store *s, const struct dr_front *f, uint32_t wait_ms,
                                   struct dr_err *err);
/* Points a locked front at f->tables and f->urls, whatever their number was, and unlocks it. Its
 * numbering goes on. */
DR_MUST enum dr_code dr_front_point(struct dr_store *s, const struct dr_front *f,
                                    struct dr_err *err);
void dr_front_unlock(struct dr_store *s);
constexpr int DR_FRONT_COUNTER_WAIT_S = 3; /* for a lock, and for each node */
/* Has a Spider front read its next number from the shards now, as its first INSERT would. Until
 * then, it asks for that inside the application's transactions, and fails them when it meets a
 * shard whose triggers are being changed. Does nothing to any other table. */
DR_MUST enum dr_code dr_front_start_counter(struct dr_store *s, const struct dr_shard_id *id,
                                            struct dr_err *err);

/* --- front_check.c: PostgreSQL and MariaDB --- */

/* The facts of a front or any other table, as an object of lists:
 *   columns    what must be equal on fronts and shards
 *   rules      indexes and checks, which work only if the shards have them
 *   key, hash  the name of the shard key, and what its hash depends on
 *   numbered   the columns that are numbered automatically
 *   places     each shard, and the hash of the URL at which the front looks for it
 *   flaws      why a front cannot carry the table
 *   loose      unique indexes without the shard key
 *   settings   what the server of a front lacks
 *   broken     why the application cannot use the front
 *   outdated   what is wrong with a front that an earlier release made */
DR_MUST enum dr_code dr_front_describe(struct dr_store *s, const char *table, json_t **out,
                                       struct dr_err *err);
/* DR_REFUSED with the first difference between the facts of a front and a shard. Pure. */
DR_MUST enum dr_code dr_front_compare(const json_t *front, const json_t *shard, bool with_rules,
                                      struct dr_err *err);
/* Whether a front with these facts looks for the shard somewhere else than at `url`. Pure. */
bool dr_front_misplaces(const json_t *front, const char *shard, const char *url);
/* DR_REFUSED with the table's first flaw. */
DR_MUST enum dr_code dr_front_check_table(struct dr_store *s, const char *table,
                                          struct dr_err *err);
/* The same for a table that does not exist yet. *facts_out is NULL if it cannot be made. */
DR_MUST enum dr_code dr_front_try_columns(struct dr_store *node, const char *columns,
                                          const char *extra, json_t **facts_out,
                                          struct dr_err *err);
/* DR_REFUSED if dr_shard_change would fail on this front, or would make of this front or shard
 * something that gives wrong answers. DR_BUSY if the front cannot be locked. Changes nothing. */
DR_MUST enum dr_code dr_front_try_change(struct dr_store *s, const struct dr_shard_id *id,
                                         const char *statement, bool is_alone, struct dr_err *err);
/* DR_REFUSED unless the front finds a sample of each shard's rows by their keys. */
DR_MUST enum dr_code dr_front_check_rows(struct dr_store *s, const struct dr_front *f,
                                         struct dr_err *err);
/* How long a deadlock across nodes lasts on this node; 0 if it ends within seconds. */
DR_MUST enum dr_code dr_front_slow_deadlock_s(struct dr_store *node, uint32_t *out,
                                              struct dr_err *err);

/* --- front_limits.c --- */

/* Appends {"effect", "name"} for what this server lacks and, to an empty list, for what every front
 * does differently. Those that must be accepted have a name; the latter only for a table's first
 * front. */
DR_MUST enum dr_code dr_front_add_limits(struct dr_store *s, bool is_first_front, json_t *list,
                                         struct dr_err *err);
