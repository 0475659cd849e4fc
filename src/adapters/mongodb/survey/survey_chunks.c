/* SPDX-License-Identifier: Apache-2.0 */
/* Lists a collection's chunks and their sizes. A chunk of unknown size is still listed. */
#include <netdb.h>

#include <inttypes.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "base/array.h"
#include "data/warning.h"

constexpr int CHUNKS_MAX = 10 * 1000 * 1000;
constexpr size_t REASON_BYTES = 256;
constexpr int KEYS_MAX = 250000;      /* that one dataSize reads */
constexpr int ALL_KEYS_MAX = 2000000; /* after these, no further chunk is measured */

struct table {
    struct mongodb_store *s;
    const struct mongodb_chunk_request *request;
    struct dr_arena *a;
    struct dr_chunk *chunk;
    uint64_t count;
    size_t room;
    bool are_sizes_denied; /* asking again for each chunk would not help */
    uint64_t unknown;
    uint64_t keys;             /* read so far */
    char reason[REASON_BYTES]; /* of the first size that is unknown */
    uint64_t jumbo;
    const char *node; /* the previous chunk's shard, to share the string */
};

static enum dr_code grow(struct table *t, struct dr_err *err)
{
    if (t->count < t->room) {
        return DR_OK;
    }
    if (t->count >= CHUNKS_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "mongodb: %s has more than %d chunks", t->s->coll.ns,
                       CHUNKS_MAX);
    }
    DR_ARRAY_GROW(t->chunk, t->count, t->room);
    return DR_OK;
}

static const char *node_name(struct table *t, const char *shard)
{
    if (t->node == nullptr || strcmp(t->node, shard) != 0) {
        t->node = dr_arena_strdup(t->a, shard);
    }
    return t->node;
}

static enum dr_code take_chunk(void *arg, const bson_t *doc, struct dr_err *err)
{
    struct table *t = arg;
    const struct mongodb_coll *c = &t->s->coll;
    bson_t min;
    bson_t max;
    if (t->request->is_pruned &&
        !mongodb_chunk_can_match(c, t->request->query, t->request->has_collation, doc)) {
        return DR_OK;
    }
    DR_TRY(grow(t, err));
    struct dr_chunk *to = &t->chunk[t->count];
    *to = (struct dr_chunk){.node = node_name(t, mongodb_text(doc, "shard"))};
    if (to->node[0] == '\0' || !mongodb_document(doc, "min", &min) ||
        !mongodb_document(doc, "max", &max)) {
        return dr_fail(err, DR_CORRUPT, "mongodb: %s: a chunk without shard or bounds", c->ns);
    }
    DR_TRY(mongodb_bound_from(&min, c, t->a, &to->from, err));
    DR_TRY(mongodb_bound_from(&max, c, t->a, &to->upto, err));
    t->jumbo += mongodb_is_true(doc, "jumbo") ? 1 : 0;
    t->count++;
    return DR_OK;
}

static enum dr_code fail_large(struct dr_err *err)
{
    return dr_fail(err, DR_BUSY, "measuring them would take long; ‹chunk_sizes›: true does it");
}

/* Documents are counted on the chunk's shard, bytes from their average size: a full read of every
 * document would load the shards. */
static enum dr_code ask_size(struct table *t, struct dr_chunk *chunk, struct dr_err *err)
{
    const struct mongodb_coll *c = &t->s->coll;
    DR_AUTO(document) bson_t command = BSON_INITIALIZER;
    bson_t bound;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double rows = 0;
    double bytes = 0;
    if (!t->request->is_patient && t->keys >= ALL_KEYS_MAX) {
        return fail_large(err);
    }
    BSON_APPEND_UTF8(&command, "dataSize", c->ns);
    BSON_APPEND_DOCUMENT(&command, "keyPattern", c->pattern);
    BSON_APPEND_DOCUMENT_BEGIN(&command, "min", &bound);
    bool is_ok = mongodb_bound_to(&chunk->from, c, &bound);
    bson_append_document_end(&command, &bound);
    BSON_APPEND_DOCUMENT_BEGIN(&command, "max", &bound);
    is_ok = mongodb_bound_to(&chunk->upto, c, &bound) && is_ok;
    bson_append_document_end(&command, &bound);
    BSON_APPEND_BOOL(&command, "estimate", true);
    if (!t->request->is_patient) {
        BSON_APPEND_INT64(&command, "maxObjects", KEYS_MAX);
    }
    if (!is_ok) {
        return dr_fail(err, DR_CORRUPT, "mongodb: %s: a chunk's bound cannot be read", c->ns);
    }
    DR_TRY(mongodb_run(t->s, c->database, &command, false, false, &reply, "dataSize", err));
    const bool has_rows = mongodb_number(&reply, "numObjects", &rows) && rows >= 0;
    if (!has_rows) {
        return dr_fail(err, DR_CORRUPT, "dataSize answers without numObjects");
    }
    t->keys += (uint64_t)rows;
    if (!t->request->is_patient && rows >= KEYS_MAX) {
        return fail_large(err);
    }
    chunk->rows = (uint64_t)rows;
    chunk->is_rows_known = true;
    chunk->bytes = mongodb_number(&reply, "size", &bytes) && bytes > 0 ? (uint64_t)bytes : 0;
    return DR_OK;
}

static enum dr_code ask_sizes(struct table *t, struct dr_err *err)
{
    for (uint64_t i = 0; i < t->count; i++) {
        struct dr_err own = {};
        enum dr_code rc = t->are_sizes_denied ? DR_DENIED : ask_size(t, &t->chunk[i], &own);
        if (rc == DR_NOMEM) {
            return dr_fail_nomem(err);
        }
        if (rc != DR_OK) {
            t->are_sizes_denied = t->are_sizes_denied || rc == DR_DENIED || rc == DR_UNSUPPORTED;
            if (t->unknown == 0) {
                dr_copy_text(t->reason, sizeof t->reason, own.msg);
            }
            t->unknown++;
        }
    }
    return DR_OK;
}

static void warn(const struct table *t, struct dr_warnings *warnings)
{
    if (t->unknown > 0) {
        dr_warn(warnings, DR_WARN_ESTIMATED,
                "sizes of %" PRIu64 " of %" PRIu64
                " chunks are unknown, but they are deleted too (%s)",
                t->unknown, t->count, t->reason);
    }
    if (t->jumbo > 0) {
        dr_warn(warnings, DR_WARN_REMARK,
                "%" PRIu64 " jumbo chunks: they stay flagged after they are emptied", t->jumbo);
    }
}

static enum dr_code read_chunks(struct table *t, struct dr_collection *to,
                                struct dr_warnings *warnings, struct dr_err *err)
{
    static const struct dr_bound open = {};
    DR_TRY(mongodb_chunks(t->s, &open, &open, take_chunk, t, err));
    if (t->request->wants_sizes) {
        DR_TRY(ask_sizes(t, err));
    }
    if (t->count > 0) {
        to->chunk = dr_arena_memdup(t->a, t->chunk, t->count * sizeof *t->chunk);
        to->chunk_count = t->count;
    }
    warn(t, warnings);
    return DR_OK;
}

enum dr_code mongodb_survey_chunks(struct mongodb_store *s,
                                   const struct mongodb_chunk_request *request, struct dr_arena *a,
                                   struct dr_collection *to, struct dr_warnings *warnings,
                                   struct dr_err *err)
{
    struct table t = {.s = s, .request = request, .a = a};
    enum dr_code rc = read_chunks(&t, to, warnings, err);
    dr_free(t.chunk);
    return rc;
}
