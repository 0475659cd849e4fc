/* SPDX-License-Identifier: Apache-2.0 */
/* `drover archive export`: writes archived rows to standard output, a folder or a bucket.
 * Main thread. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/remote/remote.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/json_build.h"
#include "base/words.h"
#include "cli/commands/get_back/download.h"
#include "cli/commands/get_back/export_list.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/commands/get_back/look_private.h"
#include "cli/dispatch/dispatch.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/state/history.h"
#include "engine/operation/show.h"
#include "net/s3/s3.h"

constexpr int PARTIAL_NAME_BYTES_MAX = 240;

struct job {
    struct dr_cli *c;
    struct dr_op_filter filter;
    bool has_several;
    int64_t op_id; /* with several: the one at hand */
    struct dr_cli_rows archive;
    struct dr_rows_query query;
    struct dr_export_options options;
    const char *folder;        /* NULL: standard output */
    struct dr_s3 *bucket;      /* instead of the folder, or NULL */
    json_t *archives, *layout; /* see export_list.h */
    json_t *files, *warnings, *gaps;
    uint64_t rows;
};

struct sink {
    int fd;
    struct dr_s3_upload *upload; /* instead of `fd` */
    const char *name;
    const char *folder; /* with `partial`, the template of the file that `fd` is to become */
    char *partial;
    bool is_terminal, has_failed;
    uint64_t rows, bytes;         /* written */
    bool is_in_header, is_quoted; /* of a further CSV file, which is dropped */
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
    DR_AUTO(str) struct dr_str line = {};
    if (job->c->server != nullptr && dr_json_lists(job->warnings, message)) {
        return; /* the list and each download of an operation repeat it */
    }
    add_printable(message, strlen(message), &line);
    dr_cli_warn("%s", dr_str_text(&line));
    dr_json_push(&job->warnings, dr_show_text_json(message));
}

static void warn_of_missing_key(struct job *job, const char *key)
{
    char message[DR_ERR_BYTES];
    if (key != nullptr && !job->has_several) {
        (void)snprintf(message, sizeof message, "no exported row has the key %.200s", key);
        warn(job, message);
    }
}

/* Makes an error of the output give the exit code for files, and not that for a database. */
static enum dr_code at_output(struct job *job, enum dr_code rc)
{
    if (rc != DR_OK && job->bucket == nullptr) {
        job->c->error_source = DR_AT_DATA;
    }
    return rc == DR_NOT_FOUND ? DR_IO : rc;
}

/* Called once the export has opened, so that a mistake leaves no empty folder. */
static enum dr_code create_file(struct job *job, struct sink *sink, struct dr_err *err)
{
    if (sink->partial == nullptr || sink->fd >= 0) {
        return DR_OK;
    }
    DR_TRY(at_output(job, dr_dir_make(sink->folder, err)));
    sink->fd = mkostemp(sink->partial, O_CLOEXEC);
    return sink->fd < 0 ? at_output(job, dr_fail_errno(err, errno, "create", sink->name)) : DR_OK;
}

static enum dr_code write_piece(struct sink *sink, const char *data, size_t bytes,
                                struct dr_err *err)
{
    DR_AUTO(str) struct dr_str shown = {};
    for (; sink->is_in_header && bytes > 0; data++, bytes--) {
        sink->is_quoted ^= *data == '"';
        sink->is_in_header = sink->is_quoted || *data != '\n';
    }
    if (sink->is_terminal) {
        add_printable(data, bytes, &shown);
        data = shown.data;
        bytes = shown.len;
    }
    enum dr_code rc = sink->upload != nullptr
                          ? dr_s3_upload_write(sink->upload, data, bytes, err)
                          : dr_file_write_all(sink->fd, sink->name, data, bytes, err);
    sink->bytes += bytes;
    return rc;
}

