/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the records of policies and their runs. Any thread. */
#include "engine/queue/policies.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/array.h"
#include "base/words.h"
#include "engine/queue/db/queue_private.h"

constexpr size_t ARENA_BLOCK_BYTES = 16384;

#define POLICY_COLUMNS                                                                             \
    "name, source, definition, job, accepted, halt, halt_by, halt_reason, lineage, is_removed,"    \
    " first_seen_at, due_upto, halt_at, success_at, waiting_since, oldest_overdue,"                \
    " overdue_since, measured_at, version"
#define RUN_COLUMNS                                                                                \
    "status, policy, started_by, definition, job, cause, code, reason, approved_by, holder,"       \
    " lineage, op_id, is_manual, is_success, due_at, started_at, ended_at, seen_at, cutoff,"       \
    " oldest_overdue, planned, items, held, allowed, tries"
#define RUN_PARAMS                                                                                 \
    "?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,?15,?16,?17,?18,?19,?20,?21,?22,?23,?24,?25"
#define SELECT_POLICY                                                                              \
    "SELECT coalesce((SELECT f.value FROM policy_facts f WHERE f.name='plan ' || lineage), "       \
    "''), " POLICY_COLUMNS " FROM policies "
#define SELECT_RUN "SELECT " RUN_COLUMNS ", id FROM policy_runs "
#define NEXT_VERSION "(SELECT coalesce(max(version), 0)+1 FROM policies)"

static const char *const status_names[] = {
#define X(name, text) text,
    DR_RUN_STATUS_MAP(X)
#undef X
};

const char *dr_run_status_name(enum dr_run_status status)
{
    return status_names[status];
}

/* --- reading ---------------------------------------------------------------------------------- */

struct reading {
    struct dr_arena *arena;
    struct dr_policy_rows *rows;
    struct dr_policy_run_list *runs;
};

/* Fills the fields from the columns that begin at `column`, and returns the next column. */
static int take_texts(struct reading *r, struct queue_statement *st, int column,
                      const char **const *field)
{
    for (; *field != nullptr; field++) {
        **field = dr_arena_strdup(r->arena, dr_q_text(st, column++));
    }
    return column;
}

static void take_numbers(struct queue_statement *st, int column, int64_t *const *field)
{
    for (; *field != nullptr; field++) {
        **field = dr_q_number(st, column++);
    }
}

static void take_policy(struct queue_statement *st, void *arg)
{
    struct reading *r = arg;
    struct dr_policy_row p = {};
    int64_t is_removed = 0;
    const char **const texts[] = {&p.facts,    &p.name, &p.source,  &p.text,        &p.job,
                                  &p.accepted, &p.halt, &p.halt_by, &p.halt_reason, nullptr};
    int64_t *const numbers[] = {&p.lineage,       &is_removed,       &p.first_seen_at,
                                &p.due_upto,      &p.halt_at,        &p.success_at,
                                &p.waiting_since, &p.oldest_overdue, &p.overdue_since,
                                &p.measured_at,   &p.version,        nullptr};
    take_numbers(st, take_texts(r, st, 0, texts), numbers);
    p.is_removed = is_removed != 0;
    DR_ARRAY_GROW_IN(r->arena, r->rows->at, r->rows->count, r->rows->room);
    r->rows->at[r->rows->count++] = p;
}

static void take_run(struct queue_statement *st, void *arg)
{
    struct reading *r = arg;
    struct dr_policy_run n = {};
    int64_t is_manual = 0;
    int64_t is_success = 0;
    const char **const texts[] = {&n.policy, &n.by,     &n.text,        &n.job,    &n.cause,
                                  &n.code,   &n.reason, &n.approved_by, &n.holder, nullptr};
    int64_t *const numbers[] = {&n.lineage, &n.op_id,          &is_manual,  &is_success,
                                &n.due_at,  &n.started_at,     &n.ended_at, &n.seen_at,
                                &n.cutoff,  &n.oldest_overdue, &n.planned,  &n.items,
                                &n.held,    &n.allowed,        &n.tries,    &n.id,
                                nullptr};
    while (n.status < DR_RUN_UNKNOWN && strcmp(status_names[n.status], dr_q_text(st, 0)) != 0) {
        n.status++;
    }
    take_numbers(st, take_texts(r, st, 1, texts), numbers);
    n.is_manual = is_manual != 0;
    n.is_success = is_success != 0;
    DR_ARRAY_GROW_IN(r->arena, r->runs->at, r->runs->count, r->runs->room);
    r->runs->at[r->runs->count++] = n;
}

