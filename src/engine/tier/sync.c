/* SPDX-License-Identifier: Apache-2.0 */
/* Projects an operation's archive onto its tier.
 *
 * The wanted rows are those of the archive, less those that are back in their table, less erased
 * people. They are sorted into piles, a *round* of frames at a time, and each pile is compared with
 * the recorded part by its digest. Only what differs is written. So the first run, a run after a
 * crash, a rollback and an erasure are all the same work, and repeating it changes nothing.
 *
 * That costs two readings of the archive each time, the first for the types of its columns. A round
 * is known by its first frame, and later runs keep the recorded rounds, so that a change in one
 * leaves the others alone. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "archive/tier/names.h"
#include "archive/tier/packer.h"
#include "base/array.h"
#include "base/compare.h"
#include "base/fault.h"
#include "base/words.h"
#include "engine/operation/mask_key.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/sieve.h"
#include "engine/tier/tier_private.h"

constexpr int MIB = 1024 * 1024;
constexpr size_t PILES_BYTES_MAX = 24 * MIB;
constexpr int PILES_TO_PACKS = 2;
constexpr size_t ARENA_BYTES = 16 * 1024;

static const uint64_t round_bytes = UINT64_C(256) * MIB; /* of temporary disk space */

struct sync {
    struct tier_work *work;
    struct dr_tier_op tier;
    struct dr_op op;
    struct dr_arena *arena;
    struct dr_tier_settings *settings;
    struct dr_mask_keys mask_keys;
    struct dr_rows *rows;
    struct dr_rows_sieve sieve;
    struct dr_tier_values *values; /* for each table */
    bool is_measured;              /* beforehand; otherwise as the rows pass */
    struct dr_tier_table *table;
    uint32_t table_count;
    struct dr_tier_piles piles, packs;
    struct dr_tier_sorter *sorter;
    struct dr_tier_packer
        *packer; /* NULL if parts are recorded, since most will stay as they are */
    bool has_returns;
    struct dr_tier_returns returns; /* of the current frame */
    int64_t *start;                 /* of the recorded rounds, ascending */
    size_t start_count, start_room, next_start;
    int64_t round;
    uint64_t raw_values;
};

static void dr_auto_sync(struct sync *s)
{
    dr_tier_packer_destroy(s->packer);
    dr_tier_sorter_destroy(s->sorter);
    dr_tier_piles_clear(&s->piles);
    dr_tier_piles_clear(&s->packs);
    dr_rows_sieve_fini(&s->sieve);
    dr_rows_close(s->rows);
    dr_tier_returns_fini(&s->returns);
    dr_cipher_key_wipe(&s->mask_keys.key);
    dr_tier_op_fini(&s->tier);
    dr_arena_destroy(s->arena);
}

/* ---- tables ---- */

static dr_wall_ms planned_at(const struct sync *s)
{
    return dr_json_get_integer(s->tier.facts, "at");
}

/* The archived column that is the layout's time column, or -1. */
static int find_time(const struct sync *s, const struct dr_sql_shape *shape, const json_t *layout)
{
    const char *time = dr_json_get_text(layout, "time");
    for (uint32_t i = 0; time != nullptr && i < shape->column_count; i++) {
        if (dr_is_same_text(dr_tier_name_today(layout, shape->column[i].name, planned_at(s)),
                            time)) {
            return (int)i;
        }
    }
    return dr_tier_find_column(shape, time);
}

/* A table keeps its time column, and no job shortens its age. */
static void apply_settings(const struct sync *s, const struct dr_sql_shape *shape, json_t *layout,
                           bool is_new)
{
    const dr_wall_ms now = dr_queue_now(s->work->queue);
    const char *keep = s->settings->keep;
    const int time_at = dr_tier_find_column(shape, dr_json_get_text(s->tier.facts, "time"));
    if (time_at >= 0 && find_time(s, shape, layout) < 0) {
        (void)json_object_set_new(layout, "time", json_string(shape->column[time_at].name));
    }
    const bool is_first_time = s->tier.changes > 0 && !s->tier.has_parts &&
                               planned_at(s) > dr_json_get_integer(layout, "keep_since");
    if (keep != nullptr &&
        (is_new ||
         (is_first_time && tier_is_longer(keep, dr_json_get_text(layout, "keep"), now)))) {
        dr_tier_layout_set_keep(layout, keep, now);
    }
    if (is_new) {
        const char *database = dr_json_get_string(s->tier.facts, "database");
        (void)json_object_set_new(layout, "shape", dr_tier_shape_json(shape, database));
    }
}

