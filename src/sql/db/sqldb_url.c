/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the URL of an SQL server as libpq, MySQL, Prisma, SQLAlchemy and JDBC write it. libpq's own
 * parser is not used: it ends a password at its first @, and quotes it in errors. Any thread. */
#include "sql/db/sqldb_url.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/host.h"
#include "base/named.h"
#include "base/password.h"
#include "base/text.h"
#include "base/url.h"
#include "base/words.h"

constexpr int PORT_MARIADB = 3306;
constexpr int PORT_POSTGRES = 5432;
constexpr int64_t CONNECT_S_DEFAULT = 5;
constexpr int64_t READ_S_DEFAULT = 60;
constexpr int64_t LIMIT_S_MAX = 7 * 24 * 3600;
constexpr size_t WORD_BYTES = 64;

enum action {
    TEXT,  /* into the field at `number` */
    LIBPQ, /* passed on as `target` */
    FLOOR, /* "true" asks for at least the TLS mode in `number` */
    TLS_MODE,
    SSL,
    PORT,
    CONNECT_LIMIT,
    READ_LIMIT,
    SCHEMA,
    SEARCH_PATH,
    SERVER_OPTIONS,
    SERVER_TYPE,
    POOLED,
    CLEARTEXT,
    SKIP,
};
enum { MY = 1U << DR_SQL_MARIADB, PG = 1U << DR_SQL_POSTGRES };

#define FIELD(name) TEXT, offsetof(struct dr_sqldb_url, name), nullptr

/* Names are compared in lower case and without - and _. The first row that fits counts. */
static const struct rule {
    const char *names;
    unsigned dialects;
    enum action action;
    size_t number;
    const char *target;
} rules[] = {
    {" user ", MY | PG, FIELD(user)},
    {" password ", MY | PG, FIELD(password)},
    {" passwordenv ", MY | PG, FIELD(password_env)},
    {" dbname database ", MY | PG, FIELD(database)},
    {" host ", PG, FIELD(socket)},
    {" host ", MY, FIELD(host)},
    {" socket unixsocket localsocket ", MY, FIELD(socket)},
    {" sslca sslrootcert ", MY | PG, FIELD(tls_ca)},
    {" serversslcert ", MY, FIELD(tls_ca)},
    {" sslcert ", MY | PG, FIELD(tls_cert)},
    {" sslkey ", MY | PG, FIELD(tls_key)},
    {" readdefaultfile defaultsfile ", MY, FIELD(client_file)},
    {" readdefaultgroup ", MY, FIELD(client_group)},
    {" service ", PG, FIELD(client_group)},
    {" port ", MY | PG, .action = PORT},
    {" sslmode ", MY | PG, .action = TLS_MODE},
    {" ssl usessl requiressl sslaccept ", MY | PG, .action = SSL},
    {" verifyservercertificate sslverifycert ", MY, FLOOR, DR_SQL_TLS_VERIFY_CA, nullptr},
    {" sslverifyidentity sslcheckhostname sslverifyservercert ", MY, FLOOR, DR_SQL_TLS_VERIFY_FULL,
     nullptr},
    {" connecttimeout ", MY | PG, .action = CONNECT_LIMIT},
    {" readtimeout ", MY | PG, .action = READ_LIMIT},
    {" schema ", PG, .action = SCHEMA},
    {" currentschema ", PG, .action = SEARCH_PATH},
    {" options ", PG, SERVER_OPTIONS, .target = "options"},
    {" pgoptions ", PG, LIBPQ, .target = "options"}, /* does not choose the table's schema */
    {" applicationname ", PG, LIBPQ, .target = "application_name"},
    {" channelbinding ", PG, LIBPQ, .target = "channel_binding"},
    {" gssencmode ", PG, LIBPQ, .target = "gssencmode"},
    {" hostaddr ", PG, LIBPQ, .target = "hostaddr"},
    {" targetsessionattrs ", PG, LIBPQ, .target = "target_session_attrs"},
    {" sslpassword ", PG, LIBPQ, .target = "sslpassword"},
    {" targetservertype ", PG, SERVER_TYPE, .target = "target_session_attrs"},
    {" pgbouncer ", PG, .action = POOLED},
    {" allowcleartextpassword allowcleartextpasswords allowpublickeyretrieval ", MY | PG,
     .action = CLEARTEXT},
    /* Sessions always use full UTF-8. The rest tunes an application's own driver or pool. */
    {" clientencoding charset characterencoding useunicode connectionlimit pooltimeout "
     "sockettimeout writetimeout statementcachesize preparedstatementcachesize preparethreshold "
     "maxconnectionlifetime maxidleconnectionlifetime servertimezone binaryprefix localinfile "
     "autoreconnect ssldisabled sslfactory authplugin ",
     MY | PG, .action = SKIP},
};

