/* SPDX-License-Identifier: Apache-2.0 */
/* Counts a time series for the plan. The server keeps no count of measurements, but adds up whole
 * buckets without unpacking them. Reads only. */
#include "adapters/mongodb/survey/survey_private.h"

static enum dr_code count(struct mongodb_store *s, const bson_t *query, uint64_t *out,
                          struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double n = 0;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("aggregate", BCON_UTF8(s->coll.name), "pipeline", "[", "{", "$match",
                 BCON_DOCUMENT(query), "}", "{", "$count", "n", "}", "]", "cursor", "{", "}");
    enum dr_code rc =
        mongodb_run(s, s->coll.database, command, false, false, &reply, "count measurements", err);
    *out = rc == DR_OK && mongodb_number(&reply, "cursor.firstBatch.0.n", &n) ? (uint64_t)n : 0;
    return rc;
}

enum dr_code mongodb_series_count(struct mongodb_store *s, const bson_t *query,
                                  struct dr_collection *to, struct mongodb_use *use,
                                  struct dr_err *err)
{
    const bson_t all = BSON_INITIALIZER;
    *use = (struct mongodb_use){
        .use = MONGODB_USE_SCAN,
        .why = "a time series: the server skips buckets by time and meta value"};
    to->is_counted = true;
    DR_TRY(count(s, &all, &to->rows_total, err));
    return query == nullptr ? DR_OK : count(s, query, &use->matched, err);
}
