/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a daemon's caller may send (README.md). Any thread; checks may read files. */
#pragma once

#include "engine/option.h"
#include "management/command_call.h"

constexpr size_t DR_ACCESS_NAME_BYTES = 64;

struct dr_access_rule {
    char name[DR_ACCESS_NAME_BYTES], touches[DR_ACCESS_NAME_BYTES];
    enum dr_api_role role;
};

bool dr_access_find(const char *scope, const char *name, struct dr_access_rule *out);
/* The same for a key of a job. `kind` may be NULL. */
bool dr_access_find_key(const char *kind, const char *name, struct dr_access_rule *out);
bool dr_access_touches(const struct dr_access_rule *rule, const char *what);
/* Whether a daemon refuses to build a job from this option of a kind. */
bool dr_access_is_cli_only(const struct dr_option *o);

/* These are DR_DENIED if the caller lacks a role. Of `c` they use `serve`, `call` and `need`. */

/* `what` names the value in a message. */
DR_MUST enum dr_code dr_access_check_text(const struct dr_command_call *c,
                                          const struct dr_access_rule *rule, const char *what,
                                          const char *text, struct dr_err *err);
/* DR_INPUT for a key without a mark. */
DR_MUST enum dr_code dr_access_check_body(const struct dr_command_call *c, const char *route,
                                          const json_t *body, struct dr_err *err);
/* `job` is what the caller sent, and has passed the parser. */
DR_MUST enum dr_code dr_access_check_job(const struct dr_command_call *c, const json_t *job,
                                         struct dr_err *err);
/* Asking whether a person was erased needs operate or rows. Either can find that out anyway. */
DR_MUST enum dr_code dr_access_check_person_lookup(const struct dr_command_call *c,
                                                   struct dr_err *err);

/* Records for health what callers below admin can still reach, as [{"what"}] in the document. */
DR_MUST enum dr_code dr_access_record_open(const struct dr_serve *s, bool has_such_callers,
                                           struct dr_err *err);
