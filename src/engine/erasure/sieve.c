/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the items of erased people in an archive. No state; any thread. */
#include "engine/erasure/sieve.h"

#include "base/date.h"
#include "engine/erasure/erasure_private.h"
#include "engine/step/step.h"

struct sieve {
    struct dr_queue *queue;
    const struct dr_op *op; /* while it is loaded; or NULL */
    struct erasure_origin origin;
    struct erasure_marks *list;
    bool needs_trace;
};

static void destroy(void *arg)
{
    struct sieve *s = arg;
    if (s != NULL) {
        erasure_marks_destroy(s->list);
        dr_free(s);
    }
}

/* An erasure's own archives are its undo. */
static enum dr_code add_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct sieve *s = arg;
    const bool is_own =
        s->op != NULL && e->op_id != 0 && (e->op_id == s->op->id || e->op_id == s->op->parent_id);
    if (is_own || !erasure_is_in_force(e) || (e->done_at != 0 && e->done_at < s->origin.at)) {
        return DR_OK;
    }
    s->needs_trace |= !e->is_traced;
    return erasure_marks_add(s->queue, e, true, &s->list, err);
}

static enum dr_code load_marks(struct sieve *s, bool *is_any_out, struct dr_err *err)
{
    erasure_marks_destroy(s->list);
    s->list = NULL;
    const enum dr_code rc = dr_queue_each_erasure(s->queue, s->origin.at, add_erasure, s, err);
    if (rc != DR_OK) {
        return rc;
    }
    return s->op != NULL ? erasure_marks_aim_at(s->list, s->queue, s->op, is_any_out, err)
                         : erasure_marks_aim(s->list, &s->origin, is_any_out, err);
}

/* *out is NULL if no erasure concerns the archive. */
static enum dr_code create(struct sieve wanted, struct sieve **out, struct dr_err *err)
{
    bool is_any = false;
    struct sieve *s = dr_malloc(sizeof *s);
    *out = NULL;
    if (s == NULL) {
        return dr_fail_nomem(err);
    }
    *s = wanted;
    enum dr_code rc = load_marks(s, &is_any, err);
    if (rc == DR_OK && is_any && s->needs_trace) {
        rc = dr_erasure_trace(s->queue, err);
    }
    if (rc == DR_OK && is_any && s->needs_trace) {
        rc = load_marks(s, &is_any, err);
    }
    if (rc == DR_OK && is_any) {
        *out = s;
    } else {
        destroy(s);
    }
    return rc;
}

static bool concerns(void *arg, const struct dr_archived_table *table)
{
    for (const struct erasure_marks *m = ((struct sieve *)arg)->list; m != NULL; m = m->next) {
        for (size_t i = 0; i < json_array_size(m->nearby); i++) {
            const json_t *place = json_array_get(m->nearby, i);
            if (!erasure_place_is_kept(place) && erasure_place_has_table(place, table)) {
                return true;
            }
        }
    }
    return false;
}

enum dr_code erasure_marks_reject(const struct erasure_marks *list,
                                  const struct dr_archived_row *row, dr_wall_ms at, bool *is_out,
                                  struct dr_err *err)
{
    struct erasure_item item = {.row = row, .at = row->archived_at != 0 ? row->archived_at : at};
    *is_out = false;
    for (const struct erasure_marks *m = list; m != NULL && !*is_out; m = m->next) {
        for (size_t i = 0; i < json_array_size(m->nearby) && !*is_out; i++) {
            const json_t *place = json_array_get(m->nearby, i);
            *is_out = !erasure_place_is_kept(place) && erasure_item_fits(&item, m, place);
        }
    }
    return erasure_item_fini(&item, err);
}

static enum dr_code rejects(void *arg, const struct dr_archived_row *row, bool *is_out,
                            struct dr_err *err)
{
    const struct sieve *s = arg;
    return erasure_marks_reject(s->list, row, s->origin.at, is_out, err);
}

static struct erasure_origin origin_in_manifest(const json_t *facts)
{
    struct dr_date date = {0};
    const char *created = json_string_value(json_object_get(facts, "created_at"));
    const bool has_date = created != NULL && dr_parse_date(created, &date);
    return (struct erasure_origin){.url = json_string_value(json_object_get(facts, "store")),
                                   .database_id =
                                       json_string_value(json_object_get(facts, "database")),
                                   .at = has_date ? date.seconds * DR_SECOND_MS : 0};
}

enum dr_code dr_erasure_sift(struct dr_queue *q, const struct dr_op *op, struct dr_rows *rows,
                             struct dr_err *err)
{
    struct sieve wanted = {.queue = q, .op = op};
    struct sieve *s = NULL;
    if (op != NULL) {
        wanted.origin.at = op->created_at;
    } else {
        wanted.origin = origin_in_manifest(dr_rows_manifest(rows));
    }
    const enum dr_code rc = create(wanted, &s, err);
    if (s != NULL) {
        dr_rows_sift(rows, (struct dr_rows_sieve){concerns, rejects, destroy, s});
    }
    return rc;
}

/* ---- undoing ---- */

static enum dr_code list_rejected(struct sieve *s, struct dr_rows *rows, struct dr_choice *out,
                                  struct dr_err *err)
{
    const struct dr_archived_row *row = NULL;
    bool is_concerned = false;
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        is_concerned = is_concerned || concerns(s, dr_rows_table_at(rows, i));
    }
    while (is_concerned && rc == DR_OK && (rc = dr_rows_next(rows, &row, err)) == DR_OK &&
           row != NULL) {
        const struct dr_archived_position *at = &row->position;
        bool is_rejected = false;
        rc = at->part <= 1 ? rejects(s, row, &is_rejected, err) : DR_OK;
        if (rc == DR_OK && is_rejected &&
            !dr_choice_add_item(out, at->step_id, at->frame, at->item)) {
            rc = dr_fail_nomem(err);
        }
    }
    return rc;
}

enum dr_code dr_erasure_find_left_out(const struct dr_step_env *env, const struct dr_lease *l,
                                      struct dr_choice *out, struct dr_err *err)
{
    const struct dr_archive_object known = {
        .id = l->step_id, .bytes = l->mark.archive_bytes, .frames = l->mark.archive_frames};
    struct dr_rows *rows = NULL;
    struct sieve *s = NULL;
    struct dr_op op;
    bool is_any = false;
    enum dr_code rc = env->queue == NULL || env->undo->restore.mode == DR_RESTORE_COMPARE
                          ? DR_OK
                          : dr_queue_has_erasures(env->queue, &is_any, err);
    if (rc != DR_OK || !is_any) {
        return rc;
    }
    rc = dr_queue_op(env->queue, l->op_id, &op, err);
    if (rc == DR_OK) {
        rc = create((struct sieve){.queue = env->queue, .op = &op, .origin.at = op.created_at}, &s,
                    err);
    }
    if (s != NULL) {
        rc = dr_rows_open_for_undo(&env->archive, &known, &rows, err);
    }
    if (rows != NULL) {
        dr_rows_name_store(rows, op.store_url);
        rc = list_rejected(s, rows, out, err);
    }
    dr_rows_close(rows);
    destroy(s);
    return rc;
}

enum dr_code dr_erasure_count_left_out(const struct dr_step_env *env, const struct dr_lease *l,
                                       uint64_t items, struct dr_err *err)
{
    struct dr_undo *undo = env->undo;
    undo->left_out += items;
    return env->queue == NULL || undo->restore.mode != DR_RESTORE_WRITE ||
                   (items == 0 && undo->round == 0)
               ? DR_OK
               : dr_queue_note_left_out(env->queue, undo->op_id, l->step_id, items, err);
}
