/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of records that together may not fit into memory. What does not fit goes to a temporary
 * file (base/spool.h). One thread at a time. */
#pragma once

#include "base/err.h"
#include "base/set.h"
#include "base/str.h"

struct dr_tier_pile {
    uint64_t key;
    uint64_t count;       /* of its records */
    uint64_t bytes;       /* of all of them */
    uint64_t digest;      /* of them, in their order */
    uint64_t taken_bytes; /* of those that dr_tier_piles_take_out has moved away */
    bool has_spilled;     /* some are in the temporary file */
    /* The rest is private. */
    struct dr_str tail; /* the records after those in `chunk` */
    struct dr_tier_chunk *chunk;
    size_t chunk_count, chunk_room;
};

struct dr_tier_piles { /* zeroed, and with a limit, it is empty */
    size_t memory_bytes_max;
    struct dr_tier_pile *pile; /* in the order of their first records */
    size_t count;
    uint64_t bytes; /* of all records */
    size_t longest_record_bytes;
    size_t memory_bytes; /* in use */
    /* The rest is private. */
    size_t room, last;
    struct dr_set keys;
    struct tier_spill *spill;
};
void dr_tier_piles_clear(struct dr_tier_piles *all); /* frees the memory, and keeps the limit */

DR_MUST enum dr_code dr_tier_piles_add(struct dr_tier_piles *all, uint64_t key, const void *record,
                                       size_t bytes, struct dr_err *err);
const struct dr_tier_pile *dr_tier_piles_find(const struct dr_tier_piles *all, uint64_t key);
/* Moves the records of a pile that has not spilled into *out, as its only pile, which is for
 * reading and clearing. The pile keeps its count, bytes and digest, and takes further records. */
void dr_tier_piles_take_out(struct dr_tier_piles *all, struct dr_tier_pile *pile,
                            struct dr_tier_piles *out);

typedef enum dr_code (*dr_tier_take)(void *arg, const void *record, size_t bytes,
                                     struct dr_err *err);
/* Gives a pile's records in their order, until `take` fails. Threads may do this at once. */
DR_MUST enum dr_code dr_tier_piles_read(const struct dr_tier_piles *all,
                                        const struct dr_tier_pile *pile, dr_tier_take take,
                                        void *arg, struct dr_err *err);
