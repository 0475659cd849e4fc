/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the mark that a state leaves in its data folder and its bucket
 * (engine/archive_registry/generation.h). Calls block. No state; any thread. */
#pragma once

#include <stdint.h>

#include "base/err.h"

#define DR_GENERATION_FOLDER "marks/" /* below a bucket's prefix */

struct dr_generation {
    int64_t generation;
    int64_t last_operation, last_rollback, erasures;
    bool is_copy; /* its file is not the one that drover wrote */
};

struct dr_generation_location {
    const char *location; /* a bucket's URL, or a data folder */
    const char *installation;
    uint64_t limit_ms;
};

/* DR_NOT_FOUND without a mark. What cannot be parsed is 0. */
DR_MUST enum dr_code dr_generation_load(const struct dr_generation_location *location,
                                        struct dr_generation *out, struct dr_err *err);
/* In a folder it is not durable: a mark may always be older than its state. */
DR_MUST enum dr_code dr_generation_save(const struct dr_generation_location *location,
                                        const struct dr_generation *own_generation,
                                        struct dr_err *err);
/* Names the server at which this process finds the bucket, the same on every machine. Sends
 * nothing. */
void dr_generation_name_server(const char *url, char out[DR_ERR_BYTES]);
