/* SPDX-License-Identifier: Apache-2.0 */
/* Shows the records of erasures (engine/privacy/erasure/erasure.h), and makes them final. Calls
 * block; any thread. */
#pragma once

#include "engine/expiry/expiry.h"
#include "engine/privacy/erasure/erasure.h"

/* Calls `visit` with the position of each of `people`, [{IDENTITY: VALUE}], and each erasure of
 * that person, newest first. A pair is visited once for each identifier on record. */
typedef enum dr_code (*dr_erasure_person_visit)(void *arg, size_t person,
                                                const struct dr_erasure *e, struct dr_err *err);
DR_MUST enum dr_code dr_erasure_each_of_people(struct dr_queue *q, const json_t *people,
                                               dr_erasure_person_visit visit, void *arg,
                                               struct dr_err *err);

/* If items may be left that holds kept from an erasure, *out is the certificate of the last attempt
 * at them, and otherwise NULL. Release it. */
DR_MUST enum dr_code dr_erasure_read_rest(struct dr_queue *q, const struct dr_erasure *e,
                                          json_t **out, struct dr_err *err);
/* Records `e`, whose certificate is `facts`, in the earlier erasures that it has continued. */
DR_MUST enum dr_code dr_erasure_note_attempt(struct dr_queue *q, const struct dr_erasure *e,
                                             const json_t *facts, struct dr_err *err);
json_int_t dr_erasure_count_at(const json_t *facts, const char *place, const char *count);
/* The document with a held erasure's sealed job. */
#define DR_ERASURE_JOB "archive/op-%lld/job.json"

/* --- showing ---------------------------------------------------------------------------------- */

/* DR_REFUSED, with the remedy, if its operation is done and it still has work left. */
DR_MUST enum dr_code dr_erasure_check_work(struct dr_queue *q, const struct dr_erasure *e,
                                           struct dr_err *err);
bool dr_erasure_is_open(struct dr_queue *q, const struct dr_erasure *e); /* also with work left */
bool dr_erasure_is_overdue(struct dr_queue *q, const struct dr_erasure *e); /* or a party is */

/* {"operation", "state", "status", "people", "received_at", "due_at", "done_at", "final_at",
 * "overdue", "waits_because", "held", "caveat", "tasks", "waiting_tasks", "needs_settling",
 * "settled_by", "settled_at", "settled_note", "settled_by_operation"}. `status` is the operation's,
 * `final_at` lies ahead while it is done, and `caveat` is the certificate's result if something of
 * the people may remain, or tells what a rollback has left out. NULL on a failure. */
json_t *dr_erasure_json(struct dr_queue *q, const struct dr_erasure *e);
/* An array of those, newest first. With `identity`, such as {"email": "ann@example.com"}, only the
 * erasures of that person. */
DR_MUST enum dr_code dr_erasure_list(struct dr_queue *q, const json_t *identity, json_t **out,
                                     struct dr_err *err);
/* Gives the record of a released legal hold "warnings" with the erasures that wait for one. */
void dr_erasure_remind(struct dr_queue *q, json_t *hold);

/* The hashes of all erasures that are done, with their keys. An import takes them as final, and
 * skips those that it knows. */
DR_MUST enum dr_code dr_erasure_export(struct dr_queue *q, json_t **out, struct dr_err *err);
DR_MUST enum dr_code dr_erasure_import(struct dr_queue *q, const json_t *exported,
                                       uint64_t *added_out, struct dr_err *err);

/* --- becoming final --------------------------------------------------------------------------- */

/* DR_REFUSED with the reason if it cannot become final now. */
DR_MUST enum dr_code dr_erasure_check_final(struct dr_queue *q, const struct dr_erasure *e,
                                            struct dr_err *err);
/* The erasure that still needs an operation's archive for its undo, or 0. */
DR_MUST enum dr_code dr_erasure_keeps(struct dr_queue *q, const struct dr_op *op,
                                      int64_t *erasure_out, struct dr_err *err);
/* Destroys the keys and archives of an erasure that was stopped or rolled back. DR_REFUSED for
 * any other. */
DR_MUST enum dr_code dr_erasure_give_up(struct dr_queue *q, int64_t op_id, const char *by,
                                        uint64_t *bytes_out, struct dr_err *err);
/* A part of dr_registry_expire_due: finalizes the erasures whose undo period has ended. */
DR_MUST enum dr_code dr_erasure_close_due(struct dr_queue *q, const struct dr_expiry *expiry,
                                          struct dr_err *err);
/* Makes the erasure of this operation final now, or destroys what is left of one that was rolled
 * back. DR_REFUSED says why it cannot. It stays closing while a task is open. May be repeated. */
DR_MUST enum dr_code dr_erasure_finalize(struct dr_queue *q, int64_t op_id, const char *by,
                                         struct dr_err *err);

/* --- erasures that are not verified ----------------------------------------------------------- */

/* Whether it is done, is not verified in the stores, and nothing has settled that. It reads the
 * certificate only of an older release's erasure that is not final yet. */
bool dr_erasure_is_unsettled(struct dr_queue *q, const struct dr_erasure *e);
/* Records that `by` accepts the erasure as it is. DR_INPUT for a note that is empty or names the
 * person, and DR_REFUSED unless it is done and not verified. Repeating it changes nothing. Durable
 * and audited. */
DR_MUST enum dr_code dr_erasure_settle(struct dr_queue *q, int64_t op_id, const char *note,
                                       const char *by, struct dr_err *err);
/* An erasure that is being planned. */
struct dr_erasure_request {
    const json_t *people; /* [{IDENTITY: VALUE}] */
    struct erasure_place *places;
    bool is_replay;
    bool is_repeat;   /* its record leaves out people who are on record already */
    int64_t finishes; /* the held erasure that it replays, or 0 */
};
/* Sets record->covers to the unsettled erasures whose people it searches again, and for a repeat
 * also record->asked. */
DR_MUST enum dr_code dr_erasure_note_covered(struct dr_queue *q,
                                             const struct dr_erasure_request *request,
                                             struct dr_erasure_record *record, struct dr_err *err);

/* --- outside parties -------------------------------------------------------------------------- */

/* {"tasks", "waiting_tasks"}: the rows of dr_outside_due that may be done now, and those that a
 * legal hold puts off. The latter have "waits_because", and never identifiers. */
DR_MUST enum dr_code dr_erasure_tasks(struct dr_queue *q, int64_t op_id, bool with_identifiers,
                                      json_t **out, struct dr_err *err);
/* One of those two lists, without identifiers. It is empty after a failure. Release it. */
json_t *dr_erasure_task_list(struct dr_queue *q, const struct dr_erasure *e, const char *name);
/* Gives dr_outside_call the tasks that may be done now. */
DR_MUST enum dr_code dr_erasure_call_parties(struct dr_queue *q, int64_t op_id, dr_wall_ms sweep_at,
                                             struct dr_err *err);
/* After the undo period, the last confirmation makes the erasure final. May be repeated. */
DR_MUST enum dr_code dr_erasure_confirm(struct dr_queue *q, int64_t op_id, const char *place,
                                        const char *by, struct dr_err *err);
