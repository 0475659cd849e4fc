/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps documents as files of the data folder, or as rows of shared state. */
#include "engine/queue/documents.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "engine/queue/db/queue_private.h"

constexpr size_t COPY_BYTES_MAX = 1024 * 1024 * 1024;

struct document {
    const char *name;
    const char *text; /* NULL: remove it */
};

static const char *path_of(const char *dir, const char *name, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%s", dir, name);
    return path;
}

static const char *folder_of(const char *dir, const char *name, char path[PATH_MAX])
{
    *strrchr(path_of(dir, name, path), '/') = '\0';
    return path;
}

static void take_text(struct queue_statement *st, void *arg)
{
    dr_str_add(arg, dr_q_text(st, 0));
}

enum dr_code dr_document_load(const char *data_dir, const char *name, json_t **out,
                              struct dr_err *err)
{
    char path[PATH_MAX];
    *out = nullptr;
    return access(path_of(data_dir, name, path), F_OK) != 0 && errno == ENOENT
               ? DR_OK
               : dr_json_load(path, out, err);
}

enum dr_code dr_queue_load_document(struct dr_queue *q, const char *name, json_t **out,
                                    struct dr_err *err)
{
    static const char sql[] = "SELECT content FROM documents WHERE name=?";
    DR_AUTO(str) struct dr_str text = {};
    if (!dr_queue_is_shared(q)) {
        return dr_document_load(q->dir, name, out, err);
    }
    *out = nullptr;
    DR_TRY(dr_q_each(&q->r, take_text, &text, err, sql, "s", name));
    if (text.len > 0) {
        DR_TRY(dr_json_parse_upto(name, text.data, text.len, text.len, out, err));
    }
    return DR_OK;
}

static enum dr_code run_write(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char save[] = "INSERT INTO documents VALUES(?, ?) ON CONFLICT(name) DO UPDATE SET"
                               " content=excluded.content";
    const struct document *d = job->arg;
    job->is_quiet = true;
    return d->text != nullptr
               ? dr_q_run(&q->w, err, save, "ss", d->name, d->text)
               : dr_q_run(&q->w, err, "DELETE FROM documents WHERE name=?", "s", d->name);
}

enum dr_code dr_queue_save_document(struct dr_queue *q, const char *name, const char *text,
                                    struct dr_err *err)
{
    char path[PATH_MAX];
    if (dr_queue_is_shared(q)) {
        return dr_q_commit(q, run_write, &(struct document){name, text}, err);
    }
    (void)dr_q_make_room(q);
    const bool has_folder = strchr(name, '/') != nullptr;
    DR_TRY(has_folder ? dr_dir_make(folder_of(q->dir, name, path), err) : DR_OK);
    if (has_folder) {
        DR_TRY(dr_dir_sync(q->dir, err));
    }
    return dr_file_replace(path_of(q->dir, name, path), text, strlen(text), err);
}

struct amendment {
    const char *name;
    char *(*edit)(void *arg, const char *text);
    void *arg;
};

static enum dr_code run_amend(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "SELECT content FROM documents WHERE name=?";
    const struct amendment *a = job->arg;
    DR_AUTO(str) struct dr_str text = {};
    DR_TRY(dr_q_each(&q->w, take_text, &text, err, sql, "s", a->name));
    if (text.len > 0) {
        DR_AUTO(free) char *edited = a->edit(a->arg, text.data);
        struct queue_job write = {.arg = &(struct document){a->name, edited}};
        if (edited == nullptr) {
            return dr_fail_text(err);
        }
        DR_TRY(run_write(q, &write, err));
    }
    return DR_OK;
}

enum dr_code dr_queue_amend_document(struct dr_queue *q, const char *name,
                                     char *(*edit)(void *arg, const char *text), void *arg,
                                     struct dr_err *err)
{
    return dr_q_commit(q, run_amend, &(struct amendment){name, edit, arg}, err);
}

enum dr_code dr_queue_remove_document(struct dr_queue *q, const char *name, struct dr_err *err)
{
    char path[PATH_MAX];
    if (dr_queue_is_shared(q)) {
        return dr_q_commit(q, run_write, &(struct document){name, nullptr}, err);
    }
    if (unlink(path_of(q->dir, name, path)) != 0 && errno != ENOENT) {
        return dr_fail_errno(err, errno, "remove", path);
    }
    return access(folder_of(q->dir, name, path), F_OK) == 0 ? dr_dir_sync(path, err) : DR_OK;
}

