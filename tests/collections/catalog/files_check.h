/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the files of collections fit each other and a state of the catalog. */
#pragma once

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "collections/catalog/files_private.h"

/* {"default": [0, 1]}, as early writers of this file made it; numeric keys were texts there. */
static json_t *turn_object_to_list(const json_t *object)
{
    json_t *list = json_array();
    const char *key = nullptr;
    const json_t *ids = nullptr;
    json_object_foreach((json_t *)object, key, ids)
    {
        json_t *one = json_pack("{s:s, s:O}", "key", key, "shard_ids", ids);
        if (one == nullptr || json_array_append_new(list, one) != 0) {
            json_decref(list);
            return nullptr;
        }
    }
    return list;
}

static enum dr_code check_mapping_entry(const char *path, const json_t *one, uint64_t *total,
                                        struct dr_err *err)
{
    struct dr_shard_key key;
    const json_t *ids = json_object_get(one, "shard_ids");
    enum dr_code rc = dr_shard_key_from_json(json_object_get(one, "key"), path, &key, err);
    if (rc != DR_OK || !json_is_array(ids)) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: an entry is not {\"key\", \"shard_ids\"}; the log writes the file anew "
                       "when this peer starts",
                       path);
    }
    size_t i = 0;
    const json_t *id = nullptr;
    json_array_foreach((json_t *)ids, i, id)
    {
        if (!json_is_integer(id) || json_integer_value(id) < 0 ||
            json_integer_value(id) > UINT32_MAX) {
            return dr_fail(err, DR_CORRUPT, "%s: shard_ids holds something that is no shard id",
                           path);
        }
    }
    *total += json_array_size(ids);
    return DR_OK;
}

/* Any form in, list form out; *total counts the shard ids. */
static enum dr_code read_mapping(const char *path, json_t *raw, json_t **list_out, uint64_t *total,
                                 struct dr_err *err)
{
    *total = 0;
    json_t *list = json_is_object(raw) ? turn_object_to_list(raw) : json_incref(raw);
    if (list == nullptr) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = DR_OK;
    if (!json_is_array(list)) {
        rc = dr_fail(err, DR_CORRUPT, "%s: neither a list nor an object of shard keys", path);
    }
    size_t i = 0;
    const json_t *one = nullptr;
    json_array_foreach(list, i, one)
    {
        if (rc == DR_OK) {
            rc = check_mapping_entry(path, one, total, err);
        }
    }
    if (rc != DR_OK) {
        json_decref(list);
        return rc;
    }
    *list_out = list;
    return DR_OK;
}

/* --- looking --- */

/* Whether the two files of a folder fit each other. A config behind its mapping is half a change;
 * a config ahead of its mapping cannot come from a crash, and serving it would hide shards. */
static enum dr_code judge_pair(const char *folder, const json_t *config, const json_t *mapping,
                               uint64_t total, bool *is_half, struct dr_err *err)
{
    const json_t *method = json_object_get(json_object_get(config, "params"), "sharding_method");
    bool is_custom = json_is_string(method) && strcmp(json_string_value(method), "custom") == 0;
    const json_t *count = json_object_get(config, "shard_count");
    if (config != nullptr && (!json_is_object(json_object_get(config, "params")) ||
                              !json_is_integer(count) || json_integer_value(count) < 0)) {
        return dr_fail(err, DR_CORRUPT, "%s/" CONFIG_NAME ": params or shard_count is missing",
                       folder);
    }
    if (config == nullptr) {
        *is_half = *is_half || mapping != nullptr;
        return DR_OK;
    }
    json_int_t shards = json_integer_value(count);
    if (is_custom && shards > 0 && total == 0) {
        return dr_fail(err, DR_CORRUPT,
                       "%s: sharding method custom with %lld shards, but no shard key mapping; do "
                       "not serve it, restore " MAPPING_NAME " from another peer",
                       folder, (long long)shards);
    }
    if (is_custom ? total != (uint64_t)shards : total != 0) {
        *is_half = true;
    }
    return DR_OK;
}

