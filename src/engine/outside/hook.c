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
#include "base/words.h"
#ifdef DROVER_HTTP
#include "net/http/http.h"
#endif

enum { SECRET_BYTES_MAX = 16 * 1024 };

#ifdef DROVER_HTTP
static enum dr_code make_headers(json_t *headers, struct dr_arena *a, const char **line,
                                 struct dr_err *err)
{
    DR_JSON_MEMBERS (name, j, headers) {
        DR_AUTO(secret) char *loaded = NULL;
        const char *file = dr_json_get_text(j, "file"), *variable = dr_json_get_text(j, "env");
        const char *value = variable != NULL ? getenv(variable) : json_string_value(j);
        if (file != NULL) {
            DR_TRY(dr_text_load(file, SECRET_BYTES_MAX, &loaded, err));
            dr_text_keep_first_line(loaded);
            value = loaded;
        }
        *line = dr_arena_printf(a, "%s: %s%s", name, dr_json_get_string(j, "prefix"),
                                value ? value : "");
        if (value == NULL || value[0] == '\0' || strpbrk(*line++, "\r\n") != NULL) {
            return dr_fail(err, DR_INPUT, "the header %s has no value, or several lines", name);
        }
    }
    return DR_OK;
}

static enum dr_code post(const struct dr_hook *hook, const char *text, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(SECRET_BYTES_MAX);
    const char *headers[DR_HOOK_HEADERS_MAX + 1] = {0};
    DR_TRY(make_headers((json_t *)hook->headers, arena, headers, err));
    struct dr_http *h = NULL;
    struct dr_http_answer answer = {0};
    bool has = false;
    const struct dr_http_config config = {.connect_timeout_ms = DR_HOOK_MS / 2};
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
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)hook->timeout_ms + 500;
    while (rc == DR_OK && !has && dr_mono_now() < until) {
        rc = dr_http_wait(h, 200, &answer, &has, err);
    }
    if (rc == DR_OK && (!has || answer.failure != DR_HTTP_NONE)) {
        rc = dr_fail(err, DR_UNREACHABLE, "the webhook does not answer: %s",
                     has ? answer.detail : "no answer in time");
    } else if (rc == DR_OK && (answer.status < 200 || answer.status > 299)) {
        rc = dr_fail(err, DR_REFUSED, "the webhook answered %u%s%s", (unsigned)answer.status,
                     hook->hides_reply ? "" : ": ", hook->hides_reply ? "" : answer.detail);
    }
    dr_free(answer.body);
    dr_http_destroy(h);
    return rc;
}
#else
static enum dr_code post(const struct dr_hook *hook, const char *text, struct dr_err *err)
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

enum dr_code dr_hook_send(const struct dr_hook *hook, const char *text, struct dr_err *err)
{
    if (hook->webhook != NULL) {
        return post(hook, text, err);
    }
    DR_AUTO(json) json_t *split = split_words(dr_or_empty(hook->command));
    return dr_program_run(hook->words != NULL ? hook->words : split, text, hook->timeout_ms, NULL,
                          err);
}

enum dr_code dr_hook_check(const char *section, const char *webhook, const char *command,
                           struct dr_err *err)
{
    if (command != NULL && command[strspn(command, " \t")] == '\0') {
        return dr_fail(err, DR_INPUT, "%s.command: names no program", section);
    }
    if (webhook == NULL) {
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
        const char *file = dr_json_get_text(j, "file"), *text = NULL;
        if (json_object_size(headers) > DR_HOOK_HEADERS_MAX || strpbrk(name, ": ") != NULL ||
            (!json_is_string(j) &&
             json_unpack(j, "{ss s?s !}", file ? "file" : "env", &text, "prefix", &text) != 0)) {
            return dr_fail(
                err, DR_INPUT,
                "%s.headers: expected up to %d, each a text, {env: NAME} or {file: PATH}", section,
                DR_HOOK_HEADERS_MAX);
        }
        if (file != NULL) {
            DR_AUTO(free) char *path = dr_path_beside(config_path, file);
            DR_TRY(dr_json_set(j, "file", json_string(path), err));
        }
    }
    return DR_OK;
}
