/* SPDX-License-Identifier: Apache-2.0 */
/* The commands quarantine list and quarantine retry. Main thread. */
#include <stdio.h>

#include "base/mem.h"
#include "cli/commands/steer/steer.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/decisions.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/outcome.h"

constexpr size_t HOLDER_BYTES = 256;

struct quarantine {
    struct dr_cli *c;
    json_t *list; /* NULL: printed at once */
    int64_t only; /* operation, 0: all */
    uint64_t count;
};

static enum dr_code list_step(void *arg, const struct dr_step *s, bool *more, struct dr_err *err)
{
    struct quarantine *q = arg;
    q->count++;
    if (q->list != nullptr) {
        return dr_json_add(q->list, dr_show_step_json(s), err);
    }
    DR_AUTO(free)
    char *text = dr_asprintf(
        "op %lld step %lld (%s, %u failures) on %s: %s\n    %s\n    fix the cause, then: "
        "drover quarantine retry %lld %lld\n",
        (long long)s->op_id, (long long)s->id, dr_step_status_name(s->status), s->tries, s->node,
        s->title, s->last_error, (long long)s->op_id, (long long)s->id);
    dr_cli_write(text, stdout);
    return DR_OK;
}

static enum dr_code list_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct quarantine *q = arg;
    if (q->only != 0 && q->only != op->id) {
        return DR_OK;
    }
    if (dr_op_is_incomplete(op)) {
        dr_cli_say(q->c, "%soperation %lld left rejected or damaged items; see drover report %lld",
                   op->source_op != 0 ? "" : "the rollback of ", (long long)op->id,
                   (long long)op->id);
    }
    if (op->count[DR_S_FAILED] > 0) {
        DR_TRY(dr_each_step(q->c->queue, op->id, DR_S_FAILED, list_step, q, err));
    }
    if (op->count[DR_S_UNDO_FAILED] > 0) {
        DR_TRY(dr_each_step(q->c->queue, op->id, DR_S_UNDO_FAILED, list_step, q, err));
    }
    return DR_OK;
}

enum dr_code dr_cli_quarantine_list(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op = {.id = 0};
    struct quarantine q = {.c = c};
    DR_TRY(c->word_count > 0 ? dr_cli_op(c, &op, err) : dr_cli_queue(c, true, err));
    q.only = op.id;
    DR_AUTO(json) json_t *list = c->is_json ? json_array() : nullptr;
    q.list = list;
    DR_TRY(op.id != 0 ? list_op(&q, &op, err) : dr_each_unsettled_op(c->queue, list_op, &q, err));
    if (q.count == 0) {
        dr_cli_say(c, "no step is in quarantine");
    }
    return list != nullptr ? dr_cli_put_json(json_incref(list), err) : DR_OK;
}

static enum dr_code record_decisions(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *names = json_array();
    const char *name;
    for (uint32_t i = 0; (name = dr_args_nth(c->args, "accept", i)) != nullptr; i++) {
        if (json_array_append_new(names, json_string(name)) != 0) {
            return dr_fail_text(err);
        }
    }
    return dr_queue_record_decisions(c->queue, op_id, names, err);
}

enum dr_code dr_cli_quarantine_retry(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    int64_t step_id = 0;
    uint64_t count = 0;
    char holder[HOLDER_BYTES];
    DR_TRY(c->word_count > 1 ? dr_cli_id(c, 1, &step_id, err) : DR_OK);
    DR_TRY(dr_cli_op(c, &op, err));
    DR_TRY(record_decisions(c, op.id, err));
    DR_TRY(dr_queue_retry(c->queue, op.id, step_id, dr_args_text(c->args, "outcome", nullptr),
                          c->who, &count, err));
    if (count > 0 && !dr_queue_is_attended(c->queue, op.id, holder, sizeof holder)) {
        dr_cli_say_unowned(c, op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run", op.id);
    }
    if (c->is_json) {
        return dr_cli_put_json(
            json_pack("{s:I, s:I}", "operation", (json_int_t)op.id, "retried", (json_int_t)count),
            err);
    }
    (void)printf("%llu step%s queued again\n", (unsigned long long)count, count == 1 ? "" : "s");
    return DR_OK;
}
