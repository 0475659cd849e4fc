/* SPDX-License-Identifier: Apache-2.0 */
/* Opens and closes connections to MariaDB and MySQL. */
#include <errno.h>
#include <mysqld_error.h>
#include <string.h>
#include <sys/socket.h>

#include "base/words.h"
#include "sql/mariadb/mariadb_private.h"

static bool verify_authority_and_name(MYSQL *mysql, bool is_on)
{
    const my_bool verifies = (my_bool)is_on;
    return mysql_options(mysql, MYSQL_OPT_SSL_VERIFY_SERVER_CERT, &verifies) == 0;
}

#if MARIADB_PACKAGE_VERSION_ID >= 30402
/* From 3.4 on, the library checks the authority and the host's name together or not at all. Cloud
 * SQL's certificates name no host, so a callback takes only the verdict on the chain. */
static thread_local const MYSQL *connecting; /* the callback gets no handle that it can read */

static int judge_chain(void *tls, unsigned flags)
{
    return connecting->net.tls_verify_status != MARIADB_TLS_VERIFY_OK;
}

static bool verify_only_authority(MYSQL *mysql, enum dr_sql_tls mode)
{
    const char *library = nullptr;
    (void)mariadb_get_infov(nullptr, MARIADB_TLS_LIBRARY, &library);
    /* Only OpenSSL has its verdict before the callback. */
    if (!dr_starts_with(dr_or_empty(library), "OpenSSL")) {
        return verify_authority_and_name(mysql, mode == DR_SQL_TLS_VERIFY_CA);
    }
    connecting = mysql;
    /* Verification makes the library insist on TLS, which "preferred" must not. */
    return verify_authority_and_name(mysql, mode >= DR_SQL_TLS_REQUIRE) &&
           mysql_optionsv(mysql, MARIADB_OPT_TLS_VERIFICATION_CALLBACK, judge_chain) == 0;
}
#else
/* Before 3.4, the library checks a named authority without being asked. A later one may be loaded
 * all the same, after the system was upgraded; that must check the name too, rather than nothing.
 */
static bool verify_only_authority(MYSQL *mysql, enum dr_sql_tls mode)
{
    /* old libraries give the version of their server */
    constexpr int FIRST_SERVER_VERSION = 100000;
    const unsigned long version = mysql_get_client_version();
    const bool must_ask = version >= 30400 && version < FIRST_SERVER_VERSION;
    return verify_authority_and_name(mysql, must_ask && mode == DR_SQL_TLS_VERIFY_CA);
}
#endif

static bool set_verification(MYSQL *mysql, const struct dr_sqldb_url *u)
{
    const bool uses_authority =
        u->tls_ca != nullptr && u->tls != DR_SQL_TLS_OFF && u->socket == nullptr;
    if (uses_authority && u->tls != DR_SQL_TLS_VERIFY_FULL) {
        return verify_only_authority(mysql, u->tls);
    }
    return verify_authority_and_name(mysql, u->tls >= DR_SQL_TLS_VERIFY_CA);
}

static enum dr_code set_options(struct mariadb_link_conn *c, const struct dr_sqldb_url *u,
                                struct dr_err *err)
{
    unsigned on = 1;
    /* Otherwise "localhost" would mean the default socket, whatever the port. */
    unsigned protocol = u->socket == nullptr ? MYSQL_PROTOCOL_TCP : MYSQL_PROTOCOL_SOCKET;
    bool is_ok = mysql_options(c->mysql, MYSQL_OPT_PROTOCOL, &protocol) == 0 &&
                 mysql_options(c->mysql, MYSQL_OPT_CONNECT_TIMEOUT, &u->connect_s) == 0 &&
                 mysql_options(c->mysql, MYSQL_OPT_READ_TIMEOUT, &u->read_s) == 0 &&
                 mysql_options(c->mysql, MYSQL_OPT_WRITE_TIMEOUT, &u->read_s) == 0 &&
                 mysql_options(c->mysql, MYSQL_OPT_LOCAL_INFILE, &on) == 0 &&
                 mysql_options(c->mysql, MYSQL_SET_CHARSET_NAME, "utf8mb4") == 0;
    /* The library has no "preferred" mode. With TLS options set it uses TLS if the server offers
     * it; connect_server checks the result. */
    if (is_ok && u->tls != DR_SQL_TLS_OFF && u->socket == nullptr) {
        is_ok = mysql_ssl_set(c->mysql, u->tls_key, u->tls_cert, u->tls_ca, nullptr, nullptr) == 0;
    }
    is_ok = is_ok && set_verification(c->mysql, u);
    /* Only pipe.c uses LOAD DATA LOCAL. Any other request for a file is refused. */
    mariadb_link_refuse_local(c->mysql);
    return is_ok ? DR_OK : dr_fail(err, DR_INTERNAL, "libmariadb refuses an option");
}

