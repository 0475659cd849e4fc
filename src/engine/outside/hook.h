/* SPDX-License-Identifier: Apache-2.0 */
/* Sends JSON to a webhook or to a program's standard input. Any thread. */
#pragma once

#include "base/json.h"

enum { DR_HOOK_MS = 10000, DR_HOOK_HEADERS_MAX = 32 };

struct dr_hook {
    const char *webhook;
    const char *command;   /* without a webhook; it is split at blanks, and there is no shell */
    const json_t *words;   /* instead of `command`: the program and its arguments */
    const json_t *headers; /* {NAME: TEXT or {"env" or "file", "prefix"}}, or NULL */
    const char *idempotency_key; /* or NULL */
    uint64_t timeout_ms;
    bool hides_reply; /* from messages */
};
/* Blocks until its timeout at most. Secrets are read for each call. Follows no redirect. */
DR_MUST enum dr_code dr_hook_send(const struct dr_hook *hook, const char *text, struct dr_err *err);

/* Checks the keys of a section of the configuration. Either may be NULL. */
DR_MUST enum dr_code dr_hook_check(const char *section, const char *webhook, const char *command,
                                   struct dr_err *err);
/* Also makes the names of files in `headers` start at the folder of `config_path`. */
DR_MUST enum dr_code dr_hook_check_headers(const char *section, const char *config_path,
                                           json_t *headers, struct dr_err *err);
