/* SPDX-License-Identifier: Apache-2.0 */
/* Fills in what a URL leaves out from ~/.my.cnf and the MYSQL_* variables. libmariadb could read
 * the files, but it would let them override the session's set-up, and it ignores MySQL's ssl-mode.
 * Any thread. */
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/words.h"
#include "sql/mariadb/mariadb_private.h"

constexpr size_t FILE_BYTES_MAX = 1024 * 1024;
constexpr int INCLUDE_DEPTH_MAX = 10;
constexpr size_t BLOCK_BYTES = 4096;
constexpr int PORT = 3306;

enum key {
    HOST,
    PORT_KEY,
    SOCKET,
    PROTOCOL,
    USER,
    PASSWORD,
    DATABASE,
    CA,
    CERT,
    KEY,
    MODE,
    SSL,
    VERIFY,
    KEY_COUNT
};
static const char *const key_names[KEY_COUNT] = {"host",
                                                 "port",
                                                 "socket",
                                                 "protocol",
                                                 "user",
                                                 "password",
                                                 "database",
                                                 "ssl-ca",
                                                 "ssl-cert",
                                                 "ssl-key",
                                                 "ssl-mode",
                                                 "ssl",
                                                 "ssl-verify-server-cert"};
static const char spaces[] = " \t\r";

struct settings {
    struct dr_arena *arena;
    const char *group; /* of the URL, or NULL */
    const char *value[KEY_COUNT];
    const char *file;       /* the one being read, or that includes it */
    const char *login_file; /* the last one with a password or key */
};

static char *trim(char *text)
{
    size_t bytes = strlen(text);
    while (bytes > 0 && strchr(spaces, text[bytes - 1]) != nullptr) {
        text[--bytes] = '\0';
    }
    return text + strspn(text, spaces);
}

static void cut_comment(char *line)
{
    char quote = '\0';
    for (char *at = line; *at != '\0'; at++) {
        if (*at == '\\' && quote != '\0' && at[1] != '\0') {
            at++;
        } else if (*at == '#' && quote == '\0') {
            *at = '\0';
            return;
        } else if ((*at == '\'' || *at == '"') && (quote == '\0' || quote == *at)) {
            quote = (char)(quote == '\0' ? *at : '\0');
        }
    }
}

static char *unquote(char *value)
{
    static const char letters[] = "ntrbs\"'\\";
    static const char meanings[] = "\n\t\r\b \"'\\";
    const size_t bytes = strlen(value);
    if (bytes > 1 && (value[0] == '\'' || value[0] == '"') && value[bytes - 1] == value[0]) {
        value[bytes - 1] = '\0';
        value++;
    }
    char *to = value;
    for (const char *at = value; *at != '\0'; at++) {
        const char *letter = *at == '\\' && at[1] != '\0' ? strchr(letters, at[1]) : nullptr;
        *to++ = (char)(letter == nullptr ? *at : meanings[letter - letters]);
        at += letter != nullptr;
    }
    *to = '\0';
    return value;
}

static bool is_on(const char *value)
{
    return value != nullptr && strcmp(value, "0") != 0 && strcasecmp(value, "off") != 0 &&
           strcasecmp(value, "false") != 0;
}

/* Returns the value that a prefix such as "skip-" gives to a flag, or NULL. */
static const char *cut_prefix(char **name)
{
    static const char *const prefixes[][2] = {
        {"loose-", nullptr}, {"skip-", "0"}, {"disable-", "0"}, {"enable-", "1"}};
    const char *value = nullptr;
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        if (dr_starts_with(*name, prefixes[i][0])) {
            *name += strlen(prefixes[i][0]);
            value = prefixes[i][1];
        }
    }
    return value;
}

