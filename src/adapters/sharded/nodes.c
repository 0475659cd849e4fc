/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a table's map, and keeps a connection to each of its nodes. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/sharded/sharded_private.h"
#include "base/text.h"
#include "base/url.h"
#include "shard_admin/admin.h"
#include "sql/db/sqldb_guards.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;
constexpr size_t NUMBER_BYTES = 24;

/* ---- the map ---- */

static const json_t *shard_at(const struct sharded_store *s, uint32_t shard, const char *key)
{
    return json_object_get(json_array_get(json_object_get(s->map, "shards"), shard), key);
}

uint32_t sharded_count(const struct sharded_store *s)
{
    return (uint32_t)dr_json_get_length(s->map, "shards");
}

uint32_t sharded_copies(const struct sharded_store *s, uint32_t shard)
{
    return (uint32_t)json_array_size(shard_at(s, shard, "urls"));
}

const char *sharded_name(const struct sharded_store *s, uint32_t shard)
{
    return json_string_value(shard_at(s, shard, "table"));
}

uint32_t sharded_route(const struct sharded_store *s, const struct dr_value *key)
{
    char number[NUMBER_BYTES];
    if (key->type != DR_V_INT) {
        const bool has_bytes = key->type == DR_V_TEXT || key->type == DR_V_BLOB;
        return dr_sharded_route(sharded_count(s), has_bytes ? key->data : "",
                                has_bytes ? key->len : 0);
    }
    (void)snprintf(number, sizeof number, "%" PRId64, key->i);
    return dr_sharded_route(sharded_count(s), number, strlen(number));
}

enum dr_code sharded_begin(struct sharded_store *s, const char *collection, struct dr_err *err)
{
    const char *dot = strchr(collection, '.');
    dr_arena_destroy(s->arena);
    json_decref(s->map);
    s->map = nullptr;
    s->arena = dr_arena_create(BLOCK_BYTES);
    s->table = dr_arena_strdup(s->arena, dot == nullptr ? collection : dot + 1);
    enum dr_code rc = dr_sharded_map(s->table, &s->map, err);
    if (rc == DR_NOT_FOUND) {
        return dr_fail(err, rc,
                       "this data folder has no sharded table %s; to bring archived rows into an "
                       "ordinary table, use drover restore with --url",
                       s->table);
    }
    DR_TRY(rc);
    if (json_is_string(json_object_get(s->map, "front"))) {
        return dr_fail(err, DR_REFUSED, "%s has a router; give the router's URL with --url",
                       s->table);
    }
    return DR_OK;
}

enum dr_code sharded_check_map(const struct sharded_store *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *now = nullptr;
    DR_TRY(dr_sharded_map(s->table, &now, err));
    if (!json_equal(json_object_get(now, "shards"), json_object_get(s->map, "shards"))) {
        return dr_fail(err, DR_BUSY, "%s: a shard has just moved", s->table);
    }
    return DR_OK;
}

static bool may_be_moving(const struct sharded_store *s)
{
    DR_AUTO(json) json_t *now = nullptr;
    return dr_sharded_map(s->table, &now, nullptr) == DR_OK &&
           (dr_json_get_flag(now, "is_changing") || !json_equal(now, s->map));
}

enum dr_code sharded_end(struct sharded_store *s, enum dr_code rc, struct dr_err *err)
{
    if (rc == DR_OK || s->map == nullptr) {
        return rc;
    }
    sharded_disconnect(s);
    if (rc == DR_STALE || (dr_code_retry(rc) == DR_RETRY_NEVER && may_be_moving(s))) {
        return err == nullptr
                   ? DR_BUSY
                   : dr_fail_from(err, DR_BUSY, err, "%s is being changed: %s", s->table, err->msg);
    }
    return rc;
}

/* ---- connections ---- */

static void close_node(struct sharded_node *n)
{
    dr_store_close(n->store);
    dr_sqldb_close(n->db);
    dr_text_wipe(n->url);
    dr_free(n);
}

