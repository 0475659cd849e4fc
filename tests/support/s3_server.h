/* SPDX-License-Identifier: Apache-2.0 */
/* SeaweedFS for C tests, through s3_server.sh. */
#pragma once

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define S3_SERVER "'" DROVER_TESTS_DIR "/support/s3_server.sh'"

/* Forgets the AWS settings of whoever runs the test. */
static inline void s3_clear_settings(void)
{
    for (size_t i = 0; environ[i] != nullptr;) {
        char name[256];
        (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(environ[i], "="), environ[i]);
        if (strncmp(name, "AWS_", 4) == 0 || strncmp(name, "DROVER_S3_", 10) == 0) {
            (void)unsetenv(name);
        } else {
            i++;
        }
    }
    (void)setenv("AWS_CONFIG_FILE", "/dev/null", 1);
    (void)setenv("AWS_SHARED_CREDENTIALS_FILE", "/dev/null", 1);
}

/* Prints the reason if it is not. */
static inline bool s3_server_is_available(void)
{
    return system("why=$(" S3_SERVER " available) || { echo \"SKIP S3: $why\"; exit 1; }") == 0;
}

/* Starts a server with the bucket "drover" in the folder $S3_DIR, and sets the AWS variables. */
static inline int s3_server_start(void **state)
{
    char dir[] = "/tmp/drover-s3-XXXXXX";
    char line[256];
    (void)state;
    s3_clear_settings();
    if (mkdtemp(dir) == nullptr || setenv("S3_DIR", dir, 1) != 0) {
        return -1;
    }
    FILE *output = popen(S3_SERVER " start \"$S3_DIR\"", "re");
    while (output != nullptr && fgets(line, sizeof line, output) != nullptr) {
        char *value = line;
        const char *name = strsep(&value, "=");
        (void)setenv(name, strsep(&value, "\n"), 1);
    }
    return output == nullptr ? -1 : pclose(output);
}

static inline int s3_server_stop(void **state)
{
    (void)state;
    return system(S3_SERVER " stop \"$S3_DIR\" && rm -r \"$S3_DIR\"");
}
