/* SPDX-License-Identifier: Apache-2.0 */
/* Rehearses rollback commands: runs the steps forward and then back, and compares the state before
 * each step with that after its undo. Runs in one thread of the process that owns the data folder.
 * Nothing else leases the operation's steps. */
#include "tables/rehearse/rehearse.h"

#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/mem.h"
#include "base/set.h"
#include "engine/step/step.h"
#include "shard_admin/admin.h"
#include "tables/catalog/record.h"
#include "tables/manticore/copies.h"
#include "tables/port.h"
#include "tables/runner/runner.h"

constexpr int64_t LEASE_MS = 600000;
constexpr int TRIES_MAX = 12;
constexpr int64_t FIRST_WAIT_MS = 50;
constexpr int64_t MAX_WAIT_MS = 2000;
constexpr int BATCH_ITEMS = 1000;
constexpr int64_t BATCH_MS = 2000;
constexpr size_t ARENA_BLOCK_BYTES = 16 * 1024;

static const uint64_t batch_bytes = UINT64_C(8) << 20;
static const char reason[] = "rehearsal";

struct done_step {
    int64_t id;
    struct dr_set before; /* fingerprint from before the step: a set of lines */
    bool is_undone;
};

struct stage {
    struct dr_queue *queue;
    const struct dr_context *context;
    const struct dr_prepared *p;
    const char *by;
    int64_t op_id;
    char *request; /* stored text of the operation */
    struct done_step *step;
    uint32_t count;
    size_t room;
    struct dr_set after_all; /* fingerprint after the last forward step */
    bool is_print_partial;   /* taking `after_all` has failed */
    struct dr_rehearsal *out;
};

/* --- fingerprints ------------------------------------------------------------------------------
 */

static enum dr_code add_text(struct dr_set *lines, const char *node, const char *what, json_t *j,
                             struct dr_err *err)
{
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text(j);
    DR_AUTO(free)
    char *line = text == nullptr ? nullptr : dr_asprintf("%s: %s %s", node, what, text);
    (void)dr_set_add_text(lines, line);
    json_decref(j);
    return line == nullptr ? dr_fail_text(err) : DR_OK;
}

/* The record without its version counters, which a step and its undo both raise. */
static enum dr_code print_catalog(struct stage *t, struct dr_set *lines, json_t **record_out,
                                  struct dr_err *err)
{
    json_t *record = nullptr;
    *record_out = nullptr;
    const struct dr_catalog_port *port = t->context->catalog;
    enum dr_code rc = port->read(port->arg, dr_request_target(t->p->request), &record, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        (void)dr_set_add_text(lines, "catalog: no such table");
        return DR_OK;
    }
    DR_TRY(rc);
    (void)json_object_del(record, "version");
    (void)json_object_del(record, "options"); /* the note of the last hold stays */
    (void)json_object_del(record, "changed_at_index");
    DR_JSON_EACH (node, json_object_get(record, "nodes")) {
        (void)json_object_del(node, "url"); /* it may hold a secret */
    }
    *record_out = json_incref(record);
    return add_text(lines, "catalog", "record", record, err);
}

/* Leaves out times, and row counts, which writers change meanwhile. An unused copy may stay fenced,
 * because an undo leaves it so on purpose. */
static json_t *shard_json(const struct dr_shard_record *r, const struct dr_shard_facts *f,
                          bool is_in_use)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:b, s:b, s:b, s:b}", "name", r->name, "table", r->table,
                     "owner", r->owner, "role", r->role, "exists", (int)r->exists, "captured",
                     (int)f->is_captured, "fenced", (int)(is_in_use && f->is_fenced), "held",
                     (int)f->is_soft_dropped);
}

static enum dr_code print_shards(struct dr_store *s, const char *node, const json_t *catalog,
                                 struct dr_set *lines, struct dr_err *err)
{
    struct dr_shard_record *record = nullptr;
    uint32_t count = 0;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BLOCK_BYTES);
    DR_TRY(dr_shard_records(s, a, &record, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        const struct dr_shard_record *r = &record[i];
        struct dr_shard_facts facts = {};
        const struct dr_shard_id id = {
            .name = r->name, .table = r->table, .owner = r->owner, .operation = r->operation};
        DR_TRY(dr_shard_facts(s, &id, &facts, err));
        bool is_in_use = dr_record_is_holder(catalog, r->name, node);
        DR_TRY(add_text(lines, node, "shard", shard_json(r, &facts, is_in_use), err));
    }
    return DR_OK;
}

