/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON form of a plan. A helper that returns NULL has met text that is not UTF-8. */
#include "engine/plan/overrun.h"
#include "engine/plan/plan_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/secret.h"
#include "base/url.h"
#include "engine/plan/totals.h"
#include "engine/plan/warnings.h"
#include "obs/log.h"

constexpr size_t URL_BYTES = 1024;
constexpr size_t HASH_BYTES = 17;
constexpr size_t COMMAND_TEXT_BYTES = 8192;
constexpr size_t BLOCK_BYTES = 4096;

/* Only a text with a URL in it is changed: "password = ..." may be a part of an SQL expression. */
static json_t *hide_in_text(const char *text)
{
    char shown[COMMAND_TEXT_BYTES];
    const bool has_url = strstr(text, "://") != nullptr;
    if (has_url && dr_url_engine(text) != nullptr) {
        return json_string(dr_secret_hide_url(text, shown, sizeof shown));
    }
    return json_string(has_url && dr_secret_is_in(text)
                           ? dr_secret_hide(text, strlen(text), shown, sizeof shown)
                           : text);
}

/* A copy without passwords; NULL if a text is not UTF-8. */
static json_t *hide_in_json(json_t *j)
{
    if (json_is_string(j)) {
        return hide_in_text(json_string_value(j));
    }
    json_t *copy = json_copy(j);
    int bad = 0;
    for (size_t i = 0; i < json_array_size(j); i++) {
        bad |= json_array_set_new(copy, i, hide_in_json(json_array_get(j, i)));
    }
    DR_JSON_MEMBERS (key, value, j) {
        bad |= json_object_set_new(copy, key, hide_in_json(value));
    }
    if (bad != 0) {
        json_decref(copy);
        return nullptr;
    }
    return copy;
}

/* Commands may hold the URLs of nodes, so passwords are hidden. */
static json_t *command_json(const char *text)
{
    DR_AUTO(json) json_t *command = nullptr;
    if (text == nullptr || strstr(text, "://") == nullptr) {
        return text == nullptr ? json_null() : json_string(text);
    }
    if (dr_json_parse("command", text, strlen(text), &command, nullptr) != DR_OK) {
        return hide_in_text(text);
    }
    DR_AUTO(json) json_t *clean = hide_in_json(command);
    DR_AUTO(free) char *shown = dr_json_text_in_order(clean);
    return json_string(shown);
}

static json_int_t clamp(uint64_t n)
{
    return n > INT64_MAX ? INT64_MAX : (json_int_t)n;
}

static json_t *parts_json(const struct dr_plan *p)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    json_t *list = json_array();
    for (uint32_t i = 0; i < p->part_count; i++) {
        const struct dr_plan_part *part = p->part[i];
        dr_json_push(&list,
                     json_pack("{s:s?, s:s, s:s, s:s?, s:s?, s:I, s:I, s:I, s:I}", "collection",
                               part->collection, "strategy", dr_strategy_name(part->strategy),
                               "efficiency", dr_strategy_efficiency(part->strategy), "why",
                               part->why, "warning",
                               dr_warnings_join(dr_plan_part_warnings(part, arena)), "steps",
                               clamp(part->steps), "estimated", clamp(part->estimated), "total",
                               clamp(part->total), "rehearsed_rows", clamp(part->rehearsed)));
    }
    return list;
}

json_t *dr_plan_sum_by_table(const json_t *lines)
{
    json_t *sums = json_object();
    DR_JSON_EACH (line, lines) {
        const bool is_part = json_object_get(line, "collection") != nullptr;
        const char *table = dr_json_get_string(line, is_part ? "collection" : "table");
        const char *action = dr_json_get_text(line, "action");
        const uint64_t items = dr_json_get_count(line, is_part ? "estimated" : "rows");
        if (items > 0 && (action == nullptr || strcmp(action, "delete") == 0)) {
            dr_json_put(&sums, table, json_integer(clamp(dr_json_get_count(sums, table) + items)));
        }
    }
    return sums;
}

