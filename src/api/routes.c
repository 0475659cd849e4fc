/* SPDX-License-Identifier: Apache-2.0 */
/* The table of routes, and finding the route of a path. Any thread. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "api/api_private.h"
#include "base/mem.h"

static const char *const no_query[] = {nullptr};
static const char *const page_query[] = {"before", "limit", nullptr};
static const char *const step_query[] = {"after", "limit", "status", nullptr};
#define FILTER_QUERY "since", "until", "store", "table", "policy", "status", "search"
static const char *const list_query[] = {"before", "limit", FILTER_QUERY, nullptr};
static const char *const history_query[] = {"by_day", FILTER_QUERY, nullptr};
static const char *const audit_query[] = {"before", "limit",  "operation", "by",
                                          "since",  "until",  "store",     "table",
                                          "policy", "search", nullptr};
static const char *const event_query[] = {"operation", "offset",     "folded",
                                          "sort",      FILTER_QUERY, nullptr};
static const char *const all_query[] = {"all", nullptr};
static const char *const keep_query[] = {"keep", nullptr};
static const char *const question_query[] = {"before", nullptr};
static const char *const format_query[] = {"format", nullptr};
static const char *const run_query[] = {"policy", "before", "limit", nullptr};
static const char *const day_query[] = {"policy", "days", "utc_offset", nullptr};
static const char *const report_query[] = {"from", "to", "format", nullptr};

#define OURS(method, path, name, role, query, body, run)                                           \
    {{method, path, name, role, query}, run, 0, body, false, false}

#define JOB(path, name, run)                                                                       \
    {{"POST", path, name, DR_ROLE_OPERATE, no_query},                                              \
     run,                                                                                          \
     DR_API_JOB_BYTES_MAX,                                                                         \
     BODY_MUST,                                                                                    \
     false,                                                                                        \
     false}

static const struct dr_route routes[] = {
    OURS("GET", "/kinds", "listKinds", DR_ROLE_READ, no_query, BODY_NONE, dr_api_kinds),
    OURS("GET", "/stores", "listStores", DR_ROLE_READ, no_query, BODY_NONE, dr_api_stores),
    OURS("POST", "/stores/tables", "listTablesOfStore", DR_ROLE_OPERATE, no_query, BODY_MUST,
         dr_api_store_tables),
    JOB("/operations", "submitOperation", dr_api_submit),
    OURS("GET", "/operations", "listOperations", DR_ROLE_READ, list_query, BODY_NONE, dr_api_list),
    OURS("GET", "/history", "getHistory", DR_ROLE_READ, history_query, BODY_NONE, dr_api_history),
    OURS("GET", "/audit", "listAudit", DR_ROLE_READ, audit_query, BODY_NONE, dr_api_audit_log),
    OURS("GET", "/operations/{id}", "getOperation", DR_ROLE_READ, no_query, BODY_NONE, dr_api_get),
    OURS("GET", "/operations/{id}/steps", "listSteps", DR_ROLE_READ, step_query, BODY_NONE,
         dr_api_steps),
    OURS("GET", "/operations/{id}/explain", "explainOperation", DR_ROLE_READ, no_query, BODY_NONE,
         dr_api_explain),
    OURS("POST", "/operations/{id}/pause", "pauseOperation", DR_ROLE_OPERATE, no_query, BODY_MAY,
         dr_api_pause),
    OURS("POST", "/operations/{id}/resume", "resumeOperation", DR_ROLE_OPERATE, no_query, BODY_MAY,
         dr_api_resume),
    OURS("POST", "/operations/{id}/stop", "stopOperation", DR_ROLE_OPERATE, no_query, BODY_MAY,
         dr_api_stop_op),
    OURS("POST", "/operations/{id}/rollback", "rollbackOperation", DR_ROLE_OPERATE, no_query,
         BODY_MAY, dr_api_rollback),
    OURS("POST", "/operations/{id}/tune", "tuneOperation", DR_ROLE_OPERATE, no_query, BODY_MUST,
         dr_api_tune),
    OURS("GET", "/operations/{id}/rollbacks", "listRollbacksOfOperation", DR_ROLE_READ, page_query,
         BODY_NONE, dr_api_op_rollbacks),
    OURS("GET", "/operations/{id}/plan", "getPlan", DR_ROLE_READ, no_query, BODY_NONE,
         dr_api_op_plan),
    OURS("GET", "/operations/{id}/question", "getQuestion", DR_ROLE_READ, question_query, BODY_NONE,
         dr_api_op_question),
    OURS("GET", "/operations/{id}/map", "getMap", DR_ROLE_READ, no_query, BODY_NONE, dr_api_op_map),
    OURS("GET", "/operations/{id}/certificate", "getCertificate", DR_ROLE_READ, format_query,
         BODY_NONE, dr_api_op_certificate),
    OURS("GET", "/operations/{id}/conflicts", "listItemsNotRestored", DR_ROLE_OPERATE, no_query,
         BODY_NONE, dr_api_op_conflicts),
    OURS("GET", "/operations/{id}/archive", "getArchive", DR_ROLE_READ, no_query, BODY_NONE,
         dr_api_archive),
    OURS("POST", "/operations/{id}/archive/rows", "listArchivedRows", DR_ROLE_ROWS, no_query,
         BODY_MUST, dr_api_archive_rows),
    OURS("POST", "/operations/{id}/archive/export", "exportArchive", DR_ROLE_ROWS, no_query,
         BODY_MUST, dr_api_archive_export),
    OURS("POST", "/archives/find", "findArchivedRows", DR_ROLE_ROWS, no_query, BODY_MUST,
         dr_api_archives_find),
    OURS("POST", "/archives/import", "importArchives", DR_ROLE_ADMIN, no_query, BODY_MUST,
         dr_api_archives_import),
    OURS("POST", "/operations/{id}/retry", "retryQuarantinedSteps", DR_ROLE_OPERATE, no_query,
         BODY_MAY, dr_api_retry),
    JOB("/plans", "planJob", dr_api_plan),
    {{"POST", "/commands", "runCommand", DR_ROLE_READ, no_query},
     dr_api_command,
     DR_API_JOB_BYTES_MAX,
     BODY_MUST,
     false,
     false},
    OURS("GET", "/legal-holds", "listLegalHolds", DR_ROLE_READ, all_query, BODY_NONE,
         dr_api_legal_holds),
    OURS("POST", "/legal-holds", "addLegalHold", DR_ROLE_HOLDS, no_query, BODY_MUST,
         dr_api_add_legal_hold),
    OURS("POST", "/legal-holds/{name}/release", "releaseLegalHold", DR_ROLE_HOLDS, no_query,
         BODY_MAY, dr_api_release_legal_hold),
    OURS("GET", "/policies", "listPolicies", DR_ROLE_READ, no_query, BODY_NONE, dr_api_policies),
    OURS("GET", "/policies/runs", "listPolicyRuns", DR_ROLE_READ, run_query, BODY_NONE,
         dr_api_policy_runs),
    OURS("GET", "/policies/days", "listPolicyDays", DR_ROLE_READ, day_query, BODY_NONE,
         dr_api_policy_days),
    OURS("GET", "/policies/report", "getPolicyReport", DR_ROLE_READ, report_query, BODY_NONE,
         dr_api_policy_report),
    OURS("POST", "/policies/{name}/run", "runPolicy", DR_ROLE_OPERATE, no_query, BODY_MAY,
         dr_api_policy_steer),
    OURS("POST", "/policies/{name}/pause", "pausePolicy", DR_ROLE_OPERATE, no_query, BODY_MAY,
         dr_api_policy_steer),
    OURS("POST", "/policies/{name}/resume", "resumePolicy", DR_ROLE_OPERATE, no_query, BODY_MAY,
         dr_api_policy_steer),
    OURS("POST", "/policies/{name}/approve", "approvePolicy", DR_ROLE_ADMIN, no_query, BODY_MUST,
         dr_api_policy_steer),
    OURS("POST", "/policies/{name}/reject", "rejectPolicy", DR_ROLE_OPERATE, no_query, BODY_MUST,
         dr_api_policy_steer),
    JOB("/erasures", "submitErasure", dr_api_erasure_submit),
    OURS("GET", "/erasures", "listErasures", DR_ROLE_READ, page_query, BODY_NONE, dr_api_erasures),
    OURS("POST", "/erasures/find", "findErasures", DR_ROLE_READ, no_query, BODY_MUST,
         dr_api_erasures_find),
    OURS("GET", "/erasures/{id}", "getErasure", DR_ROLE_READ, no_query, BODY_NONE, dr_api_erasure),
    OURS("GET", "/erasures/{id}/certificate", "getErasureCertificate", DR_ROLE_READ, format_query,
         BODY_NONE, dr_api_op_certificate),
    OURS("POST", "/erasures/{id}/tasks", "listErasureTasks", DR_ROLE_ROWS, no_query, BODY_MAY,
         dr_api_erasure_tasks),
    OURS("POST", "/erasures/{id}/confirm", "confirmErasureTask", DR_ROLE_OPERATE, no_query,
         BODY_MUST, dr_api_erasure_confirm),
    OURS("POST", "/erasures/{id}/settle", "settleErasure", DR_ROLE_OPERATE, no_query, BODY_MUST,
         dr_api_erasure_settle),
    OURS("GET", "/daemons", "listDaemons", DR_ROLE_READ, no_query, BODY_NONE, dr_api_daemons),
    OURS("GET", "/session", "getSession", DR_ROLE_READ, no_query, BODY_NONE, dr_api_session),
    OURS("GET", "/events", "watchOperations", DR_ROLE_READ, event_query, BODY_NONE, dr_api_events),
    OURS("GET", "/rollbacks", "listRollbacks", DR_ROLE_READ, page_query, BODY_NONE,
         dr_api_rollbacks),
    OURS("GET", "/health", "getHealth", DR_ROLE_READ, no_query, BODY_NONE, dr_api_health),
    OURS("POST", "/health/recover", "recover", DR_ROLE_OPERATE, keep_query, BODY_NONE,
         dr_api_recover),
    OURS("POST", "/cleanup", "cleanUp", DR_ROLE_OPERATE, no_query, BODY_MUST, dr_api_cleanup),
    OURS("GET", "/alerts", "getAlerts", DR_ROLE_READ, no_query, BODY_NONE, dr_api_alerts),
    OURS("POST", "/alerts/test", "testAlerts", DR_ROLE_OPERATE, no_query, BODY_NONE,
         dr_api_test_alerts),
    OURS("GET", "/healthz", "isAlive", DR_ROLE_NONE, no_query, BODY_NONE, dr_api_healthz),
    OURS("GET", "/livez", "isAliveToo", DR_ROLE_NONE, no_query, BODY_NONE, dr_api_healthz),
    OURS("GET", "/readyz", "isReady", DR_ROLE_NONE, no_query, BODY_NONE, dr_api_readyz),
    OURS("GET", "/metrics", "getMetrics", DR_ROLE_READ, no_query, BODY_NONE, dr_api_metrics),
};

constexpr int ROUTE_COUNT = sizeof routes / sizeof routes[0];
constexpr int KIND_ROUTES_MAX = 32;

static struct dr_kind_route kind_routes[KIND_ROUTES_MAX];
static uint32_t kind_route_count;

static void add_kind_route(const struct dr_kind *kind, const char *path, const char *name)
{
    assert(kind_route_count < KIND_ROUTES_MAX);
    kind_routes[kind_route_count++] =
        (struct dr_kind_route){OURS(dr_kind_route(kind)->method, path, name, DR_ROLE_OPERATE,
                                    no_query, BODY_MAY, dr_api_submit_form),
                               kind};
}

static void collect_kind_routes(void)
{
    const struct dr_kind *kind;
    for (size_t i = 0; (kind = dr_kinds_at(i)) != nullptr; i++) {
        const struct dr_form_route *r = dr_kind_route(kind);
        if (r != nullptr) {
            add_kind_route(kind, r->path, r->name);
        }
        if (r != nullptr && r->other_path != nullptr) {
            add_kind_route(kind, r->other_path, r->other_name);
        }
    }
}

/* The kinds' routes, then the table above, then the catalog's; NULL after the last. */
static const struct dr_route *route_at(uint32_t n)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, collect_kind_routes);
    if (n < kind_route_count) {
        return &kind_routes[n].route;
    }
    n -= kind_route_count;
    return n < ROUTE_COUNT ? &routes[n] : dr_rest_route_at(n - ROUTE_COUNT);
}

