/* SPDX-License-Identifier: Apache-2.0 */
/* What a purge takes over from the earlier purges of its tables: the folder, also after a rename,
 * the hidden columns, and the age. Runs on the planner's thread. */
#include <string.h>

#include "archive/tier/names.h"
#include "base/json_build.h"
#include "base/words.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/plan/builder.h"
#include "engine/tier/plan_private.h"
#include "store/identity.h"

constexpr size_t ARENA_BYTES = 4096;

/* ---- renames ---- */

static bool is_gone(const struct planner *g, const json_t *layout)
{
    DR_AUTO(sql_table) struct dr_sql_table *table = nullptr;
    return dr_sql_table_describe(g->db, dr_json_get_string(layout, "schema"),
                                 dr_json_get_string(layout, "table"), &table,
                                 &(struct dr_err){}) == DR_NOT_FOUND;
}

static enum dr_likeness compare_with(const struct planner *g, const json_t *layout,
                                     const struct dr_sql_shape *shape)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ARENA_BYTES);
    const char *database = dr_json_get_text(json_object_get(layout, "shape"), "database");
    if (dr_json_get_flag(layout, "is_dropped") ||
        (database != nullptr && !dr_identity_shares_word(database, g->database))) {
        return DR_UNLIKE;
    }
    const struct dr_sql_shape old = dr_tier_last_shape(layout, arena);
    const enum dr_likeness likeness = dr_lineage_compare(&old, shape);
    return likeness != DR_UNLIKE && is_gone(g, layout) ? likeness : DR_UNLIKE;
}

/* The folder that a table without one had under an earlier name, or NULL. */
static const char *find_earlier_folder(const struct planner *g, const struct dr_sql_shape *shape)
{
    const char *best = nullptr;
    size_t same_count = 0;
    DR_JSON_MEMBERS (folder, layout, g->layouts) {
        const enum dr_likeness likeness = compare_with(g, layout, shape);
        if (likeness == DR_SAME_TABLE || (likeness == DR_ALIKE && best == nullptr)) {
            best = folder;
        }
        same_count += likeness == DR_SAME_TABLE;
    }
    if (best == nullptr || same_count == 1) {
        return best;
    }
    dr_require_decision(
        g->plan->warnings, DR_LOSS_DATA_AT_RISK, "new-tier-table", shape->table,
        "%s would begin a new table in the cold tier, without the masks and the age "
        "of %s, whose table is gone. If that was renamed, say so first: drover tier "
        "--table %s --rename-to %s",
        shape->table, best, best, shape->table);
    return nullptr;
}

json_t *tier_plan_find_layout(struct planner *g, const struct dr_sql_shape *shape,
                              char **folder_out)
{
    const dr_wall_ms now = g->plan->request->planned_at;
    json_t *layout = dr_tier_layout_find(g->layouts, shape, now, folder_out);
    const char *earlier = layout == nullptr ? find_earlier_folder(g, shape) : nullptr;
    if (earlier != nullptr) {
        dr_free(*folder_out);
        *folder_out = dr_strdup(earlier);
        layout = json_object_get(g->layouts, earlier);
    }
    DR_AUTO(json) json_t *today = dr_tier_shape_json(shape, g->database);
    if (layout != nullptr && !json_equal(today, json_object_get(layout, "shape"))) {
        (void)json_object_set(g->followed, *folder_out, today);
        dr_tier_follow(layout, today, now - 1);
    }
    return layout;
}

/* ---- hidden columns ---- */

static bool is_hidden(const struct dr_tier_settings *s, const char *table, const char *column)
{
    return dr_tier_omits(s, table, column) || dr_tier_mask_of(s, table, column) != nullptr;
}

/* The job's own lists are shared with it, so they are copied. */
static void add_hidden(struct planner *g, const char *name, const json_t *rule)
{
    json_t *mask = json_object_get(rule, "mask");
    const char *key = mask != nullptr ? "tier_mask" : "tier_omit";
    json_t *all = json_copy(json_object_get(g->keys, key));
    if (mask != nullptr) {
        all = all != nullptr ? all : json_object();
        dr_json_put(&all, name, json_incref(mask));
    } else {
        all = all != nullptr ? all : json_array();
        dr_json_push(&all, json_string(name));
    }
    (void)json_object_set_new(g->keys, key, all);
}

static enum dr_code read_keys(struct planner *g, struct dr_err *err)
{
    struct dr_tier_settings *settings = nullptr;
    struct dr_jr jr;
    dr_jr_init(&jr, g->keys, "tier", err);
    DR_TRY(dr_tier_read_settings(&jr, g->plan->request->arena, &settings, err));
    g->settings = settings;
    return DR_OK;
}

