/* SPDX-License-Identifier: Apache-2.0 */
/* Sends each command to the runner of its kind, or to the store. */
#include "engine/runner.h"

#include <string.h>

#include "base/json_scan.h"
#include "engine/kind.h"

static bool owns_url(const struct dr_runner *r, const char *url)
{
    size_t bytes = strlen(r->name);
    return strncmp(url, r->name, bytes) == 0 && url[bytes] == ':';
}

static bool owns_command(const struct dr_runner *r, const char *text)
{
    return dr_json_scan_has_key(text, r->name) ||
           (r->other_key != nullptr && dr_json_scan_has_key(text, r->other_key));
}

const struct dr_runner *dr_runner_find(const char *url, const char *command)
{
    const struct dr_runner *found = nullptr; /* that of plain children gives way to any other */
    for (size_t i = 0; dr_kinds_at(i) && (!found || strcmp(found->name, "child") == 0); i++) {
        const struct dr_runner *r = dr_kinds_at(i)->runner;
        found = r != nullptr && (owns_url(r, url) || owns_command(r, command)) ? r : found;
    }
    return found;
}

enum dr_code dr_session_open(const struct dr_context *context, const struct dr_runner *runner,
                             const char *url, struct dr_session *out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    *out = (struct dr_session){.runner = runner};
    if (runner == nullptr || !owns_url(runner, url)) {
        rc = dr_store_open_guarded(url, context != nullptr ? context->guards : nullptr, &out->store,
                                   err);
    }
    if (rc == DR_OK && runner != nullptr) {
        rc = runner->open(context, out->store, &out->impl, err);
    }
    if (rc != DR_OK) {
        dr_session_close(out);
    }
    return rc;
}

void dr_session_close(struct dr_session *s)
{
    if (s->impl != nullptr && s->runner->close != nullptr) {
        s->runner->close(s->impl);
    } else if (s->impl != nullptr) {
        dr_session_end_step(s);
        dr_free(s->impl);
    }
    dr_store_close(s->store);
    *s = (struct dr_session){};
}

void dr_session_end_step(const struct dr_session *s)
{
    if (s->runner != nullptr && s->runner->end != nullptr) {
        s->runner->end(s->impl);
    }
}

static bool is_for_runner(const struct dr_session *s, const char *text)
{
    return s->runner != nullptr && (s->store == nullptr || owns_command(s->runner, text));
}

enum dr_code dr_session_health(const struct dr_session *s, const char *node, struct dr_health *out,
                               struct dr_err *err)
{
    *out = (struct dr_health){};
    if (!is_for_runner(s, nullptr)) {
        return dr_store_health(s->store, node, out, err);
    }
    out->is_ok = s->runner->health == nullptr;
    return out->is_ok ? DR_OK : s->runner->health(s->impl, node, out, err);
}

enum dr_code dr_session_check(const struct dr_session *s, const char *node, const char *text,
                              bool is_now, struct dr_err *err)
{
    if (node == nullptr || node[0] == '\0' || text == nullptr || text[0] == '\0') {
        return dr_fail(err, DR_INPUT, "a command needs a node and a text");
    }
    return is_for_runner(s, text) ? s->runner->check(s->impl, node, text, is_now, err)
                                  : dr_store_check(s->store, node, text, is_now, err);
}

enum dr_code dr_session_command(const struct dr_session *s, const char *node, const char *text,
                                struct dr_err *err)
{
    return is_for_runner(s, text) ? s->runner->command(s->impl, node, text, err)
                                  : dr_store_command(s->store, node, text, err);
}