static const char policy_by_name[] = SELECT_POLICY "WHERE name=?";
static const char policy_by_run[] =
    SELECT_POLICY "WHERE lineage=(SELECT lineage FROM policy_runs WHERE id=?)";

enum dr_code dr_queue_policy_of_run(struct dr_queue *q, int64_t run_id, struct dr_arena *a,
                                    struct dr_policy_rows *out, struct dr_err *err)
{
    struct reading r = {.arena = a, .rows = out};
    return dr_q_each(&q->r, take_policy, &r, err, policy_by_run, "i", run_id);
}

enum dr_code dr_queue_policies(struct dr_queue *q, const char *name, int64_t after,
                               struct dr_arena *a, struct dr_policy_rows *out, struct dr_err *err)
{
    static const char newer[] = SELECT_POLICY "WHERE version>? ORDER BY name";
    struct reading r = {.arena = a, .rows = out};
    return name != nullptr ? dr_q_each(&q->r, take_policy, &r, err, policy_by_name, "s", name)
                           : dr_q_each(&q->r, take_policy, &r, err, newer, "i", after);
}

enum dr_code dr_queue_policy_runs(struct dr_queue *q, const struct dr_policy_run_filter *f,
                                  struct dr_arena *a, struct dr_policy_run_list *out,
                                  struct dr_err *err)
{
#define REST " AND id>=?5 AND id<?2 AND started_at>=?3 ORDER BY id DESC LIMIT ?4"
    static const char of_one[] = SELECT_RUN "WHERE lineage=?1" REST;
    static const char of_all[] = SELECT_RUN "WHERE ?1=0" REST;
#undef REST
    static const char first[] = "SELECT min(id+0) FROM policy_runs WHERE started_at>=?";
    const char *sql = f->lineage != 0 ? of_one : of_all;
    const int64_t before = f->before != 0 ? f->before : INT64_MAX;
    struct reading r = {.arena = a, .runs = out};
    int64_t first_id = 0;
    if (f->since > 0) {
        DR_TRY(dr_q_int(&q->r, &first_id, INT64_MAX, err, first, "i", f->since));
    }
    return dr_q_each(&q->r, take_run, &r, err, sql, "iiiii", f->lineage, before, f->since, f->limit,
                     first_id);
}

enum dr_code dr_queue_policy_run_of_op(struct dr_queue *q, int64_t op_id, struct dr_arena *a,
                                       struct dr_policy_run_list *out, struct dr_err *err)
{
    struct reading r = {.arena = a, .runs = out};
    return dr_q_each(&q->r, take_run, &r, err, SELECT_RUN "WHERE op_id=?", "i", op_id);
}

enum dr_code dr_queue_last_policy_runs(struct dr_queue *q, struct dr_arena *a,
                                       struct dr_policy_run_list *out, struct dr_err *err)
{
    static const char sql[] = SELECT_RUN "WHERE id IN (SELECT (SELECT max(id) FROM policy_runs r"
                                         " WHERE r.lineage=p.lineage) FROM policies p)";
    struct reading r = {.arena = a, .runs = out};
    return dr_q_each(&q->r, take_run, &r, err, sql, "");
}

enum dr_code dr_queue_open_policy_runs(struct dr_queue *q, struct dr_arena *a,
                                       struct dr_policy_run_list *out, struct dr_err *err)
{
    static const char sql[] =
        SELECT_RUN "WHERE id IN (SELECT id FROM policy_runs WHERE ended_at=0 UNION SELECT r.id FROM"
                   " policy_runs r JOIN operations o ON o.id=r.op_id WHERE"
                   " r.status IN ('stopped', 'blocked') AND o.ended_at<>r.ended_at) ORDER BY id";
    struct reading r = {.arena = a, .runs = out};
    return dr_q_each(&q->r, take_run, &r, err, sql, "");
}

enum dr_code dr_queue_troubled_policy_runs(struct dr_queue *q, dr_wall_ms since, struct dr_arena *a,
                                           struct dr_policy_run_list *out, struct dr_err *err)
{
    static const char sql[] = SELECT_RUN "WHERE (ended_at=0 AND status='waiting') OR"
                                         " (ended_at>=? AND status='failed')";
    struct reading r = {.arena = a, .runs = out};
    return dr_q_each(&q->r, take_run, &r, err, sql, "i", since);
}

