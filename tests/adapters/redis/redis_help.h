/* SPDX-License-Identifier: Apache-2.0 */
/* Real redis-servers for tests: each on a free loopback port with its own folder, stopped at the
 * end of the test whatever happens. Also a raw client, to set the stage and to look afterwards.
 * DROVER_TEST_REDIS_SERVER names another server program, such as Valkey's. */
#pragma once

#include <arpa/inet.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include <fcntl.h>
#include <hiredis/hiredis.h>

#include "adapters/redis/redis_store.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/json.h"
#include "base/str.h"
#include "jobs/redis/stats/keyseq.h"
#include "support/asserts.h"
#include "support/ports.h"

constexpr int SERVERS_MAX = 12;
constexpr int64_t WAIT_MS_MAX = 120000;

struct server {
    int port;
    pid_t pid;
    char name[32]; /* "127.0.0.1:port" */
    char folder[64];
    char options[8][64];
    int option_count;
    redisContext *c;
};

static struct server servers[SERVERS_MAX];
static int server_count;
static struct dr_err err;
static char chosen_program[512]; /* of this test alone, or "" */

static DR_UNUSED void must(enum dr_code rc)
{
    if (rc != DR_OK) {
        print_error("%s: %s\n", dr_code_name(rc), err.msg);
        fail();
    }
}

/* ---- raw commands ---- */

static DR_UNUSED void disconnect(struct server *v)
{
    if (v->c != nullptr) {
        redisFree(v->c);
        v->c = nullptr;
    }
}

static DR_UNUSED bool connect_raw(struct server *v)
{
    static const struct timeval limit = {.tv_sec = 5};
    if (v->c == nullptr) {
        v->c = redisConnectWithTimeout("127.0.0.1", v->port, limit);
    }
    if (v->c != nullptr && v->c->err != 0) {
        disconnect(v);
    }
    return v->c != nullptr;
}

/* The reply is the caller's. NULL: the connection is gone. */
static DR_UNUSED redisReply *raw(struct server *v, const char *format, ...)
{
    redisReply *reply = nullptr;
    va_list args;
    va_start(args, format);
    if (connect_raw(v)) {
        reply = redisvCommand(v->c, format, args);
    }
    va_end(args);
    if (reply == nullptr) {
        disconnect(v);
    }
    return reply;
}

static DR_UNUSED void tell(struct server *v, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    assert_true(connect_raw(v));
    redisReply *reply = redisvCommand(v->c, format, args);
    va_end(args);
    assert_non_null(reply);
    if (reply->type == REDIS_REPLY_ERROR) {
        fail_msg("%s: %s", format, reply->str);
    }
    freeReplyObject(reply);
}

static DR_UNUSED long long number(struct server *v, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    assert_true(connect_raw(v));
    redisReply *reply = redisvCommand(v->c, format, args);
    va_end(args);
    assert_non_null(reply);
    if (reply->type != REDIS_REPLY_INTEGER) {
        fail_msg("%s: %s", format, reply->str);
    }
    long long n = reply->integer;
    freeReplyObject(reply);
    return n;
}

/* Text of a string reply, in a static buffer; "(nil)" when there is none. */
static DR_UNUSED const char *text_of(struct server *v, const char *format, ...)
{
    static char buf[65536];
    va_list args;
    va_start(args, format);
    assert_true(connect_raw(v));
    redisReply *reply = redisvCommand(v->c, format, args);
    va_end(args);
    assert_non_null(reply);
    (void)snprintf(buf, sizeof buf, "%s", reply->str == nullptr ? "(nil)" : reply->str);
    freeReplyObject(reply);
    return buf;
}

/* ---- starting and stopping ---- */

static DR_UNUSED bool is_answering(void *arg)
{
    struct server *v = arg;
    redisReply *reply = raw(v, "PING");
    bool ok = reply != nullptr && strstr(reply->str, "PONG") != nullptr;
    bool needs_password = reply != nullptr && strstr(reply->str, "NOAUTH") != nullptr;
    freeReplyObject(reply);
    return ok || needs_password;
}

static DR_UNUSED const char *server_program(void)
{
    const char *given = getenv("DROVER_TEST_REDIS_SERVER");
    return chosen_program[0] != '\0' ? chosen_program : given != nullptr ? given : "redis-server";
}

