/* SPDX-License-Identifier: Apache-2.0 */
/* The command archive conflicts. Main thread. */
#include <stdio.h>

#include "cli/commands/get_back/get_back.h"
#include "cli/state/state.h"
#include "engine/undo/conflicts.h"

/* A failing write shows in ferror(stdout), which the end of the program looks at. */
static void print_line(void *arg, const json_t *line)
{
    (void)json_dumpf(line, stdout, JSON_COMPACT | JSON_PRESERVE_ORDER);
    (void)fputc('\n', stdout);
}

enum dr_code dr_cli_archive_conflicts(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_cli_op(c, &op, err));
    if (op.is_archive_expired) {
        return dr_fail(err, DR_REFUSED, "the list of operation %lld has expired with its archive",
                       (long long)op.id);
    }
    return dr_conflicts_each(c->queue, op.id, print_line, nullptr, err);
}
