/* SPDX-License-Identifier: Apache-2.0 */
/* Reads archived BSON documents without a server. The code is in the MongoDB adapter, which has the
 * library. Documents may be malformed. Pure; one thread per filter. */
#pragma once

#include "base/json.h"
#include "base/mem.h"
#include "base/str.h"

struct dr_document_filter;

/* Takes canonical keys. `add` copies one, and returns false on a failure. */
struct dr_document_keys {
    bool (*add)(void *arg, const void *key, size_t bytes);
    void *arg;
};

struct dr_document_ops {
    /* Append compact canonical Extended JSON of a document, or of its _id (null if it has none).
     * What JSON cannot hold, such as text that is not UTF-8, makes it {"$bson": "hex"} of the
     * whole. False if the document is malformed. */
    bool (*add_json)(const void *document, size_t bytes, struct dr_str *out);
    bool (*add_id_json)(const void *document, size_t bytes, struct dr_str *out);

    /* Appends the canonical key of a document's _id; see archive/rows/README.md. False
     * likewise. */
    bool (*add_key)(const void *document, size_t bytes, struct dr_str *out);
    /* The same for the _id of the file that a chunk belongs to. */
    bool (*add_owner_key)(const void *document, size_t bytes, struct dr_str *out);
    /* How many chunks a file has, by its length. */
    double (*count_attached)(const void *document, size_t bytes);
    /* Gives the canonical key of each _id that a typed text may mean. */
    enum dr_code (*parse_key)(const char *text, const struct dr_document_keys *keys,
                              struct dr_err *err);

    /* Reads a neutral filter with dotted paths and Extended JSON. Borrows `json`. If the filter
     * matches only certain values of _id, it gives their keys to `ids`. */
    enum dr_code (*filter_create)(const json_t *json, const struct dr_document_keys *ids,
                                  struct dr_document_filter **out, struct dr_err *err);
    void (*filter_destroy)(struct dr_document_filter *f); /* accepts NULL */
    bool (*filter_match)(struct dr_document_filter *f, const void *document, size_t bytes);
    /* DR_INPUT if none of the documents so far had a field, or had it in the type of its value. */
    enum dr_code (*filter_check)(const struct dr_document_filter *f, struct dr_err *err);

    /* Appends a copy of a well-formed document with null at `paths`, such as ["to.0.id"]. */
    void (*add_cleared)(const void *document, size_t bytes, const json_t *paths,
                        struct dr_str *out);
};

/* The spec of a range that takes all files of a collection, each with its chunks. */
#define DR_DOCUMENT_WITH_ATTACHED "{\"chunks\":true}"

/* The collection that would have the chunks of the files in `name`, in the arena; or NULL. */
const char *dr_document_attached_name(const char *name, struct dr_arena *a);
/* Whether a batch's schema, which may be NULL, describes such a collection. */
bool dr_document_is_attached(const char *schema);

/* NULL, with DR_UNSUPPORTED in `err` (may be NULL), if the adapter is not built or installed. */
const struct dr_document_ops *dr_document_ops(struct dr_err *err);

/* Names the adapter's function for that. Call it before any thread starts. */
void dr_document_register(const struct dr_document_ops *(*find)(struct dr_err *err));
