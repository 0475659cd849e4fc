/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the password from a server that has not proved who it is. Any thread.
 *
 * The server chooses the method of a login, and libmariadb has no callback between that choice and
 * its answer. Its list of allowed methods is too coarse: caching_sha2_password first sends a hash,
 * which usually suffices, and the password itself only if the server then asks for it. So the
 * library's plugins are wrapped, once. For a connection without a guard they work as before. */
#include <mysql.h>
#include <mysql/plugin_auth.h>
#include <pthread.h>

#include "sql/mariadb/mariadb_private.h"

typedef int authenticate_fn(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql);

/* As in mysql/client_plugin.h, which needs headers that Debian does not install. */
constexpr int AUTHENTICATION_PLUGIN = 2;
struct authentication_plugin {
    struct st_mysql_client_plugin header;
    authenticate_fn *authenticate_user;
};

enum method { NATIVE, CACHING_SHA2, SHA256, CLEAR, DIALOG, METHOD_COUNT };

static authenticate_fn *originals[METHOD_COUNT];
static thread_local struct mariadb_link_guard *guard;
static thread_local int (*original_write)(MYSQL_PLUGIN_VIO *, const unsigned char *, int);
static thread_local bool has_sent_hash;

static int write_only_hash(MYSQL_PLUGIN_VIO *vio, const unsigned char *packet, int bytes)
{
    if (has_sent_hash) {
        guard->has_kept_password = true;
        return 1;
    }
    has_sent_hash = true;
    return original_write(vio, packet, bytes);
}

static int authenticate(enum method method, MYSQL_PLUGIN_VIO *vio, MYSQL *mysql)
{
    if (guard == nullptr) {
        return originals[method](vio, mysql);
    }
    const bool offers_tls = (mysql->server_capabilities & CLIENT_SSL) != 0;
    if (guard->needs_tls && !offers_tls) {
        guard->lacks_tls = true;
        return CR_ERROR;
    }
    if (!offers_tls) {
        /* Otherwise the SHA-2 plugins take the link for encrypted. They would send the password
         * without RSA, which the server rejects. */
        mysql->options.use_ssl = 0;
    }
    if (method == NATIVE || guard->may_send_password || (offers_tls && guard->verifies_tls)) {
        return originals[method](vio, mysql);
    }
    if (method != CACHING_SHA2) {
        guard->has_kept_password = true;
        return CR_ERROR;
    }
    has_sent_hash = false;
    original_write = vio->write_packet;
    vio->write_packet = write_only_hash;
    const int result = originals[method](vio, mysql);
    vio->write_packet = original_write;
    return result;
}

static int authenticate_native(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql)
{
    return authenticate(NATIVE, vio, mysql);
}

static int authenticate_caching_sha2(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql)
{
    return authenticate(CACHING_SHA2, vio, mysql);
}

static int authenticate_sha256(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql)
{
    return authenticate(SHA256, vio, mysql);
}

static int authenticate_clear(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql)
{
    return authenticate(CLEAR, vio, mysql);
}

static int authenticate_dialog(MYSQL_PLUGIN_VIO *vio, MYSQL *mysql)
{
    return authenticate(DIALOG, vio, mysql);
}

/* A plugin that is not installed cannot send anything. */
static void wrap_plugins(void)
{
    static const struct {
        const char *name;
        authenticate_fn *wrapper;
    } methods[METHOD_COUNT] = {
        [NATIVE] = {"mysql_native_password", authenticate_native},
        [CACHING_SHA2] = {"caching_sha2_password", authenticate_caching_sha2},
        [SHA256] = {"sha256_password", authenticate_sha256},
        [CLEAR] = {"mysql_clear_password", authenticate_clear},
        [DIALOG] = {"dialog", authenticate_dialog},
    };
    MYSQL *mysql = mysql_init(nullptr);
    if (mysql == nullptr) {
        dr_mem_exit();
    }
    for (enum method m = NATIVE; m < METHOD_COUNT; m++) {
        struct authentication_plugin *plugin =
            (void *)mysql_client_find_plugin(mysql, methods[m].name, AUTHENTICATION_PLUGIN);
        if (plugin != nullptr) {
            originals[m] = plugin->authenticate_user;
            plugin->authenticate_user = methods[m].wrapper;
        }
    }
    mysql_close(mysql);
}

bool mariadb_link_connect_guarded(MYSQL *mysql, const struct dr_sqldb_url *u,
                                  struct mariadb_link_guard *out)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const char *password = u->password == nullptr ? "" : u->password;
    const bool is_tcp = u->socket == nullptr;
    *out = (struct mariadb_link_guard){
        .needs_tls = is_tcp && u->tls >= DR_SQL_TLS_REQUIRE,
        .verifies_tls =
            u->tls >= DR_SQL_TLS_VERIFY_CA || (u->tls != DR_SQL_TLS_OFF && u->tls_ca != nullptr),
        .may_send_password = !is_tcp || u->allows_cleartext || password[0] == '\0' ||
                             dr_sqldb_hosts_are_local(u->host),
    };
    if (is_tcp) {
        (void)pthread_once(&once, wrap_plugins);
        guard = out;
    }
    /* FOUND_ROWS: an UPDATE counts the rows it matched, as PostgreSQL does. Several statements in
     * one text stay off. */
    const bool is_connected =
        mysql_real_connect(mysql, is_tcp ? u->host : nullptr, u->user, password, u->database,
                           u->port, u->socket, CLIENT_FOUND_ROWS) != nullptr;
    guard = nullptr;
    return is_connected;
}
