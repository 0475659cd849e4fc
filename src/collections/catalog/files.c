/* SPDX-License-Identifier: Apache-2.0 */
/* Writes DIR/collections, where people and tools can read the catalog without the log.
 *
 * The files follow the log. The mapping is written first and the config last, because after a crash
 * a custom-sharded collection without a mapping would seem to have no shards, and its next shard
 * key would get ids that hold data. Each config records its log index, so that replaying the log
 * does not bring back older files. Keeps no state; one thread per folder. */
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/file.h"
#include "base/json.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "collections/catalog/files_private.h"

constexpr int FILES_FORMAT = 1;
constexpr size_t FILE_BYTES_MAX = DR_JSON_BYTES_MAX;

/* What the folder of one collection says. */
struct folder_facts {
    json_t *config;  /* NULL: no file, or one that cannot be read as JSON */
    json_t *mapping; /* list form whatever was on the disk; NULL as above */
    uint64_t log_index;
};

/* --- paths --- */

/* The folder's own name. Most names are their own folder; one that a file system would misread
 * ("..", a control character) becomes % and its uuid. */
char *dr_files_name_folder(const char *name, const char *uuid)
{
    bool is_odd = name[0] == '%' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
    for (const char *at = name; *at != '\0' && !is_odd; at++) {
        is_odd = *at == '/' || (unsigned char)*at < 0x20;
    }
    return is_odd ? dr_asprintf("%%%s", uuid) : dr_strdup(name);
}

static char *join_path(const char *folder, const char *name)
{
    return dr_asprintf("%s/%s", folder, name);
}

/* The collection of `c` that lives in this folder, or NULL. */
const struct dr_collection_info *dr_files_find_by_folder(const struct dr_catalog *c,
                                                         const char *folder)
{
    if (folder[0] != '%') {
        const struct dr_collection_info *info = dr_catalog_find(c, folder);
        return info != nullptr && strcmp(info->name, folder) == 0 ? info : nullptr;
    }
    for (uint32_t i = 0; i < dr_catalog_collection_count(c); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(c, i);
        if (strcmp(info->uuid, folder + 1) == 0) {
            return info;
        }
    }
    return nullptr;
}

/* --- what should be there --- */

static json_t *render_ids(const uint32_t *id, uint32_t count)
{
    json_t *ids = json_array();
    for (uint32_t i = 0; ids != nullptr && i < count; i++) {
        dr_json_push(&ids, json_integer((json_int_t)id[i]));
    }
    return ids;
}

/* [{"key": K, "shard_ids": [...]}], in the order of the rings, which is the order of the keys. */
json_t *dr_files_render_mapping(const struct dr_collection_info *info)
{
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < info->key_ring_count; i++) {
        const struct dr_key_ring *ring = &info->key_ring[i];
        if (!ring->has_key) {
            continue;
        }
        dr_json_push(&list, json_pack("{s:o, s:o}", "key", dr_shard_key_to_json(&ring->key),
                                      "shard_ids", render_ids(ring->shard_id, ring->shard_count)));
    }
    return list;
}

static json_t *render_params(const struct dr_collection_info *info)
{
    json_t *params = json_pack(
        "{s:I, s:I, s:I, s:O*}", "shard_number", (json_int_t)info->shard_number,
        "replication_factor", (json_int_t)info->replication_factor, "write_consistency_factor",
        (json_int_t)info->write_consistency_factor, "vectors", info->vectors);
    if (info->is_method_given || info->method == DR_SHARDING_CUSTOM) {
        dr_json_put(&params, "sharding_method", json_string(dr_sharding_method_name(info->method)));
    }
    if (info->has_default_key) {
        dr_json_put(&params, "default_shard_key", dr_shard_key_to_json(&info->default_key));
    }
    return params;
}

json_t *dr_files_render_config(const struct dr_collection_info *info)
{
    return json_pack(
        "{s:i, s:s, s:s, s:I, s:I, s:o, s:O*}", "v", (int)FILES_FORMAT, "name", info->name, "uuid",
        info->uuid, "log_index", (json_int_t)info->changed_at_index, "shard_count",
        (json_int_t)info->shard_count, "params", render_params(info), "metadata", info->metadata);
}

/* Equal but for the log index: many entries change nothing that these files show. */
bool dr_files_is_config_equal(const json_t *a, const json_t *b)
{
    if (a == nullptr || b == nullptr || json_object_size(a) != json_object_size(b)) {
        return false;
    }
    DR_JSON_MEMBERS (key, value, a) {
        if (strcmp(key, "log_index") != 0 && !json_equal(value, json_object_get(b, key))) {
            return false;
        }
    }
    return true;
}

/* --- what is there --- */

/* One file as JSON; a missing one is DR_OK and NULL. Damage is DR_CORRUPT. */
enum dr_code dr_files_load_json(const char *path, json_t **out, struct dr_err *err)
{
    *out = nullptr;
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        return DR_OK;
    }
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    DR_TRY(dr_file_load(path, FILE_BYTES_MAX, &text, &bytes, err));
    enum dr_code rc = dr_json_parse(path, text, bytes, out, err);
    if (rc == DR_INPUT) {
        rc = dr_fail(err, DR_CORRUPT,
                     "%s: not JSON; it is rebuilt from the log when this peer starts", path);
    }
    return rc;
}

