/* SPDX-License-Identifier: Apache-2.0 */
/* Stores, reads and closes the records of erasures. Until a record closes, its state follows from
 * its operation. Any thread. */
#include "engine/queue/erasures.h"

#include <inttypes.h>

#include "engine/queue/db/queue_private.h"

constexpr int PAGE_RECORDS = 64;
enum { ENDED_DONE, ENDED_ROLLED_BACK, ENDED_STOPPED }; /* erasures.rolled_back */

#define ERASURE_COLUMNS                                                                            \
    "id, op_id, people, received_at, due_at, started_at, done_at, final_at, rolled_back,"          \
    " closed_at, traced, must_verify, verdict, covered_by"
/* The operation ?1 and its children. */
#define FAMILY_OF_1                                                                                \
    "(SELECT id FROM operations WHERE id=?1 UNION ALL SELECT id FROM operations WHERE"             \
    " parent_id>0 AND parent_id=?1)"

/* ---- reading ---- */

struct page {
    struct dr_erasure at[PAGE_RECORDS];
    size_t count;
};

static void take_record(struct queue_statement *st, void *arg)
{
    struct page *page = arg;
    page->at[page->count++] = (struct dr_erasure){
        .id = dr_q_number(st, 0),
        .op_id = dr_q_number(st, 1),
        .people = (uint64_t)dr_q_number(st, 2),
        .received_at = dr_q_number(st, 3),
        .due_at = dr_q_number(st, 4),
        .started_at = dr_q_number(st, 5),
        .done_at = dr_q_number(st, 6),
        .final_at = dr_q_number(st, 7),
        .is_closing = dr_q_number(st, 7) != 0,
        .state = dr_q_number(st, 8) == ENDED_ROLLED_BACK ? DR_ERASURE_ROLLED_BACK
                 : dr_q_number(st, 8) == ENDED_STOPPED   ? DR_ERASURE_GIVEN_UP
                 : dr_q_number(st, 9) != 0               ? DR_ERASURE_FINAL
                                                         : DR_ERASURE_DONE,
        .is_closed = dr_q_number(st, 9) != 0,
        .is_traced = dr_q_number(st, 10) != 0,
        .must_verify = dr_q_number(st, 11) != 0,
        .verdict = (enum dr_erasure_verdict)dr_q_number(st, 12),
        .covered_by = dr_q_number(st, 13),
    };
}

static enum dr_code follow_operation(struct dr_queue *q, struct dr_erasure *e, struct dr_err *err)
{
    struct dr_op op;
    if (e->is_closing) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(q, e->op_id, &op, err));
    e->state = op.status == DR_O_DONE          ? DR_ERASURE_DONE
               : op.status == DR_O_ROLLED_BACK ? DR_ERASURE_ROLLED_BACK
                                               : DR_ERASURE_OPEN;
    e->started_at = op.started_at;
    e->done_at = e->state == DR_ERASURE_DONE ? op.ended_at : 0;
    if (e->state != DR_ERASURE_OPEN) {
        e->final_at = op.archive_until > op.ended_at ? op.archive_until : op.ended_at;
    }
    return DR_OK;
}

static enum dr_code read_record(struct dr_queue *q, int64_t op_id, struct dr_erasure *out,
                                struct dr_err *err)
{
    static const char sql[] =
        "SELECT " ERASURE_COLUMNS " FROM erasures WHERE op_id=? AND op_id>0 LIMIT 1";
    struct page page = {};
    DR_TRY(dr_q_each(&q->r, take_record, &page, err, sql, "i", op_id));
    *out = page.at[0];
    if (page.count == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "operation %" PRId64 " is not an erasure; drover subject list shows them",
                       op_id);
    }
    return follow_operation(q, out, err);
}

/* The later erasure is asked each time, so its rollback or a restore from it needs no write here.
 */
static enum dr_code follow_cover(struct dr_queue *q, struct dr_erasure *e, struct dr_err *err)
{
    struct dr_erasure later;
    struct dr_err why = {};
    if (e->covered_by == 0) {
        return DR_OK;
    }
    const enum dr_code rc = read_record(q, e->covered_by, &later, &why);
    if (rc != DR_OK && rc != DR_NOT_FOUND) {
        return dr_fail_as(err, rc, &why);
    }
    if (rc == DR_NOT_FOUND || later.verdict != DR_ERASURE_VERIFIED ||
        (later.state != DR_ERASURE_DONE && later.state != DR_ERASURE_FINAL)) {
        e->covered_by = 0;
    }
    return DR_OK;
}

