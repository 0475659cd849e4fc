/* SPDX-License-Identifier: Apache-2.0 */
/* Calls webhooks and runs command hooks. */
#include "engine/outside/hook.h"

#include <stdlib.h>
#include <string.h>

#include "base/build.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/program.h"
#include "base/text.h"
#include "base/url.h"
#include "base/words.h"
#ifdef DROVER_HTTP
#include "net/http/http.h"
#endif

constexpr size_t SECRET_BYTES_MAX = 16 * 1024;

/* --- secrets --- */

bool dr_hook_is_secret(const json_t *secret)
{
    const char *text = nullptr;
    const char *key = json_object_get(secret, "file") != nullptr ? "file" : "env";
    return json_is_string(secret) ||
           json_unpack((json_t *)secret, "{ss s?s !}", key, &text, "prefix", &text) == 0;
}

enum dr_code dr_hook_resolve_secret(json_t *secret, const char *config_path, struct dr_err *err)
{
    const char *file = dr_json_get_text(secret, "file");
    if (file == nullptr) {
        return DR_OK;
    }
    DR_AUTO(free) char *path = dr_path_beside(config_path, file);
    return dr_json_set(secret, "file", json_string(path), err);
}

enum dr_code dr_hook_read_secret(const json_t *secret, const char *name, char **out,
                                 struct dr_err *err)
{
    DR_AUTO(secret) char *loaded = nullptr;
    const char *file = dr_json_get_text(secret, "file");
    const char *variable = dr_json_get_text(secret, "env");
    const char *value = variable != nullptr ? getenv(variable) : json_string_value(secret);
    if (file != nullptr) {
        DR_TRY(dr_text_load(file, SECRET_BYTES_MAX, &loaded, err));
        dr_text_keep_first_line(loaded);
        value = loaded;
    }
    *out = dr_asprintf("%s%s", dr_json_get_string(secret, "prefix"), dr_or_empty(value));
    if (value == nullptr || value[0] == '\0' || strpbrk(*out, "\r\n") != nullptr) {
        return dr_fail(err, DR_INPUT, "%s has no value, or several lines", name);
    }
    return DR_OK;
}

/* --- sending --- */

#ifdef DROVER_HTTP

constexpr size_t SECRET_BYTES_MIN = 4;    /* a shorter value, such as the path "/", is not hidden */
constexpr size_t SECRET_PIECE_BYTES = 10; /* a piece this long is hidden by itself */

/* Overwrites in `shown`, a copy of `text`, what that quotes of `secret`. It looks for pieces,
 * because a server may quote only a part, or encode some characters. */
static void hide(char *shown, const char *text, const char *secret, size_t secret_bytes)
{
    const size_t piece = secret_bytes < SECRET_PIECE_BYTES ? secret_bytes : SECRET_PIECE_BYTES;
    const size_t text_bytes = strlen(text);
    if (secret_bytes < SECRET_BYTES_MIN) {
        return;
    }
    for (size_t at = 0; at + piece <= text_bytes; at++) {
        if (memmem(secret, secret_bytes, text + at, piece) != nullptr) {
            memset(shown + at, '*', piece);
        }
    }
}

/* Copies what the server or libcurl has said, without the secrets of the request. */
static void hide_secrets(const struct dr_hook *hook, const char *const *headers, const char *text,
                         char shown_out[DR_HOOK_REPLY_BYTES])
{
    char cut[DR_HOOK_REPLY_BYTES];
    const struct dr_url url = dr_url_split(hook->webhook, true);
    const char *body_secret = dr_or_empty(hook->body_secret);
    dr_copy_text(cut, sizeof cut, text);
    dr_copy_text(shown_out, DR_HOOK_REPLY_BYTES, cut);
    hide(shown_out, cut, url.user.at, url.user.len);
    hide(shown_out, cut, url.password.at, url.password.len);
    hide(shown_out, cut, url.path.at, url.path.len);
    hide(shown_out, cut, url.options.at, url.options.len);
    hide(shown_out, cut, body_secret, strlen(body_secret));
    for (const char *const *line = headers; *line != nullptr; line++) {
        const char *value = strchr(*line, ' ') + 1;
        const char *last_word = strrchr(*line, ' ') + 1; /* after "Bearer" */
        hide(shown_out, cut, value, strlen(value));
        hide(shown_out, cut, last_word, strlen(last_word));
    }
    /* A long answer may have been cut within a secret. */
    shown_out[DR_HOOK_REPLY_BYTES - SECRET_PIECE_BYTES] = '\0';
}

static enum dr_code make_headers(const json_t *headers, struct dr_arena *a, const char **line,
                                 struct dr_err *err)
{
    DR_JSON_MEMBERS (name, secret, headers) {
        DR_AUTO(secret) char *value = nullptr;
        const char *what = dr_arena_printf(a, "the header %s", name);
        DR_TRY(dr_hook_read_secret(secret, what, &value, err));
        *line++ = dr_arena_printf(a, "%s: %s", name, value);
    }
    return DR_OK;
}

