/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes a batch as a span of keys, without reading its documents. Runs on a worker's thread.
 *
 * This is only for jobs without an archive or a filter, where every document of the range is meant.
 * The index tells where the span ends. Both ends are keys of one type inside the range, so a
 * comparison of values selects exactly that part of the index. A document that is inserted into
 * the span at that moment is deleted with it, which is why the budget must allow a few more. */
#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/documents/number.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/walk/walk.h"
#include "base/words.h"

constexpr int TAIL_KEYS = 100; /* how far back a span may end, to avoid ending among equal keys */

struct span {
    bson_iter_t first; /* points into the batch */
    struct mongodb_store *s;
    const struct dr_range *range;
    const char *field;
    bson_t *pattern;
    bson_t *upto; /* the first key after the span; NULL if there is no span */
    uint64_t count;
};

/* A walk that has fallen back to reading documents stays with its open cursor. */
static bool is_worth_trying(const struct mongodb_store *s, const struct dr_range *r,
                            const struct dr_take *take)
{
    const struct dr_budget *b = take->budget;
    bool has_one_key =
        r->access == DR_BY_SCAN || (r->access == DR_BY_SHARD_RANGE && r->key_count == 1);
    return has_one_key && !b->with_values && b->may_exceed && b->items_max > TAIL_KEYS &&
           !mongodb_live_is_at(s, take->from);
}

/* Reads the span's first document into the batch. Sets p->pattern if a span can start there. */
static enum dr_code find_start(struct span *p, struct dr_take *take, struct dr_err *err)
{
    const struct mongodb_coll *c = &p->s->coll;
    const struct dr_batch *batch = take->batch;
    bool is_sharded = p->range->access == DR_BY_SHARD_RANGE;
    struct dr_budget one = *take->budget;
    uint32_t shards = 0;
    one.items_max = 1;
    enum dr_code rc = mongodb_scan(p->s, p->range, &one, take->from, take->batch, err);
    mongodb_live_close(p->s);
    DR_TRY(rc);
    if (batch->count == 0 || c->epoch != p->range->epoch ||
        c->kind != (is_sharded ? MONGODB_SHARDED : MONGODB_PLAIN)) {
        return DR_OK;
    }
    p->field = is_sharded ? p->range->key[0] : "_id";
    DR_TRY(mongodb_shards_of_range(p->s, p->range, &shards, err));
    if (shards == 1 &&
        bson_iter_init_from_data(&p->first, batch->item[0].key, batch->item[0].key_len) &&
        bson_iter_find(&p->first, p->field) && mongodb_has_plain_order(&p->first)) {
        p->pattern = BCON_NEW(p->field, BCON_INT32(1));
    }
    return DR_OK;
}

/* From the first key up to `upto`. $gte stays within its type, so a later type needs no bound. */
static bson_t *make_query(const struct span *p, const bson_t *upto)
{
    bson_iter_t first = p->first, end;
    if (bson_iter_init(&end, upto) && bson_iter_next(&end) &&
        mongodb_canonical(bson_iter_type(&end)) == mongodb_canonical(bson_iter_type(&first))) {
        return BCON_NEW(p->field, "{", "$gte", BCON_ITER(&first), "$lt", BCON_ITER(&end), "}");
    }
    return BCON_NEW(p->field, "{", "$gte", BCON_ITER(&first), "}");
}

/* Asks the index alone for the keys that follow the first `skip`. */
static bson_t *make_find(const struct span *p, const bson_t *query, uint64_t skip)
{
    DR_AUTO(bson) bson_t *fields = bson_copy(p->pattern);
    if (!dr_starts_with(p->field, "_id")) {
        BSON_APPEND_INT32(fields, "_id", 0);
    }
    bson_t *command = BCON_NEW("find", BCON_UTF8(p->s->coll.name), "filter", BCON_DOCUMENT(query),
                               "projection", BCON_DOCUMENT(fields), "sort",
                               BCON_DOCUMENT(p->pattern), "skip", BCON_INT64((int64_t)skip),
                               "limit", BCON_INT32(TAIL_KEYS), "singleBatch", BCON_BOOL(true));
    mongodb_append_key_hint(p->s, command);
    mongodb_append_collation(&p->s->coll, command);
    return command;
}