/* The plan cannot foresee a version that only the values call for. */
static enum dr_code note_new_versions(const struct sync *s, const char *folder,
                                      const json_t *layout, size_t known, struct dr_err *err)
{
    const json_t *columns = json_object_get(layout, "columns");
    for (size_t i = known; known > 0 && i < json_array_size(columns); i++) {
        const json_t *c = json_array_get(columns, i);
        const char *name = dr_json_get_string(c, "name");
        if (!dr_json_has_text(c, "source", name)) {
            DR_AUTO(free)
            char *note = dr_asprintf("in the cold tier, %s.%s continues as %s with the type %s; "
                                     "print the views again with drover tier --sql duckdb",
                                     folder, dr_json_get_string(c, "source"), name,
                                     dr_json_get_string(c, "type"));
            DR_TRY(dr_queue_note(s->work->queue, s->op.id, DR_NOTE_WARNING, note, err));
        }
    }
    return DR_OK;
}

static enum dr_code add_table(struct sync *s, const struct dr_archived_table *archived,
                              const struct dr_tier_values *values, struct dr_err *err)
{
    struct tier_work *w = s->work;
    const struct dr_sql_shape *shape = &archived->shape;
    DR_AUTO(free) char *folder = nullptr;
    json_t *layout = dr_tier_layout_find(w->layouts, shape, planned_at(s), &folder);
    DR_AUTO(json) json_t *before = json_deep_copy(layout);
    if (layout == nullptr) {
        layout = dr_tier_layout_create(shape, s->settings);
        DR_TRY(dr_json_set(w->layouts, folder, layout, err));
    }
    int *index = dr_arena_array(s->arena, shape->column_count + 1, sizeof *index);
    const struct dr_mask **mask =
        dr_arena_array(s->arena, shape->column_count + 1, sizeof(const struct dr_mask *));
    dr_tier_layout_fit(layout, archived->engine, shape, values, s->settings, planned_at(s), index);
    DR_TRY(note_new_versions(s, folder, layout, dr_json_get_length(before, "columns"), err));
    apply_settings(s, shape, layout, before == nullptr);
    if (!archived->is_root && s->table_count > 0 && s->table[0].archived->is_root) {
        (void)json_object_set_new(layout, "root", json_string(s->table[0].folder));
    }
    for (uint32_t i = 0; i < shape->column_count; i++) {
        mask[i] = dr_tier_mask_of(s->settings, shape->table, shape->column[i].name);
    }
    s->table[s->table_count++] = (struct dr_tier_table){.archived = archived,
                                                        .folder = dr_arena_strdup(s->arena, folder),
                                                        .layout = layout,
                                                        .index = index,
                                                        .time_at = find_time(s, shape, layout),
                                                        .mask = mask};
    return json_equal(before, layout) ? DR_OK : tier_save_layout(w, folder, layout, err);
}

static enum dr_code read_settings(struct sync *s, struct dr_err *err)
{
    struct dr_jr jr;
    dr_jr_init(&jr, json_object_get(s->tier.facts, "keys"), "tier", err);
    DR_TRY(dr_tier_read_settings(&jr, s->arena, &s->settings, err));
    if (s->settings == nullptr) {
        return dr_fail(err, DR_CORRUPT, "the record of operation %" PRId64 " is damaged", s->op.id);
    }
    s->mask_keys.seed = s->op.uid;
    return dr_masks_have(&s->settings->masks, DR_MASK_HASH)
               ? dr_mask_key_load(s->work->queue, true, &s->mask_keys, err)
               : DR_OK;
}

