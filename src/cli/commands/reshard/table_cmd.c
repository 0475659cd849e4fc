/* SPDX-License-Identifier: Apache-2.0 */
/* The commands `table status` and `table route`, from the data folder or a daemon. Main thread. */
#include <stdio.h>
#include <string.h>

#include "cli/commands/reshard/reshard.h"
#include "cli/invocation/names.h"
#include "cli/output/output.h"
#include "cli/remote/remote.h"
#include "tables/catalog/table.h"

/* The length of a list, which a daemon may send as just a number. */
static long long how_many(const json_t *t, const char *key)
{
    const json_t *list = json_object_get(t, key);
    return json_is_integer(list) ? (long long)json_integer_value(list)
                                 : (long long)json_array_size(list);
}

static bool fill_table(void *list, uint64_t row, struct dr_str *cell)
{
    const json_t *t = json_array_get(list, row);
    dr_str_add(&cell[0], dr_json_get_string(t, "name"));
    dr_str_add(&cell[1], dr_json_get_string(t, "state"));
    dr_str_add(&cell[2], dr_json_get_string(t, "engine"));
    dr_str_addf(&cell[3], "%lld", how_many(t, "shards"));
    dr_str_addf(&cell[4], "%lld", dr_json_get_integer(t, "rf"));
    dr_str_addf(&cell[5], "%lld", how_many(t, "nodes"));
    dr_str_add(&cell[6], dr_json_get_string(t, "what"));
    if (dr_json_get_string(t, "operation")[0] != '\0') {
        dr_str_addf(&cell[6], " by %s", dr_json_get_string(t, "operation"));
    }
    return true;
}

static void print_table(const json_t *t)
{
    size_t i;
    json_t *one;
    (void)printf("table %s: %s, %s, %zu shards, rf %lld, map version %lld\n",
                 dr_json_get_string(t, "name"), dr_json_get_string(t, "state"),
                 dr_json_get_string(t, "engine"), dr_json_get_length(t, "shards"),
                 dr_json_get_integer(t, "rf"), dr_json_get_integer(t, "version"));
    if (dr_json_get_string(t, "operation")[0] != '\0') {
        (void)printf("locked by a %s (%s)\n", dr_json_get_string(t, "what"),
                     dr_json_get_string(t, "operation"));
    }
    json_array_foreach(json_object_get(t, "nodes"), i, one)
    {
        (void)printf("%s %s%s%s%s\n", dr_json_get_flag(one, "front") ? "router" : "node",
                     dr_json_get_string(one, "name"),
                     dr_json_get_flag(one, "down") ? " (down)" : "",
                     dr_json_get_flag(one, "leaving") ? " (leaving)" : "",
                     dr_json_get_flag(one, "coming") ? " (new)" : "");
    }
    json_array_foreach(json_object_get(t, "shards"), i, one)
    {
        size_t k;
        json_t *holder;
        (void)printf("shard %zu %s on", i, dr_json_get_string(one, "table"));
        json_array_foreach(json_object_get(one, "holders"), k, holder)
        {
            (void)printf("%s %s", k == 0 ? "" : ",", json_string_value(holder));
        }
        (void)putchar('\n');
    }
}

static const json_t *find(const json_t *list, const char *name)
{
    DR_JSON_EACH (one, list) {
        if (strcmp(dr_json_get_string(one, "name"), name) == 0) {
            return one;
        }
    }
    return nullptr;
}

/* A daemon returns full details for one table, but only summaries in the list. */
static enum dr_code read_there(struct dr_cli *c, json_t **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str path = {};
    DR_AUTO(json) json_t *answer = nullptr;
    bool is_one = c->word_count > 0;
    *out = nullptr;
    dr_str_add(&path, is_one ? "/tables/" : "/tables");
    dr_str_add_percent(&path, is_one ? c->word[0] : "");
    DR_TRY(dr_cli_remote(c, "GET", dr_str_text(&path), nullptr, &answer, err));
    *out = is_one ? json_pack("[O]", answer) : json_incref(json_object_get(answer, "tables"));
    if (*out == nullptr) {
        return dr_fail(err, DR_INTERNAL, "the daemon's answer lists no tables");
    }
    return DR_OK;
}

static enum dr_code read_tables(struct dr_cli *c, json_t **out, struct dr_err *err)
{
    if (c->server != nullptr) {
        return read_there(c, out, err);
    }
    c->error_source = DR_AT_DATA;
    return dr_port_read_files(c->data_dir, out, err);
}

