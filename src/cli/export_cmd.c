/* SPDX-License-Identifier: Apache-2.0 */
/* `drover archive export`: writes an archive's rows to standard output, a folder or a bucket.
 * Main thread. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/export/export.h"
#include "archive/remote/remote.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/json_build.h"
#include "base/words.h"
#include "cli/download.h"
#include "cli/remote_private.h"
#include "net/s3/s3.h"

enum { PARTIAL_NAME_BYTES_MAX = 240, DAY_BYTES = sizeof "2026-01-01", OPERATION_BYTES = 48 };

struct job {
    struct dr_cli *c;
    struct dr_cli_rows archive;
    struct dr_rows_query query;
    struct dr_export_options options;
    const char *folder;                              /* NULL: standard output */
    struct dr_s3 *bucket;                            /* instead of the folder, or NULL */
    char day[DAY_BYTES], operation[OPERATION_BYTES]; /* in the names there */
    json_t *tables;                                  /* to write: {"index", "table", "name"} */
    bool is_empty;                                   /* the archive has no rows */
    json_t *files, *companions, *warnings;
    json_t *gaps; /* that a daemon has reported */
    uint64_t rows;
};

struct sink {
    int fd;
    struct dr_s3_upload *upload; /* instead of `fd` */
    const char *name;
    bool is_terminal, has_failed;
    uint64_t rows, bytes; /* written */
    const char *text;     /* of a file that holds no rows */
    const char *table;    /* to fetch from a daemon; NULL: the only one */
};

/* Shows control characters as ?, so that rows cannot send commands to a terminal. */
static void add_printable(const char *text, size_t bytes, struct dr_str *out)
{
    for (size_t i = 0; i < bytes; i++) {
        const unsigned char c = (unsigned char)text[i];
        const bool is_c1 = c == 0xc2 && i + 1 < bytes && (unsigned char)text[i + 1] < 0xa0;
        const bool is_c0 = (c < ' ' && c != '\n' && c != '\t') || c == 0x7f;
        dr_str_addc(out, is_c0 || is_c1 ? '?' : text[i]);
        i += is_c1;
    }
}

static void warn(void *arg, const char *message)
{
    struct job *job = arg;
    DR_AUTO(str) struct dr_str line = {0};
    add_printable(message, strlen(message), &line);
    dr_cli_warn("%s", dr_str_text(&line));
    dr_json_push(&job->warnings, dr_show_text_json(message));
}

static void warn_of_missing_key(struct job *job, const char *key)
{
    char message[DR_ERR_BYTES];
    if (key != NULL) {
        (void)snprintf(message, sizeof message, "no exported row has the key %.200s", key);
        warn(job, message);
    }
}

/* Makes an error of the output give the exit code for files, and not that for a database. */
static enum dr_code at_output(struct job *job, enum dr_code rc)
{
    if (rc != DR_OK && job->bucket == NULL) {
        job->c->error_source = DR_AT_DATA;
    }
    return rc == DR_NOT_FOUND ? DR_IO : rc;
}

static enum dr_code write_piece(struct sink *sink, const char *data, size_t bytes,
                                struct dr_err *err)
{
    DR_AUTO(str) struct dr_str shown = {0};
    if (sink->is_terminal) {
        add_printable(data, bytes, &shown);
        data = shown.data;
        bytes = shown.len;
    }
    enum dr_code rc = sink->upload != NULL
                          ? dr_s3_upload_write(sink->upload, data, bytes, err)
                          : dr_file_write_all(sink->fd, sink->name, data, bytes, err);
    sink->bytes += bytes;
    return rc;
}

static json_t *gaps_of(const struct job *job)
{
    return job->c->server != NULL ? json_incref(job->gaps)
                                  : dr_archive_view_gaps(job->archive.rows);
}

static void take_remarks(struct job *job, const json_t *summary)
{
    const json_t *warnings = json_object_get(summary, "warnings");
    const json_t *gaps = json_object_get(summary, "gaps");
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        const char *message = json_string_value(json_array_get(warnings, i));
        warn(job, message != NULL ? message : "");
    }
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        bool is_known = false;
        for (size_t k = 0; k < json_array_size(job->gaps); k++) {
            is_known |= json_equal(json_array_get(job->gaps, k), json_array_get(gaps, i)) != 0;
        }
        if (!is_known) {
            dr_json_push(&job->gaps, json_incref(json_array_get(gaps, i)));
        }
    }
    warn_of_missing_key(job, dr_json_get_text(summary, "missing_key"));
}

