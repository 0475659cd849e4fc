/* SPDX-License-Identifier: Apache-2.0 */
/* Finds and runs the command in argv, and turns its result into an exit code. */
#include "cli/cli.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/redact.h"
#include "cli/commands/commands.h"
#include "cli/dispatch/dispatch.h"
#include "cli/output/decide.h"
#include "cli/output/output.h"
#include "cli/setup_private.h"
#include "cli/work/work.h"
#include "engine/queue/reserve.h"
#include "management/policy/runner.h"

static enum dr_code run_command(struct dr_cli *c, int argc, const char *const *argv,
                                struct dr_args *args, int *exit_out, struct dr_err *err)
{
    DR_TRY(dr_cli_read_command(c, argc, argv, dr_global_options(), args, err));
    if (c->command->kind != nullptr || strstr(c->command->args, "JOB") != nullptr ||
        dr_option_find(c->command->options, "accept") != nullptr) {
        dr_cli_note_line(c, argc, argv);
    }
    if (!dr_args_has(args, "help")) {
        DR_TRY(dr_cli_choose_server(c, err));
    }
    if (!dr_command_is(c->command, "help")) {
        DR_TRY(dr_cli_init(c, err));
        dr_cli_aim_hints(c);
    }
    dr_cli_print_unit_warnings(c);
    if (c->command->frees_space && c->server == nullptr && !c->is_dry_run) {
        dr_queue_use_reserve_in(c->data_dir);
    }
    DR_TRY(dr_cli_find_last(c, err));
    const bool is_sent = c->server != nullptr && c->command->reach.way == DR_WAY_SENT;
    return is_sent ? dr_cli_forward(c, nullptr, exit_out, err)
                   : c->command->action(c, exit_out, err);
}

static bool is_version_asked(int argc, const char *const *argv)
{
    return argc == 2 && (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "-V") == 0);
}

/* A failed write to standard output fails the command: a full disk must not look like success. */
static enum dr_exit flush_output(enum dr_exit code)
{
    bool is_lost = fflush(stdout) != 0 || ferror(stdout) != 0;
    if (!is_lost) {
        return code;
    }
    (void)fputs("drover: standard output could not be written\n", stderr);
    return code == DR_EXIT_DONE ? DR_EXIT_FULL : code;
}

/* Reads argv, because a mistake before --json ends the parsing of the options. */
static bool is_json_asked(int argc, const char *const *argv)
{
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "--json") == 0) {
            return true;
        }
    }
    return false;
}

struct words {
    int count;
    const char *const *at;
};

/* A copy, with `options` (which may be NULL) after its other options. */
static struct words copy_words(struct dr_arena *arena, struct words from, const json_t *options)
{
    const size_t count = (size_t)from.count + json_array_size(options);
    const char **copy = dr_arena_array(arena, count + 1, sizeof *copy);
    const char **to = copy;
    int i = 0;
    for (; i < from.count && strcmp(from.at[i], "--") != 0; i++) {
        *to++ = dr_arena_strdup(arena, from.at[i]);
    }
    DR_JSON_EACH (option, options) {
        *to++ = dr_arena_strdup(arena, json_string_value(option));
    }
    for (; i < from.count; i++) {
        *to++ = dr_arena_strdup(arena, from.at[i]);
    }
    *to = nullptr;
    return (struct words){(int)count, copy};
}

/* Returns the options that a person has agreed to add, or NULL. */
static json_t *show_failure(struct dr_cli *c, enum dr_code rc, struct dr_err *err, bool is_json)
{
    /* A daemon's output is a log, but it has read no rows before its state is open. */
    const bool may_quote_rows = c->queue != nullptr && dr_command_is(c->command, "serve");
    if (!may_quote_rows) {
        (void)dr_redact_reveal(err);
    }
    if (dr_cli_can_ask_decisions(c)) {
        return dr_cli_ask_decisions(c, &err->cited);
    }
    dr_cli_print_failure(c, rc, err, is_json);
    return nullptr;
}

/* *decided_out gets the options with which a person wants it run again, or NULL. */
static int run_once(int argc, const char *const *argv, struct dr_cli_stop *stop, dr_serve_fn *serve,
                    json_t **decided_out)
{
    struct dr_err err = {};
    struct dr_args args;
    int exit_code = DR_EXIT_DONE;
    static const char *const version_argv[] = {"drover", "version"};
    struct dr_cli c = {.args = &args, .stop = stop, .serve = serve, .log_fd = -1, .turn_fd = -1};

    dr_cli_choose_colour(is_json_asked(argc, argv));
    dr_cli_choose_line_width();
    if (is_version_asked(argc, argv)) {
        argv = version_argv;
    }
    const enum dr_code rc = run_command(&c, argc, argv, &args, &exit_code, &err);
    if (rc != DR_OK) {
        /* Shared state is a server, not a folder that cannot be written. */
        const bool is_state_away =
            c.state_url != nullptr && (rc == DR_UNREACHABLE || rc == DR_DENIED);
        exit_code = (int)dr_exit_of(rc, is_state_away ? DR_AT_STORE : c.error_source);
    }
    if (c.command != nullptr && exit_code != DR_EXIT_DONE) {
        dr_cli_report_failure(&c, rc != DR_OK && err.msg[0] != '\0' ? err.msg
                                                                    : dr_exit_text(exit_code));
    }
    *decided_out = rc == DR_OK ? nullptr : show_failure(&c, rc, &err, is_json_asked(argc, argv));
    if (dr_policy_has_stragglers()) {
        _exit((int)flush_output((enum dr_exit)exit_code));
    }
    dr_cli_fini(&c);
    return (int)flush_output((enum dr_exit)exit_code);
}

int dr_cli_main(int argc, const char *const *argv, struct dr_cli_stop *stop, dr_serve_fn *serve)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    struct words now = {argc, argv};
    dr_commands_register();
    for (;;) {
        /* A run overwrites the passwords in its words. */
        const struct words typed = copy_words(arena, now, nullptr);
        DR_AUTO(json) json_t *decided = nullptr;
        const int exit_code = run_once(now.count, now.at, stop, serve, &decided);
        if (decided == nullptr) {
            return exit_code;
        }
        now = copy_words(arena, typed, decided);
    }
}