/* ---- conflicts ---- */

struct conflicts_work {
    int64_t op_id;
    const char *lines;
    int64_t round, step_id, from_batch;
};

static enum dr_code add_conflict(struct dr_queue *q, int64_t op_id, const char *text, size_t bytes,
                                 struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO conflicts(op_id, round, step_id, batch, line) SELECT id, ?, ?, ?, ?"
        " FROM operations WHERE id=? AND owner=greatest(?, 0)";
    DR_AUTO(json) json_t *line = json_loadb(text, bytes, JSON_ALLOW_NUL, nullptr);
    if (line == nullptr) {
        return DR_OK; /* a file can have blank or torn lines */
    }
    return dr_q_run(&q->w, err, sql, "iiibii", dr_json_get_integer(line, "round"),
                    dr_json_get_integer(line, "step"), dr_json_get_integer(line, "batch"), text,
                    bytes, op_id, atomic_load(&q->owner));
}

static enum dr_code run_add(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct conflicts_work *w = job->arg;
    const char *end = nullptr;
    for (const char *at = w->lines; (end = strchr(at, '\n')) != nullptr; at = end + 1) {
        DR_TRY(add_conflict(q, w->op_id, at, (size_t)(end - at), err));
    }
    return DR_OK;
}

enum dr_code dr_queue_add_conflicts(struct dr_queue *q, int64_t op_id, const char *lines,
                                    struct dr_err *err)
{
    return dr_q_commit(q, run_add, &(struct conflicts_work){.op_id = op_id, .lines = lines}, err);
}

static enum dr_code run_drop(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "DELETE FROM conflicts WHERE op_id=?1 AND (round<>?2 OR (step_id=?3 AND batch>=?4)) AND"
        " (SELECT owner FROM operations WHERE id=?1)=greatest(?5, 0)";
    const struct conflicts_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "iiiii", w->op_id, w->round, w->step_id, w->from_batch,
                    atomic_load(&q->owner));
}

enum dr_code dr_queue_drop_conflicts(struct dr_queue *q, int64_t op_id, uint32_t round,
                                     int64_t step_id, uint64_t from_batch, struct dr_err *err)
{
    struct conflicts_work w = {
        .op_id = op_id, .round = round, .step_id = step_id, .from_batch = (int64_t)from_batch};
    return dr_q_commit(q, run_drop, &w, err);
}

struct page {
    int64_t position;
    struct dr_str *lines;
};

static void take_conflict(struct queue_statement *st, void *arg)
{
    struct page *page = arg;
    page->position = dr_q_number(st, 0);
    dr_str_addf(page->lines, "%s\n", dr_q_text(st, 1));
}

enum dr_code dr_queue_conflicts(struct dr_queue *q, int64_t op_id, int64_t *position,
                                struct dr_str *out, struct dr_err *err)
{
    static const char sql[] = "SELECT id, convert_from(line, 'UTF8') FROM conflicts WHERE op_id=?"
                              " AND id>? ORDER BY id LIMIT 1000";
    struct page page = {.position = *position, .lines = out};
    enum dr_code rc = dr_q_each(&q->r, take_conflict, &page, err, sql, "ii", op_id, *position);
    *position = page.position;
    return rc;
}

enum dr_code dr_q_drop_lists(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    char pattern[DR_NAME_BYTES];
    if (!dr_queue_is_shared(q)) {
        return DR_OK;
    }
    (void)snprintf(pattern, sizeof pattern, DR_DOCUMENTS_OF_OP "%%", (long long)op_id);
    DR_TRY(dr_q_run(&q->w, err, "DELETE FROM conflicts WHERE op_id=?", "i", op_id));
    return dr_q_run(&q->w, err, "DELETE FROM documents WHERE name LIKE ?", "s", pattern);
}

/* ---- from a data folder ---- */

/* With an `op_id`, the file is its list of conflicts. */
struct document_copy {
    const char *data_dir;
    struct dr_queue *to;
    int64_t op_shift;
};

/* A certificate names its operation. */
static void shift_operation(const struct document_copy *c, json_t *object, const char *key)
{
    json_t *op_id = json_object_get(object, key);
    (void)json_integer_set(op_id, json_integer_value(op_id) + c->op_shift);
}

