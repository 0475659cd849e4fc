/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the files of a table with the record, and repairs them.
 *
 * Others may replace files meanwhile. So the record is read before and after the listing, and a
 * difference counts only if it holds for both. */
#include <inttypes.h>
#include <string.h>

#include "engine/operation/stored.h"
#include "engine/tier/report.h"
#include "engine/tier/tier_private.h"

enum { IS_LIVE = 1, IS_LEFTOVER = 2 };

struct comparison {
    struct dr_set before, after; /* the record's names, with those flags */
    struct dr_set listed;        /* with their sizes */
};

static void dr_auto_comparison(struct comparison *c)
{
    dr_set_fini(&c->before);
    dr_set_fini(&c->after);
    dr_set_fini(&c->listed);
}

static uint64_t flags_of(const struct dr_set *record, const char *name)
{
    return dr_set_get(record, name, strlen(name));
}

static enum dr_code read_record(struct tier_check *check, const char *folder, struct dr_set *out,
                                struct dr_err *err)
{
    const char *place = dr_tier_place_name(check->io->place);
    DR_AUTO(json) json_t *leftovers = nullptr;
    dr_tier_files_fini(&check->files);
    DR_TRY(dr_queue_tier_leftovers(check->queue, place, &leftovers, err));
    DR_TRY(dr_queue_tier_files(check->queue, place, folder, &check->files, err));
    DR_JSON_EACH (name, leftovers) {
        *dr_set_put(out, json_string_value(name), json_string_length(name)) = IS_LEFTOVER;
    }
    for (size_t i = 0; i < check->files.count; i++) {
        const char *name = check->files.at[i]->name;
        *dr_set_put(out, name, strlen(name)) = IS_LIVE;
    }
    return DR_OK;
}

static enum dr_code note_listed(void *listed, const char *name, uint64_t bytes, struct dr_err *err)
{
    *dr_set_put(listed, name, strlen(name)) = bytes;
    return DR_OK;
}

static enum dr_code check_file(struct tier_check *check, const struct comparison *c,
                               struct dr_tier_file *file, struct dr_err *err)
{
    struct dr_err why = {};
    if (!dr_set_has_text(&c->listed, file->name)) {
        return check->tell(check, TIER_MISSING, file->name, file, err);
    }
    if (dr_set_get(&c->listed, file->name, strlen(file->name)) != file->bytes) {
        return check->tell(check, TIER_CHANGED, file->name, file, err);
    }
    if (!check->reads_files) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_parts(check->queue, dr_tier_place_name(check->io->place), &check->files,
                               file, err));
    const enum dr_code rc =
        file->part_count == 0 ? DR_NOT_FOUND : dr_tier_verify_file(check->io, file, &why);
    if (rc == DR_CORRUPT) {
        return check->tell(check, TIER_CHANGED, file->name, file, err);
    }
    return rc == DR_OK || rc == DR_NOT_FOUND ? DR_OK : dr_fail_as(err, rc, &why);
}

enum dr_code tier_check_table(struct tier_check *check, const char *folder, struct dr_err *err)
{
    DR_AUTO(comparison) struct comparison c = {};
    DR_TRY(read_record(check, folder, &c.before, err));
    DR_TRY(dr_tier_place_list(check->io->place, folder, note_listed, &c.listed, err));
    DR_TRY(read_record(check, folder, &c.after, err));
    for (size_t i = 0; i < check->files.count; i++) {
        if (flags_of(&c.before, check->files.at[i]->name) == IS_LIVE) {
            DR_TRY(check_file(check, &c, check->files.at[i], err));
        }
    }
    for (size_t i = 0; i < c.listed.count; i++) {
        const char *name = dr_set_key(&c.listed, i, nullptr);
        const uint64_t before = flags_of(&c.before, name);
        if (before != IS_LIVE && before == flags_of(&c.after, name)) {
            DR_TRY(
                check->tell(check, before == 0 ? TIER_UNKNOWN : TIER_LEFTOVER, name, nullptr, err));
        }
    }
    return DR_OK;
}

