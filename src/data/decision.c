/* SPDX-License-Identifier: Apache-2.0 */
/* Decisions among the warnings of a list, and their guard. Pure. */
#include "data/decision.h"

#include "base/secret.h"
#include "base/shell.h"
#include "base/str.h"
#include "data/consent.h"

constexpr size_t TEXT_BYTES = 4096;

char *dr_decision_name(const char *topic, const char *subject)
{
    return subject == nullptr ? dr_strdup(topic) : dr_asprintf("%s:%s", topic, subject);
}

void dr_decision_add_option(struct dr_str *command, const char *name)
{
    dr_str_add(command, " --accept ");
    dr_shell_add_word(command, name);
}

void dr_require_decision(struct dr_warnings *list, enum dr_loss_code code, const char *topic,
                         const char *subject, const char *fmt, ...)
{
    char text[TEXT_BYTES];
    va_list args;
    va_start(args, fmt);
    (void)dr_secret_vformat(text, sizeof text, fmt, args);
    va_end(args);

    DR_AUTO(free) char *name = dr_decision_name(topic, subject);
    struct dr_warning decision = {.code = (enum dr_warning_code)code, .accept = name};
    dr_cited_take(&decision.cited, text);
    dr_warn_again(list, &decision, "%s", text);
}

json_t *dr_decision_json(enum dr_loss_code code, const char *topic, const char *subject,
                         json_t *text)
{
    DR_AUTO(json) json_t *owned = text;
    if (owned == nullptr) {
        return nullptr;
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(TEXT_BYTES);
    struct dr_warnings *list = dr_warnings_create(arena);
    dr_require_decision(list, code, topic, subject, "%s", json_string_value(owned));
    DR_AUTO(json) json_t *records = dr_warnings_to_json(list);
    return json_incref(json_array_get(records, 0));
}

bool dr_decision_is_recorded(const json_t *job, const char *topic, const char *subject)
{
    DR_AUTO(free) char *name = dr_decision_name(topic, subject);
    return dr_json_lists(json_object_get(job, "accept"), name);
}

bool dr_decision_is_open(const struct dr_warning *w)
{
    return dr_warning_type(w->code)->risk == DR_RISK_LOSS && w->accept != nullptr &&
           !w->is_accepted;
}

void dr_decisions_mark(struct dr_warnings *list, const json_t *job)
{
    for (struct dr_warning *w = dr_warnings_first(list); w != nullptr; w = w->next) {
        if (dr_decision_is_open(w)) {
            w->is_hint = dr_decision_is_recorded(job, w->accept, nullptr);
            w->is_accepted = w->is_hint || dr_json_get_flag(job, w->accept);
        }
    }
}

enum dr_code dr_decisions_guard(struct dr_warnings *list, const json_t *job, struct dr_err *err)
{
    struct dr_cited_keys cited = {};
    size_t open = 0;
    dr_decisions_mark(list, job);
    for (const struct dr_warning *w = dr_warnings_first(list); w != nullptr; w = w->next) {
        if (dr_decision_is_open(w)) {
            dr_cited_add_all(&cited, &w->cited);
            open++;
        }
    }
    if (open == 0) {
        return DR_OK;
    }
    (void)DR_REFUSE_WITHOUT(DR_CONSENT_LISTED, err, "avoid %s, or name it with ‹accept›:",
                            open == 1 ? "this danger" : "each of these dangers");
    if (err != nullptr) {
        dr_cited_add_all(&err->cited, &cited);
    }
    return DR_REFUSED;
}
