/* SPDX-License-Identifier: Apache-2.0 */
/* Tells other jobs which collection is out of use. The aliases on the job's own server decide, so
 * the answer holds for any URL, after a crash, and if a person has moved them. Any thread. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include "base/url.h"
#include "engine/operation/retired.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"

static enum dr_code ask_operation(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct dr_retired *r = arg;
    struct dr_qdrant *client = nullptr;
    DR_AUTO(json) json_t *summary = nullptr, *aliases = nullptr;
    bool has_successor = false;
    if (r->by == 0 && op->started_at != 0 && strcmp(op->kind, "qdrant.reshard") == 0) {
        DR_TRY(dr_job_read_summary(r->queue, op->id, &summary, err));
    }
    const json_t *facts = json_object_get(summary, "layout");
    const bool is_old = dr_json_has_text(facts, "old", r->name);
    if (!is_old &&
        !(op->desired_state == DR_DESIRED_ROLLBACK && dr_json_has_text(facts, "new", r->name))) {
        return DR_OK;
    }
    DR_TRY(dr_qdrant_open(r->url, &client, err));
    enum dr_code rc = reshard_exists(client, dr_json_get_string(facts, is_old ? "new" : "old"),
                                     &has_successor, err);
    rc = has_successor ? reshard_list_aliases(client, &aliases, err) : rc;
    dr_qdrant_close(client);
    const bool is_used =
        json_object_get(aliases, r->name) != nullptr || reshard_count_aliases(aliases, r->name) > 0;
    for (size_t i = 0; !is_used && r->by == 0 && i < dr_json_get_length(facts, "aliases"); i++) {
        const char *alias = json_string_value(json_array_get(json_object_get(facts, "aliases"), i));
        dr_copy_text(r->live, sizeof r->live, alias);
        dr_copy_text(r->other, sizeof r->other, dr_json_get_string(aliases, alias));
        r->by = r->other[0] != '\0' ? op->id : 0;
    }
    return rc;
}

enum dr_code reshard_find_live(struct dr_retired *r, struct dr_err *err)
{
    return strncasecmp(dr_url_plain_scheme(r->url).at, "http", strlen("http")) == 0
               ? (r->is_gone ? dr_each_op : dr_each_unsettled_op)(r->queue, ask_operation, r, err)
               : DR_OK;
}
