/* SPDX-License-Identifier: Apache-2.0 */
/* The connection to one node, and what its errors mean. Nothing but the statement itself is ever
 * sent: Manticore speaks MySQL's protocol but knows little of its session. */
#include <errmsg.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "adapters/manticore/manticore_private.h"
#include "base/fault.h"
#include "base/password.h"
#include "base/redact.h"
#include "base/text.h"
#include "base/url.h"
#include "base/words.h"

constexpr int64_t LIMIT_S_MAX = 604800;
constexpr int ERROR_NO_TABLE = 1146;
constexpr int ERROR_DENIED = 1045;

static enum dr_code fail_url(struct dr_err *err, const char *what)
{
    return dr_fail(err, DR_INPUT,
                   "the Manticore node's URL: %s; write "
                   "manticore://[user:password@]host[:9306][?binary=host:9312]",
                   what);
}

static enum dr_code parse_host(struct manticore_store *s, struct dr_url_part address,
                               struct dr_err *err)
{
    struct dr_url_part host = {};
    s->port = MANTICORE_SQL_PORT;
    const char *wrong = dr_url_address(address, &host, &s->port);
    if (wrong != nullptr || host.len == 0) {
        return fail_url(err, wrong != nullptr ? wrong : "the host is missing");
    }
    return dr_url_decode(host, &s->host, err);
}

static enum dr_code parse_option(struct manticore_store *s, struct dr_url_part option,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    uint64_t n = 0;
    DR_TRY(dr_url_decode(option, &text, err));
    char *value = strchr(text, '=');
    if (value == nullptr) {
        return fail_url(err, "an option without a value");
    }
    *value++ = '\0';
    bool is_limit = strcmp(text, "connect_timeout") == 0 || strcmp(text, "read_timeout") == 0;
    if (is_limit && dr_parse_u64(value, &n) && n > 0 && n <= LIMIT_S_MAX) {
        *(text[0] == 'c' ? &s->connect_s : &s->read_s) = (unsigned)n;
    } else if (strcmp(text, "binary") == 0 && strchr(value, ':') != nullptr) {
        dr_free(s->binary);
        s->binary = dr_strdup(value);
    } else {
        return fail_url(err, "an option that is none of binary=host:port, connect_timeout=S, "
                             "read_timeout=S");
    }
    return DR_OK;
}

static enum dr_code parse_url(struct manticore_store *s, const char *text, struct dr_err *err)
{
    struct dr_url url = dr_url_split(text, true);
    if (url.hosts.at == nullptr) {
        return fail_url(err, "it does not begin with manticore://");
    }
    if (url.path.len > 0 && strspn(url.path.at, "/") < url.path.len) {
        return fail_url(err, "a node has no databases, there is nothing to name behind the host");
    }
    DR_TRY(parse_host(s, url.hosts, err));
    DR_TRY(dr_url_decode(url.user, &s->user, err));
    DR_TRY(dr_url_decode(url.password, &s->password, err));
    while (url.options.at != nullptr) {
        DR_TRY(parse_option(s, dr_url_next(&url.options, '&'), err));
    }
    return DR_OK;
}

static void disconnect(struct manticore_store *s)
{
    if (s->mysql != nullptr) {
        mysql_close(s->mysql);
        s->mysql = nullptr;
    }
}

void manticore_close(struct manticore_store *s)
{
    if (s == nullptr) {
        return;
    }
    disconnect(s);
    dr_text_wipe(s->password);
    dr_free(s->user);
    dr_free(s->host);
    dr_free(s->binary);
    dr_free(s);
}

static enum dr_code fail_connect(const struct manticore_store *s, MYSQL *mysql, struct dr_err *err)
{
    unsigned number = mysql_errno(mysql);
    return dr_fail(err, number == ERROR_DENIED ? DR_DENIED : DR_UNREACHABLE,
                   "Manticore node %s: connect: %s (error %u)", s->shown, mysql_error(mysql),
                   number);
}

