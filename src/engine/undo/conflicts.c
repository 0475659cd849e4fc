/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the list of a rollback's conflicts and shows it. No state; any thread.
 *
 * The list is a file in the data folder, or rows in the queue if several daemons share the state.
 * The parts of an operation have lists of their own, which are read after their parent's. */
#include "engine/undo/conflicts.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/keys/keys.h"
#include "base/file.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/plan/columns.h"
#include "engine/queue/documents.h"

constexpr size_t HEAD_BYTES = 256 * 1024;
constexpr size_t COUNT_BYTES = 32;

static const char file_name[] = "conflicts.jsonl";
static const char line_label[] = "conflict";

static const char *path_of(const char *data_dir, int64_t op_id, const char *name,
                           char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, DR_ARCHIVE_FOLDER "/%s", data_dir, op_id, name);
    return path;
}

const char *dr_conflicts_folder(const char *data_dir, int64_t op_id, char path[PATH_MAX])
{
    return path_of(data_dir, op_id, "", path);
}

const char *dr_conflicts_path(const char *data_dir, int64_t op_id, char path[PATH_MAX])
{
    return path_of(data_dir, op_id, file_name, path);
}

/* ---- one line ---- */

char *dr_conflicts_line_text(const struct dr_cipher_key *key, const json_t *line)
{
    static const char *const readable[] = {"table", "fate", "cause", "items",
                                           "round", "step", "batch"};
    char *text = dr_json_text_in_order(line);
    if (!key->is_set || text == nullptr) {
        return text;
    }
    DR_AUTO(json) json_t *stored = json_object();
    for (size_t i = 0; i < sizeof readable / sizeof readable[0]; i++) {
        dr_json_put(&stored, readable[i], json_incref(json_object_get(line, readable[i])));
    }
    DR_AUTO(free) char *sealed = dr_cipher_seal_text(key, line_label, text);
    dr_json_put(&stored, "sealed", json_string(sealed));
    dr_free(text);
    if (stored == nullptr) {
        return nullptr;
    }
    return dr_json_text_in_order(stored);
}

/* Parses a stored line and decrypts it. NULL for a blank or torn line. A line that cannot be
 * decrypted gets null as its "key", and a "reason" that says so. */
static json_t *parse_line(const struct dr_cipher_key *key, const char *text, size_t bytes)
{
    json_t *line = json_loadb(text, bytes, JSON_ALLOW_NUL, nullptr);
    const char *sealed = dr_json_get_text(line, "sealed");
    const bool is_plain = sealed == nullptr && !key->is_set;
    if (line == nullptr || is_plain) {
        return line;
    }
    DR_AUTO(free) char *plain = nullptr;
    const enum dr_code rc = dr_cipher_open_text(key, line_label, sealed, &plain, nullptr);
    if (rc == DR_OK) {
        json_decref(line);
        return json_loads(plain, JSON_ALLOW_NUL, nullptr);
    }
    const char *reason =
        key->is_set ? "(this encrypted line is damaged)" : "(encrypted, and the key is not here)";
    (void)json_object_del(line, "sealed");
    dr_json_put(&line, "key", json_null());
    dr_json_put(&line, "reason", json_string(reason));
    return line;
}

/* ---- the first lines ---- */

/* Appends the whole lines of `text` to `list`, until that has `count_max` members. */
static void append_lines(const struct dr_cipher_key *key, json_t *list, const char *text,
                         size_t count_max)
{
    while (json_array_size(list) < count_max) {
        const char *end = strchr(text, '\n');
        if (end == nullptr) {
            return;
        }
        json_t *line = parse_line(key, text, (size_t)(end - text));
        (void)json_array_append_new(list, line); /* a blank or torn line is skipped */
        text = end + 1;
    }
}

void dr_conflicts_take(json_t *list, const char *text, size_t count_max)
{
    append_lines(&(struct dr_cipher_key){}, list, text, count_max);
}

/* Makes the result of dr_conflicts_read from `text`, the beginning of a list. `path` may be NULL.
 * A missing key is not a failure, because the report is still worth having. */
