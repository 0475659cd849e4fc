/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the folders of many operations in a bucket with few requests. Blocks; any thread. */
#pragma once

#include "archive/manifest.h"

struct dr_remote_folder {
    struct dr_archive_location location;
    uint64_t objects; /* an estimate */
    bool is_wanted;   /* others are listed only where that is cheap */
    /* The results. */
    bool is_listed, has_manifest, has_key;
    struct dr_archive_objects segments; /* with id and bytes; dr_free */
};
/* The folders have one URL, and are sorted by name. After a failure some may be listed. With
 * `has_many_others`, it avoids prefixes that would list far more folders than these. */
DR_MUST enum dr_code dr_remote_overview(struct dr_remote_folder **folder, size_t count,
                                        bool has_many_others, struct dr_err *err);
