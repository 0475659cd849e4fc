/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the undo of each erase step without a lease and without writing, for a dry run or to compare
 * the archive with today's tables. Runs on the caller's thread, beside any owner of the folder. */
#include <string.h>

#include "base/backoff.h"
#include "base/json_build.h"
#include "base/set.h"
#include "engine/address/address.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/steer.h"
#include "engine/plan/reclaim.h"
#include "engine/plan/walk.h"
#include "engine/privacy/erasure/sieve.h"
#include "engine/rollback/effects.h"
#include "engine/rollback/rollback.h"
#include "engine/step/step.h"
#include "engine/undo/conflicts.h"
#include "engine/undo/lost.h"
#include "engine/undo/statements.h"
#include "sql/rows/versions.h"

constexpr int LINES_MAX = 1000;
constexpr int64_t HEALTH_WAIT_MS = 1000;
constexpr int HEALTH_WAITS_MAX = 60;

struct preview {
    const struct dr_rollback *rollback;
    struct dr_step_env env;
    struct dr_undo undo;
    struct dr_sql_versions versions;
    struct dr_budget budget;
    struct dr_checkpoint sum;
    char *request;
    uint64_t steps;
    dr_mono_ms healthy_until;
    struct dr_set compared; /* the names of collections */
    json_t *causes, *holds, *lines;
    json_t *lost; /* with parts: like dr_undo.lost, but also of the part at hand */
};

static enum dr_code give_request(void *arg, const char **text_out, struct dr_err *err)
{
    struct preview *p = arg;
    const struct dr_rollback *r = p->rollback;
    if (p->request == nullptr && r->job != nullptr &&
        (p->request = dr_json_text(r->job)) == nullptr) {
        return dr_fail_text(err);
    }
    enum dr_code rc =
        p->request != nullptr ? DR_OK : dr_encryption_request(r->queue, r->op.id, &p->request, err);
    *text_out = p->request;
    return rc;
}

static enum dr_code always_mine(void *arg, struct dr_err *err)
{
    return DR_OK;
}

static void take_lines(void *arg, const struct dr_str *lines)
{
    struct preview *p = arg;
    DR_AUTO(json) json_t *list = json_array();
    dr_conflicts_take(list, dr_str_text(lines), SIZE_MAX);
    DR_JSON_EACH (line, list) {
        const char *cause = dr_json_get_text(line, "cause");
        json_int_t items =
            dr_json_get_integer(line, "items") + dr_json_get_integer(p->causes, cause);
        dr_json_put(&p->causes, cause, json_integer(items));
        dr_conflicts_count_held(p->holds, line);
        if (p->lost != nullptr) {
            dr_lost_add(p->lost, &p->rollback->op, line);
        }
        if (json_array_size(p->lines) < LINES_MAX) {
            dr_json_push(&p->lines, json_incref(line));
        }
    }
}

static enum dr_code count_step(void *arg, const struct dr_step *step, bool *more,
                               struct dr_err *err)
{
    struct preview *p = arg;
    if (step->id > p->rollback->to_step && step->status != DR_S_CREATED &&
        step->status != DR_S_CANCELLED) {
        p->steps++;
        p->undo.creates_tables |= step->kind == DR_STEP_COMMAND && step->stage >= DR_STAGE_DROP &&
                                  step->stage != DR_STAGE_RECLAIM;
    }
    return DR_OK;
}

/* A dry run loads the store as a rollback does, so the same brakes apply. */
static enum dr_code await_health(struct preview *p, const char *node, struct dr_err *err)
{
    struct dr_health health = {};
    if (p->undo.restore.mode == DR_RESTORE_COMPARE || dr_mono_now() < p->healthy_until) {
        return DR_OK;
    }
    for (int waits = 0; waits < HEALTH_WAITS_MAX; waits++) {
        enum dr_code rc = dr_session_health(&p->env.session, node, &health, err);
        if (rc != DR_OK || health.is_ok) {
            p->healthy_until = dr_mono_now() + health.valid_ms;
            return rc;
        }
        (void)dr_wait_ms(HEALTH_WAIT_MS, nullptr, nullptr);
    }
    return dr_fail(err, DR_BUSY, "the dry run has waited a minute for %s: %s", node, health.reason);
}

