/* SPDX-License-Identifier: Apache-2.0 */
/* The list of exit codes, from which the enum and the manual are generated. Pure. */
#pragma once

#include "base/err.h"
#include "engine/operation/error_source.h"
#include "engine/queue/queue.h"

#define DR_EXIT_MAP(X)                                                                             \
    X(DONE, 0, "done, nothing was due, or the --run-time is over")                                 \
    X(FAILED, 1, "failed unexpectedly")                                                            \
    X(USAGE, 2, "the command line is wrong")                                                       \
    X(REFUSED, 3, "refused by a guard")                                                            \
    X(INPUT, 4, "the job or a file is wrong")                                                      \
    X(STORE, 5, "the store cannot be reached, or denies access")                                   \
    X(BUSY, 6, "another drover is using the table or the data folder")                             \
    X(DAMAGED, 7, "data folder or archive damaged, or of a newer version")                         \
    X(EARLY, 8, "ended early: stopped on request, or paused at a limit")                           \
    X(BLOCKED, 9, "blocked: steps are in quarantine, or some items did not come back")             \
    X(ROLLED_BACK, 10, "the operation was rolled back instead of completed")                       \
    X(NOT_FOUND, 11, "not found")                                                                  \
    X(FULL, 12, "disk full or not writable")                                                       \
    X(UNHEALTHY, 13, "an issue, an alert, a difference after a trial, or an unverified erasure")   \
    X(SKIPPED, 14, "done, but an update skipped rows that the application had changed")            \
    X(INTERRUPTED, 130, "interrupted; the state is saved")

enum dr_exit {
#define X(name, number, text) DR_EXIT_##name = (number),
    DR_EXIT_MAP(X)
#undef X
};

const char *dr_exit_text(int exit_code);
enum dr_exit dr_exit_of(enum dr_code code, enum dr_error_source error_source);
/* The exit code for an operation's final status. With `is_undo_asked`, a rollback is a success. A
 * status that is not final gives DR_EXIT_FAILED. */
enum dr_exit dr_exit_of_op(const struct dr_op *op, bool is_undo_asked);
