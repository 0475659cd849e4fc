/* SPDX-License-Identifier: Apache-2.0 */
/* Findings: how one is kept, what the nodes are worth reporting, and how a report looks as JSON and
 * as text. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "base/set.h"
#include "management/health_private.h"
#include "tables/health/health.h"

constexpr int DETAILS_SHOWN = 10;
constexpr int OTHERS_NAMED = 3;

/* The different values of `key` in the details, as keys. Empty if a detail has none, or has a name
 * that would need quotes in a shell. */
static struct dr_set subjects_of(const json_t *details, const char *key)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-";
    struct dr_set subjects = {};
    DR_JSON_EACH (one, details) {
        const int64_t id = dr_json_get_integer(one, key);
        DR_AUTO(free)
        char *name =
            id > 0 ? dr_asprintf("%" PRId64, id) : dr_asprintf("%s", dr_json_get_string(one, key));
        if (name[0] == '\0' || name[0] == '-' || name[strspn(name, plain)] != '\0') {
            dr_set_fini(&subjects);
            break;
        }
        (void)dr_set_add_text(&subjects, name);
    }
    return subjects;
}

/* Replaces `placeholder` in the advice with the first of the subjects, and names some others. */
static void fill_in(struct dr_finding *f, const char *placeholder, const char *key)
{
    DR_AUTO(set) struct dr_set subjects = subjects_of(f->details, key);
    DR_AUTO(str) struct dr_str text = {};
    const char *rest = f->advice;
    if (subjects.count == 0 || strstr(rest, placeholder) == nullptr) {
        return;
    }
    for (const char *at; (at = strstr(rest, placeholder)) != nullptr;
         rest = at + strlen(placeholder)) {
        dr_str_addf(&text, "%.*s%s", (int)(at - rest), rest, dr_set_key(&subjects, 0, nullptr));
    }
    dr_str_add(&text, rest);
    for (size_t i = 0; i < OTHERS_NAMED && i + 1 < subjects.count; i++) {
        dr_str_addf(&text, "%s %s %s", i == 0 ? "; do the same for" : ",", key,
                    dr_set_key(&subjects, i + 1, nullptr));
    }
    if (subjects.count > 1 + OTHERS_NAMED) {
        dr_str_addf(&text, " and %zu more", subjects.count - 1 - OTHERS_NAMED);
    }
    if (text.len < sizeof f->advice) { /* a command that is cut short could name something else */
        dr_copy_text(f->advice, sizeof f->advice, dr_str_text(&text));
    }
}

enum dr_code dr_finding_add(struct dr_health_report *r, const char *type, bool is_issue,
                            uint64_t count, json_t *details, const char *advice, struct dr_err *err)
{
    assert(dr_finding_is_listed(type, is_issue));
    if (details == nullptr) {
        return dr_fail_text(err);
    }
    if (count == 0) {
        json_decref(details);
        return DR_OK;
    }
    DR_ARRAY_GROW(r->finding, r->count, r->room);
    struct dr_finding *f = &r->finding[r->count++];
    *f = (struct dr_finding){.is_issue = is_issue, .count = count, .details = details};
    dr_copy_text(f->type, sizeof f->type, type);
    dr_copy_text(f->advice, sizeof f->advice, advice);
    fill_in(f, "OPERATION", "operation");
    fill_in(f, "POLICY", "policy");
    return DR_OK;
}

uint64_t dr_health_count(const struct dr_health_report *r, const char *type, bool with_warnings)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct dr_finding *f = &r->finding[i];
        count += (f->is_issue || with_warnings) && strcmp(f->type, type) == 0 ? f->count : 0;
    }
    return count;
}

/* --- nodes and tables --------------------------------------------------------------------------
 */

/* Without the catalog the report still covers the queue. */
static enum dr_code tell_catalog(struct dr_health_report *r, struct dr_err *err)
{
    json_t *list = json_pack("[{s:s, s:s}]", "node", "catalog", "why", err->msg);
    dr_err_clear(err);
    r->lacks_tables = true;
    r->orphans = r->numbers.cleanups_due;
    return dr_finding_add(r, "unreachable_nodes", false, 1, list,
                          "the catalog of sharded tables does not answer; see drover serve's log",
                          err);
}