/* ---- repairing ---- */

struct repair {
    struct tier_work *work;
    const char *by;
    uint64_t lost_rows;
};

static bool has_whole_archive(struct tier_work *w, int64_t op_id)
{
    struct dr_err ignored = {};
    struct dr_op op;
    struct dr_rows *rows = nullptr;
    const struct dr_archived_row *row = nullptr;
    if (tier_find_archive(w->queue, op_id, &op, &ignored) != DR_OK || op.id == 0 ||
        dr_archive_view_open_whole(w->queue, &op, &rows, &ignored) != DR_OK) {
        return false;
    }
    enum dr_code rc = DR_OK;
    do {
        rc = dr_rows_next(rows, &row, &ignored);
    } while (rc == DR_OK && row != nullptr && tier_go_on(w, &ignored) == DR_OK);
    const struct dr_rows_gaps gaps = dr_rows_gaps(rows);
    dr_rows_close(rows);
    return rc == DR_OK && row == nullptr && gaps.damaged_frames + gaps.damaged_items == 0;
}

/* A changed file stays unless all of it can be written again: most of it may still be readable. */
static enum dr_code give_up_file(struct tier_check *check, enum tier_fault fault, const char *name,
                                 struct dr_tier_file *file, struct dr_err *err)
{
    struct repair *r = check->arg;
    struct tier_work *w = r->work;
    DR_AUTO(change) struct tier_change change = {.is_loss = true};
    uint64_t lost_rows = 0;
    if (file == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_parts(w->queue, w->lock.place, &check->files, file, err));
    for (size_t i = 0; i < file->part_count; i++) {
        struct dr_tier_part *part = &file->part[i];
        struct dr_op op;
        if (fault == TIER_CHANGED && !has_whole_archive(w, part->op_id)) {
            return DR_OK;
        }
        DR_TRY(tier_find_archive(w->queue, part->op_id, &op, err));
        lost_rows += op.id == 0 ? part->rows : 0;
        part->is_dropped = true;
        DR_AUTO(free) char *key = tier_name_part(part->op_id, file->folder, file->period);
        (void)dr_set_add_text(&w->lost, key);
    }
    DR_AUTO(free)
    char *line = dr_asprintf("gave up a file of the cold tier, of which %" PRIu64
                             " rows have no archive: %s/%s",
                             lost_rows, w->lock.place, name);
    DR_TRY(dr_queue_audit(w->queue, 0, r->by, line, err));
    r->lost_rows += lost_rows;
    (void)tier_change_replace(&change, w, &file, 1);
    return tier_change_apply(&change, w, err);
}

static enum dr_code sync_op(void *work, const struct dr_tier_op *tier, const struct dr_op *op,
                            struct dr_err *err)
{
    return tier_sync_op(work, tier->id, err);
}

static enum dr_code repair_place(struct tier_work *w, void *repair, struct dr_err *err)
{
    DR_JSON_MEMBERS (folder, layout, w->layouts) {
        struct tier_check check = {w->queue, &w->io, .reads_files = true, .tell = give_up_file,
                                   .arg = repair};
        const enum dr_code rc = tier_check_table(&check, folder, err);
        dr_tier_files_fini(&check.files);
        DR_TRY(rc);
    }
    return tier_each_op(w->queue, w->lock.place, sync_op, w, err);
}

enum dr_code dr_tier_repair(struct dr_queue *q, const char *place, const char *by,
                            uint64_t *lost_rows, struct dr_err *err)
{
    struct tier_work w = {.queue = q, .is_repair = true};
    struct repair r = {.work = &w, .by = by};
    const enum dr_code rc = tier_work_in(&w, place, repair_place, &r, err);
    *lost_rows += r.lost_rows;
    dr_set_fini(&w.lost);
    return rc;
}
