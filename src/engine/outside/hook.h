/* SPDX-License-Identifier: Apache-2.0 */
/* Sends JSON to a webhook or to a program's standard input. Any thread. */
#pragma once

#include "base/json.h"

constexpr int64_t DR_HOOK_MS = 10000;
constexpr int DR_HOOK_HEADERS_MAX = 32;
constexpr size_t DR_HOOK_REPLY_BYTES = 256;

struct dr_hook {
    const char *webhook;
    const char *command;   /* without a webhook; it is split at blanks, and there is no shell */
    const json_t *words;   /* instead of `command`: the program and its arguments */
    const json_t *headers; /* {NAME: a secret}, or NULL */
    const char *idempotency_key; /* or NULL */
    const char *body_secret;     /* a part of the body that no message may show, or NULL */
    uint64_t timeout_ms;
    bool hides_reply; /* from messages */
    bool uses_proxy_variables;
};
struct dr_hook_reply {
    uint32_t status;                /* of HTTP; 0 without an answer, and for a program */
    uint64_t retry_after_ms;        /* from the header Retry-After; 0: none */
    char text[DR_HOOK_REPLY_BYTES]; /* the beginning of a webhook's answer */
};
/* Blocks until its timeout at most. Secrets are read for each call. Follows no redirect. Fills the
 * zeroed *reply_out, which may be NULL, also on failure. Neither the reply nor a message shows the
 * headers' values, or more of the URL than its host. */
DR_MUST enum dr_code dr_hook_send(const struct dr_hook *hook, const char *text,
                                  struct dr_hook_reply *reply_out, struct dr_err *err);

/* Checks the keys of a section of the configuration. Either may be NULL. */
DR_MUST enum dr_code dr_hook_check(const char *section, const char *webhook, const char *command,
                                   struct dr_err *err);
/* Also makes the names of files in `headers` start at the folder of `config_path`. */
DR_MUST enum dr_code dr_hook_check_headers(const char *section, const char *config_path,
                                           json_t *headers, struct dr_err *err);

/* In the configuration, a secret is a text, or an object with "env" or "file" and an optional
 * "prefix". */
bool dr_hook_is_secret(const json_t *secret);
/* Makes the name of its file, if it has one, start at the folder of `config_path`. */
DR_MUST enum dr_code dr_hook_resolve_secret(json_t *secret, const char *config_path,
                                            struct dr_err *err);
/* Release *out with dr_text_wipe, also on failure. DR_INPUT names `name` if the value is empty. */
DR_MUST enum dr_code dr_hook_read_secret(const json_t *secret, const char *name, char **out,
                                         struct dr_err *err);