/* The files against the state: behind it is half a change, which the log repairs. */
static enum dr_code judge_against(const char *folder, const struct dr_collection_info *info,
                                  const json_t *config, const json_t *mapping, bool *is_half,
                                  struct dr_err *err)
{
    json_t *want_config = dr_files_render_config(info);
    json_t *want_mapping = dr_files_render_mapping(info);
    enum dr_code rc = DR_OK;
    if (want_config == nullptr || want_mapping == nullptr) {
        rc = dr_fail_nomem(err);
        goto out;
    }
    bool is_config_equal_now = dr_files_is_config_equal(config, want_config);
    bool is_mapping_equal = mapping != nullptr && json_equal(mapping, want_mapping);
    if (is_config_equal_now && !is_mapping_equal) {
        rc =
            dr_fail(err, DR_CORRUPT,
                    "%s: the mapping is not what the catalog says, although the config is", folder);
    } else if (!is_config_equal_now) {
        *is_half = true;
    }
out:
    json_decref(want_config);
    json_decref(want_mapping);
    return rc;
}

static enum dr_code check_folder(const char *root, const char *name, const struct dr_catalog *c,
                                 bool *is_half, struct dr_err *err)
{
    json_t *config = nullptr;
    json_t *raw = nullptr;
    json_t *mapping = nullptr;
    uint64_t total = 0;
    char *folder = dr_asprintf("%s/%s", root, name);
    char *config_path = folder == nullptr ? nullptr : dr_asprintf("%s/%s", folder, CONFIG_NAME);
    char *mapping_path = folder == nullptr ? nullptr : dr_asprintf("%s/%s", folder, MAPPING_NAME);
    enum dr_code rc = DR_OK;
    if (config_path == nullptr || mapping_path == nullptr) {
        rc = dr_fail_nomem(err);
        goto out;
    }
    rc = dr_files_load_json(config_path, &config, err);
    if (rc == DR_OK) {
        rc = dr_files_load_json(mapping_path, &raw, err);
    }
    if (rc == DR_OK && raw != nullptr) {
        rc = read_mapping(mapping_path, raw, &mapping, &total, err);
    }
    if (rc == DR_OK) {
        rc = judge_pair(folder, config, mapping, total, is_half, err);
    }
    const struct dr_collection_info *info =
        c == nullptr ? nullptr : dr_files_find_by_folder(c, name);
    if (rc == DR_OK && info != nullptr) {
        rc = judge_against(folder, info, config, mapping, is_half, err);
    }
out:
    json_decref(config);
    json_decref(raw);
    json_decref(mapping);
    dr_free(folder);
    dr_free(config_path);
    dr_free(mapping_path);
    return rc;
}

/* Collections of the state that have no folder yet. */
static enum dr_code find_unwritten(const char *root, const struct dr_catalog *c, bool *is_half,
                                   struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < dr_catalog_collection_count(c) && rc == DR_OK; i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(c, i);
        char *name = dr_files_name_folder(info->name, info->uuid);
        char *folder = name == nullptr ? nullptr : dr_asprintf("%s/%s", root, name);
        if (folder == nullptr) {
            rc = dr_fail_nomem(err);
        } else if (access(folder, F_OK) != 0) {
            *is_half = true;
        }
        dr_free(name);
        dr_free(folder);
    }
    return rc;
}

/* Look at the files without a catalog: the method and mapping they say; either
 * form of the mapping is read. *is_half_out: mapping written, config not (a promotion that stopped
 * half way; the log repairs it). */
static enum dr_code dr_catalog_check_files(const char *dir, const struct dr_catalog *c,
                                           bool *is_half_out, struct dr_err *err)
{
    *is_half_out = false;
    char *root = dr_asprintf("%s/%s", dir, "collections");
    if (root == nullptr) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = DR_OK;
    DIR *d = opendir(root);
    if (d == nullptr && errno != ENOENT) {
        rc = dr_fail_errno(err, errno, "open folder", root);
        goto out;
    }
    for (struct dirent *e = d == nullptr ? nullptr : readdir(d); e != nullptr && rc == DR_OK;
         e = readdir(d)) {
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0) {
            rc = check_folder(root, e->d_name, c, is_half_out, err);
        }
    }
    if (rc == DR_OK && c != nullptr) {
        rc = find_unwritten(root, c, is_half_out, err);
    }
out:
    if (d != nullptr) {
        (void)closedir(d);
    }
    dr_free(root);
    return rc;
}
