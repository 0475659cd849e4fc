/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when an erasure reaches its outside parties (engine/outside): whatever keeps it from
 * becoming final also keeps them from being told. Blocks; any thread. */
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/expiry_private.h"
#include "engine/outside/outside.h"
#include "engine/queue/legal_holds.h"

enum { ATTEMPTS_BEFORE_ALERT = 3, DAYS_BEFORE_ALERT = 7 };

static void take_people(void *people, const struct dr_legal_row *row)
{
    DR_AUTO(json) json_t *selection = json_loads(row->selection, 0, NULL);
    (void)json_array_extend(people, json_object_get(selection, "people"));
}

static enum dr_code refuse_held(void *facts, size_t person, const struct dr_erasure *e,
                                struct dr_err *err)
{
    bool is_held = dr_json_get_integer(facts, "operation") == e->op_id;
    DR_JSON_EACH (row, json_object_get(facts, "repeats")) {
        is_held |= dr_json_get_integer(row, "operation") == e->op_id;
    }
    return is_held ? dr_fail(err, DR_REFUSED,
                             "a legal hold names one of its people, so no outside party is told; "
                             "see drover legal-hold list")
                   : DR_OK;
}

enum dr_code erasure_guard_parties(struct dr_queue *q, const struct dr_erasure *e,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = NULL, *people = json_array();
    if (!dr_outside_is_pending(q, e)) {
        return DR_OK;
    }
    DR_TRY(dr_certificate_read(q, e->op_id, &facts, err));
    DR_JSON_EACH (row, json_object_get(facts, "repeats")) {
        struct dr_erasure earlier;
        DR_TRY(dr_queue_erasure(q, dr_json_get_integer(row, "operation"), &earlier, err));
        DR_TRY(dr_erasure_check_work(q, &earlier, err));
    }
    DR_TRY(dr_queue_legal_holds(q, false, take_people, people, err));
    return json_array_size(people) > 0
               ? dr_erasure_each_of_people(q, people, refuse_held, facts, err)
               : DR_OK;
}

enum dr_code dr_erasure_tasks(struct dr_queue *q, int64_t op_id, bool with_identifiers,
                              json_t **out, struct dr_err *err)
{
    struct dr_erasure e;
    DR_AUTO(json) json_t *due = NULL;
    *out = NULL;
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    DR_TRY(dr_outside_due(q, &e, with_identifiers, &due, err));
    DR_TRY(json_array_size(due) > 0 ? dr_erasure_check_final(q, &e, err) : DR_OK);
    *out = json_incref(due);
    return DR_OK;
}

json_t *erasure_open_tasks(struct dr_queue *q, const struct dr_erasure *e)
{
    json_t *due = NULL;
    return e->state == DR_ERASURE_DONE &&
                   dr_erasure_tasks(q, e->op_id, false, &due, &(struct dr_err){0}) == DR_OK
               ? due
               : json_array();
}

bool erasure_has_late_party(struct dr_queue *q, const struct dr_erasure *e)
{
    DR_AUTO(json) json_t *due = erasure_open_tasks(q, e);
    bool is_late = false;
    DR_JSON_EACH (row, due) {
        const dr_wall_ms since = dr_json_get_flag(row, "early") ? e->done_at : e->final_at;
        is_late |= dr_json_get_integer(row, "attempts") >= ATTEMPTS_BEFORE_ALERT ||
                   (dr_queue_now(q) - since) / DR_DAY_MS >= DAYS_BEFORE_ALERT;
    }
    return is_late;
}

enum dr_code dr_erasure_call_parties(struct dr_queue *q, int64_t op_id, dr_wall_ms sweep_at,
                                     struct dr_err *err)
{
    struct dr_erasure e;
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    DR_AUTO(json) json_t *due = erasure_open_tasks(q, &e);
    return dr_outside_call(q, &e, due, sweep_at, err);
}

enum dr_code dr_erasure_confirm(struct dr_queue *q, int64_t op_id, const char *place,
                                const char *by, struct dr_err *err)
{
    struct dr_erasure e;
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    DR_TRY(dr_outside_confirm(q, &e, place, by, err));
    return e.is_closing && !dr_outside_is_pending(q, &e) ? dr_erasure_finalize(q, op_id, by, err)
                                                         : DR_OK;
}
