/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the shard of each document in a batch, so that a delete can list those of one shard. */
#include <stdlib.h>

#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/walk/walk.h"

struct placed {
    bson_t *key; /* as the shard key's index has it */
    uint64_t item;
};

struct sweep {
    struct mongodb_store *s;
    struct placed *placed; /* by key */
    uint64_t count, at, chunks;
    uint32_t *owner;
};

static int compare_placed(const void *a, const void *b)
{
    return mongodb_key_compare(((const struct placed *)a)->key, ((const struct placed *)b)->key);
}

/* Stops when all are placed, or when reading more chunks would cost more than lists can save. */
static enum dr_code take_chunk(void *arg, const bson_t *chunk, struct dr_err *err)
{
    struct sweep *w = arg;
    const struct mongodb_shard *shard = mongodb_shard_find(w->s, mongodb_text(chunk, "shard"));
    bson_t min, max;
    if (shard == nullptr || !mongodb_document(chunk, "min", &min) ||
        !mongodb_document(chunk, "max", &max)) {
        return DR_STOPPED;
    }
    for (; w->at < w->count && mongodb_key_compare(w->placed[w->at].key, &max) < 0; w->at++) {
        if (mongodb_key_compare(w->placed[w->at].key, &min) >= 0) {
            w->owner[w->placed[w->at].item] = (uint32_t)(shard - w->s->shard) + 1;
        }
    }
    return w->at == w->count || ++w->chunks > w->count ? DR_STOPPED : DR_OK;
}

enum dr_code mongodb_find_owners(struct mongodb_store *s, const struct dr_range *r,
                                 const struct dr_batch *batch, uint32_t **out, struct dr_err *err)
{
    struct sweep w = {.s = s,
                      .count = batch->count,
                      .placed = dr_calloc(batch->count, sizeof *w.placed),
                      .owner = dr_calloc(batch->count, sizeof *w.owner)};
    *out = w.owner;
    for (uint64_t i = 0; i < w.count; i++) {
        bson_t key, index_key;
        (void)bson_init_static(&key, batch->item[i].key, batch->item[i].key_len);
        (void)mongodb_index_key(s->coll.pattern, &key, true, &index_key);
        w.placed[i] = (struct placed){.key = bson_copy(&index_key), .item = i};
        bson_destroy(&index_key);
    }
    qsort(w.placed, w.count, sizeof *w.placed, compare_placed);
    enum dr_code rc = mongodb_chunks(s, &r->from, &r->upto, take_chunk, &w, err);
    for (uint64_t i = 0; i < w.count; i++) {
        bson_destroy(w.placed[i].key);
    }
    dr_free(w.placed);
    return rc == DR_STOPPED ? DR_OK : rc;
}
