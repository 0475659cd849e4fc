/* SPDX-License-Identifier: Apache-2.0 */
/* Shows the keys of a stored job that its kind shows, and its note. Any thread. */
#include "engine/operation/selection.h"

#include <string.h>

#include "base/json_build.h"
#include "base/mem.h"
#include "base/secret.h"
#include "engine/key.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/plan/columns.h"

constexpr size_t HIDDEN_BYTES = 8192;
constexpr int PRINTED_ENTRIES_MAX = 100;

static json_t *hide_text(const char *key, json_t *text)
{
    char shown[HIDDEN_BYTES];
    const char *given = json_string_value(text);
    if (strcmp(key, "url") == 0) {
        return dr_show_text_json(dr_secret_hide_url(given, shown, sizeof shown));
    }
    return dr_secret_is_in(given)
               ? dr_show_text_json(dr_secret_hide(given, strlen(given), shown, sizeof shown))
               : json_incref(text);
}

/* A copy of the value of `key`, without passwords. A value of COLUMN=VALUE is shown as typed. */
static json_t *hide(const char *key, json_t *value)
{
    if (json_is_string(value)) {
        return hide_text(key, value);
    }
    if (json_object_size(value) == 1 && dr_json_get_text(value, "as_typed") != nullptr) {
        return hide_text(key, json_object_get(value, "as_typed"));
    }
    if (!json_is_object(value) && !json_is_array(value)) {
        return json_incref(value);
    }
    json_t *copy = json_is_array(value) ? json_array() : json_object();
    for (size_t i = 0; i < json_array_size(value); i++) {
        dr_json_push(&copy, hide(key, json_array_get(value, i)));
    }
    DR_JSON_MEMBERS (name, member, value) {
        dr_json_put(&copy, name, hide(name, member));
    }
    return copy;
}

static json_t *select_keys(const struct dr_kind *kind, const json_t *job)
{
    if (job == nullptr || kind == nullptr) {
        return json_null();
    }
    DR_AUTO(json) json_t *shown = dr_kind_key_pick_shown(kind, job);
    return hide("", shown);
}

json_t *dr_selection_of_job(const struct dr_kind *kind, const json_t *job)
{
    json_t *note = json_object_get(job, "note");
    json_t *shown = json_object();
    dr_json_put(&shown, "selection", select_keys(kind, job));
    dr_json_put(&shown, "note", json_is_string(note) ? hide("note", note) : json_null());
    return shown;
}

json_t *dr_selection_json(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *job = nullptr;
    const enum dr_code rc = dr_job_read_stored(q, op->id, &job, &err);
    return rc == DR_NOMEM ? nullptr : dr_selection_of_job(dr_kinds_find(op->kind), job);
}

static void print_value(const json_t *value, struct dr_str *out)
{
    if (json_array_size(value) > PRINTED_ENTRIES_MAX) {
        dr_str_addf(out, "%zu entries; --json lists them\n", json_array_size(value));
        return;
    }
    DR_AUTO(free) char *text = json_is_string(value) ? nullptr : dr_json_text_in_order(value);
    const char *shown = text != nullptr ? text : json_string_value(value);
    dr_print_lines(out, shown != nullptr ? shown : "");
    dr_str_addc(out, '\n');
}

void dr_selection_print(struct dr_queue *q, const struct dr_op *op, struct dr_str *out)
{
    const char *lead = "selection:";
    DR_AUTO(json) json_t *shown = dr_selection_json(q, op);
    DR_JSON_MEMBERS (key, value, json_object_get(shown, "selection")) {
        dr_str_addf(out, "%-10s %s: ", lead, key);
        print_value(value, out);
        lead = "";
    }
    if (json_is_string(json_object_get(shown, "note"))) {
        dr_str_add(out, "note:      ");
        print_value(json_object_get(shown, "note"), out);
    }
}
