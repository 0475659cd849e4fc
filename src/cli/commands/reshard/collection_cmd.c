/* SPDX-License-Identifier: Apache-2.0 */
/* The `drover collection` commands. They call a daemon and print its answers, and never open a data
 * folder. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/commands/reshard/reshard.h"
#include "cli/invocation/names.h"
#include "cli/output/output.h"
#include "cli/remote/remote.h"

constexpr size_t KEY_TEXT_BYTES = 300;

/* "/collections/NAME" and what follows it. */
static void make_path(const struct dr_cli *c, const char *behind, char **out)
{
    struct dr_str path = {};
    uint64_t timeout = dr_args_u64(c->args, "timeout", 0);
    dr_str_add(&path, "/collections/");
    dr_str_add_percent(&path, c->word[0]);
    dr_str_add(&path, behind);
    if (timeout > 0) {
        dr_str_addf(&path, "?timeout=%llu", (unsigned long long)timeout);
    }
    *out = dr_str_take(&path);
}

/* Ask about the collection that the first word names. */
static enum dr_code ask(struct dr_cli *c, const char *method, const char *behind,
                        const json_t *body, json_t **result_out, struct dr_err *err)
{
    DR_AUTO(free) char *path = nullptr;
    *result_out = nullptr;
    make_path(c, behind, &path);
    return dr_cli_remote(c, method, path, body, result_out, err);
}

/* 12 is a number. "12" in quotes, and anything else, is a string. */
static json_t *key_of(const char *text)
{
    uint64_t number = 0;
    size_t length = strlen(text);
    if (dr_parse_u64(text, &number) && number <= INT64_MAX) {
        return json_integer((json_int_t)number);
    }
    if (length > 2 && text[0] == '"' && text[length - 1] == '"') {
        return json_stringn(text + 1, length - 2);
    }
    return json_string(text);
}

static const char *print_key(const json_t *key, char *buf, size_t buf_bytes)
{
    if (json_is_integer(key)) {
        (void)snprintf(buf, buf_bytes, "%lld", (long long)json_integer_value(key));
    } else {
        (void)snprintf(buf, buf_bytes, "\"%s\"", json_is_string(key) ? json_string_value(key) : "");
    }
    return buf;
}

/* With --json the result itself; else the sentence. Takes the result. */
static enum dr_code conclude(struct dr_cli *c, json_t *result, const char *sentence,
                             struct dr_err *err)
{
    if (c->is_json) {
        return dr_cli_put_json(result, err);
    }
    json_decref(result);
    (void)printf("%s\n", sentence);
    return DR_OK;
}

enum dr_code dr_cli_collection_list(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *result = nullptr;
    DR_TRY(dr_cli_remote(c, "GET", "/collections", nullptr, &result, err));
    if (c->is_json) {
        return dr_cli_put_json(json_incref(result), err);
    }
    DR_JSON_EACH (item, json_object_get(result, "collections")) {
        (void)printf("%s\n", dr_json_get_text_or(item, "name", "?"));
    }
    return DR_OK;
}

/* --- create --------------------------------------------------------------------------------------
 */

static enum dr_code add_number(const struct dr_cli *c, const char *option, const char *key,
                               json_t *body, struct dr_err *err)
{
    uint64_t n = dr_args_u64(c->args, option, 0);
    if (!dr_args_has(c->args, option)) {
        return DR_OK;
    }
    if (n == 0 || n > UINT32_MAX) {
        return dr_fail(err, DR_USAGE, "--%s must be a number from 1 to %u", option, UINT32_MAX);
    }
    return dr_json_set(body, key, json_integer((json_int_t)n), err);
}

static enum dr_code fill_create(const struct dr_cli *c, json_t *body, struct dr_err *err)
{
    const char *method = dr_args_text(c->args, "sharding-method", nullptr);
    const char *vectors = dr_args_text(c->args, "vectors", nullptr);
    json_t *parsed = nullptr;
    DR_TRY(add_number(c, "shards", "shard_number", body, err));
    DR_TRY(add_number(c, "rf", "replication_factor", body, err));
    DR_TRY(add_number(c, "write-consistency", "write_consistency_factor", body, err));
    if (method != nullptr) {
        if (strcmp(method, "auto") != 0 && strcmp(method, "custom") != 0) {
            return dr_fail(err, DR_USAGE, "--sharding-method must be auto or custom, not \"%.40s\"",
                           method);
        }
        DR_TRY(dr_json_set(body, "sharding_method", json_string(method), err));
    }
    if (vectors != nullptr) {
        DR_TRY(dr_json_parse("--vectors", vectors, strlen(vectors), &parsed, err));
        DR_TRY(dr_json_set(body, "vectors", parsed, err));
    }
    return DR_OK;
}