static const char *const tls_names[] = {
    [DR_SQL_TLS_OFF] = " disable disabled ",
    [DR_SQL_TLS_PREFER] = " prefer preferred allow ",
    [DR_SQL_TLS_REQUIRE] = " require required trust ",
    [DR_SQL_TLS_VERIFY_CA] = " verifyca ",
    [DR_SQL_TLS_VERIFY_FULL] = " verifyfull verifyidentity strict ",
};

static bool reads_default_files = true;

struct reader {
    struct dr_sqldb_url *u;
    bool is_jdbc, is_libpq; /* the latter: a plain scheme, where + is not a space */
    bool is_prisma, trusts_any;
    unsigned position; /* of the option */
    struct dr_err *err;
};

/* The text of the URL is never shown: whatever is malformed may be a password. */
static enum dr_code fail_url(struct dr_err *err, const char *what)
{
    return dr_fail(err, DR_INPUT,
                   "the SQL server's URL: %s; write mysql://user:password@host:port/database or "
                   "postgres://user:password@host:port/database, with user, password and database "
                   "percent-encoded",
                   what);
}

static enum dr_code fail_option(const struct reader *r, const char *what)
{
    return dr_fail(r->err, DR_INPUT, "the SQL server's URL: option %u after the ? %s", r->position,
                   what);
}

static bool is_among(const char *word, const char *words)
{
    char plain[WORD_BYTES] = " ";
    size_t used = 1;
    for (; *word != '\0' && *word != ' ' && used < sizeof plain - 2; word++) {
        if (*word != '-' && *word != '_') {
            plain[used++] = (char)tolower((unsigned char)*word);
        }
    }
    plain[used] = ' ';
    return *word == '\0' && strstr(words, plain) != nullptr;
}

bool dr_sql_tls_parse(const char *name, enum dr_sql_tls *out)
{
    for (enum dr_sql_tls tls = DR_SQL_TLS_OFF; tls <= DR_SQL_TLS_VERIFY_FULL; tls++) {
        if (is_among(name, tls_names[tls])) {
            *out = tls;
            return true;
        }
    }
    return false;
}

const char *dr_sql_tls_name(enum dr_sql_tls tls)
{
    static const char *const names[] = {"disable", "prefer", "require", "verify-ca", "verify-full"};
    return names[tls];
}

bool dr_sqldb_hosts_are_local(const char *hosts)
{
    for (struct dr_url_part rest = {hosts, strlen(dr_or_empty(hosts))}; rest.len > 0;) {
        const struct dr_url_part part = dr_url_next(&rest, ',');
        const bool is_socket = part.len == 0 || part.at[0] == '/' || part.at[0] == '@';
        const bool is_v6 = memchr(part.at, ':', part.len) != nullptr;
        DR_AUTO(free) char *text = dr_asprintf(is_v6 ? "[%.*s]" : "%.*s", (int)part.len, part.at);
        struct dr_host host;
        if (!is_socket && !(dr_host_parse(text, strlen(text), &host) && host.is_loopback)) {
            return false;
        }
    }
    return true;
}

