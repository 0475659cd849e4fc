/* SPDX-License-Identifier: Apache-2.0 */
/* Connects as psql does: libpq fills in from the service file and the PG* variables what the URL
 * leaves out, and drover's defaults come last. Any thread. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "sql/postgres/postgres_private.h"

/* libpq shows what it has filled in only on a connection. With this one it stops before the
 * network. */
static const char never_connects[] = " password=none ssl_max_protocol_version=none";

static const PQconninfoOption *find(const PQconninfoOption *o, const char *keyword)
{
    while (o->keyword != nullptr && strcmp(o->keyword, keyword) != 0) {
        o++;
    }
    return o;
}

static const char *value_of(const PQconninfoOption *all, const char *keyword)
{
    const char *value = find(all, keyword)->val;
    return value == nullptr ? "" : value;
}

/* Of two values for a keyword the later one counts. */
static void add(struct dr_str *text, const char *keyword, const char *value)
{
    if (value == nullptr) {
        return;
    }
    dr_str_addf(text, " %s='", keyword);
    for (; *value != '\0'; value++) {
        dr_str_add(text, *value == '\'' || *value == '\\' ? "\\" : "");
        dr_str_addc(text, *value);
    }
    dr_str_addc(text, '\'');
}

/* A connection string, and what libpq makes of it. */
struct target {
    struct dr_str text;
    PQconninfoOption *given, *filled;
    char *default_host; /* the socket's folder, if nothing names a host */
    uint32_t limit_s;
    bool forbids_cleartext;
    bool needs_guard; /* libpq cannot forbid that itself */
};

static void dr_auto_target(struct target *t)
{
    if (t->text.data != nullptr) {
        explicit_bzero(t->text.data, t->text.len);
    }
    dr_str_fini(&t->text);
    dr_free(t->default_host);
    PQconninfoFree(t->given);
    PQconninfoFree(t->filled);
}

/* libpq refuses a variable that is set but empty. */
static bool is_left_empty(const char *variable)
{
    const char *value = getenv(variable);
    return value != nullptr && value[0] == '\0';
}

static enum dr_code add_url(struct dr_str *text, const struct dr_sqldb_url *u, struct dr_err *err)
{
    PQconninfoOption *known = PQconninfoParse("", nullptr);
    enum dr_code rc = known == nullptr ? dr_fail_nomem(err) : DR_OK;
    /* A service or the old variable may ask for more. */
    if (u->client_group == nullptr && getenv("PGSERVICE") == nullptr &&
        getenv("PGREQUIRESSL") == nullptr) {
        add(text, "sslmode", is_left_empty("PGSSLMODE") ? "prefer" : nullptr);
        add(text, "gssencmode", is_left_empty("PGGSSENCMODE") ? "disable" : nullptr);
    }
    add(text, "host", u->host);
    if (u->port != 0) {
        dr_str_addf(text, " port=%" PRIu32, u->port);
    }
    if (u->socket != nullptr && u->socket[0] != '/') {
        add(text, "hostaddr", ""); /* one from elsewhere would override a completed URL */
    }
    for (size_t at = 0; rc == DR_OK && at < u->libpq.len;) {
        const char *name = u->libpq.data + at;
        const char *value = name + strlen(name) + 1;
        at += strlen(name) + strlen(value) + 2;
        add(text, name, value);
        if (find(known, name)->keyword == nullptr) {
            rc = dr_fail(err, DR_INPUT,
                         "the SQL server's URL has an option that neither drover nor libpq %d "
                         "knows; see the manual's page \"Connecting\"",
                         PQlibVersion() / 10000);
        }
    }
    add(text, "host", u->socket);
    add(text, "dbname", u->database);
    add(text, "user", u->user);
    add(text, "password", u->password != nullptr && u->password[0] != '\0' ? u->password : nullptr);
    add(text, "service", u->client_group);
    add(text, "sslmode", u->is_tls_exact ? dr_sql_tls_name(u->tls) : nullptr);
    add(text, "sslrootcert", u->tls_ca);
    add(text, "sslcert", u->tls_cert);
    add(text, "sslkey", u->tls_key);
    PQconninfoFree(known);
    return rc;
}

