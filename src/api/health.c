/* SPDX-License-Identifier: Apache-2.0 */
/* The routes for health, recovery, cleanup, alerts and rollback history. They call
 * management/health.h. */
#include <string.h>

#include "api/api_private.h"
#include "base/mem.h"
#include "base/words.h"
#include "engine/address/address.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/show.h"
#include "engine/queue/daemons.h"
#include "management/health.h"

constexpr int RUNS_DEFAULT = 50;
constexpr int RUNS_MAX = 200;
constexpr int WHATS_MAX = 8;

static const json_t *config_of(const struct dr_call *c)
{
    return c->api->serve->config == nullptr ? nullptr : c->api->serve->config->json;
}

/* Asking the nodes costs as much as a survey, so the same limit applies. */
static enum dr_code look(struct dr_call *c, struct dr_health_report *out, struct dr_err *err)
{
    struct dr_health_rules rules;
    if (atomic_fetch_add(&c->api->plans, 1) >= DR_API_PLANS_MAX) {
        (void)atomic_fetch_sub(&c->api->plans, 1);
        return dr_fail(err, DR_BUSY, "%d requests are already querying the nodes; try again later",
                       DR_API_PLANS_MAX);
    }
    c->error_source = DR_AT_DATA;
    enum dr_code rc = dr_health_rules_of(config_of(c), &rules, err);
    if (rc == DR_OK) {
        rc = dr_health_look(c->api->serve->queue, c->api->serve->context, &rules, out, err);
    }
    (void)atomic_fetch_sub(&c->api->plans, 1);
    return rc;
}

enum dr_code dr_api_health(struct dr_call *c, struct dr_err *err)
{
    DR_AUTO(health_report) struct dr_health_report r = {};
    DR_TRY(look(c, &r, err));
    c->reply = dr_health_json(&r);
    if (c->reply == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

enum dr_code dr_api_recover(struct dr_call *c, struct dr_err *err)
{
    DR_AUTO(health_report) struct dr_health_report r = {};
    DR_TRY(look(c, &r, err));
    return dr_health_recover(c->api->serve->queue, c->api->serve->context, &r, c->who,
                             dr_or_empty(dr_call_query(c, "keep")), &c->reply, err);
}

enum dr_code dr_api_alerts(struct dr_call *c, struct dr_err *err)
{
    DR_AUTO(health_report) struct dr_health_report r = {};
    struct dr_alert_rules rules;
    struct dr_alert alert[DR_ALERT_COUNT];
    DR_AUTO(json) json_t *list = json_array();
    DR_TRY(look(c, &r, err));
    DR_TRY(dr_alert_rules_parse(json_object_get(config_of(c), "alerts"), &rules, err));
    dr_alerts_judge(&rules, &r, alert);
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        json_t *one = json_pack("{s:s, s:s, s:b, s:f, s:f, s:s}", "alert", alert[i].name, "state",
                                alert[i].limit <= 0  ? "off"
                                : alert[i].is_firing ? "firing"
                                                     : "quiet",
                                "unknown", (int)alert[i].is_unknown, "value", alert[i].value,
                                "limit", alert[i].limit, "text", alert[i].text);
        DR_TRY(dr_json_add(list, one, err));
    }
    c->reply = json_pack("{s:O}", "alerts", list);
    return DR_OK;
}

enum dr_code dr_api_test_alerts(struct dr_call *c, struct dr_err *err)
{
    struct dr_alert_rules rules;
    const char *data_dir = dr_queue_data_dir(c->api->serve->queue);
    DR_TRY(dr_alert_rules_parse(json_object_get(config_of(c), "alerts"), &rules, err));
    return dr_alerts_test(&rules.hooks, data_dir, c->who, &c->reply, err);
}

enum dr_code dr_api_daemons(struct dr_call *c, struct dr_err *err)
{
    json_t *list = nullptr;
    struct dr_queue *q = c->api->serve->queue;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_daemons(q, &list, err));
    c->reply = json_pack("{s:b, s:o}", "shared", (int)dr_queue_is_shared(q), "daemons", list);
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

/* --- cleanup -----------------------------------------------------------------------------------
 */

static const struct {
    const char *name;
    uint32_t what;
} whats[] = {
    {"leftovers", DR_CLEAN_CLUSTERS}, {"failed", DR_CLEAN_GROUPS}, {"clusters", DR_CLEAN_CLUSTERS},
    {"groups", DR_CLEAN_GROUPS},      {"queue", DR_CLEAN_QUEUE},   {"state", DR_CLEAN_STATE},
    {"archives", DR_CLEAN_ARCHIVES},  {"all", DR_CLEAN_ALL},
};

static enum dr_code add_what(const json_t *item, size_t n, uint32_t *what, struct dr_err *err)
{
    const char *name = json_string_value(item);
    for (size_t i = 0; name != nullptr && i < sizeof whats / sizeof whats[0]; i++) {
        if (strcmp(whats[i].name, name) == 0) {
            *what |= whats[i].what;
            return DR_OK;
        }
    }
    return dr_fail(err, DR_INPUT,
                   "body.what[%zu]: must be leftovers, failed, queue, state, archives or all", n);
}

static enum dr_code read_cleanup(struct dr_call *c, uint32_t *what, bool *is_dry_run,
                                 int64_t *replaced_op, struct dr_err *err)
{
    struct dr_jr r;
    const json_t *list = nullptr;
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_array(&r, "what", true, WHATS_MAX, &list);
    (void)dr_jr_i64(&r, "same_database", false, 1, INT64_MAX, replaced_op);
    (void)dr_jr_bool(&r, "dry_run", false, is_dry_run);
    DR_TRY(dr_jr_finish(&r));
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *item = json_array_get(list, i);
        DR_TRY(add_what(item, i, what, err));
    }
    return *what == 0 ? dr_fail(err, DR_INPUT, "body.what: names nothing to clean up") : DR_OK;
}

