/* SPDX-License-Identifier: Apache-2.0 */
/* The keyed hashes by which drover knows erased people, and the matching of items against them.
 * For engine/privacy and engine/expiry. One thread per list of marks. */
#pragma once

#include "archive/rows/rows.h"
#include "base/str.h"
#include "engine/privacy/tombstones/record.h"

constexpr size_t ERASURE_VALUE_BYTES_MAX = 4096; /* a longer text is not an identifier */

#define ERASURE_OTHERS "/others" /* the member of the stored hashes with all but `sets` */

/* One erasure, or all that have the same key and places. */
struct tombstones {
    struct tombstones *next;
    struct dr_erasure_draft stored; /* the first of them */
    struct dr_arena *arena;
    json_t *texts; /* the stored JSON, from which the places borrow */
    struct erasure_place *places;
    struct erasure_sets sets;   /* by identifier: hashes, and when their last erasure was done */
    struct erasure_sets former; /* until when a key was that of somebody else's item */
    struct erasure_sets seen;   /* when the last own item with a traced value was archived */
    struct erasure_sets reused; /* values that were given out again after that */
    struct erasure_sets shared; /* values that somebody else has too */
    struct erasure_sets bound;  /* see record.h; also the tokens of lasting.c */
    struct erasure_sets again, unowned, asked; /* see record.h */
    struct erasure_place *nearby; /* copies of those in the store of tombstones_select */
    dr_wall_ms until;             /* the latest of those times */
    uint64_t added;               /* hashes that tracing has found */
    bool is_folded;               /* the values were hashed after erasure_fold */
};
/* Loads an erasure from the queue, and puts it at the front of a list. With `may_merge` it may
 * instead join marks that have its key and places, whose sets and `until` then grow. */
DR_MUST enum dr_code tombstones_add(struct dr_queue *q, const struct dr_erasure *e, bool may_merge,
                                    struct tombstones **list, struct dr_err *err);
void tombstones_destroy(struct tombstones *list); /* accepts NULL */
DR_DEFINE_AUTO(tombstones, struct tombstones *, tombstones_destroy)

/* Whether `m` has the earlier erasure's first place. Otherwise the same id is somebody else. */
bool tombstones_cover(const struct tombstones *m, const struct tombstones *earlier);
/* Whether `m` has erased more of a person of the earlier erasure: `people`, which is m->sets or
 * m->again, agrees with that on every identity that both have. */
bool tombstones_agree(const struct tombstones *m, const struct erasure_sets *people,
                      const struct tombstones *earlier);
/* Marks for a record that is not stored yet. They borrow `places`. Destroy *out also after a
 * failure. */
DR_MUST enum dr_code tombstones_draft(const struct dr_erasure_record *erasure,
                                      struct erasure_place *places, struct tombstones **out,
                                      struct dr_err *err);
/* Reloads `sets` and `seen` from m->stored, which forgets what tracing has added, and merges the
 * other stored sets into today's. Then removes the shared values from `sets`, but for
 * identities. */
DR_MUST enum dr_code tombstones_reset(struct tombstones *m, struct dr_err *err);
/* Replaces the hashes of one erasure in the queue. If they have changed since they were loaded, it
 * does nothing, and still returns DR_OK. m->stored keeps the old ones. */
DR_MUST enum dr_code tombstones_store(struct dr_queue *q, const struct tombstones *m,
                                      bool is_traced, struct dr_err *err);
void tombstones_clear(struct tombstones *m); /* empties all its sets */
/* An e-mail address has the same hash in any case. */
char *erasure_hash(const char *key, const char *value, size_t bytes, char out[DR_KEYED_HASH_BYTES]);
/* The same text for the spellings that `ignore_case` and `as` take for one value. Returns its
 * length, which is at most `bytes`. */
size_t erasure_fold(const char *value, size_t bytes, char *out);
/* Whether any set of the list has the value. */
bool tombstones_have(const struct tombstones *list, const char *value, size_t bytes);
/* Adds the hash of a value to a set, unless it is empty or too long. */
void erasure_sets_add(struct erasure_sets *sets, const char *name, const char *key,
                      const char *value, size_t bytes, dr_wall_ms until);

/* The hashes of all values. Release them with erasure_sets_fini. */
struct erasure_sets erasure_hash_values(const struct erasure_sets *values, const char *key);

/* Where an archive's items come from, and when their operation was planned. */
struct erasure_origin {
    const char *url, *database_id;
    dr_wall_ms at;
};
/* Frees and replaces `nearby` in each of the list. Returns whether any erasure can concern that
 * archive. */
