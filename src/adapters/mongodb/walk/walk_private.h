/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by walk.c, which returns documents, and walk_leg.c, which decides where to read. */
#pragma once

#include "adapters/mongodb/walk/reader.h"
#include "adapters/mongodb/walk/walk.h"

struct mongodb_walk {
    struct mongodb_store *s;
    const struct dr_range *range;
    const bson_t *query; /* NULL: everything */
    bson_t *pattern;     /* of the index walked; NULL: no index, as time series have none */
    bool is_sharded;     /* by the shard key, in the order of bytes */
    bool has_legs;
    bool has_positions; /* a key says where to go on */
    bool with_values;
    uint32_t reply_items;
    bson_t *leg_from, *leg_upto; /* of the leg being read; NULL: open */
    bool is_window;              /* leg_upto is where the window ends, the chunk or range goes on */
    dr_mono_ms until;            /* between two windows: time to give back what there is */
    struct mongodb_reader *reader;
    bson_t *indexes;               /* DR_BY_INDEX: all of the collection's */
    struct mongodb_sieve *sieve;   /* the candidates of a filtered index walk, or NULL */
    struct mongodb_newest *newest; /* leaves out matches, or NULL */
    bool must_find; /* the position cannot resume a search, so an empty batch is no progress */
    bool is_end;
    uint64_t looked;
    struct mongodb_position at;
};

/* --- walk_leg.c ------------------------------------------------------------------------------- */
bool mongodb_walk_is_sieved(const struct mongodb_walk *w);
/* Adds the read concern, the collation and, without values, a projection to `opts`. */
mongoc_cursor_t *mongodb_walk_find(const struct mongodb_walk *w, const bson_t *query,
                                   bool with_values, bson_t *opts);
/* The index to walk by, and whether its keys make positions. */
DR_MUST enum dr_code mongodb_walk_choose(struct mongodb_walk *w, struct dr_err *err);
/* Set the leg that begins at the position and open a cursor on it; is_end when nothing is left. */
DR_MUST enum dr_code mongodb_walk_open(struct mongodb_walk *w, struct dr_err *err);
/* The highest possible key, if the leg was meant to include it but cannot; otherwise NULL. */
bson_t *mongodb_walk_missed_key(const struct mongodb_walk *w);

/* --- walk_sieve.c ----------------------------------------------------------------------------- */
void mongodb_sieve_destroy(struct mongodb_sieve *v);
/* Opens w->reader on the next window, or on all matches; is_end when nothing is left. */
DR_MUST enum dr_code mongodb_sieve_open(struct mongodb_walk *w, struct dr_err *err);
void mongodb_sieve_advance(struct mongodb_walk *w, uint64_t id_hash);
void mongodb_sieve_end_window(struct mongodb_walk *w);
