/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that plan a purge's tier share. */
#pragma once

#include "engine/tier/tier_private.h"

struct dr_sqldb;

struct planner {
    struct dr_queue *queue; /* may be NULL */
    struct dr_plan *plan;
    const struct dr_tier_settings *settings; /* read from `keys` */
    json_t *keys;                            /* the job's, and what its tables have remembered */
    const char *database;                    /* its identity */
    struct dr_sqldb *db;
    json_t *layouts;
    json_t *followed; /* {FOLDER: dr_tier_shape_json} where that differs from the layout's */
    json_t *aged;     /* {FOLDER: true} that take the job's age */
    const char *time; /* the column that gives the periods, or NULL */
    const char *root_folder, *by;
    const char *keep;      /* as it will be */
    struct dr_set matched; /* the omitted and masked names that some table has */
};

/* ---- inherit.c ---- */

/* The table's layout with today's names, or NULL. Sets *folder_out as dr_tier_layout_find does. */
json_t *tier_plan_find_layout(struct planner *g, const struct dr_sql_shape *shape,
                              char **folder_out);
/* Adds the table's masks and omitted columns to g->keys and g->settings. */
DR_MUST enum dr_code tier_plan_inherit_hidden(struct planner *g, const struct dr_sql_shape *shape,
                                              const json_t *layout, struct dr_err *err);
/* DR_REFUSED if a column after the first `known` may have the values of a hidden one. */
DR_MUST enum dr_code tier_plan_check_heirs(const struct planner *g,
                                           const struct dr_sql_shape *shape, const json_t *layout,
                                           const int *index, size_t known, struct dr_err *err);
/* DR_REFUSED if the job's age would shorten the life of the root's rows. */
DR_MUST enum dr_code tier_plan_check_age(struct planner *g, const char *folder,
                                         const json_t *layout, bool is_root, struct dr_err *err);
/* Records the renames and ages, unless it is a dry run. */
DR_MUST enum dr_code tier_plan_save(struct planner *g, struct dr_err *err);