static void forget_facts(struct folder_facts *f)
{
    json_decref(f->config);
    json_decref(f->mapping);
    *f = (struct folder_facts){};
}

/* For writing: damaged files count as missing, since they are about to be replaced. */
static enum dr_code read_folder(const char *folder, struct folder_facts *out, struct dr_err *err)
{
    *out = (struct folder_facts){};
    DR_AUTO(json) json_t *raw = nullptr;
    DR_AUTO(free) char *config = join_path(folder, CONFIG_NAME);
    DR_AUTO(free) char *mapping = join_path(folder, MAPPING_NAME);
    enum dr_code rc = dr_files_load_json(config, &out->config, err);
    if (rc == DR_OK || rc == DR_CORRUPT) {
        rc = dr_files_load_json(mapping, &raw, err);
    }
    if (rc == DR_OK && json_is_array(raw)) { /* the old form is rewritten, so it counts as none */
        out->mapping = json_incref(raw);
    }
    rc = rc == DR_CORRUPT ? DR_OK : rc;
    json_int_t index = dr_json_get_integer(out->config, "log_index");
    out->log_index = index > 0 ? (uint64_t)index : 0;
    if (rc != DR_OK) {
        forget_facts(out);
    }
    return rc;
}

/* --- changing it --- */

static enum dr_code put_json(const char *folder, const char *name, const json_t *value,
                             struct dr_err *err)
{
    DR_AUTO(free) char *path = join_path(folder, name);
    DR_AUTO(free) char *text = dr_json_text(value);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_file_replace(path, text, strlen(text), err);
}

/* A file that is already missing counts as removed. */
static enum dr_code drop_file(const char *folder, const char *name, struct dr_err *err)
{
    DR_AUTO(free) char *path = join_path(folder, name);
    int failure = dr_fault_io_pass();
    if (failure == 0 && unlink(path) != 0 && errno != ENOENT) {
        failure = errno;
    }
    if (failure != 0) {
        return dr_fail_errno(err, failure, "remove", path);
    }
    return DR_OK;
}

/* Files that a killed dr_file_replace() left beside the real ones. */
static enum dr_code drop_leftovers(const char *folder, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DIR *d = opendir(folder);
    if (d == nullptr) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "open folder", folder);
    }
    for (struct dirent *e = readdir(d); e != nullptr && rc == DR_OK; e = readdir(d)) {
        size_t length = strlen(e->d_name);
        bool is_ours = strncmp(e->d_name, CONFIG_NAME ".", sizeof CONFIG_NAME) == 0 ||
                       strncmp(e->d_name, MAPPING_NAME ".", sizeof MAPPING_NAME) == 0;
        if (is_ours && length > 4 && strcmp(e->d_name + length - 4, ".new") == 0) {
            rc = drop_file(folder, e->d_name, err);
        }
    }
    (void)closedir(d);
    return rc;
}

/* The config goes first: a folder without it is not a collection. */
static enum dr_code drop_folder(const char *root, const char *folder, struct dr_err *err)
{
    DR_TRY(drop_file(folder, CONFIG_NAME, err));
    DR_TRY(dr_dir_sync(folder, err));
    DR_TRY(dr_fault_pass("catalog.config-removed", err));
    DR_TRY(drop_file(folder, MAPPING_NAME, err));
    DR_TRY(drop_leftovers(folder, err));
    DR_TRY(dr_fault_pass("catalog.mapping-removed", err));
    /* A file that somebody else put there keeps the folder; it is not ours to delete. */
    if (rmdir(folder) != 0 && errno != ENOTEMPTY && errno != EEXIST && errno != ENOENT) {
        return dr_fail_errno(err, errno, "remove folder", folder);
    }
    return dr_dir_sync(root, err);
}

static enum dr_code drop_collection(const char *root, const char *name, uint64_t index,
                                    struct dr_err *err)
{
    struct folder_facts facts = {};
    DR_AUTO(free) char *folder = join_path(root, name);
    if (access(folder, F_OK) != 0) {
        return DR_OK;
    }
    enum dr_code rc = read_folder(folder, &facts, err);
    if (rc == DR_OK && facts.log_index <= index) {
        rc = drop_folder(root, folder, err);
    }
    forget_facts(&facts);
    return rc;
}

static enum dr_code write_folder(const char *root, const char *folder, bool is_new,
                                 const json_t *mapping, const json_t *config, struct dr_err *err)
{
    if (is_new) {
        DR_TRY(dr_dir_make(folder, err));
        DR_TRY(dr_dir_sync(root, err));
        DR_TRY(dr_fault_pass("catalog.folder-made", err));
    }
    if (mapping != nullptr || config != nullptr) {
        DR_TRY(drop_leftovers(folder, err)); /* left by a crash during this change */
    }
    if (mapping != nullptr) {
        DR_TRY(dr_fault_pass("catalog.mapping-due", err));
        DR_TRY(put_json(folder, MAPPING_NAME, mapping, err));
        DR_TRY(dr_fault_pass("catalog.mapping-written", err));
    }
    if (config != nullptr) {
        DR_TRY(put_json(folder, CONFIG_NAME, config, err));
        DR_TRY(dr_fault_pass("catalog.config-written", err));
    }
    return DR_OK;
}

