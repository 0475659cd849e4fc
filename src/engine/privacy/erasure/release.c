/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a restored person off the record of an erasure. Their identifiers become shared values, so
 * that a combination with one of them, such as a tenant, still names the others. Also finds
 * the people whom a rollback could not restore. Any thread. */
#include <string.h>

#include "base/json_build.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/undo/conflicts.h"
#include "store/restore.h"

enum { TRIES_MAX = 8 };

static bool leads_to_items(const json_t *place)
{
    return dr_json_get_flag(place, "person") &&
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

static void take_conflict(void *list, const json_t *line)
{
    dr_json_push(list, json_incref((json_t *)line));
}

static void take_key_conflict(void *list, const json_t *line)
{
    const char *cause = dr_json_get_text(line, "cause");
    if (cause != NULL && strcmp(cause, dr_reject_cause_name(DR_REJECT_KEY_TAKEN)) == 0) {
        take_conflict(list, line);
    }
}

static bool append_value(void *text, const char *value, size_t bytes)
{
    dr_str_addf(text, "%.*s\n", (int)bytes, value);
    return true;
}

/* Whether a line of the conflicts names the item. One without a key stands for many items. */
static bool is_named(struct erasure_item *item, const json_t *line)
{
    DR_AUTO(str) struct dr_str own = {0};
    DR_AUTO(str) struct dr_str listed = {0};
    const char *column = NULL;
    json_t *value = NULL;
    if (!erasure_place_has_table(line, item->row->table)) {
        return false;
    }
    json_object_foreach(json_object_get(line, "key"), column, value)
    {
        (void)erasure_item_values(item, column, append_value, &own);
        (void)erasure_json_value(value, append_value, &listed);
    }
    return strcmp(dr_str_text(&own), dr_str_text(&listed)) == 0;
}

/* Gives `back` the identities of the record's people among the rows: of those who are back, or
 * with `wants_stranded` of those whose deleted row is among the conflicts. */
static enum dr_code find_people(const struct erasure_marks *record, struct dr_rows *rows,
                                const json_t *conflicts, bool wants_stranded,
                                struct erasure_marks *back, struct dr_err *err)
{
    const struct dr_archived_row *row = NULL;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != NULL) {
        struct erasure_item item = {.row = row};
        for (size_t i = 0; i < json_array_size(record->nearby); i++) {
            const json_t *place = json_array_get(record->nearby, i);
            const bool fits =
                holds_people(record, place) && erasure_item_fits(&item, record, place);
            bool is_back = fits;
            for (size_t k = 0; is_back && k < json_array_size(conflicts); k++) {
                is_back = !is_named(&item, json_array_get(conflicts, k));
            }
            if (wants_stranded ? fits && !is_back && erasure_place_does(place, "delete")
                               : is_back) {
                erasure_trace_fit(back, &item);
            }
        }
        rc = erasure_item_fini(&item, err);
    }
    return rc;
}

/* Adds marks to the list *out, if there are such people: those whom a restore has brought back, or
 * if `restore_id` is the part itself, those whom its rollback has not. */
static enum dr_code mark_people(struct dr_queue *q, const struct dr_erasure *e,
                                const struct dr_op *part, int64_t restore_id, struct dr_rows *rows,
                                struct erasure_marks **out, struct dr_err *err)
{
    DR_AUTO(marks) struct erasure_marks *record = NULL;
    DR_AUTO(marks) struct erasure_marks *found = NULL;
    DR_AUTO(json) json_t *conflicts = json_array();
    const bool is_rollback = restore_id == part->id;
    bool is_nearby = false;
    DR_TRY(erasure_marks_add(q, e, false, &record, err));
    DR_TRY(erasure_marks_add(q, e, false, &found, err));
    DR_TRY(dr_conflicts_each(q, restore_id, is_rollback ? take_key_conflict : take_conflict,
                             &conflicts, err));
    DR_TRY(erasure_marks_aim_at(record, q, part, &is_nearby, err));
    (void)json_object_clear(found->sets);
    (void)json_object_clear(found->bound);
    found->stored.record.op_id = 0; /* so that the other people of the list count as owners */
    DR_TRY(conflicts == NULL ? dr_fail_text(err)
                             : find_people(record, rows, conflicts, is_rollback, found, err));
    if (found->added == 0) {
        return DR_OK;
    }
    const enum dr_code rc =
        e->people == 1 ? erasure_marks_reset(found, err) : erasure_trace_marks(q, found, err);
    found->next = *out;
    *out = found;
    found = NULL;
    return rc;
}

/* Parts are rolled back newest first, and the people's own items were erased last. */
enum dr_code erasure_add_stranded(struct dr_queue *q, const struct dr_erasure *e, int64_t part_id,
                                  struct erasure_marks **list, struct dr_err *err)
{
    struct dr_op part;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK &&
           (rc = dr_queue_next_of_family(q, e->op_id, part_id, &part_id, err)) == DR_OK &&
           part_id != 0) {
        struct dr_rows *rows = NULL;
        rc = dr_queue_op(q, part_id, &part, err);
        if (rc == DR_OK && part.items_conflict > 0 && part.status == DR_O_ROLLED_BACK &&
            (rc = dr_look_open_whole(q, &part, &rows, err)) == DR_OK) {
            rc = mark_people(q, e, &part, part.id, rows, list, err);
        }
        dr_rows_close(rows);
    }
    return rc;
}

/* A write is dropped if another was faster, so only the next call can set *is_done_out. */
static enum dr_code take_off(struct dr_queue *q, const struct dr_erasure *e, json_t *sets,
                             bool *is_done_out, struct dr_err *err)
{
    DR_AUTO(marks) struct erasure_marks *m = NULL;
    const char *name = NULL;
    json_t *set = NULL;
    *is_done_out = true;
    DR_TRY(erasure_marks_add(q, e, false, &m, err));
    json_object_foreach(sets, name, set)
    {
        const size_t before = json_object_size(json_object_get(m->sets, name));
        erasure_sets_remove(m->sets, name, set);
        for (void *at = json_object_iter(set); at != NULL; at = json_object_iter_next(set, at)) {
            (void)json_integer_set(json_object_iter_value(at), ERASURE_RESTORED);
        }
        *is_done_out &= json_object_size(json_object_get(m->sets, name)) == before;
    }
    if (*is_done_out) {
        return DR_OK;
    }
    return erasure_sets_merge(m->shared, sets) ? erasure_marks_store(q, m, e->is_traced, err)
                                               : dr_fail_text(err);
}

enum dr_code dr_erasure_release(struct dr_queue *q, const struct dr_op *part, int64_t restore_id,
                                struct dr_rows *restored, struct dr_err *err)
{
    DR_AUTO(marks) struct erasure_marks *back = NULL;
    struct dr_erasure e;
    bool is_done = false;
    DR_TRY(dr_queue_erasure(q, part->parent_id, &e, err));
    DR_TRY(mark_people(q, &e, part, restore_id, restored, &back, err));
    for (int i = 0; back != NULL && !is_done; i++) {
        DR_TRY(i < TRIES_MAX ? take_off(q, &e, back->sets, &is_done, err)
                             : dr_fail(err, DR_BUSY, "the record of the erasure keeps changing"));
    }
    return DR_OK;
}
