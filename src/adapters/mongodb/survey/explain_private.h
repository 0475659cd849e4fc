/* SPDX-License-Identifier: Apache-2.0 */
/* Indexes and query plans of s->coll, for the survey and the walk. An `index` is an entry of
 * listIndexes, and `indexes` is an array of them. */
#pragma once

#include "adapters/mongodb/mongodb_private.h"

/* What the winning plans of all shards have in common. */
struct mongodb_explained {
    char index[MONGODB_NAME_BYTES];
    unsigned indexes; /* different names seen */
    bool has_scan;
    bool has_sort;        /* in memory */
    bool has_open_bounds; /* on the index's first field */
};
/* `hint` and `sort` may be NULL. If the server takes long to choose, no plan is reported. */
DR_MUST enum dr_code mongodb_explain(struct mongodb_store *s, const bson_t *query, const char *hint,
                                     const bson_t *sort, struct mongodb_explained *out,
                                     struct dr_err *err);
/* Whether the plan reads only a part of one index. */
bool mongodb_is_narrowed(const struct mongodb_explained *f);

/* Not hidden, and without a text, geo, hashed or wildcard part. */
bool mongodb_index_is_ordered(const bson_t *index);
/* Sparse or partial. */
bool mongodb_index_has_holes(const bson_t *index);
/* "_id_" also finds a clustered index, whatever its name. *out is borrowed. */
bool mongodb_index_by_name(const bson_t *indexes, const char *name, bson_t *out);
/* Whether a part of the index holds all matches. */
DR_MUST enum dr_code mongodb_index_narrows(struct mongodb_store *s, const bson_t *query,
                                           const bson_t *index, bool *does_out, struct dr_err *err);
/* Whether an index with holes holds all matches. */
DR_MUST enum dr_code mongodb_index_covers(struct mongodb_store *s, const bson_t *query,
                                          const bson_t *index, bool *does_out, struct dr_err *err);

struct mongodb_choice {
    const char *index; /* borrowed from `indexes`; NULL: none serves */
    char why[160];
};
DR_MUST enum dr_code mongodb_index_choose(struct mongodb_store *s, const bson_t *query,
                                          const bson_t *indexes, struct mongodb_choice *out,
                                          struct dr_err *err);