void sharded_disconnect(struct sharded_store *s)
{
    while (s->nodes != nullptr) {
        struct sharded_node *n = s->nodes;
        s->nodes = n->next;
        close_node(n);
    }
}

static enum dr_code guard_node(const struct sharded_store *s, struct sharded_node *n,
                               struct dr_err *err)
{
    DR_TRY(dr_store_guard(n->store, s->guards, err));
    return dr_sqldb_guard(n->db, s->guards, err);
}

enum dr_code sharded_guard(void *impl, const struct dr_sqldb_guards *guards, struct dr_err *err)
{
    struct sharded_store *s = impl;
    s->guards = guards;
    for (struct sharded_node *n = s->nodes; n != nullptr; n = n->next) {
        DR_TRY(guard_node(s, n, err));
    }
    return DR_OK;
}

static enum dr_code connect_node(const struct sharded_store *s, struct sharded_node *n,
                                 struct dr_err *err)
{
    DR_AUTO(secret) char *primary = nullptr;
    DR_TRY(dr_shard_open(n->url, &n->store, &primary, err));
    DR_TRY(dr_sqldb_open_any(dr_url_is_file(n->url) ? n->url : primary, &n->db, err));
    return guard_node(s, n, err);
}

static enum dr_code find_node(struct sharded_store *s, const char *url, struct sharded_node **out,
                              struct dr_err *err)
{
    for (*out = s->nodes; *out != nullptr; *out = (*out)->next) {
        if (strcmp((*out)->url, url) == 0) {
            s->last_node = *out;
            return DR_OK;
        }
    }
    struct sharded_node *n = dr_calloc(1, sizeof *n);
    n->url = dr_strdup(url);
    enum dr_code rc = connect_node(s, n, err);
    if (rc != DR_OK) {
        close_node(n);
        return rc;
    }
    n->next = s->nodes;
    s->last_node = *out = s->nodes = n;
    return DR_OK;
}

enum dr_code sharded_spec(struct sharded_store *s, const struct sharded_copy *c, const char *spec,
                          const char **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    DR_TRY(dr_json_parse_upto("job", spec, strlen(spec), strlen(spec), &job, err));
    const int bad = json_object_update_new(
        job, json_pack("{s:s, s:s}", "database", c->schema, "table", c->table));
    DR_AUTO(free) char *text = bad != 0 ? nullptr : dr_json_text(job);
    *out = text == nullptr ? nullptr : dr_arena_strdup(s->arena, text);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code sharded_open(struct sharded_store *s, uint32_t shard, uint32_t copy,
                          const struct dr_range *range, struct sharded_copy *out,
                          struct dr_err *err)
{
    const char *url = json_string_value(json_array_get(shard_at(s, shard, "urls"), copy));
    *out = (struct sharded_copy){.table = sharded_name(s, shard)};
    if (url == nullptr || out->table == nullptr) {
        return dr_fail(err, DR_UNREACHABLE, "%s: shard %u has no node", s->table, shard);
    }
    DR_TRY(find_node(s, url, &out->node, err));
    if (s->holds != nullptr) {
        dr_store_set_legal_holds(out->node->store, s->holds->stored);
        dr_store_legal_holds(out->node->store)->is_inverted = s->holds->is_inverted;
    }
    out->schema = dr_sqldb_info(out->node->db)->schema;
    if (range == nullptr) {
        return DR_OK;
    }
    out->range = *range;
    out->range.collection = dr_arena_printf(s->arena, "%s.%s", out->schema, out->table);
    if (range->spec != nullptr) {
        DR_TRY(sharded_spec(s, out, range->spec, &out->range.spec, err));
    }
    /* A move's triggers change the shard's epoch, but not what the job selects. */
    return dr_store_epoch(out->node->store, out->range.collection, &out->range.epoch, err);
}
