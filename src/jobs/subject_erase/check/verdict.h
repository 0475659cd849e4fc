/* SPDX-License-Identifier: Apache-2.0 */
/* The verdict of an erasure, from what its steps have found. Pure. */
#pragma once

#include "base/str.h"

/* Each count is of things that are wrong, except for those at the end. */
struct subject_findings {
    uint64_t remaining;     /* rows that other rows refer to */
    uint64_t refused_lines; /* of the request */
    uint64_t open_links;
    uint64_t doubted;       /* held items that were not found again */
    uint64_t left_parents;  /* tables with rows that were tied only to the person's */
    uint64_t left_copies;   /* of a resharded collection */
    uint64_t unreviewed;    /* changes of the map or the schema */
    uint64_t repeated;      /* columns with a masked value */
    uint64_t tier_files;    /* that cannot be written again */
    uint64_t stray_columns; /* in which the search has found the person */
    uint64_t unsearched;    /* tables and archives */
    uint64_t sampled;       /* tables whose free text the map does not excuse */
    uint64_t unsearched_places;
    uint64_t undecided;        /* places with shared items */
    uint64_t kept_addresses;   /* columns of kept items with an address of the person */
    uint64_t kept_identifiers; /* the same with another identifier */

    bool is_complete; /* every step has reported */
    uint64_t held;
    uint64_t unmasked; /* columns that nobody has reviewed */
    uint64_t excused;  /* tables whose free text was not searched, as the map allows */
    uint64_t items;    /* deleted, masked or kept */
    uint64_t people, people_missing;
};

/* Appends the certificate's "result", and returns whether the erasure is verified. */
bool subject_judge(const struct subject_findings *f, struct dr_str *result);
