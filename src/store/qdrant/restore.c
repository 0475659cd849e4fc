/* SPDX-License-Identifier: Apache-2.0 */
/* Puts archived points back where their ids are free, and reads them back. Runs on the store's
 * thread. All points of a batch have the same shard key. */
#include <string.h>

#include "base/json_write.h"
#include "store/qdrant/point.h"
#include "store/qdrant/qdrant_private.h"

struct restore {
    struct qdrant_store *store;
    const struct dr_batch *batch;
    const struct dr_restore *how;
    struct dr_fit_place place;
    struct dr_qdrant_collection today;
    struct dr_str key; /* holds a shard key that the operator gave */
    struct qdrant_group group;
    struct dr_item **missing;
    size_t missing_count;
    struct dr_tally *tally;
    enum dr_code rc; /* the first failure in a callback */
    struct dr_err *err;
};

static void reject(struct restore *r, const struct dr_item *item, enum dr_reject_cause cause,
                   const char *reason)
{
    json_t *id = NULL;
    if (r->rc != DR_OK || r->how->mode == DR_RESTORE_COMPARE) {
        return;
    }
    r->rc = dr_qdrant_parse(qdrant_id_of(item), &id, r->err);
    if (r->rc == DR_OK) {
        r->rc = dr_batch_reject(r->batch, (uint64_t)(item - r->batch->item), cause,
                                json_pack("{s:o}", "id", id), reason, r->err);
    }
    *(dr_reject_fate(cause) == DR_FATE_CONFLICT ? &r->tally->conflicts : &r->tally->misfits) += 1;
}

static void reject_all(struct restore *r, enum dr_reject_cause cause, const char *reason)
{
    for (size_t i = 0; i < r->group.count; i++) {
        reject(r, r->group.item[i], cause, reason);
    }
    r->group.count = 0;
}

static void note_difference(struct restore *r, const struct dr_difference *d)
{
    r->rc = r->rc == DR_OK ? dr_restore_differ(r->how, d, r->err) : r->rc;
}

/* ---- fitting the batch to today's collection ---- */

static bool is_stored_alike(const json_t *a, const json_t *b)
{
    static const char *const settings[][2] = {{"distance", ""}, {"datatype", "float32"}};
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        const char *x = json_string_value(json_object_get(a, settings[i][0]));
        const char *y = json_string_value(json_object_get(b, settings[i][0]));
        if (strcmp(x == NULL ? settings[i][1] : x, y == NULL ? settings[i][1] : y) != 0) {
            return false;
        }
    }
    return true;
}

/* The server itself refuses a vector of another size or name, but would convert these in silence.
 */
static void fit_vector(struct restore *r, const char *table, const char *name, const json_t *then,
                       const json_t *now)
{
    if (now != NULL && !is_stored_alike(then, now)) {
        note_difference(
            r, &(struct dr_difference){DR_COLUMN_RETYPED, table, name, .is_settled = false});
        reject_all(r, DR_REJECT_COLUMNS_CHANGED, "a vector has another distance or datatype now");
    }
}

static void fit_vectors(struct restore *r, const char *table)
{
    json_t *schema = NULL, *then = NULL;
    const char *name = NULL, *text = r->batch->schema == NULL ? "{}" : r->batch->schema;
    r->rc = dr_json_parse("schema", text, strlen(text), &schema, r->err);
    json_t *archived =
        json_object_get(json_array_get(json_object_get(schema, "tables"), 0), "vectors");
    const json_t *now = json_object_get(r->today.params, "vectors");
    if (json_is_integer(json_object_get(archived, "size"))) {
        fit_vector(r, table, "vector", archived, now);
    } else {
        json_object_foreach(archived, name, then)
        {
            fit_vector(r, table, name, then, json_object_get(now, name));
        }
    }
    json_decref(schema);
}

/* A key that the operator gave, else the archived one, else the only one after a promotion. */
static void fit_key(struct restore *r, const char *table)
{
    const char *given = dr_fit_fill(&r->place, "shard_key");
    struct dr_json_span key = dr_json_scan_member(qdrant_point_of(r->batch->item), "shard_key");
    if (given != NULL) {
        key = (struct dr_json_span){given, strlen(given)};
        if (!dr_qdrant_has_key(&r->today, key)) {
            dr_json_write_string(&r->key, key.at, key.len);
            key = (struct dr_json_span){r->key.data, r->key.len};
        }
    } else if ((key.at == NULL || dr_json_span_is(key, "null")) &&
               json_array_size(r->today.keys) == 1) {
        const json_t *only = json_array_get(r->today.keys, 0);
        key = (struct dr_json_span){json_string_value(only), json_string_length(only)};
    }
    r->group.key = key;
    if (!dr_qdrant_has_key(&r->today, key)) {
        note_difference(
            r, &(struct dr_difference){DR_COLUMN_ADDED, table, "shard_key", .is_settled = false});
        reject_all(r, DR_REJECT_COLUMNS_CHANGED,
                   "the collection has no shard key for it; create its key again, or name one with "
                   "--fill-column shard_key=KEY");
    }
}

static enum dr_code fit(struct restore *r, const char *table)
{
    const char *renamed = dr_fit_table_name(&r->place);
    r->group.collection = renamed != NULL ? renamed : r->place.table;
    enum dr_code rc = dr_qdrant_describe(r->store->client, r->group.collection, &r->today, r->err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(r->err);
        note_difference(r, &(struct dr_difference){DR_TABLE_MISSING, table, .is_settled = false});
        reject_all(r, DR_REJECT_TABLE_MISSING, "the collection does not exist");
        return r->rc;
    }
    if (rc != DR_OK) {
        return rc;
    }
    fit_vectors(r, table);
    if (renamed != NULL) {
        note_difference(
            r, &(struct dr_difference){DR_TABLE_RENAMED, table, .to = renamed, .is_settled = true});
    }
    if (r->today.is_custom) {
        fit_key(r, table);
    }
    return r->rc;
}

