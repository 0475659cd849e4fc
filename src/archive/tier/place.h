/* SPDX-License-Identifier: Apache-2.0 */
/* The files of a tier, in a folder or a bucket. A file appears whole or not at all, and is never
 * changed in place. Names are relative to the place. Calls block. Threads may share a place, but
 * not an upload. */
#pragma once

#include "base/err.h"
#include "base/mem.h"

struct dr_tier_place;
/* `name` is parsed (settings.h). Touches nothing. */
DR_MUST enum dr_code dr_tier_place_open(const char *name, struct dr_tier_place **out,
                                        struct dr_err *err);
void dr_tier_place_close(struct dr_tier_place *p); /* accepts NULL */
DR_DEFINE_AUTO(tier_place, struct dr_tier_place *, dr_tier_place_close)
const char *dr_tier_place_name(const struct dr_tier_place *p);

/* Writes and removes a small file. Creates no folder. */
DR_MUST enum dr_code dr_tier_place_probe(struct dr_tier_place *p, struct dr_err *err);
/* These two give DR_NOT_FOUND for a missing file, and the second DR_CORRUPT for a short one. */
DR_MUST enum dr_code dr_tier_place_stat(struct dr_tier_place *p, const char *name,
                                        uint64_t *bytes_out, struct dr_err *err);
DR_MUST enum dr_code dr_tier_place_read(struct dr_tier_place *p, const char *name, uint64_t offset,
                                        void *data, size_t bytes, struct dr_err *err);
/* Removes files for good, with their older versions or unfinished copies. Missing ones are fine. */
DR_MUST enum dr_code dr_tier_place_remove(struct dr_tier_place *p, const char *const *names,
                                          size_t count, struct dr_err *err);
/* Removes the older versions of a file that was written anew. */
DR_MUST enum dr_code dr_tier_place_trim(struct dr_tier_place *p, const char *name,
                                        struct dr_err *err);
/* Visits the files below `folder` that readers see: those whose names begin with neither a dot nor
 * an underscore. */
typedef enum dr_code (*dr_tier_visit)(void *arg, const char *name, uint64_t bytes,
                                      struct dr_err *err);
DR_MUST enum dr_code dr_tier_place_list(struct dr_tier_place *p, const char *folder,
                                        dr_tier_visit visit, void *arg, struct dr_err *err);

struct dr_tier_upload;
DR_MUST enum dr_code dr_tier_upload_create(struct dr_tier_place *p, const char *name,
                                           struct dr_tier_upload **out, struct dr_err *err);
DR_MUST enum dr_code dr_tier_upload_write(struct dr_tier_upload *u, const void *data, size_t bytes,
                                          struct dr_err *err);
/* Makes the file durable and visible. After a failure it may still appear. */
DR_MUST enum dr_code dr_tier_upload_finish(struct dr_tier_upload *u, struct dr_err *err);
void dr_tier_upload_destroy(struct dr_tier_upload *u); /* drops an unfinished one; accepts NULL */
DR_DEFINE_AUTO(tier_upload, struct dr_tier_upload *, dr_tier_upload_destroy)
