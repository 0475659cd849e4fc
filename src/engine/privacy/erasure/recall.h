/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the identifiers of erased people again, among the items of databases that have come back
 * from a backup. The caller walks the places, sources first, and shows it every item. One thread.
 *
 * Addresses and ids are given out again, so an item's key decides:
 *   it fits the place, and its key is on record      the erased person is back
 *   it fits, but its key is not on record            a new person with the same address
 *   it does not fit, but its key is on record        a new person with the same id
 * What a new person has is not an identifier of the erased one any more.
 *
 * Not every key is on record, and some are given out twice. So the time of an item's creation
 * counts too. An item that shows neither is *doubtful*: somebody may have signed up again. */
#pragma once

#include "archive/rows/rows.h"
#include "engine/privacy/tombstones/place.h"
#include "engine/queue/queue.h"

struct dr_recall;

struct dr_recall_place {
    struct erasure_place *places; /* the ways in which one table is matched */
    struct erasure_names key;     /* the columns of its key */
    struct erasure_names created; /* the paths that may have the time of an item's creation */
    bool starts_at_identity;
    bool is_person;      /* each item is a person */
    bool is_key_lasting; /* a new item would not get the key of an erased one */
    bool is_emptied; /* the erased people have no item here, so one that fits is a new person's */
};

/* Loads the erasures that were done at or after `since`, or only `op_id` unless that is 0. Release
 * *out also after a failure. */
DR_MUST enum dr_code dr_recall_create(struct dr_queue *q, dr_wall_ms since, int64_t op_id,
                                      struct dr_recall **out, struct dr_err *err);
void dr_recall_destroy(struct dr_recall *r); /* accepts NULL */
/* Whether the record has a value of every identifier that one of the places compares. */
bool dr_recall_is_needed(const struct dr_recall *r, const struct dr_recall_place *place);
DR_MUST enum dr_code dr_recall_offer(struct dr_recall *r, const struct dr_recall_place *place,
                                     const struct dr_archived_row *row, struct dr_err *err);
/* Call after the last item of a table. */
void dr_recall_end_place(struct dr_recall *r);

/* {"erasures": N, "spared": ITEMS OF NEW PEOPLE, "first_spared": "PLACE KEY; ...", "found":
 * [{IDENTIFIER: VALUE}]}, with an entry for each different way in which an item has fitted. NULL if
 * a text is not UTF-8. "doubted" is the first place with a doubtful item among those, or null. */
json_t *dr_recall_result(const struct dr_recall *r);

/* Loads the erasures that can still be rolled back instead, for dr_recall_pick. */
DR_MUST enum dr_code dr_recall_create_undoable(struct dr_queue *q, struct dr_recall **out,
                                               struct dr_err *err);
bool dr_recall_is_empty(const struct dr_recall *r); /* accepts NULL */
/* Adds to `picked` the keys of `values` that their deleted items had in some columns; with
 * `is_shared`, those that they shared with somebody else. `at` has a store, database_id, table and
 * those columns. Several values are joined by line breaks. */
void dr_recall_pick(struct dr_recall *r, const struct erasure_place *at, bool is_shared,
                    json_t *values, json_t *picked);
