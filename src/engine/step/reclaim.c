/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a table's space back after a purge. The rows are gone by then, so a rebuild that cannot be
 * done is a warning: it must not block the operation, and with it a policy's next night. Runs on
 * the step's thread. */
#include "engine/step/reclaim_private.h"

#include "base/url.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/queue/reclaimed.h"
#include "engine/step/step_private.h"
#include "sql/db/sqldb_guards.h"
#include "sql/reclaim/reclaim.h"

constexpr int TRIES_MAX = 2;

static struct dr_reclaim read_command(const char *url, const json_t *command)
{
    return (struct dr_reclaim){.url = url,
                               .schema = dr_json_get_string(command, "schema"),
                               .table = dr_json_get_string(command, "table"),
                               .rows = dr_json_get_count(command, "rows")};
}

/* Without `out` it only cleans up. */
static enum dr_code connect_and_run(const struct dr_reclaim *r,
                                    const struct dr_sqldb_guards *guards,
                                    struct dr_reclaim_result *out, struct dr_err *err)
{
    struct dr_sqldb *db = nullptr;
    DR_TRY(dr_sqldb_open_guarded(r->url, guards, &db, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const enum dr_code rc =
        out != nullptr ? dr_reclaim_run(&x, r, out) : dr_reclaim_clean_up(&x, r);
    dr_sqldb_close(db);
    return rc;
}

enum dr_code dr_step_clean_up_reclaim(const char *url, const char *command, struct dr_err *err)
{
    DR_AUTO(json) json_t *parsed = json_loads(command, 0, nullptr);
    const struct dr_reclaim r = read_command(url, parsed);
    return connect_and_run(&r, nullptr, nullptr, err);
}

/* A new legal hold waits for the lease to end. */
static bool wait_for_server(void *arg)
{
    const struct dr_step_run *run = arg;
    return run->env->wait != nullptr && run->env->wait(run->env->arg, "a table is being rebuilt") &&
           dr_step_check_legal(run, &(struct dr_err){}) == DR_OK;
}

/* VACUUM renumbers the rows of a table without a key, and a purge of one keeps its place by them.
 */
static enum dr_code refuse_beside_others(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct dr_step_run *run = arg;
    if (op->id == run->lease->op_id || op->ended_at != 0 ||
        !dr_url_is_same_location(op->store_url, run->lease->store_url)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "VACUUM could renumber the rows of operation %lld; finish or stop that first",
                   (long long)op->id);
}

static enum dr_code rebuild(struct dr_step_run *run, struct dr_reclaim *r,
                            struct dr_reclaim_result *out, struct dr_err *err)
{
    struct dr_queue *q = run->env->queue;
    struct dr_op op;
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_queue_op(q, run->lease->op_id, &op, err));
    DR_TRY(dr_job_read_summary(q, op.id, &summary, err));
    DR_TRY(dr_url_is_file(r->url) ? dr_each_unsettled_op(q, refuse_beside_others, run, err)
                                  : DR_OK);
    const uint64_t planned = dr_json_get_count(summary, "estimated");
    const double share = planned > 0 ? (double)op.items_done / (double)planned : 0;
    r->rows = planned > 0 ? (uint64_t)((double)r->rows * share) : op.items_done;
    r->bytes = (uint64_t)(share * (double)dr_json_get_count(json_object_get(summary, "space"),
                                                            "free_bytes"));
    r->wait = wait_for_server;
    r->arg = run;
    return connect_and_run(r, dr_step_guards(run->env), out, err);
}

enum dr_code dr_step_reclaim(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_lease *l = run->lease;
    struct dr_reclaim_result result = {};
    struct dr_err why = {};
    DR_AUTO(json)
    json_t *command = json_loads(l->is_undo ? l->rollback_query : l->query, 0, nullptr);
    struct dr_reclaim r = read_command(l->store_url, command);
    if (l->is_undo) { /* the rows must not wait; the clean-up at the end tries again */
        (void)connect_and_run(&r, dr_step_guards(run->env), nullptr, &why);
        return DR_OK;
    }
    const enum dr_code rc = rebuild(run, &r, &result, &why);
    if (rc == DR_STOPPED || rc == DR_LOST ||
        ((rc == DR_BUSY || rc == DR_UNREACHABLE || rc == DR_UNKNOWN) && l->tries + 1 < TRIES_MAX)) {
        return dr_fail_as(err, rc, &why);
    }
    const char *name =
        dr_url_is_file(r.url) ? r.schema : dr_arena_printf(run->arena, "%s.%s", r.schema, r.table);
    if (rc != DR_OK) {
        DR_TRY(dr_queue_note(
            run->env->queue, l->op_id, DR_NOTE_WARNING,
            dr_arena_printf(run->arena, "the space of %s was not reclaimed: %s", name, why.msg),
            err));
    }
    DR_AUTO(json)
    json_t *record = json_pack("{s:s, s:s, s:I, s:I}", "table", name, "outcome",
                               rc != DR_OK         ? "failed"
                               : result.is_rebuilt ? "rebuilt"
                                                   : "skipped",
                               "before_bytes", (json_int_t)result.before_bytes, "after_bytes",
                               (json_int_t)result.after_bytes);
    return dr_queue_note_reclaimed(run->env->queue, l, record, err);
}
