/* SPDX-License-Identifier: Apache-2.0 */
/* The real MongoDB of a test program, run by tests/support/mongo_real.py, and clients of it that
 * the adapter has no hand in. Commands are extended JSON in which ' stands for ". */
#pragma once

#include <netdb.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <mongoc/mongoc.h>

#include "base/str.h"
#include "support/asserts.h"

constexpr int SHARDS = 2;
constexpr size_t URI_BYTES = 128;
constexpr size_t COMMAND_BYTES = 8192;

static struct {
    pid_t pid;
    FILE *helper;
    bool is_cluster;
    unsigned port;
    char uri[URI_BYTES];
    char proxy_uri[URI_BYTES]; /* see wire_proxy.py */
    mongoc_client_t *client;
    const char *shard_name[SHARDS];
    char shard_uri[SHARDS][URI_BYTES];
    mongoc_client_t *shard[SHARDS];
} server;

/* ---- commands ---- */

/* Returns a buffer that is valid until the next call. */
static DR_UNUSED const char *vquote(const char *format, va_list args) DR_PRINTF(1, 0);
static DR_UNUSED const char *vquote(const char *format, va_list args)
{
    static char text[COMMAND_BYTES];
    int length = vsnprintf(text, sizeof text, format, args);
    assert_in_range(length, 1, sizeof text - 1);
    for (char *at = strchr(text, '\''); at != nullptr; at = strchr(at, '\'')) {
        *at = '"';
    }
    return text;
}

static DR_UNUSED const char *quote(const char *format, ...) DR_PRINTF(1, 2);
static DR_UNUSED const char *quote(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    const char *text = vquote(format, args);
    va_end(args);
    return text;
}

static DR_UNUSED bson_t *parse(const char *json)
{
    bson_error_t e;
    bson_t *doc = bson_new_from_json((const uint8_t *)json, -1, &e);
    if (doc == nullptr) {
        fail_msg("%s: %s", json, e.message);
    }
    return doc;
}

/* Runs and destroys the command. Returns the caller's reply; any error fails the test. */
static DR_UNUSED bson_t *run_on(mongoc_client_t *client, const char *db, bson_t *command)
{
    bson_error_t e = {};
    bson_t reply;
    if (!mongoc_client_command_simple(client, db, command, nullptr, &reply, &e) ||
        bson_has_field(&reply, "writeErrors")) {
        fail_msg("%.300s: %s %.500s", bson_as_relaxed_extended_json(command, nullptr), e.message,
                 bson_as_relaxed_extended_json(&reply, nullptr));
    }
    bson_t *copy = bson_copy(&reply);
    bson_destroy(&reply);
    bson_destroy(command);
    return copy;
}

#define ask_on(client, db, ...) run_on((client), (db), parse(quote(__VA_ARGS__)))
#define tell_on(client, db, ...) bson_destroy(ask_on((client), (db), __VA_ARGS__))
#define ask(db, ...) ask_on(server.client, (db), __VA_ARGS__)
#define tell(db, ...) tell_on(server.client, (db), __VA_ARGS__)

static DR_UNUSED bson_iter_t field_at(const bson_t *doc, const char *path)
{
    bson_iter_t it, found = {};
    if (!bson_iter_init(&it, doc) || !bson_iter_find_descendant(&it, path, &found)) {
        fail_msg("there is no %s in %.500s", path, bson_as_relaxed_extended_json(doc, nullptr));
    }
    return found;
}

/* Destroys the reply. */
static DR_UNUSED int64_t take_number(bson_t *reply, const char *path)
{
    bson_iter_t it = field_at(reply, path);
    int64_t number = bson_iter_as_int64(&it);
    bson_destroy(reply);
    return number;
}

static DR_UNUSED const char *text_at(const bson_t *doc, const char *path)
{
    bson_iter_t it = field_at(doc, path);
    return bson_iter_utf8(&it, nullptr);
}

/* Steps through an array of documents; *it starts as first_batch(). */
static DR_UNUSED bool next_document(bson_iter_t *it, bson_t *doc_out)
{
    const uint8_t *data = nullptr;
    uint32_t bytes = 0;
    if (!bson_iter_next(it)) {
        return false;
    }
    bson_iter_document(it, &bytes, &data);
    assert_true(bson_init_static(doc_out, data, bytes));
    return true;
}

static DR_UNUSED bson_iter_t first_batch(const bson_t *reply)
{
    bson_iter_t id = field_at(reply, "cursor.id");
    bson_iter_t batch = field_at(reply, "cursor.firstBatch"), it;
    assert_int_equal(bson_iter_as_int64(&id), 0); /* nothing is left for a second batch */
    assert_true(bson_iter_recurse(&batch, &it));
    return it;
}

