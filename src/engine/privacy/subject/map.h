/* SPDX-License-Identifier: Apache-2.0 */
/* The map that says where a person is (docs/guides/erasure.md). Parsing connects to nothing. A
 * parsed map is constant, so any thread may read it. */
#pragma once

#include "base/json.h"
#include "base/mem.h"
#include "base/set.h"

constexpr int DR_SUBJECT_IDENTITIES_MAX = 32;
constexpr int DR_SUBJECT_PLACES_MAX = 2000;
constexpr int DR_SUBJECT_LINKS_MAX = 20000;
constexpr int DR_SUBJECT_VERSION_OF_LINKS = 3;
constexpr int DR_SUBJECT_TERMS_MAX = 8; /* fields that one lookup compares, with those of "when" */
constexpr int DR_SUBJECT_PIECES_MAX = 16; /* texts and references in one template */

enum dr_subject_action { DR_SUBJECT_DELETE, DR_SUBJECT_MASK, DR_SUBJECT_KEEP };
const char *dr_subject_action_name(enum dr_subject_action action); /* "delete" */

/* "shared": what happens to an item that also belongs to somebody else. */
enum dr_subject_sharing { DR_SUBJECT_UNDECIDED, DR_SUBJECT_SHARED_ERASE, DR_SUBJECT_SHARED_KEEP };
const char *dr_subject_sharing_name(enum dr_subject_sharing sharing); /* NULL if undecided */

/* What a link means, and so what an erasure does with the rows that have it. */
enum dr_subject_meaning {
    DR_SUBJECT_NO_MEANING,
    DR_SUBJECT_OWNER,
    DR_SUBJECT_MENTION,
    DR_SUBJECT_SAME_PERSON,
    DR_SUBJECT_UNRELATED,
    DR_SUBJECT_MEANINGS
};
const char *dr_subject_meaning_name(enum dr_subject_meaning meaning); /* its key in a map */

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
    const struct dr_subject_link *link; /* that implies it; NULL if it is written */
};

/* Whether it compares one field with one value, apart from its "when". */
bool dr_subject_lookup_is_single(const struct dr_subject_lookup *l);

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
    const json_t *mentions;     /* columns that only name the person in others' rows; or NULL */
    const json_t *not_exported; /* fields that the access report leaves out; or NULL */
    bool only_limits_export;    /* a child that says nothing else */
    bool is_pending;            /* see dr_subject_map_parse */
    bool is_early;              /* an outside place that does not wait for the undo period */

    const struct dr_subject_link *link; /* that implies this place; NULL if it is written */
    bool is_table_rule;     /* it has no lookup, and speaks for the person's rows of its table */
    bool only_gives_values; /* a rule that does not say what happens to the rows */
    bool is_same_person;    /* its rows stand for the people as much as their own rows do */
    bool follows_source;    /* no rule speaks for its table, so it stays if its source does */

    /* Only before version 3, and only for the converter: */
    const json_t *owners;    /* columns of the table's references; or NULL */
    const json_t *relations; /* [{"table", "column": [NAME], "of", "references": [NAME]}] or NULL */
    bool only_lists_mentions; /* a child without owners or an action of its own */
};

/* A decision under "links". */
struct dr_subject_link {
    const char *name;                 /* "TABLE.COLUMN"; the columns of one key are joined by "+" */
    const char *table, *column;       /* the name, split at its last dot */
    const char *where;                /* "FILE:LINE: KEY", for messages */
    const char *store, *url;          /* as in a place */
    enum dr_subject_meaning proposed; /* as it is written */
    enum dr_subject_meaning meaning;  /* the same, but none while there is a review */
    const char *review;
    /* "to" is an identity, or a column. All three are NULL if a foreign key says it. */
    const char *identity, *to_table, *to_column;
    const json_t *entry;      /* the object that has its "when", or else its meaning */
    const json_t *when;       /* or NULL */
    const char *confirmed_by; /* or NULL */
    enum dr_subject_sharing sharing;
    bool goes_up; /* same person: it leads from the row with the column to the row with the key */
};

struct dr_subject_map {
    struct dr_arena *arena;
    const char *name; /* for messages; its path if it was loaded */
    json_t *json;     /* as it was read */
    json_t *implied;  /* owns the masks of implied places; or NULL */
    json_t *reviewed; /* see review.h; or NULL */
    uint64_t version; /* 0 unless given */
    /* By dr_subject_service.renew. A child then gives only the values of the rows under its own
     * root, and not those of all the person's rows in its table. No file can say this. */
    bool is_converted_for_erasure;
    uint32_t identity_count, place_count, inactive_count;
    const char *identity[DR_SUBJECT_IDENTITIES_MAX];
    struct dr_subject_place **place; /* sources and roots come before those that need them */
    /* Their `store` is a party (engine/outside), and each lookup is one member of "send". */
    struct dr_subject_place *outside;
    uint32_t outside_count;
    struct dr_subject_link *link;
    uint32_t link_count;
    struct dr_set link_names; /* for dr_subject_find_link */
    /* "not_personal": {STORE: {TABLE: REASON}}, which `subject check` accepts; or NULL. */
    const json_t *not_personal;
    const json_t *fail_on; /* the types of finding that `subject check` fails for; or NULL */
};

#define DR_SUBJECT_UNNAMED_MAP "map" /* the name of one that a job holds without "map_name" */

/* What "fail_on" and --fail-on accept. */
#define DR_SUBJECT_FINDING_TYPES                                                                   \
    "unmapped missing review undecided unsearched polymorphic key_value json unreviewed changed "  \
    "all"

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

/* A map without links, which is one before version 3, is only parsed to be converted. */
static inline bool dr_subject_map_has_links(const struct dr_subject_map *m)
{
    return m->version >= DR_SUBJECT_VERSION_OF_LINKS;
}

/* DR_INPUT for a map without links, with the command that converts it. */
DR_MUST enum dr_code dr_subject_map_check_version(const struct dr_subject_map *m,
                                                  struct dr_err *err);

/* The map's entry for `columns` of a table in the store at `url`, or NULL. A name without a schema
 * fits the table of that name in each schema that the map does not name. */
const struct dr_subject_link *dr_subject_find_link(const struct dr_subject_map *m, const char *url,
                                                   const char *schema, const char *table,
                                                   const char *columns);
/* The names in the `column` or `to_column` of a link. Release it. */
json_t *dr_subject_link_columns(const char *columns);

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
