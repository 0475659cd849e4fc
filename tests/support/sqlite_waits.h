/* SPDX-License-Identifier: Apache-2.0 */
/* Adds up the pauses that SQLite asks for while it waits for a lock. The sum shows which limit was
 * in force, and unlike a measured time it does not grow when the machine stalls. */
#pragma once

#include <sqlite3.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

static int (*real_sqlite_sleep)(sqlite3_vfs *vfs, int duration_us);
static _Atomic uint64_t sqlite_waited_us;

static inline int counted_sqlite_sleep(sqlite3_vfs *vfs, int duration_us)
{
    sqlite_waited_us += (uint64_t)duration_us;
    return real_sqlite_sleep(vfs, duration_us);
}

/* No other thread may be using SQLite during this call or the next. */
static inline void begin_counting_waits(void)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(nullptr);
    real_sqlite_sleep = vfs->xSleep;
    vfs->xSleep = counted_sqlite_sleep;
    sqlite_waited_us = 0;
}

/* Returns the sum in milliseconds. */
static inline uint64_t end_counting_waits(void)
{
    sqlite3_vfs_find(nullptr)->xSleep = real_sqlite_sleep;
    return sqlite_waited_us / 1000;
}
