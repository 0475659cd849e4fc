/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the names of erased people out of the texts of other operations. Any thread. */
#include "engine/queue/db/queue_private.h"
#include "engine/queue/erasures.h"

enum dr_code dr_queue_next_to_redact(struct dr_queue *q, int64_t after, int64_t *op_id_out,
                                     struct dr_err *err)
{
#define TO_REDACT                                                                                  \
    " FROM operations WHERE atomic=0 AND (archive_expired=1 OR (archive_days=0 AND"                \
    " wish<>{wish_stop})) AND ended_at<>0 AND greatest(redacted_at+1, created_at)<="               \
    "(SELECT max(closed_at) FROM erasures WHERE rolled_back=0)"
    /* The first call usually finds nothing, which the index operations_to_redact shows at once. */
    static const char first[] = "SELECT min(id+0)" TO_REDACT " AND ?=0";
    static const char next[] = "SELECT min(id)" TO_REDACT " AND id>?";
#undef TO_REDACT
    const char *sql = after == 0 ? first : next;
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "i", after);
}

struct reading {
    void (*take)(void *arg, const char *text);
    void *arg;
};

static void take_text(struct queue_statement *st, void *arg)
{
    const struct reading *r = arg;
    r->take(r->arg, dr_q_text(st, 0));
}

enum dr_code dr_queue_quoting_texts(struct dr_queue *q, int64_t op_id,
                                    void (*take)(void *arg, const char *text), void *arg,
                                    struct dr_err *err)
{
    static const char *const statements[] = {
        "SELECT request_json || ' ' || coalesce(summary_json, '') FROM texts WHERE op_id=?",
        "SELECT target || ' ' || wish_reason || ' ' || coalesce(idempotency_key, '') FROM"
        " operations WHERE id=?",
        "SELECT title || ' ' || last_error FROM steps WHERE " QUEUE_STEPS_OF_1,
        "SELECT reason || ' ' || first_error FROM rollbacks WHERE op_id=?",
        "SELECT text FROM notes WHERE op_id=?",
        "SELECT what FROM audit WHERE op_id=?",
    };
    for (size_t i = 0; i < sizeof statements / sizeof statements[0]; i++) {
        DR_TRY(dr_q_each(&q->r, take_text, &(struct reading){take, arg}, err, statements[i], "i",
                         op_id));
    }
    return DR_OK;
}

struct redact_work {
    int64_t op_id;
    const json_t *words;
    dr_wall_ms at;
};

#define REDACTED(column) column "=replace(" column ", ?2, '" DR_ERASED_TEXT "')"

static enum dr_code replace_word(struct dr_queue *q, int64_t op_id, const char *word,
                                 struct dr_err *err)
{
    /* clang-format off */
    static const char *const statements[] = {
        "UPDATE texts SET " REDACTED("request_json") ", " REDACTED("summary_json") " WHERE op_id=?1",
        "UPDATE operations SET " REDACTED("target") ", " REDACTED("operation_group") ", "
        REDACTED("wish_reason") ", idempotency_key=CASE WHEN instr(idempotency_key, ?2)=0 THEN"
        " idempotency_key END, plan_hash=0 WHERE id=?1",
        "UPDATE steps SET " REDACTED("query") ", " REDACTED("rollback_query") ", "
        REDACTED("title") ", " REDACTED("last_error") " WHERE " QUEUE_STEPS_OF_1,
        "UPDATE rollbacks SET " REDACTED("reason") ", " REDACTED("first_error") " WHERE op_id=?1",
        "UPDATE audit SET " REDACTED("what") " WHERE op_id=?1",
        "DELETE FROM notes WHERE op_id=?1 AND instr(text, ?2)>0",
    };
    /* clang-format on */
    for (size_t i = 0; i < sizeof statements / sizeof statements[0]; i++) {
        DR_TRY(dr_q_run(&q->w, err, statements[i], "is", op_id, word));
    }
    return DR_OK;
}

static enum dr_code run_redact(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char cursors[] =
        "UPDATE steps SET cursor=NULL WHERE " QUEUE_STEPS_OF_1 " AND cursor IS NOT NULL";
    static const char done[] = "UPDATE operations SET redacted_at=? WHERE id=?";
    const struct redact_work *w = job->arg;
    DR_TRY(dr_q_run(&q->w, err, cursors, "i", w->op_id));
    DR_JSON_MEMBERS (word, unused, w->words) {
        DR_TRY(replace_word(q, w->op_id, word, err));
    }
    if (json_object_size(w->words) > 0) {
        DR_TRY(dr_q_revise_texts(q, w->op_id, err));
    }
    return dr_q_run(&q->w, err, done, "ii", w->at, w->op_id);
}

enum dr_code dr_queue_redact(struct dr_queue *q, int64_t op_id, const json_t *words, dr_wall_ms at,
                             struct dr_err *err)
{
    return dr_q_commit(q, run_redact, &(struct redact_work){op_id, words, at}, err);
}
