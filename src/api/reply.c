/* SPDX-License-Identifier: Apache-2.0 */
/* Maps failures to HTTP statuses, formats errors and sends responses. */
#include <stdio.h>
#include <string.h>

#include "api/api_private.h"
#include "base/mem.h"
#include "base/redact.h"
#include "base/secret.h"

static unsigned status_at_data(enum dr_code code)
{
    switch (code) {
    case DR_NOT_FOUND:
        return MHD_HTTP_NOT_FOUND;
    case DR_CORRUPT:
    case DR_UNSUPPORTED:
        return MHD_HTTP_INTERNAL_SERVER_ERROR;
    case DR_BUSY:
    case DR_DENIED:
    case DR_UNREACHABLE:
    case DR_IO:
    case DR_FULL:
    case DR_READONLY:
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    case DR_OK:
    case DR_USAGE:
    case DR_INPUT:
    case DR_REFUSED:
    case DR_EXISTS:
    case DR_UNKNOWN:
    case DR_STALE:
    case DR_BRAKED:
    case DR_LOST:
    case DR_NOMEM:
    case DR_STOPPED:
    case DR_CONFLICT:
    case DR_INTERNAL:
    case DR_CODE_COUNT:
        break;
    }
    return dr_api_status_of(code, DR_AT_NOTHING);
}

unsigned dr_api_status_of(enum dr_code code, enum dr_error_source error_source)
{
    if (error_source == DR_AT_DATA) {
        return status_at_data(code);
    }
    switch (code) {
    case DR_OK:
        return MHD_HTTP_OK;
    case DR_USAGE:
    case DR_INPUT:
    case DR_NOT_FOUND: /* what the job names is not there: the job is wrong, not the path */
        return MHD_HTTP_BAD_REQUEST;
    case DR_UNSUPPORTED:
        return MHD_HTTP_NOT_IMPLEMENTED;
    case DR_REFUSED:
    case DR_EXISTS:
    case DR_CONFLICT:
        return MHD_HTTP_CONFLICT;
    case DR_DENIED:
        return error_source == DR_AT_STORE ? MHD_HTTP_BAD_GATEWAY : MHD_HTTP_FORBIDDEN;
    case DR_UNREACHABLE:
    case DR_UNKNOWN:
    case DR_IO:
        return error_source == DR_AT_STORE ? MHD_HTTP_BAD_GATEWAY : MHD_HTTP_INTERNAL_SERVER_ERROR;
    case DR_BUSY:
    case DR_STALE:
    case DR_BRAKED:
    case DR_FULL:
    case DR_READONLY:
    case DR_NOMEM:
    case DR_STOPPED:
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    case DR_LOST:
    case DR_CORRUPT:
    case DR_INTERNAL:
    case DR_CODE_COUNT:
        return MHD_HTTP_INTERNAL_SERVER_ERROR;
    }
    return MHD_HTTP_INTERNAL_SERVER_ERROR;
}

/* The field of the request that an error is about: "applications[2]" for the subject
 * "job.applications[2]". "" when the error is about something else. */
static void name_field(const struct dr_err_place *place, char *buf, size_t buf_bytes)
{
    static const char *const roots[] = {"body", "job", "query"};
    const char *path = nullptr;
    for (size_t i = 0; path == nullptr && i < sizeof roots / sizeof roots[0]; i++) {
        path = dr_err_path_below(place, roots[i]);
    }
    buf[0] = '\0';
    if (path == nullptr || strpbrk(path, ": ") != nullptr) {
        return;
    }
    const char *dot = path[0] != '\0' && place->member[0] != '\0' ? "." : "";
    DR_AUTO(free) char *field = dr_asprintf("%s%s%s", path, dot, place->member);
    dr_copy_text(buf, buf_bytes, field);
}

static void fail_at(struct dr_call *c, unsigned status, const char *code, const char *message,
                    const struct dr_err *details)
{
    char field[API_FIELD_BYTES] = "";
    char shown[DR_ERR_BYTES];
    message = dr_secret_hide(message, strlen(message), shown, sizeof shown);
    if (c->is_catalog) {
        dr_rest_fail_early(c, status, code, message, &details->place);
        return;
    }
    if (status == MHD_HTTP_BAD_REQUEST) {
        name_field(&details->place, field, sizeof field);
    }
    json_t *error = json_pack("{s:s, s:s}", "code", code, "message", message);
    if (error == nullptr) { /* the message may quote a name that is not UTF-8 */
        error = json_pack("{s:s, s:s}", "code", code, "message", "the request is not valid UTF-8");
    }
    if (error != nullptr && field[0] != '\0') {
        (void)json_object_set_new(error, "field", json_string(field));
    }
    json_t *cited = dr_cited_to_json(&details->cited);
    if (cited != nullptr) {
        (void)json_object_set_new(error, "job_keys", cited);
    }
    if (c->refusals != nullptr) {
        (void)json_object_set(error, "refusals", c->refusals);
    }
    json_decref(c->reply);
    c->reply = error == nullptr ? nullptr : json_pack("{s:o}", "error", error);
    c->status = status;
    c->content_type = nullptr;
}

