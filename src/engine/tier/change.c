/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces files by others, so that a crash at any point leaves only files that the record knows.
 */
#include "base/array.h"
#include "base/fault.h"
#include "engine/tier/tier_private.h"

constexpr int MIB = 1024 * 1024;
constexpr size_t LONG_ROW_BYTES = MIB;
constexpr size_t SMALL_PILE_BYTES = MIB;
constexpr int LARGE_FILE_WRITERS = 2;

void dr_auto_change(struct tier_change *c)
{
    dr_tier_files_fini(&c->added);
    dr_free(c->source);
    dr_free(c->removed);
}

static struct dr_tier_file *add_file(struct tier_change *c, struct dr_tier_file like,
                                     const json_t *layout, struct tier_source source)
{
    DR_AUTO(free) char *name = dr_tier_name_file(like.folder, layout, like.period);
    like.name = name;
    DR_ARRAY_GROW(c->source, c->added.count, c->source_room);
    c->source[c->added.count] = source;
    return dr_tier_files_add(&c->added, &like);
}

void tier_change_add_pile(struct tier_change *c, const struct dr_tier_table *table,
                          const struct dr_tier_pile *pile, struct dr_tier_part part)
{
    DR_AUTO(free) char *columns = dr_json_text(json_object_get(table->layout, "columns"));
    const struct dr_tier_file like = {.folder = table->folder,
                                      .period = dr_tier_pile_period(pile),
                                      .columns = columns,
                                      .rows = pile->count};
    struct dr_tier_file *file =
        add_file(c, like, table->layout, (struct tier_source){.table = table, .pile = pile});
    part.rows = pile->count;
    part.digest = pile->digest;
    file->part = dr_arena_memdup(c->added.arena, &part, sizeof part);
    file->part_count = 1;
}

struct dr_tier_file *tier_change_replace(struct tier_change *c, const struct tier_work *w,
                                         struct dr_tier_file *const *file, size_t count)
{
    const struct tier_source source = {.removed_from = c->removed_count, .removed_count = count};
    struct dr_tier_file *joined = nullptr;
    size_t room = 0;
    for (size_t i = 0; i < count; i++) {
        DR_ARRAY_GROW(c->removed, c->removed_count, c->removed_room);
        c->removed[c->removed_count++] = file[i];
        for (size_t k = 0; k < file[i]->part_count; k++) {
            if (file[i]->part[k].is_dropped) {
                continue;
            }
            if (joined == nullptr) {
                joined =
                    add_file(c, *file[i], json_object_get(w->layouts, file[i]->folder), source);
                joined->rows = 0;
            }
            DR_ARRAY_GROW_IN(c->added.arena, joined->part, joined->part_count, room);
            joined->part[joined->part_count++] = file[i]->part[k];
            joined->rows += file[i]->part[k].rows;
        }
    }
    return joined;
}

enum dr_code tier_remove_leftovers(struct tier_work *w, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = nullptr;
    DR_TRY(dr_queue_tier_leftovers(w->queue, w->lock.place, &list, err));
    const size_t count = json_array_size(list);
    if (count == 0) {
        return DR_OK;
    }
    DR_AUTO(free) const char **names = dr_calloc(count, sizeof *names);
    for (size_t i = 0; i < count; i++) {
        names[i] = json_string_value(json_array_get(list, i));
    }
    /* If the lock was lost before the list was read, it has another holder's unfinished files. */
    DR_TRY(dr_queue_tier_lock(w->queue, &w->lock, err));
    DR_TRY(dr_tier_place_remove(w->io.place, names, count, err));
    dr_fault_point("tier.removed");
    return dr_queue_tier_forget_leftovers(w->queue, &w->lock, err);
}

struct writing {
    const struct tier_change *change;
    _Atomic uint64_t raw_values;
};

/* Runs on several threads at once. */
static enum dr_code write_file(void *arg, const struct dr_tier_io *io, size_t n, struct dr_err *err)
{
    struct writing *writing = arg;
    const struct tier_change *c = writing->change;
    const struct tier_source *s = &c->source[n];
    struct dr_tier_file *file = c->added.at[n];
    if (s->pile != nullptr) {
        uint64_t raw_values = 0;
        const struct dr_tier_rows rows = {
            .table = s->table, .piles = c->piles, .packs = c->packs, .pile = s->pile};
        DR_TRY(dr_tier_write_pile(io, &rows, file, &raw_values, err));
        writing->raw_values += raw_values;
        return dr_fault_pass("tier.written", err);
    }
    const enum dr_code rc =
        dr_tier_copy_parts(io, c->removed + s->removed_from, s->removed_count, file, err);
    if (rc == DR_CORRUPT || rc == DR_NOT_FOUND) {
        const struct dr_err why = *err;
        return dr_fail_from(err, DR_CONFLICT, &why, "%s; run drover tier --repair", why.msg);
    }
    return rc == DR_OK ? dr_fault_pass("tier.written", err) : rc;
}

/* Memory sets the limit. Small files take little, and mostly wait for the disk or the bucket. */
static size_t count_writers(const struct tier_change *c)
{
    if (c->piles != nullptr && c->piles->longest_record_bytes > LONG_ROW_BYTES) {
        return 1;
    }
    for (size_t i = 0; i < c->added.count; i++) {
        const struct dr_tier_pile *pile = c->source[i].pile;
        if (pile == nullptr || pile->bytes > SMALL_PILE_BYTES) {
            return LARGE_FILE_WRITERS;
        }
    }
    return DR_TIER_WRITERS_MAX;
}

static enum dr_code write_files(struct tier_change *c, const struct tier_work *w,
                                struct dr_err *err)
{
    struct writing writing = {.change = c};
    const struct dr_tier_writing files = {
        .count = c->added.count, .threads = count_writers(c), .write = write_file, .arg = &writing};
    DR_TRY(dr_tier_write_files(&w->io, &files, err));
    c->raw_values += writing.raw_values;
    return DR_OK;
}

enum dr_code tier_change_apply(struct tier_change *c, struct tier_work *w, struct dr_err *err)
{
    const struct dr_tier_swap swap = {c->added.at, c->removed, c->added.count, c->removed_count,
                                      c->is_loss};
    if (swap.added_count + swap.removed_count == 0) {
        return DR_OK;
    }
    DR_TRY(swap.added_count > 0 && !w->is_claimed ? tier_claim(w, err) : DR_OK);
    w->has_changes = true;
    DR_TRY(dr_queue_tier_begin_swap(w->queue, &w->lock, &swap, err));
    dr_fault_point("tier.begun");
    DR_TRY(write_files(c, w, err));
    DR_TRY(dr_queue_tier_commit_swap(w->queue, &w->lock, &swap, err));
    dr_fault_point("tier.committed");
    return swap.removed_count > 0 ? tier_remove_leftovers(w, err) : DR_OK;
}
