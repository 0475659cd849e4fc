/* SPDX-License-Identifier: Apache-2.0 */
/* The places of cold tiers, with their locks, tables and files. Reads run on the caller's thread,
 * writes in the committer, which may run a job twice.
 *
 *   writing --commit--> live --commit--> removing --removed--> (no row)
 *      `--removed--> abandoned --removed, a day later--> (no row)
 *
 * A write whose reply was lost can still land, so an abandoned name is removed again for a day. */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/json_build.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/tier.h"

constexpr int64_t LOCK_MS = 60000;
constexpr size_t ARENA_BYTES = 64 * 1024;

#define FILE_COLUMNS "name, folder, period, columns_json, row_count, bytes, checksum"
#define FILE_ORDER " ORDER BY folder, period, changed_at, name"

/* ---- reading ---- */

static bool may_be_alive(const char *holder)
{
    char host[DR_NAME_BYTES / 2];
    char *rest = nullptr;
    const char *space = strchr(holder, ' ');
    if (space == nullptr) {
        return false;
    }
    dr_q_host_name(host);
    const pid_t pid = (pid_t)strtol(space + 1, &rest, 10);
    return *rest != ' ' || strcmp(rest + 1, host) != 0 || kill(pid, 0) == 0 || errno != ESRCH;
}

static void take_place(struct queue_statement *st, void *list)
{
    const bool is_locked = may_be_alive(dr_q_text(st, 3));
    dr_json_push(list, json_pack("{s:s, s:o, s:I, s:b}", "place", dr_q_text(st, 0), "error",
                                 json_string_nocheck(dr_q_text(st, 1)), "unsettled",
                                 (json_int_t)dr_q_number(st, 2), "locked", is_locked));
}

enum dr_code dr_queue_tier_places(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    static const char sql[] = "SELECT place, last_error, (SELECT count(*) FROM tier_files f WHERE"
                              " f.place=p.place AND state<>'live'),"
                              " CASE WHEN held_until>? THEN holder ELSE '' END FROM tier_places p"
                              " WHERE place<>'" DR_LOCK_OF_REWRITES "' ORDER BY place";
    *out = json_array();
    return dr_q_each(&q->r, take_place, out, err, sql, "i", dr_queue_now(q));
}

static void take_layout(struct queue_statement *st, void *object)
{
    const char *layout = dr_q_text(st, 1);
    dr_json_put(object, dr_q_text(st, 0), dr_json_parse_stored(layout, strlen(layout)));
}

enum dr_code dr_queue_tier_layouts(struct dr_queue *q, const char *place, json_t **out,
                                   struct dr_err *err)
{
    static const char sql[] =
        "SELECT folder, layout FROM tier_tables WHERE place=? ORDER BY folder";
    *out = json_object();
    DR_TRY(dr_q_each(&q->r, take_layout, out, err, sql, "s", place));
    return *out != nullptr ? DR_OK : dr_fail(err, DR_CORRUPT, "the record of %s is damaged", place);
}

void dr_tier_files_fini(struct dr_tier_files *files)
{
    dr_arena_destroy(files->arena);
    *files = (struct dr_tier_files){};
}

struct dr_tier_file *dr_tier_files_add(struct dr_tier_files *files, const struct dr_tier_file *like)
{
    const struct dr_tier_file *last = files->count > 0 ? files->at[files->count - 1] : nullptr;
    const bool is_like_last = last != nullptr && strcmp(last->columns, like->columns) == 0;
    files->arena = files->arena != nullptr ? files->arena : dr_arena_create(ARENA_BYTES);
    struct dr_tier_file *file = dr_arena_memdup(files->arena, like, sizeof *like);
    file->name = dr_arena_strdup(files->arena, like->name);
    file->folder = dr_arena_strdup(files->arena, like->folder);
    file->columns = is_like_last ? last->columns : dr_arena_strdup(files->arena, like->columns);
    file->part = nullptr;
    file->part_count = 0;
    DR_ARRAY_GROW_IN(files->arena, files->at, files->count, files->room);
    files->at[files->count++] = file;
    return file;
}

static void take_file(struct queue_statement *st, void *files)
{
    (void)dr_tier_files_add(files,
                            &(struct dr_tier_file){.name = dr_q_text(st, 0),
                                                   .folder = dr_q_text(st, 1),
                                                   .period = (int32_t)dr_q_number(st, 2),
                                                   .columns = dr_q_text(st, 3),
                                                   .rows = (uint64_t)dr_q_number(st, 4),
                                                   .bytes = (uint64_t)dr_q_number(st, 5),
                                                   .checksum = (uint64_t)dr_q_number(st, 6)});
}

