/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the catalog of sharded tables that the program has lent. Any thread. */
#include "store/sharded.h"

#include <ctype.h>
#include <string.h>

static const struct dr_sharded_catalog *lent;

void dr_sharded_use(const struct dr_sharded_catalog *catalog)
{
    lent = catalog;
}

enum dr_code dr_sharded_map(const char *table, json_t **out, struct dr_err *err)
{
    *out = nullptr;
    return lent != nullptr ? lent->read(table, out, err)
                           : dr_fail(err, DR_NOT_FOUND, "there is no sharded table %s", table);
}

uint32_t dr_sharded_route(uint32_t shard_count, const char *key, size_t key_bytes)
{
    return lent->route(shard_count, key, key_bytes);
}

bool dr_sharded_has_single_copies(const char *table)
{
    DR_AUTO(json) json_t *map = nullptr;
    bool are_single = dr_sharded_map(table, &map, nullptr) == DR_OK;
    const json_t *shards = json_object_get(map, "shards");
    for (size_t i = 0; are_single && i < json_array_size(shards); i++) {
        are_single = dr_json_get_length(json_array_get(shards, i), "urls") == 1;
    }
    return are_single;
}

/* The length of `name` without a final _, `letter` and digits; else `bytes`. */
static size_t cut_suffix(const char *name, size_t bytes, char letter)
{
    size_t at = bytes;
    while (at > 0 && isdigit((unsigned char)name[at - 1])) {
        at--;
    }
    return at < bytes && at > 2 && name[at - 1] == letter && name[at - 2] == '_' ? at - 2 : bytes;
}

size_t dr_sharded_stem_bytes(const char *name)
{
    const size_t bytes = cut_suffix(name, strlen(name), 's');
    return bytes == strlen(name) ? bytes : cut_suffix(name, bytes, 'g');
}
