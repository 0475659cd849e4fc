/* SPDX-License-Identifier: Apache-2.0 */
/* Converts tables to JSON for users and files, and to and from snapshots. Reading a snapshot
 * validates every number. */
#include <string.h>

#include "base/json_build.h"
#include "base/secret.h"
#include "base/url.h"
#include "tables/catalog/table_private.h"

constexpr size_t DECODE_BLOCK_BYTES = 64 * 1024;
constexpr size_t URL_BYTES = 4096;

/* --- for others --- */

/* The end of the user and password, or NULL if the URL has none. A password may contain unencoded
 * characters, so a later @ counts if the text before it cannot be a host and port. */
static const char *find_secret_end(const char *from)
{
    size_t host = strcspn(from, "/?#");
    size_t path = strcspn(from, "?#");
    const char *at = memrchr(from, '@', host);
    if (at != nullptr) {
        return at + 1;
    }
    const char *colon = memchr(from, ':', host);
    bool is_port =
        colon == nullptr || strspn(colon + 1, "0123456789") + 1 == host - (size_t)(colon - from);
    const char *later = memrchr(from, '@', path);
    return is_port || from[0] == '[' || later == nullptr ? nullptr : later + 1;
}

/* Where the host begins. In a URL that names a database, the adapter's reading counts, since that
 * accepts a password with a plain / or @. */
static const char *find_host(const char *url, const char *login)
{
    const struct dr_url parts = dr_url_split(url, true);
    const char *end = find_secret_end(login);
    const bool is_login_clear = parts.user.at != nullptr && (parts.path.len > 0 || end != nullptr);
    return is_login_clear ? parts.hosts.at : end != nullptr ? end : login;
}

/* The URL without user and password; NULL if a text is not UTF-8. */
static json_t *show_url(const char *engine, const char *url, bool with_secrets)
{
    const char *slashes = strcmp(engine, "sqlite") == 0 ? nullptr : strstr(url, "://");
    if (slashes == nullptr || with_secrets) {
        return json_string(url);
    }
    char options[URL_BYTES];
    const char *host = find_host(url, slashes + 3);
    const char *query = strchrnul(host, '?');
    const char *shown_query =
        dr_secret_is_in(url) ? dr_secret_hide_url(query, options, sizeof options) : query;
    return json_sprintf("%.*s%.*s%s", (int)(slashes + 3 - url), url, (int)(query - host), host,
                        shown_query);
}

static json_t *show_nodes(const struct dr_table_info *t, bool with_secrets)
{
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < t->node_count; i++) {
        const struct dr_table_node *n = &t->node[i];
        DR_AUTO(free) char *url = table_open_url(n->url);
        dr_json_push(&list, json_pack("{s:s, s:o, s:b, s:b, s:o*, s:o*}", "name", n->name, "url",
                                      show_url(t->engine, url, with_secrets), "leaving",
                                      (int)n->is_leaving, "coming", (int)n->is_coming, "down",
                                      n->is_down ? json_true() : nullptr, "front",
                                      n->is_front ? json_true() : nullptr));
    }
    return list;
}

static json_t *show_shards(const struct dr_table_info *t)
{
    json_t *list = json_array();
    char stem[DR_TABLE_STEM_BYTES];
    dr_table_stem(t->name, t->generation, stem);
    for (uint32_t i = 0; list != nullptr && i < t->shard_count; i++) {
        char name[sizeof stem + 16];
        json_t *holders = json_array();
        (void)snprintf(name, sizeof name, "%s_s%u", stem, i);
        for (uint32_t k = 0; holders != nullptr && k < t->shard[i].holder_count; k++) {
            dr_json_push(&holders, json_string(t->node[t->shard[i].holder[k]].name));
        }
        dr_json_push(&list, json_pack("{s:I, s:s, s:o}", "shard", (json_int_t)i, "table", name,
                                      "holders", holders));
    }
    return list;
}

json_t *dr_table_to_json(const struct dr_table_info *t, bool with_secrets)
{
    const char *options = dr_table_of(t)->options;
    json_t *j =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:s, s:s, s:s, s:I, s:s, s:o, s:o}", "name",
                  t->name, "uuid", t->uuid, "engine", t->engine, "columns", t->columns, "extra",
                  t->extra, "rf", (json_int_t)t->rf, "state", dr_table_state_name(t->state),
                  "operation", t->operation, "what", t->what, "version", (json_int_t)t->version,
                  "routing", dr_table_has_front(t) ? "front" : DR_TABLE_ROUTING, "nodes",
                  show_nodes(t, with_secrets), "shards", show_shards(t));
    if (options[0] != '\0') {
        dr_json_put(&j, "options", json_loads(options, 0, nullptr));
    }
    return j;
}

