/* SPDX-License-Identifier: Apache-2.0 */
/* One connection: sending, receiving, and what error replies mean. A
 * connection on which anything was lost is closed, because its replies no longer fit its commands.
 */
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/redact.h"
#include "base/words.h"

void redis_node_drop(struct redis_node *n)
{
    if (n->c != nullptr) {
        redis_tls_close(n);
        redisFree(n->c);
        n->c = nullptr;
    }
    n->watch_token = 0;
    n->has_asked_no_touch = false;
    n->traffic = (struct redis_traffic){.shared_until = n->traffic.shared_until};
}

void redis_node_destroy(struct redis_node *n)
{
    if (n != nullptr) {
        redis_node_drop(n);
        dr_free(n->name);
        dr_free(n->host);
        dr_free(n);
    }
}

bool redis_is_error(const redisReply *r, const char *prefix)
{
    return r != nullptr && r->type == REDIS_REPLY_ERROR && dr_starts_with(r->str, prefix);
}

bool redis_is_unknown_command(const redisReply *r)
{
    return redis_is_error(r, "ERR unknown command") ||
           redis_is_error(r, "ERR unknown subcommand") ||
           redis_is_error(r, "ERR Unknown subcommand") ||
           redis_is_error(r, "ERR invalid command") || redis_is_error(r, "ERR unsupported command");
}

bool redis_is_unavailable(const redisReply *r)
{
    return redis_is_unknown_command(r) || redis_is_error(r, "NOPERM");
}

enum dr_code redis_fail_reply(struct redis_node *n, const redisReply *r, const char *what,
                              struct dr_err *err)
{
    static const struct {
        const char *prefix;
        enum dr_code code;
        const char *advice;
    } rules[] = {
        {"NOAUTH", DR_DENIED, "; put user and password into the URL"},
        {"WRONGPASS", DR_DENIED, "; check user and password; rollback takes a new one with --url"},
        {"ERR invalid password", DR_DENIED, "; check the password"},
        {"ERR AUTH", DR_DENIED, "; the server has no password: leave it out of the URL"},
        {"ERR Client sent AUTH", DR_DENIED, "; leave the password out of the URL"},
        {"NOPERM", DR_DENIED, "; the user's ACL does not permit it"},
        {"ERR max number of clients", DR_BUSY, ""},
        {"ERR Connection ", DR_UNREACHABLE, "; the proxy cannot reach a server"},
        {"ERR Broken pipe", DR_UNREACHABLE, "; the proxy cannot reach a server"},
        {"LOADING", DR_BUSY, ""},
        {"BUSY ", DR_BUSY, ""},
        {"MASTERDOWN", DR_BUSY, ""},
        {"TRYAGAIN", DR_BUSY, ""},
        {"CLUSTERDOWN", DR_BUSY, ""},
        {"NOREPLICAS", DR_BUSY, ""},
        {"MISCONF", DR_BUSY, ""},
        {"READONLY", DR_UNREACHABLE, "; it has become a replica"},
        {"OOM", DR_FULL, "; free memory or raise maxmemory"},
        {"WRONGTYPE", DR_CONFLICT, ""},
    };
    if (r == nullptr || r->type != REDIS_REPLY_ERROR) {
        return dr_fail(err, DR_UNSUPPORTED, "redis %s: unexpected reply to %s (type %d)", n->name,
                       what, r == nullptr ? 0 : r->type);
    }
    /* Redis puts keys and arguments in quotes, but also the command that an ACL forbids. */
    char message_text[DR_ERR_BYTES];
    const size_t plain = strcspn(
        r->str, fnmatch("NOPERM * command*([a-z ])", r->str, FNM_EXTMATCH) == 0 ? "" : "'`\"");
    (void)snprintf(message_text, sizeof message_text, "%.*s%s", (int)plain, r->str,
                   dr_redact(r->str + plain));
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (dr_starts_with(r->str, rules[i].prefix)) {
            if (rules[i].code == DR_UNREACHABLE || rules[i].code == DR_DENIED) {
                redis_node_drop(n);
            }
            (void)dr_fail(err, rules[i].code, "redis %s: %s: %.200s%s", n->name, what, message_text,
                          rules[i].advice);
            return dr_withhold(err, r->str + plain, rules[i].code);
        }
    }
    (void)dr_fail(err, DR_UNSUPPORTED, "redis %s: %s: %.200s", n->name, what, message_text);
    return dr_withhold(err, r->str + plain, DR_UNSUPPORTED);
}

static enum dr_code fail_lost(struct redis_node *n, bool is_write, struct dr_err *err)
{
    char why[160];
    if (n->c->err == REDIS_ERR_IO && (errno == EAGAIN || errno == EWOULDBLOCK)) {
        (void)snprintf(why, sizeof why, "no answer within %d ms", REDIS_COMMAND_MS);
    } else {
        (void)snprintf(why, sizeof why, "%s", n->c->errstr);
    }
    n->has_hung_up = n->c->err == REDIS_ERR_EOF ||
                     (n->c->err == REDIS_ERR_IO && (errno == ECONNRESET || errno == EPIPE));
    bool is_nomem = n->c->err == REDIS_ERR_OOM;
    redis_node_drop(n);
    if (is_write) {
        return dr_fail(err, DR_UNKNOWN, "redis %s: %s after a change was sent", n->name, why);
    }
    return is_nomem ? dr_fail_nomem(err)
                    : dr_fail(err, DR_UNREACHABLE, "redis %s: %s", n->name, why);
}

static char *put_length(char *at, char kind, size_t length)
{
    *at = kind;
    for (size_t rest = length; rest >= 10; rest /= 10) {
        at++;
    }
    char *digit = ++at;
    do {
        *digit-- = (char)('0' + length % 10);
        length /= 10;
    } while (length > 0);
    at[1] = '\r';
    at[2] = '\n';
    return at + 3;
}

