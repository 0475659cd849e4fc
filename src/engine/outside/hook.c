/* SPDX-License-Identifier: Apache-2.0 */
/* Calls webhooks and runs command hooks. */
#include "engine/outside/hook.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/build.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/text.h"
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

struct child {
    pid_t pid;
    int status;
};

static bool has_ended(void *arg)
{
    struct child *c = arg;
    pid_t got = waitpid(c->pid, &c->status, WNOHANG);
    if (got < 0 && errno != EINTR) {
        c->status = -1;
    }
    return got == c->pid || (got < 0 && errno != EINTR);
}

/* Waits up to `ms`, then kills the program and its children. */
static enum dr_code await(pid_t pid, uint64_t ms, const char *name, struct dr_err *err)
{
    struct child c = {.pid = pid};
    if (!dr_wait_ms(ms, has_ended, &c)) {
        (void)kill(-pid, SIGKILL);
        (void)kill(pid, SIGKILL);
        (void)dr_wait_ms(DR_HOOK_MS, has_ended, &c);
        return dr_fail(err, DR_BUSY, "%s took longer than %g s and was killed", name,
                       (double)ms / 1000);
    }
    if (c.status == -1 || !WIFEXITED(c.status) || WEXITSTATUS(c.status) != 0) {
        return dr_fail(err, DR_IO, "%s ended with %s %d", name,
                       WIFEXITED(c.status) ? "exit code" : "signal",
                       WIFEXITED(c.status) ? WEXITSTATUS(c.status) : WTERMSIG(c.status));
    }
    return DR_OK;
}

/* Splits at spaces, in place. There is no shell and no quoting. */
static void split_words(char *text, char **word, int max)
{
    int count = 0;
    for (char *at = text; *at != '\0' && count < max - 1;) {
        at += strspn(at, " \t");
        if (*at == '\0') {
            break;
        }
        word[count++] = at;
        at += strcspn(at, " \t");
        if (*at != '\0') {
            *at++ = '\0';
        }
    }
    word[count] = NULL;
}

/* Uses an anonymous file, because a pipe would block if the program did not read it. */
static int make_input(const char *text)
{
    size_t bytes = strlen(text);
    int fd = memfd_create("drover-hook", MFD_CLOEXEC);
    if (fd >= 0 && (write(fd, text, bytes) != (ssize_t)bytes || lseek(fd, 0, SEEK_SET) != 0)) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* The environment without the variables that the portable archive's launcher added for drover's
 * own libraries. They are the last ones, from DROVER_PORTABLE on. Free the list, not its texts. */
static char **copy_user_environment(void)
{
    static const char prefix[] = "DROVER_PORTABLE=";
    size_t count = 0;
    while (environ[count] != NULL && strncmp(environ[count], prefix, sizeof prefix - 1) != 0) {
        count++;
    }
    char **list = dr_calloc(count + 1, sizeof *list);
    return memcpy(list, environ, count * sizeof *list);
}

static int start_program(char *const *word, int input, pid_t *pid_out)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t how;
    sigset_t none;
    sigset_t all;
    (void)sigemptyset(&none);
    (void)sigfillset(&all);
    (void)posix_spawn_file_actions_init(&files);
    (void)posix_spawnattr_init(&how);
    /* Our descriptors are O_CLOEXEC, but those of libraries must be closed explicitly. */
    int bad = posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    bad |= posix_spawn_file_actions_addopen(&files, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
    bad |= posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
#if defined(__GLIBC_PREREQ)
#if __GLIBC_PREREQ(2, 34)
    bad |= posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
#endif
#endif
    bad |= posix_spawnattr_setsigmask(&how, &none);
    bad |= posix_spawnattr_setsigdefault(&how, &all);
    bad |= posix_spawnattr_setpgroup(&how, 0);
    bad |= posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                              POSIX_SPAWN_SETPGROUP);
    DR_AUTO(free) char **variables = copy_user_environment();
    int failed = bad != 0 ? ENOMEM : posix_spawnp(pid_out, word[0], &files, &how, word, variables);
    (void)posix_spawnattr_destroy(&how);
    (void)posix_spawn_file_actions_destroy(&files);
    return failed;
}

enum dr_code dr_hook_send(const struct dr_hook *hook, const char *text, struct dr_err *err)
{
    if (hook->webhook != NULL) {
        return post(hook, text, err);
    }
    char *word[DR_HOOK_WORDS_MAX] = {0};
    pid_t pid = 0;
    DR_AUTO(free) char *copy = dr_strdup(hook->command != NULL ? hook->command : "");
    int input = make_input(text);
    if (input < 0) {
        return dr_fail_nomem(err);
    }
    split_words(copy, word, DR_HOOK_WORDS_MAX);
    for (size_t i = 0; i < json_array_size(hook->words); i++) {
        word[i] = (char *)json_string_value(json_array_get(hook->words, i));
    }
    int failed = word[0] == NULL ? ENOENT : start_program(word, input, &pid);
    (void)close(input);
    if (failed != 0) {
        return dr_fail(err, DR_NOT_FOUND, "%s: %s", word[0], strerrordesc_np(failed));
    }
    return await(pid, hook->timeout_ms, word[0], err);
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