static void take_setting(struct settings *s, char *line)
{
    cut_comment(line);
    char *value = line;
    char *name = trim(strsep(&value, "="));
    for (char *at = name; (at = strchr(at, '_')) != nullptr;) {
        *at = '-';
    }
    const char *flag = cut_prefix(&name);
    for (enum key k = 0; k < KEY_COUNT; k++) {
        if (strcmp(name, key_names[k]) == 0 &&
            (k >= SSL || (value != nullptr && flag == nullptr))) {
            s->value[k] = value != nullptr  ? dr_arena_strdup(s->arena, unquote(trim(value)))
                          : flag != nullptr ? flag
                                            : "1";
            if (value != nullptr && flag != nullptr && flag[0] == '0') { /* skip-ssl=1 */
                s->value[k] = is_on(s->value[k]) ? "0" : "1";
            }
            s->login_file = k == PASSWORD || k == KEY || k == CERT ? s->file : s->login_file;
            return;
        }
    }
}

static bool is_our_group(const struct settings *s, char *line)
{
    const char *const groups[] = {"drover",         s->group,         "client", "client-server",
                                  "client-mariadb", "mariadb-client", "mysql"};
    line[strcspn(line, "]")] = '\0';
    const char *name = trim(line + 1);
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++) {
        if (groups[i] != nullptr && strcasecmp(name, groups[i]) == 0) {
            return true;
        }
    }
    return false;
}

static enum dr_code read_file(struct settings *s, const char *path, unsigned depth,
                              struct dr_err *err);

/* Like the client, this skips a file that cannot be read, or that everyone may change. */
static enum dr_code read_if_safe(struct settings *s, const char *path, unsigned depth,
                                 struct dr_err *err)
{
    struct stat facts;
    bool is_safe = depth <= INCLUDE_DEPTH_MAX && access(path, R_OK) == 0 &&
                   stat(path, &facts) == 0 && S_ISREG(facts.st_mode) &&
                   (facts.st_mode & S_IWOTH) == 0;
    return is_safe ? read_file(s, path, depth, err) : DR_OK;
}

static enum dr_code read_folder(struct settings *s, const char *folder, unsigned depth,
                                struct dr_err *err)
{
    char pattern[PATH_MAX];
    glob_t found = {};
    enum dr_code rc = DR_OK;
    (void)snprintf(pattern, sizeof pattern, "%s/*.cnf", folder);
    if (glob(pattern, 0, nullptr, &found) == GLOB_NOSPACE) {
        rc = dr_fail_nomem(err);
    }
    for (size_t i = 0; rc == DR_OK && i < found.gl_pathc; i++) {
        rc = read_if_safe(s, found.gl_pathv[i], depth, err);
    }
    globfree(&found);
    return rc;
}

