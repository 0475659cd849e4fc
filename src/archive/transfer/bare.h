/* SPDX-License-Identifier: Apache-2.0 */
/* Finds archives by a path, without a queue. Only reads. Calls block; any thread. */
#pragma once

#include "archive/manifest.h"
#include "base/set.h"

struct dr_bare_archives { /* zeroed it is empty */
    /* By operation. The identity is that of the manifest, or else of the segments' headers. The
     * number is the one in the folder's name, or else in the files, or else 0. */
    struct dr_archive_location *at;
    size_t count;
    struct dr_arena *arena; /* owns the places and what their repositories point to */
};
/* `path` is an operation's folder under any name, a repository, a data folder, or a bucket's URL.
 * DR_NOT_FOUND if it holds no archive. Release *out in any case. */
DR_MUST enum dr_code dr_bare_archives_find(const char *path, struct dr_bare_archives *out,
                                           struct dr_err *err);
/* The same in a bucket, without those whose uid is in `known`. */
DR_MUST enum dr_code dr_bare_archives_find_others(const char *url, const struct dr_set *known,
                                                  struct dr_bare_archives *out, struct dr_err *err);
/* Completes a place from dr_remote_each_folder. */
DR_MUST enum dr_code dr_bare_identify_remote(struct dr_archive_location *location,
                                             bool *is_archive_out, struct dr_err *err);
void dr_bare_archives_fini(struct dr_bare_archives *list);
