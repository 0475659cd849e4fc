/* SPDX-License-Identifier: Apache-2.0 */
/* Loopback ports for C tests, from the allocator in ports.py. */
#pragma once

#include <stdio.h>
#include <stdlib.h>

/* Returns a port that stays free while its server is down. Aborts when there is none. */
static inline unsigned reserve_port(void)
{
    char line[16] = "";
    FILE *allocator = popen("'" DROVER_TESTS_DIR "/support/ports.py'", "re");
    if (allocator == nullptr || fgets(line, sizeof line, allocator) == nullptr) {
        (void)fputs("tests/support/ports.py gave no port\n", stderr);
        abort();
    }
    (void)pclose(allocator);
    return (unsigned)strtoul(line, nullptr, 10);
}
