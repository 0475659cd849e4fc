/* SPDX-License-Identifier: Apache-2.0 */
/* Sets up one invocation: data folder, configuration, keys and user. Nothing is created on disk
 * until a command needs the queue or the log. Main thread. */
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/remote/remote.h"
#include "base/module.h"
#include "base/redact.h"
#include "base/text.h"
#include "base/yaml.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/output/output.h"
#include "cli/setup_private.h"
#include "cli/state/state.h"
#include "engine/privacy/subject/map.h"
#include "tables/map.h"

constexpr size_t PATH_BYTES = 4096;
constexpr size_t HOST_BYTES = 64;
constexpr int USER_BYTES = 60;
constexpr size_t PASSWD_BYTES = 1024;

/* False if the user has no entry. The texts of *entry_out are in `buf`. */
static bool find_user(char buf[PASSWD_BYTES], struct passwd *entry_out)
{
    struct passwd *found = nullptr;
    return getpwuid_r(geteuid(), entry_out, buf, PASSWD_BYTES, &found) == 0 && found != nullptr;
}

static void note_who(struct dr_cli *c)
{
    char host[HOST_BYTES] = "";
    char buf[PASSWD_BYTES];
    struct passwd user = {};
    if (gethostname(host, sizeof host - 1) != 0) {
        dr_copy_text(host, sizeof host, "localhost");
    }
    if (find_user(buf, &user)) {
        (void)snprintf(c->who, sizeof c->who, "%.*s@%s", USER_BYTES, user.pw_name, host);
    } else {
        (void)snprintf(c->who, sizeof c->who, "uid %ld@%s", (long)geteuid(), host);
    }
}

static enum dr_code load_config(struct dr_cli *c, struct dr_err *err)
{
    char beside[PATH_BYTES];
    const char *path =
        dr_cli_has_kind_config(c) ? nullptr : dr_args_text(c->args, "config", nullptr);
    const char *variable = getenv("DROVER_CONFIG");
    if (path == nullptr && variable != nullptr && variable[0] != '\0') {
        path = variable;
    }
    if (path == nullptr) {
        bool has_foreign = false;
        const enum dr_code found =
            dr_config_find(c->data_dir, beside, sizeof beside, &has_foreign, err);
        if (has_foreign) {
            dr_cli_warn("%s/%s is ignored, because it looks like another program's; if it "
                        "is drover's, name it with --config",
                        c->data_dir, DR_CONFIG_COMMON_NAME);
        }
        if (found != DR_OK || beside[0] == '\0') {
            return found;
        }
        path = beside;
    }
    enum dr_code rc = dr_config_load(&c->config, path, err);
    c->context.rules = &c->config.rules;
    c->log_level = c->config.log_level;
    c->is_log_level_given = c->config.is_log_level_given;
    return rc == DR_NOT_FOUND ? DR_INPUT : rc;
}

static enum dr_code read_log_options(struct dr_cli *c, struct dr_err *err)
{
    const char *level = dr_args_text(c->args, "log-level", nullptr);
    const char *format = dr_args_text(c->args, "log-format", "human");
    if (strcmp(format, "human") != 0 && strcmp(format, "json") != 0) {
        return dr_fail(err, DR_USAGE, "--log-format is human or json, not \"%.40s\"", format);
    }
    if (level != nullptr) {
        if (!dr_log_level_parse(level, &c->log_level)) {
            return dr_fail(err, DR_USAGE,
                           "--log-level is error, warn, info or debug, not \"%.40s\"", level);
        }
        c->is_log_level_given = true;
    }
    return DR_OK;
}

/* An empty option means the data folder, whatever the variable and the configuration say. */
static enum dr_code read_archive_url(struct dr_cli *c, struct dr_err *err)
{
    const char *variable = getenv("DROVER_ARCHIVE");
    const bool has_variable = variable != nullptr && variable[0] != '\0';
    const char *url = dr_args_text(c->args, "archive", has_variable ? variable : c->config.archive);
    if (url == nullptr || url[0] == '\0') {
        return DR_OK;
    }
    enum dr_code rc = dr_remote_parse_url(url, c->archive_url, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s",
                dr_args_has(c->args, "archive") ? "--archive"
                : has_variable                  ? "$DROVER_ARCHIVE"
                                                : "\"archive\" in the configuration");
    }
    c->context.archive_url = rc == DR_OK ? c->archive_url : nullptr;
    return rc;
}