static enum dr_code connect_server(struct mariadb_link_conn *c, const struct dr_sqldb_url *u,
                                   struct dr_err *err)
{
    c->mysql = mysql_init(nullptr);
    if (c->mysql == nullptr) {
        return dr_fail_nomem(err);
    }
    DR_TRY(set_options(c, u, err));
    struct mariadb_link_guard guard;
    const bool is_connected = mariadb_link_connect_guarded(c->mysql, u, &guard);
    if (guard.lacks_tls ||
        (is_connected && guard.needs_tls && mysql_get_ssl_cipher(c->mysql) == nullptr)) {
        return dr_fail(err, DR_DENIED,
                       "%s: the server offers no TLS, which the URL requires; switch it on there",
                       c->shown);
    }
    if (is_connected) {
        return DR_OK;
    }
    if (guard.has_kept_password) {
        return dr_sqldb_fail_cleartext(c->shown, err);
    }
    const enum dr_code rc = mariadb_link_fail_conn(c, err);
    dr_wrap(err, "connect");
    return rc;
}

static enum dr_code log_in(struct mariadb_link_conn *c, struct dr_sqldb_url *u, struct dr_err *err)
{
    const bool names_password = u->password != nullptr;
    DR_TRY(mariadb_link_fill_url(u, nullptr, err));
    (void)dr_sqldb_url_show(u, c->shown, sizeof c->shown);
    c->database = dr_strdup(u->database == nullptr ? "" : u->database);
    enum dr_code rc = connect_server(c, u, err);
    if (rc != DR_DENIED || names_password || u->password == nullptr ||
        mysql_errno(c->mysql) != ER_ACCESS_DENIED_ERROR) {
        return rc;
    }
    /* The password of a file or variable may be meant for another account than this one, which
     * has none. */
    mysql_close(c->mysql);
    explicit_bzero(u->password, strlen(u->password));
    if (connect_server(c, u, nullptr) != DR_OK) {
        return rc;
    }
    dr_err_clear(err);
    c->is_lost = false;
    return DR_OK;
}

static void close_conn(void *impl)
{
    DR_AUTO(free) struct mariadb_link_conn *c = impl;
    if (c == nullptr) {
        return;
    }
    mariadb_link_statements_close(c);
    if (c->mysql != nullptr) {
        mysql_close(c->mysql);
    }
    dr_free(c->database);
}

static enum dr_code open_conn(const char *url, void **impl, struct dr_sqldb_info *info,
                              struct dr_err *err)
{
    DR_AUTO(sqldb_url) struct dr_sqldb_url u = {};
    *impl = nullptr;
    DR_TRY(dr_sqldb_url_parse(url, &u, err));
    struct mariadb_link_conn *c = dr_calloc(1, sizeof *c);
    enum dr_code rc = log_in(c, &u, err);
    if (rc == DR_OK) {
        info->is_mysql = mariadb_connection(c->mysql) == 0;
        info->version = (uint32_t)mysql_get_server_version(c->mysql);
        rc = mariadb_link_set_session(c, &u, info, err);
    }
    if (rc != DR_OK) {
        close_conn(c);
        return rc;
    }
    info->dialect = DR_SQL_MARIADB;
    info->database = c->database;
    info->schema = c->database;
    *impl = c;
    return DR_OK;
}

/* Data on an idle connection means that the server is closing it. With TLS it may also be a session
 * ticket, so a ping decides. */
static bool is_conn_alive(void *impl)
{
    struct mariadb_link_conn *c = impl;
    char byte;
    if (c->is_lost) {
        return false;
    }
    ssize_t n = recv((int)mysql_get_socket(c->mysql), &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    bool is_quiet = n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR);
    if (n == 0 || (n < 0 && !is_quiet) || (n > 0 && mysql_get_ssl_cipher(c->mysql) == nullptr) ||
        (n > 0 && mysql_ping(c->mysql) != 0)) {
        c->is_lost = true;
    }
    return !c->is_lost;
}

static struct dr_sqldb_refusal *last_refusal(void *impl)
{
    return &((struct mariadb_link_conn *)impl)->refusal;
}

static unsigned last_trips(void *impl)
{
    return ((const struct mariadb_link_conn *)impl)->last_trips;
}

const struct dr_sqldb_driver *dr_sqldb_mariadb(void)
{
    static const struct dr_sqldb_driver driver = {
        .open = open_conn,
        .close = close_conn,
        .run = mariadb_link_run,
        .last_trips = last_trips,
        .is_alive = is_conn_alive,
        .pipe = mariadb_link_pipe,
        .feed = mariadb_link_feed,
        .refusal = last_refusal,
        .complete = mariadb_link_complete,
    };
    return &driver;
}
