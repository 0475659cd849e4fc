/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the list of a rollback's conflicts and shows it. No state. */
#include "engine/undo/conflicts.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "archive/archive.h"
#include "base/file.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/operation/show.h"
#include "engine/plan/columns.h"

enum { HEAD_BYTES = 256 * 1024, KEY_WIDTH_MAX = 60 };

static const char file_name[] = "conflicts.jsonl";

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

static void add_json(struct dr_str *out, const json_t *value)
{
    char *text = value == NULL ? NULL : dr_json_text_in_order(value);
    if (text == NULL) {
        out->is_short = true;
        return;
    }
    dr_str_add(out, text);
    dr_free(text);
}

void dr_conflicts_take(json_t *list, const char *text, size_t count_max)
{
    for (const char *end; json_array_size(list) < count_max && (end = strchr(text, '\n')) != NULL;
         text = end + 1) {
        json_t *line = json_loadb(text, (size_t)(end - text), JSON_ALLOW_NUL, NULL);
        (void)json_array_append_new(list, line); /* a blank or torn line is skipped */
    }
}

static json_t *parse_lines(const char *text)
{
    json_t *lines = json_array();
    dr_conflicts_take(lines, text, DR_CONFLICTS_SHOWN_MAX);
    return lines;
}

enum dr_code dr_conflicts_read(const char *data_dir, int64_t op_id, json_t **out,
                               struct dr_err *err)
{
    char path[PATH_MAX];
    int fd = -1;
    size_t bytes = 0;
    *out = NULL;
    if (access(path_of(data_dir, op_id, file_name, path), F_OK) != 0 && errno == ENOENT) {
        return DR_OK;
    }
    enum dr_code rc = dr_file_open(path, O_RDONLY, &fd, err);
    if (rc != DR_OK) {
        return rc;
    }
    char *head = dr_calloc(HEAD_BYTES + 1, 1);
    rc = head == NULL ? dr_fail_nomem(err)
                      : dr_file_read_at(fd, path, 0, head, HEAD_BYTES, &bytes, err);
    if (rc == DR_OK && bytes > 0) {
        *out = json_pack("{s:o, s:o}", "path", dr_show_text_json(path), "first", parse_lines(head));
        rc = *out == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    dr_free(head);
    (void)close(fd);
    return rc;
}

static const char *text_of(const json_t *line, const char *key, const char *absent)
{
    const char *text = json_string_value(json_object_get(line, key));
    return text == NULL ? absent : text;
}

static bool fill_row(void *lines, uint64_t row, struct dr_str *cell)
{
    const json_t *line = json_array_get(lines, row);
    const json_t *key = json_object_get(line, "key");
    json_int_t items = json_integer_value(json_object_get(line, "items"));
    dr_str_add(&cell[0], text_of(line, "table", ""));
    if (key != NULL && !json_is_null(key)) {
        add_json(&cell[1], key);
    } else if (items > 1) {
        dr_str_addf(&cell[1], "(%lld items)", (long long)items);
    }
    dr_str_add(&cell[2], text_of(line, "fate", "conflict"));
    dr_str_add(&cell[3], text_of(line, "reason", ""));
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

void dr_conflicts_print(const json_t *list, size_t rows_max, struct dr_str *out)
{
    dr_conflicts_print_rows(json_object_get(list, "first"), rows_max, out);
    dr_str_addf(out, "the whole list is in %s\n", text_of(list, "path", ""));
}
