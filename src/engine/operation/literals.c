/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the literals of old conditions out of what drover keeps; see literals.h. */
#include "engine/operation/literals.h"

#include <string.h>

#include "base/fault.h"
#include "data/literals.h"
#include "engine/archive_registry/certificate.h"
#include "engine/queue/literals.h"
#include "engine/queue/passwords.h"

constexpr int64_t WITHOUT_ARCHIVE_MS = 30 * DR_DAY_MS;
constexpr uint32_t OPS_MAX = 1000; /* in one call */

static enum dr_code read_literals(struct dr_queue *q, int64_t op_id, json_t **out,
                                  struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    const enum dr_code rc = dr_queue_texts(q, op_id, &text, nullptr, nullptr, err);
    DR_TRY(rc == DR_NOT_FOUND ? DR_OK : rc);
    DR_AUTO(json) json_t *job = text != nullptr ? json_loads(text, 0, nullptr) : nullptr;
    *out = json_object();
    dr_literals_collect(job, *out);
    return DR_OK;
}

static bool hide_selection(void *set, json_t *facts)
{
    const char *selection = dr_json_get_text(facts, "selection");
    if (selection == nullptr) {
        return true;
    }
    DR_AUTO(free)
    char *hidden = strstr(selection, " where ") != nullptr ? dr_literals_hide_sql(selection)
                                                           : dr_literals_hide_text(set, selection);
    return json_object_set_new(facts, "selection", json_string(hidden)) == 0;
}

/* A damaged certificate must not keep the others from their turn. */
static enum dr_code expire_certificate(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_AUTO(json) json_t *set = nullptr;
    const enum dr_code rc = dr_certificate_read(q, op_id, &facts, err);
    DR_TRY(rc == DR_CORRUPT || rc == DR_INPUT ? DR_OK : rc);
    if (dr_json_get_text(facts, "selection") == nullptr) {
        return DR_OK;
    }
    DR_TRY(read_literals(q, op_id, &set, err));
    return json_object_size(set) == 0 ? DR_OK
                                      : dr_certificate_edit(q, op_id, hide_selection, set, err);
}

static enum dr_code expire_op(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *set = nullptr;
    DR_TRY(read_literals(q, op_id, &set, err));
    if (json_object_size(set) == 0) {
        return DR_OK;
    }
    DR_TRY(expire_certificate(q, op_id, err));
    dr_fault_point("literals.expiring");
    return dr_queue_hide_literals(q, op_id, set, err);
}

enum dr_code dr_literals_expire(struct dr_queue *q, dr_wall_ms now, struct dr_err *err)
{
    struct dr_id_list ids;
    uint32_t done = 0;
    do {
        DR_TRY(dr_queue_with_old_literals(q, 0, now - WITHOUT_ARCHIVE_MS, &ids, err));
        for (uint32_t i = 0; i < ids.count; i++) {
            DR_TRY(expire_op(q, ids.id[i], err));
        }
        DR_TRY(ids.count > 0 ? dr_queue_mark_literals_gone(q, &ids, err) : DR_OK);
        done += ids.count;
    } while (ids.count == DR_ID_LIST_MAX && done < OPS_MAX);
    if (done > 0) {
        (void)dr_queue_empty_log(q);
    }
    return DR_OK;
}

enum dr_code dr_literals_expire_for(struct dr_queue *q, const struct dr_retention *r,
                                    struct dr_err *err)
{
    struct dr_id_list ids = {};
    uint64_t done = 0;
    do {
        const int64_t after = ids.count > 0 ? ids.id[ids.count - 1] : 0;
        DR_TRY(dr_queue_with_old_literals(q, after, r->before, &ids, err));
        for (uint32_t i = 0; i < ids.count; i++) {
            DR_TRY(expire_certificate(q, ids.id[i], err));
        }
        done += ids.count;
    } while (ids.count == DR_ID_LIST_MAX && (r->ops_max == 0 || done < 2 * r->ops_max));
    return DR_OK;
}
