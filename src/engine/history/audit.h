/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses lines of the audit log, and describes them as JSON. Calls block; any thread. */
#pragma once

#include "engine/history/history.h"

/* Set the first three members and zero the rest. */
struct dr_audit_filter {
    struct dr_queue *queue;
    /* The period and the search are about the line. Store, table and policy are about its
     * operation. */
    const struct dr_op_filter *filter;
    const char *by; /* a part of the name of who did it, or NULL */

    /* Of the line that matched last. Its id is 0 if that line has none, or it was cleaned up. */
    struct dr_op op;
    int64_t op_id;
    bool is_in_place, has_candidates;
    struct dr_id_set candidates;
};
void dr_audit_filter_fini(struct dr_audit_filter *f);
#define dr_auto_audit_filter dr_audit_filter_fini

/* Also sets f->op. */
DR_MUST enum dr_code dr_history_audit_matches(struct dr_audit_filter *f,
                                              const struct dr_audit *line, bool *is_out,
                                              struct dr_err *err);
/* {"id", "operation", "at", "by", "what", "kind", "target", "store", "items"}. The last four are
 * null if op->id is 0. */
json_t *dr_history_audit_json(const struct dr_audit *line, const struct dr_op *op);
