/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses of SQL servers: scheme, user, password, host, port, database, options. */
#include "store/sqldb_url.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/url.h"

enum {
    PORT_MARIADB = 3306,
    PORT_POSTGRES = 5432,
    CONNECT_S_DEFAULT = 5,
    READ_S_DEFAULT = 60,
    LIMIT_S_MAX = 7 * 24 * 3600,
};

static const struct {
    const char *name;
    enum dr_sql_tls tls;
} tls_modes[] = {
    {"disable", DR_SQL_TLS_OFF},
    {"disabled", DR_SQL_TLS_OFF},
    {"allow", DR_SQL_TLS_PREFER},
    {"prefer", DR_SQL_TLS_PREFER},
    {"preferred", DR_SQL_TLS_PREFER},
    {"require", DR_SQL_TLS_REQUIRE},
    {"required", DR_SQL_TLS_REQUIRE},
    {"verify-ca", DR_SQL_TLS_VERIFY_CA},
    {"verify_ca", DR_SQL_TLS_VERIFY_CA},
    {"verify-full", DR_SQL_TLS_VERIFY_FULL},
    {"verify_identity", DR_SQL_TLS_VERIFY_FULL},
};

/* The text of the URL is never shown: whatever is malformed may be a password. */
static enum dr_code fail_url(struct dr_err *err, const char *what, const char *which)
{
    return dr_fail(err, DR_INPUT,
                   "the SQL server's URL: %s%s; write mysql://user:password@host:port/database or "
                   "postgres://user:password@host:port/database, with user, password and database "
                   "percent-encoded",
                   what, which);
}

static enum dr_code set_tls(struct dr_sqldb_url *u, const char *value, struct dr_err *err)
{
    for (size_t i = 0; i < sizeof tls_modes / sizeof tls_modes[0]; i++) {
        if (strcasecmp(value, tls_modes[i].name) == 0) {
            u->tls = tls_modes[i].tls;
            return DR_OK;
        }
    }
    return fail_url(err,
                    "unknown TLS mode; known: disabled, preferred, required, verify_ca, "
                    "verify_identity (PostgreSQL's names too)",
                    "");
}

static enum dr_code set_limit(uint32_t *limit_s, const char *name, const char *value,
                              struct dr_err *err)
{
    uint64_t n = 0;
    if (!dr_parse_u64(value, &n) || n == 0 || n > LIMIT_S_MAX) {
        return fail_url(err, "expected a number of seconds from 1 to 604800 in option ", name);
    }
    *limit_s = (uint32_t)n;
    return DR_OK;
}

static enum dr_code set_password_env(struct dr_sqldb_url *u, const char *name, struct dr_err *err)
{
    const char *value = getenv(name);
    if (value == NULL) {
        return dr_fail(err, DR_INPUT,
                       "the SQL server's URL names the environment variable %.64s for its "
                       "password, but it is not set",
                       name);
    }
    dr_free(u->password);
    u->password = dr_strdup(value);
    return u->password == NULL ? dr_fail_nomem(err) : DR_OK;
}

static enum dr_code move_text(char **to, char **value)
{
    dr_free(*to);
    *to = *value;
    *value = NULL;
    return DR_OK;
}

static enum dr_code set_option(struct dr_sqldb_url *u, const char *name, char **value,
                               struct dr_err *err)
{
    bool is_pg = u->dialect == DR_SQL_POSTGRES;
    assert(name != NULL);
    assert(*value != NULL);
    if (strncmp(name, "drover.", 7) == 0) {
        return DR_OK;
    }
    if (strcmp(name, "ssl-mode") == 0 || strcmp(name, "sslmode") == 0) {
        return set_tls(u, *value, err);
    }
    if (strcmp(name, "ssl-ca") == 0 || strcmp(name, "ssl_ca") == 0 ||
        strcmp(name, "sslrootcert") == 0) {
        return move_text(&u->tls_ca, value);
    }
    if (strcmp(name, is_pg ? "client_encoding" : "charset") == 0) {
        return DR_OK; /* sessions always use full UTF-8, and the server converts */
    }
    if (is_pg && strcmp(name, "application_name") == 0) {
        return move_text(&u->application_name, value);
    }
    if (strcmp(name, is_pg ? "host" : "socket") == 0 ||
        (!is_pg && strcmp(name, "unix_socket") == 0)) {
        return move_text(&u->socket, value);
    }
    if (strcmp(name, "connect_timeout") == 0) {
        return set_limit(&u->connect_s, name, *value, err);
    }
    if (strcmp(name, "read_timeout") == 0) {
        return set_limit(&u->read_s, name, *value, err);
    }
    if (strcmp(name, "password_env") == 0) {
        return set_password_env(u, *value, err);
    }
    return fail_url(err,
                    "an unknown option; known: ssl-mode, sslmode, ssl-ca, sslrootcert, "
                    "connect_timeout, read_timeout, password_env, drover.*, ",
                    is_pg ? "host, application_name, client_encoding"
                          : "socket, unix_socket, charset");
}

