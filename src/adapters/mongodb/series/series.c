/* SPDX-License-Identifier: Apache-2.0 */
/* Names the measurements of a time series, and finds them again. Runs on the handle's thread. */
#include <stdlib.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/series/series.h"

constexpr size_t SLICE_BYTES = 4 * 1024 * 1024;

/* A sum over the fields, so that their order does not matter. */
static void hash_document(const bson_t *doc, uint8_t out[MONGODB_SERIES_HASH_BYTES])
{
    XXH128_hash_t sum = {};
    XXH128_canonical_t bytes;
    bson_iter_t it;
    (void)bson_iter_init(&it, doc);
    while (bson_iter_next(&it)) {
        XXH128_hash_t one = XXH3_128bits(it.raw + it.off, it.next_off - it.off);
        sum.low64 += one.low64;
        sum.high64 += one.high64;
    }
    XXH128_canonicalFromHash(&bytes, sum);
    memcpy(out, bytes.digest, MONGODB_SERIES_HASH_BYTES);
}

static bool find_part(const struct dr_item *item, const char *name, bson_iter_t *out)
{
    return item->key != nullptr && bson_iter_init_from_data(out, item->key, item->key_len) &&
           bson_iter_find(out, name);
}

bool mongodb_is_measurement(const struct dr_item *item)
{
    bson_iter_t it;
    return find_part(item, "$hash", &it);
}

enum dr_code mongodb_series_create(struct mongodb_store *s, const struct dr_batch *batch,
                                   struct mongodb_series **out, struct dr_err *err)
{
    struct mongodb_series *t = *out = dr_calloc(1, sizeof *t);
    t->s = s;
    t->batch = batch;
    DR_TRY(mongodb_read_definition(s, &t->listed, nullptr, err));
    t->time_field = mongodb_text(t->listed, "options.timeseries.timeField");
    t->meta_field = mongodb_text(t->listed, "options.timeseries.metaField");
    return t->time_field[0] != '\0'
               ? DR_OK
               : dr_fail(err, DR_STALE, "%s is no longer a time series", s->coll.ns);
}

static void forget_found(struct mongodb_series *t)
{
    for (uint32_t k = 0; k < t->count; k++) {
        bson_destroy(t->item[k].found);
        t->item[k].found = nullptr;
        t->item[k].copies = 0;
    }
    bson_destroy(t->other_fields);
    t->other_fields = nullptr;
}

void mongodb_series_destroy(struct mongodb_series *t)
{
    if (t != nullptr) {
        forget_found(t);
        bson_destroy(t->query);
        bson_destroy(t->listed);
        dr_free(t);
    }
}

void mongodb_series_append_collation(const struct mongodb_series *t, bson_t *to)
{
    if (bson_has_field(t->listed, "options.collation")) {
        BCON_APPEND(to, "collation", "{", "locale", "simple", "}");
    }
}

/* ---- looking up ---- */

static int order_by_hash(const void *a, const void *b)
{
    const struct mongodb_measurement *x = a, *y = b;
    int order = memcmp(x->hash, y->hash, sizeof x->hash);
    return order != 0 ? order : (x->copy > y->copy) - (x->copy < y->copy);
}

static void note_other(struct mongodb_series *t, const bson_t *doc)
{
    bson_iter_t it;
    t->other_fields = t->other_fields == nullptr ? bson_new() : t->other_fields;
    (void)bson_iter_init(&it, doc);
    while (bson_iter_next(&it)) {
        bson_iter_t known;
        if (!bson_iter_init_find(&known, t->other_fields, bson_iter_key(&it))) {
            BSON_APPEND_NULL(t->other_fields, bson_iter_key(&it));
        }
    }
}

static void note_document(struct mongodb_series *t, const bson_t *doc)
{
    uint8_t hash[MONGODB_SERIES_HASH_BYTES];
    uint32_t low = 0, high = t->count;
    hash_document(doc, hash);
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (memcmp(t->item[middle].hash, hash, sizeof hash) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; high < t->count && memcmp(t->item[high].hash, hash, sizeof hash) == 0; high++) {
        struct mongodb_measurement *m = &t->item[high];
        m->found = m->copies++ == 0 ? bson_copy(doc) : m->found;
    }
    if (high == low || t->item[low].copies > 1 || t->item[low].copy > 1) {
        note_other(t, doc);
    }
}

