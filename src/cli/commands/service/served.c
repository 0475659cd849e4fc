/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a client's command in the daemon; see served.h. Runs in the connection's thread. */
#include "cli/invocation/served.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/version.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/commands/policy/policy.h"
#include "cli/commands/service/service.h"
#include "cli/commands/steer/steer.h"
#include "cli/dispatch/dispatch.h"
#include "cli/job/job.h"
#include "cli/work/work.h"
#include "engine/plan/layout.h"

constexpr int OUTPUT_BYTES_MAX = 24 * 1024 * 1024;
constexpr int ARGUMENTS_MAX = DR_ARGS_WORDS_MAX + DR_ARGS_OPTIONS_MAX;

/* All other global options concern the client's machine. */
static const struct dr_option client_options[] = {
    {"json", nullptr, "", .type = DR_OPT_FLAG},
    {"quiet", nullptr, "", .type = DR_OPT_FLAG},
    {"yes", nullptr, "", .type = DR_OPT_FLAG},
    {},
};

struct request {
    const json_t *arguments, *job;
    const char *job_name;
    int64_t stored_id, ended_id;
    int64_t line_width; /* of the client's terminal, or 0 */
    char **argv;        /* copies, because commands overwrite passwords in them */
    int argc;
    struct dr_args args;
    struct dr_cli_stop stop;
    struct dr_served served;
    struct dr_cli cli;
};

/* --- the request ------------------------------------------------------------------------------ */

static enum dr_code read_body(const json_t *body, struct request *r, struct dr_err *err)
{
    struct dr_jr reader;
    dr_jr_init(&reader, body, "body", err);
    (void)dr_jr_array(&reader, "arguments", true, ARGUMENTS_MAX, &r->arguments);
    (void)dr_jr_object(&reader, "job", false, &r->job);
    (void)dr_jr_string(&reader, "job_name", false, &r->job_name);
    (void)dr_jr_bool(&reader, "terminal", false, &r->served.has_terminal);
    (void)dr_jr_i64(&reader, "width", false, DR_LINE_WIDTH_MIN, DR_LINE_WIDTH_MAX, &r->line_width);
    (void)dr_jr_string(&reader, "confirmed", false, &r->served.confirmed);
    (void)dr_jr_i64(&reader, "stored", false, 1, INT64_MAX, &r->stored_id);
    (void)dr_jr_i64(&reader, "ended", false, 1, INT64_MAX, &r->ended_id);
    return dr_jr_finish(&reader);
}

static enum dr_code parse_arguments(struct request *r, struct dr_err *err)
{
    const size_t count = json_array_size(r->arguments);
    r->argv = dr_calloc(count + 1, sizeof *r->argv);
    for (r->argc = 1; (size_t)r->argc <= count; r->argc++) {
        const char *text = json_string_value(json_array_get(r->arguments, (size_t)r->argc - 1));
        if (text == nullptr) {
            return dr_fail(err, DR_INPUT, "body.arguments[%d]: must be a text", r->argc - 1);
        }
        r->argv[r->argc] = dr_strdup(text);
    }
    enum dr_code rc = dr_cli_read_command(&r->cli, r->argc, (const char *const *)r->argv,
                                          client_options, &r->args, err);
    /* A client of this version refuses an unknown option or command by itself. */
    if (rc == DR_USAGE && r->cli.command == nullptr) {
        dr_wrap(err, "the daemon runs drover %s; check that the client does too", DROVER_VERSION);
    }
    r->cli.is_json = dr_args_has(&r->args, "json");
    r->cli.is_quiet = dr_args_has(&r->args, "quiet");
    r->cli.is_yes = dr_args_has(&r->args, "yes");
    r->cli.is_dry_run = dr_args_has(&r->args, "dry-run");
    return rc;
}

