/* SPDX-License-Identifier: Apache-2.0 */
/* Erases the documents of a batch, and no others.
 *
 * A multi-delete that the router sends to several shards carries no shard version, so it can miss
 * documents or hit them twice while chunks move. It therefore lists only documents of one
 * shard, and names the whole shard key so that the router targets that shard. A document whose
 * shard is not known gets its own statement with limit 1.
 *
 * If the reply counts fewer documents than were named, each one is looked up by its key. */
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/change/change.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/documents/number.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/walk/reader.h"
#include "adapters/mongodb/walk/walk.h"

/* combinations of shard key values that a router has to look up at once */
constexpr int POINTS_MAX = 4096;
constexpr int ROUNDS_MAX = 3;
constexpr int SLICE_ITEMS = 10000;
constexpr int STATEMENTS_MAX = 1000;
/* per command; each statement repeats the filter */
constexpr size_t FILTER_BYTES_MAX = 4 * 1024 * 1024;
constexpr int COMPARED_MAX = 100; /* the server compares each document with all in its statement */

struct eraser {
    struct mongodb_store *s;
    const struct dr_range *range;
    const struct dr_batch *batch;
    const bson_t *query; /* NULL: everything */
    bool with_values;
    bool is_spread;  /* the range lies on several shards */
    uint32_t *owner; /* then see mongodb_find_owners; or NULL */
    bool is_retry;
    uint64_t erased;
};

/* ---- before anything is sent ---- */

/* Checks that the item's key lies in the range, recomputing any hash. */
static enum dr_code check_position(const struct eraser *e, const bson_t *key, struct dr_err *err)
{
    const struct mongodb_coll *c = &e->s->coll;
    DR_AUTO(document) bson_t index_key = BSON_INITIALIZER;
    bool is_in = true;
    if (e->range->access != DR_BY_SHARD_RANGE && e->range->access != DR_BY_SHARD_HASHED) {
        return DR_OK;
    }
    (void)mongodb_index_key(c->pattern, key, true, &index_key);
    DR_TRY(mongodb_key_in_range(c, e->range, &index_key, &is_in, err));
    if (!is_in) {
        return dr_fail(
            err, DR_CORRUPT,
            "%s: an item to delete does not lie in its chunk by its shard key; nothing was "
            "erased",
            c->ns);
    }
    return DR_OK;
}

static enum dr_code check_item(const struct eraser *e, const struct dr_item *item,
                               struct dr_err *err)
{
    const struct mongodb_coll *c = &e->s->coll;
    bson_t key, value;
    bson_iter_t it;
    DR_TRY(mongodb_item_key(c, item, &key, err));
    for (uint32_t i = 0; c->kind == MONGODB_SHARDED && i < c->key_count; i++) {
        if (!bson_iter_init_find(&it, &key, c->key[i])) {
            return dr_fail(err, DR_CORRUPT, "%s: the key of an item lacks the shard key field %s",
                           c->ns, c->key[i]);
        }
    }
    DR_TRY(check_position(e, &key, err));
    if (e->with_values) {
        DR_TRY(mongodb_item_value(c, item, &value, err));
    }
    return DR_OK;
}

static enum dr_code check_layout(struct eraser *e, struct dr_err *err)
{
    struct mongodb_store *s = e->s;
    const struct dr_range *r = e->range;
    uint32_t shards = 1;
    DR_TRY(mongodb_node_use(s, r->node, err));
    DR_TRY(mongodb_coll_use(s, r->collection, err));
    if (!s->coll.is_there || s->coll.epoch != r->epoch) {
        return dr_fail(err, DR_STALE, "%s: its chunks have changed; nothing was deleted",
                       r->collection);
    }
    DR_TRY(mongodb_check_kind(s, &s->coll, err));
    if (r->access == DR_BY_SHARD_RANGE || r->access == DR_BY_SHARD_HASHED) {
        DR_TRY(mongodb_check_key(&s->coll, r, err));
    }
    if (s->coll.kind == MONGODB_SHARDED && s->shard_count > 1) {
        DR_TRY(mongodb_shards_of_range(s, r, &shards, err));
    }
    e->is_spread = shards != 1;
    return mongodb_key_hint_use(s, err);
}