/* One step with archived items is enough to compare a collection. Adds the lease's collection to
 * p->compared if the step has any. */
static bool is_compared(struct preview *p, const struct dr_lease *l)
{
    DR_AUTO(json) json_t *query = json_loads(l->query, 0, nullptr);
    const char *name = dr_json_get_text(json_object_get(query, "range"), "collection");
    bool is_known = dr_set_has_text(&p->compared, name);
    if (l->checkpoint.archive_frames > 0) {
        (void)dr_set_add_text(&p->compared, name);
    }
    return is_known;
}

static enum dr_code open_store(struct preview *p, struct dr_lease *l, struct dr_err *err)
{
    const struct dr_rollback *r = p->rollback;
    struct dr_address_plan plan;
    DR_TRY(dr_address_open(r->queue, r->context, l, &p->env.session, err));
    if (r->has_new_url || r->choice != nullptr) { /* those were checked */
        return DR_OK;
    }
    DR_TRY(dr_address_read_plan(r->queue, r->op.id, &plan, err));
    return dr_address_confirm(&plan, p->env.session.store, err);
}

static enum dr_code try_batches(struct preview *p, struct dr_step_run *run, const char *node,
                                struct dr_err *err)
{
    struct dr_step_report report = {};
    while (!report.is_done) {
        DR_TRY(await_health(p, node, err));
        DR_TRY(dr_step_batch(run, &p->budget, &report, err));
    }
    return DR_OK;
}

static enum dr_code try_step(struct preview *p, struct dr_lease *l, struct dr_err *err)
{
    const struct dr_rollback *r = p->rollback;
    struct dr_step_run *run = nullptr;
    const char *node =
        r->choice != nullptr && r->choice->aim.node != nullptr ? r->choice->aim.node : l->node;
    l->has_new_url = l->has_new_url || r->choice != nullptr;
    if (p->env.session.store == nullptr) {
        DR_TRY(open_store(p, l, err));
    }
    p->env.archive = dr_registry_step_location(r->queue, l);
    p->undo.step_id = l->step_id;
    p->undo.round = l->undo_round;
    p->healthy_until = 0;
    DR_TRY(dr_step_begin(&p->env, l, &run, err));
    const enum dr_code rc = try_batches(p, run, node, err);
    dr_step_end(run);
    DR_TRY(rc);
    if (p->undo.restore.mode == DR_RESTORE_COMPARE && r->choice == nullptr &&
        r->op.parent_id != 0) {
        DR_TRY(dr_erasure_warn(&p->env, l, err)); /* a purge's archive may be too big for that */
    }
    p->sum.done += l->checkpoint.done;
    p->sum.undone += l->checkpoint.undone;
    p->sum.conflicts += l->checkpoint.conflicts;
    p->sum.misfits += l->checkpoint.misfits;
    p->sum.damaged += l->checkpoint.damaged;
    return DR_OK;
}

static enum dr_code try_steps(struct preview *p, struct dr_err *err)
{
    const struct dr_rollback *r = p->rollback;
    const bool is_comparing = p->undo.restore.mode == DR_RESTORE_COMPARE;
    enum dr_code rc = DR_OK;
    int64_t after = r->to_step;
    p->undo.restore.is_repeat = r->op.desired_state == DR_DESIRED_ROLLBACK;
    if (!is_comparing && r->choice == nullptr) {
        p->undo.restore.versions = &p->versions;
        DR_TRY(dr_statements_aim(r->queue, &p->undo, err));
    }
    do {
        struct dr_lease lease;
        rc = dr_encryption_peek_undo(r->queue, &r->op, after, &lease, err);
        after = lease.step_id;
        if (rc == DR_OK && after != 0 && lease.rollback_query != nullptr &&
            (r->choice == nullptr || dr_choice_has_step(r->choice, after)) &&
            !(is_comparing && is_compared(p, &lease))) {
            rc = try_step(p, &lease, err);
        }
        dr_lease_fini(&lease);
    } while (rc == DR_OK && after != 0);
    return rc;
}

