/* SPDX-License-Identifier: Apache-2.0 */
/* What each database gives. A failure sticks in the script. */
#pragma once

#include "sql/reclaim/reclaim.h"

constexpr int64_t RECLAIM_QUICK_MS = 1000; /* a rebuild that takes longer is shown as a wait */

struct reclaim_means {
    void (*check)(struct dr_sql_script *x, const struct dr_reclaim *r,
                  struct dr_reclaim_check *out);
    void (*run)(struct dr_sql_script *x, const struct dr_reclaim *r,
                const struct dr_reclaim_check *check, struct dr_reclaim_result *out);
    void (*clean_up)(struct dr_sql_script *x, const struct dr_reclaim *r); /* may be NULL */
};
extern const struct reclaim_means reclaim_innodb, reclaim_postgres;

/* Whether to rebuild. Fails the script if that would be worthwhile, but cannot be done. */
bool reclaim_is_due(struct dr_sql_script *x, const struct dr_reclaim_check *check,
                    uint64_t gain_bytes, uint64_t bytes);
/* Calls r->wait, and fails the script if that gives up. */
bool reclaim_wait(struct dr_sql_script *x, const struct dr_reclaim *r);
uint64_t reclaim_room_at(const char *path); /* UINT64_MAX if unknown; accepts NULL */

/* program.c: runs pg_repack on the script's database, and returns the first line that it printed.
 * Fails the script only if it is given up or cannot start. `argument` ends with NULL. */
const char *reclaim_run_pg_repack(struct dr_sql_script *x, const struct dr_reclaim *r,
                                  const char *const *argument);
