/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a table's free space back to the disk, by the database's own means. Calls block. */
#pragma once

#include "sql/db/script.h"

struct dr_reclaim {
    const char *url;
    const char *schema, *table; /* SQLite rebuilds the whole file */
    uint64_t rows, bytes;       /* what the purge takes from it, as estimates */
    /* Called while a server works. Waits a moment; false gives the rebuild up with DR_STOPPED. */
    bool (*wait)(void *arg);
    void *arg;
};

/* Texts are in the script's arena. */
struct dr_reclaim_check {
    const char *method;    /* and what it locks */
    const char *tool;      /* how to get the missing tool, or NULL */
    const char *privilege; /* that the login lacks, or NULL */
    const char *obstacle;  /* why this table cannot be rebuilt safely, or NULL */
    uint64_t bytes;        /* on disk now */
    uint64_t room_bytes;   /* free on that disk; UINT64_MAX: it cannot be seen from here */
    unsigned copies;       /* of what stays, for which the rebuild needs room */
};
/* Only reads. Returns x->rc. */
enum dr_code dr_reclaim_check(struct dr_sql_script *x, const struct dr_reclaim *r,
                              struct dr_reclaim_check *out);

struct dr_reclaim_result {
    uint64_t before_bytes, after_bytes;
    bool is_rebuilt; /* false: there was little to gain */
};
/* DR_BUSY: the application held a lock. DR_REFUSED for what the check finds. Can be repeated. */
enum dr_code dr_reclaim_run(struct dr_sql_script *x, const struct dr_reclaim *r,
                            struct dr_reclaim_result *out);
/* Removes what an interrupted run has left. Does not call `wait`. */
enum dr_code dr_reclaim_clean_up(struct dr_sql_script *x, const struct dr_reclaim *r);

/* Whether gaining so much of `bytes` is worth a rebuild. Pure. */
bool dr_reclaim_is_worthwhile(uint64_t gain_bytes, uint64_t bytes);
