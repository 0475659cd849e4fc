/* SPDX-License-Identifier: Apache-2.0 */
/* Finds legal holds that have shrunk, or cannot be counted. Any thread. */
#include "base/json_build.h"
#include "base/set.h"
#include "engine/legal/counts.h"
#include "management/health_private.h"

/* A failed count leaves the last result standing, so it never ends an issue. */
enum dr_code dr_findings_of_holds(struct dr_queue *q, bool asks_stores, struct dr_health_report *r,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *holds = nullptr;
    DR_AUTO(json) json_t *shrunken = json_array();
    DR_AUTO(json) json_t *uncounted = json_array();
    DR_AUTO(set) struct dr_set reported = {}; /* a person's hold has a part for each place */
    DR_TRY(dr_legal_recount(q, asks_stores, &holds, err));
    DR_JSON_MEMBERS (tag, h, holds) {
        json_t *name = json_object_get(h, "hold"), *reason = json_object_get(h, "reason");
        json_t *most = json_object_get(h, "most"), *now = json_object_get(h, "now");
        if (json_integer_value(now) < json_integer_value(most)) {
            dr_json_push(&shrunken,
                         json_pack("{s:O, s:O, s:O?, s:O?}", "hold", name, "most", most, "now", now,
                                   "counted_at", json_object_get(h, "counted_at")));
        }
        if (reason != nullptr && dr_set_add_text(&reported, json_string_value(name))) {
            dr_json_push(&uncounted, json_pack("{s:O, s:O}", "hold", name, "reason", reason));
        }
    }
    DR_TRY(dr_finding_add(r, "shrunken_holds", true, json_array_size(shrunken),
                          json_incref(shrunken),
                          "find out what removed or changed the items, and bring them back; to "
                          "accept the loss, add the hold under a new name and release this one",
                          err));
    return dr_finding_add(r, "uncounted_holds", false, json_array_size(uncounted),
                          json_incref(uncounted),
                          "a loss of their items would go unnoticed; fix the cause", err);
}
