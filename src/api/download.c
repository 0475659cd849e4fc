/* SPDX-License-Identifier: Apache-2.0 */
/* Sends an export while it is made. The status has gone out when a late failure happens, so the
 * connection is then closed without the last chunk, which every HTTP/1.1 client reports as an
 * error. Runs in the connection's thread. */
#include <stdio.h>
#include <string.h>

#include "api/archives_private.h"
#include "archive/export/export.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/archive_view/returns.h"
#include "engine/operation/show.h"

constexpr size_t BLOCK_BYTES = 64 * 1024;
/* made before the answer, so that an early failure has a message */
constexpr size_t HEAD_BYTES = 256 * 1024;
constexpr size_t ACTION_BYTES = 64;
constexpr size_t WARNING_BYTES_MAX = 2000;
constexpr int WARNINGS_MAX = 500;

struct download {
    struct dr_api *api;
    const struct dr_call *call;
    int64_t op_id;
    bool allows_damage, is_framed;
    struct dr_rows *rows;
    struct dr_export *export;
    struct dr_str head, warnings, frame;
    json_t *warning_list; /* for the summary of a framed export */
    const char *unsent;   /* the rest of `head`, or of the export's last piece */
    size_t unsent_bytes;
    bool has_ended, has_summary;
};

static void destroy_download(void *arg)
{
    DR_AUTO(free) struct download *d = arg;
    dr_export_close(d->export);
    dr_rows_close(d->rows);
    dr_str_fini(&d->head);
    dr_str_fini(&d->warnings);
    dr_str_fini(&d->frame);
    json_decref(d->warning_list);
    (void)atomic_fetch_sub(&d->api->exports, 1);
}

/* Puts the length in front of a piece. The end gets the length 0, and the summary after it. */
static enum dr_code frame_piece(struct download *d, struct dr_err *err)
{
    dr_str_clear(&d->frame);
    dr_str_addf(&d->frame, "%08zx", d->unsent_bytes);
    if (d->unsent_bytes > 0) {
        dr_str_addn(&d->frame, d->unsent, d->unsent_bytes);
    } else {
        DR_AUTO(json)
        json_t *summary =
            json_pack("{s:I, s:O, s:o, s:o}", "rows", (json_int_t)dr_export_count(d->export),
                      "warnings", d->warning_list, "gaps", dr_archive_view_gaps(d->rows),
                      "missing_key", dr_show_text_json(dr_rows_missing_key(d->rows)));
        DR_AUTO(free) char *text = summary != nullptr ? dr_json_text_in_order(summary) : nullptr;
        if (text == nullptr) {
            return dr_fail_text(err);
        }
        dr_str_add(&d->frame, text);
        d->has_summary = true;
    }
    d->unsent = dr_str_text(&d->frame);
    d->unsent_bytes = d->frame.len;
    return DR_OK;
}

/* Damage withholds the piece too, as it may be the footer that makes a file look complete. */
static enum dr_code make_piece(struct download *d, struct dr_err *err)
{
    const void *data = nullptr;
    if (d->has_summary) {
        d->unsent_bytes = 0;
        d->has_ended = true;
        return DR_OK;
    }
    enum dr_code rc = dr_export_next(d->export, &data, &d->unsent_bytes, err);
    const struct dr_rows_gaps gaps = dr_rows_gaps(d->rows);
    if (rc == DR_OK && !d->allows_damage &&
        (gaps.damaged_frames + gaps.damaged_items > 0 || gaps.is_unproven)) {
        rc = dr_fail(err, DR_CORRUPT,
                     "the archive of operation %lld is damaged; with \"allow_damage\": true the "
                     "export has the rows that can still be read",
                     (long long)d->op_id);
    }
    d->unsent = data;
    if (rc == DR_OK && d->is_framed) {
        rc = frame_piece(d, err);
    }
    d->has_ended = d->unsent_bytes == 0;
    return rc;
}

static enum dr_code make_head(struct download *d, struct dr_err *err)
{
    while (!d->has_ended && d->head.len < HEAD_BYTES) {
        DR_TRY(make_piece(d, err));
        if (!d->has_ended) {
            dr_str_addn(&d->head, d->unsent, d->unsent_bytes);
        }
    }
    d->unsent = dr_str_text(&d->head);
    d->unsent_bytes = d->head.len;
    return DR_OK;
}

