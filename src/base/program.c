/* SPDX-License-Identifier: Apache-2.0 */
/* Starts programs and waits for them. Any thread. */
#include "base/program.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/file.h"
#include "base/text.h"

enum { KILL_WAIT_MS = 10000 };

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
    if (program != NULL && strchr(program, '/') != NULL) {
        DR_AUTO(free) char *path = dr_path_beside(config_path, program);
        (void)json_array_set_new(words, 0, json_string(path));
    }
}

struct child {
    pid_t pid;
    int status, output;
};

static bool has_printed_too_much(const struct child *c)
{
    struct stat facts;
    return fstat(c->output, &facts) == 0 && facts.st_size > DR_PROGRAM_OUTPUT_BYTES_MAX;
}

static bool has_ended(void *arg)
{
    struct child *c = arg;
    if (has_printed_too_much(c)) {
        (void)kill(-c->pid, SIGKILL);
    }
    pid_t got = waitpid(c->pid, &c->status, WNOHANG);
    if (got < 0 && errno != EINTR) {
        c->status = -1;
    }
    return got == c->pid || (got < 0 && errno != EINTR);
}

/* Waits up to `ms`, then kills the program and its children. */
static enum dr_code await(struct child c, uint64_t ms, const char *name, struct dr_err *err)
{
    if (!dr_wait_ms(ms, has_ended, &c)) {
        (void)kill(-c.pid, SIGKILL);
        (void)kill(c.pid, SIGKILL);
        (void)dr_wait_ms(KILL_WAIT_MS, has_ended, &c);
        return dr_fail(err, DR_BUSY, "%s took longer than %g s and was killed", name,
                       (double)ms / 1000);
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
    while (environ[count] != NULL && strncmp(environ[count], prefix, sizeof prefix - 1) != 0) {
        count++;
    }
    char **list = dr_calloc(count + 1, sizeof *list);
    return memcpy(list, environ, count * sizeof *list);
}

static int start_program(char *const *word, int input, int output, pid_t *pid_out)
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
    bad |= posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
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

static enum dr_code read_output(int fd, const char *name, char **out, struct dr_err *err)
{
    char data[DR_PROGRAM_OUTPUT_BYTES_MAX];
    const ssize_t bytes = pread(fd, data, sizeof data, 0);
    const enum dr_code rc = dr_text_decode(name, data, bytes > 0 ? (size_t)bytes : 0, out, err);
    explicit_bzero(data, sizeof data);
    return rc;
}

enum dr_code dr_program_run(const json_t *words, const char *input, uint64_t timeout_ms,
                            char **output_out, struct dr_err *err)
{
    char *word[DR_PROGRAM_WORDS_MAX + 1] = {(char *)""};
    for (size_t i = 0; i < json_array_size(words) && i < DR_PROGRAM_WORDS_MAX; i++) {
        word[i] = (char *)json_string_value(json_array_get(words, i));
    }
    const int input_fd = make_file(input);
    struct child c = {.output = output_out != NULL ? make_file("")
                                                   : open("/dev/null", O_WRONLY | O_CLOEXEC)};
    const int failed = start_program(word, input_fd, c.output, &c.pid);
    enum dr_code rc = failed != 0
                          ? dr_fail(err, DR_NOT_FOUND, "%s: %s", word[0], strerrordesc_np(failed))
                          : await(c, timeout_ms, word[0], err);
    if (rc == DR_OK && output_out != NULL) {
        rc = read_output(c.output, word[0], output_out, err);
    }
    (void)close(input_fd);
    (void)close(c.output);
    return rc;
}
