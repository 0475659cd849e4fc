/* SPDX-License-Identifier: Apache-2.0 */
/* The configuration file (JSON or YAML), read and checked when drover starts. A plain value
 * that nobody changes afterwards, so any thread may read it. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "engine/request/request.h"
#include "obs/log.h"

struct dr_config {
    json_t *json;            /* owns what the others borrow */
    char *path;              /* owned; NULL: there is no file */
    struct dr_config *older; /* of those that were reloaded */
    struct dr_job_rules rules;
    const json_t *allowed_hosts; /* strings; NULL: none */
    bool allows_rows;            /* a daemon without tokens serves rows */
    const char *archive;         /* a bucket's URL, not checked yet; NULL: none */
    uint32_t threads;            /* 0: the pool's default */
    const char *log_file;        /* NULL: standard error */
    const char *key_file;        /* of "encryption", or NULL */
    const json_t *recipients;    /* likewise; valid public keys */
    const char *state;           /* NULL: the data folder */
    const json_t *state_entry;   /* instead of `state`, with the keys of a store */
    const char *subject_map;     /* a path, or NULL */
    char *policies;              /* owned; NULL: the policy file of the data folder */
    enum dr_log_level log_level;
    bool is_log_level_given;
};

#define DR_CONFIG_COMMON_NAME "config.yaml"
/* The path of the configuration in a data folder, or "" if it has none. DR_INPUT if it has two.
 * *has_foreign_out: a file with the common name is another program's, and was passed over. */
DR_MUST enum dr_code dr_config_find(const char *data_dir, char *path_out, size_t path_bytes,
                                    bool *has_foreign_out, struct dr_err *err);
/* Fills the zeroed *c. DR_INPUT names file, line and key; DR_NOT_FOUND when there is no file. */
DR_MUST enum dr_code dr_config_load(struct dr_config *c, const char *path, struct dr_err *err);
/* Reads the file again. *out is the configuration in force, also after a failure. Only its `json`,
 * `rules` and `allowed_hosts` differ from `first`. Other threads may still use older ones, so all
 * last until dr_config_fini. One thread. */
DR_MUST enum dr_code dr_config_reload(const struct dr_config *first, const char *data_dir,
                                      const struct dr_config **out, struct dr_err *err);
/* DR_INPUT unless `name`, which may be NULL, is a host name. `where` is its key or option. */
DR_MUST enum dr_code dr_config_check_host(const char *where, const char *name, struct dr_err *err);
void dr_config_fini(struct dr_config *c); /* accepts a zeroed struct */
