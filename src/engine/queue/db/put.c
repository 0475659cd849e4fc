/* SPDX-License-Identifier: Apache-2.0 */
/* Stores an operation with all its steps: one transaction, one step in memory at a time. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "archive/manifest.h"
#include "base/fault.h"
#include "base/spool.h"
#include "base/words.h"
#include "engine/queue/db/queue_private.h"

struct put_work {
    const struct dr_put *put;
    enum dr_code (*next)(void *arg, struct dr_plan_step *step, bool *has_out, struct dr_err *err);
    void *arg;
    int64_t op_id;
    int64_t base; /* step number n gets the id base + n */
    int64_t steps;
    int64_t waited; /* the highest number that a rollback_wait_for names */
    int64_t estimated;
    int64_t stage, stage_steps; /* the latest steps, which `stages` does not count yet */
    dr_wall_ms now;
};

/* "per_node" or "lanes" of a tuning text; 0 when it says nothing. */
static int64_t number_of(const char *tuning_json, const char *key)
{
    DR_AUTO(json) json_t *j = nullptr;
    int64_t n = 0;
    if (tuning_json != nullptr &&
        dr_json_parse("tuning", tuning_json, strlen(tuning_json), &j, nullptr) == DR_OK) {
        n = dr_json_get_integer(j, key);
    }
    return n > 0 ? n : 0;
}

bool dr_q_has_certificate(const struct dr_queue *q, int64_t op_id)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s/certificates/op-%" PRId64 ".json", q->dir, op_id);
    return access(path, F_OK) == 0;
}

enum dr_code dr_q_last_id(struct dr_queue *q, const char *table, int64_t *id_out,
                          struct dr_err *err)
{
    return dr_q_int(&q->w, id_out, 0, err, "SELECT seq FROM counters WHERE name=?", "s", table);
}

enum dr_code dr_q_note_id(struct dr_queue *q, const char *table, int64_t id, struct dr_err *err)
{
    static const char add[] = "INSERT INTO counters(name, seq) SELECT ?1, 0 WHERE NOT "
                              "EXISTS(SELECT 1 FROM counters WHERE name=?1)";
    static const char raise[] = "UPDATE counters SET seq=greatest(seq, ?) WHERE name=?";
    DR_TRY(dr_q_run(&q->w, err, add, "s", table));
    return dr_q_run(&q->w, err, raise, "is", id, table);
}

enum dr_code dr_q_list_nodes(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO lanes(op_id, node) SELECT DISTINCT op_id, node FROM "
                              "steps WHERE " QUEUE_STEPS_OF_1;
    return dr_q_run(&q->w, err, sql, "i", op_id);
}

/* A queue from a backup has forgotten operations. Their files keep their numbers. */
enum dr_code dr_q_choose_number(struct dr_queue *q, bool has_archive, int64_t *op_id_out,
                                struct dr_err *err)
{
    DR_TRY(dr_q_last_id(q, "operations", op_id_out, err));
    ++*op_id_out;
    if (dr_queue_is_shared(q)) { /* its archives and certificates are not in this folder */
        return DR_OK;
    }
    for (;; ++*op_id_out) {
        bool has_folder = false;
        const enum dr_code rc = dr_archive_has_folder(q->dir, *op_id_out, &has_folder, err);
        if (rc != DR_OK && has_archive) {
            return rc;
        }
        dr_err_clear(err); /* work without an archive does not depend on that folder */
        if (!has_folder && !dr_q_has_certificate(q, *op_id_out)) {
            return DR_OK;
        }
    }
}