/* A Manticore node: every table, and the size of the cluster that it is in. A rollback may put a
 * shard into a cluster of another name. */
static enum dr_code print_clusters(struct dr_store *s, const char *node, struct dr_set *lines,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_TRY(dr_shard_node_facts(s, "{}", &facts, err));
    static const char *const lists[] = {"tables", "system_tables"};
    for (size_t n = 0; n < sizeof lists / sizeof lists[0]; n++) {
        const json_t *list = json_object_get(facts, lists[n]);
        for (size_t i = 0; i < json_array_size(list); i++) {
            const char *table = json_string_value(json_array_get(list, i));
            const json_t *cluster = json_object_get(json_object_get(facts, "clusters"),
                                                    dr_copies_cluster(facts, table));
            if (json_object_get(json_object_get(facts, "notes"), table) == nullptr) {
                DR_TRY(add_text(lines, node, lists[n],
                                json_pack("{s:s, s:O*}", "name", table, "members",
                                          json_object_get(cluster, "size")),
                                err));
            }
        }
    }
    return DR_OK;
}

static enum dr_code print_node(const json_t *node, bool is_manticore, const json_t *catalog,
                               struct dr_set *lines, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    const char *name = dr_json_get_string(node, "name");
    if (!dr_json_get_flag(node, "is_alive")) {
        return DR_OK; /* the plan does not touch it either */
    }
    enum dr_code rc = dr_shard_open(dr_json_get_string(node, "url"), &s, nullptr, err);
    if (rc == DR_OK) {
        rc = is_manticore ? print_clusters(s, name, lines, err)
                          : print_shards(s, name, catalog, lines, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "look at %s", name);
    }
    dr_store_close(s);
    return rc;
}

static enum dr_code print_fleet(struct stage *t, struct dr_set *lines, struct dr_err *err)
{
    DR_AUTO(json) json_t *extra = nullptr;
    DR_AUTO(json) json_t *record = nullptr;
    const char *text = t->p->survey->extra == nullptr ? "{}" : t->p->survey->extra;
    DR_TRY(dr_json_parse("the survey's facts", text, strlen(text), &extra, err));
    bool is_manticore = strcmp(dr_json_get_string(extra, "engine"), "manticore") == 0;
    const json_t *nodes = json_object_get(extra, "nodes");
    DR_TRY(print_catalog(t, lines, &record, err));
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        DR_TRY(print_node(json_array_get(nodes, i), is_manticore, record, lines, err));
    }
    return DR_OK;
}

static enum dr_code print_collection(const struct dr_collection *c, struct dr_set *lines,
                                     struct dr_err *err)
{
    DR_TRY(add_text(lines, c->name, "collection",
                    json_pack("{s:I, s:b, s:s}", "rows", (json_int_t)c->rows_total, "triggers",
                              (int)c->has_triggers, "made",
                              c->create_text == nullptr ? "" : c->create_text),
                    err));
    for (uint32_t i = 0; i < c->index_count; i++) {
        DR_TRY(add_text(
            lines, c->name, "index",
            json_pack("{s:s, s:b}", "name", c->index[i].name, "unique", (int)c->index[i].is_unique),
            err));
    }
    return DR_OK;
}

/* For any other store, its survey of the database. */
static enum dr_code print_store(struct stage *t, struct dr_set *lines, struct dr_err *err)
{
    struct dr_store *s = nullptr;
    DR_AUTO(survey) struct dr_survey *survey = nullptr;
    const struct dr_request *r = t->p->request;
    DR_TRY(dr_store_open(r->store_url, &s, err));
    enum dr_code rc = dr_store_survey(s, r->database, nullptr, &survey, err);
    for (uint32_t i = 0; rc == DR_OK && i < survey->collection_count; i++) {
        rc = print_collection(&survey->collection[i], lines, err);
    }
    dr_store_close(s);
    return rc;
}

static enum dr_code take_print(struct stage *t, struct dr_set *lines, struct dr_err *err)
{
    bool is_fleet = t->p->session.runner == &dr_table_runner;
    enum dr_code rc = is_fleet ? print_fleet(t, lines, err) : print_store(t, lines, err);
    t->is_print_partial |= rc != DR_OK && lines == &t->after_all;
    return rc;
}

