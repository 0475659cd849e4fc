/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "engine/expiry/erasures.h"
#include "engine/privacy/erasure/trace.h"

/* The number of identities in `other` if `m` has them all, and otherwise -1. */
int64_t erasure_count_common(const struct tombstones *m, const struct tombstones *other);

/* held.c. Whether `m` has the key of each person's own item in `other`. */
bool erasure_has_accounts_of(const struct tombstones *m, const struct tombstones *other);

/* settle.c. Before an erasure becomes final: gives its record the verdict of a certificate that an
 * older release wrote, or that replaces a lost one. */
DR_MUST enum dr_code erasure_keep_verdict(struct dr_queue *q, const struct dr_erasure *e,
                                          struct dr_err *err);

/* expire.c. Calls tell_kept, if the operation still has an archive whose date has passed. */
void expiry_tell_kept(const struct dr_expiry *x, const struct dr_op *op, const char *cause,
                      const char *why);

/* close.c. DR_REFUSED if a legal hold keeps the erasure from becoming final. The holds whose names
 * are keys of `ignored`, which may be NULL, do not count for its own archives. */
DR_MUST enum dr_code erasure_check_holds(struct dr_queue *q, const struct dr_erasure *e,
                                         json_t *ignored, struct dr_err *err);

/* ---- emptied.c ---- */

DR_MUST enum dr_code erasure_expire_emptied(struct dr_queue *q, struct tombstones *tombstones,
                                            const char *by, struct dr_err *err);

/* parties.c. The first is DR_REFUSED if a legal hold keeps pending parties from being told. */
enum dr_code erasure_guard_parties(struct dr_queue *q, const struct dr_erasure *e,
                                   struct dr_err *err);
bool erasure_has_late_party(struct dr_queue *q, const struct dr_erasure *e);
/* Both lists of dr_erasure_task_list, by their names. Release it. */
json_t *erasure_task_lists(struct dr_queue *q, const struct dr_erasure *e);

/* ---- scrub.c ---- */

/* Takes finally erased people out of the older archives. One that a legal hold keeps, or that is in
 * use, is left for a later call. If one cannot be rewritten, the erasures that are becoming final
 * are not verified. Returns a failure that may pass. */
DR_MUST enum dr_code erasure_scrub_archives(struct dr_queue *q, bool is_impatient,
                                            struct dr_err *err);
