/* SPDX-License-Identifier: Apache-2.0 */
/* "drop_partitions": one step for each partition that the survey found selected whole. They run
 * before the walk, which takes the other rows, and those of a partition that had to stay. Pure. */
#include "data/warning.h"
#include "engine/plan/walk.h"
#include "jobs/sql/purge/kind.h"

enum dr_code dr_sql_purge_read_partitions(struct dr_jr *jr, struct dr_request *r,
                                          struct dr_err *err)
{
    struct dr_sql_purge *p = r->details;
    (void)dr_jr_bool(jr, "drop_partitions", false, &p->drops_partitions);
    if (jr->rc != DR_OK || !p->drops_partitions ||
        (p->mode == DR_SQL_ROWS && !dr_sql_purge_is_move(r))) {
        return jr->rc;
    }
    return dr_fail(err, DR_INPUT, "%s.drop_partitions: cannot be combined with ‹%s›", jr->path,
                   p->mode == DR_SQL_ROWS ? "dest" : "mode");
}

static uint64_t add_step(struct dr_plan *p, struct dr_walk *w,
                         const struct dr_sql_whole_partition *found, struct dr_str *names)
{
    struct dr_plan_step step = dr_walk_step(p, DR_STEP_ERASE, DR_STAGE_PREPARE);
    struct dr_range range = w->range;
    struct dr_step_texts texts = {};
    range.node = w->chunk->node;
    range.is_spec_of_request = true;
    range.partition = found->text;
    range.keeps_partition = found->is_emptied;
    step.node = range.node;
    step.estimated = found->rows;
    step.title =
        dr_plan_text(p, "%s partition %s of %s on %s", found->is_emptied ? "empty" : "drop",
                     found->name, p->target, range.node);
    dr_walk_print_query(&step, &range, &texts);
    p->has_failed |= texts.has_failed;
    step.query = dr_plan_take_text(p, &texts.query);
    (void)dr_plan_add_steps(p,
                            &(struct dr_step_source){.count = 1, .step = step, .part = &w->part});
    dr_str_addf(names, "%s%s (%s rows)", names->len > 0 ? ", " : "", found->name,
                dr_plan_count_text(p, step.estimated));
    return step.estimated;
}

bool dr_sql_purge_plan_partitions(struct dr_plan *p, struct dr_walk *w)
{
    const struct dr_sql_whole_partitions *found = &p->survey->sql->partitions;
    size_t taken = 0;
    struct dr_chunk *rest = dr_plan_alloc(p, sizeof *rest);
    struct dr_str dropped_names = {};
    struct dr_str emptied_names = {};
    if (!dr_sql_purge_of(p->request)->drops_partitions) {
        return false;
    }
    *rest = *w->chunk;
    w->chunk = rest;
    for (size_t i = 0; i < found->count; i++) {
        if (found->at[i].why_kept == nullptr) {
            struct dr_str *names = found->at[i].is_emptied ? &emptied_names : &dropped_names;
            const uint64_t rows = add_step(p, w, &found->at[i], names);
            rest->rows -= rows < rest->rows ? rows : rest->rows;
            taken++;
        }
    }
    const char *why = strcmp(p->survey->sql->dialect, "sqlite") == 0 ? "SQLite has no partitions"
                      : found->count > taken                         ? "see below"
                                                                     : found->why_none;
    if (dropped_names.len > 0) {
        dr_plan_add_scope(p, "partitions", "dropped whole: %s",
                          dr_plan_take_text(p, &dropped_names));
    }
    if (emptied_names.len > 0) {
        dr_plan_add_scope(p, "emptied", "replaced by empty partitions: %s",
                          dr_plan_take_text(p, &emptied_names));
    }
    if (taken == 0) {
        dr_plan_add_scope(p, "partitions", "none is dropped: %s",
                          why != nullptr ? why : "no partition is selected whole");
    }
    for (size_t i = 0; i < found->count; i++) {
        if (found->at[i].why_kept != nullptr) {
            dr_plan_add_scope(p, "row by row", "partition %s, because %s", found->at[i].name,
                              found->at[i].why_kept);
        }
    }
    if (found->count > taken) {
        dr_warn(w->part.warnings, DR_WARN_SLOW,
                "some partitions are selected whole, but cannot be dropped");
    }
    if (found->detached != nullptr) {
        dr_warn(p->warnings, DR_WARN_ITEMS_STAY,
                "%s holds the rows of a partition that an unfinished operation has "
                "detached; resume that operation, or roll it back",
                found->detached);
    }
    return taken > 0 && rest->rows == 0 && rest->is_rows_known;
}
