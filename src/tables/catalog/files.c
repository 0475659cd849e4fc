/* SPDX-License-Identifier: Apache-2.0 */
/* Writes DIR/tables/NAME.json for each sharded table: {"v", "log_index", "record", "urls"}. The
 * URLs of a cluster may hold clear passwords of earlier releases, so the files have mode 0600.
 *
 * The files only mirror the log. Each carries the index of its change, so replaying the log does
 * not set it back. A dropped table leaves UUID.dropped with that index, until a snapshot includes
 * the drop. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/file.h"
#include "base/json_build.h"
#include "tables/catalog/table_private.h"

constexpr int TABLE_FILE_FORMAT = 1;
constexpr size_t TABLE_FILE_BYTES_MAX = 64 * 1024 * 1024;

#define SUFFIX ".json"
#define DROPPED ".dropped"

static json_t *render_urls(const struct dr_table_info *t)
{
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < t->node_count; i++) {
        dr_json_push(&list, json_string(t->node[i].url));
    }
    return list;
}

static json_t *render_table(const struct dr_table_info *t)
{
    return json_pack("{s:i, s:I, s:o, s:o}", "v", (int)TABLE_FILE_FORMAT, "log_index",
                     (json_int_t)t->changed_at_index, "record", dr_table_to_json(t, false), "urls",
                     render_urls(t));
}

/* The file's content. NULL if it is missing, or unreadable and about to be replaced. */
static enum dr_code load_file(const char *path, json_t **out, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    *out = nullptr;
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        return DR_OK;
    }
    enum dr_code rc = dr_file_load(path, TABLE_FILE_BYTES_MAX, &text, &bytes, err);
    if (rc == DR_OK) {
        rc = dr_json_parse_upto(path, text, bytes, TABLE_FILE_BYTES_MAX, out, err);
    }
    return rc == DR_INPUT || rc == DR_REFUSED || rc == DR_CORRUPT ? DR_OK : rc;
}

static uint64_t index_of(const json_t *file)
{
    json_int_t index = dr_json_get_integer(file, "log_index");
    return index > 0 ? (uint64_t)index : 0;
}

static enum dr_code load_drop(const char *root, const struct dr_table_info *t, json_t **out,
                              struct dr_err *err)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/%s" DROPPED, root, t->uuid);
    return load_file(path, out, err);
}

static enum dr_code note_drop(const char *root, const struct dr_table_info *t, uint64_t index,
                              struct dr_err *err)
{
    char text[64];
    DR_AUTO(json) json_t *noted = nullptr;
    DR_AUTO(free) char *path = dr_asprintf("%s/%s" DROPPED, root, t->uuid);
    DR_TRY(load_file(path, &noted, err));
    if (index_of(noted) < index) {
        (void)snprintf(text, sizeof text, "{\"log_index\":%llu}", (unsigned long long)index);
        DR_TRY(dr_file_replace(path, text, strlen(text), err));
    }
    return DR_OK;
}

static enum dr_code write_if_newer(const char *root, const struct dr_table_info *t, uint64_t index,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *there = nullptr;
    DR_AUTO(free) char *text = nullptr;
    DR_AUTO(json) json_t *wanted = render_table(t);
    DR_AUTO(free) char *path = dr_asprintf("%s/%s" SUFFIX, root, t->name);
    if (wanted == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(load_file(path, &there, err));
    if (there == nullptr) {
        DR_TRY(load_drop(root, t, &there, err));
    }
    if (index_of(there) > index || json_equal(there, wanted)) {
        return DR_OK;
    }
    text = dr_json_text(wanted);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_file_replace(path, text, strlen(text), err));
    return dr_fault_pass("catalog.table-written", err);
}

static enum dr_code write_table(const char *root, const struct dr_table_info *t, uint64_t index,
                                struct dr_err *err)
{
    enum dr_code rc = write_if_newer(root, t, index, err);
    if (rc != DR_OK) {
        dr_wrap(err, "file of table \"%s\"", t->name);
    }
    return rc;
}