static void take_gaps(struct job *job, json_t *gaps)
{
    DR_JSON_EACH (gap, gaps) {
        bool is_known = false;
        if (job->has_several) {
            (void)json_object_set_new(gap, "operation", json_integer(job->op_id));
        }
        DR_JSON_EACH (known, job->gaps) {
            is_known |= json_equal(known, gap) != 0;
        }
        if (!is_known) {
            dr_json_push(&job->gaps, json_incref(gap));
        }
    }
}

static void close_archive(struct job *job)
{
    DR_AUTO(json)
    json_t *gaps = job->archive.rows != nullptr ? dr_archive_view_gaps(job->archive.rows) : nullptr;
    take_gaps(job, gaps);
    dr_archive_view_query_fini(&job->query);
    dr_cli_close_rows(&job->archive);
}

static enum dr_code read_query(struct job *job, struct dr_err *err)
{
    job->archive.look.from = job->filter.from;
    job->archive.look.upto = job->filter.upto;
    return dr_archive_view_query(job->archive.rows, &job->archive.look, &job->query, err);
}

static enum dr_code write_fetched(void *arg, const char *data, size_t bytes, struct dr_err *err)
{
    struct sink *sink = arg;
    enum dr_code rc = write_piece(sink, data, bytes, err);
    sink->has_failed = rc != DR_OK;
    return rc;
}

/* `table` is NULL for the one of the command line. */
static enum dr_code fetch_export(struct job *job, const char *table, struct sink *sink,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *summary = nullptr;
    struct dr_archive_view look = job->archive.look;
    const struct dr_download download = {job->op_id, &look, &job->options, write_fetched, sink};
    look.from = job->filter.from;
    look.upto = job->filter.upto;
    look.table = table != nullptr ? table : look.table;
    DR_TRY(create_file(job, sink, err));
    enum dr_code rc = dr_cli_download(job->c, &download, &summary, err);
    sink->rows += dr_json_get_count(summary, "rows");
    DR_JSON_EACH (message, json_object_get(summary, "warnings")) {
        warn(job, dr_or_empty(json_string_value(message)));
    }
    take_gaps(job, json_object_get(summary, "gaps"));
    warn_of_missing_key(job, dr_json_get_text(summary, "missing_key"));
    return sink->has_failed ? at_output(job, rc) : rc;
}

static enum dr_code write_export(struct job *job, struct dr_export *x, struct sink *sink,
                                 struct dr_err *err)
{
    DR_TRY(create_file(job, sink, err));
    for (;;) {
        const void *data = nullptr;
        size_t bytes = 0;
        enum dr_code rc = dr_export_next(x, &data, &bytes, err);
        if (atomic_load(&job->c->stop->is_asked)) {
            return dr_fail(err, DR_STOPPED, "interrupted; %s was not written", sink->name);
        }
        DR_TRY(rc);
        if (bytes == 0) {
            sink->rows += dr_export_count(x);
            warn_of_missing_key(job, dr_rows_missing_key(job->archive.rows));
            return DR_OK;
        }
        rc = at_output(job, write_piece(sink, data, bytes, err));
        dr_fault_point("export.piece");
        DR_TRY(rc);
    }
}

static enum dr_code write_query(struct job *job, const struct dr_rows_query *query,
                                struct sink *sink, struct dr_err *err)
{
    struct dr_export *x = nullptr;
    DR_TRY(dr_export_open(job->archive.rows, query, &job->options, &x, err));
    const enum dr_code rc = write_export(job, x, sink, err);
    dr_export_close(x);
    return rc;
}

static enum dr_code write_part(struct job *job, const json_t *part, struct sink *sink,
                               struct dr_err *err)
{
    const int64_t op_id = job->has_several ? dr_json_get_integer(part, "id") : job->op_id;
    if (job->c->server != nullptr) {
        job->op_id = op_id;
        return fetch_export(job, dr_json_get_string(part, "table"), sink, err);
    }
    if (op_id != job->op_id) {
        close_archive(job);
        job->op_id = op_id;
        DR_TRY(dr_cli_export_open(job->c, op_id, &job->archive, err));
        DR_TRY(read_query(job, err));
    }
    struct dr_rows_query query = job->query;
    query.with_namesakes = false;
    dr_rows_stop_when(job->archive.rows, &job->c->stop->is_asked);
    if (job->has_several) { /* a running operation may have more tables by now */
        DR_TRY(dr_rows_find_table(job->archive.rows, dr_json_get_string(part, "table"),
                                  &query.table, err));
    } else {
        query.table =
            dr_rows_table_at(job->archive.rows, (uint32_t)dr_json_get_integer(part, "index"));
    }
    return write_query(job, &query, sink, err);
}

