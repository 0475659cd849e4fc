/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a large object as a multipart upload, and a small one with one request. One thread per
 * upload. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "net/s3/s3_private.h"

/* All parts have one size, which some servers require, until the object passes 64 GB. Then the
 * size doubles every 250 parts, so that the 10,000 parts of S3 hold about 1 TB. */
constexpr size_t PART_BYTES = 8 << 20;
constexpr size_t PART_BYTES_MIN = 5 << 20;
constexpr size_t PART_BYTES_MAX = 64 << 20; /* a part is held in memory */
constexpr int EVEN_PARTS = 8000;
constexpr int PARTS_PER_DOUBLING = 250;
constexpr int PARTS_MAX = 10000;
constexpr int64_t COMPLETE_MS = 15 * 60 * 1000;
constexpr int64_t ABORT_MS = 5000;

struct dr_s3_upload {
    struct dr_s3 *s3;
    char *name;
    char *id;        /* NULL unless the server holds an unfinished upload */
    char marker[24]; /* stored with the object, to recognize it after a lost reply */
    uint32_t parts;
    struct dr_str pending;   /* the next part */
    struct dr_str part_list; /* XML */
    uint64_t part_bytes;
    bool is_multipart; /* even with a single part */
    json_t *facts;     /* NULL unless the object is a copy */
    unsigned extras;   /* S3_WITH_* */
};

enum dr_code dr_s3_upload_create(struct dr_s3 *s3, const char *name, struct dr_s3_upload **out,
                                 struct dr_err *err)
{
    struct dr_s3_upload *u = dr_calloc(1, sizeof *u);
    *out = nullptr;
    u->name = dr_strdup(name);
    u->s3 = s3;
    u->part_bytes = PART_BYTES;
    (void)snprintf(u->marker, sizeof u->marker, "%016" PRIx64, dr_random());
    dr_str_add(&u->part_list, "<CompleteMultipartUpload>");
    *out = u;
    return DR_OK;
}

enum dr_code dr_s3_upload_describe(struct dr_s3_upload *u, const json_t *facts, bool is_new,
                                   struct dr_err *err)
{
    const uint64_t bytes = dr_json_get_count(facts, "bytes");
    const uint64_t part_bytes = dr_json_get_count(facts, "part_bytes");
    const json_t *class = json_object_get(json_object_get(facts, "headers"), "x-amz-storage-class");
    u->facts = json_deep_copy(facts);
    u->extras |= class != nullptr ? S3_WITH_CLASS : 0;
    u->extras |= json_object_get(facts, "checksum") != nullptr ? S3_WITH_CHECKSUM : 0;
    u->extras |= json_object_get(facts, "grants") != nullptr ? S3_WITH_GRANTS : 0;
    u->extras |= is_new && !u->s3->rejects_conditions ? S3_WITH_CONDITION : 0;
    /* The copy gets the original's ETag if it is divided in the same way. */
    u->is_multipart = part_bytes > 0;
    if (part_bytes >= PART_BYTES_MIN && part_bytes <= PART_BYTES_MAX &&
        bytes / part_bytes < EVEN_PARTS) {
        u->part_bytes = part_bytes;
    } else if (strchr(dr_json_get_string(facts, "etag"), '-') == nullptr &&
               bytes <= PART_BYTES_MAX) {
        u->part_bytes = PART_BYTES_MAX + 1;
    }
    return DR_OK;
}

static enum dr_code send_with(struct dr_s3_upload *u, struct s3_request request, unsigned extras,
                              struct s3_reply *reply, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(1024);
    struct s3_lines lines = {.arena = arena};
    s3_reply_fini(reply);
    request.name = u->name;
    if (u->id == nullptr) { /* the first request describes the object */
        DR_TRY(s3_lines_from_facts(u->s3, u->facts, extras, &lines, err));
        request.lines = &lines;
        request.encryption =
            u->facts != nullptr ? &u->s3->restore_encryption : &u->s3->archive_encryption;
    }
    if ((extras & S3_WITH_CONDITION) != 0) {
        request.header = "If-None-Match: *";
    }
    return s3_send(u->s3, &request, reply, err);
}

/* Servers do not say reliably which header they reject. So this tries each subset of the extras
 * that the request can carry, beginning with all of them. */
static enum dr_code send_adapting(struct dr_s3_upload *u, struct s3_request request,
                                  unsigned carried, struct s3_reply *reply, struct dr_err *err)
{
    const unsigned wanted = u->extras & carried;
    for (unsigned extras = wanted;; extras = (extras - 1) & wanted) {
        const enum dr_code rc = send_with(u, request, extras, reply, err);
        const bool is_rejected = rc == DR_UNSUPPORTED ||
                                 (rc == DR_INPUT && reply->http.status == 400) ||
                                 (rc == DR_DENIED && (extras & S3_WITH_GRANTS) != 0);
        if (rc == DR_OK && (wanted & ~extras & S3_WITH_CONDITION) != 0) {
            u->s3->rejects_conditions = true;
        }
        if (!is_rejected || extras == 0) {
            return rc;
        }
    }
}