static enum dr_code read_file(struct settings *s, const char *path, unsigned depth,
                              struct dr_err *err)
{
    DR_AUTO(free) char *data = nullptr;
    size_t bytes = 0;
    bool is_ours = false;
    enum dr_code rc = dr_file_load(path, FILE_BYTES_MAX, &data, &bytes, err);
    char *rest = data == nullptr ? nullptr : data + (strncmp(data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0);
    while (rc == DR_OK && rest != nullptr) {
        char *line = trim(strsep(&rest, "\n"));
        if (dr_starts_with(line, "!includedir")) {
            rc = read_folder(s, trim(line + strlen("!includedir")), depth + 1, err);
        } else if (dr_starts_with(line, "!include")) {
            rc = read_if_safe(s, trim(line + strlen("!include")), depth + 1, err);
        } else if (line[0] == '[') {
            is_ours = is_our_group(s, line);
        } else if (is_ours && line[0] != ';') {
            take_setting(s, line);
        }
    }
    if (data != nullptr) {
        explicit_bzero(data, bytes);
    }
    return rc;
}

static enum dr_code read_files(struct settings *s, const char *named, struct dr_err *err)
{
    const char *home = getenv("HOME") == nullptr ? "" : getenv("HOME");
    const bool is_at_home = named != nullptr && dr_starts_with(named, "~/");
    const char *own = named == nullptr ? dr_arena_printf(s->arena, "%s/.my.cnf", home)
                      : is_at_home     ? dr_arena_printf(s->arena, "%s%s", home, named + 1)
                                       : dr_arena_strdup(s->arena, named);
    const char *const files[] = {"/etc/my.cnf", "/etc/mysql/my.cnf", own};
    enum dr_code rc = DR_OK;
    if (named != nullptr) {
        rc = read_file(s, s->file = own, 0, err);
        if (rc != DR_OK && rc != DR_NOMEM && err != nullptr) {
            dr_wrap(err, "read_default_file");
            err->code = DR_INPUT;
        }
        return rc == DR_OK || rc == DR_NOMEM ? rc : DR_INPUT;
    }
    for (size_t i = 0; dr_sqldb_reads_default_files() && i < 3; i++) {
        DR_TRY(read_if_safe(s, s->file = files[i], 0, err));
    }
    return DR_OK;
}

/* ---- from the settings to the URL ---- */

static bool is_local(const char *host)
{
    return host == nullptr || strcmp(host, "localhost") == 0 || strcmp(host, "127.0.0.1") == 0 ||
           strcmp(host, "::1") == 0;
}

struct filling {
    struct dr_str *options; /* what was filled in, or NULL */
};

/* `option` is NULL for what does not belong into a stored URL. */
static void fill(struct filling *f, char **to, const char *value, const char *option)
{
    if (*to != nullptr || value == nullptr || value[0] == '\0') {
        return;
    }
    *to = dr_strdup(value);
    if (option != nullptr && f->options != nullptr) {
        dr_sqldb_url_add(f->options, option, value);
    }
}

static const char *setting_or(const struct settings *s, enum key key, const char *variable)
{
    return s->value[key] != nullptr ? s->value[key] : getenv(variable);
}

static void fill_address(struct filling *f, const struct settings *s, struct dr_sqldb_url *u)
{
    const char *host = setting_or(s, HOST, "MYSQL_HOST");
    const char *socket = setting_or(s, SOCKET, "MYSQL_UNIX_PORT");
    host = host == nullptr || host[0] == '\0' ? "localhost" : host;
    if (strcmp(host, "localhost") == 0 && !u->has_port &&
        (s->value[PROTOCOL] == nullptr || strcasecmp(s->value[PROTOCOL], "tcp") != 0)) {
        fill(f, &u->socket, socket != nullptr && socket[0] != '\0' ? socket : MARIADB_UNIX_ADDR,
             "socket");
    } else {
        fill(f, &u->host, host, "host");
    }
}

static enum dr_code fill_port(struct filling *f, const char *port, struct dr_sqldb_url *u,
                              struct dr_err *err)
{
    uint64_t number = 0;
    if (port != nullptr && port[0] != '\0' &&
        (!dr_parse_u64(port, &number) || number > UINT16_MAX)) {
        return dr_fail(err, DR_INPUT, "the port in the option file or MYSQL_TCP_PORT is not valid");
    }
    u->port = number == 0 ? PORT : (uint32_t)number;
    if (f->options != nullptr) {
        dr_str_addf(f->options, "&port=%u", u->port);
    }
    return DR_OK;
}

static bool is_given(const char *value)
{
    return value != nullptr && value[0] != '\0';
}

/* As with skip-ssl, for which the clients ignore the other TLS settings. */
static bool is_tls_off(const struct settings *s)
{
    enum dr_sql_tls mode = DR_SQL_TLS_PREFER;
    if (is_given(s->value[MODE])) {
        return dr_sql_tls_parse(s->value[MODE], &mode) && mode == DR_SQL_TLS_OFF;
    }
    return s->value[SSL] != nullptr && !is_on(s->value[SSL]);
}

/* "ssl-verify-server-cert" requires TLS, or whoever answers without it would evade the check. A
 * socket has no certificate to check. */
static enum dr_sql_tls tls_of_flags(const struct settings *s, const struct dr_sqldb_url *u,
                                    enum dr_sql_tls mode)
{
    if (is_on(s->value[VERIFY]) && u->socket == nullptr) {
        return DR_SQL_TLS_VERIFY_FULL;
    }
    return is_on(s->value[SSL]) && !is_given(s->value[MODE]) ? DR_SQL_TLS_REQUIRE : mode;
}

/* Files may ask for more than the default, but never for less. */
static enum dr_code fill_tls(struct filling *f, const struct settings *s, struct dr_sqldb_url *u,
                             struct dr_err *err)
{
    enum dr_sql_tls tls = DR_SQL_TLS_PREFER;
    if (!u->is_tls_exact && is_given(s->value[MODE]) && !dr_sql_tls_parse(s->value[MODE], &tls)) {
        return dr_fail(err, DR_INPUT,
                       "the ssl-mode in the option file is unknown; correct it, or give ssl-mode "
                       "in the URL");
    }
    tls = u->is_tls_exact ? tls : tls_of_flags(s, u, tls);
    if (!u->is_tls_exact && tls > u->tls) {
        u->tls = tls;
        if (f->options != nullptr) {
            dr_sqldb_url_add(f->options, "ssl-mode", dr_sql_tls_name(tls));
        }
    }
    if (u->tls >= DR_SQL_TLS_VERIFY_CA ||
        (!u->is_tls_exact && (u->tls == DR_SQL_TLS_REQUIRE || !is_tls_off(s)))) {
        fill(f, &u->tls_ca, s->value[CA], "ssl-ca");
    }
    return DR_OK;
}

static void fill_login(struct filling *f, const struct settings *s, struct dr_sqldb_url *u)
{
    const bool has_password = u->password != nullptr || u->password_env != nullptr;
    /* A certificate that this user cannot read is somebody else's. */
    const bool has_cert = u->tls_cert == nullptr && s->value[CERT] != nullptr &&
                          access(s->value[CERT], R_OK) == 0 &&
                          (s->value[KEY] == nullptr || access(s->value[KEY], R_OK) == 0);
    if (u->user != nullptr && s->value[USER] != nullptr && strcmp(u->user, s->value[USER]) != 0) {
        return;
    }
    fill(f, &u->user, s->value[USER], "user");
    if ((!has_password && s->value[PASSWORD] != nullptr) || has_cert) {
        fill(f, &u->client_file, s->login_file, "read_default_file");
    }
    fill(f, &u->password, has_password ? nullptr : s->value[PASSWORD], nullptr);
    if (has_cert) {
        fill(f, &u->tls_cert, s->value[CERT], nullptr);
        fill(f, &u->tls_key, s->value[KEY], nullptr);
    }
}

enum dr_code mariadb_link_fill_url(struct dr_sqldb_url *u, struct dr_str *options,
                                   struct dr_err *err)
{
    struct settings s = {.arena = dr_arena_create(BLOCK_BYTES), .group = u->client_group};
    struct filling f = {.options = options};
    enum dr_code rc = read_files(&s, u->client_file, err);
    const bool has_address = u->host != nullptr || u->socket != nullptr;
    const char *host = s.value[HOST];
    /* Settings for one server are not sent to another, unless the URL names their file. */
    const bool is_for_us = !has_address || host == nullptr || u->client_file != nullptr ||
                           (is_local(host) && is_local(u->host)) ||
                           (u->host != nullptr && strcasecmp(host, u->host) == 0);
    if (rc == DR_OK && !has_address) {
        fill_address(&f, &s, u);
    }
    if (rc == DR_OK && u->port == 0 && u->socket == nullptr) {
        rc =
            fill_port(&f, is_for_us ? setting_or(&s, PORT_KEY, "MYSQL_TCP_PORT") : nullptr, u, err);
    }
    if (rc == DR_OK && is_for_us) {
        fill_login(&f, &s, u);
        fill(&f, &u->database, s.value[DATABASE], "database");
        rc = fill_tls(&f, &s, u, err);
    }
    fill(&f, &u->password, getenv("MYSQL_PWD"), nullptr);
    dr_arena_destroy(s.arena);
    return rc;
}

enum dr_code mariadb_link_complete(const char *url, struct dr_str *options, struct dr_err *err)
{
    DR_AUTO(sqldb_url) struct dr_sqldb_url u = {};
    DR_TRY(dr_sqldb_url_read(url, &u, err));
    return mariadb_link_fill_url(&u, options, err);
}
