/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the commands that recreate a dropped collection before its documents are restored. */
#include <netdb.h>

#include <inttypes.h>
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/documents/number.h"
#include "base/hash.h"

static enum dr_code add_line(struct dr_str *to, const char *database, const bson_t *command,
                             struct dr_err *err)
{
    char *text = bson_as_canonical_extended_json(command, nullptr); /* keeps the types of numbers */
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    dr_store_command_encode(
        &(struct dr_store_command){.action = DR_DO_DOCUMENT, .schema = database, .document = text},
        to);
    bson_free(text);
    return DR_OK;
}

static enum dr_code add_create(struct dr_str *to, const struct mongodb_coll *c,
                               const bson_t *listed, struct dr_err *err)
{
    bson_t options;
    DR_AUTO(document) bson_t command = BSON_INITIALIZER;
    double version = 0;
    BSON_APPEND_UTF8(&command, "create", c->name);
    if (mongodb_document(listed, "options", &options)) {
        bson_copy_to_excluding_noinit(&options, &command, "uuid", "autoIndexId", "create", nullptr);
    }
    if (mongodb_number(listed, "idIndex.v", &version) && version < 2) {
        BCON_APPEND(&command, "idIndex", "{", "v", BCON_INT32((int32_t)version), "key", "{", "_id",
                    BCON_INT32(1), "}", "name", "_id_", "}");
    }
    return add_line(to, c->database, &command, err);
}

/* An index is listed without a collation when it has the simple one. Created like that, it would
 * inherit the collection's default. */
static void append_index(bson_t *list, uint32_t number, const bson_t *index, bool has_default)
{
    bson_t one;
    char text[16];
    const char *key = nullptr;
    (void)bson_uint32_to_string(number, &key, text, sizeof text);
    bson_append_document_begin(list, key, -1, &one);
    bson_copy_to_excluding_noinit(index, &one, "ns", nullptr);
    if (has_default && !bson_has_field(index, "collation")) {
        BCON_APPEND(&one, "collation", "{", "locale", "simple", "}");
    }
    bson_append_document_end(list, &one);
}

static enum dr_code add_indexes(struct dr_str *to, const struct mongodb_coll *c,
                                const bson_t *listed, const bson_t *indexes, struct dr_err *err)
{
    DR_AUTO(document) bson_t command = BSON_INITIALIZER;
    bson_t list, index;
    bson_iter_t it;
    uint32_t count = 0;
    BSON_APPEND_UTF8(&command, "createIndexes", c->name);
    BSON_APPEND_ARRAY_BEGIN(&command, "indexes", &list);
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &index)) {
        if (strcmp(mongodb_text(&index, "name"), "_id_") != 0) {
            append_index(&list, count++, &index, bson_has_field(listed, "options.collation"));
        }
    }
    bson_append_array_end(&command, &list);
    return count == 0 ? DR_OK : add_line(to, c->database, &command, err);
}

static enum dr_code add_sharding(struct dr_str *to, const struct mongodb_coll *c,
                                 const bson_t *listed, bool is_unique, struct dr_err *err)
{
    bson_t options;
    bson_t collation;
    DR_AUTO(bson) bson_t *enable = BCON_NEW("enableSharding", BCON_UTF8(c->database));
    DR_AUTO(document) bson_t command = BSON_INITIALIZER;
    DR_TRY(add_line(to, "admin", enable, err));
    BSON_APPEND_UTF8(&command, "shardCollection", c->ns);
    BSON_APPEND_DOCUMENT(&command, "key", c->pattern);
    if (is_unique) {
        BSON_APPEND_BOOL(&command, "unique", true);
    }
    if (mongodb_document(listed, "options", &options) &&
        mongodb_document(&options, "collation", &collation)) {
        bson_t simple; /* a collection of another collation is sharded by the simple one only */
        BSON_APPEND_DOCUMENT_BEGIN(&command, "collation", &simple);
        BSON_APPEND_UTF8(&simple, "locale", "simple");
        bson_append_document_end(&command, &simple);
    }
    return add_line(to, "admin", &command, err);
}

bson_t *mongodb_no_balance_command(const char *ns)
{
    return BCON_NEW("update", "collections", "updates", "[", "{", "q", "{", "_id", BCON_UTF8(ns),
                    "}", "u", "{", "$set", "{", "noBalance", BCON_BOOL(true), "}", "}", "}", "]",
                    "writeConcern", "{", "w", "majority", "}");
}

static enum dr_code add_no_balance(struct dr_str *to, const struct mongodb_coll *c,
                                   struct dr_err *err)
{
    DR_AUTO(bson) bson_t *command = mongodb_no_balance_command(c->ns);
    return add_line(to, "config", command, err);
}

static bool is_shard_key_unique(const bson_t *indexes, const struct mongodb_coll *c)
{
    bson_iter_t it;
    bson_t index;
    bson_t key;
    (void)bson_iter_init(&it, indexes);
    while (c->pattern != nullptr && mongodb_next_document(&it, &index)) {
        if (mongodb_is_true(&index, "unique") && mongodb_document(&index, "key", &key) &&
            bson_equal(&key, c->pattern)) {
            return true;
        }
    }
    return false;
}

