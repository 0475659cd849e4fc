/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies a whole archive in one call. */
#pragma once

#include "archive/archive.h"

static inline enum dr_code verify_archive(const struct dr_archive_location *location,
                                          const struct dr_archive_known *known,
                                          struct dr_archive_summary *summary_out,
                                          struct dr_err *err)
{
    struct dr_archive_portion all = {.bytes = UINT64_MAX};
    return dr_archive_verify_part(location, known, &all, summary_out, err);
}