enum dr_code dr_sqldb_fail_cleartext(const char *shown, struct dr_err *err)
{
    return dr_fail(err, DR_DENIED,
                   "connect: %s: the server asks for the password itself, and is not verified, so "
                   "it was not sent; add sslmode=verify-ca&sslrootcert=FILE to the URL, or "
                   "allow_cleartext_password=true if you trust the network",
                   shown);
}

static void set_text(char **to, const char *value)
{
    dr_text_wipe(*to);
    *to = dr_strdup(value);
}

static void pass_on(struct dr_sqldb_url *u, const char *name, const char *value)
{
    dr_str_addn(&u->libpq, name, strlen(name) + 1);
    dr_str_addn(&u->libpq, value, strlen(value) + 1);
}

/* ---- schemas ---- */

/* Reads one name of a search path as the server does. Returns what follows it. */
static const char *take_name(const char *at, struct dr_str *name)
{
    bool is_quoted = false;
    dr_str_clear(name);
    for (; *at != '\0' && (is_quoted || *at != ','); at++) {
        if (*at == '"' && is_quoted && at[1] == '"') {
            dr_str_addc(name, *at++);
        } else if (*at == '"') {
            is_quoted = !is_quoted;
        } else if (is_quoted || *at != ' ') {
            dr_str_addc(name, (char)(is_quoted ? *at : tolower((unsigned char)*at)));
        }
    }
    return at + (*at == ',');
}

/* `list` is one name as it stands if `is_one`. */
static enum dr_code set_schemas(const struct reader *r, const char *list, bool is_one)
{
    struct dr_sqldb_url *u = r->u;
    DR_AUTO(str) struct dr_str name = {};
    DR_AUTO(str) struct dr_str path = {};
    if (list[0] == '\0' || strpbrk(list, "\r\n") != nullptr || u->schema != nullptr) {
        return fail_option(r, "must name a schema, and be the only one that does");
    }
    for (const char *at = list; *at != '\0';) {
        at = is_one ? "" : take_name(at, &name);
        const char *text = is_one ? list : dr_str_text(&name);
        dr_str_add(&path, path.len > 0 ? ", " : "");
        dr_sql_quote_name(&path, text);
        if (u->schema == nullptr && strcmp(text, "$user") != 0) {
            set_text(&u->schema, text);
        }
    }
    set_text(&u->search_path, dr_str_text(&path));
    return DR_OK;
}

/* The search path that a file of statements has set. The URL's schema stays the default of jobs. */
static enum dr_code replace_path(const struct reader *r, const char *list)
{
    char *schema = r->u->schema;
    r->u->schema = nullptr;
    const enum dr_code rc = set_schemas(r, list, false);
    dr_text_wipe(r->u->schema);
    r->u->schema = schema;
    return rc;
}

/* "-c search_path=a,b -c ...", where a backslash keeps a space. The last one counts. */
static enum dr_code find_schemas(const struct reader *r, const char *options)
{
    const char *at = nullptr;
    DR_AUTO(str) struct dr_str list = {};
    for (const char *next = options; (next = strcasestr(next, "search")) != nullptr; next++) {
        const char *rest = next + strlen("search");
        if ((*rest == '_' || *rest == '-') && strncasecmp(rest + 1, "path=", 5) == 0) {
            at = rest + strlen("_path=");
        }
    }
    for (; at != nullptr && *at != '\0' && *at != ' '; at++) {
        at += *at == '\\' && at[1] != '\0';
        dr_str_addc(&list, *at);
    }
    return list.len == 0 ? DR_OK : set_schemas(r, list.data, false);
}

/* ---- options ---- */

static enum dr_code raise_tls(const struct reader *r, const char *value, enum dr_sql_tls tls)
{
    if (is_among(value, " false 0 no off acceptinvalidcerts ")) {
        return DR_OK;
    }
    if (!is_among(value, " true 1 yes on ") && !dr_sql_tls_parse(value, &tls)) {
        return fail_option(r, "must be true or false");
    }
    r->u->tls = r->u->is_tls_exact || r->u->tls > tls ? r->u->tls : tls;
    return DR_OK;
}

