/* SPDX-License-Identifier: Apache-2.0 */
/* What a rehearsal or dry run leaves behind although its transaction is rolled back. Calls block,
 * on the thread of the connection. */
#pragma once

#include "data/warning.h"
#include "sql/rows/rows.h"

/* Texts in the caller's arena, or NULL. */
struct dr_sql_trial {
    const char *obstacle; /* why the table's triggers must not be run in a trial */
    const char *doubt;    /* what a successful trial does not show */
    const char *counters; /* MariaDB, MySQL: the counters that they may move */
    const char **emptied; /* tables from which they delete rows that the undo does not bring back */
    size_t emptied_count, emptied_room;
};
/* Reads the code of the triggers that `events` fire. `has_consent`: the user lets them run. */
DR_MUST enum dr_code dr_sql_trial_study(struct dr_sqldb *db, const struct dr_sql_table *t,
                                        unsigned events, bool has_consent, struct dr_arena *a,
                                        struct dr_sql_trial *out, struct dr_err *err);
/* For one of trial->emptied that the job does not archive: warns, and sets trial->doubt. */
void dr_sql_trial_tell_loss(struct dr_sql_trial *trial, const char *table, const char *emptied,
                            struct dr_warnings *warnings, struct dr_arena *a);
/* For a row that has come back, but with a column that a trigger has changed: warns if the job
 * allows triggers, and otherwise fails with DR_REFUSED. */
DR_MUST enum dr_code dr_sql_trial_judge_change(const char *table, const char *reason,
                                               bool allows_triggers, struct dr_warnings *warnings,
                                               struct dr_err *err);
/* Whether `rc`, the result of the last statement, is a trigger's refusal or failure. */
bool dr_sql_trial_is_veto(const struct dr_sqldb *db, bool fires, enum dr_code rc);
/* Turns that error, met by the job's own change, into DR_REFUSED. */
enum dr_code dr_sql_trial_refuse_veto(const char *table, struct dr_err *err);
/* Between a trial's DELETE and its undo: runs the deferred triggers, as a commit would. Their
 * refusal is no veto, since they may only miss the rows that a larger batch would have. On
 * PostgreSQL all deferrable constraints are deferred afterwards. */
DR_MUST enum dr_code dr_sql_trial_end_purge(struct dr_sqldb *db, struct dr_err *err);
/* PostgreSQL: the sequences that the open transaction has used. NULL if there are none, or if
 * that cannot be asked. */
const char *dr_sql_trial_sequences(struct dr_sqldb *db, struct dr_arena *a);
/* Whether this failure of a rehearsal's undo would also meet a real rollback. */
bool dr_sql_trial_has_failed(enum dr_code rc);
/* For a row whose parent was missing. No way past INSERT triggers helps with that. */
struct dr_sql_remedy dr_sql_trial_remedy_for_parent(bool had_triggers);
/* DR_REFUSED for a rehearsal in which rows did not come back. `finding` begins the message.
 * `used_numbers` may be NULL or empty. */
enum dr_code dr_sql_trial_refuse(const char *finding, struct dr_sql_remedy remedy,
                                 const char *used_numbers, struct dr_err *err);