enum dr_code dr_cli_collection_create(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    json_t *result = nullptr;
    DR_AUTO(json) json_t *body = json_object();
    DR_TRY(fill_create(c, body, err));
    DR_TRY(ask(c, "PUT", "", body, &result, err));
    return conclude(c, result, "created", err);
}

/* --- show ----------------------------------------------------------------------------------------
 */

static void print_shards(const json_t *list, const char *peer_label, long long own_peer)
{
    char key[KEY_TEXT_BYTES];
    DR_JSON_EACH (shard, list) {
        const json_t *k = json_object_get(shard, "shard_key");
        bool is_local = json_object_get(shard, "peer_id") == nullptr;
        (void)printf("  shard %-6lld %s %-16lld %-20s %s\n", dr_json_get_integer(shard, "shard_id"),
                     peer_label, is_local ? own_peer : dr_json_get_integer(shard, "peer_id"),
                     dr_json_get_text_or(shard, "state", "?"),
                     k != nullptr ? print_key(k, key, sizeof key) : "-");
    }
}

static void print_show(const char *name, const json_t *info, const json_t *cluster)
{
    const json_t *params = json_object_get(json_object_get(info, "config"), "params");
    (void)printf("%s: %s, sharding %s, shard_number %lld, replication_factor %lld, "
                 "write_consistency_factor %lld, %lld points\n",
                 name, dr_json_get_text_or(info, "status", "?"),
                 dr_json_get_text_or(params, "sharding_method", "auto"),
                 dr_json_get_integer(params, "shard_number"),
                 dr_json_get_integer(params, "replication_factor"),
                 dr_json_get_integer(params, "write_consistency_factor"),
                 dr_json_get_integer(info, "points_count"));
    long long own = dr_json_get_integer(cluster, "peer_id");
    print_shards(json_object_get(cluster, "local_shards"), "peer", own);
    print_shards(json_object_get(cluster, "remote_shards"), "peer", own);
    size_t moving = dr_json_get_length(cluster, "shard_transfers");
    if (moving > 0) {
        (void)printf("  %zu transfers are in progress\n", moving);
    }
}

enum dr_code dr_cli_collection_show(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *info = nullptr;
    DR_AUTO(json) json_t *cluster = nullptr;
    DR_AUTO(json) json_t *promotions = nullptr;
    DR_TRY(ask(c, "GET", "", nullptr, &info, err));
    DR_TRY(ask(c, "GET", "/cluster", nullptr, &cluster, err));
    if (c->is_json) {
        DR_TRY(ask(c, "GET", "/sharding/promotions", nullptr, &promotions, err));
        DR_TRY(dr_cli_put_json(json_pack("{s:O, s:O, s:O}", "info", info, "cluster", cluster,
                                         "promotions", promotions),
                               err));
    } else {
        print_show(c->word[0], info, cluster);
    }
    return DR_OK;
}

/* --- delete, promote -----------------------------------------------------------------------------
 */

enum dr_code dr_cli_collection_delete(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    json_t *result = nullptr;
    DR_TRY(dr_cli_confirm(
        c, "This permanently deletes the collection with all its points, on every peer.",
        c->word[0], err));
    DR_TRY(ask(c, "DELETE", "", nullptr, &result, err));
    if (json_is_false(result)) {
        json_decref(result);
        return dr_fail(err, DR_NOT_FOUND, "there is no collection \"%s\"", c->word[0]);
    }
    return conclude(c, result, "deleted", err);
}

static enum dr_code print_promoted(struct dr_cli *c, json_t *result, struct dr_err *err)
{
    char key[KEY_TEXT_BYTES];
    if (c->is_json) {
        return dr_cli_put_json(result, err);
    }
    (void)printf("%s: %lld shards under the key %s; shard_number now means %s\n",
                 dr_json_get_flag(result, "promoted") ? "promoted" : "was promoted already",
                 dr_json_get_integer(result, "shards"),
                 print_key(json_object_get(result, "default_shard_key"), key, sizeof key),
                 dr_json_get_text_or(result, "shard_number_means", "shards per key"));
    json_decref(result);
    return DR_OK;
}

enum dr_code dr_cli_collection_promote(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    json_t *result = nullptr;
    const char *key = dr_args_text(c->args, "default-shard-key", nullptr);
    DR_TRY(dr_cli_confirm(c, "This turns auto sharding into custom sharding. There is no way back.",
                          c->word[0], err));
    DR_AUTO(json)
    json_t *body =
        key != nullptr ? json_pack("{s:o}", "default_shard_key", key_of(key)) : json_object();
    if (body == nullptr) {
        return dr_fail(err, DR_USAGE, "--default-shard-key is not valid UTF-8");
    }
    DR_TRY(ask(c, "POST", "/sharding/promote_to_custom", body, &result, err));
    return print_promoted(c, result, err);
}

