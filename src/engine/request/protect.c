/* SPDX-License-Identifier: Apache-2.0 */
/* Protected names, and the order of the guards. No state. */
#include "engine/request/parse.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "base/unicode.h"

static const char *const built_in[] = {"admin",   "config",   "local",
                                       "system*", "sqlite_*", "drover_*"};
enum { BUILT_IN_COUNT = sizeof built_in / sizeof built_in[0] };

static enum dr_code refuse_name(const char *name, const char *pattern, const char *whose,
                                struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED,
                   "%s: this name is protected by the pattern \"%s\" (%s); nothing was touched",
                   name, pattern, whose);
}

/* A pattern protects a name however the accents of either are encoded, and despite stray spaces
 * around the pattern. */
static bool is_protected_by(const char *pattern, const char *name)
{
    char trimmed[DR_COMPOSED_BYTES];
    char composed_pattern[DR_COMPOSED_BYTES];
    char composed_name[DR_COMPOSED_BYTES];
    dr_copy_trimmed(trimmed, sizeof trimmed, pattern);
    return dr_glob_match(pattern, name) ||
           dr_glob_match(dr_unicode_compose(trimmed, composed_pattern),
                         dr_unicode_compose(name, composed_name));
}

static enum dr_code guard_configured(const char *name, const struct dr_protect *protect,
                                     struct dr_err *err)
{
    const uint32_t count = protect == NULL ? 0 : protect->count;
    assert(count <= DR_PROTECT_MAX);
    for (uint32_t i = 0; i < count; i++) {
        /* A job that names "*" means every name, so any pattern applies. */
        if (strcmp(name, "*") == 0 || is_protected_by(protect->pattern[i], name)) {
            return refuse_name(name, protect->pattern[i], "\"protect\" of the configuration", err);
        }
    }
    return DR_OK;
}

static enum dr_code guard_name(const char *name, const struct dr_protect *protect,
                               struct dr_err *err)
{
    for (size_t i = 0; i < BUILT_IN_COUNT; i++) {
        if (dr_glob_match(built_in[i], name)) {
            return refuse_name(name, built_in[i], "built in", err);
        }
    }
    return guard_configured(name, protect, err);
}

static enum dr_code guard_collection(const char *database, const char *collection,
                                     const struct dr_protect *protect, struct dr_err *err)
{
    DR_TRY(guard_name(collection, protect, err));
    char full[2 * DR_REQUEST_NAME_BYTES_MAX + 2];
    const int length = snprintf(full, sizeof full, "%s.%s", database, collection);
    assert(length > 0 && (size_t)length < sizeof full); /* both were checked on parsing */
    (void)length;
    return guard_name(full, protect, err);
}

enum dr_code dr_request_guard(const struct dr_request *r, const struct dr_protect *protect,
                              struct dr_err *err)
{
    DR_TRY(guard_name(r->database, protect, err));
    for (uint32_t i = 0; i < r->collections.count; i++) {
        DR_TRY(guard_collection(r->database, r->collections.name[i], protect, err));
    }
    /* The built-in patterns are names of databases: a service may well be called "admin". */
    for (uint32_t i = 0; i < r->guarded.count; i++) {
        DR_TRY(guard_configured(r->guarded.name[i], protect, err));
    }
    return r->kind->guard != NULL ? r->kind->guard(r, err) : DR_OK;
}

bool dr_protect_covers(const struct dr_protect *protect, const char *database, const char *table)
{
    return guard_name(database, protect, NULL) != DR_OK ||
           guard_collection(database, table, protect, NULL) != DR_OK;
}
