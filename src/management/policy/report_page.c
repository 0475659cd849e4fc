/* SPDX-License-Identifier: Apache-2.0 */
/* The report as a page for readers who do not know drover. Pure. */
#include <string.h>

#include "base/html.h"
#include "base/version.h"
#include "engine/kind.h"
#include "management/policy/report.h"

constexpr size_t WORD_BYTES = 64;
constexpr int COLUMNS_MAX = 7;

static const char head[] =
    "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\n"
    "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n"
    "<title>Data retention report</title>\n<style>\n"
    "@page{size:A4 landscape;margin:14mm;@bottom-right{content:counter(page) ' / ' "
    "counter(pages);font:8pt sans-serif}}\n"
    "body{font:9.5pt/1.4 sans-serif;color:#111;background:#fff;max-width:82em;margin:2em "
    "auto;padding:0 1em}\n"
    "@media print{body{margin:0;padding:0;max-width:none}}\n"
    "@media screen{section{overflow-x:auto}table{min-width:56em}}\n"
    "h1{margin:0}h2{margin:1.4em 0 .3em;font-size:1.2em;break-after:avoid}\n"
    "p{overflow-wrap:anywhere}h2+p{margin:.3em 0;color:#444;break-after:avoid}\n"
    ".verdict{border:2px solid;padding:.6em 1em}.bad{color:#a11;font-weight:bold}\n"
    "table{border-collapse:collapse;width:100%}tr{break-inside:avoid}\n"
    "td,th{border-bottom:1px solid #bbb;padding:.3em 1em .3em "
    "0;text-align:left;vertical-align:top}\n"
    "td{overflow-wrap:anywhere;min-width:8em}th{border-color:#111}\n"
    "small,time,span{display:block}span{white-space:pre-wrap}small{color:#555}time,code,.whole{"
    "white-space:nowrap}\n"
    ".number{text-align:right;white-space:nowrap;min-width:0}\n"
    "</style>\n<main><h1>Data retention report</h1>\n";

static const char *count_text(const json_t *object, const char *key, char word[WORD_BYTES])
{
    return dr_human_count((uint64_t)dr_json_get_integer(object, key), word, WORD_BYTES);
}

/* Each of these adds nothing for a value that is missing, null or empty. */

static void add_text(struct dr_str *out, const char *tag, const json_t *object, const char *key)
{
    const json_t *value = json_object_get(object, key);
    if (json_string_length(value) > 0) {
        dr_html_add(out, tag, json_string_value(value));
    }
}

static const char *time_text(const json_t *object, const char *key, char word[WORD_BYTES])
{
    const char *time = dr_json_get_text(object, key);
    dr_copy_text(word, sizeof "2026-01-31 10:00", time == nullptr ? "" : time);
    word[sizeof "2026-01-31" - 1] = ' ';
    return word;
}

static void add_time(struct dr_str *out, const json_t *object, const char *key)
{
    char word[WORD_BYTES];
    dr_html_add(out, "time", time_text(object, key, word));
}

static void add_state(struct dr_str *out, const char *tag, const json_t *object, const char *key)
{
    char word[WORD_BYTES];
    const char *state =
        dr_json_get_flag(object, "interrupted") ? "interrupted" : dr_json_get_text(object, key);
    dr_copy_text(word, sizeof word, state == nullptr ? "" : state);
    for (char *at = word; (at = strchr(at, '_')) != nullptr;) {
        *at = ' ';
    }
    dr_html_add(out, tag, word);
}

static void add_number(struct dr_str *out, const json_t *object, const char *key)
{
    char word[WORD_BYTES];
    dr_html_add(out, "td class=number",
                json_is_integer(json_object_get(object, key)) ? count_text(object, key, word) : "");
}

/* ---- rows ---- */