/* The command borrows all of it from the daemon, so it is never given to dr_cli_fini. */
static void borrow_context(const struct dr_command_call *call, struct request *r)
{
    const struct dr_serve *serve = call->serve;
    r->served.call = call;
    r->cli = (struct dr_cli){.args = &r->args,
                             .stop = &r->stop,
                             .served = &r->served,
                             .data_dir = dr_queue_data_dir(serve->queue),
                             .config = *serve->config,
                             .context = *serve->context,
                             .queue = serve->queue,
                             .log = serve->log,
                             .log_fd = -1,
                             .turn_fd = -1,
                             .is_following = true};
    dr_copy_text(r->cli.who, sizeof r->cli.who, call->who);
}

/* --- running ---------------------------------------------------------------------------------- */

static enum dr_code conclude(struct dr_cli *c, int64_t op_id, int *exit_out, struct dr_err *err)
{
    if (dr_command_is(c->command, "watch")) {
        return dr_cli_conclude_watch(c, op_id, exit_out, err);
    }
    if (dr_command_is(c->command, "policy run")) {
        return dr_cli_policy_conclude(c, op_id, exit_out, err);
    }
    dr_cli_call_parties(c, op_id);
    dr_cli_say_account(c, op_id);
    if (c->command->reach.way != DR_WAY_JOB) {
        return dr_cli_conclude_rollback(c, op_id, exit_out, err);
    }
    enum dr_code rc = dr_cli_conclude(c, op_id, false, exit_out, err);
    return dr_cli_report_op(c, op_id, rc, *exit_out, err);
}

/* The action of a job's command reads files, so the daemon must never call it for a client. */
static enum dr_code check_way(const struct request *r, struct dr_err *err)
{
    const struct dr_cli *c = &r->cli;
    const enum dr_way way = c->command->reach.way;
    const char *why_local = dr_reach_why_local(c);
    if (why_local != nullptr || way == DR_WAY_ROUTE) {
        return dr_fail(err, DR_USAGE, "a daemon does not run drover %s: %s", c->command->name,
                       why_local != nullptr ? why_local : "it has routes of its own");
    }
    if (dr_args_has(c->args, "trial")) {
        return dr_fail(err, DR_USAGE,
                       "--trial cannot be used with a daemon: it runs the steps in the "
                       "command's own process");
    }
    const bool may_follow = way == DR_WAY_JOB || dr_command_is(c->command, "watch") ||
                            dr_command_is(c->command, "rollback") ||
                            dr_command_is(c->command, "policy run") ||
                            dr_command_is(c->command, "stop");
    if ((r->ended_id != 0 && !may_follow) || (r->stored_id != 0 && way != DR_WAY_JOB)) {
        return dr_fail(err, DR_INPUT, "body: drover %s follows no operation", c->command->name);
    }
    const bool needs_job =
        way == DR_WAY_JOB && !dr_cli_names_operation(c) && r->stored_id == 0 && r->ended_id == 0;
    if (needs_job != (r->job != nullptr)) {
        return dr_fail(err, DR_INPUT, "body.job: %s",
                       needs_job ? "is missing" : "is not used by this command");
    }
    return DR_OK;
}

static enum dr_code run(struct request *r, int *exit_out, struct dr_err *err)
{
    struct dr_cli *c = &r->cli;
    const struct dr_command_call *call = r->served.call;
    const struct dr_reach *reach = &c->command->reach;
    DR_TRY(check_way(r, err));
    DR_TRY(dr_reach_check_roles(c, &r->args, err));
    if (r->ended_id != 0) {
        return conclude(c, r->ended_id, exit_out, err);
    }
    if (r->stored_id != 0) {
        return dr_cli_say_stored(c, r->stored_id, err);
    }
    if ((reach->is_heavy || c->is_dry_run) && !dr_cli_names_operation(c)) {
        DR_TRY(call->take_turn(call->call, err));
    }
    return r->job != nullptr
               ? dr_cli_plan_for_client(c, (json_t *)r->job, r->job_name, exit_out, err)
               : c->command->action(c, exit_out, err);
}

