/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the entry that every peer will apply, from a request and the proposer's state. Whatever
 * could differ between peers - ids, places, uuids - is decided here and written down. Each text is
 * tried on the proposer's state first, so that most mistakes never reach the log. Only the result
 * of applying it is binding. */
#include <inttypes.h>
#include <string.h>

#include "collections/catalog/catalog_private.h"

/* A new object with v, op; NULL if a text is not UTF-8. */
static json_t *entry_begin(const char *op)
{
    return json_pack("{s:i, s:s}", "v", (int)DR_CATALOG_FORMAT_FIRST, "op", op);
}

enum dr_code dr_entry_begin_collection(const struct dr_catalog *c, const char *op, const char *name,
                                       const struct dr_collection_info **info_out, json_t **out,
                                       struct dr_err *err)
{
    *out = nullptr;
    *info_out = dr_catalog_find(c, name);
    if (*info_out == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "Collection `%s` doesn't exist!", name);
    }
    *out = json_pack("{s:i, s:s, s:s, s:s}", "v", (int)DR_CATALOG_FORMAT_FIRST, "op", op, "name",
                     (*info_out)->name, "uuid", (*info_out)->uuid);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code try_entry(const struct dr_catalog *c, const char *text, struct dr_err *err)
{
    DR_AUTO(catalog) struct dr_catalog *after = nullptr;
    struct dr_apply_result result;
    DR_TRY(dr_catalog_apply(c, dr_catalog_index(c) + 1, text, strlen(text), &after, &result, err));
    json_decref(result.value);
    return result.code == DR_OK ? DR_OK : dr_fail(err, result.code, "%s", result.message);
}

enum dr_code dr_entry_end(const struct dr_catalog *c, const json_t *entry, char **out,
                          struct dr_err *err)
{
    DR_AUTO(free) char *text = dr_json_text(entry);
    *out = nullptr;
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    if (strlen(text) > DR_ENTRY_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "this needs an entry of %zu bytes; the limit is %d",
                       strlen(text), DR_ENTRY_BYTES_MAX);
    }
    DR_TRY(c == nullptr ? DR_OK : try_entry(c, text, err));
    *out = text;
    text = nullptr;
    return DR_OK;
}

enum dr_code dr_entry_number(const json_t *body, const char *field, uint64_t min, uint64_t max,
                             uint64_t *out, struct dr_err *err)
{
    const json_t *value = dr_json_get_present(body, field);
    if (value == nullptr) {
        return DR_OK;
    }
    json_int_t number = json_integer_value(value);
    if (!json_is_integer(value) || number < 0 || (uint64_t)number < min || (uint64_t)number > max) {
        return dr_fail(err, DR_INPUT, "%s: expected a whole number from %" PRIu64 " to %" PRIu64,
                       field, min, max);
    }
    *out = (uint64_t)number;
    return DR_OK;
}

enum dr_code dr_entry_check_body(const json_t *body, struct dr_err *err)
{
    if (body != nullptr && !json_is_object(body) && !json_is_null(body)) {
        return dr_fail(err, DR_INPUT, "body: expected an object");
    }
    return DR_OK;
}

static bool is_one_of(const char *name, const char *const *names)
{
    while (*names != nullptr && strcmp(*names, name) != 0) {
        names++;
    }
    return *names != nullptr;
}

/* The fields of `body` that are none of `known`, into entry.metadata. Nulls are kept when they mean
 * taking something away. */
static enum dr_code keep_rest(json_t *metadata, const json_t *body, const char *const *known,
                              bool is_update, struct dr_err *err)
{
    json_t *from = (json_t *)body; /* jansson's iterator only reads through it */
    for (void *at = json_object_iter(from); at != nullptr; at = json_object_iter_next(from, at)) {
        const char *key = json_object_iter_key(at);
        json_t *value = json_object_iter_value(at);
        if (is_one_of(key, known) || (json_is_null(value) && !is_update)) {
            continue;
        }
        DR_TRY(dr_json_set(metadata, key, json_incref(value), err));
    }
    return DR_OK;
}

/* Omits `metadata` when it is empty. */
static enum dr_code set_metadata(json_t *entry, json_t *metadata, struct dr_err *err)
{
    return json_object_size(metadata) == 0
               ? DR_OK
               : dr_json_set(entry, "metadata", json_incref(metadata), err);
}

static const char *const create_fields[] = {
    "vectors", "shard_number", "sharding_method", "replication_factor", "write_consistency_factor",
    nullptr};

