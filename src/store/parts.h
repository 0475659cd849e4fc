/* SPDX-License-Identifier: Apache-2.0 */
/* Room in the archive for a value that is too big for a batch. A scan stores such a value in parts
 * as it reads them, and puts their numbers into the item. A restore fetches them one by one. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct dr_parts {
    /* Stores a part, durably. Successive parts get successive numbers. Only in a scan. */
    enum dr_code (*put)(void *arg, const void *data, size_t bytes, uint64_t *number_out,
                        struct dr_err *err);
    /* The data is borrowed until the next call. DR_CORRUPT if it is damaged. Only in a restore. */
    enum dr_code (*get)(void *arg, uint64_t number, const void **data_out, size_t *bytes_out,
                        struct dr_err *err);
    void *arg;
};
