/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a rollback from restoring what a later operation has deleted. Runs on the step's thread.
 *
 * A rollback may be repeated, and writes every item that is missing. But an item may be missing
 * because it was restored and then purged again. So the keys of a step's items are compared with
 * those in the archives of later operations, and an item that is there, or may be, is not written.
 * That takes reading those archives; what was read serves all steps of a round.
 *
 * later_read.c collects those keys, and later_match.c says what counts as the same. This file marks
 * the step's items. */
#include "engine/undo/later.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/compare.h"
#include "base/hash.h"
#include "engine/undo/later_private.h"
#include "engine/undo/references.h"

void dr_later_destroy(struct dr_later *later)
{
    if (later == nullptr) {
        return;
    }
    for (size_t i = 0; i < later->table_count; i++) {
        dr_free(later->table[i].key);
        json_decref(later->table[i].seen);
    }
    dr_free(later->table);
    json_decref(later->is_same_store);
    json_decref(later->ops);
    dr_choice_fini(&later->known);
    dr_choice_fini(&later->unknown);
    dr_free(later);
}

/* ---- the step's items ---- */

/* A rollback that was once complete stays so. Any other must not end well by leaving items out
 * that may never have been back. */
static void set_unknown_reject(const struct later_look *look, int64_t unknown_op)
{
    struct dr_later *later = look->later;
    (void)snprintf(later->unknown_reason, LATER_REASON_BYTES,
                   "operation %" PRId64 " may have deleted or changed it since; drover rollback "
                   "%" PRId64 " --undo-later puts it back",
                   unknown_op, look->lease->op_id);
    later->unknown_reject = (struct dr_reject){
        .cause = look->found.was_complete ? DR_REJECT_LATER : DR_REJECT_LATER_UNKNOWN,
        .reason = later->unknown_reason};
}

static bool has_key_of(struct later_look *look, const struct later_table *taken,
                       const struct dr_archived_row *row)
{
    const uint64_t key = later_hash_key(look, row, nullptr, later_count_key_columns(row->table));
    if (taken->count == 0) {
        return false;
    }
    return bsearch(&key, taken->key, taken->count, sizeof key, dr_compare_uint64) != nullptr;
}

/* Whether a later archive has the row's key, or the whole row in a possible partition. */
static bool is_taken(struct later_look *look, const struct later_table *taken,
                     const struct dr_archived_row *row)
{
    if (has_key_of(look, taken, row)) {
        return true;
    }
    if (!taken->has_whole_rows) {
        return false;
    }
    const struct dr_archived_table whole = later_without_key(row->table);
    return has_key_of(look, taken, &(struct dr_archived_row){.table = &whole, .value = row->value});
}

/* Adds the row's item to later->known or later->unknown, if it must not be written. */
static void mark_item(struct later_look *look, const struct later_table *taken,
                      const struct dr_archived_row *row, struct dr_archived_position first)
{
    struct dr_later *later = look->later;
    const uint64_t frame = first.frame + row->position.frame;
    const uint64_t item = first.item + row->position.item;
    if (is_taken(look, taken, row)) {
        dr_choice_add_item(&later->known, later->step_id, frame, item);
        const bool is_first_row_of_item = row->position.part <= 1;
        if (is_first_row_of_item && !look->is_reference) {
            later->known_count++;
        }
    } else if (taken->unknown_op != 0) {
        dr_choice_add_item(&later->unknown, later->step_id, frame, item);
    }
}

static enum dr_code mark_items(struct later_look *look, struct dr_rows *rows,
                               struct dr_archived_position first, struct dr_err *err)
{
    const struct dr_archived_table *table = nullptr;
    const struct later_table *taken = nullptr;
    for (;;) {
        const struct dr_archived_row *row = nullptr;
        DR_TRY(dr_rows_next(rows, &row, err));
        if (row == nullptr) {
            return DR_OK;
        }
        if (taken == nullptr || row->table != table) {
            table = row->table;
            taken = later_open_table(look, table);
        }
        mark_item(look, taken, row, first);
    }
}

/* Reads the later operations for each table of `rows`, and marks the items that they have taken or
 * may have taken. The positions of `rows` count from `first`. */