static enum dr_code open_archive(struct sync *s, struct dr_err *err)
{
    const struct dr_sieve_scope scope = {.is_only_final = true, .masks_rows = true};
    struct dr_queue *q = s->work->queue;
    DR_TRY(read_settings(s, err));
    DR_TRY(dr_queue_tier_erasures(q, &s->tier.erasures, err));
    DR_TRY(dr_erasure_open_sieve(q, &s->op, scope, &s->sieve, err));
    DR_TRY(dr_queue_tier_has_returns(q, s->op.id, &s->has_returns, err));
    DR_TRY(dr_archive_view_open_whole(q, &s->op, &s->rows, err));
    dr_rows_trust_probes(s->rows);
    const uint32_t count = dr_rows_table_count(s->rows);
    s->values = dr_tier_values_create(s->rows, s->op.started_at, s->arena);
    for (uint32_t i = 0; i < count; i++) {
        s->is_measured |= dr_tier_types_need_values(s->values[i].table);
    }
    const struct dr_tier_survey survey = {.go_on = tier_go_on, .arg = s->work};
    DR_TRY(s->is_measured ? dr_tier_measure(s->rows, &survey, s->values, err) : DR_OK);
    s->table = dr_arena_array(s->arena, count + 1, sizeof *s->table);
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(add_table(s, s->values[i].table, &s->values[i], err));
    }
    s->sorter = dr_tier_sorter_create(s->table, s->table_count, &s->mask_keys, &s->piles);
    return DR_OK;
}

/* ---- rounds ---- */

static enum dr_code read_own_files(const struct sync *s, struct dr_tier_files *files,
                                   struct dr_err *err)
{
    DR_TRY(dr_queue_tier_files_of(s->work->queue, s->op.id, files, err));
    for (size_t i = 0; i < files->count; i++) {
        DR_TRY(dr_queue_tier_parts(s->work->queue, s->tier.place, files, files->at[i], err));
    }
    return DR_OK;
}

static enum dr_code find_rounds(struct sync *s, struct dr_err *err)
{
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_TRY(read_own_files(s, &files, err));
    for (size_t i = 0; i < files.count; i++) {
        for (size_t k = 0; k < files.at[i]->part_count; k++) {
            if (files.at[i]->part[k].op_id == s->op.id) {
                DR_ARRAY_GROW_IN(s->arena, s->start, s->start_count, s->start_room);
                s->start[s->start_count++] = files.at[i]->part[k].round;
            }
        }
    }
    if (s->start_count > 0) {
        qsort(s->start, s->start_count, sizeof *s->start, dr_compare_int64);
    }
    return DR_OK;
}

static const struct dr_tier_pile *find_pile(const struct sync *s, const struct dr_tier_file *file)
{
    for (uint32_t i = 0; i < s->table_count; i++) {
        if (strcmp(s->table[i].folder, file->folder) == 0) {
            return dr_tier_piles_find(&s->piles, dr_tier_pile_key(i, file->period));
        }
    }
    return nullptr;
}

/* What the record has for a pile. */
enum recorded { RECORDED_NOTHING, RECORDED_OTHER, RECORDED_ENOUGH };

static bool is_damaged(const struct sync *s)
{
    const struct dr_rows_gaps gaps = dr_rows_gaps(s->rows);
    return gaps.damaged_frames + gaps.damaged_items > 0;
}

/* Drops the file's parts of this round that no pile equals, and returns whether there were any. A
 * part may be the only good copy of what a damaged archive has lost, so then all stay. */
static bool compare_file(const struct sync *s, struct dr_tier_file *file, int64_t upto,
                         enum recorded *recorded)
{
    bool has_dropped = false;
    for (size_t i = 0; i < file->part_count; i++) {
        struct dr_tier_part *part = &file->part[i];
        if (part->op_id != s->op.id || part->round < s->round || part->round >= upto) {
            continue;
        }
        const struct dr_tier_pile *pile = part->round == s->round ? find_pile(s, file) : nullptr;
        const bool is_equal =
            pile != nullptr && pile->digest == part->digest && pile->count == part->rows;
        part->is_dropped = !is_equal && !is_damaged(s);
        has_dropped |= part->is_dropped;
        if (pile != nullptr) {
            recorded[pile - s->piles.pile] = part->is_dropped ? RECORDED_OTHER : RECORDED_ENOUGH;
        }
    }
    return has_dropped;
}

/* A period that has reached the tier's age is only still there if a hold keeps it. */
static bool must_write(const struct sync *s, const struct dr_tier_pile *pile,
                       enum recorded recorded)
{
    const struct dr_tier_table *table = &s->table[dr_tier_pile_table(pile)];
    const int32_t period = dr_tier_pile_period(pile);
    if (recorded != RECORDED_NOTHING) {
        return recorded == RECORDED_OTHER;
    }
    DR_AUTO(free) char *key = tier_name_part(s->op.id, table->folder, period);
    return dr_set_has_text(&s->work->lost, key) ||
           !tier_is_aged(period, dr_json_get_text(table->layout, "keep"),
                         dr_queue_now(s->work->queue));
}