static enum dr_code prepare(struct preview *p, struct dr_err *err)
{
    const struct dr_rollback *r = p->rollback;
    struct dr_tuning tuning;
    if (r->choice == nullptr) {
        DR_TRY(dr_queue_check_rollback(r->queue, r->op.id, err));
    }
    DR_TRY(dr_steer_read_tuning(r->queue, r->op.id, &tuning, err));
    p->budget = (struct dr_budget){.items_max = tuning.batch_items_max,
                                   .bytes_max = tuning.batch_bytes_max,
                                   .ms_max = tuning.batch_target_ms};
    DR_TRY(dr_each_step(r->queue, r->op.id, DR_S_COUNT, count_step, p, err));
    if (r->choice != nullptr) {
        p->undo.creates_tables = r->choice->creates_tables;
    }
    dr_layout_create(&p->env.layout);
    return dr_batch_create(&p->env.batch, err);
}

/* A store takes a copy that is not there yet for a former name of the original. */
static void forget_missing_tables(json_t *differences, bool is_copy)
{
    for (size_t i = json_array_size(differences); i-- > 0;) {
        const json_t *d = json_array_get(differences, i);
        const char *kind = dr_json_get_text(d, "kind");
        if (strcmp(kind, dr_difference_name(DR_TABLE_MISSING)) == 0 ||
            (is_copy && strcmp(kind, dr_difference_name(DR_TABLE_RENAMED)) == 0 &&
             !dr_json_get_flag(d, "settled"))) {
            (void)json_array_remove(differences, i);
        }
    }
}

static json_t *result_of(const struct preview *p)
{
    const struct dr_checkpoint *m = &p->sum;
    const uint64_t missing = p->undo.written < m->undone ? p->undo.written : m->undone;
    if (p->undo.creates_tables) {
        forget_missing_tables(p->undo.restore.differences,
                              p->undo.choice != nullptr && p->undo.choice->aim.is_copy);
    }
    return json_pack(
        "{s:I, s:b, s:b, s:I, s:{s:I, s:I, s:I, s:I, s:I, s:I, s:I}, s:O, s:O, s:O, s:O*}",
        "operation", (json_int_t)p->rollback->op.id, "dry_run", true, "complete",
        m->conflicts + m->misfits + m->damaged == 0, "steps", (json_int_t)p->steps, "items", "done",
        (json_int_t)m->done, "undone", (json_int_t)m->undone, "missing", (json_int_t)missing,
        "conflicts", (json_int_t)m->conflicts, "misfits", (json_int_t)m->misfits, "damaged",
        (json_int_t)m->damaged, "left_out", (json_int_t)p->undo.left_out, "differences",
        p->undo.restore.differences, "causes", p->causes, "not_restored", p->lines, "legal_holds",
        json_object_size(p->holds) > 0 ? p->holds : nullptr);
}

static void fini(struct preview *p)
{
    dr_batch_destroy(p->env.batch);
    dr_layout_destroy(p->env.layout);
    dr_session_close(&p->env.session);
    dr_undo_fini(&p->undo);
    dr_sql_versions_fini(&p->versions);
    dr_free(p->request);
    json_decref(p->undo.restore.differences);
    json_decref(p->undo.restore.parents);
    dr_set_fini(&p->compared);
    json_decref(p->causes);
    json_decref(p->holds);
    json_decref(p->lines);
    json_decref(p->lost);
}

/* Gives the child the parent's new URL, and merges the parent's options into *fit. A dry run has
 * stored neither. */
static void take_options(const struct dr_rollback *parent, struct dr_rollback *child, json_t **fit)
{
    if (parent->has_new_url) {
        dr_copy_text(child->op.store_url, sizeof child->op.store_url, parent->op.store_url);
        child->has_new_url = true;
    }
    if (*fit == nullptr || parent->resets_fit) {
        json_decref(*fit);
        *fit = json_object();
    }
    (void)json_object_update(*fit, parent->fit);
}

