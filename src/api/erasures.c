/* SPDX-License-Identifier: Apache-2.0 */
/* The routes of requests to erase people. Identities travel only in bodies, which are never logged,
 * and the map is always the daemon's. Runs in the connection's thread. */
#include <stdio.h>

#include "api/api_private.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/expiry/erasures.h"
#include "engine/privacy/subject/subject.h"
#include "management/access/access.h"

constexpr int LISTED = 200;
constexpr int LISTED_MAX = 1000;

static enum dr_code read_erasure(struct dr_call *c, int64_t op_id, json_t **out, struct dr_err *err)
{
    struct dr_erasure erasure;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_erasure(c->api->serve->queue, op_id, &erasure, err));
    *out = dr_erasure_json(c->api->serve->queue, &erasure);
    dr_json_put(out, "note", dr_history_erasure_note(c->api->serve->queue, &erasure));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_api_erasure(struct dr_call *c, struct dr_err *err)
{
    return read_erasure(c, c->op_id, &c->reply, err);
}

enum dr_code dr_api_erasure_tasks(struct dr_call *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *tasks = nullptr;
    DR_TRY(dr_erasure_tasks(c->api->serve->queue, c->op_id, true, &tasks, err));
    DR_TRY(dr_api_audit(c, c->op_id, (char[]){"read the identifiers of tasks"}, err));
    c->reply = json_incref(tasks);
    return DR_OK;
}

enum dr_code dr_api_erasure_confirm(struct dr_call *c, struct dr_err *err)
{
    struct dr_jr body;
    const char *place = nullptr;
    dr_jr_init(&body, c->json, "body", err);
    (void)dr_jr_string(&body, "place", true, &place);
    DR_TRY(dr_jr_finish(&body));
    DR_TRY(dr_erasure_confirm(c->api->serve->queue, c->op_id, place, c->who, err));
    return dr_api_erasure(c, err);
}

enum dr_code dr_api_erasure_settle(struct dr_call *c, struct dr_err *err)
{
    struct dr_jr body;
    const char *note = nullptr;
    dr_jr_init(&body, c->json, "body", err);
    (void)dr_jr_string(&body, "note", true, &note);
    DR_TRY(dr_jr_finish(&body));
    DR_TRY(dr_erasure_settle(c->api->serve->queue, c->op_id, note, c->who, err));
    return dr_api_erasure(c, err);
}

static enum dr_code read_job(const struct dr_call *c, json_t **job_out, struct dr_err *err)
{
    struct dr_jr body;
    const json_t *people = nullptr, *ignored = nullptr;
    dr_jr_init(&body, c->json, "body", err);
    (void)dr_jr_any(&body, "people", true, &people);
    (void)dr_jr_any(&body, "received", false, &ignored);
    (void)dr_jr_any(&body, "note", false, &ignored);
    (void)dr_jr_any(&body, "require_verified", false, &ignored);
    DR_TRY(dr_jr_finish(&body));
    if (!json_is_object(people) && !json_is_array(people)) {
        return dr_fail(
            err, DR_INPUT,
            "body.people: expected an object such as {\"email\": \"...\"}, or a list of them");
    }
    *job_out = json_copy(c->json);
    dr_json_put(job_out, "kind", json_string(dr_subject_service()->kind->name));
    return *job_out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_api_erasure_submit(struct dr_call *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(read_job(c, &job, err));
    DR_TRY(dr_api_submit_job(c, job, err));
    DR_AUTO(json) json_t *operation = c->reply;
    const int64_t op_id = dr_json_get_integer(operation, "id");
    c->reply = nullptr;
    DR_TRY(read_erasure(c, op_id, &c->reply, err));
    dr_json_put(&c->reply, "repeated", json_incref(json_object_get(operation, "repeated")));
    (void)snprintf(c->location, sizeof c->location, "/erasures/%lld", (long long)op_id);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

struct listing {
    struct dr_queue *queue;
    int64_t before, limit;
    json_t *erasures;
    json_int_t open, overdue;
};

static enum dr_code count_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct listing *l = arg;
    l->open += dr_erasure_is_open(l->queue, e);
    l->overdue += dr_erasure_is_overdue(l->queue, e);
    return DR_OK;
}

/* DR_STOPPED when the list is full. */
static enum dr_code add_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct listing *l = arg;
    if (e->op_id > 0 && e->op_id < l->before) {
        DR_TRY(dr_json_add(l->erasures, dr_erasure_json(l->queue, e), err));
    }
    return (int64_t)json_array_size(l->erasures) < l->limit ? DR_OK : DR_STOPPED;
}

enum dr_code dr_api_erasures(struct dr_call *c, struct dr_err *err)
{
    struct listing l = {.queue = c->api->serve->queue, .before = INT64_MAX, .limit = LISTED};
    DR_TRY(dr_call_query_i64(c, "before", 1, INT64_MAX, &l.before, err));
    DR_TRY(dr_call_query_i64(c, "limit", 1, LISTED_MAX, &l.limit, err));
    c->error_source = DR_AT_DATA;
    l.erasures = json_array();
    enum dr_code rc = dr_queue_each_erasure(l.queue, 0, add_erasure, &l, err);
    if (rc == DR_OK || rc == DR_STOPPED) {
        rc = dr_queue_each_unsettled_erasure(l.queue, count_erasure, &l, err);
    }
    c->reply =
        json_pack("{s:o, s:I, s:I}", "erasures", l.erasures, "open", l.open, "overdue", l.overdue);
    return rc == DR_OK && c->reply == nullptr ? dr_fail_text(err) : rc;
}

enum dr_code dr_api_erasures_find(struct dr_call *c, struct dr_err *err)
{
    struct dr_jr body;
    const json_t *person = nullptr;
    json_t *found = nullptr;
    DR_TRY(dr_access_check_person_lookup(DR_API_CALLER(c), err));
    dr_jr_init(&body, c->json, "body", err);
    (void)dr_jr_object(&body, "person", true, &person);
    DR_TRY(dr_jr_finish(&body));
    if (json_object_size(person) == 0) {
        return dr_fail(err, DR_INPUT,
                       "body.person: expected an identity such as {\"email\": \"...\"}");
    }
    DR_TRY(dr_erasure_list(c->api->serve->queue, person, &found, err));
    c->reply = json_pack("{s:o}", "erasures", found);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}
