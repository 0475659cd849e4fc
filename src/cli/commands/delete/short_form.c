/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the short form of any kind. The job then takes the
 * same path as a job file, so no check is skipped. Main thread. */
#include <stdio.h>
#include <string.h>

#include "base/secret.h"
#include "cli/commands/delete/delete.h"
#include "cli/job/job.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/operation/show.h"

constexpr int SECONDS_PER_HOUR = 3600;
constexpr int SECONDS_PER_MINUTE = 60;
constexpr size_t WHEN_BYTES = 40;
constexpr size_t URL_BYTES = 512;

static enum dr_code load_config(const char *path, json_t **out, struct dr_err *err)
{
    enum dr_code rc = dr_json_load(path, out, err);
    if (rc == DR_NOT_FOUND) {
        return dr_fail(err, DR_INPUT, "%s: there is no such configuration file", path);
    }
    return rc == DR_OK || rc == DR_NOMEM ? rc : DR_INPUT;
}

static enum dr_code check_required(const struct dr_cli *c, struct dr_err *err)
{
    for (const struct dr_option *o = c->command->options; o->name != nullptr; o++) {
        if (o->is_required && !dr_args_has(c->args, o->name)) {
            return dr_fail(err, DR_USAGE, "drover %s needs --%s; see drover help %s",
                           c->command->name, o->name, c->command->name);
        }
    }
    return DR_OK;
}

static enum dr_code build_job(const struct dr_cli *c, struct dr_draft *d, struct dr_err *err)
{
    const struct dr_form *form = c->command->kind->form;
    DR_TRY(dr_cli_has_kind_config(c)
               ? load_config(dr_args_text(c->args, "config", ""), &d->config, err)
               : check_required(c, err));
    DR_TRY(dr_cli_fill_job(c, d->given, d->job, err));
    json_t *words = nullptr;
    if (form->takes_words) {
        DR_TRY(dr_cli_take_words(c, &words, err));
    }
    if (form->name_key != nullptr &&
        json_object_set_new(d->job, form->name_key,
                            form->takes_words ? words : json_string(c->word[0])) != 0) {
        return dr_fail(err, DR_INPUT, "the %s's name is not valid UTF-8", form->name_key);
    }
    return form->finish != nullptr ? form->finish(d, err) : DR_OK;
}

/* Opens the log that the configuration file names, before there is anything to log. */
static enum dr_code open_log(struct dr_cli *c, const struct dr_draft *d, struct dr_err *err)
{
    if (d->is_log_level_given && !dr_args_has(c->args, "log-level")) {
        c->log_level = d->log_level;
        c->is_log_level_given = true;
    }
    if (d->log_file == nullptr) {
        return DR_OK;
    }
    const char *before = c->config.log_file;
    c->config.log_file = d->log_file;
    enum dr_code rc = dr_cli_log(c, DR_LOG_INFO, err);
    c->config.log_file = before; /* the name is freed with the configuration */
    return rc;
}

static void say_start(struct dr_cli *c, const json_t *job)
{
    char url[URL_BYTES];
    char name[URL_BYTES];
    char when[WHEN_BYTES];
    const char *store = dr_json_get_text(job, "store");
    const char *database = dr_json_get_text(job, "database");
    if (database != nullptr) { /* not checked yet: it may be the URL, in the wrong option */
        database = dr_secret_hide(database, strlen(database), name, sizeof name);
    }
    dr_cli_say(c, "%s of %s on %s: %s, started %s", c->command->kind->form->title,
               database == nullptr ? "?" : database,
               dr_url_redact(store == nullptr ? "?" : store, url, sizeof url),
               c->is_dry_run ? "dry run, nothing is touched" : "LIVE",
               dr_show_when(dr_wall_now(), when, sizeof when));
}

static void say_end(struct dr_cli *c, dr_mono_ms begin, enum dr_code rc, int exit_code)
{
    char when[WHEN_BYTES];
    uint64_t s = (uint64_t)(dr_mono_now() - begin) / 1000;
    const char *how = rc != DR_OK ? "failed" : exit_code != 0 ? "not done" : "done";
    dr_cli_say(c, "%s %s (%s), ended %s after %lluh %llum %llus", c->command->kind->form->title,
               how, c->is_dry_run ? "dry run" : "live",
               dr_show_when(dr_wall_now(), when, sizeof when),
               (unsigned long long)(s / SECONDS_PER_HOUR),
               (unsigned long long)(s / SECONDS_PER_MINUTE % SECONDS_PER_MINUTE),
               (unsigned long long)(s % SECONDS_PER_MINUTE));
}

static enum dr_code run_draft(struct dr_cli *c, const struct dr_draft *d, int *exit_out,
                              struct dr_err *err)
{
    char event[DR_NAME_BYTES];
    const struct dr_form *form = c->command->kind->form;
    const dr_mono_ms begin = dr_mono_now();
    c->is_dry_run = d->is_dry_run;
    dr_cli_hide_urls(c->args); /* the job has its own copies */
    if (form->is_detached && c->server != nullptr && !c->is_dry_run) {
        return dr_cli_submit_there(c, d->job, "job", err);
    }
    if (form->title == nullptr) {
        return dr_cli_run_job(c, d->job, "job", exit_out, err);
    }
    say_start(c, d->job);
    enum dr_code rc = dr_cli_run_job(c, d->job, "job", exit_out, err);
    say_end(c, begin, rc, *exit_out);
    if (rc != DR_OK && d->log_file != nullptr) { /* the caller prints the error on the screen */
        (void)snprintf(event, sizeof event, "%s failed", form->title);
        dr_log_err(c->log, DR_LOG_ERROR, event, err);
    }
    return rc;
}

static enum dr_code answer_or_run(struct dr_cli *c, const struct dr_draft *d, int *exit_out,
                                  struct dr_err *err)
{
    const struct dr_form *form = c->command->kind->form;
    DR_AUTO(str) struct dr_str text = {};
    DR_AUTO(json) json_t *answer = nullptr;
    if (form->answer != nullptr) {
        dr_cli_hide_urls(c->args);
        DR_TRY(form->answer(d, &answer, &text, err));
    }
    if (answer == nullptr) {
        DR_TRY(run_draft(c, d, exit_out, err));
    } else if (c->is_json) {
        DR_TRY(dr_cli_put_json(json_incref(answer), err));
    } else {
        dr_cli_put_text(&text);
    }
    return DR_OK;
}

static void dr_auto_draft(struct dr_draft *d)
{
    json_decref(d->job);
    json_decref(d->given);
    json_decref(d->config);
}

enum dr_code dr_cli_short_form(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(draft)
    struct dr_draft d = {.job = json_pack("{s:s}", "kind", c->command->kind->name),
                         .given = json_object(),
                         .is_dry_run = c->is_dry_run};
    DR_TRY(build_job(c, &d, err));
    DR_TRY(open_log(c, &d, err));
    return answer_or_run(c, &d, exit_out, err);
}