/* Bring one folder to what `info` says, unless it is already ahead of the log position `index`. */
static enum dr_code write_collection(const char *root, const struct dr_collection_info *info,
                                     uint64_t index, struct dr_err *err)
{
    struct folder_facts facts = {};
    enum dr_code rc = DR_OK;
    DR_AUTO(json) json_t *mapping = dr_files_render_mapping(info);
    DR_AUTO(json) json_t *config = dr_files_render_config(info);
    DR_AUTO(free) char *name = dr_files_name_folder(info->name, info->uuid);
    DR_AUTO(free) char *folder = join_path(root, name);
    if (mapping == nullptr || config == nullptr) {
        rc = dr_fail_text(err);
        goto out;
    }
    rc = read_folder(folder, &facts, err);
    if (rc != DR_OK || facts.log_index > index) {
        goto out;
    }
    bool is_mapping_due = facts.mapping == nullptr || !json_equal(facts.mapping, mapping);
    bool is_config_due = !dr_files_is_config_equal(facts.config, config);
    rc = write_folder(root, folder, facts.config == nullptr, is_mapping_due ? mapping : nullptr,
                      is_config_due ? config : nullptr, err);
out:
    if (rc != DR_OK) {
        dr_wrap(err, "files of collection \"%s\"", info->name);
    }
    forget_facts(&facts);
    return rc;
}

/* Same collection, not the same name used again. */
static bool is_same(const struct dr_collection_info *a, const struct dr_collection_info *b)
{
    return a == b || (a != nullptr && b != nullptr && strcmp(a->uuid, b->uuid) == 0);
}

/* The collection of that very name (an alias of it does not count), or NULL. */
static const struct dr_collection_info *find_named(const struct dr_catalog *c, const char *name)
{
    const struct dr_collection_info *info = dr_catalog_find(c, name);
    return info != nullptr && strcmp(info->name, name) == 0 ? info : nullptr;
}

static enum dr_code drop_missing(const char *root, const struct dr_catalog *before,
                                 const struct dr_catalog *after, struct dr_err *err)
{
    for (uint32_t i = 0; i < dr_catalog_collection_count(before); i++) {
        const struct dr_collection_info *old = dr_catalog_collection_at(before, i);
        if (i < dr_catalog_collection_count(after) && dr_catalog_collection_at(after, i) == old) {
            continue;
        }
        if (is_same(old, find_named(after, old->name))) {
            continue;
        }
        DR_AUTO(free) char *name = dr_files_name_folder(old->name, old->uuid);
        DR_TRY(drop_collection(root, name, dr_catalog_index(after), err));
    }
    return DR_OK;
}

/* Folders on the disk that the state does not know, and leftovers in those it knows. */
static enum dr_code drop_unknown_files(const char *root, const struct dr_catalog *after,
                                       struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DIR *d = opendir(root);
    if (d == nullptr) {
        return dr_fail_errno(err, errno, "open folder", root);
    }
    for (struct dirent *e = readdir(d); e != nullptr && rc == DR_OK; e = readdir(d)) {
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0) {
            continue;
        }
        if (dr_files_find_by_folder(after, e->d_name) == nullptr) {
            rc = drop_collection(root, e->d_name, dr_catalog_index(after), err);
            continue;
        }
        DR_AUTO(free) char *folder = join_path(root, e->d_name);
        rc = drop_leftovers(folder, err);
    }
    (void)closedir(d);
    return rc;
}

static enum dr_code make_root(const char *dir, char **root_out, struct dr_err *err)
{
    *root_out = join_path(dir, "collections");
    if (access(*root_out, F_OK) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_dir_make(*root_out, err));
    return dr_dir_sync(dir, err);
}

enum dr_code dr_catalog_write_files(const char *dir, const struct dr_catalog *before,
                                    const struct dr_catalog *after, struct dr_err *err)
{
    assert(dir != nullptr && after != nullptr);
    DR_AUTO(free) char *root = nullptr;
    if (before == after) {
        return DR_OK;
    }
    DR_TRY(make_root(dir, &root, err));
    DR_TRY(before == nullptr ? drop_unknown_files(root, after, err)
                             : drop_missing(root, before, after, err));
    for (uint32_t i = 0; i < dr_catalog_collection_count(after); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(after, i);
        if (before != nullptr && i < dr_catalog_collection_count(before) &&
            dr_catalog_collection_at(before, i) == info) {
            continue;
        }
        if (before != nullptr && find_named(before, info->name) == info) {
            continue;
        }
        DR_TRY(write_collection(root, info, dr_catalog_index(after), err));
    }
    if (after->section != nullptr) {
        DR_TRY(after->section->write_files(dir, before == nullptr,
                                           before == nullptr ? nullptr : before->section_state,
                                           after->section_state, after->index, err));
    }
    return DR_OK;
}
