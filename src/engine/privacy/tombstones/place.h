/* SPDX-License-Identifier: Apache-2.0 */
/* One way in which an erasure's record matches items. Only place.c knows the stored form. Places
 * live in an arena, and borrow their texts. Pure. */
#pragma once

#include "base/json.h"
#include "base/mem.h"

struct erasure_fields { /* columns or dotted paths, in their order. NULL reads as empty */
    struct erasure_field {
        struct erasure_field *next;
        const char *path, *text;
        size_t bytes;
        bool flag;
    } *first;
};
struct erasure_names {
    size_t count, room;
    const char **name;
};

enum erasure_action {
    ERASURE_NO_ACTION,
    ERASURE_DELETE,
    ERASURE_MASK,
    ERASURE_KEEP,
    ERASURE_CLEAR
};
constexpr int64_t ERASURE_NO_DISTANCE = INT64_MAX; /* the item has no other owner */

/* What decides whose an item is that leads both to the erased people and to somebody else. */
struct erasure_claim {
    bool is_nearer, is_as_near; /* its reference to the people, compared with the other one */
    bool is_kept;               /* the map leaves it as it is */
    bool erases_shared;         /* by the map, or because its table only joins others */
};

/* The one rule for live rows, archives and cold tiers. */
static inline bool erasure_is_theirs(struct erasure_claim c)
{
    return c.is_nearer || c.erases_shared || (c.is_as_near && c.is_kept);
}

/* What an older record lacks is zero, or ERASURE_NO_DISTANCE. */
struct erasure_place {
    struct erasure_place *next;
    const char *name, *store;     /* the URL, which is stored without its password */
    const char *database_id;      /* dr_store_identity.database, for archives made by another URL */
    const char *table;            /* with or without its schema; NULL for keys and objects */
    struct erasure_names aliases; /* other names of the same data, or its name before a migration */
    const char *key;              /* the primary key, if that is one column */
    enum erasure_action action;
    const json_t *mask; /* with MASK, of an SQL table: as in a job */
    /* Each must fit the template in `text`: {NAME} is a value of that identifier, * any text, ? any
     * byte, and \ quotes the next character. Keys and objects have the column "key". */
    struct erasure_fields *match;
    /* The identifiers of `match`, if it has several. Their values, joined by line breaks, must be a
     * value of the identifier whose name is their names joined likewise. */
    struct erasure_names together;
    struct erasure_fields *gives;  /* a matching item has values of the identifier `text` there */
    struct erasure_fields *shares; /* the part of `gives` that need not be unique */
    struct erasure_fields *leads;  /* like `gives`, for the key of a person in the same archive */
    /* If both item and record have values of the identities in `text`, one must be the same. */
    struct erasure_fields *agrees;
    /* CLEAR sets these to NULL in somebody else's item. With `bytes`, it clears the subdocument
     * whose path, with its dot, is that long. */
    struct erasure_fields *clears;
    struct erasure_fields *unique; /* in other unique indexes, alone if `flag`; NULL: unknown */
    struct erasure_names columns;  /* all of an SQLite table; archives of format 1 lack the names */
    bool is_lookup, is_person;     /* it is not a foreign key; each item is a person */
    bool is_key_final;             /* a person's key is never given out again */
    const char *created;           /* otherwise the column with the time of the row's creation */
    int64_t distance;              /* of the match from the people */
    /* Another value in `match` names another owner. That counts against matches that are: */
    bool names_owner, names_guests;   /* not nearer; further away */
    const char *owner_identity;       /* by the same identity */
    bool erases_shared, keeps_shared; /* the map's decision on items with another owner */
    bool needs_parent;                /* `match` is a foreign key to a row that is deleted */
    bool is_pending;                  /* not stored: an open erasure has yet to clear the mention */
};

// NOLINTBEGIN(bugprone-macro-parentheses): the first argument is declared
#define DR_EACH_PLACE(p, list) for (struct erasure_place *p = (list); p != nullptr; p = p->next)
#define DR_EACH_FIELD(f, list) for (struct erasure_field *f = erasure_first(list); f; f = f->next)
// NOLINTEND(bugprone-macro-parentheses)

struct erasure_place *erasure_places_parse(struct dr_arena *a, const json_t *list);
json_t *erasure_places_json(struct erasure_place *list); /* NULL if a text is not UTF-8 */
/* Appends a copy that shares its fields with `place`, and returns it. */
struct erasure_place *erasure_places_add(struct dr_arena *a, struct erasure_place **list,
                                         struct erasure_place place);

/* Whether that is its table or one of the aliases. Accepts NULL, the table of keys and objects. */
bool erasure_place_is_named(const struct erasure_place *place, const char *name);
void erasure_place_add_alias(struct dr_arena *a, struct erasure_place *place, const char *name);

struct erasure_fields *erasure_fields_create(struct dr_arena *a);
/* Adds a field, or changes its text. Borrows `path`, and copies `text`, which may be NULL. */
struct erasure_field *erasure_put(struct dr_arena *a, struct erasure_fields *list, const char *path,
                                  const char *text);
/* These accept NULL, and return it if there is no such field. */
struct erasure_field *erasure_first(const struct erasure_fields *list);
struct erasure_field *erasure_find(const struct erasure_fields *list, const char *path);
const char *erasure_text(const struct erasure_fields *list, const char *path);
void erasure_names_add(struct dr_arena *a, struct erasure_names *names, const char *name);