/* JDBC's is in milliseconds for MySQL. Elsewhere 0 means no limit. */
static enum dr_code set_connect_limit(const struct reader *r, const char *name, const char *value)
{
    uint64_t n = 0;
    bool is_number = dr_parse_u64(value, &n);
    if (r->u->dialect == DR_SQL_MARIADB && strcmp(name, "connectTimeout") == 0) {
        n = n / 1000 + (n % 1000 != 0);
    }
    r->u->connect_s = n == 0 ? LIMIT_S_MAX : (uint32_t)n;
    r->u->has_connect_limit = true;
    return is_number && n <= LIMIT_S_MAX ? DR_OK : fail_option(r, "must be at most 604800 seconds");
}

static enum dr_code set_port(const struct reader *r, const char *value)
{
    uint64_t n = 0;
    r->u->has_port = true;
    if (dr_parse_u64(value, &n) && n > 0 && n <= UINT16_MAX) {
        r->u->port = (uint32_t)n;
    } else if (r->u->dialect != DR_SQL_POSTGRES || value[strspn(value, "0123456789,")] != '\0') {
        return fail_option(r, "is not a port from 1 to 65535");
    }
    if (r->u->dialect == DR_SQL_POSTGRES) {
        pass_on(r->u, "port", value);
    }
    return DR_OK;
}

static enum dr_code apply_rule(struct reader *r, const struct rule *rule, const char *name,
                               char *value)
{
    struct dr_sqldb_url *u = r->u;
    uint64_t n = 0;
    switch (rule->action) {
    case TEXT:
        set_text((char **)(void *)((char *)u + rule->number), value);
        return DR_OK;
    case SERVER_OPTIONS:
        for (char *plus = value; !r->is_libpq && (plus = strchr(plus, '+')) != nullptr;) {
            *plus = ' ';
        }
        DR_TRY(find_schemas(r, value));
        pass_on(u, rule->target, value);
        return DR_OK;
    case LIBPQ:
        pass_on(u, rule->target, value);
        return DR_OK;
    case SERVER_TYPE:
        pass_on(u, rule->target, is_among(value, " primary master ") ? "read-write" : "any");
        return DR_OK;
    case FLOOR:
        return raise_tls(r, value, (enum dr_sql_tls)rule->number);
    case SSL: /* PostgreSQL's JDBC driver verifies the name by default */
        r->is_prisma = r->is_prisma || strcmp(name, "sslaccept") == 0;
        return raise_tls(r, value,
                         r->is_jdbc && u->dialect == DR_SQL_POSTGRES && !r->trusts_any
                             ? DR_SQL_TLS_VERIFY_FULL
                             : DR_SQL_TLS_REQUIRE);
    case TLS_MODE:
        u->is_tls_exact = true;
        return dr_sql_tls_parse(value, &u->tls)
                   ? DR_OK
                   : fail_option(r, "is not a TLS mode; use disable, prefer, require, verify-ca or "
                                    "verify-full (or MySQL's names)");
    case PORT:
        return set_port(r, value);
    case CONNECT_LIMIT:
        return set_connect_limit(r, name, value);
    case READ_LIMIT:
        u->read_s = dr_parse_u64(value, &n) && n <= LIMIT_S_MAX ? (uint32_t)n : 0;
        return u->read_s > 0 ? DR_OK : fail_option(r, "must be 1 to 604800 seconds");
    case SCHEMA:
    case SEARCH_PATH:
        r->is_prisma = r->is_prisma || rule->action == SCHEMA;
        return set_schemas(r, value, rule->action == SCHEMA);
    case POOLED:
        u->is_pooled = is_among(value, " true 1 ");
        break;
    case CLEARTEXT:
        u->allows_cleartext = is_among(value, " true 1 yes on ");
        break;
    case SKIP:
        break;
    }
    return DR_OK;
}

/* JDBC has hundreds of options, and ignores those that it does not know. So does drover, unless one
 * may be about security, the address or the session. */
