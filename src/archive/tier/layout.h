/* SPDX-License-Identifier: Apache-2.0 */
/* How the files of one table look. A layout is JSON, which the state keeps:
 *
 *   {"schema", "table", "by": UNIT, "key": the name in Hive's paths, "time": COLUMN or absent,
 *    "keep": AGE or absent, "keep_since": when it changed,
 *    "root": the folder of the table that it was last a child of,
 *    "hidden": {COLUMN: {"mask": as in a job, or absent if it is omitted}; true in version 0.6.0},
 *    "columns": [{"name", "source": its name in the table, "type"}],
 *    "uses": {a column's name: when it was last written, and what its values need (versions.c)}}
 *
 * Columns are only appended, and never change, so a file has the first so many. After them it has
 * DR_TIER_RAW_COLUMN. names.h has the members that follow renames. Pure. */
#pragma once

#include "archive/parquet/parquet.h"
#include "archive/tier/settings.h"

/* JSON with the values of a row that their columns' types cannot hold; usually NULL. */
#define DR_TIER_RAW_COLUMN "drover_raw"

constexpr int DR_TIER_OMITTED = -1;

/* What an operation has archived of one table. */
struct dr_tier_values {
    const struct dr_archived_table *table;
    enum parquet_notation *notation; /* for each column */
    struct parquet_extent *extent;   /* the same */
    dr_wall_ms taken_at;             /* when the operation began */
};
/* One empty entry for each table of `rows`, in the arena. */
struct dr_tier_values *dr_tier_values_create(const struct dr_rows *rows, dr_wall_ms taken_at,
                                             struct dr_arena *a);
void dr_tier_measure_row(struct dr_tier_values *values, const struct dr_archived_row *row);
/* Whether its values must be measured before dr_tier_layout_fit can choose the types. */
bool dr_tier_types_need_values(const struct dr_archived_table *table);

struct dr_tier_survey {
    uint64_t rows_max; /* 0: all */
    /* Called now and then. A failure ends the survey. May be NULL. */
    enum dr_code (*go_on)(void *arg, struct dr_err *err);
    void *arg;
};
/* Measures the rows, which blocks, and then selects them all again. */
DR_MUST enum dr_code dr_tier_measure(struct dr_rows *rows, const struct dr_tier_survey *survey,
                                     struct dr_tier_values *values, struct dr_err *err);

json_t *dr_tier_layout_create(const struct dr_sql_shape *shape, const struct dr_tier_settings *s);
void dr_tier_layout_set_keep(json_t *layout, const char *keep, dr_wall_ms now);
enum dr_tier_unit dr_tier_layout_unit(const json_t *layout);
/* The table's layout among {FOLDER: layout}, or NULL. Sets *folder_out in any case: for a new
 * table to a name that is free. Free it. `at` is when the table had the shape. */
json_t *dr_tier_layout_find(const json_t *layouts, const struct dr_sql_shape *shape, dr_wall_ms at,
                            char **folder_out);
/* Appends the columns that the layout lacks, or has only with another type. Gives each column of
 * the shape its index in the layout, or DR_TIER_OMITTED. `values` is NULL in a plan. */
void dr_tier_layout_fit(json_t *layout, const char *engine, const struct dr_sql_shape *shape,
                        const struct dr_tier_values *values, const struct dr_tier_settings *s,
                        dr_wall_ms at, int *index_out);
/* Whether it has columns of 0.6.0, of which it does not say whether their text is a number. */
bool dr_tier_layout_lacks_uses(const json_t *layout);
/* Fills that in from an archive, and adds no column. */
void dr_tier_layout_learn(json_t *layout, const struct dr_archived_table *table,
                          const struct dr_tier_values *values);
struct parquet_type dr_tier_parse_type(const char *name);
/* The index of the column with this name in the shape, or -1. `name` may be NULL. */
int dr_tier_find_column(const struct dr_sql_shape *shape, const char *name);

/* A new file's name in its place. Free it. */
char *dr_tier_name_file(const char *folder, const json_t *layout, int32_t period);
bool dr_tier_is_own_name(const char *name); /* whether some drover has given it */

#define DR_TIER_DIALECTS "duckdb athena trino"
/* Appends the statements that make the table in `folder` known there. `layouts` is the place's
 * {FOLDER: layout}. */
void dr_tier_add_sql(const char *dialect, const char *place, const json_t *layouts,
                     const char *folder, struct dr_str *out);
