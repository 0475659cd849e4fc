/* SPDX-License-Identifier: Apache-2.0 */
/* Finding a person, for the interfaces. The kind of operation that erases people knows the other
 * kinds, so it does the work, and registers itself here. Any thread. */
#pragma once

#include "base/str.h"
#include "engine/kind.h"
#include "engine/privacy/subject/map.h"

struct dr_queue;

constexpr int DR_SUBJECT_PEOPLE_MAX = 100000;
constexpr size_t DR_SUBJECT_VALUE_BYTES_MAX = 1000;

enum dr_subject_detail {
    DR_SUBJECT_COUNTS,
    DR_SUBJECT_ITEMS, /* adds "items" to each place */
    DR_SUBJECT_HOLDS, /* adds "holds": [{"store", "indirect", "selections"}], for a legal hold */
};

/* Decides which way a conversion errs where no meaning of a link says what the old map did. */
enum dr_subject_purpose {
    DR_SUBJECT_FOR_ERASURE, /* it deletes and masks no more than the old map */
    DR_SUBJECT_FOR_HOLD,    /* it finds no less */
};

struct dr_subject_service {
    const struct dr_kind *kind; /* its jobs have "people", and "map" unless it is the default */
    /* Looks everywhere, also by the identifiers in the archives of `q`, which may be NULL.
     * `people` is [{IDENTITY: VALUE}]. The map must have links. Only reads; blocks.
     * DR_REFUSED for identifiers that contradict each other, unless `request` has that decision
     * under "accept".
     * *out is
     *   {"people": N, "found": N, "not_found": [POSITION FROM 1], "refused": [POSITION],
     *    "others": N, "warnings": [TEXT], "outside": [{"place", "party", "early", "values": N}],
     *    "places": [{"place", "child_of", "store", "engine", "database", "table", "action",
     *                "reason", "searched": BOOL, "count": N, "shared": N}]} */
    enum dr_code (*find)(struct dr_queue *q, const struct dr_subject_map *map, const json_t *people,
                         const json_t *request, enum dr_subject_detail detail, json_t **out,
                         struct dr_err *err);
    /* The JSON of a map before version 3, as one with links. An entry under "links" may also have
     * a "comment" for the reader, which is not a key of a map. Reads only the catalogs; blocks. */
    enum dr_code (*convert)(const struct dr_subject_map *old, json_t **out, struct dr_err *err);
    /* Replaces a map before version 3 by its conversion, for what an earlier release has stored.
     * Leaves any other as it is, and so does a failure. Reads only the catalogs; blocks. */
    enum dr_code (*renew)(struct dr_subject_map **map, enum dr_subject_purpose purpose,
                          struct dr_err *err);
    /* Whether a selection of the erasure's plan has no rows. False if it cannot be read. Blocks. */
    bool (*is_empty)(const json_t *selection);
};

void dr_subject_service_register(const struct dr_subject_service *service); /* keeps the pointer */
const struct dr_subject_service *dr_subject_service(void);

/* Reads people into [{IDENTITY: VALUE}]. `given` is such a list, with strings or whole numbers, or
 * one such object, or the text of a CSV file whose header names identities, or one value a line.
 * `identity` (may be NULL) says what the lines of a file without a header are. No message shows a
 * value. Pure. */
DR_MUST enum dr_code dr_subject_people_read(const struct dr_subject_map *map, const json_t *given,
                                            const char *identity, json_t **out, struct dr_err *err);
/* What a command was given, for dr_subject_people_read: `words` is one "IDENTITY=VALUE" or a list
 * of them, and `path` is that of --people-from. One of the two is needed. An identity that is
 * repeated begins another person. Blocks. */
DR_MUST enum dr_code dr_subject_people_given(const json_t *words, const char *path, json_t **out,
                                             struct dr_err *err);

/* These show an answer of `find`. The second writes one line without its end, or nothing. */
void dr_subject_print_places(const json_t *found, struct dr_str *out);
void dr_subject_print_not_found(const json_t *found, struct dr_str *out);
/* {"about": PERSON, "created_at", "places"} as an HTML page, which has no script and loads nothing.
 */
void dr_subject_print_page(const json_t *report, struct dr_str *out);
