/* SPDX-License-Identifier: Apache-2.0 */
/* Implements retired.h. */
#include "engine/operation/retired.h"

#include <string.h>

#include "engine/operation/stored.h"

enum dr_code dr_retired_check(struct dr_retired *r, struct dr_err *err)
{
    const struct dr_kind *kind;
    DR_AUTO(json) json_t *plan = nullptr;
    struct dr_op op;
    for (size_t i = 0; r->queue != nullptr && r->by == 0 && (kind = dr_kinds_at(i)) != nullptr;
         i++) {
        DR_TRY(kind->find_live == nullptr ? DR_OK : kind->find_live(r, err));
    }
    if (r->by != 0 && r->op_id != 0) {
        DR_TRY(dr_queue_op(r->queue, r->op_id, &op, err));
        DR_TRY(dr_job_read_summary(r->queue, op.parent_id != 0 ? op.parent_id : op.id, &plan, err));
    }
    const json_t *covered = json_object_get(json_object_get(plan, "layout"), "retired");
    if (r->by == 0 || dr_json_get_flag(covered, r->name)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED, "%s is retired by operation %lld; the live name is %s%s%s",
                   r->name, (long long)r->by, r->live, r->other[0] ? ", an alias of " : "",
                   r->other);
}

enum dr_code dr_retired_check_undo(struct dr_retired *r, const char *collection, const json_t *fit,
                                   struct dr_err *err)
{
    const size_t bytes = strcspn(collection, ".");
    DR_AUTO(free) char *schema = dr_asprintf("%.*s", (int)bytes, collection);
    const struct dr_fit_location location = {
        .fit = fit, .schema = schema, .table = collection + bytes + (collection[bytes] == '.')};
    const char *renamed = dr_fit_table_name(&location);
    const char *dot = renamed == nullptr ? nullptr : strchr(renamed, '.');
    r->name = dot != nullptr ? dot + 1 : renamed != nullptr ? renamed : location.table;
    r->is_implied = renamed == nullptr;
    const enum dr_code rc = dr_retired_check(r, err);
    if (rc == DR_REFUSED && r->other[0] != '\0') {
        dr_wrap(err, "this needs --rename-table %s=%s", location.table, r->live);
    }
    return rc;
}
