/* SPDX-License-Identifier: Apache-2.0 */
/* Stops a process for a test. SIGSTOP alone is not enough: kill() returns at once, and the other
 * threads go on serving until the one that got the signal has had its turn. */
#pragma once

#include <glob.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A thread that has ended is not running. */
static inline bool is_thread_running(const char *stat_path)
{
    char line[128] = "";
    FILE *f = fopen(stat_path, "re");
    if (f != nullptr) {
        line[fread(line, 1, sizeof line - 1, f)] = '\0';
        (void)fclose(f);
    }
    const char *name_end = strrchr(line, ')');
    return name_end != nullptr && strchr("TtZX", name_end[2]) == nullptr;
}

static inline bool has_running_thread(pid_t pid)
{
    char pattern[64];
    glob_t threads = {};
    bool is_running = false;
    (void)snprintf(pattern, sizeof pattern, "/proc/%d/task/*/stat", (int)pid);
    if (glob(pattern, GLOB_NOSORT, nullptr, &threads) != 0) {
        (void)fprintf(stderr, "process %d cannot be frozen, because it has ended\n", (int)pid);
        abort();
    }
    for (size_t i = 0; i < threads.gl_pathc && !is_running; i++) {
        is_running = is_thread_running(threads.gl_pathv[i]);
    }
    globfree(&threads);
    return is_running;
}

/* Returns when all its threads have stopped. SIGCONT lets it go on. */
static inline void freeze(pid_t pid)
{
    (void)kill(pid, SIGSTOP);
    while (has_running_thread(pid)) {
        (void)poll(nullptr, 0, 1);
    }
}