static enum dr_code copy_document(const struct document_copy *c, const char *name,
                                  const char *new_name, struct dr_err *err)
{
    DR_AUTO(json) json_t *document = nullptr;
    DR_TRY(dr_document_load(c->data_dir, name, &document, err));
    if (document == nullptr) {
        return DR_OK;
    }
    shift_operation(c, document, "operation");
    shift_operation(c, document, "finishes");
    shift_operation(c, document, "finished_by");
    shift_operation(c, document, "part_of");
    DR_JSON_EACH (row, json_object_get(document, "repeats")) {
        shift_operation(c, row, "operation");
    }
    DR_AUTO(free) char *text = dr_json_text_in_order(document);
    return text == nullptr ? dr_fail_text(err) : dr_queue_save_document(c->to, new_name, text, err);
}

static enum dr_code copy_conflicts(const struct document_copy *c, long long op_id,
                                   struct dr_err *err)
{
    char name[NAME_MAX];
    char path[PATH_MAX];
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    (void)snprintf(name, sizeof name, DR_DOCUMENTS_OF_OP "conflicts.jsonl", op_id);
    if (access(path_of(c->data_dir, name, path), F_OK) != 0) {
        return DR_OK;
    }
    DR_TRY(dr_file_load(path, COPY_BYTES_MAX, &text, &bytes, err));
    DR_TRY(
        dr_queue_drop_conflicts(c->to, op_id + c->op_shift, UINT32_MAX, 0, 0,
                                err)); /* no round has that number, so a second copy starts anew */
    return dr_queue_add_conflicts(c->to, op_id + c->op_shift, text, err);
}

static enum dr_code copy_renumbered(const struct document_copy *c, const char *folder,
                                    long long op_id, const char *tail, struct dr_err *err)
{
    DR_AUTO(free) char *name = dr_asprintf("%s/op-%lld%s", folder, op_id, tail);
    DR_AUTO(free) char *new_name = dr_asprintf("%s/op-%lld%s", folder, op_id + c->op_shift, tail);
    return copy_document(c, name, new_name, err);
}

static enum dr_code copy_entry(const struct document_copy *c, const char *folder, const char *entry,
                               struct dr_err *err)
{
    char *rest = nullptr;
    const long long op_id = fnmatch("op-[1-9]*", entry, 0) == 0 ? strtoll(entry + 3, &rest, 10) : 0;
    if (op_id == 0 || op_id > INT64_MAX / 2 || (rest[0] != '\0' && strcmp(rest, ".json") != 0)) {
        return DR_OK;
    }
    if (rest[0] != '\0') {
        return copy_renumbered(c, folder, op_id, rest, err);
    }
    DR_TRY(copy_renumbered(c, folder, op_id, "/twins.json", err));
    DR_TRY(copy_renumbered(c, folder, op_id, "/job.json", err));
    return copy_conflicts(c, op_id, err);
}

static enum dr_code copy_folder(const struct document_copy *c, const char *folder,
                                struct dr_err *err)
{
    char path[PATH_MAX];
    enum dr_code rc = DR_OK;
    DIR *dir = opendir(path_of(c->data_dir, folder, path));
    if (dir == nullptr) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "open", path);
    }
    for (const struct dirent *entry; rc == DR_OK && (entry = readdir(dir)) != nullptr;) {
        rc = copy_entry(c, folder, entry->d_name, err);
    }
    (void)closedir(dir);
    return rc;
}

enum dr_code dr_queue_copy_documents(const char *data_dir, struct dr_queue *to, int64_t op_shift,
                                     struct dr_err *err)
{
    static const char *const own[] = {DR_DOCUMENT_ALERTS, DR_DOCUMENT_NOTIFICATIONS,
                                      DR_DOCUMENT_LEGAL_HOLDS, DR_DOCUMENT_OLD_KEYS};
    const struct document_copy c = {.data_dir = data_dir, .to = to, .op_shift = op_shift};
    DR_TRY(copy_folder(&c, "certificates", err));
    /* A state that is already in use has its own. */
    for (size_t i = 0; op_shift == 0 && i < sizeof own / sizeof own[0]; i++) {
        DR_TRY(copy_document(&c, own[i], own[i], err));
    }
    return copy_folder(&c, "archive", err);
}
