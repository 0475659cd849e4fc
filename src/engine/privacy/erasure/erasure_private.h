/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "engine/privacy/erasure/trace.h"
#include "store/mask.h"
#include "store/restore.h"

struct dr_step_env;

/* ---- sieve.c ---- */

struct erasure_listing { /* items for a message; release `first` */
    uint64_t count;
    struct dr_str first;
};
void erasure_listing_add(struct erasure_listing *l, const char *table, const char *key);

/* ---- masks.c ---- */

struct erasure_changes { /* to the values of one row; zeroed it is empty */
    uint32_t *column;
    size_t count, room;
    struct dr_arena *arena; /* has the new values */
    struct dr_mask_keys keys;
};
void erasure_changes_clear(struct erasure_changes *c); /* keeps the keys */
void erasure_changes_fini(struct erasure_changes *c);
/* Borrows `op`. */
DR_MUST enum dr_code erasure_changes_load_keys(struct erasure_changes *c, struct dr_queue *q,
                                               const struct dr_op *op,
                                               const struct tombstones *list, struct dr_err *err);
void erasure_change_value(struct erasure_changes *c, const struct dr_archived_row *row,
                          uint32_t column, struct dr_value value);
/* Changes an SQL row of the people as their map says. False if it deletes the row, or if the record
 * lacks the mask; the latter sets *lacks_mask_out. */
bool erasure_mask_row(struct erasure_changes *c, struct erasure_item *item,
                      const struct tombstones *list, bool *lacks_mask_out);

/* ---- lasting.c ---- */

struct erasure_returns { /* of one archive's rows; the rest is read when it is needed */
    struct dr_queue *queue;
    int64_t op_id; /* 0 if the archive was opened by its path */
    bool has_conflicts, is_read;
    bool is_whole;    /* a rollback has put all of them back */
    dr_wall_ms since; /* when the first came back, or 0 */
};
static inline struct erasure_returns erasure_returns_of(struct dr_queue *q, const struct dr_op *op)
{
    return (struct erasure_returns){.queue = q,
                                    .op_id = op != nullptr ? op->id : 0,
                                    .has_conflicts = op != nullptr && op->items_conflict > 0};
}
DR_MUST enum dr_code erasure_returns_read(struct erasure_returns *r, struct dr_err *err);
bool erasure_row_is_masked(const struct dr_archived_row *row, const char *column); /* NULL: any */
/* Whether the item has an erased person's key, but was created at another time than theirs. */
bool erasure_item_is_replaced(struct erasure_item *item, const struct tombstones *m);
/* Remembers an item that is the person's at that place, and whether it has lasted. */
DR_MUST enum dr_code erasure_item_note_own(struct erasure_returns *r, struct erasure_item *item,
                                           struct tombstones *m, const struct erasure_place *place,
                                           struct dr_err *err);
/* Whether the item is a later state of one that has. */
bool erasure_item_continues(struct erasure_item *item, const struct tombstones *m,
                            const struct erasure_place *place);
/* Appends the item's value of DR_ERASURE_ROWS. False if it has none at that place. */
bool erasure_item_name_row(struct erasure_item *item, const struct erasure_place *place,
                           struct dr_str *out);
/* Whether the item is another state of an erased person's own item. */
DR_MUST enum dr_code erasure_item_has_lasted(struct erasure_returns *r, struct erasure_item *item,
                                             const struct tombstones *m, bool *has_out,
                                             struct dr_err *err);

/* ---- pending.c ---- */

/* Sets is_pending in the places of one open erasure. */
DR_MUST enum dr_code erasure_mark_pending(struct dr_queue *q, struct tombstones *m,
                                          struct dr_err *err);
/* After a fit of a mention: whether the row that it names is still in its table. */
bool erasure_is_mention_pending(const struct erasure_item *item, const struct tombstones *m,
                                const struct erasure_place *place);

/* ---- orphans.c ---- */

/* `named` is an object that keeps lines of the conflicts by the items that they name. A line
 * without a key stands for all items of its table. */
void erasure_named_add(json_t *named, const json_t *line);
/* Of a part in dr_undo.lost: its lines that have a key, and this text in that member. */
void erasure_named_add_lost(json_t *named, const json_t *part, const char *member,
                            const char *text);
const json_t *erasure_named_find(json_t *named, struct erasure_item *item); /* or NULL */
/* Whether the row that has the item's key is still found as the item was, by more than that key. It
 * is then the person's, such as the item itself after an earlier rollback and a change. */
bool erasure_is_only_changed(struct erasure_item *item, const struct tombstones *m,
                             const json_t *line);
/* Adds to env->undo->orphans those of one step of a part. */
DR_MUST enum dr_code erasure_find_orphans(const struct dr_step_env *env, const struct dr_op *part,
                                          const struct dr_archive_object *step, struct dr_err *err);

/* ---- release.c ---- */

constexpr int64_t ERASURE_RESTORED =
    INT64_MAX; /* the time in `shared` of a restored person's values */

/* Adds to the list the people whose own item is in `lost` (see dr_undo), because its key is taken.
 * Their other items would go to the new owner. */
DR_MUST enum dr_code erasure_add_stranded(struct dr_queue *q, const struct dr_erasure *e,
                                          const json_t *lost, struct tombstones **list,
                                          struct dr_err *err);