enum dr_code dr_queue_erasure(struct dr_queue *q, int64_t op_id, struct dr_erasure *out,
                              struct dr_err *err)
{
    DR_TRY(read_record(q, op_id, out, err));
    return follow_cover(q, out, err);
}

enum dr_code dr_queue_has_erasures(struct dr_queue *q, bool *has_out, struct dr_err *err)
{
    int64_t found = 0;
    const enum dr_code rc = dr_q_int(&q->r, &found, 0, err, "SELECT 1 FROM erasures LIMIT 1", "");
    *has_out = found != 0;
    return rc;
}

static enum dr_code visit_records(struct dr_queue *q, const char *sql, dr_wall_ms since,
                                  dr_erasure_visit visit, void *arg, struct dr_err *err)
{
    struct page page = {.count = PAGE_RECORDS};
    for (int64_t before = INT64_MAX; page.count == PAGE_RECORDS;) {
        page.count = 0;
        DR_TRY(dr_q_each(&q->r, take_record, &page, err, sql, "iii", before, since,
                         (int64_t)PAGE_RECORDS));
        for (size_t i = 0; i < page.count; i++) {
            before = page.at[i].id;
            DR_TRY(follow_operation(q, &page.at[i], err));
            DR_TRY(follow_cover(q, &page.at[i], err));
            DR_TRY(visit(arg, &page.at[i], err));
        }
    }
    return DR_OK;
}

enum dr_code dr_queue_each_erasure(struct dr_queue *q, dr_wall_ms since, dr_erasure_visit visit,
                                   void *arg, struct dr_err *err)
{
    static const char sql[] = "SELECT " ERASURE_COLUMNS " FROM erasures WHERE id<?1 AND"
                              " (closed_at=0 OR closed_at>=?2) ORDER BY id DESC LIMIT ?3";
    static const char unclosed[] = "SELECT " ERASURE_COLUMNS " FROM erasures WHERE id<?1 AND"
                                   " closed_at=0 AND ?2>0 ORDER BY id DESC LIMIT ?3";
    const char *chosen = since == INT64_MAX ? unclosed : sql;
    return visit_records(q, chosen, since, visit, arg, err);
}

enum dr_code dr_queue_each_unsettled_erasure(struct dr_queue *q, dr_erasure_visit visit, void *arg,
                                             struct dr_err *err)
{
    static const char sql[] =
        "SELECT " ERASURE_COLUMNS " FROM erasures WHERE id<?1 AND ?2=0 AND (closed_at=0 OR"
        " has_held=1 OR verdict={unverified} OR traced+rolled_back=0) ORDER BY id DESC LIMIT ?3";
    return visit_records(q, sql, 0, visit, arg, err);
}

enum dr_code dr_queue_each_final_erasure(struct dr_queue *q, dr_wall_ms since,
                                         dr_erasure_visit visit, void *arg, struct dr_err *err)
{
    static const char sql[] =
        "SELECT " ERASURE_COLUMNS " FROM erasures WHERE id+0<?1 AND closed_at>0"
        " AND closed_at>=?2 AND op_id>0 AND rolled_back=0 ORDER BY id+0 DESC LIMIT ?3";
    return visit_records(q, sql, since, visit, arg, err);
}

enum dr_code dr_queue_next_of_family(struct dr_queue *q, int64_t op_id, int64_t after,
                                     int64_t *id_out, struct dr_err *err)
{
    static const char sql[] = "SELECT min(id) FROM operations WHERE id>?2 AND id IN " FAMILY_OF_1;
    return dr_q_int(&q->r, id_out, 0, err, sql, "ii", op_id, after);
}

/* ---- hashes ---- */

static void take_key(struct queue_statement *st, void *arg)
{
    dr_copy_text(arg, DR_HASH_KEY_BYTES, dr_q_text(st, 0));
}

static enum dr_code run_make_key(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO erasure_keys(hash_key) SELECT ?1 WHERE NOT EXISTS(SELECT 1 FROM erasure_keys)";
    return dr_q_run(&q->w, err, sql, "s", (const char *)job->arg);
}

enum dr_code dr_queue_hash_key(struct dr_queue *q, bool may_make, char key_out[DR_HASH_KEY_BYTES],
                               struct dr_err *err)
{
    static const char sql[] = "SELECT hash_key FROM erasure_keys ORDER BY id LIMIT 1";
    key_out[0] = '\0';
    DR_TRY(dr_q_each(&q->r, take_key, key_out, err, sql, ""));
    if (key_out[0] != '\0' || !may_make) {
        return DR_OK;
    }
    DR_TRY(dr_q_commit(q, run_make_key, dr_hash_key_make(key_out), err));
    return dr_q_each(&q->r, take_key, key_out, err, sql, "");
}