struct layout_text {
    const char *ns;
    struct dr_str *to;
};

/* Adds {name: ns, min, max, key: value}, with the bounds of a chunk or zone. */
static enum dr_code add_range(const struct layout_text *t, const char *name, const bson_t *range,
                              const char *key, const char *value, struct dr_err *err)
{
    bson_t min, max;
    if (!mongodb_document(range, "min", &min) || !mongodb_document(range, "max", &max)) {
        return dr_fail(err, DR_CORRUPT, "mongodb: %s: a chunk or zone has no bounds", t->ns);
    }
    DR_AUTO(bson)
    bson_t *command = BCON_NEW(name, BCON_UTF8(t->ns), "min", BCON_DOCUMENT(&min), "max",
                               BCON_DOCUMENT(&max), key, BCON_UTF8(value));
    return add_line(t->to, "admin", command, err);
}

static enum dr_code add_chunk(void *arg, const bson_t *chunk, struct dr_err *err)
{
    return add_range(arg, "moveRange", chunk, "toShard", mongodb_text(chunk, "shard"), err);
}

/* Zones come last, or the balancer would start moving the same chunks. */
static enum dr_code add_layout(struct dr_str *to, struct mongodb_store *s, struct dr_err *err)
{
    static const struct dr_bound open = {};
    struct layout_text t = {.ns = s->coll.ns, .to = to};
    const bson_t *zone = nullptr;
    DR_TRY(mongodb_chunks(s, &open, &open, add_chunk, &t, err));
    enum dr_code rc = DR_OK;
    DR_AUTO(bson) bson_t *query = BCON_NEW("ns", BCON_UTF8(t.ns));
    mongoc_cursor_t *cursor = mongodb_find(s->config, s->config_db, "tags", query, nullptr);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &zone)) {
        rc = add_range(&t, "updateZoneKeyRange", zone, "zone", mongodb_text(zone, "tag"), err);
    }
    return mongodb_cursor_end(s, cursor, rc, "read the zones (config.tags)", err);
}

static enum dr_code add_database(struct dr_str *to, struct mongodb_store *s, struct dr_err *err)
{
    char primary[MONGODB_NAME_BYTES];
    DR_TRY(mongodb_read_primary(s, primary, sizeof primary, err));
    if (primary[0] == '\0') {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("enableSharding", BCON_UTF8(s->coll.database), "primaryShard", BCON_UTF8(primary));
    return add_line(to, "admin", command, err);
}

enum dr_code mongodb_create_text(struct mongodb_store *s, const bson_t *listed,
                                 const bson_t *indexes, bool with_layout, struct dr_arena *a,
                                 const char **out, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    DR_AUTO(str) struct dr_str text = {};
    if (with_layout && s->is_router && !s->is_config_hidden &&
        mongodb_dialect(s)->has_primary_shard) {
        DR_TRY(add_database(&text, s, err));
    }
    DR_TRY(add_create(&text, c, listed, err));
    DR_TRY(add_indexes(&text, c, listed, indexes, err));
    if (c->kind == MONGODB_SHARDED) {
        DR_TRY(add_sharding(&text, c, listed, is_shard_key_unique(indexes, c), err));
    }
    if (c->kind == MONGODB_SHARDED && c->is_no_balance) {
        DR_TRY(add_no_balance(&text, c, err));
    }
    if (c->kind == MONGODB_SHARDED && with_layout) {
        DR_TRY(add_layout(&text, s, err));
    }
    *out = dr_arena_strdup(a, dr_str_text(&text));
    return DR_OK;
}

/* A sum over the fields, because shards may list them in different orders. */
static void print_fingerprint(const bson_t *definition, struct dr_str *out)
{
    bson_iter_t it;
    uint64_t sum = 0;
    (void)bson_iter_init(&it, definition);
    while (bson_iter_next(&it)) {
        size_t bytes = 0;
        const uint8_t *value = mongodb_value_bytes(&it, &bytes);
        const char *field = bson_iter_key(&it);
        if (strcmp(field, "ns") != 0 && strcmp(field, "background") != 0) {
            sum += dr_fnv1a(dr_fnv1a(DR_FNV_START, field, strlen(field) + 1), value, bytes);
        }
    }
    dr_str_addf(out, "%s%016" PRIx64, out->len > 0 ? " " : "", sum);
}

void mongodb_print_fingerprints(const struct mongodb_coll *c, const bson_t *listed,
                                const bson_t *indexes, struct dr_str *out)
{
    bson_iter_t it;
    bson_t part;
    if (mongodb_document(listed, "options", &part)) {
        print_fingerprint(&part, out);
    }
    if (c->pattern != nullptr) {
        print_fingerprint(c->pattern, out);
    }
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &part)) {
        print_fingerprint(&part, out);
    }
}