/* What is wrong with a policy today, or NULL. */
static const char *find_concern(const json_t *policy)
{
    static const char *const states[][2] = {{"waiting", "waits for approval"},
                                            {"suspended", "suspended"},
                                            {"paused", "paused"},
                                            {"disabled", "switched off"}};
    for (size_t i = 0; i < sizeof states / sizeof states[0]; i++) {
        if (dr_json_has_text(policy, "state", states[i][0])) {
            return states[i][1];
        }
    }
    const char *last = dr_json_get_text(policy, "last_status");
    if (last != nullptr && (strcmp(last, "failed") == 0 || strcmp(last, "blocked") == 0)) {
        return "the last run failed";
    }
    if (dr_json_get_flag(policy, "overdue")) {
        return "data is overdue";
    }
    if (dr_json_get_flag(policy, "silent")) {
        return "no success for too long";
    }
    const bool has_only_totals =
        dr_json_get_integer(policy, "runs") == 0 && dr_json_get_integer(policy, "items") > 0;
    if (dr_json_get_integer(policy, "succeeded") > 0 || has_only_totals ||
        dr_json_has_text(policy, "state", "removed")) {
        return nullptr;
    }
    return "no complete run in the period";
}

static void add_runs_cell(struct dr_str *out, const json_t *policy)
{
    static const char *const others[][2] = {{"missed", "missed"},
                                            {"failed", "failed"},
                                            {"unfinished", "not finished"},
                                            {"rolled_back", "rolled back"}};
    char a[WORD_BYTES], b[WORD_BYTES];
    dr_str_addf(out, "<td><span class=whole>%s of %s complete</span>",
                count_text(policy, "succeeded", a), count_text(policy, "runs", b));
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (dr_json_get_integer(policy, others[i][0]) > 0) {
            dr_str_addf(out, "<small>%s %s</small>", count_text(policy, others[i][0], a),
                        others[i][1]);
        }
    }
    dr_str_add(out, "<small>");
    add_text(out, "code", policy, "schedule");
    dr_str_addc(out, ' ');
    add_text(out, "bdi", policy, "timezone");
    dr_str_add(out, "</small>");
    if (dr_json_get_integer(policy, "runs") > 0) {
        dr_str_addf(out, "<small>since %.10s</small>", time_text(policy, "first_run_at", a));
    }
}

static void add_policy(struct dr_str *out, const json_t *policy)
{
    char word[WORD_BYTES];
    const char *concern = find_concern(policy), *kind = dr_json_get_text(policy, "kind");
    const struct dr_kind_words *words = dr_kinds_words(kind == nullptr ? "" : kind);
    dr_str_add(out, "<td>");
    add_text(out, "b", policy, "name");
    add_text(out, "small", policy, "description");
    dr_str_add(out, "<td>");
    add_text(out, "span", policy, "target");
    add_text(out, "small", policy, "store");
    add_text(out, "small", policy, "selects");
    DR_JSON_MEMBERS (child, action, json_object_get(policy, "children")) {
        DR_AUTO(free) char *line = dr_asprintf("with %s (%s)", child, json_string_value(action));
        dr_html_add(out, "small", line);
    }
    dr_str_add(out, "<td>");
    add_text(out, "span", policy, "keeps");
    const char *archived = dr_json_get_text(policy, "archived_for");
    dr_str_add(out, archived == nullptr ? "<small>not archived" : "<small>then archived for ");
    add_text(out, "bdi", policy, "archived_for");
    if (dr_json_get_integer(policy, "archives_held") > 0) {
        dr_str_addf(out, "; archives that a legal hold keeps until its release: %s",
                    count_text(policy, "archives_held", word));
    }
    dr_str_add(out, "</small>");
    if (dr_json_get_integer(policy, "undated") > 0) {
        dr_str_addf(out, "<small>never due: at least %s without a time</small>",
                    count_text(policy, "undated", word));
    }
    add_runs_cell(out, policy);
    dr_str_addf(out, "<td class=number>%s<small>%s %s</small>", count_text(policy, "items", word),
                words->items, words->done);
    add_number(out, policy, "held");
    dr_str_add(out, "<td>");
    dr_html_add(out, concern != nullptr ? "span class=bad" : "span",
                concern != nullptr                             ? concern
                : dr_json_has_text(policy, "state", "removed") ? "removed"
                                                               : "in force");
    if (time_text(policy, "last_success_at", word)[0] != '\0') {
        dr_str_addf(out, "<small>last complete run <time>%s</time></small>", word);
    }
}