static DR_UNUSED mongoc_client_t *shard_client(const char *name)
{
    bool is_first = strcmp(server.shard_name[0], name) == 0;
    assert_true(is_first || strcmp(server.shard_name[1], name) == 0);
    return server.is_cluster ? server.shard[is_first ? 0 : 1] : server.client;
}

/* ---- documents ---- */

/* Returns the part of "database.collection" before the dot, valid until the next call. */
static DR_UNUSED const char *database_of(const char *ns)
{
    static char name[64];
    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(ns, "."), ns);
    return name;
}

static DR_UNUSED const char *collection_of(const char *ns)
{
    return strchr(ns, '.') + 1;
}

static DR_UNUSED void append_filled(bson_t *doc, const bson_t *fields, int n)
{
    bson_iter_t it, inner;
    assert_true(BSON_APPEND_INT32(doc, "_id", n) && bson_iter_init(&it, fields));
    while (bson_iter_next(&it)) {
        if (BSON_ITER_HOLDS_UTF8(&it) && strcmp(bson_iter_utf8(&it, nullptr), "$n") == 0) {
            assert_true(BSON_APPEND_INT32(doc, bson_iter_key(&it), n));
        } else if (bson_iter_recurse(&it, &inner) && bson_iter_find(&inner, "$mod")) {
            assert_true(BSON_APPEND_INT32(doc, bson_iter_key(&it), n % bson_iter_int32(&inner)));
        } else {
            assert_true(bson_append_iter(doc, nullptr, 0, &it));
        }
    }
}

/* Inserts {_id: n, fields...} for `count` numbers. "$n" stands for n, {"$mod": m} for n % m. */
static DR_UNUSED void fill(const char *ns, int from, int count, const char *fields)
{
    bson_t *pattern = parse(quote("%s", fields));
    bson_t *command = BCON_NEW("insert", BCON_UTF8(collection_of(ns)));
    bson_t list, doc;
    char digits[16];
    assert_true(BSON_APPEND_ARRAY_BEGIN(command, "documents", &list));
    for (int i = 0; i < count; i++) {
        (void)snprintf(digits, sizeof digits, "%d", i);
        assert_true(BSON_APPEND_DOCUMENT_BEGIN(&list, digits, &doc));
        append_filled(&doc, pattern, from + i);
        assert_true(bson_append_document_end(&list, &doc));
    }
    assert_true(bson_append_array_end(command, &list));
    bson_destroy(run_on(server.client, database_of(ns), command));
    bson_destroy(pattern);
}

/* On a shard's own client, orphans are counted too. */
static DR_UNUSED int64_t count_on(mongoc_client_t *client, const char *ns)
{
    bson_t group;
    bson_t *reply = ask_on(client, database_of(ns),
                           "{'aggregate': '%s', 'pipeline': [{'$count': 'n'}], 'cursor': {}}",
                           collection_of(ns));
    bson_iter_t it = first_batch(reply);
    int64_t count = next_document(&it, &group) ? take_number(bson_copy(&group), "n") : 0;
    bson_destroy(reply);
    return count;
}

static DR_UNUSED int64_t owned(const char *ns)
{
    return count_on(server.client, ns);
}

/* ---- faults ---- */

#define ALWAYS "'alwaysOn'"
#define ONCE "{'times': 1}"
#define WRITE_CONCERN_ERROR                                                                        \
    "'writeConcernError': {'code': 64, 'errmsg': 'timed out', 'errInfo': {'wtimeout': true}}"

/* Returns how often the fail point has been entered since the server started. */
static DR_UNUSED int64_t fail_point(mongoc_client_t *client, const char *name, const char *mode)
{
    return take_number(
        ask_on(client, "admin", "{'configureFailPoint': '%s', 'mode': %s}", name, mode), "count");
}

/* Makes one command fail, and returns the same count. `data` holds more fields of failCommand. */
static DR_UNUSED int64_t fail_command(mongoc_client_t *client, const char *mode, const char *name,
                                      const char *data)
{
    return take_number(ask_on(client, "admin",
                              "{'configureFailPoint': 'failCommand', 'mode': %s, 'data': "
                              "{'failCommands': ['%s'], %s}}",
                              mode, name, data),
                       "count");
}

static DR_UNUSED int64_t stop_failing(mongoc_client_t *client)
{
    return fail_point(client, "failCommand", "'off'");
}

