/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the cold tiers whose last update has failed. Reads only the state. Any thread. */
#include "engine/operation/show.h"
#include "engine/queue/tier.h"
#include "management/health_private.h"

enum dr_code dr_findings_of_tiers(struct dr_queue *q, struct dr_health_report *r,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *places = nullptr;
    DR_AUTO(json) json_t *list = json_array();
    DR_TRY(dr_queue_tier_places(q, &places, err));
    DR_JSON_EACH (entry, places) {
        const char *error = dr_json_get_string(entry, "error");
        if (error[0] != '\0') {
            DR_TRY(dr_json_add(list,
                               json_pack("{s:O, s:o}", "name", json_object_get(entry, "place"),
                                         "error", dr_show_text_json(error)),
                               err));
        }
    }
    return json_array_size(list) == 0
               ? DR_OK
               : dr_finding_add(r, "failing_tiers", false, json_array_size(list), json_incref(list),
                                "the last update of these cold tiers has failed; drover tier shows "
                                "what they lack, and --repair tries again",
                                err);
}