static enum dr_code fill_file(struct job *job, const json_t *file, struct sink *sink,
                              struct dr_err *err)
{
    const char *text = dr_json_get_text(file, "text");
    if (text != nullptr) {
        DR_TRY(create_file(job, sink, err));
        return at_output(job, write_piece(sink, text, strlen(text), err));
    }
    DR_JSON_EACH (part, json_object_get(file, "parts")) {
        sink->is_in_header = sink->bytes > 0 && strcmp(job->options.format, "csv") == 0;
        DR_TRY(write_part(job, part, sink, err));
    }
    return DR_OK;
}

/* ---- standard output ---- */

static enum dr_code check_one_file(const struct job *job, struct dr_err *err)
{
    const char *format = job->options.format;
    const json_t *first = json_array_get(job->layout, 0);
    const json_t *second = json_array_get(job->layout, 1);
    if (second != nullptr && !dr_export_contains_several_tables(format)) {
        return json_equal(json_object_get(first, "table"), json_object_get(second, "table"))
                   ? dr_fail(
                         err, DR_INPUT,
                         "these operations have \"%.200s\" in several stores, or with different "
                         "columns; choose --output FOLDER",
                         dr_json_get_string(first, "table"))
                   : dr_fail(err, DR_INPUT,
                             "a %s file holds one table, and these operations have several; choose "
                             "--table NAME or --output FOLDER",
                             format);
    }
    return dr_json_get_length(first, "parts") > 1 && strcmp(format, "parquet") == 0
               ? dr_fail(err, DR_INPUT,
                         "each operation needs its own Parquet file; choose --output FOLDER")
               : DR_OK;
}