enum dr_code dr_queue_has_policy_run(struct dr_queue *q, int64_t lineage, dr_wall_ms due_at,
                                     bool *has_out, struct dr_err *err)
{
    static const char sql[] = "SELECT 1 FROM policy_runs WHERE lineage=? AND due_at=? LIMIT 1";
    int64_t found = 0;
    enum dr_code rc = dr_q_int(&q->r, &found, 0, err, sql, "ii", lineage, due_at);
    *has_out = found != 0;
    return rc;
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Versions follow the clock, so that a restored state cannot catch up by counting. */
static enum dr_code write_policy(struct dr_queue *q, const struct dr_policy_row *p, dr_wall_ms now,
                                 struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO policies(" POLICY_COLUMNS ") VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,"
        "?13,?14,?15,?16,?17,?18, greatest(?19, " NEXT_VERSION ")) ON CONFLICT(name) DO UPDATE SET"
        " (" POLICY_COLUMNS ")=(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,?15,?16,?17,?18,"
        " excluded.version)";
    static const char facts[] = "INSERT INTO policy_facts(name, value) VALUES('plan ' || CAST(?1 "
                                "AS bigint), ?2) ON CONFLICT(name) DO UPDATE SET value=?2";
    DR_TRY(*dr_or_empty(p->facts) == '\0'
               ? DR_OK
               : dr_q_run(&q->w, err, facts, "is", p->lineage, p->facts));
    return dr_q_run(&q->w, err, sql, "ssssssssiiiiiiiiiii", p->name, dr_or_empty(p->source),
                    dr_or_empty(p->text), dr_or_empty(p->job), dr_or_empty(p->accepted),
                    dr_or_empty(p->halt), dr_or_empty(p->halt_by), dr_or_empty(p->halt_reason),
                    p->lineage, (int64_t)p->is_removed, p->first_seen_at, p->due_upto, p->halt_at,
                    p->success_at, p->waiting_since, p->oldest_overdue, p->overdue_since,
                    p->measured_at, p->version > now ? p->version : now);
}

static enum dr_code write_run(struct dr_queue *q, const struct dr_policy_run *n, struct dr_err *err)
{
    static const char add[] =
        "INSERT INTO policy_runs(" RUN_COLUMNS ") SELECT " RUN_PARAMS " WHERE ?26=0";
    static const char set[] =
        "UPDATE policy_runs SET (" RUN_COLUMNS ")=(" RUN_PARAMS ") WHERE id=?26";
    static const char linked[] = "SELECT 1 FROM policy_runs WHERE op_id=?";
    int64_t is_linked = 1;
    if (n->op_id != 0) {
        DR_TRY(dr_q_int(&q->w, &is_linked, 0, err, linked, "i", n->op_id));
    }
    if (is_linked == 0) { /* after a crash, the operation may have ended without its policy */
        DR_TRY(dr_q_revise(q, n->op_id, err));
    }
    return dr_q_run(&q->w, err, n->id == 0 ? add : set, "ssssssssssiiiiiiiiiiiiiiii",
                    status_names[n->status], n->policy, dr_or_empty(n->by), dr_or_empty(n->text),
                    dr_or_empty(n->job), dr_or_empty(n->cause), dr_or_empty(n->code),
                    dr_or_empty(n->reason), dr_or_empty(n->approved_by), dr_or_empty(n->holder),
                    n->lineage, n->op_id, (int64_t)n->is_manual, (int64_t)n->is_success, n->due_at,
                    n->started_at, n->ended_at, n->seen_at, n->cutoff, n->oldest_overdue,
                    n->planned, n->items, n->held, n->allowed, n->tries, n->id);
}

static enum dr_code add_run(struct dr_queue *q, struct dr_policy_changes *w,
                            const struct dr_policy_run *n, struct dr_err *err)
{
    static const char newest[] = "SELECT max(id) FROM policy_runs WHERE lineage=?";
    /* The last run that was too large stays, because it limits the runs after it. Very many may
     * stay for their operations, so only those at both ends of the surplus are looked at. */
    static const char trim[] =
        "DELETE FROM policy_runs WHERE id IN (SELECT id FROM (SELECT id FROM policy_runs WHERE"
        " lineage=?1 ORDER BY id DESC LIMIT 64 OFFSET ?2) AS newer UNION ALL SELECT id FROM (SELECT"
        " id FROM policy_runs WHERE lineage=?1 AND id<=(SELECT id FROM policy_runs WHERE lineage=?1"
        " ORDER BY id DESC LIMIT 1 OFFSET ?2) ORDER BY id LIMIT 64) AS oldest) AND ended_at<>0"
        " AND NOT EXISTS(SELECT 1 FROM operations o WHERE o.id=policy_runs.op_id) AND id NOT IN"
        " (SELECT max(id) FROM policy_runs WHERE lineage=?1 AND cause='larger' GROUP BY status)";
    DR_TRY(write_run(q, n, err));
    DR_TRY(dr_q_run(&q->w, err, trim, "ii", n->lineage, w->runs_kept));
    return dr_q_int(&q->w, &w->new_run_id, 0, err, newest, "i", n->lineage);
}

static enum dr_code read_change(struct dr_queue *q, const struct dr_policy_changes *w,
                                struct dr_policy_change *c, struct dr_err *err)
{
    static const char run[] =
        SELECT_RUN "WHERE lineage=?1 AND ?2 IN (0, id) ORDER BY id DESC LIMIT 1";
    static const char busy[] =
        "SELECT 1 FROM operations o WHERE ended_at=0 AND (SELECT max(CASE WHEN lineage=? THEN 1"
        " END) FROM policy_runs WHERE op_id=o.id)=1 LIMIT 1";
    struct dr_policy_rows rows = {};
    struct dr_policy_run_list runs = {};
    struct reading r = {.arena = c->arena, .rows = &rows, .runs = &runs};
    int64_t is_busy = 0;
    DR_TRY(w->names != nullptr
               ? dr_q_each(&q->w, take_policy, &r, err, policy_by_name, "s", w->names[c->index])
               : dr_q_each(&q->w, take_policy, &r, err, policy_by_run, "i", w->run_id));
    if (rows.count > 0) {
        c->policy = rows.at[0];
        DR_TRY(dr_q_each(&q->w, take_run, &r, err, run, "ii", c->policy.lineage, w->run_id));
    }
    if (runs.count > 0) {
        c->run = runs.at[0];
        DR_TRY(dr_q_int(&q->w, &is_busy, 0, err, busy, "i", c->policy.lineage));
    }
    c->is_busy = is_busy != 0;
    return DR_OK;
}

static enum dr_code write_change(struct dr_queue *q, struct dr_policy_changes *w,
                                 const struct dr_policy_change *c, struct dr_err *err)
{
    DR_TRY(write_policy(q, &c->policy, c->now, err));
    if (c->run.id != 0) {
        DR_TRY(write_run(q, &c->run, err));
    }
    if (c->new_run.policy != nullptr) {
        DR_TRY(add_run(q, w, &c->new_run, err));
    }
    return c->audit != nullptr ? dr_q_audit(q, 0, c->by, c->audit, err) : DR_OK;
}

static enum dr_code run_changes(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct dr_policy_changes *w = job->arg;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BLOCK_BYTES);
    w->new_run_id = 0;
    for (size_t i = 0; i < (w->names != nullptr ? w->count : 1); i++) {
        struct dr_policy_change c = {.index = i, .now = dr_queue_now(q), .arena = a};
        DR_TRY(read_change(q, w, &c, err));
        DR_TRY(w->change(w->arg, &c, err));
        if (c.is_changed) {
            DR_TRY(write_change(q, w, &c, err));
        }
    }
    return DR_OK;
}