static enum dr_code prepare(struct eraser *e, struct dr_err *err)
{
    DR_TRY(check_layout(e, err));
    DR_TRY(mongodb_filter_use(e->s, e->range, &e->query, err));
    for (uint64_t i = 0; i < e->batch->count; i++) {
        DR_TRY(check_item(e, &e->batch->item[i], err));
    }
    /* The lists of a compound key also name combinations that other shards own. */
    if (e->is_spread && e->range->access == DR_BY_INDEX && e->s->coll.key_count == 1) {
        DR_TRY(mongodb_find_owners(e->s, e->range, e->batch, &e->owner, err));
    }
    return DR_OK;
}

/* ---- statements ---- */

static void item_docs(const struct eraser *e, uint64_t at, bson_t *key, bson_t *value)
{
    const struct dr_item *item = &e->batch->item[at];
    (void)bson_init_static(key, item->key, item->key_len);
    if (e->with_values) {
        (void)bson_init_static(value, item->value, item->value_len);
    }
}

/* $in would take null for a missing field and a regular expression for a search. */
static bool is_alone(const bson_t *key)
{
    bson_iter_t it;
    (void)bson_iter_init(&it, key);
    while (bson_iter_next(&it)) {
        bool is_wide = BSON_ITER_HOLDS_NULL(&it) || BSON_ITER_HOLDS_UNDEFINED(&it) ||
                       BSON_ITER_HOLDS_REGEX(&it) || BSON_ITER_HOLDS_ARRAY(&it);
        if (is_wide && strcmp(bson_iter_key(&it), "_id") != 0) {
            return true;
        }
    }
    return false;
}

/* Restricts the delete to documents that are unchanged or, without values, still match the filter.
 * $in compares whole documents, including field order. Up to 4.2, $eq on $$ROOT is an error. */
static void append_condition(const struct eraser *e, const uint32_t *pick, uint32_t count,
                             bson_t *query)
{
    bson_t expr, args, literal, list, key, value;
    if (!e->with_values) {
        if (e->query != nullptr) {
            (void)bson_append_array_begin(query, "$and", -1, &list);
            (void)bson_append_document(&list, "0", 1, e->query);
            (void)bson_append_array_end(query, &list);
        }
        return;
    }
    (void)bson_append_document_begin(query, "$expr", -1, &expr);
    (void)bson_append_array_begin(&expr, "$in", -1, &args);
    (void)bson_append_utf8(&args, "0", 1, "$$ROOT", -1);
    (void)bson_append_document_begin(&args, "1", 1, &literal);
    (void)bson_append_array_begin(&literal, "$literal", -1, &list);
    for (uint32_t i = 0; i < count; i++) {
        char digits[16];
        const char *name = nullptr;
        item_docs(e, pick[i], &key, &value);
        (void)bson_uint32_to_string(i, &name, digits, sizeof digits);
        (void)bson_append_document(&list, name, -1, &value);
    }
    (void)bson_append_array_end(&literal, &list);
    (void)bson_append_document_end(&args, &literal);
    (void)bson_append_array_end(&expr, &args);
    (void)bson_append_document_end(query, &expr);
}

/* {field: {$in: [...]}}; equal values that follow each other are named once. */
static void append_in(const struct eraser *e, const uint32_t *pick, uint32_t count,
                      const char *field, bson_t *query)
{
    bson_t in, list, key, before, value;
    bson_iter_t it, last;
    char digits[16];
    const char *name = nullptr;
    uint32_t listed = 0;
    (void)bson_append_document_begin(query, field, -1, &in);
    (void)bson_append_array_begin(&in, "$in", -1, &list);
    for (uint32_t i = 0; i < count; i++) {
        item_docs(e, pick[i], &key, &value);
        (void)bson_iter_init_find(&it, &key, field);
        if (i > 0) {
            item_docs(e, pick[i - 1], &before, &value);
            if (bson_iter_init_find(&last, &before, field) && mongodb_compare(&it, &last) == 0) {
                continue;
            }
        }
        (void)bson_uint32_to_string(listed++, &name, digits, sizeof digits);
        (void)bson_append_iter(&list, name, -1, &it);
    }
    (void)bson_append_array_end(&in, &list);
    (void)bson_append_document_end(query, &in);
}

