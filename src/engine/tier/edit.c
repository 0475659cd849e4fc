/* SPDX-License-Identifier: Apache-2.0 */
/* What only a person may change about a table of a tier: a shorter age, and names that drover could
 * not follow by itself. */
#include <string.h>

#include "archive/tier/names.h"
#include "engine/tier/tier_private.h"

struct editing {
    const char *folder;
    const struct dr_tier_edit *edit;
    const char *by;
};

enum dr_code dr_tier_count_aged(struct dr_queue *q, const char *place, const char *folder,
                                const char *keep, uint64_t *rows_out, struct dr_err *err)
{
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    *rows_out = 0;
    DR_TRY(dr_queue_tier_files(q, place, folder, &files, err));
    for (size_t i = 0; i < files.count; i++) {
        const bool is_aged = tier_is_aged(files.at[i]->period, keep, dr_queue_now(q));
        *rows_out += is_aged ? files.at[i]->rows : 0;
    }
    return DR_OK;
}

static void rename_table(json_t *layout, const char *name, dr_wall_ms now)
{
    const char *dot = strchr(name, '.');
    DR_AUTO(free)
    char *schema = dot != nullptr ? dr_asprintf("%.*s", (int)(dot - name), name)
                                  : dr_strdup(dr_json_get_string(layout, "schema"));
    dr_tier_rename_table(layout, schema, dot != nullptr ? dot + 1 : name, now);
}

/* Appends what it has done to `line`. */
static enum dr_code edit_layout(json_t *layout, const struct dr_tier_edit *e, dr_wall_ms now,
                                struct dr_str *line, struct dr_err *err)
{
    if (e->keep != nullptr) {
        dr_tier_layout_set_keep(layout, e->keep, now);
        dr_str_addf(line, "keeps its rows for %s", e->keep);
    } else if (e->table != nullptr) {
        rename_table(layout, e->table, now);
        dr_str_addf(line, "is called %s now", e->table);
    } else if (e->personal != nullptr) {
        dr_tier_set_personal(layout, e->personal, true);
        dr_str_addf(line, "has personal data in %s", e->personal);
    } else if (e->not_personal != nullptr) {
        dr_tier_set_personal(layout, e->not_personal, false);
        dr_str_addf(line, "has no personal data in %s", e->not_personal);
    } else if (e->is_dropped) {
        (void)json_object_set_new(layout, "is_dropped", json_true());
        dr_str_add(line, "was dropped");
    } else if (!dr_tier_rename_column(layout, e->from, e->to, now)) {
        return dr_fail(err, DR_NOT_FOUND, "the table has no column %s", e->from);
    } else if (e->to != nullptr) {
        dr_str_addf(line, "calls %s %s now", e->from, e->to);
    } else {
        dr_str_addf(line, "has dropped %s", e->from);
    }
    return DR_OK;
}

static enum dr_code edit_table(struct tier_work *w, void *arg, struct dr_err *err)
{
    const struct editing *x = arg;
    json_t *layout = json_object_get(w->layouts, x->folder);
    DR_AUTO(str) struct dr_str line = {};
    dr_str_addf(&line, "the table %s of the cold tier %s ", x->folder, w->lock.place);
    DR_TRY(edit_layout(layout, x->edit, dr_queue_now(w->queue), &line, err));
    DR_TRY(dr_queue_audit(w->queue, 0, x->by, dr_str_text(&line), err));
    DR_TRY(tier_save_layout(w, x->folder, layout, err));
    return x->edit->keep != nullptr ? tier_tidy_table(w, x->folder, err) : DR_OK;
}

enum dr_code dr_tier_edit(struct dr_queue *q, const char *place, const char *folder,
                          const struct dr_tier_edit *edit, const char *by, struct dr_err *err)
{
    struct tier_work w = {.queue = q};
    return tier_work_in(&w, place, edit_table, &(struct editing){folder, edit, by}, err);
}
