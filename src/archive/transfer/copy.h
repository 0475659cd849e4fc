/* SPDX-License-Identifier: Apache-2.0 */
/* Copies an archive into a repository, where it appears whole or not at all. It is gathered in the
 * folder "import/", so a repository takes one copy at a time. Calls block; any thread. */
#pragma once

#include "archive/manifest.h"

/* Copies the manifest and the operation's own segments byte for byte, in place of an earlier copy
 * that was not kept. DR_FULL unless `spare_bytes` stay free. Durable. */
DR_MUST enum dr_code dr_archive_copy(const struct dr_archive_location *from,
                                     const struct dr_repository *to, uint64_t spare_bytes,
                                     struct dr_err *err);
/* Where that copy can be read. The result borrows `path`. */
struct dr_archive_location dr_archive_copy_location(const struct dr_archive_location *from,
                                                    const struct dr_repository *to,
                                                    char path[DR_REPOSITORY_PATH_BYTES]);
/* Makes the copy the folder of an operation that has none. */
DR_MUST enum dr_code dr_archive_copy_keep(const struct dr_repository *r, int64_t op_id,
                                          struct dr_err *err);
/* Removes the copy. Missing is fine. */
DR_MUST enum dr_code dr_archive_copy_drop(const struct dr_repository *r, struct dr_err *err);

/* Copies all of an operation's folder that is its own into a bucket, in place of an earlier copy.
 * The manifest goes last. */
DR_MUST enum dr_code dr_archive_upload(const struct dr_archive_location *from,
                                       const struct dr_repository *to, struct dr_err *err);