enum dr_code mongodb_series_look(struct mongodb_series *t, struct dr_err *err)
{
    const struct mongodb_coll *c = &t->s->coll;
    const bson_t *doc = nullptr;
    DR_AUTO(bson) bson_t *opts = BCON_NEW("readConcern", "{", "level", "local", "}");
    mongodb_series_append_collation(t, opts);
    forget_found(t);
    mongoc_cursor_t *cursor =
        mongodb_find_on_primary(t->s->client, c->database, c->name, t->query, opts);
    while (mongoc_cursor_next(cursor, &doc)) {
        note_document(t, doc);
    }
    return mongodb_cursor_end(t->s, cursor, DR_OK, c->ns, err);
}

/* Appends {field: {op: [...]}}, unless an item lacks the part or a list would not take it
 * literally. */
static void append_list(const struct mongodb_series *t, uint64_t from, const char *part,
                        const char *field, const char *op, bson_t *to)
{
    DR_AUTO(document) bson_t list = BSON_INITIALIZER;
    bson_iter_t it, last;
    uint32_t k = 0;
    for (uint32_t n = 0; k < t->count && find_part(&t->batch->item[from + k], part, &it) &&
                         !BSON_ITER_HOLDS_REGEX(&it) && !BSON_ITER_HOLDS_UNDEFINED(&it);
         k++) {
        char digits[16];
        const char *name = nullptr;
        if (k == 0 || mongodb_compare(&it, &last) != 0) {
            (void)bson_uint32_to_string(n++, &name, digits, sizeof digits);
            (void)bson_append_iter(&list, name, -1, &it);
        }
        last = it;
    }
    if (k == t->count && field[0] != '\0') {
        BCON_APPEND(to, field, "{", op, BCON_ARRAY(&list), "}");
    }
}

/* Without an _id, only a common meta value keeps other measurements out of the slice's query. */
static bool may_follow(const struct dr_item *before, const struct dr_item *item)
{
    bson_iter_t a, b;
    bool has_id = find_part(before, "_id", &a);
    if (has_id != find_part(item, "_id", &b)) {
        return false;
    }
    bool has_meta = find_part(before, "$meta", &a);
    return has_id || (has_meta == find_part(item, "$meta", &b) &&
                      (!has_meta || mongodb_compare(&a, &b) == 0));
}

static bool read_key(const struct dr_item *item, struct mongodb_measurement *out, int64_t *ms_out)
{
    bson_iter_t hash, copy, time;
    const uint8_t *bytes = nullptr;
    uint32_t length = 0;
    if (!find_part(item, "$hash", &hash) || !find_part(item, "$copy", &copy) ||
        !find_part(item, "$time", &time) || !BSON_ITER_HOLDS_DATE_TIME(&time) ||
        bson_iter_int32(&copy) < 1) {
        return false;
    }
    bson_iter_binary(&hash, nullptr, &length, &bytes);
    if (length != sizeof out->hash) {
        return false;
    }
    memcpy(out->hash, bytes, length);
    out->copy = (uint32_t)bson_iter_int32(&copy);
    *ms_out = bson_iter_date_time(&time);
    return true;
}

