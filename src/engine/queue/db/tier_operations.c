/* SPDX-License-Identifier: Apache-2.0 */
/* The operations that have a cold tier, and the items that have come back from it. Reads run on the
 * caller's thread, writes in the committer. */
#include <string.h>

#include "engine/plan/tier.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/tier.h"
#include "engine/request/parse.h"
#include "engine/request/tier.h"

#define HAS_PARTS "EXISTS(SELECT 1 FROM tier_parts p WHERE p.op_id=t.op_id)"

/* ---- reading ---- */

static void take_op(struct queue_statement *st, void *arg)
{
    struct dr_tier_op *op = arg;
    const char *facts = dr_q_text(st, 3);
    op->id = dr_q_number(st, 0);
    op->source_op = dr_q_number(st, 1);
    dr_copy_text(op->place, sizeof op->place, dr_q_text(st, 2));
    op->facts = dr_json_parse_stored(facts, strlen(facts));
    op->changes = dr_q_number(st, 4);
    op->erasures = dr_q_number(st, 5);
    op->has_parts = dr_q_number(st, 6) != 0;
    op->is_deleting = dr_q_number(st, 7) != 0;
    op->is_imported = dr_q_number(st, 8) != 0;
}

enum dr_code dr_queue_tier_op(struct dr_queue *q, int64_t op_id, struct dr_tier_op *out,
                              struct dr_err *err)
{
    static const char sql[] =
        "SELECT op_id, source_op, place, facts, changes, erasures, " HAS_PARTS
        ", EXISTS(SELECT 1 FROM steps s WHERE " QUEUE_LEASED " AND status={leased} AND"
        " s.op_id=t.op_id AND kind={kind_erase} AND is_undo=0), step_id=0"
        " FROM tier_operations t WHERE op_id=?";
    *out = (struct dr_tier_op){};
    return dr_q_each(&q->r, take_op, out, err, sql, "i", op_id);
}

void dr_tier_op_fini(struct dr_tier_op *op)
{
    json_decref(op->facts);
    op->facts = nullptr;
}

enum dr_code dr_queue_next_tier_op(struct dr_queue *q, int64_t after, bool is_only_stale,
                                   int64_t *op_id_out, struct dr_err *err)
{
    static const char stale[] =
        "SELECT op_id FROM tier_operations WHERE changes>0 AND op_id>? ORDER BY op_id LIMIT 1";
    static const char any[] = "SELECT op_id FROM tier_operations t WHERE op_id>? AND"
                              " (changes>0 OR step_id=0 OR " HAS_PARTS ") ORDER BY op_id LIMIT 1";
    return dr_q_int(&q->r, op_id_out, 0, err, is_only_stale ? stale : any, "i", after);
}

enum dr_code dr_queue_tier_erasures(struct dr_queue *q, int64_t *out, struct dr_err *err)
{
    static const char sql[] = "SELECT sum(id) FROM erasures WHERE final_at>0 AND id>?";
    return dr_q_int(&q->r, out, 0, err, sql, "i", (int64_t)0);
}

enum dr_code dr_queue_has_other_undo(struct dr_queue *q, const struct dr_lease *l, bool *has_out,
                                     struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM steps WHERE " QUEUE_STEPS_OF_1 " AND id<>?2 AND kind={kind_erase} AND"
        " (status={undoing} OR (is_undo=1 AND status IN ({leased},{waiting},{unknown}))) LIMIT 1";
    int64_t step_id = 0;
    DR_TRY(dr_q_int(&q->r, &step_id, 0, err, sql, "ii", l->op_id, l->step_id));
    *has_out = step_id != 0;
    return DR_OK;
}

/* ---- what makes files stale ---- */