enum dr_code dr_queue_tier_files(struct dr_queue *q, const char *place, const char *folder,
                                 struct dr_tier_files *out, struct dr_err *err)
{
    static const char sql[] = "SELECT " FILE_COLUMNS " FROM tier_files WHERE place=?1 AND"
                              " state='live' AND folder=coalesce(?2, folder)" FILE_ORDER;
    return dr_q_each(&q->r, take_file, out, err, sql, "ss", place, folder);
}

enum dr_code dr_queue_tier_files_of(struct dr_queue *q, int64_t op_id, struct dr_tier_files *out,
                                    struct dr_err *err)
{
    static const char sql[] = "SELECT " FILE_COLUMNS " FROM tier_files WHERE (place, name) IN"
                              " (SELECT place, name FROM tier_parts WHERE op_id=?)" FILE_ORDER;
    return dr_q_each(&q->r, take_file, out, err, sql, "i", op_id);
}

struct part_list {
    struct dr_arena *arena;
    struct dr_tier_file *file;
    size_t room;
};

static void take_part(struct queue_statement *st, void *arg)
{
    struct part_list *list = arg;
    struct dr_tier_file *file = list->file;
    DR_ARRAY_GROW_IN(list->arena, file->part, file->part_count, list->room);
    file->part[file->part_count++] = (struct dr_tier_part){.op_id = dr_q_number(st, 0),
                                                           .round = dr_q_number(st, 1),
                                                           .rows = (uint64_t)dr_q_number(st, 2),
                                                           .groups = (uint64_t)dr_q_number(st, 3),
                                                           .digest = (uint64_t)dr_q_number(st, 4),
                                                           .checksum = (uint64_t)dr_q_number(st, 5),
                                                           .taken_at = dr_q_number(st, 6),
                                                           .written_at = dr_q_number(st, 7)};
}

enum dr_code dr_queue_tier_parts(struct dr_queue *q, const char *place, struct dr_tier_files *files,
                                 struct dr_tier_file *file, struct dr_err *err)
{
    static const char sql[] =
        "SELECT op_id, round, row_count, group_count, digest, checksum, taken_at, written_at"
        " FROM tier_parts WHERE place=? AND name=? ORDER BY number";
    if (file->part != nullptr) {
        return DR_OK;
    }
    return dr_q_each(&q->r, take_part, &(struct part_list){files->arena, file, 0}, err, sql, "ss",
                     place, file->name);
}

static void take_name(struct queue_statement *st, void *list)
{
    dr_json_push(list, json_string_nocheck(dr_q_text(st, 0)));
}

enum dr_code dr_queue_tier_newest(struct dr_queue *q, const char *place, json_t **out,
                                  struct dr_err *err)
{
    static const char sql[] = "SELECT name FROM tier_files WHERE place=? AND state='live'"
                              " ORDER BY changed_at DESC, period DESC LIMIT 8";
    *out = json_array();
    return dr_q_each(&q->r, take_name, out, err, sql, "s", place);
}

enum dr_code dr_queue_tier_leftovers(struct dr_queue *q, const char *place, json_t **out,
                                     struct dr_err *err)
{
    static const char sql[] = "SELECT name FROM tier_files WHERE place=? AND state<>'live'";
    *out = json_array();
    return dr_q_each(&q->r, take_name, out, err, sql, "s", place);
}

/* ---- the lock ---- */

struct place_work {
    const struct dr_tier_lock *lock;
    bool is_new_holder;
    const char *text, *folder;
    const struct dr_tier_swap *swap;
};

static enum dr_code fail_busy(const struct dr_tier_lock *lock, struct dr_err *err)
{
    return dr_fail(err, DR_BUSY, "another operation is writing to %s", lock->place);
}

/* Every write begins with this, so one who has lost the lock changes nothing. */
static enum dr_code extend_lock(struct dr_queue *q, const struct dr_tier_lock *lock,
                                struct dr_err *err)
{
    static const char sql[] = "UPDATE tier_places SET held_until=? WHERE place=? AND holder=?";
    uint64_t changed = 0;
    DR_TRY(dr_q_change(&q->w, &changed, err, sql, "iss", dr_queue_now(q) + LOCK_MS, lock->place,
                       lock->holder));
    return changed > 0 ? DR_OK : fail_busy(lock, err);
}

static void take_holder(struct queue_statement *st, void *holder)
{
    dr_copy_text(holder, 2 * (size_t)DR_NAME_BYTES, dr_q_text(st, 0));
}