static enum dr_code fill_create(const struct dr_catalog *c, json_t *entry, const json_t *body,
                                uint64_t seed, struct dr_err *err)
{
    const json_t *method_value = dr_json_get_present(body, "sharding_method");
    const json_t *vectors = dr_json_get_present(body, "vectors");
    enum dr_sharding_method method = DR_SHARDING_AUTO;
    uint64_t replicas = 1;
    uint64_t writes = 1;
    if (method_value != nullptr &&
        (!json_is_string(method_value) ||
         !dr_sharding_method_parse(json_string_value(method_value), &method))) {
        return dr_fail(err, DR_INPUT, "sharding_method: expected \"auto\" or \"custom\"");
    }
    uint32_t peers = dr_catalog_peer_count(c);
    uint64_t shards = method == DR_SHARDING_AUTO && peers > 0 ? peers : 1;
    DR_TRY(dr_entry_number(body, "shard_number", 1, DR_SHARDS_MAX, &shards, err));
    DR_TRY(dr_entry_number(body, "replication_factor", 1, DR_FACTOR_MAX, &replicas, err));
    DR_TRY(dr_entry_number(body, "write_consistency_factor", 1, DR_FACTOR_MAX, &writes, err));
    if (json_object_set_new(entry, "method", json_string(dr_sharding_method_name(method))) != 0 ||
        json_object_set_new(entry, "is_method_given", json_boolean(method_value != nullptr)) != 0 ||
        json_object_set_new(entry, "shard_number", json_integer((json_int_t)shards)) != 0 ||
        json_object_set_new(entry, "replication_factor", json_integer((json_int_t)replicas)) != 0 ||
        json_object_set_new(entry, "write_consistency_factor", json_integer((json_int_t)writes)) !=
            0 ||
        (vectors != nullptr && json_object_set(entry, "vectors", (json_t *)vectors) != 0)) {
        return dr_fail_text(err);
    }
    DR_AUTO(json) json_t *metadata = json_object();
    DR_TRY(keep_rest(metadata, body, create_fields, false, err));
    DR_TRY(set_metadata(entry, metadata, err));
    uint32_t placed = method == DR_SHARDING_AUTO ? (uint32_t)shards : 0;
    return dr_entry_place(c, entry, placed, (uint32_t)replicas, nullptr, 0, seed, err);
}

enum dr_code dr_entry_create_collection(const struct dr_catalog *c, const char *name,
                                        const json_t *body, const char *uuid, uint64_t seed,
                                        char **out, struct dr_err *err)
{
    *out = nullptr;
    DR_TRY(dr_collection_name_check(name, err));
    DR_TRY(dr_entry_check_body(body, err));
    if (!dr_uuid_text_is_good(uuid)) {
        return dr_fail(err, DR_INPUT, "uuid: has 1 to 36 letters, digits, hyphens");
    }
    DR_AUTO(json)
    json_t *entry = json_pack("{s:i, s:s, s:s, s:s}", "v", (int)DR_CATALOG_FORMAT_FIRST, "op",
                              "create_collection", "name", name, "uuid", uuid);
    DR_TRY(entry == nullptr ? dr_fail_text(err) : fill_create(c, entry, body, seed, err));
    return dr_entry_end(c, entry, out, err);
}

/* An alias is refused: the caller may mean only the alias, and a deletion cannot be undone. */
enum dr_code dr_entry_delete_collection(const struct dr_catalog *c, const char *name, char **out,
                                        struct dr_err *err)
{
    *out = nullptr;
    const struct dr_alias *alias = dr_alias_table_find(c->aliases, name);
    uint32_t at = 0;
    if (alias != nullptr) {
        return dr_fail(
            err, DR_REFUSED,
            "`%s` is an alias of collection `%s`: delete the collection by its own name, "
            "or the alias by an alias action",
            name, alias->collection);
    }
    DR_TRY(dr_collection_name_check(name, err));
    bool is_there = dr_catalog_position(c, name, &at);
    DR_AUTO(json) json_t *entry = entry_begin("delete_collection");
    DR_TRY(dr_json_set(entry, "name", json_string(name), err));
    if (is_there) {
        DR_TRY(dr_json_set(entry, "uuid", json_string(c->collection[at]->info.uuid), err));
    }
    return dr_entry_end(c, entry, out, err);
}

static const char *const update_fields[] = {"params", "vectors", nullptr};
static const char *const update_params[] = {"replication_factor", "write_consistency_factor",
                                            "sharding_method", "shard_number", nullptr};