static json_t *step_json(const struct dr_plan_step *s)
{
    return json_pack("{s:I, s:s, s:s?, s:I, s:I, s:I, s:I, s:s?, s:o, s:o, s:o, s:o}", "number",
                     (json_int_t)s->number, "kind", dr_step_kind_name(s->kind), "node", s->node,
                     "stage", (json_int_t)s->stage, "wait_for", (json_int_t)s->wait_for,
                     "rollback_wait_for", (json_int_t)s->rollback_wait_for, "priority",
                     (json_int_t)s->priority, "title", s->title, "query", command_json(s->query),
                     "rollback_query", command_json(s->rollback_query), "cleanup",
                     command_json(s->cleanup), "estimated",
                     s->is_estimate_known ? json_integer(clamp(s->estimated)) : json_null());
}

static enum dr_code fill_step_list(const struct dr_plan *p, json_t *list, struct dr_err *err)
{
    struct dr_plan_iter *it = nullptr;
    struct dr_plan_step step;
    bool has_step = true;
    dr_plan_begin(p, &it);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has_step) {
        rc = dr_plan_next(it, &step, &has_step, err);
        if (p->request->erasure !=
            nullptr) { /* they quote rows, which a plan's reader may not see */
            step.query = step.rollback_query = nullptr;
        }
        if (rc == DR_OK && has_step) {
            rc = dr_json_add(list, step_json(&step), err);
        }
    }
    dr_plan_end(it);
    return rc;
}

static json_t *summary_json(const struct dr_plan *p)
{
    char url[URL_BYTES];
    char hash[HASH_BYTES];
    const struct dr_request *r = p->request;
    const char *store =
        r->store_url == nullptr ? nullptr : dr_url_redact(r->store_url, url, sizeof url);
    (void)snprintf(hash, sizeof hash, "%016" PRIx64, p->hash);
    json_t *o = json_pack("{s:s, s:s?, s:s?, s:b, s:I, s:s, s:I, s:I, s:b, s:I, s:I, s:I}", "kind",
                          r->kind_name, "target", p->target, "store", store, "irreversible",
                          r->irreversible, "no_return", (json_int_t)p->no_return, "hash", hash,
                          "steps", clamp(p->step_count), "estimated", clamp(p->estimated),
                          "estimate_known", p->is_estimate_known, "total", clamp(p->total),
                          "archive_days", (json_int_t)r->archive_days, "held", clamp(p->held));
    dr_json_put(&o, "legal_holds",
                p->legal_holds != nullptr ? json_incref(p->legal_holds) : json_array());
    dr_json_put(&o, "nothing_due", json_boolean(p->step_count == 0));
    dr_json_put(&o, "rehearsed", json_boolean(dr_plan_is_rehearsed(p)));
    DR_AUTO(str) struct dr_str untested = {};
    if (dr_plan_explain_untested(p, &untested)) {
        dr_json_put(&o, "undo_untested", json_string(untested.data));
    }
    if (plan_overrun_limit(p) > 0) {
        dr_json_put(&o, DR_OVERRUN_KEY, json_integer(clamp(plan_overrun_limit(p))));
    }
    plan_put_scope(p, &o);
    dr_json_put(&o, "parts", parts_json(p));
    if (p->is_atomic) {
        dr_json_put(&o, "atomic", json_true());
    }
    dr_json_put(&o, "space",
                p->space_remedy == nullptr
                    ? json_null()
                    : json_pack("{s:I, s:s}", "free_bytes", (json_int_t)p->free_bytes, "remedy",
                                p->space_remedy));
    return o;
}

enum dr_code dr_plan_to_json(const struct dr_plan *p, bool with_steps, json_t **out,
                             struct dr_err *err)
{
    DR_AUTO(json) json_t *o = summary_json(p);
    *out = nullptr;
    if (o == nullptr || !dr_plan_add_age(p, o) ||
        (p->facts != nullptr && json_object_set(o, "layout", p->facts) != 0) ||
        (p->add_details != nullptr && !p->add_details(p, with_steps, o))) {
        return dr_fail_text(err);
    }
    const uint64_t staying = dr_plan_estimated(p) - dr_plan_going(p);
    DR_TRY(staying > 0 ? dr_json_set(o, "staying", json_integer((json_int_t)staying), err) : DR_OK);
    if (with_steps) {
        DR_TRY(dr_json_set(o, "step_list", json_array(), err));
        DR_TRY(fill_step_list(p, json_object_get(o, "step_list"), err));
    }
    *out = json_incref(o);
    return DR_OK;
}