enum dr_code dr_q_insert_tier(struct dr_queue *q, const struct dr_put *put, int64_t op_id,
                              int64_t step_base, struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO tier_operations(op_id, source_op, step_id, place, facts) VALUES(?,?,?,?,?)";
    const int64_t number = put->tier->step_number;
    const int64_t source_op = put->source_op != 0 ? put->source_op : op_id;
    const int64_t step_id = number > 0 ? step_base + number : 0;
    return dr_q_run(&q->w, err, sql, "iiiss", op_id, source_op, step_id, put->tier->place,
                    put->tier->facts);
}

/* The clean-up updates the files of an operation that is stopped before its last step. */
static enum dr_code mark_stale(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char count[] = "UPDATE tier_operations SET changes=changes+1 WHERE"
                                " op_id=(SELECT source_op FROM tier_operations WHERE op_id=?)";
    static const char arm[] =
        "INSERT INTO cleanups(op_id, step_id, node, store_url, command) SELECT t.op_id, t.step_id,"
        " 'main', o.store_url, '" DR_PLAN_TIER_CLEANUP "' FROM tier_operations t"
        " JOIN operations o ON o.id=t.op_id WHERE t.op_id=?"
        " ON CONFLICT(step_id) DO UPDATE SET is_done=0, tries=0, last_error=''";
    DR_TRY(dr_q_run(&q->w, err, count, "i", op_id));
    return dr_q_run(&q->w, err, arm, "i", op_id);
}

enum dr_code dr_q_note_tier_lease(struct dr_queue *q, const struct dr_lease *l, struct dr_err *err)
{
    const bool moves_rows = l->kind == DR_STEP_ERASE || l->kind == DR_STEP_COPY;
    return l->has_tier && moves_rows ? mark_stale(q, l->op_id, err) : DR_OK;
}

enum dr_code dr_q_outdate_tiers(struct dr_queue *q, struct dr_err *err)
{
    static const char sql[] = "UPDATE tier_operations SET changes=changes+1 WHERE"
                              " op_id IN (SELECT op_id FROM tier_parts)";
    return dr_q_run(&q->w, err, sql, "");
}

/* ---- settling ---- */

enum dr_code dr_q_fit_tier_archive(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char days[] =
        "SELECT CASE WHEN changes>0 OR " HAS_PARTS " THEN 1 ELSE 0 END FROM tier_operations t WHERE"
        " op_id=? AND facts LIKE '%\"keeps_archive\":true%'";
    static const char set[] =
        "UPDATE operations SET archive_days=?2, manifest_ended_at=0,"
        " archive_until=greatest(?5, ?3 + CASE WHEN ended_at>0 THEN ended_at ELSE ?4 END)"
        " WHERE id=?1 AND archive_expired=0 AND archive_days<>?2";
    int64_t is_needed = 0;
    uint64_t changed = 0;
    DR_TRY(dr_q_int(&q->w, &is_needed, -1, err, days, "i", op_id));
    if (is_needed < 0) {
        return DR_OK;
    }
    /* A date that is years ago would look like a wrong clock, and keep the archive. */
    const dr_wall_ms now = dr_queue_now(q);
    const int64_t count = is_needed ? DR_ARCHIVE_DAYS_WITH_TIER : DR_ARCHIVE_DAYS_DEFAULT;
    DR_TRY(dr_q_change(&q->w, &changed, err, set, "iiiii", op_id, count, count * DR_DAY_MS, now,
                       now - DR_DAY_MS));
    return changed > 0 ? dr_q_revise(q, op_id, err) : DR_OK;
}

static enum dr_code run_settle(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE tier_operations SET erasures=?1,"
        " changes=CASE WHEN changes=?2 THEN 0 ELSE changes END WHERE op_id=?3";
    const struct dr_tier_op *seen = job->arg;
    DR_TRY(dr_q_run(&q->w, err, sql, "iii", seen->erasures, seen->is_deleting ? 0 : seen->changes,
                    seen->id));
    return dr_q_fit_tier_archive(q, seen->id, err);
}

