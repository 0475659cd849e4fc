/* SPDX-License-Identifier: Apache-2.0 */
/* The record of a request to erase people. It outlasts its operation, and knows the people only by
 * keyed hashes. Calls block; any thread.
 *
 *   open ──> done ──> final          the keys of its operations are destroyed
 *     ├───────┴─────> rolled back    it no longer keeps anybody out of older archives
 *     └─────────────> given up       it was stopped, and its keys are destroyed
 *
 * A kind makes its operation an erasure by setting request->erasure before the plan. The record is
 * then stored in the transaction of the operation. That operation and its children are *private*
 * (engine/encryption/encryption.h). tombstones/record.h describes its content. */
#pragma once

#include "engine/privacy/tombstones/record.h"

struct dr_rows;
struct dr_str;

/* Appends the text that tells a row from another with its key. False if either is NULL, or `time`
 * is not one. Pure. */
bool dr_erasure_add_creation(const char *key, const char *time, struct dr_str *out);

#define DR_ERASURE_ROWS ".rows" /* an identifier: a place's name and a key's parts, a line each */
/* Appends the names of the tables that need it, because an update has an archive of them. */
DR_MUST enum dr_code dr_erasure_list_updated(struct dr_queue *q, struct dr_str *out,
                                             struct dr_err *err);
/* Adds to the records what only archives know of their people. Call it before an archive goes. It
 * reads every archive that can have such identifiers, once for each erasure. */
DR_MUST enum dr_code dr_erasure_trace(struct dr_queue *q, struct dr_err *err);
/* When the oldest archive began that dr_erasure_recollect might read; 0 if there is none. */
DR_MUST enum dr_code dr_erasure_oldest_archive(struct dr_queue *q, dr_wall_ms *at_out,
                                               struct dr_err *err);
/* What dr_erasure_recollect notices on its way. The caller owns the objects; each may be NULL. */
struct dr_recollection {
    json_t *leads; /* gets the values that have led to further ones, as keys */
    /* Is {IDENTIFIER: {}}, and gets as keys the ids of other owners of the people's items, except
     * those whose own item is in an archive. */
    json_t *rivals;
    /* Is {IDENTIFIER: {VALUE: false}}. A value becomes true if an archived item refers to it. */
    json_t *sought;
    /* Gets {IDENTIFIER: {KEY: OPERATION}} of own items that were only masked, or have come back; 0
     * for the others. */
    json_t *live;
    int64_t doubted_op; /* one of those, whose key a later archive has without the identifiers */
    json_t *shared;     /* gets {IDENTIFIER: {VALUE: true}} that items of others have too */
    bool has_replaced;  /* an item that was masked or has come back is not theirs by its creation */
    bool has_unread;    /* an archive could not be read */
};
/* Follows the people of that record through the archives, and stores nothing. *out has the
 * identifiers that only archives know, as {IDENTIFIER: [VALUE]}; release it also after a failure.
 */
DR_MUST enum dr_code dr_erasure_recollect(struct dr_queue *q,
                                          const struct dr_erasure_record *erasure,
                                          struct erasure_place *places, struct dr_recollection *r,
                                          json_t **out, struct dr_err *err);
/* Takes people off the record whose own items are back. `restored` selects those items in the
 * archive of `part`, which is a child of the erasure. Those that the operation `restore_id` has
 * listed as conflicts do not count. May be repeated. */
DR_MUST enum dr_code dr_erasure_release(struct dr_queue *q, const struct dr_op *part,
                                        int64_t restore_id, struct dr_rows *restored,
                                        struct dr_err *err);
/* The archives of other operations in its databases, which may still hold its people: how many
 * there are, and when the last of them expires. */
DR_MUST enum dr_code dr_erasure_older_archives(struct dr_queue *q, const struct dr_erasure *e,
                                               uint64_t *count_out, dr_wall_ms *until_out,
                                               struct dr_err *err);
struct dr_erasure_doubt {
    const char *list; /* of the certificate, which gets the rows that it lacks */
    const json_t *rows;
    const char *result;
};
/* Records that an erasure is not verified after all. May be repeated. */
DR_MUST enum dr_code dr_erasure_doubt(struct dr_queue *q, const struct dr_erasure *e,
                                      const struct dr_erasure_doubt *doubt, struct dr_err *err);
/* A part of dr_registry_expire_due: takes the names of finally erased people out of the texts of
 * operations without an archive. */
DR_MUST enum dr_code dr_erasure_redact(struct dr_queue *q, struct dr_err *err);