/* A file that is already missing counts as removed. */
static enum dr_code drop_file(const char *root, const char *file, uint64_t index,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *there = nullptr;
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", root, file);
    DR_TRY(load_file(path, &there, err));
    if (index_of(there) <= index) {
        int failure = dr_fault_io_pass();
        if (failure == 0 && unlink(path) != 0 && errno != ENOENT) {
            failure = errno;
        }
        if (failure != 0) {
            return dr_fail_errno(err, failure, "remove", path);
        }
        DR_TRY(dr_dir_sync(root, err));
        DR_TRY(dr_fault_pass("catalog.table-removed", err));
    }
    return DR_OK;
}

/* Recognizes a table's file or its temporary file, and copies the table's name to `name`. */
static bool read_name(const char *file, char *name, bool *is_leftover)
{
    const char *dot = strstr(file, SUFFIX);
    size_t bytes = dot == nullptr ? 0 : (size_t)(dot - file);
    size_t length = strlen(file);
    if (bytes == 0 || bytes > DR_TABLE_NAME_BYTES_MAX) {
        return false;
    }
    memcpy(name, file, bytes);
    name[bytes] = '\0';
    *is_leftover = length > 4 && strcmp(file + length - 4, ".new") == 0;
    return dr_table_name_check(name, nullptr) == DR_OK &&
           (*is_leftover || strcmp(dot, SUFFIX) == 0);
}

/* Removes the files of unknown tables. Other files stay. */
static enum dr_code drop_unknown_files(const char *root, const struct dr_table_set *after,
                                       uint64_t index, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DIR *d = opendir(root);
    if (d == nullptr) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "open folder", root);
    }
    for (struct dirent *e = readdir(d); e != nullptr && rc == DR_OK; e = readdir(d)) {
        char name[DR_TABLE_NAME_BYTES_MAX + 1];
        bool is_leftover = false;
        if (strstr(e->d_name, DROPPED) != nullptr) {
            rc = drop_file(root, e->d_name, index, err);
        } else if (read_name(e->d_name, name, &is_leftover) &&
                   (is_leftover || dr_table_set_find(after, name) == nullptr)) {
            rc = drop_file(root, e->d_name, is_leftover ? UINT64_MAX : index, err);
        }
    }
    (void)closedir(d);
    return rc;
}

static enum dr_code drop_missing(const char *root, const struct dr_table_set *before,
                                 const struct dr_table_set *after, uint64_t index,
                                 struct dr_err *err)
{
    for (uint32_t i = 0; i < dr_table_set_count(before); i++) {
        const struct dr_table_info *old = dr_table_set_at(before, i);
        if (dr_table_set_find(after, old->name) == nullptr) {
            DR_AUTO(free) char *file = dr_asprintf("%s" SUFFIX, old->name);
            DR_TRY(note_drop(root, old, index, err));
            DR_TRY(drop_file(root, file, index, err));
        }
    }
    return DR_OK;
}

static enum dr_code make_root(const char *dir, const char *root, struct dr_err *err)
{
    if (access(root, F_OK) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_dir_make(root, err));
    return dr_dir_sync(dir, err);
}

enum dr_code dr_table_write_files(const char *dir, bool is_restore, const void *before,
                                  const void *after, uint64_t index, struct dr_err *err)
{
    if (!is_restore && before == after) {
        return DR_OK;
    }
    DR_AUTO(free) char *root = dr_asprintf("%s/tables", dir);
    DR_TRY(dr_table_set_count(after) == 0 ? DR_OK : make_root(dir, root, err));
    DR_TRY(is_restore ? drop_unknown_files(root, after, index, err)
                      : drop_missing(root, before, after, index, err));
    for (uint32_t i = 0; i < dr_table_set_count(after); i++) {
        const struct dr_table_info *t = dr_table_set_at(after, i);
        if (is_restore || dr_table_set_find(before, t->name) != t) {
            DR_TRY(write_table(root, t, index, err));
        }
    }
    return DR_OK;
}

static int is_record(const struct dirent *e)
{
    size_t length = strlen(e->d_name);
    return length > strlen(SUFFIX) && strcmp(e->d_name + length - strlen(SUFFIX), SUFFIX) == 0;
}