/* Appends $in lists for _id and for each field of the shard key. */
static void append_many(const struct eraser *e, const uint32_t *pick, uint32_t count, bson_t *query)
{
    const struct mongodb_coll *c = &e->s->coll;
    append_in(e, pick, count, "_id", query);
    for (uint32_t i = 0; c->kind == MONGODB_SHARDED && i < c->key_count; i++) {
        if (strcmp(c->key[i], "_id") != 0) {
            append_in(e, pick, count, c->key[i], query);
        }
    }
}

void mongodb_append_key_match(const bson_t *key, bson_t *query)
{
    bson_t equal;
    bson_iter_t it;
    (void)bson_iter_init(&it, key);
    while (bson_iter_next(&it)) {
        if (strcmp(bson_iter_key(&it), "_id") == 0) {
            (void)bson_append_iter(query, nullptr, 0, &it);
        } else {
            (void)bson_append_document_begin(query, bson_iter_key(&it), -1, &equal);
            (void)bson_append_iter(&equal, "$eq", 3, &it);
            (void)bson_append_document_end(query, &equal);
        }
    }
}

static bool find_field(const struct eraser *e, uint32_t at, const char *field, bson_iter_t *out)
{
    const struct dr_item *item = &e->batch->item[at];
    return bson_iter_init_from_data(out, item->key, item->key_len) && bson_iter_find(out, field);
}

static bool has_distinct_keys(const struct eraser *e, const uint32_t *pick, uint32_t count)
{
    const struct mongodb_coll *c = &e->s->coll;
    bson_iter_t it, last;
    bool has = e->range->access == DR_BY_SHARD_RANGE || e->range->access == DR_BY_SHARD_HASHED;
    for (uint32_t i = 1; has && i < count; i++) {
        has = find_field(e, pick[i], c->key[c->key_count - 1], &it) &&
              find_field(e, pick[i - 1], c->key[c->key_count - 1], &last) &&
              mongodb_compare(&it, &last) != 0;
    }
    return has;
}

/* Without a hint the server tries both indexes. That of the shard key has just been walked, and is
 * the right one unless keys repeat. */
static bool wants_hint(const struct eraser *e, const uint32_t *pick, uint32_t count)
{
    return mongodb_dialect(e->s)->has_delete_hint && count >= COMPARED_MAX &&
           has_distinct_keys(e, pick, count);
}

/* Names neighbors in the index by their first and last key, which costs router and shard less than
 * lists. Only the comparison of whole documents makes that safe. A retry uses lists. */
static bool append_span(const struct eraser *e, const uint32_t *pick, uint32_t count, bson_t *query)
{
    const char *field = e->s->coll.key[0];
    bson_iter_t first, last;
    if (!e->with_values || e->query != nullptr || e->is_retry || count < 2 ||
        e->range->access != DR_BY_SHARD_RANGE || e->s->coll.key_count != 1 ||
        !find_field(e, pick[0], field, &first) || !find_field(e, pick[count - 1], field, &last) ||
        !mongodb_has_plain_order(&first) ||
        mongodb_canonical(bson_iter_type(&first)) != mongodb_canonical(bson_iter_type(&last)) ||
        !has_distinct_keys(e, pick, count)) {
        return false;
    }
    BCON_APPEND(query, field, "{", "$gte", BCON_ITER(&first), "$lte", BCON_ITER(&last), "}");
    return true;
}

static void append_statement(const struct eraser *e, const uint32_t *pick, uint32_t count,
                             bool is_single, uint32_t n, bson_t *statements)
{
    bson_t statement, query, key, value;
    char digits[16];
    const char *name = nullptr;
    (void)bson_uint32_to_string(n, &name, digits, sizeof digits);
    (void)bson_append_document_begin(statements, name, -1, &statement);
    (void)bson_append_document_begin(&statement, "q", -1, &query);
    if (is_single) {
        item_docs(e, pick[0], &key, &value);
        mongodb_append_key_match(&key, &query);
    } else if (!append_span(e, pick, count, &query)) {
        append_many(e, pick, count, &query);
    }
    append_condition(e, pick, count, &query);
    (void)bson_append_document_end(&statement, &query);
    (void)bson_append_int32(&statement, "limit", -1, is_single ? 1 : 0);
    if (wants_hint(e, pick, count)) {
        mongodb_append_key_hint(e->s, &statement);
    }
    mongodb_append_collation(&e->s->coll, &statement);
    (void)bson_append_document_end(statements, &statement);
}

