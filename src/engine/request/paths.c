/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the file names in a job absolute, and completes its SQL servers' URLs. Any thread. */
#include "engine/request/paths.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/named.h"
#include "base/text.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/option.h"
#include "engine/request/tier.h"
#include "sql/db/sqldb_url.h"

/* The path that follows `prefix`, if it is relative; otherwise NULL. */
static const char *relative_path(const char *text, const char *prefix)
{
    size_t skip = strlen(prefix);
    if (text == nullptr || strncmp(text, prefix, skip) != 0) {
        return nullptr;
    }
    return text[skip] == '/' || text[skip] == '\0' ? nullptr : text + skip;
}

bool dr_url_is_relative(const char *url)
{
    return relative_path(url, DR_URL_FILE) != nullptr;
}

static enum dr_code resolve(json_t *object, const char *key, const char *prefix, struct dr_err *err)
{
    char directory[PATH_MAX];
    const char *path = relative_path(dr_json_get_text(object, key), prefix);
    if (path == nullptr) {
        return DR_OK;
    }
    if (getcwd(directory, sizeof directory) == nullptr) {
        return dr_fail_errno(err, errno, "find the working directory for", path);
    }
    const char *parent = strcmp(directory, "/") == 0 ? "" : directory;
    if (json_object_set_new(object, key, json_sprintf("%s%s/%s", prefix, parent, path)) != 0) {
        return dr_fail(err, DR_INPUT, "%s: the full path is not valid UTF-8", key);
    }
    return DR_OK;
}

static enum dr_code resolve_url(json_t *object, const char *key, struct dr_err *err)
{
    char name[DR_NAMED_NAME_BYTES];
    const char *url = dr_json_get_text(object, key);
    if (url == nullptr || dr_named_is_name(url) || dr_named_name_of(url, name) != nullptr) {
        return DR_OK;
    }
    const char *file = dr_sqldb_url_foreign_file(url);
    DR_AUTO(secret)
    char *whole = file == nullptr ? nullptr : dr_asprintf("%s%s", DR_URL_FILE, file);
    enum dr_code rc = file == nullptr ? dr_sqldb_complete_url(url, &whole, err) : DR_OK;
    if (file != nullptr || whole != nullptr) {
        DR_TRY(dr_json_set(object, key, json_string(whole), err));
    }
    return rc == DR_OK ? resolve(object, key, DR_URL_FILE, err) : rc;
}

/* A file's name, or a list of them. The list is replaced, because others may share it. */
static enum dr_code resolve_files(json_t *job, const char *key, struct dr_err *err)
{
    const json_t *given = json_object_get(job, key);
    if (!json_is_array(given)) {
        return resolve(job, key, "", err);
    }
    DR_AUTO(json) json_t *list = json_array();
    for (size_t i = 0; i < json_array_size(given); i++) {
        DR_AUTO(json) json_t *one = json_pack("{s:O}", key, json_array_get(given, i));
        if (one == nullptr) {
            return dr_fail_text(err);
        }
        DR_TRY(resolve(one, key, "", err));
        DR_TRY(dr_json_add(list, json_incref(json_object_get(one, key)), err));
    }
    return dr_json_set(job, key, json_incref(list), err);
}

static const struct dr_kind *kind_of(const json_t *job)
{
    const char *name = dr_json_get_text(job, "kind");
    return name != nullptr ? dr_kinds_find(name) : nullptr;
}

static bool takes_store_as_url(const struct dr_kind *kind)
{
    const struct dr_option *o =
        kind == nullptr || kind->form == nullptr ? nullptr : kind->form->options;
    while (o != nullptr && o->name != nullptr && strcmp(o->name, "url") != 0) {
        o++;
    }
    return o != nullptr && o->key != nullptr && strcmp(o->key, "store") == 0;
}

enum dr_code dr_job_resolve_paths(json_t *job, struct dr_err *err)
{
    const struct dr_kind *kind = kind_of(job);
    bool has_file = kind != nullptr && kind->file_key != nullptr;
    json_t *url = json_object_get(job, "url"); /* "store" under the name of its option */
    if (url != nullptr && takes_store_as_url(kind) && json_object_get(job, "store") == nullptr &&
        (json_object_set(job, "store", url) != 0 || json_object_del(job, "url") != 0)) {
        return dr_fail_text(err);
    }
    DR_TRY(resolve_url(job, "store", err));
    DR_TRY(resolve_url(job, "dest", err));
    if (dr_request_is_relative_tier(dr_json_get_text(job, "tier_to"))) {
        DR_TRY(resolve(job, "tier_to", "", err));
    }
    return has_file ? resolve_files(job, kind->file_key, err) : DR_OK;
}

static enum dr_code resolve_nodes(json_t *nodes, struct dr_err *err)
{
    DR_JSON_EACH (node, nodes) {
        const char *url = dr_json_get_text(node, "url");
        const char *path = relative_path(url, DR_URL_FILE);
        if (path != nullptr && json_object_get(node, "name") == nullptr) {
            DR_TRY(dr_json_set(node, "name", json_string(path), err));
        }
        DR_TRY(resolve(node, "url", DR_URL_FILE, err));
    }
    return DR_OK;
}

enum dr_code dr_job_resolve_node_paths(json_t *job, struct dr_err *err)
{
    const struct dr_kind *kind = kind_of(job);
    if (kind == nullptr || kind->form == nullptr) {
        return DR_OK;
    }
    for (const struct dr_option *o = kind->form->options; o->name != nullptr; o++) {
        if (o->is_url && o->is_many && o->key != nullptr) {
            DR_TRY(resolve_nodes(json_object_get(job, o->key), err));
        }
    }
    return DR_OK;
}
