/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a restored person off the record of an erasure. Their identifiers become shared values, so
 * that a combination with one of them, such as a tenant, still names the others. Any thread. */
#include "engine/erasure/erasure_private.h"

enum { TRIES_MAX = 8 };

static bool leads_to_items(const json_t *place)
{
    return json_is_true(json_object_get(place, "person")) &&
           json_object_size(json_object_get(place, "gives")) > 0;
}

/* A newsletter has one row for each person too, but that row is not the person's account. Without
 * a better place, as in a record of version 0.3.0, the first one counts. */
static bool holds_people(const struct erasure_marks *m, const json_t *place)
{
    for (size_t i = 0; i < json_array_size(m->places); i++) {
        if (leads_to_items(json_array_get(m->places, i))) {
            return leads_to_items(place);
        }
    }
    return json_equal(json_object_get(place, "name"),
                      json_object_get(json_array_get(m->places, 0), "name"));
}

/* Gives `back` the identities of the record's people among the rows. */
static enum dr_code find_people(const struct erasure_marks *record, struct dr_rows *rows,
                                struct erasure_marks *back, struct dr_err *err)
{
    const struct dr_archived_row *row = NULL;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != NULL) {
        struct erasure_item item = {.row = row};
        for (size_t i = 0; i < json_array_size(record->nearby); i++) {
            const json_t *place = json_array_get(record->nearby, i);
            if (holds_people(record, place) && erasure_item_fits(&item, record, place)) {
                erasure_trace_fit(back, &item);
            }
        }
        rc = erasure_item_fini(&item, err);
    }
    return rc;
}

/* A write is dropped if another was faster, so only the next call can set *is_done_out. */
static enum dr_code take_off(struct dr_queue *q, const struct dr_erasure *e, json_t *sets,
                             bool *is_done_out, struct dr_err *err)
{
    struct erasure_marks *m = NULL;
    const char *name = NULL;
    json_t *set = NULL;
    enum dr_code rc = erasure_marks_add(q, e, false, &m, err);
    *is_done_out = true;
    json_object_foreach(rc == DR_OK ? sets : NULL, name, set)
    {
        const size_t before = json_object_size(json_object_get(m->sets, name));
        erasure_sets_remove(m->sets, name, set);
        *is_done_out &= json_object_size(json_object_get(m->sets, name)) == before;
    }
    if (!*is_done_out) {
        rc = erasure_sets_merge(m->shared, sets) ? erasure_marks_store(q, m, e->is_traced, err)
                                                 : dr_fail_nomem(err);
    }
    erasure_marks_destroy(m);
    return rc;
}

enum dr_code dr_erasure_release(struct dr_queue *q, const struct dr_op *part,
                                struct dr_rows *restored, struct dr_err *err)
{
    struct erasure_marks *record = NULL, *back = NULL;
    struct dr_erasure e;
    bool is_nearby = false, is_done = false;
    enum dr_code rc = dr_queue_erasure(q, part->parent_id, &e, err);
    if (rc != DR_OK || (rc = erasure_marks_add(q, &e, false, &record, err)) != DR_OK ||
        (rc = erasure_marks_add(q, &e, false, &back, err)) != DR_OK ||
        (rc = erasure_marks_aim_at(record, q, part, &is_nearby, err)) != DR_OK) {
        goto out;
    }
    (void)json_object_clear(back->sets);
    (void)json_object_clear(back->bound);
    back->stored.record.op_id = 0; /* so that the other people of the list count as owners */
    rc = find_people(record, restored, back, err);
    if (rc != DR_OK || back->added == 0) {
        goto out;
    }
    rc = e.people == 1 ? erasure_marks_reset(back, err) : erasure_trace_marks(q, back, err);
    for (int i = 0; rc == DR_OK && !is_done; i++) {
        rc = i < TRIES_MAX ? take_off(q, &e, back->sets, &is_done, err)
                           : dr_fail(err, DR_BUSY, "the record of the erasure keeps changing");
    }
out:
    erasure_marks_destroy(back);
    erasure_marks_destroy(record);
    return rc;
}