static enum dr_code reconnect(struct manticore_store *s, struct dr_err *err)
{
    unsigned protocol = MYSQL_PROTOCOL_TCP, off = 0;
    disconnect(s);
    DR_AUTO(login) struct dr_login login = {};
    DR_TRY(dr_login_read(s->user, s->password, &login, err));
    const char *user = login.user != nullptr ? login.user : "drover";
    MYSQL *mysql = mysql_init(nullptr);
    if (mysql == nullptr) {
        return dr_fail_nomem(err);
    }
    bool is_ok = mysql_options(mysql, MYSQL_OPT_PROTOCOL, &protocol) == 0 &&
                 mysql_options(mysql, MYSQL_OPT_CONNECT_TIMEOUT, &s->connect_s) == 0 &&
                 mysql_options(mysql, MYSQL_OPT_READ_TIMEOUT, &s->read_s) == 0 &&
                 mysql_options(mysql, MYSQL_OPT_WRITE_TIMEOUT, &s->read_s) == 0 &&
                 mysql_options(mysql, MYSQL_OPT_LOCAL_INFILE, &off) == 0 &&
                 mysql_options(mysql, MYSQL_SET_CHARSET_NAME, "utf8mb4") == 0;
    enum dr_code rc = DR_OK;
    if (!is_ok) {
        rc = dr_fail(err, DR_INTERNAL, "libmariadb refuses an option");
    } else if (mysql_real_connect(mysql, s->host, user, dr_or_empty(login.password), nullptr,
                                  s->port, nullptr, 0) == nullptr) {
        rc = dr_password_note_login(fail_connect(s, mysql, err));
    }
    if (rc != DR_OK) {
        mysql_close(mysql);
        return rc;
    }
    s->mysql = mysql;
    return DR_OK;
}

static enum dr_code connect_to_url(struct manticore_store *s, const char *url, struct dr_err *err)
{
    DR_TRY(parse_url(s, url, err));
    bool is_v6 = strchr(s->host, ':') != nullptr;
    (void)snprintf(s->shown, sizeof s->shown, "%s%.200s%s:%u", is_v6 ? "[" : "", s->host,
                   is_v6 ? "]" : "", s->port);
    return reconnect(s, err);
}

enum dr_code manticore_open(const char *url, struct manticore_store **out, struct dr_err *err)
{
    struct manticore_store *s = dr_calloc(1, sizeof *s);
    *out = nullptr;
    s->connect_s = MANTICORE_CONNECT_S;
    s->read_s = MANTICORE_READ_S;
    enum dr_code rc = connect_to_url(s, url, err);
    if (rc != DR_OK) {
        manticore_close(s);
        return rc;
    }
    *out = s;
    return DR_OK;
}

enum dr_code manticore_open_other(const struct manticore_store *s, const char *address,
                                  struct manticore_store **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str url = {};
    *out = nullptr;
    dr_str_add(&url, "manticore://");
    if (s->user != nullptr) {
        dr_str_add_percent(&url, s->user);
        dr_str_addc(&url, ':');
        dr_str_add_percent(&url, s->password == nullptr ? "" : s->password);
        dr_str_addc(&url, '@');
    }
    dr_str_addf(&url, "%s?connect_timeout=%u&read_timeout=%u", address, s->connect_s, s->read_s);
    enum dr_code rc = manticore_open(dr_str_text(&url), out, err);
    if (url.data != nullptr) {
        explicit_bzero(url.data, url.len);
    }
    return rc;
}

static bool refuses_connections(const struct addrinfo *at, unsigned wait_s)
{
    const struct timeval limit = {.tv_sec = wait_s};
    int fd = socket(at->ai_family, at->ai_socktype | SOCK_CLOEXEC, at->ai_protocol);
    if (fd < 0) {
        return false;
    }
    bool is_refused = setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0 &&
                      connect(fd, at->ai_addr, at->ai_addrlen) != 0 && errno == ECONNREFUSED;
    (void)close(fd);
    return is_refused;
}

/* libmariadb has one error number for all failures to connect. */
bool manticore_is_stopped(const struct manticore_store *s, const char *address)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *list = nullptr;
    struct manticore_store other = {};
    char port[16];
    if (parse_host(&other, (struct dr_url_part){address, strlen(address)}, nullptr) != DR_OK) {
        return false;
    }
    (void)snprintf(port, sizeof port, "%u", other.port);
    bool is_stopped = getaddrinfo(other.host, port, &hints, &list) == 0;
    for (const struct addrinfo *at = list; is_stopped && at != nullptr; at = at->ai_next) {
        is_stopped = refuses_connections(at, s->connect_s);
    }
    if (list != nullptr) {
        freeaddrinfo(list);
    }
    dr_free(other.host);
    return is_stopped;
}

/* --- statements --------------------------------------------------------------------------------
 */