static enum dr_code write_fetched(void *arg, const char *data, size_t bytes, struct dr_err *err)
{
    struct sink *sink = arg;
    enum dr_code rc = write_piece(sink, data, bytes, err);
    sink->has_failed = rc != DR_OK;
    return rc;
}

static enum dr_code fetch_export(struct job *job, struct sink *sink, struct dr_err *err)
{
    DR_AUTO(json) json_t *summary = NULL;
    struct dr_archive_view look = job->archive.look;
    const struct dr_download download = {&look, &job->options, write_fetched, sink};
    look.table = sink->table != NULL ? sink->table : look.table;
    enum dr_code rc = dr_cli_download(job->c, &download, &summary, err);
    sink->rows = dr_json_get_count(summary, "rows");
    take_remarks(job, summary);
    return sink->has_failed ? at_output(job, rc) : rc;
}

static enum dr_code write_export(struct job *job, struct dr_export *x, struct sink *sink,
                                 struct dr_err *err)
{
    for (;;) {
        const void *data = NULL;
        size_t bytes = 0;
        enum dr_code rc = dr_export_next(x, &data, &bytes, err);
        if (atomic_load(&job->c->stop->is_asked)) {
            return dr_fail(err, DR_STOPPED, "interrupted; %s was not written", sink->name);
        }
        sink->rows = dr_export_count(x);
        DR_TRY(rc);
        if (bytes == 0) {
            warn_of_missing_key(job, dr_rows_missing_key(job->archive.rows));
            return DR_OK;
        }
        rc = at_output(job, write_piece(sink, data, bytes, err));
        dr_fault_point("export.piece");
        DR_TRY(rc);
    }
}

static enum dr_code export_to_output(struct job *job, struct dr_err *err)
{
    struct sink sink = {
        .fd = STDOUT_FILENO, .name = "standard output", .is_terminal = isatty(STDOUT_FILENO) != 0};
    struct dr_export *x = NULL;
    if (job->c->server != NULL) {
        return fetch_export(job, &sink, err);
    }
    enum dr_code rc = dr_export_open(job->archive.rows, &job->query, &job->options, &x, err);
    if (rc == DR_INPUT && job->query.table == NULL && job->query.filter == NULL &&
        job->query.key_count == 0 && dr_rows_table_count(job->archive.rows) > 1 &&
        !dr_export_contains_several_tables(job->options.format)) {
        dr_wrap(err, "choose --table NAME or --output FOLDER");
    }
    if (rc == DR_OK) {
        rc = write_export(job, x, &sink, err);
    }
    dr_export_close(x);
    return rc;
}

/* ---- a folder ---- */

static enum dr_code refuse_existing(const char *path, struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED, "%s exists already; remove it, or choose another --output",
                   path);
}

static enum dr_code rename_to_new(const char *from, const char *to, struct dr_err *err)
{
    /* NFS has no such rename, but it has links. The caller removes `from`. */
    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0 ||
        ((errno == EINVAL || errno == ENOSYS) && link(from, to) == 0)) {
        return DR_OK;
    }
    return errno == EEXIST ? refuse_existing(to, err) : dr_fail_errno(err, errno, "create", to);
}

static enum dr_code fill_file(struct job *job, struct dr_export *x, struct sink *sink,
                              struct dr_err *err)
{
    if (sink->text != NULL) {
        return at_output(job, write_piece(sink, sink->text, strlen(sink->text), err));
    }
    return x != NULL ? write_export(job, x, sink, err) : fetch_export(job, sink, err);
}

static const char *name_in_bucket(const struct job *job, const char *url)
{
    return url + strlen(dr_s3_url(job->bucket)) + 1;
}

static enum dr_code write_object(struct job *job, struct dr_export *x, struct sink *sink,
                                 struct dr_err *err)
{
    DR_TRY(dr_s3_upload_create(job->bucket, name_in_bucket(job, sink->name), &sink->upload, err));
    enum dr_code rc = fill_file(job, x, sink, err);
    if (rc == DR_OK) {
        rc = dr_s3_upload_finish(sink->upload, err);
    }
    dr_s3_upload_destroy(sink->upload);
    return rc;
}

