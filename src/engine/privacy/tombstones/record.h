/* SPDX-License-Identifier: Apache-2.0 */
/* Makes and reads the record of an erasure (erasure/erasure.h). Calls block; any thread. */
#pragma once

#include "engine/privacy/tombstones/place.h"
#include "engine/privacy/tombstones/sets.h"
#include "engine/queue/erasures.h"

struct dr_address_plan;

/* A record before its values are hashed. The sets are named by identifiers, such as "email" or
 * "users.id". Values are the texts of archive/rows/cell.h. An ObjectId is its 24 digits, and a UUID
 * has hyphens. */
struct dr_erasure_record {
    uint64_t people;
    dr_wall_ms received_at; /* 0: now */
    json_t *places;         /* from erasure_places_json; only dr_erasure_draft needs them */
    json_t *covers; /* the operations of the erasures that it settles if it is verified; or NULL */
    bool must_verify; /* see dr_erasure */
    struct erasure_sets identifiers;
    struct erasure_sets shared;  /* others have them too, so they never become identifiers */
    struct erasure_sets reused;  /* unique values in archives that another's live item has now */
    struct erasure_sets again;   /* identities whose earlier erasure this one completes */
    struct erasure_sets asked;   /* a repeated request's identities, which `identifiers` may lack */
    struct erasure_sets unowned; /* ids in archived items that no live or archived person has */
    struct erasure_sets former;  /* keys, with the time until which they were not the person's */
    /* By the name of a place: the identities in the people's live items, which do not claim an item
     * with another key. Also what dr_erasure_add_creation gives, and "KEY\n". By the identifier of
     * their key: the keys of those items. */
    struct erasure_sets bound;
};
void dr_erasure_record_fini(struct dr_erasure_record *r);
#define dr_auto_erasure_record dr_erasure_record_fini

typedef bool (*erasure_take)(void *arg, const char *value, size_t bytes);
/* Shows `take` the text of a scalar, which may be one of Extended JSON, and returns its result.
 * False for any other value. Live items and archived ones must both get their texts here, or the
 * hashes would differ. */
bool erasure_json_value(const json_t *value, erasure_take take, void *arg);

/* Hashes a record for dr_put.erasure. Creates and commits the installation's hash key if there is
 * none. *out borrows `covers`. Release *out also after a failure. */
DR_MUST enum dr_code dr_erasure_draft(struct dr_queue *q, const struct dr_erasure_record *erasure,
                                      struct dr_erasure_draft *out, struct dr_err *err);
/* Asks the store for each place's aliases, at `url` unless that is NULL, and adds them to the
 * place. The object `answers` remembers them, since many erasures name the same collection. After a
 * failure it has an empty answer for that collection. */
DR_MUST enum dr_code dr_erasure_find_aliases(struct dr_queue *q, const char *url, json_t *answers,
                                             struct dr_arena *a, struct erasure_place *places,
                                             struct dr_err *err);
/* The database that the erasure's plan found at `url`. Its identity is empty if that is not known,
 * or if the operation is not an erasure. */
DR_MUST enum dr_code dr_erasure_read_plan(struct dr_queue *q, int64_t op_id, const char *url,
                                          struct dr_address_plan *out, struct dr_err *err);
/* Whether the record with that id compares the same columns as each of `places`. */
DR_MUST enum dr_code dr_erasure_has_places(struct dr_queue *q, int64_t id,
                                           struct erasure_place *places, bool *has_out,
                                           struct dr_err *err);
/* The reverse: whether `places` still has every lookup of the record's place `name`. */
DR_MUST enum dr_code dr_erasure_is_place_among(struct dr_queue *q, int64_t id, const char *name,
                                               const struct erasure_place *places, bool *is_out,
                                               struct dr_err *err);
