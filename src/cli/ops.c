/* SPDX-License-Identifier: Apache-2.0 */
/* The read-only commands status, steps, audit and explain. */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "cli/cli_private.h"
#include "engine/queue/neighbours.h"

enum { STEPS_DEFAULT = 100, WHEN_BYTES = 40, LIST_BYTES = 256, HOLDER_BYTES = 256 };

enum dr_code dr_cli_status(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    struct dr_str out = {0};
    char holder[HOLDER_BYTES];
    if (c->word_count == 0) {
        DR_TRY(dr_cli_queue(c, true, err));
        return dr_cli_print_ops(c, NULL, err);
    }
    DR_TRY(dr_cli_op(c, &op, err));
    if (c->is_json) {
        return dr_cli_put_json(dr_show_op_json(c->queue, &op), err);
    }
    dr_show_op(c->queue, &op, &out);
    dr_cli_put_text(&out);
    /* After a crash, the last owner's steps still appear to be running. */
    if (!dr_op_status_is_resting(op.status) &&
        !dr_queue_is_attended(c->queue, op.id, holder, sizeof holder)) {
        dr_cli_say_unowned(c, op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run", op.id);
    }
    return DR_OK;
}

static enum dr_code parse_status(const struct dr_cli *c, enum dr_step_status *out,
                                 struct dr_err *err)
{
    char known[LIST_BYTES] = "";
    size_t used = 0;
    const char *text = dr_args_text(c->args, "status", NULL);
    *out = DR_S_COUNT;
    if (text == NULL) {
        return DR_OK;
    }
    for (int s = 0; s < DR_S_COUNT; s++) {
        const char *name = dr_show_step_status((enum dr_step_status)s);
        if (strcmp(name, text) == 0 ||
            strcmp(dr_step_status_name((enum dr_step_status)s), text) == 0) {
            *out = (enum dr_step_status)s;
            return DR_OK;
        }
        if (used < sizeof known) {
            int wrote =
                snprintf(known + used, sizeof known - used, "%s%s", s == 0 ? "" : ", ", name);
            used += wrote > 0 ? (size_t)wrote : 0;
        }
    }
    return dr_fail(err, DR_USAGE, "--status must be one of %s, not \"%.40s\"", known, text);
}

struct step_list {
    json_t *list; /* NULL: printed at once */
    uint64_t count, count_max;
    bool is_cut;
};

static enum dr_code list_step(void *arg, const struct dr_step *s, bool *more, struct dr_err *err)
{
    struct step_list *l = arg;
    if (l->count_max != 0 && l->count == l->count_max) {
        l->is_cut = true;
        *more = false;
        return DR_OK;
    }
    l->count++;
    if (l->list != NULL) {
        return dr_json_add(l->list, dr_show_step_json(s), err);
    }
    (void)printf("%7lld  %-11s %-8s %5u  %-18s %12llu %12llu  %s%s%s%s%s\n", (long long)s->id,
                 dr_show_step_status(s->status), dr_step_kind_name(s->kind), s->stage, s->node,
                 (unsigned long long)s->estimated, (unsigned long long)s->done, s->title,
                 s->last_error[0] != '\0' ? "; " : "", s->last_error,
                 s->waits_because[0] != '\0' ? "; " : "", s->waits_because);
    return DR_OK;
}

enum dr_code dr_cli_steps(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    enum dr_step_status status;
    struct step_list l = {.count_max = dr_args_u64(c->args, "limit", STEPS_DEFAULT)};
    DR_TRY(parse_status(c, &status, err));
    DR_TRY(dr_cli_op(c, &op, err));
    if (c->is_json) {
        l.list = json_array();
    } else {
        (void)printf("%7s  %-11s %-8s %5s  %-18s %12s %12s  %s\n", "STEP", "STATUS", "KIND",
                     "STAGE", "NODE", "ESTIMATED", "DONE", "WHAT");
    }
    enum dr_code rc = dr_each_step(c->queue, op.id, status, list_step, &l, err);
    if (rc != DR_OK) {
        json_decref(l.list);
        return rc;
    }
    if (!c->is_json && dr_show_is_interrupted(c->queue, &op)) {
        dr_cli_say(c, "operation %lld is interrupted; go on with: drover %s %lld", (long long)op.id,
                   op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run", (long long)op.id);
    }
    if (l.is_cut) {
        dr_cli_say(c, "more than %llu steps; --limit 0 lists all", (unsigned long long)l.count_max);
    }
    return l.list != NULL ? dr_cli_put_json(l.list, err) : DR_OK;
}

static json_t *audit_json(const struct dr_audit *a)
{
    char when[WHEN_BYTES];
    return json_pack("{s:I, s:I, s:s, s:o, s:o}", "id", (json_int_t)a->id, "operation",
                     (json_int_t)a->op_id, "at", dr_wall_text(a->at, when, sizeof when), "by",
                     dr_show_text_json(a->by), "what", dr_show_text_json(a->what));
}

static enum dr_code list_audits(struct dr_cli *c, int64_t op_id, struct dr_audit *page,
                                json_t *list, struct dr_err *err)
{
    uint32_t count = 0;
    int64_t after = 0;
    char when[WHEN_BYTES];
    do {
        DR_TRY(dr_queue_audits(c->queue, op_id, after, page, DR_PAGE, &count, err));
        for (uint32_t i = 0; i < count; i++) {
            const struct dr_audit *a = &page[i];
            after = a->id;
            if (list == NULL) {
                (void)printf("%s  op %-5lld %-24s %s\n", dr_show_when(a->at, when, sizeof when),
                             (long long)a->op_id, a->by, a->what);
            } else {
                DR_TRY(dr_json_add(list, audit_json(a), err));
            }
        }
    } while (count == DR_PAGE);
    return DR_OK;
}

enum dr_code dr_cli_audit(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op = {.id = 0};
    DR_TRY(c->word_count > 0 ? dr_cli_op(c, &op, err) : dr_cli_queue(c, true, err));
    DR_AUTO(free) struct dr_audit *page = dr_calloc(DR_PAGE, sizeof *page);
    DR_AUTO(json) json_t *list = c->is_json ? json_array() : NULL;
    DR_TRY(list_audits(c, op.id, page, list, err));
    return list != NULL ? dr_cli_put_json(json_incref(list), err) : DR_OK;
}

enum dr_code dr_cli_explain(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(str) struct dr_str out = {0};
    json_t *j = NULL;
    DR_TRY(dr_cli_op(c, &op, err));
    if (c->is_json) {
        DR_TRY(dr_explain_op_json(c->queue, &op, &j, err));
        return dr_cli_put_json(j, err);
    }
    DR_TRY(dr_explain_op(c->queue, &op, &out, err));
    dr_cli_put_text(&out);
    return DR_OK;
}