/* As redisAppendCommandArgv, which in hiredis 0.14 takes a fifth of drover's time in a purge. */
static bool append_command(redisContext *c, int argc, const char **argv, const size_t *bytes)
{
    constexpr size_t BUFFER_BYTES = 8192;
    constexpr size_t FRAMING_BYTES = 32;
    char buf[BUFFER_BYTES];
    char *at = put_length(buf, '*', (size_t)argc);
    for (int i = 0; i < argc; i++) {
        const size_t length = bytes != nullptr ? bytes[i] : strlen(argv[i]);
        at = put_length(at, '$', length);
        if ((size_t)(at - buf) + length + FRAMING_BYTES <= sizeof buf) {
            at = mempcpy(at, argv[i], length);
        } else if (redisAppendFormattedCommand(c, buf, (size_t)(at - buf)) == REDIS_OK &&
                   redisAppendFormattedCommand(c, argv[i], length) == REDIS_OK) {
            at = buf;
        } else {
            return false;
        }
        *at++ = '\r';
        *at++ = '\n';
    }
    return redisAppendFormattedCommand(c, buf, (size_t)(at - buf)) == REDIS_OK;
}

enum dr_code redis_append(struct redis_node *n, int argc, const char **argv, const size_t *bytes,
                          struct dr_err *err)
{
    if (n->c == nullptr) {
        return dr_fail(err, DR_UNREACHABLE, "redis %s: the connection was lost", n->name);
    }
    const size_t buffered = sdslen(n->c->obuf);
    if (!append_command(n->c, argc, argv, bytes)) {
        redis_node_drop(n); /* nothing was sent yet, but what is buffered may be half a command */
        return dr_fail_nomem(err);
    }
    n->traffic.sent_bytes += sdslen(n->c->obuf) - buffered;
    return DR_OK;
}

void redis_flush(struct redis_node *n)
{
    if (n->tls != nullptr) {
        (void)redis_tls_flush(n); /* the next redis_receive reports a failure */
        return;
    }
    int is_done = n->c == nullptr;
    while (!is_done && redisBufferWrite(n->c, &is_done) == REDIS_OK) {
    }
}

enum dr_code redis_receive(struct redis_node *n, bool is_write, redisReply **out,
                           struct dr_err *err)
{
    void *reply = nullptr;
    *out = nullptr;
    if (n->c == nullptr) {
        return dr_fail(err, is_write ? DR_UNKNOWN : DR_UNREACHABLE,
                       "redis %s: the connection was lost", n->name);
    }
    const int status =
        n->tls != nullptr ? redis_tls_get_reply(n, &reply) : redisGetReply(n->c, &reply);
    if (status != REDIS_OK || reply == nullptr) {
        return fail_lost(n, is_write, err);
    }
    *out = reply;
    return DR_OK;
}

enum dr_code redis_receive_transaction(struct redis_node *n, size_t count, redisReply **refusal_out,
                                       redisReply **exec_out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        redisReply *reply = nullptr;
        rc = redis_receive(n, true, &reply, err);
        if (i + 1 == count) {
            *exec_out = reply;
        } else if (redis_is_error(reply, "") && *refusal_out == nullptr) {
            *refusal_out = reply;
        } else {
            freeReplyObject(reply);
        }
    }
    return rc;
}

enum dr_code redis_ask(struct redis_node *n, redisReply **out, struct dr_err *err, int argc,
                       const char **argv)
{
    *out = nullptr;
    DR_TRY(redis_append(n, argc, argv, nullptr, err));
    return redis_receive(n, false, out, err);
}

const char *redis_info_field(const char *info, const char *field, char *buf, size_t buf_bytes)
{
    size_t length = strlen(field);
    buf[0] = '\0';
    for (const char *at = info; at != nullptr && *at != '\0';) {
        if (strncmp(at, field, length) == 0 && at[length] == ':') {
            const char *value = at + length + 1;
            size_t bytes = strcspn(value, "\r\n");
            bytes = bytes < buf_bytes ? bytes : buf_bytes - 1;
            memcpy(buf, value, bytes);
            buf[bytes] = '\0';
            return buf;
        }
        at = strchr(at, '\n');
        at = at == nullptr ? nullptr : at + 1;
    }
    return buf;
}

uint64_t redis_info_number(const char *info, const char *field)
{
    char text[32];
    uint64_t number = 0;
    return dr_parse_u64(redis_info_field(info, field, text, sizeof text), &number) ? number : 0;
}

static const redisReply *find_field(const redisReply *r, const char *field, int type)
{
    for (size_t i = 0; r != nullptr && r->type == REDIS_REPLY_ARRAY && i + 1 < r->elements;
         i += 2) {
        if (r->element[i]->type == REDIS_REPLY_STRING && strcmp(r->element[i]->str, field) == 0 &&
            r->element[i + 1]->type == type) {
            return r->element[i + 1];
        }
    }
    return nullptr;
}

const char *redis_reply_field(const redisReply *r, const char *field)
{
    const redisReply *value = find_field(r, field, REDIS_REPLY_STRING);
    return value == nullptr ? "" : value->str;
}

long long redis_reply_number(const redisReply *r, const char *field)
{
    const redisReply *value = find_field(r, field, REDIS_REPLY_INTEGER);
    return value == nullptr ? -1 : value->integer;
}

const char *redis_printable(struct dr_arena *a, const redisReply *r)
{
    char *text = dr_arena_memdup(a, r->str, r->len + 1);
    for (size_t i = 0; i < r->len; i++) {
        if (text[i] < ' ' || text[i] > '~') {
            text[i] = '?';
        }
    }
    return text;
}
