/* SPDX-License-Identifier: Apache-2.0 */
/* Implements store/tested.h. The manual's table in operating/install.md has the same versions. */
#include "store/tested.h"

#include <string.h>

/* Further digits are a release that only has corrections. */
static const struct {
    const char *product, *version;
} newest[] = {
    {"PostgreSQL", "18"}, {"MariaDB", "11.8"}, {"MySQL", "9.6"},      {"MongoDB", "8.3"},
    {"Redis", "8.8"},     {"Valkey", "9.1"},   {"OpenSearch", "3.5"}, {"Elasticsearch", "8.19"},
};

static bool is_newer(const char *version, const char *tested)
{
    const size_t bytes = strlen(tested);
    const bool is_correction = strncmp(version, tested, bytes) == 0 && version[bytes] == '.';
    return !is_correction && strverscmp(version, tested) > 0;
}

const char *dr_store_outgrown_version(const struct dr_store_identity *server)
{
    for (size_t i = 0; i < sizeof newest / sizeof newest[0]; i++) {
        if (strcmp(newest[i].product, server->product) == 0 &&
            is_newer(server->version, newest[i].version)) {
            return newest[i].version;
        }
    }
    return nullptr;
}
