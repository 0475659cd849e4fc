/* SPDX-License-Identifier: Apache-2.0 */
/* Sentences that steps leave for their operation's report. Any thread. */
#include "engine/queue/db/queue_private.h"

#include <string.h>

#include "engine/queue/decisions.h"

/* As stored in notes.code. */
static const char *const code_names[] = {
    [DR_NOTE_PLAIN] = "",
    [DR_NOTE_KEYS_REWRITTEN] = "keys_rewritten",
    [DR_NOTE_WARNING] = "loss",
    [DR_NOTE_LASTING] = "loss",
    [DR_NOTE_FIXED_COST] = "fixed_cost",
    [DR_NOTE_MISSING_INDEX] = "missing_index",
    [DR_NOTE_ROUND_TRIPS] = "round_trips",
};
#define OVERHEAD_CODES "('fixed_cost', 'missing_index', 'round_trips')"
static const char decision_code[] = "decision";
static const char decision_label[] = "accepted: ";
static const char undo_warning[] = "undo_loss";
static const char undo_lasting[] = "undo_lasting";

struct note_work {
    int64_t op_id;
    const char *code;
    const char *text;
};

/* The same sentence may be there without its code. Writing it again never takes a code away. */
static enum dr_code run_note(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO notes(op_id, text, code) VALUES(?1,?2,?3)"
                              " ON CONFLICT(op_id, text) DO UPDATE SET code=?3 WHERE ?3<>''";
    const struct note_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "iss", w->op_id, w->text, w->code);
}

enum dr_code dr_q_warn_lastingly(struct dr_queue *q, int64_t op_id, const char *text,
                                 struct dr_err *err)
{
    struct note_work w = {.op_id = op_id, .code = undo_lasting, .text = text};
    return run_note(q, &(struct queue_job){.arg = &w}, err);
}

enum dr_code dr_queue_has_note(struct dr_queue *q, int64_t op_id, enum dr_note_code code,
                               bool *has_out, struct dr_err *err)
{
    static const char sql[] = "SELECT 1 FROM notes WHERE op_id=? AND code=?";
    int64_t found = 0;
    enum dr_code rc = dr_q_int(&q->r, &found, 0, err, sql, "is", op_id, code_names[code]);
    *has_out = found != 0;
    return rc;
}

enum dr_code dr_queue_note(struct dr_queue *q, int64_t op_id, enum dr_note_code code,
                           const char *text, struct dr_err *err)
{
    static const char sql[] = "SELECT 1 FROM notes WHERE op_id=? AND text=? AND ? IN ('', code)";
    struct note_work w = {.op_id = op_id, .code = code_names[code], .text = text};
    int64_t found = 0;
    if (code == DR_NOTE_WARNING || code == DR_NOTE_LASTING) {
        struct dr_op op;
        DR_TRY(dr_queue_op(q, op_id, &op, err));
        if (op.desired_state == DR_DESIRED_ROLLBACK) {
            w.code = code == DR_NOTE_LASTING ? undo_lasting : undo_warning;
        }
    }
    DR_TRY(dr_q_int(&q->r, &found, 0, err, sql, "iss", op_id, text, w.code));
    return found != 0 ? DR_OK : dr_q_commit(q, run_note, &w, err);
}

enum dr_code dr_q_retire_warnings(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char sql[] = "UPDATE notes SET code='' WHERE op_id=? AND code=?";
    return dr_q_run(&q->w, err, sql, "is", op_id, undo_warning);
}

static void take_text(struct queue_statement *st, void *list)
{
    (void)json_array_append_new(list, json_string(dr_q_text(st, 0)));
}

enum dr_code dr_queue_notes(struct dr_queue *q, int64_t op_id, json_t *list, struct dr_err *err)
{
    static const char sql[] = "SELECT text FROM notes WHERE op_id=? AND code NOT IN " OVERHEAD_CODES
                              " ORDER BY id DESC LIMIT 100";
    return dr_q_each(&q->r, take_text, list, err, sql, "i", op_id);
}

enum dr_code dr_queue_record_decisions(struct dr_queue *q, int64_t op_id, const json_t *names,
                                       struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    if (json_array_size(names) > 0 &&
        (op.desired_state == DR_DESIRED_ROLLBACK || op.source_op != 0)) {
        return dr_fail(err, DR_REFUSED,
                       "a rollback or restore takes its decisions with its own command; repeat "
                       "that with --accept");
    }
    DR_JSON_EACH (name, names) {
        if (!json_is_string(name)) {
            return dr_fail(err, DR_INPUT, "accept: expected the names of decisions");
        }
        DR_AUTO(free) char *text = dr_asprintf("%s%s", decision_label, json_string_value(name));
        struct note_work w = {.op_id = op_id, .code = decision_code, .text = text};
        DR_TRY(dr_q_commit(q, run_note, &w, err));
    }
    return DR_OK;
}

static void take_decision(struct queue_statement *st, void *list)
{
    (void)json_array_append_new(list, json_string(dr_q_text(st, 0) + strlen(decision_label)));
}

enum dr_code dr_queue_decisions(struct dr_queue *q, int64_t op_id, json_t *names,
                                struct dr_err *err)
{
    static const char sql[] = "SELECT text FROM notes WHERE op_id=? AND code=?";
    return dr_q_each(&q->r, take_decision, names, err, sql, "is", op_id, decision_code);
}

static void take_overhead(struct queue_statement *st, void *arg)
{
    json_t **out = arg;
    json_decref(*out);
    *out = json_pack("{s:s, s:s}", "code", dr_q_text(st, 0), "message", dr_q_text(st, 1));
}

enum dr_code dr_queue_batch_overhead(struct dr_queue *q, int64_t op_id, json_t **out,
                                     struct dr_err *err)
{
    static const char sql[] =
        "SELECT code, text FROM notes WHERE op_id=? AND code IN " OVERHEAD_CODES
        " ORDER BY id DESC LIMIT 1";
    *out = nullptr;
    return dr_q_each(&q->r, take_overhead, out, err, sql, "i", op_id);
}

enum dr_code dr_queue_warnings(struct dr_queue *q, int64_t op_id, bool is_only_undo, json_t *list,
                               struct dr_err *err)
{
    static const char sql[] =
        "SELECT text FROM notes WHERE code IN (?2, ?3, ?4) AND op_id IN (SELECT id FROM operations"
        " WHERE id=?1 UNION ALL SELECT id FROM operations WHERE parent_id=?1 AND parent_id>0)"
        " GROUP BY text ORDER BY min(id) LIMIT 100";
    return dr_q_each(&q->r, take_text, list, err, sql, "isss", op_id, undo_warning, undo_lasting,
                     is_only_undo ? undo_warning : code_names[DR_NOTE_WARNING]);
}
