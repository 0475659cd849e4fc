/* SPDX-License-Identifier: Apache-2.0 */
/* The routes of retention policies. Runs in the connection's thread. */
#include <string.h>

#include "api/api_private.h"
#include "base/secret.h"
#include "management/policy/report.h"

constexpr int RUNS_LISTED = 50;
constexpr int RUNS_LISTED_MAX = 1000;
constexpr int EAST_MINUTES_MAX = 18 * 60;

/* *out is NULL if the query lacks the key, and otherwise `buf`. */
static enum dr_code read_query(const struct dr_call *c, const char *key, char buf[API_TEXT_BYTES],
                               const char **out, struct dr_err *err)
{
    const char *text = dr_call_query(c, key);
    *out = text == nullptr ? nullptr : buf;
    dr_copy_text(buf, API_TEXT_BYTES, text == nullptr ? "" : text);
    return dr_percent_decode(buf)
               ? DR_OK
               : dr_fail(err, DR_INPUT, "query.%s: has a broken percent escape", key);
}

enum dr_code dr_api_policies(struct dr_call *c, struct dr_err *err)
{
    c->error_source = DR_AT_DATA;
    return dr_policy_list_explained(c->api->serve->queue, &c->reply, err);
}

enum dr_code dr_api_policy_runs(struct dr_call *c, struct dr_err *err)
{
    struct dr_policy_runs_query query = {};
    char name[API_TEXT_BYTES];
    int64_t limit = RUNS_LISTED;
    DR_TRY(dr_call_query_i64(c, "before", 1, INT64_MAX, &query.before, err));
    DR_TRY(read_query(c, "policy", name, &query.name, err));
    DR_TRY(dr_call_query_i64(c, "limit", 1, RUNS_LISTED_MAX, &limit, err));
    query.limit = (uint32_t)limit;
    c->error_source = DR_AT_DATA;
    return dr_policy_runs(c->api->serve->queue, &query, &c->reply, err);
}

enum dr_code dr_api_policy_days(struct dr_call *c, struct dr_err *err)
{
    int64_t days = DR_POLICY_REPORT_DAYS, east = 0;
    char buf[API_TEXT_BYTES];
    const char *name = nullptr;
    DR_TRY(dr_call_query_i64(c, "days", 1, DR_POLICY_DAYS_MAX, &days, err));
    DR_TRY(read_query(c, "policy", buf, &name, err));
    DR_TRY(dr_call_query_i64(c, "utc_offset", -EAST_MINUTES_MAX, EAST_MINUTES_MAX, &east, err));
    const struct dr_policy_days_query query = {name, (uint32_t)days, (int32_t)east};
    c->error_source = DR_AT_DATA;
    return dr_policy_days(c->api->serve->queue, &query, &c->reply, err);
}

enum dr_code dr_api_policy_report(struct dr_call *c, struct dr_err *err)
{
    bool is_html = false;
    char from_buf[API_TEXT_BYTES], to_buf[API_TEXT_BYTES];
    const char *from = nullptr, *to = nullptr;
    DR_TRY(dr_call_wants_html(c, &is_html, err));
    DR_TRY(read_query(c, "from", from_buf, &from, err));
    DR_TRY(read_query(c, "to", to_buf, &to, err));
    DR_TRY(dr_api_begin_plan(c->api, err));
    const enum dr_code rc = dr_policy_report(c->api->serve->queue, from, to, &c->reply, err);
    dr_api_end_plan(c->api);
    c->error_source = rc == DR_INPUT ? DR_AT_NOTHING : DR_AT_DATA;
    DR_TRY(rc);
    if (is_html) {
        dr_call_hide_literals(c);
        dr_policy_report_page(c->reply, &c->text);
        dr_call_answer_html(c);
    }
    return DR_OK;
}

/* The verb is the last word of the route. */
enum dr_code dr_api_policy_steer(struct dr_call *c, struct dr_err *err)
{
    static const char *const verbs[] = {[DR_POLICY_PAUSE] = "/pause",
                                        [DR_POLICY_RESUME] = "/resume",
                                        [DR_POLICY_RUN] = "/run",
                                        [DR_POLICY_APPROVE] = "/approve",
                                        [DR_POLICY_REJECT] = "/reject"};
    struct dr_policy_order order = {.name = c->param, .by = c->who};
    char reason[DR_REASON_BYTES];
    while (order.verb < DR_POLICY_REJECT &&
           strcmp(strrchr(c->route->info.path, '/'), verbs[order.verb]) != 0) {
        order.verb++;
    }
    if (c->json != nullptr) {
        struct dr_jr body;
        dr_jr_init(&body, c->json, "body", err);
        if (dr_jr_string(&body, "reason", false, &order.reason) && order.reason[0] != '\0') {
            (void)dr_secret_hide(order.reason, strlen(order.reason), reason, sizeof reason);
            order.reason = reason;
        }
        if (order.verb >= DR_POLICY_APPROVE) {
            (void)dr_jr_string(&body, "approval", true, &order.approval_id);
        }
        DR_TRY(dr_jr_finish(&body));
    }
    c->error_source = DR_AT_DATA;
    c->status = order.verb == DR_POLICY_RUN || order.verb == DR_POLICY_APPROVE ? MHD_HTTP_ACCEPTED
                                                                               : MHD_HTTP_OK;
    return dr_policy_steer(c->api->serve->queue, &order, &c->reply, err);
}