enum dr_code dr_queue_is_rewriting(struct dr_queue *q, bool *is_out, struct dr_err *err)
{
    static const char sql[] = "SELECT holder FROM tier_places WHERE place='" DR_LOCK_OF_REWRITES
                              "' AND held_until>?1 AND held_until<?2";
    const dr_wall_ms now = dr_queue_now(q);
    char holder[2 * DR_NAME_BYTES] = "";
    DR_TRY(dr_q_each(&q->r, take_holder, holder, err, sql, "ii", now, now + INT64_C(2) * LOCK_MS));
    *is_out = may_be_alive(holder);
    return DR_OK;
}

/* An end too far ahead was written before the clock was set back. */
static enum dr_code run_lock(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char other[] = "SELECT holder FROM tier_places WHERE place=? AND holder<>? AND"
                                " held_until>? AND held_until<?";
    static const char take[] = "INSERT INTO tier_places(place, holder) VALUES(?,?)"
                               " ON CONFLICT(place) DO UPDATE SET holder=excluded.holder";
    const struct place_work *w = job->arg;
    const dr_wall_ms now = dr_queue_now(q);
    char holder[2 * DR_NAME_BYTES] = "";
    job->is_quiet = true;
    if (w->is_new_holder) {
        DR_TRY(dr_q_each(&q->w, take_holder, holder, err, other, "ssii", w->lock->place,
                         w->lock->holder, now, now + INT64_C(2) * LOCK_MS));
        if (may_be_alive(holder)) {
            return fail_busy(w->lock, err);
        }
        DR_TRY(dr_q_run(&q->w, err, take, "ss", w->lock->place, w->lock->holder));
    }
    return extend_lock(q, w->lock, err);
}

enum dr_code dr_queue_tier_lock(struct dr_queue *q, struct dr_tier_lock *lock, struct dr_err *err)
{
    char host[DR_NAME_BYTES / 2];
    struct place_work w = {.lock = lock, .is_new_holder = lock->holder[0] == '\0'};
    if (w.is_new_holder) {
        dr_q_host_name(host);
        (void)snprintf(lock->holder, sizeof lock->holder, "%016" PRIx64 " %ld %s", dr_random(),
                       (long)getpid(), host);
    }
    const enum dr_code rc = dr_q_commit(q, run_lock, &w, err);
    if (rc != DR_OK && w.is_new_holder) {
        lock->holder[0] = '\0';
    }
    return rc;
}

static enum dr_code run_unlock(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE tier_places SET holder='', held_until=0,"
                              " last_error=coalesce(?, last_error) WHERE place=? AND holder=?";
    const struct place_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "sss", w->text, w->lock->place, w->lock->holder);
}

void dr_queue_tier_unlock(struct dr_queue *q, const struct dr_tier_lock *lock, const char *error)
{
    struct place_work w = {.lock = lock, .text = error};
    DR_UNUSED const enum dr_code ignored = dr_q_commit(q, run_unlock, &w, &(struct dr_err){});
}

/* ---- writing ---- */

static enum dr_code run_save_layout(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO tier_tables(place, folder, layout) VALUES(?,?,?)"
                              " ON CONFLICT(place, folder) DO UPDATE SET layout=excluded.layout";
    const struct place_work *w = job->arg;
    DR_TRY(extend_lock(q, w->lock, err));
    return dr_q_run(&q->w, err, sql, "sss", w->lock->place, w->folder, w->text);
}

enum dr_code dr_queue_tier_save_layout(struct dr_queue *q, const struct dr_tier_lock *lock,
                                       const char *folder, const json_t *layout, struct dr_err *err)
{
    DR_AUTO(free) char *text = dr_json_text(layout);
    struct place_work w = {.lock = lock, .text = text, .folder = folder};
    return text == nullptr ? dr_fail_text(err) : dr_q_commit(q, run_save_layout, &w, err);
}

static enum dr_code run_begin_swap(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO tier_files(place, name, state, changed_at, folder, period)"
        " VALUES(?,?,'writing',?,?,?) ON CONFLICT(place, name) DO NOTHING";
    const struct place_work *w = job->arg;
    DR_TRY(extend_lock(q, w->lock, err));
    for (size_t i = 0; i < w->swap->added_count; i++) {
        const struct dr_tier_file *f = w->swap->added[i];
        DR_TRY(dr_q_run(&q->w, err, sql, "ssisi", w->lock->place, f->name, dr_queue_now(q),
                        f->folder, (int64_t)f->period));
    }
    return DR_OK;
}

enum dr_code dr_queue_tier_begin_swap(struct dr_queue *q, const struct dr_tier_lock *lock,
                                      const struct dr_tier_swap *swap, struct dr_err *err)
{
    return dr_q_commit(q, run_begin_swap, &(struct place_work){.lock = lock, .swap = swap}, err);
}