bool tombstones_select(struct tombstones *list, const struct erasure_origin *origin);
/* The same for the archive of an operation. Reads the queue. */
DR_MUST enum dr_code tombstones_select_for(struct tombstones *list, struct dr_queue *q,
                                           const struct dr_op *op, bool *is_any_out,
                                           struct dr_err *err);

/* ---- item.c, match.c ---- */

struct erasure_item { /* zeroed but for the first members; release it with erasure_item_fini */
    const struct dr_archived_row *row;
    dr_wall_ms at;                /* only erasures that were done after this count */
    const json_t *fit;            /* the options of an undo, or NULL */
    bool is_after;                /* an update's row is read with its new values */
    json_t *fitting;              /* after a fit: {IDENTIFIER: VALUE} */
    struct erasure_names columns; /* of the place that was tried last */
    json_t *document;
    struct dr_str text;
    /* After a try of a place with "agrees": its key fits, but the other identities do not; or none
     * of them is on record. Only the first is no fit. */
    bool is_successor, is_unconfirmed;
    bool is_late; /* it has matched a traced value, but was archived after the source of that */
    bool has_failed;
};

/* `begun_at` is that of the row's operation, for a frame that has no time of its own. */
static inline struct erasure_item erasure_item_of(const struct dr_archived_row *row,
                                                  dr_wall_ms begun_at)
{
    return (struct erasure_item){.row = row,
                                 .at = row->archived_at != 0 ? row->archived_at : begun_at};
}

/* DR_OK unless item->has_failed, which means that a result of an earlier call may be incomplete. */
DR_MUST enum dr_code erasure_item_fini(struct erasure_item *item, struct dr_err *err);
bool erasure_place_has_table(const struct erasure_place *place,
                             const struct dr_archived_table *table);
/* The item's value in that column, or NULL if there is no such column or it is NULL. */
const struct dr_value *erasure_item_column(const struct erasure_item *item, const char *name,
                                           uint32_t *column_out);
/* Whether the item is at that place for a person of this one record, not of the rest of its list.
 * Overwrites `fitting`, `columns`, `is_successor` and `is_unconfirmed`, and may set `is_late`. */
bool erasure_item_fits(struct erasure_item *item, const struct tombstones *tombstones,
                       const struct erasure_place *place);
/* Whether the place has people, and the item has the key that one of the erased had at its time.
 * Overwrites `columns`, and may set `is_late`. */
bool erasure_item_has_key(struct erasure_item *item, const struct tombstones *tombstones,
                          const struct erasure_place *place);
/* Calls `take` for each value of a column or path until it returns true, and returns that. May
 * overwrite item->text, and keeps a parsed document in item->document. */
bool erasure_item_values(struct erasure_item *item, const char *path, erasure_take take, void *arg);
bool erasure_item_has(struct erasure_item *item, const char *path);

/* After a fit of a document: appends the exact paths of the values that the place clears.
 * Overwrites `text`, may add to `fitting`, and may set `is_late`. */
void erasure_item_locate(struct erasure_item *item, const struct tombstones *tombstones,
                         const struct erasure_place *place, json_t *paths);
/* Whether the record has a value of every identifier that the place compares. */
bool erasure_place_may_fit(const struct erasure_place *place, const struct tombstones *m);
/* Whether the item has a value at the place that is nobody's of the list. May change the item as
 * erasure_item_fits does. */
bool erasure_item_names_other(struct erasure_item *item, const struct tombstones *list,
                              const struct erasure_place *place);

/* Appends the joined names of place.together to `name`, and their members of `values` to `value`.
 * False if the place has none or one is missing; a part may have been appended then. */
bool erasure_join(const struct erasure_place *place, const json_t *values, struct dr_str *name,
                  struct dr_str *value);

/* ---- owner.c ---- */

enum erasure_owner {                 /* of several matches, the last of these counts */
                     ERASURE_OTHER,  /* somebody else's, or shared and kept by the map */
                     ERASURE_SHARED, /* also somebody else's; the map does not decide, or its parent
                                        is erased */
                     ERASURE_THEIRS,
};
/* Whose an item is, by one of m->nearby. People of `list` do not count as other owners. Changes the
 * item as erasure_item_fits does, for the last place that it tries, which need not be `place`. */
enum erasure_owner erasure_item_owner(struct erasure_item *item, const struct tombstones *list,
                                      const struct tombstones *m,
                                      const struct erasure_place *place);
/* DELETE, MASK or KEEP if the item is theirs: the first of those that a place says. */
enum erasure_action erasure_item_action(struct erasure_item *item, const struct tombstones *list);
