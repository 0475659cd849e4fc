/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an operation through a daemon's API. Main thread. */
#include <stdio.h>
#include <string.h>

#include "cli/remote/remote.h"

constexpr size_t PATH_BYTES = 64;

enum dr_code dr_cli_op_of_json(const json_t *j, struct dr_op *out, struct dr_err *err)
{
    const json_t *items = json_object_get(j, "items");
    const json_t *steps = json_object_get(j, "steps");
    *out = (struct dr_op){.id = (int64_t)dr_json_get_count(j, "id"),
                          .pause_cause = dr_cause_of_name(dr_json_get_string(j, "cause")),
                          .is_atomic = dr_json_get_flag(j, "atomic"),
                          .is_irreversible = dr_json_get_flag(j, "irreversible"),
                          .archive_until = json_is_string(json_object_get(j, "archive_until")),
                          .items_estimated = dr_json_get_count(items, "estimated"),
                          .items_done = dr_json_get_count(items, "done"),
                          .items_undone = dr_json_get_count(items, "undone"),
                          .items_conflict = dr_json_get_count(items, "conflicts"),
                          .items_skipped = dr_json_get_count(items, "skipped"),
                          .items_left_out = dr_json_get_count(items, "left_out"),
                          .steps = dr_json_get_count(steps, "total"),
                          .scanned = (double)dr_json_get_count(j, "progress_percentage") / 100};
    dr_copy_text(out->target, sizeof out->target, dr_json_get_string(j, "target"));
    dr_copy_text(out->waiting, sizeof out->waiting, dr_json_get_string(j, "waiting"));
    dr_copy_text(out->waiting_brake, sizeof out->waiting_brake, dr_json_get_string(j, "yielding"));
    dr_copy_text(out->requested_by, sizeof out->requested_by, dr_json_get_string(j, "wish_by"));
    dr_copy_text(out->request_reason, sizeof out->request_reason, dr_json_get_string(j, "reason"));
    for (uint32_t s = 0; s < DR_S_COUNT; s++) {
        out->count[s] = dr_json_get_count(steps, dr_step_status_name((enum dr_step_status)s));
    }
    for (int s = 0; s < DR_O_COUNT; s++) {
        out->status = (enum dr_op_status)s;
        if (strcmp(dr_op_status_name(out->status), dr_json_get_string(j, "status")) == 0) {
            return DR_OK;
        }
    }
    return dr_fail(err, DR_UNSUPPORTED, "the daemon reports a status that this version lacks");
}

enum dr_code dr_cli_fetch_op(struct dr_cli *c, int64_t op_id, json_t **out, struct dr_err *err)
{
    char path[PATH_BYTES];
    const struct dr_cli_request request = {.method = "GET", .path = path, .is_repeatable = true};
    (void)snprintf(path, sizeof path, "/operations/%lld", (long long)op_id);
    enum dr_code rc = dr_cli_request(c, &request, out, err);
    if (rc != DR_OK) {
        dr_wrap(err, "operation %lld is stored but cannot be followed", (long long)op_id);
    }
    return rc;
}
