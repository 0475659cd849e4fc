/* SPDX-License-Identifier: Apache-2.0 */
/* What a Qdrant server says about one collection. Every call blocks. */
#pragma once

#include "adapters/qdrant/client.h"
#include "store/store.h"

/* Qdrant has no databases, so this stands before the names of its collections. */
#define DR_QDRANT_DATABASE "qdrant"

struct dr_qdrant_collection {
    json_t *info;    /* the result of GET /collections/NAME */
    json_t *cluster; /* the result of GET /collections/NAME/cluster */
    /* Its shard keys in the order of their shards. Each is a string that holds the key's JSON text,
     * such as "\"eu\"" or "7". Empty with automatic sharding. */
    json_t *keys;
    const json_t *params; /* config.params of `info` */
    const json_t *strict; /* the settings of strict mode; NULL if that is off */
    bool is_custom;       /* custom sharding */
    uint64_t
        batch_points; /* the most that strict mode allows in a read, a write or a list of ids */
};

/* `name` may be an alias. DR_NOT_FOUND if there is no such collection. Release *out in any case. */
DR_MUST enum dr_code dr_qdrant_describe(struct dr_qdrant *q, const char *name,
                                        struct dr_qdrant_collection *out, struct dr_err *err);
void dr_qdrant_collection_fini(struct dr_qdrant_collection *c);
#define dr_auto_qdrant_collection dr_qdrant_collection_fini

bool dr_qdrant_has_key(const struct dr_qdrant_collection *c, struct dr_json_span key);
/* The collection that the alias `name` stands for, or else `name` itself. Free with dr_free. */
DR_MUST enum dr_code dr_qdrant_resolve(struct dr_qdrant *q, const char *name, char **out,
                                       struct dr_err *err);
struct dr_qdrant_walk {
    const char *collection;
    struct dr_json_span filter, key; /* either may be absent */
    uint64_t page_points;
    bool with_payload, with_vector;
    bool (*visit)(void *arg, struct dr_json_span point); /* false ends the walk */
    void *arg;
};
DR_MUST enum dr_code dr_qdrant_walk(struct dr_qdrant *q, const struct dr_qdrant_walk *w,
                                    struct dr_err *err);
/* An exact count, by reading the ids where strict mode forbids another. The filter and the shard
 * key are JSON texts, and either may be absent. */
DR_MUST enum dr_code dr_qdrant_count(struct dr_qdrant *q, const char *name,
                                     struct dr_json_span filter, struct dr_json_span key,
                                     uint64_t *count_out, struct dr_err *err);
/* Whether to wait before the next batch. Pure. */
struct dr_health dr_qdrant_health(const struct dr_qdrant_collection *c);

/* Appends ,"name":value to an open JSON object, unless the value is absent. */
void dr_qdrant_add_member(struct dr_str *out, const char *name, struct dr_json_span value);
/* Sends `body`, and releases it.  `out` may be NULL. */
DR_MUST enum dr_code dr_qdrant_send_built(struct dr_qdrant *q, struct dr_qdrant_call call,
                                          struct dr_str *body, struct dr_qdrant_answer *out,
                                          struct dr_err *err);
