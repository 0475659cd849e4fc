/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the store adapter share. An item's key is the JSON text of the point's id, and
 * its value the point as the server sent it. */
#pragma once

#include "adapters/qdrant/collection.h"
#include "adapters/qdrant/limits_private.h"
#include "store/legal_hold.h"

constexpr size_t QDRANT_BLOCK_BYTES = 16 * 1024;

struct qdrant_store {
    struct dr_qdrant *client;
    uint64_t point_bytes;         /* the average in the last batch; 0: not known */
    struct dr_legal_holds *holds; /* NULL until there are any */
};

static inline struct dr_json_span qdrant_id_of(const struct dr_item *item)
{
    return (struct dr_json_span){item->key, item->key_len};
}

static inline struct dr_json_span qdrant_point_of(const struct dr_item *item)
{
    return (struct dr_json_span){item->value, item->value_len};
}

static inline struct dr_json_span qdrant_key_at(const json_t *keys, size_t i)
{
    const json_t *key = json_array_get(keys, i);
    return (struct dr_json_span){json_string_value(key), json_string_length(key)};
}

/* ---- collection.c ---- */

static inline bool qdrant_forbids_count(const struct dr_qdrant_collection *c)
{
    return json_is_false(json_object_get(c->strict, "search_allow_exact"));
}
/* Counts up to `most` of the points that the walk's collection, filter and key select. */
DR_MUST enum dr_code qdrant_count_by_reading(struct dr_qdrant *q,
                                             const struct dr_qdrant_collection *c,
                                             struct dr_qdrant_walk w, uint64_t most,
                                             uint64_t *count_out, struct dr_err *err);

/* ---- lookup.c ---- */

/* Some items of a batch, all under one shard key. */
struct qdrant_group {
    const char *collection;
    struct dr_json_span key; /* absent with automatic sharding */
    struct dr_item **item;
    size_t count;
};
void qdrant_add_ids(const struct qdrant_group *g, struct dr_str *out); /* as a JSON array */
/* Reads the group's points, or with `is_brief` only whether they exist. Calls `visit` once for each
 * item, in order, with today's point or an absent one. */
DR_MUST enum dr_code
qdrant_look_up(struct qdrant_store *s, const struct qdrant_group *g, bool is_brief,
               void (*visit)(void *arg, struct dr_item *item, struct dr_json_span today), void *arg,
               struct dr_err *err);

/* Appends a list of the collection's shard keys other than `key`, and returns it. */
struct dr_json_span qdrant_other_keys(const struct dr_qdrant_collection *c, struct dr_json_span key,
                                      struct dr_str *out);
/* Whether one of the ids, a JSON array, is also in use under another key. True if that is unknown.
 */
bool qdrant_repeats_ids(struct dr_qdrant *q, const char *name, const struct dr_qdrant_collection *c,
                        struct dr_json_span key, const char *ids);

/* ---- route.c ---- */

struct qdrant_router {
    struct dr_qdrant *client;
    const char *collection;
    json_t *keys; /* by their text, those that may have taken over a tenant; true until sampled */
    const char *field;              /* that names the tenant; NULL if it must be found out */
    const json_t *indexes;          /* the payload_schema */
    struct dr_json_span former_key; /* absent unless it still exists */
    bool are_new;                   /* for certain; only then does the name of an empty key count */
};
/* Replaces *key if the point's tenant has one of those keys, and makes it absent if that is
 * unclear. */
DR_MUST enum dr_code qdrant_route(const struct qdrant_router *r, struct dr_json_span point,
                                  struct dr_json_span *key, struct dr_err *err);

/* Whether strict mode has no room in the filter for a list of ids (filter.c). */
bool qdrant_is_filter_full(struct dr_json_span filter, struct qdrant_limits limits);
/* The job key of the filter that selects. A job with an age has it from its plan. */
static inline const char *qdrant_filter_key(struct dr_json_span job)
{
    return dr_json_scan_member(job, "older_than").at != nullptr ? "planned_filter" : "filter";
}
/* ---- legal.c: `collection` is not an alias ---- */

extern const struct dr_legal_ops qdrant_legal_ops;
/* DR_REFUSED if a hold on the collection selects by a field that its points no longer have. */
DR_MUST enum dr_code qdrant_check_fields(struct qdrant_store *s, const char *collection,
                                         struct dr_err *err);
/* If holds concern the collection, points *filter at a narrower one in the empty `buffer`. */
DR_MUST enum dr_code qdrant_narrow(struct qdrant_store *s, const char *collection, bool is_inverted,
                                   struct dr_json_span *filter, struct dr_str *buffer,
                                   struct dr_err *err);
DR_MUST enum dr_code qdrant_count_held(struct qdrant_store *s, const char *collection,
                                       struct dr_json_span filter, struct dr_json_span key,
                                       uint64_t *out, struct dr_err *err);

/* ---- survey.c, erase.c, restore.c: as in struct dr_store_ops ---- */

enum dr_code qdrant_survey(void *impl, const char *spec, struct dr_survey *survey,
                           struct dr_err *err);
enum dr_code qdrant_count(void *impl, const struct dr_range *range, uint64_t *count_out,
                          struct dr_err *err);
enum dr_code qdrant_scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err);
enum dr_code qdrant_erase(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err);
enum dr_code qdrant_probe(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                          struct dr_tally *tally, struct dr_err *err);
enum dr_code qdrant_check_undo(void *impl, const struct dr_range *range,
                               struct dr_undo_check *check, struct dr_err *err);
enum dr_code qdrant_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                            struct dr_tally *tally, struct dr_err *err);

/* ---- marks.c: as in struct dr_legal_ops ---- */

enum dr_code qdrant_read_marks(void *impl, const char *database, json_t *texts, struct dr_err *err);
enum dr_code qdrant_write_mark(void *impl, const struct dr_legal_mark *mark, struct dr_err *err);
