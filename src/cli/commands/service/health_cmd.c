/* SPDX-License-Identifier: Apache-2.0 */
/* The commands health and alerts, and the named parts of cleanup. */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/yaml.h"
#include "cli/commands/service/service.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/state/history.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/queue/generation.h"
#include "engine/queue/policies.h"
#include "management/health.h"

/* The catalog's files are up to date while another process owns the folder. After a crash they may
 * not be, so the catalog itself is opened when possible. */
static const struct dr_context *context_of(struct dr_cli *c)
{
    struct dr_err ignored = {};
    if (dr_cli_open_catalog(c, true, &ignored) != DR_OK) {
        dr_cli_view_catalog(c);
    }
    return &c->context;
}

static enum dr_code recover(struct dr_cli *c, const struct dr_health_report *r, struct dr_err *err)
{
    DR_AUTO(json) json_t *done = nullptr;
    DR_TRY(dr_cli_own(c, err));
    DR_TRY(dr_cli_open_catalog(c, false, err));
    DR_TRY(dr_health_recover(c->queue, &c->context, r, c->who, dr_args_text(c->args, "keep", ""),
                             &done, err));
    if (c->is_json) {
        return dr_cli_put_json(json_incref(done), err);
    }
    DR_JSON_EACH (one, json_object_get(done, "actions_taken")) {
        dr_cli_put_line("done: %s", json_string_value(one));
    }
    DR_JSON_EACH (one, json_object_get(done, "failed")) {
        dr_cli_put_line("failed: %s: %s", dr_json_get_text(one, "what"),
                        dr_json_get_text(one, "error"));
    }
    DR_JSON_EACH (one, json_object_get(done, "needs_a_person")) {
        dr_cli_put_line("needs a person: %s: %s", dr_json_get_text(one, "what"),
                        dr_json_get_text(one, "why"));
    }
    return DR_OK;
}

static bool has_broken_clusters(const struct dr_health_report *r)
{
    return dr_health_count(r, "non_primary_clusters", true) > 0;
}

/* Uses the alerts' limit for stuck operations, so that health fails when the alert fires. */
static enum dr_code read_health_rules(const struct dr_cli *c, struct dr_health_rules *out,
                                      struct dr_err *err)
{
    struct dr_health_rules configured;
    DR_TRY(dr_health_rules_of(c->config.json, &configured, err));
    dr_health_rules_default(out);
    out->stuck_ms = configured.stuck_ms;
    return DR_OK;
}

/* Accepting lets erased people be restored, and a copy remove the archives of its original. */
static enum dr_code accept_restore(struct dr_cli *c, struct dr_err *err)
{
    char erasures[DR_ERR_BYTES];
    DR_TRY(dr_queue_policy_fact(c->queue, DR_FACT_LOST_ERASURES, erasures, err));
    if (erasures[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_cli_need(c, DR_ROLE_ADMIN, "accepting a restored state", err));
    return dr_queue_accept_restore(c->queue, c->who, err);
}

enum dr_code dr_cli_health(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_health_rules rules;
    DR_AUTO(health_report) struct dr_health_report report = {};
    bool recovers = dr_args_has(c->args, "recover");
    if (!recovers && dr_args_has(c->args, "keep")) {
        return dr_fail(err, DR_USAGE, "--keep needs --recover");
    }
    DR_TRY(read_health_rules(c, &rules, err));
    rules.is_scheduled = recovers;
    DR_TRY(dr_cli_queue(c, true, err));
    dr_cli_catch_up_history(c);
    if (recovers && c->is_yes) {
        DR_TRY(accept_restore(c, err));
    }
    DR_TRY(dr_health_look(c->queue, context_of(c), &rules, &report, err));
    if (!c->is_json) {
        struct dr_str out = {};
        dr_health_print(&report, &out);
        dr_cli_put_text(&out);
    } else if (!recovers) {
        DR_TRY(dr_cli_put_json(dr_health_json(&report), err));
    }
    if (!recovers) {
        *exit_out = report.is_healthy ? DR_EXIT_DONE : DR_EXIT_UNHEALTHY;
        return DR_OK;
    }
    DR_TRY(recover(c, &report, err));
    if (has_broken_clusters(&report)) { /* applications may still get errors */
        dr_health_report_fini(&report);
        DR_TRY(dr_health_look(c->queue, &c->context, &rules, &report, err));
        *exit_out = has_broken_clusters(&report) ? DR_EXIT_UNHEALTHY : *exit_out;
    }
    return DR_OK;
}

/* --- alerts ---------------------------------------------------------------------------------- */

static enum dr_code rules_of(struct dr_cli *c, struct dr_alert_rules *rules, struct dr_err *err)
{
    return dr_alert_rules_parse(json_object_get(c->config.json, "alerts"), rules, err);
}

enum dr_code dr_cli_alerts_rules(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_alert_rules rules;
    DR_AUTO(str) struct dr_str out = {};
    DR_TRY(rules_of(c, &rules, err));
    dr_alerts_prometheus(&rules, &out);
    if (c->is_json) {
        struct dr_yaml *document = nullptr;
        DR_TRY(dr_yaml_parse("rules", dr_str_text(&out), &document, err));
        json_t *groups = json_incref(dr_yaml_root(document));
        dr_yaml_destroy(document);
        return dr_cli_put_json(groups, err);
    }
    dr_cli_put_text(&out);
    return DR_OK;
}

static bool fill_alert(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *alert = json_array_get(list, row);
    const char *calm = dr_json_get_flag(alert, "unknown") ? "unknown" : "ok";
    dr_str_add(&cell[0], dr_json_get_flag(alert, "firing") ? "FIRING" : calm);
    dr_str_add(&cell[1], dr_json_get_string(alert, "alert"));
    dr_str_add(&cell[2], dr_json_get_string(alert, "text"));
    return true;
}

static enum dr_code put_alerts(struct dr_cli *c, const struct dr_alert *alert, bool *any_out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    *any_out = false;
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        const struct dr_alert *a = &alert[i];
        *any_out = *any_out || a->is_firing;
        DR_TRY(dr_json_add(list,
                           json_pack("{s:s,s:b,s:b,s:f,s:f,s:s}", "alert", a->name, "firing",
                                     a->is_firing, "unknown", a->is_unknown, "value", a->value,
                                     "limit", a->limit, "text", a->text),
                           err));
    }
    if (c->is_json) {
        return dr_cli_put_json(json_incref(list), err);
    }
    static const struct dr_column columns[] = {{}, {}, {.is_prose = true}};
    dr_cli_put_columns(columns, sizeof columns / sizeof columns[0], list, fill_alert);
    return DR_OK;
}