static ssize_t collect(void *arg, const char *data, size_t bytes)
{
    struct dr_str *text = arg;
    if (text->len + bytes > OUTPUT_BYTES_MAX) {
        return 0;
    }
    dr_str_addn(text, data, bytes);
    return (ssize_t)bytes;
}

static enum dr_code run_collecting(struct request *r, int *exit_out, struct dr_err *err)
{
    const cookie_io_functions_t functions = {.write = collect};
    FILE *out = fopencookie(&r->served.out, "w", functions);
    FILE *messages = fopencookie(&r->served.messages, "w", functions);
    if (out == nullptr || messages == nullptr) {
        dr_mem_exit();
    }
    dr_cli_redirect(out, messages);
    dr_layout_set_line_width((size_t)r->line_width);
    enum dr_code rc = run(r, exit_out, err);
    dr_layout_set_line_width(0);
    dr_cli_redirect(nullptr, nullptr);
    const bool is_cut = fflush(out) != 0 || ferror(out) != 0;
    (void)fclose(out);
    if (is_cut) {
        dr_str_clear(&r->served.out);
        r->cli.error_source = DR_AT_NOTHING;
        rc =
            dr_fail(err, DR_REFUSED,
                    "a daemon sends at most %d MiB of output; ask for less, or for rows use drover "
                    "archive export",
                    OUTPUT_BYTES_MAX >> 20);
    }
    (void)fclose(messages);
    return rc;
}

/* A name that was cut to fit its column may end inside a character. */
static json_t *text_json(struct dr_str *text)
{
    json_t *j = json_string(dr_str_text(text));
    for (size_t at = 0; j == nullptr && at < text->len;) {
        const unsigned char first = (unsigned char)text->data[at];
        const size_t bytes = first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
        json_t *one =
            first < 0x80 || at + bytes > text->len ? nullptr : json_stringn(text->data + at, bytes);
        if (one == nullptr && first >= 0x80) {
            text->data[at] = '?';
        }
        at += one != nullptr ? bytes : 1;
        json_decref(one);
    }
    return j != nullptr ? j : json_string(dr_str_text(text));
}

static json_t *output_json(struct dr_served *s, int exit_code)
{
    return json_pack("{s:i, s:o, s:o, s:O?, s:o, s:b, s:O?, s:O?}", "exit_code", exit_code,
                     "stdout", text_json(&s->out), "stderr", text_json(&s->messages), "question",
                     s->question, "follow",
                     s->follow_id != 0 ? json_integer(s->follow_id) : json_null(), "moving",
                     (int)s->is_moving, "report", s->report, "export", s->export);
}

static enum dr_code answer(struct request *r, const json_t *body, json_t **out, struct dr_err *err)
{
    int exit_code = DR_EXIT_DONE;
    DR_TRY(read_body(body, r, err));
    DR_TRY(parse_arguments(r, err));
    const enum dr_code rc = run_collecting(r, &exit_code, err);
    *out =
        output_json(&r->served, rc == DR_OK ? exit_code : (int)dr_exit_of(rc, r->cli.error_source));
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

enum dr_code dr_cli_serve_command(const struct dr_command_call *call, json_t **out,
                                  struct dr_err *err)
{
    DR_AUTO(free) struct request *r = dr_calloc(1, sizeof *r);
    *out = nullptr;
    r->job_name = "job";
    borrow_context(call, r);
    const enum dr_code rc = answer(r, call->body, out, err);
    *call->error_source = r->cli.error_source;
    *call->refusals = r->cli.refusals;
    for (int i = 1; i < r->argc; i++) {
        dr_text_wipe(r->argv[i]);
    }
    dr_free((void *)r->argv);
    dr_str_fini(&r->served.out);
    dr_str_fini(&r->served.messages);
    json_decref(r->served.question);
    json_decref(r->served.report);
    json_decref(r->served.export);
    return rc;
}
