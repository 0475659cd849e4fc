/* SPDX-License-Identifier: Apache-2.0 */
/* What an operation's folder holds, and the manifest that says what it should hold. Calls block.
 * No state; any thread. */
#pragma once

#include "archive/archive.h"
#include "base/json.h"

struct dr_archive_object {
    int64_t id; /* of a segment's step, or of a folder's operation */
    uint64_t bytes, frames, items;
    uint64_t checksum;
    bool has_checksum;
};
struct dr_archive_objects {       /* sorted by id; zeroed it is empty */
    struct dr_archive_object *at; /* dr_free */
    size_t count, room;
};
void dr_archive_objects_add(struct dr_archive_objects *list,
                            const struct dr_archive_object *object);

static inline void dr_auto_objects(struct dr_archive_objects *p)
{
    dr_free(p->at);
}

const struct dr_archive_object *dr_archive_objects_find(const struct dr_archive_objects *list,
                                                        int64_t id); /* or NULL */
void dr_archive_objects_sort(struct dr_archive_objects *list);
/* The step of a segment with a name like "op-7/step-41.dra", or 0. */
int64_t dr_archive_step_named(const struct dr_archive_location *location, const char *name);

/* The folders of operations in a repository, by id alone. Free *out also after an error. */
DR_MUST enum dr_code dr_archive_list_folders(const struct dr_repository *repository,
                                             struct dr_archive_objects *out, struct dr_err *err);
/* Whether a data folder has the folder of this operation. */
DR_MUST enum dr_code dr_archive_has_folder(const char *data_dir, int64_t op_id, bool *has_out,
                                           struct dr_err *err);
/* The segments in an operation's folder, whoever wrote them, with id and bytes. Likewise. */
DR_MUST enum dr_code dr_archive_list_segments(const struct dr_archive_location *location,
                                              struct dr_archive_objects *out, struct dr_err *err);
/* The path or URL of an operation's folder, for people. Returns `text`. */
char *dr_archive_folder_path(const struct dr_archive_location *location, char *text, size_t bytes);
/* Replaces *object, which has what is acknowledged, with the segment's totals. Reads only the seal,
 * or else the headers of format 2. Leaves *object as it is if that is not enough, or if the segment
 * is damaged or foreign. */
DR_MUST enum dr_code dr_archive_describe(const struct dr_archive_location *location,
                                         struct dr_archive_object *object, struct dr_err *err);

struct dr_manifest {
    json_t *facts; /* all members but the objects */
    struct dr_archive_objects objects;
};
void dr_manifest_fini(struct dr_manifest *m);
/* Adds the identity and a checksum, and replaces the manifest atomically. Durable. */
DR_MUST enum dr_code dr_manifest_save(const struct dr_archive_location *location,
                                      const struct dr_manifest *m, struct dr_err *err);
/* DR_NOT_FOUND, DR_CORRUPT, or DR_CONFLICT if it is another operation's; *out is filled even then.
 * Release it in any case. */
DR_MUST enum dr_code dr_manifest_load(const struct dr_archive_location *location,
                                      struct dr_manifest *out, struct dr_err *err);
