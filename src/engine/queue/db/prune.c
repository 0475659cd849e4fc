/* SPDX-License-Identifier: Apache-2.0 */
/* Removes old operations from the queue. Their totals stay. Writes run in the committer. */
#include "base/fault.h"
#include "engine/queue/db/queue_private.h"

constexpr int IDS_PER_SLICE = 512;
constexpr int OPS_PER_SLICE = 128;
constexpr int STEPS_PER_SLICE = 10000;

/* Ended, old, nothing left to clean up, and no archive that could still bring data back. An erase
 * step that has begun may have erased more than it has counted, and a runner's step may have put
 * its keys into the archive. */
/* An atomic operation that was stopped half way still holds what it has begun. A rollback must know
 * an archive's restores, and what ran after its items came back (later.h), so those stay too.
 * So does an operation of which expiry has still to remove something from a bucket. An erasure
 * that is not verified stays until it is settled or repeated, because its report names the cause.
 */
#define RETAIN_DUE                                                                                 \
    "ended_at>0 AND ended_at<?1 AND (archive_days=0 OR archive_expired=1 OR "                      \
    "(items_done+items_conflict+items_misfit+items_damaged=0 AND "                                 \
    "(manifest_ended_at IS NULL OR NOT EXISTS(SELECT 1 FROM steps s WHERE s.id>=first_step AND "   \
    "s.id<first_step+operations.steps AND s.kind IN ({kind_erase},{kind_copy})"                    \
    " AND s.lease_token>0))))"                                                                     \
    " AND NOT EXISTS(SELECT 1 FROM operations p WHERE p.id=operations.parent_id)"                  \
    " AND NOT EXISTS(SELECT 1 FROM erasures e WHERE e.op_id=operations.id AND (e.closed_at=0 OR"   \
    " (e.verdict={unverified} AND e.covered_by=0)))"                                               \
    " AND (atomic=1 OR is_rolling_back=1 OR ended_at<coalesce((SELECT min(r.started_at) FROM"      \
    " (SELECT op_id, started_at FROM rollbacks UNION ALL SELECT source_op, started_at FROM"        \
    " operations WHERE source_op>0 AND started_at>0) r JOIN operations a ON a.id=r.op_id WHERE"    \
    " a.archive_days>0 AND a.archive_expired=0 AND a.items_done>0), ended_at+1))"                  \
    " AND NOT (archive_url<>'' AND (archive_expired=1 OR (archive_days=0 AND is_rolling_back=0"    \
    " AND wish<>{wish_stop})))"                                                                    \
    " AND NOT (atomic=1 AND wish={wish_stop} AND started_at>0)"                                    \
    " AND NOT EXISTS(SELECT 1 FROM cleanups c WHERE c.op_id=operations.id AND c.is_done=0)"

struct retain_work {
    dr_wall_ms before;
    int64_t first, last; /* the ids to look at */
    /* What the slice has done: */
    uint64_t steps;
    struct dr_id_list removed;
    int64_t next; /* the first id that it has not looked at */
    bool is_end;
};

/* An operation goes in one transaction, all but its steps, whose range is noted. So nobody can run
 * or roll back half an operation, and a crash in the middle only leaves a note to go on with. */
static enum dr_code forget_operations(struct dr_queue *q, const struct dr_id_list *ids,
                                      struct dr_err *err)
{
    static const char note[] = "INSERT INTO removals SELECT id, first_step, first_step + steps FROM"
                               " operations WHERE id IN {list_1}";
    static const char *const statements[] = {
        "DELETE FROM stages WHERE op_id IN {list_1}",
        "DELETE FROM lanes WHERE op_id IN {list_1}",
        "DELETE FROM notes WHERE op_id IN {list_1}",
        "DELETE FROM scans WHERE op_id IN {list_1}",
        "DELETE FROM cleanups WHERE op_id IN {list_1}",
        "DELETE FROM texts WHERE op_id IN {list_1}",
        "DELETE FROM slices WHERE op_id IN {list_1}",
        "DELETE FROM left_out WHERE op_id IN {list_1}",
        "DELETE FROM tier_returns WHERE op_id IN {list_1}",
        ("DELETE FROM tier_operations WHERE op_id IN {list_1} AND step_id>0 AND"
         " NOT EXISTS(SELECT 1 FROM tier_parts p WHERE p.op_id=tier_operations.op_id)"),
        "DELETE FROM operations WHERE id IN {list_1}",
    };
    DR_AUTO(free) char *list = dr_id_list_json(ids);
    DR_TRY(dr_q_prune_summaries(q, ids, err));
    DR_TRY(dr_q_run(&q->w, err, note, "s", list));
    for (size_t i = 0; i < sizeof statements / sizeof statements[0]; i++) {
        DR_TRY(dr_q_run(&q->w, err, statements[i], "s", list));
    }
    for (uint32_t i = 0; i < ids->count; i++) {
        DR_TRY(dr_q_drop_lists(q, ids->id[i], err));
        DR_TRY(dr_q_audit(q, ids->id[i], "retention", "removed from the queue", err));
    }
    dr_fault_point("queue.prune.uncommitted");
    return DR_OK;
}

struct removal {
    int64_t op_id, first, upto; /* of its steps */
};

static void fill_removal(struct queue_statement *st, void *row)
{
    *(struct removal *)row =
        (struct removal){dr_q_number(st, 0), dr_q_number(st, 1), dr_q_number(st, 2)};
}