static enum dr_code show(struct dr_cli *c, const json_t *list, struct dr_err *err)
{
    if (c->word_count > 0) {
        const json_t *t = find(list, c->word[0]);
        if (t == nullptr) {
            return dr_fail(err, DR_NOT_FOUND,
                           "there is no sharded table \"%s\"; drover table status lists them",
                           c->word[0]);
        }
        if (c->is_json) {
            return dr_cli_put_json(json_incref((json_t *)t), err);
        }
        print_table(t);
        return DR_OK;
    }
    if (c->is_json) {
        return dr_cli_put_json(json_incref((json_t *)list), err);
    }
    if (json_array_size(list) == 0) {
        dr_cli_say(c, "there is no sharded table; make one with: drover table create");
        return DR_OK;
    }
    static const struct dr_column columns[] = {{.head = "TABLE"},
                                               {.head = "STATE"},
                                               {.head = "ENGINE", .drop_order = 1},
                                               {.head = "SHARDS", .is_number = true},
                                               {.head = "RF", .is_number = true},
                                               {.head = "NODES", .is_number = true},
                                               {.head = "HELD BY", .is_prose = true}};
    dr_cli_put_columns(columns, sizeof columns / sizeof columns[0], (json_t *)list, fill_table);
    return DR_OK;
}

enum dr_code dr_cli_table_status(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    DR_TRY(read_tables(c, &list, err));
    c->error_source = DR_AT_NOTHING;
    return show(c, list, err);
}

/* Prints where rows live, according to the data folder or a daemon. */
static enum dr_code route_here(struct dr_cli *c, const json_t *ids, json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    const enum dr_code rc = read_tables(c, &list, err);
    c->error_source = DR_AT_NOTHING;
    DR_TRY(rc);
    const json_t *t = find(list, c->word[0]);
    if (t == nullptr) {
        return dr_fail(err, DR_NOT_FOUND,
                       "there is no sharded table \"%s\"; drover table status lists them",
                       c->word[0]);
    }
    if (strcmp(dr_json_get_string(t, "routing"), "front") == 0) {
        return dr_fail(err, DR_REFUSED, "table %s: " DR_TABLE_FRONT_ROUTES, c->word[0]);
    }
    const json_t *shards = json_object_get(t, "shards");
    DR_AUTO(json) json_t *answer = json_array();
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        uint32_t n = dr_table_route((uint32_t)json_array_size(shards), id, strlen(id));
        json_t *shard = json_array_get(shards, n);
        json_t *one =
            json_pack("{s:s,s:i,s:O,s:O,s:O}", "id", id, "shard", (int)n, "table",
                      json_object_get(shard, "table"), "holders", json_object_get(shard, "holders"),
                      "version", json_object_get(t, "version"));
        DR_TRY(dr_json_add(answer, one, err));
    }
    *out = json_incref(answer);
    return DR_OK;
}

static enum dr_code route_there(struct dr_cli *c, const json_t *ids, json_t **out,
                                struct dr_err *err)
{
    DR_AUTO(str) struct dr_str path = {};
    DR_AUTO(json) json_t *body = json_pack("{s:O}", "ids", ids);
    dr_str_add(&path, "/tables/");
    dr_str_add_percent(&path, c->word[0]);
    dr_str_add(&path, "/route");
    return body == nullptr ? dr_fail_text(err)
                           : dr_cli_remote(c, "POST", dr_str_text(&path), body, out, err);
}

static const char *holder_text(const json_t *holder)
{
    return json_is_string(holder) ? json_string_value(holder) : dr_json_get_string(holder, "node");
}

enum dr_code dr_cli_table_route(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *answer = nullptr;
    DR_AUTO(json) json_t *ids = nullptr;
    DR_TRY(dr_cli_ids(c, &ids, err));
    DR_TRY(c->server != nullptr ? route_there(c, ids, &answer, err)
                                : route_here(c, ids, &answer, err));
    if (c->is_json) {
        return dr_cli_put_json(json_incref(answer), err);
    }
    DR_JSON_EACH (one, answer) {
        size_t k;
        json_t *holder;
        const json_t *id = json_object_get(one, "id");
        (void)printf("%s: shard %lld, table %s on", json_string_value(id),
                     dr_json_get_integer(one, "shard"), dr_json_get_string(one, "table"));
        json_array_foreach(json_object_get(one, "holders"), k, holder)
        {
            (void)printf("%s %s", k == 0 ? "" : ",", holder_text(holder));
        }
        (void)putchar('\n');
    }
    return DR_OK;
}