/* The servers of this test will be Valkey's. Skips the test if Valkey is not installed. */
static DR_UNUSED void choose_valkey(void)
{
    char command[512];
    char answer[400] = "";
    (void)snprintf(command, sizeof command, "'%s/support/conda.sh' bin valkey", DROVER_TESTS_DIR);
    FILE *f = popen(command, "r"); /* NOLINT(cert-env33-c) */
    assert_non_null(f);
    assert_non_null(fgets(answer, sizeof answer, f));
    answer[strcspn(answer, "\n")] = '\0';
    if (pclose(f) != 0) {
        print_message("SKIP a case on Valkey: %s\n", answer);
        skip();
    }
    (void)snprintf(chosen_program, sizeof chosen_program, "%s/valkey-server", answer);
}

static DR_UNUSED void run_server(struct server *v)
{
    char port[16];
    (void)snprintf(port, sizeof port, "%d", v->port);
    v->pid = fork();
    assert_true(v->pid >= 0);
    if (v->pid == 0) {
        char *argv[64] = {(char *)server_program(),
                          (char *)"--port",
                          port,
                          (char *)"--bind",
                          (char *)"127.0.0.1",
                          (char *)"--save",
                          (char *)"",
                          (char *)"--dir",
                          v->folder,
                          (char *)"--enable-debug-command",
                          (char *)"yes",
                          (char *)"--logfile",
                          (char *)"log",
                          (char *)"--appendfsync",
                          (char *)"no"};
        int argc = 15;
        for (int i = 0; i < v->option_count; i++) {
            argv[argc++] = v->options[i];
        }
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        execvp(argv[0], argv);
        _exit(127);
    }
}

static DR_UNUSED void wait_for_server(struct server *v)
{
    if (!dr_wait_ms(WAIT_MS_MAX, is_answering, v)) {
        fail_msg("%s on port %d does not answer", server_program(), v->port);
    }
}

/* Options are words: "--appendonly", "yes", NULL. */
static DR_UNUSED struct server *start_server(const char *option, ...)
{
    assert_true(server_count < SERVERS_MAX);
    struct server *v = &servers[server_count++];
    *v = (struct server){.port = (int)reserve_port()};
    (void)snprintf(v->name, sizeof v->name, "127.0.0.1:%d", v->port);
    (void)snprintf(v->folder, sizeof v->folder, "/tmp/drover-redis-XXXXXX");
    assert_non_null(mkdtemp(v->folder));
    va_list args;
    va_start(args, option);
    for (const char *o = option; o != nullptr; o = va_arg(args, const char *)) {
        assert_true(v->option_count < 8);
        (void)snprintf(v->options[v->option_count++], sizeof v->options[0], "%s", o);
    }
    va_end(args);
    run_server(v);
    wait_for_server(v);
    return v;
}

static DR_UNUSED void kill_server(struct server *v)
{
    disconnect(v);
    if (v->pid > 0) {
        (void)kill(v->pid, SIGKILL);
        (void)waitpid(v->pid, nullptr, 0);
        v->pid = 0;
    }
}

static DR_UNUSED void restart_server(struct server *v)
{
    kill_server(v);
    run_server(v);
    wait_for_server(v);
}

static DR_UNUSED int stop_servers(void **state)
{
    char command[128];
    (void)state;
    dr_fault_arm(nullptr);
    (void)dr_mem_fail_at(0);
    for (int i = 0; i < server_count; i++) {
        kill_server(&servers[i]);
        (void)snprintf(command, sizeof command, "rm -rf '%s'", servers[i].folder);
        (void)!system(command);
    }
    server_count = 0;
    chosen_program[0] = '\0';
    return 0;
}

static DR_UNUSED bool is_replica_online(void *arg)
{
    const char *info = text_of(arg, "INFO");
    return strstr(info, "state=online") != nullptr &&
           strstr(info, "rdb_bgsave_in_progress:0") != nullptr;
}