static enum dr_code export_to_output(struct job *job, struct dr_err *err)
{
    struct sink sink = {
        .fd = STDOUT_FILENO, .name = "standard output", .is_terminal = isatty(STDOUT_FILENO) != 0};
    if (job->has_several) {
        DR_TRY(check_one_file(job, err));
        DR_JSON_EACH (file, job->layout) {
            DR_TRY(fill_file(job, file, &sink, err));
        }
        job->rows = sink.rows;
        return DR_OK;
    }
    if (job->c->server != nullptr) {
        return fetch_export(job, nullptr, &sink, err);
    }
    const enum dr_code rc = write_query(job, &job->query, &sink, err);
    if (rc == DR_INPUT && job->query.table == nullptr && job->query.filter == nullptr &&
        job->query.key_count == 0 && dr_rows_table_count(job->archive.rows) > 1 &&
        !dr_export_contains_several_tables(job->options.format)) {
        dr_wrap(err, "choose --table NAME or --output FOLDER");
    }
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

static const char *name_in_bucket(const struct job *job, const char *url)
{
    return url + strlen(dr_s3_url(job->bucket)) + 1;
}

static enum dr_code write_object(struct job *job, const json_t *file, struct sink *sink,
                                 struct dr_err *err)
{
    DR_TRY(dr_s3_upload_create(job->bucket, name_in_bucket(job, sink->name), &sink->upload, err));
    enum dr_code rc = fill_file(job, file, sink, err);
    if (rc == DR_OK) {
        rc = dr_s3_upload_finish(sink->upload, err);
    }
    dr_s3_upload_destroy(sink->upload);
    return rc;
}

static enum dr_code fill_and_name(struct job *job, const json_t *file, struct sink *sink,
                                  const char *partial, struct dr_err *err)
{
    DR_TRY(fill_file(job, file, sink, err));
    DR_TRY(at_output(job, dr_file_sync(sink->fd, sink->name, err)));
    return at_output(job, rename_to_new(partial, sink->name, err));
}

/* The file gets its name only when it is complete and synced. */
static enum dr_code write_file(struct job *job, const json_t *file, struct sink *sink,
                               struct dr_err *err)
{
    if (job->bucket != nullptr) {
        return write_object(job, file, sink, err);
    }
    const char *name = strrchr(sink->name, '/') + 1;
    DR_AUTO(free) char *folder = dr_strndup(sink->name, (size_t)(name - sink->name));
    DR_AUTO(free)
    char *partial = dr_asprintf("%s.%.*s.XXXXXX", folder, PARTIAL_NAME_BYTES_MAX, name);
    sink->folder = folder;
    sink->partial = partial;
    const enum dr_code rc = fill_and_name(job, file, sink, partial, err);
    if (sink->fd >= 0) {
        (void)close(sink->fd);
        (void)unlink(partial);
    }
    sink->folder = sink->partial = nullptr;
    DR_TRY(rc);
    return at_output(job, dr_dir_sync(folder, err));
}

static enum dr_code check_free(struct job *job, const json_t *file, const char *path,
                               struct dr_err *err)
{
    struct stat found;
    uint64_t bytes = 0;
    if (job->bucket == nullptr) {
        return lstat(path, &found) == 0 ? refuse_existing(path, err) : DR_OK;
    }
    enum dr_code rc = dr_s3_stat(job->bucket, name_in_bucket(job, path), 0, &bytes, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc == DR_OK ? refuse_existing(path, err) : rc;
}

static enum dr_code export_file(struct job *job, const json_t *file, const char *path,
                                struct dr_err *err)
{
    struct sink sink = {.fd = -1, .name = path};
    char rows[32];
    char bytes[32];
    DR_AUTO(json) json_t *ids = json_array();
    DR_JSON_EACH (part, json_object_get(file, "parts")) {
        dr_json_push(&ids, dr_json_share(part, "id"));
    }
    DR_TRY(write_file(job, file, &sink, err));
    if (json_object_get(file, "text") != nullptr) {
        return DR_OK;
    }
    job->rows += sink.rows;
    dr_json_push(&job->files,
                 json_pack("{s:s, s:s, s:o, s:I, s:I, s:O*}", "table",
                           dr_json_get_string(file, "table"), "action",
                           dr_json_get_string(file, "action"), "path", dr_show_text_json(path),
                           "rows", (json_int_t)sink.rows, "bytes", (json_int_t)sink.bytes,
                           "operations", job->has_several ? ids : nullptr));
    if (!job->c->is_json) {
        (void)printf("%s: %s row%s, %s", path, dr_human_count(sink.rows, rows, sizeof rows),
                     sink.rows == 1 ? "" : "s", dr_human_bytes(sink.bytes, bytes, sizeof bytes));
        if (job->has_several) {
            (void)printf(json_array_size(ids) == 1 ? ", from operation %lld"
                                                   : ", from %lld operations",
                         json_array_size(ids) == 1 ? json_integer_value(json_array_get(ids, 0))
                                                   : (long long)json_array_size(ids));
        }
        (void)fputc('\n', stdout);
        (void)fflush(stdout);
    }
    return DR_OK;
}

typedef enum dr_code file_fn(struct job *job, const json_t *file, const char *path,
                             struct dr_err *err);

static enum dr_code for_each_file(struct job *job, file_fn *visit, struct dr_err *err)
{
    const char *folder = job->bucket != nullptr ? dr_s3_url(job->bucket) : job->folder;
    DR_JSON_EACH (file, job->layout) {
        DR_AUTO(free)
        char *path = dr_asprintf("%s%s%s", folder, folder[strlen(folder) - 1] == '/' ? "" : "/",
                                 dr_json_get_string(file, "path"));
        DR_TRY(visit(job, file, path, err));
    }
    return DR_OK;
}

static enum dr_code export_to_folder(struct job *job, struct dr_err *err)
{
    if (dr_remote_is_url(job->folder)) {
        DR_TRY(dr_s3_create(job->folder, &job->bucket, err));
    }
    DR_TRY(for_each_file(job, check_free, err));
    dr_cli_become_graceful(job->c); /* to remove a partial file */
    DR_TRY(for_each_file(job, export_file, err));
    if (json_array_size(job->layout) == 0 && !job->has_several) {
        dr_cli_say(job->c, "The archive has no rows, so no file was written.");
    }
    close_archive(job);
    return !job->c->is_json
               ? DR_OK
               : dr_cli_put_json(json_pack("{s:s, s:I, s:O, s:O, s:O}", "format",
                                           job->options.format, "rows", (json_int_t)job->rows,
                                           "files", job->files, "warnings", job->warnings, "gaps",
                                           job->gaps),
                                 err);
}

/* ---- the list ---- */

static enum dr_code list_archives(struct job *job, struct dr_err *err)
{
    if (job->has_several) {
        return dr_cli_export_choose(job->c, &job->filter, &job->options, &job->archives, err);
    }
    DR_AUTO(json) json_t *one = nullptr;
    DR_TRY(dr_cli_export_describe(job->archive.rows, &job->query, &job->options,
                                  job->folder != nullptr && dr_remote_is_url(job->folder), &one,
                                  err));
    job->archives = json_pack("[O]", one);
    return DR_OK;
}

/* A daemon writes no file. It tells its client which ones to fetch. */
static enum dr_code list_for_client(struct job *job, struct dr_err *err)
{
    DR_TRY(list_archives(job, err));
    json_t *list = job->has_several ? json_pack("{s:O}", "archives", job->archives)
                                    : json_incref(json_array_get(job->archives, 0));
    dr_json_put(&list, "warnings", json_incref(job->warnings));
    job->c->served->export = list;
    return list == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code fetch_list(struct job *job, struct dr_err *err)
{
    DR_AUTO(json) json_t *body = nullptr;
    DR_AUTO(json) json_t *output = nullptr;
    int exit_code = 0;
    DR_TRY(dr_cli_call_body(job->c, &body, err));
    DR_TRY(dr_cli_call(job->c, body, &output, &exit_code, err));
    json_t *list = json_object_get(output, "export");
    job->archives =
        job->has_several ? json_incref(json_object_get(list, "archives")) : json_pack("[O]", list);
    (void)json_array_extend(job->warnings, json_object_get(list, "warnings"));
    return DR_OK;
}

static bool has_several_actions(const json_t *archives)
{
    const char *first = nullptr;
    DR_JSON_EACH (archive, archives) {
        if (dr_json_get_length(archive, "tables") == 0) {
            continue;
        }
        if (first != nullptr && strcmp(first, dr_cli_export_action(archive)) != 0) {
            return true;
        }
        first = dr_cli_export_action(archive);
    }
    return false;
}

static void warn_of_changed_rows(struct job *job)
{
    DR_JSON_EACH (archive, job->archives) {
        const char *action = dr_cli_export_action(archive);
        if (strcmp(action, "deleted") != 0) {
            DR_AUTO(free)
            char *message = dr_asprintf("the rows of operation %lld were %s, not deleted",
                                        dr_json_get_integer(archive, "id"), action);
            warn(job, message);
        }
    }
}

/* Binary files cannot be joined, so each operation has its own, as in a bucket.
 *
 * Masked and updated rows still exist, so they must not pass for deleted ones. Where they would
 * meet other rows, they get folders of their own; a bucket collects the exports of many periods.
 * Otherwise they get a warning, unless the user has named just their operations. */
static enum dr_code lay_out(struct job *job, bool is_binary, struct dr_err *err)
{
    DR_TRY(job->c->server != nullptr ? fetch_list(job, err) : list_archives(job, err));
    const bool has_files = job->folder != nullptr;
    const bool is_bucket = has_files && dr_remote_is_url(job->folder);
    const bool is_period = job->c->word_count == 0;
    const bool is_mixed = has_several_actions(job->archives);
    const struct dr_export_layout layout = {
        .is_by_day = is_bucket || (has_files && job->has_several && is_binary),
        .sets_changes_apart = has_files && (is_mixed || (is_bucket && is_period))};
    if (!layout.sets_changes_apart && (is_mixed || is_period)) {
        warn_of_changed_rows(job);
    }
    DR_JSON_EACH (archive, job->folder == nullptr ? job->archives : nullptr) {
        (void)json_object_del(archive, "companions");
    }
    return dr_cli_export_lay_out(job->archives, job->options.format, layout, &job->layout, err);
}

/* ---- the command ---- */

static enum dr_code check_options(struct job *job, bool *is_binary_out, struct dr_err *err)
{
    DR_TRY(dr_cli_read_filter(job->c, &job->filter, err));
    if (job->c->word_count == 0 && !dr_history_is_filtered(&job->filter)) {
        return dr_fail(err, DR_USAGE,
                       "drover archive export needs OP or PATH, or options such as --since 7d");
    }
    if (job->c->word_count > 0 && job->filter.store != nullptr) {
        return dr_fail(err, DR_USAGE, "--store chooses operations, so it cannot follow OP or PATH");
    }
    if (dr_export_check_format(job->options.format, is_binary_out, err) != DR_OK) {
        dr_wrap(err, "--format");
        return DR_USAGE;
    }
    if (job->folder != nullptr && job->folder[0] == '\0') {
        return dr_fail(err, DR_USAGE, "--output needs the name of a folder");
    }
    if (*is_binary_out && job->folder == nullptr && job->c->served == nullptr &&
        isatty(STDOUT_FILENO) != 0) {
        return dr_fail(err, DR_USAGE,
                       "%s is a binary format; redirect it to a file, or add --output FOLDER",
                       job->options.format);
    }
    return DR_OK;
}

/* An archive that was opened by its folder has no record of rollbacks. */
static void warn_of_returns(struct job *job)
{
    struct dr_op op;
    const int64_t op_id = dr_json_get_integer(job->archive.about, "operation");
    if (job->archive.bare.count == 0 && dr_queue_op(job->c->queue, op_id, &op, nullptr) == DR_OK) {
        dr_cli_export_warn_of_returns(job->c, &op, &job->options);
    }
}

static enum dr_code run_job(struct job *job, struct dr_err *err)
{
    struct dr_cli *c = job->c;
    bool is_binary = false;
    DR_TRY(check_options(job, &is_binary, err));
    if (c->server != nullptr) {
        dr_cli_read_look(c, &job->archive);
    } else if (!job->has_several) {
        DR_TRY(dr_cli_open_rows(c, &job->archive, err));
        DR_TRY(read_query(job, err));
        warn_of_returns(job);
    }
    if (c->served != nullptr) {
        return list_for_client(job, err);
    }
    DR_TRY(job->folder != nullptr || job->has_several ? lay_out(job, is_binary, err) : DR_OK);
    DR_TRY(job->folder == nullptr ? export_to_output(job, err) : export_to_folder(job, err));
    close_archive(job);
    if (job->has_several && job->rows == 0) {
        dr_cli_say(c, "no archived row matches");
    }
    return dr_cli_report_gaps(json_incref(job->gaps), err);
}

enum dr_code dr_cli_archive_export(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    const char *output = dr_args_text(c->args, "output", "-");
    struct job job = {.c = c,
                      .has_several = c->word_count != 1,
                      .options = {.format = dr_args_text(c->args, "format", "jsonl"),
                                  .is_exact = dr_args_has(c->args, "exact"),
                                  .warn = warn,
                                  .warn_arg = &job},
                      .folder = strcmp(output, "-") == 0 ? nullptr : output,
                      .files = json_array(),
                      .warnings = json_array(),
                      .gaps = json_array()};
    const enum dr_code rc = run_job(&job, err);
    dr_s3_destroy(job.bucket);
    close_archive(&job);
    json_decref(job.archives);
    json_decref(job.gaps);
    json_decref(job.files);
    json_decref(job.layout);
    json_decref(job.warnings);
    return rc;
}