/* All errors of a statement are 1064, so the text decides. The first that fits. */
static const struct {
    const char *part;
    enum dr_code code;
} texts[] = {
    {"cannot access directory", DR_INPUT},
    {"no replication ports", DR_REFUSED},
    {"duplicate id", DR_EXISTS},
    {"already a part of cluster", DR_BUSY}, /* on a member that has yet to apply a DROP */
    {"nodes not ready", DR_BUSY},
    {"can not exit", DR_BUSY},
    {"is exiting", DR_BUSY},
    {"error in node state", DR_BUSY},
    {"is not ready", DR_BUSY},
    {"donor", DR_BUSY},
    {"transaction aborted", DR_BUSY},
    {"is locked", DR_BUSY},
    {"maxed out", DR_BUSY},
    {"connection refused", DR_UNREACHABLE},
    {"network error", DR_UNREACHABLE},
    {"timed out", DR_BUSY},
    {"(null)", DR_BUSY}, /* a transfer gives no reason when its connections time out */
    {"already exists", DR_EXISTS},
    {"already part of cluster", DR_CONFLICT},
    {"is not in cluster", DR_CONFLICT},
    {"unable to drop a cluster table", DR_CONFLICT},
    {"unknown cluster", DR_NOT_FOUND},
    {"unknown local table", DR_NOT_FOUND},
    {"no such table", DR_NOT_FOUND},
    {"unknown or wrong type of table", DR_NOT_FOUND},
};

static enum dr_code code_of(unsigned number, const char *text)
{
    if (number == ERROR_NO_TABLE) {
        return DR_NOT_FOUND;
    }
    if (number == ERROR_DENIED) {
        return DR_DENIED;
    }
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (strcasestr(text, texts[i].part) != nullptr) {
            return texts[i].code;
        }
    }
    return DR_INPUT;
}

/* Numbers of the client library mean that the connection is of no use any more. */
static bool is_loss(unsigned number)
{
    return number == 0 || number >= CR_MIN_ERROR;
}

static enum dr_code fail_statement(struct manticore_store *s, const char *sql, bool is_change,
                                   struct dr_err *err)
{
    unsigned number = mysql_errno(s->mysql);
    const char *text = mysql_error(s->mysql);
    const bool has_rows = strstr(sql, " VALUES ") != nullptr;
    int shown = has_rows ? (int)strcspn(sql, "(") : 160;
    if (is_loss(number)) {
        enum dr_code rc =
            dr_fail(err, is_change ? DR_UNKNOWN : DR_UNREACHABLE,
                    "Manticore node %s: \"%.*s\": the answer did not come: %s%s", s->shown, shown,
                    sql, text, is_change ? "; it may have been done" : "");
        disconnect(s);
        return rc;
    }
    enum dr_code rc = code_of(number, text);
    const char *reason = has_rows && rc != DR_DENIED ? dr_redact(text) : text;
    (void)dr_fail(err, rc, "Manticore node %s: \"%.*s\": %s%s", s->shown, shown, sql, reason,
                  rc == DR_REFUSED ? "; a restart frees the ports of deleted clusters" : "");
    return dr_withhold(err, text, rc);
}

/* A node sends nothing between statements, so a readable socket has been closed. */
static bool is_alive(struct manticore_store *s)
{
    char byte;
    if (s->mysql == nullptr) {
        return false;
    }
    ssize_t n = recv((int)mysql_get_socket(s->mysql), &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    return n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR);
}

static enum dr_code read_rows(MYSQL_RES *result, manticore_row_fn row, void *arg,
                              struct dr_err *err)
{
    constexpr int COLUMNS_MAX = 256;
    const char *name[COLUMNS_MAX];
    uint32_t count = mysql_num_fields(result);
    MYSQL_ROW cells;
    if (count > COLUMNS_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "a table with more than 256 columns");
    }
    const MYSQL_FIELD *fields = mysql_fetch_fields(result);
    for (uint32_t i = 0; i < count; i++) {
        name[i] = fields[i].name;
    }
    while ((cells = mysql_fetch_row(result)) != nullptr) {
        DR_TRY(row == nullptr ? DR_OK : row(arg, (const char *const *)cells, name, count, err));
    }
    return DR_OK;
}