static enum dr_code resolve(const struct dr_sqldb_url *u, struct target *t, struct dr_err *err)
{
    DR_TRY(add_url(&t->text, u, err));
    const size_t own_bytes = t->text.len;
    t->given = PQconninfoParse(dr_str_text(&t->text), nullptr);
    dr_str_add(&t->text, never_connects);
    PGconn *pq = PQconnectStart(t->text.data);
    t->filled = PQconninfo(pq);
    if (t->given == nullptr || t->filled == nullptr) {
        PQfinish(pq);
        return dr_fail_nomem(err);
    }
    t->text.data[t->text.len = own_bytes] = '\0';
    enum dr_code rc = DR_OK;
    if (strstr(PQerrorMessage(pq), "ssl_max_protocol_version") == nullptr) {
        rc = dr_fail(err, DR_INPUT, "connect: %.*s", (int)strcspn(PQerrorMessage(pq), "\n"),
                     PQerrorMessage(pq));
    } else if (value_of(t->filled, "host")[0] == '\0' &&
               value_of(t->filled, "hostaddr")[0] == '\0') {
        t->default_host = dr_strdup(PQhost(pq));
    }
    PQfinish(pq);
    return rc;
}

/* Adds drover's defaults. Returns the limit for connecting, in seconds. */
static uint32_t add_defaults(struct target *t, const struct dr_sqldb_url *u)
{
    enum dr_sql_tls tls = DR_SQL_TLS_OFF;
    uint64_t limit_s = u->connect_s;
    if (u->has_connect_limit || !dr_parse_u64(value_of(t->filled, "connect_timeout"), &limit_s) ||
        limit_s == 0 || limit_s > INT32_MAX) {
        limit_s = u->connect_s;
    }
    dr_str_addf(&t->text, " connect_timeout=%" PRIu64 " client_encoding=UTF8", limit_s);
    if (u->tls >= DR_SQL_TLS_REQUIRE && dr_sql_tls_parse(value_of(t->filled, "sslmode"), &tls) &&
        tls < u->tls) {
        add(&t->text, "sslmode", dr_sql_tls_name(u->tls));
    }
    if (strcmp(value_of(t->filled, "gssencmode"), "prefer") == 0 &&
        find(t->given, "gssencmode")->val == nullptr && getenv("PGGSSENCMODE") == nullptr) {
        add(&t->text, "gssencmode", "disable"); /* looking for a ticket can take seconds */
    }
    if (find(t->filled, "fallback_application_name")->val == nullptr) {
        add(&t->text, "fallback_application_name", "drover");
    }
    if (find(t->filled, "keepalives_idle")->val == nullptr) {
        add(&t->text, "keepalives_idle", "30");
    }
    if (find(t->filled, "tcp_user_timeout")->val == nullptr) {
        dr_str_addf(&t->text, " tcp_user_timeout=%" PRIu32, u->read_s * 1000);
    }
    return (uint32_t)limit_s;
}

/* libpq checks nothing in the mode "require" if the authority's file is missing. */
static bool verifies_server(const struct target *t, const struct dr_sqldb_url *u)
{
    enum dr_sql_tls tls = DR_SQL_TLS_OFF;
    if (!dr_sql_tls_parse(value_of(t->filled, "sslmode"), &tls) || tls < u->tls) {
        tls = u->tls;
    }
    return tls >= DR_SQL_TLS_VERIFY_CA ||
           strcmp(value_of(t->filled, "gssencmode"), "require") == 0 ||
           (tls == DR_SQL_TLS_REQUIRE && access(value_of(t->filled, "sslrootcert"), R_OK) == 0);
}

/* Whoever sets require_auth has chosen the methods. */
static void forbid_cleartext(struct target *t, const struct dr_sqldb_url *u)
{
    const char *addresses = value_of(t->filled, "hostaddr");
    const char *hosts = addresses[0] != '\0' ? addresses : value_of(t->filled, "host");
    t->forbids_cleartext = !u->allows_cleartext && !dr_sqldb_hosts_are_local(hosts) &&
                           !verifies_server(t, u) && value_of(t->filled, "require_auth")[0] == '\0';
    t->needs_guard = t->forbids_cleartext && find(t->filled, "require_auth")->keyword == nullptr;
    if (t->forbids_cleartext && !t->needs_guard) {
        add(&t->text, "require_auth", "!password");
    }
}