/* --- snapshots --- */

enum node_flag : uint32_t {
    NODE_LEAVES = 1,
    NODE_COMES = 2,
    NODE_DOWN = 4,
    NODE_FRONT = 8,
    NODE_FLAGS = 15
};

static json_t *encode_nodes(const struct dr_table_info *t)
{
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < t->node_count; i++) {
        const struct dr_table_node *n = &t->node[i];
        dr_json_push(&list,
                     json_pack("[s, s, i]", n->name, n->url,
                               (n->is_leaving ? NODE_LEAVES : 0) | (n->is_coming ? NODE_COMES : 0) |
                                   (n->is_down ? NODE_DOWN : 0) | (n->is_front ? NODE_FRONT : 0)));
    }
    return list;
}

static json_t *encode_shards(const struct dr_table_info *t)
{
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < t->shard_count; i++) {
        json_t *holders = json_array();
        for (uint32_t k = 0; holders != nullptr && k < t->shard[i].holder_count; k++) {
            dr_json_push(&holders, json_integer(t->shard[i].holder[k]));
        }
        dr_json_push(&list, holders);
    }
    return list;
}

static void encode_table(struct dr_str *s, const struct dr_table *table)
{
    const struct dr_table_info *t = &table->info;
    json_t *j = json_pack(
        "{s:I, s:s, s:s, s:s, s:s, s:s, s:o, s:s, s:s, s:s, s:I, s:o, s:s, s:s, s:I, s:s}",
        "changed_at", (json_int_t)t->changed_at_index, "columns", t->columns, "creator",
        table->creator, "engine", t->engine, "extra", t->extra, "name", t->name, "nodes",
        encode_nodes(t), "operation", t->operation, "options", table->options, "routing",
        DR_TABLE_ROUTING, "rf", (json_int_t)t->rf, "shards", encode_shards(t), "state",
        dr_table_state_name(t->state), "uuid", t->uuid, "version", (json_int_t)t->version, "what",
        t->what);
    if (t->generation > 0) {
        dr_json_put(&j, "generation", json_integer(t->generation));
    }
    dr_snapshot_add(s, j);
}

void dr_table_set_encode(const void *state, struct dr_str *s)
{
    const struct dr_table_set *set = state;
    dr_str_addc(s, '[');
    for (uint32_t i = 0; i < set->count && s->len <= DR_SNAPSHOT_BYTES_MAX; i++) {
        dr_str_add(s, i == 0 ? "" : ",");
        encode_table(s, set->table[i]);
    }
    dr_str_addc(s, ']');
}

static enum dr_code decode_nodes(struct dr_table_draft *d, const json_t *list, struct dr_err *err)
{
    d->node = dr_arena_array(d->arena, json_array_size(list) + 1, sizeof *d->node);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *one = json_array_get(list, i);
        const json_t *flags = json_array_get(one, 2);
        json_int_t flag = json_integer_value(flags);
        struct dr_table_node n = {.name = json_string_value(json_array_get(one, 0)),
                                  .url = json_string_value(json_array_get(one, 1)),
                                  .is_leaving = (flag & NODE_LEAVES) != 0,
                                  .is_coming = (flag & NODE_COMES) != 0,
                                  .is_down = (flag & NODE_DOWN) != 0,
                                  .is_front = (flag & NODE_FRONT) != 0};
        if (json_array_size(one) != 3 || n.name == nullptr || n.url == nullptr ||
            !json_is_integer(flags) || flag < 0 || flag > NODE_FLAGS) {
            return dr_fail(err, DR_INPUT, "node %zu: expected [name, url, flags]", i);
        }
        d->node[d->info.node_count++] = n;
    }
    return DR_OK;
}

/* Checks that the text is a JSON object in the form that drover writes. */
static enum dr_code check_options(const char *text, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    if (text[0] == '\0') {
        return DR_OK;
    }
    if (strlen(text) > DR_TABLE_OPTIONS_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "table.options: is too long");
    }
    DR_TRY(dr_entry_parse(text, strlen(text), &j, err));
    if (!json_is_object(j) || json_object_size(j) == 0) {
        return dr_fail(err, DR_INPUT, "table.options: is not an object");
    }
    /* writing it again must give the same text */
    DR_AUTO(free) char *again = dr_json_text(j);
    if (again == nullptr) {
        return dr_fail_text(err);
    }
    if (strcmp(again, text) != 0) {
        return dr_fail(err, DR_INPUT, "table.options: is not in its canonical form");
    }
    return DR_OK;
}

