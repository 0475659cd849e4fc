/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a rollback again, on request or after a failover, and keeps what its rounds need: the
 * operator's options and the store's address. Everything that writes runs inside a committer job.
 */
#include <inttypes.h>
#include <stdio.h>

#include <string.h>

#include "base/str.h"
#include "base/url.h"
#include "engine/queue/archives.h"
#include "engine/queue/db/queue_private.h"
#include "obs/log.h"

constexpr int RECHECKS_MAX = 8;
constexpr size_t CONDITION_BYTES = 64;

/* Steps before the first erase step only prepare it, and their undo has no data to bring back. */
static enum dr_code find_first_repeated(struct queue_conn *c, int64_t op_id, int64_t *step_out,
                                        struct dr_err *err)
{
    static const char sql[] =
        "SELECT min(id) FROM steps WHERE " QUEUE_STEPS_OF_1 " AND is_undo=1 AND (kind=?2 OR"
        " EXISTS(SELECT 1 FROM operations c WHERE c.parent_id=?1 AND c.parent_id>0)) AND"
        " id>(SELECT rollback_to FROM operations WHERE id=?1) AND"
        " (SELECT irreversible=0 AND archive_expired=0 FROM operations WHERE id=?1)";
    return dr_q_int(c, step_out, 0, err, sql, "ii", op_id, (int64_t)DR_STEP_ERASE);
}

enum dr_code dr_queue_can_repeat(struct dr_queue *q, int64_t op_id, bool *can_out,
                                 struct dr_err *err)
{
    int64_t step = 0;
    enum dr_code rc = find_first_repeated(&q->r, op_id, &step, err);
    *can_out = step > 0;
    return rc;
}

static enum dr_code repeat_steps(struct dr_queue *q, int64_t op_id, int64_t first,
                                 struct dr_err *err)
{
    static const enum dr_step_status ended[] = {DR_S_UNDOING, DR_S_UNDO_FAILED, DR_S_UNDONE};
    static const char totals[] =
        "UPDATE operations SET (items_undone, items_conflict, items_misfit, items_damaged) ="
        " (SELECT sum(undone), sum(conflicts), sum(misfits), sum(damaged) FROM steps "
        "WHERE " QUEUE_STEPS_OF_1 ") WHERE id=?1";
    char condition[CONDITION_BYTES];
    /* The undo of a later step may set up again what an earlier one's undo and cleanup remove. */
    (void)snprintf(condition, sizeof condition, "AND (id>=%" PRId64 " OR cleanup=rollback_query)",
                   first);
    for (size_t i = 0; i < sizeof ended / sizeof ended[0]; i++) {
        DR_TRY(dr_q_move_all(q, op_id, ended[i], DR_ON_REPEAT, true, condition, nullptr, err));
    }
    return dr_q_run(&q->w, err, totals, "i", op_id);
}

enum dr_code dr_q_next_round(struct dr_queue *q, int64_t op_id, bool is_recheck, bool *is_begun_out,
                             struct dr_err *err)
{
    static const char next[] = "UPDATE operations SET undo_round=undo_round+?2, is_recheck_due=0,"
                               " rechecks=CASE WHEN ?3=1 THEN rechecks+1 ELSE 0 END WHERE id=?1";
    static const char forget[] = "UPDATE lanes SET history='' WHERE op_id=?";
    int64_t first = 0;
    enum dr_code rc = find_first_repeated(&q->w, op_id, &first, err);
    *is_begun_out = first > 0;
    DR_TRY(rc);
    DR_TRY(dr_q_run(&q->w, err, next, "iii", op_id, (int64_t)*is_begun_out, (int64_t)is_recheck));
    DR_TRY(is_recheck ? DR_OK : dr_q_retire_warnings(q, op_id, err));
    if (*is_begun_out) {
        DR_TRY(repeat_steps(q, op_id, first, err));
    }
    DR_TRY(dr_q_move_all(q, op_id, DR_S_UNDO_FAILED, DR_ON_REDRIVE, true, "", nullptr, err));
    DR_TRY(dr_q_run(&q->w, err, forget, "i", op_id));
    return dr_q_recount(q, op_id, err);
}