static DR_UNUSED struct server *start_replica_of(struct server *primary)
{
    struct server *v = start_server("--repl-diskless-sync-delay", "0", nullptr);
    tell(primary, "CONFIG SET repl-diskless-sync-delay 0");
    tell(v, "REPLICAOF 127.0.0.1 %d", primary->port);
    assert_true(dr_wait_ms(WAIT_MS_MAX, is_replica_online, primary));
    return v;
}

/* ---- a cluster of three primaries ---- */

static const char *cluster_id(struct server *v, char *buf, size_t bytes)
{
    (void)snprintf(buf, bytes, "%s", text_of(v, "CLUSTER MYID"));
    return buf;
}

static DR_UNUSED bool is_cluster_whole(void *arg)
{
    (void)arg;
    for (int i = 0; i < server_count; i++) {
        const char *info = text_of(&servers[i], "CLUSTER INFO");
        if (strstr(info, "cluster_state:ok") == nullptr ||
            strstr(info, "cluster_slots_assigned:16384") == nullptr) {
            return false;
        }
    }
    return true;
}

static DR_UNUSED void start_cluster(void)
{
    static const int first[] = {0, 5461, 10923, 16384};
    for (int i = 0; i < 3; i++) {
        struct server *v =
            start_server("--cluster-enabled", "yes", "--cluster-node-timeout", "2000", nullptr);
        tell(v, "CLUSTER SET-CONFIG-EPOCH %d", i + 1);
        tell(v, "CLUSTER ADDSLOTSRANGE %d %d", first[i], first[i + 1] - 1);
        if (i > 0) {
            tell(&servers[0], "CLUSTER MEET 127.0.0.1 %d", v->port);
        }
    }
    assert_true(dr_wait_ms(WAIT_MS_MAX, is_cluster_whole, nullptr));
}

static DR_UNUSED struct server *owner_of(const char *key)
{
    uint32_t slot = dr_redis_slot(key, strlen(key));
    return &servers[slot <= 5460 ? 0 : slot <= 10922 ? 1 : 2];
}

static DR_UNUSED void set_migrating(uint32_t slot, struct server *from, struct server *to)
{
    char id[64];
    tell(to, "CLUSTER SETSLOT %d IMPORTING %s", (int)slot, cluster_id(from, id, sizeof id));
    tell(from, "CLUSTER SETSLOT %d MIGRATING %s", (int)slot, cluster_id(to, id, sizeof id));
}

static DR_UNUSED void set_moved(uint32_t slot, struct server *from, struct server *to)
{
    char id[64];
    (void)cluster_id(to, id, sizeof id);
    tell(to, "CLUSTER SETSLOT %d NODE %s", (int)slot, id);
    tell(from, "CLUSTER SETSLOT %d NODE %s", (int)slot, id);
    for (int i = 0; i < server_count; i++) {
        tell(&servers[i], "CLUSTER SETSLOT %d NODE %s", (int)slot, id);
    }
}

/* ---- the store under test ---- */

static struct dr_store *store;
static struct dr_batch *batch;
static struct dr_tally tally;
static struct dr_cursor at;

static DR_UNUSED void open_store(const char *url)
{
    must(dr_store_open(url, &store, &err));
    must(dr_batch_create(&batch, &err));
    at.len = 0;
}

static DR_UNUSED void open_on(const struct server *v)
{
    char url[64];
    (void)snprintf(url, sizeof url, "redis://%s", v->name);
    open_store(url);
}

static DR_UNUSED void close_store(void)
{
    dr_store_close(store);
    dr_batch_destroy(batch);
    store = nullptr;
    batch = nullptr;
}

/* One December week of service s1, two applications, two metrics. */
#define JOB(services, rest)                                                                        \
    "{\"kind\":\"redis.purge-stats\",\"services\":" services                                       \
    ",\"applications\":[\"a1\",\"a2\"],\"metrics\":[\"m1\",\"m2\"],\"users\":[],"                  \
    "\"from\":1576454400,\"to\":1576800000" rest "}"
#define JOB_ALL(services, rest)                                                                    \
    "{\"kind\":\"redis.purge-stats\",\"services\":" services                                       \
    ",\"applications\":[],\"metrics\":[],\"users\":[],\"from\":1,\"to\":4102444800" rest "}"

static const char job_s1[] = JOB("[\"s1\"]", "");
static const char job_all_s1[] = JOB_ALL("[\"s1\"]", "");

