/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds: named orders not to delete. Any thread. All calls block.
 *
 * A record, as all functions give it:
 *
 *     {"name", "active": true, "store": URL without secrets, "selection": {...},
 *      "selection_text", "reason", "items": as counted when it was added, "added_by", "added_at",
 *      "released_by", "released_at", "release_reason"}
 *
 * Times are UTC texts. The last three are null while it is active. store/legal_hold.h describes the
 * selection. */
#pragma once

#include "engine/queue/queue.h"
#include "store/legal_hold.h"

struct dr_plan;
struct dr_session;
struct dr_warnings;

/* `request` has "name", "store", "reason" and the keys of a selection; or in place of store and
 * selection "person", and perhaps the path "map". It may have "accept". Returns when no batch that
 * was begun without the hold can commit any more. *out is the record, with "warnings". Repeating it
 * is harmless; DR_EXISTS if an active hold of that name selects something else. */
DR_MUST enum dr_code dr_legal_hold_add(struct dr_queue *q, const json_t *request, const char *by,
                                       json_t **out, struct dr_err *err);
/* Before a job on `url` is planned: adds to each person's hold what their new items lead to in
 * such a store, like the receipt of a new order. Fails if it cannot search. */
DR_MUST enum dr_code dr_legal_hold_extend(struct dr_queue *q, const char *url,
                                          struct dr_warnings *warnings, struct dr_err *err);

struct dr_legal_release {
    const char *name, *by;
    const char *reason; /* may be NULL */
    const char *url; /* or NULL. The marks of that name in this store go, whoever has left them */
};
/* *out is the record with "warnings", or only "name", "active" and "warnings" if there was just a
 * mark. DR_NOT_FOUND if there is neither an active hold nor such a mark. */
DR_MUST enum dr_code dr_legal_hold_release(struct dr_queue *q, const struct dr_legal_release *r,
                                           json_t **out, struct dr_err *err);
/* An array of records, oldest first. */
DR_MUST enum dr_code dr_legal_hold_list(struct dr_queue *q, bool with_released, json_t **out,
                                        struct dr_err *err);

/* Gives a store, which was opened by `url`, the active holds that may concern it. `q` may be NULL.
 * The engine does this for every plan and every step. After a failure nothing may be deleted. */
DR_MUST enum dr_code dr_legal_hold_apply(struct dr_queue *q, const char *url,
                                         struct dr_store *store, struct dr_err *err);
/* The same for a job that may be a part of an erasure; see `is_strict` in sql/legal/README.md. */
DR_MUST enum dr_code dr_legal_hold_apply_for(struct dr_queue *q, const char *url, bool is_erasing,
                                             struct dr_store *store, struct dr_err *err);
/* A number that changes with the holds. 0 if there has never been one, or `q` is NULL. It first
 * calls dr_legal_hold_compare if the holds or the state's history are new to this process. */
DR_MUST enum dr_code dr_legal_hold_version(struct dr_queue *q, int64_t *out, struct dr_err *err);
/* Puts lost holds back from their copies, and writes missing copies. `q` may be NULL. After a
 * failure nothing may be deleted. */
DR_MUST enum dr_code dr_legal_hold_compare(struct dr_queue *q, struct dr_err *err);
/* Takes over the active holds of an installation, or ("") of all, from the bucket's prefix or the
 * folder that has their archives. */
DR_MUST enum dr_code dr_legal_hold_adopt(struct dr_queue *q, const char *location,
                                         const char *installation, struct dr_err *err);
bool dr_legal_hold_has_copies(const char *location);
/* After dr_legal_hold_apply: DR_REFUSED if the session's runner or store cannot obey its holds. */
DR_MUST enum dr_code dr_legal_hold_guard_session(const struct dr_session *s, struct dr_err *err);
/* Adds the store's holds to a new plan, and refuses commands that would destroy held items. `store`
 * may be NULL. */
DR_MUST enum dr_code dr_legal_hold_plan(struct dr_plan *p, struct dr_store *store,
                                        struct dr_err *err);
/* DR_REFUSED if the store has the mark of a hold that this state does not know, and the plan could
 * change its items. `q` and `store` may be NULL. */
DR_MUST enum dr_code dr_legal_hold_guard_marks(struct dr_queue *q, const struct dr_plan *p,
                                               struct dr_store *store, struct dr_err *err);
/* The same before a step changes items, since the hold may be newer than the plan. */
DR_MUST enum dr_code dr_legal_hold_guard_step(struct dr_queue *q, const struct dr_lease *lease,
                                              struct dr_store *store, struct dr_err *err);
/* The same for work without a plan, on one table of an SQL database. Connects. */
DR_MUST enum dr_code dr_legal_hold_guard_marks_on(struct dr_queue *q, const char *url,
                                                  const char *table, struct dr_err *err);
/* For work without a store handle: DR_REFUSED if a hold could concern a table of that name at
 * `url`. Does not connect. `q` may be NULL. */
DR_MUST enum dr_code dr_legal_hold_guard_table(struct dr_queue *q, const char *url,
                                               const char *table, struct dr_err *err);
/* The same, but exact: if there are holds, it connects to the SQL database. `guards` and `schema`
 * may be NULL. */
DR_MUST enum dr_code dr_legal_hold_guard_sql_table(struct dr_queue *q, const char *url,
                                                   const struct dr_sqldb_guards *guards,
                                                   const char *schema, const char *table,
                                                   struct dr_err *err);
/* DR_REFUSED, naming the hold, if the operation's archive may contain held items. After any failure
 * the archive and its key must stay. */
DR_MUST enum dr_code dr_legal_hold_guard_archive(struct dr_queue *q, const struct dr_op *op,
                                                 struct dr_err *err);
/* The same, without the holds whose names are keys of `ignored`, which may be NULL. */
DR_MUST enum dr_code dr_legal_hold_guard_archive_except(struct dr_queue *q, const struct dr_op *op,
                                                        const json_t *ignored, struct dr_err *err);
/* The same for all holds, just before the removal. It first takes over the holds of the archive's
 * writer. */
DR_MUST enum dr_code dr_legal_hold_guard_expiry(struct dr_queue *q, const struct dr_op *op,
                                                struct dr_err *err);
/* Rows of one table that have outlasted their operation's archive. */
struct dr_legal_copy {
    const char *url, *database; /* of the store, and its identity */
    const char *schema, *table;
    json_t *obeyed; /* "legal_holds" of the operation's plan, or NULL */
};
/* DR_REFUSED, naming the hold, if they may be held. */
DR_MUST enum dr_code dr_legal_hold_guard_copy(struct dr_queue *q, const struct dr_legal_copy *copy,
                                              struct dr_err *err);
/* How many selected items an operation has left because of holds: as its verification has counted,
 * or until then as its plan has. */
DR_MUST enum dr_code dr_legal_hold_count_left(struct dr_queue *q, int64_t op_id, uint64_t *out,
                                              struct dr_err *err);
