/* SPDX-License-Identifier: Apache-2.0 */
/* Puts archived points back where their ids are free, and reads them back. Runs on the store's
 * thread. All points of a batch had the same shard key. */
#include <string.h>

#include "adapters/qdrant/point.h"
#include "adapters/qdrant/qdrant_private.h"
#include "base/json_write.h"

constexpr int64_t PACED_CALL_MS = 5000;
constexpr size_t VECTOR_NAME_BYTES = 256;

struct restore {
    struct qdrant_store *store;
    const struct dr_batch *batch;
    const struct dr_restore *how;
    struct dr_fit_location location;
    struct dr_qdrant_collection today;
    struct dr_str key; /* holds a shard key that the operator gave */
    json_t *schema;
    const json_t *copies;   /* see dr_restore.find_copies */
    const json_t *archived; /* its entry for the collection */
    struct qdrant_router router;
    struct dr_json_span former_key; /* absent if there was none */
    struct qdrant_group group;   /* the open items, and their key unless the router knows better */
    struct dr_json_span *target; /* the key of each item of the batch */
    struct dr_item **missing;
    size_t missing_count;
    struct dr_tally *tally;
    enum dr_code rc; /* the first failure in a callback */
    struct dr_err *err;
};

static void reject(struct restore *r, const struct dr_item *item, enum dr_reject_cause cause,
                   const char *reason)
{
    json_t *id = nullptr;
    if (r->rc != DR_OK || r->how->mode == DR_RESTORE_COMPARE) {
        return;
    }
    const bool has_id = dr_qdrant_parse(qdrant_id_of(item), &id, nullptr) == DR_OK;
    r->rc = dr_batch_reject(r->batch, (uint64_t)(item - r->batch->item), cause,
                            has_id ? json_pack("{s:o}", "id", id) : json_object(), reason, r->err);
    *(dr_reject_disposition(cause) == DR_DISPOSITION_CONFLICT ? &r->tally->conflicts
                                                              : &r->tally->misfits) += 1;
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
        const char *x = dr_json_get_text(a, settings[i][0]);
        const char *y = dr_json_get_text(b, settings[i][0]);
        if (strcmp(x == nullptr ? settings[i][1] : x, y == nullptr ? settings[i][1] : y) != 0) {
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
    if (now != nullptr && !is_stored_alike(then, now)) {
        note_difference(
            r, &(struct dr_difference){DR_COLUMN_RETYPED, table, name, .is_settled = false});
        reject_all(r, DR_REJECT_COLUMNS_CHANGED, "a vector has another distance or datatype now");
    }
}

static void fit_vectors(struct restore *r, const char *table)
{
    json_t *then = nullptr;
    const char *name = nullptr, *text = r->batch->schema == nullptr ? "{}" : r->batch->schema;
    r->rc = dr_json_parse("schema", text, strlen(text), &r->schema, r->err);
    r->archived = json_array_get(json_object_get(r->schema, "tables"), 0);
    json_t *archived = json_object_get(r->archived, "vectors");
    const json_t *now = json_object_get(r->today.params, "vectors");
    if (json_is_integer(json_object_get(archived, "size"))) {
        fit_vector(r, table, "vector", archived, now);
    } else {
        json_object_foreach(archived, name, then)
        {
            fit_vector(r, table, name, then,
                       dr_fit_drops(&r->location, name) ? nullptr : json_object_get(now, name));
        }
    }
}

/* Writes the point without the named vectors that the operator has given up. False: it has none. */
static bool add_without_dropped(struct restore *r, const char *table, struct dr_json_span point,
                                struct dr_str *out)
{
    const struct dr_json_span vectors = dr_json_scan_member(point, "vector");
    struct dr_json_span rest = vectors, name, value;
    const char *comma = "";
    bool has_dropped = false;
    if (vectors.at == nullptr || vectors.at[0] != '{') {
        return false;
    }
    dr_str_clear(out);
    dr_str_addn(out, point.at, (size_t)(vectors.at + 1 - point.at));
    while (dr_json_scan_next(&rest, &name, &value)) {
        char text[VECTOR_NAME_BYTES];
        dr_copy_text(text, name.len < sizeof text ? name.len + 1 : sizeof text, name.at);
        if (dr_fit_drops(&r->location, text)) {
            note_difference(
                r, &(struct dr_difference){DR_COLUMN_DROPPED, table, text, .is_settled = true});
            has_dropped = true;
        } else {
            dr_str_addf(out, "%s\"%.*s\":%.*s", comma, (int)name.len, name.at, (int)value.len,
                        value.at);
            comma = ",";
        }
    }
    const char *end = vectors.at + vectors.len - 1;
    dr_str_addn(out, end, (size_t)(point.at + point.len - end));
    return has_dropped;
}

static void drop_vectors(struct restore *r, const char *table)
{
    DR_AUTO(str) struct dr_str text = {};
    for (size_t i = 0; r->rc == DR_OK && r->how->fit != nullptr && i < r->group.count; i++) {
        struct dr_item *item = r->group.item[i];
        if (add_without_dropped(r, table, qdrant_point_of(item), &text)) {
            item->value = dr_arena_strdup(r->batch->arena, text.data);
            item->value_len = (uint32_t)text.len;
        }
    }
}

static const json_t *sharding_then(const struct restore *r, const char *name)
{
    return json_object_get(json_object_get(r->archived, "sharding"), name);
}

/* A key that is missing from the same collection was dropped, and no other has taken its points. */
static bool is_copy_of_collection(struct restore *r)
{
    const char *then = json_string_value(sharding_then(r, "collection"));
    DR_AUTO(free) char *now = nullptr;
    r->rc = dr_qdrant_resolve(r->store->client, r->group.collection, &now, r->err);
    return then != nullptr && now != nullptr && strcmp(then, now) != 0;
}

/* A key that the operator gave, else the archived one, else the only or the default one. */
static struct dr_json_span choose_key(struct restore *r, const char *given)
{
    static const char usual[] = "\"default\"";
    if (given != nullptr) {
        const struct dr_json_span key = {given, strlen(given)};
        dr_json_write_string(&r->key, key.at, key.len);
        return dr_qdrant_has_key(&r->today, key) ? key
                                                 : (struct dr_json_span){r->key.data, r->key.len};
    }
    if (r->former_key.at != nullptr &&
        (dr_qdrant_has_key(&r->today, r->former_key) || !is_copy_of_collection(r))) {
        return r->former_key;
    }
    return json_array_size(r->today.keys) == 1 ? qdrant_key_at(r->today.keys, 0)
                                               : (struct dr_json_span){usual, sizeof usual - 1};
}

static void find_copies(struct restore *r, const char *table)
{
    DR_AUTO(free) char *now = nullptr;
    if (r->rc == DR_OK && r->how->find_copies != nullptr &&
        (r->rc = dr_qdrant_resolve(r->store->client, r->group.collection, &now, r->err)) == DR_OK) {
        r->rc = r->how->find_copies(r->how->arg, now, &r->copies, r->err);
    }
    const char *successor = dr_json_get_text(r->copies, "successor");
    if (r->rc == DR_OK && successor != nullptr && now != nullptr &&
        strcmp(now, r->group.collection) == 0) {
        const char *text =
            dr_arena_printf(r->batch->arena,
                            "%s is being resharded; once that has switched, the application sees "
                            "the points only with --rename-table %s=%s",
                            now, r->location.table, successor);
        r->rc = dr_restore_warn(r->how, table, nullptr, text, r->err);
    }
}

/* Without a reshard, a point that was not under a key at its purge does not belong
 * there now. */
static void list_new_keys(struct restore *r)
{
    struct qdrant_router *router = &r->router;
    const char *field = dr_json_get_text(r->copies, "key_field");
    *router = (struct qdrant_router){r->store->client, r->group.collection, .keys = json_object(),
                                     .field = field,
                                     .indexes = json_object_get(r->today.info, "payload_schema")};
    const bool has_former_key = dr_qdrant_has_key(&r->today, r->former_key);
    const json_t *then = has_former_key && field == nullptr ? sharding_then(r, "keys") : nullptr;
    router->former_key = has_former_key ? r->former_key : router->former_key;
    router->are_new = then != nullptr || !has_former_key;
    for (size_t i = 0; i < json_array_size(r->today.keys); i++) {
        const struct dr_json_span key = qdrant_key_at(r->today.keys, i);
        if (!dr_json_span_equals(key, r->group.key) &&
            json_object_set_new(router->keys, key.at, json_true()) != 0) {
            r->rc = dr_fail_text(r->err);
        }
    }
    for (size_t i = 0; i < json_array_size(then); i++) {
        (void)json_object_del(router->keys, qdrant_key_at(then, i).at);
    }
}

static void fit_keys(struct restore *r, const char *table)
{
    const char *given = dr_fit_fill(&r->location, "shard_key");
    const struct dr_json_span former =
        dr_json_scan_member(qdrant_point_of(r->group.item[0]), "shard_key");
    size_t kept = 0;
    r->former_key = dr_json_span_is(former, "null") ? r->former_key : former;
    r->group.key = choose_key(r, given);
    if (given == nullptr) {
        list_new_keys(r);
    }
    for (size_t i = 0; r->rc == DR_OK && i < r->group.count; i++) {
        struct dr_item *item = r->group.item[i];
        struct dr_json_span *key = &r->target[item - r->batch->item];
        *key = r->group.key;
        r->rc = qdrant_route(&r->router, qdrant_point_of(item), key, r->err);
        if (dr_qdrant_has_key(&r->today, *key)) {
            r->group.item[kept++] = item;
            continue;
        }
        note_difference(
            r, &(struct dr_difference){DR_COLUMN_ADDED, table, "shard_key", .is_settled = false});
        reject(r, item, DR_REJECT_COLUMNS_CHANGED,
               "its shard key is missing or unclear; create its key again, or name one with "
               "--fill-column shard_key=KEY");
    }
    r->group.count = kept;
}

static enum dr_code fit(struct restore *r, const char *table)
{
    const char *renamed = dr_fit_table_name(&r->location);
    r->group.collection = renamed != nullptr ? renamed : r->location.table;
    enum dr_code rc = dr_qdrant_describe(r->store->client, r->group.collection, &r->today, r->err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(r->err);
        note_difference(r, &(struct dr_difference){DR_TABLE_MISSING, table, .is_settled = false});
        reject_all(r, DR_REJECT_TABLE_MISSING, "the collection does not exist");
        return r->rc;
    }
    DR_TRY(rc);
    fit_vectors(r, table);
    drop_vectors(r, table);
    find_copies(r, table);
    if (renamed != nullptr) {
        note_difference(
            r, &(struct dr_difference){DR_TABLE_RENAMED, table, .to = renamed, .is_settled = true});
    }
    if (r->today.is_custom && r->rc == DR_OK) {
        fit_keys(r, table);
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
    if (today.at == nullptr) {
        r->missing[r->missing_count++] = item;
    } else {
        r->tally->same += is_back(r, item, today);
    }
}

static void see_after(void *arg, struct dr_item *item, struct dr_json_span today)
{
    struct restore *r = arg;
    if (today.at != nullptr) {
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
    struct dr_str body = {};
    dr_str_add(&body, "{\"update_mode\":\"insert_only\",\"points\":[");
    for (size_t i = 0; i < g->count; i++) {
        dr_str_add(&body, i == 0 ? "" : ",");
        dr_qdrant_point_add_written(qdrant_point_of(g->item[i]), &body);
    }
    dr_str_addc(&body, ']');
    dr_qdrant_add_member(&body, "shard_key", g->key);
    dr_str_addc(&body, '}');
    return dr_qdrant_send_built(r->store->client, call, &body, nullptr, r->err);
}

/* Halves a group that the server refuses, until single points are to blame. */
static enum dr_code write_points(struct restore *r, struct qdrant_group g)
{
    enum dr_code rc = insert(r, &g);
    if (rc == DR_OK) {
        DR_TRY(qdrant_look_up(r->store, &g, false, see_after, r, r->err));
        return r->rc;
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
    DR_TRY(write_points(r, (struct qdrant_group){g.collection, g.key, g.item, half}));
    return write_points(r,
                        (struct qdrant_group){g.collection, g.key, g.item + half, g.count - half});
}

static void see_elsewhere(void *arg, struct dr_item *item, struct dr_json_span today)
{
    struct restore *r = arg;
    if (today.at == nullptr ||
        dr_qdrant_point_is_copy(qdrant_point_of(item), today, r->today.params)) {
        see_before(r, item, today);
    } else {
        reject(r, item, DR_REJECT_KEY_TAKEN,
               "a point under another shard key has this id now; --convert-column id allows both");
    }
}

/* An id must be free under all keys, unless the application has used ids under several before. */
static enum dr_code look_elsewhere(struct restore *r, struct qdrant_group g)
{
    DR_AUTO(str) struct dr_str others = {};
    const bool is_unique =
        r->former_key.at == nullptr || json_is_false(sharding_then(r, "ids_repeat"));
    if (json_array_size(r->today.keys) < 2 || dr_fit_converts(&r->location, "id") ||
        (!is_unique && (dr_json_span_equals(g.key, r->former_key) ||
                        !dr_qdrant_has_key(&r->today, r->former_key)))) {
        return DR_OK;
    }
    g.key = is_unique ? qdrant_other_keys(&r->today, g.key, &others) : r->former_key;
    g.count = r->missing_count;
    r->missing_count = 0;
    return qdrant_look_up(r->store, &g, false, see_elsewhere, r, r->err);
}

static enum dr_code restore_slice(struct restore *r, struct qdrant_group g)
{
    r->missing = g.item;
    r->missing_count = 0;
    DR_TRY(qdrant_look_up(r->store, &g, false, see_before, r, r->err));
    DR_TRY(look_elsewhere(r, g));
    if (r->rc != DR_OK || r->missing_count == 0) {
        return r->rc;
    }
    if (r->how->mode == DR_RESTORE_DRY_RUN) {
        r->tally->restored += r->missing_count;
        return DR_OK;
    }
    g.count = r->missing_count;
    return write_points(r, g);
}

/* Takes the next open items that go to one key. */
static struct qdrant_group take_slice(struct restore *r, struct qdrant_group *open, uint64_t most)
{
    struct qdrant_group g = {open->collection, r->target[open->item[0] - r->batch->item],
                             open->item, 0};
    for (size_t i = 0; i < open->count && g.count < most; i++) {
        struct dr_item *item = open->item[i];
        if (r->target[item - r->batch->item].at == g.key.at) {
            open->item[i] = g.item[g.count];
            g.item[g.count++] = item;
        }
    }
    open->item += g.count;
    open->count -= g.count;
    return g;
}

/* Under a write rate a frame can take minutes, so the step is given back in between, and then finds
 * its earlier points in place. Under a read rate that would cost too much. */
static enum dr_code restore_open(struct restore *r)
{
    const struct qdrant_limits l = qdrant_limits_of(r->store->client, r->group.collection);
    const bool is_paced = l.per_minute[1] > 0 && r->how->mode == DR_RESTORE_WRITE;
    const dr_mono_ms yield_at = dr_mono_now() + PACED_CALL_MS;
    struct qdrant_group open = r->group;
    while (open.count > 0) {
        if (is_paced && l.per_minute[0] == 0 && r->tally->restored > 0 &&
            dr_mono_now() > yield_at) {
            return dr_fail(r->err, DR_BRAKED, "%s has a write rate limit", open.collection);
        }
        if (is_paced) {
            dr_qdrant_await_write(r->store->client, open.collection);
        }
        DR_TRY(restore_slice(
            r, take_slice(r, &open, is_paced ? l.paced_points : r->today.batch_points)));
    }
    return DR_OK;
}

/* An archive is input: its text must not reach beyond its place in a request. */
static bool is_whole(const struct dr_item *item)
{
    const struct dr_json_span point = dr_json_scan_value(item->value, item->value_len);
    return point.len == item->value_len &&
           dr_json_span_equals(dr_json_scan_member(point, "id"), qdrant_id_of(item));
}

static enum dr_code restore_all(struct restore *r, const struct dr_range *range,
                                const struct dr_batch *batch, struct dr_err *err)
{
    for (uint64_t i = 0; i < batch->count; i++) {
        if (is_whole(&batch->item[i])) {
            r->group.item[r->group.count++] = &batch->item[i];
        } else {
            reject(r, &batch->item[i], DR_REJECT_DAMAGED, "the archived point is malformed");
        }
    }
    DR_TRY(r->rc == DR_OK && r->group.count > 0 ? fit(r, range->collection) : r->rc);
    return r->how->mode != DR_RESTORE_COMPARE && r->group.count > 0 ? restore_open(r) : DR_OK;
}

enum dr_code qdrant_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                            struct dr_tally *tally, struct dr_err *err)
{
    static const struct dr_restore plainly = {.mode = DR_RESTORE_WRITE};
    struct restore r = {.store = impl, .batch = batch, .tally = tally, .err = err};
    r.how = range->restore != nullptr ? range->restore : &plainly;
    r.location = (struct dr_fit_location){r.how->fit, DR_QDRANT_DATABASE,
                                          strchr(range->collection, '.') + 1, nullptr};
    r.group.item = dr_calloc(batch->count, sizeof(struct dr_item *));
    r.target = dr_calloc(batch->count, sizeof *r.target);
    enum dr_code rc = restore_all(&r, range, batch, err);
    json_decref(r.schema);
    json_decref(r.router.keys);
    dr_free(r.target);
    dr_free(r.group.item);
    dr_str_fini(&r.key);
    dr_qdrant_collection_fini(&r.today);
    return rc;
}