/* --- route ---------------------------------------------------------------------------------------
 */

static void print_routes(const json_t *list)
{
    char key[KEY_TEXT_BYTES];
    DR_JSON_EACH (route, list) {
        const json_t *shard_key = json_object_get(route, "shard_key");
        (void)printf(
            "%s: shard %lld%s%s\n", print_key(json_object_get(route, "id"), key, sizeof key),
            dr_json_get_integer(route, "shard_id"), shard_key != nullptr ? " of key " : "",
            shard_key != nullptr ? print_key(shard_key, (char[KEY_TEXT_BYTES]){}, KEY_TEXT_BYTES)
                                 : "");
        DR_JSON_EACH (replica, json_object_get(route, "replicas")) {
            (void)printf("  peer %-16lld %-20s %s\n", dr_json_get_integer(replica, "peer_id"),
                         dr_json_get_text_or(replica, "state", "?"),
                         dr_json_get_text_or(replica, "uri", "-"));
        }
    }
}

enum dr_code dr_cli_collection_route(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *result = nullptr;
    json_t *ids = nullptr;
    const char *key = dr_args_text(c->args, "shard-key", nullptr);
    DR_TRY(dr_cli_ids(c, &ids, err));
    int rc_json = 0;
    for (size_t i = 0; rc_json == 0 && i < json_array_size(ids); i++) {
        rc_json = json_array_set_new(ids, i, key_of(json_string_value(json_array_get(ids, i))));
    }
    DR_AUTO(json) json_t *body = json_pack("{s:o}", "ids", ids);
    if (rc_json == 0 && body != nullptr && key != nullptr) {
        rc_json = json_object_set_new(body, "shard_key", key_of(key));
    }
    if (rc_json != 0 || body == nullptr) {
        return dr_fail(err, DR_USAGE, "an id or key is not valid UTF-8");
    }
    DR_TRY(ask(c, "POST", "/route", body, &result, err));
    if (c->is_json) {
        return dr_cli_put_json(json_incref(result), err);
    }
    print_routes(result);
    return DR_OK;
}

/* --- keys ----------------------------------------------------------------------------------------
 */

static enum dr_code create_key(struct dr_cli *c, const char *key, struct dr_err *err)
{
    json_t *result = nullptr;
    DR_AUTO(json) json_t *body = json_pack("{s:o}", "shard_key", key_of(key));
    if (body == nullptr) {
        return dr_fail(err, DR_USAGE, "--create is not valid UTF-8");
    }
    DR_TRY(add_number(c, "shards", "shards_number", body, err));
    DR_TRY(ask(c, "PUT", "/shards", body, &result, err));
    return conclude(c, result, "created", err);
}

static enum dr_code drop_key(struct dr_cli *c, const char *key, struct dr_err *err)
{
    json_t *result = nullptr;
    bool is_promoted = dr_args_has(c->args, "confirm-drop-promoted");
    DR_TRY(
        dr_cli_confirm(c, "This permanently deletes the shard key with all its points.", key, err));
    DR_AUTO(json) json_t *body = json_pack("{s:o}", "shard_key", key_of(key));
    if (body != nullptr && is_promoted) {
        (void)json_object_set_new(body, "confirm_drop_promoted", json_true());
    }
    if (body == nullptr) {
        return dr_fail(err, DR_USAGE, "--drop is not valid UTF-8");
    }
    DR_TRY(ask(c, "POST", "/shards/delete", body, &result, err));
    return conclude(c, result, "dropped", err);
}

enum dr_code dr_cli_collection_keys(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    char text[KEY_TEXT_BYTES];
    DR_AUTO(json) json_t *result = nullptr;
    const char *create = dr_args_text(c->args, "create", nullptr);
    const char *drop = dr_args_text(c->args, "drop", nullptr);
    if (create != nullptr && drop != nullptr) {
        return dr_fail(err, DR_USAGE, "give --create or --drop, not both");
    }
    if (create != nullptr) {
        return create_key(c, create, err);
    }
    if (drop != nullptr) {
        return drop_key(c, drop, err);
    }
    DR_TRY(ask(c, "GET", "/shards", nullptr, &result, err));
    if (c->is_json) {
        return dr_cli_put_json(json_incref(result), err);
    }
    DR_JSON_EACH (item, json_object_get(result, "shard_keys")) {
        (void)printf("%s\n", print_key(json_object_get(item, "key"), text, sizeof text));
    }
    return DR_OK;
}
