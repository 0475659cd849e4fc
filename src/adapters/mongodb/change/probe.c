/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out what an interrupted erase has done to a batch. Runs on the handle's thread. */
#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/series/series.h"

enum dr_code mongodb_probe(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    const bson_t *query = nullptr;
    uint8_t seen[MONGODB_STATEMENT_ITEMS];
    if (batch->count > 0 && mongodb_is_measurement(&batch->item[0])) {
        return mongodb_series_probe(s, range, batch, tally, err);
    }
    DR_TRY(mongodb_node_use(s, range->node, err));
    DR_TRY(mongodb_coll_use(s, range->collection, err));
    /* Without an archive the step has waited as long as it can, and must count the batch now. Only
     * the filter then shows whether a document has changed. */
    if (batch->count > 0 && batch->item[0].value != nullptr) {
        DR_TRY(mongodb_confirm_writes(s, err));
    } else {
        DR_TRY(mongodb_filter_use(s, range, &query, err));
    }
    if (range->mask != nullptr) {
        return mongodb_mask_probe(s, range, batch, tally, err);
    }
    for (uint64_t from = 0, upto = 0; from < batch->count; from = upto) {
        upto = mongodb_slice_end(batch, from, MONGODB_STATEMENT_ITEMS, MONGODB_STATEMENT_BYTES);
        DR_TRY(mongodb_look(s, batch, from, upto, query, seen, err));
        for (uint64_t i = 0; i < upto - from; i++) {
            /* Under another shard key it may be another document, and then this one is gone. */
            batch->item[from + i].has_stayed =
                seen[i] == MONGODB_SEEN_SAME || seen[i] == MONGODB_SEEN_CHANGED;
            switch ((enum mongodb_seen)seen[i]) {
            case MONGODB_SEEN_NOTHING:
                tally->absent++;
                break;
            case MONGODB_SEEN_SAME:
                tally->same++;
                break;
            case MONGODB_SEEN_CHANGED:
            case MONGODB_SEEN_MOVED:
                tally->changed++;
                break;
            }
        }
    }
    return DR_OK;
}