void dr_erasure_draft_fini(struct dr_erasure_draft *d)
{
    dr_free(d->places);
    dr_free(d->hashes);
    *d = (struct dr_erasure_draft){};
}

static void take_hashes(struct queue_statement *st, void *arg)
{
    struct dr_erasure_draft *d = arg;
    take_key(st, d->key);
    d->places = dr_strdup(dr_q_text(st, 1));
    d->hashes = dr_strdup(dr_q_text(st, 2));
}

enum dr_code dr_queue_erasure_hashes(struct dr_queue *q, int64_t id, struct dr_erasure_draft *out,
                                     struct dr_err *err)
{
    static const char sql[] = "SELECT hash_key, places_json, hashes_json FROM erasures WHERE id=?";
    *out = (struct dr_erasure_draft){};
    DR_TRY(dr_q_each(&q->r, take_hashes, out, err, sql, "i", id));
    return out->places == nullptr || out->hashes == nullptr
               ? dr_fail(err, DR_CORRUPT, "the record of erasure %lld is missing or damaged",
                         (long long)id)
               : DR_OK;
}

struct scan {
    dr_hashes_take take;
    void *arg;
    int64_t last_id;
};

static void take_scanned(struct queue_statement *st, void *arg)
{
    struct scan *s = arg;
    s->last_id = dr_q_number(st, 0);
    s->take(s->arg, s->last_id, dr_q_text(st, 1), dr_q_text(st, 2));
}

enum dr_code dr_queue_scan_hashes(struct dr_queue *q, dr_hashes_take take, void *arg,
                                  struct dr_err *err)
{
    static const char sql[] =
        "SELECT id, hash_key, hashes_json FROM erasures WHERE id>?1 ORDER BY id LIMIT ?2";
    struct scan s = {take, arg, 0};
    for (int64_t after = -1; after < s.last_id;) {
        after = s.last_id;
        DR_TRY(dr_q_each(&q->r, take_scanned, &s, err, sql, "ii", after, (int64_t)PAGE_RECORDS));
    }
    return DR_OK;
}

struct trace_work {
    int64_t id;
    const char *before, *hashes;
    bool is_complete;
};

static enum dr_code run_trace(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE erasures SET hashes_json=?, traced=? WHERE id=? AND hashes_json=?";
    const struct trace_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "siis", w->hashes, (int64_t)w->is_complete, w->id, w->before);
}

enum dr_code dr_queue_trace_erasure(struct dr_queue *q, int64_t id, const char *before,
                                    const char *hashes, bool is_complete, struct dr_err *err)
{
    return dr_q_commit(q, run_trace, &(struct trace_work){id, before, hashes, is_complete}, err);
}

/* ---- storing ---- */

enum dr_code dr_q_insert_erasure(struct dr_queue *q, const struct dr_erasure_draft *d,
                                 int64_t op_id, struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO erasures(op_id, people, received_at, due_at, started_at, done_at, final_at,"
        " closed_at, hash_key, places_json, hashes_json, must_verify)"
        " VALUES(?1,?2,?3,?4,?5,?5,?6,?7,?8,?9,?10,?11)";
    const struct dr_erasure *e = &d->record;
    DR_JSON_EACH (earlier, d->covers) {
        DR_TRY(dr_q_run(&q->w, err, "UPDATE erasures SET covered_by=? WHERE op_id=?", "ii", op_id,
                        (int64_t)json_integer_value(earlier)));
    }
    return dr_q_run(&q->w, err, sql, "iiiiiiisssi", op_id, (int64_t)e->people, e->received_at,
                    e->due_at, e->done_at, e->final_at, e->final_at, d->key, d->places, d->hashes,
                    (int64_t)e->must_verify);
}

struct import_work {
    const struct dr_erasure_draft *draft;
    int64_t known;
};

static enum dr_code run_import(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "SELECT count(*) FROM erasures WHERE received_at=?1 AND hash_key=?2"
                              " AND (hashes_json=?3 OR rolled_back=1 OR final_at=0 OR done_at=?4)";
    struct import_work *w = job->arg;
    const struct dr_erasure_draft *d = w->draft;
    DR_TRY(dr_q_int(&q->w, &w->known, 0, err, sql, "issi", d->record.received_at, d->key, d->hashes,
                    d->record.done_at));
    if (w->known != 0) {
        return DR_OK;
    }
    DR_TRY(dr_q_insert_erasure(q, d, 0, err));
    return dr_q_outdate_tiers(q, err);
}

enum dr_code dr_queue_import_erasure(struct dr_queue *q, const struct dr_erasure_draft *d,
                                     bool *is_new_out, struct dr_err *err)
{
    struct import_work w = {.draft = d};
    const enum dr_code rc = dr_q_commit(q, run_import, &w, err);
    *is_new_out = w.known == 0;
    return rc;
}

/* ---- verdicts ---- */

struct verdict_work {
    int64_t op_id;
    enum dr_erasure_verdict verdict;
    const char *by, *line;
};

static enum dr_code run_judge(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE erasures SET verdict=?, covered_by=0 WHERE op_id=?";
    const struct verdict_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "ii", (int64_t)w->verdict, w->op_id);
}

