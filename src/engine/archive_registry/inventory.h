/* SPDX-License-Identifier: Apache-2.0 */
/* Compares an operation's archive with what the queue and the manifest say about it. Changes
 * nothing, so it may run beside the owner. Blocks. Any thread. */
#pragma once

#include "archive/manifest.h"
#include "engine/archive_registry/registry.h"

struct dr_inventory {
    struct dr_archive_location location;
    struct dr_archive_objects found;    /* the segments in the folder, with their sizes */
    struct dr_archive_objects expected; /* of the operation's steps: what each must have */
    struct dr_manifest manifest;        /* empty unless it is whole and the operation's own */
    struct dr_err manifest_error;       /* DR_OK, or why it should be there and is not */
    uint64_t unknown_segments;          /* segments of steps that the operation does not have */
    bool is_queue_behind;               /* the operation has run further than the queue knows */
};
/* Reads the manifest and the list of segments. Release *out in any case. */
DR_MUST enum dr_code dr_inventory_take(struct dr_queue *q, const struct dr_op *op,
                                       struct dr_inventory *out, struct dr_err *err);
/* The same without a queue: what the manifest lists is expected, and whatever else is found. */
DR_MUST enum dr_code dr_inventory_take_bare(const struct dr_archive_location *location,
                                            struct dr_inventory *out, struct dr_err *err);
void dr_inventory_fini(struct dr_inventory *v);
#define dr_auto_inventory dr_inventory_fini

/* Whether a failure of dr_inventory_check is about the segment, and not about this process or
 * its access to a bucket. */
bool dr_inventory_is_damage(const struct dr_repository *r, enum dr_code rc);
/* Reads a portion of one of the expected segments, as dr_archive_verify_part does, and compares its
 * checksum with the manifest's. */
DR_MUST enum dr_code dr_inventory_check(const struct dr_inventory *v,
                                        const struct dr_archive_object *expected,
                                        struct dr_archive_portion *portion,
                                        struct dr_archive_summary *summary_out, struct dr_err *err);
