/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when an erasure reaches its outside parties (engine/outside): a legal hold that may be
 * about its people keeps them from being told. Their tasks are then listed as waiting. Blocks; any
 * thread. */
#include "engine/archive_registry/certificate.h"
#include "engine/expiry/expiry_private.h"
#include "engine/operation/show.h"
#include "engine/outside/outside.h"
#include "engine/queue/legal_holds.h"

constexpr int ATTEMPTS_BEFORE_ALERT = 3;
constexpr int DAYS_BEFORE_ALERT = 7;

/* The people whom active holds name. */
struct held_people {
    json_t *people, *hold_names; /* at the same positions */
    const json_t *facts;         /* the certificate of the erasure in question */
};

static void dr_auto_held_people(struct held_people *h)
{
    json_decref(h->people);
    json_decref(h->hold_names);
}

static void take_people(void *arg, const struct dr_legal_row *row)
{
    struct held_people *h = arg;
    DR_AUTO(json) json_t *selection = json_loads(row->selection, 0, nullptr);
    DR_JSON_EACH (person, json_object_get(selection, "people")) {
        (void)json_array_append(h->people, person);
        (void)json_array_append_new(h->hold_names, json_string(row->name));
    }
}

static enum dr_code refuse_held(void *arg, size_t person, const struct dr_erasure *e,
                                struct dr_err *err)
{
    const struct held_people *h = arg;
    bool is_held = dr_json_get_integer(h->facts, "operation") == e->op_id;
    DR_JSON_EACH (row, json_object_get(h->facts, "repeats")) {
        is_held |= dr_json_get_integer(row, "operation") == e->op_id;
    }
    if (!is_held) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "legal hold %s names one of its people, so no outside party is told; see "
                   "drover legal-hold list",
                   json_string_value(json_array_get(h->hold_names, person)));
}

enum dr_code erasure_guard_parties(struct dr_queue *q, const struct dr_erasure *e,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    if (!dr_outside_is_pending(q, e)) {
        return DR_OK;
    }
    DR_TRY(dr_certificate_read(q, e->op_id, &facts, err));
    DR_JSON_EACH (row, json_object_get(facts, "repeats")) {
        struct dr_erasure earlier;
        DR_TRY(dr_queue_erasure(q, dr_json_get_integer(row, "operation"), &earlier, err));
        DR_TRY(dr_erasure_check_work(q, &earlier, err));
    }
    DR_AUTO(held_people) struct held_people h = {json_array(), json_array(), facts};
    DR_TRY(dr_queue_legal_holds(q, false, take_people, &h, err));
    return json_array_size(h.people) > 0
               ? dr_erasure_each_of_people(q, h.people, refuse_held, &h, err)
               : DR_OK;
}

/* Whether the record has that kind of identity for each of its people. Only then does the lack of a
 * match prove that the person is somebody else. */
static bool can_compare(const struct tombstones *record, json_t *person)
{
    bool can = false;
    DR_JSON_MEMBERS (name, value, person) {
        const struct erasure_set *set = erasure_sets_find(&record->sets, name);
        can |= set != nullptr && set->count >= record->stored.record.people;
    }
    return can;
}

/* A hold on another person may keep the erasure's archives, but is not about what the parties have.
 * erasure_guard_parties finds a hold on one of its own people. A hold by a condition may be about
 * anybody, because only the store can evaluate that, and the erased items are no longer there. */
static enum dr_code check_telling(struct dr_queue *q, const struct dr_erasure *e,
                                  struct dr_err *err)
{
    DR_AUTO(held_people) struct held_people h = {json_array(), json_array(), nullptr};
    DR_AUTO(tombstones) struct tombstones *record = nullptr;
    DR_AUTO(json) json_t *ignored = json_object();
    DR_TRY(dr_queue_legal_holds(q, false, take_people, &h, err));
    if (json_array_size(h.people) == 0) {
        return erasure_check_holds(q, e, nullptr, err);
    }
    DR_TRY(tombstones_add(q, e, false, &record, err));
    for (size_t i = 0; i < json_array_size(h.people); i++) {
        const char *name = json_string_value(json_array_get(h.hold_names, i));
        if (can_compare(record, json_array_get(h.people, i))) {
            (void)json_object_set(ignored, name, json_true());
        }
    }
    return erasure_check_holds(q, e, ignored, err);
}

/* Early tasks are left out unless `with_early`. */
static void add_waiting(json_t *waiting, const json_t *rows, bool with_early,
                        const struct dr_err *why)
{
    DR_JSON_EACH (row, rows) {
        if (with_early || !dr_json_get_flag(row, "early")) {
            (void)json_object_del(row, "identifiers");
            (void)json_object_set_new(row, "waits_because", dr_show_text_json(why->msg));
            (void)json_array_append(waiting, row);
        }
    }
}

/* The other tasks begin when a rollback is no longer possible, and a hold may put that off. */
static enum dr_code add_put_off(struct dr_queue *q, const struct dr_erasure *e, json_t *waiting,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *rows = nullptr;
    struct dr_err why = {};
    struct dr_erasure closing = *e;
    if (e->is_closing || e->final_at > dr_queue_now(q)) {
        return DR_OK;
    }
    closing.is_closing = true;
    DR_TRY(dr_outside_due(q, &closing, false, &rows, err));
    if (json_array_size(rows) == 0) {
        return DR_OK;
    }
    if (dr_erasure_check_final(q, e, &why) != DR_OK || dr_erasure_check_work(q, e, &why) != DR_OK) {
        add_waiting(waiting, rows, false, &why);
    }
    return DR_OK;
}

/* A task also waits if the holds cannot be read. */
static enum dr_code sort_tasks(struct dr_queue *q, const struct dr_erasure *e,
                               bool with_identifiers, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *due = nullptr, *waiting = json_array();
    struct dr_err why = {};
    DR_TRY(dr_outside_due(q, e, with_identifiers, &due, err));
    if (json_array_size(due) > 0 && check_telling(q, e, &why) != DR_OK) {
        add_waiting(waiting, due, true, &why);
        (void)json_array_clear(due);
    }
    DR_TRY(add_put_off(q, e, waiting, err));
    *out = json_pack("{s:O, s:O}", "tasks", due, "waiting_tasks", waiting);
    return DR_OK;
}

enum dr_code dr_erasure_tasks(struct dr_queue *q, int64_t op_id, bool with_identifiers,
                              json_t **out, struct dr_err *err)
{
    struct dr_erasure e;
    *out = nullptr;
    DR_TRY(dr_queue_erasure(q, op_id, &e, err));
    return sort_tasks(q, &e, with_identifiers, out, err);
}

json_t *erasure_task_lists(struct dr_queue *q, const struct dr_erasure *e)
{
    json_t *lists = nullptr;
    if (e->state != DR_ERASURE_DONE ||
        sort_tasks(q, e, false, &lists, &(struct dr_err){}) != DR_OK) {
        return json_pack("{s:[], s:[]}", "tasks", "waiting_tasks");
    }
    return lists;
}

json_t *dr_erasure_task_list(struct dr_queue *q, const struct dr_erasure *e, const char *name)
{
    DR_AUTO(json) json_t *lists = erasure_task_lists(q, e);
    return dr_json_share(lists, name);
}

bool erasure_has_late_party(struct dr_queue *q, const struct dr_erasure *e)
{
    DR_AUTO(json) json_t *due = dr_erasure_task_list(q, e, "tasks");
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
    DR_AUTO(json) json_t *due = dr_erasure_task_list(q, &e, "tasks");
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
