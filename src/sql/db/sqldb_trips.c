/* SPDX-License-Identifier: Apache-2.0 */
/* The round trips of each thread. */
#include "sql/db/sqldb_trips.h"

#include <string.h>

static _Thread_local struct dr_sqldb_trips trips;

struct dr_sqldb_trips *dr_sqldb_trips(void)
{
    return &trips;
}

void sqldb_note_trip(const char *sql, int64_t us)
{
    trips.count++;
    trips.least_us = trips.least_us > 0 && trips.least_us < us ? trips.least_us : us;
    trips.commit_us = strcmp(sql, "COMMIT") == 0 ? us : trips.commit_us;
}
