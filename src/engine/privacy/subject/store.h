/* SPDX-License-Identifier: Apache-2.0 */
/* The topic `subject` of a store's description: how an erasure finds a person's items. It reads and
 * deletes through ordinary jobs, which the store writes. A simple store sets the first group. */
#pragma once

#include "base/str.h"
#include "engine/privacy/subject/map.h"

struct dr_queue;
struct dr_set;
struct dr_subject_scan; /* see jobs/subject_erase/walk/selection.h */
struct dr_subject_selection;

struct dr_store_subject {
    bool finds_by[DR_SUBJECT_BY_PREFIX + 1];
    const char *key_field;     /* of a decoded item. NULL: it has only a name, and no collection */
    const char *fields_member; /* the JSON column with an item's fields; NULL: the item itself */
    /* Both are pure. The caller adds "store", the mask and the consents, and "kind" to a scan that
     * has none. NULL for invalid text. */
    json_t *(*select_job)(const struct dr_subject_selection *selection);
    json_t *(*scan_job)(const struct dr_subject_scan *scan);

    size_t tuples_max;   /* in one selection; 0: the default */
    unsigned precedence; /* messages list higher ones first; at most 9 */
    bool is_sql;         /* the erasure reads its tables itself, and follows foreign keys */
    bool needs_database, can_mask, can_ignore_case;
    bool can_hold_people;  /* a key is unique in its collection, and may identify a person */
    bool has_outline;      /* dr_outline_read lists its fields, so the second search covers it */
    bool has_collations;   /* "find" may return unequal texts, so compare again. Excludes "keys" */
    bool has_strict_types; /* a filter may be refused for a value of another type */
    bool has_path_keys;    /* "." and ".." in a key could lead to another item */
    bool only_estimates;   /* its plans do not count, so the keys are read and then erased */
    bool has_local_keys;   /* key_field may repeat, so a tuple of keys also has dr_item.key */
    const char *shard_member; /* of a decoded item, if a key may recur in another shard */

    /* Optional; pure. Makes `job` also select what `other` does, unless it would grow too large.
     * Both are jobs of one place. Returns whether it has. */
    bool (*join_jobs)(json_t *job, const json_t *other);
    /* Appends an item's name as a job lists it. Required for names with `only_estimates`. */
    void (*quote_key)(const char *key, size_t bytes, struct dr_str *out);
    /* Optional; blocks. Returns the spellings of a path that items use, or NULL if it has only one.
     * Adds to `blind` a spelling that may be in use but cannot be searched. */
    json_t *(*spell_path)(const struct dr_subject_place *place, const char *path,
                          struct dr_set *blind);
    /* Optional; blocks. Adds the copies of the place's collection that a reshard has left and the
     * map does not name, each with the number of that operation. */
    enum dr_code (*find_copies)(struct dr_queue *q, const struct dr_subject_map *map,
                                const struct dr_subject_place *place, struct dr_set *copies,
                                struct dr_err *err);
    /* Optional; blocks. Adds the other names under which an archive of `q` may have items of the
     * collection `name`: whatever leads to the same data now, or did when it was archived. */
    enum dr_code (*find_aliases)(struct dr_queue *q, const char *url, const char *name,
                                 struct dr_set *names, struct dr_err *err);
};

extern const struct dr_store_subject dr_subject_sql;