static enum dr_code compare_rows(void *arg, struct dr_rows *rows, struct dr_archived_position first,
                                 struct dr_err *err)
{
    struct later_look *look = arg;
    bool may_be_any_taken = false;
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *own = dr_rows_table_at(rows, i);
        struct later_table *taken = later_open_table(look, own);
        DR_TRY(later_read_new_ops(look, own, taken, err));
        if (taken->count > 0 || taken->unknown_op != 0) {
            may_be_any_taken = true;
        }
        if (taken->unknown_op != 0) {
            set_unknown_reject(look, taken->unknown_op);
        }
    }
    if (!may_be_any_taken) {
        return DR_OK;
    }
    return mark_items(look, rows, first, err);
}

/* Only SQL rows have references. A segment with nothing else has frames, but shows no table. */
static bool may_have_references(const struct dr_archive_object *segment, struct dr_rows *rows)
{
    if (dr_rows_table_count(rows) == 0) {
        return segment->frames > 0;
    }
    return dr_rows_table_at(rows, 0)->kind == DR_ARCHIVED_SQL_ROW;
}

/* Compares the deleted rows, and then the reset references. Leaves look->is_reference set. */
static enum dr_code compare_segment(struct later_look *look,
                                    const struct dr_archive_object *segment, struct dr_rows *rows,
                                    struct dr_err *err)
{
    DR_TRY(compare_rows(look, rows, (struct dr_archived_position){}, err));
    look->is_reference = true;
    if (!may_have_references(segment, rows)) {
        return DR_OK;
    }
    const struct dr_references_visitor visitor = {compare_rows, look};
    return dr_references_each(&look->env->archive, segment, visitor, err);
}

/* Marks the items of the step's whole segment. Closes look->db. */
static enum dr_code compare_step(struct later_look *look, struct dr_err *err)
{
    const struct dr_lease *l = look->lease;
    const struct dr_archive_object segment = {.id = l->step_id,
                                              .bytes = l->checkpoint.archive_bytes,
                                              .frames = l->checkpoint.archive_frames};
    struct dr_rows *rows = nullptr;
    DR_TRY(dr_rows_open_for_undo(&look->env->archive, &segment, &rows, err));
    const enum dr_code rc = compare_segment(look, &segment, rows, err);
    dr_rows_close(rows);
    dr_sqldb_close(look->db);
    return rc;
}

/* ---- from batch to batch ---- */

static void forget_items(struct dr_later *later)
{
    dr_choice_fini(&later->known);
    dr_choice_fini(&later->unknown);
    json_decref(later->ops);
    later->ops = nullptr;
    later->known_count = 0;
}

static struct dr_later *create_later(uint64_t round, int64_t op_id)
{
    struct dr_later *later = dr_calloc(1, sizeof *later);
    *later = (struct dr_later){.round = round, .is_same_store = json_object()};
    (void)snprintf(later->known_reason, LATER_REASON_BYTES,
                   "a later operation has deleted or changed it; drover rollback %" PRId64
                   " --undo-later puts it back",
                   op_id);
    later->known_reject =
        (struct dr_reject){.cause = DR_REJECT_LATER, .reason = later->known_reason};
    return later;
}

/* Lists the later operations in look->found, and sets look->later. Replaces env->undo->later by an
 * empty one if it belongs to another round, also after a failure. */
static enum dr_code begin_look(struct later_look *look, struct dr_err *err)
{
    struct dr_undo *undo = look->env->undo;
    const struct dr_lease *l = look->lease;
    const dr_wall_ms until = dr_json_get_integer(undo->restore.fit, DR_LATER_OPTION);
    const enum dr_code rc =
        dr_queue_later_ops(look->env->queue, l->op_id, until, &look->found, err);

    const int64_t numbers[] = {l->op_id, l->undo_round, (int64_t)look->found.returns, until};
    uint64_t round = dr_fnv1a(DR_FNV_START, l->op_uid, strlen(l->op_uid));
    round = dr_fnv1a_numbers(round, numbers, sizeof numbers / sizeof numbers[0]);
    if (undo->later == nullptr || undo->later->round != round) {
        dr_later_destroy(undo->later);
        undo->later = create_later(round, l->op_id);
    }
    look->later = undo->later;
    return rc;
}

static void dr_auto_look(struct later_look *look)
{
    json_decref(look->found.ops);
    dr_str_fini(&look->text);
}

