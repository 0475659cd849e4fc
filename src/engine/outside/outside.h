/* SPDX-License-Identifier: Apache-2.0 */
/* The parties outside our stores that an erasure must reach (README.md). Blocks; any thread. */
#pragma once

#include "data/warning.h"
#include "engine/queue/erasures.h"

/* Checks the section "outside" (may be NULL) of a configuration, and completes its paths. */
DR_MUST enum dr_code dr_outside_check_section(json_t *section, const char *path,
                                              struct dr_err *err);
void dr_outside_configure(const json_t *section); /* borrows it for as long as threads run */
bool dr_outside_has_party(const char *name);

/* Adds the planned rows to a new certificate, which is not verified while any is pending. */
void dr_outside_certify(json_t *facts, const json_t *command);
/* If the certificate was removed, writes one with the planned rows, as tasks for a person. */
DR_MUST enum dr_code dr_outside_recover(struct dr_queue *q, int64_t op_id, struct dr_err *err);
bool dr_outside_is_pending(struct dr_queue *q, const struct dr_erasure *e); /* also if unknown */
/* The rows that are due and not confirmed, with "task". `with_identifiers` needs the data key. */
DR_MUST enum dr_code dr_outside_due(struct dr_queue *q, const struct dr_erasure *e,
                                    bool with_identifiers, json_t **out, struct dr_err *err);
/* Calls the parties of those rows; the caller has asked the legal holds. DR_REFUSED if any fails.
 * An automatic sweep gives its start, so that it backs off and ends soon; others give 0. */
DR_MUST enum dr_code dr_outside_call(struct dr_queue *q, const struct dr_erasure *e,
                                     const json_t *due, dr_wall_ms sweep_at, struct dr_err *err);
/* Records that `by` has done a due place. Repeating it changes nothing. Durable and audited. */
DR_MUST enum dr_code dr_outside_confirm(struct dr_queue *q, const struct dr_erasure *e,
                                        const char *place, const char *by, struct dr_err *err);

/* Both warn of what bringing back items of an erasure means: for its own parties, and for those of
 * the erasures that rely on it. */
DR_MUST enum dr_code dr_outside_warn_of_own(struct dr_queue *q, int64_t op_id, bool is_restore,
                                            struct dr_warnings *list, struct dr_err *err);
DR_MUST enum dr_code dr_outside_warn_of_others(struct dr_queue *q, int64_t op_id,
                                               struct dr_warnings *list, struct dr_err *err);