/* ---- writing ---- */

static bool is_back(struct restore *r, const struct dr_item *item, struct dr_json_span today)
{
    if (dr_qdrant_point_is_copy(qdrant_point_of(item), today, r->today.params)) {
        return true;
    }
    reject(r, item, DR_REJECT_KEY_TAKEN, "another point has this id now");
    return false;
}

static void see_before(void *arg, struct dr_item *item, struct dr_json_span today)
{
    struct restore *r = arg;
    if (today.at == NULL) {
        r->missing[r->missing_count++] = item;
    } else {
        r->tally->same += is_back(r, item, today);
    }
}

static void see_after(void *arg, struct dr_item *item, struct dr_json_span today)
{
    struct restore *r = arg;
    if (today.at != NULL) {
        r->tally->restored += is_back(r, item, today);
    } else if (r->rc == DR_OK) {
        r->rc = dr_fail(r->err, DR_BUSY, "%s: a point that was written cannot be read yet",
                        r->group.collection);
    }
}

/* Servers before 1.17 ignore "update_mode". */
static enum dr_code insert(struct restore *r, const struct qdrant_group *g)
{
    const struct dr_qdrant_call call = {.method = "PUT",
                                        .collection = g->collection,
                                        .path = "/points?wait=true&ordering=medium",
                                        .is_write = true};
    struct dr_str body = {0};
    dr_str_add(&body, "{\"update_mode\":\"insert_only\",\"points\":[");
    for (size_t i = 0; i < g->count; i++) {
        dr_str_add(&body, i == 0 ? "" : ",");
        dr_qdrant_point_add_written(qdrant_point_of(g->item[i]), &body);
    }
    dr_str_addc(&body, ']');
    dr_qdrant_add_member(&body, "shard_key", g->key);
    dr_str_addc(&body, '}');
    return dr_qdrant_send_built(r->store->client, call, &body, NULL, r->err);
}

/* Halves a group that the server refuses, until single points are to blame. */
static enum dr_code write_points(struct restore *r, struct qdrant_group g)
{
    enum dr_code rc = insert(r, &g);
    if (rc == DR_OK) {
        rc = qdrant_look_up(r->store, &g, false, see_after, r, r->err);
        return rc == DR_OK ? r->rc : rc;
    }
    if (rc != DR_INPUT) {
        return rc;
    }
    if (g.count == 1) {
        const struct dr_err why = *r->err;
        dr_err_clear(r->err);
        reject(r, g.item[0], DR_REJECT_REFUSED, why.msg);
        return r->rc;
    }
    const size_t half = g.count / 2;
    rc = write_points(r, (struct qdrant_group){g.collection, g.key, g.item, half});
    return rc != DR_OK ? rc
                       : write_points(r, (struct qdrant_group){g.collection, g.key, g.item + half,
                                                               g.count - half});
}

static enum dr_code restore_slice(struct restore *r, struct qdrant_group g)
{
    r->missing = g.item;
    r->missing_count = 0;
    enum dr_code rc = qdrant_look_up(r->store, &g, false, see_before, r, r->err);
    if (rc != DR_OK || r->rc != DR_OK || r->missing_count == 0) {
        return rc != DR_OK ? rc : r->rc;
    }
    if (r->how->mode == DR_RESTORE_DRY_RUN) {
        r->tally->restored += r->missing_count;
        return DR_OK;
    }
    g.count = r->missing_count;
    return write_points(r, g);
}

/* An archive is input: its text must not reach beyond its place in a request. */
static bool is_whole(const struct dr_item *item)
{
    const struct dr_json_span point = dr_json_scan_value(item->value, item->value_len);
    return point.len == item->value_len &&
           dr_json_span_equals(dr_json_scan_member(point, "id"), qdrant_id_of(item));
}

enum dr_code qdrant_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                            struct dr_tally *tally, struct dr_err *err)
{
    static const struct dr_restore plainly = {.mode = DR_RESTORE_WRITE};
    struct restore r = {.store = impl, .batch = batch, .tally = tally, .err = err};
    r.how = range->restore != NULL ? range->restore : &plainly;
    r.place = (struct dr_fit_place){r.how->fit, DR_QDRANT_DATABASE,
                                    strchr(range->collection, '.') + 1, NULL};
    r.group.item = dr_calloc(batch->count, sizeof(struct dr_item *));
    enum dr_code rc = r.group.item == NULL ? dr_fail_nomem(err) : DR_OK;
    for (; rc == DR_OK && r.group.count < batch->count; r.group.count++) {
        r.group.item[r.group.count] = &batch->item[r.group.count];
        if (!is_whole(&batch->item[r.group.count])) {
            rc = dr_fail(err, DR_CORRUPT, "%s: an archived point is malformed", range->collection);
        }
    }
    if (rc == DR_OK) {
        rc = fit(&r, range->collection);
    }
    for (size_t from = 0; rc == DR_OK && r.how->mode != DR_RESTORE_COMPARE && from < r.group.count;
         from += r.today.batch_points) {
        struct qdrant_group slice = r.group;
        slice.item += from;
        slice.count -= from;
        slice.count = slice.count < r.today.batch_points ? slice.count : r.today.batch_points;
        rc = restore_slice(&r, slice);
    }
    dr_free(r.group.item);
    dr_str_fini(&r.key);
    dr_qdrant_collection_fini(&r.today);
    return rc;
}