static enum dr_code fail_connect(struct pg_conn *c, const struct target *t, struct dr_err *err)
{
    const char *password = PQpass(c->pq);
    const bool has_kept_password =
        t->needs_guard ? strstr(PQerrorMessage(c->pq), PQnoPasswordSupplied) != nullptr
                       : strstr(PQerrorMessage(c->pq), "\"!password\"") != nullptr;
    if (t->forbids_cleartext && has_kept_password && password != nullptr && password[0] != '\0') {
        c->is_lost = true;
        return dr_sqldb_fail_cleartext(c->shown, err);
    }
    return postgres_fail_connect(c, err);
}

/* Connects with an overall timeout, because libpq's applies to each address. Errors are verbose
 * meanwhile, since only that form includes the SQLSTATE. */
static enum dr_code poll_connection(struct pg_conn *c, const struct target *t, struct dr_err *err)
{
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)t->limit_s * 1000;
    PostgresPollingStatusType status = PGRES_POLLING_WRITING;
    bool has_read = false;
    (void)PQsetErrorVerbosity(c->pq, PQERRORS_VERBOSE);
    while (status != PGRES_POLLING_OK) {
        if (status == PGRES_POLLING_FAILED) {
            return fail_connect(c, t, err);
        }
        if (!postgres_wait(c->pq, status == PGRES_POLLING_WRITING, until)) {
            return dr_fail(err, DR_UNREACHABLE, "connect: %s: no answer within %u s", c->shown,
                           t->limit_s);
        }
        status = t->needs_guard ? postgres_poll_guarded(c->pq, &has_read) : PQconnectPoll(c->pq);
    }
    (void)PQsetErrorVerbosity(c->pq, PQERRORS_DEFAULT);
    return DR_OK;
}

/* Ignores notices, except the one with which the server closes an idle connection. */
static void take_notice(void *arg, const PGresult *result)
{
    struct pg_conn *c = arg;
    const char *severity = PQresultErrorField(result, PG_DIAG_SEVERITY_NONLOCALIZED);
    if (severity != nullptr && (strcmp(severity, "FATAL") == 0 || strcmp(severity, "PANIC") == 0)) {
        c->is_lost = true;
    }
}

static enum dr_code connect_once(struct pg_conn *c, const struct target *t, bool is_blocking,
                                 struct dr_err *err)
{
    c->pq = is_blocking ? PQconnectdb(t->text.data) : PQconnectStart(t->text.data);
    if (c->pq == nullptr) {
        return dr_fail_nomem(err);
    }
    (void)PQsetNoticeReceiver(c->pq, take_notice, c);
    if (PQstatus(c->pq) == CONNECTION_BAD) {
        return fail_connect(c, t, err);
    }
    return is_blocking ? DR_OK : poll_connection(c, t, err);
}

/* Leaves out the first `count` hosts. False if none is left. */
static bool skip_hosts(struct target *t, size_t count)
{
    static const char *const lists[] = {"host", "hostaddr", "port"};
    bool has_more = false;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const char *rest = value_of(t->filled, lists[i]);
        for (size_t n = 0; n < count && rest != nullptr; n++) {
            rest = strchr(rest, ',') == nullptr ? nullptr : strchr(rest, ',') + 1;
        }
        add(&t->text, lists[i], rest);
        has_more = has_more || rest != nullptr;
    }
    return has_more;
}

static enum dr_code connect_target(struct pg_conn *c, struct target *t,
                                   const struct dr_sqldb_url *u, struct dr_err *err)
{
    const char *host = t->default_host != nullptr ? t->default_host : value_of(t->filled, "host");
    t->limit_s = add_defaults(t, u);
    forbid_cleartext(t, u);
    (void)snprintf(c->shown, sizeof c->shown, "%.128s:%.40s/%.64s",
                   host[0] != '\0' ? host : value_of(t->filled, "hostaddr"),
                   value_of(t->filled, "port"), value_of(t->filled, "dbname"));
    /* Only the blocking call goes on to the next host when one is silent. The guard must poll, so
     * it starts again after a timeout. */
    const bool has_several =
        strchr(host, ',') != nullptr || strchr(value_of(t->filled, "hostaddr"), ',') != nullptr;
    enum dr_code rc = connect_once(c, t, has_several && !t->needs_guard, err);
    for (size_t n = 1;
         rc == DR_UNREACHABLE && PQstatus(c->pq) != CONNECTION_BAD && skip_hosts(t, n); n++) {
        PQfinish(c->pq);
        dr_err_clear(err);
        rc = connect_once(c, t, false, err);
    }
    DR_TRY(rc);
    return PQsetnonblocking(c->pq, 1) == 0 ? DR_OK : postgres_fail_conn(c, err);
}