enum dr_code dr_findings_of_tables(struct dr_queue *q, const struct dr_context *context,
                                   uint32_t wait_ms, struct dr_health_report *r, struct dr_err *err)
{
    struct dr_table_health h;
    enum dr_code rc = dr_table_health_look(q, context, wait_ms, &h, err);
    if (rc != DR_OK) {
        return rc != DR_NOMEM && h.is_catalog_silent ? tell_catalog(r, err) : rc;
    }
    r->orphans = json_array_size(h.orphans) + r->numbers.cleanups_due;
    if (r->numbers.cleanups_due > 0) {
        (void)json_array_append_new(h.orphans,
                                    json_pack("{s:s, s:I}", "kind", "cleanup records that are due",
                                              "count", (json_int_t)r->numbers.cleanups_due));
    }
    const struct dr_finding found[] = {
        {"unreachable_nodes", false, json_array_size(h.silent), h.silent,
         "see whether these nodes run; for one that is dead, drover table node-down NODE lets "
         "writes and operations go on without it; after promoting a standby, run drover table "
         "node-failover NODE"},
        {"locked_tables", true, json_array_size(h.locked), h.locked,
         "a stopped operation blocks other changes and may log every write: drover run OPERATION "
         "finishes it, drover rollback OPERATION takes it back"},
        {"locked_tables", false, json_array_size(h.foreign), h.foreign,
         "another peer is probably changing the table; run drover status on the other peers"},
        {"table_mismatch", true, json_array_size(h.missing), h.missing,
         "look at the node first; a table without a lost shard's other copies needs a restore"},
        {"table_mismatch", false, json_array_size(h.fronts), h.fronts,
         "drover table node-up ROUTER updates a router, and drover table exec changes a column"},
        {"non_primary_clusters", true, json_array_size(h.clusters), h.clusters,
         "drover health --recover repairs clusters and wrappers; bring back a node that does not "
         "answer, or run drover table node-down NODE"},
        {"under_replicated", false, json_array_size(h.few), h.few,
         "bring the missing nodes back, or rebalance the table without them"},
        {"orphaned_resources", false, r->orphans, h.orphans,
         "drover cleanup --dry-run lists what can go, drover cleanup removes it"},
    };
    for (size_t i = 0; i < sizeof found / sizeof found[0]; i++) {
        const struct dr_finding *f = &found[i];
        if (rc == DR_OK) {
            rc = dr_finding_add(r, f->type, f->is_issue, f->count, f->details, f->advice, err);
        } else {
            json_decref(f->details);
        }
    }
    return rc;
}

void dr_health_report_fini(struct dr_health_report *r)
{
    for (uint32_t i = 0; i < r->count; i++) {
        json_decref(r->finding[i].details);
    }
    dr_free(r->finding);
    memset(r, 0, sizeof *r);
}

/* --- JSON --------------------------------------------------------------------------------------
 */

static const struct dr_finding *find_type(const struct dr_health_report *r, const char *type)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (strcmp(r->finding[i].type, type) == 0) {
            return &r->finding[i];
        }
    }
    return nullptr;
}

static json_t *checks_json(const struct dr_health_report *r)
{
    json_t *checks = json_object();
    const char *type;
    for (size_t i = 0; (type = dr_finding_type_at(i)) != nullptr; i++) {
        const struct dr_finding *f = find_type(r, type);
        const char *status = f == nullptr ? "ok" : f->is_issue ? "issue" : "warning";
        (void)json_object_set_new(checks, type,
                                  json_pack("{s:s, s:I}", "status", status, "count",
                                            (json_int_t)(f == nullptr ? 0 : f->count)));
    }
    const struct dr_queue_facts *n = &r->numbers;
    (void)json_object_set_new(
        checks, "queue",
        json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "depth", (json_int_t)n->depth,
                  "interrupted",
                  (json_int_t)r->interrupted_runs + (json_int_t)r->interrupted_rollbacks, "running",
                  (json_int_t)n->ops_running, "paused", (json_int_t)n->ops_paused, "blocked",
                  (json_int_t)n->ops_blocked, "rolling_back", (json_int_t)n->ops_rolling_back,
                  "failed_last_hour", (json_int_t)n->failed_last_hour, "rollbacks_last_day",
                  (json_int_t)n->rollbacks, "rollbacks_failed_last_day",
                  (json_int_t)n->rollbacks_failed));
    return checks;
}

