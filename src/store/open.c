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
#include "store/description.h"
#include "store/handle.h"

constexpr size_t SCHEME_BYTES_MAX = 32;
constexpr size_t URL_BYTES_MAX = 4096;

static const struct dr_store_description *stores[DR_STORES_MAX + 1];
static size_t store_count;
static char schemes[DR_STORES_MAX * SCHEME_BYTES_MAX];

void dr_store_add(const struct dr_store_description *store)
{
    const size_t used = strlen(schemes);
    assert(store_count < DR_STORES_MAX && store->nouns.items != nullptr);
    size_t i = store_count++;
    for (; i > 0 && stores[i - 1]->rank < store->rank; i--) {
        stores[i] = stores[i - 1];
    }
    stores[i] = store;
    if (!store->is_internal) {
        dr_url_register(store->name, &store->url);
    }
    if (!store->is_internal && store->ops != nullptr) {
        (void)snprintf(schemes + used, sizeof schemes - used, "%s%s", used > 0 ? " " : "",
                       store->url.schemes);
    }
}

const struct dr_store_description *const *dr_store_descriptions(void)
{
    return stores;
}

const struct dr_store_description *dr_store_describe_name(const char *name)
{
    size_t i = 0;
    while (i < store_count && !dr_is_same_text(stores[i]->name, name)) {
        i++;
    }
    return stores[i];
}

const struct dr_store_description *dr_store_describe(const char *url)
{
    if (url == nullptr || strchr(url, ':') == nullptr) {
        return nullptr;
    }
    for (size_t i = 0; i < store_count; i++) {
        if (stores[i]->is_internal &&
            dr_url_part_is(dr_url_plain_scheme(url), stores[i]->url.schemes)) {
            return stores[i];
        }
    }
    return dr_store_describe_name(dr_url_engine(url));
}

const struct dr_nouns *dr_nouns_of(const char *url)
{
    static const struct dr_nouns general = {"collection", "COLLECTION", "items"};
    return dr_store_describe(url) != nullptr ? &dr_store_describe(url)->nouns : &general;
}

const char *dr_store_schemes(void)
{
    return schemes;
}

static enum dr_code refuse_scheme(const struct dr_store_description *store, const char *scheme,
                                  struct dr_err *err)
{
    const char *advice = store == nullptr
                             ? nullptr
                             : dr_build_advice(store->part != nullptr ? store->part : store->name);
    if (advice != nullptr) {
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
    size_t length = strchr(url, ':') == nullptr ? 0 : name.len;
    if (length == 0 || length >= sizeof scheme || strlen(url) >= URL_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "\"%.64s\" is not a store URL; write for example sqlite:/path/to/file.db",
                       url);
    }
    memcpy(scheme, name.at, length);
    scheme[length] = '\0';
    const struct dr_store_description *store = dr_store_describe(url);
    if (store == nullptr || store->ops == nullptr || !dr_is_listed(scheme, store->url.schemes)) {
        return refuse_scheme(store, scheme, err);
    }
    const struct dr_store_ops *ops = store->ops();
    void *impl = nullptr;
    DR_TRY(ops->open(url, &impl, err));
    struct dr_store *s = dr_calloc(1, sizeof *s);
    s->ops = ops;
    s->shown_url = dr_strdup(dr_url_redact(url, shown, sizeof shown));
    s->impl = impl;
    *out = s;
    return DR_OK;
}

enum dr_code dr_store_open(const char *url, struct dr_store **out, struct dr_err *err)
{
    DR_AUTO(secret) char *resolved = nullptr;
    *out = nullptr;
    DR_TRY(dr_named_resolve(url, &resolved, err));
    return open_url(resolved != nullptr ? resolved : url, out, err);
}

enum dr_code dr_store_guard(struct dr_store *s, const struct dr_sqldb_guards *guards,
                            struct dr_err *err)
{
    s->guards = guards;
    return s->ops->guard != nullptr ? s->ops->guard(s->impl, guards, err) : DR_OK;
}

enum dr_code dr_store_open_guarded(const char *url, const struct dr_sqldb_guards *guards,
                                   struct dr_store **out, struct dr_err *err)
{
    DR_TRY(dr_store_open(url, out, err));
    assert(*out != nullptr);
    const enum dr_code rc = dr_store_guard(*out, guards, err);
    if (rc != DR_OK) {
        dr_store_close(*out);
        *out = nullptr;
    }
    return rc;
}

const struct dr_sqldb_guards *dr_store_guards(const struct dr_store *s)
{
    return s != nullptr ? s->guards : nullptr;
}

struct dr_sqldb *dr_store_connection(const struct dr_store *s)
{
    return s != nullptr && s->ops->connection != nullptr ? s->ops->connection(s->impl) : nullptr;
}

void dr_store_close(struct dr_store *s)
{
    if (s != nullptr) {
        s->ops->close(s->impl);
        dr_legal_holds_read(&s->holds, nullptr);
        dr_free(s->shown_url);
        dr_free(s);
    }
}
