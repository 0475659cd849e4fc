/* SPDX-License-Identifier: Apache-2.0 */
/* Tells from their words whether two databases are the same. Pure. */
#include "store/identity.h"

#include <stdlib.h>
#include <string.h>

#include "base/url.h"

enum { RUN, INSTALLATION, HOST, SERVER_ID, STARTED, MAY_BE_STANDBY, FACT_COUNT };
enum { CLOCK_DOUBT_S = 600 };

bool dr_identity_shares_word(const char *a, const char *b)
{
    for (struct dr_url_part x = {a, strlen(a)}; x.at != NULL;) {
        const struct dr_url_part word = dr_url_next(&x, ' ');
        for (struct dr_url_part y = {b, strlen(b)}; word.len > 0 && y.at != NULL;) {
            if (dr_url_part_equals(dr_url_next(&y, ' '), word)) {
                return true;
            }
        }
    }
    return false;
}

static bool read_server(const char *words, uint64_t fact_out[FACT_COUNT])
{
    const char *at = strstr(words, " " DR_IDENTITY_SERVER);
    for (size_t i = 0; at != NULL && i < FACT_COUNT; i++) {
        at = strchr(at + 1, ':');
        fact_out[i] = at != NULL ? strtoull(at + 1, NULL, 16) : 0;
    }
    return at != NULL;
}

/* A server that already ran at the plan is not the planned one after a restart. */
static bool is_other_server(const uint64_t *planned, dr_wall_ms planned_at, const uint64_t *found)
{
    const bool is_older = found[HOST] != planned[HOST] &&
                          found[STARTED] + CLOCK_DOUBT_S < (uint64_t)(planned_at / DR_SECOND_MS);
    const bool may_be_standby =
        found[MAY_BE_STANDBY] != 0 && found[SERVER_ID] != planned[SERVER_ID];
    return (found[INSTALLATION] != planned[INSTALLATION] || is_older) && !may_be_standby;
}

/* An SQLite file is known by its path, since a backup that is copied there gets a new inode. */
bool dr_identity_is_other(const char *planned, dr_wall_ms planned_at, const char *found)
{
    static const char *const lasting[] = {
        "postgresql:", "redis:", "qdrant:", "mongodb-set:", "mongodb-cluster:", "mongodb-server:"};
    uint64_t before[FACT_COUNT], now[FACT_COUNT];
    bool is_other = read_server(planned, before) && read_server(found, now) &&
                    is_other_server(before, planned_at, now);
    for (size_t i = 0; i < sizeof lasting / sizeof lasting[0]; i++) {
        is_other =
            is_other || (strstr(planned, lasting[i]) != NULL && strstr(found, lasting[i]) != NULL);
    }
    return is_other && !dr_identity_shares_word(planned, found);
}
