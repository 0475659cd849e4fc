/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a call goes to a daemon, and checks the caller's roles there. Any thread. */
#include <stdlib.h>
#include <string.h>

#include "cli/dispatch/dispatch.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "management/access/access.h"

constexpr size_t WHAT_BYTES = 128;

static bool find_rule(const struct dr_cli *c, const struct dr_given *given,
                      struct dr_access_rule *out)
{
    const char *scope = c->command->reach.way == DR_WAY_JOB ? "job command" : c->command->name;
    return dr_access_find(scope, given->option->name, out) ||
           dr_access_find("command", given->option->name, out);
}

static bool names_a_path(const struct dr_cli *c)
{
    if (c->word_count == 0) {
        return false;
    }
    return dr_command_is(c->command, "archive find") ||
           ((dr_command_is(c->command, "archive show") ||
             dr_command_is(c->command, "archive export")) &&
            c->word[0][strspn(c->word[0], "0123456789")] != '\0');
}

const char *dr_reach_why_local(const struct dr_cli *c)
{
    const struct dr_reach *reach = &c->command->reach;
    if (reach->way == DR_WAY_LOCAL) {
        return reach->why_local != nullptr ? reach->why_local : "it has no remote form";
    }
    for (uint32_t i = 0; reach->way == DR_WAY_SENT && i < c->args->given_count; i++) {
        struct dr_access_rule rule;
        if (find_rule(c, &c->args->given[i], &rule) && dr_access_touches(&rule, "local")) {
            return "with --map, --people-from or --output, it uses files of this machine";
        }
    }
    return names_a_path(c) ? "with a path, it reads the archive from this machine" : nullptr;
}

/* A job's other options have become its keys on the client, and are dropped. */
static enum dr_code check_options(struct dr_cli *c, struct dr_args *args, struct dr_err *err)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < args->given_count; i++) {
        char what[WHAT_BYTES];
        struct dr_access_rule rule;
        const struct dr_given given = args->given[i];
        (void)snprintf(what, sizeof what, "--%s", given.option->name);
        if (find_rule(c, &given, &rule)) {
            args->given[kept++] = given;
            DR_TRY(dr_access_check_text(c->served->call, &rule, what, given.text, err));
        } else if (c->command->reach.way != DR_WAY_JOB) {
            return dr_fail(err, DR_USAGE, "%s is not marked as safe for a daemon's callers", what);
        } else if (dr_cli_unit_warning(&given, what, sizeof what)) {
            args->given[kept++] = given; /* a bare number, of which the plan warns */
        }
    }
    args->given_count = kept;
    return DR_OK;
}

enum dr_code dr_reach_check_roles(struct dr_cli *c, struct dr_args *args, struct dr_err *err)
{
    char what[WHAT_BYTES];
    (void)snprintf(what, sizeof what, "drover %s", c->command->name);
    DR_TRY(dr_cli_need(c, c->command->reach.role, what, err));
    if (dr_command_is(c->command, "cleanup") && !c->is_dry_run) {
        DR_TRY(dr_cli_need(c, DR_ROLE_ADMIN, "a cleanup that is not a dry run", err));
    }
    /* A path reaches the archives of every data folder that the daemon's user can read. */
    if (dr_command_is(c->command, "archive import") && c->word_count > 0) {
        DR_TRY(dr_cli_need(c, DR_ROLE_ROWS, "an import from a path", err));
        if (c->word[0][0] != '/' && strstr(c->word[0], "://") == nullptr) {
            return dr_fail(
                err, DR_USAGE,
                "with a daemon, PATH must be an absolute path on its machine, or an s3:// "
                "URL");
        }
    }
    return check_options(c, args, err);
}

/* A command may have an option of the same name. */
static bool has_global(const struct dr_args *a, const char *name)
{
    return dr_args_given(a, dr_option_find(dr_global_options(), name)) != nullptr;
}

/* Ignoring them would put an archive in another place than was asked for, or in the clear. */
static enum dr_code refuse_settings(const struct dr_args *a, struct dr_err *err)
{
    static const char *const settings[] = {"state", "archive", "key-file", "policies"};
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        if (has_global(a, settings[i])) {
            return dr_fail(
                err, DR_USAGE,
                "--%s cannot be used with --server or $DROVER_SERVER; give it to drover serve",
                settings[i]);
        }
    }
    return DR_OK;
}

enum dr_code dr_cli_choose_server(struct dr_cli *c, struct dr_err *err)
{
    const char *given = dr_args_text(c->args, "server", nullptr);
    const char *variable = getenv("DROVER_SERVER");
    const char *why_local = dr_reach_why_local(c);
    if (given != nullptr && given[0] == '\0') { /* an unset variable must not mean "run here" */
        return dr_fail(err, DR_USAGE, "--server needs the URL of a daemon");
    }
    if (given != nullptr && why_local != nullptr) {
        return dr_fail(err, DR_USAGE, "drover %s cannot be used with --server: %s",
                       c->command->name, why_local);
    }
    c->server = given;
    if (given == nullptr && why_local == nullptr && variable != nullptr && variable[0] != '\0' &&
        !has_global(c->args, "data") && !has_global(c->args, "state")) {
        c->server = variable;
    }
    return c->server != nullptr ? refuse_settings(c->args, err) : DR_OK;
}
