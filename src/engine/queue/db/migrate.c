/* SPDX-License-Identifier: Apache-2.0 */
/* Closes a data folder and stores its queue in shared state, once. The writes run inside jobs of
 * the two committers. */
#include "engine/queue/migrate.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <text/engine/queue/db/sql/close_folder.sql.h>

#include "base/fault.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/documents.h"

struct migration {
    struct queue_copy copy;
    const char *by;
    char id[DR_UID_BYTES];    /* of this migration; "" until the folder is closed */
    char state[DR_UID_BYTES]; /* that the folder was closed for */
    char location[DR_REASON_BYTES];
    int64_t last_op, last_step; /* of the folder */
    bool has_receipt, is_own_receipt, is_complete;
    bool is_known_absent; /* the state was seen without the rows, under its lock */
};

bool dr_queue_is_closed(const struct dr_queue *q)
{
    return q->is_closed;
}

/* ---- the folder ---- */

static void take_closing(struct queue_statement *st, void *arg)
{
    struct migration *m = arg;
    dr_copy_text(m->id, sizeof m->id, dr_q_text(st, 0));
    dr_copy_text(m->state, sizeof m->state, dr_q_text(st, 1));
    dr_copy_text(m->location, sizeof m->location, dr_q_text(st, 2));
}

static enum dr_code read_closing(struct queue_conn *c, struct migration *m, struct dr_err *err)
{
    return dr_q_each(c, take_closing, m, err, "SELECT id, state, place FROM migration", "");
}

enum dr_code dr_q_refuse_closed(struct dr_queue *q, struct dr_err *err)
{
    struct migration m = {};
    DR_TRY(read_closing(&q->w, &m, err));
    return dr_fail(err, DR_REFUSED,
                   "its operations have moved to the shared state at %s; name that "
                   "with --state or $DROVER_STATE. If drover state migrate was "
                   "interrupted, run it again",
                   m.location);
}

enum dr_code dr_q_block_writes(struct dr_queue *q, struct dr_err *err)
{
    return dr_sqlite_exec(&q->w.file, close_folder_sql, err);
}

enum dr_code dr_q_allow_writes(struct dr_queue *q, struct dr_err *err)
{
    return dr_sqlite_exec(&q->w.file,
                          "DROP TRIGGER closed_to_audit; DROP TRIGGER closed_to_operations;"
                          "DROP TRIGGER closed_to_steps",
                          err);
}

static enum dr_code run_close(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct dr_queue *to = ((const struct migration *)job->arg)->copy.to;
    DR_TRY(dr_q_block_writes(q, err));
    DR_TRY(dr_sqlite_execf(
        &q->w.file, err,
        "CREATE TABLE migration(id TEXT NOT NULL, state TEXT NOT NULL, place TEXT NOT NULL);"
        "PRAGMA user_version=%d",
        QUEUE_CLOSED + DROVER_FORMAT));
    return dr_q_run(&q->w, err, "INSERT INTO migration VALUES({random_uid}, ?, ?)", "ss",
                    to->installation, to->db_path);
}

static enum dr_code run_reopen(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    DR_TRY(dr_q_allow_writes(q, err));
    return dr_sqlite_execf(&q->w.file, err, "DROP TABLE migration; PRAGMA user_version=%d",
                           DROVER_FORMAT);
}

static enum dr_code read_folder(struct migration *m, struct dr_err *err)
{
    static const char last[] = "SELECT seq FROM counters WHERE name=?";
    struct dr_queue *from = m->copy.from;
    DR_TRY(dr_q_int(&from->r, &m->last_op, 0, err, last, "s", "operations"));
    DR_TRY(dr_q_int(&from->r, &m->last_step, 0, err, last, "s", "steps"));
    if (from->is_closed) {
        DR_TRY(read_closing(&from->r, m, err));
    }
    if (from->is_closed && strcmp(m->state, m->copy.to->installation) != 0) {
        return dr_fail(err, DR_REFUSED, "%s has moved to another state, at %s", from->dir,
                       m->location);
    }
    return DR_OK;
}

/* ---- the state ---- */

static void take_receipt(struct queue_statement *st, void *arg)
{
    struct migration *m = arg;
    m->has_receipt = true;
    m->is_own_receipt = strcmp(dr_q_text(st, 0), m->id) == 0;
    m->copy.op_shift = dr_q_number(st, 1);
    m->is_complete = dr_q_number(st, 2) != 0;
}

/* Numbers stay unless the state has used one of them. */
static enum dr_code choose_shifts(struct queue_conn *c, struct migration *m, struct dr_err *err)
{
    static const char used[] =
        "SELECT EXISTS(SELECT 1 FROM operations WHERE id<=?1 OR first_step<=?2) OR"
        " EXISTS(SELECT 1 FROM removals) OR EXISTS(SELECT 1 FROM audit WHERE op_id BETWEEN 1 AND "
        "?1)";
    static const char last[] = "SELECT seq FROM counters WHERE name=? AND ?=1";
    static const char unended[] = "SELECT min(id) FROM operations WHERE ended_at=0";
    struct queue_copy *copy = &m->copy;
    int64_t is_used = 0;
    int64_t op_id = 0;
    DR_TRY(dr_q_int(c, &is_used, 0, err, used, "ii", m->last_op, m->last_step));
    DR_TRY(dr_q_int(c, &copy->op_shift, 0, err, last, "si", "operations", is_used));
    DR_TRY(dr_q_int(c, &copy->step_shift, 0, err, last, "si", "steps", is_used));
    if (is_used != 0) {
        DR_TRY(dr_q_int(&copy->from->r, &op_id, 0, err, unended, ""));
    }
    return op_id == 0 ? DR_OK
                      : dr_fail(err, DR_REFUSED,
                                "the shared state already has operations, so those of %s need new "
                                "numbers, but operation %" PRId64
                                " has not ended; finish or stop it first",
                                copy->from->dir, op_id);
}

