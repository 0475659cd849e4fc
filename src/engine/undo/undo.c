/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the list of items that a rollback did not put back. Worker threads call it, and a lock on
 * the file keeps them apart. */
#include "engine/undo/undo.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/operation/show.h"
#include "engine/queue/documents.h"
#include "engine/undo/conflicts.h"
#include "engine/undo/later.h"

void dr_undo_init(struct dr_undo *u, const char *data_dir, const struct dr_lease *l)
{
    *u =
        (struct dr_undo){.round = l->undo_round,
                         .restore = {.is_repeat = l->undo_round > 0},
                         .is_repeat_possible = l->needs_probe || l->tries > 0 || l->crash_count > 0,
                         .data_dir = data_dir,
                         .op_id = l->op_id,
                         .step_id = l->step_id,
                         .key = l->key};
}

void dr_undo_fini(struct dr_undo *u)
{
    dr_str_fini(&u->lines);
    dr_str_fini(&u->personal);
    dr_cipher_key_wipe(&u->key);
    dr_later_destroy(u->later);
    u->later = nullptr;
    json_decref(u->restore.mentions);
    json_decref(u->restore.lost);
    json_decref(u->lost);
    u->restore.mentions = u->restore.lost = u->lost = nullptr;
    dr_choice_fini(&u->orphans[DR_DISPOSITION_CONFLICT]);
    dr_choice_fini(&u->orphans[DR_DISPOSITION_MISFIT]);
}

static const struct dr_reject orphaned[] = {
    [DR_DISPOSITION_CONFLICT] = {DR_REJECT_PARENT_CONFLICT,
                                 .reason =
                                     "it belongs to an item that is in conflict with a newer one"},
    [DR_DISPOSITION_MISFIT] = {
        DR_REJECT_PARENT_MISFIT,
        .reason = "it belongs to an item that does not fit, and comes back with it"}};

const struct dr_reject *dr_undo_withheld(const struct dr_undo *u, uint64_t frame, uint64_t item)
{
    const struct dr_reject *reject = dr_later_reject(u, frame, item);
    for (int disposition = DR_DISPOSITION_CONFLICT;
         reject == nullptr && disposition <= DR_DISPOSITION_MISFIT; disposition++) {
        const struct dr_chosen_frame *f =
            dr_choice_frame(&u->orphans[disposition], u->step_id, frame);
        reject = dr_choice_has_item(f, item) ? &orphaned[disposition] : nullptr;
    }
    return reject;
}

bool dr_undo_withholds(const struct dr_undo *u, uint64_t frame)
{
    return dr_later_has_frame(u, frame) ||
           dr_choice_frame(&u->orphans[DR_DISPOSITION_CONFLICT], u->step_id, frame) != nullptr ||
           dr_choice_frame(&u->orphans[DR_DISPOSITION_MISFIT], u->step_id, frame) != nullptr;
}

/* The causes of orphans are also those of other rejects. */
bool dr_undo_is_withheld(const struct dr_reject *reject)
{
    return reject->cause == DR_REJECT_LATER || reject->cause == DR_REJECT_LATER_UNKNOWN ||
           reject->reason == orphaned[DR_DISPOSITION_CONFLICT].reason ||
           reject->reason == orphaned[DR_DISPOSITION_MISFIT].reason;
}

void dr_undo_discard(struct dr_undo *u)
{
    dr_str_clear(&u->lines);
    u->has_failed = false;
}