enum dr_code dr_queue_tier_settle(struct dr_queue *q, const struct dr_tier_op *seen,
                                  struct dr_err *err)
{
    return dr_q_commit(q, run_settle, (void *)seen, err);
}

struct adoption {
    int64_t op_id;
    const char *facts;
};

/* An imported operation has no step for its tier, so its last one gets the clean-up. */
static enum dr_code run_adopt(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE tier_operations SET facts=?2, step_id=coalesce((SELECT max(id)"
        " FROM steps WHERE " QUEUE_STEPS_OF_1 "), 0) WHERE op_id=?1";
    const struct adoption *a = job->arg;
    DR_TRY(dr_q_run(&q->w, err, sql, "is", a->op_id, a->facts));
    return dr_q_fit_tier_archive(q, a->op_id, err);
}

enum dr_code dr_queue_tier_adopt(struct dr_queue *q, int64_t op_id, const json_t *facts,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *text = dr_json_text(facts);
    return text == nullptr ? dr_fail_text(err)
                           : dr_q_commit(q, run_adopt, &(struct adoption){op_id, text}, err);
}

/* ---- items that are in their table ---- */

static void add_bits(const void *data, size_t bytes, struct dr_str *bits)
{
    while (bits->len < bytes) {
        dr_str_addc(bits, 0);
    }
    for (size_t i = 0; i < bytes; i++) {
        bits->data[i] = (char)(bits->data[i] | ((const char *)data)[i]);
    }
}

static void take_bits(struct queue_statement *st, void *bits)
{
    const struct dr_value column = dr_q_column(st, 0);
    add_bits(column.data, column.len, bits);
}

static enum dr_code read_bits(struct queue_conn *c, const struct dr_tier_returns *r,
                              struct dr_str *bits, struct dr_err *err)
{
    static const char sql[] =
        "SELECT bits FROM tier_returns WHERE op_id=? AND segment=? AND frame=?";
    return dr_q_each(c, take_bits, bits, err, sql, "iii", r->op_id, r->segment, (int64_t)r->frame);
}

/* An undo's own operation has a clean-up already. */
static enum dr_code run_add_returns(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char set[] =
        "INSERT INTO tier_returns(op_id, segment, frame, bits) VALUES(?,?,?,?)"
        " ON CONFLICT(op_id, segment, frame) DO UPDATE SET bits=excluded.bits";
    static const char count[] = "UPDATE tier_operations SET changes=changes+1 WHERE op_id=?";
    const struct dr_tier_returns *r = job->arg;
    DR_AUTO(str) struct dr_str bits = {};
    add_bits(r->bits.data, r->bits.len, &bits);
    DR_TRY(read_bits(&q->w, r, &bits, err));
    DR_TRY(dr_q_run(&q->w, err, set, "iiib", r->op_id, r->segment, (int64_t)r->frame, bits.data,
                    bits.len));
    return r->have_stayed ? mark_stale(q, r->op_id, err)
                          : dr_q_run(&q->w, err, count, "i", r->op_id);
}

enum dr_code dr_queue_tier_add_returns(struct dr_queue *q, const struct dr_tier_returns *r,
                                       struct dr_err *err)
{
    return r->bits.len == 0 ? DR_OK : dr_q_commit(q, run_add_returns, (void *)r, err);
}

enum dr_code dr_queue_tier_has_returns(struct dr_queue *q, int64_t op_id, bool *has_out,
                                       struct dr_err *err)
{
    int64_t found = 0;
    DR_TRY(dr_q_int(&q->r, &found, 0, err, "SELECT 1 FROM tier_returns WHERE op_id=? LIMIT 1", "i",
                    op_id));
    *has_out = found != 0;
    return DR_OK;
}

enum dr_code dr_queue_tier_read_returns(struct dr_queue *q, struct dr_tier_returns *r,
                                        struct dr_err *err)
{
    dr_str_clear(&r->bits);
    return read_bits(&q->r, r, &r->bits, err);
}