void dr_call_fail(struct dr_call *c, unsigned status, const char *code, const char *message)
{
    static const struct dr_err no_details;
    fail_at(c, status, code, message, &no_details);
}

void dr_call_fail_err(struct dr_call *c, enum dr_code code, const struct dr_err *err)
{
    unsigned status = dr_api_status_of(code, c->error_source);
    if (status >= MHD_HTTP_INTERNAL_SERVER_ERROR && status != MHD_HTTP_NOT_IMPLEMENTED) {
        dr_log_err(c->api->serve->log, DR_LOG_WARN, "a request failed", err);
    }
    struct dr_err whole = *err, ignored = {};
    char line[] = "read an error that may quote rows";
    if (c->has_rows && dr_redact_reveal(&whole) && dr_api_audit(c, 0, line, &ignored) == DR_OK) {
        err = &whole;
    }
    const char *message = err->msg[0] != '\0' ? err->msg : dr_code_text(code);
    fail_at(c, status, dr_code_name(code), message, err);
}

/* Not const only because the library's parameter is not; nobody writes to it. */
static char no_memory[] =
    "{\"error\":{\"code\":\"NOMEM\",\"message\":\"out of memory; try again later\"}}\n";

/* The body as text; NULL if a text is not UTF-8. */
static char *body_text(struct dr_call *c)
{
    if (c->content_type != nullptr) {
        return dr_str_take(&c->text);
    }
    DR_AUTO(free) char *text = nullptr;
    if (c->reply != nullptr) {
        text =
            c->is_catalog ? dr_rest_text(c->reply, c->wants_numeric_ids) : dr_json_text(c->reply);
    }
    return text != nullptr ? dr_asprintf("%s\n", text) : nullptr;
}

static struct MHD_Response *make_response(struct dr_call *c)
{
    char *text = body_text(c);
    struct MHD_Response *r = nullptr;
    if (text != nullptr) {
        r = MHD_create_response_from_buffer_with_free_callback(strlen(text), text, dr_free);
    }
    if (text != nullptr && r == nullptr) {
        dr_free(text);
    }
    if (r == nullptr) {
        c->status = MHD_HTTP_SERVICE_UNAVAILABLE;
        c->content_type = nullptr;
        r = MHD_create_response_from_buffer(sizeof no_memory - 1, no_memory,
                                            MHD_RESPMEM_PERSISTENT);
    }
    return r;
}

enum MHD_Result dr_call_send(struct dr_call *c, const char *header, const char *value)
{
    struct MHD_Response *r = c->stream != nullptr ? c->stream : make_response(c);
    c->is_answered = true;
    if (r == nullptr) {
        return MHD_NO; /* no response can be built, so close the connection */
    }
    if (c->is_head && c->stream != nullptr) {
        /* Without chunks, because libmicrohttpd 0.9.75 would send the last one even now. */
        (void)MHD_set_response_options(r, MHD_RF_HTTP_VERSION_1_0_ONLY, MHD_RO_END);
    }
    /* Out of memory, a header is left out. */
    (void)MHD_add_response_header(r, MHD_HTTP_HEADER_CONTENT_TYPE,
                                  c->content_type != nullptr ? c->content_type
                                                             : "application/json");
    if (c->policy != nullptr) {
        (void)MHD_add_response_header(r, "Content-Security-Policy", c->policy);
    }
    (void)MHD_add_response_header(r, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    (void)MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    (void)MHD_add_response_header(r, "Drover-Commands", "1");
    if (c->status >= MHD_HTTP_BAD_REQUEST) {
        static const char *const error_sources[] = {DR_ERROR_SOURCE_NAMES};
        (void)MHD_add_response_header(r, "Drover-Place", error_sources[c->error_source]);
    }
    if (c->status == MHD_HTTP_SERVICE_UNAVAILABLE) {
        (void)MHD_add_response_header(r, MHD_HTTP_HEADER_RETRY_AFTER, "1");
    }
    if (c->location[0] != '\0') {
        (void)MHD_add_response_header(r, MHD_HTTP_HEADER_LOCATION, c->location);
    }
    if (atomic_load(&c->api->connections) > DR_API_KEEP_ALIVE_MAX &&
        (c->route == nullptr || !c->route->is_peer)) {
        (void)MHD_add_response_header(r, MHD_HTTP_HEADER_CONNECTION, "close");
    }
    if (header != nullptr) {
        (void)MHD_add_response_header(r, header, value);
    }
    enum MHD_Result sent = MHD_queue_response(c->connection, c->status, r);
    MHD_destroy_response(r);
    return sent;
}