static enum dr_code decode_head(struct dr_table_draft *d, const json_t *object,
                                const json_t **nodes, const json_t **shards, struct dr_err *err)
{
    struct dr_jr j;
    const char *routing = "";
    const char *state = "";
    const char *uuid = "";
    uint64_t rf = 0;
    uint64_t generation = 0;
    dr_jr_init(&j, object, "table", err);
    (void)dr_jr_u64(&j, "changed_at", true, 0, (uint64_t)INT64_MAX, &d->info.changed_at_index);
    (void)dr_jr_string(&j, "columns", true, &d->info.columns);
    (void)dr_jr_string(&j, "creator", true, &d->creator);
    (void)dr_jr_string(&j, "engine", true, &d->info.engine);
    (void)dr_jr_string(&j, "extra", true, &d->info.extra);
    (void)dr_jr_u64(&j, "generation", false, 1, DR_TABLE_GENERATION_MAX, &generation);
    (void)dr_jr_string(&j, "name", true, &d->info.name);
    (void)dr_jr_array(&j, "nodes", true, DR_TABLE_NODES_MAX, nodes);
    (void)dr_jr_string(&j, "operation", true, &d->info.operation);
    (void)dr_jr_string(&j, "options", true, &d->options);
    (void)dr_jr_string(&j, "routing", true, &routing);
    (void)dr_jr_u64(&j, "rf", true, 1, DR_TABLE_HOLDERS_MAX, &rf);
    (void)dr_jr_array(&j, "shards", true, DR_TABLE_SHARDS_MAX, shards);
    (void)dr_jr_string(&j, "state", true, &state);
    (void)dr_jr_string(&j, "uuid", true, &uuid);
    (void)dr_jr_u64(&j, "version", true, 1, (uint64_t)INT64_MAX, &d->info.version);
    (void)dr_jr_string(&j, "what", true, &d->info.what);
    DR_TRY(dr_jr_finish(&j));
    if (!dr_uuid_text_is_good(uuid) || !dr_table_state_parse(state, &d->info.state) ||
        strcmp(routing, DR_TABLE_ROUTING) != 0) {
        return dr_fail(err, DR_INPUT, "table: invalid uuid, state or routing");
    }
    dr_copy_text(d->info.uuid, sizeof d->info.uuid, uuid);
    d->info.rf = (uint32_t)rf;
    d->info.generation = (uint32_t)generation;
    d->info.shard_count = (uint32_t)json_array_size(*shards);
    return check_options(d->options, err);
}

static enum dr_code decode_table(struct dr_arena *arena, const json_t *object,
                                 struct dr_table **out, struct dr_err *err)
{
    struct dr_table_draft d = {.arena = arena};
    const json_t *nodes = nullptr;
    const json_t *shards = nullptr;
    DR_TRY(decode_head(&d, object, &nodes, &shards, err));
    DR_TRY(decode_nodes(&d, nodes, err));
    DR_TRY(dr_table_read_placement(shards, d.info.node_count, arena, &d.shard, err));
    DR_TRY(dr_table_draft_check(&d, err));
    dr_table_draft_freeze(&d, out);
    return DR_OK;
}

enum dr_code dr_table_set_decode(const json_t *list, void **out, struct dr_err *err)
{
    size_t count = json_array_size(list);
    enum dr_code rc = DR_OK;
    *out = nullptr;
    if (count == 0 || count > DR_TABLES_MAX) { /* an empty set is left out */
        return dr_fail(err, DR_INPUT, "tables: expected a list of 1 to %d tables", DR_TABLES_MAX);
    }
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DECODE_BLOCK_BYTES);
    struct dr_table_set *set = dr_calloc(1, sizeof *set + count * sizeof(struct dr_table *));
    set->refs = 1;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        struct dr_table *t = nullptr;
        dr_arena_reset(arena);
        rc = decode_table(arena, json_array_get(list, i), &t, err);
        if (rc == DR_OK && i > 0 && strcmp(set->table[i - 1]->info.name, t->info.name) >= 0) {
            rc = dr_fail(err, DR_INPUT, "tables must be sorted by name");
            dr_table_unref(t);
        }
        if (rc == DR_OK) {
            set->table[set->count++] = t;
        } else {
            dr_wrap(err, "table %zu", i);
        }
    }
    if (rc != DR_OK) {
        dr_table_set_unref(set);
        return rc;
    }
    *out = set;
    return DR_OK;
}