int dr_api_route_at(uint32_t n, struct dr_api_route_info *out)
{
    const struct dr_route *route = route_at(n);
    if (route == nullptr) {
        return 0;
    }
    *out = route->info;
    return 1;
}

/* One segment of a path, %XX decoded; NULL when it is malformed, empty or holds a control
 * character. A slash that was written %2F is part of the value and separates nothing. */
static char *decode_segment(const char *text, size_t bytes)
{
    char *out = dr_asprintf("%.*s", (int)bytes, text);
    bool is_good = bytes > 0 && dr_percent_decode(out);
    for (const char *c = out; is_good && *c != '\0'; c++) {
        is_good = (unsigned char)*c >= 0x20 && *c != 0x7f;
    }
    if (!is_good) {
        dr_free(out);
    }
    return is_good ? out : nullptr;
}

constexpr int PARAMS_MAX = 2;

struct piece {
    const char *from; /* NULL: the pattern has none */
    size_t bytes;
};

/* Matches `path` against the pattern. piece[] receives the parameters. */
static bool fits(const char *pattern, const char *path, size_t path_bytes, struct piece *piece)
{
    const char *end = path + path_bytes;
    unsigned count = 0;
    piece[0] = piece[1] = (struct piece){nullptr, 0};
    while (*pattern != '\0') {
        if (*pattern != '{') {
            if (path == end || *pattern++ != *path++) {
                return false;
            }
            continue;
        }
        size_t bytes = 0;
        while (path + bytes < end && path[bytes] != '/') {
            bytes++;
        }
        pattern = strchr(pattern, '}') + 1;
        piece[count++] = (struct piece){path, bytes};
        path += bytes;
    }
    return path == end;
}