enum dr_code tier_plan_inherit_hidden(struct planner *g, const struct dr_sql_shape *shape,
                                      const json_t *layout, struct dr_err *err)
{
    DR_JSON_MEMBERS (column, rule, json_object_get(layout, "hidden")) {
        if (dr_tier_find_column(shape, column) < 0 ||
            is_hidden(g->settings, shape->table, column)) {
            continue;
        }
        if (!json_is_object(rule)) {
            return dr_fail(err, DR_REFUSED,
                           "the cold tier hides %s.%s, and an older version has not recorded how. "
                           "Name it in ‹tier_mask› or ‹tier_omit› once more",
                           shape->table, column);
        }
        DR_AUTO(free) char *name = dr_asprintf("%s.%s", shape->table, column);
        add_hidden(g, name, rule);
        DR_TRY(read_keys(g, err));
    }
    return DR_OK;
}

/* A hidden column that is gone, and may go on under another name; or NULL. */
static const char *find_lost_column(const json_t *layout)
{
    DR_JSON_MEMBERS (name, flag, json_object_get(layout, "unclear")) {
        if (json_object_get(json_object_get(layout, "hidden"), name) != nullptr) {
            return name;
        }
    }
    return nullptr;
}

enum dr_code tier_plan_check_heirs(const struct planner *g, const struct dr_sql_shape *shape,
                                   const json_t *layout, const int *index, size_t known,
                                   struct dr_err *err)
{
    const char *lost = find_lost_column(layout);
    for (uint32_t i = 0; lost != nullptr && i < shape->column_count; i++) {
        const char *name = shape->column[i].name;
        if (index[i] >= (int)known && !is_hidden(g->settings, shape->table, name)) {
            return dr_fail(err, DR_REFUSED,
                           "%s has lost the hidden column %s, and its new column %s would be "
                           "readable in the cold tier. Say what happened: drover tier --table %s "
                           "--rename %s=%s, or --dropped-column %s",
                           shape->table, lost, name, shape->table, lost, name, lost);
        }
    }
    return DR_OK;
}

/* ---- the age ---- */

enum dr_code tier_plan_check_age(struct planner *g, const char *folder, const json_t *layout,
                                 bool is_root, struct dr_err *err)
{
    const char *keep = g->settings->keep;
    const char *recorded = dr_json_get_text_or(layout, "keep", "forever");
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    if (keep == nullptr || strcmp(keep, recorded) == 0) {
        return DR_OK;
    }
    if (tier_is_longer(recorded, keep, g->plan->request->planned_at)) {
        DR_TRY(dr_queue_tier_files(g->queue, g->settings->place, folder, &files, err));
    }
    if (files.count == 0) {
        return dr_json_set(g->aged, folder, json_true(), err);
    }
    if (!is_root) { /* the purge of another parent may need them */
        dr_warn(g->plan->warnings, DR_WARN_READ_AS,
                "the rows of %s stay in the cold tier as long as its earlier ones (%s)", folder,
                recorded);
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "a job cannot shorten the age of %s in the cold tier from %s to %s. "
                   "Leave out ‹tier_keep›, choose another place, or shorten it for all rows with "
                   "drover tier --table %s --keep %s",
                   folder, recorded, keep, folder, keep);
}

/* ---- saving ---- */

/* Also a child that has no rows this time. */
static bool takes_age(const struct planner *g, const char *folder, const json_t *layout)
{
    const bool is_child = g->root_folder != nullptr && g->settings->keep != nullptr &&
                          dr_json_has_text(layout, "root", g->root_folder);
    return json_object_get(g->aged, folder) != nullptr ||
           (is_child && tier_is_longer(g->settings->keep, dr_json_get_text(layout, "keep"),
                                       g->plan->request->planned_at));
}

static enum dr_code save_layouts(struct tier_work *w, void *planner, struct dr_err *err)
{
    const struct planner *g = planner;
    DR_JSON_MEMBERS (folder, layout, w->layouts) {
        const json_t *today = json_object_get(g->followed, folder);
        const bool is_aged = takes_age(g, folder, layout);
        if (today != nullptr) {
            dr_tier_follow(layout, today, g->plan->request->planned_at - 1);
        }
        if (is_aged) {
            dr_tier_layout_set_keep(layout, g->settings->keep, dr_queue_now(g->queue));
        }
        if (today != nullptr || is_aged) {
            DR_TRY(tier_save_layout(w, folder, layout, err));
        }
    }
    return DR_OK;
}

/* A job with nothing due stores no operation, and files must not go at the old age meanwhile. */
enum dr_code tier_plan_save(struct planner *g, struct dr_err *err)
{
    struct tier_work w = {.queue = g->queue};
    bool has_changes = json_object_size(g->followed) > 0;
    DR_JSON_MEMBERS (folder, layout, g->layouts) {
        has_changes |= takes_age(g, folder, layout);
    }
    const struct dr_request *r = g->plan->request;
    if (!has_changes || g->queue == nullptr || r->is_dry_run || r->assumes_consent) {
        return DR_OK;
    }
    return tier_work_in(&w, g->settings->place, save_layouts, g, err);
}
