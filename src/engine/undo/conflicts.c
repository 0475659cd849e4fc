/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the list of a rollback's conflicts and shows it. No state. */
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

enum { HEAD_BYTES = 256 * 1024, KEY_WIDTH_MAX = 60, COUNT_BYTES = 32 };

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

char *dr_conflicts_line_text(const struct dr_cipher_key *key, const json_t *line)
{
    static const char *const readable[] = {"table", "fate", "cause", "items",
                                           "round", "step", "batch"};
    char *text = dr_json_text_in_order(line);
    if (!key->is_set || text == NULL) {
        return text;
    }
    DR_AUTO(json) json_t *stored = json_object();
    for (size_t i = 0; i < sizeof readable / sizeof readable[0]; i++) {
        dr_json_put(&stored, readable[i], json_incref(json_object_get(line, readable[i])));
    }
    DR_AUTO(free) char *sealed = dr_cipher_seal_text(key, line_label, text);
    dr_json_put(&stored, "sealed", json_string(sealed));
    dr_free(text);
    return stored == NULL ? NULL : dr_json_text_in_order(stored);
}

/* NULL for a blank or torn line. One that cannot be opened has no key, and its reason says so. */
static json_t *line_parse(const struct dr_cipher_key *key, const char *text, size_t bytes)
{
    json_t *line = json_loadb(text, bytes, JSON_ALLOW_NUL, NULL);
    const char *sealed = dr_json_get_text(line, "sealed");
    char *plain = NULL;
    if (line == NULL || (sealed == NULL && !key->is_set)) {
        return line;
    }
    if (dr_cipher_open_text(key, line_label, sealed, &plain, NULL) == DR_OK) {
        json_decref(line);
        line = json_loads(plain, JSON_ALLOW_NUL, NULL);
        dr_free(plain);
        return line;
    }
    (void)json_object_del(line, "sealed");
    dr_json_put(&line, "key", json_null());
    dr_json_put(&line, "reason",
                json_string(key->is_set ? "(this encrypted line is damaged)"
                                        : "(encrypted, and the key is not here)"));
    return line;
}

static void take_lines(const struct dr_cipher_key *key, json_t *list, const char *text,
                       size_t count_max)
{
    for (const char *end; json_array_size(list) < count_max && (end = strchr(text, '\n')) != NULL;
         text = end + 1) {
        json_t *line = line_parse(key, text, (size_t)(end - text));
        (void)json_array_append_new(list, line); /* a blank or torn line is skipped */
    }
}

void dr_conflicts_take(json_t *list, const char *text, size_t count_max)
{
    take_lines(&(struct dr_cipher_key){0}, list, text, count_max);
}

/* A report is still worth having without the key. */
static json_t *describe_head(struct dr_queue *q, int64_t op_id, const char *path, const char *head)
{
    struct dr_cipher_key key;
    const enum dr_code rc = dr_encryption_key(q, op_id, &key, NULL);
    const bool is_encrypted = key.is_set || rc == DR_REFUSED || rc == DR_CORRUPT;
    json_t *lines = rc == DR_NOMEM ? NULL : json_array();
    take_lines(&key, lines, head, DR_CONFLICTS_SHOWN_MAX);
    dr_cipher_key_wipe(&key);
    return json_pack("{s:o, s:b, s:o}", "path",
                     path != NULL ? dr_show_text_json(path) : json_null(), "encrypted",
                     is_encrypted, "first", lines);
}

static enum dr_code read_shared(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str head = {0};
    int64_t position = 0;
    DR_TRY(dr_queue_conflicts(q, op_id, &position, &head, err));
    if (head.len > 0) {
        *out = describe_head(q, op_id, NULL, head.data);
        if (*out == NULL) {
            return dr_fail_text(err);
        }
    }
    return DR_OK;
}

static enum dr_code read_own(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    char path[PATH_MAX];
    int fd = -1;
    size_t bytes = 0;
    *out = NULL;
    if (dr_queue_is_shared(q)) {
        return read_shared(q, op_id, out, err);
    }
    if (access(dr_conflicts_path(dr_queue_data_dir(q), op_id, path), F_OK) != 0 &&
        errno == ENOENT) {
        return DR_OK;
    }
    DR_TRY(dr_file_open(path, O_RDONLY, &fd, err));
    DR_AUTO(free) char *head = dr_calloc(HEAD_BYTES + 1, 1);
    enum dr_code rc = dr_file_read_at(fd, path, 0, head, HEAD_BYTES, &bytes, err);
    if (rc == DR_OK && bytes > 0) {
        *out = describe_head(q, op_id, path, head);
        rc = *out == NULL ? dr_fail_text(err) : DR_OK;
    }
    (void)close(fd);
    return rc;
}

struct list_head {
    struct dr_queue *queue;
    json_t *head;
};

static enum dr_code read_child(void *arg, const struct dr_op *child, struct dr_err *err)
{
    struct list_head *f = arg;
    json_t *own = NULL;
    enum dr_code rc = read_own(f->queue, child->id, &own, err);
    if (own == NULL || f->head == NULL) {
        f->head = own != NULL ? own : f->head;
        return rc;
    }
    json_t *lines = json_object_get(f->head, "first");
    int bad = json_array_extend(lines, json_object_get(own, "first"));
    while (json_array_remove(lines, DR_CONFLICTS_SHOWN_MAX) == 0) {
    }
    bad |= json_object_set_new(f->head, "path", json_null());
    json_decref(own);
    return bad != 0 ? dr_fail_text(err) : DR_OK;
}