enum dr_code dr_q_insert_operation(struct dr_queue *q, const struct dr_put *p, int64_t op_id,
                                   dr_wall_ms now, struct dr_err *err)
{
    static const char add[] =
        "INSERT INTO operations(id, operation_group, kind, target, store_url, priority, per_node,"
        " lanes, wish, wish_by, irreversible, plan_hash, archive_days, archive_until,"
        " idempotency_key, created_at, atomic, give_up_s, archive_url, has_password)"
        " VALUES(?, 'new', ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
    static const char name[] =
        "UPDATE operations SET operation_group=?, uid=coalesce(?, {random_uid})"
        " WHERE id=?";
    static const char texts[] =
        "INSERT INTO texts(op_id, request_json, summary_json, tuning_json, store_identity,"
        " store_hosts) VALUES(?,?,?,?,?,?)";
    char group[DR_NAME_BYTES + 32];
    const bool has_url = strstr(dr_or_empty(p->request_json), "://") != nullptr;
    int64_t until = p->archive_days > 0 ? now + (int64_t)p->archive_days * 86400000 : 0;
    DR_TRY(dr_q_run(&q->w, err, add, "isssiiiisiiiisiiisi", op_id, p->kind, p->target, p->store_url,
                    (int64_t)p->priority, number_of(p->tuning_json, "per_node"),
                    number_of(p->tuning_json, "lanes"), (int64_t)p->desired_state,
                    dr_or_empty(p->by), (int64_t)p->is_irreversible, (int64_t)p->plan_hash,
                    (int64_t)p->archive_days, until, p->idempotency_key, now, (int64_t)p->is_atomic,
                    (int64_t)p->give_up_s, dr_or_empty(p->archive_url), (int64_t)has_url));
    (void)snprintf(group, sizeof group, "%.60s-%.50s-%" PRId64, p->kind, p->target, op_id);
    DR_TRY(dr_q_run(&q->w, err, name, "ssi", group, p->uid, op_id));
    DR_TRY(dr_q_run(&q->w, err, texts, "isssss", op_id, dr_or_empty(p->request_json),
                    p->summary_json, p->tuning_json, p->store == nullptr ? "" : p->store->database,
                    p->store == nullptr ? "" : p->store->hosts));
    DR_TRY(dr_q_note_home(q, op_id, err));
    return dr_q_note_id(q, "operations", op_id, err);
}

static enum dr_code pin_source(struct dr_queue *q, const struct put_work *w, struct dr_err *err)
{
    static const char kept[] = "SELECT archive_expired=0 FROM operations WHERE id=?";
    static const char pin_sql[] = "UPDATE operations SET source_op=? WHERE id=?";
    int64_t is_kept = 0;
    DR_TRY(dr_q_int(&q->w, &is_kept, 0, err, kept, "i", w->put->source_op));
    if (is_kept == 0) {
        return dr_fail(err, DR_REFUSED, "the archive of operation %" PRId64 " has expired",
                       w->put->source_op);
    }
    if (!w->put->spares_policy) {
        DR_TRY(dr_q_suspend_policy(q, w->put->source_op, w->put->by, "restore", err));
    }
    DR_TRY(dr_q_run(&q->w, err, pin_sql, "ii", w->put->source_op, w->op_id));
    return dr_q_revise(q, w->op_id, err);
}

static enum dr_code check_step(struct put_work *w, const struct dr_plan_step *s, struct dr_err *err)
{
    if (s->number != w->steps + 1) {
        return dr_fail(err, DR_INTERNAL, "step %" PRId64 " comes after step %" PRId64, s->number,
                       w->steps);
    }
    int64_t no_return = w->put->no_return_from;
    if (s->rollback_query == nullptr && !w->put->is_irreversible &&
        (no_return == 0 || s->number < no_return)) {
        return dr_fail(err, DR_REFUSED,
                       "step %" PRId64
                       " (%s) has no rollback command; only an operation that says it is "
                       "irreversible, or has a point of no return before it, may hold such a step",
                       s->number, dr_or_empty(s->title));
    }
    if (s->wait_for < 0 || s->wait_for >= s->number || s->rollback_wait_for < 0 ||
        s->rollback_wait_for == s->number) {
        return dr_fail(err, DR_INTERNAL, "step %" PRId64 " waits for a step that is not before it",
                       s->number);
    }
    w->waited = s->rollback_wait_for > w->waited ? s->rollback_wait_for : w->waited;
    return DR_OK;
}

static enum dr_code count_stage(struct dr_queue *q, struct put_work *w, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO stages(op_id, stage, open) VALUES(?,?,?) ON "
                              "CONFLICT(op_id, stage) DO UPDATE SET open=stages.open+?3";
    const int64_t steps = w->stage_steps;
    w->stage_steps = 0;
    return steps == 0 ? DR_OK : dr_q_run(&q->w, err, sql, "iii", w->op_id, w->stage, steps);
}