static bool is_harmless_to_skip(const char *name)
{
    static const char *const words[] = {"ssl",    "tls",   "trust",  "cert",    "store",  "auth",
                                        "socket", "proxy", "schema", "session", "initsql"};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strcasestr(name, words[i]) != nullptr) {
            return false;
        }
    }
    return true;
}

static enum dr_code set_names(const struct reader *r, char **field, const char *value)
{
    for (const char *at = value; *at != '\0'; at++) {
        if (!isalnum((unsigned char)*at) && *at != '_' && *at != ',') {
            return fail_option(r, "may have only letters, digits, underscores and commas");
        }
    }
    set_text(field, value);
    return DR_OK;
}

static enum dr_code set_option(struct reader *r, const char *name, char *value)
{
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if ((rules[i].dialects & (1U << r->u->dialect)) != 0 && is_among(name, rules[i].names)) {
            return apply_rule(r, &rules[i], name, value);
        }
    }
    if (strcmp(name, "drover.searchPath") == 0) {
        return replace_path(r, value);
    }
    if (strcmp(name, "drover.sqlMode") == 0) {
        return set_names(r, &r->u->sql_mode, value);
    }
    if (strcmp(name, "drover.collation") == 0) {
        return set_names(r, &r->u->collation, value);
    }
    if (dr_starts_with(name, "drover.") || (r->is_jdbc && is_harmless_to_skip(name))) {
        return DR_OK;
    }
    if (r->u->dialect != DR_SQL_POSTGRES) {
        return fail_option(r, "is unknown; see the manual's page \"Connecting\"");
    }
    pass_on(r->u, name, value);
    return DR_OK;
}

static enum dr_code read_options(struct reader *r, struct dr_url_part rest)
{
    for (r->position = 1; rest.len > 0; r->position++) {
        DR_AUTO(secret) char *name = nullptr;
        DR_AUTO(secret) char *value = nullptr;
        struct dr_url_part option = dr_url_next(&rest, '&');
        DR_TRY(dr_url_decode(dr_url_next(&option, '='), &name, r->err));
        DR_TRY(dr_url_decode(option, &value, r->err));
        DR_TRY(name == nullptr || value == nullptr ? fail_option(r, "has no value")
                                                   : set_option(r, name, value));
    }
    return DR_OK;
}

/* ---- the address ---- */

static enum dr_code read_hosts(struct dr_sqldb_url *u, struct dr_url_part rest, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str hosts = {};
    DR_AUTO(str) struct dr_str ports = {};
    DR_AUTO(free) char *host = nullptr;
    size_t count = 0;
    for (; rest.at != nullptr; count++) {
        struct dr_url_part part;
        uint32_t port = 0;
        const char *mistake = dr_url_address(dr_url_next(&rest, ','), &part, &port);
        if (mistake != nullptr) {
            return fail_url(err, mistake);
        }
        DR_TRY(dr_url_decode(part, &host, err));
        if (count == 0) {
            u->port = port;
            u->has_port = port != 0;
            if (part.len > 0) {
                set_text(&u->host, host);
            }
        }
        dr_str_addf(&hosts, ",%s", host == nullptr ? "" : host);
        dr_str_addf(&ports, ",%u", port == 0 ? PORT_POSTGRES : port);
    }
    if (count > 1) {
        if (u->dialect != DR_SQL_POSTGRES) {
            return fail_url(err, "MariaDB and MySQL take one host");
        }
        pass_on(u, "host", hosts.data + 1);
    }
    if (count > 1) {
        pass_on(u, "port", ports.data + 1);
    }
    return DR_OK;
}

static bool find_dialect(const char *text, enum dr_dialect *out)
{
    const char *engine =
        dr_url_split(text, true).hosts.at == nullptr ? nullptr : dr_url_engine(text);
    *out = engine != nullptr && strcmp(engine, "mysql") == 0 ? DR_SQL_MARIADB : DR_SQL_POSTGRES;
    return *out == DR_SQL_MARIADB || (engine != nullptr && strcmp(engine, "postgres") == 0);
}