enum dr_code dr_queue_change_policies(struct dr_queue *q, struct dr_policy_changes *changes,
                                      struct dr_err *err)
{
    return dr_q_commit(q, run_changes, changes, err);
}

#define OF_OP "lineage IN (SELECT lineage FROM policy_runs WHERE op_id=?1)"

enum dr_code dr_queue_policy_of_op(struct dr_queue *q, int64_t op_id, struct dr_arena *a,
                                   struct dr_policy_rows *out, struct dr_err *err)
{
    struct reading r = {.arena = a, .rows = out};
    return dr_q_each(&q->r, take_policy, &r, err, SELECT_POLICY "WHERE " OF_OP, "i", op_id);
}

enum dr_code dr_q_suspend_policy(struct dr_queue *q, int64_t op_id, const char *by,
                                 const char *what, struct dr_err *err)
{
    static const char suspend[] =
        "UPDATE policies SET halt='" DR_HALT_ROLLBACK "', halt_by=?2, halt_reason=?3, halt_at=?4,"
        /* What is put back was not left over by a run. */
        " measured_at=CASE WHEN overdue_since=0 THEN ?4 ELSE measured_at END,"
        " version=" NEXT_VERSION " WHERE " OF_OP;
    static const char audit[] = "INSERT INTO audit(op_id, at, by, what) SELECT 0, ?4, ?2, 'policy '"
                                " || name || ' suspended: ' || ?3 FROM policies WHERE " OF_OP;
    static const char reopen[] = "UPDATE policy_runs SET ended_at=0 WHERE op_id=?";
    char reason[DR_NAME_BYTES];
    const dr_wall_ms now = dr_queue_now(q);
    (void)snprintf(reason, sizeof reason, "%s of operation %lld", what, (long long)op_id);
    DR_TRY(dr_q_run(&q->w, err, suspend, "issi", op_id, dr_or_empty(by), reason, now));
    DR_TRY(dr_q_run(&q->w, err, reopen, "i", op_id));
    return dr_q_run(&q->w, err, audit, "issi", op_id, dr_or_empty(by), reason, now);
}

