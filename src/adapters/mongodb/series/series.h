/* SPDX-License-Identifier: Apache-2.0 */
/* The measurements of a time series. Their _id may be missing or repeat, and the server does not
 * keep the order of their fields. So an item's key is {_id, $time, $meta, $hash, $copy}: the hash
 * ignores that order, and among equal measurements, copy N exists while there are at least N. */
#pragma once

#include "adapters/mongodb/items/items.h"

constexpr int MONGODB_SERIES_ITEMS = 1000;
constexpr size_t MONGODB_SERIES_HASH_BYTES = 16;

struct mongodb_measurement {
    uint8_t hash[MONGODB_SERIES_HASH_BYTES];
    uint32_t at;     /* in the batch */
    uint32_t copy;   /* from its key */
    uint32_t copies; /* that the last look has found */
    bson_t *found;   /* one of them, or NULL */
};

/* A slice of a batch of s->coll. */
struct mongodb_series {
    struct mongodb_store *s;
    const struct dr_batch *batch;
    bson_t *listed;                      /* owns the names */
    const char *time_field, *meta_field; /* "": none */
    uint32_t count;
    struct mongodb_measurement item[MONGODB_SERIES_ITEMS]; /* sorted by hash, then by copy */
    bson_t *query;                                         /* matches all items, and maybe others */
    bson_t *other_fields; /* as keys, of the others and repeated ones that it matched; or NULL */
};

/* --- series.c --------------------------------------------------------------------------------- */
bool mongodb_is_measurement(const struct dr_item *item);
/* Reads the definition of s->coll. DR_STALE if it is not a time series. Destroy *out in any case.
 */
DR_MUST enum dr_code mongodb_series_create(struct mongodb_store *s, const struct dr_batch *batch,
                                           struct mongodb_series **out, struct dr_err *err);
void mongodb_series_destroy(struct mongodb_series *t);
DR_DEFINE_AUTO(series, struct mongodb_series *, mongodb_series_destroy)
/* Takes the next slice, which begins at `from` and has t->count items, and looks it up. */
DR_MUST enum dr_code mongodb_series_open(struct mongodb_series *t, uint64_t from,
                                         struct dr_err *err);
/* Looks the slice up again. */
DR_MUST enum dr_code mongodb_series_look(struct mongodb_series *t, struct dr_err *err);
void mongodb_series_append_collation(const struct mongodb_series *t, bson_t *to);
/* Gives the items of a scan with values their keys. */
DR_MUST enum dr_code mongodb_series_name(struct mongodb_store *s, struct dr_batch *batch,
                                         bool keeps_values, struct dr_err *err);

/* --- series_write.c --------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_series_erase(struct mongodb_store *s, const struct dr_range *range,
                                          const struct dr_batch *batch, struct dr_tally *tally,
                                          struct dr_err *err);
DR_MUST enum dr_code mongodb_series_probe(struct mongodb_store *s, const struct dr_range *range,
                                          const struct dr_batch *batch, struct dr_tally *tally,
                                          struct dr_err *err);
DR_MUST enum dr_code mongodb_series_restore(struct mongodb_restorer *r, struct dr_err *err);
