/* SPDX-License-Identifier: Apache-2.0 */
/* Legal holds in a store. The engine gives a handle the holds on its database (engine/legal). From
 * then on its surveys, counts, scans and erases leave out what is held. A store whose adapter has
 * no `legal` functions refuses them instead. One thread per handle.
 *
 * A hold is a JSON object with "name", "certain" (false if the store only may be the hold's), and
 * its selection:
 *
 *     "database", "table"          a schema and a table or collection; without "table", all of them
 *     "where", "with_children"     SQL
 *     "filter"                     MongoDB, Qdrant
 *     "match", "keys", "prefixes"  lists, for stores whose items are known by name */
#pragma once

#include "base/json.h"
#include "store/store.h"

struct dr_legal_holds {
    json_t *list;     /* NULL: there are none */
    bool is_inverted; /* for a count: select only what is held */
    int64_t version;  /* the engine's, of the list */
};

struct dr_legal_count {
    uint64_t items;
    uint64_t undecided; /* those of them for which an SQL expression is NULL */
    json_t *warnings;   /* an array of the caller's, to which the adapter may add texts */
};

/* The topic `holds` of a store's description. Descriptions that share one are names for the same
 * kind of server. By default, a hold applies to every store of its kind. */
struct dr_store_holds {
    const char *keys;      /* of a selection that this store takes, separated by spaces */
    bool spans_sql_stores; /* its items may be in any SQL database */
    /* Identities without a common word prove that two databases differ. Set it only if a word
     * survives every restart, failover and change of login, or if `may_be_same` knows the rest. */
    bool has_stable_identity;
    /* Both are optional, and compare identities without a common word. */
    bool (*is_same)(const char *identity_a, const char *identity_b);
    bool (*may_be_same)(const char *url_a, const char *identity_a, const char *url_b,
                        const char *identity_b);
    /* Optional. Converts a filter that was written in the store's own syntax to JSON. */
    enum dr_code (*read_filter)(const char *where, const json_t *given, dr_wall_ms now,
                                json_t **out, struct dr_err *err);
};

struct dr_legal_ops {
    bool restore_can_replace; /* so a rollback must know the holds too */
    /* Checks a new hold's selection against the server, completes its names, and counts.
     * "archived" lists the tables of this store's archives, and is not kept. The archives of the
     * tables in "kin" and "archive_names" stay like those of "table". */
    enum dr_code (*examine)(void *impl, json_t *selection, struct dr_legal_count *out,
                            struct dr_err *err);
    /* The items that one hold of the list has now, wherever they have moved. Unless out->warnings
     * is NULL, it gets a text for each way in which the store may remove them by itself. */
    enum dr_code (*count)(void *impl, const json_t *hold, struct dr_legal_count *out,
                          struct dr_err *err);
    /* The holds have changed. The pointer is valid as long as the handle. */
    void (*use)(void *impl, struct dr_legal_holds *holds);
    /* Optional. Sets *name_out to a hold that concerns a table without naming it, or to NULL. */
    enum dr_code (*find)(void *impl, const char *database, const char *table, const char **name_out,
                         struct dr_err *err);
};

/* Keeps a reference to `list`, which may be NULL or empty. */
void dr_store_set_legal_holds(struct dr_store *s, json_t *list);
struct dr_legal_holds *dr_store_legal_holds(struct dr_store *s); /* never NULL */
bool dr_store_restore_needs_holds(const struct dr_store *s);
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
DR_MUST enum dr_code dr_store_examine_legal(struct dr_store *s, json_t *selection,
                                            struct dr_legal_count *out, struct dr_err *err);
/* See dr_legal_ops.count. DR_UNSUPPORTED if this store cannot count that hold. */
DR_MUST enum dr_code dr_store_count_legal(struct dr_store *s, const json_t *hold,
                                          struct dr_legal_count *out, struct dr_err *err);

/* ---- for adapters; pure ---- */

static inline bool dr_legal_has_holds(const struct dr_legal_holds *holds)
{
    return holds != NULL && holds->list != NULL;
}

/* For a count whose table is missing: it has no items, if this is certainly the hold's store. */
DR_MUST enum dr_code dr_legal_count_missing(const json_t *hold, struct dr_err *err);
/* Whether the hold's names include the table. A NULL name stands for any. */
bool dr_legal_names(const json_t *hold, const char *database, const char *table);
/* Whether a hold in `database` selects the item of this name. `holds` may be NULL. */
bool dr_legal_has_key(const struct dr_legal_holds *holds, const char *database, const void *key,
                      size_t len);