/* False for a restore, and for a preview that only compares the tables. */
static bool is_rollback(const struct dr_step_env *env)
{
    return env->queue != nullptr && env->undo != nullptr && env->undo->choice == nullptr &&
           env->undo->restore.mode != DR_RESTORE_COMPARE && env->session.store != nullptr;
}

static bool is_current_step(const struct dr_later *later, const struct dr_lease *l)
{
    return later != nullptr && later->step_id == l->step_id && later->token == l->token;
}

/* Makes the lease's step the current one of look->later. */
static void begin_step(const struct later_look *look)
{
    struct dr_later *later = look->later;
    const struct dr_lease *l = look->lease;
    const bool is_first_rollback = look->found.returns == 1 && l->undo_round == 0;
    const bool is_first_attempt = !l->needs_probe && l->tries + l->crash_count == 0;
    /* Nobody can have deleted an item that is on its way back for the first time. */
    later->is_first_return = is_first_rollback && is_first_attempt;
    later->step_id = l->step_id;
    later->token = l->token;
    forget_items(later);
}

/* Whether the marks of the last look still hold. After a crash, the undo finds frames that the
 * step's checkpoint did not have. */
static bool is_up_to_date(const struct later_look *look)
{
    return json_equal(look->later->ops, look->found.ops) &&
           look->later->frames == look->lease->checkpoint.archive_frames;
}

enum dr_code dr_later_look(const struct dr_step_env *env, const struct dr_lease *l,
                           struct dr_err *err)
{
    if (!is_rollback(env)) {
        return DR_OK;
    }
    if (is_current_step(env->undo->later, l) && env->undo->later->is_first_return) {
        return DR_OK;
    }
    DR_AUTO(look) struct later_look look = {.env = env, .lease = l};
    DR_TRY(begin_look(&look, err));
    struct dr_later *later = look.later;
    if (!is_current_step(later, l)) {
        begin_step(&look);
    }
    if (later->is_first_return || is_up_to_date(&look)) {
        return DR_OK;
    }
    forget_items(later);
    later->frames = l->checkpoint.archive_frames;
    if (json_array_size(look.found.ops) > 0) {
        DR_TRY(compare_step(&look, err));
    }
    later->ops = json_incref(look.found.ops);
    return DR_OK;
}

bool dr_later_has_frame(const struct dr_undo *u, uint64_t frame)
{
    return u->later != nullptr && u->choice == nullptr &&
           (dr_choice_frame(&u->later->known, u->step_id, frame) != nullptr ||
            dr_choice_frame(&u->later->unknown, u->step_id, frame) != nullptr);
}

const struct dr_reject *dr_later_reject(const struct dr_undo *u, uint64_t frame, uint64_t item)
{
    const struct dr_later *later = u->later;
    if (!dr_later_has_frame(u, frame)) {
        return nullptr;
    }
    if (dr_choice_has_item(dr_choice_frame(&later->known, u->step_id, frame), item)) {
        return &later->known_reject;
    }
    if (dr_choice_has_item(dr_choice_frame(&later->unknown, u->step_id, frame), item)) {
        return &later->unknown_reject;
    }
    return nullptr;
}

uint64_t dr_later_count(const struct dr_undo *u)
{
    if (u->later == nullptr || u->later->step_id != u->step_id) {
        return 0;
    }
    return u->later->known_count;
}

enum dr_code dr_later_has_rerun(const struct dr_step_env *env, const struct dr_lease *l,
                                bool *has_out, struct dr_err *err)
{
    *has_out = false;
    if (!is_rollback(env)) {
        return DR_OK;
    }
    DR_AUTO(look) struct later_look look = {.env = env, .lease = l};
    DR_TRY(begin_look(&look, err));
    DR_JSON_EACH (entry, look.found.ops) {
        const int64_t id = json_integer_value(json_array_get(entry, 0));
        DR_TRY(dr_queue_has_run(env->queue, id, l->query, has_out, err));
        if (!*has_out) {
            continue;
        }
        DR_TRY(dr_queue_op(env->queue, id, &look.other, err));
        DR_TRY(later_may_be_same_store(&look, has_out, err));
        if (*has_out) {
            return DR_OK;
        }
    }
    return DR_OK;
}
