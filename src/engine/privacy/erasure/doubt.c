/* SPDX-License-Identifier: Apache-2.0 */
/* Amends the verdict of an erasure whose people could not be taken out of some files. No state; any
 * thread. */
#include "engine/archive_registry/certificate.h"
#include "engine/privacy/erasure/erasure.h"

static bool has_row(const json_t *list, const json_t *row)
{
    DR_JSON_EACH (own, list) {
        if (json_equal(own, row)) {
            return true;
        }
    }
    return false;
}

static bool edit_certificate(void *arg, json_t *facts)
{
    const struct dr_erasure_doubt *doubt = arg;
    (void)json_object_del(facts, "stores_verified");
    (void)json_object_del(facts, "stores_result");
    int failed = json_object_set_new(facts, "verified", json_false());
    failed |= json_object_set_new(facts, "result", json_string(doubt->result));
    if (json_object_get(facts, doubt->list) == nullptr) {
        failed |= json_object_set_new(facts, doubt->list, json_array());
    }
    json_t *list = json_object_get(facts, doubt->list);
    DR_JSON_EACH (row, doubt->rows) {
        failed |= has_row(list, row) ? 0 : json_array_append(list, row);
    }
    return failed == 0;
}

enum dr_code dr_erasure_doubt(struct dr_queue *q, const struct dr_erasure *e,
                              const struct dr_erasure_doubt *doubt, struct dr_err *err)
{
    DR_TRY(dr_queue_judge_erasure(q, e->op_id, false, err));
    return dr_certificate_edit(q, e->op_id, edit_certificate, (void *)doubt, err);
}