/* Removes one slice of the steps that are noted. Sets *has_out to whether any were. */
static enum dr_code forget_steps(struct dr_queue *q, struct retain_work *w, bool *has_out,
                                 struct dr_err *err)
{
    static const char find[] = "SELECT op_id, first_id, upto_id FROM removals LIMIT ?";
    static const char steps[] = "DELETE FROM steps WHERE id>=? AND id<?";
    static const char next[] = "UPDATE removals SET first_id=? WHERE op_id=?";
    static const char done[] = "DELETE FROM removals WHERE first_id>=upto_id";
    struct removal noted[OPS_PER_SLICE];
    uint32_t count = 0;
    const struct queue_page page = {fill_removal, noted, sizeof *noted, OPS_PER_SLICE, &count};
    DR_TRY(dr_q_page(&q->w, page, err, find, "i", (int64_t)OPS_PER_SLICE));
    *has_out = count > 0;
    int64_t room = STEPS_PER_SLICE;
    for (uint32_t i = 0; i < count && room > 0; i++) {
        const struct removal *r = &noted[i];
        const int64_t upto = r->upto - r->first > room ? r->first + room : r->upto;
        DR_TRY(dr_q_change(&q->w, &w->steps, err, steps, "ii", r->first, upto));
        DR_TRY(dr_q_run(&q->w, err, next, "ii", upto, r->op_id));
        room -= upto - r->first;
    }
    return *has_out ? dr_q_run(&q->w, err, done, "") : DR_OK;
}

/* Looks at a few hundred ids. An operation that has changed something waits for its summary, which
 * has its totals. */
static enum dr_code choose_operations(struct dr_queue *q, struct retain_work *w, struct dr_err *err)
{
    static const char lowest[] = "SELECT min(id) FROM operations WHERE id BETWEEN ? AND ?";
    static const char due[] =
        "SELECT id FROM operations WHERE id BETWEEN ?2 AND ?3 AND " RETAIN_DUE
        " AND (items_done=0 OR NOT (" QUEUE_UNSUMMARIZED ")) ORDER BY id LIMIT ?4";
    int64_t first = 0;
    DR_TRY(dr_q_int(&q->w, &first, 0, err, lowest, "ii", w->first, w->last));
    w->is_end = first == 0;
    if (w->is_end) {
        return DR_OK;
    }
    const int64_t last = w->last - first < IDS_PER_SLICE ? w->last : first + IDS_PER_SLICE;
    DR_TRY(dr_q_each(&q->w, dr_q_take_into_list, &w->removed, err, due, "iiii", w->before, first,
                     last, (int64_t)OPS_PER_SLICE));
    w->next = last + 1;
    if (w->removed.count == OPS_PER_SLICE) {
        w->next = w->removed.id[OPS_PER_SLICE - 1] + 1;
    }
    return DR_OK;
}

static enum dr_code run_retain(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct retain_work *w = job->arg;
    bool has_noted = false;
    w->removed.count = 0;
    w->steps = 0;
    w->next = w->first;
    w->is_end = false;
    DR_TRY(forget_steps(q, w, &has_noted, err));
    if (has_noted) {
        return DR_OK;
    }
    DR_TRY(choose_operations(q, w, err));
    return w->removed.count > 0 ? forget_operations(q, &w->removed, err) : DR_OK;
}

static bool has_room(const struct dr_retention *r)
{
    return r->ops_max == 0 || r->ops < r->ops_max;
}

/* Goes through the ids from `first` to `last` once, and adds what it has removed to *r. */
static enum dr_code prune_range(struct dr_queue *q, int64_t first, int64_t last,
                                struct dr_retention *r, struct dr_err *err)
{
    struct retain_work w = {.before = r->before, .first = first, .last = last};
    while (!w.is_end) {
        DR_TRY(dr_q_commit(q, run_retain, &w, err));
        r->ops += w.removed.count;
        r->steps += w.steps;
        w.first = w.next;
        if (!has_room(r)) { /* only the steps of those are left */
            w.last = 0;
        }
    }
    return DR_OK;
}

static void take_counts(struct queue_statement *st, void *retention)
{
    struct dr_retention *r = retention;
    r->ops = (uint64_t)dr_q_number(st, 0);
    r->steps = (uint64_t)dr_q_number(st, 1);
}

enum dr_code dr_queue_retain(struct dr_queue *q, struct dr_retention *r, struct dr_err *err)
{
    static const char count[] = "SELECT count(*), sum(steps) FROM operations WHERE " RETAIN_DUE;
    static const char newest[] = "SELECT max(id+0) FROM operations WHERE ended_at>0 AND ended_at<?";
    int64_t last = 0;
    r->ops = 0;
    r->steps = 0;
    if (r->is_dry_run) {
        return dr_q_each(&q->r, take_counts, r, err, count, "i", r->before);
    }
    DR_TRY(dr_q_int(&q->r, &last, 0, err, newest, "i", r->before));
    /* Children are due once their parent is gone, so they take another pass. */
    uint64_t ops_before = 0;
    do {
        ops_before = r->ops;
        DR_TRY(prune_range(q, 0, last, r, err));
    } while (r->ops > ops_before && has_room(r));
    return DR_OK;
}

enum dr_code dr_queue_forget_op(struct dr_queue *q, int64_t op_id, bool is_dry_run, bool *would_out,
                                struct dr_err *err)
{
    static const char due[] = "SELECT count(*) FROM operations WHERE " RETAIN_DUE " AND id=?2";
    struct dr_retention any_age = {.before = INT64_MAX};
    int64_t count = 0;
    *would_out = false;
    DR_TRY(dr_q_int(&q->r, &count, 0, err, due, "ii", any_age.before, op_id));
    if (count > 0 && !is_dry_run) {
        DR_TRY(prune_range(q, op_id, op_id, &any_age, err));
        count = (int64_t)any_age.ops;
    }
    *would_out = count > 0;
    return DR_OK;
}
