/* SPDX-License-Identifier: Apache-2.0 */
/* The command watch, and the table of operations that it shares with status. */
#include <stdio.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "cli/remote_private.h"
#include "cli/served.h"

enum { LOOK_MS = 1000, PLAIN_TABLE_MS = 5000 };

enum dr_code dr_cli_conclude_watch(struct dr_cli *c, int64_t op_id, int *exit_out,
                                   struct dr_err *err)
{
    struct dr_op op;
    c->place = DR_AT_DATA;
    DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    return dr_cli_conclude(c, op_id, op.wish == DR_WISH_ROLLBACK, exit_out, err);
}

static enum dr_code watch_one(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    bool is_ended = false;
    bool is_told = false;
    if (c->server != NULL) {
        return dr_cli_forward(c, NULL, exit_out, err);
    }
    DR_TRY(dr_cli_op(c, &op, err));
    if (c->served != NULL) {
        c->served->follow_id = op.id;
        return DR_OK;
    }
    while (!is_ended) {
        DR_TRY(dr_cli_follow(c, op.id, false, &is_ended, err));
        if (!is_ended && !is_told) {
            is_told = true;
            dr_cli_say_unowned(c, "run", op.id);
        }
    }
    return dr_cli_conclude_watch(c, op.id, exit_out, err);
}

struct table {
    struct dr_queue *queue;
    struct dr_str text;
    bool is_json;
    json_t *page;
    dr_wall_ms now;
    bool is_moving; /* some operation is active */
};

static int add_indented(const char *text, size_t bytes, void *out)
{
    dr_str_addn(out, text, bytes);
    if (bytes == 1 && text[0] == '\n') {
        dr_str_add(out, "  ");
    }
    return 0;
}

/* JSON becomes text at once, since a tree of all operations would be many times as large. */
static enum dr_code add_to_table(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct table *t = arg;
    t->is_moving = t->is_moving || !dr_op_status_is_resting(op->status);
    if (!t->is_json) {
        dr_show_op_line(op, t->now, &t->text);
        return DR_OK;
    }
    DR_AUTO(json) json_t *one = dr_show_listed_op_json(t->queue, op, &t->page);
    dr_str_add(&t->text, t->text.len == 0 ? "[\n  " : ",\n  ");
    const int bad = json_dump_callback(one, add_indented, &t->text, JSON_INDENT(2));
    return bad != 0 ? dr_fail_text(err) : DR_OK;
}

/* Print all operations once; *moving_out (may be NULL) says whether there is more to come. */
enum dr_code dr_cli_print_ops(struct dr_cli *c, const char *before, bool *moving_out,
                              struct dr_err *err)
{
    struct table t = {.queue = c->queue, .is_json = c->is_json, .now = dr_wall_now()};
    if (!t.is_json) {
        dr_str_add(&t.text, before);
        dr_show_op_head(&t.text);
    }
    enum dr_code rc = dr_each_op(c->queue, add_to_table, &t, err);
    json_decref(t.page);
    if (moving_out != NULL) {
        *moving_out = t.is_moving;
    }
    if (rc != DR_OK) {
        dr_str_fini(&t.text);
        return rc;
    }
    if (t.is_json) {
        dr_str_add(&t.text, t.text.len == 0 ? "[]\n" : "\n]\n");
    }
    dr_cli_put_text(&t.text);
    return DR_OK;
}

static enum dr_code watch_all(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    bool is_moving = true;
    bool is_terminal = isatty(STDOUT_FILENO) != 0 && !c->is_json;
    uint64_t ms = is_terminal ? LOOK_MS : PLAIN_TABLE_MS;
    const char *clear = is_terminal ? "\033[H\033[J" : "";
    if (c->served != NULL) {
        return dr_cli_print_ops(c, "", &c->served->is_moving, err);
    }
    DR_TRY(c->server != NULL ? DR_OK : dr_cli_queue(c, true, err));
    for (;;) {
        if (c->server != NULL) {
            (void)fputs(clear, stdout); /* it stays in the buffer until the table follows */
        }
        const enum dr_code rc = c->server != NULL ? dr_cli_forward(c, &is_moving, exit_out, err)
                                                  : dr_cli_print_ops(c, clear, &is_moving, err);
        (void)fflush(stdout);
        if (rc != DR_OK || !is_moving || ferror(stdout) != 0) {
            return rc;
        }
        (void)dr_wait_ms(ms, NULL, NULL);
    }
}

enum dr_code dr_cli_watch(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return c->word_count > 0 ? watch_one(c, exit_out, err) : watch_all(c, exit_out, err);
}
