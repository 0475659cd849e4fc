/* SPDX-License-Identifier: Apache-2.0 */
/* The map that says where a person is (docs/guides/erasure.md). Parsing connects to nothing. A
 * parsed map is constant, so any thread may read it. */
#pragma once

#include "base/json.h"
#include "base/mem.h"

enum {
    DR_SUBJECT_IDENTITIES_MAX = 32,
    DR_SUBJECT_PLACES_MAX = 2000,
    DR_SUBJECT_TERMS_MAX = 8,   /* fields that one lookup compares, with those of "when" */
    DR_SUBJECT_PIECES_MAX = 16, /* texts and references in one template */
};

enum dr_subject_action { DR_SUBJECT_DELETE, DR_SUBJECT_MASK, DR_SUBJECT_KEEP };
const char *dr_subject_action_name(enum dr_subject_action action); /* "delete" */

/* "shared": what happens to an item that also belongs to somebody else. */
enum dr_subject_sharing { DR_SUBJECT_UNDECIDED, DR_SUBJECT_SHARED_ERASE, DR_SUBJECT_SHARED_KEEP };

/* "as". ANY matches every type in which the value can be written. */
enum dr_subject_type {
    DR_SUBJECT_ANY,
    DR_SUBJECT_STRING,
    DR_SUBJECT_INTEGER,
    DR_SUBJECT_OBJECT_ID,
    DR_SUBJECT_UUID,
    DR_SUBJECT_HEX,
    DR_SUBJECT_BOOLEAN, /* only under "when" */
};

/* A piece of a template such as "user:{users.id}". */
struct dr_subject_piece {
    const char *text; /* as it stands; or an identity, or the dotted path of a source's field */
    bool is_reference;
};

struct dr_subject_term {
    const char *field; /* the column or field that is compared; NULL unless BY_FIELDS */
    const char *where; /* "FILE:LINE: KEY", for messages */
    enum dr_subject_type type;
    bool ignores_case;
    bool is_constant; /* from "when": one piece, which is not a reference */
    uint32_t piece_count;
    struct dr_subject_piece piece[DR_SUBJECT_PIECES_MAX];
};

enum dr_subject_by {
    DR_SUBJECT_BY_FIELDS,
    DR_SUBJECT_BY_KEY,
    DR_SUBJECT_BY_PATTERN,
    DR_SUBJECT_BY_PREFIX
};

/* One way to find items: all terms must match, with the values of one item of `source`. */
struct dr_subject_lookup {
    enum dr_subject_by by;
    const struct dr_subject_place *source; /* NULL: the values are identities */
    uint32_t term_count;
    struct dr_subject_term *term;
};

struct dr_subject_place {
    const char *name;
    const char *where;                     /* "FILE:LINE: KEY", for messages */
    uint32_t index;                        /* in the map */
    const struct dr_store_subject *traits; /* of its store (store.h) */
    const char *store;                     /* for people: its name, or its URL without a password */
    const char *url;      /* for a job's "store"; a named store's record (base/named.h) */
    const char *database; /* or schema; NULL: the store's default */
    const char *table;    /* or collection; NULL where items have only names */
    /* A table under "children": its rows are found by foreign keys, starting at this place. */
    const struct dr_subject_place *root;
    uint32_t lookup_count; /* an item is found if any of them finds it; 0 with a root */
    struct dr_subject_lookup *lookup;
    /* So many *leads* follow the lookups. Each takes the people's key from a place that needs this
     * one, as "id: user_emails.user_id" does. They only complete a request's identities. */
    uint32_t lead_count;
    enum dr_subject_action action;
    const char *reason;   /* NULL unless given; "keep" has one */
    const char *elements; /* an array of which only what "find" matches counts; or NULL */
    const json_t *mask;   /* with MASK */
    const json_t *option; /* further keys for its jobs, or NULL */
    enum dr_subject_sharing sharing; /* a child has its parent's, unless it has its own */
    const char *review;              /* what a draft could not judge, or NULL */
    const json_t *people;            /* true or false; NULL: the search decides */
    /* SQL, each a list or NULL. The first two name columns of the table's references. */
    const json_t *owners, *mentions;
    const json_t *not_exported; /* fields that the access report leaves out; in any store */
    bool only_limits_export;    /* a child that says nothing else */
    bool is_pending;            /* see dr_subject_map_parse */
    bool is_early;              /* an outside place that does not wait for the undo period */
    bool only_lists_mentions;   /* a child without owners or an action of its own */
    const json_t
        *relations; /* {"table" (optional), "column": [NAME], "of", "references": [NAME]} */
};

struct dr_subject_map {
    struct dr_arena *arena;
    const char *name; /* for messages; its path if it was loaded */
    json_t *json;     /* as it was read */
    json_t *reviewed; /* see review.h; or NULL */
    uint64_t version; /* 0 unless given */
    uint32_t identity_count, place_count, inactive_count;
    const char *identity[DR_SUBJECT_IDENTITIES_MAX];
    struct dr_subject_place **place; /* sources and roots come before those that need them */
    /* Their `store` is a party (engine/outside), and each lookup is one member of "send". */
    struct dr_subject_place *outside;
    uint32_t outside_count;
    /* "not_personal": {STORE: {TABLE: REASON}}, which `subject check` accepts; or NULL. */
    const json_t *not_personal;
    const json_t *fail_on; /* the types of finding that `subject check` fails for; or NULL */
};

/* What "fail_on" and --fail-on accept. */
#define DR_SUBJECT_FINDING_TYPES                                                                   \
    "unmapped missing review unsearched polymorphic key_value json unreviewed changed all"

/* Parses YAML or JSON. `name` is shown in messages. DR_INPUT, with the line, for a mistake, a
 * cycle, an unknown store, or a place that no identity reaches.
 * From version 2 on, a place with a review is *pending*, and so are those found only from it.
 * Pending places, and those that only limit the export, are *inactive*: they follow the first
 * `place_count`. DR_REFUSED if no other place is left. */
DR_MUST enum dr_code dr_subject_map_parse(const char *name, const char *text,
                                          struct dr_subject_map **out, struct dr_err *err);
/* The same from a file, with its review. NULL: the default map, and DR_INPUT if there is none. */
DR_MUST enum dr_code dr_subject_map_load(const char *path, struct dr_subject_map **out,
                                         struct dr_err *err);
/* Leaves every place active. It is for checks, and never for a search. */
DR_MUST enum dr_code dr_subject_map_load_whole(const char *path, struct dr_subject_map **out,
                                               struct dr_err *err);
void dr_subject_map_destroy(struct dr_subject_map *m); /* accepts NULL */
DR_DEFINE_AUTO(subject_map, struct dr_subject_map *, dr_subject_map_destroy)

/* Splits PLACE.FIELD at the longest name of a place. An identity has no source. False otherwise. */
bool dr_subject_map_resolve(const struct dr_subject_map *m, const char *name,
                            const struct dr_subject_place **source_out, const char **path_out);
/* Whether `place` takes values from `source`, directly or through other places. */
bool dr_subject_place_needs(const struct dr_subject_place *place,
                            const struct dr_subject_place *source);

/* Sets the default map: `configured` (may be NULL), or else subject-map.yaml or .json in the data
 * folder. Call it before any thread starts. */
void dr_subject_map_set_default(const char *configured, const char *data_dir);
bool dr_subject_map_has_default(void);
