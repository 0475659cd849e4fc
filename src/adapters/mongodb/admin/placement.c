/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a range one chunk on a given shard, for the undo of a drop. The command has the form of
 * moveRange (6.0), and is carried out with split, moveChunk and mergeChunks, which all versions
 * have. It looks before each change, so it is safe to repeat. */
#include <netdb.h>

#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"

struct placement {
    struct mongodb_store *s;
    const char *shard;
    bson_t *min, *max;
    uint64_t pieces;
};

/* Takes `command` over. */
static enum dr_code change(struct mongodb_store *s, bson_t *command, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    enum dr_code rc =
        mongodb_run(s, "admin", command, true, false, &reply, "put a chunk back", err);
    bson_destroy(command);
    return rc;
}

static enum dr_code split_at(struct mongodb_store *s, const bson_t *key, struct dr_err *err)
{
    return change(s, BCON_NEW("split", BCON_UTF8(s->coll.ns), "middle", BCON_DOCUMENT(key)), err);
}

/* Cuts off what the chunk has outside the range, and moves the rest. */
static enum dr_code place_piece(void *arg, const bson_t *chunk, struct dr_err *err)
{
    struct placement *p = arg;
    bson_t min, max;
    const bson_t *from = &min, *upto = &max;
    if (!mongodb_document(chunk, "min", &min) || !mongodb_document(chunk, "max", &max)) {
        return dr_fail(err, DR_CORRUPT, "mongodb: %s: a chunk has no bounds", p->s->coll.ns);
    }
    p->pieces++;
    if (mongodb_key_compare(from, p->min) < 0) {
        from = p->min;
        DR_TRY(split_at(p->s, from, err));
    }
    if (mongodb_key_compare(upto, p->max) > 0) {
        upto = p->max;
        DR_TRY(split_at(p->s, upto, err));
    }
    if (strcmp(mongodb_text(chunk, "shard"), p->shard) == 0) {
        return DR_OK;
    }
    return change(p->s,
                  BCON_NEW("moveChunk", BCON_UTF8(p->s->coll.ns), "bounds", "[",
                           BCON_DOCUMENT(from), BCON_DOCUMENT(upto), "]", "to", BCON_UTF8(p->shard),
                           "_waitForDelete", BCON_BOOL(true)),
                  err);
}

static enum dr_code location(struct placement *p, struct dr_err *err)
{
    struct mongodb_store *s = p->s;
    struct dr_bound from, upto;
    dr_arena_reset(s->scratch);
    DR_TRY(mongodb_bound_from(p->min, &s->coll, s->scratch, &from, err));
    DR_TRY(mongodb_bound_from(p->max, &s->coll, s->scratch, &upto, err));
    DR_TRY(mongodb_chunks(s, &from, &upto, place_piece, p, err));
    if (p->pieces < 2) {
        return DR_OK;
    }
    /* A new hashed collection starts with bounds that the old one may not have had. */
    return change(s,
                  BCON_NEW("mergeChunks", BCON_UTF8(s->coll.ns), "bounds", "[",
                           BCON_DOCUMENT(p->min), BCON_DOCUMENT(p->max), "]"),
                  err);
}

bool mongodb_is_bound_of(const struct mongodb_coll *c, const bson_t *command)
{
    bson_iter_t it;
    bool is_same = c->kind == MONGODB_SHARDED && mongodb_list(command, "min", &it);
    for (uint32_t i = 0; is_same && i < c->key_count; i++) {
        is_same = bson_iter_next(&it) && strcmp(bson_iter_key(&it), c->key[i]) == 0;
    }
    return is_same && !bson_iter_next(&it);
}

enum dr_code mongodb_place_range(struct mongodb_store *s, const bson_t *command, struct dr_err *err)
{
    struct placement p = {.s = s, .shard = mongodb_text(command, "toShard")};
    DR_TRY(mongodb_learn_shards(s, err));
    if (mongodb_shard_find(s, p.shard) == nullptr) {
        return DR_OK; /* the range of a removed shard stays where it is */
    }
    p.min = mongodb_copy_part(command, "min");
    p.max = mongodb_copy_part(command, "max");
    enum dr_code rc = p.min != nullptr && p.max != nullptr
                          ? location(&p, err)
                          : dr_fail(err, DR_INPUT, "mongodb: moveRange needs min and max");
    mongodb_clear_doc(&p.min);
    mongodb_clear_doc(&p.max);
    return rc;
}