static enum dr_code fill_and_name(struct job *job, struct dr_export *x, struct sink *sink,
                                  const char *partial, struct dr_err *err)
{
    DR_TRY(fill_file(job, x, sink, err));
    DR_TRY(at_output(job, dr_file_sync(sink->fd, sink->name, err)));
    return at_output(job, rename_to_new(partial, sink->name, err));
}

/* The file gets its name only when it is complete and synced. */
static enum dr_code write_file(struct job *job, struct dr_export *x, struct sink *sink,
                               struct dr_err *err)
{
    if (job->bucket != NULL) {
        return write_object(job, x, sink, err);
    }
    const char *name = strrchr(sink->name, '/') + 1;
    DR_AUTO(free) char *folder = dr_strndup(sink->name, (size_t)(name - sink->name));
    DR_AUTO(free)
    char *partial = dr_asprintf("%s.%.*s.XXXXXX", folder, PARTIAL_NAME_BYTES_MAX, name);
    DR_TRY(at_output(job, dr_dir_make(folder, err)));
    sink->fd = mkostemp(partial, O_CLOEXEC);
    if (sink->fd < 0) {
        return at_output(job, dr_fail_errno(err, errno, "create", sink->name));
    }
    const enum dr_code rc = fill_and_name(job, x, sink, partial, err);
    (void)close(sink->fd);
    (void)unlink(partial);
    DR_TRY(rc);
    return at_output(job, dr_dir_sync(folder, err));
}