/* Sends a request or rule to the proxy of a cluster. */
static DR_UNUSED int64_t send_to_proxy(const char *json)
{
    char line[32];
    assert_true(dprintf(fileno(server.helper), "%s\n", json) > 0);
    assert_non_null(fgets(line, sizeof line, server.helper));
    return strtoll(line, nullptr, 10);
}

#define proxy(...) send_to_proxy(quote(__VA_ARGS__))
#define clear_proxy() proxy("{'clear': 1}")
#define start_counting() proxy("{'start_counting': 1}")
#define counter(name) proxy("{'counter': '%s'}", (name))

/* ---- start and end ---- */

static DR_UNUSED mongoc_client_t *connect_to(const char *uri)
{
    char patient[2 * URI_BYTES];
    (void)snprintf(patient, sizeof patient, "%s?serverSelectionTryOnce=false", uri);
    mongoc_client_t *client = mongoc_client_new(patient);
    assert_non_null(client);
    (void)mongoc_client_set_error_api(client, MONGOC_ERROR_API_VERSION_2);
    return client;
}

static DR_UNUSED void start_helper(const char *kind, const char *first, const char *second)
{
    int ends[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
    server.pid = fork();
    assert_true(server.pid >= 0);
    if (server.pid == 0) {
        (void)dup2(ends[1], STDIN_FILENO);
        (void)dup2(ends[1], STDOUT_FILENO);
        (void)execlp("python3", "python3", DROVER_TESTS_DIR "/support/mongo_real.py", kind, first,
                     second, (char *)nullptr);
        _exit(127);
    }
    (void)close(ends[1]);
    server.helper = fdopen(ends[0], "r");
    assert_non_null(server.helper);
}

/* Takes the arguments of mongo_real.py; `second` is NULL for a replica set. Returns false, after a
 * SKIP line about `what`, if MongoDB is not installed. */
static DR_UNUSED bool start_server(const char *what, const char *kind, const char *first,
                                   const char *second)
{
    char line[512], *at = line;
    start_helper(kind, first, second);
    if (fgets(line, sizeof line, server.helper) == nullptr) {
        (void)fprintf(stderr, "no answer from mongo_real.py\n");
        exit(1);
    }
    if (strncmp(line, "SKIP ", 5) == 0) {
        (void)printf("SKIP %s: %s", what, line + 5);
        return false;
    }
    mongoc_init();
    mongoc_log_set_handler(nullptr, nullptr);
    server.is_cluster = second != nullptr;
    server.shard_name[0] = first;
    server.shard_name[1] = second;
    server.port = (unsigned)strtoul(at, &at, 10);
    (void)snprintf(server.uri, URI_BYTES, "mongodb://%s127.0.0.1:%u/",
                   strcmp(kind, "locked-set") == 0 ? "root:root@" : "", server.port);
    (void)snprintf(server.proxy_uri, URI_BYTES, "mongodb://127.0.0.1:%lu/", strtoul(at, &at, 10));
    server.client = connect_to(server.uri);
    for (int i = 0; server.is_cluster && i < SHARDS; i++) {
        (void)snprintf(server.shard_uri[i], URI_BYTES, "mongodb://127.0.0.1:%lu/",
                       strtoul(at, &at, 10));
        server.shard[i] = connect_to(server.shard_uri[i]);
    }
    return true;
}

static DR_UNUSED void stop_server(void)
{
    mongoc_client_destroy(server.client);
    for (int i = 0; i < SHARDS; i++) {
        mongoc_client_destroy(server.shard[i]);
    }
    (void)fclose(server.helper);
    (void)waitpid(server.pid, nullptr, 0);
    memset(&server, 0, sizeof server);
}

static DR_UNUSED void skip_test(void **state)
{
    (void)state;
    skip();
}

/* Runs the tests, or those that match the pattern in argv[1]. Without MongoDB they are skipped. */
static DR_UNUSED int run_tests_on(const char *kind, struct CMUnitTest *tests, size_t count,
                                  char **argv)
{
    bool is_cluster = strcmp(kind, "cluster") == 0;
    bool is_there =
        start_server(program_invocation_short_name, kind, "a", is_cluster ? "b" : nullptr);
    for (size_t i = 0; !is_there && i < count; i++) {
        tests[i] = (struct CMUnitTest){.name = tests[i].name, .test_func = skip_test};
    }
    cmocka_set_test_filter(argv[1]);
    int failed =
        _cmocka_run_group_tests(program_invocation_short_name, tests, count, nullptr, nullptr);
    stop_server();
    return failed;
}
