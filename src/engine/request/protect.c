/* SPDX-License-Identifier: Apache-2.0 */
/* Protected names, and the order of the guards. No state. */
#include "engine/request/protect.h"

#include <assert.h>
#include <string.h>

#include "base/str.h"
#include "base/unicode.h"
#include "base/words.h"
#include "engine/request/parse.h"
#include "sql/db/sqldb_url.h"
#include "store/sharded.h"

static const char *const built_in[] = {"admin",   "config",   "local",
                                       "system*", "sqlite_*", "drover_*"};
constexpr int BUILT_IN_COUNT = sizeof built_in / sizeof built_in[0];

static enum dr_code refuse_name(const char *name, const char *pattern, const char *whose,
                                struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED,
                   "%s: this name is protected by the pattern \"%s\" (%s); nothing was touched",
                   name, pattern, whose);
}

/* Adds a pattern without the spaces around it, of which pasted text has invisible kinds. */
static void add_trimmed(json_t *patterns, const char *text, size_t len)
{
    static const char *const spaces[] = {" ", "\t", "\n", "\u00a0", "\u200b", "\u202f", "\ufeff"};
    for (size_t before = 0; len != before;) {
        before = len;
        for (size_t i = 0; i < sizeof spaces / sizeof spaces[0]; i++) {
            const size_t bytes = strlen(spaces[i]);
            const bool is_first = len >= bytes && dr_starts_with(text, spaces[i]);
            const bool is_last = len >= bytes && dr_starts_with(text + len - bytes, spaces[i]);
            text += is_first ? bytes : 0;
            len -= is_first || is_last ? bytes : 0;
        }
    }
    if (len > 0) {
        (void)json_array_append_new(patterns, json_stringn_nocheck(text, len));
    }
}

json_t *dr_protect_patterns(const struct dr_protect *protect)
{
    json_t *patterns = json_array();
    assert(protect == nullptr || protect->count <= DR_PROTECT_MAX);
    for (uint32_t i = 0; protect != nullptr && i < protect->count; i++) {
        for (const char *at = protect->pattern[i]; *at != '\0'; at += strspn(at, ",")) {
            add_trimmed(patterns, at, strcspn(at, ","));
            at += strcspn(at, ",");
        }
    }
    return patterns;
}

/* A pattern protects a name however the accents of either are encoded, and despite stray spaces
 * around the pattern. */
bool dr_protect_matches(const char *pattern, const char *name)
{
    char trimmed[DR_COMPOSED_BYTES];
    char composed_pattern[DR_COMPOSED_BYTES];
    char composed_name[DR_COMPOSED_BYTES];
    dr_copy_trimmed(trimmed, sizeof trimmed, pattern);
    return dr_glob_match(pattern, name) ||
           dr_glob_match(dr_unicode_compose(trimmed, composed_pattern),
                         dr_unicode_compose(name, composed_name));
}

static void add_name(json_t *names, const char *catalog, const char *name)
{
    (void)json_array_append_new(names, json_string_nocheck(name));
    if (catalog != nullptr) {
        (void)json_array_append_new(names, json_sprintf("%s.%s", catalog, name));
    }
}

void dr_protect_add_names(json_t *names, const char *catalog, const char *database,
                          const char *table)
{
    if (catalog != nullptr) {
        add_name(names, nullptr, catalog);
    }
    add_name(names, catalog, database);
    if (table != nullptr) {
        DR_AUTO(free) char *full = dr_asprintf("%s.%s", database, table);
        add_name(names, catalog, table);
        add_name(names, catalog, full);
    }
}

json_t *dr_protect_names(const struct dr_request *r, const char *catalog)
{
    json_t *names = json_array();
    catalog = r->source_op > 0 ? nullptr : catalog; /* rows may return to a protected database */
    dr_protect_add_names(names, catalog, r->database, nullptr);
    for (uint32_t i = 0; i < r->collections.count; i++) {
        dr_protect_add_names(names, catalog, r->database, r->collections.name[i]);
    }
    for (uint32_t i = 0; i < r->guarded.count; i++) {
        add_name(names, catalog, r->guarded.name[i]);
    }
    return names;
}

enum dr_code dr_protect_guard(const struct dr_protect *protect, const json_t *names,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *patterns = dr_protect_patterns(protect);
    for (uint32_t i = 0; protect != nullptr && i < protect->count; i++) {
        add_name(patterns, nullptr, protect->pattern[i]); /* a name may have a comma */
    }
    for (size_t k = 0; k < json_array_size(names); k++) {
        const char *name = json_string_value(json_array_get(names, k));
        for (size_t i = 0; i < json_array_size(patterns); i++) {
            const char *pattern = json_string_value(json_array_get(patterns, i));
            /* A job that names "*" means every name, so any pattern applies. */
            if (strcmp(name, "*") == 0 || dr_protect_matches(pattern, name)) {
                return refuse_name(name, pattern, "\"protect\" of the configuration", err);
            }
        }
    }
    return DR_OK;
}

static enum dr_code guard_built_in(const char *name, struct dr_err *err)
{
    if (dr_glob_match("drover_held_*_s*", name)) {
        const char *shard = name + strlen("drover_held_");
        return dr_fail(err, DR_REFUSED, "%s is a retired copy; name the sharded table %.*s", name,
                       (int)dr_sharded_stem_bytes(shard), shard);
    }
    for (size_t i = 0; i < BUILT_IN_COUNT; i++) {
        if (dr_glob_match(built_in[i], name)) {
            return refuse_name(name, built_in[i], "built in", err);
        }
    }
    return DR_OK;
}

enum dr_code dr_request_guard(const struct dr_request *r, const struct dr_protect *protect,
                              struct dr_err *err)
{
    /* Not for the other names: a service or a PostgreSQL database may well be called "admin". */
    DR_TRY(guard_built_in(r->database, err));
    for (uint32_t i = 0; i < r->collections.count; i++) {
        DR_TRY(guard_built_in(r->collections.name[i], err));
    }
    struct dr_sqldb_url url = {};
    const bool has_catalog = r->store_url != nullptr && /* a restore learns it from its archive */
                             dr_sqldb_url_read(r->store_url, &url, nullptr) == DR_OK &&
                             url.dialect == DR_SQL_POSTGRES;
    DR_AUTO(json) json_t *names = dr_protect_names(r, has_catalog ? url.database : nullptr);
    dr_sqldb_url_fini(&url);
    DR_TRY(dr_protect_guard(protect, names, err));
    return r->kind->guard != nullptr ? r->kind->guard(r, err) : DR_OK;
}

bool dr_protect_covers(const struct dr_protect *protect, const char *database, const char *table)
{
    DR_AUTO(json) json_t *names = json_array();
    dr_protect_add_names(names, nullptr, database, table);
    return guard_built_in(database, nullptr) != DR_OK || guard_built_in(table, nullptr) != DR_OK ||
           dr_protect_guard(protect, names, nullptr) != DR_OK;
}
