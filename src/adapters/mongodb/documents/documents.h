/* SPDX-License-Identifier: Apache-2.0 */
/* BSON: reading it, comparing it and converting it, and the description of a collection. Pure. */
#pragma once

#include <mongoc/mongoc.h>

#include "base/clock.h"
#include "data/document.h"
#include "store/mask.h"
#include "store/store.h"

constexpr int MONGODB_NS_BYTES = 384;
constexpr int MONGODB_NAME_BYTES = 128;
constexpr size_t MONGODB_UUID_TEXT_BYTES = 33;

enum mongodb_kind {
    MONGODB_PLAIN,
    MONGODB_SHARDED,
    MONGODB_VIEW,
    MONGODB_TIMESERIES,
    MONGODB_SYSTEM,
    MONGODB_CAPPED
};

/* One collection as it is laid out at `epoch`. */
struct mongodb_coll {
    char ns[MONGODB_NS_BYTES]; /* "database.name" */
    char database[MONGODB_NAME_BYTES];
    const char *name; /* points into ns, behind the dot */
    enum mongodb_kind kind;
    bool is_there;
    bool is_no_balance;
    bool is_resharding; /* also by moveCollection and unshardCollection */
    bool has_uuid;      /* chunks are found by uuid (5.0+), otherwise by ns */
    bson_value_t uuid;  /* type 0: none */
    uint32_t key_count;
    char *key[DR_KEY_PARTS_MAX]; /* shard key fields, dotted paths as they are */
    bool is_hashed_part[DR_KEY_PARTS_MAX];
    bson_t *pattern;           /* shard key pattern {k: 1} or {k: "hashed"}; NULL: not sharded */
    enum dr_sharding sharding; /* HASHED when the first part is hashed */
    char primary[MONGODB_NAME_BYTES]; /* shard of an unsharded collection */
    uint64_t epoch;                   /* fits int64; changes with every move, split, merge, drop */
};

DR_DEFINE_AUTO(bson, bson_t *, bson_destroy)

/* For a document on the stack, which starts as BSON_INITIALIZER. */
#define dr_auto_document bson_destroy

/* --- bson_read.c ------------------------------------------------------------------------------ */
const char *mongodb_text(const bson_t *doc, const char *path); /* "" when it is not there */
bool mongodb_is_true(const bson_t *doc, const char *path);     /* dotted path, true or not 0 */
bool mongodb_number(const bson_t *doc, const char *path, double *out); /* dotted path */
bool mongodb_document(const bson_t *doc, const char *path,
                      bson_t *out); /* borrowed, arrays as well */
/* Starts iterating over the array or document at `path`; false when there is none. */
bool mongodb_list(const bson_t *doc, const char *path, bson_iter_t *out);
bool mongodb_next_document(bson_iter_t *it, bson_t *out); /* borrowed; skips other values */
/* The length of the first part of a dotted path that holds an array; 0 if none does. */
size_t mongodb_array_prefix(const bson_t *doc, const char *path);
/* Prints a UUID in hexadecimal and returns `to`; NULL for any other value. */
const char *mongodb_uuid_text(const bson_value_t *value, char to[MONGODB_UUID_TEXT_BYTES]);
void mongodb_clear_doc(bson_t **doc);
/* A document within a document, copied; NULL: there is none of this name. */
bson_t *mongodb_copy_part(const bson_t *doc, const char *name);

/* --- bson.c ----------------------------------------------------------------------------------- */
bool mongodb_value_append(bson_t *to, const char *field, const struct dr_value *v);
/* Converts a chunk's min or max to a bound. */
DR_MUST enum dr_code mongodb_bound_from(const bson_t *doc, const struct mongodb_coll *c,
                                        struct dr_arena *a, struct dr_bound *out,
                                        struct dr_err *err);
/* Converts a bound to BSON. Missing parts become MinKey. */
bool mongodb_bound_to(const struct dr_bound *b, const struct mongodb_coll *c, bson_t *out);
/* The value at a dotted path; false when there is none (a missing shard key field is null). */
bool mongodb_find_path(const bson_t *doc, const char *path, bson_iter_t *out);
/* Builds the query for a neutral filter. As in SQL, NULL matches only is_null. */
DR_MUST enum dr_code mongodb_query_from_filter(const struct dr_filter *f, bson_t **out,
                                               struct dr_err *err);

/* --- bson_order.c ----------------------------------------------------------------------------- */
/* Order of two values as the server sorts them (simple collation). <0, 0, >0. */
int mongodb_compare(const bson_iter_t *a, const bson_iter_t *b);
/* Order of two documents of an index's keys, by their values alone. A shorter one is a prefix. */
int mongodb_key_compare(const bson_t *a, const bson_t *b);

/* --- bson_json.c ------------------------------------------------------------------------------ */
/* These read extended JSON, which may use $type and $regex. DR_INPUT if it is not valid. */
DR_MUST enum dr_code mongodb_filter_from_json(const json_t *filter, bson_t **out,
                                              struct dr_err *err);
DR_MUST enum dr_code mongodb_command_from_text(const char *text, bson_t **out, struct dr_err *err);
/* Appends one value, without operators. */
DR_MUST enum dr_code mongodb_append_json(bson_t *to, const char *name, const json_t *j,
                                         struct dr_err *err);

/* --- hash.c ----------------------------------------------------------------------------------- */
/* The hash of a hashed index over this value; NULL: the field is missing. */
int64_t mongodb_hash(const bson_iter_t *it);

/* --- coll.c ----------------------------------------------------------------------------------- */
void mongodb_coll_fini(struct mongodb_coll *c);
/* {locale: "simple"}: of sharded collections, whose shard key index has no other order. */
void mongodb_append_collation(const struct mongodb_coll *c, bson_t *to);

/* --- mask_values.c ---------------------------------------------------------------------------- */
/* Set the first four fields, and zero the rest. */
struct mongodb_masker {
    struct dr_masks masks;
    const struct dr_mask_keys *keys;
    bool has_same_key;
    /* NULL, or {"only": {"array": PATH, "any": [{FIELD: {"$in": [VALUE]}}]}}: only the elements
     * that have all fields of one entry are masked. The field "" is the element itself. */
    bson_t *elements;
    struct dr_str path, text, token;
};

void mongodb_masker_fini(struct mongodb_masker *m);

/* What has become of the values that the masks replace in an archived document. */
struct mongodb_mask_state {
    uint32_t masked;
    const char *overwritten; /* the first field that has neither its mask nor its value, or NULL */
    bool is_same_document;   /* it is not a new one under the same _id */
};

/* Appends {path: mask} to `set`, for each value of the item that is replaced. */
void mongodb_mask_changes(struct mongodb_masker *m, const struct dr_item *item, bson_t *set);
/* Appends {path: archived value} to `set`, for each value that is masked in `now`. */
struct mongodb_mask_state mongodb_mask_compare(struct mongodb_masker *m, const struct dr_item *item,
                                               const bson_t *now, bson_t *set);
/* Appends the item's fields as they will be once it is masked. */
void mongodb_mask_copy(struct mongodb_masker *m, const struct dr_item *item, bson_t *out);
/* The query for documents that have a value to replace. NULL if a text is not UTF-8. */
json_t *mongodb_mask_query(const struct dr_masks *masks, const json_t *elements);