enum dr_code dr_q_roll_back_again(struct dr_queue *q, const struct dr_op *op, const char *by,
                                  const char *reason, struct dr_err *err)
{
    bool is_begun = false;
    DR_TRY(dr_q_next_round(q, op->id, false, &is_begun, err));
    if (op->ended_at == 0) { /* it was blocked by a quarantined step, and its history goes on */
        return dr_q_audit(q, op->id, by, "rollback again", err);
    }
    if (!is_begun) {
        return dr_fail(err, DR_REFUSED, "operation %" PRId64 " is rolled back already", op->id);
    }
    return dr_q_turn_back(q, op->id, 0, QUEUE_BY_PERSON, by, reason, err);
}

/* ---- failovers ---- */

struct history_work {
    int64_t op_id;
    const char *node, *history;
};

static enum dr_code run_history(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char changed[] =
        "SELECT count(*) FROM lanes WHERE op_id=? AND node=? AND history NOT IN ('', ?)";
    static const char set[] = "UPDATE lanes SET history=?3 WHERE op_id=?1 AND node=?2";
    static const char count[] = "SELECT rechecks FROM operations WHERE id=?";
    static const char due[] = "UPDATE operations SET is_recheck_due=1 WHERE id=?";
    const struct history_work *w = job->arg;
    char what[DR_REASON_BYTES];
    int64_t has_changed = 0;
    int64_t rechecks = 0;
    DR_TRY(dr_q_int(&q->w, &has_changed, 0, err, changed, "iss", w->op_id, w->node, w->history));
    DR_TRY(dr_q_run(&q->w, err, set, "iss", w->op_id, w->node, w->history));
    if (has_changed == 0) {
        return DR_OK;
    }
    DR_TRY(dr_q_int(&q->w, &rechecks, 0, err, count, "i", w->op_id));
    if (rechecks >= RECHECKS_MAX) {
        return dr_fail(
            err, DR_CONFLICT,
            "node %s was restarted or replaced during each of %d rounds of this rollback; "
            "run it again when the node is stable",
            w->node, RECHECKS_MAX + 1);
    }
    DR_TRY(dr_q_run(&q->w, err, due, "i", w->op_id));
    (void)snprintf(what, sizeof what,
                   "node %s was restarted or replaced; the rollback will check every item again",
                   w->node);
    return dr_q_audit(q, w->op_id, DR_BY_GUARD, what, err);
}

