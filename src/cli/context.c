/* SPDX-License-Identifier: Apache-2.0 */
/* What every action may call: opening the queue and the log, printing, and reading its own words.
 * Main thread, or that of a client's connection. */
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/secret.h"
#include "cli/served.h"
#include "engine/queue/legal_holds.h"
#include "obs/log.h"

enum dr_code dr_cli_queue(struct dr_cli *c, bool must_exist, struct dr_err *err)
{
    if (c->state_url != NULL) {
        return dr_cli_open_state(c, must_exist, err);
    }
    c->error_source = DR_AT_DATA;
    if (c->queue != NULL) {
        return DR_OK;
    }
    enum dr_code rc = dr_queue_open(c->data_dir, must_exist, &c->queue, err);
    c->context.queue = c->queue;
    if (rc == DR_OK) {
        dr_queue_legal_watch(c->queue)->archive_url = c->context.archive_url;
    }
    if (rc == DR_NOT_FOUND && must_exist && c->context.archive_url != NULL) {
        return dr_fail(err, rc,
                       "no operations in %s: nothing was run there yet; drover archive import "
                       "takes over those in %s",
                       c->data_dir, c->context.archive_url);
    }
    if (rc == DR_NOT_FOUND && must_exist) {
        const bool has_service = c->state_dir != NULL && access(DR_CLI_SERVICE_DIR, F_OK) == 0;
        return dr_fail(err, DR_NOT_FOUND,
                       "no operations in %s: nothing was run there yet; name another folder with "
                       "--data DIR or $DROVER_DATA%s",
                       c->data_dir,
                       has_service ? ". For the service's operations, use sudo -u drover drover"
                                   : "");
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
    if (c->log != NULL) {
        return DR_OK;
    }
    if (c->config.log_file != NULL) {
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

DR_PRINTF(2, 0) static void put_message(const char *before, const char *fmt, va_list list)
{
    DR_AUTO(free) char *text = dr_vasprintf(fmt, list);
    DR_AUTO(free) char *line = dr_asprintf("%s%s\n", before, text);
    dr_cli_write(line, stderr);
}

void dr_cli_say(const struct dr_cli *c, const char *fmt, ...)
{
    if (c->is_quiet) {
        return;
    }
    va_list list;
    va_start(list, fmt);
    put_message("", fmt, list);
    va_end(list);
}

void dr_cli_warn(const char *fmt, ...)
{
    va_list list;
    va_start(list, fmt);
    put_message("warning: ", fmt, list);
    va_end(list);
}

void dr_cli_print_error(const char *fmt, ...)
{
    va_list list;
    va_start(list, fmt);
    put_message("drover: ", fmt, list);
    va_end(list);
}

void dr_cli_put_columns(const struct dr_column *columns, size_t count, json_t *list,
                        dr_print_row_fn *fill)
{
    DR_AUTO(str) struct dr_str out = {0};
    dr_print_columns(columns, count, json_array_size(list), fill, list, &out);
    if (out.len > 0) {
        dr_cli_write(out.data + 1, stdout); /* without the table's empty first line */
    }
}

enum dr_code dr_cli_put_json(json_t *j, struct dr_err *err)
{
    if (j == NULL) {
        return dr_fail_text(err);
    }
    /* A failing write shows in ferror(stdout), which the end of the program looks at. */
    int rc = json_dumpf(j, stdout, JSON_INDENT(2) | JSON_PRESERVE_ORDER | JSON_ENCODE_ANY);
    json_decref(j);
    if (rc != 0 && ferror(stdout) == 0) {
        return dr_fail_text(err);
    }
    (void)fputc('\n', stdout);
    return DR_OK;
}

void dr_cli_put_line(const char *fmt, ...)
{
    va_list list;
    va_start(list, fmt);
    DR_AUTO(free) char *text = dr_vasprintf(fmt, list);
    va_end(list);
    DR_AUTO(free) char *line = dr_asprintf("%s\n", text);
    dr_cli_write(line, stdout);
}

void dr_cli_put_text(struct dr_str *s)
{
    dr_cli_write(dr_str_text(s), stdout);
    dr_str_fini(s);
}

enum dr_code dr_cli_id(const struct dr_cli *c, uint32_t n, int64_t *out, struct dr_err *err)
{
    if (n >= c->word_count || !dr_parse_i64(c->word[n], out) || *out <= 0) {
        return dr_fail(err, DR_USAGE, "\"%.60s\" is not the number of %s; drover %s lists them%s",
                       n < c->word_count ? c->word[n] : "", n == 0 ? "an operation" : "a step",
                       n == 0 ? "status" : "steps OP",
                       n == 0 ? ", and last stands for the latest" : "");
    }
    return DR_OK;
}

enum dr_code dr_cli_op(struct dr_cli *c, struct dr_op *op, struct dr_err *err)
{
    int64_t id = 0;
    DR_TRY(dr_cli_id(c, 0, &id, err));
    DR_TRY(dr_cli_queue(c, true, err));
    return dr_queue_op(c->queue, id, op, err);
}

bool dr_cli_has_kind_config(const struct dr_cli *c)
{
    return c->command != NULL && c->command->kind != NULL && c->command->kind->form->reads_config &&
           dr_args_has(c->args, "config");
}

const char *dr_cli_idempotency_key(const struct dr_cli *c)
{
    return dr_args_text(c->args, "idempotency-key",
                        c->served != NULL ? c->served->call->idempotency_key : NULL);
}

bool dr_cli_names_operation(const struct dr_cli *c)
{
    return dr_command_is(c->command, "run") && c->word[0][0] != '\0' &&
           c->word[0][strspn(c->word[0], "0123456789")] == '\0';
}

void dr_cli_say_unowned(const struct dr_cli *c, const char *verb, int64_t op_id)
{
    dr_cli_say(c, "no process is working on this %s; start: drover %s %lld",
               dr_queue_is_shared(c->queue) ? "state" : "operation", verb, (long long)op_id);
}

bool dr_cli_mark_interrupted(const struct dr_cli *c, json_t *answer)
{
    struct dr_op op;
    return !c->is_json && c->queue != NULL &&
           dr_queue_op(c->queue, dr_json_get_integer(answer, "operation"), &op, NULL) == DR_OK &&
           dr_show_is_interrupted(c->queue, &op) &&
           json_object_set_new(answer, "status", json_string(dr_show_status(c->queue, &op))) == 0;
}

struct dr_cli_reason dr_cli_reason(const struct dr_cli *c)
{
    struct dr_cli_reason shown = {0};
    const char *given = dr_args_text(c->args, "reason", "");
    (void)dr_secret_hide(given, strlen(given), shown.text, sizeof shown.text);
    return shown;
}
