/* SPDX-License-Identifier: Apache-2.0 */
/* Surveys the ordinary table of `table distribute` and `table undistribute`. Adds to the survey
 * "plain": {"node", "obstacles"} and, for a table that exists, what dr_plain_describe tells. */
#include <ctype.h>
#include <string.h>

#include "base/json_build.h"
#include "base/url.h"
#include "shard_admin/plain.h"
#include "tables/runner/fleet_private.h"

/* The name of a destination that is not a front. */
#define DESTINATION "destination"

static bool is_kind(const json_t *request, const char *kind)
{
    return strcmp(dr_json_get_string(request, "kind"), kind) == 0;
}

static bool is_plain_kind(const json_t *request)
{
    return is_kind(request, "table.distribute") || is_kind(request, "table.undistribute");
}

/* The job's URL, with the schema of SCHEMA.TABLE. On MariaDB that is the database. */
static const char *url_in_schema(struct dr_arena *a, const json_t *request)
{
    const char *url = dr_json_get_string(request, "url");
    const char *table = dr_json_get_string(request, "table");
    const char *dot = strrchr(table, '.');
    const struct dr_url parts = dr_url_split(url, true);
    const char *schema = "";
    if (dot == nullptr || parts.hosts.at == nullptr) {
        return url;
    }
    for (const char *at = table; at < dot; at++) {
        schema = dr_arena_printf(a, isalnum((unsigned char)*at) || *at == '_' ? "%s%c" : "%s%%%02X",
                                 schema, (unsigned char)*at);
    }
    if (strcmp(dr_table_engine_of(url), "postgres") == 0) {
        return dr_arena_printf(a, "%s%cschema=%s", url, parts.options.at == nullptr ? '?' : '&',
                               schema);
    }
    return dr_arena_printf(a, "%.*s/%s%s%s", (int)(parts.hosts.at + parts.hosts.len - url), url,
                           schema, parts.options.at == nullptr ? "" : "?",
                           parts.options.at == nullptr ? "" : parts.options.at);
}

static const json_t *find_front(const json_t *nodes, const char *flag, size_t *count_out)
{
    const json_t *front = nullptr;
    *count_out = 0;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        if (dr_json_get_flag(json_array_get(nodes, i), flag)) {
            front = json_array_get(nodes, i);
            (*count_out)++;
        }
    }
    return front;
}

static enum dr_code check_gathering(const json_t *request, const json_t *record, struct dr_err *err)
{
    const char *table = dr_json_get_string(record, "name");
    const char *engine = dr_json_get_string(record, "engine");
    const bool has_url = json_object_get(request, "url") != nullptr;
    size_t fronts = 0;
    (void)find_front(json_object_get(record, "nodes"), "front", &fronts);
    const char *flaw = nullptr;
    if (strcmp(engine, "postgres") != 0 && strcmp(engine, "mysql") != 0) {
        flaw = "only a table on PostgreSQL or MariaDB can be gathered";
    } else if (fronts > 1) {
        flaw = "it has several routers; remove all but one with drover table rebalance --remove";
    } else if (fronts == 1 && has_url) {
        flaw = "it is gathered in the database of its router; leave out --url";
    } else if (fronts == 0 && !has_url) {
        flaw = "it has no router; name the database for the ordinary table with --url";
    }
    return flaw == nullptr ? DR_OK : dr_fail(err, DR_REFUSED, "%s: %s", table, flaw);
}

enum dr_code table_plain_new_node(struct dr_arena *a, const json_t *request, const json_t *record,
                                  struct dr_table_node *out, struct dr_err *err)
{
    const bool is_front = is_kind(request, "table.distribute");
    *out = (struct dr_table_node){.is_front = is_front};
    if (!is_plain_kind(request) || is_front != (record == nullptr)) {
        return DR_OK;
    }
    DR_TRY(is_front ? DR_OK : check_gathering(request, record, err));
    if (json_object_get(request, "url") == nullptr) {
        return DR_OK;
    }
    out->url = url_in_schema(a, request);
    out->name = dr_arena_printf(a, "%s@%s", is_front ? "front" : DESTINATION,
                                dr_table_name_of_url(a, out->url));
    return DR_OK;
}

/* --- facts --- */

/* A node may lack a type, a collation or a function that the definition needs. */
static enum dr_code check_node(const json_t *node, struct dr_store *front, const json_t *definition,
                               struct dr_err *err)
{
    struct dr_store *s = nullptr;
    enum dr_code rc = dr_shard_open(dr_json_get_string(node, "url"), &s, nullptr, err);
    if (rc == DR_OK) {
        rc = dr_plain_check_node(s, front, definition, err);
    }
    dr_store_close(s);
    if (rc == DR_OK || dr_code_retry(rc) != DR_RETRY_NEVER) {
        return rc;
    }
    const struct dr_err why = *err;
    return dr_fail_from(err, DR_REFUSED, &why, "the table cannot be made on %s: %s",
                        dr_json_get_string(node, "name"), why.msg);
}