enum dr_code mongodb_series_open(struct mongodb_series *t, uint64_t from, struct dr_err *err)
{
    const struct dr_item *item = t->batch->item;
    uint64_t upto = mongodb_slice_end(t->batch, from, MONGODB_SERIES_ITEMS, SLICE_BYTES);
    int64_t first_ms = INT64_MAX, last_ms = INT64_MIN, ms = 0;
    forget_found(t);
    t->count = 0;
    for (uint64_t i = from; i < upto && (i == from || may_follow(&item[i - 1], &item[i])); i++) {
        t->item[t->count] = (struct mongodb_measurement){.at = (uint32_t)i};
        if (!read_key(&item[i], &t->item[t->count++], &ms)) {
            return dr_fail(err, DR_CORRUPT, "%s: an item's key is not that of a measurement",
                           t->s->coll.ns);
        }
        first_ms = ms < first_ms ? ms : first_ms;
        last_ms = ms > last_ms ? ms : last_ms;
    }
    qsort(t->item, t->count, sizeof t->item[0], order_by_hash);
    bson_destroy(t->query);
    /* The server skips buckets by the span of time. */
    t->query = BCON_NEW("$and", "[", "{", t->time_field, "{", "$gte", BCON_DATE_TIME(first_ms),
                        "$lte", BCON_DATE_TIME(last_ms), "}", "}", "]");
    append_list(t, from, "$meta", t->meta_field, "$in", t->query);
    /* The server would compare each bucket with each value of an $in; a double negation it leaves
     * alone. */
    bson_t other_times = BSON_INITIALIZER, other_ids = BSON_INITIALIZER;
    append_list(t, from, "$time", t->time_field, "$nin", &other_times);
    append_list(t, from, "_id", "_id", "$nin", &other_ids);
    BCON_APPEND(t->query, "$nor", "[", BCON_DOCUMENT(&other_times),
                BCON_DOCUMENT(bson_empty(&other_ids) ? &other_times : &other_ids), "]");
    bson_destroy(&other_times);
    bson_destroy(&other_ids);
    return mongodb_series_look(t, err);
}

/* ---- naming ---- */

static void copy_field(const bson_t *doc, const char *field, const char *name, bson_t *key)
{
    bson_iter_t it;
    if (field[0] != '\0' && bson_iter_init_find(&it, doc, field)) {
        (void)bson_append_iter(key, name, -1, &it);
    }
}

static void set_key(const struct mongodb_series *t, struct dr_batch *batch, uint64_t at,
                    uint32_t copy)
{
    struct dr_item *item = &batch->item[at];
    uint8_t hash[MONGODB_SERIES_HASH_BYTES];
    bson_t doc, key = BSON_INITIALIZER;
    (void)bson_init_static(&doc, item->value, item->value_len);
    hash_document(&doc, hash);
    copy_field(&doc, "_id", "_id", &key);
    copy_field(&doc, t->time_field, "$time", &key);
    copy_field(&doc, t->meta_field, "$meta", &key);
    BSON_APPEND_BINARY(&key, "$hash", BSON_SUBTYPE_BINARY, hash, sizeof hash);
    BSON_APPEND_INT32(&key, "$copy", (int32_t)copy);
    batch->bytes = batch->bytes - item->key_len + key.len;
    item->key = dr_arena_memdup(batch->arena, bson_get_data(&key), key.len);
    item->key_len = key.len;
    bson_destroy(&key);
}

/* Equal measurements get the highest numbers that exist, in the order of the batch, which is the
 * order in which they are deleted. */
static void number_copies(struct mongodb_series *t, struct dr_batch *batch)
{
    for (const struct mongodb_measurement *m = t->item; m < t->item + t->count; m++) {
        struct mongodb_measurement other;
        int64_t ms = 0;
        uint32_t copy = m->copies;
        for (uint32_t i = 0; copy > 1 && i < m->at; i++) {
            copy -= read_key(&batch->item[i], &other, &ms) &&
                    memcmp(other.hash, m->hash, sizeof m->hash) == 0;
        }
        if (copy > 1) {
            set_key(t, batch, m->at, copy);
        }
    }
}

enum dr_code mongodb_series_name(struct mongodb_store *s, struct dr_batch *batch, bool keeps_values,
                                 struct dr_err *err)
{
    DR_AUTO(series) struct mongodb_series *t = nullptr;
    DR_TRY(mongodb_series_create(s, batch, &t, err));
    for (uint64_t i = 0; i < batch->count; i++) {
        set_key(t, batch, i, 1);
    }
    for (uint64_t from = 0; from < batch->count; from += t->count) {
        DR_TRY(mongodb_series_open(t, from, err));
        number_copies(t, batch);
    }
    for (uint64_t i = 0; !keeps_values && i < batch->count; i++) {
        batch->bytes -= batch->item[i].value_len;
        batch->item[i].value = nullptr;
        batch->item[i].value_len = 0;
    }
    return DR_OK;
}
