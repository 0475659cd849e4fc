/* SPDX-License-Identifier: Apache-2.0 */
/* What place.c does for a place that is a folder. Paths are absolute. */
#pragma once

#include "archive/tier/place.h"

struct tier_draft { /* a file under a hidden name */
    char *path, *hidden_path;
    int fd; /* -1 once it is closed */
};
/* Creates the folders above it too. Call tier_draft_fini also after a failure. */
DR_MUST enum dr_code tier_draft_init(struct tier_draft *d, const char *path, struct dr_err *err);
DR_MUST enum dr_code tier_draft_publish(struct tier_draft *d, struct dr_err *err);
void tier_draft_fini(struct tier_draft *d); /* accepts a zeroed one */

DR_MUST enum dr_code tier_folder_probe(const char *root, struct dr_err *err);
DR_MUST enum dr_code tier_folder_stat(const char *path, uint64_t *bytes_out, struct dr_err *err);
DR_MUST enum dr_code tier_folder_read(const char *path, uint64_t offset, void *data, size_t bytes,
                                      size_t *got_out, struct dr_err *err);
DR_MUST enum dr_code tier_folder_remove(const char *root, const char *name, struct dr_err *err);
DR_MUST enum dr_code tier_folder_list(const char *root, const char *folder, dr_tier_visit visit,
                                      void *arg, struct dr_err *err);
bool tier_is_hidden(const char *file_name);
