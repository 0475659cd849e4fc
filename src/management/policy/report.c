/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the report from the policies, their runs and the legal holds. Any thread. */
#include "management/policy/report.h"

#include <string.h>

#include "base/instant.h"
#include "base/json_build.h"
#include "base/version.h"
#include "engine/history/history.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/show.h"
#include "engine/request/parse.h"
#include "engine/request/tier.h"
#include "management/policy/policy_private.h"

constexpr int PAGE_RUNS = 2000;
constexpr size_t TEXT_BYTES = 32;
constexpr int SHOWN_ENTRIES_MAX = 5;
constexpr int EVENTS_MAX = 5000;

/* ---- a rule in words ---- */

static void add_value(struct dr_str *out, const json_t *value)
{
    const size_t count = json_array_size(value);
    for (size_t i = 0; i < count && i < SHOWN_ENTRIES_MAX; i++) {
        dr_str_add(out, i == 0 ? "" : ", ");
        add_value(out, json_array_get(value, i));
    }
    if (count > SHOWN_ENTRIES_MAX) {
        dr_str_addf(out, " and %zu more", count - SHOWN_ENTRIES_MAX);
    } else if (json_is_string(value)) {
        dr_str_add(out, json_string_value(value));
    } else if (count == 0) {
        DR_AUTO(free) char *text = dr_json_text_in_order(value);
        dr_str_add(out, text == nullptr ? "" : text);
    }
}

/* Adds nothing if the value is NULL. */
static void add_phrase(struct dr_str *out, const char *before, const json_t *value)
{
    if (value != nullptr) {
        dr_str_add(out, before);
        add_value(out, value);
    }
}

/* "30d" becomes "30 days". Other forms stay as they are written. */
static void add_span(struct dr_str *out, const char *before, const json_t *span)
{
    static const char *const units[][2] = {
        {"h", "hour"}, {"d", "day"}, {"w", "week"}, {"mo", "month"}, {"y", "year"}};
    const char *text = json_is_string(span) ? json_string_value(span) : "";
    const int digits = (int)strspn(text, "0123456789");
    for (size_t i = 0; digits > 0 && i < sizeof units / sizeof units[0]; i++) {
        if (strcmp(text + digits, units[i][0]) == 0) {
            dr_str_addf(out, "%s%.*s %s%s", before, digits, text, units[i][1],
                        digits == 1 && text[0] == '1' ? "" : "s");
            return;
        }
    }
    add_phrase(out, before, span);
}

static void add_age(struct dr_str *out, const json_t *text)
{
    const json_t *rule = json_object_get(text, "older_than"), *ages = json_object_get(rule, "ages");
    const json_t *age = json_is_object(rule) ? json_object_get(rule, "age") : rule;
    const char *column = dr_json_get_text(rule, "column"), *by = dr_json_get_text(rule, "tenant"),
               *tenant = nullptr;
    const char *written = json_string_value(age);
    column =
        column != nullptr ? column : dr_json_get_text(json_is_object(rule) ? rule : text, "field");
    if (age != nullptr && column != nullptr &&
        (written == nullptr ? json_integer_value(age) == 0 : strcmp(written, "0") == 0)) {
        dr_str_addf(out, "until \"%s\"", column);
    } else if (age != nullptr) {
        add_span(out, "", age);
        if (column != nullptr) {
            dr_str_addf(out, " after \"%s\"", column);
        }
    }
    add_phrase(out, "; for some tenants ", json_is_array(ages) ? ages : nullptr);
    size_t count = 0;
    json_object_foreach((json_t *)ages, tenant, age)
    {
        if (by != nullptr && count++ < SHOWN_ENTRIES_MAX) {
            add_span(out, count == 1 ? "; " : ", ", age);
            dr_str_addf(out, " for %s %s", by, tenant);
        }
    }
    if (count > SHOWN_ENTRIES_MAX) {
        dr_str_addf(out, " and %zu more", count - SHOWN_ENTRIES_MAX);
    }
}

static json_t *take_text(struct dr_str *text)
{
    json_t *json = json_string(dr_str_text(text));
    dr_str_fini(text);
    return json;
}