/* The views must know what the files hold before those appear. No type changes here. */
static enum dr_code save_measures(struct sync *s, struct dr_err *err)
{
    for (uint32_t i = 0; i < s->table_count; i++) {
        const struct dr_tier_table *t = &s->table[i];
        json_t *layout = json_object_get(s->work->layouts, t->folder);
        DR_AUTO(json) json_t *before = json_deep_copy(layout);
        DR_AUTO(free) int *index = dr_calloc(t->archived->shape.column_count + 1, sizeof *index);
        dr_tier_layout_fit(layout, t->archived->engine, &t->archived->shape, &s->values[i],
                           s->settings, planned_at(s), index);
        DR_TRY(json_equal(before, layout) ? DR_OK
                                          : tier_save_layout(s->work, t->folder, layout, err));
    }
    return DR_OK;
}

/* Makes the recorded parts from this round up to `upto` equal to the piles. */
static enum dr_code end_round(struct sync *s, int64_t upto, struct dr_err *err)
{
    DR_AUTO(tier_files) struct dr_tier_files files = {};
    DR_AUTO(change) struct tier_change change = {.piles = &s->piles, .packs = &s->packs};
    DR_AUTO(free) enum recorded *recorded = dr_calloc(s->piles.count + 1, sizeof *recorded);
    const struct dr_tier_part part = {.op_id = s->op.id,
                                      .round = s->round,
                                      .taken_at = s->op.started_at,
                                      .written_at = dr_queue_now(s->work->queue)};
    if (s->packer != nullptr) {
        DR_TRY(dr_tier_packer_flush(s->packer, &s->raw_values, err));
    }
    DR_TRY(s->is_measured ? DR_OK : save_measures(s, err));
    if (s->start_count > 0) {
        DR_TRY(read_own_files(s, &files, err));
    }
    for (size_t i = 0; i < files.count; i++) {
        if (compare_file(s, files.at[i], upto, recorded)) {
            (void)tier_change_replace(&change, s->work, &files.at[i], 1);
        }
    }
    for (size_t i = 0; i < s->piles.count; i++) {
        const struct dr_tier_pile *pile = &s->piles.pile[i];
        if (must_write(s, pile, recorded[i])) {
            tier_change_add_pile(&change, &s->table[dr_tier_pile_table(pile)], pile, part);
        }
    }
    DR_TRY(tier_change_apply(&change, s->work, err));
    s->raw_values += change.raw_values;
    dr_tier_piles_clear(&s->piles);
    dr_tier_piles_clear(&s->packs);
    s->round = upto;
    return DR_OK;
}

/* Ends the round before a frame, if a recorded one has begun or it is full. */
static enum dr_code cut_round(struct sync *s, struct dr_archived_position at, struct dr_err *err)
{
    const int64_t here = (int64_t)((uint64_t)at.step_id << 32 | at.frame);
    int64_t start = s->round;
    while (s->next_start < s->start_count && s->start[s->next_start] <= here) {
        start = s->start[s->next_start++];
    }
    if (start <= s->round && s->piles.bytes >= dr_fault_limit("tier.round_bytes", round_bytes)) {
        start = here;
    }
    return start > s->round ? end_round(s, start, err) : DR_OK;
}

/* ---- rows ---- */

static enum dr_code begin_frame(struct sync *s, struct dr_archived_position at, struct dr_err *err)
{
    bool is_settled = false;
    DR_TRY(tier_go_on(s->work, err));
    DR_TRY(dr_tier_sorter_end_frame(s->sorter, false, &is_settled, err));
    if (is_settled) {
        DR_TRY(cut_round(s, at, err));
    }
    s->returns.op_id = s->op.id;
    s->returns.segment = at.step_id;
    s->returns.frame = at.frame;
    return s->has_returns ? dr_queue_tier_read_returns(s->work->queue, &s->returns, err) : DR_OK;
}

