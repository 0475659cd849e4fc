/* SPDX-License-Identifier: Apache-2.0 */
/* What is known of a node: its clusters and tables, for the fleet's survey, and its health. */
#include <stdio.h>
#include <string.h>

#include "adapters/manticore/manticore_private.h"
#include "base/clock.h"
#include "base/json_build.h"
#include "base/words.h"

constexpr int64_t HEALTH_VALID_MS = 2000;
constexpr int64_t HEALTH_WAIT_MS = 500;
constexpr size_t BLOCK_BYTES = 16 * 1024;

/* A node is fit for work when it answers and is not copying whole tables. A cluster without quorum
 * is reported but stops nothing, because the steps that repair it run on this node. */
enum dr_code manticore_health(void *impl, const char *node, struct dr_health *out,
                              struct dr_err *err)
{
    struct manticore_store *s = impl;
    struct manticore_cluster *all = nullptr;
    uint32_t count = 0;
    *out = (struct dr_health){.is_ok = true, .valid_ms = HEALTH_VALID_MS};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    enum dr_code rc = manticore_clusters_read(s, a, &all, &count, err);
    for (uint32_t i = 0; rc == DR_OK && i < count; i++) {
        bool is_moving =
            strcmp(all[i].node_state, "joining") == 0 || strcmp(all[i].node_state, "donor") == 0;
        if (is_moving || (out->is_ok && !manticore_cluster_is_ready(&all[i]))) {
            out->is_ok = out->is_ok && !is_moving;
            out->brake = DR_BRAKE_STATE_TRANSFER;
            (void)snprintf(out->reason, sizeof out->reason,
                           "%.80s: cluster %.32s is %.20s, %.10s; transfer %.4s%% (%.30s)",
                           s->shown, all[i].name, all[i].status, all[i].node_state,
                           all[i].sst_total, all[i].sst_stage);
        }
    }
    out->wait_hint_ms = out->is_ok ? 0 : HEALTH_WAIT_MS;
    return rc;
}

/* "a:9312,a:9312:replication,b:9312,b:9312:replication" -> ["a:9312","b:9312"] */
static json_t *addresses(const char *list)
{
    json_t *j = json_array();
    while (*list != '\0') {
        size_t bytes = strcspn(list, ",");
        static const char replication[] = ":replication";
        size_t tail = sizeof replication - 1;
        bool is_twin = bytes > tail && strncmp(list + bytes - tail, replication, tail) == 0;
        if (bytes > 0 && !is_twin) {
            dr_json_push(&j, json_stringn(list, bytes));
        }
        list += bytes;
        list += *list == ',';
    }
    return j;
}

static enum dr_code add_cluster(json_t *clusters, const struct manticore_cluster *c,
                                struct dr_err *err)
{
    json_t *j =
        json_pack("{s:s,s:s,s:I,s:b,s:s*}", "status", c->status, "node_state", c->node_state,
                  "size", (json_int_t)c->size, "took_writes", c->replicated > 0, "last_error",
                  c->last_error[0] == '\0' ? nullptr : c->last_error);
    dr_json_put(&j, "nodes_set", addresses(c->nodes_set));
    dr_json_put(&j, "nodes_view", addresses(c->nodes_view));
    dr_json_put(&j, "tables", addresses(c->tables));
    return dr_json_set(clusters, c->name, j, err);
}

/* system.TABLE_s<digits> -> its name behind "system.", else NULL */
static const char *shard_of(const char *name, const char *table)
{
    size_t bytes = strlen(table);
    if (!dr_starts_with(name, "system.") || strncasecmp(name + 7, table, bytes) != 0 ||
        !dr_starts_with(name + 7 + bytes, "_s")) {
        return nullptr;
    }
    const char *digits = name + 7 + bytes + 2;
    return *digits != '\0' && strspn(digits, "0123456789") == strlen(digits) ? name + 7 : nullptr;
}

/* One request for facts. README.md lists its keys. */
struct inquiry {
    struct manticore_store *store;
    struct dr_arena *arena;
    const json_t *request;
    json_t *facts;
};

static const char *asked(const struct inquiry *q, const char *key)
{
    return dr_json_get_text(q->request, key);
}

static enum dr_code add_last_cell(void *arg, const char *const *cell, const char *const *name,
                                  uint32_t count, struct dr_err *err)
{
    uint64_t number = 0;
    if (count > 0 && cell[count - 1] != nullptr && dr_parse_u64(cell[count - 1], &number)) {
        *(uint64_t *)arg += number;
    }
    return DR_OK;
}