static enum dr_code fill_update(json_t *entry, const json_t *body, struct dr_err *err)
{
    const json_t *params = dr_json_get_present(body, "params");
    static const char *const numbers[] = {"replication_factor", "write_consistency_factor"};
    DR_TRY(dr_entry_check_body(params, err));
    for (unsigned i = 0; i < 2; i++) {
        uint64_t number = 0;
        DR_TRY(dr_entry_number(params, numbers[i], 1, DR_FACTOR_MAX, &number, err));
        if (number > 0) {
            DR_TRY(dr_json_set(entry, numbers[i], json_integer((json_int_t)number), err));
        }
    }
    const json_t *method = dr_json_get_present(params, "sharding_method");
    if (method == nullptr) {
        method = dr_json_get_present(body, "sharding_method");
    }
    if (method != nullptr) {
        if (!json_is_string(method)) {
            return dr_fail(err, DR_INPUT, "sharding_method: expected \"auto\" or \"custom\"");
        }
        DR_TRY(dr_json_set(entry, "method", json_incref((json_t *)method), err));
    }
    if (dr_json_get_present(params, "shard_number") != nullptr ||
        dr_json_get_present(body, "shard_number") != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "shard_number: cannot be changed here; reshard the collection, or create "
                       "another shard key");
    }
    DR_AUTO(json) json_t *metadata = json_object();
    DR_TRY(keep_rest(metadata, body, update_fields, true, err));
    DR_TRY(keep_rest(metadata, params, update_params, true, err));
    (void)json_object_del(metadata, "sharding_method"); /* read above, if it was there */
    (void)json_object_del(metadata, "shard_number");
    return set_metadata(entry, metadata, err);
}

enum dr_code dr_entry_update_collection(const struct dr_catalog *c, const char *name,
                                        const json_t *body, char **out, struct dr_err *err)
{
    const struct dr_collection_info *info = nullptr;
    DR_AUTO(json) json_t *entry = nullptr;
    *out = nullptr;
    DR_TRY(dr_entry_check_body(body, err));
    DR_TRY(dr_entry_begin_collection(c, "update_collection", name, &info, &entry, err));
    DR_TRY(fill_update(entry, body, err));
    return dr_entry_end(c, entry, out, err);
}

/* An action as it came, with the uuid of the collection that a new alias is to name. */
static enum dr_code add_action(const struct dr_catalog *c, json_t *actions, const json_t *action,
                               struct dr_err *err)
{
    const json_t *create = json_object_get(action, "create_alias");
    if (json_object_size(action) != 1 ||
        (create == nullptr && json_object_get(action, "delete_alias") == nullptr &&
         json_object_get(action, "rename_alias") == nullptr)) {
        return dr_fail(err, DR_INPUT,
                       "actions: each is one of create_alias, delete_alias, "
                       "rename_alias");
    }
    json_t *copy = json_deep_copy(action);
    DR_TRY(dr_json_add(actions, copy, err));
    if (create == nullptr) {
        return DR_OK;
    }
    const char *name = dr_json_get_text(create, "collection_name");
    uint32_t at = 0;
    if (name == nullptr || !dr_catalog_position(c, name, &at)) {
        return dr_fail(err, name == nullptr ? DR_INPUT : DR_NOT_FOUND,
                       name == nullptr ? "create_alias.collection_name: expected a name"
                                       : "Collection `%s` doesn't exist!",
                       name);
    }
    return dr_json_set(json_object_get(copy, "create_alias"), "uuid",
                       json_string(c->collection[at]->info.uuid), err);
}

enum dr_code dr_entry_aliases(const struct dr_catalog *c, const json_t *body, char **out,
                              struct dr_err *err)
{
    *out = nullptr;
    const json_t *given = dr_json_get_present(body, "actions");
    if (!json_is_array(given) || json_array_size(given) > DR_ALIAS_ACTIONS_MAX) {
        return dr_fail(err, DR_INPUT, "actions: expected a list of at most %d",
                       DR_ALIAS_ACTIONS_MAX);
    }
    DR_AUTO(json) json_t *actions = json_array();
    DR_AUTO(json) json_t *entry = entry_begin("aliases");
    for (size_t i = 0; i < json_array_size(given); i++) {
        DR_TRY(add_action(c, actions, json_array_get(given, i), err));
    }
    DR_TRY(dr_json_set(entry, "actions", json_incref(actions), err));
    return dr_entry_end(c, entry, out, err);
}