static enum dr_code send_statement(struct manticore_store *s, const char *sql, bool is_change,
                                   struct dr_err *err)
{
    if (!is_alive(s)) {
        if (s->has_lock) {
            return dr_fail(err, DR_UNREACHABLE, "Manticore node %s closed the connection",
                           s->shown);
        }
        DR_TRY(reconnect(s, err));
    }
    return mysql_send_query(s->mysql, sql, strlen(sql)) == 0
               ? DR_OK
               : fail_statement(s, sql, is_change, err);
}

static enum dr_code read_reply(struct manticore_store *s, const char *sql, bool is_change,
                               manticore_row_fn row, void *arg, struct dr_err *err)
{
    if (mysql_read_query_result(s->mysql) != 0) {
        return fail_statement(s, sql, is_change, err);
    }
    MYSQL_RES *result = mysql_use_result(s->mysql); /* row by row: a page can be large */
    if (result == nullptr) {
        return mysql_field_count(s->mysql) == 0 ? DR_OK : fail_statement(s, sql, is_change, err);
    }
    enum dr_code rc = read_rows(result, row, arg, err);
    bool is_cut = mysql_errno(s->mysql) != 0;
    mysql_free_result(result);
    s->warnings = mysql_warning_count(s->mysql);
    return is_cut ? fail_statement(s, sql, is_change, err) : rc;
}

enum dr_code manticore_ask(struct manticore_store *s, const char *sql, manticore_row_fn row,
                           void *arg, struct dr_err *err)
{
    DR_TRY(send_statement(s, sql, false, err));
    return read_reply(s, sql, false, row, arg, err);
}

enum dr_code manticore_begin_change(struct manticore_store *s, const char *sql, int wait_ms,
                                    struct dr_err *err)
{
    DR_TRY(dr_fault_pass("manticore.change", err));
    DR_TRY(send_statement(s, sql, true, err));
    struct pollfd reply = {.fd = (int)mysql_get_socket(s->mysql), .events = POLLIN};
    if ((unsigned)wait_ms < s->read_s * 1000 && poll(&reply, 1, wait_ms) == 0) {
        disconnect(s);
        return dr_fail(err, DR_UNKNOWN, "Manticore node %s is still running %.120s", s->shown, sql);
    }
    DR_TRY(read_reply(s, sql, true, nullptr, nullptr, err));
    if (dr_fault_pass("manticore.change.done", err) != DR_OK) {
        return dr_fail(err, DR_UNKNOWN, "fault point: the answer to \"%.160s\" was lost", sql);
    }
    return DR_OK;
}

enum dr_code manticore_change(struct manticore_store *s, const char *sql, struct dr_err *err)
{
    return manticore_begin_change(s, sql, INT32_MAX, err);
}

enum dr_code manticore_change_locked(struct manticore_store *s, const char *table, const char *sql,
                                     struct dr_err *err)
{
    char lock[MANTICORE_SHOWN_BYTES];
    (void)snprintf(lock, sizeof lock, "LOCK TABLES %s READ", table);
    DR_TRY(manticore_ask(s, lock, nullptr, nullptr, err));
    s->has_lock = true;
    enum dr_code rc = manticore_change(s, sql, err);
    if (manticore_ask(s, "UNLOCK TABLES", nullptr, nullptr, nullptr) != DR_OK) {
        disconnect(s);
    }
    s->has_lock = false;
    return rc;
}

void manticore_add_literal(struct dr_str *sql, const char *text)
{
    dr_str_addc(sql, '\'');
    for (; *text != '\0'; text++) {
        dr_str_add(sql, *text == '\'' || *text == '\\' ? "\\" : "");
        dr_str_addc(sql, *text);
    }
    dr_str_addc(sql, '\'');
}

static enum dr_code note_number(void *arg, const char *const *cell, const char *const *name,
                                uint32_t count, struct dr_err *err)
{
    if (count != 1 || cell[0] == nullptr || !dr_parse_u64(cell[0], arg)) {
        return dr_fail(err, DR_INTERNAL, "the node's answer is not a number");
    }
    return DR_OK;
}

enum dr_code manticore_ask_number(struct manticore_store *s, const char *sql, uint64_t *out,
                                  struct dr_err *err)
{
    *out = 0;
    DR_TRY(manticore_ask(s, sql, note_number, out, err));
    if (s->warnings > 0) {
        return dr_fail(
            err, DR_BUSY,
            "Manticore node %s: \"%.160s\": the answer is partial: a node with a part of "
            "the table does not answer",
            s->shown, sql);
    }
    return DR_OK;
}