/* Operators may do a dry run. A real cleanup cannot be undone and needs an admin. */
enum dr_code dr_api_cleanup(struct dr_call *c, struct dr_err *err)
{
    uint32_t what = 0;
    bool is_dry_run = false;
    struct dr_cleanup_ages ages;
    int64_t replaced_op = 0;
    DR_TRY(read_cleanup(c, &what, &is_dry_run, &replaced_op, err));
    if (!is_dry_run) {
        DR_TRY(dr_call_need(c, DR_ROLE_ADMIN, "a cleanup that is not a dry run", err));
    }
    if (!is_dry_run && replaced_op != 0) {
        DR_TRY(dr_address_accept(c->api->serve->queue, replaced_op, c->who, err));
    }
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_cleanup_ages_of(config_of(c), &ages, err));
    return dr_cleanup_run(c->api->serve->queue, c->api->serve->context, what, &ages, is_dry_run,
                          c->who, &c->reply, err);
}

/* --- history of rollbacks ----------------------------------------------------------------------
 */

static json_t *run_json(const struct dr_rollback_run *r)
{
    return json_pack("{s:I, s:I, s:s, s:o, s:o, s:o, s:o, s:o, s:I, s:I, s:I, s:I, s:s, s:o}", "id",
                     (json_int_t)r->id, "operation", (json_int_t)r->op_id, "trigger", r->trigger,
                     "by", dr_show_text_json(r->by), "reason", dr_show_text_json(r->reason),
                     "to_step", r->to_step == 0 ? json_null() : json_integer(r->to_step), "started",
                     dr_json_time(r->started_at), "ended", dr_json_time(r->ended_at), "steps",
                     (json_int_t)r->steps, "undone", (json_int_t)r->undone, "failed",
                     (json_int_t)r->failed, "worked_ms", (json_int_t)r->worked_ms, "result",
                     r->result, "first_error",
                     dr_show_text_json(dr_encryption_conceal(r->first_error)));
}

static enum dr_code answer_runs(struct dr_call *c, int64_t op_id, struct dr_err *err)
{
    int64_t before = 0;
    int64_t limit = RUNS_DEFAULT;
    uint32_t count = 0;
    DR_TRY(dr_call_query_i64(c, "before", 1, INT64_MAX, &before, err));
    DR_TRY(dr_call_query_i64(c, "limit", 1, RUNS_MAX, &limit, err));
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(free) struct dr_rollback_run *run = dr_calloc((size_t)limit, sizeof *run);
    c->error_source = DR_AT_DATA;
    DR_TRY(
        dr_queue_rollbacks(c->api->serve->queue, op_id, before, run, (uint32_t)limit, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(dr_json_add(list, run_json(&run[i]), err));
    }
    bool may_be_more = count == (uint32_t)limit;
    c->reply = json_pack("{s:O, s:o}", "rollbacks", list, "next",
                         may_be_more ? json_integer(run[count - 1].id) : json_null());
    return DR_OK;
}

enum dr_code dr_api_rollbacks(struct dr_call *c, struct dr_err *err)
{
    return answer_runs(c, 0, err);
}

enum dr_code dr_api_op_rollbacks(struct dr_call *c, struct dr_err *err)
{
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(c->api->serve->queue, c->op_id, &op, err));
    c->error_source = DR_AT_NOTHING;
    return answer_runs(c, c->op_id, err);
}
