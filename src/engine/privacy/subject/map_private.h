/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the map's parser share. */
#pragma once

#include "base/yaml.h"
#include "engine/privacy/subject/store.h"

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
enum map_ability { MAP_ANY, MAP_MASKS, MAP_IGNORES_CASE, MAP_HAS_ONLY_NAMES };
/* `sql`, unless it is empty, and the other stores with that ability: "A, B and C". */
const char *map_list_stores(const struct map_reader *r, const char *sql, enum map_ability ability);
/* Reads "find", "when", "keys", "patterns" and "prefixes", once all places have their names. */
enum dr_code map_read_lookups(struct map_reader *r, const json_t *node, struct dr_subject_place *p);
/* Moves the inactive places to the end; see dr_subject_map_parse. */
enum dr_code map_set_aside(struct dr_subject_map *m, struct dr_err *err);
enum dr_code map_read_outside(struct map_reader *r, const json_t *places); /* likewise */
void map_read_sharing(struct dr_jr *jr, struct dr_subject_place *p);
enum dr_code map_finish_object(struct map_reader *r,
                               struct dr_jr *jr); /* adds the line to a mistake */