enum dr_code dr_queue_judge_erasure(struct dr_queue *q, int64_t op_id, bool is_verified,
                                    struct dr_err *err)
{
    struct verdict_work w = {.op_id = op_id,
                             .verdict = is_verified ? DR_ERASURE_VERIFIED : DR_ERASURE_UNVERIFIED};
    return dr_q_commit(q, run_judge, &w, err);
}

static enum dr_code run_doubt(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE erasures SET verdict=? WHERE op_id=? AND verdict<>?";
    return dr_q_run(&q->w, err, sql, "iii", (int64_t)DR_ERASURE_UNVERIFIED,
                    *(const int64_t *)job->arg, (int64_t)DR_ERASURE_SETTLED);
}

enum dr_code dr_queue_doubt_erasure(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    return dr_q_commit(q, run_doubt, &op_id, err);
}

static enum dr_code run_settle(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct verdict_work *w = job->arg;
    DR_TRY(run_judge(q, job, err));
    return dr_q_audit(q, w->op_id, w->by, w->line, err);
}

enum dr_code dr_queue_settle_erasure(struct dr_queue *q, int64_t op_id, const char *by,
                                     const char *line, struct dr_err *err)
{
    return dr_q_commit(q, run_settle, &(struct verdict_work){op_id, DR_ERASURE_SETTLED, by, line},
                       err);
}

/* ---- closing ---- */

struct close_work {
    int64_t op_id;
    const char *by;
};

static enum dr_code check_closing(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    static const char busy[] = "SELECT min(id) FROM operations WHERE ended_at=0 AND"
                               " (id IN " FAMILY_OF_1 " OR source_op IN " FAMILY_OF_1 ")";
    int64_t other = 0;
    if (!dr_op_status_is_final(op->status)) {
        return dr_fail(err, DR_REFUSED, "erasure %" PRId64 " is %s, so it cannot become final",
                       op->id, dr_op_status_name(op->status));
    }
    DR_TRY(dr_q_int(&q->w, &other, 0, err, busy, "i", op->id));
    return other == 0 ? DR_OK
                      : dr_fail(err, DR_REFUSED,
                                "erasure %" PRId64 " cannot become final before operation %" PRId64
                                " has ended, which needs its archives",
                                op->id, other);
}

static enum dr_code expire_family(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char *const statements[] = {
        "UPDATE operations SET archive_expired=1, plan_hash=0, wish_reason='', waiting=''"
        " WHERE id IN " FAMILY_OF_1,
        "UPDATE steps SET cursor=NULL, last_error='' WHERE id IN (SELECT s.id FROM operations o"
        " JOIN {steps_of_o} WHERE o.id "
        "IN " FAMILY_OF_1 ")",
        "UPDATE rollbacks SET reason='', first_error='' WHERE op_id IN " FAMILY_OF_1,
        "DELETE FROM notes WHERE op_id IN " FAMILY_OF_1,
        "DELETE FROM slices WHERE op_id IN " FAMILY_OF_1,
    };
    static const char next[] = "SELECT min(id) FROM operations WHERE id>?2 AND id IN " FAMILY_OF_1;
    for (size_t i = 0; i < sizeof statements / sizeof statements[0]; i++) {
        DR_TRY(dr_q_run(&q->w, err, statements[i], "i", op_id));
    }
    for (int64_t id = op_id; id != 0;) {
        DR_TRY(dr_q_drop_lists(q, id, err));
        DR_TRY(dr_q_revise_texts(q, id, err));
        DR_TRY(dr_q_int(&q->w, &id, 0, err, next, "ii", op_id, id));
    }
    return DR_OK;
}