json_t *dr_health_json(const struct dr_health_report *r)
{
    char at[32];
    json_t *issues = json_array();
    json_t *warnings = json_array();
    json_t *advice = json_array();
    for (uint32_t i = 0; i < r->count; i++) {
        const struct dr_finding *f = &r->finding[i];
        dr_json_push(f->is_issue ? &issues : &warnings,
                     json_pack("{s:s, s:I, s:O, s:s}", "type", f->type, "count",
                               (json_int_t)f->count, "details", f->details, "advice", f->advice));
        dr_json_push(&advice, json_sprintf("%s: %s", f->type, f->advice));
    }
    if (r->count == 0) {
        dr_json_push(&advice, json_string("nothing to do"));
    }
    json_t *archives = json_pack("{s:I, s:I}", "kept", (json_int_t)r->archives_kept, "checked",
                                 (json_int_t)r->archives_checked);
    return json_pack("{s:s, s:s, s:o, s:o, s:o, s:o, s:o}", "overall_status",
                     r->is_healthy ? "healthy" : "unhealthy", "timestamp",
                     dr_wall_text(r->at, at, sizeof at), "checks", checks_json(r), "issues", issues,
                     "warnings", warnings, "recommendations", advice, "archives", archives);
}

/* --- text --------------------------------------------------------------------------------------
 */

static void print_details(const struct dr_finding *f, struct dr_str *out)
{
    size_t count = json_array_size(f->details);
    for (size_t i = 0; i < count && i < DETAILS_SHOWN; i++) {
        const char *separator = "    ";
        DR_JSON_MEMBERS (key, value, json_array_get(f->details, i)) {
            if (json_is_null(value) || (json_is_string(value) && json_string_length(value) == 0)) {
                continue;
            }
            char *text = json_is_string(value) ? nullptr : json_dumps(value, JSON_ENCODE_ANY);
            dr_str_addf(out, "%s%s=%s", separator, key,
                        json_is_string(value) ? json_string_value(value) : text);
            free(text);
            separator = " ";
        }
        dr_str_add(out, "\n");
    }
    if (count > DETAILS_SHOWN) {
        dr_str_addf(out, "    and %zu more; --json has them all\n", count - DETAILS_SHOWN);
    }
}

static void print_operations(const struct dr_health_report *r, struct dr_str *out)
{
    static const char *const names[] = {"running", "rolling back", "paused", "blocked",
                                        "interrupted (see drover status)"};
    const struct dr_queue_facts *n = &r->numbers;
    const int64_t counts[] = {(int64_t)(n->ops_running - r->interrupted_runs),
                              (int64_t)(n->ops_rolling_back - r->interrupted_rollbacks),
                              (int64_t)n->ops_paused,
                              (int64_t)(n->ops_blocked + n->ops_rollback_blocked),
                              (int64_t)(r->interrupted_runs + r->interrupted_rollbacks)};
    const size_t before = out->len;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (counts[i] > 0) {
            dr_str_addf(out, "%s%" PRId64 " %s", out->len == before ? "operations: " : ", ",
                        counts[i], names[i]);
        }
    }
    dr_str_add(out, out->len == before ? "no operation is under way" : "");
    if (n->depth > 0) {
        dr_str_addf(out, "; %" PRIu64 " step%s to do", n->depth, n->depth == 1 ? "" : "s");
    }
    dr_str_addc(out, '\n');
}

void dr_health_print(const struct dr_health_report *r, struct dr_str *out)
{
    char at[32];
    dr_str_addf(out, "%s at %s\n", r->is_healthy ? "healthy" : "UNHEALTHY",
                dr_wall_text(r->at, at, sizeof at));
    print_operations(r, out);
    for (uint32_t i = 0; i < r->count; i++) {
        const struct dr_finding *f = &r->finding[i];
        dr_str_addf(out, "%s %s: %" PRIu64 "\n", f->is_issue ? "ISSUE" : "warning", f->type,
                    f->count);
        print_details(f, out);
        dr_str_addf(out, "  do: %s\n", f->advice);
    }
    if (r->count + r->interrupted_runs + r->interrupted_rollbacks == 0) {
        dr_str_add(out, "nothing to do\n");
    }
}