static enum dr_code look_for_alerts(struct dr_cli *c, struct dr_health_report *out,
                                    struct dr_err *err)
{
    struct dr_health_rules rules;
    DR_TRY(read_health_rules(c, &rules, err));
    rules.is_scheduled = !dr_args_has(c->args, "dry-run");
    DR_TRY(dr_cli_queue(c, true, err));
    dr_cli_catch_up_history(c);
    const enum dr_code rc = dr_health_look(c->queue, context_of(c), &rules, out, err);
    if (c->served == nullptr) {
        dr_cli_close_folder(c); /* a hook may run drover */
    }
    DR_TRY(rc);
    return dr_cli_queue(c, true, err);
}

static void send_alerts(struct dr_cli *c, const struct dr_alert_rules *rules, enum dr_code state_rc,
                        const struct dr_health_report *report)
{
    DR_AUTO(health_report) struct dr_health_report host = {};
    struct dr_alerter *alerter = dr_alerter_create_for_host(c->data_dir, rules, c->log);
    dr_health_look_at_host(c->queue, c->data_dir, state_rc, &host);
    dr_alerter_look(alerter, &host);
    dr_alerter_destroy(alerter);
    if (state_rc == DR_OK) {
        dr_alerter_create(c->queue, rules, c->log, &alerter);
        dr_alerter_look(alerter, report);
        dr_alerter_destroy(alerter);
    }
}

void dr_cli_alert_lost_state(struct dr_cli *c, enum dr_code rc)
{
    struct dr_alert_rules rules;
    struct dr_err ignored = {};
    if (rules_of(c, &rules, &ignored) == DR_OK && dr_cli_log(c, DR_LOG_WARN, &ignored) == DR_OK) {
        send_alerts(c, &rules, rc, nullptr);
    }
}

/* Checks once, sends new and resolved alerts, and prints their state. */
enum dr_code dr_cli_alerts_check(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_alert_rules rules;
    DR_AUTO(health_report) struct dr_health_report report = {};
    struct dr_alert alert[DR_ALERT_COUNT];
    bool any = false;
    DR_TRY(rules_of(c, &rules, err));
    const enum dr_code rc = look_for_alerts(c, &report, err);
    /* The log's disk may be the one that has failed. */
    const enum dr_code log_rc = dr_cli_log(c, DR_LOG_WARN, rc == DR_OK ? err : &(struct dr_err){});
    if (!c->is_dry_run && c->served == nullptr && rc != DR_STOPPED) { /* a daemon sends its own */
        send_alerts(c, &rules, rc, &report);
    }
    DR_TRY(rc);
    DR_TRY(log_rc);
    dr_alerts_judge(&rules, &report, alert);
    DR_TRY(put_alerts(c, alert, &any, err));
    if (any) {
        *exit_out = DR_EXIT_UNHEALTHY;
    }
    return DR_OK;
}

