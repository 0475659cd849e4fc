/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the open documents of a restore. Runs on the handle's thread.
 *
 * They were archived in the order of an index, so one scan from their first key to their last
 * usually finds them all, at less cost than a lookup by _id. The scan only proves that a
 * document is there unchanged. What it does not find is still looked up. */
#include <string.h>

#include "adapters/mongodb/documents/number.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/restore/restore_private.h"
#include "adapters/mongodb/walk/walk.h"
#include "base/set.h"

constexpr int SPAN_ITEMS_MIN = 20;
/* a scan reads at most so many documents for each one that it looks for */
constexpr int SPAN_SLACK = 2;

struct span {
    bson_iter_t first, last;
    /* Lists of the open documents, by the hash of _id. A link is a position plus 1, or 0. */
    struct dr_set *latest;
    uint32_t earlier[MONGODB_RESTORE_ITEMS];
    uint32_t read, found;
};

/* False unless all documents have values of one plainly ordered type in `field`. */
static bool find_ends(const struct mongodb_restorer *r, const char *field, struct span *p)
{
    bson_iter_t it;
    for (uint32_t k = 0; k < r->count; k++) {
        if (!bson_iter_init_from_data(&it, r->item[k].key, r->item[k].key_len) ||
            !bson_iter_find(&it, field) || !mongodb_has_plain_order(&it)) {
            return false;
        }
        if (k == 0 || mongodb_compare(&it, &p->last) > 0) {
            p->last = it;
        }
        if (k == 0 || mongodb_compare(&it, &p->first) < 0) {
            p->first = it;
        }
    }
    return mongodb_canonical(bson_iter_type(&p->first)) ==
           mongodb_canonical(bson_iter_type(&p->last));
}

static void index_documents(const struct mongodb_restorer *r, struct span *p)
{
    bson_t doc;
    for (uint32_t k = 0; k < r->count; k++) {
        mongodb_restorer_document(r, k, &doc);
        uint64_t *latest =
            dr_set_put(p->latest, &(uint64_t){mongodb_id_hash(&doc)}, sizeof *latest);
        p->earlier[k] = (uint32_t)*latest;
        *latest = k + 1;
    }
}

static void note_document(struct mongodb_restorer *r, struct span *p, const bson_t *doc)
{
    p->read++;
    const uint64_t hash = mongodb_id_hash(doc);
    for (uint64_t at = dr_set_get(p->latest, &hash, sizeof hash); at != 0;
         at = p->earlier[at - 1]) {
        const uint64_t k = at - 1;
        if (r->seen[k] != MONGODB_SEEN_SAME && r->item[k].value_len == doc->len &&
            memcmp(r->item[k].value, bson_get_data(doc), doc->len) == 0) {
            r->seen[k] = MONGODB_SEEN_SAME;
            p->found++;
        }
    }
}

static enum dr_code scan(struct mongodb_restorer *r, const char *field, struct span *p,
                         struct dr_err *err)
{
    const struct mongodb_coll *c = &r->s->coll;
    const bson_t *doc = nullptr;
    int64_t limit = (int64_t)r->count * SPAN_SLACK;
    DR_AUTO(bson)
    bson_t *filter =
        BCON_NEW(field, "{", "$gte", BCON_ITER(&p->first), "$lte", BCON_ITER(&p->last), "}");
    DR_AUTO(bson)
    bson_t *opts = BCON_NEW("limit", BCON_INT64(limit), "batchSize", BCON_INT64(limit),
                            "readConcern", "{", "level", "local", "}");
    mongodb_append_collation(c, opts);
    mongoc_cursor_t *cursor = mongodb_find(r->s->client, c->database, c->name, filter, opts);
    while (mongoc_cursor_next(cursor, &doc)) {
        note_document(r, p, doc);
    }
    if (p->read == limit && p->found < r->count) { /* they lie scattered among other documents */
        r->s->scattered_epoch = c->epoch;
    }
    return mongodb_cursor_end(r->s, cursor, DR_OK, c->ns, err);
}

static enum dr_code scan_span(struct mongodb_restorer *r, struct dr_err *err)
{
    const struct mongodb_coll *c = &r->s->coll;
    const char *field = c->kind == MONGODB_SHARDED ? c->key[0] : "_id";
    if (r->count < SPAN_ITEMS_MIN || c->sharding == DR_SHARDED_HASHED ||
        r->s->scattered_epoch == c->epoch) {
        return DR_OK;
    }
    DR_AUTO(set) struct dr_set latest = {};
    struct span p = {.latest = &latest}; /* the heap would not align its iterators */
    if (!find_ends(r, field, &p)) {
        return DR_OK;
    }
    index_documents(r, &p);
    return scan(r, field, &p, err);
}

static enum dr_code look_up_rest(struct mongodb_restorer *r, struct dr_err *err)
{
    uint8_t seen[MONGODB_RESTORE_ITEMS];
    struct dr_batch rest = {.item = dr_calloc(r->count, sizeof *rest.item)};
    for (uint32_t k = 0; k < r->count; k++) {
        if (r->seen[k] != MONGODB_SEEN_SAME) {
            rest.item[rest.count++] = r->item[k];
        }
    }
    enum dr_code rc =
        rest.count == 0 ? DR_OK : mongodb_look(r->s, &rest, 0, rest.count, nullptr, seen, err);
    for (uint32_t k = 0, n = 0; rc == DR_OK && k < r->count && n < rest.count; k++) {
        if (r->seen[k] != MONGODB_SEEN_SAME) {
            r->seen[k] = seen[n++];
        }
    }
    dr_free(rest.item);
    return rc;
}

enum dr_code mongodb_restorer_look(struct mongodb_restorer *r, struct dr_err *err)
{
    if (r->count == 0) {
        return DR_OK;
    }
    memset(r->seen, MONGODB_SEEN_NOTHING, r->count);
    DR_TRY(scan_span(r, err));
    return look_up_rest(r, err);
}
