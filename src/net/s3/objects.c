/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads single objects. Any thread. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "net/s3/s3_private.h"

enum { STATUS_WHOLE = 200, STATUS_PAST_THE_END = 416 };

/* Which bytes of an object a reply holds. */
struct range {
    uint64_t from, total;
};

enum dr_code s3_read_range(struct dr_s3 *s3, const char *name, uint64_t offset, size_t bytes,
                           uint64_t limit_ms, struct s3_reply *reply_out, struct dr_err *err)
{
    char header[64];
    bytes += bytes == 0; /* a range cannot be empty */
    (void)snprintf(header, sizeof header, "Range: bytes=%" PRIu64 "-%" PRIu64, offset,
                   offset + bytes - 1);
    const struct s3_request request = {.action = "read",
                                       .method = "GET",
                                       .name = name,
                                       .header = header,
                                       .answer_bytes = bytes,
                                       .limit_ms = limit_ms};
    const enum dr_code rc = s3_send(s3, &request, reply_out, err);
    if (reply_out->http.status != STATUS_PAST_THE_END) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* A server may ignore the range and send the whole object. */
static bool read_content_range(const struct s3_reply *reply, uint64_t offset, struct range *out)
{
    const char *text = reply->headers[S3_CONTENT_RANGE].value;
    const char *slash = strchr(text, '/');
    if (reply->http.status == STATUS_PAST_THE_END) {
        *out = (struct range){offset, offset};
        return true;
    }
    if (reply->http.status == STATUS_WHOLE && text[0] == '\0') {
        *out = (struct range){0, reply->http.body_bytes};
        return true;
    }
    if (slash == nullptr || !dr_starts_with(text, "bytes ")) {
        return false;
    }
    out->from = strtoull(text + 6, nullptr, 10);
    return dr_parse_u64(slash + 1, &out->total) && out->from <= offset;
}

/* *total_out is the object's size, or `offset` if the object ends before it. */
static enum dr_code get(struct dr_s3 *s3, const char *name, uint64_t offset, void *data,
                        size_t bytes, uint64_t limit_ms, size_t *got_out, uint64_t *total_out,
                        struct dr_err *err)
{
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    struct range range = {};
    *got_out = 0;
    DR_TRY(s3_read_range(s3, name, offset, bytes, limit_ms, &reply, err));
    const bool is_valid = read_content_range(&reply, offset, &range);
    const uint64_t left = range.total > offset ? range.total - offset : 0;
    const size_t wanted = left < bytes ? (size_t)left : bytes;
    /* A short answer must not look like the object's end. */
    if (!is_valid || (wanted > 0 && offset - range.from + wanted > reply.http.body_bytes)) {
        return dr_fail(err, DR_UNREACHABLE, "%.300s sent another range than was asked for",
                       s3->url);
    }
    if (wanted > 0) {
        memcpy(data, reply.http.body + (offset - range.from), wanted);
    }
    *got_out = wanted;
    *total_out = range.total;
    return DR_OK;
}

enum dr_code dr_s3_get(struct dr_s3 *s3, const char *name, uint64_t offset, void *data,
                       size_t bytes, uint64_t limit_ms, size_t *got_out, struct dr_err *err)
{
    uint64_t total = 0;
    return get(s3, name, offset, data, bytes, limit_ms, got_out, &total, err);
}

static enum dr_code get_piece(struct dr_s3 *s3, const struct dr_s3_piece *piece, bool is_ranged,
                              struct dr_str *lines, struct s3_reply *reply_out, struct dr_err *err)
{
    char header[64];
    DR_AUTO(str) struct dr_str query = {};
    (void)snprintf(header, sizeof header, "Range: bytes=%" PRIu64 "-%" PRIu64, piece->offset,
                   piece->offset + piece->bytes - 1);
    s3_query_add(&query, "versionId", piece->version);
    const struct s3_request request = {.action = "read",
                                       .method = "GET",
                                       .name = piece->name,
                                       .query = &query,
                                       .header = is_ranged ? header : nullptr,
                                       .answer_lines = lines,
                                       .answer_bytes = piece->bytes};
    return s3_send(s3, &request, reply_out, err);
}

enum dr_code dr_s3_read(struct dr_s3 *s3, struct dr_s3_piece *piece, struct dr_err *err)
{
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    struct range range = {};
    DR_AUTO(str) struct dr_str lines = {};
    piece->data = nullptr;
    piece->facts = nullptr;
    enum dr_code rc = get_piece(s3, piece, true, &lines, &reply, err);
    if (reply.http.status == STATUS_PAST_THE_END) { /* it is empty, or has shrunk */
        s3_reply_fini(&reply);
        rc = get_piece(s3, piece, false, &lines, &reply, err);
    }
    DR_TRY(rc);
    const bool is_valid = read_content_range(&reply, piece->offset, &range);
    const uint64_t left = range.total > piece->offset ? range.total - piece->offset : 0;
    const uint64_t skipped = piece->offset - range.from;
    piece->bytes = left < piece->bytes ? (size_t)left : piece->bytes;
    if (!is_valid || (piece->bytes > 0 && skipped + piece->bytes > reply.http.body_bytes)) {
        return dr_fail(err, DR_UNREACHABLE, "%.300s sent another range than was asked for",
                       s3->url);
    }
    DR_TRY(s3_facts_read(s3, piece, lines.data, range.total, err));
    if (piece->bytes > 0) {
        piece->data = memmove(reply.http.body, reply.http.body + skipped, piece->bytes);
        reply.http.body = nullptr;
    }
    return DR_OK;
}

/* Not HEAD: its errors have no body, so a missing bucket would look like a missing object. */
enum dr_code dr_s3_stat(struct dr_s3 *s3, const char *name, uint64_t limit_ms, uint64_t *bytes_out,
                        struct dr_err *err)
{
    char byte = 0;
    size_t got = 0;
    return get(s3, name, 0, &byte, 1, limit_ms, &got, bytes_out, err);
}

enum dr_code dr_s3_put(struct dr_s3 *s3, const char *name, const void *data, size_t bytes,
                       uint64_t limit_ms, struct dr_err *err)
{
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    const struct s3_request request = {.action = "write",
                                       .method = "PUT",
                                       .name = name,
                                       .encryption = &s3->archive_encryption,
                                       .body = bytes == 0 ? "" : data,
                                       .body_bytes = bytes,
                                       .limit_ms = limit_ms};
    return s3_send(s3, &request, &reply, err);
}
