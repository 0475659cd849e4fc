/* SPDX-License-Identifier: Apache-2.0 */
/* What the users of a store call a collection and its items. Pure. */
#pragma once

struct dr_nouns {
    const char *collection; /* "table" */
    const char *heading;    /* "TABLE" */
    const char *items;      /* "rows" */
};

/* General words for an unknown store, or for NULL. */
const struct dr_nouns *dr_nouns_of(const char *store_url);
