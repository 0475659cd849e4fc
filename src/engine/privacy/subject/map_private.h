/* SPDX-License-Identifier: Apache-2.0 */
/* What the two files of the map's parser share. */
#pragma once

#include "base/yaml.h"
#include "engine/privacy/subject/map.h"

struct map_reader {
    struct dr_subject_map *map;
    struct dr_yaml *document;
    const json_t *stores;
    size_t place_room;
    json_t *indexes; /* of the places, by name */
    json_t *nodes;   /* the object of each place, or null */
    struct dr_err *err;
};

/* "FILE:LINE: KEY" in the map's arena. */
const char *map_where(struct map_reader *r, const json_t *node, const char *key);
/* Reads "find", "when", "keys", "patterns" and "prefixes", once all places have their names. */
enum dr_code map_read_lookups(struct map_reader *r, const json_t *node, struct dr_subject_place *p);