static void settle(const struct reader *r, bool has_path)
{
    struct dr_sqldb_url *u = r->u;
    const bool is_pg = u->dialect == DR_SQL_POSTGRES;
    /* A URL with host and database keeps the usual port, whatever PGPORT or ~/.my.cnf say. */
    if (u->port == 0 && has_path && (u->host != nullptr || u->socket != nullptr) &&
        (!is_pg || u->client_group == nullptr)) {
        u->port = is_pg ? PORT_POSTGRES : PORT_MARIADB;
    }
    /* Prisma's sslcert is the server's authority. */
    if (r->is_prisma && u->tls_key == nullptr && u->tls_ca == nullptr) {
        u->tls_ca = u->tls_cert;
        u->tls_cert = nullptr;
    }
}

enum dr_code dr_sqldb_url_read(const char *text, struct dr_sqldb_url *out, struct dr_err *err)
{
    *out = (struct dr_sqldb_url){
        .tls = DR_SQL_TLS_PREFER, .connect_s = CONNECT_S_DEFAULT, .read_s = READ_S_DEFAULT};
    const struct dr_url url = dr_url_split(text, true);
    struct reader r = {.u = out,
                       .is_jdbc = strncasecmp(text, "jdbc:", 5) == 0,
                       .is_libpq = dr_url_plain_scheme(text).len == url.scheme.len,
                       .trusts_any = strstr(text, "NonValidatingFactory") != nullptr,
                       .err = err};
    if (!find_dialect(text, &out->dialect)) {
        return fail_url(err, "unknown scheme");
    }
    enum dr_code rc = read_hosts(out, url.hosts, err);
    const struct {
        struct dr_url_part part;
        char **to;
    } parts[] = {
        {url.password, &out->password}, {url.user, &out->user}, {url.path, &out->database}};
    for (size_t i = 0; rc == DR_OK && i < sizeof parts / sizeof parts[0]; i++) {
        rc = parts[i].part.len > 0 || i == 0 ? dr_url_decode(parts[i].part, parts[i].to, err)
                                             : DR_OK;
    }
    if (rc == DR_OK) {
        rc = read_options(&r, url.options);
    }
    settle(&r, url.path.len > 0);
    return rc;
}

/* Replaces the user and the password's ticket with today's login. */
static enum dr_code read_login(struct dr_sqldb_url *u, struct dr_err *err)
{
    const bool names_user = dr_password_names_user(u->password);
    struct dr_login login = {};
    u->is_login_temporary = names_user || dr_password_is_command(u->password);
    if (names_user && u->dialect == DR_SQL_POSTGRES && u->database == nullptr &&
        u->client_group == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "with password_format json the URL must name its database, because "
                       "PostgreSQL would take the user's name for it");
    }
    DR_TRY(dr_login_read(u->user, u->password, &login, err));
    dr_text_wipe(u->user);
    dr_text_wipe(u->password);
    u->user = login.user;
    u->password = login.password;
    return DR_OK;
}

enum dr_code dr_sqldb_url_parse(const char *text, struct dr_sqldb_url *out, struct dr_err *err)
{
    DR_AUTO(secret) char *resolved = nullptr;
    *out = (struct dr_sqldb_url){};
    DR_TRY(dr_named_resolve(text, &resolved, err));
    DR_TRY(dr_sqldb_url_read(resolved != nullptr ? resolved : text, out, err));
    if (out->password_env == nullptr) {
        return read_login(out, err);
    }
    const char *value = getenv(out->password_env);
    if (value == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "the SQL server's URL names the environment variable %.64s for "
                       "its password, but it is not set",
                       out->password_env);
    }
    set_text(&out->password, value);
    return DR_OK;
}

void dr_sqldb_url_fini(struct dr_sqldb_url *u)
{
    char *part[] = {u->user,   u->password, u->password_env, u->host,        u->database,
                    u->socket, u->schema,   u->search_path,  u->sql_mode,    u->collation,
                    u->tls_ca, u->tls_cert, u->tls_key,      u->client_file, u->client_group};
    for (size_t i = 0; i < sizeof part / sizeof part[0]; i++) {
        dr_text_wipe(part[i]);
    }
    if (u->libpq.data != nullptr) {
        explicit_bzero(u->libpq.data, u->libpq.len);
    }
    dr_str_fini(&u->libpq);
    *u = (struct dr_sqldb_url){};
}

