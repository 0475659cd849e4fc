/* SPDX-License-Identifier: Apache-2.0 */
/* The fixture of OpenSearch, which also stands for Elasticsearch: one index with one shard. */
#include "conform/conform.h"

#ifdef DROVER_STORE_OPENSEARCH

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "net/http/http.h"

constexpr int64_t TIMEOUT_MS = 120000;
constexpr size_t ANSWER_BYTES_MAX = 1 << 20;

static struct {
    FILE *output;
    pid_t pid;
    char url[256], uuid[64];
    struct dr_http *http;
    struct dr_err err;
} server;

/* `path` follows the name of the index. Release the answer. */
static json_t *call(const char *method, const char *path, const char *body)
{
    DR_AUTO(free) char *address = dr_asprintf("http%s/orders%s", strchr(server.url, ':'), path);
    const struct dr_http_request request = {method,
                                            address,
                                            .timeout_ms = TIMEOUT_MS,
                                            .body = body,
                                            .body_bytes = body != nullptr ? strlen(body) : 0,
                                            .content_type = "application/json",
                                            .answer_bytes_max = ANSWER_BYTES_MAX};
    struct dr_http_answer answer = {};
    json_t *value = nullptr;
    assert_ok(&server, dr_http_run(server.http, &request, &answer, &server.err));
    DR_AUTO(free) char *text = answer.body;
    assert_non_null(text);
    assert_ok(&server, dr_json_parse(path, text, answer.body_bytes, &value, &server.err));
    if (json_object_get(value, "error") != nullptr || dr_json_get_flag(value, "errors")) {
        fail_msg("%s %s: %s", method, address, text);
    }
    return value;
}

/* The mapping has only the field that selects, because the others mix their types. */
static void create_index(void)
{
    json_decref(call("PUT", "",
                     "{\"settings\": {\"number_of_shards\": 1}, \"mappings\": {\"dynamic\": false, "
                     "\"properties\": {\"kind\": {\"type\": \"keyword\"}}}}"));
    DR_AUTO(json) json_t *answer = call("GET", "/_settings?flat_settings=true", nullptr);
    const json_t *settings = json_object_get(json_object_get(answer, "orders"), "settings");
    (void)snprintf(server.uuid, sizeof server.uuid, "%s",
                   dr_json_get_text_or(settings, "index.uuid", ""));
}

static bool start(const struct conform_fixture *f)
{
    static const char command[] = "cd '" DROVER_TESTS_DIR "/support' || exit; "
                                  "why=$(./conda.sh bin opensearch) || exec echo missing \"$why\"; "
                                  "exec python3 -B opensearch_server.py";
    char pid[16];
    server.output = popen(command, "re"); /* NOLINT(cert-env33-c) */
    assert_non_null(server.output);
    assert_int_equal(fscanf(server.output, "%15s %255[^\n]", pid, server.url), 2);
    if (strcmp(pid, "missing") == 0) {
        (void)printf("SKIP OpenSearch: %s\n", server.url);
        assert_int_equal(pclose(server.output), 0);
        return false;
    }
    server.pid = (pid_t)strtol(pid, nullptr, 10);
    assert_true(server.pid > 1);
    assert_ok(&server, dr_http_create(&(struct dr_http_config){}, &server.http, &server.err));
    create_index();
    return true;
}

static void stop(void)
{
    dr_http_destroy(server.http);
    assert_int_equal(kill(server.pid, SIGTERM), 0);
    assert_int_equal(pclose(server.output), 0);
}

static const char *url(void)
{
    return server.url;
}

/* A job, with what its survey would have added. */
static const char *spec_of(enum conform_selection selection)
{
    static char specs[SELECT_NONE + 1][512];
    (void)snprintf(specs[selection], sizeof specs[selection],
                   "{\"index\": \"orders\", \"filter\": {\"bool\": {\"%s\": {\"term\": {\"kind\": "
                   "\"%s\"}}}}, \"planned\": {\"indices\": {\"orders\": {\"uuid\": \"%s\", "
                   "\"view\": {\"match_all\": {}}, \"age\": {\"match_all\": {}}}}}}",
                   selection == SELECT_ALL ? "must_not" : "must",
                   selection == SELECT_DEAD ? "dead" : "other", server.uuid);
    return specs[selection];
}

static void add_document(const struct conform_row *row, struct dr_str *lines)
{
    dr_str_addf(lines, "{\"index\": {\"_id\": \"%d\"}}\n%s\n", (int)row->id, conform_row_text(row));
}

/* No write refreshes the index: the adapter must do that itself. */
static void put_row(const struct conform_row *row, const char *node)
{
    DR_AUTO(str) struct dr_str lines = {};
    add_document(row, &lines);
    json_decref(call("POST", "/_bulk", lines.data));
}

static void make_rows(void)
{
    DR_AUTO(str) struct dr_str lines = {};
    for (uint32_t n = 0; n < conform_row_count(C_ORDERS); n++) {
        struct conform_row row;
        conform_row(C_ORDERS, n, &row);
        add_document(&row, &lines);
    }
    json_decref(call("POST", "/_bulk", lines.data));
}

static void remove_row(enum conform_collection of, const char *node, int64_t id)
{
    DR_AUTO(free) char *path = dr_asprintf("/_doc/%d", (int)id);
    json_decref(call("DELETE", path, nullptr));
}

static bool has_row(enum conform_collection of, const char *node, int64_t id)
{
    DR_AUTO(free) char *path = dr_asprintf("/_doc/%d", (int)id);
    DR_AUTO(json) json_t *answer = call("GET", path, nullptr);
    return dr_json_get_flag(answer, "found");
}

static uint64_t count_rows(enum conform_collection of, const char *node)
{
    json_decref(call("GET", "/_refresh", nullptr));
    DR_AUTO(json) json_t *answer = call("GET", "/_count", nullptr);
    return dr_json_get_count(answer, "count");
}

#define BLOCK(is_on)                                                                               \
    "{\"index\": \"orders\", \"lock\": {\"blocks\": [\"index.blocks.write\"]}, \"is_on\": " is_on  \
    "}"

static bool is_blocked(void)
{
    DR_AUTO(json) json_t *answer = call("GET", "/_settings?flat_settings=true", nullptr);
    const json_t *settings = json_object_get(json_object_get(answer, "orders"), "settings");
    return dr_json_has_text(settings, "index.blocks.write", "true");
}

const struct conform_fixture conform_opensearch = {
    .name = "opensearch",
    .store = "opensearch",
    .start = start,
    .stop = stop,
    .prefix = "",
    .database = "opensearch",
    .plain_node = "orders",
    .make = make_rows,
    .url = url,
    .put = put_row,
    .remove = remove_row,
    .has = has_row,
    .count = count_rows,
    .id = conform_id_in_text,
    .command = BLOCK("true"),
    .undo_command = BLOCK("false"),
    .is_command_done = is_blocked,
    .spec = spec_of,
    .order_count = 20,
    .has_write_times = true,
    .reads_versions = true,
};

#endif
