/* SPDX-License-Identifier: Apache-2.0 */
/* Reports a state that has gone back in time or was copied, until a person accepts it. Any thread.
 */
#include <stdlib.h>

#include "engine/queue/generation.h"
#include "engine/queue/policies.h"
#include "management/health_private.h"

#define ADVICE                                                                                     \
    "the state was restored or copied; drover archive import finds lost operations; check those "  \
    "that are paused; then drover "                                                                \
    "health --recover --yes accepts this state"

enum dr_code dr_findings_of_state(struct dr_queue *q, struct dr_health_report *r,
                                  struct dr_err *err)
{
    char reached[DR_ERR_BYTES];
    char erasures[DR_ERR_BYTES];
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_LOST_ERASURES, erasures, err));
    if (erasures[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_REACHED, reached, err));
    const json_int_t lost = strtoll(erasures, nullptr, 10);
    return dr_finding_add(r, "restored_state", lost > 0, 1,
                          json_pack("[{s:I, s:I}]", "reached_operation",
                                    strtoll(reached, nullptr, 10), "lost_erasures", lost),
                          lost > 0 ? "repeat or import the lost erasures; " ADVICE : ADVICE, err);
}