static bool can_all_be_accepted(const json_t *obstacles)
{
    for (size_t i = 0; i < json_array_size(obstacles); i++) {
        if (json_object_get(json_array_get(obstacles, i), "off") == nullptr) {
            return false;
        }
    }
    return true;
}

static enum dr_code check_shardable(struct dr_store *s, const struct dr_shard_id *id,
                                    const json_t *survey, struct dr_err *err)
{
    const json_t *nodes = json_object_get(survey, "nodes");
    DR_AUTO(json) json_t *definition = nullptr;
    DR_TRY(dr_front_check_table(s, id->table, err));
    DR_TRY(dr_plain_definition(s, id, dr_shard_stem(id->table, "_dr_try").text, &definition, err));
    DR_JSON_EACH (node, nodes) {
        if (dr_json_get_flag(node, "is_alive") && !dr_json_get_flag(node, "is_front")) {
            DR_TRY(check_node(node, s, definition, err));
        }
    }
    return DR_OK;
}

/* Of the table that has the application's name: the plain one, or the front. */
static enum dr_code read_facts(struct dr_store *s, const struct dr_shard_id *id, const char *asked,
                               json_t **out, struct dr_err *err)
{
    json_t *obstacles = nullptr;
    const char *dot = strrchr(asked, '.');
    DR_TRY(dr_plain_describe(s, id, out, err));
    const char *schema = dr_json_get_string(*out, "schema");
    if (dot != nullptr &&
        (strlen(schema) != (size_t)(dot - asked) || strncmp(schema, asked, strlen(schema)) != 0)) {
        return dr_fail(err, DR_NOT_FOUND, "there is no table %s; %s is in %s", asked, id->table,
                       schema);
    }
    DR_TRY(dr_plain_obstacles(s, id, &obstacles, err));
    dr_json_put(out, "obstacles", obstacles);
    return DR_OK;
}

static enum dr_code look(struct dr_store *s, const json_t *request, const json_t *survey,
                         const json_t *home, json_t **out, struct dr_err *err)
{
    const char *asked = dr_json_get_string(request, "table");
    const char *table = dr_table_without_schema(asked);
    const struct dr_shard_id id = {.name = table,
                                   .table = table,
                                   .owner = dr_json_get_string(survey, "uuid"),
                                   .operation = dr_json_get_string(survey, "operation")};
    DR_TRY(dr_plain_check_server(s, is_kind(request, "table.distribute"), err));
    DR_TRY(dr_plain_check_free(s, dr_shard_stem(table, DR_PARKED_PLAIN).text, err));
    DR_TRY(dr_plain_check_free(s, dr_shard_stem(table, DR_FRONT_SPARE).text, err));
    if (!dr_json_get_flag(home, "is_front")) {
        *out = json_object();
        return dr_plain_check_free(s, table, err);
    }
    DR_TRY(read_facts(s, &id, asked, out, err));
    if (dr_json_get_flag(home, "is_new") &&
        can_all_be_accepted(json_object_get(*out, "obstacles"))) {
        DR_TRY(check_shardable(s, &id, survey, err));
    }
    return DR_OK;
}

enum dr_code table_plain_survey(const json_t *request, json_t **survey, struct dr_err *err)
{
    const json_t *nodes = json_object_get(*survey, "nodes");
    const json_t *record = json_object_get(*survey, "record");
    size_t count = 0;
    const json_t *home = find_front(nodes, "is_front", &count);
    home = home != nullptr ? home : find_front(nodes, "is_new", &count);
    const bool is_ready = json_is_object(record)
                              ? is_kind(request, "table.undistribute") &&
                                    strcmp(dr_json_get_string(record, "state"), "ready") == 0
                              : is_kind(request, "table.distribute");
    if (!is_ready || !dr_json_get_flag(home, "is_alive")) {
        return DR_OK; /* the planner says why */
    }
    struct dr_store *s = nullptr;
    json_t *facts = nullptr;
    enum dr_code rc = dr_shard_open(dr_json_get_string(home, "url"), &s, nullptr, err);
    if (rc == DR_OK) {
        rc = look(s, request, *survey, home, &facts, err);
    }
    dr_store_close(s);
    if (rc != DR_OK) {
        json_decref(facts);
        dr_wrap(err, "%s", dr_json_get_string(home, "name"));
        return rc;
    }
    dr_json_put(&facts, "node", json_string(dr_json_get_string(home, "name")));
    dr_json_put(survey, "plain", facts);
    return *survey == nullptr ? dr_fail_text(err) : DR_OK;
}
