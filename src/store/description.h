/* SPDX-License-Identifier: Apache-2.0 */
/* What the rest of drover knows about a store without connecting to it. Each store defines one in
 * adapters/STORE/description/, which is in the main program even if the adapter is a module or is
 * left out. Fields say what a store can do or needs, never which store it is. Any thread. */
#pragma once

#include "base/url_rules.h"

struct dr_nouns {
    const char *collection; /* "table" */
    const char *heading;    /* "TABLE" */
    const char *items;      /* "rows" */
};

/* A promise of tests/conform that cannot apply to a store. */
struct dr_store_exemption {
    const char *promise, *reason;
};

struct dr_store_description {
    const char *name;  /* as dr_url_engine returns it and records store it: "postgres" */
    const char *title; /* "PostgreSQL" */
    const char *part;  /* of the build (base/build.h), if that has another name */
    bool is_internal;  /* users never type its scheme, and dr_url_engine does not know it */
    struct dr_url_rules url;
    struct dr_nouns nouns;
    /* Loads the adapter. NULL if the build leaves it out. */
    const struct dr_store_ops *(*ops)(void);
    const struct dr_store_exemption *exemptions; /* ends with {0}; may be NULL */

    /* Each topic has a header of its own. NULL: the store does not have that feature. */
    const struct dr_sql_traits *sql;
    const struct dr_store_holds *holds;
    const struct dr_store_purge *purge;
    const struct dr_store_subject *subject;
};

/* Keeps the pointer. Call it before any thread starts. */
void dr_store_add(const struct dr_store_description *store);
/* All stores in the order of registration, followed by NULL. */
const struct dr_store_description *const *dr_store_descriptions(void);
/* By a URL or "SCHEME:". NULL for an unknown store, and for NULL. */
const struct dr_store_description *dr_store_describe(const char *url);
/* The same by name. */
const struct dr_store_description *dr_store_describe_name(const char *name);