static enum dr_code read_policies_path(struct dr_cli *c, struct dr_err *err)
{
    const char *variable = getenv("DROVER_POLICIES");
    const char *path = dr_args_text(
        c->args, "policies", variable != nullptr && variable[0] != '\0' ? variable : nullptr);
    if (path == nullptr) {
        return DR_OK;
    }
    if (path[0] == '\0') {
        return dr_fail(err, DR_USAGE, "--policies needs the path of a file");
    }
    dr_free(c->config.policies);
    c->config.policies = dr_strdup(path);
    return DR_OK;
}

/* In the order of docs/operating/install.md. */
static const char *default_data_dir(struct dr_cli *c)
{
    static const char here[] = DR_CLI_LOCAL_DIR;
    const char *named = getenv("DROVER_DATA");
    const char *state = getenv("XDG_STATE_HOME");
    const char *home = getenv("HOME");
    char buf[PASSWD_BYTES];
    struct passwd user = {};
    struct stat status;
    if (named != nullptr && named[0] != '\0') {
        return named;
    }
    if (access(here, F_OK) == 0 || !dr_is_installed()) {
        return here;
    }
    /* Only for its owner: files that root made there would lock the service out. */
    if (stat(DR_CLI_SERVICE_DIR, &status) == 0 && status.st_uid == geteuid()) {
        return DR_CLI_SERVICE_DIR;
    }
    /* A systemd timer has no $HOME, and must use the same folder as its user's shell. */
    if (home == nullptr && find_user(buf, &user) && access(user.pw_dir, W_OK) == 0) {
        home = user.pw_dir;
    }
    if (state != nullptr && state[0] == '/') {
        c->state_dir = dr_asprintf("%s/drover", state);
    } else if (home != nullptr && home[0] == '/') {
        c->state_dir = dr_asprintf("%s/.local/state/drover", home);
    } else {
        return here;
    }
    return c->state_dir;
}

/* Whether somebody who may not read rows can see this command's errors. */
static bool are_errors_shared(const struct dr_cli *c)
{
    if (c->state_url != nullptr) {
        return !c->is_dry_run && !dr_command_is(c->command, "plan");
    }
    const bool allows_rows = c->config.allows_rows || dr_args_has(c->args, "allow-rows");
    return dr_command_is(c->command, "serve") &&
           (dr_args_has(c->args, "tokens") ||
            (dr_args_has(c->args, "allow-anonymous") && !allows_rows));
}

static enum dr_code read_settings(struct dr_cli *c, struct dr_err *err)
{
    DR_TRY(load_config(c, err));
    dr_subject_map_set_default(c->config.subject_map, c->data_dir);
    DR_TRY(dr_cli_keyring_init(c, err));
    DR_TRY(read_archive_url(c, err));
    DR_TRY(read_policies_path(c, err));
    return dr_cli_read_state_url(c, err);
}

enum dr_code dr_cli_init(struct dr_cli *c, struct dr_err *err)
{
    c->log_fd = -1;
    c->is_json = dr_args_has(c->args, "json");
    c->is_quiet = dr_args_has(c->args, "quiet");
    c->is_yes = dr_args_has(c->args, "yes");
    c->is_dry_run = dr_args_has(c->args, "dry-run");
    c->data_dir =
        dr_args_has(c->args, "data") ? dr_args_text(c->args, "data", nullptr) : default_data_dir(c);
    note_who(c);
    dr_table_map_use_folder(c->data_dir);
    if (c->data_dir[0] == '\0') {
        return dr_fail(err, DR_USAGE, "--data needs the path of a folder");
    }
    const enum dr_code rc = read_settings(c, err);
    if (are_errors_shared(c)) {
        dr_redact_begin();
    }
    return rc == DR_OK ? read_log_options(c, err) : rc;
}

void dr_cli_fini(struct dr_cli *c)
{
    json_decref(c->refusals);
    dr_str_fini(&c->line);
    dr_cli_close_folder(c);
    dr_log_destroy(c->log);
    c->log = nullptr;
    if (c->log_fd >= 0) {
        (void)close(c->log_fd);
        c->log_fd = -1;
    }
    dr_free(c->filter_text);
    c->filter_text = nullptr;
    dr_cli_keyring_fini();
    dr_yaml_destroy(c->job_file);
    c->job_file = nullptr;
    dr_config_fini(&c->config);
    dr_text_wipe(c->state_url);
    c->state_url = nullptr;
    dr_table_map_use_folder(nullptr);
    dr_free(c->state_dir);
    c->state_dir = nullptr;
}
