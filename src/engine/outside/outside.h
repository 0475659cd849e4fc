/* SPDX-License-Identifier: Apache-2.0 */
/* The parties outside our stores that an erasure must reach (README.md). Blocks; any thread. */
#pragma once

#include "engine/queue/erasures.h"

/* Checks and borrows the section "outside" (may be NULL) of a configuration, before threads run. */
DR_MUST enum dr_code dr_outside_configure(json_t *section, const char *path, struct dr_err *err);
const char *dr_outside_type(const char *party); /* "command", "webhook", "task"; NULL: unknown */

/* Adds the planned rows to a new certificate, which is not verified while any is pending. */
void dr_outside_certify(json_t *facts, json_t *rows);
/* The rows that are due and not confirmed, with "task". `with_identifiers` needs the data key. */
DR_MUST enum dr_code dr_outside_due(struct dr_queue *q, const struct dr_erasure *e,
                                    bool with_identifiers, json_t **out, struct dr_err *err);
/* DR_REFUSED, with the remedy, if there are such rows with at least so many attempts. */
DR_MUST enum dr_code dr_outside_check(struct dr_queue *q, const struct dr_erasure *e, int attempts,
                                      struct dr_err *err);
/* Calls those that are due; the caller has asked the legal holds. A party's failure is only noted
 * in its row. An automatic sweep gives its start, so that it backs off and ends soon; others 0. */
DR_MUST enum dr_code dr_outside_call(struct dr_queue *q, const struct dr_erasure *e,
                                     dr_wall_ms sweep_at, struct dr_err *err);
/* Records that `by` has done a due place. Repeating it changes nothing. Durable and audited. */
DR_MUST enum dr_code dr_outside_confirm(struct dr_queue *q, const struct dr_erasure *e,
                                        const char *place, const char *by, struct dr_err *err);
/* What a rollback cannot undo, as a sentence (dr_free); or NULL. */
char *dr_outside_undo_warning(struct dr_queue *q, int64_t op_id);