/* Sends a request about the upload. `part` is NULL unless it carries one. */
static enum dr_code send_step(struct dr_s3_upload *u, struct s3_request request, const char *part,
                              unsigned carried, struct s3_reply *reply_out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str query = {};
    s3_query_add(&query, "partNumber", part);
    s3_query_add(&query, "uploadId", u->id);
    s3_query_add(&query, "uploads", u->id == nullptr ? "" : nullptr);
    request.action = "upload";
    request.query = &query;
    return send_adapting(u, request, carried, reply_out, err);
}

static enum dr_code begin(struct dr_s3_upload *u, struct dr_err *err)
{
    char header[64];
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    (void)snprintf(header, sizeof header, S3_UPLOAD_MARKER_HEADER ": %s", u->marker);
    const struct s3_request request = {
        .method = "POST",
        .header = u->facts == nullptr ? header : nullptr, /* a copy gets nothing of ours */
        .body = "",
        .root = "InitiateMultipartUploadResult"};
    DR_TRY(send_step(u, request, nullptr, S3_WITH_CLASS | S3_WITH_GRANTS, &reply, err));
    const char *id = s3_xml_text(reply.xml, "UploadId");
    if (id[0] == '\0') {
        return dr_fail(err, DR_IO, "%.300s gave no id for an upload", u->s3->url);
    }
    u->id = dr_strdup(id);
    return DR_OK;
}

static enum dr_code send_part(struct dr_s3_upload *u, struct dr_err *err)
{
    if (u->parts == PARTS_MAX) {
        return dr_fail(err, DR_INPUT, "an object in S3 cannot have more than %d parts", PARTS_MAX);
    }
    DR_TRY(u->id == nullptr ? begin(u, err) : DR_OK);
    char number[16];
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    (void)snprintf(number, sizeof number, "%" PRIu32, ++u->parts);
    const struct s3_request request = {
        .method = "PUT", .body = u->pending.data, .body_bytes = u->pending.len};
    enum dr_code rc = send_step(u, request, number, 0, &reply, err);
    dr_str_add(&u->part_list, "<Part>");
    dr_html_add(&u->part_list, "PartNumber", number);
    dr_html_add(&u->part_list, "ETag", reply.headers[S3_ETAG].value);
    dr_str_add(&u->part_list, "</Part>");
    dr_str_clear(&u->pending);
    return rc;
}

enum dr_code dr_s3_upload_write(struct dr_s3_upload *u, const void *data, size_t bytes,
                                struct dr_err *err)
{
    const char *next = data;
    while (bytes > 0) {
        const uint32_t doublings =
            u->parts < EVEN_PARTS ? 0 : (u->parts - EVEN_PARTS) / PARTS_PER_DOUBLING;
        const size_t room = ((size_t)u->part_bytes << doublings) - u->pending.len;
        const size_t taken = bytes < room ? bytes : room;
        if (!dr_str_try_add(&u->pending, next, taken)) {
            return dr_fail_nomem(err);
        }
        next += taken;
        bytes -= taken;
        if (taken == room) {
            DR_TRY(send_part(u, err));
        }
    }
    return DR_OK;
}

static bool is_stored(struct dr_s3_upload *u)
{
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    return s3_read_range(u->s3, u->name, 0, 1, 0, &reply, nullptr) == DR_OK &&
           strcmp(reply.headers[S3_UPLOAD_MARKER].value, u->marker) == 0;
}

static enum dr_code put_whole(struct dr_s3_upload *u, struct dr_err *err)
{
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    const struct s3_request request = {.action = "write",
                                       .method = "PUT",
                                       .body = dr_str_text(&u->pending),
                                       .body_bytes = u->pending.len};
    return send_adapting(u, request, u->extras, &reply, err);
}

enum dr_code dr_s3_upload_finish(struct dr_s3_upload *u, struct dr_err *err)
{
    if (u->id == nullptr && !(u->is_multipart && u->pending.len > 0)) {
        return put_whole(u, err);
    }
    enum dr_code rc = u->pending.len > 0 ? send_part(u, err) : DR_OK;
    dr_str_add(&u->part_list, "</CompleteMultipartUpload>");
    DR_TRY(rc);
    DR_AUTO(s3_reply) struct s3_reply reply = {};
    const struct s3_request request = {.method = "POST",
                                       .body = u->part_list.data,
                                       .body_bytes = u->part_list.len,
                                       .root = "CompleteMultipartUploadResult",
                                       .limit_ms = COMPLETE_MS,
                                       .is_slow = true};
    rc = send_step(u, request, nullptr, S3_WITH_CONDITION, &reply, err);
    if (rc != DR_OK && !(rc == DR_CONFLICT && is_stored(u))) {
        return rc;
    }
    dr_err_clear(err);
    dr_free(u->id);
    u->id = nullptr;
    return DR_OK;
}

void dr_s3_upload_destroy(struct dr_s3_upload *u)
{
    if (u == nullptr) {
        return;
    }
    if (u->id != nullptr) {
        /* If this fails, only the bucket's lifecycle rule removes the parts
         * (docs/operating/protecting-archives.md). */
        DR_AUTO(s3_reply) struct s3_reply reply = {};
        const struct s3_request request = {.method = "DELETE", .limit_ms = ABORT_MS};
        (void)send_step(u, request, nullptr, 0, &reply, nullptr);
    }
    dr_str_fini(&u->pending);
    dr_str_fini(&u->part_list);
    dr_free(u->id);
    dr_free(u->name);
    json_decref(u->facts);
    dr_free(u);
}
