/* SPDX-License-Identifier: Apache-2.0 */
/* Reports what the daemon that started last leaves open to tokens below admin. Any thread. */
#include "care/health_private.h"
#include "care/serve.h"
#include "engine/queue/documents.h"

enum dr_code dr_findings_of_access(struct dr_queue *q, struct dr_health_report *r,
                                   struct dr_err *err)
{
    json_t *list = NULL;
    const enum dr_code rc = dr_queue_load_document(q, DR_ACCESS_DOCUMENT, &list, err);
    return list == NULL
               ? rc
               : dr_finding_add(r, "open_access", false, json_array_size(list), list,
                                "tokens with operate or holds can use these; name your stores in "
                                "the configuration, set named_stores_only, and restart the daemon",
                                err);
}
