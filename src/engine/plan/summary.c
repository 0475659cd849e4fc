/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON form of a plan. A helper that returns false has met text that is not UTF-8. */
#include "engine/plan/plan_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/secret.h"
#include "base/url.h"
#include "obs/log.h"

enum { URL_BYTES = 1024, HASH_BYTES = 17, COMMAND_TEXT_BYTES = 8192 };

/* Sets a key to a new value; a NULL value is a failure. */
static bool set(json_t *o, const char *key, json_t *value)
{
    return json_object_set_new(o, key, value) == 0; /* releases the value when it fails */
}

static bool set_text(json_t *o, const char *key, const char *text)
{
    return set(o, key, text == NULL ? json_null() : json_string(text));
}

/* Only a text with a URL in it is changed: "password = ..." may be a part of an SQL expression. */
static json_t *hide_in_text(const char *text)
{
    char shown[COMMAND_TEXT_BYTES];
    const bool has_url = strstr(text, "://") != NULL;
    if (has_url && dr_url_engine(text) != NULL) {
        return json_string(dr_secret_hide_url(text, shown, sizeof shown));
    }
    return json_string(has_url && dr_secret_is_in(text)
                           ? dr_secret_hide(text, strlen(text), shown, sizeof shown)
                           : text);
}

/* A copy without passwords; NULL if a text is not UTF-8. */
static json_t *hide_in_json(json_t *j)
{
    const char *key;
    json_t *value;
    if (json_is_string(j)) {
        return hide_in_text(json_string_value(j));
    }
    json_t *copy = json_copy(j);
    int bad = 0;
    for (size_t i = 0; i < json_array_size(j); i++) {
        bad |= json_array_set_new(copy, i, hide_in_json(json_array_get(j, i)));
    }
    json_object_foreach(j, key, value)
    {
        bad |= json_object_set_new(copy, key, hide_in_json(value));
    }
    if (bad != 0) {
        json_decref(copy);
        return NULL;
    }
    return copy;
}

/* Commands may hold the URLs of nodes, so passwords are hidden. */
static bool set_command(json_t *o, const char *key, const char *text)
{
    json_t *command = NULL;
    if (text == NULL || strstr(text, "://") == NULL) {
        return set_text(o, key, text);
    }
    enum dr_code rc = dr_json_parse("command", text, strlen(text), &command, NULL);
    if (rc != DR_OK) {
        return set(o, key, hide_in_text(text));
    }
    DR_AUTO(json) json_t *clean = hide_in_json(command);
    DR_AUTO(free) char *shown = clean == NULL ? NULL : dr_json_text_in_order(clean);
    const bool is_set = shown != NULL && set_text(o, key, shown);
    json_decref(command);
    return is_set;
}

static bool set_number(json_t *o, const char *key, uint64_t n)
{
    return set(o, key, json_integer(n > INT64_MAX ? INT64_MAX : (json_int_t)n));
}

static json_t *part_json(const struct dr_plan_part *part)
{
    json_t *o = json_object();
    if (set_text(o, "collection", part->collection) &&
        set_text(o, "strategy", dr_strategy_name(part->strategy)) &&
        set_text(o, "efficiency", dr_strategy_efficiency(part->strategy)) &&
        set_text(o, "why", part->why) && set_text(o, "warning", part->warning) &&
        set_number(o, "steps", part->steps) && set_number(o, "estimated", part->estimated) &&
        set_number(o, "total", part->total) && set_number(o, "rehearsed_rows", part->rehearsed)) {
        return o;
    }
    json_decref(o);
    return NULL;
}

