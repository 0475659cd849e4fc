/* SPDX-License-Identifier: Apache-2.0 */
/* An operation as its archive tells it, for an import. Only reads; one thread per struct. */
#pragma once

#include "archive/manifest.h"
#include "engine/queue/import.h"

struct import_past { /* zeroed it is empty */
    struct dr_archive_location location;
    const char *shown; /* the folder that messages name */
    struct dr_manifest manifest;
    struct dr_arena *arena;
    struct dr_store_identity store;
    struct dr_past_op op; /* its texts are in the manifest or the arena */
    bool has_ended;       /* when the manifest was written */
    json_t *warnings;     /* [{"code", "message"}]; NULL if a text is not UTF-8 */
    /* From import_past_survey. */
    struct dr_past_step *step;
    size_t step_room;
    uint64_t items, bytes;
    bool is_damaged;
};

/* Reads and checks the manifest. Borrows the repository and `shown`. Release *p in any case. */
DR_MUST enum dr_code import_past_init(struct import_past *p,
                                      const struct dr_archive_location *location, const char *shown,
                                      struct dr_err *err);
/* Reads every segment, and finds the steps. Damage does not make it fail. */
DR_MUST enum dr_code import_past_survey(struct import_past *p, struct dr_err *err);
void import_past_fini(struct import_past *p);

void import_past_warn(struct import_past *p, const char *code, const char *fmt, ...)
    DR_PRINTF(3, 4);
/* DR_CORRUPT, saying that this member of the manifest is wrong. */
enum dr_code import_past_refuse(const struct import_past *p, const char *member,
                                struct dr_err *err);
/* A member's number, held between 0 and a limit that keeps sums from overflowing. */
uint64_t registry_count(const json_t *object, const char *key);