static enum dr_code run_begin_closing(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE erasures SET started_at=?2, done_at=?3, final_at=?4, rolled_back=?5,"
        " hashes_json=CASE WHEN ?5=1 THEN '{}' ELSE hashes_json END WHERE op_id=?1 AND final_at=0";
    const struct close_work *w = job->arg;
    uint64_t changed = 0;
    struct dr_op op;
    DR_TRY(dr_q_read_op(&q->w, w->op_id, &op, err));
    DR_TRY(check_closing(q, &op, err));
    const bool is_done = op.status == DR_O_DONE;
    const int64_t ending = is_done                     ? ENDED_DONE
                           : op.status == DR_O_STOPPED ? ENDED_STOPPED
                                                       : ENDED_ROLLED_BACK;
    DR_TRY(dr_q_change(&q->w, &changed, err, sql, "iiiii", op.id, op.started_at,
                       ending == ENDED_ROLLED_BACK ? 0 : op.ended_at, dr_queue_now(q), ending));
    if (changed == 0) {
        return DR_OK;
    }
    DR_TRY(expire_family(q, op.id, err));
    return dr_q_audit(q, op.id, w->by, is_done ? "ended the undo period" : "archive expired", err);
}

enum dr_code dr_queue_begin_closing(struct dr_queue *q, int64_t op_id, const char *by,
                                    struct dr_err *err)
{
    return dr_q_commit(q, run_begin_closing, &(struct close_work){op_id, by}, err);
}

static enum dr_code run_end_closing(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE erasures SET closed_at=?1, final_at=?1, has_held=CASE WHEN EXISTS(SELECT 1 FROM "
        "audit"
        " WHERE op_id=?2 AND event='held_items') THEN 1 ELSE 0 END WHERE op_id=?2 AND closed_at=0";
    return dr_q_run(&q->w, err, sql, "ii", dr_queue_now(q), *(const int64_t *)job->arg);
}

enum dr_code dr_queue_end_closing(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    return dr_q_commit(q, run_end_closing, &op_id, err);
}

/* ---- what an undo leaves out ---- */

struct left_out_work {
    int64_t op_id, step_id, items;
};

static enum dr_code run_left_out(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char step[] = "INSERT INTO left_out(op_id, step_id, items) VALUES(?1,?2,?3)"
                               " ON CONFLICT(op_id, step_id) DO UPDATE SET items=?3";
    static const char sum[] = "UPDATE operations SET items_left_out=(SELECT sum(items) FROM"
                              " left_out WHERE op_id=?1) WHERE id=?1";
    const struct left_out_work *w = job->arg;
    DR_TRY(dr_q_run(&q->w, err, step, "iii", w->op_id, w->step_id, w->items));
    return dr_q_run(&q->w, err, sum, "i", w->op_id);
}

enum dr_code dr_queue_note_left_out(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                    uint64_t items, struct dr_err *err)
{
    static const char sql[] = "SELECT items FROM left_out WHERE op_id=? AND step_id=?";
    struct left_out_work w = {op_id, step_id, (int64_t)items};
    int64_t before = 0;
    DR_TRY(dr_q_int(&q->r, &before, 0, err, sql, "ii", op_id, step_id));
    return before == w.items ? DR_OK : dr_q_commit(q, run_left_out, &w, err);
}

enum dr_code dr_queue_next_to_scrub(struct dr_queue *q, int64_t after, int64_t erasures,
                                    int64_t *op_id_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT min(id) FROM operations WHERE id>? AND scrubbed_for<>? AND archive_expired=0 AND"
        " archive_until<>0 AND ended_at<>0 AND created_at<=(SELECT max(final_at) FROM erasures)";
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "ii", after, erasures);
}

struct scrubbed {
    int64_t op_id, erasures;
};

static enum dr_code run_note_scrubbed(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct scrubbed *w = job->arg;
    job->is_quiet = true;
    return dr_q_run(&q->w, err, "UPDATE operations SET scrubbed_for=? WHERE id=?", "ii",
                    w->erasures, w->op_id);
}

enum dr_code dr_queue_note_scrubbed(struct dr_queue *q, int64_t op_id, int64_t erasures,
                                    struct dr_err *err)
{
    return dr_q_commit(q, run_note_scrubbed, &(struct scrubbed){op_id, erasures}, err);
}