/* The time that a filter needs to find the next rows must not count as the client's silence. */
static enum dr_code make_piece_untimed(struct download *d, struct dr_err *err)
{
    (void)MHD_set_connection_option(d->call->connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
    enum dr_code rc = make_piece(d, err);
    (void)MHD_set_connection_option(d->call->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                                    (unsigned)DR_API_TIMEOUT_S);
    return rc;
}

static ssize_t read_download(void *arg, uint64_t position, char *buf, size_t buf_bytes)
{
    struct download *d = arg;
    if (dr_call_is_revoked(d->call)) {
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    if (d->unsent_bytes == 0 && !d->has_ended) {
        struct dr_err err = {};
        if (make_piece_untimed(d, &err) != DR_OK) {
            dr_log_err(d->api->serve->log, DR_LOG_WARN, "an export was cut off", &err);
            return MHD_CONTENT_READER_END_WITH_ERROR;
        }
    }
    if (d->unsent_bytes == 0) {
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    const size_t bytes = d->unsent_bytes < buf_bytes ? d->unsent_bytes : buf_bytes;
    memcpy(buf, d->unsent, bytes);
    d->unsent += bytes;
    d->unsent_bytes -= bytes;
    return (ssize_t)bytes;
}

/* They go into a header, so they become printable ASCII. */
static void note_warning(void *arg, const char *message)
{
    struct download *d = arg;
    struct dr_str *text = &d->warnings;
    if (json_array_size(d->warning_list) < WARNINGS_MAX) {
        dr_json_push(&d->warning_list, dr_show_text_json(message));
    }
    if (text->len > 0 && text->len < WARNING_BYTES_MAX) {
        dr_str_add(text, ". ");
    }
    for (const char *at = message; *at != '\0' && text->len < WARNING_BYTES_MAX; at++) {
        dr_str_addn(text, *at >= ' ' && *at <= '~' ? at : "?", 1);
    }
}

static enum dr_code warn_of_returns(struct download *d, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_queue_op(d->api->serve->queue, d->op_id, &op, err));
    DR_AUTO(free) char *warning = dr_returns_warning(d->api->serve->queue, &op);
    if (warning != nullptr) {
        note_warning(d, warning);
    }
    return DR_OK;
}

/* Selects the rows, makes the head, and writes the audit. */
static enum dr_code begin(struct dr_call *c, struct download *d, struct dr_archive_view look,
                          struct dr_export_options options, struct dr_err *err)
{
    char action[ACTION_BYTES];
    DR_AUTO(look_query) struct dr_rows_query query = {};
    options.warn = note_warning;
    options.warn_arg = d;
    DR_TRY(dr_api_open_archive(c, &d->rows, err));
    DR_TRY(dr_archive_view_query(d->rows, &look, &query, err));
    DR_TRY(dr_export_open(d->rows, &query, &options, &d->export, err));
    DR_TRY(warn_of_returns(d, err));
    DR_TRY(make_head(d, err));
    if (look.table == nullptr && dr_rows_table_count(d->rows) == 1) {
        look.table = dr_rows_table_at(d->rows, 0)->shown;
    }
    (void)snprintf(action, sizeof action, "exported archived rows as %s", options.format);
    DR_TRY(dr_api_audit_rows(c, c->op_id, action, &look, err));
    c->stream = MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, BLOCK_BYTES, read_download, d,
                                                  destroy_download);
    return c->stream == nullptr ? dr_fail_nomem(err) : DR_OK;
}

static void add_disposition(struct MHD_Response *response, const char *name)
{
    DR_AUTO(free) char *value = dr_asprintf("attachment; filename=\"%s\"", name);
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_DISPOSITION, value);
}

/* The codes of the gaps that are known before the first byte is sent. */
static void add_gaps(struct MHD_Response *response, const struct dr_rows *rows)
{
    DR_AUTO(str) struct dr_str codes = {};
    DR_AUTO(json) json_t *gaps = dr_archive_view_gaps(rows);
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        dr_str_addf(&codes, "%s%s", i > 0 ? ", " : "",
                    dr_json_get_text(json_array_get(gaps, i), "code"));
    }
    if (codes.len > 0) {
        (void)MHD_add_response_header(response, "Drover-Gaps", dr_str_text(&codes));
    }
}

static enum dr_code answer(struct dr_call *c, const struct dr_archive_view *look,
                           const struct dr_export_options *options, const struct download *asked,
                           struct dr_err *err)
{
    struct download *d = dr_calloc(1, sizeof *d);
    *d = (struct download){.api = c->api,
                           .call = c,
                           .op_id = c->op_id,
                           .allows_damage = asked->allows_damage,
                           .is_framed = asked->is_framed,
                           .warning_list = json_array()};
    enum dr_code rc = atomic_fetch_add(&c->api->exports, 1) < DR_API_EXPORTS_MAX
                          ? begin(c, d, *look, *options, err)
                          : dr_fail(err, DR_BUSY, "%d exports are already running; try again later",
                                    DR_API_EXPORTS_MAX);
    if (rc != DR_OK) {
        destroy_download(d);
        return rc;
    }
    c->content_type = d->is_framed ? "application/octet-stream" : dr_export_media_type(d->export);
    c->policy = "default-src 'none'; sandbox";
    add_disposition(c->stream, dr_export_file_name(d->export));
    add_gaps(c->stream, d->rows);
    if (dr_rows_table_count(d->rows) > 0) {
        (void)MHD_add_response_header(c->stream, "Drover-Action",
                                      dr_rows_action(dr_rows_table_at(d->rows, 0)));
    }
    if (d->warnings.len > 0) {
        (void)MHD_add_response_header(c->stream, "Drover-Warning", dr_str_text(&d->warnings));
    }
    (void)MHD_add_response_header(c->stream, "X-Accel-Buffering", "no"); /* or nginx keeps a copy */
    return DR_OK;
}

enum dr_code dr_api_archive_export(struct dr_call *c, struct dr_err *err)
{
    struct dr_jr r;
    DR_AUTO(api_selection) struct dr_api_selection s = {};
    struct dr_export_options options = {.format = "jsonl"};
    struct download asked = {};
    struct dr_op_filter period;
    const char *text = nullptr;
    if (c->is_http_1_0) {
        return dr_fail(err, DR_INPUT,
                       "an export needs HTTP/1.1, because with 1.0 a file that was cut off looks "
                       "complete; in nginx, set proxy_http_version 1.1");
    }
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_string(&r, "format", false, &options.format);
    (void)dr_jr_bool(&r, "exact", false, &options.is_exact);
    (void)dr_jr_bool(&r, "allow_damage", false, &asked.allows_damage);
    (void)dr_jr_bool(&r, "framed", false, &asked.is_framed);
    (void)dr_jr_string(&r, "since", false, &text);
    (void)dr_jr_string(&r, "until", false, &text);
    DR_TRY(dr_api_selection_read(&r, &s, err));
    DR_TRY(dr_history_read_json_filter(c->json, "body.", dr_wall_now(), &period, err));
    s.look.from = period.from;
    s.look.upto = period.upto;
    return answer(c, &s.look, &options, &asked, err);
}