static json_t *keeps_json(const json_t *text)
{
    const json_t *newest = json_object_get(text, "keep_newest");
    struct dr_str out = {};
    add_age(&out, text);
    add_phrase(&out, out.len == 0 ? "the newest " : "; always the newest ",
               json_object_get(newest, "count"));
    add_phrase(&out, " for each ", json_object_get(newest, "per"));
    add_span(&out, out.len == 0 ? "until unused for " : "; until unused for ",
             json_object_get(text, "idle"));
    dr_str_add(&out, out.len == 0 ? "until it matches the selection" : "");
    return take_text(&out);
}

/* How long removed items stay in the archive. */
static json_t *archived_json(const json_t *text)
{
    const json_t *days = json_object_get(text, "archive_days");
    struct dr_str out = {};
    if (dr_json_get_flag(text, "irreversible")) {
        return json_null();
    }
    if (json_is_string(days)) {
        add_span(&out, "", days);
    } else if (days == nullptr && json_object_get(text, "tier_to") != nullptr) {
        dr_str_add(&out, DR_WHILE_TIERED);
    } else {
        dr_str_addf(&out, "%lld days",
                    days == nullptr ? DR_ARCHIVE_DAYS_DEFAULT : json_integer_value(days));
    }
    return take_text(&out);
}

static json_t *selects_json(const json_t *text)
{
    static const char *const keys[] = {"where",  "filter",   "tenant",    "match",
                                       "except", "prefixes", "keys",      "types",
                                       "mask",   "set",      "dest_table"};
    struct dr_str out = {};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (json_object_get(text, keys[i]) != nullptr) {
            dr_str_addf(&out, "%s%s", out.len == 0 ? "" : "; ", keys[i]);
            add_phrase(&out, ": ", json_object_get(text, keys[i]));
        }
    }
    return take_text(&out);
}

static bool explain(json_t *policy)
{
    const json_t *text = json_object_get(policy, "text");
    return json_object_set_new(policy, "keeps", keeps_json(text)) == 0 &&
           json_object_set_new(policy, "selects", selects_json(text)) == 0;
}

enum dr_code dr_policy_list_explained(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    DR_TRY(dr_policy_list(q, out, err));
    const json_t *policies = json_object_get(*out, "policies");
    for (size_t i = 0; i < json_array_size(policies); i++) {
        if (!explain(json_array_get(policies, i))) {
            return dr_fail_text(err);
        }
    }
    return DR_OK;
}

/* ---- the period ---- */

struct report {
    dr_wall_ms from, to; /* both inclusive */
    json_t *by_name;     /* the entries of "policies" */
    json_t *later;       /* by name: the run after the one at hand, as runs come newest first */
    json_t *totals, *exceptions, *approvals, *changes;
    json_int_t left_out; /* events beyond EVENTS_MAX of a list */
};

static enum dr_code read_period(const char *from, const char *to, struct report *r,
                                struct dr_err *err)
{
    struct dr_date first = {}, last = {};
    const bool is_from_wrong = from != nullptr && !dr_parse_date(from, &first);
    if (is_from_wrong || (to != nullptr && !dr_parse_date(to, &last))) {
        return dr_fail(err, DR_INPUT, "%s: expected " DR_DATE_FORMS, is_from_wrong ? "from" : "to");
    }
    r->to = to == nullptr ? dr_wall_now()
                          : last.seconds * 1000 + (last.is_whole_day ? DR_DAY_MS : 1000) - 1;
    r->from = from != nullptr ? first.seconds * 1000
                              : (r->to / DR_DAY_MS + 1 - DR_POLICY_REPORT_DAYS) * DR_DAY_MS;
    return r->from <= r->to ? DR_OK
                            : dr_fail(err, DR_INPUT, "from: the period ends before it begins");
}

static dr_wall_ms time_of(const json_t *object, const char *key)
{
    dr_wall_ms at = 0;
    return dr_json_get_text(object, key) != nullptr &&
                   dr_parse_instant(dr_json_get_text(object, key), &at)
               ? at
               : 0;
}