static enum dr_code check_free(struct job *job, const json_t *file, const char *path,
                               struct dr_err *err)
{
    struct stat found;
    uint64_t bytes = 0;
    if (job->bucket == NULL) {
        return lstat(path, &found) == 0 ? refuse_existing(path, err) : DR_OK;
    }
    enum dr_code rc = dr_s3_stat(job->bucket, name_in_bucket(job, path), 0, &bytes, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc == DR_OK ? refuse_existing(path, err) : rc;
}

static enum dr_code export_table(struct job *job, const json_t *file, const char *path,
                                 struct dr_err *err)
{
    struct sink sink = {.fd = -1, .name = path, .table = dr_json_get_string(file, "table")};
    struct dr_rows_query query = job->query;
    struct dr_export *x = NULL;
    char rows[32];
    char bytes[32];
    if (job->c->server == NULL) {
        query.table =
            dr_rows_table_at(job->archive.rows, (uint32_t)dr_json_get_integer(file, "index"));
        DR_TRY(dr_export_open(job->archive.rows, &query, &job->options, &x, err));
    }
    const enum dr_code rc = write_file(job, x, &sink, err);
    dr_export_close(x);
    DR_TRY(rc);
    job->rows += sink.rows;
    dr_json_push(&job->files, json_pack("{s:s, s:o, s:I, s:I}", "table", sink.table, "path",
                                        dr_show_text_json(path), "rows", (json_int_t)sink.rows,
                                        "bytes", (json_int_t)sink.bytes));
    if (!job->c->is_json) {
        (void)printf("%s: %s row%s, %s\n", path, dr_human_count(sink.rows, rows, sizeof rows),
                     sink.rows == 1 ? "" : "s", dr_human_bytes(sink.bytes, bytes, sizeof bytes));
        (void)fflush(stdout);
    }
    return DR_OK;
}

typedef enum dr_code file_fn(struct job *job, const json_t *file, const char *path,
                             struct dr_err *err);

/* In a bucket, each table has a folder with one folder a day, as query engines expect. Files that
 * come with companions stay together instead. */
static void add_folder(const struct job *job, struct dr_str *path)
{
    if (job->bucket == NULL) {
        dr_str_add(path, job->folder);
        dr_str_add(path, job->folder[strlen(job->folder) - 1] == '/' ? "" : "/");
    } else if (json_object_size(job->companions) > 0) {
        dr_str_addf(path, "%s/day=%s/%s/", dr_s3_url(job->bucket), job->day, job->operation);
    } else {
        dr_str_addf(path, "%s/", dr_s3_url(job->bucket));
    }
}

static void add_path(const struct job *job, const char *name, struct dr_str *path)
{
    const char *format = job->options.format;
    add_folder(job, path);
    dr_str_add(path, name);
    if (job->bucket != NULL && json_object_size(job->companions) == 0) {
        path->len -= strlen(format) + 1;
        dr_str_addf(path, "/day=%s/%s.%s", job->day, job->operation, format);
    }
}

static enum dr_code for_each_file(struct job *job, file_fn *visit, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str path = {0};
    DR_JSON_EACH (file, job->tables) {
        dr_str_clear(&path);
        add_path(job, dr_json_get_string(file, "name"), &path);
        DR_TRY(visit(job, file, path.data, err));
    }
    return DR_OK;
}

static enum dr_code put_companions(struct job *job, bool is_check, struct dr_err *err)
{
    DR_JSON_MEMBERS (name, text, job->companions) {
        struct dr_str made = {0};
        add_folder(job, &made);
        dr_str_add(&made, name);
        DR_AUTO(free) char *path = dr_str_take(&made);
        struct sink sink = {.fd = -1, .name = path, .text = json_string_value(text)};
        DR_TRY(is_check ? check_free(job, NULL, path, err) : write_file(job, NULL, &sink, err));
    }
    return DR_OK;
}

/* The day is that on which the operation was stored, so every machine chooses the same names. */
static enum dr_code name_operation(struct job *job, struct dr_err *err)
{
    struct dr_manifest manifest;
    const struct dr_archive_location *location = dr_rows_location(job->archive.rows);
    enum dr_code rc = dr_manifest_load(location, &manifest, err);
    const char *created = dr_json_get_text(manifest.facts, "created_at");
    const bool has_day = created != NULL && strspn(created, "0123456789-") == DAY_BYTES - 1;
    dr_copy_text(job->day, sizeof job->day, has_day ? created : "unknown");
    (void)snprintf(job->operation, sizeof job->operation, "op-%" PRId64 "-%.12s",
                   location->written_op_id != 0 ? location->written_op_id : location->op_id,
                   location->op_uid[0] != '\0' ? location->op_uid : location->installation);
    dr_manifest_fini(&manifest);
    if (rc == DR_UNREACHABLE || rc == DR_NOMEM) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

static enum dr_code list_files(struct job *job, struct dr_err *err)
{
    struct dr_rows *rows = job->archive.rows;
    DR_AUTO(str) struct dr_str name = {0};
    if (job->folder != NULL && dr_remote_is_url(job->folder)) {
        DR_TRY(name_operation(job, err));
    }
    DR_TRY(dr_rows_select(rows, &job->query, err));
    DR_TRY(dr_export_companions(rows, &job->query, &job->options, &job->companions, err));
    job->tables = json_array();
    job->is_empty = dr_rows_table_count(rows) == 0;
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        if (dr_export_has_table(&job->query, table)) {
            dr_str_clear(&name);
            dr_export_add_path(rows, table, job->options.format, &name);
            dr_json_push(&job->tables, json_pack("{s:I, s:s, s:s}", "index", (json_int_t)i, "table",
                                                 table->shown, "name", dr_str_text(&name)));
        }
    }
    return job->tables == NULL ? dr_fail_text(err) : DR_OK;
}

/* A daemon writes no file. It tells its client which ones to fetch. */
static enum dr_code list_for_client(struct job *job, struct dr_err *err)
{
    DR_TRY(list_files(job, err));
    job->c->served->export =
        json_pack("{s:O, s:O, s:O, s:b, s:s, s:s}", "tables", job->tables, "companions",
                  job->companions, "warnings", job->warnings, "empty", (int)job->is_empty, "day",
                  job->day, "operation", job->operation);
    return job->c->served->export == NULL ? dr_fail_text(err) : DR_OK;
}

static bool stays_inside(const char *name)
{
    return name[0] != '\0' && !dr_starts_with(name, "../") && strstr(name, "/../") == NULL;
}

/* The daemon chooses the names, but not where they lie on this machine. */
static enum dr_code check_names(const struct job *job, struct dr_err *err)
{
    const char *name = NULL;
    json_t *text = NULL;
    bool is_good = true;
    for (size_t i = 0; i < json_array_size(job->tables); i++) {
        name = dr_json_get_string(json_array_get(job->tables, i), "name");
        is_good = is_good && stays_inside(name) && strlen(name) > strlen(job->options.format);
    }
    json_object_foreach(job->companions, name, text)
    {
        is_good = is_good && stays_inside(name) && json_is_string(text);
    }
    return is_good && job->tables != NULL
               ? DR_OK
               : dr_fail(err, DR_UNREACHABLE, "this is not a list of files from drover");
}

static enum dr_code fetch_list(struct job *job, struct dr_err *err)
{
    DR_AUTO(json) json_t *body = NULL;
    DR_AUTO(json) json_t *output = NULL;
    int exit_code = 0;
    DR_TRY(dr_cli_call_body(job->c, &body, err));
    DR_TRY(dr_cli_call(job->c, body, &output, &exit_code, err));
    const json_t *list = json_object_get(output, "export");
    job->tables = json_incref(json_object_get(list, "tables"));
    job->companions = json_incref(json_object_get(list, "companions"));
    job->is_empty = dr_json_get_flag(list, "empty");
    (void)json_array_extend(job->warnings, json_object_get(list, "warnings"));
    dr_copy_text(job->day, sizeof job->day, dr_json_get_string(list, "day"));
    dr_copy_text(job->operation, sizeof job->operation, dr_json_get_string(list, "operation"));
    return check_names(job, err);
}

static enum dr_code export_to_folder(struct job *job, struct dr_err *err)
{
    DR_TRY(job->c->server != NULL ? fetch_list(job, err) : list_files(job, err));
    if (dr_remote_is_url(job->folder)) {
        DR_TRY(dr_s3_create(job->folder, &job->bucket, err));
    }
    DR_TRY(put_companions(job, true, err));
    DR_TRY(for_each_file(job, check_free, err));
    dr_cli_become_graceful(job->c); /* to remove a partial file */
    if (job->archive.rows != NULL) {
        dr_rows_stop_when(job->archive.rows, &job->c->stop->is_asked);
    }
    DR_TRY(for_each_file(job, export_table, err));
    DR_TRY(put_companions(job, false, err));
    if (job->is_empty && json_object_size(job->companions) == 0) {
        dr_cli_say(job->c, "The archive has no rows, so no file was written.");
    }
    if (!job->c->is_json) {
        return DR_OK;
    }
    return dr_cli_put_json(json_pack("{s:s, s:I, s:O, s:O, s:o}", "format", job->options.format,
                                     "rows", (json_int_t)job->rows, "files", job->files, "warnings",
                                     job->warnings, "gaps", gaps_of(job)),
                           err);
}

/* ---- the command ---- */

static enum dr_code check_options(const struct job *job, struct dr_err *err)
{
    bool is_binary = false;
    if (dr_export_check_format(job->options.format, &is_binary, err) != DR_OK) {
        dr_wrap(err, "--format");
        return DR_USAGE;
    }
    if (job->folder != NULL && job->folder[0] == '\0') {
        return dr_fail(err, DR_USAGE, "--output needs the name of a folder");
    }
    if (is_binary && job->folder == NULL && job->c->served == NULL && isatty(STDOUT_FILENO) != 0) {
        return dr_fail(err, DR_USAGE,
                       "%s is a binary format; redirect it to a file, or add --output FOLDER",
                       job->options.format);
    }
    return DR_OK;
}

static enum dr_code run_job(struct job *job, struct dr_err *err)
{
    struct dr_cli *c = job->c;
    DR_TRY(check_options(job, err));
    if (c->server != NULL) {
        dr_cli_read_look(c, &job->archive);
    } else {
        DR_TRY(dr_cli_open_rows(c, &job->archive, err));
        DR_TRY(dr_archive_view_query(job->archive.rows, &job->archive.look, &job->query, err));
    }
    if (c->served != NULL) {
        return list_for_client(job, err);
    }
    DR_TRY(job->folder == NULL ? export_to_output(job, err) : export_to_folder(job, err));
    return dr_cli_report_gaps(gaps_of(job), err);
}

enum dr_code dr_cli_archive_export(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    const char *output = dr_args_text(c->args, "output", "-");
    struct job job = {.c = c,
                      .options = {.format = dr_args_text(c->args, "format", "jsonl"),
                                  .is_exact = dr_args_has(c->args, "exact"),
                                  .warn = warn,
                                  .warn_arg = &job},
                      .folder = strcmp(output, "-") == 0 ? NULL : output,
                      .files = json_array(),
                      .warnings = json_array(),
                      .gaps = json_array()};
    const enum dr_code rc = run_job(&job, err);
    dr_s3_destroy(job.bucket);
    dr_archive_view_query_fini(&job.query);
    dr_cli_close_rows(&job.archive);
    json_decref(job.tables);
    json_decref(job.gaps);
    json_decref(job.files);
    json_decref(job.companions);
    json_decref(job.warnings);
    return rc;
}