static enum dr_code insert_step(struct dr_queue *q, struct put_work *w,
                                const struct dr_plan_step *s, struct dr_err *err)
{
    static const char add[] =
        "INSERT INTO steps(id, op_id, kind, ready, stage, priority, node, query, rollback_query,"
        " cleanup, title, wait_for_id, rollback_wait_for_id, estimated, created_at, updated_at)"
        " VALUES(?,?,?,?,?,?,?,?,?,?,?,?,?,?,?,?)";

    DR_TRY(dr_q_run(&q->w, err, add, "iiiiiisssssiiiii", w->base + s->number, w->op_id,
                    (int64_t)s->kind, (int64_t)(s->wait_for == 0), (int64_t)s->stage,
                    (int64_t)s->priority, s->node, s->query, s->rollback_query, s->cleanup,
                    dr_or_empty(s->title), s->wait_for > 0 ? w->base + s->wait_for : 0,
                    s->rollback_wait_for > 0 ? w->base + s->rollback_wait_for : 0,
                    (int64_t)s->estimated, w->now, w->now));
    if (s->stage != w->stage) {
        DR_TRY(count_stage(q, w, err));
    }
    w->stage = s->stage;
    w->stage_steps++;
    w->steps++;
    w->estimated +=
        (int64_t)(s->kind == DR_STEP_ERASE || s->kind == DR_STEP_COPY ? s->estimated : 0);
    return DR_OK;
}

static enum dr_code insert_steps(struct dr_queue *q, struct put_work *w, struct dr_err *err)
{
    static const char sums[] =
        "UPDATE operations SET steps=?1, steps_created=?1, items_estimated=?2,"
        " first_step=?3, no_return_from=?5 WHERE id=?4";
    struct dr_plan_step step = {};
    bool has = true;
    DR_TRY(dr_q_last_id(q, "steps", &w->base, err));
    while (true) {
        DR_TRY(w->next(w->arg, &step, &has, err));
        if (!has) {
            break;
        }
        DR_TRY(check_step(w, &step, err));
        DR_TRY(insert_step(q, w, &step, err));
        if (w->steps == 2) {
            DR_TRY(dr_fault_pass("queue.put.half", err));
        }
    }
    if (w->steps == 0) {
        return dr_fail(err, DR_REFUSED, "the plan has no steps, so there is nothing to do");
    }
    if (w->waited > w->steps) {
        return dr_fail(err, DR_INTERNAL,
                       "the undo of a step waits for step %" PRId64 ", which is not in the plan",
                       w->waited);
    }
    DR_TRY(dr_q_run(&q->w, err, sums, "iiiii", w->steps, w->estimated, w->base + 1, w->op_id,
                    w->put->no_return_from > 0 ? w->base + w->put->no_return_from : 0));
    DR_TRY(dr_q_note_id(q, "steps", w->base + w->steps, err));
    DR_TRY(count_stage(q, w, err));
    return dr_q_list_nodes(q, w->op_id, err);
}

static enum dr_code insert_slices(struct dr_queue *q, int64_t op_id, uint64_t first,
                                  const struct dr_spool *slices, struct dr_err *err)
{
    static const char add[] = "INSERT INTO slices(op_id, number, text) VALUES(?,?,?)";
    for (uint64_t n = 0; n < dr_spool_count(slices); n++) {
        DR_AUTO(free) char *text = nullptr;
        DR_TRY(dr_spool_read(slices, n, &text, err));
        DR_TRY(dr_q_run(&q->w, err, add, "iis", op_id, (int64_t)(first + n), text));
    }
    return DR_OK;
}

struct slices_work {
    const struct dr_lease *lease;
    uint64_t first;
    const struct dr_spool *slices;
};

