/* SPDX-License-Identifier: Apache-2.0 */
/* Runs pg_repack as a child. Its whole login is in its environment, which other users cannot read.
 *
 * After SIGINT or an error, pg_repack removes its work. If that fails, it tries again without end,
 * and the application waits behind each request for the lock. So a supervisor process limits that
 * time, also when drover has died. The caller's thread. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/text.h"
#include "base/words.h"
#include "sql/db/sqldb_url.h"
#include "sql/reclaim/reclaim_private.h"

constexpr int VARIABLES_MAX = 96;
constexpr int64_t GRACE_S = 3;
constexpr int64_t ENDING_MS = 10000;
constexpr size_t OUTPUT_BYTES = 16384;

/* pg_repack's own clean-up would wait for its lock without a limit, and the application with it.
 * Without row_security=off, the copy could silently lack rows. */
static const char settings[] =
    " -c lock_timeout=1500 -c row_security=off -c idle_in_transaction_session_timeout=0";

/* `password` is an assignment that replaces the login's, or NULL. */
static void list_variables(struct dr_sql_script *x, const struct dr_str *login,
                           const char *password, const char *variable[VARIABLES_MAX])
{
    static const char *const inherited[] = {"PATH", "HOME", "KRB5CCNAME"};
    const char *options = "PGOPTIONS=";
    size_t count = 1;
    for (size_t i = 0; i < sizeof inherited / sizeof inherited[0]; i++) {
        const char *value = getenv(inherited[i]);
        if (value != nullptr) {
            variable[count++] = dr_sql_format(x, "%s=%s", inherited[i], value);
        }
    }
    for (size_t at = 0; at < login->len && count < VARIABLES_MAX - 1;
         at += strlen(login->data + at) + 1) {
        if (dr_starts_with(login->data + at, "PGOPTIONS=")) {
            options = login->data + at;
        } else if (password != nullptr && dr_starts_with(login->data + at, "PGPASSWORD=")) {
            variable[count++] = password;
        } else {
            variable[count++] = login->data + at;
        }
    }
    constexpr uint32_t LIMITS_SESSIONS = 140000;
    constexpr uint32_t LIMITS_TRANSACTIONS = 170000;
    const uint32_t version = x->info->version;
    variable[0] = dr_sql_format(x, "%s%s%s%s", options, settings,
                                version >= LIMITS_SESSIONS ? " -c idle_session_timeout=0" : "",
                                version >= LIMITS_TRANSACTIONS ? " -c transaction_timeout=0" : "");
    variable[count] = nullptr;
}

/* The child gets `on_death` when the calling thread ends, which posix_spawn cannot arrange. */
static pid_t fork_tied(int on_death)
{
    sigset_t all, before;
    const pid_t parent = getpid();
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    const pid_t pid = fork();
    if (pid != 0) {
        (void)pthread_sigmask(SIG_SETMASK, &before, nullptr);
    } else if (prctl(PR_SET_PDEATHSIG, on_death) != 0 || getppid() != parent) {
        _exit(EXIT_FAILURE);
    }
    return pid;
}

/* Runs in a forked process, with all signals blocked. */
static void supervise(const char *const *argument, const char *const *variable)
{
    sigset_t set;
    (void)sigemptyset(&set);
    (void)sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_DFL, .sa_flags = SA_NOCLDSTOP},
                    nullptr);
    const pid_t pid = fork_tied(SIGKILL);
    if (pid == 0) {
        (void)pthread_sigmask(SIG_SETMASK, &set, nullptr);
        (void)execvpe(argument[0], (char *const *)argument, (char *const *)variable);
    }
    int number = 0;
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGINT);
    if (pid > 0 && sigwait(&set, &number) == 0 && number == SIGINT) {
        (void)kill(pid, SIGINT);
        (void)sigdelset(&set, SIGINT);
        (void)sigtimedwait(&set, nullptr, &(struct timespec){.tv_sec = GRACE_S});
        (void)kill(pid, SIGKILL);
    }
    (void)wait(nullptr);
}

static pid_t start(const char *const *argument, const char *const *variable, int output_fd)
{
    const pid_t pid = fork_tied(SIGINT);
    if (pid != 0) {
        return pid;
    }
    if (setsid() >= 0 && dup2(output_fd, STDOUT_FILENO) >= 0 &&
        dup2(output_fd, STDERR_FILENO) >= 0) {
        closefrom(STDERR_FILENO + 1); /* drover's locks must end with drover */
        supervise(argument, variable);
    }
    _exit(EXIT_SUCCESS);
}

/* Sets the process id to 0 at the end. */
static bool has_ended(void *arg)
{
    pid_t *pid = arg;
    *pid = *pid == 0 || waitpid(*pid, nullptr, WNOHANG) != 0 ? 0 : *pid;
    return *pid == 0;
}

static const char *read_output(int fd, char output[OUTPUT_BYTES])
{
    const ssize_t bytes = pread(fd, output, OUTPUT_BYTES - 1, 0);
    output[bytes > 0 ? bytes : 0] = '\0';
    return output;
}

static void await(struct dr_sql_script *x, const struct dr_reclaim *r, pid_t pid, int output_fd)
{
    char output[OUTPUT_BYTES];
    (void)dr_wait_ms(r->wait != nullptr ? RECLAIM_QUICK_MS : ENDING_MS, has_ended, &pid);
    while (!has_ended(&pid) && strstr(read_output(output_fd, output), "ERROR: ") == nullptr &&
           reclaim_wait(x, r)) {
    }
    if (!has_ended(&pid)) {
        (void)kill(pid, SIGINT);
        (void)dr_wait_ms(ENDING_MS, has_ended, &pid);
    }
}

/* The connection's password may have expired while other partitions were rebuilt. */
static char *read_password(struct dr_sql_script *x, const struct dr_reclaim *r)
{
    DR_AUTO(sqldb_url) struct dr_sqldb_url url = {};
    if (dr_sql_ok(x) && r->url != nullptr) {
        x->rc = dr_sqldb_url_parse(r->url, &url, x->err);
    }
    return dr_or_empty(url.password)[0] != '\0' ? dr_asprintf("PGPASSWORD=%s", url.password)
                                                : nullptr;
}

const char *reclaim_run_pg_repack(struct dr_sql_script *x, const struct dr_reclaim *r,
                                  const char *const *argument)
{
    const char *variable[VARIABLES_MAX];
    char output[OUTPUT_BYTES] = "";
    DR_AUTO(str) struct dr_str login = {};
    DR_AUTO(secret) char *password = read_password(x, r);
    if (!dr_sql_ok(x)) {
        return "";
    }
    dr_sqldb_export_login(x->db, &login);
    list_variables(x, &login, password, variable);
    const int fd = login.len > 0 ? memfd_create("pg_repack", MFD_CLOEXEC) : -1;
    if (fd < 0) {
        dr_sql_fail(x, DR_IO, "pg_repack cannot be given its connection and output");
        return "";
    }
    const pid_t pid = start(argument, variable, fd);
    explicit_bzero(login.data, login.len);
    if (pid < 0) {
        dr_sql_fail(x, DR_IO, "no process can be started for pg_repack");
    } else {
        await(x, r, pid, fd);
    }
    const bool has_output = read_output(fd, output)[0] != '\0';
    (void)close(fd);
    return has_output ? dr_sql_format(x, "%.*s", (int)strcspn(output, "\n"), output)
                      : "it printed nothing";
}