static json_t *no_counts(void)
{
    return json_pack("{s:i, s:i, s:i, s:i, s:i, s:i, s:i, s:i, s:o}", "runs", 0, "missed", 0,
                     "succeeded", 0, "failed", 0, "unfinished", 0, "rolled_back", 0, "items", 0,
                     "held", 0, "actions", dr_history_new_actions());
}

/* `policy` is as the list has it, or for one that was removed just its name, state and text. */
static json_t *add_entry(struct report *r, const json_t *policy)
{
    static const char *const copied[] = {
        "name",           "description", "kind",     "store", "target", "keeps",
        "selects",        "schedule",    "timezone", "state", "reason", "last_success_at",
        "oldest_overdue", "silent",      "overdue",  "text"};
    json_t *entry = no_counts();
    for (size_t i = 0; i < sizeof copied / sizeof copied[0]; i++) {
        dr_json_put(&entry, copied[i], dr_json_share(policy, copied[i]));
    }
    dr_json_put(&entry, "archived_for", archived_json(json_object_get(policy, "text")));
    dr_json_put(&entry, "last_status",
                dr_json_share(json_object_get(policy, "last_run"), "status"));
    dr_json_put(&entry, "first_run_at", json_null());
    return json_object_set_new(r->by_name, dr_json_get_text(policy, "name"), entry) == 0 ? entry
                                                                                         : nullptr;
}

static json_t *entry_of(struct report *r, const json_t *run)
{
    json_t *entry = json_object_get(r->by_name, dr_json_get_text(run, "policy"));
    if (entry != nullptr) {
        return entry;
    }
    const json_t *text = json_object_get(run, "text");
    DR_AUTO(json)
    json_t *removed =
        json_pack("{s:s, s:s, s:O?, s:s?, s:s?}", "name", dr_json_get_text(run, "policy"), "state",
                  "removed", "text", text, "store", dr_json_get_text(text, "store"), "schedule",
                  dr_json_get_text(text, "schedule"));
    return removed != nullptr && explain(removed) ? add_entry(r, removed) : nullptr;
}

/* Takes the reference to `event`. */
static bool add_event(struct report *r, json_t *list, json_t *event)
{
    if (json_array_size(list) < EVENTS_MAX) {
        return json_array_append_new(list, event) == 0;
    }
    r->left_out++;
    json_decref(event);
    return true;
}

static json_t *brief(const json_t *run)
{
    json_t *copy = json_copy((json_t *)run);
    (void)json_object_del(copy, "text");
    return copy;
}

static void add_differences(json_t **changed, const json_t *keys, const json_t *before,
                            const json_t *after)
{
    DR_JSON_MEMBERS (key, ignored, keys) {
        if (!json_equal(json_object_get(before, key), json_object_get(after, key))) {
            dr_json_put(changed, key,
                        json_pack("{s:o, s:o}", "before", dr_json_share(before, key), "after",
                                  dr_json_share(after, key)));
        }
    }
}

/* An edit is dated by the first run that had it. */
static bool note_change(struct report *r, const json_t *run)
{
    const json_t *later = json_object_get(r->later, dr_json_get_text(run, "policy"));
    const json_t *before = json_object_get(run, "text"), *after = json_object_get(later, "text");
    if (!json_is_object(before) || !json_is_object(after) || json_equal(before, after)) {
        return true;
    }
    json_t *changed = json_object();
    add_differences(&changed, after, before, after);
    add_differences(&changed, before, before, after);
    return add_event(r, r->changes,
                     json_pack("{s:s, s:o, s:o}", "policy", dr_json_get_text(run, "policy"),
                               "first_run_at", dr_json_share(later, "started_at"), "changed",
                               changed));
}

static const char *outcome_of(const char *status)
{
    if (strcmp(status, "done") == 0 || strcmp(status, "nothing_due") == 0) {
        return "succeeded";
    }
    if (strcmp(status, "failed") == 0 || strcmp(status, "blocked") == 0) {
        return "failed";
    }
    return strcmp(status, "rolled_back") == 0 ? status : "unfinished";
}

