/* SPDX-License-Identifier: Apache-2.0 */
/* Starts programs and waits for them. Any thread. */
#include "base/program.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/complaint.h"
#include "base/file.h"
#include "base/text.h"

constexpr int64_t KILL_WAIT_MS = 10000;
constexpr int64_t WHILE_STOPPING_MS = 5000;
constexpr int64_t START_WAIT_MS = 2000;
constexpr int ASKED_MAX = 64;
constexpr int ERRORS_KEPT_BYTES = 8000;

static const atomic_bool *is_stop_asked;
static _Atomic pid_t asked[ASKED_MAX]; /* the programs that print secrets; 0 is a free place */
static atomic_int starting;            /* how many of those may run, but are not listed yet */

void dr_program_watch_stop(const atomic_bool *is_asked)
{
    is_stop_asked = is_asked;
}

void dr_program_kill_asked(void)
{
    for (int ms = 0; starting > 0 && ms < START_WAIT_MS; ms++) {
        (void)poll(nullptr, 0, 1);
    }
    for (size_t i = 0; i < ASKED_MAX; i++) {
        const pid_t pid = asked[i];
        if (pid != 0) {
            (void)kill(-pid, SIGKILL);
        }
    }
}

static void replace_asked(pid_t old, pid_t new)
{
    for (size_t i = 0; i < ASKED_MAX; i++) {
        pid_t expected = old;
        if (atomic_compare_exchange_strong(&asked[i], &expected, new)) {
            return;
        }
    }
}

bool dr_program_is_valid(const json_t *words)
{
    bool is_valid = json_array_size(words) > 0;
    DR_JSON_EACH (word, words) {
        is_valid &= json_is_string(word);
    }
    return is_valid;
}

/* A daemon, cron and a person each run in another folder, and must start the same program. */
void dr_program_resolve(json_t *words, const char *config_path)
{
    const char *program = json_string_value(json_array_get(words, 0));
    if (program != nullptr && strchr(program, '/') != nullptr) {
        DR_AUTO(free) char *path = dr_path_beside(config_path, program);
        (void)json_array_set_new(words, 0, json_string(path));
    }
}

struct child {
    pid_t pid;
    int input, output, errors;
    bool prints_secret;
    dr_mono_ms started_at;
    int status;
    bool has_ended, wants_terminal;
};

static off_t size_of(int fd)
{
    struct stat facts;
    return fstat(fd, &facts) == 0 ? facts.st_size : 0;
}

static bool has_printed_too_much(const struct child *c)
{
    return size_of(c->output) > DR_PROGRAM_OUTPUT_BYTES_MAX;
}

/* Frees all but the end of the standard error. Returns the offset of what is kept. */
static off_t drop_early_errors(const struct child *c)
{
    const off_t dropped = size_of(c->errors) - ERRORS_KEPT_BYTES;
    if (dropped <= 0) {
        return 0;
    }
    (void)fallocate(c->errors, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, dropped);
    return dropped;
}

static bool has_ended(void *arg)
{
    struct child *c = arg;
    if (has_printed_too_much(c)) {
        (void)kill(-c->pid, SIGKILL);
    }
    (void)drop_early_errors(c);
    const pid_t got = waitpid(c->pid, &c->status, WNOHANG | WUNTRACED);
    if (got == c->pid && WIFSTOPPED(c->status)) {
        c->wants_terminal = WSTOPSIG(c->status) == SIGTTIN || WSTOPSIG(c->status) == SIGTTOU;
    } else if (got == c->pid) {
        c->has_ended = true;
    } else if (got < 0 && errno != EINTR) {
        c->status = -1;
        c->has_ended = true;
    }
    return c->has_ended;
}

/* A quick program still runs, because saving the work may need a login. */
static bool delays_stop(const struct child *c)
{
    return c->prints_secret && is_stop_asked != nullptr && atomic_load(is_stop_asked) &&
           dr_mono_now() - c->started_at > WHILE_STOPPING_MS;
}

static bool is_wait_over(void *arg)
{
    struct child *c = arg;
    return has_ended(c) || c->wants_terminal || delays_stop(c);
}

/* Kills the program and its children, and says why. */
static enum dr_code give_up(struct child *c, uint64_t ms, const char *name, struct dr_err *err)
{
    (void)kill(-c->pid, SIGKILL);
    (void)kill(c->pid, SIGKILL);
    (void)dr_wait_ms(KILL_WAIT_MS, has_ended, c);
    if (c->wants_terminal) {
        return dr_fail(err, DR_IO, "%s wants to ask at the terminal; log in with it first", name);
    }
    if (delays_stop(c)) {
        return dr_fail(err, DR_STOPPED, "%s was killed, because drover is ending", name);
    }
    return dr_fail(err, DR_BUSY, "%s took longer than %g s and was killed", name,
                   (double)ms / 1000);
}

static enum dr_code await(struct child c, uint64_t ms, const char *name, struct dr_err *err)
{
    (void)dr_wait_ms(ms, is_wait_over, &c);
    if (!c.has_ended) {
        return give_up(&c, ms, name, err);
    }
    if (has_printed_too_much(&c)) {
        return dr_fail(err, DR_IO, "%s printed more than %d bytes", name,
                       DR_PROGRAM_OUTPUT_BYTES_MAX);
    }
    if (c.status == -1 || !WIFEXITED(c.status) || WEXITSTATUS(c.status) != 0) {
        return dr_fail(err, DR_IO, "%s ended with %s %d", name,
                       WIFEXITED(c.status) ? "exit code" : "signal",
                       WIFEXITED(c.status) ? WEXITSTATUS(c.status) : WTERMSIG(c.status));
    }
    return DR_OK;
}

