/* SPDX-License-Identifier: Apache-2.0 */
/* The kind's runner: opens what a step needs and hands each batch to its file. Worker threads. */
#include "jobs/sql/family/kind.h"

#include <string.h>

#include "engine/tier/tier.h"
#include "jobs/sql/family/run_private.h"
#include "sql/db/sqldb_catalog.h"

/* The catalog is read again after 5 s, or after 50 times as long as reading it took. */
constexpr int64_t MODEL_VALID_MS = 5000;
constexpr int MODEL_VALID_FACTOR = 50;

static enum dr_code open_runner(const struct dr_context *context, struct dr_store *store,
                                void **impl_out, struct dr_err *err)
{
    if (store == nullptr) {
        return dr_fail(err, DR_INPUT, "this kind of operation needs an SQL database");
    }
    *impl_out = dr_calloc(1, sizeof(struct family_run));
    return DR_OK;
}

static void end_step(void *impl)
{
    struct family_run *r = impl;
    family_undo_close(r);
    family_db_close(&r->db); /* rolls back a transaction that failed */
    family_journal_close(r);
    if (r->keys != nullptr) {
        dr_archive_read_close(r->keys);
    }
    family_model_destroy(r->model);
    json_decref(r->job);
    json_decref(r->command);
    dr_str_fini(&r->encoded);
    memset(r, 0, sizeof *r);
}

static void open_step(struct family_run *r, const struct dr_step_env *env, struct dr_lease *l)
{
    struct family_db *db = &r->db;
    const char *request = nullptr;
    r->env = env;
    r->lease = l;
    r->step = l->kind == DR_STEP_ERASE    ? FAMILY_ERASE
              : l->kind == DR_STEP_VERIFY ? FAMILY_VERIFY
                                          : FAMILY_COLLECT;
    family_db_open(db, l->store_url, dr_step_guards(env));
    db->commits_nothing = r->step != FAMILY_ERASE;
    db->holds = dr_store_legal_holds(env->session.store);
    if (family_ok(db)) {
        db->x.rc = env->request(env->arg, &request, &db->err);
    }
    if (request != nullptr && family_ok(db)) {
        db->x.rc = dr_json_parse("job", request, strlen(request), &r->job, &db->err);
    }
    if (family_ok(db)) {
        db->x.rc = dr_json_parse("step", l->query, strlen(l->query), &r->command, &db->err);
    }
    if (db->x.dialect == DR_SQL_MARIADB && l->tries <= 1) {
        db->changing = json_object_get(r->command, "changing");
    }
    r->with_archive = !dr_json_get_flag(r->job, "irreversible");
}

static void begin_step(struct family_run *r, const struct dr_step_env *env, struct dr_lease *l)
{
    struct family_db *db = &r->db;
    open_step(r, env, l);
    if (family_ok(db) && l->is_undo) {
        family_undo_open(r);
    } else if (family_ok(db) && r->step == FAMILY_ERASE) {
        family_journal_open(r);
    }
}

static void read_model(struct family_run *r)
{
    const char *planned = dr_json_get_text(r->command, "shape");
    dr_mono_ms start = dr_mono_now();
    family_model_destroy(r->model);
    r->model = family_model_create(&r->db, r->job);
    dr_mono_ms valid_ms = (dr_mono_now() - start) * MODEL_VALID_FACTOR;
    r->model_until = start + (valid_ms > MODEL_VALID_MS ? valid_ms : MODEL_VALID_MS);
    if (r->model == nullptr) {
        return;
    }
    family_model_guard(r->model, r->job, nullptr);
    if (r->step == FAMILY_ERASE && dr_json_get_flag(r->command, "undecided")) {
        (void)family_optional_mark(r->model, r->job);
    }
    if (planned == nullptr || strcmp(planned, family_model_shape(r->model)) != 0) {
        dr_sql_fail(
            &r->db.x, DR_CONFLICT,
            "the tables or their foreign keys have changed since the plan was made; stop this "
            "operation and run the job again");
    }
}

