/* SPDX-License-Identifier: Apache-2.0 */
/* What follows Ctrl-C. An interrupted operation is still wanted, so the next daemon would finish
 * it. Whoever has interrupted a mistake must be able to prevent that. Main thread. */
#include <ctype.h>
#include <poll.h>
#include <stdio.h>
#include <termios.h>
#include <unistd.h>

#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/archive_registry/generation.h"

constexpr int64_t POLL_MS = 100;
constexpr size_t ANSWER_BYTES = 64;

enum dr_code dr_cli_fail_interrupted(const struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    struct dr_op op;
    const long long id = op_id;
    if (op_id == 0) {
        return dr_fail(err, DR_STOPPED,
                       "interrupted; go on with: drover work. A daemon would go on too; to prevent "
                       "that: drover stop OP");
    }
    const bool is_read = dr_queue_op(c->queue, op_id, &op, nullptr) == DR_OK;
    if (is_read && (op.desired_state != DR_DESIRED_RUN || op.ended_at != 0)) {
        return dr_fail(err, DR_STOPPED, "interrupted; go on with: drover %s %lld",
                       op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run", id);
    }
    return dr_fail(err, DR_STOPPED,
                   "interrupted; go on with: drover run %lld. A daemon would go on too; to prevent "
                   "that: drover stop %lld",
                   id, id);
}

static bool can_ask(const struct dr_cli *c)
{
    return atomic_load(&c->stop->is_by_keyboard) && !c->is_json && isatty(STDERR_FILENO) != 0 &&
           tcgetpgrp(STDIN_FILENO) == getpgrp();
}

/* The first letter of a line. Another signal or the end of the input gives 'l'. */
static int read_letter(const struct dr_cli *c)
{
    char line[ANSWER_BYTES];
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    while (!atomic_load(&c->stop->is_asked) && poll(&input, 1, POLL_MS) <= 0) {
    }
    if (atomic_load(&c->stop->is_asked) || read(STDIN_FILENO, line, sizeof line) <= 0) {
        (void)fputc('\n', stderr);
        return 'l';
    }
    return tolower((unsigned char)line[0]);
}

static int ask(const struct dr_cli *c, const struct dr_op *op)
{
    const bool can_undo = dr_queue_check_rollback(c->queue, op->id, &(struct dr_err){}) == DR_OK;
    int letter = 0;
    atomic_store(&c->stop->is_asked, false);
    while (letter != 's' && letter != 'l' && !(letter == 'u' && can_undo)) {
        (void)tcflush(STDIN_FILENO, TCIFLUSH);
        (void)fprintf(stderr,
                      "Operation %lld on %s is not finished. Stop it%s or leave it to be "
                      "continued? [s/%sl]: ",
                      (long long)op->id, op->target, can_undo ? ", undo it," : "",
                      can_undo ? "u/" : "");
        letter = read_letter(c);
    }
    return letter;
}

static bool is_unfinished(const struct dr_cli *c, const struct dr_op *op)
{
    const bool is_halted =
        c->is_interrupted && op->status == DR_O_PAUSED && !dr_cli_is_paused_rollback(op);
    return op->ended_at == 0 && (op->desired_state == DR_DESIRED_RUN || is_halted);
}

enum dr_code dr_cli_offer_stop(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    struct dr_op op;
    int ignored_exit = 0;
    const bool is_open =
        can_ask(c) && dr_queue_op(c->queue, op_id, &op, nullptr) == DR_OK && is_unfinished(c, &op);
    const int answer = is_open ? ask(c, &op) : 'l';
    if (answer == 'l') {
        return DR_STOPPED;
    }
    dr_err_clear(err);
    if (answer == 'u') {
        DR_TRY(dr_cli_undo(c, &op, err));
    } else {
        bool is_ended = false;
        DR_TRY(dr_registry_set_desired_state(c->queue, op_id, DR_DESIRED_STOP, c->who,
                                             DR_CLI_BY_KEYBOARD, err));
        /* The pool runs the clean-ups and writes the manifest. */
        DR_TRY(dr_cli_take(c, &op, &(struct dr_err){}) == DR_OK
                   ? dr_cli_pool(c, op_id, false, err)
                   : dr_cli_follow(c, op_id, true, &is_ended, err));
    }
    DR_TRY(dr_cli_conclude(c, op_id, answer == 'u', &ignored_exit, err));
    if (answer == 's' && dr_queue_op(c->queue, op_id, &op, nullptr) == DR_OK) {
        dr_cli_say_undo(c, &op);
    }
    return dr_fail(err, DR_STOPPED, "interrupted");
}
