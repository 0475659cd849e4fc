/* SPDX-License-Identifier: Apache-2.0 */
/* Reports a state that has gone back in time, until a person has seen that. Any thread. */
#include <stdlib.h>
#include <string.h>

#include "care/health_private.h"
#include "engine/custody/mark.h"
#include "engine/queue/marks.h"
#include "engine/queue/policies.h"

#define ADVICE                                                                                     \
    "drover archive import finds the lost operations; check those that are paused; then drover "   \
    "health --recover ends this finding"

enum dr_code dr_findings_of_state(struct dr_queue *q, bool asks_bucket, struct dr_health_report *r,
                                  struct dr_err *err)
{
    char reached[DR_ERR_BYTES];
    char erasures[DR_ERR_BYTES];
    dr_custody_compare_mark(q, asks_bucket);
    enum dr_code rc = dr_queue_policy_fact(q, DR_FACT_LOST_ERASURES, erasures, err);
    if (rc != DR_OK || erasures[0] == '\0' ||
        (rc = dr_queue_policy_fact(q, DR_FACT_REACHED, reached, err)) != DR_OK) {
        return rc;
    }
    const json_int_t lost = strtoll(erasures, NULL, 10);
    return dr_finding_add(r, "restored_state", lost > 0, 1,
                          json_pack("[{s:I, s:I}]", "reached_operation", strtoll(reached, NULL, 10),
                                    "lost_erasures", lost),
                          lost > 0 ? "repeat the lost erasures, or a rollback can bring those "
                                     "people back; " ADVICE
                                   : ADVICE,
                          err);
}

enum dr_code dr_finding_dismiss_state(struct dr_queue *q, const char *by, struct dr_err *err)
{
    if (strcmp(by, DR_BY_GUARD) == 0) {
        return DR_OK;
    }
    const enum dr_code rc = dr_queue_audit(q, 0, by, "accepted the restored state", err);
    return rc == DR_OK ? dr_queue_set_policy_fact(q, DR_FACT_LOST_ERASURES, "", err) : rc;
}