static enum dr_code add_size(const struct inquiry *q, const char *shard, json_t *into,
                             struct dr_err *err)
{
    uint64_t rows = 0;
    uint64_t bytes = 0;
    const char *sql =
        dr_arena_printf(q->arena, "SELECT * FROM %s.@files LIMIT %d", shard, MANTICORE_PAGE_ROWS);
    DR_TRY(manticore_count_rows(q->store, shard, &rows, err));
    DR_TRY(manticore_ask(q->store, sql, add_last_cell, &bytes, err));
    DR_TRY(dr_json_set(into, "rows", json_integer((json_int_t)rows), err));
    return dr_json_set(into, "bytes", json_integer((json_int_t)bytes), err);
}

/* "started_at" is the node's start on this process's monotonic clock. */
static enum dr_code gather_state(const struct inquiry *q, const char *shard, struct dr_err *err)
{
    uint64_t uptime_s = 0;
    DR_TRY(manticore_ask(q->store, "SHOW STATUS LIKE 'uptime'", add_last_cell, &uptime_s, err));
    const json_int_t started_at = (json_int_t)dr_mono_now() - 1000 * (json_int_t)uptime_s;
    DR_TRY(dr_json_set(q->facts, "started_at", json_integer(started_at), err));
    return add_size(q, shard, q->facts, err);
}

static enum dr_code add_shards(const struct inquiry *q, const char *table, struct dr_err *err)
{
    const json_t *names = json_object_get(q->facts, "system_tables");
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        const char *shard = shard_of(name, table);
        if (shard != nullptr) {
            json_t *j = json_pack("{s:s+,s:b,s:b,s:b}", "name", table, shard + strlen(table),
                                  "exists", 1, "owned", 1, "held", 0);
            DR_TRY(dr_json_add(json_object_get(q->facts, "shards"), j, err));
            DR_TRY(add_size(q, name, j, err));
        }
    }
    return DR_OK;
}

static enum dr_code gather_updates(const struct inquiry *q, struct dr_err *err)
{
    uint64_t count = 0;
    DR_TRY(
        manticore_ask(q->store, "SHOW STATUS LIKE 'command_update'", add_last_cell, &count, err));
    return dr_json_set(q->facts, "takes_updates", json_boolean(count > 0), err);
}

static enum dr_code gather_settings(const struct inquiry *q, struct dr_err *err)
{
    const char *data_dir = nullptr;
    const char *binary = nullptr;
    uint32_t ports = 0;
    DR_TRY(manticore_replication_ports(q->store, &ports, err));
    DR_TRY(manticore_settings(q->store, q->arena, &data_dir, &binary, err));
    if (json_object_update_new(
            q->facts, json_pack("{s:s,s:s,s:s,s:I,s:{},s:{},s:{},s:[],s:[],s:[]}", "data_dir",
                                data_dir, "binary", binary, "sql", q->store->shown,
                                "replication_ports", (json_int_t)ports, "clusters", "wrappers",
                                "notes", "tables", "system_tables", "shards")) != 0) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code gather_clusters(const struct inquiry *q, struct dr_err *err)
{
    struct manticore_cluster *all = nullptr;
    uint32_t count = 0;
    DR_TRY(manticore_clusters_read(q->store, q->arena, &all, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(add_cluster(json_object_get(q->facts, "clusters"), &all[i], err));
    }
    return DR_OK;
}

static enum dr_code gather_tables(const struct inquiry *q, struct dr_err *err)
{
    json_t *system = json_object_get(q->facts, "system_tables");
    const char *table = asked(q, "table");
    DR_TRY(
        manticore_table_names(q->store, false, nullptr, json_object_get(q->facts, "tables"), err));
    DR_TRY(manticore_table_names(q->store, true, nullptr, system, err));
    return table != nullptr ? add_shards(q, table, err) : DR_OK;
}

static enum dr_code gather_wrappers(const struct inquiry *q, struct dr_err *err)
{
    DR_AUTO(json) json_t *names = json_array();
    const char *only = asked(q, "only");
    DR_TRY(manticore_table_names(q->store, false, "shard", names, err));
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        const struct dr_manticore_table *wrapper = nullptr;
        if (only == nullptr || strcasecmp(name, only) == 0) {
            DR_TRY(manticore_table_read(q->store, name, q->arena, &wrapper, err));
        }
        if (wrapper != nullptr) {
            json_t *parts = json_array();
            for (uint32_t k = 0; k < wrapper->part_count; k++) {
                dr_json_push(&parts, json_string(wrapper->part[k]));
            }
            DR_TRY(dr_json_set(json_object_get(q->facts, "wrappers"), name, parts, err));
        }
    }
    return DR_OK;
}

static enum dr_code gather_notes(const struct inquiry *q, struct dr_err *err)
{
    const json_t *tables = json_object_get(q->facts, "system_tables");
    const char *only = asked(q, "only");
    const char *pattern =
        dr_arena_printf(q->arena, "system.%s" DR_MC_NOTES_SUFFIX, only == nullptr ? "*" : only);
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(tables); i++) {
        const char *name = json_string_value(json_array_get(tables, i));
        if (!dr_glob_match(pattern, name)) {
            continue;
        }
        json_t *notes = json_object();
        DR_TRY(dr_json_set(json_object_get(q->facts, "notes"), name, notes, err));
        rc = manticore_notes_read(q->store, name, q->arena, notes, err);
        if (rc == DR_NOT_FOUND) { /* dropped since it was listed */
            rc = DR_OK;
        }
    }
    return rc;
}