static bool take_params(struct dr_call *c, const struct dr_route *route, const struct piece *piece)
{
    char **into[PARAMS_MAX] = {&c->param, &c->param2};
    for (unsigned i = 0; i < PARAMS_MAX; i++) {
        dr_free(*into[i]);
        *into[i] = nullptr;
        if (piece[i].from == nullptr) {
            continue;
        }
        *into[i] = decode_segment(piece[i].from, piece[i].bytes);
        if (*into[i] == nullptr) {
            return false;
        }
    }
    const bool is_op = strstr(route->info.path, "/operations/{id}") != nullptr ||
                       strstr(route->info.path, "/erasures/{id}") != nullptr;
    return !is_op || (dr_parse_i64(c->param, &c->op_id) && c->op_id > 0);
}

/* A trailing slash is accepted only on the catalog's routes. */
static size_t length_for(const struct dr_route *route, const char *path)
{
    size_t bytes = strlen(path);
    return route->is_catalog && bytes > 1 && path[bytes - 1] == '/' ? bytes - 1 : bytes;
}

static void add_allowed(const char *method, char *allow, size_t allow_bytes)
{
    const size_t used = strlen(allow);
    const char *separator = used > 0 ? ", " : "";
    const char *methods = strcmp(method, "GET") == 0 ? "GET, HEAD" : method;
    if (strstr(allow, methods) == nullptr) {
        (void)snprintf(allow + used, allow_bytes - used, "%s%s", separator, methods);
    }
}

const struct dr_route *dr_route_find(struct dr_call *c, const char *path, char *allow_out,
                                     size_t allow_bytes)
{
    const struct dr_route *found = nullptr;
    const struct dr_route *route;
    allow_out[0] = '\0';
    for (uint32_t i = 0; (route = route_at(i)) != nullptr; i++) {
        struct piece piece[PARAMS_MAX];
        if (!fits(route->info.path, path, length_for(route, path), piece)) {
            continue;
        }
        c->is_catalog |= route->is_catalog;
        add_allowed(route->info.method, allow_out, allow_bytes);
        /* The first match wins, so fixed paths come before those with parameters. */
        if (found != nullptr || strcmp(route->info.method, dr_call_method(c)) != 0) {
            continue;
        }
        if (!take_params(c, route, piece)) {
            allow_out[0] = '\0';
            return nullptr;
        }
        found = route;
    }
    return found;
}