/* Uses an anonymous file, because a pipe would block if the other side did not read it. */
static int make_file(const char *text)
{
    size_t bytes = strlen(text);
    int fd = memfd_create("drover-program", MFD_CLOEXEC);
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
    while (environ[count] != nullptr && strncmp(environ[count], prefix, sizeof prefix - 1) != 0) {
        count++;
    }
    char **list = dr_calloc(count + 1, sizeof *list);
    return memcpy(list, environ, count * sizeof *list);
}

static int start_program(char *const *word, struct child *c)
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
    int bad = posix_spawn_file_actions_adddup2(&files, c->input, STDIN_FILENO);
    bad |= posix_spawn_file_actions_adddup2(&files, c->output, STDOUT_FILENO);
    bad |= posix_spawn_file_actions_adddup2(&files, c->errors, STDERR_FILENO);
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
    int failed = bad != 0 ? ENOMEM : posix_spawnp(&c->pid, word[0], &files, &how, word, variables);
    (void)posix_spawnattr_destroy(&how);
    (void)posix_spawn_file_actions_destroy(&files);
    return failed;
}

/* A signal that ends drover must find the program in the list. So this thread takes none meanwhile,
 * and the handler waits in any other. */
static int start_asked(char *const *word, struct child *c)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, &before);
    starting++;
    const int failed = start_program(word, c);
    if (failed == 0) {
        replace_asked(0, c->pid);
    }
    starting--;
    (void)pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return failed;
}

static enum dr_code read_output(int fd, const char *name, char **out, struct dr_err *err)
{
    char data[DR_PROGRAM_OUTPUT_BYTES_MAX];
    const ssize_t bytes = pread(fd, data, sizeof data, 0);
    const enum dr_code rc = dr_text_decode(name, data, bytes > 0 ? (size_t)bytes : 0, out, err);
    explicit_bzero(data, sizeof data);
    return rc;
}

/* Up to `bytes_max` from `offset` on, with blanks for NUL characters (dr_text_wipe). */
static char *read_raw(int fd, off_t offset, size_t bytes_max)
{
    char *text = dr_calloc(bytes_max + 1, 1);
    const ssize_t bytes = pread(fd, text, bytes_max, offset);
    for (ssize_t i = 0; i < bytes; i++) {
        if (text[i] == '\0') {
            text[i] = ' ';
        }
    }
    return text;
}

/* Appends the end of the program's standard error to the message. */
static void quote_errors(const struct child *c, const json_t *words, struct dr_err *err)
{
    const off_t skipped = drop_early_errors(c);
    DR_AUTO(secret) char *errors = read_raw(c->errors, skipped, ERRORS_KEPT_BYTES);
    DR_AUTO(secret) char *output = read_raw(c->output, 0, DR_PROGRAM_OUTPUT_BYTES_MAX);
    /* The rest of a line that was cut may be a secret without its name. */
    const char *lines = skipped > 0 ? strchrnul(errors, '\n') : errors;
    DR_AUTO(free) char *complaint = dr_complaint_clean(lines, output, words, environ);
    if (complaint[0] != '\0') {
        (void)dr_fail_from(err, err->code, err, "%s: %s", err->msg, complaint);
    }
}

static enum dr_code await_secret(const struct child *c, uint64_t ms, const char *name, char **out,
                                 struct dr_err *err)
{
    DR_AUTO(secret) char *output = nullptr;
    const enum dr_code rc = await(*c, ms, name, err);
    replace_asked(c->pid, 0);
    DR_TRY(rc);
    DR_TRY(read_output(c->output, name, &output, err));
    if (output[strspn(output, "\n")] == '\0') {
        return dr_fail(err, DR_IO, "%s printed nothing", name);
    }
    *out = dr_strdup(output);
    return DR_OK;
}

static int open_sink(bool is_kept)
{
    if (is_kept) {
        return make_file("");
    }
    return open("/dev/null", O_WRONLY | O_CLOEXEC);
}

enum dr_code dr_program_run(const json_t *words, const char *input, uint64_t timeout_ms,
                            char **output_out, struct dr_err *err)
{
    char *word[DR_PROGRAM_WORDS_MAX + 1] = {(char *)""};
    for (size_t i = 0; i < json_array_size(words) && i < DR_PROGRAM_WORDS_MAX; i++) {
        word[i] = (char *)json_string_value(json_array_get(words, i));
    }
    struct child c = {.prints_secret = output_out != nullptr, .started_at = dr_mono_now()};
    c.input = make_file(input);
    c.output = open_sink(c.prints_secret);
    c.errors = open_sink(c.prints_secret);
    const int failed = c.prints_secret ? start_asked(word, &c) : start_program(word, &c);
    enum dr_code rc = DR_OK;
    if (failed != 0) {
        rc = dr_fail(err, DR_NOT_FOUND, "%s: %s", word[0], strerrordesc_np(failed));
    } else if (output_out != nullptr) {
        rc = await_secret(&c, timeout_ms, word[0], output_out, err);
    } else {
        rc = await(c, timeout_ms, word[0], err);
    }
    if (rc != DR_OK && c.prints_secret && err != nullptr) {
        quote_errors(&c, words, err);
    }
    (void)close(c.input);
    (void)close(c.output);
    (void)close(c.errors);
    return rc;
}
