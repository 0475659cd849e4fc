/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the map's parser share. */
#pragma once

#include "base/yaml.h"
#include "engine/privacy/subject/store.h"

struct map_reader {
    struct dr_subject_map *map;
    struct dr_yaml *document;
    const json_t *stores;
    size_t place_room, link_room;
    json_t *indexes; /* of the places, by name */
    json_t *nodes;   /* the object of each place, or null */
    struct dr_err *err;
};

/* "FILE:LINE: KEY" in the map's arena. */
const char *map_where(struct map_reader *r, const json_t *node, const char *key);
/* Whether a text, which may be NULL, can name a place or an identity. */
bool map_is_name(const char *text);
bool map_is_blank(const char *text);
/* Appends the places of an object to the map, each followed by its children. `parent` is NULL for
 * the map's own "places". Also adds to r->indexes and r->nodes, and turns single names in the map's
 * JSON into lists. */
enum dr_code map_add_places(struct map_reader *r, const json_t *places,
                            const struct dr_subject_place *parent);
enum map_ability { MAP_ANY, MAP_MASKS, MAP_IGNORES_CASE, MAP_HAS_ONLY_NAMES };
/* `sql`, unless it is empty, and the other stores with that ability: "A, B and C". */
const char *map_list_stores(const struct map_reader *r, const char *sql, enum map_ability ability);
/* Reads "find", "when", "keys", "patterns" and "prefixes" into p->lookup, once all places have
 * their names. */
enum dr_code map_read_lookups(struct map_reader *r, const json_t *node, struct dr_subject_place *p);
/* Adds a lookup that compares `field` with a path of `source`, or with an identity if that is NULL.
 * The "when" of the link applies if `field` is the link's column. */
struct map_comparison {
    const char *field;
    const struct dr_subject_place *source;
    const char *path;
    bool ignores_case;
};
enum dr_code map_add_lookup(struct map_reader *r, const struct dr_subject_link *link,
                            struct map_comparison c, struct dr_subject_place *p);
/* Sets the store, URL and traits of `p`. `given` stands in `node`. */
enum dr_code map_read_store(struct map_reader *r, const json_t *node, const char *given,
                            struct dr_subject_place *p);
/* Appends a copy of `place` to the map and to r->indexes. DR_INPUT if the map is full. */
enum dr_code map_append_place(struct map_reader *r, struct dr_subject_place place,
                              struct dr_subject_place **out);
/* Fills the map's `link` and `link_names`. */
enum dr_code map_read_links(struct map_reader *r, const json_t *stores);
/* Adds the places and lookups that the links imply, and gives each rule a root. May add lookups to
 * written places too, and sets `goes_up` of links and `is_same_person` of places. */
enum dr_code map_imply_places(struct map_reader *r);
/* Sorts the places so that each comes after those that it needs, and renumbers them; r->indexes and
 * r->nodes keep the old order. Also turns the lookups that close a cycle with the people into
 * leads, and may add a lookup by the key. DR_INPUT for any other cycle. */
enum dr_code map_order_places(struct map_reader *r);
/* The identity that a place gets for its key, if the map gives it none. */
const char *map_name_key_identity(struct dr_arena *a, const struct dr_subject_place *p);
/* Sets `is_pending`, and drops the lookups from pending places. Moves the people's places to the
 * front and the inactive ones to the end, renumbers them, and lowers `place_count`. DR_REFUSED if
 * none is left; see dr_subject_map_parse. */
enum dr_code map_set_aside(struct dr_subject_map *m, struct dr_err *err);
/* Fills the map's `outside`, once all places have their names. Clears `only_limits_export` of the
 * places whose values are sent. */
enum dr_code map_read_outside(struct map_reader *r, const json_t *places);
/* Leaves *out as it is without "shared". A mistake stays in jr->rc. */
void map_read_sharing(struct dr_jr *jr, enum dr_subject_sharing *out);
enum dr_code map_finish_object(struct map_reader *r,
                               struct dr_jr *jr); /* adds the line to a mistake */