static bool add_run(struct report *r, json_t *run)
{
    const char *name = dr_json_get_text(run, "policy"), *status = dr_json_get_text(run, "status"),
               *outcome = outcome_of(status);
    const bool is_undone = strcmp(outcome, "rolled_back") == 0;
    const bool is_question = strcmp(status, "waiting") == 0 || strcmp(status, "rejected") == 0;
    json_t *entry = entry_of(r, run);
    /* Every run counts the same held items again, so the report has the most that one run saw. */
    const json_int_t more_held =
        dr_json_get_integer(run, "held") - dr_json_get_integer(entry, "held");
    json_t *const counts[] = {entry, r->totals};
    for (size_t i = 0; i < 2; i++) {
        dr_json_increase(counts[i], "runs", 1);
        dr_json_increase(counts[i], outcome, 1);
        dr_json_increase(counts[i], "items", is_undone ? 0 : dr_json_get_integer(run, "items"));
        dr_json_increase(counts[i], "held", more_held > 0 ? more_held : 0);
    }
    return entry != nullptr && note_change(r, run) && json_object_set(r->later, name, run) == 0 &&
           json_object_set_new(entry, "first_run_at", dr_json_share(run, "started_at")) == 0 &&
           ((!is_question && dr_json_get_text(run, "approved_by") == nullptr) ||
            add_event(r, r->approvals, brief(run))) &&
           (is_question || strcmp(outcome, "succeeded") == 0 ||
            add_event(r, r->exceptions, brief(run)));
}

static void mark_interrupted(struct dr_queue *q, json_t *run)
{
    struct dr_op op;
    if (time_of(run, "ended_at") == 0 &&
        dr_queue_op(q, dr_json_get_integer(run, "operation"), &op, nullptr) == DR_OK &&
        dr_show_is_interrupted(q, &op)) {
        (void)json_object_set_new(run, "interrupted", json_true());
    }
}

static enum dr_code add_runs(struct dr_queue *q, struct report *r, struct dr_err *err)
{
    struct dr_policy_runs_query query = {.since = r->from, .limit = PAGE_RUNS};
    for (bool has_more = true; has_more;) {
        DR_AUTO(json) json_t *page = nullptr;
        DR_TRY(dr_policy_runs(q, &query, &page, err));
        const json_t *runs = json_object_get(page, "runs");
        DR_JSON_EACH (run, runs) {
            query.before = dr_json_get_integer(run, "id");
            mark_interrupted(q, run);
            if (!(time_of(run, "started_at") > r->to) && !add_run(r, run)) {
                return dr_fail_text(err);
            }
        }
        has_more = json_array_size(runs) == PAGE_RUNS;
    }
    return DR_OK;
}

/* ---- totals, which outlast the records of runs ---- */

struct tallies {
    struct report *report;
    json_t *pruned; /* its keys are the policies with pruned operations */
    json_t *all;    /* by policy: the items of the operations that were not rolled back */
};

static void add_tally(void *arg, const struct dr_table_tally *tally)
{
    struct tallies *t = arg;
    const struct dr_tally_key *key = &tally->key;
    if (key->policy[0] == '\0') {
        return;
    }
    DR_AUTO(json) json_t *run = json_pack("{s:s}", "policy", key->policy);
    const json_t *const counts[] = {entry_of(t->report, run), t->report->totals};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        dr_history_add_to_action(json_object_get(counts[i], "actions"), key->action, tally->items,
                                 tally->put_back);
    }
    if (strcmp(key->status, dr_op_status_name(DR_O_ROLLED_BACK)) != 0) {
        const json_int_t items = dr_json_get_integer(t->all, key->policy) + tally->items;
        (void)json_object_set_new(t->all, key->policy, json_integer(items));
    }
    if (tally->pruned > 0) {
        (void)json_object_set_new(t->pruned, key->policy, json_true());
    }
}