static enum dr_code restore_urls(const json_t *file, const char *path, struct dr_err *err)
{
    const json_t *nodes = json_object_get(json_object_get(file, "record"), "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const char *stored = json_string_value(json_array_get(json_object_get(file, "urls"), i));
        DR_AUTO(free) char *url = stored != nullptr ? table_open_url(stored) : nullptr;
        if (json_object_set_new(json_array_get(nodes, i), "url", json_string(url)) != 0) {
            return dr_fail(err, DR_CORRUPT, "%s: the URL of a node is missing", path);
        }
    }
    return DR_OK;
}

static enum dr_code read_record(json_t *list, const char *folder, const char *name,
                                bool with_secrets, struct dr_err *why)
{
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    DR_AUTO(json) json_t *file = nullptr;
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", folder, name);
    enum dr_code rc = dr_file_load(path, TABLE_FILE_BYTES_MAX, &text, &bytes, why);
    if (rc == DR_NOT_FOUND) {
        return DR_OK;
    }
    if (rc == DR_OK) {
        rc = dr_json_parse_upto(path, text, bytes, TABLE_FILE_BYTES_MAX, &file, why);
    }
    json_t *record = json_object_get(file, "record");
    if (rc == DR_INPUT || (rc == DR_OK && !json_is_object(record))) {
        return dr_fail(
            why, DR_CORRUPT,
            "%s: is not a table's record; it is rebuilt from the log when this peer starts", path);
    }
    DR_TRY(rc);
    if (with_secrets) {
        DR_TRY(restore_urls(file, path, why));
    }
    return dr_json_add(list, json_incref(record), why);
}

/* Appends the file's record to the list, unless the file has just been removed. */
static enum dr_code add_record(json_t *list, const char *folder, const char *name,
                               bool with_secrets, struct dr_err *err)
{
    struct dr_err why = {};
    enum dr_code rc = read_record(list, folder, name, with_secrets, &why);
    if (rc != DR_OK && err != nullptr) {
        *err = why;
    }
    return rc;
}

static enum dr_code read_files(const char *data_dir, bool with_secrets, json_t **out,
                               struct dr_err *err)
{
    struct dirent **entry = nullptr;
    enum dr_code rc = DR_OK;
    int count = 0;
    DR_AUTO(free) char *folder = dr_asprintf("%s/cluster/tables", data_dir);
    json_t *list = json_array();
    *out = nullptr;
    count = scandir(folder, &entry, is_record, alphasort);
    if (count < 0 && errno != ENOENT) {
        rc = dr_fail_errno(err, errno, "read folder", folder);
    }
    for (int i = 0; i < count; i++) {
        if (rc == DR_OK) {
            rc = add_record(list, folder, entry[i]->d_name, with_secrets, err);
        }
        free(entry[i]); /* scandir's */
    }
    free(entry);
    if (rc != DR_OK) {
        json_decref(list);
        return rc;
    }
    *out = list;
    return DR_OK;
}

enum dr_code dr_port_read_files(const char *data_dir, json_t **out, struct dr_err *err)
{
    return read_files(data_dir, false, out, err);
}

enum dr_code dr_port_read_files_with_secrets(const char *data_dir, json_t **out, struct dr_err *err)
{
    return read_files(data_dir, true, out, err);
}

enum dr_code dr_port_read_file_with_secrets(const char *data_dir, const char *table, json_t **out,
                                            struct dr_err *err)
{
    DR_AUTO(free) char *folder = dr_asprintf("%s/cluster/tables", data_dir);
    DR_AUTO(free) char *file = dr_asprintf("%s" SUFFIX, table);
    DR_AUTO(json) json_t *list = json_array();
    enum dr_code rc = DR_OK;
    if (dr_table_name_check(table, nullptr) == DR_OK) {
        rc = add_record(list, folder, file, true, err);
    }
    *out = json_incref(json_array_get(list, 0));
    DR_TRY(rc);
    if (*out == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "there is no sharded table \"%.64s\"", table);
    }
    return DR_OK;
}