static enum dr_code describe_head(struct dr_queue *q, int64_t op_id, const char *path,
                                  const char *text, json_t **out, struct dr_err *err)
{
    struct dr_cipher_key key;
    const enum dr_code rc = dr_encryption_key(q, op_id, &key, nullptr);
    const bool is_encrypted = key.is_set || rc == DR_REFUSED || rc == DR_CORRUPT;
    json_t *lines = nullptr;
    if (rc != DR_NOMEM) {
        lines = json_array();
    }
    append_lines(&key, lines, text, DR_CONFLICTS_SHOWN_MAX);
    dr_cipher_key_wipe(&key);

    json_t *shown_path = json_null();
    if (path != nullptr) {
        shown_path = dr_show_text_json(path);
    }
    *out =
        json_pack("{s:o, s:b, s:o}", "path", shown_path, "encrypted", is_encrypted, "first", lines);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code read_shared_head(struct dr_queue *q, int64_t op_id, json_t **out,
                                     struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    int64_t position = 0;
    DR_TRY(dr_queue_conflicts(q, op_id, &position, &text, err));
    if (text.len == 0) {
        return DR_OK;
    }
    return describe_head(q, op_id, nullptr, text.data, out, err);
}

static enum dr_code read_file_head(struct dr_queue *q, int64_t op_id, json_t **out,
                                   struct dr_err *err)
{
    char path[PATH_MAX];
    (void)dr_conflicts_path(dr_queue_data_dir(q), op_id, path);
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        return DR_OK;
    }
    int fd = -1;
    size_t bytes = 0;
    DR_TRY(dr_file_open(path, O_RDONLY, &fd, err));
    DR_AUTO(free) char *text = dr_calloc(HEAD_BYTES + 1, 1);
    enum dr_code rc = dr_file_read_at(fd, path, 0, text, HEAD_BYTES, &bytes, err);
    if (rc == DR_OK && bytes > 0) {
        rc = describe_head(q, op_id, path, text, out, err);
    }
    (void)close(fd);
    return rc;
}

/* Like dr_conflicts_read, without the operation's parts. */
static enum dr_code read_head(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    *out = nullptr;
    if (dr_queue_is_shared(q)) {
        return read_shared_head(q, op_id, out, err);
    }
    return read_file_head(q, op_id, out, err);
}

struct list_head {
    struct dr_queue *queue;
    json_t *head;
};

/* Adds the first lines of a part to all->head. Lines from several lists have no "path". */
static enum dr_code add_child_head(void *arg, const struct dr_op *child, struct dr_err *err)
{
    struct list_head *all = arg;
    DR_AUTO(json) json_t *head = nullptr;
    DR_TRY(read_head(all->queue, child->id, &head, err));
    if (head == nullptr) {
        return DR_OK;
    }
    if (all->head == nullptr) {
        all->head = json_incref(head);
        return DR_OK;
    }
    json_t *lines = json_object_get(all->head, "first");
    DR_JSON_EACH (line, json_object_get(head, "first")) {
        if (json_array_size(lines) < DR_CONFLICTS_SHOWN_MAX) {
            DR_TRY(dr_json_add(lines, json_incref(line), err));
        }
    }
    return dr_json_set(all->head, "path", json_null(), err);
}

enum dr_code dr_conflicts_read(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    struct list_head all = {.queue = q};
    *out = nullptr;
    DR_TRY(read_head(q, op_id, &all.head, err));
    const enum dr_code rc = dr_each_child(q, op_id, add_child_head, &all, err);
    if (rc == DR_OK) {
        *out = all.head;
    } else {
        json_decref(all.head);
    }
    return rc;
}

/* ---- all lines ---- */

static void visit_line(const struct dr_conflicts_visit *v, const char *text, size_t bytes)
{
    DR_AUTO(json) json_t *line = parse_line(v->key, text, bytes);
    if (line != nullptr) {
        v->visit(v->arg, line);
    }
}

static enum dr_code walk_shared(struct dr_queue *q, int64_t op_id,
                                const struct dr_conflicts_visit *v, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str page = {};
    int64_t position = 0;
    do {
        dr_str_clear(&page);
        DR_TRY(dr_queue_conflicts(q, op_id, &position, &page, err));
        const char *at = dr_str_text(&page);
        for (const char *end = strchr(at, '\n'); end != nullptr; end = strchr(at, '\n')) {
            visit_line(v, at, (size_t)(end - at));
            at = end + 1;
        }
    } while (page.len > 0);
    return DR_OK;
}

static enum dr_code walk_file(const char *path, const struct dr_conflicts_visit *v,
                              struct dr_err *err)
{
    FILE *file = fopen(path, "re");
    if (file == nullptr && errno == ENOENT) {
        return DR_OK;
    }
    if (file == nullptr) {
        return dr_fail_errno(err, errno, "open", path);
    }
    char *text = nullptr;
    size_t room = 0;
    ssize_t bytes = getline(&text, &room, file);
    while (bytes > 0) {
        visit_line(v, text, (size_t)bytes);
        bytes = getline(&text, &room, file);
    }
    enum dr_code rc = DR_OK;
    if (!feof(file)) {
        rc = dr_fail_errno(err, errno, "read", path);
    }
    free(text);
    (void)fclose(file);
    return rc;
}

enum dr_code dr_conflicts_walk(struct dr_queue *shared, const char *data_dir, int64_t op_id,
                               const struct dr_conflicts_visit *v, struct dr_err *err)
{
    if (shared != nullptr) {
        return walk_shared(shared, op_id, v, err);
    }
    char path[PATH_MAX];
    return walk_file(dr_conflicts_path(data_dir, op_id, path), v, err);
}

struct list_walk {
    struct dr_queue *queue;
    struct dr_conflicts_visit visit;
};

/* Visits the lines of one operation, decrypted. The key is only asked for if there is a list,
 * because it may be gone otherwise. */