/* How many of the items fit one statement. A router looks up every combination of the values that a
 * compound key's $in lists name, so their product has a limit. */
static uint32_t statement_count(const struct eraser *e, const uint32_t *pick, uint32_t count)
{
    const struct mongodb_coll *c = &e->s->coll;
    uint64_t values[DR_KEY_PARTS_MAX];
    bson_t key, before, value;
    bson_iter_t it, last;
    uint32_t n = 0;
    for (; n < count && n < (e->with_values ? COMPARED_MAX : MONGODB_STATEMENT_ITEMS); n++) {
        uint64_t points = 1;
        item_docs(e, pick[n], &key, &value);
        if (c->kind == MONGODB_SHARDED && is_alone(&key)) {
            break;
        }
        for (uint32_t k = 0; c->kind == MONGODB_SHARDED && k < c->key_count; k++) {
            bool is_new = n == 0;
            if (!is_new) {
                item_docs(e, pick[n - 1], &before, &value);
                is_new = bson_iter_init_find(&it, &key, c->key[k]) &&
                         bson_iter_init_find(&last, &before, c->key[k]) &&
                         mongodb_compare(&it, &last) != 0;
            }
            values[k] = n == 0 ? 1 : values[k] + (is_new ? 1 : 0);
            points *= values[k];
        }
        if (n > 0 && points > POINTS_MAX) {
            break;
        }
    }
    return n;
}

/* How many of the first items are known to lie on one shard, up to a statement's limit. */
static uint32_t count_neighbors(const struct eraser *e, const uint32_t *pick, uint32_t count)
{
    uint32_t n = e->is_spread ? 0 : count;
    while (e->owner != nullptr && n < count && n < MONGODB_STATEMENT_ITEMS &&
           e->owner[pick[n]] != 0 && e->owner[pick[n]] == e->owner[pick[0]]) {
        n++;
    }
    return n;
}

static int compare_owners(const void *a, const void *b, void *arg)
{
    const uint32_t *owner = arg;
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return owner[x] != owner[y] ? (owner[x] > owner[y]) - (owner[x] < owner[y]) : (x > y) - (x < y);
}

/* Makes a delete for as many of the items as fit in one command. */
static bson_t *make_command(const struct eraser *e, const uint32_t *pick, uint32_t count,
                            uint32_t *named_out)
{
    uint64_t filter_bytes = e->with_values || e->query == nullptr ? 0 : e->query->len;
    bson_t *command = bson_new();
    bson_t statements;
    uint32_t n = 0, at = 0;
    (void)bson_append_utf8(command, "delete", -1, e->s->coll.name, -1);
    (void)bson_append_array_begin(command, "deletes", -1, &statements);
    while (at < count && n < STATEMENTS_MAX && n * filter_bytes < FILTER_BYTES_MAX) {
        uint32_t many = statement_count(e, pick + at, count_neighbors(e, pick + at, count - at));
        uint32_t taken = many == 0 ? 1 : many;
        append_statement(e, pick + at, taken, many == 0, n++, &statements);
        at += taken;
    }
    (void)bson_append_array_end(command, &statements);
    (void)bson_append_bool(command, "ordered", -1, false);
    mongodb_append_write_concern(e->s, command);
    *named_out = at;
    return command;
}

static uint64_t reply_count(const bson_t *reply)
{
    bson_iter_t it;
    int64_t n = bson_iter_init_find(&it, reply, "n") ? bson_iter_as_int64(&it) : 0;
    return n < 0 ? 0 : (uint64_t)n;
}

static enum dr_code send_delete(struct eraser *e, const uint32_t *pick, uint32_t count,
                                uint32_t *named_out, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *command = make_command(e, pick, count, named_out);
    enum dr_code rc =
        mongodb_run(e->s, e->s->coll.database, command, true, false, &reply, "delete", err);
    uint64_t erased = reply_count(&reply);
    e->erased += erased;
    if (rc != DR_OK) {
        mongodb_doubt_writes();
    }
    DR_TRY(rc);
    if (erased > *named_out) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: a delete that named %u documents says it has deleted %llu; check the "
                       "collection before retrying",
                       e->s->coll.ns, *named_out, (unsigned long long)erased);
    }
    return DR_OK;
}

/* ---- one slice of the batch ---- */