static enum dr_code run_put_slices(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char leased[] =
        "SELECT count(*) FROM steps WHERE id=? AND lease_token=? AND status={leased}";
    static const char drop[] = "DELETE FROM slices WHERE op_id=? AND number>=? AND number<?";
    const struct slices_work *w = job->arg;
    const struct dr_lease *l = w->lease;
    int64_t leases = 0;
    DR_TRY(dr_q_int(&q->w, &leases, 0, err, leased, "ii", l->step_id, (int64_t)l->token));
    if (leases == 0) {
        return dr_fail(err, DR_LOST, "step %lld has another worker", (long long)l->step_id);
    }
    DR_TRY(dr_q_run(&q->w, err, drop, "iii", l->op_id, (int64_t)w->first,
                    (int64_t)(w->first + dr_spool_count(w->slices))));
    return insert_slices(q, l->op_id, w->first, w->slices, err);
}

enum dr_code dr_queue_put_slices(struct dr_queue *q, const struct dr_lease *l, uint64_t first,
                                 const struct dr_spool *slices, struct dr_err *err)
{
    struct slices_work w = {l, first, slices};
    return dr_q_commit(q, run_put_slices, &w, err);
}

/* The committer repeats a job after a lost connection, and on a full disk. */
static enum dr_code refuse_repeat(const struct dr_queue *q, struct dr_err *err)
{
    if (dr_queue_is_shared(q)) {
        return dr_fail(err, DR_UNREACHABLE,
                       "the connection to the shared state was lost, and the operation was not "
                       "stored; run the command again");
    }
    return dr_fail(err, DR_FULL,
                   "no space left under %.300s, and the operation was not stored; free some, and "
                   "run the command again",
                   q->dir);
}

static enum dr_code run_put(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char same[] = "SELECT id FROM operations WHERE idempotency_key=?";
    struct put_work *w = job->arg;
    if (w->steps > 0) { /* the plan can be read only once */
        return refuse_repeat(q, err);
    }
    DR_TRY(dr_fault_pass("queue.put.begun", err));
    if (w->put->idempotency_key != nullptr) {
        DR_TRY(dr_q_int(&q->w, &w->op_id, 0, err, same, "s", w->put->idempotency_key));
        if (w->op_id != 0) {
            return DR_OK;
        }
    }
    w->op_id = w->put->op_id;
    if (w->op_id == 0) {
        DR_TRY(dr_q_choose_number(q, w->put->archive_days > 0, &w->op_id, err));
    }
    DR_TRY(dr_q_insert_operation(q, w->put, w->op_id, w->now, err));
    if (w->put->source_op != 0) {
        DR_TRY(pin_source(q, w, err));
    }
    if (w->put->parent_id != 0) {
        DR_TRY(dr_q_link_child(q, w->put, w->op_id, err));
    }
    if (w->put->erasure != nullptr) {
        DR_TRY(dr_q_insert_erasure(q, w->put->erasure, w->op_id, err));
    }
    DR_TRY(insert_steps(q, w, err));
    if (w->put->tier != nullptr) {
        DR_TRY(dr_q_insert_tier(q, w->put, w->op_id, w->base, err));
    }
    DR_TRY(insert_slices(q, w->op_id, 0, w->put->slices, err));
    DR_TRY(dr_q_audit(q, w->op_id, w->put->by,
                      w->put->desired_state == DR_DESIRED_UNAPPROVED ? "planned" : "submitted",
                      err));
    return dr_fault_pass("queue.put.before_commit", err);
}

enum dr_code dr_queue_put(struct dr_queue *q, const struct dr_put *put,
                          enum dr_code (*next)(void *arg, struct dr_plan_step *step, bool *has_out,
                                               struct dr_err *err),
                          void *arg, int64_t *op_id_out, struct dr_err *err)
{
    struct put_work w = {.put = put, .next = next, .arg = arg, .now = dr_queue_now(q)};
    *op_id_out = 0;
    if (put->desired_state != DR_DESIRED_UNAPPROVED && put->desired_state != DR_DESIRED_RUN) {
        return dr_fail(err, DR_INTERNAL,
                       "a new operation must be stored as planned or as ready to run");
    }
    DR_TRY(dr_q_commit(q, run_put, &w, err));
    dr_fault_point("queue.put.committed");
    *op_id_out = w.op_id;
    return DR_OK;
}