/* The lines of `a` that `b` lacks. */
static json_t *lines_without(const struct dr_set *a, const struct dr_set *b)
{
    json_t *list = json_array();
    for (size_t i = 0; i < a->count; i++) {
        const char *line = dr_set_key(a, i, nullptr);
        if (!dr_set_has_text(b, line)) {
            (void)json_array_append_new(list, json_string(line));
        }
    }
    return list;
}

/* --- one step ----------------------------------------------------------------------------------
 */

static enum dr_code request_of(void *arg, const char **text_out, struct dr_err *err)
{
    struct stage *t = arg;
    enum dr_code rc = DR_OK;
    if (t->request == nullptr) {
        rc = dr_queue_texts(t->queue, t->op_id, &t->request, nullptr, nullptr, err);
    }
    *text_out = t->request;
    return rc;
}

/* No other worker runs it, so the lease outlasts any step. */
static enum dr_code still_mine(void *arg, struct dr_err *err)
{
    return DR_OK;
}

static enum dr_code run_batches(struct stage *t, struct dr_lease *l, struct dr_step_env *env,
                                struct dr_step_run **run, struct dr_err *err)
{
    struct dr_step_report report = {};
    const struct dr_budget budget = {
        .items_max = BATCH_ITEMS, .bytes_max = batch_bytes, .ms_max = BATCH_MS};
    DR_TRY(dr_session_open(t->context, dr_runner_find(l->store_url, l->query), l->store_url,
                           &env->session, err));
    dr_layout_create(&env->layout);
    DR_TRY(dr_batch_create(&env->batch, err));
    DR_TRY(dr_step_begin(env, l, run, err));
    while (!report.is_done) {
        DR_TRY(dr_step_batch(*run, &budget, &report, err));
        DR_TRY(dr_queue_save(t->queue, l, LEASE_MS, true, err));
    }
    return DR_OK;
}

static enum dr_code try_step(struct stage *t, struct dr_lease *l, struct dr_err *err)
{
    struct dr_step_env env = {.data_dir = dr_queue_data_dir(t->queue),
                              .queue = t->queue,
                              .archive = dr_registry_step_location(t->queue, l),
                              .request = request_of,
                              .still_mine = still_mine,
                              .arg = t};
    struct dr_step_run *run = nullptr;
    enum dr_code rc = run_batches(t, l, &env, &run, err);
    dr_step_end(run);
    dr_batch_destroy(env.batch);
    dr_layout_destroy(env.layout);
    dr_session_close(&env.session);
    return rc;
}

/* Retries a few times, so that a brief lock does not fail the rehearsal. */
static enum dr_code work_on(struct stage *t, struct dr_lease *l, struct dr_err *err)
{
    const struct dr_backoff backoff = {FIRST_WAIT_MS, MAX_WAIT_MS};
    enum dr_code rc = DR_OK;
    for (uint32_t tries = 1; tries <= TRIES_MAX; tries++) {
        dr_err_clear(err);
        rc = try_step(t, l, err);
        if (rc == DR_OK || rc == DR_BRAKED || dr_code_retry(rc) == DR_RETRY_NEVER) {
            return rc;
        }
        l->needs_probe |= dr_code_retry(rc) == DR_RETRY_PROBE;
        (void)dr_wait_ms(dr_backoff_ms(&backoff, tries, dr_random()), nullptr, nullptr);
    }
    return rc;
}

static bool is_mine(void *arg, int64_t op_id, const char *store_url, const char *node)
{
    const struct stage *t = arg;
    return op_id == t->op_id;
}

static enum dr_code lease_one(struct stage *t, struct dr_lease *l, bool *has_out,
                              struct dr_err *err)
{
    const struct dr_lease_rules rules = {.worker = reason,
                                         .lease_ms = LEASE_MS,
                                         .per_node_default = 1,
                                         .may_start = is_mine,
                                         .may_start_arg = t};
    uint32_t count = 0;
    enum dr_code rc = dr_queue_lease(t->queue, &rules, l, 1, &count, err);
    *has_out = rc == DR_OK && count > 0;
    return rc;
}

/* Ends the lease with the step's result. *why keeps its message. */
static enum dr_code finish(struct stage *t, struct dr_lease *l, enum dr_code did,
                           const struct dr_err *why, uint64_t us, struct dr_err *err)
{
    struct dr_finish f = {.outcome = DR_OUT_DONE, .duration_ms = us / 1000};
    if (did == DR_BRAKED) {
        f.outcome = DR_OUT_RELEASE;
    } else if (did != DR_OK) {
        f.outcome = DR_OUT_QUARANTINE;
        f.error = why->msg;
        f.error_code = did;
    }
    enum dr_code rc = dr_queue_finish(t->queue, l, &f, true, err);
    dr_lease_fini(l);
    return rc;
}