static enum dr_code take_row(struct sync *s, const struct dr_archived_row *row, struct dr_err *err)
{
    const struct dr_archived_position at = row->position;
    if (s->returns.op_id == 0 || at.frame != s->returns.frame || at.step_id != s->returns.segment) {
        DR_TRY(begin_frame(s, at, err));
    }
    bool is_left_out = dr_tier_returns_have(&s->returns, at.item);
    if (!is_left_out && s->sieve.rejects != nullptr) {
        DR_TRY(s->sieve.rejects(s->sieve.arg, row, &is_left_out, err));
    }
    if (!s->is_measured && !is_left_out) {
        dr_tier_measure_row(s->values, row);
    }
    DR_TRY(dr_tier_sorter_add(s->sorter, row, is_left_out, err));
    if (s->packer != nullptr) {
        DR_TRY(dr_tier_packer_poll(s->packer, err));
    }
    return DR_OK;
}

static enum dr_code project(struct sync *s, struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    DR_TRY(find_rounds(s, err));
    if (s->start_count == 0) {
        s->packer = dr_tier_packer_create(s->table, &s->piles, &s->packs);
    }
    DR_TRY(dr_rows_next(s->rows, &row, err));
    while (row != nullptr) {
        DR_TRY(take_row(s, row, err));
        DR_TRY(dr_rows_next(s->rows, &row, err));
    }
    DR_TRY(dr_tier_sorter_end_frame(s->sorter, true, &(bool){false}, err));
    DR_TRY(end_round(s, INT64_MAX, err));
    if (is_damaged(s)) {
        return dr_fail(err, DR_CORRUPT,
                       "the archive of operation %" PRId64 " is damaged, so its files may lack "
                       "rows, or have too many; drover archive verify %" PRId64 " shows where",
                       s->op.id, s->op.id);
    }
    return DR_OK;
}

static enum dr_code note_raw_values(const struct sync *s, struct dr_err *err)
{
    static const char note[] = "some values do not fit their column's type in the cold tier; they "
                               "are rounded or NULL there, and "
                               "kept as text in the column " DR_TIER_RAW_COLUMN;
    return s->raw_values == 0 ? DR_OK
                              : dr_queue_note(s->work->queue, s->op.id, DR_NOTE_WARNING, note, err);
}

enum dr_code tier_sync_op(struct tier_work *w, int64_t op_id, struct dr_err *err)
{
    const size_t piles_bytes = dr_fault_limit("tier.piles_bytes", PILES_BYTES_MAX);
    DR_AUTO(sync)
    struct sync s = {.work = w,
                     .arena = dr_arena_create(ARENA_BYTES),
                     .piles.memory_bytes_max = piles_bytes,
                     .packs.memory_bytes_max = piles_bytes / PILES_TO_PACKS};
    DR_TRY(dr_queue_tier_op(w->queue, op_id, &s.tier, err));
    DR_TRY(tier_find_archive(w->queue, op_id, &s.op, err));
    if (s.op.id != 0 && s.op.started_at != 0 && !s.tier.is_imported) {
        DR_TRY(open_archive(&s, err));
        DR_TRY(project(&s, err));
        DR_TRY(note_raw_values(&s, err));
    }
    for (uint32_t i = 0; i < s.table_count; i++) {
        DR_TRY(tier_tidy_table(w, s.table[i].folder, err));
    }
    DR_TRY(tier_copy_record(w, err)); /* before the operation stops being stale */
    dr_fault_point("tier.projected");
    return dr_queue_tier_settle(w->queue, &s.tier, err);
}

/* Another may have done it while this one waited for the lock. */
static enum dr_code sync_if_stale(struct tier_work *w, void *op_id, struct dr_err *err)
{
    DR_AUTO(tier_op) struct dr_tier_op now = {};
    DR_TRY(dr_queue_tier_op(w->queue, *(int64_t *)op_id, &now, err));
    return now.changes > 0 ? tier_sync_op(w, now.id, err) : DR_OK;
}

enum dr_code dr_tier_sync(struct dr_queue *q, int64_t op_id, const struct dr_tier_caller *caller,
                          struct dr_err *err)
{
    DR_AUTO(tier_op) struct dr_tier_op own = {};
    DR_AUTO(tier_op) struct dr_tier_op source = {};
    struct tier_work w = {.queue = q, .caller = *caller};
    DR_TRY(dr_queue_tier_op(q, op_id, &own, err));
    if (own.id != 0) {
        DR_TRY(dr_queue_tier_op(q, own.source_op, &source, err));
    }
    return source.changes > 0 ? tier_work_in(&w, source.place, sync_if_stale, &source.id, err)
                              : DR_OK;
}