/* Only the step that erases needs the catalog as it is now. The others accept the reading of the
 * step before, but do not fail because of it. */
static void renew_model(struct family_run *r)
{
    if (r->step == FAMILY_ERASE) {
        read_model(r);
        return;
    }
    const bool is_inherited = dr_sqldb_catalog_begin_recent(r->db.server);
    read_model(r);
    dr_sqldb_catalog_end();
    if (is_inherited && family_result(&r->db, nullptr) != DR_OK) {
        read_model(r);
    }
}

static bool run_step(struct family_run *r, const struct dr_budget *budget,
                     struct dr_step_report *report)
{
    switch (r->step) {
    case FAMILY_COLLECT:
        family_collect(r);
        return true;
    case FAMILY_ERASE:
        return r->lease->is_undo ? family_undo_batch(r, report)
                                 : family_erase_batch(r, budget, report);
    case FAMILY_VERIFY:
        return family_verify_batch(r, report);
    }
    return false;
}

static enum dr_code run_batch(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_step_report *report, struct dr_err *err)
{
    struct family_run *r = impl;
    uint64_t done = lease->checkpoint.done;
    (void)
        cursor; /* the purge has its position in the journal, and the rollback in the checkpoint */
    if (r->lease == nullptr) {
        begin_step(r, env, lease);
    }
    if (family_ok(&r->db) && !lease->is_undo &&
        (r->model == nullptr || dr_mono_now() >= r->model_until)) {
        renew_model(r);
    }
    /* If the journal knew of more erased rows than the queue, the budget must be calculated again.
     */
    if (family_ok(&r->db) && lease->checkpoint.done == done) {
        dr_arena_reset(r->db.x.arena);
        report->is_done = run_step(r, budget, report);
    }
    return family_result(&r->db, err);
}

/* The rows of a last frame that was not committed must not be in the cold tier. */
static void note_void_frame(struct family_run *r)
{
    const uint64_t n = r->frame_count - 1;
    DR_AUTO(tier_returns) struct dr_tier_returns returns = dr_tier_returns_of(r->lease, n);
    returns.have_stayed = true;
    for (uint64_t i = 0; i < dr_archive_frame_at(r->reader, n).count; i++) {
        dr_tier_returns_add(&returns, i);
    }
    if (family_ok(&r->db)) {
        r->db.x.rc = dr_queue_tier_add_returns(r->env->queue, &returns, &r->db.err);
    }
}

static enum dr_code recount(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                            struct dr_err *err)
{
    struct family_run *r = impl;
    open_step(r, env, lease);
    if (family_ok(&r->db) && family_journal_inspect(r) && !r->state.is_undo) {
        if (family_journal_is_last_void(r) && lease->has_tier) {
            note_void_frame(r);
        }
        lease->checkpoint.done = (uint64_t)r->state.done;
    } else if (family_ok(&r->db) && r->frame_count > 0 && !r->state.is_undo) {
        dr_sql_fail(&r->db.x, DR_CORRUPT, "the last frame of the archive is damaged");
    }
    const enum dr_code rc = family_result(&r->db, err);
    end_step(r);
    return rc;
}

static enum dr_code find_fate(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                              struct dr_step_fate *out, struct dr_err *err)
{
    struct family_run *r = impl;
    open_step(r, env, lease);
    if (family_ok(&r->db) && r->with_archive && family_journal_inspect(r)) {
        out->fate = family_witness_find_fate(r);
        out->repair = family_journal_has_new_history(r) ? DR_REPAIR_ITSELF : DR_REPAIR_NONE;
    }
    const enum dr_code rc = family_result(&r->db, err);
    end_step(r);
    return rc;
}

const struct dr_runner dr_sql_family_runner = {
    .name = "family",
    .obeys_choice = true,
    .obeys_legal_holds = true,
    .open = open_runner,
    .batch = run_batch,
    .recount = recount,
    .find_fate = find_fate,
    .end = end_step,
};