/* --- forward -----------------------------------------------------------------------------------
 */

/* Stage of the first step that cannot be undone; UINT32_MAX when all can. Nothing of that stage is
 * leased: leasing it would be the point of no return. */
static enum dr_code find_last_stage(struct stage *t, uint32_t *out, struct dr_err *err)
{
    struct dr_plan_iter *it = nullptr;
    struct dr_plan_step step;
    bool has = true;
    *out = UINT32_MAX;
    dr_plan_begin(t->p->plan, &it);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has) {
        rc = dr_plan_next(it, &step, &has, err);
        if (rc == DR_OK && has && step.rollback_query == nullptr && step.stage < *out) {
            *out = step.stage;
        }
    }
    dr_plan_end(it);
    return rc;
}

/* *go_on is false at the end, at the point of no return, and after the failure in *why. */
static enum dr_code one_forward(struct stage *t, uint32_t last_stage, bool *go_on,
                                struct dr_err *why, struct dr_err *err)
{
    struct dr_lease l = {};
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    enum dr_code rc = dr_queue_op(t->queue, t->op_id, op, err);
    bool may = rc == DR_OK && op->desired_state == DR_DESIRED_RUN &&
               !dr_op_status_is_resting(op->status) && op->stage < last_stage;
    *go_on = false;
    if (may) {
        rc = lease_one(t, &l, go_on, err);
    }
    DR_TRY(rc);
    if (!*go_on) {
        return DR_OK;
    }
    int64_t id = l.step_id;
    int64_t begin = dr_mono_us();
    enum dr_code did = work_on(t, &l, why);
    uint64_t us = (uint64_t)(dr_mono_us() - begin);
    t->out->forward_us += us;
    rc = finish(t, &l, did, why, us, err);
    *go_on = rc == DR_OK && did == DR_OK;
    if (did == DR_BRAKED) { /* it waits for a date, so the rehearsal ends here */
        dr_err_clear(why);
    }
    if (!*go_on) {
        return rc;
    }
    t->out->steps++;
    DR_ARRAY_GROW(t->step, t->count, t->room);
    t->step[t->count++] = (struct done_step){.id = id, .before = t->after_all};
    t->after_all = (struct dr_set){};
    return take_print(t, &t->after_all, err);
}

static enum dr_code go_forward(struct stage *t, struct dr_err *why, struct dr_err *err)
{
    uint32_t last_stage = 0;
    bool go_on = true;
    DR_TRY(find_last_stage(t, &last_stage, err));
    DR_TRY(take_print(t, &t->after_all, err));
    while (go_on) {
        DR_TRY(one_forward(t, last_stage, &go_on, why, err));
    }
    return DR_OK;
}

/* --- back --------------------------------------------------------------------------------------
 */

/* The expected fingerprint: that from before the oldest undone step. NULL while a newer step has
 * not been undone. */
static const struct dr_set *expected_now(const struct stage *t)
{
    uint32_t standing = 0;
    for (uint32_t i = 0; i < t->count; i++) {
        if (!t->step[i].is_undone) {
            if (standing != i) {
                return nullptr;
            }
            standing++;
        }
    }
    return standing < t->count   ? &t->step[standing].before
           : t->is_print_partial ? nullptr
                                 : &t->after_all;
}

static enum dr_code compare(struct stage *t, int64_t step_id, struct dr_err *err)
{
    DR_AUTO(set) struct dr_set now = {};
    uint32_t count = 0;
    DR_AUTO(free) struct dr_step *step = nullptr;
    const struct dr_set *then = expected_now(t);
    if (then == nullptr) {
        return DR_OK;
    }
    DR_TRY(take_print(t, &now, err));
    DR_AUTO(json) json_t *missing = lines_without(then, &now);
    if (json_array_size(missing) == 0 && then->count == now.count) {
        return DR_OK;
    }
    t->out->differing++;
    step = dr_calloc(1, sizeof *step);
    DR_TRY(dr_queue_steps(t->queue, t->op_id, DR_S_COUNT, step_id - 1, step, 1, &count, err));
    json_t *one = json_pack("{s:I, s:s, s:o, s:o}", "step", (json_int_t)step_id, "title",
                            count > 0 ? step->title : "", "missing", json_incref(missing), "left",
                            lines_without(&now, then));
    return dr_json_add(t->out->differences, one, err);
}