enum dr_code dr_queue_note_history(struct dr_queue *q, int64_t op_id, const char *node,
                                   const char *history, struct dr_err *err)
{
    static const char known[] = "SELECT count(*) FROM lanes WHERE op_id=? AND node=? AND history=?";
    struct history_work w = {.op_id = op_id, .node = node, .history = history};
    int64_t is_known = 0;
    if (history[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_q_int(&q->r, &is_known, 0, err, known, "iss", op_id, node, history));
    return is_known != 0 ? DR_OK : dr_q_commit(q, run_history, &w, err);
}

static void take_node(struct queue_statement *st, void *node)
{
    if (dr_q_column(st, 0).len < DR_NAME_BYTES) {
        dr_copy_text(node, DR_NAME_BYTES, dr_q_text(st, 0));
    }
}

enum dr_code dr_queue_next_restored_node(struct dr_queue *q, int64_t op_id,
                                         char node[DR_NAME_BYTES], struct dr_err *err)
{
    static const char sql[] =
        "SELECT node FROM lanes WHERE op_id=?1 AND node>?2 AND history<>'' AND NOT EXISTS(SELECT 1"
        " FROM steps WHERE op_id=?1 AND status={undoing} AND kind=?3) ORDER BY node LIMIT 1";
    char found[DR_NAME_BYTES] = "";
    const enum dr_code rc =
        dr_q_each(&q->r, take_node, found, err, sql, "isi", op_id, node, (int64_t)DR_STEP_ERASE);
    memcpy(node, found, sizeof found);
    return rc;
}

/* ---- options and address ---- */

/* Items that the running round has passed were judged by the old options. */
static enum dr_code set_fit(struct dr_queue *q, int64_t op_id, const struct dr_rollback_order *w,
                            struct dr_err *err)
{
    static const char due[] = "UPDATE operations SET is_recheck_due=1 WHERE id=?1 AND "
                              "is_rolling_back=1 AND ended_at=0 AND"
                              " (SELECT undo_fit IS DISTINCT FROM ?2 FROM texts WHERE op_id=?1)";
    static const char set[] = "UPDATE texts SET undo_fit=?2 WHERE op_id=?1";
    char what[DR_REASON_BYTES];
    DR_TRY(dr_q_run(&q->w, err, due, "is", op_id, w->fit_json));
    DR_TRY(dr_q_run(&q->w, err, set, "is", op_id, w->fit_json));
    (void)snprintf(what, sizeof what, "rollback options: %s", w->fit_json);
    return dr_q_audit(q, op_id, w->by, what, err);
}

static void take_job(struct queue_statement *st, void *arg)
{
    const char *text = dr_q_text(st, 0);
    if (dr_json_parse("job", text, strlen(text), arg, nullptr) != DR_OK) {
        *(json_t **)arg = nullptr;
    }
}

/* Replaces a key of the stored job, if it has that key. */
static enum dr_code replace_in_job(struct dr_queue *q, int64_t op_id, const char *key,
                                   const char *url, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_AUTO(free) char *text = nullptr;
    DR_TRY(dr_q_each(&q->w, take_job, &job, err, "SELECT request_json FROM texts WHERE op_id=?",
                     "i", op_id));
    if (json_object_get(job, key) != nullptr) {
        text = json_object_set_new(job, key, json_string_nocheck(url)) == 0 ? dr_json_text(job)
                                                                            : nullptr;
        if (text == nullptr) {
            return dr_fail_text(err);
        }
        DR_TRY(dr_q_run(&q->w, err, "UPDATE texts SET request_json=? WHERE op_id=?", "si", text,
                        op_id));
    }
    return DR_OK;
}

static const char set_identity[] = "UPDATE texts SET store_identity=?2 WHERE op_id=?1";

struct identity_work {
    int64_t op_id;
    const char *words, *by;
};

static enum dr_code run_identity(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct identity_work *w = job->arg;
    DR_TRY(dr_q_run(&q->w, err, set_identity, "is", w->op_id, w->words));
    return dr_q_audit(q, w->op_id, w->by, "store: accepted as the same database", err);
}

enum dr_code dr_queue_set_identity(struct dr_queue *q, int64_t op_id, const char *words,
                                   const char *by, struct dr_err *err)
{
    return dr_q_commit(q, run_identity, &(struct identity_work){op_id, words, by}, err);
}

static enum dr_code set_url(struct dr_queue *q, int64_t op_id, const struct dr_rollback_order *w,
                            struct dr_err *err)
{
    static const char *const set[] = {
        "UPDATE operations SET has_new_url=1, has_password=1, store_url=?2 WHERE id=?1",
        "UPDATE cleanups SET store_url=?2 WHERE op_id=?1"};
    char shown[DR_REASON_BYTES / 2];
    char what[DR_REASON_BYTES];
    DR_TRY(replace_in_job(q, op_id, "store", w->store_url, err));
    for (size_t i = 0; i < sizeof set / sizeof set[0]; i++) {
        DR_TRY(dr_q_run(&q->w, err, set[i], "is", op_id, w->store_url));
    }
    if (w->identity != nullptr) {
        DR_TRY(dr_q_run(&q->w, err, set_identity, "is", op_id, w->identity));
    }
    if (dr_url_is_file(w->store_url)) {
        DR_TRY(dr_q_note_home(q, op_id, err));
    }
    (void)snprintf(what, sizeof what, "store: %s",
                   dr_url_redact(w->store_url, shown, sizeof shown));
    return dr_q_audit(q, op_id, w->by, what, err);
}

static enum dr_code set_dest(struct dr_queue *q, int64_t op_id, const struct dr_rollback_order *w,
                             struct dr_err *err)
{
    char shown[DR_REASON_BYTES / 2];
    char what[DR_REASON_BYTES];
    DR_TRY(replace_in_job(q, op_id, "dest", w->dest_url, err));
    (void)snprintf(what, sizeof what, "destination: %s",
                   dr_url_redact(w->dest_url, shown, sizeof shown));
    return dr_q_audit(q, op_id, w->by, what, err);
}

enum dr_code dr_q_set_undo(struct dr_queue *q, int64_t op_id,
                           const struct dr_rollback_order *desired_state, struct dr_err *err)
{
    DR_TRY(desired_state->fit_json == nullptr ? DR_OK : set_fit(q, op_id, desired_state, err));
    if (desired_state->dest_url != nullptr) {
        DR_TRY(set_dest(q, op_id, desired_state, err));
    }
    return desired_state->store_url != nullptr ? set_url(q, op_id, desired_state, err) : DR_OK;
}

/* A child keeps the options that were given to it alone, unless the parent's replace them. */
static enum dr_code pass_undo(struct dr_queue *q, const struct dr_op *child, void *arg,
                              struct dr_err *err)
{
    struct dr_rollback_order order = *(const struct dr_rollback_order *)arg;
    DR_AUTO(json) json_t *own = nullptr;
    DR_AUTO(free) char *joined = nullptr;
    if (order.fit_json != nullptr && !order.resets_fit) {
        DR_TRY(dr_q_each(&q->w, take_job, &own, err, "SELECT undo_fit FROM texts WHERE op_id=?",
                         "i", child->id));
    }
    if (own != nullptr) {
        (void)json_object_update_new(own, json_loads(order.fit_json, 0, nullptr));
        order.fit_json = joined = dr_json_text(own);
        DR_TRY(joined == nullptr ? dr_fail_text(err) : DR_OK);
    }
    return dr_q_set_undo(q, child->id, &order, err);
}

enum dr_code dr_q_pass_undo(struct dr_queue *q, int64_t parent_id,
                            const struct dr_rollback_order *desired_state, struct dr_err *err)
{
    struct dr_rollback_order order = *desired_state;
    return dr_q_each_child(q, parent_id, 0, pass_undo, &order, err);
}

struct undo_row {
    struct dr_store_identity *store;
    char *fit;
};

static void take_undo_row(struct queue_statement *st, void *arg)
{
    struct undo_row *row = arg;
    row->fit = dr_strdup(dr_q_text(st, 0));
    dr_copy_text(row->store->database, sizeof row->store->database, dr_q_text(st, 1));
    dr_copy_text(row->store->hosts, sizeof row->store->hosts, dr_q_text(st, 2));
}

enum dr_code dr_queue_undo_facts(struct dr_queue *q, int64_t op_id, struct dr_undo_facts *out,
                                 struct dr_err *err)
{
    static const char sql[] =
        "SELECT undo_fit, store_identity, store_hosts FROM texts WHERE op_id=?";
    struct undo_row row = {.store = &out->store};
    *out = (struct dr_undo_facts){};
    const enum dr_code rc = dr_q_each(&q->r, take_undo_row, &row, err, sql, "i", op_id);
    DR_AUTO(free) char *fit = row.fit;
    DR_TRY(rc);
    return fit == nullptr || fit[0] == '\0'
               ? DR_OK
               : dr_json_parse("rollback options", fit, strlen(fit), &out->fit, err);
}
