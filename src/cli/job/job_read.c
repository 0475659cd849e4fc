/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a job from a file or from options, and parses it. Touches no store. Main thread, or that of
 * a client's connection. */
#include "cli/invocation/names.h"
#include "cli/job/job.h"
#include "cli/job/job_private.h"
#include "cli/options/reword.h"
#include "cli/output/output.h"
#include "data/warning.h"
#include "engine/draft.h"
#include "engine/schema/schema.h"

constexpr size_t WARNING_BYTES = 4096;

static enum dr_code read_option(const struct dr_args *a, const struct dr_given *given,
                                json_t *values, struct dr_err *err)
{
    const struct dr_option *o = given->option;
    if (o->type != DR_OPT_NAME || given->text != a->stdin_dash) {
        return dr_draft_give(values, o, given->text, err);
    }
    enum dr_code rc = dr_cli_read_names(dr_draft_list(values, o), err);
    if (rc != DR_OK) {
        dr_wrap(err, "--%s", o->name);
    }
    return rc;
}

enum dr_code dr_cli_fill_job(const struct dr_cli *c, json_t *values, json_t *job,
                             struct dr_err *err)
{
    if (values == nullptr || job == nullptr) {
        return dr_fail_text(err);
    }
    for (uint32_t i = 0; i < c->args->given_count; i++) {
        DR_TRY(read_option(c->args, &c->args->given[i], values, err));
    }
    return dr_draft_set_keys(c->command->options, values, job, err);
}

enum dr_code dr_cli_add_options(const struct dr_cli *c, json_t *job, struct dr_err *err)
{
    DR_AUTO(json) json_t *values = json_object();
    return dr_cli_fill_job(c, values, job, err);
}

enum dr_code dr_cli_tuning_options(const struct dr_cli *c, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = json_object();
    DR_TRY(dr_cli_add_options(c, job, err));
    *out = json_incref(json_object_get(job, "tuning"));
    return DR_OK;
}

bool dr_cli_needs_catalog(const json_t *job)
{
    const char *name = dr_json_get_text(job, "kind");
    const struct dr_kind *kind = name != nullptr ? dr_kinds_find(name) : nullptr;
    return kind != nullptr && kind->fixed_store != nullptr;
}

enum dr_code dr_cli_load_job(struct dr_cli *c, const char *path, json_t **out, struct dr_err *err)
{
    c->error_source = DR_AT_NOTHING;
    const enum dr_code rc = dr_schema_load(DR_SCHEMA_JOB, path, &c->job_file, err);
    /* A missing or unreadable job file is an input error, not a missing operation or an unreachable
     * store. */
    if (rc == DR_NOT_FOUND) {
        return dr_fail(err, DR_INPUT, "%s: there is no such job file", path);
    }
    DR_TRY(rc == DR_DENIED || rc == DR_READONLY || rc == DR_IO ? DR_INPUT : rc);
    json_t *job = dr_yaml_root(c->job_file);
    if (json_is_object(job)) {
        if (dr_args_u64(c->args, "max-items", 0) > INT64_MAX) {
            return dr_fail(err, DR_USAGE, "--max-items is too large");
        }
        DR_TRY(dr_cli_add_options(c, job, err));
    }
    *out = json_incref(job);
    return DR_OK;
}

void dr_cli_reword_warnings(const struct dr_cli *c, struct dr_request *r)
{
    char text[WARNING_BYTES];
    for (struct dr_warning *w = dr_warnings_first(r->warnings); w != nullptr; w = w->next) {
        (void)dr_cli_reword(c->command, w->text, &w->cited, text, sizeof text);
        w->text = dr_arena_strdup(r->arena, text);
    }
}

enum dr_code dr_cli_parse_job(struct dr_cli *c, json_t *job, const char *name,
                              struct dr_prepared *out, struct dr_err *err)
{
    c->error_source = DR_AT_NOTHING;
    enum dr_code rc = dr_job_parse(&c->config.rules, json_incref(job), name, out, err);
    if (rc == DR_INPUT) {
        dr_yaml_locate(c->job_file, nullptr, name, err);
    }
    DR_TRY(rc);
    dr_cli_reword_warnings(c, out->request);
    dr_cli_add_unit_warnings(c, out->request);
    return DR_OK;
}