char *dr_sqldb_url_show(const struct dr_sqldb_url *u, char *buf, size_t buf_bytes)
{
    const char *database = u->database == nullptr ? "" : u->database;
    if (u->socket != nullptr || u->host == nullptr) {
        (void)snprintf(buf, buf_bytes, "%.128s, database %.64s",
                       u->socket == nullptr ? "the default server" : u->socket, database);
    } else {
        (void)snprintf(buf, buf_bytes, "%.128s:%u/%.64s", u->host, u->port, database);
    }
    return buf;
}

uint32_t dr_sqldb_url_lock_s(const struct dr_sqldb_url *u)
{
    return u->read_s > 1 ? u->read_s / 2 : 1;
}

void dr_sqldb_url_add(struct dr_str *options, const char *name, const char *value)
{
    dr_str_addf(options, "&%s=", name);
    for (; *value != '\0'; value++) {
        if (*value == '/' || *value == ',') {
            dr_str_addc(options, *value);
        } else {
            dr_str_add_percent(options, (const char[]){*value, '\0'});
        }
    }
}

/* ---- what a URL takes from this machine ---- */

bool dr_sqldb_url_is_keywords(const char *text)
{
    return text[strcspn(text, ":=")] == '=';
}

bool dr_sqldb_url_is_open_ended(const char *text)
{
    struct dr_sqldb_url u;
    bool is_open = dr_sqldb_url_read(text, &u, nullptr) == DR_OK
                       ? (u.host == nullptr && u.socket == nullptr) || u.database == nullptr
                       : dr_sqldb_url_is_keywords(text);
    dr_sqldb_url_fini(&u);
    return is_open;
}

bool dr_sqldb_url_ignores(const char *text, const char *name)
{
    enum dr_dialect dialect;
    if (!find_dialect(text, &dialect)) {
        return false;
    }
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (is_among(name, rules[i].names)) {
            return rules[i].action == SKIP;
        }
    }
    return strncasecmp(text, "jdbc:", 5) == 0 && !dr_starts_with(name, "drover.") &&
           is_harmless_to_skip(name);
}

void dr_sqldb_skip_default_files(void)
{
    reads_default_files = false;
}

bool dr_sqldb_reads_default_files(void)
{
    return reads_default_files;
}

char *dr_sqldb_url_join(const char *url, const struct dr_str *options)
{
    const char *marker = strchr(url, '?');
    const bool is_open = marker != nullptr && (marker[1] == '\0' || url[strlen(url) - 1] == '&');
    if (options->len == 0) {
        return dr_strdup(url);
    }
    return dr_asprintf("%s%s%s", url,
                       is_open             ? ""
                       : marker == nullptr ? "?"
                                           : "&",
                       options->data + 1);
}

const char *dr_sqldb_url_foreign_file(const char *url)
{
    if (dr_starts_with(url, "jdbc:sqlite:")) {
        return url + strlen("jdbc:sqlite:");
    }
    const char *slashes = strstr(url, ":///");
    if (!dr_starts_with(url, "sqlite") || slashes == nullptr || slashes != strchr(url, ':')) {
        return nullptr;
    }
    const char *path = slashes + strlen(":///");
    if (dr_starts_with(url, "sqlite+")) { /* with the name of SQLAlchemy's driver */
        return path;
    }
    if (!dr_url_is_file(url)) {
        return nullptr;
    }
    /* SQLAlchemy's sqlite:///app.db is relative. It is also the plain form of /app.db, which comes
     * first if that exists. */
    const char *absolute = path - 1;
    const bool is_only_relative = access(absolute, F_OK) != 0 && access(path, F_OK) == 0;
    return is_only_relative ? path : nullptr;
}
