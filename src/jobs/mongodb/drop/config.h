/* SPDX-License-Identifier: Apache-2.0 */
/* The settings of `drover mongodb drop` and its configuration file. */
#pragma once

#include "engine/option.h"

/* The settings from the file or the options, before they become a job. */
struct dr_mongodb_order {
    json_t *job;                         /* the kind's own keys and tuning; the caller's */
    char *uri, *config_uri, *status_uri; /* dr_free; NULL: not named */
    const char *config_db;               /* NULL: the adapter's default */
    uint64_t rebalance_s;                /* 0: the adapter's default */
    const json_t *write_concern;         /* NULL: majority, journaled */
    bool is_dry_run;
    const char *log_file; /* NULL: none named */
    enum dr_log_level log_level;
    bool is_log_level_given;
};
/* Read a configuration file, whose JSON must live as long as the order. */
DR_MUST enum dr_code dr_mongodb_order_read(const json_t *config, const char *name,
                                           struct dr_mongodb_order *o, struct dr_err *err);
/* Adds the store URL, with write concern and drover's options, and the status store to the job. */
DR_MUST enum dr_code dr_mongodb_order_finish(struct dr_mongodb_order *o, const char *name,
                                             struct dr_err *err);
void dr_mongodb_order_fini(struct dr_mongodb_order *o);
#define dr_auto_mongodb_order dr_mongodb_order_fini