static enum dr_code walk_op(const struct list_walk *walk, int64_t op_id, struct dr_err *err)
{
    struct dr_queue *q = walk->queue;
    DR_AUTO(json) json_t *head = nullptr;
    DR_TRY(read_head(q, op_id, &head, err));
    if (head == nullptr) {
        return DR_OK;
    }
    struct dr_cipher_key key;
    enum dr_code rc = dr_encryption_key(q, op_id, &key, err);
    if (rc == DR_OK) {
        struct dr_queue *shared = dr_queue_is_shared(q) ? q : nullptr;
        struct dr_conflicts_visit visit = walk->visit;
        visit.key = &key;
        rc = dr_conflicts_walk(shared, dr_queue_data_dir(q), op_id, &visit, err);
    }
    dr_cipher_key_wipe(&key);
    return rc;
}

static enum dr_code walk_child(void *arg, const struct dr_op *child, struct dr_err *err)
{
    return walk_op(arg, child->id, err);
}

enum dr_code dr_conflicts_each(struct dr_queue *q, int64_t op_id,
                               void (*visit)(void *arg, const json_t *line), void *arg,
                               struct dr_err *err)
{
    struct list_walk walk = {.queue = q, .visit = {.visit = visit, .arg = arg}};
    DR_TRY(walk_op(&walk, op_id, err));
    return dr_each_child(q, op_id, walk_child, &walk, err);
}

void dr_conflicts_count_held(void *holds, const json_t *line)
{
    const char *name = dr_json_get_text(line, "hold");
    if (name != nullptr) {
        const json_int_t items =
            dr_json_get_integer(holds, name) + dr_json_get_integer(line, "items");
        (void)json_object_set_new(holds, name, json_integer(items));
    }
}

enum dr_code dr_conflicts_read_held(struct dr_queue *q, const struct dr_op *op, json_t **out,
                                    struct dr_err *err)
{
    *out = json_object();
    if (op->items_conflict == 0) {
        return DR_OK;
    }
    return dr_conflicts_each(q, op->id, dr_conflicts_count_held, *out, err);
}

/* ---- for a terminal ---- */

void dr_conflicts_print_held(const json_t *holds, bool is_restore, struct dr_str *out)
{
    char count[COUNT_BYTES];
    DR_JSON_MEMBERS (name, items, holds) {
        const bool is_one = json_integer_value(items) == 1;
        dr_str_addf(out, "%s %s under legal hold %s and %s; repeat the %s after the release\n",
                    dr_human_count((uint64_t)json_integer_value(items), count, sizeof count),
                    is_one ? "item is" : "items are", name,
                    is_one ? "stays unchanged" : "stay unchanged",
                    is_restore ? "restore" : "rollback");
    }
}

static bool fill_row(void *lines, uint64_t row, struct dr_str *cell)
{
    const json_t *line = json_array_get(lines, row);
    const json_t *key = json_object_get(line, "key");
    json_int_t items = dr_json_get_integer(line, "items");
    dr_str_add(&cell[0], dr_json_get_text_or(line, "table", ""));
    if (key != nullptr && !json_is_null(key)) {
        dr_json_append(&cell[1], key);
    } else if (items > 1) {
        dr_str_addf(&cell[1], "(%lld items)", (long long)items);
    }
    const char *disposition = dr_json_get_text_or(line, "fate", "conflict");
    const bool is_rejected = strcmp(disposition, dr_disposition_name(DR_DISPOSITION_MISFIT)) == 0;
    dr_str_add(&cell[2], is_rejected ? "rejected" : disposition);
    const char *reason = dr_json_get_string(line, "reason");
    const bool is_repeated =
        row > 0 && dr_json_has_text(json_array_get(lines, row - 1), "reason", reason);
    dr_str_add(&cell[3], is_repeated ? "the same" : reason);
    return true;
}

void dr_conflicts_print_rows(json_t *lines, size_t rows_max, struct dr_str *out)
{
    static const struct dr_column columns[] = {{.head = "TABLE"},
                                               {.head = "KEY"},
                                               {.head = "IS"},
                                               {.head = "NOT PUT BACK BECAUSE", .is_prose = true}};
    size_t count = json_array_size(lines);
    dr_print_columns(columns, sizeof columns / sizeof columns[0],
                     count < rows_max ? count : rows_max, fill_row, lines, out);
}

void dr_conflicts_print(int64_t op_id, const json_t *list, size_t rows_max, struct dr_str *out)
{
    dr_conflicts_print_rows(json_object_get(list, "first"), rows_max, out);
    if (dr_json_get_flag(list, "encrypted")) {
        dr_str_addf(out, "the whole list is encrypted; drover archive conflicts %lld prints it\n",
                    (long long)op_id);
    } else if (json_is_null(json_object_get(list, "path"))) {
        dr_str_addf(out, "drover archive conflicts %lld prints the whole list\n", (long long)op_id);
    } else {
        dr_str_addf(out, "the whole list is in %s\n", dr_json_get_text_or(list, "path", ""));
    }
}