static DR_UNUSED uint64_t keys_in(const char *spec)
{
    json_t *j = nullptr;
    struct dr_keyseq *seq = nullptr;
    must(dr_json_parse("job", spec, strlen(spec), &j, &err));
    must(dr_keyseq_create(j, "job", &seq, &err));
    uint64_t n = dr_keyseq_count(seq);
    dr_keyseq_destroy(seq);
    json_decref(j);
    return n;
}

static DR_UNUSED struct dr_range by_keys(const struct server *v, const char *spec)
{
    return (struct dr_range){.node = v->name,
                             .collection = "db0.stats",
                             .access = DR_BY_KEYS,
                             .spec = spec,
                             .length = keys_in(spec),
                             .epoch = 1};
}

static DR_UNUSED struct dr_range by_scan(const struct server *v, const char *spec)
{
    return (struct dr_range){
        .node = v->name, .collection = "db0.stats", .access = DR_BY_SCAN, .spec = spec, .epoch = 1};
}

/* The seq's n-th key, in one of four static buffers. */
static DR_UNUSED const char *nth_key(const char *spec, uint64_t n)
{
    static char keys[4][DR_KEYSEQ_KEY_BYTES_MAX];
    static unsigned next;
    json_t *j = nullptr;
    struct dr_keyseq *seq = nullptr;
    struct dr_keyseq_at pos;
    const char *key = nullptr;
    size_t bytes = 0;
    must(dr_json_parse("job", spec, strlen(spec), &j, &err));
    must(dr_keyseq_create(j, "job", &seq, &err));
    dr_keyseq_seek(&pos, seq, n);
    assert_true(dr_keyseq_next(&pos, &key, &bytes));
    char *out = keys[next++ % 4];
    (void)snprintf(out, sizeof keys[0], "%s", key);
    dr_keyseq_destroy(seq);
    json_decref(j);
    return out;
}

/* Set every `step`-th key of the sequence. Returns how many. */
static DR_UNUSED uint64_t fill(struct server *v, const char *spec, uint64_t step)
{
    json_t *j = nullptr;
    struct dr_keyseq *seq = nullptr;
    struct dr_keyseq_at pos;
    const char *key = nullptr;
    size_t bytes = 0;
    uint64_t set = 0;
    must(dr_json_parse("job", spec, strlen(spec), &j, &err));
    must(dr_keyseq_create(j, "job", &seq, &err));
    uint64_t count = dr_keyseq_count(seq);
    assert_true(connect_raw(v));
    for (uint64_t i = 0; i < count; i += step) {
        dr_keyseq_seek(&pos, seq, i);
        assert_true(dr_keyseq_next(&pos, &key, &bytes));
        assert_int_equal(redisAppendCommand(v->c, "SET %b %d", key, bytes, (int)i + 1), REDIS_OK);
        set++;
    }
    for (uint64_t i = 0; i < set; i++) {
        void *reply = nullptr;
        assert_int_equal(redisGetReply(v->c, &reply), REDIS_OK);
        assert_int_equal(((redisReply *)reply)->type, REDIS_REPLY_STATUS);
        freeReplyObject(reply);
    }
    dr_keyseq_destroy(seq);
    json_decref(j);
    return set;
}

static DR_UNUSED void scan_one(const struct dr_range *r, uint64_t items, bool with_values)
{
    const struct dr_budget budget = {
        .items_max = items, .bytes_max = 1 << 26, .ms_max = 10000, .with_values = with_values};
    must(dr_store_scan(store, r, &budget, &at, batch, &err));
}

/* Scan and erase until the end of the range; the sum of all tallies. */
static DR_UNUSED struct dr_tally erase_all(const struct dr_range *r, uint64_t items,
                                           bool with_values)
{
    struct dr_tally sum = {};
    at.len = 0;
    for (int i = 0; i < 100000; i++) {
        scan_one(r, items, with_values);
        must(dr_store_erase(store, r, batch, &tally, &err));
        sum.erased += tally.erased;
        sum.absent += tally.absent;
        sum.changed += tally.changed;
        at = batch->after;
        if (batch->is_end) {
            return sum;
        }
    }
    fail_msg("the range has no end");
    return sum;
}
