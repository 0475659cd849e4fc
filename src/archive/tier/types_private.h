/* SPDX-License-Identifier: Apache-2.0 */
/* The types of a tier's columns, and what a layout remembers of their use. Pure. */
#pragma once

#include "archive/tier/layout.h"

constexpr size_t TIER_TYPE_BYTES = 32;

/* ---- versions.c ---- */

/* A column of the files: the table's column with one of the types that it has had. Its texts borrow
 * from the layout. */
struct tier_version {
    const char *name, *source;
    const char *type;  /* in the files */
    const char *meant; /* the type of its values, which 0.6.0 may have written as text or bytes */
    enum parquet_notation notation;
    struct parquet_extent extent; /* of the values that were written to it */
    bool is_unmeasured;           /* 0.6.0 wrote values that `extent` lacks */
    bool has_record;
    dr_wall_ms used_at; /* when the last operation that wrote to it began; 0: not known */
};

struct tier_versions {
    struct tier_version *at; /* in the layout's order */
    size_t count;
    const struct tier_version *current; /* the last one used; NULL if there is none */
};
/* Those of one column of the table, or with `source` NULL all. */
void tier_versions_init(struct tier_versions *all, const json_t *layout, const char *source);
void dr_auto_versions(struct tier_versions *all);
void tier_save_version(json_t *layout, const struct tier_version *v);

/* ---- types.c ---- */

/* A column of a table whose rows go to the tier. */
struct tier_input {
    const char *engine;
    const struct dr_sql_column *column;
    struct parquet_extent extent; /* empty in a plan, and for a masked column */
    dr_wall_ms taken_at;
    bool is_masked; /* as text */
};

/* The type in which new files get these values. It borrows from `buf` or the layout. */
const char *tier_choose_type(const json_t *layout, const struct tier_input *in,
                             char buf[TIER_TYPE_BYTES]);
/* Remembers that they go to the layout's column of this type. */
void tier_note_use(json_t *layout, const struct tier_input *in, const char *type, bool is_new);