static bool fill_test_result(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *one = json_array_get(list, row);
    dr_str_add(&cell[0], dr_json_get_flag(one, "accepted") ? "accepted" : "FAILED");
    dr_str_add(&cell[1], dr_json_get_string(one, "receiver"));
    dr_str_add(&cell[2], dr_json_get_string(one, "state"));
    dr_str_add(&cell[3], dr_json_get_string(one, "answer"));
    return true;
}

enum dr_code dr_cli_alerts_test(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_alert_rules rules;
    DR_AUTO(json) json_t *result = nullptr;
    DR_TRY(rules_of(c, &rules, err));
    DR_TRY(dr_alerts_test(&rules.hooks, c->data_dir, c->who, &result, err));
    if (!dr_json_get_flag(result, "accepted")) {
        *exit_out = DR_EXIT_UNHEALTHY;
    }
    if (c->is_json) {
        return dr_cli_put_json(json_incref(result), err);
    }
    static const struct dr_column columns[] = {{}, {}, {}, {.is_prose = true}};
    dr_cli_put_columns(columns, sizeof columns / sizeof columns[0],
                       json_object_get(result, "messages"), fill_test_result);
    return DR_OK;
}

/* --- the named parts of cleanup -------------------------------------------------------------- */

uint32_t dr_cli_cleanup_parts(const struct dr_args *a)
{
    static const struct {
        const char *option;
        uint32_t what;
    } parts[] = {{"leftovers", DR_CLEAN_CLUSTERS}, {"failed", DR_CLEAN_GROUPS},
                 {"queue", DR_CLEAN_QUEUE},        {"history", DR_CLEAN_STATE},
                 {"archives", DR_CLEAN_ARCHIVES},  {"all", DR_CLEAN_ALL}};
    uint32_t what = 0;
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        what |= dr_args_has(a, parts[i].option) ? parts[i].what : 0;
    }
    return what;
}

static void print_reasons(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        dr_cli_put_line("  %s: %s", dr_json_get_text(json_array_get(list, i), "what"),
                        dr_json_get_text(json_array_get(list, i), "error"));
    }
}

static void print_cleanup(const json_t *j)
{
    bool is_empty = true;
    DR_JSON_EACH (one, json_object_get(j, "actions_taken")) {
        const json_t *errors = json_object_get(one, "errors");
        const json_t *left = json_object_get(one, "left");
        const json_int_t count = dr_json_get_integer(one, "cleaned_count");
        if (count > 0 || json_array_size(errors) + json_array_size(left) > 0) {
            (void)printf("%s: %lld %s\n", dr_json_get_text(one, "what"), count,
                         dr_json_get_flag(j, "dry_run") ? "would be removed" : "removed");
            print_reasons(errors);
            print_reasons(left);
            is_empty = false;
        }
    }
    if (is_empty) {
        (void)printf("nothing to remove\n");
    }
}

static enum dr_code run_cleanup(struct dr_cli *c, uint32_t what, const struct dr_cleanup_ages *ages,
                                json_t **done_out, struct dr_err *err)
{
    DR_TRY(dr_cli_queue(c, true, err));
    if (!c->is_dry_run) {
        DR_TRY(dr_cli_own(c, err));
        DR_TRY(dr_cli_open_catalog(c, true, err)); /* removing needs the catalog, not its files */
    }
    return dr_cleanup_run(c->queue, context_of(c), what, ages, c->is_dry_run, c->who, done_out,
                          err);
}

enum dr_code dr_cli_cleanup_named(struct dr_cli *c, uint32_t what, int *exit_out,
                                  struct dr_err *err)
{
    struct dr_cleanup_ages ages;
    DR_AUTO(json) json_t *done = nullptr;
    uint64_t age_ms = 0;
    dr_cleanup_ages_default(&ages);
    if (dr_args_has(c->args, "older-than") &&
        dr_parse_duration_ms(dr_args_text(c->args, "older-than", ""), &age_ms)) {
        ages = (struct dr_cleanup_ages){.clusters = age_ms,
                                        .groups = age_ms,
                                        .queue = age_ms,
                                        .state = age_ms,
                                        .includes_audit = true};
    }
    const enum dr_code rc = run_cleanup(c, what, &ages, &done, err);
    if (!c->is_dry_run) {
        dr_cli_notify_final(c);
    }
    DR_TRY(rc);
    if (dr_json_get_length(done, "errors") > 0) {
        *exit_out = DR_EXIT_UNHEALTHY;
    }
    if (c->is_json) {
        return dr_cli_put_json(json_incref(done), err);
    }
    print_cleanup(done);
    return DR_OK;
}
