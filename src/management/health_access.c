/* SPDX-License-Identifier: Apache-2.0 */
/* Reports what the daemon that started last leaves open to tokens below admin, and entries of
 * "protect" that match nothing. Any thread. */
#include "engine/queue/documents.h"
#include "engine/request/protect.h"
#include "engine/request/reloaded.h"
#include "management/health_private.h"
#include "management/serve.h"

enum dr_code dr_findings_of_protect(const struct dr_job_rules *rules, struct dr_health_report *r,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *patterns = dr_protect_find_unmatched(&dr_job_rules_now(rules)->protect);
    DR_AUTO(json) json_t *list = json_array();
    for (size_t i = 0; i < json_array_size(patterns); i++) {
        DR_TRY(dr_json_add(list, json_pack("{s:O}", "name", json_array_get(patterns, i)), err));
    }
    return json_array_size(list) == 0
               ? DR_OK
               : dr_finding_add(r, "unmatched_protect", false, json_array_size(list),
                                json_incref(list),
                                "these entries of \"protect\" match no database or table of the "
                                "named stores; check their spelling",
                                err);
}

enum dr_code dr_findings_of_access(struct dr_queue *q, struct dr_health_report *r,
                                   struct dr_err *err)
{
    json_t *list = nullptr;
    const enum dr_code rc = dr_queue_load_document(q, DR_ACCESS_DOCUMENT, &list, err);
    return list == nullptr
               ? rc
               : dr_finding_add(
                     r, "open_access", false, json_array_size(list), list,
                     "tokens with operate or holds can use these; name your stores in "
                     "the configuration, remove named_stores_only, and restart the daemon",
                     err);
}
