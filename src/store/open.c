/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a store by the scheme of its URL, with the adapters that the program has registered. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/build.h"
#include "base/named.h"
#include "base/text.h"
#include "base/url.h"
#include "obs/log.h"
#include "store/handle.h"

enum { ADAPTERS_MAX = 24, SCHEME_BYTES_MAX = 32, URL_BYTES_MAX = 4096 };

static struct dr_adapter adapters[ADAPTERS_MAX];
static size_t adapter_count;
static char schemes[ADAPTERS_MAX * SCHEME_BYTES_MAX];

void dr_store_register(struct dr_adapter adapter)
{
    const size_t used = strlen(schemes);
    assert(adapter_count < ADAPTERS_MAX);
    adapters[adapter_count++] = adapter;
    if (!adapter.is_unlisted) {
        (void)snprintf(schemes + used, sizeof schemes - used, "%s%s", used > 0 ? " " : "",
                       adapter.scheme);
    }
}

const char *dr_store_schemes(void)
{
    return schemes;
}

static const struct dr_store_ops *find_ops(const char *scheme)
{
    for (size_t i = 0; i < adapter_count; i++) {
        if (strcmp(adapters[i].scheme, scheme) == 0) {
            return adapters[i].ops();
        }
    }
    return NULL;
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
    s->ops = ops;
    s->shown_url = dr_strdup(dr_url_redact(url, shown, sizeof shown));
    enum dr_code rc = ops->open(url, &s->impl, err);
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
    DR_AUTO(secret) char *resolved = NULL;
    *out = NULL;
    DR_TRY(dr_named_resolve(url, &resolved, err));
    return open_url(resolved != NULL ? resolved : url, out, err);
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