enum dr_code postgres_connect(struct pg_conn *c, const struct dr_sqldb_url *u, struct dr_err *err)
{
    DR_AUTO(target) struct target t = {};
    DR_TRY(resolve(u, &t, err));
    return connect_target(c, &t, u, err);
}

void postgres_export_login(void *impl, struct dr_str *out)
{
    PGconn *pq = ((struct pg_conn *)impl)->pq;
    /* Of several hosts, the one that has answered. A service would override the variables. */
    const char *const actual[][2] = {{"host", PQhost(pq)}, {"hostaddr", PQhostaddr(pq)},
                                     {"port", PQport(pq)}, {"password", PQpass(pq)},
                                     {"service", nullptr}, {"application_name", nullptr}};
    PQconninfoOption *all = PQconninfo(pq);
    for (const PQconninfoOption *o = all; o != nullptr && o->keyword != nullptr; o++) {
        const char *value = o->val;
        for (size_t i = 0; i < sizeof actual / sizeof actual[0]; i++) {
            value = strcmp(o->keyword, actual[i][0]) == 0 ? actual[i][1] : value;
        }
        if (o->envvar != nullptr && value != nullptr && value[0] != '\0') {
            dr_str_addf(out, "%s=%s", o->envvar, value);
            dr_str_addc(out, '\0');
        }
    }
    PQconninfoFree(all);
}

/* ---- completing a URL ---- */

static void add_filled(const struct target *t, struct dr_str *options)
{
    static const struct {
        const char *keyword;
        bool is_address; /* written down also if it is libpq's default */
    } kept[] = {
        {"host", true},
        {"hostaddr", true},
        {"port", true},
        {"dbname", true},
        {"user", false},
        {"options", false},
        {"sslmode", false},
        {"sslrootcert", false},
        {"channel_binding", false},
        {"target_session_attrs", false},
    };
    const bool has_service = value_of(t->filled, "service")[0] != '\0';
    const bool names_service = find(t->given, "service")->val != nullptr;
    if (t->default_host != nullptr) {
        dr_sqldb_url_add(options, "host", t->default_host);
    }
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) {
        const PQconninfoOption *o = find(t->filled, kept[i].keyword);
        if (o->val == nullptr || o->val[0] == '\0' || find(t->given, o->keyword)->val != nullptr) {
            continue;
        }
        const bool is_default =
            (o->compiled != nullptr && strcmp(o->val, o->compiled) == 0) ||
            (!has_service && (o->envvar == nullptr || getenv(o->envvar) == nullptr));
        const bool is_variable = strcmp(o->keyword, "options") == 0 && !names_service;
        if (kept[i].is_address || !is_default) {
            dr_sqldb_url_add(options, is_variable ? "pgoptions" : o->keyword, o->val);
        }
    }
}

/* "host=db dbname=shop" */
static enum dr_code add_keywords(const char *text, struct dr_str *options, struct dr_err *err)
{
    PQconninfoOption *all = PQconninfoParse(text, nullptr); /* its message may quote a password */
    if (all == nullptr) {
        return dr_fail(err, DR_INPUT, "not a URL, and not a connection string that libpq can read");
    }
    for (const PQconninfoOption *o = all; o->keyword != nullptr; o++) {
        if (o->val != nullptr && o->val[0] != '\0') {
            dr_sqldb_url_add(options, o->keyword, o->val);
        }
    }
    PQconninfoFree(all);
    return DR_OK;
}

enum dr_code postgres_complete(const char *url, struct dr_str *options, struct dr_err *err)
{
    DR_AUTO(sqldb_url) struct dr_sqldb_url u = {};
    DR_AUTO(target) struct target t = {};
    if (dr_sqldb_url_is_keywords(url)) {
        return add_keywords(url, options, err);
    }
    enum dr_sql_tls tls = DR_SQL_TLS_OFF;
    DR_TRY(dr_sqldb_url_read(url, &u, err));
    DR_TRY(resolve(&u, &t, err));
    PQconninfoOption *mode = (PQconninfoOption *)find(t.filled, "sslmode");
    if (u.tls >= DR_SQL_TLS_REQUIRE && mode->val != nullptr && dr_sql_tls_parse(mode->val, &tls) &&
        tls < u.tls) {
        mode->val[0] = '\0'; /* as an option it would override the URL's ssl=true */
    }
    add_filled(&t, options);
    return DR_OK;
}
