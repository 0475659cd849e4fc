/* SPDX-License-Identifier: Apache-2.0 */
/* The list of adapters, and opening a store by the scheme of its URL. */
#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/build.h"
#include "base/named.h"
#include "base/str.h"
#include "base/text.h"
#include "base/url.h"
#include "obs/log.h"
#include "store/manticore/manticore_store.h"
#include "store/mongodb/mongodb_store.h"
#include "store/objects.h"
#include "store/qdrant/qdrant_store.h"
#include "store/redis/redis_store.h"
#include "store/sharded.h"
#include "store/sql/sql_store.h"
#include "store/sqlite/sqlite_store.h"
#include "store/store_private.h"

enum { REGISTERED_MAX = 4, SCHEME_BYTES_MAX = 32, URL_BYTES_MAX = 4096 };

/* In the installed program, calling `ops` loads a module (adapters_loader.c). */
static const struct {
    const char *scheme;
    const struct dr_store_ops *(*ops)(void);
} adapters[] = {
#ifdef DROVER_STORE_SQLITE
    {"sqlite", dr_store_sqlite_ops},
#endif
#ifdef DROVER_STORE_REDIS
    {"redis", dr_store_redis_ops},
    {"rediss", dr_store_redis_ops},
    {"valkey", dr_store_redis_ops},
    {"valkeys", dr_store_redis_ops},
#endif
#ifdef DROVER_STORE_MONGODB
    {"mongodb", dr_store_mongodb_ops},
    {"mongodb+srv", dr_store_mongodb_srv_ops},
#endif
#ifdef DROVER_STORE_MARIADB
    {"mysql", dr_store_mysql_ops},
    {"mariadb", dr_store_mariadb_ops},
#endif
#ifdef DROVER_STORE_POSTGRES
    {"postgres", dr_store_postgres_ops},
    {"postgresql", dr_store_postgresql_ops},
#endif
#ifdef DROVER_STORE_MANTICORE
    {"manticore", dr_store_manticore_ops},
#endif
#ifdef DROVER_STORE_QDRANT
    {"http", dr_store_qdrant_ops},
    {"https", dr_store_qdrant_ops},
#endif
#ifdef DROVER_S3
    {"s3", dr_store_objects_ops},
#endif
    {NULL, NULL}, /* a build may have no adapter at all */
};

static const struct dr_store_ops *registered[REGISTERED_MAX];
static size_t registered_count;
static char schemes[sizeof adapters / sizeof adapters[0] * SCHEME_BYTES_MAX];

void dr_store_register(const struct dr_store_ops *ops)
{
    assert(registered_count < REGISTERED_MAX);
    registered[registered_count++] = ops;
}

static void list_schemes(void)
{
    for (size_t i = 0; adapters[i].scheme != NULL; i++) {
        size_t used = strlen(schemes);
        (void)snprintf(schemes + used, sizeof schemes - used, "%s%s", i > 0 ? " " : "",
                       adapters[i].scheme);
    }
}

const char *dr_store_schemes(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, list_schemes);
    return schemes;
}

static const struct dr_store_ops *find_ops(const char *scheme)
{
    for (size_t i = 0; adapters[i].scheme != NULL; i++) {
        if (strcmp(adapters[i].scheme, scheme) == 0) {
            return adapters[i].ops();
        }
    }
    for (size_t i = 0; i < registered_count; i++) {
        if (strcmp(registered[i]->scheme, scheme) == 0) {
            return registered[i];
        }
    }
    return strcmp(scheme, DR_SHARDED_SCHEME) == 0 ? dr_store_sharded_ops() : NULL;
}

static enum dr_code refuse_scheme(const char *url, const char *scheme, struct dr_err *err)
{
    const char *engine = dr_url_engine(url);
    const char *advice =
        engine == NULL ? NULL : dr_build_advice(strcmp(engine, "mysql") == 0 ? "mariadb" : engine);
    if (advice != NULL) {
        return dr_fail(err, DR_INPUT, "%s: %s", scheme, advice);
    }
    return dr_fail(err, DR_INPUT, "unknown store \"%s\"; this build supports: %s", scheme,
                   dr_store_schemes());
}

static enum dr_code open_url(const char *url, struct dr_store **out, struct dr_err *err)
{
    char scheme[SCHEME_BYTES_MAX];
    char shown[URL_BYTES_MAX];
    const struct dr_url_part name = dr_url_plain_scheme(url);
    size_t length = strchr(url, ':') == NULL ? 0 : name.len;
    if (length == 0 || length >= sizeof scheme || strlen(url) >= URL_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "\"%.64s\" is not a store URL; write for example sqlite:/path/to/file.db",
                       url);
    }
    memcpy(scheme, name.at, length);
    scheme[length] = '\0';
    const struct dr_store_ops *ops = find_ops(scheme);
    if (ops == NULL) {
        return refuse_scheme(url, scheme, err);
    }
    struct dr_store *s = dr_calloc(1, sizeof *s);
    if (s == NULL) {
        return dr_fail_nomem(err);
    }
    s->ops = ops;
    s->shown_url = dr_strdup(dr_url_redact(url, shown, sizeof shown));
    enum dr_code rc = s->shown_url == NULL ? dr_fail_nomem(err) : ops->open(url, &s->impl, err);
    if (rc != DR_OK) {
        dr_free(s->shown_url);
        dr_free(s);
        return rc;
    }
    *out = s;
    return DR_OK;
}

enum dr_code dr_store_open(const char *url, struct dr_store **out, struct dr_err *err)
{
    char *resolved = NULL;
    *out = NULL;
    enum dr_code rc = dr_named_resolve(url, &resolved, err);
    if (rc == DR_OK) {
        rc = open_url(resolved != NULL ? resolved : url, out, err);
    }
    dr_text_wipe(resolved);
    return rc;
}

void dr_store_close(struct dr_store *s)
{
    if (s != NULL) {
        s->ops->close(s->impl);
        json_decref(s->holds.list);
        dr_free(s->shown_url);
        dr_free(s);
    }
}

const struct dr_document_ops *dr_document_ops(struct dr_err *err)
{
#ifdef DROVER_STORE_MONGODB
    return dr_store_mongodb_documents(err);
#else
    (void)dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("mongodb"));
    return NULL;
#endif
}
