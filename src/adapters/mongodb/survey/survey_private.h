/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the survey share. */
#pragma once

#include "adapters/mongodb/survey/survey.h"

/* --- survey_mask.c ---------------------------------------------------------------------------- */
/* DR_REFUSED if the validator would reject the first documents once they are masked. */
DR_MUST enum dr_code mongodb_mask_check(struct mongodb_store *s, const struct dr_range *range,
                                        struct dr_err *err);

/* --- survey_filter.c -------------------------------------------------------------------------- */
struct mongodb_use {
    enum { MONGODB_USE_RANGE, MONGODB_USE_HASHED, MONGODB_USE_INDEXED, MONGODB_USE_SCAN } use;
    char why[256];
    char index[MONGODB_NAME_BYTES]; /* "": none */
    bool has_index;
    bool depends_on_collation; /* a walk, which compares bytes, would select other documents */
    uint64_t matched;
    uint64_t sampled, hits; /* what `matched` is estimated from; 0 and 0 if it was counted */
    uint64_t at_least;      /* the low end of that estimate */
};

struct mongodb_count_request {
    const bson_t *query;
    const bson_t *indexes; /* as listIndexes gives them, in one document */
    bool has_collation;
    bool may_scan; /* the job is known to accept that all documents are read */
    uint64_t total;
};

const char *mongodb_use_name(const struct mongodb_use *u);
/* Chooses how to find the matching documents of s->coll, and counts them. */
DR_MUST enum dr_code mongodb_use_choose(struct mongodb_store *s,
                                        const struct mongodb_count_request *request,
                                        struct mongodb_use *out, struct dr_err *err);
/* Whether the chunk may contain matching documents. True if unknown. */
bool mongodb_chunk_can_match(const struct mongodb_coll *c, const bson_t *query, bool has_collation,
                             const bson_t *chunk);

/* --- survey_count.c --------------------------------------------------------------------------- */
/* Adds the numbers to a strategy that is chosen. */
DR_MUST enum dr_code mongodb_count_matches(struct mongodb_store *s,
                                           const struct mongodb_count_request *request,
                                           struct mongodb_use *out, struct dr_err *err);
/* The server's total includes orphans, and is wrong after a crash. Sets *total to `matched` if the
 * collection has no more documents than that, and above it otherwise. */
DR_MUST enum dr_code mongodb_check_total(struct mongodb_store *s, uint64_t matched, uint64_t *total,
                                         struct dr_err *err);
/* Copies a document of s->coll that matches, or gives NULL. Unless `is_thorough`, a large
 * collection is searched only at both ends, in a sample, and briefly by an index. */
DR_MUST enum dr_code mongodb_find_match(struct mongodb_store *s, const bson_t *query,
                                        bool is_thorough, bson_t **out, struct dr_err *err);

/* --- survey_fit.c ----------------------------------------------------------------------------- */
/* Fit a filter to s->coll. They set c->filter or c->filter_text, perhaps c->filter_error, and give
 * the query to count with, which the caller destroys. */
DR_MUST enum dr_code mongodb_fit_neutral(struct mongodb_store *s, const struct dr_filter *f,
                                         struct dr_arena *a, struct dr_collection *c,
                                         bson_t **query_out, struct dr_err *err);
DR_MUST enum dr_code mongodb_fit_native(struct mongodb_store *s, const json_t *filter,
                                        struct dr_arena *a, struct dr_collection *c,
                                        bson_t **query_out, struct dr_err *err);

/* --- survey_chunks.c -------------------------------------------------------------------------- */
/* Which facts about a collection's chunks a survey needs. */
struct mongodb_chunk_request {
    const bson_t *query; /* only chunks that can match, when `is_pruned` */
    bool is_pruned;
    bool has_collation;
    bool wants_sizes; /* ask for each chunk's documents and bytes */
    bool is_patient;  /* however long that takes */
};

/* Fills chunk[] for s->coll, which is sharded. Unknown sizes are reported in `warnings`. */
DR_MUST enum dr_code mongodb_survey_chunks(struct mongodb_store *s,
                                           const struct mongodb_chunk_request *request,
                                           struct dr_arena *a, struct dr_collection *to,
                                           struct dr_warnings *warnings, struct dr_err *err);

/* --- survey_expr.c ---------------------------------------------------------------------------- */
/* Adds to `warnings` how many matches lack a field that the query's $expr reads. */
DR_MUST enum dr_code mongodb_warn_of_missing(struct mongodb_store *s,
                                             const struct mongodb_count_request *request,
                                             struct dr_warnings *warnings, struct dr_err *err);

/* --- survey_series.c -------------------------------------------------------------------------- */
/* Counts s->coll, and what `query` (NULL: everything) matches of it. */
DR_MUST enum dr_code mongodb_series_count(struct mongodb_store *s, const bson_t *query,
                                          struct dr_collection *to, struct mongodb_use *use,
                                          struct dr_err *err);

/* --- survey_rehearse.c ------------------------------------------------------------------------ */
#define MONGODB_REJECTED "rejected-documents" /* a decision */
/* `listed` is s->coll's entry of listCollections. Sets check->rehearsed or check->obstacle, and may
 * require a decision. Blocks for a few seconds at most. */
DR_MUST enum dr_code mongodb_rehearse(struct mongodb_store *s, const struct dr_range *range,
                                      const bson_t *listed, struct dr_undo_check *check,
                                      struct dr_err *err);