static enum dr_code try_child(struct preview *p, const struct dr_op *child, struct dr_err *err)
{
    const struct dr_rollback *parent = p->rollback;
    struct dr_rollback r = {.queue = parent->queue, .context = parent->context, .op = *child};
    struct dr_undo_facts facts = {};
    if (child->is_irreversible) {
        return DR_OK;
    }
    enum dr_code rc = dr_queue_undo_facts(r.queue, child->id, &facts, err);
    take_options(parent, &r, &facts.fit);
    dr_session_close(&p->env.session);
    dr_layout_destroy(p->env.layout);
    dr_free(p->request);
    dr_set_fini(&p->compared);
    p->env.layout = nullptr;
    p->request = nullptr;
    p->rollback = &r;
    p->undo.op_id = child->id;
    p->undo.restore.fit = facts.fit;
    json_decref(p->undo.lost);
    p->undo.lost = json_copy(p->lost);
    dr_lost_aim(&p->undo, r.op.store_url);
    if (rc == DR_OK) {
        dr_layout_create(&p->env.layout);
        rc = try_steps(p, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "operation %lld", (long long)child->id);
    }
    p->rollback = parent;
    p->undo.restore.fit = nullptr;
    json_decref(facts.fit);
    return rc;
}

/* In the rollback's order, newest first. What one child has written is gone for the next. */
static enum dr_code try_children(struct preview *p, struct dr_err *err)
{
    struct dr_queue *q = p->rollback->queue;
    DR_AUTO(json) json_t *ids = json_array();
    DR_TRY(dr_child_ids(q, p->rollback->op.id, ids, err));
    p->undo.restore.parents = json_object();
    p->lost = json_array();
    for (size_t i = json_array_size(ids); i-- > 0;) {
        struct dr_op child;
        DR_TRY(dr_queue_op(q, json_integer_value(json_array_get(ids, i)), &child, err));
        DR_TRY(try_child(p, &child, err));
        DR_JSON_MEMBERS (table, is_absent, p->undo.restore.parents) {
            (void)json_object_set_new(p->undo.restore.parents, table, json_true());
        }
    }
    return DR_OK;
}

static enum dr_code try_all(struct preview *p, json_t **out, enum dr_error_source *error_source_out,
                            struct dr_err *err)
{
    const struct dr_rollback *r = p->rollback;
    *out = nullptr;
    *error_source_out = DR_AT_DATA;
    DR_TRY(prepare(p, err));
    if (r->choice == nullptr && p->undo.restore.mode == DR_RESTORE_DRY_RUN) {
        DR_TRY(dr_lost_find(r->queue, &p->undo, err));
    }
    *error_source_out = DR_AT_STORE;
    DR_TRY(r->op.has_children ? try_children(p, err) : try_steps(p, err));
    *out = result_of(p);
    if (r->choice == nullptr) { /* a restore has them in its plan */
        dr_json_put(out, "warnings", dr_rollback_effects(r->queue, &r->op));
    }
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_rollback_preview(const struct dr_rollback *r, enum dr_restore_mode mode,
                                 json_t **out, enum dr_error_source *error_source_out,
                                 struct dr_err *err)
{
    struct preview p = {
        .rollback = r, .causes = json_object(), .holds = json_object(), .lines = json_array()};
    p.undo = (struct dr_undo){.restore = {.mode = mode, .fit = r->fit, .differences = json_array()},
                              .choice = r->choice,
                              .data_dir = dr_queue_data_dir(r->queue),
                              .shared = dr_queue_is_shared(r->queue) ? r->queue : nullptr,
                              .op_id = r->op.id,
                              .show = take_lines,
                              .arg = &p};
    p.env = (struct dr_step_env){.data_dir = p.undo.data_dir,
                                 .undo = &p.undo,
                                 .request = give_request,
                                 .queue = r->queue,
                                 .still_mine = always_mine,
                                 .arg = &p};
    const enum dr_code rc = try_all(&p, out, error_source_out, err);
    fini(&p);
    return rc;
}
