/* SPDX-License-Identifier: Apache-2.0 */
/* The layout of DIR/collections, shared with the tests that check it after a crash. */
#pragma once

#include "collections/catalog/catalog_private.h"

#define CONFIG_NAME "collection_config.json"
#define MAPPING_NAME "shard_key_mapping.json"

char *dr_files_name_folder(const char *name, const char *uuid);
const struct dr_collection_info *dr_files_find_by_folder(const struct dr_catalog *c,
                                                         const char *folder);
json_t *dr_files_render_mapping(const struct dr_collection_info *info);
json_t *dr_files_render_config(const struct dr_collection_info *info);
bool dr_files_is_config_equal(const json_t *a, const json_t *b);
enum dr_code dr_files_load_json(const char *path, json_t **out, struct dr_err *err);
