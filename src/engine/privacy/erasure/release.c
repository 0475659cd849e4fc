/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a restored person off the record of an erasure. Their identifiers become shared values, so
 * that a combination with one of them, such as a tenant, still names the others. Also finds
 * the people whom a rollback could not restore. Any thread. */
#include "base/words.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/undo/conflicts.h"

constexpr int TRIES_MAX = 8;

static bool leads_to_items(const struct erasure_place *place)
{
    return place->is_person && erasure_first(place->gives) != nullptr;
}

/* A newsletter has one row for each person too, but that row is not the person's account. Without
 * a better place, as in a record of version 0.3.0, the first one counts. */
static bool contains_people(const struct tombstones *m, const struct erasure_place *place)
{
    DR_EACH_PLACE (other, m->places) {
        if (leads_to_items(other)) {
            return leads_to_items(place);
        }
    }
    return m->places != nullptr && place->name != nullptr &&
           dr_is_same_text(place->name, m->places->name);
}

static void take_conflict(void *named, const json_t *line)
{
    erasure_named_add(named, line);
}

/* Gives `back` the identities of the record's people among the rows: of those who are back, or
 * with `wants_stranded` of those whose deleted row is among the conflicts. */
static enum dr_code find_people(const struct tombstones *record, struct dr_rows *rows,
                                json_t *conflicts, bool wants_stranded, struct tombstones *back,
                                struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK && row != nullptr) {
        struct erasure_item item = {.row = row};
        DR_EACH_PLACE (place, record->nearby) {
            const bool fits =
                contains_people(record, place) && erasure_item_fits(&item, record, place);
            const json_t *line = fits ? erasure_named_find(conflicts, &item) : nullptr;
            const bool is_back =
                fits && (line == nullptr ||
                         (wants_stranded && erasure_is_only_changed(&item, record, line)));
            if (wants_stranded ? fits && !is_back && place->action == ERASURE_DELETE : is_back) {
                erasure_trace_fit(back, &item);
            }
        }
        rc = erasure_item_fini(&item, err);
    }
    return rc;
}

/* Adds marks to the list *out, if there are such people among the part's rows; see find_people. */
static enum dr_code mark_people(struct dr_queue *q, const struct dr_erasure *e,
                                const struct dr_op *part, struct dr_rows *rows, json_t *conflicts,
                                bool wants_stranded, struct tombstones **out, struct dr_err *err)
{
    DR_AUTO(tombstones) struct tombstones *record = nullptr;
    DR_AUTO(tombstones) struct tombstones *found = nullptr;
    bool is_nearby = false;
    DR_TRY(tombstones_add(q, e, false, &record, err));
    DR_TRY(tombstones_add(q, e, false, &found, err));
    DR_TRY(tombstones_select_for(record, q, part, &is_nearby, err));
    erasure_sets_fini(&found->sets);
    erasure_sets_fini(&found->bound);
    found->stored.record.op_id = 0; /* so that the other people of the list count as owners */
    DR_TRY(find_people(record, rows, conflicts, wants_stranded, found, err));
    if (found->added == 0) {
        return DR_OK;
    }
    const enum dr_code rc =
        e->people == 1 ? tombstones_reset(found, err) : erasure_trace_tombstones(q, found, err);
    found->next = *out;
    *out = found;
    found = nullptr;
    return rc;
}

/* The people's own items were erased last, so they are the first to be rolled back. */
enum dr_code erasure_add_stranded(struct dr_queue *q, const struct dr_erasure *e,
                                  const json_t *lost, struct tombstones **list, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(lost); i++) {
        DR_AUTO(json) json_t *conflicts = json_object();
        struct dr_rows *rows = nullptr;
        struct dr_op part;
        erasure_named_add_lost(conflicts, json_array_get(lost, i), "cause",
                               dr_reject_cause_name(DR_REJECT_KEY_TAKEN));
        if (json_object_size(conflicts) > 0) {
            DR_TRY(dr_queue_op(q, dr_json_get_integer(json_array_get(lost, i), "op"), &part, err));
            DR_TRY(dr_archive_view_open_whole(q, &part, &rows, err));
            const enum dr_code rc = mark_people(q, e, &part, rows, conflicts, true, list, err);
            dr_rows_close(rows);
            DR_TRY(rc);
        }
    }
    return DR_OK;
}

/* A write is dropped if another was faster, so only the next call can set *is_done_out. */
static enum dr_code take_off(struct dr_queue *q, const struct dr_erasure *e,
                             const struct erasure_sets *sets, bool *is_done_out, struct dr_err *err)
{
    DR_AUTO(tombstones) struct tombstones *m = nullptr;
    *is_done_out = true;
    DR_TRY(tombstones_add(q, e, false, &m, err));
    DR_EACH_SET (set, sets) {
        DR_EACH_MEMBER (hash, set) {
            *is_done_out &= !erasure_set_remove(erasure_sets_find(&m->sets, set->name), hash.text);
            erasure_set_put(erasure_sets_open(&m->shared, set->name), hash.text, hash.bytes,
                            ERASURE_RESTORED);
        }
    }
    return *is_done_out ? DR_OK : tombstones_store(q, m, e->is_traced, err);
}

enum dr_code dr_erasure_release(struct dr_queue *q, const struct dr_op *part, int64_t restore_id,
                                struct dr_rows *restored, struct dr_err *err)
{
    DR_AUTO(tombstones) struct tombstones *back = nullptr;
    DR_AUTO(json) json_t *conflicts = json_object();
    struct dr_erasure e;
    bool is_done = false;
    DR_TRY(dr_queue_erasure(q, part->parent_id, &e, err));
    DR_TRY(dr_conflicts_each(q, restore_id, take_conflict, conflicts, err));
    DR_TRY(mark_people(q, &e, part, restored, conflicts, false, &back, err));
    for (int i = 0; back != nullptr && !is_done; i++) {
        DR_TRY(i < TRIES_MAX ? take_off(q, &e, &back->sets, &is_done, err)
                             : dr_fail(err, DR_BUSY, "the record of the erasure keeps changing"));
    }
    return DR_OK;
}