enum dr_code dr_conflicts_read(struct dr_queue *q, int64_t op_id, json_t **out, struct dr_err *err)
{
    struct list_head f = {.queue = q};
    enum dr_code rc = read_own(q, op_id, &f.head, err);
    if (rc == DR_OK) {
        rc = dr_each_child(q, op_id, read_child, &f, err);
    }
    if (rc != DR_OK) {
        json_decref(f.head);
    }
    *out = rc == DR_OK ? f.head : NULL;
    return rc;
}

static void visit_line(const struct dr_conflicts_visit *v, const char *text, size_t bytes)
{
    DR_AUTO(json) json_t *line = line_parse(v->key, text, bytes);
    if (line != NULL) {
        v->visit(v->arg, line);
    }
}

static enum dr_code walk_shared(struct dr_queue *q, int64_t op_id,
                                const struct dr_conflicts_visit *v, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str page = {0};
    int64_t position = 0;
    do {
        dr_str_clear(&page);
        DR_TRY(dr_queue_conflicts(q, op_id, &position, &page, err));
        const char *at = dr_str_text(&page);
        for (const char *end; (end = strchr(at, '\n')) != NULL; at = end + 1) {
            visit_line(v, at, (size_t)(end - at));
        }
    } while (page.len > 0);
    return DR_OK;
}

enum dr_code dr_conflicts_walk(struct dr_queue *shared, const char *data_dir, int64_t op_id,
                               const struct dr_conflicts_visit *v, struct dr_err *err)
{
    char path[PATH_MAX];
    char *text = NULL;
    size_t room = 0;
    if (shared != NULL) {
        return walk_shared(shared, op_id, v, err);
    }
    FILE *file = fopen(dr_conflicts_path(data_dir, op_id, path), "re");
    if (file == NULL) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "open", path);
    }
    for (ssize_t bytes; (bytes = getline(&text, &room, file)) > 0;) {
        visit_line(v, text, (size_t)bytes);
    }
    enum dr_code rc = feof(file) ? DR_OK : dr_fail_errno(err, errno, "read", path);
    free(text);
    (void)fclose(file);
    return rc;
}

struct list_walk {
    struct dr_queue *queue;
    struct dr_conflicts_visit visit;
};

static enum dr_code walk_own(const struct list_walk *f, int64_t op_id, struct dr_err *err)
{
    struct dr_queue *q = f->queue;
    struct dr_conflicts_visit v = f->visit;
    struct dr_cipher_key key;
    DR_AUTO(json) json_t *head = NULL;
    enum dr_code rc = read_own(q, op_id, &head, err);
    if (head == NULL) { /* without a list, the key may be gone */
        return rc;
    }
    rc = dr_encryption_key(q, op_id, &key, err);
    if (rc == DR_OK) {
        v.key = &key;
        rc = dr_conflicts_walk(dr_queue_is_shared(q) ? q : NULL, dr_queue_data_dir(q), op_id, &v,
                               err);
    }
    dr_cipher_key_wipe(&key);
    return rc;
}

static enum dr_code walk_child(void *arg, const struct dr_op *child, struct dr_err *err)
{
    return walk_own(arg, child->id, err);
}

enum dr_code dr_conflicts_each(struct dr_queue *q, int64_t op_id,
                               void (*visit)(void *arg, const json_t *line), void *arg,
                               struct dr_err *err)
{
    struct list_walk f = {.queue = q, .visit = {.visit = visit, .arg = arg}};
    DR_TRY(walk_own(&f, op_id, err));
    return dr_each_child(q, op_id, walk_child, &f, err);
}

void dr_conflicts_count_held(void *holds, const json_t *line)
{
    const char *name = dr_json_get_text(line, "hold");
    if (name != NULL) {
        const json_int_t items =
            dr_json_get_integer(holds, name) + dr_json_get_integer(line, "items");
        (void)json_object_set_new(holds, name, json_integer(items));
    }
}

enum dr_code dr_conflicts_read_held(struct dr_queue *q, const struct dr_op *op, json_t **out,
                                    struct dr_err *err)
{
    *out = json_object();
    return op->items_conflict == 0
               ? DR_OK
               : dr_conflicts_each(q, op->id, dr_conflicts_count_held, *out, err);
}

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
    if (key != NULL && !json_is_null(key)) {
        dr_json_append(&cell[1], key);
    } else if (items > 1) {
        dr_str_addf(&cell[1], "(%lld items)", (long long)items);
    }
    dr_str_add(&cell[2], dr_json_get_text_or(line, "fate", "conflict"));
    const char *reason = dr_json_get_string(line, "reason");
    const bool is_repeated =
        row > 0 && dr_json_has_text(json_array_get(lines, row - 1), "reason", reason);
    dr_str_add(&cell[3], is_repeated ? "the same" : reason);
    return true;
}

void dr_conflicts_print_rows(json_t *lines, size_t rows_max, struct dr_str *out)
{
    static const struct dr_column columns[] = {{.head = "TABLE"},
                                               {.head = "KEY", .width_max = KEY_WIDTH_MAX},
                                               {.head = "IS"},
                                               {.head = "NOT PUT BACK BECAUSE"}};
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
