/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds in a store. The engine gives a handle the holds on its database (engine/legal). From
 * then on its surveys, counts, scans and erases leave out what is held, and its restores write over
 * nothing that is held. A store whose adapter has no `legal` functions refuses to erase instead.
 * One thread per handle. */
#pragma once

#include "base/set.h"
#include "store/store.h"

struct dr_legal_list {
    struct dr_arena *arena; /* NULL: the list is absent, which differs from empty */
    const char **text;
    size_t count, room;
};

/* Any text may be NULL. Holds of version 0.3 record only `columns`, `kin` and `oid`. */
struct dr_legal_hold {
    struct dr_arena *arena; /* owns the hold and its texts */
    struct dr_legal_hold *next;
    const char *name, *added_at;
    const char *database, *table;               /* without a table, all of the database is held */
    const char *where, *filter;                 /* a condition in SQL, or as JSON text */
    struct dr_legal_list match, keys, prefixes; /* for items known by name; `keys` is sorted */
    const char *oid; /* the store's id of the table, which survives a rename */
    struct dr_legal_list kin, archive_names; /* their archives are kept like those of `table` */
    const struct dr_set *archived; /* for `examine`: the tables of this store's archives */
    bool is_certain;               /* otherwise the store only may be the hold's */
    bool is_exact; /* its first count can be compared with later ones; not so in version 0.3 */
    bool has_exact_types; /* the filter's values are not to be converted */
    const char *gap_id;   /* of its first count; see struct dr_legal_count */
    const char *kinds;    /* JSON text: what the filter's fields were when the hold was added */
    /* Those of an SQL table. Elsewhere the fields of the filter that some item had at that time. */
    struct dr_legal_list columns;

    /* Only SQL stores use the rest, which sql/legal/README.md explains. */
    bool with_children, has_children, is_sharded, is_partitioned, is_tree;
    bool is_child, is_later, is_again, is_strict, is_erasing;
    const char *own, *held, *moving, *zone, *path, *nulls, *parts, *newest, *sample, *sample_keys;
    struct dr_legal_list pinned, copies, known_links;
    struct dr_legal_hold *next_child; /* a chain from the hold through its dependent tables */
    dr_mono_ms later_until;
};

struct dr_legal_holds {
    struct dr_legal_hold *first; /* NULL: there are none */
    json_t *stored;              /* what they were read from, for another handle */
    bool is_inverted;            /* for a count: select only what is held */
    bool is_erasing;             /* the list was made for a part of an erasure */
    int64_t version;             /* the engine's, of the list */
};

struct dr_legal_count {
    uint64_t items;
    uint64_t undecided;  /* those of them for which an SQL expression is NULL */
    json_t *warnings;    /* an array of the caller's, to which the adapter may add texts */
    char uncounted[200]; /* why there may be more items, or "" */
    char gap_id[20];     /* the same for counts that have left out the same, or "" */
};

/* The topic `holds` of a store's description. Descriptions that share one are names for the same
 * kind of server. By default, a hold applies to every store of its kind. */
struct dr_store_holds {
    const char *keys;       /* of a selection that this store takes, separated by spaces */
    const char *shown_keys; /* what people call them here, if that differs; or NULL */
    bool spans_sql_stores;  /* its items may be in any SQL database */
    /* Identities without a common word prove that two databases differ. Set it only if a word
     * survives every restart, failover and change of login, or if `may_be_same` knows the rest. */
    bool has_stable_identity;
    /* Both are optional, and compare identities without a common word. */
    bool (*is_same)(const char *identity_a, const char *identity_b);
    bool (*may_be_same)(const char *url_a, const char *identity_a, const char *url_b,
                        const char *identity_b);
    /* Optional. Converts a filter that was written in the store's own syntax to JSON. `table` is
     * the hold's, or NULL. */
    enum dr_code (*read_filter)(const json_t *given, const char *table, json_t **out,
                                struct dr_err *err);
};

static inline const char *dr_legal_shown_keys(const struct dr_store_holds *holds)
{
    return holds->shown_keys != nullptr ? holds->shown_keys : holds->keys;
}

#define DR_LEGAL_MARKS "drover_holds" /* the table, collection, key or folder that has them */

/* What a hold leaves in its store, so that other installations know of it (engine/legal). */
struct dr_legal_mark {
    const char *database; /* in which it lies; NULL if the store has only one */
    const char *id;       /* 16 hexadecimal digits */
    const char *text;     /* JSON; NULL removes the mark */
};