static void add_run(struct dr_str *out, const json_t *run)
{
    dr_str_add(out, "<td>");
    add_time(out, run, "started_at");
    dr_str_add(out, "<td>");
    add_text(out, "b", run, "policy");
    dr_str_add(out, "<td>");
    add_state(out, "span", run, "status");
    add_text(out, "small", run, "reason");
    add_number(out, run, "planned");
    add_number(out, run, "items");
}

static void add_gap(struct dr_str *out, const json_t *gap)
{
    dr_str_add(out, "<td>");
    add_text(out, "b", gap, "policy");
    dr_str_add(out, "<td>");
    add_time(out, gap, "first_due_at");
    dr_str_add(out, "<td>");
    add_time(out, gap, "last_due_at");
    add_number(out, gap, "missed");
}

static void add_approval(struct dr_str *out, const json_t *run)
{
    add_run(out, run);
    dr_str_add(out, "<td>");
    add_text(out, "span", run, "approved_by");
}

static void add_change(struct dr_str *out, const json_t *change)
{
    static const char *const sides[] = {"before", "after"};
    dr_str_add(out, "<td>");
    add_time(out, change, "first_run_at");
    dr_str_add(out, "<td>");
    add_text(out, "b", change, "policy");
    for (size_t i = 0; i < 2; i++) {
        dr_str_add(out, "<td>");
        DR_JSON_MEMBERS (key, pair, json_object_get(change, "changed")) {
            const json_t *value = json_object_get(pair, sides[i]);
            DR_AUTO(free) char *text = dr_json_text_in_order(value);
            dr_html_add(out, "small", key);
            dr_html_add(out, "span", json_is_null(value) || text == nullptr ? "not set" : text);
        }
    }
}

static void add_hold(struct dr_str *out, const json_t *hold)
{
    dr_str_add(out, "<td>");
    add_text(out, "b", hold, "name");
    add_text(out, "small", hold, "reason");
    dr_str_add(out, "<td>");
    add_text(out, "span", hold, "selection_text");
    add_text(out, "small", hold, "store");
    add_number(out, hold, "items");
    dr_str_add(out, "<td>");
    add_time(out, hold, "added_at");
    add_text(out, "small", hold, "added_by");
    dr_str_add(out, dr_json_get_flag(hold, "active") ? "<td>in force" : "<td>");
    add_time(out, hold, "released_at");
    add_text(out, "small", hold, "released_by");
    add_text(out, "small", hold, "release_reason");
}

/* ---- the page ---- */

static const struct section {
    const char *key, *title, *note;
    void (*add_row)(struct dr_str *out, const json_t *row);
    const char *heads[COLUMNS_MAX + 1]; /* a # marks numbers */
} sections[] = {
    {"policies",
     "Policies",
     "Rules and states are those of today; runs and counts are those of the period. Held items "
     "were due, and stayed because of a legal hold.",
     add_policy,
     {"Policy", "Data", "Kept for", "Runs", "#Removed", "#Held", "Today"}},
    {"gaps",
     "Missed runs",
     "No run began at these due times, so data may have been kept for too long.",
     add_gap,
     {"Policy", "First", "Last", "#Missed"}},
    {"exceptions",
     "Runs that were not complete",
     "What such a run leaves is due again in the next one.",
     add_run,
     {"Started", "Policy", "Outcome", "#Due", "#Removed"}},
    {"approvals",
     "Approvals",
     "A run waits for a person after an edit that selects more, when it reaches a new child table, "
     "and when it is far larger than usual.",
     add_approval,
     {"Started", "Policy", "Outcome", "#Due", "#Removed", "Approved by"}},
    {"changes",
     "Edits",
     "Differences between one run in the period and the next.",
     add_change,
     {"First run", "Policy", "Before", "After"}},
    {"legal_holds",
     "Legal holds",
     "Orders not to delete that were in force during the period. Items were counted when a hold "
     "was added.",
     add_hold,
     {"Hold", "Data", "#Items", "Added", "Released"}},
};