static void add_line(struct dr_undo *u, uint64_t position, const char *table,
                     const struct dr_reject *reject, uint64_t items, json_t *more)
{
    json_t *key = json_loads(reject->key, JSON_ALLOW_NUL | JSON_DECODE_ANY, nullptr);
    DR_AUTO(json)
    json_t *line = json_pack(
        "{s:o, s:o, s:o, s:s, s:s, s:I, s:I, s:I, s:I}", "table", dr_show_text_json(table), "key",
        key, "reason", dr_show_text_json(reject->reason), "fate",
        dr_disposition_name(dr_reject_disposition(reject->cause)), "cause",
        dr_reject_cause_name(reject->cause), "items", (json_int_t)items, "round",
        (json_int_t)u->round, "step", (json_int_t)u->step_id, "batch", (json_int_t)position);
    if (reject->differs != nullptr) {
        dr_json_put(&line, "differs", json_loads(reject->differs, 0, nullptr));
    }
    if (reject->hold != nullptr) {
        dr_json_put(&line, "hold", json_string(reject->hold));
    }
    bool is_whole =
        line != nullptr && (more == nullptr || json_object_update_missing(line, more) == 0);
    DR_AUTO(free) char *text = is_whole ? dr_conflicts_line_text(&u->key, line) : nullptr;
    u->has_failed |= text == nullptr;
    dr_str_addf(&u->lines, "%s\n", text == nullptr ? "" : text);
}

void dr_undo_list(struct dr_undo *u, uint64_t position, const char *table,
                  const struct dr_reject *reject)
{
    add_line(u, position, table, reject, 1, nullptr);
}

void dr_undo_list_with(struct dr_undo *u, uint64_t position, const char *table,
                       const struct dr_reject *reject, json_t *more)
{
    add_line(u, position, table, reject, 1, more);
}

void dr_undo_list_many(struct dr_undo *u, uint64_t position, const char *table, uint64_t items,
                       const struct dr_reject *reject)
{
    const struct dr_reject line = {.cause = reject->cause, .key = "null", .reason = reject->reason};
    add_line(u, position, table == nullptr ? "" : table, &line, items, nullptr);
}

void dr_undo_list_damage(struct dr_undo *u, uint64_t position, const char *table, uint64_t items,
                         const char *reason)
{
    dr_undo_list_many(u, position, table, items,
                      &(struct dr_reject){.cause = DR_REJECT_DAMAGED, .reason = reason});
}

static enum dr_code open_locked(const char *path, int flags, int *fd_out, struct dr_err *err)
{
    DR_TRY(dr_file_open(path, flags, fd_out, err));
    while (flock(*fd_out, LOCK_EX) != 0) {
        if (errno != EINTR) {
            const enum dr_code rc = dr_fail_errno(err, errno, "lock", path);
            (void)close(*fd_out);
            return rc;
        }
    }
    return DR_OK;
}

/* A line that a crash has torn must not swallow the next one. */
static enum dr_code end_torn_line(int fd, const char *path, off_t bytes, struct dr_err *err)
{
    char last = '\n';
    size_t count = 0;
    if (!(bytes <= 0)) {
        DR_TRY(dr_file_read_at(fd, path, (uint64_t)bytes - 1, &last, 1, &count, err));
    }
    return last != '\n' ? dr_file_write_all(fd, path, "\n", 1, err) : DR_OK;
}

static enum dr_code write_lines(const struct dr_undo *u, int fd, const char *path, off_t bytes,
                                struct dr_err *err)
{
    DR_TRY(end_torn_line(fd, path, bytes, err));
    DR_TRY(dr_file_write_all(fd, path, dr_str_text(&u->lines), u->lines.len, err));
    return dr_file_sync(fd, path, err);
}

static enum dr_code append(const struct dr_undo *u, struct dr_err *err)
{
    char folder[PATH_MAX];
    char path[PATH_MAX];
    int fd = -1;
    DR_TRY(dr_dir_make(dr_conflicts_folder(u->data_dir, u->op_id, folder), err));
    DR_TRY(open_locked(dr_conflicts_path(u->data_dir, u->op_id, path), O_RDWR | O_CREAT | O_APPEND,
                       &fd, err));
    off_t bytes = lseek(fd, 0, SEEK_END);
    const enum dr_code rc = write_lines(u, fd, path, bytes, err);
    (void)close(fd);
    return rc == DR_OK && bytes == 0 ? dr_dir_sync(folder, err) : rc;
}