static enum dr_code one_back(struct stage *t, bool *go_on, struct dr_err *why, struct dr_err *err)
{
    struct dr_lease l = {};
    DR_TRY(lease_one(t, &l, go_on, err));
    if (!*go_on) {
        return DR_OK;
    }
    int64_t id = l.step_id;
    int64_t begin = dr_mono_us();
    enum dr_code did = work_on(t, &l, why);
    uint64_t us = (uint64_t)(dr_mono_us() - begin);
    t->out->undo_us += us;
    enum dr_code rc = finish(t, &l, did, why, us, err);
    *go_on = rc == DR_OK && did == DR_OK;
    if (!*go_on) {
        return rc;
    }
    t->out->undone++;
    for (uint32_t i = 0; i < t->count; i++) {
        t->step[i].is_undone |= t->step[i].id == id;
    }
    return compare(t, id, err);
}

static enum dr_code go_back(struct stage *t, struct dr_err *why, struct dr_err *err)
{
    bool go_on = true;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_queue_op(t->queue, t->op_id, op, err));
    if (op->desired_state !=
        DR_DESIRED_ROLLBACK) { /* a failed atomic operation is already rolling back */
        DR_TRY(dr_queue_set_desired_state(t->queue, t->op_id, DR_DESIRED_ROLLBACK, t->by, reason,
                                          err));
    }
    while (go_on) {
        DR_TRY(one_back(t, &go_on, why, err));
    }
    DR_TRY(dr_queue_op(t->queue, t->op_id, op, err));
    if (op->status != DR_O_ROLLED_BACK && why->code == DR_OK) {
        return dr_fail(err, DR_CONFLICT,
                       "operation %" PRId64 " is %s after the trial; see drover "
                       "explain %" PRId64,
                       t->op_id, dr_op_status_name(op->status), t->op_id);
    }
    return DR_OK;
}

/* --- all of it ---------------------------------------------------------------------------------
 */

static enum dr_code put_on_stage(struct stage *t, struct dr_err *err)
{
    enum dr_error_source ignored = DR_AT_NOTHING;
    const struct dr_job_put put = {.desired_state = DR_DESIRED_UNAPPROVED, .by = t->by};
    DR_TRY(dr_queue_own(t->queue, err));
    DR_TRY(dr_job_store(t->queue, t->p, &put, &t->op_id, nullptr, &ignored, err));
    DR_TRY(dr_queue_audit(t->queue, t->op_id, t->by, reason, err));
    return dr_queue_set_desired_state(t->queue, t->op_id, DR_DESIRED_RUN, t->by, reason, err);
}

enum dr_code dr_rehearse(struct dr_queue *q, const struct dr_context *context,
                         const struct dr_prepared *p, const char *by, int64_t *op_id_out,
                         struct dr_rehearsal *out, struct dr_err *err)
{
    struct dr_err forward = {};
    struct dr_err back = {};
    struct stage t = {.queue = q, .context = context, .p = p, .by = by, .out = out};
    *op_id_out = 0;
    *out = (struct dr_rehearsal){.differences = json_array()};
    if (dr_plan_is_irreversible(p->plan)) {
        return dr_fail(err, DR_REFUSED,
                       "an irreversible operation has no rollback commands to try");
    }
    enum dr_code rc = put_on_stage(&t, err);
    *op_id_out = t.op_id;
    if (rc == DR_OK) {
        rc = go_forward(&t, &forward, err);
        struct dr_err undo = {};
        enum dr_code did = go_back(&t, &back, &undo); /* also after a failure */
        if (rc == DR_OK && did != DR_OK) {
            rc = did;
            *err = undo;
        }
    }
    if (rc == DR_OK && (forward.code != DR_OK || back.code != DR_OK)) {
        const struct dr_err *why = back.code != DR_OK ? &back : &forward;
        rc = dr_fail_from(err, why->code, why, "%s of operation %" PRId64 ": %.700s",
                          back.code != DR_OK ? "undoing a step" : "a step", t.op_id, why->msg);
    }
    for (uint32_t i = 0; i < t.count; i++) {
        dr_set_fini(&t.step[i].before);
    }
    dr_set_fini(&t.after_all);
    dr_free(t.step);
    dr_free(t.request);
    return rc;
}

void dr_rehearsal_fini(struct dr_rehearsal *r)
{
    json_decref(r->differences);
    *r = (struct dr_rehearsal){};
}