static void add_section(struct dr_str *out, const struct section *s, const json_t *rows)
{
    dr_str_addf(out, "<section id=%s tabindex=0><h2>%s</h2><p>%s</p>\n", s->key, s->title,
                json_array_size(rows) == 0 ? "None." : s->note);
    if (json_array_size(rows) > 0) {
        dr_str_add(out, "<table><thead><tr>");
        for (const char *const *name = s->heads; *name != nullptr; name++) {
            dr_html_add(out, **name == '#' ? "th class=number" : "th", *name + (**name == '#'));
        }
        dr_str_add(out, "</thead>");
        for (size_t i = 0; i < json_array_size(rows); i++) {
            dr_str_add(out, "\n<tr>");
            s->add_row(out, json_array_get(rows, i));
        }
        dr_str_add(out, "\n</table>");
    }
    dr_str_add(out, "</section>\n");
}

/* "1,200 deleted, of which 200 put back; 30 masked" */
static void add_actions(struct dr_str *out, const json_t *actions)
{
    char count[WORD_BYTES];
    const char *lead = "<p>By kind of change: ";
    bool is_begun = false;
    DR_JSON_MEMBERS (action, sum, actions) {
        if (dr_json_get_integer(sum, "items") == 0) {
            continue;
        }
        dr_str_addf(out, "%s%s ", lead, count_text(sum, "items", count));
        dr_html_add(out, "span", action);
        if (dr_json_get_integer(sum, "put_back") > 0) {
            dr_str_addf(out, ", of which %s put back", count_text(sum, "put_back", count));
        }
        lead = "; ";
        is_begun = true;
    }
    if (is_begun) {
        dr_str_add(out, ".</p>\n");
    }
}

static void add_verdict(struct dr_str *out, const json_t *report)
{
    char a[WORD_BYTES], b[WORD_BYTES], c[WORD_BYTES], d[WORD_BYTES];
    const json_t *totals = json_object_get(report, "totals"),
                 *policies = json_object_get(report, "policies");
    const json_t *file = json_object_get(report, "file");
    size_t concerns = 0;
    for (size_t i = 0; i < json_array_size(policies); i++) {
        concerns += find_concern(json_array_get(policies, i)) != nullptr;
    }
    dr_str_addf(
        out,
        "<p class=verdict><b>Policies that need attention: %zu of %zu.</b> Complete runs: "
        "%s of %s. "
        "Items removed or changed by runs, without those rolled back: %s. Items held: %s.</p>\n",
        concerns, json_array_size(policies), count_text(totals, "succeeded", a),
        count_text(totals, "runs", b), count_text(totals, "items", c),
        count_text(totals, "held", d));
    add_actions(out, json_object_get(totals, "actions"));
    if (dr_json_get_integer(totals, "missed") > 0) {
        dr_str_addf(out, "<p class=bad>Runs that were missed: %s.</p>\n",
                    count_text(totals, "missed", a));
    }
    if (json_is_string(json_object_get(file, "error"))) {
        dr_str_add(out, "<p class=bad>The policy file has a mistake, so its last correct version "
                        "is in force. ");
        add_text(out, "small", file, "error");
        dr_str_add(out, "</p>\n");
    }
    if (dr_json_get_integer(report, "events_left_out") > 0) {
        dr_str_addf(out,
                    "<p class=bad>The lists leave out %s older entries. Choose a shorter period to "
                    "see them.</p>\n",
                    count_text(report, "events_left_out", a));
    }
}

void dr_policy_report_page(const json_t *report, struct dr_str *out)
{
    char from[WORD_BYTES], to[WORD_BYTES], made[WORD_BYTES];
    dr_str_add(out, head);
    dr_str_addf(out, "<p>From <b>%s</b> to <b>%s</b>. All times are UTC.</p>\n",
                time_text(report, "from", from), time_text(report, "to", to));
    add_verdict(out, report);
    for (size_t i = 0; i < sizeof sections / sizeof sections[0]; i++) {
        add_section(out, &sections[i], json_object_get(report, sections[i].key));
    }
    dr_str_addf(
        out,
        "<p><small>Made by drover " DROVER_VERSION
        " at %s, from its records of up to %d runs of each policy, and its totals of all runs. "
        "A removed item stays in drover's archive until that expires. Installation:</small>",
        time_text(report, "made_at", made), DR_POLICY_RUNS_KEPT);
    add_text(out, "small", report, "installation");
    dr_str_add(out, "</p></main></html>\n");
}