static uint32_t pick_same(const uint8_t *seen, uint64_t from, uint32_t count, uint32_t *pick)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (seen[i] == MONGODB_SEEN_SAME) {
            pick[left++] = (uint32_t)(from + i);
        }
    }
    return left;
}

static uint64_t count_gone(const uint8_t *seen, uint32_t count)
{
    uint64_t gone = 0;
    for (uint32_t i = 0; i < count; i++) {
        gone += seen[i] == MONGODB_SEEN_NOTHING ? 1 : 0;
    }
    return gone;
}

/* If another client deleted some of the documents, only their number is known. */
static void count_slice(uint64_t named, uint64_t erased, uint64_t gone, struct dr_tally *tally)
{
    if (erased >= named) {
        tally->erased += named;
        return;
    }
    uint64_t absent = gone > erased ? gone - erased : 0;
    tally->erased += erased;
    tally->absent += absent;
    tally->changed += named - erased - absent;
}

/* The reply gives only a number. A document that is marked will not be restored, so one with other
 * contents is marked only if the missing ones account for all that were erased. */
static void mark_stayed(struct dr_item *item, const uint8_t *seen, uint32_t count, uint64_t erased,
                        uint64_t gone)
{
    for (uint32_t i = 0; erased < count && i < count; i++) {
        item[i].has_stayed = erased == 0 || seen[i] == MONGODB_SEEN_SAME ||
                             (seen[i] != MONGODB_SEEN_NOTHING && gone == erased) ||
                             (seen[i] == MONGODB_SEEN_CHANGED && gone > erased);
    }
}

/* A delete can miss documents while a chunk moves, so unchanged ones are retried a few times. */
static enum dr_code erase_slice(struct eraser *e, uint64_t from, uint64_t upto,
                                struct dr_tally *tally, struct dr_err *err)
{
    uint32_t pick[SLICE_ITEMS];
    uint8_t seen[SLICE_ITEMS] = {};
    uint32_t count = (uint32_t)(upto - from);
    uint32_t left = count;
    uint64_t before = e->erased, erased = 0, gone = 0;
    for (uint32_t i = 0; i < count; i++) {
        pick[i] = (uint32_t)(from + i);
    }
    for (int round = 0; left > 0 && round < ROUNDS_MAX; round++) {
        e->is_retry = round > 0;
        if (e->owner != nullptr) {
            qsort_r(pick, left, sizeof *pick, compare_owners, e->owner);
        }
        for (uint32_t at = 0, named = 0; at < left; at += named) {
            DR_TRY(send_delete(e, pick + at, left - at, &named, err));
        }
        erased = e->erased - before;
        if (erased >= count) {
            break;
        }
        DR_TRY(mongodb_look(e->s, e->batch, from, upto, e->query, seen, err));
        gone = count_gone(seen, count);
        left = pick_same(seen, from, count, pick);
    }
    count_slice(count, erased, gone, tally);
    mark_stayed(e->batch->item + from, seen, count, erased, gone);
    return DR_OK;
}

enum dr_code mongodb_erase(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                           struct dr_tally *tally, struct dr_err *err)
{
    struct eraser e = {
        .s = impl, .range = range, .batch = batch, .with_values = batch->item[0].value != nullptr};
    struct dr_tally sum = {};
    if (batch->count > UINT32_MAX) {
        return dr_fail(err, DR_INPUT, "%s: a batch of more than four billion items",
                       range->collection);
    }
    enum dr_code rc = prepare(&e, err);
    if (rc != DR_OK || range->mask != nullptr) {
        dr_free(e.owner);
        return rc == DR_OK ? mongodb_mask_erase(e.s, range, batch, tally, err) : rc;
    }
    mongodb_reader_prefetch(e.s->live.reader, batch->count);
    for (uint64_t from = 0, upto = 0; rc == DR_OK && from < batch->count; from = upto) {
        upto = mongodb_slice_end(batch, from, SLICE_ITEMS, MONGODB_STATEMENT_BYTES);
        rc = erase_slice(&e, from, upto, &sum, err);
    }
    mongodb_reader_wait(e.s->live.reader);
    dr_free(e.owner);
    if (rc != DR_OK) {
        return mongodb_fail_partly(rc, e.erased, err);
    }
    *tally = sum;
    return DR_OK;
}