enum dr_code dr_undo_save(struct dr_undo *u, struct dr_err *err)
{
    enum dr_code rc = u->has_failed ? dr_fail_text(err) : DR_OK;
    if (rc == DR_OK && u->lines.len > 0 && u->restore.mode == DR_RESTORE_WRITE) {
        rc = u->shared != nullptr
                 ? dr_queue_add_conflicts(u->shared, u->op_id, dr_str_text(&u->lines), err)
                 : append(u, err);
    } else if (rc == DR_OK && u->lines.len > 0 && u->show != nullptr) {
        u->show(u->arg, &u->lines);
    }
    dr_undo_discard(u);
    return rc;
}

/* ---- resuming ---- */

/* Overwrites a line with spaces in place, which no crash can turn into the loss of another. */
static enum dr_code blank(int fd, const char *path, off_t offset, char *line, size_t bytes,
                          struct dr_err *err)
{
    memset(line, ' ', bytes);
    return pwrite(fd, line, bytes, offset) == (ssize_t)bytes
               ? DR_OK
               : dr_fail_errno(err, errno, "write", path);
}

/* Empties the whole file if it has a line of another round. Otherwise, if a repeat is possible,
 * blanks this step's lines from `position` on. */
static enum dr_code drop_lines(const struct dr_undo *u, FILE *file, const char *path,
                               uint64_t position, struct dr_err *err)
{
    char *text = nullptr;
    size_t room = 0;
    off_t offset = 0;
    enum dr_code rc = DR_OK;
    for (ssize_t bytes; rc == DR_OK && (bytes = getline(&text, &room, file)) > 0; offset += bytes) {
        json_t *line = json_loadb(text, (size_t)bytes, JSON_ALLOW_NUL, nullptr);
        bool has_round = json_object_get(line, "round") != nullptr; /* not in version 0.2 */
        bool is_old =
            line != nullptr && (!has_round || dr_json_get_integer(line, "round") != u->round);
        bool is_repeated = dr_json_get_integer(line, "step") == u->step_id &&
                           (uint64_t)dr_json_get_integer(line, "batch") >= position;
        bool is_valid = line != nullptr;
        json_decref(line);
        if (is_old) {
            rc = ftruncate(fileno(file), 0) == 0 ? DR_OK
                                                 : dr_fail_errno(err, errno, "truncate", path);
            break;
        }
        if (is_valid && !u->is_repeat_possible) {
            break;
        }
        if (is_repeated) {
            rc = blank(fileno(file), path, offset, text, (size_t)bytes - (text[bytes - 1] == '\n'),
                       err);
        }
    }
    free(text);
    return rc;
}

enum dr_code dr_undo_resume(struct dr_undo *u, uint64_t position, struct dr_err *err)
{
    char path[PATH_MAX];
    int fd = -1;
    if (u->restore.mode == DR_RESTORE_WRITE && u->shared != nullptr) {
        return dr_queue_drop_conflicts(u->shared, u->op_id, u->round, u->step_id, position, err);
    }
    if (u->restore.mode != DR_RESTORE_WRITE ||
        access(dr_conflicts_path(u->data_dir, u->op_id, path), F_OK) != 0) {
        return DR_OK;
    }
    DR_TRY(open_locked(path, O_RDWR, &fd, err));
    FILE *file = fdopen(fd, "r");
    if (file == nullptr) {
        (void)close(fd);
        return dr_fail_nomem(err);
    }
    enum dr_code rc = drop_lines(u, file, path, position, err);
    (void)fclose(file);
    return rc;
}

struct recall {
    int64_t step_id;
    void (*take)(void *arg, const json_t *line);
    void *arg;
};

static void recall_line(void *arg, const json_t *line)
{
    const struct recall *r = arg;
    if (dr_json_get_integer(line, "step") == r->step_id) {
        r->take(r->arg, line);
    }
}

enum dr_code dr_undo_recall(const struct dr_undo *u, void (*take)(void *arg, const json_t *line),
                            void *arg, struct dr_err *err)
{
    struct recall r = {.step_id = u->step_id, .take = take, .arg = arg};
    const struct dr_conflicts_visit v = {.key = &u->key, .visit = recall_line, .arg = &r};
    return dr_conflicts_walk(u->shared, u->data_dir, u->op_id, &v, err);
}