/* Ends the span at the last key of the reply that differs from the one before it. */
static void choose_end(struct span *p, const bson_t *reply, uint64_t skip)
{
    bson_iter_t it, key, previous;
    bson_t doc;
    bool has_list = mongodb_list(reply, "cursor.firstBatch", &it);
    for (uint64_t n = skip;
         has_list && mongodb_next_document(&it, &doc) && mongodb_find_path(&doc, p->field, &key);
         n++) {
        if (n > skip && mongodb_compare(&previous, &key) != 0 &&
            mongodb_canonical(bson_iter_type(&key)) ==
                mongodb_canonical(bson_iter_type(&p->first))) {
            bson_destroy(p->upto);
            p->upto = BCON_NEW(p->field, BCON_ITER(&key));
            p->count = n;
        }
        previous = key;
    }
}

static enum dr_code find_end(struct span *p, uint64_t items_max, struct dr_err *err)
{
    const struct mongodb_coll *c = &p->s->coll;
    DR_AUTO(document) bson_t bound = BSON_INITIALIZER;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    uint64_t skip = items_max - TAIL_KEYS + 1;
    if (c->kind == MONGODB_SHARDED && p->range->upto.parts > 0 &&
        !mongodb_bound_to(&p->range->upto, c, &bound)) {
        return dr_fail(err, DR_INPUT, "%s: the range's upper bound is not valid", c->ns);
    }
    DR_AUTO(bson) bson_t *query = make_query(p, &bound);
    DR_AUTO(bson) bson_t *command = make_find(p, query, skip);
    DR_TRY(mongodb_run(p->s, c->database, command, false, false, &reply, c->ns, err));
    choose_end(p, &reply, skip);
    return DR_OK;
}

/* After a failed delete: how many of the span's documents are gone; 0 if that cannot be told. */
static uint64_t count_gone(const struct span *p, const bson_t *query)
{
    const struct mongodb_coll *c = &p->s->coll;
    struct dr_err ignored;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double left = 0;
    bson_t *command = BCON_NEW("count", BCON_UTF8(c->name), "query", BCON_DOCUMENT(query));
    mongodb_append_collation(c, command);
    bool is_counted =
        mongodb_run(p->s, c->database, command, false, false, &reply, "count", &ignored) == DR_OK &&
        mongodb_number(&reply, "n", &left);
    bson_destroy(command);
    return is_counted && left < (double)p->count ? p->count - (uint64_t)left : 0;
}

static enum dr_code delete_span(const struct span *p, struct dr_take *take, struct dr_err *err)
{
    const struct mongodb_coll *c = &p->s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double erased = 0;
    DR_AUTO(bson) bson_t *query = make_query(p, p->upto);
    DR_AUTO(bson) bson_t *statement = BCON_NEW("q", BCON_DOCUMENT(query), "limit", BCON_INT32(0));
    if (mongodb_dialect(p->s)->has_delete_hint) {
        mongodb_append_key_hint(p->s, statement);
    }
    mongodb_append_collation(c, statement);
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("delete", BCON_UTF8(c->name), "deletes", "[", BCON_DOCUMENT(statement), "]");
    mongodb_append_write_concern(p->s, command);
    enum dr_code rc = mongodb_run(p->s, c->database, command, true, false, &reply, "delete", err);
    if (rc == DR_OK) {
        take->count = mongodb_number(&reply, "n", &erased) && erased > 0 ? (uint64_t)erased : 0;
    } else {
        mongodb_doubt_writes();
        if (rc == DR_UNKNOWN && take->await_outcome != nullptr) {
            take->await_outcome(take->arg);
        }
        take->count = count_gone(p, query);
        rc = mongodb_fail_partly(rc, take->count, err);
    }
    return rc;
}

static enum dr_code take_span(struct span *p, struct dr_take *take, struct dr_err *err)
{
    DR_TRY(find_start(p, take, err));
    if (p->pattern == nullptr) {
        return DR_OK;
    }
    DR_TRY(find_end(p, take->budget->items_max, err));
    if (p->upto == nullptr) {
        return DR_OK;
    }
    take->batch->looked = take->budget->items_max;
    mongodb_position_encode(&(struct mongodb_position){.kind = MONGODB_AT_KEY, .key = p->upto},
                            &take->batch->after);
    DR_TRY(take->before_commit(take->arg, err));
    return delete_span(p, take, err);
}

enum dr_code mongodb_take(void *impl, const struct dr_range *range, struct dr_take *take,
                          struct dr_err *err)
{
    struct span p = {.s = impl, .range = range};
    const bson_t *filter = nullptr;
    DR_TRY(mongodb_filter_use(p.s, range, &filter, err));
    if (filter != nullptr || range->mask != nullptr || !is_worth_trying(p.s, range, take)) {
        return DR_OK;
    }
    enum dr_code rc = take_span(&p, take, err);
    bson_destroy(p.pattern);
    bson_destroy(p.upto);
    return rc;
}