/* Where operations were pruned, the records of their runs may be gone too. */
static enum dr_code add_totals(struct dr_queue *q, struct report *r, struct dr_err *err)
{
    DR_AUTO(json) json_t *pruned = json_object();
    DR_AUTO(json) json_t *all = json_object();
    struct tallies tallies = {r, pruned, all};
    const struct dr_op_filter period = {.from = r->from > 0 ? r->from : 0, .upto = r->to + 1};
    const struct dr_tally_walk walk = {.filter = &period, .visit = add_tally, .arg = &tallies};
    DR_TRY(period.upto > 0 ? dr_history_each_tally(q, &walk, err) : DR_OK);
    DR_JSON_MEMBERS (name, unused, pruned) {
        const json_t *entry = json_object_get(r->by_name, name);
        const json_int_t lacking =
            dr_json_get_integer(all, name) - dr_json_get_integer(entry, "items");
        if (lacking > 0) {
            dr_json_increase(entry, "items", lacking);
            dr_json_increase(r->totals, "items", lacking);
        }
    }
    return DR_OK;
}

/* ---- the whole ---- */

static enum dr_code list_holds(struct dr_queue *q, const struct report *r, json_t **out,
                               struct dr_err *err)
{
    const enum dr_code rc = dr_legal_hold_list(q, true, out, err);
    for (size_t i = rc == DR_OK ? json_array_size(*out) : 0; i > 0; i--) {
        const json_t *hold = json_array_get(*out, i - 1);
        const dr_wall_ms released_at = time_of(hold, "released_at");
        if (time_of(hold, "added_at") > r->to || (released_at != 0 && released_at < r->from)) {
            (void)json_array_remove(*out, i - 1);
        }
    }
    return rc;
}

static json_t *report_json(struct dr_queue *q, const struct report *r, const json_t *list,
                           json_t *holds)
{
    char now[TEXT_BYTES], from[TEXT_BYTES], to[TEXT_BYTES];
    const char *name = nullptr;
    json_t *entry = nullptr, *policies = json_array();
    json_object_foreach(r->by_name, name, entry)
    {
        dr_json_push(&policies, json_incref(entry));
    }
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:o, s:O, s:o, s:O, s:O, s:O, s:I, s:O}", "made_at",
                     dr_wall_text(dr_wall_now(), now, sizeof now), "from",
                     dr_wall_text(r->from, from, sizeof from), "to",
                     dr_wall_text(r->to, to, sizeof to), "installation", dr_queue_installation(q),
                     "version", DROVER_VERSION, "file", dr_json_share(list, "file"), "totals",
                     r->totals, "policies", policies, "exceptions", r->exceptions, "approvals",
                     r->approvals, "changes", r->changes, "events_left_out", r->left_out,
                     "legal_holds", holds);
}

static enum dr_code make_report(struct dr_queue *q, const char *from, const char *to,
                                struct report *r, json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    DR_AUTO(json) json_t *holds = nullptr;
    DR_TRY(read_period(from, to, r, err));
    DR_TRY(dr_policy_list_explained(q, &list, err));
    const json_t *policies = json_object_get(list, "policies");
    for (size_t i = 0; i < json_array_size(policies); i++) {
        DR_TRY(add_entry(r, json_array_get(policies, i)) != nullptr ? DR_OK : dr_fail_text(err));
    }
    DR_TRY(add_runs(q, r, err));
    DR_TRY(add_totals(q, r, err));
    DR_TRY(list_holds(q, r, &holds, err));
    DR_AUTO(json) json_t *gaps = json_array();
    const struct policy_period period = {r->from, r->to, json_array_size(holds) > 0, gaps};
    DR_JSON_MEMBERS (name, entry, r->by_name) {
        DR_TRY(dr_policy_report_gaps(q, &period, entry, err));
        dr_json_increase(r->totals, "missed", dr_json_get_integer(entry, "missed"));
    }
    *out = report_json(q, r, list, holds);
    dr_json_put(out, "gaps", json_incref(gaps));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_policy_report(struct dr_queue *q, const char *from, const char *to, json_t **out,
                              struct dr_err *err)
{
    struct report r = {.by_name = json_object(),
                       .later = json_object(),
                       .totals = no_counts(),
                       .exceptions = json_array(),
                       .approvals = json_array(),
                       .changes = json_array()};
    *out = nullptr;
    const enum dr_code rc = make_report(q, from, to, &r, out, err);
    json_decref(r.by_name);
    json_decref(r.later);
    json_decref(r.totals);
    json_decref(r.exceptions);
    json_decref(r.approvals);
    json_decref(r.changes);
    return rc;
}