static json_t *parts_json(const struct dr_plan *p)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < p->part_count; i++) {
        if (json_array_append_new(list, part_json(p->part[i])) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return list;
}

static json_t *step_json(const struct dr_plan_step *s)
{
    json_t *o = json_object();
    if (set_number(o, "number", (uint64_t)s->number) &&
        set_text(o, "kind", dr_step_kind_name(s->kind)) && set_text(o, "node", s->node) &&
        set_number(o, "stage", s->stage) && set_number(o, "wait_for", (uint64_t)s->wait_for) &&
        set_number(o, "rollback_wait_for", (uint64_t)s->rollback_wait_for) &&
        set(o, "priority", json_integer(s->priority)) && set_text(o, "title", s->title) &&
        set_command(o, "query", s->query) && set_command(o, "rollback_query", s->rollback_query) &&
        set_command(o, "cleanup", s->cleanup) &&
        (s->is_estimate_known ? set_number(o, "estimated", s->estimated)
                              : set(o, "estimated", json_null()))) {
        return o;
    }
    json_decref(o);
    return NULL;
}

static enum dr_code fill_step_list(const struct dr_plan *p, json_t *list, struct dr_err *err)
{
    struct dr_plan_iter *it = NULL;
    struct dr_plan_step step;
    bool has_step = true;
    dr_plan_begin(p, &it);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has_step) {
        rc = dr_plan_next(it, &step, &has_step, err);
        if (p->request->erasure != NULL) { /* they quote rows, which a plan's reader may not see */
            step.query = step.rollback_query = NULL;
        }
        if (rc == DR_OK && has_step) {
            rc = dr_json_add(list, step_json(&step), err);
        }
    }
    dr_plan_end(it);
    return rc;
}

static bool is_rehearsed(const struct dr_plan *p)
{
    bool is_so = dr_json_get_integer(p->facts, "rehearsed_rows") > 0;
    for (uint32_t i = 0; i < p->part_count; i++) {
        is_so = is_so || p->part[i]->rehearsed > 0;
    }
    return is_so;
}

static json_t *summary_json(const struct dr_plan *p)
{
    char url[URL_BYTES];
    char hash[HASH_BYTES];
    const struct dr_request *r = p->request;
    const char *store = r->store_url == NULL ? NULL : dr_url_redact(r->store_url, url, sizeof url);
    (void)snprintf(hash, sizeof hash, "%016" PRIx64, p->hash);
    json_t *o = json_object();
    if (set_text(o, "kind", r->kind_name) && set_text(o, "target", p->target) &&
        set_text(o, "store", store) && set(o, "irreversible", json_boolean(r->irreversible)) &&
        set_number(o, "no_return", (uint64_t)p->no_return) && set_text(o, "hash", hash) &&
        set_number(o, "steps", p->step_count) && set_number(o, "estimated", p->estimated) &&
        set(o, "estimate_known", json_boolean(p->is_estimate_known)) &&
        set_number(o, "total", p->total) && set_number(o, "archive_days", r->archive_days) &&
        set_number(o, "held", p->held) &&
        set(o, "legal_holds",
            p->legal_holds != NULL ? json_incref(p->legal_holds) : json_array()) &&
        set(o, "nothing_due", json_boolean(p->step_count == 0)) &&
        set(o, "rehearsed", json_boolean(is_rehearsed(p))) &&
        set(o, "scope", json_deep_copy(p->scope)) && set(o, "parts", parts_json(p))) {
        return o;
    }
    json_decref(o);
    return NULL;
}

static json_t *space_json(const struct dr_plan *p)
{
    if (p->space_remedy == NULL) {
        return json_null();
    }
    return json_pack("{s:I, s:s}", "free_bytes", (json_int_t)p->free_bytes, "remedy",
                     p->space_remedy);
}

enum dr_code dr_plan_to_json(const struct dr_plan *p, bool with_steps, json_t **out,
                             struct dr_err *err)
{
    DR_AUTO(json) json_t *o = summary_json(p);
    bool is_good = o != NULL && (!p->is_atomic || set(o, "atomic", json_true())) &&
                   set(o, "space", space_json(p)) && dr_plan_add_age(p, o) &&
                   (p->facts == NULL || set(o, "layout", json_incref(p->facts))) &&
                   (p->add_details == NULL || p->add_details(p, with_steps, o)) &&
                   (!with_steps || set(o, "step_list", json_array()));
    enum dr_code rc = is_good ? DR_OK : dr_fail_text(err);
    if (rc == DR_OK && with_steps) {
        rc = fill_step_list(p, json_object_get(o, "step_list"), err);
    }
    *out = rc == DR_OK ? json_incref(o) : NULL;
    return rc;
}
