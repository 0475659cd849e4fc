/* SPDX-License-Identifier: Apache-2.0 */
/* Orphans: copies that a shard keeps of chunks that it gave away. A router hides them, so they are
 * counted on the shard itself. Only the server deletes them, because only it knows what it owns. */
#include <netdb.h>

#include <inttypes.h>
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"

constexpr int64_t CLEANUP_MS = 2000;
constexpr int RANGES_MAX = 1000 * 1000;
constexpr int TIME_EXPIRED = 50;

struct counter {
    struct mongodb_store *s;
    struct mongodb_shard *shard;
    bson_t *from, *upto; /* adjacent chunks of other shards that are not counted yet, or NULL */
    uint64_t orphans;
};

static enum dr_code count_gap(struct counter *n, struct dr_err *err)
{
    const struct mongodb_coll *c = &n->s->coll;
    bson_t reply;
    double documents = 0;
    if (n->from == nullptr || n->upto == nullptr) {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("dataSize", BCON_UTF8(c->ns), "keyPattern",
                               BCON_DOCUMENT(c->pattern), "min", BCON_DOCUMENT(n->from), "max",
                               BCON_DOCUMENT(n->upto), "estimate", BCON_BOOL(true));
    enum dr_code rc = mongodb_run_on_shard(n->s, n->shard, c->database, command, &reply, err);
    if (rc == DR_OK && mongodb_number(&reply, "numObjects", &documents) && documents > 0) {
        n->orphans += (uint64_t)documents;
    }
    bson_destroy(&reply);
    mongodb_clear_doc(&n->from);
    return rc == DR_NOT_FOUND ? DR_OK : rc; /* the shard has never had the collection */
}

static enum dr_code take_chunk(void *arg, const bson_t *chunk, struct dr_err *err)
{
    struct counter *n = arg;
    if (strcmp(mongodb_text(chunk, "shard"), n->shard->name) == 0) {
        return count_gap(n, err);
    }
    if (n->from == nullptr) {
        n->from = mongodb_copy_part(chunk, "min");
    }
    mongodb_clear_doc(&n->upto);
    n->upto = mongodb_copy_part(chunk, "max");
    return DR_OK;
}

static enum dr_code count_gaps(struct mongodb_store *s, struct counter *n, struct dr_err *err)
{
    static const struct dr_bound open = {};
    DR_TRY(mongodb_chunks(s, &open, &open, take_chunk, n, err));
    return count_gap(n, err);
}

static enum dr_code count_on(struct mongodb_store *s, struct mongodb_shard *shard,
                             uint64_t *count_out, struct dr_err *err)
{
    struct counter n = {.s = s, .shard = shard};
    enum dr_code rc = count_gaps(s, &n, err);
    mongodb_clear_doc(&n.from);
    mongodb_clear_doc(&n.upto);
    *count_out = n.orphans;
    return rc;
}

enum dr_code mongodb_count_orphans(struct mongodb_store *s, uint64_t *count_out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    *count_out = 0;
    for (uint32_t i = 0; rc == DR_OK && i < s->shard_count; i++) {
        uint64_t count = 0;
        if (s->shard[i].why_unreadable[0] != '\0') {
            return dr_fail(err, DR_UNREACHABLE, "shard %s cannot be asked directly",
                           s->shard[i].name);
        }
        rc = count_on(s, &s->shard[i], &count, err);
        *count_out += count;
    }
    return rc;
}

/* Up to 4.2 each call deletes one range and says where to go on; later, one call waits for all. */
static enum dr_code run_cleanup(struct mongodb_store *s, struct mongodb_shard *shard,
                                uint64_t orphans, struct dr_err *err)
{
    bson_t *from = nullptr;
    enum dr_code rc = DR_OK;
    uint32_t ranges = 0;
    do {
        DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
        DR_AUTO(bson)
        bson_t *command =
            BCON_NEW("cleanupOrphaned", BCON_UTF8(s->coll.ns), "maxTimeMS", BCON_INT32(CLEANUP_MS));
        if (from != nullptr) {
            BSON_APPEND_DOCUMENT(command, "startingFromKey", from);
        }
        rc = mongodb_run_on_shard(s, shard, "admin", command, &reply, err);
        if (mongodb_reply_code(&reply) == TIME_EXPIRED ||
            strstr(mongodb_text(&reply, "errmsg"), "exceeded time limit") != nullptr) {
            rc = dr_fail(err, DR_BRAKED, "%s: shard %s has yet to delete %" PRIu64 " orphans%s",
                         s->coll.ns, shard->name, orphans,
                         mongodb_dialect(s)->cleanup_deletes
                             ? ""
                             : "; it starts orphanCleanupDelaySecs (15 minutes) after a move");
        }
        mongodb_clear_doc(&from);
        from = mongodb_copy_part(&reply, "stoppedAtKey");
    } while (rc == DR_OK && from != nullptr && ++ranges < RANGES_MAX);
    mongodb_clear_doc(&from);
    return rc;
}

static enum dr_code clean_shard(struct mongodb_store *s, struct mongodb_shard *shard,
                                struct dr_err *err)
{
    uint64_t orphans = 0;
    DR_TRY(count_on(s, shard, &orphans, err));
    if (orphans == 0) {
        return DR_OK;
    }
    DR_TRY(run_cleanup(s, shard, orphans, err));
    DR_TRY(count_on(s, shard, &orphans, err));
    if (orphans > 0) { /* retried a few times: a chunk may be arriving */
        return dr_fail(err, DR_IO,
                       "%s: shard %s keeps %" PRIu64
                       " orphans that cleanupOrphaned does not remove; "
                       "dropping the collection does",
                       s->coll.ns, shard->name, orphans);
    }
    return DR_OK;
}

enum dr_code mongodb_remove_orphans(struct mongodb_store *s, const char *ns, struct dr_err *err)
{
    DR_TRY(mongodb_coll_use(s, ns, err));
    if (s->coll.kind != MONGODB_SHARDED) {
        return DR_OK;
    }
    DR_TRY(mongodb_learn_shards(s, err));
    for (uint32_t i = 0; i < s->shard_count; i++) {
        DR_TRY(clean_shard(s, &s->shard[i], err));
    }
    return DR_OK;
}
