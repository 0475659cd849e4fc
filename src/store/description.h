/* SPDX-License-Identifier: Apache-2.0 */
/* What the rest of drover knows about a store without connecting to it. Each store defines one in
 * adapters/STORE/description/, which is in the main program even if the adapter is a module or is
 * left out. Fields say what a store can do or needs, never which store it is. Any thread. */
#pragma once

#include "base/clock.h"
#include "base/json.h"
#include "base/url_rules.h"

struct dr_nouns {
    const char *collection; /* "table" */
    const char *heading;    /* "TABLE" */
    const char *items;      /* "rows" */
};

/* Promises of tests/conform that cannot apply. `promise` lists their words in PROMISE_IF. */
struct dr_store_exemption {
    const char *promise, *reason;
};

/* What the words of dr_store_identity.database prove. All zero: a difference proves nothing. */
struct dr_identity_rules {
    /* Prefixes, separated by spaces, of the words whose change shows another database. */
    const char *lasting;
    bool is_server_wide; /* a job can reach the same table through any database of the server */
    bool (*ends_at_restart)(const char *words); /* may be NULL */
};

/* Where a restore may write in a store without SQL. Without `create` or `prerequisite`, items can
 * only go back under their own name. */
struct dr_restore_rules {
    json_t *(*create)(const char *collection); /* the document of a DR_DO_DOCUMENT command */
    const char *prerequisite;   /* the user must create the target with these: "the vectors" */
    const char *into_advice;    /* what to do instead of "into" */
    const char *login_database; /* if set, any other path in --url chooses the database */
};

/* What the adapter's `outline` lists (sql/table/outline.h). With GROUPS, one name may stand for
 * many collections. The adapter then gets the names that the caller uses, as JSON, for its
 * database. */
enum dr_outline_form {
    DR_OUTLINE_NONE,
    DR_OUTLINE_COLLECTIONS,
    DR_OUTLINE_PREFIXES,
    DR_OUTLINE_GROUPS
};

struct dr_store_description {
    const char *name;  /* as dr_url_engine returns it and records store it: "postgres" */
    const char *title; /* "PostgreSQL" */
    const char *part;  /* of the build (base/build.h), if that has another name */
    bool is_internal;  /* users never type its scheme, and dr_url_engine does not know it */
    unsigned rank;     /* higher ones come first in menus and guesses */
    struct dr_url_rules url;
    const char
        *url_access; /* as in management/access/rules.txt; other parameters need the role admin */
    const char *example_url; /* for checking a policy whose store is unknown; may be NULL */
    /* Optional, and needs url.password_variable. Names a password in the client's files, if any. */
    const char *(*find_default_password)(void);
    struct dr_identity_rules identity;
    struct dr_restore_rules restore;
    enum dr_outline_form outline;
    /* Optional. A job's "filter" for "a and b", or "a and not b". `a` may be NULL. Without it, an
     * edited filter of a policy needs approval. */
    json_t *(*join_filters)(const json_t *a, const json_t *b, bool is_negated, dr_wall_ms now);
    struct dr_nouns nouns;
    /* Loads the adapter. NULL if the build leaves it out. */
    const struct dr_store_ops *(*ops)(void);
    const struct dr_store_exemption *exemptions; /* ends with {}; may be NULL */

    /* Each topic has a header of its own. NULL: the store does not have that feature. */
    const struct dr_sql_traits *sql;        /* sql/text/traits.h */
    const struct rows_decoder *decoder;     /* archive/rows/decoder.h; SQL rows need none */
    const struct dr_store_holds *holds;     /* store/legal_hold.h */
    const struct dr_store_purge *purge;     /* engine/store_purge.h */
    const struct dr_store_subject *subject; /* engine/privacy/subject/store.h */
};

/* Keeps the pointer. Call it before any thread starts. */
void dr_store_add(const struct dr_store_description *store);
/* All stores by rank, followed by NULL. */
const struct dr_store_description *const *dr_store_descriptions(void);
/* By a URL or "SCHEME:". NULL for an unknown store, and for NULL. */
const struct dr_store_description *dr_store_describe(const char *url);
/* The same by name. */
const struct dr_store_description *dr_store_describe_name(const char *name);
/* General words for an unknown store, or for NULL. */
const struct dr_nouns *dr_nouns_of(const char *url);