static enum dr_code add_file(struct dr_queue *q, const char *place, const struct dr_tier_file *f,
                             struct dr_err *err)
{
    static const char file[] =
        "UPDATE tier_files SET state='live', changed_at=?, columns_json=?, row_count=?, bytes=?,"
        " checksum=? WHERE place=? AND name=?";
    static const char part[] =
        "INSERT INTO tier_parts(place, name, number, op_id, round, row_count, group_count, digest,"
        " checksum, taken_at, written_at) VALUES(?,?,?,?,?,?,?,?,?,?,?)"
        " ON CONFLICT(place, name, number) DO NOTHING";
    DR_TRY(dr_q_run(&q->w, err, file, "isiiiss", dr_queue_now(q), f->columns, (int64_t)f->rows,
                    (int64_t)f->bytes, (int64_t)f->checksum, place, f->name));
    for (size_t i = 0; i < f->part_count; i++) {
        const struct dr_tier_part *p = &f->part[i];
        DR_TRY(dr_q_run(&q->w, err, part, "ssiiiiiiiii", place, f->name, (int64_t)i, p->op_id,
                        p->round, (int64_t)p->rows, (int64_t)p->groups, (int64_t)p->digest,
                        (int64_t)p->checksum, p->taken_at, p->written_at));
    }
    return DR_OK;
}

static enum dr_code remove_file(struct dr_queue *q, const char *place, const struct dr_tier_file *f,
                                bool is_loss, struct dr_err *err)
{
    static const char file[] = "UPDATE tier_files SET state='removing' WHERE place=? AND name=?";
    static const char parts[] = "DELETE FROM tier_parts WHERE place=? AND name=?";
    static const char stale[] = "UPDATE tier_operations SET changes=changes+1 WHERE op_id=?";
    DR_TRY(dr_q_run(&q->w, err, file, "ss", place, f->name));
    DR_TRY(dr_q_run(&q->w, err, parts, "ss", place, f->name));
    for (size_t i = 0; i < f->part_count; i++) {
        if (is_loss) {
            DR_TRY(dr_q_run(&q->w, err, stale, "i", f->part[i].op_id));
        } else if (f->part[i].is_dropped) {
            DR_TRY(dr_q_fit_tier_archive(q, f->part[i].op_id, err));
        }
    }
    return DR_OK;
}

static enum dr_code run_commit_swap(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct place_work *w = job->arg;
    const struct dr_tier_swap *swap = w->swap;
    DR_TRY(extend_lock(q, w->lock, err));
    for (size_t i = 0; i < swap->added_count; i++) {
        DR_TRY(add_file(q, w->lock->place, swap->added[i], err));
    }
    for (size_t i = 0; i < swap->removed_count; i++) {
        DR_TRY(remove_file(q, w->lock->place, swap->removed[i], swap->is_loss, err));
    }
    return DR_OK;
}

enum dr_code dr_queue_tier_commit_swap(struct dr_queue *q, const struct dr_tier_lock *lock,
                                       const struct dr_tier_swap *swap, struct dr_err *err)
{
    return dr_q_commit(q, run_commit_swap, &(struct place_work){.lock = lock, .swap = swap}, err);
}

static enum dr_code run_add_files(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    DR_TRY(run_begin_swap(q, job, err));
    return run_commit_swap(q, job, err);
}

enum dr_code dr_queue_tier_add_files(struct dr_queue *q, const struct dr_tier_lock *lock,
                                     const struct dr_tier_files *files, struct dr_err *err)
{
    const struct dr_tier_swap swap = {.added = files->at, .added_count = files->count};
    return dr_q_commit(q, run_add_files, &(struct place_work){.lock = lock, .swap = &swap}, err);
}

static enum dr_code run_forget(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char forget[] = "DELETE FROM tier_files WHERE place=? AND state<>'live' AND"
                                 " (state='removing' OR (state='abandoned' AND changed_at<?))";
    static const char abandon[] = "UPDATE tier_files SET state='abandoned', changed_at=? WHERE"
                                  " place=? AND state<>'live' AND state='writing'";
    const struct place_work *w = job->arg;
    const dr_wall_ms now = dr_queue_now(q);
    DR_TRY(extend_lock(q, w->lock, err));
    DR_TRY(dr_q_run(&q->w, err, forget, "si", w->lock->place, now - DR_DAY_MS));
    return dr_q_run(&q->w, err, abandon, "is", now, w->lock->place);
}

enum dr_code dr_queue_tier_forget_leftovers(struct dr_queue *q, const struct dr_tier_lock *lock,
                                            struct dr_err *err)
{
    return dr_q_commit(q, run_forget, &(struct place_work){.lock = lock}, err);
}