static enum dr_code parse_options(struct dr_sqldb_url *u, struct dr_url_part rest,
                                  struct dr_err *err)
{
    char *name = NULL;
    char *value = NULL;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && rest.len > 0) {
        struct dr_url_part option = dr_url_next(&rest, '&');
        rc = dr_url_decode(dr_url_next(&option, '='), &name, err);
        if (rc == DR_OK) {
            rc = option.at == NULL ? fail_url(err, "an option without a value", "")
                                   : dr_url_decode(option, &value, err);
        }
        if (rc == DR_OK) {
            rc = set_option(u, name, &value, err);
        }
    }
    dr_free(name);
    dr_free(value);
    return rc;
}

enum dr_code dr_sqldb_url_parse(const char *text, struct dr_sqldb_url *out, struct dr_err *err)
{
    *out = (struct dr_sqldb_url){
        .tls = DR_SQL_TLS_PREFER, .connect_s = CONNECT_S_DEFAULT, .read_s = READ_S_DEFAULT};
    const struct dr_url url = dr_url_split(text, true);
    const char *engine = url.hosts.at == NULL ? NULL : dr_url_engine(text);
    if (engine == NULL || (strcmp(engine, "mysql") != 0 && strcmp(engine, "postgres") != 0)) {
        return fail_url(err, "unknown scheme", "");
    }
    out->dialect = strcmp(engine, "mysql") == 0 ? DR_SQL_MARIADB : DR_SQL_POSTGRES;
    out->port = out->dialect == DR_SQL_MARIADB ? PORT_MARIADB : PORT_POSTGRES;
    struct dr_url_part host;
    const char *mistake = dr_url_address(url.hosts, &host, &out->port);
    if (mistake != NULL || url.path.len == 0) {
        return fail_url(err, mistake != NULL ? mistake : "no database", "");
    }
    enum dr_code rc = dr_url_decode(url.password, &out->password, err);
    if (rc == DR_OK && url.user.len > 0) {
        rc = dr_url_decode(url.user, &out->user, err);
    }
    if (rc == DR_OK && host.len > 0) {
        rc = dr_url_decode(host, &out->host, err);
    }
    if (rc == DR_OK) {
        rc = dr_url_decode(url.path, &out->database, err);
    }
    if (rc == DR_OK) {
        rc = parse_options(out, url.options, err);
    }
    if (rc == DR_OK && out->host == NULL && out->socket == NULL) {
        rc = fail_url(err, "neither a host nor a socket", "");
    }
    return rc;
}

void dr_sqldb_url_fini(struct dr_sqldb_url *u)
{
    if (u->password != NULL) {
        explicit_bzero(u->password, strlen(u->password));
    }
    char *part[] = {u->user,   u->password,        u->host, u->database, u->socket,
                    u->tls_ca, u->application_name};
    for (size_t i = 0; i < sizeof part / sizeof part[0]; i++) {
        dr_free(part[i]);
    }
    *u = (struct dr_sqldb_url){0};
}

char *dr_sqldb_url_show(const struct dr_sqldb_url *u, char *buf, size_t buf_bytes)
{
    assert(buf_bytes > 0);
    if (u->socket != NULL) {
        (void)snprintf(buf, buf_bytes, "%.128s, database %.64s", u->socket, u->database);
    } else {
        (void)snprintf(buf, buf_bytes, "%.128s:%u/%.64s", u->host, u->port, u->database);
    }
    return buf;
}

uint32_t dr_sqldb_url_lock_s(const struct dr_sqldb_url *u)
{
    return u->read_s > 1 ? u->read_s / 2 : 1;
}
