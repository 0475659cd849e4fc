/* SPDX-License-Identifier: Apache-2.0 */
/* Runs --trial, which tests a plan's rollback, and prints the result. */
#include <stdio.h>

#include "cli/job/job_private.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "tables/rehearse/rehearse.h"

static void print_lines(const json_t *one, const char *key, const char *head)
{
    DR_JSON_EACH (line, json_object_get(one, key)) {
        (void)printf("    %s %s\n", head, json_string_value(line));
    }
}

static void print_rehearsal(const struct dr_rehearsal *r, int64_t op_id)
{
    char forward[32];
    char undo[32];
    (void)printf("trial (operation %lld): %llu steps done in %s, %llu undone in %s, %llu of them "
                 "left something different\n",
                 (long long)op_id, (unsigned long long)r->steps,
                 dr_human_ms(r->forward_us / 1000, forward, sizeof forward),
                 (unsigned long long)r->undone, dr_human_ms(r->undo_us / 1000, undo, sizeof undo),
                 (unsigned long long)r->differing);
    DR_JSON_EACH (one, r->differences) {
        (void)printf("  step %lld: %s\n", dr_json_get_integer(one, "step"),
                     dr_json_get_text(one, "title"));
        print_lines(one, "missing", "missing:");
        print_lines(one, "left", "left:");
    }
}

#define dr_auto_rehearsal dr_rehearsal_fini

enum dr_code dr_cli_rehearse(struct dr_cli *c, const struct dr_prepared *p, int *exit_out,
                             struct dr_err *err)
{
    DR_AUTO(rehearsal) struct dr_rehearsal r = {};
    int64_t op_id = 0;
    DR_TRY(dr_cli_approve(c, p, err));
    DR_TRY(dr_cli_open_catalog(c, false, err));
    DR_TRY(dr_rehearse(c->queue, &c->context, p, c->who, &op_id, &r, err));
    if (c->is_json) {
        DR_TRY(dr_cli_put_json(json_pack("{s:I,s:I,s:I,s:I,s:I,s:I,s:O?}", "operation",
                                         (json_int_t)op_id, "steps", (json_int_t)r.steps, "undone",
                                         (json_int_t)r.undone, "differing", (json_int_t)r.differing,
                                         "forward_us", (json_int_t)r.forward_us, "undo_us",
                                         (json_int_t)r.undo_us, "differences", r.differences),
                               err));
    } else {
        print_rehearsal(&r, op_id);
    }
    if (r.differing > 0 || r.undone < r.steps) {
        *exit_out = DR_EXIT_UNHEALTHY;
    }
    return dr_cli_report_op(c, op_id, DR_OK, *exit_out, err);
}
