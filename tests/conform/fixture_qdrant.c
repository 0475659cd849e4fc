/* SPDX-License-Identifier: Apache-2.0 */
/* The fixture of Qdrant: the server on PATH, or else the stand-in of tests/support. */
#include "conform/conform.h"

#ifdef DROVER_STORE_QDRANT

#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "adapters/qdrant/client.h"

static struct {
    FILE *output;
    pid_t pid;
    char url[128];
    struct dr_qdrant *client;
    struct dr_err err;
} server;

/* Frees `body`. Returns the result's "count", or its length if it is a list. */
static uint64_t call(const char *method, const char *path, char *body)
{
    const struct dr_qdrant_call request = {method, "orders", path, .body = body};
    DR_AUTO(json) json_t *result = nullptr;
    assert_ok(&server, dr_qdrant_ask(server.client, &request, &result, &server.err));
    dr_free(body);
    return json_array_size(result) + dr_json_get_count(result, "count");
}

static bool start(const struct conform_fixture *f)
{
#if !defined DROVER_API || !defined DROVER_RAFT
    (void)puts("SKIP Qdrant: this build cannot run the stand-in");
    return false;
#endif
    char self[4096], pid[16];
    assert_non_null(realpath("/proc/self/exe", self));
    DR_AUTO(free)
    char *command = dr_asprintf("exec python3 '%s/support/qdrant_standin.py' '%s/drover'",
                                DROVER_TESTS_DIR, dirname(self));
    server.output = popen(command, "re"); /* NOLINT(cert-env33-c) */
    assert_non_null(server.output);
    assert_int_equal(fscanf(server.output, "%15s %127s", pid, server.url), 2);
    server.pid = (pid_t)strtol(pid, nullptr, 10);
    assert_true(server.pid > 1);
    assert_ok(&server, dr_qdrant_open(server.url, &server.client, &server.err));
    (void)call("PUT", "", dr_strdup("{\"vectors\": {\"size\": 2, \"distance\": \"Dot\"}}"));
    return true;
}

static void stop(void)
{
    dr_qdrant_close(server.client);
    assert_int_equal(kill(server.pid, SIGTERM), 0);
    assert_int_equal(pclose(server.output), 0);
}

static const char *url(void)
{
    return server.url;
}

#define SPEC(clause, kind)                                                                         \
    "{\"collection\": \"orders\", \"resolved\": \"orders\", \"filter\": {\"" clause                \
    "\": [{\"key\": \"kind\", \"match\": {\"value\": \"" kind "\"}}]}}"

static const char *spec_of(enum conform_selection selection)
{
    static const char *const specs[] = {
        [SELECT_ALL] = SPEC("must_not", "other"),
        [SELECT_DEAD] = SPEC("must", "dead"),
        [SELECT_NONE] = SPEC("must", "other"),
    };
    return specs[selection];
}

static void add_point(const struct conform_row *row, struct dr_str *list)
{
    dr_str_addf(list, "%s{\"id\": %d, \"vector\": [0.5, %d], \"payload\": %s}",
                list->len > 0 ? "," : "", (int)row->id, (int)row->n, conform_row_text(row));
}

static void put_points(const struct dr_str *list)
{
    (void)call("PUT", "/points?wait=true", dr_asprintf("{\"points\": [%s]}", list->data));
}

static void put_row(const struct conform_row *row, const char *node)
{
    DR_AUTO(str) struct dr_str list = {};
    add_point(row, &list);
    put_points(&list);
}

static void make_rows(void)
{
    DR_AUTO(str) struct dr_str list = {};
    for (uint32_t n = 0; n < conform_row_count(C_ORDERS); n++) {
        struct conform_row row;
        conform_row(C_ORDERS, n, &row);
        add_point(&row, &list);
    }
    put_points(&list);
}

static void remove_row(enum conform_collection of, const char *node, int64_t id)
{
    (void)call("POST", "/points/delete?wait=true", dr_asprintf("{\"points\": [%d]}", (int)id));
}

static bool has_row(enum conform_collection of, const char *node, int64_t id)
{
    return call("POST", "/points", dr_asprintf("{\"ids\": [%d]}", (int)id)) == 1;
}

static uint64_t count_rows(enum conform_collection of, const char *node)
{
    return call("POST", "/points/count", dr_strdup("{\"exact\": true}"));
}

const struct conform_fixture conform_qdrant = {
    .name = "qdrant",
    .store = "qdrant",
    .start = start,
    .stop = stop,
    .prefix = "",
    .database = "qdrant",
    .plain_node = "orders",
    .make = make_rows,
    .url = url,
    .put = put_row,
    .remove = remove_row,
    .has = has_row,
    .count = count_rows,
    .id = conform_id_in_text,
    .spec = spec_of,
    .order_count = 20,
};

#endif
