/* SPDX-License-Identifier: Apache-2.0 */
/* Maps result codes and final statuses to exit codes. Pure. */
#include "cli/invocation/exits.h"
#include "engine/operation/cause.h"

/* For drover's own files, SQLite's "cannot open" and a missing parent folder both mean that the
 * location is not writable. */
static enum dr_exit exit_of_data(enum dr_code code)
{
    switch (code) {
    case DR_UNSUPPORTED:
    case DR_CORRUPT:
        return DR_EXIT_DAMAGED;
    case DR_BUSY:
        return DR_EXIT_BUSY;
    case DR_DENIED:
    case DR_UNREACHABLE:
    case DR_IO:
    case DR_FULL:
    case DR_READONLY:
        return DR_EXIT_FULL;
    case DR_OK:
    case DR_USAGE:
    case DR_INPUT:
    case DR_REFUSED:
    case DR_NOT_FOUND:
    case DR_EXISTS:
    case DR_UNKNOWN:
    case DR_STALE:
    case DR_BRAKED:
    case DR_LOST:
    case DR_NOMEM:
    case DR_STOPPED:
    case DR_CONFLICT:
    case DR_INTERNAL:
    case DR_CODE_COUNT:
        break;
    }
    return dr_exit_of(code, DR_AT_NOTHING);
}

const char *dr_exit_text(int exit_code)
{
    switch (exit_code) {
#define X(name, number, text)                                                                      \
    case (number):                                                                                 \
        return (text);
        DR_EXIT_MAP(X)
#undef X
    default:
        return "failed";
    }
}

enum dr_exit dr_exit_of(enum dr_code code, enum dr_error_source error_source)
{
    if (error_source == DR_AT_DATA) {
        return exit_of_data(code);
    }
    switch (code) {
    case DR_OK:
        return DR_EXIT_DONE;
    case DR_USAGE:
        return DR_EXIT_USAGE;
    case DR_REFUSED:
    case DR_CONFLICT:
        return DR_EXIT_REFUSED;
    case DR_INPUT:
    case DR_UNSUPPORTED:
    case DR_EXISTS:
        return DR_EXIT_INPUT;
    case DR_DENIED:
    case DR_UNREACHABLE:
        return DR_EXIT_STORE;
    case DR_BUSY:
        return error_source == DR_AT_STORE ? DR_EXIT_STORE : DR_EXIT_BUSY;
    case DR_CORRUPT:
        return DR_EXIT_DAMAGED;
    case DR_STOPPED:
        return DR_EXIT_INTERRUPTED;
    case DR_NOT_FOUND:
        return error_source == DR_AT_ARCHIVE ? DR_EXIT_DAMAGED : DR_EXIT_NOT_FOUND;
    case DR_FULL:
    case DR_READONLY:
        return DR_EXIT_FULL;
    case DR_UNKNOWN:
    case DR_STALE:
    case DR_BRAKED:
    case DR_LOST:
    case DR_IO:
    case DR_NOMEM:
    case DR_INTERNAL:
    case DR_CODE_COUNT:
        return DR_EXIT_FAILED;
    }
    return DR_EXIT_FAILED;
}

enum dr_exit dr_exit_of_op(const struct dr_op *op, bool is_undo_asked)
{
    switch (op->status) {
    case DR_O_DONE:
        if (is_undo_asked) {
            return DR_EXIT_FAILED;
        }
        if (dr_cause_is_undo_partial(op)) {
            return DR_EXIT_BLOCKED;
        }
        return op->items_skipped > 0 ? DR_EXIT_SKIPPED : DR_EXIT_DONE;
    case DR_O_PAUSING:
    case DR_O_PAUSED:
    case DR_O_STOPPING:
        return DR_EXIT_EARLY;
    case DR_O_STOPPED:
        return op->pause_cause == DR_CAUSE_RUN_TIME && !is_undo_asked ? DR_EXIT_DONE
                                                                      : DR_EXIT_EARLY;
    case DR_O_BLOCKED:
    case DR_O_ROLLBACK_BLOCKED:
        return DR_EXIT_BLOCKED;
    case DR_O_ROLLED_BACK:
        if (!is_undo_asked) {
            return DR_EXIT_ROLLED_BACK;
        }
        return dr_cause_is_undo_partial(op) ? DR_EXIT_BLOCKED : DR_EXIT_DONE;
    case DR_O_PLANNED:
    case DR_O_QUEUED:
    case DR_O_RUNNING:
    case DR_O_ROLLING_BACK:
    case DR_O_COUNT:
        return DR_EXIT_FAILED;
    }
    return DR_EXIT_FAILED;
}
