/* SPDX-License-Identifier: Apache-2.0 */
/* One real cluster for all tests of a program, where mongod and mongos are on PATH. It is run by
 * tests/support/mongo_real.py and ends with the program. Include this after cmocka.h. */
#ifndef DR_TESTS_MONGODB_REAL_HELP_H
#define DR_TESTS_MONGODB_REAL_HELP_H

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/err.h"

static DR_UNUSED FILE *start_real_cluster(const char *shards)
{
    char path[1024];
    int ends[2];
    (void)snprintf(path, sizeof path, "%.*s../support/mongo_real.py",
                   (int)(strlen(__FILE__) - strlen("real_help.h")), __FILE__);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        (void)dup2(ends[1], STDIN_FILENO);
        (void)dup2(ends[1], STDOUT_FILENO);
        (void)execlp("python3", "python3", path, shards, (char *)NULL);
        _exit(127);
    }
    (void)close(ends[1]);
    FILE *from = fdopen(ends[0], "r");
    assert_non_null(from);
    return from;
}

/* Empties the cluster and returns its ports as the stand-in prints them. NULL when there is none
 * of `version` or newer. */
static DR_UNUSED const char *real_cluster(const char *version, const char *shards)
{
    static FILE *helper;
    static char line[512];
    if (helper == NULL) {
        helper = start_real_cluster(shards);
    }
    assert_true(dprintf(fileno(helper), "%s\n", version) > 0);
    assert_non_null(fgets(line, sizeof line, helper));
    return line[0] == '{' ? line : NULL;
}

#endif
