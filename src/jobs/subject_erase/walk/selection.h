/* SPDX-License-Identifier: Apache-2.0 */
/* What an erasure asks a store to write a job for (engine/privacy/subject/store.h). Pure. */
#pragma once

#include "base/json_build.h"
#include "engine/privacy/subject/store.h"

/* Exactly the items that have all values of one of the tuples `from` to `upto`. Never empty. */
struct dr_subject_selection {
    const struct dr_subject_place *place;
    const struct dr_subject_lookup *lookup; /* NULL: `column`, or else the key that was read */
    const char *const *column;              /* only in SQL */
    uint32_t column_count;
    const json_t *tuples;
    size_t from, upto;
    bool is_masking;
    const json_t *spellings; /* {PATH: the result of spell_path} */
    json_t *spared;          /* with a shard_member: the keys that must stay; or NULL */
};

/* All items of a collection, for reading only. The store may narrow them down by the hints. */
struct dr_subject_scan {
    const char *database, *table;
    json_t *folders;    /* hint: keys begin with one of these; or NULL */
    size_t probe_count; /* hint: one of these fields contains one of its values */
    struct dr_subject_probe {
        const char *path;
        json_t *values; /* {FOLDED TEXT: TEXT}; NULL: any */
        bool is_id;     /* the field equals the value */
    } *probe;
    bool needs_all; /* the probes only serve to report fields that cannot be read */
};

const char *dr_subject_text(const struct dr_subject_selection *sel, size_t n, uint32_t term);
json_t *dr_subject_keys(const struct dr_subject_selection *sel); /* a new list */
/* The number of terms before the constant ones, which are the same in all tuples. */
uint32_t dr_subject_count_varying(const struct dr_subject_lookup *l);
/* Whether the term's text may stand for a value of this type. */
bool dr_subject_may_be(const struct dr_subject_term *t, enum dr_subject_type type,
                       const char *text);
/* Replaces `text` by the usual form of the type. False if it cannot have that type; `text` may have
 * changed even then. */
bool subject_convert(enum dr_subject_type type, struct dr_str *text);
/* Sets `out` to the longest run of ASCII letters and digits before any @. Every spelling of the
 * folded value contains it, and it needs no quoting. */
const char *dr_subject_fragment(const char *value, struct dr_str *out);