/* --- facts and marks -------------------------------------------------------------------------- */

static void take_fact(struct queue_statement *st, void *arg)
{
    dr_copy_text(arg, DR_ERR_BYTES, dr_q_text(st, 0));
}

enum dr_code dr_queue_policy_fact(struct dr_queue *q, const char *name,
                                  char value_out[DR_ERR_BYTES], struct dr_err *err)
{
    static const char sql[] = "SELECT value FROM policy_facts WHERE name=?";
    value_out[0] = '\0';
    return dr_q_each(&q->r, take_fact, value_out, err, sql, "s", name);
}

static enum dr_code run_set_fact(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO policy_facts(name, value) VALUES(?1, ?2)"
                              " ON CONFLICT(name) DO UPDATE SET value=?2";
    const char *const *pair = job->arg;
    return dr_q_run(&q->w, err, sql, "ss", pair[0], pair[1]);
}

enum dr_code dr_queue_set_policy_fact(struct dr_queue *q, const char *name, const char *value,
                                      struct dr_err *err)
{
    char stored[DR_ERR_BYTES];
    const char *pair[] = {name, value};
    DR_TRY(dr_queue_policy_fact(q, name, stored, err));
    return strcmp(stored, value) == 0 ? DR_OK : dr_q_commit(q, run_set_fact, (void *)pair, err);
}

/* A file keeps its time of birth when it is written or renamed, and a copy gets a new one. The
 * system call is direct, because tools that fake the clock shift what libc returns. */
static void identify_file(const char *path, char copy[DR_NAME_BYTES])
{
    struct statx status = {};
    const bool is_known = syscall(SYS_statx, AT_FDCWD, path, 0, STATX_BTIME, &status) == 0 &&
                          (status.stx_mask & STATX_BTIME) != 0;
    (void)snprintf(copy, DR_NAME_BYTES, "file %lld.%u",
                   is_known ? (long long)status.stx_btime.tv_sec : 0,
                   is_known ? status.stx_btime.tv_nsec : 0);
}

enum dr_code dr_queue_policy_versions(struct dr_queue *q, struct dr_policy_versions *out,
                                      struct dr_err *err)
{
    static const char version[] = "SELECT max(version) FROM policies";
    static const char imported[] = "SELECT max(id) FROM operations WHERE origin_installation<>''";
    /* A table from a dump has a new number. A standby and pg_upgrade keep it. */
    static const char table[] = "SELECT CAST(CAST(to_regclass(? || '.policies') AS oid) AS bigint)";
    int64_t number = 0;
    DR_TRY(dr_q_int(&q->r, &out->version, 0, err, version, ""));
    DR_TRY(dr_q_int(&q->r, &out->imported_op, 0, err, imported, ""));
    if (dr_queue_is_shared(q)) {
        DR_TRY(dr_q_int(&q->r, &number, 0, err, table, "s", q->schema));
        (void)snprintf(out->copy, sizeof out->copy, "table %lld", (long long)number);
    } else {
        identify_file(q->db_path, out->copy);
    }
    return DR_OK;
}