static enum dr_code look_at_state(struct queue_conn *c, struct migration *m, struct dr_err *err)
{
    static const char sql[] = "SELECT id, op_shift, is_complete FROM migrations WHERE folder=?";
    m->has_receipt = false;
    enum dr_code rc = dr_q_each(c, take_receipt, m, err, sql, "s", m->copy.from->installation);
    m->is_known_absent = rc == DR_OK && !(m->has_receipt && m->is_own_receipt);
    DR_TRY(rc);
    if (m->has_receipt && !m->is_own_receipt) {
        return dr_fail(err, DR_REFUSED,
                       "%s is a copy of a data folder that has already moved into this state; "
                       "drover archive import takes over any archives that only the copy has",
                       m->copy.from->dir);
    }
    return m->has_receipt ? DR_OK : choose_shifts(c, m, err);
}

static enum dr_code note_arrivals(struct dr_queue *q, const struct migration *m, struct dr_err *err)
{
    static const char next[] = "SELECT min(id) FROM operations WHERE id>?";
    const struct queue_copy *copy = &m->copy;
    char what[DR_REASON_BYTES];
    int64_t op_id = 0;
    DR_TRY(dr_q_int(&copy->from->r, &op_id, 0, err, next, "i", op_id));
    while (op_id != 0) {
        (void)snprintf(what, sizeof what, "migrated; it was operation %" PRId64 " of %s", op_id,
                       copy->from->dir);
        DR_TRY(dr_q_audit(q, op_id + copy->op_shift, m->by, what, err));
        DR_TRY(dr_q_note_home(q, op_id + copy->op_shift, err));
        DR_TRY(dr_q_int(&copy->from->r, &op_id, 0, err, next, "i", op_id));
    }
    return DR_OK;
}

static enum dr_code run_copy(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char receipt[] = "INSERT INTO migrations(folder, id, op_shift) VALUES(?,?,?)";
    struct migration *m = job->arg;
    const struct queue_copy *copy = &m->copy;
    DR_TRY(look_at_state(&q->w, m, err));
    if (m->has_receipt) {
        return DR_OK;
    }
    DR_TRY(dr_q_copy_rows(copy, err));
    DR_TRY(note_arrivals(q, m, err));
    DR_TRY(dr_q_note_id(q, "operations", m->last_op + copy->op_shift, err));
    DR_TRY(dr_q_note_id(q, "steps", m->last_step + copy->step_shift, err));
    DR_TRY(dr_q_run(&q->w, err, receipt, "ssi", copy->from->installation, m->id, copy->op_shift));
    return dr_fault_pass("migrate.copying", err);
}

static enum dr_code run_complete(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct migration *m = job->arg;
    return dr_q_run(&q->w, err, "UPDATE migrations SET is_complete=1 WHERE id=?", "s", m->id);
}

/* ---- both ---- */

/* The folder opens again if the state surely did not get its rows. */
static enum dr_code hand_over(struct migration *m, struct dr_err *err)
{
    struct dr_queue *from = m->copy.from;
    const bool was_closed = from->is_closed;
    DR_TRY(was_closed ? DR_OK : dr_q_commit(from, run_close, m, err));
    from->is_closed = true;
    dr_fault_point("migrate.closed");
    m->is_known_absent = !was_closed;
    enum dr_code rc = read_folder(m, err);
    if (rc == DR_OK) {
        rc = dr_q_commit(m->copy.to, run_copy, m, err);
    }
    if (rc != DR_OK && rc != DR_UNKNOWN && m->is_known_absent) {
        from->is_closed = dr_q_commit(from, run_reopen, nullptr, nullptr) != DR_OK;
    }
    return rc;
}

enum dr_code dr_queue_migrate(struct dr_queue *from, struct dr_queue *to,
                              struct dr_queue_migration *asked, struct dr_err *err)
{
    struct migration m = {.copy = {.from = from, .to = to, .replacements = asked->replacements},
                          .by = asked->by};
    enum dr_code rc = read_folder(&m, err);
    if (rc == DR_OK) {
        rc = asked->is_dry_run ? look_at_state(&to->r, &m, err) : hand_over(&m, err);
    }
    asked->op_shift = m.copy.op_shift;
    asked->was_complete = m.is_complete;
    DR_TRY(rc);
    if (asked->is_dry_run || m.is_complete) {
        return DR_OK;
    }
    dr_fault_point("migrate.copied");
    DR_TRY(dr_queue_copy_documents(from->dir, to, m.copy.op_shift, err));
    return dr_q_commit(to, run_complete, &m, err);
}