/* The node prints one column per line, and does not quote reserved words. */
static json_t *quoted_columns(const char *columns)
{
    DR_AUTO(str) struct dr_str out = {};
    while (!manticore_is_blank(columns)) {
        const char *name = columns + strspn(columns, "\n `");
        const char *rest = name + strcspn(name, " ");
        columns = rest + strcspn(rest, "\n");
        dr_str_addf(&out, "`%.*s`%.*s", (int)strcspn(name, " `"), name, (int)(columns - rest),
                    rest);
    }
    return json_string(dr_str_text(&out));
}

/* A node shows the definition of a shard only by way of an empty table that is made like it. */
static enum dr_code gather_definition(const struct inquiry *q, const char *shard,
                                      struct dr_err *err)
{
    const struct dr_manticore_command drop = {.verb = DR_MC_DROP_TABLE,
                                              .table = DR_MC_CLUSTER_PREFIX "definition"};
    const struct dr_manticore_table *like = nullptr;
    const char *sql = dr_arena_printf(q->arena, "CREATE TABLE %s LIKE %s", drop.table, shard);
    DR_TRY(manticore_send(q->store, &drop, q->arena, err));
    DR_TRY(manticore_change(q->store, sql, err));
    DR_TRY(manticore_table_read(q->store, drop.table, q->arena, &like, err));
    if (like == nullptr) {
        return dr_fail(err, DR_BUSY, "%s was dropped meanwhile", drop.table);
    }
    DR_TRY(dr_json_set(q->facts, "columns", quoted_columns(like->columns), err));
    DR_TRY(dr_json_set(q->facts, "options", json_string(like->options), err));
    return manticore_send(q->store, &drop, q->arena, err);
}

static enum dr_code gather(const struct inquiry *q, struct dr_err *err)
{
    static enum dr_code (*const parts[])(const struct inquiry *, struct dr_err *) = {
        gather_settings, gather_updates,  gather_clusters,
        gather_tables,   gather_wrappers, gather_notes};
    if (asked(q, "size_of") != nullptr) {
        return add_size(q, asked(q, "size_of"), q->facts, err);
    }
    if (asked(q, "state_of") != nullptr) {
        return gather_state(q, asked(q, "state_of"), err);
    }
    if (asked(q, "definition_of") != nullptr) {
        return gather_definition(q, asked(q, "definition_of"), err);
    }
    DR_TRY(manticore_check_version(q->store, err));
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        DR_TRY(parts[i](q, err));
    }
    return DR_OK;
}

/* The facts are the survey's extra. */
enum dr_code manticore_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                   struct dr_err *err)
{
    struct manticore_store *s = impl;
    DR_AUTO(json) json_t *request = nullptr;
    DR_AUTO(json) json_t *facts = json_object();
    DR_AUTO(free) char *text = nullptr;
    DR_TRY(dr_json_parse("request", spec, strlen(spec), &request, err));
    DR_TRY(gather(&(struct inquiry){s, survey->arena, request, facts}, err));
    text = dr_json_text(facts);
    survey->node = dr_arena_alloc(survey->arena, sizeof *survey->node);
    survey->extra = text == nullptr ? nullptr : dr_arena_strdup(survey->arena, text);
    if (survey->extra == nullptr) {
        return dr_fail_text(err);
    }
    survey->node_count = 1;
    survey->node[0] = dr_arena_strdup(survey->arena, s->shown);
    return DR_OK;
}
