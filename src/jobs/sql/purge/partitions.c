/* SPDX-License-Identifier: Apache-2.0 */
/* "drop_partitions": one step for each partition that the survey found covered whole. They run
 * before the walk, which takes the other rows, and those of a partition that had to stay. Pure. */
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
    return dr_fail(err, DR_INPUT, "%s.drop_partitions: cannot be combined with \"%s\"", jr->path,
                   p->mode == DR_SQL_ROWS ? "dest" : "mode");
}

static uint64_t add_step(struct dr_plan *p, struct dr_walk *w, const json_t *found,
                         struct dr_str *names)
{
    json_t *partition = json_object_get(found, "partition");
    const char *name = dr_json_get_text(partition, "name");
    struct dr_plan_step step = dr_walk_step(p, DR_STEP_ERASE, DR_STAGE_PREPARE);
    struct dr_range range = w->range;
    struct dr_step_texts texts = {0};
    range.node = w->chunk->node;
    range.is_spec_of_request = true;
    range.partition = dr_plan_json_text(p, json_incref(partition));
    step.node = range.node;
    step.estimated = dr_json_get_count(found, "rows");
    step.title = dr_plan_text(p, "drop partition %s of %s on %s", name, p->target, range.node);
    dr_walk_print_query(&step, &range, &texts);
    p->has_failed |= texts.has_failed;
    step.query = dr_plan_take_text(p, &texts.query);
    (void)dr_plan_add_steps(p,
                            &(struct dr_step_source){.count = 1, .step = step, .part = &w->part});
    dr_str_addf(names, "%s%s (%s rows)", names->len > 0 ? ", " : "", name,
                dr_plan_count_text(p, step.estimated));
    return step.estimated;
}

static void tell_kept(struct dr_plan *p, struct dr_walk *w, const json_t *kept)
{
    for (size_t i = 0; i < json_array_size(kept); i++) {
        const json_t *one = json_array_get(kept, i);
        dr_plan_add_scope(p, "row by row", "partition %s, because %s",
                          dr_json_get_text(one, "name"), dr_json_get_text(one, "why"));
    }
    if (json_array_size(kept) > 0) {
        dr_plan_warn(p, &w->part, "some partitions are selected whole, but cannot be dropped");
    }
}

bool dr_sql_purge_plan_partitions(struct dr_plan *p, struct dr_walk *w)
{
    const json_t *survey = json_object_get(p->extra, "whole_partitions");
    const json_t *dropped = json_object_get(survey, "dropped");
    const json_t *kept = json_object_get(survey, "kept");
    struct dr_chunk *rest = dr_plan_alloc(p, sizeof *rest);
    struct dr_str names = {0};
    if (!dr_sql_purge_of(p->request)->drops_partitions) {
        return false;
    }
    *rest = *w->chunk;
    w->chunk = rest;
    for (size_t i = 0; i < json_array_size(dropped); i++) {
        const uint64_t rows = add_step(p, w, json_array_get(dropped, i), &names);
        rest->rows -= rows < rest->rows ? rows : rest->rows;
    }
    const char *why = survey == NULL              ? "SQLite has no partitions"
                      : json_array_size(kept) > 0 ? "see below"
                                                  : dr_json_get_text(survey, "why_none");
    if (names.len > 0) {
        dr_plan_add_scope(p, "partitions", "dropped whole: %s", dr_plan_take_text(p, &names));
    } else {
        dr_plan_add_scope(p, "partitions", "none is dropped: %s",
                          why != NULL ? why : "the expression covers no partition's bounds");
    }
    tell_kept(p, w, kept);
    if (dr_json_get_text(survey, "detached") != NULL) {
        dr_plan_add_scope(p, "warning",
                          "%s holds the rows of a partition that an unfinished operation has "
                          "detached; resume that operation, or roll it back",
                          dr_json_get_text(survey, "detached"));
    }
    return json_array_size(dropped) > 0 && rest->rows == 0 && rest->is_rows_known;
}