struct dr_legal_ops {
    /* Checks a new hold's selection against the server, completes its names, and counts. */
    enum dr_code (*examine)(void *impl, struct dr_legal_hold *hold, struct dr_legal_count *out,
                            struct dr_err *err);
    /* The items that one hold of the list has now, wherever they have moved. Unless out->warnings
     * is NULL, it gets a text for each way in which the store may remove them by itself. */
    enum dr_code (*count)(void *impl, const struct dr_legal_hold *hold, struct dr_legal_count *out,
                          struct dr_err *err);
    /* The holds have changed. The pointer is valid as long as the handle. */
    void (*use)(void *impl, struct dr_legal_holds *holds);
    /* Optional. Sets *name_out to a hold that concerns a table without naming it, or to NULL. */
    enum dr_code (*find)(void *impl, const char *database, const char *table, const char **name_out,
                         struct dr_err *err);
    /* Appends to `texts` the marks that may concern `database`, which may be NULL. A login that
     * cannot tell whether there are any finds none. Both are NULL for a store that no other
     * installation can reach. */
    enum dr_code (*read_marks)(void *impl, const char *database, json_t *texts, struct dr_err *err);
    /* Repeating it changes nothing. */
    enum dr_code (*write_mark)(void *impl, const struct dr_legal_mark *mark, struct dr_err *err);
    bool finds_by_items;        /* `find` counts, so naming a table does not hold it by itself */
    bool has_harmless_commands; /* none of the store's commands can destroy an item */
};

/* Sets the fields that a stored selection has, in hold->arena. */
void dr_legal_hold_read(struct dr_legal_hold *hold, const json_t *stored);
json_t *dr_legal_hold_json(const struct dr_legal_hold *hold); /* NULL if a text is not UTF-8 */
json_t *dr_legal_list_json(struct dr_legal_list list);        /* NULL also if it is absent */
void dr_legal_list_add(struct dr_legal_list *list, const char *text); /* copies the text */
/* Replaces the holds with those of `list`, and keeps a reference to it. NULL frees them. */
void dr_legal_holds_read(struct dr_legal_holds *holds, json_t *list);

/* `list` has stored selections with "name", "added_at" and "certain". It may be NULL or empty. */
void dr_store_set_legal_holds(struct dr_store *s, json_t *list);
struct dr_legal_holds *dr_store_legal_holds(struct dr_store *s); /* never NULL */
/* DR_REFUSED if there are holds that the adapter cannot honour. */
DR_MUST enum dr_code dr_store_guard_legal(const struct dr_store *s, struct dr_err *err);
/* DR_REFUSED if a hold concerns any item of the table; `table` NULL: of the database. */
DR_MUST enum dr_code dr_store_guard_legal_table(struct dr_store *s, const char *database,
                                                const char *table, struct dr_err *err);
/* DR_REFUSED if one of a step's commands could destroy held items. */
DR_MUST enum dr_code dr_store_guard_legal_commands(struct dr_store *s, const char *text,
                                                   struct dr_err *err);
/* The items that the range would select, were they not held. */
DR_MUST enum dr_code dr_store_count_held(struct dr_store *s, const struct dr_range *range,
                                         uint64_t *out, struct dr_err *err);
/* See dr_legal_ops.examine. DR_INPUT for a key that is not for this kind of store. */
DR_MUST enum dr_code dr_store_examine_legal(struct dr_store *s, json_t *stored,
                                            const struct dr_set *archived,
                                            struct dr_legal_count *out, struct dr_err *err);
/* See dr_legal_ops.count. DR_UNSUPPORTED if this store cannot count that hold. */
DR_MUST enum dr_code dr_store_count_legal(struct dr_store *s, const struct dr_legal_hold *hold,
                                          struct dr_legal_count *out, struct dr_err *err);

/* See dr_legal_ops. Both do nothing in a store without marks. */
DR_MUST enum dr_code dr_store_read_marks(struct dr_store *s, const char *database, json_t *texts,
                                         struct dr_err *err);
DR_MUST enum dr_code dr_store_write_mark(struct dr_store *s, const struct dr_legal_mark *mark,
                                         struct dr_err *err);

/* ---- for adapters; pure ---- */

static inline bool dr_legal_has_holds(const struct dr_legal_holds *holds)
{
    return holds != nullptr && holds->first != nullptr;
}

/* For a count whose table is missing: it has no items, if this is certainly the hold's store. */
DR_MUST enum dr_code dr_legal_count_missing(const struct dr_legal_hold *hold, struct dr_err *err);
/* DR_REFUSED for a job on a table whose items no longer have one of the hold's `columns`. */
enum dr_code dr_legal_fail_lost_field(const struct dr_legal_hold *hold, const char *field,
                                      struct dr_err *err);
/* Whether the hold's names include the table. A NULL name stands for any. */
bool dr_legal_names(const struct dr_legal_hold *hold, const char *database, const char *table);
bool dr_legal_selects_key(const struct dr_legal_hold *hold, const char *key, size_t len);
/* Whether a hold in `database` selects the item of this name. `holds` may be NULL. */
bool dr_legal_has_key(const struct dr_legal_holds *holds, const char *database, const void *key,
                      size_t len);