static enum dr_code judge_answer(const struct dr_hook *hook, const char *const *headers,
                                 const struct dr_http_answer *answer,
                                 struct dr_hook_reply *reply_out, struct dr_err *err)
{
    char shown[DR_HOOK_REPLY_BYTES] = "";
    hide_secrets(hook, headers, answer->detail, shown);
    if (answer->failure != DR_HTTP_NONE) {
        return dr_fail(err, DR_UNREACHABLE, "the webhook does not answer: %s", shown);
    }
    reply_out->status = answer->status;
    reply_out->retry_after_ms = answer->retry_after_ms;
    if (!hook->hides_reply) {
        dr_copy_text(reply_out->text, sizeof reply_out->text, shown);
    }
    if (answer->status >= 200 && answer->status <= 299) {
        return DR_OK;
    }
    const char *separator = reply_out->text[0] != '\0' ? ": " : "";
    return dr_fail(err, DR_REFUSED, "the webhook answered %u%s%s", (unsigned)answer->status,
                   separator, reply_out->text);
}

static enum dr_code post(const struct dr_hook *hook, const char *text,
                         struct dr_hook_reply *reply_out, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(SECRET_BYTES_MAX);
    const char *headers[DR_HOOK_HEADERS_MAX + 1] = {};
    DR_TRY(make_headers(hook->headers, arena, headers, err));
    struct dr_http *h = nullptr;
    struct dr_http_answer answer = {};
    bool has = false;
    const struct dr_http_config config = {.connect_timeout_ms = DR_HOOK_MS / 2,
                                          .uses_proxy_variables = hook->uses_proxy_variables};
    const struct dr_http_request r = {.method = "POST",
                                      .url = hook->webhook,
                                      .headers = headers,
                                      .idempotency_key = hook->idempotency_key,
                                      .timeout_ms = hook->timeout_ms,
                                      .body = text,
                                      .body_bytes = strlen(text),
                                      .content_type = "application/json",
                                      .is_once = true};
    DR_TRY(dr_http_create(&config, &h, err));
    enum dr_code rc = dr_http_start(h, &r, err);
    if (rc == DR_INPUT) { /* its message quotes the URL */
        rc = dr_fail(err, DR_INPUT, "the webhook is not a valid http:// or https:// URL");
    }
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)hook->timeout_ms + 500;
    while (rc == DR_OK && !has && dr_mono_now() < until) {
        rc = dr_http_wait(h, 200, &answer, &has, err);
    }
    if (rc == DR_OK && !has) {
        rc = dr_fail(err, DR_UNREACHABLE, "the webhook does not answer in time");
    } else if (rc == DR_OK) {
        rc = judge_answer(hook, headers, &answer, reply_out, err);
    }
    dr_free(answer.body);
    dr_http_destroy(h);
    return rc;
}
#else
static enum dr_code post(const struct dr_hook *hook, const char *text,
                         struct dr_hook_reply *reply_out, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("http"));
}
#endif

/* Splits at spaces. There is no shell and no quoting. */
static json_t *split_words(const char *text)
{
    json_t *words = json_array();
    for (text += strspn(text, " \t"); *text != '\0'; text += strspn(text, " \t")) {
        const size_t bytes = strcspn(text, " \t");
        (void)json_array_append_new(words, json_stringn_nocheck(text, bytes));
        text += bytes;
    }
    return words;
}

enum dr_code dr_hook_send(const struct dr_hook *hook, const char *text,
                          struct dr_hook_reply *reply_out, struct dr_err *err)
{
    struct dr_hook_reply unused = {};
    if (reply_out == nullptr) {
        reply_out = &unused;
    }
    if (hook->webhook != nullptr) {
        return post(hook, text, reply_out, err);
    }
    DR_AUTO(json) json_t *split = split_words(dr_or_empty(hook->command));
    return dr_program_run(hook->words != nullptr ? hook->words : split, text, hook->timeout_ms,
                          nullptr, err);
}

enum dr_code dr_hook_check(const char *section, const char *webhook, const char *command,
                           struct dr_err *err)
{
    if (command != nullptr && command[strspn(command, " \t")] == '\0') {
        return dr_fail(err, DR_INPUT, "%s.command: names no program", section);
    }
    if (webhook == nullptr) {
        return DR_OK;
    }
#ifdef DROVER_HTTP
    if (strncmp(webhook, "http://", 7) != 0 && strncmp(webhook, "https://", 8) != 0) {
        return dr_fail(err, DR_INPUT, "%s.webhook: must be a URL, http:// or https://", section);
    }
    return DR_OK;
#else
    return dr_fail(err, DR_INPUT, "%s.webhook: %s, or use %s.command with curl", section,
                   dr_build_advice("http"), section);
#endif
}

enum dr_code dr_hook_check_headers(const char *section, const char *config_path, json_t *headers,
                                   struct dr_err *err)
{
    DR_JSON_MEMBERS (name, j, headers) {
        if (json_object_size(headers) > DR_HOOK_HEADERS_MAX || strpbrk(name, ": ") != nullptr ||
            !dr_hook_is_secret(j)) {
            return dr_fail(
                err, DR_INPUT,
                "%s.headers: expected up to %d, each a text, {env: NAME} or {file: PATH}", section,
                DR_HOOK_HEADERS_MAX);
        }
        DR_TRY(dr_hook_resolve_secret(j, config_path, err));
    }
    return DR_OK;
}
