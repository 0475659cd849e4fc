/* SPDX-License-Identifier: Apache-2.0 */
/* The measurements of a time series. Their _id may be missing or repeat, and the server does not
 * keep the order of their fields. So an item's key is {_id, $time, $meta, $hash, $copy}: the hash
 * ignores that order, and among equal measurements, copy N exists while there are at least N. */
#ifndef DR_STORE_MONGODB_SERIES_PRIVATE_H
#define DR_STORE_MONGODB_SERIES_PRIVATE_H

#include "store/mongodb/restore_private.h"

enum { MG_SERIES_ITEMS = 1000, MG_SERIES_HASH_BYTES = 16 };

struct mg_measurement {
    uint8_t hash[MG_SERIES_HASH_BYTES];
    uint32_t at;     /* in the batch */
    uint32_t copy;   /* from its key */
    uint32_t copies; /* that the last look has found */
    bson_t *found;   /* one of them, or NULL */
};

/* A slice of a batch of s->coll. */
struct mg_series {
    struct mg_store *s;
    const struct dr_batch *batch;
    bson_t *listed;                      /* owns the names */
    const char *time_field, *meta_field; /* "": none */
    uint32_t count;
    struct mg_measurement item[MG_SERIES_ITEMS]; /* sorted by hash, then by copy */
    bson_t *query;                               /* matches all items, and maybe others */
    bson_t *other_fields; /* as keys, of the others and repeated ones that it matched; or NULL */
};

/* ---- series.c ---- */
bool mg_is_measurement(const struct dr_item *item);
/* Reads the definition of s->coll. DR_STALE if it is not a time series. Destroy *out in any case.
 */
DR_MUST enum dr_code mg_series_create(struct mg_store *s, const struct dr_batch *batch,
                                      struct mg_series **out, struct dr_err *err);
void mg_series_destroy(struct mg_series *t);
/* Takes the next slice, which begins at `from` and has t->count items, and looks it up. */
DR_MUST enum dr_code mg_series_open(struct mg_series *t, uint64_t from, struct dr_err *err);
/* Looks the slice up again. */
DR_MUST enum dr_code mg_series_look(struct mg_series *t, struct dr_err *err);
void mg_series_append_collation(const struct mg_series *t, bson_t *to);
/* Gives the items of a scan with values their keys. */
DR_MUST enum dr_code mg_series_name(struct mg_store *s, struct dr_batch *batch, bool keeps_values,
                                    struct dr_err *err);

/* ---- series_write.c ---- */
DR_MUST enum dr_code mg_series_erase(struct mg_store *s, const struct dr_range *range,
                                     const struct dr_batch *batch, struct dr_tally *tally,
                                     struct dr_err *err);
DR_MUST enum dr_code mg_series_probe(struct mg_store *s, const struct dr_range *range,
                                     const struct dr_batch *batch, struct dr_tally *tally,
                                     struct dr_err *err);
DR_MUST enum dr_code mg_series_restore(struct mg_restorer *r, struct dr_err *err);

/* ---- series_survey.c ---- */
/* Counts s->coll, and what `query` (NULL: everything) matches of it. */
DR_MUST enum dr_code mg_series_count(struct mg_store *s, const bson_t *query,
                                     struct dr_collection *to, struct mg_use *use,
                                     struct dr_err *err);

#endif
