/* SPDX-License-Identifier: Apache-2.0 */
/* Opens the queue and the log, and reads the operation that a command names. Main thread, or that
 * of a client's connection. */
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/module.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/operation/show.h"
#include "engine/queue/legal_holds.h"
#include "obs/log.h"

/* Where the operations may be instead, as a further sentence, or "". */
static const char *suggest_other_folder(const struct dr_cli *c)
{
    if (c->state_dir != nullptr && access(DR_CLI_SERVICE_DIR, F_OK) == 0) {
        return ". For the service's operations, use sudo -u drover drover";
    }
    if (strcmp(c->data_dir, DR_CLI_LOCAL_DIR) == 0 && dr_is_installed()) {
        return ". Runs from before this folder existed are usually in ~/.local/state/drover";
    }
    return "";
}

enum dr_code dr_cli_queue(struct dr_cli *c, bool must_exist, struct dr_err *err)
{
    if (c->state_url != nullptr) {
        return dr_cli_open_state(c, must_exist, err);
    }
    c->error_source = DR_AT_DATA;
    if (c->queue != nullptr) {
        return DR_OK;
    }
    enum dr_code rc = dr_queue_open(c->data_dir, must_exist, &c->queue, err);
    c->context.queue = c->queue;
    if (rc == DR_OK) {
        dr_queue_legal_watch(c->queue)->archive_url = c->context.archive_url;
    }
    if (rc == DR_NOT_FOUND && must_exist && c->context.archive_url != nullptr) {
        return dr_fail(err, rc,
                       "no operations in %s: nothing was run there yet; drover archive import "
                       "takes over those in %s",
                       c->data_dir, c->context.archive_url);
    }
    if (rc == DR_NOT_FOUND && must_exist) {
        return dr_fail(err, DR_NOT_FOUND,
                       "no operations in %s: nothing was run there yet; name another folder with "
                       "--data DIR or $DROVER_DATA%s",
                       c->data_dir, suggest_other_folder(c));
    }
    if (rc == DR_NOT_FOUND) {
        /* A parent that refuses new folders (as /proc does) looks like a missing one. */
        rc = DR_READONLY;
    }
    if (rc != DR_OK) {
        dr_wrap(err, "data folder %s", c->data_dir);
    }
    return rc;
}

enum dr_code dr_cli_queue_if_any(struct dr_cli *c, struct dr_err *err)
{
    const enum dr_code rc = dr_cli_queue(c, true, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_cli_log(struct dr_cli *c, enum dr_log_level level, struct dr_err *err)
{
    if (c->log != nullptr) {
        return DR_OK;
    }
    if (c->config.log_file != nullptr) {
        enum dr_code rc =
            dr_file_open(c->config.log_file, O_WRONLY | O_APPEND | O_CREAT, &c->log_fd, err);
        if (rc != DR_OK) {
            dr_wrap(err, "log_file");
            return rc;
        }
    }
    struct dr_log_config config = {
        .level = c->is_log_level_given ? c->log_level : level,
        .is_json = strcmp(dr_args_text(c->args, "log-format", "human"), "json") == 0,
        .fd = c->log_fd >= 0 ? c->log_fd : 0,
    };
    return dr_log_create(&config, &c->log, err);
}

enum dr_code dr_cli_op(struct dr_cli *c, struct dr_op *op, struct dr_err *err)
{
    int64_t id = 0;
    DR_TRY(dr_cli_id(c, 0, &id, err));
    DR_TRY(dr_cli_queue(c, true, err));
    return dr_queue_op(c->queue, id, op, err);
}

void dr_cli_say_unowned(const struct dr_cli *c, const char *verb, int64_t op_id)
{
    dr_cli_say(c, "no process is working on this %s; start: drover %s %lld",
               dr_queue_is_shared(c->queue) ? "state" : "operation", verb, (long long)op_id);
}

bool dr_cli_mark_interrupted(const struct dr_cli *c, json_t *answer)
{
    struct dr_op op;
    return !c->is_json && c->queue != nullptr &&
           dr_queue_op(c->queue, dr_json_get_integer(answer, "operation"), &op, nullptr) == DR_OK &&
           dr_show_is_interrupted(c->queue, &op) &&
           json_object_set_new(answer, "status", json_string(dr_show_status(c->queue, &op))) == 0;
}
