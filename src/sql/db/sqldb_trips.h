/* SPDX-License-Identifier: Apache-2.0 */
/* Counts each thread's round trips to SQL servers, so that pacing can tell distance from work. */
#pragma once

#include <stdint.h>

struct dr_sqldb_trips {
    uint64_t count;
    int64_t least_us, commit_us; /* the quickest one, and the last COMMIT */
};
/* Those of the calling thread, since it has last zeroed them. */
struct dr_sqldb_trips *dr_sqldb_trips(void);
void sqldb_note_trip(const char *sql, int64_t us);
